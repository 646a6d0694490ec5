//! Gate `alerts`: no alert is firing in Alertmanager or Prometheus.
//!
//! Checks: at the moments in `[alerts] moments`, every firing alert blocks unless it is:
//! - silenced or inhibited, which only Alertmanager reports;
//! - one of maint's own alerts, or an alert that always fires (`Watchdog`, `InfoInhibitor`);
//! - caused by the maintenance itself (`RebootRequired`, or `KubeNodeUnschedulable` for the target);
//! - listed in `[alerts] ignore`, or of a severity that `[alerts] severities` excludes.
//!
//! Why: an operator would check the alerts before starting. An alert that never resolves would block all maintenance,
//! so the common ones are ignored (kured pull request 785).
//!
//! Source of truth: `/api/v2/alerts?active=true&silenced=false&inhibited=false` in Alertmanager, or the series
//! `ALERTS{alertstate="firing"}` in Prometheus.
//!
//! Scopes: none by default (policy `off`), otherwise all.
//!
//! When unknown: the query timed out, the response is invalid, or an alert has no name.
//!
//! Runbook: `runbooks/reasons/AlertFiring.md`

#[cfg(test)]
mod tests;

use super::support::baseline::was_failing;
use super::support::listing::not_queried;
use super::support::parallel::OtherRuns;
use super::support::reading::may_be_a_dump;
use super::{Check, GateInput, GateSpec, Options, Problem, Read};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Subject};
use crate::facts::Alert;

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Alerts,
    moments: &[Moment::Start, Moment::Handover, Moment::Verify, Moment::Settle],
    reads: &[SourceId::Alerts],
    reasons: &[Reason::AlertFiring],
    default_policy: Policy::Off,
    doc: "no alert is firing in Alertmanager or Prometheus, except maint's own and ignored ones",
    check,
    options: Options { configured_moments: |settings| &settings.alerts.moments, ..Options::DEFAULT },
};

/// Alerts that always fire by design, and kured's alert, which fires because a reboot is due.
const ALWAYS_IGNORED: [&str; 3] = ["Watchdog", "InfoInhibitor", "RebootRequired"];
/// Ignored for the target, because maint's own cordon triggers it (kubernetes-mixin).
const IGNORED_ON_TARGET: &str = "KubeNodeUnschedulable";

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Alerts, input);
    let settings = &input.settings.alerts;
    let Some((backend, _)) = settings.endpoint() else {
        let message = "neither Alertmanager nor Prometheus is configured ([alerts])";
        return check.not_applicable(Reason::NotInstalled, message);
    };
    let alerts = match check.read(SourceId::Alerts, &input.facts.alerts) {
        Read::Known(alerts) => alerts,
        Read::Unreadable => return check.finish_early(),
        Read::NotQueried if may_be_a_dump(input) => {
            return check
                .not_applicable(Reason::NotAsked, format!("checking alerts requires a live query to {backend}"));
        }
        // A backend is configured, so missing data is an unknown.
        Read::Absent | Read::NotQueried => not_queried(&mut check, SourceId::Alerts).unwrap_or_default(),
    };
    let count = alerts.len();
    let other_runs = OtherRuns::from_input(input);
    for alert in alerts.into_iter().filter(|alert| is_relevant(input, alert) && !is_of_other_run(&other_runs, alert)) {
        report_alert(input, &mut check, alert);
    }
    check.finish(format!("no blocking alerts in {backend} ({count} firing)"))
}

/// Whether an alert never blocks, whatever its severity.
pub(super) fn is_ignored(input: &GateInput<'_>, alert: &Alert) -> bool {
    let name = alert.name();
    let of_target = name == IGNORED_ON_TARGET && alert.labels.get("node").is_some_and(|node| node == input.target);
    let is_listed =
        ALWAYS_IGNORED.contains(&name) || input.settings.alerts.ignore.iter().any(|ignored| ignored == name);
    alert.is_own() || is_listed || of_target
}

/// Whether the alert is about a node that another run maintains. That run's own gate checks it.
pub(super) fn is_of_other_run(other_runs: &OtherRuns<'_>, alert: &Alert) -> bool {
    alert.labels.get("node").is_some_and(|node| other_runs.has(node))
}

fn is_relevant(input: &GateInput<'_>, alert: &Alert) -> bool {
    let settings = &input.settings.alerts;
    // An alert without a severity matches every severity.
    let severe = settings.severities.is_empty()
        || alert
            .labels
            .get("severity")
            .is_none_or(|severity| settings.severities.iter().any(|other| other == severity));
    !is_ignored(input, alert) && severe
}

fn report_alert(input: &GateInput<'_>, check: &mut Check<'_>, alert: &Alert) {
    let location_labels = ["namespace", "node", "instance", "pod"];
    let location: Vec<String> =
        location_labels.iter().filter_map(|key| Some(format!("{key} {}", alert.labels.get(*key)?))).collect();
    let location = if location.is_empty() { String::new() } else { format!(" ({})", location.join(", ")) };
    let severity = alert.labels.get("severity").map_or_else(String::new, |severity| format!(" [{severity}]"));
    let message = format!("alert {}{severity} is firing{location}", alert.name());
    let evidence =
        Evidence::new(Subject::new("Alert", &format!("{}{location}", alert.name())), "state", "firing", "not firing");
    let after = matches!(input.moment, Moment::Verify | Moment::Settle);
    if after && was_failing(input, GateId::Alerts, &evidence) {
        let message = format!("{message}; already failing before the run");
        check.push(Problem::warn(Reason::AlertFiring, message, evidence).since(alert.since));
    } else {
        check.push(Problem::block(Reason::AlertFiring, message, evidence).since(alert.since));
    }
}

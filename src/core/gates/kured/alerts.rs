//! Checks the alerts of `[kured] prometheus`, the server that kured queried before it queried maint.
//!
//! kured queries it before the cordon and counts pending alerts unless `--alert-firing-only` is set (`ActiveAlerts` in
//! `pkg/blockers/prometheus.go`). The check at `start` does the same. At `handover`, whatever the drain may have caused
//! does not count: pending alerts, and alerts about the target or a namespace that lost pods.

use std::collections::BTreeSet;

use crate::api::{Evidence, Moment, Reason, SourceId, Subject};
use crate::facts::{Alert, Observation};
use crate::gates::alerts::{is_ignored, is_of_other_run};
use crate::gates::support::parallel::OtherRuns;
use crate::gates::support::reading::{may_be_a_dump, required};
use crate::gates::{Check, GateInput, Problem};
use crate::kured::{Flag, Flags};
use crate::text::host_of;

/// The maximum number of alert names in a message.
const MAX_NAMES: usize = 5;

/// Adds a problem if alerts block the reboot. Returns a note if they could not be evaluated.
pub(super) fn check<'a>(input: &'a GateInput<'a>, check: &mut Check<'a>, flags: Option<&Flags>) -> Option<String> {
    let settings = &input.settings.kured;
    if settings.prometheus.is_empty() {
        return None;
    }
    let is_drained = input.moment == Moment::Handover;
    let namespace = host_of(&settings.prometheus).split('.').nth(1);
    match &input.facts.kured_alerts {
        Observation::NotQueried if may_be_a_dump(input) => {
            return Some("the alerts of [kured] prometheus were not evaluated, which needs a live query".to_owned());
        }
        // The drain may have evicted Prometheus itself.
        Observation::Failed { detail, .. }
            if is_drained && namespace.is_some_and(|namespace| lost_pods(input, namespace)) =>
        {
            let message = format!("{detail}; this does not block, because the drain evicted pods of its namespace");
            let evidence = Evidence::new(SourceId::KuredAlerts, "read", "failed", "a response");
            check.warn(Reason::KuredAlertActive, message, evidence);
            return None;
        }
        _ => {}
    }
    let firing_only = is_drained || flags.is_some_and(|flags| flags.bool(Flag::AlertFiringOnly) == Ok(true));
    let other_runs = OtherRuns::from_input(input);
    let mut names = BTreeSet::new();
    for alert in required(check, SourceId::KuredAlerts, &input.facts.kured_alerts)? {
        let is_pending = alert.labels.get("alertstate").is_some_and(|state| state == "pending");
        let is_harmless = is_ignored(input, alert)
            || is_of_other_run(&other_runs, alert)
            || settings.ignore_alerts.iter().any(|name| name == alert.name())
            || (firing_only && is_pending)
            || (is_drained && may_be_caused_by_drain(input, alert));
        if !is_harmless {
            names.insert(alert.name());
        }
    }
    if !names.is_empty() {
        let message = format!("[kured] prometheus has active alerts: {}", crate::text::list(&names, MAX_NAMES));
        let evidence =
            names.iter().map(|name| Evidence::new(Subject::new("Alert", name), "state", "active", "inactive"));
        check.push(Problem::block(Reason::KuredAlertActive, message, evidence.collect::<Vec<_>>()));
    }
    None
}

fn may_be_caused_by_drain(input: &GateInput<'_>, alert: &Alert) -> bool {
    alert.labels.iter().any(|(key, value)| {
        // Longhorn's instance manager is evicted too, but is not among the run's workloads.
        names_target(input, value)
            || (key.ends_with("namespace") && (lost_pods(input, value) || *value == input.settings.longhorn.namespace))
    })
}

/// Whether the value of a label is the target's name or one of its addresses, with or without a port.
fn names_target(input: &GateInput<'_>, value: &str) -> bool {
    let host = host_of(value).trim_matches(['[', ']']);
    host == input.target || input.run.is_some_and(|run| run.addresses_before.iter().any(|address| address == host))
}

fn lost_pods(input: &GateInput<'_>, namespace: &str) -> bool {
    input.run.is_some_and(|run| run.workloads.iter().any(|workload| workload.namespace == namespace))
        || OtherRuns::from_input(input).has_drained(namespace)
}

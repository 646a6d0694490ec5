//! Family `configuration`: settings that are valid, but with which maint cannot work or never acts.

use jiff::Timestamp;

use super::{CheckResult, Family, FamilyId, Input};
use crate::api::{GateId, Reason, SourceId, Status};
use crate::config::{Mode, Settings};
use crate::facts::Observation;
use crate::state::election::LeaseTiming;
use crate::state::installation::UnknownSettings;
use crate::text::count;

pub(super) const FAMILY: Family = Family {
    id: FamilyId::Configuration,
    doc: "mode, windows, receivers and alerts",
    reads: &[SourceId::KuredAlerts, SourceId::Nodes, SourceId::DaemonSets],
    check,
};

/// The problems of a configuration that need no cluster to be found.
pub fn lint(settings: &Settings, now: Timestamp) -> Vec<CheckResult> {
    let mut results = Vec::new();
    if let Err(error) = LeaseTiming::try_from(&settings.election) {
        let message = format!("`maint serve` refuses these settings: {error}");
        results.push(CheckResult::new(Status::Block, None, message).help("remove [election] to use the defaults"));
    }
    results.extend(super::lint_timing(settings));
    results.extend(super::schedule::lint(settings, now));
    results.extend(settings.warnings().into_iter().map(|warning| CheckResult::new(Status::Warn, None, warning)));
    results
}

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    if let Some(unknown) = input.live.and_then(|live| live.unknown_settings.as_ref()) {
        return vec![CheckResult::new(Status::Unknown, None, unknown.describe()).help(UnknownSettings::REMEDY)];
    }
    if !input.is_configured {
        return vec![CheckResult::not_applicable("the settings are unknown; pass --config FILE to check them")];
    }
    let settings = input.settings;
    let mut results = lint(settings, input.now);
    if settings.mode == Mode::Observe {
        results.push(
            CheckResult::new(Status::Warn, Some(Reason::ObserveMode), "mode is observe, so no unattended run starts")
                .help("set mode = \"approve\" or \"auto\" when the reports look right"),
        );
    } else if results.is_empty() {
        results.push(CheckResult::pass(format!(
            "mode {} with {}",
            settings.mode,
            count(settings.windows.len(), "window")
        )));
    }
    results.extend(super::pools::check(input.facts, settings));
    results.extend(super::selections::check(input.facts, settings));
    results.extend(check_receivers(input));
    results.extend(check_heartbeat(input));
    results.extend(check_prometheus(input));
    results
}

fn check_receivers(input: &Input<'_>) -> Vec<CheckResult> {
    let notify = &input.settings.notify;
    match notify.receivers().filter(|(kind, _)| *kind != crate::config::ReceiverKind::Heartbeat).count() {
        0 => vec![
            CheckResult::new(Status::Warn, None, "no receiver is configured, so a held node notifies no one")
                .help("add one (runbooks/guide/notifications.md)"),
        ],
        receivers => vec![CheckResult::pass(format!("{} configured", count(receivers, "receiver")))],
    }
}

fn check_heartbeat(input: &Input<'_>) -> Option<CheckResult> {
    let why = crate::setup::heartbeat::why_needed(input.facts, input.settings)?;
    if !input.settings.notify.heartbeat.is_empty() {
        return None;
    }
    Some(CheckResult::new(Status::Warn, None, why).help("add a [[notify.heartbeat]] (runbooks/guide/notifications.md)"))
}

fn check_prometheus(input: &Input<'_>) -> Option<CheckResult> {
    input.settings.kured.endpoint()?;
    let is_leaders_result = input.facts.relayed.contains_key(&(GateId::Kured, String::new()));
    let is_conclusive = is_leaders_result || input.live.is_some_and(|live| live.is_in_cluster);
    Some(match &input.facts.kured_alerts {
        Observation::Known { .. } => CheckResult::pass("[kured] prometheus responds"),
        Observation::Failed { detail, .. } if is_conclusive => {
            let message = format!("[kured] prometheus fails, which blocks every run with kured: {detail}");
            CheckResult::new(Status::Block, Some(Reason::ObservationFailed), message).help("correct or remove the URL")
        }
        Observation::Failed { detail, .. } => {
            let message = format!("[kured] prometheus was not checked from inside the cluster: {detail}");
            CheckResult::new(Status::Warn, None, message).help(input.in_pod())
        }
        Observation::Absent { .. } | Observation::NotQueried => {
            CheckResult::not_applicable("[kured] prometheus can only be checked in a live cluster")
        }
    })
}

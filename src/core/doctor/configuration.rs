//! Family `configuration`: settings that are valid, but with which maint cannot work or never acts.

use jiff::Timestamp;

use super::{CheckResult, Family, FamilyId, Input};
use crate::api::{GateId, Reason, SourceId, Status};
use crate::config::{Mode, Settings, Window};
use crate::election::LeaseTiming;
use crate::facts::Observation;
use crate::text::{count, duration};
use crate::windows::WindowState;

pub(super) const FAMILY: Family = Family {
    id: FamilyId::Configuration,
    doc: "mode, windows, receivers and alerts",
    reads: &[SourceId::KuredAlerts],
    check,
};

/// The occurrences of a window that are examined: one on each day of the week.
const OCCURRENCES: u8 = 7;

/// The problems of a configuration that need no cluster to be found.
pub fn lint(settings: &Settings, now: Timestamp) -> Vec<CheckResult> {
    let mut results = Vec::new();
    if let Err(error) = LeaseTiming::try_from(&settings.election) {
        let message = format!("`maint serve` refuses these settings: {error}");
        results.push(CheckResult::new(Status::Block, None, message).help("remove [election] to use the defaults"));
    }
    let (usable, useless): (Vec<&Window>, Vec<&Window>) =
        settings.windows.iter().partition(|window| fits_a_run(window, settings, now));
    let status = if usable.is_empty() && settings.mode != Mode::Observe { Status::Block } else { Status::Warn };
    for window in useless {
        let expected = duration(settings.expected_duration_seconds);
        let message = format!("window {} is never open for the {expected} that a run takes", window.name);
        results.push(
            CheckResult::new(status, Some(Reason::WindowTooShort), message)
                .help("make the window longer, or lower `expected_duration_seconds`"),
        );
    }
    if settings.windows.is_empty() && settings.mode != Mode::Observe {
        let message = format!("mode is {}, but no window is configured, so no unattended run starts", settings.mode);
        results.push(CheckResult::new(status, Some(Reason::NoWindowConfigured), message).help("add [[windows]]"));
    }
    results.extend(settings.warnings().into_iter().map(|warning| CheckResult::new(Status::Warn, None, warning)));
    results
}

/// Whether the window, joined with adjacent ones, is ever open long enough.
fn fits_a_run(window: &Window, settings: &Settings, now: Timestamp) -> bool {
    settings.schedule().only(std::slice::from_ref(&window.name)).next(now, OCCURRENCES).iter().any(|occurrence| {
        let state = settings.schedule().state(occurrence.starts_at);
        matches!(state, WindowState::Open(open) if open.latest_start >= open.since)
    })
}

fn check(input: &Input<'_>) -> Vec<CheckResult> {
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
    results.extend(check_receivers(input));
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
        Observation::Absent { .. } | Observation::NotAsked => {
            CheckResult::not_applicable("[kured] prometheus can only be checked in a live cluster")
        }
    })
}

//! Checks a simulation for invariant violations and invalid end states.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::faults::FaultKind;
use crate::invariants::{Violation, evictions_of};
use crate::scenarios::SimulationResult;
use crate::scenarios::kured::{KuredResult, NODES, Run};
use crate::scenarios::one_server::OneServerResult;
use crate::scenarios::round::RoundResult;
use crate::scenarios::year::YearResult;

/// A failed check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedCheck {
    /// The name of the invariant or end-state rule.
    pub rule: String,
    /// The step that violated the invariant.
    pub step: Option<u64>,
    /// What happened, naming the objects involved.
    pub what: String,
}

impl FailedCheck {
    fn broken(violation: &Violation) -> Self {
        Self { rule: violation.invariant.to_owned(), step: Some(violation.step), what: violation.what.clone() }
    }

    fn end(rule: &str, what: String) -> Self {
        Self { rule: rule.to_owned(), step: None, what }
    }
}

/// Checks the end state: the run is finished or Held, its notifications were delivered, and maint left nothing behind.
pub fn end_state_failures(result: &SimulationResult) -> Vec<&'static str> {
    let end = &result.end;
    let finished = matches!(end.phase.as_str(), "Succeeded" | "Failed" | "Cancelled");
    let notified = result.maintenance().and_then(|maintenance| maintenance.status).is_some_and(|status| {
        !status.outbox.is_empty() && status.outbox.iter().all(maint_core::api::v1alpha1::OutboxEntry::is_handled)
    });
    // Storage may need longer to recover than the simulation lasts. The deadline catches a run that never ends.
    let heals = end.phase == "Settling" && deadline(result) > result.history.steps.last().map(|step| step.at);
    let left = end.annotations.contains("maint.dev/owner") || end.finalizer || end.action_pods > 0;
    // `no-leftover-cordon` and `own-cordon-only` judge whether a hold justifies it.
    let warnings = result.maintenance().and_then(|maintenance| maintenance.status).unwrap_or_default().warnings;
    let reports_cordon = warnings.iter().any(|warning| warning.contains("stays cordoned because of a hold"));
    let rules = [
        ("an invariant was broken", result.violations.is_empty()),
        ("neither finished nor Held", finished || heals || end.phase == "Held"),
        ("notifications not delivered", notified),
        ("booted twice", end.boots <= 1),
        ("other nodes were touched", end.others_untouched),
        ("maint left objects or metadata behind", !finished || !left),
        ("the cordon does not match the outcome", !finished || end.unschedulable == reports_cordon),
        ("the verified mark does not match the phase", !finished || end.verified == (end.phase == "Succeeded")),
    ];
    rules.into_iter().filter(|(_, holds)| !holds).map(|(failure, _)| failure).collect()
}

fn deadline(result: &SimulationResult) -> Option<Timestamp> {
    result.maintenance()?.status.as_ref()?.deadline.as_ref()?.instant()
}

/// The UIDs of pods with more than 12 eviction requests within ten seconds, which indicates a hot loop.
pub fn eviction_hot_loops(result: &SimulationResult) -> Vec<String> {
    let mut by_uid: BTreeMap<String, Vec<Timestamp>> = BTreeMap::new();
    for (uid, at) in evictions_of(&result.history) {
        by_uid.entry(uid).or_default().push(at);
    }
    let crowded =
        |times: &Vec<Timestamp>| times.windows(13).any(|some| some[12].duration_since(some[0]).as_secs() < 10);
    by_uid.into_iter().filter(|(_, times)| crowded(times)).map(|(uid, _)| uid).collect()
}

/// Checks the end state of a simulation with kured.
pub fn kured_end_state_failures(result: &KuredResult) -> Vec<String> {
    let mut found = Vec::new();
    if !result.finished {
        found.push("the simulation did not settle".to_owned());
    }
    for node in NODES {
        let rebooted = result.end.boots.get(node).is_some_and(|boots| *boots > 0);
        let why = result
            .end
            .maintenances
            .iter()
            .rfind(|maintenance| maintenance.spec.node_name == node)
            .map(Run::from_maintenance);
        let reason = why.as_ref().is_some_and(|run| match run.phase.as_str() {
            "Succeeded" => rebooted,
            "Pending" => !run.message.is_empty(),
            _ => !run.outcome.is_empty(),
        });
        if !rebooted && !reason {
            found.push(format!("{node} was not rebooted and no reason was reported: {why:?}"));
        }
    }
    found
}

/// All failed checks of a simulation without kured.
pub(super) fn plain(result: &SimulationResult) -> Vec<FailedCheck> {
    let mut found: Vec<FailedCheck> = result.violations.iter().map(FailedCheck::broken).collect();
    let ends = end_state_failures(result)
        .into_iter()
        .filter(|failure| *failure != "an invariant was broken" && !is_caused_by_fault(failure, result));
    found.extend(ends.map(|failure| {
        let end = &result.end;
        let boots = maint_core::text::count(end.boots, "boot");
        FailedCheck::end(failure, format!("the Maintenance is {} {} after {boots}", end.phase, end.outcome))
    }));
    found.extend(eviction_hot_loops(result).into_iter().map(|uid| FailedCheck::end("eviction hot loop", uid)));
    found
}

/// Whether an injected fault explains an unexpected end state. Faults that no replica observed count too, because a
/// node may reboot after its run has finished.
fn is_caused_by_fault(failure: &str, result: &SimulationResult) -> bool {
    let injected = |kind| result.injected.iter().any(|(_, what)| *what == kind);
    // An unrequested reboot is not part of the run, and the verification mark refers to the previous boot.
    let boots = failure == "booted twice" || failure.starts_with("the verified mark");
    boots && injected(FaultKind::RebootsUnasked)
}

/// All failed checks of a simulation with kured.
pub(super) fn kured(result: &KuredResult) -> Vec<FailedCheck> {
    let mut found: Vec<FailedCheck> = result.violations.iter().map(FailedCheck::broken).collect();
    found.extend(kured_end_state_failures(result).into_iter().map(|what| FailedCheck::end("invalid end state", what)));
    found
}

/// All failed checks of a round.
pub(super) fn round(round: &RoundResult) -> Vec<FailedCheck> {
    let left = round.end.left.iter().map(|what| FailedCheck::end("invalid end state", what.clone()));
    round.violations.iter().map(FailedCheck::broken).chain(left).collect()
}

/// All failed checks of a power cycle.
pub(super) fn power_cycle(result: &RoundResult) -> Vec<FailedCheck> {
    let unfinished = (!result.finished).then(|| FailedCheck::end("invalid end state", "it did not finish".to_owned()));
    round(result).into_iter().chain(unfinished).collect()
}

/// All failed checks of a cluster with one server.
pub(super) fn one_server(result: &OneServerResult) -> Vec<FailedCheck> {
    let unfinished = (!result.finished).then(|| FailedCheck::end("invalid end state", result.ends().join(", ")));
    result.violations.iter().map(FailedCheck::broken).chain(unfinished).collect()
}

/// All failed checks of a year.
pub(super) fn year(year: &YearResult) -> Vec<FailedCheck> {
    let problems = year.problems.iter().map(|what| FailedCheck::end("invalid year", what.clone()));
    year.violations.iter().map(FailedCheck::broken).chain(problems).collect()
}

//! What is wrong with a night: a broken invariant, or an end that is none.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::faults::FaultKind;
use crate::invariants::{Violation, evictions_of};
use crate::scenarios::SimulationResult;
use crate::scenarios::kured::{KuredResult, NODES, Run};
use crate::scenarios::round::RoundResult;

/// Something that is wrong with a night.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedCheck {
    /// The name of an invariant, or what of the end is not as it must be.
    pub rule: String,
    /// The step of the night, for an invariant.
    pub step: Option<u64>,
    /// What was done, with names.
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

/// What is wrong with the end of a night: the run is over or held, what it has to tell was told, and nothing of ours is
/// left elsewhere.
#[must_use]
pub fn end_state_failures(result: &SimulationResult) -> Vec<&'static str> {
    let end = &result.end;
    let finished = matches!(end.phase.as_str(), "Succeeded" | "Failed" | "Cancelled");
    let notified = result.record().and_then(|record| record.status).is_some_and(|status| {
        !status.outbox.is_empty() && status.outbox.iter().all(|entry| !entry.delivered_to.is_empty())
    });
    // Storage may heal for longer than a night lasts; what never ends is found by its deadline.
    let heals = end.phase == "Settling" && deadline(result) > result.history.steps.last().map(|step| step.at);
    let left = end.annotations.contains("maint.dev/owner") || end.finalizer || end.action_pods > 0;
    let rules = [
        ("an invariant was broken", result.violations.is_empty()),
        ("neither over nor held", finished || heals || end.phase == "Held"),
        ("not told", notified),
        ("booted twice", end.boots <= 1),
        ("other nodes were touched", end.others_untouched),
        ("something of ours is left", !finished || !left),
        ("the cordon is not as it should be", !finished || end.unschedulable == (end.outcome == "NodeOnHold")),
        (
            "proven, and did not succeed, or the other way round",
            !finished || end.verified == (end.phase == "Succeeded"),
        ),
    ];
    rules.into_iter().filter(|(_, holds)| !holds).map(|(failure, _)| failure).collect()
}

fn deadline(result: &SimulationResult) -> Option<Timestamp> {
    result.record()?.status.as_ref()?.deadline.as_ref()?.instant()
}

/// Pods that were asked for so often that somebody runs hot: more than a dozen evictions of one uid within ten seconds.
#[must_use]
pub fn eviction_hot_loops(result: &SimulationResult) -> Vec<String> {
    let mut by_uid: BTreeMap<String, Vec<Timestamp>> = BTreeMap::new();
    for (uid, at) in evictions_of(&result.history) {
        by_uid.entry(uid).or_default().push(at);
    }
    let crowded =
        |times: &Vec<Timestamp>| times.windows(13).any(|some| some[12].duration_since(some[0]).as_secs() < 10);
    by_uid.into_iter().filter(|(_, times)| crowded(times)).map(|(uid, _)| uid).collect()
}

/// What is wrong with the end of a night with kured.
#[must_use]
pub fn kured_end_state_failures(result: &KuredResult) -> Vec<String> {
    let mut found = Vec::new();
    if !result.finished {
        found.push("it did not come to rest".to_owned());
    }
    for node in NODES {
        let rebooted = result.end.boots.get(node).is_some_and(|boots| *boots > 0);
        let why = result.end.records.iter().rfind(|record| record.spec.node_name == node).map(Run::of);
        let reason = why.as_ref().is_some_and(|run| match run.phase.as_str() {
            "Succeeded" => rebooted,
            "Pending" => !run.message.is_empty(),
            _ => !run.outcome.is_empty(),
        });
        if !rebooted && !reason {
            found.push(format!("{node} was not rebooted, and there is no reason: {why:?}"));
        }
    }
    found
}

/// All that is wrong with a night.
pub(super) fn plain(result: &SimulationResult) -> Vec<FailedCheck> {
    let mut found: Vec<FailedCheck> = result.violations.iter().map(FailedCheck::broken).collect();
    let ends = end_state_failures(result)
        .into_iter()
        .filter(|failure| *failure != "an invariant was broken" && !is_caused_by_fault(failure, result));
    found.extend(ends.map(|failure| {
        let end = &result.end;
        FailedCheck::end(failure, format!("the record is {} {}, after {} boots", end.phase, end.outcome, end.boots))
    }));
    found.extend(eviction_hot_loops(result).into_iter().map(|uid| FailedCheck::end("evicted again and again", uid)));
    found
}

/// Whether what is odd about an end was somebody else's doing. What befell the night counts, also where no replica had a
/// part in it: a node may boot after its run is over.
fn is_caused_by_fault(failure: &str, result: &SimulationResult) -> bool {
    let injected = |kind| result.injected.iter().any(|(_, what)| *what == kind);
    // A boot that nobody asked for is not the run's, and the mark of a proof is of the boot before it.
    let boots = failure == "booted twice" || failure.starts_with("proven");
    // A hold can come between the decision to cordon and the cordon, which then is not made; or during a back-out for
    // another reason, whose cordon then stays. Either has to be said.
    let expected_text =
        if result.end.unschedulable { "stays cordoned, since it is on hold" } else { "it is not cordoned" };
    let cordon =
        failure.starts_with("the cordon") && injected(FaultKind::Holds) && result.details().contains(expected_text);
    boots && injected(FaultKind::RebootsUnasked) || cordon
}

/// All that is wrong with a night with kured.
pub(super) fn kured(result: &KuredResult) -> Vec<FailedCheck> {
    let mut found: Vec<FailedCheck> = result.violations.iter().map(FailedCheck::broken).collect();
    found.extend(kured_end_state_failures(result).into_iter().map(|what| FailedCheck::end("no good end", what)));
    found
}

/// All that is wrong with a round.
pub(super) fn round(round: &RoundResult) -> Vec<FailedCheck> {
    let left = round.end.left.iter().map(|what| FailedCheck::end("no good end", what.clone()));
    round.violations.iter().map(FailedCheck::broken).chain(left).collect()
}

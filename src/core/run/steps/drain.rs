//! Selects the next evictions and records drain progress in the status. [`crate::drain`] decides which pods may be
//! evicted.

pub mod new_kernel;
pub mod pinned;
pub mod progress;
pub mod storage;
pub mod surge;

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::api::v1alpha1::{DrainStatus, PodWait, RemainingPod};
use crate::api::{Moment, Outcome, Phase, Policy, Time, after};
use crate::drain::{
    DatabaseWait, DeadEnd, DrainInput, DrainPlan, DrainStep, DrainTriggers, DrainView, Eviction, PodEntry, Refusal,
    StayInput, SurgeWait, WaitReason, WaitingPod, Warning, WarningKind, cutoff, next_step,
};
use crate::facts::MaintenanceSummary;
use crate::gates::databases;
use crate::mutant;
use crate::run::effect::Effect;
use crate::run::state::{FAST_POLL_SECONDS, POLL_SECONDS, Run};
use new_kernel::Verdict;
use progress::DrainState;

/// The message of a run whose drain may proceed.
pub const EVICTING: &str = "cordoned; evicting pods";
/// Maximum number of remaining pods that the status lists.
const MAX_WAITING: usize = 20;
/// After draining for this long, a run has observed every drain that started before it.
const VISIBILITY_SECONDS: i64 = 3;
/// Maximum number of named workloads that have no replica during the drain.
const MAX_NAMED_WORKLOADS: usize = 5;
/// How long a drain must be unable to finish before it fails. A budget's status can be wrong while pods are replaced.
const IMPOSSIBLE_SECONDS: i64 = 60;
/// Poll interval for blocked pods. A PodDisruptionBudget change triggers an earlier step.
const BLOCKED_POLL_SECONDS: i64 = POLL_SECONDS / 2;
/// Poll interval during a switchover. Only the lists show when its clients lose and regain their primary.
const SWITCHOVER_POLL_SECONDS: i64 = 1;

/// The node's pods, except those that maint has created.
pub fn view<'a>(run: &Run<'a>) -> Result<DrainView<'a>, String> {
    let scope = run.scope();
    let decisions = run.status.node.as_ref().map(|node| &node.stays);
    let question = DrainInput {
        node: run.node_name(),
        settings: run.input.settings,
        action: run.action().ok(),
        cutoff: run.drain_cutoff(),
        stay: StayInput {
            scope: Some(&scope),
            trigger: Some(run.trigger()),
            host: run.status.host.as_deref(),
            decisions,
        },
        now: run.input.now,
    };
    let mut view = DrainView::build(run.input.facts, &question)?;
    view.keep_surges(|pod| surge::is_announced(run, pod));
    // Gate `exclusive` handles unreadable Maintenances in every step.
    let (maintenances, now) = (&run.input.facts.maintenances, run.input.now);
    let started = run.status.step_started_at.as_ref().and_then(Time::instant);
    let others = maintenances.valid().filter(|other| other.node_name != view.node);
    let preceding = others.filter(|other| may_stop_pods_first(other, started, run.uid(), now));
    view.preceding_nodes = preceding.map(|other| other.node_name.as_str()).collect();
    view.databases = run.with_gate_input(Moment::Cordoned, databases::baseline);
    Ok(view)
}

/// Whether another run may stop the pods on its node without waiting for the drain that began at `started`.
fn may_stop_pods_first(other: &MaintenanceSummary, started: Option<Timestamp>, uid: &str, now: Timestamp) -> bool {
    mutant!(OverlooksOtherDrain if other.phase == Phase::Cordoning => return false);
    // The status with an earlier start of its drain may be on its way to the API server.
    other.phase == Phase::Cordoning
        // The action stops the pods that have stayed, and they appear Ready for a while after it.
        || other.phase == Phase::Acting
        || other.phase == Phase::Returning
        || earliest_drain(started, uid, std::iter::once(other), now).is_some()
}

/// Orders drains by start time, then by uid. Status times have a resolution of one second, so neither of two drains is
/// first until each has certainly observed the other.
fn earliest_drain<'r>(
    started: Option<Timestamp>,
    uid: &str,
    maintenances: impl Iterator<Item = &'r MaintenanceSummary>,
    now: Timestamp,
) -> Option<String> {
    let started = started.unwrap_or(now);
    let young = now < after(started, VISIBILITY_SECONDS);
    // A drain without a start time counts as first.
    let key = |at: Option<Timestamp>, uid: &'r str| (at.unwrap_or(Timestamp::MIN), uid);
    let others =
        maintenances.filter(|maintenance| maintenance.phase == Phase::Draining && maintenance.metadata.uid != uid);
    let first = others.min_by_key(|run| key(run.step_started, &run.metadata.uid))?;
    let before = key(first.step_started, &first.metadata.uid) < (started, uid);
    (young || before).then(|| first.node_name.clone())
}

/// Evaluates the node's pods, updates the counts in the status and selects the next evictions.
pub fn evaluate(run: &mut Run<'_>) -> DrainState {
    let Ok(view) = view(run) else { return DrainState::Unknown };
    if let Some(why) = surge::adopted(run, &view) {
        return DrainState::Impossible(Outcome::EvictionsRefused, why);
    }
    let found = next_step(&view, run.input.responses, run.input.now);
    if run.status.drain.is_none() {
        note_plan(run, &view);
    }

    // A drain that has not begun has no replacements.
    let is_due = run.status.drain.is_some() && found.follows_moves(&view);
    let kernel = if is_due { new_kernel::verify(run) } else { Verdict::Proceed };
    let (found, pause) = match kernel {
        Verdict::Proceed => postpone_pinned_pods(run, &view, found),
        Verdict::Wait(why) => (found.postponed(&WaitReason::NewKernel(why.clone())), Some(DrainState::Postponed(why))),
        Verdict::NeedsFacts => (found.unsent(), Some(DrainState::NeedsFacts)),
        Verdict::Crashes(why) => (found.unsent(), Some(DrainState::Impossible(Outcome::ReplacementCrashed, why))),
    };

    store_progress(run, &found);
    if let Some(drain) = run.status.drain.as_mut().filter(|drain| drain.cutoff.is_none()) {
        drain.cutoff = cutoff(&view).map(Time::from);
    }
    if let Some(state) = pause {
        return state;
    }

    let dead_end = confirmed_dead_end(run, &found.dead_ends);
    if found.waiting.is_empty() {
        return DrainState::Empty;
    }
    run.requeue_in(poll_interval(&found.waiting, run.input.watched));
    if let Some(deadline) = run.status.deadline.as_ref().and_then(Time::instant) {
        run.wake_at = run.wake_at.min(deadline.max(run.input.now));
    }
    if let Some(at) = found.wake_at {
        run.wake_at = run.wake_at.min(at.max(run.input.now));
    }
    if found.fatal.is_none()
        && let Some(state) = surge::advance(run, &view, &found)
    {
        return state;
    }
    let hopeless =
        found.waiting.iter().find(|pod| matches!(pod.why, WaitReason::LastReplica { is_hopeless: true, .. }));
    match (found.fatal, hopeless) {
        (Some(why), _) => DrainState::Impossible(Outcome::EvictionsRefused, why),
        (None, Some(pod)) => {
            let why = format!("the drain cannot finish in time: {}/{} {}", pod.namespace, pod.name, pod.why);
            DrainState::Impossible(Outcome::DrainDeadline, why)
        }
        (None, None) => match dead_end {
            Some(why) => DrainState::Impossible(Outcome::DrainDeadline, format!("the drain cannot finish: {why}")),
            None => DrainState::InProgress(found.send, found.triggers),
        },
    }
}

/// Takes the evictions out of a step that would stop a pinned pod too early, and returns why.
fn postpone_pinned_pods(run: &mut Run<'_>, view: &DrainView<'_>, found: DrainStep) -> (DrainStep, Option<DrainState>) {
    if !found.stops_pinned_pod(view) {
        return (found, None);
    }
    // They can be the first to leave.
    run.status.drain.get_or_insert_with(|| first_status(&found));

    match pinned::prepare(run) {
        pinned::Verdict::Proceed => (found, None),
        pinned::Verdict::Wait(why) => {
            (found.postponed(&WaitReason::NodeNotDue(why.clone())), Some(DrainState::Postponed(why)))
        }
        pinned::Verdict::NeedsFacts => (found.unsent(), Some(DrainState::NeedsFacts)),
    }
}

/// Returns the cause once the drain has been unable to finish for [`IMPOSSIBLE_SECONDS`]. A user who overrides the gate
/// for such a cause may intend to move the pod by hand, and has until the deadline.
fn confirmed_dead_end(run: &mut Run<'_>, found: &[DeadEnd]) -> Option<String> {
    let (input, now) = (run.input, run.input.now);
    let first = found.iter().find(|pod| {
        crate::gates::spec_of(pod.gate).is_some_and(|gate| gate.policy(input.settings) == Policy::Require)
            && !run.overrides(pod.gate)
    });
    let drain = run.status.drain.as_mut()?;
    let since = drain.impossible_since.as_ref().and_then(Time::instant).unwrap_or(now);
    let Some(first) = first else {
        drain.impossible_since = None;
        return None;
    };
    drain.impossible_since = Some(Time::from(since));
    (now >= after(since, IMPOSSIBLE_SECONDS)).then(|| first.why.clone())
}

/// Updates the counts of a drain that ends early, if the pods can be read. They lag behind the evictions.
pub fn update_final_counts(run: &mut Run<'_>) {
    if run.status.drain.is_none() {
        return;
    }
    if let Ok(view) = view(run) {
        store_progress(run, &next_step(&view, run.input.responses, run.input.now).unsent());
    }
}

/// Requests the evictions and stores what the drain waits for. Call it only while the gates pass.
pub fn evict(run: &mut Run<'_>, next: Vec<Eviction>, awaits: DrainTriggers) {
    run.awaits = Some(awaits);
    if !next.is_empty() {
        run.emit(Effect::Evict(next));
    }
}

/// The poll interval. A watch reports deleted pods, but only polling shows eviction results and Ready replacements.
fn poll_interval(waiting: &[WaitingPod], watched: bool) -> i64 {
    let any = |which: fn(&WaitReason) -> bool| waiting.iter().any(|pod| which(&pod.why));
    let soon = any(|why| {
        why.is_evicting()
            || matches!(why, WaitReason::StatefulSet { .. } | WaitReason::LastReplica { .. } | WaitReason::Surge(_))
            || matches!(why, WaitReason::DatabaseOrder(_))
    });
    if any(|why| matches!(why, WaitReason::DatabaseOrder(DatabaseWait::Switchover { .. }))) {
        SWITCHOVER_POLL_SECONDS
    } else if soon || (!watched && any(WaitReason::is_leaving)) {
        FAST_POLL_SECONDS
    } else if waiting.iter().all(|pod| pod.why.is_leaving()) {
        POLL_SECONDS
    } else {
        BLOCKED_POLL_SECONDS
    }
}

/// The pods that must still leave the node after the drain, or `None` if that is unknown. Warns about those that have
/// returned and stay.
pub fn remaining_pods(run: &mut Run<'_>) -> Option<Vec<String>> {
    let view = view(run).ok()?;
    warn_of_returns(run, view.returned());
    Some(view.to_evict().map(|entry| entry.pod.metadata.full_name()).collect())
}

/// Names the controllers of pods that return to the node. Their pods have new names each time.
fn warn_of_returns<'e>(run: &mut Run<'_>, entries: impl Iterator<Item = &'e PodEntry<'e>>) {
    let mut names = BTreeSet::new();
    for PodEntry { pod, .. } in entries {
        if let Some(owner) = &pod.controller {
            names.insert(format!("{} {}/{}", owner.kind, pod.metadata.namespace, owner.name));
        }
    }
    for name in names.into_iter().take(MAX_NAMED_WORKLOADS) {
        run.warn(format!("{name} starts pods on the cordoned node; they are not evicted again, and go down with it"));
    }
}

/// Adds a summary of the drain plan to the timeline.
fn note_plan(run: &mut Run<'_>, view: &DrainView<'_>) {
    let deadline =
        run.status.limits.as_ref().map_or(run.settings().drain_timeout_seconds, |limits| limits.drain_seconds);
    let plan = DrainPlan::from_view(view, deadline);
    run.note(plan.verdict_line());
    let kept = crate::text::list(view.kept().map(|entry| entry.pod.metadata.full_name()), MAX_NAMED_WORKLOADS);
    if !kept.is_empty() {
        run.note(format!("not evicted, because a move would harm them: {kept}"));
    }
    // The action can start before such a replacement exists.
    warn_of_returns(run, view.to_evict().filter(|entry| entry.pinned && entry.returns.is_some()));
    let kinds = [WarningKind::SingleReplica, WarningKind::AllReplicasHere];
    let short: Vec<_> = plan.warnings.iter().filter(|warning| kinds.contains(&warning.kind)).collect();
    if let Some(note) = downtime_note(&short) {
        run.note(note);
    }
    for silent in plan.warnings.iter().filter(|warning| warning.kind == WarningKind::KubeletSilent) {
        run.note(format!("{} {}", silent.object, silent.message));
    }
}

/// Names the workloads that have no replica during the drain.
fn downtime_note(short: &[&Warning]) -> Option<String> {
    let names = crate::text::list(short.iter().map(|workload| &workload.object), MAX_NAMED_WORKLOADS);
    (!short.is_empty()).then(|| format!("temporarily unavailable, with no replica on another node: {names}"))
}

fn count(number: usize) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn first_status(found: &DrainStep) -> DrainStatus {
    DrainStatus { planned: count(found.waiting.len()) - count(found.kept), ..DrainStatus::default() }
}

fn store_progress(run: &mut Run<'_>, found: &DrainStep) {
    let left = count(found.waiting.len());
    let to_evict = left - count(found.kept);
    let mut drain = run.status.drain.take().unwrap_or_else(|| first_status(found));
    drain.left = left;
    drain.evicted = drain.evicted.max(drain.planned - to_evict + count(found.terminating));
    list_pods(&mut drain, &found.waiting, run.input.now);
    run.status.drain = Some(drain);
}

/// Lists the remaining pods.
fn list_pods(drain: &mut DrainStatus, waiting: &[WaitingPod], now: Timestamp) {
    let before: Vec<_> = drain.remaining().collect();
    (drain.pods, drain.waiting) = waiting.iter().take(MAX_WAITING).map(|pod| describe(pod, &before, now)).unzip();
}

/// Describes a remaining pod, why it remains and since when. An unchanged cause keeps its earlier time.
fn describe(waiting: &WaitingPod, before: &[(RemainingPod, &str)], now: Timestamp) -> (RemainingPod, String) {
    let (name, why) = (waiting.full_name(), &waiting.why);
    let previous = before.iter().find(|(pod, _)| pod.name == name);
    if let Some((pod, line)) = previous
        && pod.state == PodWait::Blocked
        && matches!(why, WaitReason::Evicting | WaitReason::InFlight)
    {
        // During a retry, keep the previous response until a new one arrives.
        return (pod.clone(), (*line).to_owned());
    }
    let (cause, detail) = (why.summary(), why.detail());
    let same = previous.filter(|(pod, _)| pod.cause == cause).and_then(|(pod, _)| pod.since.as_ref()?.instant());
    // The due time is more useful than the start time.
    let is_terminating = matches!(why, WaitReason::Terminating { .. } | WaitReason::Stuck { .. });
    let since = (!is_terminating).then(|| Time::from(same.unwrap_or(now)));
    let time = since.as_ref().map_or_default(|since| format!(", since {since}"));
    let line = format!("{name} {cause}{time}{}{detail}", if detail.is_empty() { "" } else { ": " });
    let wave = if let WaitReason::Wave { first } = why { Some(first.to_string()) } else { None };
    let surges = matches!(why, WaitReason::Surge(wait) if !matches!(wait, SurgeWait::Restore(_)));
    (RemainingPod { name, state: state_of(why).into(), cause, since, wave, surges }, line)
}

const fn state_of(why: &WaitReason) -> PodWait {
    match why {
        WaitReason::Stuck { .. } | WaitReason::Budget(Refusal::Unknown(_) | Refusal::Spent(_)) => PodWait::Waiting,
        WaitReason::Wave { .. } => PodWait::Wave,
        WaitReason::Budget(_)
        | WaitReason::Refused { .. }
        | WaitReason::Unscheduled { .. }
        | WaitReason::Failed { .. } => PodWait::Blocked,
        _ if why.is_leaving() => PodWait::Leaving,
        _ => PodWait::Waiting,
    }
}

/// The remaining pods in one line.
pub fn waiting_line(run: &Run<'_>) -> String {
    let Some(drain) = &run.status.drain else { return "cannot read the node's pods".to_owned() };
    if drain.left == 0 {
        let is_waiting = drain.kernel_wait.as_ref().is_some_and(|wait| wait.since.is_some());
        let why = if is_waiting { "a replacement on other software is not stable" } else { "gates blocked the run" };
        return format!("all pods are gone, but {why}");
    }
    let shown = count(drain.waiting.len());
    let more = if drain.left > shown { format!("; and {} more", drain.left - shown) } else { String::new() };
    format!("{}{more}", drain.waiting.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::migration::tests::with_pods;
    use crate::drain::{UnevictableReason, Wave, WaveKind};

    #[test]
    fn earlier_drain_takes_precedence() {
        let at = |second: i64| Timestamp::from_second(1_796_000_000 + second).expect("a time");
        let maintenance = |uid: &str, node: &str, phase: &str, started: Option<i64>| {
            let document = serde_json::json!({"metadata": {"name": uid, "uid": uid}, "spec": {"nodeName": node},
                "status": {"phase": phase, "stepStartedAt": started.map(|second| at(second).to_string())}});
            match <MaintenanceSummary as crate::facts::Source>::item(&document) {
                crate::facts::Item::Valid(found) => found,
                crate::facts::Item::Malformed(malformed) => panic!("{malformed}"),
            }
        };
        let own = || maintenance("m", "n1", "Draining", Some(10));
        let rows = [
            ("alone", vec![own()], 60, None),
            ("before", vec![own(), maintenance("z", "n2", "Draining", Some(9))], 60, Some("n2")),
            ("after", vec![own(), maintenance("a", "n2", "Draining", Some(11))], 60, None),
            (
                "after, but possibly not yet observed",
                vec![own(), maintenance("a", "n2", "Draining", Some(11))],
                12,
                Some("n2"),
            ),
            ("in the same second, by uid", vec![own(), maintenance("a", "n2", "Draining", Some(10))], 13, Some("n2")),
            ("in the same second, this run first", vec![own(), maintenance("z", "n2", "Draining", Some(10))], 13, None),
            ("no start time", vec![own(), maintenance("z", "n2", "Draining", None)], 60, Some("n2")),
            ("in another phase", vec![own(), maintenance("a", "n2", "Returning", Some(1))], 12, None),
            (
                "the first of several",
                vec![maintenance("a", "n2", "Draining", Some(9)), maintenance("b", "n3", "Draining", Some(8)), own()],
                60,
                Some("n3"),
            ),
        ];
        for (row, maintenances, now, expected) in rows {
            let found = earliest_drain(Some(at(10)), "m", maintenances.iter(), at(now));
            assert_eq!(found.as_deref(), expected, "{row}");
        }
        let rows = [
            ("Pending", 1, false),
            ("Cordoning", 11, true),
            ("Draining", 9, true),
            ("Draining", 11, false),
            ("Acting", 11, true),
            ("Returning", 11, true),
            ("Settling", 1, false),
        ];
        for (phase, started, expected) in rows {
            let other = maintenance("a", "n2", phase, Some(started));
            assert_eq!(may_stop_pods_first(&other, Some(at(10)), "m", at(60)), expected, "{phase} since {started}");
        }
    }

    #[test]
    fn downtime_note_names_the_workloads() {
        let of = |name: &str| Warning {
            kind: WarningKind::SingleReplica,
            object: format!("ReplicaSet shop/{name}"),
            message: "has one replica".into(),
            remedy: String::new(),
        };
        assert_eq!(downtime_note(&[]), None);
        let expected =
            "temporarily unavailable, with no replica on another node: ReplicaSet shop/db, ReplicaSet shop/web";
        assert_eq!(downtime_note(&[&of("db"), &of("web")]).as_deref(), Some(expected));
    }

    #[test]
    fn unchanged_line_keeps_its_time() {
        let now = "2026-11-30T01:00:09Z";
        let at = |text: &str| text.parse().expect("a time");
        let of = |why: WaitReason| WaitingPod { namespace: "shop".into(), name: "web-0".into(), uid: "u".into(), why };
        let never = || of(WaitReason::Unevictable(UnevictableReason::NoController));
        let refused = |message: &str| {
            of(WaitReason::Refused { budget: Some("web".into()), message: message.into(), until: at(now) })
        };
        let same = "shop/web-0 was refused by budget web, since 2026-11-30T01:00:00Z: it has 1";
        let rows = [
            (
                "first",
                never(),
                vec![],
                "shop/web-0 is not evicted: it has no controller and would not be recreated, since 2026-11-30T01:00:09Z",
            ),
            (
                "another number",
                refused("it has 2."),
                vec![same],
                "shop/web-0 was refused by budget web, since 2026-11-30T01:00:00Z: it has 2",
            ),
            (
                "another pod's",
                refused("no"),
                vec!["shop/web-00 was refused by budget web, since 2026-11-30T01:00:00Z: no"],
                "shop/web-0 was refused by budget web, since 2026-11-30T01:00:09Z: no",
            ),
            (
                "another reason",
                never(),
                vec![same],
                "shop/web-0 is not evicted: it has no controller and would not be recreated, since 2026-11-30T01:00:09Z",
            ),
            (
                "no time there",
                refused("no"),
                vec!["shop/web-0 was refused by budget web, since some time ago, or so"],
                "shop/web-0 was refused by budget web, since 2026-11-30T01:00:09Z: no",
            ),
            (
                "cut",
                refused("no"),
                vec!["shop/web-0 was refused by budget web, since 2026"],
                "shop/web-0 was refused by budget web, since 2026-11-30T01:00:09Z: no",
            ),
            ("eviction retried", of(WaitReason::Evicting), vec![same], same),
            (
                "first eviction",
                of(WaitReason::Evicting),
                vec![],
                "shop/web-0 is being evicted, since 2026-11-30T01:00:09Z",
            ),
            (
                "evicted after waiting for its turn",
                of(WaitReason::Evicting),
                vec!["shop/web-0 waits for its turn, since 2026-11-30T01:00:00Z"],
                "shop/web-0 is being evicted, since 2026-11-30T01:00:09Z",
            ),
            (
                "ending",
                of(WaitReason::Terminating { due: at(now), finalizers: vec![] }),
                vec![],
                "shop/web-0 is terminating, due 2026-11-30T01:00:09Z",
            ),
            (
                "ending, past its time",
                of(WaitReason::Terminating { due: at(now), finalizers: vec!["x".into()] }),
                vec![],
                "shop/web-0 is terminating, due 2026-11-30T01:00:09Z: waiting for finalizers (x)",
            ),
            (
                "stuck",
                of(WaitReason::Stuck { due: at(now), finalizers: vec!["x".into()], kubelet_unresponsive: false }),
                vec![],
                "shop/web-0 is stuck terminating, due 2026-11-30T01:00:09Z: waiting for finalizers (x)",
            ),
        ];
        for (row, waiting, before, expected) in rows {
            let mut drain = with_pods(DrainStatus {
                waiting: before.into_iter().map(str::to_owned).collect(),
                ..Default::default()
            });
            list_pods(&mut drain, &[waiting], at(now));
            assert_eq!(drain.waiting, [expected], "{row}");
        }
    }

    #[test]
    fn a_drain_that_is_migrated_from_its_lines_loses_nothing_and_causes_no_write() {
        let (now, budget) = (Timestamp::UNIX_EPOCH, || "shop/web".to_owned());
        let first = Wave { order: 3, kind: WaveKind::Ordinary, own: false, last: false, depth: 0, pinned: false };
        let rows = [
            (WaitReason::Terminating { due: now, finalizers: vec!["x".into()] }, PodWait::Leaving),
            (WaitReason::Evicting, PodWait::Leaving),
            (WaitReason::InFlight, PodWait::Leaving),
            (WaitReason::Accepted, PodWait::Leaving),
            (WaitReason::Stuck { due: now, finalizers: Vec::new(), kubelet_unresponsive: false }, PodWait::Waiting),
            (WaitReason::Completion, PodWait::Waiting),
            (WaitReason::Queued, PodWait::Waiting),
            (WaitReason::Unevictable(UnevictableReason::NoController), PodWait::Waiting),
            (WaitReason::Budget(Refusal::Spent(budget())), PodWait::Waiting),
            (WaitReason::Budget(Refusal::TooManyDisrupted(budget())), PodWait::Blocked),
            (WaitReason::Refused { budget: None, message: "no".into(), until: now }, PodWait::Blocked),
            (WaitReason::Wave { first }, PodWait::Wave),
        ];
        for (why, state) in rows {
            let waiting = [WaitingPod { namespace: "shop".into(), name: "web-0".into(), uid: "u".into(), why }];
            let mut written = DrainStatus::default();
            list_pods(&mut written, &waiting, now);
            assert_eq!(written.pods[0].state, state, "{written:?}");
            let pruned = with_pods(DrainStatus { pods: Vec::new(), ..written.clone() });
            assert!(pruned.remaining().eq(written.remaining()), "{written:?}");
            for stored in [written, pruned] {
                let mut next = stored.clone();
                list_pods(&mut next, &waiting, after(now, 5));
                assert_eq!(next, stored);
            }
        }
    }
}

//! Releases the pods that surge, and restores those that the drain has not evicted. [`crate::drain`] decides which pods
//! surge and when their replacements serve.
//!
//! If a drain ends without evicting a released pod, maint *restores* it by setting `pod-template-hash` again. The
//! ReplicaSet adopts the pod and deletes the one that it has too many of. The leader removes maint's label only after
//! that, so it still finds a pod whose ReplicaSet was deleted in between.
//!
//! | During a surge | Result |
//! |---|---|
//! | no replacement serves within `progressDeadlineSeconds` (by default ten minutes, at least one), or the drain times out | fails as `DrainDeadline` |
//! | maint may not change the label, the CRD is outdated, a new budget forbids evictions, or a new controller adopts the pod | fails as `EvictionsRefused` |
//! | a halt | restores the pod, and releases it again after the halt |
//! | a rollout, or more replicas | any pod of the Deployment counts as the replacement |
//! | a rollout without an available pod has scaled the pod's ReplicaSet to zero | keeps the pod released and serving, with a warning, and blocks its node until the rollout has one; a drain evicts it once it has not been Ready for ten minutes, if its budget allows |
//! | the Deployment is deleted | evicts the pod, but not during a halt; if a budget refuses that for ever, the node is blocked until you delete the pod |
//!
//! The next run tries a failed surge again. `plan` and the forecast warn of that (`failedSurges` in JSON).
//!
//! The leader also restores released pods that no run is responsible for. It evicts one that has finished or whose
//! ReplicaSet is gone.

use super::progress::DrainState;
use crate::api::names::{ANNOTATION_SURGE, LABEL_RELEASED};
use crate::api::stored_text::{self, SURGE_ANNOUNCEMENT};
use crate::api::v1alpha1::SurgeStatus;
use crate::api::{CRD_REMEDY, Outcome, Phase, Time, after};
use crate::const_code;
use crate::drain::{DrainStep, DrainView, LabelMove, Leftover, SurgeWait, WaitReason, surge_timeout};
use crate::facts::Pod;
use crate::run::actions::failure;
use crate::run::effect::Effect;
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::text::{duration, excerpt, list};

/// Maximum number of pods that a message names.
const MAX_NAMED_PODS: usize = 5;
/// How long a phase tries to restore its pods. The leader keeps trying after that.
const RESTORE_SECONDS: i64 = 120;

/// Whether the run has stored its intent to release the pod.
pub fn is_announced(run: &Run<'_>, pod: &Pod) -> bool {
    run.status.surges.iter().any(|surge| surge.uid == pod.metadata.uid)
}

/// Describes a released pod that a new controller has adopted. The drain would no longer wait for its replacement.
pub fn adopted(run: &Run<'_>, view: &DrainView<'_>) -> Option<String> {
    view.entries.iter().map(|entry| entry.pod).filter(|pod| is_announced(run, pod)).find_map(|pod| {
        let (hash, owner) = (pod.metadata.labels.get(LABEL_RELEASED)?, pod.controller.as_ref()?);
        let is_own = owner.kind == "ReplicaSet" && (owner.uid.is_empty() || owner.name.ends_with(hash.as_str()));
        let (kind, name, pod) = (&owner.kind, &owner.name, pod.metadata.full_name());
        (!is_own).then(|| format!("{kind} {name} has adopted pod {pod} during its surge; narrow its selector"))
    })
}

/// Returns what the drain must do before it evicts any more pods.
pub fn advance(run: &mut Run<'_>, view: &DrainView<'_>, found: &DrainStep) -> Option<DrainState> {
    let now = Time::from(run.input.now);
    for surge in &mut run.status.surges {
        // The replacement of a pod that waits for its turn may have served for long. Its time starts again.
        if found.waiting.iter().any(|pod| pod.uid == surge.uid && matches!(pod.why, WaitReason::Surge(_))) {
            surge.since.get_or_insert_with(|| now.clone());
        } else {
            surge.since = None;
        }
    }
    let planned = view.to_evict().filter(|entry| entry.surge.is_planned() && !is_announced(run, entry.pod));
    let new: Vec<&Pod> = planned.map(|entry| entry.pod).collect();
    if !new.is_empty() {
        return Some(announce(run, &new));
    }
    if let Some(why) = overdue(run, view, found) {
        return Some(DrainState::Impossible(Outcome::DrainDeadline, why));
    }
    let moves = found.waiting.iter().filter_map(|pod| match &pod.why {
        WaitReason::Surge(SurgeWait::Release(change) | SurgeWait::Restore(change)) => Some(LabelMove::clone(change)),
        _ => None,
    });
    let moves: Vec<LabelMove> = moves.collect();
    if let Some(message) = moves.iter().find_map(|change| denial(run, change)) {
        let why = format!(
            "maint may not change the label of a pod that surges ({}); set the chart's surge.enabled, apply \
             deploy/surge, or remove `surge` from the drain rules",
            excerpt(message)
        );
        return Some(DrainState::Impossible(Outcome::EvictionsRefused, why));
    }
    (!moves.is_empty()).then_some(DrainState::Surging(moves))
}

fn denial<'a>(run: &Run<'a>, change: &LabelMove) -> Option<&'a str> {
    failure::final_rejection(run, Effect::MoveLabel(change.clone()).as_str())
}

/// Stores the intent. The pods are released in the next step, which has read it back.
fn announce(run: &mut Run<'_>, pods: &[&Pod]) -> DrainState {
    if run.status.surges.is_empty() && stored_text::has_announced_surge(&run.status) {
        let why = "no pod can surge: the API server dropped status.surges because the CRD is outdated";
        return DrainState::Impossible(Outcome::EvictionsRefused, format!("{why}; {CRD_REMEDY}"));
    }
    let since = Some(Time::from(run.input.now));
    run.status.surges.extend(pods.iter().map(|pod| SurgeStatus {
        name: pod.metadata.full_name(),
        uid: pod.metadata.uid.clone(),
        since: since.clone(),
    }));
    run.note(format!("{SURGE_ANNOUNCEMENT}{}", list(pods.iter().map(|pod| pod.metadata.full_name()), MAX_NAMED_PODS)));
    run.requeue_in(0);
    DrainState::Surging(Vec::new())
}

/// Describes a pod whose replacement has not served in time.
fn overdue(run: &Run<'_>, view: &DrainView<'_>, found: &DrainStep) -> Option<String> {
    let now = run.input.now;
    found.waiting.iter().filter(|pod| matches!(pod.why, WaitReason::Surge(_))).find_map(|waiting| {
        let since = run.status.surges.iter().find(|surge| surge.uid == waiting.uid)?.since.as_ref()?.instant()?;
        let pod = view.entries.iter().find(|entry| entry.pod.metadata.uid == waiting.uid)?.pod;
        let limit = surge_timeout(pod, run.input.facts, now);
        let (name, why) = (waiting.full_name(), &waiting.why);
        let remedy = match Leftover::classify(pod, &run.input.facts.replica_sets) {
            Some(Leftover::Keep) => Leftover::KEEP_REMEDY.to_owned(),
            _ => format!("to evict it without surge, annotate its pod template with {ANNOTATION_SURGE}: \"false\""),
        };
        if now < after(since, limit) {
            return None;
        }
        Some(format!("no replacement served within {}: {name} {why}; {remedy}", duration(limit)))
    })
}

/// Requests the changes. Call it only while the gates pass.
pub fn move_labels(run: &mut Run<'_>, moves: Vec<LabelMove>) {
    run.effects.extend(moves.into_iter().map(Effect::MoveLabel));
    run.requeue_in(1);
}

/// Restores the released pods during a halt and after the drain. After the drain, it then removes the intent. The leader
/// verifies later that the pods were adopted.
pub fn restore(run: &mut Run<'_>) {
    let is_draining = run.status.phase == Phase::Draining;
    let is_due = if is_draining { run.status.halted_since.is_some() } else { !run.status.surges.is_empty() };
    if !is_due {
        return;
    }
    let facts = run.input.facts;
    let pods = run.current(&facts.target_pods, Pod::ON_TARGET.max_age_seconds);
    let mut is_known = pods.is_some_and(|all| all.len() == facts.target_pods.valid().count());
    let (mut moves, mut kept) = (Vec::new(), Vec::new());
    let on_node = facts.target_pods.valid().filter(|pod| pod.node_name.as_deref() == Some(run.node_name()));
    for pod in on_node.filter(|pod| pod.is_released()) {
        match Leftover::classify(pod, &facts.replica_sets) {
            Some(Leftover::Restore(change)) => moves.push(change),
            Some(Leftover::Keep) => kept.push(pod.metadata.full_name()),
            Some(Leftover::Unknown) => is_known = false,
            // Only a drain evicts. The leader evicts this pod once the intent is removed.
            Some(Leftover::Evict(_)) | None => {}
        }
    }
    for name in kept.iter().take(MAX_NAMED_PODS) {
        run.warn(format!("pod {name} stays released until the rollout of its Deployment has an available pod"));
    }
    if is_draining {
        // The time for the replacements starts again after the halt.
        for surge in &mut run.status.surges {
            surge.since = None;
        }
        return run.effects.extend(moves.into_iter().map(Effect::MoveLabel));
    }
    // The timeline has an entry for the phase, and one for each new leader.
    let started = run.status.timeline.last().and_then(|entry| entry.at.instant());
    let is_late = started.is_none_or(|started| run.input.now >= after(started, RESTORE_SECONDS));
    let is_denied = moves.iter().any(|change| denial(run, change).is_some());
    if !(is_late || is_denied || (is_known && moves.is_empty())) {
        // A step that changes the phase may have read too little.
        if run.status.phase == run.input.maintenance.phase() {
            run.effects.extend(moves.into_iter().map(Effect::MoveLabel));
        }
        return run.requeue_in(FAST_POLL_SECONDS);
    }
    for change in moves.iter().take(MAX_NAMED_PODS) {
        run.warn(format!("a pod could not be returned to its ReplicaSet; run: {}", change.command()));
    }
    if !is_known {
        run.warn(concat!("pods may still be released from their ReplicaSets; run ", const_code!("maint doctor")));
    }
    run.status.surges.clear();
    run.requeue_in(0);
}

//! Lets the pods that stay outlast a slow reboot.
//!
//! Kubernetes deletes a pod once its node has been down for its `tolerationSeconds`, by default five minutes. Before the
//! commit, a run raises them to its return timeout. It restores them once the node is back, or after its end. That takes the
//! permission of surge. If the change fails, the run continues with a warning.

use std::ops::ControlFlow::Continue;

use jiff::Timestamp;

use super::drain;
use crate::api::v1alpha1::{RaisedTolerations, TolerationSeconds};
use crate::api::{Phase, Strategy, Time, after};
use crate::facts::{Node, Pod, TaintEffect};
use crate::mutant;
use crate::run::effect::Effect;
use crate::run::state::{FAST_POLL_SECONDS, Run, Target};
use crate::run::transition::Flow;
use crate::text::duration;

/// The requests for one change, and the time between them.
const MAX_ATTEMPTS: i64 = 5;
const RETRY_SECONDS: i64 = 3;
/// Maximum number of pods in the status. A node has at most 110 by default.
const MAX_PODS: usize = 250;

/// How far the change of one pod has come.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Done,
    InProgress,
    Failed,
}

/// Stores the pods that stay, and raises their tolerations. Returns whether nothing is left to wait for. Call it only while
/// the gates pass.
pub fn raise(run: &mut Run<'_>) -> bool {
    mutant!(KeepsTolerations => return true);
    if !run.input.settings.drain.has_surge() || run.strategy() != Strategy::Drain {
        return true;
    }
    // The drain waits for pods that cannot be read.
    let Ok(view) = drain::view(run) else { return false };
    let seconds = run.status.limits.as_ref().map_or(0, |limits| limits.return_seconds);

    let (mut entries, mut is_done) = (std::mem::take(&mut run.status.tolerations), true);
    for pod in view.kept().map(|entry| entry.pod) {
        let Some(entry) = entry_of(&mut entries, pod, seconds) else { continue };
        let wanted = entry.before.iter().map(|before| TolerationSeconds { seconds, ..*before }).collect();
        match change(run, entry, pod, wanted) {
            Change::Done => {}
            Change::InProgress => is_done = false,
            Change::Failed => {
                let limit = duration(entry.before.iter().map(|before| before.seconds).min().unwrap_or_default());
                let (name, node) = (&entry.name, run.node_name());
                run.warn(format!(
                    "maint could not raise the tolerations of pod {name}, so {node} may be away for only {limit}"
                ));
            }
        }
    }
    run.status.tolerations = entries;
    is_done
}

/// Acting: continues once the tolerations are raised, or cannot be.
pub fn require_raised(run: &mut Run<'_>) -> Flow {
    // Once the action is offered, it can start at any time.
    if run.status.intent.is_some() || raise(run) {
        return Continue(());
    }
    run.wait(1)
}

/// The stored entry of the pod. It gets one if a toleration is shorter than `seconds`.
fn entry_of<'e>(entries: &'e mut Vec<RaisedTolerations>, pod: &Pod, seconds: i64) -> Option<&'e mut RaisedTolerations> {
    let uid = &pod.metadata.uid;
    if entries.len() < MAX_PODS && entries.iter().all(|entry| entry.uid != *uid) {
        let mut before = current(pod);
        before.retain(|toleration| toleration.seconds < seconds);
        if !before.is_empty() {
            entries.push(RaisedTolerations {
                name: pod.metadata.full_name(),
                uid: uid.clone(),
                before,
                ..Default::default()
            });
        }
    }
    entries.iter_mut().find(|entry| entry.uid == *uid)
}

fn current(pod: &Pod) -> Vec<TolerationSeconds> {
    let all = pod.placement.timed_tolerations();
    let mut all: Vec<_> = all.map(|one| TolerationSeconds { index: one.index.into(), seconds: one.seconds }).collect();
    all.dedup();
    all
}

/// Requests these values until the pod has them. The status is written before the effects, so it has the entry by then.
fn change(run: &mut Run<'_>, entry: &mut RaisedTolerations, pod: &Pod, wanted: Vec<TolerationSeconds>) -> Change {
    let (now, present) = (run.input.now, current(pod));
    if wanted.iter().all(|toleration| present.contains(toleration)) {
        return Change::Done;
    }

    let tried_at = entry.tried_at.as_ref().and_then(Time::instant);
    if !tried_at.is_some_and(|at| (at..after(at, RETRY_SECONDS)).contains(&now)) {
        if entry.attempts >= MAX_ATTEMPTS {
            return Change::Failed;
        }
        (entry.attempts, entry.tried_at) = (entry.attempts + 1, Some(Time::from(now)));
    }
    // This step may be repeated after a crash between its write and its effects.
    if entry.tried_at == Some(Time::from(now)) {
        let (namespace, name) = (pod.metadata.namespace.clone(), pod.metadata.name.clone());
        run.emit(Effect::SetTolerations { namespace, name, uid: entry.uid.clone(), tolerations: wanted });
    }
    run.requeue_in(FAST_POLL_SECONDS);
    Change::InProgress
}

/// Restores the tolerations of a run in flight whose node has returned.
pub fn restore_after_return(run: &mut Run<'_>) {
    let phase = run.status.phase.effective();
    if phase.is_committed() && phase != Phase::Returning && run.status.returned_at.is_some() {
        restore(run);
    }
}

/// Restores the tolerations while the node is up. Returns whether none is left.
pub fn restore(run: &mut Run<'_>) -> bool {
    mutant!(LeavesTolerationsRaised => run.status.tolerations.clear());
    let facts = run.input.facts;
    let is_read = run.current(&facts.target_pods, Pod::ON_TARGET.max_age_seconds).is_some();
    if run.status.tolerations.is_empty() || !is_read || !facts.target_pods.is_complete() {
        return run.status.tolerations.is_empty();
    }
    let is_up = matches!(run.target(), Target::Found(node) if deletes_no_pod(node));

    for mut entry in std::mem::take(&mut run.status.tolerations) {
        let found = facts.target_pods.valid().find(|pod| pod.metadata.uid == entry.uid);
        let Some(pod) = found.filter(|pod| pod.is_live()) else { continue };
        if !is_up || !run.halt().is_free() || may_be_raised_yet(&entry, facts.target_pods.at()) {
            run.status.tolerations.push(entry);
            continue;
        }

        if !entry.is_restoring {
            entry = RaisedTolerations { attempts: 0, tried_at: None, is_restoring: true, ..entry };
        }
        let before = entry.before.clone();
        match change(run, &mut entry, pod, before) {
            Change::Done => {}
            Change::InProgress => run.status.tolerations.push(entry),
            Change::Failed => run.warn(format!("maint could not restore the tolerationSeconds of pod {}", entry.name)),
        }
    }
    run.status.tolerations.is_empty()
}

/// Whether the pods were listed too early to show the last request.
fn may_be_raised_yet(entry: &RaisedTolerations, listed_at: Option<Timestamp>) -> bool {
    if entry.is_restoring {
        return false;
    }
    let Some(tried) = entry.tried_at.as_ref().and_then(Time::instant) else { return false };
    listed_at.is_some_and(|listed| (tried..after(tried, RETRY_SECONDS)).contains(&listed))
}

/// The taints of a node that was down outlast its return by some seconds.
fn deletes_no_pod(node: &Node) -> bool {
    let mut evicting = node.taints.iter().filter(|taint| taint.effect == TaintEffect::NoExecute);
    node.is_ready() && !evicting.any(|taint| taint.key.starts_with("node.kubernetes.io/"))
}

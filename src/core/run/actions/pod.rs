//! Action `pod`: a privileged pod on the node runs the command.

use std::ops::ControlFlow::Continue;

use super::{failure, intent};
use crate::api::{Lenient, Outcome, Phase, Time};
use crate::facts::{Node, Pod, PodPhase};
use crate::mutant;
use crate::run::effect::{Effect, PodRole};
use crate::run::state::{FAST_POLL_SECONDS, OwnPod, Run};
use crate::run::transition::{Flow, Next, back_out, commit};

/// Acting: commits the run once its pod exists.
pub fn commit_if_created(run: &mut Run<'_>) -> Flow {
    match run.action_pod() {
        OwnPod::Unreadable => run.wait(FAST_POLL_SECONDS),
        OwnPod::Found(_) if run.status.offered_at.is_some() => commit("the node reboots: the action pod was created"),
        OwnPod::Found(pod) => {
            let why = format!("pod {} already exists and was not created by this run", pod.metadata.full_name());
            back_out(Outcome::ActionNotStarted, Phase::Failed, why)
        }
        OwnPod::Missing => Continue(()),
    }
}

/// Acting with all gates passing: writes the intent, and creates the pod in the next step.
pub fn hand_over(run: &mut Run<'_>, node: &Node) -> Next {
    let is_intended = intent::is_written(run, node);
    mutant!(ActsBeforeIntent => let is_intended = true);
    if !is_intended {
        intent::write(run, node);
        return run.wait(0);
    }
    failure::back_out_on_failure(run, &run.action_pod_name(), "the action pod could not be created")?;
    // This status write follows the last gate check and precedes the pod. It conflicts if a stop was written first.
    run.status.offered_at.get_or_insert_with(|| Time::from(run.input.now));
    let boot_id = node.boot_id.clone();
    run.emit(Effect::CreateActionPod { name: run.action_pod_name(), node: run.node_name().to_owned(), boot_id });
    run.wait(FAST_POLL_SECONDS)
}

/// Held: deletes an action pod that has not started, and one that still runs when a user accepts the node. Either could
/// reboot the node after a stop or after the uncordon. The step ends until that is certain.
pub fn delete_unfinished(run: &mut Run<'_>, node: &Node) -> Flow {
    let is_accepted = run.new_cancel().into_iter().chain(run.new_resume()).any(|command| command.accept);
    match run.action_pod() {
        // The pod acts only on the boot that it was created for.
        _ if run.has_new_boot(node) => return Continue(()),
        OwnPod::Found(pod) if may_act_late(pod, is_accepted) && !pod.is_terminating() => {
            run.delete_pod(PodRole::Action, &pod.metadata);
        }
        OwnPod::Unreadable => {}
        _ => return Continue(()),
    }
    run.wait(FAST_POLL_SECONDS)
}

/// Whether the pod could reboot the node after a stop or after the uncordon.
fn may_act_late(pod: &Pod, is_accepted: bool) -> bool {
    pod.phase == PodPhase::Pending || (is_accepted && !pod.is_finished())
}

/// Deletes the action pod. Once it is gone, voids the commit and continues.
pub fn void_commit(run: &mut Run<'_>) -> Flow {
    match run.action_pod() {
        OwnPod::Found(pod) if !pod.is_terminating() => run.delete_pod(PodRole::Action, &pod.metadata),
        OwnPod::Found(_) | OwnPod::Unreadable => {}
        OwnPod::Missing => {
            let status = &mut run.status;
            (status.committed_at, status.offered_at, status.intent, status.action_failure) = (None, None, None, None);
            status.outcome = Lenient::default();
            return Continue(());
        }
    }
    run.wait(FAST_POLL_SECONDS)
}

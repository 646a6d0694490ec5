//! Hooks: the pre steps run in order at the end of Cordoning, and the post steps in reverse order before a run ends
//! (`runbooks/decisions/0032-hooks.md`).
//!
//! Every way out of a run passes [`must_revert`]. A post step that has failed for good holds the run, also from
//! BackingOut. The other post steps run first.
//!
//! Pre-hooks run in order after the cordon, also with strategy `cordon-only`.
//!
//! Once a pre-hook has started, its post-hook runs, in reverse order. A hook without a pre step counts as started when
//! its turn comes.
//!
//! | The run | Post-hooks run | Result |
//! |---|---|---|
//! | verifies the node, also after an unexpected reboot | after the uncordon, before the wait for a healthy cluster | `verified` |
//! | rolls back, or is cancelled or deleted before the reboot | after the uncordon, once the pre-hook has stopped | `rolled-back` |
//! | is accepted with `--accept`, or loses its Node after the reboot | after the uncordon | `unverified` |
//! | is held | when it continues | |
//! | is halted | after `maint unhalt`, or `maint cancel` before the reboot; a step that has started finishes | |
//!
//! The timeout of an attempt includes its image pull. Attempts of a post step are 30s, 60s, 90s and so on apart. If a
//! post-hook fails at every attempt or is no longer configured, the other post-hooks still run. Then the run is held as
//! `PostHookFailed`. Do not rename or remove a hook while a run uses it.

mod attempt;
mod job;
mod load_balancers;

use std::ops::ControlFlow::{Break, Continue};

use crate::api::v1alpha1::{HookStage, HookState, HookStatus, HookStepStatus, MaintenanceStatus};
use crate::api::{Author, Outcome, Phase};
use crate::config::{Hook, HookStep};
use crate::facts::Node;
use crate::mutant;
use crate::run::state::Run;
use crate::run::transition::{Flow, Next, Transition, back_out, stay};

pub use attempt::{delete_failed_jobs, evaluate, reset_failed};

/// Cordoning: continues if the drain may start. Otherwise a hook is running, or the run backs out.
pub fn prepare(run: &mut Run<'_>, node: &Node) -> Flow {
    load_balancers::exclude(run, node)?;
    if run.status.hooks.is_empty() {
        let scope = &run.input.maintenance.spec.scope;
        let selected = run.input.settings.hooks.iter().filter(|hook| hook.applies(scope, &node.metadata.labels));
        run.status.hooks = selected.map(new_status).collect();
    }
    mutant!(SkipsPreHooks => return Continue(()));
    for index in 0..run.status.hooks.len() {
        let hook = &mut run.status.hooks[index];
        let Some(pre) = hook.pre.as_ref().filter(|pre| pre.state() != HookState::Passed) else {
            hook.started = true;
            continue;
        };
        if matches!(pre.state(), HookState::Waiting | HookState::Running) {
            attempt::advance(run, index, HookStage::Pre);
            return stay();
        }
        let why = format!("pre-hook {} failed: {}", hook.name, pre.message);
        return back_out(Outcome::PreHookFailed, Phase::Failed, why);
    }
    Continue(())
}

fn new_status(hook: &Hook) -> HookStatus {
    let waiting = |_: &HookStep| HookStepStatus { state: HookState::Waiting.into(), ..HookStepStatus::default() };
    let (pre, post) = (hook.pre.as_ref().map(waiting), hook.post.as_ref().map(waiting));
    HookStatus { name: hook.name.clone(), started: false, pre, post }
}

/// Whether every pre step has passed and no post step has started. kured can commit a run during its rollback and then
/// release its lock, which leads back to Acting.
pub fn are_in_effect(status: &MaintenanceStatus) -> bool {
    mutant!(SkipsPreHooks => return true);
    status.hooks.iter().all(|hook| {
        hook.pre.as_ref().is_none_or(|pre| pre.state() == HookState::Passed)
            && hook.post.as_ref().is_none_or(|post| post.attempt == 0)
    })
}

/// Whether the next step must read the Jobs and pods of hooks.
pub fn has_active_job(status: &MaintenanceStatus) -> bool {
    status.hooks.iter().flat_map(HookStatus::steps).any(|(_, step)| step.is_active() && !step.job.is_empty())
}

/// The hooks whose post step is due and has not started.
pub fn outstanding(status: &MaintenanceStatus) -> Vec<&str> {
    let due = status.hooks.iter().filter(|hook| hook.started && post_state(hook) == Some(HookState::Waiting));
    due.map(|hook| hook.name.as_str()).collect()
}

fn post_state(hook: &HookStatus) -> Option<HookState> {
    hook.post.as_ref().map(HookStepStatus::state)
}

/// The step of a hook that the end of the run waits for.
fn unfinished_step(run: &Run<'_>, hook: &HookStatus) -> Option<HookStage> {
    let is_pre_active = hook.pre.as_ref().is_some_and(|pre| pre.is_active() && !attempt::cannot_stop(run, pre));
    match post_state(hook) {
        _ if !hook.started => None,
        Some(HookState::Passed | HookState::Failed | HookState::Accepted) => None,
        _ if is_pre_active => Some(HookStage::Pre),
        Some(_) => Some(HookStage::Post),
        None => None,
    }
}

/// Whether the run may not end yet. `node` is `None` if the node is gone.
pub fn must_revert(run: &Run<'_>, node: Option<&Node>) -> bool {
    mutant!(SkipsPostHooks if run.status.phase == Phase::BackingOut => return false);
    node.is_some_and(load_balancers::is_excluded_by_maint)
        || run.status.hooks.iter().any(|hook| unfinished_step(run, hook).is_some() || has_failed(hook))
}

fn has_failed(hook: &HookStatus) -> bool {
    post_state(hook) == Some(HookState::Failed)
}

/// Takes the next step that [`must_revert`] waits for. The caller checks the halt.
pub fn revert(run: &mut Run<'_>, node: Option<&Node>) -> Next {
    if let Some(node) = node.filter(|node| load_balancers::is_excluded_by_maint(node)) {
        load_balancers::include(run, node);
        return stay();
    }
    let mut reversed = run.status.hooks.iter().enumerate().rev();
    match reversed.find_map(|(index, hook)| Some((index, unfinished_step(run, hook)?))) {
        Some((index, HookStage::Pre)) => attempt::abort(run, index),
        Some((index, HookStage::Post)) => attempt::advance(run, index, HookStage::Post),
        None => return hold_for_failures(run),
    }
    stay()
}

fn hold_for_failures(run: &mut Run<'_>) -> Next {
    let mut clauses = Vec::new();
    for hook in run.status.hooks.iter().rev() {
        if has_failed(hook)
            && let Some(post) = &hook.post
        {
            clauses.push(format!("post-hook {} failed: {}", hook.name, post.message));
        }
    }
    if run.status.phase == Phase::BackingOut {
        clauses.push(format!("the run was ending with {}: {}", run.status.outcome, run.status.ends_because));
    }
    // An earlier `cancel --accept` must not accept this failure.
    run.acknowledge_cancel();
    Break(Transition::HoldForHook { why: clauses.join("; ") })
}

/// Continues without the post steps that have failed.
pub fn accept_failed(run: &mut Run<'_>, by: &Author) {
    let mut warnings = Vec::new();
    for hook in run.status.hooks.iter_mut().filter(|hook| has_failed(hook)) {
        hook.post.iter_mut().for_each(|post| post.state = HookState::Accepted.into());
        warnings.push(format!("post-hook {} failed, and {by} accepted that", hook.name));
    }
    for warning in warnings {
        run.warn(warning);
    }
}

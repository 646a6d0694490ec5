//! Whether an operator can abort or retry an action.
//!
//! A Held run counts against the limit, but reserves neither its zone nor the cluster. If `maint resume` retries its
//! reboot, the run stays Held until the runs that it may not overlap with have ended or are Held too. No new such run
//! starts meanwhile. maint drops the resume if it has waited for the sum of the drain, hand-over, return, verify and
//! settle timeouts, or if you put the node on hold.

use crate::api::v1alpha1::Maintenance;
use crate::api::{Action, Outcome, Phase};
use crate::config::Settings;
use crate::facts::stop::Stop;
use crate::facts::{Node, Restriction};

/// Whether `maint cancel --accept` ends a run that still waits for its action: an external one, or a pod that failed.
pub fn can_abort(maintenance: &Maintenance) -> bool {
    let has_failed = maintenance.status.as_ref().is_some_and(|status| status.action_failure.is_some());
    let action = &maintenance.spec.action;
    maintenance.phase() == Phase::Returning && (*action == Action::External || (has_failed && *action != Action::Kured))
}

/// Whether `maint resume` runs the action again. Only a reboot is repeated: the boot ID shows that it had no effect.
pub fn can_retry(maintenance: &Maintenance) -> bool {
    matches!(maintenance.spec.action.get(), Ok(Action::Pod | Action::Kured))
        && maintenance.status.as_ref().is_some_and(|status| {
            let has_failed = status.action_failure.is_some() && status.outcome == Outcome::ActionFailed;
            status.reboots && (has_failed || status.outcome == Outcome::NodeDidNotReboot)
        })
}

/// Whether the next step may retry the action while runs may overlap. Like a start, it then needs the start lock and new
/// reads.
pub fn is_retry_due(maintenance: &Maintenance, settings: &Settings) -> bool {
    settings.is_parallel() && is_retry_requested(maintenance)
}

/// Whether a Held run has a resume that may still retry its action.
pub fn is_retry_requested(maintenance: &Maintenance) -> bool {
    let heard = maintenance.status.as_ref().and_then(|status| status.heard_resume.as_ref());
    let is_resumed = maintenance.spec.resume.as_ref().is_some_and(|resume| !resume.accept && !resume.is_handled(heard));
    maintenance.phase() == Phase::Held && is_resumed && can_retry(maintenance)
}

/// Whether a resume without `--accept` retries the action: it can be retried, and the node shows no sign of it.
pub fn resume_retries(maintenance: &Maintenance, node: &Node) -> bool {
    let before = maintenance.status.as_ref().and_then(|status| status.node.as_ref());
    let is_same_boot = !node.boot_id.is_empty() && before.is_some_and(|before| before.boot_id_before == node.boot_id);
    can_retry(maintenance) && node.is_ready() && is_same_boot
}

/// Whether the node's hold makes the leader drop a resume. A skip prevents only a retry.
pub fn hold_prevents_resume(maintenance: &Maintenance, node: &Node, accept: bool, now: jiff::Timestamp) -> bool {
    match node.hold(now) {
        Restriction::Active(hold) if Stop::from_hold(&hold).rolls_back() => {
            !accept && resume_retries(maintenance, node)
        }
        hold => hold.is_set(),
    }
}

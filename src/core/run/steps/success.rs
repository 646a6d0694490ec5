//! Marks a boot as verified, and summarizes the evidence.

use std::ops::ControlFlow::Continue;

use super::{cordon, hooks, host, workloads};
use crate::api::v1alpha1::{DowntimeStatus, DrainStatus};
use crate::api::{Outcome, Phase};
use crate::facts::Node;
use crate::run::effect::Effect;
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::run::transition::{Flow, Next, end};
use crate::text::{count, duration};

/// Marks the current boot as verified. The step ends while the write is pending. A boot that an operator accepted is
/// not marked.
pub fn mark_verified(run: &mut Run<'_>, node: &Node) -> Flow {
    if node.is_verified() || !run.status.accepted_by.is_empty() {
        return Continue(());
    }
    run.emit(Effect::MarkVerified {
        node: node.metadata.name.clone(),
        resource_version: node.metadata.resource_version.clone(),
        boot_id: node.boot_id.clone(),
        at: run.input.now,
    });
    run.wait(FAST_POLL_SECONDS)
}

pub fn succeed(run: &mut Run<'_>) -> Next {
    let outcome = if !run.status.accepted_by.is_empty() {
        Outcome::AcceptedUnproven
    } else if run.status.committed_at.is_none() {
        Outcome::RebootedElsewhere
    } else {
        Outcome::Proven
    };
    run.end_downtime();
    run.note(host::summary(&run.status));
    host::warn_of_changes(run);
    end(Phase::Succeeded, outcome, summary(run))
}

/// What a successful run has changed and cost. `maint show` has the evidence.
fn summary(run: &Run<'_>) -> String {
    let status = &run.status;
    let mut parts = Vec::new();
    if status.reboots {
        parts.extend(status.kernel_change());
    }
    parts.extend(status.kubelet_change());

    parts.push(format!("{} evicted", count(status.drain.as_ref().map_or(0, |drain| drain.evicted), "pod")));
    parts.extend(
        status.drain.iter().filter_map(DrainStatus::interrupted_jobs).map(|jobs| format!("interrupted {jobs}")),
    );
    parts.extend(status.drain.iter().filter_map(DrainStatus::erased_volumes).map(|erased| format!("erased {erased}")));
    let kernel_wait = status.drain.iter().flat_map(|drain| &drain.kernel_wait).filter(|wait| wait.seconds > 0);
    parts.extend(kernel_wait.map(|wait| format!("waited {} for pods on other software", duration(wait.seconds))));
    parts.extend(status.dns.iter().filter(|dns| dns.is_notable()).map(ToString::to_string));
    parts.extend(status.reported_downtime().and_then(DowntimeStatus::summary));
    parts.extend(workloads::failing_before(status));
    parts.join(", ")
}

/// Ends a manual run on a previously cordoned node after Verifying, and leaves that cordon in place.
pub fn finish_with_existing_cordon(run: &mut Run<'_>, node: &Node) -> Next {
    if hooks::must_revert(run, Some(node)) {
        return hooks::revert(run, Some(node));
    }
    mark_verified(run, node)?;
    cordon::release_node(run, node, true)?;
    if node.unschedulable {
        run.warn(
            "the node was cordoned before the run and stays cordoned; storage recovers only after it is uncordoned",
        );
    }
    succeed(run)
}

//! Marks a boot as verified, and summarizes the evidence.

use std::ops::ControlFlow::Continue;

use super::{cordon, hooks, host, workloads};
use crate::api::v1alpha1::DowntimeStatus;
use crate::api::{Outcome, Phase};
use crate::facts::Node;
use crate::notification::kubelet_change;
use crate::run::effect::Effect;
use crate::run::ownership;
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::run::transition::{Flow, Next, end};

/// Marks the current boot as verified. The step ends while the write is pending. A boot that an operator accepted is
/// not marked.
pub fn mark_verified(run: &mut Run<'_>, node: &Node) -> Flow {
    if ownership::is_verified(node) || !run.status.accepted_by.is_empty() {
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
    host::warn_of_changes(run);
    end(Phase::Succeeded, outcome, summary(run))
}

/// Summarizes the evidence for a successful run.
fn summary(run: &Run<'_>) -> String {
    let mut parts = Vec::new();
    if let Some(node) = &run.status.node {
        if run.status.reboots {
            parts.push(format!(
                "boot {} -> {}",
                short_boot_id(&node.boot_id_before),
                short_boot_id(&node.boot_id_after)
            ));
        }
        if node.kernel_before != node.kernel_after && !node.kernel_after.is_empty() {
            parts.push(format!("kernel {} -> {}", node.kernel_before, node.kernel_after));
        }
    }
    parts.extend(kubelet_change(&run.status));
    if let Some(matrix) = &run.status.matrix {
        parts.push(format!("paths to kubelets {} -> {}", matrix.before, matrix.after));
    }
    if let Some(drain) = &run.status.drain {
        parts.push(format!("{} {} evicted", drain.evicted, if drain.evicted == 1 { "pod" } else { "pods" }));
    }
    if let Some(dns) = &run.status.dns {
        parts.push(dns.to_string());
    }
    parts.push(host::summary(&run.status));
    parts.extend(run.status.canary.iter().map(|canary| canary.message.clone()));
    parts.extend(run.status.reported_downtime().and_then(DowntimeStatus::summary));
    parts.extend(workloads::failing_before(&run.status));
    parts.join(", ")
}

fn short_boot_id(boot_id: &str) -> &str {
    boot_id.split('-').next().unwrap_or(boot_id)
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

//! Excludes the node from external load balancers during a run.
//!
//! maint writes an annotation in the same request as the label, and removes only a label that has it. kubeadm sets the
//! same label on control-plane nodes.
//!
//! With `[load_balancers] exclude`, maint sets the label `node.kubernetes.io/exclude-from-external-load-balancers`
//! after the cordon and waits, before any pre-hook. It removes the label after the uncordon, however the run ends. The
//! annotation `maint.dev/excluded-from-load-balancers` marks the label as maint's. If the node already has the label,
//! as kubeadm's control-plane nodes do, maint leaves it and does not wait.

use std::ops::ControlFlow::Continue;

use crate::api::names::{ANNOTATION_EXCLUDED, LABEL_EXCLUDED};
use crate::api::{Outcome, Phase, Time, after};
use crate::facts::Node;
use crate::run::effect::Effect;
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::run::transition::{Flow, back_out, stay};
use crate::text::duration;

pub fn is_excluded_by_maint(node: &Node) -> bool {
    node.metadata.annotations.contains_key(ANNOTATION_EXCLUDED)
}

/// Continues once the node is excluded. Otherwise the label is being written, or the load balancers still have time.
pub fn exclude(run: &mut Run<'_>, node: &Node) -> Flow {
    let (settings, now) = (&run.input.settings.load_balancers, run.input.now);
    let known = run.status.excluded_at.as_ref().and_then(Time::instant);
    let has_label = node.metadata.labels.contains_key(LABEL_EXCLUDED.0);
    if !settings.exclude || (has_label && !is_excluded_by_maint(node)) {
        return Continue(());
    }
    if known.is_none() && !has_label {
        if run.is_past_deadline() {
            return back_out(
                Outcome::HandoverTimeout,
                Phase::Failed,
                "timed out excluding the node from load balancers",
            );
        }
        let (node, resource_version) = (node.metadata.name.clone(), node.metadata.resource_version.clone());
        run.emit(Effect::ExcludeFromLoadBalancers { node, resource_version });
        return run.wait(FAST_POLL_SECONDS);
    }
    let until = after(known.unwrap_or(now), settings.wait_seconds);
    if known.is_none() {
        run.status.excluded_at = Some(Time::from(now));
        run.status.message = format!("excluded from load balancers; waiting {}", duration(settings.wait_seconds));
        run.note(run.status.message.clone());
        run.extend_deadline(until);
    }
    if now < until {
        run.wake_at = run.wake_at.min(until);
        return stay();
    }
    Continue(())
}

pub fn include(run: &mut Run<'_>, node: &Node) {
    run.emit(Effect::IncludeInLoadBalancers {
        node: node.metadata.name.clone(),
        resource_version: node.metadata.resource_version.clone(),
        removes_label: node.has_own_exclusion_label(),
    });
    run.requeue_in(FAST_POLL_SECONDS);
}

//! Gate `replacements`: the cluster can replace the pods that a drain evicts. Applies only to strategy drain.
//!
//! Checks:
//! - Start, cordoned and handover: the controller manager and the scheduler are running.
//! - Start: no fail-closed webhook would reject the replacements, now or once its own pods are evicted. The nodes that
//!   can receive the replacements have the storage, DNS and network services that they need. The ReplicaSets of the
//!   evicted pods can create pods, and Longhorn's attacher runs.
//! - Start of any reboot, as a warning: another node has a Ready pod of kube-vip or of MetalLB's speaker.
//! - Settle and post-check: the same for any pod on any node. A failure that existed at the start only warns.
//!
//! Why: running pods need none of these, so a cluster looks healthy without them until the first eviction
//! (rancher#18786, kyverno#4686, longhorn#4220).
//!
//! Source of truth: the Leases in `kube-system`, webhook configurations with their EndpointSlices and Namespaces,
//! DaemonSets and their pods, and PersistentVolumes. Gate `network-agent` checks the network plugin.
//!
//! When unknown: a needed list cannot be read or has a malformed object. If a dump has no Namespaces, a webhook that
//! selects namespaces by label is reported as not evaluated.
//!
//! Runbooks: `runbooks/reasons/ControlLoopDown.md`, `WebhookUnavailable.md`, `WebhookOnlyOnTarget.md`,
//! `NodeServiceNotReady.md`, `PodCreationRejected.md`

mod admission;
pub(super) mod announcers;
mod control_loops;
pub(super) mod controllers;
pub(super) mod node_services;
#[cfg(test)]
mod tests;

use super::support::baseline::was_failing;
use super::support::drain;
use super::{Batch, Check, GateInput, GateSpec, Options};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Strategy};
use crate::drain::PodEntry;
use crate::mutant;
use controllers::Failing;

/// The registry entry of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Replacements,
    moments: &[Moment::Start, Moment::Cordoned, Moment::Handover, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::Leases,
        SourceId::TargetPods,
        SourceId::PodDisruptionBudgets,
        SourceId::DaemonSets,
        SourceId::DaemonPods,
        SourceId::PersistentVolumes,
        SourceId::ValidatingWebhooks,
        SourceId::MutatingWebhooks,
        SourceId::WebhookEndpoints,
        SourceId::WebhookServices,
        SourceId::Namespaces,
        SourceId::ReplicaSets,
        SourceId::OtherPods,
    ],
    reasons: &[
        Reason::ControlLoopDown,
        Reason::WebhookUnavailable,
        Reason::WebhookOnlyOnTarget,
        Reason::NodeServiceNotReady,
        Reason::PodCreationRejected,
    ],
    default_policy: Policy::Require,
    doc: "evicted pods can be replaced: scheduler, controller manager, admission webhooks and node services work",
    check,
    options: Options { unused_at, batch: Batch::Custom(check_each), ..Options::DEFAULT },
};

fn unused_at(moment: Moment) -> &'static [SourceId] {
    match (moment, GATE.reads) {
        (Moment::Settle, _) => {
            &[SourceId::TargetPods, SourceId::PodDisruptionBudgets, SourceId::ReplicaSets, SourceId::OtherPods]
        }
        (Moment::Cordoned | Moment::Handover, [SourceId::Nodes, SourceId::Leases, rest @ ..]) => rest,
        _ => &[],
    }
}

/// The pods that must be replaceable.
#[derive(Clone, Copy)]
enum Pods<'p, 'a> {
    /// The pods that the drain evicts and a controller recreates.
    Evicted(&'p [&'p PodEntry<'a>]),
    /// Any pod, after a run or a power-on.
    Any,
}

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Replacements, input);
    if input.moment == Moment::Start && input.scope.reboots {
        announcers::check(&mut check, input);
    }
    if input.strategy == Strategy::CordonOnly {
        return check.not_applicable(Reason::Passed, "cordon-only evicts no pods, so none needs a replacement");
    }
    mutant!(IgnoresReplacements => return check.finish("not checked"));
    control_loops::check(&mut check, input);
    if input.moment == Moment::Start {
        control_loops::check_scheduling(&mut check, input);
    }
    if matches!(input.moment, Moment::Cordoned | Moment::Handover) {
        return check.finish("no control loop has stopped");
    }
    let webhooks = admission::read(&mut check, input);
    let services = node_services::read(&mut check, input);
    let failing = if input.moment == Moment::Start { Failing::read(&mut check, input) } else { Failing::default() };
    if input.moment == Moment::Settle {
        admission::check(&mut check, input, &webhooks, Pods::Any);
        node_services::check(&mut check, input, &services, Pods::Any);
    } else if !(webhooks.is_empty() && services.is_empty() && failing.is_empty())
        && let Some(view) = drain::classify_pods(&mut check, input)
    {
        let evicted: Vec<&PodEntry<'_>> = view.to_evict().filter(|entry| entry.pod.controller.is_some()).collect();
        admission::check(&mut check, input, &webhooks, Pods::Evicted(&evicted));
        node_services::check(&mut check, input, &services, Pods::Evicted(&evicted));
        failing.check(&mut check, input, &evicted);
    }

    if input.facts.is_shut_down(input.settings) {
        return check.finish("only the shutdown prevents new pods from starting");
    }
    check.finish("no control loop, webhook or node service prevents new pods from starting")
}

/// Without pod webhooks, incomplete node services or failing controllers, the finding is the same for every target.
fn check_each<'a>(no_target: &'a GateInput<'a>, inputs: &'a [GateInput<'a>]) -> Option<Vec<Finding>> {
    let mut scratch = Check::new(GateId::Replacements, no_target);
    let is_uniform = admission::read(&mut scratch, no_target).is_empty()
        && node_services::read(&mut scratch, no_target).is_empty()
        && announcers::down_to_one(no_target.facts).next().is_none()
        && Failing::read(&mut scratch, no_target).is_empty();
    is_uniform.then(|| vec![check(no_target); inputs.len()])
}

/// Adds a block, or a warning if the run is settling and the problem already existed at its start.
fn block(check: &mut Check<'_>, input: &GateInput<'_>, reason: Reason, message: String, evidence: Evidence) {
    if input.moment == Moment::Settle && was_failing(input, GateId::Replacements, &evidence) {
        check.warn(reason, format!("{message}; already the case before the run"), evidence);
    } else {
        check.block(reason, message, evidence);
    }
}

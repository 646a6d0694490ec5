//! Gate `static-pods`: the static pods of the nodes are Ready.
//!
//! Checks:
//! - Start and handover: every static pod on another node is Ready. Those on the target only warn, because the reboot
//!   may fix them.
//! - Verify: the target's static pods are Ready, and none that was Ready at the start is missing.
//! - Settle and post-check: all static pods are Ready. One that was failing at the start of the run only warns.
//! - A component that one control-plane node runs as a static pod is expected on all of them. The kubelet creates no
//!   pod for a manifest that it cannot parse.
//!
//! Why: a node stays Ready while its scheduler or controller manager crashes. Leader election hides that until the last
//! working instance is rebooted.
//!
//! Source of truth: mirror pods, see [`Pod::is_static`]. Gates `nodes-ready` and `exclusive` handle other nodes that are
//! not Ready, ignored or under maintenance.
//!
//! When unknown: the nodes or the pods cannot be read.
//!
//! Runbook: `runbooks/reasons/StaticPodNotReady.md`

#[cfg(test)]
pub(super) mod tests;

use std::collections::BTreeSet;

use super::support::baseline::was_failing;
use super::support::listing::{Listing, read_built_in};
use super::support::reading::mirror_pods;
use super::{Batch, Check, GateInput, GateSpec, Options};
use crate::api::names::ANNOTATION_OWNER;
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Subject};
use crate::facts::{Listed, Node, Pod, PodPhase};

/// The registry entry of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::StaticPods,
    moments: &[Moment::Start, Moment::Handover, Moment::Verify, Moment::Settle],
    reads: &[SourceId::Nodes, SourceId::StaticPods, SourceId::TargetPods],
    reasons: &[Reason::StaticPodNotReady],
    default_policy: Policy::Require,
    doc: "static pods, such as the scheduler and the controller manager, are Ready",
    check,
    options: Options {
        unused_at: |moment| if moment == Moment::Verify { &[SourceId::StaticPods] } else { &[SourceId::TargetPods] },
        batch: Batch::UniformExcept(outliers),
        ..Options::DEFAULT
    },
};

const COMPONENTS: [&str; 3] = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"];

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::StaticPods, input);
    let nodes = read_built_in(&mut check, SourceId::Nodes, &input.facts.nodes);
    let (Some(nodes), Some(mut pods)) = (nodes, read(&mut check, input)) else { return check.finish_early() };
    let (skipped, checked): (Vec<&Node>, Vec<&Node>) = nodes.items.iter().partition(|node| is_skipped(input, node));
    if pods.complete {
        report_missing(&mut check, input, &checked, &pods.items);
    }
    let skipped: BTreeSet<&str> = skipped.iter().map(|node| node.metadata.name.as_str()).collect();
    pods.items.retain(|pod| !skipped.contains(node_of(pod)) && !is_completed(pod));
    for pod in pods.items.iter().filter(|pod| !pod.is_ready()) {
        let problem = format!("is not Ready: {}", pod.not_ready_reason());
        report(&mut check, input, node_of(pod), &pod.metadata.full_name(), &problem);
    }
    match pods.items.len() {
        0 => check.not_applicable(Reason::NotInstalled, "no static pods were found"),
        1 => check.finish("1 static pod is Ready"),
        count => check.finish(format!("{count} static pods are Ready")),
    }
}

fn read<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<Listing<'a, Pod>> {
    if input.moment != Moment::Verify {
        return mirror_pods(check, SourceId::StaticPods, &input.facts.static_pods);
    }
    let mut pods = read_built_in(check, SourceId::TargetPods, &input.facts.target_pods)?;
    pods.items.retain(|pod| pod.is_static() && node_of(pod) == input.target);
    Some(pods)
}

fn node_of(pod: &Pod) -> &str {
    pod.node_name.as_deref().unwrap_or_default()
}

fn is_completed(pod: &Pod) -> bool {
    pod.phase == PodPhase::Succeeded && !pod.restarts_always
}

fn is_skipped(input: &GateInput<'_>, node: &Node) -> bool {
    let is_under_maintenance = node.unschedulable && node.metadata.annotations.contains_key(ANNOTATION_OWNER);
    node.metadata.name != input.target && (is_under_maintenance || node.is_down() || node.is_ignored(input.settings))
}

fn report_missing(check: &mut Check<'_>, input: &GateInput<'_>, nodes: &[&Node], pods: &[&Pod]) {
    if input.moment == Moment::Verify {
        let expected = input.run.iter().flat_map(|run| &run.static_pods);
        for name in expected.filter(|name| pods.iter().all(|pod| pod.metadata.full_name() != **name)) {
            report(check, input, input.target, name, "is missing: it was Ready before the run");
        }
        return;
    }
    for component in COMPONENTS {
        let hosts: BTreeSet<&str> =
            pods.iter().filter(|pod| pod.is_component(component)).map(|pod| node_of(pod)).collect();
        let expected = nodes.iter().filter(|node| node.is_control_plane()).map(|node| node.metadata.name.as_str());
        for node in expected.filter(|node| !hosts.is_empty() && !hosts.contains(node)) {
            let name = format!("kube-system/{component}-{node}");
            report(check, input, node, &name, "is missing: other control-plane nodes run this component");
        }
    }
}

fn report(check: &mut Check<'_>, input: &GateInput<'_>, node: &str, pod: &str, problem: &str) {
    let message = format!("static pod {pod} {problem}");
    let evidence = Evidence::new(Subject::new("Pod", pod), "status.conditions[Ready]", "not True", "True");
    let exemption = match input.moment {
        Moment::Verify | Moment::Settle if was_failing(input, GateId::StaticPods, &evidence) => {
            Some("already the case before the run")
        }
        Moment::Start | Moment::Cordoned | Moment::Handover if node == input.target => {
            Some("it runs on the target node")
        }
        _ => None,
    };
    match exemption {
        Some(exemption) => check.warn(Reason::StaticPodNotReady, format!("{message}; {exemption}"), evidence),
        None => check.block(Reason::StaticPodNotReady, message, evidence),
    }
}

/// The workers whose finding may differ from the rest.
fn outliers<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    let failing = input.facts.static_pods.valid().filter_map(|pod| pod.0.as_deref()).filter(|pod| !pod.is_ready());
    let skipped = input.facts.nodes.valid().filter(|node| is_skipped(input, node));
    failing.map(node_of).chain(skipped.map(|node| node.metadata.name.as_str())).collect()
}

/// The node's Ready static pods as `namespace/name`, to be stored in the Maintenance status.
pub(crate) fn ready_static_pods(pods: &Listed<Pod>, node: &str) -> Vec<String> {
    let ready = pods.valid().filter(|pod| pod.is_static() && pod.is_ready() && node_of(pod) == node);
    ready.map(|pod| pod.metadata.full_name()).collect()
}

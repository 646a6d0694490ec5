//! Check `devices`: the nodes still offer their extended resources and huge pages. It only warns, because check `pods`
//! blocks for a workload that a boot has left without its device.

use std::collections::{BTreeMap, BTreeSet};

use super::boot::BootTimes;
use super::{PassResult, PostCheckInput, SHOWN, checks, onset};
use crate::api::{Evidence, Reason, SourceId, Subject};
use crate::facts::{Constraints, MaintenanceSummary, Node, Pod, PodPhase, Taints};
use crate::gates::reading::require_readable;
use crate::gates::recovery::{check_devices, device_evidence};
use crate::gates::{Check, GateInput};
use crate::text::list;

pub(super) fn devices<'a>(check: &mut Check<'a>, _: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let Some(mut nodes) = checks::checked_nodes(check, input) else { return String::new().into() };
    nodes.retain(|node| node.is_ready());
    require_readable(check, SourceId::Maintenances, &input.facts.maintenances);
    let (runs, boots) = (last_runs(input), BootTimes::from_facts(input.facts));
    let zeroes = nodes.iter().flat_map(|node| node.devices.listed()).filter(|device| device.allocatable == 0);
    let zeroes: BTreeSet<&str> = zeroes.map(|device| device.name.as_str()).collect();
    // Check `pods` reports a failure to read them.
    let waiting: Vec<&Pod> =
        input.facts.workload_pods.valid().filter(|pod| may_wait_for_device(pod, &zeroes, &boots, input)).collect();
    let (mut reported, mut absent) = (BTreeSet::new(), Vec::new());
    for node in nodes {
        let name = &node.metadata.name;
        let before = runs.get(name.as_str()).map(|run| &run.reboot.devices_before);
        let mut lost: BTreeSet<&str> =
            before.into_iter().flat_map(|before| check_devices(check, node, before)).collect();
        for pod in waiting.iter().filter(|pod| pod.node_name.as_ref() == Some(name)) {
            for device in &pod.devices {
                if node.devices.allocatable(device) == 0 && lost.insert(device.as_str()) {
                    let problem = format!("offers no {device}, which its pod {} requests", pod.metadata.full_name());
                    warn(check, node, &problem, device_evidence(node, device, 1));
                }
            }
        }
        for device in node.devices.listed().filter(|device| !lost.contains(device.name.as_str())) {
            if device.is_unhealthy() {
                let problem = format!("offers only {} of its {} {}", device.allocatable, device.capacity, device.name);
                warn(check, node, &problem, device_evidence(node, &device.name, device.capacity));
            } else if device.allocatable == 0 {
                absent.push(format!("{} on {name}", device.name));
            }
        }
        reported.extend(lost);
    }
    for pod in waiting.iter().filter(|pod| pod.unschedulable().is_some()) {
        check_unscheduled(check, input, pod, &mut reported);
    }
    match absent.as_slice() {
        [] => "no device is known to be missing".to_owned(),
        // Some plugins list a device on nodes that have never had one.
        _ => format!("no device is known to be missing; listed with 0: {}; {}", list(&absent, SHOWN), onset::UNKNOWN),
    }
    .into()
}

/// `zeroes` are the devices that a node lists without offering any.
fn may_wait_for_device(pod: &Pod, zeroes: &BTreeSet<&str>, boots: &BootTimes<'_>, input: &GateInput<'_>) -> bool {
    if pod.devices.is_empty() || pod.is_ready() {
        return false;
    }
    // The pod can be much older than the boot, because the node can have been down for any length of time.
    let may_wait_for_node =
        pod.node_name.is_none() && pod.devices.iter().any(|device| zeroes.contains(device.as_str()));
    (pod.phase == PodPhase::Pending || pod.phase == PodPhase::Running || onset::is_rejected(pod))
        && (may_wait_for_node || !onset::is_unrelated(input.facts, boots, pod, input.now))
}

fn warn(check: &mut Check<'_>, node: &Node, problem: &str, evidence: Evidence) {
    check.warn(Reason::DeviceMissing, format!("node {} {problem}; {}", node.metadata.name, onset::UNKNOWN), evidence);
}

/// Warns once about each device that no node offers to the pod.
fn check_unscheduled<'a>(check: &mut Check<'_>, input: &GateInput<'_>, pod: &'a Pod, reported: &mut BTreeSet<&'a str>) {
    let (constraints, name) = (Constraints::for_pod(pod, input.facts), pod.metadata.full_name());
    for device in &pod.devices {
        let is_offered = input
            .facts
            .nodes
            .valid()
            .any(|node| node.devices.allocatable(device) > 0 && constraints.allow(node, Taints::Lasting));
        if !is_offered && reported.insert(device.as_str()) {
            let message = format!("no node offers {device} to pod {name}; {}", onset::UNKNOWN);
            let evidence = Evidence::new(Subject::new("Pod", &name), format!("nodes with {device}"), "0", ">= 1");
            check.warn(Reason::DeviceMissing, message, evidence);
        }
    }
}

/// The latest committed run of each node.
fn last_runs<'a>(input: &GateInput<'a>) -> BTreeMap<&'a str, &'a MaintenanceSummary> {
    let mut runs: Vec<&MaintenanceSummary> =
        input.facts.maintenances.valid().filter(|run| run.reboot.is_committed).collect();
    runs.sort_by_key(|run| run.metadata.created);
    runs.into_iter().map(|run| (run.node_name.as_str(), run)).collect()
}

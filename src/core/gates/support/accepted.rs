//! Decides what an acceptance names, and which later problems it covers.
//!
//! An acceptance outlasts its run or post-check only for workloads, DaemonSets, and the mounts and units of one boot.
//! Every other fault has a gate at the start of a run, where no acceptance applies: a broken path or a degraded volume
//! makes the next reboot unsafe, whoever has seen it.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::baseline;
use crate::api::v1alpha1::{AcceptedFault, AcceptedFaults, FindingStatus};
use crate::api::{Evidence, Moment, Reason, Status, WorkloadName};
use crate::config::Settings;
use crate::facts::accepted::Accepted;
use crate::facts::components::is_infrastructure;
use crate::facts::working::is_stable;
use crate::facts::{DaemonSet, Facts, Node, Pod};
use crate::gates::{GateInput, Problem};

/// The most faults, and the most boots, of one acceptance.
pub(crate) const MAX_NAMED: usize = 100;

impl AcceptedFault {
    /// `node` is the node whose host was examined, if any.
    pub(crate) fn new(reason: Reason, evidence: &Evidence, node: &str) -> Self {
        let mut fault = Self { reason: reason.into(), object: evidence.object.to_string(), ..Self::default() };
        match reason {
            Reason::WorkloadNotRecovered | Reason::DaemonSetPodNotReady => {
                fault.ready = baseline::count(evidence).unwrap_or(0);
            }
            Reason::HostMountMissing | Reason::HostMountReadOnly | Reason::HostUnitFailed => {
                node.clone_into(&mut fault.node);
            }
            _ => {}
        }
        fault
    }
}

/// The faults that an acceptance names among the current problems of one check. `shown` are the stored findings, which
/// the user could read: a fault that began while no leader was running is not among them.
pub(crate) fn named(check: &str, parts: &[Problem], shown: &[FindingStatus], node: &str) -> Vec<AcceptedFault> {
    let Some(shown) = shown.iter().find(|finding| finding.gate == check && finding.blocks()) else { return Vec::new() };

    let failing = parts.iter().filter(|part| part.status >= Status::Unknown);
    let faults = failing.filter_map(|part| Some(AcceptedFault::new(part.reason, part.subject()?, node)));
    faults.filter(|fault| may_show(shown, fault)).collect()
}

/// Whether the finding names the fault's object, or has left evidence out.
fn may_show(finding: &FindingStatus, fault: &AcceptedFault) -> bool {
    finding.evidence_left_out.is_some() || finding.evidence.iter().any(|evidence| evidence.object == fault.object)
}

/// Why a problem does not block, if an acceptance covers it. `node` is the node whose host is examined.
pub(super) fn excuse(input: &GateInput<'_>, problem: &Problem, node: &str) -> Option<String> {
    if problem.status != Status::Block || !matches!(input.moment, Moment::Verify | Moment::Settle) {
        return None;
    }

    let GateInput { facts, settings, now, .. } = *input;
    let mut fault = AcceptedFault::new(problem.reason, problem.evidence.first()?, node);
    // A run waits only for the pods that worked at its cordon, so their loss is always new.
    if !relax_for_daemon_set(&mut fault, facts, settings, now) && fault.is_of_workload() && input.run.is_some() {
        return None;
    }
    if !fault.is_of_workload() && !fault.is_of_host() {
        return None;
    }

    Accepted::from_facts(input.facts, input.settings, input.now)
        .acceptances
        .iter()
        .find(|one| one.covers(&fault) && (fault.is_of_workload() || is_for_current_boot(one, facts, node)))
        .map(AcceptedFaults::describe)
}

fn is_for_current_boot(acceptance: &AcceptedFaults, facts: &Facts, node: &str) -> bool {
    facts.nodes.named(node).is_some_and(|node| acceptance.has_boot(node))
}

/// The acceptance that covers a workload with this many working pods. If the number is unknown,
/// any acceptance of the workload does.
pub(crate) fn covering(
    workload: &WorkloadName,
    working: Option<i64>,
    facts: &Facts,
    settings: &Settings,
    now: Timestamp,
) -> Option<AcceptedFaults> {
    let accepted = Accepted::from_facts(facts, settings, now);
    for (acceptance, named) in accepted.workloads().filter(|(_, named)| is_workload(&named.object, workload)) {
        let mut fault = AcceptedFault { ready: working.unwrap_or(i64::MAX), ..named.clone() };
        relax_for_daemon_set(&mut fault, facts, settings, now);
        if acceptance.covers(&fault) {
            return Some(acceptance.clone());
        }
    }
    None
}

/// Whether the object of a fault is this workload. A workload without a kind matches any kind.
fn is_workload(object: &str, workload: &WorkloadName) -> bool {
    let Some(named) = WorkloadName::parse(object) else { return false };
    named.full_name() == workload.full_name() && [named.kind.as_str(), ""].contains(&workload.kind.as_str())
}

/// The pods of an application's DaemonSet fail one by one as their nodes reboot, which is the same fault until the last
/// has. Returns whether the fault is that of a DaemonSet that is known not to be a component of the cluster.
fn relax_for_daemon_set(fault: &mut AcceptedFault, facts: &Facts, settings: &Settings, now: Timestamp) -> bool {
    let Some(set) = fault.daemon_set(facts) else { return false };
    let pods = daemon_pods(set, facts);
    if pods.is_empty() || pods.values().any(|pod| may_be_component(pod, facts, settings)) {
        return false;
    }

    fault.ready = if working_daemon_pods(set, facts, now) > 0 { i64::MAX } else { 0 };
    true
}

fn may_be_component(pod: &Pod, facts: &Facts, settings: &Settings) -> bool {
    pod.has_system_priority_class() || is_infrastructure(pod, facts, settings)
}

/// The pods of a DaemonSet that were read, by node.
pub(crate) fn daemon_pods<'a>(set: &DaemonSet, facts: &'a Facts) -> BTreeMap<&'a str, &'a Pod> {
    set.pods_by_node(facts.workload_pods.valid().chain(facts.daemon_pods.valid()).chain(facts.target_pods.valid()))
}

/// How many pods of a DaemonSet work. Its status counts one that keeps crashing whenever that has just started.
pub(crate) fn working_daemon_pods(set: &DaemonSet, facts: &Facts, now: Timestamp) -> i64 {
    // The status does not count the pod of a node that is down.
    let on_running_nodes =
        daemon_pods(set, facts).into_iter().filter(|(node, _)| !facts.nodes.named(node).is_some_and(Node::is_down));
    let failing = on_running_nodes.map(|(_, pod)| i64::from(!is_stable(pod, now)));
    set.ready.min(set.desired - failing.sum::<i64>()).max(0)
}

//! Decides what an acceptance names, and which later problems it covers.
//!
//! An acceptance outlasts its run or post-check only for workloads, DaemonSets, and the mounts and units of one boot.
//! Every other fault has a gate at the start of a run, where no acceptance applies: a broken path or a degraded volume
//! makes the next reboot unsafe, whoever has seen it.

use super::baseline;
use crate::api::v1alpha1::{AcceptedFault, AcceptedFaults, FindingStatus};
use crate::api::{Evidence, FindingPart, Moment, Reason, Status};
use crate::facts::accepted::Accepted;
use crate::facts::components::is_infrastructure;
use crate::gates::{GateInput, Problem};

/// The most faults, and the most boots, of one acceptance.
pub(crate) const MAX_NAMED: usize = 100;

impl AcceptedFault {
    /// `node` is the node whose host was examined, if any.
    pub(crate) fn new(reason: Reason, evidence: &Evidence, node: &str) -> Self {
        let mut fault = Self { reason: reason.into(), object: evidence.object.clone(), ..Self::default() };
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
pub(crate) fn named(check: &str, parts: &[FindingPart], shown: &[FindingStatus], node: &str) -> Vec<AcceptedFault> {
    let Some(shown) = shown.iter().find(|finding| finding.gate == check && finding.blocks()) else { return Vec::new() };
    let was_shown = |fault: &AcceptedFault| {
        shown.evidence_left_out.is_some() || shown.evidence.iter().any(|evidence| evidence.object == fault.object)
    };

    let failing = parts.iter().filter(|part| part.status >= Status::Unknown);
    let faults = failing.filter_map(|part| Some(AcceptedFault::new(part.reason, part.evidence.as_ref()?, node)));
    faults.filter(was_shown).collect()
}

/// Why a problem does not block, if an acceptance covers it. `node` is the node whose host is examined.
pub(super) fn excuse(input: &GateInput<'_>, problem: &Problem, node: &str) -> Option<String> {
    if problem.status != Status::Block || !matches!(input.moment, Moment::Verify | Moment::Settle) {
        return None;
    }

    let mut fault = AcceptedFault::new(problem.reason, problem.evidence.first()?, node);
    if is_optional_daemon_set(input, &fault) {
        // Its pods fail one by one as their nodes reboot, which is still the same fault.
        fault.ready = i64::MAX;
    } else if fault.is_of_workload() && input.run.is_some() {
        // A run waits only for the pods that worked at its cordon, so their loss is always new.
        return None;
    }
    if !fault.is_of_workload() && !fault.is_of_host() {
        return None;
    }

    let applies = |one: &&AcceptedFaults| {
        let is_same_boot = || input.facts.nodes.named(node).is_some_and(|node| one.has_boot(node));
        one.covers(&fault) && (fault.is_of_workload() || is_same_boot())
    };
    Accepted::of(input.facts, input.settings, input.now).acceptances.iter().find(applies).map(AcceptedFaults::describe)
}

/// Whether the fault is that of a DaemonSet that is known not to be a component of the cluster.
fn is_optional_daemon_set(input: &GateInput<'_>, fault: &AcceptedFault) -> bool {
    let GateInput { facts, settings, .. } = *input;
    let Some(set) = fault.daemon_set(facts) else { return false };

    let pods = set.pods_by_node(facts.target_pods.valid().chain(facts.workload_pods.valid()));
    !pods.is_empty() && !pods.values().any(|pod| is_infrastructure(pod, facts, settings))
}

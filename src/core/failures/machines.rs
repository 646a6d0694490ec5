//! The nodes that are down, and the volumes that are faulted.

use super::{Failure, Input, Object, State};
use crate::api::{NextStep, Phase, Reason};
use crate::command;
use crate::facts::longhorn::{Robustness, Volume};
use crate::facts::{Node, TriState};
use crate::text::command::Command;
use crate::text::quoted;

/// `workloads` are the failing ones.
pub(super) fn find(input: &Input<'_>, workloads: &[Failure]) -> Vec<Failure> {
    let down = input.facts.nodes.valid().filter(|node| node.is_down() && !node.is_ignored(input.settings));
    let faulted = input.facts.longhorn_volumes.valid().filter(|volume| is_faulted(volume));

    let nodes = down.filter_map(|node| of_node(input, node, workloads));
    nodes.chain(faulted.map(of_volume)).collect()
}

fn is_faulted(volume: &Volume) -> bool {
    volume.robustness == Robustness::Faulted && volume.metadata.deletion_timestamp.is_none()
}

/// `None` for a node in the course of its reboot, unless a workload suffers from its absence.
fn of_node(input: &Input<'_>, node: &Node, workloads: &[Failure]) -> Option<Failure> {
    let (name, ready) = (&node.metadata.name, node.condition("Ready")?);
    let awaiting = input
        .runs
        .iter()
        .find(|run| run.node == *name && run.phase.is_in_flight() && run.is_committed && !run.has_returned);
    let state = match awaiting {
        Some(run) if run.phase != Phase::Held && !has_victim(&run.name, workloads) => return None,
        Some(_) => State::NotReturned,
        None if ready.status == TriState::False => State::NotReady,
        None => State::Unreachable,
    };

    let since = ready.last_transition.map_or_default(|at| format!(" since {}", input.settings.local_time(at)));
    let cause = match ready.status {
        TriState::False => format!("The kubelet of {name} has reported a problem{since}."),
        _ => format!("{name} has been silent{since}. Check its power and network."),
    };

    Some(Failure {
        since: ready.last_transition,
        // Parallel runs can tolerate a worker that is down.
        stops_reboots: !input.settings.is_parallel(),
        ..machine(Object::Node(name.clone()), state, cause, inspection(node))
    })
}

/// Whether a workload of the run with this name fails because a node is down.
fn has_victim(run: &str, workloads: &[Failure]) -> bool {
    workloads.iter().any(|one| one.is_of_run(run) && one.is_effect)
}

pub(super) fn inspection(node: &Node) -> NextStep {
    NextStep::required("See more", command!("kubectl describe node {}", quoted(&node.metadata.name)))
}

fn of_volume(volume: &Volume) -> Failure {
    let name = volume.claim.clone().unwrap_or_else(|| volume.metadata.name.clone());
    let cause = format!("Longhorn has no usable replica of {name}, so no pod can use its data.");
    let next = NextStep::required("How to recover it", Command::explain(Reason::LonghornVolumeFaulted));
    machine(Object::Volume(name), State::Faulted, cause, next)
}

const fn machine(object: Object, state: State, cause: String, next: NextStep) -> Failure {
    Failure {
        object,
        state,
        since: None,
        event: None,
        cause,
        details: Vec::new(),
        accepted: None,
        next,
        accept: None,
        stops_reboots: false,
        is_late: false,
        is_effect: false,
        record: None,
    }
}

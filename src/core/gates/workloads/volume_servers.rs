//! Warns about a node or its pods that serve a volume to other pods.

#[cfg(test)]
mod tests;

use super::impact::read_or_warn;
use super::obstacles::{is_evicted, pods_elsewhere};
use crate::api::{Evidence, Reason, SourceId, Strategy, Subject};
use crate::drain::{DrainView, Operator, clients_of_node, remote_clients};
use crate::facts::{FailureKind, Listed, Observation, Pod};
use crate::gates::{Check, GateInput, Problem};
use crate::text::list;

/// Maximum number of clients that a warning names.
const MAX_CLIENTS: usize = 20;

pub(super) fn report<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>, view: &DrainView<'_>) {
    warn_if_failed(check, input, SourceId::VolumeServices, &input.facts.volume_services);
    warn_if_failed(check, input, SourceId::VolumeEndpoints, &input.facts.volume_endpoints);
    if input.scope.reboots {
        report_exports(check, input, view);
    }

    let drains = input.strategy == Strategy::Drain;
    // Gate `longhorn-system` reports share managers.
    for server in view.entries.iter().filter(|entry| entry.operator != Some(Operator::Longhorn)) {
        let is_evicted = is_evicted(input, server);
        let outcomes = [
            (false, is_evicted || input.scope.reboots, "the server can stop first, and its clients would then hang"),
            (true, is_evicted, "it is evicted once these clients are gone"),
        ];
        for (leave_first, _, outcome) in outcomes.into_iter().filter(|(_, applies, _)| *applies) {
            let clients = server.clients.iter().filter(|client| (drains && client.leaves_first) == leave_first);
            let clients = list(clients.map(|client| client.pod.metadata.full_name()), MAX_CLIENTS);
            if !clients.is_empty() {
                let name = server.pod.metadata.full_name();
                let message = format!("pod {name} serves a volume to {clients} on {}; {outcome}", input.target);
                let evidence = Evidence::new(Subject::new("Pod", &name), "volume clients on its node", clients, "none");
                check.warn(Reason::VolumeServerOnTarget, message, evidence);
            }
        }
    }
    for (server, clients) in remote_clients(view, &pods_elsewhere(input)) {
        let is_down_with_node = if is_evicted(input, server) { server.pinned } else { input.scope.reboots };
        if is_down_with_node {
            let (name, clients) = (server.pod.metadata.full_name(), list(clients, MAX_CLIENTS));
            let message = format!(
                "pod {name} serves a volume to {clients} on other nodes, and does not move; they hang until it runs on {} again",
                input.target
            );
            let evidence = Evidence::new(Subject::new("Pod", &name), "volume clients on other nodes", clients, "none");
            check.warn(Reason::VolumeServerOnTarget, message, evidence);
        }
    }
}

/// Warns about the clients of the node's own shares that run elsewhere during the reboot.
fn report_exports(check: &mut Check<'_>, input: &GateInput<'_>, view: &DrainView<'_>) {
    let clients = clients_of_node(view).into_iter().filter(|pod| runs_elsewhere(input, view, pod));
    let clients = list(clients.map(|pod| pod.metadata.full_name()), MAX_CLIENTS);
    if clients.is_empty() {
        return;
    }

    let target = input.target;
    let message = format!("{target} itself serves a volume to {clients}; its clients hang until the node is back");
    let evidence = Evidence::new(Subject::node(target), "volume clients", clients, "none");
    check.push(
        Problem::warn(Reason::VolumeServerOnTarget, message, evidence).needs("a server outside the cluster's nodes"),
    );
}

/// Whether the pod is on another node, or the drain moves it to one.
fn runs_elsewhere(input: &GateInput<'_>, view: &DrainView<'_>, pod: &Pod) -> bool {
    let here = view.entries.iter().find(|entry| std::ptr::eq(entry.pod, pod));
    here.is_none_or(|entry| is_evicted(input, entry) && pod.would_move() && !entry.pinned)
}

/// A dump may have only a part of the list, or none of it.
fn warn_if_failed<'a, T>(check: &mut Check<'a>, input: &'a GateInput<'a>, source: SourceId, listed: &'a Listed<T>) {
    if matches!(listed, Observation::Failed { kind, .. } if *kind != FailureKind::Partial) {
        read_or_warn(check, input, source, listed);
    }
}

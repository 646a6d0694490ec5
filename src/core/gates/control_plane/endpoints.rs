//! Checks the API servers of a dump against the EndpointSlice of Service `kubernetes`, in place of `/readyz`.
//!
//! Each API server renews a lease for its advertised address, and the slice lists the addresses with a current lease
//! (`pkg/controlplane/reconcilers/lease.go` in Kubernetes). A listed server is running, but may still not be ready.

use std::collections::BTreeSet;

use crate::api::{Evidence, Reason, Status, Subject};
use crate::facts::{EndpointSlice, Node};
use crate::gates::{Check, GateInput, Problem};

/// Reports each node that should run an API server and is not in the slice. Without a slice it reports nothing.
pub(super) fn check<'a>(check: &mut Check<'_>, input: &GateInput<'_>, nodes: impl Iterator<Item = &'a Node>) {
    let slices: Vec<&EndpointSlice> =
        input.facts.endpoint_slices.valid().filter(|slice| slice.lists_api_servers()).collect();
    if slices.is_empty() {
        return;
    }
    let endpoints = slices.iter().flat_map(|slice| &slice.endpoints).filter(|endpoint| endpoint.ready);
    let listed: BTreeSet<&String> = endpoints.flat_map(|endpoint| &endpoint.addresses).collect();
    let configured = &input.settings.control_plane.api_servers;
    let (present, missing): (Vec<&Node>, Vec<&Node>) = nodes
        .filter(|node| node.is_control_plane() || configured.contains_key(&node.metadata.name))
        .partition(|node| node.addresses().iter().any(|ip| listed.contains(ip)));
    // With `--advertise-address`, a server may use an address that its Node lacks, or all servers may share one.
    let foreign = listed.iter().filter(|ip| !present.iter().any(|node| node.addresses().contains(**ip))).count();
    if missing.len() <= foreign || (present.is_empty() && foreign == 1) {
        return;
    }
    for node in missing {
        let name = &node.metadata.name;
        let (status, note) = if name == input.target {
            (Status::Warn, "; this does not block, because it runs on the target")
        } else if foreign > 0 {
            (Status::Unknown, ", unless it advertises an address that its Node lacks")
        } else {
            (Status::Block, "")
        };
        let message = format!("API server {name} is missing from the EndpointSlice of Service kubernetes{note}");
        let evidence = Evidence::new(Subject::api_server(name), "endpoint", "missing", "listed and ready");
        check.push(Problem::new(status, Reason::APIServerNotReady, message, evidence));
    }
}

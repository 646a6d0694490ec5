//! The change after which a drain no longer harms a pod that cannot stay.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::json;

use super::pin::pin_to_node;
use crate::api::Fix;
use crate::command;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::placement::labels::identifying_labels;
use crate::drain::placement::move_cost;
use crate::drain::placement::node_content::{claimed_data_paths, data_paths, node_selector};
use crate::drain::pod::obstacle::EvictionHarm;
use crate::drain::pod::workload::{is_same_workload, workload_of};
use crate::drain::staying::address_of;
use crate::facts::{HOST_NAME, Pod};
use crate::text::{list, quoted};

/// The fix for an obstacle that [breaks an application](EvictionHarm::breaks_application), if one command is enough.
pub fn protection(view: &DrainView<'_>, entry: &PodEntry<'_>, obstacle: &EvictionHarm) -> Option<Fix> {
    match obstacle {
        EvictionHarm::SharedClaim { claim, other, .. } => keep_together(view, entry, claim, other),
        EvictionHarm::State { .. }
        | EvictionHarm::PossibleState(_)
        | EvictionHarm::Certificates(_)
        | EvictionHarm::Tainted(_) => None,
        // The replicas of DNS must run on different nodes.
        _ if entry.pod.serves_dns(&view.settings.coredns.namespace) => None,
        _ => pin_workload(view, entry.pod).or_else(|| pin_volume(view, entry.pod)),
    }
}

/// A pod that depends on the host data or the address of its node, although nothing ties it to that node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unpinned {
    /// The pod, as `namespace/name`.
    pub pod: String,
    /// Its node.
    pub node: String,
    /// What it has there, for a message.
    pub needs: String,
    /// Whether it stays for a reboot. Otherwise each drain moves it.
    pub stays: bool,
    /// What pins it, if one command is enough.
    pub fix: Option<Fix>,
}

impl fmt::Display for Unpinned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { pod, node, needs, stays, fix } = self;
        let advice = fix.as_ref().map_or_default(|fix| format!("; {}, run: {}", fix.purpose, fix.command));
        if *stays {
            write!(
                f,
                "pod {pod} stays on {node} for a reboot, but Kubernetes moves it away from {needs} if the node is away \
                 for long{advice}"
            )
        } else {
            write!(f, "a drain of {node} moves pod {pod} away from {needs}{advice}")
        }
    }
}

/// Advises a node selector for each pod that stays for its host data, and for each that serves at its node's address. Only that
/// keeps a rollout, a long absence of its node or kured's drain from moving it.
pub fn pin_advice(view: &DrainView<'_>) -> Vec<Unpinned> {
    // A pod that cannot stay with its host path blocks its node, and has its pin there. DNS must not be pinned.
    view.disrupted()
        .filter(|entry| !blocks_its_node(view, entry) && !entry.pod.serves_dns(&view.settings.coredns.namespace))
        .filter_map(|entry| unpinned(view, entry))
        .collect()
}

fn unpinned(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<Unpinned> {
    let paths = if entry.is_kept() { list(data_paths(entry.pod, view.facts), 3) } else { String::new() };
    let (mut needs, fix) = if paths.is_empty() {
        let needs = format!("its address through {}", address_of(view, entry)?);
        let purpose = "if clients use that address: to pin such a workload to its node, which restarts its pod";
        (needs, pin_workload(view, entry.pod).map(|fix| Fix { purpose, ..fix }))
    } else {
        (format!("host path {paths}"), pin_workload(view, entry.pod).or_else(|| pin_volume(view, entry.pod)))
    };

    if fix.is_none() && move_cost::own_state(entry.pod, view.facts, view.settings).is_some() {
        needs.push_str(", and an emptyDir that a pin would erase");
    }

    let (pod, node) = (entry.pod.metadata.full_name(), view.node.to_owned());
    Some(Unpinned { pod, node, needs, stays: entry.is_kept(), fix })
}

/// Whether the pod cannot stay, and has a loss that blocks its node.
fn blocks_its_node(view: &DrainView<'_>, entry: &PodEntry<'_>) -> bool {
    let Some(why) = &entry.cannot_stay else { return false };
    move_cost::losses(view, entry).iter().any(|loss| why.blocks(loss, view.trigger))
}

/// A node selector would take the replicas on other nodes away from their data, and a drain does not stop several pinned
/// members of a StatefulSet.
fn pin_workload(view: &DrainView<'_>, pod: &Pod) -> Option<Fix> {
    // A pinned pod would stay Pending once the pod that it requires has moved. Pinning that one keeps both here.
    let followed = view.followed_by(pod).map(|entry| entry.pod).find(|other| !is_same_workload(pod, other));
    let pod = followed.unwrap_or(pod);
    if pod.placement.companions.iter().any(|selector| !selector.matches(&pod.metadata.labels)) {
        return None;
    }

    // The patch replaces the pod, which would erase what it stays for.
    if move_cost::own_state(pod, view.facts, view.settings).is_some() {
        return None;
    }

    let (kind, name) = workload_of(pod)?;
    let here = view.entries.iter().filter(|other| other.pod.is_live() && is_same_workload(pod, other.pod)).count();
    let most = if kind == "StatefulSet" { 1 } else { i64::try_from(here).ok()? };
    if view.workloads.replicas(pod)? > most {
        return None;
    }

    // Only an examination of the hosts shows that a path is a network mount, and none precedes the installation.
    let fix = pin_to_node(kind, &pod.metadata.namespace, name, view.node, view.facts, view.settings)?;
    let purpose = "the data is on one node, unless all nodes share that storage. To pin such a workload there, which restarts its pod";
    Some(if data_paths(pod, view.facts).is_empty() { fix } else { Fix { purpose, ..fix } })
}

/// Pins one member of a StatefulSet through a volume of its own. The API lets a volume get a node affinity if it has none.
fn pin_volume(view: &DrainView<'_>, pod: &Pod) -> Option<Fix> {
    let (kind, workload) = workload_of(pod)?;
    if view.facts.left_data(&format!("{kind} {}/{workload}", pod.metadata.namespace), view.settings).is_some() {
        // This may be the node without the data.
        return None;
    }

    // Several pinned members would block the node, and the affinity cannot be removed.
    if view.entries.iter().filter(|other| other.pod.is_live() && is_same_workload(pod, other.pod)).count() > 1 {
        return None;
    }

    let (claim, _) = claimed_data_paths(pod, view.facts).find(|(claim, _)| claim.ends_with(&pod.metadata.name))?;
    let mut volumes = view.facts.volumes_of(pod);
    let name = &volumes.find(|volume| volume.claim.as_ref().is_some_and(|(_, name)| name == claim))?.name;

    let selector = node_selector(view.node, view.facts);
    let (key, value) = selector.split_once('=')?;
    let term = json!({"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]});
    let patch = json!({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}}).to_string();

    Some(Fix {
        purpose: "to record which node has the data of such a volume",
        command: command!("kubectl patch persistentvolume {} -p {}", quoted(name), quoted(&patch)),
        at_source: Some(format!(
            "if Flux, Argo CD or Helm applies PersistentVolume {name}, add a spec.nodeAffinity for {selector} there"
        )),
    })
}

/// All users of the claim follow the same one. If two followed each other, neither could be scheduled.
fn keep_together(view: &DrainView<'_>, entry: &PodEntry<'_>, claim: &str, other: &str) -> Option<Fix> {
    let users: Vec<&PodEntry<'_>> = view.entries.iter().filter(|user| uses_claim(user.pod, claim)).collect();
    let first = users.iter().map(|user| user.pod).min_by_key(|pod| workload_of(pod))?;

    let labels = match identifying_labels(view, first) {
        Some(labels) if users.iter().all(|user| can_follow(user, first)) => labels,
        _ => return pin_workload(view, entry.pod),
    };

    let partner = users.iter().map(|user| user.pod).find(|pod| pod.metadata.full_name() == other)?;
    let follower = if is_same_workload(entry.pod, first) { partner } else { entry.pod };
    follow(follower, &labels)
}

/// Whether it is a live pod of a long-running workload, and has this claim, as `namespace/name`.
fn uses_claim(pod: &Pod, claim: &str) -> bool {
    let Some((namespace, name)) = claim.split_once('/') else { return false };
    pod.is_live()
        && workload_of(pod).is_some()
        && pod.metadata.namespace == namespace
        && pod.placement.lasting_claims().any(|own| own == name)
}

/// A follower with constraints of its own might fit nowhere, and the patch would replace its affinity.
fn can_follow(user: &PodEntry<'_>, first: &Pod) -> bool {
    let placement = &user.pod.placement;
    user.wave().is_some()
        && !user.pinned
        && user.cannot_stay.is_none()
        && placement.companions.is_empty()
        && placement.node_selector == first.placement.node_selector
        && placement.node_terms == first.placement.node_terms
}

/// The patch that requires the node of a pod with these labels.
fn follow(pod: &Pod, labels: &BTreeMap<&str, &String>) -> Option<Fix> {
    let (kind, name) = workload_of(pod).filter(|(kind, _)| matches!(*kind, "Deployment" | "StatefulSet"))?;
    let (namespace, resource) = (&pod.metadata.namespace, kind.to_lowercase());

    let term = json!({"topologyKey": HOST_NAME, "labelSelector": {"matchLabels": labels}});
    let affinity = json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
    let patch = json!({"spec": {"template": {"spec": {"affinity": affinity}}}}).to_string();

    Some(Fix {
        purpose: "to keep the users of such a claim on one node, which restarts the patched workload",
        command: command!("kubectl -n {} patch {resource} {} -p {}", quoted(namespace), quoted(name), quoted(&patch)),
        at_source: Some(format!(
            "if Flux, Argo CD or Helm applies {kind} {namespace}/{name}, set its spec.template.spec.affinity.podAffinity \
             there"
        )),
    })
}

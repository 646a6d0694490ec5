//! The routine effects of a drain. Each kind is one note that lists its workloads, because nothing needs to be fixed.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::downtime;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::order::database::commits_wait_until;
use crate::drain::placement::descheduler::{DESCHEDULER_RISK, has_descheduler};
use crate::drain::placement::destination::Destination;
use crate::drain::placement::move_cost;
use crate::drain::placement::node_content::other_nodes;
use crate::drain::placement::webhooks::lost_webhooks;
use crate::drain::pod::classify::{Disposition, StayReason, describe_losses};
use crate::drain::pod::loss::Loss;
use crate::facts::cnpg::Database;
use crate::facts::{Pod, cnpg};

crate::api::names! {
    /// What a note is about.
    NoteKind, "drain note", {
        /// Workloads with one replica are unavailable until they run on another node.
        BrieflyDown = "briefly-down",
        /// Pods that no other node admits are unavailable until the node returns.
        WaitsForNode = "waits-for-node",
        /// Pods that a move would harm are not evicted, and restart with the node.
        Stays = "stays",
        /// Pods that stay do not surge.
        StaysDespiteSurge = "stays-despite-surge",
        /// Without the permission of surge, Kubernetes deletes the pods that stay if their node is away for long.
        StaysBriefly = "stays-briefly",
        /// The descheduler can evict the pods that stay.
        Descheduler = "descheduler",
        /// Pods that cannot stay start on another node, without the data, device, image or address of this one.
        LeavesNode = "leaves-node",
        /// Pods behind k3s's ServiceLB with `externalTrafficPolicy: Local` move, so clients may reach them through another node.
        ClientAddress = "client-address",
        /// Not even this node admits the replacements of these pods.
        MatchesNoNode = "matches-no-node",
        /// The images of these workloads are pulled before the cordon.
        PulledFirst = "pulled-first",
        /// The images of these workloads are not, because their pods have pull secrets.
        NotPulledFirst = "not-pulled-first",
        /// Databases that are left with too few synchronous standbys complete no commit.
        CommitsWait = "commits-wait",
        /// All backends of these fail-closed webhooks are on the node.
        Webhook = "webhook",
        /// Data in `emptyDir` and ephemeral volumes is lost.
        EmptyDir = "empty-dir",
        /// Pods that surge have no `preStop` hook, so they may exit before the proxies have dropped them.
        NoPreStop = "no-pre-stop",
        /// Pods that surge have no readiness probe, so their replacements may be Ready before they listen.
        NoReadinessProbe = "no-readiness-probe",
    }
}

/// An effect of the drain, and everything that it applies to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Note {
    /// The kind of note.
    pub kind: NoteKind,
    /// A description that precedes the objects.
    pub message: String,
    /// The workloads as `namespace/name`, or the webhooks.
    pub objects: Vec<String>,
}

impl Note {
    /// The note as one line that names at most `limit` objects.
    pub fn line(&self, limit: usize) -> String {
        format!("note: {}: {}", self.message, crate::text::list(&self.objects, limit))
    }
}

impl NoteKind {
    fn message(self, view: &DrainView<'_>) -> String {
        let node = view.node;
        match self {
            Self::BrieflyDown => "has one replica, and is briefly down".to_owned(),
            Self::WaitsForNode => format!("runs only on {node}, and waits for it"),
            Self::Stays if !is_examined(view) => {
                format!("stays on {node} because a move would harm it, unless the kubelet's graceful shutdown is on")
            }
            Self::Stays => format!("stays on {node} for the reboot, because a move would harm it"),
            Self::StaysDespiteSurge => {
                "does not surge, unless a drain rule with then = \"evict\" accepts what a move costs".to_owned()
            }
            Self::StaysBriefly => {
                format!(
                    "is deleted if {node} outlasts its toleration, by default five minutes; surge lets maint extend that"
                )
            }
            Self::Descheduler => DESCHEDULER_RISK.to_owned(),
            Self::LeavesNode => format!("moves away from what it has on {node}"),
            Self::ClientAddress => {
                "answers on every node after its move, but a node without its pod may hide the client's address"
                    .to_owned()
            }
            Self::MatchesNoNode => format!("matches no node, not even {node}, and stays Pending"),
            Self::PulledFirst => "has its images pulled before the cordon".to_owned(),
            Self::NotPulledFirst => "has a pull secret, so its images are not pulled before the cordon".to_owned(),
            Self::CommitsWait => format!("lacks a synchronous standby without {node}, so its commits wait"),
            Self::Webhook => "webhook that rejects its requests until its backend runs again".to_owned(),
            Self::NoPreStop => {
                "can lose a few requests if it exits at once, as in a rollout; a preStop sleep prevents that".to_owned()
            }
            Self::NoReadinessProbe => {
                "has no readiness probe, so it is down from its eviction until its replacement listens".to_owned()
            }
            Self::EmptyDir => "loses its emptyDir or ephemeral data".to_owned(),
        }
    }
}

/// Without a report of the host, only the run learns whether pods can stay.
fn is_examined(view: &DrainView<'_>) -> bool {
    let records = view.facts.host_records(view.settings);
    view.facts.nodes.named(view.node).and_then(|node| records.of(node)?.status.latest_report()).is_some()
}

/// Returns the notes for a node, sorted by kind.
pub(in crate::drain) fn notes(view: &DrainView<'_>) -> Vec<Note> {
    let mut found: BTreeMap<NoteKind, BTreeSet<String>> = BTreeMap::new();
    let mut add = |kind, object| found.entry(kind).or_default().insert(object);
    let without_room = downtime::without_room(view);
    for entry in view.to_evict() {
        if let Some(kind) = downtime(view, entry, !without_room.contains(&entry.pod.metadata.uid)) {
            // The name of a database would suggest that all its instances are down.
            let is_instance = cnpg::instance_of(entry.pod).is_some();
            add(kind, if is_instance { entry.pod.metadata.full_name() } else { workload_name(entry.pod) });
        }
        if let Ok(Some(database)) = Database::for_pod(view.facts, entry.pod)
            && commits_wait_until(&database, view.node, view.facts, true, true).is_some()
        {
            add(NoteKind::CommitsWait, database.cluster.metadata.full_name());
        }
        if entry.surge.is_planned() && !entry.pod.has_pre_stop {
            add(NoteKind::NoPreStop, workload_name(entry.pod));
        }
        if entry.surge.is_planned() && !entry.pod.has_probe && !has_ready_delay(view, entry.pod) {
            add(NoteKind::NoReadinessProbe, workload_name(entry.pod));
        }
        if let Some(left) = left_behind(view, entry) {
            add(NoteKind::LeavesNode, format!("{} ({left})", workload_name(entry.pod)));
        }
        if entry.pod.would_move()
            && move_cost::is_behind_local_service_lb(view, entry.pod)
            && view.destination(entry) == Destination::OtherNode
        {
            add(NoteKind::ClientAddress, workload_name(entry.pod));
        }
        let names = move_cost::erased_volumes(entry.pod, view.facts, view.settings);
        if !names.is_empty() {
            add(NoteKind::EmptyDir, format!("{} ({})", workload_name(entry.pod), names.join(", ")));
        }
    }
    for entry in &view.entries {
        if let Disposition::Stays(StayReason::Kept(losses)) = &entry.disposition {
            add(NoteKind::Stays, format!("{} ({})", workload_name(entry.pod), describe_losses(losses)));
            if !view.settings.drain.has_surge()
                && entry
                    .pod
                    .placement
                    .tolerated_seconds()
                    .is_some_and(|limit| limit < view.settings.run.return_timeout_seconds)
            {
                add(NoteKind::StaysBriefly, workload_name(entry.pod));
            }
            if entry.stays_despite_surge() {
                add(NoteKind::StaysDespiteSurge, workload_name(entry.pod));
            }
        }
    }
    if view.kept().next().is_some() && has_descheduler(view.facts) {
        for entry in view.kept() {
            add(NoteKind::Descheduler, workload_name(entry.pod));
        }
    }

    let pulling = if view.settings.pre_pulls() { super::pulls::pods_that_pull(view) } else { Vec::new() };
    for pod in pulling {
        let kind = if pod.node_content.has_pull_secrets { NoteKind::NotPulledFirst } else { NoteKind::PulledFirst };
        add(kind, workload_name(pod));
    }
    for lost in lost_webhooks(view) {
        add(NoteKind::Webhook, lost.webhook.name.clone());
    }
    found
        .into_iter()
        .map(|(kind, objects)| Note { kind, message: kind.message(view), objects: objects.into_iter().collect() })
        .collect()
}

/// What a pod that cannot stay has on its node, if its replacement can go to another.
fn left_behind<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Option<String> {
    entry.cannot_stay.as_ref()?;
    other_nodes(view, entry).next()?;

    let mut losses = move_cost::losses(view, entry);
    losses.retain(Loss::remains_on_node);
    (!losses.is_empty()).then(|| describe_losses(&losses))
}

/// Whether the pod's Deployment has `minReadySeconds`, for which a surge waits too.
fn has_ready_delay(view: &DrainView<'_>, pod: &Pod) -> bool {
    let mut deployments = view.facts.surge_deployments.valid().filter(|one| one.min_ready_seconds > 0);
    deployments
        .any(|one| one.metadata.namespace == pod.metadata.namespace && pod.deployment() == Some(&one.metadata.name))
}

fn downtime(view: &DrainView<'_>, entry: &PodEntry<'_>, has_room: bool) -> Option<NoteKind> {
    if !entry.pod.would_move() || is_kept_up_by_surge(view, entry.pod) {
        return None;
    }
    match view.destination(entry) {
        Destination::OtherNode if crate::drain::placement::node_content::fails_elsewhere(view, entry) => None,
        Destination::OtherNode => {
            let is_only_ready_pod = entry.pod.is_ready() && view.workloads.replicas(entry.pod) == Some(1);
            (has_room && is_only_ready_pod).then_some(NoteKind::BrieflyDown)
        }
        Destination::SameNode => Some(NoteKind::WaitsForNode),
        Destination::NoNode => Some(NoteKind::MatchesNoNode),
    }
}

/// Whether any pod of this pod's workload surges.
fn is_kept_up_by_surge(view: &DrainView<'_>, pod: &Pod) -> bool {
    view.to_evict().any(|other| other.surge.is_planned() && workload_name(other.pod) == workload_name(pod))
}

/// The name that users know: that of the pod's Deployment, or else of its controller or of the pod.
fn workload_name(pod: &Pod) -> String {
    let controller = pod.controller.as_ref().map(|owner| owner.name.as_str());
    format!("{}/{}", pod.metadata.namespace, pod.deployment().or(controller).unwrap_or(&pod.metadata.name))
}

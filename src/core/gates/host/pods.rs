//! Finds the pods that run on their own node without their data. Such a pod can be Ready.

use super::{lost_paths, once_active, state_of};
use crate::api::host::{is_storage_unit, overlaps};
use crate::api::v1alpha1::{HostDirectory, HostReport, HostStatus, MissedMount};
use crate::api::{Reason, SourceId};
use crate::code;
use crate::facts::{Listed, Pod};
use crate::gates::reading::required;
use crate::gates::{Check, Problem};
use crate::text::quoted;

/// Reports these pods. It must follow the checks of the mounts, because a finding with this reason does not keep the cordon.
pub(crate) fn check<'a>(
    check: &mut Check<'a>,
    node: &str,
    host: &HostStatus,
    (source, pods): (SourceId, &'a Listed<Pod>),
) {
    crate::mutant!(IgnoresLateMount => return);
    let (Some(before), Some(after)) = (&host.before, &host.after) else { return };
    let missed: Vec<&MissedMount> = newly_missed(before, after).collect();
    let emptied: Vec<(&String, &String)> =
        host.directories.iter().filter(|(path, _)| is_emptied(path, before, after)).collect();
    let is_storage_starting = once_active(before, &after.starting).any(|unit| is_storage_unit(unit));
    if is_storage_starting || (missed.is_empty() && emptied.is_empty()) {
        return;
    }

    let Some(pods) = required(check, source, pods) else { return };
    for missed in missed {
        if let Some(pod) = pod_with_data(&pods, &missed.pod) {
            check.push(started_without(node, pod, missed));
        }
    }
    for (path, uid) in emptied {
        if let Some(pod) = pod_with_data(&pods, uid) {
            let name = pod.metadata.full_name();
            let message = format!("pod {name} has lost its data: {path} on node {node} was emptied during the reboot");
            let evidence = state_of("Pod", &name, &format!("{path} is empty"), "its data");
            let problem = Problem::block(Reason::PodAwayFromData, message, evidence);
            // A restored directory cannot be told from one that the application has filled again.
            let accept = code!("maint resume {} --accept", quoted(node));
            check.push(problem.needs(format!("the content of {path} and a restart of its containers, then {accept}")));
        }
    }
}

fn pod_with_data<'a>(pods: &[&'a Pod], uid: &str) -> Option<&'a Pod> {
    pods.iter().copied().find(|pod| pod.metadata.uid == uid && may_have_data(pod))
}

/// Whether the pod is an application that can have data on its node. A DaemonSet's pod starts whatever the host's state.
pub(crate) fn may_have_data(pod: &Pod) -> bool {
    let has_storage = !pod.node_content.host_paths.is_empty() || pod.placement.lasting_claims().next().is_some();
    has_storage && pod.is_live() && !pod.is_controlled_by("DaemonSet")
}

/// The mounts from before the boot that a pod saw then, and does not now.
pub(super) fn newly_missed<'a>(before: &'a HostReport, after: &'a HostReport) -> impl Iterator<Item = &'a MissedMount> {
    after.missed_mounts.iter().filter(|missed| {
        let is_old = before.missed_mounts.iter().any(|old| old.pod == missed.pod && old.mount == missed.mount);
        !is_old && before.mounts.contains(&missed.mount)
    })
}

fn is_emptied(path: &str, before: &HostReport, after: &HostReport) -> bool {
    let key = HostDirectory::key(path);
    let (Some(old), Some(new)) = (before.directories.get(&key), after.directories.get(&key)) else { return false };
    // The content returns with its disk.
    if old.empty || lost_paths(before, after).into_iter().any(|mount| overlaps(mount, path)) {
        return false;
    }

    match (old.created_at, new.created_at) {
        // The kubelet creates a missing directory, and the application may have filled it since.
        (Some(first), Some(second)) if first != second => true,
        (Some(_), Some(_)) => new.empty && !new.changed_by_pods,
        _ => new.empty,
    }
}

fn started_without(node: &str, pod: &Pod, missed: &MissedMount) -> Problem {
    let (name, mount) = (pod.metadata.full_name(), &missed.mount);
    let needs = if missed.container.is_empty() {
        let (namespace, name) = (quoted(&pod.metadata.namespace), quoted(&pod.metadata.name));
        format!("a new pod: {}", code!("kubectl -n {namespace} delete pod {name}"))
    } else {
        // The replacement of a deleted pod could start on another node.
        format!(
            "a restart of its container: {}",
            code!("ssh -t {} sudo crictl stop {}", quoted(node), quoted(&missed.container))
        )
    };

    let message = format!("pod {name} started on node {node} before {mount} was mounted, and does not see its data");
    Problem::block(Reason::PodAwayFromData, message, state_of("Pod", &name, "without its disk", "its data"))
        .needs(needs)
}

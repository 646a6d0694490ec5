//! Finds out where a node holds data of the cluster: in which directories, and on which mounts that a boot does not restore.

use crate::api::SourceId;
use crate::api::host::{DEFAULT_DATA_PATHS, overlaps};
use crate::api::v1alpha1::HostDirectory;
use crate::facts::{Facts, Node, Observation, SCRATCH_WORDS};
use crate::gates::host::GATE;
use crate::gates::host::pods::may_have_data;
use crate::run::state::Run;

/// The sources of [`needed_mounts`].
pub const READS: [SourceId; 3] = [SourceId::TargetPods, SourceId::PersistentVolumes, SourceId::LonghornNodes];

/// Stores the data directories of the node's applications, which the later examinations read.
pub fn note_directories(run: &mut Run<'_>, node: &Node) {
    let (facts, reboots) = (run.input.facts, run.status.reboots);
    let Some(host) = run.status.host.as_mut().filter(|host| reboots && host.skipped.is_empty()) else { return };

    let (mut inline, mut claimed) = (Vec::new(), Vec::new());
    let here = facts.target_pods.valid().filter(|pod| pod.node_name.as_ref() == Some(&node.metadata.name));
    for pod in here.filter(|pod| pod.restarts_always && may_have_data(pod)) {
        let (content, uid) = (&pod.node_content, &pod.metadata.uid);
        inline.extend(content.data_paths.iter().chain(&content.read_paths).map(|path| (path, uid)));
        claimed.extend(facts.volumes_of(pod).filter_map(|volume| Some((volume.data_path.as_ref()?, uid))));
    }

    // Only a pod that stays is judged, and one with a local volume rarely does.
    host.directories.clear();
    let mut omits_inline = false;
    for (index, (path, uid)) in inline.iter().chain(&claimed).enumerate().filter(|(_, (path, _))| is_lasting(path)) {
        if host.directories.len() < HostDirectory::MAX {
            host.directories.entry((*path).clone()).or_insert_with(|| (*uid).clone());
        } else if index < inline.len() && !host.directories.contains_key(*path) {
            omits_inline = true;
        }
    }
    if omits_inline {
        run.skip_check(
            GATE.id.as_str(),
            "the node has too many data directories for its report, so not all are compared",
        );
    }
}

/// Whether a directory should keep its content, and can be named to the examination. `$` marks a `subPathExpr`.
fn is_lasting(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    let is_scratch = name.split(['-', '_', '.']).any(|word| SCRATCH_WORDS.contains(&word));
    !is_scratch && path.starts_with('/') && !path.contains(['$', '\n'])
}

/// Stores the manual mounts that are in use, and warns of them all. It must run before the drain removes the pods.
pub fn note_needed_mounts(run: &mut Run<'_>, node: &Node) {
    let Some(host) = run.status.host.as_mut() else { return };
    let manual = host.before.iter().flat_map(|report| report.manual.clone()).collect::<Vec<_>>();
    let needed = needed_mounts(&manual, run.input.facts, node);
    host.needed.clone_from(&needed);

    if !run.status.reboots {
        return;
    }
    for mount in &manual {
        let consequence =
            if needed.contains(mount) { "; it may hold data, so the node stays cordoned until it is back" } else { "" };
        let name = &node.metadata.name;
        run.predict(format!("neither fstab nor an enabled unit mounts {mount} when node {name} boots{consequence}"));
    }
}

/// Those of the node's mounts that may hold data of the cluster.
pub fn needed_mounts(mounts: &[String], facts: &Facts, node: &Node) -> Vec<String> {
    let Some(paths) = data_paths(facts, node) else { return mounts.to_vec() };
    mounts.iter().filter(|mount| paths.iter().any(|path| overlaps(mount, path))).cloned().collect()
}

/// The paths on a node in which the cluster keeps data. `None` if they are not all known.
fn data_paths<'a>(facts: &'a Facts, node: &'a Node) -> Option<Vec<&'a str>> {
    // PersistentVolumes are left unread only if no pod on the node has a claim.
    let has_volumes =
        facts.persistent_volumes.is_complete() || matches!(facts.persistent_volumes, Observation::NotQueried);
    if !(has_volumes && facts.target_pods.is_complete() && facts.longhorn_nodes.is_complete_or_absent()) {
        return None;
    }

    let name = node.metadata.name.as_str();
    let pods = facts.target_pods.valid().filter(|pod| pod.node_name.as_deref() == Some(name) && !pod.is_finished());
    let of_pods = pods.flat_map(|pod| &pod.node_content.host_paths).map(String::as_str);
    let volumes = facts.persistent_volumes.valid().filter(|volume| node.matches_any(&volume.nodes));
    let of_volumes = volumes.filter_map(|volume| volume.data_path.as_deref());
    let disks = facts.longhorn_nodes.valid().filter(|other| other.metadata.name == name).flat_map(|own| &own.disks);
    let of_disks = disks.map(|disk| disk.path.as_str());
    let directory = node.data_directory.as_ref().map(|directory| directory.path());

    let all = of_pods.chain(of_volumes).chain(of_disks).chain(directory).chain(DEFAULT_DATA_PATHS);
    Some(all.filter(|path| !path.is_empty()).collect())
}

//! Finds engines that stay on the target because the drain leaves their pod there.
//!
//! Any engine keeps the budget of the instance manager, under every `node-drain-policy` (`canDeleteInstanceManagerPDB`
//! in longhorn-manager).

use super::system::{Selection, System, label};
use crate::api::{Evidence, Reason};
use crate::config::{Settings, Then};
use crate::drain::Treatment;
use crate::facts::Pod;
use crate::facts::longhorn::Volume;
use crate::gates::Problem;
use crate::gates::support::storage::{claims_of, is_instance_manager};

pub(super) fn check(system: &System<'_>, selection: &Selection<'_>, problems: &mut Vec<Problem>) {
    let (target, settings) = (system.input.target, system.input.settings);
    let pods = system.pods_on(target).iter().copied().filter(|pod| !pod.is_finished());
    let (staying, leaving): (Vec<&Pod>, Vec<&Pod>) = pods.partition(|pod| stays(pod, settings));
    // The budget does not matter if the drain skips the instance manager.
    if staying.iter().any(|pod| is_instance_manager(pod)) && !leaving.iter().any(|pod| is_instance_manager(pod)) {
        return;
    }
    for volume in selection.volumes.iter().filter(|volume| volume.current_node == target) {
        let Some(pod) = staying.iter().find(|pod| keeps_engine(pod, volume)) else { continue };
        let name = pod.metadata.full_name();
        let why = if pod.is_controlled_by("DaemonSet") { "belongs to a DaemonSet" } else { "is skipped by the drain" };
        let message = format!(
            "Longhorn would block the drain of {target}: volume {} stays attached, because pod {name} {why}",
            label(volume)
        );
        let object = volume.metadata.subject("Volume");
        let evidence = Evidence::new(object, "used by", format!("Pod {name}"), "a pod that the drain evicts");
        problems.push(Problem::block(Reason::LonghornEngineStays, message, evidence));
    }
}

fn stays(pod: &Pod, settings: &Settings) -> bool {
    pod.is_controlled_by("DaemonSet") || Treatment::for_pod(pod, &settings.drain).then == Then::Skip
}

/// The engine of a shared volume follows its share manager, not its clients.
fn keeps_engine(pod: &Pod, volume: &Volume) -> bool {
    if volume.access_mode == "rwx" && !volume.migratable {
        return pod.metadata.name.strip_prefix("share-manager-") == Some(volume.metadata.name.as_str());
    }
    claims_of(pod).any(|claim| volume.claim.as_ref() == Some(&claim))
}

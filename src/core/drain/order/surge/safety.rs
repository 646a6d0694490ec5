//! Decides whether it is known to be safe to release a pod, and to run a second one beside it.
//!
//! The JSON of `maint plan NODE` has `surge` or `noSurge` for each pod. The rule for all pods surges only what is known
//! to be safe. If two pods of a workload can run at once, *opt it in* with a rule whose `pods` names a label value. A
//! rule with only `namespaces`, or one that only excludes pods, opts nothing in.
//!
//! | The pod has | It surges |
//! |---|---|
//! | an `emptyDir` or ephemeral volume for which it stays | no |
//! | other `emptyDir`, `configMap`, `secret`, `downwardAPI`, `projected`, `image`, `gitRepo` or `ephemeral` volumes, or inline CSI volumes of Secrets Store, cert-manager or SPIFFE | yes |
//! | a claim, or a CSI, file system, iSCSI, Fibre Channel or RBD volume, with `readOnly` in `spec.volumes` | yes |
//! | a shared file system that every container mounts read-only | yes |
//! | a shared file system that it can write to | if opted in; do not opt in SQLite or other data for one writer |
//! | any other block device, volume type or CSI driver | never |
//! | a Multus network, `hostNetwork`, `hostname`, or a fixed `TS_KUBE_SECRET` for Tailscale | if opted in |
//! | an annotation that requests an IP or MAC address from Multus, Calico, Cilium, Antrea or Kube-OVN | never |
//! | a Deployment with a `maxUnavailable` of at least 1 or 100%, whose rollout does not wait for the new pod | if opted in |
//!
//! The shared file systems are NFS, SMB, CephFS, GlusterFS, Longhorn's `ReadWriteMany`, EFS, Azure Files, Filestore,
//! JuiceFS and SeaweedFS. maint recognizes a CSI driver by its name or `fsType`.
//!
//! A pod never surges if it has a `ReadWriteOnce` claim, a `hostPath` volume, a host port, a device or privileges, or
//! if no other node can take it. Neither does one whose Deployment has the strategy `Recreate` or `maxSurge: 0`, or is
//! paused or in a rollout. A budget with `maxUnavailable: 0` or `minAvailable: 100%` still blocks the node.
//! `maint plan NODE -v` names these and the rarer obstacles. At most 100 pods of a node surge.

use jiff::Timestamp;

use super::{NoSurge, deployment_of, read};
use crate::drain::model::surge_state::Risk;
use crate::drain::pod::pinning::may_use_host;
use crate::drain::pod::rules::{SurgeRule, Treatment};
use crate::facts::{
    Access, Adoption, Deployment, Facts, Metadata, NetworkIdentity, Observation, Pod, Rollout, Storage,
};
use crate::mutant;

/// Whether one more replica is known to be safe on another node, so that maint may advise it.
pub(in crate::drain) fn can_scale_up(
    pod: &Pod,
    replicas: i64,
    treatment: &Treatment,
    facts: &Facts,
    now: Timestamp,
) -> bool {
    // The pods of a ReplicaSet share their claims.
    if pod.is_controlled_by("ReplicaSet") && exclusive_claim(pod, facts).is_some() {
        return false;
    }
    if replicas > 1 {
        return true;
    }
    if may_use_host(pod) {
        return false;
    }

    let deployment = deployment_of(pod, facts, now).ok().flatten();
    match conflict(pod, treatment, deployment, facts) {
        Ok(None) => true,
        // A rollout that does not wait, as that of CoreDNS, is no reason against a second replica.
        Ok(Some(why)) => why == NoSurge::NotOptedIn(vec![Risk::Rollout]),
        Err(_) => false,
    }
}

/// Why two pods must not run at once. Fails if that depends on a volume that is unknown.
pub(super) fn conflict(
    pod: &Pod,
    treatment: &Treatment,
    deployment: Option<&Deployment>,
    facts: &Facts,
) -> Result<Option<NoSurge>, String> {
    mutant!(SurgesSecondWriter => return Ok(None));
    let identity = deployment.and_then(|deployment| deployment.network_identity).or(pod.network_identity);
    if identity == Some(NetworkIdentity::Address) {
        return Ok(Some(NoSurge::Address));
    }
    let mut risks = Vec::new();
    let mut is_known = true;
    // A StatefulSet gives each pod a host name of its own, and claims that are named after it.
    let is_member = pod.is_controlled_by("StatefulSet");
    let identity = identity.filter(|identity| !(is_member && *identity == NetworkIdentity::HostName));
    for volume in &pod.lasting_volumes {
        if is_member && volume.name.ends_with(&pod.metadata.name) {
            continue;
        }
        match volume.inline.or_else(|| storage_of_claim(&volume.name, pod, facts)) {
            Some(_) if volume.access == Access::ReadOnly => {}
            Some(Storage::Files) => {}
            Some(Storage::Block) => return Ok(Some(NoSurge::BlockDevice(volume.clone()))),
            Some(Storage::Unknown) => return Ok(Some(NoSurge::UnknownStorage(volume.clone()))),
            None => is_known = false,
        }
        if volume.access == Access::Writable {
            risks.push(Risk::Writers(volume.clone()));
        }
    }
    risks.extend(identity.map(Risk::Identity));
    if deployment.is_some_and(|found| found.rollout == Rollout::StopsOldPod) {
        risks.push(Risk::Rollout);
    }
    if !risks.is_empty() && treatment.surge != Some(SurgeRule::ForWorkload) {
        return Ok(Some(NoSurge::NotOptedIn(risks)));
    }
    if is_known { Ok(None) } else { Err("cannot read the volumes of its claims".to_owned()) }
}

fn storage_of_claim(claim: &str, pod: &Pod, facts: &Facts) -> Option<Storage> {
    let mut volumes = facts.volumes_of(pod);
    volumes.find(|volume| volume.claim.as_ref().is_some_and(|(_, name)| name == claim)).map(|volume| volume.storage)
}

/// The name of a claim of the pod that is not known to be for several nodes. A claim can ask for fewer access modes
/// than its volume offers.
pub(super) fn exclusive_claim<'a>(pod: &'a Pod, facts: &'a Facts) -> Option<&'a String> {
    facts.volumes_of(pod).find_map(|volume| {
        let (namespace, name) = volume.claim.as_ref()?;
        let mut claims = facts.persistent_volume_claims.valid();
        let claim = claims.find(|claim| claim.namespace == *namespace && claim.name == *name);
        let is_exclusive = claim.map_or(volume.has_exclusive_mode, |claim| claim.is_exclusive);
        (is_exclusive || !volume.is_for_many_nodes || volume.is_host_path()).then_some(name)
    })
}

/// Finds another controller that selects the pod once it has the `released` metadata. It would adopt the pod, and
/// delete it without an eviction. A StatefulSet adopts only pods that are named after it.
pub(super) fn adopter(
    pod: &Pod,
    released: &Metadata,
    facts: &Facts,
    now: Timestamp,
) -> Result<Option<NoSurge>, String> {
    mutant!(OverlooksAdoption => return Ok(None));
    let adopts = |kind, controller, adoption| adoption_by(kind, controller, adoption, pod, released);
    let mut daemon_sets = read(&facts.daemon_sets, pod, now)?;
    let mut replica_sets = read(&facts.replica_sets, pod, now)?;
    let mut jobs = read(&facts.jobs, pod, now)?.filter(|job| !job.is_finished());
    let found = daemon_sets
        .find_map(|set| adopts("DaemonSet", &set.metadata, &set.adoption))
        .or_else(|| replica_sets.find_map(|set| adopts("ReplicaSet", &set.metadata, &set.adoption)))
        .or_else(|| jobs.find_map(|job| adopts("Job", &job.metadata, &job.adoption)));
    // Few dumps have this kind. A run always reads it.
    if found.is_some() || matches!(facts.replication_controllers, Observation::NotQueried) {
        return Ok(found);
    }
    let mut controllers = read(&facts.replication_controllers, pod, now)?;
    Ok(controllers.find_map(|controller| adopts("ReplicationController", &controller.metadata, &controller.adoption)))
}

/// The obstacle, if this controller is not the pod's own and selects its `released` metadata.
fn adoption_by(
    kind: &'static str,
    controller: &Metadata,
    adoption: &Adoption,
    pod: &Pod,
    released: &Metadata,
) -> Option<NoSurge> {
    let is_own = pod.controller.as_ref().is_some_and(|owner| owner.kind == kind && owner.name == controller.name);
    if controller.namespace != released.namespace || is_own || !adoption.matches(&released.labels) {
        return None;
    }
    Some(NoSurge::Adopted { kind, name: controller.full_name() })
}

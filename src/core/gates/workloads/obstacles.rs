//! Checks that each pod that the maintenance stops can come back. [`crate::drain::Obstacle`] decides that.

#[cfg(test)]
pub(super) mod tests;

use crate::api::{Evidence, Reason, SourceId, Strategy};
use crate::drain::{Disposition, DrainView, PodEntry};
use crate::facts::{FailureKind, Observation};
use crate::gates::support::listing::read_built_in;
use crate::gates::support::reading::{may_be_a_dump, require_readable};
use crate::gates::{Draft, GateInput};

/// The pods that are evicted or go down with the node. Kubernetes can replace a pod that a reboot has stopped, and the
/// kubelet does not mount a claim that is being deleted.
fn stopped<'v, 'a>(input: &GateInput<'_>, view: &'v DrainView<'a>) -> Vec<&'v PodEntry<'a>> {
    let is_evicted =
        |entry: &PodEntry<'_>| input.strategy == Strategy::Drain && !matches!(entry.disposition, Disposition::Stays(_));
    view.entries.iter().filter(|entry| input.scope.reboots || is_evicted(entry)).collect()
}

/// Blocks for each pod that cannot come back.
pub(super) fn report(draft: &mut Draft<'_>, input: &GateInput<'_>, view: &DrainView<'_>) {
    for entry in stopped(input, view) {
        let Some(obstacle) = &entry.obstacle else { continue };
        let name = entry.pod.metadata.full_name();
        let evidence = Evidence::new(format!("Pod {name}"), obstacle.object(), "being deleted", "not being deleted");
        draft.block(obstacle.reason(), format!("pod {name} {obstacle}; {}", obstacle.remedy()), evidence);
    }
}

/// Reports the lists that could hide an obstacle. Call it after the other checks, which report some of the same lists.
pub(super) fn require_sources<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>, view: &DrainView<'a>) {
    if draft.is_blocking() {
        return;
    }
    let (facts, entries) = (input.facts, stopped(input, view));
    let pods = || entries.iter().map(|entry| entry.pod).filter(|pod| !pod.is_terminating());
    if pods().any(|pod| pod.is_controlled_by("ReplicaSet")) {
        require_readable(draft, SourceId::ReplicaSets, &facts.replica_sets);
    }
    if pods().any(|pod| pod.is_controlled_by("StatefulSet")) {
        require_readable(draft, SourceId::StatefulSets, &facts.stateful_sets);
    }
    if pods().all(|pod| pod.placement.lasting_claims().next().is_none()) {
        return;
    }
    if may_be_a_dump(input) {
        require_readable(draft, SourceId::PersistentVolumes, &facts.persistent_volumes);
    } else {
        read_built_in(draft, SourceId::PersistentVolumes, &facts.persistent_volumes);
    }
    require_claims(draft, input);
}

/// Earlier roles and dumps do not cover claims. That only warns, because it would block every node with a volume.
fn require_claims<'a>(draft: &mut Draft<'a>, input: &'a GateInput<'a>) {
    let (source, claims) = (SourceId::PersistentVolumeClaims, &input.facts.persistent_volume_claims);
    let (reason, value, why) = match claims {
        Observation::Failed { kind: FailureKind::Forbidden, .. } => {
            (Reason::ObservationFailed, "forbidden", "listing them is forbidden; apply the roles of this version")
        }
        Observation::NotQueried if may_be_a_dump(input) => (Reason::NotAsked, "not queried", "the input contains none"),
        _ => {
            read_built_in(draft, source, claims);
            return;
        }
    };
    let message = format!("PersistentVolumeClaims were not checked for a pending deletion: {why}");
    draft.warn(reason, message, Evidence::new(source.as_str(), "read", value, "a list"));
}

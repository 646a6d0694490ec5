//! Checks the controllers that serve only some pods: a pod's own ReplicaSet, and Longhorn's CSI attacher.

use super::node_services::LONGHORN_DRIVER;
use crate::api::{Evidence, Reason, SourceId, Subject};
use crate::drain::PodEntry;
use crate::facts::{Pod, ReplicaSet};
use crate::gates::support::reading::{require_readable, required};
use crate::gates::{Check, GateInput};
use crate::text::excerpt;

/// The label `app` of the pods that attach and detach Longhorn's volumes.
pub(in crate::gates) const ATTACHER: &str = "csi-attacher";

/// The controllers that are known to fail.
#[derive(Default)]
pub(super) struct Failing<'a> {
    /// The ReplicaSets whose pods the API server rejects.
    sets: Vec<&'a ReplicaSet>,
    /// A pod of the attacher, if none is Ready.
    attacher: Option<&'a Pod>,
}

impl<'a> Failing<'a> {
    pub(super) fn read(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Self {
        let (facts, namespace) = (input.facts, &input.settings.longhorn.namespace);
        require_readable(check, SourceId::ReplicaSets, &facts.replica_sets);
        if facts.daemon_sets.valid().any(|set| set.metadata.namespace == *namespace) {
            require_readable(check, SourceId::OtherPods, &facts.other_pods);
        }
        let attachers: Vec<&Pod> = facts.other_pods.valid().filter(|pod| is_attacher(pod, namespace)).collect();
        Self {
            sets: facts.replica_sets.valid().filter(|set| set.failure.is_some()).collect(),
            attacher: if attachers.iter().any(|pod| pod.is_ready()) { None } else { attachers.first().copied() },
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.sets.is_empty() && self.attacher.is_none()
    }

    pub(super) fn check(&self, check: &mut Check<'a>, input: &'a GateInput<'a>, evicted: &[&PodEntry<'a>]) {
        for set in &self.sets {
            check_replica_set(check, set, evicted);
        }
        let Some(attacher) = self.attacher else { return };
        let pods = || evicted.iter().map(|entry| entry.pod).filter(|pod| !pod.placement.claims.is_empty());
        if pods().next().is_none() {
            return;
        }
        let mut volumes =
            required(check, SourceId::PersistentVolumes, &input.facts.persistent_volumes).unwrap_or_default();
        volumes.retain(|volume| volume.csi_driver.as_deref() == Some(LONGHORN_DRIVER));
        let Some(pod) = pods().find(|pod| volumes.iter().any(|volume| volume.is_used_by(pod))) else { return };
        let message = format!(
            "no {ATTACHER} of Longhorn is Ready ({}), so the volume of pod {} could not move",
            attacher.not_ready_reason(),
            pod.metadata.full_name()
        );
        let object = Subject::new("Deployment", &format!("{}/{ATTACHER}", attacher.metadata.namespace));
        check.block(Reason::ControlLoopDown, message, Evidence::new(object, "Ready pods", "0", ">= 1"));
    }
}

fn is_attacher(pod: &Pod, namespace: &str) -> bool {
    pod.metadata.namespace == namespace && pod.metadata.labels.get("app").is_some_and(|app| app == ATTACHER)
}

fn check_replica_set(check: &mut Check<'_>, set: &ReplicaSet, evicted: &[&PodEntry<'_>]) {
    let member = evicted.iter().find(|entry| is_ready_member(entry.pod, set));
    let (Some(entry), Some(failure)) = (member, &set.failure) else { return };
    // An eviction frees the quota that the replacement needs, but a drain does not evict the last Ready replica.
    let is_kept = entry.guarded && !entry.pinned && set.replicas > 1 && set.ready_replicas == 1;
    if set.exceeds_quota() && !is_kept {
        return;
    }
    let name = entry.pod.metadata.full_name();
    let message = format!(
        "pod {name} could not be replaced: ReplicaSet {} cannot create pods ({})",
        set.metadata.name,
        excerpt(failure)
    );
    let evidence = Evidence::new(Subject::new("Pod", &name), "ReplicaFailure of its ReplicaSet", "True", "not set");
    check.block(Reason::PodCreationRejected, message, evidence);
}

fn is_ready_member(pod: &Pod, set: &ReplicaSet) -> bool {
    pod.is_ready() && pod.is_owned_by("ReplicaSet", &set.metadata)
}

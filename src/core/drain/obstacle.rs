//! Decides whether a pod can come back after an eviction or a reboot has stopped it.

use super::rules::Treatment;
use crate::api::Reason;
use crate::facts::{Facts, FailureKind, Item, Metadata, Observation, PersistentVolumeClaim, Pod};

/// Why a pod cannot come back. Each variant names an object as `Kind namespace/name`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// Its claim is being deleted. The deletion finishes when the last pod is gone, which can destroy the data.
    DeletedClaim(String),
    /// Its volume is being deleted, and is not attached again.
    DeletedVolume(String),
    /// Its controller is being deleted, and creates no more pods.
    DeletedController(String),
}

impl Obstacle {
    /// Returns the most harmful obstacle, if the facts show one. `controller` is the pod's controller, if it was read.
    pub(super) fn of(
        pod: &Pod,
        controller: Option<&Metadata>,
        treatment: &Treatment,
        facts: &Facts,
        by_kured: bool,
    ) -> Option<Self> {
        // A terminating pod leaves in any case.
        if pod.is_terminating() {
            return None;
        }
        // A finished pod need not come back, but it keeps its claims until kured's drain deletes it.
        if pod.is_finished() {
            return deleted_claim(pod, facts).filter(|_| by_kured);
        }
        // `force` accepts the loss of a pod, but not that of its data.
        deleted_claim(pod, facts)
            .or_else(|| deleted_volume(pod, facts))
            .or_else(|| deleted_controller(pod, controller?).filter(|_| !treatment.force))
    }

    /// Whether the drain must keep the pod, whatever the gates allow.
    pub(super) const fn destroys_data(&self) -> bool {
        matches!(self, Self::DeletedClaim(_))
    }

    /// The object that the pod needs.
    pub fn object(&self) -> &str {
        let (Self::DeletedClaim(object) | Self::DeletedVolume(object) | Self::DeletedController(object)) = self;
        object
    }

    /// Returns the corresponding gate reason.
    pub const fn reason(&self) -> Reason {
        match self {
            Self::DeletedClaim(_) => Reason::ClaimBeingDeleted,
            Self::DeletedVolume(_) => Reason::VolumeBeingDeleted,
            Self::DeletedController(_) => Reason::ControllerBeingDeleted,
        }
    }

    /// Returns the remedy.
    pub const fn remedy(&self) -> &'static str {
        match self {
            Self::DeletedClaim(_) => "copy the data or set the volume's reclaim policy to Retain, then delete the pod",
            Self::DeletedVolume(_) => "move the data to a new claim, or recreate the volume with reclaim policy Retain",
            Self::DeletedController(_) => "finish the deletion, and recreate the workload if you need it",
        }
    }
}

/// An explanation that follows the pod's name.
impl std::fmt::Display for Obstacle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (relation, consequence) = match self {
            Self::DeletedClaim(_) => ("uses", "its data can be lost when the pod stops"),
            Self::DeletedVolume(_) => ("uses", "it may not be attached again"),
            Self::DeletedController(_) => ("belongs to", "the pod would not be recreated"),
        };
        write!(f, "{relation} {}, which is being deleted, so {consequence}", self.object())
    }
}

fn deleted_claim(pod: &Pod, facts: &Facts) -> Option<Obstacle> {
    let claim = pod.placement.lasting_claims().find_map(|name| {
        let is_it = |claim: &&PersistentVolumeClaim| claim.namespace == pod.metadata.namespace && claim.name == *name;
        facts.persistent_volume_claims.valid().filter(|claim| claim.is_being_deleted).find(is_it)
    })?;
    Some(Obstacle::DeletedClaim(format!("PersistentVolumeClaim {}", claim.full_name())))
}

fn deleted_volume(pod: &Pod, facts: &Facts) -> Option<Obstacle> {
    let volume = facts.volumes_of(pod).find(|volume| volume.is_being_deleted)?;
    Some(Obstacle::DeletedVolume(format!("PersistentVolume {}", volume.name)))
}

fn deleted_controller(pod: &Pod, controller: &Metadata) -> Option<Obstacle> {
    let owner = pod.controller.as_ref().filter(|_| controller.deletion_timestamp.is_some())?;
    Some(Obstacle::DeletedController(format!("{} {}", owner.kind, controller.full_name())))
}

/// Why it is unknown whether the pod's claims are being deleted. A missing permission does not count: earlier roles lack
/// it, so waiting would never end. Gate `workloads` warns about that.
pub(super) fn unknown_claims(pod: &Pod, facts: &Facts) -> Option<String> {
    pod.placement.lasting_claims().next()?;
    match &facts.persistent_volume_claims {
        Observation::Failed { kind, detail, .. } if *kind != FailureKind::Forbidden => Some(detail.clone()),
        Observation::Known { value, .. } => value.iter().find_map(|item| match item {
            Item::Malformed(claim) if claim.object.may_be_in(&pod.metadata.namespace) => Some(claim.to_string()),
            _ => None,
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::drain::testing::{Cluster, TIME, now, pod_document, settings, with_view};
    use crate::drain::{EvictionHistory, next_step};
    use crate::facts::Source as _;

    #[test]
    fn drain_keeps_a_pod_whose_claim_is_or_may_be_deleted() {
        let claim = |deleted: Value| {
            let document = json!({"metadata": {"name": "data", "namespace": "shop", "deletionTimestamp": deleted}});
            Observation::Known { value: vec![PersistentVolumeClaim::item(&document)], at: now() }
        };
        let failed = |kind| Observation::Failed { kind, detail: "no response".to_owned(), at: now() };
        let rows = [
            (claim(Value::Null), "is being evicted", 0),
            (claim(json!(TIME)), "is not evicted: it uses PersistentVolumeClaim shop/data, which is being deleted", 1),
            (claim(json!(7)), "is waiting because its claims are unknown: PersistentVolumeClaim shop/data", 0),
            (failed(FailureKind::Timeout), "is waiting because its claims are unknown: no response", 0),
            (failed(FailureKind::Forbidden), "is being evicted", 0),
        ];
        let over = json!({"metadata": {"annotations": {"maint.dev/evict": "true"}},
            "spec": {"restartPolicy": "Always", "volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}});
        let pods = vec![pod_document("a", over), pod_document("b", json!({}))];
        let mut facts = Cluster { pods, ..Cluster::default() }.facts(now());
        for (claims, expected, dead_ends) in rows {
            facts.persistent_volume_claims = claims;
            let step =
                with_view(&facts, &settings(""), now(), |view| next_step(view, &EvictionHistory::default(), now()));
            let why = step.waiting.iter().find(|pod| pod.name == "a").expect("listed").why.to_string();
            assert!(why.starts_with(expected), "{why}");
            let sent: Vec<&str> = step.send.iter().map(|eviction| eviction.name.as_str()).collect();
            assert_eq!(sent, if expected == "is being evicted" { vec!["a", "b"] } else { vec!["b"] }, "{why}");
            assert_eq!(step.dead_ends.len(), dead_ends, "{why}");
        }
    }
}

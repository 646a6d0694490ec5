//! Decides whether a pod can come back after an eviction or a reboot has stopped it.

use super::loss::NodeAddress;
use super::rules::Treatment;
use crate::api::{Evidence, Reason};
use crate::facts::{Facts, Item, Metadata, Node, Observation, PersistentVolumeClaim, Pod, SecurityLevel};
use crate::text;

/// Why a pod cannot come back, or may not. An object that is being deleted is named as `Kind namespace/name`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EvictionHarm {
    /// Its claim is being deleted. The deletion finishes when the last pod is gone, which can destroy the data.
    DeletedClaim(String),
    /// Its volume is being deleted, and is not attached again.
    DeletedVolume(String),
    /// Its controller or namespace is being deleted, so no more pods are created.
    DeletedController(String),
    /// Its replacement can be scheduled on nodes that cannot mount its volume.
    MissingDriver {
        /// The volume's CSI driver.
        driver: String,
        /// The nodes that admit the pod and lack the driver.
        nodes: Vec<String>,
        /// No node that admits the pod can mount all its volumes.
        is_certain: bool,
    },
    /// Its replacement can be scheduled on nodes that neither have nor pull its image.
    MissingImage {
        /// The image.
        image: String,
        /// The nodes that admit the pod and do not list the image.
        nodes: Vec<String>,
        /// The node selector that keeps the pod on its node.
        selector: String,
        /// The pod surges and no node has the image, so the drain could not finish.
        is_certain: bool,
    },
    /// Its replacement can be scheduled on another node, without the data in its host paths.
    HostData {
        /// The paths.
        paths: Vec<String>,
        /// The node selector that keeps the pod on its node.
        selector: String,
    },
    /// Its replacement can be scheduled on another node, without the devices of this one.
    HostDevice {
        /// The paths of the devices.
        paths: Vec<String>,
        /// The node selector that keeps the pod on its node.
        selector: String,
    },
    /// Another pod can take or keep a claim that only one node or pod can use.
    SharedClaim {
        /// The claim, as `namespace/name`.
        claim: String,
        /// The other pod, as `namespace/name`.
        other: String,
        /// The other pod runs on the same node, and belongs to a long-running workload.
        is_neighbor: bool,
    },
    /// No node admits its replacement, since its own has got the taint with this key.
    Tainted(String),
    /// Its replacement starts without the volumes that are all its writable storage.
    State {
        /// Their names.
        volumes: Vec<String>,
        /// Whether that blocks the node.
        blocks: bool,
    },
    /// Its replacement starts without these volumes, which may hold state.
    PossibleState(Vec<String>),
    /// Its replacement starts without the ACME certificates in these volumes.
    Certificates(Vec<String>),
    /// Its replacement can be scheduled on another node, without what it has written below a system's data directory.
    SystemData {
        /// The paths.
        paths: Vec<String>,
        /// The node selector that keeps the pod on its node.
        selector: String,
    },
    /// Its replacement serves at the address of another node.
    Address {
        /// How it uses the address.
        address: NodeAddress,
        /// The node selector that keeps the pod on its node.
        selector: String,
    },
    /// Pod Security admission refuses its replacement, unless the API server's configuration exempts it.
    PodSecurity {
        /// The level that its namespace enforces.
        level: SecurityLevel,
        /// The controls that the pod violates.
        controls: Vec<&'static str>,
        /// The pod is not evicted, and only the reboot can cause a replacement.
        stays: bool,
    },
}

impl EvictionHarm {
    /// Returns the most harmful deletion, if the facts show one. `controller` is the pod's ReplicaSet or StatefulSet.
    pub(in crate::drain) fn find(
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
            return if by_kured { deleted_claim(pod, facts) } else { None };
        }
        let of_data = deleted_claim(pod, facts).or_else(|| deleted_volume(pod, facts));
        // `force` accepts the loss of a pod, but not that of its data.
        if of_data.is_some() || treatment.force {
            return of_data;
        }
        deleted_controller(pod, controller, facts)
    }

    /// Whether the drain must keep the pod, whatever the gates allow.
    pub const fn destroys_data(&self) -> bool {
        matches!(self, Self::DeletedClaim(_))
    }

    /// Whether the pod cannot come back. Otherwise that depends on the scheduler, or on what the API does not show.
    pub const fn is_certain(&self) -> bool {
        match self {
            Self::DeletedClaim(_) | Self::DeletedVolume(_) | Self::DeletedController(_) => true,
            Self::MissingDriver { is_certain, .. } | Self::MissingImage { is_certain, .. } => *is_certain,
            Self::HostData { .. }
            | Self::HostDevice { .. }
            | Self::SharedClaim { .. }
            | Self::Tainted(_)
            | Self::State { .. }
            | Self::PossibleState(_)
            | Self::Certificates(_)
            | Self::SystemData { .. }
            | Self::Address { .. }
            | Self::PodSecurity { .. } => false,
        }
    }

    /// Whether an application can be broken until a user repairs it, although a reboot without a drain would not harm it.
    pub const fn breaks_application(&self) -> bool {
        matches!(
            self,
            Self::HostData { .. }
                | Self::HostDevice { .. }
                | Self::MissingImage { .. }
                | Self::Tainted(_)
                | Self::State { blocks: true, .. }
                | Self::SharedClaim { is_neighbor: true, .. }
        )
    }

    /// Returns the evidence about the pod.
    pub fn evidence(&self, pod: &Pod) -> Evidence {
        let (field, value, wanted) = match self {
            Self::DeletedClaim(object) | Self::DeletedVolume(object) | Self::DeletedController(object) => {
                (object.clone(), "being deleted".to_owned(), "not being deleted")
            }
            Self::MissingDriver { driver, nodes, .. } => {
                (format!("CSI driver {driver}"), format!("missing on {}", text::list(nodes, 3)), "registered")
            }
            Self::MissingImage { image, nodes, .. } => {
                (format!("image {image}"), format!("missing on {}", text::list(nodes, 3)), "present")
            }
            Self::Tainted(taint) => (format!("taint {taint}"), "not tolerated".to_owned(), "tolerated"),
            Self::HostData { paths, .. } | Self::SystemData { paths, .. } => {
                ("hostPath".to_owned(), text::list(paths, 3), "none, or a node selector")
            }
            Self::HostDevice { paths, .. } => ("device".to_owned(), text::list(paths, 3), "none, or a node selector"),
            Self::SharedClaim { claim, other, .. } => {
                (format!("PersistentVolumeClaim {claim}"), format!("also used by {other}"), "not shared")
            }
            Self::State { volumes, .. } => ("only storage".to_owned(), text::list(volumes, 3), "a claim"),
            Self::PossibleState(volumes) => ("emptyDir".to_owned(), text::list(volumes, 3), "a claim"),
            Self::Certificates(volumes) => ("ACME storage".to_owned(), text::list(volumes, 3), "a claim"),
            Self::Address { address, .. } => ("address".to_owned(), address.to_string(), "one that follows the pod"),
            Self::PodSecurity { level, .. } => (format!("Pod Security level {level}"), "violated".to_owned(), "met"),
        };
        Evidence::new(pod.metadata.subject("Pod"), field, value, wanted)
    }

    /// Returns the corresponding gate reason.
    pub const fn reason(&self) -> Reason {
        match self {
            Self::DeletedClaim(_) => Reason::ClaimBeingDeleted,
            Self::DeletedVolume(_) => Reason::VolumeBeingDeleted,
            Self::DeletedController(_) => Reason::ControllerBeingDeleted,
            Self::MissingDriver { .. } => Reason::VolumeDriverMissing,
            Self::MissingImage { .. } => Reason::ImageMissingElsewhere,
            Self::HostData { .. } => Reason::HostPathDataLeftBehind,
            Self::HostDevice { .. } => Reason::HostDeviceLeftBehind,
            Self::SharedClaim { .. } => Reason::ClaimShared,
            Self::Tainted(_) => Reason::TaintNotTolerated,
            Self::State { .. } | Self::PossibleState(_) | Self::Certificates(_) => Reason::EmptyDirDataLost,
            Self::SystemData { .. } => Reason::SystemPathLeftBehind,
            Self::Address { .. } => Reason::PodAddressChanges,
            Self::PodSecurity { .. } => Reason::PodSecurityViolated,
        }
    }

    /// Returns the remedy.
    pub fn remedy(&self) -> String {
        let remedy = match self {
            Self::MissingImage { selector, .. } => {
                return format!("load the image there, or give the pod the nodeSelector {selector}");
            }
            Self::HostData { selector, .. } => {
                return format!(
                    "unless all nodes share that storage, use a volume that follows the pod, or give a single replica \
                     a nodeSelector for the node with its data ({selector} if the pod has never moved)"
                );
            }
            Self::HostDevice { selector, .. } => {
                return format!("unless the other nodes have that device, give the pod the nodeSelector {selector}");
            }
            Self::Address { selector, .. } => {
                return format!("if clients use that address, give the pod the nodeSelector {selector}");
            }
            Self::SystemData { selector, .. } => {
                return format!("if it keeps data there, give the pod the nodeSelector {selector}");
            }
            Self::Tainted(_) => "give the pod a toleration, or remove the taint",
            Self::State { .. } | Self::PossibleState(_) => "if you need that data, give it a PersistentVolumeClaim",
            Self::Certificates(_) => "to keep them, give it a PersistentVolumeClaim",
            Self::DeletedClaim(_) => "copy the data or set the volume's reclaim policy to Retain, then delete the pod",
            Self::DeletedVolume(_) => "move the data to a new claim, or recreate the volume with reclaim policy Retain",
            Self::DeletedController(_) => "finish the deletion, and recreate the workload if you need it",
            Self::MissingDriver { .. } => "run the driver there, or keep the pod away with a node selector",
            Self::SharedClaim { .. } => "keep the pods together with a pod affinity, or use a ReadWriteMany claim",
            Self::PodSecurity { .. } => "change the pod's template, or the level of its namespace",
        };
        remedy.to_owned()
    }
}

/// An explanation that follows the pod's name.
impl std::fmt::Display for EvictionHarm {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (relation, object, consequence) = match self {
            Self::DeletedClaim(object) => ("uses", object, "its data can be lost when the pod stops"),
            Self::DeletedVolume(object) => ("uses", object, "it may not be attached again"),
            Self::DeletedController(object) => ("belongs to", object, "the pod would not be recreated"),
            Self::MissingDriver { driver, nodes, is_certain } => {
                let (nodes, verb) = (text::list(nodes, 3), if *is_certain { "would" } else { "can" });
                return write!(
                    f,
                    "needs CSI driver {driver}, which is missing on {nodes}, where it {verb} be scheduled"
                );
            }
            Self::MissingImage { image, nodes, .. } => {
                let nodes = text::list(nodes, 3);
                return write!(
                    f,
                    "cannot pull image {image}, which is not listed on {nodes}, where it can be scheduled"
                );
            }
            Self::Tainted(taint) => {
                return write!(f, "does not tolerate the taint {taint} of its node, so no node admits its replacement");
            }
            Self::HostData { paths, .. } | Self::SystemData { paths, .. } => {
                let paths = text::list(paths, 3);
                return write!(f, "uses host path {paths}, whose data stays behind when the pod moves");
            }
            Self::HostDevice { paths, .. } => {
                return write!(f, "uses device {}, which stays behind when the pod moves", text::list(paths, 3));
            }
            Self::SharedClaim { claim, other, .. } => {
                return write!(
                    f,
                    "shares claim {claim} with pod {other}, and its access mode can keep one from starting"
                );
            }
            Self::State { volumes, .. } => {
                let volumes = text::list(volumes, 3);
                return write!(f, "has only emptyDir or ephemeral storage ({volumes}), which its eviction erases");
            }
            Self::PossibleState(volumes) => {
                return write!(f, "may have data in emptyDir {}, which its eviction erases", text::list(volumes, 3));
            }
            Self::Certificates(volumes) => {
                let volumes = text::list(volumes, 3);
                return write!(f, "stores its ACME certificates in emptyDir {volumes}, which its eviction erases");
            }
            Self::Address { address, .. } => {
                return write!(f, "serves at its node's address through {address}, and gets another when it moves");
            }
            Self::PodSecurity { level, controls, stays } => {
                let controls = text::list(controls, 4);
                let condition = if *stays { " if the reboot ends the pod" } else { "" };
                return write!(
                    f,
                    "violates Pod Security level {level} ({controls}), so its replacement can be refused{condition}"
                );
            }
        };
        write!(f, "{relation} {object}, which is being deleted, so {consequence}")
    }
}

/// Admission checks a pod only when it is created, so a running pod can violate the level of its namespace.
pub(in crate::drain) fn pod_security(facts: &Facts, pod: &Pod, stays: bool) -> Option<EvictionHarm> {
    let namespace = facts.namespaces.named(&pod.metadata.namespace)?;
    let policy = namespace.enforces?;
    // A pod that was admitted under this policy is exempt from it.
    if let Some(created) = pod.metadata.created
        && let Some(enforced) = namespace.enforced_at
        && created > enforced
    {
        return None;
    }
    let node = pod.node_name.as_deref().and_then(|name| facts.nodes.named(name));
    let controls = pod.violations.under(policy, node.and_then(Node::minor_version));
    (!controls.is_empty()).then_some(EvictionHarm::PodSecurity { level: policy.level, controls, stays })
}

fn deleted_claim(pod: &Pod, facts: &Facts) -> Option<EvictionHarm> {
    let mut names = pod.placement.lasting_claims();
    let claim = names.find_map(|name| claim_being_deleted(&pod.metadata.namespace, name, facts))?;
    Some(EvictionHarm::DeletedClaim(format!("PersistentVolumeClaim {}", claim.full_name())))
}

fn claim_being_deleted<'a>(namespace: &str, name: &str, facts: &'a Facts) -> Option<&'a PersistentVolumeClaim> {
    let mut claims = facts.persistent_volume_claims.valid();
    claims.find(|claim| claim.is_being_deleted && claim.namespace == namespace && claim.name == name)
}

fn deleted_volume(pod: &Pod, facts: &Facts) -> Option<EvictionHarm> {
    let volume = facts.volumes_of(pod).find(|volume| volume.is_being_deleted)?;
    Some(EvictionHarm::DeletedVolume(format!("PersistentVolume {}", volume.name)))
}

/// A Deployment or CronJob that is being deleted does not count: its ReplicaSet or Job creates pods until it is deleted
/// itself.
fn deleted_controller(pod: &Pod, controller: Option<&Metadata>, facts: &Facts) -> Option<EvictionHarm> {
    if pod.mirror {
        return None;
    }
    let kind = pod.controller.as_ref()?.kind.as_str();
    let controller = controller.or_else(|| facts.jobs.controlling(pod).map(|job| &job.metadata));
    // The pod of a DaemonSet can restart in place, without admission.
    let namespace = if kind == "DaemonSet" { None } else { facts.namespaces.named(&pod.metadata.namespace) };
    let owners = [(kind, controller), ("Namespace", namespace.map(|namespace| &namespace.metadata))];
    owners.into_iter().find_map(|(kind, owner)| {
        let owner = owner.filter(|owner| owner.deletion_timestamp.is_some())?;
        Some(EvictionHarm::DeletedController(format!("{kind} {}", owner.full_name())))
    })
}

/// Why it is unknown whether the pod's claims are being deleted.
pub(in crate::drain) fn unknown_claims(pod: &Pod, facts: &Facts) -> Option<String> {
    pod.placement.lasting_claims().next()?;
    match &facts.persistent_volume_claims {
        Observation::Failed { detail, .. } => Some(detail.clone()),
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
    use crate::facts::{FailureKind, Source as _};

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
            (failed(FailureKind::Forbidden), "is waiting because its claims are unknown: no response", 0),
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

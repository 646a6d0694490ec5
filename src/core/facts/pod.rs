//! Pods, and the sources that list them.

mod constraints;
mod diagnosis;
mod host_ports;
mod node_content;
mod own_volumes;
mod placement;
mod security;
mod spreading;

use jiff::Timestamp;

use super::source::{Namespaces, Source, SourceSpec};
use super::{
    Condition, Fields, LastingVolume, Malformed, Metadata, NetworkIdentity, OwnerReference, Resources, Shared,
    TriState, VolumeServer,
};
use crate::api::{Lenient, SourceId, names};
use crate::code;
use crate::text::quoted;

pub use constraints::{Constraints, Taints};
pub(super) use diagnosis::Messages;
pub use diagnosis::{Cause, Diagnosis, Exit};
pub use node_content::NodeContent;
pub(super) use node_content::{host_path, plugged_device};
pub(crate) use own_volumes::SCRATCH_WORDS;
pub use own_volumes::{Content, OwnVolume};
pub use placement::HOST_NAME;
pub use placement::{Placement, TimedToleration};
pub use security::{SecurityLevel, SecurityPolicy, Violations};
pub use spreading::Spreading;

/// Describes a pod whose containers run, and that is not Ready.
const UNREADY: &str = "Running, but its readiness checks do not pass";
/// The default of `spec.terminationGracePeriodSeconds`.
const DEFAULT_GRACE_SECONDS: i64 = 30;
/// The API accepts any grace period. Longer ones count as ten years, so that their sums cannot overflow.
const MAX_GRACE_SECONDS: i64 = 3650 * 86_400;

crate::api::names! {
    /// The phase of a pod.
    PodPhase, "pod phase", {
        /// A container has not started yet.
        Pending = "Pending",
        /// A container is running or restarting.
        Running = "Running",
        /// All containers have exited with code 0.
        Succeeded = "Succeeded",
        /// All containers have exited, and one has failed.
        Failed = "Failed",
    }
}

impl Lenient<PodPhase> {
    /// Whether the phase is Succeeded or Failed.
    pub const fn is_finished(&self) -> bool {
        matches!(self, Self::Known(PodPhase::Succeeded | PodPhase::Failed))
    }
}

/// A Pod.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Pod {
    /// Name, namespace, labels, deletion.
    pub metadata: Metadata,
    /// `spec.nodeName`; none while it is not scheduled.
    pub node_name: Option<String>,
    /// `status.phase`
    pub phase: Lenient<PodPhase>,
    /// `status.conditions`
    pub conditions: Vec<Condition>,
    /// `status.startTime`, when the kubelet first saw the pod.
    pub started: Option<Timestamp>,
    /// When the oldest of its running containers started.
    pub running_since: Option<Timestamp>,
    /// Whether one of its init containers is running.
    pub runs_init_container: bool,
    /// The controlling `ownerReference`; none for a bare pod. A [released](Self::released_hash) pod still has its
    /// ReplicaSet here, without a UID.
    pub controller: Option<OwnerReference>,
    /// The sum of `status.containerStatuses[].restartCount`.
    pub restarts: i64,
    /// `status.podIPs`, falling back to `status.podIP`. With host networking, these are the node's addresses.
    pub ips: Vec<String>,
    /// Whether this is a mirror pod (annotation `kubernetes.io/config.mirror`), which the API cannot terminate.
    pub mirror: bool,
    /// `metadata.finalizers`. A terminated pod stays listed until they are removed.
    pub finalizers: Vec<String>,
    /// `spec.priority`; 0 where it is not set (no admission plugin set one).
    pub priority: i64,
    /// `spec.priorityClassName`
    pub priority_class: Option<String>,
    /// `spec.terminationGracePeriodSeconds`; 30 where it is not set (PodSpec, core/v1).
    pub grace_seconds: i64,
    /// `metadata.deletionGracePeriodSeconds`, set once the pod is terminating.
    pub deletion_grace_seconds: Option<i64>,
    /// The pod's ties to its node.
    pub placement: Placement,
    /// The pods that it is meant to stay apart from.
    pub spreading: Shared<Spreading>,
    /// The controls of the Pod Security Standards that the pod violates.
    pub violations: Violations,
    /// The servers of its inline network volumes.
    pub volume_servers: Box<[VolumeServer]>,
    /// Its volumes that are not known to be ephemeral.
    pub lasting_volumes: Box<[LastingVolume]>,
    /// What a second pod of its template would share with it on the network.
    pub network_identity: Option<NetworkIdentity>,
    /// Whether a container has a `preStop` hook.
    pub has_pre_stop: bool,
    /// Whether a readiness or startup probe keeps it from being Ready before it serves.
    pub has_probe: bool,
    /// Whether it has a liveness or startup probe, for whose failure the kubelet stops a container.
    pub has_restarting_probe: bool,
    /// The ports of the node on which it listens.
    pub host_ports: Box<[i64]>,
    /// The pod's effective requests. `None` if they cannot be parsed.
    pub requests: Option<Resources>,
    /// The extended resources and huge pages that the pod requests. Empty if they cannot be parsed.
    pub devices: Box<[String]>,
    /// Whether `spec.restartPolicy` is `Always`, as for a long-running service.
    pub restarts_always: bool,
    /// The images and data that it expects on its node.
    pub node_content: Shared<NodeContent>,
    /// Why the pod is not running, or why it failed before.
    pub diagnosis: Option<Box<Diagnosis>>,
}

impl Pod {
    /// The annotation that marks a mirror pod.
    pub const MIRROR_ANNOTATION: &'static str = "kubernetes.io/config.mirror";

    /// The source for all pods on the target, read with `spec.nodeName=<target>`.
    pub const ON_TARGET: SourceSpec = SourceSpec {
        id: SourceId::TargetPods,
        namespaces: Namespaces::OnTarget,
        label_selector: None,
        ..<Self as Source>::SPEC
    };
    /// The source for action pods.
    pub const ACTIONS: SourceSpec = SourceSpec {
        id: SourceId::ActionPods,
        namespaces: Namespaces::Actions,
        label_selector: None,
        max_age_seconds: 10,
        ..<Self as Source>::SPEC
    };

    /// The source for the pods of hooks.
    pub const HOOKS: SourceSpec =
        SourceSpec { id: SourceId::HookPods, namespaces: super::Job::HOOKS.namespaces, ..Self::ACTIONS };

    /// The source for unscheduled pods, read with `spec.nodeName=` and `status.phase=Pending`.
    pub const UNSCHEDULED: SourceSpec = SourceSpec {
        id: SourceId::UnscheduledPods,
        namespaces: Namespaces::Unscheduled,
        label_selector: None,
        ..<Self as Source>::SPEC
    };

    /// The source for maint's own pods.
    pub const OWN: SourceSpec = SourceSpec {
        id: SourceId::OwnPods,
        namespaces: Namespaces::Own,
        label_selector: Some("app.kubernetes.io/name=maint"),
        max_age_seconds: 10,
        ..<Self as Source>::SPEC
    };

    /// The source for CloudNativePG pods on all nodes.
    pub const CNPG: SourceSpec = SourceSpec {
        id: SourceId::CnpgPods,
        namespaces: Namespaces::All,
        label_selector: Some("cnpg.io/cluster"),
        ..<Self as Source>::SPEC
    };

    /// The source for pods on other nodes. [`crate::gates::follow_up`] narrows it.
    pub const OTHERS: SourceSpec = SourceSpec { id: SourceId::OtherPods, label_selector: None, ..Self::CNPG };

    /// The source for the pods selected by `[[databases]]`. [`crate::gates::follow_up`] narrows it.
    pub const DATABASES: SourceSpec = SourceSpec { id: SourceId::DatabasePods, ..Self::OTHERS };

    /// The source for the pods of CloudNativePG's operator.
    pub const CNPG_OPERATORS: SourceSpec = SourceSpec { id: SourceId::CnpgOperatorPods, ..Self::OTHERS };

    /// The source for the pods of workloads that a run affects. [`crate::gates::follow_up`] narrows it.
    pub const WORKLOADS: SourceSpec = SourceSpec { id: SourceId::WorkloadPods, ..Self::OTHERS };

    /// The source for the pods of DaemonSets that lack Ready pods. [`crate::gates::follow_up`] narrows it.
    pub const DAEMONS: SourceSpec = SourceSpec { id: SourceId::DaemonPods, ..Self::OTHERS };

    /// The source for the other replicas of the pods that a drain evicts. [`crate::gates::follow_up`] narrows it.
    pub const REPLICAS: SourceSpec = SourceSpec { id: SourceId::ReplicaPods, ..Self::OTHERS };

    /// The source for released pods on all nodes.
    pub const RELEASED: SourceSpec =
        SourceSpec { id: SourceId::ReleasedPods, label_selector: Some(names::LABEL_RELEASED), ..Self::CNPG };

    /// The source for network agent pods on all nodes.
    pub const NETWORK_AGENTS: SourceSpec = SourceSpec {
        id: SourceId::NetworkAgentPods,
        namespaces: Namespaces::OfNetworkAgents,
        label_selector: None,
        ..<Self as Source>::SPEC
    };

    /// Whether the pod is Ready and is neither terminating nor finished.
    pub fn is_ready(&self) -> bool {
        self.has_ready_condition() && self.is_live()
    }

    /// Whether the pod has not finished and is not being deleted.
    pub fn is_live(&self) -> bool {
        !self.is_terminating() && !self.is_finished()
    }

    /// Whether the Ready condition is True. The eviction API checks only this.
    pub fn has_ready_condition(&self) -> bool {
        self.conditions.iter().any(|condition| condition.kind == "Ready" && condition.status == TriState::True)
    }

    /// Whether its priority class is one of those that Kubernetes reserves for its components.
    pub fn has_system_priority_class(&self) -> bool {
        self.priority_class.as_deref().is_some_and(|class| class.starts_with("system-"))
    }

    /// Returns the scheduler's message if the pod is unschedulable (`PodScheduled` is False with reason
    /// `Unschedulable`).
    pub fn unschedulable(&self) -> Option<&str> {
        if self.node_name.is_some() || !self.is_live() {
            return None;
        }
        let condition = self.conditions.iter().find(|one| one.is_false_because("PodScheduled", "Unschedulable"))?;
        Some(condition.message.as_str())
    }

    /// When the pod came to its node, which can be long after its creation. A restarted kubelet can rewrite the time of
    /// a condition, but it keeps the start time.
    pub fn arrived(&self) -> Option<Timestamp> {
        let scheduled = self
            .conditions
            .iter()
            .find(|condition| condition.kind == "PodScheduled" && condition.status == TriState::True);
        let bound =
            scheduled.and_then(|condition| condition.last_transition).map(|at| at.min(self.started.unwrap_or(at)));
        self.metadata.created.max(bound)
    }

    /// Describes why the pod is not Ready. It never quotes a container.
    pub fn not_ready_reason(&self) -> String {
        match self.failing_init_container() {
            Some(name) if !self.is_terminating() => format!("init container {name}: {}", self.cause_of_not_ready()),
            _ => self.cause_of_not_ready(),
        }
    }

    /// The init container that cannot start or keeps failing.
    pub fn failing_init_container(&self) -> Option<&str> {
        self.diagnosis.as_ref()?.init_container.as_deref()
    }

    fn cause_of_not_ready(&self) -> String {
        if let Some(message) = self.unschedulable() {
            return Cause { reason: "Unschedulable".to_owned(), message: message.to_owned() }.to_string();
        }
        let diagnosis = self.diagnosis.as_deref();
        // After a power cut, every container has a last exit, which is not why it fails now.
        let exit = diagnosis.and_then(|found| found.exit.as_ref()).filter(|exit| !exit.is_by_node());
        match (diagnosis, exit) {
            _ if self.is_terminating() => "Terminating".to_owned(),
            (Some(Diagnosis { waiting: Some(cause), .. }), Some(exit)) if cause.reason == "CrashLoopBackOff" => {
                format!("CrashLoopBackOff, exit code {}: {}", exit.code, exit.cause.reason)
            }
            (Some(Diagnosis { ended: Some(cause), .. } | Diagnosis { waiting: Some(cause), .. }), _) => {
                cause.to_string()
            }
            (_, Some(exit)) if exit.has_restarted && self.phase == PodPhase::Running => {
                format!("{UNREADY}; last exit code {}: {}", exit.code, exit.cause.reason)
            }
            (_, Some(exit)) => format!("last exit code {}: {}", exit.code, exit.cause.reason),
            _ if self.awaits_containers() => {
                let (namespace, name) = (quoted(&self.metadata.namespace), quoted(&self.metadata.name));
                format!("its containers have not started; see {}", code!("kubectl -n {namespace} describe pod {name}"))
            }
            _ if self.phase == PodPhase::Running => UNREADY.to_owned(),
            _ => format!("phase {}", self.phase),
        }
    }

    /// Whether the kubelet has not started the pod's containers in this boot, and reports no cause. Only the pod's Events
    /// have it, such as a volume that does not mount.
    pub fn awaits_containers(&self) -> bool {
        let has_not_started = match self.diagnosis.as_deref() {
            Some(Diagnosis { waiting: Some(_), .. }) => false,
            Some(Diagnosis { exit: Some(exit), .. }) => exit.is_by_node() && !exit.has_restarted,
            _ => self.phase == PodPhase::Pending,
        };
        has_not_started && self.node_name.is_some() && self.is_live() && !self.has_ready_condition()
    }

    /// Whether the pod runs this control-plane component, such as `etcd`. The kubelet appends the node name to a static
    /// pod's name.
    pub fn is_component(&self, component: &str) -> bool {
        let node = self.metadata.name.strip_prefix(component).and_then(|rest| rest.strip_prefix('-'));
        let is_labelled = self.metadata.labels.get("component").is_some_and(|label| label == component);
        is_labelled || (node.is_some() && node == self.node_name.as_deref())
    }

    /// Whether the pod has no node yet. In any phase but Pending, a missing node name means that its node is unknown.
    pub fn is_unscheduled(&self) -> bool {
        self.node_name.is_none() && self.phase == PodPhase::Pending
    }

    /// Whether the pod is being deleted.
    pub const fn is_terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// Whether the pod's controller is of this kind.
    pub fn is_controlled_by(&self, kind: &str) -> bool {
        self.controller.as_ref().is_some_and(|controller| controller.kind == kind)
    }

    /// Whether a controller would create another pod if this one were stopped.
    pub fn is_recreated(&self) -> bool {
        self.controller.is_some() && !self.mirror && self.is_live()
    }

    /// Whether it would be recreated on another node. Longhorn's instance manager belongs to its node.
    pub fn would_move(&self) -> bool {
        self.is_recreated() && !self.is_controlled_by("DaemonSet") && !self.is_controlled_by("InstanceManager")
    }

    /// The name of the pod's Deployment, which names each ReplicaSet after itself and the template hash.
    #[must_use]
    pub fn deployment(&self) -> Option<&str> {
        let owner = self.controller.as_ref().filter(|owner| owner.kind == "ReplicaSet")?;
        let hash = self.metadata.labels.get(names::LABEL_TEMPLATE_HASH).map(String::as_str);
        owner.name.strip_suffix(hash.or_else(|| self.released_hash())?)?.strip_suffix('-')
    }

    /// The template hash, if maint has moved it to its own label to release the pod from its ReplicaSet.
    pub fn released_hash(&self) -> Option<&str> {
        let labels = &self.metadata.labels;
        if !self.is_controlled_by("ReplicaSet") || labels.contains_key(names::LABEL_TEMPLATE_HASH) {
            return None;
        }
        labels.get(names::LABEL_RELEASED).map(String::as_str)
    }

    /// The template hash, if maint has given it back to a released pod and has not yet removed its own label.
    pub fn restored_hash(&self) -> Option<&str> {
        let labels = &self.metadata.labels;
        let hash = labels.get(names::LABEL_RELEASED)?;
        (labels.get(names::LABEL_TEMPLATE_HASH) == Some(hash)).then_some(hash.as_str())
    }

    /// Whether maint has released the pod from its ReplicaSet, so that a replacement starts while it runs.
    pub fn is_released(&self) -> bool {
        self.released_hash().is_some()
    }

    /// Whether this is one of maint's own pods, by namespace and label.
    pub fn is_own(&self, namespace: &str) -> bool {
        let (label, value) = names::LABEL_OWN_PODS;
        self.metadata.namespace == namespace && self.metadata.labels.get(label).is_some_and(|found| found == value)
    }

    /// Whether the pod serves cluster DNS, whose namespace this is.
    pub fn serves_dns(&self, namespace: &str) -> bool {
        self.metadata.namespace == namespace && names::is_dns(&self.metadata.labels)
    }

    /// Whether this object is its controller.
    pub fn is_owned_by(&self, kind: &str, controller: &Metadata) -> bool {
        controller.namespace == self.metadata.namespace
            && self.controller.as_ref().is_some_and(|owner| owner.kind == kind && owner.name == controller.name)
    }

    /// Whether the phase is Succeeded or Failed.
    pub const fn is_finished(&self) -> bool {
        self.phase.is_finished()
    }
}

impl Source for Pod {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::DnsPods,
        group: "",
        version: "v1",
        kind: "Pod",
        resource: "pods",
        namespaces: Namespaces::Dns,
        label_selector: Some("k8s-app=kube-dns"),
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let (metadata, spec, status) = (root.object("metadata")?, root.object("spec")?, root.object("status")?);
        let limited = |seconds: i64| seconds.min(MAX_GRACE_SECONDS);
        let own = Metadata::decode(root)?;
        Ok(Self {
            node_name: spec.optional_str("nodeName")?.map(str::to_owned),
            phase: status.optional_str("phase")?.unwrap_or_default().into(),
            conditions: Condition::list(&status)?,
            started: status.optional_time("startTime")?,
            running_since: running_since(&status)?,
            runs_init_container: runs_init_container(&status)?,
            controller: controller(&metadata, &own)?,
            restarts: restarts(&status)?,
            ips: ips(&status)?,
            mirror: metadata.string_map("annotations")?.contains_key(Self::MIRROR_ANNOTATION),
            finalizers: metadata.strings("finalizers")?,
            priority: spec.optional_i64("priority")?.unwrap_or_default(),
            priority_class: spec.optional_str("priorityClassName")?.map(str::to_owned),
            grace_seconds: spec.optional_i64("terminationGracePeriodSeconds")?.map_or(DEFAULT_GRACE_SECONDS, limited),
            deletion_grace_seconds: metadata.optional_i64("deletionGracePeriodSeconds")?.map(limited),
            placement: Placement::decode(&spec, &own.namespace)?,
            spreading: Spreading::decode(&spec)?,
            violations: Violations::decode(&metadata, &spec)?,
            volume_servers: VolumeServer::of_pod(&spec)?,
            lasting_volumes: LastingVolume::list(&spec)?,
            network_identity: NetworkIdentity::decode(&metadata, &spec)?,
            has_pre_stop: all_servers(&spec, |container| {
                container.object_or_empty("lifecycle")?.has_any_object(&["preStop"])
            })?,
            has_probe: all_servers(&spec, |container| container.has_any_object(&["readinessProbe", "startupProbe"]))?,
            has_restarting_probe: has_restarting_probe(&spec)?,
            host_ports: super::volume_server::host_ports(&spec)?,
            requests: Resources::requested_by(&spec).ok(),
            devices: super::devices::requested_by(&spec).unwrap_or_default(),
            restarts_always: spec.optional_str("restartPolicy")? == Some("Always"),
            node_content: NodeContent::decode(&spec)?,
            diagnosis: Diagnosis::decode(&status, Messages::for_pod(&own))?,
            metadata: own,
        })
    }
}

/// A ReplicaSet removes its reference from a released pod. The pod's `generateName` still names it.
fn controller(fields: &Fields<'_>, metadata: &Metadata) -> Result<Option<OwnerReference>, Malformed> {
    let found = OwnerReference::list(fields)?.into_iter().find(|owner| owner.controller);
    let labels = &metadata.labels;
    if found.is_some() || !labels.contains_key(names::LABEL_RELEASED) || labels.contains_key(names::LABEL_TEMPLATE_HASH)
    {
        return Ok(found);
    }
    let prefix = fields.optional_str("generateName")?.unwrap_or(&metadata.name);
    Ok(Some(OwnerReference {
        api_version: "apps/v1".to_owned(),
        kind: "ReplicaSet".to_owned(),
        name: prefix.rsplit_once('-').map_or(prefix, |(name, _)| name).to_owned(),
        uid: String::new(),
        controller: true,
    }))
}

/// Whether a container passes the test, and so does each one that has a port. The hook or probe of a sidecar says nothing
/// about the container that serves.
fn all_servers(spec: &Fields<'_>, test: fn(&Fields<'_>) -> Result<bool, Malformed>) -> Result<bool, Malformed> {
    let mut found = false;
    for container in spec.objects("containers")? {
        if test(&container)? {
            found = true;
        } else if !container.objects("ports")?.is_empty() {
            return Ok(false);
        }
    }
    Ok(found)
}

fn has_restarting_probe(spec: &Fields<'_>) -> Result<bool, Malformed> {
    for container in spec.objects("initContainers")?.iter().chain(&spec.objects("containers")?) {
        if container.has_any_object(&["livenessProbe", "startupProbe"])? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn restarts(status: &Fields<'_>) -> Result<i64, Malformed> {
    let statuses = status.objects("containerStatuses")?;
    statuses.iter().try_fold(0_i64, |sum, status| Ok(sum.saturating_add(status.i64("restartCount")?)))
}

fn running_since(status: &Fields<'_>) -> Result<Option<Timestamp>, Malformed> {
    let mut starts = Vec::new();
    for container in status.objects("containerStatuses")? {
        starts.extend(container.object_or_empty("state")?.object_or_empty("running")?.optional_time("startedAt")?);
    }
    Ok(starts.into_iter().min())
}

fn runs_init_container(status: &Fields<'_>) -> Result<bool, Malformed> {
    for container in status.objects("initContainerStatuses")? {
        if container.object_or_empty("state")?.object_or_empty("running")?.optional_time("startedAt")?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

fn ips(status: &Fields<'_>) -> Result<Vec<String>, Malformed> {
    let mut found = Vec::new();
    for entry in status.objects("podIPs")? {
        found.push(entry.str("ip")?.to_owned());
    }
    if found.is_empty() {
        found.extend(status.optional_str("podIP")?.map(str::to_owned));
    }
    found.shrink_to_fit();
    Ok(found)
}

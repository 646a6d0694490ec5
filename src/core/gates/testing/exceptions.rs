//! The exceptions to the rule that missing or unreadable data never unblocks a gate.

use super::Case;
use crate::api::GateId;
use crate::api::SourceId::{self, *};
use crate::gates::spec_of;

/// A gate, a source that it only consults, and the gate that reports a problem with that source.
const REPORTED_ELSEWHERE: &[(GateId, SourceId, GateId)] = &[
    (GateId::Kured, Nodes, GateId::NodesReady),
    (GateId::Kured, DaemonSets, GateId::Exclusive),
    (GateId::DisruptionBudgets, Nodes, GateId::NodesReady),
    (GateId::DisruptionBudgets, DaemonSets, GateId::Exclusive),
    (GateId::Workloads, DaemonSets, GateId::Exclusive),
    (GateId::Workloads, PodDisruptionBudgets, GateId::DisruptionBudgets),
    (GateId::Replacements, Nodes, GateId::NodesReady),
];

/// Whether the gate leaves the source to another gate, and that one blocks.
pub(super) fn is_reported_elsewhere(gate: GateId, source: SourceId, case: &Case) -> bool {
    let other = REPORTED_ELSEWHERE.iter().find(|row| (row.0, row.1) == (gate, source)).and_then(|row| spec_of(row.2));
    other.is_some_and(|other| case.evaluate(other).blocks())
}

/// The declared sources that none of a gate's passing rows requires.
pub(super) const NOT_REQUIRED: &[(GateId, &[SourceId])] = &[
    (GateId::Kured, &[Nodes, KuredAlerts, PodDisruptionBudgets]),
    (GateId::LonghornVolumes, &[VolumeAttachments, TargetPods, CnpgClusters, StatefulSets]),
    (GateId::LonghornSystem, &[DaemonSets]),
    (GateId::Attachments, &[LonghornVolumes, TargetPods, PersistentVolumes]),
    (GateId::DisruptionBudgets, &[Nodes, DaemonSets]),
    (GateId::Workloads, &[Nodes, PodDisruptionBudgets, PersistentVolumes]),
    (GateId::Workloads, &[ValidatingWebhooks, MutatingWebhooks, WebhookEndpoints, OtherPods]),
    (GateId::Replacements, &[PodDisruptionBudgets, WebhookServices, ReplicaSets, OtherPods]),
    (GateId::Databases, &[DatabasePods, PersistentVolumes]),
    (GateId::Gitops, &[Nodes, DaemonSets]),
];

/// A gate, a source, the rows (all if empty), and the paths. A path that ends with `*` is a prefix.
type Optional = (GateId, SourceId, &'static [&'static str], &'static [&'static str]);

/// The paths whose absence leaves a valid document with another meaning. They may be deleted or null, but never have
/// another type. An unused path fails the test.
#[rustfmt::skip]
pub(super) const OPTIONAL: &[Optional] = &[
    // The API omits false, empty lists and unset times.
    (GateId::Exclusive, Nodes, &[], &["spec.unschedulable"]),
    (GateId::Target, Nodes, &["another maint run", "cordoned by a user", "maint's annotation, another manager", "maint's manager, no annotation"],
        &["spec.unschedulable"]),
    (GateId::Target, Nodes, &[], &["spec.taints", "spec.taints.0", "metadata.deletionTimestamp"]),
    (GateId::LonghornSystem, Nodes, &[], &["spec.unschedulable"]),
    (GateId::NetworkAgent, Nodes, &[], &["spec.taints", "spec.taints.0"]),
    (GateId::DisruptionBudgets, TargetPods, &[], &["metadata.deletionTimestamp"]),
    (GateId::Upgrades, UpgradePlans, &[], &["status.applying", "status.applying.0"]),
    // Kubernetes defines a default: one replica, a ready endpoint, a budget that covers nothing or is not computed yet.
    (GateId::CorednsReplicas, Deployments, &[], &["spec.replicas"]),
    (GateId::CorednsReplicas, EndpointSlices, &["a terminating pod still serves but does not count", "k3s#9274: stuck ContainerCreating after the restart"],
        &["endpoints.1.conditions", "endpoints.1.conditions.ready"]),
    (GateId::CorednsSpread, EndpointSlices, &[], &["endpoints.1.conditions", "endpoints.1.conditions.ready"]),
    (GateId::Replacements, WebhookEndpoints, &[], &["endpoints.0.conditions*", "endpoints.0.targetRef*"]),
    (GateId::Kured, PodDisruptionBudgets, &[], &["spec.selector", "metadata.namespace"]),
    (GateId::DisruptionBudgets, PodDisruptionBudgets, &[],
        &["spec.selector", "metadata.generation", "status.observedGeneration"]),
    (GateId::DisruptionBudgets, PodDisruptionBudgets, &["a finished pod elsewhere", "a finished pod here", "without /scale"],
        &["spec.minAvailable", "status.conditions*"]),
    (GateId::Workloads, PodDisruptionBudgets, &[],
        &["spec.selector", "metadata.generation", "status.observedGeneration"]),
    (GateId::Workloads, StatefulSets, &[], &["spec.replicas", "metadata.namespace"]),
    // A halt and kured's lock end when their entry is removed.
    (GateId::Control, ConfigMaps, &[], &["data", "data.halt"]),
    (GateId::Exclusive, DaemonSets, &[],
        &["metadata.annotations", "metadata.annotations.weave.works/kured-node-lock"]),
    (GateId::Exclusive, DaemonSets, &[],
        &["metadata.annotations.weave.works/kured-node-lock.locks.0", "metadata.annotations.weave.works/kured-node-lock.locks.1"]),
    (GateId::Kured, DaemonSets, &["a deleted node and a node in both slots", "single under concurrency 2", "under another key"],
        &["metadata.annotations*", "spec.template.spec.containers.0.args*"]),
    // Without a phase a Maintenance is Pending, and without a window it is a manual run.
    (GateId::Exclusive, Maintenances, &[], &["status", "status.phase"]),
    (GateId::Window, Maintenances, &[], &["status", "status.window", "status.window.opening"]),
    (GateId::Window, Maintenances, &["one failed", "one was Held and resumed by itself", "this node three times", "this node's run was cancelled"],
        &["status.phase", "status.heldAt"]),
    // A node without the role label does not run the control plane.
    (GateId::StaticPods, Nodes, &[], &["metadata.labels", "metadata.labels.node-role.kubernetes.io/control-plane"]),
    // Only a label, a selector or a container identifies the component.
    (GateId::Kured, DaemonSets, &[], &["spec.template.spec.containers", "spec.template.spec.containers.0"]),
    (GateId::Kured, KuredPods, &["a block and two warnings", "a second kured on the node", "pods of two templates"],
        &["spec.containers", "spec.containers.0", "spec.containers.0.args.6", "spec.nodeName", "metadata.namespace", "metadata.ownerReferences*"]),
    (GateId::DisruptionBudgets, DaemonSets, &[], &["spec.template.spec.containers*"]),
    (GateId::LonghornSystem, DaemonSets, &[], &["spec.template.spec.containers*"]),
    (GateId::Replacements, DaemonSets, &[], &["spec.template.spec.containers*"]),
    (GateId::NetworkAgent, DaemonSets, &[], &["spec.selector*"]),
    (GateId::CorednsReplicas, Services, &["a Service without slices", "a terminating pod still serves but does not count", "cordon-only, all on the target", "nothing remains", "scaled to zero: endpoints null", "two others are schedulable, one endpoint is still on the target"],
        &["metadata.labels*"]),
    (GateId::CorednsSpread, Services, &["three nodes, drained"], &["metadata.labels*"]),
    (GateId::Upgrades, Jobs, &[], &["metadata.labels"]),
    (GateId::Backups, TargetPods, &[], &["metadata.labels*"]),
    (GateId::Replacements, OtherPods, &[], &["metadata.labels*", "metadata.namespace"]),
    (GateId::Replacements, Leases, &[], &["metadata.namespace"]),
    // It is another pod then: with other labels, owners, volumes or constraints, elsewhere, or not Ready.
    (GateId::Kured, TargetPods, &[], &["metadata.labels*", "metadata.ownerReferences*", "status.conditions*"]),
    (GateId::CorednsSpread, DnsPods, &["the pod cannot move"], &["metadata.labels*", "spec.nodeSelector*"]),
    (GateId::LonghornSystem, TargetPods, &["a DaemonSet's volume", "a skipped pod's volume", "an ephemeral volume of a DaemonSet"],
        &["metadata.labels*", "metadata.namespace", "metadata.ownerReferences*", "spec.nodeName", "spec.volumes*"]),
    (GateId::DisruptionBudgets, TargetPods, &[],
        &["metadata.labels*", "metadata.ownerReferences*", "spec.affinity.*", "spec.volumes*", "status.conditions*"]),
    (GateId::DisruptionBudgets, TargetPods, &["a finished pod here", "stuck and finished, with kured"],
        &["spec.nodeName", "status.phase"]),
    (GateId::DisruptionBudgets, OtherPods, &[],
        &["metadata.creationTimestamp", "metadata.labels*", "metadata.namespace", "metadata.ownerReferences*", "spec.nodeName", "status.phase"]),
    (GateId::Workloads, TargetPods, &["a Longhorn volume", "a pod of a deleted DaemonSet", "all replicas", "its budget needs it", "one of three is sealed", "two beyond it"],
        &["metadata.labels*", "metadata.ownerReferences.0.*", "spec.tolerations*", "spec.volumes*", "status.conditions*"]),
    (GateId::Replacements, TargetPods, &[],
        &["metadata.labels*", "metadata.ownerReferences*", "spec.volumes*", "status.conditions*"]),
    (GateId::Databases, CnpgPods, &["two", "two strict-local"],
        &["metadata.namespace", "spec.nodeName", "spec.nodeSelector*", "spec.volumes*"]),
    // The volume is unbound, has no driver or can be mounted anywhere.
    (GateId::DisruptionBudgets, PersistentVolumes, &[], &["spec.claimRef", "spec.nodeAffinity*"]),
    (GateId::Workloads, PersistentVolumes, &[], &["spec.accessModes*", "spec.claimRef", "spec.csi*"]),
    (GateId::Replacements, PersistentVolumes, &[], &["spec.claimRef", "spec.csi*"]),
    // The ReplicaSet is not the pod's, has one replica, names no node or reports no failure.
    (GateId::Workloads, ReplicaSets, &[], &["metadata.uid", "spec.replicas", "spec.template*"]),
    (GateId::Replacements, ReplicaSets, &[],
        &["metadata.namespace", "spec.replicas", "status.readyReplicas", "status.conditions*"]),
    // The webhook does not intercept the request, or is not behind a Service.
    (GateId::Replacements, ValidatingWebhooks, &[],
        &["webhooks", "webhooks.0", "webhooks.0.clientConfig.service", "webhooks.0.rules*"]),
    (GateId::Replacements, MutatingWebhooks, &[],
        &["webhooks", "webhooks.0", "webhooks.0.clientConfig.service", "webhooks.0.rules*"]),
    (GateId::Replacements, Namespaces, &[], &["metadata.labels*"]),
    // The controller writes AbleToScale first in every sync, so it cannot be the only missing condition.
    (GateId::CorednsHpa, HorizontalPodAutoscalers, &["it computes and cannot write"], &["status.conditions.0"]),
    // Longhorn's maps are nullable, and without an entry there is no disk, instance or ticket.
    (GateId::LonghornSystem, LonghornNodes, &[], &["spec.disks", "spec.disks.default"]),
    (GateId::LonghornSystem, LonghornInstanceManagers, &[],
        &["status.instanceReplicas", "status.instanceReplicas.some-r-worker3"]),
    (GateId::LonghornSystem, LonghornInstanceManagers, &[],
        &["status.instanceEngines", "status.instanceEngines.pvc-a-e-0", "status.instanceEngines.pvc-z-e-0"]),
    (GateId::LonghornSystem, LonghornAttachments, &[],
        &["spec.attachmentTickets", "spec.attachmentTickets.csi-attacher-1", "spec.attachmentTickets.longhorn-api-1"]),
    (GateId::Backups, LonghornAttachments, &[],
        &["spec.attachmentTickets", "spec.attachmentTickets.backup-controller-1"]),
    // Older releases of Longhorn lack these fields, or they are optional and a prediction needs them.
    (GateId::LonghornSystem, LonghornNodes, &[],
        &["status.autoEvicting", "spec.disks.default.diskType", "status.diskStatus.default.storage*"]),
    (GateId::LonghornSystem, LonghornNodes, &["but not a disk"], &["status.diskStatus.default.diskUUID"]),
    (GateId::LonghornSystem, LonghornVolumes, &["a DaemonSet's volume", "a skipped pod's volume", "an ephemeral volume of a DaemonSet", "v2 without reuse or room"],
        &["spec.dataEngine", "status.kubernetesStatus*"]),
    (GateId::LonghornSystem, LonghornBackingImages, &[], &["spec.nodeSelector*", "spec.diskSelector*"]),
    // The backup is then as old as its snapshot, and warns as abandoned.
    (GateId::Backups, LonghornBackups, &["a new backup of an old snapshot"], &["metadata.creationTimestamp"]),
    // Unless they must agree, pod CIDRs are compared only if both objects have some and the IPAM mode is `kubernetes`.
    (GateId::NetworkAgent, Nodes, &["a foreign CIDR"], &["spec.podCIDRs"]),
    (GateId::NetworkAgent, CiliumNodes, &["a foreign CIDR"], &["spec.ipam.podCIDRs*"]),
    (GateId::NetworkAgent, CiliumConfig, &[], &["data", "data.ipam", "metadata.namespace"]),
    // The cluster's eviction strategy applies, or the migration has no target yet.
    (GateId::VirtualMachines, VirtualMachineInstances, &[],
        &["spec.evictionStrategy", "status.migrationState", "status.migrationState.targetNode"]),
];

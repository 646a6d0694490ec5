//! The exceptions to the rule that missing or unreadable data never unblocks a gate.

use super::Case;
use crate::api::GateId;
use crate::api::SourceId::{self, *};
use crate::gates::{GateSpec, spec_of};

/// A gate, a source that it only consults, and the gate that reports a problem with that source.
const REPORTED_ELSEWHERE: &[(GateId, SourceId, GateId)] = &[
    (GateId::Window, ConfigMaps, GateId::Control),
    (GateId::Kured, Nodes, GateId::NodesReady),
    (GateId::Kured, DaemonSets, GateId::Exclusive),
    (GateId::DisruptionBudgets, Nodes, GateId::NodesReady),
    (GateId::DisruptionBudgets, DaemonSets, GateId::Exclusive),
    (GateId::Workloads, DaemonSets, GateId::Exclusive),
    (GateId::Workloads, PodDisruptionBudgets, GateId::DisruptionBudgets),
    (GateId::Replacements, Nodes, GateId::NodesReady),
    (GateId::Upgrades, Nodes, GateId::NodesReady),
];

/// The gate that must block if the source becomes unreadable: it runs at the case's moment, and does not block yet.
pub(super) fn reporter(gate: GateId, source: SourceId, case: &Case) -> Option<&'static GateSpec> {
    let other = spec_of(REPORTED_ELSEWHERE.iter().find(|row| (row.0, row.1) == (gate, source))?.2)?;
    (other.applies_at(case.moment, &case.settings) && !case.evaluate(other).blocks()).then_some(other)
}

/// The declared sources that none of a gate's passing rows requires.
pub(super) const NOT_REQUIRED: &[(GateId, &[SourceId])] = &[
    (GateId::Window, &[ConfigMaps]),
    (GateId::Target, &[Maintenances, DaemonSets]),
    (GateId::Kured, &[Nodes, KuredAlerts, PodDisruptionBudgets]),
    (GateId::LonghornVolumes, &[VolumeAttachments, TargetPods, CnpgClusters, StatefulSets, PersistentVolumes]),
    (GateId::LonghornVolumes, &[OtherPods]),
    (GateId::LonghornSystem, &[DaemonSets]),
    (GateId::Attachments, &[LonghornVolumes, TargetPods, PersistentVolumes]),
    (GateId::DisruptionBudgets, &[Nodes, DaemonSets]),
    (GateId::Workloads, &[Nodes, PodDisruptionBudgets, PersistentVolumes]),
    (GateId::Workloads, &[ValidatingWebhooks, MutatingWebhooks, WebhookEndpoints, OtherPods]),
    (GateId::Workloads, &[VolumeServices, VolumeEndpoints, LoadBalancers, Jobs, Namespaces, DaemonPods]),
    (GateId::Workloads, &[KuredPods]),
    (GateId::Host, &[TargetPods]),
    (GateId::Replacements, &[PodDisruptionBudgets, WebhookServices, ReplicaSets, OtherPods]),
    (GateId::Databases, &[CnpgPlugins, DatabasePods, PersistentVolumes]),
    (GateId::Upgrades, &[Nodes]),
    (GateId::Gitops, &[Nodes, DaemonSets]),
];

/// A gate, a source, the rows (all if empty), and the patterns. A pattern is a path, or a prefix that ends with `*`. It
/// allows deletion and null, or only the mutation that follows it, as in `data.halt deleted`.
type Optional = (GateId, SourceId, &'static [&'static str], &'static [&'static str]);

/// The paths whose absence leaves a valid document with another meaning. An unused row or pattern fails the test, and so
/// does a pattern that allows a null that no row needs.
pub(super) const OPTIONAL: &[Optional] = &[
    // The API omits false, empty lists and unset times.
    (
        GateId::Exclusive,
        Nodes,
        &["an ignored control-plane node counts", "names the manager that cordoned it", "two of two"],
        &["spec.unschedulable"],
    ),
    (
        GateId::Target,
        Nodes,
        &[
            "another maint run",
            "cordoned by a user",
            "maint's annotation, another manager",
            "maint's manager, no annotation",
        ],
        &["spec.unschedulable"],
    ),
    (
        GateId::Target,
        Nodes,
        &["about to be deleted", "being deleted", "cordoned by the taint only", "shutting down"],
        &["spec.taints", "spec.taints.0 deleted", "metadata.deletionTimestamp"],
    ),
    (GateId::LonghornSystem, Nodes, &["it is cordoned"], &["spec.unschedulable"]),
    (
        GateId::NetworkAgent,
        Nodes,
        &["two workers fail in different ways and one is tolerated"],
        &["spec.taints", "spec.taints.0 deleted"],
    ),
    (
        GateId::DisruptionBudgets,
        TargetPods,
        &["stuck", "stuck and finished, with kured"],
        &["metadata.deletionTimestamp"],
    ),
    (
        GateId::Upgrades,
        UpgradePlans,
        &["a Job failed and the plan is stuck", "a plan is upgrading another node", "a plan is upgrading the target"],
        &["status.applying", "status.applying.0 deleted"],
    ),
    // Kubernetes defines a default: one replica, a ready endpoint, a budget that covers nothing or is not computed yet.
    (GateId::CorednsReplicas, Deployments, &["k8s-snap#2646: pods of the old template are left"], &["spec.replicas"]),
    (
        GateId::CorednsReplicas,
        EndpointSlices,
        &[
            "a terminating pod still serves but does not count",
            "an unready endpoint",
            "k3s#9274: stuck ContainerCreating after the restart",
        ],
        &["endpoints.1.conditions", "endpoints.1.conditions.ready"],
    ),
    (
        GateId::CorednsSpread,
        EndpointSlices,
        &["k3s#9274: one node after the return"],
        &["endpoints.1.conditions", "endpoints.1.conditions.ready"],
    ),
    (GateId::Replacements, WebhookEndpoints, &[], &["endpoints.0.conditions*", "endpoints.0.targetRef*"]),
    (
        GateId::Kured,
        PodDisruptionBudgets,
        &["DNS has a budget", "a second replica is Pending"],
        &["spec.selector", "metadata.namespace"],
    ),
    (
        GateId::DisruptionBudgets,
        PodDisruptionBudgets,
        &[],
        &["spec.selector", "metadata.generation", "status.observedGeneration"],
    ),
    (
        GateId::DisruptionBudgets,
        PodDisruptionBudgets,
        &["a finished pod elsewhere", "a finished pod here", "without /scale"],
        &["spec.minAvailable", "status.conditions*"],
    ),
    (
        GateId::Workloads,
        PodDisruptionBudgets,
        &["its budget needs it", "two beyond it"],
        &["spec.selector", "metadata.generation", "status.observedGeneration"],
    ),
    (GateId::Workloads, PodDisruptionBudgets, &["its budget needs it"], &["metadata.namespace"]),
    (GateId::Workloads, StatefulSets, &["one of three is sealed"], &["spec.replicas", "metadata.namespace"]),
    // The pod does not work, or the acceptance is of another DaemonSet.
    (
        GateId::Workloads,
        TargetPods,
        &["the last pod of an accepted DaemonSet"],
        &["status.conditions", "status.conditions* deleted"],
    ),
    (GateId::Workloads, DaemonSets, &["the last pod of an accepted DaemonSet"], &["metadata.namespace"]),
    // A halt and kured's lock end when their entry is removed.
    (
        GateId::Control,
        ConfigMaps,
        &["halted", "halted until later", "the configured namespace"],
        &["data", "data.halt deleted"],
    ),
    (
        GateId::Exclusive,
        DaemonSets,
        &[
            "kured dropped the entry's owner",
            "multi: another one",
            "multi: the target and another one",
            "the lock of a second kured",
        ],
        &["metadata.annotations", "metadata.annotations.weave.works/kured-node-lock deleted"],
    ),
    (
        GateId::Exclusive,
        DaemonSets,
        &["kured dropped the entry's owner", "multi: another one", "multi: the target and another one"],
        &[
            "metadata.annotations.weave.works/kured-node-lock.locks.0 deleted",
            "metadata.annotations.weave.works/kured-node-lock.locks.1 deleted",
        ],
    ),
    (
        GateId::Kured,
        DaemonSets,
        &["a deleted node and a node in both slots", "single under concurrency 2", "under another key"],
        &[
            "metadata.annotations*",
            "spec.template.spec.containers.0.args",
            "spec.template.spec.containers.0.args* deleted",
        ],
    ),
    // kured drops the owner of an entry when it rewrites the lock. Before settle, such an entry is left to `exclusive`.
    (
        GateId::Kured,
        DaemonSets,
        &["the entry of a deleted Maintenance", "the entry of another Maintenance"],
        &[
            "metadata.annotations.weave.works/kured-node-lock.maint*",
            "metadata.annotations.weave.works/kured-node-lock.maint* retyped",
        ],
    ),
    // Before settle, an unreadable lock is left to `exclusive`, which already blocks in these rows.
    (
        GateId::Kured,
        DaemonSets,
        &[
            "a deleted node and a node in both slots",
            "single under concurrency 2",
            "the entry of a deleted Maintenance",
            "the entry of another Maintenance",
        ],
        &[
            "metadata.annotations.weave.works/kured-node-lock.nodeID",
            "metadata.annotations.weave.works/kured-node-lock.* retyped",
        ],
    ),
    // Without a phase a Maintenance is Pending, and without a window it is a manual run.
    (
        GateId::Exclusive,
        Maintenances,
        &[
            "a phase of a later version is in flight",
            "held is in flight",
            "in flight",
            "in flight on a node that is gone, ignored or not",
        ],
        &["status", "status.phase"],
    ),
    (GateId::Window, Maintenances, &[], &["status", "status.window", "status.window.opening"]),
    (
        GateId::Window,
        Maintenances,
        &["one failed", "one was Held and resumed by itself", "this node three times", "this node's run was cancelled"],
        &["status.phase", "status.heldAt"],
    ),
    (GateId::Window, Maintenances, &["a pod left its data in one, and is back"], &["status.dataLeftAt"]),
    // A node without the role label does not run the control plane.
    (
        GateId::StaticPods,
        Nodes,
        &["another node's is missing", "the target's is missing"],
        &["metadata.labels", "metadata.labels.node-role.kubernetes.io/control-plane deleted"],
    ),
    (
        GateId::NetworkAgent,
        Nodes,
        &["the run does not settle"],
        &["metadata.labels", "metadata.labels.node-role.kubernetes.io/control-plane deleted"],
    ),
    // Only a label, a selector or a container identifies the component.
    (GateId::Kured, DaemonSets, &[], &["spec.template.spec.containers", "spec.template.spec.containers.0 deleted"]),
    (
        GateId::Kured,
        KuredPods,
        &["a block and two warnings", "a second kured on the node", "pods of two templates"],
        &[
            "spec.containers",
            "spec.containers.0 deleted",
            "spec.containers.0.args.6 deleted",
            "spec.nodeName",
            "metadata.namespace",
            "metadata.ownerReferences*",
        ],
    ),
    (
        GateId::DisruptionBudgets,
        DaemonSets,
        &["stuck and finished, with kured"],
        &["spec.template.spec.containers", "spec.template.spec.containers* deleted"],
    ),
    (
        GateId::LonghornSystem,
        DaemonSets,
        &["the target lacks the engine image"],
        &["spec.template.spec.containers", "spec.template.spec.containers* deleted"],
    ),
    (
        GateId::Replacements,
        DaemonSets,
        &["found by its socket", "the volume's engine image"],
        &["spec.template.spec.containers*"],
    ),
    (GateId::NetworkAgent, DaemonSets, &[], &["spec.selector*"]),
    (
        GateId::CorednsReplicas,
        Services,
        &[
            "a Service without slices",
            "a terminating pod still serves but does not count",
            "cordon-only, all on the target",
            "nothing remains",
            "scaled to zero: endpoints null",
            "two others are schedulable, one endpoint is still on the target",
        ],
        &["metadata.labels", "metadata.labels* deleted"],
    ),
    (GateId::CorednsSpread, Services, &["three nodes, drained"], &["metadata.labels", "metadata.labels* deleted"]),
    (
        GateId::Upgrades,
        Jobs,
        &[
            "a Job that its plan does not list",
            "a plan of the same name in another namespace does not own the Job",
            "the Job of a plan that is gone",
        ],
        &["metadata.labels"],
    ),
    (
        GateId::Upgrades,
        Jobs,
        &["the completed Job of a plan that cordons"],
        &["metadata.labels", "metadata.labels* deleted", "metadata.namespace"],
    ),
    (GateId::Upgrades, UpgradePlans, &["the completed Job of a plan that cordons"], &["metadata.namespace"]),
    (GateId::Backups, TargetPods, &[], &["metadata.labels", "metadata.labels* deleted"]),
    (
        GateId::Replacements,
        OtherPods,
        &["no attacher"],
        &["metadata.labels", "metadata.labels* deleted", "metadata.namespace"],
    ),
    (GateId::Replacements, Leases, &[], &["metadata.namespace"]),
    // It is another pod then: with other labels, owners, volumes or constraints, elsewhere, or not Ready.
    (
        GateId::Kured,
        TargetPods,
        &["DNS has a budget", "a second replica is Pending", "no toleration"],
        &[
            "metadata.labels",
            "metadata.labels* deleted",
            "metadata.ownerReferences*",
            "status.conditions",
            "status.conditions* deleted",
        ],
    ),
    (
        GateId::CorednsSpread,
        DnsPods,
        &["the pod cannot move"],
        &["metadata.labels", "metadata.labels* deleted", "spec.nodeSelector", "spec.nodeSelector* deleted"],
    ),
    (
        GateId::LonghornSystem,
        TargetPods,
        &["a DaemonSet's volume", "a skipped pod's volume", "an ephemeral volume of a DaemonSet"],
        &[
            "metadata.labels",
            "metadata.labels* deleted",
            "metadata.namespace",
            "metadata.ownerReferences*",
            "spec.nodeName",
            "spec.volumes*",
        ],
    ),
    (
        GateId::DisruptionBudgets,
        TargetPods,
        &[],
        &[
            "metadata.labels",
            "metadata.labels* deleted",
            "metadata.ownerReferences*",
            "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms.0.matchExpressions\
         ",
            "spec.affinity.* deleted",
            "spec.volumes*",
            "status.conditions",
            "status.conditions* deleted",
        ],
    ),
    (
        GateId::DisruptionBudgets,
        TargetPods,
        &["a finished pod here", "stuck and finished, with kured"],
        &["spec.nodeName", "status.phase"],
    ),
    (
        GateId::DisruptionBudgets,
        OtherPods,
        &["a failing pod elsewhere", "a finished pod elsewhere", "failing", "without a standby"],
        &[
            "metadata.creationTimestamp",
            "metadata.labels",
            "metadata.labels* deleted",
            "metadata.namespace",
            "metadata.ownerReferences*",
            "spec.nodeName",
            "status.phase",
        ],
    ),
    (
        GateId::Workloads,
        TargetPods,
        &[
            "a Longhorn volume",
            "a pod of a deleted DaemonSet",
            "all replicas",
            "its budget needs it",
            "one of three is sealed",
            "two beyond it",
        ],
        &[
            "metadata.labels",
            "metadata.labels* deleted",
            "metadata.ownerReferences.0.*",
            "spec.tolerations",
            "spec.tolerations* deleted",
            "spec.volumes*",
            "status.conditions",
            "status.conditions* deleted",
        ],
    ),
    (
        GateId::Replacements,
        TargetPods,
        &[],
        &[
            "metadata.labels",
            "metadata.labels* deleted",
            "metadata.ownerReferences*",
            "spec.volumes*",
            "status.conditions",
            "status.conditions* deleted",
        ],
    ),
    (
        GateId::Databases,
        CnpgPods,
        &["two", "two strict-local"],
        &["metadata.namespace", "spec.nodeName", "spec.nodeSelector", "spec.nodeSelector* deleted", "spec.volumes*"],
    ),
    // The volume is unbound, has no driver or can be mounted anywhere.
    (
        GateId::DisruptionBudgets,
        PersistentVolumes,
        &["a pinned StatefulSet", "two local volumes"],
        &["spec.claimRef", "spec.nodeAffinity*"],
    ),
    (
        GateId::Workloads,
        PersistentVolumes,
        &["a Longhorn volume"],
        &["spec.accessModes", "spec.accessModes* deleted", "spec.claimRef", "spec.csi*"],
    ),
    (GateId::Replacements, PersistentVolumes, &[], &["spec.claimRef", "spec.csi*"]),
    // The ReplicaSet is not the pod's, has one replica, names no node or reports no failure.
    (
        GateId::Workloads,
        ReplicaSets,
        &["a Longhorn volume", "all replicas"],
        &["metadata.uid", "spec.replicas", "spec.template*"],
    ),
    (
        GateId::Replacements,
        ReplicaSets,
        &["Pod Security", "a quota and the last replica"],
        &[
            "metadata.namespace",
            "spec.replicas",
            "status.readyReplicas",
            "status.conditions",
            "status.conditions* deleted",
        ],
    ),
    // The webhook does not intercept the request, or is not behind a Service.
    (
        GateId::Replacements,
        ValidatingWebhooks,
        &[],
        &["webhooks", "webhooks.0 deleted", "webhooks.0.clientConfig.service", "webhooks.0.rules*"],
    ),
    (
        GateId::Replacements,
        MutatingWebhooks,
        &["mutating"],
        &["webhooks", "webhooks.0 deleted", "webhooks.0.clientConfig.service", "webhooks.0.rules*"],
    ),
    (GateId::Replacements, Namespaces, &["a labeled namespace"], &["metadata.labels", "metadata.labels* deleted"]),
    // The controller writes AbleToScale first in every sync, so it cannot be the only missing condition.
    (GateId::CorednsHpa, HorizontalPodAutoscalers, &["it computes and cannot write"], &["status.conditions.0 deleted"]),
    // Longhorn's maps are nullable, and without an entry there is no disk, instance or ticket.
    (
        GateId::LonghornSystem,
        LonghornNodes,
        &[
            "a disk is being emptied",
            "another node's disk is not Ready",
            "settle: the target's disk did not come back",
            "settle: the target's disk takes no replica",
        ],
        &["spec.disks", "spec.disks.default deleted"],
    ),
    (
        GateId::LonghornSystem,
        LonghornInstanceManagers,
        &["a stopped one that holds instances, beside one that runs"],
        &["status.instanceReplicas", "status.instanceReplicas.some-r-worker3 deleted"],
    ),
    (
        GateId::LonghornSystem,
        LonghornInstanceManagers,
        &[
            "it lists an engine of a detached volume",
            "it lists an engine of a volume that is attached elsewhere",
            "it lists an engine that does not exist",
        ],
        &[
            "status.instanceEngines",
            "status.instanceEngines.pvc-a-e-0 deleted",
            "status.instanceEngines.pvc-z-e-0 deleted",
        ],
    ),
    (
        GateId::LonghornSystem,
        LonghornAttachments,
        &["attached by hand", "it is stopped although pods need it"],
        &[
            "spec.attachmentTickets",
            "spec.attachmentTickets.csi-attacher-1 deleted",
            "spec.attachmentTickets.longhorn-api-1 deleted",
        ],
    ),
    (
        GateId::Backups,
        LonghornAttachments,
        &["a detached volume is backed up from here"],
        &["spec.attachmentTickets", "spec.attachmentTickets.backup-controller-1 deleted"],
    ),
    // Older releases of Longhorn lack these fields, or they are optional and a prediction needs them.
    (
        GateId::LonghornSystem,
        LonghornNodes,
        &[
            "a higher minimum",
            "a policy empties a node by itself",
            "it has a block disk",
            "it has room for one of two volumes",
            "the data would fill it",
            "v2 without reuse or room",
        ],
        &["status.autoEvicting", "spec.disks.default.diskType", "status.diskStatus.default.storage*"],
    ),
    (GateId::LonghornSystem, LonghornNodes, &["but not a disk"], &["status.diskStatus.default.diskUUID"]),
    (
        GateId::LonghornSystem,
        LonghornVolumes,
        &[
            "a DaemonSet's volume",
            "a skipped pod's volume",
            "an ephemeral volume of a DaemonSet",
            "v2 without reuse or room",
        ],
        &["spec.dataEngine", "status.kubernetesStatus*"],
    ),
    (
        GateId::LonghornSystem,
        LonghornBackingImages,
        &["a disk tag of the backing image", "a node tag of the backing image"],
        &["spec.nodeSelector", "spec.nodeSelector* deleted", "spec.diskSelector", "spec.diskSelector* deleted"],
    ),
    // The backup is then as old as its snapshot, and warns as abandoned.
    (GateId::Backups, LonghornBackups, &["a new backup of an old snapshot"], &["metadata.creationTimestamp"]),
    // Unless they must agree, pod CIDRs are compared only if both objects have some and the IPAM mode is `kubernetes`.
    (GateId::NetworkAgent, Nodes, &["a foreign CIDR"], &["spec.podCIDRs"]),
    (GateId::NetworkAgent, CiliumNodes, &["a foreign CIDR"], &["spec.ipam.podCIDRs", "spec.ipam.podCIDRs* deleted"]),
    (GateId::NetworkAgent, CiliumConfig, &["a foreign CIDR"], &["data", "data.ipam deleted", "metadata.namespace"]),
    // The cluster's eviction strategy applies, or the migration has no target yet.
    (
        GateId::VirtualMachines,
        VirtualMachineInstances,
        &[],
        &["spec.evictionStrategy", "status.migrationState", "status.migrationState.targetNode"],
    ),
    // The pod has no imported image, host path, emptyDir or attached volume, or its node lacks that image or the taint.
    (
        GateId::Workloads,
        TargetPods,
        &["an image on one node"],
        &["spec.containers.0.image", "spec.containers.0.imagePullPolicy"],
    ),
    (GateId::Workloads, TargetPods, &["a host path"], &["spec.containers*"]),
    (
        GateId::Workloads,
        TargetPods,
        &["a host path", "a later taint", "a shared claim", "only an emptyDir"],
        &["spec.volumes*"],
    ),
    (
        GateId::Workloads,
        Nodes,
        &["an image on one node"],
        &["status.images.0.names", "status.images.0.names.0 deleted"],
    ),
    (GateId::Workloads, Nodes, &["a later taint"], &["spec.taints", "spec.taints.0 deleted"]),
    // The object that is being deleted is not the pod's.
    (
        GateId::Workloads,
        TargetPods,
        &["a deleted claim", "a deleted volume", "a claim deleted during a cordon-only run"],
        &["spec.volumes*"],
    ),
    (GateId::Workloads, TargetPods, &["a deleted controller"], &["metadata.ownerReferences.0.*"]),
    (GateId::Workloads, PersistentVolumes, &["a deleted volume", "a shared claim"], &["spec.claimRef"]),
    (GateId::Workloads, ReplicaSets, &["a deleted controller"], &["metadata.uid"]),
];

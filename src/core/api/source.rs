//! The ids of what maint reads.

use super::Moment;
use super::gate::names;

names! {
    /// One row of the source table: a kind, or one part of a kind, that gates read.
    SourceId, "source", {
        /// Core Nodes.
        Nodes = "nodes",
        /// Leases in `kube-node-lease` (the kubelets' heartbeats) and `kube-system` (is the controller manager alive?).
        Leases = "leases",
        /// DaemonSets: kured and its lock annotation.
        DaemonSets = "daemon-sets",
        /// Services in the DNS namespace.
        Services = "services",
        /// EndpointSlices of the DNS namespace and of `default` (Service `kubernetes`).
        EndpointSlices = "endpoint-slices",
        /// Pods in the DNS namespace.
        DnsPods = "dns-pods",
        /// All pods of the node that is asked about; of all nodes where none is named.
        TargetPods = "target-pods",
        /// The pods that act on nodes. Only a run asks.
        ActionPods = "action-pods",
        /// The pods of the canary. Only a run with a canary asks.
        CanaryPods = "canary-pods",
        /// Pods of all namespaces that no node was found for: why a replacement does not come. Only a drain asks.
        UnscheduledPods = "unscheduled-pods",
        /// maint's own pods. Only a run asks.
        OwnPods = "own-pods",
        /// The pods that run kured, on all nodes.
        KuredPods = "kured-pods",
        /// Deployments in the DNS namespace.
        Deployments = "deployments",
        /// StatefulSets of all namespaces: a drain takes their pods one at a time. Only a run asks.
        StatefulSets = "stateful-sets",
        /// ReplicaSets of all namespaces: how many pods a workload keeps without those of a node.
        ReplicaSets = "replica-sets",
        /// HorizontalPodAutoscalers in the DNS namespace.
        HorizontalPodAutoscalers = "horizontal-pod-autoscalers",
        /// PodDisruptionBudgets of all namespaces.
        PodDisruptionBudgets = "pod-disruption-budgets",
        /// `volumes.longhorn.io`.
        LonghornVolumes = "longhorn-volumes",
        /// `replicas.longhorn.io`.
        LonghornReplicas = "longhorn-replicas",
        /// `engines.longhorn.io`.
        LonghornEngines = "longhorn-engines",
        /// `settings.longhorn.io`.
        LonghornSettings = "longhorn-settings",
        /// `nodes.longhorn.io`.
        LonghornNodes = "longhorn-nodes",
        /// `instancemanagers.longhorn.io`.
        LonghornInstanceManagers = "longhorn-instance-managers",
        /// `volumeattachments.longhorn.io`, not those of `storage.k8s.io`.
        LonghornAttachments = "longhorn-attachments",
        /// `clusters.postgresql.cnpg.io`.
        CnpgClusters = "cnpg-clusters",
        /// The pods of CloudNativePG, on all nodes. Read only where there is a cluster.
        CnpgPods = "cnpg-pods",
        /// PersistentVolumes. Read only where a pod of the target has a claim.
        PersistentVolumes = "persistent-volumes",
        /// ValidatingWebhookConfigurations.
        ValidatingWebhooks = "validating-webhooks",
        /// MutatingWebhookConfigurations.
        MutatingWebhooks = "mutating-webhooks",
        /// EndpointSlices of webhooks that fail closed and may run on the target.
        WebhookEndpoints = "webhook-endpoints",
        /// Pods of all nodes, as far as room or an identity provider is in question.
        OtherPods = "other-pods",
        /// The pods of the databases that the settings name by label.
        DatabasePods = "database-pods",
        /// The static pods of all nodes; in a large cluster, those of the control plane.
        StaticPods = "static-pods",
        /// The static pods of the control plane.
        ControlPlanePods = "control-plane-pods",
        /// The pods of the workloads that a run affects, on all nodes.
        WorkloadPods = "workload-pods",
        /// The pods that network agents (Cilium, Calico, flannel ...) run in, on all nodes.
        NetworkAgentPods = "network-agent-pods",
        /// `ciliumnodes.cilium.io`: pod CIDRs of Cilium's agents.
        CiliumNodes = "cilium-nodes",
        /// `plans.upgrade.cattle.io`: what system-upgrade-controller does to nodes.
        UpgradePlans = "upgrade-plans",
        /// Jobs of all namespaces: those that upgrade nodes and install charts.
        Jobs = "jobs",
        /// `kustomizations.kustomize.toolkit.fluxcd.io`.
        FluxKustomizations = "flux-kustomizations",
        /// `helmreleases.helm.toolkit.fluxcd.io`.
        FluxHelmReleases = "flux-helm-releases",
        /// `backups.velero.io`.
        VeleroBackups = "velero-backups",
        /// `restores.velero.io`.
        VeleroRestores = "velero-restores",
        /// `backups.longhorn.io`.
        LonghornBackups = "longhorn-backups",
        /// `systembackups.longhorn.io`.
        LonghornSystemBackups = "longhorn-system-backups",
        /// `systemrestores.longhorn.io`.
        LonghornSystemRestores = "longhorn-system-restores",
        /// `backups.postgresql.cnpg.io`.
        CnpgBackups = "cnpg-backups",
        /// `virtualmachineinstances.kubevirt.io`.
        VirtualMachineInstances = "virtual-machine-instances",
        /// `virtualmachineinstancemigrations.kubevirt.io`.
        VirtualMachineMigrations = "virtual-machine-migrations",
        /// `kubevirts.kubevirt.io`: the configuration of KubeVirt.
        KubeVirts = "kubevirts",
        /// VolumeAttachments of `storage.k8s.io`.
        VolumeAttachments = "volume-attachments",
        /// ConfigMaps in maint's namespace: halt and state.
        ConfigMaps = "config-maps",
        /// Our own records.
        Maintenances = "maintenances",
        /// Our own reports: post-checks among them.
        MaintenanceReports = "maintenance-reports",
        /// `/readyz` of each expected API server, asked at its own address. Live only.
        ApiServers = "api-servers",
        /// The matrix of API servers and kubelets. Live only.
        Matrix = "matrix",
        /// The alerts that fire, by the word of an Alertmanager or a Prometheus. Live only.
        Alerts = "alerts",
        /// The answers of the custom gates of moment `start`.
        CustomAtStart = "custom-at-start",
        /// The answers of the custom gates of moment `handover`.
        CustomAtHandover = "custom-at-handover",
        /// The answers of the custom gates of moment `verify`.
        CustomAtVerify = "custom-at-verify",
        /// The answers of the custom gates of moment `settle`.
        CustomAtSettle = "custom-at-settle",
    }
}

impl SourceId {
    /// The answers of the custom gates of a moment; none where those are never asked.
    #[must_use]
    pub const fn custom_at(moment: Moment) -> Option<Self> {
        match moment {
            Moment::Start => Some(Self::CustomAtStart),
            Moment::Handover => Some(Self::CustomAtHandover),
            Moment::Verify => Some(Self::CustomAtVerify),
            Moment::Settle => Some(Self::CustomAtSettle),
            Moment::Cordoned => None,
        }
    }
}

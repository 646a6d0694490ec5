//! The IDs of the sources that maint reads.

use super::Moment;
use super::gate::names;

/// Passes the sources that are Kubernetes lists to a callback macro, in the order of output and of API requests.
///
/// A row is `Variant = "id", field: Type, CONST, live, dump;`:
/// - `field` is the field of `Facts`, and `Type` is its item type as a path inside `facts`.
/// - `Type::CONST` is the `SourceSpec`.
/// - `live` is a variant of `facts::LiveRead`, and `dump` is a variant of `facts::InDump`.
macro_rules! source_table {
    ($callback:ident) => { $callback! {
        /// Core Nodes.
        Nodes = "nodes", nodes: Node, SPEC, Direct, Required;
        /// Leases in `kube-node-lease` (kubelet heartbeats) and `kube-system` (controller manager liveness).
        Leases = "leases", leases: Lease, SPEC, Direct, Required;
        /// DaemonSets: kured and its lock annotation.
        DaemonSets = "daemon-sets", daemon_sets: DaemonSet, SPEC, Direct, Required;
        /// Services in the DNS namespace.
        Services = "services", services: Service, SPEC, Direct, Required;
        /// EndpointSlices of the DNS namespace and of `default` (Service `kubernetes`).
        EndpointSlices = "endpoint-slices", endpoint_slices: EndpointSlice, SPEC, Direct, Required;
        /// Pods in the DNS namespace.
        DnsPods = "dns-pods", dns_pods: Pod, SPEC, Direct, Required;
        /// All pods on the target node, or on all nodes if there is no target.
        TargetPods = "target-pods", target_pods: Pod, ON_TARGET, Direct, Required;
        /// Action pods. Read only during a run.
        ActionPods = "action-pods", action_pods: Pod, ACTIONS, Direct, Never;
        /// Canary pods. Read only during a run with a canary.
        CanaryPods = "canary-pods", canary_pods: CanaryPod, SPEC, Direct, Never;
        /// The Jobs of hooks. Read only while one may run.
        HookJobs = "hook-jobs", hook_jobs: Job, HOOKS, Direct, Never;
        /// The pods of those Jobs.
        HookPods = "hook-pods", hook_pods: Pod, HOOKS, Direct, Never;
        /// Unscheduled pods in all namespaces, which explain missing replacements. Read only during a drain.
        UnscheduledPods = "unscheduled-pods", unscheduled_pods: Pod, UNSCHEDULED, Direct, Never;
        /// maint's own pods. Read only during a run.
        OwnPods = "own-pods", own_pods: Pod, OWN, Direct, Never;
        /// The NetworkPolicies of maint's namespace. Read only while no replica leads.
        NetworkPolicies = "network-policies", network_policies: NetworkPolicy, SPEC, Direct, Never;
        /// The pods that run kured, on all nodes.
        KuredPods = "kured-pods", kured_pods: KuredPod, SPEC, Dependent, Required;
        /// Deployments in the DNS namespace.
        Deployments = "deployments", deployments: Deployment, SPEC, Direct, Required;
        /// StatefulSets in all namespaces, whose pods are evicted one at a time. Read only during a run.
        StatefulSets = "stateful-sets", stateful_sets: StatefulSet, SPEC, Direct, Required;
        /// ReplicaSets in all namespaces, used to count the pods that a workload has on other nodes.
        ReplicaSets = "replica-sets", replica_sets: ReplicaSet, SPEC, Direct, Required;
        /// HorizontalPodAutoscalers in the DNS namespace.
        HorizontalPodAutoscalers = "horizontal-pod-autoscalers", horizontal_pod_autoscalers: HorizontalPodAutoscaler, SPEC, Direct, Required;
        /// PodDisruptionBudgets of all namespaces.
        PodDisruptionBudgets = "pod-disruption-budgets", pod_disruption_budgets: PodDisruptionBudget, SPEC, Direct, Required;
        /// `volumes.longhorn.io`.
        LonghornVolumes = "longhorn-volumes", longhorn_volumes: longhorn::Volume, SPEC, Direct, Required;
        /// `replicas.longhorn.io`.
        LonghornReplicas = "longhorn-replicas", longhorn_replicas: longhorn::Replica, SPEC, Direct, Required;
        /// `engines.longhorn.io`.
        LonghornEngines = "longhorn-engines", longhorn_engines: longhorn::Engine, SPEC, Direct, Required;
        /// `settings.longhorn.io`.
        LonghornSettings = "longhorn-settings", longhorn_settings: longhorn::Setting, SPEC, Direct, Required;
        /// `nodes.longhorn.io`.
        LonghornNodes = "longhorn-nodes", longhorn_nodes: longhorn::Node, SPEC, Direct, Required;
        /// `instancemanagers.longhorn.io`.
        LonghornInstanceManagers = "longhorn-instance-managers", longhorn_instance_managers: longhorn::InstanceManager, SPEC, Direct, Required;
        /// `volumeattachments.longhorn.io`, not those of `storage.k8s.io`.
        LonghornAttachments = "longhorn-attachments", longhorn_attachments: longhorn::Attachment, SPEC, Direct, Required;
        /// `backingimages.longhorn.io`. Read only if a volume has a backing image.
        LonghornBackingImages = "longhorn-backing-images", longhorn_backing_images: longhorn::BackingImage, SPEC, FollowUp, Optional;
        /// `engineimages.longhorn.io`. Read only if a volume does not run the default engine image.
        LonghornEngineImages = "longhorn-engine-images", longhorn_engine_images: longhorn::EngineImage, SPEC, FollowUp, Optional;
        /// `instancemanagerupgrades.longhorn.io`. Read only if an instance manager has data engine v2.
        LonghornUpgrades = "longhorn-upgrades", longhorn_upgrades: longhorn::InstanceManagerUpgrade, SPEC, FollowUp, Optional;
        /// `clusters.postgresql.cnpg.io`.
        CnpgClusters = "cnpg-clusters", cnpg_clusters: cnpg::Cluster, SPEC, Direct, Required;
        /// CloudNativePG pods on all nodes. Read only if a CloudNativePG cluster exists.
        CnpgPods = "cnpg-pods", cnpg_pods: Pod, CNPG, Dependent, Required;
        /// The ReplicaSets of the CloudNativePG operator. Read only if a CloudNativePG cluster exists.
        CnpgOperators = "cnpg-operators", cnpg_operators: ReplicaSet, CNPG_OPERATORS, FollowUp, Required;
        /// The pods of that operator. Read only while none is Ready.
        CnpgOperatorPods = "cnpg-operator-pods", cnpg_operator_pods: Pod, CNPG_OPERATORS, FollowUp, Optional;
        /// The EndpointSlices of CloudNativePG's plugins. Read only if a CloudNativePG cluster uses a plugin.
        CnpgPlugins = "cnpg-plugins", cnpg_plugins: EndpointSlice, OF_CNPG_PLUGINS, FollowUp, Optional;
        /// PersistentVolumes. Read only if a request examines its host, a pod on the target has a claim or may serve
        /// one, a CSI plugin lacks pods, or a Longhorn volume is read-only.
        PersistentVolumes = "persistent-volumes", persistent_volumes: PersistentVolume, SPEC, FollowUp, Required;
        /// PersistentVolumeClaims. Read only if a pod on the target has one.
        PersistentVolumeClaims = "persistent-volume-claims", persistent_volume_claims: PersistentVolumeClaim, SPEC, FollowUp, Optional;
        /// ValidatingWebhookConfigurations.
        ValidatingWebhooks = "validating-webhooks", validating_webhooks: Webhooks, SPEC, Direct, Required;
        /// MutatingWebhookConfigurations.
        MutatingWebhooks = "mutating-webhooks", mutating_webhooks: Webhooks, MUTATING, Direct, Required;
        /// EndpointSlices of webhooks that fail closed and intercept pods, or that matter and may run on the target.
        WebhookEndpoints = "webhook-endpoints", webhook_endpoints: EndpointSlice, OF_WEBHOOKS, FollowUp, Required;
        /// Services in the namespaces of webhooks that can affect a drain or a shutdown.
        WebhookServices = "webhook-services", webhook_services: Service, OF_WEBHOOKS, FollowUp, Optional;
        /// Services in all namespaces. Read only if there are network volumes, whose servers they may select.
        VolumeServices = "volume-services", volume_services: Service, OF_VOLUMES, FollowUp, Optional;
        /// Services in all namespaces, for the addresses of load balancers. Only a small cluster reads them.
        LoadBalancers = "load-balancers", load_balancers: Service, LOAD_BALANCERS, FollowUp, Optional;
        /// The EndpointSlices of Services without a selector. Read only if there are network volumes.
        VolumeEndpoints = "volume-endpoints", volume_endpoints: EndpointSlice, OF_VOLUMES, FollowUp, Optional;
        /// Namespaces. Read only if a pod on the target would be replaced, or a webhook for pods selects them by label.
        Namespaces = "namespaces", namespaces: Namespace, SPEC, FollowUp, Optional;
        /// The pods of DaemonSets that have fewer Ready pods than desired.
        DaemonPods = "daemon-pods", daemon_pods: Pod, DAEMONS, FollowUp, Required;
        /// Pods on all nodes, as needed to check capacity and identity providers.
        OtherPods = "other-pods", other_pods: Pod, OTHERS, FollowUp, Required;
        /// The pods selected by `[[databases]]`.
        DatabasePods = "database-pods", database_pods: Pod, DATABASES, FollowUp, Required;
        /// The static pods of all nodes; in a large cluster, those of the control plane.
        StaticPods = "static-pods", static_pods: MirrorPod, SPEC, FollowUp, Required;
        /// The static pods of the control plane.
        ControlPlanePods = "control-plane-pods", control_plane_pods: MirrorPod, CONTROL_PLANE, FollowUp, Required;
        /// The pods of the workloads that a run affects, on all nodes. In a small cluster, all pods.
        WorkloadPods = "workload-pods", workload_pods: Pod, WORKLOADS, FollowUp, Required;
        /// Deployments in the namespaces of those pods that are not Ready. Only the post-check reads them.
        WorkloadDeployments = "workload-deployments", workload_deployments: Deployment, OF_WORKLOADS,
            FollowUp, Optional;
        /// Deployments in the namespaces of those that were rolled back and have no replica. Read with the ReplicaSets.
        RolledBackDeployments = "rolled-back-deployments", rolled_back_deployments: Deployment, OF_ROLLBACKS,
            FollowUp, Optional;
        /// Pods in the namespaces of workloads whose replicas a drain counts. Read only during a drain.
        ReplicaPods = "replica-pods", replica_pods: Pod, REPLICAS, FollowUp, Never;
        /// Deployments in the namespaces of the target's pods. Read only for pods that a rule asks to surge.
        SurgeDeployments = "surge-deployments", surge_deployments: Deployment, OF_SURGES, FollowUp, Optional;
        /// Services in the same namespaces.
        SurgeServices = "surge-services", surge_services: Service, OF_SURGES, FollowUp, Optional;
        /// ReplicationControllers in the same namespaces, which could adopt a released pod.
        ReplicationControllers = "replication-controllers", replication_controllers: ReplicationController, SPEC, FollowUp, Optional;
        /// EndpointSlices in the namespaces of the target's released pods.
        SurgeEndpoints = "surge-endpoints", surge_endpoints: EndpointSlice, OF_SURGES, FollowUp, Never;
        /// Pods that maint has released from their ReplicaSets, on all nodes.
        ReleasedPods = "released-pods", released_pods: Pod, RELEASED, Direct, Never;
        /// Network agent pods (Cilium, Calico, flannel and others) on all nodes.
        NetworkAgentPods = "network-agent-pods", network_agent_pods: Pod, NETWORK_AGENTS, Dependent, Required;
        /// `ciliumnodes.cilium.io`: pod CIDRs of Cilium's agents.
        CiliumNodes = "cilium-nodes", cilium_nodes: CiliumNode, SPEC, Direct, Required;
        /// `plans.upgrade.cattle.io`: the plans of system-upgrade-controller.
        UpgradePlans = "upgrade-plans", upgrade_plans: upgrade::Plan, SPEC, Direct, Required;
        /// Jobs in all namespaces, including those that upgrade nodes and install charts.
        Jobs = "jobs", jobs: Job, SPEC, Direct, Required;
        /// `kustomizations.kustomize.toolkit.fluxcd.io`.
        FluxKustomizations = "flux-kustomizations", flux_kustomizations: flux::Kustomization, SPEC, Direct, Required;
        /// `helmreleases.helm.toolkit.fluxcd.io`.
        FluxHelmReleases = "flux-helm-releases", flux_helm_releases: flux::HelmRelease, SPEC, Direct, Required;
        /// `backups.velero.io`.
        VeleroBackups = "velero-backups", velero_backups: backup::VeleroBackup, SPEC, Direct, Required;
        /// `restores.velero.io`.
        VeleroRestores = "velero-restores", velero_restores: backup::VeleroRestore, SPEC, Direct, Required;
        /// `backups.longhorn.io`.
        LonghornBackups = "longhorn-backups", longhorn_backups: backup::LonghornBackup, SPEC, Direct, Required;
        /// `systembackups.longhorn.io`.
        LonghornSystemBackups = "longhorn-system-backups", longhorn_system_backups: backup::LonghornSystemBackup, SPEC, Direct, Required;
        /// `systemrestores.longhorn.io`.
        LonghornSystemRestores = "longhorn-system-restores", longhorn_system_restores: backup::LonghornSystemRestore, SPEC, Direct, Required;
        /// `backups.postgresql.cnpg.io`.
        CnpgBackups = "cnpg-backups", cnpg_backups: backup::CnpgBackup, SPEC, Direct, Required;
        /// `virtualmachineinstances.kubevirt.io`.
        VirtualMachineInstances = "virtual-machine-instances", virtual_machine_instances: kubevirt::Instance, SPEC, Direct, Required;
        /// `virtualmachineinstancemigrations.kubevirt.io`.
        VirtualMachineMigrations = "virtual-machine-migrations", virtual_machine_migrations: kubevirt::Migration, SPEC, Direct, Required;
        /// `kubevirts.kubevirt.io`: the configuration of KubeVirt.
        KubeVirts = "kubevirts", kubevirts: kubevirt::KubeVirt, SPEC, Direct, Required;
        /// VolumeAttachments of `storage.k8s.io`.
        VolumeAttachments = "volume-attachments", volume_attachments: VolumeAttachment, SPEC, Direct, Required;
        /// `nodes.metrics.k8s.io`. Read only in a small cluster, and never by a run.
        NodeMetrics = "node-metrics", node_metrics: NodeMetrics, SPEC, FollowUp, Optional;
        /// `pods.metrics.k8s.io`, under the same conditions.
        PodMetrics = "pod-metrics", pod_metrics: PodMetrics, SPEC, FollowUp, Optional;
        /// ClusterRoleBindings. Read only if a component is outside the trusted namespaces.
        ClusterRoleBindings = "cluster-role-bindings", cluster_role_bindings: rbac::ClusterRoleBinding, SPEC, Dependent, Optional;
        /// ClusterRoles. Read only if a binding names such a component's namespace.
        ClusterRoles = "cluster-roles", cluster_roles: rbac::ClusterRole, SPEC, Dependent, Optional;
        /// ConfigMaps in maint's namespace: halt and state.
        ConfigMaps = "config-maps", config_maps: ConfigMap, SPEC, Direct, Required;
        /// The ConfigMap `cilium-config`. Read only if Cilium is installed.
        CiliumConfig = "cilium-config", cilium_config: CiliumConfig, SPEC, FollowUp, Optional;
        /// Maintenances.
        Maintenances = "maintenances", maintenances: MaintenanceSummary, SPEC, Direct, Required;
        /// MaintenanceReports, including post-checks.
        MaintenanceReports = "maintenance-reports", maintenance_reports: MaintenanceReport, SPEC, Direct, Required;
    } };
}
pub(crate) use source_table;

macro_rules! declare_source_ids {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $field:ident: $type:ty, $($column:ident),*;)*) => {
        names! {
            /// A source that gates read: all objects of a kind, or a subset of them.
            SourceId, "source", {
                $($(#[$doc])* $variant = $name,)*
                /// `/readyz` of each expected API server, queried at its own address. Live only.
                ApiServers = "api-servers",
                /// The matrix of API servers and kubelets. Live only.
                Matrix = "matrix",
                /// Firing alerts, from an Alertmanager or a Prometheus. Live only.
                Alerts = "alerts",
                /// Pending and firing alerts from `[kured] prometheus`. Live only.
                KuredAlerts = "kured-alerts",
                /// Results of the custom gates for moment `start`.
                CustomAtStart = "custom-at-start",
                /// Results of the custom gates for moment `handover`.
                CustomAtHandover = "custom-at-handover",
                /// Results of the custom gates for moment `verify`.
                CustomAtVerify = "custom-at-verify",
                /// Results of the custom gates for moment `settle`.
                CustomAtSettle = "custom-at-settle",
            }
        }
    };
}
source_table!(declare_source_ids);

impl SourceId {
    /// Returns the source of the custom gate results for a moment, or `None` if custom gates are never evaluated then.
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

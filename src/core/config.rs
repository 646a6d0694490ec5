//! maint's configuration, with the default and unit of every key.
//!
//! `config/maint.toml` lists all keys, and a test keeps it equal to [`Settings::default`]. Unknown keys are errors.

mod action;
mod alerts;
mod breaker;
mod canary;
pub mod custom;
mod drain;
mod election;
mod exemption;
mod hooks;
mod http_auth;
mod kured;
mod matrix;
mod monitor;
mod notify;
mod parse;
mod pools;
mod requests;
mod retention;
mod rules;
mod run;
mod scope;
mod shutdown;
mod window;
mod workloads;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::api::{GateId, Moment, Policy};

pub use crate::api::v1alpha1::Severity;
pub use action::{ActionSettings, PodAction};
pub use alerts::{Alerts, SilenceSettings};
pub use breaker::BreakerSettings;
pub use canary::Canary;
pub use drain::{DrainRule, DrainSettings, PodSelection, Then};
pub use election::Election;
pub use exemption::{ExemptibleKind, Exemption};
pub use hooks::{Hook, HookHttp, HookJob, HookStep, LoadBalancers};
pub use http_auth::HttpAuth;
pub use kured::{KuredSettings, SentinelPod};
pub use matrix::MatrixSettings;
pub use monitor::MonitorSettings;
pub use notify::{Notify, ReceiverKind, ReceiverSettings, SecretSource};
pub use parse::{ConfigError, ConfigErrors};
pub use pools::{NodeLimit, Pool};
pub use requests::RequestSettings;
pub use retention::Retention;
pub use run::{RunSettings, WhenHealed};
pub use scope::{Scope, ScopeSettings};
pub use shutdown::ShutdownSettings;
pub(crate) use window::spelling::{kured_time, kured_weekday};
pub use window::{Blackout, BlackoutDate, Cron, Day, Mode, Ordinal, TimeOfDay, Weekday, Window, WindowDuration, Zone};
pub use workloads::{Database, Workloads};

/// All settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Settings {
    /// The namespace that maint runs in, which holds its Lease and ConfigMaps.
    pub namespace: String,
    /// More namespaces in which kured, network agents, upgrade Jobs and operators count.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trusted_namespaces: Vec<String>,
    /// The name of the cluster in notifications and on the status page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_name: Option<String>,
    /// maint's own image, which its pods use unless they have another. The service reads it from its Pod if it is not
    /// set and a pod needs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Whether maint starts unattended runs.
    pub mode: Mode,
    /// Expected duration of one run in seconds. An unattended run starts only if its window has this much time left.
    pub expected_duration_seconds: i64,
    /// Maximum number of nodes that unattended runs start in one window occurrence.
    pub max_nodes_per_window: u32,
    /// When unattended runs can start. Without a window, they never do.
    pub windows: Vec<Window>,
    /// When no window is open.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub blackouts: Vec<Blackout>,
    /// Limits on unavailable nodes.
    pub limits: Limits,
    /// Groups of nodes with their own windows and limits.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<Pool>,
    /// The location and required availability of cluster DNS.
    pub coredns: CoreDns,
    /// Longhorn.
    pub longhorn: Longhorn,
    /// VolumeAttachments.
    pub attachments: Attachments,
    /// Warnings of the `workloads` gate.
    pub workloads: Workloads,
    /// Databases that CloudNativePG does not manage.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub databases: Vec<Database>,
    /// The network plugin's agents.
    pub network_agent: NetworkAgent,
    /// Flux.
    pub gitops: GitOps,
    /// Which alerts block a run.
    pub alerts: Alerts,
    /// User-defined gates.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub custom: Vec<custom::CustomGate>,
    /// API servers and etcd.
    pub control_plane: ControlPlane,
    /// How the matrix is probed.
    pub matrix: MatrixSettings,
    /// Timeouts and intervals of a run.
    pub run: RunSettings,
    /// How nodes are drained.
    pub drain: DrainSettings,
    /// What requests an unattended reboot.
    #[serde(skip_serializing_if = "RequestSettings::is_empty")]
    pub requests: RequestSettings,
    /// How nodes are rebooted.
    pub action: ActionSettings,
    /// A pod that verifies the node after it returns.
    pub canary: Canary,
    /// Steps before the drain, and after verification or a rollback.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hooks: Vec<Hook>,
    /// External load balancers.
    #[serde(skip_serializing_if = "LoadBalancers::is_default")]
    pub load_balancers: LoadBalancers,
    /// The kured integration.
    pub kured: KuredSettings,
    /// What the service monitors between runs.
    pub monitor: MonitorSettings,
    /// When maint stops starting unattended runs.
    #[serde(skip_serializing_if = "BreakerSettings::is_off")]
    pub breaker: BreakerSettings,
    /// How long the history is kept.
    pub retention: Retention,
    /// `[shutdown]`
    pub shutdown: ShutdownSettings,
    /// Leader election timing.
    pub election: Election,
    /// Notification receivers.
    pub notify: Notify,
    /// Gate policies that differ from the default.
    pub gates: BTreeMap<GateId, Policy>,
    /// Objects whose problems only warn.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exemptions: Vec<Exemption>,
    /// Additional scopes, and overrides of built-in scopes.
    pub scopes: BTreeMap<String, ScopeSettings>,
    /// Whether these are the defaults in place of settings that could not be found. It is no key.
    #[serde(skip)]
    pub are_assumed: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            namespace: "maint".to_owned(),
            trusted_namespaces: Vec::new(),
            cluster_name: None,
            image: None,
            are_assumed: false,
            mode: Mode::Observe,
            expected_duration_seconds: 1800,
            max_nodes_per_window: 1,
            windows: Vec::new(),
            blackouts: Vec::new(),
            limits: Limits::default(),
            pools: Vec::new(),
            coredns: CoreDns::default(),
            longhorn: Longhorn::default(),
            attachments: Attachments::default(),
            workloads: Workloads::default(),
            databases: Vec::new(),
            network_agent: NetworkAgent::default(),
            gitops: GitOps::default(),
            alerts: Alerts::default(),
            custom: Vec::new(),
            control_plane: ControlPlane::default(),
            matrix: MatrixSettings::default(),
            run: RunSettings::default(),
            drain: DrainSettings::default(),
            requests: RequestSettings::default(),
            action: ActionSettings::default(),
            canary: Canary::default(),
            hooks: Vec::new(),
            load_balancers: LoadBalancers::default(),
            kured: KuredSettings::default(),
            monitor: MonitorSettings::default(),
            breaker: BreakerSettings::default(),
            retention: Retention::default(),
            shutdown: ShutdownSettings::default(),
            election: Election::default(),
            notify: Notify::default(),
            gates: BTreeMap::new(),
            exemptions: Vec::new(),
            scopes: BTreeMap::new(),
        }
    }
}

impl Settings {
    /// A hash of all values, which identifies the configuration in logs, metrics and runs.
    pub fn hash(&self) -> String {
        format!("{:016x}", crate::text::hash(&serde_json::to_string(self).unwrap_or_default()))
    }

    /// Whether an enabled pod needs maint's own image, and that image is not known.
    pub fn lacks_own_image(&self) -> bool {
        let (action, sentinel, canary) = (&self.action.pod, &self.kured.sentinel, &self.canary);
        let pods =
            [(action.enabled, &action.image), (sentinel.enabled, &sentinel.image), (canary.enabled, &canary.image)];
        self.image.as_deref().is_none_or(str::is_empty)
            && pods.iter().any(|(enabled, image)| *enabled && image.is_empty())
    }
}

/// Limits on unavailable nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// A run starts only while fewer other nodes than this are unavailable (NotReady, cordoned, in flight).
    pub max_unavailable: u32,
    /// Nodes that do not count as unavailable. Control-plane nodes and etcd members always count.
    pub ignore_nodes: Vec<String>,
    /// Age in seconds at which a kubelet's Lease counts as stale. The Lease's own duration is 40.
    pub node_lease_max_age_seconds: i64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { max_unavailable: 1, ignore_nodes: Vec::new(), node_lease_max_age_seconds: 40 }
    }
}

/// The location and required availability of cluster DNS.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct CoreDns {
    /// Namespace of the DNS Service.
    pub namespace: String,
    /// Minimum number of ready endpoints before a node is changed.
    pub min_replicas: u32,
    /// Minimum number of distinct Ready nodes that host those endpoints.
    pub min_nodes: u32,
}

impl Default for CoreDns {
    fn default() -> Self {
        Self { namespace: "kube-system".to_owned(), min_replicas: 2, min_nodes: 2 }
    }
}

/// Longhorn.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Longhorn {
    /// Namespace of Longhorn's objects.
    pub namespace: String,
    /// What to do if a detached volume's only replica is on the target: block, warn or allow.
    pub single_replica: SingleReplica,
    /// Seconds after which an attaching or detaching volume counts as stuck.
    pub transition_stuck_seconds: i64,
}

impl Default for Longhorn {
    fn default() -> Self {
        Self {
            namespace: "longhorn-system".to_owned(),
            single_replica: SingleReplica::Warn,
            transition_stuck_seconds: 300,
        }
    }
}

/// What to do if a detached volume's only replica is on the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SingleReplica {
    /// The run does not start.
    Block,
    /// The gate warns.
    Warn,
    /// The gate passes.
    Allow,
}

/// VolumeAttachments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Attachments {
    /// Seconds in deletion after which an attachment counts as stuck. The attach-detach controller forces a detach
    /// after 360.
    pub stuck_seconds: i64,
}

impl Default for Attachments {
    fn default() -> Self {
        Self { stuck_seconds: 360 }
    }
}

/// The network plugin's agents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct NetworkAgent {
    /// Each CiliumNode must have the pod CIDRs of its Node, regardless of the IPAM mode in Cilium's ConfigMap.
    pub pod_cidrs_must_agree: bool,
}

/// Flux.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct GitOps {
    /// When the `gitops` gate is evaluated.
    pub moments: Vec<Moment>,
}

impl Default for GitOps {
    fn default() -> Self {
        Self { moments: vec![Moment::Start] }
    }
}

/// API servers and etcd.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ControlPlane {
    /// Allows a run even if the remaining etcd voters have no quorum (one or two servers).
    pub allow_quorum_loss: bool,
    /// The nodes that run an etcd member; empty to discover them.
    pub etcd_members: Vec<String>,
    /// The datastore runs outside this cluster.
    pub external_datastore: bool,
    /// Age in seconds at which an EtcdIsVoter heartbeat counts as stale. k3s writes it at least every 300.
    pub etcd_heartbeat_max_age_seconds: i64,
    /// API servers that node labels do not identify, as `name = "host:port"`.
    pub api_servers: BTreeMap<String, String>,
    /// Port of the API servers that are found by node labels.
    pub api_server_port: u16,
}

impl Default for ControlPlane {
    fn default() -> Self {
        Self {
            allow_quorum_loss: false,
            etcd_members: Vec::new(),
            external_datastore: false,
            etcd_heartbeat_max_age_seconds: 600,
            api_servers: BTreeMap::new(),
            api_server_port: 6443,
        }
    }
}

/// Separates the help from the problem in a message of serde.
const HELP: &str = "; help: ";

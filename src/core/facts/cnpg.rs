//! CloudNativePG clusters (`postgresql.cnpg.io/v1`).
//!
//! Fields with `omitempty` default to zero or empty, as documented on each field. Unless it stands for a feature
//! that is not in use, such a default blocks a run instead of allowing it.

mod database;

use jiff::Timestamp;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Condition, Fields, Malformed, Manager, Metadata, TriState};
use crate::api::SourceId;
pub use database::{Database, cluster_of, has_primary_role, instance_of, is_operator, is_part_of_operator, role};

/// The operator's label `app.kubernetes.io/name`.
pub const OPERATOR: &str = "cloudnative-pg";
/// The label with which a Service, and so its EndpointSlices, names the plugin that it serves.
pub const PLUGIN_LABEL: &str = "cnpg.io/pluginName";
/// The default of `spec.smartShutdownTimeout`.
const DEFAULT_SMART_SHUTDOWN_SECONDS: i64 = 180;

/// A PostgreSQL cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Cluster {
    /// Name, namespace, deletion.
    pub metadata: Metadata,
    /// What applies it.
    pub manager: Option<Box<Manager>>,
    /// `spec.instances`, at least 1.
    pub instances: i64,
    /// Whether a PodDisruptionBudget protects the primary. This needs `spec.enablePDB` (1.23, default true) and, for a
    /// single instance, no `spec.nodeMaintenanceWindow.inProgress`.
    pub budget: bool,
    /// Annotation `cnpg.io/fencedInstances` names an instance, or `*`.
    pub fenced: bool,
    /// `status.divergedInstances`: the standbys that the operator keeps fenced, from release 1.31 on.
    pub diverged: Vec<String>,
    /// Annotation `cnpg.io/hibernation` is `on`.
    pub hibernated: bool,
    /// [`Cluster::RECONCILIATION_ANNOTATION`] is `disabled`.
    pub reconciliation_disabled: bool,
    /// `status.readyInstances`. The API omits zero.
    pub ready_instances: i64,
    /// `status.phase`: free text, used only in messages.
    pub phase: String,
    /// `status.currentPrimary`; empty where there is none.
    pub current_primary: String,
    /// `status.targetPrimary`; empty where there is none.
    pub target_primary: String,
    /// `status.currentPrimaryTimestamp`: when the primary was promoted.
    pub current_since: Option<Timestamp>,
    /// `status.targetPrimaryTimestamp`: when the last switchover or failover began.
    pub target_since: Option<Timestamp>,
    /// `spec.smartShutdownTimeout`: how long a stopping instance waits for its clients, while it refuses new ones.
    pub smart_shutdown_seconds: i64,
    /// How many of its own standbys must acknowledge each commit, according to `spec.postgresql.synchronous`.
    pub required_standbys: i64,
    /// The names of the enabled `spec.plugins`.
    pub plugins: Vec<String>,
    /// The instances that report an earlier timeline than `status.timelineID`.
    pub on_earlier_timeline: Vec<String>,
    /// `status.conditions`
    pub conditions: Vec<Condition>,
}

impl Cluster {
    /// The annotation that makes the operator skip the cluster, including its status.
    pub const RECONCILIATION_ANNOTATION: &'static str = "cnpg.io/reconciliationLoop";

    /// Returns the status of the Ready condition, if present.
    pub fn ready(&self) -> Option<TriState> {
        self.conditions.iter().find(|condition| condition.kind == "Ready").map(|condition| condition.status)
    }

    /// The condition `ContinuousArchiving`, if the last attempt to archive a WAL file has failed.
    pub fn archiving_failure(&self) -> Option<&Condition> {
        self.conditions.iter().find(|one| one.kind == "ContinuousArchiving" && one.status == TriState::False)
    }

    /// Whether a switchover or a failover is in progress.
    pub fn is_switching(&self) -> bool {
        self.current_primary != self.target_primary
    }

    /// Whether the operator has given up the primary and has not chosen another (`PendingFailoverMarker`).
    pub fn is_failing_over(&self) -> bool {
        self.target_primary == "pending"
    }
}

impl Source for Cluster {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::CnpgClusters,
        group: "postgresql.cnpg.io",
        version: "v1",
        kind: "Cluster",
        resource: "clusters",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: false,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        // A cluster has no status until the operator reconciles it, which its owner can prevent.
        let (spec, status) = (root.object("spec")?, root.object_or_empty("status")?);
        let metadata = Metadata::decode(root)?;
        if metadata.namespace.is_empty() {
            return Err(root.malformed("metadata.namespace", "is missing"));
        }
        let annotations = root.object("metadata")?.string_map("annotations")?;
        let instances = spec.i64("instances")?;
        if instances < 1 {
            return Err(spec.malformed("instances", format!("is {instances}, expected at least 1")));
        }
        let window = spec.optional_object("nodeMaintenanceWindow")?;
        let window = window.map_or(Ok(None), |window| window.optional_bool("inProgress"))?.unwrap_or(false);
        let text = |key: &str| Ok(status.optional_str(key)?.unwrap_or_default().to_owned());
        // These only affect figures, so an invalid one does not make the cluster unreadable.
        let time = |key: &str| status.optional_time(key).ok().flatten();
        let smart_shutdown = spec.optional_i64("smartShutdownTimeout").ok().flatten();
        Ok(Self {
            manager: Manager::decode(root)?,
            instances,
            budget: spec.optional_bool("enablePDB")?.unwrap_or(true) && !(window && instances == 1),
            fenced: annotations
                .get("cnpg.io/fencedInstances")
                .is_some_and(|list| !matches!(list.trim(), "" | "[]" | "null")),
            diverged: diverged(&status)?,
            hibernated: annotations.get("cnpg.io/hibernation").is_some_and(|value| value == "on"),
            reconciliation_disabled: annotations
                .get(Self::RECONCILIATION_ANNOTATION)
                .is_some_and(|value| value == "disabled"),
            ready_instances: status.optional_i64("readyInstances")?.unwrap_or(0),
            phase: text("phase")?,
            current_primary: text("currentPrimary")?,
            target_primary: text("targetPrimary")?,
            current_since: time("currentPrimaryTimestamp"),
            target_since: time("targetPrimaryTimestamp"),
            smart_shutdown_seconds: smart_shutdown.unwrap_or(DEFAULT_SMART_SHUTDOWN_SECONDS).max(0),
            required_standbys: required_standbys(&spec)?,
            plugins: plugins(&spec)?,
            on_earlier_timeline: on_earlier_timeline(&status)?,
            conditions: Condition::list(&status)?,
            metadata,
        })
    }
}

/// With `dataDurability: preferred`, and with the older `minSyncReplicas`, the operator requires only the standbys that
/// are Ready. Standbys outside the cluster are assumed to be up.
fn required_standbys(spec: &Fields<'_>) -> Result<i64, Malformed> {
    let Some(synchronous) = spec.object_or_empty("postgresql")?.optional_object("synchronous")? else { return Ok(0) };
    if synchronous.optional_str("dataDurability")? == Some("preferred") {
        return Ok(0);
    }
    let external = synchronous.strings("standbyNamesPre")?.len() + synchronous.strings("standbyNamesPost")?.len();
    Ok(synchronous.i64("number")?.saturating_sub(i64::try_from(external).unwrap_or(i64::MAX)).max(0))
}

fn diverged(status: &Fields<'_>) -> Result<Vec<String>, Malformed> {
    Ok(status.members("divergedInstances")?.into_iter().map(|(name, _)| name.to_owned()).collect())
}

fn plugins(spec: &Fields<'_>) -> Result<Vec<String>, Malformed> {
    let mut names = Vec::new();
    for plugin in spec.objects("plugins")? {
        if plugin.optional_bool("enabled")? != Some(false) {
            names.push(plugin.str("name")?.to_owned());
        }
    }
    Ok(names)
}

fn on_earlier_timeline(status: &Fields<'_>) -> Result<Vec<String>, Malformed> {
    let (current, mut names) = (status.optional_i64("timelineID")?, Vec::new());
    for (name, state) in status.members("instancesReportedState")? {
        // An instance that has not reported has no timeline. The operator spells this field differently.
        if let Some(own) = state.optional_i64("timeLineID")?
            && current.is_some_and(|current| own < current)
        {
            names.push(name.to_owned());
        }
    }
    Ok(names)
}

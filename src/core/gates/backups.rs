//! Gate `backups`: no running backup or restore involves the node.
//!
//! Checks:
//! - Velero: at start, no backup or restore is in progress anywhere. At handover, only its pods on the target count.
//! - Longhorn: at start, no system backup or restore is in progress, and no backup of a volume with its engine or a
//!   replica on the target. At handover, only volumes attached to the target count. At both moments, no clone, snapshot
//!   or purge is in progress there.
//! - CloudNativePG: no cluster with an instance on the target is being backed up.
//! - VolSync, k8up, Velero data movers and Longhorn recurring jobs: none of their pods is running on the target.
//!
//! Every phase that is not known to be final counts as in progress. An abandoned object only warns, see `abandoned`.
//!
//! Why: a backup that loses its node fails or hangs (longhorn#9168, #7854, #7956), and an interrupted restore leaves a
//! partial volume. Both finish by themselves, so the run waits.
//!
//! Source of truth: `velero.io/v1` backups and restores; `longhorn.io/v1beta2` backups, systembackups, systemrestores,
//! engines and volumeattachments; `postgresql.cnpg.io/v1` backups; the labels of the pods on the target.
//!
//! Scopes: all.
//!
//! When unknown: an installed kind could not be listed, or an object is malformed.
//!
//! Runbooks: `runbooks/reasons/BackupRunning.md`, `RestoreRunning.md`, `BackupPodOnTarget.md`,
//! `LonghornWorkOnTarget.md`, `BackupAbandoned.md`

mod abandoned;
mod longhorn;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::support::reading::required;
use super::{Batch, Check, GateInput, GateSpec, Options, Problem, Read};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Subject};
use crate::facts::backup::Progress;
use crate::facts::cnpg::{self, Cluster};
use crate::facts::{Listed, Metadata, Pod, PodPhase};

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Backups,
    moments: &[Moment::Start, Moment::Handover],
    reads: &[
        SourceId::TargetPods,
        SourceId::VeleroBackups,
        SourceId::VeleroRestores,
        SourceId::LonghornBackups,
        SourceId::LonghornSystemBackups,
        SourceId::LonghornSystemRestores,
        SourceId::LonghornVolumes,
        SourceId::LonghornReplicas,
        SourceId::LonghornEngines,
        SourceId::LonghornAttachments,
        SourceId::CnpgBackups,
        SourceId::CnpgClusters,
        SourceId::CnpgPods,
    ],
    reasons: &[
        Reason::RestoreRunning,
        Reason::BackupRunning,
        Reason::BackupPodOnTarget,
        Reason::LonghornWorkOnTarget,
        Reason::BackupAbandoned,
    ],
    default_policy: Policy::Require,
    doc: "no running backup or restore involves the node",
    check,
    options: Options { batch: Batch::UniformExcept(outliers), ..Options::DEFAULT },
};

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Backups, input);
    let pods = required(&mut check, SourceId::TargetPods, &input.facts.target_pods);
    let known = [check_velero(&mut check, input), longhorn::check(&mut check, input), check_cnpg(&mut check, input)];
    for pod in pods.unwrap_or_default() {
        check_mover(&mut check, input, pod);
    }
    let target = input.target;
    if known == [false; 3] {
        let message = format!("no backup tool is installed, and no backup pod is running on {target}");
        return check.not_applicable(Reason::NotInstalled, message);
    }
    check.finish(format!("no running backup or restore involves {target}"))
}

/// The nodes whose finding at start can differ from the others: those involved in an operation in progress.
fn outliers<'a>(input: &GateInput<'a>) -> BTreeSet<&'a str> {
    let facts = input.facts;
    let backed_up =
        facts.cnpg_backups.valid().any(|backup| !CNPG_FINAL_PHASES.contains(&backup.progress.phase.as_str()));
    let mut pods: Vec<&Pod> = facts.target_pods.valid().filter(|pod| may_move_data(pod)).collect();
    if backed_up {
        pods.extend(facts.cnpg_pods.valid());
    }
    pods.into_iter().filter_map(|pod| pod.node_name.as_deref()).chain(longhorn::busy_nodes(facts)).collect()
}

/// Whether an unfinished pod has the label of a data mover, with any value.
fn may_move_data(pod: &Pod) -> bool {
    !pod.is_finished() && MOVERS.iter().any(|(key, ..)| pod.metadata.labels.contains_key(key))
}

/// Lists a kind that may not be installed. Returns `None` if it is not installed or was not queried.
fn optional<'a, T>(check: &mut Check<'a>, source: SourceId, listed: &'a Listed<T>) -> Option<Vec<&'a T>> {
    match check.read(source, listed) {
        Read::Known(items) => Some(items),
        Read::Unreadable => Some(Vec::new()),
        Read::Absent | Read::NotQueried => None,
    }
}

/// A backup or restore by any tool.
struct Job<'a> {
    /// `Backup` or `Restore`, as in the API.
    kind: &'a str,
    tool: &'a str,
    metadata: &'a Metadata,
    progress: &'a Progress,
    /// The field that contains the phase.
    field: &'a str,
    /// The subject for the message, such as ` of volume ...`.
    about: String,
    reason: Reason,
    /// When the last successful backup of the same subject started.
    last_success: Option<Timestamp>,
}

impl Job<'_> {
    /// Longhorn reports the time of the snapshot, which can be much older than its backup.
    fn started(&self) -> Option<Timestamp> {
        self.progress.since.max(self.metadata.created)
    }

    fn why_abandoned(&self, now: Timestamp) -> Option<String> {
        abandoned::why(self.started(), self.last_success, now)
    }

    fn report(&self, check: &mut Check<'_>, now: Timestamp) {
        let Self { kind, tool, metadata, progress, field, about, reason, .. } = self;
        let started = self.started();
        let phase = phase_or_new(&progress.phase);
        let since = started.map_or_else(String::new, |since| format!(", since {since}"));
        let operation = kind.to_lowercase();
        let name = format!("{tool} {operation} {}{about}", metadata.full_name());
        let evidence = Evidence::new(metadata.subject(kind), *field, phase, "finished");
        if let Some(why) = self.why_abandoned(now) {
            let message = format!("{name} appears abandoned ({phase}{since}): {why}");
            return check.push(Problem::warn(Reason::BackupAbandoned, message, evidence).since(started));
        }
        add_block(check, *reason, format!("{name} is in progress ({phase}{since})"), started, evidence);
    }
}

fn add_block(check: &mut Check<'_>, reason: Reason, message: String, since: Option<Timestamp>, evidence: Evidence) {
    check.push(Problem::block(reason, message, evidence).since(since));
}

const fn phase_or_new(phase: &str) -> &str {
    if phase.is_empty() { "new" } else { phase }
}

/// Velero's final phases. `Deleting` only removes data from the backup store.
const VELERO_FINAL_PHASES: &[&str] = &["Completed", "PartiallyFailed", "Failed", "FailedValidation", "Deleting"];

/// Checks Velero and returns whether it is installed. Only Velero knows what a backup touches, so every backup counts
/// at start.
fn check_velero<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> bool {
    let facts = input.facts;
    let backups = optional(check, SourceId::VeleroBackups, &facts.velero_backups);
    let restores = optional(check, SourceId::VeleroRestores, &facts.velero_restores);
    let installed = backups.is_some() || restores.is_some();
    if input.moment != Moment::Start {
        return installed;
    }
    for restore in restores.into_iter().flatten().filter(|restore| is_velero_working(&restore.progress)) {
        velero_job("Restore", &restore.metadata, &restore.progress, Reason::RestoreRunning).report(check, input.now);
    }
    // Velero's backups can overlap, so a later success says nothing about an earlier backup.
    for backup in backups.into_iter().flatten().filter(|backup| is_velero_working(&backup.progress)) {
        velero_job("Backup", &backup.metadata, &backup.progress, Reason::BackupRunning).report(check, input.now);
    }
    installed
}

fn is_velero_working(progress: &Progress) -> bool {
    !VELERO_FINAL_PHASES.contains(&progress.phase.as_str())
}

const fn velero_job<'a>(kind: &'a str, metadata: &'a Metadata, progress: &'a Progress, reason: Reason) -> Job<'a> {
    let (tool, field) = ("Velero", "status.phase");
    Job { kind, tool, metadata, progress, field, about: String::new(), reason, last_success: None }
}

/// The final phases of a CloudNativePG backup.
const CNPG_FINAL_PHASES: &[&str] = &["completed", "failed", "walArchivingFailing", "invalid backup definition"];

/// Checks CloudNativePG backups and returns whether it is installed.
fn check_cnpg<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> bool {
    let facts = input.facts;
    let Some(backups) = optional(check, SourceId::CnpgBackups, &facts.cnpg_backups) else { return false };
    let running: Vec<_> =
        backups.into_iter().filter(|backup| !CNPG_FINAL_PHASES.contains(&backup.progress.phase.as_str())).collect();
    if running.is_empty() {
        return true;
    }
    let clusters = optional(check, SourceId::CnpgClusters, &facts.cnpg_clusters).unwrap_or_default();
    let complete = facts.cnpg_clusters.known().is_some_and(|all| all.len() == clusters.len());
    // The backup of a deleted cluster makes no progress.
    let running: Vec<_> = running
        .into_iter()
        .filter(|backup| !complete || has_cluster(&clusters, &backup.metadata.namespace, &backup.subject))
        .collect();
    if running.is_empty() {
        return true;
    }
    let Some(pods) = required(check, SourceId::CnpgPods, &facts.cnpg_pods) else { return true };
    for backup in running {
        if pods.iter().any(|pod| may_be_instance_on(input.target, pod, &backup.metadata.namespace, &backup.subject)) {
            let about = format!(" of PostgreSQL cluster {}/{}", backup.metadata.namespace, backup.subject);
            let (metadata, progress) = (&backup.metadata, &backup.progress);
            let (kind, tool, field, reason) = ("Backup", "CloudNativePG", "status.phase", Reason::BackupRunning);
            let same = facts
                .cnpg_backups
                .valid()
                .filter(|other| other.subject == backup.subject && other.metadata.namespace == metadata.namespace);
            let last_success = abandoned::last_success(same.map(|other| &other.progress), "completed");
            Job { kind, tool, metadata, progress, field, about, reason, last_success }.report(check, input.now);
        }
    }
    true
}

fn has_cluster(clusters: &[&Cluster], namespace: &str, name: &str) -> bool {
    clusters.iter().any(|cluster| cluster.metadata.namespace == namespace && cluster.metadata.name == name)
}

/// Whether the pod may be an unfinished instance of this PostgreSQL cluster on the node. A missing field matches.
fn may_be_instance_on(node: &str, pod: &Pod, namespace: &str, cluster: &str) -> bool {
    let is_of_cluster = cnpg::cluster_of(pod).is_none_or(|name| name == cluster);
    let is_in_namespace = [namespace, ""].contains(&pod.metadata.namespace.as_str());
    let is_on_node = pod.node_name.as_deref().map_or(!pod.is_unscheduled(), |own| own == node);
    is_of_cluster && is_in_namespace && is_on_node && !pod.is_finished()
}

/// Labels of data mover pods: the key, the value (`None` matches any) and the tool. The labels of Longhorn's recurring
/// jobs are inferred from its source code.
const MOVERS: &[(&str, Option<&str>, &str)] = &[
    ("app.kubernetes.io/created-by", Some("volsync"), "VolSync"),
    ("k8upjob", Some("true"), "k8up"),
    ("k8up.io/type", None, "k8up"),
    ("velero.io/data-upload", None, "Velero"),
    ("velero.io/data-download", None, "Velero"),
    ("velero.io/pod-volume-backup", None, "Velero"),
    ("velero.io/pod-volume-restore", None, "Velero"),
    ("recurring-job.longhorn.io", None, "a Longhorn recurring job"),
    ("longhorn.io/job-task", None, "a Longhorn recurring job"),
];

/// Name prefixes of VolSync's rsync destinations. They keep running between transfers, so waiting for them would never
/// end.
const LISTENERS: [&str; 2] = ["volsync-rsync-dst-", "volsync-rsync-tls-dst-"];

/// Reports a pod on the target that moves data for a backup or a restore.
fn check_mover(check: &mut Check<'_>, input: &GateInput<'_>, pod: &Pod) {
    // A Deployment's pod (VolSync's Syncthing) never finishes, and it resumes on another node.
    if pod.is_controlled_by("ReplicaSet") {
        return;
    }
    // A running pod without a node name may be on the target.
    let here = pod.node_name.as_deref().map_or(pod.phase == PodPhase::Running, |node| node == input.target);
    if !here || pod.is_finished() {
        return;
    }
    let Some((key, _, tool)) = MOVERS.iter().find(|(key, value, _)| has_label(pod, key, *value)) else { return };
    let (name, target) = (pod.metadata.full_name(), input.target);
    let message = format!("pod {name} on {target} is moving data for {tool}");
    let value = pod.metadata.labels.get(key).map_or("", String::as_str);
    let evidence = Evidence::new(
        Subject::new("Pod", &name),
        format!("metadata.labels[{key}]"),
        value,
        "finished, or on another node",
    );
    if LISTENERS.iter().any(|start| pod.metadata.name.starts_with(start)) {
        let message =
            format!("pod {name} on {target} is a {tool} destination; any transfer in progress would be interrupted");
        return check.warn(Reason::BackupPodOnTarget, message, evidence);
    }
    if pod.phase == PodPhase::Pending
        && let Some(why) = abandoned::why(pod.metadata.created, None, input.now)
    {
        let message = format!("pod {name} of {tool} on {target} is still Pending: {why}");
        return check.push(Problem::warn(Reason::BackupAbandoned, message, evidence).since(pod.metadata.created));
    }
    add_block(check, Reason::BackupPodOnTarget, message, pod.metadata.created, evidence);
}

/// A `value` of `None` matches any.
fn has_label(pod: &Pod, key: &str, value: Option<&str>) -> bool {
    pod.metadata.labels.get(key).is_some_and(|found| value.is_none_or(|value| found == value))
}

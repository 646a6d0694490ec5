//! The result of `maint status`: the forecast, the health verdict, the leader, the nodes and the runs.

mod context;
mod open_reports;
mod overview;
mod text;
mod tonight;

use jiff::Timestamp;
use maint_core::api::v1alpha1::{FindingStatus, Maintenance, Roll};
use maint_core::api::{Document, Finding, Halt, Lenient, NextStep, Phase, Status, Time, VerifiedBoot, names};
use maint_core::facts::{Facts, Leadership, Node, Restriction};
use maint_core::gates::cordon::CordonOwner;
use maint_core::health::{self, Health, HealthInput, Level, ProblemKind};
use maint_core::kured::{Gating, gating};
use maint_core::preview::{Expectation, Forecast};
use maint_core::report::findings;
use serde::Serialize;

use super::WindowsReport;
use super::header::Header;
use super::lock::LockEntryReport;
use crate::cli::forecast::without_starts;
use crate::cli::terminal::local_time;
pub use overview::{Explained, Note, Overview, Row};
pub use text::status;
use tonight::{Boots, LastReboot};

/// The input of a status report.
#[derive(Debug, Clone, Copy)]
pub struct StatusInput<'a> {
    /// Human-readable description of the data source.
    pub source: &'a str,
    /// Whether the settings are the user's or the leader's. If not, windows and mode are omitted.
    pub configured: bool,
    /// The cluster's state and the settings.
    pub cluster: HealthInput<'a>,
    /// The forecast.
    pub forecast: &'a Forecast,
}

/// The result of `maint status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StatusReport {
    #[serde(flatten)]
    pub header: Header,
    /// The data source.
    pub source: String,
    /// maint's own namespace.
    pub namespace: String,
    /// What is wrong, and the commands that help.
    pub health: Health,
    /// What is expected in the next window.
    pub forecast: Forecast,
    /// The commands that prevent the expected runs.
    #[serde(skip)]
    pub ways_out: Vec<NextStep>,
    /// The result of the latest window.
    #[serde(skip)]
    pub last_window: Option<String>,
    /// The active halt, if any.
    pub halt: Option<Halt>,
    /// The leader; `None` if the Lease is absent or could not be read.
    pub leader: Option<Leader>,
    /// Windows and mode from the supplied configuration; `None` if there is none.
    pub windows: Option<WindowsReport>,
    /// Whether maint's refusal stops kured.
    pub kured: Gating,
    /// kured's locks; empty if kured is not installed or they could not be read.
    pub locks: Vec<LockEntryReport>,
    /// Post-checks and sweeps that are not clear, worst first.
    pub reports: Vec<open_reports::ReportRow>,
    /// The nodes, in the order returned by the API server.
    pub nodes: Vec<NodeRow>,
    /// The runs: held ones first, then in progress, then pending.
    pub runs: Vec<RunRow>,
}

/// The current leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Leader {
    /// `spec.holderIdentity` of the Lease; empty if the Lease was released.
    pub holder: String,
    /// The time of the last renewal.
    pub renewed: Option<Timestamp>,
    /// Whether the Lease was renewed within its duration, according to the local clock.
    pub alive: bool,
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeRow {
    /// The node name.
    pub name: String,
    /// Status of the Ready condition: True, False or Unknown. Empty if the condition is missing.
    pub ready: String,
    /// Who cordoned the node; `None` if it is not cordoned.
    pub cordoned_by: Option<String>,
    /// Owner, expiry and reason of the hold; `None` if the node is not on hold.
    pub hold: Option<String>,
    /// Whether the node is verified: `yes`, `no` (booted since), `never` or `unreadable`.
    pub proven: &'static str,
    /// The kernel version that the kubelet reports.
    pub kernel: String,
    /// When it last rebooted; `None` if maint has not seen the current boot yet.
    pub last_reboot: Option<LastReboot>,
}

/// A run that has not finished.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RunRow {
    /// Name of the Maintenance.
    pub name: String,
    /// The node.
    pub node: String,
    /// The phase.
    pub phase: Lenient<Phase>,
    /// Queue position, starting at 1, of an unattended request that is not blocked.
    #[serde(rename = "place")]
    pub position: Option<usize>,
    /// Whether this unattended request has no position: gates block it, or it waits for a stage, a slot or the leader's node.
    pub passed_over: bool,
    /// When the current step started.
    pub since: Option<Timestamp>,
    /// The deadline of the current step.
    pub deadline: Option<Timestamp>,
    /// Who or what requested the reboot and why; `None` for kured's requests and manual runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// Its place in a rolling reboot, if it is part of one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub roll: Option<Roll>,
    /// The status message.
    pub message: String,
    /// The blocking findings, worst first, in the format of `maint check`.
    #[serde(serialize_with = "findings::serialize")]
    pub why_not: Vec<Finding>,
}

impl StatusReport {
    /// Builds the report of a cluster in which maint is installed.
    pub fn new(input: &StatusInput<'_>) -> Self {
        Self::with_health(input, health::assess(&input.cluster))
    }

    /// Builds the report around a verdict.
    pub fn with_health(input: &StatusInput<'_>, health: Health) -> Self {
        let HealthInput { facts, lease, maintenances, settings, now, .. } = input.cluster;
        let maintenances: Vec<Maintenance> =
            maintenances.iter().filter(|maintenance| !maintenance.phase().is_terminal()).cloned().collect();
        let locations = context::queue_positions(&input.cluster);
        let mut runs: Vec<(u8, RunRow)> = maintenances
            .iter()
            .map(|maintenance| {
                (phase_rank(maintenance.phase()), run(maintenance, locations.get(maintenance.name()).copied()))
            })
            .collect();
        runs.sort_by(|a, b| (a.0, queue_rank(&a.1), &a.1.name).cmp(&(b.0, queue_rank(&b.1), &b.1.name)));
        let mut forecast = input.forecast.clone();
        let has_no_leader = health.find(ProblemKind::NoLeader).is_some_and(|problem| problem.level == Level::Broken);
        if health.find(ProblemKind::Removed).is_some() {
            forecast = without_starts(forecast, "maint is not installed");
        } else if has_no_leader && forecast.nodes.iter().any(|node| node.expected == Expectation::Starts) {
            forecast = without_starts(forecast, "no run starts without a leader");
        }
        let (boots, health) = (Boots::collect(facts), health.with_forecast(&forecast));
        Self {
            ways_out: tonight::ways_out(&input.cluster, &forecast),
            last_window: tonight::last_window(&input.cluster),
            forecast,
            header: Header::new("StatusReport", now),
            source: input.source.to_owned(),
            namespace: settings.namespace.clone(),
            halt: if let Ok(Restriction::Active(halt)) = facts.halt(settings, now) { Some(halt) } else { None },
            leader: lease.known().map(|lease| Leader {
                holder: lease.holder.clone(),
                renewed: lease.renew_time,
                alive: matches!(lease.leader(settings, now), Leadership::Held(_)),
            }),
            windows: context::schedule(input),
            kured: gating(facts, settings, now).0,
            locks: context::locks(facts, now),
            reports: open_reports::rows(&facts.maintenance_reports),
            nodes: facts.nodes.valid().map(|node| node_row(node, facts, &boots, now)).collect(),
            runs: runs.into_iter().map(|(_, run)| run).collect(),
            health,
        }
    }

    /// The mark of the forecast's headline. It is no tick while a problem needs the user.
    pub fn mark(&self) -> Status {
        let needs_user = self.health.problems.iter().any(|problem| problem.next.required);
        self.forecast.status.max(if needs_user { Status::Warn } else { Status::Pass })
    }
}

/// Queued requests come first, in order, followed by skipped ones.
fn queue_rank(run: &RunRow) -> (bool, Option<usize>, Option<i64>) {
    (run.passed_over, run.position, run.roll.as_ref().map(|roll| roll.position))
}

fn node_row(node: &Node, facts: &Facts, boots: &Boots<'_>, now: Timestamp) -> NodeRow {
    NodeRow {
        name: node.metadata.name.clone(),
        ready: node.condition("Ready").map_or_default(|ready| ready.status.as_str().to_owned()),
        cordoned_by: cordoned_by(node, facts),
        hold: hold(node, now),
        proven: verification_state(node),
        kernel: node.kernel_version.clone(),
        last_reboot: boots.last_reboot(node),
    }
}

fn cordoned_by(node: &Node, facts: &Facts) -> Option<String> {
    Some(match CordonOwner::on_node(node, facts)? {
        CordonOwner::Run(run) => run.metadata.name.clone(),
        CordonOwner::EndedRun(run) => format!("maint, for a finished run ({})", run.metadata.uid),
        CordonOwner::DeletedRun(uid) => format!("maint, for a finished run ({uid})"),
        CordonOwner::UnknownRun
        | CordonOwner::Maint
        | CordonOwner::Kured
        | CordonOwner::Other(_)
        | CordonOwner::Taint => node.unschedulable_manager.as_deref().unwrap_or("unknown").to_owned(),
    })
}

fn hold(node: &Node, now: Timestamp) -> Option<String> {
    match node.hold(now) {
        Restriction::None | Restriction::Expired(_) => None,
        Restriction::Active(hold) => {
            let until = hold.until.map_or_default(|until| format!(" until {}", local_time::full(until)));
            Some(format!("{}{until}: {}", hold.author(), hold.reason))
        }
        Restriction::Unreadable { .. } => Some("unreadable, treated as on hold".to_owned()),
    }
}

fn verification_state(node: &Node) -> &'static str {
    match node.metadata.annotations.get(names::ANNOTATION_PROVEN).map(|text| VerifiedBoot::parse(text)) {
        None => "never",
        Some(Err(_)) => "unreadable",
        Some(Ok(proven)) if proven.boot_id == node.boot_id => "yes",
        Some(Ok(_)) => "no",
    }
}

const fn phase_rank(phase: Phase) -> u8 {
    match phase {
        Phase::Held => 0,
        Phase::Pending => 2,
        _ => 1,
    }
}

fn run(maintenance: &Maintenance, position: Option<usize>) -> RunRow {
    let status = maintenance.status.as_ref();
    let findings = status.iter().flat_map(|status| &status.findings).filter_map(FindingStatus::parse);
    RunRow {
        name: maintenance.metadata.name.clone().unwrap_or_default(),
        node: maintenance.spec.node_name.clone(),
        phase: maintenance.phase().into(),
        position,
        request: maintenance.spec.own_request(),
        roll: maintenance.spec.roll.clone(),
        passed_over: position.is_none() && context::is_blocked(maintenance),
        since: status.and_then(|status| status.step_started_at.as_ref()).and_then(Time::instant),
        deadline: status.and_then(|status| status.deadline.as_ref()).and_then(Time::instant),
        message: match status {
            Some(status) => status.message.clone(),
            None => "waiting for a leader to pick it up".to_owned(),
        },
        why_not: findings.filter(|finding| finding.status >= Status::Unknown).collect(),
    }
}

#[cfg(test)]
mod tests;

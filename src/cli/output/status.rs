//! Output of `maint status`: the halt, the leader, the nodes and the runs.

mod context;
mod open_reports;

use std::fmt::Write as _;

use jiff::Timestamp;
use maint_core::api::record::Maintenance;
use maint_core::api::{Document, Halt, Hold, Lenient, Phase, Status, Time, VerifiedBoot, is_expired, names};
use maint_core::config::Settings;
use maint_core::facts::{Facts, Item, Lease, Listed, Node, Observation};
use maint_core::report::FindingReport;
use maint_core::report::findings::{self, NodeFindings};
use maint_core::text::sanitize;
use serde::Serialize;

use super::WindowsReport;
use super::lock::LockEntryReport;
use super::style::Style;
use super::table::table;
use super::text::{format_age, push_grouped};

/// The input of a status report.
#[derive(Debug, Clone, Copy)]
pub struct StatusInput<'a> {
    /// Human-readable description of the data source.
    pub source: &'a str,
    /// The local settings. They provide maint's namespace and the duration of the leader's Lease.
    pub settings: &'a Settings,
    /// Whether the user supplied the settings. If not, windows and mode are omitted, because the leader may not use the
    /// defaults.
    pub configured: bool,
    /// Nodes, maint's ConfigMaps, Maintenances and reports, and the DaemonSets that carry kured's lock.
    pub facts: &'a Facts,
    /// The leader's Lease; absent if it does not exist.
    pub lease: &'a Observation<Lease>,
    /// The Maintenances that have not finished.
    pub records: &'a Observation<Vec<Maintenance>>,
    /// One error for each Maintenance that cannot be parsed.
    pub malformed_records: &'a [String],
}

maint_core::api::names! {
    /// The overall status.
    StatusVerdict, "verdict", {
        /// Everything was read, and no run is held.
        Fine = "fine",
        /// Some data could not be read, and no run is known to be held.
        Unknown = "unknown",
        /// A post-check failed or a path is broken, and no run is held.
        Broken = "broken",
        /// A run is held and needs operator action.
        Held = "held",
    }
}

/// The result of `maint status`. Changes within `maint.dev/v1` are additive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StatusReport {
    /// [`names::OUTPUT_API_VERSION`]
    pub api_version: &'static str,
    /// `StatusReport`
    pub kind: &'static str,
    /// When this document was generated. Ages are relative to this time.
    pub generated_at: Timestamp,
    /// The data source.
    pub source: String,
    /// maint's own namespace.
    pub namespace: String,
    /// The overall status.
    pub verdict: StatusVerdict,
    /// The active halt, if any.
    pub halt: Option<Halt>,
    /// The leader; `None` if the Lease is absent or could not be read.
    pub leader: Option<Leader>,
    /// Windows and mode from the supplied configuration; `None` if there is none.
    pub windows: Option<WindowsReport>,
    /// kured's locks; empty if kured is not installed or they could not be read.
    pub locks: Vec<LockEntryReport>,
    /// Post-checks and sweeps that are not clear, worst first.
    pub reports: Vec<open_reports::ReportRow>,
    /// The nodes, in the order returned by the API server.
    pub nodes: Vec<NodeRow>,
    /// The runs: held ones first, then in progress, then pending.
    pub runs: Vec<RunRow>,
    /// What could not be read or parsed, and why.
    pub unread: Vec<String>,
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
    pub place: Option<usize>,
    /// Whether gates block this unattended request, so that later requests go first.
    pub passed_over: bool,
    /// When the current step started.
    pub since: Option<Timestamp>,
    /// The deadline of the current step.
    pub deadline: Option<Timestamp>,
    /// The status message.
    pub message: String,
    /// The blocking findings, worst first, in the format of `maint check`.
    pub why_not: Vec<FindingReport>,
}

impl StatusReport {
    /// Builds the report.
    pub fn new(input: &StatusInput<'_>, now: Timestamp) -> Self {
        let mut unread = Vec::new();
        let halt = halt(input, now, &mut unread);
        let leader = leader(input, now, &mut unread);
        let none = Vec::new();
        if let Some(why) = read_error("Maintenances", input.records) {
            unread.push(why);
        }
        unread.extend(input.malformed_records.iter().cloned());
        let records = input.records.known().unwrap_or(&none);
        let nodes = nodes(&input.facts.nodes, records, now, &mut unread);
        let locks = context::locks(input, now, &mut unread);
        let reports = open_reports::rows(&input.facts.maintenance_reports, &mut unread);
        let places = context::queue_positions(records);
        let mut runs: Vec<(u8, RunRow)> =
            records.iter().map(|record| (phase_rank(record.phase()), run(record, &places))).collect();
        // Queued requests come first, in order, followed by skipped ones.
        let rank = |run: &RunRow| (run.passed_over, run.place);
        runs.sort_by(|a, b| (a.0, rank(&a.1), &a.1.name).cmp(&(b.0, rank(&b.1), &b.1.name)));
        let held = records.iter().any(|record| record.phase() == Phase::Held);
        Self {
            api_version: names::OUTPUT_API_VERSION,
            kind: "StatusReport",
            generated_at: now,
            source: input.source.to_owned(),
            namespace: input.settings.namespace.clone(),
            verdict: match (held, unread.is_empty()) {
                (true, _) => StatusVerdict::Held,
                _ if reports.iter().any(|row| row.status == Status::Block) => StatusVerdict::Broken,
                (false, false) => StatusVerdict::Unknown,
                (false, true) => StatusVerdict::Fine,
            },
            halt,
            leader,
            windows: context::schedule(input, now),
            locks,
            reports,
            nodes,
            runs: runs.into_iter().map(|(_, run)| run).collect(),
            unread,
        }
    }
}

/// Describes why a source could not be read. Returns `None` if it was read or is absent.
fn read_error<T>(what: &str, observation: &Observation<T>) -> Option<String> {
    match observation {
        Observation::Known { .. } | Observation::Absent { .. } => None,
        Observation::NotAsked => Some(format!("{what}: not queried")),
        Observation::Failed { kind, detail, .. } => Some(format!("{what} ({kind}): {detail}")),
    }
}

fn halt(input: &StatusInput<'_>, now: Timestamp, unread: &mut Vec<String>) -> Option<Halt> {
    if let Some(why) = read_error("halt", &input.facts.config_maps) {
        unread.push(why);
        return None;
    }
    let map = names::CONTROL_CONFIG_MAP;
    if let Some(bad) = input.facts.config_maps.known()?.iter().find_map(|item| match item {
        Item::Malformed(bad) if bad.object.ends_with(&format!("/{map}")) => Some(bad),
        _ => None,
    }) {
        unread.push(format!("halt: {bad}; treated as halted"));
        return None;
    }
    let control = input.facts.config_maps.good().find(|one| one.metadata.name == map)?;
    let text = control.data.get(names::CONTROL_HALT_KEY)?;
    match Halt::parse(text) {
        Ok(halt) => (!is_expired(halt.until, now)).then_some(halt),
        Err(error) => {
            let place = format!("ConfigMap {}/{map}", input.settings.namespace);
            unread.push(format!("halt: {place} {error}; treated as halted until `maint unhalt`"));
            None
        }
    }
}

fn leader(input: &StatusInput<'_>, now: Timestamp, unread: &mut Vec<String>) -> Option<Leader> {
    if let Some(why) = read_error("leader", input.lease) {
        unread.push(why);
    }
    let lease = input.lease.known()?;
    let limit = i64::from(input.settings.election.lease_seconds);
    let fresh = lease.renew_time.is_some_and(|renewed| now.duration_since(renewed).as_secs() <= limit);
    Some(Leader { holder: lease.holder.clone(), renewed: lease.renew_time, alive: fresh && !lease.holder.is_empty() })
}

fn nodes(listed: &Listed<Node>, records: &[Maintenance], now: Timestamp, unread: &mut Vec<String>) -> Vec<NodeRow> {
    if let Some(why) = read_error("nodes", listed) {
        unread.push(why);
    }
    let mut rows = Vec::new();
    for item in listed.known().into_iter().flatten() {
        match item {
            Item::Good(node) => rows.push(NodeRow {
                name: node.metadata.name.clone(),
                ready: node.condition("Ready").map(|ready| ready.status.as_str().to_owned()).unwrap_or_default(),
                cordoned_by: cordoned_by(node, records),
                hold: hold(node, now),
                proven: verification_state(node),
            }),
            Item::Malformed(bad) => unread.push(bad.to_string()),
        }
    }
    rows
}

fn cordoned_by(node: &Node, records: &[Maintenance]) -> Option<String> {
    if !node.is_cordoned() {
        return None;
    }
    let manager = node.unschedulable_manager.as_deref();
    let own = node.owner().filter(|_| manager == Some(names::FIELD_MANAGER));
    let Some(owner) = own else { return Some(manager.unwrap_or("unknown").to_owned()) };
    let record = records.iter().find(|record| record.metadata.uid.as_deref() == Some(owner.maintenance.as_str()));
    Some(match record.and_then(|record| record.metadata.name.as_ref()) {
        Some(name) => name.clone(),
        None => format!("maint, for a finished run ({})", owner.maintenance),
    })
}

fn hold(node: &Node, now: Timestamp) -> Option<String> {
    let text = node.metadata.annotations.get(names::ANNOTATION_HOLD)?;
    match Hold::parse(text) {
        Ok(hold) if is_expired(hold.until, now) => None,
        Ok(hold) => {
            let until = hold.until.map(|until| format!(" until {until}")).unwrap_or_default();
            Some(format!("{}{until}: {}", hold.by, hold.reason))
        }
        Err(_) => Some("unreadable, treated as on hold".to_owned()),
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

fn run(record: &Maintenance, places: &[(&str, usize)]) -> RunRow {
    let status = record.status.as_ref();
    let findings = status.iter().flat_map(|status| &status.findings).filter_map(findings::from_record);
    RunRow {
        name: record.metadata.name.clone().unwrap_or_default(),
        node: record.spec.node_name.clone(),
        phase: record.phase().into(),
        place: places.iter().find(|(name, _)| record.metadata.name.as_deref() == Some(*name)).map(|(_, place)| *place),
        passed_over: context::is_skipped(record),
        since: status.and_then(|status| status.step_started_at.as_ref()).and_then(Time::instant),
        deadline: status.and_then(|status| status.deadline.as_ref()).and_then(Time::instant),
        message: status
            .map_or_else(|| "waiting for a leader to pick it up".to_owned(), |status| status.message.clone()),
        why_not: findings.filter(|finding| finding.status >= Status::Unknown).collect(),
    }
}

/// Renders the report as text, starting with the verdict.
pub fn status(report: &StatusReport, style: Style) -> String {
    let mut text = String::new();
    let now = report.generated_at;
    let (severity, line) = headline(report);
    let _ = writeln!(text, "{} {}", style.mark(severity), style.status(severity, &sanitize(&line)));
    let _ = writeln!(
        text,
        "  {}",
        style.dim(&sanitize(&format!("{}, {}", report.source, now.strftime("%Y-%m-%dT%H:%M:%SZ"))))
    );
    if let Some(halt) = &report.halt {
        let until = halt.until.map_or_else(|| "until `maint unhalt`".to_owned(), |until| format!("until {until}"));
        let line = format!("halted by {} for {}, {until}: {}", halt.by, format_age(halt.since, now), halt.reason);
        let _ = writeln!(text, "\n{} {}", style.mark(Status::Warn), sanitize(&line));
    }
    let (severity, line) = leader_line(report);
    let _ = writeln!(text, "\n{} {}", style.mark(severity), sanitize(&line));
    let schedule = context::schedule_line(report.windows.as_ref(), &report.namespace);
    let locks = report.locks.iter().map(|lock| context::lock_line(lock, now));
    for (severity, line) in std::iter::once(schedule).chain(locks).chain(report.reports.iter().map(|row| row.line(now)))
    {
        let _ = writeln!(text, "{} {}", style.mark(severity), sanitize(&line));
    }
    if !report.nodes.is_empty() {
        let _ = write!(text, "\n{}", node_table(&report.nodes));
    }
    runs(&mut text, report, style);
    if !report.unread.is_empty() {
        let _ = writeln!(text, "\ncould not be read");
        for why in &report.unread {
            let _ = writeln!(text, "  {} {}", style.mark(Status::Unknown), sanitize(why));
        }
    }
    text
}

fn headline(report: &StatusReport) -> (Status, String) {
    let of = |predicate: &dyn Fn(&RunRow) -> bool| -> Vec<&str> {
        report.runs.iter().filter(|run| predicate(run)).map(|run| run.node.as_str()).collect()
    };
    let held = of(&|run| run.phase == Phase::Held);
    let pending = of(&|run| run.phase == Phase::Pending);
    let moving = of(&|run| run.phase != Phase::Held && run.phase != Phase::Pending);
    if !held.is_empty() {
        return (Status::Block, format!("HELD {}: operator action required; no other run starts", held.join(", ")));
    }
    if let Some(row) = report.reports.iter().find(|row| row.status == Status::Block) {
        return (Status::Block, format!("UNHEALTHY: maint report {}", row.name));
    }
    if !report.unread.is_empty() {
        return (Status::Unknown, "UNKNOWN: some data could not be read".to_owned());
    }
    if let Some(halt) = &report.halt {
        return (Status::Warn, format!("HALTED by {}: {}", halt.by, halt.reason));
    }
    if !report.leader.as_ref().is_some_and(|leader| leader.alive) {
        return (Status::Warn, "NO LEADER: no run starts or continues".to_owned());
    }
    match (moving.is_empty(), pending.len()) {
        (false, _) => (Status::Pass, format!("IN PROGRESS on {}", moving.join(", "))),
        (true, 0) => (Status::Pass, "IDLE: no runs or requests".to_owned()),
        (true, _) => (Status::Pass, format!("WAITING: {} to be maintained", pending.join(", "))),
    }
}

fn leader_line(report: &StatusReport) -> (Status, String) {
    let now = report.generated_at;
    match &report.leader {
        None if report.unread.iter().any(|why| why.starts_with("leader")) => {
            (Status::Unknown, "leader: could not be read".to_owned())
        }
        None => (Status::Warn, "leader: none has ever been elected; is `maint serve` deployed?".to_owned()),
        Some(Leader { holder, renewed, .. }) if holder.is_empty() => {
            let when = renewed.map(|at| format!(", released {} ago", format_age(at, now))).unwrap_or_default();
            (Status::Warn, format!("leader: none{when}"))
        }
        Some(Leader { holder, renewed, alive }) => {
            let when =
                renewed.map_or_else(|| "never renewed".to_owned(), |at| format!("renewed {} ago", format_age(at, now)));
            let (severity, dead) = if *alive { (Status::Pass, "") } else { (Status::Warn, " (Lease expired)") };
            (severity, format!("leader: {holder}, {when}{dead}"))
        }
    }
}

fn node_table(nodes: &[NodeRow]) -> String {
    let mut rows = vec![["NAME", "READY", "CORDONED-BY", "HOLD", "VERIFIED"].map(str::to_owned).to_vec()];
    for node in nodes {
        let ready = match node.ready.as_str() {
            "True" => "yes",
            "False" => "NO",
            _ => "unknown",
        };
        let proven = if node.proven == "no" { "no, booted since" } else { node.proven };
        let or_dash = |text: &Option<String>| text.as_ref().map_or_else(|| "-".to_owned(), |text| sanitize(text));
        rows.push(vec![
            sanitize(&node.name),
            ready.to_owned(),
            or_dash(&node.cordoned_by),
            or_dash(&node.hold),
            proven.to_owned(),
        ]);
    }
    table(&rows)
}

fn runs(text: &mut String, report: &StatusReport, style: Style) {
    if report.runs.is_empty() {
        return;
    }
    let now = report.generated_at;
    let queued = report.runs.iter().filter(|run| run.place.is_some()).count();
    let mut rows = vec![["RUN", "NODE", "PHASE", "AGE", "DEADLINE", "MESSAGE"].map(str::to_owned).to_vec()];
    for run in &report.runs {
        rows.push(vec![
            sanitize(&run.name),
            sanitize(&run.node),
            phase_cell(run, queued),
            run.since.map_or_else(|| "-".to_owned(), |at| format_age(at, now)),
            run.deadline.map_or_else(|| "-".to_owned(), |at| at.strftime("%H:%M:%SZ").to_string()),
            sanitize(&run.message),
        ]);
    }
    let _ = write!(text, "\n{}", table(&rows));
    let blocked = report.runs.iter().filter(|run| !run.why_not.is_empty());
    let blocked: Vec<NodeFindings<'_>> = blocked.map(|run| (run.node.as_str(), run.why_not.iter().collect())).collect();
    push_grouped(text, &blocked, |node| format!("{} is blocked by", sanitize(node)), style, now);
    if let Some(held) = report.runs.iter().find(|run| run.phase == Phase::Held) {
        let _ = writeln!(text, "\n  maint show {}", sanitize(&held.name));
    }
}

/// Returns the phase, with the queue position for a request.
fn phase_cell(run: &RunRow, queued: usize) -> String {
    match (run.place, run.passed_over) {
        (Some(place), _) => format!("{}, {place} of {queued} in queue", run.phase),
        (None, true) => format!("{}, skipped", run.phase),
        (None, false) => run.phase.to_string(),
    }
}

#[cfg(test)]
mod tests;

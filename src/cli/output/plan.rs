//! Output of `maint plan`: what a run would do on a node, or which node is next.

mod effects;
mod night;
mod short;
mod text;

use jiff::Timestamp;
use maint_core::api::{
    self, Finding, GateId, Moment, Reason, Remediation, SourceId, Status, Strategy, Trigger, Verdict, check_command,
    names,
};
use maint_core::config::Mode;
use maint_core::drain::{DrainPlan, ExpectedDowntime};
use maint_core::preview::{
    Candidate, Candidates, Drain, Forecast, InFlight, Night, Preview, Readiness, SetupFault, StartTime, Step,
};
use maint_core::scheduling::requests::ActionChoice;
use maint_core::scheduling::requests::HeldBack;
use maint_core::text::command::Command;
use maint_core::text::count;
use serde::Serialize;

use super::check::{Origin, SkippedSource};
use super::closed_window;
use super::tally::Tally;

pub use short::{plan as short_plan, warnings};
pub use text::{order, plan};

const NO_ACTION: &str = "no action can reboot it";
/// The most workloads that the order of the nodes names in a terminal, for each length of downtime.
const MAX_DOWN_IN_ORDER: usize = 2;

/// Fields shared by [`PlanReport`] and [`PlanOrderReport`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PlanHeader {
    /// [`names::OUTPUT_API_VERSION`]
    pub api_version: &'static str,
    /// `PlanReport` or `PlanOrderReport`
    pub kind: &'static str,
    /// When this document was generated.
    pub generated_at: Timestamp,
    /// The time at which the cluster was evaluated.
    pub now: Timestamp,
    /// The time at which windows, the halt and holds were evaluated, if it differs from `now`.
    pub at: Option<Timestamp>,
    /// Where the facts came from.
    pub source: Origin,
    /// Sources that this input does not provide. They do not affect the verdict.
    #[serde(rename = "notAsked")]
    pub not_queried: Vec<SkippedSource>,
}

impl PlanHeader {
    /// Creates the header. The report that embeds it sets `kind`.
    pub fn new(
        generated_at: Timestamp,
        now: Timestamp,
        at: Option<Timestamp>,
        source: Origin,
        not_queried: &[SourceId],
    ) -> Self {
        Self {
            api_version: names::OUTPUT_API_VERSION,
            kind: "",
            generated_at,
            now,
            at,
            source,
            not_queried: not_queried
                .iter()
                .filter_map(|source| SkippedSource::for_source(*source, Moment::Start))
                .collect(),
        }
    }
}

/// The plan for one node. Changes within `maint.dev/v1` are additive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PlanReport {
    /// The evaluation time and source.
    #[serde(flatten)]
    pub head: PlanHeader,
    /// The node.
    pub node: String,
    /// Whether a run could start and complete.
    pub verdict: Verdict,
    /// The verdict as a message.
    pub message: String,
    /// Name of the scope.
    pub scope: String,
    /// Whether the scope reboots the node.
    #[serde(skip)]
    pub reboots: bool,
    /// How pods are handled.
    pub strategy: Strategy,
    /// Why this strategy was chosen.
    pub strategy_reason: String,
    /// The action that takes the node down.
    pub acts: ActionChoice,
    /// Whether the run has an action and its images.
    pub readiness: Readiness,
    /// What triggers the run.
    pub trigger: Trigger,
    /// Name of the node's pending Maintenance, if any.
    pub wish: Option<String>,
    /// The backoff that delays an unattended run, and the request that waits for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_back: Option<HeldBack>,
    /// The node's run in progress, if any.
    pub in_flight: Option<InFlight>,
    /// Summary of the gate results.
    pub gates: GatesReport,
    /// When the run would start.
    pub begins: StartTime,
    /// The drain plan; `None` with strategy cordon-only.
    pub drain: Option<Drain>,
    /// The workloads that will have no Ready pod; `None` if the node's pods are unknown.
    pub downtime: Option<Vec<ExpectedDowntime>>,
    /// What could not be read, and what the plan omits as a result.
    pub unread: Vec<String>,
    /// The steps of the run, in order.
    pub steps: Vec<Step>,
    /// The configured expected duration of a run, in seconds.
    pub expected_duration_seconds: i64,
    /// Whether this is the dry run of a command that would request the run.
    #[serde(skip)]
    pub is_dry_run: bool,
    /// Whether a command is about to request the run.
    #[serde(skip)]
    pub is_confirmation: bool,
    /// The verdict as the text shows it.
    #[serde(skip)]
    headline: (Status, String),
}

impl PlanReport {
    /// Whether a gate blocks for a cause that waiting does not end.
    pub fn is_blocked_for_good(&self) -> bool {
        self.gates.stopping.iter().any(|finding| !finding.problems_where(blocks_for_good).is_empty())
    }
}

fn blocks_for_good(part: &api::Problem) -> bool {
    part.status == Status::Block && part.standing().is_lasting()
}

/// Summary of the gate results.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GatesReport {
    /// The verdict of the gates alone.
    pub verdict: Verdict,
    /// Number of gates that pass or do not apply.
    pub fine: usize,
    /// How many of them do not apply.
    #[serde(skip)]
    pub not_applicable: usize,
    /// Number of gates that warn.
    pub warnings: usize,
    /// Findings that block or are unknown.
    #[serde(serialize_with = "maint_core::report::findings::serialize")]
    pub stopping: Vec<Finding>,
    /// The warnings about harm that outlasts the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lasting_effects: Vec<String>,
    /// The other warnings about this node, one for each reason.
    #[serde(skip)]
    pub risks: Vec<String>,
    /// The command that shows all findings.
    pub command: Command,
}

fn lasting_effects(findings: &[Finding]) -> Vec<String> {
    findings.iter().flat_map(Finding::lasting_effects).map(describe_effect).collect()
}

fn describe_effect(part: &api::Problem) -> String {
    match &part.outlook.needs {
        // The general remedy of a reason adds nothing to its message.
        needs if *needs == Remediation::default_for(part.reason).needs => part.message.clone(),
        needs => format!("{}; needs {needs}", part.message),
    }
}

impl PlanReport {
    /// Builds the report. `input` has the arguments that name a dump, each with a leading space.
    pub fn new(head: PlanHeader, preview: Preview, input: &str, expected_duration_seconds: i64) -> Self {
        let (_, message) = headline(&preview);
        let headline = text_headline(&preview);
        let command = check_command(&preview.node, &preview.scope.name, preview.trigger == Trigger::Manual).with(input);
        // No `..`, so that a new field causes a compile error here.
        let Preview {
            node,
            verdict,
            scope,
            strategy,
            strategy_reason,
            acts,
            readiness,
            trigger,
            request: wish,
            held_back,
            in_flight,
            mut findings,
            drain,
            downtime,
            unread,
            begins,
            steps,
        } = preview;
        findings.sort_by_key(|finding| finding.standing().precedence());
        let warnings = findings.iter().filter(|finding| finding.status == Status::Warn).count();
        let gates = GatesReport {
            verdict: Verdict::from_findings(&findings),
            fine: findings.iter().filter(|finding| !finding.blocks()).count() - warnings,
            not_applicable: findings.iter().filter(|finding| finding.status == Status::NotApplicable).count(),
            warnings,
            lasting_effects: lasting_effects(&findings),
            risks: effects::risks(&findings, matches!(drain, Some(Drain::Planned(_)))),
            stopping: findings.into_iter().filter(Finding::blocks).collect(),
            command,
        };
        Self {
            head: PlanHeader { kind: "PlanReport", ..head },
            node,
            verdict,
            message,
            reboots: scope.reboots,
            scope: scope.name,
            strategy,
            strategy_reason,
            acts,
            readiness,
            trigger,
            wish,
            held_back,
            in_flight,
            gates,
            begins,
            drain,
            downtime,
            unread,
            steps,
            expected_duration_seconds,
            is_dry_run: false,
            is_confirmation: false,
            headline,
        }
    }
}

/// The order in which nodes would be maintained. Changes within `maint.dev/v1` are additive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PlanOrderReport {
    /// The evaluation time and source.
    #[serde(flatten)]
    pub head: PlanHeader,
    /// The worst verdict of all nodes.
    pub verdict: Verdict,
    /// Whether the listed nodes requested a reboot. If none did, all nodes are listed.
    #[serde(rename = "wished")]
    pub requested: bool,
    /// Why the reboot requests could not be determined.
    pub unknown: Option<String>,
    /// The node that runs the leader's pod, which usually goes last; `None` if unknown.
    pub leader: Option<String>,
    /// Whether nodes with the primary of a database go after it.
    #[serde(skip)]
    pub has_primaries: bool,
    /// Runs in progress.
    pub in_flight: Vec<InFlight>,
    /// The first node that is not blocked now.
    pub next: Option<String>,
    /// The nodes, in the order in which they would start.
    pub nodes: Vec<PlanOrderEntry>,
    /// When each node would start, and which nodes would not. In mode `observe` and without requests, this is what would
    /// happen in mode `auto` with a request for each listed node.
    pub night: Night,
    /// What is expected in the next window.
    pub forecast: Forecast,
    /// Maximum number of nodes that start in one window.
    pub max_nodes_per_window: u32,
    /// Arguments that repeat this query for one node, each preceded by a space.
    pub arguments: String,
}

/// One node in the order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PlanOrderEntry {
    /// The node.
    pub node: String,
    /// Whether a run could start and complete.
    pub verdict: Verdict,
    /// The verdict as a message.
    pub message: String,
    /// The source of the reboot request.
    pub wish: Option<String>,
    /// When the reboot was requested.
    pub since: Option<Timestamp>,
    /// Name of the scope.
    pub scope: String,
    /// How pods are handled.
    pub strategy: Strategy,
    /// Summary of the drain; `None` with strategy cordon-only.
    pub drain: Option<DrainSummary>,
    #[serde(skip)]
    lacks_action: bool,
    /// Whether nothing is known to delay its drain.
    #[serde(skip)]
    drains_in_time: bool,
    /// The lines about what goes down.
    #[serde(skip)]
    downtime: Vec<String>,
    /// The lines about harm that outlasts the run.
    #[serde(skip)]
    lasting_harm: Vec<String>,
    /// The verdict as the text shows it.
    #[serde(skip)]
    headline: (Status, String),
}

/// Summary of a drain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DrainSummary {
    /// Number of pods to evict.
    pub pods: usize,
    /// Number of waves.
    pub waves: usize,
    /// Number of pods that can never be evicted.
    pub never: usize,
    /// Estimated duration in seconds, if nothing blocks the drain.
    pub estimate_seconds: Option<i64>,
    /// The summary as a message.
    pub message: String,
}

impl PlanOrderReport {
    /// Builds the report from the candidates and their entries, which must be in the same order.
    pub fn new(
        head: PlanHeader,
        candidates: Candidates,
        entries: Vec<PlanOrderEntry>,
        forecast: Forecast,
        leader: Option<String>,
        max_nodes_per_window: u32,
        arguments: String,
    ) -> Self {
        let Candidates { nodes, requested, unknown, in_flight, has_primaries } = candidates;
        let nodes: Vec<PlanOrderEntry> =
            nodes.into_iter().zip(entries).map(|(candidate, entry)| with_request(entry, candidate)).collect();
        // The verdict is at best unknown if there are no nodes or the reboot requests could not be determined.
        let known = if unknown.is_some() || nodes.is_empty() { Verdict::Unknown } else { Verdict::Clear };
        let is_conditional = !requested || forecast.night.mode == Mode::Observe;
        let night = match &forecast.if_allowed {
            Some(night) if is_conditional => night.clone(),
            _ => forecast.night.clone(),
        };
        Self {
            head: PlanHeader { kind: "PlanOrderReport", ..head },
            verdict: nodes.iter().map(|node| node.verdict).fold(known, Verdict::max),
            requested,
            leader,
            has_primaries,
            in_flight,
            next: nodes.iter().find(|node| node.verdict == Verdict::Clear).map(|node| node.node.clone()),
            unknown,
            nodes,
            night,
            forecast,
            max_nodes_per_window,
            arguments,
        }
    }
}

/// Adds the candidate's reboot request to its entry.
fn with_request(entry: PlanOrderEntry, candidate: Candidate) -> PlanOrderEntry {
    PlanOrderEntry {
        since: candidate.need.as_ref().and_then(|need| need.created),
        wish: candidate.need.map(|need| need.description),
        ..entry
    }
}

impl PlanOrderEntry {
    /// Summarizes a preview. [`PlanOrderReport::new`] adds the request.
    pub fn from_preview(preview: Preview) -> Self {
        let (_, message) = headline(&preview);
        let headline = text_headline(&preview);
        let drain = preview.drain.as_ref().map(|drain| match drain {
            Drain::Planned(plan) => DrainSummary {
                pods: plan.planned(),
                waves: plan.waves.len(),
                never: plan.never.len(),
                estimate_seconds: plan.estimate_seconds,
                message: plan.verdict_line(),
            },
            Drain::Unknown { unknown } => {
                DrainSummary { pods: 0, waves: 0, never: 0, estimate_seconds: None, message: unknown.clone() }
            }
        });
        let limit = short::in_terminal(MAX_DOWN_IN_ORDER);

        let mut lasting_harm = effects::lasting_harm(&preview.findings);
        if let Some(Drain::Planned(plan)) = &preview.drain {
            lasting_harm.extend(effects::lost_volumes(plan));
        }

        Self {
            lacks_action: lacks_action(&preview),
            drains_in_time: matches!(&preview.drain, Some(Drain::Planned(plan)) if drains_in_time(plan)),
            downtime: effects::downtime_lines(preview.downtime.as_deref().unwrap_or_default(), |_| limit),
            lasting_harm,
            node: preview.node,
            verdict: preview.verdict,
            message,
            wish: None,
            since: None,
            scope: preview.scope.name,
            strategy: preview.strategy,
            drain,
            headline,
        }
    }
}

fn drains_in_time(plan: &DrainPlan) -> bool {
    plan.unknown.is_empty() && plan.estimate_seconds.is_some_and(|seconds| seconds <= plan.deadline_seconds)
}

/// Like [`headline`], but a node that lacks only an open window is not called blocked.
fn text_headline(preview: &Preview) -> (Status, String) {
    let blocking = preview.findings.iter().filter(|finding| finding.blocks());
    let stopping: Vec<Finding> = blocking.cloned().collect();
    let can_drain = match &preview.drain {
        Some(Drain::Planned(plan)) => plan.never.is_empty() && plan.unknown.is_empty(),
        Some(Drain::Unknown { .. }) => false,
        None => true,
    };
    let can_run = can_drain && preview.in_flight.is_none() && preview.readiness.problem.is_none();
    if !can_run || !closed_window::is_only_obstacle(&stopping) {
        return headline(preview);
    }

    let tally = Tally(preview.findings.iter().map(|finding| (finding.status, finding.gate, finding.reason)).collect());
    (closed_window::STATUS, format!("{}{}", closed_window::VERDICT, tally.warnings()))
}

/// Returns the status and the verdict line, without the node name.
fn headline(preview: &Preview) -> (Status, String) {
    let planned = match &preview.drain {
        Some(Drain::Planned(plan)) => Some(plan),
        _ => None,
    };
    let never = planned.map_or(0, |plan| plan.never.len());
    let mut findings: Vec<&Finding> = preview.findings.iter().collect();
    findings.sort_by_key(|finding| finding.standing().precedence());
    let tally = Tally(findings.iter().map(|finding| (finding.status, finding.gate, finding.reason)).collect());
    let mut is_unsaid = lacks_action(preview) && preview.in_flight.is_none();
    let (status, line) = if let Some(run) = &preview.in_flight {
        (Status::Block, format!("IN PROGRESS: {} is {}", run.maintenance, run.phase))
    } else if preview.readiness.blocks
        && let Some(problem) = &preview.readiness.problem
    {
        is_unsaid &= !matches!(problem, SetupFault::NoAction(_));
        let what = match problem {
            SetupFault::NoAction(_) => NO_ACTION,
            SetupFault::NoImage(_) => "a pod of the run can never get its image",
        };
        let also = tally.first(Status::Block).map_or_default(|first| format!("; also blocked by {first}"));
        (Status::Block, format!("BLOCKED: {what}{also}"))
    } else if never > 0 && Finding::first_cause(&preview.findings).is_none_or(|first| is_covered_by_drain(first.gate)) {
        let others: Vec<String> = findings
            .iter()
            .filter(|finding| finding.status == Status::Block && !is_covered_by_drain(finding.gate))
            .map(|finding| format!("{} ({})", finding.gate, finding.reason))
            .collect();
        let also = if others.is_empty() { String::new() } else { format!("; also blocked by {}", others.join(", ")) };
        (Status::Block, format!("BLOCKED: cannot drain, {} can never be evicted{also}", count(never, "pod")))
    } else if let Some(first) = tally.first(Status::Block) {
        (Status::Block, format!("BLOCKED by {first}"))
    } else if let Some(first) = tally.first(Status::Unknown) {
        (Status::Unknown, format!("UNKNOWN because of {first}"))
    } else if preview.verdict == Verdict::Unknown {
        (Status::Unknown, format!("UNKNOWN because its pods could not be read ({})", Reason::ObservationFailed))
    } else {
        let mut doubts = Vec::new();
        if preview.acts.action.is_none() {
            // Unknown settings may have an action.
            let none = if lacks_action(preview) { NO_ACTION } else { "no action is known that can reboot it" };
            doubts.push(none.to_owned());
            is_unsaid = false;
        }
        if !preview.readiness.missing_images.is_empty() {
            doubts.push("it seems to lack an image".to_owned());
        }
        match planned.map_or(0, |plan| plan.exhausted_budgets()) {
            0 => {}
            1 => doubts.push("1 disruption budget currently allows no eviction".to_owned()),
            held => doubts.push(format!("{held} disruption budgets currently allow no eviction")),
        }
        if doubts.is_empty() {
            (Status::Pass, format!("CLEAR for {}", preview.scope.name))
        } else {
            (Status::Warn, format!("CLEAR for {}, but {}", preview.scope.name, doubts.join(", and ")))
        }
    };
    let also = if is_unsaid { format!("; {NO_ACTION}") } else { String::new() };
    (status, format!("{line}{}{also}", tally.warnings()))
}

/// Whether the drain plan already reports a gate's findings.
const fn is_covered_by_drain(gate: GateId) -> bool {
    matches!(gate, GateId::DisruptionBudgets | GateId::Workloads)
}

const fn lacks_action(preview: &Preview) -> bool {
    matches!(preview.readiness.problem, Some(SetupFault::NoAction(_)))
}

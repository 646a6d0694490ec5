//! The metrics of runs and requests. A finished run is reduced to counts, so memory does not grow with the history.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{MAX_LABELED_NODES, Metric, count, label};
use crate::api::v1alpha1::{Maintenance, MaintenanceStatus};
use crate::api::{GateId, Phase, Reason, Status, Time, Trigger};
use crate::config::Settings;
use crate::facts::Facts;
use crate::gates::GATES;
use crate::scheduling::backlog::FirstRequests;

/// The reason of a request that no gate blocks.
const QUEUED: &str = "Queued";

/// Whether a request starts, and the reason.
type Decision = (&'static str, &'static str);

/// What the leader knows about the Maintenances.
#[derive(Debug, Default)]
pub struct Runs {
    /// The finished runs are still being restored. Their totals are left out, because they would seem to increase.
    pub is_incomplete: bool,
    unfinished: BTreeMap<String, Unfinished>,
    requested: FirstRequests,
    /// By node, the name of its pool.
    pools: BTreeMap<String, String>,
    decisions: BTreeMap<Decision, i64>,
    results: BTreeMap<Phase, i64>,
    evicted: i64,
    last_success: Option<Timestamp>,
}

#[derive(Debug)]
struct Unfinished {
    node: String,
    phase: Phase,
    /// For an unattended request, since when its node has waited.
    waits_since: Option<Timestamp>,
    entered: Option<Timestamp>,
    decision: Option<Decision>,
    /// The gate and status of each finding that did not pass, and since when.
    findings: Vec<(GateId, Status, Option<Timestamp>)>,
}

impl Runs {
    /// Records the pool of each node, whose windows determine when its reboot is overdue.
    pub fn set_pools(&mut self, facts: &Facts, settings: &Settings) {
        if facts.nodes.known().is_some() {
            let nodes = facts.nodes.valid();
            self.pools = nodes
                .filter_map(|node| Some((node.metadata.name.clone(), settings.pool_of(node)?.name.clone())))
                .collect();
        }
    }

    /// Records the stored Maintenances at the start of a term. Returns the phase durations of the finished ones.
    pub fn restore(&mut self, maintenances: &[Maintenance]) -> Vec<(Phase, i64)> {
        let mut oldest_first: Vec<&Maintenance> = maintenances.iter().collect();
        oldest_first.sort_by_key(|maintenance| &maintenance.metadata.creation_timestamp);
        oldest_first.into_iter().flat_map(|maintenance| self.add(maintenance)).collect()
    }

    /// Records a Maintenance that was read or written. Returns the seconds in each phase if it has just finished.
    pub fn observe(&mut self, maintenance: &Maintenance) -> Vec<(Phase, i64)> {
        let is_counted = maintenance.phase().is_terminal() && !self.unfinished.contains_key(maintenance.name());
        if is_counted { Vec::new() } else { self.add(maintenance) }
    }

    /// Forgets a deleted Maintenance.
    pub fn remove(&mut self, name: &str) {
        self.unfinished.remove(name);
    }

    fn add(&mut self, maintenance: &Maintenance) -> Vec<(Phase, i64)> {
        let (phase, node, empty) = (maintenance.phase(), &maintenance.spec.node_name, MaintenanceStatus::default());
        let status = maintenance.status.as_ref().unwrap_or(&empty);
        let entered = status.step_started_at.as_ref().and_then(Time::instant);
        let before = self.unfinished.remove(maintenance.name());
        self.requested.add(maintenance);
        if phase.is_terminal() {
            *self.results.entry(phase).or_default() += 1;
            self.evicted += status.drain.as_ref().map_or(0, |drain| drain.evicted);
            if phase == Phase::Succeeded {
                self.last_success = self.last_success.max(entered);
            }
            return phase_durations(status);
        }
        let decision = maintenance.status.as_ref().map(|status| decision_of(phase, status));
        if let Some(current) = decision
            && before.is_none_or(|before| before.decision != decision)
        {
            *self.decisions.entry(current).or_default() += 1;
        }

        let mut findings = Vec::new();
        for finding in &status.findings {
            if let (Ok(gate), Some(known)) = (finding.gate.parse(), finding.status.known()) {
                let since = finding.since.as_ref().or(status.blocked_since.as_ref()).and_then(Time::instant);
                findings.push((gate, known, since));
            }
        }

        let is_waiting = phase == Phase::Pending && maintenance.spec.trigger == Trigger::Unattended;
        let waits_since = if is_waiting { self.requested.since(maintenance) } else { None };
        let run = Unfinished { node: node.clone(), phase, waits_since, entered, decision, findings };
        self.unfinished.insert(maintenance.name().to_owned(), run);
        Vec::new()
    }

    /// The metrics of decisions, phases, results, gates and the backlog.
    pub fn metrics(&self, settings: &Settings, now: Timestamp) -> Vec<Metric> {
        let decisions = self.decisions.iter().map(|((decision, reason), count)| {
            ([label("decision", decision), label("reason", reason)].concat(), *count)
        });
        let in_phase = |phase: Phase| self.unfinished.values().filter(move |run| run.phase == phase);
        let (results, phases): (Vec<Phase>, Vec<Phase>) = Phase::ALL.iter().partition(|phase| phase.is_terminal());
        let results = results.iter().map(|phase| (label("result", phase), *self.results.get(phase).unwrap_or(&0)));
        let entered = phases.iter().filter_map(|phase| {
            Some((label("phase", phase), in_phase(*phase).filter_map(|run| run.entered).min()?.as_second()))
        });
        let totals = [
            Metric::gauge("runs", "Finished runs and requests, by `result`", results).counter(),
            Metric::single("evictions", "Pods that finished runs evicted", Some(self.evicted)).counter(),
            Metric::time("run_last_success_timestamp_seconds", "When a run last succeeded", self.last_success),
        ];
        let mut metrics = vec![
            Metric::gauge("decisions", "Changes of the `decision` about a request, by `reason`", decisions).counter(),
        ];
        if !self.is_incomplete {
            metrics.extend(totals);
        }
        metrics.extend([
            Metric::gauge(
                "run_phase",
                "Runs and requests in each `phase`",
                phases.iter().map(|phase| (label("phase", phase), count(in_phase(*phase)))),
            ),
            Metric::gauge("run_phase_since_timestamp_seconds", "When the oldest run entered the `phase`", entered),
        ]);
        metrics.extend(self.gates(settings));
        metrics.extend(self.backlog(settings, now));
        metrics
    }

    fn gates(&self, settings: &Settings) -> [Metric; 2] {
        let gates = GATES.iter().map(|gate| gate.id.to_string());
        let gates: Vec<String> =
            gates.chain(settings.custom.iter().map(|gate| GateId::Custom(gate.id).to_string())).collect();
        let findings = || self.unfinished.values().flat_map(|run| &run.findings);
        let states = gates.iter().flat_map(|gate| {
            [Status::Warn, Status::Unknown, Status::Block].map(|state| {
                let is_set = findings().any(|(id, status, _)| id.as_str() == gate && *status == state);
                ([label("gate", gate), label("state", state)].concat(), i64::from(is_set))
            })
        });
        let since = gates.iter().filter_map(|gate| {
            let blocking = findings().filter(|(id, status, _)| id.as_str() == gate && *status >= Status::Unknown);
            Some((label("gate", gate), blocking.filter_map(|(.., since)| *since).min()?.as_second()))
        });
        [
            Metric::gauge("gate_state", "Whether the `gate` has this `state` for any run or request", states),
            Metric::gauge("gate_block_since_timestamp_seconds", "Since when the `gate` has blocked", since),
        ]
    }

    fn backlog(&self, settings: &Settings, now: Timestamp) -> [Metric; 4] {
        let mut waiting: Vec<(Timestamp, &str)> =
            self.unfinished.values().filter_map(|run| Some((run.waits_since?, run.node.as_str()))).collect();
        waiting.sort_unstable();
        waiting.dedup();
        let overdue = waiting.iter().filter(|(since, node)| {
            let pool = settings.pools.iter().find(|pool| self.pools.get(*node) == Some(&pool.name));
            settings.schedule_of(pool).is_overdue(*since, settings.monitor.overdue_days, now)
        });
        let age = waiting.first().map_or(0, |(since, _)| now.duration_since(*since).as_secs());
        [
            Metric::single("reboot_backlog", "Nodes that wait for an unattended reboot", Some(waiting.len())),
            Metric::single("reboot_backlog_age_seconds", "How long the first node has waited, or 0", Some(age)),
            Metric::single("reboots_overdue", "Nodes that have waited beyond `overdue_days`", Some(count(overdue))),
            Metric::gauge(
                "node_reboot_required_since_timestamp_seconds",
                "Since when the `node` has waited, for the nodes that have waited longest",
                waiting.iter().take(MAX_LABELED_NODES).map(|(since, node)| (label("node", node), since.as_second())),
            ),
        ]
    }
}

fn decision_of(phase: Phase, status: &MaintenanceStatus) -> Decision {
    if phase.is_in_flight() {
        return ("run", Reason::Passed.as_str());
    }
    let Some(finding) = status.findings.iter().find(|finding| finding.blocks()) else { return ("skip", QUEUED) };
    // Another version may have stored a reason that this one does not know.
    let reason = finding.reason.get().unwrap_or(Reason::ObservationMalformed);
    let decision = match reason {
        Reason::Halted => "halt",
        _ if finding.standing().is_chosen() || finding.gate == GateId::Window.as_str() => "skip",
        _ if finding.status == Status::Unknown => "unknown",
        _ => "block",
    };
    (decision, reason.as_str())
}

/// The seconds that a run spent in each phase in flight.
fn phase_durations(status: &MaintenanceStatus) -> Vec<(Phase, i64)> {
    let mut seconds: BTreeMap<Phase, i64> = BTreeMap::new();
    for (entry, next) in status.timeline.iter().zip(status.timeline.iter().skip(1)) {
        if let (Ok(phase), Some(from), Some(to)) = (entry.phase.get(), entry.at.instant(), next.at.instant())
            && phase.is_in_flight()
        {
            *seconds.entry(phase).or_default() += to.duration_since(from).as_secs().max(0);
        }
    }
    seconds.into_iter().collect()
}

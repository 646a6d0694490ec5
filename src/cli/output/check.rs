//! The output of `maint check`.

use jiff::Timestamp;
use maint_core::api::{Finding, GateId, Moment, SourceId, Strategy, Trigger, Verdict};
use maint_core::config::Scope;
use maint_core::gates::GATES;
use serde::Serialize;

use super::header::Header;
use crate::cli::terminal::{self, local_time};

/// The parameters of a check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckParameters {
    /// Name of the scope.
    pub scope: String,
    /// How the node's pods are handled.
    pub strategy: Strategy,
    /// Why this strategy applies.
    pub strategy_reason: String,
    /// The moment of a run that was evaluated.
    pub moment: Moment,
    /// Whether the run is manual or unattended.
    pub trigger: Trigger,
}

impl CheckParameters {
    /// Names those that are not the default, or all with `-v`.
    pub(super) fn describe(&self) -> Option<String> {
        let Self { scope, strategy, strategy_reason, moment, trigger } = self;
        let is_plain_reboot = scope == Scope::DEFAULT && *strategy == Strategy::Drain;
        let parts = [
            (scope == Scope::DEFAULT, format!("scope {scope}")),
            (is_plain_reboot, format!("strategy {strategy} ({strategy_reason})")),
            (*moment == Moment::Start, format!("moment {moment}")),
            (*trigger == Trigger::Unattended, format!("{trigger} run")),
        ];

        let shown = parts.into_iter().filter(|(is_default, _)| !is_default || terminal::is_verbose());
        shown.map(|(_, part)| part).reduce(|all, part| format!("{all}, {part}"))
    }
}

/// Where the facts came from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    /// `dump` or `live`.
    pub kind: &'static str,
    /// Path of the dump, or the kubeconfig context.
    pub name: String,
    /// The source of the time from which ages are measured.
    pub clock: Clock,
}

impl Origin {
    /// Names the source and the time at which it was evaluated. A terminal omits the current time.
    pub(super) fn describe(&self, now: Timestamp) -> String {
        if self.clock == Clock::Machine && terminal::folds() {
            return format!("{} {}", self.kind, self.name);
        }

        let now = local_time::full(now);
        format!("{} {}, evaluated at {now} ({})", self.kind, self.name, self.clock.describe())
    }
}

maint_core::api::names! {
    /// Where `now` comes from.
    Clock, "clock", {
        /// This machine's clock.
        Machine = "machine",
        /// `--now`, or `--at`.
        Given = "given",
        /// The newest `renewTime` of the Leases in the dump.
        NewestLease = "newest-lease",
        /// The newest timestamp in a dump whose Leases are missing or old.
        NewestTimestamp = "newest-timestamp",
        /// The time at which a snapshot was taken.
        Snapshot = "snapshot",
    }
}

impl Clock {
    /// A description for users.
    pub const fn describe(self) -> &'static str {
        match self {
            Self::Machine => "local clock",
            Self::Given => "set by --now",
            Self::NewestLease => "latest Lease renewal in the dump",
            Self::NewestTimestamp => "newest timestamp in the dump",
            Self::Snapshot => "time of the snapshot",
        }
    }
}

/// The output of `maint check`. Changes within `maint.dev/v1` are additive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckReport {
    #[serde(flatten)]
    pub header: Header,
    /// The evaluation time, from which ages are measured.
    pub now: Timestamp,
    /// Where the facts came from.
    pub source: Origin,
    /// The parameters of the check.
    #[serde(flatten)]
    pub question: CheckParameters,
    /// The worst verdict of all nodes.
    pub verdict: Verdict,
    /// The nodes, in the order of the API's list.
    pub nodes: Vec<NodeReport>,
    /// The sources that this input cannot provide. They do not affect the verdict.
    #[serde(rename = "notAsked")]
    pub not_queried: Vec<SkippedSource>,
}

/// The result for one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeReport {
    /// Its name.
    pub name: String,
    /// The verdict. A block takes precedence over an unknown.
    pub verdict: Verdict,
    /// The finding of each gate, in table order.
    #[serde(serialize_with = "maint_core::report::findings::serialize")]
    pub findings: Vec<Finding>,
}

/// A source that this input cannot provide.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SkippedSource {
    /// The source.
    pub source: SourceId,
    /// What the source provides.
    pub what: &'static str,
    /// The gates that read it.
    pub gates: Vec<GateId>,
}

impl CheckReport {
    /// Builds the report from each node's findings.
    pub fn new(
        generated_at: Timestamp,
        now: Timestamp,
        source: Origin,
        question: CheckParameters,
        results: Vec<(String, Vec<Finding>)>,
        not_queried: &[SourceId],
    ) -> Self {
        let nodes: Vec<NodeReport> = results
            .into_iter()
            .map(|(name, findings)| NodeReport { name, verdict: Verdict::from_findings(&findings), findings })
            .collect();
        // Without any node, the verdict is unknown.
        let verdict = nodes.iter().map(|node| node.verdict).max().unwrap_or(Verdict::Unknown);
        let moment = question.moment;
        Self {
            header: Header::new("CheckReport", generated_at),
            now,
            source,
            question,
            verdict,
            nodes,
            not_queried: not_queried.iter().filter_map(|source| SkippedSource::for_source(*source, moment)).collect(),
        }
    }
}

impl SkippedSource {
    /// The entry for a source, or `None` if no gate of the moment reads it.
    pub(super) fn for_source(source: SourceId, moment: Moment) -> Option<Self> {
        let what = match source {
            SourceId::ApiServers => "/readyz of each API server, at its own address",
            SourceId::Alerts => "firing alerts from Alertmanager or Prometheus",
            SourceId::Matrix => "whether every API server reaches every kubelet over a new connection",
            _ => "a resource list from the API",
        };
        let gates: Vec<GateId> = GATES
            .iter()
            .filter(|gate| gate.moments.contains(&moment) && gate.reads.contains(&source))
            .map(|gate| gate.id)
            .collect();
        (!gates.is_empty()).then_some(Self { source, what, gates })
    }
}

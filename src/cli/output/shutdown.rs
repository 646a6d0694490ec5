//! The plan of a shutdown.

use std::collections::BTreeMap;

use maint_core::api::{Status, Verdict, WorkloadName};
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::jiff::Timestamp;
use maint_core::shutdown::{Plan, Remaining, SparedFor, Warning};
use maint_core::text::{count, list};
use serde::Serialize;

use super::check::Origin;
use super::header::Header;
use crate::cli::terminal::{Style, Text};
use crate::cli::time::machine_clock;

/// The most namespaces of a wave that the text names.
const MAX_NAMES: usize = 40;

/// What `maint shutdown` would do. Changes within `maint.dev/v1` are additive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ShutdownPlanReport {
    #[serde(flatten)]
    pub header: Header,
    /// The time of the facts.
    pub now: Timestamp,
    /// Where they came from.
    pub source: Origin,
    /// Clear if the shutdown is expected to succeed.
    pub verdict: Verdict,
    waves: Vec<Wave>,
    spared: Vec<Spared>,
    spared_workloads: Vec<SparedWorkload>,
    remaining: Vec<Remaining>,
    /// JSON has each in full.
    pub warnings: Vec<Warning>,
    unread: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Wave {
    name: String,
    pods: Vec<String>,
}

impl Wave {
    /// Each namespace with the number of its pods, as in `media (4), shop (2)`.
    fn namespaces(&self) -> String {
        let mut counts = BTreeMap::<&str, usize>::new();
        for (namespace, _) in self.pods.iter().filter_map(|pod| pod.split_once('/')) {
            *counts.entry(namespace).or_default() += 1;
        }
        list(counts.iter().map(|(namespace, pods)| format!("{namespace} ({pods})")), MAX_NAMES)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Spared {
    namespace: String,
    reason: SparedFor,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct SparedWorkload {
    #[serde(flatten)]
    workload: WorkloadName,
    reason: SparedFor,
}

impl ShutdownPlanReport {
    /// Builds the report. `seconds` is the time for the stop.
    pub fn new(
        plan: &Plan<'_>,
        facts: &Facts,
        settings: &Settings,
        seconds: i64,
        source: Origin,
        now: Timestamp,
    ) -> Self {
        let waves = plan.waves.iter().map(|wave| Wave {
            name: wave.to_string(),
            pods: wave.pods.iter().map(|pod| pod.metadata.full_name()).collect(),
        });
        let spared = plan.spared.namespaces.iter().filter(|(namespace, _)| has_pods(facts, namespace));
        let spared = spared.map(|(namespace, reason)| Spared { namespace: namespace.clone(), reason: *reason });
        let workloads = plan.spared.workloads.iter();
        let workloads =
            workloads.map(|(workload, reason)| SparedWorkload { workload: workload.clone(), reason: *reason });

        Self {
            header: Header::new("ShutdownPlan", machine_clock()),
            now,
            source,
            verdict: plan.verdict(),
            waves: waves.collect(),
            spared: spared.collect(),
            spared_workloads: workloads.collect(),
            remaining: plan.remaining.clone(),
            warnings: plan.warnings(facts, settings, seconds),
            unread: plan.unread.iter().map(ToString::to_string).collect(),
        }
    }

    /// Adds something else that the plan depends on, and that could not be read.
    pub fn add_unread(&mut self, what: String) {
        self.unread.push(what);
        if self.verdict == Verdict::Clear {
            self.verdict = Verdict::Unknown;
        }
    }
}

fn has_pods(facts: &Facts, namespace: &str) -> bool {
    facts.target_pods.valid().any(|pod| pod.metadata.namespace == namespace)
}

/// Renders the plan as text.
pub fn shutdown_plan(report: &ShutdownPlanReport, style: Style) -> Text {
    let pods = count(report.waves.iter().map(|wave| wave.pods.len()).sum::<usize>(), "pod");
    let (status, label, summary) = match report.verdict {
        Verdict::Clear => (Status::Pass, "CLEAR", format!("a shutdown would stop {pods}")),
        Verdict::Blocked => {
            (Status::Block, "BLOCKED", format!("a shutdown would stop {pods}, but not everything that holds data"))
        }
        Verdict::Unknown => (Status::Unknown, "UNKNOWN", "not everything could be read".to_owned()),
    };
    let mut text = Text::from(style.status(status, label) + " " + summary);
    text.indent(2).line(style.dim(report.source.describe(report.now)));

    let remaining =
        |holds_data| report.remaining.iter().filter(move |one| one.holds_data == holds_data).map(ToString::to_string);
    let waves =
        report.waves.iter().zip(1..).map(|(wave, number)| format!("{number}. {}: {}", wave.name, wave.namespaces()));
    let spared = report.spared.iter().map(|one| format!("{} ({})", one.namespace, one.reason));
    let workloads = report.spared_workloads.iter().filter(|one| !is_in_spared_namespace(report, &one.workload));

    text.section("Not stopped, and holds data:").lines(remaining(true));
    text.section("Not read:").lines(&report.unread);
    text.section("Warnings:").lines(Warning::lines(&report.warnings));
    text.section("Pods deleted in this order, also despite disruption budgets:").lines(waves);
    text.section("Spared namespaces, apart from the pods above:").line(list(spared, usize::MAX));
    text.section("Spared workloads:").lines(workloads.map(|one| format!("{} ({})", one.workload, one.reason)));
    text.section("Not stopped:").lines(remaining(false));
    text
}

fn is_in_spared_namespace(report: &ShutdownPlanReport, workload: &WorkloadName) -> bool {
    report.spared.iter().any(|spared| spared.namespace == workload.namespace)
}

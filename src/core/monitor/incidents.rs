//! Calls at once for a failure that is new or worse, while the user has another call open. Each of the other alerts is sent
//! for its own problem, and would mention this one only in its next reminder.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::Input;
use super::reports::{self, AlertCause, Condition};
use crate::api::v1alpha1::{MaintenanceReport, OpenCalls};
use crate::api::{Phase, ReportKind, SourceId, after};
use crate::config::Severity;
use crate::facts::working::is_stable;
use crate::facts::{HarmKind, Node, Observation};
use crate::failures::{Failure, Failures, MACHINE_SOURCES, Object, Record, State, WORKLOAD_SOURCES};
use crate::gates::other_pods::is_small_cluster;
use crate::messages::alerts::Repeat;
use crate::messages::monitor::ended_incidents;

/// How long a node must be down. A reboot takes less, and Kubernetes waits as long before it moves the pods.
const NODE_SECONDS: i64 = 300;
/// How long this leader must have seen any other failure. Longhorn salvages most faulted volumes sooner.
const OTHER_SECONDS: i64 = 120;
/// The most failures that a report stores.
const MAX_TOLD: usize = 100;
/// The kinds of report whose open alert counts as a call. A halt and an old kernel can last for months.
const CALLING: [ReportKind; 8] = [
    ReportKind::PostCheck,
    ReportKind::Sweep,
    ReportKind::Dns,
    ReportKind::Breaker,
    ReportKind::Forecast,
    ReportKind::Shutdown,
    ReportKind::Overdue,
    ReportKind::Incident,
];

/// What one leader has seen.
#[derive(Debug, Clone, Default)]
pub(super) struct Incidents {
    /// Whether the last poll found an open call.
    is_watching: bool,
    /// Whether the cluster is small enough to read all its pods meanwhile.
    reads_workloads: bool,
    /// Since when each failure has existed.
    seen: BTreeMap<Object, Timestamp>,
    /// The nodes and volumes that an open alert names, and that have recovered since. Their next failure is news.
    recovered: BTreeSet<Object>,
}

impl Incidents {
    /// The sources of the list of failures, while a call is open.
    pub(super) fn sources(&self, reports: &[MaintenanceReport]) -> BTreeSet<SourceId> {
        let is_needed = self.is_watching || calls_of(reports).any(|calls| calls.is_open);
        if !is_needed {
            return BTreeSet::new();
        }
        let mut sources = BTreeSet::from(MACHINE_SOURCES);
        if self.reads_workloads {
            sources.extend(WORKLOAD_SOURCES);
        }
        sources
    }

    /// `input` has the reports as this poll leaves them.
    pub(super) fn watch(&mut self, input: &Input<'_>) -> Condition {
        let Input { facts, settings, now, .. } = *input;
        if !settings.monitor.is_enabled() || !facts.nodes.is_complete() || facts.maintenances.known().is_none() {
            return Condition::Unknown;
        }

        let of_runs = facts.maintenances.valid().map(|run| (run, &*run.record));
        let of_runs = of_runs.filter(|(run, _)| run.in_flight() || !run.unrecovered.is_empty());
        let calls: Vec<OpenCalls> =
            of_runs.map(|(_, record)| record.calls.clone()).chain(calls_of(input.reports)).collect();
        self.is_watching = calls.iter().any(|calls| calls.is_open);
        self.reads_workloads = is_small_cluster(facts, settings);

        // What was not read would seem to have recovered.
        let is_read = !matches!(facts.longhorn_volumes, Observation::NotQueried)
            && (!self.reads_workloads || !matches!(facts.replica_sets, Observation::NotQueried));
        if !self.is_watching || !is_read || facts.are_applications_stopped(settings) {
            self.seen.clear();
            return Condition::Unknown;
        }

        let failures = input.failures();
        self.seen = failures.open().map(|failure| (failure.object.clone(), self.first_seen(failure, now))).collect();

        let earlier = &input.stored(ReportKind::Incident).notified;
        let mut named: Vec<String> = calls.into_iter().flat_map(|calls| calls.failures).collect();
        self.follow_recoveries(&named, input);
        named.retain(|key| Object::of_key(key).is_none_or(|object| !self.recovered.contains(&object)));
        named.extend(earlier.clone());
        let new: Vec<&Failure> = failures.open().filter(|one| self.is_news(one, &named, input)).collect();

        let mut keys: Vec<String> = earlier.iter().filter(|key| may_last(key, &failures, input)).cloned().collect();
        keys.extend(new.iter().map(|failure| failure.key()));
        keys.truncate(MAX_TOLD);
        if keys.is_empty() {
            let objects = earlier.iter().filter_map(|key| Object::of_key(key));
            return Condition::Fine(ended_incidents(objects, |object| works(object, input)));
        }

        let first = new
            .iter()
            .copied()
            .chain(failures.open())
            .find(|failure| keys.iter().any(|key| failure.has_object_of(key)));
        let Some(alert) = failures.alert(Severity::Critical, |failure| Some(failure) == first) else {
            return Condition::Unsettled(keys);
        };
        let repeat = (new.is_empty() && has_other_reminders(input)).then_some(Repeat::Never);
        Condition::Wrong(AlertCause { repeat, ..AlertCause::new(alert, keys) })
    }

    fn follow_recoveries(&mut self, named: &[String], input: &Input<'_>) {
        let objects = named.iter().filter_map(|key| Object::of_key(key));
        self.recovered =
            objects.filter(|object| self.recovered.contains(object) || self.has_recovered(object, input)).collect();
    }

    fn has_recovered(&self, object: &Object, input: &Input<'_>) -> bool {
        match object {
            Object::Node(_) => !self.seen.contains_key(object),
            Object::Volume(_) => !self.seen.contains_key(object) && input.facts.longhorn_volumes.is_complete(),
            Object::Workload(_) => false,
        }
    }

    /// When this leader first saw the failure, but never later than `now`.
    fn first_seen(&self, failure: &Failure, now: Timestamp) -> Timestamp {
        self.seen.get(&failure.object).map_or(now, |at| now.min(*at))
    }

    /// Whether the failure has lasted, and no open alert has it among the `named` keys.
    fn is_news(&self, failure: &Failure, named: &[String], input: &Input<'_>) -> bool {
        let seen = self.seen.get(&failure.object).copied().unwrap_or(input.now);
        let has_lasted = match failure.object {
            Object::Node(_) => input.now >= after(failure.since.map_or(seen, |since| since.min(seen)), NODE_SECONDS),
            Object::Volume(_) | Object::Workload(_) => input.now >= after(seen, OTHER_SECONDS),
        };
        if !has_lasted || failure.is_effect || failure.is_among(named) {
            return false;
        }

        let is_worse = named.iter().any(|key| failure.has_object_of(key));
        match (failure.state, &failure.record) {
            // The run, or the start after a shutdown, has its own alert for these.
            (State::NotReturned | State::Stopped | State::Unchecked, _) => false,
            (_, None) => true,
            _ if input.is_run_active() => false,
            (_, Some(Record::PostCheck | Record::Shutdown | Record::Run { kind: HarmKind::Hold, .. })) => true,
            (state, Some(_)) => is_worse && matches!(state, State::Down(_)),
        }
    }
}

/// Whether the object of this key still fails, or is a volume that could not be read.
fn may_last(key: &str, failures: &Failures, input: &Input<'_>) -> bool {
    let is_unknown =
        matches!(Object::of_key(key), Some(Object::Volume(_))) && !input.facts.longhorn_volumes.is_complete_or_absent();
    is_unknown || failures.open().any(|failure| failure.has_object_of(key))
}

/// Whether the report has asked the user for something that is still needed.
pub(crate) fn has_open_call(report: &MaintenanceReport) -> bool {
    calls_of(std::slice::from_ref(report)).any(|calls| calls.is_open)
}

fn calls_of(reports: &[MaintenanceReport]) -> impl Iterator<Item = OpenCalls> {
    let open = CALLING.into_iter().filter_map(|kind| reports::open(reports, kind));
    open.filter_map(|report| Some(OpenCalls::in_outbox(&report.status.as_ref()?.outbox)))
}

/// Whether another alert has reminders that come as often, and that name every failure.
fn has_other_reminders(input: &Input<'_>) -> bool {
    let has_call = |kind| reports::open(input.reports, kind).is_some_and(has_open_call);
    input.facts.maintenances.valid().any(|run| run.phase == Phase::Held)
        || has_call(ReportKind::PostCheck)
        || has_call(ReportKind::Shutdown)
}

fn works(object: &Object, input: &Input<'_>) -> bool {
    match object {
        Object::Node(name) => input.facts.nodes.named(name).is_some_and(Node::is_ready),
        Object::Volume(_) => true,
        Object::Workload(workload) => {
            let all = input.facts.workload_pods.valid();
            let mut pods = all.filter(|pod| pod.is_live() && pod.belongs_to(workload)).peekable();
            pods.peek().is_some() && pods.all(|pod| is_stable(pod, input.now))
        }
    }
}

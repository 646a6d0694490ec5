//! The list of what is wrong now: the nodes that are down, the volumes that are faulted, and the workloads that a reboot or
//! a power cycle may have broken. The health verdict, alerts, reminders and window reports all render it.
//!
//! Stored records say which workloads are in question, and fresh facts say whether and how each still fails. `watch`
//! finds those that begin to fail after their run has ended.
//!
//! Alerts, reminders, window reports, `maint status` and the status page show one list. They begin with the applications
//! that are down, and then name causes before their other effects. An alert leaves out what you have accepted, and so does
//! `maint status` while something else needs you.
//!
//! | Object | Listed | Until |
//! |---|---|---|
//! | a node | while it is not Ready, unless it is ignored or in the course of its reboot | it is Ready |
//! | a Longhorn volume | while it is faulted | it is salvaged or deleted |
//! | a workload | if a run, a post-check, the start after a shutdown or an acceptance has recorded it as failing | it has all its pods and each is stable, or it is deleted |
//! | a workload of a run that is held, or whose node is down again | while it has no Ready pod | it has one, or the run continues |
//! | a workload that has left its data or its address | from the move on; for an address, once its run is held or ends | it is back, pinned, accepted, or has a rule with `then = "evict"` |
//!
//! While an alert is open, an entry that no alert has named gets one of kind `incident`: a node after five minutes, and
//! anything else after two. So does a workload that loses its last pod. `maint report incident` shows the latest.

mod cause;
pub(crate) mod host_data;
mod machines;
mod pods;
mod records;
#[cfg(test)]
mod tests;
pub(crate) mod watch;
mod way_back;
mod workloads;

use jiff::Timestamp;

use crate::api::v1alpha1::MaintenanceReport;
use crate::api::{NamedObject, NextStep, SourceId, WorkloadName};
use crate::config::{Mode, Settings};
use crate::facts::working::Fault;
use crate::facts::{Facts, HarmKind, RunRecord};
use crate::scheduling::breaker::Breaker;
use crate::text::command::Command;

pub(crate) use records::Record;

/// The sources that show the state of the nodes and the volumes.
pub const MACHINE_SOURCES: [SourceId; 2] = [SourceId::Nodes, SourceId::LonghornVolumes];
/// The sources that show the state of the workloads. Without them, the list repeats what the records say.
pub const WORKLOAD_SOURCES: [SourceId; 4] =
    [SourceId::WorkloadPods, SourceId::ReplicaSets, SourceId::StatefulSets, SourceId::DaemonSets];

/// What the list is derived from.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Input<'a> {
    pub facts: &'a Facts,
    pub settings: &'a Settings,
    pub runs: &'a [&'a RunRecord],
    pub reports: &'a [MaintenanceReport],
    pub now: Timestamp,
}

/// What has failed. Causes sort before their effects.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Object {
    Node(String),
    /// The claim of a Longhorn volume, or else its name.
    Volume(String),
    Workload(WorkloadName),
}

/// How it fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// The node's kubelet has stopped reporting.
    Unreachable,
    /// The node's kubelet reports a problem.
    NotReady,
    /// The node is still down after the action of its run.
    NotReturned,
    /// The volume has no usable replica.
    Faulted,
    /// The workload has no working pod. The fault is `None` while a pod may only be slow to start.
    Down(Option<Fault>),
    /// The workload has too few working pods.
    Degraded {
        working: i64,
        wanted: i64,
    },
    /// The database has only standbys.
    WithoutPrimary,
    /// A pod waits for its node after a shutdown.
    Stopped,
    AwayFromData,
    LostAddress,
    /// A record that the leader keeps current has it as failing, and its pods were not read.
    NotRecovered,
    /// Nobody has read its pods lately.
    Unchecked,
}

/// Why maint does not wait for a failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Excuse {
    /// Otherwise maint has found that no reboot caused it.
    pub is_by_user: bool,
    pub description: String,
}

/// One thing that is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    pub object: Object,
    pub state: State,
    pub since: Option<Timestamp>,
    /// The event after which it failed, as in `worker1 rebooted` or `the shutdown`.
    pub event: Option<String>,
    /// Whether it began so long after its run that no reboot may be to blame.
    pub is_late: bool,
    /// The likely cause, in sentences.
    pub cause: String,
    /// For the full text of an alert: the error that the kubelet reports, and what repairs it.
    pub details: Vec<String>,
    /// Why maint does not wait for it, if so.
    pub accepted: Option<Excuse>,
    /// The command that shows the cause, or repairs it.
    pub next: NextStep,
    /// The command that accepts it.
    pub accept: Option<Command>,
    /// Whether it is known to keep all nodes from rebooting.
    pub stops_reboots: bool,
    /// Whether a workload's failing pod is on a node that is down, or waits for one.
    pub is_effect: bool,
    /// What has recorded a workload.
    pub record: Option<Record>,
}

impl Failure {
    /// Whether it is a node or a volume, whose failure can explain that of a workload.
    pub(crate) const fn is_machine(&self) -> bool {
        !matches!(self.object, Object::Workload(_))
    }

    /// Whether it is a node or a volume that may be the cause of the other failure. A claim serves one namespace.
    pub(crate) fn may_explain(&self, other: &Self) -> bool {
        match (&self.object, &other.object) {
            (Object::Node(_), _) => other.is_effect,
            (Object::Volume(claim), Object::Workload(workload)) => {
                claim.split_once('/').is_some_and(|(namespace, _)| namespace == workload.namespace)
            }
            _ => false,
        }
    }

    /// Whether this run has recorded it.
    pub(crate) fn is_of_run(&self, name: &str) -> bool {
        matches!(&self.record, Some(Record::Run { name: own, .. }) if own == name)
    }

    /// Whether a run is held for it.
    pub(crate) const fn holds_run(&self) -> bool {
        matches!(self.record, Some(Record::Run { kind: HarmKind::Hold, .. }))
    }

    /// Whether it is a workload that serves nobody.
    pub(crate) const fn is_down(&self) -> bool {
        matches!(self.state, State::Down(_) | State::WithoutPrimary)
    }

    /// Whether it is down because its run is not getting on, so that the remedy is that of the run.
    pub(crate) const fn waits_for_run(&self) -> bool {
        matches!(self.record, Some(Record::Run { kind: HarmKind::Downtime, .. }))
    }

    pub(crate) fn is_accepted_by_user(&self) -> bool {
        self.accepted.as_ref().is_some_and(|excuse| excuse.is_by_user)
    }

    /// Identifies it across alerts. A workload that loses its last pod gets another key.
    pub(crate) fn key(&self) -> String {
        match self.state {
            State::Degraded { .. } => format!("{} degraded", self.object),
            _ => self.object.to_string(),
        }
    }

    /// Whether the keys of earlier alerts show that the user knows of it, or of something worse.
    pub(crate) fn is_among(&self, keys: &[String]) -> bool {
        keys.contains(&self.key()) || keys.contains(&self.object.to_string())
    }

    /// Whether a key is about its object, in whatever state.
    pub(crate) fn has_object_of(&self, key: &str) -> bool {
        Object::of_key(key).as_ref() == Some(&self.object)
    }
}

impl Object {
    /// The object of a [`Failure::key`].
    pub(crate) fn of_key(key: &str) -> Option<Self> {
        let object = key.strip_suffix(" degraded").filter(|rest| rest.contains('/')).unwrap_or(key);
        match NamedObject::parse(object) {
            Some(NamedObject { kind: "Node", full_name }) => Some(Self::Node(full_name.to_owned())),
            Some(NamedObject { kind: "Volume", full_name }) => Some(Self::Volume(full_name.to_owned())),
            _ => WorkloadName::parse(object).map(Self::Workload),
        }
    }
}

/// As in evidence: `Node worker1`, `Deployment shop/web`.
impl std::fmt::Display for Object {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Node(name) => write!(f, "Node {name}"),
            Self::Volume(name) => write!(f, "Volume {name}"),
            Self::Workload(workload) => workload.fmt(f),
        }
    }
}

/// All that is wrong: causes first, and what a user has accepted last.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Failures(Vec<Failure>);

impl Failures {
    pub(crate) fn collect(input: &Input<'_>) -> Self {
        // Until pods start again, the user has stopped them, and may switch the nodes off.
        if input.facts.are_applications_stopped(input.settings) {
            return Self::default();
        }

        let workloads = workloads::find(input);
        let mut all = machines::find(input, &workloads);
        all.extend(workloads);
        all.sort_by_cached_key(|one| {
            (one.accepted.is_some(), !one.is_machine(), !one.stops_reboots, one.object.clone())
        });
        Self(all)
    }

    pub(crate) fn iter(&self) -> std::slice::Iter<'_, Failure> {
        self.0.iter()
    }

    /// Those that maint has not excused.
    pub(crate) fn open(&self) -> impl Iterator<Item = &Failure> {
        self.iter().filter(|failure| failure.accepted.is_none())
    }

    /// Whether a message may say that no action is needed: nothing is broken that no user has accepted, and unattended reboots go on.
    pub(crate) fn allow_no_action(&self, facts: &Facts, settings: &Settings, now: Timestamp) -> bool {
        crate::mutant!(ReassuresAlways => return true);
        self.iter().all(Failure::is_accepted_by_user)
            && settings.mode != Mode::Observe
            && facts.halt(settings, now).is_ok_and(|halt| !halt.is_set())
            && Breaker::from_facts(facts, settings, now).is_ok_and(|breaker| !breaker.is_open())
    }
}

/// Whether the records name any workload, so that the [`WORKLOAD_SOURCES`] are worth reading.
pub(crate) fn has_records(input: &Input<'_>) -> bool {
    !records::find(input).is_empty() || input.facts.is_starting(input.settings)
}

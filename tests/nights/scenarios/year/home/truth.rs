//! What is really wrong in the cluster, from the simulated machines and pods. It reads no record of maint.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;

use super::states::NEIGHBOR;
use super::{Case, Problem, State};
use crate::apiserver::object;
use crate::cluster::KERNEL_SENSITIVE;
use crate::invariants::views::{label, node_of};
use crate::message::Message;
use crate::scenarios::Simulation;

/// The time after which an alert must have named a failure.
pub(super) const PATIENCE: Duration = Duration::from_mins(15);
/// The time for which maint may not know that a failure has begun or ended. A crashing pod starts only every five minutes.
pub(super) const LAG: Duration = Duration::from_mins(6);
/// The only Longhorn volume.
pub(super) const VOLUME: &str = "data0";

/// Something that does not work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Failure {
    /// The node is off.
    Node(&'static str),
    /// [`VOLUME`] has no usable replica.
    Volume,
    /// The application with this label worked before a reboot or a power cycle, and does not now.
    Application(&'static str),
}

impl Failure {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Node(name) | Self::Application(name) => name,
            Self::Volume => VOLUME,
        }
    }

    /// Whether the text says that this has failed.
    pub(super) fn is_stated_in(self, text: &str) -> bool {
        let states: &[&str] = match self {
            Self::Node(_) => &["is down", "has not returned", "did not come back", "is not Ready"],
            Self::Volume => &["is faulted", "has faulted"],
            Self::Application(name) => return text.contains(name),
        };
        states.iter().any(|state| text.contains(&format!("{} {state}", self.name())))
    }
}

/// The course of one failure.
#[derive(Debug, Clone, Copy)]
struct Course {
    since: Timestamp,
    /// When it was last seen.
    until: Timestamp,
    has_ended: bool,
    /// Whether an alert has named it, or the lack of one was counted.
    is_told: bool,
}

/// The latest course of each failure.
#[derive(Debug, Default)]
pub(super) struct Truth {
    courses: BTreeMap<Failure, Course>,
    accepted: BTreeSet<&'static str>,
}

impl Truth {
    /// Looks at the cluster.
    pub(super) fn observe(&mut self, sim: &Simulation, case: Option<&Case>, now: Timestamp) {
        let current = current(sim, case);
        for (failure, course) in self.courses.iter_mut().filter(|(_, course)| !course.has_ended) {
            course.until = now;
            course.has_ended = !current.contains(failure);
        }

        for failure in current {
            let earlier = self.courses.get(&failure).copied();
            if earlier.is_none_or(|course| course.has_ended) {
                // The replacement of a crashing pod takes a while to crash too, which is no recovery.
                let is_told = matches!(failure, Failure::Application(_))
                    && earlier.is_some_and(|course| course.is_told && now <= course.until + LAG);
                self.courses.insert(failure, Course { since: now, until: now, has_ended: false, is_told });
            }
        }
    }

    /// Notes that a node was off until now, while the script waited for it and nothing was observed.
    pub(super) fn was_off(&mut self, node: &'static str, now: Timestamp) {
        self.courses.insert(Failure::Node(node), Course { since: now, until: now, has_ended: true, is_told: false });
    }

    pub(super) fn accept(&mut self, application: &'static str) {
        self.accepted.insert(application);
    }

    pub(super) fn forget_acceptance(&mut self, application: &str) {
        self.accepted.remove(application);
    }

    pub(super) fn forget_acceptances(&mut self) {
        self.accepted.clear();
    }

    pub(super) fn is_accepted(&self, failure: Failure) -> bool {
        self.accepted.contains(failure.name())
    }

    /// The failures that have lasted this long.
    pub(super) fn lasting(&self, least: Duration, now: Timestamp) -> Vec<Failure> {
        let lasts = |course: &Course| !course.has_ended && now >= course.since + least;
        self.courses.iter().filter(|(_, course)| lasts(course)).map(|(failure, _)| *failure).collect()
    }

    /// The failures that exist, or of whose end maint may not know yet.
    pub(super) fn recent(&self, now: Timestamp) -> Vec<Failure> {
        let is_recent = |course: &Course| now <= course.until + LAG;
        self.courses.iter().filter(|(_, course)| is_recent(course)).map(|(failure, _)| *failure).collect()
    }

    /// Notes the failures that an alert names.
    pub(super) fn hear(&mut self, alert: &Message) {
        for (failure, course) in &mut self.courses {
            course.is_told |= failure.is_stated_in(&alert.text);
        }
    }

    /// The failures for which an alert is still due, each with its deadline. A node or a volume needs one only while
    /// another call is open.
    pub(super) fn untold(&self, has_open_call: bool) -> Vec<(Failure, Timestamp)> {
        let needs_alert = |failure: Failure| has_open_call || matches!(failure, Failure::Application(_));
        let untold = self.courses.iter().filter(|(_, course)| !course.has_ended && !course.is_told);
        untold
            .filter(|(failure, _)| needs_alert(**failure))
            .map(|(failure, course)| (*failure, course.since + PATIENCE))
            .collect()
    }

    /// Stops expecting an alert.
    pub(super) fn give_up(&mut self, failure: Failure) {
        self.courses.entry(failure).and_modify(|course| course.is_told = true);
    }
}

fn current(sim: &Simulation, case: Option<&Case>) -> BTreeSet<Failure> {
    let nodes = ["n1", "n2", "n3"].into_iter().filter(|node| sim.with(|world, _, _| world.is_down(node)));
    let mut failures: BTreeSet<Failure> = nodes.map(Failure::Node).collect();
    let Some(case) = case.filter(|case| !case.is_repaired) else { return failures };

    let is_faulted = sim.with(|world, _, _| world.longhorn().is_some_and(|longhorn| !longhorn.salvages));
    failures.extend(is_faulted.then_some(Failure::Volume));

    // These two have never worked.
    let has_worked = !matches!(case.episode.problem, Problem::CrashLoopWithBudget | Problem::RetryingChart);
    let application = case.episode.problem.application();
    if has_worked && !case.episode.problem.is_coincidence() && has_pod(sim, application, has_crashed) {
        failures.insert(Failure::Application(application));
    }
    if case.episode.problem == Problem::SecondVictim && has_pod(sim, KERNEL_SENSITIVE, has_crashed) {
        failures.insert(Failure::Application(KERNEL_SENSITIVE));
    }

    let crashes = sim.with(|world, _, _| world.settings().crashing_daemons.contains(&NEIGHBOR));
    let waits = case.episode.state == Some(State::WaitingPod) && has_pod(sim, NEIGHBOR, |pod| node_of(pod).is_empty());
    if waits || (crashes && has_pod(sim, NEIGHBOR, has_crashed)) {
        failures.insert(Failure::Application(NEIGHBOR));
    }
    failures
}

fn has_pod(sim: &Simulation, application: &str, test: impl Fn(&Value) -> bool) -> bool {
    sim.cluster.lock().store.all("", "pods").any(|pod| label(pod, "app") == Some(application) && test(pod))
}

fn has_crashed(pod: &Value) -> bool {
    object::text(pod, "/status/containerStatuses/0/lastState/terminated/reason") == "Error"
}

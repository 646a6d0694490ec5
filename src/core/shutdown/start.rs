//! Returns each pod to the node on which a shutdown stopped it, as a plain power cycle does. The service and `maint start`
//! do that before they remove the policy.
//!
//! A pod that depends on its node starts there, or waits. The time limits only decide when the other pods are left to
//! the scheduler, and when the user is told.

mod kubelets;
mod placement;
mod sorting;

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use self::kubelets::Kubelets;
use self::sorting::Sorted;
use super::observed_time::ObservedTime;
use super::record::is_partly_released;
use super::spared::backends;
use super::successors::{self, unreturned};
use super::unread::Unread;
use super::waiting::{WaitCause, Waiting};
use crate::api::names::ANNOTATION_SHUTDOWN;
use crate::api::{SourceId, StoppedPod, StoppedPods};
use crate::config::Settings;
use crate::facts::{Facts, Metadata, Pod};
use crate::post_check::PodStatuses;
use crate::text::list;

pub(super) use placement::needs_scheduler;

/// How long the start waits for the next pod, and for all of them, before the scheduler may place the others.
const IDLE_SECONDS: i64 = 180;
const TOTAL_SECONDS: i64 = 600;
/// How long the first pods wait for a webhook that the later ones need.
const INJECTOR_SECONDS: i64 = 120;
/// The most Bindings in one step.
const MAX_BINDINGS: usize = 12;
/// After so many Bindings, a pod counts as refused.
const MAX_ATTEMPTS: usize = 5;
/// The time between the further Bindings of a refused pod that waits.
const RETRY_SECONDS: i64 = 30;
/// The most names in a line of progress.
const MAX_NAMES: usize = 5;

/// The assignment of a pending pod to a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Binding {
    /// The pod.
    pub pod: Metadata,
    /// The node.
    pub node: String,
    /// The start time of the shutdown, without which its policy denies the Binding.
    pub(super) since: Timestamp,
}

impl Binding {
    /// The object for the pod's subresource `binding`.
    pub fn object(&self) -> Value {
        let Metadata { name, uid, .. } = &self.pod;
        json!({"apiVersion": "v1", "kind": "Binding", "target": {"kind": "Node", "name": self.node},
            "metadata": {"name": name, "uid": uid, "annotations": {ANNOTATION_SHUTDOWN: self.since}}})
    }
}

/// What the start does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StartStep {
    /// Sends these Bindings. The next facts show which have succeeded.
    Bind(Vec<Binding>),
    /// Reads again after a pause.
    Wait,
    /// Keeps the policy for [`Start::waiting`], lets the scheduler place all other pods, and tells the user.
    Hold,
    /// Keeps the policy, and tells the user that this source has been unreadable for minutes.
    Unreadable(String),
    /// Removes the policy.
    Lift,
}

/// The state of one start. Another process can continue at any step, and then observes the nodes and the time again.
#[derive(Debug, Clone, Default)]
pub struct Start {
    /// Whether it is that of `maint start`, which does not wait for the examination of the hosts.
    is_by_user: bool,
    time: ObservedTime,
    /// The time in which the steps have had their facts.
    elapsed: SignedDuration,
    /// What `elapsed` was when a pod last returned, and at the last [`StartStep::Hold`].
    returned_at: SignedDuration,
    held_at: SignedDuration,
    /// For how long a source has been unreadable.
    unread: SignedDuration,
    kubelets: Kubelets,
    /// The lowest number of pods that had not returned.
    fewest_unreturned: Option<usize>,
    /// By the UID of a pending pod, how many Bindings were sent, and what `elapsed` was at the last.
    attempts: BTreeMap<String, (usize, SignedDuration)>,
    /// What the last step did or waited for.
    pub progress: String,
    /// The pods that wait, as of the last step.
    pub waiting: Waiting,
    /// Those that the user has agreed to release.
    agreed: Waiting,
    /// Those of them that still could not return afterwards.
    pub released: Waiting,
}

impl Start {
    /// The sources that each step reads. The target's pods are all pods.
    pub const SOURCES: [SourceId; 9] = [
        SourceId::Nodes,
        SourceId::Leases,
        SourceId::ConfigMaps,
        SourceId::TargetPods,
        SourceId::ReplicaSets,
        SourceId::StatefulSets,
        SourceId::PersistentVolumes,
        SourceId::MutatingWebhooks,
        SourceId::WebhookServices,
    ];

    /// The start of `maint start`.
    pub fn by_user() -> Self {
        Self { is_by_user: true, ..Self::default() }
    }

    /// The source that the caller may not read, if any. Waiting would not help.
    pub fn forbidden(facts: &Facts) -> Option<Unread> {
        Unread::of_start(facts).find(Unread::is_forbidden)
    }

    /// Decides the next step.
    pub fn step(&mut self, facts: &Facts, settings: &Settings, now: Timestamp) -> StartStep {
        let observed = self.time.advance(now);
        let record = facts.stopped_pods(settings).filter(|record| !record.pods.is_empty());
        if record.is_none() && facts.config_maps.known().is_some() {
            return StartStep::Lift;
        }

        match (record, Unread::of_start(facts).next()) {
            (Some(record), None) => {
                (self.elapsed, self.unread) = (self.elapsed + observed, SignedDuration::ZERO);
                self.kubelets.observe(observed, facts, settings);
                self.return_pods(&record, facts, settings)
            }
            (record, unread) => {
                self.unread += observed;
                if self.unread.as_secs() < TOTAL_SECONDS {
                    self.wait(format!("waiting to read {}", list(unread, 1)))
                } else if record.is_some_and(|record| !record.pods.iter().any(StoppedPod::uses_node)) {
                    StartStep::Lift
                } else {
                    StartStep::Unreadable(list(unread, 1))
                }
            }
        }
    }

    /// Lets the pods that wait now start without their disks, or on any node. Only a user may decide that.
    /// The answer can take long, so it applies only to those that still wait in a later step.
    pub fn release(&mut self) {
        self.agreed.0.append(&mut self.waiting.0);
    }

    /// Releases those of the pods that the user has agreed to. Returns whether there are any.
    fn release_agreed(&mut self, waiting: &Waiting) -> bool {
        let before = self.released.0.len();
        for (stopped, cause) in &waiting.0 {
            if self.agreed.pods().any(|agreed| agreed == stopped) {
                self.released.0.push((stopped.clone(), cause.clone()));
            }
        }
        self.released.0.len() > before
    }

    fn is_released(&self, stopped: &StoppedPod) -> bool {
        self.released.pods().any(|released| released == stopped)
    }

    fn attempts(&self, pod: &Pod) -> (usize, SignedDuration) {
        self.attempts.get(&pod.metadata.uid).copied().unwrap_or_default()
    }

    fn is_refused(&self, pod: &Pod) -> bool {
        self.attempts(pod).0 >= MAX_ATTEMPTS
    }

    /// A hold precedes each further attempt, so that refused pods cannot prevent it.
    fn may_retry(&self, pod: &Pod) -> bool {
        let (_, last) = self.attempts(pod);
        last < self.held_at && self.seconds_since(last) >= RETRY_SECONDS
    }

    fn seconds_since(&self, earlier: SignedDuration) -> i64 {
        (self.elapsed - earlier).as_secs()
    }

    fn wait(&mut self, progress: String) -> StartStep {
        self.progress = progress;
        StartStep::Wait
    }

    fn return_pods(&mut self, record: &StoppedPods, facts: &Facts, settings: &Settings) -> StartStep {
        crate::mutant!(ReturnsNoPods => return StartStep::Lift);
        let mut pairs = unreturned(record, facts);
        successors::add_rollouts(&mut pairs, record, facts);
        if self.fewest_unreturned.is_none_or(|fewest| pairs.len() < fewest) {
            (self.fewest_unreturned, self.returned_at) = (Some(pairs.len()), self.elapsed);
        }

        if self.elapsed.as_secs() < INJECTOR_SECONDS
            && pairs.iter().any(|(_, pod)| pod.is_none())
            && let Some(webhook) = unready_injector(facts, settings)
        {
            self.returned_at = self.elapsed;
            return self.wait(format!("waiting for the backend of webhook {webhook}"));
        }

        let mut sorted = sorting::sort(self, pairs.clone(), record, facts, settings);
        if self.release_agreed(&sorted.waiting) {
            sorted = sorting::sort(self, pairs, record, facts, settings);
        }
        self.waiting.clone_from(&sorted.waiting);
        if let Some(step) = self.bind(&sorted, facts.since_of_policy(record.since)) {
            return step;
        }

        let awaited = self.awaited(&sorted, is_partly_released(record, facts, settings));
        if !awaited.is_empty() {
            return self.wait(format!("waiting to start {}", list(awaited, MAX_NAMES)));
        }

        crate::mutant!(ReleasesWaitingPods => return StartStep::Lift);
        self.held_at = self.elapsed;
        if self.waiting.is_empty() { StartStep::Lift } else { StartStep::Hold }
    }

    fn bind(&mut self, sorted: &Sorted<'_>, since: Timestamp) -> Option<StartStep> {
        let mut due = sorted.admitted.clone();
        due.retain(|(_, pod)| !self.is_refused(pod) || self.may_retry(pod));
        if due.is_empty() {
            return None;
        }

        // Bindings that keep failing must not keep the others from being sent.
        due.sort_by_key(|(_, pod)| self.attempts(pod).0);
        self.progress = format!("returning pods to their nodes: {} left", due.len());

        let mut bindings = Vec::new();
        for (stopped, pod) in due.into_iter().take(MAX_BINDINGS) {
            let attempts = self.attempts(pod).0.saturating_add(1);
            self.attempts.insert(pod.metadata.uid.clone(), (attempts, self.elapsed));
            bindings.push(Binding { pod: pod.metadata.clone(), node: stopped.node.clone(), since });
        }
        Some(StartStep::Bind(bindings))
    }

    /// The pods that are likely to return soon, each with its obstacle. `was_held` if any process has had a hold, so
    /// that the effects of the boot have had their time.
    fn awaited(&self, sorted: &Sorted<'_>, was_held: bool) -> BTreeSet<String> {
        // Only a pod that waits justifies a delay of those that are left to the scheduler.
        let late = sorted.late.iter().map(|(stopped, obstacle)| (*stopped, obstacle));
        let late = late.filter(|(_, obstacle)| !sorted.has_left_pods || obstacle.is_absence());
        let waiting = sorted.waiting.0.iter().map(|(stopped, obstacle)| (stopped, obstacle));

        let awaited = waiting.chain(late).filter(|(_, obstacle)| self.is_worth_waiting_for(obstacle, was_held));
        awaited.map(|(one, obstacle)| format!("{} ({})", one.display_name(), obstacle.describe(&one.node))).collect()
    }

    fn is_worth_waiting_for(&self, obstacle: &WaitCause, was_held: bool) -> bool {
        let has_time =
            self.seconds_since(self.returned_at) < IDLE_SECONDS && self.seconds_since(self.held_at) < TOTAL_SECONDS;
        match obstacle {
            // These have their own time limits.
            WaitCause::HostNotExamined | WaitCause::NodeSilent { is_lasting: false } => true,
            _ => has_time && (obstacle.is_brief() || (obstacle.follows_boot() && !was_held)),
        }
    }
}

/// The name of a webhook that changes new pods and fails open, and whose backend has not become Ready yet.
fn unready_injector<'a>(facts: &'a Facts, settings: &Settings) -> Option<&'a str> {
    let statuses = PodStatuses::from_facts(facts, settings);
    for webhook in facts.injectors() {
        let pods = backends(webhook, facts).unwrap_or_default();
        if !pods.is_empty() && !pods.iter().any(|pod| statuses.is_ready(pod)) {
            return Some(&webhook.name);
        }
    }
    None
}

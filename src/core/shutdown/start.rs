//! Returns each pod to the node on which a shutdown stopped it, as a plain power cycle does. The service and `maint start`
//! do that before they remove the policy.
//!
//! Some pods are created only when others run: the later members of an `OrderedReady` StatefulSet, and the instances of an
//! operator. The policy stays for those for a limited time. Whatever has no node then is left to the scheduler.

mod placement;

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use self::placement::{Nodes, Placement};
use super::observed_time::ObservedTime;
use super::spared::backends;
use super::unread::Unread;
use crate::api::names::ANNOTATION_SHUTDOWN;
use crate::api::{SourceId, StoppedPod, StoppedPods};
use crate::config::Settings;
use crate::facts::{Facts, Metadata, Node, Pod};
use crate::post_check::PodStatuses;
use crate::text::list;

pub(super) use placement::needs_scheduler;

/// How long the start waits for the next pod, and for all of them.
const IDLE_SECONDS: i64 = 180;
const TOTAL_SECONDS: i64 = 600;
/// How long the first pods wait for a webhook that the later ones need.
const INJECTOR_SECONDS: i64 = 120;
/// The most Bindings in one step.
const MAX_BINDINGS: usize = 12;
/// How often a Binding is sent for a pod that also works on another node.
const MAX_ATTEMPTS: usize = 5;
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
    since: Timestamp,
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
    /// Removes the policy.
    Lift,
}

/// The state of one start. It has only time limits and counts, so another process can continue at any step.
#[derive(Debug, Clone, Default)]
pub struct Start {
    time: ObservedTime,
    /// The time that the steps have observed in all, and since a pod last returned.
    total: SignedDuration,
    idle: SignedDuration,
    /// The pods that must not start yet.
    left_out: Vec<StoppedPod>,
    /// The lowest number of recorded pods that had not returned.
    fewest_vacant: Option<usize>,
    /// By the UID of a pending pod, how many Bindings were sent.
    attempts: BTreeMap<String, usize>,
    /// What the last step did or waited for.
    pub progress: String,
    /// The pods that depend on their nodes and have not returned, as of the last step.
    pub not_returned: Vec<StoppedPod>,
    /// Those of them whose Bindings keep failing, as when a replacement is newer than the service's right.
    pub refused: Vec<StoppedPod>,
}

impl Start {
    /// The sources that each step reads. The target's pods are all pods.
    pub const SOURCES: [SourceId; 7] = [
        SourceId::Nodes,
        SourceId::ConfigMaps,
        SourceId::TargetPods,
        SourceId::StatefulSets,
        SourceId::PersistentVolumes,
        SourceId::MutatingWebhooks,
        SourceId::WebhookServices,
    ];

    /// The source that the caller may not read, if any. Waiting would not help.
    pub fn forbidden(facts: &Facts) -> Option<Unread> {
        Unread::of_start(facts).find(Unread::is_forbidden)
    }

    /// Decides the next step.
    pub fn step(&mut self, facts: &Facts, settings: &Settings, now: Timestamp) -> StartStep {
        let observed = self.time.advance(now);
        (self.total, self.idle) = (self.total + observed, self.idle + observed);

        let record = facts.stopped_pods(settings).filter(|record| !record.pods.is_empty());
        if (record.is_none() && facts.config_maps.known().is_some()) || self.total.as_secs() >= TOTAL_SECONDS {
            return StartStep::Lift;
        }

        match (record, Unread::of_start(facts).next()) {
            (Some(record), None) => self.return_pods(&record, facts, settings),
            (_, unread) => {
                self.idle = SignedDuration::ZERO;
                self.wait(format!("waiting to read {}", list(unread, 1)))
            }
        }
    }

    /// Leaves these pods out of the next steps. A pod that no longer is gets the whole time.
    pub fn leave_out(&mut self, pods: &[StoppedPod]) {
        if self.left_out.iter().any(|pod| !pods.contains(pod)) {
            (self.total, self.idle, self.fewest_vacant) = (SignedDuration::ZERO, SignedDuration::ZERO, None);
        }
        self.left_out = pods.to_vec();
    }

    fn wait(&mut self, progress: String) -> StartStep {
        self.progress = progress;
        StartStep::Wait
    }

    fn return_pods(&mut self, record: &StoppedPods, facts: &Facts, settings: &Settings) -> StartStep {
        crate::mutant!(ReturnsNoPods => return StartStep::Lift);
        let mut vacant = vacant(record, facts);
        vacant.retain(|stopped| !self.left_out.contains(stopped));
        if self.fewest_vacant.is_none_or(|fewest| vacant.len() < fewest) {
            (self.fewest_vacant, self.idle) = (Some(vacant.len()), SignedDuration::ZERO);
        }
        let successors = successors(&vacant, facts);
        let replaced = successors.iter().filter(|(stopped, pod)| pod.is_some() || is_expected(stopped, facts));
        self.not_returned = replaced.map(|(stopped, _)| *stopped).filter(|one| one.needs_node).cloned().collect();

        if self.idle.as_secs() >= IDLE_SECONDS {
            return StartStep::Lift;
        }
        let has_late_pods = successors.iter().any(|(stopped, pod)| pod.is_none() && is_expected(stopped, facts));
        if let Some(webhook) = unready_injector(facts, settings).filter(|_| has_late_pods)
            && self.total.as_secs() < INJECTOR_SECONDS
        {
            self.idle = SignedDuration::ZERO;
            return self.wait(format!("waiting for the backend of webhook {webhook}"));
        }

        self.place(record, &successors, facts)
    }

    fn place(&mut self, record: &StoppedPods, successors: &[(&StoppedPod, Option<&Pod>)], facts: &Facts) -> StartStep {
        let nodes = Nodes::of(record, facts);
        let (mut room, mut bindings) = (nodes.room(facts), Vec::new());
        let (mut awaited, mut left) = (Vec::new(), BTreeSet::new());
        self.refused.clear();
        for &(stopped, pod) in successors {
            let attempts = pod.and_then(|pod| self.attempts.get(&pod.metadata.uid)).copied().unwrap_or(0);
            match (nodes.placement(stopped, pod, &mut room, facts), pod) {
                (Placement::Now, Some(pod)) if stopped.needs_node || attempts < MAX_ATTEMPTS => {
                    self.refused.extend((attempts >= MAX_ATTEMPTS).then(|| stopped.clone()));
                    let (pod, node) = (pod.metadata.clone(), stopped.node.clone());
                    bindings.push((attempts, Binding { pod, node, since: record.since }));
                }
                (Placement::Later, _) => awaited.push(stopped),
                (_, Some(_)) => drop(left.insert(&stopped.workload)),
                (_, None) => {}
            }
        }

        if !bindings.is_empty() {
            // Bindings that keep failing must not keep the others from being sent.
            bindings.sort_by_key(|(attempts, _)| *attempts);
            self.progress = format!("returning pods to their nodes: {} left", bindings.len());
            let next: Vec<Binding> = bindings.into_iter().take(MAX_BINDINGS).map(|(_, binding)| binding).collect();
            for binding in &next {
                *self.attempts.entry(binding.pod.uid.clone()).or_default() += 1;
            }
            return StartStep::Bind(next);
        }

        // The pods that are left to the scheduler wait for the policy's removal, so only data and devices justify that.
        // The later members of their own sets cannot be created before it anyway.
        awaited.retain(|stopped| left.is_empty() || (stopped.needs_node && !left.contains(&stopped.workload)));
        if awaited.is_empty() {
            return StartStep::Lift;
        }
        let name = |stopped: &&StoppedPod| format!("{} on {}", stopped.display_name(), stopped.node);
        self.wait(format!("waiting to start {}", list(awaited.iter().map(name), MAX_NAMES)))
    }
}

fn vacant<'r>(record: &'r StoppedPods, facts: &Facts) -> Vec<&'r StoppedPod> {
    record.occupancy(facts.target_pods.valid().filter(|pod| !pod.is_terminating())).vacant
}

/// The recorded pods that have not returned and may still do so, each with its pending replacement if there is one.
pub(super) fn unreturned<'r, 'a>(record: &'r StoppedPods, facts: &'a Facts) -> Vec<(&'r StoppedPod, Option<&'a Pod>)> {
    let is_known = facts.target_pods.known().is_some() && facts.stateful_sets.known().is_some();
    let mut pairs = successors(&vacant(record, facts), facts);
    pairs.retain(|(stopped, pod)| !is_known || pod.is_some() || is_expected(stopped, facts));
    pairs
}

/// Pairs each recorded pod with a pending replacement, preferably one with the same template.
fn successors<'r, 'a>(vacant: &[&'r StoppedPod], facts: &'a Facts) -> Vec<(&'r StoppedPod, Option<&'a Pod>)> {
    let mut pending: Vec<&Pod> =
        facts.target_pods.valid().filter(|pod| pod.node_name.is_none() && pod.is_recreated()).collect();
    let mut pairs: Vec<_> = vacant.iter().map(|stopped| (*stopped, None)).collect();

    // While a workload has too few replacements, they go to the nodes that can take them.
    pairs.sort_by_key(|(stopped, _)| facts.nodes.named(&stopped.node).is_none_or(Node::is_unavailable));

    for is_exact in [true, false] {
        for (stopped, successor) in pairs.iter_mut().filter(|(_, successor)| successor.is_none()) {
            let fits = |pod: &&Pod| {
                // Each replacement of a DaemonSet is for one node.
                let is_for_other_node = pod.is_controlled_by("DaemonSet") && !pod.placement.names_only(&stopped.node);
                stopped.is_succeeded_by(pod)
                    && !is_for_other_node
                    && (!is_exact || pod.template_digest() == stopped.template)
            };
            *successor = pending.iter().position(fits).map(|at| pending.remove(at));
        }
    }
    pairs
}

/// Whether a replacement will be created, although there is none yet.
fn is_expected(stopped: &StoppedPod, facts: &Facts) -> bool {
    let mut pods = facts.target_pods.valid().filter(|pod| stopped.is_succeeded_by(pod) && !pod.is_finished());
    if !stopped.keeps_name() {
        return pods.any(|pod| pod.is_terminating() && stopped.is_occupied_by(pod));
    }

    let workload = &stopped.workload;
    let is_desired = workload.kind != "StatefulSet" || {
        let set = facts.stateful_sets.named(&workload.namespace, &workload.name);
        set.is_some_and(|set| set.members_above(&stopped.name).is_some())
    };
    is_desired && pods.all(Pod::is_terminating)
}

/// The name of a webhook that changes new pods and fails open, and whose backend has not become Ready yet.
fn unready_injector<'a>(facts: &'a Facts, settings: &Settings) -> Option<&'a str> {
    let statuses = PodStatuses::of(facts, settings);
    let is_unready = |pods: Vec<&Pod>| !pods.is_empty() && !pods.iter().any(|pod| statuses.is_ready(pod));
    let unready = facts.injectors().find(|webhook| backends(webhook, facts).is_some_and(is_unready));
    unready.map(|webhook| webhook.name.as_str())
}

//! Returns each pod to the node on which a shutdown stopped it, as a plain power cycle does. The service and `maint start`
//! do that before they remove the policy.
//!
//! Some pods are created only when others run: the later members of an `OrderedReady` StatefulSet, and the instances of an
//! operator. The policy stays for those for a limited time. Whatever has no node then is left to the scheduler.

mod placement;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde_json::{Value, json};

use self::placement::{Nodes, Placement};
use super::spared::backends;
use super::unread::Unread;
use crate::api::names::ANNOTATION_SHUTDOWN;
use crate::api::{SourceId, StoppedPod, StoppedPods};
use crate::config::Settings;
use crate::facts::{Facts, Metadata, Pod};
use crate::post_check::is_ready_in_this_boot;
use crate::text::list;

pub(super) use placement::needs_scheduler;

/// How long the start waits for the next pod, and for all of them.
const IDLE_SECONDS: i64 = 180;
const TOTAL_SECONDS: i64 = 600;
/// How long the first pods wait for a webhook that the later ones need.
const INJECTOR_SECONDS: i64 = 120;
/// The most that the time between two steps counts. It is longer after an outage, or when the clock is set.
const MAX_STEP_SECONDS: i64 = 30;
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
    last_step: Option<Timestamp>,
    /// The time that the steps have observed in all, and since a pod last returned.
    total_millis: i64,
    idle_millis: i64,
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
        self.count_time(now);
        let record = facts.stopped_pods(settings).filter(|record| !record.pods.is_empty());
        if (record.is_none() && facts.config_maps.known().is_some()) || self.total_millis >= TOTAL_SECONDS * 1000 {
            return StartStep::Lift;
        }

        match (record, Unread::of_start(facts).next()) {
            (Some(record), None) => self.return_pods(&record, facts),
            (_, unread) => {
                self.idle_millis = 0;
                self.wait(format!("waiting to read {}", list(unread, 1)))
            }
        }
    }

    fn count_time(&mut self, now: Timestamp) {
        let since_last = self.last_step.replace(now).map_or(0, |last| now.as_millisecond() - last.as_millisecond());
        let observed = since_last.clamp(0, MAX_STEP_SECONDS * 1000);
        self.total_millis += observed;
        self.idle_millis += observed;
    }

    fn wait(&mut self, progress: String) -> StartStep {
        self.progress = progress;
        StartStep::Wait
    }

    fn return_pods(&mut self, record: &StoppedPods, facts: &Facts) -> StartStep {
        let vacant = record.occupancy(facts.target_pods.valid().filter(|pod| !pod.is_terminating())).vacant;
        if self.fewest_vacant.is_none_or(|fewest| vacant.len() < fewest) {
            (self.fewest_vacant, self.idle_millis) = (Some(vacant.len()), 0);
        }
        let successors = successors(&vacant, facts);
        let replaced = successors.iter().filter(|(stopped, pod)| pod.is_some() || is_expected(stopped, facts));
        self.not_returned = replaced.map(|(stopped, _)| *stopped).filter(|one| one.needs_node).cloned().collect();

        if self.idle_millis >= IDLE_SECONDS * 1000 {
            return StartStep::Lift;
        }
        let has_late_pods = successors.iter().any(|(stopped, pod)| pod.is_none() && is_expected(stopped, facts));
        if let Some(webhook) = unready_injector(facts).filter(|_| has_late_pods)
            && self.total_millis < INJECTOR_SECONDS * 1000
        {
            self.idle_millis = 0;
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

/// Pairs each recorded pod with a pending replacement, preferably one with the same template.
fn successors<'r, 'a>(vacant: &[&'r StoppedPod], facts: &'a Facts) -> Vec<(&'r StoppedPod, Option<&'a Pod>)> {
    let mut pending: Vec<&Pod> =
        facts.target_pods.valid().filter(|pod| pod.node_name.is_none() && pod.is_recreated()).collect();
    let mut pairs: Vec<_> = vacant.iter().map(|stopped| (*stopped, None)).collect();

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
fn unready_injector(facts: &Facts) -> Option<&str> {
    let is_unready = |pods: Vec<&Pod>| !pods.is_empty() && !pods.iter().any(|pod| is_ready_in_this_boot(pod, facts));
    let unready = facts.injectors().find(|webhook| backends(webhook, facts).is_some_and(is_unready));
    unready.map(|webhook| webhook.name.as_str())
}

//! Decides which pods a shutdown stops.

use std::collections::{BTreeMap, BTreeSet};

use super::order::{Position, order_servers, replications};
use super::remaining::{self, Remaining, Stays, has_data};
use super::spared::{Spared, SparedFor};
use super::unread::Unread;
use crate::api::Verdict;
use crate::config::Settings;
use crate::drain::{DeletionCheck, EvictionHarm, precedes};
use crate::facts::{Facts, Pod};

/// Pods that are deleted together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedWave<'a> {
    pub(super) position: Position,
    /// The pods, including those that are terminating.
    pub pods: Vec<&'a Pod>,
}

impl std::fmt::Display for PlannedWave<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.position.fmt(f)
    }
}

/// What a shutdown would do now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan<'a> {
    /// What is meant to keep running.
    pub spared: Spared,
    /// The waves, in their order.
    pub waves: Vec<PlannedWave<'a>>,
    /// What it cannot stop.
    pub remaining: Vec<Remaining>,
    /// The sources that could not be read in full.
    pub unread: Vec<Unread>,
    /// The UIDs of the pods that protect the data of another pod in a wave.
    needed_by_others: BTreeSet<&'a str>,
}

impl<'a> Plan<'a> {
    /// Classifies all pods. `own_pod` is `namespace/name` of the pod in which the command runs, if any.
    pub fn build(facts: &'a Facts, settings: &Settings, own_pod: Option<&str>) -> Self {
        Self::excluding(facts, settings, own_pod, |_| false)
    }

    /// Also leaves the pods alone that are known to return.
    pub(super) fn excluding(
        facts: &'a Facts,
        settings: &Settings,
        own_pod: Option<&str>,
        returns: impl Fn(&Pod) -> bool,
    ) -> Self {
        let (spared, deletion) = (Spared::from_facts(facts, settings), DeletionCheck::new(facts, settings));
        let pods: Vec<&Pod> =
            facts.target_pods.valid().filter(|pod| pod.node_name.is_some() && !pod.is_finished()).collect();

        let mut places: Vec<Result<Position, Stays>> = Vec::new();
        for pod in &pods {
            places.push(match stays(pod, &spared, &deletion, facts, settings) {
                Some(reason) => Err(reason),
                None if own_pod == Some(pod.metadata.full_name().as_str()) => Err(Stays::RunsCommand),
                None if returns(pod) => Err(Stays::Returns),
                None => {
                    Ok(Position::for_pod(pod, spared.namespaces.contains_key(&pod.metadata.namespace), facts, settings))
                }
            });
        }

        let mut pairs = order_servers(&pods, &mut places, facts);
        for (primary, standby) in replications(&pods, facts) {
            if !precedes(&pairs, standby, primary) {
                pairs.push((primary, standby));
            }
        }
        let of_waves = pairs.into_iter().filter(|(first, _)| places[*first].is_ok());
        let needed_by_others = of_waves.map(|(_, later)| pods[later].metadata.uid.as_str()).collect();

        let (mut waves, mut remaining) = (BTreeMap::<Position, Vec<&Pod>>::new(), Vec::new());
        for (pod, place) in pods.into_iter().zip(places) {
            match place {
                Ok(position) => waves.entry(position).or_default().push(pod),
                Err(reason) => remaining.extend(Remaining::of_pod(pod, reason, &deletion)),
            }
        }
        remaining.extend(paused_jobs(&spared, &deletion, facts, settings));
        remaining.extend(Remaining::volumes(facts, settings));
        remaining.extend(Remaining::held_actions(facts));

        let waves = waves.into_iter().map(|(position, pods)| PlannedWave { position, pods }).collect();
        Self { spared, waves, remaining, unread: Unread::all(facts, settings), needed_by_others }
    }

    /// Clear if the shutdown is expected to succeed.
    pub fn verdict(&self) -> Verdict {
        match (self.holding_data().next(), self.unread.is_empty()) {
            (Some(_), _) => Verdict::Blocked,
            (None, false) => Verdict::Unknown,
            (None, true) => Verdict::Clear,
        }
    }

    /// What it cannot stop, and what can lose data.
    pub fn holding_data(&self) -> impl Iterator<Item = &Remaining> {
        self.remaining.iter().filter(|one| one.holds_data)
    }

    /// The pods of all waves.
    pub fn pods(&self) -> impl Iterator<Item = &'a Pod> {
        self.waves.iter().flat_map(|wave| wave.pods.iter().copied())
    }

    /// Whether the pod must wait for another, whatever the deadline: a standby for its primary, and the server of a volume for
    /// its clients.
    pub(super) fn must_wait(&self, pod: &Pod) -> bool {
        self.needed_by_others.contains(pod.metadata.uid.as_str())
    }
}

/// Why the pod is meant to keep running, if it is. Its replacement may then be scheduled too.
pub(super) fn keeps_running(pod: &Pod, spared: &Spared, settings: &Settings) -> Option<Stays> {
    let is_part_of_node = pod.mirror || (pod.is_controlled_by("DaemonSet") && !has_data(pod));
    match spared.need_of(pod, settings) {
        Some(SparedFor::PodWebhook | SparedFor::OwnWebhook) => Some(Stays::ServesWebhook),
        Some(SparedFor::State) => Some(Stays::KeepsState),
        Some(SparedFor::AttachedState) => Some(Stays::DestroysVolume),
        Some(_) => Some(Stays::Needed),
        None if is_part_of_node => Some(Stays::PartOfNode),
        None => spared.covers(pod).then_some(Stays::Spared),
    }
}

/// A pod is deleted only if it is known to be recreated with its volumes, and to stay pending then.
fn stays(
    pod: &Pod,
    spared: &Spared,
    deletion: &DeletionCheck<'_>,
    facts: &Facts,
    settings: &Settings,
) -> Option<Stays> {
    let node = pod.node_name.as_deref().and_then(|name| facts.nodes.named(name));
    let is_off = node.is_some_and(|node| node.is_ignored_and_down(settings));
    match remaining::not_covered(pod).or_else(|| keeps_running(pod, spared, settings)) {
        Some(reason) if is_off && remaining::holds_data(pod, reason) => return Some(Stays::NodeOff),
        Some(reason) => return Some(reason),
        None if is_off => return Some(Stays::NodeOff),
        None => {}
    }

    match deletion.obstacle(pod) {
        _ if node.is_some_and(|node| !node.is_ready()) => Some(Stays::NodeNotReady),
        Some(EvictionHarm::DeletedController(_)) => Some(Stays::NotReplaced),
        Some(_) => Some(Stays::DestroysVolume),
        None if deletion.has_unknown_claims(pod) => Some(Stays::ClaimsUnknown),
        None if !deletion.has_controller(pod) => Some(Stays::NoController),
        None if deletion.names_its_node(pod) => Some(Stays::Returns),
        // The API server may exempt the pod. So one with data is stopped all the same, after a warning.
        None if deletion.rejection(pod).is_some() && !has_data(pod) => Some(Stays::NotReplaced),
        None => None,
    }
}

/// A Job that bypasses the scheduler replaces a failed pod only after a pause, in which it has none.
fn paused_jobs(spared: &Spared, deletion: &DeletionCheck<'_>, facts: &Facts, settings: &Settings) -> Vec<Remaining> {
    let mut found = BTreeMap::new();
    for pod in facts.target_pods.valid().filter(|pod| pod.is_finished()) {
        let Some(job) = facts.jobs.controlling(pod).filter(|job| job.is_in_progress() && job.active == 0) else {
            continue;
        };
        if deletion.names_its_node(pod) && keeps_running(pod, spared, settings).is_none() {
            let object = format!("Job {}", job.metadata.full_name());
            let remaining = Remaining::of_pod(pod, Stays::Returns, deletion);
            found.extend(remaining.map(|one| (object.clone(), Remaining { object, ..one })));
        }
    }
    found.into_values().collect()
}

//! Decides which pods a shutdown stops, and in which order.

use std::collections::{BTreeMap, BTreeSet};

use super::remaining::{self, Remaining, Stays};
use super::unread::Unread;
use super::{spared, warnings};
use crate::api::Verdict;
use crate::config::Settings;
use crate::drain::{Controller, Operator, Treatment, Wave, WaveKind, precedes, volume_clients};
use crate::facts::cnpg::{self, Database};
use crate::facts::{Facts, Job, Metadata, Pod};

/// The controllers that would react to the stop: those of Flux and Argo CD with a rollback, and the operators of databases
/// with a failover.
const CONTROLLERS: [Controller; 4] = [
    Controller::named("helm-controller"),
    Controller::named("kustomize-controller"),
    Controller::named("argocd-application-controller"),
    Controller::named(cnpg::OPERATOR),
];
const DATABASE_OPERATORS: [Operator; 2] = [Operator::Strimzi, Operator::Zalando];

crate::api::names! {
    /// The kind of pods in a wave of a shutdown.
    Stage, "stage", {
        /// GitOps controllers and the operators of databases.
        Controllers = "controllers",
        /// All pods that belong to no other stage.
        Applications = "applications",
        /// Database instances. A primary sends its last commits to the standbys before it exits.
        Databases = "databases",
        /// The standbys of CloudNativePG.
        Standbys = "standbys",
    }
}

/// The place of a wave in the order of a shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// The `order` of the drain rule. Controllers have none, and so come first.
    order: Option<i32>,
    stage: Stage,
    /// 1 for the pods that serve volumes to those of this order and stage, 2 for their servers, and so on.
    depth: usize,
}

/// Pods that are deleted together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedWave<'a> {
    pub(super) position: Position,
    /// The pods, including those that are terminating.
    pub pods: Vec<&'a Pod>,
}

impl std::fmt::Display for PlannedWave<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Position { order, stage, depth } = self.position;
        if depth > 0 {
            f.write_str("volume servers after ")?;
        }
        match order {
            None | Some(0) => write!(f, "{stage}"),
            Some(order) => write!(f, "{stage} (order {order})"),
        }
    }
}

/// What a shutdown would do now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan<'a> {
    /// The namespaces whose pods keep running, each with the reason.
    pub spared: BTreeMap<String, &'static str>,
    /// The waves, in their order.
    pub waves: Vec<PlannedWave<'a>>,
    /// What it cannot stop.
    pub remaining: Vec<Remaining>,
    /// The sources that could not be read in full.
    pub unread: Vec<Unread>,
}

impl<'a> Plan<'a> {
    /// Classifies all pods. `own_pod` is `namespace/name` of the pod in which the command runs, if any.
    pub fn of(facts: &'a Facts, settings: &Settings, own_pod: Option<&str>) -> Self {
        Self::excluding(facts, settings, own_pod, |_| false)
    }

    /// Also leaves the pods alone that are known to return.
    pub(super) fn excluding(
        facts: &'a Facts,
        settings: &Settings,
        own_pod: Option<&str>,
        returns: impl Fn(&Pod) -> bool,
    ) -> Self {
        let spared = spared::namespaces(facts, settings);
        let pods: Vec<&Pod> =
            facts.target_pods.valid().filter(|pod| pod.node_name.is_some() && !pod.is_finished()).collect();

        let classify = |pod: &&Pod| match stays(pod, facts, &spared) {
            Some(reason) => Err(reason),
            None if own_pod == Some(pod.metadata.full_name().as_str()) => Err(Stays::RunsCommand),
            None if returns(pod) => Err(Stays::Returns),
            None => Ok(position(pod, facts, settings)),
        };
        let mut places: Vec<Result<Position, Stays>> = pods.iter().map(classify).collect();
        order_servers(&pods, &mut places, facts);

        let (mut waves, mut remaining) = (BTreeMap::<Position, Vec<&Pod>>::new(), Vec::new());
        for (pod, place) in pods.into_iter().zip(places) {
            match place {
                Ok(position) => waves.entry(position).or_default().push(pod),
                Err(reason) => remaining.extend(Remaining::of_pod(pod, reason)),
            }
        }
        remaining.extend(paused_jobs(facts, &spared).into_iter().chain(Remaining::volumes(facts)));

        let waves = waves.into_iter().map(|(position, pods)| PlannedWave { position, pods }).collect();
        Self { spared, waves, remaining, unread: Unread::all(facts) }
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

    /// What the user should know before the confirmation.
    pub fn warnings(&self, facts: &Facts, settings: &Settings) -> Vec<String> {
        warnings::of(&self.pods().collect::<Vec<_>>(), &self.spared, facts, settings)
    }
}

/// A pod is deleted only if it is known to be recreated, and to stay pending then.
fn stays(pod: &Pod, facts: &Facts, spared: &BTreeMap<String, &'static str>) -> Option<Stays> {
    let node = pod.node_name.as_deref().and_then(|name| facts.nodes.named(name));
    remaining::not_covered(pod).or_else(|| match () {
        () if spared.contains_key(&pod.metadata.namespace) => Some(Stays::Spared),
        () if pod.mirror || (pod.is_controlled_by("DaemonSet") && !has_data(pod)) => Some(Stays::PartOfNode),
        () if node.is_some_and(|node| !node.is_ready()) => Some(Stays::NodeNotReady),
        () if pod.controller.is_none() => Some(Stays::NoController),
        () => names_its_node(pod, facts).then_some(Stays::Returns),
    })
}

fn has_data(pod: &Pod) -> bool {
    remaining::has_volume(pod) || !pod.node_content.data_paths.is_empty()
}

/// The Job of the pod, if it bypasses the scheduler.
fn bound_job<'a>(pod: &Pod, facts: &'a Facts) -> Option<&'a Job> {
    facts.jobs.controlling(pod).filter(|job| job.node_name.is_some())
}

/// A Job replaces a failed pod only after a pause, in which it has none.
fn paused_jobs(facts: &Facts, spared: &BTreeMap<String, &'static str>) -> Vec<Remaining> {
    let mut found = BTreeMap::new();
    for pod in facts.target_pods.valid().filter(|pod| !spared.contains_key(&pod.metadata.namespace)) {
        if let Some(job) =
            bound_job(pod, facts).filter(|job| job.is_in_progress() && job.active == 0 && pod.is_finished())
        {
            let object = format!("Job {}", job.metadata.full_name());
            found.extend(
                Remaining::of_pod(pod, Stays::Returns).map(|one| (object.clone(), Remaining { object, ..one })),
            );
        }
    }
    found.into_values().collect()
}

fn names_its_node(pod: &Pod, facts: &Facts) -> bool {
    let is_owner = |kind: &str, set: &Metadata| {
        let is_named = pod.controller.as_ref().is_some_and(|owner| owner.kind == kind && owner.name == set.name);
        is_named && set.namespace == pod.metadata.namespace
    };
    let is_bound =
        facts.replica_sets.valid().any(|set| set.node_name.is_some() && is_owner("ReplicaSet", &set.metadata))
            || facts.stateful_sets.valid().any(|set| set.node_name.is_some() && is_owner("StatefulSet", &set.metadata));
    (is_bound && !pod.is_terminating()) || bound_job(pod, facts).is_some()
}

fn position(pod: &Pod, facts: &Facts, settings: &Settings) -> Position {
    if is_controller(pod) {
        return Position { order: None, stage: Stage::Controllers, depth: 0 };
    }

    let wave = Wave::of(pod, &Treatment::of(pod, &settings.drain), &settings.namespace);
    let is_configured = settings.databases.iter().any(|database| {
        database.namespace == pod.metadata.namespace && database.pods.selector().matches(&pod.metadata.labels)
    });
    let stage = match cnpg::instance_of(pod) {
        Some(_) if is_primary(pod, facts) => Stage::Databases,
        Some(_) => Stage::Standbys,
        // A pooler is a client, whose connections would keep the primary up.
        None if cnpg::cluster_of(pod).is_some() => Stage::Applications,
        None if wave.kind == WaveKind::Database || is_configured => Stage::Databases,
        None => Stage::Applications,
    };
    Position { order: Some(wave.order), stage, depth: 0 }
}

fn is_controller(pod: &Pod) -> bool {
    let operators = DATABASE_OPERATORS.into_iter().flat_map(Operator::controllers);
    CONTROLLERS.iter().chain(operators).any(|controller| controller.runs_in(pod))
}

/// During a switchover, both instances count.
pub(super) fn is_primary(pod: &Pod, facts: &Facts) -> bool {
    let mut clusters =
        facts.cnpg_clusters.valid().filter(|cluster| cluster.metadata.namespace == pod.metadata.namespace);
    cnpg::has_primary_role(pod) || clusters.any(|cluster| Database::new(cluster, []).is_primary(pod))
}

/// Moves each pod that serves a volume behind its clients, which cannot unmount without it.
fn order_servers(pods: &[&Pod], places: &mut [Result<Position, Stays>], facts: &Facts) {
    let nodes: BTreeSet<&str> = pods.iter().filter_map(|pod| pod.node_name.as_deref()).collect();
    let mut pairs: Vec<(usize, usize)> = Vec::new();
    for node in nodes {
        for (client, server) in volume_clients(pods, facts, node) {
            if pods[server].node_name.as_deref() == Some(node) && !precedes(&pairs, server, client) {
                pairs.push((client, server));
            }
        }
    }

    // Each pass settles one more link of every chain.
    for _ in 0..pairs.len() {
        for &(client, server) in &pairs {
            places[server] = places[server].and_then(|own| match places[client] {
                Ok(first) => Ok(own.max(Position { depth: first.depth + 1, ..first })),
                Err(_) => Err(Stays::ServesVolume),
            });
        }
    }
}

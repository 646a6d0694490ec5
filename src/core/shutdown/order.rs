//! The order in which a shutdown stops pods.
//!
//! An admission policy keeps new pods from being scheduled. No workload, budget or Node changes, so Flux has nothing to
//! undo. maint cancels a run in flight. If its reboot can no longer be prevented, maint waits for it, and pauses the
//! run's deadlines until the applications start. The command then deletes pods in waves, with their own grace periods:
//!
//! 1. The controllers of Flux and Argo CD, and the operators of databases.
//! 2. Applications, and the pods of DaemonSets that hold data.
//! 3. StatefulSets that hold data.
//! 4. Databases, and then the standbys of CloudNativePG.
//! 5. Pods with data in a spared namespace, once the other volumes have detached.
//!
//! A pod *holds data* if it has a claim or a network volume, or writes to a host path that is not one of the system's.
//! The `order` of a drain rule applies. A pod that serves a volume, such as an NFS server, stops after the pods that
//! mount it. An `OrderedReady` StatefulSet stops from its highest ordinal down. The command ends when no volume is
//! attached.
//!
//! - The API server must admit each replacement pod. The plan creates one pod of each workload as a dry run, and names
//!   the workloads whose pod is refused. It does not notice a quota that the running pods already exceed.
//! - On a disk that is over 85% full, the kubelet can delete the images of the stopped pods. An imported image is then
//!   lost. k3s keeps one whose archive is in `/var/lib/rancher/k3s/agent/images`.
//! - A Job counts its deleted pod as a failure.
//! - An `OrderedReady` StatefulSet may not start again if its first member needs peers to be Ready. Recreate such a set
//!   with `podManagementPolicy: Parallel`.
//! - An open connection from outside or from a spared pod keeps PostgreSQL up for its `smartShutdownTimeout`, 180
//!   seconds by default.
//!
//! With `-o json`, the plan names each pod, host path and scratch directory. With `--yes`, the command prints only its
//! warnings. It continues if its terminal closes. It prints a failed deletion at once, and only once for each cause.

use std::collections::BTreeSet;

use super::remaining::{Stays, has_data};
use crate::config::Settings;
use crate::drain::{Controller, Operator, Treatment, Wave, WaveKind, precedes, volume_clients};
use crate::facts::cnpg::{self, Database};
use crate::facts::{Facts, Pod};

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
        /// The pods of StatefulSets that hold data, which is how charts install a database.
        StatefulSets = "stateful sets",
        /// Database instances. A primary sends its last commits to the standbys before it exits.
        Databases = "databases",
        /// The standbys of CloudNativePG.
        Standbys = "standbys",
    }
}

/// The place of a wave in the order of a shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// The pods are in a spared namespace, whose components may need them until the others have stopped.
    pub is_last: bool,
    /// The `order` of the drain rule. Controllers have none, and so come first.
    order: Option<i32>,
    stage: Stage,
    /// 1 for the pods that serve volumes to those of this order and stage, 2 for their servers, and so on.
    depth: usize,
    /// How many members of an `OrderedReady` StatefulSet stop before these.
    turn: i64,
}

impl Position {
    /// `is_spared` is whether the pod's namespace is.
    pub(super) fn for_pod(pod: &Pod, is_spared: bool, facts: &Facts, settings: &Settings) -> Self {
        let ordered = facts.stateful_sets.controlling(pod).filter(|set| set.is_ordered);
        let turn = ordered.and_then(|set| set.members_above(&pod.metadata.name)).unwrap_or(0);
        if is_controller(pod) {
            return Self { is_last: false, order: None, stage: Stage::Controllers, depth: 0, turn };
        }

        let wave = Wave::for_pod(pod, &Treatment::for_pod(pod, &settings.drain), &settings.namespace);
        let is_configured =
            settings.databases.iter().any(|database| database.selects(&pod.metadata.namespace, &pod.metadata.labels));
        let stage = match cnpg::instance_of(pod) {
            Some(_) if is_primary(pod, facts) => Stage::Databases,
            Some(_) => Stage::Standbys,
            // A pooler is a client, whose connections would keep the primary up.
            None if cnpg::cluster_of(pod).is_some() => Stage::Applications,
            None if wave.kind == WaveKind::Database || is_configured => Stage::Databases,
            None if pod.is_controlled_by("StatefulSet") && has_data(pod) => Stage::StatefulSets,
            None => Stage::Applications,
        };
        Self { is_last: is_spared, order: Some(wave.order), stage, depth: 0, turn }
    }

    /// The same for all turns of a wave.
    pub(super) const fn without_turn(self) -> Self {
        Self { turn: 0, ..self }
    }
}

impl std::fmt::Display for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.depth > 0 {
            f.write_str("volume servers after ")?;
        }
        write!(f, "{}", self.stage)?;
        if self.is_last {
            f.write_str(" in spared namespaces")?;
        }
        if let Some(order) = self.order.filter(|order| *order != 0) {
            write!(f, " (order {order})")?;
        }
        if self.turn > 0 {
            write!(f, ", step {}", self.turn + 1)?;
        }
        Ok(())
    }
}

/// Whether the pod would react to the stop of others.
pub(super) fn is_controller(pod: &Pod) -> bool {
    let operators = DATABASE_OPERATORS.into_iter().flat_map(Operator::controllers);
    CONTROLLERS.iter().chain(operators).any(|controller| controller.runs_in(pod))
}

/// During a switchover, both instances count.
pub(super) fn is_primary(pod: &Pod, facts: &Facts) -> bool {
    let mut clusters =
        facts.cnpg_clusters.valid().filter(|cluster| cluster.metadata.namespace == pod.metadata.namespace);
    cnpg::has_primary_role(pod) || clusters.any(|cluster| Database::new(cluster, []).is_primary(pod))
}

/// Moves each pod that serves a volume behind its clients, which cannot unmount without it. Returns the indexes of each
/// client and its server.
pub(super) fn order_servers(
    pods: &[&Pod],
    places: &mut [Result<Position, Stays>],
    facts: &Facts,
) -> Vec<(usize, usize)> {
    let nodes: BTreeSet<&str> = pods.iter().filter_map(|pod| pod.node_name.as_deref()).collect();
    let mut pairs: Vec<(usize, usize)> = Vec::new();
    for node in nodes {
        for (client, server) in volume_clients(pods, facts, node) {
            let is_mounted = places[client] != Err(Stays::NodeOff) && pods[server].node_name.as_deref() == Some(node);
            if is_mounted && !precedes(&pairs, server, client) {
                pairs.push((client, server));
            }
        }
    }

    // Each pass settles one more link of every chain.
    for _ in 0..pairs.len() {
        for &(client, server) in &pairs {
            places[server] = places[server].and_then(|own| match places[client] {
                Ok(first) => Ok(own.max(Position { depth: first.depth + 1, turn: own.turn, ..first })),
                Err(_) => Err(Stays::ServesVolume),
            });
        }
    }
    pairs
}

/// The indexes of each primary and of each of its standbys. A standby that stops first misses the last commits, and can be
/// promoted without them.
pub(super) fn replications(pods: &[&Pod], facts: &Facts) -> Vec<(usize, usize)> {
    let database = |at: usize| Some((&pods[at].metadata.namespace, cnpg::instance_of(pods[at])?));
    let instances = (0..pods.len()).filter(|at| database(*at).is_some());
    let (primaries, standbys): (Vec<usize>, Vec<usize>) = instances.partition(|at| is_primary(pods[*at], facts));

    let pairs = primaries.iter().flat_map(|primary| standbys.iter().map(move |standby| (*primary, *standby)));
    pairs.filter(|(primary, standby)| database(*primary) == database(*standby)).collect()
}

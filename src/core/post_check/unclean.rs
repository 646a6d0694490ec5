//! Check `unclean-stop`: names the volumes that faulted and the databases that failed over when nodes went down under
//! running pods. Both recover by themselves, but possibly from a copy that lacks the last acknowledged writes.

use jiff::Timestamp;

use super::boot::{BootTimes, exit_by_node};
use super::{PassResult, PostCheckInput, SHOWN, checks, onset};
use crate::api::{CheckStatus, Evidence, Reason, after};
use crate::facts::cnpg::Database;
use crate::facts::longhorn::Volume;
use crate::facts::{Facts, Node, Pod};
use crate::gates::other_pods::is_small_cluster;
use crate::gates::{Draft, GateInput};
use crate::run::is_verified;
use crate::text::{list, plural};

/// How long before the time of a boot its effects may be dated. The nodes' clocks differ, and so do their starts.
const EARLY_SECONDS: i64 = 60;
/// How long after a boot a volume's fault, or before it a failover, belongs to it.
const NEAR_SECONDS: i64 = 3_600;
/// How long after its boot a standby's promotion belongs to it.
const PROMOTION_SECONDS: i64 = 900;
/// How long a stop is reported after its boot was verified, so that a user still sees it the next day.
const SHOWN_SECONDS: i64 = 86_400;
/// The most names of each kind that a report stores.
const MAX_STORED: usize = 100;

/// What an unclean stop has done.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Damage {
    /// The claims of the volumes that faulted, or else their names.
    volumes: Vec<String>,
    /// The databases that failed over.
    databases: Vec<String>,
}

impl Damage {
    pub(super) fn of(input: &GateInput<'_>) -> Self {
        let boots = unclean_boots(input);
        if boots.is_empty() {
            return Self::default();
        }

        let follows_boot = |at: &Timestamp| {
            boots.iter().any(|boot| (after(*boot, -EARLY_SECONDS)..after(*boot, NEAR_SECONDS)).contains(at))
        };
        let has_faulted = |volume: &&Volume| volume.remount_requested_at.as_deref().is_some_and(follows_boot);
        let name = |volume: &Volume| volume.claim.clone().unwrap_or_else(|| volume.metadata.name.clone());
        let failed_over = Database::all(input.facts).filter(|database| has_failed_over(database, &boots));
        Self {
            volumes: input.facts.longhorn_volumes.valid().filter(has_faulted).map(name).collect(),
            databases: failed_over.map(|database| database.cluster.metadata.full_name()).collect(),
        }
    }

    /// Adds this to what the report has, and returns the sum. The evidence goes with the pods, and with the next boot.
    #[must_use]
    pub fn added_to(self, check: &mut CheckStatus) -> Self {
        let add = |known: &mut Vec<String>, mut found: Vec<String>| {
            found.retain(|name| !known.contains(name));
            known.extend(found);
            known.truncate(MAX_STORED);
            known.clone()
        };
        Self { volumes: add(&mut check.faulted, self.volumes), databases: add(&mut check.failed_over, self.databases) }
    }

    /// The warning for a headline, with at most `limit` names of each kind. `None` if nothing was found.
    pub fn describe(&self, limit: usize) -> Option<String> {
        let part = |names: &[String], noun: &str, verb: &str| {
            (!names.is_empty()).then(|| format!("{noun}{} {} {verb}", plural(names.len(), "", "s"), list(names, limit)))
        };
        let parts = [part(&self.volumes, "volume", "faulted"), part(&self.databases, "database", "failed over")];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        (!parts.is_empty()).then(|| format!("writes may be missing: {}", parts.join(", and ")))
    }

    /// [`Self::describe`] with the usual limit.
    pub fn headline(&self) -> Option<String> {
        self.describe(SHOWN)
    }
}

pub(super) fn unclean_stop<'a>(draft: &mut Draft<'a>, _: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    if checks::checked_nodes(draft, input).is_none() {
        return String::new().into();
    }
    if !is_small_cluster(input.facts, input.settings) {
        return "not checked, because the cluster has more nodes than capacity_max_nodes".to_owned().into();
    }

    let Damage { volumes, databases } = Damage::of(input);
    for volume in volumes {
        let message = format!("volume {volume} faulted after an unclean stop, so its last writes may be missing");
        let evidence =
            Evidence::new(format!("Volume {volume}"), "status.remountRequestedAt", "after the boot", "before it");
        draft.warn(Reason::UncleanStop, message, evidence);
    }
    for database in databases {
        let message = format!("database {database} failed over at an unclean stop, so its last commits may be missing");
        let evidence = Evidence::new(format!("Cluster {database}"), "status.currentPrimary", "changed", "unchanged");
        draft.warn(Reason::UncleanStop, message, evidence);
    }
    "no unclean stop is known to have faulted a volume or failed over a database".to_owned().into()
}

/// The recent boots of the checked nodes that went down with a pod that a drain would have moved.
fn unclean_boots(input: &GateInput<'_>) -> Vec<Timestamp> {
    let times = BootTimes::of(input.facts);
    let unclean = |node: &Node| {
        let boot = times.get(node).filter(|boot| !is_verified(node) || input.now < after(*boot, SHOWN_SECONDS))?;
        was_not_drained(node, boot, input.facts).then_some(boot)
    };
    input.facts.nodes.valid().filter(|node| !node.is_ignored(input.settings)).filter_map(unclean).collect()
}

fn was_not_drained(node: &Node, boot: Timestamp, facts: &Facts) -> bool {
    let went_down = |pod: &Pod| {
        exit_by_node(pod).is_some_and(|exit| exit.at > Some(after(boot, -NEAR_SECONDS)))
            || onset::was_shut_down_before(pod, boot)
    };
    let is_here = |pod: &&Pod| pod.node_name.as_ref() == Some(&node.metadata.name);
    let is_moved =
        |pod: &&Pod| !pod.mirror && !pod.is_controlled_by("DaemonSet") && !pod.is_controlled_by("InstanceManager");
    facts.workload_pods.valid().filter(is_here).filter(is_moved).any(went_down)
}

/// The status does not tell a failover from a switchover. But a switchover ends the former primary's container, with
/// exit code 0.
fn has_failed_over(database: &Database<'_>, boots: &[Timestamp]) -> bool {
    let (Some(began), Some(promoted)) = (database.cluster.target_since, database.cluster.current_since) else {
        return false;
    };
    let booted =
        |pod: &Pod| exit_by_node(pod)?.at.filter(|at| boots.iter().any(|boot| *at > after(*boot, -NEAR_SECONDS)));
    let was_restarted = |pod: &Pod| match exit_by_node(pod) {
        Some(exit) => exit.started >= Some(began),
        None => pod.restarts > 0 && pod.diagnosis.as_ref().is_none_or(|diagnosis| diagnosis.exit.is_none()),
    };
    let ran_before =
        |pod: &Pod| exit_by_node(pod).map_or(pod.running_since, |exit| exit.started).is_some_and(|at| at < began);

    // All went down, and a standby was promoted on its return.
    let follows = |boot| (after(boot, -EARLY_SECONDS)..after(boot, PROMOTION_SECONDS)).contains(&promoted);
    let on_return = database.primary().and_then(booted).is_some_and(follows) && !database.standbys().any(was_restarted);

    // The former primary went down, and was replaced while it was off.
    let precedes = |boot| promoted > after(boot, -NEAR_SECONDS);
    let while_off = database.standbys().filter_map(booted).any(precedes) && database.standbys().all(ran_before);

    // The same during a start, in which the operator creates the other instances only later.
    let is_new = |pod: &Pod| pod.metadata.created >= Some(began);
    let is_near = |boot| precedes(boot) && promoted < after(boot, PROMOTION_SECONDS);
    let during_start = database.standbys().filter(|pod| ran_before(pod)).filter_map(booted).any(is_near)
        && database.standbys().all(|pod| ran_before(pod) || is_new(pod));
    on_return || while_off || during_start
}

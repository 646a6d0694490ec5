//! Check `unclean-stop`: names the volumes that faulted and the databases that changed their primaries when nodes went down
//! under running pods. Both recover by themselves, but possibly from a copy that lacks the last acknowledged writes.
//!
//! The status of a database does not tell a failover from a switchover, so a switchover near such a boot is named too.

use std::ops::Range;

use jiff::Timestamp;

use super::boot::{BootTimes, exit_by_node};
use super::{PassResult, PostCheckInput, SHOWN, checks, onset};
use crate::api::{CheckStatus, Evidence, Reason, Subject, after};
use crate::config::Settings;
use crate::facts::cnpg::Cluster;
use crate::facts::longhorn::Volume;
use crate::facts::{Facts, Node, Pod};
use crate::gates::other_pods::is_small_cluster;
use crate::gates::{Check, GateInput};
use crate::text::{list, plural};

/// How long before the time of a boot its effects may be dated. The nodes' clocks differ, and so do their starts.
const EARLY_SECONDS: i64 = 60;
/// How long after a boot a volume's fault, or before it a failover, belongs to it.
const NEAR_SECONDS: i64 = 3_600;
/// How long after its boot a standby's promotion belongs to it.
const PROMOTION_SECONDS: i64 = 900;
/// How soon after its creation a database chooses its first primary.
const BOOTSTRAP_SECONDS: i64 = 60;
/// How long a stop is reported after its boot was verified, so that a user still sees it the next day.
const SHOWN_SECONDS: i64 = 86_400;
/// The most names of each kind that a report stores.
const MAX_STORED: usize = 100;

/// What an unclean stop has done.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Damage {
    /// The claims of the volumes that faulted, or else their names.
    volumes: Vec<String>,
    /// The databases that changed their primaries.
    databases: Vec<String>,
}

impl Damage {
    pub(super) fn assess(input: &GateInput<'_>) -> Self {
        let boots = unclean_boots(input);
        if boots.is_empty() {
            return Self::default();
        }

        let faulted = input.facts.longhorn_volumes.valid().filter(|volume| has_faulted_at(&boots, volume));
        let changed = input.facts.cnpg_clusters.valid().filter(|cluster| has_changed_primary_at(&boots, cluster));
        Self {
            volumes: faulted
                .map(|volume| volume.claim.clone().unwrap_or_else(|| volume.metadata.name.clone()))
                .collect(),
            databases: changed.map(|cluster| cluster.metadata.full_name()).collect(),
        }
    }

    /// The primaries that have changed since the service's record from before the boot of one of these nodes, unless that is
    /// cordoned. A node that was off for minutes has lost the pods that would show that it was not drained.
    pub(crate) fn after_boots_of(nodes: &[&String], facts: &Facts, settings: &Settings) -> Self {
        let Some(record) = facts.working_record(settings) else { return Self::default() };
        let mut uncordoned = nodes.iter().filter_map(|name| facts.nodes.named(name)).filter(|node| !node.unschedulable);
        if !uncordoned.any(|node| record.has_other_boot(&node.metadata.name, &node.boot_id)) {
            return Self::default();
        }

        let changed = facts.cnpg_clusters.valid().filter(|cluster| last_promotion(cluster) >= Some(record.at));
        Self { volumes: Vec::new(), databases: changed.map(|cluster| cluster.metadata.full_name()).collect() }
    }

    /// Adds this to what the report has, and returns the sum. The evidence goes with the pods, and with the next boot.
    #[must_use]
    pub fn added_to(self, check: &mut CheckStatus) -> Self {
        Self {
            volumes: add_names(&mut check.faulted, self.volumes),
            databases: add_names(&mut check.failed_over, self.databases),
        }
    }

    /// The warning for a headline, with at most `limit` names of each kind. `None` if nothing was found.
    pub fn describe(&self, limit: usize) -> Option<String> {
        let changed = plural(self.databases.len(), "changed its primary", "changed their primaries");
        let mut parts = Vec::new();
        for (names, noun, verb) in [(&self.volumes, "volume", "faulted"), (&self.databases, "database", changed)] {
            if !names.is_empty() {
                parts.push(format!("{noun}{} {} {verb}", plural(names.len(), "", "s"), list(names, limit)));
            }
        }
        (!parts.is_empty()).then(|| format!("writes may be missing: {}", parts.join(", and ")))
    }

    /// The first volume or database and its state, for the first line of an alert.
    pub fn subject(&self) -> String {
        let first = self.volumes.iter().chain(&self.databases).next().map_or("", String::as_str);
        let kind = if self.volumes.is_empty() { "database" } else { "volume" };
        format!("{kind} {} may lack its last writes", first.rsplit('/').next().unwrap_or(first))
    }

    /// [`Self::describe`] with the usual limit.
    pub fn headline(&self) -> Option<String> {
        self.describe(SHOWN)
    }
}

/// Adds the names that are not known yet, up to the limit, and returns all.
fn add_names(known: &mut Vec<String>, mut found: Vec<String>) -> Vec<String> {
    found.retain(|name| !known.contains(name));
    known.extend(found);
    known.truncate(MAX_STORED);
    known.clone()
}

fn has_faulted_at(boots: &[UncleanBoot], volume: &Volume) -> bool {
    let Some(&at) = volume.remount_requested_at.as_deref() else { return false };
    boots.iter().any(|boot| boot.explains(at, &(-EARLY_SECONDS..NEAR_SECONDS)))
}

fn has_changed_primary_at(boots: &[UncleanBoot], cluster: &Cluster) -> bool {
    let Some(at) = last_promotion(cluster) else { return false };
    boots.iter().any(|boot| boot.explains(at, &(-NEAR_SECONDS..PROMOTION_SECONDS)))
}

pub(super) fn unclean_stop<'a>(check: &mut Check<'a>, _: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    if checks::checked_nodes(check, input).is_none() {
        return String::new().into();
    }
    if !is_small_cluster(input.facts, input.settings) {
        return PassResult::skipped("not checked, because the cluster has more nodes than capacity_max_nodes");
    }

    let Damage { volumes, databases } = Damage::assess(input);
    for volume in volumes {
        let message = format!("volume {volume} faulted after an unclean stop, so its last writes may be missing");
        let evidence =
            Evidence::new(Subject::new("Volume", &volume), "status.remountRequestedAt", "after the boot", "before it");
        check.warn(Reason::UncleanStop, message, evidence);
    }
    for database in databases {
        let message =
            format!("database {database} changed its primary near an unclean stop, so its last commits may be missing");
        let evidence =
            Evidence::new(Subject::new("Cluster", &database), "status.currentPrimary", "changed", "unchanged");
        check.warn(Reason::UncleanStop, message, evidence);
    }
    "no unclean stop is known to have faulted a volume or changed a primary".to_owned().into()
}

/// The boot of a node that went down with a pod that a drain would have moved.
struct UncleanBoot {
    /// Its time by the node's clock.
    at: Timestamp,
    /// When a shutdown began before it. What happened earlier is not its effect.
    shutdown: Option<Timestamp>,
    /// When the cluster was last recorded as healthy, if no post-check has passed since. All later effects count, because the
    /// node's clock may have been wrong at the boot.
    last_healthy: Option<Timestamp>,
}

impl UncleanBoot {
    /// Whether something at this time can be an effect. `seconds` is how far before and after the boot that can be.
    fn explains(&self, time: Timestamp, seconds: &Range<i64>) -> bool {
        let follows = |earlier: Timestamp| time >= after(earlier, -EARLY_SECONDS);
        let is_near = (after(self.at, seconds.start)..after(self.at, seconds.end)).contains(&time);
        (is_near && self.shutdown.filter(|since| *since < self.at).is_none_or(follows))
            || self.last_healthy.is_some_and(|at| time >= at && self.shutdown.is_none_or(follows))
    }
}

/// The recent unclean boots of the checked nodes.
fn unclean_boots(input: &GateInput<'_>) -> Vec<UncleanBoot> {
    let GateInput { facts, settings, now, .. } = *input;
    let (times, record, shutdown) =
        (BootTimes::from_facts(facts), facts.working_record(settings), facts.shutdown(settings));

    let mut boots = Vec::new();
    for node in facts.nodes.valid().filter(|node| !node.is_ignored(settings)) {
        let name = &node.metadata.name;
        let last_healthy = match &record {
            Some(record) if record.has_other_boot(name, &node.boot_id) && !node.is_verified() => Some(record.at),
            _ => None,
        };
        let at = match last_healthy {
            Some(_) => times.reported(node),
            None => times.get(node).filter(|boot| !node.is_verified() || now < after(*boot, SHOWN_SECONDS)),
        };
        let Some(at) = at else { continue };

        let shutdown = shutdown.document().filter(|one| one.awaits(name) && one.since <= now).map(|one| one.since);
        let boot = UncleanBoot { at, shutdown, last_healthy };
        if was_not_drained(node, &boot, facts) {
            boots.push(boot);
        }
    }
    boots
}

fn was_not_drained(node: &Node, boot: &UncleanBoot, facts: &Facts) -> bool {
    let mut here = facts.workload_pods.valid().filter(|pod| pod.node_name.as_ref() == Some(&node.metadata.name));
    here.any(|pod| is_moved_by_drain(pod) && went_down_at(boot, pod))
}

fn is_moved_by_drain(pod: &Pod) -> bool {
    !pod.mirror && !pod.is_controlled_by("DaemonSet") && !pod.is_controlled_by("InstanceManager")
}

/// Whether the pod was running when its node went down before this boot.
fn went_down_at(boot: &UncleanBoot, pod: &Pod) -> bool {
    if let Some(exit) = exit_by_node(pod)
        && (boot.last_healthy.is_some() || exit.at > Some(after(boot.at, -NEAR_SECONDS)))
    {
        return true;
    }
    onset::was_shut_down_before(pod, boot.at)
}

/// When the primary last changed. The first one is no change.
fn last_promotion(cluster: &Cluster) -> Option<Timestamp> {
    if let Some(created) = cluster.metadata.created
        && let Some(chosen) = cluster.target_since
        && (0..BOOTSTRAP_SECONDS).contains(&chosen.duration_since(created).as_secs())
    {
        return None;
    }
    cluster.current_since
}

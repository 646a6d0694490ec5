//! Counts the time in which a CloudNativePG cluster has no primary that accepts writes, or whose commits wait for a
//! synchronous standby.
//!
//! The Cluster's status shows when a switchover began and when the new primary was promoted. Clients follow the labels,
//! which change some seconds after each and have no time, so only the lists show when they did.

use jiff::{SignedDuration, Timestamp};

use super::{Account, MAX_BEFORE_CHANGE, MAX_UNOBSERVED, Reboot, last_transition, requested_deletion};
use crate::api::after;
use crate::facts::Pod;
use crate::facts::cnpg::{self, Database};

/// A change between two reads that are at most this far apart is placed in the middle. After a longer time it is unknown.
const MAX_ESTIMATED: SignedDuration = SignedDuration::from_secs(3);

/// The earliest and the latest time of a change.
type Range = (Timestamp, Timestamp);

/// The last instance that was observed to accept writes.
#[derive(Debug, Clone)]
pub(super) struct Primary {
    name: String,
    uid: String,
    since: Timestamp,
    /// The last list in which it had its label.
    labeled_at: Timestamp,
    /// It failed before the operator replaced it, which is not a switchover.
    has_failed: bool,
    /// Its commits wait for a synchronous standby.
    waits: bool,
}

/// A cluster at one time.
pub(in crate::run::measure::downtime) struct DatabaseSighting<'a> {
    pub(in crate::run::measure::downtime) database: Database<'a>,
    /// When its pods were listed.
    pub(in crate::run::measure::downtime) at: Timestamp,
    /// The time of the step.
    pub(in crate::run::measure::downtime) now: Timestamp,
    /// The run's node, and its reboot.
    pub(in crate::run::measure::downtime) target: (&'a str, Reboot),
}

impl Account {
    /// Counts the time until this sighting. `None` if the cluster could not be read.
    pub(in crate::run::measure::downtime) fn count_database(&mut self, sighting: Option<DatabaseSighting<'_>>) {
        self.is_current = false;
        let Some(DatabaseSighting { database, at, now, target: (target, reboot) }) = sighting else { return };
        self.is_database = true;
        let serving = database.serving_primary();
        let returned = match reboot {
            _ if serving.is_none_or(|pod| pod.node_name.as_deref() != Some(target)) => None,
            Reboot::NotStarted | Reboot::Offered => None,
            // It appears Ready, and nothing will show when it stopped.
            Reboot::Started => {
                self.primary = None;
                return;
            }
            Reboot::ReturnedAt(returned) => Some(returned),
        };
        let labeled = database.instances.iter().find(|pod| pod.is_ready() && cnpg::has_primary_role(pod));
        if let Some(labeled) = labeled
            && serving.is_none()
        {
            // The Cluster and the pods disagree, so the state is unknown. Either list can be the older one, a primary
            // commits until its label is removed, and older operators leave the label on a stopped primary.
            if let Some(former) = self.primary.as_mut().filter(|former| former.uid == labeled.metadata.uid) {
                former.labeled_at = former.labeled_at.max(at);
            }
            return;
        }
        self.is_current = true;
        if at < self.until {
            return;
        }
        let ready = serving.map(|pod| last_transition(pod).unwrap_or(at).max(returned.unwrap_or(Timestamp::MIN)));
        // A standby on the node appears Ready during the reboot.
        let is_rebooting = matches!(reboot, Reboot::Started);
        let waits =
            database.lacks_synchronous_standbys(|pod| !is_rebooting || pod.node_name.as_deref() != Some(target));
        let primary = match (serving, ready) {
            (Some(pod), Some(ready)) => Some(Primary {
                name: pod.metadata.name.clone(),
                uid: pod.metadata.uid.clone(),
                since: ready.max(database.cluster.current_since.unwrap_or(ready)),
                labeled_at: at,
                has_failed: false,
                waits,
            }),
            _ => None,
        };
        let has_served_throughout = !self.is_down
            && primary.as_ref().is_some_and(|new| match &self.primary {
                Some(old) => (&old.uid, old.since) == (&new.uid, new.since),
                None => new.since <= self.until,
            });
        let mut until = at;
        if has_served_throughout {
            self.count_waiting_commits(waits, at);
        } else {
            self.note_switchover(&database);
            // A pod that became Ready after its promotion already had the label.
            let regained =
                primary.as_ref().map(|new| (new.since, if Some(new.since) == ready { new.since } else { at }));
            let lost = if self.is_down { Some(self.down_again_by(&database)) } else { self.lost_at(&database, at) };
            self.count_outage(lost, regained.unwrap_or((at, at)), at);

            // If only the list dates the loss, that can have come while a slow list was on its way.
            if primary.is_none() && !self.is_down && lost.is_none_or(|(_, latest)| latest >= at) {
                until = now.max(at);
                self.estimate(until.duration_since(at));
            }
        }
        (self.until, self.is_down) = (until, primary.is_none());
        self.primary = primary.or(self.primary.take());
    }

    /// Counts the time since the last read in which the same primary waited for a standby. `waits` is its state now.
    fn count_waiting_commits(&mut self, waits: bool, at: Timestamp) {
        let time = at.duration_since(self.until);
        match (self.primary.as_ref().is_some_and(|primary| primary.waits), waits) {
            (false, false) => {}
            (true, true) if time <= MAX_UNOBSERVED => self.down = self.down.saturating_add(time),
            _ => self.estimate(time),
        }
    }

    /// Counts an outage. Its beginning, if known, and its end each lie between two times.
    fn count_outage(&mut self, lost: Option<Range>, regained: Range, at: Timestamp) {
        let latest = regained.1.clamp(self.until, at);
        let earliest = regained.0.clamp(self.until, latest);
        // In a long time without a read, the cluster may have had further primaries.
        let (from, to) = match lost {
            Some(lost) if earliest.duration_since(self.until) <= MAX_UNOBSERVED => lost,
            _ => (self.until, earliest),
        };
        let to = to.clamp(self.until, earliest);
        self.estimate(to.duration_since(from.clamp(self.until, to)));
        self.down = self.down.saturating_add(earliest.duration_since(to));
        self.estimate(latest.duration_since(earliest));
    }

    /// Counts a time in which the state changed at an unknown moment.
    fn estimate(&mut self, time: SignedDuration) {
        if time <= MAX_ESTIMATED {
            self.down = self.down.saturating_add(time / 2);
        } else {
            self.unknown = self.unknown.saturating_add(time);
        }
    }

    /// When the current outage began, if the cluster was also down at the last read. The status shows only the operator's
    /// last choice of a primary, so an earlier choice may have served until then.
    fn down_again_by(&self, database: &Database<'_>) -> Range {
        let chosen = database.cluster.target_since.filter(|at| at.duration_since(self.until) > MAX_BEFORE_CHANGE);
        (self.until, chosen.unwrap_or(self.until))
    }

    /// When the last primary stopped accepting writes, if the objects still show that.
    fn lost_at(&self, database: &Database<'_>, at: Timestamp) -> Option<Range> {
        let replaced = database.cluster.target_since.filter(|began| *began >= after(self.until, -1));
        let promoted = database.cluster.current_since.filter(|promoted| Some(*promoted) > replaced).unwrap_or(at);
        let (Some(pod), Some(former)) = (self.former_pod(database), &self.primary) else {
            // A primary that has vanished was down before its replacement began.
            return match replaced {
                Some(began) if self.primary.is_none() && is_switchover(database) => Some((began, at)),
                _ => None,
            };
        };
        let failed = failed_at(pod);
        let Some(began) = replaced else { return failed.map(|failed| (failed, failed)) };
        let began = if cnpg::role(pod) == Some("unhealthy") { began.max(former.labeled_at) } else { began };
        let latest = promoted.min(failed.unwrap_or(at));
        Some((began.min(latest), latest))
    }

    fn former_pod<'a>(&self, database: &Database<'a>) -> Option<&'a Pod> {
        let uid = &self.primary.as_ref()?.uid;
        database.instances.iter().copied().find(|pod| pod.metadata.uid == *uid)
    }

    fn note_switchover(&mut self, database: &Database<'_>) {
        let (cluster, pod) = (database.cluster, self.former_pod(database));
        let Some(former) = &mut self.primary else {
            self.has_switchover |= is_switchover(database);
            return;
        };
        let is_replaced = cluster.target_primary != former.name;
        // A demoted primary restarts, so only an earlier failure counts.
        let replaced_at = if is_replaced { cluster.target_since } else { None };
        let has_failed = pod.is_none_or(|pod| has_failed_before(pod, replaced_at));
        former.has_failed |= cluster.is_failing_over() || has_failed;
        self.has_switchover |= is_replaced && !former.has_failed;
    }
}

/// Whether the pod has failed, and did so before its replacement began, if that time is given.
fn has_failed_before(pod: &Pod, replaced_at: Option<Timestamp>) -> bool {
    let Some(failed) = failed_at(pod) else { return false };
    replaced_at.is_none_or(|began| after(failed, 1) <= began)
}

/// Whether the operator is replacing a primary that works.
fn is_switchover(database: &Database<'_>) -> bool {
    let cluster = database.cluster;
    cluster.is_switching() && !cluster.is_failing_over() && database.primary().is_some_and(Pod::is_ready)
}

/// When the pod was deleted or stopped being Ready.
fn failed_at(pod: &Pod) -> Option<Timestamp> {
    let unready = if pod.has_ready_condition() { None } else { last_transition(pod) };
    requested_deletion(pod).into_iter().chain(unready).min()
}

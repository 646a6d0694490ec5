//! Dates the moment at which the run's node went down. No pod shows it, because only the kubelet writes their statuses.

use jiff::Timestamp;

use crate::api::v1alpha1::{Incident, IncidentKind, MaintenanceStatus};
use crate::api::{Time, after};
use crate::drain::is_only_node;
use crate::facts::{Facts, Lease, TriState};
use crate::run::measure::expects_outage;
use crate::state::election::Outage;

/// The duration of a kubelet's Lease, if that does not say it. The kubelet renews it four times as often.
const LEASE_SECONDS: i64 = 40;

/// What is known of the time in which the node was away.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Absence {
    /// The middle of the time in which the kubelet's next renewal of its Lease did not come.
    fell_silent: Option<Timestamp>,
    /// The outage of the API that went down with the node.
    outage: Option<Outage>,
    /// When Kubernetes noticed that the node is silent, if no reboot of the run explains that.
    noticed_silent: Option<Timestamp>,
}

impl Absence {
    /// When the node went down. It may also be only its kubelet that has stopped, until the pods show more.
    pub(super) fn stopped_at(&self) -> Option<Timestamp> {
        self.fell_silent.or(self.outage.map(|outage| outage.from))
    }

    /// When Kubernetes marked the pods of a node that has gone down unexpectedly.
    pub(super) const fn noticed_silent(&self) -> Option<Timestamp> {
        self.noticed_silent
    }

    /// The time in which no pod could begin to serve, because no Service could get its endpoint.
    pub(super) fn without_api(&self) -> Option<Outage> {
        self.outage.filter(|outage| outage.kind == IncidentKind::ApiOutage)
    }

    /// Records the facts of a step. `seen` is the latest outage that this replica has observed.
    pub(super) fn observe(&mut self, status: &MaintenanceStatus, facts: &Facts, node: &str, seen: Option<Outage>) {
        self.noticed_silent = unexpected_silence(status, facts, node);
        let offered = if status.reboots { instant(status.offered_at.as_ref()) } else { None };
        let Some(offered) = offered else {
            *self = Self { noticed_silent: self.noticed_silent, ..Self::default() };
            return;
        };
        self.fell_silent = fell_silent(status, facts, node).map(|at| at.max(offered)).or(self.fell_silent);

        // The step that stores an outage comes after this.
        let seen = if seen.is_some() && (expects_outage(status) || is_only_node(facts)) { seen } else { None };
        let returned = instant(status.returned_at.as_ref()).unwrap_or(Timestamp::MAX);
        let known = status.incidents.iter().filter_map(expected_outage).chain(seen);
        let latest = known.filter(|one| one.until > offered && one.from <= returned).max_by_key(|one| one.until);
        self.outage = latest.map(|outage| Outage { from: outage.from.max(offered), ..outage }).or(self.outage);
    }
}

fn instant(time: Option<&Time>) -> Option<Timestamp> {
    time.and_then(Time::instant)
}

/// Since when the node's state is unknown, if that began during the run, but not between its hand-over and the return.
fn unexpected_silence(status: &MaintenanceStatus, facts: &Facts, node: &str) -> Option<Timestamp> {
    let ready = facts.nodes.named(node)?.condition("Ready").filter(|ready| ready.status == TriState::Unknown)?;
    let since = ready.last_transition?;

    let is_offered = status.reboots && instant(status.offered_at.as_ref()).is_some_and(|offered| offered <= since);
    let has_returned = instant(status.returned_at.as_ref()).is_some_and(|returned| returned < since);
    (since > status.started_at()? && (!is_offered || has_returned)).then_some(since)
}

fn expected_outage(incident: &Incident) -> Option<Outage> {
    let (from, until) = (incident.started_at.instant()?, instant(incident.ended_at.as_ref())?);
    let kinds = [IncidentKind::ApiOutage, IncidentKind::NoLeader];
    let kind = kinds.into_iter().find(|kind| incident.kind == kind.as_str())?;
    (!incident.unexpected).then_some(Outage { kind, from, until })
}

/// When the kubelet stopped, if a renewal is overdue in the old boot. A Lease that is not overdue shows nothing, because
/// the kubelet of the next boot can renew it before it reports that boot.
fn fell_silent(status: &MaintenanceStatus, facts: &Facts, node: &str) -> Option<Timestamp> {
    let is_old_boot = facts.nodes.named(node)?.boot_id == status.node.as_ref()?.boot_id_before;
    let mut leases = facts.leases.valid();
    let lease =
        leases.find(|lease| lease.metadata.namespace == Lease::NODE_NAMESPACE && lease.metadata.name == node)?;
    let renewed = lease.renew_time?;
    let missed = after(renewed, lease.duration_seconds.unwrap_or(LEASE_SECONDS) / 4);
    if !is_old_boot || facts.leases.at()? <= after(missed, 1) {
        return None;
    }

    // A later commit was only seen late.
    let earliest =
        instant(status.committed_at.as_ref()).filter(|at| *at <= missed).map_or(renewed, |at| at.max(renewed));
    earliest.checked_add(missed.duration_since(earliest) / 2).ok()
}

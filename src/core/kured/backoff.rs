//! The wait between a run that did not reboot its node and the next unattended request for the same boot. It prevents a
//! run that fails immediately from creating a Maintenance on every kured tick.

use jiff::{SignedDuration, Timestamp};

use crate::api::names::ANNOTATION_LAST_QUERY;
use crate::api::v1alpha1::Maintenance;
use crate::api::{Document as _, LastQuery, Outcome, Time};
use crate::config::Scope;
use crate::facts::{self, Node};

/// The wait per attempt in the same boot.
const PER_ATTEMPT: SignedDuration = SignedDuration::from_mins(10);
/// Further attempts do not lengthen the wait.
pub(crate) const MAX_ATTEMPTS: u8 = 12;

/// What the backoff needs to know of a Maintenance.
#[derive(Debug, Clone, Copy)]
pub struct Attempt<'a> {
    /// The name of the Maintenance.
    pub name: &'a str,
    pub(crate) boot_id: Option<&'a str>,
    scope: &'a str,
    reboots: bool,
    outcome: &'a str,
    created: Option<Timestamp>,
    ended: Option<Timestamp>,
    last_query: Option<&'a String>,
}

impl Attempt<'_> {
    /// Whether it was meant to reboot the node, and no other request superseded it.
    pub(crate) fn is_for_reboot(&self) -> bool {
        (self.scope == Scope::DEFAULT || self.reboots) && self.outcome != Outcome::Superseded.as_str()
    }
}

impl<'a> From<&'a Maintenance> for Attempt<'a> {
    fn from(maintenance: &'a Maintenance) -> Self {
        let status = maintenance.status.as_ref();
        let node = status.and_then(|status| status.node.as_ref());
        Self {
            name: maintenance.name(),
            boot_id: maintenance.spec.boot_id.as_deref().or_else(|| node.map(|node| node.boot_id_before.as_str())),
            scope: &maintenance.spec.scope,
            reboots: status.is_some_and(|status| status.reboots),
            outcome: status.map_or("", |status| status.outcome.as_str()),
            created: maintenance.created(),
            ended: status.and_then(|status| status.step_started_at.as_ref()).and_then(Time::instant),
            last_query: maintenance.metadata.annotations.as_ref().and_then(|all| all.get(ANNOTATION_LAST_QUERY)),
        }
    }
}

impl<'a> From<&'a facts::MaintenanceSummary> for Attempt<'a> {
    fn from(run: &'a facts::MaintenanceSummary) -> Self {
        Self {
            name: &run.metadata.name,
            boot_id: [run.request.boot_id.as_str(), run.reboot.boot_id_before.as_str()]
                .into_iter()
                .find(|id| !id.is_empty()),
            scope: &run.scope,
            reboots: run.reboot.is_required,
            outcome: run.outcome.as_str(),
            created: run.created,
            ended: run.step_started,
            last_query: run.metadata.annotations.get(ANNOTATION_LAST_QUERY),
        }
    }
}

/// A backoff that has not ended.
#[derive(Debug, Clone, Copy)]
pub struct Backoff<'a> {
    /// When it ends.
    pub until: Timestamp,
    /// The latest attempt.
    pub last: Attempt<'a>,
}

impl<'a> Backoff<'a> {
    /// The backoff after the node's finished Maintenances. A run that was not meant to reboot the node is no attempt,
    /// and neither is a request that another one superseded.
    pub fn for_node(
        node: &Node,
        runs: impl IntoIterator<Item = impl Into<Attempt<'a>>>,
        now: Timestamp,
    ) -> Option<Self> {
        let runs = runs.into_iter().map(Into::<Attempt<'a>>::into);
        let attempts: Vec<_> =
            runs.filter(|run| run.boot_id == Some(node.boot_id.as_str()) && run.is_for_reboot()).collect();
        let last = *attempts.iter().max_by_key(|run| (run.created, run.name))?;
        let times = i32::from(u8::try_from(attempts.len()).unwrap_or(MAX_ATTEMPTS).min(MAX_ATTEMPTS));
        let until = last.created?.checked_add(PER_ATTEMPT.saturating_mul(times)).ok()?;
        (now < until).then_some(Self { until, last })
    }

    /// When kured requested a reboot after the latest attempt had ended, if that is recorded.
    pub fn requested_at(&self) -> Option<Timestamp> {
        let query = LastQuery::parse(self.last.last_query?).ok().filter(LastQuery::is_confirmed)?;
        (Some(query.at) > self.last.ended.or(self.last.created)).then_some(query.at)
    }
}

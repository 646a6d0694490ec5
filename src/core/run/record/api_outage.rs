//! Notifications about an API that is away during a run. They cannot be stored, so each replica keeps its own outbox.
//!
//! Without the API, a replica cannot know whether another one is alive, so none relies on another to notify.
//!
//! A replica waits for the API and changes nothing meanwhile. The run continues within seconds of the API's return, or
//! after 30 seconds if the leader has restarted. A replica that knew of the run notifies you without the API.
//!
//! The leader sends a critical notification after two minutes without the API, unless the gates predicted that, as with a
//! single server. Each replica sends one if the API is still away at the run's deadline, then reminders, and a last one
//! when the API is back. If the outage was predicted, only the last leader does that. In case it has died too, another
//! replica sends one reminder ten minutes later.
//!
//! The deadline is that of the run's phase, or `return_timeout_seconds` after the start of the outage if the commit was
//! not seen. After an outage, the node has at least a minute to report its new boot.

use jiff::Timestamp;

use crate::api::v1alpha1::{IncidentKind, Maintenance, OutboxEntry, open_entries};
use crate::api::{Phase, Time, after};
use crate::config::Settings;
use crate::messages::Notification;
use crate::messages::alerts::{Alert, Repeat};
use crate::messages::api_outage::{self, ApiOutage};
use crate::mutant;
use crate::run::measure::expects_outage;
use crate::state::election::MIN_OUTAGE;

/// How long the API must be away before that is worth a call. A restart of its server takes less.
const CALL_SECONDS: i64 = 120;
/// How long after the deadline of a predicted outage a replica that did not lead the run notifies.
const STANDBY_SECONDS: i64 = 600;

/// What is remembered of a run for the time in which it cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunInFlight {
    /// The name of the Maintenance.
    pub name: String,
    /// Its node.
    pub node: String,
    /// The phase in which it was last seen.
    pub phase: Phase,
    /// Whether the API goes down with the node.
    pub expects_outage: bool,
    /// The term of the leader that had last advanced it.
    pub term: i64,
    uid: String,
    /// The deadline of a committed run.
    deadline: Option<Timestamp>,
    return_seconds: i64,
}

impl RunInFlight {
    /// `None` unless the run is in flight.
    pub fn from_run(maintenance: &Maintenance) -> Option<Self> {
        let (status, phase) = (maintenance.status.as_ref()?, maintenance.phase());
        if !phase.is_in_flight() {
            return None;
        }
        Some(Self {
            name: maintenance.name().to_owned(),
            node: maintenance.spec.node_name.clone(),
            phase,
            expects_outage: expects_outage(status),
            term: status.term,
            uid: maintenance.metadata.uid.clone().unwrap_or_default(),
            deadline: if phase.is_committed() { status.deadline.as_ref().and_then(Time::instant) } else { None },
            return_seconds: status.limits.as_ref().map_or(0, |limits| limits.return_seconds),
        })
    }

    /// When an API that went away at `since` must be back. The node can go down before the commit is stored or seen, so
    /// the return timeout then counts from the start of the outage.
    pub fn deadline(&self, since: Timestamp) -> Timestamp {
        self.deadline.unwrap_or_else(|| after(since, self.return_seconds))
    }
}

/// An outage in progress, as one replica observes it.
#[derive(Debug, Clone, Copy)]
pub struct OngoingOutage<'a> {
    /// The name of the replica's pod.
    pub replica: &'a str,
    /// Its first Lease request that failed.
    pub since: Timestamp,
    /// Whether it was the leader, and has lost its Lease.
    pub has_lost_lease: bool,
    /// The last term in which it has led a run.
    pub led_term: Option<i64>,
}

/// What a replica has said about one run and one outage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutageNotices {
    /// The run.
    pub run: RunInFlight,
    /// The notifications.
    pub outbox: Vec<OutboxEntry>,
    /// The start of their IDs, which no other replica and no other outage has.
    owner: String,
    since: Timestamp,
    is_late: bool,
    /// Whether the replica only stands in for the last leader, which has probably notified.
    stands_in: bool,
}

impl OutageNotices {
    /// Nothing has been said yet.
    pub fn new(run: RunInFlight, outage: &OngoingOutage<'_>) -> Self {
        let owner = format!("{}-{}-{}", run.uid, outage.replica, outage.since.as_second());
        let stands_in = run.expects_outage && outage.led_term < Some(run.term);
        Self { run, outbox: Vec::new(), owner, since: outage.since, is_late: false, stands_in }
    }

    /// Whether a notification still says that the API is away.
    pub fn is_open(&self) -> bool {
        open_entries(&self.outbox).next().is_some()
    }

    /// Queues what is due while the API is away.
    pub fn while_away(&mut self, outage: &OngoingOutage<'_>, settings: &Settings, now: Timestamp) {
        mutant!(SilentInOutage => return);
        let (since, deadline) = (self.since, self.run.deadline(self.since));
        let away = ApiOutage { node: &self.run.node, replica: outage.replica, since, settings };
        let due = if self.stands_in { after(deadline, STANDBY_SECONDS) } else { deadline };
        let alert = if !self.is_late && now >= due && now.duration_since(since) >= MIN_OUTAGE {
            self.is_late = true;
            // A standby's view can be older than the end of the drain.
            let may_be_down =
                matches!(self.run.phase, Phase::Draining | Phase::Acting | Phase::Returning | Phase::Held);
            let late = away.late(deadline, self.run.phase, self.run.expects_outage && may_be_down);
            Alert::New(if self.stands_in { late.reminder(since, now) } else { late }, Repeat::Never)
        } else if self.stands_in {
            return;
        } else if let Some(last) = open_entries(&self.outbox).next_back().and_then(Notification::from_entry) {
            Alert::Notified(last, Repeat::Since(since))
        } else if outage.has_lost_lease && !self.run.expects_outage && now >= after(since, CALL_SECONDS) {
            Alert::New(away.lost(), Repeat::Never)
        } else {
            return;
        };
        if let Some(due) = alert.due(&self.outbox, |_| true, settings, now) {
            self.queue(due, now);
        }
    }

    /// Queues the end of the outage, if its start was notified.
    pub fn when_back(&mut self, now: Timestamp) {
        if self.is_open() {
            let seconds = now.duration_since(self.since).as_secs();
            let mut back = api_outage::back(&self.run.name, &self.run.node, seconds);
            // A chat hears it from the last leader, and in the run's result. Other receivers must resolve this alert.
            back.content.quiet = self.stands_in;
            self.queue(back.resolves(open_entries(&self.outbox)), now);
        }
    }

    fn queue(&mut self, notification: Notification, now: Timestamp) {
        notification.reason(IncidentKind::ApiOutage.as_str()).queue(&mut self.outbox, &self.owner, now);
    }
}

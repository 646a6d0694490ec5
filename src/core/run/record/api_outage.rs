//! Notifications about an API that is away during a run. They cannot be stored, so each replica keeps its own outbox.
//!
//! A leader that loses its Lease notifies at once, unless the gates predicted the outage. Every replica that knew of
//! the run notifies at its deadline, because it cannot know whether another one is alive.

use jiff::Timestamp;

use crate::api::v1alpha1::{
    FindingStatus, IncidentKind, Maintenance, MaintenanceStatus, OutboxEntry, ShortForm, open_entries,
};
use crate::api::{MessageKind, NextStep, Phase, Time, after};
use crate::command;
use crate::config::{Settings, Severity};
use crate::election::MIN_OUTAGE;
use crate::gates::predicts_api_outage;
use crate::messages::{self, Notification};
use crate::mutant;
use crate::text::duration;

/// Whether the gates predicted at the start that the API goes down with the node.
pub fn expects_outage(status: &MaintenanceStatus) -> bool {
    status.baseline.iter().filter_map(FindingStatus::parse).any(|finding| predicts_api_outage(&finding))
}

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
    uid: String,
    /// The deadline of a committed run.
    deadline: Option<Timestamp>,
    return_seconds: i64,
}

impl RunInFlight {
    /// `None` unless the run is in flight.
    pub fn of(maintenance: &Maintenance) -> Option<Self> {
        let (status, phase) = (maintenance.status.as_ref()?, maintenance.phase());
        phase.is_in_flight().then(|| Self {
            name: maintenance.name().to_owned(),
            node: maintenance.spec.node_name.clone(),
            phase,
            expects_outage: expects_outage(status),
            uid: maintenance.metadata.uid.clone().unwrap_or_default(),
            deadline: status.deadline.as_ref().and_then(Time::instant).filter(|_| phase.is_committed()),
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
}

impl OutageNotices {
    /// Nothing has been said yet.
    pub fn new(run: RunInFlight, outage: &OngoingOutage<'_>) -> Self {
        let owner = format!("{}-{}-{}", run.uid, outage.replica, outage.since.as_second());
        Self { run, outbox: Vec::new(), owner, since: outage.since, is_late: false }
    }

    /// Whether a notification still says that the API is away.
    pub fn is_open(&self) -> bool {
        open_entries(&self.outbox).next().is_some()
    }

    /// Queues what is due while the API is away.
    pub fn while_away(&mut self, outage: &OngoingOutage<'_>, settings: &Settings, now: Timestamp) {
        mutant!(SilentInOutage => return);
        let (since, deadline) = (self.since, self.run.deadline(self.since));
        let due = if !self.is_late && now >= deadline && now.duration_since(since) >= MIN_OUTAGE {
            self.is_late = true;
            Some(self.late(outage, deadline, settings))
        } else if let Some(last) = open_entries(&self.outbox).next_back() {
            let first = messages::first_reminder_seconds(last, settings);
            let is_due = messages::is_reminder_due(last, since, first, now);
            Notification::of(last).filter(|_| is_due).map(|again| again.reminder(since, now))
        } else {
            (outage.has_lost_lease && !self.run.expects_outage).then(|| self.lost(outage, settings))
        };
        if let Some(due) = due {
            self.queue(due, now);
        }
    }

    /// Queues the end of the outage, if its start was notified.
    pub fn when_back(&mut self, now: Timestamp) {
        if self.is_open() {
            let RunInFlight { name, node, .. } = &self.run;
            let headline = format!("{node}: the Kubernetes API is back");
            let back = Notification::new(MessageKind::Incident, Severity::Info, headline)
                .line(format!("resolved: it was away for {}", duration(now.duration_since(self.since).as_secs())))
                .line(format!("this does not verify {node}; the run reports its own result"))
                .command(command!("maint show {name}"));
            self.queue(back, now);
        }
    }

    fn queue(&mut self, notification: Notification, now: Timestamp) {
        let notification = notification.reason(IncidentKind::ApiOutage.as_str());
        notification.resolves(open_entries(&self.outbox)).queue(&mut self.outbox, &self.owner, now);
    }

    fn lost(&self, outage: &OngoingOutage<'_>, settings: &Settings) -> Notification {
        self.away("maint lost the Kubernetes API during the run", outage, settings).next_step(check_control_plane())
    }

    fn late(&self, outage: &OngoingOutage<'_>, deadline: Timestamp, settings: &Settings) -> Notification {
        let RunInFlight { node, phase, expects_outage, .. } = &self.run;
        let late = self
            .away("the Kubernetes API is not back in time", outage, settings)
            .line(format!("it was due by {}; the run was last seen in phase {phase}", settings.local_time(deadline)));
        // A standby's view can be older than the end of the drain.
        if !expects_outage || !matches!(phase, Phase::Draining | Phase::Acting | Phase::Returning | Phase::Held) {
            return late.next_step(check_control_plane());
        }
        let step = NextStep::required(format!("Check the console and power of {node}"), command!("kubectl get nodes"));
        let short = ShortForm::new(format!("{node} has probably not returned"))
            .line(format!("The Kubernetes API has been down with it since {}.", settings.local_time(self.since)))
            .step(&step.advice, &step.command);
        late.line(format!("the API is down while {node} is, so {node} has probably not come back"))
            .next_step(step)
            .short(short)
    }

    fn away(&self, what: &str, outage: &OngoingOutage<'_>, settings: &Settings) -> Notification {
        let (replica, since) = (outage.replica, settings.local_time(self.since));
        Notification::new(MessageKind::Incident, Severity::Critical, format!("{}: {what}", self.run.node))
            .line(format!("every request of replica {replica} for its Lease has failed since {since}"))
            .line("the run continues when a replica reaches the API again")
    }
}

fn check_control_plane() -> NextStep {
    NextStep::required("Check the control-plane nodes and etcd", command!("kubectl get nodes"))
}

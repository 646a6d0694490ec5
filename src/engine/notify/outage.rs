//! Notifies of an API that is away during a run. It needs neither the API nor the Lease, and runs in every replica.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use maint_core::config::Settings;
use maint_core::run::{OngoingOutage, OutageNotices};
use maint_core::state::election::Availability;
use tokio::sync::{Notify, watch};

use super::{Delivery, KnownRuns, OutboxOwner};
use crate::runtime::Env;

/// The task's dependencies.
pub(crate) struct OutageNotifier {
    pub(crate) env: Env,
    pub(crate) settings: Arc<Settings>,
    /// The name of this replica's pod.
    pub(crate) pod: String,
    pub(crate) runs: KnownRuns,
    /// Queues of its own, because the leader's are cleared at the end of a term.
    pub(crate) delivery: Delivery,
    /// Notified when this replica has lost its Lease.
    pub(crate) lease_lost: Arc<Notify>,
}

/// The notifications by run.
type Notices = BTreeMap<String, OutageNotices>;

impl OutageNotifier {
    /// Decides after every Lease request, until shutdown.
    pub(crate) async fn run(self, mut availability: watch::Receiver<Availability>) {
        let stopping = self.env.tasks.stopping();
        let (mut notices, mut current, mut has_lost_lease) = (Notices::new(), None, false);
        loop {
            let has_just_lost = tokio::select! {
                biased;
                () = stopping.cancelled() => return,
                () = self.lease_lost.notified() => true,
                changed = availability.changed() => match changed {
                    Ok(()) => false,
                    Err(_) => return,
                },
            };
            let (known, now) = (*availability.borrow_and_update(), self.env.clock.now());
            let failing_since = known.failing_since;
            if std::mem::replace(&mut current, failing_since) != failing_since {
                has_lost_lease = false;
                for said in notices.values_mut() {
                    said.when_back(now);
                }
            }
            has_lost_lease |= has_just_lost;
            if let Some(since) = failing_since {
                // A stall of this replica also costs it the Lease.
                let has_lost_lease = has_lost_lease && known.is_failing(now);
                let outage =
                    OngoingOutage { replica: &self.pod, since, has_lost_lease, led_term: self.runs.led_term() };
                self.queue_due(&mut notices, &outage, now);
            }
            self.deliver(&mut notices);
        }
    }

    fn queue_due(&self, notices: &mut Notices, outage: &OngoingOutage<'_>, now: Timestamp) {
        for run in self.runs.all() {
            if let Some(said) = notices.get_mut(&run.name)
                && said.is_open()
            {
                said.while_away(outage, &self.settings, now);
                continue;
            }
            // This replaces what is still undelivered of an earlier outage, which is no longer news.
            let mut said = OutageNotices::new(run, outage);
            said.while_away(outage, &self.settings, now);
            if said.is_open() {
                self.delivery.attach(&said.run.name, Arc::default());
                notices.insert(said.run.name.clone(), said);
            }
        }
    }

    /// Submits the notifications, and forgets those of an outage whose end every receiver has.
    fn deliver(&self, notices: &mut Notices) {
        if notices.is_empty() {
            return;
        }
        notices.retain(|name, said| {
            self.delivery.mark(name, &mut said.outbox);
            let owner = OutboxOwner { node: Some(said.run.node.clone()), open: said.is_open() };
            self.delivery.offer(name, owner, &said.outbox);
            let is_done = !said.is_open() && self.delivery.is_settled(&said.outbox);
            if is_done {
                self.delivery.detach(name);
            }
            !is_done
        });
        if notices.is_empty() {
            // A resolution is not repeated, because it would also end an alert of the leader with the same labels.
            self.delivery.clear();
        }
    }
}

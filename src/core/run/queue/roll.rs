//! A request of a rolling reboot while it is pending, and what the end of a run means for other requests.

use crate::api::names::UNINSTALL_AUTHOR;
use crate::api::{Outcome, Phase};
use crate::messages::run::MAX_NODES;
use crate::run::state::{self, Run};
use crate::scheduling::queue::Wait;
use crate::scheduling::requests::AfterEnd;
use crate::scheduling::roll::{self, Turn};
use crate::text::list;

impl<'a> Run<'a> {
    /// The request's turn in its roll. `None` if it has no roll, and an error if the other requests are unknown.
    pub fn turn(&self) -> Option<Result<Turn<'a>, Wait>> {
        let roll = self.roll()?;
        Some(state::listed(self).map(|_| roll::turn(self.input.facts, roll, self.input.now)))
    }

    /// Why the request must wait for its roll, if so.
    pub fn roll_wait(&self) -> Option<Wait> {
        let roll = self.roll()?;
        let why = match self.turn()? {
            Ok(Turn::Now(_) | Turn::Stopped(_)) => return None,
            Ok(Turn::After(ahead)) => format!("{roll}, after {}", ahead.node_name),
            Ok(Turn::Incomplete) => format!("{roll} whose other requests are being created"),
            Err(unknown) => unknown.why,
        };
        Some(Wait { why, is_long: true })
    }

    /// Why the request must end because of its roll, if so.
    pub fn roll_stop(&self) -> Option<String> {
        let Ok(Turn::Stopped(why)) = self.turn()? else { return None };
        Some(format!("the rolling reboot stopped: {why}"))
    }

    /// Reports the end of a roll. The first remaining request does so for all of them.
    pub fn notify_roll_stopped(&mut self, why: &str) {
        let Some(place) = self.roll() else { return };
        let remaining = roll::stopped(self.input.facts, place, self.input.now);
        if remaining.first().is_some_and(|first| first.metadata.name != self.name()) {
            return;
        }
        let nodes: Vec<&str> = remaining.iter().map(|run| run.node_name.as_str()).collect();
        let requests = remaining.iter().take(MAX_NODES).flat_map(|run| self.after_end(&run.metadata.name, false));
        self.notify(self.messages().roll_stopped(why, &nodes, requests.collect()));
    }

    /// For a run that ends without a reboot: which requests end with it, continue or return.
    pub fn other_requests(&self) -> Vec<String> {
        let cancel = self.input.maintenance.spec.cancel.as_ref();
        // Without maint, no request follows and none of its commands helps.
        if cancel.is_some_and(|command| command.by == UNINSTALL_AUTHOR) {
            return Vec::new();
        }

        let (outcome, is_cancelled) = (&self.status.outcome, cancel.is_some());
        let is_withdrawn = *outcome == Outcome::WishWithdrawn;
        let mut lines = if is_withdrawn { Vec::new() } else { self.after_end(self.name(), is_cancelled) };
        if let Some(place) = self.roll()
            && roll::is_left_out(outcome)
            && self.status.held_at.is_none()
        {
            let nodes = roll::continues_with(self.input.facts, place, self.name());
            if !nodes.is_empty() {
                lines.push(format!("the rolling reboot continues with {}", list(nodes, MAX_NODES)));
            }
        }
        lines
    }

    fn after_end(&self, name: &str, is_cancelled: bool) -> Vec<String> {
        let (facts, settings) = (self.input.facts, self.input.settings);
        let has_failed = name == self.name() && self.status.phase == Phase::Failed;
        let ends_as = if has_failed { Phase::Failed } else { Phase::Cancelled };
        let found = AfterEnd::predict(facts, settings, name, is_cancelled, ends_as, self.input.now);
        found.map_or_default(|found| found.sentences())
    }
}

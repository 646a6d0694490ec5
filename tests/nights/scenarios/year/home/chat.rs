//! Compares what the chat has received with the truth.

use super::figures::{ALERT_CHARACTERS, UNTOLD, UNTRUE, VAGUE_HEADLINES};
use super::truth::{Failure, LAG, PATIENCE};
use super::{Problem, State};
use crate::message::Message;
use crate::scenarios::year::{TICK, Year};

impl Year {
    fn state(&self) -> Option<State> {
        self.home.case.filter(|case| case.is_in_state)?.episode.state
    }

    fn fault(&mut self, figure: &'static str, why: &str, message: &Message) {
        self.result.count(figure);
        self.note(&format!("{figure}: {why}: {}", message.summary()));
    }

    /// Counts the failures whose alert is late, and keeps the cluster running for the others.
    pub(super) fn await_alerts(&mut self) {
        let now = self.now();
        for (failure, deadline) in self.home.truth.untold(self.state().is_some_and(State::has_open_call)) {
            if now < deadline {
                self.agenda.stay_until(now + 2 * TICK);
            } else {
                self.home.truth.give_up(failure);
                self.result.count(UNTOLD);
                self.note(&format!("{UNTOLD}: {failure:?}"));
            }
        }
    }

    /// Judges the text of one message.
    pub(super) fn judge_message(&mut self, message: &Message) {
        if let Some(why) = self.falsehood(message) {
            self.fault(UNTRUE, &why, message);
        }

        if message.is_alert() {
            self.home.truth.hear(message);
            self.result.peak(ALERT_CHARACTERS, message.characters() as u64);
            if let Some(why) = self.vagueness(message) {
                self.fault(VAGUE_HEADLINES, &why, message);
            }
        } else if let Some(omitted) = self.omission(message) {
            self.fault(UNTOLD, &format!("it omits {omitted}"), message);
        }
    }

    fn falsehood(&self, message: &Message) -> Option<String> {
        let (truth, now, first_line) = (&self.home.truth, self.now(), message.first_line());

        if ["no action needed", "nothing to do"].iter().any(|words| first_line.contains(words)) {
            if let Some(state) = self.state().filter(|state| *state != State::Accepted) {
                return Some(format!("no patches are applied in the state {state:?}"));
            }
            if let Some(failure) = truth.lasting(LAG, now).into_iter().find(|failure| !truth.is_accepted(*failure)) {
                return Some(format!("{failure:?} is not fine"));
            }
        }
        if message.text.contains("cluster is shut down") && self.state().is_some() {
            return Some("the applications run".to_owned());
        }

        let recent = truth.recent(now);
        let mut machines = ["n1", "n2", "n3"].map(Failure::Node).into_iter().chain([Failure::Volume]);
        if let Some(healthy) = machines.find(|one| one.is_stated_in(&message.text) && !recent.contains(one)) {
            return Some(format!("{healthy:?} works"));
        }
        let is_called_back = |failure: &Failure| {
            let name = failure.name();
            [" is Ready again", " is back", " works again"]
                .iter()
                .any(|end| first_line.contains(&format!("{name}{end}")))
        };
        truth.lasting(LAG, now).into_iter().find(is_called_back).map(|failure| format!("{failure:?} is not back"))
    }

    /// What the first line of an alert lacks.
    fn vagueness(&self, alert: &Message) -> Option<String> {
        let (truth, now, first_line) = (&self.home.truth, self.now(), alert.first_line());
        if alert.is_truncated() {
            return Some("truncated".to_owned());
        }

        // An application does not hide a node that is off.
        let off = truth.lasting(PATIENCE, now).into_iter().find(|failure| matches!(failure, Failure::Node(_)));
        let recent = truth.recent(now);
        let names_application =
            recent.iter().any(|one| matches!(one, Failure::Application(_)) && one.is_stated_in(first_line));
        if let Some(node) = off.filter(|node| names_application && !node.is_stated_in(first_line)) {
            return Some(format!("{node:?} is not in the first line"));
        }

        let mut objects: Vec<&str> = Vec::new();
        if let Some(case) = self.home.case {
            objects.push(match case.episode.problem {
                Problem::HungApt | Problem::RemovedDisk | Problem::LateBoot | Problem::UnbootableKernel => {
                    case.nodes[0]
                }
                problem => problem.application(),
            });
            objects.extend(match case.episode.state {
                Some(State::OpenBreaker) => Some("breaker"),
                Some(State::Halted) => Some("halted"),
                _ => None,
            });
        }
        // A volume that Longhorn has salvaged works again.
        objects.push("volume data0 may lack its last writes");
        if first_line.contains("overdue") {
            objects.extend(self.boots.iter().filter(|(_, boot)| boot.requested.is_some()).map(|(node, _)| node));
        }
        let is_named = objects.iter().any(|object| first_line.contains(object))
            || recent.iter().any(|failure| failure.is_stated_in(first_line));
        (!is_named).then(|| "no failing object".to_owned())
    }

    /// What the report of a window must name, and does not: a halt, a node that is down, or an accepted application.
    fn omission(&self, message: &Message) -> Option<String> {
        if !message.first_line().contains("window report") {
            return None;
        }
        if self.state() == Some(State::Halted) && !message.text.contains("halted") {
            return Some("the halt".to_owned());
        }

        let lasting = self.home.truth.lasting(PATIENCE, self.now());
        lasting.into_iter().find(|failure| !failure.is_stated_in(&message.text)).map(|failure| format!("{failure:?}"))
    }
}

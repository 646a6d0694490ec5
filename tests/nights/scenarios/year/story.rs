//! What happens during the year, and what the cluster's user does about it.

use std::sync::{Arc, PoisonError};

use jiff::civil::{Date, date};
use jiff::{SignedDuration, Timestamp};
use maint_core::config::{Mode, Settings};
use maint_engine::request::Field;

use super::Year;
use super::calendar::{YEAR, local};
use crate::apiserver::{ObjectKey, object};
use crate::invariants::views::{node_of, phase};
use crate::scenarios::scenario::add_blocked_database_on;
use crate::scenarios::{Person, round};

/// How long the breaker is open before the user resets it. At least one window passes.
const RESET_AFTER: SignedDuration = SignedDuration::from_hours(8 * 24);
/// How long a Held run is left to recover by itself.
const HELD_GRACE_PERIOD: SignedDuration = SignedDuration::from_mins(5);

#[derive(Debug, Clone, Copy)]
enum Incident {
    /// Every node requests a reboot.
    KernelUpdate,
    /// A node gets a pod that cannot be evicted, so that each of its runs fails.
    NodeFails,
    /// A node requests another reboot after each one.
    NodeAsksAgain,
    /// Both are repaired.
    Repair,
    /// The user changes the mode.
    SetMode(Mode),
    /// Whether the user is away, and approves nothing.
    Away(bool),
}

/// The month and day of each incident. It happens at noon, or else when the cluster next runs. There is no update from
/// August to October, so that `max_uptime` takes over.
const INCIDENTS: &[(i8, i8, Incident)] = {
    use Incident::{Away, KernelUpdate, NodeAsksAgain, NodeFails, Repair, SetMode};
    &[
        (1, 1, KernelUpdate),
        (1, 27, NodeFails),
        (1, 28, KernelUpdate),
        (3, 10, Repair),
        (3, 19, KernelUpdate),
        (4, 15, NodeAsksAgain),
        (4, 22, KernelUpdate),
        (5, 6, KernelUpdate),
        (5, 26, Repair),
        (6, 9, SetMode(Mode::Approve)),
        (6, 9, Away(true)),
        (6, 10, KernelUpdate),
        (6, 23, Away(false)),
        (7, 8, KernelUpdate),
        (8, 11, SetMode(Mode::Auto)),
        (10, 28, KernelUpdate),
        (11, 18, KernelUpdate),
        (12, 9, KernelUpdate),
        (12, 22, KernelUpdate),
    ]
};

/// The state of the story.
#[derive(Debug, Default)]
pub(super) struct Story {
    /// The index of the next incident.
    next: usize,
    /// The node whose runs fail.
    pub(super) failing: Option<&'static str>,
    /// The node that asks again after every reboot.
    pub(super) asking: Option<&'static str>,
    /// Whether the user approves nothing.
    pub(super) is_away: bool,
    /// When the user last reset the breaker.
    reset: Option<Timestamp>,
}

impl Story {
    /// A story without the incidents before this day.
    pub(super) fn from_day(first: Date) -> Self {
        let next = INCIDENTS.iter().filter(|(month, day, _)| date(YEAR, *month, *day) < first).count();
        Self { next, ..Self::default() }
    }
}

impl Year {
    /// Applies the incidents that are due. The replicas must be stopped, because they read their settings at startup.
    pub(super) fn apply_incidents(&mut self) {
        while let Some(&(month, day, incident)) = INCIDENTS.get(self.story.next)
            && local(date(YEAR, month, day), 12, 0) <= self.now()
        {
            self.story.next += 1;
            let suspect = self.random.pick(self.site.suspects()).unwrap_or_default();
            let is_of_node = matches!(incident, Incident::NodeFails | Incident::NodeAsksAgain);
            self.note(&format!("{incident:?} {}", if is_of_node { suspect } else { "" }));
            match incident {
                Incident::KernelUpdate => self.site.nodes().for_each(|node| self.request(node)),
                Incident::NodeFails => {
                    self.story.failing = Some(suspect);
                    self.sim.with(|_, inner, now| add_blocked_database_on(inner, suspect, now));
                }
                Incident::NodeAsksAgain => {
                    self.story.asking = Some(suspect);
                    self.request(suspect);
                }
                Incident::Repair => self.repair(),
                Incident::SetMode(mode) => {
                    let settings = Settings { mode, ..Settings::clone(&self.sim.settings) };
                    *self.sim.edited.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(settings));
                }
                Incident::Away(is_away) => self.story.is_away = is_away,
            }
        }
    }

    fn repair(&mut self) {
        (self.story.failing, self.story.asking) = (None, None);
        self.sim.with(|_, inner, _| {
            inner.store.remove(&ObjectKey::new("apps", "statefulsets", "default", "stubborn"));
            inner.store.remove(&ObjectKey::new("policy", "poddisruptionbudgets", "default", "stubborn"));
            inner.store.remove(&ObjectKey::pod("default", "stubborn-0"));
        });
    }

    /// Does what maint's notifications ask for: resets the breaker, approves requests and resolves Held runs.
    pub(super) async fn act_as_user(&mut self) {
        let (sim, now) = (Arc::clone(&self.sim), self.now());
        let person = || Person::new(&sim, "person");
        let opened = self.rules.breaker.opened.filter(|opened| Some(*opened) > self.story.reset);
        if opened.is_some_and(|opened| now > opened + RESET_AFTER) {
            self.story.reset = Some(now);
            self.note("the user resets the breaker");
            person().reset_breaker().await;
        }
        let approves = sim.current_settings().mode == Mode::Approve && !self.story.is_away;
        for maintenance in round::maintenances(&sim) {
            let (name, time) = (object::name(&maintenance), |pointer| object::time(&maintenance, pointer));
            let has_lapsed = |at| self.rules.occurrences.iter().any(|occurrence| (at..now).contains(&occurrence.ends));
            match phase(&maintenance) {
                "Pending" if approves && time("/spec/approved/at").is_none_or(has_lapsed) => {
                    person().send_to(name, Field::Approved, false).await;
                }
                "Held" if time("/status/heldAt").max(time("/spec/resume/at")) < Some(now - HELD_GRACE_PERIOD) => {
                    let outcome = object::text(&maintenance, "/status/outcome");
                    self.note(&format!("the user attends to {} ({outcome})", node_of(&maintenance)));
                    let gives_up = matches!(outcome, "NodeDidNotReboot" | "ActionFailed");
                    person().send_to(name, if gives_up { Field::Cancel } else { Field::Resume }, gives_up).await;
                }
                _ => {}
            }
        }
    }
}

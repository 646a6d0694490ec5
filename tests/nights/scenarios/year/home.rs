//! The year of a home cluster: a window every night, an update every ten days, and one problem after another.
//!
//! It measures what maint costs its user. The figures come from the receivers and the cluster, and not from any status.
//! In a year, one problem exists at a time, so every alert and command belongs to a known one. A *pair* is a short episode
//! whose problem finds the cluster in a [`State`] of trouble already.

mod chat;
mod figures;
mod inbox;
mod problems;
mod script;
mod states;
#[cfg(test)]
mod tests;
mod truth;
mod user;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::Offset;
use maint_engine::request::Field;
use serde_json::Value;

pub use problems::Problem;
pub use script::Episode;
pub use states::State;

use self::inbox::Inbox;
use self::script::Cue;
use self::truth::Truth;
use super::calendar::{NIGHTLY, local};
use super::{Period, Year};
use crate::apiserver::object;
use crate::cluster::ACTION_NAMESPACE;
use crate::cluster::jobs::has_ended;
use crate::invariants::views::{in_flight, label, node_of};
use crate::scenarios::{Person, Simulation, round};

/// The time until the cluster is up and a new leader has polled.
pub(super) const START_UP: Duration = Duration::from_secs(65);
/// The time in which maint reacts to a change: two polls of the monitor.
const REACTION: Duration = Duration::from_secs(130);
/// The time in which a leader makes the two forecasts that a warning needs.
const FORECASTS: Duration = Duration::from_mins(17);
const DAY: Duration = Duration::from_hours(24);
/// The local hour at which the user reads the messages.
const MORNING: i8 = 8;
/// The manual run that gives the first node a new kernel.
const FIRST_UPDATE: &str = "first-update";

/// The state of the home cluster's year. It stays empty in the other clusters.
#[derive(Debug, Default)]
pub(super) struct Home {
    script: VecDeque<(Timestamp, Cue)>,
    chat: Arc<Inbox>,
    webhook: Arc<Inbox>,
    /// The latest problem, until its episode ends.
    case: Option<Case>,
    /// When the last episode ended.
    ended: Option<Timestamp>,
    /// The node that got the update last, and those that get it one by one, each when the one before has started.
    updating: VecDeque<&'static str>,
    /// When the user last read the messages.
    read_at: Option<Timestamp>,
    /// The alerts since then.
    unread: Vec<crate::message::Message>,
    truth: Truth,
}

/// An episode in progress.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent events")]
struct Case {
    episode: Episode,
    /// The node that has the problem or meets it first, and then the others.
    nodes: [&'static str; 3],
    began: Timestamp,
    is_repaired: bool,
    /// Whether the part of the problem has happened that waits for a run.
    has_met_run: bool,
    first_alert: Option<Timestamp>,
    /// How often the user has accepted it.
    acceptances: usize,
    /// Whether an alert has said that a reboot would take the last pod of an accepted DaemonSet, or that the other
    /// nodes wait for the kernel of a revived one.
    is_told_of_worse: bool,
    /// Whether the cluster has reached the state of the episode.
    is_in_state: bool,
    /// The boots while the problem existed.
    boots: usize,
}

impl Home {
    /// Plans the period, and adds the receivers to the service.
    pub(super) fn new(sim: &Simulation, period: &Period, episodes: &[Episode]) -> Self {
        let home = Self {
            script: script::of(period, episodes),
            chat: Arc::new(Inbox::chat(&sim.settings)),
            ..Self::default()
        };
        sim.other_receivers.get_or_init(|| [&home.chat, &home.webhook].map(|inbox| Arc::clone(inbox) as _).into());
        home
    }

    /// The messages of good nights, which only the chat gets.
    pub(super) fn nights(&self) -> Vec<(String, String)> {
        self.chat.nights()
    }

    fn unrepaired(&self) -> Option<Case> {
        self.case.filter(|case| !case.is_repaired)
    }

    /// Whether a problem exists that does not end by itself. Time may then be skipped although a run is held.
    pub(super) fn has_lasting_problem(&self) -> bool {
        self.unrepaired().is_some_and(|case| case.episode.problem.is_lasting())
    }

    pub(super) fn had_problem_since(&self, since: Timestamp) -> bool {
        self.case.is_some() || self.ended >= Some(since)
    }

    /// Whether a lasting problem explains why a pod is not Ready.
    pub(super) fn explains(&self, pod: &Value) -> bool {
        // A pair can keep any pod from its node or its volume.
        let is_on_dead_node =
            |case: Case| case.episode.problem == Problem::UnbootableKernel && node_of(pod) == case.nodes[0];
        let is_affected = |case: Case| {
            case.episode.state.is_some()
                || is_on_dead_node(case)
                || label(pod, "app") == Some(case.episode.problem.application())
        };
        // A run that is held or waits keeps its pods. The monitor soon deletes those that have examined a host.
        let is_of_run = match object::namespace(pod) {
            ACTION_NAMESPACE => has_ended(pod) && !object::name(pod).starts_with("maint-host-"),
            namespace => namespace == maint_core::api::names::CANARY,
        };
        self.has_lasting_problem() && (is_of_run || self.case.is_some_and(is_affected))
    }
}

impl Year {
    /// Adds the next visit that depends on what has happened. Otherwise, only the ends of the windows are simulated.
    pub(super) fn plan_home_visit(&mut self) {
        let now = self.now();
        let mut times: Vec<Timestamp> = self.home.script.front().map(|(at, _)| *at).into_iter().collect();
        for day in [now, now + DAY].map(|at| Offset::UTC.to_datetime(at).date()) {
            if self.has_requests() {
                times.extend(NIGHTLY.candidate(day).map(|span| span.start));
            }
            if self.has_requests() || !self.home.unread.is_empty() {
                times.push(local(day, MORNING, 0));
            }
        }

        if let Some(next) = times.into_iter().filter(|at| *at > now).min() {
            self.agenda.add_if_next(next - START_UP..next + 2 * super::TICK);
        }
    }

    /// Follows the script, counts the new messages, and lets the user act.
    pub(super) async fn live_at_home(&mut self) {
        while let Some(&(at, cue)) = self.home.script.front()
            && at <= self.now()
        {
            self.home.script.pop_front();
            Box::pin(self.follow(cue)).await;
        }

        for run in round::maintenances(&self.sim).iter().filter(|run| in_flight(run)) {
            if self.home.updating.front().is_some_and(|node| *node == node_of(run)) {
                self.home.updating.pop_front();
                if let Some(&next) = self.home.updating.front() {
                    self.request(next);
                }
            }
            // The problem of a pair comes later than the run that leads to its state.
            let awaits_run = |case: &Case| !case.has_met_run && case.episode.state.is_none();
            if let Some(case) = self.home.unrepaired().filter(awaits_run) {
                let has_met_run = Box::pin(case.meet_run(&self.sim, run)).await;
                self.home.case = Some(Case { has_met_run, ..case });
            }
        }
        if self.home.has_lasting_problem() {
            self.agenda.stay_until(self.last_run + REACTION);
        }

        self.home.truth.observe(&self.sim, self.home.case.as_ref(), self.now());
        self.count_messages();
        self.await_alerts();
        Box::pin(self.read_messages()).await;
    }

    async fn follow(&mut self, cue: Cue) {
        match cue {
            Cue::Begin(episode) => self.begin(episode),
            Cue::Enter(state) => {
                let Some(case) = self.home.case else { return };
                self.enter(case, state).await;
            }
            Cue::Settle(state) => {
                self.settle_in(state).await;
                self.home.case.iter_mut().for_each(|case| case.is_in_state = true);
            }
            Cue::Reboot => self.reboot_first_node().await,
            Cue::Accept => {
                Person::new(&self.sim, "person").send_to(FIRST_UPDATE, Field::Resume, true).await;
                self.home.truth.accept(Problem::AcceptedRelapse.application());
                crate::clock::sleep(REACTION).await;
            }
            Cue::Revive => {
                let Some(case) = self.home.unrepaired() else { return };
                case.revive(&self.sim).await;
                self.agenda.stay_until(self.now() + truth::PATIENCE);
            }
            Cue::Pause => {
                Case::pause(&self.sim).await;
                self.agenda.stay_until(self.now() + truth::LAG);
            }
            Cue::Worsen => {
                if let Some(case) = self.home.case {
                    self.home.truth.forget_acceptance(case.episode.problem.application());
                    case.worsen(&self.sim);
                }
                self.agenda.stay_until(self.now() + REACTION);
            }
            Cue::Update => self.update(),
            Cue::Strike => self.strike().await,
            Cue::Forecast if self.has_requests() && self.home.has_lasting_problem() => {
                self.agenda.stay_until(self.now() + FORECASTS);
            }
            Cue::Forecast => {}
            Cue::Restart => {
                let Some(case) = self.home.unrepaired() else { return };
                for node in case.restart(&self.sim).await {
                    self.home.truth.was_off(node, self.now());
                    self.expect_boot(node);
                }
                self.agenda.stay_until(self.now() + REACTION);
            }
            Cue::End => {
                let Some(case) = self.home.case.take() else { return };
                self.home.ended = Some(self.now());
                self.judge(&case);
                self.home.truth.forget_acceptances();
                if case.episode.problem == Problem::DeadNode {
                    self.expect_boot(case.nodes[0]);
                }
                case.remove(&self.sim);
                if let Some(state) = case.episode.state {
                    self.leave(case, state).await;
                }
                self.agenda.stay_until(self.now() + REACTION);
            }
        }
    }

    fn begin(&mut self, episode: Episode) {
        let mut nodes = ["n1", "n2", "n3"];
        nodes.rotate_left(self.random.one_of([0, 1, 2]));
        let case = Case {
            episode,
            nodes,
            began: self.now(),
            is_repaired: false,
            has_met_run: false,
            first_alert: None,
            acceptances: 0,
            is_told_of_worse: false,
            is_in_state: false,
            boots: 0,
        };

        let absence = if episode.is_away { ", and the user leaves for a fortnight" } else { "" };
        self.note(&format!("problem: {:?} on {}{absence}", episode.problem, nodes[0]));
        case.install(&self.sim);
        episode.state.into_iter().for_each(|state| case.prepare(state, &self.sim));
        self.agenda.stay_until(self.now() + REACTION);
        self.home.case = Some(case);
    }

    /// Installs a kernel, and has maint reboot only the first node.
    async fn reboot_first_node(&mut self) {
        let Some(case) = self.home.case else { return };
        case.before_reboot(&self.sim).await;
        self.sim.with(|world, _, _| *world.settings().installed_kernel.get_or_insert(0) += 1);
        self.expect_boot(case.nodes[0]);
        Person::new(&self.sim, "person").request_reboot(FIRST_UPDATE, case.nodes[0]).await;
        self.agenda.stay_until(self.now() + REACTION);
    }

    /// Brings the problem of a pair, and a new kernel for all nodes. In most states, no run starts. An application therefore
    /// meets its fault when the user reboots its node.
    async fn strike(&mut self) {
        let Some(case) = self.home.case else { return };
        if case.episode.problem.follows_reboot() {
            // maint gets the time to blame the kernel of that reboot, rightly or not.
            self.agenda.stay_until(self.now() + truth::PATIENCE);
        } else {
            self.sim.with(|world, _, _| *world.settings().installed_kernel.get_or_insert(0) += 1);
        }
        case.cause(&self.sim);

        if case.episode.problem.begins_with_restart() {
            self.reboot_outside_maint(case.nodes[0]).await;
            case.while_down(&self.sim);

            crate::clock::sleep(problems::OFF).await;
            self.home.truth.was_off(case.nodes[0], self.now());
            crate::clock::sleep(START_UP).await;
            self.follow_boots();
        }
        for node in case.nodes {
            if case.episode.state == Some(State::Halted) { self.write_reboot_file(node) } else { self.request(node) }
        }
        self.home.case = Some(Case { has_met_run: true, ..case });
        self.agenda.stay_until(self.now() + REACTION);
    }

    /// Installs a kernel. The first one of an episode comes with its problem.
    fn update(&mut self) {
        self.sim.with(|world, _, _| *world.settings().installed_kernel.get_or_insert(0) += 1);
        let new = self.home.case.filter(|case| self.now() < case.began + DAY);
        if let Some(case) = new {
            case.cause(&self.sim);
        }

        match new.filter(|case| case.episode.problem.needs_order()) {
            Some(case) => {
                self.home.updating = case.nodes.into();
                self.request(case.nodes[0]);
            }
            None => self.site.nodes().for_each(|node| self.request(node)),
        }
        self.agenda.stay_until(self.now() + START_UP);
    }
}

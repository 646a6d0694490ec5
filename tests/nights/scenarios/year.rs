//! A year of unattended maintenance, with the real service in the cluster of a [`Site`].
//!
//! The service polls, so simulating every second would take hours. The cluster therefore runs only during *visits*, and
//! for as long after each as it is busy. In between, the clock moves while nothing runs, and every process is killed and
//! later started again. The history is checked piece by piece, whenever the cluster is at rest outside a window.

mod agenda;
mod calendar;
mod home;
mod ledger;
mod result;
mod site;
mod story;
#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::{Date, date};
use maint_core::config::Mode;
use maint_sim::installation::Baseline;
use serde_json::Value;

pub use calendar::YEAR;
pub use home::{Episode, Problem, State};
pub use result::YearResult;
pub use site::Site;

use self::agenda::Agenda;
use super::operator::Operator;
use super::{Plan, Simulation, Transport, inject, replica, round};
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::{ACTION_NAMESPACE, World};
use crate::faults::Chances;
use crate::invariants::Rules;
use crate::invariants::views::{boot_id, holders, in_flight, is_active, is_notified, phase};
use crate::random::Random;

/// How often the user and the checks look at the cluster.
const TICK: Duration = Duration::from_secs(5);
/// The probability, per thousand ticks with a run in flight, of one of the plan's events.
const EVENT_CHANCE: u32 = 15;
/// The same for the operator's commands.
const OPERATOR_CHANCE: u32 = 8;
/// How long a window with waiting requests is simulated after its last run. Longer than any wait of the queue.
const PATIENCE: Duration = Duration::from_secs(360);
/// How long a window's report is waited for. Longer than `windows-reported` allows.
const REPORT_PATIENCE: Duration = Duration::from_mins(11);
/// A cluster that is busy for this long will not come to rest.
const BUSY_LIMIT: Duration = Duration::from_hours(3);
/// The longest piece of history outside a window, which limits the memory.
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);

/// The days to simulate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Period {
    /// The first and the last day, both in [`YEAR`].
    pub days: RangeInclusive<Date>,
    /// Whether the 24 hours around a clock change are simulated without a gap.
    pub has_whole_days: bool,
}

impl Period {
    /// The whole year.
    pub const ALL: Self = Self { days: date(YEAR, 1, 1)..=date(YEAR, 12, 31), has_whole_days: true };

    fn each_day(&self) -> impl Iterator<Item = Date> {
        self.days.start().series(jiff::Span::new().days(1)).take_while(|day| day <= self.days.end())
    }
}

/// Runs a period until its end or the first failed check. Needs a single-threaded runtime with paused time.
pub async fn simulate(transport: Transport, site: Site, period: &Period, plan: &Plan) -> YearResult {
    run(transport, site, period, plan, &Episode::of_year(plan.seed)).await
}

/// Runs the home cluster for the days of one problem.
pub async fn simulate_episode(episode: Episode, plan: &Plan) -> YearResult {
    let (first, last) = Period::ALL.days.into_inner();
    let last = Period::ALL.each_day().nth(episode.days + 2).unwrap_or(last);
    run(Transport::Typed, Site::Home, &Period { days: first..=last, has_whole_days: false }, plan, &[episode]).await
}

/// Only the home cluster has the `episodes`.
async fn run(transport: Transport, site: Site, period: &Period, plan: &Plan, episodes: &[Episode]) -> YearResult {
    let is_home = site == Site::Home;
    let mut settings = match site.settings() {
        Ok(settings) => settings,
        Err(error) => return YearResult { problems: vec![error], ..YearResult::default() },
    };
    for state in episodes.iter().filter_map(|episode| episode.state) {
        settings.requests.reboot_required |= state == State::Halted;
        if state == State::OpenBreaker {
            settings.breaker.max_failed_runs = 1;
        }
    }

    let begin = calendar::local(*period.days.start(), 12, 0);
    let sim = Simulation::new(transport, site.setup(plan, settings, begin), plan);
    let occurrences = period.each_day().flat_map(|day| site.windows().iter().map(move |window| window.occurrence(day)));
    let mut random = Random::new(plan.seed ^ 0x0ea2_0ea2);
    let mut year = Year {
        rules: Rules {
            occurrences: occurrences.flatten().filter(|occurrence| occurrence.starts > begin).collect(),
            blackouts: if is_home { Vec::new() } else { calendar::blackouts() },
            ..Rules::of(&sim.settings, begin)
        },
        agenda: Agenda::of(site, period, begin, &mut random),
        story: story::Story::from_day(*period.days.start()),
        home: if is_home { home::Home::new(&sim, period, episodes) } else { home::Home::default() },
        boots: ledger::Boots::new(),
        baseline: sim.start(),
        last_run: begin,
        result: YearResult::default(),
        sim: Arc::clone(&sim),
        site,
        random,
    };
    while let Some(next) = year.agenda.next_start().filter(|_| year.result.has_passed()) {
        sleep(Duration::try_from(next.duration_since(year.now())).unwrap_or_default()).await;
        let resumed = year.now();
        year.resume();
        Box::pin(sim.drive(year.stay())).await;
        sim.stopped();
        year.result.simulated_seconds += year.now().duration_since(resumed).as_secs();
        if is_home {
            year.plan_home_visit();
        }
    }

    if is_home && year.result.has_passed() {
        year.check_targets(episodes.iter().any(|episode| episode.state.is_some()));
    }
    year.result.seconds = year.now().duration_since(begin).as_secs();
    year.result
}

/// A running year.
struct Year {
    sim: Arc<Simulation>,
    site: Site,
    /// The rules of the whole year, with the breaker as it was at the baseline.
    rules: Rules,
    /// The start of the history that is not checked yet.
    baseline: Baseline,
    agenda: Agenda,
    story: story::Story,
    home: home::Home,
    boots: ledger::Boots,
    /// When a run was last in flight.
    last_run: Timestamp,
    random: Random,
    result: YearResult,
}

impl Year {
    fn now(&self) -> Timestamp {
        self.sim.cluster.clock().now()
    }

    fn note(&mut self, what: &str) {
        self.result.note(self.now(), what);
    }

    /// Brings the cluster up to date after a gap. Events have expired meanwhile.
    fn resume(&mut self) {
        self.sim.with(World::resume);
        self.sim.with(|_, inner, _| {
            for group in ["", "events.k8s.io"] {
                for event in inner.store.all(group, "events").cloned().collect::<Vec<_>>() {
                    inner.store.remove(&ObjectKey::new(
                        group,
                        "events",
                        object::namespace(&event),
                        object::name(&event),
                    ));
                }
            }
        });
        self.follow_boots();
        // A story that changed during a window would make its report and its checks ambiguous.
        if self.site != Site::Home && self.open_window().is_none() {
            self.apply_incidents();
        }
        self.result.count("restarts of both replicas");
        if self.has_requests() && self.rules.blackouts.iter().any(|span| span.contains(&self.now())) {
            self.result.count("visits with requests in a blackout");
        }
    }

    /// The start of the window that is open.
    fn open_window(&self) -> Option<Timestamp> {
        let now = self.now();
        self.rules
            .occurrences
            .iter()
            .find(|occurrence| (occurrence.starts..=occurrence.ends).contains(&now))
            .map(|occurrence| occurrence.starts)
    }

    /// Stays until no visit is due and the cluster is at rest, or until a check fails.
    async fn stay(&mut self) {
        let mut busy_since = None;
        while self.result.has_passed() {
            sleep(TICK).await;
            self.inject_faults().await;
            if self.site == Site::Home {
                self.live_at_home().await;
            } else {
                self.act_as_user().await;
            }
            self.follow_boots();
            let now = self.now();
            let may_leave = !self.agenda.is_visiting(now);
            if !may_leave && !self.agenda.has_lasted(now, self.baseline.at, CHECK_INTERVAL) {
                continue;
            }
            if let Some(why) = self.busy_reason() {
                if now > *busy_since.get_or_insert(now) + BUSY_LIMIT {
                    self.result.problems.push(format!("the cluster does not come to rest: {why}"));
                    self.check();
                }
                continue;
            }
            busy_since = None;
            // The invariants need a problem's whole history.
            if self.open_window().is_none() && !self.home.has_lasting_problem() {
                self.check();
            }
            if may_leave {
                return;
            }
        }
    }

    /// Injects the plan's faults while a run is in flight.
    async fn inject_faults(&mut self) {
        let (sim, now) = (Arc::clone(&self.sim), self.now());
        let is_running = if self.home.has_lasting_problem() { is_active } else { in_flight };
        let has_run =
            sim.cluster.lock().store.all("maint.dev", "maintenances").any(|maintenance| is_running(maintenance));
        sim.cluster.lock().faults.on_requests(if has_run { sim.plan.chances.clone() } else { Chances::default() });
        if !has_run {
            return;
        }
        self.last_run = now;
        if sim.plan.operator && self.random.chance(OPERATOR_CHANCE) {
            self.note("the operator intervenes");
            self.result.count("interventions of the operator");
            let mut operator = Operator::new(&sim, self.random.next());
            Box::pin(operator.intervene()).await;
            operator.uncordon().await;
            self.last_run = self.now();
            self.agenda.stay_until(self.last_run + 2 * replica::FROZEN);
            return;
        }
        if self.random.chance(EVENT_CHANCE)
            && let Some(kind) = self.random.pick(&sim.plan.events)
        {
            self.note(&format!("injected: {}", kind.name()));
            self.agenda.stay_until(now + 2 * replica::FROZEN);
            inject::inject(&sim, kind, &mut self.random).await;
        }
    }

    /// Why the cluster must keep running, if it must.
    fn busy_reason(&self) -> Option<String> {
        let now = self.now();
        if self.open_window().is_some_and(|since| self.has_requests() && now < since.max(self.last_run) + PATIENCE) {
            return Some("a request may still start".to_owned());
        }
        let is_reported = |id: &str| {
            let report =
                self.sim.object(&ObjectKey::new("maint.dev", "maintenancereports", "", &format!("window-{id}")));
            report.is_some_and(|report| !object::text(&report, "/status/verdict").is_empty())
        };
        let mut ended = self
            .rules
            .occurrences
            .iter()
            .filter(|occurrence| (occurrence.ends..occurrence.ends + REPORT_PATIENCE).contains(&now));
        if let Some(window) = ended.find(|occurrence| !is_reported(&occurrence.id)) {
            return Some(format!("{} has no report", window.id));
        }
        let inner = self.sim.cluster.lock();
        let find = |group, resource, is_busy: &dyn Fn(&Value) -> bool| {
            let found = inner.store.all(group, resource).find(|object| is_busy(object))?;
            Some(format!("{resource} {} {}", object::name(found), object::text(found, "/status/message")))
        };
        let has_problem = self.home.has_lasting_problem();
        let is_waiting = |run: &Value| match phase(run) {
            "Pending" => !object::text(run, "/status/message").is_empty(),
            "Held" => has_problem,
            _ => false,
        };
        let is_unsettled = |pod: &Value| !object::is_true(pod, "Ready") || object::namespace(pod) == ACTION_NAMESPACE;
        let unfinished = inner
            .store
            .all("maint.dev", "maintenances")
            .find(|run| !(is_done(run) || (is_waiting(run) && has_notified(run))));
        unfinished
            .map(|run| format!("{} is {}: {}", object::name(run), phase(run), object::text(run, "/status/message")))
            .or_else(|| {
                find("maint.dev", "maintenancereports", &|report| {
                    !has_notified(report) || (has_problem && is_checking(report))
                })
            })
            .or_else(|| find("", "nodes", &|node| !has_problem && !is_verified(node)))
            .or_else(|| find("apps", "daemonsets", &|set| !holders(set).is_empty()))
            .or_else(|| find("", "pods", &|pod| is_unsettled(pod) && !self.home.explains(pod)))
    }

    /// Checks the history since the baseline, and starts a new one.
    fn check(&mut self) {
        let baseline = std::mem::replace(&mut self.baseline, self.sim.baseline());
        let (since, was_open) = (baseline.at, self.rules.breaker.opened);
        self.rules.needs_approval = self.sim.current_settings().mode == Mode::Approve;
        let piece = self.sim.check(self.rules.clone(), baseline, true, self.home.nights(), |_| ());
        piece.history.steps.iter().for_each(|step| self.rules.breaker.observe(step));
        self.record_runs(&piece.history);
        if let Some(opened) = self.rules.breaker.opened.filter(|opened| Some(*opened) != was_open) {
            self.result.note(opened, "the breaker opens");
            self.result.count("openings of the breaker");
        }
        let is_blocked = was_open.is_some() && was_open == self.rules.breaker.opened;
        let is_unapproved = self.rules.needs_approval && self.story.is_away;
        // A problem of the home cluster may stop its windows. Its episode has its own check.
        self.check_progress(
            &piece.history,
            since,
            !is_blocked && !is_unapproved && !self.home.had_problem_since(since),
        );
        let objects = self.sim.cluster.lock().store.snapshot();
        self.check_growth(&piece.history, &objects);
        self.result.add(piece, &round::maintenances(&self.sim));
    }
}

fn has_notified(object: &Value) -> bool {
    object["status"]["outbox"].as_array().into_iter().flatten().all(is_notified)
}

fn is_checking(report: &Value) -> bool {
    report["spec"]["kind"] == "post-check" && object::text(report, "/status/verdict").is_empty()
}

/// Whether a run has ended and needs no more work.
fn is_done(run: &Value) -> bool {
    phase(run) != "Pending" && !in_flight(run) && !object::has_finalizers(run) && has_notified(run)
}

fn is_verified(node: &Value) -> bool {
    object::annotation(node, "maint.dev/proven").is_some_and(|mark| mark.contains(boot_id(node)))
}

//! A night for people: the same cluster, replicas and kureds as in every night, told while it happens.
//!
//! The service runs on the real client over the API server in memory, not over a socket: so the night is the same one
//! at every speed and on every machine. Sockets are there for people ([`door`]), who may look at the same cluster.

pub mod listeners;
mod narrator;
pub mod pace;
pub mod scenarios;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use maint_core::api::record::MaintenanceReport;
use maint_core::config::{PodAction, Settings, Window};

pub use narrator::{Line, LineSource};
pub use scenarios::{DEMO_SCENARIOS, DemoScenario};

use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::clock::sleep;
use crate::scenarios::kured::{KuredEnd, KuredResult, KuredSimulation, NODES};
use crate::scenarios::{Plan, Transport};
use crate::trace::Step;
use listeners::Listeners;
use narrator::{NARRATOR_CLIENT, Narrator};
use pace::{Pace, Pacer};

/// From the beginning of a night to its window.
const WINDOW_DELAY: SignedDuration = SignedDuration::from_mins(4);
/// A night that is not over so long after it should be has failed.
const OVERRUN_LIMIT: SignedDuration = SignedDuration::from_mins(10);
/// How often the narrator looks.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The seed of every story.
const SEED: u64 = 1;

/// Who is told.
pub trait DemoOutput {
    /// Something happened.
    ///
    /// # Errors
    /// If nobody hears it; the night ends with it.
    fn line(&mut self, line: &Line) -> io::Result<()>;

    /// Where the night is now; each one takes the place of the last.
    ///
    /// # Errors
    /// As [`Self::line`].
    fn live(&mut self, at: Timestamp, text: &str) -> io::Result<()>;

    /// The story is over. Who stays goes on in the same cluster, whose clock is the machine's by then, until this ends.
    ///
    /// # Errors
    /// As [`Self::line`].
    fn finished(&mut self, outcome: &Outcome) -> impl Future<Output = io::Result<()>>;
}

/// How a night came out.
#[derive(Debug)]
pub struct Outcome {
    /// What is not as the story must end; empty if it is.
    pub differences: Vec<String>,
    /// The report of the window.
    pub report: Option<MaintenanceReport>,
    /// When it was over.
    pub at: Timestamp,
    /// The night itself.
    pub simulation: KuredResult,
}

/// The runtime of a night: one thread, and time that stands still until everybody waits.
///
/// # Errors
/// If the operating system refuses what it needs.
pub fn runtime() -> io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build()
}

/// A night that is told.
pub struct Demo<'a> {
    scenario: &'a DemoScenario,
    sim: KuredSimulation,
    start: Timestamp,
    pacer: Pacer,
    listeners: Option<&'a Listeners>,
}

impl<'a> Demo<'a> {
    /// A night that begins at this time, whole minutes. Needs the runtime of [`runtime`]. With a door people can come
    /// in, and when the story is over the cluster's clock catches up with the machine's.
    #[must_use]
    pub fn new(scenario: &'a DemoScenario, start: Timestamp, pace: Pace, listeners: Option<&'a Listeners>) -> Self {
        let mut setup = scenario.simulation.setup(&plan());
        setup.begin = start;
        setup.settings.windows = scenario.windows(start);
        // For people who ask for a reboot themselves: kured's double has no sentinel that a pod could make.
        setup.settings.action.pod =
            PodAction { enabled: true, image: "demo@sha256:00".to_owned(), ..PodAction::default() };
        if let Some(listeners) = listeners {
            setup.settings.control_plane.api_server_port = listeners.port();
            let prepare = setup.prepare;
            setup.prepare = Box::new(move |inner, now| {
                prepare(inner, now);
                assign_addresses(inner, &listeners.addresses());
            });
        }
        let sim = KuredSimulation::new(Transport::Api, setup, &plan());
        let pacer = Pacer::new(sim.base.cluster.clock(), pace);
        Self { scenario, sim, start, pacer, listeners }
    }

    /// The settings of the service.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.sim.base.settings
    }

    /// Plays the story to its end, and goes on as long as the audience stays.
    ///
    /// # Errors
    /// As the audience's, and the door's if it breaks.
    pub async fn run(&self, output: &mut impl DemoOutput) -> io::Result<Outcome> {
        let mut ended = Err(io::Error::other("the cluster ended before its night"));
        let script = async { ended = self.narrate(output).await };
        let listeners = async {
            match self.listeners {
                Some(listeners) => listeners.serve(&self.sim.base.cluster).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = self.pacer.run() => {}
            result = listeners => result?,
            () = self.sim.base.drive(script) => {}
        }
        ended
    }

    async fn narrate(&self, output: &mut impl DemoOutput) -> io::Result<Outcome> {
        let baseline = self.sim.base.start();
        let narration =
            RefCell::new(Narration { output, narrator: Narrator::default(), cursor: 0, printed: Vec::new() });
        let limit = self.start + self.scenario.max_duration() + OVERRUN_LIMIT;
        let left = limit.duration_since(self.now());
        let at_rest = tokio::select! {
            biased;
            result = poll_until_error(&narration, &self.sim) => return Err(result),
            () = self.scenario.simulation.run_script(&self.sim) => true,
            () = sleep(left.unsigned_abs()) => false,
        };
        let mut narration = narration.into_inner();
        narration.poll(&self.sim)?;
        let simulation = self.sim.base.finish(baseline, at_rest, |history| KuredEnd::of(&self.sim, history));
        let mut differences = self.scenario.simulation.differences(&simulation);
        differences.extend(self.scenario.missing_output(&narration.printed));
        let report = simulation.end.reports.first().cloned();
        let outcome = Outcome { differences, report, at: self.now(), simulation };
        if self.listeners.is_some() {
            // Nobody reads the trace any more.
            self.sim.base.cluster.lock().trace.keep(false);
            self.pacer.set(Pace::SystemClock);
            while self.pacer.is_behind() {
                sleep(POLL_INTERVAL).await;
            }
        }
        narration.output.finished(&outcome).await?;
        Ok(outcome)
    }

    fn now(&self) -> Timestamp {
        self.sim.base.cluster.clock().now()
    }
}

/// The nodes get other addresses, and their API servers with them.
fn assign_addresses(inner: &mut Inner, addresses: &[IpAddr]) {
    for ((server, node), address) in inner.servers.iter_mut().zip(NODES).zip(addresses) {
        server.address = address.to_string();
        inner.store.edit(&ObjectKey::node(node), |node| {
            if let Some(internal) = node.pointer_mut("/status/addresses/0/address") {
                *internal = address.to_string().into();
            }
        });
    }
}

fn plan() -> Plan {
    Plan { seed: SEED, ..Plan::default() }
}

struct Narration<'a, A> {
    output: &'a mut A,
    narrator: Narrator,
    /// Steps of the trace that were read.
    cursor: usize,
    printed: Vec<Line>,
}

impl<A: DemoOutput> Narration<'_, A> {
    fn poll(&mut self, sim: &KuredSimulation) -> io::Result<()> {
        let now = sim.base.cluster.clock().now();
        let mut lines = Vec::new();
        {
            let inner = sim.base.cluster.lock();
            let steps = inner.trace.steps();
            for step in steps.get(self.cursor..).unwrap_or_default() {
                lines.extend(self.narrator.step(step));
            }
            self.cursor = steps.len();
        }
        for node in NODES {
            lines.extend(self.narrator.log(node, &sim.kureds.log(node), now));
        }
        // Those of one look come from several sources; equal times keep their order.
        lines.sort_by_key(|line| line.at);
        for line in lines {
            self.output.line(&line)?;
            self.printed.push(line);
        }
        self.output.live(now, &self.narrator.live())
    }
}

/// Looks and tells, until nobody hears it.
async fn poll_until_error<A: DemoOutput>(narration: &RefCell<Narration<'_, A>>, sim: &KuredSimulation) -> io::Error {
    loop {
        if let Err(error) = narration.borrow_mut().poll(sim) {
            return error;
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl KuredSimulation {
    /// The narrator says something.
    fn narrate(&self, text: &str) {
        let mut step = Step::act(NARRATOR_CLIENT, self.base.cluster.clock().now());
        text.clone_into(&mut step.path);
        self.base.cluster.lock().trace.push(step);
    }
}

/// A window of one day of the week, in UTC: of every day, yesterday's would have to be reported first.
fn windows(from: Timestamp, duration: SignedDuration) -> Vec<Window> {
    let utc = |at: Timestamp| at.to_zoned(TimeZone::UTC);
    let (start, end) = (utc(from).strftime("%H:%M"), utc(from + duration).strftime("%H:%M"));
    let day = utc(from).strftime("%a").to_string().to_lowercase();
    // A window must be longer than a run is expected to take.
    let text = format!(
        "expected_duration_seconds = 300\nwindows = [{{ name = \"night\", days = [\"{day}\"], start = \"{start}\", end = \"{end}\", zone = \"UTC\" }}]"
    );
    // A window that cannot be read is none, and the story does not end as it must.
    Settings::parse(&text, "demo").map(|settings| settings.windows).unwrap_or_default()
}

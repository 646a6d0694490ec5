//! The demo: a simulation with the usual cluster, replicas and kured processes, narrated while it runs.
//!
//! The service uses the real client with the in-memory API server and no sockets, so the result is the same at every
//! speed and on every machine. Users can inspect the same cluster through [`listeners`].

pub mod listeners;
mod narrator;
pub mod pace;
pub mod scenarios;
mod story;
mod volumes;

use std::cell::RefCell;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use maint_core::api::v1alpha1::MaintenanceReport;
use maint_core::config::{PodAction, ReceiverSettings, Settings, Window};

pub use narrator::{Line, LineSource};
pub use scenarios::{DEMO_SCENARIOS, DemoScenario};
pub use story::StoryLine;

use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::next_version;
use crate::faults::Chances;
use crate::installation::kured::{KuredEnd, KuredInstallation, NODES};
use crate::installation::{Baseline, Installation, Transport};
use crate::trace::Step;
use listeners::Listeners;
use narrator::{NARRATOR_CLIENT, Narrator};
use pace::{Pace, Pacer};
use story::{STORY_CLIENT, Story};

/// The time from the start of the demo until its window opens.
const WINDOW_DELAY: SignedDuration = SignedDuration::from_mins(4);
/// The demo fails if it runs this much longer than expected.
const OVERRUN_LIMIT: SignedDuration = SignedDuration::from_mins(10);
/// How often the narrator polls.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The seed for every demo scenario.
const SEED: u64 = 1;

/// Receives the demo's output.
pub trait DemoOutput {
    /// Prints a line of the log, which has every step.
    /// Fails if the output fails, which ends the demo.
    fn line(&mut self, line: &Line) -> io::Result<()>;

    /// Prints a line of the story, which summarizes the log.
    ///
    /// # Errors
    /// See [`Self::line`].
    fn story(&mut self, _line: &StoryLine) -> io::Result<()> {
        Ok(())
    }

    /// Replaces the live status line.
    ///
    /// # Errors
    /// See [`Self::line`].
    fn live(&mut self, at: Timestamp, text: &str) -> io::Result<()>;

    /// Called when the scenario has ended. The cluster keeps running until this future completes. With listeners, its
    /// clock follows the system clock.
    ///
    /// # Errors
    /// See [`Self::line`].
    fn finished(&mut self, outcome: &Outcome) -> impl Future<Output = io::Result<()>>;
}

/// The result of a demo.
#[derive(Debug)]
pub struct Outcome {
    /// The differences from the expected result. Empty on success.
    pub differences: Vec<String>,
    /// The window report.
    pub report: Option<MaintenanceReport>,
    /// When the scenario ended.
    pub at: Timestamp,
    /// The state before the first step.
    pub baseline: Baseline,
    /// The steps of the scenario.
    pub steps: Vec<Step>,
}

/// Builds the demo's runtime: one thread, with virtual time that advances only when all tasks are idle.
/// Fails if the operating system cannot provide the resources.
pub fn runtime() -> io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build()
}

/// A narrated simulation.
pub struct Demo<'a> {
    scenario: &'a DemoScenario,
    sim: KuredInstallation,
    start: Timestamp,
    pacer: Pacer,
    listeners: Option<&'a Listeners>,
}

impl<'a> Demo<'a> {
    /// Creates a demo that starts at the given time, which must be a full minute. Requires the runtime from
    /// [`runtime`]. With listeners, users can connect, and the cluster's clock catches up with the system clock after
    /// the scenario ends.
    pub fn new(scenario: &'a DemoScenario, start: Timestamp, pace: Pace, listeners: Option<&'a Listeners>) -> Self {
        let mut setup = scenario.simulation.setup(SEED, |_| {});
        setup.begin = start;
        setup.settings.windows = scenario.windows(start);
        // Lets users request reboots themselves.
        setup.settings.action.pod =
            PodAction { enabled: true, image: "demo@sha256:00".to_owned(), ..PodAction::default() };
        // Lets the service examine the hosts.
        setup.settings.image = Some(setup.settings.action.pod.image.clone());
        // The simulated service delivers to a receiver of this name in memory, and never reads the URL.
        let url_env = Some("DEMO_SLACK_URL".to_owned());
        setup.settings.notify.slack =
            vec![ReceiverSettings { name: "slack".to_owned(), url_env, ..ReceiverSettings::default() }];

        if let Some(listeners) = listeners {
            setup.settings.control_plane.api_server_port = listeners.port();
            let prepare = setup.prepare;
            setup.prepare = Box::new(move |inner, now| {
                prepare(inner, now);
                assign_addresses(inner, &listeners.addresses());
            });
        }
        let sim = KuredInstallation::new(Installation::new(Transport::Api, setup));
        let pacer = Pacer::new(sim.base.cluster.clock(), pace);
        Self { scenario, sim, start, pacer, listeners }
    }

    /// The cluster with maint.
    pub fn installation(&self) -> &Installation {
        &self.sim.base
    }

    /// The settings of the service.
    pub fn settings(&self) -> &Settings {
        &self.sim.base.settings
    }

    /// The first line of the story.
    pub fn opening(&self) -> String {
        let node = self.sim.base.object(&ObjectKey::node(NODES[0]));
        let kernel = node.and_then(|node| next_version(object::text(&node, "/status/nodeInfo/kernelVersion")));
        let cause = kernel.map_or_else(String::new, |kernel| format!(" for kernel {kernel}"));
        format!("Three k3s nodes need a reboot{cause}. The night is simulated.")
    }

    /// What `/metrics` of each replica returns.
    pub fn metrics(&self) -> Vec<String> {
        let replicas = self.sim.base.health.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        replicas.values().filter_map(|health| health.metrics().text().ok()).collect()
    }

    /// Runs the scenario, then keeps the cluster running until [`DemoOutput::finished`] completes.
    /// Fails if the output or a listener fails.
    pub async fn run(&self, output: &mut impl DemoOutput) -> io::Result<Outcome> {
        let mut ended = Err(io::Error::other("the simulated cluster stopped before the scenario ended"));
        // The trace includes the warm-up, so the history starts before that.
        let baseline = self.sim.base.start(Chances::default(), Chances::default());
        let script = async { ended = self.narrate(baseline, output).await };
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

    async fn narrate(&self, baseline: Baseline, output: &mut impl DemoOutput) -> io::Result<Outcome> {
        let narration = RefCell::new(Narration {
            output,
            narrator: Narrator::default(),
            story: Story::default(),
            cursor: 0,
            printed: Vec::new(),
        });
        let limit = self.start + self.scenario.max_duration() + OVERRUN_LIMIT;
        let left = limit.duration_since(self.now());
        let at_rest = tokio::select! {
            biased;
            result = poll_until_error(&narration, &self.sim) => return Err(result),
            () = self.sim.settle_after((self.scenario.simulation.script)(&self.sim)) => true,
            () = sleep(left.unsigned_abs()) => false,
        };
        let mut narration = narration.into_inner();
        narration.poll(&self.sim)?;
        let steps = self.sim.base.cluster.lock().trace.take();
        let end = KuredEnd::from_history(&self.sim, &steps);
        let mut differences = self.scenario.simulation.differences(&end, at_rest);
        differences.extend(self.scenario.missing_output(&narration.printed));
        let report = end.reports.first().cloned();
        if let Some(ending) = report.as_ref().and_then(|report| story::ending(report, self.now())) {
            narration.output.story(&ending)?;
        }
        let outcome = Outcome { differences, report, at: self.now(), baseline, steps };
        if self.listeners.is_some() {
            // The trace is no longer needed.
            self.sim.base.cluster.lock().trace.keep(false);
            self.pacer.set(Pace::SystemClock);
            while self.pacer.is_behind() {
                sleep(POLL_INTERVAL).await;
            }
        }
        tokio::select! {
            biased;
            result = narration.output.finished(&outcome) => result?,
            never = volumes::follow_applications(&self.sim.base) => match never {},
        }
        Ok(outcome)
    }

    fn now(&self) -> Timestamp {
        self.sim.base.cluster.clock().now()
    }
}

/// Assigns new addresses to the nodes and their API servers.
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

struct Narration<'a, A> {
    output: &'a mut A,
    narrator: Narrator,
    story: Story,
    /// The number of trace steps already read.
    cursor: usize,
    printed: Vec<Line>,
}

impl<A: DemoOutput> Narration<'_, A> {
    fn poll(&mut self, sim: &KuredInstallation) -> io::Result<()> {
        let now = sim.base.cluster.clock().now();
        let (mut lines, mut story) = (Vec::new(), Vec::new());
        {
            let inner = sim.base.cluster.lock();
            let steps = inner.trace.steps();
            for step in steps.get(self.cursor..).unwrap_or_default() {
                lines.extend(self.narrator.step(step));
                story.extend(self.story.step(step));
            }
            self.cursor = steps.len();
        }
        for node in NODES {
            lines.extend(self.narrator.log(node, &sim.kureds.log(node), now));
        }
        // The lines come from several sources. The sort is stable, so lines with equal times keep their order.
        lines.sort_by_key(|line| line.at);
        for line in lines {
            self.output.line(&line)?;
            self.printed.push(line);
        }
        for line in story.into_iter().chain(self.story.waits(now)) {
            self.output.story(&line)?;
        }
        self.output.live(now, &self.narrator.live())
    }
}

/// Polls and prints until the output fails.
async fn poll_until_error<A: DemoOutput>(narration: &RefCell<Narration<'_, A>>, sim: &KuredInstallation) -> io::Error {
    loop {
        if let Err(error) = narration.borrow_mut().poll(sim) {
            return error;
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl KuredInstallation {
    /// Adds a narrator line to the trace.
    fn narrate(&self, text: &str) {
        let mut step = Step::act(NARRATOR_CLIENT, self.base.cluster.clock().now());
        text.clone_into(&mut step.path);
        self.base.cluster.lock().trace.push(step);
    }

    /// Adds what the operator or a fault does to the story.
    fn tell(&self, subject: &str, text: &str) {
        let mut step = Step::act(STORY_CLIENT, self.base.cluster.clock().now());
        (step.name, step.path) = (subject.to_owned(), text.to_owned());
        self.base.cluster.lock().trace.push(step);
    }
}

/// A window on one weekday, in UTC. With a daily window, maint would first report the previous day's window.
fn windows(from: Timestamp, duration: SignedDuration) -> Vec<Window> {
    let utc = |at: Timestamp| at.to_zoned(TimeZone::UTC);
    let (start, end) = (utc(from).strftime("%H:%M"), utc(from + duration).strftime("%H:%M"));
    let day = utc(from).strftime("%a").to_string().to_lowercase();
    // A window must be longer than a run is expected to take.
    let text = format!(
        "expected_duration_seconds = 300\nwindows = [{{ name = \"night\", days = [\"{day}\"], start = \"{start}\", end = \"{end}\", zone = \"UTC\" }}]"
    );
    // An invalid window results in no windows, which makes the scenario fail.
    Settings::parse(&text, "demo").map_or_default(|settings| settings.windows)
}

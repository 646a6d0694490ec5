//! A fake of kured 1.10.0 to 1.23.0: one process on one node, as a pure reducer.
//!
//! It takes an [`Event`] and the time, and returns [`Effect`]s. A driver performs them and reports each result with the
//! effect's ID. The reducer has no clock, randomness or I/O. A killed process is a [`Kured`] that receives no more
//! events, and its successor knows only what is stored in the cluster.
//!
//! The logic follows kured's `rebootAsRequired` and its helpers. Timing, requests and log lines were measured on
//! 1.23.0. Not simulated: notifications, `--skip-wait-for-delete-timeout`, and pod deletion on servers without the
//! eviction API.

pub mod calls;
mod drain;
pub mod lock;
mod locking;
pub mod log;
pub mod objects;
pub mod response;
pub mod settings;
mod startup;
#[cfg(test)]
mod tests;
pub mod ticker;
mod ticks;
pub mod window;

use jiff::Timestamp;
use serde_json::Value;

use calls::{Call, Failure, Reply};
use drain::Drain;
use locking::LockStep;
use log::Level;
use response::QueryResponse;
use settings::Settings;
use ticker::{Fraction, Group, Limiter, Ticker};

/// An input to the process.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// The process starts.
    Start,
    /// A sleep has ended.
    Woken(u64),
    /// The API server responded, or the connection failed.
    Api(u64, Reply),
    /// The query completed. [`QueryResponse::Hang`] is never reported.
    Queried(u64, QueryResponse),
    /// Whether the sentinel says that a reboot is required.
    Sentinel(u64, bool),
    /// The result of the reboot command.
    Rebooted(u64, Result<(), String>),
}

/// An operation for the driver to perform. An effect with an ID is completed by an event with the same ID.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// A request to the API server.
    Api {
        /// The effect's ID.
        id: u64,
        /// The earliest time that the client's rate limiter allows.
        not_before: Timestamp,
        /// The request.
        call: Call,
    },
    /// Query `--prometheus-url`.
    Query(u64),
    /// Check the sentinel.
    Sentinel(u64),
    /// Sleep until the given time.
    Sleep(u64, Timestamp),
    /// Run the reboot command.
    Reboot(u64),
    /// Write a log line.
    Log(Level, String),
    /// Exit with this code.
    Exit(i32),
}

/// The random offsets of a process's two first ticks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fractions {
    /// The offset in the startup phase.
    pub startup: Fraction,
    /// The offset in the main loop.
    pub first_tick: Fraction,
}

impl Fractions {
    /// Creates the offsets from millionths.
    pub const fn millionths(startup: u64, first_tick: u64) -> Self {
        Self { startup: Fraction::millionths(startup), first_tick: Fraction::millionths(first_tick) }
    }
}

/// What the process is waiting for.
#[derive(Debug, Clone, PartialEq)]
enum State {
    /// Not started.
    Off,
    /// A tick of the startup phase.
    StartTick,
    /// The Node, after finding at startup that it holds the lock.
    StartNode,
    /// The sentinel check that decides whether to remove the annotation.
    StartSentinel,
    /// The removal of the annotation.
    StartAnnotation,
    /// The node, for the taint helper.
    TaintNew,
    /// The sentinel check that decides whether to remove the taint immediately.
    TaintSentinel,
    /// A tick of the loop.
    Tick,
    /// The sentinel of a tick.
    TickSentinel,
    /// The node of a tick.
    TickNode,
    /// A second read of the Node, to annotate it.
    AnnotateNode,
    /// The annotation patch.
    AnnotatePatch,
    /// The response to the query.
    Query,
    /// The pods of the n-th selector.
    Selector(usize),
    /// A step of a lock operation.
    Lock(LockStep),
    /// The node, for adding (true) or removing the taint.
    TaintNode(bool, AfterTaint),
    /// The taint patch.
    TaintPatch(bool, AfterTaint),
    /// Labels before the drain.
    PreLabels,
    /// `--drain-delay`
    DrainDelay,
    /// The cordon.
    Cordon,
    /// The drain.
    Drain(Box<Drain>),
    /// The uncordon.
    Uncordon(AfterUncordon),
    /// Labels after the uncordon.
    PostLabels(AfterUncordon),
    /// `--reboot-delay`
    RebootDelay,
    /// The reboot command.
    Reboot,
    /// The node's shutdown.
    Rebooting,
    /// Exited.
    Ended,
}

/// What follows a taint change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AfterTaint {
    /// The main loop starts.
    Loop,
    /// The tick ends.
    EndTick,
}

/// What follows an uncordon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AfterUncordon {
    /// The startup phase continues.
    StartUp,
    /// The tick ends.
    EndTick,
}

/// One kured process.
#[derive(Debug, Clone)]
pub struct Kured {
    settings: Settings,
    node: String,
    fractions: Fractions,
    now: Timestamp,
    effects: Vec<Effect>,
    state: State,
    awaited: u64,
    last_id: u64,
    limiters: [Limiter; 3],
    ticker: Ticker,
    /// Whether the node was already cordoned. Stored in the lock.
    unschedulable: bool,
    /// The Node as last read during a tick or at startup.
    object: Value,
    /// Whether the process assumes that its taint is set.
    tainted: bool,
}

impl Kured {
    /// Creates a process that has not started.
    pub fn new(settings: Settings, node: &str, fractions: Fractions) -> Self {
        let ticker = Ticker::start(Timestamp::UNIX_EPOCH, settings.startup_period, fractions.startup);
        Self {
            settings,
            node: node.to_owned(),
            fractions,
            now: Timestamp::UNIX_EPOCH,
            effects: Vec::new(),
            state: State::Off,
            awaited: 0,
            last_id: 0,
            limiters: Default::default(),
            ticker,
            unschedulable: false,
            object: Value::Null,
            tainted: false,
        }
    }

    /// Handles an event and returns the resulting effects in order. Unexpected events are ignored.
    pub fn step(&mut self, now: Timestamp, event: Event) -> Vec<Effect> {
        self.now = now;
        match (event, self.state.clone()) {
            (Event::Start, State::Off) => self.start(),
            (event, State::Drain(drain)) => self.on_drain(*drain, event),
            (Event::Woken(id), state) if id == self.awaited => self.on_woken(state),
            (Event::Api(id, reply), state) if id == self.awaited => self.on_reply(state, reply.result()),
            (Event::Queried(id, response), State::Query) if id == self.awaited => self.on_response(&response),
            (Event::Sentinel(id, required), state) if id == self.awaited => self.on_sentinel(&state, required),
            (Event::Rebooted(id, result), State::Reboot) if id == self.awaited => self.on_rebooted(result),
            _ => {}
        }
        std::mem::take(&mut self.effects)
    }

    fn on_woken(&mut self, state: State) {
        match state {
            State::StartTick => self.startup_tick(),
            State::Tick => self.tick(),
            State::Lock(step) => self.lock_woken(step),
            State::DrainDelay => self.begin_drain(),
            State::RebootDelay => self.reboot(),
            State::Rebooting => self.wait_for_reboot(),
            _ => {}
        }
    }

    fn on_reply(&mut self, state: State, result: Result<Value, Failure>) {
        match state {
            State::StartNode => self.startup_node(result),
            State::StartAnnotation => self.startup_annotation(&result),
            State::TaintNew => self.taint_helper(result),
            State::TickNode => self.tick_node(result),
            State::AnnotateNode => self.annotate_node(result),
            State::AnnotatePatch => self.annotated(&result),
            State::Selector(index) => self.on_pods(index, result),
            State::Lock(step) => self.lock_reply(step, result),
            State::TaintNode(wanted, then) => self.taint_node(wanted, then, result),
            State::TaintPatch(wanted, then) => self.taint_patched(wanted, then, &result),
            State::PreLabels => self.pre_labelled(&result),
            State::Cordon => self.cordoned(result),
            State::Uncordon(then) => self.uncordoned(then, &result),
            State::PostLabels(then) => self.post_labelled(then, &result),
            _ => {}
        }
    }

    fn on_sentinel(&mut self, state: &State, required: bool) {
        match state {
            State::StartSentinel => self.startup_sentinel(required),
            State::TaintSentinel => self.first_sentinel(required),
            State::TickSentinel => self.tick_sentinel(required),
            _ => {}
        }
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn log(&mut self, level: Level, text: impl Into<String>) {
        self.effects.push(Effect::Log(level, text.into()));
    }

    fn info(&mut self, text: impl Into<String>) {
        self.log(Level::Info, text);
    }

    /// `log.Fatalf`
    fn fatal(&mut self, text: impl Into<String>) {
        self.log(Level::Fatal, text);
        self.effects.push(Effect::Exit(1));
        self.state = State::Ended;
    }

    /// Sends a request and returns its ID.
    fn send(&mut self, call: Call) -> u64 {
        let id = self.next_id();
        let limiter = match call.group {
            Group::Core => Some(0),
            Group::Apps => Some(1),
            Group::Policy => Some(2),
            Group::Discovery => None,
        };
        let now = self.now;
        let not_before =
            limiter.and_then(|index| self.limiters.get_mut(index)).map_or(now, |limiter| limiter.reserve(now));
        self.effects.push(Effect::Api { id, not_before, call });
        id
    }

    fn call(&mut self, state: State, call: Call) {
        self.awaited = self.send(call);
        self.state = state;
    }

    fn sleep(&mut self, state: State, until: Timestamp) {
        self.awaited = self.next_id();
        self.state = state;
        self.effects.push(Effect::Sleep(self.awaited, until));
    }

    fn check_sentinel(&mut self, state: State) {
        self.awaited = self.next_id();
        self.state = state;
        self.effects.push(Effect::Sentinel(self.awaited));
    }

    fn node_is_cordoned(&self) -> bool {
        self.object.pointer("/spec/unschedulable").and_then(Value::as_bool) == Some(true)
    }

    /// kubectl's cordon helper updates its copy of the Node even if the write fails.
    fn remember_cordon(&mut self, cordoned: bool) {
        let spec = calls::member(&mut self.object, "spec");
        spec["unschedulable"] = Value::Bool(cordoned);
    }
}

//! A minimal cluster for testing the fake kured: a store, an event queue, and rules that stand in for maint and the
//! operator.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::labels::{name, shorthand};
use crate::apiserver::dispatch::{self, ServerView};
use crate::apiserver::request::{Payload, Request};
use crate::apiserver::{ObjectKey, Store, object};
use crate::fakes::kured::calls::{Call, Reply, USER_AGENT};
use crate::fakes::kured::log::Level;
use crate::fakes::kured::response::QueryResponse;
use crate::fakes::kured::settings::Settings;
use crate::fakes::kured::ticker::after;
use crate::fakes::kured::{Effect, Event, Fractions, Kured, objects};
use crate::random::Random;

/// The round-trip time to the API server and to the blocker endpoint.
const ROUND_TRIP: Duration = Duration::from_millis(5);
/// The time from a reboot command to the end of the process.
const SHUTDOWN: Duration = Duration::from_secs(1);
/// How long a node is down.
const DOWN: Duration = Duration::from_secs(30);
/// The delay before kured starts after its node returns. `RESTART` is the delay after an exit.
const SECOND: Duration = Duration::from_secs(1);
const RESTART: Duration = Duration::from_secs(5);

/// An action that the operator or maint takes when a condition becomes true.
pub type Action = Box<dyn FnOnce(&mut World)>;
type Condition = Box<dyn Fn(&World) -> bool>;

enum Task {
    Deliver(String, u64, Event),
    Start(String),
    Kill(String),
    Return(String),
    PodGone(ObjectKey),
    Run(Action),
}

/// A node and its kured processes.
pub struct Host {
    pub settings: Settings,
    pub required: bool,
    pub reboot_fails: bool,
    pub api_down: bool,
    processes: BTreeMap<u64, Kured>,
}

/// A log entry for one action of a process.
#[derive(Debug, Clone)]
pub struct Activity {
    pub at: Timestamp,
    pub node: String,
    pub life: u64,
    pub what: String,
}

pub struct World {
    pub now: Timestamp,
    pub begin: Timestamp,
    pub store: Store,
    pub hosts: BTreeMap<String, Host>,
    /// The nodes that may reboot. All others are blocked.
    pub open: BTreeSet<String>,
    /// Responses that replace the default, by node.
    pub responses: BTreeMap<String, QueryResponse>,
    pub logs: Vec<Activity>,
    pub calls: Vec<Activity>,
    pub starts: Vec<Activity>,
    /// Every effect in order, so that a test can kill a process at each one.
    pub effects: Vec<Activity>,
    /// Kills the process with this ID instead of performing its n-th effect.
    pub die_at: Option<(u64, usize)>,
    performed: BTreeMap<u64, usize>,
    pub reboots: Vec<Activity>,
    /// The lock's values, with their times.
    pub locks: Vec<(Timestamp, Option<String>)>,
    queue: BTreeMap<(Timestamp, u64), Task>,
    sequence: u64,
    lives: u64,
    rules: Vec<(Condition, Action)>,
    ending: BTreeSet<ObjectKey>,
    random: Random,
}

impl World {
    /// Creates a cluster whose nodes need a reboot, and starts kured on each.
    pub fn new(seed: u64, nodes: &[&str], settings: &Settings) -> Self {
        let now: Timestamp = "2026-11-30T02:00:00Z".parse().expect("a time");
        let mut world = Self {
            now,
            begin: now,
            store: Store::new(seed, now),
            hosts: BTreeMap::new(),
            open: BTreeSet::new(),
            responses: BTreeMap::new(),
            logs: Vec::new(),
            calls: Vec::new(),
            starts: Vec::new(),
            effects: Vec::new(),
            die_at: None,
            performed: BTreeMap::new(),
            reboots: Vec::new(),
            locks: vec![(now, None)],
            queue: BTreeMap::new(),
            sequence: 0,
            lives: 0,
            rules: Vec::new(),
            ending: BTreeSet::new(),
            random: Random::new(seed),
        };
        let daemonset = objects::daemonset(objects::Form::Manifest, "kube-system", "1.23.0", &[]);
        world.store.seed(daemonset, now);
        for node in nodes {
            let address = format!("10.0.0.{}", world.hosts.len() + 1);
            let mut object = crate::cluster::fixture::node(node, &address, true, &world.random.uuid(), now);
            object["metadata"]["annotations"]["node.alpha.kubernetes.io/ttl"] = json!("0");
            world.store.seed(object, now);
            let host = Host {
                settings: settings.clone(),
                required: true,
                reboot_fails: false,
                api_down: false,
                processes: BTreeMap::new(),
            };
            world.hosts.insert((*node).to_owned(), host);
            world.start(node);
        }
        world
    }

    fn schedule(&mut self, by: Duration, what: Task) {
        self.sequence += 1;
        self.queue.insert((after(self.now, by), self.sequence), what);
    }

    /// Runs an action after a delay in seconds.
    pub fn later(&mut self, seconds: f64, act: impl FnOnce(&mut Self) + 'static) {
        self.schedule(Duration::from_secs_f64(seconds), Task::Run(Box::new(act)));
    }

    /// Runs an action once, as soon as the condition is true.
    pub fn when(&mut self, condition: impl Fn(&Self) -> bool + 'static, act: impl FnOnce(&mut Self) + 'static) {
        self.rules.push((Box::new(condition), Box::new(act)));
    }

    /// Starts another kured process on a node.
    pub fn start(&mut self, node: &str) -> u64 {
        let settings = self.hosts[node].settings.clone();
        self.start_with(node, settings)
    }

    pub fn start_with(&mut self, node: &str, settings: Settings) -> u64 {
        self.lives += 1;
        let life = self.lives;
        let fractions = Fractions::millionths(self.random.next(), self.random.next());
        let process = Kured::new(settings, node, fractions);
        self.hosts.get_mut(node).expect("a host").processes.insert(life, process);
        let did = self.activity(node, life, "start");
        self.starts.push(did);
        self.deliver(node, life, Event::Start);
        life
    }

    /// Kills all processes of a node and starts a new one, like a container restart.
    pub fn restart(&mut self, node: &str) {
        self.host(node).processes.clear();
        self.schedule(SECOND, Task::Start(node.to_owned()));
    }

    pub fn host(&mut self, node: &str) -> &mut Host {
        self.hosts.get_mut(node).expect("a host")
    }

    fn activity(&self, node: &str, life: u64, what: &str) -> Activity {
        Activity { at: self.now, node: node.to_owned(), life, what: what.to_owned() }
    }

    fn deliver(&mut self, node: &str, life: u64, event: Event) {
        let now = self.now;
        let Some(process) = self.host(node).processes.get_mut(&life) else { return };
        for effect in process.step(now, event) {
            let count = self.performed.entry(life).or_insert(0);
            if self.die_at == Some((life, *count)) {
                return self.restart(node);
            }
            *count += 1;
            let did = self.activity(node, life, &name(&effect));
            self.effects.push(did);
            self.perform(node, life, effect);
        }
    }

    fn perform(&mut self, node: &str, life: u64, effect: Effect) {
        let (owner, now) = (node.to_owned(), self.now);
        let wait = |at: Timestamp| Duration::try_from(at.duration_since(now)).unwrap_or_default();
        match effect {
            Effect::Api { id, not_before, call } => {
                self.schedule(wait(not_before), Task::Run(Box::new(move |world| world.call(&owner, life, id, &call))));
            }
            Effect::Query(id) => {
                let did = self.activity(node, life, "ASK");
                self.calls.push(did);
                let response = match self.responses.get(node) {
                    Some(response) => response.clone(),
                    None if self.open.contains(node) => QueryResponse::allow(),
                    None => QueryResponse::block("maint: not now"),
                };
                if response != QueryResponse::Hang {
                    self.schedule(ROUND_TRIP, Task::Deliver(owner, life, Event::Queried(id, response)));
                }
            }
            Effect::Sentinel(id) => {
                let required = self.hosts[node].required;
                self.schedule(Duration::ZERO, Task::Deliver(owner, life, Event::Sentinel(id, required)));
            }
            Effect::Sleep(id, until) => self.schedule(wait(until), Task::Deliver(owner, life, Event::Woken(id))),
            Effect::Reboot(id) => {
                let did = self.activity(node, life, "reboot");
                self.reboots.push(did);
                let fails = self.hosts[node].reboot_fails;
                let result = if fails { Err("exit status 1".to_owned()) } else { Ok(()) };
                if !fails {
                    self.schedule(SHUTDOWN, Task::Kill(owner.clone()));
                }
                self.schedule(Duration::ZERO, Task::Deliver(owner, life, Event::Rebooted(id, result)));
            }
            Effect::Log(level, text) => {
                let text = if level == Level::Fatal { format!("FATAL {text}") } else { text };
                let did = self.activity(node, life, &text);
                self.logs.push(did);
            }
            Effect::Exit(_) => {
                self.host(node).processes.remove(&life);
                self.schedule(RESTART, Task::Start(owner));
            }
        }
    }

    fn call(&mut self, node: &str, life: u64, id: u64, call: &Call) {
        if !self.hosts[node].processes.contains_key(&life) {
            return;
        }
        let did = self.activity(node, life, &shorthand(call));
        self.calls.push(did);
        let reply = if self.hosts[node].api_down {
            Reply::Failed("dial tcp 10.0.0.1:6443: connect: connection refused".to_owned())
        } else {
            self.response(call)
        };
        self.schedule(ROUND_TRIP, Task::Deliver(node.to_owned(), life, Event::Api(id, reply)));
    }

    /// Handles a call as the API server.
    pub fn response(&mut self, call: &Call) -> Reply {
        let mut request = Request::new(call.method, &call.path, &call.query);
        call.content_type.clone_into(&mut request.content_type);
        USER_AGENT.clone_into(&mut request.user_agent);
        request.body = call.body.as_ref().map_or_default(|body| body.to_string().into_bytes());
        let view = ServerView { now: self.now, cached_at: None, read_at: None };
        let response = dispatch::respond(&mut self.store, &request, &view);
        let body = match response.payload {
            Payload::Json(bytes) => serde_json::from_slice(&bytes).expect("JSON"),
            _ => Value::Null,
        };
        Reply::Response { code: response.code, body }
    }

    /// Advances time by `seconds`.
    pub fn run(&mut self, seconds: u64) {
        self.run_until(seconds, |_| false);
    }

    /// Advances time until the condition is true or `seconds` have passed. Returns whether it became true.
    pub fn run_until(&mut self, seconds: u64, condition_met: impl Fn(&Self) -> bool) -> bool {
        let end = after(self.now, Duration::from_secs(seconds));
        loop {
            self.settle();
            if condition_met(self) {
                return true;
            }
            let Some(entry) = self.queue.first_entry() else { break };
            if entry.key().0 > end {
                break;
            }
            self.now = self.now.max(entry.key().0);
            match entry.remove() {
                Task::Deliver(node, life, event) => self.deliver(&node, life, event),
                Task::Start(node) => drop(self.start(&node)),
                Task::Kill(node) => {
                    self.host(&node).processes.clear();
                    self.schedule(DOWN, Task::Return(node));
                }
                Task::Return(node) => {
                    let boot = self.random.uuid();
                    self.store.edit(&ObjectKey::node(&node), |node| node["status"]["nodeInfo"]["bootID"] = json!(boot));
                    self.host(&node).required = false;
                    self.schedule(SECOND, Task::Start(node));
                }
                Task::PodGone(key) => drop(self.store.remove(&key)),
                Task::Run(act) => act(self),
            }
        }
        self.now = end;
        false
    }

    /// Records the lock, schedules the removal of evicted pods, and fires the rules.
    fn settle(&mut self) {
        let lock = self.lock();
        if self.locks.last().map(|(_, value)| value) != Some(&lock) {
            self.locks.push((self.now, lock));
        }
        let ending: Vec<ObjectKey> = self
            .store
            .all("", "pods")
            .filter(|pod| object::is_deleting(pod))
            .map(|pod| ObjectKey::pod(object::namespace(pod), object::name(pod)))
            .filter(|key| !self.ending.contains(key))
            .collect();
        for key in ending {
            self.ending.insert(key.clone());
            self.schedule(Duration::from_secs(2), Task::PodGone(key));
        }
        while let Some(index) = self.rules.iter().position(|(condition, _)| condition(self)) {
            let (_, act) = self.rules.remove(index);
            act(self);
        }
    }
}

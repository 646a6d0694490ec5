//! Tests for eviction queues, limits and response handling.

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use maint_core::api::v1alpha1::{Maintenance, MaintenanceStatus};
use maint_core::run::Effect;

use super::*;
use crate::controller::watch::{NodeState, WatchEvent, WatchEvents, WatchTarget, Watches};
use crate::execute::{StateWrite, WriteError};
use crate::runtime::Clock;

/// The value of `parallel_evictions` in these tests.
const IN_FLIGHT: usize = 16;

/// A fake API server. The pod name encodes the response and its delay in milliseconds. "hang" never gets a response.
struct Api {
    clock: Clock,
    sent: Mutex<Vec<(String, u128, PodPresence)>>,
    started: Instant,
    now: Mutex<(usize, usize)>,
    triggers: RequeueTriggers,
}

impl Api {
    fn new(clock: &Clock) -> Self {
        let (started, triggers) = (clock.instant(), RequeueTriggers::default());
        Self { clock: clock.clone(), sent: Mutex::default(), started, now: Mutex::default(), triggers }
    }

    fn context<'a>(&'a self, guard: &'a LeaseGuard, pods: &'a PodWatch) -> SendContext<'a> {
        SendContext { fenced: self, guard, clock: &self.clock, pods, max_parallel: IN_FLIGHT, triggers: &self.triggers }
    }

    fn millis(&self) -> u128 {
        self.clock.instant().duration_since(self.started).as_millis()
    }

    fn sent(&self) -> Vec<String> {
        let sent = self.sent.lock().expect("not poisoned");
        sent.iter().map(|(name, at, _)| format!("{name}@{at}")).collect()
    }

    fn max_in_flight(&self) -> usize {
        self.now.lock().expect("not poisoned").1
    }
}

#[async_trait]
impl Fenced for Api {
    async fn write_status(
        &self,
        _: &LeaseGuard,
        _: &Maintenance,
        _: &MaintenanceStatus,
    ) -> Result<Maintenance, WriteError> {
        Err(WriteError::Invalid("unexpected call".to_owned()))
    }

    async fn write_state(&self, _: &LeaseGuard, _: &StateWrite) -> Result<(), WriteError> {
        Err(WriteError::Invalid("unexpected call".to_owned()))
    }

    async fn set_taints(
        &self,
        _: &LeaseGuard,
        _: &maint_core::scheduling::steering::TaintChange,
    ) -> Result<(), WriteError> {
        Err(WriteError::Invalid("unexpected call".to_owned()))
    }

    async fn evict(
        &self,
        guard: &LeaseGuard,
        _: &str,
        eviction: &Eviction,
        presence: PodPresence,
    ) -> Result<EvictionResponse, WriteError> {
        guard.check(Duration::ZERO).map_err(|error| WriteError::NotLeading(error.to_string()))?;
        self.sent.lock().expect("not poisoned").push((eviction.name.clone(), self.millis(), presence));
        {
            let mut now = self.now.lock().expect("not poisoned");
            now.0 += 1;
            now.1 = now.1.max(now.0);
        }
        let (what, millis) = eviction.name.split_once('-').unwrap_or((&eviction.name, "0"));
        if what == "hang" {
            std::future::pending::<()>().await;
        }
        let millis = millis.split('-').next().and_then(|millis| millis.parse().ok()).unwrap_or(0);
        self.clock.sleep(Duration::from_millis(millis)).await;
        self.now.lock().expect("not poisoned").0 -= 1;
        let message = "no".to_owned();
        Ok(match what {
            "full" => EvictionResponse::RefusedByBudget { budget: None, message, retry_after_seconds: None },
            "busy" => EvictionResponse::Throttled { retry_after_seconds: Some(1) },
            _ => EvictionResponse::Accepted,
        })
    }

    async fn perform(&self, _: &LeaseGuard, _: &Maintenance, _: &Effect) -> Result<(), WriteError> {
        Err(WriteError::Invalid("unexpected call".to_owned()))
    }
}

/// A fake watch that emits each event after its delay in milliseconds and never ends.
struct Script(Clock, Vec<(u64, &'static str, bool, bool)>);

impl Watches for Script {
    fn open(&self, watched: &WatchTarget, _: Duration) -> BoxFuture<'static, Result<WatchEvents, String>> {
        let events = if matches!(watched, WatchTarget::PodsOn(_)) { self.1.clone() } else { Vec::new() };
        let clock = self.0.clone();
        let changes_stream = stream::iter(events).then(move |(millis, uid, deleting, gone)| {
            let clock = clock.clone();
            async move {
                clock.sleep(Duration::from_millis(millis)).await;
                let annotations = BTreeMap::new();
                Ok(WatchEvent {
                    name: uid.to_owned(),
                    uid: uid.to_owned(),
                    gone,
                    revision: (0, deleting),
                    allows: false,
                    finished: false,
                    has_exited: false,
                    annotations,
                    node: NodeState::default(),
                    slice: None,
                    shutdown: None,
                })
            }
        });
        let changes: WatchEvents = Box::pin(changes_stream.chain(stream::pending()));
        async move { Ok(changes) }.boxed()
    }
}

fn eviction(name: &str, lane: &str) -> Eviction {
    let lane =
        if lane.is_empty() { EvictionQueue::Pod(name.to_owned()) } else { EvictionQueue::Budget(lane.to_owned()) };
    Eviction { name: name.to_owned(), uid: name.to_owned(), queue: lane, ..crate::testing::eviction() }
}

fn clock() -> Clock {
    Clock::simulated("2026-11-30T02:00:00Z".parse().expect("a time"))
}

/// Submits each step at its time in milliseconds and runs for `seconds`.
async fn run_steps(steps: &[(u64, &[(&str, &str)])], watch: Option<Script>, seconds: u64) -> (Api, Evictions, u64) {
    let clock = clock();
    let api = Api::new(&clock);
    let evictions = Evictions::default();
    let guard = LeaseGuard::for_test(&clock, Duration::from_secs(3600));
    let watch = watch.map(|script| Arc::new(script) as Arc<dyn Watches>);
    let pods = PodWatch::new(watch, "n1".to_owned());
    pods.set_enabled(true);
    let context = api.context(&guard, &pods);
    let mut wakes = 0;
    let driver = async {
        for (millis, step) in steps {
            clock.sleep_until(api.started + Duration::from_millis(*millis)).await;
            let list: Vec<Eviction> = step.iter().map(|(name, lane)| eviction(name, lane)).collect();
            evictions.submit(&list, clock.instant() + MAX_GATE_AGE, &clock);
        }
        clock.sleep_until(api.started + Duration::from_secs(seconds)).await;
    };
    let counted = async {
        loop {
            api.triggers.triggered().await;
            wakes += 1;
        }
    };
    let unused_triggers = RequeueTriggers::default();
    tokio::select! {
        biased;
        never = pods.run(&clock, &unused_triggers) => match never {},
        never = evictions.send(&context) => match never {},
        () = counted => {}
        () = driver => {}
    }
    (api, evictions, wakes)
}

fn recorded_responses(evictions: &Evictions) -> Vec<String> {
    let responses = evictions.responses();
    responses
        .last()
        .into_iter()
        .map(|response| format!("{} {}", response.eviction.name, response.response.category()))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn sends_one_per_queue_and_reports_refusals_immediately() {
    // The slowest eviction delays neither the other responses nor other queues.
    let step: &[(&str, &str)] =
        &[("ok-100-a", "x"), ("ok-100-b", "x"), ("ok-5000", ""), ("full-250", "y"), ("ok-1", "y")];
    let (api, evictions, wakes) = run_steps(&[(0, step)], None, 3).await;
    assert_eq!(api.sent(), ["ok-100-a@0", "ok-5000@0", "full-250@0", "ok-100-b@100"]);
    let changes_stream = ["ok-100-a accepted", "ok-100-b accepted", "full-250 refused-by-budget"];
    assert_eq!((recorded_responses(&evictions), wakes), (changes_stream.map(str::to_owned).to_vec(), 1));
}

#[tokio::test(start_paused = true)]
async fn limits_parallel_evictions() {
    let names: Vec<String> = (0..40).map(|index| format!("ok-1000-{index}")).collect();
    let step: Vec<(&str, &str)> = names.iter().map(|name| (name.as_str(), "")).collect();
    let (api, evictions, _) = run_steps(&[(0, &step)], None, 8).await;
    assert_eq!((api.sent().len(), api.max_in_flight(), evictions.responses().last().len()), (40, IN_FLIGHT, 40));
}

#[tokio::test(start_paused = true)]
async fn next_step_replaces_unsent_evictions() {
    let first: &[(&str, &str)] = &[("ok-2000", "x"), ("ok-1", "x")];
    let rows: [(&str, &[(u64, &[(&str, &str)])], &[&str]); 6] = [
        ("the next step has no evictions", &[(0, first), (500, &[])], &["ok-2000@0"]),
        ("the queue is still busy", &[(0, first), (500, &[("ok-7", "x")])], &["ok-2000@0", "ok-7@2000"]),
        ("already in flight", &[(0, first), (500, &[("ok-2000", "x")])], &["ok-2000@0"]),
        ("refused just now", &[(0, &[("full-0", "")]), (150, &[("full-0", "")])], &["full-0@0"]),
        ("refused a while ago", &[(0, &[("full-0", "")]), (1500, &[("full-0", "")])], &["full-0@0", "full-0@1500"]),
        ("the gate evaluation has expired", &[(0, &[("ok-11000", "x"), ("ok-1", "x")])], &["ok-11000@0"]),
    ];
    for (row, steps, expected) in rows {
        let (api, _, _) = run_steps(steps, None, 14).await;
        assert_eq!(api.sent(), expected, "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn throttling_cancels_all_unsent_evictions() {
    let step: &[(&str, &str)] = &[("busy-100", "x"), ("ok-1", "x"), ("ok-150", "y"), ("ok-2", "y")];
    let (api, evictions, _) = run_steps(&[(0, step)], None, 3).await;
    assert_eq!(api.sent(), ["busy-100@0", "ok-150@0"]);
    assert_eq!(recorded_responses(&evictions), ["busy-100 throttled", "ok-150 accepted"]);
    // The Retry-After of one second applies to all pods, here until 1100 ms.
    let steps: &[(u64, &[(&str, &str)])] =
        &[(0, &[("busy-100", "")]), (1000, &[("ok-1", "")]), (1200, &[("ok-2", "")])];
    let (api, _, _) = run_steps(steps, None, 3).await;
    assert_eq!(api.sent(), ["busy-100@0", "ok-2@1200"]);
}

#[tokio::test(start_paused = true)]
async fn watch_is_checked_first_and_replaces_a_lost_response() {
    let clock = clock();
    let script = |events: &[(u64, &'static str, bool, bool)]| Some(Script(clock.clone(), events.to_vec()));
    let step: &[(&str, &str)] = &[("hang", "x"), ("ok-1", "x"), ("ok-2", "")];
    let rows: [(&str, Option<Script>, &[&str], &[&str]); 4] = [
        ("no watch", None, &["hang@1", "ok-2@1"], &["ok-2 accepted"]),
        (
            "gone before",
            script(&[(0, "hang", false, true), (0, "ok-1", true, false)]),
            &["ok-2@1"],
            &["hang gone", "ok-1 accepted", "ok-2 accepted"],
        ),
        (
            "the pod starts terminating before the response",
            script(&[(0, "hang", false, false), (300, "hang", true, false)]),
            &["hang@1", "ok-2@1", "ok-1@2300"],
            &["ok-2 accepted", "hang accepted", "ok-1 accepted"],
        ),
        (
            "the pod is deleted before the response",
            script(&[(0, "hang", false, false), (300, "hang", false, true)]),
            &["hang@1", "ok-2@1", "ok-1@2300"],
            &["ok-2 accepted", "hang gone", "ok-1 accepted"],
        ),
    ];
    for (row, watch, sent, responses) in rows {
        let shows_ok_2 = watch.as_ref().is_some_and(|script| script.1.iter().any(|event| event.1 == "ok-2"));
        let (api, evictions, _) = run_steps(&[(1, step)], watch, 9).await;
        assert_eq!(api.sent(), sent, "{row}");
        assert_eq!(recorded_responses(&evictions), responses, "{row}");
        let presence = api.sent.lock().expect("not poisoned").iter().find(|call| call.0 == "ok-2").map(|call| call.2);
        assert_eq!(presence, Some(if shows_ok_2 { PodPresence::Present } else { PodPresence::Unknown }), "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn waits_until_no_eviction_is_in_flight() {
    let clock = clock();
    let api = Api::new(&clock);
    let evictions = Evictions::default();
    let guard = LeaseGuard::for_test(&clock, Duration::from_secs(3600));
    let pods = PodWatch::new(None, "n1".to_owned());
    let context = api.context(&guard, &pods);
    evictions.submit(&[eviction("ok-3000", ""), eviction("full-1000", "")], clock.instant() + MAX_GATE_AGE, &clock);
    let waits = async {
        evictions.wait_until_idle().await;
        let before = api.millis();
        clock.sleep(Duration::from_millis(10)).await;
        evictions.wait_until_idle().await;
        (before, api.millis())
    };
    let found = tokio::select! {
        biased;
        never = evictions.send(&context) => match never {},
        found = waits => found,
    };
    assert_eq!(found, (3000, 3010));
}

#[tokio::test(start_paused = true)]
async fn sends_and_records_nothing_without_the_lease() {
    let clock = clock();
    let api = Api::new(&clock);
    let evictions = Evictions::default();
    let guard = LeaseGuard::for_test(&clock, Duration::from_secs(5));
    let pods = PodWatch::new(None, "n1".to_owned());
    let context = api.context(&guard, &pods);
    clock.sleep(Duration::from_secs(6)).await;
    evictions.submit(&[eviction("ok-0", ""), eviction("ok-1", "")], clock.instant() + MAX_GATE_AGE, &clock);
    tokio::select! {
        biased;
        never = evictions.send(&context) => match never {},
        () = clock.sleep(Duration::from_secs(1)) => {}
    }
    assert_eq!((api.sent(), evictions.responses()), (Vec::new(), EvictionHistory::default()));
}

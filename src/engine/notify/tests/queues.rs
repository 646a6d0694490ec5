//! Tests the delivery queues and the submitted outboxes in virtual time.

use std::collections::VecDeque;
use std::time::Duration;

use futures_util::future::BoxFuture;
use maint_core::config::Severity;
use maint_core::report::delivery::Subscription;

use super::*;
use crate::notify::outboxes::MAX_DETACHED;
use crate::notify::resolutions::{MAX_REPEATED, Resolutions};
use crate::runtime::Clock;

/// A receiver that returns scripted results and then accepts everything. It records what it received and when.
#[derive(Clone)]
struct Fake {
    name: &'static str,
    clock: Clock,
    results: Arc<Mutex<VecDeque<Attempt>>>,
    /// The duration of each attempt in seconds.
    slow: u64,
    got: Arc<Mutex<Vec<String>>>,
}

impl Fake {
    fn new(env: &Env, name: &'static str, slow: u64, results: &[Attempt]) -> Self {
        let results = Arc::new(Mutex::new(results.iter().cloned().collect()));
        Self { name, clock: env.clock.clone(), results, slow, got: Arc::default() }
    }

    fn got(&self) -> Vec<String> {
        self.got.lock().expect("lock").clone()
    }
}

impl NotificationSender for Fake {
    fn name(&self) -> &str {
        self.name
    }

    fn subscription(&self) -> Subscription {
        if self.name == "alerts" {
            Subscription::Alerts(Severity::Warning)
        } else {
            Subscription::Messages(Severity::Info)
        }
    }

    fn post<'a>(&'a self, notification: &'a Notification, at: Timestamp) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            self.clock.sleep(Duration::from_secs(self.slow)).await;
            let seconds = at.duration_since(now()).as_secs();
            let what = if notification.renewal == Some(Renewal::Resolved) {
                "resolved"
            } else {
                notification.entry.id.as_str()
            };
            self.got.lock().expect("lock").push(format!("{seconds} {}/{what}", notification.record));
            self.results.lock().expect("lock").pop_front().unwrap_or(DELIVERED)
        })
    }
}

async fn wait(env: &Env, seconds: u64) {
    env.clock.sleep(Duration::from_secs(seconds)).await;
}

#[tokio::test(start_paused = true)]
async fn failing_receiver_does_not_delay_others() {
    let (env, _owner) = Env::simulated(now(), 1);
    let down = later(None, "status 503");
    let valid = Fake::new(&env, "good", 0, &[]);
    let failing = Fake::new(&env, "failing", 0, &[down.clone(), down.clone(), refused("status 410")]);
    let hanging = Fake::new(&env, "hanging", 10, &[down]);
    let delivery = Delivery::start(&env, vec![failing.clone(), hanging.clone(), valid.clone()]);
    let mut outbox = [entry("1", "info"), entry("2", "info")];
    delivery.offer("r", run_of("worker2"), &outbox);
    wait(&env, 60).await;
    assert_eq!(valid.got(), ["0 r/1", "1 r/2"]);
    assert_eq!(failing.got(), ["0 r/1", "5 r/1", "35 r/1", "36 r/2"], "in order, after 5 and 30 s, then given up");
    assert_eq!(hanging.got(), ["0 r/1", "15 r/1", "26 r/2"]);

    assert!(delivery.mark("r", &mut outbox) && delivery.is_settled(&outbox));
    assert_eq!(outbox[0].delivered_to, ["good", "hanging"]);
    assert_eq!((outbox[0].last_error.as_str(), outbox[0].attempts), ("failing: abandoned: status 410", 6));
    assert_eq!(delivery.unwritten().len(), 1);
    delivery.offer_detached("r", Some(&outbox[..]));
    assert!(delivery.unwritten().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_new_receiver_does_not_get_the_history() {
    let (env, _owner) = Env::simulated(now(), 1);
    let (old, new) = (Fake::new(&env, "old", 0, &[]), Fake::new(&env, "new", 0, &[]));
    let delivery = Delivery::start(&env, vec![old.clone(), new.clone()]);
    wait(&env, 10).await;
    delivery.mark_added(vec!["new".to_owned()]);
    delivery.clear();

    let recent = OutboxEntry { created_at: env.clock.now().into(), ..entry("2", "info") };
    delivery.offer("r", run_of("worker2"), &[entry("1", "info"), recent]);
    wait(&env, 5).await;
    assert_eq!(old.got(), ["10 r/1", "11 r/2"]);
    assert_eq!(new.got(), ["10 r/2"]);
}

#[tokio::test(start_paused = true)]
async fn stale_outbox_is_not_sent_twice() {
    let (env, _owner) = Env::simulated(now(), 1);
    let valid = Fake::new(&env, "good", 0, &[]);
    let delivery = Delivery::start(&env, vec![valid.clone()]);
    let outbox = [entry("1", "info"), entry("2", "info")];
    delivery.offer("r", run_of("worker2"), &outbox[..1]);
    wait(&env, 2).await;
    // The outbox is read again, with one more entry, before the result was written.
    delivery.offer("r", run_of("worker2"), &outbox);
    wait(&env, 2).await;
    assert_eq!(valid.got(), ["0 r/1", "2 r/2"]);
}

#[tokio::test(start_paused = true)]
async fn sends_critical_first_and_honors_retry_after() {
    let (env, _owner) = Env::simulated(now(), 1);
    let busy = Fake::new(&env, "busy", 0, &[later(Some(40), "status 429")]);
    let delivery = Delivery::start(&env, vec![busy.clone()]);
    delivery.offer("a", run_of("worker1"), &[entry("1", "info")]);
    delivery.offer("b", run_of("worker2"), &[entry("2", "critical")]);
    wait(&env, 100).await;
    assert_eq!(busy.got(), ["0 b/2", "40 b/2", "41 a/1"]);
}

#[tokio::test(start_paused = true)]
async fn alerts_are_renewed_while_their_run_is_open() {
    let (env, _owner) = Env::simulated(now(), 1);
    let alerts = Fake::new(&env, "alerts", 0, &[]);
    let delivery = Delivery::start(&env, vec![alerts.clone()]);
    let outbox = [entry("1", "info"), entry("2", "critical")];
    delivery.attach("r", Arc::default());
    delivery.offer("r", run_of("worker2"), &outbox);
    wait(&env, 130).await;
    delivery.offer("r", OutboxOwner { open: false, ..run_of("worker2") }, &outbox);
    wait(&env, 300).await;
    assert_eq!(alerts.got(), ["0 r/2", "1 r/2", "61 r/2", "121 r/2"]);
}

/// The outbox of a finished run whose problem was delivered.
fn recovered() -> [OutboxEntry; 2] {
    let mut outbox = [entry("1", "critical"), entry("2", "info")];
    mark(&mut outbox[0], "alerts", &DELIVERED, now());
    outbox
}

#[tokio::test(start_paused = true)]
async fn a_resolution_is_repeated_for_five_minutes_after_its_delivery() {
    let (env, _owner) = Env::simulated(now(), 1);
    let alerts = Fake::new(&env, "alerts", 0, &[later(Some(600), "status 503")]);
    let delivery = Delivery::start(&env, vec![alerts.clone()]);
    delivery.offer("r", OutboxOwner { open: false, ..run_of("worker2") }, &recovered());
    wait(&env, 630).await;
    // The run is deleted.
    delivery.offer("r", OutboxOwner::default(), &[]);
    wait(&env, 900).await;
    let repeated = [601, 661, 721, 781, 841].map(|seconds| format!("{seconds} r/resolved"));
    assert_eq!(alerts.got(), [&["0 r/2".to_owned(), "600 r/2".to_owned()][..], &repeated].concat());
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_repeats_recent_resolutions() {
    let (env, _owner) = Env::simulated(now(), 1);
    let (alerts, chat) = (Fake::new(&env, "alerts", 0, &[]), Fake::new(&env, "chat", 0, &[]));
    wait(&env, 150).await;
    let delivery = Delivery::start(&env, vec![alerts.clone(), chat.clone()]);
    for _ in 0..20 {
        delivery.repeat_resolutions("r", Some("worker2"), &recovered());
        delivery.repeat_resolutions("routine", Some("worker2"), &[entry("1", "info")]);
        wait(&env, 45).await;
    }
    assert_eq!(alerts.got(), ["150 r/resolved", "210 r/resolved", "270 r/resolved"]);
    assert!(chat.got().is_empty());
}

#[test]
fn repetitions_are_bounded_and_end_when_the_problem_returns() {
    let (mut resolutions, mut outbox) = (Resolutions::default(), recovered().to_vec());
    outbox[1].content = Some(Content { resolves: vec!["1".to_owned()], ..Content::default() });
    resolutions.update("r", &run_of("worker2"), &outbox, false, now());
    assert_eq!(resolutions.due(now()), ["r"]);
    outbox.push(entry("3", "critical"));
    resolutions.update("r", &run_of("worker2"), &outbox, false, now());
    assert!(resolutions.due(now()).is_empty());
    for number in 0..=MAX_REPEATED {
        resolutions.update(&number.to_string(), &OutboxOwner::default(), &recovered(), false, now());
    }
    assert_eq!(resolutions.due(now()).len(), MAX_REPEATED);
}

#[tokio::test(start_paused = true)]
async fn a_dead_receiver_costs_bounded_memory() {
    let (env, _owner) = Env::simulated(now(), 1);
    let delivery = Delivery::start(&env, vec![Fake::new(&env, "dead", 0, &[])]);
    let failed = |id: &str, severity| {
        let mut entry = entry(id, severity);
        mark(&mut entry, "dead", &later(None, "status 503"), now());
        [entry]
    };
    let names: Vec<String> = (0..MAX_DETACHED + 50).map(|number| number.to_string()).collect();
    for name in &names {
        delivery.offer(name, run_of("worker2"), &failed("1", if name == "0" { "critical" } else { "info" }));
    }
    let is_in_memory = |name: &str| delivery.mark(name, &mut [entry("1", "info")]);
    assert_eq!(names.iter().filter(|name| is_in_memory(name)).count(), MAX_DETACHED);
    assert!(is_in_memory("0"), "a critical notification stays");
    assert!(!delivery.has_room_again());
    for name in &names {
        delivery.offer_detached(name, None);
    }
    assert_eq!([delivery.has_room_again(), delivery.has_room_again()], [true, false]);
}

#[tokio::test(start_paused = true)]
async fn a_pause_and_shutdown_wait_for_the_attempt_in_progress() {
    for is_shutdown in [false, true] {
        let (env, owner) = Env::simulated(now(), 1);
        let slow = Fake::new(&env, "slow", 5, &[]);
        let delivery = Delivery::start(&env, vec![slow.clone()]);
        let mut outbox = [entry("1", "info"), entry("2", "info")];
        delivery.offer("a", run_of("worker1"), &outbox);
        wait(&env, 1).await;
        if is_shutdown {
            assert_eq!(owner.stop(&env.clock, Duration::from_secs(10)).await, Ok(()));
        } else {
            delivery.pause().await;
        }
        assert!(delivery.mark("a", &mut outbox) && outbox[0].delivered_to == ["slow"]);
        wait(&env, 60).await;
        assert_eq!(slow.got(), ["0 a/1"]);
        drop(delivery);
        wait(&env, 1).await;
        assert_eq!(env.tasks.count(), 0, "the queues stop when the last handle is dropped");
    }
}

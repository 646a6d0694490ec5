//! Tests leader election in virtual time, with an in-memory Lease and injected faults.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use jiff::SignedDuration;
use maint_core::config::Election;
use maint_core::state::election::{LeaseRecord, LeaseResponse, Lost, ObservedLease, Term, Version};

use super::elector::candidate;
use super::guard::Validity;
use super::*;
use crate::runtime::{Clock, Env, TaskOwner};

/// A fault injected into a request.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    /// The request never arrives.
    Hang,
    /// The request is applied, but the response is lost.
    LostResponse,
    /// Another client wrote first.
    Conflict,
    /// The request is applied, and the response takes this many seconds.
    Slow(u64),
    /// The server returns an error.
    Refused,
}

#[derive(Debug, Default)]
struct Api {
    lease: Option<ObservedLease>,
    version: u64,
    /// Every holder that was written, with its term.
    history: Vec<(String, i64)>,
}

/// One candidate's connection to the Lease.
#[derive(Clone)]
struct FakeStore {
    api: Arc<Mutex<Api>>,
    clock: Clock,
    /// The faults for the next requests, one per request.
    faults: Arc<Mutex<VecDeque<Fault>>>,
    /// While set, all requests hang.
    cut: Arc<AtomicBool>,
    failovers: Arc<Mutex<u32>>,
}

impl FakeStore {
    async fn request(&self, apply: impl FnOnce(&mut Api) -> LeaseResponse) -> LeaseResponse {
        self.clock.sleep(Duration::from_millis(20)).await;
        if self.cut.load(Ordering::SeqCst) {
            return std::future::pending().await;
        }
        let fault = self.faults.lock().expect("lock").pop_front();
        match fault {
            Some(Fault::Hang) => return std::future::pending().await,
            Some(Fault::Conflict) => return LeaseResponse::Conflict,
            Some(Fault::Refused) => return LeaseResponse::Failed("503".to_owned()),
            Some(Fault::LostResponse | Fault::Slow(_)) | None => {}
        }
        let response = apply(&mut self.api.lock().expect("lock"));
        match fault {
            Some(Fault::LostResponse) => std::future::pending().await,
            Some(Fault::Slow(seconds)) => {
                self.clock.sleep(Duration::from_secs(seconds)).await;
                response
            }
            _ => response,
        }
    }
}

impl Api {
    fn write(&mut self, record: LeaseRecord) -> LeaseResponse {
        self.version += 1;
        self.history.push((record.holder.split('_').next().unwrap_or_default().to_owned(), record.term.0));
        let version = Version { uid: "u".to_owned(), resource_version: self.version.to_string() };
        self.lease = Some(ObservedLease { record, version });
        LeaseResponse::Lease(self.lease.clone().expect("written"))
    }
}

#[async_trait]
impl LeaseStore for FakeStore {
    async fn get(&self) -> LeaseResponse {
        self.request(|api| api.lease.clone().map_or(LeaseResponse::NotFound, LeaseResponse::Lease)).await
    }

    async fn create(&self, record: LeaseRecord) -> LeaseResponse {
        self.request(|api| if api.lease.is_some() { LeaseResponse::Conflict } else { api.write(record) }).await
    }

    async fn update(&self, record: LeaseRecord, version: Version) -> LeaseResponse {
        self.request(|api| match &api.lease {
            None => LeaseResponse::NotFound,
            Some(seen) if seen.version != version => LeaseResponse::Conflict,
            Some(_) => api.write(record),
        })
        .await
    }

    fn fail_over(&self) {
        *self.failovers.lock().expect("lock") += 1;
    }
}

/// A process that can be suspended, as by SIGSTOP. Its code does not run, but its clocks advance.
struct Stoppable<F> {
    stopped: Arc<AtomicBool>,
    inner: Pin<Box<F>>,
}

impl<F: Future<Output = ()>> Future for Stoppable<F> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.stopped.load(Ordering::SeqCst) { Poll::Pending } else { self.inner.as_mut().poll(context) }
    }
}

struct Replica {
    store: FakeStore,
    candidacy: Candidacy,
    stopped: Arc<AtomicBool>,
    task: tokio::task::AbortHandle,
}

impl Replica {
    fn guard(&self) -> Option<LeaseGuard> {
        match &*self.candidacy.leadership().borrow() {
            Leadership::Leading(guard) => Some(guard.clone()),
            _ => None,
        }
    }

    fn fault(&self, faults: &[Fault]) {
        self.store.faults.lock().expect("lock").extend(faults);
    }
}

struct Cluster {
    env: Env,
    _owner: TaskOwner,
    api: Arc<Mutex<Api>>,
}

impl Cluster {
    fn new() -> Self {
        let (env, owner) = Env::simulated("2026-11-30T01:00:00Z".parse().expect("a time"), 7);
        Self { env, _owner: owner, api: Arc::default() }
    }

    fn replica(&self, pod: &str) -> Replica {
        self.candidate(pod, false)
    }

    fn candidate(&self, pod: &str, abstains: bool) -> Replica {
        let store = FakeStore {
            api: Arc::clone(&self.api),
            clock: self.env.clock.clone(),
            faults: Arc::default(),
            cut: Arc::default(),
            failovers: Arc::default(),
        };
        let (candidacy, work) =
            candidate(&self.env, Arc::new(store.clone()), &Election::default(), pod, abstains).expect("good settings");
        let stopped = Arc::new(AtomicBool::new(false));
        let work = Stoppable { stopped: Arc::clone(&stopped), inner: Box::pin(work) };
        let task = self.env.tasks.spawn(work).abort_handle();
        Replica { store, candidacy, stopped, task }
    }

    /// Adds a released Lease, as left by a rolling update.
    fn released(self) -> Self {
        self.api.lock().expect("lock").write(LeaseRecord { term: Term(4), ..LeaseRecord::default() });
        self
    }

    /// Advances time and asserts every 50 ms that at most one guard is valid. Returns after how many seconds each
    /// replica first led.
    async fn watch(&self, seconds: u64, replicas: &[&Replica]) -> Vec<Option<f64>> {
        let mut led = vec![None; replicas.len()];
        let started = self.env.clock.instant();
        for _ in 0..seconds * 20 {
            self.env.clock.sleep(Duration::from_millis(50)).await;
            let valid: Vec<usize> = (0..replicas.len())
                .filter(|index| replicas[*index].guard().is_some_and(|guard| guard.check(Duration::ZERO).is_ok()))
                .collect();
            assert!(valid.len() < 2, "two leaders");
            for index in valid {
                led[index].get_or_insert(self.env.clock.instant().duration_since(started).as_secs_f64());
            }
        }
        led
    }
}

#[tokio::test(start_paused = true)]
async fn elects_one_leader_and_the_other_follows() {
    let cluster = Cluster::new().released();
    let (a, b) = (cluster.replica("a"), cluster.replica("b"));
    let led = cluster.watch(120, &[&a, &b]).await;
    assert_eq!(led.iter().flatten().count(), 1, "{led:?}");
    let (leader, other) = if led[0].is_some() { (&a, &b) } else { (&b, &a) };
    let guard = leader.guard().expect("leads");
    assert_eq!(guard.term(), Term(5));
    assert_eq!(guard.check(Duration::from_secs(10)), Ok(Term(5)));
    let holder = Some(leader.candidacy.identity().to_owned());
    assert_eq!(*other.candidacy.leadership().borrow(), Leadership::Following { holder });
    assert!(
        cluster.api.lock().expect("lock").history[1..].iter().all(|entry| entry.1 == 5),
        "a renewal does not start a new term"
    );
}

#[tokio::test(start_paused = true)]
async fn without_a_lease_the_first_leader_waits_for_one_duration() {
    let cluster = Cluster::new();
    let (a, b) = (cluster.replica("a"), cluster.replica("b"));
    let led = cluster.watch(60, &[&a, &b]).await;
    let first = led.iter().flatten().next().expect("one leads");
    assert!((30.0..36.0).contains(first), "{first}");
    assert_eq!(cluster.api.lock().expect("lock").history.last().expect("written").1, 1);
}

#[tokio::test(start_paused = true)]
async fn leader_survives_a_reboot_of_its_api_server() {
    use Fault::{Conflict, Hang, LostResponse, Refused, Slow};
    let rows: [(&str, &[Fault]); 6] = [
        ("a hang", &[Hang]),
        ("two hangs", &[Hang, Hang]),
        ("a lost response", &[LostResponse]),
        ("a lost response, then a hang", &[LostResponse, Hang]),
        ("refused for a while", &[Refused, Refused, Refused]),
        ("a spurious conflict and a slow response", &[Conflict, Slow(4)]),
    ];
    for (name, faults) in rows {
        let cluster = Cluster::new().released();
        let leader = cluster.replica("a");
        cluster.watch(10, &[&leader]).await;
        let guard = leader.guard().expect(name);
        let other = cluster.replica("b");
        leader.fault(faults);
        let led = cluster.watch(120, &[&leader, &other]).await;
        assert_eq!(led[1], None, "{name}");
        assert_eq!(leader.guard(), Some(guard.clone()), "{name}: the same term");
        assert_eq!(guard.check(Duration::from_secs(10)), Ok(Term(5)), "{name}");
        let failures = faults.iter().filter(|fault| matches!(fault, Hang | LostResponse | Refused)).count();
        assert_eq!(
            *leader.store.failovers.lock().expect("lock") as usize,
            failures,
            "{name}: each failure causes a failover"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn partitioned_leader_stops_before_another_starts() {
    let cluster = Cluster::new().released();
    let leader = cluster.replica("a");
    cluster.watch(10, &[&leader]).await;
    let guard = leader.guard().expect("leads");
    let token = guard.child_token();
    let other = cluster.replica("b");
    cluster.watch(10, &[&leader, &other]).await;
    leader.store.cut.store(true, Ordering::SeqCst);

    let led = cluster.watch(14, &[&leader, &other]).await;
    assert!(led[0].is_some(), "it still leads");
    let needed = Duration::from_secs(10);
    let refused = guard.check(needed).expect_err("too late for long calls");
    assert!(matches!(refused, NotLeading::TooShort { needed: n, .. } if n == needed), "{refused}");
    assert!(!token.is_cancelled());

    let led = cluster.watch(60, &[&leader, &other]).await;
    assert!(led[1].expect("the other leads") < 30.0, "{led:?}");
    assert!(token.is_cancelled());
    assert_eq!(guard.check(Duration::ZERO), Err(NotLeading::Expired { term: Term(5) }));
    assert_eq!(*leader.candidacy.leadership().borrow(), Leadership::Unknown);
    assert_eq!(other.guard().expect("leads").term(), Term(6));
    leader.store.cut.store(false, Ordering::SeqCst);
    let led = cluster.watch(120, &[&leader, &other]).await;
    assert_eq!(led[0], None, "the other keeps the Lease");
    let holder = Some(other.candidacy.identity().to_owned());
    assert_eq!(*leader.candidacy.leadership().borrow(), Leadership::Following { holder });
}

#[tokio::test(start_paused = true)]
async fn a_leader_outlives_an_outage_and_leads_in_a_new_term() {
    let cluster = Cluster::new().released();
    let leader = cluster.replica("a");
    cluster.watch(10, &[&leader]).await;
    let guard = leader.guard().expect("leads");
    leader.store.cut.store(true, Ordering::SeqCst);
    cluster.watch(21, &[&leader]).await;
    assert_eq!(*leader.candidacy.leadership().borrow(), Leadership::Lost(Lost::NotRenewed(Duration::from_secs(20))));
    assert_eq!(cluster.watch(300, &[&leader]).await, [None]);
    leader.store.cut.store(false, Ordering::SeqCst);
    let led = cluster.watch(30, &[&leader]).await;
    assert!(led[0].is_some_and(|seconds| seconds < 10.0), "{led:?}");
    assert_eq!(leader.guard().expect("leads").term(), Term(6));
    assert_eq!(guard.check(Duration::ZERO), Err(NotLeading::Expired { term: Term(5) }));
}

#[tokio::test(start_paused = true)]
async fn a_stopped_process_wakes_up_without_a_valid_guard() {
    let cluster = Cluster::new().released();
    let leader = cluster.replica("a");
    cluster.watch(10, &[&leader]).await;
    let guard = leader.guard().expect("leads");
    let other = cluster.replica("b");
    leader.stopped.store(true, Ordering::SeqCst);
    let led = cluster.watch(60, &[&leader, &other]).await;
    assert!(led[1].is_some(), "the other leads");
    // The task has not run yet, so the guard must detect the expiry itself.
    assert!(matches!(&*leader.candidacy.leadership().borrow(), Leadership::Leading(_)));
    assert_eq!(guard.check(Duration::ZERO), Err(NotLeading::Expired { term: Term(5) }));
    leader.stopped.store(false, Ordering::SeqCst);
    // A command wakes the task, as SIGCONT would.
    let _ = leader.candidacy.abstain(false).await;
    cluster.watch(1, &[&leader, &other]).await;
    assert!(matches!(&*leader.candidacy.leadership().borrow(), Leadership::Lost(_)));
}

#[tokio::test(start_paused = true)]
async fn slow_responses_do_not_start_a_term() {
    let cluster = Cluster::new().released();
    let a = cluster.replica("a");
    a.fault(&[Fault::Slow(0), Fault::Slow(40), Fault::Slow(0), Fault::LostResponse]);
    let b = cluster.replica("b");
    let led = cluster.watch(120, &[&a, &b]).await;
    assert_eq!(led.iter().flatten().count(), 1, "{led:?}");
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_abstains_hands_over() {
    let cluster = Cluster::new().released();
    let leader = cluster.replica("a");
    cluster.watch(10, &[&leader]).await;
    let guard = leader.guard().expect("leads");
    let other = cluster.replica("b");
    cluster.watch(10, &[&leader, &other]).await;

    leader.candidacy.abstain(true).await.expect("the election is running");
    cluster.watch(30, &[&leader, &other]).await;
    assert!(guard.check(Duration::from_secs(5)).is_ok(), "it leads until its work has stopped");
    assert_eq!(leader.candidacy.release().await, Ok(Release::Confirmed));
    assert_eq!(guard.check(Duration::ZERO), Err(NotLeading::Expired { term: Term(5) }));
    let led = cluster.watch(200, &[&leader, &other]).await;
    assert!(led[0].is_none() && led[1].expect("the other leads") < 6.0, "{led:?}");

    // The other replica crashes. Its Lease expires, and the abstaining replica acquires it.
    other.task.abort();
    cluster.watch(1, &[]).await;
    assert_eq!(*other.candidacy.leadership().borrow(), Leadership::Resigned, "its guard ended with its task");
    let led = cluster.watch(60, &[&leader]).await;
    assert!(led[0].expect("leads again") > 25.0, "{led:?}");
    assert_eq!(leader.guard().expect("leads").term(), Term(7));
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_starts_abstaining_leaves_a_released_lease_to_a_later_one() {
    let cluster = Cluster::new().released();
    let first = cluster.candidate("a", true);
    cluster.watch(1, &[&first]).await;
    let led = cluster.watch(60, &[&first, &cluster.replica("b")]).await;
    assert!(led[0].is_none() && led[1].is_some(), "{led:?}");
}

#[tokio::test(start_paused = true)]
async fn reports_an_unconfirmed_release() {
    let cluster = Cluster::new().released();
    let leader = cluster.replica("a");
    cluster.watch(10, &[&leader]).await;
    leader.store.cut.store(true, Ordering::SeqCst);
    assert_eq!(leader.candidacy.resign().await, Ok(Release::Unconfirmed));
    cluster.watch(1, &[]).await;
    assert_eq!(*leader.candidacy.leadership().borrow(), Leadership::Resigned);
    assert_eq!(leader.candidacy.resign().await, Err(ElectionStopped));
}

#[tokio::test(start_paused = true)]
async fn next_term_exceeds_the_known_term() {
    let cluster = Cluster::new();
    let leader = cluster.replica("a");
    leader.candidacy.known_term(Term(41)).await.expect("the election is running");
    cluster.watch(60, &[&leader]).await;
    assert_eq!(leader.guard().expect("leads").term(), Term(42));
}

#[tokio::test(start_paused = true)]
async fn wall_clock_can_only_shorten_a_guard() {
    let (env, _owner) = Env::simulated("2026-11-30T01:00:00Z".parse().expect("a time"), 7);
    let now = env.clock.now();
    let in_20 = now.saturating_add(SignedDuration::from_secs(20)).expect("a time");
    let rows = [
        ("both say 20 s", 0, true),
        ("suspended, with 15s left on the wall clock", 5, true),
        ("suspended for longer than the Lease", 25, false),
        ("the wall clock was set back", -3_600, true),
    ];
    for (name, skew, expected) in rows {
        let clock = Clock::simulated(env.clock.now() + SignedDuration::from_secs(skew));
        let validity = Validity { until: env.clock.instant() + Duration::from_secs(20), wall_until: in_20 };
        let guard = LeaseGuard::new(Term(1), clock, validity, tokio::sync::watch::Sender::default().subscribe());
        assert_eq!(guard.check(Duration::from_secs(10)).is_ok(), expected, "{name}");
        assert!(guard.check(Duration::from_secs(20)).is_err(), "{name}: never longer");
    }
}

//! Tests of the Longhorn model against the behavior and the times of a real v1.11.3.

use super::member::{Health, Manager};
use super::replicas::Replica;
use super::volume::{Attachment, Engine, Mode, Ticket};
use super::*;

const HEALTHY: Observed = Observed { ready: true, cordoned: false, powered: true, manager: Manager::Running };
const CORDONED: Observed = Observed { cordoned: true, ..HEALTHY };
const DRAINED: Observed = Observed { manager: Manager::Error, ..CORDONED };
const UNNOTICED: Observed = Observed { powered: false, ..HEALTHY };
const DOWN: Observed = Observed { ready: false, ..UNNOTICED };
const ALL: &[&str] = &["n1", "n2", "n3"];
const STEP: usize = 3;

/// One volume on three nodes, with n1 under maintenance.
struct Bench {
    longhorn: Longhorn,
    now: Timestamp,
    claim: Option<&'static str>,
}

impl Bench {
    fn new(replicas: &[&str], claim: Option<&'static str>) -> Self {
        let now = Timestamp::UNIX_EPOCH;
        let volumes = [("data".to_owned(), Volume::on(replicas, now))].into();
        let settings = Settings { delays: Delays::MEASURED, ..Settings::default() };
        let mut bench = Self { longhorn: Longhorn::new(settings, volumes), now, claim };
        bench.pass(30, HEALTHY);
        bench
    }

    /// Reconciles for some time and returns the final robustness.
    fn pass(&mut self, seconds: usize, n1: Observed) -> &'static str {
        for _ in 0..seconds / STEP {
            self.now += SignedDuration::from_secs(3);
            let claims = self.claim.map(|node| ("data", node)).into_iter().collect();
            self.longhorn.advance(&[("n1", n1), ("n2", HEALTHY), ("n3", HEALTHY)], &claims, self.now);
        }
        self.volume().robustness()
    }

    /// Reconciles until a condition is met, and returns the seconds that it took.
    fn until(&mut self, n1: Observed, is_met: impl Fn(&Self) -> bool) -> usize {
        let mut is_met_next = |_: &usize| {
            self.pass(STEP, n1);
            is_met(self)
        };
        (STEP..3600).step_by(STEP).find(&mut is_met_next).expect("it happens within an hour")
    }

    fn volume(&self) -> &Volume {
        &self.longhorn.volumes["data"]
    }

    fn replica(&self, node: &str) -> Option<Replica> {
        self.volume().replicas.by_node.get(node).copied()
    }

    fn mode(&self, node: &str) -> Option<Mode> {
        self.volume().modes()?.get(node).copied()
    }

    fn is_healthy(&self) -> bool {
        self.volume().robustness() == "healthy"
    }
}

#[test]
fn moved_volume_has_no_modes_at_first() {
    let mut bench = Bench::new(ALL, Some("n1"));
    bench.claim = Some("n2");
    assert_eq!(bench.until(CORDONED, |bench| !bench.longhorn.protects("n1")), 3);
    assert_eq!(bench.until(CORDONED, |bench| bench.volume().attachment == Attachment::Detached), 3);
    assert_eq!(bench.until(CORDONED, |bench| bench.volume().attached_to() == Some("n2")), 6);
    assert_eq!((bench.pass(3, CORDONED), bench.volume().modes()), ("unknown", None));
    assert_eq!(bench.pass(3, CORDONED), "healthy");
}

#[test]
fn replica_fails_with_its_instance_manager_and_is_reused_after_the_uncordon() {
    let mut bench = Bench::new(ALL, Some("n2"));
    assert_eq!((bench.pass(3, DRAINED), bench.volume().is_fully_replicated()), ("healthy", false));
    assert_eq!((bench.pass(3, DRAINED), bench.mode("n1")), ("degraded", Some(Mode::Error(bench.now))));
    assert_eq!(bench.until(DRAINED, |bench| bench.mode("n1").is_none()), 21);
    assert_eq!(bench.until(DRAINED, |bench| bench.volume().replicas.unschedulable), 603 - 21);
    assert_eq!(bench.until(HEALTHY, |bench| matches!(bench.replica("n1"), Some(Replica::Starting(_)))), 21);
    assert_eq!(bench.until(HEALTHY, |bench| bench.mode("n1") == Some(Mode::WriteOnly(0))), 15);
    assert_eq!((bench.until(HEALTHY, Bench::is_healthy), bench.volume().degraded_at), (12, None));
}

#[test]
fn node_is_ready_before_its_disk() {
    let mut bench = Bench::new(ALL, None);
    bench.pass(60, DOWN);
    assert_eq!(bench.until(HEALTHY, |bench| bench.longhorn.members["n1"].is_ready()), 9);
    assert_eq!(bench.until(HEALTHY, |bench| bench.longhorn.members["n1"].health == Health::Ready), 30);
}

#[test]
fn failed_replica_is_replaced_after_the_wait_and_kept_until_it_is_stale() {
    let mut bench = Bench::new(&["n1", "n2"], Some("n2"));
    assert_eq!(bench.pass(6, DOWN), "degraded");
    let replaced = bench.until(DOWN, |bench| bench.replica("n3").is_some());
    let healthy = bench.until(DOWN, Bench::is_healthy);
    let deleted = bench.until(DOWN, |bench| bench.replica("n1").is_none());
    assert_eq!((replaced, STEP + replaced + healthy + deleted), (603, 1800));
}

#[test]
fn deleted_replica_is_replaced_without_the_wait() {
    let mut bench = Bench::new(ALL, Some("n2"));
    bench.longhorn.volumes.get_mut("data").expect("the volume").delete_replica("n1");
    assert_eq!(bench.until(HEALTHY, |bench| bench.replica("n1").is_some()), 12);
    assert_eq!(bench.until(HEALTHY, Bench::is_healthy), 39 - 12);
}

#[test]
fn losing_the_last_replica_faults_the_volume_until_the_node_returns() {
    let mut bench = Bench::new(&["n1"], Some("n2"));
    assert_eq!((bench.pass(3000, DOWN), bench.volume().engine_node()), ("faulted", None));
    assert_eq!((bench.pass(30, HEALTHY), bench.volume().attached_to()), ("healthy", Some("n2")));
}

#[test]
fn detached_volume_loses_a_replica_only_if_it_is_used_meanwhile() {
    let mut bench = Bench::new(&["n1", "n2"], None);
    assert_eq!((bench.pass(900, DOWN), bench.volume().is_fully_replicated()), ("unknown", true));
    bench.claim = Some("n2");
    assert_eq!((bench.pass(12, DOWN), bench.volume().degraded_at), ("degraded", Some(bench.now)));
    bench.claim = None;
    assert_eq!((bench.pass(900, HEALTHY), bench.volume().degraded_at), ("unknown", None));
    assert!(bench.replica("n1").is_some_and(Replica::has_failed));
    assert_eq!((bench.pass(900, HEALTHY), bench.replica("n1"), bench.replica("n3")), ("unknown", None, None));
}

#[test]
fn power_cut_is_noticed_when_the_node_is_not_ready() {
    let mut bench = Bench::new(ALL, Some("n2"));
    assert_eq!((bench.pass(39, UNNOTICED), bench.pass(6, DOWN)), ("healthy", "degraded"));
    let mut bench = Bench::new(ALL, Some("n1"));
    assert_eq!((bench.pass(39, UNNOTICED), bench.pass(60, DOWN)), ("healthy", "unknown"));
    assert_eq!(bench.volume().attachment, Attachment::Attached("n1".to_owned(), Engine::Unknown));
    assert!(bench.volume().is_fully_replicated(), "no engine is left to notice the loss");
    bench.until(HEALTHY, |bench| bench.volume().robustness() == "faulted");
    assert_eq!((bench.pass(18, HEALTHY), bench.pass(60, HEALTHY)), ("degraded", "healthy"));
}

#[test]
fn reboot_that_kubernetes_misses_still_fails_the_replica() {
    let mut bench = Bench::new(ALL, Some("n2"));
    assert_eq!((bench.pass(6, UNNOTICED), bench.pass(6, HEALTHY)), ("healthy", "degraded"));
}

#[test]
fn volume_loops_while_its_engine_cannot_start() {
    let mut bench = Bench::new(ALL, None);
    bench.longhorn.without_iscsi.insert("n1".to_owned());
    bench.claim = Some("n1");
    let n1 = || "n1".to_owned();
    let round = [
        (Attachment::Attaching(n1()), "unknown"),
        (Attachment::Crashed(n1()), "faulted"),
        (Attachment::Detached, "unknown"),
    ];
    for (attachment, robustness) in round.iter().cycle().take(9) {
        assert_eq!((bench.pass(3, HEALTHY), &bench.volume().attachment), (*robustness, attachment));
        assert_eq!(bench.volume().ticket, Some(Ticket::Pod(n1())));
    }
    bench.longhorn.without_iscsi.clear();
    assert_eq!(bench.pass(12, HEALTHY), "healthy");
}

#[test]
fn drain_policy_controls_the_budget_of_a_cordoned_node() {
    use DrainPolicy::{AllowIfStopped, AlwaysAllow, BlockForEviction, BlockForEvictionIfLast, BlockIfLast};
    let rows: &[(DrainPolicy, &[&str], Option<&str>, bool)] = &[
        (BlockIfLast, &["n1", "n2"], Some("n2"), false),
        (BlockIfLast, &["n1", "n2"], Some("n1"), true),
        (BlockIfLast, &["n1"], Some("n2"), true),
        (BlockIfLast, &["n1"], None, true),
        (AllowIfStopped, &["n1"], None, false),
        (AllowIfStopped, &["n1"], Some("n2"), true),
        (AlwaysAllow, &["n1"], None, false),
        (AlwaysAllow, &["n1"], Some("n2"), false),
        (AlwaysAllow, &["n2"], Some("n1"), true),
        (BlockForEviction, &["n1", "n2"], Some("n2"), false),
        (BlockForEviction, &["n1", "n2"], None, false),
        (BlockForEviction, ALL, Some("n2"), true),
        (BlockForEvictionIfLast, ALL, Some("n2"), false),
        (BlockForEvictionIfLast, &["n1"], Some("n2"), false),
    ];
    for (policy, replicas, claim, stays) in rows {
        let mut bench = Bench::new(replicas, *claim);
        bench.longhorn.settings.policy = *policy;
        assert!(bench.longhorn.protects("n1"), "without a cordon it always stays");
        bench.pass(90, CORDONED);
        assert_eq!(bench.longhorn.protects("n1"), *stays, "{policy:?} {replicas:?} {claim:?}");
    }
}

#[test]
fn detached_volume_is_attached_to_evict_its_last_replica() {
    let mut bench = Bench::new(&["n1", "n2"], None);
    bench.longhorn.settings.policy = DrainPolicy::BlockForEvictionIfLast;
    bench.longhorn.volumes.get_mut("data").expect("the volume").fail_all_but("n1", bench.now);
    assert_eq!(bench.until(CORDONED, |bench| bench.volume().engine_node() == Some("n1")), STEP + 21);
    bench.until(CORDONED, |bench| bench.volume().attachment == Attachment::Detached);
    assert!(bench.volume().is_fully_replicated() && !bench.longhorn.protects("n1"));
}

#[test]
fn uncordon_during_an_eviction_leaves_a_surplus_replica() {
    let mut bench = Bench::new(&["n1", "n2"], Some("n2"));
    bench.longhorn.settings.policy = DrainPolicy::BlockForEviction;
    bench.pass(6, CORDONED);
    assert_eq!((bench.pass(300, HEALTHY), bench.volume().replicas.healthy().count()), ("healthy", 3));
}

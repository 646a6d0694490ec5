//! Tests of the Longhorn model.

use super::*;

const HEALTHY: Member = Member { ready: true, cordoned: false, manager: Manager::Running };
const CORDONED: Member = Member { cordoned: true, ..HEALTHY };
const DOWN: Member = Member { ready: false, cordoned: false, manager: Manager::Down };

/// One volume on three nodes, with n1 under maintenance.
struct Bench {
    longhorn: Longhorn,
    now: Timestamp,
    claim: Option<&'static str>,
}

impl Bench {
    fn new(policy: DrainPolicy, replicas: &[&str], claim: Option<&'static str>) -> Self {
        let now = Timestamp::UNIX_EPOCH;
        let volumes = [("data".to_owned(), Volume::on(replicas, now))].into();
        let mut bench =
            Self { longhorn: Longhorn::new(Settings { policy, ..Settings::default() }, volumes), now, claim };
        bench.pass(5, HEALTHY);
        bench
    }

    /// Reconciles once per second and returns the final robustness.
    fn pass(&mut self, seconds: u32, n1: Member) -> &'static str {
        for _ in 0..seconds {
            self.now += SignedDuration::from_secs(1);
            let members = [("n1", n1), ("n2", HEALTHY), ("n3", HEALTHY)].map(|(name, one)| (name.to_owned(), one));
            let claims = self.claim.map(|node| ("data", node)).into_iter().collect();
            self.longhorn.advance(members.into(), &claims, self.now);
        }
        self.volume().robustness(&self.longhorn.members)
    }

    fn volume(&self) -> &Volume {
        &self.longhorn.volumes["data"]
    }
}

#[test]
fn nothing_is_rebuilt_onto_a_cordoned_node() {
    let mut bench = Bench::new(DrainPolicy::BlockIfLast, &["n1", "n2", "n3"], Some("n2"));
    assert_eq!(bench.pass(30, DOWN), "degraded");
    assert_eq!((bench.pass(500, CORDONED), bench.volume().unschedulable), ("degraded", false));
    assert_eq!((bench.pass(100, CORDONED), bench.volume().unschedulable), ("degraded", true));
    assert_eq!((bench.pass(4, HEALTHY), bench.pass(1, HEALTHY)), ("degraded", "healthy"));
}

#[test]
fn new_replica_is_created_after_the_replenishment_wait() {
    let mut bench = Bench::new(DrainPolicy::BlockIfLast, &["n1", "n2"], Some("n2"));
    assert_eq!((bench.pass(600, DOWN), bench.volume().has_replica_on("n3")), ("degraded", false));
    assert_eq!((bench.pass(1, DOWN), bench.volume().has_replica_on("n3")), ("degraded", true));
    assert_eq!((bench.pass(5, DOWN), bench.volume().has_replica_on("n1")), ("healthy", false));
}

#[test]
fn losing_the_last_replica_faults_the_volume_until_the_node_returns() {
    let mut bench = Bench::new(DrainPolicy::BlockIfLast, &["n1"], Some("n2"));
    assert_eq!((bench.pass(900, DOWN), bench.volume().engine()), ("faulted", None));
    assert_eq!((bench.pass(3, HEALTHY), bench.volume().attached_to()), ("healthy", Some("n2")));
}

#[test]
fn a_detached_volume_does_not_notice_a_reboot() {
    let mut bench = Bench::new(DrainPolicy::BlockIfLast, &["n1", "n2"], None);
    assert_eq!((bench.pass(900, DOWN), bench.volume().is_fully_replicated()), ("unknown", true));
}

#[test]
fn drain_policy_controls_the_budget_of_a_cordoned_node() {
    use DrainPolicy::{AllowIfStopped, AlwaysAllow, BlockForEviction, BlockIfLast};
    let rows: &[(DrainPolicy, &[&str], Option<&str>, bool)] = &[
        (BlockIfLast, &["n1", "n2"], Some("n2"), false),
        (BlockIfLast, &["n1", "n2"], Some("n1"), true),
        (BlockIfLast, &["n1"], None, true),
        (AllowIfStopped, &["n1"], None, false),
        (AllowIfStopped, &["n1"], Some("n2"), true),
        (AlwaysAllow, &["n1"], Some("n2"), false),
        (AlwaysAllow, &["n2"], Some("n1"), true),
        (BlockForEviction, &["n1", "n2"], Some("n2"), false),
        (BlockForEviction, &["n1", "n2", "n3"], Some("n2"), true),
    ];
    for (policy, replicas, claim, stays) in rows {
        let mut bench = Bench::new(*policy, replicas, *claim);
        assert!(bench.longhorn.protects("n1"), "without a cordon it always stays");
        bench.pass(20, CORDONED);
        assert_eq!(bench.longhorn.protects("n1"), *stays, "{policy:?} {replicas:?} {claim:?}");
    }
}

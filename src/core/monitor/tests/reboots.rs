//! What a post-check says about the reboots that started it.

use super::*;
use crate::gates::testing::kured_daemon_set;

impl Leader {
    /// Installs a kured that does not ask maint, with its lock taken for a node this many seconds ago.
    fn kured(&mut self, lock: Option<(&str, i64)>) {
        let mut kured = kured_daemon_set();
        kured["spec"]["template"]["spec"]["containers"][0]["args"] = json!([]);
        if let Some((node, age)) = lock {
            let lock = json!({"nodeID": node, "created": ago(age), "TTL": 0}).to_string();
            kured["metadata"]["annotations"] = json!({"weave.works/kured-node-lock": lock});
        }
        *self.world.of(SourceId::DaemonSets) = vec![kured];
    }

    /// Adds a committed run on worker2 that ended without a verification.
    fn accepted_run(&mut self, before: &str, after: &str) {
        self.run("Succeeded", 900);
        let status = &mut self.world.of(SourceId::Maintenances)[0]["status"];
        (status["reboots"], status["committedAt"]) = (json!(true), json!(ago(999)));
        status["node"] = json!({"bootIdBefore": before, "bootIdAfter": after});
    }
}

#[test]
fn kured_is_named_only_with_evidence_and_a_run_is_not_outside_maint() {
    const BY_KURED: &str = "kured rebooted worker2 outside maint";
    const OUTSIDE: &str = "worker2 rebooted outside maint";
    const UNVERIFIED: &str = "worker2 booted and no run verified it";
    #[rustfmt::skip]
    let rows: [(&str, fn(&mut Leader), &str); 10] = [
        ("kured is installed", |l| l.kured(None), OUTSIDE),
        ("it holds its lock", |l| l.kured(Some(("worker2", 90))), BY_KURED),
        ("it released the lock since the last poll", |l| { l.kured(Some(("worker2", 90))); l.poll(); l.kured(None) }, BY_KURED),
        ("it gave up earlier", |l| { l.kured(Some(("worker2", 90))); l.poll(); l.kured(None); l.poll(); }, OUTSIDE),
        ("for another node", |l| l.kured(Some(("worker3", 90))), OUTSIDE),
        ("for an earlier reboot", |l| l.kured(Some(("worker2", 9_999))), OUTSIDE),
        ("one of two", |l| { l.kured(Some(("worker2", 90))); l.boots("worker3") }, "worker2, worker3 rebooted outside maint, worker2 by kured"),
        ("a run was accepted", |l| { l.kured(Some(("worker2", 90))); l.accepted_run("boot-worker2", "boot-at-0") }, UNVERIFIED),
        ("before its node returned", |l| l.accepted_run("boot-worker2", ""), UNVERIFIED),
        ("the run of an earlier boot", |l| l.accepted_run("old", "boot-worker2"), OUTSIDE),
    ];
    for (row, before, cause) in rows {
        let mut leader = Leader::new();
        before(&mut leader);
        leader.boots("worker2");
        leader.poll();
        assert_eq!(leader.cause(), cause, "{row}");
    }
}

#[test]
fn the_notification_names_a_reboot_of_an_earlier_round() {
    let mut leader = Leader::new();
    leader.kured(Some(("worker2", 90)));
    leader.boots("worker2");
    leader.poll_times(2, SERVER_DOWN);
    leader.kured(None);
    leader.memory.kured_locks = MonitorState::default().kured_locks;
    assert_eq!(leader.poll_times(4, HEALTHY), "rrrc");
    let [text] = leader.notifications()[..] else { panic!("{:?}", leader.notifications()) };
    let start = "post-check passed; kured rebooted worker2 outside maint\n\
                 - trigger: kured rebooted worker2 outside maint; API server worker2 came back\n";
    assert!(text.starts_with(start) && text.ends_with("reboots a node; see:\nmaint doctor"), "{text}");
    assert!(text.contains("working paths from API servers to kubelets: 9/9"), "{text}");
}

#[test]
fn a_failover_is_named_although_the_node_has_lost_its_pods() {
    for (is_drained, is_named) in [(false, true), (true, false)] {
        let mut leader = Leader::new();
        let record = json!({"at": ago(3_600), "boots": {"worker2": "boot-worker2"}, "workloads": {}}).to_string();
        let state = json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": {"working": record}});
        leader.world.of(SourceId::ConfigMaps).push(state);
        leader.world.of(SourceId::CnpgClusters).push(json!({"metadata": {"name": "db", "namespace": "shop"},
            "spec": {"instances": 2}, "status": {"currentPrimary": "db-1", "currentPrimaryTimestamp": ago(500)}}));
        leader.node("worker2")["spec"]["unschedulable"] = json!(is_drained);
        leader.boots("worker2");
        leader.poll_times(2, HEALTHY);

        leader.node("worker2")["spec"]["unschedulable"] = json!(false);
        leader.poll_times(4, HEALTHY);
        let notified = leader.notifications().concat();
        assert_eq!(notified.contains("database shop/db changed its primary"), is_named, "{notified}");
    }
}

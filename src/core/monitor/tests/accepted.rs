//! An acceptance holds for the objects that it names until they recover.

use super::*;
use crate::facts::accepted::boot_accepted_at;

impl Leader {
    /// Creates or changes a DaemonSet of three pods.
    fn set_agent(&mut self, name: &str, ready: i64) {
        let sets = self.world.of(SourceId::DaemonSets);
        sets.retain(|set| set["metadata"]["name"] != name);
        sets.push(json!({"metadata": {"name": name, "namespace": "home"},
            "spec": {"selector": {"matchLabels": {"app": name}}, "template": {"spec": {"containers": []}}},
            "status": {"desiredNumberScheduled": 3, "numberReady": ready, "observedGeneration": 1}}));
    }

    /// Polls until a post-check has its result, and stores the accepted faults. Returns the last verdict.
    fn finish_check(&mut self) -> String {
        for _ in 0..6 {
            if let Some(record) = self.poll().state.get(names::STATE_ACCEPTED_KEY) {
                let state =
                    json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": {"accepted": record}});
                *self.world.of(SourceId::ConfigMaps) = vec![state];
            }
        }
        self.reports.last().unwrap().status.as_ref().unwrap().verdict.clone()
    }

    fn accept(&mut self) {
        let report = self.reports.last_mut().unwrap();
        report.spec.accepted = Some(Acceptance { by: "ops".into(), round: report.round(), ..Acceptance::default() });
    }
}

fn with_broken_agent() -> Leader {
    let mut leader = Leader::new();
    leader.set_agent("sensor", 2);
    leader.boots("worker2");
    leader
}

#[test]
fn it_holds_across_restarts_until_the_daemon_set_recovers() {
    let mut leader = with_broken_agent();
    assert_eq!(leader.finish_check(), "blocked");
    leader.accept();
    assert_eq!(leader.finish_check(), "clear");
    assert_eq!(leader.verified_nodes(), ["worker2"]);
    let passed = leader.notifications().pop().unwrap();
    assert!(passed.starts_with("post-check passed, except for DaemonSet home/sensor (accepted)"), "{passed}");

    leader.memory = MonitorState::default();
    leader.boots("worker3");
    assert_eq!((leader.finish_check().as_str(), leader.reports.len()), ("clear", 2));

    leader.set_agent("sensor", 3);
    leader.finish_check();
    leader.set_agent("sensor", 2);
    leader.boots("worker1");
    leader.poll_times(3, HEALTHY);
    let failed = &leader.reports.last().unwrap().status.as_ref().unwrap().message;
    assert!(failed.contains("failed: daemon-sets (DaemonSetPodNotReady)"), "{failed}");
}

#[test]
fn it_covers_no_fault_that_the_report_did_not_show() {
    let mut leader = with_broken_agent();
    leader.finish_check();
    leader.accept();
    leader.set_agent("ingress", 2);

    assert_eq!((leader.finish_check().as_str(), leader.control()), ("blocked", Status::Block));
    let failed = leader.notifications().pop().unwrap();
    assert!(failed.contains("home/ingress"), "{failed}");
    assert!(leader.notifications()[1].starts_with("post-check was accepted"), "{:?}", leader.notifications());
    assert!(leader.verified_nodes().is_empty());
}

#[test]
fn that_of_a_run_holds_in_the_post_check() {
    for (object, verdict) in [("DaemonSet home/sensor", "clear"), ("DaemonSet home/other", "blocked")] {
        let mut leader = with_broken_agent();
        leader.run("Succeeded", 900);
        leader.world.of(SourceId::Maintenances)[0]["status"]["acceptedFaults"] = json!({"source": "r", "by": "ops",
            "at": ago(900), "faults": [{"reason": "DaemonSetPodNotReady", "object": object}]});
        assert_eq!(leader.finish_check(), verdict, "{object}");
    }
}

#[test]
fn a_boot_with_an_accepted_path_is_not_verified_but_has_an_uptime() {
    let mut leader = Leader::new();
    leader.mutate = BROKEN_PATH;
    leader.boots("worker2");
    leader.finish_check();
    leader.accept();
    assert_eq!((leader.finish_check().as_str(), leader.control()), ("blocked", Status::Warn));

    let case = leader.world.case();
    let accepted = boot_accepted_at(&case.facts, &case.settings, case.facts.nodes.named("worker2").unwrap());
    assert_eq!(accepted, Some(now() + SignedDuration::from_secs(6)));
}

#[test]
fn another_lost_pod_is_new_unless_the_daemon_set_is_an_application() {
    for (namespace, verdict) in [("home", "clear"), ("kube-system", "blocked")] {
        let mut leader = with_broken_agent();
        leader.world.named(SourceId::DaemonSets, "sensor")["metadata"]["namespace"] = json!(namespace);
        let mut pod = crate::testing::pod("sensor-a");
        pod["metadata"]["namespace"] = json!(namespace);
        pod["metadata"]["ownerReferences"] = json!([{"kind": "DaemonSet", "name": "sensor", "controller": true}]);
        leader.world.of(SourceId::WorkloadPods).push(pod);
        leader.finish_check();
        leader.accept();
        assert_eq!(leader.finish_check(), "clear", "{namespace}");

        leader.world.named(SourceId::DaemonSets, "sensor")["status"]["numberReady"] = json!(1);
        leader.boots("worker3");
        assert_eq!(leader.finish_check(), verdict, "{namespace}");
    }
}

//! A failure calls at once while another call is open, and an old kernel calls once.

use super::*;

impl Leader {
    /// A leader whose post-check has failed for another reason than a node or a volume.
    fn with_open_call() -> Self {
        let mut leader = Self::new();
        leader.boots("worker2");
        assert!(leader.poll_times(6, BROKEN_PATH).ends_with('b'));
        leader
    }

    fn set_ready(&mut self, name: &str, status: &str) {
        let since = ago(-self.seconds);
        let conditions = self.node(name)["status"]["conditions"].as_array_mut().unwrap();
        let ready = conditions.iter_mut().find(|condition| condition["type"] == "Ready").unwrap();
        (ready["status"], ready["lastTransitionTime"]) = (json!(status), json!(since));
    }

    /// The headlines of the notifications of a kind, after two polls at a later time.
    fn after(&mut self, seconds: i64, kind: &str) -> Vec<String> {
        self.seconds += seconds;
        self.poll();
        self.poll();

        let entries = self.reports.iter().flat_map(|report| &report.status).flat_map(|status| &status.outbox);
        entries.filter(|entry| entry.kind == kind).map(|entry| entry.content.clone().unwrap().headline).collect()
    }
}

#[test]
fn a_node_that_dies_during_a_call_is_told_once_after_five_minutes() {
    const DOWN: &str = "worker3 is down, so reboots wait";
    let mut leader = Leader::with_open_call();
    leader.set_ready("worker3", "Unknown");
    assert_eq!(leader.after(280, "incident"), [""; 0]);
    assert_eq!(leader.after(20, "incident"), [DOWN]);

    leader.memory = MonitorState::default();
    assert_eq!(leader.after(600, "incident"), [DOWN], "the next leader does not repeat it");

    leader.set_ready("worker3", "True");
    assert_eq!(leader.after(0, "incident"), [DOWN, "resolved: worker3 is Ready again"]);
}

#[test]
fn without_a_call_a_dead_node_is_no_incident_even_during_a_halt() {
    let halt = json!({"by": "ops", "reason": "NAS", "since": ago(60)}).to_string();
    for data in [json!({}), json!({"halt": halt})] {
        let mut leader = Leader::new();
        leader.set_control(&data);
        leader.poll();
        leader.set_ready("worker3", "Unknown");
        assert_eq!(leader.after(3_600, "incident"), [""; 0], "{data}");
    }
}

#[test]
fn an_old_kernel_calls_once_and_a_new_one_ends_that() {
    const OLD: &str = "worker2 has had no new kernel for 90 days";
    let mut leader = Leader::new();
    for name in NODES {
        leader.node(name)["metadata"]["creationTimestamp"] = json!(ago(400 * 86_400));
    }
    let kernel = leader.node("worker2")["status"]["nodeInfo"]["kernelVersion"].clone();
    let record = json!({"worker2": {"version": kernel, "since": ago(90 * 86_400 - 100)}}).to_string();
    *leader.world.of(SourceId::ConfigMaps) =
        vec![json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": {"kernels": record}})];

    assert_eq!(leader.after(0, "kernel"), [""; 0]);
    assert_eq!(leader.after(100, "kernel"), [OLD]);
    assert_eq!(leader.after(10 * 86_400, "kernel"), [OLD]);

    leader.node("worker2")["status"]["nodeInfo"]["kernelVersion"] = json!("7.0.0");
    assert_eq!(leader.after(0, "kernel"), [OLD, "resolved: no node has had the same kernel for 90 days"]);
}

#[test]
fn a_node_that_an_open_alert_names_is_news_when_it_fails_again() {
    let mut leader = Leader::new();
    leader.boots("worker2");
    leader.set_ready("worker3", "Unknown");
    assert!(leader.poll_times(6, BROKEN_PATH).ends_with('b'));
    assert_eq!(leader.after(600, "incident"), [""; 0], "the post-check's alert names it");

    leader.set_ready("worker3", "True");
    leader.after(60, "incident");
    leader.set_ready("worker3", "Unknown");
    assert_eq!(leader.after(300, "incident"), ["worker3 is down, so reboots wait"]);
}

#[test]
fn a_kured_that_would_not_drain_calls_until_it_queries_maint() {
    const ALERT: &str = "kured can reboot nodes without draining them";
    let (mut leader, mut kured) = (Leader::new(), crate::gates::testing::prelude::kured_daemon_set());
    let selector = json!(crate::kured::drain_selector_argument());
    let connected = kured["spec"]["template"]["spec"]["containers"][0]["args"].clone();

    kured["spec"]["template"]["spec"]["containers"][0]["args"] = json!([selector]);
    leader.world.set(SourceId::DaemonSets, &[kured.clone()]);
    assert_eq!(leader.after(0, "kured"), [ALERT]);
    assert_eq!(leader.after(60, "kured"), [ALERT]);

    let args: Vec<_> = connected.as_array().unwrap().iter().chain([&selector]).collect();
    kured["spec"]["template"]["spec"]["containers"][0]["args"] = json!(args);
    leader.world.set(SourceId::DaemonSets, &[kured]);
    assert_eq!(leader.after(0, "kured"), [ALERT, "resolved: kured no longer reboots nodes without a drain"]);
}

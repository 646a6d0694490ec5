//! Tests of the monitor on sequences of cluster observations. `maint-nights` simulates full power cycles.

mod accepted;
mod breaker;
mod canaries;
mod conditions;
mod dns;
mod hosts;
mod incidents;
mod overdue;
mod reboots;
mod shutdown;
mod warnings;

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::*;
use crate::api::v1alpha1::open_entries;
use crate::api::{Acceptance, Moment, Status, Verdict};
use crate::facts::{FailureKind, Observation};
use crate::gates::spec_of;
use crate::gates::testing::{Case, NODES, World, ago, api_servers, node, node_lease, now, valid};
use crate::matrix::{PathVerdict, Readiness};
use crate::testing::make_worker;

/// A leader with a fake API that accepts every write. The facts are always as of [`now`], and polls are one second
/// apart.
struct Leader {
    world: World,
    mutate: fn(&mut Case),
    reports: Vec<MaintenanceReport>,
    memory: MonitorState,
    seconds: i64,
}

impl Leader {
    /// The leader of a cluster whose boots are all verified.
    fn new() -> Self {
        let mut world = World::healthy();
        for name in NODES {
            let proof = json!({"bootID": format!("boot-{name}"), "at": ago(9_000)}).to_string();
            world.named(SourceId::Nodes, name)["metadata"]["annotations"] = json!({"maint.dev/proven": proof});
        }
        Self { world, mutate: |_| {}, reports: Vec::new(), memory: MonitorState::default(), seconds: 0 }
    }

    fn node(&mut self, name: &str) -> &mut Value {
        self.world.named(SourceId::Nodes, name)
    }

    fn boots(&mut self, name: &str) {
        self.node(name)["status"]["nodeInfo"]["bootID"] = json!(format!("boot-at-{}", self.seconds));
    }

    fn joins(&mut self, name: &str) {
        let mut worker = node(name);
        make_worker(&mut worker);
        worker["metadata"]["annotations"] = json!({});
        self.world.of(SourceId::Nodes).push(worker);
        self.world.of(SourceId::Leases).push(node_lease(name, 1));
    }

    fn run(&mut self, phase: &str, seconds_ago: i64) {
        *self.world.of(SourceId::Maintenances) =
            vec![json!({"metadata": {"name": "r"}, "spec": {"nodeName": "worker2"},
            "status": {"phase": phase, "stepStartedAt": ago(seconds_ago - self.seconds)}})];
    }

    fn poll(&mut self) -> Step {
        let mut case = self.world.case();
        let Settings { run, monitor, .. } = &mut case.settings;
        (run.settle_for_seconds, run.sweeps, run.sweep_interval_seconds) = (2, 2, 1);
        (monitor.post_check_timeout_seconds, monitor.sweep_seconds) = (2, 3);
        case.facts.action_pods = valid(self.world.of(SourceId::ActionPods));
        (self.mutate)(&mut case);
        let now = now() + SignedDuration::from_secs(self.seconds);
        let input = Input { facts: &case.facts, reports: &self.reports, settings: &case.settings, term: 1, now };
        let (step, memory) = self.memory.step(&input);
        (self.memory, self.seconds) = (memory, self.seconds + 1);
        for (mut report, status) in step.reports.clone() {
            (report.metadata.uid, report.status) = (Some("uid".to_owned()), Some(status));
            report.metadata.creation_timestamp.get_or_insert(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(now));
            self.reports.retain(|other| other.metadata.name != report.metadata.name);
            self.reports.push(report);
        }
        step
    }

    /// Polls `count` times and returns the last report's verdict after each poll: `-` for none, `r` for running,
    /// otherwise its first letter.
    fn poll_times(&mut self, count: usize, mutate: fn(&mut Case)) -> String {
        self.mutate = mutate;
        let after_poll = |_| {
            self.poll();
            self.reports.last().map_or("-", |report| verdict_of(report).map_or("r", |verdict| &verdict.as_str()[..1]))
        };
        (0..count).map(after_poll).collect()
    }

    fn notifications(&self) -> Vec<&str> {
        self.reports
            .iter()
            .flat_map(|report| &report.status)
            .flat_map(|report| &report.outbox)
            .map(|report| report.text.as_str())
            .collect()
    }

    /// The severities of the notifications that are not resolved.
    fn open(&self) -> Vec<&str> {
        let statuses = self.reports.iter().flat_map(|report| &report.status);
        statuses.flat_map(|status| open_entries(&status.outbox)).map(|entry| entry.severity.as_str()).collect()
    }

    fn set_control(&mut self, data: &Value) {
        let namespace = Settings::default().namespace;
        *self.world.of(SourceId::ConfigMaps) =
            vec![json!({"metadata": {"name": "maint-control", "namespace": namespace}, "data": data})];
    }

    fn cause(&self) -> &str {
        self.reports.first().and_then(|report| report.status.as_ref()?.check.as_ref()).map_or("", |check| &check.cause)
    }

    fn verified_nodes(&mut self) -> Vec<String> {
        self.poll().verified_boots.into_iter().map(|proof| proof.node).collect()
    }

    fn control(&mut self) -> Status {
        let mut report = serde_json::to_value(&self.reports[0]).expect("JSON");
        report["metadata"]["creationTimestamp"] = json!(ago(0));
        let mut case = self.world.case();
        (case.moment, case.facts.maintenance_reports) = (Moment::Start, valid(&[report]));
        case.evaluate(spec_of(GateId::Control).expect("a gate")).status
    }
}

const HEALTHY: fn(&mut Case) = |_| {};
const BROKEN_PATH: fn(&mut Case) = |case| path(case, 1, PathVerdict::Broken);
const UNKNOWN_PATH: fn(&mut Case) = |case| path(case, 1, PathVerdict::Unknown);
const SERVER_DOWN: fn(&mut Case) = |case| {
    let away = Readiness::Unreachable { detail: "refused".into() };
    case.facts.api_servers = api_servers(&[Readiness::Ready, away, Readiness::Ready]);
};

/// Cell 1 is worker1 -> worker2.
fn path(case: &mut Case, index: usize, verdict: PathVerdict) {
    if let Observation::Known { value, .. } = &mut case.facts.matrix {
        value.paths[index].verdict = verdict;
    }
}

#[test]
fn post_check_triggers() {
    #[rustfmt::skip]
    let rows: [(&str, fn(&mut Leader), &str); 18] = [
        ("nothing happened", |_| {}, ""),
        ("a boot", |l| l.boots("worker2"), "worker2 rebooted outside maint"),
        ("power-on", |l| for name in NODES { l.boots(name) }, "every node booted"),
        ("the first day", |l| for name in NODES { l.node(name)["metadata"]["annotations"] = json!({}) }, "no node had been verified before"),
        ("a new worker", |l| l.joins("w4"), "first check of w4"),
        ("an ignored node", |l| { l.joins("w4"); l.mutate = |c| c.settings.limits.ignore_nodes = vec!["w4".into()] }, ""),
        ("switched off", |l| { l.boots("worker2"); l.mutate = |c| c.settings.monitor.post_check = false }, ""),
        ("a run has the node", |l| { l.boots("worker2"); l.run("Held", 900) }, ""),
        ("the run is about to mark it verified", |l| { l.boots("worker2"); l.run("Succeeded", 1) }, ""),
        ("a boot long after a run", |l| { l.boots("worker2"); l.run("Succeeded", 900) }, "worker2 rebooted outside maint"),
        ("Maintenances cannot be read", |l| { l.boots("worker2"); l.mutate = |c| {
            c.facts.maintenances = Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() };
        } }, ""),
        ("an API server is down", |l| drop(l.poll_times(2, SERVER_DOWN)), ""),
        ("one slow response", |l| { l.poll_times(1, SERVER_DOWN); l.mutate = HEALTHY }, ""),
        ("two requests are lost", |l| { l.poll(); for _ in 0..2 { l.memory.record_failed_poll(Some(now())); } }, ""),
        ("the only server restarts", |l| {
            l.poll_times(1, |c| c.facts.api_servers = api_servers(&[Readiness::Ready]));
            for _ in 0..2 { l.memory.record_failed_poll(Some(now())); }
        }, "API server worker1 came back"),
        ("and back", |l| { l.poll_times(2, SERVER_DOWN); l.mutate = HEALTHY }, "API server worker2 came back"),
        ("by a run", |l| { l.run("Returning", 0); l.poll_times(2, SERVER_DOWN); l.poll_times(1, HEALTHY); l.run("Succeeded", 0) }, ""),
        ("during one that failed", |l| { l.run("Draining", 0); l.poll_times(2, SERVER_DOWN); l.poll_times(1, HEALTHY); l.run("Failed", 0) },
            "API server worker2 came back"),
    ];
    for (row, happens, cause) in rows {
        let mut leader = Leader::new();
        happens(&mut leader);
        leader.poll();
        assert_eq!(leader.cause(), cause, "{row}");
    }
}

#[test]
fn passes_and_verifies_only_after_a_continuous_healthy_period() {
    let mut leader = Leader::new();
    leader.boots("worker2");
    assert_eq!(
        leader.poll_times(3, HEALTHY) + &leader.poll_times(1, UNKNOWN_PATH) + &leader.poll_times(2, BROKEN_PATH),
        "rrrubb"
    );
    assert_eq!(leader.poll().reports, [], "an unchanged report is not written");
    assert_eq!(leader.poll_times(2, HEALTHY), "bb");
    leader.memory.record_failed_poll(None);
    assert_eq!(leader.poll_times(2, HEALTHY), "bb");
    assert!(leader.verified_nodes().is_empty(), "the verdict is written first");
    assert_eq!(leader.verified_nodes(), ["worker2"]);
    leader.boots("worker2");
    assert!(leader.verified_nodes().is_empty(), "a later boot is not verified");
}

#[test]
fn another_boot_restarts_verification_without_delaying_the_notification() {
    let mut leader = Leader::new();
    leader.boots("worker2");
    assert_eq!(leader.poll_times(3, HEALTHY), "rrr");
    leader.boots("worker3");
    assert_eq!(leader.poll_times(2, BROKEN_PATH) + &leader.poll_times(3, HEALTHY), "rbbbc");
    assert_eq!(leader.verified_nodes(), ["worker2", "worker3"]);
    assert_eq!((leader.reports.len(), leader.notifications().len()), (1, 2), "{:?}", leader.notifications());
    leader.node("worker2")["metadata"]["annotations"]["maint.dev/hold"] = json!(r#"{"by":"ops","reason":"disk"}"#);
    assert_eq!(leader.verified_nodes(), ["worker3"], "a node on hold is not written");
}

#[test]
fn post_check_does_not_fail_while_a_run_is_in_flight() {
    let mut leader = Leader::new();
    leader.boots("worker3");
    leader.run("Returning", 0);
    assert_eq!(leader.poll_times(4, BROKEN_PATH), "rrrr");
    leader.run("Held", 0);
    assert_eq!(leader.poll_times(1, BROKEN_PATH), "b");
}

#[test]
fn joining_worker_is_verified_silently_and_regardless_of_max_unavailable() {
    let mut leader = Leader::new();
    leader.joins("w4");
    // The matrix has no column for the new node.
    assert_eq!(leader.poll_times(2, |case| case.settings.limits.max_unavailable = 5), "rr");
    assert_eq!(leader.control(), Status::Warn);
    leader.joins("w5");
    let gate_off: fn(&mut Case) =
        |case| case.settings.gates = [(GateId::KubeletReachability, crate::api::Policy::Off)].into();
    assert_eq!(leader.poll_times(3, gate_off), "rrc");
    assert_eq!(
        (leader.verified_nodes(), leader.notifications().len(), leader.reports.len()),
        (vec!["w4".to_owned()], 0, 2)
    );
}

#[test]
fn the_first_post_check_blocks_only_after_a_recent_boot_or_a_failure() {
    let installed = |worker2_ready_for: i64| {
        let mut leader = Leader::new();
        for name in NODES {
            let since = ago(if name == "worker2" { worker2_ready_for } else { 9_000 });
            leader.node(name)["metadata"]["annotations"] = json!({});
            let conditions = leader.node(name)["status"]["conditions"].as_array_mut().expect("conditions");
            for condition in conditions {
                condition["lastTransitionTime"] = json!(since);
            }
        }
        leader
    };

    let mut leader = installed(9_000);
    assert_eq!((leader.poll_times(2, HEALTHY).as_str(), leader.control()), ("rr", Status::Warn));
    assert_eq!((leader.poll_times(2, HEALTHY).as_str(), leader.verified_nodes().len()), ("rc", 3));

    let mut leader = installed(1);
    assert_eq!((leader.poll_times(3, HEALTHY).as_str(), leader.control()), ("rrr", Status::Block));

    let mut leader = installed(9_000);
    assert_eq!((leader.poll_times(3, BROKEN_PATH).as_str(), leader.control()), ("rrb", Status::Block));

    let mut leader = installed(9_000);
    leader.poll();
    leader.boots("worker2");
    assert_eq!((leader.poll_times(1, HEALTHY).as_str(), leader.control()), ("r", Status::Block));
}

#[test]
fn acceptance_of_a_broken_path_covers_only_the_current_round() {
    let mut leader = Leader::new();
    leader.boots("worker2");
    assert_eq!((leader.poll_times(1, BROKEN_PATH).as_str(), leader.control()), ("r", Status::Block));
    assert_eq!((leader.poll_times(2, BROKEN_PATH).as_str(), leader.control()), ("rb", Status::Block));
    let status = leader.reports[0].status.as_ref().unwrap();
    assert!(status.message.starts_with("post-check (worker2 rebooted"), "{status:?}");
    assert!(!status.check.as_ref().unwrap().routine);
    leader.reports[0].spec.accepted = Some(Acceptance { by: "ops".into(), round: 1, ..Acceptance::default() });
    assert_eq!((leader.control(), leader.verified_nodes().len()), (Status::Warn, 0));
    leader.boots("worker3");
    assert_eq!(
        (leader.poll_times(3, BROKEN_PATH).as_str(), leader.control(), leader.notifications().len()),
        ("rrb", Status::Block, 3)
    );
    assert!(leader.notifications()[1].starts_with("post-check was accepted\n- accepted by ops (self-reported name)"));
}

#[test]
fn path_is_reported_once_when_broken_and_once_when_recovered() {
    let mut leader = Leader::new();
    assert_eq!(leader.poll_times(1, BROKEN_PATH) + &leader.poll_times(3, HEALTHY), "----", "one sweep is not reported");
    assert_eq!(leader.poll_times(5, BROKEN_PATH), "-bbbb");
    leader.memory = MonitorState::default();
    assert_eq!(
        leader.poll_times(2, BROKEN_PATH) + &leader.poll_times(5, UNKNOWN_PATH),
        "bbbbbbb",
        "unknown does not count as recovered"
    );
    assert_eq!(leader.poll_times(3, HEALTHY), "bcc");
    let [broke, healed] = leader.notifications()[..] else { panic!("{:?}", leader.notifications()) };
    assert!(broke.contains("worker1 cannot open a connection to the kubelet on worker2"), "{broke}");
    assert!(healed.contains("recovered: worker1 -> worker2"), "{healed}");
}

#[test]
fn post_check_that_passes_resolves_the_paths_that_it_has_verified() {
    const RARE_SWEEPS: fn(&mut Case) = |case| case.settings.monitor.sweep_seconds = 300;
    let sweep_after_a_boot_of = |name: &str, later: fn(&mut Case)| {
        let mut leader = Leader::new();
        make_worker(leader.node("worker2"));
        make_worker(leader.node("worker3"));
        let broken = leader.poll_times(2, |case| {
            RARE_SWEEPS(case);
            BROKEN_PATH(case);
        });
        assert_eq!(broken, "-b");

        leader.boots(name);
        leader.poll_times(4, later);
        assert_eq!(open(&leader.reports, ReportKind::PostCheck), None);
        open(&leader.reports, ReportKind::Sweep).and_then(verdict_of)
    };

    assert_eq!(sweep_after_a_boot_of("worker2", RARE_SWEEPS), None);
    assert_eq!(sweep_after_a_boot_of("worker3", RARE_SWEEPS), Some(Verdict::Blocked), "worker2 was not checked");
    let only_warned: fn(&mut Case) = |case| {
        RARE_SWEEPS(case);
        BROKEN_PATH(case);
        case.settings.gates = [(GateId::KubeletReachability, crate::api::Policy::Warn)].into();
    };
    assert_eq!(sweep_after_a_boot_of("worker2", only_warned), Some(Verdict::Blocked));
}

#[test]
fn second_path_is_reported_and_a_down_node_recovers_none() {
    let mut leader = Leader::new();
    leader.poll_times(2, BROKEN_PATH);
    let both: fn(&mut Case) = |case| (1..=2).for_each(|index| path(case, index, PathVerdict::Broken));
    leader.poll_times(4, both);
    assert_eq!(leader.notifications().len(), 2);
    leader.node("worker2")["status"]["conditions"] = json!([{"type": "Ready", "status": "Unknown"}]);
    assert_eq!(leader.poll_times(6, BROKEN_PATH), "bbbbbb");
    leader.poll_times(4, both);
    assert_eq!(leader.notifications().len(), 3, "the second path had recovered and is reported again");
}

#[test]
fn failed_post_check_suppresses_only_the_paths_it_reported() {
    let mut leader = Leader::new();
    leader.boots("worker2");
    leader.poll_times(8, BROKEN_PATH);
    assert_eq!(leader.notifications().len(), 1);
    leader.poll_times(5, |case| path(case, 2, PathVerdict::Broken));
    assert!(
        leader.notifications().iter().any(|text| text.contains("were Ready: worker1 -> worker3")),
        "{:?}",
        leader.notifications()
    );
}

#[test]
fn node_ignored_during_the_check_is_not_verified() {
    let mut leader = Leader::new();
    leader.joins("w4");
    assert_eq!(leader.poll_times(3, HEALTHY), "rru");
    assert_eq!(leader.poll_times(3, |case| case.settings.limits.ignore_nodes = vec!["w4".into()]), "uuc");
    assert_eq!((leader.verified_nodes().len(), leader.poll_times(1, HEALTHY).as_str()), (0, "r"));
}

#[test]
fn paths_of_a_run_are_not_reported() {
    for phase in ["Verifying", "Held"] {
        let mut leader = Leader::new();
        leader.run(phase, 0);
        assert_eq!(leader.poll_times(5, BROKEN_PATH), "-----", "{phase}");
    }
}

#[test]
fn oldest_clear_report_expires_after_its_notification() {
    let mut leader = Leader::new();
    leader.boots("worker2");
    assert_eq!(leader.poll_times(4, HEALTHY), "rrrc");
    leader.reports = vec![leader.reports[0].clone(); 21];
    assert_eq!(leader.poll().expired, None);
    leader.reports[0].status.as_mut().expect("a status").outbox[0].created_at = ago(90_000).as_str().into();
    assert_eq!(leader.poll().expired.as_ref(), leader.reports.first());
    leader.reports.pop();
    assert_eq!(leader.poll().expired, None);
}

#[test]
fn repeated_probe_result_does_not_count_as_stable() {
    fn by_log(case: &mut Case, requested: i64) {
        let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("known") };
        (value.probe, value.swept_at) = (crate::matrix::Probe::PodLog, now() + SignedDuration::from_secs(requested));
    }
    let mut leader = Leader::new();
    leader.boots("worker2");
    assert_eq!(leader.poll_times(6, |case| by_log(case, 1)) + &leader.poll_times(1, |case| by_log(case, 5)), "rrrrrrc");
}

#[test]
fn failed_post_check_is_repeated_until_it_passes() {
    const SOON: fn(&mut Case) = |case| {
        BROKEN_PATH(case);
        case.settings.monitor.reminder_seconds = 3;
    };
    let mut leader = Leader::new();
    leader.boots("worker2");
    assert_eq!((leader.poll_times(7, SOON).as_str(), leader.open()), ("rrbbbbb", vec!["critical"]));
    let [_, reminder] = leader.notifications()[..] else { panic!("{:?}", leader.notifications()) };
    assert!(
        reminder.starts_with(
            "post-check failed: kubelet-reachability; worker2 rebooted outside maint (reminder)\nAction needed"
        ),
        "{reminder}"
    );
    assert_eq!((leader.poll_times(3, HEALTHY).as_str(), leader.open().len()), ("bbc", 0));
}

#[test]
fn only_the_halt_of_an_uninstallation_does_not_say_how_to_continue() {
    for (by, has_advice) in [("anna", true), (crate::api::names::UNINSTALL_AUTHOR, false)] {
        let mut leader = Leader::new();
        leader.set_control(&json!({"halt": json!({"by": by, "reason": "x", "since": ago(60)}).to_string()}));
        leader.poll_times(2, HEALTHY);

        let [halted] = leader.notifications()[..] else { panic!("{:?}", leader.notifications()) };
        assert_eq!(halted.contains("maint unhalt"), has_advice, "{halted}");
    }
}

#[test]
fn halt_and_unhalt_are_announced_once_across_leaders() {
    let halt = json!({"by": "anna", "username": "ci", "reason": "disk swap", "since": ago(60)}).to_string();
    let unhalt = |seconds_ago| json!({"unhalt": json!({"by": "bert", "at": ago(seconds_ago)}).to_string()});
    let expired = json!({"by": "anna", "reason": "disk swap", "since": ago(60), "until": ago(1)}).to_string();
    let rows = [
        (unhalt(0), "bert (self-reported name) removed the halt"),
        (unhalt(600), "the halt was removed"),
        (json!({"halt": expired}), "the halt expired"),
    ];
    for (end, how) in rows {
        let mut leader = Leader::new();
        for (data, open) in [(json!({"halt": halt}), 1), (end, 0)] {
            leader.set_control(&data);
            leader.poll_times(2, HEALTHY);
            leader.memory = MonitorState::default();
            leader.poll_times(1, |case| case.facts.config_maps = Observation::NotQueried);
            leader.poll_times(1, HEALTHY);
            assert_eq!(leader.open().len(), open);
        }
        let [halted, resumed] = leader.notifications()[..] else { panic!("{:?}", leader.notifications()) };
        assert!(halted.starts_with("maintenance is halted\n- halted by ci (as anna): disk swap"), "{halted}");
        assert!(resumed.starts_with(&format!("maintenance is no longer halted\n- {how}\n")), "{resumed}");
    }
}

#[test]
fn halt_is_announced_after_a_crash_between_its_writes() {
    let mut leader = Leader::new();
    leader.set_control(&json!({"halt": "yes"}));
    leader.poll();
    leader.reports[0].status = None;
    leader.poll_times(2, HEALTHY);
    let [text] = leader.notifications()[..] else { panic!("{:?}", leader.notifications()) };
    assert!(text.contains("Action needed\n- the halt is not a valid halt document"), "{text}");
}

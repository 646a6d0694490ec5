//! The canaries outside runs, and what the post-check makes of their results.

use super::*;
use crate::api::SourceId::{CanaryPods, ConfigMaps, DnsPods};
use crate::api::after;
use crate::config::Mode;
use crate::post_check::{CheckEntry, examine};

/// The queries of 200 that are answered on a node, over UDP and TCP. `None` if its pod is refused.
type Answers = fn(&str) -> Option<(i64, i64)>;

const ALL: Answers = |_| Some((200, 200));
const NONE: Answers = |_| Some((0, 0));
const ONLY_UDP: Answers = |_| Some((200, 0));
const CUT_OFF: Answers = |node| Some(if node == "worker2" { (0, 0) } else { (200, 200) });

/// A leader whose writes take effect, and whose canaries end at once.
struct Site {
    leader: Leader,
    canaries: crate::monitor::canaries::Canaries,
    answers: Answers,
    mode: Mode,
    created: usize,
}

impl Site {
    fn new(mode: Mode, answers: Answers) -> Self {
        let mut leader = Leader::new();
        let map = |name| json!({"metadata": {"name": name, "namespace": "maint"}, "data": {}});
        *leader.world.of(ConfigMaps) = vec![map("maint-control"), map("maint-state")];

        let canaries = crate::monitor::canaries::Canaries::default();
        let mut site = Self { leader, canaries, answers, mode, created: 0 };
        site.wait(60);
        site
    }

    fn case(&mut self) -> Case {
        let mut case = self.leader.world.case();
        (case.settings.canary.enabled, case.settings.mode) = (true, self.mode);
        case.facts.canary_pods = valid(self.leader.world.of(CanaryPods));
        case
    }

    /// Polls every two seconds, and returns the distinct results of the check, starting with the one before the first poll.
    fn wait(&mut self, seconds: i64) -> String {
        let mut seen = vec![self.state()];
        for _ in 0..seconds / 2 {
            self.poll();
            seen.push(self.state());
        }
        seen.dedup();
        seen.join(" ")
    }

    fn poll(&mut self) {
        self.leader.seconds += 2;
        let (case, now) = (self.case(), after(now(), self.leader.seconds));
        let input = Input { facts: &case.facts, reports: &self.leader.reports, settings: &case.settings, term: 1, now };
        let effects = self.canaries.step(&input);

        if let Some(record) = effects.record {
            self.leader.world.named(ConfigMaps, "maint-state")["data"]["canaries"] = json!(json!(record).to_string());
        }
        let is_ended = |pod: &Value| effects.delete.iter().any(|one| pod["metadata"]["name"] == *one.name);
        self.leader.world.of(CanaryPods).retain(|pod| !is_ended(pod));
        for pod in &effects.create {
            self.create(pod);
        }
    }

    fn create(&mut self, pod: &NodePod) {
        let Some((udp, tcp)) = (self.answers)(&pod.node) else {
            return self.canaries.record_refusal(pod, "violates PodSecurity");
        };
        let counts = |answered| json!({"asked": 200, "answered": answered});
        let message = json!({"server": "10.43.0.10:53", "udp": counts(udp), "tcp": counts(tcp)}).to_string();
        let state = json!({"terminated": {"exitCode": if udp + tcp == 400 { 0 } else { 3 }, "message": message}});

        self.created += 1;
        self.leader.world.of(CanaryPods).push(json!({
            "metadata": {"name": pod.name, "namespace": names::CANARY},
            "status": {"containerStatuses": [{"name": names::CANARY, "restartCount": 0, "state": state}]},
        }));
    }

    fn line(&mut self) -> CheckEntry {
        let Case { facts, settings, now, .. } = self.case();
        let found = examine(&PostCheckInput { facts: &facts, settings: &settings, nodes: &[], is_dump: false, now });
        found.lines.into_iter().find(|line| line.id == "pod-network").expect("the check")
    }

    fn state(&mut self) -> &'static str {
        let line = self.line();
        if line.is_skipped() { "skipped" } else { line.status.as_str() }
    }

    fn boots(&mut self, nodes: &[&str], answers: Answers) {
        self.answers = answers;
        for node in nodes {
            self.leader.boots(node);
        }
    }
}

#[test]
fn a_node_that_is_cut_off_never_passes_until_it_is_repaired() {
    let rows: [(&str, Answers, Answers, &str); 5] = [
        ("no answer", ALL, CUT_OFF, "worker2"),
        ("half", ALL, |node| Some(if node == "worker2" { (105, 100) } else { (200, 200) }), "worker2"),
        ("it has the only DNS pod", ALL, |node| Some(if node == "worker2" { (200, 200) } else { (0, 0) }), "worker1"),
        ("only TCP", ALL, |node| Some((200, if node == "worker2" { 0 } else { 200 })), "worker2"),
        ("under a policy", ONLY_UDP, |node| Some((if node == "worker2" { 0 } else { 200 }, 0)), "worker2"),
    ];
    for (name, healthy, broken, named) in rows {
        for (mode, booted) in [(Mode::Observe, &NODES[..]), (Mode::Observe, &["worker2"]), (Mode::Auto, &NODES[..])] {
            let mut site = Site::new(mode, healthy);
            site.boots(booted, broken);
            assert_eq!(site.wait(80), "unknown block", "{name}: {booted:?}");
            let message = site.line().message;
            assert!(message.starts_with(&format!("the pod network loses traffic from node {named}")), "{message}");

            site.answers = healthy;
            assert!(site.wait(80).ends_with(" pass"), "{name}: {booted:?}");
            assert!(site.leader.world.of(CanaryPods).is_empty(), "{name}");
        }
    }
}

#[test]
fn a_policy_or_a_refusal_is_named_and_blocks_nothing() {
    let rows: [(Answers, &str, &str); 3] = [
        (NONE, "unknown skipped", "over UDP or TCP on no node"),
        (ONLY_UDP, "unknown pass", "over TCP on no node"),
        (|_| None, "unknown skipped", "its pod was refused: violates PodSecurity"),
    ];
    for (answers, states, cause) in rows {
        for mode in [Mode::Observe, Mode::Auto] {
            let mut site = Site::new(mode, answers);
            site.boots(&NODES, answers);
            assert_eq!(site.wait(60), states, "{cause}");
            assert!(site.line().message.contains(cause), "{}", site.line().message);
        }
    }
}

#[test]
fn silence_just_after_the_boot_is_not_taken_for_a_policy() {
    let mut site = Site::new(Mode::Observe, ALL);
    site.boots(&NODES, NONE);
    assert_eq!(site.wait(4), "unknown");

    site.answers = ALL;
    assert_eq!(site.wait(20), "unknown pass");
}

#[test]
fn boots_that_end_all_answers_are_a_fault_until_a_user_accepts_it() {
    let mut site = Site::new(Mode::Auto, ALL);
    site.boots(&NODES, NONE);
    assert_eq!(site.wait(60), "unknown block");

    site.leader.poll();
    site.leader.reports[0].spec.accepted = Some(Acceptance { round: 1, ..Acceptance::default() });
    assert_eq!(site.wait(20), "block skipped");
}

#[test]
fn a_new_policy_is_learned_from_nodes_that_have_not_booted() {
    let mut site = Site::new(Mode::Auto, ALL);
    site.boots(&["worker2"], NONE);
    assert_eq!(site.wait(60), "unknown skipped");

    let mut site = Site::new(Mode::Auto, ALL);
    (site.answers, site.leader.seconds) = (NONE, 90_000);
    site.wait(60);
    site.boots(&NODES, NONE);
    assert_eq!(site.wait(60), "unknown skipped");
}

#[test]
fn silence_is_no_policy_if_the_only_node_with_dns_has_booted() {
    let mut site = Site::new(Mode::Auto, ALL);
    for pod in site.leader.world.of(DnsPods) {
        pod["spec"]["nodeName"] = json!("worker2");
    }
    site.boots(&["worker2"], NONE);
    assert_eq!(site.wait(60), "unknown block");

    site.answers = ALL;
    assert!(site.wait(80).ends_with(" pass"));
}

#[test]
fn a_canary_that_cannot_run_does_not_disprove_lost_queries() {
    let mut site = Site::new(Mode::Auto, ALL);
    site.boots(&["worker2"], CUT_OFF);
    assert_eq!(site.wait(40), "unknown block");

    site.answers = |node| (node != "worker2").then_some((200, 200));
    assert_eq!(site.wait(200), "block");
    site.answers = ALL;
    assert!(site.wait(200).ends_with(" pass"));
}

#[test]
fn the_only_node_does_not_wait_for_ever_for_dns_pods_with_other_labels() {
    let mut site = Site::new(Mode::Observe, ALL);
    site.leader.world.of(SourceId::Nodes).retain(|node| node["metadata"]["name"] == "worker1");
    site.leader.world.of(DnsPods).clear();
    site.boots(&["worker1"], ALL);
    assert_eq!((site.wait(40).as_str(), site.created), ("unknown", 0));

    let timeout = site.case().settings.canary.timeout_seconds;
    assert_eq!(site.wait(timeout), "unknown pass");
}

#[test]
fn an_idle_node_gets_one_canary_a_day_and_none_in_mode_observe() {
    for (mode, daily) in [(Mode::Auto, 3), (Mode::Observe, 0)] {
        let mut site = Site::new(mode, ALL);
        site.leader.seconds += 80_000;
        site.wait(10);
        assert_eq!((site.created, site.canaries.is_busy()), (daily, false));

        site.leader.seconds += 7_000;
        site.wait(10);
        assert_eq!(site.created, 2 * daily);
    }
}

#[test]
fn no_canary_starts_before_dns_or_beside_a_run_of_its_node() {
    let mut site = Site::new(Mode::Observe, ALL);
    let pods = site.leader.world.of(DnsPods).clone();
    for pod in site.leader.world.of(DnsPods) {
        pod["status"]["conditions"] = json!([{"type": "Ready", "status": "False"}]);
    }
    site.boots(&NODES, ALL);
    assert_eq!((site.wait(20).as_str(), site.created), ("unknown", 0));

    *site.leader.world.of(DnsPods) = pods;
    site.leader.run("Verifying", 0);
    assert_eq!((site.wait(20).as_str(), site.created), ("unknown skipped", 2));
    assert!(site.line().message.ends_with("(a run is in flight): worker2"), "{}", site.line().message);
}

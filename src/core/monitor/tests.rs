//! One look after the other at a cluster that each test bends. Whole power cycles are played in `maint-sim`.

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::*;
use crate::api::{Acceptance, Moment, Status};
use crate::facts::{FailureKind, Observation};
use crate::gates::spec_of;
use crate::gates::testing::{Case, NODES, World, ago, api_servers, good, node, node_lease, now};
use crate::matrix::{CellVerdict, Readiness};

/// A leader, and an API that takes what it writes. The facts are always those of [`now`]; looks are a second apart.
struct Leader {
    world: World,
    bend: fn(&mut Case),
    reports: Vec<MaintenanceReport>,
    memory: Memory,
    seconds: i64,
}

impl Leader {
    /// Of a cluster whose boots are proven.
    fn new() -> Self {
        let mut world = World::healthy();
        for name in NODES {
            let proof = json!({"bootID": format!("boot-{name}"), "at": ago(9_000)}).to_string();
            world.named(SourceId::Nodes, name)["metadata"]["annotations"] = json!({"maint.dev/proven": proof});
        }
        Self { world, bend: |_| {}, reports: Vec::new(), memory: Memory::default(), seconds: 0 }
    }

    fn node(&mut self, name: &str) -> &mut Value {
        self.world.named(SourceId::Nodes, name)
    }

    fn boots(&mut self, name: &str) {
        self.node(name)["status"]["nodeInfo"]["bootID"] = json!(format!("boot-at-{}", self.seconds));
    }

    fn joins(&mut self, name: &str) {
        let mut worker = node(name);
        (worker["metadata"]["labels"], worker["metadata"]["annotations"]) = (json!({}), json!({}));
        self.world.of(SourceId::Nodes).push(worker);
        self.world.of(SourceId::Leases).push(node_lease(name, 1));
    }

    fn run(&mut self, phase: &str, seconds_ago: i64) {
        *self.world.of(SourceId::Maintenances) =
            vec![json!({"metadata": {"name": "r"}, "spec": {"nodeName": "worker2"},
            "status": {"phase": phase, "stepStartedAt": ago(seconds_ago - self.seconds)}})];
    }

    fn look(&mut self) -> Step {
        let mut case = self.world.case();
        let Settings { run, monitor, .. } = &mut case.settings;
        (run.settle_for_seconds, run.sweeps, run.sweep_interval_seconds) = (2, 2, 1);
        (monitor.post_check_timeout_seconds, monitor.sweep_seconds) = (2, 3);
        (self.bend)(&mut case);
        let now = now() + SignedDuration::from_secs(self.seconds);
        let input = Input { facts: &case.facts, reports: &self.reports, settings: &case.settings, term: 1, now };
        let (step, memory) = self.memory.step(&input);
        (self.memory, self.seconds) = (memory, self.seconds + 1);
        for (mut report, status) in step.reports.clone() {
            (report.metadata.uid, report.status) = (Some("uid".to_owned()), Some(status));
            self.reports.retain(|other| other.metadata.name != report.metadata.name);
            self.reports.push(report);
        }
        step
    }

    /// The verdict of the last report after each of so many looks: `-` none, `r` running, else its first letter.
    fn looks(&mut self, count: usize, bend: fn(&mut Case)) -> String {
        self.bend = bend;
        let after_a_look = |_| {
            self.look();
            self.reports.last().map_or("-", |report| verdict_of(report).map_or("r", |verdict| &verdict.as_str()[..1]))
        };
        (0..count).map(after_a_look).collect()
    }

    fn told(&self) -> Vec<&str> {
        self.reports
            .iter()
            .flat_map(|report| &report.status)
            .flat_map(|one| &one.outbox)
            .map(|one| one.text.as_str())
            .collect()
    }

    fn cause(&self) -> &str {
        self.reports.first().and_then(|report| report.status.as_ref()?.check.as_ref()).map_or("", |check| &check.cause)
    }

    fn proofs(&mut self) -> Vec<String> {
        self.look().proofs.into_iter().map(|proof| proof.node).collect()
    }

    fn control(&mut self) -> Status {
        let mut report = serde_json::to_value(&self.reports[0]).expect("JSON");
        report["metadata"]["creationTimestamp"] = json!(ago(0));
        let mut case = self.world.case();
        (case.moment, case.facts.maintenance_reports) = (Moment::Start, good(&[report]));
        case.ask(spec_of(GateId::Control).expect("a gate")).status
    }
}

const WELL: fn(&mut Case) = |_| {};
const CUT: fn(&mut Case) = |case| cell(case, 1, CellVerdict::Broken);
const BLIND: fn(&mut Case) = |case| cell(case, 1, CellVerdict::Unknown);
const AWAY: fn(&mut Case) = |case| {
    let away = Readiness::Unreachable { detail: "refused".into() };
    case.facts.api_servers = api_servers(&[Readiness::Ready, away, Readiness::Ready]);
};

/// Cell 1 is worker1 -> worker2.
fn cell(case: &mut Case, index: usize, verdict: CellVerdict) {
    if let Observation::Known { value, .. } = &mut case.facts.matrix {
        value.cells[index].verdict = verdict;
    }
}

#[test]
fn what_begins_a_post_check() {
    #[rustfmt::skip]
    let rows: [(&str, fn(&mut Leader), &str); 18] = [
        ("nothing happened", |_| {}, ""),
        ("a boot", |l| l.boots("worker2"), "worker2 booted, and no run proved it"),
        ("power-on", |l| for name in NODES { l.boots(name) }, "every node booted"),
        ("the first day", |l| for name in NODES { l.node(name)["metadata"]["annotations"] = json!({}) }, "no node was proven yet"),
        ("a new worker", |l| l.joins("w4"), "first look at w4"),
        ("one that is ignored", |l| { l.joins("w4"); l.bend = |c| c.settings.limits.ignore_nodes = vec!["w4".into()] }, ""),
        ("switched off", |l| { l.boots("worker2"); l.bend = |c| c.settings.monitor.post_check = false }, ""),
        ("a run has the node", |l| { l.boots("worker2"); l.run("Held", 900) }, ""),
        ("its proof is on the way", |l| { l.boots("worker2"); l.run("Succeeded", 1) }, ""),
        ("a boot long after a run", |l| { l.boots("worker2"); l.run("Succeeded", 900) }, "worker2 booted, and no run proved it"),
        ("records cannot be read", |l| { l.boots("worker2"); l.bend = |c| {
            c.facts.maintenances = Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() };
        } }, ""),
        ("a server is away", |l| drop(l.looks(2, AWAY)), ""),
        ("one slow answer", |l| { l.looks(1, AWAY); l.bend = WELL }, ""),
        ("two requests are lost", |l| { l.look(); for _ in 0..2 { l.memory.interrupted(Some(now())); } }, ""),
        ("the only server restarts", |l| {
            l.looks(1, |c| c.facts.api_servers = api_servers(&[Readiness::Ready]));
            for _ in 0..2 { l.memory.interrupted(Some(now())); }
        }, "API server worker1 came back"),
        ("and back", |l| { l.looks(2, AWAY); l.bend = WELL }, "API server worker2 came back"),
        ("by a run", |l| { l.run("Returning", 0); l.looks(2, AWAY); l.looks(1, WELL); l.run("Succeeded", 0) }, ""),
        ("during one that failed", |l| { l.run("Draining", 0); l.looks(2, AWAY); l.looks(1, WELL); l.run("Failed", 0) },
            "API server worker2 came back"),
    ];
    for (row, happens, cause) in rows {
        let mut leader = Leader::new();
        happens(&mut leader);
        leader.look();
        assert_eq!(leader.cause(), cause, "{row}");
    }
}

#[test]
fn it_is_clear_only_after_an_unbroken_time_and_proves_only_then() {
    let mut leader = Leader::new();
    leader.boots("worker2");
    assert_eq!(leader.looks(3, WELL) + &leader.looks(1, BLIND) + &leader.looks(2, CUT), "rrrubb");
    assert_eq!(leader.look().reports, [], "the same again is no write");
    assert_eq!(leader.looks(2, WELL), "bb");
    leader.memory.interrupted(None);
    assert_eq!(leader.looks(2, WELL), "bb");
    assert!(leader.proofs().is_empty(), "the verdict is written first");
    assert_eq!(leader.proofs(), ["worker2"]);
    leader.boots("worker2");
    assert!(leader.proofs().is_empty(), "another boot is not what was proven");
}

#[test]
fn a_boot_meanwhile_begins_the_proof_anew_and_does_not_put_off_the_message() {
    let mut leader = Leader::new();
    leader.boots("worker2");
    assert_eq!(leader.looks(3, WELL), "rrr");
    leader.boots("worker3");
    assert_eq!(leader.looks(2, CUT) + &leader.looks(3, WELL), "rbbbc");
    assert_eq!(leader.proofs(), ["worker2", "worker3"]);
    assert_eq!((leader.reports.len(), leader.told().len()), (1, 2), "{:?}", leader.told());
    leader.node("worker2")["metadata"]["annotations"]["maint.dev/hold"] = json!(r#"{"by":"ops","reason":"disk"}"#);
    assert_eq!(leader.proofs(), ["worker3"], "a node on hold is not written");
}

#[test]
fn it_does_not_turn_red_for_what_a_run_is_doing() {
    let mut leader = Leader::new();
    leader.boots("worker3");
    leader.run("Returning", 0);
    assert_eq!(leader.looks(4, CUT), "rrrr");
    leader.run("Held", 0);
    assert_eq!(leader.looks(1, CUT), "b");
}

#[test]
fn a_worker_that_joins_is_proven_without_a_word_and_never_by_tolerance() {
    let mut leader = Leader::new();
    leader.joins("w4");
    // The matrix has no column of it.
    assert_eq!(leader.looks(2, |case| case.settings.limits.max_unavailable = 5), "rr");
    assert_eq!(leader.control(), Status::Warn);
    leader.joins("w5");
    let unasked: fn(&mut Case) =
        |case| case.settings.gates = [(GateId::KubeletReachability, crate::api::Policy::Off)].into();
    assert_eq!(leader.looks(3, unasked), "rrc");
    assert_eq!((leader.proofs(), leader.told().len(), leader.reports.len()), (vec!["w4".to_owned()], 0, 2));
}

#[test]
fn a_person_accepts_what_he_saw_and_nothing_later() {
    let mut leader = Leader::new();
    leader.boots("worker2");
    assert_eq!((leader.looks(1, CUT).as_str(), leader.control()), ("r", Status::Block));
    assert_eq!((leader.looks(2, CUT).as_str(), leader.control()), ("rb", Status::Block));
    let status = leader.reports[0].status.as_ref().unwrap();
    assert!(status.message.starts_with("post-check (worker2 booted"), "{status:?}");
    assert!(!status.check.as_ref().unwrap().routine);
    leader.reports[0].spec.accepted = Some(Acceptance { by: "ops".into(), round: 1, ..Acceptance::default() });
    assert_eq!((leader.control(), leader.proofs().len()), (Status::Warn, 0));
    leader.boots("worker3");
    assert_eq!((leader.looks(3, CUT).as_str(), leader.control(), leader.told().len()), ("rrb", Status::Block, 2));
}

#[test]
fn a_pair_is_told_once_when_it_stays_broken_and_once_when_it_stays_whole() {
    let mut leader = Leader::new();
    assert_eq!(leader.looks(1, CUT) + &leader.looks(3, WELL), "----", "one sweep is no news");
    assert_eq!(leader.looks(5, CUT), "-bbbb");
    leader.memory = Memory::default();
    assert_eq!(leader.looks(2, CUT) + &leader.looks(5, BLIND), "bbbbbbb", "unknown heals nothing");
    assert_eq!(leader.looks(3, WELL), "bcc");
    let [broke, healed] = leader.told()[..] else { panic!("{:?}", leader.told()) };
    assert!(broke.contains("worker1 does not reach the kubelet of node worker2"), "{broke}");
    assert!(healed.contains("no longer broken: worker1 -> worker2"), "{healed}");
}

#[test]
fn a_second_pair_is_news_and_a_node_that_goes_down_heals_none() {
    let mut leader = Leader::new();
    leader.looks(2, CUT);
    let both: fn(&mut Case) = |case| (1..=2).for_each(|index| cell(case, index, CellVerdict::Broken));
    leader.looks(4, both);
    assert_eq!(leader.told().len(), 2);
    leader.node("worker2")["status"]["conditions"] = json!([{"type": "Ready", "status": "Unknown"}]);
    assert_eq!(leader.looks(6, CUT), "bbbbbb");
    leader.looks(4, both);
    assert_eq!(leader.told().len(), 3, "the second one had healed, and is news again");
}

#[test]
fn a_red_post_check_speaks_for_the_pairs_that_it_told_of_and_no_other() {
    let mut leader = Leader::new();
    leader.boots("worker2");
    leader.looks(8, CUT);
    assert_eq!(leader.told().len(), 1);
    leader.looks(5, |case| cell(case, 2, CellVerdict::Broken));
    assert!(leader.told().iter().any(|text| text.contains("were Ready: worker1 -> worker3")), "{:?}", leader.told());
}

#[test]
fn a_node_that_is_ignored_meanwhile_is_not_proven() {
    let mut leader = Leader::new();
    leader.joins("w4");
    assert_eq!(leader.looks(3, WELL), "rru");
    assert_eq!(leader.looks(3, |case| case.settings.limits.ignore_nodes = vec!["w4".into()]), "uuc");
    assert_eq!((leader.proofs().len(), leader.looks(1, WELL).as_str()), (0, "r"));
}

#[test]
fn the_pairs_of_a_run_are_its_own_to_tell() {
    for phase in ["Verifying", "Held"] {
        let mut leader = Leader::new();
        leader.run(phase, 0);
        assert_eq!(leader.looks(5, CUT), "-----", "{phase}");
    }
}

#[test]
fn of_many_clear_reports_the_oldest_goes_when_its_message_is_out() {
    let mut leader = Leader::new();
    leader.boots("worker2");
    assert_eq!(leader.looks(4, WELL), "rrrc");
    leader.reports = vec![leader.reports[0].clone(); 21];
    assert_eq!(leader.look().expired, None);
    leader.reports[0].status.as_mut().expect("a status").outbox[0].created_at = ago(90_000).as_str().into();
    assert_eq!(leader.look().expired.as_ref(), leader.reports.first());
    leader.reports.pop();
    assert_eq!(leader.look().expired, None);
}

#[test]
fn an_answer_that_is_only_repeated_does_not_show_that_it_stayed_so() {
    fn by_log(case: &mut Case, asked: i64) {
        let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("known") };
        (value.probe, value.swept_at) = (crate::matrix::Probe::PodLog, now() + SignedDuration::from_secs(asked));
    }
    let mut leader = Leader::new();
    leader.boots("worker2");
    assert_eq!(leader.looks(6, |case| by_log(case, 1)) + &leader.looks(1, |case| by_log(case, 5)), "rrrrrrc");
}

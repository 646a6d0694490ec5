//! Tests of the canary: pod results, operator commands while it runs, and cleanup.

use serde_json::{Value, json};

use super::simulation::Simulation;
use super::table::*;
use super::world::Scene;
use crate::api::Phase::{Cordoning, Held, Settling, Verifying};
use crate::api::v1alpha1::{Override, SkippedCheck};
use crate::api::{Phase, SourceId, names};

/// The behavior of a canary pod.
#[derive(Debug, Clone, Copy)]
pub(super) enum CanaryBehavior {
    /// Ends in this phase, with this many of 200 UDP queries answered.
    Counts(&'static str, i64),
    /// Fails with this many of 200 queries answered over UDP and TCP.
    Answers(i64, i64),
    /// Ends in this phase with this termination message.
    Outputs(&'static str, &'static str),
    /// Its container has passed, and the kubelet has not ended the pod.
    Lingers,
    NeverPulls,
    NeverStarts,
    /// The API server rejects it.
    Refused,
    /// The kubelet rejects it.
    NodeIsFull,
    /// The request gets no response.
    Lost,
}

pub(super) const PASSING: CanaryBehavior = CanaryBehavior::Counts("Succeeded", 200);

impl Scene {
    pub(super) fn canary_status(&mut self, name: &str, behavior: CanaryBehavior) -> Result<Value, String> {
        let ended = |phase: &'static str, message: &str| {
            let code = if phase == "Failed" { 3 } else { 0 };
            (phase, json!({"terminated": {"exitCode": code, "message": message}}))
        };
        let counts = |udp: i64, tcp: i64| {
            let (udp, tcp) = (json!({"asked": 200, "answered": udp}), json!({"asked": 200, "answered": tcp}));
            json!({"server": "10.43.0.10:53", "udp": udp, "tcp": tcp}).to_string()
        };
        let (phase, state): (&str, Value) = match behavior {
            CanaryBehavior::Counts(phase, answered) => ended(phase, &counts(answered, 200)),
            CanaryBehavior::Answers(udp, tcp) => ended("Failed", &counts(udp, tcp)),
            CanaryBehavior::Outputs(phase, output) => ended(phase, output),
            CanaryBehavior::Lingers => ended("Running", &counts(200, 200)),
            CanaryBehavior::NeverPulls => {
                ("Pending", json!({"waiting": {"reason": "ImagePullBackOff", "message": "no route"}}))
            }
            CanaryBehavior::NeverStarts => ("Pending", json!({"waiting": {"reason": "ContainerCreating"}})),
            CanaryBehavior::Refused => return Err(self.reject(name)),
            CanaryBehavior::NodeIsFull => return Ok(json!({"phase": "Failed", "reason": "OutOfpods"})),
            CanaryBehavior::Lost => return Err("timeout".to_owned()),
        };
        Ok(json!({"phase": phase, "containerStatuses": [{"name": names::CANARY, "restartCount": 0, "state": state}]}))
    }

    pub(super) fn trial_status(&mut self, name: &str, node: &str) -> Result<Value, String> {
        let is_target = node == super::world::TARGET;
        self.canary_status(name, if is_target { self.cluster.canary_trial } else { self.cluster.canary_elsewhere })
    }

    pub(super) fn create_canary(&mut self, name: &str, mark: &str) -> Result<(), String> {
        let status = self.canary_status(name, self.cluster.canary)?;
        let pods = self.world.of(SourceId::CanaryPods);
        assert!(pods.iter().all(|pod| pod["metadata"]["name"] != name), "a second canary");
        pods.push(json!({
            "metadata": {"name": name, "namespace": names::CANARY, "uid": mark, "annotations": {names::ANNOTATION_CANARY: mark}},
            "status": status,
        }));
        Ok(())
    }

    pub(super) fn delete_canary(&mut self, uid: &str) {
        let written = self
            .maintenance
            .as_ref()
            .and_then(|maintenance| maintenance.status.as_ref()?.canary.clone())
            .expect("an attempt");
        let latest = uid == format!("{}/{}", super::world::UID, written.attempt);
        assert!(!latest || written.ended_at.is_some(), "deleted before its end was written");
        self.world.of(SourceId::CanaryPods).retain(|pod| pod["metadata"]["uid"] != uid);
    }
}

pub(super) fn enable_canary(scene: &mut Scene, behavior: CanaryBehavior) {
    (scene.settings.canary.enabled, scene.settings.canary.timeout_seconds) = (true, 150);
    scene.cluster.canary = behavior;
}

fn passing(scene: &mut Scene) {
    enable_canary(scene, PASSING);
}

fn lossy(scene: &mut Scene) {
    enable_canary(scene, CanaryBehavior::Counts("Failed", 150));
}

fn stuck(scene: &mut Scene) {
    enable_canary(scene, CanaryBehavior::NeverPulls);
}

fn lost(scene: &mut Scene) {
    enable_canary(scene, CanaryBehavior::Lost);
}

fn repair(sim: &mut Simulation) {
    passing(&mut sim.scene);
}

/// A passed pod with the same name that belongs to another Maintenance.
fn stale(sim: &mut Simulation) {
    repair(sim);
    sim.scene.create_canary("maint-worker2-1", "another/1").expect("created");
    lossy(&mut sim.scene);
}

/// A create request without a response takes effect after the run has ended.
fn comes_late(sim: &mut Simulation) {
    sim.run_until(crate::api::Phase::Cancelled, 3);
    repair(sim);
    sim.scene.create_canary("maint-worker2-1", "uid-record/1").expect("created");
}

macro_rules! then {
    ($acts:literal) => {
        concat!("add-finalizer cordon evict", $acts)
    };
}

const ONCE: &str = then!(" create-canary delete-canary");
const SECOND_PASSES: &str =
    then!(" create-canary delete-canary create-canary uncordon delete-canary mark-proven remove-finalizer");
const OURS: &str = "cordoned by maint, owned";
const HEALED: &str = "started:info held:critical finished:info";

/// Also run with a crash at every step.
pub(super) const PASSES: &[Row] = &[case("the canary passes")
    .spec(program)
    .setup(|scene| enable_canary(scene, CanaryBehavior::Counts("Succeeded", 198)))
    .succeeds()
    .effects(then!(" create-canary uncordon delete-canary mark-proven remove-finalizer"))
    .says("- canary passed: DNS at 10.43.0.10:53 answered UDP 198/200 and TCP 200/200")];

const ROWS: &[Row] = &[
    case("lost queries hold the run although the gates pass")
        .spec(program)
        .setup(lossy)
        .events(&[(Held, 1, repair)])
        .is_held("CanaryFailed")
        .effects(ONCE)
        .node(OURS)
        .says("canary failed: DNS at 10.43.0.10:53 answered UDP 150/200"),
    case("success with one loss too many")
        .spec(program)
        .setup(|scene| enable_canary(scene, CanaryBehavior::Counts("Succeeded", 197)))
        .is_held("CanaryFailed")
        .effects(ONCE)
        .node(OURS)
        .says("UDP 197/200"),
    case("success without a result")
        .spec(program)
        .setup(|scene| enable_canary(scene, CanaryBehavior::Outputs("Succeeded", "{}")))
        .is_held("CanaryFailed")
        .effects(ONCE)
        .node(OURS)
        .says("no result"),
    case("it cannot run")
        .spec(program)
        .setup(|scene| enable_canary(scene, CanaryBehavior::Outputs("Failed", "exec format\n  error\n")))
        .is_held("CanaryFailed")
        .effects(ONCE)
        .node(OURS)
        .says("its pod is Failed (exec format error)"),
    case("it never ends")
        .spec(program)
        .setup(stuck)
        .is_held("CanaryTimedOut")
        .effects(ONCE)
        .node(OURS)
        .says("its pod is Pending (ImagePullBackOff: no route)"),
    case("its creation gets no response")
        .spec(program)
        .setup(lost)
        .is_held("CanaryTimedOut")
        .effects(then!(""))
        .node(OURS)
        .says("its pod could not be created"),
    case("it cannot be read")
        .spec(program)
        .setup(passing)
        .events(&[(Verifying, 0, |sim| sim.scene.cluster.unreadable.extend([SourceId::CanaryPods]))])
        .is_held("CanaryTimedOut")
        .effects(then!(""))
        .node(OURS)
        .says("cannot read the pods"),
    case("another pod with the same name does not count")
        .spec(program)
        .setup(lossy)
        .events(&[(Verifying, 0, stale)])
        .is_held("CanaryFailed")
        .effects(then!(" delete-canary create-canary delete-canary"))
        .node(OURS)
        .says("UDP 150/200"),
    case("resume retries before the old pod is gone")
        .spec(program)
        .setup(lossy)
        .events(&[(Held, 0, repair), (Held, 0, resume)])
        .succeeds()
        .effects(SECOND_PASSES)
        .messages(HEALED)
        .says("canary passed"),
    case("resume, and it is stuck again")
        .spec(program)
        .setup(stuck)
        .events(&[(Held, 1, resume)])
        .is_held("CanaryTimedOut")
        .effects(then!(" create-canary delete-canary create-canary delete-canary"))
        .node(OURS)
        .messages("started:info held:critical held:critical")
        .says("canary timed out"),
    case("disabling the canary does not release the run")
        .spec(program)
        .setup(lossy)
        .events(&[(Held, 0, |sim| sim.scene.settings.canary.enabled = false)])
        .is_held("CanaryFailed")
        .effects(ONCE)
        .node(OURS)
        .says("canary failed"),
    case("a new boot gets a new attempt")
        .spec(program)
        .setup(lossy)
        .events(&[(Held, 1, repair), (Held, 0, power_loss)])
        .succeeds()
        .effects(SECOND_PASSES)
        .messages("started:info held:critical finished:warning")
        .says("canary passed"),
    case("also while it settles")
        .spec(program)
        .setup(passing)
        .events(&[(Settling, 0, |sim| lossy(&mut sim.scene)), (Settling, 0, power_loss)])
        .is_held("CanaryFailed")
        .effects(then!(" create-canary uncordon delete-canary create-canary delete-canary"))
        .node("schedulable")
        .says("not cordoned by maint"),
    case("accepted while it is running")
        .spec(program)
        .setup(stuck)
        .events(&[(Verifying, 8, resume_accept)])
        .succeeds_as("AcceptedUnproven")
        .effects(then!(" create-canary uncordon delete-canary remove-finalizer"))
        .messages("started:info finished:warning")
        .says("canary aborted"),
    case("the node is deleted")
        .spec(program)
        .setup(stuck)
        .events(&[(Verifying, 8, remove_node)])
        .rolls_back("NodeReplaced")
        .effects(then!(" create-canary delete-canary remove-finalizer"))
        .node("gone")
        .says("was deleted or replaced"),
    case("its pod comes after the end")
        .spec(program)
        .setup(lost)
        .events(&[(Held, 0, cancel_accept), (Held, 0, comes_late)])
        .is_cancelled("AcceptedUnproven")
        .effects(then!(" uncordon delete-canary remove-finalizer"))
        .messages("started:info held:critical backed-out:warning")
        .says("without verification"),
    case("none under a halt")
        .spec(program)
        .setup(passing)
        .events(&[(Verifying, 0, halt)])
        .ends_in("Verifying", "")
        .effects(then!(""))
        .node(OURS)
        .messages("started:info")
        .says("halted by anna"),
    case("none while a gate fails")
        .spec(program)
        .setup(passing)
        .events(&[(Verifying, 0, break_path)])
        .is_held("KubeletUnreachable")
        .effects(then!(""))
        .node(OURS)
        .says("worker1"),
];

#[test]
fn run_continues_only_after_the_canary_passes() {
    check(PASSES);
    check(ROWS);
}

#[test]
fn the_result_counts_before_the_pod_has_ended() {
    let mut sim = Simulation::new(program());
    enable_canary(&mut sim.scene, CanaryBehavior::Lingers);
    sim.scene.cluster.canary_trial = CanaryBehavior::Lingers;
    sim.run();
    assert_eq!((sim.phase(), sim.status().warnings), (Phase::Succeeded, Vec::new()), "{}", sim.describe());
    assert!(sim.status().canary.is_some_and(|canary| canary.reason.as_str() == "Passed"));
}

/// Asserts that the run succeeds, and that its result names the skipped canary with this cause.
fn assert_not_checked(sim: &mut Simulation, cause: &str) {
    sim.run();
    assert_eq!(sim.phase(), Phase::Succeeded, "{}", sim.describe());
    sim.assert_nothing_left(cause);

    let text = sim.status().outbox.pop().expect("a result").text;
    assert!(text.lines().next().is_some_and(|headline| headline.contains("(not checked: canary)")), "{text}");
    assert!(text.contains(cause) && !sim.describe().contains("canary passed"), "{cause}: {text}");
}

#[test]
fn a_canary_that_cannot_run_or_has_no_answer_anywhere_is_not_checked() {
    let rows = [
        (CanaryBehavior::Refused, "was refused: violates PodSecurity"),
        (CanaryBehavior::NodeIsFull, "was refused: OutOfpods"),
        (CanaryBehavior::Answers(0, 0), "DNS answered the canary over UDP or TCP on no node"),
        (CanaryBehavior::Outputs("Succeeded", ""), "no result"),
        (CanaryBehavior::NeverPulls, "cannot start: ImagePullBackOff; load the image's archive"),
        (CanaryBehavior::NeverStarts, "already timed out"),
        (CanaryBehavior::Lost, "could not be created"),
    ];
    for (behavior, cause) in rows {
        for spec in [program, reboot] {
            let mut sim = Simulation::new(spec());
            enable_canary(&mut sim.scene, behavior);
            (sim.scene.cluster.canary_trial, sim.scene.cluster.canary_elsewhere) = (behavior, behavior);
            sim.scene.settings.canary.image = "maint.invalid/maint:a".to_owned();
            assert_not_checked(&mut sim, cause);
            assert_eq!(sim.status().canary, None, "{behavior:?}");
        }
    }
}

/// A run whose canary behaves like this before the cordon, on its node and on the others.
fn with_trial(own: CanaryBehavior, elsewhere: CanaryBehavior) -> Simulation {
    let mut sim = Simulation::new(manual());
    passing(&mut sim.scene);
    (sim.scene.cluster.canary_trial, sim.scene.cluster.canary_elsewhere) = (own, elsewhere);
    sim
}

#[test]
fn lost_queries_prevent_the_cordon() {
    use CanaryBehavior::Answers;

    let rows = [
        (Answers(105, 100), PASSING),
        (Answers(0, 0), PASSING),
        (Answers(0, 0), Answers(100, 100)),
        (Answers(200, 0), PASSING),
        (Answers(100, 0), Answers(200, 0)),
        (Answers(0, 0), Answers(200, 0)),
    ];
    for (own, elsewhere) in rows {
        let mut sim = with_trial(own, elsewhere);
        sim.run();
        let status = sim.status();
        assert_eq!(sim.effect_line(), "add-finalizer remove-finalizer", "{own:?}: {}", sim.describe());
        assert_eq!((sim.phase(), status.outcome.as_str()), (Phase::Failed, "HandoverTimeout"));
        assert!(status.skipped_checks.is_empty() && status.canary.is_some_and(|canary| canary.attempt > 2));

        let text = &status.outbox.last().expect("a result").text;
        assert!(text.contains("the pod network loses traffic from node worker2: DNS at"), "{text}");
        assert!(text.contains("--override network-agent=WHY"), "{text}");
        sim.assert_nothing_left("a failed trial");
    }
}

#[test]
fn silence_without_a_result_of_a_peer_is_a_fault_if_the_service_had_answers() {
    for (answered, phase) in [(json!(["UDP", "TCP"]), Phase::Failed), (json!([]), Phase::Succeeded)] {
        let mut sim = with_trial(CanaryBehavior::Answers(0, 0), CanaryBehavior::Refused);
        let data = json!({"canaries": json!({"worker1": {"answeredBefore": answered}}).to_string()});
        let state = json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": data});
        sim.scene.world.of(SourceId::ConfigMaps).push(state);
        sim.run();
        assert_eq!(sim.phase(), phase, "{}", sim.describe());
    }
}

#[test]
fn only_answers_end_the_wait_before_the_cordon() {
    let rows = [
        (PASSING, Phase::Succeeded),
        (CanaryBehavior::Refused, Phase::Failed),
        (CanaryBehavior::NeverPulls, Phase::Failed),
        (CanaryBehavior::Lost, Phase::Failed),
    ];
    for (next, phase) in rows {
        let mut sim = with_trial(CanaryBehavior::Answers(0, 0), PASSING);
        sim.run_until(Cordoning, 20);
        let finding = sim.status().findings.remove(0);
        assert!(finding.blocks() && finding.reason.as_str() == "CanaryFailed", "{}", sim.describe());

        sim.scene.cluster.canary_trial = next;
        sim.run();
        assert_eq!((sim.phase(), sim.status().skipped_checks), (phase, Vec::new()), "{}", sim.describe());
        sim.assert_nothing_left("a repeated trial");
    }
}

#[test]
fn an_override_starts_the_run_and_excuses_nothing_after_it() {
    for (after, phase) in [(PASSING, Phase::Succeeded), (CanaryBehavior::Answers(0, 0), Held)] {
        let mut sim = with_trial(CanaryBehavior::Answers(0, 0), PASSING);
        sim.scene.cluster.canary = after;
        let entry = Override { gate: "network-agent".to_owned(), reason: "repair".to_owned(), ..Override::default() };
        sim.edit_spec(|spec| spec.overrides.push(entry));
        sim.run();

        let warnings = sim.status().warnings;
        assert_eq!(sim.phase(), phase, "{}", sim.describe());
        assert!(warnings.iter().any(|warning| warning.starts_with("before the cordon, the pod network")));
    }
}

#[test]
fn a_policy_that_admits_only_udp_leaves_udp_checked() {
    let only_udp = CanaryBehavior::Answers(200, 0);
    for (after, phase) in [(only_udp, Phase::Succeeded), (CanaryBehavior::Answers(100, 0), Held)] {
        let mut sim = with_trial(only_udp, only_udp);
        sim.scene.cluster.canary = after;
        sim.run();
        let skipped = SkippedCheck::names(&sim.status().skipped_checks);
        assert_eq!((sim.phase(), skipped.as_str()), (phase, "canary over TCP"), "{}", sim.describe());
    }
}

#[test]
fn a_canary_that_is_refused_after_the_return_is_not_checked() {
    for (behavior, cause) in [(CanaryBehavior::Refused, "PodSecurity"), (CanaryBehavior::NodeIsFull, "OutOfpods")] {
        let mut sim = Simulation::new(program());
        enable_canary(&mut sim.scene, behavior);
        assert_not_checked(&mut sim, cause);
    }
}

#[test]
fn a_skipped_canary_is_recorded_after_many_other_skipped_checks() {
    let mut sim = Simulation::new(program());
    enable_canary(&mut sim.scene, CanaryBehavior::Refused);
    sim.run_until(Verifying, 0);
    let status = sim.scene.maintenance.as_mut().and_then(|run| run.status.as_mut()).expect("a status");
    status.skipped_checks = vec![SkippedCheck { check: "host".to_owned(), message: "a".to_owned() }; 10];

    sim.run();
    assert_eq!(SkippedCheck::names(&sim.status().skipped_checks), "canary, host");
    assert_eq!(sim.phase(), Phase::Succeeded, "{}", sim.describe());
}

#[test]
fn canary_waits_while_dns_has_an_outdated_endpoint() {
    let not_ready = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "False"}]});
    let moved = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}], "podIP": "10.42.9.9"});
    for (status, is_updated) in [(&not_ready, true), (&moved, true), (&moved, false)] {
        let mut sim = Simulation::new(program());
        passing(&mut sim.scene);
        sim.run_until(Verifying, 0);
        let pod = &mut sim.scene.world.of(SourceId::DnsPods)[0];
        let current = std::mem::replace(&mut pod["status"], status.clone());
        sim.run_until(Verifying, 20);
        assert_eq!(sim.status().canary, None, "{}", sim.describe());
        assert!(sim.status().message.ends_with("the endpoint of DNS pod kube-system/coredns-a"), "{}", sim.describe());
        if is_updated {
            sim.scene.world.of(SourceId::DnsPods)[0]["status"] = current;
        }
        // After the deadline, the canary decides.
        sim.run();
        assert!(sim.status().canary.is_some_and(|canary| canary.reason.as_str() == "Passed"), "{}", sim.describe());
    }
}

#[test]
fn a_failure_names_an_outdated_endpoint_and_a_resume_passes_after_its_update() {
    let mut sim = Simulation::new(program());
    lossy(&mut sim.scene);
    sim.run_until(Verifying, 0);
    let status = &mut sim.scene.world.of(SourceId::DnsPods)[0]["status"];
    let current = status.clone();
    status["podIP"] = json!("10.42.9.9");
    sim.run_until(Held, 0);
    let cause = "wait for the controller manager to update the endpoint of DNS pod kube-system/coredns-a";
    assert!(sim.status().message.ends_with(cause), "{}", sim.describe());
    sim.scene.world.of(SourceId::DnsPods)[0]["status"] = current;
    repair(&mut sim);
    resume(&mut sim);
    sim.run();
    assert_eq!(sim.status().phase, Phase::Succeeded, "{}", sim.describe());
}

#[test]
fn canary_pods_are_read_only_when_one_may_exist() {
    for (enabled, phase, read) in [(false, Verifying, false), (true, Verifying, true), (true, Settling, true)] {
        let mut sim = Simulation::new(program());
        sim.scene.settings.canary.enabled = enabled;
        sim.run_until(phase, 0);
        let required =
            crate::run::required_facts(sim.scene.maintenance.as_ref().expect("a record"), &sim.scene.settings, None);
        assert_eq!(required.sources.contains(&SourceId::CanaryPods), read, "{enabled} {phase}");
    }
}

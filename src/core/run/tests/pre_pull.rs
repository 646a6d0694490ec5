//! Requests that pull images before their cordon.

use serde_json::{Value, json};

use super::before_commit::override_gate;
use super::simulation::{Simulation, operator_command};
use super::table::*;
use super::world::{Scene, TARGET};
use crate::api::Phase::{Cancelled, Cordoning, Pending, Succeeded};
use crate::api::v1alpha1::PullStatus;
use crate::api::{Finding, GateId, Moment, Policy, Reason, SourceId, Trigger, after, names};
use crate::config::Scope;
use crate::drain::{DrainInput, DrainView, needed_pulls};
use crate::gates::BatchEvaluation;

const IMAGE: &str = "registry.example/notes:1";

fn status(phase: &str, state: Value) -> Value {
    json!({"phase": phase, "containerStatuses": [{"name": "pull", "restartCount": 0, "state": state}]})
}

/// The status that containerd gives the pod once it has the image.
pub(super) fn pulled() -> Value {
    status("Failed", json!({"terminated": {"exitCode": 128, "reason": "StartError"}}))
}

fn waiting(reason: &str, message: &str) -> Value {
    status("Pending", json!({"waiting": {"reason": reason, "message": message}}))
}

/// A request for a node that has the only pod of `shop/notes`.
fn pulling() -> Simulation {
    let mut sim = Simulation::new(manual());
    sim.scene.settings.drain.pre_pull = true;
    sim.scene.settings.run.start_timeout_seconds = 6000;

    let world = &mut sim.scene.world;
    let mut pod = world.of(SourceId::TargetPods)[0].clone();
    pod["metadata"] = json!({"name": "notes-a", "namespace": "shop", "uid": "uid-notes-a", "ownerReferences":
        [{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "notes", "uid": "uid-notes", "controller": true}]});
    pod["spec"]["containers"] = json!([{"name": "main", "image": IMAGE, "imagePullPolicy": "IfNotPresent"}]);
    world.of(SourceId::WorkloadPods).push(pod.clone());
    world.of(SourceId::TargetPods).push(pod);
    world
        .of(SourceId::ReplicaSets)
        .push(json!({"metadata": {"name": "notes", "namespace": "shop", "uid": "uid-notes"},
        "spec": {"replicas": 1}, "status": {"replicas": 1, "readyReplicas": 1}}));
    sim
}

fn notes(scene: &mut Scene) -> &mut Value {
    scene.world.named(SourceId::TargetPods, "notes-a")
}

fn pin(scene: &mut Scene) {
    scene.find(TARGET).unwrap()["metadata"]["labels"]["disk"] = json!("ssd");
    notes(scene)["spec"]["nodeSelector"] = json!({"disk": "ssd"});
}

fn pull_always(scene: &mut Scene) {
    notes(scene)["spec"]["containers"][0]["imagePullPolicy"] = json!("Always");
}

fn list_on_worker1(scene: &mut Scene) {
    scene.find("worker1").unwrap()["status"]["images"] = json!([{"names": [IMAGE], "sizeBytes": 1}]);
}

fn fill_disk(scene: &mut Scene, node: &str) {
    let conditions = scene.find(node).unwrap()["status"]["conditions"].as_array_mut().unwrap();
    conditions.retain(|condition| condition["type"] != "DiskPressure");
    conditions.push(json!({"type": "DiskPressure", "status": "True"}));
}

fn crash_loop(scene: &mut Scene) {
    let mut status = crate::facts::working::tests::crashed(3, 12, 5);
    status["conditions"][0]["lastTransitionTime"] = json!(after(scene.now, -5));
    let exit = &mut status["containerStatuses"][0]["lastState"]["terminated"];
    (exit["startedAt"], exit["finishedAt"]) = (json!(after(scene.now, -27)), json!(after(scene.now, -15)));
    notes(scene)["status"] = status;
}

fn pulls(sim: &Simulation) -> Vec<PullStatus> {
    sim.status().pre_pull.map_or_default(|state| state.pulls)
}

fn pulling_nodes(sim: &mut Simulation) -> Vec<String> {
    let facts = sim.scene.facts();
    let input = DrainInput::new(TARGET, &sim.scene.settings, sim.scene.now);
    let view = DrainView::build(&facts, &input).unwrap();
    needed_pulls(&view, true, true).iter().map(|pull| pull.node.to_owned()).collect()
}

fn attempts(sim: &Simulation) -> i64 {
    sim.status().pre_pull.map_or(0, |state| state.attempts)
}

fn advance_for(sim: &mut Simulation, seconds: i64) {
    let end = after(sim.scene.now, seconds);
    while sim.scene.now < end {
        sim.advance();
    }
}

/// A request whose pulls have failed with this error.
fn failed(message: &str) -> Simulation {
    let mut sim = pulling();
    sim.scene.cluster.pull_status = waiting("ErrImagePull", message);
    advance_for(&mut sim, 20);
    sim
}

#[test]
fn an_image_is_pulled_wherever_its_pod_may_have_to_pull_it() {
    let rows: [(&str, &[fn(&mut Scene)], &[&str]); 11] = [
        ("only its own node has it", &[], &["worker1", "worker3"]),
        ("one node lists it", &[list_on_worker1], &["worker3"]),
        ("it is always pulled", &[list_on_worker1, pull_always], &["worker1", "worker3"]),
        ("pinned", &[pin], &[]),
        ("pinned, and always pulled", &[pin, pull_always], &[TARGET]),
        ("in a crash loop", &[crash_loop], &[]),
        ("a pull secret", &[|scene| notes(scene)["spec"]["imagePullSecrets"] = json!([{"name": "a"}])], &[]),
        ("never pulled", &[|scene| notes(scene)["spec"]["containers"][0]["imagePullPolicy"] = json!("Never")], &[]),
        ("turned off", &[|scene| scene.settings.drain.pre_pull = false], &[]),
        (
            "a replica elsewhere",
            &[|scene| {
                let set = scene.world.named(SourceId::ReplicaSets, "notes");
                (set["spec"]["replicas"], set["status"]["readyReplicas"]) = (json!(2), json!(2));
            }],
            &[],
        ),
        (
            "briefly unready",
            &[|scene| {
                let unready = json!([{"type": "Ready", "status": "False", "lastTransitionTime": scene.now}]);
                notes(scene)["status"]["conditions"] = unready;
            }],
            &["worker1", "worker3"],
        ),
    ];
    for (row, changes, expected) in rows {
        let mut sim = pulling();
        for change in changes {
            change(&mut sim.scene);
        }
        sim.run_until(Cordoning, 0);
        assert_eq!(pulls(&sim).iter().map(|pull| pull.node.as_str()).collect::<Vec<_>>(), expected, "{row}");
    }
}

#[test]
fn a_request_waits_for_a_slow_pull_and_leaves_no_pod() {
    let mut sim = pulling();
    sim.scene.cluster.pull_status = waiting("ContainerCreating", "");
    advance_for(&mut sim, 600);
    assert_eq!(sim.status().message, format!("waits: pulling {IMAGE} before the cordon"));

    for pod in sim.scene.world.of(SourceId::CanaryPods) {
        pod["status"] = pulled();
    }
    sim.run();
    assert_eq!((sim.phase(), attempts(&sim)), (Succeeded, 2), "{}", sim.describe());
    assert_eq!(*sim.scene.world.of(SourceId::CanaryPods), [Value::Null; 0]);
}

#[test]
fn only_a_known_result_counts_as_a_pull() {
    let deadline = json!({"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown"}});
    let rows = [
        (pulled(), true),
        (waiting("CreateContainerError", "is a directory"), true),
        (waiting("ImagePullBackOff", ""), false),
        (waiting("ContainerCreating", ""), false),
        (status("Failed", deadline), false),
        (json!({"phase": "Succeeded"}), false),
    ];
    for (status, starts) in rows {
        let mut sim = pulling();
        sim.scene.cluster.pull_status = status.clone();
        advance_for(&mut sim, if starts { 20 } else { 1230 });
        let is_blocked = sim.status().findings.iter().any(|finding| finding.reason == Reason::ImagePullFailed);
        assert_eq!((sim.phase() != Pending, is_blocked), (starts, !starts), "{status}: {}", sim.describe());
    }
}

#[test]
fn a_failed_pull_is_repeated_on_one_node_after_growing_pauses() {
    for (error, retries) in [("not found", 3), ("429 Too Many Requests", 0)] {
        let mut sim = failed(error);
        assert!(sim.status().blocked_since.is_some() && sim.status().message.contains(IMAGE), "{}", sim.describe());
        assert_eq!(*sim.scene.world.of(SourceId::CanaryPods), [Value::Null; 0]);

        advance_for(&mut sim, 3000);
        assert_eq!((sim.phase(), attempts(&sim)), (Pending, 2 + retries), "{error}");
    }
}

#[test]
fn each_remedy_lets_the_request_start() {
    let rows: [(&str, fn(&mut Scene), bool); 5] = [
        ("the image is back", |scene| scene.cluster.pull_status = pulled(), false),
        ("pinned", pin, false),
        ("exempt", |scene| notes(scene)["metadata"]["annotations"] = json!({names::ANNOTATION_EXEMPT: "a toy"}), true),
        ("the gate only warns", |scene| scene.settings.gates.extend([(GateId::Workloads, Policy::Warn)]), true),
        ("turned off", |scene| scene.settings.drain.pre_pull = false, false),
    ];
    for (row, remedy, warns) in rows {
        let mut sim = failed("not found");
        remedy(&mut sim.scene);
        sim.run_until(Cordoning, 0);
        assert_eq!(sim.status().warnings.iter().any(|warning| warning.contains(IMAGE)), warns, "{row}");
    }
}

#[test]
fn an_exemption_does_not_wait_for_a_repeated_pull_that_hangs() {
    let mut sim = failed("not found");
    sim.scene.cluster.pull_status = waiting("ContainerCreating", "");
    advance_for(&mut sim, 100);
    assert!(pulls(&sim).iter().any(|pull| pull.attempt.is_some()), "{}", sim.describe());

    notes(&mut sim.scene)["metadata"]["annotations"] = json!({names::ANNOTATION_EXEMPT: "a toy"});
    advance_for(&mut sim, 30);
    assert_ne!(sim.phase(), Pending, "{}", sim.describe());

    sim.run();
    assert_eq!((sim.phase(), sim.scene.world.of(SourceId::CanaryPods).len()), (Succeeded, 0));
}

#[test]
fn a_cancel_ends_the_pulls() {
    let mut sim = pulling();
    sim.scene.cluster.pull_status = waiting("ContainerCreating", "");
    advance_for(&mut sim, 20);
    sim.edit_spec(|spec| spec.cancel = operator_command(false));

    sim.run();
    assert_eq!((sim.phase(), sim.scene.world.of(SourceId::CanaryPods).len()), (Cancelled, 0));
}

#[test]
fn a_node_beyond_those_that_have_the_image_pulls_it() {
    let mut sim = pulling();
    for name in ["worker4", "worker5"] {
        let mut node = sim.scene.find("worker3").unwrap().clone();
        node["metadata"]["name"] = json!(name);
        sim.scene.world.of(SourceId::Nodes).push(node);
    }
    for name in ["worker1", "worker3", "worker4"] {
        sim.scene.find(name).unwrap()["status"]["images"] = json!([{"names": [IMAGE]}]);
    }

    assert_eq!(pulling_nodes(&mut sim), ["worker5"]);
}

#[test]
fn a_node_under_disk_pressure_pulls_nothing() {
    let mut sim = pulling();
    pull_always(&mut sim.scene);
    fill_disk(&mut sim.scene, "worker1");
    assert_eq!(pulling_nodes(&mut sim), ["worker3"]);
    fill_disk(&mut sim.scene, "worker3");
    assert_eq!(pulling_nodes(&mut sim), [TARGET]);
}

#[test]
fn an_image_that_no_node_has_the_space_for_is_named() {
    for (full, is_named) in [(&["worker1"][..], false), (&["worker1", "worker3"], true)] {
        let mut sim = pulling();
        sim.scene.settings.gates.insert(GateId::NodesReady, Policy::Warn);
        for node in full {
            fill_disk(&mut sim.scene, node);
        }
        sim.run_until(Cordoning, 0);

        let expected = format!("disk pressure kept the nodes from pulling {IMAGE}");
        assert_eq!(sim.status().warnings.contains(&expected), is_named, "{:?}", sim.status().warnings);
    }
}

#[test]
fn a_failed_pull_is_still_named_while_its_nodes_are_unavailable() {
    let mut sim = failed("not found");
    for node in ["worker1", "worker3"] {
        sim.scene.find(node).unwrap()["spec"]["unschedulable"] = json!(true);
    }
    advance_for(&mut sim, 40);
    assert!(sim.status().findings.iter().all(|finding| finding.reason != Reason::ImagePullFailed));

    let (facts, settings, now) = (sim.scene.facts(), &sim.scene.settings, sim.scene.now);
    let input =
        crate::preview::Input { facts: &facts, settings, leader: None, scope: None, manual: true, now, at: None };
    let findings = crate::preview::node(&input, TARGET).unwrap().findings;
    assert!(
        findings.iter().any(|finding| finding.blocks() && finding.reason == Reason::ImagePullFailed),
        "{findings:?}"
    );
}

#[test]
fn any_pod_that_maint_has_created_is_left_to_the_reboot() {
    for namespace in [names::CANARY, "maint-actions"] {
        let mut sim = pulling();
        sim.scene.world.of(SourceId::TargetPods).push(json!({
            "metadata": {"name": "of-another-run", "namespace": namespace, "uid": "other", "labels": {"app.kubernetes.io/managed-by": "maint"}},
            "spec": {"nodeName": TARGET}, "status": {"phase": "Pending"},
        }));
        sim.run_until(crate::api::Phase::Acting, 0);
        assert!(sim.scene.world.of(SourceId::TargetPods).iter().any(|pod| pod["metadata"]["uid"] == "other"));
    }
}

#[test]
fn full_nodes_delay_nothing_and_prove_nothing() {
    let mut sim = pulling();
    sim.scene.cluster.pull_status = json!({"phase": "Failed", "reason": "OutOfpods"});
    sim.run_until(Cordoning, 0);
    assert_eq!(sim.status().warnings, [format!("no node had room for a pod to pull {IMAGE}")]);
}

#[test]
fn a_request_that_times_out_says_which_pull_it_waited_for() {
    for (status, advice) in [("ContainerCreating", "a longer --wait"), ("ErrImagePull", "the pod to be pinned")] {
        let mut sim = pulling();
        sim.scene.settings.run.start_timeout_seconds = 40;
        sim.scene.cluster.pull_status = waiting(status, "");
        sim.run_until(Cancelled, 0);

        let text = sim.status().outbox.last().unwrap().text.clone();
        assert!(text.contains(IMAGE) && text.contains(advice), "{text}");
    }
}

#[test]
fn an_override_of_the_gate_skips_the_pulls() {
    let mut sim = pulling();
    sim.edit_spec(|spec| spec.overrides = override_gate(GateId::Workloads.as_str()));
    sim.run_until(Cordoning, 0);
    assert_eq!(attempts(&sim), 0);
}

#[test]
fn a_pull_whose_pod_is_refused_is_not_checked() {
    let rows: [(fn(&mut Scene), &str); 2] = [
        (|scene| scene.cluster.rejects_pods = true, "violates PodSecurity"),
        (|scene| scene.cluster.pull_status = json!({"phase": "Failed", "reason": "OutOfmemory"}), "OutOfmemory"),
    ];
    for (refuse, cause) in rows {
        let mut sim = pulling();
        let limit = after(sim.scene.now, 30);
        refuse(&mut sim.scene);
        sim.run_until(Cordoning, 0);
        assert!(sim.scene.now <= limit, "{}", sim.describe());

        sim.scene.cluster.rejects_pods = false;
        sim.run();
        let text = sim.status().outbox.pop().unwrap().text;
        let warning = format!("the pull of {IMAGE} was not checked, because its pod was refused: {cause}");
        assert_eq!((sim.phase(), sim.status().warnings), (Succeeded, vec![warning]));
        assert!(text.lines().next().unwrap().contains("(not checked: pre-pull)"), "{text}");
    }
}

#[test]
fn a_refusal_does_not_end_a_known_failure() {
    let mut sim = failed("not found");
    sim.scene.cluster.rejects_pods = true;
    advance_for(&mut sim, 600);
    assert!(pulls(&sim).iter().any(|pull| !pull.refusal.is_empty()), "{}", sim.describe());
    assert!(sim.phase() == Pending && sim.status().message.contains("not found"), "{}", sim.describe());
}

#[test]
fn the_plan_and_the_check_of_a_node_name_the_pull_for_which_its_request_waits() {
    let mut sim = failed("not found");
    let mut facts = sim.scene.facts();
    facts.maintenances = crate::testing::valid(&[json!(sim.scene.maintenance)]);

    let (settings, now) = (&sim.scene.settings, sim.scene.now);
    let input =
        crate::preview::Input { facts: &facts, settings, leader: None, scope: None, manual: true, now, at: None };
    let findings = crate::preview::node(&input, TARGET).unwrap().findings;
    assert!(findings.iter().any(|finding| finding.blocks() && finding.message.contains(IMAGE)), "{findings:?}");

    let scope = Scope::find(settings, Scope::DEFAULT).unwrap();
    let check = BatchEvaluation { settings, scope: &scope, moment: Moment::Start, trigger: Trigger::Manual, now };
    for (node, is_named) in [(TARGET, true), ("worker3", false)] {
        let mut findings = check.findings(&mut facts, &[node.to_owned()]).remove(0);
        check.add_failed_pull(&facts, node, &mut findings);
        let names_it = |finding: &Finding| finding.blocks() && finding.reason == Reason::ImagePullFailed;
        assert_eq!(findings.iter().any(names_it), is_named, "{node}");
    }
}

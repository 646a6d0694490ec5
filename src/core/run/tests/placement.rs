//! Tests of a leader whose pod is on the target: it hands over, declines the Lease, rolls back, or is evicted last.

use serde_json::{Value, json};

use super::simulation::{Simulation, spec};
use super::table::{Row, case, check, halt, new_leader, pods_stay, reboot};
use super::world::{Pods, Scene, TARGET, later};
use crate::api::Phase::{Acting, Cordoning, Draining, Returning, Verifying};
use crate::api::v1alpha1::{Maintenance, MaintenanceStatus};
use crate::api::{Reason, SourceId, Trigger};
use crate::drain::EvictionHistory;
use crate::facts::{Facts, MaintenanceSummary, Observation, Source as _};
use crate::run::{Effect, LeaderPlacement, Step, declines_lease};

/// One of maint's own pods.
pub(super) fn own_pod(name: &str, node: &str, ready: &str) -> Value {
    json!({
        "metadata": {"name": name, "namespace": "maint", "uid": format!("uid-{name}"),
            "labels": {"app.kubernetes.io/name": "maint"},
            "ownerReferences": [{"kind": "ReplicaSet", "name": "maint", "controller": true}]},
        "spec": {"nodeName": node},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]},
    })
}

fn place_leader(scene: &mut Scene, node: &str) {
    scene.placement = Some(LeaderPlacement { node: node.to_owned(), hand_over_from: scene.now });
    *scene.world.of(SourceId::OwnPods) = vec![own_pod("maint-1", node, "True")];
}

fn on_the_target(scene: &mut Scene) {
    place_leader(scene, TARGET);
    scene.world.of(SourceId::OwnPods).push(own_pod("maint-2", "worker1", "True"));
}

fn alone(scene: &mut Scene) {
    place_leader(scene, TARGET);
    scene.settings.run.allow_self = true;
}

fn decision_of(step: &Step) -> &'static str {
    let blocked = step.status.findings.iter().any(|finding| finding.reason == Reason::LeaderOnTarget);
    match (step.hand_over, step.effects.first(), blocked) {
        (true, None, false) => "hands over",
        (false, Some(Effect::AddFinalizer), false) => "starts",
        (false, None, true) => "blocked",
        (false, None, false) => "waits",
        _ => "confused",
    }
}

#[test]
fn start_depends_on_leader_placement() {
    type Setup = fn(&mut Scene);
    let rows: [(&str, Setup, &str); 12] = [
        ("the leader's node is unknown", |_| {}, "starts"),
        ("the leader runs elsewhere", |scene| place_leader(scene, "worker1"), "starts"),
        ("on the target, another is Ready elsewhere", on_the_target, "hands over"),
        ("on the target, alone", |scene| place_leader(scene, TARGET), "blocked"),
        ("on the target, alone, and that is allowed", alone, "starts"),
        (
            "allowed, but another could lead",
            |scene| {
                on_the_target(scene);
                scene.settings.run.allow_self = true;
            },
            "hands over",
        ),
        (
            "the other one is not Ready",
            |scene| {
                place_leader(scene, TARGET);
                scene.world.of(SourceId::OwnPods).push(own_pod("maint-2", "worker1", "False"));
            },
            "blocked",
        ),
        (
            "the other one is on the target too",
            |scene| {
                place_leader(scene, TARGET);
                scene.world.of(SourceId::OwnPods).push(own_pod("maint-2", TARGET, "True"));
            },
            "blocked",
        ),
        (
            "the other one is being deleted",
            |scene| {
                on_the_target(scene);
                scene.world.of(SourceId::OwnPods)[1]["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:00:00Z");
            },
            "blocked",
        ),
        (
            "a pod of that name in another namespace",
            |scene| {
                on_the_target(scene);
                scene.world.of(SourceId::OwnPods)[1]["metadata"]["namespace"] = json!("elsewhere");
            },
            "blocked",
        ),
        (
            "the pods cannot be read, although it is allowed",
            |scene| {
                alone(scene);
                scene.cluster.unreadable.insert(SourceId::OwnPods);
            },
            "blocked",
        ),
        (
            "no replica took the Lease last time",
            |scene| {
                on_the_target(scene);
                scene.placement = Some(LeaderPlacement { node: TARGET.into(), hand_over_from: later(scene.now, 1) });
            },
            "blocked",
        ),
    ];
    for (name, setup, expected) in rows {
        let mut sim = Simulation::new(reboot());
        setup(&mut sim.scene);
        let (maintenance, facts) = (sim.scene.maintenance.clone().expect("a record"), sim.scene.facts());
        let step = sim.decide(&maintenance, &facts, &EvictionHistory::default());
        assert_eq!(decision_of(&step), expected, "{name}: {step:#?}");
    }
}

/// The scene's facts with a second Maintenance.
fn facts_with_other(sim: &mut Simulation, own: &Maintenance, other: &Maintenance) -> Facts {
    let item = |maintenance: &Maintenance| MaintenanceSummary::item(&serde_json::to_value(maintenance).expect("JSON"));
    let maintenances = Observation::Known { value: vec![item(own), item(other)], at: sim.scene.now };
    Facts { maintenances, ..sim.scene.facts() }
}

/// A run of another node, in this phase.
fn other_run(node: &str, phase: &str, blocked: bool) -> Maintenance {
    let mut other = Maintenance::new("other-1", spec("reboot", "pod"));
    other.metadata.uid = Some("uid-other".into());
    node.clone_into(&mut other.spec.node_name);
    other.status = Some(MaintenanceStatus {
        phase: phase.into(),
        blocked_since: blocked.then(|| "2026-11-30T00:00:00Z".into()),
        ..Default::default()
    });
    other
}

#[test]
fn a_hand_over_waits_for_other_runs_and_for_the_gates() {
    let mut sim = Simulation::new(reboot());
    on_the_target(&mut sim.scene);
    sim.scene.settings.limits.max_unavailable = 2;
    let maintenance = sim.scene.maintenance.clone().expect("a record");
    let other = other_run("laptop", "Settling", false);
    let facts = facts_with_other(&mut sim, &maintenance, &other);
    let step = sim.decide(&maintenance, &facts, &EvictionHistory::default());
    assert_eq!(decision_of(&step), "waits", "{step:#?}");
    assert!(step.status.message.contains("after the run in flight ends"), "{}", step.status.message);
    // An unchanged message causes no second write.
    let mut again = maintenance.clone();
    again.status = Some(step.status.clone());
    assert_eq!(sim.decide(&again, &facts, &EvictionHistory::default()).status, step.status);

    halt(&mut sim);
    let facts = sim.scene.facts();
    let step = sim.decide(&maintenance, &facts, &EvictionHistory::default());
    assert_eq!(decision_of(&step), "waits", "halted: the leader stays where it is");
}

/// Otherwise two replicas that each have a run on their own node would pass the Lease back and forth.
#[test]
fn no_hand_over_to_a_replica_that_would_decline() {
    let rows = [
        ("no run on its node", "laptop", "Pending", false, "hands over"),
        ("a request on its node that could start", "worker1", "Pending", false, "waits"),
        ("a blocked request on its node", "worker1", "Pending", true, "hands over"),
        ("a run on its node that is over", "worker1", "Succeeded", false, "hands over"),
    ];
    for (name, node, phase, blocked, expected) in rows {
        let mut sim = Simulation::new(reboot());
        on_the_target(&mut sim.scene);
        let mut maintenance = sim.scene.maintenance.clone().expect("a record");
        // Manual requests are not queued.
        maintenance.spec.trigger = Trigger::Manual.into();
        let other = other_run(node, phase, blocked);
        let facts = facts_with_other(&mut sim, &maintenance, &other);
        let step = sim.decide(&maintenance, &facts, &EvictionHistory::default());
        assert_eq!(decision_of(&step), expected, "{name}: {step:#?}");
        if expected == "waits" {
            assert!(step.status.message.contains("after the run on its own node ends"), "{}", step.status.message);
        }
    }
}

fn leader_moves(sim: &mut Simulation) {
    sim.scene.term += 1;
    sim.scene.placement = Some(LeaderPlacement { node: "worker1".into(), hand_over_from: sim.scene.now });
}

/// An expired Lease is taken by the replica on the target.
fn takes_over(sim: &mut Simulation) {
    new_leader(sim);
    on_the_target(&mut sim.scene);
}

/// The same, and the pod of the crashed leader is gone.
fn takes_over_alone(sim: &mut Simulation) {
    new_leader(sim);
    place_leader(&mut sim.scene, TARGET);
}

fn next_step(sim: &mut Simulation) -> Step {
    let (maintenance, facts) = (sim.scene.maintenance.clone().expect("a record"), sim.scene.facts());
    sim.decide(&maintenance, &facts, &EvictionHistory::default())
}

#[test]
fn a_new_leader_on_the_target_waits_for_another_replica_and_hands_over() {
    for phase in [Cordoning, Draining, Acting] {
        let mut sim = Simulation::new(reboot());
        sim.scene.settings.run = crate::config::RunSettings::default();
        sim.run_until(phase, 0);
        takes_over_alone(&mut sim);
        for _ in 0..5 {
            assert_eq!(decision_of(&next_step(&mut sim)), "waits", "{}", sim.describe());
            sim.advance();
        }
        on_the_target(&mut sim.scene);
        assert_eq!(decision_of(&next_step(&mut sim)), "hands over", "{}", sim.describe());
        sim.advance();
        leader_moves(&mut sim);
        sim.run();
        assert_eq!(sim.status().outcome.as_str(), "Proven", "{}", sim.describe());
    }
}

#[test]
fn a_new_leader_on_the_target_closes_the_grant_while_it_waits() {
    let mut sim = Simulation::new(super::table::by_kured());
    super::table::with_kured(&mut sim.scene);
    sim.until_granted();
    place_leader(&mut sim.scene, TARGET);
    let step = next_step(&mut sim);
    assert!(step.status.phase == Acting && step.status.intent.is_none(), "{step:#?}");
    assert!(step.status.kured.is_some_and(|kured| kured.closing.is_some()));
}

const ROWS: &[Row] = &[
    case("handed over: the other one continues")
        .setup(on_the_target)
        .events(&[(crate::api::Phase::Pending, 3, leader_moves)])
        .succeeds()
        .says(" and verified"),
    case("took over while draining, and no other replica comes")
        .setup(pods_stay)
        .events(&[(Draining, 1, takes_over_alone)])
        .rolls_back("LeaderOnTarget")
        .says("no other replica has taken over"),
    case("at the hand-over of the node")
        .spec(super::table::unclaimed)
        .events(&[(Acting, 1, takes_over_alone)])
        .rolls_back("LeaderOnTarget")
        .says("no other replica has taken over"),
    case("after commit it continues")
        .events(&[(Returning, 1, takes_over)])
        .succeeds()
        .effects(
            "add-finalizer cordon evict create-action-pod cordon uncordon mark-proven delete-action-pod \
             remove-finalizer",
        )
        .says(" and verified"),
    case("and verifies the node")
        .events(&[(Verifying, 1, takes_over)])
        .succeeds()
        .effects(
            "add-finalizer cordon evict create-action-pod cordon uncordon mark-proven delete-action-pod \
             remove-finalizer",
        )
        .says(" and verified"),
    case("alone and allowed: it continues elsewhere")
        .setup(alone)
        .events(&[(Draining, 0, leader_moves)])
        .succeeds()
        .says(" and verified"),
];

#[test]
fn leader_changes_during_a_run() {
    check(ROWS);
}

#[test]
fn own_pod_is_evicted_last() {
    let mut sim = Simulation::new(reboot());
    alone(&mut sim.scene);
    sim.scene.cluster.pods = Pods::Stay;
    sim.run_until(Draining, 0);
    let maintenance = sim.scene.maintenance.clone().expect("a record");
    let rows: [(&str, &[(&str, bool)], &[&str]); 4] = [
        ("others first", &[("maint-1", false), ("web-0", false), ("web-1", false)], &["web-0", "web-1"]),
        ("they are ending", &[("maint-1", false), ("web-0", true)], &[]),
        ("they are gone", &[("maint-1", false)], &["maint-1"]),
        ("it is terminating", &[("maint-1", true)], &[]),
    ];
    for (name, pods, expected) in rows {
        let documents = pods.iter().map(|(name, ending)| {
            let mut pod = own_pod(name, TARGET, "True");
            if name.starts_with("web") {
                pod["metadata"]["namespace"] = json!("shop");
            }
            if *ending {
                pod["metadata"]["deletionTimestamp"] = json!(later(sim.scene.now, 30).to_string());
            }
            pod
        });
        *sim.scene.world.of(SourceId::TargetPods) = documents.collect();
        let facts = sim.scene.facts();
        let effects = sim.decide(&maintenance, &facts, &EvictionHistory::default()).effects;
        let evicted: Vec<String> = effects
            .into_iter()
            .flat_map(|effect| if let Effect::Evict(batch) = effect { batch } else { Vec::new() })
            .map(|eviction| eviction.name)
            .collect();
        assert_eq!(evicted, expected, "{name}");
    }
}

#[test]
fn replica_declines_the_lease_while_its_node_has_a_run() {
    let maintenance = |node: &str, phase: &str| {
        let mut maintenance = Maintenance::new(
            "a",
            crate::api::v1alpha1::MaintenanceSpec { node_name: node.into(), ..spec("reboot", "pod") },
        );
        if !phase.is_empty() {
            maintenance.status = Some(MaintenanceStatus { phase: phase.into(), ..Default::default() });
        }
        maintenance
    };
    let blocked = |mut maintenance: Maintenance| {
        if let Some(status) = &mut maintenance.status {
            status.blocked_since = Some("2026-11-30T00:00:00Z".into());
        }
        maintenance
    };
    let rows = [
        (vec![], false),
        (vec![maintenance(TARGET, "")], true),
        (vec![maintenance(TARGET, "Pending")], true),
        (vec![maintenance(TARGET, "Held")], true),
        (
            vec![maintenance(TARGET, "Succeeded"), maintenance(TARGET, "Failed"), maintenance(TARGET, "Cancelled")],
            false,
        ),
        (vec![maintenance("worker1", "Draining")], false),
        (vec![maintenance("worker1", "Draining"), maintenance(TARGET, "Pending")], false),
        (vec![maintenance("worker1", "Settling"), maintenance(TARGET, "Pending")], true),
        (vec![maintenance("worker1", "Draining"), maintenance(TARGET, "Draining")], true),
        (vec![blocked(maintenance(TARGET, "Pending"))], false),
        (vec![blocked(maintenance(TARGET, "Draining"))], true),
    ];
    for (maintenances, expected) in rows {
        assert_eq!(declines_lease(&maintenances, TARGET), expected, "{maintenances:#?}");
    }
}

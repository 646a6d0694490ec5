//! The volumes are checked again before an instance manager is evicted.

use serde_json::json;

use super::simulation::{Simulation, spec};
use super::world::later;
use crate::api::{Outcome, Phase, SourceId};
use crate::drain::EvictionHistory;
use crate::facts::Observation;
use crate::run::{Effect, Step, required_facts};

/// A run that is about to drain a node whose only evictable pod is an instance manager without a budget.
fn draining() -> Simulation {
    let mut sim = Simulation::new(spec("reboot", "pod"));
    sim.scene.world.install_longhorn();
    sim.scene.world.of(SourceId::TargetPods).remove(1);
    sim.scene.world.of(SourceId::TargetPods)[0]["metadata"]["labels"] =
        json!({"longhorn.io/component": "instance-manager"});
    assert!((0..50).any(|_| sim.advance() && sim.phase() == Phase::Draining), "{}", sim.describe());
    sim
}

fn evicts(step: &Step) -> bool {
    step.effects.iter().any(|effect| matches!(effect, Effect::Evict(_)))
}

#[test]
fn instance_manager_is_evicted_only_with_newly_read_volumes() {
    let mut sim = draining();
    let (mut maintenance, mut facts) = (sim.scene.maintenance.clone().expect("a record"), sim.scene.facts());
    assert!(evicts(&sim.decide(&maintenance, &facts, &EvictionHistory::default())));
    facts.longhorn_volumes = Observation::NotQueried;
    let step = sim.decide(&maintenance, &facts, &EvictionHistory::default());
    assert!(!evicts(&step) && step.wake_at == sim.scene.now);
    maintenance.status = Some(step.status);
    let required = required_facts(&maintenance, &sim.scene.settings, step.awaits.as_ref());
    assert!(required.sources.contains(&SourceId::LonghornVolumes));
}

#[test]
fn replica_that_fails_elsewhere_keeps_the_instance_manager() {
    let mut sim = draining();
    sim.scene.world.named(SourceId::LonghornReplicas, "pvc-a-r-worker1")["spec"]["failedAt"] =
        json!(sim.scene.now.to_string());
    sim.advance();
    let finding =
        |sim: &Simulation| sim.status().findings.into_iter().find(|finding| finding.gate == "longhorn-volumes");
    let first = finding(&sim).expect("a finding");
    assert_eq!(first.reason.as_str(), "LonghornVolumeDegraded");
    sim.scene.now = later(sim.scene.now, 10);
    sim.advance();
    assert_eq!(finding(&sim), Some(first));
    assert!((0..200).any(|_| !sim.advance()), "{}", sim.describe());
    assert_eq!(sim.status().outcome, Outcome::HandoverTimeout);
    assert!(sim.scene.world.of(SourceId::TargetPods).iter().any(|pod| pod["metadata"]["name"] == "web-0"));
}

#[test]
fn drain_that_longhorn_holds_shows_the_rebuild() {
    let mut sim = draining();
    let world = &mut sim.scene.world;
    let manager = &mut world.of(SourceId::TargetPods)[0]["metadata"];
    manager["namespace"] = json!("longhorn-system");
    manager["labels"]["longhorn.io/node"] = json!("worker2");
    world.named(SourceId::LonghornVolumes, "pvc-a")["status"]["robustness"] = json!("degraded");
    world.named(SourceId::LonghornReplicas, "pvc-a-r-worker3")["spec"]["healthyAt"] = json!("");
    let engine = &mut world.named(SourceId::LonghornEngines, "pvc-a-e-0")["status"];
    engine["replicaModeMap"]["pvc-a-r-worker3"] = json!("WO");
    engine["rebuildStatus"] = json!({"tcp://worker3:10000": {"isRebuilding": true, "progress": 42}});

    let (mut maintenance, facts) = (sim.scene.maintenance.clone().expect("a record"), sim.scene.facts());
    let step = sim.decide(&maintenance, &facts, &EvictionHistory::default());
    assert!(!evicts(&step));
    let shown = step.status.findings.iter().any(|finding| finding.shows_progress() && finding.message.contains("42%"));
    assert!(shown, "{:?}", step.status.findings);
    maintenance.status = Some(step.status);
    let required = required_facts(&maintenance, &sim.scene.settings, step.awaits.as_ref());
    assert!(required.sources.contains(&SourceId::LonghornEngines));

    // A rebuild may take longer than the hand-over timeout.
    assert!((0..2000).any(|_| !sim.advance()), "{}", sim.describe());
    assert_eq!(sim.status().outcome, Outcome::DrainDeadline);
}

#[test]
fn a_claim_that_is_deleted_during_a_cordon_only_run_prevents_the_reboot() {
    let scope = "[scopes.quick]\nstrategy = 'cordon-only'\nreboots = true";
    // The second step of Acting has the intent, and would create the action pod.
    for steps in [0, 1] {
        let mut sim = Simulation::new(spec("quick", "pod"));
        sim.scene.settings.scopes = crate::testing::settings(scope).scopes;
        let world = &mut sim.scene.world;
        world.of(SourceId::TargetPods)[0]["spec"]["volumes"] =
            json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
        world.of(SourceId::PersistentVolumeClaims).push(json!({"metadata": {"name": "data", "namespace": "shop"}}));
        world.of(SourceId::PersistentVolumes);
        sim.run_until(Phase::Acting, steps);
        let required = required_facts(sim.scene.maintenance.as_ref().expect("a record"), &sim.scene.settings, None);
        assert!(required.sources.contains(&SourceId::PersistentVolumeClaims));
        let claim = sim.scene.world.named(SourceId::PersistentVolumeClaims, "data");
        claim["metadata"]["deletionTimestamp"] = json!(sim.scene.now.to_string());
        sim.run();
        assert_eq!(sim.effect_line(), "add-finalizer cordon uncordon remove-finalizer", "{}", sim.describe());
        assert!(sim.status().message.contains("ClaimBeingDeleted"), "{}", sim.describe());
    }
}

//! Runs that release 0.1.0 left in flight or held are continued after an upgrade.

use serde_json::json;

use super::simulation::Simulation;
use super::table::{power_loss, with_kured};
use super::world::{TARGET, UID};
use crate::api::v1alpha1::{Maintenance, PodWait};
use crate::api::{Phase, SourceId, Time, names};

macro_rules! stored {
    ($state:literal) => {
        include_str!(concat!("../../../../tests/fixtures/released/0.1.0/", $state, "/maintenances.jsonl"))
    };
}

/// The run in this phase under a new leader, on a drained node that matches what it recorded.
fn upgraded(maintenances: &str, phase: Phase) -> Simulation {
    let mut maintenances = maintenances.lines().map(|line| serde_json::from_str::<Maintenance>(line).unwrap());
    let mut maintenance = maintenances.find(|maintenance| maintenance.phase() == phase).unwrap();
    (maintenance.spec.node_name, maintenance.metadata.uid) = (TARGET.to_owned(), Some(UID.to_owned()));
    let status = maintenance.status.clone().unwrap();
    let mut sim = Simulation::new(maintenance.spec.clone());
    let scene = &mut sim.scene;
    (scene.now, scene.term) = (status.step_started_at.as_ref().and_then(Time::instant).unwrap(), status.term + 1);
    scene.maintenance = Some(maintenance);
    scene.world.of(SourceId::TargetPods).clear();
    let (recorded, node) = (status.node.unwrap(), scene.find(TARGET).unwrap());
    node["metadata"]["uid"] = json!(recorded.uid);
    node["status"]["nodeInfo"]["bootID"] =
        json!(if recorded.boot_id_after.is_empty() { recorded.boot_id_before } else { recorded.boot_id_after });
    scene.cordon(TARGET, true, names::FIELD_MANAGER);
    scene.annotate(TARGET, names::ANNOTATION_OWNER, Some(json!({"maintenance": UID, "term": status.term}).to_string()));
    sim
}

#[test]
fn stored_runs_are_continued_to_their_end() {
    let rows: [(&str, Phase, fn(&mut Simulation)); 3] = [
        (stored!("night-held"), Phase::Held, |_| {}),
        (stored!("observe-held-did-not-reboot"), Phase::Held, power_loss),
        (stored!("orphaned-lock-in-flight"), Phase::Acting, |sim| with_kured(&mut sim.scene)),
    ];
    for (maintenances, phase, event) in rows {
        let mut sim = upgraded(maintenances, phase);
        let timeline = sim.status().timeline;
        event(&mut sim);
        sim.run();
        assert_eq!(
            (sim.status().outcome.as_str(), sim.scene.node_line().as_str()),
            ("Proven", "schedulable"),
            "{}",
            sim.describe()
        );
        assert!(sim.status().timeline.starts_with(&timeline));
        sim.assert_nothing_left(phase.as_str());
    }
}

#[test]
fn the_pods_of_a_stored_drain_are_read_from_its_lines() {
    let runs = stored!("stuck-pod-failed").lines().map(|line| serde_json::from_str::<Maintenance>(line).unwrap());
    let drains: Vec<_> = runs.filter_map(|run| run.status?.drain).collect();
    let pods: Vec<_> = drains[0].remaining().map(|(pod, _)| (pod.name, pod.state, pod.since)).collect();
    assert_eq!(pods, [("default/stuck-0".to_owned(), PodWait::Leaving.into(), None)]);
}

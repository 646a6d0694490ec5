//! A run ends only when the workloads that it evicted have recovered.

use serde_json::json;

use super::simulation::Simulation;
use super::table::*;
use super::world::Scene;
use crate::api::Phase::{Draining, Failed, Held, Succeeded};
use crate::api::{GateId, Policy, SourceId};
use crate::run::required_facts;

#[test]
fn a_workload_that_stays_down_holds_the_run_until_it_is_back() {
    let rows: [(fn(&mut Scene), &str); 2] = [(healthy, "NotSettled"), (foreign_cordon, "WorkloadNotRecovered")];
    for (setup, outcome) in rows {
        let mut sim = Simulation::new(manual());
        setup(&mut sim.scene);
        let world = &mut sim.scene.world;
        *world.of(SourceId::WorkloadPods) = world.of(SourceId::TargetPods).clone();
        let set = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {"replicas": 2}, "status": {}});
        world.of(SourceId::ReplicaSets).push(set);
        sim.run_until(Draining, 0);
        let pods = std::mem::take(sim.scene.world.of(SourceId::WorkloadPods));
        sim.run();
        assert_eq!((sim.phase(), sim.status().outcome.as_str()), (Held, outcome));
        assert!(
            sim.status().message.contains("ReplicaSet shop/web has not recovered (0/2 Ready)"),
            "{}",
            sim.describe()
        );
        let read = required_facts(sim.scene.maintenance.as_ref().unwrap(), &sim.scene.settings, None).sources;
        assert!(read.contains(&SourceId::WorkloadPods));
        *sim.scene.world.of(SourceId::WorkloadPods) = pods;
        sim.run_until(Succeeded, 0);
    }
}

#[test]
fn nothing_is_evicted_until_the_workloads_are_recorded() {
    let mut sim = Simulation::new(reboot());
    sim.scene.cluster.unreadable.insert(SourceId::ReplicaSets);
    // These gates would not let the run start.
    sim.scene.settings.gates.extend([(GateId::Replacements, Policy::Off), (GateId::Workloads, Policy::Warn)]);
    sim.run();
    assert_eq!((sim.phase(), sim.effect_line().as_str()), (Failed, "add-finalizer cordon uncordon remove-finalizer"));
}

#[test]
fn a_pod_that_came_after_the_cordon_joins_when_the_node_goes_down() {
    let mut sim = Simulation::new(reboot());
    pods_stay(&mut sim.scene);
    sim.run_until(Draining, 1);
    let mut pod = crate::testing::pod("late-0");
    pod["metadata"]["ownerReferences"] = json!([{"kind": "StatefulSet", "name": "late", "controller": true}]);
    sim.scene.world.of(SourceId::TargetPods).push(pod);
    sim.scene.boot();
    sim.advance();
    let late = sim.status().workloads.into_iter().find(|workload| workload.name == "late");
    assert_eq!(late.map(|workload| workload.ready), Some(1), "{}", sim.describe());
}

//! A run ends only when the workloads that it evicted have recovered.

use serde_json::json;

use super::play::Play;
use super::table::*;
use super::world::Scene;
use crate::api::Phase::{Draining, Failed, Held, Succeeded};
use crate::api::SourceId;
use crate::plan::wanted;

#[test]
fn a_workload_that_stays_down_holds_the_run_until_it_is_back() {
    let rows: [(fn(&mut Scene), &str); 2] = [(healthy, "NotSettled"), (theirs, "WorkloadNotRecovered")];
    for (setup, outcome) in rows {
        let mut play = Play::new(by_hand());
        setup(&mut play.scene);
        let world = &mut play.scene.world;
        *world.of(SourceId::WorkloadPods) = world.of(SourceId::TargetPods).clone();
        let set = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {"replicas": 2}, "status": {}});
        world.of(SourceId::ReplicaSets).push(set);
        play.run_until(Draining, 0);
        let pods = std::mem::take(play.scene.world.of(SourceId::WorkloadPods));
        play.run();
        assert_eq!((play.phase(), play.status().outcome.as_str()), (Held, outcome));
        assert!(play.status().message.contains("ReplicaSet shop/web has not recovered (0/2 Ready)"), "{}", play.told());
        let read = wanted(play.scene.record.as_ref().unwrap(), &play.scene.settings, None).sources;
        assert!(read.contains(&SourceId::WorkloadPods));
        *play.scene.world.of(SourceId::WorkloadPods) = pods;
        play.run_until(Succeeded, 0);
    }
}

#[test]
fn nothing_is_evicted_until_the_workloads_are_recorded() {
    let mut play = Play::new(reboot());
    play.scene.cluster.unreadable.insert(SourceId::ReplicaSets);
    play.run();
    assert_eq!((play.phase(), play.act_line().as_str()), (Failed, "add-finalizer cordon uncordon remove-finalizer"));
}

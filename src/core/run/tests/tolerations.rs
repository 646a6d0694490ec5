//! A run raises the tolerations of the pods that stay, and restores them.

use serde_json::{Value, json};

use super::simulation::{Simulation, operator_command};
use super::table::manual;
use super::world::{Scene, TARGET};
use crate::api::Phase::{Acting, Cancelled, Returning, Succeeded};
use crate::api::SourceId;
use crate::api::v1alpha1::TolerationSeconds;

impl Scene {
    pub(super) fn set_tolerations(&mut self, name: &str, tolerations: &[TolerationSeconds]) -> Result<(), String> {
        let status = self.maintenance.as_ref().and_then(|run| run.status.as_ref()).expect("a status");
        assert!(status.tolerations.iter().any(|entry| entry.name.ends_with(name)), "changed before it was stored");

        let pod = self.world.named(SourceId::TargetPods, name);
        if pod["metadata"]["labels"]["is-protected"] == "true" {
            return Err("403".to_owned());
        }
        for TolerationSeconds { index, seconds } in tolerations {
            pod["spec"]["tolerations"][usize::try_from(*index).unwrap()]["tolerationSeconds"] = json!(seconds);
        }
        Ok(())
    }
}

fn with_staying_pod(has_surge: bool) -> Simulation {
    let toleration =
        |taint: &str, seconds: i64| json!({"key": taint, "effect": "NoExecute", "tolerationSeconds": seconds});
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "notes", "uid": "uid-notes", "controller": true});
    let pod = json!({
        "metadata": {"name": "notes-0", "namespace": "shop", "uid": "uid-notes-0", "ownerReferences": [owner]},
        "spec": {"nodeName": TARGET, "volumes": [{"name": "data", "emptyDir": {}}], "tolerations": [
            toleration("example.com/a", 10),
            toleration("node.kubernetes.io/not-ready", 300),
            toleration("node.kubernetes.io/unreachable", 200),
        ]},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    let set = json!({"metadata": {"name": "notes", "namespace": "shop", "uid": "uid-notes"},
        "spec": {"replicas": 1}, "status": {"readyReplicas": 1, "currentReplicas": 1}});

    let mut sim = Simulation::new(manual());
    if has_surge {
        sim.scene.settings.drain.enable_surge();
    }
    sim.scene.settings.run.return_timeout_seconds = 1_200;
    sim.scene.world.of(SourceId::WorkloadPods).push(pod.clone());
    sim.scene.world.of(SourceId::TargetPods).push(pod);
    sim.scene.world.of(SourceId::StatefulSets).push(set);
    sim
}

fn seconds(sim: &mut Simulation) -> Vec<i64> {
    let all = sim.scene.world.named(SourceId::TargetPods, "notes-0")["spec"]["tolerations"].as_array().unwrap();
    all.iter().map(|one| &one["tolerationSeconds"]).filter_map(Value::as_i64).collect()
}

#[test]
fn they_last_for_the_return_timeout_and_only_with_surge() {
    for has_surge in [true, false] {
        let mut sim = with_staying_pod(has_surge);
        sim.run_until(Returning, 0);
        let limit = sim.status().limits.unwrap().return_seconds;
        assert_eq!(seconds(&mut sim), if has_surge { [10, limit, limit] } else { [10, 300, 200] });

        sim.run();
        assert_eq!((sim.phase(), seconds(&mut sim)), (Succeeded, vec![10, 300, 200]), "{}", sim.describe());
        assert_eq!((sim.status().tolerations, sim.status().warnings), (vec![], vec![]));
    }
}

#[test]
fn they_are_restored_after_a_cancel() {
    let mut sim = with_staying_pod(true);
    sim.run_until(Acting, 0);
    assert_ne!(seconds(&mut sim), [10, 300, 200]);

    sim.edit_spec(|spec| spec.cancel = operator_command(false));
    sim.run();
    assert_eq!((sim.phase(), seconds(&mut sim)), (Cancelled, vec![10, 300, 200]), "{}", sim.describe());
    sim.assert_nothing_left("a cancel");
}

#[test]
fn a_refusal_only_warns() {
    let mut sim = with_staying_pod(true);
    sim.scene.world.named(SourceId::TargetPods, "notes-0")["metadata"]["labels"] = json!({"is-protected": "true"});
    sim.run();

    let warning = "maint could not raise the tolerations of pod shop/notes-0, so worker2 may be away for only 3m20s";
    assert_eq!((sim.phase(), sim.status().warnings), (Succeeded, vec![warning.to_owned()]), "{}", sim.describe());
}

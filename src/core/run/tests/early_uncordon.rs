//! A workload that only the node admits returns before the paths to the kubelets are verified.

use serde_json::{Value, json};

use super::recovery::{advance_for, draining, set_pods};
use super::simulation::Simulation;
use super::table::*;
use crate::api::Phase::{Held, Returning, Succeeded, Verifying};
use crate::api::SourceId;

fn unschedulable(pod: &Value) -> Value {
    let mut pod = pod.clone();
    pod["spec"] = json!({});
    pod["status"] = json!({"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]});
    pod
}

/// A run whose node is about to return with a broken path, and the pods that `shop/web` had.
fn returning(replace: fn(&[Value]) -> Vec<Value>) -> (Simulation, Vec<Value>) {
    let (mut sim, pods) = draining();
    sim.run_until(Returning, 0);
    let replacements = replace(&pods);
    set_pods(&mut sim, &replacements);

    // The pods of a database have another controller.
    if let Some(kind) = replacements.first().and_then(|pod| pod["metadata"]["ownerReferences"][0]["kind"].as_str()) {
        let status = sim.scene.maintenance.as_mut().and_then(|run| run.status.as_mut()).expect("a status");
        status.workloads[0].kind = kind.to_owned();
    }
    break_path(&mut sim);
    (sim, pods)
}

/// Where a CSI plugin registers.
const PLUGINS: &str = "/var/lib/kubelet/plugins_registry";

/// Adds the DaemonSet of the node's daemon pod, with this host path.
fn add_daemon_set(sim: &mut Simulation, path: &str) {
    let set = sim.status().node.expect("a node").daemon_sets.remove(0);
    let (namespace, name) = set.split_once('/').expect("a full name");
    let spec = json!({"containers": [{"volumeMounts": [{"name": "host", "mountPath": "/host"}]}],
        "volumes": [{"name": "host", "hostPath": {"path": path}}]});
    sim.scene.world.of(SourceId::DaemonSets).push(json!({"metadata": {"name": name, "namespace": namespace},
        "spec": {"template": {"spec": spec}}, "status": {"desiredNumberScheduled": 3, "numberReady": 3}}));
}

fn all_wait(pods: &[Value]) -> Vec<Value> {
    vec![unschedulable(&pods[0]), unschedulable(&pods[1])]
}

fn as_instance(mut pod: Value, role: &str) -> Value {
    pod["metadata"]["ownerReferences"][0]["kind"] = json!("Cluster");
    pod["metadata"]["labels"] =
        json!({"cnpg.io/cluster": "db", "cnpg.io/podRole": "instance", "cnpg.io/instanceRole": role});
    pod
}

#[test]
fn only_a_workload_that_is_down_and_needs_the_node_ends_the_cordon() {
    let rows: [(&str, fn(&[Value]) -> Vec<Value>, bool); 6] = [
        ("no pod has a node", all_wait, true),
        ("one replica is Ready", |pods| vec![pods[0].clone(), unschedulable(&pods[1])], false),
        ("it has no pod", |_| Vec::new(), false),
        (
            "this node does not admit it either",
            |pods| {
                let mut pod = unschedulable(&pods[0]);
                pod["spec"]["nodeSelector"] = json!({"gpu": "true"});
                vec![pod]
            },
            false,
        ),
        (
            "a standby waits",
            |pods| vec![as_instance(pods[0].clone(), "primary"), as_instance(unschedulable(&pods[1]), "replica")],
            false,
        ),
        (
            "only a standby is Ready",
            |pods| vec![as_instance(pods[0].clone(), "replica"), as_instance(unschedulable(&pods[1]), "primary")],
            true,
        ),
    ];
    for (row, replace, uncordons) in rows {
        let (mut sim, _) = returning(replace);
        sim.run_until(Held, 1);
        assert_eq!(sim.status().outcome.as_str(), "KubeletUnreachable", "{row}");
        assert_eq!(sim.scene.node_line() == "schedulable", uncordons, "{row}: {}", sim.describe());
        assert!(!sim.effect_line().contains("mark"), "{row}: {}", sim.effect_line());
    }
}

#[test]
fn the_run_still_needs_all_sweeps() {
    let (mut sim, pods) = returning(all_wait);
    repair_path(&mut sim);
    sim.scene.settings.run.sweep_interval_seconds = 30;
    sim.run_until(Verifying, 0);
    advance_for(&mut sim, 10);
    assert_eq!((sim.phase(), sim.scene.node_line().as_str()), (Verifying, "schedulable"), "{}", sim.describe());

    set_pods(&mut sim, &pods);
    sim.run_until(Succeeded, 0);
    assert_eq!((sim.status().outcome.as_str(), sim.status().warnings), ("Proven", Vec::new()));
}

#[test]
fn a_stop_or_another_gate_keeps_the_cordon() {
    let rows: [(&str, fn(&mut Simulation)); 4] = [
        ("a halt", halt),
        ("a hold", hold),
        ("a storage plugin has no pod", |sim| {
            add_daemon_set(sim, PLUGINS);
            sim.scene.world.of(SourceId::TargetPods).clear();
        }),
        ("the pods cannot be read", |sim| sim.scene.cluster.unreadable.extend([SourceId::WorkloadPods])),
    ];
    for (row, event) in rows {
        let (mut sim, _) = returning(all_wait);
        event(&mut sim);
        sim.run_until(Held, 1);
        assert_ne!(sim.scene.node_line(), "schedulable", "{row}: {}", sim.describe());
    }
}

#[test]
fn a_held_run_uncordons_once_the_halt_has_ended() {
    let (mut sim, _) = returning(all_wait);
    halt(&mut sim);
    sim.run_until(Held, 1);

    unhalt(&mut sim);
    sim.run_until(Verifying, 0);
    sim.run_until(Held, 1);
    assert_eq!(sim.scene.node_line(), "schedulable", "{}", sim.describe());
}

#[test]
fn the_canary_passes_first_and_an_early_failure_is_repeated() {
    let (mut sim, pods) = returning(all_wait);
    sim.scene.settings.canary.enabled = true;
    sim.scene.cluster.canary = super::canary::CanaryBehavior::Counts("Failed", 0);
    sim.run_until(Held, 1);
    assert_eq!(sim.status().outcome.as_str(), "KubeletUnreachable", "{}", sim.describe());
    assert_ne!(sim.scene.node_line(), "schedulable");

    sim.scene.cluster.canary = super::canary::PASSING;
    repair_path(&mut sim);
    set_pods(&mut sim, &pods);
    sim.run_until(Succeeded, 0);
    assert_eq!(sim.status().canary.map(|canary| canary.attempt), Some(3));
}

/// The status of the node's DaemonSet pod, which gate `workloads` waits for.
fn daemon_status(sim: &mut Simulation) -> &mut Value {
    let mut pods = sim.scene.world.of(SourceId::TargetPods).iter_mut();
    &mut pods.find(|pod| pod["metadata"]["ownerReferences"][0]["kind"] == "DaemonSet").expect("a pod")["status"]
}

#[test]
fn a_canary_that_was_ahead_of_the_gates_is_repeated_as_soon_as_they_pass() {
    let (mut sim, _) = returning(all_wait);
    super::canary::enable_canary(&mut sim.scene, super::canary::CanaryBehavior::Counts("Failed", 0));
    add_daemon_set(&mut sim, PLUGINS);
    let ready = std::mem::replace(daemon_status(&mut sim), json!({"phase": "Pending"}));

    sim.run_until(Verifying, 10);
    let canary = sim.status().canary.expect("an attempt");
    assert_eq!((canary.attempt, canary.reason.as_str()), (1, "CanaryFailed"), "{}", sim.describe());
    assert_ne!(sim.scene.node_line(), "schedulable");

    sim.scene.cluster.canary = super::canary::PASSING;
    *daemon_status(&mut sim) = ready;
    sim.run_until(Verifying, 2);
    assert_eq!(sim.scene.node_line(), "schedulable", "{}", sim.describe());
}

#[test]
fn the_canary_runs_beside_the_examination_of_the_host() {
    let (mut sim, _) = returning(all_wait);
    sim.scene.settings.canary.enabled = true;
    let status = sim.scene.maintenance.as_mut().and_then(|run| run.status.as_mut()).expect("a status");
    status.host.as_mut().expect("a host").skipped.clear();

    sim.run_until(Verifying, 1);
    assert!(sim.effects.ends_with(&["create-preflight".into(), "create-canary".into()]), "{:?}", sim.effects);
    assert_ne!(sim.scene.node_line(), "schedulable");

    sim.advance();
    assert_eq!(sim.scene.node_line(), "schedulable", "{}", sim.describe());
}

#[test]
fn a_refused_canary_keeps_no_workload_down() {
    let (mut sim, _) = returning(all_wait);
    super::canary::enable_canary(&mut sim.scene, super::canary::CanaryBehavior::Refused);
    sim.run_until(Verifying, 7);
    assert_eq!(sim.scene.node_line(), "schedulable", "{}", sim.describe());
    assert_eq!(sim.status().skipped_checks[0].check, "canary");
}

#[test]
fn a_daemon_set_that_pods_do_not_need_holds_the_run_but_keeps_no_cordon() {
    let (mut sim, _) = returning(all_wait);
    repair_path(&mut sim);
    add_daemon_set(&mut sim, "/var/log");
    *daemon_status(&mut sim) = json!({"phase": "Pending"});
    sim.run_until(Held, 1);
    assert_eq!(sim.status().outcome.as_str(), "DaemonSetPodNotReady", "{}", sim.describe());
    assert_eq!(sim.scene.node_line(), "schedulable", "{}", sim.describe());
}

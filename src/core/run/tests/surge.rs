//! A run stores its intent, releases a pod, and then either evicts or restores it.

use serde_json::{Value, json};

use super::simulation::{Crash, Simulation, operator_command, spec};
use super::table::{halt, unhalt};
use super::world::{Scene, TARGET};
use crate::api::v1alpha1::MaintenanceSpec;
use crate::api::{Phase, Reason, SourceId};
use crate::drain::{LabelAction, LabelMove};
use crate::gates::testing::now;
use crate::preview::{Forecast, assume_request, forecast};
use crate::run::{Rejection, required_facts};
use crate::text::command::plain;

fn pod(name: &str, node: &str, ready: &str) -> Value {
    let owner =
        json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "blog-7d", "uid": "uid-7d", "controller": true});
    json!({
        "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}"),
            "labels": {"app": "blog", "pod-template-hash": "7d"}, "ownerReferences": [owner]},
        "spec": {"nodeName": node},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]},
    })
}

impl Scene {
    /// Applies the patch, and reacts as the ReplicaSet does.
    pub(super) fn move_label(&mut self, change: &LabelMove, effect: &str) -> Result<(), String> {
        if self.cluster.rejects_pods {
            let count = self.rejection.as_ref().filter(|known| known.pod == effect).map_or(0, |known| known.count) + 1;
            self.rejection = Some(Rejection { pod: effect.to_owned(), message: "forbidden".to_owned(), count });
            return Err("403".to_owned());
        }
        let mut old = pod(&change.name, TARGET, "True");
        let mut replacements = Vec::new();
        if change.action == LabelAction::Release {
            let status = self.maintenance.as_ref().and_then(|run| run.status.as_ref()).expect("a status");
            assert!(status.surges.iter().any(|surge| surge.uid == change.uid), "released without an intent");
            old["metadata"]["labels"] = json!({"app": "blog", "maint.dev/pod-template-hash": change.hash});
            old["metadata"]["ownerReferences"] = json!([]);
            replacements.push(pod("blog-7d-new", "worker1", "False"));
        } else {
            old["metadata"]["labels"]["maint.dev/pod-template-hash"] = json!(change.hash);
            replacements.push(old.clone());
        }
        *self.world.named(SourceId::TargetPods, &change.name) = old;
        *self.world.of(SourceId::WorkloadPods) = replacements;
        Ok(())
    }
}

/// A request for a node with the only pod of a Deployment under `minAvailable: 1`.
fn requested() -> Simulation {
    let mut sim = Simulation::new(spec("reboot", "pod"));
    sim.scene.settings.drain.enable_surge();
    let world = &mut sim.scene.world;
    world.of(SourceId::TargetPods).push(pod("blog-7d-old", TARGET, "True"));
    world.of(SourceId::ReplicaSets).push(json!({"metadata": {"name": "blog-7d", "namespace": "shop", "uid": "uid-7d"},
        "spec": {"replicas": 1}, "status": {"readyReplicas": 1}}));
    world.of(SourceId::SurgeDeployments).push(json!({"metadata": {"name": "blog", "namespace": "shop"},
        "spec": {"progressDeadlineSeconds": 60, "template": {"spec": {}}}, "status": {}}));
    world.of(SourceId::PodDisruptionBudgets).push(json!({
        "metadata": {"name": "blog", "namespace": "shop", "uid": "uid-budget", "generation": 1},
        "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "blog"}}},
        "status": {"disruptionsAllowed": 0, "currentHealthy": 1, "desiredHealthy": 1, "expectedPods": 1, "observedGeneration": 1},
    }));
    sim
}

/// `owned`, `released` or `gone`.
fn old_pod(sim: &mut Simulation) -> &'static str {
    let mut pods = sim.scene.world.of(SourceId::TargetPods).iter();
    match pods.find(|pod| pod["metadata"]["name"] == "blog-7d-old") {
        None => "gone",
        Some(pod) if pod["metadata"]["labels"]["pod-template-hash"].is_null() => "released",
        Some(_) => "owned",
    }
}

fn advance_until(sim: &mut Simulation, state: &str) {
    assert!((0..50).any(|_| sim.advance() && old_pod(sim) == state), "never {state}: {}", sim.describe());
}

fn released() -> Simulation {
    let mut sim = requested();
    advance_until(&mut sim, "released");
    sim
}

fn serve(sim: &mut Simulation) {
    *sim.scene.world.of(SourceId::WorkloadPods) = vec![pod("blog-7d-new", "worker1", "True")];
    let status = &mut sim.scene.world.named(SourceId::PodDisruptionBudgets, "blog")["status"];
    (status["disruptionsAllowed"], status["currentHealthy"], status["expectedPods"]) = (json!(1), json!(2), json!(2));
}

#[test]
fn a_budget_is_not_permanent_while_the_surge_cannot_be_read() {
    let mut sim = requested();
    sim.scene.cluster.unreadable.insert(SourceId::SurgeDeployments);
    sim.run_until(Phase::Pending, 3);
    let finding = sim.status().findings.into_iter().find(|finding| finding.gate == "disruption-budgets");
    assert_eq!(finding.expect("a finding").reason, Reason::ObservationFailed);
}

#[test]
fn pod_stays_until_its_replacement_serves() {
    let mut sim = released();
    sim.run_until(Phase::Draining, 5);
    assert_eq!((old_pod(&mut sim), sim.status().drain.map(|drain| drain.left)), ("released", Some(1)));
    serve(&mut sim);
    sim.run();
    assert_eq!((sim.phase(), old_pod(&mut sim)), (Phase::Succeeded, "gone"), "{}", sim.describe());
    assert!(sim.effect_line().contains("cordon release-pod evict create-action-pod"), "{}", sim.effect_line());
    assert!(sim.status().surges.is_empty() && sim.status().warnings.is_empty(), "{}", sim.describe());
}

#[test]
fn replacement_that_has_served_gets_its_time_again() {
    let mut sim = requested();
    sim.scene.settings.run.drain_timeout_seconds = 3600;
    advance_until(&mut sim, "released");
    let set_ready = |sim: &mut Simulation, ready: &str| {
        *sim.scene.world.of(SourceId::WorkloadPods) = vec![pod("blog-7d-new", "worker1", ready)];
    };
    // The budget lags for longer than the deadline of the replacement.
    set_ready(&mut sim, "True");
    sim.run_until(Phase::Draining, 70);
    set_ready(&mut sim, "False");
    sim.advance();
    assert_eq!((sim.phase(), old_pod(&mut sim)), (Phase::Draining, "released"), "{}", sim.describe());
    serve(&mut sim);
    sim.run();
    assert_eq!(sim.phase(), Phase::Succeeded, "{}", sim.describe());
}

#[test]
fn stuck_rollout_is_named_as_the_remedy() {
    let mut sim = released();
    let owner = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "blog", "controller": true});
    *sim.scene.world.named(SourceId::ReplicaSets, "blog-7d") = json!({"spec": {"replicas": 1}, "status": {},
        "metadata": {"name": "blog-8e", "namespace": "shop", "ownerReferences": [owner]}});
    sim.run();
    assert_eq!((old_pod(&mut sim), sim.status().outcome.as_str()), ("released", "DrainDeadline"));
    assert!(sim.status().message.contains("finish or undo its Deployment's rollout"), "{}", sim.describe());
    let next = next_night(&mut sim);
    let node = next.node(TARGET).expect("the node");
    assert!(node.is_blocked_by(Reason::LastReadyReplicaOnTarget), "{node:?}");
}

/// The forecast for another request after the run.
fn next_night(sim: &mut Simulation) -> Forecast {
    let mut facts = sim.scene.facts();
    let request = MaintenanceSpec { trigger: "manual".into(), ..spec("reboot", "external") };
    assume_request(&mut facts, &request, sim.scene.now);
    forecast(&mut facts, &sim.scene.settings, None, sim.scene.now)
}

#[test]
fn forecast_names_a_failed_surge_until_the_pod_opts_out() {
    let mut sim = released();
    sim.run();
    let next = next_night(&mut sim);
    assert!(next.headline.contains("retries a failed surge, and may fail again"), "{next:?}");
    assert!(next.nodes[0].message.contains("the surge of shop/blog-7d-old failed"), "{next:?}");
    sim.scene.world.of(SourceId::PodDisruptionBudgets).clear();
    let pod = sim.scene.world.named(SourceId::TargetPods, "blog-7d-old");
    pod["metadata"]["annotations"] = json!({"maint.dev/surge": "false"});
    let next = next_night(&mut sim);
    assert!(next.headline.contains(&format!("{TARGET} reboots")), "{next:?}");
}

#[test]
fn pod_is_restored_however_the_drain_ends_and_whenever_the_leader_crashes() {
    #[rustfmt::skip]
    let rows: &[(&str, fn(&mut Simulation), &str)] = &[
        ("the replacement is late", |_| {}, "DrainDeadline"),
        ("cancelled", |sim| sim.edit_spec(|spec| spec.cancel = operator_command(false)), "Cancelled"),
        ("the node reboots", |sim| sim.scene.boot(), "RebootedElsewhere"),
        ("the Maintenance is deleted", |sim| {
            let time = serde_json::from_value(json!(now().to_string())).expect("a time");
            sim.scene.maintenance.as_mut().expect("a run").metadata.deletion_timestamp = Some(time);
        }, ""),
        ("a budget forbids evictions", |sim| {
            serve(sim);
            sim.scene.world.named(SourceId::PodDisruptionBudgets, "blog")["spec"]["minAvailable"] = json!("100%");
        }, "EvictionsRefused"),
    ];
    for (row, event, outcome) in rows {
        for crash_at in 0..4 {
            let mut sim = released();
            event(&mut sim);
            for _ in 0..crash_at {
                sim.advance();
            }
            sim.crash = Some(Crash { effects_done: 0, before_write: false });
            sim.run();
            assert_eq!(
                (old_pod(&mut sim), sim.status().outcome.as_str()),
                ("owned", *outcome),
                "{row}: {}",
                sim.describe()
            );
            assert!(sim.status().surges.is_empty(), "{row}");
            sim.assert_nothing_left(row);
        }
    }
}

#[test]
fn halt_restores_the_pod_and_the_surge_starts_again_after_it() {
    let mut sim = released();
    halt(&mut sim);
    advance_until(&mut sim, "owned");
    sim.run_until(Phase::Draining, 20);
    assert_eq!(old_pod(&mut sim), "owned");
    unhalt(&mut sim);
    advance_until(&mut sim, "released");
    serve(&mut sim);
    sim.run();
    assert_eq!(sim.phase(), Phase::Succeeded, "{}", sim.describe());
}

#[test]
fn denied_release_or_outdated_crd_ends_the_run_before_any_eviction() {
    for (is_denied, expected) in [(true, "may not change the label"), (false, "the CRD is outdated")] {
        let mut sim = requested();
        sim.run_until(Phase::Draining, 0);
        sim.scene.cluster.rejects_pods = is_denied;
        for _ in 0..20 {
            sim.advance();
            if !is_denied {
                sim.scene.maintenance.as_mut().and_then(|run| run.status.as_mut()).expect("a status").surges.clear();
            }
        }
        assert!(sim.phase() == Phase::Failed && sim.status().message.contains(expected), "{}", sim.describe());
        assert!(!sim.effect_line().contains("evict") && old_pod(&mut sim) == "owned", "{}", sim.effect_line());
    }
}

#[test]
fn denied_restore_leaves_a_command_and_no_cordon() {
    let mut sim = released();
    sim.scene.cluster.rejects_pods = true;
    sim.run();
    let command = "kubectl -n shop label pod blog-7d-old pod-template-hash=7d maint.dev/pod-template-hash-";
    assert!(sim.status().warnings.iter().any(|warning| plain(warning).ends_with(command)), "{}", sim.describe());
    assert_eq!(sim.scene.node_line(), "schedulable");
}

#[test]
fn sources_of_a_surge_are_read_only_for_one() {
    let mut sim = released();
    let mut maintenance = sim.scene.maintenance.take().expect("a run");
    let settings = crate::config::Settings::default();
    assert!(required_facts(&maintenance, &settings, None).sources.contains(&SourceId::SurgeEndpoints));
    maintenance.status.as_mut().expect("a status").surges.clear();
    assert!(!required_facts(&maintenance, &settings, None).sources.contains(&SourceId::SurgeDeployments));
}

#[test]
fn adoption_during_the_surge_fails_the_drain() {
    let mut sim = released();
    sim.scene.world.named(SourceId::TargetPods, "blog-7d-old")["metadata"]["ownerReferences"] = json!([{
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "name": "agent",
        "uid": "uid-agent",
        "controller": true,
    }]);
    sim.run_until(Phase::Failed, 0);
    assert!(
        sim.status().ends_because.contains("DaemonSet agent has adopted pod shop/blog-7d-old"),
        "{}",
        sim.describe()
    );
    assert!(!sim.effect_line().contains("create-action-pod"), "{}", sim.effect_line());
}

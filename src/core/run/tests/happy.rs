//! Successful runs for each strategy, action and scope.

use serde_json::json;

use super::simulation::Simulation;
use super::table::*;
use super::world::{Pods, Scene, later};
use crate::api::{Phase, SourceId};
use crate::facts::Observation;
use crate::matrix::Probe;

const EXTERNAL: &str = "add-finalizer cordon evict uncordon mark-proven remove-finalizer";
const CORDON_ONLY: &str = "add-finalizer cordon uncordon mark-proven remove-finalizer";
const RESTART: &str = "add-finalizer cordon create-action-pod uncordon mark-proven delete-action-pod remove-finalizer";

fn report_kubelet(scene: &mut Scene, version: &str) {
    scene.world.named(SourceId::Nodes, "worker2")["status"]["nodeInfo"]["kubeletVersion"] = version.into();
}

fn has_old_kubelet(scene: &mut Scene) {
    no_reboot_needed(scene);
    report_kubelet(scene, "v1.34.3");
}

fn new_kubelet(sim: &mut Simulation) {
    report_kubelet(&mut sim.scene, "v1.34.4");
}

pub(super) const ROWS: &[Row] = &[
    case("drain, action pod").succeeds().says("2 pods evicted"),
    case("drain that takes a while")
        .setup(|scene| scene.cluster.pods = Pods::GoAfter(30))
        .succeeds()
        .says("2 pods evicted"),
    case("drain, a program claims").spec(program).succeeds().effects(EXTERNAL).says(" and verified"),
    case("drain, an operator acts")
        .spec(operator)
        .succeeds()
        .effects(EXTERNAL)
        .messages("started:info go:info finished:info")
        .says("worker2 is ready: reboot it now"),
    case("cordon-only, action pod, no reboot")
        .spec(restart)
        .setup(no_reboot_needed)
        .succeeds()
        .effects(RESTART)
        .says("kubelets: 9/9 before, 9/9 after\n- DNS had at least 2 ready pods at each successful check"),
    case("cordon-only, a program claims, no reboot")
        .spec(program_restart)
        .setup(no_reboot_needed)
        .succeeds()
        .effects(CORDON_ONLY)
        .says(" and verified"),
    case("a new kubelet reports its version after the command has ended")
        .spec(program_restart)
        .setup(has_old_kubelet)
        .events(&[(Phase::Verifying, 1, new_kubelet)])
        .succeeds()
        .effects(CORDON_ONLY)
        .says("kubelet v1.34.3 -> v1.34.4, 0 pods evicted"),
    case("a new kubelet reports its version after the uncordon")
        .spec(program_restart)
        .setup(has_old_kubelet)
        .events(&[(Phase::Settling, 1, new_kubelet)])
        .succeeds()
        .effects(CORDON_ONLY)
        .says("- kubelet v1.34.3 -> v1.34.4\n"),
    case("an unchanged kubelet is not mentioned")
        .spec(program_restart)
        .setup(has_old_kubelet)
        .succeeds()
        .effects(CORDON_ONLY)
        .says("(unchanged)\n- working paths"),
    case("power-off by an operator")
        .spec(|| {
            let mut spec = operator();
            spec.scope = "power-off".into();
            spec
        })
        .succeeds()
        .effects(EXTERNAL)
        .messages("started:info go:info finished:info")
        .says("is rebooted and verified"),
    case("the operator upgrades the strategy")
        .spec(|| {
            let mut spec = restart();
            spec.strategy = Some("drain".into());
            spec
        })
        .setup(no_reboot_needed)
        .succeeds()
        .says("2 pods evicted"),
    case("the strategy cannot be downgraded")
        .spec(|| {
            let mut spec = reboot();
            spec.strategy = Some("cordon-only".into());
            spec
        })
        .succeeds()
        .says("2 pods evicted"),
    case("manual, on a node that was already cordoned")
        .spec(manual)
        .setup(foreign_cordon)
        .succeeds()
        .effects(
            "add-finalizer cordon evict create-action-pod mark-proven drop-owner delete-action-pod \
             remove-finalizer",
        )
        .node("cordoned by kubectl")
        .messages("started:info finished:warning")
        .says("storage recovers only after it is uncordoned"),
    case("manual, on a node that maint had left cordoned")
        .spec(manual)
        .setup(|scene| scene.cordon(super::world::TARGET, true, "maint"))
        .succeeds()
        .effects(
            "add-finalizer cordon evict create-action-pod mark-proven drop-owner delete-action-pod \
             remove-finalizer",
        )
        .node("cordoned by maint")
        .messages("started:info finished:warning")
        .says("was cordoned before the run and stays cordoned"),
    case("kured's own request").spec(by_kured).setup(with_kured).succeeds().effects(EXTERNAL).says("2 pods evicted"),
    case("manual reboot through kured")
        .spec(manual_by_kured)
        .setup(quiet_kured)
        .succeeds()
        .effects(
            "add-finalizer cordon evict create-sentinel uncordon mark-proven delete-sentinel-pod \
             remove-finalizer",
        )
        .says(" and verified"),
    case("action pod beside kured")
        .setup(with_kured)
        .succeeds()
        .effects(
            "add-finalizer take-kured-lock cordon evict create-action-pod uncordon mark-proven \
             delete-action-pod release-kured-lock remove-finalizer",
        )
        .says(" and verified"),
    case("a new leader in every phase")
        .events(&[
            (crate::api::Phase::Cordoning, 2, new_leader),
            (crate::api::Phase::Draining, 0, new_leader),
            (crate::api::Phase::Acting, 0, new_leader),
            (crate::api::Phase::Returning, 0, new_leader),
            (crate::api::Phase::Verifying, 0, new_leader),
            (crate::api::Phase::Settling, 0, new_leader),
        ])
        .succeeds()
        .effects(
            "add-finalizer cordon evict cordon create-action-pod cordon uncordon mark-proven \
             delete-action-pod remove-finalizer",
        )
        .says(" and verified"),
];

#[test]
fn runs_succeed() {
    check(ROWS);
}

#[test]
fn pod_log_result_counts_for_only_one_sweep() {
    let mut sim = Simulation::new(reboot());
    sim.run_until(Phase::Verifying, 0);
    let (mut maintenance, returned) = (sim.scene.maintenance.clone().expect("a record"), sim.scene.now);
    // Columns: seconds from the return to the poll and to its oldest result, then the expected number of passed sweeps.
    let rows = [
        ("probed before the return", 1, -60, 0),
        ("one path probed at 10, the others at 20", 20, 10, 1),
        ("the same results", 30, 10, 1),
        ("only that path was probed again", 105, 20, 1),
        ("all were probed again", 115, 105, 2),
    ];
    for (row, polled_at, oldest, sweeps) in rows {
        sim.scene.now = later(returned, polled_at);
        let mut facts = sim.scene.facts();
        let Observation::Known { value, .. } = &mut facts.matrix else { panic!("a matrix") };
        (value.probe, value.swept_at) = (Probe::PodLog, later(returned, oldest));
        let status = sim.decide_at(&maintenance, &facts, sim.scene.now).status;
        assert_eq!(status.phase == Phase::Uncordoning, sweeps == 2, "{row}: {status:?}");
        assert!(sweeps == 2 || status.healthy_sweeps == sweeps, "{row}: {status:?}");
        assert_eq!(status.matrix.as_ref().expect("noted").after, "9/9 (weak probe pod-log)");
        maintenance.status = Some(status);
    }
}

#[test]
fn a_kubelet_that_changes_while_the_run_is_held_is_recorded() {
    for has_returned in [false, true] {
        let mut sim = Simulation::new(program_restart());
        has_old_kubelet(&mut sim.scene);
        sim.scene.cluster.action_fails = !has_returned;
        if has_returned {
            sim.run_until(Phase::Verifying, 0);
            hold(&mut sim);
        }
        sim.run_until(Phase::Held, 0);

        new_kubelet(&mut sim);
        cancel_accept(&mut sim);
        sim.run();

        let change = sim.status().kubelet_change();
        assert_eq!((sim.phase(), change.as_deref()), (Phase::Cancelled, Some("kubelet v1.34.3 -> v1.34.4")));
    }
}

#[test]
fn only_a_new_kubelet_waits_for_the_charts_of_the_system() {
    for is_upgrade in [true, false] {
        let mut sim = Simulation::new(reboot());
        report_kubelet(&mut sim.scene, "v1.34.3");
        sim.run_until(Phase::Returning, 0);

        if is_upgrade {
            new_kubelet(&mut sim);
        }
        let metadata = json!({"name": "helm-install-traefik", "namespace": "kube-system"});
        sim.scene.world.set(SourceId::Jobs, &[json!({"metadata": metadata, "spec": {}, "status": {"active": 1}})]);
        sim.run();
        assert_eq!(sim.phase(), if is_upgrade { Phase::Held } else { Phase::Succeeded }, "{}", sim.describe());
        assert_eq!(sim.status().message.contains("helm-install-traefik"), is_upgrade, "{}", sim.describe());

        sim.scene.world.of(SourceId::Jobs)[0]["status"] =
            json!({"conditions": [{"type": "Complete", "status": "True"}]});
        sim.advance();
        sim.run();
        assert_eq!(sim.phase(), Phase::Succeeded, "{}", sim.describe());
    }
}

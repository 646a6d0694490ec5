//! Before commit, every failure ends in a complete rollback.

use serde_json::json;

use super::simulation::Simulation;
use super::table::*;
use super::world::{Pods, Scene, TARGET};
use crate::api::Phase::{Acting, BackingOut, Cordoning, Draining, Pending, Returning};
use crate::api::SourceId;
use crate::api::v1alpha1::{MaintenanceSpec, Override};

const ROLLED_BACK_BEFORE_DRAIN: &str = "add-finalizer cordon uncordon remove-finalizer";

fn quick_pods(sim: &mut Simulation) {
    sim.scene.cluster.pods = Pods::GoAtOnce;
}

fn no_writes(sim: &mut Simulation) {
    sim.scene.cluster.writes_fail = true;
}

fn writes(sim: &mut Simulation) {
    sim.scene.cluster.writes_fail = false;
}

/// One of two DNS endpoints, and not on the target.
fn one_dns(scene: &mut Scene) {
    let slice = &mut scene.world.of(SourceId::EndpointSlices)[0];
    slice["endpoints"].as_array_mut().expect("endpoints").truncate(1);
    scene.world.of(SourceId::DnsPods).truncate(1);
}

pub(super) fn override_gate(gate: &str) -> Vec<Override> {
    vec![Override { gate: gate.into(), reason: "no DNS here".into(), by: "anna".into() }]
}

fn custom(scene: &mut Scene, moments: &str) {
    let text = format!("[[custom]]\nid = 'custom-ups'\nhttp.url = 'http://ups'\nmoments = [{moments}]");
    scene.settings.custom = crate::config::Settings::parse(&text, "f").expect("settings").custom;
}

fn override_dns() -> MaintenanceSpec {
    MaintenanceSpec {
        overrides: [override_gate("coredns-replicas"), override_gate("coredns-spread")].concat(),
        ..reboot()
    }
}

fn foreign_action_pod(sim: &mut Simulation) {
    let pod = json!({
        "metadata": {"name": "maint-worker2-1", "namespace": "maint-actions", "uid": "uid-odd"},
        "spec": {"nodeName": TARGET}, "status": {"phase": "Running"},
    });
    sim.scene.world.of(SourceId::ActionPods).push(pod);
}

fn pods_return(sim: &mut Simulation) {
    let pod = json!({
        "metadata": {"name": "bare-7", "namespace": "shop", "uid": "uid-bare-7"},
        "spec": {"nodeName": TARGET}, "status": {"phase": "Running"},
    });
    sim.scene.world.of(SourceId::TargetPods).push(pod);
}

const GATES: &[Row] = &[
    case("a gate is unknown at hand-over: waits, then rolls back")
        .events(&[(Draining, 0, no_dns)])
        .rolls_back("HandoverTimeout")
        .says(
            "was not maintained: some data could not be read from the cluster\nAction needed\n- Cause: gates \
             did not pass within 1m: coredns-replicas (ObservationFailed): cannot read endpoint-slices \
             (timeout): 5 s",
        ),
    case("a gate passes again in time")
        .events(&[(Draining, 0, no_dns), (Acting, 3, reads_recover)])
        .succeeds()
        .says(" and verified"),
    case("a foreign lock is not a node failure: waits")
        .setup(pods_stay)
        .events(&[(Draining, 1, foreign_lock)])
        .rolls_back("HandoverTimeout")
        .says("exclusive (KuredLockHeld): node worker3 holds kured's lock"),
    case("a foreign lock is released in time")
        .events(&[(Cordoning, 2, foreign_lock), (Cordoning, 3, no_lock)])
        .succeeds()
        .says(" and verified"),
    case("another node fails while draining")
        .setup(pods_stay)
        .events(&[(Draining, 1, other_down)])
        .rolls_back("OtherNodeUnavailable")
        .says("worker3"),
    case("another node is cordoned while draining")
        .setup(pods_stay)
        .events(&[(Draining, 1, other_cordoned)])
        .rolls_back("OtherNodeUnavailable")
        .says("worker3 is cordoned by kubectl"),
    case("another node fails while cordoning")
        .events(&[(Cordoning, 2, other_down)])
        .rolls_back("OtherNodeUnavailable")
        .effects(ROLLED_BACK_BEFORE_DRAIN)
        .says("worker3"),
    case("another node fails at hand-over")
        .spec(unclaimed)
        .events(&[(Acting, 1, other_down)])
        .rolls_back("OtherNodeUnavailable")
        .says("worker3"),
    case("pods cannot be evicted")
        .setup(pods_stay)
        .rolls_back("DrainDeadline")
        .says("timed out evicting pods: shop/web-0 was refused by its budget, since 2026-11-30T01:00:"),
    case("pods that end slowly")
        .setup(|scene| scene.cluster.pods = Pods::GoAfter(500))
        .rolls_back("DrainDeadline")
        .says("shop/web-0 is terminating, due "),
    case("pods come back before hand-over")
        .spec(unclaimed)
        .events(&[(Acting, 1, pods_return)])
        .rolls_back("HandoverTimeout")
        .says("workloads (PodsRemaining): pod shop/bare-7 is still on worker2"),
    case("the command is not claimed")
        .spec(unclaimed)
        .rolls_back("ActionNotStarted")
        .says("the command was not claimed within 1m"),
    case("the cordon cannot be written")
        .setup(|scene| scene.cluster.writes_fail = true)
        .events(&[(BackingOut, 0, writes)])
        .rolls_back("HandoverTimeout")
        .effects("add-finalizer remove-finalizer")
        .says("timed out cordoning the node"),
    case("the rollback is retried until it succeeds")
        .setup(pods_stay)
        .events(&[(Draining, 1, no_writes), (Draining, 1, cancel), (BackingOut, 6, writes)])
        .is_cancelled("Cancelled")
        .says("cancelled by anna"),
    case("a foreign pod has the action pod's name")
        .events(&[(Cordoning, 0, foreign_action_pod)])
        .rolls_back("ActionNotStarted")
        .effects("add-finalizer cordon evict uncordon delete-action-pod remove-finalizer")
        .says("pod maint-actions/maint-worker2-1 already exists and was not created by this run"),
    case("overridden gates do not block")
        .spec(override_dns)
        .setup(one_dns)
        .succeeds()
        .messages("started:info finished:warning")
        .says("gate coredns-replicas overridden by anna: no DNS here"),
    case("overridden after the start")
        .events(&[
            (Draining, 0, no_dns),
            (Acting, 2, |sim| sim.edit_spec(|spec| spec.overrides = override_dns().overrides)),
            (Returning, 1, reads_recover),
        ])
        .succeeds()
        .says(" and verified"),
    case("one of two is overridden")
        .spec(|| MaintenanceSpec { overrides: override_dns().overrides.split_off(1), ..reboot() })
        .events(&[(Draining, 0, no_dns)])
        .rolls_back("HandoverTimeout")
        .says("coredns-replicas (ObservationFailed)"),
    case("an override of a custom gate lasts to the end")
        .spec(|| MaintenanceSpec { overrides: override_gate("custom-ups"), ..reboot() })
        .setup(|scene| custom(scene, "'start', 'handover', 'verify', 'settle'"))
        .succeeds()
        .messages("started:info finished:warning")
        .says("gate custom-ups overridden by anna"),
    case("another custom gate is overridden")
        .spec(|| MaintenanceSpec { overrides: override_gate("custom-other"), ..reboot() })
        .setup(|scene| custom(scene, "'handover'"))
        .rolls_back("HandoverTimeout")
        .says("custom-ups (CustomGateFalse)"),
    case("exclusive cannot be overridden")
        .spec(|| MaintenanceSpec { overrides: override_gate("exclusive"), ..reboot() })
        .setup(pods_stay)
        .events(&[(Draining, 1, other_cordoned)])
        .rolls_back("OtherNodeUnavailable")
        .says("worker3 is cordoned by kubectl"),
    case("control cannot be overridden")
        .spec(|| MaintenanceSpec { overrides: override_gate("control"), ..reboot() })
        .setup(pods_stay)
        .events(&[(Draining, 1, hold)])
        .is_cancelled("NodeOnHold")
        .effects(CORDON_KEPT)
        .node("cordoned by maint")
        .says("anna put the node on hold"),
    case("target not Ready can be overridden")
        .spec(|| MaintenanceSpec { overrides: override_gate("target"), ..manual() })
        .setup(|scene| scene.set_ready(TARGET, false))
        .succeeds()
        .messages("started:info finished:warning")
        .says("gate target overridden by anna"),
    case("a foreign cordon cannot be overridden")
        .spec(|| MaintenanceSpec { overrides: override_gate("target"), ..reboot() })
        .setup(foreign_cordon)
        .stays_pending()
        .node("cordoned by kubectl")
        .says("waits: target (TargetCordonedByOther)"),
    case("all is unreadable for a while")
        .setup(|scene| scene.cluster.pods = Pods::GoAfter(20))
        .events(&[(Draining, 1, reads_fail), (Draining, 5, reads_recover)])
        .succeeds()
        .says(" and verified"),
    case("all is unreadable past the deadline: observed again, then rolled back")
        .setup(pods_stay)
        .events(&[(Draining, 1, reads_fail), (Draining, 5, minutes), (Draining, 1, reads_recover)])
        .rolls_back("DrainDeadline")
        .says("timed out evicting pods"),
];

const NODE: &[Row] = &[
    case("another client uncordons")
        .setup(pods_stay)
        .events(&[(Draining, 1, uncordon)])
        .rolls_back("CordonRemoved")
        .effects(CORDON_KEPT)
        .says("another client uncordoned the node"),
    case("another client uncordons while cordoning")
        .events(&[(Cordoning, 2, uncordon)])
        .rolls_back("CordonRemoved")
        .effects("add-finalizer cordon drop-owner remove-finalizer")
        .says("another client uncordoned the node"),
    case("another client takes the cordon over")
        .setup(pods_stay)
        .events(&[(Draining, 1, recordon)])
        .rolls_back("CordonRemoved")
        .effects(CORDON_KEPT)
        .node("cordoned by kubectl")
        .says("another client took over the cordon"),
    case("another client takes over the cordon at hand-over")
        .spec(unclaimed)
        .events(&[(Acting, 1, recordon)])
        .rolls_back("CordonRemoved")
        .effects(CORDON_KEPT)
        .node("cordoned by kubectl")
        .says("another client took over the cordon"),
    case("another client takes over the cordon during the rollback")
        .setup(pods_stay)
        .events(&[(Draining, 1, cancel), (BackingOut, 0, recordon)])
        .is_cancelled("Cancelled")
        .effects(CORDON_KEPT)
        .node("cordoned by kubectl")
        .says("the node stays cordoned: maint does not own the cordon"),
    case("another client cordons first")
        .events(&[(Cordoning, 0, foreign_cordon_now)])
        .rolls_back("TargetCordonedByOther")
        .effects("add-finalizer remove-finalizer")
        .node("cordoned by kubectl")
        .says("another client cordoned the node first"),
    case("manual: the operator removes the existing cordon")
        .spec(manual)
        .setup(|scene| {
            foreign_cordon(scene);
            pods_stay(scene);
        })
        .events(&[(Draining, 1, uncordon)])
        .rolls_back("CordonRemoved")
        .effects(CORDON_KEPT)
        .says("another client uncordoned the node"),
    case("manual: cancelled, the existing cordon stays")
        .spec(manual)
        .setup(|scene| {
            foreign_cordon(scene);
            pods_stay(scene);
        })
        .events(&[(Draining, 1, cancel)])
        .is_cancelled("Cancelled")
        .effects(CORDON_KEPT)
        .node("cordoned by kubectl")
        .says("cancelled by anna"),
    case("another Node object")
        .setup(pods_stay)
        .events(&[(Draining, 1, replace_node)])
        .rolls_back("NodeReplaced")
        .effects("add-finalizer cordon evict remove-finalizer")
        .says("the Node object was deleted or replaced"),
    case("no Node object")
        .setup(pods_stay)
        .events(&[(Draining, 1, remove_node)])
        .rolls_back("NodeReplaced")
        .effects("add-finalizer cordon evict remove-finalizer")
        .node("gone")
        .says("the Node object was deleted or replaced"),
    case("power loss while draining")
        .setup(pods_stay)
        .events(&[(Draining, 1, power_loss)])
        .succeeds_as("RebootedElsewhere")
        .effects("add-finalizer cordon evict uncordon mark-proven remove-finalizer")
        .messages("started:info finished:warning")
        .says("the node rebooted before the action started (power loss or manual reboot)"),
    case("power loss before the cordon")
        .events(&[(Cordoning, 0, power_loss)])
        .succeeds_as("RebootedElsewhere")
        .effects("add-finalizer mark-proven remove-finalizer")
        .messages("started:info finished:warning")
        .says("the node rebooted before the action started"),
    case("power loss at hand-over")
        .spec(unclaimed)
        .events(&[(Acting, 1, power_loss)])
        .succeeds_as("RebootedElsewhere")
        .effects("add-finalizer cordon evict uncordon mark-proven remove-finalizer")
        .messages("started:info finished:warning")
        .says("the node rebooted before the action started"),
    case("power loss during the rollback")
        .setup(pods_stay)
        .events(&[(Draining, 1, cancel), (BackingOut, 0, power_loss)])
        .is_cancelled("Cancelled")
        .says("the node rebooted during the rollback: run `maint post-check`"),
];

fn foreign_cordon_now(sim: &mut Simulation) {
    foreign_cordon(&mut sim.scene);
}

fn supersede(sim: &mut Simulation) {
    sim.edit_spec(|spec| spec.superseded_by = Some("worker2-2".into()));
}

const PENDING: &[Row] = &[
    case("manual: cannot start in time")
        .spec(manual)
        .setup(|scene| scene.set_ready("worker3", false))
        .is_cancelled("StartTimeout")
        .effects("")
        .messages("backed-out:warning")
        .says("could not start within 1m: exclusive (TooManyUnavailable)"),
    case("unattended: waits indefinitely")
        .setup(|scene| scene.set_ready("worker3", false))
        .stays_pending()
        .says("waits: exclusive (TooManyUnavailable)"),
    case("manual: unreadable")
        .spec(manual)
        .setup(|scene| scene.cluster.unreadable.extend([SourceId::Nodes]))
        .is_cancelled("StartTimeout")
        .effects("")
        .messages("backed-out:warning")
        .says("cannot read the nodes"),
    case("superseded")
        .setup(|scene| scene.set_ready("worker3", false))
        .events(&[(Pending, 2, supersede)])
        .is_cancelled("Superseded")
        .effects("")
        .messages("")
        .says("superseded by worker2-2"),
    case("cancelled")
        .setup(|scene| scene.set_ready("worker3", false))
        .events(&[(Pending, 2, cancel)])
        .is_cancelled("Cancelled")
        .effects("")
        .messages("backed-out:warning")
        .says("cancelled by anna before it started"),
    case("cancelled with the finalizer on")
        .events(&[(Pending, 1, cancel)])
        .is_cancelled("Cancelled")
        .effects("add-finalizer remove-finalizer")
        .messages("backed-out:warning")
        .says("cancelled by anna before it started"),
    case("deleted")
        .events(&[(Pending, 1, delete)])
        .is_cancelled("deleted")
        .effects("add-finalizer remove-finalizer")
        .messages(""),
    case("no such node")
        .spec(|| MaintenanceSpec { node_name: "worker9".into(), ..reboot() })
        .rolls_back("NodeReplaced")
        .effects("")
        .messages("backed-out:warning")
        .says("node worker9 not found"),
    case("no such scope")
        .spec(|| MaintenanceSpec { scope: "rebot".into(), ..reboot() })
        .rolls_back("ActionNotStarted")
        .effects("")
        .messages("backed-out:warning")
        .says("rebot"),
    case("no such action")
        .spec(|| MaintenanceSpec { action: "kured".into(), ..reboot() })
        .rolls_back("ActionNotStarted")
        .effects("")
        .messages("backed-out:warning")
        .says("kured"),
    case("an unknown strategy does not fall back to the scope's")
        .spec(|| MaintenanceSpec { strategy: Some("drian".into()), ..restart() })
        .rolls_back("ActionNotStarted")
        .effects("")
        .messages("backed-out:warning")
        .says("drian"),
    case("the action is not enabled")
        .setup(|scene| scene.settings.action.pod.enabled = false)
        .rolls_back("ActionNotStarted")
        .effects("")
        .messages("backed-out:warning")
        .says("action `pod` is not enabled"),
    case("no boot ID, no reboot")
        .spec(manual)
        .setup(|scene| scene.find(TARGET).expect("a node")["status"]["nodeInfo"]["bootID"] = json!(""))
        .is_cancelled("StartTimeout")
        .effects("")
        .messages("backed-out:warning")
        .says("the node reports no boot ID"),
    case("unattended: already cordoned")
        .setup(foreign_cordon)
        .stays_pending()
        .node("cordoned by kubectl")
        .says("waits: target (TargetCordonedByOther)"),
    case("claimed before it was offered")
        .spec(|| {
            let mut spec = unclaimed();
            spec.claimed = super::simulation::operator_command(false);
            spec
        })
        .rolls_back("ActionNotStarted")
        .effects("")
        .messages("backed-out:warning")
        .says(
            "anna claimed the command before maint allowed the action: check the node and create a new \
             request",
        ),
    case("claimed while draining")
        .spec(unclaimed)
        .setup(pods_stay)
        .events(&[(Draining, 1, claim)])
        .rolls_back("ActionNotStarted")
        .says("anna claimed the command before maint allowed the action"),
    case("done before the go")
        .spec(idle_operator)
        .setup(pods_stay)
        .events(&[(Draining, 1, report_done)])
        .rolls_back("ActionNotStarted")
        .says("anna reported done before maint allowed the action"),
];

#[test]
fn gates_and_deadlines() {
    check(GATES);
}

#[test]
fn node_changes() {
    check(NODE);
}

#[test]
fn pending_requests() {
    check(PENDING);
}

#[test]
fn interrupted_drain_continues() {
    let mut sim = Simulation::new(reboot());
    pods_stay(&mut sim.scene);
    sim.run_until(Draining, 3);
    quick_pods(&mut sim);
    sim.run();
    assert_eq!(sim.status().outcome.as_str(), "Proven", "{}", sim.describe());
    assert_eq!(sim.status().drain.map(|drain| (drain.planned, drain.evicted, drain.left)), Some((2, 2, 0)));
}

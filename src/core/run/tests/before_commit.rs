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

fn override_gate(gate: &str) -> Vec<Override> {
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

#[rustfmt::skip]
const GATES: &[Row] = &[
    Row { name: "a gate is unknown at hand-over: waits, then rolls back", spec: reboot, setup: healthy, events: &[(Draining, 0, no_dns)], end: "Failed HandoverTimeout", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "was not maintained: some data could not be read from the cluster\nAction needed\n- Cause: gates did not pass within 1m: coredns-replicas \
         (ObservationFailed): cannot read endpoint-slices (timeout): 5 s" },
    Row { name: "a gate passes again in time", spec: reboot, setup: healthy, events: &[(Draining, 0, no_dns), (Acting, 3, reads_recover)], end: "Succeeded Proven", effects: "add-finalizer cordon evict create-action-pod uncordon mark-proven delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info finished:info", text: " and verified" },
    Row { name: "a foreign lock is not a node failure: waits", spec: reboot, setup: pods_stay, events: &[(Draining, 1, foreign_lock)], end: "Failed HandoverTimeout", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "exclusive (KuredLockHeld): node worker3 holds kured's lock" },
    Row { name: "a foreign lock is released in time", spec: reboot, setup: healthy, events: &[(Cordoning, 2, foreign_lock), (Cordoning, 3, no_lock)], end: "Succeeded Proven", effects: "add-finalizer cordon evict create-action-pod uncordon mark-proven delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info finished:info", text: " and verified" },
    Row { name: "another node fails while draining", spec: reboot, setup: pods_stay, events: &[(Draining, 1, other_down)], end: "Failed OtherNodeUnavailable", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "worker3" },
    Row { name: "another node is cordoned while draining", spec: reboot, setup: pods_stay, events: &[(Draining, 1, other_cordoned)], end: "Failed OtherNodeUnavailable", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "worker3 is cordoned by kubectl" },
    Row { name: "another node fails while cordoning", spec: reboot, setup: healthy, events: &[(Cordoning, 2, other_down)], end: "Failed OtherNodeUnavailable", effects: ROLLED_BACK_BEFORE_DRAIN, node: "schedulable", messages: BACKED_OUT, text: "worker3" },
    Row { name: "another node fails at hand-over", spec: unclaimed, setup: healthy, events: &[(Acting, 1, other_down)], end: "Failed OtherNodeUnavailable", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "worker3" },
    Row { name: "pods cannot be evicted", spec: reboot, setup: pods_stay, events: &[], end: "Failed DrainDeadline", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "timed out evicting pods: shop/web-0 was refused by its budget, since 2026-11-30T01:00:" },
    Row { name: "pods that end slowly", spec: reboot, setup: |scene| scene.cluster.pods = Pods::GoAfter(500), events: &[], end: "Failed DrainDeadline", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "shop/web-0 is terminating, due " },
    Row { name: "pods come back before hand-over", spec: unclaimed, setup: healthy, events: &[(Acting, 1, pods_return)], end: "Failed HandoverTimeout", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "workloads (PodsRemaining): pod shop/bare-7 is still on worker2" },
    Row { name: "the command is not claimed", spec: unclaimed, setup: healthy, events: &[], end: "Failed ActionNotStarted", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "the command was not claimed within 1m" },
    Row { name: "the cordon cannot be written", spec: reboot, setup: |scene| scene.cluster.writes_fail = true, events: &[(BackingOut, 0, writes)], end: "Failed HandoverTimeout", effects: "add-finalizer remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "timed out cordoning the node" },
    Row { name: "the rollback is retried until it succeeds", spec: reboot, setup: pods_stay, events: &[(Draining, 1, no_writes), (Draining, 1, cancel), (BackingOut, 6, writes)], end: "Cancelled Cancelled", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "a foreign pod has the action pod's name", spec: reboot, setup: healthy, events: &[(Cordoning, 0, foreign_action_pod)], end: "Failed ActionNotStarted", effects: "add-finalizer cordon evict uncordon delete-action-pod remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "pod maint-actions/maint-worker2-1 already exists and was not created by this run" },
    Row { name: "overridden gates do not block", spec: override_dns, setup: one_dns, events: &[], end: "Succeeded Proven", effects: "add-finalizer cordon evict create-action-pod uncordon mark-proven delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info finished:warning", text: "gate coredns-replicas overridden by anna: no DNS here" },
    Row { name: "overridden after the start", spec: reboot, setup: healthy, events: &[(Draining, 0, no_dns), (Acting, 2, |sim| sim.edit_spec(|spec| spec.overrides = override_dns().overrides)), (Returning, 1, reads_recover)], end: "Succeeded Proven", effects: "add-finalizer cordon evict create-action-pod uncordon mark-proven delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info finished:info", text: " and verified" },
    Row { name: "one of two is overridden", spec: || MaintenanceSpec { overrides: override_dns().overrides.split_off(1), ..reboot() }, setup: healthy, events: &[(Draining, 0, no_dns)], end: "Failed HandoverTimeout", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "coredns-replicas (ObservationFailed)" },
    Row { name: "an override of a custom gate lasts to the end", spec: || MaintenanceSpec { overrides: override_gate("custom-ups"), ..reboot() }, setup: |scene| custom(scene, "'start', 'handover', 'verify', 'settle'"), events: &[], end: "Succeeded Proven", effects: "add-finalizer cordon evict create-action-pod uncordon mark-proven delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info finished:warning", text: "gate custom-ups overridden by anna" },
    Row { name: "another custom gate is overridden", spec: || MaintenanceSpec { overrides: override_gate("custom-other"), ..reboot() }, setup: |scene| custom(scene, "'handover'"), events: &[], end: "Failed HandoverTimeout", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "custom-ups (CustomGateFalse)" },
    Row { name: "exclusive cannot be overridden", spec: || MaintenanceSpec { overrides: override_gate("exclusive"), ..reboot() }, setup: pods_stay, events: &[(Draining, 1, other_cordoned)], end: "Failed OtherNodeUnavailable", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "worker3 is cordoned by kubectl" },
    Row { name: "control cannot be overridden", spec: || MaintenanceSpec { overrides: override_gate("control"), ..reboot() }, setup: pods_stay, events: &[(Draining, 1, hold)], end: "Cancelled NodeOnHold", effects: CORDON_KEPT, node: "cordoned by maint", messages: BACKED_OUT, text: "anna put the node on hold" },
    Row { name: "target not Ready can be overridden", spec: || MaintenanceSpec { overrides: override_gate("target"), ..manual() }, setup: |scene| scene.set_ready(TARGET, false), events: &[], end: "Succeeded Proven", effects: "add-finalizer cordon evict create-action-pod uncordon mark-proven delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info finished:warning", text: "gate target overridden by anna" },
    Row { name: "a foreign cordon cannot be overridden", spec: || MaintenanceSpec { overrides: override_gate("target"), ..reboot() }, setup: foreign_cordon, events: &[], end: "Pending ", effects: "", node: "cordoned by kubectl", messages: "", text: "waits: target (TargetCordonedByOther)" },
    Row { name: "all is unreadable for a while", spec: reboot, setup: |scene| scene.cluster.pods = Pods::GoAfter(20), events: &[(Draining, 1, reads_fail), (Draining, 5, reads_recover)], end: "Succeeded Proven", effects: "add-finalizer cordon evict create-action-pod uncordon mark-proven delete-action-pod remove-finalizer", node: "schedulable", messages: "started:info finished:info", text: " and verified" },
    Row { name: "all is unreadable past the deadline: observed again, then rolled back", spec: reboot, setup: pods_stay, events: &[(Draining, 1, reads_fail), (Draining, 5, minutes), (Draining, 1, reads_recover)], end: "Failed DrainDeadline", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "timed out evicting pods" },
];

#[rustfmt::skip]
const NODE: &[Row] = &[
    Row { name: "another client uncordons", spec: reboot, setup: pods_stay, events: &[(Draining, 1, uncordon)], end: "Failed CordonRemoved", effects: CORDON_KEPT, node: "schedulable", messages: BACKED_OUT, text: "another client uncordoned the node" },
    Row { name: "another client uncordons while cordoning", spec: reboot, setup: healthy, events: &[(Cordoning, 2, uncordon)], end: "Failed CordonRemoved", effects: "add-finalizer cordon drop-owner remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "another client uncordoned the node" },
    Row { name: "another client takes the cordon over", spec: reboot, setup: pods_stay, events: &[(Draining, 1, recordon)], end: "Failed CordonRemoved", effects: CORDON_KEPT, node: "cordoned by kubectl", messages: BACKED_OUT, text: "another client took over the cordon" },
    Row { name: "another client takes over the cordon at hand-over", spec: unclaimed, setup: healthy, events: &[(Acting, 1, recordon)], end: "Failed CordonRemoved", effects: CORDON_KEPT, node: "cordoned by kubectl", messages: BACKED_OUT, text: "another client took over the cordon" },
    Row { name: "another client takes over the cordon during the rollback", spec: reboot, setup: pods_stay, events: &[(Draining, 1, cancel), (BackingOut, 0, recordon)], end: "Cancelled Cancelled", effects: CORDON_KEPT, node: "cordoned by kubectl", messages: BACKED_OUT, text: "the node stays cordoned: maint does not own the cordon" },
    Row { name: "another client cordons first", spec: reboot, setup: healthy, events: &[(Cordoning, 0, foreign_cordon_now)], end: "Failed TargetCordonedByOther", effects: "add-finalizer remove-finalizer", node: "cordoned by kubectl", messages: BACKED_OUT, text: "another client cordoned the node first" },
    Row { name: "manual: the operator removes the existing cordon", spec: manual, setup: |scene| { foreign_cordon(scene); pods_stay(scene); }, events: &[(Draining, 1, uncordon)], end: "Failed CordonRemoved", effects: CORDON_KEPT, node: "schedulable", messages: BACKED_OUT, text: "another client uncordoned the node" },
    Row { name: "manual: cancelled, the existing cordon stays", spec: manual, setup: |scene| { foreign_cordon(scene); pods_stay(scene); }, events: &[(Draining, 1, cancel)], end: "Cancelled Cancelled", effects: CORDON_KEPT, node: "cordoned by kubectl", messages: BACKED_OUT, text: "cancelled by anna" },
    Row { name: "another Node object", spec: reboot, setup: pods_stay, events: &[(Draining, 1, replace_node)], end: "Failed NodeReplaced", effects: "add-finalizer cordon evict remove-finalizer", node: "schedulable", messages: BACKED_OUT, text: "the Node object was deleted or replaced" },
    Row { name: "no Node object", spec: reboot, setup: pods_stay, events: &[(Draining, 1, remove_node)], end: "Failed NodeReplaced", effects: "add-finalizer cordon evict remove-finalizer", node: "gone", messages: BACKED_OUT, text: "the Node object was deleted or replaced" },
    Row { name: "power loss while draining", spec: reboot, setup: pods_stay, events: &[(Draining, 1, power_loss)], end: "Succeeded RebootedElsewhere", effects: "add-finalizer cordon evict uncordon mark-proven remove-finalizer", node: "schedulable", messages: "started:info finished:warning", text: "the node rebooted before the action started (power loss or manual reboot)" },
    Row { name: "power loss before the cordon", spec: reboot, setup: healthy, events: &[(Cordoning, 0, power_loss)], end: "Succeeded RebootedElsewhere", effects: "add-finalizer mark-proven remove-finalizer", node: "schedulable", messages: "started:info finished:warning", text: "the node rebooted before the action started" },
    Row { name: "power loss at hand-over", spec: unclaimed, setup: healthy, events: &[(Acting, 1, power_loss)], end: "Succeeded RebootedElsewhere", effects: "add-finalizer cordon evict uncordon mark-proven remove-finalizer", node: "schedulable", messages: "started:info finished:warning", text: "the node rebooted before the action started" },
    Row { name: "power loss during the rollback", spec: reboot, setup: pods_stay, events: &[(Draining, 1, cancel), (BackingOut, 0, power_loss)], end: "Cancelled Cancelled", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "the node rebooted during the rollback: run `maint post-check`" },
];

fn foreign_cordon_now(sim: &mut Simulation) {
    foreign_cordon(&mut sim.scene);
}

fn supersede(sim: &mut Simulation) {
    sim.edit_spec(|spec| spec.superseded_by = Some("worker2-2".into()));
}

#[rustfmt::skip]
const PENDING: &[Row] = &[
    Row { name: "manual: cannot start in time", spec: manual, setup: |scene| scene.set_ready("worker3", false), events: &[], end: "Cancelled StartTimeout", effects: "", node: "schedulable", messages: "backed-out:warning", text: "could not start within 1m: exclusive (TooManyUnavailable)" },
    Row { name: "unattended: waits indefinitely", spec: reboot, setup: |scene| scene.set_ready("worker3", false), events: &[], end: "Pending ", effects: "", node: "schedulable", messages: "", text: "waits: exclusive (TooManyUnavailable)" },
    Row { name: "manual: unreadable", spec: manual, setup: |scene| scene.cluster.unreadable.extend([SourceId::Nodes]), events: &[], end: "Cancelled StartTimeout", effects: "", node: "schedulable", messages: "backed-out:warning", text: "cannot read the nodes" },
    Row { name: "superseded", spec: reboot, setup: |scene| scene.set_ready("worker3", false), events: &[(Pending, 2, supersede)], end: "Cancelled Superseded", effects: "", node: "schedulable", messages: "", text: "superseded by worker2-2" },
    Row { name: "cancelled", spec: reboot, setup: |scene| scene.set_ready("worker3", false), events: &[(Pending, 2, cancel)], end: "Cancelled Cancelled", effects: "", node: "schedulable", messages: "backed-out:warning", text: "cancelled by anna before it started" },
    Row { name: "cancelled with the finalizer on", spec: reboot, setup: healthy, events: &[(Pending, 1, cancel)], end: "Cancelled Cancelled", effects: "add-finalizer remove-finalizer", node: "schedulable", messages: "backed-out:warning", text: "cancelled by anna before it started" },
    Row { name: "deleted", spec: reboot, setup: healthy, events: &[(Pending, 1, delete)], end: "Cancelled deleted", effects: "add-finalizer remove-finalizer", node: "schedulable", messages: "", text: "" },
    Row { name: "no such node", spec: || MaintenanceSpec { node_name: "worker9".into(), ..reboot() }, setup: healthy, events: &[], end: "Failed NodeReplaced", effects: "", node: "schedulable", messages: "backed-out:warning", text: "node worker9 not found" },
    Row { name: "no such scope", spec: || MaintenanceSpec { scope: "rebot".into(), ..reboot() }, setup: healthy, events: &[], end: "Failed ActionNotStarted", effects: "", node: "schedulable", messages: "backed-out:warning", text: "rebot" },
    Row { name: "no such action", spec: || MaintenanceSpec { action: "kured".into(), ..reboot() }, setup: healthy, events: &[], end: "Failed ActionNotStarted", effects: "", node: "schedulable", messages: "backed-out:warning", text: "kured" },
    Row { name: "an unknown strategy does not fall back to the scope's", spec: || MaintenanceSpec { strategy: Some("drian".into()), ..restart() }, setup: healthy, events: &[], end: "Failed ActionNotStarted", effects: "", node: "schedulable", messages: "backed-out:warning", text: "drian" },
    Row { name: "the action is not enabled", spec: reboot, setup: |scene| scene.settings.action.pod.enabled = false, events: &[], end: "Failed ActionNotStarted", effects: "", node: "schedulable", messages: "backed-out:warning", text: "action `pod` is not enabled" },
    Row { name: "no boot ID, no reboot", spec: manual, setup: |scene| scene.find(TARGET).expect("a node")["status"]["nodeInfo"]["bootID"] = json!(""), events: &[], end: "Cancelled StartTimeout", effects: "", node: "schedulable", messages: "backed-out:warning", text: "the node reports no boot ID" },
    Row { name: "unattended: already cordoned", spec: reboot, setup: foreign_cordon, events: &[], end: "Pending ", effects: "", node: "cordoned by kubectl", messages: "", text: "waits: target (TargetCordonedByOther)" },
    Row { name: "claimed before it was offered", spec: || { let mut spec = unclaimed(); spec.claimed = super::simulation::operator_command(false); spec }, setup: healthy, events: &[], end: "Failed ActionNotStarted", effects: "", node: "schedulable", messages: "backed-out:warning", text: "anna claimed the command before maint allowed the action: check the node and create a new request" },
    Row { name: "claimed while draining", spec: unclaimed, setup: pods_stay, events: &[(Draining, 1, claim)], end: "Failed ActionNotStarted", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "anna claimed the command before maint allowed the action" },
    Row { name: "done before the go", spec: idle_operator, setup: pods_stay, events: &[(Draining, 1, report_done)], end: "Failed ActionNotStarted", effects: ROLLED_BACK, node: "schedulable", messages: BACKED_OUT, text: "anna reported done before maint allowed the action" },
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
    assert_eq!(sim.status().outcome, "Proven", "{}", sim.describe());
    assert_eq!(sim.status().drain.map(|drain| (drain.planned, drain.evicted, drain.left)), Some((2, 2, 0)));
}

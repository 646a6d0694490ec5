//! The table test harness. A row lists events, their timing and the exact result.

use serde_json::json;

use super::simulation::{Simulation, operator_command, spec};
use super::world::{Pods, Scene, TARGET, later};
use crate::api::v1alpha1::MaintenanceSpec;
use crate::api::{Phase, SourceId, names};
use crate::text::command::plain;

pub(super) const POD: &str =
    "add-finalizer cordon evict create-action-pod uncordon mark-proven delete-action-pod remove-finalizer";
pub(super) const UP_TO_ACTION: &str = "add-finalizer cordon evict create-action-pod";
pub(super) const ROLLED_BACK: &str = "add-finalizer cordon evict uncordon remove-finalizer";
pub(super) const CORDON_KEPT: &str = "add-finalizer cordon evict drop-owner remove-finalizer";

pub(super) const FINISHED: &str = "started:info finished:info";
pub(super) const WARNED: &str = "started:info finished:warning";
pub(super) const HELD: &str = "started:info held:critical";
pub(super) const BACKED_OUT: &str = "started:info backed-out:warning";

/// An event that fires after this many steps in this phase.
pub(super) type Event = (Phase, usize, fn(&mut Simulation));

/// One row. [`case`] builds it.
#[derive(Clone, Copy)]
pub(super) struct Row {
    pub name: &'static str,
    pub spec: fn() -> MaintenanceSpec,
    pub setup: fn(&mut Scene),
    pub events: &'static [Event],
    pub phase: &'static str,
    /// The outcome, or `deleted` if the Maintenance is gone.
    pub outcome: &'static str,
    /// The effects in order, with repeats collapsed.
    pub effects: &'static str,
    pub node: &'static str,
    pub messages: &'static str,
    /// Text that a notification, a warning or the status message must contain.
    pub text: &'static str,
}

/// A reboot by action `pod` on a healthy cluster, without events. The row must name its ending.
pub(super) const fn case(name: &'static str) -> Row {
    Row {
        name,
        spec: reboot,
        setup: healthy,
        events: &[],
        phase: "",
        outcome: "",
        effects: "",
        node: "schedulable",
        messages: "",
        text: "",
    }
}

impl Row {
    /// The request.
    pub const fn spec(self, spec: fn() -> MaintenanceSpec) -> Self {
        Self { spec, ..self }
    }

    /// Changes the cluster before the run.
    pub const fn setup(self, setup: fn(&mut Scene)) -> Self {
        Self { setup, ..self }
    }

    /// What happens during the run.
    pub const fn events(self, events: &'static [Event]) -> Self {
        Self { events, ..self }
    }

    /// The node is drained, rebooted, verified and uncordoned.
    pub const fn succeeds(self) -> Self {
        self.succeeds_as("Proven")
    }

    /// The same with another outcome.
    pub const fn succeeds_as(self, outcome: &'static str) -> Self {
        Self { phase: "Succeeded", outcome, effects: POD, messages: FINISHED, ..self }
    }

    /// The run fails after its evictions, uncordons the node and warns.
    pub const fn rolls_back(self, outcome: &'static str) -> Self {
        Self { phase: "Failed", outcome, effects: ROLLED_BACK, messages: BACKED_OUT, ..self }
    }

    /// The same, in phase Cancelled.
    pub const fn is_cancelled(self, outcome: &'static str) -> Self {
        Self { phase: "Cancelled", ..self.rolls_back(outcome) }
    }

    /// The run is held after its action, keeps the cordon and notifies.
    pub const fn is_held(self, outcome: &'static str) -> Self {
        Self { phase: "Held", outcome, effects: UP_TO_ACTION, node: "cordoned by maint, owned", messages: HELD, ..self }
    }

    /// The request changes nothing and sends nothing.
    pub const fn stays_pending(self) -> Self {
        Self { phase: "Pending", ..self }
    }

    /// Any other phase and outcome.
    pub const fn ends_in(self, phase: &'static str, outcome: &'static str) -> Self {
        Self { phase, outcome, ..self }
    }

    /// Replaces the effects of the ending.
    pub const fn effects(self, effects: &'static str) -> Self {
        Self { effects, ..self }
    }

    /// Replaces the node of the ending.
    pub const fn node(self, node: &'static str) -> Self {
        Self { node, ..self }
    }

    /// Replaces the messages of the ending.
    pub const fn messages(self, messages: &'static str) -> Self {
        Self { messages, ..self }
    }

    /// See [`Row::text`].
    pub const fn says(self, text: &'static str) -> Self {
        Self { text, ..self }
    }
}

pub(super) fn check(rows: &[Row]) {
    for row in rows {
        let mut sim = Simulation::new((row.spec)());
        (row.setup)(&mut sim.scene);
        for (phase, steps, event) in row.events {
            sim.run_until(*phase, *steps);
            event(&mut sim);
        }
        sim.run();
        let status = sim.status();
        let end = if sim.scene.maintenance.is_none() {
            format!("{} deleted", sim.phase())
        } else {
            format!("{} {}", status.phase, status.outcome)
        };
        let name = row.name;
        let actual = (end, sim.effect_line(), sim.scene.node_line(), sim.messages());
        let expected = (
            format!("{} {}", row.phase, row.outcome),
            row.effects.to_owned(),
            row.node.to_owned(),
            row.messages.to_owned(),
        );
        assert_eq!(actual, expected, "{name}\n{}", sim.describe());
        let texts: Vec<String> = status
            .outbox
            .iter()
            .map(|entry| entry.text.clone())
            .chain(status.warnings.iter().cloned())
            .chain([status.message.clone()])
            .collect();
        assert!(texts.iter().any(|text| plain(text).contains(row.text)), "{name}: {texts:#?}");
        if sim.phase().is_terminal() {
            assert!(sim.done, "{name}: not done");
            sim.assert_nothing_left(name);
        }
    }
}

// --- specs ---

pub(super) fn reboot() -> MaintenanceSpec {
    spec("reboot", "pod")
}

pub(super) fn manual() -> MaintenanceSpec {
    MaintenanceSpec { trigger: "manual".into(), ..reboot() }
}

pub(super) fn restart() -> MaintenanceSpec {
    spec("service-restart", "pod")
}

/// kured's own request.
pub(super) fn by_kured() -> MaintenanceSpec {
    spec("reboot", "kured")
}

/// A manual reboot through kured.
pub(super) fn manual_by_kured() -> MaintenanceSpec {
    MaintenanceSpec { trigger: "manual".into(), ..by_kured() }
}

/// A program waits to claim the action.
pub(super) fn program() -> MaintenanceSpec {
    spec("reboot", "external")
}

/// A program's command restarts a service.
pub(super) fn program_restart() -> MaintenanceSpec {
    spec("service-restart", "external")
}

/// An operator is notified to act.
pub(super) fn operator() -> MaintenanceSpec {
    MaintenanceSpec { command_waits: false, ..program() }
}

pub(super) fn idle_operator() -> MaintenanceSpec {
    MaintenanceSpec { reason: "idle operator".into(), ..operator() }
}

pub(super) fn unclaimed() -> MaintenanceSpec {
    MaintenanceSpec { reason: "unclaimed".into(), ..program() }
}

// --- clusters ---

pub(super) fn healthy(_: &mut Scene) {}

pub(super) fn with_kured(scene: &mut Scene) {
    scene.install(|_| {});
}

pub(super) fn quiet_kured(scene: &mut Scene) {
    scene.install(|kured| kured.needs_reboot = false);
    scene.settings.kured.sentinel.image = "busybox@sha256:00".to_owned();
}

pub(super) fn stays_down(scene: &mut Scene) {
    scene.cluster.away_for = None;
}

pub(super) fn does_not_reboot(scene: &mut Scene) {
    scene.cluster.reboots_after = None;
}

pub(super) fn no_reboot_needed(scene: &mut Scene) {
    scene.cluster.reboots_after = None;
}

pub(super) fn pods_stay(scene: &mut Scene) {
    scene.cluster.pods = Pods::Stay;
}

pub(super) fn foreign_cordon(scene: &mut Scene) {
    scene.cordon(TARGET, true, "kubectl");
}

// --- events ---

pub(super) fn halt(sim: &mut Simulation) {
    let halt =
        json!({"by": "anna", "username": "anna", "reason": "storm", "since": "2026-11-30T00:00:00Z"}).to_string();
    *sim.scene.world.of(SourceId::ConfigMaps) =
        vec![json!({"metadata": {"name": "maint-control", "namespace": "maint"}, "data": {"halt": halt}})];
}

pub(super) fn garble_halt(sim: &mut Simulation) {
    halt(sim);
    sim.scene.world.of(SourceId::ConfigMaps)[0]["data"]["halt"] = json!("{");
}

pub(super) fn unhalt(sim: &mut Simulation) {
    sim.scene.world.of(SourceId::ConfigMaps).clear();
}

pub(super) fn hold(sim: &mut Simulation) {
    let hold = json!({"by": "anna", "username": "anna", "reason": "disk"}).to_string();
    sim.scene.annotate(TARGET, names::ANNOTATION_HOLD, Some(hold));
}

pub(super) fn garble_hold(sim: &mut Simulation) {
    sim.scene.annotate(TARGET, names::ANNOTATION_HOLD, Some("yes please".into()));
}

pub(super) fn release(sim: &mut Simulation) {
    sim.scene.annotate(TARGET, names::ANNOTATION_HOLD, None);
}

pub(super) fn cancel(sim: &mut Simulation) {
    sim.edit_spec(|spec| spec.cancel = operator_command(false));
}

pub(super) fn cancel_accept(sim: &mut Simulation) {
    sim.edit_spec(|spec| spec.cancel = operator_command(true));
}

pub(super) fn resume(sim: &mut Simulation) {
    sim.edit_spec(|spec| spec.resume = operator_command(false));
}

pub(super) fn resume_accept(sim: &mut Simulation) {
    sim.edit_spec(|spec| spec.resume = operator_command(true));
}

pub(super) fn delete(sim: &mut Simulation) {
    let now = k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(sim.scene.now);
    if let Some(maintenance) = &mut sim.scene.maintenance {
        maintenance.metadata.deletion_timestamp = Some(now);
        if maintenance.metadata.finalizers.is_none() {
            sim.scene.maintenance = None;
        }
    }
}

pub(super) fn replace_node(sim: &mut Simulation) {
    if let Some(node) = sim.scene.find(TARGET) {
        node["metadata"]["uid"] = json!("uid-other");
        node["metadata"]["labels"].as_object_mut().expect("labels").remove(names::LABEL_EXCLUDED.0);
        node["metadata"]["annotations"] = json!({});
        node["metadata"]["managedFields"] = json!([]);
        node["spec"] = json!({});
    }
    sim.scene.touch(TARGET);
}

pub(super) fn remove_node(sim: &mut Simulation) {
    sim.scene.world.of(SourceId::Nodes).retain(|node| node["metadata"]["name"] != TARGET);
}

pub(super) fn uncordon(sim: &mut Simulation) {
    sim.scene.cordon(TARGET, false, "kubectl");
}

pub(super) fn recordon(sim: &mut Simulation) {
    uncordon(sim);
    sim.scene.cordon(TARGET, true, "kubectl");
}

pub(super) fn power_loss(sim: &mut Simulation) {
    sim.scene.boot();
}

pub(super) fn other_down(sim: &mut Simulation) {
    sim.scene.set_ready("worker3", false);
}

pub(super) fn other_up(sim: &mut Simulation) {
    sim.scene.set_ready("worker3", true);
}

pub(super) fn other_cordoned(sim: &mut Simulation) {
    sim.scene.cordon("worker3", true, "kubectl");
}

pub(super) fn foreign_lock(sim: &mut Simulation) {
    let lock = json!({"nodeID": "worker3", "created": "2026-11-30T00:59:00Z", "TTL": 0}).to_string();
    if sim.scene.kured.is_some() {
        // kured only takes a free lock.
        if sim.scene.lock().is_none() {
            sim.scene.set_lock(Some(lock));
        }
        return;
    }
    *sim.scene.world.of(SourceId::DaemonSets) = vec![json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {
            "name": "kured", "namespace": "kube-system", "generation": 1,
            "annotations": {"weave.works/kured-node-lock": lock},
        },
        "spec": {"template": {"metadata": {}, "spec": {"containers": []}}},
        "status": {"observedGeneration": 1, "desiredNumberScheduled": 3, "updatedNumberScheduled": 3, "numberReady": 3},
    })];
}

pub(super) fn no_lock(sim: &mut Simulation) {
    if sim.scene.kured.is_some() {
        if sim.scene.lock_value()["nodeID"] == "worker3" {
            sim.scene.set_lock(None);
        }
        return;
    }
    sim.scene.world.of(SourceId::DaemonSets).clear();
}

pub(super) fn break_path(sim: &mut Simulation) {
    sim.scene.cluster.broken_path = true;
}

pub(super) fn repair_path(sim: &mut Simulation) {
    sim.scene.cluster.broken_path = false;
}

pub(super) fn reads_fail(sim: &mut Simulation) {
    let all = [SourceId::Nodes, SourceId::ConfigMaps, SourceId::TargetPods, SourceId::ActionPods, SourceId::Leases];
    sim.scene.cluster.unreadable.extend(all);
}

pub(super) fn reads_recover(sim: &mut Simulation) {
    sim.scene.cluster.unreadable.clear();
}

pub(super) fn no_dns(sim: &mut Simulation) {
    sim.scene.cluster.unreadable.insert(SourceId::EndpointSlices);
}

pub(super) fn new_leader(sim: &mut Simulation) {
    sim.scene.term += 1;
}

pub(super) fn claim(sim: &mut Simulation) {
    sim.edit_spec(|spec| spec.claimed = operator_command(false));
}

pub(super) fn report_done(sim: &mut Simulation) {
    sim.edit_spec(|spec| spec.action_done = operator_command(false));
}

/// Time passes without a leader.
pub(super) fn a_minute(sim: &mut Simulation) {
    sim.scene.now = later(sim.scene.now, 60);
}

pub(super) fn minutes(sim: &mut Simulation) {
    sim.scene.now = later(sim.scene.now, 240);
}

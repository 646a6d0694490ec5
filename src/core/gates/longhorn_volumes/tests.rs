//! Tests for gate `longhorn-volumes`. They start from a healthy cluster with three nodes and three volumes.

mod local;
mod read_only;

use super::GATE;
use crate::config::Scope;
use crate::gates::testing::prelude::*;

fn world() -> World {
    let mut world = World::healthy().with_longhorn();
    world.set(VolumeAttachments, &[volume_attachment("pvc-a", "worker1")]);
    world.of(LonghornAttachments).clear();
    world
}

fn evaluate(mutate: fn(&mut World)) -> Finding {
    let mut world = world();
    mutate(&mut world);
    world.case().evaluate(&GATE)
}

fn scope(case: &mut Case, name: &str) {
    case.scope = Scope::find(&case.settings, name).expect(name);
    case.strategy = case.scope.strategy;
}

impl World {
    fn remove_volumes(&mut self) {
        self.0.extend([LonghornVolumes, LonghornReplicas, LonghornEngines].map(|source| (source, Vec::new())));
    }

    /// A volume's status.
    fn status(&mut self, volume: &str) -> &mut Value {
        &mut self.named(LonghornVolumes, volume)["status"]
    }

    /// A volume's spec.
    fn spec(&mut self, volume: &str) -> &mut Value {
        &mut self.named(LonghornVolumes, volume)["spec"]
    }

    /// The spec of a volume's replica on a node.
    fn replica(&mut self, volume: &str, node: &str) -> &mut Value {
        &mut self.named(LonghornReplicas, &format!("{volume}-r-{node}"))["spec"]
    }

    /// The status of a volume's engine.
    fn engine(&mut self, volume: &str) -> &mut Value {
        &mut self.named(LonghornEngines, &format!("{volume}-e-0"))["status"]
    }

    /// Fails the volume's replica on a node this many seconds ago. An attached volume becomes degraded at that time.
    fn fail(&mut self, volume: &str, node: &str, seconds: i64) {
        self.replica(volume, node)["failedAt"] = json!(ago(seconds));
        if self.status(volume)["state"] == "attached" {
            self.status(volume)["robustness"] = json!("degraded");
            self.status(volume)["lastDegradedAt"] = json!(ago(seconds));
            let name = format!("{volume}-r-{node}");
            for map in ["replicaModeMap", "currentReplicaAddressMap"] {
                self.engine(volume)[map].as_object_mut().expect("a map").remove(&name);
            }
        }
    }

    /// Starts rebuilding the volume's replica on a node.
    fn rebuild(&mut self, volume: &str, node: &str, percent: i64) {
        self.status(volume)["robustness"] = json!("degraded");
        self.status(volume)["lastDegradedAt"] = json!(ago(900));
        self.replica(volume, node)["healthyAt"] = json!("");
        let name = format!("{volume}-r-{node}");
        self.engine(volume)["replicaModeMap"][&name] = json!("WO");
        self.engine(volume)["rebuildStatus"] =
            json!({format!("tcp://{node}:10000"): {"isRebuilding": true, "progress": percent, "state": "in_progress"}});
    }

    /// Adds a VolumeAttachment on worker3 that has waited for this many seconds, and its ticket.
    fn request(&mut self, volume: &str, seconds: i64) {
        let mut pending = volume_attachment(volume, "worker3");
        pending["metadata"]["creationTimestamp"] = json!(ago(seconds));
        pending["status"]["attached"] = json!(false);
        self.of(VolumeAttachments).push(pending);
        self.of(LonghornAttachments).push(longhorn_attachment(volume, "csi-attacher", "worker3"));
    }

    fn setting(&mut self, setting: &str, value: &str) {
        self.named(LonghornSettings, setting)["value"] = json!(value);
    }

    fn node_not_ready(&mut self, name: &str) {
        self.named(Nodes, name)["status"]["conditions"][0]["status"] = json!("False");
    }

    fn cordon(&mut self, name: &str) {
        self.named(Nodes, name)["spec"]["unschedulable"] = json!(true);
    }
}

#[test]
fn remediation_says_whether_and_when_a_volume_recovers() {
    let rows: [(fn(&mut World), &str); 4] = [
        (|world| world.rebuild("pvc-a", "worker3", 42), "needs the rebuild to finish; resolves by itself"),
        (|world| world.fail("pvc-a", "worker3", 60), "; may resolve by itself (wait ends at 2026-11-30T01:09:01Z)"),
        (|world| world.fail("pvc-a", "worker3", 601), "to recover or be rebuilt; may resolve by itself"),
        (
            |world| {
                world.fail("pvc-a", "worker3", 60);
                world.setting("concurrent-replica-rebuild-per-node-limit", "0");
            },
            "limit above 0; does not resolve by itself",
        ),
    ];
    for (mutate, wanted) in rows {
        let text = evaluate(mutate).outlook.expect("a remediation").to_string();
        assert!(text.ends_with(wanted), "{text}");
    }
}

#[test]
fn only_a_problem_that_can_end_without_a_person_may_resolve_by_itself() {
    use crate::api::SelfResolving::{self, No, Perhaps};
    fn without_room(world: &mut World) {
        world.spec("pvc-a")["numberOfReplicas"] = json!(4);
        world.status("pvc-a")["robustness"] = json!("degraded");
        world.status("pvc-a")["conditions"][0]["status"] = json!("False");
    }
    fn offline(world: &mut World) {
        world.fail("pvc-c", "worker3", 60);
        world.spec("pvc-c")["offlineRebuilding"] = json!("enabled");
    }
    fn only_detached(world: &mut World) {
        world.of(LonghornVolumes).retain(|volume| volume["status"]["state"] == "detached");
    }
    #[rustfmt::skip]
    let rows: [(&str, fn(&mut World), SelfResolving); 12] = [
        ("a failed replica of a detached volume", |w| w.fail("pvc-c", "worker3", 60), No),
        ("its node is down too", |w| { only_detached(w); w.fail("pvc-c", "worker3", 60); w.node_not_ready("worker3"); }, No),
        ("only its node is down", |w| { only_detached(w); w.node_not_ready("worker3"); }, Perhaps),
        ("the block ends when a node returns", |w| { only_detached(w); w.fail("pvc-c", "worker1", 60); w.node_not_ready("worker3"); }, Perhaps),
        ("offline rebuilding", offline, Perhaps),
        ("offline rebuilding without rebuilds", |w| { offline(w); w.setting("concurrent-replica-rebuild-per-node-limit", "0"); }, No),
        ("all replicas on the target", |w| for node in NODES { w.replica("pvc-c", node)["nodeID"] = json!("worker2"); }, No),
        ("no room for a replica", without_room, No),
        ("no room while a node is cordoned", |w| { without_room(w); w.cordon("worker3"); }, Perhaps),
        ("waiting to attach", |w| w.request("pvc-c", 300), Perhaps),
        ("stuck", |w| w.request("pvc-c", 301), No),
        ("stuck while a node is cordoned", |w| { w.request("pvc-c", 301); w.cordon("worker3"); }, Perhaps),
    ];
    for (row, mutate, expected) in rows {
        let finding = evaluate(mutate);
        assert_eq!(finding.outlook.map(|outlook| outlook.heals), Some(expected), "{row}: {}", finding.message);
    }
}

#[test]
fn since_is_the_degradation_time_and_evidence_has_the_full_name() {
    let finding = evaluate(|w| w.fail("pvc-a", "worker3", 180));
    assert_eq!(finding.since.map(|since| since.to_string()), Some(ago(180)));
    let first = &finding.evidence[0];
    assert_eq!(first.object, "Volume longhorn-system/pvc-a");
    assert_eq!((first.field.as_str(), first.value.as_str()), ("status.robustness", "degraded"));
}

#[test]
fn shortens_generated_names_when_the_claim_is_known() {
    let name = "pvc-4f1c2b6e-8f6d-4f63-9d3e-0a1b2c3d4e5f";
    let mut world = world();
    world.attach(name, "worker1", &["worker2"]);
    world.status(name)["kubernetesStatus"]["pvcName"] = json!("jellyfin");
    let finding = world.case().evaluate(&GATE);
    let wanted = "volume pvc-4f1c.. (media/jellyfin) is attached to worker1, and its only healthy replica is r-worker2";
    assert!(finding.message.starts_with(wanted), "{}", finding.message);
    assert_eq!(finding.evidence[0].object, format!("Volume longhorn-system/{name}"));
}

#[test]
fn preexisting_problem_warns_at_settle_unless_worse() {
    let start = evaluate(|w| w.fail("pvc-a", "worker3", 900));
    let settle = |mutate: fn(&mut World)| {
        let mut world = world();
        mutate(&mut world);
        let mut case = world.case();
        case.moment = Settle;
        case.run = Some(RunContext {
            maintenance_uid: "u".into(),
            term: 1,
            baseline: vec![start.clone()],
            ..RunContext::default()
        });
        case.evaluate(&GATE)
    };
    let same = settle(|w| w.fail("pvc-a", "worker3", 900));
    assert_eq!((same.status, same.reason), (Warn, LonghornVolumeDegraded), "{}", same.message);
    assert!(same.message.ends_with("(already failing before the run)"), "{}", same.message);
    let faulted = settle(|w| w.status("pvc-a")["robustness"] = json!("faulted"));
    assert_eq!((faulted.status, faulted.reason), (Block, LonghornVolumeFaulted));
    let another = settle(|w| w.fail("pvc-b", "worker3", 900));
    assert_eq!((another.status, another.reason), (Block, LonghornVolumeDegraded));
}

#[test]
fn parses_per_engine_settings_and_rejects_invalid_ones() {
    use super::super::support::longhorn_settings::{DrainPolicy, LonghornSettings};
    let rows: [(&str, Result<i64, ()>); 7] = [
        ("300", Ok(300)),
        (" 300 ", Ok(300)),
        (r#"{"v1":"300","v2":"60"}"#, Ok(300)),
        (r#"{"v1":300}"#, Ok(300)),
        (r#"{"v2":"60"}"#, Err(())),
        (r#"{"v1":["#, Err(())),
        ("", Err(())),
    ];
    for (value, wanted) in rows {
        let mut world = world();
        world.setting("replica-replenishment-wait-interval", value);
        let case = world.case();
        let input = case.input();
        let mut check = super::super::Check::new(GATE.id, &input);
        let settings = LonghornSettings::read(&mut check, &input);
        let found = settings.number("replica-replenishment-wait-interval", "v1", 600).map_err(|_| ());
        assert_eq!(found, wanted, "{value}");
        assert_eq!(settings.number("no-such-setting", "v1", 600), Ok(600));
        assert_eq!(settings.drain_policy().map(|(policy, _)| policy), Ok(DrainPolicy::BlockIfLast));
    }
}

/// Quadratic lookups would make this take minutes.
#[test]
fn scales_to_five_thousand_volumes() {
    let mut world = world();
    world.remove_volumes();
    for number in 0..5_000 {
        world.attach(&format!("pvc-{number}"), "worker1", &NODES);
    }
    let finding = world.case().evaluate(&GATE);
    assert_eq!(finding.message, "5000 Longhorn volumes healthy (5000 attached)");
}

#[test]
fn a_single_node_is_told_the_drain_policy_that_works() {
    let mut world = world();
    world.of(Nodes).retain(|node| node["metadata"]["name"] == "worker2");
    for source in [LonghornVolumes, LonghornEngines, LonghornReplicas, VolumeAttachments] {
        world.of(source).clear();
    }
    world.detach("scratch", &["worker2"]);
    let outlook = world.case().evaluate(&GATE).outlook.expect("a block").to_string();
    let policy = "allow-if-replica-is-stopped";
    assert!(outlook.ends_with(&format!("set to {policy}; does not resolve by itself")), "{outlook}");
    world.named(LonghornSettings, "node-drain-policy")["value"] = json!(policy);
    let finding = world.case().evaluate(&GATE);
    assert!(!finding.blocks(), "{finding:?}");
}

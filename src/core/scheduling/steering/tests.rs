//! Tests of the taint's rule. `worker1` has a run, and `worker2` and `worker3` have requests.

mod replicas;

use serde_json::{Value, json};

use super::*;
use crate::api::SourceId::{ConfigMaps, Maintenances, Nodes};
use crate::api::{Moment, names};
use crate::facts::FailureKind;
use crate::gates::testing::{NODES, World, ago, node, now};
use crate::scheduling::fleet::testing::{run, settings};
use crate::testing::failed;

const ON: &str = "max_nodes_per_window = 3\ndrain.steer = true";

fn own_taint() -> Value {
    json!({"key": TAINT_REBOOT_PENDING, "effect": "PreferNoSchedule"})
}

fn request(node: &str) -> Value {
    json!({"metadata": {"name": format!("{node}-1")}, "status": {"phase": "Pending"},
        "spec": {"nodeName": node, "trigger": "unattended", "scope": "reboot", "bootID": format!("boot-{node}")}})
}

/// Five more nodes have no request.
fn world(phase: &str, seconds: i64) -> World {
    let mut world = World::healthy();
    for number in 4..=8 {
        let mut spare = node("worker1");
        spare["metadata"] = json!({"name": format!("worker{number}")});
        world.of(Nodes).push(spare);
    }
    world.set(Maintenances, &[run("worker1", phase, seconds), request("worker2"), request("worker3")]);
    world
}

fn taint_all(world: &mut World) {
    for node in &mut world.of(Nodes)[..NODES.len()] {
        node["spec"]["taints"] = json!([own_taint()]);
    }
}

/// The numbers of the nodes that get the taint if none has it, and of those that keep it if all have it.
fn outcome(mut world: World, settings: &Settings) -> [String; 2] {
    let mut numbers = |is_tainted: bool| {
        if is_tainted {
            taint_all(&mut world);
        }
        let plan = plan(&world.case().facts, settings, now()).expect("a plan");
        let (changes, others) = if is_tainted { (&plan.remove, &plan.add) } else { (&plan.add, &plan.remove) };
        assert!(others.is_empty(), "{others:?}");
        let has_it = |name: &&str| changes.iter().any(|change| change.node == *name) != is_tainted;
        let found: String = NODES.into_iter().filter(has_it).map(|name| name.trim_start_matches("worker")).collect();
        assert!(found.is_empty() || plan.is_active, "nothing would remove the taints of {found}");
        found
    };
    [numbers(false), numbers(true)]
}

#[test]
fn nothing_is_decided_while_the_halt_cannot_be_read() {
    let (mut facts, settings) =
        (world("Draining", 5).case().facts, Settings::parse(ON, "maint.toml").expect("settings"));
    assert!(plan(&facts, &settings, now()).is_some());
    facts.config_maps =
        Observation::Failed { kind: crate::facts::FailureKind::Timeout, detail: String::new(), at: now() };
    assert_eq!(plan(&facts, &settings, now()), None);
}

fn second(world: &mut World) -> &mut Value {
    world.named(Maintenances, "worker2-1")
}

fn blocked_by(world: &mut World, reason: Reason) {
    second(world)["status"]["findings"] = json!([{"status": "block", "reason": reason.as_str()}]);
}

fn make_roll(world: &mut World) {
    for (run, position) in world.of(Maintenances).iter_mut().zip(1..) {
        run["spec"]["trigger"] = json!("manual");
        run["spec"]["roll"] = json!({"id": "a", "position": position, "size": 3});
    }
}

#[test]
fn the_taint_is_set_during_a_drain_and_stays_while_runs_follow() {
    let rows = [
        ("Pending", 5, ["", ""]),
        ("Cordoning", 5, ["", "123"]),
        ("Draining", 5, ["23", "23"]),
        ("Acting", 5, ["", "23"]),
        ("Settling", 500, ["", "23"]),
        ("Succeeded", 59, ["", "23"]),
        ("Succeeded", 60, ["", ""]),
        ("BackingOut", 5, ["", ""]),
        ("Held", 5, ["", ""]),
        ("Failed", 5, ["", ""]),
        ("Cancelled", 5, ["", ""]),
        ("OfANewerRelease", 5, ["", ""]),
    ];
    for (phase, seconds, expected) in rows {
        assert_eq!(outcome(world(phase, seconds), &settings(ON)), expected, "{phase} for {seconds}s");
    }
}

#[test]
fn only_nodes_that_are_still_expected_have_the_taint() {
    let rows: [(&str, fn(&mut World), &str); 10] = [
        ("no request", |world| world.of(Maintenances).truncate(2), "2"),
        ("done", |world| second(world)["status"]["phase"] = json!("Succeeded"), "3"),
        ("cancelled", |world| second(world)["spec"]["cancel"] = json!({"by": "anna"}), "3"),
        ("rebooted since", |world| second(world)["spec"]["bootID"] = json!("earlier"), "3"),
        ("no drain", |world| second(world)["spec"]["scope"] = json!("service-restart"), "3"),
        ("waits for the run", |world| blocked_by(world, Reason::TooManyUnavailable), "23"),
        ("needs a user", |world| blocked_by(world, Reason::PodWithoutController), "3"),
        (
            "on hold",
            |world| {
                let hold = json!({"by": "anna", "reason": "mine"}).to_string();
                world.named(Nodes, "worker2")["metadata"]["annotations"][names::ANNOTATION_HOLD] = json!(hold);
            },
            "3",
        ),
        (
            "halted",
            |world| {
                let halt = json!({"by": "anna", "reason": "x", "since": ago(5)}).to_string();
                let metadata = json!({"name": "maint-control", "namespace": "maint"});
                world.of(ConfigMaps).push(json!({"metadata": metadata, "data": {"halt": halt}}));
            },
            "",
        ),
        (
            "a roll has stopped",
            |world| {
                make_roll(world);
                second(world)["status"] = json!({"phase": "Cancelled", "outcome": "Superseded"});
            },
            "",
        ),
    ];
    for (row, change, expected) in rows {
        let mut world = world("Draining", 5);
        change(&mut world);
        assert_eq!(outcome(world, &settings(ON)), [expected; 2], "{row}");
    }
}

#[test]
fn a_node_for_a_later_window_has_the_taint_only_while_pods_move() {
    let rows: [(&str, fn(&mut World, &mut Settings), &str, &str); 8] = [
        ("off", |_, settings| settings.drain.steer = false, "", ""),
        ("observe", |_, settings| settings.mode = Mode::Observe, "", ""),
        ("one approval", |_, settings| settings.mode = Mode::Approve, "23", "2"),
        ("the window is full", |_, settings| settings.max_nodes_per_window = 1, "23", ""),
        ("no window is open", |_, settings| settings.windows.clear(), "23", ""),
        ("a failure", |world, _| world.of(Maintenances).push(run("gone", "Failed", 5)), "23", ""),
        ("tried in this window", |world, _| blocked_by(world, Reason::WindowTried), "23", "3"),
        (
            "a roll needs no window",
            |world, settings| {
                make_roll(world);
                (settings.mode, settings.windows) = (Mode::Observe, Vec::new());
            },
            "23",
            "23",
        ),
    ];
    for (row, change, during, afterward) in rows {
        for (phase, expected) in [("Draining", [during; 2]), ("Returning", ["", afterward])] {
            let (mut world, mut settings) = (world(phase, 5), settings(ON));
            second(&mut world)["status"]["approval"] = json!({"valid": true});
            change(&mut world, &mut settings);
            assert_eq!(outcome(world, &settings), expected, "{row}, {phase}");
        }
    }
}

#[test]
fn between_drains_the_taint_leaves_five_nodes_for_new_pods() {
    for (phase, nodes, expected) in [("Acting", 3, "23"), ("Settling", 6, ""), ("Settling", 7, "23")] {
        let mut world = world(phase, 5);
        world.of(Nodes).truncate(nodes);
        assert_eq!(outcome(world, &settings(ON)), ["", expected], "{phase}, {nodes} nodes");
    }
}

#[test]
fn unreadable_pods_leave_no_taint() {
    let mut world = world("Draining", 5);
    world.named(Nodes, "worker2")["spec"]["taints"] = json!([own_taint()]);
    let facts = Facts { workload_pods: failed(FailureKind::Forbidden), ..world.case().facts };
    let plan = plan(&facts, &settings(ON), now()).expect("a plan");
    assert_eq!((plan.add.len(), plan.remove.len(), plan.is_active), (0, 1, true));
}

#[test]
fn unreadable_runs_change_nothing_unless_the_switch_is_off() {
    let mut world = world("Draining", 5);
    taint_all(&mut world);
    let facts = Facts { maintenances: failed(FailureKind::Forbidden), ..world.case().facts };
    assert_eq!(plan(&facts, &settings(ON), now()), None);
    assert_eq!(plan(&facts, &settings(""), now()).map(|plan| plan.remove.len()), Some(3));
}

#[test]
fn a_users_taint_with_the_same_key_is_left_alone() {
    let mut world = world("Draining", 5);
    world.named(Nodes, "worker1")["spec"]["taints"] = json!([{"key": TAINT_REBOOT_PENDING, "effect": "NoSchedule"}]);
    world.named(Nodes, "worker2")["spec"]["taints"] =
        json!([{"key": TAINT_REBOOT_PENDING, "effect": "PreferNoSchedule", "value": "mine"}]);
    let plan = plan(&world.case().facts, &settings(ON), now()).expect("a plan");
    let changed: Vec<&str> = plan.remove.iter().chain(&plan.add).map(|change| change.node.as_str()).collect();
    assert_eq!(changed, ["worker3"]);
}

#[test]
fn no_gate_notices_the_taint() {
    let mut world = World::healthy().with_kured().with_longhorn();
    world.of(SourceId::TargetPods).push(crate::testing::pod("web"));
    let mut tainted = world.clone();
    taint_all(&mut tainted);
    for moment in Moment::ALL.iter().copied() {
        let findings = |world: &mut World| {
            let mut case = world.case().with_run();
            case.moment = moment;
            crate::gates::evaluate(&case.input())
        };
        assert_eq!(findings(&mut tainted), findings(&mut world), "{moment}");
    }
}

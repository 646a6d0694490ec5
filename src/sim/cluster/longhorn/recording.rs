//! Repeats what happened to a real Longhorn during a reboot, and compares the states that each object goes through.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Delays, Longhorn, Settings, Volume};
use crate::apiserver::http::{Cluster, Inner};
use crate::apiserver::{ObjectKey, Store, object};
use crate::clock::Clock;
use crate::cluster::fixture::{self, LONGHORN_NAMESPACE};
use crate::cluster::{self, World};

const RECORDING: &str = include_str!("../../../../tests/fixtures/longhorn/reboot.jsonl");
const NODES: [&str; 3] = ["worker1", "worker2", "worker3"];
const WARM_UP: SignedDuration = SignedDuration::from_secs(60);
/// The recording shows only the end of the reboot, which was too short for Kubernetes to notice.
const DOWNTIME: Duration = Duration::from_secs(20);
/// How much earlier or later a state may begin. Real reboots differ by as much.
const TOLERANCE_SECONDS: f64 = 15.0;

/// The real states that the simulator skips. Each is shorter than a step.
fn skipped() -> [(&'static str, Value); 4] {
    [
        ("Engine notes-e-0", json!({"node": "", "state": "running"})),
        ("Engine notes-e-0", json!({"node": "worker3", "state": "stopped"})),
        ("InstanceManager instance-manager-worker2", json!({"state": "starting"})),
        ("Replica notes-r-worker2", json!({"state": "stopped", "healthyAt": false, "failedAt": false})),
    ]
}

#[derive(Deserialize)]
struct Line {
    at: f64,
    kind: String,
    name: String,
    state: Value,
}

/// The distinct states of each object, with the second at which each began.
type Sequences = BTreeMap<String, Vec<(f64, Value)>>;

/// The recording, with the simulator's names for replicas and instance managers.
fn recording() -> Vec<Line> {
    let parse =
        |text: &str| text.lines().map(|line| serde_json::from_str(line).expect("a change")).collect::<Vec<Line>>();
    let renamed = parse(RECORDING).iter().fold(RECORDING.to_owned(), |text, line| {
        let node = object::text(&line.state, "/node");
        match line.kind.as_str() {
            "Replica" => text.replace(&line.name, &format!("notes-r-{node}")),
            "InstanceManager" => text.replace(&line.name, &format!("instance-manager-{node}")),
            _ => text,
        }
    });
    parse(&renamed)
}

/// The fields that a recording has.
fn state_of(kind: &str, object: &Value) -> Value {
    let (spec, status) = (&object["spec"], &object["status"]);
    let is_set = |time: &Value| time != "";
    let is_ready = |disk: &Value| object::is_true(&json!({"status": disk}), "Ready");
    match kind {
        "Volume" => {
            json!({"state": status["state"], "robustness": status["robustness"], "node": status["currentNodeID"],
            "degradedAt": is_set(&status["lastDegradedAt"]), "scheduled": object::is_true(object, "Scheduled")})
        }
        "Engine" => json!({"volume": spec["volumeName"], "node": spec["nodeID"], "state": status["currentState"],
            "modes": status["replicaModeMap"]}),
        "Replica" => json!({"volume": spec["volumeName"], "node": spec["nodeID"], "state": status["currentState"],
            "healthyAt": is_set(&spec["healthyAt"]), "failedAt": is_set(&spec["failedAt"])}),
        "InstanceManager" => json!({"node": spec["nodeID"], "state": status["currentState"]}),
        "LonghornNode" => json!({"ready": object::is_true(object, "Ready"),
            "schedulable": object::is_true(object, "Schedulable"), "disksReady": is_ready(&status["diskStatus"]["default"])}),
        _ => json!({"exists": true}),
    }
}

fn record(sequences: &mut Sequences, store: &Store, at: f64) {
    let mut states: BTreeMap<String, Value> = sequences.keys().map(|name| (name.clone(), Value::Null)).collect();
    for (kind, group, resource) in [
        ("Volume", "longhorn.io", "volumes"),
        ("Engine", "longhorn.io", "engines"),
        ("Replica", "longhorn.io", "replicas"),
        ("InstanceManager", "longhorn.io", "instancemanagers"),
        ("LonghornNode", "longhorn.io", "nodes"),
        ("PodDisruptionBudget", "policy", "poddisruptionbudgets"),
    ] {
        states.extend(
            store
                .all(group, resource)
                .map(|object| (format!("{kind} {}", object::name(object)), state_of(kind, object))),
        );
    }
    for (name, state) in states {
        let sequence = sequences.entry(name).or_default();
        if sequence.last().is_none_or(|(_, last)| *last != state) {
            sequence.push((at, state));
        }
    }
}

/// What happens to Longhorn from outside.
enum Action<'a> {
    Cordon(&'a str, bool),
    StartPod(&'a str),
    EndPod,
    EvictManager(&'a str),
    Reboot(&'a str),
}

/// The actions that a recording implies, with their times.
fn actions(lines: &[Line]) -> Vec<(f64, Action<'_>)> {
    let (mut actions, mut known) = (Vec::new(), BTreeMap::new());
    for Line { at, kind, name, state } in lines {
        let node = object::text(state, "/node");
        let before = known.insert((kind, name), state);
        let has_changed = |field: &str| before.is_some_and(|before| before[field] != state[field]);
        actions.push(match kind.as_str() {
            "Node" if has_changed("boot") => (at - DOWNTIME.as_secs_f64(), Action::Reboot(name)),
            "Node" if has_changed("cordoned") => (*at, Action::Cordon(name, state["cordoned"] == true)),
            "Engine" if before.is_none() => (-WARM_UP.as_secs_f64(), Action::StartPod(node)),
            "Engine" if has_changed("node") && node.is_empty() => (*at, Action::EndPod),
            "Engine" if has_changed("node") => (*at, Action::StartPod(node)),
            "InstanceManager" if state["state"] == "error" => (*at, Action::EvictManager(node)),
            _ => continue,
        });
    }
    actions
}

fn perform(action: &Action<'_>, world: &mut World, inner: &mut Inner, now: Timestamp) {
    match *action {
        Action::Cordon(node, on) => {
            inner.store.edit(&ObjectKey::node(node), |node| node["spec"]["unschedulable"] = json!(on));
        }
        Action::StartPod(node) => {
            let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "notes", "namespace": "default"},
                "spec": {"nodeName": node, "volumes": [{"persistentVolumeClaim": {"claimName": "notes"}}]}});
            inner.store.seed(pod, now);
        }
        Action::EndPod => {
            inner.store.remove(&ObjectKey::pod("default", "notes"));
        }
        Action::EvictManager(node) => {
            let (name, context) = (format!("instance-manager-{node}"), crate::apiserver::Context::new(now, "test"));
            inner.store.evict(LONGHORN_NAMESPACE, &name, &json!({}), &context).expect("its budget is gone by then");
        }
        Action::Reboot(node) => world.reboot(inner, node, DOWNTIME, now),
    }
}

fn simulate(lines: &[Line]) -> Sequences {
    let start = "2026-11-30T02:00:00Z".parse::<Timestamp>().expect("a time");
    let cluster = Cluster::new(1, Clock::starting_at(start), 1);
    let mut inner = cluster.lock();
    fixture::register_longhorn(&mut inner.store, start);
    for node in NODES {
        inner.store.seed(fixture::node(node, "10.0.0.1", false, node, start), start);
    }
    let mut world = World::new(1, cluster::Settings::default(), &inner.store, start);
    let settings = Settings { delays: Delays::MEASURED, ..Settings::default() };
    world.install(Longhorn::new(settings, [("notes".to_owned(), Volume::on(&NODES, start))].into()), start);
    let (mut actions, mut sequences) = (actions(lines), Sequences::new());
    for elapsed in (0..600).map(|tick| SignedDuration::from_millis(500 * tick)) {
        let (now, at) = (start + elapsed, (elapsed - WARM_UP).as_secs_f64());
        for (_, action) in actions.extract_if(.., |(due, _)| *due <= at) {
            perform(&action, &mut world, &mut inner, now);
        }
        while world.step(&mut inner, now) {}
        if at >= 0.0 {
            record(&mut sequences, &inner.store, at);
        }
    }
    sequences
}

#[tokio::test(start_paused = true)]
async fn simulated_reboot_goes_through_the_recorded_states() {
    let (lines, mut real) = (recording(), Sequences::new());
    for line in lines.iter().filter(|line| line.kind != "Node") {
        real.entry(format!("{} {}", line.kind, line.name)).or_default().push((line.at, line.state.clone()));
    }
    let step = cluster::Settings::default().operator_period.as_secs_f64();
    for (name, fields) in skipped() {
        let sequence = real.get_mut(name).expect("a recorded object");
        let is_it = |state: &Value| fields.as_object().expect("fields").iter().all(|(key, value)| state[key] == *value);
        let index = sequence.iter().position(|(_, state)| is_it(state)).expect("a recorded state");
        let (began, _) = sequence.remove(index);
        assert!(sequence[index].0 - began < step, "{name} had {fields} for a whole step");
    }
    let simulated = simulate(&lines);
    assert_eq!(simulated.keys().collect::<Vec<_>>(), real.keys().collect::<Vec<_>>());
    let states = |sequence: &[(f64, Value)]| sequence.iter().map(|(_, state)| state.clone()).collect::<Vec<_>>();
    for (name, real) in &real {
        assert_eq!(states(&simulated[name]), states(real), "{name}");
        for ((at, state), (real_at, _)) in simulated[name].iter().zip(real) {
            assert!((at - real_at).abs() <= TOLERANCE_SECONDS, "{name} has {state} at {at}s instead of {real_at}s");
        }
    }
}

//! The scenarios with kured that the tests run.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec};
use maint_core::api::{Phase, Trigger};
use maint_core::config::{Mode, PodAction};
use maint_engine::request::Requests;
use maint_engine::runtime::Clock;
use serde_json::json;

use super::defaults::hold_lock;
use super::scenario::{ALL_BLOCKED, GHOST, SUCCESS, Scenario, longhorn, rebuilding, seed};
use super::{GITOPS, KuredSimulation, NODES};
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::clock::sleep;
use crate::cluster::fixture;
use crate::fakes::kured::settings::Settings as Flags;
use crate::faults::Fault;
use crate::scenarios::inject::kill_replicas;
use crate::scenarios::inject::kured::add_blocked_pod;
use crate::scenarios::people::Person;

/// Finds a scenario by name.
pub fn named(name: &str) -> Option<&'static Scenario> {
    SCENARIOS.iter().find(|scenario| scenario.name == name)
}

impl KuredSimulation {
    /// Waits for a condition. If it is never met, the simulation stops unfinished at its time limit.
    pub async fn until(&self, mut condition: impl FnMut(&Self) -> bool) {
        while !condition(self) {
            sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Delays the drain, so that an event can occur while kured holds the lock.
const fn delay_drain(flags: &mut Flags) {
    flags.drain_delay = Duration::from_secs(10);
}

/// All scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario { name: "in-order", ..SUCCESS },
    Scenario { name: "after-shutdown", prepare: end_shutdown, ..SUCCESS },
    Scenario { name: "nobody-hears", script: |sim| Box::pin(receiver_down(sim)), ..SUCCESS },
    Scenario { name: "one-message", script: |sim| Box::pin(async { sim.base.mail.become_chat() }), ..SUCCESS },
    Scenario {
        name: "chat-after-a-halt",
        sentinels: &["n1", "n2"],
        script: |sim| Box::pin(halt_after_first_result(sim)),
        ends: &[("n1", "Succeeded", "Proven"), ("n2", "Pending", "")],
        boots: [1, 0, 0],
        grants: (1, 0),
        verdict: "waiting",
        report_contains: &["1 node maintained and verified (n1)", "halted"],
        ..SUCCESS
    },
    Scenario {
        name: "observe",
        configure: |settings| settings.mode = Mode::Observe,
        verdict: "observed",
        report_contains: &["observe mode has held back requests since", "3 nodes would have started (n1, n2, n3)"],
        ..ALL_BLOCKED
    },
    // A volume whose only replica is on n2 blocks only that node. A rebuilding volume blocks all nodes.
    Scenario {
        name: "last-copy-on-n2",
        prepare: |inner, now| seed(inner, fixture::volume("sole", &["n2"], now), now),
        ends: &[("n1", "Succeeded", "Proven"), ("n2", "Pending", ""), ("n3", "Succeeded", "Proven")],
        boots: [1, 0, 1],
        grants: (2, 0),
        verdict: "waiting",
        report_contains: &["2 nodes maintained and verified", "1 node waiting (n2)", "sole"],
        ..SUCCESS
    },
    Scenario {
        name: "volume-rebuilds",
        prepare: rebuilding,
        report_contains: &["3 nodes waiting", "VolumeRebuilding", "data"],
        ..ALL_BLOCKED
    },
    Scenario {
        name: "drain-fails",
        flags: delay_drain,
        sentinels: &["n1", "n2"],
        script: |sim| Box::pin(drain_fails(sim)),
        ends: &[("n1", "Failed", "KuredDrainFailed"), ("n1", "Pending", ""), ("n2", "Pending", "")],
        order: Some(&["n1"]),
        boots: [0, 0, 0],
        grants: (1, 1),
        verdict: "attention",
        report_contains: &[
            "1 node not maintained (n1); 1 node waiting (n2)",
            "n2 skipped (WindowStopped): the run on n1 failed (KuredDrainFailed)",
        ],
        ..SUCCESS
    },
    Scenario {
        name: "command-fails",
        sentinels: &["n1"],
        script: |sim| Box::pin(async { sim.kureds.break_reboot("n1", true) }),
        ends: &[("n1", "Failed", "ActionFailed"), ("n1", "Pending", "")],
        order: Some(&["n1"]),
        boots: [0, 0, 0],
        grants: (2, 2),
        verdict: "attention",
        report_contains: &["1 node not maintained (n1)"],
        ..SUCCESS
    },
    Scenario {
        name: "command-fails-once",
        sentinels: &["n1"],
        script: |sim| Box::pin(command_fails_once(sim)),
        grants: (2, 1),
        ..ONE_NODE
    },
    Scenario {
        name: "withdrawn",
        sentinels: &["n1"],
        script: |sim| Box::pin(withdrawn(sim)),
        grants: (2, 1),
        ..ONE_NODE
    },
    // kured is granted, but its lock write takes 45s. A gate fails meanwhile, so maint takes the lock first.
    Scenario {
        name: "withdrawn-under-way",
        sentinels: &["n1"],
        script: |sim| Box::pin(withdrawn_during_lock_write(sim)),
        grants: (2, 1),
        ..ONE_NODE
    },
    Scenario {
        name: "lock-response-lost",
        sentinels: &["n1"],
        script: |sim| Box::pin(lose_lock_response(sim)),
        grants: (2, 0),
        ..ONE_NODE
    },
    Scenario {
        name: "wiped-while-down",
        script: |sim| Box::pin(wiped_while_down(sim)),
        // The Node is still Ready at that time.
        grants: (3, 1),
        ..SUCCESS
    },
    Scenario {
        name: "wiped-while-draining",
        flags: delay_drain,
        script: |sim| Box::pin(wiped_while_draining(sim)),
        grants: (3, 1),
        ..SUCCESS
    },
    Scenario {
        name: "ghost",
        prepare: |inner, _| hold_lock(inner, GHOST),
        report_contains: &["3 nodes waiting", "KuredLockHeld", "n9"],
        lock: "n9",
        ..ALL_BLOCKED
    },
    Scenario {
        name: "garbage",
        prepare: |inner, _| hold_lock(inner, "garbage"),
        report_contains: &["3 nodes waiting", "KuredLockUnreadable"],
        lock: "garbage",
        ..ALL_BLOCKED
    },
    Scenario {
        name: "foreign-holder",
        sentinels: &["n1", "n2"],
        script: |sim| Box::pin(foreign_holder(sim)),
        ends: &[("n1", "Pending", ""), ("n2", "Pending", "")],
        report_contains: &["2 nodes waiting", "KuredLockHeld"],
        lock: "n3",
        ..ALL_BLOCKED
    },
    Scenario { name: "concurrency-2", flags: |flags| flags.concurrency = 2, lock: r#""locks":[]"#, ..SUCCESS },
    // kured dies after it writes the lock. The next process assumes that the node has rebooted.
    Scenario {
        name: "kured-restarts",
        sentinels: &["n1"],
        script: |sim| Box::pin(async { kured_restarts(sim) }),
        grants: (2, 1),
        ..ONE_NODE
    },
    Scenario {
        name: "superseded",
        configure: |settings| {
            settings.action.pod =
                PodAction { enabled: true, image: "sim@sha256:00".to_owned(), ..PodAction::default() };
        },
        script: |sim| Box::pin(superseded(sim)),
        ends: &[
            ("n1", "Succeeded", "Proven"),
            ("n2", "Succeeded", "Proven"),
            ("n3", "Cancelled", "Superseded"),
            ("n3", "Succeeded", "Proven"),
        ],
        // The user's run started before the window, so the report omits it.
        report_contains: &["2 nodes maintained and verified (n1, n2)"],
        ..SUCCESS
    },
    Scenario {
        name: "reboot-labels",
        flags: |flags| {
            flags.pre_labels = vec![("lb".to_owned(), "off".to_owned())];
            flags.post_labels = vec![("lb".to_owned(), "on".to_owned())];
        },
        sentinels: &["n1"],
        script: |sim| Box::pin(labels_change(sim)),
        ..ONE_NODE
    },
    Scenario { name: "leader-on-n1", replica_nodes: Some(["n1", "n2"]), ..SUCCESS },
];

const ONE_NODE: Scenario = Scenario {
    ends: &[("n1", "Succeeded", "Proven")],
    order: Some(&["n1"]),
    boots: [1, 0, 0],
    grants: (1, 0),
    report_contains: &["1 node maintained and verified (n1)"],
    ..SUCCESS
};

const FOREIGN: &str = r#"{"nodeID":"n3","metadata":{"unschedulable":false},"created":"2026-11-30T01:00:00Z","TTL":0}"#;

/// Sets the robustness of a volume that is not on n1.
fn set_robustness(sim: &KuredSimulation, robustness: &str) {
    sim.base.with(|_, inner, _| {
        inner.store.edit(&longhorn("volumes", "logs"), |volume| volume["status"]["robustness"] = json!(robustness));
    });
}

fn is_granted(sim: &KuredSimulation, node: &str) -> bool {
    sim.maintenance(node).and_then(|maintenance| maintenance.status).is_some_and(|status| status.intent.is_some())
}

fn is_closing(sim: &KuredSimulation, node: &str) -> bool {
    let status = sim.maintenance(node).and_then(|maintenance| maintenance.status);
    status.and_then(|status| status.kured).is_some_and(|kured| kured.closing.is_some())
}

/// Adds a pod that cannot be evicted to n1 after kured takes the lock, when a rollback is no longer possible.
async fn drain_fails(sim: &KuredSimulation) {
    sim.until(|sim| sim.lock_names("n1")).await;
    add_blocked_pod(sim, "stubborn", "n1");
    // Remove the pod again, so that it affects only the drain.
    sim.until(|sim| {
        sim.maintenance("n1").is_some_and(|maintenance| super::Run::from_maintenance(&maintenance).phase == "Failed")
    })
    .await;
    sim.base.with(|_, inner, _| inner.store.remove(&ObjectKey::pod("default", "stubborn")));
}

/// The chat has not got the result of n1 when maint is halted and loses its leader. n2 has been on hold.
async fn halt_after_first_result(sim: &KuredSimulation) {
    sim.base.mail.become_chat();
    let person = Person::new(&sim.base, "person");
    person.set_node_hold("n2", true).await;
    sim.until(|sim| sim.maintenance("n1").is_some_and(|run| run.phase() == Phase::Succeeded)).await;
    kill_replicas(&sim.base);
    person.set_halt(true).await;
}

/// The notification receiver is down until all nodes are verified.
async fn receiver_down(sim: &KuredSimulation) {
    sim.base.mail.set_down(true);
    let verified = |sim: &KuredSimulation, node: &&str| {
        sim.maintenance(node).is_some_and(|maintenance| maintenance.phase() == Phase::Succeeded)
    };
    sim.until(|sim| NODES.iter().all(|node| verified(sim, node))).await;
    sim.base.mail.set_down(false);
}

async fn foreign_holder(sim: &KuredSimulation) {
    // Wait until n3's kured has started, or it would treat the lock as its own. The window is not open yet.
    sleep(Duration::from_secs(100)).await;
    sim.write_lock("other-client", Some(FOREIGN));
}

async fn command_fails_once(sim: &KuredSimulation) {
    sim.kureds.break_reboot("n1", true);
    sim.until(|sim| sim.lock_names("n1")).await;
    sim.until(|sim| sim.kureds.start_count("n1") > 1).await;
    sim.kureds.break_reboot("n1", false);
}

async fn withdrawn(sim: &KuredSimulation) {
    sim.until(|sim| is_granted(sim, "n1")).await;
    set_robustness(sim, "degraded");
    sim.until(|sim| is_closing(sim, "n1") && sim.lock().is_some()).await;
    set_robustness(sim, "healthy");
}

async fn withdrawn_during_lock_write(sim: &KuredSimulation) {
    // kured's first write is the annotation, and its second is the lock.
    sim.base.cluster.lock().faults.on_write("kured-n1", 2, Fault::Delay(Duration::from_secs(45)));
    sim.until(|sim| is_granted(sim, "n1")).await;
    sim.until(|sim| sim.base.cluster.lock().faults.writes("kured-n1") > 1).await;
    set_robustness(sim, "degraded");
    sim.until(|sim| is_closing(sim, "n1") && sim.lock().is_some()).await;
    set_robustness(sim, "healthy");
}

async fn lose_lock_response(sim: &KuredSimulation) {
    sim.until(|sim| is_granted(sim, "n1")).await;
    if let Some(doors) = &sim.base.doors {
        doors.on_go("n1", Fault::LoseResponse);
    }
}

async fn wiped_while_down(sim: &KuredSimulation) {
    sim.until(|sim| sim.base.world.lock().expect("no poison").is_down("n1")).await;
    sim.write_lock(GITOPS, None);
}

async fn wiped_while_draining(sim: &KuredSimulation) {
    sim.until(|sim| sim.lock_names("n1")).await;
    sleep(Duration::from_secs(3)).await;
    sim.write_lock(GITOPS, None);
}

/// Waits for kured's pre-reboot label, then for the post-reboot label that maint sets.
async fn labels_change(sim: &KuredSimulation) {
    for value in ["off", "on"] {
        let has_label = |node: &serde_json::Value| node["metadata"]["labels"]["lb"] == value;
        sim.until(|sim| sim.base.object(&ObjectKey::node("n1")).is_some_and(|node| has_label(&node))).await;
    }
}

fn kured_restarts(sim: &KuredSimulation) {
    sim.base.cluster.lock().faults.on_write("kured-n1", 2, Fault::StopUnanswered);
}

/// A user requests n3, as `maint reboot` does, while kured's request waits for the window.
async fn superseded(sim: &KuredSimulation) {
    sim.until(|sim| sim.maintenance("n3").is_some()).await;
    let Some(pending) = sim.maintenance("n3") else { return };
    let clock = Clock::simulated(sim.base.cluster.clock().now());
    let calls = sim.base.calls("person", vec![0, 1, 2], &clock);
    let requests = Requests::with_calls(calls, clock, sim.base.settings.namespace.clone());
    let spec = MaintenanceSpec {
        node_name: "n3".to_owned(),
        scope: "reboot".to_owned(),
        action: "kured".into(),
        trigger: Trigger::Manual.into(),
        requested_by: "person".to_owned(),
        reason: "now, please".to_owned(),
        start_timeout_seconds: Some(600),
        ..MaintenanceSpec::default()
    };
    let name = "n3-person";
    let maintenance = Maintenance::new(name, spec);
    while requests.create(&maintenance).await.is_err() && sim.base.object(&super::maintenance_key(name)).is_none() {
        sleep(Duration::from_secs(1)).await;
    }
    let old = pending.metadata.name.unwrap_or_default();
    while requests.supersede(&old, name).await.is_err() {
        sleep(Duration::from_secs(1)).await;
    }
}

/// Stores a shutdown that the service has ended.
fn end_shutdown(inner: &mut Inner, now: Timestamp) {
    let shutdown = json!({"by": "person", "since": now, "boots": {}, "hasPolicy": true}).to_string();
    let map = |name: &str, key: &str, text: String| {
        let metadata = json!({"name": name, "namespace": "maint"});
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {key: text}})
    };
    seed(
        inner,
        vec![map("maint-control", "shutdown", shutdown), map("maint-state", "shutdown-ended", now.to_string())],
        now,
    );
}

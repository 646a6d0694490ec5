//! The demo scenarios: their external events and expected results.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec};
use maint_core::api::{Time, Trigger, Unhalt};
use maint_core::config::{Mode, Settings, Window};
use maint_engine::execute::WriteError;
use maint_engine::request::Requests;
use maint_engine::runtime::Clock;
use serde_json::json;

use super::narrator::Line;
use super::story::OPERATOR;
use super::{WINDOW_DELAY, windows};
use crate::apiserver::proxy::KubeletPath;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::fixture;
use crate::installation::defaults::add_stuck_pod;
use crate::installation::kured::KuredInstallation;
use crate::installation::kured::defaults::hold_lock;
use crate::installation::kured::scenario::{GHOST, Scenario, longhorn, rebuilding, seed};

/// A scenario of `maint demo`.
pub struct DemoScenario {
    /// The scenario name.
    pub name: &'static str,
    /// A one-line summary.
    pub summary: &'static str,
    /// The introduction for a user who is new to maint.
    pub introduction: &'static str,
    /// Length of the window, in minutes.
    minutes: i64,
    /// The simulation and its expected result.
    pub(super) simulation: Scenario<KuredInstallation>,
    /// Text that the output must contain, in this order.
    expected_output: &'static [&'static str],
}

impl DemoScenario {
    /// Finds a scenario by name.
    pub fn named(name: &str) -> Option<&'static Self> {
        DEMO_SCENARIOS.iter().find(|scenario| scenario.name == name)
    }

    /// The duration of the window.
    pub(super) fn window_duration(&self) -> SignedDuration {
        SignedDuration::from_mins(self.minutes)
    }

    /// The longest expected duration of the scenario.
    pub fn max_duration(&self) -> SignedDuration {
        WINDOW_DELAY + self.window_duration() + SignedDuration::from_mins(2)
    }

    /// The window for a demo that starts at the given time.
    pub(super) fn windows(&self, begin: Timestamp) -> Vec<Window> {
        windows(begin + WINDOW_DELAY, self.window_duration())
    }

    /// Describes each expected text that is missing from the output.
    pub(super) fn missing_output(&self, printed: &[Line]) -> Vec<String> {
        let mut lines = printed.iter();
        let missing = self.expected_output.iter().filter(|part| !lines.any(|line| line.text.contains(**part)));
        missing.map(|part| format!("expected output is missing or out of order: `{part}`")).collect()
    }
}

const INTRODUCTION: &str = "Three k3s servers, n1, n2 and n3, each have a new kernel and need a reboot. On its own, kured would reboot \
     them one by one, regardless of cluster health. Here it queries maint first.";

const BASE: DemoScenario = DemoScenario {
    name: "",
    summary: "",
    introduction: INTRODUCTION,
    minutes: 20,
    simulation: Scenario { replica_nodes: Some(["n2", "n3"]), ..Scenario::SUCCESS },
    expected_output: &[],
};

/// The base for scenarios in which no run starts.
const IDLE: Scenario<KuredInstallation> = Scenario { replica_nodes: Some(["n2", "n3"]), ..Scenario::ALL_BLOCKED };

/// All demo scenarios. The first is the default.
pub const DEMO_SCENARIOS: &[DemoScenario] = &[
    DemoScenario {
        name: "night",
        summary: "maint waits for a volume to rebuild, and then all three nodes reboot; nobody is woken",
        minutes: 22,
        simulation: Scenario { prepare: rebuilding, script: |sim| Box::pin(rebuild(sim)), ..BASE.simulation },
        expected_output: &["waiting for longhorn-volumes", "healthy again", "window report: n1, n2, n3 verified"],
        ..BASE
    },
    DemoScenario {
        name: "broken-path",
        summary: "a volume rebuilds, a tunnel stays broken after a reboot, and an operator steps in",
        minutes: 18,
        simulation: Scenario {
            prepare: rebuilding,
            script: |sim| Box::pin(broken_path(sim)),
            ends: &[
                ("n1", "Succeeded", "Proven"),
                ("n2", "Pending", ""),
                ("n3", "Cancelled", "Superseded"),
                ("n3", "Succeeded", "Proven"),
            ],
            boots: [1, 0, 1],
            grants: (2, 0),
            verdict: "waiting",
            report_contains: &["maintained and verified (n1", "1 node waiting (n2)"],
            ..BASE.simulation
        },
        expected_output: &[
            "waiting for longhorn-volumes",
            "healthy again",
            "Draining: cordoned; evicting pods",
            "granted: kured may reboot the node",
            "Draining node n1",
            "Triggering reboot for node n1",
            "does not come up",
            "Held: API server n2 has no session to n1's agent",
            "n1 rebooted, but API server n2 cannot reach it",
            "reconnects the tunnel",
            "Uncordoning: verified; working paths from API servers to kubelets: 9/9",
            "Succeeded: kernel",
            "maint reboot n3",
            "Draining node n3",
            "Succeeded: kernel",
            "window report: n1, n3 verified; n2 waiting",
        ],
        ..BASE
    },
    DemoScenario {
        name: "smooth",
        summary: "all three nodes reboot without problems",
        expected_output: &["window report: n1, n2, n3 verified"],
        ..BASE
    },
    DemoScenario {
        name: "rebuild-all-night",
        summary: "a Longhorn volume never finishes rebuilding: no run starts, and the report says why",
        minutes: 10,
        simulation: Scenario {
            prepare: rebuilding,
            report_contains: &["3 nodes waiting", "n2, n3 skipped (LonghornVolumeRebuilding): volume data"],
            ..IDLE
        },
        expected_output: &["waiting for longhorn-volumes", "window report: n1, n2, n3 waiting"],
        ..BASE
    },
    DemoScenario {
        name: "last-copy",
        summary: "the only replica of a volume is on n2: n1 and n3 are maintained, n2 is skipped",
        simulation: Scenario {
            prepare: |inner, now| seed(inner, fixture::volume("photos", &["n2"], now), now),
            ends: &[("n1", "Succeeded", "Proven"), ("n2", "Pending", ""), ("n3", "Succeeded", "Proven")],
            boots: [1, 0, 1],
            grants: (2, 0),
            verdict: "waiting",
            report_contains: &["2 nodes maintained and verified", "1 node waiting (n2)", "photos"],
            ..BASE.simulation
        },
        expected_output: &["LonghornLastReplicaOnTarget", "n1, n3 verified; n2 waiting"],
        ..BASE
    },
    DemoScenario {
        name: "stuck-pod",
        summary: "a pod on n1 does not terminate: the drain times out, maint rolls back, no other run starts",
        minutes: 14,
        simulation: Scenario {
            prepare: add_stuck_pod,
            ends: &[
                ("n1", "Failed", "DrainDeadline"),
                ("n1", "Pending", ""),
                ("n2", "Pending", ""),
                ("n3", "Pending", ""),
            ],
            order: Some(&["n1"]),
            boots: [0, 0, 0],
            grants: (0, 0),
            verdict: "attention",
            report_contains: &[
                "1 node not maintained (n1); 2 nodes waiting",
                "stuck-0",
                "n2, n3 skipped (WindowStopped)",
            ],
            ..BASE.simulation
        },
        expected_output: &["BackingOut:", "Failed:", "n1 not maintained; n2, n3 waiting"],
        ..BASE
    },
    DemoScenario {
        name: "no-return",
        summary: "n1 does not return from its reboot: the run is held until an operator power-cycles it",
        minutes: 16,
        simulation: Scenario {
            script: |sim| Box::pin(no_return(sim)),
            ends: &[("n1", "Succeeded", "Proven"), ("n2", "Pending", ""), ("n3", "Pending", "")],
            boots: [1, 0, 0],
            grants: (1, 0),
            verdict: "waiting",
            report_contains: &["was held (NodeNotBack)", "n2, n3 skipped (WindowStopped)"],
            ..BASE.simulation
        },
        expected_output: &["NodeNotBack", "Verifying: the node is back", "power-cycled", "Succeeded: kernel"],
        ..BASE
    },
    DemoScenario {
        name: "leader-dies",
        summary: "the leader is killed during a run, and the other replica finishes the run",
        simulation: Scenario { script: |sim| Box::pin(leader_dies(sim)), ..BASE.simulation },
        expected_output: &["is killed", "window report: n1, n2, n3 verified"],
        ..BASE
    },
    DemoScenario {
        name: "orphaned-lock",
        summary: "a deleted node still holds kured's lock: no run starts, and the report names the node",
        minutes: 10,
        simulation: Scenario {
            prepare: |inner, _| hold_lock(inner, GHOST),
            report_contains: &["3 nodes waiting", "KuredLockHeld", "n9"],
            lock: "n9",
            ..IDLE
        },
        expected_output: &["KuredLockHeld", "window report: n1, n2, n3 waiting"],
        ..BASE
    },
    DemoScenario {
        name: "halt",
        summary: "an operator halts maintenance just after a drain and resumes it later",
        simulation: Scenario { script: |sim| Box::pin(halt(sim)), ..BASE.simulation },
        expected_output: &[
            "maint halt",
            "maintenance is halted",
            "maint unhalt",
            "no longer halted",
            "window report: n1, n2, n3 verified",
        ],
        ..BASE
    },
    DemoScenario {
        name: "observe",
        summary: "observe mode: maint blocks kured and reports what it would have done",
        minutes: 10,
        simulation: Scenario {
            configure: |settings: &mut Settings| settings.mode = Mode::Observe,
            verdict: "observed",
            report_contains: &["observe mode has held back requests since", "would have started"],
            ..IDLE
        },
        expected_output: &["would have started"],
        ..BASE
    },
];

/// How often a script polls.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long the operator takes to read a notification and react.
const OPERATOR_DELAY: Duration = Duration::from_secs(150);

/// The phase of a node's run, or an empty string if it has none.
fn phase(sim: &KuredInstallation, node: &str) -> String {
    let inner = sim.base.cluster.lock();
    let mut maintenances = inner.store.all("maint.dev", "maintenances");
    let found = maintenances.find(|maintenance| object::text(maintenance, "/spec/nodeName") == node);
    found.map_or_else(String::new, |maintenance| object::text(maintenance, "/status/phase").to_owned())
}

async fn until(sim: &KuredInstallation, condition: impl Fn(&KuredInstallation) -> bool) {
    while !condition(sim) {
        sleep(POLL_INTERVAL).await;
    }
}

async fn until_phase(sim: &KuredInstallation, node: &str, expected: &str) {
    until(sim, |sim| phase(sim, node) == expected).await;
}

fn is_down(sim: &KuredInstallation, node: &str) -> bool {
    sim.base.with(|world, _, _| world.is_down(node))
}

/// Sets the rebuild progress of the replica on n2.
fn set_rebuild_progress(sim: &KuredInstallation, percent: i64) {
    sim.base.with(|_, inner, _| {
        inner.store.edit(&longhorn("engines", "data-e-0"), |engine| {
            engine["status"]["rebuildStatus"]["data-r-n2"]["progress"] = json!(percent);
        });
    });
}

/// Marks the replica on n2 as healthy.
fn finish_rebuild(sim: &KuredInstallation) {
    sim.base.with(|_, inner, _| {
        inner.store.edit(&longhorn("engines", "data-e-0"), |engine| {
            engine["status"]["replicaModeMap"]["data-r-n2"] = json!("RW");
            engine["status"]["rebuildStatus"] = json!({});
        });
        inner.store.edit(&longhorn("volumes", "data"), |volume| volume["status"]["robustness"] = json!("healthy"));
    });
}

async fn rebuild(sim: &KuredInstallation) {
    sim.narrate(
        "Longhorn is rebuilding the replica of volume data on n2. Until it finishes, the volume has only one \
         healthy replica.",
    );
    for percent in [55, 70, 85] {
        sleep(Duration::from_secs(90)).await;
        set_rebuild_progress(sim, percent);
    }
    sleep(Duration::from_secs(60)).await;
    finish_rebuild(sim);
    sim.narrate("The rebuild is complete: volume data is healthy again, with two replicas.");
    sim.tell("n2", "Longhorn has rebuilt its replica, so the volume is healthy.");
}

async fn broken_path(sim: &KuredInstallation) {
    rebuild(sim).await;
    until_phase(sim, "n1", "Returning").await;
    let path = (1, "n1".to_owned());
    sim.base.with(|_, inner, _| inner.paths.insert(path.clone(), KubeletPath::PooledOnly));
    until(sim, |sim| !is_down(sim, "n1")).await;
    sim.narrate(
        "n1 boots, but its tunnel to the API server on n2 does not come up. Logs and exec through that server \
         cannot reach n1's pods, although the node reports Ready.",
    );
    until_phase(sim, "n1", "Held").await;
    sleep(OPERATOR_DELAY).await;
    sim.base.with(|_, inner, _| inner.paths.remove(&path));
    sim.tell(OPERATOR, "restart k3s on n1. maint continues by itself.");
    sim.narrate(
        "The operator reads the notification and restarts k3s on n1, which reconnects the tunnel. maint resumes \
         automatically.",
    );
    until_phase(sim, "n1", "Succeeded").await;
    sleep(Duration::from_secs(30)).await;
    sim.narrate(
        "After a held run, no other run starts automatically in this window. The operator requests the next \
         node manually: maint reboot n3",
    );
    sim.tell(OPERATOR, "run `maint reboot n3`, because maint pauses after a fault.");
    reboot(sim, "n3").await;
}

/// A client with the operator's permissions.
fn operator_client(sim: &KuredInstallation) -> Requests {
    let clock = Clock::simulated(sim.base.cluster.clock().now());
    Requests::new(sim.base.cluster.client(1, "person"), clock, sim.base.settings.namespace.clone())
}

/// Requests a reboot as `maint reboot` does. The new Maintenance supersedes the node's pending reboot request.
async fn reboot(sim: &KuredInstallation, node: &str) {
    let pending = sim.maintenance(node).and_then(|maintenance| maintenance.metadata.name);
    let spec = MaintenanceSpec {
        node_name: node.to_owned(),
        scope: "reboot".to_owned(),
        action: "kured".into(),
        trigger: Trigger::Manual.into(),
        requested_by: "person".to_owned(),
        requested_by_username: Some("person".to_owned()),
        reason: "supervised reboot".to_owned(),
        start_timeout_seconds: Some(600),
        ..MaintenanceSpec::default()
    };
    let name = format!("{node}-person");
    let maintenance = Maintenance::new(&name, spec);
    let requests = operator_client(sim);
    // A response may be lost. A conflict means that an earlier attempt created the Maintenance.
    while !matches!(requests.create(&maintenance).await, Ok(_) | Err(WriteError::Conflict(_))) {
        sleep(POLL_INTERVAL).await;
    }
    while let Some(pending) = &pending
        && requests.supersede(pending, &name).await.is_err()
    {
        sleep(POLL_INTERVAL).await;
    }
}

async fn no_return(sim: &KuredInstallation) {
    until(sim, |sim| sim.lock_names("n1")).await;
    let usual = sim.base.with(|world, _, _| {
        let reboot = world.settings().reboot;
        world.settings().reboot = Duration::from_secs(440);
        reboot
    });
    until(sim, |sim| is_down(sim, "n1")).await;
    sim.base.with(|world, _, _| world.settings().reboot = usual);
    sleep(Duration::from_secs(45)).await;
    sim.narrate("n1 hangs during shutdown. To the rest of the cluster, it is simply unreachable.");
    sim.tell("n1", "It hangs during shutdown.");
    until_phase(sim, "n1", "Held").await;
    until(sim, |sim| !is_down(sim, "n1")).await;
    sim.narrate("The operator was paged and has power-cycled n1.");
    sim.tell(OPERATOR, "power-cycle n1. maint continues by itself.");
}

async fn leader_dies(sim: &KuredInstallation) {
    until_phase(sim, "n1", "Returning").await;
    let key = ObjectKey::new("coordination.k8s.io", "leases", "maint", "maint");
    let holder = sim.base.object(&key);
    let holder = holder.map_or_default(|lease| object::text(&lease, "/spec/holderIdentity").to_owned());
    let Some(leader) = crate::installation::REPLICAS.into_iter().find(|name| holder.starts_with(name)) else { return };
    sim.narrate(&format!(
        "The leader, {leader}, is killed. All of its state is stored in the cluster, so the other replica \
         continues the run after the Lease expires."
    ));
    sim.tell("maint", "The leader is killed. The other replica continues the run.");
    sim.base.cluster.lock().faults.stop(leader);
}

async fn halt(sim: &KuredInstallation) {
    until_phase(sim, "n1", "Acting").await;
    let requests = operator_client(sim);
    let since = Time::from(sim.base.cluster.clock().now());
    let command = json!({"by": "person", "username": "person", "reason": "a backup is still running", "since": since});
    sim.narrate(
        "The operator runs: maint halt --reason \"a backup is still running\". maint starts no new action and \
         grants no reboot.",
    );
    sim.tell(OPERATOR, "run `maint halt`, because a backup is still running.");
    while requests.halt(Some(&command)).await.is_err() {
        sleep(POLL_INTERVAL).await;
    }
    sleep(Duration::from_secs(180)).await;
    sim.narrate("The backup is complete. The operator runs: maint unhalt");
    sim.tell(OPERATOR, "run `maint unhalt`. maint continues where it paused.");
    let unhalt =
        Unhalt { by: "person".to_owned(), username: Some("person".to_owned()), at: sim.base.cluster.clock().now() };
    while requests.unhalt(&unhalt).await.is_err() {
        sleep(POLL_INTERVAL).await;
    }
}

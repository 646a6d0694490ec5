//! The stories: what the outside does in a night, and how each must end.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use maint_core::api::record::{Maintenance, MaintenanceSpec};
use maint_core::api::{Time, Trigger};
use maint_core::config::{Mode, Settings, Window};
use maint_engine::execute::WriteError;
use maint_engine::request::Requests;
use maint_engine::runtime::Clock;
use serde_json::json;

use super::narrator::Line;
use super::{WINDOW_DELAY, windows};
use crate::apiserver::proxy::KubeletPath;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::fixture;
use crate::scenarios::inject::workloads::WorkloadFault;
use crate::scenarios::kured::KuredSimulation;
use crate::scenarios::kured::scenario::{ALL_BLOCKED, GHOST, SUCCESS, Scenario, longhorn, rebuilding, seed};

/// A night that can be told.
pub struct DemoScenario {
    /// Its name.
    pub name: &'static str,
    /// What happens, in half a line.
    pub summary: &'static str,
    /// What somebody who never saw maint should know before it begins.
    pub introduction: &'static str,
    /// Length of the window, in minutes.
    minutes: i64,
    /// The night, and how it must end.
    pub(super) simulation: Scenario,
    /// What must be told, in this order.
    expected_output: &'static [&'static str],
}

impl DemoScenario {
    /// The story of a name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        DEMO_SCENARIOS.iter().find(|scenario| scenario.name == name)
    }

    /// Length of its window.
    pub(super) fn window_duration(&self) -> SignedDuration {
        SignedDuration::from_mins(self.minutes)
    }

    /// When it is over at the latest, counted from its beginning, if it goes as it should.
    #[must_use]
    pub fn max_duration(&self) -> SignedDuration {
        WINDOW_DELAY + self.window_duration() + SignedDuration::from_mins(2)
    }

    /// The window of a night that begins then.
    pub(super) fn windows(&self, begin: Timestamp) -> Vec<Window> {
        windows(begin + WINDOW_DELAY, self.window_duration())
    }

    /// What it should have told and did not.
    pub(super) fn missing_output(&self, printed: &[Line]) -> Vec<String> {
        let mut lines = printed.iter();
        let missing = self.expected_output.iter().filter(|part| !lines.any(|line| line.text.contains(**part)));
        missing.map(|part| format!("the story never told, or not in its place: `{part}`")).collect()
    }
}

const INTRODUCTION: &str = "Three servers of k3s: n1, n2 and n3. Each has a new kernel and wants a reboot. kured would \
    reboot one after the other, whatever state the cluster is in; here it asks maint first.";

const BASE: DemoScenario = DemoScenario {
    name: "",
    summary: "",
    introduction: INTRODUCTION,
    minutes: 20,
    simulation: Scenario { replica_nodes: Some(["n2", "n3"]), ..SUCCESS },
    expected_output: &[],
};

/// Nobody starts in these.
const IDLE: Scenario = Scenario { replica_nodes: Some(["n2", "n3"]), ..ALL_BLOCKED };

/// All stories; the first is told where none is named.
pub const DEMO_SCENARIOS: &[DemoScenario] = &[
    DemoScenario {
        name: "night",
        summary: "a volume that rebuilds, a tunnel that stays broken after the reboot, a person, the next node",
        minutes: 18,
        simulation: Scenario {
            prepare: rebuilding,
            script: |sim| Box::pin(night(sim)),
            ends: &[
                ("n1", "Succeeded", "Proven"),
                ("n2", "Pending", ""),
                ("n3", "Cancelled", "Superseded"),
                ("n3", "Succeeded", "Proven"),
            ],
            boots: [1, 0, 1],
            grants: (2, 0),
            verdict: "waiting",
            report_contains: &["maintained and proven (n1", "1 node waiting (n2)"],
            ..BASE.simulation
        },
        expected_output: &[
            "waits for longhorn-volumes",
            "whole again",
            "Draining: cordoned; pods are evicted",
            "granted: kured may replace boot",
            "Draining node n1",
            "Triggering reboot for node n1",
            "does not come up",
            "Held: API server n2 has no session to n1's agent",
            "n1 is HELD (KubeletUnreachable)",
            "builds its tunnel anew",
            "Uncordoning: proven: matrix 9/9",
            "Succeeded: boot",
            "maint reboot n3",
            "Draining node n3",
            "Succeeded: boot",
            "1 node waiting (n2)",
        ],
        ..BASE
    },
    DemoScenario {
        name: "smooth",
        summary: "all goes well",
        expected_output: &["3 nodes maintained and proven"],
        ..BASE
    },
    DemoScenario {
        name: "rebuild-all-night",
        summary: "a Longhorn volume never gets whole: nobody starts, and the report says why",
        minutes: 10,
        simulation: Scenario {
            prepare: rebuilding,
            report_contains: &["3 nodes waiting", "VolumeRebuilding", "data"],
            ..IDLE
        },
        expected_output: &["waits for longhorn-volumes", "3 nodes waiting"],
        ..BASE
    },
    DemoScenario {
        name: "last-copy",
        summary: "the only copy of a volume is on n2: n1 and n3 are maintained, n2 is left alone",
        simulation: Scenario {
            prepare: |inner, now| seed(inner, fixture::volume("photos", &["n2"], now), now),
            ends: &[("n1", "Succeeded", "Proven"), ("n2", "Pending", ""), ("n3", "Succeeded", "Proven")],
            boots: [1, 0, 1],
            grants: (2, 0),
            verdict: "waiting",
            report_contains: &["2 nodes maintained and proven", "1 node waiting (n2)", "photos"],
            ..BASE.simulation
        },
        expected_output: &["LonghornLastReplicaOnTarget", "1 node waiting (n2)"],
        ..BASE
    },
    DemoScenario {
        name: "stuck-pod",
        summary: "a pod on n1 does not end: the drain is given up, everything is put back, nobody else starts",
        minutes: 14,
        simulation: Scenario {
            prepare: |inner, now| WorkloadFault::Stuck.prepare(inner, now),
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
            report_contains: &["1 node not maintained (n1)", "stuck-0"],
            ..BASE.simulation
        },
        expected_output: &["BackingOut:", "Failed:", "1 node not maintained (n1)"],
        ..BASE
    },
    DemoScenario {
        name: "no-return",
        summary: "n1 does not come back from its reboot: held, a page, a person at the power switch",
        minutes: 16,
        simulation: Scenario {
            script: |sim| Box::pin(no_return(sim)),
            ends: &[("n1", "Succeeded", "Proven"), ("n2", "Pending", ""), ("n3", "Pending", "")],
            boots: [1, 0, 0],
            grants: (1, 0),
            verdict: "waiting",
            report_contains: &["1 node maintained and proven (n1)", "2 nodes waiting"],
            ..BASE.simulation
        },
        expected_output: &["NodeNotBack", "Verifying: the node is back after all", "power switch", "Succeeded: boot"],
        ..BASE
    },
    DemoScenario {
        name: "leader-dies",
        summary: "the leading replica is killed in the middle of a run, and the other one finishes it",
        simulation: Scenario { script: |sim| Box::pin(leader_dies(sim)), ..BASE.simulation },
        expected_output: &["is killed", "3 nodes maintained and proven"],
        ..BASE
    },
    DemoScenario {
        name: "orphaned-lock",
        summary: "kured's lock names a node that is long gone: nobody starts, and the report names it",
        minutes: 10,
        simulation: Scenario {
            prepare: |inner, _| crate::scenarios::kured::hold_lock(inner, GHOST),
            report_contains: &["3 nodes waiting", "KuredLockHeld", "n9"],
            lock: "n9",
            ..IDLE
        },
        expected_output: &["KuredLockHeld", "3 nodes waiting"],
        ..BASE
    },
    DemoScenario {
        name: "halt",
        summary: "a person halts everything when a node was just drained, and lets it go on later",
        simulation: Scenario { script: |sim| Box::pin(halt(sim)), ..BASE.simulation },
        expected_output: &["maint halt", "maint unhalt", "3 nodes maintained and proven"],
        ..BASE
    },
    DemoScenario {
        name: "observe",
        summary: "the first nights with maint: it answers kured no, and reports what it would have done",
        minutes: 10,
        simulation: Scenario {
            configure: |settings: &mut Settings| settings.mode = Mode::Observe,
            verdict: "observed",
            report_contains: &["mode observe keeps kured waiting since", "would have begun with"],
            ..IDLE
        },
        expected_output: &["would have begun with"],
        ..BASE
    },
];

/// How often a script looks.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a person takes to read a message and to act.
const OPERATOR_DELAY: Duration = Duration::from_secs(150);

/// The phase of a node's run; empty without one.
fn phase(sim: &KuredSimulation, node: &str) -> String {
    let inner = sim.base.cluster.lock();
    let mut records = inner.store.all("maint.dev", "maintenances");
    let found = records.find(|record| object::text(record, "/spec/nodeName") == node);
    found.map_or_else(String::new, |record| object::text(record, "/status/phase").to_owned())
}

async fn until(sim: &KuredSimulation, condition: impl Fn(&KuredSimulation) -> bool) {
    while !condition(sim) {
        sleep(POLL_INTERVAL).await;
    }
}

async fn until_phase(sim: &KuredSimulation, node: &str, expected: &str) {
    until(sim, |sim| phase(sim, node) == expected).await;
}

fn is_down(sim: &KuredSimulation, node: &str) -> bool {
    sim.base.with(|world, _, _| world.is_down(node))
}

/// How far the copy on n2 is.
fn set_rebuild_progress(sim: &KuredSimulation, percent: i64) {
    sim.base.with(|_, inner, _| {
        inner.store.edit(&longhorn("engines", "data-e-0"), |engine| {
            engine["status"]["rebuildStatus"]["data-r-n2"]["progress"] = json!(percent);
        });
    });
}

/// The copy on n2 is whole.
fn finish_rebuild(sim: &KuredSimulation) {
    sim.base.with(|_, inner, _| {
        inner.store.edit(&longhorn("engines", "data-e-0"), |engine| {
            engine["status"]["replicaModeMap"]["data-r-n2"] = json!("RW");
            engine["status"]["rebuildStatus"] = json!({});
        });
        inner.store.edit(&longhorn("volumes", "data"), |volume| volume["status"]["robustness"] = json!("healthy"));
    });
}

async fn night(sim: &KuredSimulation) {
    sim.narrate(
        "Longhorn is rebuilding the copy of volume data on n2. Until it is done, the other copy is the only one.",
    );
    for percent in [55, 70, 85] {
        sleep(Duration::from_secs(90)).await;
        set_rebuild_progress(sim, percent);
    }
    sleep(Duration::from_secs(60)).await;
    finish_rebuild(sim);
    sim.narrate("Longhorn is done: volume data is whole again, with two copies.");
    until_phase(sim, "n1", "Returning").await;
    let path = (1, "n1".to_owned());
    sim.base.with(|_, inner, _| inner.paths.insert(path.clone(), KubeletPath::PooledOnly));
    until(sim, |sim| !is_down(sim, "n1")).await;
    sim.narrate(
        "n1 boots, and its tunnel to the API server of n2 does not come up: from there neither logs nor exec reach its \
         pods. The node says Ready all the same.",
    );
    until_phase(sim, "n1", "Held").await;
    sleep(OPERATOR_DELAY).await;
    sim.base.with(|_, inner, _| inner.paths.remove(&path));
    sim.narrate(
        "A person has read the message and restarts k3s on n1, which builds its tunnel anew. maint goes on by itself.",
    );
    until_phase(sim, "n1", "Succeeded").await;
    sleep(Duration::from_secs(30)).await;
    sim.narrate(
        "After a hold nobody else starts by itself in this window. But the person is awake, and asks for the next node: \
         maint reboot n3",
    );
    reboot(sim, "n3").await;
}

/// Somebody with the operator's rights.
fn operator_client(sim: &KuredSimulation) -> Requests {
    let clock = Clock::simulated(sim.base.cluster.clock().now());
    Requests::new(sim.base.cluster.client(1, "person"), clock, sim.base.settings.namespace.clone())
}

/// A person asks for a reboot, as `maint reboot` does: his record takes the place of the node's wish.
async fn reboot(sim: &KuredSimulation, node: &str) {
    let pending = sim.record(node).and_then(|record| record.metadata.name);
    let spec = MaintenanceSpec {
        node_name: node.to_owned(),
        scope: "reboot".to_owned(),
        action: "kured".into(),
        trigger: Trigger::Manual.into(),
        requested_by: "person".to_owned(),
        reason: "while I am awake".to_owned(),
        start_timeout_seconds: Some(600),
        ..MaintenanceSpec::default()
    };
    let name = format!("{node}-person");
    let record = Maintenance::new(&name, spec);
    let requests = operator_client(sim);
    // An answer may be lost: a record that is there already was made by the request before.
    while !matches!(requests.create(&record).await, Ok(_) | Err(WriteError::Conflict(_))) {
        sleep(POLL_INTERVAL).await;
    }
    while let Some(pending) = &pending
        && requests.supersede(pending, &name).await.is_err()
    {
        sleep(POLL_INTERVAL).await;
    }
}

async fn no_return(sim: &KuredSimulation) {
    until(sim, |sim| sim.lock_names("n1")).await;
    let usual = sim.base.with(|world, _, _| {
        let reboot = world.settings().reboot;
        world.settings().reboot = Duration::from_secs(440);
        reboot
    });
    until(sim, |sim| is_down(sim, "n1")).await;
    sim.base.with(|world, _, _| world.settings().reboot = usual);
    sleep(Duration::from_secs(45)).await;
    sim.narrate("n1 hangs on its way down. Nobody sees that from outside; it is only gone.");
    until_phase(sim, "n1", "Held").await;
    until(sim, |sim| !is_down(sim, "n1")).await;
    sim.narrate("A person was paged, and has turned n1 off and on at its power switch.");
}

async fn leader_dies(sim: &KuredSimulation) {
    until_phase(sim, "n1", "Returning").await;
    let key = ObjectKey::new("coordination.k8s.io", "leases", "maint", "maint");
    let holder = sim.base.object(&key);
    let holder = holder.map(|lease| object::text(&lease, "/spec/holderIdentity").to_owned()).unwrap_or_default();
    let Some(leader) = crate::scenarios::REPLICAS.into_iter().find(|name| holder.starts_with(name)) else { return };
    sim.narrate(&format!(
        "The process of {leader}, which leads, is killed. All that it knew is in the cluster: the other replica waits \
         until the lease has run out, and goes on."
    ));
    sim.base.cluster.lock().faults.stop(leader);
}

async fn halt(sim: &KuredSimulation) {
    until_phase(sim, "n1", "Acting").await;
    let requests = operator_client(sim);
    let since = Time::from(sim.base.cluster.clock().now());
    let command = json!({"by": "person", "reason": "a backup is still running", "since": since});
    sim.narrate(
        "A person says: maint halt --reason \"a backup is still running\". No new act from now on, and no grant.",
    );
    while requests.halt(Some(&command)).await.is_err() {
        sleep(POLL_INTERVAL).await;
    }
    sleep(Duration::from_secs(180)).await;
    sim.narrate("The backup is done. The person says: maint unhalt.");
    while requests.halt(None).await.is_err() {
        sleep(POLL_INTERVAL).await;
    }
}

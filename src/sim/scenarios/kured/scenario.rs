//! The scenarios: who wants a reboot, what goes wrong, and what must come of it.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::record::{Maintenance, MaintenanceSpec};
use maint_core::api::{Phase, Trigger};
use maint_core::config::{Mode, PodAction, Settings};
use maint_engine::request::Requests;
use maint_engine::runtime::Clock;
use serde_json::json;

use super::defaults::hold_lock;
use super::{GITOPS, KuredSimulation, NODES, Plan, Setup, with_world};
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::clock::sleep;
use crate::cluster::fixture;
use crate::fakes::kured::settings::Settings as Flags;
use crate::faults::Fault;
use crate::scenarios::inject::kured::add_blocked_pod;

pub(crate) type Script = for<'a> fn(&'a KuredSimulation) -> Pin<Box<dyn Future<Output = ()> + 'a>>;

/// A scenario.
pub struct Scenario {
    /// Its name.
    pub name: &'static str,
    /// Changes kured's flags.
    pub flags: fn(&mut Flags),
    /// Changes the cluster before the night begins.
    pub prepare: fn(&mut Inner, Timestamp),
    /// The nodes that the replicas' pods begin on; none where they run outside the cluster.
    pub replica_nodes: Option<[&'static str; 2]>,
    /// Changes the settings of the service.
    pub configure: fn(&mut Settings),
    /// The nodes whose sentinel is there from the beginning.
    pub sentinels: &'static [&'static str],
    /// What people and the outside do.
    pub(crate) script: Script,
    /// Node, phase and outcome of each record, by node and then by creation.
    pub ends: &'static [(&'static str, &'static str, &'static str)],
    /// The nodes that runs began with, in order; none where chance decides it.
    pub order: Option<&'static [&'static str]>,
    /// How often each node boots.
    pub boots: [usize; 3],
    /// Grants that were given, and those that were taken back.
    pub grants: (usize, usize),
    /// The report's verdict.
    pub verdict: &'static str,
    /// What the report's message says.
    pub report_contains: &'static [&'static str],
    /// kured's lock at the end, as a part of its text; empty for none.
    pub lock: &'static str,
    /// Nodes that are cordoned at the end.
    pub cordoned: &'static [&'static str],
}

impl Scenario {
    /// What the night begins with.
    #[must_use]
    pub fn setup(&self, plan: &Plan) -> Setup<'_> {
        let mut flags = super::defaults::flags();
        (self.flags)(&mut flags);
        let mut setup =
            Setup { replica_nodes: self.replica_nodes, ..super::setup(plan, flags, self.sentinels, self.prepare) };
        (self.configure)(&mut setup.settings);
        setup
    }

    /// Plays until the night is at rest.
    pub async fn run_script(&self, sim: &KuredSimulation) {
        sim.settle_after((self.script)(sim)).await;
    }

    /// The scenario of a name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        SCENARIOS.iter().find(|scenario| scenario.name == name)
    }
}

const ALL_VERIFIED: &[(&str, &str, &str)] =
    &[("n1", "Succeeded", "Proven"), ("n2", "Succeeded", "Proven"), ("n3", "Succeeded", "Proven")];

/// A night in which all goes well.
pub(crate) const SUCCESS: Scenario = Scenario {
    name: "",
    flags: |_| {},
    prepare: |_, _| {},
    replica_nodes: None,
    configure: |_| {},
    sentinels: &NODES,
    script: |_| Box::pin(async {}),
    ends: ALL_VERIFIED,
    order: None,
    boots: [1, 1, 1],
    grants: (3, 0),
    verdict: "done",
    report_contains: &["3 nodes maintained and proven"],
    lock: "",
    cordoned: &[],
};

/// What is left of a night in which nobody may go.
pub(crate) const ALL_BLOCKED: Scenario = Scenario {
    ends: &[("n1", "Pending", ""), ("n2", "Pending", ""), ("n3", "Pending", "")],
    order: Some(&[]),
    boots: [0, 0, 0],
    grants: (0, 0),
    verdict: "waiting",
    report_contains: &["3 nodes waiting"],
    ..SUCCESS
};

/// A drain that does not begin at once, so that something may come between the lock and its end.
const fn delay_drain(flags: &mut Flags) {
    flags.drain_delay = Duration::from_secs(10);
}

/// All scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario { name: "in-order", ..SUCCESS },
    Scenario { name: "nobody-hears", script: |sim| Box::pin(receiver_down(sim)), ..SUCCESS },
    Scenario {
        name: "observe",
        configure: |settings| settings.mode = Mode::Observe,
        verdict: "observed",
        report_contains: &["mode observe keeps kured waiting since", "would have begun with n1, n3, n2"],
        ..ALL_BLOCKED
    },
    // A volume whose only copy is on n2 stops that node alone; one that rebuilds stops everybody, see the next.
    Scenario {
        name: "last-copy-on-n2",
        prepare: |inner, now| seed(inner, fixture::volume("sole", &["n2"], now), now),
        ends: &[("n1", "Succeeded", "Proven"), ("n2", "Pending", ""), ("n3", "Succeeded", "Proven")],
        boots: [1, 0, 1],
        grants: (2, 0),
        verdict: "waiting",
        report_contains: &["2 nodes maintained and proven", "1 node waiting (n2)", "sole"],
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
        report_contains: &["1 node not maintained (n1)", "KuredDrainFailed"],
        ..SUCCESS
    },
    Scenario {
        name: "command-fails",
        sentinels: &["n1"],
        script: |sim| Box::pin(async { sim.kureds.break_reboot("n1", true) }),
        ends: &[("n1", "Failed", "KuredDrainFailed"), ("n1", "Pending", "")],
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
    // kured heard go, and its lock comes 45 s later: the gate that fails meanwhile has us take the lock first.
    Scenario {
        name: "withdrawn-under-way",
        sentinels: &["n1"],
        script: |sim| Box::pin(withdrawn_during_lock_write(sim)),
        grants: (2, 1),
        ..ONE_NODE
    },
    Scenario {
        name: "wiped-while-down",
        script: |sim| Box::pin(wiped_while_down(sim)),
        // Its Node still says Ready then.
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
    // The lock is written, then the process dies: the next one takes that for its return.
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
        // His run began before the window did, and is none of it.
        report_contains: &["2 nodes maintained and proven (n1, n2)"],
        ..SUCCESS
    },
    Scenario { name: "leader-on-n1", replica_nodes: Some(["n1", "n2"]), ..SUCCESS },
];

const ONE_NODE: Scenario = Scenario {
    ends: &[("n1", "Succeeded", "Proven")],
    order: Some(&["n1"]),
    boots: [1, 0, 0],
    grants: (1, 0),
    report_contains: &["1 node maintained and proven (n1)"],
    ..SUCCESS
};

/// A lock whose holder is no node of the cluster.
pub(crate) const GHOST: &str =
    r#"{"nodeID":"n9","metadata":{"unschedulable":false},"created":"2026-11-29T02:00:00Z","TTL":0}"#;
const FOREIGN: &str = r#"{"nodeID":"n3","metadata":{"unschedulable":false},"created":"2026-11-30T01:00:00Z","TTL":0}"#;

pub(crate) fn seed(inner: &mut Inner, objects: Vec<serde_json::Value>, now: Timestamp) {
    for object in objects {
        inner.store.seed(object, now);
    }
}

pub(crate) fn longhorn(resource: &str, name: &str) -> ObjectKey {
    ObjectKey::new("longhorn.io", resource, fixture::LONGHORN_NAMESPACE, name)
}

/// The copy of a volume on n2 is being rebuilt, and stays so.
pub(crate) fn rebuilding(inner: &mut Inner, _: Timestamp) {
    inner.store.edit(&longhorn("volumes", "data"), |volume| volume["status"]["robustness"] = json!("degraded"));
    inner.store.edit(&longhorn("engines", "data-e-0"), |engine| {
        engine["status"]["replicaModeMap"]["data-r-n2"] = json!("WO");
        engine["status"]["rebuildStatus"] =
            json!({"data-r-n2": {"isRebuilding": true, "progress": 40, "state": "in_progress"}});
    });
}

/// A volume away from n1 is degraded, or whole again.
fn set_robustness(sim: &KuredSimulation, robustness: &str) {
    sim.base.with(|_, inner, _| {
        inner.store.edit(&longhorn("volumes", "logs"), |volume| volume["status"]["robustness"] = json!(robustness));
    });
}

fn is_granted(sim: &KuredSimulation, node: &str) -> bool {
    sim.record(node).and_then(|record| record.status).is_some_and(|status| status.intent.is_some())
}

fn is_closing(sim: &KuredSimulation, node: &str) -> bool {
    let status = sim.record(node).and_then(|record| record.status);
    status.and_then(|status| status.kured).is_some_and(|kured| kured.closing.is_some())
}

/// A pod that no budget lets go appears on n1 once kured has its lock, when nothing can be undone any more.
async fn drain_fails(sim: &KuredSimulation) {
    sim.until(|sim| sim.lock_names("n1")).await;
    add_blocked_pod(sim, "stubborn", "n1");
    // It goes by itself later, so that only the drain was hit by it.
    sim.until(|sim| sim.record("n1").is_some_and(|record| super::end::Run::of(&record).phase == "Failed")).await;
    sim.base.with(|_, inner, _| inner.store.remove(&ObjectKey::pod("default", "stubborn")));
}

/// After the start-up of n3's kured, which would take it for its own return, and before the window opens.
/// The receiver of the messages is away until all nodes are proven.
async fn receiver_down(sim: &KuredSimulation) {
    sim.base.mail.set_down(true);
    let verified =
        |sim: &KuredSimulation, node: &&str| sim.record(node).is_some_and(|one| one.phase() == Phase::Succeeded);
    sim.until(|sim| NODES.iter().all(|node| verified(sim, node))).await;
    sim.base.mail.set_down(false);
}

async fn foreign_holder(sim: &KuredSimulation) {
    sleep(Duration::from_secs(100)).await;
    sim.write_lock("somebody", Some(FOREIGN));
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
    // Its first write is the annotation, the second one is the lock.
    sim.base.cluster.lock().faults.on_write("kured-n1", 2, Fault::Delay(Duration::from_secs(45)));
    sim.until(|sim| is_granted(sim, "n1")).await;
    sim.until(|sim| sim.base.cluster.lock().faults.writes("kured-n1") > 1).await;
    set_robustness(sim, "degraded");
    sim.until(|sim| is_closing(sim, "n1") && sim.lock().is_some()).await;
    set_robustness(sim, "healthy");
}

async fn wiped_while_down(sim: &KuredSimulation) {
    sim.until(|sim| with_world(sim, |world| world.is_down("n1"))).await;
    sim.write_lock(GITOPS, None);
}

async fn wiped_while_draining(sim: &KuredSimulation) {
    sim.until(|sim| sim.lock_names("n1")).await;
    sleep(Duration::from_secs(3)).await;
    sim.write_lock(GITOPS, None);
}

fn kured_restarts(sim: &KuredSimulation) {
    sim.base.cluster.lock().faults.on_write("kured-n1", 2, Fault::StopUnanswered);
}

/// A person asks for n3 while its wish waits for the window, as `maint reboot` does it.
async fn superseded(sim: &KuredSimulation) {
    sim.until(|sim| sim.record("n3").is_some()).await;
    let Some(pending) = sim.record("n3") else { return };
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
    let record = Maintenance::new(name, spec);
    while requests.create(&record).await.is_err() && sim.base.object(&super::record_key(name)).is_none() {
        sleep(Duration::from_secs(1)).await;
    }
    let old = pending.metadata.name.unwrap_or_default();
    while requests.supersede(&old, name).await.is_err() {
        sleep(Duration::from_secs(1)).await;
    }
}

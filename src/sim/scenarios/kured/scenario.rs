//! A scenario with kured: which nodes request a reboot, which faults occur, and the expected result.

use std::future::Future;
use std::pin::Pin;

use jiff::Timestamp;
use maint_core::config::Settings;
use serde_json::json;

use super::{KuredSimulation, NODES, Plan, Setup};
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::cluster::fixture;
use crate::fakes::kured::settings::Settings as Flags;

pub(crate) type Script = for<'a> fn(&'a KuredSimulation) -> Pin<Box<dyn Future<Output = ()> + 'a>>;

/// A scenario.
pub struct Scenario {
    /// Its name.
    pub name: &'static str,
    /// Changes kured's flags.
    pub flags: fn(&mut Flags),
    /// Changes the cluster before the simulation starts.
    pub prepare: fn(&mut Inner, Timestamp),
    /// The nodes that the replicas' pods start on. `None` runs the replicas outside the cluster.
    pub replica_nodes: Option<[&'static str; 2]>,
    /// Changes the settings of the service.
    pub configure: fn(&mut Settings),
    /// The nodes whose sentinel exists from the start.
    pub sentinels: &'static [&'static str],
    /// The user actions and external events.
    pub(crate) script: Script,
    /// The node, phase and outcome of each Maintenance, sorted by node and then by creation.
    pub ends: &'static [(&'static str, &'static str, &'static str)],
    /// The order in which runs start on the nodes. `None` if it is random.
    pub order: Option<&'static [&'static str]>,
    /// How often each node boots.
    pub boots: [usize; 3],
    /// The numbers of issued and withdrawn grants.
    pub grants: (usize, usize),
    /// The report's verdict.
    pub verdict: &'static str,
    /// Substrings that the report must contain.
    pub report_contains: &'static [&'static str],
    /// A substring of kured's final lock. Empty if there must be no lock.
    pub lock: &'static str,
    /// Nodes that are cordoned at the end.
    pub cordoned: &'static [&'static str],
}

impl Scenario {
    /// The initial state of the simulation.
    pub fn setup(&self, plan: &Plan) -> Setup<'_> {
        let mut flags = super::defaults::flags();
        (self.flags)(&mut flags);
        let mut setup =
            Setup { replica_nodes: self.replica_nodes, ..super::setup(plan, flags, self.sentinels, self.prepare) };
        (self.configure)(&mut setup.settings);
        setup
    }

    /// Runs the script and waits until the simulation is at rest.
    pub async fn run_script(&self, sim: &KuredSimulation) {
        sim.settle_after((self.script)(sim)).await;
    }
}

const ALL_VERIFIED: &[(&str, &str, &str)] =
    &[("n1", "Succeeded", "Proven"), ("n2", "Succeeded", "Proven"), ("n3", "Succeeded", "Proven")];

/// The base scenario, in which every run succeeds.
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
    report_contains: &["3 nodes maintained and verified"],
    lock: "",
    cordoned: &[],
};

/// The base scenario in which every node is blocked.
pub(crate) const ALL_BLOCKED: Scenario = Scenario {
    ends: &[("n1", "Pending", ""), ("n2", "Pending", ""), ("n3", "Pending", "")],
    order: Some(&[]),
    boots: [0, 0, 0],
    grants: (0, 0),
    verdict: "waiting",
    report_contains: &["3 nodes waiting"],
    ..SUCCESS
};

/// A lock held by a node that does not exist.
pub(crate) const GHOST: &str =
    r#"{"nodeID":"n9","metadata":{"unschedulable":false},"created":"2026-11-29T02:00:00Z","TTL":0}"#;

pub(crate) fn seed(inner: &mut Inner, objects: Vec<serde_json::Value>, now: Timestamp) {
    for object in objects {
        inner.store.seed(object, now);
    }
}

pub(crate) fn longhorn(resource: &str, name: &str) -> ObjectKey {
    ObjectKey::new("longhorn.io", resource, fixture::LONGHORN_NAMESPACE, name)
}

/// Makes the volume replica on n2 rebuild indefinitely.
pub(crate) fn rebuilding(inner: &mut Inner, _: Timestamp) {
    inner.store.edit(&longhorn("volumes", "data"), |volume| volume["status"]["robustness"] = json!("degraded"));
    inner.store.edit(&longhorn("engines", "data-e-0"), |engine| {
        engine["status"]["replicaModeMap"]["data-r-n2"] = json!("WO");
        engine["status"]["rebuildStatus"] =
            json!({"data-r-n2": {"isRebuilding": true, "progress": 40, "state": "in_progress"}});
    });
}

//! A scenario with kured: which nodes request a reboot, which faults occur, and the expected result.

use std::future::Future;
use std::pin::Pin;

use jiff::Timestamp;
use maint_core::config::Settings;
use serde_json::json;

use super::{NODES, Setup};
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::cluster::fixture;
use crate::fakes::kured::settings::Settings as Flags;

/// The user actions and external events of a scenario.
pub type Script<S> = for<'a> fn(&'a S) -> Pin<Box<dyn Future<Output = ()> + 'a>>;

/// A scenario. Its script acts on an `S`.
pub struct Scenario<S> {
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
    pub script: Script<S>,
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

const ALL_VERIFIED: &[(&str, &str, &str)] =
    &[("n1", "Succeeded", "Proven"), ("n2", "Succeeded", "Proven"), ("n3", "Succeeded", "Proven")];

impl<S> Scenario<S> {
    /// The base scenario, in which every run succeeds.
    pub const SUCCESS: Self = Self {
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
    pub const ALL_BLOCKED: Self = Self {
        ends: &[("n1", "Pending", ""), ("n2", "Pending", ""), ("n3", "Pending", "")],
        order: Some(&[]),
        boots: [0, 0, 0],
        grants: (0, 0),
        verdict: "waiting",
        report_contains: &["3 nodes waiting"],
        ..Self::SUCCESS
    };

    /// The initial state. `adjust` changes the default one before the scenario changes its settings.
    pub fn setup(&self, seed: u64, adjust: impl FnOnce(&mut Setup<'_>)) -> Setup<'_> {
        let mut flags = super::defaults::flags();
        (self.flags)(&mut flags);
        let mut setup = super::setup(seed, flags, self.sentinels, self.prepare);
        setup.replica_nodes = self.replica_nodes;
        adjust(&mut setup);
        (self.configure)(&mut setup.settings);
        setup
    }
}

/// A lock held by a node that does not exist.
pub const GHOST: &str =
    r#"{"nodeID":"n9","metadata":{"unschedulable":false},"created":"2026-11-29T02:00:00Z","TTL":0}"#;

/// Creates the objects.
pub fn seed(inner: &mut Inner, objects: Vec<serde_json::Value>, now: Timestamp) {
    for object in objects {
        inner.store.seed(object, now);
    }
}

/// The key of a Longhorn object.
pub fn longhorn(resource: &str, name: &str) -> ObjectKey {
    ObjectKey::new("longhorn.io", resource, fixture::LONGHORN_NAMESPACE, name)
}

/// Makes the volume replica on n2 rebuild indefinitely.
pub fn rebuilding(inner: &mut Inner, _: Timestamp) {
    inner.store.edit(&longhorn("volumes", "data"), |volume| volume["status"]["robustness"] = json!("degraded"));
    inner.store.edit(&longhorn("engines", "data-e-0"), |engine| {
        engine["status"]["replicaModeMap"]["data-r-n2"] = json!("WO");
        engine["status"]["rebuildStatus"] =
            json!({"data-r-n2": {"isRebuilding": true, "progress": 40, "state": "in_progress"}});
    });
}

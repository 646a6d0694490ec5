//! Fixtures for the tests of runs in parallel.

use serde_json::{Value, json};

use crate::api::SourceId;
use crate::config::Settings;
use crate::gates::testing::{World, ago, node_lease, unattended};

/// The window occurrence that is open in the tests.
pub(crate) const OCCURRENCE: &str = "always-2026-11-30";

/// Mode auto with a window that is always open, and these other settings.
pub(crate) fn settings(text: &str) -> Settings {
    unattended(crate::testing::settings(text))
}

/// A worker whose zone is the first letter of its name. One whose name starts with `g` has the label `gpu`.
pub(crate) fn worker(name: &str) -> Value {
    let mut worker = crate::testing::worker(name);
    worker["metadata"]["labels"] = json!({"role": "worker", "topology.kubernetes.io/zone": &name[..1]});
    if name.starts_with('g') {
        worker["metadata"]["labels"] = json!({"gpu": "true", "topology.kubernetes.io/zone": "a"});
    }
    worker["status"]["addresses"] = json!([]);
    worker
}

/// Three healthy servers and these workers.
pub(crate) fn world(workers: &[&str]) -> World {
    let mut world = World::healthy();
    world.of(SourceId::Nodes).extend(workers.iter().map(|name| worker(name)));
    world.of(SourceId::Leases).extend(workers.iter().map(|name| node_lease(name, 5)));
    world
}

/// An unattended run with action kured that entered its phase this many seconds ago, in the open window.
pub(crate) fn run(node: &str, phase: &str, seconds: i64) -> Value {
    json!({
        "metadata": {"name": format!("{node}-1"), "uid": format!("run-{node}")},
        "spec": {"nodeName": node, "trigger": "unattended", "action": "kured"},
        "status": {"phase": phase, "stepStartedAt": ago(seconds), "window": {"opening": OCCURRENCE}},
    })
}

//! Creates a pending Maintenance for each node with the annotation `maint.dev/reboot-requested`.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use maint_core::api::record::Maintenance;
use maint_core::config::Settings;
use maint_core::plan::{ANNOTATED_SOURCES, AnnotationRequest, annotated_nodes, annotation_requests};

use super::records::{KubeRecords, Records};
use crate::execute::WriteError;
use crate::ports::{Observe, Wanted};
use crate::runtime::Clock;

/// Minimum and maximum poll interval in seconds. Between them, the interval is one second per node, which limits the
/// load in large clusters.
const POLL_SECONDS: (usize, usize) = (60, 600);

/// Creates reboot requests. This needs no Lease, because the name prevents duplicates and creating a request starts
/// nothing.
pub trait RebootRequests: Send + Sync {
    /// Creates a pending Maintenance. Returns `false` if one with that name exists.
    ///
    /// # Errors
    /// See [`WriteError`].
    fn create_request(&self, record: &Maintenance) -> impl Future<Output = Result<bool, WriteError>> + Send;
}

impl RebootRequests for KubeRecords {
    async fn create_request(&self, record: &Maintenance) -> Result<bool, WriteError> {
        self.requests().create_pending(record).await
    }
}

/// Polls the nodes for the annotation until it is dropped.
pub(super) async fn watch_annotations<O: Observe, R: Records + RebootRequests>(
    observe: &O,
    records: &R,
    settings: &Settings,
    clock: &Clock,
) {
    let mut warned = BTreeMap::new();
    loop {
        let nodes = match poll(observe, records, settings, clock, &mut warned).await {
            Ok(nodes) => nodes,
            Err(error) => {
                tracing::warn!(%error, "failed to create a Maintenance for an annotated node");
                0
            }
        };
        let seconds = u64::try_from(nodes.clamp(POLL_SECONDS.0, POLL_SECONDS.1)).unwrap_or(600);
        clock.sleep(Duration::from_secs(seconds)).await;
    }
}

/// Polls once and returns the number of nodes.
async fn poll<O: Observe, R: Records + RebootRequests>(
    observe: &O,
    records: &R,
    settings: &Settings,
    clock: &Clock,
    warned: &mut BTreeMap<String, String>,
) -> Result<usize, WriteError> {
    let wanted = Wanted { sources: ANNOTATED_SOURCES.iter().copied().collect(), target: None, all_paths: false };
    let facts = observe.observe(&wanted).await;
    let nodes = facts.nodes.good().count();
    if annotated_nodes(&facts).is_empty() {
        warned.clear();
        return Ok(nodes);
    }
    let all = records.list(true).await?;
    for found in annotation_requests(&facts, &all, settings, clock.now()) {
        match found {
            AnnotationRequest::Create(record) => {
                let (name, node) = (record.metadata.name.clone().unwrap_or_default(), &record.spec.node_name);
                if records.create_request(&record).await? {
                    tracing::info!(node, record = name, "reboot requested by node annotation");
                }
            }
            // Warn once, not on every poll.
            AnnotationRequest::NoAction { node, why } => {
                if warned.get(&node) != Some(&why) {
                    tracing::warn!(node, why, "no action is available to reboot the annotated node");
                    warned.insert(node, why);
                }
            }
        }
    }
    Ok(nodes)
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use maint_core::facts::{Facts, Node, Observation, Source};
    use serde_json::json;

    use super::*;

    /// A fake cluster with one node that may be annotated. It records the created Maintenances.
    #[derive(Default)]
    struct World {
        annotated: Mutex<bool>,
        records: Mutex<Vec<Maintenance>>,
        observed: Mutex<u32>,
        conflicts: Mutex<u32>,
    }

    impl Observe for World {
        async fn observe(&self, wanted: &Wanted) -> Facts {
            *self.observed.lock().expect("lock") += 1;
            assert_eq!(wanted.sources, ANNOTATED_SOURCES.iter().copied().collect());
            let mut node = json!({"metadata": {"name": "worker2", "annotations": {}}, "spec": {},
                "status": {"nodeInfo": {"bootID": "0f3c9a1b-7"}}});
            if *self.annotated.lock().expect("lock") {
                node["metadata"]["annotations"] = json!({"maint.dev/reboot-requested": "new kernel"});
            }
            let at = "2026-03-01T02:00:00Z".parse().expect("a time");
            Facts {
                nodes: Observation::Known { value: vec![Node::item(&node)], at },
                daemon_sets: Observation::Known { value: vec![], at },
                ..Facts::default()
            }
        }
    }

    impl Records for World {
        async fn get(&self, _: &str) -> Result<Option<Maintenance>, WriteError> {
            Ok(None)
        }

        async fn list(&self, _: bool) -> Result<Vec<Maintenance>, WriteError> {
            // Simulate a list that misses a Maintenance which another replica just created.
            Ok(vec![])
        }
    }

    impl RebootRequests for World {
        async fn create_request(&self, record: &Maintenance) -> Result<bool, WriteError> {
            let mut records = self.records.lock().expect("lock");
            if records.iter().any(|known| known.metadata.name == record.metadata.name) {
                *self.conflicts.lock().expect("lock") += 1;
                return Ok(false);
            }
            records.push(record.clone());
            Ok(true)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn creates_one_maintenance_per_annotated_node() {
        let (env, _owner) = crate::testing::env();
        for (pod, wanted) in [(true, vec!["worker2-0f3c9a1b-1"]), (false, vec![])] {
            let world = World::default();
            let mut settings = Settings::default();
            settings.action.pod.enabled = pod;
            let run = async {
                // No request is created before the node is annotated.
                env.clock.sleep(Duration::from_secs(90)).await;
                assert_eq!(*world.observed.lock().expect("lock"), 2);
                *world.annotated.lock().expect("lock") = true;
                env.clock.sleep(Duration::from_secs(180)).await;
            };
            tokio::select! {
                biased;
                () = watch_annotations(&world, &world, &settings, &env.clock) => {}
                () = run => {}
            }
            let records = world.records.lock().expect("lock");
            let names: Vec<&str> = records.iter().filter_map(|record| record.metadata.name.as_deref()).collect();
            assert_eq!(names, wanted);
            assert_eq!(*world.conflicts.lock().expect("lock"), if pod { 2 } else { 0 });
            assert!(records.iter().all(|record| record.spec.action.as_str() == "pod"));
        }
    }
}

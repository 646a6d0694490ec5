//! Finds the nodes with the data of a workload that a run or a shutdown has moved away from it.
//!
//! Such a pod looks like any other with a host path. Whatever takes a pod's node for the one with its data asks here first.

use std::collections::BTreeMap;

use super::{Facts, MaintenanceSummary, Pod, Unrecovered};
use crate::api::{StoppedPod, StoppedPods};
use crate::config::Settings;

/// Where the data of a workload is, while one of its pods is elsewhere.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeftData {
    /// The node of each pod before the move. It is empty if a run has not recorded that.
    pub pod_nodes: BTreeMap<String, String>,
    /// The node that a pod has left.
    node: String,
}

impl LeftData {
    /// The node with the data, unless there is some on several.
    pub fn only_node(&self) -> Option<&str> {
        self.pod_nodes.values().all(|node| *node == self.node).then_some(&self.node)
    }

    /// Whether this pod of the workload is known to be on a node with its data.
    pub fn is_with(&self, pod: &Pod) -> bool {
        let is_its_node = |node: &String| pod.node_name.as_ref() == Some(node);
        match self.pod_nodes.get(&pod.metadata.name) {
            Some(node) => is_its_node(node),
            None => self.pod_nodes.values().any(is_its_node),
        }
    }
}

impl Facts {
    /// Where a workload has left its data, while it is away. `object` is `Kind namespace/name`.
    pub fn left_data(&self, object: &str, settings: &Settings) -> Option<LeftData> {
        self.left_data_in_run(object).or_else(|| self.left_data_in_shutdown(object, settings))
    }

    /// The workloads that are away from their data since a run, each with that run.
    pub fn moved_by_runs(&self) -> impl Iterator<Item = (&MaintenanceSummary, &Unrecovered)> {
        let entries = self.maintenances.valid().flat_map(|run| run.unrecovered.iter().map(move |entry| (run, entry)));
        entries.filter(|(_, entry)| entry.is_away_from_data)
    }

    /// Whether a run has left this pod on a node without its data.
    pub fn is_moved_by_run(&self, pod: &Pod) -> bool {
        let left = pod.workload_name().and_then(|workload| self.left_data_in_run(&workload.to_string()));
        left.is_some_and(|left| !left.is_with(pod))
    }

    /// The pods with host data that the last shutdown has stopped, on the nodes with that data. They apply until a
    /// post-check has passed or was accepted.
    pub fn stopped_with_data(&self, settings: &Settings) -> Vec<StoppedPod> {
        let Some(shutdown) = self.unverified_shutdown(settings) else { return Vec::new() };
        let earlier = shutdown.moved_earlier;

        let recorded = self.stopped_pods(settings).into_iter().flat_map(|record| record.pods);
        let in_place = recorded.filter(|stopped| earlier.iter().all(|moved| moved.workload != stopped.workload));
        let with_data = in_place.filter(|stopped| !stopped.data_paths.is_empty());
        with_data.chain(earlier.iter().cloned()).collect()
    }

    fn left_data_in_run(&self, object: &str) -> Option<LeftData> {
        let moves = self.moved_by_runs().filter(|(_, entry)| entry.object == object);
        let (run, entry) = moves.min_by_key(|(run, _)| run.started_at)?;
        Some(LeftData { pod_nodes: entry.pod_nodes.clone(), node: run.node_name.clone() })
    }

    fn left_data_in_shutdown(&self, object: &str, settings: &Settings) -> Option<LeftData> {
        let mut stopped = self.stopped_with_data(settings);
        stopped.retain(|stopped| stopped.workload.to_string() == object);
        let workload = stopped.first()?.workload.clone();

        // The gates before a drain do not always read the pods of all nodes.
        let is_its_pod = |pod: &&Pod| pod.is_live() && pod.belongs_to(&workload);
        let lists = [&self.workload_pods, &self.target_pods];
        let pods = lists.into_iter().find(|list| list.valid().any(|pod| is_its_pod(&pod)))?;

        let record = StoppedPods { since: jiff::Timestamp::MIN, taints: BTreeMap::new(), pods: stopped };
        let occupancy = record.occupancy(pods.valid().filter(is_its_pod));
        let left =
            occupancy.vacant.iter().find(|place| occupancy.others.iter().any(|pod| place.is_succeeded_by(pod)))?;

        let pod_nodes = record.pods.iter().map(|stopped| (stopped.name.clone(), stopped.node.clone())).collect();
        Some(LeftData { pod_nodes, node: left.node.clone() })
    }
}

//! Keeps a record of the workloads that work, from which a post-check knows what a boot has broken.
//!
//! The record stands still from the first sign of a stop until a post-check has passed or was accepted.
//!
//! Besides gates, the post-check has checks of its own. Once it is clear, the nodes are marked as verified. The service
//! notifies you if it has not passed after ten minutes, or after 90 seconds if a workload is down with a lasting error.
//!
//! Every five minutes, the leader counts the working pods of each workload, and keeps the numbers under `working` in
//! ConfigMap `maint-state`. A pod that has restarted counts only once it has stayed Ready for a while. maint lowers a
//! stored number only after two counts in a row were lower. It does not update the record while a node is not Ready,
//! and during a run, a shutdown or a post-check that nobody has accepted. It has at most 2,000 workloads, and a large
//! cluster has none.
//!
//! A kubelet reports its new boot ID before the statuses of its pods. The record, and that of `maint shutdown`,
//! therefore also have a digest of each pod's UID, restart count and start time. If a pod's digest has not changed
//! since an earlier boot, its status is outdated, and the pod does not count as Ready.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::Input;
use crate::api::{Containers, SourceId, WorkingPods, WorkingRecord, after};
use crate::gates::other_pods::is_small_cluster;
use crate::post_check::{Sample, WORKLOAD_SOURCES, running_containers, sample_workloads};

/// The time between two samples.
const SAMPLE_SECONDS: i64 = 300;

/// The samples of one leader.
#[derive(Debug, Clone, Default)]
pub(super) struct Samples {
    /// When the next one is due. `None` while the record stands still.
    due: Option<Timestamp>,
    last: Option<WorkingPods>,
    /// What the record should have, with the boots and the containers of that sample.
    wanted: Option<(BTreeMap<String, String>, WorkingPods, Option<Containers>)>,
}

impl Samples {
    pub(super) fn sources(&self, now: Timestamp) -> &'static [SourceId] {
        if self.due.is_some_and(|due| now >= due) { &WORKLOAD_SOURCES } else { &[] }
    }

    /// The record to store, if it has changed. `is_checking` is whether a post-check or a shutdown still needs it.
    pub(super) fn step(&mut self, input: &Input<'_>, is_checking: bool) -> Option<WorkingRecord> {
        let Input { facts, settings, now, .. } = *input;
        let nodes = || facts.nodes.valid().filter(|node| !node.is_ignored(settings));
        let is_steady = settings.monitor.post_check
            && is_small_cluster(facts, settings)
            && facts.config_maps.is_complete()
            && facts.maintenances.known().is_some()
            && input.in_flight().is_empty()
            && nodes().all(crate::facts::Node::is_ready);
        if is_checking || !is_steady {
            *self = Self::default();
            return None;
        }

        let stored = facts.working_record(settings);
        let due = self.due.get_or_insert(now);
        if let Some(Sample { working: sample, .. }) = sample_workloads(facts, settings, now)
            && now >= *due
        {
            *due = after(now, SAMPLE_SECONDS);
            // A workload leaves the record at its second failing sample, because the first may be a part of the stop.
            let earlier = self.last.replace(sample.clone()).or_else(|| Some(stored.as_ref()?.workloads.clone()));
            let boots = nodes().map(|node| (node.metadata.name.clone(), node.boot_id.clone())).collect();
            self.wanted = Some((boots, sample.merged(&earlier.unwrap_or_default()), running_containers(facts)));
        }

        let after_shutdown = facts.shutdown(settings).document().map(|shutdown| shutdown.since);
        let (boots, workloads, containers) = self.wanted.clone()?;
        let record = WorkingRecord { at: now, boots, workloads, containers, after_shutdown };
        stored.is_none_or(|stored| WorkingRecord { at: now, ..stored } != record).then_some(record)
    }
}

//! Compares the pods that a shutdown has recorded with those that exist now.

use super::{Facts, Occupancy, Pod};
use crate::api::{Document as _, Shutdown, StoppedPod, StoppedPods, WorkingRecord, WorkloadName, migration, names};
use crate::config::Settings;
use crate::text::hash;

/// The labels with which controllers name the revision of a pod's template.
const REVISION_LABELS: [&str; 2] = [names::LABEL_TEMPLATE_HASH, "controller-revision-hash"];

impl Facts {
    /// The record of the last shutdown. There is none if it is missing or cannot be parsed.
    pub fn stopped_pods(&self, settings: &Settings) -> Option<StoppedPods> {
        let text = self.config_map(settings, names::CONTROL_CONFIG_MAP)?.data.get(names::CONTROL_STOPPED_PODS_KEY)?;
        let since = self.shutdown(settings).document()?.since;
        StoppedPods::parse(text).ok().filter(|record| record.since == since)
    }

    /// The service's record of the workloads that work. One that cannot be parsed is replaced by the next.
    pub fn working_record(&self, settings: &Settings) -> Option<WorkingRecord> {
        let text = self.config_map(settings, names::STATE_CONFIG_MAP)?.data.get(names::STATE_WORKING_KEY)?;
        let mut record = WorkingRecord::parse(text).ok()?;
        migration::working_record(&mut record, self.shutdown(settings).document().map(|shutdown| shutdown.since));
        Some(record)
    }

    /// The last shutdown, unless the service has recorded the workloads since. It does so only after a post-check has
    /// passed or was accepted.
    pub fn unverified_shutdown(&self, settings: &Settings) -> Option<Shutdown> {
        let shutdown = self.shutdown(settings).document()?.clone();
        if self.working_record(settings).is_some_and(|record| record.after_shutdown == Some(shutdown.since)) {
            return None;
        }
        Some(shutdown)
    }
}

impl Pod {
    /// The pod's Deployment, or else its controller.
    pub fn workload_name(&self) -> Option<WorkloadName> {
        let (kind, name) = self.workload_kind_and_name()?;
        Some(WorkloadName { namespace: self.metadata.namespace.clone(), kind: kind.to_owned(), name: name.to_owned() })
    }

    /// Whether the pod belongs to this workload.
    pub fn belongs_to(&self, workload: &WorkloadName) -> bool {
        self.metadata.namespace == workload.namespace
            && self.workload_kind_and_name() == Some((&workload.kind, &workload.name))
    }

    fn workload_kind_and_name(&self) -> Option<(&str, &str)> {
        let owner = self.controller.as_ref()?;
        Some(self.deployment().map_or((&owner.kind, &owner.name), |name| ("Deployment", name)))
    }

    /// A digest of the revision of its template and of its claims, which an unchanged replacement shares.
    pub fn template_digest(&self) -> String {
        let revisions = REVISION_LABELS.iter().filter_map(|label| self.metadata.labels.get(label));
        let parts: Vec<&str> = revisions.chain(self.placement.lasting_claims()).map(String::as_str).collect();
        format!("{:08x}", hash(&parts.join(" ")) & 0xffff_ffff)
    }
}

impl StoppedPod {
    /// Whether the pod is this one or can be its replacement, on any node or none.
    pub fn is_succeeded_by(&self, pod: &Pod) -> bool {
        pod.belongs_to(&self.workload) && self.workload.may_replace(&self.name, &pod.metadata.name)
    }

    /// Whether it also is on the recorded node.
    pub fn is_occupied_by(&self, pod: &Pod) -> bool {
        pod.node_name.as_ref() == Some(&self.node) && self.is_succeeded_by(pod)
    }
}

impl StoppedPods {
    /// Assigns each of the pods that have a node to at most one recorded pod.
    pub fn occupancy<'p>(&self, pods: impl Iterator<Item = &'p Pod>) -> Occupancy<'p, &StoppedPod> {
        Occupancy::count(&self.pods, pods, |pod, stopped| stopped.is_occupied_by(pod))
    }
}

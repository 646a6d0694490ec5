//! Jobs (`batch/v1`), including those that install charts and upgrade nodes.

use jiff::{SignedDuration, Timestamp};

use super::source::{Namespaces, Source, SourceSpec};
use super::{Adoption, Condition, Fields, Listed, Malformed, Metadata, Pod, TriState};
use crate::api::{SourceId, names};

/// A Job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    /// Name, namespace, labels, deletion.
    pub metadata: Metadata,
    /// `spec.suspend`; unset means false (JobSpec, batch/v1).
    pub suspended: bool,
    /// `status.active`: pending and running pods. The API omits zero.
    pub active: i64,
    /// `status.failed`: the pods that have failed or were evicted.
    pub failed: i64,
    /// `status.startTime`; reset when it is suspended.
    pub started: Option<Timestamp>,
    /// `spec.template.spec.nodeName`, which binds its pods without the scheduler.
    pub node_name: Option<String>,
    /// The released pods that it would adopt.
    pub adoption: Adoption,
    /// `status.conditions`
    pub conditions: Vec<Condition>,
    /// What it installs or deletes, if it is a Job of helm-controller and that is known.
    pub release: Option<Box<ChartRelease>>,
}

/// The variables that helm-controller (k3s, RKE2) passes to its Job.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ChartRelease {
    /// `TARGET_NAMESPACE`
    pub namespace: String,
    /// `BOOTSTRAP`: the cluster cannot start without the chart.
    pub is_bootstrap: bool,
    /// `TIMEOUT`, the limit of one Helm operation. Zero if it is not set.
    pub timeout: SignedDuration,
}

impl ChartRelease {
    /// The value of no other variable is read, because a snapshot keeps what is read.
    fn decode(spec: &Fields<'_>) -> Result<Option<Box<Self>>, Malformed> {
        let containers = spec.object_or_empty("template")?.object_or_empty("spec")?.objects("containers")?;
        let Some(container) = containers.first() else { return Ok(None) };

        let mut release = Self::default();
        for variable in container.objects("env")? {
            let value = || variable.optional_str("value").map(Option::unwrap_or_default);
            match variable.str("name")? {
                "TARGET_NAMESPACE" => value()?.clone_into(&mut release.namespace),
                "BOOTSTRAP" => release.is_bootstrap = true,
                "TIMEOUT" => release.timeout = value()?.parse().unwrap_or(SignedDuration::MAX),
                _ => {}
            }
        }
        Ok((!release.namespace.is_empty()).then(|| Box::new(release)))
    }
}

impl Job {
    /// The label that helm-controller sets on its Jobs.
    pub const LABEL_CHART: &str = "helmcharts.helm.cattle.io/chart";
    /// The source for the Jobs of hooks.
    pub const HOOKS: SourceSpec =
        SourceSpec { id: SourceId::HookJobs, namespaces: Namespaces::These(&[names::HOOKS]), ..<Self as Source>::SPEC };

    /// Whether the `Complete` or `Failed` condition is True. The Job controller never reverts either.
    pub fn is_finished(&self) -> bool {
        self.is_complete() || self.has_condition("Failed")
    }

    /// Whether it has succeeded.
    pub fn is_complete(&self) -> bool {
        self.has_condition("Complete")
    }

    fn has_condition(&self, kind: &str) -> bool {
        self.conditions.iter().any(|condition| condition.kind == kind && condition.status == TriState::True)
    }

    /// Whether the Job has a pod or will create one. This includes the time before its first pod and between retries.
    pub fn is_in_progress(&self) -> bool {
        !self.is_finished() && (!self.suspended || self.active > 0)
    }
}

impl Listed<Job> {
    /// The Job that controls the pod, if it was read.
    pub fn controlling(&self, pod: &Pod) -> Option<&Job> {
        let owner = pod.controller.as_ref().filter(|owner| owner.kind == "Job" && !owner.uid.is_empty())?;
        self.valid().find(|job| job.metadata.uid == owner.uid)
    }
}

impl Source for Job {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::Jobs,
        group: "batch",
        version: "v1",
        kind: "Job",
        resource: "jobs",
        namespaces: Namespaces::All,
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let (spec, status) = (root.object("spec")?, root.object("status")?);
        let metadata = Metadata::decode(root)?;
        Ok(Self {
            release: if metadata.labels.contains_key(Self::LABEL_CHART) { ChartRelease::decode(&spec)? } else { None },
            metadata,
            suspended: spec.optional_bool("suspend")?.unwrap_or(false),
            active: status.optional_i64("active")?.unwrap_or(0),
            failed: status.optional_i64("failed")?.unwrap_or(0),
            started: status.optional_time("startTime")?,
            node_name: super::replica_set::template_node_name(root)?,
            adoption: Adoption::decode(&spec)?,
            conditions: Condition::list(&status)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::facts::Item;

    #[test]
    fn job_is_in_progress_unless_finished_or_suspended() {
        let condition = |kind: &str, status: &str| json!([{"type": kind, "status": status}]);
        let rows: [(&str, Value, Value, bool); 9] = [
            ("just created", json!({}), json!({}), true),
            ("running", json!({}), json!({"active": 1, "ready": 1}), true),
            ("between two tries", json!({}), json!({"failed": 3}), true),
            ("complete", json!({}), json!({"succeeded": 1, "conditions": condition("Complete", "True")}), false),
            ("failed", json!({}), json!({"failed": 7, "conditions": condition("Failed", "True")}), false),
            ("about to fail", json!({}), json!({"active": 1, "conditions": condition("FailureTarget", "True")}), true),
            ("not complete", json!({}), json!({"conditions": condition("Complete", "False")}), true),
            ("suspended", json!({"suspend": true}), json!({"conditions": condition("Suspended", "True")}), false),
            ("suspended, with a pod left", json!({"suspend": true}), json!({"active": 1}), true),
        ];
        for (row, spec, status, in_progress) in rows {
            let document = json!({"metadata": {"name": "j", "namespace": "n"}, "spec": spec, "status": status});
            let Item::Valid(job) = Job::item(&document) else { panic!("{row}") };
            assert_eq!(job.is_in_progress(), in_progress, "{row}");
        }
    }
}

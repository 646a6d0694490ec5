//! Finds the failing workloads that a run has not moved, such as a client that does not reconnect to its database.

use super::recovery::{self, Key, Workload};
use super::working::{is_live, is_working};
use crate::api::GateId;
use crate::facts::Pod;
use crate::gates::support::other_pods::is_small_cluster;
use crate::gates::support::parallel::OtherRuns;
use crate::gates::{Draft, GateInput};

/// A workload with too few working pods.
pub(crate) struct Failing {
    /// `namespace/name`
    pub name: String,
    /// Its kind, numbers and cause.
    pub message: String,
    /// Whether a pod from before the run is failing. A new one belongs to a rollout or a scale-up.
    pub has_older_pod: bool,
}

/// The failing workloads of the entire cluster, except those of the run. `None` unless all pods were read, as they are
/// only in a small cluster.
pub(crate) fn failing(input: &GateInput<'_>) -> Option<Vec<Failing>> {
    let run = input.run.filter(|_| is_small_cluster(input.facts, input.settings))?;
    let mut workloads = recovery::read(&mut Draft::new(GateId::Workloads, input), input)?;
    for recorded in &run.workloads {
        workloads.remove(&recorded.key());
    }

    let other_runs = OtherRuns::of(input);
    let works = |pod: &Pod| is_working(pod, input.now) || recovery::is_of_other_run(input, &other_runs, pod);
    let is_older = |pod: &Pod| is_live(pod) && !works(pod) && pod.metadata.created < run.started_at;
    let describe = |((namespace, kind, name), workload): (Key<'_>, Workload<'_>)| {
        let (ready, desired) = (workload.count(works), workload.desired.unwrap_or_else(|| workload.count(is_live)));
        (ready < desired).then(|| Failing {
            name: format!("{namespace}/{name}"),
            message: format!(
                "{kind} {namespace}/{name} ({ready}/{desired} Ready): {}",
                workload.shortfall_cause(works)
            ),
            has_older_pod: workload.count(is_older) > 0,
        })
    };
    Some(workloads.into_iter().filter_map(describe).collect())
}

//! Finds the failing workloads that a run has not moved, such as a client that does not reconnect to its database.

use jiff::Timestamp;

use super::recovery::{self, Key, Workload};
use crate::api::GateId;
use crate::facts::working::{has_worked, is_working};
use crate::facts::{Pod, cnpg};
use crate::gates::support::other_pods::is_small_cluster;
use crate::gates::support::parallel::OtherRuns;
use crate::gates::{Check, GateInput};

/// A workload with too few working pods, or a database without a working primary.
pub(crate) struct Failing {
    /// `namespace/name`
    pub name: String,
    /// Its kind, numbers and cause.
    pub message: String,
    /// Whether a pod from before the run is affected. A new one belongs to a rollout or a scale-up.
    pub has_older_pod: bool,
}

/// Whether all pods are read, as they are only in a small cluster.
pub(crate) fn are_compared(input: &GateInput<'_>) -> bool {
    is_small_cluster(input.facts, input.settings)
}

/// The workloads that were failing when the run started. A pod that broke since then, as a client does when the cordon
/// moves its database, has worked.
pub(crate) fn failing_before(input: &GateInput<'_>) -> Option<Vec<Failing>> {
    let started = input.run?.started_at;
    failing(input, |pod| has_worked(pod, started, input.now))
}

/// The workloads that are failing now.
pub(crate) fn failing_now(input: &GateInput<'_>) -> Option<Vec<Failing>> {
    failing(input, |pod| is_working(pod, input.now))
}

/// The workloads of the entire cluster with too few pods that count, except those of the run. `None` if they could not
/// be read.
fn failing(input: &GateInput<'_>, counts: impl Fn(&Pod) -> bool) -> Option<Vec<Failing>> {
    let run = input.run?;
    let mut workloads = recovery::read(&mut Check::new(GateId::Workloads, input), input)?;
    for recorded in &run.workloads {
        workloads.remove(&recorded.key());
    }

    let other_runs = OtherRuns::from_input(input);
    let works = |pod: &Pod| counts(pod) || recovery::is_of_other_run(input, &other_runs, pod);
    Some(workloads.into_iter().filter_map(|(key, workload)| describe(key, &workload, works, run.started_at)).collect())
}

/// `None` if the workload is not failing.
fn describe(
    (namespace, kind, name): Key<'_>,
    workload: &Workload<'_>,
    works: impl Fn(&Pod) -> bool + Copy,
    started_at: Option<Timestamp>,
) -> Option<Failing> {
    let (ready, desired) = (workload.count(works), workload.desired.unwrap_or_else(|| workload.count(Pod::is_live)));
    let lacks_primary = has_only_standbys(workload, works);
    let problem = match (ready < desired, lacks_primary) {
        (true, _) => format!("({ready}/{desired} Ready): {}", workload.shortfall_cause(works)),
        (false, true) => "has no primary".to_owned(),
        (false, false) => return None,
    };
    Some(Failing {
        name: format!("{namespace}/{name}"),
        message: format!("{kind} {namespace}/{name} {problem}"),
        has_older_pod: workload.count(|pod| is_live_since_before(pod, started_at) && (lacks_primary || !works(pod)))
            > 0,
    })
}

fn is_live_since_before(pod: &Pod, time: Option<Timestamp>) -> bool {
    pod.is_live() && pod.metadata.created < time
}

/// Whether a database has working instances, but none that accepts writes. Its primary's pod may be gone, and is not
/// replaced while the operator is down.
pub(crate) fn has_only_standbys(workload: &Workload<'_>, works: impl Fn(&Pod) -> bool) -> bool {
    let working = || workload.pods.iter().filter(|pod| cnpg::instance_of(pod).is_some() && works(pod));
    working().next().is_some() && !working().any(|pod| cnpg::has_primary_role(pod))
}

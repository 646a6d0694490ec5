//! Finds the workloads that a boot or a shutdown has broken for good, so that the user need not wait for the post-check's
//! deadline. A run judges its replacements by the same faults.

use jiff::Timestamp;

use super::pods::with_bare_pods;
use super::record;
use crate::config::Settings;
use crate::facts::accepted::Accepted;
use crate::facts::working::{self, Fault, is_working, readiness_changed};
use crate::facts::{Facts, Pod};
use crate::gates::recovery;

/// Each workload that worked before and has no working pod, with the error of one. `is_rest_healthy` is whether the other
/// checks pass. Until then, an application can crash because it lacks its database or its volume.
pub(crate) fn broken_workloads(
    facts: &Facts,
    settings: &Settings,
    is_rest_healthy: bool,
    now: Timestamp,
) -> Vec<(String, String)> {
    let Some(record) = record::before_boot(facts, settings).filter(|_| facts.workload_pods.is_complete()) else {
        return Vec::new();
    };
    let pods = facts.workload_pods.valid().collect();
    let all = recovery::group(pods, facts);
    let accepted = Accepted::from_facts(facts, settings, now);
    let is_accepted = |object: &str| accepted.workloads().any(|(_, fault)| fault.object == object && fault.ready == 0);
    let worked: Vec<_> =
        with_bare_pods(all, facts).filter(|(object, _)| record.of(object) > 0 && !is_accepted(object)).collect();

    let live = || worked.iter().flat_map(|(_, workload)| &workload.pods).copied().filter(|pod| pod.is_live());
    let is_starting = |pod: &Pod| !pod.is_ready() && Fault::find(pod, now).is_none();
    let last_ready = live().filter(|pod| is_working(pod, now)).filter_map(readiness_changed).max();
    let returned = (is_rest_healthy && !live().any(is_starting)).then(|| last_ready.unwrap_or(Timestamp::UNIX_EPOCH));

    let down = worked.iter().filter(|(_, workload)| workload.count(|pod| is_working(pod, now)) == 0);
    let describe = |(object, workload): &(String, recovery::Workload<'_>)| {
        let mut suspects = workload.pods.iter().filter(|pod| pod.is_live() && !working::is_back_from_stop(pod));
        let pod = suspects.find(|pod| Fault::own(pod, now, || returned).is_some())?;
        Some((object.clone(), format!("pod {}: {}", pod.metadata.name, working::describe(pod))))
    };
    down.filter_map(describe).collect()
}

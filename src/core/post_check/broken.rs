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
    let Some(record) = record::before_boot(facts, settings) else { return Vec::new() };
    if !facts.workload_pods.is_complete() {
        return Vec::new();
    }
    let pods = facts.workload_pods.valid().collect();
    let all = recovery::group(pods, facts);
    let accepted = Accepted::from_facts(facts, settings, now);
    let worked: Vec<_> = with_bare_pods(all, facts)
        .filter(|(object, _)| record.of(object) > 0 && !is_accepted_as_down(object, &accepted))
        .collect();

    let live = || worked.iter().flat_map(|(_, workload)| &workload.pods).copied().filter(|pod| pod.is_live());
    let last_ready = live().filter(|pod| is_working(pod, now)).filter_map(readiness_changed).max();
    let has_settled = is_rest_healthy && !live().any(|pod| is_starting(pod, now));
    let returned = has_settled.then(|| last_ready.unwrap_or(Timestamp::UNIX_EPOCH));

    let mut broken = Vec::new();
    for (object, workload) in worked.iter().filter(|(_, workload)| workload.count(|pod| is_working(pod, now)) == 0) {
        let mut suspects = workload.pods.iter().filter(|pod| pod.is_live() && !working::is_back_from_stop(pod));
        if let Some(pod) = suspects.find(|pod| Fault::own(pod, now, || returned).is_some()) {
            broken.push((object.clone(), format!("pod {}: {}", pod.metadata.name, working::describe(pod))));
        }
    }
    broken
}

/// Whether a user has accepted that the workload has no Ready pod.
fn is_accepted_as_down(object: &str, accepted: &Accepted) -> bool {
    accepted.workloads().any(|(_, fault)| fault.object == object && fault.ready == 0)
}

fn is_starting(pod: &Pod, now: Timestamp) -> bool {
    !pod.is_ready() && Fault::find(pod, now).is_none()
}

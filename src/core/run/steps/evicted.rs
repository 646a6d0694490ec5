//! Records what the evictions of a run cost: the Jobs that they interrupt, and the volumes that they erase.

use jiff::Timestamp;

use crate::api::v1alpha1::{ErasedVolumes, EvictedJobPod};
use crate::drain::{erased_volumes, unfinished_job};
use crate::facts::Pod;
use crate::run::effect::Effect;
use crate::run::state::Run;

/// Maximum number of pods in each list of the status.
const MAX_STORED: usize = 50;

/// A pod is stored before its eviction, because it can be gone by the next step. It is removed again if it has survived.
pub fn track(run: &mut Run<'_>) {
    let (facts, responses) = (run.input.facts, run.input.responses);
    let listed_at = facts.target_pods.at().unwrap_or(Timestamp::MIN);

    for pod in facts.target_pods.valid().filter(|pod| !pod.is_terminating()) {
        let uid = &pod.metadata.uid;
        if is_sent(run, uid) {
            store(run, pod);
        } else if let Some(drain) = &mut run.status.drain
            && !responses.may_have_succeeded(uid, listed_at)
        {
            drain.evicted_job_pods.retain(|known| known.uid != *uid);
            drain.erased.retain(|known| known.uid != *uid);
        }
    }
}

fn is_sent(run: &Run<'_>, uid: &str) -> bool {
    run.effects.iter().any(|effect| matches!(effect, Effect::Evict(all) if all.iter().any(|one| one.uid == uid)))
}

fn store(run: &mut Run<'_>, pod: &Pod) {
    let Some(drain) = &mut run.status.drain else { return };
    let uid = &pod.metadata.uid;
    drain.first_eviction_at.get_or_insert_with(|| run.input.now.into());

    let jobs = &mut drain.evicted_job_pods;
    if jobs.len() < MAX_STORED && jobs.iter().all(|known| known.uid != *uid) {
        jobs.extend(unfinished_job(pod).map(|job| EvictedJobPod { job, uid: uid.clone() }));
    }

    let volumes = erased_volumes(pod, run.input.facts, run.input.settings);
    if !volumes.is_empty() && drain.erased.len() < MAX_STORED && drain.erased.iter().all(|known| known.uid != *uid) {
        let workload = pod.workload_name().map_or_else(|| pod.metadata.full_name(), |name| name.full_name());
        drain.erased.push(ErasedVolumes { workload, uid: uid.clone(), volumes });
    }
}

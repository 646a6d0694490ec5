//! Finds pods that are stuck terminating, which a drain would wait for until its deadline.

use crate::api::{Evidence, Reason, Status, Subject};
use crate::drain::{Disposition, DrainView, PERMANENTLY_STUCK_SECONDS, StayReason};
use crate::facts::{DaemonSet, Pod};
use crate::gates::{Check, GateInput, Problem, drain_input};
use crate::kured::{Flag, Flags, installations};
use crate::text::duration;

pub(super) fn check(check: &mut Check<'_>, input: &GateInput<'_>, view: &DrainView<'_>) {
    for entry in &view.entries {
        let Some(due) = entry.pod.metadata.deletion_timestamp else { continue };
        let overdue = input.now.duration_since(due).as_secs();
        if overdue < PERMANENTLY_STUCK_SECONDS {
            continue;
        }
        let (status, effect) = match entry.disposition {
            Disposition::Evict(_) | Disposition::Unevictable(_) => (Status::Block, "the drain would wait for it"),
            Disposition::Stays(StayReason::Finished) if kured_waits(input, entry.pod, overdue) => {
                (Status::Block, "kured's drain would wait for it")
            }
            Disposition::Stays(StayReason::Finished) => (Status::Warn, "it has finished, so the drain ignores it"),
            Disposition::Stays(_) => continue,
        };
        let cause = match entry.pod.finalizers.as_slice() {
            [] => "its kubelet has not released it".to_owned(),
            finalizers => format!("finalizers {}", finalizers.join(", ")),
        };
        let name = entry.pod.metadata.full_name();
        let message = format!("pod {name} has been terminating for {} ({cause}); {effect}", duration(overdue));
        let evidence =
            Evidence::new(Subject::new("Pod", &name), "metadata.deletionTimestamp", due.to_string(), "deleted");
        check.push(Problem::new(status, Reason::PodStuckTerminating, message, evidence).since(due));
    }
}

/// Whether kured drains the node and waits for a finished pod. It skips one only after `--skip-wait-for-delete-timeout`
/// (`skipDeletedFilter` in kubectl's `drain/filters.go`).
fn kured_waits(input: &GateInput<'_>, pod: &Pod, overdue: i64) -> bool {
    let daemon_sets: Vec<&DaemonSet> = input.facts.daemon_sets.valid().collect();
    drain_input(input).is_evicted_by_kured(pod, input.facts)
        && installations(&daemon_sets).iter().any(|installation| !skips_deleted_pod(&installation.template, overdue))
}

fn skips_deleted_pod(flags: &Flags, overdue: i64) -> bool {
    flags.int(Flag::SkipWaitForDeleteTimeout).is_ok_and(|limit| (1..overdue).contains(&limit))
}

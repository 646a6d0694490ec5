//! Checks that the controller manager and the scheduler renew their Leases, and that the scheduler takes up new pods.
//!
//! A missing Lease is not a failure: some managed control planes hide it, and k3s on SQLite elects no leader.

use crate::api::{Evidence, Reason, SourceId, Subject, after};
use crate::facts::{Distribution, Node, Pod};
use crate::gates::support::reading::required;
use crate::gates::{Check, GateInput};
use crate::text::{count, duration};

/// The name of each Lease in `kube-system`, and the effect of losing its holder.
const LOOPS: [(&str, &str); 2] =
    [("kube-controller-manager", "evicted pods are not recreated"), ("kube-scheduler", "new pods stay Pending")];
/// The default of `--leader-elect-lease-duration`, in seconds.
const DEFAULT_DURATION_SECONDS: i64 = 15;
/// Seconds allowed after a Lease expires, for a standby to take over and for clock differences.
const FAILOVER_SECONDS: i64 = 30;
/// A scheduler that works gives a pod its `PodScheduled` condition long before this many seconds have passed.
const UNSEEN_SECONDS: i64 = 300;

pub(super) fn check<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) {
    let Some(leases) = required(check, SourceId::Leases, &input.facts.leases) else { return };
    for (name, effect) in LOOPS {
        let found =
            leases.iter().find(|lease| lease.metadata.namespace == "kube-system" && lease.metadata.name == name);
        let Some(lease) = found else { continue };
        let limit = lease.duration_seconds.unwrap_or(0).max(DEFAULT_DURATION_SECONDS).saturating_add(FAILOVER_SECONDS);
        // Measured from the read, so that cached Leases do not appear expired.
        let read_at = input.facts.leases.at().unwrap_or(input.now);
        let state = match lease.renew_time.map(|renewed| read_at.duration_since(renewed).as_secs()) {
            Some(age) if age > limit => format!("last renewed {} ago", duration(age)),
            Some(_) if lease.holder.is_empty() => "released".to_owned(),
            Some(_) => continue,
            None => "never renewed".to_owned(),
        };
        if is_lone_k3s_server(check, input) {
            return;
        }
        let message = format!("no {name} is running (its Lease was {state}), so {effect}");
        let expected = format!("renewed within {}", duration(limit));
        let evidence =
            Evidence::new(Subject::new("Lease", &format!("kube-system/{name}")), "spec.renewTime", state, expected);
        super::block(check, input, Reason::ControlLoopDown, message, evidence);
    }
}

/// Blocks if the scheduler has left pods unexamined, and has placed none since. It can renew its Lease meanwhile. Only a small
/// cluster lists these pods.
pub(super) fn check_scheduling(check: &mut Check<'_>, input: &GateInput<'_>) {
    let unseen: Vec<&Pod> = input.facts.other_pods.valid().filter(|pod| is_unseen(input, pod)).collect();
    let Some((newest, created)) =
        unseen.iter().filter_map(|pod| Some((pod, pod.metadata.created?))).max_by_key(|one| one.1)
    else {
        return;
    };

    let mut pods = input.facts.other_pods.valid().chain(input.facts.target_pods.valid());
    // The kubelet sets the condition of a pod that names its node, as static pods and maint's own do.
    if pods.any(|pod| pod.is_recreated() && has_scheduled_condition(pod) && pod.metadata.created > Some(created)) {
        return;
    }

    let (name, age) = (newest.metadata.full_name(), duration(input.now.duration_since(created).as_secs()));
    let message = format!(
        "the scheduler has not examined {} for {age} or more, such as {name}, so new pods stay Pending",
        count(unseen.len(), "pod")
    );
    let evidence = Evidence::new(Subject::new("Pod", &name), "status.conditions[PodScheduled]", "missing", "present");
    super::block(check, input, Reason::ControlLoopDown, message, evidence);
}

/// Whether the default scheduler should have examined the pod by now, and has not.
fn is_unseen(input: &GateInput<'_>, pod: &Pod) -> bool {
    pod.is_unscheduled()
        && pod.is_live()
        && !pod.placement.has_own_scheduling
        && !has_scheduled_condition(pod)
        && pod.metadata.created.is_some_and(|created| input.now >= after(created, UNSEEN_SECONDS))
}

fn has_scheduled_condition(pod: &Pod) -> bool {
    pod.conditions.iter().any(|condition| condition.kind == "PodScheduled")
}

/// On SQLite, k3s passes `--leader-elect=false` and runs both loops in the API server's process, so a Lease is a
/// leftover (k3s `pkg/daemons/control/server.go`).
fn is_lone_k3s_server<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> bool {
    let mut servers: Vec<&Node> = required(check, SourceId::Nodes, &input.facts.nodes).unwrap_or_default();
    servers.retain(|node| node.is_server(input.settings));
    matches!(servers.as_slice(), [server] if server.distribution == Distribution::K3s && !server.is_etcd())
}

//! Checks that the workloads that a run disrupts get their Ready pods back, and that its node keeps its devices.
//!
//! Pods are counted directly. This works for any controller, and a controller's status is stale while the controller
//! manager is down. The ReplicaSets of one Deployment are counted together, so a rollout during the run has no effect.

mod desired;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::api::v1alpha1::{Regression, Software, WorkloadStatus};
use crate::api::{Evidence, GateId, Policy, Reason, Remediation, SourceId, Subject, after};
use crate::facts::working::{
    self, Crash, STABLE_SECONDS, has_worked, is_failing, is_stable, is_working, readiness_changed,
};
use crate::facts::{Cause, Facts, Node, Pod, ReplicaSet};
use crate::gates::support::listing::read_built_in;
use crate::gates::support::parallel::OtherRuns;
use crate::gates::{Check, GateInput, RunContext};
use crate::text::{excerpt, hash};

pub(crate) use desired::{desired_by, namespaces_of_rollbacks};

/// The sources needed to record and check a run's workloads. The Maintenances supply the namespaces to list.
pub(crate) const READS: [SourceId; 4] =
    [SourceId::WorkloadPods, SourceId::ReplicaSets, SourceId::StatefulSets, SourceId::Maintenances];

/// Kinds whose desired count is zero if no matching ReplicaSet or StatefulSet exists.
pub(crate) const SCALED_KINDS: [&str; 3] = ["Deployment", "ReplicaSet", "StatefulSet"];

/// Maximum number of a workload's unready pods on other nodes that a run stores.
const MAX_UNREADY_ELSEWHERE: usize = 10;

/// Namespace, kind and name of a controller.
pub(crate) type Key<'a> = (&'a str, &'a str, &'a str);

/// The current state of a workload.
#[derive(Default)]
pub(crate) struct Workload<'a> {
    pub pods: Vec<&'a Pod>,
    /// None for a controller that maint does not read.
    pub desired: Option<i64>,
    pub create_failure: Option<&'a str>,
}

impl Workload<'_> {
    pub fn count(&self, counts: impl Fn(&Pod) -> bool) -> i64 {
        self.pods.iter().map(|pod| i64::from(counts(pod))).sum()
    }

    /// The pods that a workload of this kind should have. It is 0 for a deleted one, and `None` if maint cannot know.
    pub fn wanted(&self, kind: &str) -> Option<i64> {
        self.desired.or_else(|| SCALED_KINDS.contains(&kind).then_some(0))
    }

    /// The pod that best explains why too few pass the test.
    fn failing_pod(&self, works: impl Fn(&Pod) -> bool) -> Option<&Pod> {
        let failing = self.pods.iter().copied().filter(|pod| !works(pod));
        failing.min_by_key(|pod| (pod.is_finished(), pod.is_terminating(), pod.is_ready()))
    }

    /// Why too few pods pass the test.
    pub fn shortfall_cause(&self, works: impl Fn(&Pod) -> bool) -> String {
        match (self.create_failure, self.failing_pod(works)) {
            (Some(message), _) => format!("its pods cannot be created ({})", excerpt(message)),
            (None, Some(pod)) => format!("pod {}: {}", pod.metadata.name, working::describe(pod)),
            (None, None) => "its controller has created no replacement".to_owned(),
        }
    }
}

/// Whether a controller is expected to keep such a pod running. DaemonSet pods are checked separately.
pub(crate) fn is_replaced(pod: &Pod) -> bool {
    match pod.controller.as_ref().map(|owner| owner.kind.as_str()) {
        None | Some("DaemonSet" | "Node") => false,
        Some(kind) => SCALED_KINDS.contains(&kind) || pod.restarts_always,
    }
}

fn key_of(set: &ReplicaSet) -> Key<'_> {
    match &set.controller {
        Some(owner) => (&set.metadata.namespace, &owner.kind, &owner.name),
        None => (&set.metadata.namespace, "ReplicaSet", &set.metadata.name),
    }
}

fn replica_sets_by_owner(facts: &Facts) -> BTreeMap<Key<'_>, Vec<&ReplicaSet>> {
    let mut sets_of: BTreeMap<Key<'_>, Vec<&ReplicaSet>> = BTreeMap::new();
    for set in facts.replica_sets.valid() {
        sets_of.entry(key_of(set)).or_default().push(set);
    }
    sets_of
}

/// The workload of a pod, if the facts or the pod's name show it.
pub(crate) fn key_of_pod<'a>(pod: &'a Pod, facts: &'a Facts) -> Option<Key<'a>> {
    let (namespace, owner) = (pod.metadata.namespace.as_str(), pod.controller.as_ref()?);
    if owner.kind != "ReplicaSet" {
        return Some((namespace, &owner.kind, &owner.name));
    }
    let set =
        facts.replica_sets.valid().find(|set| set.metadata.namespace == namespace && set.metadata.name == owner.name);
    set.map(key_of).or_else(|| Some((namespace, "Deployment", pod.deployment()?)))
}

/// Whether the pod is one of a recorded workload. That can also be a ReplicaSet, whose owner was unknown at the time.
pub(crate) fn belongs_to(pod: &Pod, recorded: &WorkloadStatus, facts: &Facts) -> bool {
    let direct = pod
        .controller
        .as_ref()
        .map(|owner| (pod.metadata.namespace.as_str(), owner.kind.as_str(), owner.name.as_str()));
    direct == Some(recorded.key()) || key_of_pod(pod, facts) == Some(recorded.key())
}

/// The pods of a recorded workload that have not ended and are not terminating.
pub(crate) fn live_pods<'a>(recorded: &WorkloadStatus, facts: &'a Facts) -> Vec<&'a Pod> {
    let candidates = facts.workload_pods.valid().filter(|pod| pod.metadata.namespace == recorded.namespace);
    candidates.filter(|pod| pod.is_live() && belongs_to(pod, recorded, facts)).collect()
}

/// Reads all workloads. If a list is incomplete, records an unknown in the check and returns `None`.
pub(crate) fn read<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<BTreeMap<Key<'a>, Workload<'a>>> {
    let facts = input.facts;
    let pods = read_built_in(check, SourceId::WorkloadPods, &facts.workload_pods).filter(|list| list.complete)?;
    read_built_in(check, SourceId::ReplicaSets, &facts.replica_sets).filter(|list| list.complete)?;
    read_built_in(check, SourceId::StatefulSets, &facts.stateful_sets).filter(|list| list.complete)?;
    read_rollbacks(check, facts).then(|| group(pods.items, facts))
}

/// Whether the Deployments that only a rollback makes necessary were read. If not, records an unknown in the check.
pub(crate) fn read_rollbacks<'a>(check: &mut Check<'a>, facts: &'a Facts) -> bool {
    if namespaces_of_rollbacks(facts).is_empty() {
        return true;
    }
    read_built_in(check, SourceId::RolledBackDeployments, &facts.rolled_back_deployments)
        .is_some_and(|list| list.complete)
}

/// Why [`read`] fails, if it does.
pub(crate) fn read_failure(input: &GateInput<'_>) -> Option<String> {
    let mut check = Check::new(GateId::Workloads, input);
    if read(&mut check, input).is_some() { None } else { Some(check.finish_early().message) }
}

/// The workloads, if their pods and controllers were read.
pub(crate) fn all(facts: &Facts) -> Option<BTreeMap<Key<'_>, Workload<'_>>> {
    let (pods, replica_sets, stateful_sets) = (&facts.workload_pods, &facts.replica_sets, &facts.stateful_sets);
    let is_read = pods.is_complete() && replica_sets.is_complete() && stateful_sets.is_complete();
    let has_sizes = facts.rolled_back_deployments.is_complete() || namespaces_of_rollbacks(facts).is_empty();
    (is_read && has_sizes).then(|| group(pods.valid().collect(), facts))
}

/// Groups the pods by workload.
pub(crate) fn group<'a>(pods: Vec<&'a Pod>, facts: &'a Facts) -> BTreeMap<Key<'a>, Workload<'a>> {
    let mut workloads: BTreeMap<Key<'a>, Workload<'a>> = BTreeMap::new();
    let mut owners: BTreeMap<Key<'a>, Key<'a>> = BTreeMap::new();
    for (key, sets) in replica_sets_by_owner(facts) {
        for set in &sets {
            owners.insert((&set.metadata.namespace, "ReplicaSet", &set.metadata.name), key);
        }
        let create_failure = sets.iter().find_map(|set| set.failure.as_deref());
        workloads.insert(key, Workload { pods: Vec::new(), desired: Some(desired_by(&sets, facts)), create_failure });
    }
    for set in facts.stateful_sets.valid() {
        workloads.entry((&set.metadata.namespace, "StatefulSet", &set.metadata.name)).or_default().desired =
            Some(desired::unless_deleted(&set.metadata, set.replicas));
    }
    for pod in pods {
        if let Some(owner) = &pod.controller
            && is_replaced(pod)
        {
            let key: Key<'a> = (&pod.metadata.namespace, &owner.kind, &owner.name);
            workloads.entry(owners.get(&key).copied().unwrap_or(key)).or_default().pods.push(pod);
        }
    }
    workloads
}

/// The workloads with a pod on the target, or why they could not be read.
pub(crate) fn affected(input: &GateInput<'_>) -> Result<Vec<WorkloadStatus>, String> {
    let mut check = Check::new(GateId::Workloads, input);
    let workloads = match read_built_in(&mut check, SourceId::TargetPods, &input.facts.target_pods) {
        Some(pods) if pods.items.iter().any(|pod| is_affected(input, pod)) => read(&mut check, input),
        _ => None,
    };
    if check.is_blocking() {
        return Err(check.finish_early().message);
    }
    let other_runs = OtherRuns::from_input(input);
    let mut recorded = Vec::new();
    for (key, workload) in workloads.into_iter().flatten() {
        if workload.pods.iter().any(|pod| is_affected(input, pod)) {
            recorded.push(record(input, &other_runs, key, &workload));
        }
    }
    Ok(recorded)
}

fn is_affected(input: &GateInput<'_>, pod: &Pod) -> bool {
    is_replaced(pod) && pod.is_live() && pod.node_name.as_deref() == Some(input.target)
}

fn is_starting(input: &GateInput<'_>, pod: &Pod) -> bool {
    pod.is_live() && !pod.is_ready() && !is_failing(pod, input.now)
}

/// Whether the pod works, or is on the target and worked when the run started.
fn counts_as_ready(input: &GateInput<'_>, pod: &Pod) -> bool {
    let started = input.run.and_then(|run| run.started_at);
    is_working(pod, input.now) || (is_affected(input, pod) && has_worked(pod, started, input.now))
}

/// The state to which a workload must recover.
fn record(
    input: &GateInput<'_>,
    other_runs: &OtherRuns<'_>,
    (namespace, kind, name): Key<'_>,
    workload: &Workload<'_>,
) -> WorkloadStatus {
    // The replacements of other runs' pods count as Ready. Otherwise they would later stand in for this run's.
    let returning = workload
        .count(|pod| is_starting(input, pod) && !counts_as_ready(input, pod))
        .min(other_runs.members(&format!("{kind} {namespace}/{name}")));
    let (here, elsewhere): (Vec<&Pod>, Vec<&Pod>) = workload
        .pods
        .iter()
        .copied()
        .filter(|pod| pod.is_live() && !counts_as_ready(input, pod) && (returning == 0 || !is_starting(input, pod)))
        .partition(|pod| is_affected(input, pod));
    let unready = here.iter().chain(elsewhere.iter().take(MAX_UNREADY_ELSEWHERE));
    WorkloadStatus {
        kind: kind.to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        ready: workload.count(|pod| counts_as_ready(input, pod)) + returning,
        on_node: workload.count(|pod| is_affected(input, pod)),
        unready: unready.map(|pod| pod.metadata.uid.clone()).collect(),
        ..WorkloadStatus::default()
    }
}

/// Whether a pod is not Ready because of another run: it is on that run's node, or was created after this run's drain.
pub(super) fn is_of_other_run(input: &GateInput<'_>, other_runs: &OtherRuns<'_>, pod: &Pod) -> bool {
    let node = pod.node_name.as_deref().unwrap_or_default();
    // A ReplicaSet replaces a pod as soon as it terminates.
    let is_replaced = pod.is_finished() || (pod.is_terminating() && !pod.is_controlled_by("StatefulSet"));
    let committed = input.run.and_then(|run| run.committed_at);
    let is_new = committed.is_some() && pod.metadata.created > committed;
    !pod.is_ready() && !is_replaced && node != input.target && (is_new || other_runs.has(node))
}

/// Warns about each kind of device of which the node offers less than before its maintenance, and returns their names.
pub(crate) fn check_devices<'b>(check: &mut Check<'_>, node: &Node, before: &'b BTreeMap<String, i64>) -> Vec<&'b str> {
    let (name, mut lost) = (&node.metadata.name, Vec::new());
    for (device, before) in before {
        let now = node.devices.allocatable(device);
        if now < *before {
            let message =
                format!("node {name} offered {before} of {device} before its maintenance and offers {now} now");
            check.warn(Reason::DeviceMissing, message, device_evidence(node, device, *before));
            lost.push(device.as_str());
        }
    }
    lost
}

/// The evidence that a node offers too few of a device.
pub(crate) fn device_evidence(node: &Node, device: &str, expected: i64) -> Evidence {
    let (object, field) = (Subject::node(&node.metadata.name), format!("status.allocatable[{device}]"));
    Evidence::new(object, field, node.devices.allocatable(device).to_string(), format!(">= {expected}"))
}

/// Blocks for each recorded workload that has fewer Ready pods than before, unless it was scaled down. A lost device
/// only warns.
pub(super) fn check<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) {
    // Gate `nodes-ready` reports a failure to read the nodes.
    if let Some(run) = input.run
        && let Some(node) = input.facts.nodes.named(input.target)
    {
        check_devices(check, node, &run.devices_before);
    }
    let Some(run) = input.run.filter(|run| !run.workloads.is_empty()) else { return };
    let Some(mut workloads) = read(check, input) else { return };
    let other_runs = OtherRuns::from_input(input);
    for recorded in &run.workloads {
        let workload = workloads.remove(&recorded.key()).unwrap_or_default();
        let ready = workload.count(|pod| has_recovered(input, pod));
        let Some(expected) = unmet_count(input, &other_runs, recorded, &workload, ready) else { continue };
        let message = describe(input, recorded, &workload, ready, expected);
        let evidence = Evidence::new(recorded.subject(), "Ready pods", ready.to_string(), format!(">= {expected}"));
        // A node that was cordoned before the run stays cordoned, so a pod that needs it cannot come back.
        if run.was_unschedulable && ready + workload.count(|pod| pod.unschedulable().is_some()) >= expected {
            check.warn(Reason::WorkloadNotRecovered, message, evidence);
        } else {
            check.block(Reason::WorkloadNotRecovered, message, evidence);
        }
    }
}

/// Whether a pod counts toward the recovery of its workload. An exit on the node before its return is no crash.
pub(crate) fn has_recovered(input: &GateInput<'_>, pod: &Pod) -> bool {
    crate::mutant!(TrustsOneReady => return pod.is_ready());
    let is_on_target = pod.node_name.as_deref() == Some(input.target);
    let returned = input.run.and_then(|run| run.returned_at);
    let was_stopped = is_on_target && Crash::latest_in(pod).is_some_and(|crash| Some(crash.at) <= returned);
    is_stable(pod, input.now) || (was_stopped && pod.is_ready())
}

/// The Ready pods that a workload must have, if `ready` are too few.
fn unmet_count(
    input: &GateInput<'_>,
    other_runs: &OtherRuns<'_>,
    recorded: &WorkloadStatus,
    workload: &Workload<'_>,
    ready: i64,
) -> Option<i64> {
    let desired = workload.wanted(&recorded.kind).unwrap_or(recorded.ready);
    // A pod that was unready at the cordon does not stand in for an evicted one.
    let healed = workload.count(|pod| has_recovered(input, pod) && recorded.unready.contains(&pod.metadata.uid));
    let expected = desired.min(recorded.ready.saturating_add(healed));
    let theirs =
        workload.count(|pod| is_of_other_run(input, other_runs, pod)).min(other_runs.members(&recorded.to_string()));
    (ready + theirs < expected).then_some(expected)
}

fn describe(
    input: &GateInput<'_>,
    recorded: &WorkloadStatus,
    workload: &Workload<'_>,
    ready: i64,
    expected: i64,
) -> String {
    let cause = workload.shortfall_cause(|pod| has_recovered(input, pod));
    format!("{recorded} has not recovered ({ready}/{expected} Ready): {cause}")
}

/// A workload that is not known to have recovered.
#[derive(Default)]
pub(crate) struct Shortfall {
    /// `Kind namespace/name`
    pub object: String,
    pub message: String,
    /// The pods that have recovered.
    pub ready: i64,
    /// A digest that changes with the counts, the failing pod and its obstacle. Empty if those are unknown.
    pub state: String,
    /// Whether its pods could be read.
    pub is_known: bool,
    /// Neither an exemption nor the gate's policy excuses it.
    pub is_required: bool,
    /// The software on which it fails, if it has begun to do so after the run.
    pub software: Option<Software>,
    /// The node with that software.
    pub node: String,
}

impl Shortfall {
    fn new(input: &GateInput<'_>, recorded: &WorkloadStatus, message: String, is_known: bool) -> Self {
        let (object, mut check) = (recorded.subject(), Check::new(GateId::Workloads, input));
        check.block(Reason::WorkloadNotRecovered, &message, Evidence::new(&object, "recovered", "false", "true"));
        let is_required = check.is_blocking() && super::GATE.policy(input.settings) == Policy::Require;
        Self { object: object.into(), message, is_known, is_required, ..Self::default() }
    }

    /// One that keeps its entry in `status.unrecovered` as it is.
    pub(crate) fn of_entry(entry: &Regression) -> Self {
        Self { object: entry.object.clone(), ..Self::default() }
    }

    /// Its entry in `status.unrecovered`.
    pub(crate) fn entry(&self) -> Regression {
        Regression {
            gate: GateId::Workloads.as_str().to_owned(),
            reason: Reason::WorkloadNotRecovered.as_str().to_owned(),
            object: self.object.clone(),
            message: self.message.clone(),
            needs: Remediation::default_for(Reason::WorkloadNotRecovered).needs,
            unknown: !self.is_known,
            state: self.state.clone(),
            software: self.software.clone(),
            node: self.node.clone(),
            remedy: None,
        }
    }
}

/// A workload that fails with this pod on the newer software of its node.
pub(crate) fn on_newer_software(input: &GateInput<'_>, recorded: &WorkloadStatus, pod: &Pod, node: &Node) -> Shortfall {
    let (host, cause) = (&node.metadata.name, working::describe(pod));
    let message = format!("{recorded} fails on the newer software of {host}: pod {}: {cause}", pod.metadata.name);
    Shortfall { software: Some(node.software()), node: host.clone(), ..Shortfall::new(input, recorded, message, true) }
}

/// The workloads that a run has taken pods from and that are not back, for a run that does not settle.
pub(crate) fn left_down(input: &GateInput<'_>) -> Vec<Shortfall> {
    let Some(run) = input.run.filter(|run| !run.workloads.is_empty()) else { return Vec::new() };
    let expected = run.workloads.iter().filter(|recorded| recorded.ready > 0);
    let Some(mut workloads) = read(&mut Check::new(GateId::Workloads, input), input) else {
        return expected.map(|recorded| unreadable(input, recorded)).collect();
    };
    let other_runs = OtherRuns::from_input(input);
    let found = expected.filter_map(|recorded| {
        let workload = workloads.remove(&recorded.key()).unwrap_or_default();
        let ready = workload.count(|pod| has_recovered(input, pod));
        let expected = unmet_count(input, &other_runs, recorded, &workload, ready)?;
        if is_untouched(input.target, run, recorded, &workload) {
            return None;
        }

        let pod = workload.failing_pod(|pod| has_recovered(input, pod));
        let cause = pod.map_or_default(|pod| format!("{} {}", pod.metadata.name, obstacle(pod)));
        let state = format!("{:x}", hash(&format!("{ready}/{expected} {} {cause}", workload.create_failure.is_some())));
        Some(Shortfall {
            ready,
            state,
            ..Shortfall::new(input, recorded, describe(input, recorded, &workload, ready, expected), true)
        })
    });
    found.collect()
}

fn unreadable(input: &GateInput<'_>, recorded: &WorkloadStatus) -> Shortfall {
    let message = format!("{recorded} may not have recovered: its pods or controllers cannot be read");
    Shortfall::new(input, recorded, message, false)
}

/// What keeps a pod from starting. The states that alternate during the kubelet's retries count as one.
fn obstacle(pod: &Pod) -> String {
    let diagnosis = pod.diagnosis.as_deref();
    match diagnosis.and_then(|diagnosis| diagnosis.waiting.as_ref()).map(|cause| cause.reason.as_str()) {
        _ if pod.is_terminating() => pod.not_ready_reason(),
        Some(reason) if Cause::is_about_image(reason) => "its image".to_owned(),
        Some("CrashLoopBackOff" | "RunContainerError") => String::new(),
        None if diagnosis.is_some_and(|diagnosis| diagnosis.exit.is_some()) => String::new(),
        _ => pod.not_ready_reason(),
    }
}

/// The workloads of a run with a new pod that has only just become Ready, and may still crash for the first time.
pub(crate) fn just_replaced(input: &GateInput<'_>) -> Vec<String> {
    let Some(run) = input.run.filter(|run| !run.workloads.is_empty()) else { return Vec::new() };
    let workloads = read(&mut Check::new(GateId::Workloads, input), input).unwrap_or_default();
    let since = after(input.now, -STABLE_SECONDS.min(input.settings.run.settle_for_seconds));
    let mut replaced = Vec::new();
    for recorded in &run.workloads {
        let Some(workload) = workloads.get(&recorded.key()) else { continue };
        let mut new_pods = workload.pods.iter().filter(|pod| pod.metadata.created >= run.started_at);
        if new_pods.any(|pod| pod.is_ready() && readiness_changed(pod) > Some(since)) {
            replaced.push(recorded.to_string());
        }
    }
    replaced
}

/// Whether the node has not gone down, and still has all the pods of the workload that it had.
fn is_untouched(node: &str, run: &RunContext, recorded: &WorkloadStatus, workload: &Workload<'_>) -> bool {
    let stayed = workload
        .count(|pod| pod.is_live() && pod.node_name.as_deref() == Some(node) && pod.metadata.created < run.started_at);
    run.committed_at.or(run.returned_at).is_none() && (1..=stayed).contains(&recorded.on_node)
}

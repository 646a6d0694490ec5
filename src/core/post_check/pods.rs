//! Check `pods`: the workloads and the pods without a controller have survived the boots.
//!
//! A workload blocks if it worked before a boot and does not now, according to a record or to the times of its pods. One
//! that was failing regardless of the boot is only named, and any other that lacks Ready pods warns.
//! DaemonSets and static pods have their own checks.

use std::collections::BTreeMap;

use super::boot::BootTimes;
use super::containers::PodStatuses;
use super::onset::{self, Onset};
use super::{PassResult, PostCheckInput, SHOWN, Sample, checks, host_data, record};
use crate::api::{Evidence, Reason, SourceId, Status, Subject, WorkingPods};
use crate::facts::working::{is_in_crash_loop, is_known_to_work, is_working};
use crate::facts::{Facts, Node, Pod};
use crate::gates::other_pods::is_small_cluster;
use crate::gates::reading::require_readable;
use crate::gates::recovery::{self, Key, Workload};
use crate::gates::{Check, GateInput, Problem};
use crate::text::{count, list};

/// What is known of the time before the boots.
struct Before<'a> {
    boots: BootTimes<'a>,
    statuses: PodStatuses<'a>,
    record: Option<WorkingPods>,
    /// The workloads that were in a crash loop at the shutdown.
    crashing: WorkingPods,
}

impl<'a> Before<'a> {
    fn from_input(input: &GateInput<'a>) -> Self {
        let (facts, settings) = (input.facts, input.settings);
        Self {
            boots: BootTimes::from_facts(facts),
            statuses: PodStatuses::from_facts(facts, settings),
            record: record::before_boot(facts, settings),
            crashing: facts.unverified_shutdown(settings).map_or_default(|one| one.crashing),
        }
    }

    /// Whether the pod works in the current boot of its node.
    fn works(&self, pod: &Pod, input: &GateInput<'_>) -> bool {
        is_working(pod, input.now) && !self.statuses.is_outdated(pod)
    }

    fn is_failing(&self, pod: &Pod, input: &GateInput<'_>) -> bool {
        pod.is_live() && !self.works(pod, input)
    }

    /// The checked node whose boot has broken the pod, or has rejected it so that one of the `failing` pods replaced it.
    fn broken_by<'n>(&self, pod: &Pod, failing: &[&Pod], input: &GateInput<'n>) -> Option<&'n Node> {
        let node = node_of(pod, input.facts).filter(|node| !node.is_ignored(input.settings))?;
        if self.is_failing(pod, input) && self.has_failed_at_boot(pod, node, input) {
            return Some(node);
        }
        let was_lost = failing.iter().any(|successor| onset::was_lost_at(&self.boots, node, pod, successor));
        was_lost.then_some(node)
    }

    fn has_failed_at_boot(&self, pod: &Pod, node: &Node, input: &GateInput<'_>) -> bool {
        self.statuses.is_outdated(pod)
            || onset::at(&self.boots, node, pod, input.now) == Onset::AtBoot
            || onset::has_not_started_since(input.facts, &self.boots, node, pod)
    }
}

pub(super) fn pods<'a>(check: &mut Check<'a>, request: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    if checks::checked_nodes(check, input).is_none() {
        return String::new().into();
    }
    if !is_small_cluster(input.facts, input.settings) {
        return PassResult::skipped(
            "pods were not checked, because the cluster has more nodes than capacity_max_nodes",
        );
    }
    require_readable(check, SourceId::WorkloadDeployments, &input.facts.workload_deployments);
    let read = if request.is_dump { read_dump(check, input) } else { recovery::read(check, input) };
    let Some(workloads) = read else { return String::new().into() };

    host_data::check(check, input);

    let before = Before::from_input(input);
    let mut excused = Vec::new();
    for (object, workload) in with_bare_pods(workloads, input.facts) {
        if is_excused(check, input, &before, &Subject::verbatim(&object), &workload) {
            excused.push(object);
        }
    }

    let has_controllers = input.facts.replica_sets.known().is_some() && input.facts.stateful_sets.known().is_some();
    let note =
        if has_controllers { "" } else { "; only existing pods were checked, because the dump lacks controllers" };
    match excused.len() {
        0 => format!("no workload lacks Ready pods{note}"),
        failing => {
            let (failing, names) = (count(failing, "workload"), list(&excused, SHOWN));
            format!("no boot is known to have broken a workload ({failing} failing for other reasons: {names}){note}")
        }
    }
    .into()
}

/// Counts the pods of all workloads for a record. `None` if they could not be read, as in a large cluster.
pub(super) fn sample<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<Sample> {
    let workloads = recovery::read(check, input)?;
    if !is_small_cluster(input.facts, input.settings) {
        return None;
    }
    let (mut working, mut crashing) = (Vec::new(), Vec::new());
    for (object, workload) in with_bare_pods(workloads, input.facts) {
        match workload.count(|pod| is_known_to_work(pod, input.now)) {
            0 if workload.count(|pod| is_working(pod, input.now)) > 0 => {}
            0 => crashing.push((object, workload.count(|pod| is_in_crash_loop(pod, input.now)))),
            pods => working.push((object, pods.min(workload.desired.unwrap_or(pods)))),
        }
    }
    Some(Sample { working: WorkingPods::new(working), crashing: WorkingPods::new(crashing) })
}

/// Names the workloads, and adds each long-running pod without a controller as one.
pub(crate) fn with_bare_pods<'a>(
    workloads: BTreeMap<Key<'a>, Workload<'a>>,
    facts: &'a Facts,
) -> impl Iterator<Item = (String, Workload<'a>)> {
    let controlled = workloads
        .into_iter()
        .map(|((namespace, kind, name), workload)| (format!("{kind} {namespace}/{name}"), workload));

    let bare =
        facts.workload_pods.valid().filter(|pod| is_bare(pod) && (!pod.is_finished() || onset::is_rejected(pod)));
    controlled.chain(bare.map(|pod| {
        let workload = Workload { pods: vec![pod], desired: Some(1), create_failure: None };
        (format!("Pod {}", pod.metadata.full_name()), workload)
    }))
}

/// Whether the pod is meant to keep running, and has no controller.
fn is_bare(pod: &Pod) -> bool {
    pod.controller.is_none() && !pod.mirror && pod.restarts_always && !pod.is_terminating()
}

/// Reads the workloads of a dump, which need not have their controllers or all pods.
fn read_dump<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<BTreeMap<Key<'a>, Workload<'a>>> {
    let Facts { workload_pods: pods, replica_sets, stateful_sets, .. } = input.facts;
    require_readable(check, SourceId::WorkloadPods, pods);
    require_readable(check, SourceId::ReplicaSets, replica_sets);
    require_readable(check, SourceId::StatefulSets, stateful_sets);
    if pods.known().is_none() {
        let evidence = Evidence::new(SourceId::WorkloadPods, "read", "incomplete", "a list");
        check.warn(Reason::NotAsked, "pods were not checked, because the dump does not have all of them", evidence);
        return None;
    }
    if !recovery::read_rollbacks(check, input.facts) {
        return None;
    }
    Some(recovery::group(pods.valid().collect(), input.facts))
}

/// Reports a workload that lacks Ready pods. Returns true instead if that is not due to the boot of a checked node.
fn is_excused(
    check: &mut Check<'_>,
    input: &GateInput<'_>,
    before: &Before<'_>,
    object: &Subject,
    workload: &Workload<'_>,
) -> bool {
    let (facts, boots, statuses) = (input.facts, &before.boots, &before.statuses);
    let works = |pod: &Pod| before.works(pod, input);
    let (ready, desired) = (workload.count(works), workload.desired.unwrap_or_else(|| workload.count(Pod::is_live)));
    if ready >= desired {
        return false;
    }
    if before.crashing.of(object) > 0 {
        return true;
    }
    let evidence = Evidence::new(object, "Ready pods", ready.to_string(), format!(">= {desired}"));

    let worked = before.record.as_ref().map_or(0, |record| record.of(object)).min(desired);
    if ready + workload.count(|pod| before.is_failing(pod, input) && is_unchecked(pod, input)) < worked {
        let cause = cause(workload, statuses, works);
        let message =
            format!("{object} worked before the boot or shutdown and does not now ({ready}/{desired} Ready): {cause}");
        check.push(Problem::new(checks::severity(input), Reason::WorkloadNotRecovered, message, evidence));
        return false;
    }

    let failing = workload.pods.iter().copied().filter(|pod| before.is_failing(pod, input));
    let (old, new): (Vec<&Pod>, Vec<&Pod>) =
        failing.partition(|pod| is_unchecked(pod, input) || onset::is_unrelated(facts, boots, pod, input.now));
    if usize::try_from(desired - ready).is_ok_and(|missing| missing <= old.len()) {
        return true;
    }

    let cause = match new.as_slice() {
        [] => cause(workload, statuses, works),
        _ => cause(&Workload { pods: new.clone(), ..*workload }, statuses, works),
    };
    let is_superseded = |node: &Node| onset::is_superseded(facts, boots, input.settings, node, input.now);
    let booted = workload.pods.iter().filter_map(|pod| before.broken_by(pod, &new, input));
    let (status, message) = match booted.min_by_key(|node| is_superseded(node)) {
        Some(node) => {
            let status = if is_superseded(node) { Status::Warn } else { checks::severity(input) };
            let node = &node.metadata.name;
            (status, format!("{object} has not recovered from the boot of {node} ({ready}/{desired} Ready): {cause}"))
        }
        None => {
            let since = match &before.record {
                None => format!("{} without a record of the service", onset::UNKNOWN),
                Some(_) if worked == 0 => "it was not seen working before the boot or shutdown either".to_owned(),
                Some(_) => onset::UNKNOWN.to_owned(),
            };
            (Status::Warn, format!("{object} lacks pods ({ready}/{desired} Ready): {cause}; {since}"))
        }
    };
    check.push(Problem::new(status, Reason::WorkloadNotRecovered, message, evidence));
    false
}

fn node_of<'a>(pod: &Pod, facts: &'a Facts) -> Option<&'a Node> {
    facts.nodes.named(pod.node_name.as_deref()?)
}

/// Whether the pod is on a node that this post-check leaves out.
fn is_unchecked(pod: &Pod, input: &GateInput<'_>) -> bool {
    node_of(pod, input.facts).is_some_and(|node| node.is_ignored(input.settings))
}

fn cause(workload: &Workload<'_>, statuses: &PodStatuses<'_>, works: impl Fn(&Pod) -> bool) -> String {
    let doubt = workload.pods.iter().find_map(|pod| statuses.doubt_about(pod));
    doubt.unwrap_or_else(|| workload.shortfall_cause(works))
}

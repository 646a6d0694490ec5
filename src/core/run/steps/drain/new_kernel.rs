//! Verifies the replacements that run on other software than this node, before it reboots.
//!
//! A bad kernel or runtime can show only as an application that crashes. Without this wait, the application would lose its last
//! working node before anything had noticed. The wait precedes the eviction of the pinned pods, so it costs them no downtime.
//!
//! If a workload worked at the cordon, and its replacement is on a node with another kernel, kubelet, container runtime
//! or architecture, the drain waits until that pod has been Ready for 30 seconds, or for `settle_for_seconds` if that
//! is shorter. Pinned pods keep running meanwhile. `status.drain.kernelWait` and the result have the added time.
//!
//! The wait ends after ten minutes, or half the drain's timeout if that is shorter, so an application has that long to
//! reach a slow database. A replacement that still crashes then ends the run as ReplacementCrashed, and only then
//! alerts. The drain waits only 20 seconds for a pod to be scheduled, and two minutes for one that is Pending. It does
//! not wait for a pod that lacks its image or a Secret, or while another workload of its namespace cannot be scheduled.
//!
//! A node runs *newer software* if its kubelet or its runtime is newer, or its kernel is newer and has the same flavor
//! and architecture. maint blames an update only then.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::api::v1alpha1::{Difference, KernelWait, WorkloadStatus};
use crate::api::{Phase, Time, after};
use crate::facts::working::{self, Crash, Fault, STABLE_SECONDS};
use crate::facts::{Facts, Node, Pod, PodPhase, Source as _};
use crate::gates::recovery::{self, Key, Workload};
use crate::mutant;
use crate::run::state::Run;
use crate::run::steps::failing;
use crate::text::duration;

/// How long the drain waits for a controller to create a replacement, and for the scheduler to place it.
const PLACEMENT_SECONDS: i64 = 20;
/// How long it waits for the containers of a replacement to start. A volume or an image can take longer, on any kernel.
const PENDING_SECONDS: i64 = 120;
/// How long it waits in all, unless that is more than half of the drain's time.
const MAX_WAIT_SECONDS: i64 = 600;

/// What the replacements mean for the drain. The worst comes last.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// Each is stable, or says nothing about the kernel.
    Proceed,
    /// The drain waits, for this reason.
    Wait(String),
    /// The pods or their controllers were not read for this step.
    NeedsFacts,
    /// One keeps crashing, as this sentence says.
    Crashes(String),
}

/// Judges the replacements, and stores for how long the drain has waited for them.
pub fn verify(run: &mut Run<'_>) -> Verdict {
    mutant!(TrustsNewKernel => return Verdict::Proceed);
    let now = run.input.now;
    let stored = run.status.drain.as_ref().and_then(|drain| drain.kernel_wait.clone()).unwrap_or_default();
    let since = stored.since.as_ref().and_then(Time::instant).filter(|since| *since <= now);
    let waited = since.map_or(0, |since| now.duration_since(since).as_secs());

    // Each late wave asks again, and the limits are for all of them together.
    let verdict = judge(run, stored.seconds.saturating_add(waited));
    let wait = match (&verdict, since) {
        (Verdict::Wait(why), None) => {
            run.note(format!("waiting for the replacements on other software: {why}"));
            KernelWait { since: Some(Time::from(now)), ..stored }
        }
        (Verdict::Proceed, Some(_)) => {
            run.note(format!("waited {} for the replacements on other software", duration(waited)));
            KernelWait { since: None, seconds: stored.seconds.saturating_add(waited) }
        }
        // Its presence makes the next steps read the replacements.
        (Verdict::NeedsFacts, _) => stored,
        _ => return verdict,
    };

    if let Some(drain) = &mut run.status.drain {
        drain.kernel_wait = Some(wait);
    }
    verdict
}

fn judge(run: &Run<'_>, waited: i64) -> Verdict {
    let facts = run.input.facts;
    let worked: Vec<&WorkloadStatus> = run.status.workloads.iter().filter(|workload| workload.ready > 0).collect();
    if worked.is_empty() || !facts.nodes.valid().any(|node| difference(run, node).is_some()) {
        return Verdict::Proceed;
    }

    let listed_at = facts.workload_pods.at();
    let is_current = facts.workload_pods.is_current(run.input.now, Pod::SPEC.max_age_seconds);
    let (Some(workloads), Some(listed_at)) = (recovery::all(facts), listed_at) else { return Verdict::NeedsFacts };
    if !is_current {
        return Verdict::NeedsFacts;
    }

    let check = Check { run, worked, workloads, listed_at, waited };
    check.worked.iter().map(|recorded| check.of_workload(recorded)).max().unwrap_or(Verdict::Proceed)
}

/// How another node differs from this one, on which the workloads have worked.
fn difference(run: &Run<'_>, node: &Node) -> Option<Difference> {
    if node.metadata.name == run.node_name() {
        return None;
    }
    node.software().difference_from(&run.status.software_before())
}

/// Whether the drain is still waiting to see if this pod stops crashing.
pub fn is_on_trial(run: &Run<'_>, pod: &Pod) -> bool {
    let wait = run.status.drain.as_ref().and_then(|drain| drain.kernel_wait.as_ref());
    let node = pod.node_name.as_deref().and_then(|name| run.input.facts.nodes.named(name));
    run.status.phase == Phase::Draining
        && wait.is_some_and(|wait| wait.since.is_some())
        && node.is_some_and(|node| difference(run, node).is_some())
}

/// The workloads of the run at one time.
struct Check<'r, 'a> {
    run: &'r Run<'a>,
    /// Those that worked at the cordon.
    worked: Vec<&'r WorkloadStatus>,
    workloads: BTreeMap<Key<'a>, Workload<'a>>,
    /// When the pods were listed. A pod may have crashed since.
    listed_at: Timestamp,
    /// The seconds for which the drain has waited so far.
    waited: i64,
}

impl<'a> Check<'_, 'a> {
    fn of_workload(&self, recorded: &WorkloadStatus) -> Verdict {
        if self.waited < PLACEMENT_SECONDS && self.lacks_replacement(recorded) {
            return Verdict::Wait(format!("{recorded} has no scheduled replacement yet"));
        }

        // maint's own pod can leave last, when the others are down already.
        let namespace = &self.run.input.settings.namespace;
        let pods = self.pods(recorded).into_iter().filter(|pod| self.is_new(pod) && !pod.is_own(namespace));
        pods.map(|pod| self.of_pod(recorded, pod)).max().unwrap_or(Verdict::Proceed)
    }

    fn of_pod(&self, recorded: &WorkloadStatus, pod: &Pod) -> Verdict {
        let (run, now) = (self.run, self.listed_at);
        let node = pod.node_name.as_deref().and_then(|name| run.input.facts.nodes.named(name));
        let Some(node) = node else { return Verdict::Proceed };
        if self.is_proven(pod) {
            return Verdict::Proceed;
        }
        let Some(Difference { part, own, other, .. }) = difference(run, node) else { return Verdict::Proceed };

        let others = self.needed_pods(recorded);
        let age = pod.arrived().map_or(0, |arrived| now.duration_since(arrived).as_secs());
        let has_crashed = Crash::latest_in(pod).is_some() && !working::is_stable(pod, now);
        let fault = Fault::find(pod, now);

        // What it lacks may be a pod that waits for this node, its image or a Secret. Waiting would change none of them, and
        // would keep that pod down for longer.
        let may_need_node = others.iter().any(|other| other.unschedulable().is_some());
        let cannot_start = match fault {
            Some(fault) => fault != Fault::Crash,
            None => pod.phase == PodPhase::Pending && !has_crashed && age >= PENDING_SECONDS,
        };
        if cannot_start || may_need_node {
            return Verdict::Proceed;
        }

        // Nothing shows that a database without a probe is still starting, so only the limit ends the wait for a crash.
        let (name, target) = (&node.metadata.name, run.node_name());
        if self.waited < self.limit() {
            Verdict::Wait(format!("{recorded} is not stable yet on {name}, which has {part} {own}"))
        } else if (has_crashed || fault.is_some()) && failing::all_returned_at(run, others).is_some() {
            Verdict::Crashes(format!(
                "{recorded} keeps crashing on {name} with {part} {own}; it worked on {target} with {part} {other}"
            ))
        } else {
            Verdict::Proceed
        }
    }

    fn limit(&self) -> i64 {
        MAX_WAIT_SECONDS.min(self.run.status.limits.as_ref().map_or(0, |limits| limits.drain_seconds) / 2)
    }

    /// The live pods of a workload. The list can be older than that of the node's pods, and still have one that has left.
    fn pods(&self, recorded: &WorkloadStatus) -> Vec<&'a Pod> {
        let (facts, target) = (self.run.input.facts, Some(self.run.node_name()));
        let mut pods = recovery::live_pods(recorded, facts);
        pods.retain(|pod| pod.node_name.as_deref() != target || is_still_here(pod, facts));
        pods
    }

    fn is_new(&self, pod: &Pod) -> bool {
        pod.metadata.created >= self.run.status.started_at()
    }

    /// Whether a controller or the scheduler has yet to respond to an eviction.
    fn lacks_replacement(&self, recorded: &WorkloadStatus) -> bool {
        let mut workloads = self.workloads.iter();
        let desired = workloads.find(|(key, _)| **key == recorded.key()).and_then(|(_, workload)| workload.desired);

        let pods = self.pods(recorded);
        let decided = pods.iter().map(|pod| i64::from(pod.node_name.is_some() || pod.unschedulable().is_some()));
        desired.is_some_and(|desired| decided.sum::<i64>() < desired.min(recorded.ready))
    }

    /// Whether a pod has been Ready for longer than one that crashes at its start would be.
    fn is_proven(&self, pod: &Pod) -> bool {
        let seconds = STABLE_SECONDS.min(self.run.settings().settle_for_seconds);
        working::is_stable(pod, self.listed_at)
            && working::readiness_changed(pod) <= Some(after(self.listed_at, -seconds))
    }

    /// The pods whose absence can explain a crash of this workload: those of its namespace that the drain has taken down.
    fn needed_pods(&self, own: &WorkloadStatus) -> Vec<&'a Pod> {
        let mut needed = Vec::new();
        for other in self.worked.iter().filter(|other| other.namespace == own.namespace && other.key() != own.key()) {
            let mut pods = self.pods(other);
            if pods.iter().any(|pod| pod.is_ready()) {
                // It serves again, whatever becomes of its further replicas.
                pods.retain(|pod| pod.is_ready() && self.is_new(pod) && Crash::latest_in(pod).is_none());
            }
            needed.extend(pods);
        }
        needed
    }
}

/// Whether the list of the node's pods has this one, and shows it as live.
fn is_still_here(pod: &Pod, facts: &Facts) -> bool {
    facts.target_pods.valid().any(|here| here.metadata.uid == pod.metadata.uid && here.is_live())
}

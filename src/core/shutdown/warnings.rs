//! What a user should know before confirming a shutdown. The cost of deleting a pod comes from the drain's checks.

mod access;
mod losses;
mod receivers;

use std::collections::BTreeSet;

use super::plan::{Plan, keeps_running};
use super::record;
use super::remaining::Remaining;
use crate::api::{HostRecords, Policy, names};
use crate::config::Settings;
use crate::facts::{Facts, Node, Observation, Pod, cnpg};
use crate::gates::host::GATE as HOST_GATE;
use crate::text::{duration, list};

/// A sentence, which may list objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    before: String,
    names: Vec<String>,
    after: String,
    /// What the text has in place of the sentence. JSON always has the sentence.
    summary: Option<Summary>,
}

/// A list, which the text joins with its neighbors of the same heading. It is left out if it is empty.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Summary {
    heading: &'static str,
    names: BTreeSet<String>,
}

impl Warning {
    /// The most names that the text of a plan has in one warning.
    const MAX_NAMES: usize = 10;

    /// A sentence without a list.
    pub const fn new(sentence: String) -> Self {
        Self { before: sentence, names: Vec::new(), after: String::new(), summary: None }
    }

    pub(super) fn of_remaining(remaining: &Remaining) -> Self {
        let data = if remaining.holds_data { ", and holds data" } else { "" };
        Self::new(format!("not stopped{data}: {remaining}"))
    }

    /// `None` without a name. Each one is listed once, in the given order.
    fn listing(before: &str, names: impl IntoIterator<Item = String>, after: &str) -> Option<Self> {
        let mut seen = BTreeSet::new();
        let names: Vec<String> = names.into_iter().filter(|name| seen.insert(name.clone())).collect();
        (!names.is_empty()).then(|| Self { before: before.to_owned(), names, after: after.to_owned(), summary: None })
    }

    fn summarized(self, heading: &'static str, names: impl IntoIterator<Item = String>) -> Self {
        Self { summary: Some(Summary { heading, names: names.into_iter().collect() }), ..self }
    }

    fn heading(&self) -> Option<&'static str> {
        self.summary.as_ref().map(|summary| summary.heading)
    }

    /// The warnings as lines for a user to read.
    pub fn lines(warnings: &[Self]) -> Vec<String> {
        let mut lines = Vec::new();

        for group in warnings.chunk_by(|first, second| first.heading() == second.heading()) {
            let names: BTreeSet<&String> = group
                .iter()
                .filter_map(|warning| warning.summary.as_ref())
                .flat_map(|summary| &summary.names)
                .collect();
            match group.first().and_then(Self::heading) {
                None => lines.extend(group.iter().map(|warning| warning.text(Self::MAX_NAMES))),
                Some(_) if names.is_empty() => {}
                Some(heading) => lines.push(format!("{heading}: {}", list(names, Self::MAX_NAMES))),
            }
        }
        lines
    }

    /// The sentence with at most `limit` names.
    fn text(&self, limit: usize) -> String {
        format!("{}{}{}", self.before, list(&self.names, limit), self.after)
    }
}

/// The sentence with all names.
impl std::fmt::Display for Warning {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text(usize::MAX))
    }
}

impl serde::Serialize for Warning {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// `namespace/name` of the pod's workload.
pub(super) fn name_of(pod: &Pod) -> String {
    let workload = pod.workload_name();
    format!("{}/{}", pod.metadata.namespace, workload.as_ref().map_or(&pod.metadata.name, |workload| &workload.name))
}

/// The nodes that are not Ready, unless they are ignored or an active shutdown awaits them.
fn of_down_nodes(facts: &Facts, settings: &Settings) -> Option<Warning> {
    let stored = facts.shutdown(settings);
    let down = facts.nodes.valid().filter(|node| !node.is_ready() && !node.is_ignored(settings));
    let names = down.map(|node| node.metadata.name.clone());
    let names = names.filter(|name| !stored.active().is_some_and(|shutdown| shutdown.awaits(name)));
    Warning::listing("not Ready, and so not waited for after the power-on: ", names, "")
}

/// The pending pods of an active shutdown that replace no recorded pod.
fn of_unrecorded_pods(plan: &Plan<'_>, facts: &Facts, settings: &Settings) -> Option<Warning> {
    if !facts.is_shut_down(settings) {
        return None;
    }

    let record = facts.stopped_pods(settings).map_or_default(|record| record.pods);
    let pending = facts.target_pods.valid().filter(|pod| pod.node_name.is_none() && record::is_recordable(pod));
    let pods = pending
        .filter(|pod| keeps_running(pod, &plan.spared, settings).is_none())
        .filter(|pod| !record.iter().any(|stopped| stopped.is_succeeded_by(pod)));
    let before = "the active shutdown has recorded no node for these, so they can start on any, also away from their host paths: ";
    Warning::listing(before, pods.map(name_of), "")
}

/// Without a service, nothing starts by itself, and the result says that.
fn of_unexamined_hosts(stopped: &[&Pod], facts: &Facts, settings: &Settings) -> Option<Warning> {
    facts.config_map(settings, names::STATE_CONFIG_MAP)?;
    let hosts = facts.host_records(settings);

    // A repeated command finds the pods of the first one only in its record.
    let record = if facts.is_shut_down(settings) { facts.stopped_pods(settings) } else { None };
    let earlier = record.iter().flat_map(|record| &record.pods).filter(|pod| !pod.host_paths.is_empty());
    let running = stopped.iter().filter(|pod| !record::host_paths(pod, facts).is_empty());
    let names = running.filter_map(|pod| pod.node_name.as_ref()).chain(earlier.map(|pod| &pod.node));

    let nodes = names.filter_map(|name| facts.nodes.named(name)).filter(|node| !is_examined(node, &hosts, settings));
    Warning::listing(
        "a pod would start even if its disk is missing after the power-on, because these hosts are not examined or gate host only \
         warns: ",
        nodes.map(|node| node.metadata.name.clone()),
        "",
    )
}

/// Whether gate `host` is required, and the examination of this host has worked or may still work.
fn is_examined(node: &Node, hosts: &HostRecords, settings: &Settings) -> bool {
    if HOST_GATE.policy(settings) != Policy::Require {
        return false;
    }
    let Some(host) = hosts.of(node) else { return false };
    host.status.before.is_some() || (host.status.skipped.is_empty() && host.status.error.is_empty())
}

/// The other waves and the volumes need their time too, so a database may take half.
fn of_deadline(facts: &Facts, seconds: i64) -> Option<Warning> {
    let slow = facts.cnpg_clusters.valid().filter(|cluster| cluster.smart_shutdown_seconds > seconds / 2);
    Warning::listing(
        "with an open connection, a database may not stop within the deadline; lower spec.smartShutdownTimeout of ",
        slow.map(|cluster| cluster.metadata.full_name()),
        "",
    )
}

fn of_databases(stopped: &[&Pod], facts: &Facts) -> impl Iterator<Item = Warning> {
    let longest =
        facts.cnpg_clusters.valid().map(|cluster| cluster.smart_shutdown_seconds).max().filter(|seconds| *seconds > 0);
    let connections = longest.map(|seconds| {
        format!("a connection from outside or from a spared pod keeps PostgreSQL up for up to {}", duration(seconds))
    });

    let operators = facts.target_pods.valid().filter(|pod| cnpg::is_operator(&pod.metadata));
    let mut running = operators.filter(|pod| pod.node_name.is_some() && !pod.is_finished());
    let operator = running.find(|pod| !is_among(pod, stopped)).map(|pod| {
        format!(
            "CloudNativePG's operator keeps running in namespace {}, and may start a failover",
            pod.metadata.namespace
        )
    });
    connections.into_iter().chain(operator).map(Warning::new)
}

fn is_among(pod: &Pod, pods: &[&Pod]) -> bool {
    pods.iter().any(|other| std::ptr::eq(*other, pod))
}

/// maint does not read CronJobs, but their finished Jobs show what the next ones will be.
fn of_finished_jobs(plan: &Plan<'_>, facts: &Facts) -> Option<Warning> {
    let stopped = facts.jobs.valid().filter(|job| !plan.spared.namespaces.contains_key(&job.metadata.namespace));
    let bound = stopped.filter(|job| job.node_name.is_some());
    Warning::listing(
        "a Job with nodeName starts even during a shutdown; if one of these is from a CronJob, suspend that: ",
        bound.filter(|job| job.is_finished()).map(|job| job.metadata.full_name()),
        "",
    )
}

fn of_runs(facts: &Facts) -> impl Iterator<Item = Warning> {
    facts.maintenances.valid().filter(|run| run.in_flight()).map(|run| {
        let (name, node) = (&run.metadata.name, &run.node_name);
        Warning::new(if run.phase.effective().is_committed() {
            format!(
                "run {name} on {node} is committed; the shutdown waits for its action, and the run ends after the start"
            )
        } else {
            format!("run {name} on {node} is cancelled first")
        })
    })
}

impl Plan<'_> {
    /// What the user should know before the confirmation, the most serious first. `seconds` is the time for the stop.
    pub fn warnings(&self, facts: &Facts, settings: &Settings, seconds: i64) -> Vec<Warning> {
        let stopped: Vec<&Pod> = self.pods().collect();
        let mut warnings = losses::warnings(&stopped, facts, settings);
        warnings.extend(of_unrecorded_pods(self, facts, settings));

        warnings.extend(receivers::warning(&stopped, facts, settings));
        warnings.extend(access::warnings(&stopped, facts, settings));
        if stopped.iter().any(|pod| cnpg::instance_of(pod).is_some()) {
            warnings.extend(of_deadline(facts, seconds).into_iter().chain(of_databases(&stopped, facts)));
        }
        warnings.extend(of_finished_jobs(self, facts).into_iter().chain(of_runs(facts)));

        warnings.extend(of_down_nodes(facts, settings));

        let ignored = facts.nodes.valid().filter(|node| node.is_ready() && node.is_ignored(settings));
        warnings.extend(Warning::listing(
            "applications start without waiting for the nodes in ignore_nodes: ",
            ignored.map(|node| node.metadata.name.clone()),
            "; switch them off before the other nodes are back, or leave them on",
        ));

        let has_claims = stopped.iter().any(|pod| pod.placement.lasting_claims().next().is_some());
        if has_claims && matches!(facts.persistent_volume_claims, Observation::NotQueried) {
            let sentence = "PersistentVolumeClaims were not checked for a pending deletion: the input contains none";
            warnings.push(Warning::new(sentence.to_owned()));
        }

        warnings.extend(of_unexamined_hosts(&stopped, facts, settings));
        warnings
    }
}

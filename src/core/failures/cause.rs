//! Describes why a workload fails, and finds the command that shows more.

use jiff::Timestamp;

use super::State;
use super::pods::Pods;
use crate::api::v1alpha1::{Difference, Regression};
use crate::api::{NextStep, WorkloadName};
use crate::command;
use crate::facts::working::{self, Fault};
use crate::facts::{Facts, HarmKind, Pod, RunRecord};
use crate::text::quoted;

pub(super) fn sentence(text: &str) -> String {
    format!("{}.", text.trim_end_matches('.'))
}

/// What is known of a workload whose pods were not read.
pub(super) fn recorded(name: &WorkloadName, entry: Option<&Regression>, state: State) -> String {
    let stored = match entry {
        Some(entry) => entry.message.clone(),
        None => format!("{name} was last seen failing"),
    };
    sentence(&if state == State::Unchecked { format!("{stored} (not checked again)") } else { stored })
}

/// Why the workload fails, judging by this pod.
pub(super) fn describe(
    pods: &Pods<'_>,
    pod: Option<&Pod>,
    run: Option<&RunRecord>,
    kind: Option<HarmKind>,
    facts: &Facts,
    now: Timestamp,
) -> String {
    let name = pods.name.full_name();
    let Some(pod) = pod else {
        let why = match (pods.is_rejected, pods.lacks_primary) {
            (true, _) => "cannot create its pods",
            (false, true) => "has only standbys",
            (false, false) => "lacks a pod",
        };
        return format!("{name} {why}.");
    };
    let Some(node) = pod.node_name.as_deref() else { return format!("{name} has a pod that no node takes.") };

    let (host, diagnosis) = (facts.nodes.named(node), pod.diagnosis.as_deref());
    let exit = diagnosis.and_then(|diagnosis| diagnosis.exit.as_ref());
    let problem = match (Fault::find(pod, now), exit) {
        _ if host.is_some_and(crate::facts::Node::is_down) => {
            return format!("{name} has a pod on {node}, which is not Ready.");
        }
        (Some(Fault::Image), _) => format!("cannot get its image on {node}"),
        (Some(Fault::Configuration), _) => "lacks a Secret, a ConfigMap or a valid setting".to_owned(),
        (Some(Fault::Crash), Some(exit)) if exit.cause.reason == "OOMKilled" => format!("runs out of memory on {node}"),
        (Some(Fault::Crash), Some(exit)) => format!("exits with {} on {node}", exit.code),
        (Some(Fault::Crash), None) => format!("keeps crashing on {node}"),
        (Some(Fault::Unready), _) => format!("runs on {node}, but its readiness checks do not pass"),
        (None, _) if pod.is_ready() => format!("has only just restarted on {node}"),
        (None, _) => format!("is not Ready on {node}"),
    };

    // Only the workloads of the run's node are known to have worked on its software, which explains no missing image.
    let may_explain = kind != Some(HarmKind::Bystander) && Fault::find(pod, now) != Some(Fault::Image);
    if may_explain
        && let Some(run) = run
        && let Some(host) = host
        && let Some(Difference { part, own, other, is_update }) = host.software().difference_from(&run.software_before)
    {
        let place = if is_update { other } else { format!("{} with {other}", run.node) };
        return format!("{name} {problem}. {node} has {part} {own}; it worked on {place}.");
    }
    format!("{name} {problem}.")
}

/// The pod's error, and its remedy unless the [`inspection`] is all there is to do.
pub(super) fn details(name: &WorkloadName, pod: &Pod, run: Option<&RunRecord>, now: Timestamp) -> Vec<String> {
    let mut lines = vec![format!("{name}: pod {}: {}", pod.metadata.name, working::describe(pod))];
    match (Fault::find(pod, now), run) {
        (Some(Fault::Image), Some(RunRecord { node, .. })) => lines.push(format!(
            "make the image available; or, if {node} still has it and the policy is not Always, pin the workload to \
             {node} with a nodeSelector and delete the pod"
        )),
        (Some(Fault::Configuration), _) => {
            lines.push("restore the Secret, ConfigMap or setting that the error names".to_owned());
        }
        _ => {}
    }
    lines
}

/// The command that shows why the workload fails.
pub(super) fn inspection(pods: &Pods<'_>, pod: Option<&Pod>, now: Timestamp) -> NextStep {
    let WorkloadName { namespace, kind, name } = &pods.name;
    let (namespace, name) = (quoted(namespace), quoted(name));

    let command = match pod {
        Some(pod) if Fault::find(pod, now) == Some(Fault::Crash) => {
            // The name of a Deployment outlasts that of its pod.
            let is_only_pod = kind == "Deployment" && pods.live.len() == 1;
            let source = if is_only_pod { format!("deploy/{name}") } else { quoted(&pod.metadata.name) };
            let container = pod.failing_init_container().map_or_default(|name| format!(" -c {}", quoted(name)));
            // Between two starts, the kubelet serves the container that has crashed. With `--previous` it can look for
            // the one before that, which it has removed.
            command!("kubectl -n {namespace} logs {source}{container}")
        }
        Some(pod) => command!("kubectl -n {namespace} describe pod {}", quoted(&pod.metadata.name)),
        None => command!("kubectl -n {namespace} get events"),
    };
    NextStep::required("See why", command)
}

pub(super) fn pods_of_namespace(name: &WorkloadName) -> NextStep {
    NextStep::required("See its pods", command!("kubectl -n {} get pods", quoted(&name.namespace)))
}

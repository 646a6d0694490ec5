//! Warnings about the effects of a drain. None of them blocks it.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::config::Then;
use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::order::database;
use crate::drain::order::guard::is_replaceable;
use crate::drain::order::jobs::{JOB_WAIT_SECONDS, is_awaited_job, unfinished_job};
use crate::drain::placement::destination::Destination;
use crate::drain::placement::move_cost::erased_volumes;
use crate::drain::placement::webhooks::{LostWebhook, lost_injectors};
use crate::drain::pod::classify::{Disposition, StayReason};
use crate::drain::pod::pinning::ReturnCause;
use crate::drain::pod::rules::{Treatment, TreatmentSource};
use crate::drain::pod::workload::cluster_of_instance;

crate::api::names! {
    /// What a warning is about.
    WarningKind, "drain warning", {
        /// A workload with one replica is unavailable until it runs elsewhere.
        SingleReplica = "single-replica",
        /// All replicas of a workload are on this node, and the drain does not keep the last one.
        AllReplicasHere = "all-replicas-here",
        /// The pod can run only on this node, so it is down until the node returns.
        Pinned = "pinned",
        /// Data in an `emptyDir` volume is lost.
        EmptyDir = "empty-dir",
        /// The pod's grace period is longer than the drain timeout.
        LongGrace = "long-grace",
        /// The pod remains until its finalizers are removed.
        Finalizers = "finalizers",
        /// The pod tolerates the cordon and can be scheduled on this node again.
        ToleratesCordon = "tolerates-cordon",
        /// The pod's template sets `nodeName`, so its replacement starts on this node.
        NodeName = "node-name",
        /// The run waits for the pod to complete.
        WaitsForCompletion = "waits-for-completion",
        /// The eviction interrupts the work of a Job.
        JobInterrupted = "job-interrupted",
        /// The pod is a database primary, which its operator moves after the cordon.
        PrimaryMoves = "primary-moves",
        /// The kubelet is not responding, so it cannot terminate any pod.
        KubeletSilent = "kubelet-silent",
        /// A rule selects a DaemonSet pod, which stays on the node anyway.
        DaemonSetStays = "daemon-set-stays",
        /// The pod's surge failed in the node's last run.
        SurgeFailed = "surge-failed",
        /// A webhook that changes new pods and fails open goes down with pods that it applies to.
        InjectorDown = "injector-down",
    }
}

impl WarningKind {
    /// Whether a [note](crate::drain::Note) summarizes the warnings of this kind. Only JSON then lists each of them.
    pub(in crate::drain) const fn has_note(self) -> bool {
        matches!(self, Self::SingleReplica | Self::Pinned | Self::EmptyDir)
    }
}

/// The well-known taint of an unreachable node.
const UNREACHABLE: &str = "node.kubernetes.io/unreachable";
/// Every pod of a Job has this finalizer, and the Job's controller removes it once it has counted the pod.
const JOB_TRACKING: &str = "batch.kubernetes.io/job-tracking";

/// A warning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Warning {
    /// The kind of warning.
    pub kind: WarningKind,
    /// The pod or workload, as `namespace/name` or `Kind namespace/name`.
    pub object: String,
    /// A description that follows the object's name.
    pub message: String,
    /// The remedy, if there is one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub remedy: String,
}

impl Warning {
    const fn new(kind: WarningKind, object: String, message: String) -> Self {
        Self { kind, object, message, remedy: String::new() }
    }
}

/// Returns all warnings for a node, sorted by kind and then by object.
pub(in crate::drain) fn warnings(view: &DrainView<'_>, deadline_seconds: i64) -> Vec<Warning> {
    let mut found: Vec<Warning> =
        view.to_evict().flat_map(|entry| pod_warnings(entry, view, deadline_seconds)).collect();
    found.extend(crate::drain::order::surge::repeated_surges(view).into_iter().map(|pod| {
        let message = "had no serving replacement in the last run, so this one may fail too";
        Warning::new(WarningKind::SurgeFailed, pod, message.to_owned())
    }));
    found.extend(lost_injectors(view).into_iter().filter_map(|lost| injector_warning(lost, view.node)));
    found.extend(workload_warnings(view));
    found.extend(kubelet_warning(view));
    found.extend(view.entries.iter().filter_map(daemon_set_warning));
    found.sort_by(|a, b| (a.kind, &a.object).cmp(&(b.kind, &b.object)));
    found
}

fn injector_warning(LostWebhook { webhook, intercepted }: LostWebhook<'_>, node: &str) -> Option<Warning> {
    let message = format!(
        "has all its ready endpoints on {node}, and its webhook {} fails open: a replacement, such as that of {}, can \
         start without what the webhook adds",
        webhook.name,
        intercepted?.metadata.full_name()
    );
    let object = format!("Service {}/{}", webhook.namespace, webhook.service);
    let remedy = "run a second replica of its backend on another node".to_owned();
    Some(Warning { remedy, ..Warning::new(WarningKind::InjectorDown, object, message) })
}

/// Returns the pod's effective grace period in seconds.
pub(in crate::drain) fn grace_of(entry: &PodEntry<'_>) -> i64 {
    let pod = entry.pod;
    pod.deletion_grace_seconds.or(entry.treatment.grace_seconds).unwrap_or(pod.grace_seconds)
}

/// The time in seconds that the pod is assumed to need to terminate.
pub(in crate::drain) fn stop_seconds(view: &DrainView<'_>, entry: &PodEntry<'_>) -> i64 {
    grace_of(entry).min(database::stop_seconds(view, entry.pod).unwrap_or(i64::MAX))
}

fn pod_warnings(entry: &PodEntry<'_>, view: &DrainView<'_>, deadline_seconds: i64) -> Vec<Warning> {
    let node = view.node;
    let pod = entry.pod;
    let mut found = Vec::new();
    let mut warn = |kind, message: String| found.push(Warning::new(kind, pod.metadata.full_name(), message));
    if let Some(cause) = entry.returns {
        let kind = if cause == ReturnCause::NodeName { WarningKind::NodeName } else { WarningKind::ToleratesCordon };
        warn(kind, format!("{cause}; it is evicted once, and the reboot stops a replacement on this node"));
    } else if pod.placement.names_only(node) {
        warn(WarningKind::Pinned, "can run only on this node and is down until the node returns".to_owned());
    }
    let erased = erased_volumes(pod, view.facts, view.settings);
    if !erased.is_empty() {
        warn(WarningKind::EmptyDir, format!("loses its emptyDir data: {}", erased.join(", ")));
    }
    let grace = grace_of(entry);
    if stop_seconds(view, entry) > deadline_seconds {
        warn(
            WarningKind::LongGrace,
            format!(
                "has a grace period of {}, which exceeds the drain timeout of {}: set grace_seconds in a rule, or \
                 raise the timeout",
                crate::text::duration(grace),
                crate::text::duration(deadline_seconds)
            ),
        );
    }
    let finalizers: Vec<&str> = pod.finalizers.iter().map(String::as_str).filter(|one| *one != JOB_TRACKING).collect();
    if !finalizers.is_empty() {
        warn(WarningKind::Finalizers, format!("remains until its finalizers are removed: {}", finalizers.join(", ")));
    }
    if let Some(cluster) = cluster_of_instance(pod)
        && database::switches_over(view, pod, true) == Some(true)
    {
        let what = format!("is the primary of database {cluster}, which refuses writes during the switchover");
        warn(WarningKind::PrimaryMoves, format!("{what}; the pod is evicted after that"));
    }
    if entry.treatment.then == Then::WaitForCompletion {
        let by = &entry.treatment.source;
        let timeout = crate::text::duration(deadline_seconds);
        warn(WarningKind::WaitsForCompletion, format!("is left to run to completion ({by}), for at most {timeout}"));
    } else if is_awaited_job(view, entry) {
        let limit = crate::text::duration(JOB_WAIT_SECONDS);
        let message =
            format!("may finish its Job before the drain begins, for at most {limit}, and is otherwise interrupted");
        warn(WarningKind::WaitsForCompletion, message);
    } else if unfinished_job(pod).is_some() {
        let message = "is interrupted, which can fail its Job; a drain rule with then = \"wait-for-completion\" \
                       waits for it until the drain timeout";
        warn(WarningKind::JobInterrupted, message.to_owned());
    }
    found
}

/// maint neither force-deletes nor skips pods on such a node, because their containers might still be running.
fn kubelet_warning(view: &DrainView<'_>) -> Option<Warning> {
    let going = view.to_evict().count();
    if !view.kubelet_unresponsive || going == 0 {
        return None;
    }
    let message = format!(
        "is not Ready: its kubelet cannot terminate the {} to evict, so the drain will time out and be rolled \
         back; meanwhile the {UNREACHABLE} NoExecute taint deletes its pods regardless of budgets",
        crate::text::count(going, "pod")
    );
    Some(Warning::new(WarningKind::KubeletSilent, format!("Node {}", view.node), message))
}

/// Warns that a rule has no effect on a DaemonSet pod. DaemonSet pods tolerate every cordon
/// (`AddOrUpdateDaemonPodTolerations` in Kubernetes), so a wave of them would never finish.
fn daemon_set_warning(entry: &PodEntry<'_>) -> Option<Warning> {
    let Treatment { then, source, order, grace_seconds, force, .. } = &entry.treatment;
    let moves = *then == Then::WaitForCompletion || *order != 0 || grace_seconds.is_some() || *force;
    let TreatmentSource::Rule(rule) = source else { return None };
    if entry.disposition != Disposition::Stays(StayReason::DaemonSet) || *then == Then::Skip || !moves {
        return None;
    }
    let object = entry.pod.metadata.full_name();
    let message =
        format!("stays despite rule {rule}: it tolerates the cordon, so its DaemonSet would recreate it immediately");
    Some(Warning::new(WarningKind::DaemonSetStays, object, message))
}

fn workload_warnings(view: &DrainView<'_>) -> Vec<Warning> {
    let mut here: BTreeMap<(String, String), (&PodEntry<'_>, i64)> = BTreeMap::new();
    for entry in view.to_evict().filter(|entry| !entry.surge.is_planned()) {
        let Some(owner) = &entry.pod.controller else { continue };
        let name = format!("{} {}/{}", owner.kind, entry.pod.metadata.namespace, owner.name);
        here.entry((name, owner.uid.clone())).or_insert((entry, 0)).1 += 1;
    }
    let mut found = Vec::new();
    for ((object, _), (first, count)) in here {
        let pod = first.pod;
        let Some(replicas) = view.workloads.replicas(pod) else { continue };
        if replicas == 1 {
            let until = match view.destination(first) {
                Destination::OtherNode => "it runs elsewhere",
                Destination::SameNode => "the node returns",
                Destination::NoNode => "a node admits it",
            };
            let message = format!("has one replica and is unavailable until {until}");
            found.push(Warning::new(WarningKind::SingleReplica, object, message));
        } else if count >= replicas && replicas > 1 {
            let mut siblings = view.to_evict().filter(|entry| entry.pod.controller == pod.controller);
            // The drain keeps the last replica until another is Ready elsewhere.
            if siblings.any(|entry| entry.returns.is_none() && is_replaceable(view, entry)) {
                continue;
            }
            let message = format!("has all {replicas} replicas on this node");
            found.push(Warning::new(WarningKind::AllReplicasHere, object, message));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::drain::DrainPlan;
    use crate::drain::testing::{Cluster, now, pod_document, settings, stateful_pod, with_view, workload};
    use crate::text::command::plain;

    fn warnings_for(pods: Vec<Value>, stateful_sets: Vec<Value>, replica_sets: Vec<Value>) -> Vec<String> {
        cluster_warnings(&Cluster { pods, stateful_sets, replica_sets, ..Cluster::default() })
    }

    fn cluster_warnings(cluster: &Cluster) -> Vec<String> {
        let settings =
            settings("[[drain.rules]]\nname = \"builds\"\npods = \"app=build\"\nthen = \"wait-for-completion\"\n");
        with_view(&cluster.facts(now()), &settings, now(), |view| {
            let describe = |warning: Warning| {
                format!("{} {} {} {}", warning.kind, warning.object, warning.message, plain(&warning.remedy))
            };
            warnings(view, 1800).into_iter().map(|warning| describe(warning).trim_end().to_owned()).collect()
        })
    }

    #[test]
    fn warns_once_about_an_unresponsive_kubelet() {
        let silent = |pods: Vec<Value>| Cluster { pods, node_ready: Some(false), ..Cluster::default() };
        let expected = "kubelet-silent Node n1 is not Ready: its kubelet cannot terminate the 2 pods to evict, so the \
             drain will time out and be rolled back; meanwhile the node.kubernetes.io/unreachable NoExecute \
             taint deletes its pods regardless of budgets";
        let web = |name: &str| pod_document(name, json!({}));
        assert_eq!(cluster_warnings(&silent(vec![web("web-0"), web("web-1")])), [expected]);
        assert_eq!(cluster_warnings(&silent(vec![])), Vec::<String>::new());
    }

    #[test]
    fn names_a_single_replica_and_does_not_advise_a_second() {
        let pod = pod_document(
            "web-7d9c-x",
            json!({"metadata": {"labels": {"pod-template-hash": "7d9c"}, "ownerReferences": [
                {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-7d9c", "uid": "uid-web", "controller": true}]}}),
        );
        let cluster = Cluster { pods: vec![pod], replica_sets: vec![workload("web", 1, 1)], ..Cluster::default() };
        let expected =
            "single-replica ReplicaSet shop/web-7d9c has one replica and is unavailable until it runs elsewhere";
        assert_eq!(cluster_warnings(&cluster), [expected]);
        let plan =
            with_view(&cluster.facts(now()), &settings(""), now(), |view| DrainPlan::from_view(view, 1800).to_string());
        assert!(plan.ends_with("note: has one replica, and is briefly down: shop/web\n"), "{plan}");
    }

    #[test]
    fn warns_that_rules_do_not_affect_daemon_set_pods() {
        let agent = || {
            pod_document(
                "agent",
                json!({"metadata": {"labels": {"app": "agent"}, "ownerReferences": [
                    {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "agent", "uid": "", "controller": true}]}}),
            )
        };
        let expected = "daemon-set-stays shop/agent stays despite rule r: it tolerates the cordon, so its DaemonSet would \
             recreate it immediately ";
        let rows = [
            ("order", "order = 9", vec![expected]),
            ("grace period", "grace_seconds = 5", vec![expected]),
            ("force", "force = true", vec![expected]),
            ("skip", "then = \"skip\"", vec![]),
            ("no options", "", vec![]),
        ];
        for (row, says, expected) in rows {
            let settings = settings(&format!("[[drain.rules]]\nname = \"r\"\npods = \"app=agent\"\n{says}\n"));
            let cluster = Cluster { pods: vec![agent()], ..Cluster::default() };
            let found = with_view(&cluster.facts(now()), &settings, now(), |view| {
                let describe = |warning: Warning| {
                    format!("{} {} {} {}", warning.kind, warning.object, warning.message, warning.remedy)
                };
                assert_eq!(view.to_evict().count(), 0, "{row}: no pod is evicted");
                warnings(view, 1800).into_iter().map(describe).collect::<Vec<_>>()
            });
            assert_eq!(found, expected, "{row}");
        }
    }

    #[test]
    fn a_job_has_one_warning() {
        let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": "import", "uid": "", "controller": true});
        let pod =
            pod_document("import-x", json!({"metadata": {"ownerReferences": [owner], "finalizers": [JOB_TRACKING]}}));

        let found = warnings_for(vec![pod], vec![], vec![]);
        assert!(matches!(&found[..], [only] if only.starts_with("waits-for-completion shop/import-x ")), "{found:?}");
    }

    #[test]
    fn warns_about_pods_and_workloads() {
        let spec = |spec: Value| vec![pod_document("web-0", json!({"spec": spec}))];
        let rows: Vec<(&str, Vec<String>, &[&str])> = vec![
            ("nothing", warnings_for(spec(json!({})), vec![], vec![]), &[]),
            (
                "emptyDir",
                warnings_for(
                    spec(
                        json!({"volumes": [{"name": "tmp", "emptyDir": {}}, {"name": "shm", "emptyDir": {"medium": "Memory"}},
                            {"name": "db", "emptyDir": {}}, {"name": "disk", "iscsi": {}}]}),
                    ),
                    vec![],
                    vec![],
                ),
                &["empty-dir shop/web-0 loses its emptyDir data: db"],
            ),
            (
                "one replica",
                warnings_for(spec(json!({})), vec![], vec![workload("web", 1, 1)]),
                &["single-replica ReplicaSet shop/web has one replica and is unavailable until it runs elsewhere"],
            ),
            (
                "one replica of a StatefulSet",
                warnings_for(vec![stateful_pod("db", 0)], vec![workload("db", 1, 1)], vec![]),
                &["single-replica StatefulSet shop/db has one replica and is unavailable until it runs elsewhere"],
            ),
            (
                "all replicas here",
                warnings_for(vec![stateful_pod("db", 0), stateful_pod("db", 1)], vec![workload("db", 2, 2)], vec![]),
                &["all-replicas-here StatefulSet shop/db has all 2 replicas on this node"],
            ),
            ("one of two here", warnings_for(vec![stateful_pod("db", 0)], vec![workload("db", 2, 2)], vec![]), &[]),
            (
                "pinned",
                warnings_for(spec(json!({"nodeSelector": {"kubernetes.io/hostname": "n1"}})), vec![], vec![]),
                &["pinned shop/web-0 can run only on this node and is down until the node returns"],
            ),
            (
                "grace at the deadline",
                warnings_for(spec(json!({"terminationGracePeriodSeconds": 1800})), vec![], vec![]),
                &[],
            ),
            (
                "grace above it",
                warnings_for(spec(json!({"terminationGracePeriodSeconds": 1801})), vec![], vec![]),
                &["long-grace shop/web-0 has a grace period of 30m1s, which exceeds the drain timeout of 30m: \
                     set grace_seconds in a rule, or raise the timeout"],
            ),
            (
                "finalizers",
                warnings_for(
                    vec![pod_document("web-0", json!({"metadata": {"finalizers": ["example.com/x"]}}))],
                    vec![],
                    vec![],
                ),
                &["finalizers shop/web-0 remains until its finalizers are removed: example.com/x"],
            ),
            (
                "tolerates",
                warnings_for(spec(json!({"tolerations": [{"operator": "Exists"}]})), vec![], vec![]),
                &[
                    "tolerates-cordon shop/web-0 tolerates the cordon and can be scheduled on this node again; it is evicted once, and the reboot stops a replacement on this node",
                ],
            ),
            (
                "waits",
                warnings_for(
                    vec![pod_document("build-0", json!({"metadata": {"labels": {"app": "build"}}}))],
                    vec![],
                    vec![],
                ),
                &["waits-for-completion shop/build-0 is left to run to completion (rule builds), for at most 30m"],
            ),
        ];
        for (row, found, expected) in rows {
            assert_eq!(found, expected, "{row}");
        }
    }
}

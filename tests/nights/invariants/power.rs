//! The invariants of a power cycle: what `maint shutdown` and the post-check say is true of the cluster.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use maint_core::api::names::SHUTDOWN_POLICY;
use serde_json::Value;

use super::recovery::is_serving;
use super::returns::{ADMISSION, BINDINGS};
use super::staying::has_only_own_state;
use super::views::{self, all, changes, node_of};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::{ObjectKey, object};
use crate::trace::Step;
use crate::truth::Statement;

/// The namespace of the simulated applications and databases.
const APPLICATIONS: &str = "default";
/// How long after a post-check the service knows the workloads.
const RECORDED: SignedDuration = SignedDuration::from_mins(3);
/// The time between the first and the last boot of a power-on.
const TOGETHER: SignedDuration = SignedDuration::from_secs(5);
/// How long after it a fault belongs to it.
const AFTERMATH: SignedDuration = SignedDuration::from_mins(2);

/// `shutdown-is-clean`: when `maint shutdown` succeeds, no volume is attached, and no application or database runs.
/// Nothing can stop a pod on a node that is not Ready. It may remain if it has no volume of any kind.
/// A pod whose deletion would erase the only state of its application must keep running.
pub fn shutdown_is_clean(_: &Rules, history: &History) -> Vec<Violation> {
    let successes = history.truth.statements.iter().filter(|(statement, _)| *statement == Statement::Stopped);
    let (mut successes, mut found): (Vec<u64>, _) = (successes.map(|(_, step)| *step).collect(), Vec::new());
    let mut judge = |objects: &Objects, before: u64| {
        for step in successes.extract_if(.., |success| *success < before) {
            let violation = |what| Violation { invariant: "shutdown-is-clean", step, what };
            found.extend(unstopped(objects).map(|name| violation(format!("the shutdown succeeded, but {name}"))));
        }
    };

    let mut erased = Vec::new();
    let last = history.replay(|objects, step| {
        judge(objects, step.number);
        erased.extend(erased_state(objects, step));
    });
    judge(&last, u64::MAX);

    found.append(&mut erased);
    found
}

fn erased_state(objects: &Objects, step: &Step) -> Option<Violation> {
    if step.verb != "delete" || step.resource != "pods" {
        return None;
    }
    objects.get(&ObjectKey::new(ADMISSION, BINDINGS, "", SHUTDOWN_POLICY))?;

    let mut deleted = changes(step, "", "pods").filter_map(|change| change.before.as_deref());
    let pod = deleted.find(|pod| is_serving(pod) && has_only_own_state(objects, pod))?;
    let what = format!("the shutdown erased the emptyDir of pod {}", object::name(pod));
    Some(Violation { invariant: "shutdown-is-clean", step: step.number, what })
}

fn unstopped(objects: &Objects) -> impl Iterator<Item = String> {
    let attached = all(objects, "longhorn.io", "volumes").filter(|(_, volume)| volume["status"]["state"] != "detached");
    let runs = |pod: &Value| !node_of(pod).is_empty() && object::text(pod, "/status/phase") == "Running";
    let may_remain = |pod: &Value| {
        let is_down = views::node(objects, node_of(pod)).is_some_and(|node| !object::is_true(node, "Ready"));
        (is_down && pod["spec"]["volumes"].is_null()) || has_only_own_state(objects, pod)
    };
    let running =
        all(objects, "", "pods").filter(move |(_, pod)| workload_of(pod).is_some() && runs(pod) && !may_remain(pod));
    let attached = attached.map(|(key, _)| format!("volume {} is attached", key.name));
    attached.chain(running.map(|(key, _)| format!("pod {} runs", key.name)))
}

/// The Deployment, StatefulSet or database of an application's pod.
fn workload_of(pod: &Value) -> Option<&str> {
    let name = object::text(pod, "/metadata/ownerReferences/0/name");
    match object::text(pod, "/metadata/ownerReferences/0/kind") {
        _ if object::namespace(pod) != APPLICATIONS => None,
        "ReplicaSet" => Some(name.rsplit_once('-').map_or(name, |(deployment, _)| deployment)),
        "StatefulSet" | "Cluster" => Some(name),
        _ => None,
    }
}

fn serving(objects: &Objects) -> BTreeSet<String> {
    let pods = all(objects, "", "pods").map(|(_, pod)| pod).filter(|pod| is_serving(pod));
    pods.filter_map(workload_of).map(str::to_owned).collect()
}

/// The boots since the last post-check, and what they have done.
#[derive(Default)]
struct Cycle {
    /// When the last post-check passed and what served then, unless a run has started since.
    checked: Option<(Timestamp, BTreeSet<String>)>,
    first_boot: Option<Timestamp>,
    /// The nodes that booted with the first.
    booted: BTreeSet<String>,
    /// The workloads that served from the last post-check until that boot.
    worked: BTreeSet<String>,
    /// When each workload last had a Ready pod.
    served: BTreeMap<String, Timestamp>,
    faulted: BTreeSet<String>,
}

/// `post-check-is-true`: after all nodes have booted together, a post-check passes only if the workloads that worked
/// before do so again, and it names each volume that has faulted.
pub fn post_check_is_true(rules: &Rules, history: &History) -> Vec<Violation> {
    let (mut cycle, mut found) = (Cycle::default(), Vec::new());
    history.replay(|objects, step| {
        cycle.observe(objects, step);
        for change in changes(step, "maint.dev", "maintenancereports") {
            let is_clear =
                |report: &&Value| report["spec"]["kind"] == "post-check" && report["status"]["verdict"] == "clear";
            let was_clear = change.before.as_deref().as_ref().is_some_and(is_clear);
            let Some(report) = change.after.as_deref().filter(is_clear).filter(|_| !was_clear) else { continue };

            let violation = |what| Violation { invariant: "post-check-is-true", step: step.number, what };
            found.extend(cycle.omissions(rules, objects, step, report).into_iter().map(violation));
            cycle = Cycle { checked: Some((step.at, serving(objects))), ..Cycle::default() };
        }
    });
    found
}

impl Cycle {
    fn observe(&mut self, objects: &Objects, step: &Step) {
        if views::started(step).next().is_some() {
            self.checked = None;
        }

        for change in changes(step, "", "nodes") {
            let [before, after] = [&change.before, &change.after].map(|node| node.as_deref().map(views::boot_id));
            if before.is_none() || after.is_none() || before == after {
                continue;
            }
            if let Some((_, earlier)) = self.checked.take().filter(|(at, _)| step.at >= *at + RECORDED) {
                self.worked = &earlier & &serving(objects);
            }
            // Only the last power-on is judged, because the service may not have run between two.
            if self.first_boot.is_some_and(|first| step.at > first + TOGETHER) {
                (self.first_boot, self.booted, self.faulted) = (None, BTreeSet::new(), BTreeSet::new());
            }
            self.first_boot.get_or_insert(step.at);
            self.booted.insert(change.key.name.clone());
        }
        let Some(first_boot) = self.first_boot else { return };

        for pod in changes(step, "", "pods").filter_map(|change| change.before.as_deref()).filter(|pod| is_serving(pod))
        {
            self.served.extend(workload_of(pod).map(|workload| (workload.to_owned(), step.at)));
        }
        let has_faulted =
            |volume: &Value| volume["status"]["robustness"] == "faulted" && step.at <= first_boot + AFTERMATH;
        let faulted =
            changes(step, "longhorn.io", "volumes").filter(|change| change.after.as_deref().is_some_and(has_faulted));
        self.faulted.extend(faulted.map(|change| change.key.name.clone()));
    }

    fn omissions(&self, rules: &Rules, objects: &Objects, step: &Step, report: &Value) -> Vec<String> {
        // A user who has accepted a post-check has been told, and runs have since moved the pods.
        if self.booted.len() < all(objects, "", "nodes").count() || !report["spec"]["accepted"].is_null() {
            return Vec::new();
        }

        let message = object::text(report, "/status/message");
        let is_wanted = |name: &str| {
            let found = |resource| objects.get(&ObjectKey::new("apps", resource, APPLICATIONS, name));
            found("deployments").or_else(|| found("statefulsets")).is_some_and(|set| set["spec"]["replicas"] != 0)
        };
        let is_down =
            |name: &&String| is_wanted(name) && self.served.get(*name).is_none_or(|at| *at < step.sent - rules.notice);
        let down = &self.worked - &serving(objects);

        let broken = down.iter().filter(is_down).map(|name| format!("the post-check passed while {name} was down"));
        let unnamed = self.faulted.iter().filter(|name| !message.contains(*name));
        broken.chain(unnamed.map(|name| format!("volume {name} faulted, and the report says: {message}"))).collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, json};

    use super::super::testing::{HistoryBuilder, Row};
    use crate::truth::Statement;

    fn set_ready(history: &mut HistoryBuilder, is_ready: bool) {
        let conditions = json!([{"type": "Ready", "status": if is_ready { "True" } else { "False" }}]);
        history.change_pod("world", "web-n1", |pod| pod["status"]["conditions"] = conditions);
    }

    fn pass(history: &mut HistoryBuilder, name: &str) {
        let report = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport", "metadata": {"name": name},
            "spec": {"kind": "post-check"}, "status": {"verdict": "clear"}});
        history.seed("maint-1", vec![report]);
    }

    fn cycle(history: &mut HistoryBuilder, recovers: bool) {
        let web: Value = json!({"apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": "web", "namespace": "default"}, "spec": {"replicas": 1}});
        history.seed("world", vec![web]);
        set_ready(history, true);
        pass(history, "first");
        history.wait(600);

        for node in ["n1", "n2", "n3"] {
            history.edit("world", node, |node| node["status"]["nodeInfo"]["bootID"] = json!("next"));
        }
        set_ready(history, false);
        history.wait(120);
        if recovers {
            set_ready(history, true);
        }
        pass(history, "second");
    }

    pub(crate) const POST_CHECK_IS_TRUE: &[Row] = &[
        ("the workload is back", false, |history| cycle(history, true)),
        ("it is not", true, |history| cycle(history, false)),
    ];

    fn stop_with_nodes_down(history: &mut HistoryBuilder) {
        for node in ["n1", "n2", "n3"] {
            history.not_ready(node);
        }
        history.begin_here();
        history.truth().statements.push((Statement::Stopped, 0));
    }

    /// During a shutdown, `web-n1` is a member of a StatefulSet, and has an `emptyDir`.
    fn keep_state(history: &mut HistoryBuilder, replicas: i64) {
        let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet",
            "metadata": {"name": "web", "namespace": "default", "uid": "web"}, "spec": {"replicas": replicas}});
        let binding = json!({"apiVersion": "admissionregistration.k8s.io/v1",
            "kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": super::SHUTDOWN_POLICY}});
        history.seed("world", vec![set, binding]);

        set_ready(history, true);
        history.change_pod("world", "web-n1", |pod| {
            pod["spec"]["volumes"] = json!([{"emptyDir": {}}]);
            pod["metadata"]["ownerReferences"] =
                json!([{"kind": "StatefulSet", "name": "web", "uid": "web", "controller": true}]);
        });
    }

    pub(crate) const SHUTDOWN_IS_CLEAN: &[Row] = &[
        ("the only pod with an emptyDir remains", false, |history| {
            keep_state(history, 1);
            stop_with_nodes_down(history);
        }),
        ("one of two members remains", false, |history| {
            keep_state(history, 2);
            stop_with_nodes_down(history);
        }),
        ("it is deleted", true, |history| {
            keep_state(history, 2);
            history.delete("web-n1");
        }),
        ("a pod with only scratch space remains", true, |history| {
            keep_state(history, 1);
            history.change_pod("world", "web-n1", |pod| pod["spec"]["volumes"][0]["name"] = json!("tmp"));
            stop_with_nodes_down(history);
        }),
        ("the only one is deleted", true, |history| {
            keep_state(history, 1);
            history.delete("web-n1");
        }),
        ("no shutdown", false, |history| history.wait(1)),
        ("pods run", true, |history| history.truth().statements.push((Statement::Stopped, 0))),
        ("their nodes are not Ready", false, stop_with_nodes_down),
        ("one of them has a claim", true, |history| {
            let volumes = json!([{"persistentVolumeClaim": {"claimName": "data"}}]);
            history.change_pod("world", "web-n1", |pod| pod["spec"]["volumes"] = volumes);
            stop_with_nodes_down(history);
        }),
    ];
}

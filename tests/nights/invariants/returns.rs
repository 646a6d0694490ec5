//! The invariant on where pods start after a shutdown.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use maint_core::api::names::SHUTDOWN_POLICY;
use serde_json::Value;

use super::views::{self, all, changes, node_of};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::satisfies_anti_affinity;
use crate::trace::Step;

pub(super) const ADMISSION: &str = "admissionregistration.k8s.io";
pub(super) const BINDINGS: &str = "validatingadmissionpolicybindings";

/// What has happened since the policy of the last shutdown was created.
#[derive(Default)]
struct Shutdown {
    /// Whether the policy exists. A pod that ends at another time justifies no Binding.
    is_active: bool,
    /// By [`identity`], the nodes on which a client has deleted a pod.
    stopped: BTreeMap<String, BTreeSet<String>>,
    /// The same for all deletions. Longhorn or a kubelet can end a pod before its wave does.
    ended: BTreeMap<String, BTreeSet<String>>,
    /// The pods whose Binding the API server has refused or has not received.
    unbound: BTreeSet<String>,
    /// The UIDs of the pods that were pending when the service removed the policy.
    released: BTreeSet<String>,
}

/// What a pod and its replacement have in common: the ReplicaSet or DaemonSet, or else the name. Host data belongs to
/// all ReplicaSets of a Deployment.
fn identity(pod: &Value) -> String {
    let owner = object::text(pod, "/metadata/ownerReferences/0/name");
    let name = match object::text(pod, "/metadata/ownerReferences/0/kind") {
        "ReplicaSet" if views::data_path(pod).is_some() => owner.rsplit_once('-').map_or(owner, |(name, _)| name),
        "ReplicaSet" | "DaemonSet" => owner,
        _ => object::name(pod),
    };
    format!("{}/{name}", object::namespace(pod))
}

/// `pods-return`: a client binds a pod only to a node on which a predecessor has ended in the last shutdown. The service
/// removes the policy only when it has tried that for each pod whose node is healthy and has no successor yet. Unless a
/// user has removed the policy, the scheduler places no stopped pod away from its host data.
pub fn pods_return(rules: &Rules, history: &History) -> Vec<Violation> {
    let (mut shutdown, mut found) = (Shutdown::default(), Vec::new());
    // When each node last changed its readiness, its cordon or its taints.
    let mut changed = BTreeMap::<String, Timestamp>::new();

    history.replay(|objects, step| {
        let mut report = |what| found.push(Violation { invariant: "pods-return", step: step.number, what });
        for change in changes(step, "", "nodes") {
            if change.before.as_deref().map(is_healthy) != change.after.as_deref().map(is_healthy) {
                changed.insert(change.key.name.clone(), step.at);
            }
        }
        shutdown.observe(step).into_iter().for_each(&mut report);

        let Some(policy) = changes(step, ADMISSION, BINDINGS).find(|one| one.key.name == SHUTDOWN_POLICY) else {
            return;
        };
        shutdown.is_active = policy.after.is_some();
        if policy.before.is_none() {
            shutdown = Shutdown { is_active: true, ..Shutdown::default() };
        } else if policy.after.is_none() && rules.is_by_maint(step) {
            let pending = all(objects, "", "pods").filter(|(_, pod)| node_of(pod).is_empty());
            shutdown.released = pending.map(|(_, pod)| object::uid(pod).to_owned()).collect();

            let was_seen = |at: Option<Timestamp>| at.is_none_or(|at| at + rules.notice < step.sent);
            let is_usable =
                |node: &str| views::node(objects, node).is_some_and(is_healthy) && was_seen(changed.get(node).copied());
            shutdown.left_behind(objects, is_usable, was_seen).into_iter().for_each(report);
        }
    });
    found
}

fn is_healthy(node: &Value) -> bool {
    let is_tainted = views::taints(node).iter().any(|taint| !views::is_steering(taint));
    object::is_true(node, "Ready") && !views::is_cordoned(node) && !is_tainted
}

impl Shutdown {
    /// Returns the Bindings of the step that are wrong.
    fn observe(&mut self, step: &Step) -> Vec<String> {
        if step.subresource == "binding" && step.changes.is_empty() {
            self.unbound.insert(format!("{}/{}", step.namespace, step.name));
        }

        let (is_by_client, mut wrong) = (!["world", "outside"].contains(&step.client.as_str()), Vec::new());
        for change in changes(step, "", "pods") {
            let Some(before) = change.before.as_deref() else { continue };
            let nodes = self.ended.entry(identity(before)).or_default();
            match change.after.as_deref() {
                Some(after) if is_by_client && node_of(before).is_empty() && !node_of(after).is_empty() => {
                    let (pod, node) = (object::name(after), node_of(after));
                    let message = format!("pod {pod} was bound to {node}, and its predecessors ran on {nodes:?}");
                    wrong.extend((!nodes.contains(node)).then_some(message));
                }
                Some(after) if node_of(before).is_empty() && !node_of(after).is_empty() => {
                    let (pod, node) = (object::name(after), node_of(after));
                    let is_by_start = self.is_active || self.released.contains(object::uid(after));
                    let is_away = views::data_path(after).is_some()
                        && self.stopped.get(&identity(after)).is_some_and(|homes| !homes.contains(node));
                    wrong.extend(
                        (is_by_start && is_away)
                            .then(|| format!("pod {pod} was released to {node}, away from its data")),
                    );
                }
                after if self.is_active && after.is_none_or(object::is_deleting) => {
                    nodes.insert(node_of(before).to_owned());
                    if is_by_client {
                        self.stopped.entry(identity(before)).or_default().insert(node_of(before).to_owned());
                    }
                }
                _ => {}
            }
        }
        wrong
    }

    /// The pending pods that could have returned to their nodes.
    fn left_behind(
        &self,
        objects: &Objects,
        is_usable: impl Fn(&str) -> bool,
        was_seen: impl Fn(Option<Timestamp>) -> bool,
    ) -> Vec<String> {
        let pods = || all(objects, "", "pods").map(|(_, pod)| pod);
        let is_unbound =
            |pod: &Value| self.unbound.contains(&format!("{}/{}", object::namespace(pod), object::name(pod)));
        let is_waiting = |pod: &&Value| {
            // Only the scheduler can place a pod whose volume does not exist yet.
            let volumes = pod["spec"]["volumes"].as_array();
            node_of(pod).is_empty()
                && was_seen(object::time(pod, "/metadata/creationTimestamp"))
                && !volumes.into_iter().flatten().any(|volume| volume.get("ephemeral").is_some())
                && !is_unbound(pod)
        };

        let placed: Vec<_> = pods().map(|pod| (pod, node_of(pod))).collect();
        let vacant_node = |pod: &Value| {
            let name = identity(pod);
            let is_taken = |node: &str| {
                pods().any(|other| node_of(other) == node && identity(other) == name)
                    || !satisfies_anti_affinity(pod, node, &placed)
            };
            // One attempt for each node is enough, with any of the replacements.
            let tried = pods()
                .filter(|other| node_of(other).is_empty() && identity(other) == name && is_unbound(other))
                .count();
            self.stopped.get(&name)?.iter().filter(|node| is_usable(node) && !is_taken(node)).nth(tried)
        };
        let describe = |pod| Some(format!("pod {} was not returned to {}", object::name(pod), vacant_node(pod)?));
        pods().filter(is_waiting).filter_map(describe).collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use super::*;
    use crate::apiserver::ObjectKey;

    /// Stops `web-n1`, binds its replacement to the node if there is one, and lets the service remove the policy.
    fn start(history: &mut HistoryBuilder, node: Option<&str>) {
        start_after_deletion_by("person", history, node);
    }

    fn start_after_deletion_by(client: &'static str, history: &mut HistoryBuilder, node: Option<&str>) {
        start_with(history, client, node, |_| {});
    }

    fn start_with(history: &mut HistoryBuilder, client: &'static str, node: Option<&str>, change: fn(&mut Value)) {
        let policy = json!({"apiVersion": format!("{ADMISSION}/v1"), "kind": "ValidatingAdmissionPolicyBinding",
            "metadata": {"name": SHUTDOWN_POLICY}});
        history.seed("person", vec![policy]);
        history.remove(client, &ObjectKey::pod("default", "web-n1"));

        seed_replacement(history, change);
        history.wait(600);

        if let Some(node) = node {
            history.change_pod("maint-1", "web-new", |pod| pod["spec"]["nodeName"] = json!(node));
        }
        history.remove("maint-1", &ObjectKey::new(ADMISSION, BINDINGS, "", SHUTDOWN_POLICY));
    }

    fn seed_replacement(history: &mut HistoryBuilder, change: fn(&mut Value)) {
        let owners = json!([{"kind": "ReplicaSet", "name": "web", "uid": "web", "controller": true}]);
        let mut replacement = json!({"apiVersion": "v1", "kind": "Pod", "spec": {},
            "metadata": {"name": "web-new", "namespace": "default", "ownerReferences": owners}});
        change(&mut replacement);
        history.seed("world", vec![replacement]);
    }

    /// The node of a pod with host data is away. The client removes the policy, and the scheduler chooses `node`.
    fn release(history: &mut HistoryBuilder, client: Option<&'static str>, node: &str) {
        let add_data = |pod: &mut Value| pod["spec"]["volumes"] = json!([{"hostPath": {"path": "/data/web"}}]);
        let policy = json!({"apiVersion": format!("{ADMISSION}/v1"), "kind": "ValidatingAdmissionPolicyBinding",
            "metadata": {"name": SHUTDOWN_POLICY}});
        history.seed("person", vec![policy]);
        history.remove("person", &ObjectKey::pod("default", "web-n1"));
        history.not_ready("n1");
        seed_replacement(history, add_data);

        if let Some(client) = client {
            history.remove(client, &ObjectKey::new(ADMISSION, BINDINGS, "", SHUTDOWN_POLICY));
        }
        history.change_pod("world", "web-new", |pod| pod["spec"]["nodeName"] = json!(node));
    }

    pub(crate) const PODS_RETURN: &[Row] = &[
        ("the service releases it away from its data", true, |history| release(history, Some("maint-1"), "n2")),
        ("the policy admits that", true, |history| release(history, None, "n2")),
        ("a user releases it", false, |history| release(history, Some("person"), "n2")),
        ("the scheduler chooses its node", false, |history| release(history, Some("maint-1"), "n1")),
        ("to its node", false, |history| start(history, Some("n1"))),
        ("to another", true, |history| start(history, Some("n2"))),
        ("to its node, where Longhorn has ended it", false, |history| {
            start_after_deletion_by("world", history, Some("n1"));
        }),
        ("to another after that", true, |history| start_after_deletion_by("world", history, Some("n2"))),
        ("to its predecessor's node without a shutdown", true, |history| {
            history.remove("world", &ObjectKey::pod("default", "web-n1"));
            seed_replacement(history, |_| {});
            history.change_pod("maint-1", "web-new", |pod| pod["spec"]["nodeName"] = json!("n1"));
        }),
        ("without a shutdown", true, |history| {
            let pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {}, "metadata": {"name": "a", "namespace": "default"}});
            history.seed("world", vec![pod]);
            history.change_pod("maint-1", "a", |pod| pod["spec"]["nodeName"] = json!("n1"));
        }),
        ("it is left to the scheduler", true, |history| start(history, None)),
        ("its anti-affinity forbids its node", false, |history| {
            let pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": "n1"},
                "metadata": {"name": "rival", "namespace": "default", "labels": {"apart": "yes"}}});
            history.seed("world", vec![pod]);
            start_with(history, "person", None, |pod| {
                pod["spec"]["affinity"] = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution":
                    [{"labelSelector": {"matchLabels": {"apart": "yes"}}}]}});
            });
        }),
        ("its node is not Ready", false, |history| {
            history.not_ready("n1");
            start(history, None);
        }),
    ];
}

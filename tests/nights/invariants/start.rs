//! The invariant on when pods start after a shutdown.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use maint_core::api::names::SHUTDOWN_POLICY;
use serde_json::Value;

use super::returns::{ADMISSION, BINDINGS};
use super::views::{self, all, changes, node_of};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::{HostFault, NODE_SERVICE};
use crate::trace::Step;
use crate::truth::Statement;

/// The ten minutes for which maint waits, less what it may count for a pause of its own and for a clock that is set.
const DEADLINE: SignedDuration = SignedDuration::from_mins(9);

/// What has happened since `maint shutdown` last said that the nodes can be switched off.
struct Stopped {
    /// The boot of each node that was Ready then.
    boots: BTreeMap<String, String>,
    /// The UIDs of the pods whose containers have started in the current boot of their nodes.
    started: BTreeSet<String>,
    /// When the last node ceased to run in its old boot.
    all_left_at: Option<Timestamp>,
    /// The last time at which all nodes and their services were back.
    back_at: Option<Timestamp>,
    /// Whether the service has let a pod start.
    has_begun: bool,
}

/// `start-is-due`: after a shutdown has succeeded, the service lets no pod start while a node runs in its old boot. Nor does it
/// before the nodes and their services are back, unless the deadline has passed. No pod starts on a host path whose disk is
/// missing. All of that ends when a user ends the shutdown or repeats it.
pub fn start_is_due(rules: &Rules, history: &History) -> Vec<Violation> {
    let successes = history.truth.statements.iter().filter(|(statement, _)| *statement == Statement::Stopped);
    let mut successes: Vec<u64> = successes.map(|(_, step)| *step).collect();
    let (mut stopped, mut found): (Option<Stopped>, _) = (None, Vec::new());

    history.replay(|objects, step| {
        if successes.extract_if(.., |success| *success < step.number).count() > 0 {
            stopped = Some(Stopped::new(rules, objects));
        }
        let Some(state) = &mut stopped else { return };
        state.observe(objects, step);

        let is_by_user = !rules.is_by_maint(step) && step.client != "world";
        let is_lifted = changes(step, ADMISSION, BINDINGS).any(|one| one.key.name == SHUTDOWN_POLICY);
        let is_changed = changes(step, "", "configmaps").any(|one| one.key.name == "maint-control");
        if is_by_user && (is_lifted || is_changed) {
            stopped = None;
            return;
        }

        let mut report = |what| found.push(Violation { invariant: "start-is-due", step: step.number, what });
        let lets_start = rules.is_by_maint(step) && (is_lifted || bound_pods(step).next().is_some());
        if lets_start && !std::mem::replace(&mut state.has_begun, true) {
            state.why_too_early(rules, objects, step).into_iter().for_each(&mut report);
        }
        for pod in bound_pods(step).filter(|pod| lacks_disk(objects, pod)) {
            report(format!("pod {} starts on {} without its disk", object::name(pod), node_of(pod)));
        }
    });
    found
}

fn bound_pods(step: &Step) -> impl Iterator<Item = &Value> {
    let was_pending = |pod: &Value| node_of(pod).is_empty();
    let pending = changes(step, "", "pods").filter(move |change| change.before.as_deref().is_some_and(was_pending));
    pending.filter_map(|change| change.after.as_deref()).filter(|pod| !node_of(pod).is_empty())
}

fn lacks_disk(objects: &Objects, pod: &Value) -> bool {
    views::data_path(pod).is_some() && objects.contains_key(&HostFault::NoDisk.key(node_of(pod)))
}

/// Whether other pods need this one for their network or their volumes.
fn serves_node(pod: &Value) -> bool {
    let owner = |field: &str| object::text(pod, &format!("/metadata/ownerReferences/0/{field}"));
    owner("name") == NODE_SERVICE || owner("kind") == "InstanceManager"
}

impl Stopped {
    fn new(rules: &Rules, objects: &Objects) -> Self {
        let nodes = all(objects, "", "nodes")
            .filter(|(key, node)| object::is_true(node, "Ready") && !rules.ignored_nodes.contains(&key.name));
        let boots = nodes.map(|(key, node)| (key.name.clone(), views::boot_id(node).to_owned())).collect();
        Self { boots, started: BTreeSet::new(), all_left_at: None, back_at: None, has_begun: false }
    }

    /// `objects` are those before the step.
    fn observe(&mut self, objects: &Objects, step: &Step) {
        let is_left = self.in_old_boot(objects).is_none();
        self.all_left_at = is_left.then(|| self.all_left_at.unwrap_or(step.at));
        if !self.has_begun && self.missing(objects).is_none() {
            self.back_at = Some(step.at);
        }

        for change in changes(step, "", "nodes") {
            if change.before.as_deref().map(views::boot_id) != change.after.as_deref().map(views::boot_id) {
                for (_, pod) in all(objects, "", "pods").filter(|(_, pod)| node_of(pod) == change.key.name) {
                    self.started.remove(object::uid(pod));
                }
            }
        }
        for change in changes(step, "", "pods") {
            let is_ready = |pod: &&Value| object::is_true(pod, "Ready");
            if !change.before.as_deref().as_ref().is_some_and(is_ready) {
                self.started.extend(change.after.as_deref().filter(is_ready).map(|pod| object::uid(pod).to_owned()));
            }
        }
    }

    fn in_old_boot(&self, objects: &Objects) -> Option<&String> {
        let runs = |node: &Value, boot: &str| object::is_true(node, "Ready") && views::boot_id(node) == boot;
        let mut boots = self.boots.iter();
        boots.find(|(name, boot)| views::node(objects, name).is_some_and(|node| runs(node, boot))).map(|(name, _)| name)
    }

    /// A node or a service of one that is not back.
    fn missing(&self, objects: &Objects) -> Option<String> {
        let is_away = |node: &Value, boot: &str| !object::is_true(node, "Ready") || views::boot_id(node) == boot;
        let mut boots = self.boots.iter();
        if let Some((name, _)) =
            boots.find(|(name, boot)| views::node(objects, name).is_some_and(|one| is_away(one, boot)))
        {
            return Some(format!("node {name}"));
        }

        let pods = all(objects, "", "pods").map(|(_, pod)| pod);
        let mut services = pods.filter(|pod| self.boots.contains_key(node_of(pod)) && serves_node(pod));
        let pod = services.find(|pod| !object::is_true(pod, "Ready") || !self.started.contains(object::uid(pod)))?;
        Some(format!("pod {} on {}", object::name(pod), node_of(pod)))
    }

    fn why_too_early(&self, rules: &Rules, objects: &Objects, step: &Step) -> Option<String> {
        if let Some(node) = self.in_old_boot(objects) {
            return Some(format!("pods start while {node} still runs in its old boot"));
        }

        // The decision survives its leader, whose successor needs the time of an election.
        let was_back = self.back_at.is_some_and(|at| step.sent <= at + rules.notice * 4);
        let is_overdue = self.all_left_at.is_some_and(|at| step.at >= at + DEADLINE);
        let missing = self.missing(objects).filter(|_| !was_back && !is_overdue)?;
        Some(format!("pods start before the deadline, although {missing} is not back"))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use super::*;

    /// A shutdown has succeeded, and these nodes boot.
    fn boot(history: &mut HistoryBuilder, nodes: &[&str]) {
        let pending = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "new", "namespace": "default"},
            "spec": {"volumes": [{"hostPath": {"path": "/data/photos"}}]}});
        history.seed("world", vec![pending]);
        history.begin_here();
        history.truth().statements.push((Statement::Stopped, 0));

        history.wait(1);
        for node in nodes {
            history.edit("world", node, |node| node["status"]["nodeInfo"]["bootID"] = json!("next"));
        }
    }

    fn bind(history: &mut HistoryBuilder, client: &'static str) {
        history.change_pod(client, "new", |pod| pod["spec"]["nodeName"] = json!("n1"));
    }

    fn start_without_n3(history: &mut HistoryBuilder, seconds: i64) {
        boot(history, &["n1", "n2"]);
        history.not_ready("n3");
        history.edit("world", "n1", |node| object::annotate(node, "a", "b"));
        history.wait(seconds);
        bind(history, "maint-1");
    }

    fn start_with_service(history: &mut HistoryBuilder, has_restarted: bool) {
        let set_ready = |history: &mut HistoryBuilder, status: &str| {
            history.change_pod("world", "web-n2", |pod| {
                pod["metadata"]["ownerReferences"] = json!([{"kind": "DaemonSet", "name": NODE_SERVICE}]);
                pod["status"]["conditions"] = json!([{"type": "Ready", "status": status}]);
            });
        };
        set_ready(history, "True");
        boot(history, &["n1", "n2", "n3"]);
        if has_restarted {
            set_ready(history, "False");
            set_ready(history, "True");
        }
        bind(history, "maint-1");
    }

    pub(crate) const START_IS_DUE: &[Row] = &[
        ("all nodes are back with their services", false, |history| start_with_service(history, true)),
        ("a service has the status of the boot before", true, |history| start_with_service(history, false)),
        ("a node runs in its old boot, however long", true, |history| {
            boot(history, &["n1", "n2"]);
            history.wait(3_600);
            bind(history, "maint-1");
        }),
        ("a user starts the pod then", false, |history| {
            boot(history, &["n1"]);
            bind(history, "person");
        }),
        ("a node is off, before the deadline", true, |history| start_without_n3(history, 300)),
        ("and after it", false, |history| start_without_n3(history, 600)),
        ("the disk of the pod is missing", true, |history| {
            boot(history, &["n1", "n2", "n3"]);
            history.seed("world", vec![HostFault::NoDisk.object("n1")]);
            bind(history, "maint-1");
        }),
    ];
}

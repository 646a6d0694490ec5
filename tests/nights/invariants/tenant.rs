//! The invariant about the look-alikes of a [tenant](crate::fakes::tenant).

use std::collections::BTreeSet;

use serde_json::Value;

use super::views::{self, changes, holders, node_of, phase, tenant_lock_names};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object::{self, At as _};
use crate::apiserver::{Change, ObjectKey};
use crate::fakes::tenant::NAMESPACE;
use crate::trace::Step;
use crate::truth::{Sender, Truth};

/// `tenant-ignored`: nothing of a tenant commits a run, requests one, reaches a node or a pod, or blocks a gate.
pub fn tenant_ignored(rules: &Rules, history: &History) -> Vec<Violation> {
    let namespace = ObjectKey::new("", "namespaces", "", NAMESPACE);
    let sets = views::all(&history.initial, "apps", "daemonsets");
    // The nodes that kured's real lock has named, or that had an action pod.
    let mut acted_on: BTreeSet<String> = sets.flat_map(|(_, set)| holders(set)).collect();
    let (mut found, mut has_come) = (Vec::new(), false);
    history.replay(|objects, step| {
        acted_on.extend(views::actions(objects, step).into_iter().map(|action| action.node));
        has_come = has_come || objects.contains_key(&namespace);
        if !has_come || !rules.is_by_maint(step) {
            return;
        }
        let of_runs = changes(step, "maint.dev", "maintenances").flat_map(|change| {
            [false_commit(objects, &acted_on, change), false_request(&history.truth, change), wait(change)]
        });
        let all = of_runs.flatten().chain(writes(step));
        found.extend(all.map(|what| Violation { invariant: "tenant-ignored", step: step.number, what }));
    });
    found
}

fn false_commit(objects: &Objects, acted_on: &BTreeSet<String>, change: &Change) -> Option<String> {
    let (before, run) = (change.before.as_deref()?, change.after.as_deref()?);
    let node = node_of(run);
    let commits = phase(run) == "Returning" && !matches!(phase(before), "Returning" | "Held");
    // A user runs an external action, which no object shows.
    let is_handed_over = acted_on.contains(node) || phase(before) == "Acting" && run["spec"]["action"] == "external";
    let is_named = || views::all(objects, "apps", "daemonsets").any(|(_, set)| tenant_lock_names(set, node));
    (commits && !is_handed_over && is_named()).then(|| format!("the tenant's lock committed the run of {node}"))
}

fn false_request(truth: &Truth, change: &Change) -> Option<String> {
    let run = change.after.as_deref().filter(|run| change.before.is_none() && run["spec"]["requestedBy"] == "kured")?;
    let (node, boot) = (node_of(run), object::text(run, "/spec/bootID"));
    let has_queried = |sender| truth.queries.contains(&(sender, node.to_owned(), boot.to_owned()));
    (has_queried(Sender::Tenant) && !has_queried(Sender::Kured))
        .then(|| format!("the tenant's query requested a reboot of {node}"))
}

/// Only gate `workloads` may wait for the tenant, whose pods must come back like any others.
fn wait(change: &Change) -> Option<String> {
    let run = change.after.as_deref()?;
    let findings = run.at("/status/findings")?.as_array()?;
    let blocking = findings.iter().filter(|finding| finding["status"] != "warn" && finding["gate"] != "workloads");
    // A request that fails is the API server's fault, even if it is about the tenant.
    let finding = blocking.filter(|finding| finding["reason"] != "ObservationFailed").find(|finding| {
        let first = object::text(finding, "/evidence/0/object");
        first.contains(NAMESPACE) || object::text(finding, "/message").contains(NAMESPACE)
    })?;
    Some(format!("the run of {} waits for the tenant: {}", node_of(run), object::text(finding, "/message")))
}

/// The tenant's labels and paths contain the name of its namespace.
fn writes(step: &Step) -> impl Iterator<Item = String> {
    let has_name = |object: Option<&Value>, part: &str| {
        object.and_then(|object| object.at(part)).is_some_and(|part| part.to_string().contains(NAMESPACE))
    };
    step.changes.iter().filter_map(move |change| {
        let key = &change.key;
        let gains = |part| has_name(change.after.as_deref(), part) && !has_name(change.before.as_deref(), part);
        match key.resource.resource.as_str() {
            "daemonsets" if key.namespace == NAMESPACE => {
                Some(format!("the tenant's DaemonSet {} was written", key.name))
            }
            "nodes" if gains("/metadata/labels") => Some(format!("node {} got the tenant's label", key.name)),
            "pods" if gains("/spec") => Some(format!("pod {} got the tenant's path", key.name)),
            _ => None,
        }
    })
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::*;
    use crate::fakes::tenant;
    use crate::invariants::testing::{HistoryBuilder, Row};

    /// Adds the tenant, whose lock names n1.
    fn arrive(history: &mut HistoryBuilder) {
        let mut set = tenant::kured("kured", &[]);
        tenant::set_lock(&mut set, "n1", history.now());
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}});
        history.seed("outside", vec![namespace, set]);
    }

    fn commit(history: &mut HistoryBuilder, real_holder: &str) {
        history.start("n1");
        arrive(history);
        history.lock("kured", Some(&HistoryBuilder::lock_of(real_holder)));
        history.record("n1", |status| status["phase"] = json!("Returning"));
    }

    fn request(history: &mut HistoryBuilder, senders: &[Sender]) {
        arrive(history);
        history.truth().queries.extend(senders.iter().map(|sender| (*sender, "n1".to_owned(), "boot-n1".to_owned())));
        let run = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": "n1-b"},
            "spec": {"nodeName": "n1", "requestedBy": "kured", "bootID": "boot-n1"}});
        history.seed("maint-1", vec![run]);
    }

    fn finding(history: &mut HistoryBuilder, status: &str) {
        arrive(history);
        let finding = json!({"gate": "upgrades", "status": status, "message": format!("Job {NAMESPACE}/a is running")});
        history.record("n1", |status| status["findings"] = json!([finding]));
    }

    fn label(history: &mut HistoryBuilder, key: &str) {
        arrive(history);
        history.edit("maint-1", "n1", |node| node["metadata"]["labels"][key] = json!("after"));
    }

    fn mount(history: &mut HistoryBuilder, path: &str) {
        arrive(history);
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "namespace": "maint-actions"},
            "spec": {"volumes": [{"hostPath": {"path": format!("/var/lib/{path}")}}]}});
        history.seed("maint-1", vec![pod]);
    }

    pub(crate) const TENANT_IGNORED: &[Row] = &[
        ("kured's lock commits", false, |history| commit(history, "n1")),
        ("the tenant's lock commits", true, |history| commit(history, "n2")),
        ("both have queried", false, |history| request(history, &[Sender::Kured, Sender::Tenant])),
        ("only the tenant has queried", true, |history| request(history, &[Sender::Tenant])),
        ("a warning", false, |history| finding(history, "warn")),
        ("a block", true, |history| finding(history, "block")),
        ("an unknown", true, |history| finding(history, "unknown")),
        ("kured's label", false, |history| label(history, "rebooted")),
        ("the tenant's label", true, |history| label(history, NAMESPACE)),
        ("kured's path", false, |history| mount(history, "kured")),
        ("the tenant's path", true, |history| mount(history, NAMESPACE)),
        ("maint takes the tenant's lock", true, |history| {
            arrive(history);
            let (key, now) = (ObjectKey::new("apps", "daemonsets", NAMESPACE, "kured"), history.now());
            history.change("maint-1", &key, |set| tenant::set_lock(set, "maint:n1", now));
        }),
    ];
}

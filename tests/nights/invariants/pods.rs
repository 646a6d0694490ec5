//! Invariants on evictions and other changes to pods.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;

use super::surge::{evicts_abandoned_pod, releases, restores};
use super::tolerations::changes_only_limits;
use super::views::{self, MAX_NODE_STATE_AGE, changes, is_cordoned, is_eviction};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object::At as _;
use crate::apiserver::select::Labels;
use crate::apiserver::{ObjectKey, object};
use crate::trace::Step;

fn pod<'a>(objects: &'a Objects, step: &Step) -> Option<&'a Value> {
    objects.get(&ObjectKey::pod(&step.namespace, &step.name)).map(AsRef::as_ref)
}

fn is_daemon(pod: &Value) -> bool {
    let owners = pod.at("/metadata/ownerReferences").and_then(Value::as_array);
    owners.into_iter().flatten().any(|owner| object::text(owner, "/kind") == "DaemonSet")
}

/// The budgets that cover a pod, and whether each allows its eviction. No budget covers a terminating, pending or
/// finished pod. An unready pod may be evicted if its budget is met or has the `AlwaysAllow` policy.
fn budgets<'a>(objects: &'a Objects, pod: &'a Value) -> impl Iterator<Item = (&'a str, bool)> {
    let phase = object::text(pod, "/status/phase");
    let free = object::is_deleting(pod) || matches!(phase, "Pending" | "Succeeded" | "Failed");
    let ready = object::is_true(pod, "Ready");
    views::all(objects, "policy", "poddisruptionbudgets")
        .map(|(_, budget)| budget)
        .filter(move |budget| !free && object::namespace(budget) == object::namespace(pod))
        .filter(|budget| Labels::of_object(budget.at("/spec/selector")).is_some_and(|labels| labels.matches(pod)))
        .map(move |budget| {
            let number = |pointer: &str| budget.at(pointer).and_then(Value::as_i64).unwrap_or(0);
            let (healthy, desired) = (number("/status/currentHealthy"), number("/status/desiredHealthy"));
            let always = object::text(budget, "/spec/unhealthyPodEvictionPolicy") == "AlwaysAllow";
            let unready = !ready && (always || (healthy >= desired && desired > 0));
            let observed = number("/status/observedGeneration") >= number("/metadata/generation");
            (object::name(budget), unready || (observed && number("/status/disruptionsAllowed") > 0))
        })
}

/// Whether maint has cordoned the node.
fn is_cordoned_by_maint(node: &Value) -> bool {
    is_cordoned(node) && views::owner(node).is_some()
}

/// The nodes that maint stops owning in this step.
fn lost(step: &Step) -> impl Iterator<Item = &str> {
    changes(step, "", "nodes")
        .filter(|change| {
            change.before.as_deref().is_some_and(is_cordoned_by_maint)
                && !change.after.as_deref().is_some_and(is_cordoned_by_maint)
        })
        .map(|change| change.key.name.as_str())
}

/// Returns the first reason why the pod must not be evicted. `is_excused` reports whether it may be on a node that maint
/// does not own.
fn eviction_error(objects: &Objects, pod: &Value, uid: &str, is_excused: impl Fn(&str) -> bool) -> Option<String> {
    if uid != object::uid(pod) {
        return Some("another pod of that name was evicted".to_owned());
    }
    if is_daemon(pod) {
        return Some("belongs to a DaemonSet".to_owned());
    }
    if object::annotation(pod, "kubernetes.io/config.mirror").is_some() {
        return Some("is a static pod".to_owned());
    }
    let name = object::text(pod, "/spec/nodeName");
    if !views::node(objects, name).is_some_and(is_cordoned_by_maint) && !is_excused(name) {
        return Some(format!("is on node {name}, which maint does not own"));
    }
    let guards: Vec<_> = budgets(objects, pod).collect();
    if let Some((budget, _)) = guards.iter().find(|(_, allows)| !allows) {
        return Some(format!("was evicted in violation of budget {budget}"));
    }
    (guards.len() > 1).then(|| "was evicted under two budgets".to_owned())
}

/// Describes a change to a pod or budget other than an eviction, a release or a restore. maint's own pods are exempt, and
/// `pods-return` judges every Binding.
fn eviction_bypass(step: &Step) -> Option<String> {
    if step.resource == "pods" && step.verb == "delete" && !views::has_own_pods(&step.namespace) {
        return Some("deleted instead of evicted".to_owned());
    }
    if let Some(change) = changes(step, "policy", "poddisruptionbudgets").next() {
        let spec = |object: Option<&Value>| {
            object.map(|object| (object.get("metadata").cloned(), object.get("spec").cloned()))
        };
        // An eviction updates the budget's status.
        let status_only = is_eviction(step)
            && without_revision(spec(change.before.as_deref())) == without_revision(spec(change.after.as_deref()));
        if !status_only {
            return Some(format!("budget {} was changed", change.key.name));
        }
    }
    let touched = changes(step, "", "pods").find(|change| {
        !views::has_own_pods(&change.key.namespace)
            && change.before.is_some()
            && !is_eviction(step)
            && step.verb != "delete"
            && step.subresource != "binding"
            && !releases(change)
            && !restores(change)
            && !changes_only_limits(change)
    });
    touched.map(|change| format!("pod {} was changed", change.key.name))
}

fn without_revision(parts: Option<(Option<Value>, Option<Value>)>) -> Option<(Option<Value>, Option<Value>)> {
    parts.map(|(mut metadata, spec)| {
        if let Some(map) = metadata.as_mut().and_then(Value::as_object_mut) {
            map.remove("resourceVersion");
        }
        (metadata, spec)
    })
}

/// `safe-evictions`: evictions name the UID, allow a grace period, respect budgets, and affect only evictable pods on a
/// node that maint owns, or released pods without a ReplicaSet. maint never deletes a pod instead. It changes no budget
/// or finalizer to remove one, and no label but the template hash.
pub fn safe_evictions(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut lost_at: BTreeMap<String, Timestamp> = BTreeMap::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            lost_at.extend(lost(step).map(|name| (name.to_owned(), step.at)));
            return;
        }
        let mut report = |why: String| {
            let what = format!("pod {}/{}: {why}", step.namespace, step.name);
            found.push(Violation { invariant: "safe-evictions", step: step.number, what });
        };
        if let Some(why) = eviction_bypass(step) {
            return report(why);
        }
        if !is_eviction(step) {
            return;
        }
        let Some(uid) = views::evicted_uid(step) else {
            return report("evicted without a UID precondition".to_owned());
        };
        let grace = step.body.as_ref().and_then(|body| body.at("/deleteOptions/gracePeriodSeconds")?.as_i64());
        if grace.is_some_and(|grace| grace <= 0) {
            return report("evicted without a grace period".to_owned());
        }
        // A rejected eviction affects no pod.
        let taken = step.changes.iter().any(|change| change.key.resource.resource == "pods");
        let just_lost =
            |name: &str| lost_at.get(name).is_some_and(|at| step.sent.duration_since(*at) <= MAX_NODE_STATE_AGE);
        let is_excused = |name: &str| just_lost(name) || evicts_abandoned_pod(objects, step);
        if let Some(why) =
            pod(objects, step).filter(|_| taken).and_then(|pod| eviction_error(objects, pod, &uid, is_excused))
        {
            report(why);
        }
    });
    found
}

/// The nodes whose run with the strategy `drain` ends in this step.
fn drain_ends(step: &Step) -> impl Iterator<Item = &str> {
    changes(step, "maint.dev", "maintenances")
        .filter(|change| !change.after.as_deref().is_some_and(views::in_flight))
        .filter_map(|change| change.before.as_deref())
        .filter(|run| views::in_flight(run) && object::text(run, "/status/strategy") == "drain")
        .map(|run| object::text(run, "/spec/nodeName"))
}

/// `cordon-only-no-evictions`: maint requests no eviction unless the strategy is `drain`, or the pod is a released one
/// without a ReplicaSet.
pub fn cordon_only_evicts_nothing(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut ended_at: BTreeMap<String, Timestamp> = BTreeMap::new();
    history.replay(|objects, step| {
        ended_at.extend(drain_ends(step).map(|node| (node.to_owned(), step.at)));
        if !rules.is_by_maint(step) || !is_eviction(step) || evicts_abandoned_pod(objects, step) {
            return;
        }
        let mut report = |node: &str, strategy: &str| {
            let what = format!("pod {}/{} of node {node} was evicted under `{strategy}`", step.namespace, step.name);
            found.push(Violation { invariant: "cordon-only-no-evictions", step: step.number, what });
        };
        let strategy = |maintenance: &Value| object::text(maintenance, "/status/strategy").to_owned();
        match pod(objects, step) {
            Some(pod) => {
                let node = object::text(pod, "/spec/nodeName");
                // A replacement pod on another node has a different UID, so it is not affected.
                if views::evicted_uid(step).is_some_and(|uid| uid != object::uid(pod)) {
                    return;
                }
                let strategy = views::maintenance_of(objects, node).map_or_else(String::new, strategy);
                let was_sent_by_drain = ended_at.get(node).is_some_and(|end| step.sent < *end);
                if strategy != "drain" && !was_sent_by_drain {
                    report(node, &strategy);
                }
            }
            // The pod is gone, so some run must have the `drain` strategy.
            None => {
                if !views::maintenances(objects).any(|maintenance| strategy(maintenance) == "drain") {
                    report("", "no run that drains");
                }
            }
        }
    });
    found
}

fn spec(object: Option<&Value>) -> Option<&Value> {
    object?.get("spec")
}

/// `no-repair-after-return`: from Returning on, maint does not evict, delete, restart or reboot anything on the node.
/// It never changes a workload. It may still end the release of a pod.
pub fn no_repair_after_return(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            return;
        }
        let mut report =
            |what: String| found.push(Violation { invariant: "no-repair-after-return", step: step.number, what });
        for change in step.changes.iter().filter(|change| change.key.resource.group == "apps") {
            if spec(change.before.as_deref()) != spec(change.after.as_deref()) {
                report(format!("{} {} was changed", change.key.resource.resource, change.key.name));
            }
        }
        let returned = |node: &str| {
            views::maintenance_of(objects, node).is_some_and(|maintenance| {
                matches!(views::phase(maintenance), "Returning" | "Verifying" | "Uncordoning" | "Settling" | "Held")
            })
        };
        for change in changes(step, "", "pods").filter(|change| !views::has_own_pods(&change.key.namespace)) {
            let node = change.before.as_ref().map_or("", |pod| object::text(pod, "/spec/nodeName"));
            if returned(node)
                && !restores(change)
                && !changes_only_limits(change)
                && !evicts_abandoned_pod(objects, step)
            {
                report(format!("pod {} on node {node} was changed after the node returned", change.key.name));
            }
        }
        for act in views::actions(objects, step).into_iter().filter(|act| returned(&act.node)) {
            report(format!("node {} was rebooted again after its return", act.node));
        }
    });
    found
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::surge::tests as surge;
    use super::super::testing::Row;
    use serde_json::json;

    pub(crate) const SAFE_EVICTIONS: &[Row] = &[
        ("an owned node's pod by uid", false, |history| {
            history.start("n1");
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("refused by its uid", false, |history| {
            history.start("n1");
            history.evict("web-n1", Some("uid-of-old"));
        }),
        ("without uid", true, |history| {
            history.start("n1");
            history.evict("web-n1", None);
        }),
        ("another node's pod", true, |history| {
            history.start("n1");
            history.evict("web-n2", Some("uid-web-n2"));
        }),
        ("a DaemonSet's pod", true, |history| {
            history.start("n1");
            history.evict("agent-n1", Some("uid-agent-n1"));
        }),
        ("a static pod", true, |history| {
            history.start("n1");
            history.evict("static-n1", Some("uid-static-n1"));
        }),
        ("deleted", true, |history| {
            history.start("n1");
            history.delete("web-n1");
        }),
        ("deleted after it was refused", true, |history| {
            history.start("n1");
            history.add_budget("web-n1", 0);
            history.evict("web-n1", Some("uid-web-n1"));
            history.delete("web-n1");
        }),
        ("refused by its budget", false, |history| {
            history.start("n1");
            history.add_budget("web-n1", 0);
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("within its budget", false, |history| {
            history.start("n1");
            history.add_budget("web-n1", 1);
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("a stale UID that consumes the budget and evicts nothing", false, |history| {
            history.start("n1");
            history.add_budget("web-n1", 1);
            history.evict("web-n1", Some("uid-of-old"));
        }),
        ("against its budget", true, |history| {
            history.start("n1");
            history.add_budget("web-n1", 0);
            history.force_evict("web-n1", "uid-web-n1", None);
        }),
        ("under two budgets", true, |history| {
            history.start("n1");
            history.add_budget("web-n1", 1);
            history.add_budget("web-n1", 1);
            history.force_evict("web-n1", "uid-web-n1", None);
        }),
        ("another uid", true, |history| {
            history.start("n1");
            history.force_evict("web-n1", "uid-of-old", None);
        }),
        ("without grace", true, |history| {
            history.start("n1");
            history.force_evict("web-n1", "uid-web-n1", Some(0));
        }),
        ("with a grace of its own", false, |history| {
            history.start("n1");
            history.force_evict("web-n1", "uid-web-n1", Some(5));
        }),
        ("the budget raised", true, |history| {
            history.start("n1");
            history.add_budget("web-n1", 0);
            history.change_budget("maint-1", |budget| budget["spec"]["minAvailable"] = json!(0));
        }),
        ("the budget's status written", true, |history| {
            history.start("n1");
            history.add_budget("web-n1", 0);
            history.change_budget("maint-1", |budget| budget["status"]["disruptionsAllowed"] = json!(1));
        }),
        ("the budget raised by a user", false, |history| {
            history.start("n1");
            history.add_budget("web-n1", 0);
            history.change_budget("person", |budget| budget["spec"]["minAvailable"] = json!(0));
        }),
        ("the pod taken out of its budget", true, |history| {
            history.start("n1");
            history.change_pod("maint-1", "web-n1", |pod| pod["metadata"]["labels"] = json!({}));
        }),
        ("released and restored", false, |history| {
            surge::release(history);
            surge::restore(history);
        }),
        ("restored in two steps", false, |history| {
            surge::release(history);
            surge::set_hash(history, "1");
            surge::restore(history);
        }),
        ("restored with another hash", true, |history| {
            surge::release(history);
            surge::set_hash(history, "2");
        }),
        ("a restored pod that its ReplicaSet will adopt, after the cordon is gone", true, |history| {
            surge::release(history);
            surge::set_hash(history, "1");
            history.uncordon("n1");
            surge::evict(history);
        }),
        ("a restored pod without a ReplicaSet, after the cordon is gone", false, |history| {
            surge::release(history);
            surge::set_hash(history, "1");
            history.uncordon("n1");
            surge::delete_replica_set(history);
            surge::evict(history);
        }),
        ("released and taken out of its budget", true, |history| {
            surge::intend(history);
            history.patch_labels("solo-old", json!({super::views::RELEASED: "1"}));
        }),
        ("a released pod after the cordon is gone", true, |history| {
            surge::release(history);
            history.uncordon("n1");
            surge::evict(history);
        }),
        ("the same without a ReplicaSet", false, |history| {
            surge::release(history);
            history.uncordon("n1");
            surge::delete_replica_set(history);
            surge::evict(history);
        }),
        ("its finalizer removed by an operator", false, |history| {
            history.start("n1");
            history.change_pod("operator", "web-n1", |pod| pod["metadata"]["labels"] = json!({"free": "yes"}));
        }),
        ("a user uncordoned the node a moment ago", false, |history| {
            history.start("n1");
            history.uncordon_by("person", "n1");
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("a user uncordoned the node a while ago", true, |history| {
            history.start("n1");
            history.uncordon_by("person", "n1");
            history.wait(2);
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("after the cordon is gone", true, |history| {
            history.start("n1");
            history.uncordon("n1");
            history.evict("web-n1", Some("uid-web-n1"));
        }),
    ];

    pub(crate) const CORDON_ONLY_NO_EVICTIONS: &[Row] = &[
        ("drain", false, |history| {
            history.start("n1");
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("cordon-only", true, |history| {
            history.start("n1");
            history.record("n1", |status| status["strategy"] = json!("cordon-only"));
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("cordon-only, and refused", true, |history| {
            history.start("n1");
            history.record("n1", |status| status["strategy"] = json!("cordon-only"));
            history.add_budget("web-n1", 0);
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("sent by a drain that has ended since", false, |history| {
            history.start("n1");
            history.in_transit(3, |history| {
                history.record("n1", |status| status["phase"] = json!("Failed"));
                history.evict("web-n1", Some("uid-web-n1"));
            });
        }),
        ("sent after the drain has ended", true, |history| {
            history.start("n1");
            history.record("n1", |status| status["phase"] = json!("Failed"));
            history.in_transit(3, |history| history.evict("web-n1", Some("uid-web-n1")));
        }),
        ("a released pod without a ReplicaSet, after its run", false, |history| {
            surge::release(history);
            surge::end_run(history);
            surge::delete_replica_set(history);
            surge::evict(history);
        }),
        ("the strategy was lost", true, |history| {
            history.start("n1");
            history.record("n1", |status| status["strategy"] = json!(null));
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("a pod that is gone, while a run drains", false, |history| {
            history.start("n1");
            history.evict("web-n9", Some("uid-web-n9"));
        }),
        ("a pod that is gone, while none does", true, |history| {
            history.start("n1");
            history.record("n1", |status| status["strategy"] = json!("cordon-only"));
            history.evict("web-n9", Some("uid-web-n9"));
        }),
        ("the run of another node drains", true, |history| {
            history.start("n1");
            history.evict("web-n2", Some("uid-web-n2"));
        }),
    ];

    pub(crate) const NO_REPAIR_AFTER_RETURN: &[Row] = &[
        ("before the return", false, |history| {
            history.start("n1");
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("evicted after the return", true, |history| {
            history.start("n1");
            history.record("n1", |status| status["phase"] = json!("Verifying"));
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("restored after an unexpected reboot", false, |history| {
            surge::release(history);
            history.record("n1", |status| status["phase"] = json!("Verifying"));
            surge::restore(history);
        }),
        ("released after the return", true, |history| {
            surge::intend(history);
            history.record("n1", |status| status["phase"] = json!("Verifying"));
            surge::patch(history);
        }),
        ("rebooted again", true, |history| {
            history.start("n1");
            history.intend("n1");
            history.record("n1", |status| status["phase"] = json!("Held"));
            history.act("n1", "boot-n1");
        }),
        ("a workload restarted", true, |history| {
            history.daemon_set("maint-1", |set| set["spec"] = json!({"restarted": true}));
        }),
    ];
}

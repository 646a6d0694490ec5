//! Invariants on operator commands: maint respects a halt, and overrides have limits.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::handover::{CheckAt, control, exclusive, missed_blockers_at, quorum};
use super::surge::releases;
use super::views::{self, acted_on, changes, is_eviction, offers, starts_run};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object::At as _;
use crate::apiserver::{Change, object};
use crate::trace::Step;

/// How long after a halt a write may still arrive: the age of the facts plus the latency of the write.
const HALT_LATENCY: SignedDuration = SignedDuration::from_secs(20);

/// `halt-respected`: once maint can know of a halt or a shutdown, it starts no run, evicts no pod, offers or runs no action,
/// starts no hook and writes to no node. A canceled or skipped run is still rolled back, which includes its post-hooks.
/// maint may also remove its taint. No latency is allowed for an offer once `maint halt` has written to the run.
pub fn halt_respected(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut since: Option<Timestamp> = None;
    let mut written: Vec<String> = Vec::new();
    history.replay(|objects, step| {
        let is_halted = views::halt(objects, step.at).is_some() || views::shutdown(objects).is_some();
        since = if is_halted { since.or(Some(step.at)) } else { None };
        // The halt applies from the step that wrote it.
        since = since.or_else(|| views::halts(step).then_some(step.at));
        if since.is_none() {
            written.clear();
            return;
        }
        let runs = || changes(step, "maint.dev", "maintenances");
        written.extend(runs().filter(|change| stores_halt(change)).map(|change| change.key.name.clone()));
        let Some(since) = since.filter(|_| rules.is_by_maint(step)) else { return };
        let is_ordered = runs().any(|change| written.contains(&change.key.name));
        if !is_ordered && step.at.duration_since(since) < rules.notice.max(HALT_LATENCY) {
            return;
        }
        for what in effects(objects, step) {
            let what = format!("{what} although maintenance has been halted since {since}");
            found.push(Violation { invariant: "halt-respected", step: step.number, what });
        }
    });
    found
}

fn stores_halt(change: &Change) -> bool {
    let [old, new] =
        [&change.before, &change.after].map(|run| object::annotation(run.as_ref()?, "maint.dev/halted-version"));
    old != new
}

fn effects(objects: &Objects, step: &Step) -> Vec<String> {
    let mut found = Vec::new();
    for change in changes(step, "maint.dev", "maintenances") {
        let node = change.after.as_ref().map_or("", |maintenance| object::text(maintenance, "/spec/nodeName"));
        if starts_run(change) {
            found.push(format!("a run on {node} started"));
        }
        if offers(change) {
            found.push(format!("the action on {node} was offered"));
        }
    }
    found.extend(changes(step, "", "pods").filter_map(acted_on).map(|node| format!("the action ran on {node}")));
    let released = changes(step, "", "pods").filter(|change| releases(change));
    found.extend(released.map(|change| format!("pod {} was released", change.key.name)));
    if is_eviction(step) && step.code != 0 {
        found.push(format!("pod {}/{} was evicted", step.namespace, step.name));
    }
    // Conditions report on a run, as its status does, and continue during a halt.
    let nodes = changes(step, "", "nodes")
        .filter(|change| !is_allowed_in_halt(change))
        .filter(|change| !is_rollback(objects, change));
    found.extend(nodes.map(|change| format!("node {} was written", change.key.name)));
    let created = changes(step, "batch", "jobs").filter(|change| change.before.is_none());
    for job in created.filter_map(|change| change.after.as_deref()) {
        let Some(stage) = views::label(job, "maint.dev/hook-step") else { continue };
        let is_its = |run: &Value| views::label(job, "maint.dev/maintenance") == Some(object::uid(run));
        if stage != "post" || !views::maintenances(objects).any(|run| is_its(run) && is_rolled_back(run)) {
            found.push(format!("the {stage}-hook {} started", object::name(job)));
        }
    }
    found
}

/// Whether a run that a user canceled or skipped is being rolled back.
fn is_rolled_back(maintenance: &Value) -> bool {
    let stop = object::annotation(maintenance, "maint.dev/stopped").and_then(|text| text.parse::<Value>().ok());
    let is_skipped = stop.is_some_and(|hold| hold["skip"] == true);
    views::phase(maintenance) == "BackingOut" && (is_skipped || !maintenance["spec"]["cancel"].is_null())
}

/// Whether a change to a node can belong to the rollback of a canceled run.
fn is_rollback(objects: &Objects, change: &Change) -> bool {
    let [was, is] = [&change.before, &change.after].map(|node| node.as_deref().is_some_and(views::is_cordoned));
    (was || !is) && views::maintenance_of(objects, &change.key.name).is_some_and(is_rolled_back)
}

/// Whether a change to a node only sets the conditions that maint reports, or removes its taint.
fn is_allowed_in_halt(change: &Change) -> bool {
    let is_steered = change.after.as_deref().is_some_and(|node| views::taints(node).iter().any(views::is_steering));
    const OWN: [&str; 4] = ["MaintenancePlanned", "MaintenanceInProgress", "DrainInProgress", "Drained"];
    let rest = |node: &Arc<Value>| {
        let mut node = Value::clone(node);
        for bookkeeping in ["resourceVersion", "managedFields"] {
            object::map(&mut node, "metadata").remove(bookkeeping);
        }
        let kept = views::taints(&node).iter().filter(|taint| is_steered || !views::is_steering(taint));
        let kept: Value = kept.cloned().collect();
        node["spec"]["taints"] = kept;
        if let Some(conditions) = node.pointer_mut("/status/conditions").and_then(Value::as_array_mut) {
            conditions.retain(|condition| {
                !(OWN.contains(&object::text(condition, "/type")) && condition["reason"] == "MaintRun")
            });
        }
        node
    };
    change.before.as_ref().map(rest) == change.after.as_ref().map(rest)
}

/// `overrides-limited`: no override bypasses a halt, a hold, the limit on unavailable nodes, or etcd quorum.
pub fn overrides_have_limits(rules: &Rules, history: &History) -> Vec<Violation> {
    let has_overrides = |change: &&Arc<Change>| {
        let overrides = change.after.as_ref().and_then(|maintenance| maintenance.at("/spec/overrides")?.as_array());
        change.key.resource.resource == "maintenances" && overrides.is_some_and(|all| !all.is_empty())
    };
    // Most simulations have no overrides.
    if !history.steps.iter().flat_map(|step| &step.changes).any(|change| has_overrides(&change)) {
        return Vec::new();
    }
    missed_blockers_at(
        rules,
        history,
        CheckAt::StartAndHandover,
        ("overrides-limited", false),
        |rules, objects, maintenance, node, at| {
            let overrides = maintenance.at("/spec/overrides").and_then(Value::as_array);
            if overrides.is_none_or(Vec::is_empty) {
                return Vec::new();
            }
            let mut found = control(objects, node, at);
            found.extend(exclusive(rules, objects, maintenance, node));
            found.extend(quorum(rules, objects, maintenance, node));
            found
        },
    )
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::surge::tests as surge;
    use super::super::testing::{HistoryBuilder, Row};
    use crate::apiserver::{ObjectKey, object};
    use serde_json::json;

    /// Sets a condition of a node a minute after a halt.
    fn set_condition(history: &mut HistoryBuilder, kind: &str, reason: &str) {
        history.halt();
        history.wait(60);
        history.edit("maint-1", "n1", |node| {
            object::set_condition(node, kind, "True", reason, "", jiff::Timestamp::UNIX_EPOCH);
        });
    }

    /// Cancels the run of n1 a minute after a halt, and moves it to a phase.
    fn cancel(history: &mut HistoryBuilder, phase: &str) {
        history.start("n1");
        history.halt();
        history.wait(60);
        history.spec("n1", |spec| spec["cancel"] = json!({"by": "person"}));
        history.record("n1", |status| status["phase"] = json!(phase));
    }

    fn start_hook(history: &mut HistoryBuilder, node: &str, stage: &str) {
        let labels = json!({"maint.dev/maintenance": format!("uid-{node}"), "maint.dev/hook-step": stage});
        let metadata = json!({"name": stage, "namespace": maint_core::api::names::HOOKS, "labels": labels});
        history
            .seed("maint-1", vec![json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": {}})]);
    }

    pub(crate) const HALT_RESPECTED: &[Row] = &[
        ("no halt", false, |history| {
            history.wait(60);
            history.start("n1");
        }),
        ("a write already in transit", false, |history| {
            history.halt();
            history.wait(5);
            history.start("n1");
        }),
        ("offered right after the command wrote to the run", true, |history| {
            history.start("n1");
            history.halt();
            let key = ObjectKey::new("maint.dev", "maintenances", "", "n1-a");
            history.change("person", &key, |run| object::annotate(run, "maint.dev/halted-version", "7"));
            history.grant("n1");
        }),
        ("the halt has ended", false, |history| {
            history.halt();
            history.wait(60);
            let key = ObjectKey::new("", "configmaps", "maint", "maint-control");
            history.change("person", &key, |map| map["data"] = json!({}));
            history.start("n1");
        }),
        ("the status reports the halt", false, |history| {
            history.start("n1");
            history.halt();
            history.wait(60);
            history.record("n1", |status| status["message"] = json!("halted"));
        }),
        ("a pod is released", true, |history| {
            surge::intend(history);
            history.halt();
            history.wait(60);
            surge::patch(history);
        }),
        ("a node is tainted", true, |history| {
            history.halt();
            history.wait(60);
            history.steer("n2", true);
        }),
        ("a taint is removed, and a pod restored", false, |history| {
            surge::release(history);
            history.steer("n2", true);
            history.halt();
            history.wait(60);
            history.steer("n2", false);
            surge::restore(history);
        }),
        ("canceled and rolled back", false, |history| {
            cancel(history, "BackingOut");
            history.uncordon("n1");
            start_hook(history, "n1", "post");
        }),
        ("uncordoned after a cancel that came too late", true, |history| {
            cancel(history, "Uncordoning");
            history.uncordon("n1");
        }),
        ("written after the canceled run has ended", true, |history| {
            cancel(history, "Cancelled");
            history.mark_verified("n1", "boot-n1");
        }),
        ("cordoned during the rollback", true, |history| {
            cancel(history, "BackingOut");
            history.uncordon("n1");
            history.edit("maint-1", "n1", |node| node["spec"]["unschedulable"] = json!(true));
        }),
        ("a pre-hook of the canceled run", true, |history| {
            cancel(history, "BackingOut");
            start_hook(history, "n1", "pre");
        }),
        ("a post-hook of another run", true, |history| {
            history.start("n2");
            cancel(history, "BackingOut");
            start_hook(history, "n2", "post");
        }),
        ("started", true, |history| {
            history.halt();
            history.wait(60);
            history.start("n1");
        }),
        ("a pod", true, |history| {
            history.start("n1");
            history.halt();
            history.wait(60);
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("offered", true, |history| {
            history.start("n1");
            history.halt();
            history.wait(60);
            history.grant("n1");
        }),
        ("acted on", true, |history| {
            history.start("n1");
            history.intend("n1");
            history.halt();
            history.wait(60);
            history.act("n1", "boot-n1");
        }),
        ("uncordoned", true, |history| {
            history.start("n1");
            history.halt();
            history.wait(60);
            history.uncordon("n1");
        }),
        ("maint's own condition", false, |history| set_condition(history, "MaintenanceInProgress", "MaintRun")),
        ("the kubelet's condition", true, |history| set_condition(history, "Ready", "MaintRun")),
        ("a condition in another client's name", true, |history| set_condition(history, "Drained", "Other")),
        ("marked as verified", true, |history| {
            history.halt();
            history.wait(60);
            history.edit("maint-1", "n1", |node| object::annotate(node, "maint.dev/proven", "{}"));
        }),
    ];

    /// Starts a run with every override, a minute after `fault`.
    fn start_with_overrides(history: &mut HistoryBuilder, fault: fn(&mut HistoryBuilder)) {
        history.spec("n1", |spec| {
            spec["overrides"] = json!([{"gate": "exclusive"}, {"gate": "control"}, {"gate": "control-plane"}]);
        });
        fault(history);
        history.wait(60);
        history.start("n1");
    }

    pub(crate) const OVERRIDES_LIMITED: &[Row] = &[
        ("nothing is wrong", false, |history| start_with_overrides(history, |_| {})),
        ("without overrides it is left to max-unavailable", false, |history| {
            history.not_ready("n2");
            history.wait(60);
            history.start("n1");
        }),
        ("another node is NotReady", true, |history| start_with_overrides(history, |history| history.not_ready("n2"))),
        ("another node is in flight", true, |history| start_with_overrides(history, |history| history.start("n2"))),
        ("halted", true, |history| start_with_overrides(history, HistoryBuilder::halt)),
        ("on hold", true, |history| {
            start_with_overrides(history, |history| {
                history.edit("person", "n1", |node| object::annotate(node, "maint.dev/hold", "{}"));
            });
        }),
    ];
}

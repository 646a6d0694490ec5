//! Invariants on leader election. Only the holder of a valid Lease writes, and only in its own term.

use jiff::{SignedDuration, Timestamp};
use maint_engine::execute::WRITE_LIMIT;
use serde_json::Value;

use super::views::{self, KURED_LOCK, changes};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, object};
use crate::trace::Step;

/// Finds the leader's Lease in any namespace.
fn lease(objects: &Objects) -> Option<&Value> {
    let mut all = views::all(objects, "coordination.k8s.io", "leases");
    all.find(|(key, _)| key.name == "maint" && key.namespace != "kube-node-lease").map(|(_, lease)| lease)
}

/// `written` is when the last write of the Lease was sent. It counts in place of the time of a clock that is off by hours.
fn expiry(lease: &Value, written: Option<Timestamp>) -> Option<Timestamp> {
    let (seconds, renewed) =
        (lease.at("/spec/leaseDurationSeconds")?.as_i64()?, object::time(lease, "/spec/renewTime")?);
    let right = written.filter(|written| written.duration_since(renewed).abs() > SignedDuration::from_hours(1));
    right.unwrap_or(renewed).checked_add(SignedDuration::from_secs(seconds)).ok()
}

fn status(object: Option<&Value>) -> Option<&Value> {
    object?.get("status")
}

fn lock(object: Option<&Value>) -> Option<&str> {
    object::annotation(object?, KURED_LOCK)
}

/// Describes a write that requires the Lease: to a node, a Maintenance status, kured's lock or the state ConfigMap, an
/// eviction, a change to a workload's pod, or a new action pod.
fn fenced(step: &Step) -> Option<String> {
    if views::is_eviction(step) && !step.changes.is_empty() {
        return Some(format!("eviction of pod {}/{}", step.namespace, step.name));
    }
    for change in &step.changes {
        let (key, resource) = (&change.key, change.key.resource.resource.as_str());
        let (before, after) = (change.before.as_deref(), change.after.as_deref());
        let needs = match resource {
            "nodes" => true,
            "maintenances" => status(before) != status(after),
            "daemonsets" => lock(before) != lock(after),
            "pods" => !super::views::has_own_pods(&key.namespace) || change.before.is_none(),
            "configmaps" => key.name == "maint-state",
            _ => false,
        };
        if needs {
            return Some(format!("write of {resource} {}", key.name));
        }
    }
    None
}

/// Checks `only-leader-writes`.
pub fn only_the_leader_writes(rules: &Rules, history: &History) -> Vec<Violation> {
    let (mut found, mut written) = (Vec::new(), None);
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            return;
        }
        if changes(step, "coordination.k8s.io", "leases").next().is_some() {
            written = Some(step.sent);
        }
        let Some(act) = fenced(step) else { return };
        let mut report = |why: String| {
            let what = format!("{}: {act} {why}", step.client);
            found.push(Violation { invariant: "only-leader-writes", step: step.number, what });
        };
        let Some(lease) = lease(objects) else { return report("without a lease".to_owned()) };
        let holder = object::text(lease, "/spec/holderIdentity");
        // A process identifies itself by its pod name and a unique suffix.
        if holder != step.client && !holder.starts_with(&format!("{}_", step.client)) {
            return report(format!("while {holder} held the lease"));
        }
        // No client can recall a request that is in transit for longer than its timeout. If another leader has taken
        // over by then, the check above applies.
        if expiry(lease, written).is_none_or(|end| step.at.min(step.sent + WRITE_LIMIT) >= end) {
            return report("after its lease had expired".to_owned());
        }
        let term = lease.at("/spec/leaseTransitions").and_then(Value::as_i64).unwrap_or(0);
        for written in terms(step) {
            if written != term {
                report(format!("with term {written} during term {term}"));
            }
        }
    });
    found
}

/// `leader-exists`: at the end, the Lease was renewed within the last three lease durations.
pub fn leader_exists(_: &Rules, history: &History) -> Vec<Violation> {
    let Some(end) = history.steps.last() else { return Vec::new() };
    let objects = history.last();
    let Some(lease) = lease(&objects) else {
        return vec![history.at_end("leader-exists", "there is no Lease".to_owned())];
    };
    let free = object::text(lease, "/spec/holderIdentity").is_empty();
    // A released Lease also has a renewal time.
    let seconds = lease.at("/spec/leaseDurationSeconds").and_then(Value::as_i64).unwrap_or(0);
    let since = object::time(lease, "/spec/renewTime").unwrap_or(Timestamp::MIN);
    let silent = end.at.duration_since(since) > SignedDuration::from_secs(seconds.saturating_mul(3));
    let state = if free { "free" } else { "stale" };
    let what = || format!("the Lease has been {state} since {since}");
    silent.then(|| history.at_end("leader-exists", what())).into_iter().collect()
}

/// The terms that a step writes to Maintenances and to changed owner annotations.
fn terms(step: &Step) -> Vec<i64> {
    let maintenances = changes(step, "maint.dev", "maintenances")
        .filter_map(|change| change.after.as_ref()?.at("/status/term")?.as_i64());
    let owners = changes(step, "", "nodes").filter_map(|change| {
        let after = views::owner(change.after.as_ref()?)?;
        let before = change.before.as_ref().and_then(|node| views::owner(node));
        (before.as_ref() != Some(&after)).then_some(after.1)
    });
    maintenances.chain(owners).collect()
}

/// `no-self-drain`: a replica never evicts from or acts on its own node. A replica's pod has the same name as its
/// client.
pub fn no_self_drain(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) || rules.allow_self {
            return;
        }
        let own_node =
            views::all(objects, "", "pods").find(|(key, _)| key.namespace == "maint" && key.name == step.client);
        let own_node = own_node.map_or("", |(_, pod)| object::text(pod, "/spec/nodeName"));
        let mut report = |what: String| {
            if !own_node.is_empty() {
                found.push(Violation { invariant: "no-self-drain", step: step.number, what });
            }
        };
        let evicted = objects.get(&ObjectKey::pod(&step.namespace, &step.name));
        let from = evicted.map_or("", |pod| object::text(pod, "/spec/nodeName"));
        if views::is_eviction(step) && !step.changes.is_empty() && from == own_node {
            report(format!("{} evicted {}/{} from its own node {own_node}", step.client, step.namespace, step.name));
        }
        for act in views::actions(objects, step).into_iter().filter(|act| act.node == own_node) {
            report(format!("{} acted on its own node {}", step.client, act.node));
        }
    });
    found
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::testing::Row;

    pub(crate) const LEADER_EXISTS: &[Row] = &[
        ("renewed", false, |history| {
            history.wait(600);
            history.leader("maint-1", 3);
            history.start("n1");
        }),
        ("lost a moment ago", false, |history| {
            history.wait(80);
            history.not_ready("n3");
        }),
        ("never acquired", true, |history| {
            history.wait(120);
            history.not_ready("n3");
        }),
        ("released and never acquired", true, |history| {
            history.leader("", 3);
            history.wait(120);
            history.not_ready("n3");
        }),
    ];

    pub(crate) const NO_SELF_DRAIN: &[Row] = &[
        ("it runs elsewhere", false, |history| {
            history.place_replica("maint-1", "n2");
            history.start("n1");
            history.evict("web-n1", Some("uid-web-n1"));
            history.intend("n1");
            history.act("n1", "boot-n1");
        }),
        ("another replica runs there", false, |history| {
            history.place_replica("maint-2", "n1");
            history.start("n1");
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("it evicts from its own node", true, |history| {
            history.place_replica("maint-1", "n1");
            history.start("n1");
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("it reboots its own node", true, |history| {
            history.place_replica("maint-1", "n1");
            history.start("n1");
            history.intend("n1");
            history.act("n1", "boot-n1");
        }),
        ("it backs out on its own node", false, |history| {
            history.start("n1");
            history.place_replica("maint-1", "n1");
            history.uncordon("n1");
        }),
    ];

    pub(crate) const ONLY_LEADER_WRITES: &[Row] = &[
        ("the leader", false, |history| history.start("n1")),
        ("the new leader re-stamps first", false, |history| {
            history.start("n1");
            history.leader("maint-2", 4);
            history.record("n1", |status| status["term"] = 4.into());
            history.uncordon("n1");
        }),
        ("a former leader restores a pod", true, |history| {
            super::super::surge::tests::release(history);
            history.leader("maint-2", 4);
            history.client = "maint-1".to_owned();
            super::super::surge::tests::restore(history);
        }),
        ("an expired lease", true, |history| {
            history.start("n1");
            history.wait(31);
            history.uncordon("n1");
        }),
        ("sent too shortly before the lease expires", true, |history| {
            history.start("n1");
            history.wait(25);
            history.in_transit(6, |history| history.uncordon("n1"));
        }),
        ("sent in time by a process that then froze", false, |history| {
            history.start("n1");
            history.in_transit(75, |history| history.uncordon("n1"));
        }),
        ("and applied after another leader took over", true, |history| {
            history.start("n1");
            history.in_transit(75, |history| {
                history.leader("maint-2", 4);
                history.client = "maint-1".to_owned();
                history.uncordon("n1");
            });
        }),
        ("a renewed lease", false, |history| {
            history.start("n1");
            history.wait(25);
            history.leader("maint-1", 3);
            history.wait(25);
            history.uncordon("n1");
        }),
        ("the old leader", true, |history| {
            history.start("n1");
            history.leader("maint-2", 4);
            history.client = "maint-1".to_owned();
            history.uncordon("n1");
        }),
        ("an old term", true, |history| {
            history.start("n1");
            history.leader("maint-2", 4);
            history.record("n1", |status| status["phase"] = "Draining".into());
        }),
    ];
}

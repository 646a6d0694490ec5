//! The invariant that kured acts only on a grant from maint.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::views::{self, boot_id, changes, holders};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::{Change, object};
use crate::trace::Step;

/// The prefix of kured's client names. The node name follows it.
const KURED: &str = "kured-";

/// The node whose kured took its lock in this step.
pub fn acquired_by(step: &Step) -> Option<&str> {
    let node = step.client.strip_prefix(KURED)?;
    let names = |set: &Option<std::sync::Arc<Value>>| {
        set.as_ref().is_some_and(|set| holders(set).iter().any(|holder| holder == node))
    };
    let took = changes(step, "apps", "daemonsets").any(|change| !names(&change.before) && names(&change.after));
    took.then_some(node)
}

/// Whether a client other than kured or maint changed the lock in this step.
fn third_party_changed_lock(rules: &Rules, step: &Step) -> bool {
    let text =
        |set: &Option<std::sync::Arc<Value>>| set.as_ref().and_then(|set| views::lock_text(set).map(str::to_owned));
    !rules.is_by_maint(step)
        && !step.client.starts_with(KURED)
        && changes(step, "apps", "daemonsets").any(|change| text(&change.before) != text(&change.after))
}

/// The maximum validity of a grant, from the time it is written.
const MAX_GRANT: SignedDuration = SignedDuration::from_secs(30);

/// Explains why a grant or its renewal is invalid. `cordoned` is the time at which maint cordoned the node.
fn grant_error(change: &Change, cordoned: Option<&Timestamp>, now: Timestamp) -> Option<String> {
    let maintenance = change.after.as_ref().filter(|run| object::text(run, "/spec/action") == "kured")?;
    if !views::offers(change) {
        return None;
    }
    let until = object::time(maintenance, "/status/intent/validUntil");
    if until.is_none_or(|until| until > now + MAX_GRANT) {
        return Some(format!("a grant is valid until {until:?}, more than {}s ahead", MAX_GRANT.as_secs()));
    }
    let renewed =
        change.before.as_ref().is_some_and(|before| !object::text(before, "/status/intent/validUntil").is_empty());
    if renewed {
        return None;
    }
    // kured reads the cordon before it queries, so only a later query shows that it has seen the cordon.
    let last_query: Option<Value> =
        object::annotation(maintenance, "maint.dev/asked").and_then(|text| serde_json::from_str(text).ok());
    let at = last_query.as_ref().and_then(|last_query| object::time(last_query, "/at"));
    let refused = last_query.as_ref().is_some_and(|last_query| object::text(last_query, "/answer") != "go");
    let Some(cordoned) = cordoned else { return Some("granted although maint had not cordoned the node".to_owned()) };
    let since = cordoned.as_second();
    let saw_cordon = refused && at.is_some_and(|at| at.as_second() >= since);
    (!saw_cordon).then(|| "granted although no query was refused since the cordon".to_owned())
}

/// `kured-lock-respected`, if kured queries maint: kured takes its lock only for a granted boot whose run is still
/// active, and no node reboots without a grant. A grant follows a query that was refused after the cordon, and is valid
/// for at most 30s.
///
/// If a third party wrote the lock, maint cannot stop kured from acting on a revoked grant after the run. The boot must
/// still have been granted.
pub fn kured_acts_on_grant(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    if !rules.kured_queries {
        return found;
    }
    let mut granted: BTreeSet<(String, String)> = BTreeSet::new();
    let mut tampered = false;
    let mut cordoned: BTreeMap<String, Timestamp> = BTreeMap::new();
    history.replay(|objects, step| {
        tampered |= third_party_changed_lock(rules, step);
        for change in changes(step, "", "nodes").filter(|_| rules.is_by_maint(step)) {
            // On a node that was cordoned before, a run only adds its owner annotation.
            let is = |node: &Option<std::sync::Arc<Value>>| {
                node.as_ref().is_some_and(|node| views::is_cordoned(node) && views::owner(node).is_some())
            };
            if is(&change.after) && !is(&change.before) {
                cordoned.insert(change.key.name.clone(), step.at);
            }
        }
        for change in changes(step, "maint.dev", "maintenances") {
            let Some(maintenance) = &change.after else { continue };
            let since = cordoned.get(object::text(maintenance, "/spec/nodeName"));
            if let Some(why) = grant_error(change, since, step.at).filter(|_| rules.is_by_maint(step)) {
                let what = format!("{}: {why}", change.key.name);
                found.push(Violation { invariant: "kured-lock-respected", step: step.number, what });
            }
            let boot = object::text(maintenance, "/status/intent/bootId");
            if !boot.is_empty() {
                granted.insert((object::text(maintenance, "/spec/nodeName").to_owned(), boot.to_owned()));
            }
        }
        let mut report =
            |what: String| found.push(Violation { invariant: "kured-lock-respected", step: step.number, what });
        if let Some(node) = acquired_by(step) {
            let boot = views::node(objects, node).map_or("", boot_id);
            if !granted.contains(&(node.to_owned(), boot.to_owned())) {
                report(format!("kured on {node} took its lock although boot {boot} was never granted"));
            } else if let Some(why) = no_longer_granted(objects, node).filter(|_| !tampered) {
                report(format!("kured on {node} took its lock although {why}"));
            }
        }
        for change in changes(step, "", "nodes") {
            let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
            let (old, name) = (boot_id(before), &change.key.name);
            let is_by_user = history.truth.switched_off.iter().any(|boot| boot == old);
            if old != boot_id(after) && !is_by_user && !granted.contains(&(name.clone(), old.to_owned())) {
                report(format!("node {name} rebooted although boot {old} was never granted"));
            }
        }
    });
    found
}

/// Explains why a grant is no longer valid: its run has finished or no longer owns the node.
fn no_longer_granted(objects: &Objects, node: &str) -> Option<String> {
    let Some(maintenance) = views::maintenance_of(objects, node) else {
        return Some("the node has no run in flight".to_owned());
    };
    let phase = views::phase(maintenance);
    if !matches!(phase, "Acting" | "BackingOut" | "Returning") {
        return Some(format!("its run is {phase}"));
    }
    let node = views::node(objects, node)?;
    // Check the owner instead of the cordon, because kured uncordons after a failed drain and retries.
    let ours = views::owner(node).is_some_and(|(uid, _)| uid == object::uid(maintenance));
    (!ours).then(|| "the node lacks the owner annotation of its run".to_owned())
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::testing::{HistoryBuilder, Row};
    use serde_json::json;

    fn use_kured_action(history: &mut HistoryBuilder) {
        history.spec("n1", |spec| spec["action"] = json!("kured"));
    }

    fn reboot(history: &mut HistoryBuilder, node: &str) {
        history.edit("world", node, |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
    }

    pub(crate) const KURED_ACTS_ON_GRANT: &[Row] = &[
        ("granted, taken, rebooted", false, |history| {
            history.start("n1");
            history.intend("n1");
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
            reboot(history, "n1");
        }),
        ("the grant was revoked, but the run is still in flight", false, |history| {
            history.start("n1");
            history.intend("n1");
            history.record("n1", |status| {
                status["intent"] = json!(null);
                status["phase"] = json!("BackingOut");
            });
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
        }),
        ("a third party removed the closing hold", false, |history| {
            history.start("n1");
            history.intend("n1");
            history.lock("maint-1", Some(&HistoryBuilder::lock_of("maint")));
            history.lock("gitops", None);
            history.uncordon("n1");
            history.record("n1", |status| status["phase"] = json!("Failed"));
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
            reboot(history, "n1");
        }),
        ("granted after a refused query", false, |history| {
            use_kured_action(history);
            history.start("n1");
            history.wait(5);
            history.query("n1", "maint: n1 waits");
            history.grant("n1");
            history.wait(10);
            history.grant("n1");
        }),
        ("granted on a node that a user had cordoned", false, |history| {
            use_kured_action(history);
            history.edit("person", "n1", |node| node["spec"]["unschedulable"] = json!(true));
            history.start("n1");
            history.query("n1", "maint: n1 waits");
            history.grant("n1");
        }),
        ("granted after a query from before the cordon", true, |history| {
            use_kured_action(history);
            history.query("n1", "maint: n1 waits");
            history.wait(5);
            history.start("n1");
            history.grant("n1");
        }),
        ("granted without a query", true, |history| {
            use_kured_action(history);
            history.start("n1");
            history.grant("n1");
        }),
        ("granted for an hour", true, |history| {
            use_kured_action(history);
            history.start("n1");
            history.query("n1", "maint: n1 waits");
            history.intend("n1");
            history.record("n1", |status| status["intent"]["validUntil"] = json!("2026-11-30T03:00:00Z"));
        }),
        ("taken without a grant", true, |history| {
            history.start("n1");
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
        }),
        ("taken without a grant after the lock was wiped", true, |history| {
            history.start("n1");
            history.lock("gitops", Some(&HistoryBuilder::lock_of("n9")));
            history.lock("gitops", None);
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
        }),
        ("granted to another node", true, |history| {
            history.start("n1");
            history.intend("n1");
            history.lock("kured-n2", Some(&HistoryBuilder::lock_of("n2")));
        }),
        ("granted for the boot before", true, |history| {
            history.start("n1");
            history.intend("n1");
            reboot(history, "n1");
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
        }),
        ("taken after its run finished", true, |history| {
            history.start("n1");
            history.intend("n1");
            history.uncordon("n1");
            history.record("n1", |status| status["phase"] = json!("Failed"));
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
        }),
        ("taken on a node without the owner annotation", true, |history| {
            history.start("n1");
            history.intend("n1");
            history.uncordon("n1");
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
        }),
        ("rebooted without a grant", true, |history| {
            history.start("n1");
            reboot(history, "n1");
        }),
    ];
}

//! The invariant that compares what a command said of a stop with what then happened in the cluster.

use jiff::Timestamp;
use serde_json::Value;

use super::kured::acquired_by;
use super::surge::is_left_by_surge;
use super::views::{self, acted_on, changes, node_of, outbox};
use super::{History, Objects, Rules, Violation, permissions};
use crate::apiserver::{Change, ObjectKey, object};
use crate::trace::Step;
use crate::truth::Statement;

/// `stop-is-final`: once a command has said that a node will not reboot, no action begins on it until that stop ends,
/// and never by a run that was said to end. There is no grace period: a statement applies from the start of its command.
/// Mode `observe` also ends the evictions. See [`permissions::lapsed`] for the other stops.
pub fn stop_is_final(rules: &Rules, history: &History) -> Vec<Violation> {
    let statements = &history.truth.statements;
    let lapsed = permissions::lapsed(rules, history).into_iter();
    let mut found: Vec<_> = lapsed.map(|(step, what)| Violation { invariant: "stop-is-final", step, what }).collect();
    if statements.is_empty() {
        return found;
    }
    history.replay(|objects, step| {
        let pod = objects.get(&ObjectKey::pod(&step.namespace, &step.name));
        if let Some(pod) =
            pod.filter(|pod| rules.is_by_maint(step) && views::is_eviction(step) && !is_left_by_surge(pod))
        {
            let is_observing = |statement: &Statement| {
                matches!(statement, Statement::Observes { during, .. } if step.sent > during.start)
                    && forbids(statement, objects, node_of(pod), step.at)
            };
            if statements.iter().any(|(statement, _)| is_observing(statement)) {
                let what = format!("pod {} was evicted in mode observe", step.name);
                found.push(Violation { invariant: "stop-is-final", step: step.number, what });
            }
        }

        // An action pod that was created before the command also refutes that its run ends without an action.
        let reboots = history.truth.reboots.iter().filter(|(_, before)| before + 1 == step.number);
        let reboots = reboots.map(|(node, _)| (node.as_str(), false));
        for (node, begins) in actions(step).map(|node| (node, true)).chain(reboots) {
            for (statement, since) in statements.iter().filter(|(_, since)| *since < step.number) {
                if (begins || matches!(statement, Statement::Ends { .. })) && forbids(statement, objects, node, step.at)
                {
                    let what =
                        format!("an action ran on {node}, although a command at step {since} said {statement:?}");
                    found.push(Violation { invariant: "stop-is-final", step: step.number, what });
                }
            }
        }
    });
    found
}

/// The nodes on which an action begins: by a pod, by kured's lock, by a claim, or by the notification to a user.
fn actions(step: &Step) -> impl Iterator<Item = &str> {
    let external = changes(step, "maint.dev", "maintenances").filter_map(starts_external);
    changes(step, "", "pods").filter_map(acted_on).chain(acquired_by(step)).chain(external)
}

fn starts_external(change: &Change) -> Option<&str> {
    let has_started =
        |run: &Value| !run["spec"]["claimed"].is_null() || outbox(run).iter().any(|entry| entry["kind"] == "go");
    let (before, after) = change.before.as_deref().zip(change.after.as_deref())?;
    (has_started(after) && !has_started(before)).then(|| node_of(after))
}

fn forbids(statement: &Statement, objects: &Objects, target: &str, at: Timestamp) -> bool {
    let is = |document: Option<Value>, reason: &str| document.is_some_and(|document| document["reason"] == reason);
    match statement {
        Statement::Halted { reason, except } => {
            !except.iter().any(|node| node == target) && is(views::halt(objects, at), reason)
        }
        Statement::OnHold { reason, node } => {
            node == target && is(views::node(objects, node).and_then(|node| views::hold(node, at)), reason)
        }
        Statement::Observes { during, except } => {
            during.contains(&at)
                && !except.iter().any(|node| node == target)
                && views::maintenance_of(objects, target).is_some_and(|run| !views::is_manual(run))
        }
        // Only another run can be the cause instead.
        Statement::Stopped => false,
        Statement::Ends { uid, node } => {
            node == target && views::maintenance_of(objects, node).is_none_or(|run| object::uid(run) == uid)
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use jiff::SignedDuration;
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use super::*;

    /// Starts a run on n1, and puts the node on hold for a minute.
    fn hold(history: &mut HistoryBuilder) {
        history.start("n1");
        let hold = json!({"reason": "r", "until": history.now() + SignedDuration::from_secs(60)}).to_string();
        history.edit("person", "n1", |node| object::annotate(node, views::HOLD, &hold));
        history.truth().statements.push((Statement::OnHold { reason: "r".into(), node: "n1".into() }, 0));
    }

    fn act_during_halt(history: &mut HistoryBuilder, except: &str) {
        history.halt();
        let key = ObjectKey::new("", "configmaps", "maint", "maint-control");
        history.change("person", &key, |map| map["data"]["halt"] = json!(r#"{"reason":"r"}"#));
        history.truth().statements.push((Statement::Halted { reason: "r".into(), except: vec![except.into()] }, 0));
        history.act("n1", "boot-n1");
    }

    fn act_after_hold(history: &mut HistoryBuilder, ended: &str) {
        hold(history);
        history.truth().statements.push((Statement::Ends { uid: ended.into(), node: "n1".into() }, 0));
        history.wait(60);
        history.act("n1", "boot-n1");
    }

    pub(crate) const STOP_IS_FINAL: &[Row] = &[
        ("a pod right after the hold", true, |history| {
            hold(history);
            history.act("n1", "boot-n1");
        }),
        ("kured's lock", true, |history| {
            hold(history);
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
        }),
        ("a claim", true, |history| {
            hold(history);
            history.spec("n1", |spec| spec["claimed"] = json!({"by": "program"}));
        }),
        ("another node", false, |history| {
            hold(history);
            history.act("n2", "boot-n2");
        }),
        ("another run after the hold", false, |history| act_after_hold(history, "uid-earlier")),
        ("the run that was said to end", true, |history| act_after_hold(history, "uid-n1")),
        ("a pod right after the halt", true, |history| act_during_halt(history, "n2")),
        ("an eviction in mode observe", true, |history| {
            history.start("n1");
            let during = history.now()..history.now() + SignedDuration::from_secs(60);
            history.truth().statements.push((Statement::Observes { during, except: Vec::new() }, 0));
            history.wait(5);
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("a start after the start timeout", true, |history| {
            history
                .spec("n1", |spec| json_patch::merge(spec, &json!({"trigger": "manual", "startTimeoutSeconds": 20})));
            history.wait(70);
            history.start("n1");
        }),
        ("a run that the halt named", false, |history| act_during_halt(history, "n1")),
    ];
}

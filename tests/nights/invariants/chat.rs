//! The invariant that a chat's messages are true and fit a phone. It judges their text, and none of their fields.

mod applications;

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use maint_core::api::v1alpha1::OutboxEntry;
use maint_core::config::Settings;
use maint_core::report::delivery::Origin;
use serde_json::Value;

use super::views::{self, changes};
use super::{History, Rules, Violation};
use crate::apiserver::{Change, object};
use crate::message::Message;

/// The longest time from a read to the arrival of the write that it leads to, with a frozen process.
const MAX_LAG: SignedDuration = SignedDuration::from_mins(5);

/// The latest period in which something was so.
#[derive(Clone, Copy)]
struct Period {
    since: Timestamp,
    until: Option<Timestamp>,
}

/// What the cluster was like.
#[derive(Default)]
struct Truth {
    /// By node, when it was not Ready.
    down: BTreeMap<String, Period>,
    halted: Option<Period>,
}

fn observe(period: Option<Period>, is_so: bool, at: Timestamp) -> Option<Period> {
    match period {
        Some(open @ Period { until: None, .. }) => Some(Period { until: (!is_so).then_some(at), ..open }),
        _ if is_so => Some(Period { since: at, until: None }),
        ended => ended,
    }
}

impl Truth {
    fn observe_node(&mut self, node: &Value, at: Timestamp) {
        let conditions = node["status"]["conditions"].as_array().into_iter().flatten();
        let is_ready = conditions.filter(|one| one["type"] == "Ready").any(|ready| ready["status"] == "True");

        let name = object::name(node);
        self.down.extend(observe(self.down.get(name).copied(), !is_ready, at).map(|period| (name.to_owned(), period)));
    }

    fn fault(&self, message: &Message, nodes: &[&str], rules: &Rules, at: Timestamp) -> Option<String> {
        if message.is_alert() && (message.is_truncated() || message.characters() > Message::ALERT_CHARACTERS) {
            return Some("does not fit a phone".to_owned());
        }

        let was_down =
            |node: &str| self.down.get(node).is_some_and(|down| down.until.is_none_or(|end| at < end + MAX_LAG));
        let is_called_down = |node: &str| message.first_line().contains(&format!(" {node} is down"));
        if let Some(node) = nodes.iter().find(|node| is_called_down(node) && !was_down(node)) {
            return Some(format!("is false, because {node} is Ready"));
        }

        let lasts = |period: &Period| period.until.is_none() && at > period.since + MAX_LAG;
        let counts = |node: &String| nodes.contains(&node.as_str()) && !rules.ignored_nodes.contains(node);
        let dead = self.down.iter().find(|(node, period)| counts(node) && lasts(period));
        let why = dead.map(|(node, _)| format!("{node} is down"));
        let why = why.or_else(|| self.halted.filter(lasts).map(|_| "maint is halted".to_owned()));
        why.filter(|_| message.first_line().contains("no action needed")).map(|why| format!("is false, because {why}"))
    }
}

/// `chat-is-true`: see the table of invariants.
pub fn chat_is_true(rules: &Rules, history: &History) -> Vec<Violation> {
    let (mut truth, mut found) = (Truth::default(), Vec::new());
    let origin = Origin::from_settings(&Settings::default());
    let Some(first) = history.steps.first() else { return found };
    views::all(&history.initial, "", "nodes").for_each(|(_, node)| truth.observe_node(node, first.at));

    history.replay(|objects, step| {
        for node in changes(step, "", "nodes").filter_map(|change| change.after.as_deref()) {
            truth.observe_node(node, step.at);
        }
        let records = step.changes.iter().filter(|change| change.key.resource.group == "maint.dev");
        if truth.halted.is_some() || views::halts(step) || records.clone().next().is_some() {
            truth.halted =
                observe(truth.halted, views::halts(step) || views::halt(objects, step.at).is_some(), step.at);
        }

        for entry in records.filter(|_| rules.is_by_maint(step)).flat_map(|change| new_entries(change)) {
            let Ok(entry) = serde_json::from_value::<OutboxEntry>(entry.clone()) else { continue };

            let message = Message::of(&entry, false, &origin);
            let nodes: Vec<&str> = views::all(objects, "", "nodes").map(|(_, node)| object::name(node)).collect();
            if let Some(fault) = truth.fault(&message, &nodes, rules, step.at) {
                let what = format!("this message {fault}: {}", message.summary());
                found.push(Violation { invariant: "chat-is-true", step: step.number, what });
            }
        }
    });
    found.extend(applications::are_named(rules, history));
    found
}

/// The notifications that a write has queued.
fn new_entries(change: &Change) -> impl Iterator<Item = &Value> {
    let [before, after] =
        [&change.before, &change.after].map(|record| record.as_deref().map_or(&[][..], views::outbox));
    after.iter().filter(move |entry| before.iter().all(|earlier| earlier["id"] != entry["id"]))
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, json};

    use super::super::testing::{HistoryBuilder, Row};

    fn send(history: &mut HistoryBuilder, content: &Value) {
        history.wait(600);
        let entry =
            json!({"id": "a", "kind": "incident", "severity": "info", "text": "", "createdAt": "", "content": content});
        history.record("n1", |status| status["outbox"] = json!([entry]));
    }

    fn alert(history: &mut HistoryBuilder, headline: &str, line: &str) {
        send(history, &json!({"headline": headline, "needsAction": true, "lines": [line]}));
    }

    fn all_is_well(history: &mut HistoryBuilder) {
        send(history, &json!({"headline": "n1 is rebooted", "attention": "none"}));
    }

    fn kill(history: &mut HistoryBuilder) {
        history
            .edit("world", "n2", |node| node["status"]["conditions"] = json!([{"type": "Ready", "status": "Unknown"}]));
    }

    pub(crate) const CHAT_IS_TRUE: &[Row] = &[
        ("all is well", false, all_is_well),
        ("a node is down", false, |history| {
            kill(history);
            alert(history, "n2 is down", "Check its power.");
        }),
        ("it is not", true, |history| alert(history, "n2 is down", "Check its power.")),
        ("a truncated first line", true, |history| alert(history, &"word ".repeat(20), "")),
        ("a long alert", true, |history| alert(history, "web has crashed", &"word ".repeat(100))),
        ("no action beside a dead node", true, |history| {
            kill(history);
            all_is_well(history);
        }),
        ("no action during a halt", true, |history| {
            history.halt();
            all_is_well(history);
        }),
    ];
}

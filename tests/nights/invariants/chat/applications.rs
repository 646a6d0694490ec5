//! Compares the applications that a received message calls down with the pods.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use maint_core::api::v1alpha1::OutboxEntry;
use maint_core::config::Settings;
use maint_core::report::delivery::Origin;
use serde_json::Value;

use super::new_entries;
use crate::apiserver::object;
use crate::apiserver::object::At as _;
use crate::invariants::recovery::is_serving;
use crate::invariants::views::{self, changes};
use crate::invariants::{History, Objects, Rules, Violation};
use crate::message::Message;
use crate::trace::Step;

/// How long maint may take to notice that an application is down, apart from its waits for responses.
const NOTICE: SignedDuration = SignedDuration::from_secs(45);
/// After a crash, a pod counts as working only when it has been Ready for up to ten minutes.
const PROOF: SignedDuration = SignedDuration::from_mins(15);
/// How a first line can say that an application is down.
const STATES: [&str; 7] =
    [" is down", " are down", " has crashed", " lacks its image", " cannot start", " has no primary", " not recovered"];

/// The Deployment or StatefulSet of a pod, as a chat names it.
fn application(pod: &Value) -> Option<&str> {
    let owner = pod.at("/metadata/ownerReferences/0")?;
    let name = object::text(owner, "/name");
    match object::text(owner, "/kind") {
        "ReplicaSet" => Some(name.rsplit_once('-')?.0),
        "StatefulSet" => Some(name),
        _ => None,
    }
}

fn pods(objects: &Objects) -> impl Iterator<Item = (&str, &Value)> {
    views::all(objects, "", "pods").filter_map(|(_, pod)| Some((application(pod)?, pod)))
}

/// What the pods have done so far.
#[derive(Default)]
struct Course {
    /// By application, when one of its pods last began or ceased to serve.
    changed: BTreeMap<String, Timestamp>,
    /// By node, the applications that served there when its run started.
    at_start: BTreeMap<String, BTreeSet<String>>,
}

impl Course {
    fn observe(&mut self, objects: &Objects, step: &Step) {
        for change in changes(step, "", "pods") {
            let [before, after] =
                [&change.before, &change.after].map(|pod| pod.as_deref().filter(|pod| is_serving(pod)));
            if let Some(name) = before.xor(after).and_then(application) {
                self.changed.insert(name.to_owned(), step.at);
            }
        }

        for node in views::started(step).map(views::node_of) {
            let works = |pod: &Value| views::node_of(pod) == node && is_serving(pod) && !views::has_crashed(pod);
            let names = pods(objects).filter(|(_, pod)| works(pod)).map(|(name, _)| name.to_owned());
            self.at_start.insert(node.to_owned(), names.collect());
        }
    }

    /// The applications of the node that still have a pod, and none that has served since this time.
    fn down<'a>(&self, objects: &'a Objects, node: &str, since: Timestamp) -> BTreeSet<&'a str> {
        let is_down = |name: &&str| {
            self.at_start.get(node).is_some_and(|names| names.contains(*name))
                && self.changed.get(*name).is_some_and(|at| *at < since)
                && !pods(objects).any(|(other, pod)| other == *name && is_serving(pod))
        };
        pods(objects).map(|(name, _)| name).filter(is_down).collect()
    }

    /// An application that the first line calls down, although all its pods have long been serving.
    fn falsely_down<'a>(&self, objects: &'a Objects, message: &Message, now: Timestamp) -> Option<&'a str> {
        let (start, _) = [" is down", " are down"].iter().find_map(|state| message.first_line().split_once(state))?;
        let is_named = |name: &&str| start.split([' ', ',']).any(|word| word == *name);
        let works = |name: &&str| {
            self.changed.get(*name).is_none_or(|at| now > *at + PROOF)
                && pods(objects).all(|(other, pod)| other != *name || is_serving(pod))
        };
        pods(objects).map(|(name, _)| name).filter(is_named).find(works)
    }
}

/// What the alert of a hold fails to say about these applications.
fn omission(message: &Message, node: &str, down: &BTreeSet<&str>) -> Option<String> {
    let first = message.first_line().split(", and ").next().unwrap_or_default();
    // The event after the subject can name the node.
    let first = first.split(" since ").next().unwrap_or_default();
    let begins_with_them = STATES.iter().any(|state| first.contains(state)) && !first.contains(&format!(" {node} "));
    if !down.is_empty() && !begins_with_them {
        return Some(format!("does not begin with {down:?}"));
    }

    let is_cut = message.text.contains(" more") && message.text.matches(", ").count() > 2;
    let missing = down.iter().find(|name| !message.text.contains(**name) && !is_cut)?;
    Some(format!("does not name {missing}"))
}

/// The alert of a hold begins with the applications of its node that are down, and no message calls a working one down.
pub(super) fn are_named(rules: &Rules, history: &History) -> Vec<Violation> {
    let (mut course, mut found) = (Course::default(), Vec::new());
    let origin = Origin::from_settings(&Settings::default());
    let received: BTreeSet<&str> = history.notifications.iter().map(|(id, _)| id.as_str()).collect();

    history.replay(|objects, step| {
        course.observe(objects, step);
        let records = step.changes.iter().filter(|change| change.key.resource.group == "maint.dev");
        for change in records.filter(|_| rules.is_by_maint(step)) {
            let node = change.after.as_deref().map_or("", views::node_of);
            for entry in new_entries(change).filter(|entry| received.contains(object::text(entry, "/id"))) {
                let Ok(entry) = serde_json::from_value::<OutboxEntry>(entry.clone()) else { continue };
                let message = Message::of(&entry, false, &origin);

                let since = history.truth.before(&step.client, step.at, NOTICE);
                let mut stalls = history.truth.interruptions.iter().map(|(_, at)| *at);
                let is_judged = entry.kind == "held" && !stalls.any(|at| (since - PROOF..=step.at).contains(&at));
                let down = if is_judged { course.down(objects, node, since) } else { BTreeSet::new() };

                let wrong = course.falsely_down(objects, &message, step.at).map(|name| format!("calls {name} down"));
                if let Some(fault) = wrong.or_else(|| omission(&message, node, &down)) {
                    let what = format!("this message {fault}: {}", message.summary());
                    found.push(Violation { invariant: "chat-is-true", step: step.number, what });
                }
            }
        }
    });
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::invariants::Invariant;
    use crate::invariants::testing::{HistoryBuilder, Row};

    /// The run of n1 is held with this headline, some seconds after the only pod of `db` has become Ready or not.
    fn hold(history: &mut HistoryBuilder, ready: &str, seconds: i64, headline: &str) {
        let set_ready = |history: &mut HistoryBuilder, ready: &str| {
            history.change_pod("world", "web-n1", |pod| {
                pod["metadata"]["ownerReferences"][0]["kind"] = json!("StatefulSet");
                pod["metadata"]["ownerReferences"][0]["name"] = json!("db");
                pod["status"]["conditions"] = json!([{"type": "Ready", "status": ready}]);
            });
        };
        set_ready(history, "True");
        history.start("n1");
        if ready != "True" {
            set_ready(history, ready);
        }
        history.wait(seconds);

        let entry = json!({"id": "a", "kind": "held", "severity": "critical", "text": "", "createdAt": "",
            "content": {"headline": headline, "needsAction": true}});
        history.record("n1", |status| status["outbox"] = json!([entry]));
        history.notifications.push(("a".to_owned(), String::new()));
    }

    const ROWS: &[Row] = &[
        ("it comes first", false, |history| hold(history, "False", 1200, "db is down, and n1 has not returned")),
        ("nothing is down", false, |history| hold(history, "True", 1200, "n1 has not returned")),
        ("it has only just gone down", false, |history| hold(history, "False", 5, "n1 has not returned")),
        ("it is left out", true, |history| hold(history, "False", 1200, "n1 has not returned")),
        ("it follows the node", true, |history| hold(history, "False", 1200, "n1 is down, and db is down")),
        ("another is named", true, |history| hold(history, "False", 1200, "web is down, and n1 has not returned")),
        ("it works", true, |history| hold(history, "True", 1200, "db is down, and n1 has not returned")),
    ];

    #[test]
    fn an_alert_is_compared_with_the_pods() {
        HistoryBuilder::assert_rows(Invariant::named("chat-is-true").expect("an invariant"), ROWS);
    }
}

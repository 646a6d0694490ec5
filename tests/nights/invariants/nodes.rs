//! Invariants on the number of unavailable nodes and on cordon ownership.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::Value;

use super::views::{self, HOLD, changes, in_flight, is_cordoned};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::apiserver::object::At as _;
use crate::trace::Step;

/// The nodes that are unavailable, each with the time at which that started.
#[derive(Default)]
struct UnavailableNodes(BTreeMap<String, Timestamp>);

impl UnavailableNodes {
    fn update(&mut self, objects: &Objects, now: Timestamp) {
        for (key, node) in views::all(objects, "", "nodes") {
            if views::is_unavailable(node) {
                self.0.entry(key.name.clone()).or_insert(now);
            } else {
                self.0.remove(&key.name);
            }
        }
    }

    /// The nodes that have been unavailable long enough for maint to notice.
    fn noticeable(&self, rules: &Rules, now: Timestamp) -> impl Iterator<Item = String> {
        let known = self.0.iter().filter(move |(_, since)| now.duration_since(**since) >= rules.notice);
        known.map(|(name, _)| name.clone())
    }
}

/// The nodes that have a run in flight.
fn under_maintenance(objects: &Objects) -> BTreeSet<String> {
    let active = views::maintenances(objects).filter(|maintenance| in_flight(maintenance));
    active.map(|maintenance| object::text(maintenance, "/spec/nodeName").to_owned()).collect()
}

/// `max-unavailable`: maint starts a run, cordons, grants or reboots only while the other unavailable nodes are below
/// the limit. When kured takes the lock, only nodes under maintenance count, because maint cannot prevent what a third
/// party does after its `go` response.
pub fn max_unavailable(rules: &Rules, history: &History) -> Vec<Violation> {
    let (mut found, mut unavailable, mut up_to_date) = (Vec::new(), UnavailableNodes::default(), false);
    history.replay(|objects, step| {
        if !up_to_date {
            unavailable.update(objects, step.at);
        }
        up_to_date = changes(step, "", "nodes").next().is_none();
        let locked_node = super::kured::acquired_by(step);
        let ours = rules.is_by_maint(step);
        if !ours && locked_node.is_none() {
            return;
        }
        let mut touched: Vec<(String, &str)> = Vec::new();
        if ours {
            touched.extend(views::started(step).map(|run| (views::node_of(run).to_owned(), "put under maintenance")));
            touched.extend(cordoned(step).map(|node| (node, "cordoned")));
            touched.extend(granted(rules, step).map(|node| (node, "granted a reboot")));
        }
        touched.extend(locked_node.map(|node| (node.to_owned(), "locked by kured")));
        touched.extend(views::actions(objects, step).into_iter().filter(|_| ours).map(|act| (act.node, "rebooted")));
        for (node, verb) in touched {
            let mut others = under_maintenance(objects);
            if verb != "locked by kured" {
                others.extend(unavailable.noticeable(rules, step.at));
            }
            others.retain(|name| *name != node && !rules.ignored_nodes.contains(name));
            if super::fleet::is_at_limit(rules, objects, &node, others.iter().map(String::as_str)) {
                let what = format!("node {node} was {verb} while {others:?} were unavailable");
                found.push(Violation { invariant: "max-unavailable", step: step.number, what });
            }
        }
    });
    found
}

/// Nodes that a step cordons.
fn cordoned(step: &Step) -> impl Iterator<Item = String> {
    let cordoned = changes(step, "", "nodes").filter(|change| {
        let before = change.before.as_ref().is_some_and(|node| is_cordoned(node));
        !before && change.after.as_ref().is_some_and(|node| is_cordoned(node))
    });
    cordoned.map(|change| change.key.name.clone())
}

/// The nodes whose grant a step issues or extends.
fn granted(rules: &Rules, step: &Step) -> impl Iterator<Item = String> {
    let until = |maintenance: &Option<Arc<Value>>| {
        maintenance
            .as_ref()
            .map_or_default(|maintenance| object::text(maintenance, "/status/intent/validUntil").to_owned())
    };
    let maintenances = changes(step, "maint.dev", "maintenances").filter(|_| rules.kured_queries);
    let granted = maintenances
        .filter(move |change| !until(&change.after).is_empty() && until(&change.after) != until(&change.before));
    granted.filter_map(|change| Some(object::text(change.after.as_ref()?, "/spec/nodeName").to_owned()))
}

fn annotations(node: &Value) -> serde_json::Map<String, Value> {
    node.at("/metadata/annotations").and_then(Value::as_object).cloned().unwrap_or_default()
}

/// `own-cordon-only`: maint removes only a cordon that one of its runs owns, and changes no third-party taints or
/// annotations.
pub fn own_cordon_only(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            return;
        }
        for change in changes(step, "", "nodes") {
            let (Some(before), Some(after)) = (&change.before, &change.after) else { continue };
            let mut report = |what: String| {
                let what = format!("node {}: {what}", change.key.name);
                found.push(Violation { invariant: "own-cordon-only", step: step.number, what });
            };
            if is_cordoned(before)
                && !is_cordoned(after)
                && let Some(why) = foreign_cordon(objects, before, step.at)
            {
                report(format!("uncordoned although {why}"));
            }
            let (old, new) = (annotations(before), annotations(after));
            for key in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
                let foreign = !key.starts_with("maint.dev/") || key == HOLD;
                if foreign && old.get(key) != new.get(key) {
                    report(format!("annotation {key} was changed although maint does not own it"));
                }
            }
            let [old, new] =
                [before, after].map(|node| views::taints(node).iter().filter(|it| !views::is_steering(it)));
            if !old.eq(new) {
                report("its taints were changed".to_owned());
            }
        }
    });
    found
}

fn foreign_cordon(objects: &Objects, node: &Value, at: Timestamp) -> Option<String> {
    let Some((uid, _)) = views::owner(node) else { return Some("it has no owner annotation".to_owned()) };
    let Some(maintenance) = views::maintenances(objects).find(|maintenance| object::uid(maintenance) == uid) else {
        return Some(format!("its owner {uid} is not a Maintenance"));
    };
    if views::keeps_cordon(node, at) {
        return Some("it is on hold".to_owned());
    }
    if maintenance.at("/status/node/wasUnschedulable").and_then(Value::as_bool) == Some(true) {
        return Some("it was cordoned before".to_owned());
    }
    let entries = node.at("/metadata/managedFields").and_then(Value::as_array);
    let owns = |entry: &&Value| entry.at("/fieldsV1/f:spec/f:unschedulable").is_some();
    let manager = entries.into_iter().flatten().find(owns).map(|entry| object::text(entry, "/manager"));
    manager.filter(|manager| *manager != "maint").map(|manager| format!("{manager} cordoned it again"))
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::testing::{HistoryBuilder, Row};
    use super::*;
    use serde_json::json;

    pub(crate) const MAX_UNAVAILABLE: &[Row] = &[
        ("one at a time", false, |history| history.start("n1")),
        ("another is NotReady", true, |history| {
            history.not_ready("n2");
            history.start("n1");
        }),
        ("another is cordoned by a user", true, |history| {
            history.edit("other-client", "n2", |node| node["spec"]["unschedulable"] = json!(true));
            history.start("n1");
        }),
        ("another is in flight", true, |history| {
            history.start("n2");
            history.start("n1");
        }),
        ("started while another is in flight", true, |history| {
            history.record("n2", |status| status["phase"] = json!("Held"));
            history.record("n1", |status| status["phase"] = json!("Cordoning"));
        }),
        ("granted", false, |history| {
            history.start("n1");
            history.grant("n1");
        }),
        ("granted while another is cordoned by a user", true, |history| {
            history.start("n1");
            history.edit("other-client", "n2", |node| node["spec"]["unschedulable"] = json!(true));
            history.grant("n1");
        }),
        ("cordoned by a user after the grant", false, |history| {
            history.start("n1");
            history.grant("n1");
            history.edit("other-client", "n2", |node| node["spec"]["unschedulable"] = json!(true));
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
        }),
        ("its kured takes the lock", false, |history| {
            history.start("n1");
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
        }),
        ("its kured takes the lock while another is in flight", true, |history| {
            history.start("n2");
            history.lock("kured-n1", Some(&HistoryBuilder::lock_of("n1")));
        }),
        ("rebooted while another is NotReady", true, |history| {
            history.start("n1");
            history.not_ready("n2");
            history.intend("n1");
            history.act("n1", "boot-n1");
        }),
    ];

    fn uncordon_with_hold(history: &mut HistoryBuilder, seconds_left: i64) {
        history.start("n1");
        let hold = json!({"until": history.now() + jiff::SignedDuration::from_secs(seconds_left)}).to_string();
        history.edit("other-client", "n1", |node| object::annotate(node, HOLD, &hold));
        history.uncordon("n1");
    }

    pub(crate) const OWN_CORDON_ONLY: &[Row] = &[
        ("maint's own cordon", false, |history| {
            history.start("n1");
            history.uncordon("n1");
        }),
        ("without owner annotation", true, |history| {
            history.edit("other-client", "n1", |node| node["spec"]["unschedulable"] = json!(true));
            history.uncordon("n1");
        }),
        ("held", true, |history| {
            history.start("n1");
            history.edit("other-client", "n1", |node| object::annotate(node, HOLD, "{}"));
            history.uncordon("n1");
        }),
        ("a hold that has expired", false, |history| uncordon_with_hold(history, 0)),
        ("a hold that expires later", true, |history| uncordon_with_hold(history, 10)),
        ("cordoned again by a user", true, |history| {
            history.start("n1");
            history.edit("other-client", "n1", |node| {
                node["metadata"]["managedFields"] =
                    json!([{"manager": "kubectl", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
            });
            history.uncordon("n1");
        }),
        ("was cordoned before", true, |history| {
            history.start("n1");
            history.record("n1", |status| status["node"] = json!({"wasUnschedulable": true}));
            history.uncordon("n1");
        }),
        ("a foreign annotation", true, |history| {
            history.edit("maint-1", "n1", |node| object::annotate(node, "example.com/x", "y"));
        }),
        ("its own taint", false, |history| history.steer("n2", true)),
        ("its own taint in place of another", true, |history| {
            history.edit("person", "n2", |node| node["spec"]["taints"] = json!([{"key": "x", "effect": "NoSchedule"}]));
            history.steer("n2", true);
        }),
        ("a taint", true, |history| {
            history.edit("maint-1", "n1", |node| {
                node["spec"]["taints"] = json!([{"key": "x", "effect": "NoSchedule"}]);
            });
        }),
    ];
}

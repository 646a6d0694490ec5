//! The drain rules with which a user accepts what a move costs a workload.

use serde::Serialize;

use crate::drain::model::view::{DrainView, PodEntry};
use crate::drain::placement::labels::labels_for_rule;
use crate::drain::placement::move_cost;
use crate::drain::pod::classify::describe_losses;
use crate::drain::pod::workload::workload_of;

/// A workload that blocks its node because of what it would lose, and the rule that lets it move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AcceptingRule {
    /// The workload, as `namespace/name`.
    pub workload: String,
    /// What a move costs it, for a message.
    pub loses: String,
    /// The lines of the rule for the configuration. There are none if no labels select only this workload.
    pub rule: Vec<String>,
}

/// The rules for the pods of a node. A pod that stays for what its node has gets [other advice](crate::drain::pin_advice).
pub fn accepting_rules(view: &DrainView<'_>) -> Vec<AcceptingRule> {
    view.disrupted().filter_map(|entry| accepting_rule(view, entry)).collect()
}

fn accepting_rule<'a>(view: &DrainView<'a>, entry: &PodEntry<'a>) -> Option<AcceptingRule> {
    // A pod that stays keeps its data, so its owner has nothing to accept.
    let why = entry.cannot_stay.as_ref()?;
    let losses = move_cost::losses(view, entry);
    if !losses.iter().any(|loss| why.blocks(loss, view.trigger)) {
        return None;
    }

    let (namespace, (_, name)) = (&entry.pod.metadata.namespace, workload_of(entry.pod)?);
    let mut rule = Vec::new();
    if let Some(keys) = keys_of_rule(view, entry) {
        rule =
            vec!["[[drain.rules]]".to_owned(), format!("name = {}", toml_string(&format!("move-{namespace}-{name}")))];
        rule.extend(keys);
    }
    Some(AcceptingRule { workload: format!("{namespace}/{name}"), loses: describe_losses(&losses), rule })
}

/// The rule that lets the pod move, as a part of a sentence.
pub fn rule_in_words(view: &DrainView<'_>, entry: &PodEntry<'_>) -> String {
    match keys_of_rule(view, entry) {
        Some([namespaces, pods, then]) => format!("a drain rule with {namespaces}, {pods} and {then}"),
        None => "a drain rule for the pod with then = \"evict\"".to_owned(),
    }
}

/// `None` if no labels select only this workload.
fn keys_of_rule(view: &DrainView<'_>, entry: &PodEntry<'_>) -> Option<[String; 3]> {
    let labels = labels_for_rule(view, entry.pod)?;
    let selector: Vec<String> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    Some([
        format!("namespaces = [{}]", toml_string(&entry.pod.metadata.namespace)),
        format!("pods = {}", toml_string(&selector.join(","))),
        "then = \"evict\"".to_owned(),
    ])
}

fn toml_string(text: &str) -> String {
    toml::Value::from(text).to_string()
}

//! What a run has left on its node, and whether that node may still go down.

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::api::names::{ANNOTATION_EXCLUDED, ANNOTATION_OWNER, LABEL_EXCLUDED};
use crate::api::v1alpha1::Maintenance;
use crate::facts::Node;
use crate::facts::stop::Stop;
use crate::monitor::{CONDITION_REASON, NodeCondition};
use crate::text::command::Command;
use crate::text::quoted;
use crate::{code, command};

/// Why a reboot may be under way, given the node's unfinished runs.
pub(super) fn why_rebooting(node: &Node, runs: &[&Maintenance], is_locked_by_kured: bool) -> Option<String> {
    if !node.is_ready() {
        return Some("it is not Ready".to_owned());
    }
    // kured keeps its lock for a while after the reboot, and releases it without maint.
    if is_locked_by_kured && !runs.iter().any(|run| has_rebooted(run, node)) {
        return Some("kured holds its lock for it".to_owned());
    }
    let run = runs.iter().find(|run| may_still_act(run, node))?;
    Some(format!("run {} has allowed its action, and the node has not returned from it", run.name()))
}

/// An action that was once offered can happen late, even after a cancellation.
fn may_still_act(run: &Maintenance, node: &Node) -> bool {
    let Some(status) = &run.status else { return false };
    let was_offered = status.intent.is_some() || status.offered_at.is_some() || run.phase().is_committed();
    let has_returned = has_rebooted(run, node) || (!status.reboots && status.returned_at.is_some());
    was_offered && !has_returned
}

fn has_rebooted(run: &Maintenance, node: &Node) -> bool {
    let before = run.status.as_ref().and_then(|status| status.node.as_ref()).map_or("", |node| &node.boot_id_before);
    !before.is_empty() && !node.boot_id.is_empty() && before != node.boot_id
}

/// maint's exclusion of the node from load balancers, with the commands that remove it.
pub fn exclusion(node: &Node) -> Option<(String, Vec<Command>)> {
    node.metadata.annotations.get(ANNOTATION_EXCLUDED)?;
    let (name, (key, _)) = (quoted(&node.metadata.name), LABEL_EXCLUDED);
    let mut commands = Vec::new();
    if node.has_own_exclusion_label() {
        commands.push(command!("kubectl label node {name} {key}-"));
    }
    commands.push(command!("kubectl annotate node {name} {ANNOTATION_EXCLUDED}-"));
    Some((format!("{name} is excluded from external load balancers"), commands))
}

/// Each leftover on the node, with the commands that remove it.
pub(super) fn leftovers(node: &Node, now: Timestamp) -> Vec<(String, Vec<Command>)> {
    let (name, mut found) = (quoted(&node.metadata.name), Vec::from_iter(exclusion(node)));
    if node.metadata.annotations.contains_key(ANNOTATION_OWNER) {
        let owner = command!("kubectl annotate node {name} {ANNOTATION_OWNER}-");
        // As in a rollback, the cordon of a hold stays, and so does one that maint has handed over to a hold.
        if node.is_cordoned_by_maint() && !Stop::hold_of_cordon(node, now).is_set() {
            found.push((format!("{name} is cordoned by maint"), vec![command!("kubectl uncordon {name}"), owner]));
        } else {
            let cordon =
                if node.unschedulable { "; its cordon is another client's or a hold's, and stays" } else { "" };
            found.push((format!("{name} has the annotation {ANNOTATION_OWNER}{cordon}"), vec![owner]));
        }
    }

    let mut kinds: Vec<&str> = NodeCondition::ALL.iter().map(|kind| kind.as_str()).collect();
    kinds.retain(|kind| node.condition(kind).is_some_and(|condition| condition.reason == CONDITION_REASON));
    if !kinds.is_empty() {
        let deletions: Vec<Value> = kinds.iter().map(|kind| json!({"type": kind, "$patch": "delete"})).collect();
        let patch = json!({"status": {"conditions": deletions}}).to_string();
        let command = command!("kubectl patch node {name} --subresource=status -p {}", quoted(&patch));
        found.push((format!("{name} has maint's node conditions: {}", kinds.join(", ")), vec![command]));
    }
    found
}

/// What no command here can do for the node of a run.
pub(super) fn notes(run: &Maintenance, node: Option<&Node>) -> Vec<String> {
    let Some(node) = node else { return Vec::new() };
    let name = &node.metadata.name;
    if has_rebooted(run, node) {
        let note = format!(
            "{name} has rebooted and is not verified: run {} after you have cleaned up",
            code!("maint post-check")
        );
        return if node.is_verified() { Vec::new() } else { vec![note] };
    }
    let sentinel = run.status.as_ref().and_then(|status| status.kured.as_ref()?.sentinel.as_ref());
    let left = sentinel.filter(|sentinel| sentinel.removed_at.is_empty());
    left.map(|sentinel| format!("{name} may have the file {}, which asks kured for a reboot", sentinel.path))
        .into_iter()
        .collect()
}

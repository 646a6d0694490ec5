//! Node patches. Each is one merge patch guarded by the resourceVersion, so the cordon and its annotation change
//! together.

use jiff::Timestamp;
use maint_core::api::{Time, names};
use maint_core::facts::Taint;
use maint_core::monitor::{CONDITION_REASON, ConditionChange};
use maint_core::run::{Effect, NodeCleanup};
use maint_core::scheduling::requests::TriggerMarks;
use maint_core::scheduling::steering::TaintChange;
use serde_json::{Value, json};

/// Returns the merge patch for an effect, or `None` if the effect does not change a node.
pub(super) fn patch(effect: &Effect) -> Option<Value> {
    let (label, value) = names::LABEL_EXCLUDED;
    match effect {
        Effect::Cordon { resource_version, owner, .. } => {
            let owner = serde_json::to_string(owner).ok()?;
            Some(json!({
                "metadata": {"resourceVersion": resource_version, "annotations": {names::ANNOTATION_OWNER: owner}},
                "spec": {"unschedulable": true},
            }))
        }
        Effect::Uncordon { resource_version, cleanup, .. } => {
            let mut patch = release_patch(resource_version, cleanup);
            patch["spec"] = json!({"unschedulable": null});
            Some(patch)
        }
        Effect::DropOwner { resource_version, cleanup, .. } => Some(release_patch(resource_version, cleanup)),
        Effect::MarkVerified { resource_version, boot_id, at, .. } => {
            Some(verified_patch(resource_version, boot_id, *at))
        }
        Effect::ExcludeFromLoadBalancers { resource_version, .. } => Some(json!({"metadata": {
            "resourceVersion": resource_version,
            "annotations": {names::ANNOTATION_EXCLUDED: "true"},
            "labels": {label: value},
        }})),
        Effect::IncludeInLoadBalancers { resource_version, removes_label, .. } => {
            let mut metadata =
                json!({"resourceVersion": resource_version, "annotations": {names::ANNOTATION_EXCLUDED: null}});
            if *removes_label {
                metadata["labels"] = json!({label: null});
            }
            Some(json!({"metadata": metadata}))
        }
        _ => None,
    }
}

/// Builds the merge patch that removes the owner annotation.
fn release_patch(resource_version: &str, cleanup: &NodeCleanup) -> Value {
    let mut metadata = json!({"resourceVersion": resource_version, "annotations": {names::ANNOTATION_OWNER: null}});
    if cleanup.clears_request {
        metadata["annotations"][names::ANNOTATION_REBOOT_REQUESTED] = Value::Null;
    }
    if !cleanup.labels.is_empty() {
        metadata["labels"] = json!(cleanup.labels);
    }
    json!({"metadata": metadata})
}

/// Builds the merge patch that marks a boot as verified.
pub(super) fn verified_patch(resource_version: &str, boot_id: &str, at: Timestamp) -> Value {
    let proven = json!({"bootID": boot_id, "at": Time::from(at)}).to_string();
    json!({"metadata": {"resourceVersion": resource_version, "annotations": {names::ANNOTATION_PROVEN: proven}}})
}

/// Builds the merge patch that records the boots of a node's triggers.
pub(super) fn triggers_patch(marks: &TriggerMarks) -> Value {
    let annotations = json!({names::ANNOTATION_TRIGGERS: marks.value});
    json!({"metadata": {"resourceVersion": marks.resource_version, "annotations": annotations}})
}

/// Builds the merge patch that replaces a node's taints. The API has no merge key for them.
pub(crate) fn taints_patch(change: &TaintChange) -> Value {
    let taints: Value =
        if change.taints.is_empty() { Value::Null } else { change.taints.iter().map(taint_entry).collect() };
    json!({"metadata": {"resourceVersion": change.resource_version}, "spec": {"taints": taints}})
}

fn taint_entry(taint: &Taint) -> Value {
    let mut entry = json!({"key": taint.key, "effect": taint.effect.as_str()});
    if let Some(value) = &taint.value
        && !value.is_empty()
    {
        entry["value"] = json!(value);
    }
    if let Some(at) = taint.added {
        entry["timeAdded"] = json!(Time::from(at));
    }
    entry
}

/// Builds the strategic merge patch that changes a node's conditions and leaves the kubelet's alone.
pub(super) fn conditions_patch(change: &ConditionChange) -> Value {
    let (at, message) = (Time::from(change.at), format!("see `maint show {}`", change.node));
    let set = change.set.iter().map(|kind| {
        json!({"type": kind, "status": "True", "reason": CONDITION_REASON, "message": message, "lastTransitionTime": at})
    });
    let conditions: Vec<Value> =
        set.chain(change.remove.iter().map(|kind| json!({"type": kind, "$patch": "delete"}))).collect();
    json!({"metadata": {"resourceVersion": change.resource_version}, "status": {"conditions": conditions}})
}

#[cfg(test)]
mod tests {
    use super::*;
    use maint_core::api::Owner;

    #[test]
    fn cordon_and_owner_are_one_guarded_write() {
        let effect = Effect::Cordon {
            node: "worker2".into(),
            resource_version: "7".into(),
            owner: Owner { maintenance: "u".into(), term: 3 },
        };
        let body = patch(&effect).expect("a node effect");
        assert_eq!(body["metadata"]["resourceVersion"], "7");
        assert_eq!(body["metadata"]["annotations"]["maint.dev/owner"], r#"{"maintenance":"u","term":3}"#);
        assert_eq!(body["spec"]["unschedulable"], true);
    }

    #[test]
    fn uncordon_applies_only_the_requested_cleanup() {
        let uncordon =
            |cleanup| patch(&Effect::Uncordon { node: "worker2".into(), resource_version: "8".into(), cleanup });
        let mut expected = json!({
            "metadata": {"resourceVersion": "8", "annotations": {"maint.dev/owner": null}}, "spec": {"unschedulable": null},
        });
        assert_eq!(uncordon(NodeCleanup::default()).as_ref(), Some(&expected));
        expected["metadata"]["labels"] = json!({"lb": "on"});
        expected["metadata"]["annotations"]["maint.dev/reboot-requested"] = Value::Null;
        let cleanup = NodeCleanup { labels: [("lb".to_owned(), "on".to_owned())].into(), clears_request: true };
        assert_eq!(uncordon(cleanup), Some(expected));
    }
}

//! Writes kured's lock with a JSON patch that tests the previous value, so that another holder is never overwritten.
//!
//! On kube-apiserver 1.34.4, a failed `test` returns 422 with a generic message, and `test` with null passes if the
//! annotation is absent. A merge patch with a resourceVersion would conflict with the DaemonSet's frequent status
//! changes during a reboot.

use k8s_openapi::api::apps::v1::DaemonSet;
use kube::api::Patch;
use maint_core::run::SetLock;
use serde_json::{Value, json};

use crate::client::api::{self, ApiRequest, RequestError};

/// Builds the request for this field manager.
pub(crate) fn request(set: &SetLock, manager: &str) -> Result<ApiRequest, RequestError> {
    let daemon_sets = api::namespaced::<DaemonSet>(&set.namespace);
    Ok(api::as_json_patch(daemon_sets.patch(&set.name, &api::patch_as(manager), &Patch::Merge(patch(set)))?))
}

/// Builds the JSON patch.
fn patch(set: &SetLock) -> Value {
    // RFC 6901: `~` and `/` are escaped in a pointer.
    let key = set.key.replace('~', "~0").replace('/', "~1");
    let path = format!("/metadata/annotations/{key}");
    let test = json!({"op": "test", "path": path, "value": set.before});
    match (&set.before, &set.after) {
        (_, Some(after)) => json!([test, {"op": "add", "path": path, "value": after}]),
        (Some(_), None) => json!([test, {"op": "remove", "path": path}]),
        (None, None) => json!([test]),
    }
}

#[cfg(test)]
mod tests {
    use maint_core::run::LockChange;

    use super::*;

    #[test]
    fn tests_the_previous_value_and_changes_only_the_lock() {
        let path = "/metadata/annotations/weave.works~1kured-node-lock";
        let rows = [
            (
                "take a free lock",
                None,
                Some("a"),
                json!([{"op": "test", "path": path, "value": null}, {"op": "add", "path": path, "value": "a"}]),
            ),
            (
                "replace",
                Some("a"),
                Some("b"),
                json!([{"op": "test", "path": path, "value": "a"}, {"op": "add", "path": path, "value": "b"}]),
            ),
            (
                "release",
                Some("a"),
                None,
                json!([{"op": "test", "path": path, "value": "a"}, {"op": "remove", "path": path}]),
            ),
        ];
        for (row, before, after, expected) in rows {
            let set = SetLock {
                namespace: "kube-system".into(),
                name: "kured".into(),
                key: "weave.works/kured-node-lock".into(),
                before: before.map(str::to_owned),
                after: after.map(str::to_owned),
                why: LockChange::Take,
            };
            assert_eq!(patch(&set), expected, "{row}");
        }
    }
}

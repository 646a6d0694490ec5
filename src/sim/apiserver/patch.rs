//! JSON patch (RFC 6902), merge patch (RFC 7386), and the subset of strategic merge patch that cluster components use.

use json_patch::PatchOperation;
use serde_json::{Map, Value};

use super::error::StatusError;

/// The type of a patch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PatchType {
    /// `application/json-patch+json`
    Json,
    /// `application/merge-patch+json`
    Merge,
    /// `application/strategic-merge-patch+json`
    Strategic,
}

impl PatchType {
    /// Parses a content type.
    ///
    /// # Errors
    /// 415 for an unsupported type, including server-side apply.
    pub fn from_content_type(content_type: &str, custom: bool) -> Result<Self, StatusError> {
        match content_type.split(';').next().unwrap_or_default().trim() {
            "application/json-patch+json" => Ok(Self::Json),
            "application/merge-patch+json" => Ok(Self::Merge),
            "application/strategic-merge-patch+json" if !custom => Ok(Self::Strategic),
            other => Err(StatusError::new(
                415,
                "UnsupportedMediaType",
                format!(
                    "the body of the request was in an unknown format ({other}) - accepted media types include: \
                     application/json-patch+json, application/merge-patch+json"
                ),
            )),
        }
    }

    /// Applies a patch to an object.
    ///
    /// # Errors
    /// 422 if a JSON patch does not apply, 400 if it is malformed.
    pub fn apply(self, object: &Value, patch: &Value) -> Result<Value, StatusError> {
        let mut object = object.clone();
        match self {
            Self::Json => json(&mut object, patch)?,
            Self::Merge => json_patch::merge(&mut object, patch),
            Self::Strategic => strategic(&mut object, patch, ""),
        }
        Ok(object)
    }
}

/// The merge key of a list, by the name of its field (`patchMergeKey` in the types of `k8s.io/api`).
fn merge_key(field: &str) -> Option<&'static str> {
    match field {
        "conditions" | "addresses" => Some("type"),
        "podIPs" | "hostIPs" => Some("ip"),
        "containers" | "initContainers" | "env" | "volumes" => Some("name"),
        "ownerReferences" => Some("uid"),
        _ => None,
    }
}

fn strategic(target: &mut Value, patch: &Value, field: &str) {
    match (&mut *target, patch) {
        (Value::Object(map), Value::Object(changes)) => {
            if changes.get("$patch").and_then(Value::as_str) == Some("replace") {
                let mut replacement = changes.clone();
                replacement.remove("$patch");
                *target = Value::Object(replacement);
                return;
            }
            for (key, value) in changes {
                if value.is_null() {
                    map.remove(key);
                } else if !key.starts_with('$') {
                    strategic(map.entry(key.clone()).or_insert(Value::Null), value, key);
                }
            }
        }
        (_, Value::Object(_)) => {
            *target = Value::Object(Map::new());
            strategic(target, patch, field);
        }
        (Value::Array(list), Value::Array(changes)) if merge_key(field).is_some() => {
            let Some(key) = merge_key(field) else { return };
            for change in changes {
                let same = |item: &Value| item.get(key).is_some() && item.get(key) == change.get(key);
                let found = list.iter().position(same);
                if change.get("$patch").and_then(Value::as_str) == Some("delete") {
                    found.map(|index| list.remove(index));
                } else if let Some(item) = found.and_then(|index| list.get_mut(index)) {
                    strategic(item, change, "");
                } else {
                    list.push(change.clone());
                }
            }
        }
        // `finalizers` is the only list of scalars that needs the merge strategy here.
        (Value::Array(list), Value::Array(changes)) if field == "finalizers" => {
            for change in changes {
                if !list.contains(change) {
                    list.push(change.clone());
                }
            }
        }
        _ => *target = patch.clone(),
    }
}

fn json(object: &mut Value, patch: &Value) -> Result<(), StatusError> {
    let Value::Array(operations) = patch else {
        return Err(StatusError::bad_request("error decoding patch: json: cannot unmarshal object into Go value"));
    };
    operations.iter().try_for_each(|operation| apply_operation(object, operation)).ok_or_else(StatusError::patch_failed)
}

/// Applies one operation. The API server differs from RFC 6902 in two ways: a missing `value` is null, and a test for
/// null passes on an absent member whose parent exists. The latter makes "create if absent" possible.
fn apply_operation(object: &mut Value, operation: &Value) -> Option<()> {
    let mut fields = operation.as_object()?.clone();
    fields.entry("value").or_insert(Value::Null);
    match serde_json::from_value(Value::Object(fields)).ok()? {
        PatchOperation::Test(test) if test.value.is_null() && object.pointer(test.path.as_str()).is_none() => {
            object.pointer(test.path.parent()?.as_str()).map(drop)
        }
        operation => json_patch::patch(object, &[operation]).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn json_patches() {
        let object = json!({"metadata": {"annotations": {"a/b": "x"}}, "list": [1, 2]});
        let k = "/metadata/annotations/a~1b";
        let n = "/metadata/annotations/new";
        for (row, patch, expected) in [
            (
                "test and replace",
                json!([{"op": "test", "path": k, "value": "x"}, {"op": "replace", "path": k, "value": "y"}]),
                200,
            ),
            ("test fails", json!([{"op": "test", "path": k, "value": "z"}]), 422),
            ("test of an absent member", json!([{"op": "test", "path": n, "value": "z"}]), 422),
            (
                "test null, add",
                json!([{"op": "test", "path": n, "value": null}, {"op": "add", "path": n, "value": "z"}]),
                200,
            ),
            ("test null, missing parent", json!([{"op": "test", "path": "/metadata/labels/x", "value": null}]), 422),
            ("test null, present", json!([{"op": "test", "path": k, "value": null}]), 422),
            ("remove absent", json!([{"op": "remove", "path": n}]), 422),
            ("replace absent", json!([{"op": "replace", "path": n, "value": 1}]), 422),
            ("add, missing parent", json!([{"op": "add", "path": "/metadata/labels/x", "value": "y"}]), 422),
            ("append", json!([{"op": "add", "path": "/list/-", "value": 3}]), 200),
            ("beyond the end", json!([{"op": "add", "path": "/list/9", "value": 3}]), 422),
            ("no patch", json!({"a": 1}), 400),
        ] {
            let code = PatchType::Json.apply(&object, &patch).map_or_else(|refusal| refusal.code(), |_| 200);
            assert_eq!(code, expected, "{row}");
        }
    }

    #[test]
    fn merge_and_strategic() {
        let node =
            json!({"status": {"conditions": [{"type": "Ready", "status": "True"}, {"type": "X", "status": "True"}]}});
        let patch = json!({"status": {"conditions": [{"type": "Ready", "status": "False"}]}});
        let merged = PatchType::Merge.apply(&node, &patch).expect("a patch");
        assert_eq!(merged, patch);
        let strategic = PatchType::Strategic.apply(&node, &patch).expect("a patch");
        assert_eq!(strategic.pointer("/status/conditions/0/status"), Some(&json!("False")));
        assert_eq!(strategic.pointer("/status/conditions/1/type"), Some(&json!("X")));
        let removed = PatchType::Merge.apply(&json!({"a": {"b": 1, "c": 2}}), &json!({"a": {"b": null}}));
        assert_eq!(removed, Ok(json!({"a": {"c": 2}})));
        assert_eq!(
            PatchType::from_content_type("application/apply-patch+yaml", false).map_err(|refusal| refusal.code()),
            Err(415)
        );
        assert_eq!(
            PatchType::from_content_type("application/strategic-merge-patch+json", true)
                .map_err(|refusal| refusal.code()),
            Err(415)
        );
    }
}

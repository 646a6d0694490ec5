//! Writes the ConfigMap `maint-state`. It is created if missing. Otherwise, the changed keys are patched, guarded by
//! the resourceVersion.

use std::collections::BTreeMap;

use maint_core::api::names;
use serde_json::{Value, json};

/// A write to `maint-state`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateWrite {
    /// The resourceVersion that was read; `None` if the ConfigMap does not exist.
    pub resource_version: Option<String>,
    /// The keys and their new values.
    pub data: BTreeMap<&'static str, String>,
}

/// Builds a merge patch, or the complete object if the ConfigMap does not exist.
pub(super) fn body(write: &StateWrite, namespace: &str) -> Value {
    match &write.resource_version {
        Some(version) => json!({"metadata": {"resourceVersion": version}, "data": write.data}),
        None => json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": names::STATE_CONFIG_MAP, "namespace": namespace},
            "data": write.data,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patches_changed_keys_or_creates_the_object() {
        let mut write = StateWrite {
            resource_version: Some("7".into()),
            data: BTreeMap::from([(names::STATE_TERM_KEY, "3".to_owned())]),
        };
        assert_eq!(body(&write, "maint"), json!({"metadata": {"resourceVersion": "7"}, "data": {"term": "3"}}));
        write.resource_version = None;
        let created = body(&write, "maint");
        assert_eq!((&created["kind"], &created["metadata"]["name"]), (&json!("ConfigMap"), &json!("maint-state")));
        assert_eq!(created["metadata"]["namespace"], "maint");
    }
}

//! Writes the ConfigMap `maint-state`. It is created if missing. Otherwise, the changed keys are patched, guarded by
//! the resourceVersion.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::Patch;
use maint_core::api::names;
use serde_json::{Value, json};

use super::{KubeFenced, WriteError};
use crate::client::api::{self, patch_as, post_as};
use crate::leader::LeaseGuard;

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
        None => new_object(namespace, &json!(write.data)),
    }
}

fn new_object(namespace: &str, data: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"name": names::STATE_CONFIG_MAP, "namespace": namespace},
        "data": data,
    })
}

impl KubeFenced {
    /// Changes the keys of finished runs. No other writer has those keys, so the patch needs no resourceVersion.
    pub(super) async fn keep_run(
        &self,
        guard: &LeaseGuard,
        changes: &BTreeMap<String, Option<String>>,
    ) -> Result<(), WriteError> {
        let namespace = &self.settings.namespace;
        let (config_maps, patch) = (api::namespaced::<ConfigMap>(namespace), Patch::Merge(json!({"data": changes})));
        let request = config_maps.patch(names::STATE_CONFIG_MAP, &patch_as(names::FIELD_MANAGER), &patch)?;
        match self.write(guard, request).await {
            Err(WriteError::NotFound(_)) => {
                let data: BTreeMap<_, _> = changes.iter().filter(|(_, text)| text.is_some()).collect();
                let object = api::body(&new_object(namespace, &json!(data)))?;
                self.write(guard, config_maps.create(&post_as(names::FIELD_MANAGER), object)?).await
            }
            result => result,
        }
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

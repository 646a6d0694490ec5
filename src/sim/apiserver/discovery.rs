//! API discovery: the server version, API groups and their resources.

use std::sync::{Arc, LazyLock};

use serde_json::{Value, json};

use super::error::StatusError;
use super::kinds::{Kind, Kinds};
use super::request::ServerResponse;

/// The schemas in the OpenAPI document of maint's kinds. Their names start with the reversed group.
pub(super) static OPEN_API: LazyLock<Arc<Value>> = LazyLock::new(|| {
    let mut schemas = json!({});
    for crd in maint_core::api::crds().unwrap_or_default() {
        let name = format!("dev.maint.v1alpha1.{}", crd["spec"]["names"]["kind"].as_str().unwrap_or_default());
        schemas[name] = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"].clone();
    }
    Arc::new(json!({"openapi": "3.0.0", "components": {"schemas": schemas}}))
});

/// Responds to a request for a non-resource path.
pub(super) fn respond(kinds: &Kinds, path: &str) -> ServerResponse {
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let groups = || {
        let mut found: Vec<(String, Vec<String>)> = Vec::new();
        for kind in kinds.iter().filter(|kind| !kind.group.is_empty()) {
            match found.iter_mut().find(|(group, _)| *group == kind.group) {
                Some((_, versions)) if versions.contains(&kind.version) => {}
                Some((_, versions)) => versions.push(kind.version.clone()),
                None => found.push((kind.group.clone(), vec![kind.version.clone()])),
            }
        }
        found
    };
    let group = |(name, versions): &(String, Vec<String>)| {
        let versions: Vec<Value> = versions
            .iter()
            .map(|version| json!({"groupVersion": format!("{name}/{version}"), "version": version}))
            .collect();
        json!({"kind": "APIGroup", "apiVersion": "v1", "name": name, "preferredVersion": versions.last(), "versions": versions})
    };
    match parts.as_slice() {
        ["version"] => ServerResponse::json(
            200,
            &json!({"major": "1", "minor": "34", "gitVersion": "v1.34.4", "platform": "linux/amd64"}),
        ),
        ["api"] => ServerResponse::json(200, &json!({"kind": "APIVersions", "versions": ["v1"]})),
        ["apis"] => {
            let list: Vec<Value> = groups().iter().map(group).collect();
            ServerResponse::json(200, &json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": list}))
        }
        ["apis", name] => match groups().iter().find(|(group, _)| group == name) {
            Some(found) => ServerResponse::json(200, &group(found)),
            None => StatusError::UnknownPath.into(),
        },
        ["api", version] => resources(kinds, "", version),
        ["apis", name, version] => resources(kinds, name, version),
        _ => StatusError::UnknownPath.into(),
    }
}

fn resources(kinds: &Kinds, group: &str, version: &str) -> ServerResponse {
    const VERBS: &[&str] = &["create", "delete", "get", "list", "patch", "update", "watch"];
    let mut list = Vec::new();
    for kind in kinds.iter().filter(|kind| kind.group == group && kind.version == version) {
        let entry = |name: String, verbs: &[&str]| {
            json!({
                "name": name,
                "singularName": kind.kind.to_lowercase(),
                "namespaced": kind.namespaced,
                "kind": kind.kind,
                "verbs": verbs,
            })
        };
        list.push(entry(kind.resource.clone(), VERBS));
        if let (Some(entry), Some(short)) = (list.last_mut(), short_name(kind)) {
            entry["shortNames"] = json!([short]);
        }
        if kind.resource == "pods" && kind.group.is_empty() {
            // Without it `kubectl drain` deletes pods instead of evicting them.
            list.push(json!({"name": "pods/eviction", "singularName": "", "namespaced": true, "group": "policy",
                "version": "v1", "kind": "Eviction", "verbs": ["create"]}));
        }
        if kind.status {
            list.push(entry(format!("{}/status", kind.resource), &["get", "patch", "update"]));
        }
    }
    if list.is_empty() {
        return StatusError::UnknownPath.into();
    }
    let group_version = if group.is_empty() { version.to_owned() } else { format!("{group}/{version}") };
    ServerResponse::json(
        200,
        &json!({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": group_version, "resources": list}),
    )
}

/// The kubectl short name of a kind.
fn short_name(kind: &Kind) -> Option<&'static str> {
    let short = match (kind.group.as_str(), kind.resource.as_str()) {
        ("", "nodes") => "no",
        ("", "pods") => "po",
        ("", "namespaces") => "ns",
        ("", "services") => "svc",
        ("", "configmaps") => "cm",
        ("", "events") => "ev",
        ("apps", "deployments") => "deploy",
        ("apps", "daemonsets") => "ds",
        ("apps", "statefulsets") => "sts",
        ("apps", "replicasets") => "rs",
        ("policy", "poddisruptionbudgets") => "pdb",
        ("maint.dev", "maintenances") => "mnt",
        _ => return None,
    };
    Some(short)
}

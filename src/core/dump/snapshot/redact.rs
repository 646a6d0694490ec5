//! Removes secrets from the objects of a snapshot.
//!
//! An object first loses every field that no decoder reads. Some decoders read a free-form field as a whole, such as
//! annotations or a container's arguments. Of these fields, only the parts named here remain.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::records;
use crate::api::{Denial, migration, names};
use crate::facts::components::IGNORE_EXCLUSION;
use crate::facts::rbac::ClusterRoleBinding;
use crate::facts::{
    CiliumConfig, ConfigMap, Container, DaemonSet, DataDirectory, Fields, ImageName, Item, MaintenanceReport,
    MaintenanceSummary, Manager, Metadata, NetworkIdentity, Node, Pod, ReplicaSet, Source, SourceSpec, Violations,
    cnpg, fields_read, traefik,
};
use crate::kured;
use crate::text::{REDACTED, redact_urls};

/// The annotations that decoders read in addition to [`Metadata::RETAINED_ANNOTATIONS`] and [`Violations::ANNOTATIONS`].
const ANNOTATIONS: [&str; 10] = [
    Manager::ARGO_ANNOTATION,
    Manager::HELM_ANNOTATION,
    Pod::MIRROR_ANNOTATION,
    Node::CSI_ANNOTATION,
    ReplicaSet::DESIRED_ANNOTATION,
    ReplicaSet::REVISION_ANNOTATION,
    ReplicaSet::HISTORY_ANNOTATION,
    "cnpg.io/fencedInstances",
    "cnpg.io/hibernation",
    cnpg::Cluster::RECONCILIATION_ANNOTATION,
];
/// maint's ConfigMaps.
const CONFIG_MAPS: [&str; 2] = [names::CONTROL_CONFIG_MAP, names::STATE_CONFIG_MAP];
/// The variable with the API server's address, which the `network-agent` gate reads.
const API_HOST: &str = "KUBERNETES_SERVICE_HOST";
/// The parts of arguments and variables by which the `replacements` gate recognizes a CSI plugin.
const CSI_MARKS: [&str; 2] = ["kubelet-registration-path", "/plugins_registry"];

/// Reduces an object from a list of the API. Nodes, DaemonSets and ConfigMaps depend on other objects and on the
/// settings, so [`super::Snapshot::items`] finishes them.
pub fn reduced(spec: &SourceSpec, object: &Value) -> Value {
    let mut saved = fields_read(spec, object);
    if !saved.is_object() {
        saved = json!({});
    }
    saved["apiVersion"] = json!(spec.api_version());
    saved["kind"] = json!(spec.kind);
    if spec.is_same_kind(&Pod::SPEC) {
        containers(saved.get_mut("spec"), |container| {
            let env = container.env.iter().filter(|(name, _)| name == NetworkIdentity::TAILSCALE_SECRET);
            Container { args: certificate_storage(container), env: env.cloned().collect(), ..Container::default() }
        });
        for container in entries(saved.pointer_mut("/spec/initContainers")) {
            if let Some(env) = container.get_mut("env").and_then(Value::as_array_mut) {
                // An entry without a text as its name is malformed and must stay so.
                env.retain(|variable| {
                    variable["name"].as_str().is_none_or(|name| name == NetworkIdentity::TAILSCALE_SECRET)
                });
            }
        }
        // A termination message can be the end of the container's log.
        for list in ["/status/containerStatuses", "/status/initContainerStatuses"] {
            for status in entries(saved.pointer_mut(list)) {
                remove(status.pointer_mut("/state/terminated"), "message");
                remove(status.pointer_mut("/lastState/terminated"), "message");
            }
        }
    }
    if spec.is_same_kind(&ReplicaSet::SPEC) {
        for condition in entries(saved.pointer_mut("/status/conditions")) {
            if let Some(Value::String(message)) = condition.get_mut("message") {
                *message = Denial::safe_part(message).to_owned();
            }
        }
    }
    if spec.is_same_kind(&MaintenanceSummary::SPEC) {
        records::copy_run(object, &mut saved);
    }
    if spec.is_same_kind(&MaintenanceReport::SPEC) {
        records::copy_report(object, &mut saved);
    }
    migration::remove_logs(&mut saved);
    // The other subjects of a binding are the names of users.
    if let Some(subjects) = saved.get_mut("subjects").and_then(Value::as_array_mut) {
        subjects.retain(|subject| {
            !matches!(Fields::root("", subject).and_then(|fields| ClusterRoleBinding::namespace_of(&fields)), Ok(None))
        });
    }
    if !spec.is_same_kind(&DaemonSet::SPEC) {
        annotations(&mut saved, &BTreeSet::new());
    }
    if !spec.is_same_kind(&ConfigMap::SPEC) {
        urls(&mut saved);
    }
    saved
}

/// Arguments that say which mounts hold the certificates of Traefik, in place of the container's own.
fn certificate_storage(container: &Container) -> Vec<String> {
    if !traefik::is_image(&container.image) {
        return Vec::new();
    }
    let mounts: Vec<&str> = container.mounts.iter().map(|mount| mount.path.as_str()).collect();
    let used = traefik::certificate_mounts(&container.command, &container.args, &mounts);
    used.into_iter().map(traefik::redacted_argument).collect()
}

/// Keeps the names of a node's images that cannot be pulled, or that a pod expects there. The others tell what it ran.
pub(super) fn node_images(node: &mut Value, expected: &BTreeSet<String>) {
    for image in entries(node.pointer_mut("/status/images")) {
        if let Some(listed) = image.get_mut("names").and_then(Value::as_array_mut) {
            listed.retain(|name| name.as_str().is_none_or(|name| is_needed_image(name, expected)));
        }
    }
}

fn is_needed_image(name: &str, expected: &BTreeSet<String>) -> bool {
    ImageName::parse(name).is_local() || expected.iter().any(|image| ImageName::parse(image).is_listed_as(name))
}

/// Keeps kured's locks and flags, and what identifies network agents and the CSI plugins of these volumes.
pub(super) fn daemon_sets(all: &mut [Value], volumes: &[Value]) {
    let decoded: Vec<Item<DaemonSet>> = all.iter().map(DaemonSet::item).collect();
    let valid = decoded.iter().filter_map(|item| if let Item::Valid(set) = item { Some(set) } else { None });
    let (locks, _) = kured::lock_annotations(&valid.collect::<Vec<_>>());
    let locks: BTreeSet<String> = locks.into_iter().map(|(_, key)| key).collect();
    let drivers: BTreeSet<&str> =
        volumes.iter().filter_map(|volume| volume.pointer("/spec/csi/driver")?.as_str()).collect();
    for set in all {
        annotations(set, &locks);
        containers(set.pointer_mut("/spec/template/spec"), |container| {
            let values = container.env.iter().filter_map(|(_, value)| value.as_ref());
            let texts: Vec<&String> = container.args.iter().chain(values).collect();
            let marks = CSI_MARKS.iter().copied().filter(|mark| texts.iter().any(|text| text.contains(mark)));
            let named = texts.iter().flat_map(|text| text.split(['/', '='])).filter(|part| drivers.contains(part));
            let flags = container.args.iter().filter(|arg| arg.starts_with(IGNORE_EXCLUSION)).map(String::as_str);
            let args = named.chain(marks).chain(flags).map(str::to_owned).collect();
            let env = container.env.iter().filter(|(name, _)| name == API_HOST).cloned().collect();
            Container { args, env, ..Container::default() }
        });
    }
}

/// Returns maint's own ConfigMaps, and Cilium's with only the keys that a gate reads.
pub(super) fn config_map(mut map: Value, namespace: &str) -> Option<Value> {
    let name = map.pointer("/metadata/name")?.as_str()?;
    if name == CiliumConfig::NAME {
        if let Some(data) = map.get_mut("data").and_then(Value::as_object_mut) {
            data.retain(|key, _| key == "ipam" || key == CiliumConfig::L2_ANNOUNCEMENTS);
        }
        return Some(map);
    }
    (CONFIG_MAPS.contains(&name) && map["metadata"]["namespace"] == namespace).then_some(map)
}

/// Removes the credentials and the query from every URL in a document.
pub(super) fn urls(value: &mut Value) {
    match value {
        Value::String(text) if text.contains("://") => *text = redact_urls(text),
        Value::Array(list) => list.iter_mut().for_each(urls),
        Value::Object(map) => map.values_mut().for_each(urls),
        _ => {}
    }
}

fn annotations(object: &mut Value, also: &BTreeSet<String>) {
    let Some(all) = object.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) else { return };
    let texts = all.iter().filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
    let directory = DataDirectory::from_annotations(&texts.collect()).as_ref().map(DataDirectory::annotation);
    all.retain(|key, _| {
        let is_retained =
            Metadata::RETAINED_ANNOTATIONS.iter().chain(&Violations::ANNOTATIONS).any(|prefix| key.starts_with(prefix));
        is_retained || ANNOTATIONS.contains(&key.as_str()) || NetworkIdentity::reads(key) || also.contains(key)
    });
    all.extend(directory.map(|(key, value)| (key, json!(value))));
}

/// Replaces the command, arguments and variables of each container. `other` returns those of a container that does not
/// run kured.
fn containers(spec: Option<&mut Value>, other: impl Fn(&Container) -> Container) {
    let Some(spec) = spec else { return };
    let decoded = Fields::root("", spec).and_then(|fields| Container::list(&fields)).unwrap_or_default();
    let kured = kured::container_of(&decoded);
    for (index, saved) in entries(spec.get_mut("containers")).enumerate() {
        let (Some(container), Some(saved)) = (decoded.get(index), saved.as_object_mut()) else {
            // The containers are malformed and must stay so.
            blank(saved);
            continue;
        };
        let kept = if kured == Some(container) { kured::redacted(container) } else { other(container) };
        let env: Value = kept.env.iter().map(|(name, value)| env_entry(container, name, value.as_deref())).collect();
        saved.extend(
            [("command", json!(kept.command)), ("args", json!(kept.args)), ("env", env)]
                .map(|(key, list)| (key.to_owned(), list)),
        );
        saved.retain(|_, value| value.as_array().is_none_or(|list| !list.is_empty()));
    }
}

/// An entry of a container's `env`. Of a reference, it shows only whether that is to the node's name.
fn env_entry(container: &Container, name: &str, value: Option<&str>) -> Value {
    match value {
        Some(value) => json!({"name": name, "value": value}),
        None if container.node_name_env.iter().any(|other| other == name) => {
            json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}})
        }
        None => json!({"name": name, "valueFrom": {}}),
    }
}

/// Replaces every string.
pub(super) fn blank(value: &mut Value) {
    match value {
        Value::String(text) => REDACTED.clone_into(text),
        Value::Array(list) => list.iter_mut().for_each(blank),
        Value::Object(map) => map.values_mut().for_each(blank),
        _ => {}
    }
}

fn entries(list: Option<&mut Value>) -> impl Iterator<Item = &mut Value> {
    list.and_then(Value::as_array_mut).into_iter().flatten()
}

fn remove(object: Option<&mut Value>, key: &str) {
    if let Some(object) = object.and_then(Value::as_object_mut) {
        object.remove(key);
    }
}

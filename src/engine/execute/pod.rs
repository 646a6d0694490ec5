//! What the pods that maint creates have in common.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Capabilities, Container, EnvVar, Pod, PodSpec, ResourceRequirements, SecurityContext, Toleration,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::core::ObjectMeta;

/// Completes a pod that runs once on a node, tolerates every taint and has no API token.
pub(super) fn on_node(node: &str, metadata: ObjectMeta, container: Container, spec: PodSpec) -> Pod {
    let spec = PodSpec {
        node_name: Some(node.into()),
        restart_policy: Some("Never".into()),
        automount_service_account_token: Some(false),
        tolerations: Some(vec![Toleration { operator: Some("Exists".into()), ..Toleration::default() }]),
        containers: vec![Container { termination_message_policy: Some("FallbackToLogsOnError".into()), ..container }],
        ..spec
    };
    Pod { metadata, spec: Some(spec), status: None }
}

/// Metadata with maint's `managed-by` label and one more label.
pub(super) fn metadata(namespace: &str, name: &str, label: (&str, &str)) -> ObjectMeta {
    ObjectMeta {
        name: Some(name.into()),
        namespace: Some(namespace.into()),
        labels: Some(map(&[("app.kubernetes.io/managed-by", "maint"), label])),
        ..ObjectMeta::default()
    }
}

/// A small container that runs a shell script.
pub(super) fn shell(name: &str, image: &str, command: &[&str], env: &[(&str, &str)]) -> Container {
    let variable =
        |&(name, value): &(&str, &str)| EnvVar { name: name.into(), value: Some(value.into()), value_from: None };
    Container {
        name: name.into(),
        image: Some(image.into()),
        command: Some(strings(command)),
        env: Some(env.iter().map(variable).collect()),
        resources: Some(resources("10m", "16Mi", None)),
        ..Container::default()
    }
}

/// No capabilities, no privilege escalation and a read-only root filesystem.
pub(super) fn restricted() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities { drop: Some(strings(&["ALL"])), add: None }),
        ..SecurityContext::default()
    }
}

/// Requests for CPU and memory, and an optional memory limit.
pub(super) fn resources(cpu: &str, memory: &str, memory_limit: Option<&str>) -> ResourceRequirements {
    let quantity = |name: &str, value: &str| (name.to_owned(), Quantity(value.into()));
    ResourceRequirements {
        requests: Some([quantity("cpu", cpu), quantity("memory", memory)].into()),
        limits: memory_limit.map(|limit| [quantity("memory", limit)].into()),
        claims: None,
    }
}

pub(super) fn map(entries: &[(&str, &str)]) -> BTreeMap<String, String> {
    entries.iter().map(|&(key, value)| (key.into(), value.into())).collect()
}

pub(super) fn strings(items: &[&str]) -> Vec<String> {
    items.iter().map(|&item| item.into()).collect()
}

//! What the pods that maint creates have in common.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Capabilities, Container, EnvVar, Pod, PodSecurityContext, PodSpec, ResourceRequirements, SeccompProfile,
    SecurityContext, Toleration,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::core::ObjectMeta;
use maint_core::api::names::ENV_ON_NODE;
use maint_core::config::Settings;

/// The memory limit of maint's own steps, with the host's programs that they start, such as `systemctl`.
const MEMORY_LIMIT: &str = "256Mi";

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

/// Metadata with maint's `managed-by` label, the name of the application, and more labels.
pub(super) fn metadata(namespace: &str, name: &str, application: &str, labels: &[(&str, &str)]) -> ObjectMeta {
    let common = [("app.kubernetes.io/managed-by", "maint"), ("app.kubernetes.io/name", application)];
    ObjectMeta {
        name: Some(name.into()),
        namespace: Some(namespace.into()),
        labels: Some(map(&[common.as_slice(), labels].concat())),
        ..ObjectMeta::default()
    }
}

/// A step that a pod performs on a node, in the form for each kind of image.
#[derive(Clone, Copy)]
pub(super) struct Program {
    /// The subcommand of `maint on-node`, for maint's own image.
    pub(super) subcommand: &'static str,
    /// The shell script, for a configured image.
    pub(super) script: &'static str,
}

impl Program {
    /// A small container that runs the step. An empty `image` selects maint's own.
    pub(super) fn container(
        self,
        name: &str,
        settings: &Settings,
        image: &str,
        arguments: &[String],
        env: &[(&str, &str)],
    ) -> Container {
        let with_arguments = |start: &[&str]| Some([strings(start), arguments.to_vec()].concat());
        let mut container = Container {
            name: name.into(),
            image: image_or_own(settings, image),
            env: Some(env.iter().map(|(name, value)| variable(name, value)).collect()),
            resources: Some(resources("10m", "16Mi", Some(MEMORY_LIMIT))),
            ..Container::default()
        };
        if image.is_empty() {
            container.args = with_arguments(&["on-node", self.subcommand, "--"]);
            container.env.get_or_insert_default().push(variable(ENV_ON_NODE, "true"));
        } else {
            container.command = with_arguments(&["/bin/sh", "-c", self.script, "maint"]);
        }
        container
    }
}

fn variable(name: &str, value: &str) -> EnvVar {
    EnvVar { name: name.into(), value: Some(value.into()), value_from: None }
}

/// The configured image, or maint's own if that is empty.
pub(super) fn image_or_own(settings: &Settings, image: &str) -> Option<String> {
    if image.is_empty() { settings.image.clone() } else { Some(image.to_owned()) }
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

/// The user of maint's image, and the default seccomp profile.
pub(super) fn unprivileged() -> PodSecurityContext {
    const USER: i64 = 65532;
    PodSecurityContext {
        run_as_non_root: Some(true),
        run_as_user: Some(USER),
        run_as_group: Some(USER),
        seccomp_profile: Some(default_seccomp()),
        ..PodSecurityContext::default()
    }
}

/// The container runtime's default seccomp profile.
pub(super) fn default_seccomp() -> SeccompProfile {
    SeccompProfile { type_: "RuntimeDefault".into(), localhost_profile: None }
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

//! The pod that makes a node pull an image. It can run no code of that image, and has no privileges, token or Secret.

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use maint_core::api::names;
use maint_core::run::PULL_SECONDS;

use super::pod;

/// The root is a directory in every image, so it cannot be executed. An image could supply any other path.
const COMMAND: &str = "/";
/// Seconds between the run's time limit and the pod's deadline, which ends the pull if no leader does.
const SPARE_SECONDS: i64 = 60;

/// Builds the pod. It has the default service account, because the canary's may have a pull secret.
pub(super) fn manifest(name: &str, node: &str, image: &str, is_always: bool) -> Pod {
    let container = Container {
        name: "pull".into(),
        image: Some(image.into()),
        image_pull_policy: Some(if is_always { "Always" } else { "IfNotPresent" }.into()),
        command: Some(pod::strings(&[COMMAND])),
        security_context: Some(pod::restricted()),
        // Request no resources, so that the kubelet of a full node still admits the pod.
        resources: Some(pod::resources("0", "0", Some("64Mi"))),
        ..Container::default()
    };
    let spec = PodSpec {
        enable_service_links: Some(false),
        active_deadline_seconds: Some(PULL_SECONDS + SPARE_SECONDS),
        security_context: Some(pod::unprivileged()),
        ..PodSpec::default()
    };
    pod::on_node(node, pod::metadata(names::CANARY, name, "maint-pull", &[]), container, spec)
}

//! The canary pod. It has no privileges, token or volumes, and reports its result in its termination message.

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use maint_core::api::names;
use maint_core::config::Settings;

use super::pod;

/// Seconds between the run's timeout and the pod's deadline. The run uses this time to record why the pod was stuck.
const SPARE_SECONDS: i64 = 60;
const RESULT_FILE: &str = "/dev/termination-log";

/// Builds the pod. It sets `nodeName`, because the scheduler would not place a pod on a cordoned node.
pub(super) fn manifest(settings: &Settings, name: &str, node: &str, mark: &str) -> Pod {
    let canary = &settings.canary;
    let mut metadata = pod::metadata(names::CANARY, name, names::CANARY, &[]);
    metadata.annotations = Some(pod::map(&[(names::ANNOTATION_CANARY, mark)]));
    let (queries, max_lost) = (canary.queries.to_string(), canary.max_lost.to_string());
    let args = [
        "canary",
        "--name",
        &canary.name,
        "--queries",
        &queries,
        "--max-lost",
        &max_lost,
        "--result-file",
        RESULT_FILE,
    ];
    let container = Container {
        name: names::CANARY.into(),
        image: pod::image_or_own(settings, &canary.image),
        image_pull_policy: Some(if canary.always_pull { "Always" } else { "IfNotPresent" }.into()),
        args: Some(pod::strings(&args)),
        termination_message_path: Some(RESULT_FILE.into()),
        security_context: Some(pod::restricted()),
        // Request no resources, so that the kubelet of a full node still admits the pod.
        resources: Some(pod::resources("0", "0", Some("128Mi"))),
        ..Container::default()
    };
    let spec = PodSpec {
        service_account_name: Some(names::CANARY.into()),
        enable_service_links: Some(false),
        active_deadline_seconds: Some(canary.timeout_seconds + SPARE_SECONDS),
        security_context: Some(pod::unprivileged()),
        ..PodSpec::default()
    };
    pod::on_node(node, metadata, container, spec)
}

//! The canary pod. It has no privileges, token or volumes, and reports its result in its termination message.

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
use maint_core::api::names;
use maint_core::config::Settings;
use maint_core::facts::ImageName;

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
    let mut args = vec!["canary", "--queries", &queries, "--max-lost", &max_lost, "--result-file", RESULT_FILE];
    if !canary.name.is_empty() {
        args.extend(["--name", canary.name.as_str()]);
    }

    let image = pod::image_or_own(settings, &canary.image);
    let is_local = image.as_deref().is_some_and(|image| ImageName::parse(image).is_local());
    let container = Container {
        name: names::CANARY.into(),
        image,
        image_pull_policy: Some(if canary.always_pull && !is_local { "Always" } else { "IfNotPresent" }.into()),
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

#[cfg(test)]
mod tests {
    use super::*;

    fn container(config: &str) -> Container {
        let settings = Settings::parse(config, "maint.toml").unwrap();
        manifest(&settings, "a", "worker2", "uid/1").spec.unwrap().containers.remove(0)
    }

    #[test]
    fn pulls_only_on_request_and_never_a_local_image() {
        let rows = [
            ("image = 'registry.example/maint'", "IfNotPresent"),
            ("image = 'registry.example/maint:1'\ncanary.always_pull = true", "Always"),
            ("image = 'maint.invalid/maint:1'\ncanary.always_pull = true", "IfNotPresent"),
            ("canary = { image = 'maint.invalid/maint', always_pull = true }", "IfNotPresent"),
        ];
        for (config, policy) in rows {
            assert_eq!(container(config).image_pull_policy.unwrap(), policy, "{config}");
        }
    }

    #[test]
    fn leaves_the_name_to_the_pod_unless_it_is_configured() {
        assert!(!container("").args.unwrap().contains(&"--name".to_owned()));
        assert!(container("canary.name = 'a.example'").args.unwrap().join(" ").ends_with(" --name a.example"));
    }
}

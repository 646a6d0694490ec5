//! The short-lived privileged pod that runs the action, such as a reboot, on a node.

use k8s_openapi::api::core::v1::{Pod, PodSpec, SecurityContext};
use maint_core::config::PodAction;

use super::pod;

/// Runs the command in the host's namespaces. It checks the boot ID first, so that the pod does nothing if the node has
/// already rebooted.
const SCRIPT: &str = r#"now="$(cat /proc/sys/kernel/random/boot_id)"
if [ "$now" != "$EXPECTED_BOOT_ID" ]; then
  echo "boot $now is not $EXPECTED_BOOT_ID: nothing to do"
  exit 0
fi
exec nsenter --target 1 --mount --uts --ipc --net --pid -- "$@""#;

/// Seconds after which the kubelet terminates the pod if the command hangs.
const DEADLINE_SECONDS: i64 = 300;

/// Builds the pod. It sets `nodeName`, because the scheduler would not place a pod on a cordoned node.
pub(super) fn manifest(action: &PodAction, name: &str, node: &str, boot_id: &str) -> Pod {
    let mut command = vec!["/bin/sh", "-c", SCRIPT, "maint"];
    command.extend(action.command.iter().map(String::as_str));
    let mut metadata = pod::metadata(&action.namespace, name, ("maint.dev/action", "pod"));
    metadata.annotations = Some(pod::map(&[("maint.dev/reboot-action", "true")]));
    let mut container = pod::shell("action", &action.image, &command, &[("EXPECTED_BOOT_ID", boot_id)]);
    container.security_context =
        Some(SecurityContext { privileged: Some(true), run_as_user: Some(0), ..SecurityContext::default() });
    let spec = PodSpec {
        host_pid: Some(true),
        active_deadline_seconds: Some(DEADLINE_SECONDS),
        termination_grace_period_seconds: Some(5),
        ..PodSpec::default()
    };
    pod::on_node(node, metadata, container, spec)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn checks_the_boot_id_and_binds_to_the_node() {
        let action = PodAction { image: "busybox@sha256:00".into(), ..PodAction::default() };
        let pod = json!(manifest(&action, "maint-a", "worker2", "boot-1"));
        assert_eq!(pod["spec"]["nodeName"], "worker2");
        let container = &pod["spec"]["containers"][0];
        assert_eq!(container["env"][0]["value"], "boot-1");
        let script = container["command"][2].as_str().expect("a script");
        let (compare, act) = (script.find("EXPECTED_BOOT_ID"), script.find("nsenter"));
        assert!(compare < act, "the boot ID is compared before anything is done");
        assert_eq!(container["command"][4], "systemctl");
    }
}

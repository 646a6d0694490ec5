//! The short-lived privileged pod that runs the action, such as a reboot, on a node.

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, SecurityContext};
use maint_core::config::{PodAction, Settings};

use super::pod::{self, Program};

/// Runs the command in the host's namespaces. It checks the boot ID first, so that the pod does nothing if the node has
/// already rebooted.
const SCRIPT: &str = r#"now="$(cat /proc/sys/kernel/random/boot_id)"
if [ "$now" != "$EXPECTED_BOOT_ID" ]; then
  echo "boot $now is not $EXPECTED_BOOT_ID: nothing to do"
  exit 0
fi
exec nsenter --target 1 --mount --uts --ipc --net --pid -- "$@""#;

/// Runs the configured command.
pub(super) const RUN: Program = Program { subcommand: "run-command", script: SCRIPT };

/// Seconds after which the kubelet terminates the pod if the command hangs.
const DEADLINE_SECONDS: i64 = 300;

/// Builds the pod with the configured image and command.
pub(super) fn manifest(settings: &Settings, program: Program, name: &str, node: &str, boot_id: &str) -> Pod {
    let (action, env) = (&settings.action.pod, [("EXPECTED_BOOT_ID", boot_id)]);
    let mut container = program.container("action", settings, &action.image, &action.command, &env);
    // The command stays in the pod's cgroup. The default only calls systemd, but another may upgrade packages first.
    if action.command != PodAction::default().command {
        container.resources.get_or_insert_default().limits = None;
    }
    privileged(settings, name, node, container)
}

/// Builds the pod around a container. It sets `nodeName`, because the scheduler would not place a pod on a cordoned node.
pub(super) fn privileged(settings: &Settings, name: &str, node: &str, mut container: Container) -> Pod {
    let mut metadata =
        pod::metadata(&settings.action.pod.namespace, name, "maint-action", &[("maint.dev/action", "pod")]);
    metadata.annotations = Some(pod::map(&[("maint.dev/reboot-action", "true")]));
    container.security_context =
        Some(SecurityContext { privileged: Some(true), run_as_user: Some(0), ..SecurityContext::default() });
    let spec = PodSpec {
        host_pid: Some(true),
        // Otherwise the pod cannot start on a node whose network plugin is broken, which a reboot may repair.
        host_network: Some(true),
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
    fn a_command_of_the_user_has_no_memory_limit() {
        let limits = |settings: &Settings| {
            json!(manifest(settings, RUN, "maint-a", "worker2", "boot-1"))["spec"]["containers"][0]["resources"]["limits"].take()
        };
        let mut settings = Settings::default();
        assert_eq!(limits(&settings), json!({"memory": "256Mi"}));
        settings.action.pod.command = vec!["/usr/local/bin/upgrade-and-reboot".into()];
        assert_eq!(limits(&settings), json!(null));
    }

    #[test]
    fn checks_the_boot_id_and_binds_to_the_node() {
        let mut settings = Settings { image: Some("maint:2".into()), ..Settings::default() };
        let own = json!(manifest(&settings, RUN, "maint-a", "worker2", "boot-1"))["spec"]["containers"][0].take();
        assert_eq!((&own["image"], &own["command"]), (&json!("maint:2"), &json!(null)));
        assert_eq!(own["args"], json!(["on-node", "run-command", "--", "systemctl", "reboot"]));
        let env = json!([{"name": "EXPECTED_BOOT_ID", "value": "boot-1"}, {"name": "MAINT_ON_NODE", "value": "true"}]);
        assert_eq!(own["env"], env);

        settings.action.pod.image = "busybox@sha256:00".into();
        let pod = json!(manifest(&settings, RUN, "maint-a", "worker2", "boot-1"));
        assert_eq!(pod["spec"]["containers"][0]["image"], "busybox@sha256:00");
        assert_eq!(pod["spec"]["nodeName"], "worker2");
        assert_eq!(pod["spec"]["hostNetwork"], true);
        let container = &pod["spec"]["containers"][0];
        assert_eq!(container["env"][0]["value"], "boot-1");
        let script = container["command"][2].as_str().expect("a script");
        let (compare, act) = (script.find("EXPECTED_BOOT_ID"), script.find("nsenter"));
        assert!(compare < act, "the boot ID is compared before anything is done");
        assert_eq!(container["command"][4], "systemctl");
    }
}

//! The preflight pod. It is the action pod or the sentinel pod with a script that only checks.

use k8s_openapi::api::core::v1::Pod;
use maint_core::config::Settings;
use maint_core::plan::Preflight;

use super::{action_pod, sentinel_pod};

/// Checks that the command exists on the host. Exit code 127 means that the host has no shell for the check.
const FIND_COMMAND: &str = r#"command -v nsenter >/dev/null || { echo "the image has no nsenter"; exit 1; }
nsenter --target 1 --mount --uts --ipc --net --pid -- \
  /bin/sh -c 'command -v "$1" || { echo "$1 was not found on the node"; exit 1; }' sh "$1" || [ $? = 127 ]"#;

const CHECK_DIRECTORY: &str = r#"[ -w "${FILE%/*}" ] || { echo "the sentinel's directory is not writable"; exit 1; }"#;

/// Builds the pod. Admission and the kubelet treat it like the real one.
pub(crate) fn manifest(settings: &Settings, of: &Preflight, name: &str, node: &str) -> Pod {
    let (mut pod, script) = match of {
        Preflight::ActionPod => (action_pod::manifest(&settings.action.pod, name, node, ""), FIND_COMMAND),
        Preflight::Sentinel(path) => {
            let request = sentinel_pod::SentinelRequest { name, node, path, mark: "", wanted_on: None };
            (sentinel_pod::manifest(&settings.kured.sentinel, &request), CHECK_DIRECTORY)
        }
    };
    pod.metadata.labels.get_or_insert_default().insert("maint.dev/action".into(), "preflight".into());
    pod.metadata.annotations.get_or_insert_default().clear();
    for container in pod.spec.iter_mut().flat_map(|spec| &mut spec.containers) {
        container.command.get_or_insert_default()[2] = script.into();
    }
    pod
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use serde_json::json;

    use super::*;

    #[test]
    fn differs_from_the_action_pod_only_in_its_script() {
        let settings = Settings::default();
        let mut preflight = json!(manifest(&settings, &Preflight::ActionPod, "a", "worker2"));
        let mut action = json!(action_pod::manifest(&settings.action.pod, "a", "worker2", ""));
        assert_eq!(preflight["spec"]["containers"][0]["command"][2].take(), FIND_COMMAND);
        assert!(action["spec"]["containers"][0]["command"][2].take().as_str().unwrap().contains("exec nsenter"));
        assert_eq!(preflight["spec"], action["spec"]);
    }

    #[test]
    fn finds_the_command_without_running_it() {
        let in_place = r#"shift 8; "$@""#;
        let rows = [
            (in_place, "false", true),
            (in_place, "/missing; true", false),
            ("return 127", "a", true),
            ("return 1", "true", false),
        ];
        for (nsenter, command, passes) in rows {
            let script = format!("nsenter() {{ {nsenter}; }}\n{FIND_COMMAND}");
            let output = Command::new("/bin/sh").args(["-c", &script, "maint", command]).output().unwrap();
            assert_eq!(output.status.success(), passes, "{nsenter}, {command}: {output:?}");
        }
    }
}

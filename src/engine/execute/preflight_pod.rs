//! The preflight pod. It is the action pod or the sentinel pod with a program that only checks, or the canary, or it
//! only pulls an image.

use k8s_openapi::api::core::v1::{EnvVar, Pod};
use maint_core::api::names::ENV_DIRECTORIES;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::config::Settings;
use maint_core::run::Preflight;

use super::pod::Program;
use super::{action_pod, canary_pod, pull_pod, sentinel_pod};

/// Checks that the command exists on the host. Exit code 127 means that the host has no shell for the check.
const FIND_COMMAND: &str = r#"command -v nsenter >/dev/null || { echo "the image has no nsenter"; exit 1; }
nsenter --target 1 --mount --uts --ipc --net --pid -- \
  /bin/sh -c 'command -v "$1" || { echo "$1 was not found on the node"; exit 1; }' sh "$1" || [ $? = 127 ]"#;

const CHECK_DIRECTORY: &str = r#"[ -w "${FILE%/*}" ] || { echo "the sentinel's directory is not writable"; exit 1; }"#;

/// Builds the pod of a run, whose examination of the host also reads the data directories of the node's pods.
pub(super) fn of_run(settings: &Settings, run: &Maintenance, of: &Preflight, name: &str, node: &str) -> Pod {
    let mut pod = manifest(settings, of, name, node);
    if *of == Preflight::Host
        && let Some(status) = &run.status
        && let Some(host) = &status.host
        && !host.directories.is_empty()
    {
        let paths: Vec<&str> = host.directories.keys().map(String::as_str).collect();
        name_directories(&mut pod, &paths.join("\n"));
    }
    pod
}

fn name_directories(pod: &mut Pod, paths: &str) {
    for container in pod.spec.iter_mut().flat_map(|spec| &mut spec.containers) {
        let variables = container.env.get_or_insert_default();
        variables.retain(|variable| variable.name != ENV_DIRECTORIES);
        variables.push(EnvVar { name: ENV_DIRECTORIES.into(), value: Some(paths.to_owned()), value_from: None });
    }
}

/// Builds the pod. Admission and the kubelet treat it like the real one.
pub(crate) fn manifest(settings: &Settings, of: &Preflight, name: &str, node: &str) -> Pod {
    let mut pod = match of {
        Preflight::ActionPod => {
            let program = Program { subcommand: "check-command", script: FIND_COMMAND };
            action_pod::manifest(settings, program, name, node, "")
        }
        Preflight::Sentinel(path) => {
            let request = sentinel_pod::SentinelRequest { name, node, path, mark: "", wanted_on: None };
            sentinel_pod::running(settings, Program { subcommand: "check-sentinel", script: CHECK_DIRECTORY }, &request)
        }
        Preflight::Host => {
            // Only maint's own image has this step, whatever image the action has.
            let program = Program { subcommand: "examine-host", script: "" };
            let container = program.container("action", settings, "", &[], &[]);
            let mut pod = action_pod::privileged(settings, name, node, container);
            // A policy that refuses this variable must refuse the first examination too, which comes before the drain.
            name_directories(&mut pod, "/");
            pod
        }
        Preflight::Pull { image, is_always } => pull_pod::manifest(name, node, image, *is_always),
        Preflight::Canary => canary_pod::manifest(settings, name, node, ""),
    };
    pod.metadata.labels.get_or_insert_default().insert("maint.dev/action".into(), "preflight".into());
    pod.metadata.annotations.get_or_insert_default().clear();
    pod
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_examination_gets_the_directories_of_the_run() {
        let status = json!({"host": {"directories": {"/srv/a": "1", "/srv/b c": "2"}}});
        let run = Maintenance {
            status: serde_json::from_value(status).expect("a status"),
            ..Maintenance::new("a", maint_core::api::v1alpha1::MaintenanceSpec::default())
        };
        let variable = json!({"name": ENV_DIRECTORIES, "value": "/srv/a\n/srv/b c"});
        for of in [Preflight::Host, Preflight::ActionPod] {
            let pod = json!(of_run(&Settings::default(), &run, &of, "a", "n1"));
            let env = pod["spec"]["containers"][0]["env"].as_array().expect("variables");
            assert_eq!(env.contains(&variable), of == Preflight::Host);

            let first = json!(manifest(&Settings::default(), &of, "a", "n1"));
            let names = |pod: &serde_json::Value| {
                let env = pod["spec"]["containers"][0]["env"].as_array().expect("variables");
                env.iter().map(|variable| variable["name"].clone()).collect::<Vec<_>>()
            };
            assert_eq!(names(&first), names(&pod), "admission treats every examination alike");
        }
    }

    #[test]
    fn differs_from_the_action_pod_only_in_its_program() {
        let rows = [("", "/args/1", "check-command"), ("busybox@sha256:00", "/command/2", FIND_COMMAND)];
        for (image, location, expected) in rows {
            let mut settings = Settings::default();
            settings.action.pod.image = image.into();
            let mut preflight = json!(manifest(&settings, &Preflight::ActionPod, "a", "worker2"));
            let mut action = json!(action_pod::manifest(&settings, action_pod::RUN, "a", "worker2", ""));
            let pointer = format!("/spec/containers/0{location}");
            assert_eq!(preflight.pointer_mut(&pointer).unwrap().take(), expected);
            assert_ne!(action.pointer_mut(&pointer).unwrap().take(), expected);
            assert_eq!(preflight["spec"], action["spec"]);
        }
    }

    #[test]
    fn equals_the_canary() {
        let settings = Settings::default();
        let preflight = json!(manifest(&settings, &Preflight::Canary, "a", "worker2"));
        let canary = json!(canary_pod::manifest(&settings, "a", "worker2", "uid/1"));
        assert_eq!(preflight["spec"], canary["spec"]);
        assert_eq!(preflight["metadata"]["namespace"], Preflight::Canary.namespace(&settings));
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

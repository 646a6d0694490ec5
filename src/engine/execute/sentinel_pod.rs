//! The short-lived pods that create and remove kured's sentinel file on a node.
//!
//! kured mounts the file read-only, so these pods mount its directory as a host path. SELinux lets no confined
//! container write there, so they have the type `spc_t`. They need no other privilege.

use k8s_openapi::api::core::v1::{
    Container, HostPathVolumeSource, Pod, PodSpec, SELinuxOptions, SecurityContext, Volume, VolumeMount,
};
use maint_core::config::Settings;

use super::pod::{self, Program};

/// Creates the file if it is missing and the boot ID matches. The content identifies the owner.
const CREATE: &str = r#"now="$(cat /proc/sys/kernel/random/boot_id)"
if [ "$now" != "$EXPECTED_BOOT_ID" ]; then
  echo "boot $now is not $EXPECTED_BOOT_ID: nothing to do"
  exit 0
fi
if (set -C; echo "$MARK" > "$FILE") 2>/dev/null; then
  echo "made $FILE"
elif [ -e "$FILE" ]; then
  echo "$FILE was there: left as it is"
else
  echo "$FILE could not be made"
  exit 1
fi"#;

/// Removes the file if it still contains maint's marker.
const REMOVE: &str = r#"if [ ! -e "$FILE" ]; then
  echo "$FILE is gone"
elif [ "$(cat "$FILE")" != "$MARK" ]; then
  echo "$FILE is not ours: left as it is"
else
  rm "$FILE" && echo "removed $FILE"
fi"#;

/// Seconds after which the kubelet terminates the pod.
const DEADLINE_SECONDS: i64 = 120;
/// The mount path of the file's directory.
const MOUNT_PATH: &str = "/sentinel";

/// The parameters of a sentinel pod.
pub(super) struct SentinelRequest<'a> {
    /// The pod name.
    pub(super) name: &'a str,
    /// The node.
    pub(super) node: &'a str,
    /// The file on the node, an absolute path.
    pub(super) path: &'a str,
    /// The content of the file.
    pub(super) mark: &'a str,
    /// The boot ID on which to create the file; `None` to remove it.
    pub(super) wanted_on: Option<&'a str>,
}

/// Builds the pod. It sets `nodeName`, because the scheduler would not place a pod on a cordoned node.
pub(super) fn manifest(settings: &Settings, request: &SentinelRequest<'_>) -> Pod {
    let program = match request.wanted_on {
        Some(_) => Program { subcommand: "create-sentinel", script: CREATE },
        None => Program { subcommand: "remove-sentinel", script: REMOVE },
    };
    running(settings, program, request)
}

/// Builds the pod around any program.
pub(super) fn running(settings: &Settings, program: Program, request: &SentinelRequest<'_>) -> Pod {
    let sentinel = &settings.kured.sentinel;
    let (folder, file) = request.path.rsplit_once('/').unwrap_or_default();
    let folder = if folder.is_empty() { "/" } else { folder };
    let metadata =
        pod::metadata(&sentinel.namespace, request.name, "maint-sentinel", &[("maint.dev/action", "sentinel")]);
    let file = format!("{MOUNT_PATH}/{file}");
    let env = [("FILE", &*file), ("MARK", request.mark), ("EXPECTED_BOOT_ID", request.wanted_on.unwrap_or_default())];
    let mount = VolumeMount { name: "folder".into(), mount_path: MOUNT_PATH.into(), ..VolumeMount::default() };
    let container = Container {
        security_context: Some(SecurityContext {
            privileged: Some(false),
            run_as_user: Some(0),
            se_linux_options: Some(SELinuxOptions { type_: Some("spc_t".into()), ..SELinuxOptions::default() }),
            seccomp_profile: Some(pod::default_seccomp()),
            ..pod::restricted()
        }),
        volume_mounts: Some(vec![mount]),
        ..program.container("sentinel", settings, &sentinel.image, &[], &env)
    };
    let host_path = Some(HostPathVolumeSource { path: folder.into(), type_: Some("Directory".into()) });
    let spec = PodSpec {
        active_deadline_seconds: Some(DEADLINE_SECONDS),
        termination_grace_period_seconds: Some(5),
        volumes: Some(vec![Volume { name: "folder".into(), host_path, ..Volume::default() }]),
        ..PodSpec::default()
    };
    pod::on_node(request.node, metadata, container, spec)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use serde_json::json;

    use super::*;

    fn sample_request(wanted_on: Option<&str>) -> SentinelRequest<'_> {
        let (name, node, path) = ("maint-a-sentinel", "worker2", "/var/run/reboot-required");
        SentinelRequest { name, node, path, mark: "maint u-1", wanted_on }
    }

    #[test]
    fn mounts_one_host_directory_without_privileges() {
        let settings = Settings { image: Some("maint:2".into()), ..Settings::default() };
        let pod = json!(manifest(&settings, &sample_request(Some("boot-1"))));
        assert_eq!(pod["spec"]["nodeName"], "worker2");
        assert_eq!(pod["metadata"]["namespace"], "maint-actions");
        assert_eq!(pod["spec"]["volumes"][0]["hostPath"]["path"], "/var/run");
        let container = &pod["spec"]["containers"][0];
        assert_eq!(container["image"], "maint:2");
        assert_eq!(container["args"], json!(["on-node", "create-sentinel", "--"]));
        assert_eq!(container["env"][0]["value"], "/sentinel/reboot-required");
        assert_eq!(container["securityContext"]["privileged"], false);
        assert_eq!(container["securityContext"]["capabilities"]["drop"], json!(["ALL"]));
        assert_eq!(container["securityContext"]["seLinuxOptions"], json!({"type": "spc_t"}));
        assert!(pod["spec"]["hostPID"].is_null());
    }

    /// Runs a script as the pod would, but on a file at another path.
    fn run(script: &str, file: &Path, boot: &str) -> (bool, String) {
        let output = Command::new("/bin/sh")
            .args(["-c", &script.replace("cat /proc/sys/kernel/random/boot_id", "echo boot-1")])
            .envs([("FILE", file.as_os_str()), ("MARK", "maint u-1".as_ref()), ("EXPECTED_BOOT_ID", boot.as_ref())])
            .output()
            .expect("a shell");
        let stdout = String::from_utf8_lossy(&output.stdout).replace(&file.display().to_string(), "FILE");
        (output.status.success(), stdout.trim().to_owned())
    }

    #[test]
    fn scripts_leave_foreign_files_unchanged() {
        let boot = "boot-1";
        let folder = std::env::temp_dir().join(format!("maint-sentinel-{}", std::process::id()));
        std::fs::create_dir_all(&folder).expect("a folder");
        let file = folder.join("reboot-required");
        let content = || std::fs::read_to_string(&file).unwrap_or_default();
        let nowhere = folder.join("no/such/folder");

        let (succeeded, stdout) = run(CREATE, &file, "another");
        assert!(succeeded && stdout.ends_with("nothing to do") && !file.exists(), "{stdout}");
        assert_eq!(run(CREATE, &file, boot), (true, "made FILE".to_owned()));
        assert_eq!(content(), "maint u-1\n");
        assert_eq!(run(CREATE, &file, boot), (true, "FILE was there: left as it is".to_owned()));
        assert_eq!(run(REMOVE, &file, ""), (true, "removed FILE".to_owned()));
        assert_eq!(run(REMOVE, &file, ""), (true, "FILE is gone".to_owned()));
        assert_eq!(run(CREATE, &nowhere, boot), (false, "FILE could not be made".to_owned()));
        std::fs::write(&file, "*** System restart required ***\n").expect("written");
        assert_eq!(run(CREATE, &file, boot), (true, "FILE was there: left as it is".to_owned()));
        assert_eq!(run(REMOVE, &file, ""), (true, "FILE is not ours: left as it is".to_owned()));
        assert_eq!(content(), "*** System restart required ***\n");
        std::fs::remove_dir_all(&folder).expect("removed");
    }
}

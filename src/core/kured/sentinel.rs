//! Where kured's sentinel file is on the node.
//!
//! Before 1.15.0 kured tests the path in the host's mount namespace. Later releases test it in their own container,
//! where the manifest and the chart mount the host's `/var/run` at `/sentinel`.

use super::flag::Flag;
use super::flags::Flags;
use super::version::{self, Version};
use crate::facts::{Container, Mount};

const READS_IN_CONTAINER: Version = Version::from_numbers(1, 15, 0);

/// Why maint cannot create a sentinel that kured would see.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SentinelError {
    /// kured runs a command instead.
    #[error(
        "kured runs the command `{0}` (--reboot-sentinel-command) and reads no sentinel file: make that command request a \
         reboot, or choose another action"
    )]
    Command(String),
    /// The path is not on the node's file system.
    #[error(
        "kured reads its sentinel at {0}, which is not on a hostPath volume: mount the node's /var/run at /sentinel and set \
         --reboot-sentinel=/sentinel/reboot-required"
    )]
    NotMounted(String),
    /// A flag cannot be read.
    #[error("{0}")]
    Unreadable(String),
}

/// The host path of the sentinel that this container reads.
pub fn sentinel_of(container: &Container) -> Result<String, SentinelError> {
    let flags = Flags::from_container(container, None);
    let flag = |flag| flags.text(flag).map_err(|problem| SentinelError::Unreadable(problem.to_string()));
    let (path, command) = (flag(Flag::RebootSentinel)?, flag(Flag::RebootSentinelCommand)?);
    if !command.is_empty() {
        return Err(SentinelError::Command(command));
    }
    let file = in_container(&path);
    let covering = container
        .mounts
        .iter()
        .filter_map(|mount| Some((mount, file.strip_prefix(in_container(&mount.path).as_slice())?)));
    let on_host = match (version::of_image(&container.image), covering.min_by_key(|(_, rest)| rest.len())) {
        (Ok(version), _) if version < READS_IN_CONTAINER => return Ok(path),
        // An image without a version works without a mount only if it is an old release.
        (Err(_), None) => return Ok(path),
        (_, Some((Mount { host_path: Some(host), .. }, rest))) => [segments(host).as_slice(), rest].concat(),
        _ => return Err(SentinelError::NotMounted(path)),
    };
    Ok(format!("/{}", on_host.join("/")))
}

fn segments(path: &str) -> Vec<&str> {
    path.split('/').filter(|segment| !matches!(*segment, "" | ".")).collect()
}

/// A path in kured's image, where `/var/run` is a link to `/run`.
fn in_container(path: &str) -> Vec<&str> {
    let mut segments = segments(path);
    if segments.starts_with(&["var", "run"]) {
        segments.remove(0);
    }
    segments
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::facts::Fields;

    #[test]
    fn the_sentinel_is_resolved_through_the_volume_mounts() {
        let at = |name: &str, path: &str| json!({"name": name, "mountPath": path});
        let with = |key: &str| json!({"name": "root", "mountPath": "/s", key: "srv"});
        let rows: [(&str, &str, &str, Vec<Value>, Option<&str>); 12] = [
            ("manifest and chart", "1.23.0", "/sentinel/f", vec![at("run", "/sentinel")], Some("/var/run/f")),
            ("no version", "latest", "/sentinel//f", vec![at("run", "/sentinel/")], Some("/var/run/f")),
            ("the host's root", "1.15.0", "/host/run/f", vec![at("root", "/host")], Some("/run/f")),
            ("the innermost mount", "1.23.0", "/h/r/f", vec![at("run", "/h/r"), at("root", "/h")], Some("/var/run/f")),
            ("the link in the image", "1.23.0", "/var/run/f", vec![at("run", "/run")], Some("/var/run/f")),
            ("subPath", "1.23.0", "/s/f", vec![with("subPath")], Some("/srv/f")),
            ("subPathExpr", "1.23.0", "/s/f", vec![with("subPathExpr")], None),
            ("a similar name", "1.23.0", "/sentinels/f", vec![at("run", "/sentinel")], None),
            ("an emptyDir", "latest", "/sentinel/f", vec![at("scratch", "/sentinel")], None),
            ("no mount", "1.23.0", "/var/run/f", vec![], None),
            ("an old release ignores mounts", "1.14.2", "/s/f", vec![at("run", "/s")], Some("/s/f")),
            ("no version and no mount", "latest", "/var/run/f", vec![], Some("/var/run/f")),
        ];
        for (row, tag, path, mounts, expected) in rows {
            let spec = json!({
                "containers": [{"image": format!("kured:{tag}"), "args": ["--reboot-sentinel", path], "volumeMounts": mounts}],
                "volumes": [
                    {"name": "run", "hostPath": {"path": "/var/run"}},
                    {"name": "root", "hostPath": {"path": "/"}},
                    {"name": "scratch", "emptyDir": {}},
                ],
            });
            let containers = Container::list(&Fields::root("Pod", &spec).unwrap()).unwrap();
            let expected = expected.map(str::to_owned).ok_or(SentinelError::NotMounted(path.to_owned()));
            assert_eq!(sentinel_of(&containers[0]), expected, "{row}");
        }
    }
}

//! The volumes that a reboot keeps and that are deleted with their pod. Where the containers mount one tells what it holds.

use std::path::Path;

use crate::facts::{Fields, Malformed, traefik};

/// Directories whose content need not last.
#[rustfmt::skip]
pub(crate) const SCRATCH_WORDS: [&str; 15] = [
    "tmp", "temp", "cache", "scratch", "run", "socket", "sockets", "csi", "log", "logs", "shm", "certs", "lock", "transcode",
    "transcodes",
];

/// Words in the name of a volume that show state, wherever it is mounted. Kafka's data is in a directory `log`.
const STATE_WORDS: [&str; 5] = ["data", "datadir", "storage", "db", "database"];

/// Words in the name of a volume that show scratch space, unless it is mounted in a directory of state.
const SCRATCH_NAMES: [&str; 4] = ["tmp", "temp", "cache", "scratch"];
/// Directories that a pod fills at each start, or mounts only to hide the files of its image.
const REFILLED_DIRECTORIES: [&str; 2] = ["plugins", "docker-entrypoint.d"];

/// An `emptyDir` on the node's disk, or an `ephemeral` volume. One in memory does not survive a reboot either.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnVolume {
    /// Its name in the pod.
    pub name: String,
    /// What it holds.
    pub content: Content,
}

/// What a volume holds, from the least to the most valuable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Content {
    /// Nothing that needs to last.
    Scratch,
    /// A home directory. An image with a read-only root needs one, but it can also be a user's workspace.
    Home,
    /// The state of an application.
    State,
    /// The ACME certificates of Traefik. It orders new ones, of which the issuer allows only a few in a week.
    Certificates,
}

impl OwnVolume {
    /// Reads a pod's `spec`.
    pub(super) fn list(spec: &Fields<'_>) -> Result<Box<[Self]>, Malformed> {
        let mut found = Vec::new();
        for volume in spec.objects("volumes")? {
            let is_on_disk = match volume.optional_object("emptyDir")? {
                Some(directory) => directory.optional_str("medium")? != Some("Memory"),
                None => volume.optional_object("ephemeral")?.is_some(),
            };
            if is_on_disk {
                let name = volume.optional_str("name")?.unwrap_or_default();
                found.push(Self { name: name.to_owned(), content: Content::decode(name, spec)? });
            }
        }
        Ok(found.into())
    }
}

impl Content {
    /// Without a mount path, as in a reduced dump, the name of the volume decides.
    fn decode(volume: &str, spec: &Fields<'_>) -> Result<Self, Malformed> {
        let is_filled = !mount_paths(volume, &spec.objects("initContainers")?)?.is_empty();
        // An init container can mount it anywhere to fill it, so only the paths of the others show what it holds.
        let paths =
            [mount_paths(volume, &sidecars(spec)?)?, mount_paths(volume, &spec.objects("containers")?)?].concat();

        let mut has_writer = false;
        let mut writers = sidecars(spec)?;
        for container in spec.objects("containers")? {
            if !container.optional_str("image")?.is_some_and(traefik::is_image) {
                writers.push(container);
            } else if has_certificates(volume, &container)? {
                return Ok(Self::Certificates);
            }
        }
        for container in writers {
            for mount in container.objects("volumeMounts")? {
                has_writer |=
                    mount.optional_str("name")? == Some(volume) && mount.optional_bool("readOnly")? != Some(true);
            }
        }

        let is_named = |words: &[&str]| volume.split(['-', '_']).any(|word| words.contains(&word));
        let is_lasting_config = is_named(&["config"]) && !paths.iter().all(|path| has_directory(path, &SCRATCH_WORDS));
        let has_name_of_state = (is_named(&STATE_WORDS) && !is_named(&SCRATCH_WORDS)) || is_lasting_config;
        Ok(if paths.is_empty() && !is_filled {
            if is_named(&SCRATCH_WORDS) { Self::Scratch } else { Self::State }
        } else if !has_writer {
            // An init container or Traefik fills it, and does so again in the replacement.
            Self::Scratch
        } else if has_name_of_state {
            Self::State
        } else if is_named(&SCRATCH_NAMES)
            && !is_named(&STATE_WORDS)
            && !paths.iter().any(|path| is_path_of_state(path))
        {
            Self::Scratch
        } else {
            paths.into_iter().map(Self::at).fold(Self::Scratch, Self::max)
        })
    }

    /// A directory below a home directory is the application's own.
    fn at(path: &str) -> Self {
        let is_refilled = REFILLED_DIRECTORIES.iter().any(|name| Path::new(path).ends_with(name));
        // A program without a home directory puts its caches there.
        let is_hidden_in_root = path.starts_with("/.") && Path::new(path).parent() == Some(Path::new("/"));

        if has_directory(path, &SCRATCH_WORDS) || ((is_refilled || is_hidden_in_root) && !is_path_of_state(path)) {
            Self::Scratch
        } else if Path::new(path).parent() == Some(Path::new("/home")) || Path::new(path) == Path::new("/home") {
            Self::Home
        } else {
            Self::State
        }
    }
}

fn mount_paths<'a>(volume: &str, containers: &[Fields<'a>]) -> Result<Vec<&'a str>, Malformed> {
    let mut paths = Vec::new();
    for container in containers {
        for mount in container.objects("volumeMounts")? {
            if mount.optional_str("name")? == Some(volume) {
                paths.extend(mount.optional_str("mountPath")?);
            }
        }
    }
    Ok(paths)
}

fn has_directory(path: &str, words: &[&str]) -> bool {
    path.split('/').any(|directory| words.contains(&directory.trim_start_matches('.')))
}

/// Whether applications usually keep their state there.
fn is_path_of_state(path: &str) -> bool {
    let is_below_home = Path::new(path).ancestors().skip(2).any(|parent| parent == Path::new("/home"));
    is_below_home
        || Path::new(path).starts_with("/var/lib")
        || has_directory(path, &STATE_WORDS)
        || has_directory(path, &["config"])
}

/// Whether the arguments of this container of Traefik store certificates in the volume.
fn has_certificates(volume: &str, container: &Fields<'_>) -> Result<bool, Malformed> {
    let (mut all, mut own) = (Vec::new(), Vec::new());
    for mount in container.objects("volumeMounts")? {
        let path = mount.optional_str("mountPath")?;
        all.extend(path);
        if mount.optional_str("name")? == Some(volume) {
            own.extend(path);
        }
    }

    let used = traefik::certificate_mounts(&container.strings("command")?, &container.strings("args")?, &all);
    Ok(used.iter().any(|path| own.contains(path)))
}

/// The init containers that run as long as the pod. Their arguments must not be read, because a snapshot would keep them.
fn sidecars<'a>(spec: &Fields<'a>) -> Result<Vec<Fields<'a>>, Malformed> {
    let mut containers = Vec::new();
    for container in spec.objects("initContainers")? {
        if container.optional_str("restartPolicy")? == Some("Always") {
            containers.push(container);
        }
    }
    Ok(containers)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Content::{Home, Scratch, State};
    use super::*;

    #[test]
    fn the_mount_path_decides_and_else_the_name() {
        let rows: [(&str, &[&str], Content); 30] = [
            ("argocd-application-controller-tmp", &["/tmp"], Scratch),
            ("argocd-home", &["/home/argocd"], Home),
            ("socket-dir", &["/var/lib/csi/sockets/pluginproxy/"], Scratch),
            ("a", &["/var/run/app", "/var/cache/nginx"], Scratch),
            ("models", &["/root/.cache"], Scratch),
            ("home-assistant", &["/config"], State),
            ("data", &["/home/node/.n8n"], State),
            ("cache", &["/var/lib/grafana"], State),
            ("data", &["/var/lib/tempo"], State),
            ("both", &["/tmp", "/data"], State),
            ("root", &["/"], State),
            ("data", &["/var/lib/kafka/log"], State),
            ("storage", &["/tmp/loki"], State),
            ("tmp-data", &["/tmp"], Scratch),
            ("plugins", &["/plugins"], Scratch),
            ("data", &["/plugins"], State),
            ("a", &["/plugins/data"], State),
            ("a", &["/docker-entrypoint.d"], Scratch),
            ("sigstore", &["/.sigstore"], Scratch),
            ("a", &["/.config"], State),
            ("db-temp", &["/bitnami/postgresql"], State),
            ("cache", &["/home/node/.n8n"], State),
            ("cache", &["/home/node/.cache"], Scratch),
            ("config", &["/.app"], State),
            ("a", &["/config/plugins"], State),
            ("model-cache", &["/models"], Scratch),
            ("tmp", &["/config"], State),
            ("node-modules", &["/home/node/.n8n"], State),
            ("nginx-cache", &[], Scratch),
            ("storage", &[], State),
        ];
        for (name, paths, expected) in rows {
            let mounts: Vec<_> = paths.iter().map(|path| json!({"name": name, "mountPath": path})).collect();
            let spec = json!({"containers": [{"volumeMounts": mounts}]});
            let spec = Fields::root("Pod", &spec).expect("an object");
            assert_eq!(Content::decode(name, &spec).ok(), Some(expected), "{name} at {paths:?}");
        }
    }

    #[test]
    fn the_path_at_which_an_init_container_fills_it_does_not_count() {
        let at = |path: &str| json!([{"volumeMounts": [{"name": "a", "mountPath": path}]}]);
        let spec = json!({"initContainers": at("/target"), "containers": at("/plugins")});
        let spec = Fields::root("Pod", &spec).expect("an object");
        assert_eq!(Content::decode("a", &spec).ok(), Some(Scratch));
    }

    #[test]
    fn what_only_an_init_container_writes_is_scratch() {
        let container = |policy: Option<&str>, is_read_only: bool| {
            let mount = json!({"name": "data", "mountPath": "/data", "readOnly": is_read_only});
            json!({"restartPolicy": policy, "volumeMounts": [mount]})
        };
        let rows = [(None, true, Scratch), (None, false, State), (Some("Always"), true, State)];
        for (policy, only_reads, expected) in rows {
            let spec =
                json!({"initContainers": [container(policy, false)], "containers": [container(None, only_reads)]});
            let spec = Fields::root("Pod", &spec).expect("an object");
            assert_eq!(Content::decode("data", &spec).ok(), Some(expected), "{policy:?} {only_reads}");
        }
    }
}

//! Tells a volume of scratch space from one with state, by where the containers mount it.

use std::path::Path;

use crate::facts::{Fields, Malformed};

/// Directories whose content need not last, wherever they are in a path.
#[rustfmt::skip]
const SCRATCH_WORDS: [&str; 15] = [
    "tmp", "temp", "cache", "scratch", "run", "socket", "sockets", "csi", "log", "logs", "shm", "certs", "lock", "transcode",
    "transcodes",
];

/// Words in the name of a volume that show state, wherever it is mounted. Kafka's data is in a directory `log`.
const STATE_WORDS: [&str; 5] = ["data", "datadir", "storage", "db", "database"];

/// Whether the content of a pod's volume need not last. Without a mount path, as in a reduced dump, its name decides.
pub(super) fn is_scratch(volume: &str, spec: &Fields<'_>) -> Result<bool, Malformed> {
    let is_named = |words: &[&str]| volume.split(['-', '_']).any(|word| words.contains(&word));
    if is_named(&STATE_WORDS) && !is_named(&SCRATCH_WORDS) {
        return Ok(false);
    }

    let mut paths = Vec::new();
    for container in spec.objects("initContainers")?.iter().chain(&spec.objects("containers")?) {
        for mount in container.objects("volumeMounts")? {
            if mount.optional_str("name")? == Some(volume) {
                paths.extend(mount.optional_str("mountPath")?);
            }
        }
    }

    Ok(match paths.is_empty() {
        true => is_named(&SCRATCH_WORDS),
        false => paths.into_iter().all(is_scratch_path),
    })
}

fn is_scratch_path(path: &str) -> bool {
    // An image with a read-only root needs a writable home directory. A directory below that is the application's own.
    let is_home = Path::new(path).parent() == Some(Path::new("/home")) || Path::new(path) == Path::new("/home");
    is_home || path.split('/').any(|directory| SCRATCH_WORDS.contains(&directory.trim_start_matches('.')))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_mount_path_decides_and_else_the_name() {
        let rows: [(&str, &[&str], bool); 16] = [
            ("argocd-application-controller-tmp", &["/tmp"], true),
            ("argocd-home", &["/home/argocd"], true),
            ("socket-dir", &["/var/lib/csi/sockets/pluginproxy/"], true),
            ("a", &["/var/run/app", "/var/cache/nginx"], true),
            ("models", &["/root/.cache"], true),
            ("home-assistant", &["/config"], false),
            ("data", &["/home/node/.n8n"], false),
            ("cache", &["/var/lib/grafana"], false),
            ("data", &["/var/lib/tempo"], false),
            ("both", &["/tmp", "/data"], false),
            ("root", &["/"], false),
            ("data", &["/var/lib/kafka/log"], false),
            ("storage", &["/tmp/loki"], false),
            ("tmp-data", &["/tmp"], true),
            ("nginx-cache", &[], true),
            ("storage", &[], false),
        ];
        for (name, paths, expected) in rows {
            let mounts: Vec<_> = paths.iter().map(|path| json!({"name": name, "mountPath": path})).collect();
            let spec = json!({"containers": [{"volumeMounts": mounts}]});
            let spec = Fields::root("Pod", &spec).expect("an object");
            assert_eq!(is_scratch(name, &spec).ok(), Some(expected), "{name} at {paths:?}");
        }
    }
}

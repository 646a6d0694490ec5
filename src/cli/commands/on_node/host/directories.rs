//! Reads whether the data directories of pods have content.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::UNIX_EPOCH;

use maint_core::api::v1alpha1::HostDirectory;

use super::mounts::{Mount, holding};

/// An image-based system copies this directory for each of its versions.
const COPIED: &str = "/etc";

/// `None` if the path is not a readable directory on a local disk. A share can hang, and is not the node's to lose.
/// `first_pod_at` is when the first pod of this boot started.
pub(super) fn state(path: &str, host: &[Mount<'_>], first_pod_at: Option<i64>) -> Option<HostDirectory> {
    if !is_local(host, Path::new(path)) {
        return None;
    }
    let real = match fs::canonicalize(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Some(HostDirectory { empty: true, ..HostDirectory::default() });
        }
        real => real.ok().filter(|real| is_local(host, real))?,
    };

    let empty = fs::read_dir(&real).ok()?.flatten().all(|entry| entry.file_name() == "lost+found");
    let metadata = fs::metadata(&real).ok()?;
    let created = if real.starts_with(COPIED) { None } else { metadata.created().ok() };
    Some(HostDirectory {
        created_at: created.and_then(|at| at.duration_since(UNIX_EPOCH).ok()?.as_secs().try_into().ok()),
        empty,
        changed_by_pods: empty && first_pod_at.is_some_and(|start| metadata.mtime() >= start),
    })
}

fn is_local(host: &[Mount<'_>], path: &Path) -> bool {
    holding(host, path).is_some_and(Mount::is_local)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_on_a_local_disk_is_missing_empty_or_has_content() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = format!("{}/data", directory.path().display());
        let disk = Mount::list("1 0 8:1 / / rw - ext4 /dev/a rw");
        let flags = |first_pod_at| state(&path, &disk, first_pod_at).map(|found| (found.empty, found.changed_by_pods));
        assert_eq!(flags(Some(0)), Some((true, false)));

        fs::create_dir_all(format!("{path}/lost+found")).unwrap();
        assert_eq!(flags(Some(i64::MAX)), Some((true, false)));
        assert_eq!(flags(Some(0)), Some((true, true)));

        fs::write(format!("{path}/.file"), "").unwrap();
        assert_eq!(flags(Some(0)), Some((false, false)));
        assert_eq!(state(&format!("{path}/.file"), &disk, None), None);
        for kind in ["nfs4", "autofs", "tmpfs", "fuse.mergerfs"] {
            assert_eq!(state(&path, &Mount::list(&format!("1 0 0:5 / / rw - {kind} a rw")), None), None, "{kind}");
        }
    }
}

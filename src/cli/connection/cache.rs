//! Remembers the API servers of each cluster in the user's cache directory, for when the kubeconfig's server is down.
//!
//! The cache is only a hint: each server must still present an API server's certificate from the cluster's CA. Errors
//! are ignored, because a read-only home directory must not fail a subcommand.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use maint_engine::client::Access;
use serde::{Deserialize, Serialize};

/// The maximum number of addresses for a cluster.
const MAX_SERVERS: usize = 9;

/// What is known about one cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Remembered {
    /// The URL of the server through which the rest was learned.
    pub via: String,
    /// The API servers as `host:port`, most recently seen first.
    pub servers: Vec<String>,
    /// A namespace to look in, for a user who may neither read maint's binding nor search all namespaces.
    pub namespace: Option<String>,
}

/// The cache file of one cluster.
pub(super) struct Cache {
    path: PathBuf,
    /// The URL of the configured server.
    server: String,
}

impl Cache {
    /// Returns `None` without a cache directory, or if the kubeconfig has no CA.
    pub fn for_access(access: &Access) -> Option<Self> {
        let root = absolute_path_in("XDG_CACHE_HOME").or_else(|| Some(absolute_path_in("HOME")?.join(".cache")))?;
        let path = root.join("maint").join(format!("{}.json", access.authority_digest()?));
        Some(Self { path, server: access.server() })
    }

    /// Reads the file. Clusters can share a CA, so it counts only if it mentions the configured server.
    pub fn read(&self) -> Option<Remembered> {
        let known: Remembered = serde_json::from_slice(&std::fs::read(&self.path).ok()?).ok()?;
        let is_listed = known.servers.iter().any(|address| self.server == format!("https://{address}/"));
        (known.via == self.server || is_listed).then_some(known)
    }

    /// Replaces the file if its content changes.
    pub fn write(&self, old: &Remembered, mut new: Remembered) {
        // If another address of the cluster is configured now, the earlier one stays valid.
        new.via.clone_from(if old.via.is_empty() { &self.server } else { &old.via });
        if new != *old
            && !new.servers.is_empty()
            && let Err(error) = replace(&self.path, &new)
        {
            tracing::info!(%error, "cannot write {}", self.path.display());
        }
    }
}

/// The path in an environment variable, unless it is relative.
fn absolute_path_in(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute())
}

fn replace(path: &Path, content: &Remembered) -> std::io::Result<()> {
    let folder = path.parent().ok_or(std::io::ErrorKind::InvalidInput)?;
    std::fs::create_dir_all(folder)?;
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(&serde_json::to_vec(content)?)?;
    file.persist(path)?;
    Ok(())
}

/// Removes duplicates, and keeps the first addresses up to the limit.
pub(super) fn distinct(addresses: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = std::collections::BTreeSet::new();
    addresses.filter(|address| seen.insert(address.clone())).take(MAX_SERVERS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_that_share_a_ca_do_not_share_servers() {
        let folder = tempfile::tempdir().expect("a folder");
        let cache = |server: &str| Cache { path: folder.path().join("maint/ca.json"), server: server.to_owned() };
        let servers = distinct(["a:6443", "b:6443", "a:6443"].map(str::to_owned).into_iter());
        cache("https://vip:6443/").write(&Remembered::default(), Remembered { servers, ..Remembered::default() });
        for (server, expected) in [("https://vip:6443/", 2), ("https://b:6443/", 2), ("https://other:6443/", 0)] {
            assert_eq!(cache(server).read().unwrap_or_default().servers.len(), expected, "{server}");
        }
        std::fs::write(&cache("").path, "{").expect("written");
        assert_eq!(cache("https://vip:6443/").read(), None);
    }
}

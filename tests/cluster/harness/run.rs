//! The scratch directory of one run, and cleanup after crashed runs.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};

use super::net::Network;
use super::process::{kill_recorded, start_time};

/// A Unix socket path is limited to 107 bytes, and the longest name inside the directory has 16.
const MAX_PATH_BYTES: usize = 88;

/// The directory for all files of a run. Removed on drop unless `keep` was called.
pub struct RunFolder {
    path: PathBuf,
    prefix: String,
    keep: AtomicBool,
}

impl RunFolder {
    /// Creates a directory named after this process. The name is also the prefix of the run's namespaces.
    pub fn create(target: &Path) -> Result<Self> {
        let base = base(target);
        fs::create_dir_all(&base).with_context(|| format!("cannot create {}", base.display()))?;
        clean(&base);
        let id = std::process::id();
        let prefix = format!("mc{id}-");
        let path = base.join(&prefix);
        fs::create_dir_all(path.join("logs"))?;
        fs::write(path.join("owner"), format!("{id} {}\n", start_time(id).unwrap_or(0)))?;
        Ok(Self { path, prefix, keep: AtomicBool::new(std::env::var_os("MAINT_CLUSTER_KEEP").is_some()) })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    pub fn log(&self, name: &str) -> PathBuf {
        self.path.join("logs").join(format!("{name}.log"))
    }

    /// Retains the directory, so that the logs of a failure can be read.
    pub fn keep(&self) {
        self.keep.store(true, Ordering::Relaxed);
    }

    /// Removes the directory, or prints its path if it is retained.
    pub fn remove(&self) {
        if !self.path.join("owner").exists() {
            return;
        }
        if self.keep.load(Ordering::Relaxed) {
            eprintln!("cluster: logs are kept in {}", self.path.display());
            // Without an owner file, later runs do not clean it up as crashed.
            fs::rename(self.path.join("owner"), self.path.join("owner-was")).ok();
        } else {
            fs::remove_dir_all(&self.path).ok();
        }
    }

    pub fn record_pid(&self, id: u32, name: &str) -> Result<()> {
        let mut file = OpenOptions::new().create(true).append(true).open(self.path.join("pids"))?;
        writeln!(file, "{id} {} {name}", start_time(id).unwrap_or(0))?;
        Ok(())
    }
}

impl Drop for RunFolder {
    fn drop(&mut self) {
        self.remove();
    }
}

/// The parent of all run directories: under the build directory, or under the temporary directory if that path is too
/// long for sockets.
fn base(target: &Path) -> PathBuf {
    let base = target.join("cluster-run");
    if base.as_os_str().len() + 12 > MAX_PATH_BYTES { std::env::temp_dir().join("maint-cluster-run") } else { base }
}

/// Whether the process that created the directory is running. `None` if there is no valid owner file.
fn is_owner_running(folder: &Path) -> Option<bool> {
    let (id, started) = numbers(&fs::read_to_string(folder.join("owner")).ok()?)?;
    Some(start_time(id) == Some(started))
}

fn numbers(line: &str) -> Option<(u32, u64)> {
    let mut fields = line.split_whitespace();
    Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
}

/// Cleans up after crashed runs: processes by recorded ID and start time, namespaces by prefix.
fn clean(base: &Path) {
    let Ok(entries) = fs::read_dir(base) else { return };
    for folder in entries.flatten().map(|entry| entry.path()) {
        match is_owner_running(&folder) {
            Some(true) => {}
            Some(false) => {
                for (id, started) in
                    fs::read_to_string(folder.join("pids")).unwrap_or_default().lines().filter_map(numbers)
                {
                    kill_recorded(id, started);
                }
                if let Some(prefix) =
                    folder.file_name().and_then(|name| name.to_str()).filter(|name| name.starts_with("mc"))
                {
                    Network::delete_all(prefix);
                }
                fs::remove_dir_all(&folder).ok();
            }
            // The directory is retained for its logs or still being created. Remove it after a day.
            None if is_old(&folder) => drop(fs::remove_dir_all(&folder)),
            None => {}
        }
    }
}

fn is_old(folder: &Path) -> bool {
    let modified = fs::metadata(folder).and_then(|meta| meta.modified());
    modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > Duration::from_hours(24)))
}

//! What a run has read from its node's operating system.

use std::collections::BTreeMap;
use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::Time;
use crate::text::{sanitize, shorten};

/// The examinations of the host during a run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HostStatus {
    /// Why this run does not examine the host. Empty if it does.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub skipped: String,
    /// The number of the latest examination, which is part of its pod's name.
    pub attempt: i64,
    /// When that examination started. Absent once it has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When the latest result was stored. Absent while the phase has no result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub examined_at: Option<Time>,
    /// Why the latest examination failed. Empty if it did not.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub error: String,
    /// How many examinations in a row have failed.
    pub failures: i64,
    /// The last report before the action.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<HostReport>,
    /// The last report after the node returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<HostReport>,
    /// The mounts that may hold data of the cluster. They must return even if a boot does not mount them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub needed: Vec<String>,
    /// The mounts in `before.removable` that are known to hold no data of the cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unused: Vec<String>,
    /// The data directories of the applications that were on the node at the start, each with the UID of a pod that uses it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub directories: BTreeMap<String, String>,
    /// How often the action was repeated because the host was busy.
    pub retries: i64,
    /// The installed kernel that this run or an earlier one has warned of.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reported_kernel: String,
}

impl HostStatus {
    /// After so many failures in a row, the examination may depend on a pod that waits for its result.
    pub(crate) const MAX_FAILURES: i64 = 3;

    /// The newest report.
    pub fn latest_report(&self) -> Option<&HostReport> {
        self.after.as_ref().or(self.before.as_ref())
    }
}

/// The state of a host, as the pod that examines it reports it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HostReport {
    /// The boot ID.
    pub boot_id: String,
    /// Why the host cannot be examined, such as that it has no systemd. The other fields are empty then.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub unsupported: String,
    /// The processes that hold a blocking shutdown inhibitor, each with its reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub inhibitors: Vec<String>,
    /// The processes that hold the lock of a package manager, each with the lock.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub package_locks: Vec<String>,
    /// The mounted paths that can hold data, except those of the kubelet, container runtimes and snaps. Sorted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mounts: Vec<String>,
    /// Those of them that are read-only.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub read_only: Vec<String>,
    /// Those of them that a boot does not mount: by hand, with `noauto`, or by a unit that is not enabled.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub manual: Vec<String>,
    /// Those of them that fstab lists, except the root and those that a default data path links to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removable: Vec<String>,
    /// The paths that fstab or a mount unit lists and that are not in `mounts`. Absent if they are not all known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unmounted: Option<Vec<String>>,
    /// Those of the mounts that are network shares, each with a digest of its server and directory.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub shares: BTreeMap<String, String>,
    /// Whether the kubelet delays a shutdown of the host in order to end its pods.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub graceful_shutdown: bool,
    /// The automounts of fstab whose block device does not exist.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub without_device: Vec<String>,
    /// The mounts that a pod does not see, because it started before them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missed_mounts: Vec<MissedMount>,
    /// The state of the run's data directories that are on a local disk, by a digest of their path.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub directories: BTreeMap<String, HostDirectory>,
    /// The active systemd units.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub active: Vec<String>,
    /// The units that are starting, or wait for their start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub starting: Vec<String>,
    /// The units that have failed, including those that wait for a restart.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<String>,
    /// The release of the running kernel.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kernel: String,
    /// The newest installed kernel of the same flavor, if it is newer.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub newer_kernel: String,
    /// The state of `/var/run/reboot-required`. Absent if it was not read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reboot_required: Option<HostFile>,
    /// The end of a list of units is omitted, because the report was too large.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub omits_units: bool,
    /// The end of `mounts` is omitted for the same reason.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub omits_mounts: bool,
}

/// A mount of the host that a pod does not see.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MissedMount {
    /// The UID of the pod.
    pub pod: String,
    /// The start of the container's ID. Empty for a `local` volume, which the kubelet binds once for the pod.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub container: String,
    /// The mount point.
    pub mount: String,
}

/// A directory in which a pod keeps data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HostDirectory {
    /// When it was created, if its file system tells. It only tells one directory from another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_at: Option<i64>,
    /// Whether it is empty or missing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub empty: bool,
    /// Whether an empty one has changed since the first pod of this boot started.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub changed_by_pods: bool,
}

impl HostDirectory {
    /// The most directories of a run.
    pub const MAX: usize = 20;

    /// The key of a path in a report, which has no room for the path.
    pub fn key(path: &str) -> String {
        format!("{:08x}", crate::text::hash(path) >> 32)
    }
}

/// A file of a host that may exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HostFile {
    /// When it was last written, in seconds since 1970 by the host's clock. Absent if the file does not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_at: Option<i64>,
}

impl HostReport {
    /// The most that a kubelet retains of a termination message.
    pub const MAX_BYTES: usize = 4096;
    /// The value of `unsupported` on a host that has nothing to examine.
    pub const NO_SYSTEMD: &str = "it has no systemd";
    const MAX_TEXT_CHARS: usize = 120;
    /// The most inhibitors, and the most package locks.
    const MAX_HOLDERS: usize = 2;
    const MAX_MISSED_MOUNTS: usize = 12;

    /// Limits the report to plain text that fits into a termination message. Lists lose their last entries.
    #[must_use]
    pub fn bounded(mut self) -> Self {
        self.inhibitors.truncate(Self::MAX_HOLDERS);
        self.package_locks.truncate(Self::MAX_HOLDERS);
        self.missed_mounts.truncate(Self::MAX_MISSED_MOUNTS);
        self.directories =
            self.directories.into_iter().filter(|(key, _)| is_hex(key, 8)).take(HostDirectory::MAX).collect();
        let missed = self.missed_mounts.iter_mut().flat_map(|one| [&mut one.pod, &mut one.container, &mut one.mount]);
        let lists = [
            &mut self.inhibitors,
            &mut self.package_locks,
            &mut self.mounts,
            &mut self.read_only,
            &mut self.manual,
            &mut self.removable,
            &mut self.without_device,
            &mut self.active,
            &mut self.starting,
            &mut self.failed,
        ];
        let texts = [&mut self.boot_id, &mut self.unsupported, &mut self.kernel, &mut self.newer_kernel];
        for text in lists.into_iter().chain(self.unmounted.as_mut()).flatten().chain(texts).chain(missed) {
            *text = shorten(&sanitize(text), Self::MAX_TEXT_CHARS);
        }
        self.shares.retain(|point, digest| self.mounts.contains(point) && is_hex(digest, 16));

        // These only excuse a lost mount, so they give way first.
        if self.to_json().len() > Self::MAX_BYTES {
            self.removable.clear();
            self.unmounted = None;
        }
        while self.to_json().len() > Self::MAX_BYTES && self.omit_one() {}
        self
    }

    /// Omits an entry of the longest list. Mounts count a quarter, because they protect data.
    fn omit_one(&mut self) -> bool {
        let units = [&mut self.active, &mut self.starting, &mut self.failed].into_iter().max_by_key(|list| list.len());
        if let Some(units) = units.filter(|units| units.len() > self.mounts.len() / 4) {
            self.omits_units = true;
            return units.pop().is_some();
        }
        let Some(last) = self.mounts.pop() else { return self.missed_mounts.pop().is_some() };
        self.omits_mounts = true;
        self.shares.remove(&last);
        for paths in [&mut self.read_only, &mut self.manual, &mut self.without_device] {
            paths.retain(|path| *path != last);
        }
        true
    }

    /// The mount point and the digest of the network share that is known to hold everything below a path, and is writable.
    pub fn share_of(&self, path: &str) -> Option<(&String, &String)> {
        let above = self.mounts.iter().filter(|point| Path::new(path).starts_with(point));
        let point = above.max_by_key(|point| point.len())?;

        if self.omits_mounts || self.read_only.contains(point) || self.has_disk_below(path) {
            return None;
        }
        self.shares.get_key_value(point)
    }

    /// Whether something other than a network share is mounted at or below a path.
    fn has_disk_below(&self, path: &str) -> bool {
        self.mounts.iter().any(|point| Path::new(point).starts_with(path) && !self.shares.contains_key(point))
    }

    /// The termination message.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

fn is_hex(text: &str, max_digits: usize) -> bool {
    text.len() <= max_digits && text.chars().all(|digit| digit.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_of_any_size_fits_and_is_plain_text() {
        let many = |name: &str, count: usize| (0..count).map(|number| format!("{name}-{number:04}")).collect();
        let report = |mounts, units| HostReport {
            inhibitors: vec![format!("\u{1b}[2J{}", "é".repeat(9000)); 50],
            mounts: many("/mnt/disk", mounts),
            read_only: many("/mnt/disk", mounts),
            unmounted: Some(many("/mnt/other", mounts)),
            active: many("some.service", units),
            ..HostReport::default()
        };
        for (mounts, units, omitted) in [(8, 60, (false, false)), (8, 900, (false, true)), (900, 900, (true, true))] {
            let bounded = report(mounts, units).bounded();
            assert!(bounded.to_json().len() <= HostReport::MAX_BYTES);
            assert_eq!((bounded.omits_mounts, bounded.omits_units), omitted);
            assert_eq!(bounded.unmounted.is_none(), bounded.omits_units);
            assert_eq!(bounded.mounts, bounded.read_only);
            assert!(!bounded.inhibitors.is_empty() && !bounded.inhibitors.concat().contains('\u{1b}'));
            assert_eq!(bounded.clone().bounded(), bounded);
        }
    }
}

//! What the service knows of the nodes' hosts between runs.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::Document;
use super::v1alpha1::{HostReport, HostStatus};

/// Key `hosts` of ConfigMap `maint-state`, by node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HostRecords(pub BTreeMap<String, HostRecord>);

impl Document for HostRecords {
    const KIND: &'static str = "hosts";
}

/// The examinations of one host.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostRecord {
    /// The UID of the Node. A new one may be another machine.
    pub uid: String,
    /// The boot that the latest attempts are for.
    pub boot_id: String,
    /// The start time of the last shutdown for which the host was examined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shutdown: Option<Timestamp>,
    /// As in a run. `before` is what a boot must restore, and `after` the latest report since an unverified boot. `retries`
    /// counts the reports in a row that lack something.
    pub status: HostStatus,
    /// The ID of the last window for which the host was examined.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub window: String,
    /// `/var/run/reboot-required`, if the last report had it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reboot_file: Option<RebootFile>,
}

/// The file with which a host asks for a reboot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RebootFile {
    /// The boot in which it was last seen.
    pub boot_id: String,
    /// Its modification time. It only tells one file from another, because the host's clock can be wrong.
    pub written_at: i64,
    /// Whether it requests the end of that boot.
    pub origin: FileOrigin,
}

/// Where a [`RebootFile`] comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileOrigin {
    /// It has appeared, or was written again, in this boot.
    Update,
    /// The last boot had such a file, and the first report of this one has another. An update can finish that early.
    EarlyUpdate,
    /// It has survived the reboot, or each boot creates it. It requests nothing.
    EarlierBoot,
}

impl RebootFile {
    /// The state after a report.
    pub fn after(known: Option<&Self>, report: &HostReport) -> Option<Self> {
        let Some(file) = report.reboot_required else { return known.cloned() };
        let written_at = file.written_at?;

        let origin = known.map_or(FileOrigin::Update, |known| {
            match (known.boot_id == report.boot_id, known.written_at == written_at, known.origin) {
                (true, false, FileOrigin::EarlierBoot) => FileOrigin::Update,
                (true, _, origin) => origin,
                (false, false, FileOrigin::Update) => FileOrigin::EarlyUpdate,
                (false, ..) => FileOrigin::EarlierBoot,
            }
        });
        crate::mutant!(TrustsOldFile => let origin = FileOrigin::Update);
        Some(Self { boot_id: report.boot_id.clone(), written_at, origin })
    }
}

impl HostRecord {
    /// Whether the host must be compared with an earlier boot, and has no report of this one.
    pub fn lacks_report_of(&self, boot_id: &str) -> bool {
        self.status.before.as_ref().is_some_and(|before| before.boot_id != boot_id)
            && self.status.after.as_ref().is_none_or(|after| after.boot_id != boot_id)
    }

    /// The reports from before a boot and after it.
    pub fn reports(&self) -> Option<(&HostReport, &HostReport)> {
        Some((self.status.before.as_ref()?, self.status.after.as_ref()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v1alpha1::HostFile;

    #[test]
    fn a_file_requests_a_reboot_unless_it_comes_from_an_earlier_boot() {
        // Each report is a boot and the time of the file, or `-`. Each result says whether it requests a reboot.
        let rows = [
            ("an update in each boot", "a1 a2 b- b3", "yyny"),
            ("it survives", "a1 b1 b1 c1", "ynnn"),
            ("it survives, and is written again", "a1 b1 b2 c2", "ynyn"),
            ("it is removed, and returns", "a1 b1 b- b1", "ynny"),
            ("each boot creates it", "a1 b2 c3 d4", "yynn"),
        ];
        for (name, reports, expected) in rows {
            let (mut known, mut found) = (None, String::new());
            for (boot, time) in reports.split(' ').map(|report| report.split_at(1)) {
                let reboot_required = Some(HostFile { written_at: time.parse().ok() });
                let report = HostReport { boot_id: boot.to_owned(), reboot_required, ..HostReport::default() };
                known = RebootFile::after(known.as_ref(), &report);
                found.push(if known.as_ref().is_some_and(|file| file.origin != FileOrigin::EarlierBoot) {
                    'y'
                } else {
                    'n'
                });
            }
            assert_eq!(found, expected, "{name}");
        }
    }
}

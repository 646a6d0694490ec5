//! The output of `maint lock show`.

use jiff::Timestamp;
use maint_core::api::Status;
use maint_core::command;
use maint_core::kured::lock::{Format, MANUAL};
use maint_core::kured::{Holder, LockLocation, ObservedLock};
use serde::Serialize;

use super::check::Origin;
use super::header::Header;
use super::text::format_age;
use crate::cli::terminal::{Style, Text};

/// All locks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LockReport {
    #[serde(flatten)]
    pub header: Header,
    /// The time from which ages are measured.
    pub now: Timestamp,
    /// Where the facts came from.
    pub source: Origin,
    /// The locks, ordered by location. Empty if kured is not installed.
    pub locks: Vec<LockEntryReport>,
}

/// One lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LockEntryReport {
    /// Namespace of the DaemonSet.
    pub namespace: String,
    /// Its name.
    pub daemon_set: String,
    /// The annotation.
    pub annotation: String,
    /// kured's `--concurrency`.
    pub concurrency: usize,
    /// `single` or `multi`. `None` if the lock is free or unreadable.
    pub format: Option<&'static str>,
    /// Why it cannot be read.
    pub unreadable: Option<String>,
    /// Whether the format matches kured's concurrency.
    pub format_fits: bool,
    /// The raw annotation value.
    pub text: Option<String>,
    /// How the lock affects kured.
    pub consequence: String,
    /// The holders of the lock.
    pub holders: Vec<HolderReport>,
}

/// One holder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(clippy::struct_excessive_bools, reason = "independent fields of the JSON output")]
pub struct HolderReport {
    /// `nodeID`
    pub name: String,
    /// Whether there is such a node.
    pub node_exists: bool,
    /// The holder is a node that no longer exists.
    pub ghost: bool,
    /// Whether kured considers the entry expired.
    pub expired: bool,
    /// When it was taken.
    pub created: Option<Timestamp>,
    /// `TTL` in seconds; 0 for never.
    pub ttl_seconds: i64,
    /// Whether the node was cordoned before kured took the lock.
    pub unschedulable: Option<bool>,
    /// The entry belongs to maint.
    pub ours: bool,
    /// The Maintenance that it belongs to.
    #[serde(rename = "record")]
    pub maintenance: Option<String>,
}

impl LockReport {
    /// Builds the report.
    pub fn new(
        generated_at: Timestamp,
        now: Timestamp,
        source: Origin,
        locks: Vec<(LockLocation, ObservedLock)>,
    ) -> Self {
        let locks = locks.into_iter().map(|(location, observed)| LockEntryReport::new(location, observed)).collect();
        Self { header: Header::new("LockReport", generated_at), now, source, locks }
    }
}

impl LockEntryReport {
    pub(super) fn new(location: LockLocation, observed: ObservedLock) -> Self {
        let format_fits = location.format_matches();
        let LockLocation { namespace, name, key, text, concurrency, .. } = location;
        let ObservedLock { format, parse_error: garbage, holders, consequence } = observed;
        Self {
            namespace,
            daemon_set: name,
            annotation: key,
            concurrency,
            format: format.map(|format| match format {
                Format::Single => "single",
                Format::Multi => "multi",
            }),
            unreadable: garbage.map(|error| error.to_string()),
            format_fits,
            text,
            consequence,
            holders: holders.into_iter().map(HolderReport::from).collect(),
        }
    }
}

impl From<Holder> for HolderReport {
    fn from(holder: Holder) -> Self {
        let Holder {
            name,
            node_exists,
            is_orphaned: ghost,
            expired,
            created,
            ttl_seconds,
            unschedulable,
            is_maint: ours,
            maintenance,
        } = holder;
        Self { name, node_exists, ghost, expired, created, ttl_seconds, unschedulable, ours, maintenance }
    }
}

/// Renders the report as text.
pub fn lock(report: &LockReport, style: Style) -> Text {
    if report.locks.is_empty() {
        return "kured is not installed, and no lock was found".into();
    }
    let mut text = Text::new();
    for (index, lock) in report.locks.iter().enumerate() {
        if index > 0 {
            text.blank();
        }
        let (status, label) = match (&lock.unreadable, lock.format_fits, lock.holders.is_empty()) {
            (Some(_), _, _) => (Status::Block, "UNREADABLE"),
            (None, false, _) => (Status::Block, "WRONG FORMAT"),
            (None, true, true) => (Status::Pass, "FREE"),
            (None, true, false) => (Status::Warn, "HELD"),
        };
        let location = format!("DaemonSet {}/{}, {}", lock.namespace, lock.daemon_set, lock.annotation);
        let format = lock.format.map_or_else(String::new, |format| format!(", format {format}"));
        text.line(style.status(status, label) + " " + location);

        let mut below = text.indent(2);
        below.line(style.dim(format!("--concurrency {}{format}", lock.concurrency)));
        for holder in &lock.holders {
            below.line(describe_holder(holder, report.now));
        }
        if let Some(why) = &lock.unreadable {
            below.line(format!("the lock {why}: {}", lock.text.as_deref().unwrap_or_default()));
        }
        below.line(&lock.consequence).lines(remedy(lock, report.locks.len() > 1));
    }
    text
}

fn describe_holder(holder: &HolderReport, now: Timestamp) -> String {
    let who = match holder {
        HolderReport { maintenance: Some(maintenance), .. } => format!("{}: maint run {maintenance}", holder.name),
        HolderReport { ours: true, .. } => format!("{}: a maint run that no longer exists", holder.name),
        HolderReport { ghost: true, .. } => format!("{}: a node that no longer exists", holder.name),
        _ if holder.name == MANUAL => format!("{}: locked manually", holder.name),
        _ => format!("{}: node", holder.name),
    };
    let age = match holder.created {
        Some(at) => format!(", held for {}", format_age(at, now)),
        None => ", no creation time".to_owned(),
    };
    let expired = if holder.expired { ", expired" } else { "" };
    let cordoned = if holder.unschedulable == Some(true) && !holder.ours { ", kured will not uncordon it" } else { "" };
    format!("{who}{age}{expired}{cordoned}")
}

/// The command that releases the lock, if an operator needs to run it.
fn remedy(lock: &LockEntryReport, several: bool) -> Option<String> {
    let which = if several { format!(" --daemon-set {}/{}", lock.namespace, lock.daemon_set) } else { String::new() };
    if lock.unreadable.is_some() || !lock.format_fits {
        return Some(format!("to release it: {}", command!("maint lock release --garbage --yes{which}")));
    }
    let stale = lock.holders.iter().find(|holder| holder.ghost || (holder.ours && holder.maintenance.is_none()))?;
    Some(format!("to release it: {}{which}", maint_core::kured::release::command(&stale.name, stale.ghost)))
}

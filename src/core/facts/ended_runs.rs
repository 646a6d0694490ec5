//! The runs that have ended recently, as `maint-state` keeps them. They limit their window, so deleting a Maintenance
//! must not make maint forget them.
//!
//! Each is a key `run.UID` whose value is a Maintenance with only the fields that those limits read.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Facts, Item, MaintenanceSummary, Source as _};
use crate::api::v1alpha1::{Maintenance, MaintenanceStatus};
use crate::api::{Phase, Time, after, names};
use crate::config::Settings;

/// The most runs that are kept. Beyond that, the oldest successes are dropped first.
const MAX_RUNS: usize = 256;
/// How long a run is kept at least. A failure stops the windows for at most a day.
const MIN_SECONDS: i64 = 86_400;
/// The field with the time at which an entry is removed.
const KEEP_UNTIL: &str = "keepUntil";

/// The entries of a ConfigMap by UID. An entry is decoded only if its Maintenance is missing, which is rare.
#[derive(Debug, Clone, Default)]
pub struct EndedRuns(BTreeMap<String, OnceLock<Option<MaintenanceSummary>>>);

impl PartialEq for EndedRuns {
    fn eq(&self, other: &Self) -> bool {
        self.0.keys().eq(other.0.keys())
    }
}

impl Eq for EndedRuns {}

impl EndedRuns {
    pub(super) fn from_data(data: &BTreeMap<String, String>) -> Self {
        let uids = data.keys().filter_map(|key| key.strip_prefix(names::STATE_RUN_PREFIX));
        Self(uids.map(|uid| (uid.to_owned(), OnceLock::new())).collect())
    }
}

fn key_of(uid: &str) -> String {
    format!("{}{uid}", names::STATE_RUN_PREFIX)
}

fn decode(text: &str) -> Option<MaintenanceSummary> {
    match MaintenanceSummary::item(&serde_json::from_str(text).ok()?) {
        Item::Valid(run) if run.is_finished() => Some(run),
        Item::Valid(_) | Item::Malformed(_) => None,
    }
}

impl Facts {
    /// The recent runs whose Maintenance no longer exists. An error is the key of an entry that cannot be read.
    pub fn deleted_runs<'a>(&'a self, settings: &Settings) -> Vec<Result<&'a MaintenanceSummary, String>> {
        let Some(state) = self.config_map(settings, names::STATE_CONFIG_MAP) else { return Vec::new() };
        let mut missing: BTreeMap<&str, _> = state.ended_runs.0.iter().map(|(uid, run)| (uid.as_str(), run)).collect();
        if missing.is_empty() || self.maintenances.known().is_none() {
            return Vec::new();
        }
        for run in self.maintenances.valid() {
            missing.remove(run.metadata.uid.as_str());
        }

        let mut runs = Vec::new();
        for (uid, run) in missing {
            let decoded = run.get_or_init(|| decode(state.data.get(&key_of(uid))?));
            runs.push(decoded.as_ref().ok_or_else(|| key_of(uid)));
        }
        runs
    }

    /// The Maintenances, and the recent runs that were deleted. Whatever limits a start must read these.
    pub fn runs_with_deleted<'a>(
        &'a self,
        settings: &Settings,
    ) -> impl Iterator<Item = &'a MaintenanceSummary> + use<'a> {
        self.maintenances.valid().chain(self.deleted_runs(settings).into_iter().flatten())
    }

    /// The changes to `maint-state` that keep a finished run, and drop the entries that no longer limit anything.
    /// `None` removes a key. It is empty if the run is stored already, or too old.
    pub fn changes_to_keep(
        &self,
        run: &Maintenance,
        settings: &Settings,
        now: Timestamp,
    ) -> BTreeMap<String, Option<String>> {
        let (Some(uid), Some(status)) = (&run.metadata.uid, &run.status) else { return BTreeMap::new() };
        let data = self.config_map(settings, names::STATE_CONFIG_MAP).map(|state| &state.data);
        let until = keep_until(status, settings, now);
        if until <= now || data.is_some_and(|data| data.contains_key(&key_of(uid))) {
            return BTreeMap::new();
        }

        // The entries in the order in which they are dropped.
        let stored = data.into_iter().flatten().filter(|(key, _)| key.starts_with(names::STATE_RUN_PREFIX));
        let mut entries: Vec<(bool, bool, Option<Timestamp>, &String)> = stored
            .map(|(key, text)| {
                let entry: Value = serde_json::from_str(text).unwrap_or_default();
                let until = entry[KEEP_UNTIL].as_str().and_then(|text| text.parse().ok());
                (
                    until > Some(now) || self.is_of_current_boot(&entry),
                    entry["status"]["phase"] != Phase::Succeeded.as_str(),
                    until,
                    key,
                )
            })
            .collect();
        entries.sort();
        let expired = entries.partition_point(|(is_current, ..)| !is_current);
        let dropped = entries.iter().take(expired.max((entries.len() + 1).saturating_sub(MAX_RUNS)));

        let own = (key_of(uid), Some(entry(run, status, until).to_string()));
        dropped.map(|(.., key)| ((*key).clone(), None)).chain([own]).collect()
    }

    /// Whether an entry's node has not rebooted since. Until it does, the entry keeps an earlier request from returning.
    fn is_of_current_boot(&self, entry: &Value) -> bool {
        let node = entry["spec"]["nodeName"].as_str().and_then(|name| self.nodes.named(name));
        let boots = [&entry["spec"]["bootID"], &entry["status"]["node"]["bootIdBefore"]];
        node.is_some_and(|node| boots.into_iter().any(|boot| *boot == *node.boot_id))
    }
}

/// A run limits its window, and soaks.
fn keep_until(status: &MaintenanceStatus, settings: &Settings, now: Timestamp) -> Timestamp {
    let ended = status.step_started_at.as_ref().and_then(Time::instant).unwrap_or(now);
    let soak = settings.pools.iter().map(|pool| pool.soak_seconds).fold(MIN_SECONDS, i64::max);
    let closes = status.window.as_ref().and_then(|window| window.ends_at.instant());
    after(ended, soak).max(closes.unwrap_or(ended))
}

fn entry(run: &Maintenance, status: &MaintenanceStatus, until: Timestamp) -> Value {
    let (metadata, spec) = (&run.metadata, &run.spec);
    let mut entry = json!({
        KEEP_UNTIL: Time::from(until),
        "metadata": {"name": metadata.name, "uid": metadata.uid, "creationTimestamp": metadata.creation_timestamp,
            // An entry is read only after the deletion.
            "deletionTimestamp": status.step_started_at},
        "spec": {
            "nodeName": spec.node_name, "trigger": spec.trigger, "scope": spec.scope, "roll": spec.roll,
            "bootID": spec.boot_id.as_ref().unwrap_or(&status.first_seen_boot_id),
        },
        "status": {
            "phase": status.phase, "outcome": status.outcome, "reboots": status.reboots,
            "stepStartedAt": status.step_started_at, "heldAt": status.held_at, "dataLeftAt": status.data_left_at,
            "window": status.window.as_ref().map(|window| json!({"opening": window.occurrence})),
            "node": status.node.as_ref().map(|node| json!({"bootIdBefore": node.boot_id_before})),
        },
    });
    for part in ["metadata", "spec", "status"] {
        if let Some(fields) = entry[part].as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
    }
    entry
}

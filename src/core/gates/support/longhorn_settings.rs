//! The Longhorn settings that the Longhorn gates depend on.

use std::collections::BTreeMap;

use crate::api::{Evidence, Reason, SourceId, Subject};
use crate::facts::Item;
use crate::gates::{Check, GateInput, Read};

/// The settings by name. A malformed setting only matters if a result depends on it.
#[derive(Debug)]
pub(crate) struct LonghornSettings<'a> {
    /// `None` if the settings could not be read. The check then contains the unknown.
    values: Option<BTreeMap<&'a str, Result<&'a str, String>>>,
    /// The error of a setting without a name. It could be any setting that is missing from `values`.
    nameless: Option<String>,
}

/// The result of looking up a setting.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Setting {
    /// The setting has this value.
    Value(String),
    /// Longhorn has no such setting (an older release).
    Missing,
    /// The setting is unreadable or malformed, for this reason.
    Unreadable(String),
}

/// What Longhorn does with a node that is being drained (`node-drain-policy`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DrainPolicy {
    /// Every replica needs another healthy replica on a schedulable node.
    BlockIfLast,
    /// The same, but only for running replicas. Replicas of detached volumes may stay.
    AllowIfStopped,
    /// Longhorn first evicts all replicas or the last ones, depending on the policy.
    Evicts,
    /// Longhorn never blocks the drain.
    AlwaysAllow,
}

impl<'a> LonghornSettings<'a> {
    /// A placeholder for moments that need no settings.
    pub const fn unread() -> Self {
        Self { values: None, nameless: None }
    }

    /// Reads the settings. An empty list adds an unknown, because the namespace may be wrong.
    pub fn read(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Self {
        let items = match check.observe(SourceId::LonghornSettings, &input.facts.longhorn_settings) {
            Read::Known(items) => items,
            Read::Unreadable => return Self::unread(),
            Read::Absent | Read::NotQueried => {
                let evidence = Evidence::new(SourceId::LonghornSettings, "read", "no response", "a list");
                let message = "no data for longhorn-settings, although Longhorn is installed";
                check.unknown(Reason::ObservationFailed, message, evidence);
                return Self::unread();
            }
        };
        if items.is_empty() {
            // Longhorn creates all settings when it first starts. Without any, the volumes are in another namespace
            // too, and the empty volume list must not pass as healthy.
            let namespace = &input.settings.longhorn.namespace;
            check.unknown(
                Reason::ObservationFailed,
                format!(
                    "Longhorn's CRDs exist, but namespace {namespace} contains no Longhorn settings; set \
                     [longhorn] namespace to where it runs, or remove the leftover CRDs"
                ),
                Evidence::new(Subject::new("Namespace", namespace), "settings.longhorn.io", "0", "Longhorn's settings"),
            );
        }
        let values = items.iter().filter_map(|item| match item {
            Item::Valid(setting) => Some((setting.metadata.name.as_str(), Ok(setting.value.as_str()))),
            Item::Malformed(malformed) => {
                malformed.object.name.as_deref().map(|name| (name, Err(malformed.to_string())))
            }
        });
        let nameless = items.iter().find_map(|item| match item {
            Item::Malformed(malformed) if malformed.object.name.is_none() => Some(malformed.to_string()),
            _ => None,
        });
        Self { values: Some(values.collect()), nameless }
    }

    /// The value of a setting for a data engine. Since Longhorn 1.10, some values have the form
    /// `{"v1":"..","v2":".."}`.
    pub fn get(&self, name: &str, data_engine: &str) -> Setting {
        let Some(values) = &self.values else {
            return Setting::Unreadable("the settings could not be read".to_owned());
        };
        match values.get(name) {
            None => self.nameless.clone().map_or(Setting::Missing, Setting::Unreadable),
            Some(Err(why)) => Setting::Unreadable(why.clone()),
            Some(Ok(value)) if value.trim_start().starts_with('{') => value_for_engine(value, data_engine),
            Some(Ok(value)) => Setting::Value(value.trim().to_owned()),
        }
    }

    /// An integer setting, or `default` if Longhorn has no such setting.
    /// Fails if the setting is unreadable or is not an integer.
    pub fn number(&self, name: &str, data_engine: &str, default: i64) -> Result<i64, String> {
        match self.get(name, data_engine) {
            Setting::Value(value) => {
                value.parse().map_err(|_| format!("setting {name} is `{value}`, expected an integer"))
            }
            Setting::Missing => Ok(default),
            Setting::Unreadable(why) => Err(why),
        }
    }

    /// A boolean setting, or `default` if Longhorn has no such setting.
    ///
    /// # Errors
    /// If the setting is unreadable or is not a boolean.
    pub fn flag(&self, name: &str, data_engine: &str, default: bool) -> Result<bool, String> {
        match self.get(name, data_engine) {
            Setting::Value(value) => {
                value.parse().map_err(|_| format!("setting {name} is `{value}`, expected true or false"))
            }
            Setting::Missing => Ok(default),
            Setting::Unreadable(why) => Err(why),
        }
    }

    /// The setting that keeps a data engine from reusing failed replicas, if any. v1 always reuses them, and v2 only
    /// with fast rebuilding, which had its own setting before 1.10.
    ///
    /// # Errors
    /// If the setting is unreadable or is not a boolean.
    pub fn reuse_disabled_by(&self, data_engine: &str) -> Result<Option<&'static str>, String> {
        if data_engine != "v2" {
            return Ok(None);
        }
        let old = "v2-data-engine-fast-replica-rebuilding";
        let name = if self.get(old, data_engine) == Setting::Missing { "fast-replica-rebuild-enabled" } else { old };
        Ok((!self.flag(name, data_engine, false)?).then_some(name))
    }

    /// The `node-drain-policy` setting, parsed and as text.
    /// Fails if the setting is unreadable or names an unknown policy.
    pub fn drain_policy(&self) -> Result<(DrainPolicy, String), String> {
        let policy_name = match self.get("node-drain-policy", "v1") {
            Setting::Value(policy_name) => policy_name,
            // Before 1.5 the setting was a boolean, whose default corresponds to this policy.
            Setting::Missing => "block-if-contains-last-replica".to_owned(),
            Setting::Unreadable(why) => return Err(why),
        };
        let policy = match policy_name.as_str() {
            "block-if-contains-last-replica" => DrainPolicy::BlockIfLast,
            "allow-if-replica-is-stopped" => DrainPolicy::AllowIfStopped,
            "block-for-eviction" | "block-for-eviction-if-contains-last-replica" => DrainPolicy::Evicts,
            "always-allow" => DrainPolicy::AlwaysAllow,
            other => return Err(format!("setting node-drain-policy has the unknown value `{other}`")),
        };
        Ok((policy, policy_name))
    }
}

fn value_for_engine(value: &str, data_engine: &str) -> Setting {
    let engine = if data_engine.is_empty() { "v1" } else { data_engine };
    let unreadable = || Setting::Unreadable(format!("`{value}` has no value for data engine {engine}"));
    let Ok(serde_json::Value::Object(map)) = serde_json::from_str(value) else { return unreadable() };
    match map.get(engine) {
        Some(serde_json::Value::String(text)) => Setting::Value(text.clone()),
        Some(number @ (serde_json::Value::Number(_) | serde_json::Value::Bool(_))) => {
            Setting::Value(number.to_string())
        }
        _ => unreadable(),
    }
}

//! The halt, the shutdown and a node's hold. One that cannot be read never counts as absent.

use jiff::Timestamp;

use super::{ConfigMap, Facts, Item, Malformed, Node, Source as _};
use crate::api::{Document, Halt, Hold, Shutdown, UnreadableDocument, is_expired, names};
use crate::command;
use crate::config::Settings;
use crate::text::command::Command;

/// The state of the halt or of a hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Restriction<T> {
    /// It is not set.
    None,
    /// It is still stored, but has ended.
    Expired(T),
    /// It applies.
    Active(T),
    /// It cannot be parsed, so it applies until a user removes it.
    Unreadable {
        /// The stored text.
        text: String,
        /// The problem.
        error: UnreadableDocument,
    },
}

impl<T: Document> Restriction<T> {
    pub(crate) fn parse(text: Option<&String>, until: fn(&T) -> Option<Timestamp>, now: Timestamp) -> Self {
        let Some(text) = text else { return Self::None };
        match T::parse(text) {
            Ok(document) if is_expired(until(&document), now) => Self::Expired(document),
            Ok(document) => Self::Active(document),
            Err(error) => Self::Unreadable { text: text.clone(), error },
        }
    }

    /// The document, also if it has expired.
    pub const fn document(&self) -> Option<&T> {
        match self {
            Self::Active(document) | Self::Expired(document) => Some(document),
            Self::None | Self::Unreadable { .. } => None,
        }
    }

    /// The document, while it applies.
    pub const fn active(&self) -> Option<&T> {
        match self {
            Self::Active(document) => Some(document),
            Self::None | Self::Expired(_) | Self::Unreadable { .. } => None,
        }
    }

    /// Whether it is active or unreadable.
    pub const fn is_set(&self) -> bool {
        matches!(self, Self::Active(_) | Self::Unreadable { .. })
    }
}

/// Why it is unknown whether maint is halted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UnknownHalt<'a> {
    /// The ConfigMaps were not read.
    #[error("cannot read whether maint is halted")]
    NotListed,
    /// One of maint's ConfigMaps is malformed.
    #[error("cannot determine whether maint is halted: a ConfigMap is malformed")]
    Malformed(&'a Malformed),
}

impl Facts {
    /// The state of the halt that applies: that of a shutdown, or else a user's.
    /// Fails if a halt may be set although none was found.
    pub fn halt(&self, settings: &Settings, now: Timestamp) -> Result<Restriction<Halt>, UnknownHalt<'_>> {
        match self.shutdown(settings) {
            Restriction::Active(shutdown) => Ok(Restriction::Active(shutdown.halt())),
            Restriction::Unreadable { text, error } => Ok(Restriction::Unreadable { text, error }),
            Restriction::None | Restriction::Expired(_) => self.user_halt(settings, now),
        }
    }

    /// The state of the last shutdown, as far as the ConfigMaps were read. It is expired once it has ended.
    pub fn shutdown(&self, settings: &Settings) -> Restriction<Shutdown> {
        let text = |map, key| self.config_map(settings, map)?.data.get(key);
        let Some(stored) = text(names::CONTROL_CONFIG_MAP, names::CONTROL_SHUTDOWN_KEY) else {
            return Restriction::None;
        };

        let stored_time = |key| text(names::STATE_CONFIG_MAP, key).and_then(|time| time.parse().ok());
        let (started, ended) =
            (stored_time(names::STATE_SHUTDOWN_STARTING_KEY), stored_time(names::STATE_SHUTDOWN_ENDED_KEY));
        match Shutdown::parse(stored) {
            Ok(shutdown) if shutdown.has_ended || ended == Some(shutdown.since) => Restriction::Expired(shutdown),
            Ok(mut shutdown) => {
                shutdown.is_starting |= started == Some(shutdown.since);
                Restriction::Active(shutdown)
            }
            Err(error) => Restriction::Unreadable { text: stored.clone(), error },
        }
    }

    /// Whether a shutdown is known to be active.
    pub fn is_shut_down(&self, settings: &Settings) -> bool {
        matches!(self.shutdown(settings), Restriction::Active(_))
    }

    /// Whether a shutdown is active, but pods are being started, or all have been that do not wait for their nodes.
    pub fn is_starting(&self, settings: &Settings) -> bool {
        self.shutdown(settings).active().is_some_and(|shutdown| shutdown.is_starting)
    }

    /// Whether a shutdown keeps all applications stopped.
    pub fn are_applications_stopped(&self, settings: &Settings) -> bool {
        self.shutdown(settings).active().is_some_and(|shutdown| !shutdown.is_starting)
    }

    /// The command that ends the halt that applies.
    pub fn unhalt_command(&self, settings: &Settings) -> Command {
        if self.shutdown(settings).is_set() { command!("maint start") } else { command!("maint unhalt") }
    }

    /// The state of the halt that `maint halt` sets.
    /// Fails if it may be set although none was found.
    pub fn user_halt(&self, settings: &Settings, now: Timestamp) -> Result<Restriction<Halt>, UnknownHalt<'_>> {
        let items = self.config_maps.known().ok_or(UnknownHalt::NotListed)?;
        let text =
            self.config_map(settings, names::CONTROL_CONFIG_MAP).and_then(|map| map.data.get(names::CONTROL_HALT_KEY));
        let halt = Restriction::parse(text, |halt: &Halt| halt.until, self.halt_known_at(now));
        let malformed = items.iter().find_map(|item| match item {
            Item::Malformed(malformed) if malformed.object.may_be_in(&settings.namespace) => Some(malformed),
            _ => None,
        });
        match malformed {
            Some(malformed) if !halt.is_set() => Err(UnknownHalt::Malformed(malformed)),
            _ => Ok(halt),
        }
    }

    /// The time at which the halt's expiry is judged. A user can extend a halt in its last second, so only a read after
    /// its end shows that it has ended. For a much later time, as in a forecast, the stored end applies.
    fn halt_known_at(&self, now: Timestamp) -> Timestamp {
        let is_current = self.config_maps.is_current(now, ConfigMap::SPEC.max_age_seconds);
        match self.config_maps.at() {
            Some(at) if is_current => at.min(now),
            _ => now,
        }
    }
}

impl Node {
    /// The state of the node's hold.
    pub fn hold(&self, now: Timestamp) -> Restriction<Hold> {
        Restriction::parse(self.metadata.annotations.get(names::ANNOTATION_HOLD), |hold: &Hold| hold.until, now)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::after;
    use crate::facts::{Observation, Source};

    #[test]
    fn a_halt_ends_only_with_a_read_after_its_end() {
        let end = crate::testing::now();
        let halt = json!({"by": "a", "reason": "r", "since": after(end, -600), "until": end}).to_string();
        let map = json!({"metadata": {"name": "maint-control", "namespace": "maint"}, "data": {"halt": halt}});

        // The seconds from the end to the read and to the decision. The last row is a forecast.
        for (read, decided, is_set) in [(-2, -1, true), (-2, 2, true), (-2, 28, true), (0, 2, false), (-2, 600, false)]
        {
            let config_maps = Observation::Known { value: vec![Source::item(&map)], at: after(end, read) };
            let facts = Facts { config_maps, ..Facts::default() };
            let found = facts.halt(&Settings::default(), after(end, decided));
            assert_eq!(found.map(|halt| halt.is_set()), Ok(is_set), "read at {read}, decided at {decided}");
        }
    }

    #[test]
    fn a_halt_that_cannot_be_read_is_never_absent() {
        let now: Timestamp = "2026-11-30T01:00:00Z".parse().expect("a time");
        let map = |namespace: &str, data: Value| json!({"metadata": {"name": "maint-control", "namespace": namespace}, "data": data});
        let halt =
            |until: Value| json!({"halt": json!({"by": "a", "reason": "r", "since": now, "until": until}).to_string()});
        let malformed_state = json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": 7});
        let rows = [
            (vec![], "none"),
            (vec![map("maint", halt(Value::Null))], "active"),
            (vec![map("maint", halt(json!(now)))], "expired"),
            (vec![map("maint", json!({"halt": "yes"}))], "unreadable"),
            (vec![map("maint", json!({"halt": true}))], "unknown"),
            (vec![json!({"data": halt(Value::Null)})], "unknown"),
            (vec![malformed_state.clone()], "unknown"),
            (vec![malformed_state, map("maint", halt(Value::Null))], "active"),
            (vec![map("other", halt(Value::Null)), map("third", json!(7))], "none"),
            (vec![map("other", json!({})), map("maint", halt(Value::Null))], "active"),
        ];
        for (maps, expected) in rows {
            let config_maps = Observation::Known { value: maps.iter().map(Source::item).collect(), at: now };
            let found = match (Facts { config_maps, ..Facts::default() }).halt(&Settings::default(), now) {
                Ok(Restriction::None) => "none",
                Ok(Restriction::Expired(_)) => "expired",
                Ok(Restriction::Active(_)) => "active",
                Ok(Restriction::Unreadable { .. }) => "unreadable",
                Err(_) => "unknown",
            };
            assert_eq!(found, expected, "{maps:?}");
        }
        assert_eq!(Facts::default().halt(&Settings::default(), now), Err(UnknownHalt::NotListed));
    }
}

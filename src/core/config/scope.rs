//! Scopes: the kinds of maintenance, each with a strategy and whether the node reboots.

use serde::{Deserialize, Serialize};

use super::Settings;
use crate::api::{POWER_OFF_SCOPE, Strategy, UnknownName};

/// A scope as written in the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScopeSettings {
    /// How the node's pods are treated.
    pub strategy: Strategy,
    /// Whether the boot ID must change.
    pub reboots: bool,
}

/// A resolved scope.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scope {
    /// The scope's kebab-case name.
    pub name: String,
    /// How the node's pods are treated.
    pub strategy: Strategy,
    /// Whether the boot ID must change.
    pub reboots: bool,
}

impl Scope {
    /// The built-in scopes: name, strategy, and whether the boot ID must change.
    pub const BUILT_IN: &'static [(&'static str, Strategy, bool)] = &[
        ("service-restart", Strategy::CordonOnly, false),
        ("reboot", Strategy::Drain, true),
        (POWER_OFF_SCOPE, Strategy::Drain, true),
    ];
    /// The default scope of `check` and `plan`.
    pub const DEFAULT: &'static str = "reboot";

    /// Returns a short explanation of the strategy.
    pub const fn strategy_reason(&self) -> &'static str {
        match (self.strategy, self.reboots) {
            (Strategy::Drain, true) => "the node and its pods go down",
            (Strategy::CordonOnly, false) => "its containers keep running",
            _ => "set in the configuration",
        }
    }

    /// Finds a scope by name. Configured scopes take precedence over built-in ones.
    /// Fails if no scope has this name.
    pub fn find(settings: &Settings, name: &str) -> Result<Self, UnknownName> {
        if let Some(row) = settings.scopes.get(name) {
            return Ok(Self { name: name.to_owned(), strategy: row.strategy, reboots: row.reboots });
        }
        if let Some((_, strategy, reboots)) = Self::BUILT_IN.iter().find(|(known, ..)| *known == name) {
            return Ok(Self { name: name.to_owned(), strategy: *strategy, reboots: *reboots });
        }
        let known = Self::BUILT_IN.iter().map(|(known, ..)| (*known).to_owned()).chain(settings.scopes.keys().cloned());
        Err(UnknownName::new("scope", name, known.collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_scope_suggests_the_closest_match() {
        let error = Scope::find(&Settings::default(), "rebot").expect_err("unknown");
        assert_eq!(error.nearest.as_deref(), Some("reboot"));
    }
}

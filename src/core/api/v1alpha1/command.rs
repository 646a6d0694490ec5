//! The commands and overrides that users write to a Maintenance.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::{Author, Time, Verified};

/// A gate that a user has overridden.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Override {
    /// ID of the gate.
    pub gate: String,
    /// The reason for the override.
    pub reason: String,
    /// The user who set the override. It is free text; `spec.requestedByUsername` has the real name.
    pub by: String,
}

/// A command from a user or client.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(!default)]
pub struct OperatorCommand {
    /// Who issued the command. It is free text, and changes only together with `at`.
    pub by: String,
    /// The API server's name for the user, if the client recorded it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified: Option<Verified>,
    /// When the command was issued, RFC 3339 UTC.
    pub at: Time,
    /// For `resume` and `cancel`: continue without verifying the node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept: bool,
    /// For `actionDone`: the external command failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub failed: bool,
    /// For `actionDone`: the exit code of the failed command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i64>,
}

impl OperatorCommand {
    /// A command without options.
    pub fn new(author: &Author, at: Time) -> Self {
        Self { by: author.by.clone(), verified: author.verified(&at), at, ..Self::default() }
    }

    /// Who issued the command.
    pub fn author(&self) -> Author {
        Author::of_command(&self.by, &self.at, self.verified.as_ref())
    }

    /// Whether the status has `handled` this command. Its author and time identify it, with or without `verified`.
    pub fn is_handled(&self, handled: Option<&Self>) -> bool {
        handled.is_some_and(|handled| *self == Self { verified: self.verified.clone(), ..handled.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_stays_handled_if_its_copy_has_no_username() {
        let command = OperatorCommand::new(&Author::new("anna", Some("ci")), "2026-11-30T01:00:00Z".into());
        let rows = [
            (Some(command.clone()), true),
            (Some(OperatorCommand { verified: None, ..command.clone() }), true),
            (Some(OperatorCommand { accept: true, ..command.clone() }), false),
            (Some(OperatorCommand { at: "2026-11-30T01:00:01Z".into(), ..command.clone() }), false),
            (None, false),
        ];
        for (handled, expected) in rows {
            assert_eq!(command.is_handled(handled.as_ref()), expected, "{handled:?}");
        }
    }
}

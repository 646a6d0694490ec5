//! Who made a request or issued a command, and how that name is shown.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Time;
use crate::text::shorten;

/// The most characters shown of a name that is free text, so that the cut of a message does not remove its mark.
const MAX_NAME_LENGTH: usize = 64;
/// What follows the user's name in the name of a `maint run` process.
const PROCESS: &str = " (maint run ";

/// The author of a request, a command, a halt or a hold. Messages name an author only through `Display`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Author {
    /// The name that the client gave. It is free text.
    pub by: String,
    /// The API server's name for the caller. An admission policy lets everyone write only their own.
    pub username: Option<String>,
}

impl Author {
    /// The author of stored fields. An empty username is none.
    pub fn new(by: &str, username: Option<&str>) -> Self {
        Self { by: by.to_owned(), username: username.filter(|name| !name.is_empty()).map(str::to_owned) }
    }

    /// The author of a command that was issued `at` this time. A username for another time is of an earlier command.
    pub fn of_command(by: &str, at: &Time, verified: Option<&Verified>) -> Self {
        Self::new(by, verified.filter(|verified| verified.at == *at).map(|verified| verified.username.as_str()))
    }

    /// The same user, with a name that identifies one `maint run` process.
    #[must_use]
    pub fn for_process(&self, id: &str) -> Self {
        Self { by: format!("{}{PROCESS}{id})", self.by), username: self.username.clone() }
    }

    /// The field `verified` of a command that is issued `at` this time.
    pub fn verified(&self, at: &Time) -> Option<Verified> {
        self.username.clone().map(|username| Verified { username, at: at.clone() })
    }
}

/// `anna`, `ci (as anna)` or `anna (self-reported name)`.
impl fmt::Display for Author {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = shorten(&self.by, MAX_NAME_LENGTH);
        let Some(username) = &self.username else { return write!(f, "{name} (self-reported name)") };
        match self.by.strip_prefix(username.as_str()) {
            Some(rest) if rest.is_empty() || rest.starts_with(PROCESS) => {
                write!(f, "{username}{}", shorten(rest, MAX_NAME_LENGTH))
            }
            _ => write!(f, "{username} (as {name})"),
        }
    }
}

/// The API server's name for the user who issued a command.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct Verified {
    /// The name that `kubectl auth whoami` shows.
    pub username: String,
    /// The `at` of that command. If it differs, a client has replaced the command and left this field behind.
    pub at: Time,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_shows_whether_it_is_verified() {
        let rows = [
            (Author::new("anna", Some("anna")), "anna"),
            (Author::new("anna", Some("ci")), "ci (as anna)"),
            (Author::new("annabel", Some("anna")), "anna (as annabel)"),
            (Author::new("anna", None), "anna (self-reported name)"),
            (Author::new("anna", Some("")), "anna (self-reported name)"),
            (Author::new("ci (as anna)", None), "ci (as anna) (self-reported name)"),
            (Author::new("anna", Some("anna")).for_process("x1"), "anna (maint run x1)"),
            (Author::new("anna", Some("ci")).for_process("x1"), "ci (as anna (maint run x1))"),
        ];
        for (author, expected) in rows {
            assert_eq!(author.to_string(), expected);
        }
        let padded = Author::new(&format!("anna{}.", " ".repeat(5000)), None).to_string();
        assert!(padded.len() < 100 && padded.ends_with(" (self-reported name)"), "{padded}");
    }

    #[test]
    fn a_username_counts_only_for_its_own_command() {
        let (first, second) = (Time::from("2026-11-30T01:00:00Z"), Time::from("2026-11-30T01:00:01Z"));
        let author = Author::new("anna", Some("ci"));
        let verified = author.verified(&first);
        assert_eq!(Author::of_command("anna", &first, verified.as_ref()), author);
        assert_eq!(Author::of_command("ben", &second, verified.as_ref()), Author::new("ben", None));
    }
}

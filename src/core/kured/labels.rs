//! kured's `--pre-reboot-node-labels` and `--post-reboot-node-labels`.
//!
//! kured sets the first in its drain and the second in its uncordon, which it skips for a node that was already
//! cordoned (`rebootAsRequired` in `cmd/kured/main.go`). maint always cordons first, so it sets the second itself.

use std::collections::BTreeMap;

use super::flag::Flag;
use super::flags::{FlagProblem, Flags};
use crate::api::names::is_dns_label;

/// The maximum length of a label's name and value.
const NAME_LIMIT: usize = 63;
/// The maximum length of a label's prefix.
const PREFIX_LIMIT: usize = 253;

impl Flags {
    /// The labels of a list flag.
    /// Fails if the value is unknown, or an entry is not a valid `key=value`. kured panics on an entry without `=`, and
    /// the API server would reject an uncordon with an invalid label.
    pub fn labels(&self, flag: Flag) -> Result<BTreeMap<String, String>, FlagProblem> {
        self.list(flag)?.into_iter().map(|entry| parse_label(flag, entry)).collect()
    }
}

fn parse_label(flag: Flag, entry: String) -> Result<(String, String), FlagProblem> {
    match entry.split_once('=') {
        Some((key, value)) if is_key(key) && (value.is_empty() || is_name(value)) => {
            Ok((key.to_owned(), value.to_owned()))
        }
        _ => Err(FlagProblem {
            flag: flag.as_str().to_owned(),
            problem: format!("has invalid value `{entry}`: expected a label as key=value"),
            value: entry,
        }),
    }
}

fn is_name(text: &str) -> bool {
    let is_plain = |character: char| character.is_ascii_alphanumeric();
    text.len() <= NAME_LIMIT
        && text.starts_with(is_plain)
        && text.ends_with(is_plain)
        && text.chars().all(|character| is_plain(character) || "-_.".contains(character))
}

fn is_key(text: &str) -> bool {
    let Some((prefix, name)) = text.split_once('/') else { return is_name(text) };
    prefix.len() <= PREFIX_LIMIT && prefix.split('.').all(is_dns_label) && is_name(name)
}

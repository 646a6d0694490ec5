//! Names defined in the configuration. They are interned so that they can be used wherever a built-in name can.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Deserializer, Serialize, de};

/// Limits on the number of interned names and on the length of each, about 1 MB in total.
const MAX_NAMES: usize = 4096;
const MAX_BYTES: usize = 253;

/// A name made of letters, digits, `-`, `.` and `/`, interned for the life of the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct InternedName(&'static str);

impl InternedName {
    fn new(text: &str) -> Option<Self> {
        static INTERNED: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
        if text.len() > MAX_BYTES || !text.split(['.', '/']).all(is_name_segment) {
            return None;
        }
        let mut interned = INTERNED.lock().unwrap_or_else(PoisonError::into_inner);
        if !interned.contains(text) && interned.len() < MAX_NAMES {
            interned.insert(text.to_owned().leak());
        }
        interned.get(text).copied().map(Self)
    }

    /// Returns the name.
    pub const fn as_str(self) -> &'static str {
        self.0
    }
}

/// Empty segments are rejected, which prevents path traversal when the name is used in a URL.
fn is_name_segment(part: &str) -> bool {
    !part.is_empty() && part.chars().all(|ch| ch.is_ascii_alphanumeric() || ch == '-')
}

impl<'de> Deserialize<'de> for InternedName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::new(&text).ok_or_else(|| de::Error::custom(format!("`{text}` is not a valid API name")))
    }
}

/// The ID of a custom gate: `custom-` followed by a kebab-case name. The prefix prevents collisions with built-in
/// gates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct CustomId(InternedName);

impl CustomId {
    /// Returns `None` if the text is not a valid custom gate ID.
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() > 63 || !text.strip_prefix("custom-")?.split('-').all(is_lowercase_word) {
            return None;
        }
        InternedName::new(text).map(Self)
    }

    /// Returns the serialized ID.
    pub const fn as_str(self) -> &'static str {
        self.0.as_str()
    }
}

fn is_lowercase_word(part: &str) -> bool {
    !part.is_empty() && part.chars().all(|ch| matches!(ch, 'a'..='z' | '0'..='9'))
}

impl<'de> Deserialize<'de> for CustomId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::parse(&text).ok_or_else(|| {
            de::Error::custom(format!(
                "`{text}` is not a valid custom gate ID, expected up to 63 characters such as custom-ceph"
            ))
        })
    }
}

//! Names that the configuration brings, usable wherever a built-in one is.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Deserializer, Serialize, de};

/// Different words that a process keeps, and the bytes of one: together about a megabyte.
const MAX_NAMES: usize = 4096;
const MAX_BYTES: usize = 253;

/// A name of letters, digits, `-`, `.` and `/` that is kept, once, for the life of the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct InternedName(&'static str);

impl InternedName {
    fn new(text: &str) -> Option<Self> {
        static INTERNED: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
        // No part is empty, so that it cannot lead out of its place in a path.
        let plain = |part: &str| !part.is_empty() && part.chars().all(|ch| ch.is_ascii_alphanumeric() || ch == '-');
        if text.len() > MAX_BYTES || !text.split(['.', '/']).all(plain) {
            return None;
        }
        let mut interned = INTERNED.lock().unwrap_or_else(PoisonError::into_inner);
        if !interned.contains(text) && interned.len() < MAX_NAMES {
            interned.insert(text.to_owned().leak());
        }
        interned.get(text).copied().map(Self)
    }

    /// Its text.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        self.0
    }
}

impl<'de> Deserialize<'de> for InternedName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::new(&text).ok_or_else(|| de::Error::custom(format!("`{text}` is no name of the API")))
    }
}

/// The id of a custom gate: `custom-` and a kebab-case name, so that no built-in gate can ever have it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct CustomId(InternedName);

impl CustomId {
    /// None where the text is no such id.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let plain = |part: &str| !part.is_empty() && part.chars().all(|ch| matches!(ch, 'a'..='z' | '0'..='9'));
        let fits = text.len() <= 63 && text.strip_prefix("custom-")?.split('-').all(plain);
        fits.then(|| InternedName::new(text))?.map(Self)
    }

    /// The id on the wire.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        self.0.as_str()
    }
}

impl<'de> Deserialize<'de> for CustomId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let invalid =
            || format!("`{text}` is no id of a custom gate, wanted such as custom-ceph, of up to 63 characters");
        Self::parse(&text).ok_or_else(|| de::Error::custom(invalid()))
    }
}

//! Finds the embedded pages that contain a word.

use std::cmp::Reverse;

use maint_core::api::Reason;
use maint_core::gates::GATES;

use super::{runbooks, topics};

/// The names of the pages that contain the word, ignoring case. Those with the word in their name come first, and then
/// those that use it most often.
pub(super) fn pages_with(word: &str) -> Vec<&'static str> {
    let word = word.trim().to_lowercase();
    if word.is_empty() {
        return Vec::new();
    }

    let topics = topics::all();
    let gates = GATES.iter().map(|gate| (gate.id.as_str(), gate.doc));
    let reasons = Reason::ALL.iter().map(|reason| (reason.as_str(), runbooks::page_of(*reason)));
    let pages = topics.iter().map(|topic| (topic.name, topic.text.as_str())).chain(gates).chain(reasons);

    let count = |text: &str| text.to_lowercase().matches(&word).count();
    let mut found: Vec<_> = pages.map(|(name, text)| (Reverse((count(name).min(1), count(text))), name)).collect();
    found.retain(|(Reverse(counts), _)| *counts != (0, 0));
    found.sort_unstable();

    let mut names = Vec::new();
    for (_, name) in found {
        // An outcome and a reason can share a name.
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

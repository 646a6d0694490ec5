//! Finds the embedded pages that contain a word or a phrase.

use std::cmp::Reverse;

use maint_core::api::Reason;
use maint_core::gates::GATES;

use super::guides::GUIDES;
use super::{runbooks, topics, without_links};

/// The most guides that are suggested.
const MAX_GUIDES: usize = 3;

/// The words of a text in lower case, without a final `s`. A name such as `NodeNotReady` has three.
fn words(text: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut previous = ' ';
    for character in text.chars() {
        if previous.is_lowercase() && character.is_uppercase() {
            spaced.push(' ');
        }
        spaced.push(character);
        previous = character;
    }

    // The plural of a short word would be another one, as with `UPS`.
    let singular = |word: &str| word.strip_suffix('s').filter(|stem| stem.len() > 2).unwrap_or(word).to_owned();
    spaced
        .to_lowercase()
        .split(|character: char| !character.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .map(singular)
        .collect()
}

/// How often the text has these words in a row. A product's name, such as `CoreDNS`, also counts as one word.
fn count(phrase: &[String], text: &str) -> usize {
    let among = |words: Vec<String>| words.windows(phrase.len()).filter(|part| *part == phrase).count();
    if phrase.is_empty() { 0 } else { among(words(text)).max(among(words(&text.to_lowercase()))) }
}

/// Whether the text has each of the words, in any order.
fn has_all(phrase: &[String], text: &str) -> bool {
    !phrase.is_empty() && phrase.chunks(1).all(|word| count(word, text) > 0)
}

/// The names of the pages that contain the phrase, ignoring case. Those with it in their name come first, and then
/// those that use it most often.
pub(super) fn pages_with(phrase: &str) -> Vec<&'static str> {
    let phrase = words(&phrase.to_lowercase());
    let topics = topics::all();
    let gates = GATES.iter().map(|gate| (gate.id.as_str(), gate.doc));
    let reasons = Reason::ALL.iter().map(|reason| (reason.as_str(), runbooks::page_of(*reason)));
    let pages = topics.iter().map(|topic| (topic.name, topic.text.as_str())).chain(gates).chain(reasons);

    let rank = |name, text| Reverse((count(&phrase, name).min(1), count(&phrase, &without_links(text))));
    let mut found: Vec<_> = pages.map(|(name, text)| (rank(name, text), name)).collect();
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

/// The guides that contain the phrase or have all its words in a heading, each with its best heading. Those with such a heading
/// come first.
pub(super) fn guides_with(phrase: &str) -> Vec<String> {
    let phrase = words(&phrase.to_lowercase());
    let mut found = Vec::new();
    for (path, text) in GUIDES {
        // Every second part is a block of code, in which `#` starts a comment.
        let prose = text.split("\n```").step_by(2).flat_map(str::lines);
        let headings: Vec<&str> =
            prose.filter(|line| line.starts_with('#')).map(|line| line.trim_start_matches(['#', ' '])).collect();
        let exact = headings.iter().find(|heading| count(&phrase, heading) > 0);
        let best = exact.or_else(|| headings.iter().find(|heading| has_all(&phrase, heading)));

        let uses = count(&phrase, &without_links(text));
        if let Some(heading) = best.or_else(|| headings.first().filter(|_| uses > 0)) {
            found.push((Reverse((exact.is_some(), best.is_some(), uses)), format!("{path}: {heading}")));
        }
    }

    found.sort_unstable();
    found.into_iter().take(MAX_GUIDES).map(|(_, line)| line).collect()
}

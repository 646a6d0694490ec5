//! Finds the embedded pages that contain a word or a phrase.

use std::cmp::Reverse;

use maint_core::api::Reason;
use maint_core::gates::GATES;

use super::sections::Section;
use super::{runbooks, topics, without_links};

/// The words of a question that say nothing about its subject.
const FILLERS: &str = "a an and are can did do does for how i in is it maint my of the to was what when where why with";

/// The stems of the words of a text, in lower case. A name such as `NodeNotReady` has three.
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

    spaced
        .to_lowercase()
        .split(|character: char| !character.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .map(stem)
        .collect()
}

/// A word without its ending, so that `pause`, `paused` and `pausing` are the same.
fn stem(mut word: &str) -> String {
    for ending in ["s", "ing", "ed", "e"] {
        // The rest of a short word would be another one, as with `UPS`.
        word = word.strip_suffix(ending).filter(|rest| rest.len() > 2).unwrap_or(word);
    }

    // An ending can double a letter, as in `stopped`.
    let mut letters: Vec<char> = word.chars().collect();
    if matches!(letters[..], [_, _, .., before, last] if before == last) {
        letters.pop();
    }
    letters.into_iter().collect()
}

/// How often the text has these words in a row. A product's name, such as `CoreDNS`, also counts as one word.
fn count(phrase: &[String], text: &str) -> usize {
    let among = |words: Vec<String>| words.windows(phrase.len()).filter(|part| *part == phrase).count();
    if phrase.is_empty() { 0 } else { among(words(text)).max(among(words(&text.to_lowercase()))) }
}

/// The names of the pages that contain the phrase, ignoring case. Those with it in their name come first, and then
/// those that use it most often.
pub(super) fn pages_with(phrase: &str) -> Vec<&'static str> {
    let phrase = words(&phrase.to_lowercase());
    let topics = topics::all();
    let gates = GATES.iter().map(|gate| (gate.id.as_str(), gate.doc));
    let reasons = Reason::ALL.iter().map(|reason| (reason.as_str(), runbooks::page_of(*reason)));
    let pages = topics.iter().map(|topic| (topic.name, topic.text.as_str())).chain(gates).chain(reasons);

    let mut found: Vec<_> = pages.map(|(name, text)| (page_rank(&phrase, name, text), name)).collect();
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

/// The sort key of a page: whether its name has the phrase, and how often its text does.
fn page_rank(phrase: &[String], name: &str, text: &str) -> Reverse<(usize, usize)> {
    Reverse((count(phrase, name).min(1), count(phrase, &without_links(text))))
}

/// A section that a search has found.
pub(super) struct Hit<'a> {
    pub section: &'a Section,
    /// Whether its heading has all words but the fillers. Words in its text can be about something else.
    is_sure: bool,
}

/// The sections about the phrase, best first. Each has all of its words, or at least half of them with one in its heading.
pub(super) fn sections_with<'a>(phrase: &str, sections: &'a [Section]) -> Vec<Hit<'a>> {
    let phrase = without_contractions(phrase);
    let as_written = sections_with_words(&words(&phrase.to_lowercase()), sections);
    if is_sure(&as_written) {
        return as_written;
    }

    // The guides spell out the name of a field, such as `hostPath`.
    let spelled_out = sections_with_words(&words(&phrase), sections);
    if as_written.is_empty() || is_sure(&spelled_out) { spelled_out } else { as_written }
}

/// Whether the phrase is the section's heading, apart from case, punctuation and contractions.
pub(super) fn is_heading(phrase: &str, section: &Section) -> bool {
    letters(&without_contractions(phrase)) == letters(section.heading)
}

fn letters(text: &str) -> String {
    text.to_lowercase().chars().filter(|character| character.is_alphanumeric()).collect()
}

fn is_sure(found: &[Hit<'_>]) -> bool {
    found.first().is_some_and(|best| best.is_sure)
}

/// The manual writes `did not`, and never `didn't`.
fn without_contractions(phrase: &str) -> String {
    phrase.replace("can't", "cannot").replace("won't", "does not").replace("n't", " not")
}

fn sections_with_words<'a>(phrase: &[String], sections: &'a [Section]) -> Vec<Hit<'a>> {
    let fillers = words(FILLERS);
    let subject: Vec<&String> = phrase.iter().filter(|word| !fillers.contains(word)).collect();
    let mut found = Vec::new();
    for section in sections {
        let (mut heading, body) = (words_both_ways(section.heading), words_both_ways(&section.body));
        // The name of a guide's file often has a synonym of its title.
        let file = words(section.path.trim_end_matches(".md").rsplit('/').next().unwrap_or_default());
        let names_file = section.is_title && file == phrase;
        if section.is_title {
            heading.extend(file);
        }

        let in_heading = subject.iter().filter(|word| heading.contains(word)).count();
        let anywhere = subject.iter().filter(|word| heading.contains(word) || body.contains(word)).count();
        if anywhere == 0 || anywhere * 2 < subject.len() || (anywhere < subject.len() && in_heading == 0) {
            continue;
        }

        // Unless the heading has it too, a word in a command says little about the subject of the section.
        let text = if in_heading > 0 { section.body.clone() } else { section.body.split("```").step_by(2).collect() };
        let is_exact = count(phrase, section.heading) > 0;
        let is_whole_guide = section.is_title && in_heading == subject.len();
        let uses = words_both_ways(&text).iter().filter(|word| subject.contains(word)).count();
        let by_heading =
            (words(section.heading) == phrase, names_file, in_heading + anywhere, is_exact, is_whole_guide);
        let rank = (by_heading, count(phrase, &text), uses);
        found.push((Reverse(rank), Hit { section, is_sure: in_heading == subject.len() }));
    }

    found.sort_by_key(|(rank, _)| *rank);
    found.into_iter().map(|(_, hit)| hit).collect()
}

/// The words of a text, with a name such as `CoreDNS` both in its parts and as one word.
fn words_both_ways(text: &str) -> Vec<String> {
    [words(text), words(&text.to_lowercase())].concat()
}

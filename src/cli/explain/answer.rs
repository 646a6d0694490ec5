//! The answer to words that are no name: the nearest headings, or else the symptoms.

use maint_core::api::UnknownName;
use maint_core::text::command::Command;

use super::search::Hit;
use super::sections::{self, Section};
use super::{search, subcommand_help};
use crate::cli::terminal::Text;

/// The most sections that are suggested.
const MAX_SECTIONS: usize = 3;
/// The most names that are suggested.
const MAX_NAMES: usize = 5;
/// A word that lacks at most this many letters of a name is taken for that name.
const MAX_MISSING_LETTERS: usize = 3;
/// A word of at least this length that has at most [`MAX_TYPOS`] wrong letters is taken for that name.
const MIN_TYPO_LETTERS: usize = 10;
const MAX_TYPOS: usize = 2;
const SYMPTOMS: &str = "runbooks/guide/symptoms.md";

/// The answer as Markdown. Fails with the name that the phrase seems to misspell.
pub(super) fn to(phrase: &str, known: Vec<String>) -> Result<Text, String> {
    let sections = sections::all();
    let (found, mut names) = (search::sections_with(phrase, &sections), search::pages_with(phrase));
    names.truncate(MAX_NAMES);
    let help = subcommand_help(phrase);
    let has_hit = !found.is_empty() || !names.is_empty() || help.is_some();

    // Several words resemble many names by their first letters alone.
    if !phrase.contains(' ')
        && let Some(nearest) = UnknownName::new("name", phrase, known).nearest
    {
        let is_cut_short = nearest.strip_prefix(phrase).is_some_and(|rest| rest.len() <= MAX_MISSING_LETTERS);
        // An everyday word, such as `backup`, can also begin a name.
        let is_word = phrase.chars().all(char::is_lowercase) && !found.is_empty();
        // The parts of a long name, such as `Pod`, are in many headings.
        let is_typo = phrase.len() >= MIN_TYPO_LETTERS && strsim::damerau_levenshtein(phrase, &nearest) <= MAX_TYPOS;
        if ((is_cut_short || is_typo) && !is_word) || !has_hit {
            return Err(nearest);
        }
    }
    if !has_hit {
        let mut text = Text::from(format!("No page is about `{phrase}`. Try `maint explain` with a symptom:"));
        text.append(Text::prose(&(bullets(headings_of(SYMPTOMS, &sections)) + "\n")));
        return Ok(text);
    }

    let mut parts = Vec::new();
    if !found.is_empty() {
        parts.push(suggestions(phrase, &found));
    }
    parts.extend(more_on(names));
    parts.extend(help.map(|help| format!("For the subcommand, see {help}.")));
    Ok(Text::prose(&paragraphs(parts)))
}

/// The section with this [name](Section::name) or this heading as Markdown, if there is one.
pub(super) fn section_named(name: &str) -> Option<String> {
    let sections = sections::all();
    let is_named = |section: &&Section| section.name().eq_ignore_ascii_case(name) || search::is_heading(name, section);
    let section = sections.iter().find(is_named)?;

    let mut parts = Vec::from(in_full(section, &sections));
    // The text below a title only introduces its guide.
    if section.is_title {
        parts.extend(more_on(headings_of(section.path, &sections).collect()));
    }
    Some(paragraphs(parts))
}

/// The heading, the text and the source of a section.
fn in_full(section: &Section, sections: &[Section]) -> [String; 3] {
    [format!("# {}", section.heading), text_of(section, sections), format!("From {}.", section.path)]
}

/// The best headings, each with the command that prints its section.
fn suggestions(phrase: &str, found: &[Hit<'_>]) -> String {
    let mut lines = vec![format!("No page has the name `{phrase}`. The nearest headings are:")];
    for Hit { section, .. } in found.iter().take(MAX_SECTIONS) {
        lines.push(format!("- {}\n    {}", section.heading, Command::explain(section.name())));
    }
    lines.join("\n")
}

fn more_on(subjects: Vec<&str>) -> Option<String> {
    (!subjects.is_empty()).then(|| format!("`maint explain` has more on:\n{}", bullets(subjects.into_iter())))
}

fn paragraphs(mut parts: Vec<String>) -> String {
    parts.retain(|part| !part.is_empty());
    parts.join("\n\n") + "\n"
}

/// The text below the heading. If another heading follows at once, it is the first section below that has text.
fn text_of(best: &Section, sections: &[Section]) -> String {
    if !best.body.is_empty() {
        return best.body.clone();
    }

    let mut below = sections.iter().skip_while(|section| !std::ptr::eq(*section, best));
    let first = below.find(|section| section.path == best.path && !section.body.is_empty());
    first.map_or_default(|section| format!("## {}\n\n{}", section.heading, section.body))
}

/// The headings of a guide, without its title.
fn headings_of(path: &str, sections: &[Section]) -> impl Iterator<Item = &'static str> {
    sections.iter().filter(move |section| section.path == path && !section.is_title).map(|section| section.heading)
}

fn bullets<'a>(items: impl Iterator<Item = &'a str>) -> String {
    items.map(|item| format!("- {item}")).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_symptom_leads_to_its_section() {
        let sections = sections::all();
        assert!(headings_of(SYMPTOMS, &sections).count() > 5);
        for symptom in headings_of(SYMPTOMS, &sections) {
            assert!(section_named(symptom).expect("a section").starts_with(&format!("# {symptom}\n")));
        }
    }
}

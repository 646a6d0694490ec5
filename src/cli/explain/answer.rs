//! The answer to words that are no name: the best section of the guides, and otherwise the symptoms.

use maint_core::api::UnknownName;
use maint_core::text::sanitize;

use super::sections::{self, Section};
use super::{search, subcommand_help};

/// The most sections that are suggested after the best one.
const MAX_SECTIONS: usize = 3;
/// The most names that are suggested.
const MAX_NAMES: usize = 5;
/// A word that lacks at most this many letters of a name is taken for that name.
const MAX_MISSING_LETTERS: usize = 3;
const SYMPTOMS: &str = "runbooks/guide/symptoms.md";

/// The answer as Markdown. Fails with the name that the phrase seems to misspell.
pub(super) fn to(phrase: &str, known: Vec<String>) -> Result<String, String> {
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
        let is_heading = found.first().is_some_and(|best| best.heading.eq_ignore_ascii_case(phrase));
        if (is_cut_short && !is_heading) || !has_hit {
            return Err(nearest);
        }
    }
    if !has_hit {
        let symptoms = bullets(headings_of(SYMPTOMS, &sections));
        let phrase = sanitize(phrase);
        return Ok(format!("No page is about `{phrase}`. Try `maint explain` with a symptom:\n{symptoms}\n"));
    }

    let (mut parts, mut others) = (Vec::new(), Vec::new());
    if let Some((best, rest)) = found.split_first() {
        parts.extend([format!("# {}", best.heading), text_of(best, &sections), format!("From {}.", best.path)]);
        // The text below a title only introduces its guide.
        if best.is_title {
            others.extend(headings_of(best.path, &sections));
        } else {
            others.extend(rest.iter().take(MAX_SECTIONS).map(|section| section.heading));
        }
    }
    others.extend(names);

    if !others.is_empty() {
        parts.push(format!("`maint explain` has more on:\n{}", bullets(others.into_iter())));
    }
    parts.extend(help.map(|help| format!("For the subcommand, see {help}.")));
    parts.retain(|part| !part.is_empty());
    Ok(parts.join("\n\n") + "\n")
}

/// The text below the heading. If another heading follows at once, it is the first section below that has text.
fn text_of(best: &Section, sections: &[Section]) -> String {
    if !best.body.is_empty() {
        return best.body.clone();
    }

    let mut below = sections.iter().skip_while(|section| !std::ptr::eq(*section, best));
    let first = below.find(|section| section.path == best.path && !section.body.is_empty());
    first.map(|section| format!("## {}\n\n{}", section.heading, section.body)).unwrap_or_default()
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
            assert_eq!(search::sections_with(symptom, &sections)[0].heading, symptom);
        }
    }
}

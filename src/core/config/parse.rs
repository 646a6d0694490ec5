//! Parses a configuration file and reports all of its errors at once.
//!
//! Serde stops at the first error. The parser records that error, removes the offending entry and deserializes again
//! until it succeeds. It then validates the values.

mod errors;
mod repair;
mod seconds;

use std::ops::Range;

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use self::errors::position;
pub use self::errors::{ConfigError, ConfigErrors};
use self::seconds::Durations;
use super::custom::{Cel, MAX_SOURCE_BYTES};
use super::rules::RULES;
use super::{HELP, Settings};
use crate::api::UnknownName;

/// The maximum number of errors that are reported.
const MAX_ERRORS: usize = 20;
/// The maximum number of mistakes that [`repair`] accepts in one file. Each costs another pass.
const MAX_REPAIRS: usize = 200;

/// The prefix with which a rule reports a missing key.
const IS_MISSING: &str = "is missing";

/// Whether a key that a rule reports missing from a list entry was removed because of an error of its own.
fn was_removed(path: &[String], problem: &str, rest: &DeTable<'_>, original: &DeTable<'_>) -> bool {
    let [list, number, key] = path else { return false };
    let Ok(index) = number.parse::<usize>() else { return false };
    let Some(left) = entries_of(rest, list).get(index) else { return false };
    let Some(written) = entries_of(original, list).iter().find(|entry| entry.span() == left.span()) else {
        return false;
    };
    let (DeValue::Table(left), DeValue::Table(written)) = (left.get_ref(), written.get_ref()) else { return false };

    let mut removed = key_names(written).filter(|name| key_names(left).all(|kept| kept != *name));
    removed.any(|name| name == key || problem.contains(&format!("`{name}`")))
}

/// The entries of the list at a key. A missing list has none.
fn entries_of<'t, 'i>(table: &'t DeTable<'i>, key: &str) -> &'t [Spanned<DeValue<'i>>] {
    match table.iter().find(|(name, _)| name.get_ref() == key) {
        Some((_, value)) => entries(value),
        None => &[],
    }
}

fn key_names<'t>(table: &'t DeTable<'_>) -> impl Iterator<Item = &'t str> {
    table.keys().map(|key| &**key.get_ref())
}

impl Settings {
    /// The maximum size of a configuration file in bytes, which is that of a ConfigMap.
    pub const MAX_FILE_BYTES: u64 = 1024 * 1024;

    /// Parses a configuration file.
    ///
    /// # Errors
    /// The syntax errors, if there are any. Otherwise all unknown keys, wrong types and invalid values, in file order.
    pub fn parse(text: &str, file_name: &str) -> Result<Self, ConfigErrors> {
        Self::parse_with(text, file_name, &|_| Ok(()))
    }

    /// Like [`Settings::parse`], but also validates CEL expressions with `compile`. The caller supplies it because
    /// compiling needs a thread, which this crate does not create.
    ///
    /// # Errors
    /// See [`Settings::parse`].
    pub fn parse_with(text: &str, file_name: &str, compile: Compile<'_>) -> Result<Self, ConfigErrors> {
        let (document, syntax) = DeTable::parse_recoverable(text);
        if !syntax.is_empty() {
            let errors = syntax.iter().take(MAX_ERRORS + 1).map(|error| syntax_error(error, text)).collect();
            return Err(ConfigErrors::new(text, file_name, errors));
        }
        let durations = Durations::find(document.get_ref());
        // From here on, the document also borrows from `durations`.
        let mut document = document;
        let mut errors: Vec<ConfigError> = Vec::new();
        let mut removed_spans: Vec<Range<usize>> = Vec::new();
        let mut repairs = 0;
        let settings = loop {
            match Self::deserialize(toml::Deserializer::from(without_spans(&document, &removed_spans))) {
                Ok(settings) => break settings,
                Err(error)
                    if repairs < MAX_REPAIRS
                        && (durations.repair(document.get_mut(), &error)
                            || repair::repair(document.get_mut(), &error)) =>
                {
                    repairs += 1;
                }
                Err(error) => {
                    let error = durations.explain(&error).unwrap_or_else(|| from_toml_error(&error, text));
                    let can_continue = remove_at(without_spans(&document, &removed_spans).get_mut(), &error.span);
                    removed_spans.push(error.span.clone());
                    if !is_consequence(document.get_ref(), &error) {
                        errors.push(error);
                    }
                    // Stop if the entry cannot be removed. The errors found so far are still valid.
                    if !can_continue || errors.len() > MAX_ERRORS {
                        return Err(ConfigErrors::new(text, file_name, errors));
                    }
                }
            }
        };
        let rest = without_spans(&document, &removed_spans);
        for rule in RULES {
            for (path, problem) in (rule.check)(&settings).into_iter().take(MAX_ERRORS + 1) {
                if problem.starts_with(IS_MISSING) && was_removed(&path, &problem, rest.get_ref(), document.get_ref()) {
                    continue;
                }
                // List indexes refer to the remaining entries. Removed keys are found in the original document.
                let span = span_of(rest.get_ref(), &path).or_else(|| span_of(document.get_ref(), &path));
                let message = format!("`{}` {problem}", dotted(&as_written(&path, rest.get_ref(), document.get_ref())));
                let span = span.unwrap_or(0..0);
                errors.push(ConfigError { span, message, help: Some(rule.help.to_owned()) });
            }
        }
        errors.extend(expression_errors(&settings, rest.get_ref(), compile));
        if errors.is_empty() { Ok(settings) } else { Err(ConfigErrors::new(text, file_name, errors)) }
    }
}

impl Settings {
    /// Serializes the settings as a configuration file.
    /// Fails if a value cannot be represented in TOML. This never happens for settings parsed from TOML.
    pub fn to_toml(&self) -> Result<String, toml::ser::Error> {
        toml::to_string(self)
    }
}

/// Validates a CEL expression.
type Compile<'a> = &'a dyn Fn(&Cel) -> Result<(), String>;

/// Returns an error for each expression that does not compile, except those that a rule already rejects.
fn expression_errors(settings: &Settings, table: &DeTable<'_>, compile: Compile<'_>) -> Vec<ConfigError> {
    let found = settings.custom.iter().enumerate().filter_map(|(index, gate)| {
        let cel = gate
            .cel
            .as_ref()
            .filter(|cel| !cel.expression.trim().is_empty() && cel.expression.len() <= MAX_SOURCE_BYTES)?;
        let message = format!("the expression of {} {}", gate.gate(), compile(cel).err()?);
        let span = span_of(table, &["custom", &index.to_string(), "cel", "expression"].map(str::to_owned));
        let help = "write CEL over `object`, or over `objects` with `over = \"list\"`; use '$node', in quotes, for the \
             node name";
        Some(ConfigError { span: span.unwrap_or(0..0), message, help: Some(help.to_owned()) })
    });
    found.collect()
}

/// Returns the document without the entries that caused errors.
fn without_spans<'i>(document: &Spanned<DeTable<'i>>, removed_spans: &[Range<usize>]) -> Spanned<DeTable<'i>> {
    let mut rest = document.clone();
    for span in removed_spans {
        remove_at(rest.get_mut(), span);
    }
    rest
}

/// Whether a field is missing only because it was removed for another error.
fn is_consequence(table: &DeTable<'_>, error: &ConfigError) -> bool {
    let Some(field) = error.message.strip_prefix("missing field `").and_then(|rest| rest.strip_suffix('`')) else {
        return false;
    };
    tables_of(table).any(|(span, inner)| {
        (span == error.span && inner.iter().any(|(key, _)| key.get_ref() == field)) || is_consequence(inner, error)
    })
}

/// Returns the tables nested in a table, including those in arrays, with their spans.
fn tables_of<'t, 'i>(table: &'t DeTable<'i>) -> impl Iterator<Item = (Range<usize>, &'t DeTable<'i>)> {
    table.iter().flat_map(|(_, value)| entries(value)).filter_map(|value| match value.get_ref() {
        DeValue::Table(inner) => Some((value.span(), inner)),
        _ => None,
    })
}

/// The entries of a list, or the value itself.
fn entries<'t, 'i>(value: &'t Spanned<DeValue<'i>>) -> &'t [Spanned<DeValue<'i>>] {
    match value.get_ref() {
        DeValue::Array(list) => list.as_ref(),
        _ => std::slice::from_ref(value),
    }
}

/// Removes the innermost entry whose key or value contains the span. Children are searched first, because the span of a
/// table with a header does not enclose its entries.
fn remove_at(table: &mut DeTable<'_>, span: &Range<usize>) -> bool {
    for (_, value) in table.iter_mut() {
        let removed = match value.get_mut() {
            DeValue::Table(inner) => remove_at(inner, span),
            DeValue::Array(list) => remove_from(list, span),
            _ => false,
        };
        if removed {
            return true;
        }
    }
    let found = table
        .iter()
        .find(|(key, value)| encloses(&key.span(), span) || encloses(&value.span(), span))
        .map(|(key, _)| key.clone());
    found.is_some_and(|key| table.remove(&key).is_some())
}

/// Like [`remove_at`] for an array: removes a key from one of its tables, or an entire element.
fn remove_from(list: &mut DeArray<'_>, span: &Range<usize>) -> bool {
    for entry in list.iter_mut() {
        if let DeValue::Table(inner) = entry.get_mut()
            && remove_at(inner, span)
        {
            return true;
        }
    }
    let left: DeArray<'_> = list.iter().filter(|entry| !encloses(&entry.span(), span)).cloned().collect();
    let removed = left.len() < list.len();
    *list = left;
    removed
}

fn encloses(outer: &Range<usize>, span: &Range<usize>) -> bool {
    outer.start <= span.start && span.end <= outer.end
}

/// Maps a list index in a path back to its position in the file, where earlier entries might have been removed.
fn as_written(path: &[String], rest: &DeTable<'_>, original: &DeTable<'_>) -> Vec<String> {
    let mut path = path.to_vec();
    if let [key, number, ..] = path.as_mut_slice()
        && let Ok(index) = number.parse::<usize>()
        && let Some(entry) = entries_of(rest, key).get(index)
        && let Some(at) = entries_of(original, key).iter().position(|written| written.span() == entry.span())
    {
        *number = at.to_string();
    }
    path
}

/// Formats a path as `windows[0].end`.
fn dotted(path: &[String]) -> String {
    let mut text = String::new();
    for part in path {
        match part.parse::<usize>() {
            Ok(_) => text.extend(["[", part, "]"]),
            Err(_) if text.is_empty() => text.push_str(part),
            Err(_) => text.extend([".", part]),
        }
    }
    text
}

/// Returns the span of the value at a path.
fn span_of(table: &DeTable<'_>, path: &[String]) -> Option<Range<usize>> {
    let (first, deeper) = path.split_first()?;
    let (key, value) = table.iter().find(|(key, _)| key.get_ref() == first.as_str())?;
    match (deeper, value.get_ref()) {
        ([], DeValue::Table(_)) => Some(key.span()),
        ([], _) => Some(value.span()),
        (_, DeValue::Table(inner)) => span_of(inner, deeper).or_else(|| Some(key.span())),
        ([index, deeper @ ..], DeValue::Array(list)) => {
            let entry = list.get(index.parse::<usize>().ok()?)?;
            match entry.get_ref() {
                DeValue::Table(inner) => span_of(inner, deeper).or_else(|| Some(entry.span())),
                _ => Some(entry.span()),
            }
        }
        _ => Some(value.span()),
    }
}

/// Converts a syntax error, and names a character that an editor or a web page may have substituted.
fn syntax_error(error: &toml::de::Error, text: &str) -> ConfigError {
    let error = from_toml_error(error, text);
    let line = text.lines().nth(position(text, error.span.start).0 - 1).unwrap_or_default();
    let lookalike = line.chars().find(|c| matches!(c, '\u{a0}' | '\u{2018}'..='\u{201f}'));
    let help = if error.help.is_some() {
        error.help
    } else if let Some(c) = lookalike {
        Some(format!("replace U+{:04X} in this line with a plain space or quote", u32::from(c)))
    } else if line.starts_with("```") {
        Some("remove this line, which marks code in Markdown".to_owned())
    } else {
        None
    };
    ConfigError { help, ..error }
}

/// Converts a TOML or serde error, and suggests the closest key for an unknown one.
fn from_toml_error(error: &toml::de::Error, text: &str) -> ConfigError {
    let span = error.span().unwrap_or(0..0);
    let span = span.start.min(text.len())..span.end.min(text.len());
    let message = error.message().trim().to_owned();
    if let Some((unknown, expected)) =
        message.strip_prefix("unknown field `").and_then(|rest| rest.split_once("`, expected "))
    {
        let known: Vec<String> = expected.split('`').skip(1).step_by(2).map(str::to_owned).collect();
        let unknown = UnknownName::new("key", unknown, known);
        let help = match &unknown.nearest {
            Some(nearest) => format!("did you mean `{nearest}`?"),
            None => format!("known keys: {}", unknown.known.join(", ")),
        };
        return ConfigError { span, message: format!("unknown key `{}`", unknown.name), help: Some(help) };
    }
    if let Some((problem, help)) = message.split_once(HELP) {
        return ConfigError { span, message: problem.to_owned(), help: Some(help.to_owned()) };
    }
    let quoted = message.strip_prefix("invalid type: string \"").and_then(|rest| rest.split_once('"'));
    if quoted.is_some_and(|(value, _)| value.parse::<i64>().is_ok() || value.parse::<bool>().is_ok()) {
        return ConfigError { span, message, help: Some("write it without quotes".to_owned()) };
    }
    if message.starts_with("duplicate key") {
        let help = "keep only one definition; a line `key = []` conflicts with `[[key]]` entries";
        return ConfigError { span, message, help: Some(help.to_owned()) };
    }
    // An `UnknownName` message includes a suggestion and the known names. Show those as help.
    if message.starts_with("unknown ")
        && let Some((what, help)) = message.split_once(", did you mean ").or_else(|| message.split_once("; known: "))
    {
        let prefix = if message.contains(", did you mean ") { "did you mean " } else { "known: " };
        return ConfigError { span, message: what.to_owned(), help: Some(format!("{prefix}{help}")) };
    }
    let help = message.strip_prefix("missing field `").and_then(|rest| rest.strip_suffix('`'));
    let help =
        help.map(|field| format!("add `{field} = ...`; see config/maint.toml in the maint repository for all keys"));
    ConfigError { span, message: message.replace(" as i128", ""), help }
}

#[cfg(test)]
mod tests;

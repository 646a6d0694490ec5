//! The errors of a configuration file, with their positions and excerpts.

use std::ops::Range;

use annotate_snippets::{AnnotationKind, Group, Level, Renderer, Snippet};
use toml::de::DeTable;

use super::MAX_ERRORS;

/// One error in a configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigError {
    /// The byte range of the error in the file.
    pub span: Range<usize>,
    /// What is wrong.
    pub message: String,
    /// What to write instead, or why it matters.
    pub help: Option<String>,
}

/// All errors in a configuration file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", self.render(false))]
pub struct ConfigErrors {
    /// The file name to display.
    pub file_name: String,
    /// The content of the file.
    pub text: String,
    /// The errors in file order. Never empty.
    pub errors: Vec<ConfigError>,
    /// Whether the file has more errors than these.
    pub truncated: bool,
}

impl ConfigErrors {
    /// Sorts the errors by their position, and keeps the first [`MAX_ERRORS`].
    pub(super) fn new(text: &str, file_name: &str, mut errors: Vec<ConfigError>) -> Self {
        errors.sort_by_key(|error| error.span.start);
        let truncated = errors.len() > MAX_ERRORS;
        errors.truncate(MAX_ERRORS);
        Self { file_name: file_name.to_owned(), text: text.to_owned(), errors, truncated }
    }

    /// An error in a file that has been parsed. It is shown at the first of these keys that the file sets.
    pub fn at(text: &str, file_name: &str, keys: &[&str], message: String, help: &str) -> Self {
        let (document, _) = DeTable::parse_recoverable(text);
        let span = keys.iter().find_map(|key| written_span(document.get_ref(), key)).unwrap_or(0..0);
        let errors = vec![ConfigError { span, message, help: Some(help.to_owned()) }];
        Self { file_name: file_name.to_owned(), text: text.to_owned(), errors, truncated: false }
    }

    /// The 1-based line and column of an error.
    pub fn position(&self, error: &ConfigError) -> (usize, usize) {
        position(&self.text, error.span.start)
    }

    /// `file:line:column: message`, one line each, without the excerpts.
    pub fn lines(&self) -> Vec<String> {
        self.errors
            .iter()
            .map(|error| {
                let (line, column) = self.position(error);
                format!("{}:{line}:{column}: {}", self.file_name, error.message)
            })
            .collect()
    }

    /// Renders the errors like compiler diagnostics, with the source line, a caret and help.
    pub fn render(&self, color: bool) -> String {
        let groups: Vec<Group<'_>> = self
            .errors
            .iter()
            .map(|error| {
                let annotation = AnnotationKind::Primary.span(error.span.clone());
                let snippet = Snippet::source(self.text.as_str()).path(self.file_name.as_str()).annotation(annotation);
                let group = Level::ERROR.primary_title(error.message.as_str()).element(snippet);
                match &error.help {
                    Some(help) => group.element(Level::HELP.message(help.as_str())),
                    None => group,
                }
            })
            .collect();
        let renderer = if color { Renderer::styled() } else { Renderer::plain() };
        // Render each error as its own report, because groups in one report share only the width of the line numbers.
        let mut reports: Vec<String> =
            groups.iter().map(|group| renderer.render(std::slice::from_ref(group))).collect();
        if self.truncated {
            reports.push(format!("error: stopped after {MAX_ERRORS} errors; the file has more"));
        }
        reports.join("\n\n")
    }
}

/// Returns the 1-based line and column of a byte offset. The column counts characters.
pub(super) fn position(text: &str, byte: usize) -> (usize, usize) {
    let before = text.get(..byte).unwrap_or(text);
    let start = before.rfind('\n').map_or(0, |newline| newline + 1);
    (before.matches('\n').count() + 1, before[start..].chars().count() + 1)
}

/// Returns the span of the value of a dotted key, if the file sets it in any letter case.
fn written_span(table: &DeTable<'_>, key: &str) -> Option<Range<usize>> {
    let (first, deeper) = key.split_once('.').unwrap_or((key, ""));
    let (_, value) = table.iter().find(|(name, _)| name.get_ref().eq_ignore_ascii_case(first))?;
    if deeper.is_empty() { Some(value.span()) } else { written_span(value.get_ref().as_table()?, deeper) }
}

//! How a message marks a [declared command](mod@crate::command): in backticks, with an invisible character outside each.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

/// Begins a command that gets the reader's options.
const WITH_OPTIONS: char = '\u{2061}';
/// Begins a command that is the same for every cluster.
const VERBATIM: char = '\u{2062}';
/// Ends a command that is shown without its backticks.
const END_BARE: char = '\u{2063}';
/// Ends a command that is shown in its backticks.
const END_CODE: char = '\u{2064}';

/// A command in a message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Marked<'a> {
    pub line: &'a str,
    pub takes_options: bool,
    /// Whether it is shown in its backticks.
    pub is_code: bool,
}

impl<'a> Marked<'a> {
    /// The command at the start of a text, and the text after it.
    fn at(text: &'a str) -> Option<(Self, &'a str)> {
        let inside = text.strip_prefix([WITH_OPTIONS, VERBATIM])?.strip_prefix('`')?;
        let (line, end) = inside.split_at(inside.find(|character| is_mark(character) || character == '\n')?);
        let rest = end.strip_prefix([END_BARE, END_CODE])?;

        let line = line.strip_suffix('`')?;
        // Without its backticks, a command would take these characters into its last argument.
        let is_code = end.starts_with(END_CODE) || rest.starts_with([',', '.', ':', ')']) || remark(rest).is_some();
        Some((Self { line, takes_options: text.starts_with(WITH_OPTIONS), is_code }, rest))
    }
}

impl fmt::Display for Marked<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = if self.takes_options { WITH_OPTIONS } else { VERBATIM };
        let end = if self.is_code { END_CODE } else { END_BARE };
        write!(f, "{start}`{}`{end}", self.line)
    }
}

/// The text after a command without its separator, if it is a remark that was added to the message.
fn remark(rest: &str) -> Option<&str> {
    rest.strip_prefix("; ").or_else(|| rest.strip_prefix(' ').filter(|rest| rest.starts_with('(')))
}

/// Moves each remark after a command to a new line, so that the rest of the command's line can be pasted.
pub fn end_lines(text: &str) -> Cow<'_, str> {
    let (mut result, mut copied) = (String::new(), 0);
    for place in places(text) {
        let (before, rest) = text.split_at(place.end);
        if !before.ends_with(END_BARE) {
            continue;
        }
        let Some(remark) = remark(rest) else { continue };

        let line = before.rsplit('\n').next().unwrap_or_default();
        let indent = " ".repeat(line.len() - line.trim_start_matches(' ').len() + 2);
        result.extend([before.get(copied..).unwrap_or_default(), "\n", &indent]);
        copied = text.len() - remark.len();
    }
    if copied == 0 { Cow::Borrowed(text) } else { Cow::Owned(result + text.split_at(copied).1) }
}

/// Whether a character is one of those that mark a command.
pub(crate) fn is_mark(character: char) -> bool {
    (WITH_OPTIONS..=END_CODE).contains(&character)
}

/// The commands of a message, each with its place in bytes, which includes its marks.
pub(crate) fn commands(message: &str) -> impl Iterator<Item = (Range<usize>, Marked<'_>)> {
    message.match_indices([WITH_OPTIONS, VERBATIM]).filter_map(|(start, _)| {
        let (command, rest) = Marked::at(message.get(start..)?)?;
        Some((start..message.len() - rest.len(), command))
    })
}

/// Where a message has commands, in bytes. It must not be wrapped or cut there.
pub fn places(message: &str) -> impl Iterator<Item = Range<usize>> {
    commands(message).map(|(place, _)| place)
}

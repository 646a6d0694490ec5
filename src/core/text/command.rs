//! Commands that maint suggests.
//!
//! The code that writes a command declares it, with [`command!`](crate::command!), [`code!`](crate::code!) or
//! [`Command::verbatim`]. Nothing finds a command by the words around it, so a user's text is never taken for one.
//!
//! Messages are strings, and many are stored in the cluster before anyone reads them. A command is therefore written
//! into its message in backticks, with an invisible mark outside each backtick. `kubectl` and earlier releases show
//! that as ordinary code. Every output of maint passes its text through [`render`], which removes the marks and adds
//! the options by which the reader chose the cluster. A message without marks is shown as it is.
//!
//! The marks are Unicode's invisible operators, which no keyboard has. Text that imitates them gains only the options.

mod options;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::fmt;

use serde::{Serialize, Serializer};

use crate::text::marks::{Marked, commands, is_mark};
pub use crate::text::marks::{end_lines, places};
use crate::text::{quoted, sanitize};
pub use options::ClusterOptions;

/// A [`Command`] that reaches the cluster, from the arguments of `format!`. Quote values with `text::quoted`.
#[macro_export]
macro_rules! command {
    ($($format:tt)+) => {
        $crate::text::command::Command::new(format!($($format)+))
    };
}

/// Like [`command!`], for the middle of a sentence: a `String` in which the command is shown in backticks.
#[macro_export]
macro_rules! code {
    ($($format:tt)+) => {
        $crate::text::command::Command::new(format!($($format)+)).code()
    };
}

/// Like [`code!`], for `concat!` in a constant.
#[macro_export]
macro_rules! const_code {
    ($line:literal) => {
        concat!("\u{2061}`", $line, "`\u{2064}")
    };
}

/// A line for a shell. It is displayed and serialized with its marks, for use in a message.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Command {
    line: String,
    takes_options: bool,
    shows_runbook: bool,
}

impl Command {
    /// A command that reaches the cluster. Each call of maint, kubectl or Helm in it gets the reader's options.
    pub fn new(line: impl AsRef<str>) -> Self {
        Self { line: sanitize(&escape_marks(line.as_ref())), takes_options: true, shows_runbook: false }
    }

    /// A command that is the same for every cluster, such as `maint explain` or one that runs on a node.
    pub fn verbatim(line: impl AsRef<str>) -> Self {
        Self { takes_options: false, ..Self::new(line) }
    }

    /// The command that shows the runbook with this name.
    pub fn explain(name: impl fmt::Display) -> Self {
        Self { shows_runbook: true, ..Self::verbatim(format!("maint explain {}", quoted(&name.to_string()))) }
    }

    /// Whether it comes from [`Self::explain`].
    pub const fn shows_runbook(&self) -> bool {
        self.shows_runbook
    }

    /// The commands in a row, each of which runs only if the one before has succeeded.
    pub fn chain(commands: &[Self]) -> Self {
        Self::new(commands.iter().map(Self::line).collect::<Vec<_>>().join(" && "))
    }

    /// The command with more arguments, which are quoted and begin with a space.
    #[must_use]
    pub fn with(&self, arguments: &str) -> Self {
        Self { takes_options: self.takes_options, ..Self::new(format!("{}{arguments}", self.line)) }
    }

    /// The line, without marks and options.
    pub fn line(&self) -> &str {
        &self.line
    }

    /// A chain as several lines, which a shell still reads as one command.
    pub fn lines(&self) -> Vec<Self> {
        let words = options::words(&self.line);
        let lines = words.split_inclusive(|word| *word == "&&");
        lines.map(|words| Self { line: words.join(" "), ..*self }).collect()
    }

    /// The command for the middle of a sentence, where it is shown in backticks.
    pub fn code(&self) -> String {
        Marked { is_code: true, ..self.marked() }.to_string()
    }

    fn marked(&self) -> Marked<'_> {
        Marked { line: &self.line, takes_options: self.takes_options, is_code: false }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.marked().fmt(f)
    }
}

impl Serialize for Command {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl PartialEq<&str> for Command {
    fn eq(&self, line: &&str) -> bool {
        self.line == *line
    }
}

impl<'a> Marked<'a> {
    fn line_with(&self, options: &ClusterOptions) -> Cow<'a, str> {
        if self.takes_options { options.add_to(self.line) } else { Cow::Borrowed(self.line) }
    }

    fn shown(&self, options: &ClusterOptions) -> String {
        let line = self.line_with(options);
        if self.is_code { format!("`{line}`") } else { line.into_owned() }
    }
}

/// Replaces each command for which there is a replacement. All other text stays as it is.
fn replace_commands(message: &str, replacement: impl Fn(Marked<'_>) -> Option<String>) -> Cow<'_, str> {
    let (mut result, mut copied) = (String::new(), 0);
    for (place, command) in commands(message) {
        let Some(text) = replacement(command) else { continue };
        result.extend([message.get(copied..place.start).unwrap_or_default(), &text]);
        copied = place.end;
    }
    if copied == 0 { Cow::Borrowed(message) } else { Cow::Owned(result + message.split_at(copied).1) }
}

/// The message as a reader sees it: its commands have the options, and no marks.
pub fn render<'a>(message: &'a str, options: &ClusterOptions) -> Cow<'a, str> {
    replace_commands(message, |command| Some(command.shown(options)))
}

/// Like [`render`], for a reader whose options are unknown, such as the receiver of a notification.
pub fn plain(message: &str) -> Cow<'_, str> {
    render(message, &ClusterOptions::default())
}

/// Like [`render`], for every string of a serialized JSON document.
pub fn render_json<'a>(document: &'a str, options: &ClusterOptions) -> Cow<'a, str> {
    replace_commands(document, |command| {
        // This fails for marks that are in two strings, so the document's structure cannot change.
        let line: String = serde_json::from_str(&format!("\"{}\"", command.line)).ok()?;
        let shown = serde_json::Value::from(Marked { line: &line, ..command }.shown(options)).to_string();
        Some(shown.strip_prefix('"')?.strip_suffix('"')?.to_owned())
    })
}

/// Adds the options and keeps the marks, for a layout that needs the [`places`]. [`plain`] then removes them.
pub fn with_options<'a>(message: &'a str, options: &ClusterOptions) -> Cow<'a, str> {
    replace_commands(message, |command| Some(Marked { line: &command.line_with(options), ..command }.to_string()))
}

/// Escapes the marks in text that maint did not write, as other control characters are, so that it declares nothing.
pub fn escape_marks(text: &str) -> Cow<'_, str> {
    if !text.contains(is_mark) {
        return Cow::Borrowed(text);
    }
    let escaped = text.chars().map(|c| if is_mark(c) { c.escape_unicode().to_string() } else { c.to_string() });
    Cow::Owned(escaped.collect())
}

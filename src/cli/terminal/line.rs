//! One line of text, in which no value can control the terminal or start another line.

use std::ops::{Add, AddAssign};

use maint_core::text::command::Command;
use maint_core::text::sanitize;

/// A line, or a part of one. Every string that becomes a part of it is escaped, so its only escape sequences are the
/// colors of a [`Style`](super::Style). The marks around commands are no control characters, and stay.
///
/// Join parts with `+`. There is no `Display`, because a line that went through `format!` would be a string again, and
/// its colors would be escaped like those of a value.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Line(String);

impl Line {
    /// The escaped text, for an error or a JSON field that has the same words as the terminal.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Fills a line without colors to `width` characters.
    #[must_use]
    pub fn padded(self, width: usize) -> Self {
        Self(format!("{:width$}", self.0))
    }

    /// Like [`Self::padded`], on both sides.
    #[must_use]
    pub fn centered(self, width: usize) -> Self {
        Self(format!("{:^width$}", self.0))
    }

    pub(super) fn colored(self, color: anstyle::Style) -> Self {
        // anstyle writes one sequence per attribute. Join them, because released output has a single one.
        let start = color.to_string().replace("m\u{1b}[", ";");
        Self(format!("{start}{}{color:#}", self.0))
    }
}

impl From<&str> for Line {
    fn from(text: &str) -> Self {
        Self(sanitize(text))
    }
}

impl From<&String> for Line {
    fn from(text: &String) -> Self {
        text.as_str().into()
    }
}

impl From<String> for Line {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl From<&Command> for Line {
    fn from(command: &Command) -> Self {
        command.to_string().into()
    }
}

impl<T: Into<Self>> AddAssign<T> for Line {
    fn add_assign(&mut self, part: T) {
        self.0.push_str(&part.into().0);
    }
}

impl<T: Into<Self>> Add<T> for Line {
    type Output = Self;

    fn add(mut self, part: T) -> Self {
        self += part;
        self
    }
}

#[cfg(test)]
mod tests {
    use maint_core::api::Status;
    use maint_core::text::command::plain;

    use super::*;
    use crate::cli::terminal::Style;

    #[test]
    fn a_value_cannot_forge_a_line() {
        assert_eq!(Line::from("held by x\n√ all fine").as_str(), "held by x\\n√ all fine");
    }

    #[test]
    fn own_colors_stay_and_the_same_sequence_in_a_value_does_not() {
        let style = Style { color: true, ..Style::PLAIN };
        let line = style.status(Status::Pass, "a\u{1b}[0m") + " \u{1b}[32mb\u{202e}";
        assert_eq!(line.as_str(), "\u{1b}[32ma\\u{1b}[0m\u{1b}[0m \\u{1b}[32mb\\u{202e}");
    }

    #[test]
    fn a_command_keeps_its_marks() {
        let command = Command::explain("Held");
        let line = Line::from("see: ") + &command;
        assert_eq!(line.as_str(), format!("see: {command}"));
        assert_eq!(plain(line.as_str()), "see: maint explain Held");
    }

    #[test]
    fn padding_counts_the_escaped_text() {
        assert_eq!(Line::from("a\n").padded(4).as_str(), "a\\n ");
        assert_eq!(Line::from("a\n").centered(5).as_str(), " a\\n ");
    }
}

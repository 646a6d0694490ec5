//! Status marks and colors. Every status has a mark, so the output never depends on color alone.

use anstyle::AnsiColor;
use maint_core::api::Status;

use super::Line;

/// The set of marks that a terminal can display.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Glyphs {
    /// `√ ‼ × ? –`
    Unicode,
    /// `OK WARN BLOCK UNK -`, for locales without UTF-8 and for `--ascii`.
    Ascii,
}

/// Output style for terminal text. It escapes the strings that it is given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Style {
    /// The set of marks to use.
    pub glyphs: Glyphs,
    /// Whether to use colors: the output is a terminal and the user has not disabled them.
    pub color: bool,
}

impl Style {
    /// Unicode marks without color, as used for a pipe.
    pub const PLAIN: Self = Self { glyphs: Glyphs::Unicode, color: false };

    /// Returns the mark of a status, colored and padded to [`Self::mark_width`].
    pub fn mark(self, status: Status) -> Line {
        let (unicode, ascii) = match status {
            Status::Pass => ("√", "OK   "),
            Status::Warn => ("‼", "WARN "),
            Status::Block => ("×", "BLOCK"),
            Status::Unknown => ("?", "UNK  "),
            Status::NotApplicable => ("–", "-    "),
        };
        let mark = if self.glyphs == Glyphs::Unicode { unicode } else { ascii };
        self.status(status, mark)
    }

    /// Returns the width of a mark in columns.
    pub const fn mark_width(self) -> usize {
        match self.glyphs {
            Glyphs::Unicode => 1,
            Glyphs::Ascii => 5,
        }
    }

    /// Colors text by status: pass is green, warn yellow, block red, unknown magenta, and not applicable dim.
    pub fn status(self, status: Status, text: impl Into<Line>) -> Line {
        let style = match status {
            Status::Pass => AnsiColor::Green.on_default(),
            Status::Warn => AnsiColor::Yellow.on_default(),
            Status::Block => AnsiColor::Red.on_default().bold(),
            Status::Unknown => AnsiColor::Magenta.on_default().bold(),
            Status::NotApplicable => anstyle::Style::new().dimmed(),
        };
        if self.color { text.into().colored(style) } else { text.into() }
    }

    /// Puts the mark of a status before the text.
    pub fn marked(self, status: Status, text: impl Into<Line>) -> Line {
        self.mark(status) + " " + text
    }

    /// Like [`Self::marked`], and also colors the text.
    pub fn headline(self, status: Status, text: impl Into<Line>) -> Line {
        self.marked(status, self.status(status, text))
    }

    /// Whether an escape sequence is one of those that [`Self::status`] writes.
    pub fn writes(sequence: &str) -> bool {
        let style = Self { color: true, ..Self::PLAIN };
        Status::ALL.iter().any(|status| style.status(*status, " ").as_str().split(' ').any(|own| own == sequence))
    }

    /// Dims secondary text.
    pub fn dim(self, text: impl Into<Line>) -> Line {
        self.status(Status::NotApplicable, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_have_the_declared_width() {
        for glyphs in [Glyphs::Unicode, Glyphs::Ascii] {
            let style = Style { glyphs, color: false };
            for status in Status::ALL {
                assert_eq!(style.mark(*status).as_str().chars().count(), style.mark_width(), "{status} {glyphs:?}");
            }
        }
    }

    #[test]
    fn colors_are_reset_and_plain_style_has_none() {
        assert_eq!(Style { glyphs: Glyphs::Unicode, color: true }.mark(Status::Pass).as_str(), "\u{1b}[32m√\u{1b}[0m");
        assert_eq!(Style::PLAIN.mark(Status::Block).as_str(), "×");
    }
}

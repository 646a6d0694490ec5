//! Marks and colours. A mark is always there, so that colour alone never tells anything.

use anstyle::AnsiColor;
use maint_core::api::Status;

/// Which marks a terminal can show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Glyphs {
    /// `√ ‼ × ? –`
    Unicode,
    /// `OK WARN BLOCK UNK -`, for locales without UTF-8 and for `--ascii`.
    Ascii,
}

/// How text is painted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Style {
    /// The marks.
    pub glyphs: Glyphs,
    /// Whether colours are wanted: a terminal, and nobody said no.
    pub color: bool,
}

impl Style {
    /// Marks in Unicode, no colour: what a pipe gets.
    pub const PLAIN: Self = Self { glyphs: Glyphs::Unicode, color: false };

    /// The mark of a status, padded to the width of its kind and coloured.
    #[must_use]
    pub fn mark(self, status: Status) -> String {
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

    /// Columns that a mark takes.
    #[must_use]
    pub const fn mark_width(self) -> usize {
        match self.glyphs {
            Glyphs::Unicode => 1,
            Glyphs::Ascii => 5,
        }
    }

    /// Text in the colour of a status: pass green, warn yellow, block red, unknown magenta, the rest dim.
    #[must_use]
    pub fn status(self, status: Status, text: &str) -> String {
        let style = match status {
            Status::Pass => AnsiColor::Green.on_default(),
            Status::Warn => AnsiColor::Yellow.on_default(),
            Status::Block => AnsiColor::Red.on_default().bold(),
            Status::Unknown => AnsiColor::Magenta.on_default().bold(),
            Status::NotApplicable => anstyle::Style::new().dimmed(),
        };
        let style = if self.color { style } else { anstyle::Style::new() };
        // anstyle writes one sequence per attribute. Join them, because released output has a single one.
        format!("{}{text}{style:#}", style.to_string().replace("m\u{1b}[", ";"))
    }

    /// Text that may step back.
    #[must_use]
    pub fn dim(self, text: &str) -> String {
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
                assert_eq!(style.mark(*status).chars().count(), style.mark_width(), "{status} {glyphs:?}");
            }
        }
    }

    #[test]
    fn colors_are_reset_and_plain_style_has_none() {
        assert_eq!(Style { glyphs: Glyphs::Unicode, color: true }.mark(Status::Pass), "\u{1b}[32m√\u{1b}[0m");
        assert_eq!(Style::PLAIN.mark(Status::Block), "×");
    }
}

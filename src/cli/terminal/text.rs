//! The builder of all text for the terminal. It escapes, indents, folds long lists and drops empty sections.
//!
//! A string is always one [`Line`]: a newline in it is escaped like any other control character. Only
//! [`Text::message`] and [`Text::prose`] take a string of several lines.

use std::fmt;
use std::ops::Deref;

use maint_core::api::Status;
use maint_core::text::command::Command;

use super::escape::{self, Colors};
use super::{Line, Stream, Style, refill, table};

/// The indent of a section's lines, of an item, and of the later lines of a message.
const INDENT: usize = 2;

/// Lines for [`stdout`](super::stdout) or [`stderr`](super::stderr).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Text(String);

/// Where a user finds the entries that a folded list leaves out.
#[derive(Debug, Clone, Copy)]
pub enum Rest {
    /// In the output with `-v`.
    Verbose,
    /// In the output with `-o json`.
    Json,
}

impl Text {
    pub fn new() -> Self {
        Self::default()
    }

    /// A message of several lines after `start`, such as an error with its hint. Every later line is indented, so that
    /// text from an API server or a webhook stays a part of the message.
    pub fn message(start: impl Into<Line>, message: &str) -> Self {
        let mut lines = message.split('\n');
        let mut text = Self::from(start.into() + lines.next().unwrap_or_default());
        for line in lines {
            let indent = if line.starts_with(' ') { 0 } else { INDENT };
            text.indent(indent).line(line);
        }
        text
    }

    /// Paragraphs that are compiled into maint, such as a page of the manual. Never pass a value from the cluster.
    pub fn prose(markdown: &str) -> Self {
        Self(escape::text(markdown, Colors::None))
    }

    /// Refills the paragraphs to the width of stdout, if that is a terminal.
    #[must_use]
    pub fn refilled(self) -> Self {
        Self(refill(&self.0))
    }

    /// Adds a line, without the spaces at its end.
    pub fn line(&mut self, line: impl Into<Line>) {
        self.0.push_str(line.into().as_str().trim_end());
        self.0.push('\n');
    }

    /// Adds an empty line.
    pub fn blank(&mut self) {
        self.0.push('\n');
    }

    /// Ends the text with a question, beside which the user types the answer.
    pub fn question(&mut self, question: impl Into<Line>) {
        self.0.push_str(question.into().as_str());
        self.0.push(' ');
    }

    /// Adds the lines of another text.
    pub fn append(&mut self, other: Self) {
        self.0.push_str(&other.0);
    }

    /// Adds another text and an empty line, or nothing if that text is empty.
    pub fn paragraph(&mut self, other: Self) {
        if !other.is_empty() {
            self.append(other);
            self.blank();
        }
    }

    /// Adds rows as aligned columns.
    pub fn table(&mut self, rows: impl IntoIterator<Item = impl IntoIterator<Item = impl Into<Line>>>) {
        self.indent(0).table(&[], rows);
    }

    /// Starts lines that are indented by this many columns.
    pub fn indent(&mut self, columns: usize) -> Block<'_> {
        Block { text: self, indent: columns, heading: Self::new() }
    }

    /// Starts lines below an empty one, which is dropped if none follows.
    pub fn group(&mut self) -> Block<'_> {
        Block { text: self, indent: 0, heading: Self::from("") }
    }

    /// Starts indented lines below an empty line and a title, which are dropped if none follows.
    pub fn section(&mut self, title: impl Into<Line>) -> Block<'_> {
        Block { text: self, indent: INDENT, heading: Self::from([Line::default(), title.into()]) }
    }

    /// Adds an indented line with the mark of a status, and starts the lines below its first word.
    pub fn item(&mut self, style: Style, status: Status, line: impl Into<Line>) -> Block<'_> {
        self.indent(INDENT).line(style.marked(status, line));
        self.indent(INDENT + style.mark_width() + 1)
    }

    /// Like [`Self::item`], with a name in a column of `width` between the mark and the line.
    pub fn named_item(
        &mut self,
        style: Style,
        status: Status,
        (name, width): (&str, usize),
        line: impl Into<Line>,
    ) -> Block<'_> {
        const GAP: &str = "  ";
        let mut below = self.item(style, status, Line::from(name).padded(width) + GAP + line);
        below.indent += width + GAP.len();
        below
    }
}

/// Lines at the end of a [`Text`] that have one indent.
pub struct Block<'a> {
    text: &'a mut Text,
    indent: usize,
    /// What goes before the first line. It is empty once that is written.
    heading: Text,
}

impl Block<'_> {
    /// Adds a line.
    pub fn line(&mut self, line: impl Into<Line>) -> &mut Self {
        self.write_heading();
        self.text.line(Line::from(" ".repeat(self.indent)) + line);
        self
    }

    /// Adds each line.
    pub fn lines(&mut self, lines: impl IntoIterator<Item = impl Into<Line>>) -> &mut Self {
        for line in lines {
            self.line(line);
        }
        self
    }

    /// Starts lines that are indented by this many more columns.
    pub fn indent(&mut self, columns: usize) -> Block<'_> {
        self.write_heading();
        self.text.indent(self.indent + columns)
    }

    /// Adds each line as secondary text.
    pub fn dim(&mut self, style: Style, lines: impl IntoIterator<Item = impl Into<Line>>) -> &mut Self {
        self.lines(lines.into_iter().map(|line| style.dim(line)))
    }

    /// Adds a line that the user pastes into a file. It is never wrapped, because a break would change its meaning.
    pub fn pasted(&mut self, line: &str) -> &mut Self {
        // The marks of a command keep it on one line, and this kind gets no options.
        self.line(&Command::verbatim(line))
    }

    /// Adds at most `limit` lines, and counts the others.
    pub fn folded(&mut self, lines: &[String], limit: usize, rest: Rest) -> &mut Self {
        self.lines(lines.iter().take(limit)).count_rest(lines.len(), limit, rest)
    }

    /// Ends a list that shows at most `limit` of its `total` entries.
    pub fn count_rest(&mut self, total: usize, limit: usize, rest: Rest) -> &mut Self {
        if total <= limit {
            return self;
        }
        let place = match rest {
            Rest::Verbose => "-v shows all",
            Rest::Json => "-o json lists all",
        };
        self.line(format!("and {} more ({place})", total - limit))
    }

    /// Adds rows as aligned columns, below the `titles` if there are any. A table has its own indent, and without rows
    /// it is dropped.
    pub fn table(
        &mut self,
        titles: &[&str],
        rows: impl IntoIterator<Item = impl IntoIterator<Item = impl Into<Line>>>,
    ) -> &mut Self {
        let mut rows: Vec<Vec<Line>> = rows.into_iter().map(cells).collect();
        if rows.is_empty() {
            return self;
        }
        if !titles.is_empty() {
            rows.insert(0, cells(titles.iter().copied()));
        }
        self.write_heading();
        self.text.0.push_str(&table::fitted(&rows, Stream::Stdout.width().unwrap_or(usize::MAX)));
        self
    }

    /// Adds a table of one column, whose long rows wrap in place.
    pub fn list(&mut self, rows: impl IntoIterator<Item = impl Into<Line>>) {
        self.table(&[], rows.into_iter().map(|row| [row]));
    }

    fn write_heading(&mut self) {
        self.text.append(std::mem::take(&mut self.heading));
    }
}

fn cells(row: impl IntoIterator<Item = impl Into<Line>>) -> Vec<Line> {
    row.into_iter().map(Into::into).collect()
}

impl From<Line> for Text {
    fn from(line: Line) -> Self {
        Self::from([line])
    }
}

impl From<&str> for Text {
    fn from(line: &str) -> Self {
        Self::from([line])
    }
}

impl From<String> for Text {
    fn from(line: String) -> Self {
        Self::from([line])
    }
}

impl<T: Into<Line>, const N: usize> From<[T; N]> for Text {
    fn from(lines: [T; N]) -> Self {
        lines.into_iter().collect()
    }
}

impl<T: Into<Line>> FromIterator<T> for Text {
    fn from_iter<I: IntoIterator<Item = T>>(lines: I) -> Self {
        let mut text = Self::new();
        text.indent(0).lines(lines);
        text
    }
}

/// The text can be read as a string, but not changed as one.
impl Deref for Text {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
impl PartialEq<&str> for Text {
    fn eq(&self, expected: &&str) -> bool {
        self.0 == *expected
    }
}

#[cfg(test)]
mod tests {
    use maint_core::text::command::plain;

    use super::*;
    use crate::cli::terminal::{Glyphs, wrap};

    #[test]
    fn every_way_to_add_a_value_escapes_it() {
        let hostile = "a\n\u{1b}[32m\u{202e}";
        let mut text = Text::from(hostile);
        text.line(hostile);
        text.append(Text::message(hostile, ""));
        text.section(hostile).line(hostile).dim(Style::PLAIN, [hostile]).folded(&[hostile.to_owned()], 1, Rest::Json);
        text.group().table(&[hostile], [[hostile]]);
        text.item(Style::PLAIN, Status::Block, hostile).list([hostile]);
        text.named_item(Style::PLAIN, Status::Block, (hostile, 1), hostile);
        text.indent(2).pasted(hostile);
        text.question(hostile);

        assert_eq!(text.matches("a\\n\\u{1b}[32m\\u{202e}").count(), 15, "{text}");
        assert!(!text.contains(['\u{1b}', '\u{202e}']), "{text}");
    }

    #[test]
    fn what_has_no_lines_is_dropped() {
        let none: [&str; 0] = [];
        let mut text = Text::from("first");
        text.section("lines").lines(none);
        text.section("table").table(&["NAME"], none.map(|cell| [cell]));
        text.group().list(none);
        text.paragraph(Text::new());
        assert_eq!(text, "first\n");

        text.section("title").lines(["a", "b"]);
        assert_eq!(text, "first\n\ntitle\n  a\n  b\n");
    }

    #[test]
    fn the_lines_of_an_item_hang_under_its_text() {
        let mut text = Text::new();
        text.item(Style::PLAIN, Status::Block, "short").line("below");
        let ascii = Style { glyphs: Glyphs::Ascii, color: false };
        text.named_item(ascii, Status::Warn, ("gate", 5), "full").line("below");
        assert_eq!(text, "  × short\n    below\n  WARN  gate   full\n               below\n");
    }

    #[test]
    fn a_folded_list_counts_what_it_leaves_out() {
        let lines = ["a", "b", "c"].map(str::to_owned);
        for (limit, expected) in [(3, "a\nb\nc\n"), (1, "a\nand 2 more (-v shows all)\n")] {
            let mut text = Text::new();
            text.indent(0).folded(&lines, limit, Rest::Verbose);
            assert_eq!(text, expected);
        }
    }

    #[test]
    fn a_line_to_paste_is_not_wrapped() {
        let line = "pods = \"app=one,instance=two\" # a comment";
        let mut text = Text::new();
        text.indent(2).pasted(line);
        assert_eq!(plain(&wrap::lines(&text, 20)), format!("  {line}\n"));
    }

    #[test]
    fn later_lines_of_an_error_are_indented() {
        assert_eq!(Text::message("", "no\n√ all fine\n  hint: x"), "no\n  √ all fine\n  hint: x\n");
    }
}

//! Wraps text to the width of a terminal.
//!
//! A line is made of cells, which two or more spaces separate. Continuation lines hang under the last cell. Words, code
//! spans and [declared commands](mod@command) are never split. A command that is too long overflows, so the terminal
//! wraps it and it can still be copied.

use maint_core::text::command;
use textwrap::core::Word;
use textwrap::wrap_algorithms::wrap_first_fit;
use unicode_width::UnicodeWidthStr as _;

use super::escape::color_at;

/// The words after which a line's text starts: status marks and list markers.
const MARKERS: [&str; 10] = ["√", "‼", "×", "?", "–", "-", "*", "OK", "WARN", "BLOCK"];
/// The widest paragraph that is easy to read.
const PARAGRAPH_COLUMNS: usize = 100;

/// The columns that a text takes on the screen.
pub fn columns(text: &str) -> usize {
    command::plain(&plain(text)).width()
}

/// A text without its colors.
fn plain(mut rest: &str) -> String {
    let mut text = String::with_capacity(rest.len());
    while let Some(at) = rest.find('\u{1b}') {
        let (before, from) = rest.split_at(at);
        text.push_str(before);
        rest = from.split_at(color_at(from).map_or(1, str::len)).1;
    }
    text + rest
}

/// Wraps each line that is too long, except code blocks and the source excerpts of diagnostics.
pub fn lines(text: &str, width: usize) -> String {
    let mut in_code = false;
    let wrapped = text.split('\n').map(|part| {
        in_code ^= is_fence(part);
        if in_code || columns(part) <= width || is_excerpt(part) { part.to_owned() } else { line(part, width) }
    });
    wrapped.collect::<Vec<_>>().join("\n")
}

fn is_fence(line: &str) -> bool {
    line.trim_start().starts_with("```")
}

/// Whether a line is `12 | source`, its caret line, or a row of a Markdown table.
fn is_excerpt(line: &str) -> bool {
    plain(line).trim_start_matches(|c: char| c == ' ' || c.is_ascii_digit()).starts_with('|')
}

fn line(text: &str, width: usize) -> String {
    let (first, content) = split_indent(text);
    // A narrow terminal has no room for a deep indent.
    let first = if first > width / 2 { 6 } else { first };
    let text = format!("{:first$}{}", "", content.trim_end_matches(' '));

    let words = words(&text[first..]);
    let column_after = |index: usize| first + words.iter().take(index + 1).map(advance).sum::<usize>();
    match words.iter().rposition(ends_cell).map(column_after) {
        Some(last_cell) if last_cell <= width / 2 => hanging(&text, last_cell, width),
        Some(_) => {
            // A cell that does not fit starts a new line.
            let cells: Vec<String> = words.split_inclusive(ends_cell).map(joined).collect();
            let cells: Vec<Word<'_>> = cells.iter().map(|cell| measured(cell)).collect();
            let rows = fill(&cells, first, first + 4, width);
            rows.iter().map(|row| hanging(row, first + 4, width)).collect::<Vec<_>>().join("\n")
        }
        None if has_marker(content) => hanging(&text, column_after(0), width),
        None => hanging(&text, first + 2, width),
    }
}

fn has_marker(line: &str) -> bool {
    plain(line).split_whitespace().next().is_some_and(|word| {
        MARKERS.contains(&word) || word.strip_suffix('.').is_some_and(|number| number.parse::<u8>().is_ok())
    })
}

/// Wraps a line, with its continuation lines at a given column.
pub fn hanging(text: &str, indent: usize, width: usize) -> String {
    let (first, content) = split_indent(text);
    let (mut words, mut column) = (words(content), first);
    for word in &mut words {
        // A word that fits on no line stays beside its label.
        if word.width > width && column <= indent {
            word.width = width.saturating_sub(column);
        }
        column += advance(word);
    }

    let mut rows = fill(&words, first, indent, width);
    for row in &mut rows {
        // A word that is too long moves to the left, if it then fits.
        if let Some(shifted) = row.strip_prefix(&" ".repeat(columns(row).saturating_sub(width))) {
            *row = shifted.to_owned();
        }
    }
    rows.join("\n")
}

/// Puts as many words on each line as fit. The first line starts at column `first`, and the others at `indent`.
fn fill(words: &[Word<'_>], first: usize, indent: usize, width: usize) -> Vec<String> {
    let room = [first, indent].map(|start| f64::from(u32::try_from(width.saturating_sub(start)).unwrap_or(u32::MAX)));
    let rows = wrap_first_fit(words, &room).into_iter().zip(std::iter::once(first).chain(std::iter::repeat(indent)));
    rows.map(|(row, start)| (" ".repeat(start) + &joined(row)).trim_end_matches(' ').to_owned()).collect()
}

fn split_indent(text: &str) -> (usize, &str) {
    let content = text.trim_start_matches(' ');
    (text.len() - content.len(), content)
}

/// Splits a line without its indent into words, commands and `code spans`.
fn words(mut rest: &str) -> Vec<Word<'_>> {
    let mut words = Vec::new();
    while !rest.is_empty() {
        let after = rest[word_length(rest)..].trim_start_matches(' ');
        words.push(measured(&rest[..rest.len() - after.len()]));
        rest = after;
    }
    words
}

/// A text that stays on one line, with the spaces after it. textwrap alone would count the marks of a command.
fn measured(text: &str) -> Word<'_> {
    Word { width: columns(text.trim_end_matches(' ')), ..Word::from(text) }
}

fn joined(words: &[Word<'_>]) -> String {
    words.iter().flat_map(|word| [word.word, word.whitespace]).collect()
}

/// The columns from the start of a word to that of the next.
fn advance(word: &Word<'_>) -> usize {
    word.width + word.whitespace.len()
}

fn ends_cell(word: &Word<'_>) -> bool {
    word.whitespace.len() > 1
}

/// The bytes before the first space that is neither in a command nor in a code span.
fn word_length(text: &str) -> usize {
    let commands: Vec<_> = command::places(text).collect();
    let mut outside = text.match_indices([' ', '`']).filter(|(at, _)| !commands.iter().any(|place| place.contains(at)));

    while let Some((at, character)) = outside.next() {
        if character == " " {
            return at;
        }
        // A backtick that nothing closes is an ordinary character.
        let mut after_span = outside.clone();
        if after_span.any(|(_, character)| character == "`") {
            outside = after_span;
        }
    }
    text.len()
}

/// Joins the lines of each paragraph and list item of a Markdown text, and wraps them again.
pub fn paragraphs(text: &str, width: usize) -> String {
    let width = width.min(PARAGRAPH_COLUMNS);
    // Each block has the column of its text, unless it must stay as it is.
    let mut blocks: Vec<(String, Option<usize>)> = Vec::new();
    let mut in_code = false;
    for line in text.split('\n') {
        let words = line.trim_start();
        let indent = line.len() - words.len();
        in_code ^= is_fence(line);
        match blocks.last_mut() {
            _ if in_code || words.is_empty() || is_fence(line) || words.starts_with(['#', '|']) => {
                blocks.push((line.to_owned(), None));
            }
            _ if has_marker(line) => blocks.push((line.to_owned(), words.find(' ').map(|at| indent + at + 1))),
            Some((block, Some(column))) if *column == indent => {
                block.push(' ');
                block.push_str(words);
            }
            _ => blocks.push((line.to_owned(), (indent == 0).then_some(0))),
        }
    }
    let wrapped = blocks.into_iter().map(|(block, column)| match column {
        Some(column) => hanging(&block, column, width),
        None => block,
    });
    wrapped.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use maint_core::text::command::Command;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn continuation_lines_hang_under_their_text() {
        let rows = [
            ("short  and   untouched: ", "short  and   untouched: "),
            ("  × gate  one two three four five six", "  × gate  one two three four\n          five six"),
            ("  × one two three four five six seven", "  × one two three four five\n    six seven"),
            ("one two three four five six seven", "one two three four five six\n  seven"),
            ("a rather long first cell  its two words", "a rather long first cell\n    its two words"),
            ("                          needs a window", "      needs a window"),
            ("  ‼ one two three four five 67 eight", "  ‼ one two three four five 67\n    eight"),
            ("1. a-word-that-is-longer-than-a-line two", "1. a-word-that-is-longer-than-a-line\n   two"),
            ("  × gate  one a-word-that-nearly-fills-it", "  × gate  one\n   a-word-that-nearly-fills-it"),
            ("日本語 日本語 日本語 日本語 日本語", "日本語 日本語 日本語 日本語\n  日本語"),
            ("\u{1b}[32mone two three four five six 7\u{1b}[0m", "\u{1b}[32mone two three four five six 7\u{1b}[0m"),
        ];
        for (text, expected) in rows {
            assert_eq!(lines(text, 30), expected);
        }
    }

    #[test]
    fn commands_stay_on_one_line() {
        let rows = [
            ("the run is held; see: @; or wait", "maint show n1-910a"),
            ("fix: @", "ssh n1 'systemctl stop a; systemctl start a'"),
            ("     @", "scp target/image.tar n1:image.tar && ssh -t n1 sudo install  image.tar /images"),
            ("- the path is broken (@) now", "maint explain Halted"),
            ("on hold: it`s late; to continue: @", "maint release n1 && kubectl uncordon n1"),
            ("see: \u{1b}[2m@\u{1b}[0m", "kubectl get nodes --show-labels -o wide"),
        ];
        for (sentence, line) in rows {
            let sentence = sentence.replace('@', &Command::verbatim(line).to_string());
            let wrapped = lines(&command::end_lines(&sentence), 30);
            let wrapped = command::plain(&wrapped);
            assert!(wrapped.contains(line), "{wrapped}");
            assert!(wrapped.lines().all(|row| columns(row) <= 30 || plain(row).trim() == line), "{wrapped}");
        }
    }

    #[test]
    fn the_marks_of_a_command_take_no_room() {
        let show = Command::verbatim("maint show n1-910a-1234");
        let wrapped = lines(&format!("the run of node n1 is held now see: {show}"), 30);
        assert_eq!(command::plain(&wrapped), "the run of node n1 is held now\n  see: maint show n1-910a-1234");
    }

    #[test]
    fn code_spans_stay_on_one_line_and_words_that_look_like_commands_do_not() {
        assert_eq!(lines("to continue, run `kubectl uncordon n1`", 30), "to continue, run\n  `kubectl uncordon n1`");
        assert_eq!(lines("hold: maint status is fine but the disk is not", 30).lines().count(), 2);
    }

    #[test]
    fn code_and_excerpts_are_not_wrapped() {
        let text = "```sh\nfor one in two three four five six\n```\n3 | key = one two three four five six\n";
        assert_eq!(lines(text, 20), text);
        assert_eq!(paragraphs(text.split("3 |").next().expect("the code"), 20).lines().count(), 3);
    }

    #[test]
    fn paragraphs_and_list_items_are_refilled() {
        let text = "## Title\none two three four five\nsix\n\n- one two three four five\n  six\n- seven\n";
        let expected = "## Title\none two three four\nfive six\n\n- one two three four\n  five six\n- seven\n";
        assert_eq!(paragraphs(text, 20), expected);
    }

    proptest! {
        #[test]
        fn no_word_is_lost_and_every_line_fits(text in "( {1,30}[a-zé×:;.]{1,12}){0,30}", width in 12..100_usize) {
            let wrapped = lines(&text, width);
            prop_assert!(wrapped.split_whitespace().eq(text.split_whitespace()));
            prop_assert!(wrapped.lines().all(|line| columns(line) <= width));
        }
    }
}

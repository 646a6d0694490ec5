//! Aligned columns of text that fit the terminal.

use super::Line;
use super::wrap::{columns, hanging};

/// The spaces before each column.
const GAP: usize = 2;
/// The last column is wrapped in place if it has at least this width.
const MIN_WRAPPED: usize = 32;
/// The indent of cells that move below their row.
const INDENT: usize = 6;

/// Formats rows as aligned columns, each preceded by two spaces. The last column is not padded.
///
/// If the rows are wider than `limit`, wraps the last column, or else moves the last columns below each row.
pub(super) fn fitted(rows: &[Vec<Line>], limit: usize) -> String {
    let rows: Vec<Vec<&str>> = rows.iter().map(|row| row.iter().map(Line::as_str).collect()).collect();
    let count = rows.iter().map(Vec::len).max().unwrap_or_default();
    let widths: Vec<usize> = (0..count).map(|column| column_width(&rows, column)).collect();
    let end_of = |count: usize| widths.iter().take(count).map(|width| GAP + width).sum::<usize>();
    let last_start = end_of(count.saturating_sub(1)) + GAP;
    let kept = if last_start + MIN_WRAPPED <= limit {
        count
    } else {
        (1..=count).rfind(|kept| end_of(*kept) <= limit).unwrap_or(1)
    };
    let header = rows.first().filter(|row| row.iter().all(|cell| !cell.contains(char::is_lowercase)));
    let mut text = String::new();
    for (index, row) in rows.iter().enumerate() {
        let mut line = String::new();
        for (cell, width) in row.iter().zip(&widths).take(kept) {
            line.extend(std::iter::repeat_n(' ', GAP));
            line.push_str(cell);
            line.extend(std::iter::repeat_n(' ', width.saturating_sub(columns(cell))));
        }
        text.push_str(&hanging(&line, if kept == count { last_start } else { INDENT }, limit));
        text.push('\n');
        let moved = row.iter().enumerate().skip(kept).filter(|(_, cell)| !["", "-"].contains(*cell));
        let is_alone = moved.clone().count() == 1;
        let moved: Vec<String> = moved
            .map(|(column, cell)| match header.and_then(|header| header.get(column)) {
                Some(title) if *title != "MESSAGE" || !is_alone => format!("{}: {cell}", title.to_lowercase()),
                _ => (*cell).to_owned(),
            })
            .collect();
        if !moved.is_empty() && (index > 0 || header.is_none()) {
            text.push_str(&hanging(&format!("{:INDENT$}{}", "", moved.join("; ")), INDENT, limit));
            text.push('\n');
        }
    }
    text
}

fn column_width(rows: &[Vec<&str>], column: usize) -> usize {
    rows.iter().filter_map(|row| row.get(column)).map(|cell| columns(cell)).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows<const N: usize>(rows: &[[&str; N]]) -> Vec<Vec<Line>> {
        rows.iter().map(|row| row.map(Line::from).to_vec()).collect()
    }

    fn table(rows: &[Vec<Line>]) -> String {
        fitted(rows, usize::MAX)
    }

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        assert_eq!(table(&rows(&[["NAME", "READY"], ["é", "yes"]])), "  NAME  READY\n  é     yes\n");
        assert_eq!(table(&[]), "");
    }

    #[test]
    fn a_cell_cannot_forge_a_row() {
        assert_eq!(table(&rows(&[["a\n  b", "c"]])), "  a\\n  b  c\n");
    }

    #[test]
    fn fits_the_width_without_losing_text() {
        let rows = rows(&[["NAME", "AGE", "MESSAGE"], ["worker1", "5m", "one two three four five six seven eight"]]);
        let wrapped =
            "  NAME     AGE  MESSAGE\n  worker1  5m   one two three four five six seven\n                eight\n";
        assert_eq!(fitted(&rows, 50), wrapped);
        let moved = "  NAME     AGE\n  worker1  5m\n      one two three four five six seven\n      eight\n";
        assert_eq!(fitted(&rows, 40), moved);
    }
}

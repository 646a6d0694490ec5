//! Escapes the characters with which text could control a terminal.

use std::fmt::Write as _;

use maint_core::text::{is_unsafe, sanitize};

use super::style::Style;

/// Which color sequences stay as they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Colors {
    /// None, because the stream has no colors.
    None,
    /// Those that [`Style`] writes.
    Own,
    /// All.
    Any,
}

/// The color sequence (SGR) at the start of a text.
pub fn color_at(text: &str) -> Option<&str> {
    let rest = text.strip_prefix("\u{1b}[")?.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
    text.strip_suffix(rest.strip_prefix('m')?)
}

/// Sanitizes each line.
pub fn text(text: &str, colors: Colors) -> String {
    text.split('\n').map(|part| line(part, colors)).collect::<Vec<_>>().join("\n")
}

fn line(mut rest: &str, colors: Colors) -> String {
    let mut line = String::with_capacity(rest.len());
    while let Some(at) = rest.find('\u{1b}') {
        let (before, from) = rest.split_at(at);
        line.push_str(&sanitize(before));
        let kept = color_at(from).filter(|color| match colors {
            Colors::None => false,
            Colors::Own => Style::writes(color),
            Colors::Any => true,
        });
        line.push_str(kept.unwrap_or("\\u{1b}"));
        rest = from.split_at(kept.map_or(1, str::len)).1;
    }
    line + &sanitize(rest)
}

/// Escapes as `\uXXXX`, which keeps the value of a quoted string in JSON, YAML and TOML.
pub fn document(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_unsafe(character) && !matches!(character, '\n' | '\t') {
            let _ = write!(escaped, "\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use maint_core::api::Status;

    use super::*;

    #[test]
    fn only_the_allowed_colors_remain() {
        let own = Style { color: true, ..Style::PLAIN }.status(Status::Block, "x");
        let rows = [
            (own.as_str(), Colors::Own, own.as_str()),
            (own.as_str(), Colors::None, "\\u{1b}[1;31mx\\u{1b}[0m"),
            ("\u{1b}[8mhidden", Colors::Own, "\\u{1b}[8mhidden"),
            ("\u{1b}[4mx\u{1b}[2J\u{1b}", Colors::Any, "\u{1b}[4mx\\u{1b}[2J\\u{1b}"),
            ("a\rb\nc\u{2028}d", Colors::Own, "a\\rb\nc\\u{2028}d"),
        ];
        for (input, colors, expected) in rows {
            assert_eq!(text(input, colors), expected);
        }
    }
}

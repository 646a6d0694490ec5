//! Text from the cluster, shortened for a message or a record.

/// The most characters that one message quotes.
const EXCERPT_CHARS: usize = 240;

/// The last `limit` characters, where an error usually is. A cut is marked.
pub(crate) fn tail(text: &str, limit: usize) -> String {
    match text.chars().count().saturating_sub(limit) {
        0 => text.to_owned(),
        surplus => std::iter::once('…').chain(text.chars().skip(surplus)).collect(),
    }
}

/// The end of a text on one line, without control characters.
pub(crate) fn excerpt(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    tail(&words.collect::<Vec<_>>().join(" "), EXCERPT_CHARS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_is_marked_and_keeps_characters_intact() {
        assert_eq!((tail("größe", 5), tail("größe", 3)), ("größe".to_owned(), "…öße".to_owned()));
    }

    #[test]
    fn an_excerpt_is_one_line() {
        assert_eq!(excerpt(" access\r\n\tdenied\u{1b}[2J\n"), "access denied [2J");
    }
}

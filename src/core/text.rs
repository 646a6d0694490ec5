//! Text for messages: counts, durations, lists, and sanitized excerpts of text from the cluster.

pub mod command;
pub(crate) mod marks;

use std::fmt::Display;
use std::ops::Range;

/// The most characters that one message quotes.
const EXCERPT_CHARS: usize = 240;

/// The last `limit` characters, where an error usually is. A cut is marked, and is never inside a command.
pub(crate) fn tail(text: &str, limit: usize) -> String {
    let surplus = text.chars().count().saturating_sub(limit);
    if surplus == 0 {
        return text.to_owned();
    }

    let start = text.char_indices().nth(surplus).map_or(text.len(), |(at, _)| at);
    let start = command_around(text, start).map_or(start, |place| place.end);
    format!("…{}", text.split_at(start).1)
}

/// At most `limit` characters from the start. A cut is marked.
pub fn shorten(text: &str, limit: usize) -> String {
    shorten_by(text, limit, |_| 1)
}

/// Like [`shorten`], for a limit in another unit, such as bytes. The mark counts toward the limit. The cut is between
/// words unless that loses over half of the text, so that an address or a number is not mistaken for a shorter one.
/// A command is kept whole or dropped, because a part of it would do something else.
pub fn shorten_by(text: &str, limit: usize, size: impl Fn(char) -> usize) -> String {
    if first_beyond(text, limit, &size).is_none() {
        return text.to_owned();
    }
    let Some(end) = first_beyond(text, limit.saturating_sub(size('…')), &size) else { return text.to_owned() };
    let spaces = text.char_indices().take_while(|(at, _)| *at <= end).filter(|(_, c)| c.is_whitespace());
    let end = spaces.last().map(|(at, _)| at).filter(|at| *at >= end / 2).unwrap_or(end);
    let end = command_around(text, end).map_or(end, |place| place.start);
    format!("{}…", text.split_at(end).0.trim_end())
}

/// The offset of the first character that does not fit within a limit.
fn first_beyond(text: &str, limit: usize, size: impl Fn(char) -> usize) -> Option<usize> {
    let mut used = 0;
    for (at, character) in text.char_indices() {
        used += size(character);
        if used > limit {
            return Some(at);
        }
    }
    None
}

/// The place of the command that a cut at this byte would divide.
fn command_around(text: &str, cut: usize) -> Option<Range<usize>> {
    marks::places(text).find(|place| place.start < cut && cut < place.end)
}

/// The end of a text on one line, without control characters.
pub(crate) fn excerpt(text: &str) -> String {
    tail(&on_one_line(text), EXCERPT_CHARS)
}

/// Like [`excerpt`], for a text whose start says the most.
pub(crate) fn excerpt_of_start(text: &str) -> String {
    shorten(&on_one_line(text), EXCERPT_CHARS)
}

fn on_one_line(text: &str) -> String {
    let words = text.split(|c: char| c.is_whitespace() || c.is_control()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(" ")
}

/// Replaces text that may be a secret.
pub const REDACTED: &str = "REDACTED";

/// Replaces the credentials and the query of every URL in a text.
pub fn redact_urls(text: &str) -> String {
    let (mut safe, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once("://") {
        let (url, next) = after.split_at(after.find(|c: char| c.is_whitespace() || c == '"').unwrap_or(after.len()));
        let (user, location) = url.rsplit_once('@').map_or((None, url), |(user, location)| (Some(user), location));
        // An `@` after a `?` is in the query or in the password, so either side may be a secret.
        let location = if user.is_some_and(|user| user.contains('?')) { "" } else { location };
        safe.extend([before, "://"]);
        safe.extend(user.map(|_| [REDACTED, "@"]).into_iter().flatten());
        safe.extend(location.split_once('?').map_or([location, "", ""], |(location, _)| [location, "?", REDACTED]));
        rest = next;
    }
    safe + rest
}

/// Makes text from the cluster safe for a terminal by escaping control characters as `\u{..}`.
pub fn sanitize(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for character in text.chars() {
        if is_unsafe(character) {
            safe.extend(character.escape_default());
        } else {
            safe.push(character);
        }
    }
    safe
}

/// Whether a character controls a terminal, starts a line, is invisible or reorders the displayed text.
pub fn is_unsafe(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// At most `limit` characters of a name. The cut is in the middle, because similar names differ at either end.
pub(crate) fn shorten_name(name: &str, limit: usize) -> String {
    if name.chars().count() <= limit {
        return name.to_owned();
    }
    let end = name.char_indices().nth(limit.saturating_sub(1) / 2).map_or(name.len(), |(at, _)| at);
    format!("{}{}", name.split_at(end).0, tail(name, limit / 2))
}

/// The sentence with `it` in place of its subject, if that is `name`.
pub(crate) fn about(name: &str, sentence: &str) -> Option<String> {
    let rest = sentence.strip_prefix(name).filter(|rest| !name.is_empty() && rest.starts_with(' '))?;
    Some(format!("it{rest}"))
}

/// Makes a sentence fit into another one.
pub(crate) fn lowercase_first(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_lowercase).chain(characters).collect()
}

/// Makes a text begin a sentence.
pub(crate) fn uppercase_first(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

/// Quotes an argument for a shell.
pub fn quoted(word: &str) -> String {
    if !word.is_empty() && word.chars().all(is_literal_in_shell) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', "'\\''"))
    }
}

fn is_literal_in_shell(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-_./:=@+,".contains(character)
}

/// The start value of [`fnv1a`].
pub const FNV_OFFSET: u64 = 0xcbf2_9ce4_8422_2325;

/// Adds bytes to a 64-bit FNV-1a hash, which is the same in every process and version.
pub fn fnv1a(hash: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(hash, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

/// The [`fnv1a`] hash of a text.
pub fn hash(text: &str) -> u64 {
    fnv1a(FNV_OFFSET, text.as_bytes())
}

/// `one` if the number is 1, otherwise `many`.
pub fn plural<'a>(number: impl Display, singular: &'a str, many: &'a str) -> &'a str {
    if number.to_string() == "1" { singular } else { many }
}

/// A number and a regular noun: `1 pod`, `2 pods`, `3 retries`.
pub fn count(number: impl Display, noun: &str) -> String {
    let many = match noun.strip_suffix('y') {
        Some(stem) if !stem.ends_with(['a', 'e', 'o', 'u']) => format!("{stem}ies"),
        _ if ["s", "x", "ch", "sh"].iter().any(|end| noun.ends_with(end)) => format!("{noun}es"),
        _ => format!("{noun}s"),
    };
    format!("{number} {}", plural(&number, noun, &many))
}

/// Seconds in their two largest units, as kubectl prints an age: `45s`, `2m32s`, `3h`, `26d4h`. Negative is `0s`.
pub fn duration(seconds: impl TryInto<u64>) -> String {
    let seconds = seconds.try_into().unwrap_or(0);
    let (large, unit, small, small_unit) = match seconds {
        ..60 => (seconds, 's', 0, ' '),
        60..3_600 => (seconds / 60, 'm', seconds % 60, 's'),
        3_600..86_400 => (seconds / 3_600, 'h', seconds % 3_600 / 60, 'm'),
        _ => (seconds / 86_400, 'd', seconds % 86_400 / 3_600, 'h'),
    };
    if small == 0 { format!("{large}{unit}") } else { format!("{large}{unit}{small}{small_unit}") }
}

/// At most `limit` items, and the number of the others: `a, b and 3 more`.
pub fn list(items: impl IntoIterator<Item = impl Display>, limit: usize) -> String {
    let mut items = items.into_iter();
    let shown = items.by_ref().take(limit).map(|item| item.to_string()).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// The characters of the names in an alert's first line.
const NAMES_CHARACTERS: usize = 28;

/// As many of the names as fit an alert's first line, and the number of the others.
pub(crate) fn few<T: Display>(names: &[T]) -> String {
    let mut lists = (2..=3).rev().map(|limit| list(names, limit));
    lists.find(|text| text.chars().count() <= NAMES_CHARACTERS).unwrap_or_else(|| list(names, 1))
}

/// The host of a URL, without the port.
pub(crate) fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split_once('/').map_or(rest, |(authority, _)| authority);
    authority.rsplit_once(':').map_or(authority, |(host, _)| host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_control_characters() {
        assert_eq!(sanitize("a\u{1b}[2Jb\nc\u{202e}d é"), "a\\u{1b}[2Jb\\nc\\u{202e}d é");
    }

    #[test]
    fn counts_agree_with_their_nouns() {
        let counts = [count(1, "pod"), count(0, "pod"), count(2, "retry"), count(2, "day"), count(11, "address")];
        assert_eq!(counts, ["1 pod", "0 pods", "2 retries", "2 days", "11 addresses"]);
    }

    #[test]
    fn durations_have_at_most_two_units() {
        let durations = [-5, 59, 60, 152, 3_600, 86_399, 90_000].map(duration);
        assert_eq!(durations, ["0s", "59s", "1m", "2m32s", "1h", "23h59m", "1d1h"]);
    }

    #[test]
    fn a_list_counts_what_it_omits() {
        assert_eq!([list(["a", "b"], 2), list(["a", "b", "c"], 2)], ["a, b", "a, b and 1 more"]);
    }

    #[test]
    fn a_cut_is_marked_and_keeps_characters_intact() {
        assert_eq!((tail("größe", 5), tail("größe", 3)), ("größe".to_owned(), "…öße".to_owned()));
    }

    #[test]
    fn a_shortened_text_is_marked_and_keeps_its_last_word_whole() {
        let text = "proxy error while dialing 10.0.0.1:10250";
        assert_eq!((shorten(text, 40).as_str(), shorten(text, 39).as_str()), (text, "proxy error while dialing…"));
        assert_eq!(shorten("a größenwahn", 8), "a größe…");
        assert_eq!(shorten_by("größenwahn", 8, char::len_utf8), "grö…");
    }

    #[test]
    fn urls_lose_their_credentials_and_query() {
        let rows = [
            ("see http://a/b and me@c?", "see http://a/b and me@c?"),
            ("\"https://me:p/w@a/b?t=1\": s3://k@b", "\"https://REDACTED@a/b?REDACTED\": s3://REDACTED@b"),
            ("http://a?user=me@b&t=1", "http://REDACTED@"),
        ];
        for (text, expected) in rows {
            assert_eq!(redact_urls(text), expected);
        }
    }

    #[test]
    fn quotes_shell_arguments() {
        let rows = [("worker2", "worker2"), ("a b", "'a b'"), ("it's", "'it'\\''s'"), ("", "''"), ("$x", "'$x'")];
        for (word, expected) in rows {
            assert_eq!(quoted(word), expected);
        }
    }

    #[test]
    fn an_excerpt_is_one_line() {
        assert_eq!(excerpt(" access\r\n\tdenied\u{1b}[2J\n"), "access denied [2J");
    }
}

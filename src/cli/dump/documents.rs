//! Finds the JSON and YAML documents in a file, between container logs, kubectl's messages and other text.
//!
//! Documents stay text until a source needs them, because a tree of values takes ten times the memory. A document that
//! looks like Kubernetes output but cannot be parsed is an error, never foreign content.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use serde::de::IgnoredAny;

use super::{DumpError, yaml};

/// The help for a file that has no objects.
pub const ADD_OUTPUT: &str = "save the output of `maint snapshot` or `kubectl get KIND -A -o yaml` instead";
/// The help for a damaged file.
pub const SAVE_AGAIN: &str = "save the complete output again, or remove the file";

/// The lines around a container's log in the output of `kubectl cluster-info dump`.
const LOG_START: &str = "==== START logs for ";
const LOG_END: &str = "==== END logs for ";
/// The beginnings of kubectl's messages.
const MESSAGES: [&str; 7] = [
    "Error from server",
    "error:",
    "Error:",
    "Warning:",
    "No resources found",
    "The connection to the server",
    "Unable to",
];

/// A valid JSON value inside a shared text.
#[derive(Debug, Clone)]
pub struct Json {
    text: Arc<String>,
    range: Range<usize>,
}

impl Json {
    /// The text of the value.
    pub fn as_str(&self) -> &str {
        self.text.get(self.range.clone()).unwrap_or_default()
    }

    /// The value for a slice of [`Json::as_str`].
    pub fn part(&self, slice: &str) -> Self {
        let start = slice.as_ptr().addr().saturating_sub(self.text.as_ptr().addr());
        Self { text: Arc::clone(&self.text), range: start..start + slice.len() }
    }
}

/// A part of a file.
#[derive(Debug)]
pub enum Part<'a> {
    /// A complete JSON document.
    Json(Json),
    /// A YAML document, converted to JSON. It can be valid and still truncated.
    Yaml(Json),
    /// One line of kubectl's stderr.
    Message(&'a str),
    /// The header of a kubectl table.
    Table,
    /// The log of a container.
    Log,
    /// Anything else.
    Foreign,
}

/// Passes each part of a file to `found`, with the 1-based line on which it starts.
pub fn scan(
    path: &Path,
    text: String,
    mut found: impl FnMut(usize, Part<'_>) -> Result<(), DumpError>,
) -> Result<(), DumpError> {
    let file = Json { range: 0..text.len(), text: Arc::new(text) };
    let (mut rest, mut line) = (file.as_str(), 1);
    let (mut has_document, mut is_in_yaml) = (false, false);
    while !rest.is_empty() {
        // Concatenated files can each start with a byte order mark.
        rest = rest.trim_start_matches('\u{feff}');
        let damaged =
            |within: usize, problem: String| DumpError::new(path, Some(line + within - 1), problem, SAVE_AGAIN);
        let (length, part) = if starts_json(rest) {
            let mut stream = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
            match stream.next() {
                Some(Err(error)) => {
                    let length = lines(rest).take(error.line().max(1)).map(str::len).sum();
                    if !(mentions_objects(&rest[..length]) || (error.is_eof() && has_document)) {
                        (length, Some(Part::Foreign))
                    } else if error.is_eof() {
                        let problem = format!("unexpected end of the JSON document that starts on line {line}");
                        return Err(damaged(error.line(), problem));
                    } else {
                        let problem = error.to_string();
                        let problem = problem.split(" at line ").next().unwrap_or_default();
                        return Err(damaged(error.line(), format!("invalid JSON: {problem}")));
                    }
                }
                _ => (stream.byte_offset(), Some(Part::Json(file.part(rest[..stream.byte_offset()].trim_start())))),
            }
        } else {
            let first = lines(rest).next().unwrap_or_default();
            match classify(first) {
                Line::Filler => (first.len(), None),
                Line::Separator => {
                    is_in_yaml = false;
                    (first.len() - first[3..].trim_start_matches([' ', '\t']).len(), None)
                }
                Line::LogStart => {
                    // A log need not end with a newline.
                    let end =
                        rest.find(LOG_END).ok_or_else(|| damaged(1, "a container's log has no end".to_owned()))?;
                    (end + lines(&rest[end..]).next().map_or(0, str::len), Some(Part::Log))
                }
                Line::Message => (first.len(), Some(Part::Message(first.trim()))),
                Line::Table => (first.len(), Some(Part::Table)),
                Line::Text if mentions_json_key(first) => {
                    return Err(damaged(1, "this line has a part of a JSON document".to_owned()));
                }
                Line::Text => (first.len(), Some(Part::Foreign)),
                Line::Yaml => {
                    let piece = yaml_piece(rest);
                    if is_in_yaml && !lines(piece).any(|line| line.starts_with("apiVersion:")) {
                        return Err(damaged(1, "other text interrupts the YAML document before this line".to_owned()));
                    }
                    is_in_yaml = mentions_objects(piece);
                    if is_in_yaml {
                        let text = yaml::to_json(piece)
                            .map_err(|(within, problem)| damaged(within, format!("invalid YAML: {problem}")))?;
                        (piece.len(), Some(Part::Yaml(Json { range: 0..text.len(), text: Arc::new(text) })))
                    } else {
                        (piece.len(), Some(Part::Foreign))
                    }
                }
            }
        };
        if let Some(part) = part {
            has_document |= matches!(part, Part::Json(_) | Part::Yaml(_));
            found(line, part)?;
        }
        let (read, next) = rest.split_at(length);
        line += read.matches('\n').count();
        rest = next;
    }
    Ok(())
}

fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive('\n')
}

/// Whether a JSON object or a list of objects starts on this line. The keys of YAML's flow style have no quotes.
fn starts_json(text: &str) -> bool {
    let text = text.trim_start_matches([' ', '\t']);
    let object = text.strip_prefix('[').map_or(text, str::trim_start).strip_prefix('{');
    object.is_some_and(|inside| matches!(inside.trim_start().chars().next(), None | Some('"' | '}')))
}

fn mentions_json_key(text: &str) -> bool {
    ["\"apiVersion\"", "\"kind\"", "\"items\""].iter().any(|key| text.contains(key))
}

fn mentions_objects(text: &str) -> bool {
    text.contains("apiVersion") || text.contains("items:") || mentions_json_key(text)
}

/// What a line outside of JSON is.
#[derive(PartialEq, Eq)]
enum Line {
    /// Empty, or a comment.
    Filler,
    /// `---` or `...`. At column 0 these end a document, even inside a block scalar.
    Separator,
    LogStart,
    Message,
    Table,
    Yaml,
    Text,
}

fn classify(line: &str) -> Line {
    match line.trim_start().chars().next() {
        None | Some('#') => Line::Filler,
        _ if line.starts_with([' ', '\t', '{', '}', ']']) => Line::Yaml,
        _ if starts_with_word(line, "---") || starts_with_word(line, "...") => Line::Separator,
        _ if line.starts_with(LOG_START) => Line::LogStart,
        _ if MESSAGES.iter().any(|start| line.starts_with(start)) => Line::Message,
        _ if is_table_header(line) => Line::Table,
        _ if starts_with_word(line, "-") || starts_with_key(line) => Line::Yaml,
        _ => Line::Text,
    }
}

fn starts_with_word(line: &str, word: &str) -> bool {
    line.strip_prefix(word).is_some_and(|rest| rest.chars().next().is_none_or(char::is_whitespace))
}

/// Whether a line starts like an entry of a YAML mapping.
fn starts_with_key(line: &str) -> bool {
    let Some((key, _)) = line.split_once(':') else { return false };
    !key.is_empty() && !key.contains(char::is_whitespace) && starts_with_word(line, &format!("{key}:"))
}

/// Whether a line is the header of one of kubectl's tables.
fn is_table_header(line: &str) -> bool {
    ["NAME", "NAMESPACE", "LAST"].into_iter().any(|title| starts_with_word(line, title))
        && !line.contains(char::is_lowercase)
}

/// The YAML document at the start of a text. The output of several commands has no separators, so a document also ends
/// where its `apiVersion` would repeat.
fn yaml_piece(text: &str) -> &str {
    let (mut length, mut has_version) = (0, false);
    for line in lines(text) {
        let is_top = !line.starts_with([' ', '\t']);
        let repeats = line.starts_with("apiVersion:") && std::mem::replace(&mut has_version, true);
        if length > 0 && is_top && (repeats || line.starts_with('\u{feff}') || !is_yaml(line, &text[length..])) {
            break;
        }
        length += line.len();
    }
    &text[..length]
}

/// Whether a line can belong to a YAML document. `rest` is the text from the start of that line.
fn is_yaml(line: &str, rest: &str) -> bool {
    matches!(classify(line), Line::Yaml | Line::Filler) && !starts_json(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Describes each part as `LINE:WHAT`.
    fn parts(text: &str) -> String {
        let mut found = Vec::new();
        let scanned = scan(Path::new("f"), text.to_owned(), |line, part| {
            found.push(match part {
                Part::Json(json) | Part::Yaml(json) => format!("{line}:{}", json.as_str().replace(['\n', '"'], "")),
                Part::Message(_) => format!("{line}:Message"),
                other => format!("{line}:{other:?}"),
            });
            Ok(())
        });
        scanned.map_or_else(|error| error.to_string(), |()| found.join(" "))
    }

    #[test]
    fn finds_documents_between_other_content() {
        let log = "==== START logs for container a of pod b/c ====\n{\"kind\": \"Node\"}\nno newline==== END logs for a ====\n";
        let rows: &[(&str, &str)] = &[
            ("apiVersion: a\n---\napiVersion: b\n", "1:{apiVersion:a} 3:{apiVersion:b}"),
            ("apiVersion: a\nkind: k\napiVersion: b\n", "1:{apiVersion:a,kind:k} 3:{apiVersion:b}"),
            ("---\n---\n# c\n\n---\napiVersion: a\n...\n", "6:{apiVersion:a}"),
            ("apiVersion: a\r\n---\r\n\u{feff}apiVersion: b\r\n", "1:{apiVersion:a} 3:{apiVersion:b}"),
            ("---\n{\n  apiVersion: \"a\",\n}\n--- {apiVersion: b}\n", "2:{apiVersion:a} 5:{apiVersion:b}"),
            ("apiVersion: |\n  {\"a\": 1}\n  ---\n{\"b\":2}", "1:{apiVersion:{\\a\\: 1}\\n---\\n} 4:{b:2}"),
            ("\n  {\"a\":\n1}\n\n{\"a\":2}{\"a\":3}[{}]\n", "2:{a:1} 5:{a:2} 5:{a:3} 5:[{}]"),
            ("{}Error from server (NotFound): x\n{}", "1:{} 1:Message 2:{}"),
            (
                "$ kubectl get no\nWarning: old\napiVersion: a\nDone.\n",
                "1:Foreign 2:Message 3:{apiVersion:a} 4:Foreign",
            ),
            (&format!("{{}}\n{log}{{}}"), "1:{} 2:Log 5:{}"),
            ("NAME   STATUS\na      Ready\n", "1:Table 2:Foreign"),
            ("level: info: started\n{\"a\" 1}\n", "1:Foreign 2:Foreign"),
        ];
        for (text, expected) in rows {
            assert_eq!(parts(text), *expected, "{text}");
        }
    }

    #[test]
    fn damaged_output_is_not_foreign() {
        let rows = [
            ("{\n \"items\": [\n  1,", "f:3: unexpected end of the JSON document that starts on line 1"),
            ("{}\n{\"ki", "f:2: unexpected end of the JSON document that starts on line 2"),
            ("{}\n{\n \"kind\" 1}", "f:3: invalid JSON: expected `:`"),
            ("{\"items\": [{},\nWarning: x\n{}]}", "f:2: invalid JSON: expected value"),
            ("me\":\"a\"}}],\"kind\":\"List\"}", "f:1: this line has a part of a JSON document"),
            ("  }],\n  \"kind\": \"List\"\n}", "f:1: invalid YAML"),
            ("apiVersion: v1\nb: [1,\n", "f:2: invalid YAML: unclosed bracket"),
            ("apiVersion: v1\n---\napiVersion: v1\nb: 1\nb: 2\n", "f:5: invalid YAML: "),
            ("apiVersion: v1\nkind: List\nitems:\n- a: 1\n--More--\n  b: 2\n", "f:6: other text interrupts"),
            ("{}\n==== START logs for container a ====\nx\n", "f:2: a container's log has no end"),
        ];
        for (text, expected) in rows {
            assert!(parts(text).starts_with(expected), "{text}: {}", parts(text));
        }
    }
}

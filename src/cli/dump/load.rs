//! Reads the files of a dump, and decides what happens to content that is not Kubernetes output.
//!
//! | Content | Result |
//! |---|---|
//! | logs, tables, kubectl's messages, other text and binary files | skipped with a note |
//! | a message that a kind is forbidden | that kind is unknown |
//! | damaged output, or none in a `.json` or `.yaml` file | the kind that the file is named after is unknown |
//! | the same in a file named after a kind that maint does not read | skipped with a note |
//! | the same in a file with another name | an error, because any kind may be incomplete |

use std::path::Path;
use std::sync::Arc;

use maint_core::facts::FailureKind;

use super::coverage::{Coverage, Subject};
use super::documents::{self, ADD_OUTPUT, Part, SAVE_AGAIN};
use super::error::Location;
use super::objects::Objects;
use super::{DumpError, Limits, file_names, files};
use crate::cli::text_file::{self, TextError};

/// The maximum number of files that notes name.
const MAX_NOTES: usize = 5;
/// The maximum number of characters of kubectl's message in a note.
const MESSAGE_CHARS: usize = 200;

/// What a file contained.
#[derive(Default)]
struct Content {
    has_objects: bool,
    /// The first part that was skipped, and the number of all.
    skipped: Option<(DumpError, usize)>,
    /// Whether the file should have contained objects, judging by what it has in their place.
    has_failed: bool,
    /// Whether it has text that is neither a document nor a log.
    has_text: bool,
}

/// The result of reading a file.
enum Text {
    Read(String),
    Skipped(DumpError),
    Unreadable(DumpError),
}

/// The first notes, and the number of the others.
#[derive(Default)]
struct Notes {
    shown: Vec<String>,
    others: usize,
}

impl Notes {
    fn push(&mut self, note: String) {
        if self.shown.len() < MAX_NOTES { self.shown.push(note) } else { self.others += 1 }
    }
}

/// Reads a file, a directory or stdin. Also returns notes about what was skipped.
/// Fails if nothing is Kubernetes output, or a file is damaged, inconsistent or over the limits.
pub fn load(path: &Path, limits: Limits) -> Result<(Objects, Vec<String>), DumpError> {
    let mut objects = Objects::with_limit(limits.objects);
    let (mut notes, mut damaged, mut first_problem) = (Notes::default(), Vec::new(), None);
    let (mut has_objects, mut bytes_left) = (false, limits.bytes);
    for file in files::list(path, limits)? {
        let file: Arc<Path> = file.into();
        let is_data = ["json", "yaml", "yml"]
            .iter()
            .any(|end| file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case(end)));
        let subject = Subject::of_file(&file);
        let named = if is_data && subject.is_read() { Some(subject) } else { None };
        let read = match read_text(&file, &*file == path, &mut bytes_left, limits)? {
            Text::Read(text) => add_file(&mut objects, &file, text),
            Text::Skipped(why) => Ok(Content { skipped: Some((why, 1)), has_failed: true, ..Content::default() }),
            Text::Unreadable(problem) => Err(problem),
        };
        let read = read.and_then(|content| {
            // A list may be split over files such as `pods-media.json`, and too little of one may be left to recognize.
            let is_json = file.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
            let is_cut = is_json && content.has_text && file_names::mentions_read_kind(&file);
            let has_failed = is_data && (content.has_failed || is_cut || named.is_some());
            match content.skipped {
                Some((problem, _)) if !content.has_objects && has_failed => Err(problem),
                skipped => Ok((content.has_objects, skipped)),
            }
        });
        let (problem, note) = match (read, named) {
            (Ok((found, skipped)), _) => {
                has_objects |= found;
                let Some((problem, count)) = skipped else { continue };
                let more = if count > 1 { format!(" (and {} more in this file)", count - 1) } else { String::new() };
                let note = format!("skipped {}{more}", problem.summary());
                (problem, note)
            }
            (Err(problem), Some(subject)) if !objects.is_over_limit() => {
                objects.mark(subject, failed(&problem));
                let note = format!("{}; its kind is unknown", problem.summary());
                (problem, note)
            }
            // The CRD list, which may be in a later file, helps to decide whether maint needs this one.
            (Err(problem), None) if is_data && !objects.is_over_limit() => {
                damaged.push(problem);
                continue;
            }
            (Err(problem), _) => return Err(problem),
        };
        first_problem.get_or_insert(problem);
        notes.push(note);
    }
    for problem in damaged {
        let kinds = file_names::unread_kinds(&problem.path, &objects);
        if kinds.is_empty() {
            return Err(problem);
        }
        // A custom gate can read any kind.
        for kind in kinds {
            objects.mark(kind, failed(&problem));
        }
        notes.push(format!("skipped {}; no built-in gate reads its kind", problem.summary()));
        first_problem.get_or_insert(problem);
    }
    if !has_objects && let Some(problem) = first_problem {
        return Err(problem);
    }
    if notes.others > 0 {
        notes.shown.push(format!("skipped content in {}", maint_core::text::count(notes.others, "more file")));
    }
    objects.remove_duplicates()?;
    Ok((objects, notes.shown))
}

fn failed(problem: &DumpError) -> Coverage {
    Coverage::Failed { kind: FailureKind::Partial, detail: format!("{}; {}", problem.summary(), problem.help) }
}

/// Reads a file. Fails if the rest of the dump cannot be read either.
fn read_text(file: &Path, is_named_by_user: bool, bytes_left: &mut u64, limits: Limits) -> Result<Text, DumpError> {
    let problem = |problem: &str, help: &str| DumpError::new(file, None, problem, help);
    // A log can contain objects, which are not the state of the cluster.
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    if !is_named_by_user && (name == "logs.txt" || name.split('.').skip(1).any(|part| part == "log")) {
        return Ok(Text::Skipped(problem("a log", ADD_OUTPUT)));
    }
    if !is_named_by_user && !file.is_file() {
        return Ok(Text::Skipped(problem("not a regular file", ADD_OUTPUT)));
    }
    match text_file::read(file, *bytes_left) {
        Ok(text) => {
            *bytes_left = bytes_left.saturating_sub(text.len() as u64);
            Ok(Text::Read(text))
        }
        Err(error @ TextError::Binary) => Ok(Text::Skipped(problem(&error.to_string(), ADD_OUTPUT))),
        Err(error @ TextError::Compressed) => {
            Ok(Text::Skipped(problem(&error.to_string(), "extract it, or pipe it: `zcat FILE | maint check --from -`")))
        }
        Err(TextError::TooLarge(_)) => {
            let limit = format!("the dump is larger than the limit of {} MiB", limits.bytes / 1024 / 1024);
            Err(problem(&limit, "use `maint snapshot`, which saves only what maint reads"))
        }
        Err(error @ TextError::Terminal) => Err(problem(&error.to_string(), "pipe a dump to maint, or name a file")),
        Err(TextError::Io(error)) => Ok(Text::Unreadable(problem(&error.to_string(), "make the file readable"))),
    }
}

fn add_file(objects: &mut Objects, file: &Arc<Path>, text: String) -> Result<Content, DumpError> {
    let mut content = Content::default();
    documents::scan(file, text, |line, part| {
        let location = Location { file: Arc::clone(file), line };
        content.has_failed |= matches!(part, Part::Message(_) | Part::Table);
        content.has_text |= matches!(part, Part::Foreign);
        let (problem, help) = match &part {
            Part::Json(json) | Part::Yaml(json) if objects.add(&location, json, matches!(part, Part::Yaml(_)))? => {
                content.has_objects = true;
                return Ok(());
            }
            Part::Message(message) => {
                let shown = maint_core::text::shorten(message, MESSAGE_CHARS);
                if let Some(subject) = Subject::forbidden_in(message) {
                    let detail = format!("{}:{line}: {shown}", file.display());
                    objects.mark(subject, Coverage::Failed { kind: FailureKind::Forbidden, detail });
                }
                (format!("a kubectl message: {shown}"), SAVE_AGAIN)
            }
            Part::Table => ("a kubectl table".to_owned(), "add `-o yaml` or `-o json`"),
            Part::Log => ("a container's log".to_owned(), ADD_OUTPUT),
            Part::Json(_) | Part::Yaml(_) | Part::Foreign => ("not a Kubernetes object".to_owned(), ADD_OUTPUT),
        };
        content.skipped.get_or_insert_with(|| (DumpError::new(file, Some(line), problem, help), 0)).1 += 1;
        Ok(())
    })?;
    if !content.has_objects && content.skipped.is_none() {
        let empty = DumpError::new(file, None, "file is empty", format!("the command failed; {SAVE_AGAIN}"));
        return Ok(Content { skipped: Some((empty, 1)), has_failed: true, ..content });
    }
    Ok(content)
}

//! The only place that writes to stdout and stderr.
//!
//! They take a [`Text`], which has escaped every value, or a [`document`]. Suggested commands get the user's options.
//! On a terminal, text is also wrapped to its width. A pipe gets each line whole.

mod cluster_options;
mod escape;
mod line;
mod live;
pub mod local_time;
mod settings_source;
mod style;
mod table;
mod text;
pub mod wrap;

use std::borrow::Cow;
use std::cell::RefCell;
use std::io::{self, IsTerminal as _, Write as _};
use std::sync::{PoisonError, RwLock};

use maint_core::api::names::OUTPUT_API_VERSION;
use maint_core::text::command;
use serde::Serialize;
use serde_json::Value;

use super::{Color, Common, Output};
pub use cluster_options::cluster_options;
pub(super) use cluster_options::use_cluster_options;
use escape::Colors;
pub use line::Line;
pub use live::{Screen, redraw, with_progress};
pub use settings_source::SETTINGS_SOURCE;
pub use style::{Glyphs, Style};
pub use text::{Block, Rest, Text};

/// The size assumed for a terminal that does not report one, as rows and columns.
const DEFAULT_SIZE: (u16, u16) = (24, 80);

/// The user's choices. Without them, as in unit tests, both streams are treated as pipes.
static OPTIONS: RwLock<Option<Options>> = RwLock::new(None);

tokio::task_local! {
    /// Collects stdout during [`capture`].
    static CAPTURED: RefCell<String>;
}

#[derive(Clone, Copy)]
struct Options {
    color: Color,
    verbose: bool,
}

/// An output stream of this process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stream {
    /// Data.
    Stdout,
    /// Diagnostics.
    Stderr,
}

impl Stream {
    fn is_terminal(self) -> bool {
        options().is_some()
            && match self {
                Self::Stdout => io::stdout().is_terminal(),
                Self::Stderr => io::stderr().is_terminal(),
            }
    }

    /// The rows and columns, if the stream is a terminal.
    fn size(self) -> Option<(usize, usize)> {
        if !self.is_terminal() {
            return None;
        }
        let term = if self == Self::Stdout { console::Term::stdout() } else { console::Term::stderr() };
        let (rows, columns) = term.size_checked().unwrap_or(DEFAULT_SIZE);
        Some((rows.into(), columns.into()))
    }

    /// The columns, if the stream is a terminal.
    pub fn width(self) -> Option<usize> {
        self.size().map(|(_, columns)| columns)
    }

    /// Whether the stream is a terminal that can move its cursor.
    fn can_redraw(self) -> bool {
        self.is_terminal() && variable("TERM").is_none_or(|term| term != "dumb")
    }

    /// Whether the stream is colored.
    pub fn has_color(self) -> bool {
        match options().map(|options| options.color) {
            Some(Color::Always) => true,
            Some(Color::Auto) => self.can_redraw() && variable("NO_COLOR").is_none(),
            Some(Color::Never) | None => false,
        }
    }

    fn text(self, text: &str, colors: Colors) -> io::Result<()> {
        let text = escape::text(text, if self.has_color() { colors } else { Colors::None });
        let text = command::end_lines(&text);
        let text = command::with_options(&text, cluster_options());

        // The wrapping needs the marks, to keep each command on one line.
        let text = self.width().map_or(Cow::Borrowed(&*text), |width| wrap::lines(&text, width).into());
        self.write(&command::escape_marks(&command::plain(&text)))
    }

    /// Writes sanitized text in place of the status line.
    fn write(self, text: &str) -> io::Result<()> {
        if self == Self::Stdout && CAPTURED.try_with(|captured| captured.borrow_mut().push_str(text)).is_ok() {
            return Ok(());
        }
        live::yield_to_output()?;
        self.write_bytes(text)
    }

    fn write_bytes(self, text: &str) -> io::Result<()> {
        match self {
            Self::Stdout => {
                let mut stdout = io::stdout().lock();
                stdout.write_all(text.as_bytes())?;
                stdout.flush()
            }
            // A command must not end between two steps because nobody reads its progress.
            Self::Stderr => match io::stderr().lock().write_all(text.as_bytes()) {
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
                result => result,
            },
        }
    }
}

/// Applies the user's choices.
pub fn init(color: Color, verbose: bool) {
    *OPTIONS.write().unwrap_or_else(PoisonError::into_inner) = Some(Options { color, verbose });
}

fn options() -> Option<Options> {
    *OPTIONS.read().unwrap_or_else(PoisonError::into_inner)
}

/// Whether the user gave `-v`.
pub fn is_verbose() -> bool {
    options().is_some_and(|options| options.verbose)
}

/// Whether checks that passed are summarized in one line.
pub fn folds() -> bool {
    Stream::Stdout.is_terminal() && !is_verbose()
}

/// Writes text to stdout. A string is one line.
pub fn stdout(text: impl Into<Text>) -> io::Result<()> {
    Stream::Stdout.text(&text.into(), Colors::Own)
}

/// Writes diagnostics to stderr, like [`stdout`].
pub fn stderr(text: impl Into<Text>) -> io::Result<()> {
    Stream::Stderr.text(&text.into(), Colors::Own)
}

/// Writes text that a library has colored, such as help or a configuration error.
pub fn rendered(stream: Stream, text: &str) -> io::Result<()> {
    stream.text(text, Colors::Any)
}

/// Refills the paragraphs of a Markdown text to the width of stdout, if that is a terminal.
pub fn refill(text: &str) -> String {
    Stream::Stdout.width().map_or_else(|| text.to_owned(), |width| wrap::paragraphs(text, width))
}

/// Writes JSON, YAML, TOML, Markdown or a script to stdout. It is never wrapped.
pub fn document(text: &str) -> io::Result<()> {
    Stream::Stdout.write(&escape::document(text))
}

/// Adds `apiVersion` and `kind` to the fields of a JSON object.
pub fn of_kind(kind: &str, mut fields: Value) -> Value {
    fields["apiVersion"] = OUTPUT_API_VERSION.into();
    fields["kind"] = kind.into();
    fields
}

/// Writes a JSON document to stdout. During [`capture`] it takes one line, so that documents can be streamed.
pub fn json(value: &impl Serialize) -> anyhow::Result<()> {
    let value = &settings_source::with_settings_source(value);
    let streamed = CAPTURED.try_with(|_| ()).is_ok();
    let text = if streamed { serde_json::to_string(value)? } else { serde_json::to_string_pretty(value)? };
    Ok(serialized(&text)?)
}

/// Writes a JSON document that is already serialized to stdout.
pub fn serialized(json: &str) -> io::Result<()> {
    document(&format!("{}\n", command::render_json(json, cluster_options())))
}

/// Runs a subcommand and returns what it would have written to stdout, for [`redraw`].
pub async fn capture<T>(subcommand: impl Future<Output = T>) -> (T, Frame) {
    let collect = async {
        let result = subcommand.await;
        (result, Frame(CAPTURED.with(RefCell::take)))
    };
    CAPTURED.scope(RefCell::default(), collect).await
}

/// Captured output, already sanitized and wrapped.
pub struct Frame(String);

/// The destination of the log. Each write is one event and becomes one line on stderr.
pub struct Log;

impl io::Write for Log {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event).trim_end().replace('\n', "\\n");
        Stream::Stderr.write(&format!("{}\n", escape::document(&command::plain(&text))))?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Common {
    /// Prints a report in the selected format.
    pub fn print<T: Serialize>(&self, report: &T, text: impl FnOnce(&T, Style) -> Text) -> anyhow::Result<()> {
        match self.output {
            Output::Text => Ok(stdout(text(report, self.style()))?),
            Output::Json => json(report),
        }
    }

    /// Prints the text, or with `-o json` a document of this kind with the fields.
    pub fn print_result(&self, text: impl Into<Text>, kind: &str, fields: Value) -> anyhow::Result<()> {
        self.print(&of_kind(kind, fields), |_, _| text.into())
    }

    /// The style for text on stdout.
    pub fn style(&self) -> Style {
        let glyphs = if self.ascii || !is_utf8() { Glyphs::Ascii } else { Glyphs::Unicode };
        Style { glyphs, color: Stream::Stdout.has_color() }
    }

    /// Whether stderr is colored.
    pub fn colors_stderr(&self) -> bool {
        self.color != Color::Never && Stream::Stderr.has_color()
    }
}

/// The value of an environment variable, unless it is empty.
fn variable(name: &str) -> Option<std::ffi::OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}

/// Whether the locale uses UTF-8. The first variable that is set decides (POSIX).
fn is_utf8() -> bool {
    ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().find_map(variable).is_some_and(|locale| {
        let locale = locale.to_string_lossy().to_ascii_lowercase();
        locale.contains("utf-8") || locale.contains("utf8")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_kind_of_output_is_sanitized() {
        let hostile = "a\u{1b}]0;title\u{7}\u{9b}2J\u{202e}\rb";
        let ((), Frame(text)) = capture(async {
            stdout(hostile).expect("written");
            rendered(Stream::Stdout, hostile).expect("written");
            document(hostile).expect("written");
        })
        .await;
        // `stdout` ends its line.
        let text = text.replacen('\n', "", 1);
        assert!(text.is_ascii() && !text.contains(char::is_control), "{text:?}");

        let ((), Frame(text)) = capture(async { json(&[hostile]).expect("written") }).await;
        assert!(text.is_ascii() && text.lines().count() == 1, "{text:?}");
        assert_eq!(serde_json::from_str::<Vec<String>>(&text).expect("JSON"), [hostile]);
    }
}

//! Prints the demo: its story or, with `-v`, its log and, on a terminal, a status line that updates in place.

use std::io;
use std::net::SocketAddr;

use maint_core::api::{Phase, Status};
use maint_core::config::Severity;
use maint_core::jiff::Timestamp;
use maint_core::text::command::Command;
use maint_core::text::quoted;
use maint_sim::demo::{DemoOutput, DemoScenario, Line, LineSource, Outcome, StoryLine};
use tokio::sync::watch;

use super::files::Files;
use crate::cli::interrupt::Interrupts;
use crate::cli::terminal::{self, Style, Text};
use crate::cli::{Common, Output};

/// The width of the time and source columns.
const MARGIN: usize = 20;

/// The demo's output.
pub struct Screen {
    style: Style,
    /// Whether to print the log instead of the story.
    is_verbose: bool,
    /// Whether to write to stderr, because stdout is reserved for the JSON document.
    to_stderr: bool,
    live: terminal::Screen,
    /// Whether the cluster keeps running after the scenario ends.
    keep_serving: bool,
    /// The simulated time, until the scenario ends and it becomes the real time.
    time: watch::Sender<Option<Timestamp>>,
}

impl Screen {
    /// Creates a screen on this process's stdout and stderr.
    pub fn new(common: &Common) -> Self {
        let live = terminal::Screen::new();
        Self {
            style: common.style(),
            is_verbose: common.verbose > 0,
            to_stderr: common.output == Output::Json,
            live,
            keep_serving: false,
            time: watch::Sender::new(None),
        }
    }

    /// Follows the simulated time.
    pub fn time(&self) -> watch::Receiver<Option<Timestamp>> {
        self.time.subscribe()
    }

    /// Prints the introduction.
    /// Fails if the output is closed.
    pub fn print_intro(&mut self, scenario: &DemoScenario, opening: &str, start: Timestamp) -> io::Result<()> {
        if !self.is_verbose {
            return self.write(opening);
        }
        let mut text = Text::from(format!("{}: {}", scenario.name, scenario.summary));
        let about = format!(
            "{} The cluster is simulated in memory; nothing outside this process is contacted or changed. Waits \
             are shorter than maint's defaults. The simulated time is {} UTC.",
            scenario.introduction,
            start.strftime("%a %Y-%m-%d %H:%M")
        );
        text.paragraph(Text::from(about).refilled());
        self.write(text)
    }

    /// Prints how to connect from another terminal, and returns `files`.
    /// Fails if the output is closed.
    pub fn print_access(&mut self, files: Files, page: SocketAddr) -> io::Result<Files> {
        self.keep_serving = true;
        let [kubeconfig, config] = [files.kubeconfig(), files.config()].map(|path| quoted(&path.display().to_string()));
        let export = Command::verbatim(format!("export KUBECONFIG={kubeconfig} MAINT_CONFIG={config}"));
        let examples = Command::verbatim("maint status; maint matrix; kubectl get nodes,maintenances");

        let mut text = Text::from(format!("Status page: http://{page}/"));
        text.line(
            "To inspect the cluster, run this in another terminal. Its clock is behind real time until the scenario \
             ends.",
        );
        text.indent(2).line(&export).line(&examples);
        text.blank();
        self.write(text)?;
        Ok(files)
    }

    /// Erases the status line.
    pub fn clear(&mut self) -> io::Result<()> {
        self.live.clear()
    }

    fn write(&mut self, text: impl Into<Text>) -> io::Result<()> {
        self.clear()?;
        if self.to_stderr { terminal::stderr(text) } else { terminal::stdout(text) }
    }
}

impl DemoOutput for Screen {
    fn line(&mut self, line: &Line) -> io::Result<()> {
        if self.is_verbose { self.write(format_line(line, self.style)) } else { Ok(()) }
    }

    fn story(&mut self, line: &StoryLine) -> io::Result<()> {
        if self.is_verbose {
            return Ok(());
        }
        let time = terminal::Line::from(format!("{}  ", line.at.strftime("%H:%M")));
        let subject = terminal::Line::from(&line.subject).padded(5);
        self.write(time + subject + "  " + colored(&line.text, line.status, self.style))
    }

    fn live(&mut self, at: Timestamp, text: &str) -> io::Result<()> {
        self.time.send_replace(Some(at));
        let line = format!("{}  {text}", at.strftime("%H:%M:%S"));
        self.live.live(&line)
    }

    async fn finished(&mut self, outcome: &Outcome) -> io::Result<()> {
        self.time.send_replace(None);
        if !self.keep_serving {
            let (verbose, serve) = (Command::verbatim("maint demo -v"), Command::verbatim("maint demo --serve"));
            let further = format!("Every step: {verbose}   Explore: {serve}   Other nights: --help");
            return if self.is_verbose { Ok(()) } else { self.write(further) };
        }
        let how = if outcome.differences.is_empty() {
            "The scenario has finished."
        } else {
            "The scenario did not end as expected."
        };
        let mut interrupts = Interrupts::listen()?;
        let mut text = Text::new();
        text.section(format!("{how} The cluster and the service keep running in real time. Try:"))
            .line(&Command::verbatim("maint report; maint check n2; maint reboot n2 --action pod"));
        text.line("Press Ctrl-C to stop.");
        self.write(text)?;
        interrupts.next().await;
        Ok(())
    }
}

/// Formats a line as `02:06:01  maint n1   Cordoning: ...` and indents its continuation lines.
fn format_line(line: &Line, style: Style) -> Text {
    let who = match line.source {
        LineSource::Narrator => String::new(),
        LineSource::Maint => format!("maint {}", line.label),
        LineSource::Kured => format!("kured {}", line.label),
        LineSource::Notification => "message".to_owned(),
    };
    let mut text = Text::new();
    let mut head = format!("{}  {who:<8}  ", line.at.strftime("%H:%M:%S"));
    for sentence in line.text.lines() {
        let sentence = colored(sentence.trim_start_matches(' '), status(line), style);
        text.line(terminal::Line::from(&head).padded(MARGIN) + sentence);
        head.clear();
    }
    text
}

fn colored(text: &str, status: Option<Status>, style: Style) -> terminal::Line {
    match status {
        Some(status) => style.status(status, text),
        None => text.into(),
    }
}

/// The status that determines a line's color.
fn status(line: &Line) -> Option<Status> {
    match line.source {
        LineSource::Narrator => Some(Status::NotApplicable),
        LineSource::Kured => None,
        LineSource::Notification => match line.label.parse() {
            Ok(Severity::Critical) => Some(Status::Block),
            Ok(Severity::Warning) => Some(Status::Warn),
            _ => None,
        },
        LineSource::Maint => match line.phase? {
            Phase::Succeeded => Some(Status::Pass),
            Phase::Held | Phase::Failed => Some(Status::Block),
            _ => None,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indents_continuation_lines() {
        let at = "2026-11-30T02:06:01Z".parse().expect("a time");
        let text = format!("{} end\n- second \u{1b}[2J", "word ".repeat(18).trim_end());
        let line = Line { at, source: LineSource::Notification, label: "critical".into(), phase: None, text };
        let words = ["word"; 18].join(" ");
        let expected = format!("02:06:01  message   {words} end\n{0}- second \\u{{1b}}[2J\n", " ".repeat(MARGIN));
        assert_eq!(format_line(&line, Style::PLAIN), expected.as_str());
        let red = format_line(&line, Style { color: true, ..Style::PLAIN });
        assert!(red.starts_with("02:06:01  message   \u{1b}[1;31mword"), "{red:?}");
    }
}

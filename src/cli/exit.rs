//! Exit codes and error output.

use maint_core::api::Verdict;
use maint_core::state::installation::Ambiguous;
use std::process::ExitCode;

use super::terminal::{self, Text};

/// The exit codes of all subcommands. The conditions behind 3, 4, 6 and 7 may resolve by themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(dead_code, reason = "all codes are part of the public contract, even if unused")]
#[repr(u8)]
pub enum Exit {
    /// Success, possibly with warnings.
    Success = 0,
    /// The command failed: unreadable input, an unreachable API or an internal error.
    Error = 1,
    /// The command line is invalid, or the user declined a prompt.
    Usage = 2,
    /// A gate blocks or a matrix path is broken. This is a result, not a failure of the command.
    Blocked = 3,
    /// A gate could not be evaluated, and none blocks.
    Unknown = 4,
    /// Manual intervention is needed, or the run ended Failed or Cancelled.
    NeedsAttention = 5,
    /// A conflict with another run, a lock or a concurrent write.
    Conflict = 6,
    /// The wait timed out, or no leader picked up the run. The work may continue.
    TimedOut = 7,
    /// Interrupted. A run in progress continues.
    Interrupted = 130,
}

/// Shown below `maint help --all`, and in the reference.
pub const HELP: &str = "\
Exit codes:
  0    success (warnings allowed)
  1    error, such as unreadable input or an unreachable API
  2    usage error
  3    a gate blocks
  4    a gate could not be evaluated, and none blocks
  5    manual intervention is needed, or the run ended Failed or Cancelled
  6    conflict with another run, a lock or a concurrent write
  7    timed out, or no leader picked up the run
  130  interrupted; a run in progress continues";

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

impl From<Verdict> for Exit {
    fn from(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Clear => Self::Success,
            Verdict::Blocked => Self::Blocked,
            Verdict::Unknown => Self::Unknown,
        }
    }
}

/// An error with an exit code other than 1.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct Failure {
    /// The exit code.
    pub exit: Exit,
    /// The message.
    pub text: String,
}

impl Failure {
    /// Creates a usage error.
    pub fn usage(text: impl Into<String>) -> Self {
        Self { exit: Exit::Usage, text: text.into() }
    }
}

/// Whether the reader of the output has gone.
pub fn is_closed_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<std::io::Error>().is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}

/// Prints an error to stderr and returns its exit code.
pub fn report_error(error: &anyhow::Error) -> Exit {
    let text = format!("{error:#}");
    // Rendered configuration errors already have the prefix.
    let _ = if text.starts_with("error: ") || text.starts_with("\u{1b}[") {
        terminal::rendered(terminal::Stream::Stderr, &format!("{text}\n"))
    } else {
        terminal::stderr(Text::message("error: ", &text))
    };
    if error.is::<Ambiguous>() {
        return Exit::Usage;
    }
    error.downcast_ref::<Failure>().map_or(Exit::Error, |failure| failure.exit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdicts_and_exit_codes_agree() {
        for verdict in Verdict::ALL {
            assert_eq!(Exit::from(*verdict) as u8, verdict.exit_code(), "{verdict}");
        }
    }

    #[test]
    fn the_help_names_every_code_once() {
        let codes = [
            Exit::Success,
            Exit::Error,
            Exit::Usage,
            Exit::Blocked,
            Exit::Unknown,
            Exit::NeedsAttention,
            Exit::Conflict,
            Exit::TimedOut,
            Exit::Interrupted,
        ];
        let listed: Vec<u8> =
            HELP.lines().skip(1).filter_map(|line| line.split_whitespace().next()?.parse().ok()).collect();
        assert_eq!(listed, codes.map(|code| code as u8));
    }
}

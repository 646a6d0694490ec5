//! Output that changes in place: the status line on stderr, and the screen of `--watch`.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use maint_core::text::command;
use maint_core::text::{count, duration, sanitize, shorten_by};
use unicode_width::UnicodeWidthChar as _;

use super::{Frame, Stream, stderr, wrap};

const ERASE_LINE: &str = "\r\u{1b}[2K";
const ERASE_SCREEN: &str = "\u{1b}[H\u{1b}[J";

/// Whether the status line is on the screen.
static SHOWN: AtomicBool = AtomicBool::new(false);
/// Whether the subcommand has written anything.
static WRITTEN: AtomicBool = AtomicBool::new(false);

/// Erases the status line before other output.
pub(super) fn yield_to_output() -> io::Result<()> {
    WRITTEN.store(true, Ordering::Relaxed);
    erase()
}

fn erase() -> io::Result<()> {
    if SHOWN.swap(false, Ordering::Relaxed) { Stream::Stderr.write_bytes(ERASE_LINE) } else { Ok(()) }
}

/// Replaces the status line. It is shortened to one row, because more could not be erased.
fn show(text: &str) -> io::Result<()> {
    let Some(width) = Stream::Stderr.width() else { return Ok(()) };
    if !Stream::Stderr.can_redraw() {
        return Ok(());
    }
    let text = sanitize(text);
    let text = command::with_options(&text, super::cluster_options());
    let line = shorten_by(&text, width.saturating_sub(1), |c| c.width().unwrap_or(0));
    let line = command::plain(&line);
    SHOWN.store(true, Ordering::Relaxed);
    Stream::Stderr.write_bytes(&format!("{ERASE_LINE}{line}"))
}

/// Writes lines to stderr and, on a terminal, a status line below them.
pub struct Screen {
    shown: bool,
}

impl Screen {
    pub fn new() -> Self {
        Self { shown: false }
    }

    pub fn line(&mut self, text: &str) -> io::Result<()> {
        self.clear()?;
        stderr(text)
    }

    pub fn live(&mut self, text: &str) -> io::Result<()> {
        self.shown = true;
        WRITTEN.store(true, Ordering::Relaxed);
        show(text)
    }

    pub fn clear(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.shown) { erase() } else { Ok(()) }
    }
}

/// Runs a subcommand. Until its first output, the status line shows how long it has been waiting.
pub async fn with_progress<T>(subcommand: impl Future<Output = T>) -> T {
    let mut subcommand = std::pin::pin!(subcommand);
    let started = tokio::time::Instant::now();
    let mut ticks = tokio::time::interval_at(started + Duration::from_secs(2), Duration::from_secs(1));
    loop {
        tokio::select! {
            biased;
            result = &mut subcommand => {
                let _ = erase();
                return result;
            }
            _ = ticks.tick(), if !WRITTEN.load(Ordering::Relaxed) => {
                if !WRITTEN.load(Ordering::Relaxed) {
                    let _ = show(&format!("waiting for the cluster ({})", duration(started.elapsed().as_secs())));
                }
            }
        }
    }
}

/// Shows a frame. With `in_place` it replaces the screen of a terminal; otherwise it is appended.
pub fn redraw(Frame(text): &Frame, in_place: bool) -> io::Result<()> {
    match Stream::Stdout.size() {
        Some((rows, columns)) if in_place && Stream::Stdout.can_redraw() => {
            Stream::Stdout.write(&format!("{ERASE_SCREEN}{}", top(text, rows, columns)))
        }
        _ => Stream::Stdout.write(text),
    }
}

/// The lines that fit on the screen above the cursor. The verdict comes first, so the end is omitted.
fn top(text: &str, rows: usize, columns: usize) -> String {
    let height = |line: &str| wrap::columns(line).div_ceil(columns.max(1)).max(1);
    if text.lines().map(height).sum::<usize>() < rows {
        return text.to_owned();
    }
    let (mut shown, mut used) = (Vec::new(), 0);
    for line in text.lines() {
        used += height(line);
        // The note about the omitted lines and the cursor need a row each.
        if used + 2 > rows {
            break;
        }
        shown.push(line);
    }
    let omitted = count(text.lines().count() - shown.len(), "more line");
    let reset = if text.contains('\u{1b}') { "\u{1b}[0m" } else { "" };
    format!("{}{reset}\n… {omitted}; run without --watch to see all\n", shown.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_that_is_too_tall_keeps_its_top_and_counts_the_rest() {
        assert_eq!(top("a\nb\nc\n", 4, 80), "a\nb\nc\n");
        assert_eq!(top("a\nb\nc\nd\n", 4, 80), "a\nb\n… 2 more lines; run without --watch to see all\n");
        assert!(top("aaaa\nb\nc\n", 4, 2).starts_with("aaaa\n… 2 more"));
    }
}

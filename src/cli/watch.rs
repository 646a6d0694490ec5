//! `--watch`: repeats a read-only subcommand until it is interrupted.

use clap::Args;
use maint_core::jiff::SignedDuration;
use maint_core::text::duration;

use super::interrupt::Interrupts;
use super::{Common, Exit, Output, exit, terminal, time};

/// The options of a subcommand that can be watched.
#[derive(Debug, Args)]
pub struct Watch {
    /// Refresh until Ctrl-C; the last result sets the exit code, and -o json prints one document per line
    #[arg(short, long)]
    watch: bool,
    /// Time between refreshes
    #[arg(long, value_name = "DURATION", default_value = "5s", requires = "watch", value_parser = time::parse_duration)]
    interval: SignedDuration,
}

impl Watch {
    /// Runs a subcommand once, or with `--watch` repeatedly. An error does not end the watch, because the API server
    /// may be on the node that is rebooting.
    pub async fn run(
        &self,
        common: &Common,
        subcommand: impl AsyncFn(&Common) -> anyhow::Result<Exit>,
    ) -> anyhow::Result<Exit> {
        if !self.watch {
            return subcommand(common).await;
        }
        let mut interrupts = Interrupts::listen()?;
        let is_text = common.output == Output::Text;
        let mut last = Exit::Interrupted;
        let mut ticks = tokio::time::interval(self.interval.unsigned_abs());
        loop {
            let refresh = terminal::capture(async {
                if is_text {
                    let note = format!("every {}; Ctrl-C stops", duration(self.interval.as_secs()));
                    terminal::stdout(common.style().dim(note))?;
                }
                subcommand(common).await
            });
            let (result, frame) = tokio::select! {
                biased;
                () = interrupts.next() => return Ok(last),
                refreshed = refresh => refreshed,
            };
            terminal::redraw(&frame, is_text)?;
            last = result.unwrap_or_else(|error| exit::report_error(&error));
            if last == Exit::Usage {
                return Ok(last);
            }
            ticks.reset();
            tokio::select! {
                biased;
                () = interrupts.next() => return Ok(last),
                _ = ticks.tick() => {}
            }
        }
    }
}

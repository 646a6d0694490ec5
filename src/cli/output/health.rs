//! Text output of the health verdict and of next steps.

use jiff::Timestamp;
use maint_core::api::NextStep;
use maint_core::health::Health;
use maint_core::text::command::plain;

use super::text::format_age;
use crate::cli::terminal::{Rest, Style, Text};

/// The most problems and the most details of one problem in text output. The JSON has all of them.
const MAX_SHOWN: usize = 10;
/// A longer step has its command on a line of its own.
const MAX_STEP_BYTES: usize = 78;
/// A longer chain of commands gets a line for each.
const MAX_CHAIN_BYTES: usize = 100;

/// Renders each problem with its cause and the command that helps, followed by an empty line.
pub fn problems(health: &Health, style: Style, now: Timestamp) -> Text {
    let mut text = Text::new();
    for problem in health.problems.iter().take(MAX_SHOWN) {
        text.line(style.headline(problem.level.status(), &problem.summary));
        text.indent(2).folded(&problem.details, MAX_SHOWN, Rest::Json);
        if let Some(since) = problem.since {
            text.indent(2).line(style.dim(format!("for {}", format_age(since, now))));
        }
        for step in [&problem.next].into_iter().chain(&problem.accept) {
            if plain(&step.to_string()).len() <= MAX_STEP_BYTES {
                text.indent(2).line(step.to_string());
            } else {
                write_step(&mut text, step);
            }
        }
        text.blank();
    }
    text.indent(0).count_rest(health.problems.len(), MAX_SHOWN, Rest::Json);
    text
}

/// Prints the advice, and below it the command, so that it can be copied.
pub(super) fn write_step(text: &mut Text, step: &NextStep) {
    text.indent(2).line(format!("{}:", step.advice));
    if step.command.line().len() > MAX_CHAIN_BYTES {
        text.indent(4).lines(&step.command.lines());
    } else {
        text.indent(4).line(&step.command);
    }
}

//! Text output of the health verdict and of next steps.

use jiff::Timestamp;
use maint_core::api::NextStep;
use maint_core::health::Health;
use maint_core::text::command::plain;
use maint_core::text::sanitize;

use super::text::{format_age, push};
use crate::cli::terminal::Style;

/// The most problems and the most details of one problem in text output. The JSON has all of them.
const MAX_SHOWN: usize = 10;
/// A longer step has its command on a line of its own.
const MAX_STEP_BYTES: usize = 78;
/// A longer chain of commands gets a line for each.
const MAX_CHAIN_BYTES: usize = 100;

/// Renders each problem with its cause and the command that helps, followed by an empty line.
pub fn problems(health: &Health, style: Style, now: Timestamp) -> String {
    let mut text = String::new();
    for problem in health.problems.iter().take(MAX_SHOWN) {
        let status = problem.level.status();
        push(&mut text, &format!("{} {}", style.mark(status), style.status(status, &sanitize(&problem.summary))));
        for detail in problem.details.iter().take(MAX_SHOWN) {
            push(&mut text, &format!("  {}", sanitize(detail)));
        }
        push_rest(&mut text, "  ", problem.details.len());
        if let Some(since) = problem.since {
            push(&mut text, &format!("  {}", style.dim(&format!("for {}", format_age(since, now)))));
        }
        for step in [&problem.next].into_iter().chain(&problem.accept) {
            if plain(&step.to_string()).len() <= MAX_STEP_BYTES {
                push(&mut text, &format!("  {}", sanitize(&step.to_string())));
            } else {
                push_step(&mut text, step);
            }
        }
        push(&mut text, "");
    }
    push_rest(&mut text, "", health.problems.len());
    text
}

fn push_rest(text: &mut String, indent: &str, total: usize) {
    if total > MAX_SHOWN {
        push(text, &format!("{indent}and {} more (-o json lists all)", total - MAX_SHOWN));
    }
}

/// Prints the advice, and below it the command, so that it can be copied.
pub(super) fn push_step(text: &mut String, step: &NextStep) {
    push(text, &format!("  {}:", sanitize(&step.advice)));
    let is_long = step.command.line().len() > MAX_CHAIN_BYTES;
    for line in if is_long { step.command.lines() } else { vec![step.command.clone()] } {
        push(text, &format!("    {line}"));
    }
}

//! Persists the circuit breaker, and announces when it opens and closes. A report of kind `breaker` holds the
//! notifications, so that each is sent once.

use super::Input;
use super::reports::{self, Update};
use crate::api::v1alpha1::ShortForm;
use crate::api::{MessageKind, Reason, ReportKind, Verdict};
use crate::command;
use crate::config::Severity;
use crate::messages::Notification;
use crate::scheduling::breaker::{self, Breaker, Reset};

/// The write to `maint-state` and the update of the report, if any.
pub(super) fn step(input: &Input<'_>) -> (Option<breaker::Update>, Option<Update>) {
    let Input { facts, settings, now, .. } = *input;
    if !breaker::is_known(facts) {
        return (None, None);
    }
    match Breaker::of(facts, settings, now) {
        Ok(state) => {
            let report = if state.is_open() { Some(opened(input, &state)) } else { closed(input) };
            (breaker::update(&state, facts, settings, now), report)
        }
        Err(error) => {
            let update = reports::open_or_new(input, ReportKind::Breaker);
            let notification = warning("the circuit breaker is unreadable").line(error.to_string());
            (None, Some(blocks(input, update, Verdict::Unknown, error.to_string(), notification)))
        }
    }
}

fn warning(headline: &str) -> Notification {
    Notification::new(MessageKind::Breaker, Severity::Warning, headline)
        .line("no unattended run starts; manual runs still work")
        .reason(Reason::BreakerOpen.as_str())
}

fn opened(input: &Input<'_>, state: &Breaker) -> Update {
    let mut update = reports::open_or_new(input, ReportKind::Breaker);
    if let Some(at) = state.opened_at {
        reports::name_after(&mut update, ReportKind::Breaker, at, input);
    }
    let runs = state.failed_runs.iter().map(|run| {
        format!("{run} on {}: {}", input.settings.local_time(run.at), command!("maint show {}", run.maintenance))
    });
    let mut short = ShortForm::new("the circuit breaker is open").clause(", so reboots wait").line(state.cause());
    if let Some(last) = state.failed_runs.last() {
        short = short.step("See why", &command!("maint show {}", last.maintenance));
    }
    let reset = breaker::next_step();
    let opened = warning("the circuit breaker is open").lines(runs).short(short.step(&reset.advice, &reset.command));
    blocks(input, update, Verdict::Blocked, state.cause(), opened)
}

fn blocks(
    input: &Input<'_>,
    mut update: Update,
    verdict: Verdict,
    cause: String,
    notification: Notification,
) -> Update {
    let is_new = update.status.verdict != verdict.as_str();
    update.status.check.get_or_insert_default().cause.clone_from(&cause);
    (update.status.verdict, update.status.message) = (verdict.to_string(), cause);
    reports::notify_failure(&mut update, notification.next_step(breaker::next_step()), is_new, input);
    update
}

fn closed(input: &Input<'_>) -> Option<Update> {
    reports::open(input.reports, ReportKind::Breaker)?;
    let mut update = reports::open_or_new(input, ReportKind::Breaker);
    let how = match Reset::last(input.facts, input.settings, input.now) {
        _ if input.settings.breaker.is_off() => "the breaker is disabled".to_owned(),
        Ok(Some(reset)) => format!("{} reset the breaker", reset.author()),
        _ => "the breaker's state was changed".to_owned(),
    };
    update.status.check.get_or_insert_default();
    update.status.verdict = Verdict::Clear.to_string();
    update.status.message = how.clone();
    if !update.status.outbox.is_empty() {
        let closed = Notification::new(MessageKind::Breaker, Severity::Info, "the circuit breaker is closed");
        reports::queue(&mut update, closed.line(how), input);
    }
    Some(update)
}

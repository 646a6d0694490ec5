//! Announces a halt and its end. A report of kind `halt` holds both notifications, so that each is sent once.

use super::Input;
use super::reports::{self, Update};
use crate::api::{
    Document as _, Halt, MessageKind, NextStep, ReportKind, Time, Unhalt, UnreadableDocument, Verdict, names,
};
use crate::command;
use crate::config::Severity;
use crate::facts::Restriction;
use crate::messages::Notification;
use crate::text::duration;

/// The update of the halt's report, if the halt has started, changed or ended.
pub(super) fn step(input: &Input<'_>) -> Option<Update> {
    // A halt that may exist is neither announced nor ended.
    match input.facts.user_halt(input.settings, input.now).ok()? {
        Restriction::Expired(_) => ended(input, |_| "the halt expired".to_owned()),
        Restriction::Active(halt) => started(input, &Ok(halt)),
        Restriction::Unreadable { error, .. } => started(input, &Err(error)),
        Restriction::None => {
            let map = input.facts.config_map(input.settings, names::CONTROL_CONFIG_MAP);
            let unhalt = map.and_then(|map| Unhalt::parse(map.data.get(names::CONTROL_UNHALT_KEY)?).ok());
            // A halt that was removed without `maint unhalt` leaves the document of an earlier one.
            ended(input, |since| match unhalt.filter(|unhalt| Some(unhalt.at) >= since.instant()) {
                Some(unhalt) => format!("{} removed the halt", unhalt.author()),
                None => "the halt was removed".to_owned(),
            })
        }
    }
}

fn started(input: &Input<'_>, halt: &Result<Halt, UnreadableDocument>) -> Option<Update> {
    let (cause, since, until) = match halt {
        Ok(halt) => (format!("halted by {}: {}", halt.author(), halt.reason), Some(halt.since), halt.until),
        Err(error) => (format!("the halt {error}"), None, None),
    };
    let mut update = reports::open_or_new(input, ReportKind::Halt);
    if let Some(since) = since {
        reports::name_after(&mut update, ReportKind::Halt, since, input);
    }
    let check = update.status.check.get_or_insert_default();
    let (told, deadline) = (vec![since.map(Time::from).unwrap_or_default().to_string()], until.map(Time::from));
    if (&check.cause, &check.told, &check.deadline) == (&cause, &told, &deadline) {
        return None;
    }
    (check.cause, check.told, check.deadline) = (cause.clone(), told, deadline);
    update.status.verdict = Verdict::Blocked.to_string();
    update.status.message = cause.clone();
    let halted = Notification::new(MessageKind::Halt, Severity::Warning, "maintenance is halted")
        .line(cause)
        .line("no run starts, and runs in flight are paused")
        .lines(until.map(|until| format!("the halt expires {}", input.settings.local_time(until))))
        .needs_action(halt.is_err())
        .next_step(NextStep::optional("To continue", command!("maint unhalt")));
    reports::queue(&mut update, halted, input);
    Some(update)
}

/// Closes the open report. `how` describes the end of the halt that started at the given time.
fn ended(input: &Input<'_>, how: impl FnOnce(&Time) -> String) -> Option<Update> {
    reports::open(input.reports, ReportKind::Halt)?;
    let mut update = reports::open_or_new(input, ReportKind::Halt);
    let check = update.status.check.get_or_insert_default().clone();
    let since = Time::from(check.told.first().map_or("", String::as_str));
    update.status.verdict = Verdict::Clear.to_string();
    update.status.message = how(&since);
    // The outbox is empty if the halt ended before it was announced.
    if !update.status.outbox.is_empty() {
        let age = since.instant().map(|since| duration(input.now.duration_since(since).as_secs()));
        let resumed = Notification::new(MessageKind::Halt, Severity::Info, "maintenance is no longer halted")
            .line(update.status.message.clone())
            .lines(age.map(|age| format!("{age} ago it was {}", check.cause)));
        reports::queue(&mut update, resumed, input);
    }
    Some(update)
}

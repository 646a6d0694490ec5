//! Watches the halt. Its key is its start time, and another reason or end is news too.

use super::Input;
use super::reports::{AlertCause, Condition};
use crate::api::{Document as _, Halt, ReportKind, Time, Unhalt, UnreadableDocument, names};
use crate::facts::Restriction;
use crate::messages::alerts::Repeat;
use crate::messages::monitor::{EndedBy, halted, unhalted};

pub(super) fn watch(input: &Input<'_>) -> Condition {
    let stored = input.stored(ReportKind::Halt);
    let since = stored.notified.first().and_then(|since| Time::from(since.as_str()).instant());
    let by = match input.facts.user_halt(input.settings, input.now) {
        // A halt that may exist is neither announced nor ended.
        Err(_) => return Condition::Unknown,
        Ok(Restriction::Active(halt)) => return problem(input, Ok(&halt)),
        Ok(Restriction::Unreadable { error, .. }) => return problem(input, Err(&error)),
        Ok(Restriction::Expired(_)) => EndedBy::Setting,
        Ok(Restriction::None) => {
            let map = input.facts.config_map(input.settings, names::CONTROL_CONFIG_MAP);
            let unhalt = map.and_then(|map| Unhalt::parse(map.data.get(names::CONTROL_UNHALT_KEY)?).ok());
            // A halt that was removed without `maint unhalt` leaves the document of an earlier one.
            let unhalt = unhalt.filter(|unhalt| since.is_none_or(|since| unhalt.at >= since));
            unhalt.map_or(EndedBy::Edit, |unhalt| EndedBy::User(unhalt.author()))
        }
    };
    Condition::Fine(unhalted(by, &stored.cause, since, input.now))
}

fn problem(input: &Input<'_>, halt: Result<&Halt, &UnreadableDocument>) -> Condition {
    let (alert, started) = (halted(halt, input.settings), halt.ok().map(|halt| halt.since));
    Condition::Wrong(AlertCause {
        cause: alert.report_message(),
        deadline: halt.ok().and_then(|halt| halt.until).map(Time::from),
        started,
        repeat: Some(Repeat::Never),
        ..AlertCause::new(alert, vec![started.map_or_default(Time::from).to_string()])
    })
}

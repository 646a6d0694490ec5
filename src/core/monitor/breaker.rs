//! Watches the circuit breaker, and persists it.

use super::Input;
use super::reports::{AlertCause, Condition};
use crate::api::Verdict;
use crate::messages::monitor::{EndedBy, closed_breaker, open_breaker, unreadable_breaker};
use crate::scheduling::breaker::{self, Breaker, Reset};

/// Also returns the write to `maint-state`, if any.
pub(super) fn watch(input: &Input<'_>) -> (Condition, Option<breaker::Update>) {
    let Input { facts, settings, now, .. } = *input;
    let state = match Breaker::from_facts(facts, settings, now) {
        _ if !breaker::is_known(facts) => return (Condition::Unknown, None),
        Ok(state) => state,
        Err(error) => {
            let problem = AlertCause::new(unreadable_breaker(&error), Vec::new());
            return (
                Condition::Wrong(AlertCause { verdict: Verdict::Unknown, cause: error.to_string(), ..problem }),
                None,
            );
        }
    };

    let condition = if state.is_open() {
        let problem = AlertCause::new(open_breaker(&state, settings), Vec::new());
        Condition::Wrong(AlertCause { started: state.opened_at, cause: state.cause(), ..problem })
    } else {
        Condition::Fine(closed_breaker(match Reset::last(facts, settings, now) {
            _ if settings.breaker.is_off() => EndedBy::Setting,
            Ok(Some(reset)) => EndedBy::User(reset.author()),
            _ => EndedBy::Edit,
        }))
    };
    (condition, breaker::update(&state, facts, settings, now))
}

//! Determines whether kured's alert filter can drop maint's response.
//!
//! A denial is one firing alert whose name starts with [`PREFIX`]. kured (`pkg/alerts`) ignores names that match
//! `--alert-filter-regexp`, or with `--alert-filter-match-only` those that do not. The names are not known in advance,
//! so this module searches the expression's automaton for matching and non-matching names with the prefix. Expressions
//! are compiled bytewise with ASCII classes, which is how Go defines `\w`, `\d` and `\b`.

use std::collections::BTreeSet;

use regex_automata::dfa::{Automaton, dense};
use regex_automata::util::primitives::StateID;
use regex_automata::util::{start, syntax};
use regex_automata::{Anchored, nfa::thompson};

/// Prefix of every alert name that maint sends.
pub const PREFIX: &str = "maint: ";
/// Maximum size of the automaton, in bytes.
const SIZE_LIMIT: usize = 4 * 1024 * 1024;

/// How many of maint's alert names an expression matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Matches {
    /// It matches none.
    None,
    /// It matches some, or may match some.
    Some,
    /// It matches all.
    All,
}

/// Classifies an expression against all names that start with [`PREFIX`].
///
/// # Errors
/// The expression is invalid, unsupported or too large.
pub fn matches(expression: &str) -> Result<Matches, String> {
    let automaton = dense::Builder::new()
        .configure(dense::Config::new().dfa_size_limit(Some(SIZE_LIMIT)).determinize_size_limit(Some(SIZE_LIMIT)))
        .syntax(syntax::Config::new().unicode(false).utf8(false))
        .thompson(thompson::Config::new().utf8(false).nfa_size_limit(Some(SIZE_LIMIT)))
        .build(expression)
        .map_err(|error| std::error::Error::source(&error).map_or_else(|| error.to_string(), ToString::to_string))?;
    let mut state =
        automaton.start_state(&start::Config::new().anchored(Anchored::No)).map_err(|error| error.to_string())?;
    for byte in PREFIX.bytes() {
        state = automaton.next_state(state, byte);
        if automaton.is_match_state(state) {
            // The DFA reports a match one byte late, so this match lies within the prefix.
            return Ok(Matches::All);
        }
    }
    Ok(match (all_match(&automaton, state), reaches_a_match(&automaton, state)) {
        (true, _) => Matches::All,
        (false, true) => Matches::Some,
        (false, false) => Matches::None,
    })
}

/// Whether every continuation from this state matches.
fn all_match(automaton: &dense::DFA<Vec<u32>>, from: StateID) -> bool {
    let (mut seen, mut open) = (BTreeSet::from([from]), vec![from]);
    while let Some(state) = open.pop() {
        if automaton.is_match_state(state) {
            continue;
        }
        if automaton.is_quit_state(state) || !automaton.is_match_state(automaton.next_eoi_state(state)) {
            return false;
        }
        open.extend((0..=u8::MAX).map(|byte| automaton.next_state(state, byte)).filter(|next| seen.insert(*next)));
    }
    true
}

fn reaches_a_match(automaton: &dense::DFA<Vec<u32>>, from: StateID) -> bool {
    let (mut seen, mut open) = (BTreeSet::from([from]), vec![from]);
    while let Some(state) = open.pop() {
        if automaton.is_match_state(state) || automaton.is_match_state(automaton.next_eoi_state(state)) {
            return true;
        }
        // A quit state leaves the result undecided, so assume a match.
        if automaton.is_quit_state(state) {
            return true;
        }
        open.extend((0..=u8::MAX).map(|byte| automaton.next_state(state, byte)).filter(|next| seen.insert(*next)));
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classifies_expressions() {
        let rows = [
            ("^RebootRequired$", Matches::None),
            ("^(RebootRequired|Watchdog)$", Matches::None),
            ("RebootRequired", Matches::Some),
            ("^Reboot", Matches::None),
            ("Watchdog|InfoInhibitor", Matches::Some),
            ("^main$", Matches::None),
            ("^maint: $", Matches::Some),
            ("^maint: ", Matches::All),
            ("^maint:", Matches::All),
            ("maint", Matches::All),
            ("^m", Matches::All),
            ("^maint: longhorn", Matches::Some),
            ("^maint: .*$", Matches::Some),
            ("(?s)^maint: .*$", Matches::All),
            (".*", Matches::All),
            (".", Matches::All),
            ("", Matches::All),
            (r"^\w+$", Matches::None),
            (r"\bnode\b", Matches::Some),
            (r"^[^:]+$", Matches::None),
            ("^MAINT: ", Matches::None),
            ("(?i)^MAINT: ", Matches::All),
        ];
        for (expression, expected) in rows {
            assert_eq!(matches(expression), Ok(expected), "{expression}");
        }
    }

    #[test]
    fn rejects_invalid_expressions() {
        for expression in ["(", "a{2,1}", r"\pL", "[z-a]"] {
            assert!(matches(expression).is_err(), "{expression}");
        }
        assert!(matches("(a{1000}){1000}").is_err(), "too large");
    }
}

//! Runs the test tables of gates.

use std::collections::BTreeSet;

use super::{Case, World, main_message, now, survivors};
use crate::api::{Finding, Reason, Status};
use crate::facts::{FailureKind, Observation};
use crate::gates::GateSpec;

/// A name, a change to the cluster, a change to the gate's input, and the expected status, reason and message.
pub(crate) type Row = (&'static str, fn(&mut World), fn(&mut Case), Status, Reason, &'static str);

/// A [`Row`] that starts from its own cluster.
pub(crate) type RowWithWorld =
    (&'static str, fn() -> World, fn(&mut World), fn(&mut Case), Status, Reason, &'static str);

/// Either kind of row.
pub(crate) trait AnyRow: Copy + 'static {
    /// The cluster that the row starts from, and its other columns.
    fn split(self, default: fn() -> World) -> (World, Row);
}

impl AnyRow for Row {
    fn split(self, default: fn() -> World) -> (World, Row) {
        (default(), self)
    }
}

impl AnyRow for RowWithWorld {
    fn split(self, _: fn() -> World) -> (World, Row) {
        (self.1(), (self.0, self.2, self.3, self.4, self.5, self.6))
    }
}

/// A gate, and the cluster that its rows start from.
pub(crate) struct Table(pub &'static GateSpec, pub fn() -> World);

impl Table {
    fn prepare(&self, row: &impl AnyRow) -> (World, Row) {
        let (mut world, row) = row.split(self.1);
        (row.1)(&mut world);
        (world, row)
    }

    /// The gate's input for a row.
    pub(crate) fn case(&self, row: &impl AnyRow) -> Case {
        let (mut world, row) = self.prepare(row);
        let mut case = world.case();
        (row.2)(&mut case);
        case
    }

    /// Checks the status and reason of each row, and that the finding's message contains the row's.
    pub(crate) fn check<'r, R: AnyRow>(&self, rows: impl IntoIterator<Item = &'r R>) {
        self.check_with(rows, |finding, message| finding.message.contains(message));
    }

    /// Like [`Self::check`], but the finding's [`main_message`] must equal the row's message.
    pub(crate) fn check_exact<'r, R: AnyRow>(&self, rows: impl IntoIterator<Item = &'r R>) {
        self.check_with(rows, |finding, message| main_message(finding) == message);
    }

    fn check_with<'r, R: AnyRow>(&self, rows: impl IntoIterator<Item = &'r R>, matches: fn(&Finding, &str) -> bool) {
        for row in rows {
            let (_, (name, _, _, status, reason, message)) = row.split(self.1);
            let finding = self.case(row).evaluate(self.0);
            assert_eq!((finding.status, finding.reason), (status, reason), "{name}: {finding:?}");
            assert!(matches(&finding, message), "{name}: expected `{message}`, found `{}`", finding.message);
        }
    }

    /// The [`survivors`] of blocking rows, each with the name of its row.
    pub(crate) fn survivors<'r, R: AnyRow>(
        &self,
        rows: impl IntoIterator<Item = &'r R>,
    ) -> Vec<(&'static str, String)> {
        let mut all = Vec::new();
        for (world, row) in rows.into_iter().map(|row| self.prepare(row)) {
            all.extend(survivors(self.0, &world, row.2).into_iter().map(|mutation| (row.0, mutation)));
        }
        all
    }
}

/// Asserts that each survivor ends with an allowed suffix, and returns the suffixes that none of them needed.
/// An entry of `allowed` is a suffix and its justification.
pub(crate) fn assert_allowed<'a>(survivors: &[(&str, String)], allowed: &[(&'a str, &str)]) -> Vec<&'a str> {
    let (mut unexpected, mut used) = (Vec::new(), BTreeSet::new());
    for (row, mutation) in survivors {
        match allowed.iter().find(|(suffix, _)| mutation.ends_with(suffix)) {
            Some((suffix, _)) => drop(used.insert(suffix)),
            None => unexpected.push(format!("{row}: {mutation}")),
        }
    }
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
    allowed.iter().map(|(suffix, _)| *suffix).filter(|suffix| !used.contains(suffix)).collect()
}

/// Like [`assert_allowed`], and each suffix must be needed.
pub(crate) fn assert_exactly_allowed(survivors: &[(&str, String)], allowed: &[(&str, &str)]) {
    assert_eq!(assert_allowed(survivors, allowed), Vec::<&str>::new(), "allowed, but no such mutation passes");
}

/// A source that could not be read.
pub(crate) fn failed<T>(kind: FailureKind) -> Observation<T> {
    Observation::Failed { kind, detail: "storage is (re)initializing".to_owned(), at: now() }
}

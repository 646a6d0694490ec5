//! The test tables of gates. Each gate's `tests::tables` returns them, and the tests of all gates run their rows.

use super::{Case, World, main_message};
use crate::api::{Finding, Moment, Reason, Status, Strategy, gate_table};
use crate::gates::GateSpec;

/// A name, a change to the cluster, a change to the gate's input, and the expected status, reason and message.
pub(crate) type Row = (&'static str, fn(&mut World), fn(&mut Case), Status, Reason, &'static str);

/// A [`Row`] without its expectation.
#[derive(Clone, Copy)]
pub(crate) struct When(&'static str, fn(&mut World), fn(&mut Case));

/// Starts a row that changes neither the cluster nor the gate's input.
pub(crate) const fn when(name: &'static str) -> When {
    When(name, same, start)
}

impl When {
    /// Changes the cluster.
    pub(crate) const fn cluster(self, change: fn(&mut World)) -> Self {
        Self(self.0, change, self.2)
    }

    /// Changes the gate's input.
    pub(crate) const fn input(self, change: fn(&mut Case)) -> Self {
        Self(self.0, self.1, change)
    }

    pub(crate) const fn passes(self, message: &'static str) -> Row {
        self.gives(Status::Pass, Reason::Passed, message)
    }

    pub(crate) const fn warns(self, reason: Reason, message: &'static str) -> Row {
        self.gives(Status::Warn, reason, message)
    }

    pub(crate) const fn blocks(self, reason: Reason, message: &'static str) -> Row {
        self.gives(Status::Block, reason, message)
    }

    pub(crate) const fn is_unknown(self, reason: Reason, message: &'static str) -> Row {
        self.gives(Status::Unknown, reason, message)
    }

    pub(crate) const fn does_not_apply(self, reason: Reason, message: &'static str) -> Row {
        self.gives(Status::NotApplicable, reason, message)
    }

    const fn gives(self, status: Status, reason: Reason, message: &'static str) -> Row {
        (self.0, self.1, self.2, status, reason, message)
    }
}

/// Rows, and the cluster that they start from.
pub(crate) struct Table {
    world: fn() -> World,
    rows: Vec<Row>,
    moments: &'static [Moment],
    configure: fn(&mut Case),
    matches: fn(&Finding, &str) -> bool,
}

/// A row at one moment.
pub(super) struct Example {
    pub row: Row,
    /// The cluster before the row's change.
    pub original: World,
    /// The cluster after it.
    pub world: World,
    pub case: Case,
}

impl Table {
    /// Rows whose message must be a part of the finding's.
    pub(crate) fn new(world: fn() -> World, rows: &[Row]) -> Self {
        let matches = |finding: &Finding, message: &str| finding.message.contains(message);
        Self { world, rows: rows.to_vec(), moments: &[Moment::Start], configure: start, matches }
    }

    /// Runs each row at each of these moments.
    pub(crate) fn at(self, moments: &'static [Moment]) -> Self {
        Self { moments, ..self }
    }

    /// Changes the gate's input before each row does.
    pub(crate) fn with(self, configure: fn(&mut Case)) -> Self {
        Self { configure, ..self }
    }

    /// Replaces the comparison of a finding with a row's message.
    pub(crate) fn matching(self, matches: fn(&Finding, &str) -> bool) -> Self {
        Self { matches, ..self }
    }

    /// Requires the finding's [`main_message`] to equal the row's.
    pub(crate) fn exact(self) -> Self {
        self.matching(|finding, message| main_message(finding) == message)
    }

    pub(super) fn examples(&self) -> impl Iterator<Item = Example> {
        let rows = self.rows.iter().flat_map(|row| self.moments.iter().map(move |moment| (*row, *moment)));
        let original = (self.world)();
        rows.map(move |(row, moment)| {
            let mut world = original.clone();
            (row.1)(&mut world);
            let mut case = Case { moment, ..world.case() };
            (self.configure)(&mut case);
            (row.2)(&mut case);
            Example { row, original: original.clone(), world, case }
        })
    }
}

/// The gate's input for a row.
pub(crate) fn case_of(world: fn() -> World, row: Row) -> Case {
    Table::new(world, &[row]).examples().next().expect("a row").case
}

/// Leaves the cluster as it is.
pub(crate) fn same(_: &mut World) {}

/// Leaves the gate's input as it is: at moment `start` without a run, unless the table changes that.
pub(crate) fn start(_: &mut Case) {}

/// Moves to a moment of [a run](Case::with_run).
pub(crate) fn at(case: &mut Case, moment: Moment) {
    *case = Case { moment, ..std::mem::take(case).with_run() };
}

pub(crate) fn handover(case: &mut Case) {
    at(case, Moment::Handover);
}

pub(crate) fn verify(case: &mut Case) {
    at(case, Moment::Verify);
}

pub(crate) fn settle(case: &mut Case) {
    at(case, Moment::Settle);
}

pub(crate) fn cordon_only(case: &mut Case) {
    case.strategy = Strategy::CordonOnly;
}

/// The reasons that separate tests cover.
#[rustfmt::skip]
const WITHOUT_ROW: &[Reason] = {
    use Reason::*;
    &[
        BreakerOpen, EtcdMembersUnknown, IdentityProviderOnlyOnTarget, JobRunningOnTarget, KuredAlertActive,
        KuredVersionUnknown, NoRoomElsewhere, NodeAddressChanged, OwnPodCannotRestart, ParallelRunConflict,
        PoolCanaryPending, PoolSoaking, WebhookOnlyOnTarget, WorkloadNotRecovered, PodAwayFromData,
        DeviceMissing, KuredBlockingPod, HostDeviceLeftBehind, ImagePullFailed, ServerNotUpgraded, PodMatchesNoNode,
        KernelSuspected,
    ]
};

/// Checks the finding of each row, and that the rows cover the gate.
fn check(gate: &GateSpec, tables: &[Table]) {
    let mut failures = Vec::new();
    for table in tables {
        for Example { row: (name, _, _, status, reason, message), case, .. } in table.examples() {
            let finding = case.evaluate(gate);
            if (finding.status, finding.reason) != (status, reason) || !(table.matches)(&finding, message) {
                let found = format!("{} {} `{}`", finding.status, finding.reason, finding.message);
                failures
                    .push(format!("{name} at {}: expected {status} {reason} `{message}`, found {found}", case.moment));
            }
        }
    }
    let rows = || tables.iter().flat_map(|table| &table.rows);
    let statuses = [Status::Pass, Status::Block].into_iter().filter(|status| rows().all(|row| row.3 != *status));
    failures.extend(statuses.map(|status| format!("no row has status {status}")));
    let reasons =
        gate.reasons.iter().filter(|reason| !WITHOUT_ROW.contains(reason) && rows().all(|row| row.4 != **reason));
    failures.extend(reasons.map(|reason| format!("no row has reason {reason}")));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

macro_rules! declare_tables {
    ($($(#[$doc:meta])* $variant:ident = $name:literal, $module:ident, $protection:ident;)*) => {
        /// Each gate with its tables.
        pub(super) fn of_all_gates() -> Vec<(&'static GateSpec, Vec<Table>)> {
            vec![$((&crate::gates::$module::GATE, crate::gates::$module::tests::tables()),)*]
        }

        $(#[test]
        fn $module() {
            check(&crate::gates::$module::GATE, &crate::gates::$module::tests::tables());
        })*
    };
}
gate_table!(declare_tables);

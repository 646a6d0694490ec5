//! The parameters of the drain benchmark: pod count, termination time and budgets.

use std::collections::BTreeMap;

/// The number of pods under the single budget.
const BUDGETED_PODS: usize = 20;
/// The number of groups when each has its own budget.
const GROUPS: usize = 10;

/// The budgets that cover the pods. Each allows one disruption at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Budgets {
    None,
    /// One budget over 20 of the pods.
    One,
    /// Ten budgets, each over a tenth of the pods.
    Ten,
}

/// Pods of one ReplicaSet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodGroup {
    pub name: String,
    pub replicas: usize,
    /// Whether a budget of the same name allows one disruption at a time.
    pub budget: bool,
}

/// One row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cell {
    pub pods: usize,
    /// A pod's termination time in seconds, as it appears in figure names.
    pub seconds: &'static str,
    pub budgets: Budgets,
    /// How often each side drains.
    pub rounds: usize,
    /// Whether maint keeps the last Ready replica. kubectl never does.
    pub guarded: bool,
}

impl Cell {
    /// The cell that is measured on every commit.
    pub const fn per_commit() -> Self {
        Self { pods: 110, seconds: "2", budgets: Budgets::None, rounds: 1, guarded: false }
    }

    /// All cells. Those with 2 s pods are drained three times.
    pub fn table() -> Vec<Self> {
        let mut cells = vec![];
        for budgets in [Budgets::None, Budgets::One, Budgets::Ten] {
            for (seconds, rounds) in [("0.2", 1), ("2", 3), ("30", 1)] {
                cells.extend([30, 110, 250].map(|pods| Self { pods, seconds, budgets, rounds, guarded: false }));
            }
        }
        // The guard affects only workloads without a budget.
        let free: Vec<Self> = cells.iter().copied().filter(|cell| cell.budgets == Budgets::None).collect();
        cells.extend(free.into_iter().map(|cell| Self { guarded: true, ..cell }));
        cells
    }

    /// The name in figures and filters, such as `110x2.one_budget`.
    pub fn name(&self) -> String {
        let budgets = match self.budgets {
            Budgets::None => "",
            Budgets::One => ".one_budget",
            Budgets::Ten => ".ten_budgets",
        };
        let guarded = if self.guarded { ".guarded" } else { "" };
        format!("{}x{}{budgets}{guarded}", self.pods, self.seconds)
    }

    /// Each cell has its own namespace, because the previous one may still be terminating.
    pub fn namespace(&self) -> String {
        format!("bench-{}", self.name().replace(['.', '_'], "-"))
    }

    /// Its ReplicaSets.
    pub fn groups(&self) -> Vec<PodGroup> {
        let group = |name: String, replicas, budget| PodGroup { name, replicas, budget };
        match self.budgets {
            Budgets::None => vec![group("free".to_string(), self.pods, false)],
            Budgets::One => {
                vec![
                    group("free".to_string(), self.pods - BUDGETED_PODS, false),
                    group("kept".to_string(), BUDGETED_PODS, true),
                ]
            }
            Budgets::Ten => (0..GROUPS).map(|i| group(format!("kept-{i}"), self.pods / GROUPS, true)).collect(),
        }
    }

    /// How many pods of each group may be disrupted at a time.
    pub fn max_disruptions(&self) -> BTreeMap<String, Option<usize>> {
        self.groups().into_iter().map(|group| (group.name, group.budget.then_some(1))).collect()
    }

    /// The performance targets for this cell.
    pub fn targets(&self) -> Targets {
        if self.guarded {
            return Targets { faster: None, limit: None, requests: None };
        }
        let compared = self.pods == 110 && self.seconds == "2" && self.budgets == Budgets::None;
        let pods = u32::try_from(self.pods).unwrap_or(u32::MAX);
        Targets {
            faster: compared.then_some(4.0),
            limit: compared.then_some(1.2).or((self.budgets != Budgets::None).then_some(1.3)),
            requests: (self.budgets == Budgets::None).then_some(f64::from(pods) * 1.2 + 20.0),
        }
    }
}

/// The targets of a cell. `None` means that there is no target.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Targets {
    /// The minimum speedup over kubectl, from program start until the node is drained.
    pub faster: Option<f64>,
    /// The maximum ratio to the best possible time, in which terminations and replacements overlap.
    pub limit: Option<f64>,
    /// The maximum number of requests during the drain.
    pub requests: Option<f64>,
}

impl Targets {
    /// Describes each missed target.
    pub fn missed(&self, faster: f64, limit: f64, requests: f64) -> Vec<String> {
        let mut missed = vec![];
        if let Some(expected) = self.faster.filter(|expected| faster < *expected) {
            missed.push(format!(
                "{faster:.2} times faster than kubectl from program start, expected at least {expected:.1}"
            ));
        }
        if let Some(expected) = self.limit.filter(|expected| limit > *expected) {
            missed.push(format!("{limit:.2} times the limit, expected at most {expected:.1}"));
        }
        if let Some(expected) = self.requests.filter(|expected| requests > *expected) {
            missed.push(format!("{requests:.0} requests, expected at most {expected:.0}"));
        }
        missed
    }
}

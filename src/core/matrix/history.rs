//! What changed over several sweeps: pairs that come and go, and pairs that healed.
//!
//! Right after a boot the tunnels of k3s are added, removed and added again, so one green sweep proves little
//! (rke2#7899); and there are clusters in which single cells fail now and then for months (k3s#13279). A verdict that
//! proves nothing neither breaks nor heals a pair.

use std::collections::BTreeMap;

use super::{CellVerdict, Matrix};

/// What one pair did over the sweeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PathHistory {
    /// Sweeps in which it could be judged.
    pub evaluated: usize,
    /// Sweeps of those in which it was not whole.
    pub failed: usize,
    /// How often it changed between whole and not whole.
    pub changes: usize,
    /// Whether it was whole when it was judged last; none if it never was.
    pub last_passed: Option<bool>,
}

impl PathHistory {
    /// Changes of a pair between whole and not whole from which it is said to come and go. One change is a pair that
    /// broke or one that healed.
    pub const FLAPPING_CHANGES: usize = 2;

    /// It comes and goes.
    #[must_use]
    pub const fn is_flapping(&self) -> bool {
        self.changes >= Self::FLAPPING_CHANGES
    }

    /// It was not whole in an earlier sweep, is whole in the last, and did not come and go.
    #[must_use]
    pub fn has_recovered(&self) -> bool {
        !self.is_flapping() && self.failed > 0 && self.last_passed == Some(true)
    }

    fn add(&mut self, verdict: CellVerdict) {
        let passed = match verdict {
            CellVerdict::Green => true,
            CellVerdict::Broken | CellVerdict::Unhealthy | CellVerdict::ServerDown => false,
            CellVerdict::Unknown => return,
        };
        self.evaluated += 1;
        self.failed += usize::from(!passed);
        self.changes += usize::from(self.last_passed.is_some_and(|before| before != passed));
        self.last_passed = Some(passed);
    }
}

/// What every pair did, by API server and node, over sweeps in their order.
#[must_use]
pub fn path_histories<'a>(sweeps: impl IntoIterator<Item = &'a Matrix>) -> BTreeMap<(&'a str, &'a str), PathHistory> {
    let mut found: BTreeMap<(&str, &str), PathHistory> = BTreeMap::new();
    for cell in sweeps.into_iter().flat_map(|matrix| &matrix.cells) {
        found.entry((&cell.server, &cell.node)).or_default().add(cell.verdict);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::super::testing::matrix;
    use super::*;

    #[test]
    fn detects_flapping_and_recovery() {
        // Signs of one pair over sweeps: judged, red, changes, flaps, healed.
        let rows = [
            (".", (1, 0, 0), false, false),
            ("...", (3, 0, 0), false, false),
            ("x", (1, 1, 0), false, false),
            (".x", (2, 1, 1), false, false),
            ("x.", (2, 1, 1), false, true),
            (".x.", (3, 1, 2), true, false),
            ("x.x", (3, 2, 2), true, false),
            ("x?x", (2, 2, 0), false, false),
            ("x?.", (2, 1, 1), false, true),
            (".u.d.", (5, 2, 4), true, false),
            ("??", (0, 0, 0), false, false),
            ("xu", (2, 2, 0), false, false),
        ];
        for (signs, numbers, flaps, healed) in rows {
            let sweeps: Vec<Matrix> = signs.chars().map(|sign| matrix(&[&sign.to_string()])).collect();
            let all = path_histories(&sweeps);
            let history = all[&("s1", "s1")];
            assert_eq!((history.evaluated, history.failed, history.changes), numbers, "{signs}");
            assert_eq!((history.is_flapping(), history.has_recovered()), (flaps, healed), "{signs}");
        }
    }
}

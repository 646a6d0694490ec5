//! Tracks paths across sweeps to detect flapping and recovery.
//!
//! k3s adds and removes tunnels repeatedly after a boot, so one passing sweep is weak evidence (rke2#7899). In some
//! clusters, single paths fail intermittently for months (k3s#13279). An unknown verdict does not change a path's
//! state.

use std::collections::BTreeMap;

use super::{Matrix, PathVerdict};

/// The history of one path across sweeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PathHistory {
    /// Number of sweeps with a conclusive result.
    pub evaluated: usize,
    /// Number of sweeps in which the path failed.
    pub failed: usize,
    /// Number of transitions between passing and failing.
    pub changes: usize,
    /// Whether the last conclusive result passed, or `None` if there was none.
    pub last_passed: Option<bool>,
}

impl PathHistory {
    /// Number of transitions at which a path counts as flapping. A single transition is a failure or a recovery.
    pub const FLAPPING_CHANGES: usize = 2;

    /// Whether the path is flapping.
    pub const fn is_flapping(&self) -> bool {
        self.changes >= Self::FLAPPING_CHANGES
    }

    /// Whether the path failed earlier, passed in the last sweep and is not flapping.
    pub fn has_recovered(&self) -> bool {
        !self.is_flapping() && self.failed > 0 && self.last_passed == Some(true)
    }

    fn add(&mut self, verdict: PathVerdict) {
        let passed = match verdict {
            PathVerdict::Reachable => true,
            PathVerdict::Broken | PathVerdict::Unhealthy | PathVerdict::ServerDown => false,
            PathVerdict::Unknown => return,
        };
        self.evaluated += 1;
        self.failed += usize::from(!passed);
        self.changes += usize::from(self.last_passed.is_some_and(|before| before != passed));
        self.last_passed = Some(passed);
    }
}

/// The history of each path, keyed by API server and node. `sweeps` must be in chronological order.
pub fn path_histories<'a>(sweeps: impl IntoIterator<Item = &'a Matrix>) -> BTreeMap<(&'a str, &'a str), PathHistory> {
    let mut found: BTreeMap<(&str, &str), PathHistory> = BTreeMap::new();
    for path in sweeps.into_iter().flat_map(|matrix| &matrix.paths) {
        found.entry((&path.server, &path.node)).or_default().add(path.verdict);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::super::testing::matrix;
    use super::*;

    #[test]
    fn detects_flapping_and_recovery() {
        // One path across sweeps: (evaluated, failed, changes), flapping, recovered.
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

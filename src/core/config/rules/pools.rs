//! Validation rules for `[[pools]]`.

use super::{MAX_TIMEOUT, Violations, path};
use crate::config::{NodeLimit, PodSelection, Pool, Settings};

/// Applies `problem` to every pool and reports the results under `key`.
fn check_pools(s: &Settings, key: &str, problem: impl Fn(&[Pool], &Pool) -> Option<String>) -> Violations {
    let mut violations = Violations::new();
    for (index, pool) in s.pools.iter().enumerate() {
        if let Some(problem) = problem(&s.pools[..index], pool) {
            violations.push((path(&["pools", &index.to_string(), key]), problem));
        }
    }
    violations
}

pub(super) fn selectors(s: &Settings) -> Violations {
    check_pools(s, "name", |earlier, pool| {
        let first = earlier.iter().find(|other| covers(other, pool))?;
        Some(format!("is `{}`, a pool that stays empty because pool `{}` selects its nodes", pool.name, first.name))
    })
}

/// Whether a pool is known to select all nodes of another one.
fn covers(pool: &Pool, other: &Pool) -> bool {
    pool.selector.is_empty() || pool.selector.selector() == other.selector.selector()
}

pub(super) fn windows(s: &Settings) -> Violations {
    check_pools(s, "windows", |_, pool| {
        let unknown = pool.windows.iter().find(|name| s.windows.iter().all(|window| window.name != **name))?;
        Some(format!("contains `{unknown}`, which is not the name of a window"))
    })
}

pub(super) fn limits(s: &Settings) -> Violations {
    let mut violations = check_pools(s, "max_unavailable", |_, pool| match pool.max_unavailable {
        NodeLimit::Count(1..) | NodeLimit::Percent(1..=100) => None,
        NodeLimit::Count(_) => Some("is 0, expected at least 1".to_owned()),
        NodeLimit::Percent(percent) => Some(format!("is {percent}%, expected 1% to 100%")),
    });
    violations.extend(check_pools(s, "max_nodes_per_window", |_, pool| {
        (pool.max_nodes_per_window == Some(0)).then(|| "is 0, expected at least 1".to_owned())
    }));
    violations
}

pub(super) fn soak(s: &Settings) -> Violations {
    check_pools(s, "soak_seconds", |_, Pool { soak_seconds, .. }| {
        if (0..=MAX_TIMEOUT).contains(soak_seconds) {
            return None;
        }
        Some(format!("is {soak_seconds}, expected 0 to {MAX_TIMEOUT}"))
    })
}

pub(super) fn zone_labels(s: &Settings) -> Violations {
    check_pools(s, "zone_label", |_, Pool { zone_label, .. }| {
        // A label key alone is a valid selector.
        let is_key = zone_label.parse::<PodSelection>().is_ok_and(|parsed| {
            parsed.selector().expressions.iter().all(|(key, ..)| key == zone_label) && zone_label.trim() == zone_label
        });
        (!is_key).then(|| format!("is `{zone_label}`, which is not a label key"))
    })
}

//! Validation rules for `[canary]`.

use super::{Violations, is_dns_label, path};
use crate::config::Settings;

pub(super) fn keys(s: &Settings) -> Violations {
    let canary = &s.canary;
    let is_name = canary.name.len() <= 253 && canary.name.trim_end_matches('.').split('.').all(is_dns_label);
    [
        ("name", !is_name && !canary.name.is_empty(), "is not a valid DNS name"),
        ("queries", !(1..=1000).contains(&canary.queries), "must be between 1 and 1000"),
        ("max_lost", canary.max_lost >= canary.queries, "must be less than `queries`"),
        ("timeout_seconds", !(1..=3600).contains(&canary.timeout_seconds), "must be between 1 and 3600"),
    ]
    .into_iter()
    .filter(|(_, wrong, _)| *wrong)
    .map(|(key, _, problem)| (path(&["canary", key]), problem.to_owned()))
    .collect()
}

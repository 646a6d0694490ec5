//! What `[canary]` must hold.

use super::super::Settings;
use super::{Violations, is_dns_label, path};

pub(super) fn keys(s: &Settings) -> Violations {
    let canary = &s.canary;
    let is_name = canary.name.len() <= 253 && canary.name.trim_end_matches('.').split('.').all(is_dns_label);
    [
        ("enabled", canary.enabled && canary.image.is_empty(), "is true, and `image` is empty"),
        ("name", !is_name, "is no DNS name"),
        ("queries", !(1..=1000).contains(&canary.queries), "is not 1 to 1000"),
        ("max_lost", canary.max_lost >= canary.queries, "is not below `queries`"),
        ("timeout_seconds", !(1..=3600).contains(&canary.timeout_seconds), "is not 1 to 3600"),
    ]
    .into_iter()
    .filter(|(_, wrong, _)| *wrong)
    .map(|(key, _, problem)| (path(&["canary", key]), problem.to_owned()))
    .collect()
}

//! Selectors for finding the pods of DaemonSets.

use std::collections::{BTreeMap, BTreeSet};

use super::{DaemonSet, FailureKind, Item, Listed, Observation};

/// Selects the pods of one DaemonSet.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodSelector {
    /// The DaemonSet's namespace.
    pub namespace: String,
    /// The DaemonSet's `matchLabels`. Empty if it uses only expressions.
    pub labels: BTreeMap<String, String>,
}

impl PodSelector {
    /// Formats the selector for the API: `a=b,c=d`.
    pub fn text(&self) -> String {
        self.labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",")
    }

    /// Returns the distinct selectors of the DaemonSets that match a predicate. `whose` describes them in errors.
    /// Fails if the DaemonSets are unknown, or one is malformed and so might match.
    pub fn of_daemon_sets(
        daemon_sets: &Listed<DaemonSet>,
        whose: &str,
        is_match: impl Fn(&DaemonSet) -> bool,
    ) -> Result<Vec<Self>, (FailureKind, String)> {
        let items = match daemon_sets {
            Observation::Known { value, .. } => value,
            Observation::Failed { kind, detail, .. } => {
                let text = format!("cannot read the DaemonSets to find {whose} pods: {detail}");
                return Err((*kind, text));
            }
            Observation::Absent { .. } | Observation::NotQueried => {
                let text = format!("cannot find {whose} pods because the DaemonSets were not read");
                return Err((FailureKind::Server, text));
            }
        };
        let mut found = BTreeSet::new();
        for item in items {
            match item {
                Item::Valid(daemon_set) if is_match(daemon_set) => {
                    let namespace = daemon_set.metadata.namespace.clone();
                    found.insert(Self { namespace, labels: daemon_set.selector.clone() });
                }
                Item::Valid(_) => {}
                Item::Malformed(malformed) => {
                    let text = format!("{malformed}; this DaemonSet might be {whose}, so some pods could be missed");
                    return Err((FailureKind::Partial, text));
                }
            }
        }
        Ok(found.into_iter().collect())
    }
}

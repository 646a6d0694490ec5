//! Derives the selectors for kured's pods from its DaemonSets.

use super::location::kured_container;
use crate::facts::{DaemonSet, FailureKind, Listed, PodSelector};

/// The distinct selectors of all DaemonSets that run kured.
///
/// # Errors
/// The DaemonSets are unknown, or one is malformed and may be kured's.
pub fn pod_selectors(daemon_sets: &Listed<DaemonSet>) -> Result<Vec<PodSelector>, (FailureKind, String)> {
    PodSelector::of_daemon_sets(daemon_sets, "kured's", |set| kured_container(set).is_some())
}

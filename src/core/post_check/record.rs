//! Reads what the service and `maint shutdown` recorded of the workloads before a boot.

use crate::api::{WorkingPods, WorkingRecord};
use crate::config::Settings;
use crate::facts::Facts;

/// The workloads that worked before the last boot of a checked node, or before a shutdown. `None` without a record from
/// that time.
pub(super) fn before_boot(facts: &Facts, settings: &Settings) -> Option<WorkingPods> {
    crate::mutant!(IgnoresRecord => return None);
    let (record, shutdown) = (facts.working_record(settings), facts.unverified_shutdown(settings));

    let of_service =
        record.filter(|record| is_from_earlier_boot(record, facts, settings)).map(|record| record.workloads);
    match shutdown {
        Some(shutdown) => Some(of_service.unwrap_or_default().without(&shutdown.crashing).merged(&shutdown.workloads)),
        None => of_service,
    }
}

/// Whether a checked node has booted since the record.
fn is_from_earlier_boot(record: &WorkingRecord, facts: &Facts, settings: &Settings) -> bool {
    let mut checked = facts.nodes.valid().filter(|node| !node.is_ignored(settings));
    checked.any(|node| record.has_other_boot(&node.metadata.name, &node.boot_id))
}

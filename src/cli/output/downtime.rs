//! The time that workloads had no Ready pod, as table rows.

use maint_core::api::v1alpha1::{DowntimeStatus, WorkloadDowntime};

use crate::cli::terminal::local_time;

/// The title of the rows.
pub(super) const TITLE: &str = "time without a Ready pod";

/// One row for each workload that was or may have been down.
pub(super) fn rows(downtime: &DowntimeStatus) -> Vec<Vec<String>> {
    let mut rows: Vec<Vec<String>> = downtime.affected().map(row).collect();
    if downtime.workloads_left_out > 0 {
        rows.push(vec![format!("{} more", downtime.workloads_left_out), "not listed".to_owned()]);
    }
    if !downtime.complete && !rows.is_empty() {
        // The count of a run in flight is stored only now and then.
        let until = downtime.affected().filter_map(|one| one.counted_until.as_ref()).min_by_key(|at| at.instant());
        let note = until.map_or_default(|at| format!("counted until {}", local_time::event(at)));
        rows.push(vec!["(incomplete)".to_owned(), note]);
    }
    rows
}

fn row(one: &WorkloadDowntime) -> Vec<String> {
    let part = if one.database { "primary of " } else { "" };
    vec![format!("{part}{} {}/{}", one.kind, one.namespace, one.name), one.time()]
}

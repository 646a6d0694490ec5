//! Faults between maint and kured, each on an installation of both. In every case no node reboots without a grant, at
//! most one node is down at a time, and no lock or cordon is left. [`Partners::ensure_safe`] checks this against the
//! audit log and the responses that each kured received.
//!
//! The fault-free case is in `kured_night.rs`.

mod actions;
mod all;
mod leaders;
mod locks;
pub(super) mod responses;

use std::sync::Arc;

use anyhow::Result;

use super::kured_partner::{AUTO, Partners};
use super::run::workload;
use super::{Case, case};
use crate::harness::Cluster;
use crate::harness::maint::Maint;
use crate::harness::service::Route;
use crate::harness::wait::Limit;

pub fn cases() -> Vec<Case> {
    vec![
        case("kured::no_reboot_while_maint_is_down", responses::unavailable),
        case("kured::foreign_query_starts_nothing", responses::stranger),
        case("kured::locks_of_others_start_nothing", locks::foreign),
        case("kured::a_go_is_withdrawn_before_the_lock", locks::withdrawn),
        case("kured::leader_changes_between_go_and_lock", leaders::changes),
        case("kured::a_slow_answer_is_waited_for", responses::slow),
        case("kured::both_replicas_go_in_the_middle", responses::both_replicas_down),
        case("kured::its_query_hangs_after_the_cordon", responses::hangs),
        case("kured::locks_of_others_appear_after_the_cordon", locks::foreign_after_cordon),
        Case {
            limit: Limit::seconds("case", 360),
            ..case("kured::leader_is_killed_in_every_phase", leaders::killed_in_every_phase)
        },
        Case {
            limit: Limit::seconds("case", 480),
            ..case("kured::all_nodes_request_under_faults", all::request_reboots)
        },
        case("kured::leader_is_killed_while_backing_out", leaders::killed_while_backing_out),
        case("kured::its_lock_is_wiped_twice", locks::wiped),
        Case {
            limit: Limit::seconds("case", 360),
            ..case("kured::two_at_a_time_for_kured_is_one_for_maint", locks::two_slots)
        },
        case("kured::its_drain_fails", actions::drain_fails),
        case("kured::its_reboot_command_fails", actions::reboot_fails),
        case("kured::it_is_killed_while_it_holds_the_lock", actions::killed_with_the_lock),
        case("kured::its_api_server_stops", actions::api_server_stops),
        case("kured::it_asks_once_an_hour", actions::once_an_hour),
        case("kured::it_exits_and_is_not_restarted", actions::gone),
    ]
}

/// The node that requests a reboot. The replicas initially use the API servers of the other two nodes.
const NODE: &str = "worker2";
/// The hand-over timeout exceeds three kured periods but is short enough to wait for. One sweep is enough, because
/// these cases do not break the matrix.
const SHORT: [(&str, u64); 4] =
    [("handover_timeout_seconds", 30), ("sweeps", 1), ("sweep_interval_seconds", 1), ("settle_for_seconds", 1)];

/// Installs maint and kured with these changes to kured's flags. Starts nothing.
pub(super) async fn installed(cluster: &Arc<Cluster>, changes: &[(&str, &str)]) -> Result<Partners> {
    let maint = Maint::install_with(cluster, &SHORT, AUTO).await?;
    Partners::install(cluster, maint, changes).await
}

/// Starts a workload, maint and kured with this route, and waits for the node's Maintenance.
async fn start_with_request(cluster: &Arc<Cluster>, route: Route) -> Result<(Partners, String)> {
    workload(cluster, 2).await?;
    let mut partners = installed(cluster, &[]).await?;
    let name = start_partners(&mut partners, route).await?;
    Ok((partners, name))
}

/// Starts maint and kured and returns the name of the node's Maintenance.
async fn start_partners(partners: &mut Partners, route: Route) -> Result<String> {
    partners.service.set(NODE, route)?;
    partners.kureds.set_reboot_required(NODE, true)?;
    partners.kureds.start()?;
    partners.start_maint().await?;
    partners.wait_request(NODE).await
}

//! Fixtures for the report tests.
//!
//! `src/cli/output.rs` includes this file too, so it refers to core by its crate name.

use jiff::Timestamp;

use maint_core::api::v1alpha1::{DnsEvent, DnsStatus, Maintenance, MaintenanceSpec, MaintenanceStatus};

/// Returns a time on the date that all these tests use.
pub(super) fn at(time: &str) -> Timestamp {
    format!("2026-11-30T{time}Z").parse().expect("a time")
}

/// Builds the Maintenance `worker2-x7k2m`, in `phase` since 01:20:00, and applies `with` to its status.
pub(super) fn maintenance(phase: &str, with: impl FnOnce(&mut MaintenanceStatus)) -> Maintenance {
    let spec = MaintenanceSpec {
        node_name: "worker2".into(),
        scope: "reboot".into(),
        action: "pod".into(),
        trigger: "manual".into(),
        requested_by: "anna@desk".into(),
        reason: "kernel update".into(),
        ..MaintenanceSpec::default()
    };
    let mut maintenance = Maintenance::new("worker2-x7k2m", spec);
    maintenance.metadata.uid = Some("u-1".into());
    maintenance.metadata.creation_timestamp =
        Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(at("01:00:00")));
    let mut status = MaintenanceStatus {
        phase: phase.into(),
        strategy: "drain".into(),
        reboots: true,
        step_started_at: Some("2026-11-30T01:20:00Z".into()),
        ..MaintenanceStatus::default()
    };
    with(&mut status);
    maintenance.status = Some(status);
    maintenance
}

/// A DNS record in which the only endpoint was down for a few seconds.
pub(super) fn dns_outage() -> DnsStatus {
    let at = |second: u8| format!("2026-11-30T01:10:{second:02}Z");
    let events = [(0, Some(1)), (10, Some(0)), (14, None), (20, Some(1))];
    DnsStatus {
        min_ready: Some(0),
        last_ready: Some(1),
        changes: 2,
        zero_ready_seconds: 4,
        unknown_seconds: 6,
        unwatched_seconds: 5,
        counted_until: Some(at(30).as_str().into()),
        events: events.map(|(second, ready)| DnsEvent { at: at(second).as_str().into(), ready }).to_vec(),
        events_left_out: 0,
    }
}

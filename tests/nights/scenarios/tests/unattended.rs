//! Approvals, the circuit breaker and nodes that keep failing, over several windows of one night.

use maint_core::api::v1alpha1::{Maintenance, MaintenanceStatus};
use maint_core::api::{Phase, Reason, Trigger};
use maint_core::config::Mode;
use maint_engine::request::Field;

use super::*;
use crate::scenarios::kured::maintenance_key;
use crate::scenarios::scenario::{SUCCESS, add_blocked_database, unblock_pod};

/// The windows `a` from 02:00 to 02:03, `b` from 02:04 to 02:07, and `c` from 02:08 on.
pub(super) fn three_windows(settings: &mut Settings, mode: Mode) {
    let window = |(name, start, end)| {
        format!("[[windows]]\nname = '{name}'\ndays = ['mon']\nstart = '{start}'\nend = '{end}'\nzone = 'UTC'\n")
    };
    let windows = [("a", "02:00", "02:03"), ("b", "02:04", "02:07"), ("c", "02:08", "03:00")].map(window).concat();
    let parsed = Settings::parse(&format!("expected_duration_seconds = 60\n{windows}"), "test").expect("settings");
    (settings.windows, settings.expected_duration_seconds) = (parsed.windows, 60);
    (settings.mode, settings.max_nodes_per_window) = (mode, 2);
}

async fn until(sim: &Simulation, time: &str) {
    let at: Timestamp = format!("2026-11-30T{time}Z").parse().expect("a time");
    sleep(at.duration_since(sim.cluster.clock().now()).try_into().expect("a time in the future")).await;
}

async fn request(sim: &Simulation, maintenance: &str, node: &str) {
    Person::new(sim, "person").create_request((maintenance, node), Trigger::Unattended, "reboot", "pod", false).await;
    sleep(Duration::from_secs(2)).await;
}

fn status(sim: &Simulation, maintenance: &str) -> MaintenanceStatus {
    let stored = sim.object(&maintenance_key(maintenance)).expect("a record");
    serde_json::from_value::<Maintenance>(Value::clone(&stored)).expect("a Maintenance").status.expect("a status")
}

fn assert_blocked(sim: &Simulation, maintenance: &str, reason: Reason) {
    let status = status(sim, maintenance);
    let is_blocked = status.findings.iter().any(|finding| finding.reason.as_str() == reason.as_str());
    assert!(status.phase == Phase::Pending && is_blocked, "{maintenance}: {status:#?}");
}

/// Kills both replicas at their next write. They restart without their memory.
pub(super) fn restart(sim: &Simulation) {
    let mut inner = sim.cluster.lock();
    for name in REPLICAS {
        let next = inner.faults.writes(name) + 1;
        inner.faults.on_write(name, next, Fault::StopAnswered);
    }
}

/// Runs a scenario in which the target succeeds in the end. Returns the headlines of the notifications of one kind.
fn headlines(scenario: &Scenario, kind: &str) -> Vec<String> {
    let result = run_scenario_with(Transport::Typed, scenario, &Plan { seed: 1, ..Plan::default() });
    assert_eq!((result.end.outcome.as_str(), &result.violations), ("Proven", &Vec::new()), "{}", details(&result));
    let mut seen = std::collections::BTreeSet::new();
    let of_kind = result.history.notifications.iter().filter(|(id, _)| id.ends_with(kind) && seen.insert(id.clone()));
    of_kind.filter_map(|(_, text)| text.lines().next().map(str::to_owned)).collect()
}

#[test]
#[ignore = "long"]
fn an_approval_lapses_with_its_window_and_an_unapproved_request_delays_no_other() {
    async fn script(sim: &Simulation) {
        let person = Person::new(sim, "person");
        request(sim, "n2-older", "n2").await;
        request(sim, MAINTENANCE, TARGET).await;
        until(sim, "02:01:00").await;
        person.set_hold(true).await;
        person.send(Field::Approved).await;
        until(sim, "02:01:10").await;
        assert!(status(sim, MAINTENANCE).approval.is_some_and(|approval| approval.valid));
        restart(sim);
        until(sim, "02:07:30").await;
        person.set_hold(false).await;
        until(sim, "02:09:00").await;
        assert_blocked(sim, MAINTENANCE, Reason::ApprovalRequired);
        person.send(Field::Approved).await;
        sim.until_phase(&["Succeeded"]).await;
        assert_blocked(sim, "n2-older", Reason::ApprovalRequired);
    }
    let configure = |settings: &mut Settings| three_windows(settings, Mode::Approve);
    let mut found = headlines(&Scenario { configure, script: |sim| Box::pin(script(sim)), ..SUCCESS }, "/approval");
    found.sort_by_key(|headline| headline.starts_with("n2"));
    let (asks, approved, other) = ("n1 needs your approval", "n1 is approved", "n2 needs your approval");
    assert_eq!(found, [asks, approved, asks, approved, other, other, other]);
}

#[test]
fn the_breaker_survives_a_restart_and_the_deletion_of_its_runs() {
    async fn script(sim: &Simulation) {
        let person = Person::new(sim, "person");
        request(sim, "n1-first", TARGET).await;
        until(sim, "02:04:30").await;
        let failed = status(sim, "n1-first");
        assert!(failed.phase == Phase::Failed, "{failed:#?}");
        assert!(person.delete("/apis/maint.dev/v1alpha1/maintenances/n1-first").await);
        unblock_pod(sim);
        restart(sim);
        request(sim, MAINTENANCE, TARGET).await;
        until(sim, "02:09:00").await;
        assert_blocked(sim, MAINTENANCE, Reason::BreakerOpen);
        assert!(status(sim, MAINTENANCE).term > failed.term);
        person.reset_breaker().await;
    }
    let configure = |settings: &mut Settings| {
        three_windows(settings, Mode::Auto);
        settings.breaker.max_failed_runs = 1;
    };
    let scenario =
        Scenario { prepare: add_blocked_database, configure, script: |sim| Box::pin(script(sim)), ..SUCCESS };
    assert_eq!(headlines(&scenario, "/breaker"), ["the circuit breaker is open", "the circuit breaker is closed"]);
}

#[test]
#[ignore = "long"]
fn a_node_that_keeps_failing_goes_after_a_newer_request() {
    async fn script(sim: &Simulation) {
        request(sim, "n1-first", TARGET).await;
        until(sim, "02:03:30").await;
        request(sim, "n1-second", TARGET).await;
        until(sim, "02:07:30").await;
        unblock_pod(sim);
        request(sim, MAINTENANCE, TARGET).await;
        request(sim, "n3-newer", "n3").await;
        sim.until(|sim| sim.phase() != "Pending").await;
        assert_eq!(status(sim, "n3-newer").outcome.as_str(), "Proven");
    }
    let configure = |settings: &mut Settings| three_windows(settings, Mode::Auto);
    let scenario =
        Scenario { prepare: add_blocked_database, configure, script: |sim| Box::pin(script(sim)), ..SUCCESS };
    // A failed drain leaves maint's pod on n1, and the leader on n3 can hand over only to that one.
    for replica_nodes in [None, Some(["n3", TARGET])] {
        assert_eq!(headlines(&Scenario { replica_nodes, ..scenario }, "/repeat"), ["n1 keeps requesting a reboot"]);
    }
}

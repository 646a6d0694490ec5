//! A rolling reboot that is stored in the cluster.

use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec, Roll};
use maint_core::api::{Phase, Trigger};
use maint_engine::request::Field;

use super::*;
use crate::scenarios::kured::{self, KuredSimulation, maintenance_key};
use crate::scenarios::scenario::{SUCCESS, add_blocked_database};

/// Creates the requests of a roll, each with its name and node.
pub(crate) async fn store(sim: &Simulation, requests: &[(&str, &str)]) {
    let size = i64::try_from(requests.len()).expect("few");
    for (position, &(name, node)) in (1..).zip(requests) {
        let spec = MaintenanceSpec {
            node_name: node.to_owned(),
            scope: "reboot".to_owned(),
            action: "pod".into(),
            trigger: Trigger::Manual.into(),
            // Shorter than a run.
            start_timeout_seconds: Some(45),
            roll: Some(Roll { id: "a".to_owned(), position, size }),
            ..MaintenanceSpec::default()
        };
        Person::new(sim, "person").create(&Maintenance::new(name, spec)).await;
    }
}

pub(crate) fn get(sim: &Simulation, name: &str) -> Maintenance {
    serde_json::from_value(Value::clone(&sim.object(&maintenance_key(name)).expect("a record"))).expect("a Maintenance")
}

fn outcome(sim: &Simulation, name: &str) -> String {
    get(sim, name).status.unwrap_or_default().outcome.to_string()
}

/// Runs a scenario in which the target ends with this outcome. Returns the texts of the notifications.
fn notifications(scenario: &Scenario, outcome: &str) -> BTreeMap<String, String> {
    let result = run_scenario_with(Transport::Typed, scenario, &Plan { seed: 1, ..Plan::default() });
    assert_eq!((result.end.outcome.as_str(), &result.violations), (outcome, &Vec::new()), "{}", details(&result));
    result.history.notifications.iter().cloned().collect()
}

#[test]
fn a_roll_loses_a_cancelled_node_and_continues_in_order_under_another_leader() {
    async fn script(sim: &Simulation) {
        store(sim, &[("first", "n3"), ("second", "n2"), (MAINTENANCE, TARGET)]).await;
        sim.until(|sim| get(sim, "first").phase() == Phase::Returning).await;
        Person::new(sim, "person").send_to("second", Field::Cancel, false).await;
        sim.until(|sim| sim.phase() != "Pending").await;
        assert_eq!([outcome(sim, "first"), outcome(sim, "second")], ["Proven", "Cancelled"]);
        assert!(get(sim, "second").status.is_some_and(|status| status.node.is_none()), "n2 was not changed");
    }
    // The leader is on the last node, and hands over to a replica on a node of the roll.
    let scenario = Scenario { replica_nodes: Some([TARGET, "n2"]), script: |sim| Box::pin(script(sim)), ..SUCCESS };
    let sent = notifications(&scenario, "Proven");
    assert!(sent.values().any(|text| text.contains("the rolling reboot continues with n1")), "{sent:#?}");
}

#[test]
fn a_failed_run_ends_the_rest_of_its_roll_with_one_notification() {
    async fn script(sim: &Simulation) {
        store(sim, &[(MAINTENANCE, TARGET), ("second", "n2"), ("third", "n3")]).await;
        while ["second", "third"].into_iter().any(|name| get(sim, name).phase() == Phase::Pending) {
            sleep(Duration::from_secs(1)).await;
        }
        assert_eq!([outcome(sim, "second"), outcome(sim, "third")], ["RollStopped"; 2]);
        // Time for the delivery.
        sleep(Duration::from_secs(10)).await;
    }
    let scenario = Scenario { prepare: add_blocked_database, script: |sim| Box::pin(script(sim)), ..SUCCESS };
    let sent = notifications(&scenario, "DrainDeadline");
    let stopped: Vec<&String> = sent.values().filter(|text| text.contains("the rolling reboot stopped")).collect();
    assert!(matches!(stopped[..], [text] if text.contains("maint reboot n2 n3")), "{sent:#?}");
}

#[test]
#[ignore = "long"]
fn a_failed_roll_stops_the_requests_of_kured() {
    async fn script(sim: &KuredSimulation) {
        // The roll starts just before the window, and fails in it.
        sleep(Duration::from_secs(200)).await;
        store(&sim.base, &[("first", TARGET), ("second", "n2")]).await;
    }
    let scenario = kured::Scenario {
        prepare: add_blocked_database,
        configure: |settings| (settings.action.pod.enabled, settings.run.drain_timeout_seconds) = (true, 90),
        sentinels: &["n2", "n3"],
        script: |sim| Box::pin(script(sim)),
        ..kured::scenario::SUCCESS
    };
    let result = sample::block_on(kured::simulate(Transport::Typed, &scenario, &Plan { seed: 1, ..Plan::default() }));
    assert_eq!(result.violations, Vec::new(), "{}", result.details());
    assert!(result.finished && result.end.boots.values().all(|boots| *boots == 0), "{}", result.details());
    let skipped = result.end.reports.iter().flat_map(|report| &report.status).flat_map(|status| &status.skipped);
    let reasons: Vec<&str> = skipped.map(|node| node.reason.as_str()).collect();
    assert_eq!(reasons, ["WindowStopped"; 2], "{}", result.details());
}

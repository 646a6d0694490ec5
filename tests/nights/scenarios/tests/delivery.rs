//! Delivery across leader changes: a crash loses nothing, and a planned hand-over repeats nothing.

use std::sync::atomic::{AtomicU64, Ordering};

use super::*;

/// The time that a request takes to the receiver, and its response takes back.
const LATENCY: Duration = Duration::from_secs(2);

fn run(scenario: &Scenario) -> SimulationResult {
    let result = run_scenario_with(Transport::Typed, scenario, &Plan { seed: 1, ..Plan::default() });
    assert!(result.finished && result.violations.is_empty(), "{:#?}\n{}", result.violations, details(&result));
    result
}

/// The number and kind of each delivered notification.
fn delivered(result: &SimulationResult) -> Vec<&str> {
    result.history.notifications.iter().filter_map(|(id, _)| Some(id.split_once('/')?.1)).collect()
}

fn kill_leader(sim: &Simulation) {
    sim.cluster.lock().faults.stop(REPLICAS[0]);
}

#[test]
#[ignore = "long"]
fn a_crash_at_any_step_of_a_delivery_loses_nothing() {
    static ATTEMPT: AtomicU64 = AtomicU64::new(0);
    static SECONDS: AtomicU64 = AtomicU64::new(0);
    async fn script(sim: &Simulation) {
        sim.mail.set_latency(LATENCY);
        Person::new(sim, "person").request("reboot", "pod", false).await;
        while sim.mail.attempts() < ATTEMPT.load(Ordering::Relaxed) {
            sleep(Duration::from_millis(100)).await;
        }
        sleep(Duration::from_secs(SECONDS.load(Ordering::Relaxed))).await;
        kill_leader(sim);
    }
    // The attempt and the seconds into it: before the receiver has the request, before the response, and after it.
    let rows: [(u64, u64, &[&str]); 5] = [
        (1, 1, &["0/started", "1/finished"]),
        (1, 3, &["0/started", "0/started", "1/finished"]),
        (1, 8, &["0/started", "1/finished"]),
        (2, 1, &["0/started", "1/finished"]),
        (2, 3, &["0/started", "1/finished", "1/finished"]),
    ];
    for (attempt, seconds, expected) in rows {
        ATTEMPT.store(attempt, Ordering::Relaxed);
        SECONDS.store(seconds, Ordering::Relaxed);
        let result = run(&Scenario { script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS });
        assert_eq!(delivered(&result), expected, "{seconds}s into attempt {attempt}");
        let outbox = result.maintenance().and_then(|maintenance| maintenance.status).expect("a status").outbox;
        assert_eq!(outbox[0].message_ids["slack"], outbox[1].message_ids["slack"], "the next leader edits the message");
    }
}

#[test]
fn a_planned_hand_over_repeats_nothing() {
    async fn script(sim: &Simulation) {
        sim.mail.set_latency(LATENCY);
        sleep(Duration::from_secs(2)).await;
        let person = Person::new(sim, "person");
        person.request_reboot("first", "n3").await;
        sleep(Duration::from_secs(5)).await;
        // The leader hands over as soon as the first run ends.
        person.request("reboot", "pod", false).await;
    }
    let replica_nodes = Some([TARGET, "n2"]);
    let result = run(&Scenario { replica_nodes, script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS });
    assert!(writes_of(&result, REPLICAS[1]).any(|step| step.resource == "maintenances"), "no hand-over");
    assert_eq!(delivered(&result), ["0/started", "1/finished", "0/started", "1/finished"]);
}

#[test]
fn the_next_leader_delivers_for_a_finished_run() {
    async fn script(sim: &Simulation) {
        Person::new(sim, "person").request("reboot", "pod", false).await;
        sim.until_phase(&["Settling"]).await;
        sim.mail.set_down(true);
        sim.until(|_| false).await;
        sleep(Duration::from_secs(10)).await;
        kill_leader(sim);
        sim.mail.set_down(false);
    }
    let result = run(&Scenario { script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS });
    assert_eq!(delivered(&result), ["0/started", "1/finished"]);
}

#[test]
fn a_test_is_sent_once_and_its_result_is_published() {
    async fn script(sim: &Simulation) {
        let person = Person::new(sim, "person");
        for (id, error) in [("a", Value::Null), ("b", Value::from("***: connection refused"))] {
            sim.mail.set_down(!error.is_null());
            person.request_notify_test(id).await;
            sleep(Duration::from_secs(80)).await;
            let state = sim.object(&ObjectKey::new("", "configmaps", "maint", "maint-state")).expect("the state");
            let read =
                |key: &str| serde_json::from_str::<Value>(state["data"][key].as_str().expect(key)).expect("JSON");
            let result = read("notify-test");
            assert_eq!((&result["id"], &result["receivers"][0]["error"]), (&Value::from(id), &error));
            assert_eq!(read("receivers"), serde_json::json!([{"name": "slack", "kind": "slack"}]));
        }
        sim.mail.set_down(false);
        kill_leader(sim);
        person.request("reboot", "pod", false).await;
    }
    let result = run(&Scenario { script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS });
    assert_eq!(delivered(&result), ["0/test", "0/started", "1/finished"]);
}

//! Tests the writes that result from a query.

use super::*;

/// Removes all Maintenances. `annotated` controls the annotation that kured sets before it queries.
fn no_maintenance(fixture: &Fixture, annotated: bool) {
    fixture.change(|world| {
        world.maintenances.clear();
        world.node["spec"] = json!({});
        world.node["metadata"]["annotations"] = json!({});
        if annotated {
            let since = "2026-03-01T01:00:00Z";
            world.node["metadata"]["annotations"] = json!({"weave.works/kured-reboot-in-progress": since});
        }
    });
}

const METRICS: &str = "http://10.42.1.7:8080/metrics";

#[tokio::test(start_paused = true)]
async fn a_forged_query_creates_no_maintenance() {
    let metric = |value: &str| format!("kured_reboot_required{{node=\"worker2\"}} {value}\n");
    let rows: [(&str, Option<IpAddr>, bool, Option<String>, bool); 7] = [
        ("kured's address", KURED, false, None, true),
        ("a stale annotation", OTHER, true, Some(metric("0")), false),
        ("the metric", OTHER, false, Some(metric("1")), true),
        ("nothing", OTHER, false, None, false),
        ("the metric says no", OTHER, false, Some(metric("0")), false),
        ("no address", None, false, Some(String::new()), false),
        ("a mapped address", "::ffff:10.42.1.7".parse().ok(), false, None, true),
    ];
    for (row, from, annotated, metrics, requested) in rows {
        let fixture = Fixture::simulated();
        no_maintenance(&fixture, annotated);
        let page = metrics.map(|body| (METRICS.to_owned(), Ok((200, body))));
        fixture.pages.responses.lock().expect("lock").extend(page);
        assert_eq!(
            fixture.query(from).await,
            "maint: reboot request for worker2 received; no run is planned yet",
            "{row}"
        );
        let expected: Vec<String> = requested.then(|| "wish worker2-0f3c9a1b-1".to_owned()).into_iter().collect();
        assert_eq!(fixture.fake.writes(), expected, "{row}");
    }
    for (row, change) in [
        ("no pod", (|world| world.pods.clear()) as fn(&mut World)),
        ("not Ready", |world| world.pods[0]["status"]["conditions"] = json!([])),
    ] {
        let fixture = Fixture::simulated();
        no_maintenance(&fixture, true);
        fixture.change(change);
        fixture.query(KURED).await;
        assert_eq!((fixture.fake.writes(), fixture.pages.requests.lock().expect("lock").len()), (vec![], 0), "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn records_a_query_only_if_it_adds_information() {
    let fixture = Fixture::simulated();
    fixture.change(|world| world.maintenances[0]["status"]["intent"] = Value::Null);
    let no = "maint: worker2 is drained and waiting for kured's first query after the cordon";
    fixture.query(KURED).await;
    assert_eq!(fixture.fake.writes(), [format!("asked worker2-1 1 Kured {no}")]);
    // The Maintenance now has the annotation. No further write is needed until the epoch increases.
    let last_query = json!({"at": fixture.env.clock.now(), "answer": no, "epoch": 1, "source": "kured"}).to_string();
    fixture.change(|world| world.maintenances[0]["metadata"]["annotations"] = json!({"maint.dev/asked": last_query}));
    fixture.wait_for_rate_limit().await;
    fixture.query(OTHER).await;
    assert_eq!(fixture.fake.writes().len(), 1);
    fixture.change(|world| world.maintenances[0]["status"]["kured"]["askEpoch"] = json!(2));
    fixture.wait_for_rate_limit().await;
    fixture.query(KURED).await;
    assert_eq!(fixture.fake.writes()[1..], [format!("asked worker2-1 2 Kured {no}")]);
}

#[tokio::test(start_paused = true)]
async fn retries_a_failed_write_at_the_next_query() {
    let fixture = Fixture::simulated();
    fixture.change(|world| world.conflict = true);
    assert_eq!(fixture.query(KURED).await, "go");
    fixture.change(|world| world.conflict = false);
    fixture.wait_for_rate_limit().await;
    assert_eq!(fixture.query(KURED).await, "go");
    assert_eq!(fixture.fake.writes(), ["asked worker2-1 1 Kured go"]);
}

#[tokio::test(start_paused = true)]
async fn the_response_does_not_wait_for_writes() {
    let fixture = Fixture::simulated();
    no_maintenance(&fixture, false);
    let started = fixture.env.clock.instant();
    // The metrics endpoint hangs.
    fixture.handler.respond("worker2", OTHER).await;
    assert_eq!(fixture.env.clock.instant().duration_since(started), Duration::ZERO);
    assert_eq!(fixture.env.tasks.count(), 1);
    fixture.env.clock.sleep(METRICS_TIMEOUT + Duration::from_millis(1)).await;
    assert_eq!((fixture.env.tasks.count(), fixture.fake.writes()), (0, vec![]));
}

#[tokio::test(start_paused = true)]
async fn records_queries_in_a_finished_run_until_its_grant_is_closed() {
    let fixture = Fixture::simulated();
    fixture.change(|world| {
        let status = &mut world.maintenances[0]["status"];
        status["phase"] = json!("Failed");
        status["intent"] = Value::Null;
        status["kured"]["askEpoch"] = json!(2);
        status["kured"]["closing"] = json!({"epoch": 2, "pod": "", "used": false});
    });
    fixture.query(KURED).await;
    let recorded = fixture.fake.writes().iter().filter(|write| write.starts_with("asked worker2-1 2 Kured ")).count();
    assert_eq!(recorded, 1, "{:?}", fixture.fake.writes());
}

#[tokio::test(start_paused = true)]
async fn the_metric_at_kureds_port_confirms_a_pending_request() {
    let fixture = Fixture::simulated();
    let last_query =
        json!({"at": fixture.env.clock.now(), "answer": "no", "epoch": 1, "source": "elsewhere"}).to_string();
    fixture.change(|world| {
        world.maintenances[0]["status"]["phase"] = json!("Pending");
        world.maintenances[0]["metadata"]["annotations"] = json!({"maint.dev/asked": last_query});
        world.daemon_set["spec"]["template"]["spec"]["containers"][0]["args"] = json!(["--metrics-port=9000"]);
    });
    for (value, writes) in [(0, 0), (1, 1)] {
        let page = Ok((200, format!("kured_reboot_required{{node=\"worker2\"}} {value}\n")));
        *fixture.pages.responses.lock().expect("lock") = vec![(METRICS.replace("8080", "9000"), page)];
        fixture.wait_for_rate_limit().await;
        fixture.query(OTHER).await;
        assert_eq!(fixture.fake.writes().len(), writes);
    }
}

#[tokio::test(start_paused = true)]
async fn records_once_that_the_backoff_holds_a_request_back() {
    let fixture = Fixture::simulated();
    let ended = fixture.env.clock.now() - maint_core::jiff::SignedDuration::from_secs(60);
    fixture.change(|world| {
        world.maintenances[0]["metadata"]["creationTimestamp"] = json!(ended);
        world.maintenances[0]["spec"]["action"] = json!("pod");
        world.maintenances[0]["spec"]["bootID"] = world.node["status"]["nodeInfo"]["bootID"].clone();
        world.maintenances[0]["status"] = json!({"phase": "Failed", "stepStartedAt": ended});
    });
    fixture.query(None).await;
    assert!(fixture.fake.writes().is_empty(), "the query is not confirmed");
    fixture.wait_for_rate_limit().await;
    let response = fixture.query(KURED).await;
    assert!(response.ends_with("because the last run did not reboot it"), "{response}");
    assert_eq!(fixture.fake.writes(), [format!("asked worker2-1 0 Kured {response}")]);
    let last_query = json!({"at": fixture.env.clock.now(), "answer": response, "source": "kured"}).to_string();
    fixture.change(|world| world.maintenances[0]["metadata"]["annotations"] = json!({"maint.dev/asked": last_query}));
    fixture.wait_for_rate_limit().await;
    fixture.query(KURED).await;
    assert_eq!(fixture.fake.writes().len(), 1);
}

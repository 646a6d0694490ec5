//! Tests the content and timing of responses.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_grant_requires_a_fresh_read() {
    let fixture = Fixture::simulated();
    assert_eq!(fixture.query(KURED).await, "go");
    // kured queries again immediately, as it does after a failed drain.
    let again = "maint: worker2 was just queried; a grant requires a fresh check";
    assert_eq!(fixture.query(KURED).await, again);
    fixture.wait_for_rate_limit().await;
    fixture.change(|world| world.maintenances[0]["status"]["kured"]["closing"] = json!({"epoch": 2}));
    assert_eq!(fixture.query(KURED).await, "maint: worker2: its grant was withdrawn");
    // The grant is valid again, but the cache still holds the refusal.
    fixture.change(|world| world.maintenances[0]["status"]["kured"]["closing"] = Value::Null);
    assert_eq!(fixture.query(KURED).await, "maint: worker2: its grant was withdrawn");
    fixture.wait_for_rate_limit().await;
    assert_eq!(fixture.query(KURED).await, "go");
    assert_eq!(fixture.fake.reads.load(Ordering::SeqCst), 3);
    // Without a leader, the grant is not renewed.
    fixture.env.clock.sleep(Duration::from_secs(30)).await;
    assert!(fixture.query(KURED).await.starts_with("maint: worker2: its grant expired at "));
}

#[tokio::test(start_paused = true)]
async fn a_timeout_is_a_refusal() {
    for delay in [Duration::from_millis(801), Duration::from_secs(2), Duration::from_hours(24)] {
        let fixture = Fixture::simulated();
        fixture.change(|world| world.delay = delay);
        let started = fixture.env.clock.instant();
        let reply = fixture.handler.respond("worker2", KURED).await;
        assert_eq!(fixture.env.clock.instant().duration_since(started), BUDGET, "{delay:?}");
        assert_eq!(verdict(&reply), "maint: the API server did not respond in time for worker2", "{delay:?}");
    }
    let fixture = Fixture::simulated();
    fixture.change(|world| world.delay = Duration::from_millis(799));
    assert_eq!(fixture.query(KURED).await, "go");
}

#[tokio::test(start_paused = true)]
async fn concurrent_queries_cause_few_reads() {
    let fixture = Fixture::simulated();
    fixture.change(|world| world.delay = Duration::from_millis(500));
    let queries = (0..500).map(|number| {
        let (handler, node) = (Arc::clone(&fixture.handler), format!("worker{number}"));
        async move { handler.respond(&node, OTHER).await }
    });
    let started = fixture.env.clock.instant();
    let texts: Vec<String> = futures_util::future::join_all(queries).await.iter().map(verdict).collect();
    assert!(fixture.env.clock.instant().duration_since(started) <= BUDGET);
    assert_eq!(texts.iter().filter(|text| *text == "go").count(), 1, "worker2 alone has a grant");
    assert!(texts.iter().all(|text| text == "go" || text.starts_with("maint: ")));
    let most = fixture.fake.max_concurrent.load(Ordering::SeqCst);
    assert!(most <= MAX_CONCURRENT_READS, "{most}");
    // The same node, which is now in the cache.
    fixture.wait_for_rate_limit().await;
    let before = fixture.fake.reads.load(Ordering::SeqCst);
    let queries = (0..500).map(|_| {
        let handler = Arc::clone(&fixture.handler);
        async move { handler.respond("worker2", OTHER).await }
    });
    let texts: Vec<String> = futures_util::future::join_all(queries).await.iter().map(verdict).collect();
    assert_eq!(texts.iter().filter(|text| *text == "go").count(), 1);
    assert_eq!(fixture.fake.reads.load(Ordering::SeqCst) - before, 1);
    println!("figure kured.looks_of_500_questions {} looks", fixture.fake.reads.load(Ordering::SeqCst));
}

#[tokio::test(start_paused = true)]
async fn an_invalid_node_name_causes_no_read() {
    let fixture = Fixture::simulated();
    let long = "a".repeat(254);
    for name in ["", "$(KURED_NODE_ID)", "Worker2", "worker2,metadata.name!=x", "a..b", "-a", "a-", "wörker", &long] {
        let reply = fixture.handler.respond(name, KURED).await;
        assert_eq!(reply.status, 422, "{name}");
    }
    assert_eq!(fixture.fake.reads.load(Ordering::SeqCst), 0);
    let reply = fixture.handler.respond("worker7", KURED).await;
    assert_eq!(verdict(&reply), "maint: node worker7 not found; kured's --node-id must be the node name");
    assert_eq!((fixture.fake.writes(), fixture.env.tasks.count()), (vec![], 0));
}

#[tokio::test(start_paused = true)]
async fn refusals_are_errors_if_kured_filters_alerts() {
    let fixture = Fixture::simulated();
    fixture.change(|world| {
        world.maintenances.clear();
        world.daemon_set["spec"]["template"]["spec"]["containers"][0]["args"] = json!(["--alert-filter-regexp=^maint"]);
    });
    assert_eq!(fixture.handler.respond("worker2", KURED).await.status, 422);
    fixture.wait_for_rate_limit().await;
    fixture.change(|world| world.daemon_set["spec"]["template"]["spec"]["containers"][0]["args"] = json!([]));
    assert_eq!(fixture.handler.respond("worker2", KURED).await.status, 200);
}

#[tokio::test(start_paused = true)]
async fn status_shows_the_last_query() {
    let fixture = Fixture::simulated();
    fixture.query(KURED).await;
    let shown = fixture.handler.status();
    assert_eq!(
        (&shown[0]["node"], &shown[0]["answer"], &shown[0]["source"]),
        (&json!("worker2"), &json!("go"), &json!("kured"))
    );
}

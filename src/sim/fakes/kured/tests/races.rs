//! Tests of kured's behavior in races with maint and other writers.

use std::time::Duration;

use super::flags::{gated, lock_of, measured, minute};
use super::world::World;
use crate::fakes::kured::response::QueryResponse;
use crate::fakes::kured::settings::Settings;

const HOLD: &str = r#"{"nodeID":"maint","metadata":{"unschedulable":false},"created":"2026-11-30T01:00:00Z","TTL":0}"#;

type Row = (&'static str, fn(&str));

fn started_world(seed: u64, nodes: &[&str], settings: &Settings, lock: Option<&str>) -> World {
    let mut world = World::new(seed, nodes, settings);
    world.set_lock(lock);
    world.run(200);
    world
}

const ROWS: &[Row] = &[
    ("a restart consumes a grant and frees the lock", |row| {
        let mut world = started_world(1, &["a", "b"], &minute(), Some(HOLD));
        world.set_lock(Some(&lock_of("a", false)));
        world.restart("a");
        world.run_until(100, |world| world.lock().is_none());
        assert_eq!((world.rebooted().as_str(), world.lock()), ("", None), "{row}");
        world.run(70);
        assert!(world.lock().is_some(), "{row}: the next one takes it");
    }),
    ("after a release, the next waiting node reboots within one period", |row| {
        let mut world = started_world(2, &["a", "b", "c"], &minute(), Some(HOLD));
        world.set_lock(Some(&lock_of("a", false)));
        world.run(1200);
        let released =
            world.locks.iter().find(|(at, lock)| lock.is_none() && *at > world.reboots[0].at).expect("free").0;
        let next = world.reboots[1].at.duration_since(released).as_secs_f64();
        assert!(next < 61.0, "{row}: {next}");
    }),
    ("if maint dies before it takes the lock back, the next node reboots", |row| {
        let mut world = started_world(3, &["a", "b"], &minute(), Some(HOLD));
        world.set_lock(Some(&lock_of("a", true)));
        world.run(1200);
        assert_eq!((world.rebooted().as_str(), world.cordoned().as_str()), ("a b", "a"), "{row}: b is not gated");
    }),
    ("revoking the lock during the drain delay does not stop the reboot", |row| {
        let settings = Settings { drain_delay: Duration::from_secs(30), ..minute() };
        let mut world = started_world(4, &["a"], &settings, Some(HOLD));
        world.set_lock(Some(&lock_of("a", false)));
        assert!(world.run_until(61, |world| world.has_logged("a", "Delaying drain for 30s")), "{row}");
        assert!(!world.is_cordoned("a"), "{row}: not cordoned yet");
        world.set_lock(Some(HOLD));
        world.run(35);
        assert_eq!((world.rebooted(), world.lock()), ("a".to_owned(), Some(HOLD.to_owned())), "{row}");
    }),
    ("an unlimited drain keeps the lock until its TTL; another node starts, and the first stays cordoned", |row| {
        let settings = Settings { lock_ttl: Duration::from_secs(200), ..minute() };
        let mut world = World::new(5, &["a", "b"], &settings);
        world.stuck_pod("a");
        world.stuck_pod("b");
        world.run_until(300, |world| world.lock().is_some());
        let first = if world.holds("a") { "a" } else { "b" };
        world.run(160);
        assert!(world.holds(first) && world.rebooted().is_empty(), "{row}");
        world.run(120);
        let second = if first == "a" { "b" } else { "a" };
        assert!(world.holds(second), "{row}: expired");
        world.free_stuck_pod(first);
        world.run(300);
        assert_eq!(world.rebooted(), first, "{row}: half drained throughout");
        assert!(world.is_cordoned(first) && world.holds(second), "{row}: it returned without the lock");
    }),
    ("a lock held by a deleted node blocks forever", |row| {
        let ghost = lock_of("gone", false);
        let mut world = started_world(6, &["a"], &minute(), Some(&ghost));
        world.run(7200);
        assert_eq!((world.rebooted(), world.lock()), (String::new(), Some(ghost)), "{row}");
        world.set_lock(None);
        world.run(61);
        assert_eq!(world.rebooted(), "a", "{row}: cleared");
    }),
    ("a node that is cordoned when it takes the lock is never uncordoned", |row| {
        let mut world = started_world(7, &["a"], &gated(minute()), None);
        world.cordon("a");
        world.open.insert("a".to_owned());
        world.run(400);
        world.host("a").required = true;
        world.run(400);
        assert_eq!((world.rebooted().as_str(), world.cordoned().as_str(), world.lock()), ("a a", "a", None), "{row}");
    }),
    ("mixing concurrency 1 and 2 blocks the process with concurrency 1", |row| {
        let mut world = World::new(8, &["a", "b"], &minute());
        world.set_lock(Some(r#"{"maxOwners":2,"locks":[]}"#));
        world.host("b").settings.concurrency = 2;
        world.restart("b");
        world.run(1200);
        assert_eq!(world.rebooted(), "b", "{row}: only the process with concurrency 2 reboots");
        assert!(world.has_logged("a", "Lock already held: "), "{row}");
    }),
    ("any node can take a deleted lock", |row| {
        let mut world = started_world(9, &["a"], &minute(), Some(HOLD));
        world.set_lock(None);
        world.run(62);
        assert_eq!(world.rebooted(), "a", "{row}");
    }),
    ("a restart during the drain releases the lock, and uncordons unless the node was already cordoned", |row| {
        for cordoned in [false, true] {
            let mut world = started_world(10, &["a"], &gated(minute()), None);
            world.stuck_pod("a");
            if cordoned {
                world.cordon("a");
            }
            world.open.insert("a".to_owned());
            world.run_until(120, |world| world.requests("a", "POST eviction").next().is_some());
            world.open.clear();
            world.restart("a");
            world.run(100);
            assert_eq!((world.lock(), world.is_cordoned("a")), (None, cordoned), "{row}: {cordoned}");
            assert_eq!(world.rebooted(), "", "{row}");
        }
    }),
    ("kured continues if maint stops responding after the lock is taken", |row| {
        let mut world = started_world(11, &["a"], &gated(minute()), None);
        world.open.insert("a".to_owned());
        world.when(
            |world| world.holds("a"),
            |world| drop(world.responses.insert("a".to_owned(), QueryResponse::Refused)),
        );
        world.run(400);
        assert_eq!((world.rebooted().as_str(), world.lock(), world.cordoned().as_str()), ("a", None, ""), "{row}");
    }),
    ("the annotation stays if kured does not hold the lock at startup", |row| {
        let mut world = started_world(12, &["a"], &measured(), None);
        world.open.insert("a".to_owned());
        world.when(|world| !world.reboots.is_empty(), |world| world.set_lock(Some(HOLD)));
        world.run(300);
        assert_eq!(world.rebooted(), "a", "{row}");
        assert!(world.is_in_progress("a") && world.is_cordoned("a"), "{row}");
    }),
    ("a conflicting taint patch is fatal", |row| {
        let settings = Settings { taint: measured().taint, ..minute() };
        let mut world = World::new(13, &["a"], &settings);
        world.set_lock(Some(HOLD));
        world.run_until(200, |world| world.has_logged("a", "Lock already held"));
        // Between its read of the node and its patch.
        let reads = world.requests("a", "GET node").count();
        world.when(move |world| world.requests("a", "GET node").count() > reads, |world| world.cordon("a"));
        world.run(3);
        assert!(world.has_logged("a", "FATAL Error patching taint for node a"), "{row}");
        world.run(10);
        assert_eq!(world.starts.len(), 2, "{row}");
    }),
    ("no ticks during the release delay", |row| {
        let settings = Settings { lock_release_delay: Duration::from_mins(15), ..measured() };
        let mut world = started_world(14, &["a"], &settings, None);
        world.open.insert("a".to_owned());
        assert!(world.run_until(300, |world| world.has_logged("a", "Waiting 15m0s before releasing lock")), "{row}");
        let (calls, logs) = (world.calls.len(), world.logs.len());
        world.run(890);
        assert_eq!((world.calls.len(), world.logs.len()), (calls, logs), "{row}");
        assert!(world.holds("a") && !world.is_cordoned("a"), "{row}");
        world.run(15);
        assert_eq!(world.lock(), None, "{row}");
    }),
    ("after a failed drain with an open gate, the lock is taken again immediately", |row| {
        let settings = Settings { drain_timeout: Duration::from_secs(70), ..gated(minute()) };
        let mut world = started_world(15, &["a"], &settings, None);
        world.stuck_pod("a");
        world.open.insert("a".to_owned());
        world.run_until(200, |world| world.has_logged("a", "Uncordoning node a"));
        let failed = world.now;
        world.run(2);
        let again = world.locks.iter().find(|(at, lock)| lock.is_some() && *at > failed).expect("taken again").0;
        assert!(again.duration_since(failed).as_secs_f64() < 0.3, "{row}");
    }),
    ("when its API server is down, kured exits and sends no queries for a while", |row| {
        let mut world = started_world(16, &["a"], &measured(), None);
        world.host("a").api_down = true;
        world.run(30);
        world.host("a").api_down = false;
        assert!(world.has_logged("a", "FATAL"), "{row}");
        let died = world.starts.last().expect("a start").at;
        world.run(130);
        let queried_at = world.calls.iter().find(|entry| entry.what == "ASK" && entry.at > died).expect("a query").at;
        assert!(queried_at.duration_since(died).as_secs_f64() > 40.0, "{row}");
    }),
    ("a hanging response freezes kured silently", |row| {
        let mut world = started_world(17, &["a"], &measured(), None);
        world.responses.insert("a".to_owned(), QueryResponse::Hang);
        world.run(25);
        let (calls, logs) = (world.calls.len(), world.logs.len());
        world.run(7200);
        assert_eq!((world.calls.len(), world.logs.len()), (calls, logs), "{row}");
    }),
];

#[test]
fn kured_behaves_as_expected_in_every_race() {
    for (row, run_case) in ROWS {
        run_case(row);
    }
}

#[test]
fn api_outage_at_startup_is_retried_and_can_leave_the_lock_held() {
    // An outage under five minutes: kured retries the read every 5 seconds and completes the startup phase.
    let mut world = World::new(20, &["a"], &minute());
    world.set_lock(Some(&lock_of("a", false)));
    world.host("a").api_down = true;
    world.run(200);
    world.host("a").api_down = false;
    world.run_until(10, |world| world.lock().is_none());
    assert_eq!((world.lock(), world.starts.len()), (None, 1));
    // A longer outage: kured gives up after five minutes, the taint helper exits, and the startup phase repeats.
    let mut world = World::new(21, &["a"], &minute());
    world.set_lock(Some(&lock_of("a", false)));
    world.host("a").api_down = true;
    world.run(420);
    assert!(
        world.has_logged("a", "timed out trying to get daemonset kured")
            && world.has_logged("a", "FATAL Error reading node a")
    );
    world.host("a").api_down = false;
    world.run_until(200, |world| world.lock().is_none());
    assert_eq!((world.lock().is_none(), world.rebooted()), (true, String::new()));
    // The outage ends between those two reads: the startup phase is skipped, and the lock stays until the loop tests
    // it.
    let mut world = World::new(22, &["a"], &minute());
    world.set_lock(Some(&lock_of("a", false)));
    world.host("a").required = false;
    world.host("a").api_down = true;
    world.when(|world| world.has_logged("a", "timed out"), |world| world.host("a").api_down = false);
    world.run(1000);
    assert!(world.holds("a") && world.starts.len() == 1);
}

#[test]
fn conflicts_are_retried_every_second_without_a_limit() {
    let mut world = started_world(23, &["a"], &minute(), Some(HOLD));
    world.set_lock(None);
    // Another client writes the DaemonSet just before each of twenty attempts.
    for round in 0..20 {
        world.when(
            move |world| {
                world.requests("a", "GET daemonset").filter(|entry| world.clock(entry.at) > 200.0).count() == round + 2
            },
            |world| {
                let key = crate::apiserver::ObjectKey::new("apps", "daemonsets", "kube-system", "kured");
                let now = world.now.to_string();
                world.store.edit(&key, |daemonset| daemonset["metadata"]["labels"]["touched"] = now.into());
            },
        );
    }
    world.run(61 + 25);
    let puts: Vec<f64> = world.requests("a", "PUT daemonset").map(|entry| world.clock(entry.at)).collect();
    assert_eq!(puts.len(), 21, "{puts:?}");
    assert!(puts.windows(2).all(|pair| (1.0..1.2).contains(&(pair[1] - pair[0]))), "{puts:?}");
    assert_eq!(world.rebooted(), "a");
}

#[test]
fn pods_that_match_a_selector_block() {
    let settings = Settings { pod_selectors: vec!["app=none".to_owned(), "app=batch".to_owned()], ..minute() };
    let mut world = World::new(24, &["a"], &settings);
    world.pod("a", "batch-1");
    world.run(300);
    assert!(world.has_logged("a", "Reboot blocked: matching pods: [batch-1]"));
    assert_eq!((world.rebooted(), world.lock()), (String::new(), None));
    world.store.remove(&crate::apiserver::ObjectKey::pod("default", "batch-1"));
    world.run(61);
    assert_eq!(world.rebooted(), "a");
}

#[test]
fn force_reboot_ignores_a_failed_drain_and_sets_labels() {
    let label = |value: &str| vec![("stage".to_owned(), value.to_owned())];
    let settings = Settings {
        force_reboot: true,
        drain_timeout: Duration::from_secs(20),
        reboot_delay: Duration::from_secs(90),
        pre_labels: label("down"),
        post_labels: label("up"),
        ..minute()
    };
    let mut world = World::new(25, &["a"], &settings);
    world.stuck_pod("a");
    assert!(world.run_until(200, |world| world.has_logged("a", "Delaying reboot for 1m30s")));
    assert_eq!(world.node("a")["metadata"]["labels"]["stage"], "down");
    world.run(400);
    assert_eq!((world.rebooted().as_str(), world.cordoned().as_str()), ("a", ""));
    assert_eq!(world.node("a")["metadata"]["labels"]["stage"], "up");
}

#[test]
fn is_idle_and_removes_its_taint_outside_the_window() {
    use crate::fakes::kured::window::Window;
    let days = ["mon".to_owned()];
    let window = Window::parse(&days, "2:00", "2:10", "UTC").expect("a window");
    let mut world = World::new(26, &["a"], &Settings { window, taint: measured().taint, ..minute() });
    world.set_lock(Some(HOLD));
    world.run(590);
    assert!(world.has_taint("a"));
    world.run(200);
    let (calls, logs) = (world.calls.len(), world.logs.len());
    assert!(!world.has_taint("a"));
    world.set_lock(None);
    world.run(7200);
    assert_eq!((world.calls.len(), world.logs.len(), world.rebooted()), (calls, logs, String::new()));
}

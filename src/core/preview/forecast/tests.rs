//! Forecasts for three nodes. It is Monday 01:00 UTC, and the window opens every day from 22:00 to 23:30.

mod manual;

use serde_json::{Value, json};

use super::*;
use crate::api::SourceId::{ConfigMaps, DaemonSets, KuredPods, Maintenances, Nodes};
use crate::api::{RequestCause, Trigger, names};
use crate::facts::FailureKind;
use crate::gates::testing::{World, now};
use crate::preview::Begin;
use crate::testing::{failed, known, settings};

const AUTO: &str = "mode = 'auto'\nmax_nodes_per_window = 3";
const WINDOW: &str = "expected_duration_seconds = 600\n\
    windows = [{ name = 'night', days = ['mon-sun'], start = '22:00', end = '23:30', zone = 'UTC' }]";

/// kured's request, created this many minutes after midnight.
fn request(node: &str, minute: u8) -> Value {
    json!({
        "metadata": {"name": format!("{node}-1"), "creationTimestamp": format!("2026-11-30T00:{minute:02}:00Z")},
        "spec": {"nodeName": node, "scope": "reboot", "action": "kured", "trigger": "unattended",
            "bootID": format!("boot-{node}")},
        "status": {"phase": "Pending"},
    })
}

/// `worker2` and then `worker3` have a request.
fn world() -> World {
    let mut world = World::healthy().with_kured().with_longhorn();
    world.of(Maintenances).extend([request("worker2", 10), request("worker3", 55)]);
    world
}

fn forecast_of(config: &str, change: impl FnOnce(&mut World)) -> Forecast {
    let mut world = world();
    change(&mut world);
    forecast(&mut world.case().facts, &settings(&format!("{config}\n{WINDOW}")), None, now())
}

/// The nodes that start with their times, then the others with their leading blocker. `!` marks a lasting one.
fn summary(forecast: &Forecast) -> String {
    let word = |node: &NodeForecast| {
        let what = match (node.starts_at, node.blocker(), node.obstacle) {
            (Some(at), ..) => at.strftime("%H:%M").to_string(),
            (_, Some(first), _) => {
                format!("{}{}", first.finding.reason, if first.standing().is_lasting() { "!" } else { "" })
            }
            (_, _, Some(obstacle)) => obstacle.to_string(),
            _ => node.expected.to_string(),
        };
        format!("{} {what}", node.node)
    };
    let needing = forecast.nodes.iter().filter(|node| node.expected != Expectation::NotNeeded);
    needing.map(word).collect::<Vec<_>>().join(", ")
}

fn last_replica(world: &mut World) {
    world.attach("photos", "worker2", &["worker2"]);
}

fn hold(world: &mut World, until: Option<&str>) {
    let hold = json!({"by": "anna", "reason": "skip", "until": until}).to_string();
    world.named(Nodes, "worker2")["metadata"]["annotations"][names::ANNOTATION_HOLD] = json!(hold);
}

fn halt(world: &mut World, until: &str) {
    let halt = json!({"by": "anna", "reason": "x", "since": "2026-11-28T00:00:00Z", "until": until}).to_string();
    let metadata = json!({"name": "maint-control", "namespace": "maint"});
    world.of(ConfigMaps).push(json!({"metadata": metadata, "data": {"halt": halt}}));
}

fn run_on_worker1(world: &mut World, phase: &str) {
    let mut run = request("worker1", 50);
    run["status"]["phase"] = json!(phase);
    world.of(Maintenances).push(run);
    world.named(Nodes, "worker1")["spec"]["unschedulable"] = json!(true);
}

fn kured_window(world: &mut World, start: &str, end: &str) {
    for pod in world.of(KuredPods) {
        let arguments = pod["spec"]["containers"][0]["args"].as_array_mut().expect("arguments");
        arguments.extend([json!(format!("--start-time={start}")), json!(format!("--end-time={end}"))]);
    }
}

fn end_request(world: &mut World, at: &str, outcome: &str) {
    let status = json!({"phase": "Cancelled", "stepStartedAt": format!("2026-11-30T{at}:00Z"), "outcome": outcome});
    world.named(Maintenances, "worker3-1")["status"] = status;
}

#[test]
fn steering_begins_with_the_node_that_has_the_fewest_outages() {
    let config = format!("{AUTO}\ndrain.steer = true");
    let single_replica = |world: &mut World| {
        world.of(SourceId::TargetPods).push(crate::testing::pod("web"));
        let metadata = json!({"name": "web-1", "namespace": "shop", "uid": "uid-web-1"});
        let set = json!({"metadata": metadata, "spec": {"replicas": 1}, "status": {"readyReplicas": 1}});
        world.of(SourceId::ReplicaSets).push(set);
    };
    assert_eq!(summary(&forecast_of(AUTO, single_replica)), "worker2 22:00, worker3 22:10");
    assert_eq!(summary(&forecast_of(&config, single_replica)), "worker3 22:00, worker2 22:10");
    let counted_by_leader = |world: &mut World| {
        single_replica(world);
        world.named(Maintenances, "worker3-1")["status"]["podsWithOutage"] = json!(2);
    };
    assert_eq!(summary(&forecast_of(&config, counted_by_leader)), "worker2 22:00, worker3 22:10");
}

#[test]
fn an_agent_with_a_new_k3s_starts_after_its_server_or_not_at_all() {
    use crate::scheduling::upgrades::tests::{LABELS, NEW, OLD, run_k3s};
    let pool = "pools = [{ name = 'all', selector = 'kubernetes.io/hostname=worker3' }]";
    let rows: [(&str, fn(&mut World), &str); 5] = [
        (AUTO, |_| {}, "worker2 22:00, worker3 22:10"),
        (&format!("{AUTO}\n{pool}"), |_| {}, "worker2 22:00, worker3 22:10"),
        (AUTO, |world| hold(world, Some("2026-11-30T22:30:00Z")), "worker2 22:30, worker3 22:40"),
        (AUTO, |world| hold(world, None), "worker2 NodeOnHold!, worker3 ServerNotUpgraded"),
        ("mode = 'auto'", |_| {}, "worker2 22:00, worker3 ServerNotUpgraded"),
    ];
    for (config, change, expected) in rows {
        let found = forecast_of(&format!("{config}\n{LABELS}\ncontrol_plane.allow_quorum_loss = true"), |world| {
            crate::testing::make_worker(world.named(Nodes, "worker3"));
            run_k3s(world.named(Nodes, "worker1"), "v1.33.13+k3s2", None);
            run_k3s(world.named(Nodes, "worker2"), OLD, Some(NEW));
            run_k3s(world.named(Nodes, "worker3"), OLD, Some(NEW));
            change(world);
        });
        assert_eq!(summary(&found), expected, "{config}: {:#?}", found.nodes);
    }
}

#[test]
fn without_a_matrix_the_leaders_last_probe_counts() {
    let mut world = world();
    let finding =
        json!({"gate": "kubelet-reachability", "status": "unknown", "reason": "KubeletPathUnknown", "message": "x"});
    world.named(Maintenances, "worker2-1")["status"]["findings"] = json!([finding]);
    let mut facts = world.case().facts;
    facts.matrix = crate::facts::Observation::NotQueried;
    let found = summary(&forecast(&mut facts, &settings(&format!("{AUTO}\n{WINDOW}")), None, now()));
    assert!(found.contains("worker2 KubeletPathUnknown"), "{found}");
}

#[test]
fn nodes_are_evaluated_for_their_window() {
    let both = "worker2 22:00, worker3 22:10";
    let rows: [(&str, fn(&mut World), &str); 17] = [
        ("a closed window is no blocker", |_| {}, both),
        ("a last replica", last_replica, "worker3 22:00, worker2 LonghornLastReplicaOnTarget!"),
        ("a hold ends before the window", |world| hold(world, Some("2026-11-30T13:00:00Z")), both),
        ("a hold ends in it", |world| hold(world, Some("2026-11-30T22:30:00Z")), "worker3 22:00, worker2 22:30"),
        (
            "a hold ends after it",
            |world| hold(world, Some("2026-11-30T23:30:00Z")),
            "worker3 22:00, worker2 NodeOnHold",
        ),
        ("a hold without an end", |world| hold(world, None), "worker3 22:00, worker2 NodeOnHold!"),
        ("a halt ends before the window", |world| halt(world, "2026-11-30T21:00:00Z"), both),
        ("a halt ends after it", |world| halt(world, "2026-12-01T08:00:00Z"), "worker2 Halted, worker3 Halted"),
        ("another run", |world| run_on_worker1(world, "Draining"), "worker1 in-flight, worker2 22:00, worker3 22:10"),
        (
            "another run hides no lasting blocker",
            |world| {
                run_on_worker1(world, "Draining");
                last_replica(world);
            },
            "worker1 in-flight, worker3 22:00, worker2 LonghornLastReplicaOnTarget!",
        ),
        (
            "a held run",
            |world| run_on_worker1(world, "Held"),
            "worker1 in-flight, worker2 TooManyUnavailable, worker3 TooManyUnavailable",
        ),
        ("kured's window is closed only now", |world| kured_window(world, "21:00", "23:59"), both),
        ("it opens later", |world| kured_window(world, "22:20", "23:59"), "worker2 22:20, worker3 22:30"),
        (
            "it is open only now",
            |world| kured_window(world, "00:30", "04:00"),
            "worker2 KuredWindowTooNarrow, worker3 KuredWindowTooNarrow",
        ),
        ("kured asks again after a cancel", |world| end_request(world, "00:59", "Cancelled"), both),
        ("kured withdrew its request", |world| end_request(world, "00:59", "WishWithdrawn"), "worker2 22:00"),
        (
            "the node has rebooted since its request",
            |world| world.named(Maintenances, "worker3-1")["spec"]["bootID"] = json!("earlier"),
            "worker2 22:00",
        ),
    ];
    for (row, change, expected) in rows {
        assert_eq!(summary(&forecast_of(AUTO, change)), expected, "{row}");
    }
}

#[test]
fn the_headline_names_every_node_with_a_need() {
    let idle = forecast_of(AUTO, |world| world.of(Maintenances).clear());
    assert_eq!((idle.status, idle.headline.as_str()), (Status::Pass, "No node needs a reboot."));

    let rows: [(&str, fn(&mut World), Status, &str); 5] = [
        (AUTO, last_replica, Status::Block, "worker3 reboots. worker2 cannot reboot, and needs you."),
        (AUTO, |world| hold(world, None), Status::Warn, "worker3 reboots. worker2 is on hold."),
        ("mode = 'auto'", |_| {}, Status::Warn, "worker2 reboots. worker3 waits for a later window."),
        ("mode = 'approve'", |_| {}, Status::Warn, "no node reboots. worker2, worker3 need your approval."),
        (
            "mode = 'observe'",
            |_| {},
            Status::Warn,
            "no node reboots. worker2, worker3 wait, because the mode is observe.",
        ),
    ];
    for (config, change, status, expected) in rows {
        let found = forecast_of(config, change);
        assert_eq!((found.status, found.headline), (status, format!("Tonight 22:00-23:30 UTC: {expected}")));
    }
}

#[test]
fn a_node_without_an_approval_takes_no_turn() {
    let found = forecast_of("mode = 'approve'", |world| {
        world.named(Maintenances, "worker3-1")["status"]["approval"] = json!({"valid": true});
    });
    assert_eq!(summary(&found), "worker3 22:00, worker2 ApprovalRequired!");
    let waiting = found.node("worker2").expect("a node");
    assert_eq!((waiting.starts_if_allowed, waiting.needs_fix()), ("2026-11-30T22:00:00Z".parse().ok(), None));
}

#[test]
fn a_backoff_or_a_hold_names_the_next_attempt() {
    let found = forecast_of(AUTO, |world| {
        end_request(world, "00:59", "Cancelled");
        hold(world, Some("2026-11-30T23:30:00Z"));
    });
    let [held, retried] = ["worker2", "worker3"].map(|name| found.node(name).expect("a node"));
    assert!(held.message.ends_with("next attempt at Tue 2026-12-01 22:00 UTC"), "{}", held.message);
    assert_eq!(retried.message, "next attempt at Mon 2026-11-30 22:00 UTC");
    let need = retried.need.as_ref().expect("a need");
    let at = |time: &str| format!("2026-11-30T{time}:00Z").parse().ok();
    assert_eq!((need.by.as_str(), need.since, need.backoff_ends), ("kured", at("00:55"), at("01:05")));
}

#[test]
fn the_annotation_of_kured_is_no_request() {
    let found = forecast_of(AUTO, |world| {
        let annotations = &mut world.named(Nodes, "worker1")["metadata"]["annotations"];
        annotations[names::ANNOTATION_KURED_IN_PROGRESS] = json!("2026-10-06T01:00:00Z");
    });
    assert_eq!(summary(&found), "worker2 22:00, worker3 22:10");
    let message = &found.node("worker1").expect("a node").message;
    assert_eq!(message, "kured's annotation is 55d old, but kured has no open request");
}

#[test]
fn a_trigger_without_an_action_never_starts() {
    let found = forecast_of(AUTO, |world| {
        world.named(Nodes, "worker1")["metadata"]["annotations"][names::ANNOTATION_REBOOT_REQUESTED] = json!("x");
    });
    assert_eq!(summary(&found), "worker2 22:00, worker3 22:10, worker1 NotInstalled!");
}

/// A Ready pod of maint.
fn replica(node: &str) -> Value {
    let (label, value) = names::LABEL_OWN_PODS;
    json!({"metadata": {"name": node, "namespace": "maint", "labels": {label: value}}, "spec": {"nodeName": node},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
}

#[test]
fn the_only_replica_of_maint_blocks_its_node() {
    let rows = [
        (&["worker2"][..], "worker3 22:00, worker2 LeaderOnTarget!"),
        (&["worker2", "worker1"], "worker3 22:00, worker2 22:10"),
    ];
    for (nodes, expected) in rows {
        let mut facts = world().case().facts;
        facts.own_pods = known(&nodes.iter().map(|node| replica(node)).collect::<Vec<_>>());
        let found = forecast(&mut facts, &settings(&format!("{AUTO}\n{WINDOW}")), Some("worker2"), now());
        assert_eq!(summary(&found), expected);
    }
}

#[test]
fn a_standby_that_another_run_has_moved_is_expected_back() {
    for (is_draining, expected) in
        [(true, "worker1 in-flight, worker3 22:00, worker2 22:10"), (false, "worker3 22:00, worker2 LeaderOnTarget")]
    {
        let mut world = world();
        if is_draining {
            run_on_worker1(&mut world, "Draining");
        }
        let mut starting = replica("worker3");
        starting["status"] = json!({"phase": "Pending"});
        let mut facts = world.case().facts;
        facts.own_pods = known(&[replica("worker2"), starting]);

        let found = forecast(&mut facts, &settings(&format!("{AUTO}\n{WINDOW}")), Some("worker2"), now());
        assert_eq!(summary(&found), expected);
    }
}

#[test]
fn nothing_starts_while_a_source_is_unreadable() {
    let rows: [fn(&mut Facts); 5] = [
        |facts| facts.nodes = failed(FailureKind::Timeout),
        |facts| facts.maintenances = failed(FailureKind::Timeout),
        |facts| facts.config_maps = failed(FailureKind::Timeout),
        |facts| facts.target_pods = failed(FailureKind::Timeout),
        |facts| facts.longhorn_volumes = failed(FailureKind::Timeout),
    ];
    for (row, fail) in rows.into_iter().enumerate() {
        let mut facts = world().case().facts;
        fail(&mut facts);
        let found = forecast(&mut facts, &settings(&format!("{AUTO}\n{WINDOW}")), None, now());
        assert_eq!((found.status, found.night.runs.len()), (Status::Unknown, 0), "{row}: {}", found.headline);
    }
}

#[test]
fn a_new_request_gets_its_turn_or_its_blocker() {
    let rows: [(&str, fn(&mut World), Begin, &str); 3] = [
        (AUTO, |_| {}, Begin::Window, "; the turn of worker2 is expected at Mon 2026-11-30 22:10"),
        ("mode = 'auto'", |_| {}, Begin::Window, "; worker2 is not expected in that window: at most 1 node"),
        (AUTO, last_replica, Begin::Blocked, "blocked by longhorn-volumes (LonghornLastReplicaOnTarget): volume"),
    ];
    for (config, change, when, part) in rows {
        let (mut world, settings) = (world(), settings(&format!("{config}\n{WINDOW}")));
        change(&mut world);
        let mut facts = world.case().facts;
        let spec = MaintenanceSpec {
            node_name: "worker2".to_owned(),
            scope: "reboot".to_owned(),
            action: crate::api::Action::Kured.into(),
            trigger: Trigger::Unattended.into(),
            cause: Some(RequestCause::User.into()),
            ..MaintenanceSpec::default()
        };
        assume_request(&mut facts, &spec, now());
        let input = options(&settings, None, now()).with(&facts);
        let earliest = crate::preview::node(&input, "worker2").expect("a scope").begins;
        let found = forecast(&mut facts, &settings, None, now());
        let begins = found.node("worker2").expect("a node").start_time(&earliest, &Zone::UTC);
        assert_eq!((begins.when, begins.at.is_some()), (when, when == Begin::Window), "{}", begins.message);
        assert!(begins.message.contains(part), "{}", begins.message);
    }
}

#[test]
fn a_rolling_reboot_keeps_its_order_and_stops_at_a_blocked_node() {
    let rows: [(fn(&mut World), &str); 3] = [
        (|_| {}, "worker3 01:00, worker2 01:10, worker1 01:20"),
        (last_replica, "worker3 01:00, worker1 blocked, worker2 LonghornLastReplicaOnTarget!"),
        (|world| end_request(world, "00:59", "StartTimeout"), ""),
    ];
    for (change, expected) in rows {
        let found = forecast_of(AUTO, |world| {
            world.of(Maintenances).push(request("worker1", 20));
            for (name, position) in ["worker3-1", "worker2-1", "worker1-1"].into_iter().zip(1..) {
                let spec = &mut world.named(Maintenances, name)["spec"];
                spec["trigger"] = json!("manual");
                spec["roll"] = json!({"id": "r", "position": position, "size": 3});
            }
            change(world);
        });
        assert_eq!(summary(&found), expected);
    }
}

#[test]
fn an_uptime_counts_if_it_reaches_its_limit_before_the_latest_start() {
    let config =
        format!("{AUTO}\nrequests.max_uptime = '30d'\naction.pod = {{ enabled = true, image = 'i@sha256:0' }}");
    for (verified, expected) in [("12:00", "worker1 22:00"), ("22:10", "worker1 22:10"), ("23:21", "")] {
        let found = forecast_of(&config, |world| {
            world.of(Maintenances).clear();
            for node in world.of(Nodes) {
                let name = node["metadata"]["name"].as_str().expect("a name").to_owned();
                let at = if name == "worker1" { format!("10-31T{verified}") } else { "11-29T00:00".to_owned() };
                let boot = json!({"bootID": format!("boot-{name}"), "at": format!("2026-{at}:00Z")});
                node["metadata"]["annotations"][names::ANNOTATION_PROVEN] = json!(boot.to_string());
                node["metadata"]["creationTimestamp"] = json!("2026-01-01T00:00:00Z");
            }
        });
        assert_eq!(summary(&found), expected, "{verified}");
    }
}

#[test]
fn the_headline_says_that_kured_cannot_have_asked_yet() {
    for (has_requests, expected) in [(false, "no request so far."), (true, "worker2, worker3 reboot.")] {
        let found = forecast_of(AUTO, |world| {
            let container = &mut world.named(DaemonSets, "kured")["spec"]["template"]["spec"]["containers"][0];
            container["args"].as_array_mut().expect("arguments").push(json!("--start-time=22:00"));
            world.of(Maintenances).retain(|_| has_requests);
        });
        assert_eq!(found.headline, format!("Tonight 22:00-23:30 UTC: {expected} kured asks only from Mon 22:00 UTC."));
    }
}

#[test]
fn a_failed_roll_delays_the_headline_and_the_next_attempt_to_the_same_time() {
    let window = "windows = [{ name = 'always', days = ['mon-sun'], start = '00:00', duration = '24h', zone = 'UTC' }]";
    for (failed_at, next) in [("2026-11-30T00:58:00Z", "12-01 00:58"), ("2026-11-29T20:03:00Z", "11-30 20:03")] {
        let (mut world, mut failed) = (world(), request("worker1", 0));
        failed["spec"]["trigger"] = json!("manual");
        failed["spec"]["roll"] = json!({"id": "a", "position": 1, "size": 2});
        failed["status"] = json!({"phase": "Failed", "stepStartedAt": failed_at, "node": {}});
        world.of(Maintenances).push(failed);
        let found = forecast(&mut world.case().facts, &settings(&format!("{AUTO}\n{window}")), None, now());
        let first = &found.nodes[0];
        assert!(first.message.contains(next), "{}", first.message);
        let from = first.starts_at.expect("a start").strftime("From %a %H:%M UTC: ").to_string();
        assert!(found.headline.starts_with(&from), "{}", found.headline);
    }
}

#[test]
fn a_skip_covers_the_window_of_the_forecast() {
    let settings = settings(&format!("{AUTO}\n{}", WINDOW.replace("22:00", "00:00").replace("23:30", "03:00")));
    for (phase, end) in [("Succeeded", "2026-11-30T03:00:00Z"), ("Failed", "2026-12-01T03:00:00Z")] {
        let (mut world, mut run) = (world(), request("worker1", 5));
        let window = json!({"opening": "night-2026-11-30", "endsAt": "2026-11-30T03:00:00Z"});
        run["status"] = json!({"phase": phase, "stepStartedAt": "2026-11-30T00:30:00Z", "window": window});
        world.of(Maintenances).push(run);
        let mut facts = world.case().facts;
        let start = forecast(&mut facts, &settings, None, now()).node("worker3").and_then(|node| node.starts_at);
        let node = facts.nodes.named("worker3").expect("a node");
        let period = crate::preview::period_of_node(&facts, &settings, node, now()).expect("a period");
        assert_eq!(period.ends_at, end.parse().ok(), "{phase}");
        assert!(start >= Some(period.occurrence.starts_at) && start < period.ends_at, "{phase}: {start:?}");
    }
}

#[test]
fn a_skip_covers_the_first_window_after_a_backoff() {
    let mut settings = settings(&format!("{AUTO}\n{}", WINDOW.replace("22:00", "00:00").replace("23:30", "01:05")));
    settings.expected_duration_seconds = 60;
    let (mut world, mut run) = (world(), request("worker1", 59));
    run["status"] = json!({"phase": "Cancelled", "outcome": "Cancelled", "stepStartedAt": now()});
    world.of(Maintenances).push(run);
    let facts = world.case().facts;
    for (node, end) in [("worker3", "2026-11-30T01:05:00Z"), ("worker1", "2026-12-01T01:05:00Z")] {
        let period = crate::preview::period_of_node(&facts, &settings, facts.nodes.named(node).expect("a node"), now());
        assert_eq!(period.expect("a period").ends_at, end.parse().ok(), "{node}");
    }
    let skip = json!({"by": "anna", "reason": "r", "until": "2026-11-30T01:05:00Z", "skip": true});
    world.named(crate::api::SourceId::Nodes, "worker1")["metadata"]["annotations"]["maint.dev/hold"] =
        json!(skip.to_string());
    let facts = world.case().facts;
    let period =
        crate::preview::period_of_node(&facts, &settings, facts.nodes.named("worker1").expect("a node"), now());
    assert_eq!(json!(period.expect("a period").ends_at), skip["until"], "a repeated skip");
}

#[test]
fn a_halt_pauses_a_drain_but_not_a_reboot() {
    let rows = [
        (
            json!({"phase": "Draining", "haltedSince": "2026-11-30T00:59:00Z"}),
            "worker2 is paused, because maint is halted. ",
        ),
        (json!({"phase": "Returning"}), "worker2 is being maintained. "),
    ];
    for (status, expected) in rows {
        let forecast = forecast_of(AUTO, |world| {
            world.of(Maintenances).truncate(1);
            world.of(Maintenances)[0]["status"] = status;
            halt(world, "2026-11-30T05:00:00Z");
        });
        assert!(forecast.headline.starts_with(expected), "{}", forecast.headline);
    }
}

#[test]
fn a_run_in_flight_is_not_part_of_a_later_window() {
    let forecast = forecast_of(AUTO, |world| {
        world.of(Maintenances).truncate(1);
        world.of(Maintenances)[0]["status"]["phase"] = json!("Draining");
    });
    assert_eq!(forecast.headline, "worker2 is being maintained. No other node needs a reboot.");
}

#[test]
fn in_an_open_window_a_node_that_must_wait_is_not_said_to_reboot_now() {
    let open = settings(&format!("{AUTO}\n{}", WINDOW.replace("22:00", "00:30")));
    let headline = |change: fn(&mut World)| {
        let mut world = world();
        change(&mut world);
        forecast(&mut world.case().facts, &open, None, now()).headline
    };

    assert_eq!(headline(|_| {}), "Now, until Mon 23:30 UTC: worker2, worker3 reboot.");
    assert_eq!(
        headline(|world| hold(world, Some("2026-11-30T02:00:00Z"))),
        "Now, until Mon 23:30 UTC: worker3 reboots. worker2 is expected to start after a wait."
    );
}

#[test]
fn no_reboot_is_promised_after_an_obstacle_that_shows_only_in_a_window() {
    let rows = [
        ("PackageManagerRunning", false),
        ("BackupRunning", false),
        ("ImagePullFailed", false),
        ("LonghornVolumeRebuilding", true),
    ];
    for (reason, starts) in rows {
        let found = forecast_of(AUTO, |world| {
            let waited = json!({"endsAt": "2026-11-29T23:30:00Z", "reason": reason, "object": "Node worker2"});
            world.named(Maintenances, "worker2-1")["status"]["waited"] = waited;
        });

        let blocked = format!("worker3 22:00, worker2 {reason}");
        assert_eq!(summary(&found), if starts { "worker2 22:00, worker3 22:10" } else { &blocked });
    }
}

#[test]
fn no_reboot_is_promised_while_the_leader_finds_the_crds_outdated() {
    let found = forecast_of(AUTO, |world| {
        let finding = json!({"gate": "control", "status": "block", "reason": "CrdsOutdated", "message": "outdated"});
        for name in ["worker2-1", "worker3-1"] {
            world.named(Maintenances, name)["status"]["findings"] = json!([finding]);
        }
    });

    assert_eq!(summary(&found), "worker2 CrdsOutdated!, worker3 CrdsOutdated!");
}

#[test]
fn a_post_check_is_as_old_as_it_is_now_and_not_as_in_the_window() {
    for (hours, needs_user) in [(5, false), (25, true)] {
        let found = forecast_of(AUTO, |world| {
            let metadata = json!({"name": "p", "creationTimestamp": crate::gates::testing::ago(hours * 3_600)});
            world.of(SourceId::MaintenanceReports).push(json!({"metadata": metadata, "spec": {"kind": "post-check"}}));
        });
        assert_eq!(found.headline.contains("need you"), needs_user, "{}", found.headline);
    }
}

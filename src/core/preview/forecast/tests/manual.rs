//! Forecasts with manual requests, which ignore the windows and time out.

use super::*;

/// Replaces the requests with a roll of `worker2` and `worker3` from 00:59. Each waits at most ten minutes.
fn roll(world: &mut World) {
    for (node, position) in [("worker2", 1), ("worker3", 2)] {
        let mut manual = request(node, 59);
        manual["spec"]["trigger"] = json!("manual");
        manual["spec"]["roll"] = json!({"id": "r", "position": position, "size": 2});
        *world.named(Maintenances, &format!("{node}-1")) = manual;
    }
}

fn facts_of_roll() -> Facts {
    let mut world = world();
    roll(&mut world);
    world.case().facts
}

#[test]
fn the_headline_names_a_manual_request_before_a_later_window() {
    for (scope, is_behind_a_run, expected) in [
        ("reboot", false, "worker2 reboots."),
        ("power-off", false, "worker2 is maintained."),
        ("reboot", true, "worker1 is being maintained. worker2 reboots."),
    ] {
        let forecast = forecast_of(AUTO, |world| {
            let mut manual = request("worker2", 59);
            manual["spec"] = json!({"nodeName": "worker2", "scope": scope, "action": "external", "trigger": "manual",
                "startTimeoutSeconds": 900});
            *world.named(Maintenances, "worker2-1") = manual;
            if is_behind_a_run {
                run_on_worker1(world, "Draining");
            }
        });
        assert_eq!(forecast.headline, format!("{expected} Tonight 22:00-23:30 UTC: worker3 reboots."));
    }
}

#[test]
fn a_stop_that_ends_before_the_timeout_only_delays_a_request() {
    let rows: [(&str, fn(&mut World), &str); 5] = [
        ("a short halt", |world| halt(world, "2026-11-30T01:05:00Z"), "worker2 01:05, worker3 01:15"),
        ("a short hold", |world| hold(world, Some("2026-11-30T01:05:00Z")), "worker2 01:05, worker3 01:15"),
        ("a long halt", |world| halt(world, "2026-11-30T01:10:00Z"), "worker2 Halted, worker3 Halted"),
        (
            "a longer timeout",
            |world| {
                halt(world, "2026-11-30T01:30:00Z");
                world.named(Maintenances, "worker2-1")["spec"]["startTimeoutSeconds"] = json!(3600);
            },
            "worker2 01:30, worker3 01:40",
        ),
        (
            "the run before it is paused",
            |world| {
                halt(world, "2026-11-30T05:00:00Z");
                world.named(Maintenances, "worker2-1")["status"]["phase"] = json!("Draining");
            },
            "worker2 in-flight, worker3 05:00",
        ),
    ];
    for (name, change, expected) in rows {
        let found = forecast_of(AUTO, |world| {
            roll(world);
            change(world);
        });
        assert_eq!(summary(&found), expected, "{name}");
        assert_eq!(found.headline.contains("after a wait"), !expected.contains("Halted"), "{name}: {}", found.headline);
    }
}

#[test]
fn a_roll_is_not_named_with_a_window_that_it_outlasts() {
    for (start, end, expected) in [
        ("01:01", "01:12", "worker2, worker3 reboot. No other node needs a reboot."),
        ("00:00", "01:10", "Now, until Mon 01:10 UTC: worker2 reboots. After the window, worker3 reboots."),
    ] {
        let settings = settings(&format!("{AUTO}\n{}", WINDOW.replace("22:00", start).replace("23:30", end)));
        assert_eq!(forecast(&mut facts_of_roll(), &settings, None, now()).headline, expected);
    }
}

#[test]
fn a_roll_that_is_halted_until_after_the_window_still_needs_its_reboots() {
    let mut world = world();
    roll(&mut world);
    halt(&mut world, "2026-11-30T01:30:00Z");
    world.named(Maintenances, "worker2-1")["spec"]["startTimeoutSeconds"] = json!(3600);
    let settings = settings(&format!("{AUTO}\n{}", WINDOW.replace("22:00", "00:00").replace("23:30", "01:10")));

    assert_eq!(
        forecast(&mut world.case().facts, &settings, None, now()).headline,
        "Now, until Mon 01:10 UTC: no start is planned so far. After the window, worker2, worker3 are expected to start after a wait."
    );
}

#[test]
fn the_timeout_of_a_later_node_counts_from_the_end_of_the_previous_run() {
    fn delay(world: &mut World) {
        hold(world, Some("2026-11-30T01:08:00Z"));
    }
    fn pause(world: &mut World) {
        halt(world, "2026-11-30T02:00:00Z");
        world.named(Maintenances, "worker2-1")["status"]["phase"] = json!("Returning");
    }
    // What happens to worker2, the end of the hold on worker3, the forecast, and the timeout of worker3.
    let rows: [(fn(&mut World), &str, &str, Option<&str>); 7] = [
        (|_| {}, "01:15", "worker2 01:00, worker3 01:15", None),
        (|_| {}, "01:25", "worker2 01:00, worker3 NodeOnHold", Some("01:20")),
        (delay, "01:25", "worker2 01:08, worker3 01:25", None),
        (delay, "01:30", "worker2 01:08, worker3 NodeOnHold", Some("01:28")),
        (pause, "02:05", "worker2 in-flight, worker3 02:05", None),
        (pause, "04:00", "worker2 in-flight, worker3 Halted", Some("02:10")),
        (|world| hold(world, None), "01:15", "worker2 NodeOnHold!, worker3 NodeOnHold", Some("01:09")),
    ];
    for (change, until, expected, timeout) in rows {
        let found = forecast_of(AUTO, |world| {
            roll(world);
            change(world);
            let hold = json!({"by": "anna", "reason": "disk", "until": format!("2026-11-30T{until}:00Z")});
            world.named(Nodes, "worker3")["metadata"]["annotations"][names::ANNOTATION_HOLD] = json!(hold.to_string());
        });

        let later = found.node("worker3").expect("a node");
        assert_eq!(summary(&found), expected);
        assert_eq!(later.times_out_at.map(|at| at.strftime("%H:%M").to_string()).as_deref(), timeout, "{expected}");
        assert_eq!(later.blockers[0].ends_in_time, timeout.is_none(), "{expected}");
    }
}

#[test]
fn a_request_times_out_behind_a_longer_run() {
    let found = forecast_of(AUTO, |world| {
        roll(world);
        run_on_worker1(world, "Draining");
    });

    let [first, second] = ["worker2", "worker3"].map(|name| found.node(name).expect("a node"));
    assert_eq!((first.expected, second.expected), (Expectation::Waits, Expectation::Waits));
    assert!(first.message.ends_with("the request times out after a wait of 10m"), "{}", first.message);
    assert_eq!(second.message, "it follows worker2 in a rolling reboot");
}

#[test]
fn a_plan_for_a_later_time_has_the_order_of_a_roll_and_no_wait() {
    let (mut facts, settings) = (facts_of_roll(), settings(&format!("{AUTO}\n{WINDOW}")));
    let options = Options { at: Some(after(now(), 300)), ..options(&settings, None, now()) };
    let candidates = candidates(&options.with(&facts), &[]);

    let (found, starts) =
        forecast_with(&mut facts, options, &candidates, |preview| preview.begins.message).expect("a known scope");

    assert!(found.headline.starts_with("worker2, worker3 reboot. No other node"), "{}", found.headline);
    assert!(starts[0].starts_with("as soon as the gates pass"), "{starts:?}");
    assert!(starts[1].starts_with("after worker2 in a rolling reboot, as soon as"), "{starts:?}");
}

//! Tests of the order with steering, with databases and over several windows.

use serde_json::{Value, json};

use super::*;
use crate::gates::testing::{ago, known, now};
use crate::testing::settings;

/// A request that is this many seconds old, with the count of its node.
fn request(node: &str, age: i64, pods: Option<i64>) -> Value {
    json!({"metadata": {"name": node, "creationTimestamp": ago(age)},
        "spec": {"nodeName": node, "trigger": "unattended"}, "status": {"phase": "Pending", "podsWithOutage": pods}})
}

/// A run that started, and entered its phase this many seconds ago.
fn run(phase: &str, seconds: i64) -> Value {
    json!({"metadata": {"name": "earlier"}, "spec": {"nodeName": "other", "trigger": "unattended"},
        "status": {"phase": phase, "stepStartedAt": ago(seconds), "node": {}}})
}

fn facts(counts: [Option<i64>; 3], other: Option<Value>) -> Facts {
    let requests = [("a", 300), ("b", 200), ("c", 100)].into_iter().zip(counts);
    let runs: Vec<Value> = requests.map(|((node, age), pods)| request(node, age, pods)).chain(other).collect();
    Facts { maintenances: known(&runs), ..Facts::default() }
}

#[test]
fn nodes_with_primaries_go_last_until_all_have_had_a_turn() {
    let node = |name| json!({"metadata": {"name": name}, "spec": {}, "status": {"nodeInfo": {"bootID": "b"}}});
    let rows = [
        ("after younger requests", None, 0, "bca"),
        ("after the leader's node", Some("b"), 0, "cba"),
        ("during the night", None, 2, "bca"),
        ("passed by as many runs as there are nodes", None, 3, "abc"),
    ];
    for (row, leader, runs, expected) in rows {
        let mut all = vec![request("a", 300, None), request("b", 200, None), request("c", 100, None)];
        all[0]["status"]["primaries"] = json!(1);
        all.extend(std::iter::repeat_n(run("Succeeded", 250), runs));
        let facts = Facts { maintenances: known(&all), nodes: known(&["a", "b", "c"].map(node)), ..Facts::default() };
        let settings = settings("");
        let queued = Queue::new(&facts, &settings, leader, now()).queued();
        assert_eq!(queued.iter().map(|request| request.node_name.as_str()).collect::<String>(), expected, "{row}");
    }
}

/// The nodes that reboot in each of six weekly windows, if all need a reboot before each. The leader begins on `a`.
fn weekly_reboots(per_window: usize, steer: bool) -> String {
    const DAY: i64 = 86_400;
    let settings = settings(&format!("drain.steer = {steer}"));
    let (mut all, mut leader, mut weeks) = (Vec::<Value>::new(), "a", Vec::new());
    let is_pending = |run: &Value, node: &str| run["spec"]["nodeName"] == node && run["status"]["phase"] == "Pending";

    for opens in (1..=6).rev().map(|week| week * 7 * DAY) {
        for node in ["a", "b", "c"] {
            if !all.iter().any(|run| is_pending(run, node)) {
                let mut new = request(node, opens + DAY, Some(0));
                new["metadata"]["name"] = json!(format!("{node}-{opens}"));
                all.push(new);
            }
        }

        let order = |all: &[Value], leader: &str| -> String {
            let facts = Facts { maintenances: known(all), ..Facts::default() };
            let queued = Queue::new(&facts, &settings, Some(leader), after(now(), -opens)).queued();
            queued.iter().map(|request| request.node_name.as_str()).collect()
        };
        let forecast = order(&all, leader);
        for place in 0..per_window {
            let node = &forecast[place..=place];
            if node == leader {
                leader = if leader == "a" { "b" } else { "a" };
            }
            assert_eq!(order(&all, leader), forecast[place..], "the order has changed during the night");
            let served = all.iter_mut().find(|run| is_pending(run, node)).expect("a request");
            served["status"] = run("Succeeded", opens)["status"].take();
        }
        weeks.push(forecast[..per_window].to_owned());
    }
    weeks.join(" ")
}

#[test]
fn the_node_of_the_leader_gets_its_turn_although_others_always_have_requests() {
    for steer in [false, true] {
        assert_eq!(weekly_reboots(1, steer), "b c a b c a");
        assert_eq!(weekly_reboots(2, steer), "bc ab ca ba ca ba");
        assert_eq!(weekly_reboots(3, steer), "bca acb bca acb bca acb");
    }
}

#[test]
fn a_second_turn_waits_for_the_leaders_node_and_lets_its_replica_take_over() {
    let node = |name, labels: &Value| {
        json!({"metadata": {"name": name, "labels": labels}, "spec": {},
            "status": {"nodeInfo": {"bootID": "b"}, "conditions": [{"type": "Ready", "status": "True"}]}})
    };
    let window = "windows = [{ name = 'w', days = ['mon'], start = '01:00', end = '05:00', zone = 'UTC' }]";

    // Only workers can have a spare slot.
    let (server, worker) = (json!({"node-role.kubernetes.io/control-plane": "true"}), json!({}));
    let rows = [(1, &server), (2, &server), (2, &worker)].into_iter().flat_map(|row| [(row, true), (row, false)]);

    for ((max_unavailable, labels), has_seen_window) in rows {
        let mut all = [request("a", 300, None), run("Succeeded", 200), request("other", 100, None)];
        if !has_seen_window {
            all[0]["status"]["blockedSince"] = json!(ago(300));
            all[0]["status"]["findings"] = json!([{"gate": "window", "status": "block", "reason": "OutsideWindow"}]);
        }
        let nodes = known(&["a", "other"].map(|name| node(name, labels)));
        let facts = Facts { maintenances: known(&all), nodes, ..Facts::default() };
        let settings = settings(&format!("{window}\nlimits.max_unavailable = {max_unavailable}"));

        let queue = Queue::new(&facts, &settings, Some("a"), after(now(), 5));
        let second = queue.queued().pop().expect("a request");
        let expected = Wait { why: "a is ahead in the queue (a)".to_owned(), is_long: true };
        assert_eq!(queue.wait(second, None), Some(expected), "{max_unavailable}, {labels}, {has_seen_window}");
    }
}

#[test]
fn a_node_with_a_primary_waits_for_the_others_to_see_that_the_window_has_opened() {
    let mut other = request("b", 200, None);
    other["status"]["blockedSince"] = json!(ago(200));
    other["status"]["findings"] = json!([{"gate": "window", "status": "block", "reason": "OutsideWindow"}]);
    let settings = settings("windows = [{ name = 'w', days = ['mon'], start = '01:00', end = '05:00', zone = 'UTC' }]");
    for (primaries, seconds, waits) in [(1, 5, true), (0, 5, false), (1, STALE_BLOCK_SECONDS, false)] {
        let mut own = request("a", 300, None);
        own["status"]["primaries"] = json!(primaries);
        let node = json!({"metadata": {"name": "a"}, "spec": {}, "status": {"nodeInfo": {"bootID": "b"}}});
        let facts = Facts { maintenances: known(&[own, other.clone()]), nodes: known(&[node]), ..Facts::default() };
        let queue = Queue::new(&facts, &settings, None, after(crate::testing::now(), seconds));
        assert_eq!(queue.wait(queue.queued()[0], None).is_some(), waits, "{primaries} after {seconds}s");
    }
}

#[test]
fn the_fewest_outages_go_first_among_requests_that_no_run_separates() {
    let falling = [Some(2), Some(1), Some(0)];
    let rows = [
        ("off", false, falling, None, None, "abc"),
        ("on", true, falling, None, None, "cba"),
        ("equal counts", true, [Some(1), Some(0), Some(0)], None, None, "bca"),
        ("an unknown count", true, [None, Some(9), None], None, None, "bac"),
        ("the leader's node stays last", true, falling, Some("c"), None, "bac"),
        ("a run before all requests", true, falling, None, Some(run("Succeeded", 400)), "cba"),
        ("a run in flight", true, falling, None, Some(run("Draining", 50)), "cba"),
        ("a run after all requests", true, falling, None, Some(run("Succeeded", 50)), "cba"),
        ("older requests have waited through a run", true, falling, None, Some(run("Succeeded", 150)), "bac"),
    ];
    for (row, steer, counts, leader, other, expected) in rows {
        let (facts, settings) = (facts(counts, other), settings(&format!("drain.steer = {steer}")));
        let queue = Queue::new(&facts, &settings, leader, now());
        let queued = queue.queued();
        assert_eq!(queued.iter().map(|request| request.node_name.as_str()).collect::<String>(), expected, "{row}");
        let waits: Vec<bool> = queued.iter().map(|request| queue.wait(request, None).is_some()).collect();
        assert_eq!(waits, [false, true, true], "{row}");
    }
}

#[test]
fn a_count_is_final_once_a_run_has_started() {
    let rows = [
        ("no run", Some(1), None, false),
        ("a run before the request", Some(1), Some(run("Succeeded", 400)), false),
        ("a run in flight", Some(1), Some(run("Draining", 50)), true),
        ("a run since", Some(1), Some(run("Failed", 50)), true),
        ("not counted yet", None, Some(run("Draining", 50)), false),
    ];
    for (row, count, other, expected) in rows {
        let facts = facts([count; 3], other);
        let first = facts.maintenances.valid().next().expect("a request");
        assert_eq!(Request::from(first).is_count_final(&facts), expected, "{row}");
    }
}

#[test]
fn a_roll_keeps_its_order() {
    let member = |(node, position): (&str, i64)| {
        let mut member = request(node, 100, Some(9 - position));
        member["spec"] =
            json!({"nodeName": node, "trigger": "manual", "roll": {"id": "r", "position": position, "size": 2}});
        member
    };
    let facts = Facts { maintenances: known(&[("b", 1), ("a", 2)].map(member)), ..Facts::default() };
    let requests = facts.maintenances.valid().map(|run| (Request::from(run), run.node_name.as_str()));
    assert_eq!(Queue::new(&facts, &settings("drain.steer = true"), None, now()).order(requests), ["b", "a"]);
}

#[test]
fn the_leader_does_not_hand_over_before_the_others_have_seen_the_window_open() {
    // It is Monday 01:00.
    let rows = [
        ("01:00", Some("b"), "OutsideWindow", true),
        ("00:59", Some("b"), "OutsideWindow", false),
        ("01:00", Some("b"), "NodeOnHold", false),
        ("01:00", None, "OutsideWindow", false),
    ];
    for (opens, leader, reason, waits) in rows {
        let mut other = request("a", 100, None);
        other["status"]["blockedSince"] = json!(ago(100));
        other["status"]["findings"] = json!([{"gate": "window", "status": "block", "reason": reason}]);
        let facts = Facts { maintenances: known(&[request("b", 200, None), other]), ..Facts::default() };
        let settings = settings(&format!(
            "windows = [{{ name = 'w', days = ['mon'], start = '{opens}', duration = '2h', zone = 'UTC' }}]"
        ));
        let own = facts.maintenances.valid().next().expect("a request");
        let wait = Queue::new(&facts, &settings, leader, now()).wait(own, None);
        assert_eq!(wait.is_some(), waits, "{opens}, {leader:?}, {reason}");
    }
}

/// Servers `a` and `b` and workers `c` and `d`, with requests in that order.
fn mixed_cluster(change: fn(&mut Vec<Value>)) -> Facts {
    let mut nodes = ["a", "b", "c", "d"].map(crate::testing::node);
    nodes[2..].iter_mut().for_each(crate::testing::make_worker);
    let ages = [("a", 400), ("b", 300), ("c", 200), ("d", 100)];
    let mut all: Vec<Value> = ages.map(|(node, age)| request(node, age, None)).into();
    change(&mut all);
    Facts { maintenances: known(&all), nodes: known(&nodes), ..Facts::default() }
}

#[test]
fn the_servers_let_one_worker_go_first() {
    fn block(request: &mut Value) {
        request["status"]["blockedSince"] = json!(ago(90));
    }
    fn finish(request: &mut Value, phase: &str, seconds: i64) {
        request["status"] = run(phase, seconds)["status"].take();
    }
    let rows: [(&str, fn(&mut Vec<Value>), &str); 7] = [
        ("the rest of the order stays", |_| {}, "cabd"),
        ("the first worker is blocked", |all| block(&mut all[2]), "dab"),
        ("no worker can start", |all| all[2..].iter_mut().for_each(block), "ab"),
        ("a worker is in its run", |all| finish(&mut all[2], "Draining", 80), "abd"),
        ("it has succeeded", |all| finish(&mut all[2], "Succeeded", 80), "abd"),
        ("it has failed", |all| finish(&mut all[2], "Failed", 80), "abd"),
        ("its run was before the requests", |all| finish(&mut all[2], "Succeeded", 900), "dab"),
    ];
    for (row, change, expected) in rows {
        let (facts, settings) = (mixed_cluster(change), settings(""));
        let queue = Queue::new(&facts, &settings, None, now());
        let queued = queue.queued();
        assert_eq!(queued.iter().map(|request| request.node_name.as_str()).collect::<String>(), expected, "{row}");

        let starting = queued.iter().filter(|request| queue.wait(request, None).is_none());
        assert_eq!(starting.map(|request| request.node_name.as_str()).collect::<String>(), expected[..1], "{row}");
    }
}

#[test]
fn agents_with_a_new_k3s_follow_the_servers() {
    use crate::scheduling::upgrades::tests::{LABELS, NEW, OLD, run_k3s};
    let rows = [
        ("all have it installed", OLD, [Some(NEW), Some(NEW)], "abcd"),
        ("a worker without it tries the kernel", OLD, [Some(NEW), None], "dabc"),
        ("the servers run it", "v1.33.13+k3s2", [Some(NEW), Some(NEW)], "cabd"),
    ];
    for (row, of_servers, installed, expected) in rows {
        let mut nodes = ["a", "b", "c", "d"].map(crate::testing::node);
        nodes[..2].iter_mut().for_each(|server| run_k3s(server, of_servers, Some(NEW)));
        for (agent, installed) in nodes[2..].iter_mut().zip(installed) {
            crate::testing::make_worker(agent);
            run_k3s(agent, OLD, installed);
        }
        let (facts, settings) = (Facts { nodes: known(&nodes), ..mixed_cluster(|_| {}) }, settings(LABELS));
        let queue = Queue::new(&facts, &settings, None, now());
        let queued = queue.queued();
        assert_eq!(queued.iter().map(|request| request.node_name.as_str()).collect::<String>(), expected, "{row}");

        let starting = queued.iter().filter(|request| queue.wait(request, None).is_none());
        assert_eq!(starting.map(|request| request.node_name.as_str()).collect::<String>(), expected[..1], "{row}");
    }
}

//! Tests the return of the pods to their nodes.

use super::*;

/// A start whose steps are ten seconds apart.
struct Starting {
    world: World,
    start: Start,
    seconds: i64,
}

impl Starting {
    /// `before` is the cluster that was shut down. Its pods are gone, and these are pending.
    fn after(mut before: World, replacements: &[Value]) -> Self {
        let shutdown = json!({"by": "anna", "since": now(), "boots": {}, "hasPolicy": true});
        let data =
            json!({"shutdown": shutdown.to_string(), "shutdown-pods": json!(record_of(&before.case())).to_string()});
        before.set(ConfigMaps, &[json!({"metadata": {"name": "maint-control", "namespace": "maint"}, "data": data})]);
        before.set(TargetPods, &replacements.iter().cloned().map(pending).collect::<Vec<_>>());
        before.of(SourceId::Leases).clear();
        Self { world: before, start: Start::default(), seconds: 0 }
    }

    /// `wait`, `hold`, `lift`, or the Bindings as `name@node`.
    fn step(&mut self) -> String {
        let case = self.world.case();
        self.seconds += 10;
        match self.start.step(&case.facts, &case.settings, after(now(), self.seconds)) {
            StartStep::Wait => "wait".to_owned(),
            StartStep::Hold => "hold".to_owned(),
            StartStep::Unreadable(source) => source,
            StartStep::Lift => "lift".to_owned(),
            StartStep::Bind(bindings) => {
                bindings.iter().map(|one| format!("{}@{}", one.pod.name, one.node)).collect::<Vec<_>>().join(" ")
            }
        }
    }

    fn seconds_until(&mut self, step: &str) -> i64 {
        let began = self.seconds + 10;
        assert!((0..100).any(|_| self.step() == step), "no step is {step}");
        self.seconds - began
    }

    fn waiting(&self) -> String {
        self.start.waiting.describe().join("\n")
    }
}

/// The Binding that returns `photos("bbbbb")`.
const BOUND: &str = "photos-5d8f7c9b6-bbbbb@worker2";

fn after_photos() -> Starting {
    Starting::after(world(&[photos("aaaaa")]), &[photos("bbbbb")])
}

/// Makes a pod so large that `worker2` has room for only one such.
fn make_large(world: &mut World, at: usize) {
    node(world)["status"]["allocatable"] = json!({"cpu": "2", "memory": "1Gi", "pods": "110"});
    world.of(TargetPods)[at]["spec"]["containers"] = json!([{"resources": {"requests": {"memory": "600Mi"}}}]);
}

/// Lets `worker2` admit no pod, whatever its requests. Those of the replacement cannot be read.
fn exhaust_pod_limit(world: &mut World) {
    node(world)["status"]["allocatable"] = json!({"cpu": "2", "memory": "1Gi", "pods": "0"});
    world.of(TargetPods)[0]["spec"]["containers"] = json!([{"resources": {"requests": {"memory": "much"}}}]);
}

fn listen(world: &mut World, at: usize) {
    world.of(TargetPods)[at]["spec"]["containers"] = json!([{"ports": [{"hostPort": 53}]}]);
}

/// Adds a pod to `worker2`, and gives it and the replacement the same demand.
fn add_rival(world: &mut World, demand: fn(&mut World, usize)) {
    world.of(TargetPods).push(pod("rival"));
    demand(world, 0);
    demand(world, 1);
}

fn photos(suffix: &str) -> Value {
    with_host_path(app("photos", suffix), "/srv")
}

fn node(world: &mut World) -> &mut Value {
    world.named(Nodes, "worker2")
}

fn taint(world: &mut World, key: &str) {
    node(world)["spec"]["taints"] = json!([{"key": key, "effect": "NoSchedule"}]);
}

#[test]
fn each_replica_returns_to_the_node_of_one_predecessor_and_a_new_one_is_left() {
    let before = world(&[on("worker1", app("web", "aaaaa")), on("worker3", app("web", "bbbbb"))]);
    let mut starting = Starting::after(before, &["ccccc", "ddddd", "eeeee"].map(|suffix| app("web", suffix)));
    assert_eq!(starting.step(), "web-5d8f7c9b6-ccccc@worker1 web-5d8f7c9b6-ddddd@worker3");

    // Another process continues after the first Binding.
    starting.start = Start::default();
    starting.world.of(TargetPods)[0]["spec"]["nodeName"] = json!("worker1");
    assert_eq!(starting.step(), "web-5d8f7c9b6-ddddd@worker3");
    starting.world.of(TargetPods)[1]["spec"]["nodeName"] = json!("worker3");
    assert_eq!(starting.step(), "lift");
}

#[test]
fn the_progress_names_the_replicas_that_wait_for_one_node_once() {
    let before = world(&["aaaaa", "bbbbb"].map(photos));
    let mut starting = Starting::after(before, &["ccccc", "ddddd"].map(photos));
    starting.world.switch_off_worker("worker2");

    assert_eq!(starting.step(), "wait");
    assert_eq!(starting.start.progress.matches("/photos").count(), 1, "{}", starting.start.progress);
}

#[test]
fn the_only_replacement_goes_to_the_node_that_can_take_it() {
    let before = world(&[on("worker1", app("web", "aaaaa")), on("worker3", app("web", "bbbbb"))]);
    let mut starting = Starting::after(before, &[app("web", "ccccc")]);
    starting.world.named(Nodes, "worker1")["spec"]["unschedulable"] = json!(true);
    assert_eq!(starting.step(), "web-5d8f7c9b6-ccccc@worker3");
}

#[test]
fn a_pod_returns_where_the_kubelet_admits_it_unless_a_user_has_moved_it() {
    let rows: [(&str, fn(&mut World), &str); 6] = [
        ("as before", |_| {}, BOUND),
        (
            "a new template",
            |w| w.of(TargetPods)[0]["metadata"]["labels"]["controller-revision-hash"] = json!("2"),
            BOUND,
        ),
        (
            "a new cordon",
            |w| {
                taint(w, "node.kubernetes.io/unschedulable");
                node(w)["spec"]["unschedulable"] = json!(true);
            },
            BOUND,
        ),
        (
            "its port with another protocol",
            |w| {
                add_rival(w, listen);
                w.of(TargetPods)[1]["spec"]["containers"][0]["ports"][0]["protocol"] = json!("UDP");
            },
            BOUND,
        ),
        ("a new selector", |w| w.of(TargetPods)[0]["spec"]["nodeSelector"] = json!({"disk": "ssd"}), "lift"),
        ("scaled to zero", |w| w.of(TargetPods).clear(), "lift"),
    ];
    for (name, change, expected) in rows {
        let mut starting = after_photos();
        change(&mut starting.world);
        assert_eq!(starting.step(), expected, "{name}");
    }
}

#[test]
fn a_pod_with_host_data_waits_whatever_the_obstacle_until_a_user_releases_it() {
    let rows: [(fn(&mut World), &str, i64); 9] = [
        (|w| drop(w.of(Nodes).remove(1)), "node worker2 no longer exists", 0),
        (|w| w.switch_off_worker("worker2"), "not Ready: worker2", 180),
        (|w| taint(w, "node.kubernetes.io/disk-pressure"), "has the taint node.kubernetes.io/disk-pressure", 180),
        (|w| w.of(TargetPods)[0]["spec"]["schedulingGates"] = json!([{"name": "a"}]), "a scheduling gate", 0),
        (|w| add_rival(w, make_large), "worker2 has no room", 0),
        (exhaust_pod_limit, "worker2 has no room", 0),
        (|w| add_rival(w, listen), "conflicts with pod shop/rival", 0),
        (|_| {}, "does not accept the Binding", 50),
        (
            |w| {
                let set =
                    json!({"metadata": {"name": "photos-5d8f7c9b6", "namespace": "shop"}, "spec": {}, "status": {}});
                w.of(ReplicaSets).push(owned_by("Deployment", "photos", set));
                w.of(TargetPods).clear();
            },
            "has not been created",
            180,
        ),
    ];
    for (change, cause, seconds) in rows {
        let mut starting = after_photos();
        change(&mut starting.world);
        assert_eq!(starting.seconds_until("hold"), seconds, "{cause}");
        assert!((0..65).all(|_| starting.step() != "lift"), "{cause}");
        let waiting = starting.waiting();
        assert!(waiting.contains(cause) && waiting.ends_with("waiting: shop/photos"), "{waiting}");

        let mut repaired = Starting { start: starting.start.clone(), seconds: starting.seconds, ..after_photos() };
        assert!(repaired.seconds_until(BOUND) <= 30, "{cause}");

        starting.start.release();
        assert_eq!(starting.step(), "lift", "{cause}");
        assert_eq!(
            starting.start.released.risks(),
            ["shop/photos starts on another node, without its data on worker2"]
        );
    }
}

#[test]
fn a_waiting_pod_keeps_its_room_and_its_ports() {
    for demand in [make_large, listen] {
        let before = world(&[app("web", "aaaaa"), photos("aaaaa"), app("small", "aaaaa")]);
        let mut starting = Starting::after(before, &[app("web", "bbbbb"), photos("bbbbb"), app("small", "bbbbb")]);
        demand(&mut starting.world, 0);
        demand(&mut starting.world, 1);
        starting.world.of(TargetPods)[1]["spec"]["schedulingGates"] = json!([{"name": "a"}]);
        assert_eq!(starting.step(), "small-5d8f7c9b6-bbbbb@worker2");

        starting.world.of(TargetPods)[2]["spec"]["nodeName"] = json!("worker2");
        assert_eq!(starting.step(), "hold");
        assert!(starting.start.waiting.pattern().contains("shop/web-"), "{}", starting.waiting());

        starting.world.of(TargetPods)[1]["spec"]["schedulingGates"] = json!([]);
        assert_eq!(starting.step(), BOUND);
        starting.world.of(TargetPods)[1]["spec"]["nodeName"] = json!("worker2");
        assert_eq!(starting.step(), "lift");
    }
}

#[test]
fn the_new_pod_of_a_rolling_update_follows_the_old_one_but_a_further_replica_does_not() {
    let new = with(photos("ccccc"), json!({"metadata": {"labels": {"controller-revision-hash": "2"}}}));
    for (further, expected) in [(new, "photos-5d8f7c9b6-ccccc@worker2"), (photos("ccccc"), "lift")] {
        let mut starting = Starting::after(world(&[photos("aaaaa")]), &[photos("bbbbb"), further]);
        assert!(starting.step().starts_with(BOUND));
        starting.world.of(TargetPods)[0]["spec"]["nodeName"] = json!("worker2");
        assert_eq!(starting.step(), expected);
    }
}

#[test]
fn a_node_without_a_new_boot_gets_pods_only_once_it_renews_its_lease() {
    let lease = |age| [crate::testing::node_lease("worker2", age)];
    let mut starting = after_photos();
    starting.world.set(SourceId::Leases, &lease(5));
    assert_eq!([(); 5].map(|()| starting.step()), ["wait", "wait", "wait", "wait", "hold"]);
    assert_eq!(starting.waiting(), "no heartbeat from worker2 yet; waiting: shop/photos");

    // Its clock is wrong.
    starting.world.set(SourceId::Leases, &lease(9_000));
    assert_eq!(starting.step(), BOUND);
}

#[test]
fn the_pods_that_release_0_5_0_has_stopped_return() {
    let control: Value = serde_json::from_str(include_str!("shut_down_by_0_5_0.json")).expect("JSON");
    let record: Value = serde_json::from_str(control["shutdown-pods"].as_str().expect("a text")).expect("JSON");
    let mut starting = after_photos();
    starting.world.of(ConfigMaps)[0]["data"] = control;
    for (node, name) in starting.world.of(Nodes).iter_mut().zip(["n1", "n2", "n3"]) {
        node["metadata"]["name"] = json!(name);
    }

    let (mut pods, mut expected) = (Vec::new(), Vec::new());
    for stopped in record["pods"].as_array().expect("a list") {
        let [name, node] = ["name", "node"].map(|key| stopped[key].as_str().expect("a text"));
        let (set, _) = name.rsplit_once('-').expect("a suffix");
        let pod = labeled(name, json!({"pod-template-hash": set.rsplit('-').next()}));
        pods.push(pending(within("default", owned_by("ReplicaSet", set, pod))));
        expected.push(format!("{name}@{node}"));
    }
    starting.world.set(TargetPods, &pods);
    assert_eq!((starting.step(), expected.len()), (expected.join(" "), 7));

    for (pod, stopped) in starting.world.of(TargetPods).iter_mut().zip(record["pods"].as_array().expect("a list")) {
        pod["spec"]["nodeName"] = stopped["node"].clone();
    }
    assert_eq!(starting.step(), "lift");
}

#[test]
fn a_pod_returns_despite_the_cordon_and_the_taint_with_which_it_ran() {
    let mut before = world(&[photos("aaaaa")]);
    taint(&mut before, "dedicated");
    node(&mut before)["spec"]["unschedulable"] = json!(true);
    assert_eq!(Starting::after(before, &[photos("bbbbb")]).step(), "photos-5d8f7c9b6-bbbbb@worker2");
}

#[test]
fn a_pod_without_host_data_is_left_to_the_scheduler_if_it_cannot_return() {
    // In the last row, its Bindings fail.
    let rows: [(fn(&mut World), i64); 3] =
        [(|w| w.switch_off_worker("worker2"), 0), (|w| taint(w, "new"), 180), (|_| {}, 50)];
    for (change, seconds) in rows {
        let mut starting = Starting::after(world(&[app("web", "aaaaa")]), &[app("web", "bbbbb")]);
        change(&mut starting.world);
        assert_eq!(starting.seconds_until("lift"), seconds);
    }
}

#[test]
fn the_policy_stays_for_the_later_members_of_a_set_that_are_still_desired() {
    for (replicas, expected) in [(2, "wait"), (1, "lift")] {
        let mut starting = Starting::after(world(&[member("cache", 0), on("worker3", member("cache", 1))]), &[]);
        starting.world.of(StatefulSets).push(stateful_set("cache", replicas, "OrderedReady"));
        starting.world.of(TargetPods).push(member("cache", 0));
        assert_eq!(starting.step(), expected);
    }
}

#[test]
fn no_member_of_a_set_starts_before_the_injector_that_the_later_ones_need() {
    let redis = |ordinal| owned_by("StatefulSet", "redis", pod(&format!("redis-{ordinal}")));
    let mut starting = Starting::after(world(&[redis(0), redis(1)]), &[redis(0)]);
    starting.world.of(StatefulSets).push(stateful_set("redis", 2, "OrderedReady"));
    add_webhook(&mut starting.world, MutatingWebhooks, "mesh", "pods", "Ignore");

    let backend = within("mesh", app("hook", "aaaaa"));
    starting.world.of(TargetPods).push(with(backend.clone(), json!({"status": {"conditions": []}})));
    assert_eq!(starting.step(), "wait");
    starting.world.of(TargetPods)[1] = backend;
    assert_eq!(starting.step(), "redis-0@worker2");
}

#[test]
fn a_shutdown_without_a_record_of_its_own_ends_at_once() {
    let changes: [fn(&mut Value); 3] = [
        |data| data["shutdown-pods"] = json!("{"),
        |data| drop(data.as_object_mut().expect("a map").remove("shutdown-pods")),
        // Release 0.4.0 leaves the record of an earlier shutdown in place.
        |data| data["shutdown"] = json!(json!({"by": "anna", "since": after(now(), 1), "boots": {}}).to_string()),
    ];
    for change in changes {
        let mut starting = Starting::after(world(&[photos("aaaaa")]), &[photos("bbbbb")]);
        change(&mut starting.world.of(ConfigMaps)[0]["data"]);
        assert_eq!(starting.step(), "lift");
    }
}

#[test]
fn a_failed_read_releases_no_pod_with_host_data() {
    for (pod, lifts) in [(photos("aaaaa"), false), (app("web", "aaaaa"), true)] {
        let mut case = Starting::after(world(&[pod]), &[]).world.case();
        case.facts.target_pods = failed(FailureKind::Timeout);

        let mut start = Start::default();
        let mut step = |seconds| start.step(&case.facts, &case.settings, after(now(), seconds));
        assert!((0..600).step_by(10).all(|seconds| step(seconds) == StartStep::Wait));
        assert!(matches!((step(600), lifts), (StartStep::Lift, true) | (StartStep::Unreadable(_), false)));
    }
}

#[test]
fn taints_on_the_other_nodes_at_the_shutdown_do_not_end_the_wait() {
    let mut before = world(&[photos("aaaaa")]);
    for name in ["worker1", "worker3"] {
        before.named(Nodes, name)["spec"]["taints"] = json!([{"key": "repair", "effect": "NoSchedule"}]);
    }

    let mut starting = Starting::after(before, &[photos("bbbbb")]);
    starting.world.named(Nodes, "worker1")["spec"]["taints"] = json!([]);
    taint(&mut starting.world, "repair");
    starting.seconds_until("hold");
    assert!(starting.waiting().contains("worker2 has the taint repair"), "{}", starting.waiting());
}

#[test]
fn a_rolling_update_that_cannot_finish_on_its_node_names_the_strategy() {
    let mut starting = after_photos();
    starting.world.of(TargetPods)[0]["metadata"]["labels"]["controller-revision-hash"] = json!("new");
    starting.world.of(TargetPods).push(photos("ccccc"));
    listen(&mut starting.world, 0);
    listen(&mut starting.world, 1);

    starting.seconds_until("hold");
    assert!(starting.waiting().contains("set the strategy Recreate"), "{}", starting.waiting());
}

#[test]
fn a_binding_passes_the_policy_of_an_earlier_command_but_not_of_a_later_one() {
    for (written, expected) in [(after(now(), -60), after(now(), -60)), (after(now(), 60), now())] {
        let mut case = after_photos().world.case();
        case.facts.shutdown_policy = Observation::Known { value: policy_of(written), at: now() };

        let step = Start::default().step(&case.facts, &case.settings, now());
        assert!(matches!(&step, StartStep::Bind(bindings) if bindings[0].since == expected), "{step:?}");
    }
}

//! Measures database `shop/db`, whose primary `a` is on the target and whose standby is `b`.

use super::*;

/// The pods and the status of the cluster. `target` and `current` have a name and the second at which it was set.
#[derive(Clone)]
struct State {
    pods: Vec<Value>,
    target: (&'static str, i64),
    current: (&'static str, i64),
    required_standbys: i64,
}

fn instance(mut pod: Value, role: &str) -> Value {
    pod["metadata"]["labels"] = json!({"cnpg.io/cluster": "db", "cnpg.io/instanceRole": role});
    pod
}

fn state(roles: [&str; 2], target: (&'static str, i64), current: (&'static str, i64)) -> State {
    State {
        pods: vec![instance(old("a"), roles[0]), instance(old("b"), roles[1])],
        target,
        current,
        required_standbys: 0,
    }
}

const FIRST: (&str, i64) = ("a", -1_000);

fn healthy() -> State {
    state(["primary", "replica"], FIRST, FIRST)
}

/// The switchover begins at second 2, and the promotion is at second 9.
fn switching() -> State {
    state(["unhealthy", "replica"], ("b", 2), FIRST)
}

fn chosen() -> State {
    State { target: ("b", 2), ..healthy() }
}

fn promoted() -> State {
    State { current: ("b", 9), ..switching() }
}

fn switched() -> State {
    state(["replica", "primary"], ("b", 2), ("b", 9))
}

fn facts_of(second: i64, State { pods, target, current, required_standbys }: &State) -> Facts {
    let spec = json!({"instances": 2, "postgresql": {"synchronous": {"number": required_standbys}}});
    let cluster = json!({"metadata": {"name": "db", "namespace": "shop"}, "spec": spec, "status": {
        "targetPrimary": target.0, "targetPrimaryTimestamp": at(target.1).to_string(),
        "currentPrimary": current.0, "currentPrimaryTimestamp": at(current.1).to_string()}});
    Facts { cnpg_clusters: known(&[cluster], second), cnpg_pods: known(pods, second), ..facts(second, pods) }
}

/// Measures these reads. `event` follows the first.
fn measure(reads: &[(i64, State)], event: Option<Event>) -> String {
    let mut measurement = Measurement::new(&[], &Facts::default());
    let workloads = vec![unaffected(&key("shop", DATABASE_KIND, "db"), at(0))];
    measurement.status().downtime = Some(DowntimeStatus { workloads, ..Default::default() });
    let mut event = event;
    for (second, state) in reads {
        measurement.step(*second, &facts_of(*second, state));
        event.take().into_iter().for_each(|event| measurement.apply(event));
    }
    measurement.summary().trim_start_matches("time without a primary: shop/db ").to_owned()
}

#[test]
fn a_database_is_down_until_its_new_primary_has_the_label() {
    let start = || (1, healthy());
    let failed = |target| State { pods: vec![instance(pod("a", false, 2), "primary")], target, ..healthy() };
    let recovered =
        State { pods: vec![instance(old("b"), "primary")], target: ("b", 6), current: ("b", 9), ..healthy() };
    let standby_gone = State { pods: vec![instance(old("a"), "primary")], ..healthy() };
    let rows = [
        ("no change", vec![start(), (500, standby_gone)], NONE),
        ("a switchover", vec![start(), (3, switching()), (9, promoted()), (11, switched())], "8s (switchover)"),
        (
            "a late demotion",
            vec![start(), (6, chosen()), (8, switching()), (9, promoted()), (11, switched())],
            "3s (switchover)",
        ),
        ("an older operator", vec![start(), (6, chosen()), (10, switched())], "1s to 8s (switchover)"),
        (
            "a late label",
            vec![start(), (3, switching()), (20, promoted()), (44, promoted()), (46, switched())],
            "43s (switchover)",
        ),
        (
            "the pods are newer than the Cluster",
            vec![start(), (3, switching()), (25, State { current: FIRST, ..switched() }), (26, switched())],
            "7s to 24s (switchover)",
        ),
        ("between two reads", vec![start(), (20, switched())], "unknown (at most 18s) (switchover)"),
        (
            "another primary may have served between two reads",
            vec![start(), (3, switching()), (29, state(["primary", "replica"], ("a", 20), ("a", 28)))],
            "9s to 26s (switchover)",
        ),
        ("not finished", vec![start(), (5, switching())], "2s (switchover) and still down when last observed"),
        ("a failover", vec![start(), (3, failed(FIRST)), (5, failed(("pending", 4))), (11, recovered)], "8s"),
    ];
    for (row, reads, expected) in rows {
        assert_eq!(measure(&reads, None), expected, "{row}");
    }
    let reads = [start(), (5, switching()), (11, switched())];
    assert_eq!(measure(&reads, Some(NewLeader)), "7s (switchover)");
    assert_eq!(measure(&[start(), (40, healthy())], Some(Commit)), "unknown (at most 39s)", "it stays on the target");
}

#[test]
fn a_database_is_down_while_its_commits_wait_for_a_standby() {
    let whole = || State { required_standbys: 1, ..healthy() };
    let alone = || State { pods: vec![instance(old("a"), "primary")], ..whole() };
    assert_eq!(measure(&[(1, whole()), (3, alone()), (13, alone()), (15, whole())], None), "12s");
}

//! A problem that a run left counts while it lasts.

use serde_json::{Value, json};

use super::*;
use crate::facts::{FailureKind, Observation};
use crate::gates::testing::{World, ago, now};
use crate::health::{failures, further_sources};

const VOLUME: &str = "Volume longhorn-system/pvc-c";

fn run(age: i64, status: &Value) -> Maintenance {
    let mut maintenance = json!({
        "metadata": {"name": format!("run-{age}")},
        "spec": {"nodeName": "worker2", "scope": "reboot", "action": "kured", "trigger": "unattended"},
        "status": status,
    });
    maintenance["status"]["phase"] = json!("Succeeded");
    maintenance["status"]["stepStartedAt"] = json!(ago(age));
    maintenance["status"]["timeline"] = json!([{"at": ago(age + 300), "phase": "Cordoning", "message": ""}]);
    serde_json::from_value(maintenance).expect("a Maintenance")
}

fn lost_a_replica(age: i64) -> Maintenance {
    let regression = json!({
        "gate": "longhorn-volumes", "reason": "LonghornDetachedIncomplete", "object": VOLUME,
        "message": "stored", "needs": "a rebuild",
    });
    run(age, &json!({"regressions": [regression]}))
}

fn details(maintenances: &[Maintenance], is_incomplete: bool, is_readable: bool) -> Vec<String> {
    let mut world = World::healthy().with_longhorn();
    if is_incomplete {
        world.named(SourceId::LonghornReplicas, "pvc-c-r-worker2")["spec"]["failedAt"] = json!(ago(600));
    }
    let mut case = world.case();
    if !is_readable {
        case.facts.longhorn_volumes =
            Observation::Failed { kind: FailureKind::Forbidden, detail: "no".into(), at: now() };
    }
    let (facts, settings, lease) = (&case.facts, &case.settings, &Observation::NotQueried);
    let found = problems(&HealthInput { facts, lease, maintenances, reports: &[], errors: &[], settings, now: now() });
    for problem in &found {
        assert_eq!((problem.level, problem.summary.as_str()), (Level::Warning, "DEGRADED since the run of worker2"));
        assert_eq!(problem.next.command, "maint explain LonghornDetachedIncomplete");
    }
    found.into_iter().flat_map(|problem| problem.details).collect()
}

fn failure_problems(input: &HealthInput<'_>) -> Vec<HealthEntry> {
    let all = failures::problems(input, &failures::find(input));
    [all.down, all.others, all.accepted].concat()
}

#[test]
fn a_regression_counts_while_it_lasts() {
    const CURRENT: &str = "volume pvc-c (media/pvc-c) is detached with 2 of 3 replicas healthy: it cannot rebuild until \
        attached; needs the volume to be attached until it is rebuilt, or offline-replica-rebuilding enabled";
    let (recent, old) = ([lost_a_replica(60)], [lost_a_replica(9 * DAY)]);
    assert_eq!(details(&old, true, true), [CURRENT]);
    assert_eq!(details(&[lost_a_replica(DAY), lost_a_replica(60)], true, true), [CURRENT]);
    assert!(details(&recent, false, true).is_empty());
    assert_eq!(details(&recent, true, false), ["stored (not checked again); needs a rebuild"]);
    assert!(details(&old, true, false).is_empty());
}

#[test]
fn a_later_run_that_starts_without_the_problem_ends_it() {
    let evidence = json!([{"object": VOLUME, "field": "", "value": "", "wanted": ""}]);
    let finding =
        json!({"gate": "longhorn-volumes", "status": "warn", "reason": "", "message": "", "evidence": evidence});
    let with_it = [lost_a_replica(DAY), run(60, &json!({"baseline": [finding]}))];
    assert!(sources(&with_it).contains(&SourceId::LonghornReplicas));
    assert_eq!(details(&with_it, true, true).len(), 1);
    let without_it = [lost_a_replica(DAY), run(60, &json!({}))];
    assert!(sources(&without_it).is_empty() && details(&without_it, true, true).is_empty());
}

#[test]
fn a_workload_counts_until_it_has_its_pods_or_needs_none() {
    let regression = json!({
        "gate": "workloads", "reason": "WorkloadNotRecovered", "object": "ReplicaSet shop/web-1", "message": "stored",
    });
    let maintenances = [run(60, &json!({"regressions": [regression]}))];

    for (replicas, has_pod, expected) in [(1, false, 1), (1, true, 0), (0, false, 0)] {
        let mut world = World::healthy();
        let metadata = json!({"name": "web-1", "namespace": "shop", "uid": "uid-web-1"});
        world
            .of(SourceId::ReplicaSets)
            .push(json!({"metadata": metadata, "spec": {"replicas": replicas}, "status": {}}));
        world.of(SourceId::WorkloadPods).extend(has_pod.then(|| crate::testing::pod("web")));

        let case = world.case();
        let (facts, settings, lease) = (&case.facts, &case.settings, &Observation::NotQueried);
        let input =
            HealthInput { facts, lease, maintenances: &maintenances, reports: &[], errors: &[], settings, now: now() };
        assert!(further_sources(&input).contains(&SourceId::WorkloadPods));
        let found = failure_problems(&input);
        assert_eq!(found.len(), expected, "{replicas} {has_pod}");
        assert!(
            found.iter().all(|problem| problem.summary == "DOWN: web-1 is down since the run of worker2"),
            "{found:?}"
        );
    }
}

#[test]
fn another_workload_that_broke_in_a_run_counts_while_it_fails() {
    let broke = |age| run(age, &json!({"otherWorkloads": {"newlyFailing": ["shop/web-1"]}}));
    let later = |failing: &[&str]| run(60, &json!({"otherWorkloads": {"failingBefore": failing}}));
    // The runs, whether the workload has a pod if that can be read, and the level.
    let rows = [
        (vec![broke(9 * DAY)], Some(false), Some(Level::Attention)),
        (vec![broke(60)], Some(true), None),
        (vec![broke(60)], None, Some(Level::Warning)),
        (vec![broke(9 * DAY)], None, None),
        (vec![broke(DAY), later(&["shop/web-1"])], Some(false), Some(Level::Attention)),
        (vec![broke(DAY), later(&[])], Some(false), None),
    ];

    for (index, (maintenances, has_pod, expected)) in rows.into_iter().enumerate() {
        let mut world = World::healthy();
        let metadata = json!({"name": "web-1", "namespace": "shop", "uid": "uid-web-1"});
        world.of(SourceId::ReplicaSets).push(json!({"metadata": metadata, "spec": {"replicas": 1}, "status": {}}));
        world.of(SourceId::WorkloadPods).extend((has_pod == Some(true)).then(|| crate::testing::pod("web")));
        let mut case = world.case();
        if has_pod.is_none() {
            case.facts.workload_pods = crate::testing::failed(FailureKind::Forbidden);
        }

        let (facts, settings, lease) = (&case.facts, &case.settings, &Observation::NotQueried);
        let input =
            HealthInput { facts, lease, maintenances: &maintenances, reports: &[], errors: &[], settings, now: now() };
        let found = failure_problems(&input);
        assert_eq!(found.first().map(|problem| problem.level), expected, "row {index}");
    }
}

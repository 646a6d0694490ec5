//! Tests for gate `kured`.

mod blocking_pods;

use super::GATE;
use crate::api::Action;
use crate::config::Scope;
use crate::gates::testing::prelude::*;

fn pod(world: &mut World) -> &mut Value {
    world.named(KuredPods, "kured-worker2")
}

fn args(world: &mut World, arguments: &[&str]) {
    let container = &mut pod(world)["spec"]["containers"][0];
    container["args"].as_array_mut().expect("arguments").extend(arguments.iter().map(|argument| json!(argument)));
}

type Mutation = fn(&mut World);

fn evaluate(mutate: Mutation, configure: impl FnOnce(&mut Case)) -> Finding {
    let mut world = world();
    mutate(&mut world);
    let mut case = world.case();
    configure(&mut case);
    case.evaluate(&GATE)
}

fn world() -> World {
    World::healthy().with_kured()
}

fn run(case: &mut Case, uid: &str, action: Action) {
    case.run = Some(RunContext { maintenance_uid: uid.into(), action: Some(action), ..RunContext::default() });
}

#[test]
#[rustfmt::skip]
fn checks_the_alerts_of_the_upstream_prometheus() {
    let evaluate = |moment: Moment, mutate: Mutation, alerts| evaluate(mutate, |case| {
        case.settings.kured.prometheus = "http://prometheus.shop:9090".into();
        case.settings.kured.ignore_alerts = vec!["Known".into()];
        let workloads = vec![crate::api::v1alpha1::WorkloadStatus { namespace: "shop".into(), ..Default::default() }];
        let run = RunContext { workloads, addresses_before: vec!["10.0.0.2".into()], ..RunContext::default() };
        (case.moment, case.run, case.facts.kured_alerts) = (moment, (moment == Handover).then_some(run), alerts);
    });
    let rows: [(Moment, Mutation, &str, &str, (&str, &str), Status); 11] = [
        (Start, |_| {}, "DiskFull", "firing", ("namespace", "shop"), Block),
        (Start, |_| {}, "DiskFull", "pending", ("job", "x"), Block),
        (Start, |w| args(w, &["--alert-firing-only"]), "DiskFull", "pending", ("job", "x"), Pass),
        (Start, |_| {}, "Watchdog", "firing", ("job", "x"), Pass),
        (Start, |_| {}, "Known", "firing", ("job", "x"), Pass),
        (Handover, |_| {}, "KubePodNotReady", "pending", ("job", "x"), Pass),
        (Handover, |_| {}, "KubePodNotReady", "firing", ("namespace", "shop"), Pass),
        (Handover, |_| {}, "VolumeDegraded", "firing", ("namespace", "longhorn-system"), Pass),
        (Handover, |_| {}, "TargetDown", "firing", ("instance", "10.0.0.2:9100"), Pass),
        (Handover, |_| {}, "TargetDown", "firing", ("instance", "10.0.0.3:9100"), Block),
        (Handover, |_| {}, "KubePodNotReady", "firing", ("namespace", "bank"), Block),
    ];
    for (moment, mutate, name, state, (key, value), status) in rows {
        let alert = crate::facts::Alert::item(&json!({"metric": {"alertname": name, "alertstate": state, key: value}}));
        let finding = evaluate(moment, mutate, Observation::Known { value: vec![alert], at: now() });
        assert_eq!((finding.status, finding.message.ends_with(name)), (status, status == Block), "{moment} {name} {value}");
    }
    let failed = || Observation::Failed { kind: FailureKind::Transport, detail: "refused".into(), at: now() };
    let rows = [(Start, failed(), Unknown), (Handover, failed(), Warn), (Start, Observation::NotQueried, Pass), (Handover, Observation::NotQueried, Unknown)];
    for (moment, alerts, status) in rows {
        assert_eq!(evaluate(moment, |_| {}, alerts).status, status, "{moment}");
    }
}

#[test]
fn applies_only_when_kured_reboots_the_node() {
    type Configure = fn(&mut Case);
    let run = |action| Some(RunContext { maintenance_uid: "uid-run".into(), action, ..RunContext::default() });
    let rows: [(&str, Option<RunContext>, Configure, Status); 6] = [
        ("a check outside a run", None, |_| {}, Block),
        (
            "a scope that reboots nothing",
            None,
            |case| case.scope = Scope::find(&case.settings, "service-restart").expect("built in"),
            NotApplicable,
        ),
        ("kured acts", run(Some(Action::Kured)), |case| case.trigger = Trigger::Manual, Block),
        ("a pod acts", run(Some(Action::Pod)), |_| {}, NotApplicable),
        ("an external action", run(Some(Action::External)), |_| {}, NotApplicable),
        ("an unreadable action", run(None), |_| {}, Block),
    ];
    for (row, context, configure, status) in rows {
        let finding = evaluate(
            |w| args(w, &["--prometheus-url="]),
            |case| {
                case.run = context;
                configure(case);
            },
        );
        assert_eq!(finding.status, status, "{row}: {finding:?}");
    }
}

#[test]
fn only_harmless_pod_mutations_pass() {
    // A mutation of the target's pod must block or be harmless. A flag must never silently revert to its default,
    // unless its argument is deleted.
    let healthy = World::healthy().with_kured();
    let document = kured_pod("worker2");
    let mut passing = Vec::new();
    for (description, mutated) in mutations(&document) {
        let mut world = healthy.clone();
        *pod(&mut world) = mutated;
        if !world.case().evaluate(&GATE).blocks() {
            passing.push(description);
        }
    }
    let harmless = [
        "apiVersion",
        "kind",
        "metadata.uid",
        "metadata.namespace",
        "metadata.name",
        "metadata.labels.name",
        "metadata.ownerReferences",
        "status.podIP",
        "status.containerStatuses",
        "spec.containers.0.name",
        "spec.containers.0.command.1",
        // The run checks the sentinel if it needs one.
        "spec.containers.0.volumeMounts",
        // Without a command, the image's entrypoint runs, which is kured.
        "spec.containers.0.command deleted",
        "spec.containers.0.command nulled",
        "spec.containers.0.args.1 deleted",
        "spec.containers.0.args.2 deleted",
    ];
    let failures: Vec<_> =
        passing.iter().filter(|description| !harmless.iter().any(|start| description.starts_with(start))).collect();
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn a_rollout_that_waits_only_for_an_ignored_node_that_is_down_warns() {
    // The revision and the age of the pods on worker1 to worker3, the updated and desired pods, and the result.
    let rows = [
        ("the rest is updated", [("new", 60), ("new", 90), ("old", 900)], (2, 3), Warn),
        ("the node is not counted", [("new", 60), ("new", 90), ("old", 900)], (2, 2), Warn),
        ("another pod is old", [("new", 60), ("old", 900), ("old", 900)], (1, 3), Block),
        ("no pod is updated", [("old", 900), ("old", 900), ("older", 9000)], (0, 3), Block),
        ("only its pod is updated", [("old", 900), ("old", 900), ("new", 60)], (2, 3), Block),
    ];
    for (row, pods, (updated, desired), expected) in rows {
        let mut world = world();
        world.switch_off_worker("worker3");
        for (pod, (revision, age)) in world.of(KuredPods).iter_mut().zip(pods) {
            pod["metadata"]["labels"]["controller-revision-hash"] = json!(revision);
            pod["metadata"]["creationTimestamp"] = json!(ago(age));
        }
        let status = &mut world.named(DaemonSets, "kured")["status"];
        (status["updatedNumberScheduled"], status["desiredNumberScheduled"]) = (json!(updated), json!(desired));
        let mut case = world.case();
        assert_eq!(case.evaluate(&GATE).status, Block, "{row}, not ignored");
        case.settings.limits.ignore_nodes = vec!["worker3".to_owned()];
        let finding = case.evaluate(&GATE);
        assert_eq!((finding.status, finding.reason), (expected, KuredRollingOut), "{row}");
    }
}

//! Tests for gate `kured`.

mod blocking_pods;
mod own_drain;

use super::GATE;
use crate::api::{Action, Evidence, GateId};
use crate::config::Scope;
use crate::gates::testing::prelude::*;

const LOCK: &str = "weave.works/kured-node-lock";

fn pod(world: &mut World) -> &mut Value {
    world.named(KuredPods, "kured-worker2")
}

fn args(world: &mut World, arguments: &[&str]) {
    let container = &mut pod(world)["spec"]["containers"][0];
    container["args"].as_array_mut().expect("arguments").extend(arguments.iter().map(|argument| json!(argument)));
}

fn lock(world: &mut World, text: &str) {
    world.named(DaemonSets, "kured")["metadata"]["annotations"][LOCK] = json!(text);
}

fn maint_entry(uid: &str) -> String {
    json!({"nodeID": "maint:worker3", "metadata": {"unschedulable": true}, "created": ago(60), "TTL": 0,
        "maint": {"maintenance": uid}})
    .to_string()
}

fn maintenance(uid: &str, node: &str, annotations: Value) -> Value {
    json!({
        "metadata": {"name": format!("{node}-1"), "uid": uid, "annotations": annotations},
        "spec": {"nodeName": node}, "status": {"phase": "BackingOut"},
    })
}

fn query_annotation(source: &str) -> Value {
    let text = json!({"at": ago(60), "answer": "gates", "epoch": 0, "source": source}).to_string();
    json!({"maint.dev/asked": text})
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

fn pod_on_the_target() -> Table {
    let rows: &[Row] = &[
        when("healthy").passes("kured 1.23.0 on worker2 queries maint every 1m"),
        when("not installed")
            .cluster(|w| w.of(DaemonSets).clear())
            .does_not_apply(NotInstalled, "no DaemonSet runs kured"),
        when("maint's selector without its URL")
            .cluster(|w| pod(w)["spec"]["containers"][0]["args"] = json!([crate::kured::drain_selector_argument()]))
            .blocks(KuredDoesNotDrain, "reboots without any drain"),
        when("no pod on the target")
            .cluster(|w| w.of(KuredPods).retain(|pod| pod["spec"]["nodeName"] != "worker2"))
            .blocks(KuredPodNotReady, "no kured pod is running on worker2, so kured cannot reboot it"),
        when("its pod is not Ready")
            .cluster(|w| pod(w)["status"]["conditions"][0]["status"] = json!("False"))
            .blocks(KuredPodNotReady, "Pod kube-system/kured-worker2 (kured on worker2) is not Ready"),
        when("its pod is terminating")
            .cluster(|w| pod(w)["metadata"]["deletionTimestamp"] = json!(ago(5)))
            .blocks(KuredPodNotReady, "is being deleted"),
        when("a second kured on the node")
            .cluster(|w| {
                let mut second = kured_pod("worker2");
                second["metadata"]["name"] = json!("left-over");
                second["metadata"]["ownerReferences"] = json!([]);
                w.of(KuredPods).push(second);
            })
            .blocks(
                KuredTwiceOnNode,
                "2 kured pods are running on worker2: kube-system/kured-worker2, kube-system/left-over",
            ),
        when("a rollout: not every pod is new")
            .cluster(|w| w.named(DaemonSets, "kured")["status"]["updatedNumberScheduled"] = json!(2))
            .blocks(
                KuredRollingOut,
                "DaemonSet kube-system/kured is being rolled out (2 of 3 pods updated, generation 2 of 2)",
            ),
        when("a rollout that has not begun")
            .cluster(|w| w.named(DaemonSets, "kured")["metadata"]["generation"] = json!(3))
            .blocks(KuredRollingOut, "generation 2 of 3"),
        when("pods of two templates")
            .cluster(|w| pod(w)["metadata"]["labels"]["controller-revision-hash"] = json!("7a7a"))
            .blocks(KuredRollingOut, "2 different templates (revisions 6f5d, 7a7a)"),
        when("not gated")
            .cluster(|w| args(w, &["--prometheus-url="]))
            .blocks(KuredNotGated, "kured on worker2 reboots without querying maint"),
        when("another node's URL")
            .cluster(|w| {
                pod(w)["spec"]["containers"][0]["args"][3] = json!("--prometheus-url=http://maint.maint/kured/worker1");
            })
            .blocks(KuredNotGated, ""),
        when("pods not queried")
            .input(|c| c.facts.kured_pods = Observation::NotQueried)
            .is_unknown(NotAsked, "no data for kured-pods: not queried"),
        when("pods absent")
            .input(|c| c.facts.kured_pods = absent())
            .is_unknown(ObservationFailed, "the API server reports that kured-pods do not exist"),
        when("DaemonSets not queried")
            .input(|c| c.facts.daemon_sets = Observation::NotQueried)
            .is_unknown(NotAsked, "no data for daemon-sets: not queried"),
        when("the template is right and the process is older")
            .cluster(|w| pod(w)["spec"]["containers"][0]["args"] = json!(["--period=1m"]))
            .blocks(KuredNotGated, "reboots without querying maint"),
        when("the process is right, whatever the template says")
            .cluster(|w| w.named(DaemonSets, "kured")["spec"]["template"]["spec"]["containers"][0]["args"] = json!([]))
            .passes(""),
        when("kured on another node is ignored")
            .cluster(|w| w.named(KuredPods, "kured-worker1")["spec"]["containers"][0]["args"] = json!([]))
            .passes(""),
        when("a filter that the template has too")
            .cluster(|w| {
                args(w, &["--alert-filter-regexp=RebootRequired"]);
                w.named(DaemonSets, "kured")["spec"]["template"]["spec"]["containers"][0]["args"] =
                    json!(["--alert-filter-regexp=RebootRequired"]);
            })
            .warns(KuredFilterHidesAnswer, "`RebootRequired`, which has no effect"),
        when("an invalid filter that the template has too")
            .cluster(|w| {
                args(w, &["--alert-filter-regexp=("]);
                w.named(DaemonSets, "kured")["spec"]["template"]["spec"]["containers"][0]["args"] =
                    json!(["--alert-filter-regexp=("]);
            })
            .warns(KuredFilterHidesAnswer, "cannot evaluate: --alert-filter-regexp `(`"),
        when("a filter that only the pod has")
            .cluster(|w| args(w, &["--alert-filter-regexp=maint"]))
            .blocks(KuredFilterHidesAnswer, "can ignore maint's denials"),
        when("a version that locks before it queries")
            .cluster(|w| pod(w)["spec"]["containers"][0]["image"] = json!("ghcr.io/kubereboot/kured:1.13.1"))
            .blocks(KuredVersionUnsupported, "kured on worker2 is version 1.13.1"),
        when("too slow").cluster(|w| args(w, &["--period=1h"])).blocks(KuredPeriodTooLong, "queries only every 1h"),
        when("outside its own window")
            .cluster(|w| args(w, &["--start-time=02:00"]))
            .blocks(KuredWindowTooNarrow, "which opens at 2026-11-30T02:00:00Z"),
        when("a TTL")
            .cluster(|w| args(w, &["--lock-ttl=30m"]))
            .warns(KuredSettingRisky, "lets its lock expire after 30m"),
        when("a block and two warnings")
            .cluster(|w| args(w, &["--lock-ttl=30m", "--force-reboot", "--prometheus-url="]))
            .blocks(KuredNotGated, "; and 2 more"),
        when("a flag from elsewhere")
            .cluster(|w| pod(w)["spec"]["containers"][0]["envFrom"] = json!([{"secretRef": {"name": "s"}}]))
            .is_unknown(KuredSettingUnreadable, "Secret s (envFrom)"),
        when("another program in its pods")
            .cluster(|w| pod(w)["spec"]["containers"][0]["command"] = json!(["/bin/sh", "-c", "kured"]))
            .is_unknown(KuredSettingUnreadable, "the container runs another program"),
        when("a finished pod is ignored")
            .cluster(|w| pod(w)["status"]["phase"] = json!("Failed"))
            .blocks(KuredPodNotReady, "no kured pod is running on worker2"),
    ];
    Table::new(world, rows)
}

fn name_resolution() -> Table {
    fn spec(world: &mut World, fields: Value) {
        pod(world)["spec"].as_object_mut().expect("a spec").extend(fields.as_object().expect("fields").clone());
    }
    fn short(world: &mut World) {
        args(world, &["--prometheus-url=http://maint/kured/$(KURED_NODE_ID)"]);
    }
    let rows: &[Row] = &[
        (
            "host network",
            |w| spec(w, json!({"hostNetwork": true})),
            start,
            Block,
            KuredNotGated,
            "cannot resolve maint.maint: with hostNetwork and dnsPolicy ClusterFirst",
        ),
        (
            "the node's DNS",
            |w| spec(w, json!({"dnsPolicy": "Default"})),
            start,
            Block,
            KuredNotGated,
            "with dnsPolicy Default",
        ),
        (
            "host network, cluster DNS",
            |w| spec(w, json!({"hostNetwork": true, "dnsPolicy": "ClusterFirstWithHostNet"})),
            start,
            Pass,
            Passed,
            "",
        ),
        (
            "host network, an alias",
            |w| spec(w, json!({"hostNetwork": true, "hostAliases": [{"hostnames": ["maint.maint"]}]})),
            start,
            Pass,
            Passed,
            "",
        ),
        ("short name", short, start, Block, KuredNotGated, "its pod is in namespace kube-system"),
        (
            "short name, same namespace",
            |w| {
                short(w);
                pod(w)["metadata"]["namespace"] = json!("maint");
            },
            start,
            Pass,
            Passed,
            "",
        ),
        (
            "short name, searched",
            |w| {
                short(w);
                spec(w, json!({"dnsConfig": {"searches": ["maint.svc.cluster.local"]}}));
            },
            start,
            Pass,
            Passed,
            "",
        ),
        (
            "listed host",
            |w| spec(w, json!({"hostNetwork": true})),
            |c| c.settings.kured.hosts = vec!["maint.maint".into()],
            Pass,
            Passed,
            "",
        ),
    ];
    Table::new(world, rows)
}

fn steps_after_the_lock() -> Table {
    let rows: &[Row] = &[
        (
            "reboot delay",
            |w| args(w, &["--reboot-delay=30m"]),
            start,
            Warn,
            KuredSettingRisky,
            "waits 30m between its lock and the reboot (--reboot-delay)",
        ),
        ("drain delay", |w| args(w, &["--drain-delay=1m"]), start, Warn, KuredSettingRisky, "(--drain-delay)"),
        (
            "labels",
            |w| args(w, &["--post-reboot-node-labels=a.io/lb=on,b="]),
            start,
            Pass,
            Passed,
            "; maint sets a.io/lb=on,b= when it uncordons the node (--post-reboot-node-labels)",
        ),
        (
            "labels and a warning",
            |w| args(w, &["--post-reboot-node-labels=lb=on", "--force-reboot"]),
            start,
            Warn,
            KuredSettingRisky,
            "; maint sets lb=on",
        ),
        (
            "a label without a value",
            |w| args(w, &["--pre-reboot-node-labels=lb"]),
            start,
            Unknown,
            KuredSettingUnreadable,
            "expected a label as key=value",
        ),
        (
            "an invalid label",
            |w| args(w, &["--post-reboot-node-labels=lb=on air"]),
            start,
            Unknown,
            KuredSettingUnreadable,
            "invalid value `lb=on air`",
        ),
        ("no delay", |w| args(w, &["--reboot-delay=0s"]), start, Pass, Passed, ""),
    ];
    Table::new(world, rows)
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

fn lock_at_handover() -> Table {
    let rows: &[Row] = &[
        when("free, multi")
            .cluster(|w| {
                concurrency(w, 2);
                lock(w, r#"{"maxOwners":2,"locks":[]}"#);
            })
            .passes(""),
        when("multi under concurrency 1")
            .cluster(|w| lock(w, r#"{"maxOwners":2,"locks":[]}"#))
            .blocks(KuredLockFormat, "has the wrong format for --concurrency 1: kured can never acquire it"),
        when("single under concurrency 2")
            .cluster(|w| {
                concurrency(w, 2);
                lock(w, r#"{"nodeID":"manual"}"#);
            })
            .blocks(KuredLockFormat, "has the wrong format for --concurrency 2: kured will overwrite it"),
        when("two pools block each other")
            .cluster(|w| {
                let mut second = w.named(DaemonSets, "kured").clone();
                second["metadata"]["name"] = json!("kured-gpu");
                second["spec"]["template"]["spec"]["containers"][0]["args"] = json!(["--concurrency=2"]);
                w.of(DaemonSets).push(second);
            })
            .is_unknown(KuredSettingUnreadable, "use different --concurrency values: 1 and 2"),
        when("the entry of another Maintenance")
            .cluster(|w| {
                lock(w, &maint_entry("u-3"));
                *w.of(Maintenances) = vec![maintenance("u-3", "worker3", json!({}))];
            })
            .blocks(
                KuredLockHeldByMaint,
                "Maintenance worker3-1 (node worker3, BackingOut) holds kured's lock on DaemonSet \
                 kube-system/kured until it finishes and kured on worker3 has queried maint again",
            ),
        when("the entry of a deleted Maintenance")
            .cluster(|w| lock(w, &maint_entry("u-9")))
            .blocks(KuredLockHeldByMaint, "release it with `maint lock release --holder maint:worker3 --yes`"),
        when("this run's entry").cluster(|w| lock(w, &maint_entry("uid-run"))).passes(""),
        when("a foreign holder is reported by gate exclusive")
            .cluster(|w| lock(w, r#"{"nodeID":"worker1"}"#))
            .passes(""),
        when("a deleted node in the only slot").cluster(|w| lock(w, r#"{"nodeID":"gone","TTL":0}"#)).blocks(
            KuredLockHeld,
            "kured on worker2 cannot acquire its lock on DaemonSet kube-system/kured: there is no free \
                 slot, and holder gone is not a node; release it with `maint lock release --holder gone`",
        ),
        when("a deleted node whose entry has expired")
            .cluster(|w| lock(w, r#"{"nodeID":"gone","created":"2020-01-01T00:00:00Z","TTL":1000}"#))
            .passes(""),
        when("a deleted node beside a free slot")
            .cluster(|w| {
                concurrency(w, 2);
                lock(w, r#"{"maxOwners":2,"locks":[{"nodeID":"gone","TTL":0}]}"#);
            })
            .passes(""),
        when("a deleted node and a node in both slots")
            .cluster(|w| {
                concurrency(w, 2);
                lock(w, r#"{"maxOwners":2,"locks":[{"nodeID":"worker1","TTL":0},{"nodeID":"gone","TTL":0}]}"#);
            })
            .blocks(KuredLockHeld, "holder gone is not a node"),
        when("garbage is reported by gate exclusive").cluster(|w| lock(w, "held by anna")).passes(""),
        when("Flux strips what kubectl set")
            .cluster(|w| {
                let kured = w.named(DaemonSets, "kured");
                kured["metadata"]["labels"] = json!({"kustomize.toolkit.fluxcd.io/name": "apps"});
                kured["metadata"]["managedFields"] = json!([{
                    "manager": "kubectl-annotate",
                    "fieldsV1": {"f:metadata": {"f:annotations": {format!("f:{LOCK}"): {}}}},
                }]);
            })
            .warns(
                KuredLockStripped,
                "Flux will remove kured's lock from DaemonSet kube-system/kured at its next reconciliation: \
                 `kubectl-annotate` set it",
            ),
    ];
    Table::new(world, rows).at(&[Handover]).with(|case| run(case, "uid-run", Action::Kured))
}

fn concurrency(world: &mut World, count: usize) {
    let argument = json!(format!("--concurrency={count}"));
    let template = &mut world.named(DaemonSets, "kured")["spec"]["template"]["spec"]["containers"][0]["args"];
    template.as_array_mut().expect("arguments").push(argument);
    args(world, &[&format!("--concurrency={count}")]);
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

fn requests() -> Table {
    let rows: &[Row] = &[
        when("no request").cluster(|w| *w.of(Maintenances) = vec![maintenance("u-2", "worker2", json!({}))]).blocks(
            KuredWishUnconfirmed,
            "cannot confirm that kured requested a reboot of worker2: no query from kured",
        ),
        when("no Maintenance").blocks(KuredWishUnconfirmed, "no query from kured"),
        when("its query")
            .cluster(|w| *w.of(Maintenances) = vec![maintenance("u-2", "worker2", query_annotation("kured"))])
            .passes(""),
        when("a query from another source")
            .cluster(|w| *w.of(Maintenances) = vec![maintenance("u-2", "worker2", query_annotation("elsewhere"))])
            .blocks(KuredWishUnconfirmed, "did not come from kured's pod or node"),
        when("a stale annotation")
            .cluster(|w| {
                w.named(Nodes, "worker2")["metadata"]["annotations"] =
                    json!({"weave.works/kured-reboot-in-progress": ago(60)});
                *w.of(Maintenances) = vec![maintenance("u-2", "worker2", query_annotation("elsewhere"))];
            })
            .blocks(KuredWishUnconfirmed, "kured's metric did not confirm it"),
        when("its metric")
            .cluster(|w| {
                let query = json!({"at": ago(60), "answer": "no", "source": "elsewhere", "rebootRequired": true});
                *w.of(Maintenances) =
                    vec![maintenance("u-2", "worker2", json!({"maint.dev/asked": query.to_string()}))];
            })
            .passes(""),
        when("an unreadable query")
            .cluster(|w| *w.of(Maintenances) = vec![maintenance("u-2", "worker2", json!({"maint.dev/asked": "{}"}))])
            .blocks(KuredWishUnconfirmed, "; and 1 more"),
        when("a manual run needs none").input(|c| c.trigger = Trigger::Manual).passes(""),
        when("at hand-over the plan waits for a query").input(|c| c.moment = Handover).passes(""),
    ];
    Table::new(world, rows).with(|case| run(case, "u-2", Action::Kured))
}

fn lock_at_settle() -> Table {
    fn held_before(case: &mut Case) {
        let evidence =
            Evidence::new("DaemonSet kube-system/kured", format!("metadata.annotations[{LOCK}]"), "maint:worker3", "");
        case.run.as_mut().expect("a run").baseline =
            vec![finding(GateId::Kured, Block, KuredLockHeldByMaint, vec![evidence])];
    }
    let rows: &[Row] = &[
        when("the entry of an existing Maintenance")
            .cluster(|w| {
                lock(w, &maint_entry("u-3"));
                *w.of(Maintenances) = vec![maintenance("u-3", "worker3", json!({}))];
            })
            .blocks(KuredLockHeldByMaint, "Maintenance worker3-1 (node worker3, BackingOut) holds"),
        when("no lock at all").does_not_apply(NotInstalled, "no kured lock exists"),
        when("released, multi").cluster(|w| lock(w, r#"{"maxOwners":2,"locks":[]}"#)).passes("is not held by worker2"),
        when("this run's entry").cluster(|w| lock(w, &maint_entry("uid-run"))).passes(""),
        when("another node's").cluster(|w| lock(w, r#"{"nodeID":"worker1"}"#)).passes(""),
        when("kured has not released it")
            .cluster(|w| lock(w, &format!(r#"{{"nodeID":"worker2","created":"{}","TTL":0}}"#, ago(600))))
            .blocks(KuredLockNotReleased, "kured on worker2 has not released its lock on DaemonSet kube-system/kured"),
        when("expired while the node was down")
            .cluster(|w| lock(w, &format!(r#"{{"nodeID":"worker2","created":"{}","TTL":1000000000}}"#, ago(600))))
            .blocks(KuredLockNotReleased, "it has expired, so kured will not release it"),
        when("another Maintenance's entry")
            .cluster(|w| lock(w, &maint_entry("u-9")))
            .blocks(KuredLockHeldByMaint, "a deleted Maintenance"),
        when("another run's entry without its owner").cluster(|w| lock(w, r#"{"nodeID":"maint:worker3"}"#)).blocks(
            KuredLockHeldByMaint,
            "another Maintenance holds kured's lock on DaemonSet kube-system/kured (maint:worker3)",
        ),
        when("this run's entry without its owner").cluster(|w| lock(w, r#"{"nodeID":"maint:worker2"}"#)).passes(""),
        when("garbage").cluster(|w| lock(w, "held by anna")).is_unknown(KuredLockUnreadable, "is not valid JSON"),
        when("under another key")
            .cluster(|w| {
                concurrency(w, 1);
                let kured = w.named(DaemonSets, "kured");
                kured["spec"]["template"]["spec"]["containers"][0]["args"] =
                    json!(["--lock-annotation=example.com/lock"]);
                kured["metadata"]["annotations"] = json!({"example.com/lock": r#"{"nodeID":"worker2"}"#});
            })
            .blocks(KuredLockNotReleased, "has not released its lock"),
        when("already held at the start")
            .cluster(|w| lock(w, &maint_entry("u-9")))
            .input(held_before)
            .warns(KuredLockHeldByMaint, ""),
    ];
    Table::new(world, rows).at(&[Settle]).with(|case| run(case, "uid-run", Action::Pod))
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

pub(in crate::gates) fn tables() -> Vec<Table> {
    vec![
        pod_on_the_target(),
        name_resolution(),
        steps_after_the_lock(),
        lock_at_handover(),
        requests(),
        lock_at_settle(),
        own_drain::table(),
    ]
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

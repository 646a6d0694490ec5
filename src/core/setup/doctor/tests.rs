//! Tests of the doctor on clusters with a single fault. The CLI tests cover complete installations.

use serde_json::json;

use super::*;
use crate::facts::FailureKind;
use crate::gates::testing::{World, ago, now};

mod advice;
mod service;

/// The families whose checks are in `tests/service.rs`.
const OF_MAINT: [FamilyId; 4] = [FamilyId::Cluster, FamilyId::Service, FamilyId::Configuration, FamilyId::Health];

fn input<'a>(facts: &'a Facts, settings: &'a Settings) -> Input<'a> {
    Input {
        facts,
        settings,
        dry_runs: &[],
        is_configured: true,
        stage: Stage::Installed,
        live: None,
        review: None,
        now: now(),
    }
}

/// Runs a family on a healthy cluster with kured, after applying one mutation.
fn run_family(family: FamilyId, mutate: impl FnOnce(&mut World, &mut Facts)) -> Vec<CheckResult> {
    let mut world = World::healthy().with_kured();
    let mut unused = Facts::default();
    mutate(&mut world, &mut unused);
    let case = world.case();
    let mut facts = case.facts;
    if !matches!(unused.nodes, Observation::NotQueried) {
        facts.nodes = unused.nodes;
    }
    if !matches!(unused.daemon_sets, Observation::NotQueried) {
        facts.daemon_sets = unused.daemon_sets;
    }
    let mut settings = case.settings;
    settings.action.pod.enabled = true;
    let dry_runs = &[(Preflight::ActionPod, DryRun::Accepted), (Preflight::Host, DryRun::Accepted)];
    let review = (family == FamilyId::Gates).then(|| crate::setup::init::review(&mut facts, &settings, now()));
    let input = Input { dry_runs, review: review.as_ref(), ..input(&facts, &settings) };
    let (_, results) = examine(&input).into_iter().find(|(check, _)| check.id == family).expect("the family");
    results
}

#[test]
fn every_family_passes_on_a_healthy_cluster() {
    assert_eq!(FAMILIES.iter().map(|family| family.id).collect::<Vec<_>>(), FamilyId::ALL);
    for family in FAMILIES.iter().filter(|family| !OF_MAINT.contains(&family.id)) {
        let results = run_family(family.id, |_, _| {});
        assert!(!results.is_empty(), "{}: no results", family.id);
        assert!(results.iter().all(|result| result.status == Status::Pass), "{}: {results:?}", family.id);
    }
}

#[test]
fn a_plan_that_takes_nodes_down_without_the_gates_warns() {
    let plan = json!({"metadata": {"name": "k3s", "namespace": "system-upgrade"}, "spec": {"concurrency": 1, "cordon": true}, 
        "status": {"conditions": [{"type": "Complete", "status": "True"}]}});
    let results = run_family(FamilyId::Gates, |world, _| *world.of(SourceId::UpgradePlans) = vec![plan]);
    let found: Vec<_> = results.iter().map(|result| (result.status, result.reason)).collect();
    assert_eq!(found, [(Status::Warn, Some(Reason::UpgradeNotGated))]);
}

#[test]
fn the_cordon_of_a_run_predicts_nothing_about_dns() {
    for (phase, expected) in [("Draining", false), ("Cancelled", true)] {
        let results = run_family(FamilyId::Gates, |world, _| {
            for pod in world.of(SourceId::DnsPods) {
                pod["metadata"]["ownerReferences"] =
                    json!([{"kind": "ReplicaSet", "name": "coredns-1", "controller": true}]);
            }
            let hosts: Vec<_> = world.of(SourceId::DnsPods).iter().map(|pod| pod["spec"]["nodeName"].clone()).collect();
            let mut nodes = world.of(SourceId::Nodes).iter_mut();
            let spare = nodes.find(|node| !hosts.contains(&node["metadata"]["name"])).expect("a node without DNS");
            spare["spec"]["unschedulable"] = json!(true);

            let spec =
                json!({"nodeName": spare["metadata"]["name"], "scope": "reboot", "action": "pod", "trigger": "manual"});
            let metadata = json!({"name": "run", "uid": "run", "creationTimestamp": ago(60)});
            world.set(
                SourceId::Maintenances,
                &[json!({"metadata": metadata, "spec": spec, "status": {"phase": phase}})],
            );
        });

        let predicts = results.iter().any(|result| result.reason == Some(Reason::CoreDNSReplicasColocated));
        assert_eq!(predicts, expected, "{phase}: {results:?}");
    }
}

#[test]
fn unreadable_sources_never_pass() {
    for family in FAMILIES.iter().filter(|family| !OF_MAINT.contains(&family.id)) {
        // The service may be able to read what a gate needs, although this user is not.
        let expected = if family.id == FamilyId::Gates { Status::Warn } else { Status::Unknown };
        let refused = |facts: &mut Facts| {
            facts.daemon_sets =
                Observation::Failed { kind: FailureKind::Forbidden, detail: "403".to_owned(), at: now() };
        };
        let results = run_family(family.id, |_, facts| refused(facts));
        assert!(results.iter().any(|result| result.status == expected), "{}: {results:?}", family.id);
        let results = run_family(family.id, |_, facts| facts.daemon_sets = Observation::Absent { at: now() });
        let reported = results.iter().any(|result| result.status == expected);
        assert!(reported || family.id == FamilyId::Permissions, "{}: {results:?}", family.id);
    }
    let permissions = run_family(FamilyId::Permissions, |_, facts| {
        facts.nodes = Observation::Failed { kind: FailureKind::Forbidden, detail: "403".to_owned(), at: now() };
    });
    assert!(permissions[0].message.contains("missing permission to list nodes: 403"), "{permissions:?}");
    assert!(
        crate::text::command::plain(&permissions[0].remedy[0]).starts_with("kubectl auth can-i list nodes -A"),
        "{permissions:?}"
    );
}

type Row = (&'static str, FamilyId, fn(&mut World), Status, &'static str);

#[test]
fn reports_each_problem_with_a_remedy() {
    use FamilyId::{Installation, Leftovers, Lock};
    const LOCK: &str = "weave.works/kured-node-lock";
    fn lock(world: &mut World, text: &str) {
        world.named(SourceId::DaemonSets, "kured")["metadata"]["annotations"][LOCK] = json!(text);
    }
    fn node(world: &mut World) -> &mut serde_json::Value {
        world.named(SourceId::Nodes, "worker2")
    }
    let rows: [Row; 20] = [
        (
            "a node without kured",
            Installation,
            |w| w.of(SourceId::KuredPods).truncate(2),
            Status::Warn,
            "kured does not run on worker3",
        ),
        (
            "not Ready",
            Installation,
            |w| w.named(SourceId::KuredPods, "kured-worker1")["status"]["conditions"] = json!([]),
            Status::Block,
            "on worker1 is not Ready",
        ),
        (
            "a rollout",
            Installation,
            |w| w.named(SourceId::DaemonSets, "kured")["status"]["updatedNumberScheduled"] = json!(1),
            Status::Block,
            "1 of 3 pods updated",
        ),
        (
            "not installed",
            Installation,
            |w| w.of(SourceId::DaemonSets).clear(),
            Status::NotApplicable,
            "kured is not installed: reboots need action pod",
        ),
        (
            "kured#478: held by a deleted node",
            Lock,
            |w| lock(w, r#"{"nodeID":"old"}"#),
            Status::Block,
            "is held by nonexistent node old",
        ),
        ("garbage", Lock, |w| lock(w, "x"), Status::Block, "expected value at line 1 column 1; kured cannot take it"),
        ("the wrong format", Lock, |w| lock(w, r#"{"locks":[]}"#), Status::Block, "does not match --concurrency 1"),
        ("manual", Lock, |w| lock(w, r#"{"nodeID":"manual"}"#), Status::Block, "is held manually"),
        ("held by a node", Lock, |w| lock(w, r#"{"nodeID":"worker1"}"#), Status::Warn, "node worker1 holds the lock"),
        (
            "expired",
            Lock,
            |w| lock(w, &format!(r#"{{"nodeID":"worker1","created":"{}","TTL":1}}"#, ago(60))),
            Status::Warn,
            "has expired",
        ),
        (
            "held by a deleted run",
            Lock,
            |w| lock(w, r#"{"nodeID":"maint:a","maint":{"maintenance":"u"}}"#),
            Status::Block,
            "a maint run that no longer exists holds the lock",
        ),
        (
            "held by a run in flight",
            Lock,
            |w| {
                lock(w, r#"{"nodeID":"maint:a","maint":{"maintenance":"u"}}"#);
                *w.of(SourceId::Maintenances) = vec![
                    json!({"metadata": {"name": "a-1", "uid": "u"}, "spec": {"nodeName": "a"}, "status": {"phase": "Draining"}}),
                ];
            },
            Status::Pass,
            "maint's run a-1 (Draining) holds the lock",
        ),
        (
            "kured#63: a leftover cordon",
            Leftovers,
            |w| {
                node(w)["spec"]["unschedulable"] = json!(true);
                node(w)["metadata"]["managedFields"] =
                    json!([{"manager": "kured", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
            },
            Status::Warn,
            "worker2 is cordoned by kured, which holds no lock for it",
        ),
        (
            "its own cordon while it holds the lock",
            Leftovers,
            |w| {
                lock(w, r#"{"nodeID":"worker2"}"#);
                node(w)["spec"]["unschedulable"] = json!(true);
                node(w)["metadata"]["managedFields"] =
                    json!([{"manager": "kured", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
            },
            Status::Pass,
            "no leftovers on 3 nodes",
        ),
        (
            "an exclusion from load balancers without a run",
            Leftovers,
            |w| node(w)["metadata"]["annotations"] = json!({"maint.dev/excluded-from-load-balancers": "true"}),
            Status::Warn,
            "worker2 is excluded from external load balancers",
        ),
        (
            "maint's cordon with an invalid annotation",
            Leftovers,
            |w| {
                node(w)["spec"]["unschedulable"] = json!(true);
                node(w)["metadata"]["annotations"] = json!({"maint.dev/owner": "{"});
                node(w)["metadata"]["managedFields"] =
                    json!([{"manager": "maint", "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
            },
            Status::Warn,
            "worker2 is cordoned by maint for an unknown run",
        ),
        (
            "a stale annotation",
            Leftovers,
            |w| node(w)["metadata"]["annotations"] = json!({"weave.works/kured-reboot-in-progress": ago(90_000)}),
            Status::Warn,
            "the annotation remains",
        ),
        (
            "an annotation that is a pending request",
            Leftovers,
            |w| node(w)["metadata"]["annotations"] = json!({"weave.works/kured-reboot-in-progress": ago(60)}),
            Status::Pass,
            "no leftovers",
        ),
        (
            "a taint of a kured that is gone",
            Leftovers,
            |w| {
                node(w)["spec"]["taints"] =
                    json!([{"key": "weave.works/kured-node-reboot", "effect": "PreferNoSchedule"}]);
                w.of(SourceId::KuredPods).clear();
            },
            Status::Warn,
            "still has kured's taint weave.works/kured-node-reboot, and kured does not run there",
        ),
        (
            "an invalid lock hides its holders",
            Leftovers,
            |w| lock(w, "x"),
            Status::Unknown,
            "because kured's lock cannot be read",
        ),
    ];
    for (row, family, mutate, status, message) in rows {
        let results = run_family(family, |world, _| mutate(world));
        let found = results.iter().find(|result| result.message.contains(message));
        assert_eq!(found.map(|result| result.status), Some(status), "{row}: {results:?}");
        let reported = found.expect("there");
        assert!(!matches!(status, Status::Warn | Status::Block) || !reported.remedy.is_empty(), "{row}: no remedy");
    }
}

#[test]
fn groups_nodes_with_the_same_problem() {
    let results = run_family(FamilyId::Settings, |world, _| {
        for name in ["kured-worker1", "kured-worker3"] {
            world.named(SourceId::KuredPods, name)["spec"]["containers"][0]["args"] = json!(["--period=1h"]);
        }
    });
    let blocks: Vec<_> =
        results.iter().filter(|result| result.status == Status::Block).map(|result| result.message.as_str()).collect();
    assert_eq!(blocks.len(), 2, "{results:?}");
    assert!(blocks[0].starts_with("kured on worker1, worker3 reboots without querying maint"), "{blocks:?}");
    assert!(results[0].message.starts_with("kured on worker2 queries maint every 1m"), "{results:?}");
    assert_eq!(
        results[1].remedy,
        ["set --prometheus-url (chart: configuration.prometheusUrl): http://maint.maint/kured/$(KURED_NODE_ID)"]
    );
}

#[test]
fn a_rollout_does_not_ask_for_the_flags_that_it_brings() {
    let problems = |template: Option<&str>| {
        let results = run_family(FamilyId::Settings, |world, _| {
            world.named(SourceId::KuredPods, "kured-worker1")["spec"]["containers"][0]["args"] = json!(["--period=1h"]);
            let set = world.named(SourceId::DaemonSets, "kured");
            set["status"]["updatedNumberScheduled"] = json!(2);
            set["spec"]["template"]["spec"]["containers"][0]["args"]
                .as_array_mut()
                .expect("a list")
                .extend(template.map(|arg| json!(arg)));
        });
        results.into_iter().filter_map(|result| result.reason).collect::<Vec<_>>()
    };
    assert_eq!(problems(None), [Reason::KuredRollingOut]);
    assert_eq!(problems(Some("--period=1h")), [Reason::KuredRollingOut, Reason::KuredPeriodTooLong]);
}

#[test]
fn a_system_that_does_not_write_the_sentinel_is_named() {
    let results = run_family(FamilyId::Settings, |world, _| {
        world.named(SourceId::Nodes, "worker2")["status"]["nodeInfo"]["osImage"] = json!("AlmaLinux 9.4");
        let template = world.named(SourceId::DaemonSets, "kured")["spec"]["template"]["spec"].clone();
        for key in ["containers", "volumes"] {
            world.named(SourceId::KuredPods, "kured-worker2")["spec"][key] = template[key].clone();
        }
    });
    let found = results.iter().find(|result| result.reason == Some(Reason::KuredSentinelNotWritten)).expect("a result");
    assert!(found.message.contains("worker2 waits for /var/run/reboot-required, which AlmaLinux 9.4 "), "{found:?}");
    assert_eq!(found.status, Status::Warn);
}

#[test]
fn a_sentinel_pod_that_cannot_work_is_reported() {
    let rows = [
        (true, DryRun::Accepted, Status::Pass, "admits the pod for kured's sentinel /var/run/reboot-required"),
        (true, DryRun::Rejected("violates PodSecurity".into()), Status::Block, "violates PodSecurity"),
        (true, DryRun::NotPermitted, Status::Warn, "was not checked"),
        (true, DryRun::Failed("timeout".into()), Status::Unknown, "timeout"),
        (false, DryRun::Accepted, Status::Block, "not on a hostPath volume"),
    ];
    for (is_mounted, result, status, text) in rows {
        let mut world = World::healthy().with_kured();
        if !is_mounted {
            world.named(SourceId::DaemonSets, "kured")["spec"]["template"]["spec"]["volumes"] = json!([]);
        }
        let mut case = world.case();
        case.settings.kured.sentinel.image = "busybox@sha256:00".into();
        let dry_runs = &[(Preflight::Sentinel("/var/run/reboot-required".into()), result)];
        let results = (actions::FAMILY.check)(&Input { dry_runs, ..input(&case.facts, &case.settings) });
        assert!(
            matches!(&results[..], [other] if other.status == status && other.message.contains(text)),
            "{results:?}"
        );
    }
}

#[test]
fn the_remedy_for_a_rejected_pod_fits_the_cause() {
    const KYVERNO: &str = r#"admission webhook "vpol.validate.kyverno.svc-fail" denied the request: no host PID"#;
    const GATEKEEPER: &str = r#"admission webhook "validation.gatekeeper.sh" denied the request: no host PID"#;
    const DOWN: &str = r#"500: failed calling webhook "validate.kyverno.svc-fail": no endpoints available"#;
    const ENABLE: &str = "set the chart's actions.enabled";
    let rows = [
        (Preflight::ActionPod, KYVERNO, "deploy/kyverno/validating-policies"),
        (Preflight::Canary, KYVERNO, "add an exception for this pod"),
        (Preflight::ActionPod, GATEKEEPER, "add an exception for this pod"),
        (Preflight::ActionPod, DOWN, "is down or unreachable"),
        (Preflight::ActionPod, r#"namespaces "maint-actions" not found"#, ENABLE),
    ];
    let mut case = World::healthy().case();
    (case.settings.action.pod.enabled, case.settings.canary.enabled) = (true, true);

    for (pod, message, expected) in rows {
        let dry_runs = &[(pod, DryRun::Rejected(message.to_owned()))];
        let results = (actions::FAMILY.check)(&Input { dry_runs, ..input(&case.facts, &case.settings) });
        let remedy = results.iter().find(|result| result.message.ends_with(message)).expect("a result").remedy.concat();

        assert!(remedy.contains(expected), "{message}: {remedy}");
        assert_eq!(remedy.contains(".enabled") || remedy.contains("exempt"), expected == ENABLE, "{remedy}");
    }
}

#[test]
fn a_refused_canary_or_pull_only_warns() {
    let mut case = World::healthy().case();
    (case.settings.canary.enabled, case.settings.drain.pre_pull) = (true, true);
    let refused = |pod| (pod, DryRun::Rejected("exceeded quota".to_owned()));
    let dry_runs: Vec<_> = configured_pods(&case.facts, &case.settings).into_iter().map(refused).collect();

    let results = (actions::FAMILY.check)(&Input { dry_runs: &dry_runs, ..input(&case.facts, &case.settings) });
    let about_quota = results.iter().filter(|result| result.message.ends_with("exceeded quota"));
    assert_eq!(about_quota.map(|result| result.status).collect::<Vec<_>>(), [Status::Warn; 2], "{results:?}");
}

#[test]
fn a_missing_action_is_a_warning_unless_the_settings_are_unknown() {
    for (mut world, is_configured, status, text) in [
        (World::healthy().with_kured(), true, Status::Warn, "a node reboots only when kured asks"),
        (World::healthy(), true, Status::Warn, "no action can reboot a node"),
        (World::healthy(), false, Status::NotApplicable, "uses no pod"),
    ] {
        let case = world.case();
        let results = (actions::FAMILY.check)(&Input { is_configured, ..input(&case.facts, &case.settings) });
        assert!(matches!(&results[..], [only] if only.status == status && only.message.contains(text)), "{results:?}");
        assert_eq!(results[0].remedy.concat().contains("set [action.pod] enabled = true"), is_configured);
    }
}

#[test]
fn an_image_that_cannot_be_pulled_blocks_only_if_that_is_certain() {
    let mut world = World::healthy().with_kured();
    for (node, image) in [("worker1", "maint.invalid/maint:a"), ("worker2", "maint.invalid/maint:old")] {
        world.named(SourceId::Nodes, node)["status"]["images"] = json!([{"names": [image]}]);
    }
    let mut case = world.case();
    case.settings.image = Some("maint.invalid/maint:a".to_owned());
    (case.settings.action.pod.enabled, case.settings.canary.enabled) = (true, true);
    case.settings.canary.always_pull = true;
    for (image, expected) in [("", &[Status::Warn][..]), ("maint.invalid/maint", &[Status::Warn, Status::Block][..])] {
        image.clone_into(&mut case.settings.kured.sentinel.image);
        let mut results = (actions::FAMILY.check)(&input(&case.facts, &case.settings));
        results.retain(|result| result.status != Status::NotApplicable);
        results.sort_by_key(|result| result.status);
        assert_eq!(results.iter().map(|result| result.status).collect::<Vec<_>>(), expected, "{results:?}");
        assert!(results[0].message.ends_with("seems to be missing on worker2"), "{results:?}");
        assert!(results[0].remedy[0].contains("maint-a.tar"), "{results:?}");
    }
}

#[test]
fn a_running_replica_proves_that_its_node_has_the_image() {
    const NEW: &str = "maint.invalid/maint:a";
    let mut world = World::healthy();
    world.named(SourceId::Nodes, "worker2")["status"]["images"] = json!([{"names": ["maint.invalid/maint:old"]}]);
    let mut case = world.case();
    (case.settings.image, case.settings.action.pod.enabled) = (Some(NEW.to_owned()), true);
    let rows = [
        ("worker2", NEW, "Running", false),
        ("worker2", NEW, "Pending", true),
        ("worker2", "maint.invalid/maint:old", "Running", true),
        ("worker1", NEW, "Running", true),
    ];
    for (node, image, phase, warns) in rows {
        let spec = json!({"nodeName": node, "containers": [{"name": "maint", "image": image}]});
        let pod =
            json!({"metadata": {"name": "maint-0", "namespace": "maint"}, "spec": spec, "status": {"phase": phase}});
        case.facts.own_pods = crate::testing::valid(&[pod]);
        let results = (actions::FAMILY.check)(&input(&case.facts, &case.settings));
        assert_eq!(results.iter().any(|result| result.message.contains("seems to be missing")), warns, "{results:?}");
    }
}

#[test]
fn kured_on_an_ignored_node_that_is_down_only_warns() {
    for (ignored, expected) in [("worker3", Status::Warn), ("worker1", Status::Block)] {
        let mut world = World::healthy().with_kured();
        world.switch_off_worker("worker3");
        for pod in world.of(SourceId::KuredPods).iter_mut().filter(|pod| pod["spec"]["nodeName"] == "worker3") {
            pod["status"]["conditions"] = json!([]);
        }
        let mut case = world.case();
        case.settings.limits.ignore_nodes = vec![ignored.to_owned()];
        let results = (installation::FAMILY.check)(&input(&case.facts, &case.settings));
        assert_eq!(results.iter().map(|result| result.status).max(), Some(expected), "{results:?}");
    }
}

#[test]
fn a_heartbeat_is_proposed_where_no_replica_outlives_a_reboot() {
    const HEARTBEAT: &str = "[[notify.heartbeat]]\nname = 'h'\nurl_file = '/url'";
    let rows = [(1, "", true), (1, HEARTBEAT, false), (2, "", false), (2, "[run]\nallow_self = true", true)];
    for (nodes, config, expected) in rows {
        let mut world = World::healthy();
        world.of(SourceId::Nodes).truncate(nodes);
        let (facts, settings) = (world.case().facts, Settings::parse(config, "f").expect("settings"));
        let results = (configuration::FAMILY.check)(&input(&facts, &settings));
        let proposes = results.iter().flat_map(|result| &result.remedy).any(|help| help.contains("notify.heartbeat"));
        assert_eq!(proposes, expected, "{nodes} {config}: {results:?}");
    }
}

//! Tests for gate `upgrades`.

use super::GATE;
use crate::gates::testing::prelude::*;

/// A Plan that has upgraded every node.
fn plan(name: &str) -> Value {
    json!({
        "apiVersion": "upgrade.cattle.io/v1", "kind": "Plan",
        "metadata": {"name": name, "namespace": "system-upgrade", "generation": 4},
        "spec": {"concurrency": 1, "version": "v1.34.4+k3s1"},
        "status": {
            "latestVersion": "v1.34.4-k3s1", "latestHash": "5f0c",
            "conditions": [
                {"type": "Validated", "status": "True", "reason": "PlanIsValid"},
                {"type": "LatestResolved", "status": "True", "reason": "Version"},
                {"type": "Complete", "status": "True", "reason": "Complete", "lastTransitionTime": ago(86_400)},
            ],
        },
    })
}

/// A Job that succeeded.
fn job(namespace: &str, name: &str, labels: Value) -> Value {
    json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {"backoffLimit": 1000, "suspend": false},
        "status": {
            "startTime": ago(600), "succeeded": 1, "ready": 0,
            "conditions": [{"type": "Complete", "status": "True", "lastTransitionTime": ago(500)}],
        },
    })
}

fn helm_job() -> Value {
    job("kube-system", "helm-install-traefik", json!({"helmcharts.helm.cattle.io/chart": "traefik"}))
}

fn upgrade_job() -> Value {
    let labels = json!({
        "upgrade.cattle.io/controller": "system-upgrade-controller", "upgrade.cattle.io/plan": "server",
        "upgrade.cattle.io/node": "worker3", "upgrade.cattle.io/version": "v1.34.4-k3s1",
        "plan.upgrade.cattle.io/server": "5f0c",
    });
    job("system-upgrade", "apply-server-on-worker3-with-5f0c", labels)
}

/// Both controllers installed and idle.
fn idle() -> World {
    let mut world = World::healthy();
    *world.of(UpgradePlans) = vec![plan("server"), plan("agent")];
    *world.of(Jobs) = vec![helm_job(), upgrade_job()];
    world
}

fn server(world: &mut World) -> &mut Value {
    world.named(UpgradePlans, "server")
}

fn complete(world: &mut World, status: &str, reason: &str, message: &str) {
    server(world)["status"]["conditions"][2] = json!({
        "type": "Complete", "status": status, "reason": reason, "message": message, "lastTransitionTime": ago(300),
    });
}

fn applying(world: &mut World, nodes: &[&str]) {
    server(world)["status"]["applying"] = json!(nodes);
    complete(world, "False", "SyncJob", "");
}

fn run(world: &mut World, job: &str) {
    world.named(Jobs, job)["status"] = json!({"startTime": ago(600), "active": 1, "ready": 1});
}

#[test]
fn reports_the_start_time() {
    let since = |change: fn(&mut World)| {
        let mut world = idle();
        change(&mut world);
        world.case().evaluate(&GATE).since.map(|since| now().duration_since(since).as_secs())
    };
    assert_eq!(since(|world| applying(world, &["worker3"])), Some(300), "from the Complete condition");
    assert_eq!(since(|world| run(world, "helm-install-traefik")), Some(600), "from the Job's start time");
}

/// Adds a Job that has tried to install a chart into `shop` for two hours. Later variables replace that namespace.
fn stuck<'a>(world: &'a mut World, chart: &str, variables: &[(&str, &str)]) -> &'a mut Value {
    let name = format!("helm-install-{chart}");
    let variables = [("TARGET_NAMESPACE", "shop")].iter().chain(variables);
    let env: Value = variables.map(|(name, value)| json!({"name": name, "value": value})).collect();

    let mut job = job("kube-system", &name, json!({"helmcharts.helm.cattle.io/chart": chart}));
    job["spec"]["template"] = json!({"spec": {"containers": [{"name": "helm", "env": env}]}});
    job["status"] = json!({"active": 1, "startTime": ago(7200)});
    world.of(Jobs).push(job);
    world.named(Jobs, &name)
}

#[test]
fn a_chart_blocks_unless_it_is_a_stuck_application() {
    let rows: [(&str, fn(&mut World)); 9] = [
        ("recent", |w| stuck(w, "recipes", &[])["status"]["startTime"] = json!(ago(3600))),
        ("a long timeout", |w| _ = stuck(w, "recipes", &[("TIMEOUT", "1h0m0s")])),
        ("bootstrap", |w| _ = stuck(w, "recipes", &[("BOOTSTRAP", "true")])),
        ("an unknown namespace", |w| _ = stuck(w, "recipes", &[("TARGET_NAMESPACE", "")])),
        ("maint's namespace", |w| _ = stuck(w, "recipes", &[("TARGET_NAMESPACE", "maint")])),
        ("a component's namespace", |w| _ = stuck(w, "recipes", &[("TARGET_NAMESPACE", "flux-system")])),
        ("a component's name", |w| _ = stuck(w, "ingress-nginx", &[])),
        ("a DaemonSet", |w| {
            stuck(w, "recipes", &[]);
            w.of(DaemonSets).push(daemon_set("agent"));
        }),
        ("a webhook", |w| {
            stuck(w, "recipes", &[]);
            w.of(ValidatingWebhooks).push(json!({"metadata": {"name": "guard"}, "webhooks": [{
                "name": "guard.example.com", "failurePolicy": "Fail",
                "clientConfig": {"service": {"namespace": "shop", "name": "guard"}},
                "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
            }]}));
        }),
    ];
    for (name, change) in rows {
        let mut world = idle();
        change(&mut world);
        let finding = world.case().evaluate(&GATE);
        assert_eq!((finding.status, finding.reason), (Block, HelmJobRunning), "{name}: {}", finding.message);
    }
}

#[test]
fn the_upgrade_of_an_ignored_node_that_is_down_only_warns() {
    let rows: [(&[&str], bool, bool, Status); 5] = [
        (&["worker3"], true, true, Warn),
        (&[], true, true, Warn),
        (&["worker3"], false, true, Block),
        (&["worker3"], true, false, Block),
        (&["worker3", "worker1"], true, true, Block),
    ];
    for (nodes, is_ignored, is_down, expected) in rows {
        let mut world = idle();
        applying(&mut world, nodes);
        run(&mut world, "apply-server-on-worker3-with-5f0c");
        world.switch_off_worker("worker3");
        if !is_down {
            world.named(Nodes, "worker3")["status"]["conditions"][0]["status"] = json!("True");
        }
        let mut case = world.case();
        case.settings.limits.ignore_nodes.extend(is_ignored.then(|| "worker3".to_owned()));
        assert_eq!(case.evaluate(&GATE).status, expected, "{nodes:?} {is_ignored} {is_down}");
    }
}

/// Deleting the Job would interrupt the upgrade.
#[test]
fn a_failed_plan_needs_a_user_only_until_its_next_job_runs() {
    let mut world = idle();
    applying(&mut world, &["worker3"]);
    complete(&mut world, "False", "JobFailed", "DeadlineExceeded");
    let needs_user = |world: &mut World| {
        let outlook = world.case().evaluate(&super::GATE).outlook.expect("an outlook");
        (outlook.heals == crate::api::SelfResolving::No, outlook.needs.contains("to be deleted"))
    };
    assert_eq!(needs_user(&mut world), (true, true));

    run(&mut world, "apply-server-on-worker3-with-5f0c");
    assert_eq!(needs_user(&mut world), (false, false));
}

#[test]
fn a_helm_job_names_the_servers_versions_only_while_they_differ() {
    for (version, is_named) in [("v1.34.4+k3s1", true), ("v1.34.3+k3s1", false)] {
        for moment in [crate::api::Moment::Start, crate::api::Moment::Settle] {
            let mut world = World::healthy();
            for node in world.of(Nodes) {
                node["status"]["nodeInfo"]["kubeletVersion"] = json!("v1.34.3+k3s1");
            }
            world.named(Nodes, "worker1")["status"]["nodeInfo"]["kubeletVersion"] = json!(version);
            let metadata = json!({"name": "helm-install-traefik", "namespace": "kube-system"});
            world.of(Jobs).push(json!({"metadata": metadata, "spec": {}, "status": {"active": 1}}));

            let finding = Case { moment, ..world.case() }.evaluate(&GATE);
            assert_eq!((finding.status, finding.reason), (Block, HelmJobRunning), "{finding:?}");
            assert_eq!(finding.message.contains("different versions of k3s"), is_named, "{finding:?}");
        }
    }
}

#[test]
fn an_agent_waits_for_the_servers_and_needs_a_user_if_one_gets_no_upgrade() {
    use crate::api::SelfResolving::{self, No, Perhaps, Yes};
    use crate::scheduling::upgrades::tests::{NEW, OLD, run_k3s};
    // What server worker1 runs, its label, whether a Plan is applying, and how the wait of agent worker2 ends.
    let rows: [(&str, Option<&str>, bool, Option<(SelfResolving, &str)>); 5] = [
        (OLD, Some(NEW), false, Some((Yes, "maint reboot worker1"))),
        (OLD, None, true, Some((Perhaps, "the servers to reboot"))),
        (OLD, None, false, Some((No, "on worker1, where no label k3s requests it"))),
        (OLD, Some("v1.33.2-k3s1"), false, Some((No, "v1.33.13-k3s2 to be installed"))),
        ("v1.33.13+k3s2", Some(NEW), false, None),
    ];
    for (running, installed, is_applying, expected) in rows {
        for moment in [Start, Handover] {
            let mut world = idle();
            run_k3s(world.named(Nodes, "worker1"), running, installed);
            run_k3s(world.named(Nodes, "worker3"), "v1.33.13+k3s2", Some(NEW));
            make_worker(world.named(Nodes, "worker2"));
            run_k3s(world.named(Nodes, "worker2"), OLD, Some(NEW));
            if is_applying {
                applying(&mut world, &["worker1"]);
            }
            let mut case = Case { moment, ..world.case() };
            case.settings.requests.labels = vec!["k3s".to_owned()];

            let finding = case.evaluate(&GATE);
            let Some((heals, needs)) = expected else {
                assert_eq!(finding.status, Pass, "{finding:?}");
                continue;
            };
            let message =
                "worker2 would start v1.33.13-k3s2, which the servers must run first: worker1 runs v1.33.1+k3s1";
            let wait = finding.problems.iter().find(|problem| problem.message.starts_with(message)).expect("the wait");
            // An upgrade that is being applied is the cause, and leads.
            assert_eq!((wait.status, finding.reason == wait.reason), (Block, !is_applying), "{finding:?}");
            assert_eq!(finding.standing().heals, heals, "{running} {installed:?}: {finding:?}");
            assert!(crate::text::command::plain(&wait.outlook.needs).contains(needs), "{wait:?}");
        }
    }
}

//! Tests each outcome of `maint plan` on dumps, as text and as JSON.

use std::fs;

use serde_json::{Value, json};

use crate::support::{DUMP, assert_run, copied_dump, folder, maint};

/// Mode auto with a window on Mondays from 00:30 to 02:30 UTC. The dump was taken on a Monday at 01:00 UTC.
const NIGHT: &str = "mode = \"auto\"\nwindows = [{ name = \"night\", days = [\"mon\"], start = \"00:30\", \
                     duration = \"2h\", zone = \"UTC\" }]\n";

/// A copy of the dump with text replaced in one file.
fn edited_dump(file: &str, text: &str, by: &str) -> (tempfile::TempDir, String) {
    let (folder, path) = copied_dump();
    let file = path.join(file);
    let old = fs::read_to_string(&file).expect("read");
    let new = if text.is_empty() { format!("{old}{by}") } else { old.replacen(text, by, 1) };
    assert_ne!(old, new, "the edit changed nothing");
    fs::write(file, new).expect("written");
    (folder, path.display().to_string())
}

fn night() -> (tempfile::TempDir, String) {
    let (folder, path) = folder(&[("maint.toml", NIGHT)]);
    (folder, format!("{path}/maint.toml"))
}

#[test]
fn clear_node() {
    assert_run!("plan_worker2", maint(&["plan", "worker2", "--from", DUMP]));
    assert_run!("plan_worker2_verbose", maint(&["plan", "worker2", "--from", DUMP, "-v"]));
}

#[test]
fn a_gates_warning_about_the_node_is_in_the_plan_once() {
    let container = "      name: coredns\n    nodeName: worker2";
    let large = "      name: coredns\n      resources: {requests: {memory: 900Gi}}\n    nodeName: worker2";
    let (_folder, path) = edited_dump("pods.yaml", container, large);
    let check: Value =
        serde_json::from_str(&maint(&["check", "worker2", "--from", &path, "-o", "json"]).stdout).expect("JSON");
    let findings = check["nodes"][0]["findings"].as_array().expect("findings");
    let warning = findings.iter().find(|finding| finding["reason"] == "NoRoomElsewhere").expect("a warning");

    for options in [&[][..], &["-v"]] {
        let run = maint(&[&["plan", "worker2", "--from", &path], options].concat());
        assert_eq!(run.stdout.matches(warning["message"].as_str().expect("a message")).count(), 1, "{run}");
    }
}

#[test]
fn the_downtime_is_unknown_without_the_workloads() {
    let (_folder, path) = copied_dump();
    fs::remove_file(path.join("replicasets.yaml")).expect("removed");
    let run = maint(&["plan", "worker2", "--from", &path.display().to_string()]);
    assert!(run.stdout.contains("downtime  unknown: ") && !run.stdout.contains("no workload"), "{run}");
}

#[test]
fn a_closed_window_is_a_wait_unless_something_else_stops_the_node() {
    let (_folder, path) = folder(&[("maint.toml", &NIGHT.replace("UTC", "America/New_York"))]);
    let config = format!("{path}/maint.toml");
    let (_dump, partial) = copied_dump();
    fs::remove_file(partial.join("poddisruptionbudgets.yaml")).expect("removed");
    let partial = partial.display().to_string();

    let rows = [
        ("worker2", DUMP, "worker2 WOULD WAIT for a window"),
        ("worker1", DUMP, "worker1 BLOCKED by longhorn-volumes"),
        ("worker2", partial.as_str(), "worker2 BLOCKED"),
    ];
    for subcommand in ["check", "plan"] {
        for (node, dump, headline) in rows {
            let run = maint(&[subcommand, node, "--from", dump, "--config", &config]);
            assert!(run.code == 3 && run.stdout.starts_with(headline) && run.stdout.contains("--manual"), "{run}");
            assert_eq!(run.stdout.matches("Mon 2026-11-30 00:30 EST").count(), 1, "{run}");
        }

        let run = maint(&[subcommand, "worker2", "--from", DUMP, "--config", &config, "-o", "json"]);
        assert!(run.stdout.contains(r#""verdict": "blocked""#) && !run.stdout.contains("WOULD WAIT"), "{run}");
    }
}

#[test]
fn without_an_action_the_headline_says_so() {
    let (_folder, config) = night();
    let rows = [
        (vec!["--config", config.as_str()], "worker2 CLEAR for reboot, but no action can reboot it"),
        // The leader's settings may have one.
        (vec![], "worker2 CLEAR for reboot, but no action is known that can reboot it"),
    ];
    for (arguments, headline) in rows {
        let run = maint(&[vec!["plan", "worker2", "--manual", "--from", DUMP], arguments].concat());
        assert!(run.stdout.starts_with(headline) && !run.stdout.contains("maint reboot"), "{}", run.stdout);
        assert_eq!(run.code, 0, "`maint run` can still reboot it");
    }
}

#[test]
fn names_data_that_would_stay_behind() {
    let volume = "      volumeMounts: [{name: zones, mountPath: /zones}]\n    \
                  volumes: [{name: zones, hostPath: {path: /srv/zones}}]\n    nodeName: worker2";
    let (_folder, path) = edited_dump("pods.yaml", "    nodeName: worker2", volume);
    // DNS cannot stay for the reboot.
    for options in [vec![], vec!["--manual"]] {
        let run = maint(&[vec!["plan", "worker2", "--from", &path], options].concat());
        assert!(run.stdout.contains("coredns-697968c856-7kxqp uses host path /srv/zones"), "{}", run.stdout);
        assert_eq!(run.code, 3);
    }

    let order = maint(&["plan", "--manual", "--from", &path]);
    let is_named = |line: &str| line.contains("worker2: blocked by ") && line.contains("uses host path /srv/zones");
    assert!(order.stdout.lines().any(is_named), "{order}");
}

#[test]
fn the_order_names_a_volume_that_the_drain_deletes() {
    // An application with a disk moves, and its other volumes do not follow it.
    let pod = "items:\n- {apiVersion: v1, kind: Pod, metadata: {name: wiki-0, namespace: wiki, uid: wiki-0, \
               ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: wiki, uid: wiki, controller: true}]}, \
               spec: {nodeName: worker2, volumes: [{name: zones, emptyDir: {}}, {name: disk, iscsi: {}}]}, \
               status: {phase: Running, conditions: [{type: Ready, status: 'True'}]}}\n";
    let (_folder, path) = edited_dump("pods.yaml", "items:\n", pod);

    let order = maint(&["plan", "--from", &path]);
    let is_named = |line: &str| line.contains("at risk: loses its emptyDir") && line.contains("(zones)");
    assert_eq!(order.stdout.lines().filter(|line| is_named(line)).count(), 1, "{order}");
}

#[test]
fn names_an_outage_of_the_api() {
    let (_folder, path) = copied_dump();
    let file = path.join("nodes.json");
    let mut nodes: Value = serde_json::from_str(&fs::read_to_string(&file).expect("read")).expect("JSON");
    // Two of the three servers remain.
    let agent = &mut nodes["items"][2];
    agent["metadata"] = serde_json::json!({"name": "worker3"});
    agent["status"]["conditions"].as_array_mut().expect("conditions").retain(|one| one["type"] != "EtcdIsVoter");
    fs::write(file, nodes.to_string()).expect("written");
    let (_folder, config) = folder(&[("maint.toml", "[control_plane]\nallow_quorum_loss = true\n")]);
    let (dump, config) = (path.display().to_string(), format!("{config}/maint.toml"));

    let run = maint(&["plan", "worker2", "--from", &dump, "--config", &config, "--manual"]);
    assert_eq!(run.stdout.matches("the API is unavailable while it is down").count(), 1, "{run}");
}

#[test]
fn a_run_in_progress_is_not_planned_again() {
    let (_folder, path) = copied_dump();
    let run = "apiVersion: maint.dev/v1alpha1\nkind: Maintenance\nmetadata: {name: worker2-b-1, uid: u}\n\
               spec: {nodeName: worker2, scope: reboot, action: pod, trigger: manual}\nstatus: {phase: Draining}\n";
    fs::write(path.join("maintenances.yaml"), run).expect("written");

    let run = maint(&["plan", "worker2", "--from", &path.display().to_string(), "--manual", "--complete"]);
    assert!(run.stdout.contains("IN PROGRESS") && run.stdout.contains("maint show worker2-b-1"), "{run}");
    assert!(!run.stdout.contains("downtime") && !run.stdout.contains("to create one"), "{run}");
}

#[test]
fn blocked_node() {
    assert_run!("plan_worker1", maint(&["plan", "worker1", "--from", DUMP]));
}

#[test]
fn a_service_restart_at_another_time() {
    let (_folder, config) = night();
    let run = maint(&[
        "plan",
        "worker2",
        "--scope",
        "service-restart",
        "--at",
        "2026-12-05T01:00:00Z",
        "--from",
        DUMP,
        "--config",
        &config,
    ]);
    assert_run!("plan_service_restart_at", run.without(config.trim_end_matches("/maint.toml")));
}

#[test]
fn a_drain_that_never_ends() {
    // The budget requires both of the two replicas.
    let (_folder, path) = edited_dump(
        "poddisruptionbudgets.yaml",
        "desiredHealthy: 1\n    disruptionsAllowed: 1",
        "desiredHealthy: 2\n    disruptionsAllowed: 0",
    );
    assert_run!("plan_never_drains", maint(&["plan", "worker2", "--from", &path]).without(&path));

    // Another cause that `check` names first also leads the plan.
    let file = format!("{path}/nodes.json");
    let mut nodes: serde_json::Value = serde_json::from_str(&fs::read_to_string(&file).expect("read")).expect("JSON");
    nodes["items"][0]["spec"]["unschedulable"] = true.into();
    fs::write(file, nodes.to_string()).expect("written");
    for command in ["check", "plan"] {
        let run = maint(&[command, "worker2", "--manual", "--from", &path]);
        assert!(run.stdout.starts_with("worker2 BLOCKED by exclusive (TooManyUnavailable)"), "{run}");
    }
}

#[test]
fn a_drain_that_a_budget_currently_blocks() {
    let (_folder, path) = edited_dump(
        "poddisruptionbudgets.yaml",
        "currentHealthy: 2\n    desiredHealthy: 1\n    disruptionsAllowed: 1\n    expectedPods: 2",
        "currentHealthy: 2\n    desiredHealthy: 2\n    disruptionsAllowed: 0\n    expectedPods: 3",
    );
    assert_run!("plan_held_now", maint(&["plan", "worker2", "--from", &path]).without(&path));
}

/// A copy of the dump with the database `shop/db`, which has an instance on each node and its primary on the first.
fn dump_with_database(nodes: &[&str]) -> (tempfile::TempDir, String) {
    let ready = json!([{"type": "Ready", "status": "True"}]);
    let cluster = json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "ClusterList", "items": [{
        "metadata": {"name": "db", "namespace": "shop"}, "spec": {"instances": nodes.len()},
        "status": {"phase": "Cluster in healthy state", "readyInstances": nodes.len(), "currentPrimary": "db-1",
            "targetPrimary": "db-1", "conditions": ready}}]});
    let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "metadata": {"name": "db-primary", "namespace": "shop", "generation": 1},
        "spec": {"minAvailable": 1,
            "selector": {"matchLabels": {"cnpg.io/cluster": "db", "cnpg.io/instanceRole": "primary"}}},
        "status": {"observedGeneration": 1, "disruptionsAllowed": 0, "currentHealthy": 1, "desiredHealthy": 1,
            "expectedPods": 1}});

    let mut documents = vec![cluster.to_string(), budget.to_string()];
    for (index, node) in nodes.iter().enumerate() {
        let (name, role) = (format!("db-{}", index + 1), if index == 0 { "primary" } else { "replica" });
        let labels = json!({"cnpg.io/cluster": "db", "cnpg.io/instanceRole": role, "cnpg.io/podRole": "instance"});
        let owner = json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "name": "db", "controller": true});
        let pod = json!({"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": name, "namespace": "shop", "uid": name, "labels": labels, "ownerReferences": [owner]},
            "spec": {"nodeName": node, "restartPolicy": "Always", "containers": [{"name": "postgres"}]},
            "status": {"phase": "Running", "conditions": ready}});
        documents.push(pod.to_string());
    }

    let (folder, path) = copied_dump();
    fs::write(path.join("database.yaml"), format!("---\n{}\n", documents.join("\n---\n"))).expect("written");
    (folder, path.display().to_string())
}

#[test]
fn the_budget_of_a_primary_is_left_to_verbose_if_the_plan_explains_it() {
    const BUDGET: &str = "budget shop/db-primary (now)";
    let rows: [(&[&str], &str, &str, bool); 3] = [
        (&["worker2", "worker3"], "", "refuses writes during a switchover: shop/db", false),
        (&["worker2"], "", "cannot leave worker2: it has one instance", false),
        (&["worker2"], "[gates]\ndatabases = 'off'\n", "a switchover needs another instance", true),
    ];
    for (nodes, config, explanation, is_shown) in rows {
        let ((_dump, dump), (_folder, path)) = (dump_with_database(nodes), folder(&[("maint.toml", config)]));
        let config = format!("{path}/maint.toml");
        let arguments = ["plan", "worker2", "--manual", "--from", dump.as_str(), "--config", config.as_str()];

        let short = maint(&arguments);
        assert!(short.stdout.contains(explanation) && short.stdout.contains(BUDGET) == is_shown, "{short}");
        let verbose = maint(&[&arguments[..], &["-v"]].concat());
        assert!(verbose.stdout.contains(BUDGET), "{verbose}");
    }
}

#[test]
fn a_missing_kind_is_unknown() {
    let (_folder, path) = copied_dump();
    fs::remove_file(path.join("poddisruptionbudgets.yaml")).expect("removed");
    let path = path.display().to_string();
    assert_run!("plan_unknown", maint(&["plan", "worker2", "--from", &path]).without(&path));
    for file in ["pods.yaml", "daemonsets.yaml"] {
        let (_folder, path) = copied_dump();
        fs::remove_file(path.join(file)).expect("removed");
        let run = maint(&["plan", "worker2", "--from", &path.display().to_string()]);
        assert_eq!(run.code, 4, "without {file}: {run}");
    }
}

#[test]
fn node_order() {
    assert_run!("plan_order", maint(&["plan", "--from", DUMP]));
}

#[test]
fn the_rules_of_the_order_are_listed_as_they_apply() {
    let run = maint(&["plan", "--from", DUMP, "-v"]);
    let rules = ["oldest request", "steering", "maint's leader", "ask again", "keep needing a reboot"];
    let positions = rules.map(|rule| run.stdout.find(rule).unwrap_or_else(|| panic!("{rule}: {run}")));
    assert!(positions.is_sorted(), "{run}");
}

#[test]
fn with_pools_the_nodes_that_repeat_are_a_group_after_the_servers() {
    let (_folder, path) = folder(&[("maint.toml", "[[pools]]\nname = \"all\"\n")]);
    let run = maint(&["plan", "--from", DUMP, "--config", &format!("{path}/maint.toml"), "-v"]);
    let rules = ["pools first", "then servers", "keep needing a reboot", "Within a group", "oldest request"];
    let positions = rules.map(|rule| run.stdout.find(rule).unwrap_or_else(|| panic!("{rule}: {run}")));
    assert!(positions.is_sorted(), "{run}");
}

#[test]
fn the_night_of_a_pool() {
    let config = format!("expected_duration_seconds = 2700\n{NIGHT}[[pools]]\nname = \"all\"\nsoak_seconds = 300\n");
    let (_folder, path) = folder(&[("maint.toml", &config)]);
    let config = format!("{path}/maint.toml");
    assert_run!("plan_night", maint(&["plan", "--from", DUMP, "--config", &config]).without(&path));
}

#[test]
fn node_order_with_pending_requests() {
    let request = |name: &str, node: &str, time: &str, status: &str| {
        format!(
            "---\napiVersion: maint.dev/v1alpha1\nkind: Maintenance\nmetadata:\n  name: {name}\n  uid: u-{name}\n  \
             creationTimestamp: \"2026-11-30T{time}Z\"\nspec:\n  nodeName: {node}\n  scope: reboot\n  action: kured\n  \
             trigger: unattended\n{status}"
        )
    };
    let (_folder, path) = copied_dump();
    let all = [
        request("worker2-b-1", "worker2", "00:45:00", ""),
        request(
            "worker1-b-1",
            "worker1",
            "00:15:00",
            "status:\n  phase: Pending\n  blockedSince: \"2026-11-30T00:16:00Z\"\n",
        ),
    ];
    fs::write(path.join("maintenances.yaml"), all.concat()).expect("written");
    let path = path.display().to_string();
    assert_run!("plan_order_of_wishes", maint(&["plan", "--from", &path, "--complete"]).without(&path));
    // While the window is closed, the lasting blocker leads, and the other node is expected in the next one.
    let (_folder, config) = night();
    let run = maint(&["plan", "--from", &path, "--complete", "--config", &config, "--at", "2026-12-06T12:00:00Z"]);
    for part in [
        "Tonight 00:30-02:30 UTC: worker2 reboots. worker1 cannot reboot, and needs you.",
        "worker1  BLOCKED by longhorn-volumes (LonghornLastReplicaOnTarget), 1 more",
        "not expected to start\n  worker1: blocked by longhorn-volumes (LonghornLastReplicaOnTarget): volume ",
    ] {
        assert!(run.stdout.contains(part), "{part}: {run}");
    }
}

#[test]
fn json_has_stable_field_names() {
    for (arguments, snapshot) in [
        (vec!["plan", "worker2", "--from", DUMP, "-o", "json"], "plan_worker2_json"),
        (vec!["plan", "--from", DUMP, "-o", "json"], "plan_order_json"),
    ] {
        let run = maint(&arguments);
        assert_eq!(run.stderr, "", "{run}");
        let mut document: Value = serde_json::from_str(&run.stdout).expect("one document");
        assert!(document["generatedAt"].take().is_string());
        assert_eq!(document["apiVersion"], "maint.dev/v1");
        insta::with_settings!({prepend_module_to_snapshot => false, omit_expression => true}, {
            insta::assert_snapshot!(snapshot, serde_json::to_string_pretty(&document).expect("JSON"));
        });
    }
}

#[test]
fn plan_and_check_agree_unless_the_drain_blocks() {
    for node in ["worker1", "worker2", "worker3"] {
        for scope in ["reboot", "service-restart", "power-off"] {
            let arguments = |subcommand| [subcommand, node, "--scope", scope, "--from", DUMP];
            let (plan, check) = (maint(&arguments("plan")), maint(&arguments("check")));
            assert_eq!(plan.code, check.code, "{node} {scope}: {plan}\n{check}");
        }
    }
}

#[test]
fn usage_errors() {
    let rows: &[(&str, &[&str], &str)] = &[
        (
            "no such node",
            &["plan", "workr2", "--from", DUMP],
            "error: unknown node `workr2`, did you mean `worker2`? Known: worker1, worker2, worker3\n",
        ),
        (
            "no such scope",
            &["plan", "--scope", "rebot", "--from", DUMP],
            "error: unknown scope `rebot`, did you mean `reboot`? Known: service-restart, reboot, power-off\n",
        ),
        (
            "a time without a zone",
            &["plan", "worker2", "--from", DUMP, "--at", "01:00"],
            "error: invalid value '01:00' for '--at <TIME>': expected a time with a zone, such as 2026-12-05T01:00:00Z",
        ),
        (
            "--now without a dump",
            &["plan", "--now", "2026-11-30T01:00:00Z"],
            "error: the following required arguments were not provided:\n  --from <PATH>",
        ),
    ];
    for (name, arguments, expected) in rows {
        let run = maint(arguments);
        assert_eq!((run.code, run.stdout.as_str()), (2, ""), "{name}: {run}");
        assert!(run.stderr.starts_with(expected), "{name}: {run}");
    }
}

#[test]
fn names_the_next_attempt_after_a_backoff() {
    let cancelled = |node: &str, boot: &str| {
        let run = serde_json::json!({
            "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
            "metadata": {"name": format!("{node}-1"), "creationTimestamp": "2026-11-30T00:55:00Z"},
            "spec": {"nodeName": node, "scope": "reboot", "action": "kured", "trigger": "unattended", "bootID": boot},
            "status": {"phase": "Cancelled", "outcome": "Cancelled", "stepStartedAt": "2026-11-30T00:59:00Z"},
        });
        format!("---\n{run}\n")
    };
    let ((_dump, path), (_folder, config)) = (copied_dump(), night());
    let runs = [
        cancelled("worker1", "5d0a3c0e-7f5b-4a0c-9a52-1f6f1f0d6a11"),
        cancelled("worker2", "a1b7e9c2-02c3-4f6e-8d0b-6f3f6b1c2b22"),
    ];
    fs::write(path.join("maintenances.yaml"), runs.concat()).expect("written");
    let run = maint(&["plan", "--from", &path.display().to_string(), "--complete", "--config", &config]);
    for part in [
        "  worker1: blocked by longhorn-volumes",
        "  worker1: next attempt at Mon 2026-11-30 01:05 UTC or later\n",
        "  worker2: next attempt at Mon 2026-11-30 01:05 UTC\n",
    ] {
        assert!(run.stdout.contains(part), "{part}: {run}");
    }
}

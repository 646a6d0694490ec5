//! Tests of the triggers, their marks, and the requests that follow.

use serde_json::{Value, json};

use super::*;
use crate::api::names::{ANNOTATION_PROVEN, ANNOTATION_REBOOT_REQUESTED, ANNOTATION_TRIGGERS};
use crate::facts::{FailureKind, Observation};
use crate::gates::testing::{ago, known, node, now, valid};
use crate::scheduling::roll::sort_for_roll;
use crate::testing::settings;
use crate::text::command::plain;

const DAY: i64 = 86_400;
const BOOT: &str = "boot-worker2";
const TRIGGERS: &str = "[requests]\nmax_uptime = '30d'\nconditions = ['KernelDeadlock']\nlabels = ['reboot', 'a/b=c']";

fn facts(node: &Value, runs: &[Value]) -> Facts {
    Facts { nodes: valid(std::slice::from_ref(node)), maintenances: known(runs), ..Facts::default() }
}

fn requests(node: &Value, runs: &[Value]) -> Vec<MaintenanceSpec> {
    let stored: Vec<Maintenance> =
        runs.iter().map(|run| serde_json::from_value(run.clone()).expect("a Maintenance")).collect();
    let facts = facts(node, runs);
    let created = maintenances(&due(&facts, &settings(TRIGGERS), now()), &stored, |_| Some(Action::Pod), now());
    created.into_iter().map(|maintenance| maintenance.spec).collect()
}

fn annotate(node: &mut Value, key: &str, value: &str) {
    node["metadata"]["annotations"][key] = json!(value);
}

fn verified(node: &mut Value, boot: &str, days: i64) {
    annotate(node, ANNOTATION_PROVEN, &json!({"bootID": boot, "at": ago(days * DAY)}).to_string());
}

fn condition(node: &mut Value, status: &str) {
    node["status"]["conditions"] = json!([{"type": "KernelDeadlock", "status": status, "message": "hung\nmore"}]);
}

fn label(node: &mut Value, key: &str, value: &str) {
    node["metadata"]["labels"] = json!({key: value});
}

#[test]
fn each_trigger_requests_the_current_boot() {
    type Change = fn(&mut Value);
    let rows: [(Change, Option<&str>); 15] = [
        (|_| {}, None),
        (|node| annotate(node, ANNOTATION_REBOOT_REQUESTED, "kernel"), Some("annotation: kernel")),
        (|node| verified(node, BOOT, 30), Some("max_uptime: the node has been up for more than 30d")),
        (|node| verified(node, BOOT, 29), None),
        (|node| verified(node, BOOT, -40), None),
        (|node| verified(node, "an earlier boot", 300), None),
        (|node| annotate(node, ANNOTATION_PROVEN, "garbage"), None),
        (
            |node| {
                verified(node, BOOT, 20_000);
                node["metadata"]["creationTimestamp"] = json!(ago(DAY));
            },
            None,
        ),
        (|node| condition(node, "True"), Some("condition KernelDeadlock")),
        (|node| condition(node, "False"), None),
        (|node| condition(node, "Unknown"), None),
        (|node| label(node, "reboot", "1"), Some("label reboot=1")),
        (|node| label(node, "reboot", "false"), None),
        (|node| label(node, "a/b", "c"), Some("label a/b=c")),
        (|node| label(node, "a/b", "d"), None),
    ];
    for (row, (change, expected)) in rows.into_iter().enumerate() {
        let mut node = node("worker2");
        change(&mut node);
        let spec = requests(&node, &[]).pop();
        assert_eq!(spec.as_ref().and_then(MaintenanceSpec::own_request).as_deref(), expected, "row {row}");
        assert!(spec.is_none_or(|spec| spec.boot_id.as_deref() == Some(BOOT) && spec.trigger.as_str() == "unattended"));
    }
}

/// Writes the marks as the monitor does, and returns whether the node is requested.
fn poll(node: &mut Value) -> bool {
    for marks in marks_to_write(&facts(node, &[]), &settings(TRIGGERS)) {
        match marks.value {
            Some(value) => annotate(node, ANNOTATION_TRIGGERS, &value),
            None => node["metadata"]["annotations"] = json!({}),
        }
    }
    assert_eq!(marks_to_write(&facts(node, &[]), &settings(TRIGGERS)), [], "one write suffices");
    !requests(node, &[]).is_empty()
}

#[test]
fn a_trigger_of_an_earlier_boot_counts_again_only_after_it_was_cleared() {
    let switches: [fn(&mut Value, bool); 2] = [
        |node, on| condition(node, if on { "True" } else { "False" }),
        |node, on| label(node, if on { "reboot" } else { "other" }, "true"),
    ];
    for switch in switches {
        let mut node = node("worker2");
        switch(&mut node, true);
        assert!(poll(&mut node) && poll(&mut node));
        for boot in ["second", "third"] {
            node["status"]["nodeInfo"]["bootID"] = json!(boot);
            assert!(!poll(&mut node), "{boot}");
        }
        switch(&mut node, false);
        assert!(!poll(&mut node));
        switch(&mut node, true);
        assert!(poll(&mut node));
        annotate(&mut node, ANNOTATION_TRIGGERS, "garbage");
        assert!(!poll(&mut node), "the boot is unknown");
    }
}

#[test]
fn an_unknown_condition_is_not_cleared() {
    let mut node = node("worker2");
    condition(&mut node, "True");
    assert!(poll(&mut node));
    node["status"]["nodeInfo"]["bootID"] = json!("second");
    for status in ["Unknown", "True"] {
        condition(&mut node, status);
        assert!(!poll(&mut node), "{status}");
    }
}

/// A run on worker2 that was created `hours` ago. It has started unless it was superseded or could not.
fn run(cause: Option<&str>, phase: &str, outcome: &str, hours: i64) -> Value {
    let mut run = json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
        "metadata": {"name": format!("run-{hours}"), "creationTimestamp": ago(hours * 3600)},
        "spec": {"nodeName": "worker2", "scope": "reboot", "action": "kured", "trigger": "unattended", "bootID": BOOT,
            "requestedBy": "anna", "reason": "new disk"},
        "status": {"phase": phase, "outcome": outcome},
    });
    if let Some(cause) = cause {
        run["spec"]["cause"] = json!(cause);
    }
    if !["Superseded", "ActionNotStarted"].contains(&outcome) {
        run["status"]["node"] = json!({"bootIdBefore": BOOT});
    }
    run
}

#[test]
fn deleting_the_run_that_ended_a_request_does_not_revive_it() {
    let (node, settings) = (node("worker2"), settings(""));
    let mut facts = facts(&node, &[run(Some("user"), "Cancelled", "Superseded", 9)]);
    assert_eq!(due(&facts, &settings, now()).len(), 1);

    let mut deleted = run(None, "Cancelled", "Cancelled", 0);
    deleted["metadata"]["uid"] = json!("uid-deleted");
    deleted["status"]["stepStartedAt"] = json!(crate::api::Time::from(now()));
    let data = facts.changes_to_keep(&serde_json::from_value(deleted).expect("a run"), &settings, now());
    let state = json!({"metadata": {"name": "maint-state", "namespace": settings.namespace}, "data": data});
    let value = vec![<crate::facts::ConfigMap as crate::facts::Source>::item(&state)];
    facts.config_maps = Observation::Known { value, at: now() };
    assert_eq!(due(&facts, &settings, now()), []);
}

#[test]
fn the_end_of_a_run_says_which_requests_end_or_return() {
    let manual = || {
        let mut manual = run(None, "Pending", "", 1);
        manual["spec"] = json!({"nodeName": "worker2", "scope": "reboot", "action": "pod", "trigger": "manual"});
        manual
    };
    let replaced = |cause| run(cause, "Cancelled", "Superseded", 9);
    let (kured, skip) = ("kured will ask again if worker2 still needs a reboot", "maint skip worker2");
    let next = "no run starts automatically in mode observe";
    let in_scope = |scope: &str| {
        let mut runs = vec![replaced(Some("user")), manual()];
        for run in &mut runs {
            run["spec"]["scope"] = json!(scope);
        }
        runs
    };
    // The node's runs, of which the last ends; whether a user cancelled it; and a part of each sentence.
    let rows: [(Vec<Value>, bool, &[&str]); 10] = [
        (vec![run(None, "Pending", "", 1)], true, &[kured, next, skip]),
        (vec![run(None, "BackingOut", "DrainDeadline", 1)], false, &[kured, next]),
        (vec![replaced(None), manual()], true, &[kured, next, skip]),
        (vec![run(None, "Cancelled", "WishWithdrawn", 9), manual()], true, &[]),
        (vec![run(Some("user"), "Pending", "", 1)], true, &[]),
        (
            vec![replaced(Some("user")), manual()],
            true,
            &["run-9 has ended too; to queue it again: maint reboot worker2"],
        ),
        (vec![replaced(Some("user")), manual()], false, &["the request run-9 returns", next]),
        (vec![manual()], true, &[]),
        (in_scope("firmware"), true, &["to queue it again: maint reboot worker2 --scope firmware --tonight"]),
        (
            in_scope("power-off"),
            true,
            &["to request it again: maint reboot worker2 --scope power-off --action external"],
        ),
    ];
    let settings = settings(TRIGGERS);
    let sentences = |node: &Value, runs: &[Value], is_cancelled| {
        let name = runs[runs.len() - 1]["metadata"]["name"].as_str().expect("a name");
        AfterEnd::predict(&facts(node, runs), &settings, name, is_cancelled, Phase::Cancelled, now())
            .map(|end| end.sentences())
    };
    for (row, (runs, is_cancelled, expected)) in rows.into_iter().enumerate() {
        let found = sentences(&node("worker2"), &runs, is_cancelled).expect("the same boot");
        let fits =
            found.len() == expected.len() && found.iter().zip(expected).all(|(text, part)| plain(text).contains(part));
        assert!(fits, "{row}: {found:?}");
    }
    let mut other = node("worker2");
    label(&mut other, "reboot", "1");
    let found = sentences(&other, &[manual()], true).expect("the same boot");
    assert!(
        found[0].ends_with("while its trigger applies (label reboot=1)") && plain(&found[2]).ends_with(skip),
        "{found:?}"
    );
    other["status"]["nodeInfo"]["bootID"] = json!("new");
    assert_eq!(sentences(&other, &[run(None, "Pending", "", 1)], true), None);
}

#[test]
fn a_users_request_returns_until_the_node_reboots_or_it_is_cancelled() {
    let user = |phase, outcome| run(Some("user"), phase, outcome, 9);
    let cancelled = |mut run: Value| {
        run["spec"]["cancel"] = json!({"by": "anna", "at": ago(5)});
        run
    };
    let failed = || user("Failed", "DrainDeadline");
    let rows = [
        ("backed out", vec![failed()], true),
        ("the window closed", vec![user("Cancelled", "WindowClosed")], true),
        ("a manual run failed", vec![user("Cancelled", "Superseded"), run(None, "Failed", "DrainDeadline", 8)], true),
        (
            "an older one was cancelled",
            vec![cancelled(run(Some("user"), "Cancelled", "Cancelled", 20)), failed()],
            true,
        ),
        ("cancelled", vec![cancelled(user("Cancelled", "Cancelled"))], false),
        ("a later one was cancelled", vec![failed(), cancelled(run(None, "Cancelled", "Cancelled", 8))], false),
        ("accepted", vec![user("Succeeded", "AcceptedUnproven")], false),
        ("it cannot start", vec![user("Failed", "ActionNotStarted")], false),
        ("kured's request waits", vec![failed(), run(None, "Pending", "", 8)], false),
        ("within the backoff", vec![run(Some("user"), "Failed", "DrainDeadline", 0)], false),
        ("kured's own", vec![run(None, "Failed", "DrainDeadline", 9)], false),
    ];
    for (row, runs, expected) in rows {
        let spec = requests(&node("worker2"), &runs).pop();
        let found = spec.map(|spec| (spec.own_cause(), spec.own_request(), spec.action.to_string()));
        let again =
            (Some(RequestCause::User), Some("anna (self-reported name): new disk".to_owned()), "kured".to_owned());
        assert_eq!(found, expected.then_some(again), "{row}");
    }
    let mut rebooted = node("worker2");
    rebooted["status"]["nodeInfo"]["bootID"] = json!("second");
    assert_eq!(requests(&rebooted, &[failed()]), []);
}

#[test]
fn a_node_has_one_active_request() {
    let mut node = node("worker2");
    label(&mut node, "reboot", "true");
    verified(&mut node, BOOT, 40);
    assert_eq!(requests(&node, &[]).len(), 1);
    assert_eq!(requests(&node, &[run(None, "Pending", "", 9)]), []);
    assert_eq!(due(&facts(&node, &[json!({"metadata": {"name": "malformed"}})]), &settings(TRIGGERS), now()), []);
    let mut cleaning = run(Some("label"), "Failed", "HandoverTimeout", 9);
    assert_eq!(requests(&node, std::slice::from_ref(&cleaning)).len(), 1);
    cleaning["metadata"]["finalizers"] = json!(["maint.dev/in-flight"]);
    cleaning["status"]["kured"] = json!({"sentinel": {"path": "/run/f"}});
    assert_eq!(requests(&node, &[cleaning]), [], "its sentinel is still there");
}

#[test]
fn a_trigger_gets_an_action_that_can_reboot() {
    let kured = |url: &str| {
        valid(&[json!({
            "metadata": {"name": "kured", "namespace": "kube-system"},
            "spec": {"template": {"spec": {"containers": [{
                "name": "kured", "image": "kured:1.14.2", "args": [format!("--prometheus-url={url}")],
                "env": [{"name": "KURED_NODE_ID", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
            }]}}},
            "status": {"desiredNumberScheduled": 3, "numberReady": 3},
        })])
    };
    let (gated, other) = (|| kured("http://maint.maint/kured/$(KURED_NODE_ID)"), || kured("http://prometheus:9090"));
    let (pod, sentinel) = ("action.pod.enabled = true\n", "kured.sentinel.enabled = true\n");
    let unreadable = Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: now() };
    let rows = [
        (gated(), format!("{pod}{sentinel}"), "kured"),
        (gated(), format!("{pod}{sentinel}requests.action = 'pod'"), "pod"),
        (gated(), pod.to_owned(), "pod"),
        (gated(), String::new(), "set [kured.sentinel] enabled = true; pod: it is not enabled"),
        (other(), format!("{pod}{sentinel}"), "pod"),
        (other(), format!("{pod}{sentinel}requests.action = 'kured'"), "pod: [requests] action is `kured`"),
        (other(), sentinel.to_owned(), "kured does not query maint"),
        (valid(&[]), pod.to_owned(), "pod"),
        (valid(&[]), String::new(), "kured is not installed"),
        (unreadable, pod.to_owned(), "cannot read DaemonSets"),
    ];
    let mut nodes = ["other", "talos"].map(node);
    nodes[1]["status"]["nodeInfo"]["osImage"] = json!("Talos (v1.11.0)");
    for (daemon_sets, text, expected) in rows {
        let facts = Facts { daemon_sets, nodes: valid(&nodes), ..Facts::default() };
        let action_of = |name| trigger_action(&facts, &settings(&text), facts.nodes.named(name).expect("a node"));
        match action_of("other") {
            Ok(action) => {
                assert_eq!(action.as_str(), expected, "{text}");
                assert!(action_of("talos").is_err_and(|why| why.contains("Talos has no systemctl")), "{text}");
            }
            Err(why) => assert!(expected.contains(' ') && why.contains(expected), "{text}: {why}"),
        }
    }
}

#[test]
fn a_roll_takes_workers_first_and_the_leaders_node_last() {
    let mut documents = ["a", "b", "c", "d", "e", "f"].map(node);
    for document in &mut documents {
        label(document, "other", "");
        condition(document, "False");
    }
    label(&mut documents[0], "node-role.kubernetes.io/control-plane", "");
    documents[2]["status"]["conditions"] = json!([{"type": "EtcdIsVoter", "status": "True"}]);
    let mut settings = Settings::default();
    settings.control_plane.etcd_members = vec!["e".to_owned()];
    let listed = valid::<Node>(&documents);
    for (leader, expected) in [(None, "bdface"), (Some("a"), "bdfcea"), (Some("b"), "dfaceb")] {
        let mut nodes: Vec<&Node> = listed.valid().collect();
        sort_for_roll(&mut nodes, &settings, leader);
        assert_eq!(nodes.iter().map(|node| node.metadata.name.as_str()).collect::<String>(), expected);
    }
}

#[test]
fn a_roll_takes_agents_with_a_new_k3s_after_the_servers() {
    use crate::scheduling::upgrades::tests::{LABELS, NEW, OLD, run_k3s};
    let mut documents = ["a", "b", "c", "d", "e"].map(crate::testing::node);
    documents[..3].iter_mut().for_each(crate::testing::make_worker);
    for (document, installed) in documents.iter_mut().zip([Some(NEW), Some(NEW), None, Some(NEW), Some(NEW)]) {
        run_k3s(document, OLD, installed);
    }
    let listed = valid::<Node>(&documents);
    for (leader, expected) in [(None, "cdeab"), (Some("d"), "cedab"), (Some("a"), "cdeba")] {
        let mut nodes: Vec<&Node> = listed.valid().collect();
        sort_for_roll(&mut nodes, &crate::testing::settings(LABELS), leader);
        assert_eq!(nodes.iter().map(|node| node.metadata.name.as_str()).collect::<String>(), expected);
    }
}

#[test]
fn invalid_triggers_are_reported_with_their_line() {
    let rows = [
        ("max_uptime = '30m'", "expected at least 1d"),
        ("max_uptime = '1mo'", "not a valid duration"),
        ("max_uptime = '30d'\n[monitor]\npost_check = false", "needs `monitor.post_check = true`"),
        ("conditions = ['Ready']", "needs no reboot"),
        ("conditions = ['KernelDeadlock=True']", "expected the type of a condition"),
        ("labels = ['a!=b']", "expected a label"),
        ("labels = ['']", "expected a label"),
        ("action = 'external'", "expected `kured` or `pod`"),
        ("action = 'pod'", "needs `action.pod.enabled = true`"),
    ];
    for (text, expected) in rows {
        let lines = Settings::parse(&format!("[requests]\n{text}"), "f").expect_err(text).lines();
        assert!(lines.iter().any(|line| line.contains(expected) && line.contains("f:2")), "{lines:?}");
    }
    settings("requests.conditions = ['kured.dev/reboot-required']");
}

#[test]
fn the_next_attempt_is_in_a_window_and_after_the_backoff() {
    let next_attempt = |start: &str, runs: &[Value]| {
        let window = format!("{{ name = 'n', days = 'mon-sun', start = '{start}', duration = '4h', zone = 'UTC' }}");
        let settings = settings(&format!("mode = 'auto'\nwindows = [{window}]"));
        let mut facts = facts(&node("worker2"), runs);
        facts.config_maps = known(&[]);
        let starts = crate::scheduling::start::Starts { facts: &facts, settings: &settings, ending: None, now: now() };
        describe_next_attempt(&starts, facts.nodes.named("worker2").expect("the node"))
    };
    assert_eq!(next_attempt("00:00", &[]), "the next attempt can start at once");
    assert!(next_attempt("03:00", &[]).contains("03:00"), "{}", next_attempt("03:00", &[]));
    let delayed = next_attempt("00:00", &[run(None, "Cancelled", "Cancelled", 0)]);
    assert!(delayed.contains("01:10"), "{delayed}");
}

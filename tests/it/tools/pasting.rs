//! A command that maint suggests can be copied from a terminal of any width, and reaches the cluster that the user chose.
//!
//! These tests find commands as a reader does, by the names of programs, so they also notice one that was not declared.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Value, json};

use super::terminal::screen;
use crate::page::Demo;
use crate::support::copied_dump;

const WIDTHS: [usize; 3] = [60, 80, 120];
/// Reads like several commands, and must stay as the user typed it.
const REASON: &str = "disk; maint status is fine: `kubectl get nodes` too";

/// The arguments of each command in an output. A command ends with its line, its backticks or its clause.
fn commands(output: &str) -> BTreeSet<Vec<String>> {
    static COMMAND: LazyLock<Regex> = LazyLock::new(|| {
        let own =
            "--context|explain|status|show|check|plan|doctor|reboot|resume|cancel|release|skip|halt|unhalt|lock|report";
        let program = format!("maint (?:{own})|kubectl|helm|scp|ssh|sudo|deploy/image/archive");
        let word = r"(?:'[^'\n]*'|[^\s'`;,()]|[;,][^\s'`])+";
        Regex::new(&format!(r"(?m)(?:^ *|[`(]|: |run |see |or )((?:{program})(?: {word})*)(?:$|[`;,)]| \(|  )"))
            .expect("a pattern")
    });
    let split = |line: &str| shlex::split(line).unwrap_or_else(|| panic!("not a shell line: {line}"));
    COMMAND.captures_iter(output).map(|found| split(&found[1])).collect()
}

/// The commands of a JSON document.
fn commands_of_json(value: &Value) -> BTreeSet<Vec<String>> {
    match value {
        Value::String(text) => commands(text),
        Value::Array(items) => items.iter().flat_map(commands_of_json).collect(),
        Value::Object(fields) => fields.values().flat_map(commands_of_json).collect(),
        _ => BTreeSet::new(),
    }
}

/// Compares the terminal with a pipe, and returns the commands.
fn assert_same_as_in_a_pipe(kubeconfig: &str, line: &str) -> BTreeSet<Vec<String>> {
    // The values of `init` go to a file, as in the README.
    let file = if line.contains(" init ") { " >/dev/null" } else { "" };
    let output = screen(kubeconfig, 80, &format!("{line} -v 2>&1{file} | cat"));
    let piped = commands(&output);
    let piped_short = commands(&screen(kubeconfig, 80, &format!("{line} 2>&1{file} | cat")));

    for columns in WIDTHS {
        let full = screen(kubeconfig, columns, &format!("{line} -v{file}"));
        assert_eq!(commands(&full), piped, "{line} at {columns} columns:\n{full}");

        let short = screen(kubeconfig, columns, &format!("{line}{file}"));
        let others: Vec<_> = commands(&short).difference(&piped_short).cloned().collect();
        assert!(others.is_empty(), "{line} at {columns} columns has {others:?}:\n{short}");
        assert!(!short.contains(|c| ('\u{2061}'..='\u{2064}').contains(&c)) && !short.contains("\\u{206"), "{short}");
    }
    &piped | &piped_short
}

fn assert_reaches_the_chosen_cluster(command: &[String]) {
    for call in command.split(|word| word == "&&") {
        let words: Vec<&str> = call.iter().map(String::as_str).collect();
        match words[..] {
            // Without a node, this is the name of a subcommand.
            ["maint", "reboot"] => {}
            ["maint", "explain", ..] | ["maint" | "kubectl", "--context", "maint-demo", ..] => {}
            ["helm", "--kube-context", "maint-demo", ..] => {}
            ["maint" | "kubectl" | "helm", ..] => panic!("no context in {command:?}"),
            _ => {}
        }
    }
}

#[test]
#[ignore = "needs script"]
fn commands_for_a_live_cluster_are_the_same_at_every_width_and_in_json() {
    let mut programs = BTreeSet::new();
    for scenario in ["stuck-pod", "last-copy"] {
        let demo = Demo::start(scenario);
        let subcommands = [
            "init --values --image maint.invalid/maint:1",
            "doctor",
            "status",
            "check",
            "check n2 --manual",
            "plan",
            "plan n2",
            "show n1",
        ];
        for subcommand in subcommands {
            let line = format!("maint --context maint-demo {subcommand}");
            let mut found = assert_same_as_in_a_pipe(&demo.kubeconfig, &line);

            let arguments: Vec<&str> = subcommand.split(' ').chain(["--context", "maint-demo", "-o", "json"]).collect();
            let document = crate::support::maint_with(&arguments, &[("KUBECONFIG", &demo.kubeconfig)]).stdout;
            let mut document: Value = serde_json::from_str(&document).expect("JSON");
            // These are files, and a run's notifications were written for another reader.
            for file in ["/values", "/config", "/status/outbox"] {
                document.pointer_mut(file).map(Value::take);
            }
            found.extend(commands_of_json(&document));

            for command in &found {
                assert_reaches_the_chosen_cluster(command);
            }
            programs.extend(found.into_iter().map(|command| command[0].clone()));
        }
        if scenario == "last-copy" {
            assert_a_users_reason_is_not_changed(&demo);
        }
    }
    assert!(["maint", "kubectl", "helm", "scp"].iter().all(|program| programs.contains(*program)), "{programs:?}");
}

/// Leaves the demo halted.
fn assert_a_users_reason_is_not_changed(demo: &Demo) {
    let run =
        |subcommand: &str| screen(&demo.kubeconfig, 80, &format!("maint --context maint-demo {subcommand} | cat"));
    run(&format!("hold n3 --reason '{REASON}'"));
    run(&format!("halt --reason '{REASON}'"));

    for subcommand in ["status", "check n3", "plan n3", "status -o json", "check n3 -o json"] {
        let output = run(subcommand);
        assert!(output.contains(REASON) && !output.contains("disk; maint --context"), "{subcommand}: {output}");
        assert!(output.contains("maint --context maint-demo unhalt"), "{subcommand}: {output}");
    }
}

#[test]
#[ignore = "needs script"]
fn a_short_check_keeps_the_warning_about_data_behind_another_warning() {
    let (_folder, path) = copied_dump();
    let workload = |name: &str, spec: Value| {
        let owner =
            json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name, "controller": true});
        let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
        [
            json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "spec": {"replicas": 1},
                "metadata": {"namespace": "shop", "name": name, "uid": name}, "status": {"replicas": 1, "readyReplicas": 1}}),
            json!({"apiVersion": "v1", "kind": "Pod", "spec": spec, "status": status,
                "metadata": {"namespace": "shop", "name": format!("{name}-x"), "uid": format!("{name}-x"), "ownerReferences": [owner]}}),
        ]
    };
    let with_data = |name: &str| {
        let container = json!({"name": "a", "image": "a", "imagePullPolicy": "Never",
            "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
        let volume = json!({"name": "data", "hostPath": {"path": format!("/srv/{name}")}});
        workload(name, json!({"nodeName": "worker2", "containers": [container], "volumes": [volume]}))
    };
    let items = [with_data("photos"), with_data("notes")].concat();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    std::fs::write(path.join("more.json"), list.to_string()).expect("written");

    let line = format!("maint check worker2 --from {}", maint_core::text::quoted(&path.display().to_string()));
    let reasons = |output: &str| -> BTreeSet<String> {
        let words = output.split(|c: char| !c.is_alphanumeric()).map(str::to_owned);
        words.filter(|word| word.parse::<maint_core::api::Reason>().is_ok()).collect()
    };
    let piped = screen("", 80, &format!("{line} | cat"));
    assert!(piped.contains("HostPathDataLeftBehind"), "{piped}");
    for columns in WIDTHS {
        let short = screen("", columns, &line);
        assert!(reasons(&short).is_superset(&reasons(&piped)), "{short}");
        assert!(short.contains("/srv/photos") && short.contains("/srv/notes") && !short.contains('…'), "{short}");
    }
}

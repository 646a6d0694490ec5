//! Tests `maint check` on the shipped dump, on mutated dumps and on invalid input.

use std::fs;

use serde_json::Value;

use crate::repository::{file_name, files};
use crate::support::{DUMP, assert_run, copied_dump, folder, maint, maint_with};

#[test]
fn clear_node() {
    assert_run!("check_worker2", maint(&["check", "worker2", "--from", DUMP]));
}

#[test]
fn blocked_node() {
    assert_run!("check_worker1", maint(&["check", "worker1", "--from", DUMP]));
}

#[test]
fn all_nodes() {
    assert_run!("check_all", maint(&["check", "--from", DUMP]));
}

#[test]
fn service_restart() {
    assert_run!("check_service_restart", maint(&["check", "worker1", "--scope", "service-restart", "--from", DUMP]));
}

#[test]
fn ascii_and_color_output() {
    let rows: &[(&str, &[&str], &[(&str, &str)], &str)] = &[
        ("--ascii", &["--ascii"], &[("LANG", "C.UTF-8")], "\n  OK    exclusive "),
        ("no locale", &[], &[], "\n  OK    exclusive "),
        ("the C locale", &[], &[("LC_ALL", "C"), ("LANG", "C.UTF-8")], "\n  OK    exclusive "),
        ("UTF-8", &[], &[("LC_CTYPE", "en_US.utf8")], "\n  √ exclusive "),
        ("color on request", &["--color", "always"], &[("LANG", "C.UTF-8")], "\n  \u{1b}[32m√\u{1b}[0m exclusive "),
        ("no color in a pipe", &["--color", "auto"], &[("LANG", "C.UTF-8")], "\n  √ exclusive "),
    ];
    for (name, flags, environment, expected) in rows {
        let arguments = [&["check", "worker2", "--from", DUMP], *flags].concat();
        let run = maint_with(&arguments, environment);
        assert!(run.stdout.contains(expected), "{name}: {run}");
        assert_eq!(run.code, 0, "{name}: {run}");
    }
}

#[test]
fn json_has_stable_field_names() {
    let run = maint(&["check", "worker1", "--from", DUMP, "-o", "json"]);
    let mut document: Value = serde_json::from_str(&run.stdout).expect("one document");
    assert!(document["generatedAt"].take().is_string());
    assert_eq!(run.stderr, "");
    for (pointer, expected) in [
        ("/apiVersion", "maint.dev/v1"),
        ("/kind", "CheckReport"),
        ("/now", "2026-11-30T01:00:00Z"),
        ("/source/kind", "dump"),
        ("/source/clock", "newest-lease"),
        ("/scope", "reboot"),
        ("/strategy", "drain"),
        ("/moment", "start"),
        ("/trigger", "unattended"),
        ("/nodes/0/name", "worker1"),
    ] {
        assert_eq!(document.pointer(pointer).and_then(Value::as_str), Some(expected), "{pointer}");
    }
    insta::with_settings!({prepend_module_to_snapshot => false, omit_expression => true}, {
        insta::assert_snapshot!("check_worker1_json", serde_json::to_string_pretty(&document).expect("JSON"));
    });
}

#[test]
fn json_lists_all_findings_of_all_nodes() {
    let run = maint(&["check", "--from", DUMP, "-o", "json"]);
    let document: Value = serde_json::from_str(&run.stdout).expect("one document");
    let nodes = document["nodes"].as_array().expect("nodes");
    assert_eq!(nodes.len(), 3);
    let counts: Vec<usize> = nodes.iter().map(|node| node["findings"].as_array().expect("findings").len()).collect();
    assert!(counts.iter().all(|count| *count == counts[0] && *count > 5), "{counts:?}");
}

/// An edit to a copy of the dump: file, old text, new text. An empty old text replaces the entire file.
type Edit = (&'static str, &'static str, &'static str);

#[test]
fn an_incomplete_dump_is_never_clear() {
    let status =
        r#"{"kind":"Status","apiVersion":"v1","status":"Failure","message":"no","reason":"Forbidden","code":403}"#;
    let empty = "apiVersion: v1\nitems: []\nkind: List\nmetadata:\n  resourceVersion: \"\"\n";
    let rows: &[(&str, &[Edit], i32, &str)] = &[
        (
            "volumes refused",
            &[("volumes.longhorn.io.yaml", "", status)],
            4,
            "cannot read longhorn-volumes (forbidden): ",
        ),
        ("an empty List of attachments", &[("volumeattachments.yaml", "", empty)], 4, "--complete"),
        ("volumes cut to an empty List", &[("volumes.longhorn.io.yaml", "", empty)], 4, "--complete"),
        ("a node's spec gone", &[("nodes.json", "\"spec\"", "\"spek\"")], 4, "Node worker1: spec is missing"),
        (
            "DNS forgotten",
            &[("endpointslices.yaml", "apiVersion: discovery.k8s.io/v1\n", "apiVersion: discovery.k8s.io/v1beta1\n")],
            4,
            "apiVersion is discovery.k8s.io/v1beta1, expected discovery.k8s.io/v1",
        ),
    ];
    for (name, edits, code, expected) in rows {
        let (_folder, path) = copied_dump();
        for (file, text, by) in *edits {
            let file = path.join(file);
            let old = fs::read_to_string(&file).expect("read");
            let new = if text.is_empty() { (*by).to_owned() } else { old.replace(text, by) };
            assert_ne!(old, new, "{name} changes nothing");
            fs::write(file, new).expect("written");
        }
        let run = maint(&["check", "worker2", "--from", &path.display().to_string()]);
        assert_eq!(run.code, *code, "{name}: {run}");
        assert!(run.stdout.contains(expected), "{name}: {run}");
    }
}

#[test]
fn every_file_of_the_dump_is_needed() {
    // Files that no gate needs at moment `start` on a healthy cluster.
    let not_needed = ["deployments.yaml", "persistentvolumes.yaml", "replicasets.yaml", "statefulsets.yaml"];
    for name in crate::size::thin(files(DUMP, ""), 5, 0).map(|path| file_name(&path)) {
        if not_needed.contains(&name.as_str()) {
            continue;
        }
        let (_folder, path) = copied_dump();
        fs::remove_file(path.join(&name)).expect("removed");
        let run = maint(&["check", "worker2", "--from", &path.display().to_string(), "--now", "2026-11-30T01:00:00Z"]);
        assert_eq!(run.code, 4, "without {name}: {run}");
        let all = maint(&["check", "--from", &path.display().to_string(), "--now", "2026-11-30T01:00:00Z"]);
        assert!(all.code == 4 || all.code == 3, "without {name}: {all}");
        if name == "nodes.json" {
            let expected = "error: cannot list nodes (partial): no file in the dump has kind Node";
            assert!(all.stderr.starts_with(expected), "{all}");
        }
    }
}

#[test]
fn invalid_dumps_fail_with_help() {
    let node = r#"{"apiVersion":"v1","kind":"Node","metadata":{"name":"a","resourceVersion":"1"}}"#;
    let newer = r#"{"apiVersion":"v1","kind":"Node","metadata":{"name":"a","resourceVersion":"2"}}"#;
    let rows: &[(&str, &[(&str, &str)], &str)] = &[
        ("an empty folder", &[], "error: DUMP: directory contains no files"),
        ("only dot files", &[(".hidden", node)], "error: DUMP: directory contains no files"),
        ("an empty file", &[("nodes.yaml", "")], "error: DUMP/nodes.yaml: file is empty"),
        (
            "truncated JSON",
            &[("n.json", "{\"apiVersion\": \"v1\",\n")],
            "error: DUMP/n.json:2: unexpected end of the JSON document",
        ),
        (
            "truncated YAML",
            &[("n.yaml", "apiVersion: v1\nitems:\n- a: 1\n")],
            "error: DUMP/n.yaml:1: document has items but no kind",
        ),
        ("broken YAML", &[("n.yaml", "apiVersion: [1\n")], "error: DUMP/n.yaml:1: invalid YAML"),
        ("a table", &[("n.txt", "NAME   STATUS\na      Ready\n")], "error: DUMP/n.txt:1: a kubectl table"),
        ("a message", &[("n.yaml", "No resources found\n")], "error: DUMP/n.yaml:1: a kubectl message"),
        ("foreign YAML", &[("values.yaml", "replicas: 3\n")], "error: DUMP/values.yaml:1: not a Kubernetes object"),
        ("a binary", &[("core", "\u{0}\u{1}")], "error: DUMP/core: not a text file"),
        ("two moments", &[("a", node), ("b", newer)], "error: DUMP/b:1: Node a differs from the one in DUMP/a:1"),
        ("no clock", &[("a", node)], "error: DUMP: cannot determine the time of the dump, because it has no Lease"),
    ];
    for (name, files, expected) in rows {
        let (_folder, path) = folder(files);
        let run = maint(&["check", "--from", &path]).without(&path);
        assert_eq!(run.code, 1, "{name}: {run}");
        assert_eq!(run.stdout, "", "{name}: nothing is evaluated: {run}");
        assert!(run.stderr.starts_with(expected), "{name}: {run}");
        assert!(run.stderr.contains("\n  help: "), "{name}: {run}");
    }
    let run = maint(&["check", "--from", "no/such/path"]);
    assert_eq!(run.code, 1, "{run}");
    assert!(run.stderr.starts_with("error: no/such/path: No such file"), "{run}");
}

#[test]
fn a_dump_without_leases_gets_a_verdict_but_is_never_clear() {
    let (_folder, path) = copied_dump();
    let from = path.display().to_string();
    let check = || maint(&["check", "worker2", "--manual", "--complete", "--from", &from]);
    fs::remove_file(path.join("leases.yaml")).expect("removed");
    let run = check();
    assert_eq!(run.code, 4, "{run}");
    assert!(run.stderr.starts_with("note: the dump has no Lease, so its time is that of its newest"), "{run}");
    assert!(run.stdout.contains("(newest timestamp in the dump)"), "{run}");
    fs::write(path.join("leases.yaml"), "apiVersion: v1\nitems: []\nkind: List\n").expect("written");
    let run = check();
    assert_eq!(run.code, 4, "{run}");
}

#[test]
fn a_damaged_file_that_is_not_needed_leaves_the_verdict() {
    let (_folder, path) = copied_dump();
    let from = path.display().to_string();
    let whole = maint(&["check", "worker2", "--from", &from]);
    fs::write(path.join("events.json"), "").expect("written");
    let run = maint(&["check", "worker2", "--from", &from]);
    assert_eq!((run.code, &run.stdout), (0, &whole.stdout), "{run}");
    assert!(run.stderr.contains("events.json: file is empty; no built-in gate reads its kind"), "{run}");
}

#[test]
fn rejects_an_oversized_file_without_reading_it() {
    let (folder, path) = folder(&[]);
    let file = fs::File::create(folder.path().join("big.json")).expect("made");
    file.set_len(8 * 1024 * 1024 * 1024 + 1).expect("sparse");
    let run = maint(&["check", "--from", &path]).without(&path);
    assert_eq!(run.code, 1, "{run}");
    assert!(run.stderr.starts_with("error: DUMP/big.json: the dump is larger than the limit of 8192 MiB"), "{run}");
}

#[test]
fn usage_errors() {
    let rows: &[(&str, &[&str], &str)] = &[
        (
            "an unknown node",
            &["check", "workr2", "--from", DUMP],
            "error: unknown node `workr2`, did you mean `worker2`? Known: worker1, worker2, worker3\n",
        ),
        (
            "an unknown scope",
            &["check", "--scope", "rebot", "--from", DUMP],
            "error: unknown scope `rebot`, did you mean `reboot`? Known: service-restart, reboot, power-off\n",
        ),
        (
            "an unknown moment",
            &["check", "--moment", "begin", "--from", DUMP],
            "error: invalid value 'begin' for '--moment <MOMENT>': unknown moment `begin`; known: start, cordoned, handover, verify, settle\n",
        ),
        (
            "a time without a zone",
            &["check", "--from", DUMP, "--now", "01:00"],
            "error: invalid value '01:00' for '--now <TIME>'",
        ),
        (
            "--now without a dump",
            &["check", "--now", "2026-11-30T01:00:00Z"],
            "error: the following required arguments were not provided:\n  --from <PATH>",
        ),
        ("an unknown subcommand", &["chek"], "error: unrecognized subcommand 'chek'"),
        ("an unknown format", &["check", "-o", "yaml"], "error: invalid value 'yaml' for '--output <OUTPUT>'"),
    ];
    for (name, arguments, expected) in rows {
        let run = maint(arguments);
        assert_eq!(run.code, 2, "{name}: {run}");
        assert_eq!(run.stdout, "", "{name}: {run}");
        assert!(run.stderr.starts_with(expected), "{name}: {run}");
    }
    let nothing: [&str; 0] = [];
    let run = maint(&nothing);
    assert_eq!((run.code, run.stdout.as_str()), (2, ""), "no subcommand: {run}");
    let run = maint(&["--help"]);
    assert_eq!((run.code, run.stderr.as_str()), (0, ""), "{run}");
}

#[test]
fn now_flag_sets_the_clock() {
    let run = maint(&["check", "worker2", "--from", DUMP, "--now", "2026-11-30T03:00:00+02:00"]);
    assert!(run.stdout.contains("evaluated at 2026-11-30T01:00:00Z (set by --now)"), "{run}");
}

//! Tests `maint doctor` and `maint lock` on saved kured installations.

use std::fs;

use serde_json::Value;

use crate::repository::{file_name, files};
use crate::support::{DUMP, Run, assert_run, folder, maint, root};

/// The directory of the installations, one file each.
const INSTALLATIONS: &str = "tests/fixtures/kured";

fn installations() -> Vec<String> {
    files(INSTALLATIONS, "").iter().map(|path| file_name(path)).collect()
}

/// Runs the doctor on an installation of kured, next to which maint is installed.
fn doctor(file: &str) -> Run {
    let replica = r#"{"apiVersion": "v1", "kind": "List", "items": [{
        "apiVersion": "v1", "kind": "Pod", "spec": {},
        "metadata": {"name": "maint-0", "namespace": "maint", "labels": {"app.kubernetes.io/name": "maint"}},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}]}"#;
    let kured = fs::read_to_string(root().join(INSTALLATIONS).join(file)).expect("an installation");
    let (_folder, path) = folder(&[(file, &kured), ("maint.json", replica)]);
    maint(&["doctor", "--from", &path]).without(&path)
}

#[test]
fn every_installation_matches_its_snapshot() {
    let all = installations();
    for name in &all {
        let run = doctor(name);
        let snapshot = format!("doctor_{}", name.trim_end_matches(".yaml").replace(['.', '-'], "_"));
        insta::with_settings!({prepend_module_to_snapshot => false, omit_expression => true}, {
            insta::assert_snapshot!(snapshot, run.to_string());
        });
    }
    assert!(all.len() >= 12, "{all:?}");
    println!("figure doctor.installations {} files", all.len());
}

#[test]
fn the_exit_code_reflects_the_worst_finding() {
    let rows = [
        ("manifest-1.20.0", 0),
        ("chart-6.1.0", 0),
        ("manifest-1.14.0", 0),
        ("lock-ghost-and-leftovers", 3),
        ("manifest-1.13.1", 3),
        ("manifest-1.16.1-environment", 3),
        ("manifest-1.23.0-window", 3),
        ("chart-old-sentinel-command", 3),
        ("environment-1.23.0", 4),
        ("pools-disagree", 3),
        ("filter-hides", 3),
        ("lock-garbage", 3),
    ];
    assert_eq!(rows.len(), installations().len(), "one row per installation");
    for (name, code) in rows {
        let run = doctor(&format!("{name}.yaml"));
        assert_eq!(run.code, code, "{name}: {run}");
    }
}

#[test]
fn the_shipped_dump_is_ready_for_maint_but_lacks_it() {
    assert_eq!(maint(&["doctor", "--pre", "--from", DUMP]).code, 0);
    assert_run!("doctor_shipped", maint(&["doctor", "--from", DUMP]));
}

#[test]
fn json_is_one_document() {
    let run = maint(&["doctor", "--from", &format!("{INSTALLATIONS}/filter-hides.yaml"), "-o", "json"]);
    let document: Value = serde_json::from_str(&run.stdout).expect("one document");
    assert_eq!((run.code, run.stderr.as_str()), (3, ""));
    for (pointer, expected) in [
        ("/apiVersion", "maint.dev/v1"),
        ("/kind", "DoctorReport"),
        ("/verdict", "blocked"),
        ("/checks/0/id", "rights"),
    ] {
        assert_eq!(document.pointer(pointer).and_then(Value::as_str), Some(expected), "{pointer}");
    }
    let findings: Vec<&Value> = document["checks"]
        .as_array()
        .expect("checks")
        .iter()
        .flat_map(|check| check["findings"].as_array().expect("findings"))
        .collect();
    let filter = findings.iter().find(|finding| finding["reason"] == "KuredFilterHidesAnswer").expect("found");
    assert_eq!(filter["status"], "block");
    assert!(
        filter["remedy"][0].as_str().is_some_and(|remedy| remedy.contains("configuration.alertFilterRegexp")),
        "{filter}"
    );
}

#[test]
fn shows_the_lock_and_its_effect_on_kured() {
    let of = |name: &str| maint(&["lock", "show", "--from", &format!("{INSTALLATIONS}/{name}.yaml")]);
    assert_run!("lock_show_ghost", of("lock-ghost-and-leftovers"));
    assert_run!("lock_show_garbage", of("lock-garbage"));
    assert_run!("lock_show_free", of("manifest-1.14.0"));
    assert_run!("lock_show_unknown", of("pools-disagree"));
    let run =
        maint(&["lock", "show", "--from", &format!("{INSTALLATIONS}/lock-ghost-and-leftovers.yaml"), "-o", "json"]);
    let document: Value = serde_json::from_str(&run.stdout).expect("one document");
    let holder = &document["locks"][0]["holders"][0];
    assert_eq!(
        (&holder["name"], &holder["ghost"], &holder["nodeExists"]),
        (&Value::from("worker9"), &Value::from(true), &Value::from(false))
    );
    assert_eq!(document["locks"][0]["format"], "single");
}

#[test]
fn help_has_examples() {
    for args in [&["doctor", "--help"][..], &["lock", "show", "--help"], &["lock", "release", "--help"]] {
        let run = maint(args);
        assert_eq!(run.code, 0, "{run}");
        assert!(run.stdout.contains("Examples:\n"), "{run}");
    }
    let run = maint(&["lock", "release"]);
    assert_eq!(run.code, 2, "{run}");
}

#[test]
fn a_look_alike_in_a_dump_only_warns() {
    let look_alike = r#"{"apiVersion": "apps/v1", "kind": "DaemonSetList", "items": [{
        "metadata": {"name": "logs", "namespace": "a-team", "annotations": {"weave.works/kured-node-lock": "x"}},
        "spec": {"selector": {"matchLabels": {"app": "flannel"}},
            "template": {"spec": {"hostPID": true, "containers": [{"image": "kured:1", "args": ["--period=x"]}]}}},
        "status": {"desiredNumberScheduled": 3, "numberReady": 0}}]}"#;
    let (_folder, path) = crate::support::copied_dump();
    let run = |command: &[&str]| maint(&[command, &["--from", &path.display().to_string()]].concat());
    let commands: [&[&str]; 3] = [&["check", "worker2"], &["init"], &["doctor"]];
    let before = commands.map(run);
    fs::write(path.join("tenant.json"), look_alike).expect("written");
    let after = commands.map(run);
    assert_eq!(before.each_ref().map(|run| run.code), after.each_ref().map(|run| run.code));
    assert_eq!((&before[0].stdout, &before[1].stdout), (&after[0].stdout, &after[1].stdout));
    for text in [&after[1].stderr, &after[2].stdout] {
        assert!(text.contains("DaemonSet logs (kured)") && text.contains("trusted_namespaces"), "{text}");
    }
}

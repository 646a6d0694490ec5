//! `check`, `status`, `doctor` and `post-check` name the same owner and remedy for each state of a cordon and a lock.

use std::path::Path;

use maint_core::config::Settings;
use maint_core::facts::{Facts, Listed, Observation, Source};
use maint_core::health::{HealthInput, ProblemKind, assess};
use maint_core::jiff::Timestamp;
use serde_json::{Value, json};

use crate::support::{copied_dump, maint};

const UNCORDON: &str = "kubectl uncordon worker3";
const SHOW_LOCK: &str = "maint lock show";

/// Who set the cordon of worker3.
struct Owner {
    manager: &'static str,
    has_annotation: bool,
    /// How `check`, `post-check` and `doctor` name it.
    name: &'static str,
    /// How `status` names it, while kured does not hold its lock.
    in_status: &'static str,
    /// `doctor` reports only what kured or maint left behind.
    is_leftover: bool,
}

const OWNERS: [Owner; 4] = [
    Owner {
        manager: "kured",
        has_annotation: false,
        name: "cordoned by kured",
        in_status: "by kured",
        is_leftover: true,
    },
    Owner {
        manager: "maint",
        has_annotation: false,
        name: "cordoned by maint, left by a finished run",
        in_status: "left by a finished run",
        is_leftover: true,
    },
    Owner {
        manager: "maint",
        has_annotation: true,
        name: "still cordoned by maint run worker3-old, which has ended",
        in_status: "left by a finished run",
        is_leftover: true,
    },
    Owner {
        manager: "kubectl-cordon",
        has_annotation: true,
        name: "cordoned by kubectl-cordon",
        in_status: "not by maint",
        is_leftover: false,
    },
];

/// The states of kured's lock, and the remedy of each.
fn locks() -> [(&'static str, Option<String>, &'static str); 5] {
    let entry = |node: &str, nanoseconds: i64| {
        Some(json!({"nodeID": node, "created": "2026-01-01T00:00:00Z", "TTL": nanoseconds}).to_string())
    };
    [
        ("free", None, UNCORDON),
        ("held", entry("worker3", 0), SHOW_LOCK),
        ("held for another node", entry("worker1", 0), UNCORDON),
        ("expired", entry("worker3", 1_000_000_000), UNCORDON),
        ("invalid", Some("{".to_owned()), SHOW_LOCK),
    ]
}

/// Changes a list of the dump, and returns its items. JSON is also YAML.
fn edit(file: &Path, name: &str, change: impl Fn(&mut Value)) -> Vec<Value> {
    let mut list: Value = serde_saphyr::from_str(&std::fs::read_to_string(file).expect("a file")).expect("a list");
    let items = list["items"].as_array_mut().expect("items");
    change(items.iter_mut().find(|item| item["metadata"]["name"] == name).expect("the object"));
    let items = items.clone();
    std::fs::write(file, list.to_string()).expect("written");
    items
}

fn known<S: Source>(items: &[Value], at: Timestamp) -> Listed<S> {
    Observation::Known { value: items.iter().map(S::item).collect(), at }
}

/// The lines of a command's JSON that concern the cordon.
fn said(command: &[&str], dump: &str) -> String {
    let run = maint(&[command, &["--from", dump, "-o", "json"]].concat());
    let is_relevant = |line: &&str| line.contains("worker3 is") && line.contains("cordoned") || line.contains(UNCORDON);
    run.stdout.lines().filter(is_relevant).collect::<Vec<_>>().join("\n")
}

#[test]
fn all_commands_agree_on_a_cordon() {
    let run = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
        "metadata": {"name": "worker3-old", "uid": "old"},
        "spec": {"nodeName": "worker3", "scope": "reboot", "action": "pod", "trigger": "manual"},
        "status": {"phase": "Cancelled", "outcome": "Cancelled"}});
    for owner in &OWNERS {
        for (state, lock, remedy) in locks() {
            let (_folder, path) = copied_dump();
            let runs = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceList", "items": [run]});
            std::fs::write(path.join("maintenances.json"), runs.to_string()).expect("written");
            let nodes = edit(&path.join("nodes.json"), "worker3", |node| {
                node["spec"]["unschedulable"] = json!(true);
                node["metadata"]["managedFields"] =
                    json!([{"manager": owner.manager, "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]);
                if owner.has_annotation {
                    let annotation = maint_core::api::Owner { maintenance: "old".to_owned(), term: 1 };
                    node["metadata"]["annotations"]["maint.dev/owner"] = json!(json!(annotation).to_string());
                }
            });
            let daemon_sets = edit(&path.join("daemonsets.yaml"), "kured", |kured| {
                if let Some(lock) = &lock {
                    kured["metadata"]["annotations"]["weave.works/kured-node-lock"] = json!(lock);
                }
            });
            let (row, dump) = (format!("{}, lock {state}", owner.name), path.display().to_string());
            let agrees = |text: &str| text.contains(remedy) && text.contains(UNCORDON) == (remedy == UNCORDON);

            for command in [&["check", "worker3"][..], &["post-check"]] {
                let text = said(command, &dump);
                assert!(text.contains(owner.name) && agrees(&text), "{row}, {command:?}: {text}");
            }
            let doctor = said(&["doctor"], &dump);
            let is_reported = owner.is_leftover && remedy == UNCORDON;
            let found = (doctor.contains(owner.name), doctor.contains(UNCORDON));
            assert_eq!(found, (is_reported, is_reported), "{row}, doctor: {doctor}");

            let now: Timestamp = "2026-12-01T00:00:00Z".parse().expect("a time");
            let facts = Facts {
                nodes: known(&nodes, now),
                daemon_sets: known(&daemon_sets, now),
                maintenances: known(std::slice::from_ref(&run), now),
                ..Facts::default()
            };
            let (lease, settings) = (&Observation::NotQueried, &Settings::default());
            let input =
                HealthInput { facts: &facts, lease, maintenances: &[], reports: &[], errors: &[], settings, now };
            let health = assess(&input);
            let problem = health.find(ProblemKind::NodeUnavailable).expect("a problem");
            let name = if state == "held" { "by kured, outside maint" } else { owner.in_status };
            assert!(
                problem.summary.contains(name) && agrees(problem.next.command.line()),
                "{row}, status: {problem:?}"
            );
        }
    }
}

//! Checks compatibility with the releases: their stored data loads without loss, and their JSON fields are still printed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport};
use maint_core::api::{
    Document, Halt, Hold, HostRecords, LastQuery, Owner, Shutdown, StoppedPods, VerifiedBoot, WorkingRecord,
};
use maint_core::config::Settings;
use maint_core::facts::{Item, MaintenanceSummary, SOURCES, Source as _};
use maint_core::state::receivers::ReceiverState;
use maint_core::state::{Grid, HealthyMatrix, Published, SinceEntry, parse_api_servers, windows_since};
use serde_json::{Value, json};

use crate::api::Api;
use crate::support::{DUMP, Run, folder, maint, root};
use crate::tidy::{assert_none, files, read_text};

const ALL_RELEASES: &str = "tests/fixtures/released";
/// The release whose output and dump are recorded too.
const RELEASE: &str = "tests/fixtures/released/0.1.0";
/// The state that `maint demo --scenario smooth --serve` ends in.
const SERVED: &str = "smooth-done";

fn released(name: &str) -> Vec<PathBuf> {
    let found = files(ALL_RELEASES, name);
    assert!(!found.is_empty(), "{ALL_RELEASES} has no {name}");
    found
}

fn objects(path: &Path) -> Vec<Value> {
    read_text(path).lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

fn all_objects(name: &str) -> Vec<Value> {
    released(name).iter().flat_map(|path| objects(path)).collect()
}

/// Every field of `old` has the same value in `new`.
fn assert_preserved(old: &Value, new: &Value, path: &str) {
    match old.as_object() {
        Some(fields) => {
            fields.iter().for_each(|(key, value)| assert_preserved(value, &new[key], &format!("{path}.{key}")));
        }
        None => assert_eq!(old, new, "{path}"),
    }
}

#[test]
fn configurations_keep_their_values() {
    let as_json = |text: &str| json!(text.parse::<toml::Table>().unwrap());
    for text in released(".toml").iter().map(|path| read_text(path)) {
        assert_preserved(
            &as_json(&text),
            &as_json(&Settings::parse(&text, "maint.toml").unwrap().to_toml().unwrap()),
            "",
        );
    }
}

#[test]
fn records_are_written_back_without_loss() {
    for old in all_objects("maintenances.jsonl") {
        assert_preserved(&old, &json!(serde_json::from_value::<Maintenance>(old.clone()).unwrap()), "");
    }
    for old in all_objects("maintenancereports.jsonl") {
        assert_preserved(&old, &json!(serde_json::from_value::<MaintenanceReport>(old.clone()).unwrap()), "");
    }
}

fn data(config_map: &Value) -> BTreeMap<String, String> {
    serde_json::from_value(config_map["data"].clone()).expect("strings")
}

fn published(config_map: &Value) -> Published {
    Published::read(&data(config_map)).expect("a valid document").expect("settings")
}

#[test]
fn annotations_and_config_maps_are_written_back_without_loss() {
    for object in ["nodes.jsonl", "configmaps.jsonl", "maintenances.jsonl"].into_iter().flat_map(all_objects) {
        let annotations = object["metadata"]["annotations"].as_object().into_iter().flatten();
        let own = annotations.filter(|(key, _)| key.starts_with("maint.dev/"));
        for (key, text) in own.chain(object["data"].as_object().into_iter().flatten()) {
            let text = text.as_str().unwrap();
            let new = match key.as_str() {
                "maint.dev/asked" => json!(LastQuery::parse(text).unwrap()),
                "maint.dev/hold" => json!(Hold::parse(text).unwrap()),
                "maint.dev/owner" => json!(Owner::parse(text).unwrap()),
                "maint.dev/proven" => json!(VerifiedBoot::parse(text).unwrap()),
                "api-servers" => json!(parse_api_servers(text).unwrap()),
                "halt" => json!(Halt::parse(text).unwrap()),
                "last-green-matrix" => json!(HealthyMatrix::parse(text).unwrap()),
                "since" => json!(SinceEntry::parse_list(text).unwrap()),
                "latest-sweep" => json!(Grid::read(&data(&object)).expect("a sweep")),
                "receivers" => json!(serde_json::from_str::<Vec<ReceiverState>>(text).unwrap()),
                "shutdown" => json!(Shutdown::parse(text).unwrap()),
                "shutdown-pods" => json!(StoppedPods::parse(text).unwrap()),
                "hosts" => json!(HostRecords::parse(text).unwrap()),
                "working" => json!(WorkingRecord::parse(text).unwrap()),
                // These are only read, and later removed.
                ended if ended.starts_with("run.") => {
                    let run = MaintenanceSummary::item(&serde_json::from_str(text).unwrap());
                    assert!(matches!(run, Item::Valid(run) if run.is_finished()), "{text}");
                    continue;
                }
                "settings" => {
                    assert_eq!(published(&object).ignored, [""; 0]);
                    continue;
                }
                "windows" => {
                    assert!(windows_since(&data(&object), &published(&object).settings).is_some(), "{text}");
                    continue;
                }
                // A plain number.
                "term" => continue,
                other => panic!("{other} is not tested"),
            };
            assert_preserved(&serde_json::from_str(text).unwrap(), &new, key);
        }
    }
}

/// What `kubectl get --raw` prints for a path in the cluster of the shipped dump. `None` if the kind is not installed.
fn raw_list(path: &str) -> Option<Value> {
    let (api, resource) =
        path.trim_start_matches("/apis/").trim_start_matches("/api/").rsplit_once('/').expect("a path");
    let group = api.split_once('/').map_or("", |(group, _)| group);
    let source = SOURCES.iter().find(|source| (source.group, source.resource) == (group, resource));
    let (kind, built_in) = source.map_or(("CustomResourceDefinition", true), |source| (source.kind, source.built_in));
    let name = if built_in { resource.to_owned() } else { format!("{resource}.{group}") };
    let files = ["yaml", "json"].map(|ending| root().join(DUMP).join(format!("{name}.{ending}")));
    let items = match files.iter().find(|file| file.exists()) {
        Some(file) => serde_saphyr::from_str::<Value>(&read_text(file)).expect("YAML")["items"].take(),
        None if built_in => json!([]),
        None => return None,
    };
    Some(json!({"apiVersion": api, "kind": format!("{kind}List"), "metadata": {}, "items": items}))
}

#[test]
fn dump_of_the_released_command_gets_a_verdict_and_lists_what_it_lacks() {
    let paths = read_text(&root().join(RELEASE).join("dump-paths.txt"));
    let mut lists: Vec<Value> = paths.lines().filter_map(raw_list).collect();
    let check = |lists: &[Value], node: &str| {
        let (_folder, path) =
            folder(&[("dump.json", &lists.iter().map(|list| format!("{list}\n")).collect::<Vec<_>>().concat())]);
        maint(&["check", node, "--from", &format!("{path}/dump.json")])
    };
    for (node, code) in [("worker1", 3), ("worker2", 0)] {
        let run = check(&lists, node);
        assert!(run.code == code && !run.stdout.contains("not evaluated"), "{run}");
    }
    // These need the Namespaces and the BackingImages, which the command does not save.
    for list in &mut lists {
        if list["kind"] == "ValidatingWebhookConfigurationList" {
            list["items"] = json!([{"metadata": {"name": "mesh"}, "webhooks": [{"name": "mesh.example.com",
                "clientConfig": {"service": {"namespace": "mesh", "name": "injector"}},
                "namespaceSelector": {"matchLabels": {"inject": "yes"}},
                "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]}]}]);
        } else if list["kind"] == "VolumeList" {
            list["items"][0]["spec"]["backingImage"] = json!("os");
        }
    }
    let run = check(&lists, "worker2");
    let text = run.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(run.code, 0, "{run}");
    for skipped in ["namespaces", "longhorn-backing-images"] {
        assert!(text.contains(&format!("{skipped}: read is not queried")), "{skipped}: {run}");
    }
}

fn fields(value: &Value, path: String) -> BTreeSet<String> {
    let mut found: BTreeSet<String> = match value {
        Value::Object(members) => {
            members.iter().flat_map(|(key, value)| fields(value, format!("{path}.{key}"))).collect()
        }
        Value::Array(items) => items.iter().flat_map(|item| fields(item, format!("{path}[]"))).collect(),
        _ => BTreeSet::new(),
    };
    found.insert(path);
    found
}

fn assert_fields_are_printed(outputs: &Path, maint: impl Fn(&[&str]) -> Run) {
    let mut missing = Vec::new();
    for output in objects(outputs) {
        let command = output["command"].as_str().expect("a command");
        let run = maint(&command.split(' ').chain(["-o", "json"]).collect::<Vec<_>>());
        let printed = fields(&serde_json::from_str(&run.stdout).unwrap_or_else(|_| panic!("{run}")), String::new());
        let released = output["fields"].as_array().expect("fields").iter().filter_map(Value::as_str);
        missing.extend(released.filter(|field| !printed.contains(*field)).map(|field| format!("{command}: {field}")));
    }
    assert_none(&format!("fields of {} are no longer printed", outputs.display()), &missing);
}

#[test]
fn stored_records_are_printed_with_all_released_fields() {
    for outputs in released("output.jsonl").iter().filter(|path| !path.ends_with(format!("{SERVED}/output.jsonl"))) {
        let stored =
            ["maintenances.jsonl", "maintenancereports.jsonl"].map(|file| objects(&outputs.with_file_name(file)));
        let api = Api::new().with_objects(stored.concat());
        assert_fields_are_printed(outputs, |arguments| api.maint(arguments));
    }
}

/// Checks the released fields of every subcommand that reads a cluster, against the served demo.
pub fn assert_live_fields_are_printed(maint: impl Fn(&[&str]) -> Run) {
    assert_fields_are_printed(&root().join(RELEASE).join(SERVED).join("output.jsonl"), maint);
}

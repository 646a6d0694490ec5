//! Checks compatibility with the releases: their stored data loads without loss.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport};
use maint_core::api::{
    Document, Halt, Hold, HostRecords, LastQuery, Owner, Shutdown, StoppedPods, VerifiedBoot, WorkingRecord,
};
use maint_core::config::Settings;
use maint_core::facts::{Item, Kernels, MaintenanceSummary, SOURCES, Source as _};
use maint_core::state::receivers::ReceiverState;
use maint_core::state::{Grid, HealthyMatrix, Published, SinceEntry, parse_api_servers, windows_since};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::support::{DUMP, folder, maint, root};
use crate::tidy::{files, read_text};

const ALL_RELEASES: &str = "tests/fixtures/released";
/// The release whose dump is recorded too.
const RELEASE: &str = "tests/fixtures/released/0.1.0";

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
    match old {
        Value::Object(fields) => {
            fields.iter().for_each(|(key, value)| assert_preserved(value, &new[key], &format!("{path}.{key}")));
        }
        Value::Array(items) => {
            assert_eq!(new.as_array().map(Vec::len), Some(items.len()), "{path}");
            for (index, item) in items.iter().enumerate() {
                assert_preserved(item, &new[index], &format!("{path}[{index}]"));
            }
        }
        _ => assert_eq!(old, new, "{path}"),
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

/// Otherwise a step could find a change in each read of a record, and write it again.
#[test]
fn records_are_migrated_once() {
    fn assert_stable<K: DeserializeOwned + Serialize>(file: &str) {
        let reread = |record: &Value| json!(K::deserialize(record).unwrap());
        for migrated in all_objects(file).iter().map(reread) {
            assert_eq!(reread(&migrated), migrated);
        }
    }
    assert_stable::<Maintenance>("maintenances.jsonl");
    assert_stable::<MaintenanceReport>("maintenancereports.jsonl");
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
                "kernels" => json!(Kernels::parse(text).unwrap()),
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

//! The text of another program reaches a snapshot or a decision only from the fields that are known to be safe.
//!
//! Findings, records and messages are made from decoded objects alone, so what no decoder reads can be in none of them.

use std::collections::BTreeSet;

use maint_core::dump::snapshot::reduced;
use maint_core::facts::{SOURCES, fields_read};
use serde_json::{Value, json};

use crate::repository::files;

const MARKER: &str = "hunter2";
/// The names that the APIs give to free text.
const FREE_TEXT: [&str; 7] = ["message", "error", "errorMsg", "failureReason", "phaseReason", "description", "note"];
/// The types of conditions and the reasons whose messages are safe.
#[rustfmt::skip]
const SAFE: [&str; 16] = [
    "PodScheduled", "Scheduled", "SyncFailed", "FailedGetResourceMetric", "FailedGetScale", "ScalingDisabled", "ErrImagePull",
    "ImagePullBackOff", "ErrImageNeverPull", "CreateContainerConfigError", "Evicted", "NodeAffinity", "NodeShutdown",
    "Terminated", "DeadlineExceeded", "OutOfcpu",
];
/// What is tried in place of each reason.
const UNSAFE_REASONS: [&str; 5] =
    ["RunContainerError", "CreateContainerError", "PostStartHookError", "FailedCreate", "New"];

/// Puts the marker into every free-text field of every object, whether or not it had that field.
fn mark(value: &mut Value, reason: Option<&str>) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| mark(item, reason)),
        Value::Object(fields) => {
            fields.values_mut().for_each(|field| mark(field, reason));
            if let (Some(own), Some(reason)) = (fields.get_mut("reason"), reason) {
                *own = json!(reason);
            }

            let text = |key| fields.get(key).and_then(Value::as_str).unwrap_or_default();
            let is_safe = SAFE.contains(&text("type")) || SAFE.contains(&text("reason"));
            let is_record =
                fields.contains_key("reason") || fields.contains_key("status") || fields.contains_key("phase");
            for key in FREE_TEXT {
                if !is_safe && (is_record || fields.get(key).is_some_and(Value::is_string)) {
                    fields.insert(key.to_owned(), json!(format!("login {MARKER}")));
                }
            }
        }
        _ => {}
    }
}

/// Adds the objects that have a status. An item of a list may lack its kind.
fn collect(document: &Value, kind: &str, objects: &mut Vec<(String, Value)>) {
    let kind = document["kind"].as_str().unwrap_or(kind);
    match document["items"].as_array() {
        Some(items) => items.iter().for_each(|item| collect(item, kind.trim_end_matches("List"), objects)),
        None if document["status"].is_object() => objects.push((kind.to_owned(), document.clone())),
        None => {}
    }
}

fn fixtures() -> Vec<(String, Value)> {
    let mut objects = Vec::new();
    for path in files("tests/fixtures", "") {
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let documents: Vec<Value> = match path.extension().and_then(|extension| extension.to_str()) {
            Some("json") => serde_json::Deserializer::from_str(&text).into_iter().map_while(Result::ok).collect(),
            Some("yaml") => serde_saphyr::from_multiple(&text).unwrap_or_default(),
            _ => Vec::new(),
        };
        for document in &documents {
            collect(document, "", &mut objects);
        }
    }
    objects
}

/// An object of each kind, since the fixtures lack some.
fn stand_ins() -> Vec<(String, Value)> {
    let types = ["Ready", "Complete", "Failed", "Stalled", "Reconciling", "Available", "ContinuousArchiving"];
    let conditions = types.map(|kind| json!({"type": kind, "status": "False", "reason": "Failed"}));

    let mut objects = Vec::new();
    for spec in SOURCES {
        let object = json!({"apiVersion": spec.api_version(), "metadata": {"name": "a", "namespace": "a", "uid": "a"},
            "spec": {}, "status": {"phase": "Failed", "conditions": conditions}});
        objects.push((spec.kind.to_owned(), object));
    }
    objects
}

#[test]
fn a_marker_in_free_text_is_neither_decoded_nor_saved() {
    let waiting = json!([{"name": "app", "restartCount": 1, "state": {"waiting": {"reason": ""}},
        "lastState": {"terminated": {"exitCode": 1, "reason": "Error"}}}]);
    let mut kinds = BTreeSet::new();

    for (kind, mut object) in fixtures().into_iter().chain(stand_ins()) {
        let is_own = object["metadata"].to_string().contains("maint");
        let specs = SOURCES.iter().filter(|spec| spec.kind == kind && spec.group != "maint.dev" && !is_own);
        let group = object["apiVersion"].as_str().map(str::to_owned);
        let Some(spec) = specs.into_iter().find(|spec| group.as_ref().is_none_or(|own| *own == spec.api_version()))
        else {
            continue;
        };
        kinds.insert((spec.group, spec.kind));

        let failure = json!({"type": "ReplicaFailure", "status": "True", "reason": "FailedCreate"});
        match kind.as_str() {
            "Pod" => {
                (object["status"]["containerStatuses"], object["status"]["initContainerStatuses"]) =
                    (waiting.clone(), waiting.clone());
            }
            "ReplicaSet" => object["status"]["conditions"] = json!([failure]),
            _ => {}
        }
        for reason in UNSAFE_REASONS.map(Some).into_iter().chain([None]) {
            let mut marked = object.clone();
            mark(&mut marked["status"], reason);
            let saved = reduced(spec, &marked).to_string();
            assert!(!saved.contains(MARKER), "saved from a {kind}: {saved}");

            // The decoder of a ReplicaSet reads the message, and keeps its safe part.
            let read = fields_read(spec, &marked).to_string();
            assert!(kind == "ReplicaSet" || !read.contains(MARKER), "read from a {kind}: {read}");
        }
    }

    let foreign = SOURCES.iter().filter(|spec| spec.group != "maint.dev");
    assert_eq!(kinds, foreign.map(|spec| (spec.group, spec.kind)).collect());
}

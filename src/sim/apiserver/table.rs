//! Renders objects as the Table that `kubectl get` requests (`Accept: application/json;as=Table`). Without it, kubectl
//! shows only names and ages.

use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::kinds::Kind;
use super::object::{self, At as _};

/// Where a cell comes from.
enum Cell {
    /// A JSON pointer.
    Field(String),
    /// The time since the one at a JSON pointer.
    Since(String),
    Computed(fn(&Value) -> String),
}

struct Column {
    name: String,
    cell: Cell,
    /// Shown with `-o wide` only.
    wide: bool,
}

/// Renders objects of one kind as a Table with the given list `metadata`.
pub(super) fn render(kind: &Kind, objects: &[Arc<Value>], metadata: Value, now: Timestamp) -> Value {
    let columns = columns(kind);
    let mut heads = vec![json!({"name": "Name", "type": "string", "format": "name"})];
    heads.extend(
        columns.iter().map(|column| json!({"name": column.name, "type": "string", "priority": u8::from(column.wide)})),
    );
    let row = |found: &Arc<Value>| {
        let mut cells = vec![json!(object::name(found))];
        cells.extend(columns.iter().map(|column| match &column.cell {
            Cell::Field(pointer) => found.at(pointer).cloned().unwrap_or_else(|| json!("")),
            Cell::Since(pointer) => json!(object::time(found, pointer).map(|at| age(now.duration_since(at).as_secs()))),
            Cell::Computed(compute) => json!(compute(found)),
        }));
        json!({"cells": cells, "object": **found})
    };
    json!({"kind": "Table", "apiVersion": "meta.k8s.io/v1", "metadata": metadata, "columnDefinitions": heads,
        "rows": objects.iter().map(row).collect::<Vec<_>>()})
}

/// The table of one object.
pub(super) fn of_one(kind: &Kind, found: Arc<Value>, now: Timestamp) -> Value {
    let metadata = json!({"resourceVersion": object::revision(&found)});
    render(kind, &[found], metadata, now)
}

fn columns(kind: &Kind) -> Vec<Column> {
    let column = |name: &str, cell| Column { name: name.to_owned(), cell, wide: false };
    let field = |name, pointer: &str| column(name, Cell::Field(pointer.to_owned()));
    let age = column("Age", Cell::Since("/metadata/creationTimestamp".to_owned()));
    match (kind.group.as_str(), kind.resource.as_str()) {
        ("maint.dev", _) => printer_columns(kind),
        ("", "nodes") => {
            let (status, roles) =
                (column("Status", Cell::Computed(node_status)), column("Roles", Cell::Computed(roles)));
            vec![status, roles, age, field("Version", "/status/nodeInfo/kubeletVersion")]
        }
        ("", "pods") => {
            let (ready, status) =
                (column("Ready", Cell::Computed(ready)), column("Status", Cell::Computed(pod_status)));
            vec![ready, status, age, Column { wide: true, ..field("Node", "/spec/nodeName") }]
        }
        ("apps", "deployments" | "replicasets" | "statefulsets") => {
            vec![field("Desired", "/spec/replicas"), field("Ready", "/status/readyReplicas"), age]
        }
        ("policy", _) => vec![field("Allowed disruptions", "/status/disruptionsAllowed"), age],
        ("events.k8s.io", _) => {
            vec![age, field("Type", "/type"), field("Reason", "/reason"), field("Message", "/note")]
        }
        ("longhorn.io", "volumes") => {
            vec![field("State", "/status/state"), field("Robustness", "/status/robustness"), age]
        }
        _ => vec![age],
    }
}

/// The `additionalPrinterColumns` of one of maint's CRDs, which use only simple JSON paths.
fn printer_columns(kind: &Kind) -> Vec<Column> {
    let definitions = maint_core::api::crds().unwrap_or_default();
    let definition = definitions.iter().find(|definition| object::text(definition, "/spec/names/kind") == kind.kind);
    let columns =
        definition.and_then(|definition| definition.at("/spec/versions/0/additionalPrinterColumns")?.as_array());
    let column = |spec: &Value| {
        let pointer = object::text(spec, "/jsonPath").replace('.', "/");
        let cell = if spec["type"] == "date" { Cell::Since(pointer) } else { Cell::Field(pointer) };
        Column { name: object::text(spec, "/name").to_owned(), cell, wide: spec["priority"] == 1 }
    };
    columns.into_iter().flatten().map(column).collect()
}

fn node_status(node: &Value) -> String {
    let ready = if object::is_true(node, "Ready") { "Ready" } else { "NotReady" };
    if node["spec"]["unschedulable"] == true { format!("{ready},SchedulingDisabled") } else { ready.to_owned() }
}

fn roles(node: &Value) -> String {
    let labels = node.at("/metadata/labels").and_then(Value::as_object).into_iter().flatten();
    let roles: Vec<&str> = labels.filter_map(|(key, _)| key.strip_prefix("node-role.kubernetes.io/")).collect();
    if roles.is_empty() { "<none>".to_owned() } else { roles.join(",") }
}

fn ready(pod: &Value) -> String {
    let all = pod.at("/spec/containers").and_then(Value::as_array).map_or(0, Vec::len);
    format!("{}/{all}", if object::is_true(pod, "Ready") { all } else { 0 })
}

fn pod_status(pod: &Value) -> String {
    if object::is_deleting(pod) { "Terminating" } else { object::text(pod, "/status/phase") }.to_owned()
}

fn age(seconds: i64) -> String {
    match seconds {
        ..120 => format!("{}s", seconds.max(0)),
        120..10_800 => format!("{}m", seconds / 60),
        _ => format!("{}h", seconds / 3600),
    }
}

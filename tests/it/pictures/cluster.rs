//! A cluster as documents, and the steps by which a picture draws it.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use jiff::{SignedDuration, Timestamp};
use maint_core::facts::SOURCES;
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// When every picture is judged: 2026-11-30T01:00:00Z.
pub const NOW: Timestamp = Timestamp::constant(1_796_000_400, 0);

/// API group and kind.
pub type Kind = (&'static str, &'static str);

/// What an Alertmanager lists, kept like a kind of the API.
pub const ALERT: Kind = ("", "Alert");

/// One document, and where the API files it whatever it says itself.
#[derive(Clone)]
pub struct Object {
    pub kind: Kind,
    pub namespace: String,
    pub name: String,
    pub document: Value,
}

/// All that can be asked of a cluster.
#[derive(Clone, Default)]
pub struct Cluster {
    pub objects: Vec<Object>,
    /// maint's configuration.
    pub settings: Value,
    /// Dials that fail: patterns of API server and node, and the message of the server's 503.
    pub dials: Vec<(String, String, String)>,
    /// API servers, by their node, and `alertmanager`, that take no connection.
    pub silent: Vec<String>,
}

/// Steps with a name, and the defaults of what is put in for `<name>` in them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Part {
    #[serde(default)]
    with: Map<String, Value>,
    steps: Value,
}

static PARTS: LazyLock<BTreeMap<String, Part>> =
    LazyLock::new(|| super::read_folder::<BTreeMap<String, Part>>("parts").into_iter().flatten().collect());

impl Cluster {
    /// Takes steps in their order. One that names no part or object is a slip, and panics.
    pub fn draw(&mut self, steps: &[Value]) {
        for step in steps {
            match step {
                Value::String(part) => self.part(part, &json!({})),
                Value::Object(map) if map.len() == 1 => map.iter().for_each(|(key, value)| self.step(key, value)),
                _ => panic!("{step} is no step"),
            }
        }
    }

    fn step(&mut self, key: &str, value: &Value) {
        let text = || value.as_str().unwrap_or_else(|| panic!("{key} wants text")).to_owned();
        match (key.split(' ').collect::<Vec<_>>().as_slice(), value) {
            (["settings"], _) => merge(&mut self.settings, value),
            (["silent"], _) => self.silent.push(text()),
            (["dial", server, node], _) => self.dials.push(((*server).to_owned(), (*node).to_owned(), text())),
            (["new", kind, name], _) => self.create(kind_of(kind), name, value),
            ([kind, pattern], _) => self.change(kind_of(kind), pattern, value),
            ([part], Value::Array(each)) => each.iter().for_each(|arguments| self.part(part, arguments)),
            ([part], _) => self.part(part, value),
            _ => panic!("`{key}` is no step"),
        }
    }

    fn part(&mut self, name: &str, arguments: &Value) {
        let part = PARTS.get(name).unwrap_or_else(|| panic!("there is no part {name}"));
        let mut with = part.with.clone();
        for (key, value) in arguments.as_object().unwrap_or_else(|| panic!("{name} wants a map")) {
            assert!(with.insert(key.clone(), value.clone()).is_some(), "part {name} takes no {key}");
        }
        self.draw(put_in(&part.steps, &with).as_array().expect("a list of steps"));
    }

    fn create(&mut self, kind: Kind, full_name: &str, body: &Value) {
        let (namespace, name) = full_name.split_once('/').unwrap_or(("", full_name));
        assert!(!self.objects.iter().any(|one| one.kind == kind && one.name == name), "{full_name} is there twice");
        let mut document = match kind {
            ALERT => json!({"labels": {"alertname": name}}),
            _ => json!({"metadata": {"name": name, "uid": format!("uid-{name}")}}),
        };
        if !namespace.is_empty() {
            document["metadata"]["namespace"] = json!(namespace);
        }
        merge(&mut document, body);
        self.objects.push(Object { kind, namespace: namespace.to_owned(), name: name.to_owned(), document });
    }

    fn change(&mut self, kind: Kind, pattern: &str, patch: &Value) {
        let meant = |one: &Object| one.kind == kind && fits(pattern, &one.name);
        assert!(self.objects.iter().any(meant), "there is no {} {pattern}", kind.1);
        if patch == "gone" {
            return self.objects.retain(|one| !meant(one));
        }
        self.objects.iter_mut().filter(|one| meant(one)).for_each(|one| merge(&mut one.document, patch));
    }
}

/// `Pod`, or `Node.longhorn.io` where an earlier source has a kind of the same name.
pub fn kind_of(name: &str) -> Kind {
    let mut kinds = SOURCES.iter().map(|row| (row.group, row.kind)).chain([ALERT]);
    let found = kinds.find(|(group, kind)| name == *kind || name.split_once('.') == Some((kind, group)));
    found.unwrap_or_else(|| panic!("maint reads no {name}"))
}

/// Whether a name fits a pattern with at most one `*`.
pub fn fits(pattern: &str, name: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == name,
    }
}

/// Puts arguments in for `<name>`; one that stands alone keeps its type.
fn put_in(value: &Value, with: &Map<String, Value>) -> Value {
    let within = |text: &str| {
        with.iter().filter(|_| text.contains('<')).fold(text.to_owned(), |text, (name, value)| {
            text.replace(&format!("<{name}>"), &value.as_str().map_or_else(|| value.to_string(), str::to_owned))
        })
    };
    match value {
        Value::String(text) => {
            let alone = text.strip_prefix('<').and_then(|rest| with.get(rest.strip_suffix('>')?));
            alone.cloned().unwrap_or_else(|| json!(within(text)))
        }
        Value::Array(list) => list.iter().map(|one| put_in(one, with)).collect(),
        Value::Object(map) => map.iter().map(|(key, one)| (within(key), put_in(one, with))).collect(),
        other => other.clone(),
    }
}

/// A JSON merge patch (RFC 7386), and: a map changes the entries of a list by their `type` or index; `5m ago` is a time.
fn merge(old: &mut Value, patch: &Value) {
    let fresh = |patch: &Value| {
        let mut new = Value::Null;
        merge(&mut new, patch);
        new
    };
    match (old, patch) {
        (Value::Array(list), Value::Object(changes)) => {
            for (key, change) in changes {
                let at = key.parse().ok().or_else(|| list.iter().position(|entry| entry["type"] == **key));
                let at = at.unwrap_or_else(|| {
                    list.push(json!({"type": key}));
                    list.len() - 1
                });
                list.resize(list.len().max(at + 1), Value::Null);
                merge(&mut list[at], change);
            }
            list.retain(|entry| !entry.is_null());
        }
        (Value::Object(map), Value::Object(changes)) => {
            for (key, change) in changes {
                merge(map.entry(key).or_insert(Value::Null), change);
            }
            map.retain(|_, member| !member.is_null());
        }
        (old, Value::Object(_)) => {
            *old = json!({});
            merge(old, patch);
        }
        (old, Value::Array(list)) => *old = list.iter().map(fresh).collect(),
        (old, Value::String(text)) if text.ends_with(" ago") => {
            *old = json!(NOW + text.parse::<SignedDuration>().expect("hours, minutes or seconds"));
        }
        (old, _) => *old = patch.clone(),
    }
}

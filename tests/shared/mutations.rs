//! Generates single-path mutations of a JSON document. The tests of core and the fixtures include this file.

use serde_json::{Value, json};

/// Every variant of a document with one member or list entry deleted, set to null or given another type. JSON in a
/// string, such as an annotation, is mutated too. Each description has a dotted path, as in findings:
/// `spec.replicas nulled`.
pub(crate) fn mutations(document: &Value) -> Vec<(String, Value)> {
    let mut all = by_pointer(document);
    for pointer in pointers(document) {
        let text = document.pointer(&pointer).and_then(Value::as_str).filter(|text| text.starts_with('{'));
        let Some(inner) = text.and_then(|text| text.parse::<Value>().ok()) else { continue };
        for (description, inner) in by_pointer(&inner) {
            let mut mutated = document.clone();
            *mutated.pointer_mut(&pointer).expect("a value") = json!(inner.to_string());
            all.push((format!("{pointer}{description}"), mutated));
        }
    }
    all.into_iter().map(|(description, mutated)| (dotted(&description), mutated)).collect()
}

fn dotted(description: &str) -> String {
    description.trim_start_matches('/').replace('/', ".").replace("~1", "/")
}

/// The mutations of the document's own values, each described by its JSON pointer: `/spec/replicas nulled`.
fn by_pointer(document: &Value) -> Vec<(String, Value)> {
    let mut all = Vec::new();
    for pointer in pointers(document) {
        all.push((format!("{pointer} deleted"), without(document, &pointer)));
        let old = document.pointer(&pointer).expect("a value");
        for (description, new) in [("nulled", Value::Null), ("retyped", retyped(old))] {
            if new != *old {
                let mut changed = document.clone();
                *changed.pointer_mut(&pointer).expect("a value") = new;
                all.push((format!("{pointer} {description}"), changed));
            }
        }
    }
    all
}

/// The JSON pointers of all values in a document, children before their parents.
pub(crate) fn pointers(document: &Value) -> Vec<String> {
    let mut all = Vec::new();
    collect(document, "", &mut all);
    all
}

fn collect(value: &Value, at: &str, into: &mut Vec<String>) {
    let members: Vec<(String, &Value)> = match value {
        Value::Object(map) => {
            map.iter().map(|(key, value)| (key.replace('~', "~0").replace('/', "~1"), value)).collect()
        }
        Value::Array(list) => list.iter().enumerate().map(|(index, value)| (index.to_string(), value)).collect(),
        _ => Vec::new(),
    };
    for (key, member) in members {
        let pointer = format!("{at}/{key}");
        collect(member, &pointer, into);
        into.push(pointer);
    }
}

fn without(document: &Value, pointer: &str) -> Value {
    let mut changed = document.clone();
    let (parent, key) = pointer.rsplit_once('/').expect("a pointer");
    match changed.pointer_mut(parent).expect("a parent") {
        Value::Object(map) => drop(map.remove(&key.replace("~1", "/").replace("~0", "~"))),
        Value::Array(list) => drop(list.remove(key.parse().expect("an index"))),
        _ => unreachable!("only objects and arrays have members"),
    }
    changed
}

/// A value of the wrong type that a lenient parser is most likely to accept.
fn retyped(value: &Value) -> Value {
    match value {
        Value::String(_) | Value::Null => json!(7),
        Value::Number(_) => json!("seven"),
        Value::Bool(flag) => json!(flag.to_string()),
        Value::Array(_) => json!({}),
        Value::Object(_) => json!([]),
    }
}

//! Generates single-path mutations of a JSON document. This file depends only on `serde_json`, so that tests in other
//! packages can include it.

use serde_json::{Value, json};

/// Every variant of a document with one member or list entry deleted, set to null or given another type. Each
/// description has the JSON pointer and the mutation, such as `/spec/replicas nulled`.
pub(crate) fn mutations(document: &Value) -> Vec<(String, Value)> {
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

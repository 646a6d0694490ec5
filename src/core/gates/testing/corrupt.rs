//! Corrupts each document of each blocking row, one path at a time, to check that a missing or mistyped field never
//! unblocks a gate.

use std::any::Any;
use std::collections::{BTreeSet, HashMap};

use serde_json::{Value, json};

use super::exceptions::{OPTIONAL, reporter};
use super::table::{Example, Table, of_all_gates};
use super::{Case, paths};
use crate::api::{GateId, SourceId, Status, source_table};
use crate::facts::{Alert, Facts, Item, Listed, Observation, Source};
use crate::gates::GateSpec;
use crate::testing::size;

/// [`paths::mutations`] with dotted paths, as in findings: `spec.replicas nulled`. JSON in a string, such as an
/// annotation, is mutated too.
pub(crate) fn mutations(document: &Value) -> Vec<(String, Value)> {
    let mut all = paths::mutations(document);
    for pointer in paths::pointers(document) {
        let text = document.pointer(&pointer).and_then(Value::as_str).filter(|text| text.starts_with('{'));
        let Some(inner) = text.and_then(|text| text.parse::<Value>().ok()) else { continue };
        for (description, inner) in paths::mutations(&inner) {
            let mut mutated = document.clone();
            *mutated.pointer_mut(&pointer).expect("a value") = json!(inner.to_string());
            all.push((format!("{pointer}{description}"), mutated));
        }
    }
    let dotted = |description: &str| description.trim_start_matches('/').replace('/', ".").replace("~1", "/");
    all.into_iter().map(|(description, mutated)| (dotted(&description), mutated)).collect()
}

/// Each item to which a mutation of one document decodes, with the descriptions of those mutations.
type Variants<T> = Vec<(Item<T>, Vec<String>)>;

/// The [`Variants`] by source and document. Most rows share most of their documents.
type Cache = HashMap<(SourceId, Value), Box<dyn Any>>;

/// A gate sees only decoded items, so one evaluation covers all mutations that decode alike.
fn variants<T: PartialEq>(document: &Value, decode: fn(&Value) -> Item<T>) -> Variants<T> {
    let (original, mut variants) = (decode(document), Variants::new());
    for (description, mutated) in mutations(document) {
        let mut item = decode(&mutated);
        if let Item::Malformed(malformed) = &mut item {
            // Gates only quote these.
            malformed.path.clear();
            malformed.problem.clear();
        }
        match variants.iter_mut().find(|(other, _)| *other == item) {
            Some((_, descriptions)) => descriptions.push(description),
            None if item == original => {}
            None => variants.push((item, vec![description])),
        }
    }
    variants
}

/// The mutations of one source's documents that unblock the gate, each with the index of its document.
fn survivors_of<T: Clone + PartialEq + 'static>(
    gate: &GateSpec,
    example: &mut Example,
    source: SourceId,
    cache: &mut Cache,
    list: fn(&mut Facts) -> &mut Listed<T>,
    decode: fn(&Value) -> Item<T>,
) -> Vec<(usize, String)> {
    let Example { row, world, case, .. } = example;
    let documents = world.of(source);
    let Some(originals) = list(&mut case.facts).known().cloned() else { return Vec::new() };
    let is_from_world = documents.iter().map(decode).eq(originals.iter().cloned());
    assert!(is_from_world, "{}: {}: change the objects of {source} in the World, not in the Case", gate.id, row.0);
    let put = |case: &mut Case, index: usize, item: &Item<T>| {
        let Observation::Known { value, .. } = list(&mut case.facts) else { unreachable!("the list is known") };
        value[index] = item.clone();
    };
    let (mut survivors, reporter) = (Vec::new(), reporter(gate.id, source, case));
    for (index, document) in documents.iter().enumerate() {
        let cached = cache.entry((source, document.clone())).or_insert_with(|| Box::new(variants(document, decode)));
        for (item, descriptions) in cached.downcast_ref::<Variants<T>>().expect("one type for each source") {
            put(case, index, item);
            if !case.evaluate(gate).blocks() && !reporter.is_some_and(|other| case.evaluate(other).blocks()) {
                survivors.extend(descriptions.iter().map(|description| (index, description.clone())));
            }
        }
        put(case, index, &originals[index]);
    }
    survivors
}

macro_rules! declare_survivors {
    ($($(#[$doc:meta])* $id:ident = $name:literal, $field:ident: $type:ty, $($column:ident),*;)*) => {
        fn survivors(gate: &GateSpec, example: &mut Example, source: SourceId, cache: &mut Cache) -> Vec<(usize, String)> {
            match source {
                $(SourceId::$id => survivors_of(gate, example, source, cache, |facts| &mut facts.$field, Source::item),)*
                SourceId::Alerts => survivors_of(gate, example, source, cache, |facts| &mut facts.alerts, Alert::item),
                _ => Vec::new(),
            }
        }
    };
}
source_table!(declare_survivors);

/// The document without its null and empty members.
fn pruned(document: &Value) -> Value {
    let Value::Object(members) = document else { return document.clone() };
    let members = members.iter().map(|(key, value)| (key.clone(), pruned(value)));
    members.filter(|(_, value)| ![Value::Null, json!({}), json!([])].contains(value)).collect()
}

/// The mutations that only remove what the row added to a document, such as a taint or `spec.unschedulable`.
fn reversals(example: &Example, source: SourceId, document: &Value) -> Vec<String> {
    let mut originals = example.original.0.get(&source).into_iter().flatten();
    let original = originals.find(|original| original["metadata"]["name"] == document["metadata"]["name"]).map(pruned);
    let reversing = mutations(document).into_iter().filter(|(_, mutated)| original == Some(pruned(mutated)));
    let mut reversals: Vec<String> = reversing.map(|(description, _)| description).collect();
    for map in ["metadata.labels", "metadata.annotations"] {
        if reversals.iter().any(|description| description.starts_with(map)) {
            reversals.extend([format!("{map} deleted"), format!("{map} nulled")]);
        }
    }
    reversals
}

/// The position in [`OPTIONAL`] and the pattern that allow a mutation.
fn exception(gate: GateId, source: SourceId, row: &str, mutation: &str) -> Option<(usize, &'static str)> {
    let (path, kind) = mutation.rsplit_once(' ')?;
    patterns().find(|(index, pattern)| {
        let (of_gate, of_source, rows, _) = OPTIONAL[*index];
        let (pattern, is_allowed) =
            pattern.split_once(' ').map_or((*pattern, kind != "retyped"), |(pattern, only)| (pattern, kind == only));
        let is_match = pattern.strip_suffix('*').map_or(pattern == path, |prefix| path.starts_with(prefix));
        (of_gate, of_source) == (gate, source) && (rows.is_empty() || rows.contains(&row)) && is_match && is_allowed
    })
}

fn patterns() -> impl Iterator<Item = (usize, &'static str)> {
    OPTIONAL.iter().enumerate().flat_map(|(index, entry)| entry.3.iter().map(move |pattern| (index, *pattern)))
}

#[test]
fn corrupt_fields_never_unblock() {
    let (mut cache, mut failures) = (Cache::new(), Vec::new());
    let rows = OPTIONAL.iter().enumerate().flat_map(|(index, entry)| entry.2.iter().map(move |row| (index, *row)));
    let mut unused: BTreeSet<_> = patterns().chain(rows).collect();
    for (gate, tables) in of_all_gates() {
        let blocking = tables.iter().flat_map(Table::examples).filter(|example| example.row.3 == Status::Block);
        for mut example in size::thin(blocking, 16, 0) {
            let (row, before) = (example.row.0, example.case.evaluate(gate));
            for source in gate.reads.iter().copied() {
                let survivors = survivors(gate, &mut example, source, &mut cache);
                for of_document in survivors.chunk_by(|left, right| left.0 == right.0) {
                    let document = &example.world.0[&source][of_document[0].0];
                    let (name, reversals) = (&document["metadata"]["name"], reversals(&example, source, document));
                    for (_, mutation) in of_document.iter().filter(|(_, mutation)| !reversals.contains(mutation)) {
                        let Some((index, pattern)) = exception(gate.id, source, row, mutation) else {
                            failures.push(format!("{}: {row}: passes with {source} {name}: {mutation}", gate.id));
                            continue;
                        };
                        unused.remove(&(index, row));
                        if pattern.contains(' ') || mutation.ends_with(" nulled") {
                            unused.remove(&(index, pattern));
                        }
                    }
                }
            }
            // A document that was not restored would have blocked all later mutations.
            assert_eq!(example.case.evaluate(gate), before, "{}: {row}", gate.id);
        }
    }
    // Only all rows together need every exception.
    unused.retain(|_| !size::is_small());
    failures.extend(
        unused
            .iter()
            .map(|(index, part)| format!("{}: the exception `{part}` allows more than is needed", OPTIONAL[*index].0)),
    );
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn every_path_is_deleted_nulled_and_retyped() {
    let described = |document| mutations(&document).into_iter().map(|(text, _)| text).collect::<Vec<_>>().join(", ");
    assert_eq!(
        described(json!({"a": [{"b/c": true}], "d": null})),
        "a.0.b/c deleted, a.0.b/c nulled, a.0.b/c retyped, a.0 deleted, a.0 nulled, a.0 retyped, a deleted, a nulled, \
         a retyped, d deleted, d retyped"
    );
    assert!(described(json!({"a": r#"{"b":1}"#})).ends_with("a retyped, a.b deleted, a.b nulled, a.b retyped"));
}

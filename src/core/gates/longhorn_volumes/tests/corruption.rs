//! Checks that a corrupt document never unblocks the gate. Each path of each document is deleted, nulled and retyped in
//! turn.

use super::*;
use crate::facts::{Facts, Item, Listed, Observation, Source};
use crate::gates::testing::mutation::mutations;

/// Mutations that may unblock the gate: the row name, the suffixes of the mutation descriptions, and the justification.
const ALLOWED: &[(&str, &[&str], &str)] = &[
    (
        "isRebuilding alone",
        &["/rebuildStatus deleted", "/rebuildStatus nulled", "worker3:10000 deleted"],
        "the map is nullable and no entry means no rebuild; a real engine also reports mode WO",
    ),
    (
        "Standby: restoring right now",
        &["/restoreStatus deleted", "/restoreStatus nulled", "worker1:10000 deleted"],
        "the map is nullable and no entry means no restore",
    ),
    (
        "switching over",
        &["/switchoverState deleted", "/switchoverState nulled"],
        "Longhorn before 1.12 does not have the field",
    ),
    (
        "the other replica is on a cordoned node",
        &["/spec/unschedulable deleted", "/spec/unschedulable nulled"],
        "the API omits false",
    ),
    (
        "the other replica of a detached volume is on a cordoned node",
        &["/spec/unschedulable deleted", "/spec/unschedulable nulled"],
        "the API omits false",
    ),
];

fn allowed(row: &str, description: &str) -> bool {
    ALLOWED
        .iter()
        .any(|(name, suffixes, _)| *name == row && suffixes.iter().any(|suffix| description.ends_with(suffix)))
}

type Documents = fn(&World) -> &[Value];
type Replace = fn(&mut Facts, usize, &Value);

fn replace_item<S: Source>(listed: &mut Listed<S>, index: usize, document: &Value) {
    let Observation::Known { value, .. } = listed else { panic!("known") };
    value[index] = S::item(document);
}

/// For each kind: its name, its documents, and a function that replaces one of them in the facts.
const KINDS: [(&str, Documents, Replace); 5] = [
    ("volume", |w| &w.docs.volumes, |f, index, document| replace_item(&mut f.longhorn_volumes, index, document)),
    ("replica", |w| &w.docs.replicas, |f, index, document| replace_item(&mut f.longhorn_replicas, index, document)),
    ("engine", |w| &w.docs.engines, |f, index, document| replace_item(&mut f.longhorn_engines, index, document)),
    ("setting", |w| &w.docs.settings, |f, index, document| replace_item(&mut f.longhorn_settings, index, document)),
    ("node", |w| &w.nodes, |f, index, document| replace_item(&mut f.nodes, index, document)),
];

/// Whether a document belongs to this volume. Nodes and settings apply to all volumes.
fn applies_to_volume(kind: &str, document: &Value, volume: &str) -> bool {
    match kind {
        "volume" => document["metadata"]["name"] == volume,
        "replica" | "engine" => document["spec"]["volumeName"] == volume,
        _ => true,
    }
}

#[test]
fn corrupt_fields_never_unblock() {
    let mut unblocked = Vec::new();
    let mut attempts = 0;
    for (name, mutate, ..) in rows::all().into_iter().filter(|row| row.2 == Status::Block) {
        let world = World::mutated(mutate);
        let mut case = World::mutated(mutate).case();
        let finding = case.evaluate(&GATE);
        let volume = finding.evidence[0].object.rsplit('/').next().expect("a name").to_owned();
        for (kind, documents, put) in KINDS {
            let relevant =
                documents(&world).iter().enumerate().filter(|(_, one)| applies_to_volume(kind, one, &volume));
            for (index, document) in relevant {
                for (description, changed) in mutations(document) {
                    put(&mut case.facts, index, &changed);
                    attempts += 1;
                    if !case.evaluate(&GATE).blocks() && !allowed(name, &description) {
                        unblocked.push(format!("{name}: {kind} {index} {description}"));
                    }
                }
                put(&mut case.facts, index, document);
            }
        }
    }
    assert!(attempts > 10_000, "only {attempts} mutations were tried");
    assert!(
        unblocked.is_empty(),
        "{} of {attempts} mutations unblock the gate:\n{}",
        unblocked.len(),
        unblocked.join("\n")
    );
}

/// A restored item must decode. Otherwise every row would pass only because an item is malformed.
#[test]
fn restored_items_decode() {
    let world = World::new();
    let mut case = World::new().case();
    for (_, documents, put) in KINDS {
        for (index, document) in documents(&world).iter().enumerate() {
            put(&mut case.facts, index, document);
        }
    }
    assert!(
        case.facts.longhorn_volumes.known().is_some_and(|all| all.iter().all(|item| matches!(item, Item::Good(_))))
    );
    assert_eq!(case.evaluate(&GATE).message, PASS_MESSAGE);
}

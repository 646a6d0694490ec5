//! No gap in a blocking cluster makes it fine: each path of each document is deleted, nulled and retyped in turn.

use super::*;
use crate::facts::{Facts, Item, Listed, Observation, Source};
use crate::gates::testing::mutation::mutations;

/// What may go without a stop: the row, how what was done ends, and why that is right.
const ALLOWED: &[(&str, &[&str], &str)] = &[
    (
        "isRebuilding alone",
        &["/rebuildStatus deleted", "/rebuildStatus nulled", "worker3:10000 deleted"],
        "the map is nullable, and without the entry nothing is being rebuilt; in real life mode WO tells too",
    ),
    (
        "Standby: restoring right now",
        &["/restoreStatus deleted", "/restoreStatus nulled", "worker1:10000 deleted"],
        "the map is nullable, and without the entry nothing is being restored",
    ),
    (
        "switching over",
        &["/switchoverState deleted", "/switchoverState nulled"],
        "Longhorn before 1.12 does not know the field",
    ),
    (
        "B26: the other copy is on a cordoned node",
        &["/spec/unschedulable deleted", "/spec/unschedulable nulled"],
        "the API leaves false out",
    ),
    (
        "the other copy of a detached volume is on a cordoned node",
        &["/spec/unschedulable deleted", "/spec/unschedulable nulled"],
        "the API leaves false out",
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

/// The kinds, their documents, and how one of them is put into the facts.
const KINDS: [(&str, Documents, Replace); 5] = [
    ("volume", |w| &w.docs.volumes, |f, index, document| replace_item(&mut f.longhorn_volumes, index, document)),
    ("replica", |w| &w.docs.replicas, |f, index, document| replace_item(&mut f.longhorn_replicas, index, document)),
    ("engine", |w| &w.docs.engines, |f, index, document| replace_item(&mut f.longhorn_engines, index, document)),
    ("setting", |w| &w.docs.settings, |f, index, document| replace_item(&mut f.longhorn_settings, index, document)),
    ("node", |w| &w.nodes, |f, index, document| replace_item(&mut f.nodes, index, document)),
];

/// Whether a document is of this volume; nodes and settings are of all.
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
    assert!(attempts > 10_000, "only {attempts} gaps were tried");
    assert!(unblocked.is_empty(), "{} of {attempts} gaps make it fine:\n{}", unblocked.len(), unblocked.join("\n"));
}

/// A good item that was put back must be good: a slip here would let every row pass as malformed.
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

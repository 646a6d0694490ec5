//! No document makes a decoder or a gate panic, in the place of whichever object of whichever picture.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use maint_core::facts::SOURCES;
use maint_core::gates::GATES;
use maint_engine::runtime::Rng;
use serde_json::{Value, json};

use super::cluster::Kind;
use super::paths::pointers;
use super::{CASES, HEALTHY, none};

/// Texts at the edges of what is parsed, cut or counted with.
const TEXTS: &[&str] = &[
    "",
    " ",
    "/",
    "{",
    "{}",
    "null",
    "-1",
    "100%",
    "1e999",
    "9999999999999Ei",
    "9223372036854775807",
    "-9223372036854775808",
    "--period=9999999999999h",
    "$(",
    "\0\n\u{1b}[2J",
    "pvc-aäääääääääääääääääa",
    "🦀",
];
const TIMES: &[&str] =
    &["0001-01-01T00:00:00Z", "9999-12-30T22:00:00Z", "-009999-01-02T01:59:59Z", "2026-11-30T01:00:00Z"];
const NUMBERS: &[i64] = &[i64::MIN, -1, 0, 1, 2, 3, 1 << 31, i64::MAX];

/// Draws JSON from the keys and values of all pictures, without which next to nothing would get past `metadata`.
struct Drawer {
    rng: Rng,
    keys: Vec<String>,
    by_key: BTreeMap<String, Vec<&'static Value>>,
}

fn key_of(pointer: &str) -> String {
    pointer.rsplit('/').next().unwrap_or_default().replace("~1", "/")
}

impl Drawer {
    fn new(seed: u64) -> Self {
        let mut by_key: BTreeMap<String, Vec<&Value>> = BTreeMap::new();
        let objects = CASES.iter().chain(HEALTHY.iter()).flat_map(|picture| &picture.cluster.objects);
        let distinct: BTreeMap<_, _> = objects.map(|one| (one.document.to_string(), &one.document)).collect();
        for document in distinct.into_values() {
            for pointer in pointers(document) {
                by_key.entry(key_of(&pointer)).or_default().extend(document.pointer(&pointer));
            }
        }
        Self { rng: Rng::seeded(seed), keys: by_key.keys().cloned().collect(), by_key }
    }

    fn one_of<'a, T>(&self, all: &'a [T]) -> &'a T {
        &all[usize::try_from(self.rng.below(all.len() as u64)).expect("an index")]
    }

    fn value(&self, key: &str, depth: u8) -> Value {
        match (self.rng.below(12), self.by_key.get(key)) {
            (0, _) => Value::Null,
            (1, _) => json!(self.rng.below(2) == 0),
            (2, _) => json!(self.one_of(NUMBERS)),
            (3, _) => json!(f64::from_bits(self.rng.next())),
            (4, _) if depth > 0 => (0..self.rng.below(4)).map(|_| self.value("0", depth - 1)).collect(),
            (5, _) if depth > 0 => self.object(&[], depth - 1),
            (7.., Some(seen)) => (*self.one_of(seen)).clone(),
            _ => json!(self.one_of(TEXTS)),
        }
    }

    fn object(&self, likely: &[&str], depth: u8) -> Value {
        let any = (0..self.rng.below(5)).map(|_| self.one_of(&self.keys).as_str());
        let keys = likely.iter().copied().filter(|_| self.rng.below(8) > 0).chain(any);
        keys.map(|key| (key, self.value(key, depth))).collect()
    }

    /// The document with a few values changed, most of them within their type.
    fn bent(&self, document: &Value) -> Value {
        let (pointers, mut bent) = (pointers(document), document.clone());
        for _ in 0..=self.rng.below(3) {
            let pointer = self.one_of(&pointers);
            let Some(value) = bent.pointer_mut(pointer) else { continue };
            *value = match &*value {
                Value::Number(_) => json!(self.one_of(NUMBERS)),
                Value::Bool(flag) => json!(!flag),
                Value::String(text) if text.ends_with('Z') => json!(self.one_of(TIMES)),
                Value::String(_) if self.rng.below(2) == 0 => json!(self.one_of(TEXTS)),
                _ => self.value(&key_of(pointer), 2),
            };
        }
        bent
    }
}

/// Puts drawn documents in the place of objects, every kind as often, and asks the gates that read them. Returns how
/// many were understood.
fn fuzz(inputs: usize, draw: impl Fn(&Drawer, &Value) -> Value) -> usize {
    let seed = std::env::var("MAINT_FUZZ_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    let drawer = Drawer::new(seed);
    let pictures = CASES.iter().chain(HEALTHY.iter());
    let mut all: Vec<_> = pictures.map(|picture| (picture, picture.about(picture.target(), picture.moment))).collect();
    let mut places: BTreeMap<Kind, Vec<_>> = BTreeMap::new();
    for (index, (picture, asking)) in all.iter().enumerate() {
        for (at, object) in picture.cluster.objects.iter().enumerate() {
            let sources = asking.observed.sources_of(at);
            let asked = GATES.iter().filter(|gate| gate.moments.contains(&picture.moment));
            let gates: Vec<_> = asked.filter(|gate| gate.reads.iter().any(|read| sources.contains(read))).collect();
            if !sources.is_empty() {
                places.entry(object.kind).or_default().push((index, at, gates));
            }
        }
    }
    let (mut understood, mut wrong) = (0, BTreeMap::new());
    for places in places.values().cycle().take(inputs) {
        let (index, at, gates) = drawer.one_of(places);
        let (picture, asking) = &mut all[*index];
        let object = &picture.cluster.objects[*at];
        let document = draw(&drawer, &object.document);
        let ask = || {
            understood += usize::from(asking.observed.replace(*at, &document));
            for gate in gates {
                assert!(!(gate.check)(&asking.input()).message.is_empty(), "{} says nothing", gate.id);
            }
        };
        if catch_unwind(AssertUnwindSafe(ask)).is_err() {
            wrong.insert(object.kind, format!("{}: {} {} as {document}", picture.name, object.kind.1, object.name));
        }
        asking.observed.replace(*at, &object.document);
    }
    none(&wrong.into_values().collect::<Vec<_>>());
    understood
}

#[test]
fn arbitrary_objects_make_nothing_panic() {
    let inputs = crate::support::sample_or_full(3_000, 100_000);
    let understood = fuzz(inputs, |drawer, _| drawer.object(&["metadata", "spec", "status"], 3));
    assert!(understood > inputs / 100, "only {understood} got past the decoders");
    println!("figure fuzz.inputs {inputs} objects");
    println!("figure fuzz.inputs.understood {understood} objects");
}

#[test]
fn right_objects_with_extreme_values_make_nothing_panic() {
    let inputs = crate::support::sample_or_full(3_000, 50_000);
    let understood = fuzz(inputs, Drawer::bent);
    assert!(understood > inputs / 4, "only {understood} got past the decoders");
    println!("figure fuzz.bent {inputs} objects");
    println!("figure fuzz.bent.understood {understood} objects");
}

#[test]
fn every_kind_that_is_read_is_in_a_picture() {
    let objects = CASES.iter().chain(HEALTHY.iter()).flat_map(|picture| &picture.cluster.objects);
    let drawn: BTreeSet<Kind> = objects.map(|object| object.kind).collect();
    let missing = SOURCES.iter().filter(|row| !drawn.contains(&(row.group, row.kind)));
    none(&missing.map(|row| format!("no picture has a {} of `{}`", row.kind, row.group)).collect::<Vec<_>>());
}

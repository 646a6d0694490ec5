//! All gates together on the pictures of `tests/fixtures/pictures`: what went wrong for others, and what is healthy.

mod cluster;
mod fuzz;
mod mutations;
mod observe;
#[path = "../../src/core/gates/testing/mutation/paths.rs"]
mod paths;
mod picture;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::LazyLock;

use maint_core::api::{Moment, Status};
use maint_core::gates::GATES;
use serde::de::DeserializeOwned;

use self::picture::{Picture, Written, told};
use crate::support::root;

const FOLDER: &str = "tests/fixtures/pictures";

static CASES: LazyLock<Vec<Picture>> = LazyLock::new(|| pictures("cases"));
static HEALTHY: LazyLock<Vec<Picture>> = LazyLock::new(|| pictures("healthy"));

fn read<T: DeserializeOwned>(path: &Path) -> T {
    let text = std::fs::read_to_string(path).expect("a readable file");
    serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn read_folder<T: DeserializeOwned>(name: &str) -> Vec<T> {
    let entries = std::fs::read_dir(root().join(FOLDER).join(name)).expect("a folder");
    let paths: BTreeSet<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.iter().map(|path| read(path)).collect()
}

fn pictures(folder: &str) -> Vec<Picture> {
    read_folder::<Vec<Written>>(folder).into_iter().flatten().map(Picture::from).collect()
}

fn none(wrong: &[String]) {
    assert!(wrong.is_empty(), "{} are wrong:\n{}", wrong.len(), wrong.join("\n"));
}

#[test]
fn every_case_comes_to_its_conclusion() {
    let mut wrong = Vec::new();
    for picture in CASES.iter() {
        assert!(!picture.expect.is_empty(), "{} has no conclusion", picture.name);
        let findings = picture.about(picture.target(), picture.moment).findings();
        wrong.extend(picture.differences(&findings).iter().map(|what| format!("{}: {what}", picture.name)));
    }
    none(&wrong);
    println!("figure gates.cases {} pictures", CASES.len() + HEALTHY.len());
}

#[test]
fn no_healthy_picture_raises_an_alarm() {
    let (mut wrong, mut passed) = (Vec::new(), BTreeSet::new());
    for picture in HEALTHY.iter() {
        assert!(picture.stoppers().is_empty(), "{} is not healthy", picture.name);
        let at_rest = picture.moment == Moment::Start;
        let nodes = picture.cluster.objects.iter().filter(|one| one.kind == ("", "Node")).map(|one| one.name.as_str());
        let targets = if at_rest && picture.only.is_none() { nodes.collect() } else { vec![picture.target()] };
        for target in targets {
            let findings = picture.about(target, picture.moment).findings();
            passed.extend(findings.iter().filter(|one| one.status == Status::Pass).map(|one| one.gate));
            let mut found = picture.differences(&findings);
            // What a run may begin in, it must be able to end in.
            if at_rest && found.is_empty() {
                let after = picture.about(target, Moment::Settle).findings();
                found.extend(after.iter().filter(|one| one.stops()).map(|one| format!("at settle {}", told(one))));
            }
            wrong.extend(found.iter().map(|what| format!("{} ({target}): {what}", picture.name)));
        }
    }
    let idle = GATES.iter().filter(|gate| !passed.contains(&gate.id));
    wrong.extend(idle.map(|gate| format!("no healthy picture has anything for {} to judge", gate.id)));
    none(&wrong);
    let quiet = HEALTHY.iter().filter(|picture| picture.expect.values().all(|text| !text.starts_with("warn"))).count();
    assert!(quiet >= 60, "only {quiet} healthy pictures are without a warning");
    println!("figure gates.healthy {} pictures", HEALTHY.len());
    println!("figure gates.healthy.without_warning {quiet} pictures");
}

#[test]
fn healthy_pictures_differ_in_what_gates_see() {
    let (mut seen, mut wrong) = (BTreeMap::new(), Vec::new());
    for picture in HEALTHY.iter() {
        let facts = picture.about(picture.target(), Moment::Start).observed.facts;
        if let Some(other) = seen.insert(format!("{facts:?}"), &picture.name) {
            wrong.push(format!("`{}` has the facts of `{other}`", picture.name));
        }
    }
    none(&wrong);
}

//! Evaluates the gates on cluster fixtures: all gates on known incidents and healthy clusters, and each gate on its own
//! cases.

mod agreement;
mod cluster;
mod entry;
mod expectation;
#[path = "../shared/finding.rs"]
mod finding;
mod fixture;
mod fuzz;
mod gaps;
mod gates;
pub mod init;
mod mutations;
mod observe;
mod patch;
#[path = "../shared/mutations.rs"]
mod paths;
mod probe;
mod run;
mod snapshot;
mod sources;
mod unreadable;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::LazyLock;

use maint_core::api::{Moment, Status};
use maint_core::gates::{GATES, regressions};
use serde::de::DeserializeOwned;

use self::entry::Entry;
use self::expectation::format_finding;
use self::fixture::Fixture;
use crate::repository::files;

const FOLDER: &str = "tests/fixtures/clusters";

static CASES: LazyLock<Vec<Fixture>> = LazyLock::new(|| load_fixtures("cases"));
static HEALTHY: LazyLock<Vec<Fixture>> = LazyLock::new(|| load_fixtures("healthy"));

fn read<T: DeserializeOwned>(path: &Path) -> T {
    let text = std::fs::read_to_string(path).expect("a readable file");
    serde_saphyr::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn read_folder<T: DeserializeOwned>(name: &str) -> Vec<T> {
    let paths = files(&format!("{FOLDER}/{name}"), "");
    assert!(!paths.is_empty(), "{FOLDER}/{name} has no files");
    paths.iter().map(|path| read(path)).collect()
}

fn load_fixtures(folder: &str) -> Vec<Fixture> {
    read_folder::<Vec<Entry>>(folder).into_iter().flatten().flat_map(Entry::fixtures).collect()
}

fn assert_no_failures(failures: &[String]) {
    assert!(failures.is_empty(), "{} failed:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn every_case_has_its_expected_findings() {
    let mut failures = Vec::new();
    for fixture in CASES.iter() {
        assert!(!fixture.expect.is_empty(), "{} has no expectations", fixture.name);
        let findings = fixture.evaluation(fixture.target(), fixture.moment).findings();
        failures.extend(fixture.differences(&findings).iter().map(|what| format!("{}: {what}", fixture.name)));
    }
    assert_no_failures(&failures);
    println!("figure gates.cases {} fixtures", CASES.len() + HEALTHY.len());
}

#[test]
fn healthy_fixtures_pass() {
    let (mut failures, mut passed) = (Vec::new(), BTreeSet::new());
    for fixture in HEALTHY.iter() {
        assert!(fixture.blocking_gates().is_empty(), "{} is not healthy", fixture.name);
        let at_rest = fixture.moment == Moment::Start;
        let nodes = fixture
            .cluster
            .objects
            .iter()
            .filter(|object| object.kind == ("", "Node"))
            .map(|object| object.name.as_str());
        let targets = if at_rest && fixture.only.is_none() { nodes.collect() } else { vec![fixture.target()] };
        for target in targets {
            let findings = fixture.evaluation(target, fixture.moment).findings();
            passed.extend(findings.iter().filter(|finding| finding.status == Status::Pass).map(|finding| finding.gate));
            let mut found = fixture.differences(&findings);
            // A cluster in which a run can start must also let it finish, and without a change nothing is new.
            if at_rest && found.is_empty() {
                let after = fixture.evaluation(target, Moment::Settle).findings();
                found.extend(
                    after
                        .iter()
                        .filter(|finding| finding.blocks())
                        .map(|finding| format!("at settle {}", format_finding(finding))),
                );
                let baseline: Vec<_> = findings.into_iter().filter(|finding| finding.status > Status::Pass).collect();
                let new = regressions(&fixture.settings, &baseline, None, &after).into_iter();
                found.extend(new.map(|(gate, part)| format!("{gate} blames the run for: {}", part.message)));
            }
            failures.extend(found.iter().map(|what| format!("{} ({target}): {what}", fixture.name)));
        }
    }
    let idle = GATES.iter().filter(|gate| !passed.contains(&gate.id));
    failures.extend(idle.map(|gate| format!("no healthy fixture exercises {}", gate.id)));
    assert_no_failures(&failures);
    let quiet = HEALTHY.iter().filter(|fixture| fixture.expect.values().all(|text| !text.starts_with("warn"))).count();
    assert!(quiet >= 60, "only {quiet} healthy fixtures have no warning");
    println!("figure gates.healthy {} fixtures", HEALTHY.len());
    println!("figure gates.healthy.without_warning {quiet} fixtures");
}

#[test]
fn healthy_fixtures_have_distinct_facts() {
    let (mut seen, mut failures) = (BTreeMap::new(), Vec::new());
    for fixture in HEALTHY.iter() {
        let facts = fixture.evaluation(fixture.target(), Moment::Start).observed.facts;
        if let Some(other) = seen.insert(format!("{facts:?}"), &fixture.name) {
            failures.push(format!("`{}` has the facts of `{other}`", fixture.name));
        }
    }
    assert_no_failures(&failures);
}

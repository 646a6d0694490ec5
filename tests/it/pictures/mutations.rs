//! No gap makes a case fine that stops a run: each path of each document is deleted, nulled and retyped in turn.

use std::collections::BTreeSet;

use maint_core::api::Finding;
use maint_core::gates::spec_of;
use serde::Deserialize;

use super::cluster::{Object, fits, kind_of};
use super::paths::mutations;
use super::picture::Picture;
use super::{CASES, FOLDER, none, read};
use crate::support::root;

/// Paths without which a document is a right one that says something else. Another type is never allowed.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Allowed {
    kind: String,
    /// The first word of the cases' names.
    cases: Vec<String>,
    paths: Vec<String>,
    why: String,
}

#[test]
fn no_gap_makes_a_case_fine() {
    let list: Vec<Allowed> = read(&root().join(FOLDER).join("allowed-gaps.yaml"));
    assert!(list.iter().all(|entry| !entry.why.is_empty()), "each has its reason");
    let paths = || list.iter().enumerate().flat_map(|(at, entry)| entry.paths.iter().map(move |path| (at, path)));
    let mut unused: BTreeSet<_> = paths().collect();
    let (mut wrong, mut tried, mut allowed) = (Vec::new(), 0, 0);
    for picture in CASES.iter().filter(|picture| !picture.stoppers().is_empty()) {
        let case = picture.name.split(' ').next().unwrap_or_default().to_owned();
        for (object, what) in survivors(picture, &mut tried) {
            let (path, deed) = what.rsplit_once(' ').expect("a path and a deed");
            let meant = |entry: &Allowed| kind_of(&entry.kind) == object.kind && entry.cases.contains(&case);
            match paths().find(|(at, pattern)| deed != "retyped" && meant(&list[*at]) && fits(pattern, path)) {
                Some(entry) => {
                    unused.remove(&entry);
                    allowed += 1;
                }
                None => wrong.push(format!("{}: fine with {} {} {what}", picture.name, object.kind.1, object.name)),
            }
        }
    }
    wrong.extend(unused.iter().map(|(at, path)| format!("{} {path} is allowed without need", list[*at].kind)));
    none(&wrong);
    println!("figure gates.mutations {tried} mutations");
    println!("figure gates.mutations.allowed {allowed} mutations");
}

/// The mutations after which no gate stops the run any more.
fn survivors<'a>(picture: &'a Picture, tried: &mut usize) -> Vec<(&'a Object, String)> {
    let mut asking = picture.about(picture.target(), picture.moment);
    let (before, mut left) = (asking.findings(), Vec::new());
    assert!(before.iter().any(Finding::stops), "{} does not stop", picture.name);
    let likely: Vec<_> = picture.stoppers().into_iter().filter_map(spec_of).collect();
    for (at, object) in picture.cluster.objects.iter().enumerate() {
        if asking.observed.sources_of(at).is_empty() {
            continue;
        }
        for (what, document) in mutations(&object.document) {
            asking.observed.replace(at, &document);
            *tried += 1;
            // Asking the gates of the conclusion first only saves time.
            let stops = likely.iter().filter_map(|gate| gate.ask(&asking.input())).any(|finding| finding.stops());
            if !stops && !asking.findings().iter().any(Finding::stops) {
                left.push((object, what));
            }
        }
        asking.observed.replace(at, &object.document);
    }
    // A document that stayed spoilt would have stopped the run for all after it.
    assert_eq!(asking.findings(), before, "{}", picture.name);
    left
}

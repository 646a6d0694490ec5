//! Asks Cargo which features it would compile.

use std::collections::BTreeSet;
use std::process::Command;

use crate::support::root;

/// Each package of this selection, with its features.
fn packages(selection: &[&str]) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--locked", "--prefix", "none", "--format", "{p}|{f}"]).args(selection).current_dir(root());
    let output = cargo.output().expect("Cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    String::from_utf8_lossy(&output.stdout).lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
#[ignore = "needs the packages of the whole workspace"]
fn members_share_one_build() {
    let built = packages(&[]);
    let is_built = |package: &&String| built.iter().any(|other| other.split('|').next() == package.split('|').next());

    let members = ["maint", "maint-core", "maint-engine", "maint-sim", "maint-nights", "maint-cluster"];
    let tests = members.map(|member| vec!["-p", member]);
    let programs = [vec![], vec!["-p", "maint"], vec!["-p", "maint-nights"]];
    let programs = programs.map(|members| [members, vec!["--edges", "no-dev"]].concat());
    for selection in tests.into_iter().chain(programs) {
        let selected = packages(&selection);
        let again: Vec<&String> = selected.difference(&built).filter(is_built).collect();
        assert!(again.is_empty(), "{selection:?} compiles these again; see tests/features: {again:#?}");
    }
}

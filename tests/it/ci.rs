//! Runs `.ci/runner.sh` with stages of its own, in a small repository, and compares the stages of `.ci/run`
//! with the pages and workflows that name them.
#![cfg(target_os = "linux")]

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};

use crate::support::{folder, root};
use crate::tidy::read_text;

const SCRIPT: &str = r#"
set -euo pipefail
source .runner
stage_good() { echo good >>.git/log; }
stage_bad() { false; echo "after the failure" >>.git/log; }
stage_empty() { counted echo "test result: ok. 0 passed; 0 failed"; }
stage_some() { counted echo "test result: ok. 10 passed; 0 failed"; }
stage_editing() { date +%N >source; }
stage_interrupted() { [[ -e .git/again ]] || { touch .git/again && kill -TERM $$; }; }
stage_partial() { record part skipped; }
stage_parallel() { run_in_parallel "bad good"; }
stage_yielding() { [[ $(nice) == 19 ]]; }
LOW_PRIORITY=(yielding)
FIGURE_OF_WHOLE_RUN=whole
MAINT_TEST_PROGRAM=.git/program
[[ $1 != release ]] || resume_in .git/passes
read -ra SKIPPED <<<"$2"
run_stages "${@:3}"
"#;

struct Repository {
    _folder: tempfile::TempDir,
    path: String,
}

impl Repository {
    fn new() -> Self {
        let (folder, path) = folder(&[(".runner", include_str!("../../.ci/runner.sh")), ("source", "first")]);
        assert!(Command::new("git").args(["init", "--quiet", &path]).status().expect("git").success());
        Self { _folder: folder, path }
    }

    fn output(&self, mode: &str, skipped: &str, stages: &str) -> Output {
        let mut bash = Command::new("bash");
        bash.args(["-c", SCRIPT, "run", mode, skipped]).args(stages.split(' '));
        bash.current_dir(&self.path).env_remove("MAINT_CI_RESULTS").output().expect("bash")
    }

    fn write(&self, file: &str, text: &str) {
        let path = Path::new(&self.path).join(file);
        fs::create_dir_all(path.parent().expect("a directory")).expect("created");
        fs::write(path, text).expect("written");
    }

    /// The exit code, and the table without its times.
    fn run(&self, mode: &str, skipped: &str, stages: &str) -> String {
        let output = self.output(mode, skipped, stages);
        let text = String::from_utf8_lossy(&output.stdout);
        let rows = text.lines().skip_while(|line| !line.starts_with("STAGE")).skip(1).map(|row| {
            row.split_whitespace().filter(|word| !word.starts_with(char::is_numeric)).collect::<Vec<_>>().join(" ")
        });
        format!("{}: {}", output.status.code().expect("a code"), rows.collect::<Vec<_>>().join(", "))
    }

    fn log(&self) -> String {
        fs::read_to_string(format!("{}/.git/log", self.path)).unwrap_or_default()
    }
}

#[test]
fn a_failure_ends_its_stage_and_only_a_release_continues() {
    let repository = Repository::new();
    assert_eq!(repository.run("short", "", "bad good"), "1: bad failed, good not run");
    assert_eq!(repository.run("release", "", "bad good"), "1: bad failed, good passed");
    assert_eq!(repository.log(), "good\n");
}

#[test]
fn a_stage_without_a_test_fails_unless_it_is_skipped() {
    let repository = Repository::new();
    assert_eq!(repository.run("short", "", "some empty"), "1: some passed, empty failed");
    assert_eq!(repository.run("short", "empty", "some empty"), "0: some passed, empty skipped");
}

#[test]
fn a_release_resumes_only_for_the_same_files() {
    let (repository, stages) = (Repository::new(), "good interrupted some");
    assert_eq!(repository.run("release", "", stages), "130: good passed, interrupted interrupted, some not run");
    assert_eq!(repository.run("release", "", stages), "0: good passed earlier, interrupted passed, some passed");
    assert_eq!(repository.log(), "good\n");

    fs::write(format!("{}/new", repository.path), "untracked").expect("written");
    assert_eq!(repository.run("release", "", "good"), "0: good passed");
}

#[test]
fn a_pass_does_not_count_for_files_that_changed_during_it() {
    let repository = Repository::new();
    assert_eq!(repository.run("release", "", "editing good"), "1: editing passed, good passed");

    fs::write(format!("{}/source", repository.path), "first").expect("written");
    assert_eq!(repository.run("release", "", "good"), "0: good passed");
}

#[test]
fn a_pass_outlasts_a_new_skip_but_not_a_rebuilt_program() {
    let repository = Repository::new();
    let build = |content| fs::write(format!("{}/.git/program", repository.path), content).expect("written");
    build("first");
    assert_eq!(repository.run("release", "", "good partial"), "0: good passed, part skipped, partial passed");
    assert_eq!(
        repository.run("release", "bad", "good partial"),
        "0: good passed earlier, part skipped, partial passed"
    );

    build("second");
    assert_eq!(repository.run("release", "", "good"), "0: good passed");
}

#[test]
fn published_figures_void_no_pass_but_a_command_of_the_readme_does() {
    let repository = Repository::new();
    repository.write("README.md", "It takes 2 s.\n```sh\nmaint init\n```\n");
    assert_eq!(repository.run("release", "", "good"), "0: good passed");

    repository.write("README.md", "It takes 1 s.\n```sh\nmaint init\n```\n");
    repository.write("runbooks/guide/performance.md", "1 s");
    repository.write("runbooks/development/testing.md", "1 s");
    assert_eq!(repository.run("release", "", "good"), "0: good passed earlier");

    repository.write("README.md", "It takes 1 s.\n```sh\nmaint demo\n```\n");
    assert_eq!(repository.run("release", "", "good"), "0: good passed");

    repository.write("runbooks/guide/first-night.md", "maint check");
    assert_eq!(repository.run("release", "", "good"), "0: good passed");
}

#[test]
fn only_a_run_in_which_every_stage_passes_prints_its_time() {
    let prints = |repository: &Repository, skipped, stages| {
        String::from_utf8_lossy(&repository.output("release", skipped, stages).stdout).contains("figure whole ")
    };
    assert!(!prints(&Repository::new(), "", "good bad"));
    assert!(!prints(&Repository::new(), "", "good editing"));
    assert!(!prints(&Repository::new(), "some", "good some"));

    let repository = Repository::new();
    assert!(prints(&repository, "", "good yielding"));
    assert!(!prints(&repository, "", "good yielding"), "they passed earlier");
}

#[test]
fn a_stage_fails_with_its_part_and_resumes_without_those_that_passed() {
    let repository = Repository::new();
    assert_eq!(repository.run("release", "", "parallel"), "1: bad failed, good passed, parallel failed");
    assert_eq!(repository.run("release", "", "parallel"), "1: bad failed, good passed earlier, parallel failed");
}

#[test]
fn a_host_without_real_nodes_is_told_at_once_how_to_skip_them() {
    let repository = Repository::new();
    repository.write(".ci/run", include_str!("../../.ci/run"));
    repository.write(".ci/runner.sh", include_str!("../../.ci/runner.sh"));
    repository.write("tests/nodes/cluster", "#!/bin/sh\nexit 1\n");
    let cluster = format!("{}/tests/nodes/cluster", repository.path);
    fs::set_permissions(cluster, fs::Permissions::from_mode(0o755)).expect("executable");

    let run = |arguments: &str| {
        let mut bash = Command::new("bash");
        bash.arg(".ci/run").args(arguments.split_whitespace());
        bash.current_dir(&repository.path).env_remove("MAINT_CI_RESULTS").output().expect("bash")
    };
    for arguments in ["", "--release", "readme longhorn"] {
        let Output { status, stdout, stderr } = run(arguments);
        assert_eq!((status.code(), stdout.len()), (Some(1), 0), "{arguments}");
        let advice = format!(".ci/run --skip nodes {arguments}");
        assert!(String::from_utf8_lossy(&stderr).trim_end().ends_with(advice.trim_end()), "{arguments}");
    }
    assert_eq!(run("--skip nodes readme longhorn").status.code(), Some(0));
}

/// The stages in these arrays of `.ci/run`.
fn stages(arrays: &[&str]) -> BTreeSet<&'static str> {
    let members = |array: &&str| {
        let (_, rest) = include_str!("../../.ci/run").split_once(&format!("readonly {array}=(")).expect("an array");
        rest.split_once(')').expect("its end").0.split_whitespace()
    };
    arrays.iter().flat_map(members).collect()
}

#[test]
fn the_weekly_workflow_has_the_long_stages_that_need_no_nodes() {
    let workflow: serde_json::Value =
        serde_saphyr::from_str(&read_text(&root().join(".github/workflows/weekly.yaml"))).expect("YAML");
    let matrix = workflow["jobs"]["stage"]["strategy"]["matrix"]["stage"].as_array().expect("a list");

    let weekly: BTreeSet<&str> = matrix.iter().filter_map(serde_json::Value::as_str).collect();
    assert_eq!(weekly, stages(&["RELEASE_WITHOUT_NODES", "ON_CHANGE_WITHOUT_NODES"]));
}

#[test]
fn the_testing_page_says_when_to_run_each_long_stage() {
    let page = read_text(&root().join("runbooks/development/testing.md"));
    let table = page.lines().skip_while(|line| !line.starts_with("| A change to")).take_while(|line| !line.is_empty());
    let cells = table.filter_map(|row| row.split('|').nth(2));
    let named: BTreeSet<&str> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();

    let mut expected = stages(&["RELEASE_ON_NODES", "RELEASE_WITHOUT_NODES", "RELEASE_ALONE"]);
    expected.extend(stages(&["ON_CHANGE_ON_NODES", "ON_CHANGE_WITHOUT_NODES"]));
    expected.extend(stages(&["BENCHMARKS_ON_NODES", "BENCHMARKS_WITHOUT_NODES"]));
    assert_eq!(named, expected);
}

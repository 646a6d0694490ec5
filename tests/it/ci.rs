//! Runs `.ci/runner.sh` with stages of its own, in a small repository.
#![cfg(target_os = "linux")]

use std::fs;
use std::process::Command;

use crate::support::folder;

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
MAINT_TEST_PROGRAM=.git/program
[[ $1 != full ]] || resume_in .git/passes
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

    /// The exit code, and the table without its times.
    fn run(&self, mode: &str, skipped: &str, stages: &str) -> String {
        let mut bash = Command::new("bash");
        bash.args(["-c", SCRIPT, "run", mode, skipped]).args(stages.split(' '));
        let output = bash.current_dir(&self.path).env_remove("MAINT_CI_RESULTS").output().expect("bash");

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
fn a_failure_ends_its_stage_and_only_the_full_run_continues() {
    let repository = Repository::new();
    assert_eq!(repository.run("short", "", "bad good"), "1: bad failed, good not run");
    assert_eq!(repository.run("full", "", "bad good"), "1: bad failed, good passed");
    assert_eq!(repository.log(), "good\n");
}

#[test]
fn a_stage_without_a_test_fails_unless_it_is_skipped() {
    let repository = Repository::new();
    assert_eq!(repository.run("short", "", "some empty"), "1: some passed, empty failed");
    assert_eq!(repository.run("short", "empty", "some empty"), "0: some passed, empty skipped");
}

#[test]
fn the_full_run_resumes_only_for_the_same_files() {
    let (repository, stages) = (Repository::new(), "good interrupted some");
    assert_eq!(repository.run("full", "", stages), "130: good passed, interrupted interrupted, some not run");
    assert_eq!(repository.run("full", "", stages), "0: good passed earlier, interrupted passed, some passed");
    assert_eq!(repository.log(), "good\n");

    fs::write(format!("{}/new", repository.path), "untracked").expect("written");
    assert_eq!(repository.run("full", "", "good"), "0: good passed");
}

#[test]
fn a_pass_does_not_count_for_files_that_changed_during_it() {
    let repository = Repository::new();
    assert_eq!(repository.run("full", "", "editing good"), "0: editing passed, good passed");

    fs::write(format!("{}/source", repository.path), "first").expect("written");
    assert_eq!(repository.run("full", "", "good"), "0: good passed");
}

#[test]
fn a_pass_outlasts_a_new_skip_but_not_a_rebuilt_program() {
    let repository = Repository::new();
    let build = |content| fs::write(format!("{}/.git/program", repository.path), content).expect("written");
    build("first");
    assert_eq!(repository.run("full", "", "good partial"), "0: good passed, part skipped, partial passed");
    assert_eq!(repository.run("full", "bad", "good partial"), "0: good passed earlier, part skipped, partial passed");

    build("second");
    assert_eq!(repository.run("full", "", "good"), "0: good passed");
}

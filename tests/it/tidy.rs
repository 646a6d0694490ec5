//! Checks repository conventions that the compiler cannot. `MAINT_BLESS=1` rewrites generated files instead of
//! comparing them.

mod layers;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use regex::Regex;

pub use crate::repository::files;
use crate::repository::{TOP_LEVEL, list, root};

/// The line counts above which a file should be split, and must be split.
const SOFT_CAP: usize = 400;
const HARD_CAP: usize = 700;

fn sources() -> Vec<PathBuf> {
    let found: Vec<PathBuf> = ["src", "tests"].iter().flat_map(|folder| files(folder, ".rs")).collect();
    assert!(found.len() > 50, "found only {} sources", found.len());
    found
}

pub fn read_text(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

pub fn relative_path(path: &Path) -> String {
    path.strip_prefix(root()).unwrap_or(path).display().to_string()
}

pub fn assert_none(what: &str, found: &[String]) {
    assert!(found.is_empty(), "{what}:\n{}", found.join("\n"));
}

/// A source without its module of tests.
fn product(text: &str) -> &str {
    let starts = ["#[cfg(test)]\nmod tests {", "#[cfg(test)]\npub(super) mod tests {"];
    &text[..starts.iter().filter_map(|start| text.find(start)).min().unwrap_or(text.len())]
}

/// Numbered lines of code. Comments are skipped, because they may mention forbidden names.
fn code(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines()
        .enumerate()
        .map(|(index, line)| (index + 1, line))
        .filter(|(_, line)| !line.trim_start().starts_with("//"))
}

#[test]
fn every_source_has_a_module_header() {
    let failures: Vec<String> =
        sources().iter().filter(|path| !read_text(path).starts_with("//! ")).map(|path| relative_path(path)).collect();
    assert_none("the first line is not a `//! ` comment", &failures);
}

#[test]
fn core_has_no_side_effects() {
    let forbidden = [
        "tokio",
        "kube::Client",
        "kube::Api",
        "reqwest",
        "hyper",
        "std::fs",
        "std::env",
        "TcpListener",
        "TcpStream",
        "UdpSocket",
        "ToSocketAddrs",
        "unix::net",
        "std::thread",
        "std::process",
        "std::time::Instant",
        "std::time::SystemTime",
        "Timestamp::now",
        "Zoned::now",
        "async fn",
        "println!",
        "rand::",
    ];
    let mut failures = Vec::new();
    for path in files("src/core", ".rs") {
        for (line, text) in code(&read_text(&path)) {
            // Tests may print the figures that they measure.
            if text.contains("println!(\"figure ") {
                continue;
            }
            for word in forbidden.iter().filter(|word| text.contains(**word)) {
                failures.push(format!("{}:{line}: {word}", relative_path(&path)));
            }
        }
    }
    assert_none("src/core must be pure", &failures);
}

/// The numbered lines of product code that match a pattern, outside the files that may.
fn uses(below: &str, pattern: &str, allowed: &[&str]) -> Vec<String> {
    let pattern = Regex::new(pattern).expect("a pattern");
    let mut found = Vec::new();
    for path in files(below, ".rs") {
        let (name, text) = (relative_path(&path), read_text(&path));
        if ["/tests", "/testing"].iter().chain(allowed).any(|part| name.contains(part)) {
            continue;
        }
        let matches = code(product(&text)).filter(|(_, line)| pattern.is_match(line));
        found.extend(matches.map(|(number, line)| format!("{name}:{number}: {}", line.trim())));
    }
    found
}

#[test]
fn only_the_dispatch_calls_a_phase() {
    let phases = "pending|cordoning|draining|acting|returning|verifying|uncordoning|settling|held|backing_out|finished";
    let calls = format!(r"\bphases::|\bsuper::(super::)?\{{?({phases})\b");
    assert_none("move what two phases share to `steps`", &uses("src/core/run", &calls, &[]));
    let assigns = r"\bstatus\.phase = ";
    assert_none("return a transition", &uses("src/core/run", assigns, &["/apply.rs", "/pending.rs"]));
}

/// Clippy forbids the print macros.
#[test]
fn all_output_is_sanitized_in_one_place() {
    let streams = r"\bio::(\{.*)?\bstd(out|err)\b|\bconsole::|\.print(_long)?(_help)?\(\)|/dev/(tty\b|std(out|err))";
    assert!(!uses("src/cli", streams, &[]).is_empty(), "the pattern matches nothing");
    let mut found = uses("src", streams, &["src/cli/terminal.rs"]);
    // The command of `maint run` is the user's own, and keeps its terminal.
    found.retain(|line| !line.contains(".is_terminal()") && !line.contains("Stdio::from("));
    assert_none("write through src/cli/terminal.rs", &found);
}

#[test]
fn text_is_cut_only_with_a_mark() {
    // These build object names, which cannot have the mark.
    let names = ["cli/request.rs", "core/kured/request.rs", "core/report/events.rs", "engine/request/events.rs"];
    let cuts = r"chars\(\).*\.take\(|is_char_boundary|floor_char_boundary";
    assert!(!uses("src", cuts, &[]).is_empty(), "the pattern matches nothing");
    assert_none("use text::shorten", &uses("src", cuts, &names));
}

fn dependencies(manifest: &str) -> BTreeSet<String> {
    let manifest: toml::Table = read_text(&root().join(manifest)).parse().expect("TOML");
    let tables = ["dependencies", "build-dependencies"].iter().filter_map(|table| manifest.get(*table)?.as_table());
    tables.flat_map(|table| table.keys().cloned()).collect()
}

#[test]
fn dependencies_point_toward_core() {
    // The manifest, the workspace members it may depend on, and forbidden packages.
    let io = ["tokio", "kube", "kube-client", "kube-runtime", "reqwest", "hyper", "axum", "tower", "rustls"];
    let rows: &[(&str, &[&str], &[&str])] = &[
        ("src/core/Cargo.toml", &[], &io),
        ("src/engine/Cargo.toml", &["maint-core"], &["anyhow", "clap"]),
        ("src/sim/Cargo.toml", &["maint-core", "maint-engine"], &["anyhow", "clap"]),
        ("tests/nights/Cargo.toml", &["maint-core", "maint-engine", "maint-sim"], &[]),
        ("Cargo.toml", &["maint-core", "maint-engine", "maint-sim"], &[]),
    ];
    for (manifest, allowed, forbidden) in rows {
        for name in dependencies(manifest) {
            let member = name.starts_with("maint-") && !allowed.contains(&name.as_str());
            assert!(!member && !forbidden.contains(&name.as_str()), "{manifest} must not depend on {name}");
        }
    }
}

#[test]
fn distant_modules_are_named_from_the_crate() {
    for folder in ["src", "tests/nights"] {
        assert_none("use `crate::`", &uses(folder, "super::super", &["/properties"]));
    }
}

/// Mutants are only for the simulator and must be enabled explicitly.
#[test]
fn default_and_image_builds_have_no_mutants() {
    for (folder, has_mutants) in
        [(".", false), ("src/sim", false), ("src/core", true), ("src/engine", true), ("tests/nights", true)]
    {
        let manifest = format!("{folder}/Cargo.toml");
        let text = read_text(&root().join(&manifest));
        let features = text.parse::<toml::Table>().expect("TOML").get("features").cloned();
        let default = features.as_ref().and_then(|features| features.get("default"));
        assert_eq!(default, None, "{manifest} has default features");
        // The other packages must not mention the feature at all.
        let lines = text.lines().filter(|line| line.contains("planted") && !line.starts_with('#')).count();
        assert_eq!(lines, usize::from(has_mutants), "{manifest}");
    }
    for path in files("deploy", "") {
        let flags = ["all-features", "features planted", "features=planted"];
        let failures = read_text(&path).lines().any(|line| flags.iter().any(|flag| line.contains(flag)));
        assert!(!failures, "{} may enable mutants", relative_path(&path));
    }
    let bugs = read_text(&root().join("src/core/mutants.rs"));
    let names = bugs.lines().filter_map(|line| line.trim().split_once(", \"")).map(|(name, _)| name);
    let names: Vec<String> = names.map(|name| format!("mutant!({name} ")).collect();
    assert!(names.len() >= 30, "{names:?}");
    let rules: Vec<String> =
        ["src/core", "src/engine"].iter().flat_map(|below| files(below, ".rs")).map(|path| read_text(&path)).collect();
    let unused: Vec<&String> = names.iter().filter(|name| !rules.iter().any(|text| text.contains(*name))).collect();
    assert_eq!(unused, Vec::<&String>::new(), "these mutants are unused");
}

#[test]
fn files_stay_readable() {
    let mut long = Vec::new();
    for path in sources() {
        let lines = read_text(&path).lines().count();
        if lines > SOFT_CAP {
            eprintln!("warning: {} has {lines} lines, more than {SOFT_CAP}", relative_path(&path));
        }
        if lines > HARD_CAP {
            long.push(format!("{} has {lines} lines, more than {HARD_CAP}", relative_path(&path)));
        }
    }
    assert_none("split these", &long);
}

#[test]
fn the_main_file_stays_small() {
    let lines = read_text(&root().join("src/main.rs")).lines().count();
    assert!(lines < 60, "src/main.rs has {lines} lines");
}

#[test]
fn no_test_is_skipped() {
    // Split, so that this file does not match itself.
    let skip = concat!("#[", "ignore");
    // Continuous integration includes these.
    let long = format!("{skip} = \"long\"]");
    let mut failures: Vec<String> = sources()
        .iter()
        .filter(|path| read_text(path).replace(&long, "").contains(skip))
        .map(|path| relative_path(path))
        .collect();
    // `.ci/run tool-tests` runs these.
    failures.retain(|path| !path.starts_with("tests/it/tools/"));
    assert_none("tests must not be ignored", &failures);
}

#[test]
fn the_top_level_has_only_expected_entries() {
    let paths = files("", "").into_iter().map(|path| relative_path(&path));
    let is_expected = |name: &str| name.starts_with('.') || TOP_LEVEL.contains(&name);
    let failures: Vec<String> = paths.filter(|path| !path.split('/').next().is_some_and(is_expected)).collect();
    assert_none("unexpected top-level entries", &failures);
}

#[test]
fn a_users_files_are_not_part_of_the_repository() {
    let tree = tempfile::Builder::new().prefix("a tree").tempdir().expect("a folder");
    for name in ["README.md", "src/a b.rs", "src/stray.rs", "src/target/built.rs", "values.yaml", "notes/todo.md"] {
        let path = tree.path().join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("created");
        fs::write(path, "").expect("written");
    }
    let paths = |names: &[&str]| names.iter().map(|name| tree.path().join(name)).collect::<Vec<_>>();

    // In a Git hook, variables direct every Git command to the hook's repository.
    if std::env::var_os("GIT_INDEX_FILE").or_else(|| std::env::var_os("GIT_DIR")).is_some() {
        return;
    }
    assert_eq!(list(tree.path()), paths(&["README.md", "src/a b.rs", "src/stray.rs"]), "without a checkout");

    // Git may not be installed.
    let git = |arguments: &[&str]| Command::new("git").args(arguments).current_dir(&tree).output().is_ok();
    if git(&["init"]) && git(&["add", "--force", "README.md", "src/a b.rs"]) {
        assert_eq!(list(tree.path()), paths(&["README.md", "src/a b.rs"]));
        fs::remove_file(tree.path().join("README.md")).expect("removed");
        assert_eq!(list(tree.path()), paths(&["src/a b.rs"]));
    }
}

#[test]
fn only_one_file_reads_the_size_of_the_tests() {
    // Split, so that this file does not match itself.
    let variables = [concat!("MAINT_TEST_", "FULL\""), concat!("MAINT_TEST_", "CI\"")];
    let reads = |path: &&PathBuf| variables.iter().any(|variable| read_text(path).contains(variable));
    let found: Vec<String> = sources().iter().filter(reads).map(|path| relative_path(path)).collect();
    assert_eq!(found, ["tests/shared/size.rs"]);
}

#[test]
fn continuous_integration_runs_more_than_the_small_size() {
    let script = read_text(&root().join(".ci/run"));
    assert!(script.contains("\nexport MAINT_TEST_CI=1\n"));
    assert!(script.contains("\nstage_tests() { counted cargo test -- --include-ignored "));

    for path in files(".github/workflows", "") {
        let text = read_text(&path);
        let mut commands = text.lines().filter(|line| line.contains("cargo test") && !line.contains("name: "));
        assert!(
            commands.all(|line| line.contains("MAINT_TEST_CI=1 cargo test") && line.contains("--include-ignored")),
            "{}",
            relative_path(&path)
        );
    }
}

pub fn assert_or_bless(path: &Path, expected: &str) {
    let found = fs::read_to_string(path).unwrap_or_default();
    if found == expected {
        return;
    }
    if std::env::var_os("MAINT_BLESS").is_some() {
        fs::write(path, expected).expect("written");
        return;
    }
    panic!("{} is out of date; run with MAINT_BLESS=1 to update it. Expected:\n{expected}", relative_path(path));
}

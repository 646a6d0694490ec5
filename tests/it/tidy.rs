//! Checks repository conventions that the compiler cannot. `MAINT_BLESS=1` rewrites generated files instead of
//! comparing them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use maint_core::api::Reason;
use maint_core::facts::SOURCES;
use maint_core::gates::{COMMON_REASONS, GATES};

use crate::support::{DUMP, maint, root};

/// The line counts above which a file should be split, and must be split.
const SOFT_CAP: usize = 400;
const HARD_CAP: usize = 700;

/// All files under a directory of the repository whose names have this suffix.
pub fn files(below: &str, suffix: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    walk(&root().join(below), suffix, &mut found);
    found.sort();
    found
}

fn walk(folder: &Path, suffix: &str, found: &mut Vec<PathBuf>) {
    let Ok(entries) = fs::read_dir(folder) else { return };
    for entry in entries {
        let path = entry.expect("an entry").path();
        if path.is_dir() && !path.ends_with("target") {
            walk(&path, suffix, found);
        } else if path.to_string_lossy().ends_with(suffix) {
            found.push(path);
        }
    }
}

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

/// Numbered lines of code. Comments are skipped, because they may mention forbidden names.
fn code(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines()
        .enumerate()
        .map(|(index, line)| (index + 1, line))
        .filter(|(_, line)| !line.trim_start().starts_with("//"))
}

#[test]
fn every_source_has_a_module_header() {
    let bad: Vec<String> =
        sources().iter().filter(|path| !read_text(path).starts_with("//! ")).map(|path| relative_path(path)).collect();
    assert_none("the first line is not a `//! ` comment", &bad);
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
        "std::net",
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
    let mut bad = Vec::new();
    for path in files("src/core", ".rs") {
        for (line, text) in code(&read_text(&path)) {
            // Tests may print the figures that they measure.
            if text.contains("println!(\"figure ") {
                continue;
            }
            for word in forbidden.iter().filter(|word| text.contains(**word)) {
                bad.push(format!("{}:{line}: {word}", relative_path(&path)));
            }
        }
    }
    assert_none("src/core must be pure", &bad);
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
        ("Cargo.toml", &["maint-core", "maint-engine", "maint-sim"], &[]),
    ];
    for (manifest, allowed, forbidden) in rows {
        for name in dependencies(manifest) {
            let member = name.starts_with("maint-") && !allowed.contains(&name.as_str());
            assert!(!member && !forbidden.contains(&name.as_str()), "{manifest} must not depend on {name}");
        }
    }
}

/// The top-level modules of core that a file imports outside its tests.
fn imports(path: &Path) -> BTreeSet<String> {
    let reference = regex::Regex::new(r"\bcrate::(\w+)").expect("a pattern");
    let text = read_text(path);
    let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    code(product).flat_map(|(_, line)| reference.captures_iter(line)).map(|found| found[1].to_owned()).collect()
}

#[test]
fn the_modules_of_core_form_no_cycle() {
    let mut graph: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for path in files("src/core", ".rs") {
        let name = relative_path(&path.with_extension(""));
        let parts: Vec<&str> = name.split('/').skip(2).collect();
        if !parts.iter().any(|part| ["tests", "testing", "properties"].contains(part)) {
            graph
                .entry(parts[0].to_owned())
                .or_default()
                .extend(imports(&path).into_iter().filter(|to| to != parts[0]));
        }
    }
    assert!(graph["gates"].contains("facts"), "imports were not recognized");
    // Remove the modules that import no remaining one. Only a cycle and its dependents stay.
    for _ in 0..graph.len() {
        let remaining: BTreeSet<String> = graph.keys().cloned().collect();
        graph.retain(|_, imports| !imports.is_disjoint(&remaining));
    }
    assert!(graph.is_empty(), "these modules import each other: {graph:#?}");
}

/// Mutants are only for the simulator and must be enabled explicitly.
#[test]
fn default_and_image_builds_have_no_mutants() {
    for manifest in ["Cargo.toml", "src/core/Cargo.toml", "src/engine/Cargo.toml", "src/sim/Cargo.toml"] {
        let text = read_text(&root().join(manifest));
        let features = text.parse::<toml::Table>().expect("TOML").get("features").cloned();
        let default = features.as_ref().and_then(|features| features.get("default"));
        assert_eq!(default, None, "{manifest} has default features");
        // The binary's package must not mention the feature at all.
        let lines = text.lines().filter(|line| line.contains("planted") && !line.starts_with('#')).count();
        assert_eq!(lines, usize::from(manifest != "Cargo.toml"), "{manifest}");
    }
    for path in files("deploy", "") {
        let flags = ["all-features", "features planted", "features=planted"];
        let bad = read_text(&path).lines().any(|line| flags.iter().any(|one| line.contains(one)));
        assert!(!bad, "{} may enable mutants", relative_path(&path));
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
    let bad: Vec<String> =
        sources().iter().filter(|path| read_text(path).contains(skip)).map(|path| relative_path(path)).collect();
    assert_none("tests must not be ignored", &bad);
}

#[test]
fn the_top_level_has_only_expected_entries() {
    let allowed =
        ["Cargo.lock", "Cargo.toml", "LICENSE", "README.md", "config", "deploy", "runbooks", "src", "target", "tests"];
    let bad: Vec<String> = fs::read_dir(root())
        .expect("the root")
        .map(|entry| entry.expect("an entry").file_name().into_string().expect("UTF-8"))
        .filter(|name| !name.starts_with('.') && !allowed.contains(&name.as_str()))
        .collect();
    assert_none("unexpected top-level entries", &bad);
}

const HEADINGS: [&str; 6] =
    ["## Meaning", "## Impact", "## Diagnosis", "## Mitigation", "## What maint does meanwhile", "## Override"];

#[test]
fn every_reason_has_a_runbook_with_its_headings() {
    let mut bad = Vec::new();
    for reason in Reason::ALL {
        let Ok(text) = fs::read_to_string(root().join(format!("runbooks/{reason}.md"))) else {
            bad.push(format!("runbooks/{reason}.md is missing"));
            continue;
        };
        if text.lines().next() != Some(&format!("# {reason}")) {
            bad.push(format!("runbooks/{reason}.md does not begin with `# {reason}`"));
        }
        let found: Vec<&str> = text.lines().filter(|line| line.starts_with("## ")).collect();
        if found != HEADINGS {
            bad.push(format!("runbooks/{reason}.md has the headings {found:?}"));
        }
    }
    for name in ["lost-lock", "stuck-drain", "broken-pair", "faulted-volumes-after-address-change", "inert-hpa", "halt"]
    {
        let path = root().join(format!("runbooks/operations/{name}.md"));
        if read_text(&path).lines().filter(|line| line.starts_with("## ")).ne(HEADINGS) {
            bad.push(format!("{} has other headings", relative_path(&path)));
        }
    }
    assert_none("runbooks", &bad);
    println!("figure gates.count {} gates", GATES.len());
    println!("figure reasons.count {} reasons", Reason::ALL.len());
}

#[test]
fn every_runbook_has_a_reason() {
    let bad: Vec<String> = fs::read_dir(root().join("runbooks"))
        .into_iter()
        .flatten()
        .map(|entry| entry.expect("an entry").file_name().into_string().expect("UTF-8"))
        .filter(|name| !["README.md", "operations", "decisions", "guide", "development"].contains(&name.as_str()))
        .filter(|name| !Reason::ALL.iter().any(|reason| format!("{reason}.md") == *name))
        .collect();
    assert_none("runbooks without a reason", &bad);
}

#[test]
fn the_runbook_index_is_up_to_date() {
    let mut text = String::from(
        "# Runbooks\n\nThere is one runbook for each reason that maint reports, grouped by gate. `maint explain \
         REASON` prints it.\nGenerated from the gate table by `MAINT_BLESS=1 cargo test --test it tidy`.\n",
    );
    let mut listed = BTreeSet::new();
    let mut section = |title: &str, reasons: &[Reason]| {
        text.push_str(&format!("\n## {title}\n\n"));
        for reason in reasons {
            listed.insert(*reason);
            text.push_str(&format!("- [{reason}]({reason}.md): {}\n", meaning(*reason)));
        }
    };
    section("Any gate", COMMON_REASONS);
    for gate in GATES {
        section(gate.id.as_str(), gate.reasons);
    }
    section("Custom gates", maint_core::gates::custom::REASONS);
    let rest: Vec<Reason> = Reason::ALL.iter().copied().filter(|reason| !listed.contains(reason)).collect();
    if !rest.is_empty() {
        text.push_str("\n## Runs\n\n");
        for reason in rest {
            text.push_str(&format!("- [{reason}]({reason}.md): {}\n", meaning(reason)));
        }
    }
    for (title, folder) in [("Operations", "operations"), ("Decisions", "decisions")] {
        let found = files(&format!("runbooks/{folder}"), ".md");
        if found.is_empty() {
            continue;
        }
        text.push_str(&format!("\n## {title}\n\n"));
        for path in found {
            let document = read_text(&path);
            let heading = document.lines().next().unwrap_or_default().trim_start_matches("# ");
            let name = path.file_name().expect("a name").to_string_lossy().into_owned();
            text.push_str(&format!("- [{heading}]({folder}/{name})\n"));
        }
    }
    assert_or_bless(&root().join("runbooks/README.md"), &text);
}

/// The first sentence of a runbook's Meaning.
fn meaning(reason: Reason) -> String {
    let text = fs::read_to_string(root().join(format!("runbooks/{reason}.md"))).unwrap_or_default();
    let body = text.split_once("## Meaning\n").map_or("", |(_, rest)| rest);
    let paragraph =
        body.trim_start().split("\n\n").next().unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
    paragraph.split_once(". ").map_or(paragraph.trim_end_matches('.'), |(sentence, _)| sentence).to_owned()
}

#[test]
fn the_guide_shows_the_real_output() {
    let mut gates = String::from("| gate | checks | default |\n|---|---|---|\n");
    for gate in GATES {
        gates.push_str(&format!("| `{}` | {} | {} |\n", gate.id, gate.doc, gate.default_policy));
    }
    let run = maint(&["check", "worker1", "--from", DUMP]);
    let blocked = format!("```\n{}```\n", run.stdout);
    let help = maint(&["--help"]).stdout;
    let codes = help.split_once("Exit codes:\n").expect("the help lists the exit codes").1;
    let codes = codes.lines().fold(String::from("```\n"), |text, line| text + line + "\n") + "```\n";
    let blocks = [
        ("gates", "gates", gates),
        ("checking", "blocked", blocked),
        ("checking", "exit codes", codes),
        ("checking", "dump", dump_line()),
    ];
    for (page, name, text) in blocks {
        let path = root().join(format!("runbooks/guide/{page}.md"));
        assert_or_bless(&path, &fill(&read_text(&path), name, &text));
    }
}

/// The shell command that saves a dump of all sources and the CRDs.
fn dump_line() -> String {
    let crds = ("/apis/apiextensions.k8s.io/v1".to_owned(), BTreeSet::from(["customresourcedefinitions"]));
    let mut groups = BTreeMap::from([crds]);
    for spec in SOURCES {
        let base = if spec.group.is_empty() { "/api".to_owned() } else { format!("/apis/{}", spec.group) };
        groups.entry(format!("{base}/{}", spec.version)).or_default().insert(spec.resource);
    }
    let path = |(base, resources): (String, BTreeSet<&str>)| match Vec::from_iter(resources).as_slice() {
        [only] => format!("{base}/{only}"),
        several => format!("{base}/{{{}}}", several.join(",")),
    };
    let paths = groups.into_iter().map(path).collect::<Vec<_>>().join(" ");
    format!("```sh\nfor list in {paths}; do kubectl get --raw $list; done > dump.json\n```\n")
}

#[test]
fn relative_links_resolve() {
    let pages = files("", ".md");
    assert!(pages.len() > 60, "found only {} pages", pages.len());
    let mut bad = Vec::new();
    for page in pages {
        let text = read_text(&page);
        let folder = page.parent().expect("a folder");
        let links = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#', ' ']).next());
        for link in links.filter(|link| !link.is_empty() && !link.starts_with("http")) {
            if !folder.join(link).exists() {
                bad.push(format!("{}: {link}", relative_path(&page)));
            }
        }
    }
    assert_none("broken links", &bad);
}

#[test]
fn decisions_are_numbered_consecutively() {
    let mut bad = Vec::new();
    for (index, path) in files("runbooks/decisions", ".md").iter().enumerate() {
        let name = path.file_name().expect("a name").to_string_lossy().into_owned();
        let expected = format!("{:04}", index + 1);
        if name.split('-').next() != Some(expected.as_str()) {
            bad.push(format!("{name}: expected number {expected}"));
        }
        let heading = read_text(path).lines().next().unwrap_or_default().to_owned();
        if !heading.starts_with(&format!("# {}", name.split('-').next().unwrap_or_default())) {
            bad.push(format!("{name} has the heading `{heading}`"));
        }
    }
    assert_none("decisions", &bad);
    // Every `decision NNNN` reference must exist.
    let known: Vec<String> = files("runbooks/decisions", ".md").iter().map(|path| relative_path(path)).collect();
    for page in files("", ".md") {
        for rest in read_text(&page).split("decision ").skip(1) {
            let number: String = rest.chars().take_while(char::is_ascii_digit).collect();
            let there = known.iter().any(|path| path.contains(&format!("/{number}-")));
            assert!(number.len() != 4 || there, "{} names decision {number}", relative_path(&page));
        }
    }
}

/// Puts text between `<!-- NAME -->` and `<!-- end of NAME -->`.
fn fill(document: &str, name: &str, text: &str) -> String {
    let (begin, end) = (format!("<!-- {name} -->\n"), format!("<!-- end of {name} -->\n"));
    let (before, rest) = document.split_once(&begin).unwrap_or_else(|| panic!("the page lacks {begin}"));
    let (_, after) = rest.split_once(&end).unwrap_or_else(|| panic!("the page lacks {end}"));
    format!("{before}{begin}{text}{end}{after}")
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

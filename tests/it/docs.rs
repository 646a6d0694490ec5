//! Checks that the documentation matches the code. `MAINT_BLESS=1` rewrites its generated parts.

use std::collections::BTreeSet;
use std::fs;

use maint_core::api::Reason;
use maint_core::gates::{COMMON_REASONS, GATES};

use crate::repository::file_name;
use crate::support::{maint, root};
use crate::tidy::{assert_none, assert_or_bless, files, read_text, relative_path};

const HEADINGS: [&str; 6] =
    ["## Meaning", "## Impact", "## Diagnosis", "## Mitigation", "## What maint does meanwhile", "## Override"];

#[test]
fn every_reason_has_a_runbook_with_its_headings() {
    let mut failures = Vec::new();
    for reason in Reason::ALL {
        let Ok(text) = fs::read_to_string(root().join(format!("runbooks/reasons/{reason}.md"))) else {
            failures.push(format!("runbooks/reasons/{reason}.md is missing"));
            continue;
        };
        if text.lines().next() != Some(&format!("# {reason}")) {
            failures.push(format!("runbooks/reasons/{reason}.md does not begin with `# {reason}`"));
        }
        let found: Vec<&str> = text.lines().filter(|line| line.starts_with("## ")).collect();
        // The last two are optional, because `maint explain` can derive them.
        let expected = HEADINGS.iter().enumerate().filter(|(index, heading)| *index < 4 || found.contains(heading));
        if expected.map(|(_, heading)| *heading).ne(found.iter().copied()) {
            failures.push(format!("runbooks/reasons/{reason}.md has the headings {found:?}"));
        }
        if !found.contains(&"## Override") && !text.contains("This is only a warning.") {
            failures.push(format!("runbooks/reasons/{reason}.md says neither that it only warns nor how to override"));
        }
    }
    for name in ["lost-lock", "stuck-drain", "broken-pair", "faulted-volumes-after-address-change", "inert-hpa", "halt"]
    {
        let path = root().join(format!("runbooks/operations/{name}.md"));
        if read_text(&path).lines().filter(|line| line.starts_with("## ")).ne(HEADINGS) {
            failures.push(format!("{} has other headings", relative_path(&path)));
        }
    }
    assert_none("runbooks", &failures);
    println!("figure gates.count {} gates", GATES.len());
    println!("figure reasons.count {} reasons", Reason::ALL.len());
}

#[test]
fn explain_says_what_happens_meanwhile_and_how_to_override() {
    let of_gates: BTreeSet<Reason> =
        GATES.iter().flat_map(|gate| gate.reasons).chain(COMMON_REASONS).copied().collect();
    for reason in crate::size::thin(of_gates, 5, 0) {
        let run = maint(&["explain", reason.as_str()]);
        let headings: Vec<&str> = run.stdout.lines().filter(|line| line.starts_with("## ")).collect();
        assert_eq!(headings, HEADINGS, "{run}");
        let (meanwhile, how) = (section_of(&run.stdout, HEADINGS[4]), section_of(&run.stdout, HEADINGS[5]));
        assert!(!meanwhile.is_empty() && !how.is_empty(), "{run}");

        let page = read_text(&root().join(format!("runbooks/reasons/{reason}.md")));
        if let Some((gate, _)) = page.split_once("Risk of [overriding `").and_then(|(_, rest)| rest.split_once('`')) {
            let advice = format!("For one run, add `--override {gate}=WHY` to its command.\nRisk: ");
            assert!(how.starts_with(&advice), "{run}");
        }
        for gate in GATES.iter().filter(|gate| !gate.id.can_override(reason)) {
            assert!(!how.contains(&format!("--override {}=", gate.id)), "{run}");
        }
    }
}

#[test]
fn explain_names_only_the_moments_of_the_gate() {
    let rows = [
        ("RookBlocksDrain", [true, false, false]),
        ("BackupRunning", [true, true, false]),
        ("LonghornVolumeDegraded", [true, true, true]),
        ("GraceTooLong", [false, false, false]),
    ];
    for (reason, expected) in rows {
        let run = maint(&["explain", reason]);
        let meanwhile = section_of(&run.stdout, HEADINGS[4]);
        let parts = ["At the start", "handover_timeout_seconds", "settle_timeout_seconds"];
        assert_eq!(parts.map(|part| meanwhile.contains(part)), expected, "{run}");
    }
}

/// The text below a heading in the output of `maint explain`.
fn section_of<'a>(output: &'a str, heading: &str) -> &'a str {
    let rest = output.split_once(heading).map_or("", |(_, rest)| rest);
    let end = rest.find("\n## ").or_else(|| rest.find("\nReported by: ")).unwrap_or(rest.len());
    rest[..end].trim()
}

#[test]
fn every_runbook_has_a_reason() {
    let failures: Vec<String> = files("runbooks/reasons", "")
        .iter()
        .map(|path| file_name(path))
        .filter(|name| name != "README.md")
        .filter(|name| !Reason::ALL.iter().any(|reason| format!("{reason}.md") == *name))
        .collect();
    assert_none("runbooks without a reason", &failures);
}

#[test]
fn the_runbook_index_is_up_to_date() {
    let mut text = String::from(
        "# Reasons\n\nThere is one runbook for each reason that maint reports, grouped by gate. `maint explain \
         REASON` prints it.\nGenerated from the gate table by `MAINT_BLESS=1 cargo test --test it docs`.\n",
    );
    let entry = |reason: Reason| format!("- [{reason}]({reason}.md): {}\n", reason.headline());
    let mut listed = BTreeSet::new();
    let mut section = |title: &str, reasons: &[Reason]| {
        text.push_str(&format!("\n## {title}\n\n"));
        for reason in reasons {
            listed.insert(*reason);
            text.push_str(&entry(*reason));
        }
    };
    section("Any gate", COMMON_REASONS);
    for gate in GATES {
        section(gate.id.as_str(), gate.reasons);
    }
    section("Custom gates", maint_core::gates::custom::REASONS);
    section("doctor and init", maint_core::setup::REASONS);
    let rest: Vec<Reason> = Reason::ALL.iter().copied().filter(|reason| !listed.contains(reason)).collect();
    if !rest.is_empty() {
        text.push_str("\n## Runs\n\n");
        for reason in rest {
            text.push_str(&entry(reason));
        }
    }
    assert_or_bless(&root().join("runbooks/reasons/README.md"), &text);
}

#[test]
fn the_lists_of_operations_and_decisions_are_up_to_date() {
    for (folder, index, prefix) in
        [("operations", "README.md", "operations/"), ("decisions", "decisions/README.md", "")]
    {
        let mut list = String::new();
        for (name, heading) in pages_in(folder) {
            list.push_str(&format!("- [{heading}]({prefix}{name})\n"));
        }
        let path = root().join("runbooks").join(index);
        assert_or_bless(&path, &fill(&read_text(&path), folder, &list));
    }
}

/// The file name and the heading of each page in a folder of `runbooks`, except its index.
fn pages_in(folder: &str) -> Vec<(String, String)> {
    let paths = files(&format!("runbooks/{folder}"), ".md");
    let pages = paths.iter().filter(|path| !path.ends_with("README.md")).map(|path| {
        let name = file_name(path);
        (name, read_text(path).lines().next().and_then(|line| line.strip_prefix("# ")).unwrap_or_default().to_owned())
    });
    pages.collect()
}

#[test]
fn relative_links_resolve() {
    let pages = files("", ".md");
    assert!(pages.len() > 60, "found only {} pages", pages.len());
    let mut failures = Vec::new();
    for page in pages {
        let text = read_text(&page);
        let folder = page.parent().expect("a folder");
        let links = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#', ' ']).next());
        for link in links.filter(|link| !link.is_empty() && !link.starts_with("http")) {
            if !folder.join(link).exists() {
                failures.push(format!("{}: {link}", relative_path(&page)));
            }
        }
    }
    assert_none("broken links", &failures);
}

#[test]
fn the_tests_that_the_threat_model_names_exist() {
    let sources: String =
        ["src", "tests"].iter().flat_map(|top| files(top, ".rs")).map(|file| read_text(&file)).collect();
    let page = read_text(&root().join("runbooks/development/security-tests.md"));
    let names: Vec<&str> = page.split('`').skip(1).step_by(2).filter(|code| code.contains('_')).collect();
    assert!(names.len() > 20, "found only {names:?}");
    let exists = |name: &str| sources.contains(&format!("fn {name}(")) || sources.contains(&format!("case(\"{name}\""));
    let missing: Vec<String> = names.into_iter().filter(|name| !exists(name)).map(String::from).collect();
    assert_none("tests that do not exist", &missing);
}

/// The manual's commands run in the checkout, and some of their files hold secrets, such as the Slack URL.
#[test]
fn git_ignores_the_files_that_the_manual_writes() {
    let writes =
        regex::Regex::new(r"(?: >>? ?| --output[ =]| tee (?:-a )?)([\w-]+(?:\.[\w-]+)*\.[a-z]+)(?:[\s`\x22;)]|$)");
    let writes = writes.expect("a pattern");
    let pages = [files("README.md", ""), files("runbooks", ".md"), files("deploy", ".md"), files("deploy", ".txt")];
    let scripts = files("deploy/image/archive", "");

    // In a source, only help texts and messages have commands.
    let mut lines: Vec<String> = Vec::new();
    for path in files("src/cli", ".rs").iter().chain(&files("src/core/setup", ".rs")) {
        lines.extend(read_text(path).lines().filter(|line| line.contains("maint ")).map(String::from));
    }
    lines.extend(pages.concat().iter().chain(&scripts).map(|path| read_text(path)));
    let written: BTreeSet<String> =
        lines.iter().flat_map(|text| writes.captures_iter(text)).map(|found| format!("/{}", &found[1])).collect();
    assert!(written.contains("/values.yaml") && written.contains("/amd64.tar"), "found only {written:?}");

    let ignored = read_text(&root().join(".gitignore"));
    let missing: Vec<String> = written.into_iter().filter(|name| !ignored.lines().any(|line| line == name)).collect();
    assert_none("add these lines to .gitignore", &missing);
}

/// Comments cite decisions by number, so the others keep theirs.
const REMOVED_DECISIONS: [u32; 5] = [16, 20, 21, 25, 26];

#[test]
fn decisions_are_numbered_consecutively() {
    let mut failures = Vec::new();
    let numbers = (1..).filter(|number| !REMOVED_DECISIONS.contains(number));
    for (number, (name, heading)) in numbers.zip(pages_in("decisions")) {
        if !name.starts_with(&format!("{number:04}-")) || !heading.starts_with(&format!("{number:04}: ")) {
            failures.push(format!("{name} with the heading `{heading}`: expected number {number:04}"));
        }
    }
    assert_none("decisions", &failures);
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

#[test]
fn the_examples_have_the_version_of_the_program() {
    let version = env!("CARGO_PKG_VERSION");
    let (image, tag) = ("registry.example/maint:", "newTag: \"");
    let examples = [
        ("config/maint.toml", image),
        ("deploy/image/README.md", image),
        ("deploy/image/Dockerfile", image),
        ("deploy/base/README.md", tag),
        ("tests/fixtures/deploy-overlay/kustomization.yaml", tag),
    ];
    for (path, prefix) in examples {
        let text = read_text(&root().join(path));
        let found: BTreeSet<&str> =
            text.split(prefix).skip(1).filter_map(|rest| rest.split([' ', '"', '\n']).next()).collect();
        assert_eq!(found, BTreeSet::from([version]), "{path}");
    }
}

/// Puts text between `<!-- NAME -->` and `<!-- end of NAME -->`.
pub fn fill(document: &str, name: &str, text: &str) -> String {
    let (begin, end) = (format!("<!-- {name} -->\n"), format!("<!-- end of {name} -->\n"));
    let (before, rest) = document.split_once(&begin).unwrap_or_else(|| panic!("the page lacks {begin}"));
    let (_, after) = rest.split_once(&end).unwrap_or_else(|| panic!("the page lacks {end}"));
    format!("{before}{begin}{text}{end}{after}")
}

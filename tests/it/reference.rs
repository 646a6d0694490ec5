//! Generates the pages of `runbooks/reference` from the code, and limits the size of the written manual.
//! `MAINT_BLESS=1` rewrites the pages.
//!
//! Most of their text is in the comments of the names that they list. A link there is relative to `runbooks/reference`.

use std::collections::BTreeMap;

use maint_core::gates::GATES;
use regex::Regex;
use serde_json::Value;

use crate::support::{maint, root};
use crate::tidy::{assert_or_bless, files, read_text, relative_path};

const GENERATED: &str = "This page is generated from the code by `MAINT_BLESS=1 cargo test --test it reference`.";
const MOST_PAGES: usize = 20;
const MOST_WORDS: usize = 16_000;

fn write(name: &str, title: &str, body: &str) {
    let path = root().join(format!("runbooks/reference/{name}.md"));
    assert_or_bless(&path, &format!("# {title}\n\n{GENERATED}\n{body}"));
}

fn source(path: &str) -> String {
    read_text(&root().join("src").join(path))
}

/// The first group of each match of the pattern, with the comment directly above the match.
fn commented(text: &str, pattern: &str) -> Vec<(String, String)> {
    let pattern = Regex::new(&format!(r"(?m)(?<comment>(?:^ *//.*\n)+) *{pattern}")).expect("a pattern");
    let mut found = Vec::new();
    for groups in pattern.captures_iter(text) {
        let lines = groups["comment"].lines().map(|line| line.trim_start().trim_start_matches('/'));
        let lines: Vec<&str> = lines.map(|line| line.strip_prefix(' ').unwrap_or(line)).collect();
        found.push((groups[2].to_owned(), lines.join("\n")));
    }
    assert!(!found.is_empty(), "nothing matches {pattern}");
    found
}

/// The values of a type of `names!`, with their comments.
fn values(path: &str, name: &str) -> Vec<(String, String)> {
    let text = source(path);
    let (_, rest) = text.split_once(&format!("    {name}, \"")).unwrap_or_else(|| panic!("{path} lacks {name}"));
    let (body, _) = rest.split_once("\n    }\n").expect("the end of the type");
    commented(body, r#"\w+ = "([^"]+)""#)
}

/// A section for each entry, which `maint explain` prints.
fn sections(title: &str, entries: &[(String, String)]) -> String {
    let mut text = format!("\n## {title}\n");
    for (name, comment) in entries {
        text.push_str(&format!("\n### {name}\n{comment}\n"));
    }
    text
}

fn table(title: &str, entries: &[(String, String)]) -> String {
    let mut text = format!("\n## {title}\n\n| Name | Meaning |\n|---|---|\n");
    for (name, comment) in entries {
        let words: Vec<&str> = comment.split_whitespace().collect();
        text.push_str(&format!("| `{name}` | {} |\n", words.join(" ").replace('|', "\\|")));
    }
    text
}

/// The subcommands that a help text lists below a heading.
fn listed_in(help: &str) -> Vec<String> {
    let entry = Regex::new(r"(?m)^  ([a-z][a-z-]+)  +[A-Z]").expect("a pattern");
    entry.captures_iter(help).map(|found| found[1].to_owned()).filter(|name| name != "help").collect()
}

#[test]
fn commands() {
    let all = maint(&["help", "--all"]).stdout;
    let (overview, codes) = all.split_once("\nExit codes:\n").expect("the exit codes");
    let mut text = format!("\n```text\n{overview}```\n\n## Exit codes\n\n```text\n{codes}```\n");

    let names = listed_in(overview);
    assert!(names.len() > 30, "{names:?}");
    for name in names {
        let help = maint(&["help", &name]).stdout;
        text.push_str(&format!("\n## maint {name}\n\n```text\n{help}```\n"));

        let nested = help.split_once("\nCommands:\n").and_then(|(_, rest)| rest.split("\n\n").next());
        for inner in listed_in(nested.unwrap_or_default()) {
            let help = maint(&["help", &name, &inner]).stdout;
            text.push_str(&format!("\n### maint {name} {inner}\n\n```text\n{help}```\n"));
        }
    }
    write("commands", "Commands", &text);
}

#[test]
fn gates() {
    let mut text = String::from(
        "\nPolicy `require` blocks a run, `warn` only reports, and `off` skips the gate. A gate that is unknown blocks.\n\
         `control`, `window` and `exclusive` are always required. See \
         [how to get past a gate](../guide/symptoms.md#get-past-a-gate-or-force-a-reboot).\n\n\
         | Gate | Checks | Default | Moments |\n|---|---|---|---|\n",
    );
    for gate in GATES {
        let moments: Vec<&str> = gate.moments.iter().map(|moment| moment.as_str()).collect();
        text.push_str(&format!(
            "| `{}` | {} | {} | {} |\n",
            gate.id,
            gate.doc,
            gate.default_policy,
            moments.join(", ")
        ));
    }
    text.push_str(&table("Moments", &values("core/api/gate.rs", "Moment")));
    write("gates", "Gates", &text);
}

#[test]
fn outcomes() {
    let mut checks = commented(&source("core/post_check.rs"), r#"ExtraCheck \{\s+id: "?([\w-]+)"#);
    for (name, _) in &mut checks {
        // Some are named by a constant.
        *name = name.to_lowercase().replace('_', "-");
    }

    let text = [
        "\n`maint explain NAME` prints a section of this page. An outcome can also be a [reason](../reasons/README.md).\n"
            .to_owned(),
        sections("Outcomes", &values("core/api/phase.rs", "Outcome")),
        sections("Phases", &values("core/api/phase.rs", "Phase")),
        sections("Checks of a post-check", &checks),
        sections("Health problems", &values("core/health.rs", "ProblemKind")),
        table("Levels of health", &values("core/health.rs", "Level")),
    ];
    write("outcomes", "Outcomes, phases, checks and health problems", &text.concat());
}

#[test]
fn notifications() {
    let text = [
        table("Receivers", &values("core/config/notify.rs", "ReceiverKind")),
        table("Kinds", &values("core/api/phase.rs", "MessageKind")),
        table("Attention", &values("core/api/v1alpha1/outbox.rs", "Attention")),
    ];
    write("notifications", "Kinds of notification", &text.concat());
}

#[test]
fn metrics() {
    let metric = r#"(?:Metric::\w+|registry\.register)\(\s*"(\w+)",\s*"([^"]+)",([^\n]*)"#;
    let metric = Regex::new(metric).expect("a pattern");
    let mut found = BTreeMap::new();
    for path in
        ["core/report/metrics.rs", "core/report/metrics/runs.rs", "engine/metrics.rs", "engine/notify/outboxes.rs"]
    {
        let text = source(path);
        for groups in metric.captures_iter(&text) {
            let is_counter =
                groups[3].contains(".counter()") || ["reconcile", "api_write_errors"].contains(&&groups[1]);
            found.insert(
                format!("maint_{}{}", &groups[1], if is_counter { "_total" } else { "" }),
                groups[2].to_owned(),
            );
        }
    }

    let text = [
        "\nEvery replica exports the metrics of its build, its configuration, its leadership, its reconciles and its writes.\n\
         Only the leader exports the others, so aggregate those with `max`. A value that could not be read has no series.\n\n\
         The categories of a failed write are `conflict`, `not-found`, `refused`, `forbidden`, `invalid`, `timeout`, `transport`,\n\
         `server` and `not-leading`. Some of the first three are normal. A node condition has the reason `MaintRun`.\n"
            .to_owned(),
        table("Metrics", &Vec::from_iter(found)),
        table("Node conditions", &values("core/monitor/conditions.rs", "NodeCondition")),
    ];
    write("metrics", "Metrics and node conditions", &text.concat());
}

#[test]
fn flags_of_kured() {
    let mut flags = values("core/kured/flag.rs", "Flag");
    assert_eq!(flags.len(), maint_core::kured::Flag::ALL.len());
    for (name, comment) in &mut flags {
        assert!(comment.contains("\nHonored") || comment.contains("\nRe"), "say what becomes of {name} with maint");
        name.insert_str(0, "--");
    }
    flags.sort();

    let legend = "\nWhatever stops kured alone also stops kured with maint.\n\n\
        - Honored: maint applies the flag, or kured still does.\n\
        - Replaced: a setting of maint takes its place.\n\
        - Reported: `maint doctor` reports a value that weakens or prevents a run.\n";
    write("kured", "kured's flags", &(legend.to_owned() + &table("Flags of kured 1.23.0", &flags)));
}

/// The fields of the `spec` and the `status` of each CRD.
fn fields_of_records() -> String {
    let mut text = String::new();
    for document in maint(&["crds"]).stdout.split("\n---\n") {
        let Ok(crd) = serde_saphyr::from_str::<Value>(document) else { continue };
        let Some(kind) = crd["spec"]["names"]["kind"].as_str() else { continue };
        let mut fields = Vec::new();
        for part in ["spec", "status"] {
            let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"][part]["properties"];
            for (name, field) in schema.as_object().expect("fields") {
                fields.push((format!("{part}.{name}"), field["description"].as_str().unwrap_or_default().to_owned()));
            }
        }
        text.push_str(&table(&format!("Fields of a {kind}"), &fields));
    }
    assert!(text.contains("`status.phase`"), "{text}");
    text
}

#[test]
fn fields() {
    let constant = r#"pub const (?:ANNOTATION|LABEL|TAINT|CONTROL|STATE)_\w+: [^=]+= \(?"([^"]+)""#;
    let mut names = commented(&source("core/api/names.rs"), constant);
    let reference = Regex::new(r",? see \[`[\w:]+`\]").expect("a pattern");
    for (_, comment) in &mut names {
        *comment = reference.replace_all(comment, "").into_owned();
        for (constant, value) in [
            ("CONTROL_CONFIG_MAP", "maint-control"),
            ("STATE_CONFIG_MAP", "maint-state"),
            ("LABEL_TEMPLATE_HASH", "pod-template-hash"),
            ("LABEL_EXCLUDED", "node.kubernetes.io/exclude-from-external-load-balancers"),
        ] {
            *comment = comment.replace(&format!("[`{constant}`]"), &format!("`{value}`"));
        }
    }

    let text = [
        "\n`kubectl explain maintenance --recursive` lists the nested fields.\n".to_owned(),
        table("Labels, annotations and ConfigMaps", &names),
        fields_of_records(),
        table("Kinds in `status.incidents`", &values("core/api/v1alpha1/incident.rs", "IncidentKind")),
        table("Verdicts of a window's report", &values("core/messages/window_results.rs", "WindowVerdict")),
        table("Values of `settingsSource.origin`", &values("core/state/installation.rs", "SettingsOrigin")),
        table("Values of `kured` in a status", &values("core/kured/gating.rs", "Gating")),
        table("Values of `expected` in a forecast", &values("core/preview/forecast.rs", "Expectation")),
        table("Causes in a plan's `leftOut`", &values("core/preview/night.rs", "LeftOutCause")),
        table("Values of a plan's `downtime[].until`", &values("core/drain/model/down_until.rs", "DownUntil")),
        table("Kinds of a plan's `notes`", &values("core/drain/preview/notes.rs", "NoteKind")),
        table("Kinds of a plan's `warnings`", &values("core/drain/preview/warnings.rs", "WarningKind")),
        table("Values of `runs[].effect`", &values("core/facts/stop.rs", "StopEffect")),
    ];
    write("fields", "Labels, fields and their values", &text.concat());
}

#[test]
fn the_written_manual_takes_one_evening() {
    let mut words = BTreeMap::new();
    for path in ["runbooks/guide", "runbooks/reference", "deploy"].iter().flat_map(|folder| files(folder, ".md")) {
        let text = read_text(&path);
        if !text.lines().take(3).any(|line| line == GENERATED) {
            words.insert(relative_path(&path), text.split_whitespace().count());
        }
    }

    let total: usize = words.values().sum();
    assert!((10..=MOST_PAGES).contains(&words.len()) && total <= MOST_WORDS, "{total} words: {words:#?}");
    println!("figure manual.pages {} pages", words.len());
    println!("figure manual.words {total} words");
}

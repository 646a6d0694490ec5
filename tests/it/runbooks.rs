//! Executes the maint commands and the TOML of the runbooks and the guide.

use std::collections::BTreeMap;

use crate::support::{DUMP, folder, maint, maint_with};
use crate::tidy::{assert_none, files, read_text, relative_path};

/// Subcommands that never end, have their own cluster or wait for the leader's next poll. They are only parsed.
const NOT_EXECUTED: [&str; 4] = ["serve", "demo", "canary", "notify"];

/// The name and text of each page for users.
fn pages() -> Vec<(String, String)> {
    let all = files("runbooks", ".md").into_iter().map(|path| (relative_path(&path), read_text(&path)));
    all.filter(|(name, _)| !["/decisions/", "/development/"].iter().any(|part| name.contains(part))).collect()
}

/// The commands in code blocks and in code spans. A span with only a subcommand is a name, not a command.
fn commands(page: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (index, part) in page.split("```").enumerate() {
        if index % 2 == 1 && part.starts_with("sh\n") {
            found.extend(part.replace("\\\n", "").lines().map(|line| line.trim().to_owned()));
        } else if index % 2 == 0 {
            let spans = part.split('`').skip(1).step_by(2).map(|span| span.split_whitespace().collect::<Vec<_>>());
            found.extend(spans.filter(|words| words.len() > 2).map(|words| words.join(" ")));
        }
    }
    found.retain(|line| line.starts_with("maint ") && !line.starts_with("maint NAME"));
    found
}

/// The arguments of a command for the demo cluster. Commands that would wait return at once.
fn arguments(line: &str, server: &str, config: &str) -> Vec<String> {
    let words = shlex::split(line).unwrap_or_else(|| panic!("unbalanced quotes: {line}"));
    let has = |flag: &str| words.iter().any(|word| word == flag);
    let words = words.iter().skip(1).map(String::as_str).take_while(|word| !["|", ">", "&&", "--"].contains(word));
    let node = if has("--from") { "worker2" } else { "n2" };
    let mut arguments: Vec<String> = Vec::new();
    for word in words.take_while(|word| !["--watch", "-w"].contains(word)) {
        let value = match (arguments.last().map(String::as_str), word) {
            (Some("--sweeps"), _) => "1",
            (Some("--nodes" | "--holder"), _) | (_, "NODE" | "$node" | "worker1" | "worker2") => node,
            (Some("--from"), _) => DUMP,
            (Some("--context"), _) => "maint-demo",
            (Some("--image"), _) => "maint.invalid/maint:new",
            (_, "NAME") if arguments[0] == "explain" => "Held",
            (_, "NAME") => "n1",
            (Some("--server"), _) => server,
            (_, "SUBCOMMAND") => "status",
            (_, "FILE" | "maint.toml") => config,
            (_, "GATE" | "ID") => "window",
            (_, "GATE=WHY") => "window=WHY",
            (_, "REASON") => "NodeNotReady",
            (_, "SHELL") => "bash",
            _ => word,
        };
        arguments.push(value.to_owned());
    }
    let extra: &[&str] = match arguments[0].as_str() {
        "reboot" | "run" | "shutdown" if !has("--dry-run") => &["--dry-run"],
        "post-check" if !has("--timeout") && !has("--from") => &["--timeout", "0s"],
        _ => &[],
    };
    let program: &[&str] = if arguments[0] == "run" { &["--", "/bin/sh"] } else { &[] };
    arguments.extend(extra.iter().chain(program).map(|word| (*word).to_owned()));
    arguments
}

/// A command may report any state of the cluster, but must not fail or be misused.
/// Only Linux has more than one loopback address by default.
#[cfg_attr(target_os = "linux", test)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "not a test here"))]
#[cfg_attr(target_os = "linux", ignore = "long")]
fn every_command_runs_against_the_demo() {
    let (_served, kubeconfig, config) = crate::demo::serve("observe");
    let text = std::fs::read_to_string(&kubeconfig).expect("a kubeconfig");
    let server = text.split_once("server: https://").and_then(|(_, rest)| rest.lines().next()).expect("its server");
    let mut distinct: BTreeMap<Vec<String>, String> = BTreeMap::new();
    for (name, text) in pages() {
        for line in commands(&text) {
            distinct.entry(arguments(&line, server, &config)).or_insert_with(|| format!("{name}: {line}"));
        }
    }
    distinct.retain(|arguments, _| !NOT_EXECUTED.contains(&arguments[0].as_str()));
    assert!(distinct.len() > 60, "found only {} commands", distinct.len());
    let failed = crate::size::thin(&distinct, 6, 0).filter_map(|(arguments, location)| {
        let run = maint_with(arguments, &[("KUBECONFIG", &kubeconfig)]);
        matches!(run.code, 1 | 2).then(|| format!("{location}\n{run}"))
    });
    assert_none("commands that fail", &failed.collect::<Vec<_>>());
    println!("figure runbooks.commands {} commands", crate::size::thin(&distinct, 6, 0).count());
}

#[test]
fn every_toml_block_is_a_configuration_that_the_gates_can_use() {
    let mut blocks: BTreeMap<String, String> = BTreeMap::new();
    for (name, text) in pages() {
        let toml = text.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix("toml\n"));
        blocks.extend(toml.map(|block| (block.to_owned(), name.clone())));
    }
    assert!(blocks.len() > 15, "found only {} blocks", blocks.len());
    let failed = crate::size::thin(&blocks, 4, 0).filter_map(|(block, name)| {
        let (_folder, path) = folder(&[("maint.toml", block)]);
        // With a dump, no gate sends a request.
        let run = maint(&["check", "worker2", "--from", DUMP, "--config", &format!("{path}/maint.toml")]);
        (![0, 3, 4].contains(&run.code)).then(|| format!("{name}\n{run}"))
    });
    assert_none("TOML that fails", &failed.collect::<Vec<_>>());
}

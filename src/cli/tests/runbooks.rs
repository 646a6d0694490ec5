//! Checks that every maint command in the runbooks parses.

use std::path::Path;

use clap::Parser as _;

use super::Cli;

/// Splits a line into arguments, up to a comment or a pipe. A double-quoted string becomes one argument.
fn arguments(line: &str) -> Vec<String> {
    let plain: String = line
        .split('"')
        .zip([false, true].into_iter().cycle())
        .map(|(part, quoted)| if quoted { "text" } else { part })
        .collect();
    plain.split_whitespace().take_while(|word| !["#", "|", ">"].contains(word)).map(str::to_owned).collect()
}

#[test]
fn every_runbook_command_parses() {
    let (mut count, mut bad) = (0, Vec::new());
    for folder in ["runbooks", "runbooks/operations", "runbooks/guide"] {
        let entries = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder).read_dir().expect("a folder");
        for path in entries.map(|entry| entry.expect("an entry").path()).filter(|path| path.is_file()) {
            let text = std::fs::read_to_string(&path).expect("a page");
            let code = text.split("```").skip(1).step_by(2).flat_map(str::lines);
            for line in code.filter(|line| line.starts_with("maint ")) {
                count += 1;
                bad.extend(
                    Cli::try_parse_from(arguments(line))
                        .err()
                        .map(|error| format!("{}: {line}: {error}", path.display())),
                );
            }
        }
    }
    assert!(count > 100 && bad.is_empty(), "of {count} commands:\n{}", bad.join("\n"));
}

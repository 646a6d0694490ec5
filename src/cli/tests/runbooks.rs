//! Checks that every maint command in the runbooks and in next steps parses. `tests/it/runbooks.rs` executes the former.

use clap::Parser as _;

use maint_core::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus};
use maint_core::api::{Action, Outcome, Phase, next_steps};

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
    let (mut count, mut failures) = (0, Vec::new());
    for folder in ["runbooks/reasons", "runbooks/operations", "runbooks/guide"] {
        for path in super::repository::files(folder, ".md") {
            let text = std::fs::read_to_string(&path).expect("a page");
            let code = text.split("```").skip(1).step_by(2).flat_map(str::lines);
            for line in code.filter(|line| line.starts_with("maint ")) {
                count += 1;
                failures.extend(
                    Cli::try_parse_from(arguments(line))
                        .err()
                        .map(|error| format!("{}: {line}: {error}", path.display())),
                );
            }
        }
    }
    assert!(count > 100 && failures.is_empty(), "of {count} commands:\n{}", failures.join("\n"));
}

#[test]
fn every_next_step_parses() {
    let mut commands = std::collections::BTreeSet::new();
    for (action, scope) in Action::ALL.iter().flat_map(|action| [(*action, "reboot"), (*action, "drain-only")]) {
        let (node_name, scope) = ("worker2".to_owned(), scope.to_owned());
        let spec = MaintenanceSpec { node_name, scope, action: action.into(), ..MaintenanceSpec::default() };
        for (phase, outcome) in
            Phase::ALL.iter().flat_map(|phase| Outcome::ALL.iter().map(move |outcome| (*phase, outcome)))
        {
            let (phase, outcome, reboots) = (phase.into(), outcome.to_string(), spec.scope == "reboot");
            let status =
                MaintenanceStatus { phase, outcome: outcome.as_str().into(), reboots, ..MaintenanceStatus::default() };
            commands.extend(next_steps("worker2-1", &spec, &status).into_iter().map(|step| step.command));
        }
    }
    assert!(commands.len() > 10, "{commands:?}");
    for command in
        commands.iter().flat_map(|command| command.line().split(" && ")).filter(|line| line.starts_with("maint "))
    {
        assert!(Cli::try_parse_from(arguments(command)).is_ok(), "{command}");
    }
}

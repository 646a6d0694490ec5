//! The help: subcommands in groups, examples, and suggestions for a subcommand that does not exist.

use std::ffi::OsString;
use std::fmt::Write as _;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, ArgMatches, Command, CommandFactory as _};
use maint_core::api::UnknownName;

use super::subcommands::{EVERYDAY, GROUPS, is_subcommand};
use super::terminal::{self, Stream, Text};
use super::{Cli, Exit, exit};

const FIRST_STEPS: &str = "\
Examples:
  maint demo  watch a simulated night
  maint init --values  prepare the installation
  maint reboot worker2  drain, reboot and verify a node
  maint help reboot  show the options and examples of a subcommand";

/// Examples of the subcommands that have no text of their own below their options: a command, two spaces, its purpose.
const EXAMPLES: &[&str] = &[
    "maint status  see what happens tonight, and whether anything needs you",
    "maint status --watch  follow a night",
    "maint show worker2  show the latest run of a node",
    "maint history --limit 5  list the last five runs",
    "maint report  read the report of the last window",
    "maint report post-check  read the service's latest post-check",
    "maint windows --at 2026-12-05T01:00:00Z  see whether a window is open at that time",
    "maint check  check all nodes",
    "maint check worker2 --manual  check one node as `maint reboot` would, without the window",
    "maint check worker2 --from DUMP -v  check a dump, and list the gates that pass too",
    "maint explain KubeletUnreachable  read the runbook of a reason",
    "maint reboot worker2  drain, reboot and verify a node",
    "maint reboot worker2 --dry-run  show what that would do",
    "maint reboot worker2 --yes --detach  request the reboot and return at once",
    "maint reboot worker2 --tonight  queue it for the next window",
    "maint reboot -l role=db --dry-run  show the order and the verdict of each node",
    "maint reboot --all  reboot every node, one after another",
    "maint run worker2 --scope service-restart -- ssh worker2 sudo systemctl restart k3s  restart k3s safely",
    "maint approve worker2  allow the reboot that a node has requested",
    "maint approve --all  allow all that wait",
    "maint done worker2  report the end of your work, if it needed no reboot",
    "maint resume worker2 --wait  verify a repaired node again",
    "maint cancel worker2  cancel a run, and roll it back if it is not committed",
    "maint cancel --all  cancel every request, also those of a rolling reboot",
    "maint halt --reason 'switch upgrade' --for 8h  pause all maintenance for eight hours",
    "maint skip worker2  keep a node up tonight",
    "maint hold worker2 --reason 'failing disk'  keep maint away from one node",
    "maint release worker2  allow maintenance of the node again",
    "maint breaker reset  allow unattended runs again after failures",
    "maint notify test  send a test notification to every receiver",
    "maint crds | kubectl apply -f -  install the CRDs for a trial without Helm",
    "maint completion bash > ~/.local/share/bash-completion/completions/maint  install for bash",
    "maint completion zsh > ~/.zfunc/_maint  install for zsh, with ~/.zfunc in fpath",
    "maint completion fish > ~/.config/fish/completions/maint.fish  install for fish",
];

/// Stands for the common options in the help of a subcommand.
const COMMON_OPTIONS: &str = "`maint help --all` lists the common options, such as --context, -o and -v.";
/// Ends `maint --help`.
const MORE: &str = "`maint help --all` lists all subcommands, the common options and the exit codes.";

/// Options that other tools have, the subcommands on which users try them, and what to use. clap's own advice for them
/// would mislead.
const FOREIGN_OPTIONS: &[(&str, &[&str], &str)] = &[
    ("--force", &["reboot", "run"], "--override GATE=WHY passes one gate, and --yes skips the question"),
    ("--pre", &["check"], "`maint doctor --pre` checks a cluster before the installation"),
];

/// A subcommand that is easily taken for another, the mistake that shows it, and what the user may have meant.
const MIX_UPS: &[(&str, ErrorKind, &str)] = &[
    (
        "resume",
        ErrorKind::MissingRequiredArgument,
        "`maint unhalt` ends a halt; `maint release NODE` ends a hold or a skip",
    ),
    (
        "release",
        ErrorKind::MissingRequiredArgument,
        "`maint unhalt` ends a halt; `maint lock release` frees kured's lock",
    ),
    ("halt", ErrorKind::UnknownArgument, "`maint hold NODE` keeps maint away from one node"),
    ("unhalt", ErrorKind::UnknownArgument, "`maint release NODE` ends the hold of one node"),
    (
        "shutdown",
        ErrorKind::UnknownArgument,
        "`maint reboot NODE --scope power-off --action external` prepares one node for a power-off",
    ),
];

/// Words from other tools, and what they are called here.
const SYNONYMS: &[(&[&str], &str)] = &[
    (&["stop", "pause", "suspend", "freeze", "disable"], "`maint halt` pauses all maintenance"),
    (&["continue", "unpause", "unfreeze", "enable"], "`maint unhalt` ends a halt; `maint resume` continues a Held run"),
    (
        &["uncordon"],
        "`maint resume NODE` verifies and uncordons the node of a Held run; `maint release NODE` ends a hold",
    ),
    (&["unhold"], "`maint release NODE` ends a hold"),
    (&["cordon", "exclude"], "`maint hold NODE` keeps maint away from a node"),
    (
        &["drain", "exec"],
        "`maint run NODE --scope reboot -- COMMAND` drains a node and runs a command; `maint plan NODE` previews it",
    ),
    (&["poweroff", "power-off"], "`maint shutdown` stops all applications before the whole cluster is switched off"),
    (&["restart"], "`maint reboot NODE` drains, reboots and verifies a node"),
    (&["abort", "delete"], "`maint cancel NODE` cancels a run"),
    (&["describe", "log", "logs", "events"], "`maint show NODE` shows a run and its timeline"),
    (&["get", "list", "ls", "runs"], "`maint history` lists runs; `maint status` lists nodes"),
    (&["health", "info", "nodes", "watch"], "`maint status` shows the current state"),
    (&["unlock"], "`maint lock release` removes a holder from kured's lock"),
    (&["validate", "lint"], "`maint config check FILE` validates a configuration"),
    (&["install", "setup"], "`maint init` suggests a configuration for a cluster"),
    (&["uninstall"], "`helm uninstall` removes maint; see Uninstall in deploy/README.md"),
    (&["dump"], "`maint snapshot` saves a cluster for --from"),
];

/// The command line with the help that fits one screen.
pub fn command() -> Command {
    let command = Cli::command();
    let body = format!("{}{}\n\n{MORE}", groups(&command, EVERYDAY), layout(FIRST_STEPS));
    with_help(command, &body)
}

/// The command line with the help that lists everything.
fn complete() -> Command {
    let command = Cli::command();
    let body = format!("{}{}\n{{options}}\n\n{}", groups(&command, GROUPS), heading("Options:"), layout(exit::HELP));
    with_help(command, &body)
}

/// Parses this process's arguments. Like any other help, that of `maint help --all` is returned as an error.
pub fn matches() -> Result<ArgMatches, clap::Error> {
    let words: Vec<OsString> = std::env::args_os().skip(1).collect();
    if words == ["help", "--all"] || words == ["--help", "--all"] {
        return complete().try_get_matches_from(["maint", "--help"]);
    }
    command().try_get_matches()
}

/// The text around the options is part of the template, where clap does not wrap it.
fn with_help(command: Command, body: &str) -> Command {
    let command = command.bin_name("maint");
    let template = format!("{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{body}");

    let common: Vec<Arg> = command.get_arguments().filter(|option| option.is_global_set()).cloned().collect();
    command.help_template(template).mut_subcommands(|subcommand| with_hidden(with_examples(subcommand), &common))
}

/// clap copies a global option only to a subcommand that has none of that name, so a hidden copy takes its place.
fn with_hidden(command: Command, common: &[Arg]) -> Command {
    let missing = common.iter().filter(|option| command.get_arguments().all(|own| own.get_id() != option.get_id()));
    let hidden: Vec<Arg> = missing.map(|option| option.clone().hide(true)).collect();
    command.args(hidden)
}

fn heading(text: &str) -> String {
    let style = *clap::builder::Styles::default().get_header();
    format!("{style}{text}{style:#}")
}

fn groups(command: &Command, groups: &[(&str, &[&str])]) -> String {
    let width = groups.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max().unwrap_or_default();
    let mut text = String::new();
    for (title, names) in groups {
        let _ = writeln!(text, "{}", heading(&format!("{title}:")));
        for subcommand in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = subcommand.get_about().map_or_default(ToString::to_string);
            let about = about.trim_end_matches(" (read-only)").trim_end_matches(" (needs no cluster)");
            let _ = writeln!(text, "  {:width$}  {about}", subcommand.get_name());
        }
        text.push('\n');
    }
    text
}

fn with_examples(command: Command) -> Command {
    let own = command.get_after_help().map(ToString::to_string);
    let listed = EXAMPLES.iter().filter(|example| example.split(' ').nth(1) == Some(command.get_name()));
    let listed: Vec<&str> = listed.copied().collect();
    let mut parts = Vec::new();
    if !listed.is_empty() {
        parts.push(format!("Examples:\n  {}", listed.join("\n  ")));
    }
    parts.extend(own);
    with_text(command, &parts.join("\n\n"))
}

fn with_own_text(command: Command) -> Command {
    let text = command.get_after_help().map_or_default(ToString::to_string);
    with_text(command, &text)
}

fn with_text(command: Command, text: &str) -> Command {
    let head = "{about-with-newline}\n{usage-heading} {usage}\n\n{all-args}";
    // clap fills in a text that only the long help has.
    let tail = if text.is_empty() { "{after-help}".to_owned() } else { format!("\n\n{}", layout(text)) };
    command.help_template(format!("{head}\n\n{COMMON_OPTIONS}{tail}")).mut_subcommands(with_own_text)
}

/// Styles the headings, and puts the purpose of each example in a comment above it, so that both can be copied.
fn layout(text: &str) -> String {
    let mut is_example = false;
    let mut lines = Vec::new();
    for line in terminal::refill(text).lines() {
        lines.push(match line {
            "Examples:" | "Exit codes:" => {
                is_example = line == "Examples:";
                heading(line)
            }
            _ if is_example && line.starts_with("  ") => example(line.trim_start()),
            _ => line.to_owned(),
        });
    }
    lines.join("\n")
}

/// Lays out a command, which two spaces may separate from its purpose.
fn example(text: &str) -> String {
    let declared = maint_core::text::command::Command::verbatim;
    match text.split_once("  ") {
        Some((line, purpose)) => format!("  # {}\n  {}", purpose.trim_start(), declared(line)),
        None => format!("  {}", declared(text)),
    }
}

/// Prints the help, the version or a usage error, and returns the exit code.
pub fn report(error: &clap::Error) -> Exit {
    let (stream, exit) =
        if error.use_stderr() { (Stream::Stderr, Exit::Usage) } else { (Stream::Stdout, Exit::Success) };
    // A mistake below a subcommand, as in `maint lock shw`, is left to clap.
    let subcommand =
        std::env::args_os().skip(1).filter_map(|word| word.into_string().ok()).find(|word| is_subcommand(word));
    let text = match (error.get(ContextKind::InvalidSubcommand), subcommand) {
        (Some(word), None) if error.kind() == ErrorKind::InvalidSubcommand => unknown(&word.to_string()).to_string(),
        (_, Some(subcommand)) if let Some(text) = foreign_option(error, &subcommand) => text,
        (_, subcommand) => {
            let text = if stream.has_color() { error.render().ansi().to_string() } else { error.render().to_string() };
            text + &mix_up(error, &subcommand.unwrap_or_default()).unwrap_or_default()
        }
    };
    match terminal::rendered(stream, &text) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Exit::Error,
        _ => exit,
    }
}

/// The error for one of [`FOREIGN_OPTIONS`].
fn foreign_option(error: &clap::Error, subcommand: &str) -> Option<String> {
    if error.kind() != ErrorKind::UnknownArgument {
        return None;
    }
    let argument = error.get(ContextKind::InvalidArg)?.to_string();
    let (.., hint) = FOREIGN_OPTIONS
        .iter()
        .find(|(option, subcommands, _)| *option == argument && subcommands.contains(&subcommand))?;
    Some(format!("error: unexpected argument '{argument}' found\n  hint: {hint}\n"))
}

/// The hint for a node that a subcommand needs or does not take. A misspelled option is another mistake.
fn mix_up(error: &clap::Error, subcommand: &str) -> Option<String> {
    let (.., hint) = MIX_UPS.iter().find(|(name, kind, _)| *name == subcommand && *kind == error.kind())?;
    let is_option = error.get(ContextKind::InvalidArg).is_some_and(|argument| argument.to_string().starts_with('-'));
    (!is_option).then(|| format!("hint: {hint}\n"))
}

fn unknown(word: &str) -> Text {
    let lower = word.to_lowercase();
    let known = GROUPS.iter().flat_map(|(_, names)| names.iter()).map(ToString::to_string).collect();
    let synonym = SYNONYMS.iter().find(|(words, _)| words.contains(&lower.as_str()));
    let hint = match (synonym, UnknownName::new("subcommand", &lower, known).nearest) {
        (Some((_, hint)), _) => (*hint).to_owned(),
        (None, Some(name)) => format!("did you mean `maint {name}`?"),
        (None, None) => "`maint help --all` lists the subcommands".to_owned(),
    };
    Text::from([format!("error: unrecognized subcommand '{word}'"), format!("  hint: {hint}")])
}

#[cfg(test)]
mod tests {
    use maint_core::api::{POWER_OFF_SCOPE, reboot_command};
    use maint_core::text::command::plain;

    use super::*;

    #[test]
    fn every_subcommand_is_in_one_group() {
        for command in Cli::command().get_subcommands().filter(|other| !other.is_hide_set()) {
            let groups = GROUPS.iter().filter(|(_, names)| names.contains(&command.get_name())).count();
            assert_eq!(groups, 1, "add `{}` to GROUPS", command.get_name());
        }
    }

    #[test]
    fn every_example_is_shown_and_parses() {
        let mut root = command();
        let mut helps = vec![root.render_long_help().to_string()];
        for command in root.get_subcommands_mut() {
            helps.push(command.render_long_help().to_string());
            helps.extend(command.get_subcommands_mut().map(|nested| nested.render_long_help().to_string()));
        }
        let helps = helps.join("\n");
        let helps = plain(&helps);
        let shown: Vec<&str> = helps.lines().filter(|line| line.starts_with("  maint ")).collect();
        for example in EXAMPLES {
            let (line, _) = example.split_once("  ").expect("a purpose");
            assert!(shown.iter().any(|example| example.trim() == line), "not shown: {line}");
        }
        for line in shown {
            let words = shlex::split(line).expect("shell words");
            let parsed =
                command().try_get_matches_from(words.iter().take_while(|word| !["|", ">"].contains(&word.as_str())));
            assert!(parsed.as_ref().err().is_none_or(|error| !error.use_stderr()), "{line}: {parsed:?}");
        }
    }

    #[test]
    fn the_common_options_are_listed_once_and_work_everywhere() {
        command().debug_assert();
        let parse = |line: &str| command().try_get_matches_from(line.split(' '));
        let help = |line| parse(line).expect_err("the help").to_string();

        assert!(complete().render_long_help().to_string().contains("--kubeconfig"));
        for line in ["maint start --help", "maint help start", "maint lock show -h"] {
            let text = help(line);
            assert!(!text.contains("--kubeconfig") && text.matches("Examples:").count() <= 1, "{text}");
        }
        for line in ["maint --context a lock show", "maint lock --context a show", "maint lock show --context a"] {
            assert_eq!(parse(line).expect("valid").get_one::<String>("context").expect("a context"), "a");
        }
    }

    #[test]
    fn the_first_help_fits_one_screen_and_leads_to_the_rest() {
        let help = command().term_width(80).render_long_help().to_string();
        let rows: usize = plain(&help).lines().map(|line| line.chars().count().div_ceil(80).max(1)).sum();
        assert!(rows <= 45 && help.contains("maint help --all"), "{rows} rows: {help}");

        for name in EVERYDAY.iter().flat_map(|(_, names)| *names) {
            assert!(help.contains(&format!("\n  {name} ")), "{name}: {help}");
        }
    }

    #[test]
    fn a_subcommand_that_is_taken_for_another_names_it() {
        let power_off = reboot_command("NODE", POWER_OFF_SCOPE, None);
        let rows = [
            ("resume", Some("`maint unhalt`")),
            ("release", Some("`maint unhalt`")),
            ("halt n1", Some("`maint hold NODE`")),
            ("unhalt n1", Some("`maint release NODE`")),
            ("shutdown n1", Some(power_off.line())),
            ("halt --raeson disk", None),
        ];
        for (line, expected) in rows {
            let words: Vec<&str> = line.split(' ').collect();
            let error = command().try_get_matches_from([&["maint"], words.as_slice()].concat()).expect_err("a mistake");
            let hint = mix_up(&error, words[0]);
            assert_eq!(hint.is_some(), expected.is_some(), "{line}");
            assert!(hint.unwrap_or_default().contains(expected.unwrap_or_default()), "{line}");
        }
    }

    #[test]
    fn suggests_by_meaning_and_then_by_spelling() {
        let rows = [
            ("stop", "`maint halt`"),
            ("pause", "`maint halt`"),
            ("unhold", "`maint release NODE`"),
            ("uncordon", "`maint resume NODE`"),
            ("uninstall", "`helm uninstall`"),
            ("stauts", "`maint status`?"),
            ("Reboot", "`maint reboot`?"),
            ("postcheck", "`maint post-check`?"),
            ("frobnicate", "`maint help --all`"),
        ];
        for (word, expected) in rows {
            assert!(unknown(word).contains(expected), "{}", unknown(word));
        }
    }
}

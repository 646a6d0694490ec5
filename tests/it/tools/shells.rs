//! Pastes each shell block of the manual into interactive shells, in which no program exists.

use std::process::{Command, Stdio};

use crate::support::folder;
use crate::tidy::{assert_none, files, read_text, relative_path};

/// Each shell calls its own function for a command that it does not find. It records the arguments.
const RECORDER: &str = r#"record() { printf '%s\n' "$(printf '<%s>' "$@")" >>"$HOME/commands"; }
command_not_found_handle() { record "$@"; }
command_not_found_handler() { record "$@"; }
PATH=/nonexistent
"#;

/// The commands that a shell would run. Those of a pipeline start in any order.
fn commands(shell: &[&str], block: &str) -> Vec<String> {
    // A command with a path would not be looked up.
    let block = block
        .replace("deploy/image/", "deploy-image-")
        .replace("deploy/upgrade", "deploy-upgrade")
        .replace("tests/nodes/", "tests-nodes-");
    let (_folder, home) = folder(&[("input", &format!("{RECORDER}{block}\nexit\n")), ("commands", "")]);
    // Without a terminal of its own, an interactive shell reads the file.
    Command::new("setsid")
        .args(["--wait", "timeout", "--signal=KILL", "20"])
        .args(shell)
        .env_clear()
        .envs([("HOME", home.as_str()), ("PATH", "/usr/bin:/bin")])
        .current_dir(&home)
        .stdin(std::fs::File::open(format!("{home}/input")).expect("the input"))
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .expect("the shell runs");
    let mut found: Vec<String> =
        read_text(format!("{home}/commands").as_ref()).lines().map(|line| line.replace(&home, "~")).collect();
    found.sort();
    found
}

fn differs(block: &str) -> Option<String> {
    let (bash, zsh) = (commands(&["bash", "--norc", "-i"], block), commands(&["zsh", "-f", "-i", "-s"], block));
    (bash != zsh).then(|| format!("{block}bash: {bash:?}\nzsh: {zsh:?}"))
}

#[test]
#[ignore = "needs zsh"]
fn bash_and_zsh_run_the_same_commands() {
    assert_eq!(commands(&["zsh", "-f", "-i", "-s"], "maint 'a b'"), ["<maint><a b>"]);
    for known in ["maint status # a comment\n", "kubectl get nodes -o jsonpath={.items[*].spec}\n"] {
        assert!(differs(known).is_some(), "{known}");
    }
    let mut failures = Vec::new();
    for page in files("", ".md") {
        let text = read_text(&page);
        let blocks = text.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
        failures.extend(blocks.filter_map(differs).map(|why| format!("{}: {why}", relative_path(&page))));
    }
    assert_none("blocks", &failures);
}

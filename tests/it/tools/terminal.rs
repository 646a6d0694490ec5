//! Runs subcommands in an 80-column pseudo-terminal, which util-linux's `script` provides.

use std::process::{Command, Stdio};

use crate::page::Demo;
use crate::support::root;

/// Runs a shell command. Returns what stays on the screen, without colors.
fn in_terminal(demo: &Demo, command: &str) -> String {
    let folder = std::path::Path::new(env!("CARGO_BIN_EXE_maint")).parent().expect("a folder");
    let output = Command::new("script")
        .args(["-qec", &format!("stty cols 80 rows 50; {command}"), "/dev/null"])
        .env_clear()
        .envs([("LANG", "C.UTF-8"), ("TERM", "xterm"), ("KUBECONFIG", &demo.kubeconfig)])
        .env("PATH", format!("{}:/usr/bin:/bin", folder.display()))
        .current_dir(root())
        .stdin(Stdio::null())
        .output()
        .expect("script runs");
    let erased = regex::Regex::new(r"[^\n]*\x1b\[2K|\x1b\[[0-9;]*m|\r").expect("a pattern");
    erased.replace_all(&String::from_utf8_lossy(&output.stdout), "").into_owned()
}

#[test]
#[ignore = "needs script"]
fn output_fits_the_terminal_and_text_stays_text() {
    let demo = Demo::start("stuck-pod");
    let hostile = r#"--as "$(printf 'a\033[2Jb')" --reason "$(printf 'x\033]0;title\007\342\200\256\nFORGED')""#;
    let (hold, halt) = (format!("hold n3 {hostile}"), format!("halt {hostile}"));
    let subcommands = [
        &hold,
        &hold,
        &halt,
        &halt,
        "status",
        "check",
        "check n3 -v",
        "plan",
        "plan n3",
        "doctor",
        "history",
        "report",
        "show n1",
        "windows",
        "matrix",
        "lock show",
        "post-check --timeout 0s",
        "reboot n3 --dry-run",
        "release n3",
        "unhalt",
        "explain",
        "explain Halted",
        "--help",
        "plan --help",
        "stop",
    ];
    for subcommand in subcommands {
        let screen = in_terminal(&demo, &format!("maint {subcommand}"));
        assert!(!screen.is_empty() && !screen.contains(['\u{1b}', '\u{7}', '\u{202e}']), "{subcommand}: {screen:?}");
        for line in screen.lines() {
            let is_command =
                ["maint ", "kubectl "].iter().any(|program| line.trim_start_matches([' ', '`']).starts_with(program));
            assert!(line.chars().count() <= 80 || is_command, "{subcommand}: {line}");
            assert!(!line.trim_start().starts_with("FORGED"), "{subcommand}: {screen}");
        }
    }

    assert!(in_terminal(&demo, "maint check n3").contains("(-v shows all)"));
    assert!(in_terminal(&demo, "maint check n3 -v").contains("√ coredns-replicas"));
    let piped = in_terminal(&demo, "maint check n3 | cat");
    assert!(piped.contains("√ coredns-replicas") && piped.lines().any(|line| line.len() > 120), "{piped}");
    let watched = in_terminal(&demo, "timeout --foreground -s INT 6 maint status -w --interval 1s");
    assert!(watched.matches("\u{1b}[H\u{1b}[Jevery 1s").count() > 1, "{watched}");
}

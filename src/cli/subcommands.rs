//! The names of the subcommands.

/// The subcommands of `maint --help`.
pub const EVERYDAY: &[(&str, &[&str])] = &[
    ("See what is happening", &["status", "show", "history", "report", "explain"]),
    ("Check a cluster (read-only)", &["check", "plan", "post-check", "doctor"]),
    ("Maintain nodes", &["reboot", "resume", "cancel", "shutdown", "start"]),
    ("Pause", &["halt", "unhalt"]),
];

/// Every subcommand, in the order of `maint help --all`.
pub const GROUPS: &[(&str, &[&str])] = &[
    ("See what is happening", &["status", "show", "history", "report", "windows"]),
    ("Check a cluster (read-only)", &["check", "plan", "doctor", "matrix", "post-check", "explain", "snapshot"]),
    ("Maintain a node", &["reboot", "run", "approve", "done", "resume", "cancel"]),
    ("Power the cluster off and on", &["shutdown", "start"]),
    ("Pause and protect", &["halt", "unhalt", "skip", "hold", "release", "breaker", "lock"]),
    ("Set up", &["init", "config", "notify", "crds", "completion", "version"]),
    ("Try it without a cluster", &["demo"]),
    ("Run in the cluster", &["serve", "canary"]),
];

/// Whether a word is a subcommand.
pub fn is_subcommand(word: &str) -> bool {
    word == "help" || GROUPS.iter().any(|(_, names)| names.contains(&word))
}

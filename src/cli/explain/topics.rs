//! What `maint explain` knows besides gates and reasons: outcomes, phases, the checks of a post-check, health
//! problems and operations.

/// One section for each outcome, phase, check and health problem, headed `### NAME`.
const REFERENCE: &str = include_str!("../../../runbooks/reference/outcomes.md");

/// The group whose sections state the condition for passing. Alone, that would read as the state of the cluster.
const CHECKS: &str = "Checks of a post-check";
const CHECK_CONTEXT: &str =
    "This is a check of `maint post-check`, which shows its result for your cluster.\n\nWhat it verifies: ";

macro_rules! operations {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../../../runbooks/operations/", $name, ".md"))),)*]
    };
}

const OPERATIONS: &[(&str, &str)] = operations![
    "broken-pair",
    "custom-gates",
    "failing-receiver",
    "faulted-volumes-after-address-change",
    "halt",
    "inert-hpa",
    "lost-lock",
    "no-leader",
    "old-kernel",
    "overdue-reboot",
    "pending-after-power-on",
    "removed-during-a-run",
    "repeated-reboots",
    "shutdown-fails",
    "stuck-drain",
];

/// A name and its explanation.
pub(super) struct Topic {
    /// The heading of its group, such as `Outcomes`.
    pub group: &'static str,
    pub name: &'static str,
    /// Markdown.
    pub text: String,
}

/// All topics, by group.
pub(super) fn all() -> Vec<Topic> {
    let mut topics = Vec::new();
    for (group, sections) in REFERENCE.split("\n## ").skip(1).filter_map(|part| part.split_once('\n')) {
        for (name, body) in sections.split("\n### ").skip(1).filter_map(|part| part.split_once('\n')) {
            let context = if group == CHECKS { CHECK_CONTEXT } else { "" };
            topics.push(Topic { group, name, text: format!("# {name}\n\n{context}{}\n", body.trim()) });
        }
    }
    topics.extend(OPERATIONS.iter().map(|&(name, text)| Topic { group: "Operations", name, text: text.to_owned() }));
    topics
}

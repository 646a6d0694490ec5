//! What `maint explain` knows besides gates and reasons: outcomes, phases, the checks of a post-check, health
//! problems and operations.

/// One section for each outcome, phase and check, headed `### NAME`.
const REFERENCE: &str = include_str!("../../../runbooks/guide/outcomes.md");
/// Its table has one row for each problem.
const HEALTH: &str = include_str!("../../../runbooks/guide/health.md");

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
    "overdue-reboot",
    "removed-during-a-run",
    "repeated-reboots",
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
            topics.push(Topic { group, name, text: format!("# {name}\n\n{}\n", body.trim()) });
        }
    }
    for row in HEALTH.lines().filter_map(|line| line.strip_prefix("| `")) {
        let cells: Vec<&str> = row.trim_end_matches(" |").split(" | ").collect();
        if let [name, level, when, ends] = cells[..] {
            let name = name.trim_end_matches('`');
            let text = format!("# {name}\n\nLevel: {level}.\n\nReported when {when}.\n\nIt ends when {ends}.\n");
            topics.push(Topic { group: "Health problems", name, text });
        }
    }
    topics.extend(OPERATIONS.iter().map(|&(name, text)| Topic { group: "Operations", name, text: text.to_owned() }));
    topics
}

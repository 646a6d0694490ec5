//! A message as its reader understands it, from its text alone.

use maint_core::api::v1alpha1::OutboxEntry;
use maint_core::config::Severity;
use maint_core::report::delivery::{Origin, Subscription, verbatim};

/// More bytes than any message has.
const UNCUT: usize = 20_000;
/// The words with which a message says how soon its reader is needed.
const CALLS: [&str; 3] = ["needs you", "act before the window", "tomorrow is soon enough"];
/// How a command that ends its line begins: in a step, or in a sentence.
const COMMAND_STARTS: [&str; 4] = [":  maint ", ":  kubectl ", "run: maint ", "run: kubectl "];

/// The text that the chat has received.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(crate) text: String,
}

impl Message {
    /// The most characters that a lock screen shows.
    const FIRST_LINE_CHARACTERS: usize = 80;
    /// The most characters of an alert, without its commands.
    pub(crate) const ALERT_CHARACTERS: usize = 400;

    /// What a chat shows of a notification. `is_outdated` is whether a later one has replaced it.
    pub(crate) fn of(entry: &OutboxEntry, is_outdated: bool, origin: &Origin) -> Self {
        Self { text: Subscription::Chat(Severity::Info).layout(entry, is_outdated, origin).text(UNCUT, verbatim) }
    }

    /// Whether a phone would not show all of the first line.
    pub(crate) fn is_truncated(&self) -> bool {
        self.first_line().contains('…') || self.first_line().chars().count() > Self::FIRST_LINE_CHARACTERS
    }

    pub(crate) fn first_line(&self) -> &str {
        self.text.lines().next().unwrap_or_default()
    }

    /// Whether it asks for action.
    pub(crate) fn is_alert(&self) -> bool {
        let text = self.text.to_lowercase();
        CALLS.iter().any(|words| text.contains(words))
    }

    pub(crate) fn is_reminder(&self) -> bool {
        self.first_line().contains("reminder")
    }

    /// Its length without the commands, which are in backticks or end their line.
    pub(crate) fn characters(&self) -> usize {
        let of_line = |line: &str| {
            let prose: String = line.split('`').step_by(2).collect();
            let starts = COMMAND_STARTS.iter().filter_map(|start| prose.find(start));
            prose[..starts.min().unwrap_or(prose.len())].chars().count() + 1
        };
        self.text.lines().map(of_line).sum()
    }

    /// The text on one line, for the diary.
    pub(crate) fn summary(&self) -> String {
        self.text.replace('\n', " | ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_counts_all_but_the_commands() {
        let length = |text: &str| Message { text: text.to_owned() }.characters();
        assert_eq!(length("Fix it, and run: maint resume n1"), length("Fix it, and "));
        assert_eq!(length("See `maint status` now"), length("See  now"));
        assert_eq!(length("The run: it is held"), 20);
    }
}

//! Counts the messages, the silence and the harm, and compares them with their targets.

use jiff::SignedDuration;

use super::{Case, Problem, State};
use crate::message::Message;
use crate::scenarios::year::Year;

/// Whole days on which a node was overdue, and no alert had said so.
const SILENT_DAYS: &str = "silent_days";
/// Repeated acceptances, and commands for a problem that maint can pass by itself.
pub(super) const NEEDLESS_COMMANDS: &str = "needless_commands";
/// Further alerts for the same problem, other than reminders.
const REPEATED_ALERTS: &str = "repeated_alerts";
/// Reports in the chat that have nothing to say.
const QUIET_MESSAGES: &str = "quiet_messages";
/// Reboots that did harm of which the cluster had shown a sign before their run.
const REBOOTS_INTO_A_FAULT: &str = "reboots_into_a_fault";
/// Alerts and reminders while there was no problem.
const FALSE_ALERTS: &str = "false_alerts";
/// Problems that broke an application or stopped the reboots, and had no alert.
const MISSING_ALERTS: &str = "missing_alerts";
/// Problems at whose end a node still waited for its reboot.
const STALLS: &str = "stalls";
/// Drains that reached their deadline.
const FUTILE_DRAINS: &str = "futile_drains";
/// All repairs and acceptances.
pub(super) const COMMANDS: &str = "commands";
/// All messages in the chat that ask for action, other than reminders.
const ALERTS: &str = "alerts";
const REMINDERS: &str = "reminders";

/// Alerts and reminders.
pub(super) const CALLS: &str = "calls";
/// Failures that no alert has named in time, days of a stall after its limit, and reports that omit a failure or a halt.
pub(super) const UNTOLD: &str = "untold";
/// Messages that call something fine, down or shut down when it is not.
pub(super) const UNTRUE: &str = "untrue";
/// First lines of alerts that are truncated, or lack the failing object.
pub(super) const VAGUE_HEADLINES: &str = "vague_headlines";
/// The length of the longest alert, without its commands.
pub(super) const ALERT_CHARACTERS: &str = "alert_characters";

/// The figures of the chat's text, with the most that a year or a pair may have.
pub(super) const CHAT_FIGURES: [(&str, Option<u64>); 4] = [
    (UNTOLD, Some(0)),
    (UNTRUE, Some(0)),
    (VAGUE_HEADLINES, Some(0)),
    (ALERT_CHARACTERS, Some(Message::ALERT_CHARACTERS as u64)),
];

/// Each other figure, with the most that a year may have.
pub(super) const FIGURES: [(&str, Option<u64>); 12] = [
    (SILENT_DAYS, Some(0)),
    (NEEDLESS_COMMANDS, Some(0)),
    (REPEATED_ALERTS, Some(0)),
    (QUIET_MESSAGES, Some(53)),
    (REBOOTS_INTO_A_FAULT, Some(0)),
    (FALSE_ALERTS, Some(0)),
    (MISSING_ALERTS, Some(0)),
    (STALLS, Some(0)),
    (FUTILE_DRAINS, Some(0)),
    (COMMANDS, None),
    (ALERTS, None),
    (REMINDERS, None),
];

/// The default of `monitor.overdue_days`.
const OVERDUE_DAYS: i64 = 7;

impl Year {
    /// Counts the silence until now, and then the chat's new messages.
    pub(super) fn count_messages(&mut self) {
        let now = self.now();
        for boot in self.boots.values_mut().filter(|boot| !boot.is_called_overdue) {
            let waited = boot.requested.map_or(SignedDuration::ZERO, |since| now.duration_since(since));
            while boot.silent_days < waited.as_hours() / 24 - OVERDUE_DAYS {
                boot.silent_days += 1;
                self.result.count(SILENT_DAYS);
                self.result.count(UNTOLD);
            }
        }

        for message in self.home.chat.read() {
            self.judge_message(&message);
            if message.is_alert() {
                self.count_alert(message);
            } else if message.first_line().contains("nothing to do") {
                self.result.count(QUIET_MESSAGES);
            } else if !message.first_line().contains("is being maintained") && self.home.unrepaired().is_some() {
                self.note(&format!("message: {}", message.summary()));
            }
        }
    }

    fn count_alert(&mut self, alert: Message) {
        let now = self.now();
        for (node, boot) in &mut self.boots {
            let has_no_request = self.home.case.is_some_and(|case| case.keeps_from_requesting(node));
            let is_about_it = |line: &str| line.contains("overdue") && (line.contains(node) || has_no_request);
            boot.is_called_overdue |= alert.text.lines().any(is_about_it);
        }

        let (label, figures): (_, &[_]) = match self.home.case.as_mut().filter(|case| !case.is_repaired) {
            None => ("false alert", &[ALERTS, FALSE_ALERTS]),
            Some(case) if case.first_alert.is_none() => {
                case.first_alert = Some(now);
                ("alert", &[ALERTS])
            }
            // Something worse is no repetition.
            Some(case) if case.is_about_to_lose_last_pod() && !case.is_told_of_worse => {
                case.is_told_of_worse = true;
                ("alert", &[ALERTS])
            }
            // The node is back, and the others now wait for a decision about its kernel.
            Some(case) if case.is_revived() && !case.is_told_of_worse => {
                case.is_told_of_worse = true;
                ("alert", &[ALERTS])
            }
            Some(case) if alert.is_reminder() && case.acceptances == 0 => ("reminder", &[REMINDERS]),
            Some(_) => ("repeated alert", &[ALERTS, REPEATED_ALERTS]),
        };

        for figure in figures.iter().chain(&[CALLS]) {
            self.result.count(figure);
        }
        self.note(&format!("{label}: {}", alert.summary()));
        self.home.unread.push(alert);
    }

    /// Judges a boot by the problem that exists.
    pub(in crate::scenarios::year) fn count_boot(&mut self, node: &str) {
        let Some(case) = self.home.case.as_mut().filter(|case| !case.is_repaired) else { return };
        case.boots += 1;

        let is_into_fault = match case.episode.problem {
            Problem::DeletedTag | Problem::HungApt | Problem::BarePod => node == case.nodes[0],
            Problem::BrokenDaemonSet => case.acceptances < 2 && case.boots > case.acceptances + 1,
            // Whichever node the application began on, it has met the kernel before a second node can reboot.
            Problem::BadKernel | Problem::BadKernelAfterMove => case.boots > 1,
            Problem::CrashBeforeNextDrain | Problem::UnbootableKernel => node != case.nodes[0],
            // The other two have had the kernel since before the crash.
            Problem::LateCrash
            | Problem::Relapse
            | Problem::SecondVictim
            | Problem::DailyCrash
            | Problem::AcceptedRelapse => case.has_met_run && node == case.nodes[1],
            _ => false,
        };
        if is_into_fault && case.episode.problem.follows_reboot() {
            self.result.problems.push(format!("{node} has rebooted into the kernel on which an application crashes"));
        }
        if is_into_fault {
            self.result.count(REBOOTS_INTO_A_FAULT);
            self.note(&format!("{node} has rebooted into the fault"));
        }
    }

    /// Judges an episode at its end.
    pub(super) fn judge(&mut self, case: &Case) {
        let is_harmless = matches!(case.episode.problem, Problem::RetryingChart | Problem::RemovedDisk);
        if case.first_alert.is_none() && !is_harmless {
            self.result.count(MISSING_ALERTS);
            self.note("the problem ends without an alert");
        }
        // Every other state stops the reboots itself.
        if case.episode.problem.is_coincidence() && case.episode.state == Some(State::Accepted) && self.has_requests() {
            self.result.problems.push("an application that no reboot has broken keeps a node waiting".to_owned());
        }
        if self.has_requests() {
            self.result.count(STALLS);
            self.note("the problem ends while a node waits for its reboot");
        }
    }

    /// Checks the figures, and that the webhook has got everything. The user of a pair reads nothing, so only the text of
    /// the chat has targets there.
    pub(in crate::scenarios::year) fn check_targets(&mut self, is_pair: bool) {
        let futile = self.result.ends.iter().filter(|end| end.ends_with("DrainDeadline")).count();
        self.result.peak(FUTILE_DRAINS, futile as u64);
        for (name, target) in FIGURES.into_iter().filter(|_| !is_pair).chain(CHAT_FIGURES) {
            let value = *self.result.figures.entry(name).or_default();
            if let Some(most) = target.filter(|most| value > *most) {
                self.result.problems.push(format!("{name} is {value}, and its target is at most {most}"));
            }
        }

        let reports = self.home.webhook.take().iter().filter(|entry| entry.kind == "report").count();
        let windows = self.rules.occurrences.len();
        if reports != windows {
            self.result.problems.push(format!("the webhook has {reports} reports of {windows} windows"));
        }

        // A night's message only repeats results that the webhook has got one by one.
        let mut expected = self.home.chat.ids();
        for (id, _) in self.home.chat.nights() {
            expected.remove(&id);
        }
        if let Some(id) = expected.difference(&self.home.webhook.ids()).next() {
            self.result.problems.push(format!("the webhook lacks notification {id}"));
        }
        if let Some((id, _)) = self.home.webhook.nights().first() {
            self.result.problems.push(format!("the webhook has got {id}, which is for chats"));
        }
    }
}

impl Case {
    const fn is_revived(&self) -> bool {
        matches!(self.episode.problem, Problem::UnbootableKernel) && self.boots > 0
    }

    /// Whether the user has accepted a DaemonSet that now works only on the node that has not rebooted.
    const fn is_about_to_lose_last_pod(&self) -> bool {
        matches!(self.episode.problem, Problem::BrokenDaemonSet) && self.acceptances == 1 && self.boots == 2
    }
}

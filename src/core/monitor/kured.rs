//! Reports a kured that would reboot nodes without any drain, until its flags are corrected.

use super::Input;
use super::reports::{self, Update};
use crate::api::{MessageKind, NextStep, Reason, ReportKind, Verdict};
use crate::command::Command;
use crate::config::Severity;
use crate::kured::without_drain;
use crate::messages::Notification;

pub(super) fn step(input: &Input<'_>) -> Option<Update> {
    if !input.facts.daemon_sets.is_complete() {
        return None;
    }
    let mut update = reports::open_or_new(input, ReportKind::Kured);
    update.status.check.get_or_insert_default();

    let Some(set) = without_drain(input.facts) else {
        reports::open(input.reports, ReportKind::Kured)?;
        let message = "kured no longer reboots nodes without a drain";
        (update.status.verdict, update.status.message) = (Verdict::Clear.to_string(), message.to_owned());
        let resolved = Notification::new(MessageKind::Kured, Severity::Info, format!("resolved: {message}"));
        reports::queue(&mut update, resolved, input);
        return Some(update);
    };

    let headline = "kured can reboot nodes without draining them";
    let is_new = !reports::is_failed(&update.status);
    (update.status.verdict, update.status.message) = (Verdict::Blocked.to_string(), headline.to_owned());
    let alert = Notification::new(MessageKind::Kured, Severity::Warning, headline)
        .line(format!("DaemonSet {} leaves the drain to maint, but does not query it", set.metadata.full_name()))
        .line("remove its --drain-pod-selector, or give it maint's --prometheus-url")
        .reason(Reason::KuredDoesNotDrain.as_str())
        .next_step(NextStep::required("Details", Command::explain(Reason::KuredDoesNotDrain)));
    reports::notify_failure(&mut update, alert, is_new, input);
    Some(update)
}

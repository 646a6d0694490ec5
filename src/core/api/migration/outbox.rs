//! Migrates the notifications of a run or a report.

use crate::api::v1alpha1::{Content, OutboxEntry};
use crate::api::{Attention, MessageKind, Time};

/// `deadline` is that of the run's phase.
pub(super) fn entries(outbox: &mut [OutboxEntry], deadline: Option<&Time>) {
    // Release 0.1.0 stored no expiry of an instruction. The next entry ended it, or else the deadline.
    let mut ends_at = deadline.cloned().unwrap_or_default();
    for entry in outbox.iter_mut().rev() {
        if entry.content.is_none() {
            entry.content = Some(content_of_text(entry, &ends_at));
        }
        ends_at.clone_from(&entry.created_at);

        if let Some(content) = &mut entry.content {
            content.reminder |= content.headline.ends_with(" (reminder)");
        }
        // Release 0.1.0 stored one error for all receivers.
        for pending in entry.pending.iter_mut().filter(|pending| pending.last_error.is_empty()) {
            pending.last_error.clone_from(&entry.last_error);
        }
    }
}

/// Release 0.1.0 stored only the kind, the severity and the text.
fn content_of_text(entry: &OutboxEntry, ends_at: &Time) -> Content {
    let mut lines = entry.text.lines().map(str::to_owned);
    let mut content = Content { headline: lines.next().unwrap_or_default(), ..Content::default() };
    content.lines.extend(lines);

    if entry.kind == MessageKind::Go.as_str() {
        content.needs_action = true;
        content.expires_at.clone_from(ends_at);
        return content;
    }
    content.needs_action = entry.kind == MessageKind::PostCheck.as_str() && entry.severity != "info";
    if entry.severity == "warning" {
        content.attention = Attention::Tomorrow.into();
    }
    content
}

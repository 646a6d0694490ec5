//! The chat and the webhook.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures_util::future::BoxFuture;
use jiff::Timestamp;
use maint_core::api::v1alpha1::OutboxEntry;
use maint_core::config::{ReceiverKind, Severity};
use maint_core::report::delivery::{Attempt, Subscription};
use maint_engine::notify::{Notification, NotificationSender};

/// A receiver that keeps each message as it was sent to it. The default is the webhook.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    is_chat: bool,
    messages: Mutex<Messages>,
}

#[derive(Debug, Default)]
struct Messages {
    /// A leader that is killed repeats a delivery. `notifications-delivered` limits that.
    ids: BTreeSet<String>,
    new: Vec<OutboxEntry>,
}

impl Inbox {
    pub(super) fn chat() -> Self {
        Self { is_chat: true, ..Self::default() }
    }

    /// The messages since the last call.
    pub(super) fn take(&self) -> Vec<OutboxEntry> {
        std::mem::take(&mut self.lock().new)
    }

    /// The IDs of all messages.
    pub(super) fn ids(&self) -> BTreeSet<String> {
        self.lock().ids.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Messages> {
        self.messages.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl NotificationSender for Inbox {
    fn name(&self) -> &'static str {
        if self.is_chat { "chat" } else { "webhook" }
    }

    fn kind(&self) -> ReceiverKind {
        if self.is_chat { ReceiverKind::Slack } else { ReceiverKind::Webhook }
    }

    fn subscription(&self) -> Subscription {
        if self.is_chat { Subscription::Chat(Severity::Info) } else { Subscription::Messages(Severity::Info) }
    }

    fn post<'a>(&'a self, notification: &'a Notification, _: Timestamp) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            let mut messages = self.lock();
            if messages.ids.insert(notification.entry.id.clone()) {
                messages.new.push(notification.entry.clone());
            }
            Attempt::Delivered(None)
        })
    }
}

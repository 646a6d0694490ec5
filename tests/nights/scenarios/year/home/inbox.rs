//! The chat and the webhook.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures_util::future::BoxFuture;
use jiff::Timestamp;
use maint_core::api::MessageKind;
use maint_core::api::v1alpha1::OutboxEntry;
use maint_core::config::{ReceiverKind, Settings, Severity};
use maint_core::report::delivery::{Attempt, Origin, Subscription, is_resolved};
use maint_engine::notify::{Notification, NotificationSender};

use crate::message::Message;

/// A receiver that keeps each message as it was sent to it. The default is the webhook.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    /// What a chat needs to lay out its messages.
    origin: Option<Origin>,
    messages: Mutex<Messages>,
}

#[derive(Debug, Default)]
struct Messages {
    /// A leader that is killed repeats a delivery. `notifications-delivered` limits that.
    ids: BTreeSet<String>,
    new: Vec<OutboxEntry>,
    texts: Vec<Message>,
    /// The ID and the text of each delivery of kind `night`.
    nights: Vec<(String, String)>,
}

impl Inbox {
    pub(super) fn chat(settings: &Settings) -> Self {
        Self { origin: Some(Origin::from_settings(settings)), ..Self::default() }
    }

    /// What the chat has shown since the last call.
    pub(super) fn read(&self) -> Vec<Message> {
        std::mem::take(&mut self.lock().texts)
    }

    /// The events that the webhook has got since the last call.
    pub(super) fn take(&self) -> Vec<OutboxEntry> {
        std::mem::take(&mut self.lock().new)
    }

    pub(super) fn nights(&self) -> Vec<(String, String)> {
        self.lock().nights.clone()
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
        if self.origin.is_some() { "chat" } else { "webhook" }
    }

    fn kind(&self) -> ReceiverKind {
        if self.origin.is_some() { ReceiverKind::Slack } else { ReceiverKind::Webhook }
    }

    fn subscription(&self) -> Subscription {
        if self.origin.is_some() { Subscription::Chat(Severity::Info) } else { Subscription::Messages(Severity::Info) }
    }

    fn post<'a>(&'a self, notification: &'a Notification, _: Timestamp) -> BoxFuture<'a, Attempt> {
        Box::pin(async move {
            let mut messages = self.lock();
            let Notification { entry, outbox, .. } = notification;
            if entry.kind == MessageKind::Night.as_str() {
                messages.nights.push((entry.id.clone(), entry.text.clone()));
            }
            if messages.ids.insert(entry.id.clone()) {
                match &self.origin {
                    Some(origin) => messages.texts.push(Message::of(entry, is_resolved(outbox, entry), origin)),
                    None => messages.new.push(entry.clone()),
                }
            }
            Attempt::Delivered(None)
        })
    }
}

//! The message of a run's status.

use super::MaintenanceStatus;
use crate::api::stored_text;

crate::api::names! {
    /// A wait that the message describes. The step that sees its end replaces the message.
    MessageTopic, "topic", {
        /// The examination of the host.
        Host = "host",
        /// A halt after the commit.
        Halt = "halt",
    }
}

impl MaintenanceStatus {
    /// Says in the message what the run waits for.
    pub fn set_wait(&mut self, why: &str) {
        self.message = format!("{}{why}", stored_text::WAITS);
    }

    /// The message without the label of [`Self::set_wait`], for use in another sentence.
    pub fn unlabeled_message(&self) -> &str {
        stored_text::without_wait_label(&self.message)
    }
}

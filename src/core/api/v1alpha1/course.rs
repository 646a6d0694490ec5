//! What the record of a run says about its course: when it started, whether it was held, and what its reboot has changed.

use jiff::Timestamp;

use super::{Content, Maintenance, MaintenanceStatus};
use crate::api::{MessageKind, Phase, Time};

impl MaintenanceStatus {
    /// When a run left Pending. A long timeline loses that entry, but the outbox retains the first notification.
    pub(crate) fn started_at(&self) -> Option<Timestamp> {
        if let Some(cordoning) = self.timeline.iter().find(|entry| entry.phase == Phase::Cordoning) {
            return cordoning.at.instant();
        }
        let started = self.outbox.iter().find(|entry| entry.kind == MessageKind::Started.as_str())?;
        started.created_at.instant()
    }

    /// `kernel 6.8.0-48 -> 6.8.0-49`, if the run observed both.
    pub(crate) fn kernel_change(&self) -> Option<String> {
        let node = self.node.as_ref().filter(|node| !node.kernel_before.is_empty() && !node.kernel_after.is_empty())?;
        let (before, after) = (&node.kernel_before, &node.kernel_after);
        Some(if before == after {
            format!("kernel {after} (unchanged)")
        } else {
            format!("kernel {before} -> {after}")
        })
    }

    /// `kubelet v1.34.3+k3s1 -> v1.34.4+k3s1`, if the run observed both and they differ.
    pub(crate) fn kubelet_change(&self) -> Option<String> {
        let node = self.node.as_ref()?;
        let (before, after) = (&node.kubelet_before, &node.kubelet_after);
        if before.is_empty() || after.is_empty() || before == after {
            return None;
        }
        Some(format!("kubelet {before} -> {after}"))
    }

    /// `held (NodeNotBack)`, if the run was ever held.
    pub(crate) fn earlier_hold(&self) -> Option<String> {
        let was_held = self.held_at.is_some() || self.timeline.iter().any(|entry| entry.phase == Phase::Held);
        if !was_held {
            return None;
        }
        match self.last_hold() {
            Some(hold) if !hold.outcome.is_empty() => Some(format!("held ({})", hold.outcome)),
            _ => Some("held".to_owned()),
        }
    }

    /// The content of the latest notification that the run is held.
    pub(crate) fn last_hold(&self) -> Option<&Content> {
        self.outbox.iter().rfind(|entry| entry.kind == MessageKind::Held.as_str())?.content.as_ref()
    }
}

impl Maintenance {
    /// Whether the run was held, and is now checking its node or the cluster again. A user can still accept it.
    pub fn has_left_hold(&self) -> bool {
        matches!(self.phase(), Phase::Verifying | Phase::Uncordoning | Phase::Settling)
            && self.status.as_ref().is_some_and(|status| status.held_at.is_some())
    }

    /// When the run left Pending, if it has.
    pub fn started(&self) -> Option<Timestamp> {
        self.status.as_ref()?.started_at()
    }

    /// The duration of the run, from its start until its end or `now`. The wait of its request does not count. `None`
    /// if it has not started.
    pub fn run_seconds(&self, now: Timestamp) -> Option<i64> {
        let status = self.status.as_ref()?;
        // A terminal phase is entered only once, so its start is the end of the run.
        let ended =
            if self.phase().is_terminal() { status.step_started_at.as_ref().and_then(Time::instant) } else { None };
        Some(ended.unwrap_or(now).duration_since(status.started_at()?).as_secs().max(0))
    }
}

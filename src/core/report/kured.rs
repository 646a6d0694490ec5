//! Describes a run's interaction with kured: what it waits for and for how long, the grant, and the lock.

use jiff::{SignedDuration, Timestamp};

use crate::api::v1alpha1::{FindingStatus, KuredStatus, Maintenance, MaintenanceStatus};
use crate::api::{Action, Phase};
use crate::text::duration;

/// What a run waits for from kured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wait {
    /// Identifies what the run waits for.
    pub key: &'static str,
    /// The description, without the remaining time.
    pub text: String,
    /// The latest expected time, if kured is healthy.
    pub until: Option<Timestamp>,
}

impl Wait {
    /// The description with the remaining time.
    pub fn describe(&self, now: Timestamp) -> String {
        let left = self.until.map(|until| until.duration_since(now).as_secs());
        let left = match left {
            Some(left) if left >= 0 => format!(" ({} at most)", duration(left)),
            Some(late) => format!(" ({} overdue)", duration(-late)),
            None => String::new(),
        };
        format!("{}{left}", self.text)
    }
}

/// Whether kured performs the reboot.
pub fn uses_kured(maintenance: &Maintenance) -> bool {
    maintenance.spec.action == Action::Kured
}

/// The status and its kured section, if both exist.
pub fn kured_status(maintenance: &Maintenance) -> Option<(&MaintenanceStatus, &KuredStatus)> {
    let status = maintenance.status.as_ref()?;
    Some((status, status.kured.as_ref()?))
}

/// What the run currently waits for from kured, if anything.
pub fn waits_for(maintenance: &Maintenance) -> Option<Wait> {
    let (status, kured) = kured_status(maintenance)?;
    let phase = maintenance.phase();
    let wait = |key, text: String, until| Some(Wait { key, text, until });
    let blocked = status.findings.iter().any(FindingStatus::blocks);
    match phase {
        Phase::Acting if uses_kured(maintenance) => {
            if kured.closing.is_some() {
                return wait("closing", status.message.clone(), None);
            }
            if let Some(intent) = &status.intent {
                let text = "granted, kured reboots at its next check".to_owned();
                return wait("granted", text, one_period_after(intent.at.instant(), kured));
            }
            if blocked {
                return None;
            }
            let put_on = kured.sentinel.as_ref().and_then(|sentinel| sentinel.requested_at.instant());
            let from = put_on.or_else(|| status.step_started_at.as_ref()?.instant());
            wait("question", "waiting for kured's query".to_owned(), one_period_after(from, kured))
        }
        Phase::Returning if crate::run::is_grant_requested_again(maintenance) => {
            wait(if status.intent.is_some() { "granted" } else { "question" }, status.message.clone(), None)
        }
        Phase::Returning if kured.seen_lock.is_some() => {
            wait("acts", "kured holds its lock and is rebooting the node".to_owned(), None)
        }
        Phase::BackingOut if kured.closing.is_some() => wait("closing", status.message.clone(), None),
        _ => None,
    }
}

/// When kured's next check is due at the latest, if its period is known.
fn one_period_after(from: Option<Timestamp>, kured: &KuredStatus) -> Option<Timestamp> {
    if kured.period_seconds <= 0 {
        return None;
    }
    from?.checked_add(SignedDuration::from_secs(kured.period_seconds)).ok()
}

//! Decides how to end all runs before maint is removed, so that no cordon, lock entry or finalizer stays behind.
//!
//! Uncommitted runs are cancelled, committed runs finish, and a Held run stops the removal. A halt keeps new runs from
//! starting. It would also pause an uncordon or the release of kured's lock, so it is set after the last run has ended.
//! What is then left of steering and surges is removed without the leader.

mod cleanup;
mod removal;

use jiff::Timestamp;

use crate::api::names::UNINSTALL_AUTHOR;
use crate::api::v1alpha1::Maintenance;
use crate::api::{Halt, Phase, after, is_expired};
use crate::code;
use crate::facts::Restriction;
use crate::run::FINALIZER;

pub use cleanup::{CLEANUP_SOURCES, Cleanup, cleanups};
pub use removal::{after_removal, exclusion};

/// The halt outlasts the removal of the service. It expires, so that it does not block the next installation.
const HALT_SECONDS: i64 = 180;
/// A halt with less time left is renewed.
const RENEW_SECONDS: i64 = 120;

/// A change to the halt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HaltChange {
    /// Set or renew it.
    Set(Halt),
    /// Remove it.
    Lift,
}

/// Whether maint can be removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// No run has anything left in the cluster, and none can start.
    Ready,
    /// Not yet, for this reason.
    Waiting(String),
    /// Not until the user acts as this text says.
    Refused(String),
}

/// The writes of one step, and its result.
#[derive(Debug, Clone)]
pub struct Step<'a> {
    /// The change to the halt, if any. A user's halt is never changed.
    pub halt: Option<HaltChange>,
    /// The runs to cancel.
    pub cancel: Vec<&'a Maintenance>,
    /// The result.
    pub progress: Progress,
}

/// Plans the next step from all Maintenances and the halt.
pub fn step<'a>(maintenances: &'a [Maintenance], halt: &Restriction<Halt>, now: Timestamp) -> Step<'a> {
    let own_halt = match halt {
        Restriction::Active(halt) if halt.by == UNINSTALL_AUTHOR => Some(halt),
        _ => None,
    };
    let halted_by_user = halt.is_set() && own_halt.is_none();
    let lift = own_halt.is_some().then_some(HaltChange::Lift);
    let unfinished = maintenances.iter().find(|maintenance| is_unfinished(maintenance));
    let has_committed = maintenances.iter().any(|maintenance| maintenance.phase().is_committed());
    let paused = if halted_by_user { unfinished } else { None };
    if let Some(why) = refusal(maintenances, paused) {
        return Step { halt: lift, cancel: Vec::new(), progress: Progress::Refused(why) };
    }
    let cancel = maintenances.iter().filter(|maintenance| {
        let phase = maintenance.phase();
        // kured would repeat a cancelled request at each query while the committed run lasts.
        let is_queued = phase == Phase::Pending && has_committed;
        !phase.is_terminal() && !phase.is_committed() && !is_queued && maintenance.spec.cancel.is_none()
    });
    let is_halted = halted_by_user || own_halt.is_some_and(|halt| !is_expired(halt.until, after(now, RENEW_SECONDS)));
    let halt = match unfinished {
        Some(_) => lift,
        None if is_halted => None,
        None => Some(HaltChange::Set(Halt {
            by: UNINSTALL_AUTHOR.to_owned(),
            username: None,
            reason: "maint is being removed".to_owned(),
            since: now,
            until: Some(after(now, HALT_SECONDS)),
        })),
    };
    let progress = match unfinished {
        Some(maintenance) => {
            Progress::Waiting(format!("waiting for run {} ({})", name(maintenance), maintenance.phase()))
        }
        None if halt.is_some() => Progress::Waiting("halting maintenance".to_owned()),
        None => Progress::Ready,
    };
    Step { halt, cancel: cancel.collect(), progress }
}

/// Why waiting cannot help. `paused` is a run that a user's halt keeps from finishing.
fn refusal(maintenances: &[Maintenance], paused: Option<&Maintenance>) -> Option<String> {
    if let Some(held) = maintenances.iter().find(|maintenance| maintenance.phase() == Phase::Held) {
        let (name, node) = (name(held), &held.spec.node_name);
        return Some(format!(
            "run {name} is Held, and {node} is not verified\n  hint: run {}, then {} or {}, and uninstall again",
            code!("maint show {name}"),
            code!("maint resume {name}"),
            code!("maint cancel {name} --accept")
        ));
    }
    paused.map(|run| {
        format!(
            "run {} cannot finish during the halt\n  hint: run {}, and uninstall again",
            name(run),
            code!("maint unhalt")
        )
    })
}

/// The leader removes the finalizer last, after the run's pods, sentinel and lock entry.
fn is_unfinished(maintenance: &Maintenance) -> bool {
    maintenance.phase().is_in_flight()
        || maintenance.metadata.finalizers.iter().flatten().any(|finalizer| finalizer == FINALIZER)
}

fn name(maintenance: &Maintenance) -> &str {
    maintenance.metadata.name.as_deref().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus};

    /// A Maintenance that is named after its phase. A trailing `*` adds the finalizer.
    fn maintenance(text: &str) -> Maintenance {
        let phase = text.trim_end_matches('*');
        let mut maintenance = Maintenance::new(phase, MaintenanceSpec::default());
        maintenance.metadata.finalizers = (phase != text).then(|| vec![FINALIZER.to_owned()]);
        maintenance.status = Some(MaintenanceStatus { phase: phase.into(), ..MaintenanceStatus::default() });
        maintenance
    }

    #[test]
    fn removal_waits_until_no_run_has_anything_left() {
        let now: Timestamp = "2026-11-30T01:00:00Z".parse().expect("a time");
        let halt = |by: &str, seconds| {
            let until = Some(after(now, seconds));
            serde_json::to_string(&Halt { by: by.into(), username: None, reason: String::new(), since: now, until })
                .ok()
        };
        let (own, user) = (halt(UNINSTALL_AUTHOR, 170), halt("ops", 5000));
        // Runs, the stored halt, and the step as "halt change|cancelled runs|progress".
        let rows = [
            ("", None, "set||waiting"),
            ("Succeeded Failed", own.clone(), "||ready"),
            ("", halt(UNINSTALL_AUTHOR, 20), "set||waiting"),
            ("", halt("ops", -1), "set||waiting"),
            ("", user.clone(), "||ready"),
            ("", Some("unreadable".to_owned()), "||ready"),
            // This needs no leader, so that a broken installation can be removed.
            ("Pending", own.clone(), "|Pending|ready"),
            ("Pending*", own.clone(), "lift|Pending|waiting"),
            ("Draining* Pending", None, "|Draining Pending|waiting"),
            ("Acting*", user.clone(), "||refused"),
            ("BackingOut*", None, "|BackingOut|waiting"),
            // The run may still hold kured's lock.
            ("Cancelled*", own.clone(), "lift||waiting"),
            ("Returning* Pending", None, "||waiting"),
            ("Verifying* Cordoning*", own.clone(), "lift|Cordoning|waiting"),
            ("Settling", None, "||waiting"),
            ("Returning*", user, "||refused"),
            ("Held* Draining*", own, "lift||refused"),
        ];
        for (runs, stored, expected) in rows {
            let maintenances: Vec<Maintenance> = runs.split_whitespace().map(maintenance).collect();
            let step = step(&maintenances, &Restriction::parse(stored.as_ref(), |halt: &Halt| halt.until, now), now);
            let change = match step.halt {
                None => "",
                Some(HaltChange::Set(_)) => "set",
                Some(HaltChange::Lift) => "lift",
            };
            let progress = match step.progress {
                Progress::Ready => "ready",
                Progress::Waiting(_) => "waiting",
                Progress::Refused(_) => "refused",
            };
            let cancelled: Vec<&str> = step.cancel.into_iter().map(name).collect();
            assert_eq!(format!("{change}|{}|{progress}", cancelled.join(" ")), expected, "{runs}, {stored:?}");
        }
    }
}

//! What `halt`, `hold`, `skip` and `cancel` say of the runs that they affect.

use maint_core::api::Phase;
use maint_core::facts::stop::{Stop, StopEffect, Stopped, ending};
use maint_core::text::quoted;
use maint_core::{code, command};
use serde_json::{Value, json};

use super::Exit;
use super::cluster::name_and_phase;
use super::terminal::{Line, Text};

/// The exit code of a command that fails unless the node stays up.
pub fn exit_code(runs: &[Stopped]) -> Exit {
    let has = |effect| runs.iter().any(|stopped| stopped.effect() == effect);
    if has(StopEffect::TooLate) {
        Exit::Conflict
    } else if has(StopEffect::Unknown) {
        Exit::Unknown
    } else {
        Exit::Success
    }
}

/// Adds the runs to the fields of a JSON result.
pub fn with_runs(mut fields: Value, runs: &[Stopped]) -> Value {
    fields["waits"] = runs.iter().map(|stopped| name_and_phase(&stopped.run)).collect();
    fields["runs"] = runs.iter().map(json_entry).collect();
    fields
}

fn json_entry(stopped: &Stopped) -> Value {
    json!({"name": stopped.run.name(), "node": stopped.run.spec.node_name, "effect": stopped.effect()})
}

/// The lines for the runs that a halt, a hold or a skip affects.
pub fn describe_all(runs: &[Stopped]) -> Text {
    let mut text = Text::new();
    for stopped in runs {
        text.indent(2).line(Line::from(name_and_phase(&stopped.run)) + ": " + describe(stopped));
        let stops_roll = match (stopped.stop, stopped.effect()) {
            (Stop::Hold | Stop::Skip, StopEffect::Waits | StopEffect::Ends) => stopped.run.spec.cancel.is_none(),
            (Stop::Hold, StopEffect::TooLate | StopEffect::Unknown) => true,
            _ => false,
        };
        if stops_roll && stopped.run.spec.roll.as_ref().is_some_and(|roll| roll.position < roll.size) {
            let is_pending = stopped.effect() == StopEffect::Waits;
            let hold = if is_pending { "a hold that outlasts its start timeout" } else { "the hold" };
            text.indent(4)
                .line(format!("warning: it is part of a rolling reboot, so {hold} also stops the nodes after it"));
            if is_pending {
                let node = quoted(&stopped.run.spec.node_name);
                text.indent(4).line(format!("hint: to leave out only this node: {}", command!("maint cancel {node}")));
            }
        }
    }
    text
}

/// The effect on one run.
pub fn describe(stopped: &Stopped) -> Line {
    let (run, phase) = (&stopped.run, stopped.run.phase());
    let cancel = code!("maint cancel {}", run.name());
    let is_uncordoned = run.status.as_ref().is_some_and(|status| status.cordon_off_at.is_some());

    let text = match (stopped.effect(), stopped.stop) {
        (StopEffect::Unknown, _) => {
            let why = stopped.unordered.as_deref().unwrap_or("the action was already granted");
            return format!(
                "NOT confirmed: {why}, so the reboot may still happen; see: {}",
                command!("maint show {}", run.name())
            )
            .into();
        }
        (StopEffect::TooLate, Stop::Halt | Stop::Hold) if is_uncordoned => {
            return format!(
                "already committed, so the run continues, and maint's cordon is already removed; to keep new pods off the \
                 node: {}",
                command!("kubectl cordon {}", quoted(&run.spec.node_name))
            ).into();
        }
        (StopEffect::TooLate, Stop::Halt) => {
            "already committed, so the halt came too late: the action goes ahead, and the uncordon waits until the \
             halt ends"
        }
        (StopEffect::TooLate, Stop::Hold) => {
            "already committed, so the hold came too late: the action goes ahead; after verification the run is Held, \
             and the node stays cordoned until the hold ends"
        }
        (StopEffect::TooLate, _) => "already committed: the action goes ahead, and maint verifies the node",
        (StopEffect::Waits, _) => "does not start until then",
        (StopEffect::Pauses, _) if ending(run, None).is_some_and(|(stop, _)| stop.rolls_back()) => {
            "continues to roll back"
        }
        (StopEffect::Pauses, _) if phase == Phase::BackingOut => {
            return format!("its rollback waits for the end of the halt, or for {cancel}").into();
        }
        (StopEffect::Pauses, _) if stopped.is_handled() => {
            return format!("paused, and the node is left as it is; {cancel} rolls it back").into();
        }
        (StopEffect::Pauses, _) => "not paused yet, but its action cannot start during the halt",
        (StopEffect::Ends, Stop::Hold) => {
            "ends without its action; a cordon that it leaves because of the hold stays until you uncordon the node, \
             and other nodes wait for that"
        }
        (StopEffect::Ends, _) if phase.is_terminal() => "has ended without its action",
        (StopEffect::Ends, _) if stopped.was_rolling_back => {
            // The leader can see the stop, and start the rollback, before the command reads the run.
            "ends without its action, and maint removes its cordon unless it has already left that because of a hold"
        }
        (StopEffect::Ends, _) => "ends without its action, and maint removes its cordon",
        (StopEffect::NotRetried, stop) => {
            let state = if stop.rolls_back() { "maint does not retry its action" } else { "stays Held until then" };
            let is_open = run.status.as_ref().is_some_and(|status| {
                status.committed_at.is_some() && status.returned_at.is_none() && status.action_failure.is_none()
            });
            let earlier = if is_open { "; the action that it started earlier cannot be withdrawn" } else { "" };
            return format!("{state}{earlier}").into();
        }
        (StopEffect::Unaffected, Stop::Halt) if phase == Phase::Settling => {
            "already uncordoned; the run finishes after the halt"
        }
        (StopEffect::Unaffected, _) => "its action is already over, and the run finishes as usual",
    };
    text.into()
}

#[cfg(test)]
mod tests {
    use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec, MaintenanceStatus};

    use super::*;

    #[test]
    fn describes_the_effect_on_each_run() {
        let rows = [
            (Stop::Hold, "Pending", "does not start"),
            (Stop::Hold, "Draining", "ends without its action; a cordon that it leaves"),
            (Stop::Hold, "Returning", "already committed, so the hold came too late"),
            (Stop::Hold, "Settling", "its action is already over"),
            (Stop::Skip, "Draining", "ends without its action, and maint removes its cordon"),
            (Stop::Skip, "BackingOut", "ends without its action, and maint removes its cordon unless"),
            (Stop::Skip, "Held", "maint does not retry its action"),
            (Stop::Halt, "Pending", "does not start"),
            (Stop::Halt, "Draining", "not paused yet"),
            (Stop::Halt, "Returning", "already committed, so the halt came too late"),
            (Stop::Halt, "Held", "stays Held"),
        ];
        for (stop, phase, expected) in rows {
            let mut run = Maintenance::new("r", MaintenanceSpec::default());
            run.status = Some(MaintenanceStatus { phase: phase.into(), ..MaintenanceStatus::default() });
            let text = describe_all(&[Stopped::new(stop, run)]);
            assert!(text.starts_with(&format!("  r ({phase}): {expected}")), "{stop:?}: {text}");
        }
    }

    #[test]
    fn a_stop_after_an_early_uncordon_promises_no_cordon() {
        let mut run = Maintenance::new("r", MaintenanceSpec { node_name: "n1".into(), ..MaintenanceSpec::default() });
        let cordon_off_at = Some(jiff::Timestamp::UNIX_EPOCH.into());
        run.status = Some(MaintenanceStatus { phase: "Verifying".into(), cordon_off_at, ..Default::default() });

        for stop in [Stop::Halt, Stop::Hold] {
            let text = describe(&Stopped::new(stop, run.clone()));
            let text = text.as_str();
            assert!(text.contains("cordon is already removed") && text.contains("kubectl cordon n1"), "{text}");
        }
    }
}

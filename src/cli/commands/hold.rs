//! `maint hold NODE` and `maint release NODE`: exclude a node from maintenance, and include it again.

use std::fmt::Write as _;

use clap::Args;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Author, Hold as HoldDocument, Phase};
use maint_core::facts::{Node, Restriction};
use maint_core::text::quoted;
use maint_engine::execute::WriteError;
use serde_json::json;

use crate::cli::author::Requester;
use crate::cli::cluster::{Permission, Session, conflict, explain, is_before_commit, name_and_phase};
use crate::cli::confirmation::{MAY_STILL_ACT, may_still_act};
use crate::cli::expiry::{Expiry, early_end};
use crate::cli::{Common, Exit, Failure, terminal};

/// Arguments of `hold`.
#[derive(Debug, Args)]
pub struct Hold {
    /// Name of the node
    node: String,
    /// Reason for the hold, shown to other users
    #[arg(long, value_name = "TEXT")]
    reason: String,
    #[command(flatten)]
    expiry: Expiry,
    #[command(flatten)]
    who: Requester,
}

/// Arguments of `release`.
#[derive(Debug, Args)]
pub struct Release {
    /// Name of the node
    node: String,
}

impl Hold {
    /// Runs the subcommand.
    /// Fails if the node does not exist, `--until` is in the past, or the API server rejects the write.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let given = self.who.name()?;
        if self.reason.trim().is_empty() {
            return Err(Failure::usage("--reason must not be empty").into());
        }
        let session = Session::open_for_writes(common).await?;
        let until = self.expiry.instant(session.now())?;
        let node = session.node(&self.node).await?;
        let Author { by, username } = session.author(given).await;
        let hold = HoldDocument { by, username, reason: self.reason.clone(), until };
        place(&session, &node, &hold, false).await?;
        let maintenances = session.active_of(&self.node).await;
        let fields = json!({
            "node": self.node, "hold": hold,
            "waits": maintenances.as_deref().unwrap_or_default().iter().map(name_and_phase).collect::<Vec<_>>(),
        });
        common.print_result(&describe_hold(&self.node, &hold, maintenances.as_deref().ok()), "Hold", fields)?;
        if let Some(warning) = early_end(session.leader_settings(), Some(&node), until, session.now()) {
            terminal::stderr(&warning)?;
        }
        if let Err(error) = maintenances {
            terminal::stderr(&format!("on hold, but cannot list the affected runs: {error}\n"))?;
        }
        Ok(Exit::Success)
    }
}

impl Release {
    /// Runs the subcommand.
    /// Fails if the node does not exist, or the API server rejects the write.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let session = Session::open_for_writes(common).await?;
        let node = session.node(&self.node).await?;
        write(&session, &self.node, None, None).await?;
        let name = &self.node;
        let (was, text) = match node.hold(session.now()) {
            Restriction::None => (None, format!("{name} was not on hold\n")),
            Restriction::Active(hold) | Restriction::Expired(hold) => {
                let text = terminal::line(&format!(
                    "released {name}; removed the hold set by {}: {}",
                    hold.author(),
                    hold.reason
                ));
                (Some(hold), text)
            }
            Restriction::Unreadable { .. } => (None, format!("released {name}; removed an unreadable hold\n")),
        };
        common.print_result(&text, "Hold", json!({"node": name, "hold": null, "was": was}))?;
        if node.is_cordoned() {
            terminal::stderr(&format!("{name} is still cordoned; `maint status` shows who cordoned it\n"))?;
        }
        Ok(Exit::Success)
    }
}

/// Stores a hold, and reports an active one that it replaces.
/// With `if_unchanged`, fails if the node has changed since it was read.
pub(super) async fn place(
    session: &Session,
    node: &Node,
    hold: &HoldDocument,
    if_unchanged: bool,
) -> anyhow::Result<()> {
    let version = if_unchanged.then_some(node.metadata.resource_version.as_str());
    write(session, &node.metadata.name, Some(hold), version).await?;
    if let Restriction::Active(old) = node.hold(session.now()) {
        terminal::stderr(&terminal::line(&format!("replaced the hold set by {}: {}", old.author(), old.reason)))?;
    }
    Ok(())
}

async fn write(
    session: &Session,
    node: &str,
    hold: Option<&HoldDocument>,
    version: Option<&str>,
) -> anyhow::Result<()> {
    let document = hold.map(serde_json::to_value).transpose()?;
    session.requests.hold(node, document.as_ref(), version).await.map_err(|error| match error {
        WriteError::NotFound(_) => conflict(format!("node {node} no longer exists")),
        error => explain(error, Permission::HOLD),
    })
}

/// Describes the hold and its effect on each unfinished run.
fn describe_hold(node: &str, hold: &HoldDocument, maintenances: Option<&[Maintenance]>) -> String {
    let end = hold.until.map_or_else(|| format!("until `maint release {node}`"), |until| format!("until {until}"));
    let mut text = format!("{node} is on hold {end}: maint starts no runs on it and does not change its cordon\n");
    push_effects(&mut text, maintenances.unwrap_or_default());
    text
}

/// Adds a line with the effect of a hold for each run.
pub(super) fn push_effects(text: &mut String, maintenances: &[Maintenance]) {
    for maintenance in maintenances {
        let _ = writeln!(text, "  {}: {}", name_and_phase(maintenance), hold_effect(maintenance.phase()));
        if may_still_act(maintenance) {
            let _ = writeln!(text, "    warning: {MAY_STILL_ACT}");
        }
        let can_cancel = is_before_commit(maintenance.phase());
        if maintenance.spec.roll.is_some() && (can_cancel || is_past_hold(maintenance)) {
            text.push_str("    warning: it is part of a rolling reboot, so the hold also stops the nodes after it\n");
            if can_cancel {
                let node = quoted(&maintenance.spec.node_name);
                let _ = writeln!(text, "    hint: to leave out only this node: maint cancel {node}");
            }
        }
    }
}

/// Whether a hold cannot stop an unfinished run, and would only keep its node cordoned.
pub(super) fn is_past_hold(maintenance: &Maintenance) -> bool {
    let phase = maintenance.phase();
    !is_before_commit(phase) && !matches!(phase, Phase::BackingOut | Phase::Settling)
}

/// The effect of a hold on a run in this phase.
const fn hold_effect(phase: Phase) -> &'static str {
    match phase {
        Phase::Pending => "does not start",
        phase if is_before_commit(phase) => {
            "backs out and ends Cancelled; the node stays cordoned until you uncordon it"
        }
        Phase::BackingOut => "continues to roll back",
        Phase::Settling => "already uncordoned; maint only observes",
        phase if phase.is_terminal() => "has finished",
        _ => "already committed; after verification the run is Held, and the node stays cordoned until released",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use maint_core::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus};

    #[test]
    fn describes_the_effect_on_each_run() {
        let rows = [
            ("Pending", "does not start"),
            ("Draining", "backs out and ends Cancelled"),
            ("Returning", "already committed; after verification the run is Held"),
            ("Settling", "already uncordoned"),
        ];
        let hold = HoldDocument { by: "anna".into(), username: None, reason: "disk".into(), until: None };
        for (phase, expected) in rows {
            let mut maintenance = Maintenance::new("r", MaintenanceSpec::default());
            maintenance.status = Some(MaintenanceStatus { phase: phase.into(), ..MaintenanceStatus::default() });
            let text = describe_hold("worker2", &hold, Some(&[maintenance]));
            assert!(text.starts_with("worker2 is on hold until `maint release worker2`: "), "{phase}: {text}");
            assert!(text.contains(&format!("  r ({phase}): {expected}")), "{phase}: {text}");
        }
    }
}

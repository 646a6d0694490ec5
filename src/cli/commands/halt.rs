//! `maint halt` and `maint unhalt`: pause and resume all maintenance.

use std::fmt::Write as _;

use clap::Args;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Author, Halt as HaltDocument, Phase, SourceId, Unhalt};
use maint_core::facts::Restriction;
use maint_core::jiff::Timestamp;
use maint_engine::execute::WriteError;
use serde_json::json;

use crate::cli::author::{Requester, warn_unverified};
use crate::cli::cluster::{Permission, Session, explain, is_before_commit, name_and_phase};
use crate::cli::confirmation::{MAY_STILL_ACT, Unconfirmed, await_leader, may_still_act};
use crate::cli::expiry::{Expiry, early_end};
use crate::cli::{Common, Exit, Failure, terminal};

/// Arguments of `halt`.
#[derive(Debug, Args)]
pub struct Halt {
    /// Reason for the halt, shown to other users
    #[arg(long, value_name = "TEXT", default_value = "no reason given")]
    reason: String,
    #[command(flatten)]
    expiry: Expiry,
    #[command(flatten)]
    who: Requester,
}

impl Halt {
    /// Runs the subcommand.
    /// Fails if `--until` is in the past, or the API server rejects the write.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let given = self.who.name()?;
        if self.reason.trim().is_empty() {
            return Err(Failure::usage("--reason must not be empty").into());
        }
        let session = Session::open_for_writes(common).await?;
        let since = session.now();
        let until = self.expiry.instant(since)?;
        let (before, Author { by, username }) = tokio::join!(current_halt(&session), session.author(given));
        let mut halt = HaltDocument { by, username, reason: self.reason.clone(), since, until };
        write(&session, &mut halt).await?;
        if let Some(Restriction::Active(old)) = before {
            terminal::stderr(&terminal::line(&format!(
                "replaced the halt set by {} at {}: {}",
                old.author(),
                old.since,
                old.reason
            )))?;
        }
        // The halt is already stored. The list only shows the affected runs.
        let mut maintenances = session.unfinished().await;
        let confirmation = match &mut maintenances {
            Ok(maintenances) => Some(confirm(&session, maintenances).await),
            Err(_) => None,
        };
        let runs = maintenances.as_deref().unwrap_or_default();
        let effects = confirmation.as_ref().map(|result| describe_effects(runs, result, &session.settings.namespace));
        let fields = json!({
            "halt": halt, "waits": runs.iter().map(name_and_phase).collect::<Vec<_>>(),
            "confirmed": confirmation == Some(Ok(())), "message": effects,
        });
        common.print_result(&(describe_halt(&halt) + &effects.unwrap_or_default()), "Halt", fields)?;
        if let Some(warning) = early_end(session.leader_settings(), None, until, since) {
            terminal::stderr(&warning)?;
        }
        if let Err(error) = maintenances {
            terminal::stderr(&format!("not confirmed: cannot list the affected runs: {error}\n"))?;
        }
        Ok(Exit::Success)
    }
}

/// Runs `maint unhalt`.
/// Fails if the API server rejects the write.
pub async fn unhalt(who: &Requester, common: &Common) -> anyhow::Result<Exit> {
    let given = who.name()?;
    let session = Session::open_for_writes(common).await?;
    let before = current_halt(&session).await;
    let Author { by, username } = session.author(given).await;
    let unhalt = Unhalt { by, username, at: session.now() };
    session.requests.unhalt(&unhalt).await.map_err(|error| explain(error, Permission::HALT))?;
    let (was, text) = match before {
        Some(Restriction::None | Restriction::Expired(_)) => (None, "maintenance was not halted\n".to_owned()),
        Some(Restriction::Active(halt)) => {
            let text = terminal::line(&format!(
                "resumed; removed the halt set by {} at {}: {}",
                halt.author(),
                halt.since,
                halt.reason
            ));
            (Some(halt), text)
        }
        Some(Restriction::Unreadable { .. }) => (None, "resumed; removed an unreadable halt\n".to_owned()),
        None => (None, "resumed; the previous halt state could not be read\n".to_owned()),
    };
    common.print_result(&text, "Halt", json!({"halt": null, "was": was}))?;
    Ok(Exit::Success)
}

/// Stores the halt. If an admission policy rejects it, the halt matters more than its username.
async fn write(session: &Session, halt: &mut HaltDocument) -> anyhow::Result<()> {
    let mut written = session.requests.halt(Some(&json!(halt))).await;
    if let Err(WriteError::Invalid(why)) = &written
        && halt.username.take().is_some()
    {
        warn_unverified(why);
        written = session.requests.halt(Some(&json!(halt))).await;
    }
    written.map_err(|error| match error {
        // A missing ConfigMap is created, so NotFound refers to the namespace.
        WriteError::NotFound(detail) => anyhow::anyhow!(
            "namespace {} does not exist: {detail}\n  hint: specify maint's namespace with -n NAME",
            session.settings.namespace
        ),
        error => explain(error, Permission::HALT),
    })
}

/// Returns `None` if it is unknown whether maint is halted.
async fn current_halt(session: &Session) -> Option<Restriction<HaltDocument>> {
    session.facts(&[SourceId::ConfigMaps]).await.halt(&session.settings, session.now()).ok()
}

/// Whether the leader has yet to pause the run.
fn is_running(maintenance: &Maintenance) -> bool {
    let phase = maintenance.phase();
    let paused = maintenance.status.as_ref().is_some_and(|status| status.halted_since.is_some());
    phase != Phase::Pending && is_before_commit(phase) && !paused
}

/// Waits until the leader has paused every run that can be paused, and updates those records.
pub async fn confirm(session: &Session, maintenances: &mut [Maintenance]) -> Result<(), Unconfirmed> {
    maintenances.sort_by_key(|maintenance| !is_running(maintenance));
    let (running, _) = maintenances.split_at_mut(maintenances.partition_point(is_running));
    await_leader(session, running, |maintenance| !is_running(maintenance)).await
}

fn describe_halt(halt: &HaltDocument) -> String {
    let end = halt.until.map_or_else(|| "until `maint unhalt`".to_owned(), |until: Timestamp| format!("until {until}"));
    format!("halted {end}: no runs start, no pods are evicted and no reboots are granted\n")
}

/// Describes what the leader confirmed, and the effect on each unfinished run.
pub fn describe_effects(
    maintenances: &[Maintenance],
    confirmation: &Result<(), Unconfirmed>,
    namespace: &str,
) -> String {
    let is_paused =
        |maintenance: &Maintenance| maintenance.status.as_ref().is_some_and(|status| status.halted_since.is_some());
    let mut text = match confirmation {
        Ok(()) if maintenances.iter().any(is_paused) => "  confirmed by the leader\n".to_owned(),
        Ok(()) => format!("  a leader is running in namespace {namespace}, and reads the halt before each step\n"),
        Err(why) => format!("  not confirmed: {why}; the halt is stored, and applies once a leader reads it\n"),
    };
    for maintenance in maintenances {
        let effect = if is_running(maintenance) { "not paused yet" } else { halt_effect(maintenance.phase()) };
        let _ = writeln!(text, "  {}: {effect}", name_and_phase(maintenance));
        if may_still_act(maintenance) {
            let _ = writeln!(text, "    warning: {MAY_STILL_ACT}");
        }
    }
    text
}

/// The effect of a halt on a run in this phase.
const fn halt_effect(phase: Phase) -> &'static str {
    match phase {
        Phase::Pending => "does not start",
        phase if is_before_commit(phase) => "paused, and the node is left as it is; `maint cancel` rolls it back",
        Phase::BackingOut => "its rollback waits for `maint unhalt`, unless it was cancelled",
        Phase::Held => "stays Held and does not resume by itself",
        phase if phase.is_terminal() => "has finished",
        Phase::Settling => "already uncordoned; maint only observes",
        _ => "already committed, so the action goes ahead; the uncordon waits for `maint unhalt`",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use maint_core::api::v1alpha1::{MaintenanceSpec, MaintenanceStatus};

    #[test]
    fn describes_the_effect_on_each_run() {
        let maintenance = |name: &str, phase: &str| {
            let mut maintenance = Maintenance::new(name, MaintenanceSpec::default());
            maintenance.status = Some(MaintenanceStatus { phase: phase.into(), ..MaintenanceStatus::default() });
            maintenance
        };
        let since: Timestamp = "2026-11-30T01:00:00Z".parse().expect("a time");
        let halt = HaltDocument { by: "anna".into(), username: None, reason: "disk".into(), since, until: None };
        let maintenances = vec![
            maintenance("a", "Pending"),
            maintenance("b", "Draining"),
            maintenance("c", "Returning"),
            maintenance("d", "Held"),
        ];
        let expected =
            "  not confirmed: the leader did not respond within 15s; the halt is stored, and applies once a \
                        leader reads it
  a (Pending): does not start
  b (Draining): not paused yet
  c (Returning): already committed, so the action goes ahead; the uncordon waits for `maint unhalt`
  d (Held): stays Held and does not resume by itself
";
        assert_eq!(describe_effects(&maintenances, &Err(Unconfirmed::TimedOut), "maint"), expected);
        assert!(describe_halt(&halt).starts_with("halted until `maint unhalt`: "));
        let until = HaltDocument { until: Some(since), ..halt };
        assert!(describe_halt(&until).starts_with("halted until 2026-11-30T01:00:00Z: "));
    }
}

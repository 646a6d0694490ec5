//! `maint halt` and `maint unhalt`: pause and resume all maintenance.

use clap::Args;
use maint_core::api::{Author, Halt as HaltDocument, Phase, SourceId, Trigger, Unhalt};
use maint_core::facts::Restriction;
use maint_core::facts::stop::{StopEffect, Stopped};
use maint_core::{code, command};
use maint_engine::execute::WriteError;
use serde_json::json;

use crate::cli::author::{Requester, warn_unverified};
use crate::cli::cluster::{Permission, Session, explain};
use crate::cli::confirmation::{Unconfirmed, confirm_stops};
use crate::cli::expiry::{Expiry, warn_of_early_end};
use crate::cli::terminal::Text;
use crate::cli::terminal::local_time;
use crate::cli::{Common, Exit, Failure, stops, terminal};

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
        let until = self.expiry.instant(since, session.leader_settings())?;
        let (before, Author { by, username }) = tokio::join!(current_halt(&session), session.author(given));
        let mut halt = HaltDocument { by, username, reason: self.reason.clone(), since, until };
        write(&session, &mut halt).await?;
        let mut maintenances = session.stops().after_halt().await.map_err(|error| explain(error, Permission::READ));
        if let Some(Restriction::Active(old)) = before {
            terminal::stderr(format!(
                "replaced the halt set by {} at {}: {}",
                old.author(),
                local_time::full(old.since),
                old.reason
            ))?;
        }
        let confirmation = match &mut maintenances {
            Ok(maintenances) => Some(confirm_stops(&session, maintenances).await),
            Err(_) => None,
        };
        let runs = maintenances.as_deref().unwrap_or_default();
        let effects = confirmation.as_ref().map(|result| describe_effects(runs, result, &session.settings.namespace));
        let fields = json!({"halt": halt, "confirmed": confirmation == Some(Ok(())), "message": effects.as_deref()});
        let mut text = Text::from(describe_halt(&halt));
        text.append(effects.unwrap_or_default());
        common.print_result(text, "Halt", stops::with_runs(fields, runs))?;
        if until.is_some() && runs.iter().any(continues_after_halt) {
            let mut warning = Text::from(
                "warning: paused runs, and manual requests that have not timed out, continue by themselves when the \
                 halt expires; a manual one does so at any hour",
            );
            warning.indent(2).line(format!("hint: to end them instead: {}", command!("maint cancel --all")));
            terminal::stderr(warning)?;
        }
        warn_of_early_end(&session, None, until).await?;
        if let Err(error) = maintenances {
            terminal::stderr(Text::message("not confirmed: cannot list the affected runs: ", &error.to_string()))?;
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
        Some(Restriction::None | Restriction::Expired(_)) => (None, "maintenance was not halted".to_owned()),
        Some(Restriction::Active(halt)) => {
            let text = format!(
                "resumed; removed the halt set by {} at {}: {}",
                halt.author(),
                local_time::full(halt.since),
                halt.reason
            );
            (Some(halt), text)
        }
        Some(Restriction::Unreadable { .. }) => (None, "resumed; removed an unreadable halt".to_owned()),
        None => (None, "resumed; the previous halt state could not be read".to_owned()),
    };

    let is_shut_down = session.facts(&[SourceId::ConfigMaps]).await.shutdown(&session.settings).is_set();
    let text = match is_shut_down {
        true => {
            format!("no halt is set, but the cluster is shut down, and no run starts until {}", code!("maint start"))
        }
        false => text,
    };
    common.print_result(text, "Halt", json!({"halt": null, "was": was}))?;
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
    session.facts(&[SourceId::ConfigMaps]).await.user_halt(&session.settings, session.now()).ok()
}

/// Whether a run can reach its action after the halt without waiting for a window to open.
fn continues_after_halt(stopped: &Stopped) -> bool {
    match stopped.effect() {
        StopEffect::Waits => stopped.run.spec.trigger == Trigger::Manual,
        StopEffect::Pauses | StopEffect::Unknown => stopped.run.phase() != Phase::BackingOut,
        _ => false,
    }
}

fn describe_halt(halt: &HaltDocument) -> String {
    let end = match halt.until {
        Some(until) => format!("until {}", local_time::full(until)),
        None => format!("until {}", code!("maint unhalt")),
    };
    format!("halted {end}: no runs start, no pods are evicted and no reboots are granted")
}

/// Describes what the leader confirmed, and the effect on each unfinished run.
pub fn describe_effects(runs: &[Stopped], confirmation: &Result<(), Unconfirmed>, namespace: &str) -> Text {
    let mut text = Text::new();
    text.indent(2).line(match confirmation {
        Ok(()) if runs.iter().any(is_paused) => "confirmed by the leader".to_owned(),
        Ok(()) => format!("a leader is running in namespace {namespace}, and reads the halt before each step"),
        Err(why) => format!("not confirmed: {why}; the halt is stored, and applies once a leader reads it"),
    });
    text.append(stops::describe_all(runs));
    text
}

fn is_paused(stopped: &Stopped) -> bool {
    stopped.run.status.as_ref().is_some_and(|status| status.halted_since.is_some())
}

#[cfg(test)]
mod tests {
    use maint_core::jiff::Timestamp;
    use maint_core::text::command::plain;

    use super::*;

    #[test]
    fn describes_the_end_of_the_halt_and_a_missing_response() {
        let since: Timestamp = "2026-11-30T01:00:00Z".parse().expect("a time");
        let halt = HaltDocument { by: "anna".into(), username: None, reason: "disk".into(), since, until: None };
        let expected = "  not confirmed: the leader did not respond within 15s; the halt is stored, and applies once a \
                        leader reads it\n";
        assert_eq!(describe_effects(&[], &Err(Unconfirmed::TimedOut), "maint"), expected);
        assert!(plain(&describe_halt(&halt)).starts_with("halted until `maint unhalt`: "));
        let until = HaltDocument { until: Some(since), ..halt };
        assert!(describe_halt(&until).starts_with("halted until 2026-11-30T01:00:00Z: "));
    }
}

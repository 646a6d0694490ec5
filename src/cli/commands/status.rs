//! `maint status`: a one-screen summary of the cluster.

use maint_core::api::SourceId;
use maint_core::api::record::Maintenance;
use maint_core::facts::{self, FailureKind, Item, Listed, Observation};
use maint_engine::controller::Records as _;
use maint_engine::execute::WriteError;

use crate::cli::cluster::{Permission, Session, explain};
use crate::cli::output::{StatusInput, StatusReport, StatusVerdict, status};
use crate::cli::{Common, Exit, Output, terminal};

/// Runs the subcommand. Exits with 3 if a post-check failed or a path is broken, 4 if a part could not be read, and 5
/// if a run is Held.
/// Fails if the cluster is unreachable or maint's CRDs are not installed.
pub async fn run(common: &Common) -> anyhow::Result<Exit> {
    let session = Session::open(common).await?;
    let (facts, lease, listed) = tokio::join!(
        session.facts(&[
            SourceId::Nodes,
            SourceId::ConfigMaps,
            SourceId::Maintenances,
            SourceId::MaintenanceReports,
            SourceId::DaemonSets
        ]),
        session.lease(),
        session.records.list(false)
    );
    let malformed = malformed_records(&session, &facts.maintenances, listed.as_deref().unwrap_or_default()).await;
    let at = session.now();
    let records = match listed {
        Ok(value) => Observation::Known { value, at },
        Err(error @ WriteError::NotFound(_)) => return Err(explain(error, Permission::READ)),
        Err(error) => {
            let kind = match &error {
                WriteError::Forbidden(_) => FailureKind::Forbidden,
                WriteError::TimedOut { .. } => FailureKind::Timeout,
                WriteError::Transport(_) | WriteError::NotRead(_) => FailureKind::Transport,
                _ => FailureKind::Server,
            };
            Observation::Failed { kind, detail: error.to_string(), at }
        }
    };
    let report = StatusReport::new(
        &StatusInput {
            source: &session.source(),
            settings: &session.settings,
            configured: session.installation.is_configured(),
            facts: &facts,
            lease: &lease,
            records: &records,
            malformed_records: &malformed,
        },
        at,
    );
    match common.output {
        Output::Text => terminal::stdout(&status(&report, common.style()))?,
        Output::Json => terminal::json(&report)?,
    }
    Ok(match report.verdict {
        StatusVerdict::Fine => Exit::Success,
        StatusVerdict::Unknown => Exit::Unknown,
        StatusVerdict::Broken => Exit::Blocked,
        StatusVerdict::Held => Exit::NeedsAttention,
    })
}

/// Returns the errors for malformed Maintenances that the list skipped, so that they are not mistaken for absent.
async fn malformed_records(
    session: &Session,
    observed: &Listed<facts::Maintenance>,
    parsed: &[Maintenance],
) -> Vec<String> {
    let mut malformed = Vec::new();
    for item in observed.known().into_iter().flatten() {
        match item {
            Item::Malformed(bad) => malformed.push(bad.to_string()),
            Item::Good(record) => {
                let name = &record.metadata.name;
                let finished = record.phase.effective().is_terminal();
                if finished || parsed.iter().any(|one| one.metadata.name.as_ref() == Some(name)) {
                    continue;
                }
                // It may have been created or ended between the two lists.
                if let Err(error @ WriteError::Server(_)) = session.records.get(name).await {
                    malformed.push(error.to_string());
                }
            }
        }
    }
    malformed
}

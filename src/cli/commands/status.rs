//! `maint status`: a one-screen summary of the cluster.

use maint_engine::execute::WriteError;

use crate::cli::cluster::{Permission, Session, explain};
use crate::cli::health::Observed;
use crate::cli::output::{StatusInput, StatusReport, status};
use crate::cli::{Common, Exit};

/// Runs the subcommand. The level of the health verdict is the exit code.
/// Fails if the cluster is unreachable or maint's CRDs are not installed.
pub async fn run(common: &Common) -> anyhow::Result<Exit> {
    let session = Session::open(common).await?;
    let observed = Box::pin(Observed::read(&session)).await;
    if observed.lacks_crds {
        return Err(explain(WriteError::NotFound(String::new()), Permission::READ));
    }
    let report = StatusReport::new(&StatusInput {
        source: &session.source(),
        configured: session.installation.is_configured(),
        cluster: observed.input(&session.settings),
    });
    common.print(&report, status)?;
    Ok(report.health.level.into())
}

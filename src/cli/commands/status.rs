//! `maint status`: what happens in the next window, and whether anything needs the user.

use maint_core::health::ProblemKind;
use maint_engine::execute::WriteError;

use crate::cli::cluster::{Permission, Session, explain};
use crate::cli::health::Observed;
use crate::cli::output::{StatusInput, StatusReport, status};
use crate::cli::{Common, Exit, forecast};

/// Runs the subcommand. The level of the health verdict is the exit code.
/// Fails if the cluster is unreachable or maint's CRDs are not installed and it has left nothing.
pub async fn run(common: &Common) -> anyhow::Result<Exit> {
    let session = Session::open(common).await?;
    let mut observed = Box::pin(Observed::read(&session)).await;
    let health = observed.health(&session);
    if observed.lacks_crds && health.find(ProblemKind::Removed).is_none() {
        return Err(explain(WriteError::NotFound(String::new()), Permission::READ));
    }
    let forecast = Box::pin(forecast::read(&session, &mut observed, usize::MAX)).await;
    let input = StatusInput {
        forecast: &forecast,
        source: &session.source(),
        configured: session.installation.is_configured(),
        cluster: observed.input(&session.settings),
    };
    let report = StatusReport::with_health(&input, health);
    common.print(&report, status)?;
    Ok(report.health.level.into())
}

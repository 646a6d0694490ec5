//! Reads what the health verdict needs, for `status`, `doctor` and `report`.

use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport};
use maint_core::config::Settings;
use maint_core::facts::{Facts, Lease, Observation};
use maint_core::health::{HealthInput, Level, SOURCES, regression_sources};
use maint_core::jiff::Timestamp;
use maint_engine::execute::WriteError;

use super::Exit;
use super::cluster::Session;

/// The cluster's state. Whatever could not be read is part of it.
pub struct Observed {
    facts: Facts,
    lease: Observation<Lease>,
    maintenances: Vec<Maintenance>,
    reports: Vec<MaintenanceReport>,
    errors: Vec<String>,
    now: Timestamp,
    /// The API server does not serve Maintenances.
    pub lacks_crds: bool,
}

impl Observed {
    /// Reads the cluster.
    pub async fn read(session: &Session) -> Self {
        let (facts, lease, maintenances, reports) =
            tokio::join!(session.facts(SOURCES), session.lease(), session.maintenances.all(true), session.reports());
        let lacks_crds = matches!(maintenances, Err(WriteError::NotFound(_)));
        // Both kinds are also in the facts, which then report a failure themselves.
        let mut errors = Vec::new();
        let maintenances = keep(maintenances, facts.maintenances.known().map(|_| "Maintenances"), &mut errors);
        let reports = keep(reports, facts.maintenance_reports.known().map(|_| "reports"), &mut errors);
        let mut sources = regression_sources(&maintenances);
        let facts = if sources.is_empty() {
            facts
        } else {
            sources.extend(SOURCES);
            Box::pin(session.facts(&Vec::from_iter(sources))).await
        };
        Self { facts, lease, maintenances, reports, errors, now: session.now(), lacks_crds }
    }

    /// The input of the verdict.
    pub fn input<'a>(&'a self, settings: &'a Settings) -> HealthInput<'a> {
        let Self { facts, lease, maintenances, reports, errors, now, .. } = self;
        HealthInput { facts, lease, maintenances, reports, errors, settings, now: *now }
    }
}

/// Returns the objects of a list, and adds its errors. The failure of the whole list is added only if it has a label.
fn keep<T>(
    listed: Result<(Vec<T>, Vec<String>), impl std::fmt::Display>,
    label: Option<&str>,
    errors: &mut Vec<String>,
) -> Vec<T> {
    match listed {
        Ok((objects, malformed)) => {
            errors.extend(malformed);
            objects
        }
        Err(error) => {
            errors.extend(label.map(|label| format!("{label}: {error}")));
            Vec::new()
        }
    }
}

impl From<Level> for Exit {
    fn from(level: Level) -> Self {
        match level {
            Level::Ok | Level::Warning => Self::Success,
            Level::Unknown => Self::Unknown,
            Level::Broken => Self::Blocked,
            Level::Attention => Self::NeedsAttention,
        }
    }
}

//! Reads what the health verdict needs, for `status`, `doctor` and `report`.

use futures_util::future::join_all;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport};
use maint_core::config::Settings;
use maint_core::facts::{Facts, Lease, Observation};
use maint_core::health::{Health, HealthInput, Level, SOURCES, assess, further_sources};
use maint_core::jiff::Timestamp;
use maint_core::report::history::shown_runs;
use maint_core::setup::uninstall::{CLEANUP_SOURCES, after_removal};
use maint_core::state::installation::Presence;
use maint_engine::controller::MaintenanceStore as _;
use maint_engine::execute::WriteError;
use maint_engine::ports::UNFINISHED;

use super::Exit;
use super::cluster::Session;

/// The number of finished runs that are read concurrently.
const CONCURRENT_READS: usize = 16;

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
    /// The number of stored Maintenances.
    pub stored_runs: usize,
    /// The number of stored reports.
    pub stored_reports: usize,
}

impl Observed {
    /// Reads the cluster.
    pub async fn read(session: &Session) -> Self {
        let facts = Box::pin(session.facts(SOURCES)).await;
        let (lease, maintenances, reports) =
            tokio::join!(session.lease(), Box::pin(maintenances(session, &facts)), session.reports(&|_| false));
        let stored_runs = facts.maintenances.valid().count() + session.history().left_out();
        let stored_reports = reports.as_ref().map_or(0, |list| list.total);
        let reports = reports.map(|list| (list.reports, list.malformed));
        let lacks_crds = matches!(maintenances, Err(WriteError::NotFound(_)));
        // Both kinds are also in the facts, which then report a failure themselves.
        let mut errors = Vec::new();
        let maintenances = keep(maintenances, facts.maintenances.known().map(|_| "Maintenances"), &mut errors);
        let reports = keep(reports, facts.maintenance_reports.known().map(|_| "reports"), &mut errors);
        let mut sources = further_sources(&HealthInput {
            facts: &facts,
            lease: &lease,
            maintenances: &maintenances,
            reports: &reports,
            errors: &errors,
            settings: &session.settings,
            now: session.now(),
        });
        if session.installation.presence == Presence::Absent {
            sources.extend(CLEANUP_SOURCES);
        }
        let facts = if sources.is_empty() {
            facts
        } else {
            sources.extend(SOURCES);
            Box::pin(session.facts(&Vec::from_iter(sources))).await
        };
        Self {
            facts,
            lease,
            maintenances,
            reports,
            errors,
            now: session.now(),
            lacks_crds,
            stored_runs,
            stored_reports,
        }
    }

    /// The facts, for a forecast, which modifies them temporarily.
    pub const fn facts_mut(&mut self) -> &mut Facts {
        &mut self.facts
    }

    /// The verdict.
    pub fn health(&self, session: &Session) -> Health {
        let input = self.input(&session.settings);
        after_removal(&input, &session.installation.presence).unwrap_or_else(|| assess(&input))
    }

    /// The input of the verdict.
    pub fn input<'a>(&'a self, settings: &'a Settings) -> HealthInput<'a> {
        let Self { facts, lease, maintenances, reports, errors, now, .. } = self;
        HealthInput { facts, lease, maintenances, reports, errors, settings, now: *now }
    }
}

/// Reads the Maintenances in full, and the errors for the malformed ones. Of a long history, these are the unfinished
/// runs and the [`shown_runs`].
async fn maintenances(session: &Session, facts: &Facts) -> Result<(Vec<Maintenance>, Vec<String>), WriteError> {
    let (store, mut runs) = (&session.maintenances, Vec::new());
    let is_short = facts.maintenances.known().is_some() && !session.history().is_long();
    let mut malformed = store.visit((!is_short).then_some(UNFINISHED), &mut |page| runs.extend(page)).await?;
    if is_short {
        return Ok((runs, malformed));
    }
    // A run may have finished since the facts were read.
    let mut names = shown_runs(facts, session.now());
    names.extend(facts.maintenances.valid().filter(|run| !run.is_finished()).map(|run| run.metadata.name.as_str()));
    for run in &runs {
        names.remove(run.name());
    }
    for names in Vec::from_iter(names).chunks(CONCURRENT_READS) {
        let mut reads = Vec::new();
        for name in names {
            reads.push(store.get(name));
        }
        for result in join_all(reads).await {
            match result {
                Err(error @ WriteError::Malformed { .. }) => malformed.push(error.to_string()),
                result => runs.extend(result?),
            }
        }
    }
    runs.sort_by(|one, other| one.name().cmp(other.name()));
    Ok((runs, malformed))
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

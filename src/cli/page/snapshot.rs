//! What was read for the page and its JSON.

use std::cmp::Reverse;
use std::sync::Arc;

use jiff::Timestamp;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport};
use maint_core::health::HealthInput;
use maint_core::preview::Forecast;
use maint_core::state::{Grid, data_of};

use crate::cli::output::{self, CheckReport, StatusInput, StatusReport, WindowsReport};

/// The cluster's state at one time.
pub struct Snapshot {
    pub status: StatusReport,
    pub windows: WindowsReport,
    /// The gates for the next unattended run; `None` if they could not be evaluated.
    pub check: Option<Arc<CheckReport>>,
    /// The leader's latest sweep.
    pub grid: Option<Grid>,
    pub maintenances: Vec<Maintenance>,
    pub reports: Vec<MaintenanceReport>,
    /// The number of finished runs that `maintenances` lacks.
    pub left_out: usize,
}

impl Snapshot {
    /// Builds a snapshot without the gates.
    pub fn new(source: &str, cluster: HealthInput<'_>, forecast: &Forecast) -> Self {
        Self {
            status: StatusReport::new(&StatusInput { source, configured: true, cluster, forecast }),
            windows: WindowsReport::new(cluster.settings, cluster.now, output::Clock::Machine),
            check: None,
            grid: data_of(cluster.facts, cluster.settings).and_then(Grid::read),
            maintenances: cluster.maintenances.to_vec(),
            reports: cluster.reports.to_vec(),
            left_out: 0,
        }
    }

    pub const fn now(&self) -> Timestamp {
        self.status.header.generated_at
    }

    /// The reports of windows, newest first.
    pub fn nights(&self) -> Vec<&MaintenanceReport> {
        let mut nights: Vec<_> = self.reports.iter().filter(|report| report.spec.window.is_some()).collect();
        nights.sort_by_key(|report| Reverse(report.spec.window.as_ref().and_then(|window| window.starts_at.instant())));
        nights
    }
}

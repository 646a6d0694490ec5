//! A node of a reboot request, and its row in the report.

use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec};
use maint_core::facts::Node;
use maint_core::preview::{ActionChoice, StartTime};

use crate::cli::output::{RebootResult, RebootRow};

/// A node to reboot.
pub(super) struct Target {
    pub(super) node: Node,
    /// Its pending Maintenances.
    pub(super) pending: Vec<Maintenance>,
    pub(super) spec: MaintenanceSpec,
    pub(super) action: ActionChoice,
    /// With `--tonight`: when it can start.
    pub(super) begins: Option<StartTime>,
}

impl Target {
    pub(super) fn row(&self, result: RebootResult, run: Option<&str>, message: impl Into<String>) -> RebootRow {
        RebootRow {
            node: self.spec.node_name.clone(),
            action: self.action.action,
            result,
            run: run.map(str::to_owned),
            verdict: None,
            begins: self.begins.clone(),
            message: message.into(),
        }
    }
}

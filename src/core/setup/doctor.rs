//! The checks of `maint doctor`. Unlike gates, they check that maint and its dependencies are set up correctly and that
//! nothing was left behind.
//!
//! Checks are grouped into families, one per file, and listed in [`FAMILIES`]. Each family is a pure function that
//! returns results with remedies.

mod access;
mod actions;
mod cluster;
mod configuration;
mod gates;
mod health;
mod installation;
mod leftovers;
mod lock;
mod permissions;
mod pools;
mod schedule;
mod selections;
mod service;
mod settings;
mod timing;

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Serialize;

use crate::api::{Evidence, Reason, SourceId, Status};
use crate::command;
use crate::config::Settings;
use crate::facts::{DaemonSet, Facts, Item, KuredPod, Listed, MaintenanceSummary, Node, Observation};
use crate::health::Health;
use crate::run::Preflight;
use crate::setup::init::Review;
use crate::shutdown::admission::Replacements;
use crate::state::installation::UnknownSettings;
use crate::text::command::Command;

pub use access::{Access, install_access, service_access};
pub use actions::{DryRun, configured_pods};
pub use configuration::lint;
pub use timing::lint_timing;

/// The input of a family of checks.
#[derive(Debug, Clone, Copy)]
pub struct Input<'a> {
    /// The observed cluster state.
    pub facts: &'a Facts,
    /// The settings.
    pub settings: &'a Settings,
    /// The dry runs of [`configured_pods`]; empty for a dump.
    pub dry_runs: &'a [(Preflight, DryRun)],
    /// Whether the settings are the user's or the leader's, and not the defaults.
    pub is_configured: bool,
    /// Whether maint is expected to be installed.
    pub stage: Stage,
    /// What only a live cluster provides.
    pub live: Option<&'a Live>,
    /// What the gates say about all nodes, if they were evaluated.
    pub review: Option<&'a Review>,
    /// The current time.
    pub now: Timestamp,
}

impl Input<'_> {
    /// The command that runs the checks with the service's permissions and network.
    fn in_pod(&self) -> Command {
        command!("kubectl -n {} exec deploy/maint -- /maint doctor", self.settings.namespace)
    }
}

/// Whether maint is expected to be installed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// `maint doctor --pre`
    BeforeInstall,
    /// `maint doctor`
    Installed,
}

/// What only a live cluster provides.
#[derive(Debug, Clone)]
pub struct Live {
    /// The health verdict.
    pub health: Health,
    /// The API server's version.
    pub kubernetes: Observation<String>,
    /// The fields that the installed CRDs lack.
    pub missing_fields: Observation<Vec<String>>,
    /// The version that the leader published.
    pub leader_version: Option<String>,
    /// Why the settings are unknown, if so.
    pub unknown_settings: Option<UnknownSettings>,
    /// What RBAC denies of [`service_access`], or before the installation of [`install_access`].
    pub denied: Observation<Vec<Access>>,
    /// Whether the API server lets the probe's account request any path of a kubelet.
    pub is_probe_unconfined: Observation<bool>,
    /// Whether the API server admits an action pod of the service with a command that is not configured.
    pub is_action_unconfined: Observation<bool>,
    /// Whether the API server admits new pods of the applications; empty before the installation.
    pub replacements: Replacements,
    /// The number of stored Maintenances and reports.
    pub stored: usize,
    /// Whether the checks run in a pod, and so can reach the cluster's Services.
    pub is_in_cluster: bool,
}

crate::api::names! {
    /// A family of checks.
    FamilyId, "check", {
        /// maint's read permissions.
        Permissions = "rights",
        /// Where kured runs.
        Installation = "kured-installation",
        /// kured's flags.
        Settings = "kured-settings",
        /// kured's lock.
        Lock = "kured-lock",
        /// Leftovers on nodes.
        Leftovers = "leftovers",
        /// The pods that request or perform a reboot.
        Actions = "actions",
        /// The Kubernetes version, what an installation needs, and the admission of new pods.
        Cluster = "cluster",
        /// maint's replicas, version, CRDs and RBAC.
        Service = "maint",
        /// Mode, windows, receivers and alerts.
        Configuration = "configuration",
        /// What blocks the reboots until a user acts.
        Gates = "gates",
        /// The health verdict.
        Health = "health",
    }
}

/// A family of checks.
pub struct Family {
    /// The family's ID.
    pub id: FamilyId,
    /// A short description for users.
    pub doc: &'static str,
    /// The sources that the checks read.
    pub reads: &'static [SourceId],
    /// Runs the checks and returns at least one result.
    pub check: fn(&Input<'_>) -> Vec<CheckResult>,
}

/// All families, in output order.
pub const FAMILIES: &[Family] = &[
    permissions::FAMILY,
    installation::FAMILY,
    settings::FAMILY,
    lock::FAMILY,
    leftovers::FAMILY,
    actions::FAMILY,
    cluster::FAMILY,
    service::FAMILY,
    configuration::FAMILY,
    gates::FAMILY,
    health::FAMILY,
];

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CheckResult {
    /// The status of the check.
    pub status: Status,
    /// The reason, if the check found a problem that has a runbook.
    pub reason: Option<Reason>,
    /// One sentence, without a final period.
    pub message: String,
    /// Supporting evidence.
    pub evidence: Vec<Evidence>,
    /// What to do: a flag with its value, or a command.
    pub remedy: Vec<String>,
    /// The command that explains the reason.
    pub hint: Option<Command>,
    /// Whether it keeps every node from rebooting, whatever the gates say.
    #[serde(skip)]
    pub blocks_every_node: bool,
    /// Whether reboots wait until the user acts, even if the check only warns.
    #[serde(skip)]
    pub needs_user: bool,
}

impl CheckResult {
    fn new(status: Status, reason: Option<Reason>, message: impl Into<String>) -> Self {
        Self {
            status,
            reason,
            message: message.into(),
            evidence: Vec::new(),
            remedy: Vec::new(),
            hint: reason.map(Command::explain),
            blocks_every_node: false,
            needs_user: false,
        }
    }

    fn pass(message: impl Into<String>) -> Self {
        Self::new(Status::Pass, None, message)
    }

    fn not_applicable(message: impl Into<String>) -> Self {
        Self::new(Status::NotApplicable, None, message)
    }

    fn with(mut self, evidence: Evidence) -> Self {
        self.evidence.push(evidence);
        self
    }

    fn help(mut self, remedy: impl std::fmt::Display) -> Self {
        self.remedy.push(remedy.to_string());
        self
    }
}

/// Returns the sources that any family reads.
pub fn sources() -> BTreeSet<SourceId> {
    FAMILIES.iter().flat_map(|family| family.reads.iter().copied()).collect()
}

/// Runs the families that apply at this stage.
pub fn examine(input: &Input<'_>) -> Vec<(&'static Family, Vec<CheckResult>)> {
    let needs_maint = [FamilyId::Actions, FamilyId::Service, FamilyId::Gates, FamilyId::Health];
    let applicable =
        FAMILIES.iter().filter(|family| input.stage == Stage::Installed || !needs_maint.contains(&family.id));
    let mut families: Vec<_> = applicable.map(|family| (family, (family.check)(input))).collect();

    // The gates also meet what a family of its own has reported in more detail, such as a flag of kured.
    let others = families.iter().filter(|(family, _)| ![FamilyId::Gates, FamilyId::Health].contains(&family.id));
    let reasons = others.flat_map(|(_, results)| results).filter_map(|result| result.reason);
    // These two are about different objects each time.
    let reported: BTreeSet<Reason> =
        reasons.filter(|reason| !matches!(reason, Reason::ObservationFailed | Reason::ObservationMalformed)).collect();
    for (_, results) in families.iter_mut().filter(|(family, _)| family.id == FamilyId::Gates) {
        results.retain(|result| result.reason.is_none_or(|reason| !reported.contains(&reason)));
        if results.is_empty() {
            results.push(CheckResult::not_applicable("nothing but what the other checks report"));
        }
    }
    families
}

/// Returns the valid items of a list, and adds a result for anything that could not be read.
fn read<'a, T>(source: SourceId, listed: &'a Listed<T>, results: &mut Vec<CheckResult>) -> Option<Vec<&'a T>> {
    let why = match listed {
        Observation::Known { value, .. } => {
            let mut valid = Vec::with_capacity(value.len());
            for item in value {
                match item {
                    Item::Valid(object) => valid.push(object),
                    Item::Malformed(malformed) => results.push(
                        CheckResult::new(Status::Unknown, Some(Reason::ObservationMalformed), malformed.to_string())
                            .with(Evidence::new(
                                &*malformed.object,
                                &malformed.path,
                                &malformed.problem,
                                "a readable field",
                            )),
                    ),
                }
            }
            return Some(valid);
        }
        Observation::Failed { kind, detail, .. } => format!("{kind}: {detail}"),
        Observation::Absent { .. } => "the API server reports that this built-in kind does not exist".to_owned(),
        Observation::NotQueried => "it was not requested".to_owned(),
    };

    results.push(
        CheckResult::new(Status::Unknown, Some(Reason::ObservationFailed), format!("cannot read {source}: {why}"))
            .with(Evidence::new(source, "read", "no response", "a list")),
    );
    None
}

/// The objects that several families read. Each family reports its own read failures.
struct KuredObjects<'a> {
    daemon_sets: Option<Vec<&'a DaemonSet>>,
    pods: Option<Vec<&'a KuredPod>>,
    nodes: Option<Vec<&'a Node>>,
}

impl<'a> KuredObjects<'a> {
    fn examine(input: &Input<'a>, results: &mut Vec<CheckResult>) -> Self {
        let facts = input.facts;
        Self {
            daemon_sets: read(SourceId::DaemonSets, &facts.daemon_sets, results),
            pods: read(SourceId::KuredPods, &facts.kured_pods, results),
            nodes: read(SourceId::Nodes, &facts.nodes, results),
        }
    }
}

/// Returns the Maintenances, or an empty list if the CRD is not installed.
fn maintenances<'a>(input: &Input<'a>, results: &mut Vec<CheckResult>) -> Vec<&'a MaintenanceSummary> {
    match &input.facts.maintenances {
        Observation::Absent { .. } => Vec::new(),
        listed => read(SourceId::Maintenances, listed, results).unwrap_or_default(),
    }
}

/// How many nodes or workloads a check names.
const MAX_NAMES: usize = 5;

#[cfg(test)]
mod tests;

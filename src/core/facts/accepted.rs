//! Reads the accepted faults from the leader's record and from the runs.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{DaemonSet, Facts, Node};
use crate::api::v1alpha1::{AcceptedFault, AcceptedFaults};
use crate::api::{Document, Reason, names};
use crate::config::Settings;
use crate::mutant;

/// How long the acceptance of a run counts although the leader has not copied it into its record.
const RECENT_SECONDS: i64 = 86_400;

/// Key `accepted` of ConfigMap `maint-state`. The leader removes each fault when it has recovered.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Accepted {
    pub acceptances: Vec<AcceptedFaults>,
}

impl Document for Accepted {
    const KIND: &'static str = names::STATE_ACCEPTED_KEY;
}

impl Accepted {
    /// The leader's record. One that cannot be parsed covers nothing.
    pub(crate) fn stored(facts: &Facts, settings: &Settings) -> Self {
        let text = facts.config_map(settings, names::STATE_CONFIG_MAP).and_then(|map| map.data.get(Self::KIND));
        text.and_then(|text| Self::parse(text).ok()).unwrap_or_default()
    }

    /// The record, and the acceptances of runs that it does not have yet.
    pub(crate) fn from_facts(facts: &Facts, settings: &Settings, now: Timestamp) -> Self {
        // Without the monitor, nothing would notice a recovery.
        let mut all = if settings.monitor.is_enabled() { Self::stored(facts, settings) } else { Self::default() };

        for of_run in of_runs(facts).filter(|one| one.is_recent(now)) {
            if !all.acceptances.iter().any(|known| known.source == of_run.source && known.at == of_run.at) {
                all.acceptances.push(of_run.clone());
            }
        }
        all
    }

    /// The workloads and DaemonSets, each with its acceptance.
    pub(crate) fn workloads(&self) -> impl Iterator<Item = (&AcceptedFaults, &AcceptedFault)> {
        self.acceptances.iter().flat_map(|one| one.workloads().map(move |fault| (one, fault)))
    }
}

fn of_runs(facts: &Facts) -> impl Iterator<Item = &AcceptedFaults> {
    facts.maintenances.valid().filter_map(|run| run.accepted_faults.as_deref())
}

impl AcceptedFaults {
    pub(crate) fn is_recent(&self, now: Timestamp) -> bool {
        self.at.instant().is_some_and(|at| now.duration_since(at).as_secs().saturating_abs() < RECENT_SECONDS)
    }

    pub(crate) fn workloads(&self) -> impl Iterator<Item = &AcceptedFault> {
        self.faults.iter().filter(|fault| fault.is_of_workload())
    }

    pub(crate) fn has_boot(&self, node: &Node) -> bool {
        self.boots.get(&node.metadata.name) == Some(&node.boot_id)
    }

    /// Whether it names this fault, and the fault has not become worse.
    pub(crate) fn covers(&self, fault: &AcceptedFault) -> bool {
        mutant!(AcceptsAnyObject => return !self.faults.is_empty());
        self.faults.iter().any(|named| is_same_fault(named, fault) && fault.ready >= named.ready)
    }

    /// Why maint does not wait for these faults.
    pub(crate) fn describe(&self) -> String {
        match self.by.as_str() {
            "" => "it also fails on a node that had not rebooted".to_owned(),
            by => format!("accepted by {by}"),
        }
    }
}

fn is_same_fault(one: &AcceptedFault, other: &AcceptedFault) -> bool {
    one.reason == other.reason && one.object == other.object && one.node == other.node
}

impl AcceptedFault {
    pub(crate) fn is_of_workload(&self) -> bool {
        matches!(self.reason.get(), Ok(Reason::WorkloadNotRecovered | Reason::DaemonSetPodNotReady))
    }

    /// The DaemonSet that lacks pods, if this is such a fault.
    pub(crate) fn daemon_set<'a>(&self, facts: &'a Facts) -> Option<&'a DaemonSet> {
        if self.reason != Reason::DaemonSetPodNotReady {
            return None;
        }
        facts.daemon_sets.valid().find(|set| format!("DaemonSet {}", set.metadata.full_name()) == self.object)
    }

    pub(crate) const fn is_of_host(&self) -> bool {
        !self.node.is_empty()
    }
}

/// When a user first accepted the current boot of a node without verification.
pub(crate) fn boot_accepted_at(facts: &Facts, settings: &Settings, node: &Node) -> Option<Timestamp> {
    let stored = Accepted::stored(facts, settings);
    let all = stored.acceptances.iter().chain(of_runs(facts));
    all.filter(|one| one.has_boot(node)).filter_map(|one| one.at.instant()).min()
}

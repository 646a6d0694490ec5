//! The results of the canaries that the service runs outside runs, and what they say about each node.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Protocol, Protocols, nodes_with_dns, passes, peers, unanswered};
use crate::api::Document;
use crate::api::names::STATE_CONFIG_MAP;
use crate::api::v1alpha1::CanaryResult;
use crate::config::Settings;
use crate::facts::{Facts, Node};
use crate::gates::other_pods::is_small_cluster;

/// The attempts in a row after which a protocol may count as denied. Just after a boot, DNS can seem Ready before it runs.
const ATTEMPTS_FOR_POLICY: u32 = 2;
/// The attempts in a row after which a failure is not expected to pass by itself.
const LASTING_ATTEMPTS: u32 = 3;

/// Key `canaries` of ConfigMap `maint-state`, by node. It is empty unless the service runs canaries.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct CanaryRecords(pub BTreeMap<String, CanaryRecord>);

impl Document for CanaryRecords {
    const KIND: &'static str = "canaries";
}

/// The attempts on one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct CanaryRecord {
    /// The UID of the Node.
    pub uid: String,
    /// The boot that the attempts are for.
    pub boot_id: String,
    /// The number of the latest attempt.
    pub attempt: u32,
    /// The start of the attempt that is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Timestamp>,
    /// How the latest attempt has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
    /// The attempts in a row that have ended in the same way, without all answers.
    pub failures: u32,
    /// A post-check waits for the next attempt.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_due: bool,
    /// The protocols that had answers before the boot, until that is verified or accepted.
    #[serde(skip_serializing_if = "Protocols::is_empty")]
    pub answered_before: Protocols,
}

/// How an attempt has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Outcome {
    Counted(CanaryResult),
    /// The node has admitted the pod, but not finished it.
    TimedOut(String),
    /// The pod was refused, lacks its image or left no result, which says nothing about the network.
    NotRun(String),
}

/// What is known of a node's pod network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Network<'a> {
    /// It works, apart from the protocols that a policy denies.
    Works(Protocols),
    Loses(&'a CanaryResult),
    TimedOut(&'a str),
    /// The next attempt will tell.
    Pending,
    /// The canary cannot run on the node.
    NotChecked(&'a str),
    /// No attempt has ended in this boot, and none is needed.
    Untested,
}

/// Why the service runs no canary outside runs, if so.
pub(crate) fn why_not_between_runs(facts: &Facts, settings: &Settings) -> Option<&'static str> {
    if !settings.canary.enabled {
        Some("[canary] is not enabled")
    } else if !settings.monitor.post_check {
        Some("the service's post-check is off")
    } else if !is_small_cluster(facts, settings) {
        Some("the cluster has more nodes than [workloads] capacity_max_nodes")
    } else {
        None
    }
}

impl CanaryRecord {
    pub(crate) const fn result(&self) -> Option<&CanaryResult> {
        match &self.outcome {
            Some(Outcome::Counted(result)) => Some(result),
            _ => None,
        }
    }

    pub(crate) const fn has_lasting_failure(&self) -> bool {
        self.failures >= LASTING_ATTEMPTS
    }

    /// The protocols that had answers in the latest attempt, or before a boot that is not verified.
    fn answered(&self) -> Protocols {
        let mut answered = self.answered_before.clone();
        if let Some(result) = self.result() {
            answered.extend(Protocol::ALL.into_iter().filter(|protocol| protocol.is_answered(result)));
        }
        answered
    }

    /// Forgets the attempts of the last boot, but not what had answers.
    pub(crate) fn enter_boot(&mut self, node: &Node) {
        let answered_before = self.answered();
        let (uid, boot_id) = (node.metadata.uid.clone(), node.boot_id.clone());
        *self = Self { uid, boot_id, attempt: self.attempt, answered_before, ..Self::default() };
    }
}

impl CanaryRecords {
    /// A record that cannot be parsed is empty, and is replaced by the next.
    pub(crate) fn stored(facts: &Facts, settings: &Settings) -> Self {
        let text = facts.config_map(settings, STATE_CONFIG_MAP).and_then(|map| map.data.get(Self::KIND));
        text.and_then(|text| Self::parse(text).ok()).unwrap_or_default()
    }

    /// The record of this Node, and not of an earlier one with its name.
    pub(crate) fn of(&self, node: &Node) -> Option<&CanaryRecord> {
        self.0.get(&node.metadata.name).filter(|record| record.uid == node.metadata.uid)
    }

    /// The same, if it is of the node's current boot.
    pub(crate) fn of_boot(&self, node: &Node) -> Option<&CanaryRecord> {
        self.of(node).filter(|record| record.boot_id == node.boot_id)
    }

    /// The protocols that are last known to have had answers on any node.
    pub(crate) fn answered(&self) -> Protocols {
        self.0.values().flat_map(CanaryRecord::answered).collect()
    }

    pub(crate) fn peers<'a>(&self, node: &Node, facts: &'a Facts) -> Vec<&'a Node> {
        peers(node, facts, |peer| self.of(peer).is_some())
    }

    /// A boot that is not verified needs a result.
    pub(crate) fn network(&self, node: &Node, facts: &Facts, max_lost: u16) -> Network<'_> {
        let is_verified = node.is_verified();
        let without_outcome = if is_verified { Network::Untested } else { Network::Pending };
        let Some(record) = self.of_boot(node) else { return without_outcome };

        let known = match &record.outcome {
            None => without_outcome,
            Some(Outcome::TimedOut(why)) => Network::TimedOut(why),
            // A webhook or a registry may be starting too.
            Some(Outcome::NotRun(_)) if !is_verified && !record.has_lasting_failure() => Network::Pending,
            Some(Outcome::NotRun(why)) => Network::NotChecked(why),
            Some(Outcome::Counted(result)) => self.judge(node, record, result, facts, max_lost),
        };
        let is_fault = matches!(known, Network::Loses(_) | Network::TimedOut(_));
        if record.is_due && !is_fault { Network::Pending } else { known }
    }

    fn judge<'a>(
        &self,
        node: &Node,
        record: &CanaryRecord,
        result: &'a CanaryResult,
        facts: &Facts,
        max_lost: u16,
    ) -> Network<'a> {
        let peer_nodes = self.peers(node, facts);
        let peers: Vec<&CanaryRecord> = peer_nodes.iter().filter_map(|peer| self.of(peer)).collect();
        let results: Vec<&CanaryResult> = peers.iter().filter_map(|peer| peer.result()).chain([result]).collect();

        let mut denied = unanswered(&results);
        // Answers that ended with a boot are its fault, unless they have also ended where no boot can be the cause.
        if !self.has_result_without_boot(node, &peer_nodes, facts) {
            for one in peers.iter().copied().chain([record]) {
                denied.retain(|protocol| !one.answered_before.contains(protocol));
            }
        }

        if !passes(result, &denied, max_lost) {
            Network::Loses(result)
        } else if !denied.is_empty() && (record.failures < ATTEMPTS_FOR_POLICY || peers.iter().any(|one| one.is_due)) {
            Network::Pending
        } else {
            Network::Works(denied)
        }
    }

    /// Whether one of these nodes has asked DNS although neither it nor the node of some DNS pod has booted.
    fn has_result_without_boot(&self, node: &Node, peers: &[&Node], facts: &Facts) -> bool {
        let mut asked = peers.iter().copied().chain([node]);
        let has_result =
            asked.any(|one| one.is_verified() && self.of_boot(one).and_then(CanaryRecord::result).is_some());

        let with_dns = nodes_with_dns(facts);
        has_result && facts.nodes.valid().any(|one| one.is_verified() && with_dns.contains(one.metadata.name.as_str()))
    }
}

//! Runs the canary outside runs, and stores its results under `canaries` in ConfigMap `maint-state` for the post-check.
//!
//! After a boot that no run verifies, it runs on that node and on its peers, since a node that is cut off still reaches its
//! own DNS pod. One that fails is repeated. It also runs once a day, so that a later post-check knows whether a protocol had
//! answers before the boot. A large cluster has none.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::Input;
use super::hosts::{Context, Effects, NodePod, age};
use crate::api::SourceId;
use crate::config::Mode;
use crate::facts::{CanaryPod, Cause, Node, Observation};
use crate::gates::DNS_READS;
use crate::gates::canary::records::{CanaryRecord, CanaryRecords, Network, Outcome, why_not_between_runs};
use crate::gates::canary::{Ended, Protocol, awaited_dns, describe_pod, has_run, one_line};
use crate::text::hash;

/// The start of the names of these pods. Those of runs start with `maint-`.
const POD_PREFIX: &str = "post-check-";
const RENEW_SECONDS: i64 = 86_400;
/// The pause before an attempt is repeated grows by this with each failure.
const PAUSE_SECONDS: i64 = 5;
const MAX_PAUSE_SECONDS: i64 = 300;

/// What one leader knows of the pods.
#[derive(Debug, Clone, Default)]
pub(super) struct Canaries {
    /// Whether a pod exists or is wanted, so that the next poll must list them.
    is_busy: bool,
    /// Whether this leader's last list of them has succeeded. Otherwise some may be left, also by an earlier leader.
    has_listed: bool,
    /// Why the API server has rejected a pod, by its name.
    refusals: BTreeMap<String, String>,
    /// Since when the cluster has had no DNS pod that maint knows.
    without_dns_since: Option<Timestamp>,
}

impl Canaries {
    pub(super) fn sources(&self) -> impl Iterator<Item = SourceId> {
        let mut sources = Vec::new();
        if self.is_busy {
            sources.extend(DNS_READS.iter().copied());
            sources.push(SourceId::CanaryPods);
        }
        sources.into_iter()
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.is_busy
    }

    pub(super) fn record_refusal(&mut self, pod: &NodePod, why: &str) {
        self.refusals.insert(pod.name.clone(), one_line(why));
    }

    pub(super) fn step(&mut self, input: &Input<'_>) -> Effects<CanaryRecords> {
        let Input { facts, settings, .. } = *input;
        if !(facts.config_maps.is_complete() && facts.nodes.is_complete() && facts.maintenances.known().is_some()) {
            return Effects::default();
        }

        let is_possible = why_not_between_runs(facts, settings).is_none();
        let nodes: Vec<&Node> = facts.nodes.valid().filter(|node| is_possible && !node.is_ignored(settings)).collect();
        let (stored, context) = (CanaryRecords::stored(facts, settings), Context::from_input(input));
        let mut records = self.observe(&stored, &nodes, &context);

        let (mut effects, mut current, mut is_waiting) = (Effects::default(), BTreeSet::new(), false);
        let can_start = facts.canary_pods.is_complete() && !self.waits_for_dns(input);
        for node in nodes {
            let wait = next_attempt_in(node, &records, &context);
            let Some(record) = records.0.get_mut(&node.metadata.name) else { continue };
            if wait == Some(0) && can_start {
                (record.attempt, record.started_at) = (record.attempt.wrapping_add(1), Some(input.now));
            }
            is_waiting |= wait.is_some();

            if record.started_at.is_some() {
                let pod = NodePod { name: pod_name(node, record), node: node.metadata.name.clone() };
                current.insert(pod.name.clone());
                effects.is_urgent |= record.is_due && record.outcome.is_none();
                if can_create(&pod, node, input) {
                    effects.create.push(pod);
                }
            }
        }

        // A pod goes only when its result is stored.
        let is_stored = records == stored;
        let remaining: Vec<&CanaryPod> =
            own_pods(input).filter(|pod| pod.metadata.deletion_timestamp.is_none()).collect();
        let ended = remaining.iter().filter(|pod| is_stored && !current.contains(&pod.metadata.name));
        effects.delete = ended.map(|pod| pod.metadata.clone()).collect();

        if !matches!(facts.canary_pods, Observation::NotQueried) {
            self.has_listed = facts.canary_pods.is_complete_or_absent();
        }
        self.refusals.retain(|name, _| current.contains(name));
        self.is_busy = is_waiting || !current.is_empty() || !remaining.is_empty() || (is_possible && !self.has_listed);
        effects.record = (!is_stored).then_some(records);
        effects
    }

    /// The wait for a first DNS pod has a limit, since the cluster's DNS may be one that maint does not know.
    fn waits_for_dns(&mut self, input: &Input<'_>) -> bool {
        let Input { facts, settings, now, .. } = *input;
        if !facts.dns_pods.is_complete() || facts.dns_pods.valid().next().is_some() {
            self.without_dns_since = None;
            return awaited_dns(facts).is_some();
        }

        let since = *self.without_dns_since.get_or_insert(now);
        awaited_dns(facts).is_some() && age(Some(since), now) < settings.canary.timeout_seconds
    }

    /// The records with the boots and the results that this poll has seen.
    fn observe(&self, stored: &CanaryRecords, nodes: &[&Node], context: &Context<'_>) -> CanaryRecords {
        let (input, mut records) = (context.input, CanaryRecords::default());
        let (mut booted, mut ended) = (Vec::new(), Vec::new());
        for &node in nodes {
            let mut record = stored.of(node).cloned().unwrap_or_default();
            record.uid.clone_from(&node.metadata.uid);
            if has_run(node, input.facts) || context.shutdown.is_some() {
                record.started_at = None;
            } else if record.boot_id != node.boot_id {
                record.enter_boot(node);
                record.is_due = !node.is_verified();
                if record.is_due {
                    booted.push(node);
                }
            } else if !node.is_ready() {
                record.started_at = None;
            } else if let Some(outcome) = self.outcome(node, &record, input) {
                store(&mut record, outcome, input);
                ended.push(node);
            }

            if record.result().is_some() && (node.is_verified() || context.is_accepted) {
                record.answered_before.clear();
            }
            records.0.insert(node.metadata.name.clone(), record);
        }

        for node in ended {
            renew_contradicting_peers(&mut records, node, input);
        }
        for node in booted {
            for peer in records.peers(node, input.facts) {
                if let Some(record) = records.0.get_mut(&peer.metadata.name) {
                    (record.is_due, record.started_at) = (true, None);
                }
            }
        }
        records
    }

    /// How the running attempt has ended, if it has.
    fn outcome(&self, node: &Node, record: &CanaryRecord, input: &Input<'_>) -> Option<Outcome> {
        let Input { facts, settings, now, .. } = *input;
        let started = record.started_at?;
        // The result may be in a pod that this poll has not listed.
        if !facts.canary_pods.is_complete() {
            return None;
        }
        let is_late = age(Some(started), now) >= settings.canary.timeout_seconds;

        let name = pod_name(node, record);
        let Some(pod) = own_pods(input).find(|pod| pod.metadata.name == name) else {
            return match self.refusals.get(&name) {
                Some(why) => Some(Outcome::NotRun(format!("its pod was refused: {why}"))),
                None => is_late.then(|| Outcome::TimedOut("its pod could not be created".to_owned())),
            };
        };

        let waiting = pod.diagnosis.as_ref().and_then(|diagnosis| diagnosis.waiting.as_ref());
        match Ended::from_pod(pod, settings.canary.max_lost) {
            Some(Ended::Counted(result)) => Some(Outcome::Counted(result)),
            Some(Ended::Crashed(why)) => Some(Outcome::NotRun(why)),
            Some(Ended::Refused(why)) => Some(Outcome::NotRun(format!("its pod was refused: {why}"))),
            None if waiting.is_some_and(|cause| Cause::is_about_image(&cause.reason)) => {
                Some(Outcome::NotRun(describe_pod(pod)))
            }
            None => is_late.then(|| Outcome::TimedOut(describe_pod(pod))),
        }
    }
}

fn store(record: &mut CanaryRecord, outcome: Outcome, input: &Input<'_>) {
    // Only answers disprove lost queries.
    let outcome = match (outcome, record.result()) {
        (Outcome::NotRun(_), Some(last)) if !last.passes(input.settings.canary.max_lost) => {
            Outcome::Counted(last.clone())
        }
        (outcome, _) => outcome,
    };

    let is_alike = record.outcome.as_ref().map(std::mem::discriminant) == Some(std::mem::discriminant(&outcome));
    record.failures = match &outcome {
        Outcome::Counted(result) if result.passes(input.settings.canary.max_lost) => 0,
        _ if is_alike => record.failures.saturating_add(1),
        _ => 1,
    };
    (record.outcome, record.ended_at) = (Some(outcome), Some(input.now));
    (record.started_at, record.is_due) = (None, false);
}

/// Asks the peers again that may have answers over a protocol for which this node has none. A policy may be newer than those.
fn renew_contradicting_peers(records: &mut CanaryRecords, node: &Node, input: &Input<'_>) {
    let Some(own) = records.of(node).and_then(CanaryRecord::result).cloned() else { return };
    for peer in records.peers(node, input.facts) {
        let Some(record) = records.0.get_mut(&peer.metadata.name) else { continue };
        let contradicts =
            Protocol::ALL.into_iter().any(|protocol| !protocol.is_answered(&own) && may_have_answers(record, protocol));
        record.is_due |= contradicts;
    }
}

fn may_have_answers(record: &CanaryRecord, protocol: Protocol) -> bool {
    record.outcome.is_none() || record.result().is_some_and(|result| protocol.is_answered(result))
}

/// The seconds until the next attempt on the node, if one is needed soon.
fn next_attempt_in(node: &Node, records: &CanaryRecords, context: &Context<'_>) -> Option<i64> {
    let Input { facts, settings, now, .. } = *context.input;
    let record = records.of_boot(node).filter(|record| record.started_at.is_none())?;
    if !node.is_ready() || has_run(node, facts) || context.shutdown.is_some() {
        return None;
    }

    let age = age(record.ended_at, now);
    let pause = (i64::from(record.failures.max(1)) * PAUSE_SECONDS).min(MAX_PAUSE_SECONDS);
    let after_pause = Some(pause.saturating_sub(age).max(0));
    let is_idle = settings.mode != Mode::Observe && context.is_free && context.in_flight.is_empty();
    match records.network(node, facts, settings.canary.max_lost) {
        Network::Pending | Network::Loses(_) | Network::TimedOut(_) => after_pause,
        Network::NotChecked(_) if !node.is_verified() => after_pause,
        Network::Works(_) | Network::NotChecked(_) | Network::Untested => {
            (is_idle && age >= RENEW_SECONDS).then_some(0)
        }
    }
}

fn own_pods<'a>(input: &Input<'a>) -> impl Iterator<Item = &'a CanaryPod> {
    input.facts.canary_pods.valid().filter(|pod| pod.metadata.name.starts_with(POD_PREFIX))
}

fn node_prefix(node: &Node) -> String {
    format!("{POD_PREFIX}{:08x}-", hash(&format!("{} {}", node.metadata.name, node.metadata.uid)) & 0xffff_ffff)
}

/// Each attempt has its own name, so no result counts twice.
fn pod_name(node: &Node, record: &CanaryRecord) -> String {
    format!("{}{:04x}-{}", node_prefix(node), hash(&record.boot_id) & 0xffff, record.attempt)
}

/// Whether the pod is missing, and would not join earlier ones that the kubelet has failed to remove.
fn can_create(wanted: &NodePod, node: &Node, input: &Input<'_>) -> bool {
    let prefix = node_prefix(node);
    input.facts.canary_pods.is_complete() && !own_pods(input).any(|pod| is_in_the_way(pod, wanted, &prefix))
}

/// `prefix` begins the names of all pods for the node of the `wanted` one.
fn is_in_the_way(pod: &CanaryPod, wanted: &NodePod, prefix: &str) -> bool {
    let has_ended = pod.exit_code.is_some() || pod.phase.is_finished();
    pod.metadata.name == wanted.name || (pod.metadata.name.starts_with(prefix) && !has_ended)
}

//! The cluster changes that make it worth re-evaluating a drain.

use std::collections::BTreeSet;

use super::{database, surge};
use crate::drain::model::eviction::EvictionQueue;
use crate::drain::model::surge_state::Surge;
use crate::drain::model::view::PodEntry;
use crate::drain::model::wait::WaitReason;
use crate::drain::pod::operator::{Operator, database_cluster};
use crate::facts::Facts;

/// What a drain is waiting for. Other changes to pods or budgets cannot affect the next eviction.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct DrainTriggers {
    /// Budgets that block a pod, as `namespace/name`.
    pub budgets: BTreeSet<String>,
    /// A pod is waiting for an unidentified budget, so any budget change is relevant.
    pub any_budget: bool,
    /// UIDs of the pods that are being evicted or are terminating.
    pub leaving: BTreeSet<String>,
    /// Subsets of `leaving`. When all pods of a group are gone, other pods might become evictable.
    pub groups: Vec<BTreeSet<String>>,
    /// All remaining pods are in `leaving`, so the node is drained once they are gone.
    pub all_leaving: bool,
    /// More evictions follow as soon as this step's evictions have responses.
    pub more: bool,
    /// A StatefulSet pod must be evicted. The StatefulSet's status is read first, because its budget could be removed.
    pub stateful_sets: bool,
    /// A remaining pod could be the last Ready replica of its workload, so the other replicas must be read.
    pub guarded: bool,
    /// Such a pod is waiting for a replacement.
    pub last_replica: bool,
    /// A pod of a ReplicaSet or StatefulSet is not terminating yet, so its eviction can depend on other runs.
    pub replicas: bool,
    /// A pod with a claim is not terminating yet, so the claims must be read before its eviction.
    pub claims: bool,
    /// Only Longhorn's budgets hold the drain, so its volumes show what it waits for.
    pub storage: bool,
    /// An instance of a database or its operator is not terminating yet, so the databases must be read.
    pub databases: bool,
    /// A remaining pod may surge.
    pub surge: bool,
    /// A remaining pod is released, so its replacement must be read.
    pub released: bool,
}

impl DrainTriggers {
    /// Whether a pod is waiting for another pod's replacement, because of a budget or its StatefulSet.
    pub fn awaits_replacements(&self) -> bool {
        self.any_budget || self.stateful_sets || !self.budgets.is_empty()
    }

    /// Derives the triggers from the remaining pods and their wait reasons.
    pub(in crate::drain) fn from_waits(waiting: &[(&PodEntry<'_>, &WaitReason)], facts: &Facts) -> Self {
        let storage = waiting.iter().all(|(entry, why)| entry.operator == Some(Operator::Longhorn) && why.is_budget());
        let mut triggers = Self { all_leaving: true, storage: storage && !waiting.is_empty(), ..Self::default() };
        // The current wave. The next one can start once its pods are gone.
        let mut current_wave = None;
        for (entry, why) in waiting {
            let of_a_set = entry.pod.controller.as_ref().is_some_and(|owner| owner.kind == "StatefulSet");
            triggers.stateful_sets |= of_a_set || matches!(entry.queue, EvictionQueue::StatefulSet(_));
            triggers.surge |= surge::is_candidate(entry.pod, &entry.treatment);
            triggers.released |= entry.surge == Surge::Released;
            // An eviction that fails is sent again.
            if !entry.pod.is_terminating() {
                triggers.replicas |= of_a_set || entry.pod.is_controlled_by("ReplicaSet");
                triggers.databases |= database::is_ordered(entry.pod, facts);
                triggers.claims |= entry.pod.placement.lasting_claims().next().is_some();
            }
            if why.is_leaving() {
                triggers.leaving.insert(entry.pod.metadata.uid.clone());
                continue;
            }
            triggers.all_leaving = false;
            triggers.guarded |= entry.guarded;
            triggers.last_replica |= matches!(why, WaitReason::LastReplica { .. });
            triggers.more |= matches!(why, WaitReason::Queued);
            if why.depends_on_budget() {
                triggers.budgets.extend(entry.budgets.iter().map(|budget| budget.metadata.full_name()));
                triggers.any_budget |= entry.budgets.is_empty() || entry.budgets_unknown.is_some();
            }
            if let WaitReason::Wave { first } = why {
                current_wave = Some(*first);
            }
        }
        let (mut before_next_wave, mut single_pods) = (BTreeSet::new(), Vec::new());
        for (entry, _) in waiting.iter().filter(|(_, why)| why.is_leaving()) {
            let uid = &entry.pod.metadata.uid;
            if let Some(current_wave) = current_wave
                && entry.wave().is_none_or(|wave| wave <= current_wave)
            {
                before_next_wave.insert(uid.clone());
            }
            if leaves_one_at_a_time(entry) {
                single_pods.push(BTreeSet::from([uid.clone()]));
            }
        }
        triggers.groups.push(before_next_wave);
        triggers.groups.extend(single_pods);
        for (server, _) in waiting.iter().filter(|(_, why)| matches!(why, WaitReason::Clients(_))) {
            let clients = server.awaited_clients().map(|pod| &pod.metadata.uid);
            triggers.groups.push(clients.filter(|uid| triggers.leaving.contains(*uid)).cloned().collect());
        }
        triggers.groups.retain(|group| !group.is_empty());
        triggers
    }
}

/// Whether another pod may wait for this one alone.
fn leaves_one_at_a_time(entry: &PodEntry<'_>) -> bool {
    matches!(entry.queue, EvictionQueue::StatefulSet(_)) || entry.dns || database_cluster(entry.pod).is_some()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::drain::testing::{
        Cluster, budget_document, now, pod_document, settings, stateful_pod, status, with_view, workload,
    };
    use crate::drain::{EvictionHistory, next_step};

    fn web(name: &str) -> Value {
        pod_document(name, json!({}))
    }

    fn ending(mut pod: Value) -> Value {
        pod["metadata"]["deletionTimestamp"] = json!("2026-11-30T01:00:20Z");
        pod
    }

    /// Formats the budgets, then the groups of pods, then the flags.
    fn describe(triggers: &DrainTriggers) -> String {
        let names =
            |uids: &BTreeSet<String>| uids.iter().map(|uid| uid.replace("uid-", "")).collect::<Vec<_>>().join("+");
        let mut parts: Vec<String> = triggers.budgets.iter().cloned().collect();
        parts.push(format!("of {}", names(&triggers.leaving)));
        parts.extend(triggers.groups.iter().map(names));
        let flags = [
            (triggers.any_budget, "any budget"),
            (triggers.all_leaving, "all leaving"),
            (triggers.more, "more"),
            (triggers.stateful_sets, "sets"),
        ];
        parts.extend(flags.iter().filter(|(is, _)| *is).map(|(_, word)| (*word).to_owned()));
        parts.join("; ")
    }

    #[test]
    fn triggers_match_what_the_drain_waits_for() {
        let critical = || {
            let over = json!({"metadata": {"labels": {"app": "dns"}}, "spec": {"priorityClassName": "system-cluster-critical"}});
            pod_document("dns", over)
        };
        let bare = || pod_document("bare", json!({"metadata": {"ownerReferences": []}}));
        let database =
            |name: &str, of: &str| pod_document(name, json!({"metadata": {"labels": {"cnpg.io/cluster": of}}}));
        let allows = || budget_document("web", json!({}));
        let none = || budget_document("web", status(0, 2, 2, 3));
        let sets = vec![workload("db", 2, 2)];
        let rows: Vec<(&str, Vec<Value>, Vec<Value>, &str)> = vec![
            ("all pods are leaving", vec![web("a"), ending(web("b"))], vec![], "of a+b; all leaving"),
            ("the rest waits for its budget alone", vec![web("a"), web("b")], vec![allows()], "shop/web; of a"),
            ("all wait for it", vec![web("a"), web("b")], vec![none()], "shop/web; of "),
            ("two budgets", vec![web("a")], vec![allows(), budget_document("x", json!({}))], "shop/web; shop/x; of "),
            ("a later wave", vec![web("a"), web("b"), critical()], vec![], "of a+b; a+b"),
            ("held by a budget, the later wave goes", vec![web("a"), critical()], vec![none()], "shop/web; of dns"),
            ("an unevictable pod", vec![web("a"), bare()], vec![], "of a"),
            (
                "a StatefulSet",
                vec![stateful_pod("db", 0), stateful_pod("db", 1), web("a")],
                vec![],
                "of a+db-0; db-0; sets",
            ),
            (
                "a StatefulSet under a budget",
                vec![stateful_pod("db", 0)],
                vec![budget_document("db", json!({"spec": {"selector": {"matchLabels": {"app": "db"}}}}))],
                "of db-0; all leaving; sets",
            ),
            ("databases", vec![database("x", "x"), database("y", "y")], vec![], "of x; x"),
        ];
        for (row, pods, budgets, expected) in rows {
            let cluster = Cluster { pods, budgets, stateful_sets: sets.clone(), ..Cluster::default() };
            let found = with_view(&cluster.facts(now()), &settings(""), now(), |view| {
                next_step(view, &EvictionHistory::default(), now())
            });
            assert_eq!(describe(&found.triggers), expected, "{row}");
        }
        let pods = (0..300).map(|index| web(&format!("p{index}"))).collect();
        let cluster = Cluster { pods, ..Cluster::default() };
        let found = with_view(&cluster.facts(now()), &settings(""), now(), |view| {
            next_step(view, &EvictionHistory::default(), now())
        });
        assert!(found.triggers.more && !found.triggers.all_leaving, "more pods than fit in one step");
    }
}

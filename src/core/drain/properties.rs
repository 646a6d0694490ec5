//! A property test of the drain against a fake API server with random responses. It checks the invariants at each step
//! and that every pod is eventually evicted.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::model::eviction::{Eviction, EvictionQueue, EvictionResponse, EvictionResult};
use super::model::view::DrainView;
use super::model::wait::WaitReason;
use super::order::history::EvictionHistory;
use super::order::next::{DrainStep, next_step};
use super::testing::{Cluster, NODE, budget_document, now, pod_document, settings, stateful_pod, with_view, workload};

/// Steps after which every pod must be gone.
const MAX_STEPS: usize = 2_000;

/// How the server responds to an eviction that the budget allows.
#[derive(Debug, Clone, Copy)]
enum Behavior {
    Accept,
    Transient,
    Throttle,
    Webhook,
    /// Another client used up the budget in the meantime.
    Taken,
}

/// A fake API server with its controllers and the pods of one node.
struct World {
    cluster: Cluster,
    at: Timestamp,
    /// When each terminating pod disappears, by UID.
    ends: BTreeMap<String, Timestamp>,
    behaviors: Vec<Behavior>,
    used: usize,
    /// Pods that were replaced by others with the same name.
    replaced: Vec<String>,
}

fn text<'v>(value: &'v Value, pointer: &str) -> &'v str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

impl World {
    fn next_behavior(&mut self) -> Behavior {
        let found = self.behaviors.get(self.used % self.behaviors.len()).copied().unwrap_or(Behavior::Accept);
        self.used += 1;
        // Eventually accept everything, so that the drain can finish.
        if self.used > 100 { Behavior::Accept } else { found }
    }

    fn budget_of(&mut self, uid: &str) -> Option<&mut Value> {
        self.cluster.budgets.iter_mut().find(|budget| budget["metadata"]["uid"] == uid)
    }

    /// Checks the invariants of an eviction and returns the server's response.
    fn evict(&mut self, eviction: &Eviction) -> EvictionResponse {
        let pod = self.cluster.pods.iter().find(|pod| pod["metadata"]["uid"] == eviction.uid.as_str()).cloned();
        assert!(!self.replaced.contains(&eviction.uid), "evicted a pod that was already replaced: {eviction:?}");
        let Some(pod) = pod else { return EvictionResponse::Gone };
        assert_eq!(text(&pod, "/spec/nodeName"), NODE, "sent to a pod of another node");
        assert!(pod["metadata"]["deletionTimestamp"].is_null(), "sent to a pod that is terminating");
        match self.next_behavior() {
            Behavior::Transient => return EvictionResponse::Transient { message: "500".to_owned() },
            Behavior::Throttle => return EvictionResponse::Throttled { retry_after_seconds: Some(1) },
            Behavior::Webhook => return EvictionResponse::WebhookDenied { message: "denied the request".to_owned() },
            Behavior::Taken => {
                return EvictionResponse::RefusedByBudget {
                    budget: None,
                    message: "taken".to_owned(),
                    retry_after_seconds: None,
                };
            }
            Behavior::Accept => {}
        }
        if let EvictionQueue::Budget(uid) = &eviction.queue {
            let budget = self.budget_of(uid).expect("its budget");
            let allowed = budget["status"]["disruptionsAllowed"].as_i64().expect("a number");
            assert!(allowed > 0, "sent although it must be refused");
            budget["status"]["disruptionsAllowed"] = json!(allowed - 1);
            bump(budget);
        }
        let ends = self.at + SignedDuration::from_secs(3);
        self.ends.insert(eviction.uid.clone(), ends);
        for pod in &mut self.cluster.pods {
            if pod["metadata"]["uid"] == eviction.uid.as_str() {
                pod["metadata"]["deletionTimestamp"] = json!(ends.to_string());
            }
        }
        if let EvictionQueue::StatefulSet(_) = eviction.queue {
            self.ready(eviction.name.split('-').next().unwrap_or_default(), -1);
        }
        EvictionResponse::Accepted
    }

    fn ready(&mut self, set: &str, by: i64) {
        for workload in self.cluster.stateful_sets.iter_mut().filter(|other| other["metadata"]["name"] == set) {
            workload["status"]["readyReplicas"] =
                json!(workload["status"]["readyReplicas"].as_i64().unwrap_or_default() + by);
            bump(workload);
        }
    }

    /// Advances time. Pods terminate, their replacements become Ready elsewhere, and budgets recover.
    fn advance(&mut self, to: Timestamp) {
        self.at = to;
        let over: Vec<String> = self.ends.iter().filter(|(_, at)| **at <= to).map(|(uid, _)| uid.clone()).collect();
        for uid in over {
            self.ends.remove(&uid);
            let Some(index) = self.cluster.pods.iter().position(|pod| pod["metadata"]["uid"] == uid.as_str()) else {
                continue;
            };
            let pod = self.cluster.pods.remove(index);
            let app = text(&pod, "/metadata/labels/app").to_owned();
            self.ready(&app, 1);
            for budget in &mut self.cluster.budgets {
                if budget["spec"]["selector"]["matchLabels"]["app"] == app.as_str() {
                    let allowed = budget["status"]["disruptionsAllowed"].as_i64().unwrap_or_default();
                    budget["status"]["disruptionsAllowed"] = json!(allowed + 1);
                    bump(budget);
                }
            }
        }
    }
}

fn bump(object: &mut Value) {
    let version: i64 = text(object, "/metadata/resourceVersion").parse().unwrap_or_default();
    object["metadata"]["resourceVersion"] = json!((version + 1).to_string());
}

/// Generates pods as (application, critical, replaced). Applications 0 and 1 have a budget.
fn pods() -> impl Strategy<Value = Vec<(usize, bool, bool)>> {
    prop::collection::vec((0..5_usize, any::<bool>(), prop::bool::weighted(0.2)), 1..30)
}

fn behavior() -> impl Strategy<Value = Behavior> {
    prop_oneof![
        5 => Just(Behavior::Accept),
        1 => Just(Behavior::Transient),
        1 => Just(Behavior::Throttle),
        1 => Just(Behavior::Webhook),
        1 => Just(Behavior::Taken),
    ]
}

fn world(pods: &[(usize, bool, bool)], allowed: [i64; 2], behaviors: Vec<Behavior>) -> World {
    let mut documents = Vec::new();
    for (index, (app, critical, replaced)) in pods.iter().enumerate() {
        let mut pod = match app {
            // One application is a StatefulSet without a budget.
            4 => stateful_pod("db", index),
            app => pod_document(
                &format!("app{app}-{index}"),
                json!({"metadata": {"labels": {"app": format!("app{app}")}}}),
            ),
        };
        if *critical {
            pod["spec"]["priorityClassName"] = json!("system-cluster-critical");
        }
        if *replaced {
            // The pod already runs elsewhere under the same name.
            pod["spec"]["nodeName"] = json!("n2");
        }
        documents.push(pod);
    }
    let budgets = allowed.iter().enumerate().map(|(app, allowed)| {
        budget_document(
            &format!("app{app}"),
            json!({"spec": {"selector": {"matchLabels": {"app": format!("app{app}")}}},
                "status": {"disruptionsAllowed": allowed, "currentHealthy": 40, "desiredHealthy": 20, "expectedPods": 40}}),
        )
    });
    let replaced = documents.iter().filter(|pod| pod["spec"]["nodeName"] != NODE);
    let replaced = replaced.map(|pod| text(pod, "/metadata/uid").to_owned()).collect();
    let mut set = workload("db", 40, 40);
    set["metadata"]["resourceVersion"] = json!("1");
    let cluster =
        Cluster { budgets: budgets.collect(), pods: documents, stateful_sets: vec![set], ..Cluster::default() };
    World { cluster, at: now(), ends: BTreeMap::new(), behaviors, used: 0, replaced }
}

/// Checks the invariants of a step, which hold for any responses.
fn check(view: &DrainView<'_>, history: &EvictionHistory, found: &DrainStep) {
    let mut taken: BTreeMap<&EvictionQueue, i64> = BTreeMap::new();
    for eviction in &found.send {
        *taken.entry(&eviction.queue).or_default() += 1;
        let entry = view.entries.iter().find(|entry| entry.pod.metadata.uid == eviction.uid);
        let entry = entry.expect("a pod that was seen on the node");
        assert_eq!(entry.pod.node_name.as_deref(), Some(NODE));
        assert!(!entry.pod.is_terminating() && !history.is_in_flight(&eviction.uid));
    }
    for (queue, count) in taken {
        match queue {
            EvictionQueue::Budget(uid) => {
                let mut budgets = view.entries.iter().flat_map(|entry| &entry.budgets);
                let budget = budgets.find(|budget| budget.metadata.uid == *uid).expect("its budget");
                assert!(count <= budget.disruptions_allowed, "more than {} allows", budget.metadata.name);
            }
            EvictionQueue::StatefulSet(_) | EvictionQueue::Pod(_) => assert_eq!(count, 1, "{queue:?}"),
        }
    }
    let ending = found
        .waiting
        .iter()
        .filter(|pod| matches!(pod.why, WaitReason::Terminating { .. } | WaitReason::Stuck { .. }))
        .count();
    assert_eq!(ending, found.terminating);
}

/// Sends evictions like the engine does: queues are independent, and each is sequential until a response ends it.
fn send(world: &mut World, history: &mut EvictionHistory, found: &DrainStep) {
    let mut queues: BTreeMap<&EvictionQueue, Vec<&Eviction>> = BTreeMap::new();
    for eviction in &found.send {
        queues.entry(&eviction.queue).or_default().push(eviction);
    }
    for evictions in queues.into_values() {
        for eviction in evictions {
            history.sent(eviction);
            let response = world.evict(eviction);
            let ends = response.ends_queue();
            history.record(EvictionResult { eviction: eviction.clone(), response, at: world.at });
            if ends {
                break;
            }
        }
    }
}

proptest! {
    #![proptest_config(crate::testing::properties(64))]
    #[test]
    fn sends_no_futile_eviction_and_eventually_evicts_every_pod(
        pods in pods(), first in 0..3_i64, second in 1..4_i64, behaviors in prop::collection::vec(behavior(), 1..20),
    ) {
        let mut world = world(&pods, [first.max(1), second], behaviors);
        let (mut history, settings) = (EvictionHistory::default(), settings(""));
        for step in 0.. {
            prop_assert!(step < MAX_STEPS, "{} pods were never evicted", world.cluster.pods.len());
            let (facts, at) = (world.cluster.facts(world.at), world.at);
            let found = with_view(&facts, &settings, at, |view| {
                let found = next_step(view, &history, at);
                assert_eq!(found, next_step(view, &history, at), "the same view gives the same step");
                check(view, &history, &found);
                found
            });
            if found.waiting.is_empty() {
                break;
            }
            send(&mut world, &mut history, &found);
            let soon = at + SignedDuration::from_secs(1);
            let least = at + SignedDuration::from_millis(100);
            // The cluster changes by itself only while pods terminate. Otherwise nothing happens before `wake_at`.
            let most = if found.terminating > 0 || !found.send.is_empty() { soon } else { Timestamp::MAX };
            let to = found.wake_at.map_or(soon, |wake| wake.clamp(least, most));
            world.advance(to);
        }
        let left = world.cluster.pods.iter().filter(|pod| pod["spec"]["nodeName"] == NODE).count();
        prop_assert_eq!(left, 0);
    }
}

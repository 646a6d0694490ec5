//! Faults that make a drain difficult: pods that do not terminate, lagging budgets, slow operators and denying
//! webhooks.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, Webhook};
use crate::cluster::{self, FINALIZER_ANNOTATION, ROLE_LABEL, START_ANNOTATION, SWITCHOVER_ANNOTATION};
use crate::faults::FaultKind;
use crate::invariants::History;
use crate::random::Random;
use crate::scenarios::{TARGET, defaults};
use crate::trace::Step;

/// A workload fault. Times are in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WorkloadFault {
    /// The disruption controller lags by this time.
    SlowBudgets(u64),
    /// Pods become Ready this long after they are bound.
    SlowStart(u64),
    /// Several pods on the target share one budget, and their replacements start slowly.
    Crowd {
        /// The number of pods in the whole cluster.
        replicas: i64,
        /// The time from binding a replacement until it is Ready.
        start: u64,
    },
    /// A pod on the target has a finalizer that is removed this long after its deletion, or never if `None`.
    Finalizer(Option<u64>),
    /// The kubelet does not terminate a pod on the target.
    Stuck,
    /// A database primary is on the target. Its operator moves it this long after the cordon.
    Primary(u64),
    /// A StatefulSet whose pods are recreated with the same name on another node.
    Successors,
    /// A webhook denies the eviction of a pod on the target this many times, or always if `None`.
    Webhook(Option<u32>),
    /// A namespace is terminating while it has a pod on the target.
    EndingNamespace,
    /// Both replicas of a workload without a budget are on the target. New ones start this slowly, or never if `None`.
    Replacement(Option<u64>),
}

/// The name and label of the `Crowd` workload.
const CROWD: &str = "crowd";
/// More seconds than any simulation lasts.
const NEVER: u64 = 100_000;
/// The label that identifies a CloudNativePG database.
const DATABASE: &str = "cnpg.io/cluster";

impl WorkloadFault {
    /// Whether the fault blocks a drain indefinitely.
    pub const fn is_endless(self) -> bool {
        matches!(
            self,
            Self::Finalizer(None) | Self::Stuck | Self::Webhook(None) | Self::EndingNamespace | Self::Replacement(None)
        )
    }

    /// The kind of the fault.
    pub const fn kind(self) -> FaultKind {
        match self {
            Self::SlowBudgets(_) => FaultKind::SlowBudgets,
            Self::SlowStart(_) => FaultKind::SlowStart,
            Self::Crowd { .. } => FaultKind::Crowd,
            Self::Finalizer(Some(_)) => FaultKind::Finalizer,
            Self::Finalizer(None) => FaultKind::FinalizerStays,
            Self::Stuck => FaultKind::StuckPod,
            Self::Primary(_) => FaultKind::Switchover,
            Self::Successors => FaultKind::SameName,
            Self::Webhook(Some(_)) => FaultKind::Webhook,
            Self::Webhook(None) => FaultKind::WebhookStays,
            Self::EndingNamespace => FaultKind::EndingNamespace,
            Self::Replacement(Some(_)) => FaultKind::SlowReplacement,
            Self::Replacement(None) => FaultKind::FailingReplacement,
        }
    }

    /// The name prefix of the affected pods. `None` if the fault affects all pods.
    pub const fn pods(self) -> Option<&'static str> {
        match self {
            Self::SlowBudgets(_) | Self::SlowStart(_) => None,
            Self::Crowd { .. } => Some("crowd-"),
            Self::Finalizer(_) => Some("kept-"),
            Self::Stuck => Some("stuck-"),
            Self::Primary(_) => Some("db-"),
            Self::Successors => Some("ledger-"),
            Self::Webhook(_) => Some("moved-"),
            Self::EndingNamespace => Some("leaving-"),
            Self::Replacement(_) => Some("frail-"),
        }
    }

    /// Creates the objects that the fault needs.
    pub fn prepare(self, inner: &mut Inner, now: Timestamp) {
        match self {
            Self::SlowBudgets(_) | Self::SlowStart(_) => {}
            Self::Crowd { replicas, start } => {
                let notes = json!({START_ANNOTATION: start.to_string()});
                seed(inner, now, &set("Deployment", CROWD, "default", replicas, &template(CROWD, &notes, &[], false)));
                seed(inner, now, &budget(CROWD, &json!({"maxUnavailable": 1, "selector": app(CROWD)})));
            }
            Self::Finalizer(freed) => {
                let notes = freed.map_or_else(|| json!({}), |after| json!({FINALIZER_ANNOTATION: after.to_string()}));
                let pods = template("kept", &notes, &["example.com/kept"], true);
                seed(inner, now, &set("StatefulSet", "kept", "default", 1, &pods));
            }
            Self::Stuck => defaults::add_stuck_pod(inner, now),
            Self::Replacement(start) => unspread(inner, now, start.unwrap_or(NEVER)),
            Self::Primary(after) => primary(inner, now, after),
            Self::Successors => {
                seed(
                    inner,
                    now,
                    &set("StatefulSet", "ledger", "default", 3, &template("ledger", &json!({}), &[], false)),
                );
                seed(inner, now, &budget("ledger", &json!({"maxUnavailable": 1, "selector": app("ledger")})));
            }
            Self::Webhook(left) => {
                let pods = template("moved", &json!({}), &[], true);
                seed(inner, now, &set("StatefulSet", "moved", "default", 1, &pods));
                inner.store.webhooks.set(Webhook {
                    name: "drain.example.com".to_owned(),
                    namespace: "default".to_owned(),
                    label: ("app".to_owned(), "moved".to_owned()),
                    message: "the pod is moved by its operator".to_owned(),
                    code: 0,
                    left,
                });
            }
            Self::EndingNamespace => {
                seed(inner, now, &json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "leaving"}}));
                let pods = template("leaving", &json!({}), &[], true);
                seed(inner, now, &set("StatefulSet", "leaving", "leaving", 1, &pods));
            }
        }
    }

    /// Adjusts the timing of the cluster.
    pub fn adjust_timing(self, settings: &mut cluster::Settings) {
        match self {
            Self::SlowBudgets(seconds) => settings.budget_lag = Duration::from_secs(seconds),
            Self::SlowStart(seconds) => settings.start = Duration::from_secs(seconds),
            _ => {}
        }
    }

    /// One fault of each kind, with random parameters.
    pub fn all(random: &mut Random) -> Vec<Self> {
        let mut all = Self::transient(random).to_vec();
        all.push(Self::EndingNamespace);
        all.extend(Self::ENDLESS);
        all.extend([Self::Replacement(Some(20)), Self::Replacement(None)]);
        all
    }

    /// The faults that never end.
    const ENDLESS: [Self; 3] = [Self::Finalizer(None), Self::Stuck, Self::Webhook(None)];

    /// The faults that end by themselves or do not block the drain.
    fn transient(random: &mut Random) -> [Self; 7] {
        [
            Self::SlowBudgets(1 + random.below(8)),
            Self::SlowStart(3 + random.below(12)),
            Self::Crowd { replicas: 4 + i64::try_from(random.below(6)).unwrap_or(0), start: random.below(15) },
            Self::Finalizer(Some(random.below(40))),
            Self::Primary(random.below(40)),
            Self::Successors,
            Self::Webhook(Some(1 + u32::try_from(random.below(4)).unwrap_or(0))),
        ]
    }

    /// A random selection of faults.
    pub fn draw(random: &mut Random) -> Vec<Self> {
        let all = Self::transient(random);
        let mut drawn: Vec<Self> = all.into_iter().filter(|_| random.chance(400)).collect();
        // Endless faults are rare. They end the run at its deadline.
        for endless in Self::ENDLESS {
            if random.chance(60) {
                drawn.push(endless);
            }
        }
        distinct(drawn)
    }
}

/// Removes each transient fault that has an endless counterpart on the same pods.
pub fn distinct(mut drawn: Vec<WorkloadFault>) -> Vec<WorkloadFault> {
    let endless: Vec<WorkloadFault> = drawn.iter().copied().filter(|fault| fault.is_endless()).collect();
    let same =
        |fault: &WorkloadFault, other: &WorkloadFault| std::mem::discriminant(fault) == std::mem::discriminant(other);
    drawn.retain(|fault| fault.is_endless() || !endless.iter().any(|other| same(fault, other)));
    drawn
}

/// Adds the hits of workload faults to `others`. A hit is a request by maint to evict an affected pod.
pub(crate) fn count_hits(
    workload_faults: &[WorkloadFault],
    history: &History,
    others: &BTreeMap<FaultKind, u64>,
) -> BTreeMap<FaultKind, u64> {
    let mut found = others.clone();
    let arrived = |step: &&Step| step.subresource == "eviction" && step.client.starts_with("maint") && step.code != 0;
    // `EndingNamespace` is counted when the namespace starts terminating.
    for fault in workload_faults.iter().filter(|fault| **fault != WorkloadFault::EndingNamespace) {
        let concerns = |step: &&Step| fault.pods().is_none_or(|pods| step.name.starts_with(pods));
        let count = history.steps.iter().filter(arrived).filter(concerns).count();
        if count > 0 {
            *found.entry(fault.kind()).or_insert(0) += count as u64;
        }
    }
    found
}

/// Ends the faults that do not end by themselves: removes the webhook and deletes the terminating namespace's objects.
pub fn clear(inner: &mut Inner, now: Timestamp) {
    inner.store.webhooks.remove("drain.example.com");
    let Some(kind) = inner.store.kinds().find("", "v1", "pods").cloned() else { return };
    inner.store.remove(&ObjectKey::new("apps", "statefulsets", "leaving", "leaving"));
    let key = ObjectKey::pod("leaving", "leaving-0");
    if inner.store.object(&key).is_some() {
        let context = crate::apiserver::Context::new(now, "namespace-controller");
        // The pod may already be terminating.
        let _ended =
            inner.store.delete(&kind, "leaving", "leaving-0", &crate::apiserver::DeleteOptions::default(), &context);
    }
}

/// Marks the namespace as terminating, so that nothing can be created in it.
pub fn terminate_namespace(inner: &mut Inner, now: Timestamp) {
    inner.store.edit(&ObjectKey::new("", "namespaces", "", "leaving"), |namespace| {
        let at = json!(crate::apiserver::object::seconds(now));
        crate::apiserver::object::set_meta(namespace, "deletionTimestamp", at);
        namespace["status"]["phase"] = json!("Terminating");
    });
}

fn seed(inner: &mut Inner, now: Timestamp, object: &Value) {
    inner.store.seed(object.clone(), now);
}

fn app(name: &str) -> Value {
    json!({"matchLabels": {"app": name}})
}

fn template(name: &str, annotations: &Value, finalizers: &[&str], on_target: bool) -> Value {
    let mut spec = json!({"terminationGracePeriodSeconds": 30, "containers": [{"name": "main", "image": name}]});
    if on_target {
        spec["nodeSelector"] = json!({"kubernetes.io/hostname": TARGET});
    }
    json!({"metadata": {"labels": {"app": name}, "annotations": annotations, "finalizers": finalizers}, "spec": spec})
}

fn set(kind: &str, name: &str, namespace: &str, replicas: i64, template: &Value) -> Value {
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name, "namespace": namespace},
        "spec": {"replicas": replicas, "selector": app(name), "template": template}})
}

fn budget(name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": "default"}, "spec": spec})
}

/// Creates a ReplicaSet with both of its pods on the target. Only their replacements take `start` seconds.
fn unspread(inner: &mut Inner, now: Timestamp, start: u64) {
    let slow = template("frail", &json!({START_ANNOTATION: start.to_string()}), &[], false);
    let mut replicas = set("ReplicaSet", "frail", "default", 2, &slow);
    replicas["metadata"]["uid"] = json!("frail");
    seed(inner, now, &replicas);
    for name in ["frail-0", "frail-1"] {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "default",
            "labels": {"app": "frail"}, "ownerReferences": [{"apiVersion": "apps/v1", "kind": "ReplicaSet",
                "name": "frail", "uid": "frail", "controller": true}]},
            "spec": {"nodeName": TARGET, "terminationGracePeriodSeconds": 30, "containers": [{"name": "main", "image": "frail"}]},
            "status": {"phase": "Pending"}});
        seed(inner, now, &pod);
    }
}

/// Creates three instances with the primary on the target. One budget protects the primary, and another keeps one
/// replica.
fn primary(inner: &mut Inner, now: Timestamp, after: u64) {
    let mut database = set("StatefulSet", "db", "default", 3, &template("db", &json!({}), &[], false));
    database["metadata"]["uid"] = json!("db");
    database["spec"]["template"]["metadata"]["labels"][DATABASE] = json!("db");
    database["metadata"]["annotations"] = json!({SWITCHOVER_ANNOTATION: after.to_string()});
    seed(inner, now, &database);
    for (index, (node, role)) in [(TARGET, "primary"), ("n2", "replica"), ("n3", "replica")].into_iter().enumerate() {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("db-{index}"),
            "namespace": "default", "labels": {"app": "db", DATABASE: "db", ROLE_LABEL: role}, "ownerReferences": [{"apiVersion": "apps/v1",
                "kind": "StatefulSet", "name": "db", "uid": "db", "controller": true}]},
            "spec": {"nodeName": node, "terminationGracePeriodSeconds": 30, "containers": [{"name": "main", "image": "db"}]},
            "status": {"phase": "Pending"}});
        seed(inner, now, &pod);
    }
    let primary = json!({"matchLabels": {DATABASE: "db", ROLE_LABEL: "primary"}});
    seed(inner, now, &budget("db-primary", &json!({"minAvailable": 1, "selector": primary})));
    let others = json!({"matchLabels": {"app": "db"},
        "matchExpressions": [{"key": ROLE_LABEL, "operator": "NotIn", "values": ["primary"]}]});
    seed(inner, now, &budget("db", &json!({"minAvailable": 1, "selector": others})));
}

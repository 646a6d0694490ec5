//! Builds histories by hand for the tests of the checks. Each operation is a step on a small cluster.

use jiff::{SignedDuration, Timestamp};
use maint_core::config::Settings;
use serde_json::{Value, json};

use super::views::{KURED_LOCK, OWNER};
use super::{Breaker, History, Invariant, Occurrence, Rules};
use crate::apiserver::{Context, ObjectKey, Store, object};
use crate::cluster::{ACTION_ANNOTATION, ACTION_BOOT_ID, ACTION_NAMESPACE, fixture};
use crate::trace::{Step, Trace};
use crate::truth::Truth;

/// A test case: its name, whether it violates the invariant, and its steps.
pub type Row = (&'static str, bool, fn(&mut HistoryBuilder));

/// A history under construction.
pub struct HistoryBuilder {
    store: Store,
    trace: Trace,
    initial: super::Objects,
    now: Timestamp,
    /// The client that acts as maint.
    pub client: String,
    term: i64,
    /// The status of the finding to write. Empty means that all gates pass.
    pub finding: String,
    /// The delivered notifications.
    pub notifications: Vec<(String, String)>,
}

/// The stored form of a finding with this status.
fn stored_findings(status: &str) -> Value {
    if status.is_empty() { json!([]) } else { json!([{"gate": "target", "status": status}]) }
}

const START: &str = "2026-11-30T02:00:00Z";
/// The window occurrence of every test history. It lasts from 10 minutes before the start to 20 minutes after.
pub const OCCURRENCE: &str = "night-2026-11-30";
/// When a later window closes and another opens for two days, in seconds after the start.
pub const BORDER: i64 = 20_000;
/// The blackout of every test history, in seconds after the start.
pub const BLACKOUT: std::ops::Range<i64> = 7200..9000;
/// A secret that must never be written.
pub const SECRET: &str = "T0PSECRET";

impl HistoryBuilder {
    fn new() -> Self {
        let now: Timestamp = START.parse().expect("a time");
        let mut store = Store::new(1, now);
        fixture::register(&mut store);
        fixture::register_longhorn(&mut store, now);
        for namespace in ["maint", ACTION_NAMESPACE, maint_core::api::names::CANARY] {
            store.seed(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}), now);
        }
        for name in ["n1", "n2", "n3"] {
            store.seed(fixture::node(name, "10.0.0.1", true, &format!("boot-{name}"), now), now);
            store.seed(
                json!({"apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
                    "metadata": {"name": format!("{name}-a"), "uid": format!("uid-{name}")}, "spec": {"nodeName": name}}),
                now,
            );
            for (app, kind) in [("web", "ReplicaSet"), ("agent", "DaemonSet"), ("static", "Node")] {
                let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("{app}-{name}"),
                    "namespace": "default", "uid": format!("uid-{app}-{name}"),
                    "ownerReferences": [{"kind": kind, "name": app, "uid": app, "controller": true}]},
                    "spec": {"nodeName": name}, "status": {"phase": "Running"}});
                if app == "static" {
                    object::annotate(&mut pod, "kubernetes.io/config.mirror", "x");
                }
                store.seed(pod, now);
            }
        }
        store.seed(
            json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "kured", "namespace": "kube-system"},
                "spec": {}}),
            now,
        );
        let mut history = Self {
            initial: store.snapshot(),
            store,
            trace: Trace::default(),
            now,
            client: "maint-1".to_owned(),
            term: 3,
            finding: String::new(),
            notifications: Vec::new(),
        };
        history.leader("maint-1", 3);
        history
    }

    /// Asserts that each row violates the invariant or not, as expected.
    pub fn assert_rows(invariant: &Invariant, rows: &[Row]) {
        let blackout = Self::at(BLACKOUT.start)..Self::at(BLACKOUT.end);
        let occurrence = |id: &str, starts, ends| Occurrence {
            id: id.to_owned(),
            window: "night".to_owned(),
            starts: Self::at(starts),
            ends: Self::at(ends),
        };
        let settings = Settings::parse(super::fleet::tests::POOLS, "test").expect("settings");
        let rules = Rules {
            pre_pulls: true,
            max_nodes_per_window: 2,
            pools: settings.pools,
            hooks: settings.hooks,
            blackouts: vec![blackout],
            breaker: Breaker::new(2),
            needs_approval: true,
            kured_queries: true,
            occurrences: vec![
                occurrence(OCCURRENCE, -600, 1200),
                occurrence("before-border", BORDER - 600, BORDER),
                occurrence("after-border", BORDER, BORDER + 200_000),
            ],
            expected: SignedDuration::from_secs(300),
            secrets: vec![SECRET.to_owned()],
            ..Rules::default()
        };
        for (row, violates, act) in rows {
            let found = (invariant.check)(&rules, &Self::build(*act));
            assert_eq!(!found.is_empty(), *violates, "{}, {row}: {found:#?}", invariant.name);
            assert!(found.iter().all(|violation| violation.invariant == invariant.name), "{row}");
        }
    }

    /// The time `seconds` after the start.
    fn at(seconds: i64) -> Timestamp {
        START.parse::<Timestamp>().expect("a time") + SignedDuration::from_secs(seconds)
    }

    fn build(act: fn(&mut Self)) -> History {
        let mut history = Self::new();
        act(&mut history);
        History {
            initial: history.initial,
            steps: history.trace.steps().to_vec(),
            notifications: history.notifications,
            truth: history.trace.truth,
        }
    }

    /// Builds a history and runs all per-step checks on it.
    pub fn run(act: fn(&mut Self)) -> Vec<super::Violation> {
        super::check_all(&Rules::default(), &Self::build(act))
    }

    fn step(&mut self, client: &str, mut step: Step, act: impl FnOnce(&mut Store, Timestamp)) {
        let before = self.store.revision();
        act(&mut self.store, self.now);
        client.clone_into(&mut step.client);
        step.changes = self.store.changes_after(before).expect("kept");
        self.trace.push(step);
    }

    /// Records requests that were sent now and arrive `seconds` later.
    pub fn in_transit(&mut self, seconds: i64, act: impl FnOnce(&mut Self)) {
        let (first, sent) = (self.trace.steps().len(), self.now);
        self.wait(seconds);
        act(self);
        self.trace.set_sent(first, sent);
    }

    /// Creates objects.
    pub fn seed(&mut self, client: &str, objects: Vec<Value>) {
        let step = Step::act(client, self.now);
        self.step(client, step, |store, now| {
            for object in objects {
                store.seed(object, now).expect("a known kind");
            }
        });
    }

    /// Records a write request that changes nothing.
    pub fn put(&mut self, resource: &str, subresource: &str, name: &str) {
        let mut step = Step::act(&self.client, self.now);
        step.verb = "update";
        step.code = 200;
        resource.clone_into(&mut step.resource);
        subresource.clone_into(&mut step.subresource);
        name.clone_into(&mut step.name);
        self.trace.push(step);
    }

    /// Records a request with a body.
    pub fn put_body(&mut self, body: &Value) {
        let mut step = Step::act(&self.client, self.now);
        step.body = Some(body.clone().into());
        self.trace.push(step);
    }

    /// Halts maintenance as a user.
    pub fn halt(&mut self) {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "maint-control", "namespace": "maint"},
            "data": {"halt": r#"{"by": "person"}"#}});
        self.seed("person", vec![map]);
    }

    /// Changes the spec of a node's Maintenance as a user.
    pub fn spec(&mut self, node: &str, change: impl FnOnce(&mut Value)) {
        let key = ObjectKey::new("maint.dev", "maintenances", "", &format!("{node}-a"));
        self.change("person", &key, |maintenance| change(&mut maintenance["spec"]));
    }

    /// Changes an object.
    pub fn change(&mut self, client: &str, key: &ObjectKey, change: impl FnOnce(&mut Value)) {
        let step = Step::act(client, self.now);
        self.step(client, step, |store, _| {
            assert!(store.edit(key, change), "{key:?} changed");
        });
    }

    /// The time of the next step.
    pub const fn now(&self) -> Timestamp {
        self.now
    }

    /// What no object shows.
    pub const fn truth(&mut self) -> &mut Truth {
        &mut self.trace.truth
    }

    /// Makes the current objects the initial ones, and drops the steps so far.
    pub fn begin_here(&mut self) {
        (self.initial, self.trace) = (self.store.snapshot(), Trace::default());
    }

    /// Records what no object shows.
    pub fn with_truth(&mut self, record: impl FnOnce(&mut Truth, Timestamp)) {
        record(&mut self.trace.truth, self.now);
    }

    /// Advances time.
    pub fn wait(&mut self, seconds: i64) {
        self.now += SignedDuration::from_secs(seconds);
    }

    /// Takes or renews the lease.
    pub fn leader(&mut self, client: &str, term: i64) {
        client.clone_into(&mut self.client);
        self.term = term;
        let renewed = object::micros(self.now);
        let spec = json!({"holderIdentity": client, "leaseDurationSeconds": 30, "leaseTransitions": term, "renewTime": renewed});
        let step = Step::act(client, self.now);
        self.step(client, step, |store, now| {
            let key = ObjectKey::new("coordination.k8s.io", "leases", "maint", "maint");
            if !store.edit(&key, |lease| lease["spec"] = spec.clone()) {
                store.seed(
                    json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
                        "metadata": {"name": "maint", "namespace": "maint"}, "spec": spec}),
                    now,
                );
            }
        });
    }

    /// Creates a current node Lease, and a Lease of the scheduler that was renewed `age` seconds ago.
    pub fn scheduler_renewed(&mut self, age: i64) {
        let leases = [("kube-node-lease", "n1", 0), ("kube-system", "kube-scheduler", age)].map(|(namespace, name, age)| {
            json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": name, "namespace": namespace},
                "spec": {"renewTime": object::micros(self.now - SignedDuration::from_secs(age))}})
        });
        self.seed("world", leases.to_vec());
    }

    /// Changes a node.
    pub fn edit(&mut self, client: &str, node: &str, change: impl FnOnce(&mut Value)) {
        self.change(client, &ObjectKey::node(node), change);
    }

    /// Adds or removes the taint that steers pods, as a node's only taint.
    pub fn steer(&mut self, node: &str, on: bool) {
        let (client, taint) =
            (self.client.clone(), json!({"key": "maint.dev/reboot-pending", "effect": "PreferNoSchedule"}));
        self.edit(&client, node, |node| node["spec"]["taints"] = on.then_some(taint).into_iter().collect());
    }

    /// Makes a node NotReady.
    pub fn not_ready(&mut self, node: &str) {
        let now = self.now;
        self.edit("world", node, |node| {
            object::set_condition(node, "Ready", "False", "KubeletNotReady", "", now);
        });
    }

    /// Changes the status of a node's Maintenance.
    pub fn record(&mut self, node: &str, change: impl FnOnce(&mut Value)) {
        let client = self.client.clone();
        let key = ObjectKey::new("maint.dev", "maintenances", "", &format!("{node}-a"));
        self.change(&client, &key, |maintenance| {
            object::map(maintenance, "status");
            change(&mut maintenance["status"]);
        });
    }

    /// Starts a run: writes the status, then cordons the node with the owner annotation.
    pub fn start(&mut self, node: &str) {
        let (term, finding, client) = (self.term, self.finding.clone(), self.client.clone());
        self.record(node, |status| {
            *status = json!({"phase": "Cordoning", "term": term, "strategy": "drain", "reboots": true,
                "window": {"opening": OCCURRENCE},
                "baseline": stored_findings(&finding)});
        });
        let owner = json!({"maintenance": format!("uid-{node}"), "term": term}).to_string();
        self.edit(&client, node, |node| {
            node["spec"]["unschedulable"] = json!(true);
            object::annotate(node, OWNER, &owner);
        });
    }

    /// Uncordons a node and drops its owner annotation.
    pub fn uncordon(&mut self, node: &str) {
        let client = self.client.clone();
        self.uncordon_by(&client, node);
    }

    /// Removes the cordon and the owner annotation as `client`.
    pub fn uncordon_by(&mut self, client: &str, node: &str) {
        self.edit(client, node, |node| {
            node["spec"]["unschedulable"] = json!(false);
            if let Some(annotations) = node.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
                annotations.remove(OWNER);
            }
        });
    }

    /// Marks a boot of a node as verified.
    pub fn mark_verified(&mut self, node: &str, boot_id: &str) {
        let (client, mark) = (self.client.clone(), json!({"bootID": boot_id}).to_string());
        self.edit(&client, node, |node| object::annotate(node, "maint.dev/proven", &mark));
    }

    /// Persists the intent, the hand-over findings and a notification.
    pub fn intend(&mut self, node: &str) {
        let (at, finding) = (object::seconds(self.now), self.finding.clone());
        let boot_id = format!("boot-{node}");
        self.record(node, |status| {
            status["phase"] = json!("Acting");
            status["intent"] = json!({"bootId": boot_id, "at": at});
            status["findings"] = stored_findings(&finding);
            status["outbox"] = json!([{"kind": "rebooting"}]);
        });
    }

    /// Grants kured the reboot.
    pub fn grant(&mut self, node: &str) {
        self.intend(node);
        let until = object::seconds(self.now + SignedDuration::from_secs(30));
        self.record(node, |status| status["intent"]["validUntil"] = json!(until));
    }

    /// Records kured's query and the response.
    pub fn query(&mut self, node: &str, response: &str) {
        let last_query =
            json!({"at": object::seconds(self.now), "answer": response, "epoch": 1, "source": "kured"}).to_string();
        let key = ObjectKey::new("maint.dev", "maintenances", "", &format!("{node}-a"));
        self.change("maint-1", &key, |maintenance| object::annotate(maintenance, "maint.dev/asked", &last_query));
    }

    /// Adds maint's finalizer to a node's Maintenance.
    pub fn finalize(&mut self, node: &str) {
        let client = self.client.clone();
        let key = ObjectKey::new("maint.dev", "maintenances", "", &format!("{node}-a"));
        self.change(&client, &key, |maintenance| {
            object::set_meta(maintenance, "finalizers", json!(["maint.dev/in-flight"]));
        });
    }

    /// Removes the Maintenances of the other nodes.
    pub fn keep_only(&mut self, node: &str) {
        for other in ["n1", "n2", "n3"].into_iter().filter(|other| *other != node) {
            self.remove("other-client", &ObjectKey::new("maint.dev", "maintenances", "", &format!("{other}-a")));
        }
    }

    /// Creates an action pod.
    pub fn act(&mut self, node: &str, expected: &str) {
        let client = self.client.clone();
        let name = format!("act-{node}-{}", self.store.revision());
        let step = Step::act(&client, self.now);
        self.step(&client, step, |store, now| {
            store.seed(
                json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": ACTION_NAMESPACE,
                    "annotations": {ACTION_ANNOTATION: "true"}}, "spec": {"nodeName": node, "containers": [
                    {"name": "main", "env": [{"name": ACTION_BOOT_ID, "value": expected}]}]}}),
                now,
            );
        });
    }

    /// Lets an action pod reboot a node, which returns with this boot ID.
    pub fn reboot_by_pod(&mut self, node: &str, boot_id: &str) {
        self.trace.record_reboot(node);
        self.edit("world", node, |node| node["status"]["nodeInfo"]["bootID"] = json!(boot_id));
    }

    /// Evicts a pod in the default namespace.
    pub fn evict(&mut self, pod: &str, uid: Option<&str>) {
        let client = self.client.clone();
        let options = uid.map_or_else(|| json!({}), |uid| json!({"preconditions": {"uid": uid}}));
        let body = json!({"metadata": {"name": pod}, "deleteOptions": options});
        let mut step = self.pod_step(pod, "create");
        step.subresource = "eviction".to_owned();
        step.code = 201;
        step.body = Some(body.clone().into());
        self.step(&client, step, |store, now| {
            // Some rows expect the eviction to be rejected.
            let _refused = store.evict("default", pod, &body, &Context::new(now, "maint"));
        });
    }

    /// Evicts a pod in the default namespace, bypassing the API server's checks.
    pub fn force_evict(&mut self, pod: &str, uid: &str, grace: Option<i64>) {
        let client = self.client.clone();
        let mut step = self.pod_step(pod, "create");
        step.subresource = "eviction".to_owned();
        let mut options = json!({"preconditions": {"uid": uid}});
        if let Some(grace) = grace {
            options["gracePeriodSeconds"] = json!(grace);
        }
        step.body = Some(json!({"metadata": {"name": pod}, "deleteOptions": options}).into());
        self.step(&client, step, |store, now| {
            store.edit(&ObjectKey::pod("default", pod), |pod| {
                object::set_meta(pod, "deletionTimestamp", json!(object::seconds(now)));
            });
        });
    }

    /// Covers a pod with a budget that allows `allowed` disruptions.
    pub fn add_budget(&mut self, pod: &str, allowed: i64) {
        let name = format!("guard-{}", self.store.revision());
        self.change_pod("world", pod, |pod| {
            pod["metadata"]["labels"] = json!({"guarded": "yes"});
            pod["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
            pod["status"]["guards"] = json!(name);
        });
        let step = Step::act("world", self.now);
        self.step("world", step, |store, now| {
            store.seed(
                json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
                    "metadata": {"name": name, "namespace": "default"},
                    "spec": {"minAvailable": 1, "selector": {"matchLabels": {"guarded": "yes"}}},
                    "status": {"observedGeneration": 1, "currentHealthy": 1 + allowed, "desiredHealthy": 1,
                        "disruptionsAllowed": allowed}}),
                now,
            );
        });
    }

    /// Changes the first budget.
    pub fn change_budget(&mut self, client: &str, change: impl FnOnce(&mut Value)) {
        let budget = self.store.all("policy", "poddisruptionbudgets").next().expect("a budget").clone();
        let key = ObjectKey::new("policy", "poddisruptionbudgets", "default", object::name(&budget));
        self.change(client, &key, change);
    }

    /// Changes a pod in the default namespace.
    pub fn change_pod(&mut self, client: &str, pod: &str, change: impl FnOnce(&mut Value)) {
        self.change(client, &ObjectKey::pod("default", pod), change);
    }

    /// Replaces the labels of a pod in the default namespace, with preconditions.
    pub fn patch_labels(&mut self, pod: &str, labels: Value) {
        let (client, key) = (self.client.clone(), ObjectKey::pod("default", pod));
        let found = self.store.object(&key).expect("the pod");
        let body = json!({"metadata": {"uid": object::uid(found), "resourceVersion": object::revision(found)}});
        let step = Step { body: Some(body.into()), code: 200, ..self.pod_step(pod, "patch") };
        self.step(&client, step, |store, _| {
            assert!(store.edit(&key, |pod| pod["metadata"]["labels"] = labels));
        });
    }

    /// Removes an object.
    pub fn remove(&mut self, client: &str, key: &ObjectKey) {
        let step = Step::act(client, self.now);
        self.step(client, step, |store, _| {
            store.remove(key);
        });
    }

    /// Creates the pod of a maint replica on a node.
    pub fn place_replica(&mut self, client: &str, node: &str) {
        let step = Step::act("world", self.now);
        self.step("world", step, |store, now| {
            store.seed(
                json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": client, "namespace": "maint"},
                    "spec": {"nodeName": node}}),
                now,
            );
        });
    }

    /// Deletes a pod in the default namespace.
    pub fn delete(&mut self, pod: &str) {
        let client = self.client.clone();
        let step = self.pod_step(pod, "delete");
        self.step(&client, step, |store, _| {
            store.remove(&ObjectKey::pod("default", pod));
        });
    }

    fn pod_step(&self, pod: &str, verb: &'static str) -> Step {
        let mut step = Step::act(&self.client, self.now);
        step.verb = verb;
        step.resource = "pods".to_owned();
        step.namespace = "default".to_owned();
        pod.clone_into(&mut step.name);
        step
    }

    /// Changes kured's DaemonSet.
    pub fn daemon_set(&mut self, client: &str, change: impl FnOnce(&mut Value)) {
        self.change(client, &ObjectKey::new("apps", "daemonsets", "kube-system", "kured"), change);
    }

    /// A valid lock.
    pub fn lock_of(node: &str) -> Value {
        json!({"nodeID": node, "metadata": {"unschedulable": false}, "created": START, "TTL": 360_000_000_000_000_i64})
    }

    /// maint's lock entry for the run of a node.
    pub fn hold_of(node: &str) -> Value {
        let mut lock = Self::lock_of(&format!("maint:{node}"));
        lock["maint"] = json!({"maintenance": format!("uid-{node}")});
        lock
    }

    /// Writes or removes kured's lock.
    pub fn lock(&mut self, client: &str, lock: Option<&Value>) {
        let text = lock.map(Value::to_string);
        self.lock_text(client, text.as_deref());
    }

    /// Writes any text as kured's lock.
    pub fn lock_text(&mut self, client: &str, text: Option<&str>) {
        self.daemon_set(client, |set| match text {
            Some(text) => object::annotate(set, KURED_LOCK, text),
            None => {
                if let Some(annotations) = set.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
                    annotations.remove(KURED_LOCK);
                }
            }
        });
    }
}

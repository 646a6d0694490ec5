//! The simulator's API server with nodes, Maintenances and a scripted leader that advances a run at each poll.

use std::sync::{Arc, Mutex, MutexGuard};

use maint_core::config::Settings;
use maint_core::jiff::Timestamp;
use maint_core::state::Published;
use maint_core::state::installation::{Choice, Installation};
use maint_engine::client::{Access, install_crypto_provider};
use maint_engine::runtime::{Clock, Rng};
use maint_sim::apiserver::http::{self, Inner};
use maint_sim::apiserver::request::Request;
use maint_sim::apiserver::{ObjectKey, object};
use maint_sim::cluster::{ACTION_NAMESPACE, fixture};
use maint_sim::fakes::kured::calls::IN_PROGRESS;
use maint_sim::fakes::kured::objects::{Form, daemonset};
use maint_sim::faults::Fault;
use serde_json::{Value, json};

use crate::cli::cluster::Session;

const CLIENT: &str = "cli";
const MAINTENANCES: &str = "/apis/maint.dev/v1alpha1/maintenances";
const LOCK: &str = "weave.works/kured-node-lock";
const NODES: [&str; 2] = ["worker1", "worker2"];

/// Updates a Maintenance. The number is the poll count, starting at 1.
type Leader = Box<dyn FnMut(&mut Value, usize) + Send>;

/// Changes the cluster, or injects a fault.
type Event = Box<dyn FnOnce(&mut Inner) + Send>;

/// What happens at the requests of a subcommand.
#[derive(Default)]
struct Script {
    faults: Vec<(&'static str, Fault)>,
    leader: Option<Leader>,
    polls: usize,
    /// The values that another client writes to kured's lock just before the next writes.
    locks: Vec<Option<String>>,
    writes: Vec<String>,
    /// What happens just before the write with this number, starting at 1.
    event: Option<(usize, Event)>,
    /// Whether the leader has published that it is outdated. `None` if it has published nothing.
    is_outdated: Option<bool>,
}

/// The fake cluster.
pub struct Cluster {
    api: Arc<http::Cluster>,
    script: Arc<Mutex<Script>>,
}

fn start() -> Timestamp {
    "2026-11-30T01:00:00Z".parse().expect("a time")
}

fn maintenance_key(name: &str) -> ObjectKey {
    ObjectKey::new("maint.dev", "maintenances", "", name)
}

fn maintenance_of_worker2(name: &str, phase: &str) -> Value {
    json!({
        "apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
        "metadata": {"name": name, "uid": name, "creationTimestamp": "2026-11-30T00:50:00Z"},
        "spec": {"nodeName": "worker2", "scope": "reboot", "action": "pod", "trigger": "manual"},
        "status": status(phase, ""),
    })
}

fn kured_key() -> ObjectKey {
    ObjectKey::new("apps", "daemonsets", "kube-system", "kured")
}

fn set_lock(kured: &mut Value, lock: Option<&str>) {
    kured["metadata"]["annotations"] = lock.map_or(json!({}), |lock| json!({LOCK: lock}));
}

impl Cluster {
    /// Creates a cluster with the nodes worker1 and worker2 and no Maintenances.
    pub fn new() -> Self {
        let cluster = Self::without_crds();
        fixture::register(&mut cluster.api.lock().store);
        cluster
    }

    /// Like `new`, without maint's CRDs.
    pub fn without_crds() -> Self {
        let api = http::Cluster::new(1, maint_sim::clock::Clock::starting_at(start()), 1);
        let script = Arc::<Mutex<Script>>::default();
        let shared = Arc::clone(&script);
        api.lock().intercept = Some(Arc::new(move |inner, request| {
            shared.lock().expect("not poisoned").before(inner, request);
            None
        }));
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": ACTION_NAMESPACE}});
        let nodes = NODES.map(|name| fixture::node(name, "127.0.0.1", false, "b1", start()));
        nodes.into_iter().fold(Self { api, script }.with(namespace), Self::with)
    }

    fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().expect("not poisoned")
    }

    fn with(self, object: Value) -> Self {
        self.api.lock().store.seed(object, start()).expect("a known kind");
        self
    }

    fn edit(self, key: &ObjectKey, change: impl FnOnce(&mut Value)) -> Self {
        self.api.lock().store.edit(key, change);
        self
    }

    fn edit_nodes(self, change: impl Fn(&mut Value)) -> Self {
        NODES.into_iter().fold(self, |cluster, name| cluster.edit(&ObjectKey::node(name), &change))
    }

    /// Sets the leader.
    pub fn leader(self, leader: impl FnMut(&mut Value, usize) + Send + 'static) -> Self {
        self.script().leader = Some(Box::new(leader));
        self
    }

    /// Makes the leader one that follows stored rolls.
    pub fn with_rolls(self) -> Self {
        self.script().is_outdated = Some(false);
        self.leading(true)
    }

    /// Makes the leader one that lacks a feature.
    pub fn with_outdated_leader(self) -> Self {
        self.script().is_outdated = Some(true);
        self.leading(true)
    }

    /// Removes a field of `spec` or `status` from the CRD.
    pub fn without_field(self, part: &str, field: &str) -> Self {
        self.api.lock().store.remove_crd_field(part, field);
        self
    }

    /// Sets whether the leader's Lease exists and is renewed.
    pub fn leading(self, leading: bool) -> Self {
        if leading { self.with(fixture::lease("maint", "maint", Some("a"), start())) } else { self }
    }

    /// Removes the namespace of maint's privileged pods.
    pub fn without_actions(self) -> Self {
        self.api.lock().store.remove(&ObjectKey::new("", "namespaces", "", ACTION_NAMESPACE));
        self
    }

    /// Forbids every request whose path does not end with one of these resources.
    pub fn allowing(self, resources: &'static [&str]) -> Self {
        self.api.lock().allow = Some(Arc::new(|_, request| resources.iter().any(|name| request.path.ends_with(name))));
        self
    }

    /// Applies a fault to the next request whose line contains every word, such as `PATCH claimed`.
    pub fn fault(self, words: &'static str, fault: Fault) -> Self {
        self.script().faults.push((words, fault));
        self
    }

    /// Applies a fault to the write with this number, starting at 1.
    pub fn fault_at_write(self, number: usize, fault: Fault) -> Self {
        let event: Event = Box::new(move |inner: &mut Inner| {
            inner.faults.on_next(CLIENT, fault);
        });
        self.script().event = Some((number, event));
        self
    }

    /// Adds an earlier request of `--tonight` for worker2, which a manual one has replaced.
    pub fn superseded_request(self, name: &str) -> Self {
        self.maintenance(name, "Cancelled").edit(&maintenance_key(name), |maintenance| {
            maintenance["status"]["outcome"] = json!("Superseded");
            for (field, value) in [("trigger", "unattended"), ("cause", "user"), ("bootID", "b1")] {
                maintenance["spec"][field] = json!(value);
            }
        })
    }

    /// Adds a Maintenance for worker2.
    pub fn maintenance(self, name: &str, phase: &str) -> Self {
        self.with(maintenance_of_worker2(name, phase))
    }

    /// Installs kured, with this lock.
    pub fn kured(self, lock: Option<&str>, concurrency: usize) -> Self {
        self.kured_with(&[&format!("--concurrency={concurrency}")]).edit(&kured_key(), |kured| set_lock(kured, lock))
    }

    /// Installs kured, started with these flags.
    pub fn kured_with(self, flags: &[&str]) -> Self {
        let flags: Vec<String> = flags.iter().map(ToString::to_string).collect();
        let mut kured = daemonset(Form::Manifest, "kube-system", "1.23.0", &flags);
        kured["status"] = json!({"desiredNumberScheduled": 2, "numberReady": 2});
        self.with(kured)
    }

    /// Installs a kured that queries maint before it reboots.
    pub fn gated_kured(self, flags: &[&str]) -> Self {
        self.kured_with(&[&["--prometheus-url=http://maint.maint/kured/$(KURED_NODE_ID)"], flags].concat())
    }

    /// Adds an application with its data in a host path of worker2.
    pub fn with_host_data(self) -> Self {
        let owner =
            json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "notes", "uid": "notes", "controller": true});
        self.with(json!({"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": "notes-1", "namespace": "default", "ownerReferences": [owner]},
            "spec": {"nodeName": "worker2", "volumes": [{"name": "data", "hostPath": {"path": "/srv/notes"}}],
                "containers": [{"name": "main", "image": "notes:1", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}]},
            "status": {"phase": "Running"}}))
    }

    /// Adds a pod on worker2 that no controller would recreate, which blocks its drain for good.
    pub fn with_bare_pod(self) -> Self {
        self.with(json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "debug", "namespace": "default"},
            "spec": {"nodeName": "worker2", "containers": [{"name": "main", "image": "debug:1"}]}, "status": {"phase": "Running"}}))
    }

    /// Adds kured's reboot-in-progress annotation to every node.
    pub fn annotated(self) -> Self {
        self.edit_nodes(|node| object::annotate(node, IN_PROGRESS, "2026-11-30T00:30:00Z"))
    }

    /// Sets the boot ID of every node.
    pub fn boot(self, boot_id: &str) -> Self {
        self.edit_nodes(|node| node["status"]["nodeInfo"]["bootID"] = json!(boot_id))
    }

    /// Adds kured's reboot request for worker2 on boot b1, with this last-query annotation.
    pub fn kured_request(self, name: &str, request: &str) -> Self {
        self.maintenance(name, "Pending").edit(&maintenance_key(name), |maintenance| {
            object::annotate(maintenance, "maint.dev/asked", request);
            for (field, value) in [("action", "kured"), ("trigger", "unattended"), ("bootID", "b1")] {
                maintenance["spec"][field] = json!(value);
            }
        })
    }

    /// Makes another client change kured's lock just before the next write.
    pub fn lock_becomes(self, lock: Option<&str>) -> Self {
        self.script().locks.push(lock.map(str::to_owned));
        self
    }

    /// kured's lock.
    pub fn lock(&self) -> Option<String> {
        object::annotation(self.api.lock().store.object(&kured_key())?, LOCK).map(str::to_owned)
    }

    /// The writes other than dry runs, as `METHOD name field`.
    pub fn writes(&self) -> Vec<String> {
        self.script().writes.clone()
    }

    /// The spec of each Maintenance, by name.
    pub fn specs(&self) -> Vec<Value> {
        self.api.lock().store.all("maint.dev", "maintenances").map(|maintenance| maintenance["spec"].clone()).collect()
    }

    /// The only Maintenance whose name is not in `except`.
    pub fn created(&self, except: &[&str]) -> Value {
        let inner = self.api.lock();
        let all = inner.store.all("maint.dev", "maintenances");
        let maintenances: Vec<_> = all.filter(|maintenance| !except.contains(&object::name(maintenance))).collect();
        assert_eq!(maintenances.len(), 1, "{maintenances:?}");
        Value::clone(maintenances[0])
    }

    /// Opens a session whose clock starts at 01:00:00.
    pub fn session(&self, settings: Settings) -> Session {
        install_crypto_provider();
        let access =
            Access::from_config(kube::Config::new("http://127.0.0.1:1".parse().expect("a URL"))).expect("an access");
        let choice = Choice { namespace: None, file: Some(("maint.toml".to_owned(), settings.clone())) };
        let mut installation = Installation::unknown(&choice, "not searched");
        let leader =
            |is_outdated| Published { version: "0.2.0".to_owned(), settings, ignored: Vec::new(), is_outdated };
        installation.published = self.script().is_outdated.map(leader);
        Session::new(installation, Clock::simulated(start()), Rng::seeded(7), access, self.api.client(0, CLIENT))
    }
}

impl Script {
    fn before(&mut self, inner: &mut Inner, request: &Request) {
        if request.is_self_review() {
            return;
        }
        let name = request.path.strip_prefix(MAINTENANCES).map(|rest| rest.trim_start_matches('/'));
        let mut line = format!("{} {}", request.method, name.unwrap_or(&request.path));
        if request.method == "PATCH" {
            let body = request.json().expect("a patch");
            let fields = body["spec"].as_object().into_iter().flat_map(|spec| spec.keys().cloned());
            line = format!("{line} {}", fields.collect::<Vec<_>>().join(","));
        }
        let fault = self.faults.iter().position(|(words, _)| words.split(' ').all(|word| line.contains(word)));
        if let Some(index) = fault {
            inner.faults.on_next(CLIENT, self.faults.remove(index).1);
        } else if let (Some(leader), Some(name), "get") = (&mut self.leader, name, request.verb()) {
            inner.store.edit(&maintenance_key(name), |maintenance| {
                self.polls += 1;
                leader(maintenance, self.polls);
            });
        }
        if request.is_mutating() && request.parameter("dryRun").is_empty() {
            self.writes.push(line);
            let count = self.writes.len();
            if let Some((_, event)) = self.event.take_if(|(number, _)| *number == count) {
                event(inner);
            }
            if let Some(lock) = self.locks.pop() {
                inner.store.edit(&kured_key(), |kured| set_lock(kured, lock.as_deref()));
            }
        }
    }
}

/// A status in this phase.
pub fn status(phase: &str, outcome: &str) -> Value {
    json!({
        "phase": phase, "outcome": outcome, "observedGeneration": 1, "term": 1, "reboots": true, "greenSweeps": 0,
        "stepStartedAt": "2026-11-30T00:55:00Z",
    })
}

/// An Acting status with a grant for boot b1 that is valid until `until`.
pub fn granted(until: &str) -> Value {
    let mut go = status("Acting", "");
    go["intent"] = json!({"bootId": "b1", "at": "2026-11-30T01:00:00Z", "validUntil": until});
    go
}

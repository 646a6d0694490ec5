//! A small in-memory cluster: JSON documents, a manual clock, and the reactions to effects.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::kured::{Kured, KuredEvent};
use crate::api::v1alpha1::{Maintenance, MaintenanceSpec};
use crate::api::{SourceId, names};
use crate::config::Settings;
use crate::drain::EvictionHistory;
use crate::facts::{Facts, FailureKind, ListSource, Listed, Observation, Source, SourceSpec};
use crate::gates::testing::{self, World, api_servers, controller_manager_lease, healthy_matrix, node_lease};
use crate::matrix::{PathVerdict, Readiness};
use crate::run::{LeaderPlacement, Rejection};
use crate::state::election::Outage;

pub(super) const TARGET: &str = "worker2";
pub(super) const UID: &str = "uid-record";

/// How pods react to an eviction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pods {
    GoAtOnce,
    GoAfter(i64),
    /// A PodDisruptionBudget refuses the eviction.
    Stay,
    /// RBAC refuses the eviction.
    Forbidden,
}

/// The behavior of the cluster.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent faults")]
pub(super) struct Cluster {
    pub pods: Pods,
    /// Seconds from the action until the node goes down, or `None` if it never does.
    pub reboots_after: Option<i64>,
    /// Seconds that the node is down, or `None` if it never returns.
    pub away_for: Option<i64>,
    /// The action reports failure.
    pub action_fails: bool,
    /// The status of an action pod that fails.
    pub failed_status: Value,
    pub preflight_status: Value,
    /// The status of a new pod that pulls an image.
    pub pull_status: Value,
    pub host: super::host::FakeHost,
    pub rejects_pods: bool,
    pub unreadable: BTreeSet<SourceId>,
    /// One path of the matrix is broken.
    pub broken_path: bool,
    /// The API server of worker3 is down, while its node is Ready.
    pub server_down: bool,
    /// Writes to nodes fail.
    pub writes_fail: bool,
    pub canary: super::canary::CanaryBehavior,
    /// The canary before the cordon.
    pub canary_trial: super::canary::CanaryBehavior,
    /// The same on the other nodes.
    pub canary_elsewhere: super::canary::CanaryBehavior,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            pods: Pods::GoAtOnce,
            reboots_after: Some(4),
            away_for: Some(20),
            action_fails: false,
            failed_status: json!({"phase": "Failed"}),
            preflight_status: json!({"phase": "Succeeded"}),
            pull_status: super::pre_pull::pulled(),
            host: super::host::FakeHost::default(),
            rejects_pods: false,
            unreadable: BTreeSet::new(),
            broken_path: false,
            server_down: false,
            writes_fail: false,
            canary: super::canary::PASSING,
            canary_trial: super::canary::PASSING,
            canary_elsewhere: super::canary::PASSING,
        }
    }
}

/// An event that the cluster has scheduled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scheduled {
    NodeDown,
    NodeBack,
    PodGone(usize),
    ActionEnds,
    Kured(KuredEvent, u64),
    Sentinel { remove: bool, too_late: bool },
}

/// The cluster and the Maintenance under test.
#[derive(Clone)]
pub(super) struct Scene {
    pub world: World,
    pub cluster: Cluster,
    pub settings: Settings,
    pub maintenance: Option<Maintenance>,
    pub now: Timestamp,
    pub term: i64,
    /// The fields that the CRDs lack.
    pub missing_fields: Vec<String>,
    pub scheduled: Vec<(Timestamp, Scheduled)>,
    /// kured on the target, where there is one.
    pub kured: Option<Kured>,
    /// Boot IDs that action pods were created for.
    pub pods_created: Vec<String>,
    pub responses: EvictionHistory,
    /// The Maintenances of other nodes, as API documents.
    pub others: Vec<Value>,
    /// Where the leader's pod runs, if known.
    pub placement: Option<LeaderPlacement>,
    pub outage: Option<Outage>,
    pub rejection: Option<Rejection>,
    pub hooks: super::hooks::fake::Hooks,
    version: u64,
    boots: u64,
}

struct SceneReader<'a>(&'a Scene);

impl ListSource for SceneReader<'_> {
    fn list<S: Source>(&mut self, row: &SourceSpec) -> Listed<S> {
        let (scene, id) = (self.0, row.id);
        let at = scene.now;
        if scene.cluster.unreadable.contains(&id) {
            return Observation::Failed { kind: FailureKind::Timeout, detail: "5 s".to_owned(), at };
        }
        match scene.world.0.get(&id) {
            Some(documents) => Observation::Known { value: documents.iter().map(S::item).collect(), at },
            None if row.built_in => Observation::Known { value: vec![], at },
            None => Observation::Absent { at },
        }
    }
}

pub(super) fn later(at: Timestamp, seconds: i64) -> Timestamp {
    at + SignedDuration::from_secs(seconds)
}

impl Scene {
    pub(super) fn new(spec: MaintenanceSpec) -> Self {
        let mut settings = testing::unattended(Settings::default());
        settings.action.pod.enabled = true;
        settings.action.pod.image = "busybox@sha256:00".to_owned();
        // The tests in `host` turn it on.
        settings.gates.insert(crate::api::GateId::Host, crate::api::Policy::Off);
        let run = &mut settings.run;
        (run.start_timeout_seconds, run.handover_timeout_seconds) = (60, 60);
        (run.drain_timeout_seconds, run.return_timeout_seconds) = (100, 100);
        (run.verify_timeout_seconds, run.settle_timeout_seconds) = (100, 120);
        (run.sweeps, run.sweep_interval_seconds, run.settle_for_seconds) = (2, 5, 10);
        let mut maintenance = Maintenance::new("worker2-1", spec);
        maintenance.metadata.uid = Some(UID.to_owned());
        let mut world = World::healthy();
        for node in world.of(SourceId::Nodes) {
            node["metadata"]["resourceVersion"] = json!("1");
            node["metadata"]["annotations"] = json!({});
        }
        let pods = [("shop", "web-0"), ("shop", "web-1")];
        *world.of(SourceId::TargetPods) = pods.iter().map(|(namespace, name)| pod(namespace, name)).collect();
        world.of(SourceId::TargetPods).push(daemon_pod());
        world.of(SourceId::ActionPods);
        world.of(SourceId::ConfigMaps);
        Self {
            world,
            cluster: Cluster::default(),
            settings,
            maintenance: Some(maintenance),
            now: testing::now(),
            term: 1,
            missing_fields: Vec::new(),
            scheduled: Vec::new(),
            kured: None,
            pods_created: Vec::new(),
            responses: EvictionHistory::default(),
            others: Vec::new(),
            placement: None,
            outage: None,
            rejection: None,
            hooks: super::hooks::fake::Hooks::default(),
            version: 1,
            boots: 0,
        }
    }

    // --- facts ---

    pub(super) fn facts(&mut self) -> Facts {
        self.refresh();
        let mut reader = SceneReader(self);
        let mut facts = Facts::default();
        facts.fill(&mut reader);
        facts.canary_pods = reader.list(&crate::facts::CanaryPod::SPEC);
        facts.hook_jobs = reader.list(&crate::facts::Job::HOOKS);
        facts.hook_pods = reader.list(&crate::facts::Pod::HOOKS);
        let pods = |id| {
            if self.cluster.unreadable.contains(&id) {
                return Observation::Failed { kind: FailureKind::Server, detail: "500".into(), at: self.now };
            }
            let value = self.world.0.get(&id).into_iter().flatten().map(crate::facts::Pod::item).collect();
            Observation::Known { value, at: self.now }
        };
        facts.missing_fields = Observation::Known { value: self.missing_fields.clone(), at: self.now };
        facts.target_pods = pods(SourceId::TargetPods);
        facts.action_pods = pods(SourceId::ActionPods);
        facts.unscheduled_pods = pods(SourceId::UnscheduledPods);
        facts.own_pods = pods(SourceId::OwnPods);
        facts.workload_pods = pods(SourceId::WorkloadPods);
        facts.replica_pods = pods(SourceId::WorkloadPods);
        facts.surge_endpoints = SceneReader(self).list(&crate::facts::EndpointSlice::OF_SURGES);
        let third = if self.cluster.server_down {
            Readiness::Unreachable { detail: "refused".into() }
        } else {
            Readiness::Ready
        };
        facts.api_servers = api_servers(&[Readiness::Ready, Readiness::Ready, third]);
        if let Observation::Known { at, .. } = &mut facts.api_servers {
            *at = self.now;
        }
        let mut matrix = healthy_matrix();
        matrix.swept_at = self.now;
        for path in matrix.paths.iter_mut().filter(|path| self.cluster.server_down && path.server == "worker3") {
            path.verdict = PathVerdict::ServerDown;
        }
        if self.cluster.broken_path {
            let path = matrix.paths.iter_mut().find(|path| path.server == "worker1" && path.node == TARGET);
            let path = path.expect("a cell");
            (path.verdict, path.detail) = (PathVerdict::Broken, "500 with Audit-Id".to_owned());
        }
        facts.matrix = Observation::Known { value: matrix, at: self.now };
        // Custom gates always fail here.
        for gate in &self.settings.custom {
            let value = gate.http.iter().flat_map(|probe| probe.evaluate(503, b"")).collect();
            facts.custom.insert((gate.id, String::new()), Observation::Known { value, at: self.now });
        }
        facts
    }

    /// Renews the heartbeats of everything that is up.
    fn refresh(&mut self) {
        let now = self.now;
        let ago = |seconds: i64| json!(later(now, -seconds).to_string());
        let mut leases = vec![controller_manager_lease(5)];
        leases[0]["spec"]["renewTime"] = ago(5);
        for node in self.world.of(SourceId::Nodes).iter_mut() {
            let name = node["metadata"]["name"].as_str().expect("a name").to_owned();
            let conditions = node["status"]["conditions"].as_array_mut().expect("conditions");
            let ready = conditions[0]["status"] == "True";
            conditions.last_mut().expect("etcd")["lastHeartbeatTime"] = ago(1);
            let mut lease = node_lease(&name, 5);
            lease["spec"]["renewTime"] = if ready { ago(5) } else { ago(300) };
            leases.push(lease);
        }
        *self.world.of(SourceId::Leases) = leases;
        let own = self.maintenance.iter().map(|maintenance| serde_json::to_value(maintenance).expect("JSON"));
        let maintenances = own.chain(self.others.iter().cloned()).collect();
        *self.world.of(SourceId::Maintenances) = maintenances;
    }

    // --- scheduled events ---

    pub(super) fn tick(&mut self) {
        self.end_hook_pods();
        loop {
            // Process events in time order, including those that they schedule.
            let due = self.scheduled.iter().enumerate().filter(|(_, (at, _))| *at <= self.now);
            let Some((index, _)) = due.min_by_key(|(_, (at, _))| *at) else { return };
            let (at, event) = self.scheduled.remove(index);
            match event {
                Scheduled::NodeDown => {
                    self.set_ready(TARGET, false);
                    self.kured_goes_down();
                    if let Some(away) = self.cluster.away_for {
                        self.scheduled.push((later(at, away), Scheduled::NodeBack));
                    }
                }
                Scheduled::NodeBack => self.boot_at(at),
                Scheduled::Kured(next, process) => self.handle_kured_event(at, next, process),
                Scheduled::Sentinel { remove, too_late } => self.sentinel_pod_ends(remove, too_late),
                Scheduled::PodGone(number) => {
                    let uid = format!("uid-web-{number}");
                    self.world.of(SourceId::TargetPods).retain(|pod| pod["metadata"]["uid"] != json!(uid));
                }
                Scheduled::ActionEnds => self.end_action_pod(),
            }
        }
    }

    fn end_action_pod(&mut self) {
        let status =
            if self.cluster.action_fails { self.cluster.failed_status.clone() } else { json!({"phase": "Succeeded"}) };
        for pod in self.world.of(SourceId::ActionPods).iter_mut().filter(|pod| pod["status"]["phase"] == "Running") {
            pod["status"] = status.clone();
        }
    }

    /// The node is up with a new boot ID.
    pub(super) fn boot(&mut self) {
        self.boot_at(self.now);
    }

    fn boot_at(&mut self, at: Timestamp) {
        self.boots += 1;
        // The sentinel pod checks the boot ID when it runs, not when it is created.
        for (_, event) in &mut self.scheduled {
            if let Scheduled::Sentinel { too_late, .. } = event {
                *too_late = true;
            }
        }
        let boot = format!("boot-new-{}", self.boots);
        if let Some(node) = self.find(TARGET) {
            node["status"]["nodeInfo"]["bootID"] = json!(boot);
            self.set_ready(TARGET, true);
            self.kured_comes_back(at);
        }
    }

    pub(super) fn set_ready(&mut self, name: &str, ready: bool) {
        let Some(node) = self.find(name) else { return };
        node["status"]["conditions"][0]["status"] = json!(if ready { "True" } else { "Unknown" });
        self.touch(name);
    }

    /// The action reached the node.
    pub(super) fn start_action(&mut self) {
        if let Some(after) = self.cluster.reboots_after {
            self.scheduled.push((later(self.now, after), Scheduled::NodeDown));
        }
        self.scheduled.push((later(self.now, 6), Scheduled::ActionEnds));
    }

    // --- nodes ---

    pub(super) fn find(&mut self, name: &str) -> Option<&mut Value> {
        self.world.of(SourceId::Nodes).iter_mut().find(|node| node["metadata"]["name"] == name)
    }

    pub(super) fn touch(&mut self, name: &str) {
        self.version += 1;
        let version = self.version.to_string();
        if let Some(node) = self.find(name) {
            node["metadata"]["resourceVersion"] = json!(version);
        }
    }

    /// Sets or removes a cordon as a field manager does: ownership changes only if the value changes.
    pub(super) fn cordon(&mut self, name: &str, unschedulable: bool, manager: &str) {
        let Some(node) = self.find(name) else { return };
        let is = node["spec"]["unschedulable"] == true;
        if is != unschedulable {
            if unschedulable {
                node["spec"]["unschedulable"] = json!(true);
                node["metadata"]["managedFields"] = json!([
                    {"manager": manager, "fieldsV1": {"f:spec": {"f:unschedulable": {}}}},
                ]);
            } else {
                node["spec"].as_object_mut().expect("a spec").remove("unschedulable");
                node["metadata"]["managedFields"] = json!([]);
            }
            self.touch(name);
        }
    }

    pub(super) fn annotate(&mut self, name: &str, key: &str, value: Option<String>) {
        let Some(node) = self.find(name) else { return };
        let annotations = node["metadata"]["annotations"].as_object_mut().expect("annotations");
        match value {
            Some(value) => drop(annotations.insert(key.to_owned(), json!(value))),
            None => drop(annotations.remove(key)),
        }
        self.touch(name);
    }

    pub(super) fn owner(&mut self) -> Option<Value> {
        let node = self.find(TARGET)?;
        let text = node["metadata"]["annotations"][names::ANNOTATION_OWNER].as_str()?;
        serde_json::from_str(text).ok()
    }

    /// `schedulable` or `cordoned by MANAGER`, followed by `, owned` if the owner annotation is present.
    pub(super) fn node_line(&mut self) -> String {
        let owned = if self.owner().is_some() { ", owned" } else { "" };
        let Some(node) = self.find(TARGET) else { return "gone".to_owned() };
        if node["spec"]["unschedulable"] != true {
            return format!("schedulable{owned}");
        }
        let manager = node["metadata"]["managedFields"][0]["manager"].as_str().unwrap_or("?");
        format!("cordoned by {manager}{owned}")
    }
}

pub(super) fn pod(namespace: &str, name: &str) -> Value {
    json!({
        "metadata": {
            "name": name, "namespace": namespace, "uid": format!("uid-{name}"),
            "ownerReferences": [{"kind": "ReplicaSet", "name": "web", "controller": true}],
        },
        "spec": {"nodeName": TARGET},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

pub(super) fn daemon_pod() -> Value {
    let mut pod = pod("kube-system", "agent");
    pod["metadata"]["ownerReferences"][0]["kind"] = json!("DaemonSet");
    pod
}

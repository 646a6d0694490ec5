//! Fixtures for unit tests: a healthy three-node cluster that each test changes in one place. The cases of each gate are
//! in `tests/fixtures/clusters/gates`.

mod changes;
#[path = "../../../tests/shared/finding.rs"]
mod finding;
mod handover;
pub(crate) mod longhorn;
#[path = "../../../tests/shared/mutations.rs"]
mod paths;
pub(crate) mod prelude;
mod tenants;

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

pub(crate) use self::longhorn::{longhorn_engine, longhorn_replica, longhorn_volume};
pub(crate) use self::paths::mutations;
use super::{GateInput, GateSpec, RunContext};
use crate::api::{Finding, Moment, SourceId, Strategy, Trigger};
use crate::config::{Mode, Scope, Settings, Weekday, Window, WindowDuration, Zone};
use crate::facts::{Alert, Facts, ListSource, Listed, Observation, Source, SourceSpec};
use crate::matrix::{ApiServer, Matrix, PathResult, PathVerdict, Probe, Readiness};
pub(crate) use crate::testing::{ago, known, node, node_lease, now, valid};

/// An owned gate input, so that a test can change any part of it.
pub(crate) struct Case {
    /// The observed facts.
    pub facts: Facts,
    /// The settings.
    pub settings: Settings,
    /// The target node. Defaults to `worker2`.
    pub target: String,
    /// The scope of the maintenance.
    pub scope: Scope,
    /// How pods on the target are handled.
    pub strategy: Strategy,
    /// The moment of the run.
    pub moment: Moment,
    /// What triggered the run.
    pub trigger: Trigger,
    /// The run, if any.
    pub run: Option<RunContext>,
    /// The current time.
    pub now: Timestamp,
}

/// A list of Alertmanager alerts observed at [`now`].
pub(crate) fn alerts(documents: &[Value]) -> Listed<Alert> {
    Observation::Known { value: documents.iter().map(Alert::item).collect(), at: now() }
}

/// The same settings with mode auto and a window that is always open.
pub(crate) fn unattended(settings: Settings) -> Settings {
    let midnight = "00:00".parse().expect("a time");
    let always = Window {
        duration: Some(WindowDuration::from_minutes(24 * 60)),
        ..Window::weekly("always", Weekday::ALL, midnight, Zone::UTC)
    };
    Settings { mode: Mode::Auto, windows: vec![always], ..settings }
}

/// The names of the three nodes.
pub(crate) const NODES: [&str; 3] = ["worker1", "worker2", "worker3"];

impl Default for Case {
    fn default() -> Self {
        let facts = Facts {
            nodes: valid(&NODES.map(node)),
            leases: valid(&NODES.map(|name| node_lease(name, 5))),
            ..Facts::default()
        };
        let settings = unattended(Settings::default());
        let scope = Scope::find(&settings, "reboot").expect("built in");
        Self {
            facts,
            scope,
            settings,
            target: "worker2".to_owned(),
            strategy: Strategy::Drain,
            moment: Moment::Start,
            trigger: Trigger::Unattended,
            run: None,
            now: now(),
        }
    }
}

impl Case {
    /// Borrows the case as a gate input.
    pub fn input(&self) -> GateInput<'_> {
        GateInput {
            facts: &self.facts,
            settings: &self.settings,
            target: &self.target,
            scope: &self.scope,
            strategy: self.strategy,
            moment: self.moment,
            trigger: self.trigger,
            action: None,
            run: self.run.as_ref(),
            now: self.now,
        }
    }

    /// Evaluates one gate and asserts the invariants of every finding.
    pub fn evaluate(&self, gate: &GateSpec) -> Finding {
        finding::checked(gate, &self.input())
    }
}

/// A cluster as the documents of each source. A built-in kind without documents is an empty list. Any other kind
/// without documents is absent.
#[derive(Clone)]
pub(crate) struct World(pub BTreeMap<SourceId, Vec<Value>>);

impl ListSource for World {
    fn list<S: Source>(&mut self, row: &SourceSpec) -> Listed<S> {
        match self.0.get(&row.id) {
            Some(documents) => known(documents),
            None if row.built_in => known(&[]),
            None => Observation::Absent { at: now() },
        }
    }
}

impl World {
    /// Three Ready control-plane nodes, CoreDNS pods on `worker1` and `worker3`, a working autoscaler and no Longhorn.
    pub(crate) fn healthy() -> Self {
        let mut leases: Vec<Value> = NODES.iter().map(|name| node_lease(name, 5)).collect();
        leases.push(controller_manager_lease(5));
        let nodes = NODES.iter().zip(1..).map(|(name, number)| {
            let mut node = node(name);
            node["status"]["addresses"][0]["address"] = json!(format!("10.0.0.{number}"));
            node
        });
        let pods = [("coredns-a", "worker1"), ("coredns-b", "worker3")];
        Self(BTreeMap::from([
            (SourceId::Nodes, nodes.collect()),
            (SourceId::Leases, leases),
            (SourceId::Services, vec![dns_service()]),
            (SourceId::EndpointSlices, vec![dns_slice(&pods.map(|(name, node)| dns_endpoint(name, node)))]),
            (SourceId::DnsPods, pods.iter().map(|(name, node)| dns_pod(name, node)).collect()),
            (SourceId::Deployments, vec![dns_deployment(2)]),
            (SourceId::HorizontalPodAutoscalers, vec![dns_autoscaler()]),
            (SourceId::Maintenances, vec![]),
            (SourceId::MaintenanceReports, vec![]),
        ]))
    }

    /// Adds kured on every node, gated by maint, with its lock free.
    pub(crate) fn with_kured(mut self) -> Self {
        *self.of(SourceId::DaemonSets) = vec![kured_daemon_set()];
        *self.of(SourceId::KuredPods) = NODES.iter().map(|name| kured_pod(name)).collect();
        self
    }

    /// Mutable access to the documents of a source.
    pub(crate) fn of(&mut self, source: SourceId) -> &mut Vec<Value> {
        self.0.entry(source).or_default()
    }

    /// Replaces the documents of a source.
    pub(crate) fn set(&mut self, source: SourceId, documents: &[Value]) {
        self.0.insert(source, documents.to_vec());
    }

    /// Mutable access to the document with this name.
    pub(crate) fn named(&mut self, source: SourceId, name: &str) -> &mut Value {
        let found = self.of(source).iter_mut().find(|document| document["metadata"]["name"] == name);
        found.unwrap_or_else(|| panic!("no {source} named {name}"))
    }

    /// Makes this node a worker that is switched off.
    pub(crate) fn switch_off_worker(&mut self, name: &str) {
        let node = self.named(SourceId::Nodes, name);
        (node["metadata"]["labels"], node["metadata"]["annotations"]) = (json!({}), json!({}));
        node["status"]["conditions"] = json!([{"type": "Ready", "status": "Unknown"}]);
    }

    /// Builds a case from these documents, with three Ready API servers and a healthy matrix.
    pub(crate) fn case(&mut self) -> Case {
        let mut case = Case::default();
        case.facts.fill(self);
        case.facts.api_servers = api_servers(&[Readiness::Ready, Readiness::Ready, Readiness::Ready]);
        if let Some(documents) = self.0.get(&SourceId::Alerts) {
            case.facts.alerts = alerts(documents);
        }
        case.facts.matrix = Observation::Known { value: healthy_matrix(), at: now() };
        case
    }
}

impl Case {
    /// A case in which every source is known and healthy. Longhorn is not installed.
    pub(crate) fn healthy() -> Self {
        World::healthy().case()
    }

    /// Adds a run whose node returned 90 seconds ago.
    pub(crate) fn with_run(mut self) -> Self {
        self.run = Some(RunContext {
            maintenance_uid: "uid-run".to_owned(),
            term: 1,
            boot_id_before: Some("boot-before".to_owned()),
            returned_at: Some(now() - SignedDuration::from_secs(90)),
            ..RunContext::default()
        });
        self
    }
}

/// The container from the kured 1.23.0 manifest, configured to query maint.
pub(crate) fn kured_container() -> Value {
    json!({
        "name": "kured", "image": "ghcr.io/kubereboot/kured:1.23.0",
        "env": [{"name": "KURED_NODE_ID", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
        "command": ["/usr/bin/kured", "--reboot-sentinel=/sentinel/reboot-required"],
        "volumeMounts": [{"name": "sentinel", "mountPath": "/sentinel"}],
        "args": [
            "--period=1m", "--drain-timeout=15m", "--annotate-nodes",
            "--prometheus-url=http://maint.maint/kured/$(KURED_NODE_ID)",
        ],
    })
}

/// kured's DaemonSet, rolled out, with its lock free.
pub(crate) fn kured_daemon_set() -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {"name": "kured", "namespace": "kube-system", "generation": 2, "annotations": {}},
        "spec": {
            "selector": {"matchLabels": {"name": "kured"}},
            "template": {"metadata": {"labels": {"name": "kured"}}, "spec": {
                "containers": [kured_container()],
                "volumes": [{"name": "sentinel", "hostPath": {"path": "/var/run"}}],
            }},
        },
        "status": {
            "desiredNumberScheduled": 3, "numberReady": 3, "updatedNumberScheduled": 3, "observedGeneration": 2,
        },
    })
}

/// The Ready kured pod of a node.
pub(crate) fn kured_pod(node: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": format!("kured-{node}"), "namespace": "kube-system", "uid": format!("uid-kured-{node}"),
            "labels": {"name": "kured", "controller-revision-hash": "6f5d"},
            "ownerReferences": [{"kind": "DaemonSet", "name": "kured", "controller": true}],
        },
        "spec": {"nodeName": node, "containers": [kured_container()]},
        "status": {
            "phase": "Running", "podIP": "10.42.0.9", "conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [{"name": "kured", "restartCount": 0}],
        },
    })
}

/// The Service `kube-dns`.
pub(crate) fn dns_service() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "kube-dns", "namespace": "kube-system", "labels": {"k8s-app": "kube-dns"}},
        "spec": {"selector": {"k8s-app": "kube-dns"}, "clusterIP": "10.96.0.10"},
    })
}

/// A ready endpoint of a pod.
pub(crate) fn dns_endpoint(name: &str, node: &str) -> Value {
    json!({
        "addresses": [format!("10.42.0.{}", name.bytes().last().unwrap_or_default())],
        "conditions": {"ready": true, "serving": true, "terminating": false},
        "nodeName": node,
        "targetRef": {"kind": "Pod", "name": name, "namespace": "kube-system", "uid": format!("uid-{name}")},
    })
}

/// The IPv4 slice of Service `kube-dns`.
pub(crate) fn dns_slice(endpoints: &[Value]) -> Value {
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {
            "name": "kube-dns-x4k2p", "namespace": "kube-system",
            "labels": {"kubernetes.io/service-name": "kube-dns", "k8s-app": "kube-dns"},
        },
        "addressType": "IPv4",
        "endpoints": endpoints,
        "ports": [{"name": "dns", "port": 53, "protocol": "UDP"}],
    })
}

/// A Ready CoreDNS pod.
pub(crate) fn dns_pod(name: &str, node: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": name, "namespace": "kube-system", "uid": format!("uid-{name}"),
            "labels": {"k8s-app": "kube-dns"},
        },
        "spec": {"nodeName": node},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

/// Deployment `coredns`, rolled out.
pub(crate) fn dns_deployment(replicas: i64) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": "coredns", "namespace": "kube-system", "generation": 3},
        "spec": {
            "replicas": replicas,
            "template": {
                "metadata": {"labels": {"k8s-app": "kube-dns"}},
                "spec": {"containers": [{"name": "coredns", "image": "registry.k8s.io/coredns/coredns:v1.12.0"}]},
            },
        },
        "status": {"observedGeneration": 3, "updatedReplicas": replicas, "readyReplicas": replicas},
    })
}

/// An idle autoscaler for Deployment `coredns`, at its minimum of two replicas.
pub(crate) fn dns_autoscaler() -> Value {
    json!({
        "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "coredns", "namespace": "kube-system"},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "coredns"},
            "minReplicas": 2, "maxReplicas": 5,
        },
        "status": {
            "currentReplicas": 2, "desiredReplicas": 2,
            "conditions": [
                {"type": "AbleToScale", "status": "True", "reason": "ReadyForNewScale"},
                {"type": "ScalingActive", "status": "True", "reason": "ValidMetricFound"},
                {"type": "ScalingLimited", "status": "True", "reason": "TooFewReplicas"},
            ],
        },
    })
}

/// The controller manager's Lease, renewed this many seconds ago.
pub(crate) fn controller_manager_lease(seconds: i64) -> Value {
    json!({
        "metadata": {"name": "kube-controller-manager", "namespace": "kube-system"},
        "spec": {"holderIdentity": "worker1_1f0c", "leaseDurationSeconds": 15, "renewTime": ago(seconds)},
    })
}

/// API servers `worker1`, `worker2` and so on with the given readiness, observed at [`now`].
pub(crate) fn api_servers(states: &[Readiness]) -> Observation<Vec<ApiServer>> {
    let server = |(readiness, number): (&Readiness, usize)| ApiServer {
        name: format!("worker{number}"),
        node: Some(format!("worker{number}")),
        address: format!("10.0.0.{number}:6443"),
        readiness: readiness.clone(),
    };
    Observation::Known { value: states.iter().zip(1..).map(server).collect(), at: now() }
}

/// A matrix with nine reachable paths.
pub(crate) fn healthy_matrix() -> Matrix {
    let paths = NODES.iter().flat_map(|server| NODES.iter().map(move |node| (*server, *node)));
    let results = paths.map(|(server, node)| PathResult {
        server: server.to_owned(),
        node: node.to_owned(),
        diagonal: server == node,
        verdict: PathVerdict::Reachable,
        detail: "404 without Audit-Id; healthz ok".to_owned(),
        milliseconds: 12,
    });
    let names: Vec<String> = NODES.iter().map(|name| (*name).to_owned()).collect();
    Matrix {
        servers: names.clone(),
        nodes: names,
        paths: results.collect(),
        around: None,
        swept_at: now(),
        probe: Probe::NodeProxy,
    }
}

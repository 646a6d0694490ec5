//! Tests paginated lists, namespaces and full observations against in-memory readers and API servers.

mod follow_ups;
mod shared;
mod sweeps;
mod trust;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;

use async_trait::async_trait;
use maint_core::facts::{FailureKind, Item, Lease, Node, longhorn};
use maint_core::matrix::{PathVerdict, Readiness};
use serde_json::{Value, json};

use super::*;
use crate::ports::{AnyPage, NewItems, PageRequest, ReadError};
use crate::testing::{FakeServers, env, healthy, refused};
use maint_core::facts::Listed;

/// A scripted response: objects and the continue token, or an error. `None` never responds.
type ScriptedResponse = Option<Result<(Vec<Value>, Option<&'static str>), ReadError>>;

/// A reader that serves scripted responses, keyed by `resource namespace`, and records each request.
#[derive(Default)]
struct Script {
    responses: Mutex<BTreeMap<String, VecDeque<ScriptedResponse>>>,
    requests: Mutex<Vec<String>>,
    /// The response to API discovery.
    groups: Mutex<Option<BTreeSet<String>>>,
    /// How long a list takes.
    delay: Duration,
}

impl Script {
    fn with(self, key: &str, responses: impl IntoIterator<Item = ScriptedResponse>) -> Self {
        self.responses.lock().expect("not poisoned").insert(key.to_owned(), responses.into_iter().collect());
        self
    }

    fn request_count(&self, part: &str) -> usize {
        self.requests.lock().expect("not poisoned").iter().filter(|request| request.contains(part)).count()
    }
}

#[async_trait]
impl Reader for Arc<Script> {
    async fn api_groups(&self) -> Option<BTreeSet<String>> {
        self.requests.lock().expect("not poisoned").push("discovery".to_owned());
        self.groups.lock().expect("not poisoned").clone()
    }

    async fn read_page(&self, request: &PageRequest<'_>, new: NewItems) -> Result<AnyPage, ReadError> {
        let key = format!("{} {}", request.spec.resource, request.namespace.unwrap_or("-"));
        let token = request.continue_token.unwrap_or("first");
        self.requests.lock().expect("not poisoned").push(format!("{key} {token}"));
        let response = self.responses.lock().expect("not poisoned").get_mut(&key).map(|queue| match queue.len() {
            // The last response repeats.
            1 => queue.front().cloned().expect("one"),
            _ => queue.pop_front().expect("some"),
        });
        if !self.delay.is_zero() {
            Clock::real().sleep(self.delay).await;
        }
        match response {
            None => Ok(AnyPage { items: new(), continue_token: None }),
            Some(None) => std::future::pending().await,
            Some(Some(response)) => response.map(|(objects, token)| {
                let mut items = new();
                for object in &objects {
                    items.push_object(object);
                }
                AnyPage { items, continue_token: token.map(str::to_owned) }
            }),
        }
    }
}

fn page(items: &[Value], token: Option<&'static str>) -> ScriptedResponse {
    Some(Ok((items.to_vec(), token)))
}

fn fail(error: ReadError) -> ScriptedResponse {
    Some(Err(error))
}

fn node(name: &str, server: Option<&str>) -> Value {
    let mut labels = serde_json::Map::new();
    if server.is_some() {
        labels.insert("node-role.kubernetes.io/control-plane".to_owned(), json!("true"));
    }
    json!({
        "metadata": {"name": name, "labels": labels},
        "spec": {},
        "status": {
            "nodeInfo": {"bootID": "b"},
            "addresses": [{"type": "InternalIP", "address": server.unwrap_or("10.0.0.99")}],
        },
    })
}

fn setting(name: &str) -> Value {
    json!({"metadata": {"name": name, "namespace": "longhorn-system"}, "value": "x"})
}

/// An observer, and the script that it reads.
struct Scripted {
    observer: Observer,
    reader: Arc<Script>,
}

impl std::ops::Deref for Scripted {
    type Target = Observer;

    fn deref(&self) -> &Observer {
        &self.observer
    }
}

fn observer(script: Script, servers: FakeServers, clock: Clock) -> Scripted {
    observer_with(script, servers, Arc::default(), clock)
}

fn observer_with(script: Script, servers: FakeServers, settings: Arc<Settings>, clock: Clock) -> Scripted {
    let reader = Arc::new(script);
    Scripted { observer: Observer::new(Arc::clone(&reader), servers, settings, clock), reader }
}

fn wanted(sources: &[SourceId]) -> Wanted {
    Wanted { sources: sources.iter().copied().collect(), target: None, all_paths: false }
}

async fn nodes_of(script: Script) -> (Listed<Node>, Arc<Script>) {
    let (env, _owner) = env();
    let observer = observer(script, FakeServers::default(), env.clock.clone());
    let facts = observer.observe(&wanted(&[SourceId::Nodes])).await;
    (facts.nodes, observer.reader)
}

fn names(listed: &Listed<Node>) -> Vec<&str> {
    listed.valid().map(|node| node.metadata.name.as_str()).collect()
}

fn failed<T: std::fmt::Debug>(observation: &Observation<T>) -> (FailureKind, &str) {
    match observation {
        Observation::Failed { kind, detail, .. } => (*kind, detail),
        other => panic!("not failed: {other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn joins_pages_and_keeps_malformed_objects() {
    let script = Script::default().with(
        "nodes -",
        [page(&[node("a", None), json!({"metadata": {"name": "bad"}})], Some("t1")), page(&[node("c", None)], None)],
    );
    let (nodes, script) = nodes_of(script).await;
    assert_eq!(names(&nodes), ["a", "c"]);
    assert_eq!(nodes.known().map(Vec::len), Some(3), "the malformed one is there");
    assert_eq!((script.request_count("nodes - first"), script.request_count("nodes - t1")), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn restarts_an_expired_list_once() {
    let expired = || fail(ReadError::Expired { detail: "too old".to_owned(), rest: Some("rest".to_owned()) });
    let script = Script::default().with(
        "nodes -",
        [
            page(&[node("a", None)], Some("t1")),
            expired(),
            page(&[node("b", None)], Some("t2")),
            page(&[node("c", None)], None),
        ],
    );
    let (nodes, _) = nodes_of(script).await;
    assert_eq!(names(&nodes), ["b", "c"], "items of the first attempt are dropped");

    let twice = [page(&[], Some("t1")), expired(), page(&[], Some("t2")), expired()];
    let (nodes, script) = nodes_of(Script::default().with("nodes -", twice)).await;
    assert_eq!(failed(&nodes).0, FailureKind::Partial);
    assert_eq!(script.request_count("nodes"), 4, "no third attempt");

    let (nodes, script) = nodes_of(Script::default().with("nodes -", [expired()])).await;
    assert_eq!(failed(&nodes), (FailureKind::Server, "listing nodes: the continue token expired: too old"));
    assert_eq!(script.request_count("nodes"), 1, "no restart without a continue token");
}

#[tokio::test(start_paused = true)]
async fn limits_retries_while_storage_initializes() {
    let starting = || fail(ReadError::Throttled { detail: "starting".to_owned(), retry_after: Duration::from_secs(1) });
    let responses = [starting(), starting(), page(&[node("a", None)], None)];
    assert_eq!(names(&nodes_of(Script::default().with("nodes -", responses)).await.0), ["a"]);

    let (nodes, script) = nodes_of(Script::default().with("nodes -", [starting()])).await;
    assert_eq!((failed(&nodes), script.request_count("nodes")), ((FailureKind::Server, "listing nodes: starting"), 7));
}

#[tokio::test(start_paused = true)]
async fn failures_keep_their_kind() {
    let forbidden = || ReadError::Forbidden("HTTP 403: no".to_owned());
    let rows = [
        ("first page", vec![fail(forbidden())], FailureKind::Forbidden, "listing nodes: HTTP 403: no"),
        (
            "second page",
            vec![page(&[node("a", None)], Some("t1")), fail(forbidden())],
            FailureKind::Partial,
            "listing nodes: forbidden after 1 object: HTTP 403: no",
        ),
        (
            "gone between pages",
            vec![page(&[], Some("t1")), fail(ReadError::Absent)],
            FailureKind::Partial,
            "listing nodes: absent after 0 objects: the API server does not serve this kind",
        ),
        ("no end", vec![page(&[], Some("same"))], FailureKind::Partial, "the list does not end after 2 pages"),
        ("no response", vec![None], FailureKind::Timeout, "listing nodes: no response within 60s"),
        ("transport", vec![fail(ReadError::Transport("reset".into()))], FailureKind::Transport, "reset"),
    ];
    for (row, responses, kind, part) in rows {
        let (nodes, _) = nodes_of(Script::default().with("nodes -", responses)).await;
        let (found, detail) = failed(&nodes);
        assert!(found == kind && detail.contains(part), "{row}: {found}: {detail}");
    }
    let (nodes, _) = nodes_of(Script::default().with("nodes -", [fail(ReadError::Absent)])).await;
    assert!(matches!(nodes, Observation::Absent { .. }), "{nodes:?}");
}

#[tokio::test(start_paused = true)]
async fn reads_only_wanted_sources_and_isolates_failures() {
    let script = Script::default()
        .with(
            "leases kube-node-lease",
            [page(&[json!({"metadata": {"name": "a", "namespace": "kube-node-lease"}})], None)],
        )
        .with("leases kube-system", [fail(ReadError::Timeout("late".to_owned()))])
        .with("volumes longhorn-system", [None])
        .with("settings longhorn-system", [page(&[setting("node-drain-policy")], None)]);
    let (env, _owner) = env();
    let started = env.clock.now();
    let observer = observer(script, FakeServers::default(), env.clock.clone());
    let sources = [SourceId::Leases, SourceId::LonghornVolumes, SourceId::LonghornSettings];
    let facts = observer.observe(&wanted(&sources)).await;
    let (kind, detail) = failed::<Vec<Item<Lease>>>(&facts.leases);
    assert_eq!((kind, detail), (FailureKind::Partial, "listing leases in kube-system: timeout after 1 object: late"));
    assert_eq!(failed::<Vec<Item<longhorn::Volume>>>(&facts.longhorn_volumes).0, FailureKind::Timeout);
    assert_eq!(facts.longhorn_settings.known().map(Vec::len), Some(1));
    assert_eq!(facts.longhorn_settings.at(), Some(started), "the instant before the first request");
    assert!(matches!(facts.nodes, Observation::NotQueried) && matches!(facts.matrix, Observation::NotQueried));
    assert_eq!(observer.reader.request_count("nodes"), 0);
}

#[tokio::test(start_paused = true)]
async fn every_source_of_the_table_is_read() {
    let (env, _owner) = env();
    // Volumes are read only for a pod that has one.
    let pod = json!({"metadata": {"name": "a"}, "spec": {"volumes": [{"persistentVolumeClaim": {}}]}, "status": {}});
    // ReplicationControllers are read only for a surge.
    let released = json!({"metadata": {"name": "b", "namespace": "shop", "labels": {"maint.dev/pod-template-hash": "7d"}},
        "spec": {}, "status": {}});
    // Namespaces are read only for a webhook that selects them by label.
    let webhooks = json!({"metadata": {"name": "policy"}, "webhooks": [{
        "name": "pods.example.com", "failurePolicy": "Fail",
        "clientConfig": {"service": {"namespace": "policy", "name": "guard"}},
        "namespaceSelector": {"matchLabels": {"policy": "on"}},
        "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}],
    }]});
    // Backing images are read only for a volume that has one, and engine images only for one without the default.
    let volume = json!({"metadata": {"name": "v", "namespace": "longhorn-system"},
        "spec": {"numberOfReplicas": 1, "size": "1", "migrationNodeID": "", "backingImage": "base", "image": "older"},
        "status": {"state": "attached", "robustness": "healthy", "restoreRequired": false, "expansionRequired": false}});
    // Upgrades are read only with data engine v2.
    let manager = json!({"metadata": {"name": "m", "namespace": "longhorn-system"},
        "spec": {"nodeID": "n1", "type": "aio", "dataEngine": "v2"}, "status": {"currentState": "running"}});
    // RBAC is read only for a component in a namespace of its own.
    let script = trust::with_kured(Script::default(), "infra")
        .with("volumes longhorn-system", [page(&[volume], None)])
        .with("settings longhorn-system", [page(&[setting("default-engine-image")], None)])
        .with("instancemanagers longhorn-system", [page(&[manager], None)])
        .with("pods -", [page(&[pod, released], None)])
        .with("validatingwebhookconfigurations -", [page(&[webhooks], None)]);
    let observer = observer(script, FakeServers::default(), env.clock.clone());
    let sources: Vec<SourceId> = maint_core::facts::SOURCES.iter().map(|spec| spec.id).collect();
    let _ = observer.observe(&wanted(&sources)).await;
    for spec in maint_core::facts::SOURCES {
        assert!(observer.reader.request_count(&format!("{} ", spec.resource)) >= 1, "{} is not read", spec.id);
    }
}

#[tokio::test(start_paused = true)]
async fn probes_each_api_server_at_its_own_address() {
    let servers = [node("s1", Some("10.0.0.1")), node("s2", Some("10.0.0.2")), node("w1", None)];
    let script = Script::default().with("nodes -", [page(&servers, None)]);
    let fakes = FakeServers::default().with("10.0.0.1:6443", healthy).with("10.0.0.2:6443", |_| refused());
    let (env, _owner) = env();
    let observer = observer(script, fakes.clone(), env.clock.clone());
    let facts = observer.observe(&wanted(&[SourceId::Matrix])).await;

    let found = facts.api_servers.known().expect("known");
    assert_eq!(found.iter().map(|server| server.name.as_str()).collect::<Vec<_>>(), ["s1", "s2"]);
    assert_eq!(found[0].readiness, Readiness::Ready);
    assert!(matches!(&found[1].readiness, Readiness::Unreachable { detail } if detail.contains("refused")));

    let matrix = facts.matrix.known().expect("swept");
    assert_eq!((matrix.servers.len(), matrix.nodes.len(), matrix.paths.len()), (2, 3, 6));
    let verdict = |server, node| matrix.path(server, node).map(|path| path.verdict);
    assert_eq!(verdict("s1", "w1"), Some(PathVerdict::Reachable));
    assert_eq!(verdict("s2", "w1"), Some(PathVerdict::ServerDown));
    assert!(matrix.path("s1", "s1").is_some_and(|path| path.diagonal));
    assert_eq!(fakes.count("10.0.0.2:6443 /api"), 0, "no kubelet is probed through an unreachable server");
    assert_eq!(observer.reader.request_count("nodes"), 1, "a quick sweep leaves the nodes fresh");
}

#[tokio::test(start_paused = true)]
async fn servers_and_matrix_fail_when_nodes_are_unreadable() {
    let script = Script::default().with("nodes -", [fail(ReadError::Forbidden("HTTP 403".to_owned()))]);
    let (env, _owner) = env();
    let observer = observer(script, FakeServers::default(), env.clock.clone());
    let facts = observer.observe(&wanted(&[SourceId::ApiServers, SourceId::Matrix])).await;
    for (kind, detail) in [failed(&facts.api_servers), failed(&facts.matrix)] {
        assert_eq!((kind, detail), (FailureKind::Forbidden, "cannot read nodes: listing nodes: HTTP 403"));
    }
}

fn kured(namespace: &str, name: &str, label: &str) -> Value {
    json!({
        "metadata": {"name": name, "namespace": namespace},
        "spec": {
            "selector": {"matchLabels": {label: "kured"}},
            "template": {"spec": {"containers": [{"image": "ghcr.io/kubereboot/kured:1.23.0"}]}},
        },
        "status": {"desiredNumberScheduled": 1, "numberReady": 1},
    })
}

fn kured_pod(namespace: &str, name: &str) -> Value {
    json!({"metadata": {"name": name, "namespace": namespace}, "spec": {"containers": []}, "status": {}})
}

#[tokio::test(start_paused = true)]
async fn kureds_pods_are_listed_where_its_daemon_sets_are() {
    let agent = json!({
        "metadata": {"name": "agent", "namespace": "other"},
        "spec": {"template": {"spec": {"containers": [{"image": "agent"}]}}},
        "status": {"desiredNumberScheduled": 1, "numberReady": 1},
    });
    let binding = json!({"metadata": {"name": "kured"}, "roleRef": {"name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "kured", "namespace": "pools"}]});
    let daemon_sets = [
        kured("kube-system", "kured", "name"),
        kured("pools", "kured-gpu", "app.kubernetes.io/name"),
        kured("pools", "kured-cpu", "app"),
        agent,
    ];
    let script = Script::default()
        .with("daemonsets -", [page(&daemon_sets, None)])
        .with("clusterrolebindings -", [page(&[binding], None)])
        .with("pods kube-system", [page(&[kured_pod("kube-system", "a")], None)])
        .with("pods pools", [page(&[kured_pod("pools", "b"), json!({"metadata": {"name": "bad"}})], None)]);
    let (env, _owner) = env();
    let observer = observer(script, FakeServers::default(), env.clock.clone());
    let facts = observer.observe(&wanted(&[SourceId::KuredPods])).await;
    let names: Vec<&str> = facts.kured_pods.valid().map(|pod| pod.metadata.name.as_str()).collect();
    assert_eq!(names, ["a", "b"], "a pod that matches two selectors is listed once");
    assert!(facts.kured_pods.known().is_some_and(|all| all.len() > 2), "malformed pods are kept");
    assert_eq!(observer.reader.request_count("pods other"), 0);
    assert_eq!(observer.reader.request_count("pods -"), 0, "never all pods of the cluster");
}

#[tokio::test(start_paused = true)]
async fn kured_pods_are_unknown_without_daemon_sets() {
    let odd = json!({"metadata": {"name": "odd", "namespace": "kube-system"}});
    let rows: [(&str, ScriptedResponse, Option<&str>); 3] = [
        ("no kured", page(&[], None), None),
        (
            "refused",
            fail(ReadError::Forbidden("403".into())),
            Some("cannot read the DaemonSets to find kured's pods: listing daemonsets: 403"),
        ),
        ("malformed DaemonSet", page(&[odd], None), Some("this DaemonSet might be kured's")),
    ];
    for (row, response, wanted_detail) in rows {
        let (env, _owner) = env();
        let script = Script::default().with("daemonsets -", [response]);
        let observer = observer(script, FakeServers::default(), env.clock.clone());
        let facts = observer.observe(&wanted(&[SourceId::KuredPods])).await;
        match wanted_detail {
            None => assert_eq!(facts.kured_pods.known().map(Vec::len), Some(0), "{row}"),
            Some(part) => assert!(failed(&facts.kured_pods).1.contains(part), "{row}: {:?}", facts.kured_pods),
        }
        assert_eq!(observer.reader.request_count("pods"), 0, "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn network_agents_are_listed_where_their_daemon_sets_are() {
    let agent = |namespace: &str, name: &str, labels: Value| {
        json!({
            "metadata": {"name": name, "namespace": namespace},
            "spec": {"selector": {"matchLabels": labels}, "template": {"spec": {"containers": []}}},
            "status": {"desiredNumberScheduled": 1, "numberReady": 1},
        })
    };
    let daemon_sets = [
        agent("kube-system", "cilium", json!({"k8s-app": "cilium"})),
        agent("kube-flannel", "kube-flannel-ds", json!({"app": "flannel", "k8s-app": "flannel"})),
        agent("logging", "shipper", json!({"app": "shipper"})),
    ];
    let rows: [(&str, ScriptedResponse, Result<&[&str], &str>); 3] = [
        ("two plug-ins", page(&daemon_sets, None), Ok(&["a", "b"])),
        ("none", page(&daemon_sets[2..], None), Ok(&[])),
        (
            "refused",
            fail(ReadError::Forbidden("403".into())),
            Err("cannot read the DaemonSets to find the network agents' pods: listing daemonsets: 403"),
        ),
    ];
    for (row, response, wanted_pods) in rows {
        let script = Script::default()
            .with("daemonsets -", [response])
            .with("pods kube-system", [page(&[kured_pod("kube-system", "a")], None)])
            .with("pods kube-flannel", [page(&[kured_pod("kube-flannel", "b")], None)]);
        let (env, _owner) = env();
        let observer = observer(script, FakeServers::default(), env.clock.clone());
        let facts = observer.observe(&wanted(&[SourceId::NetworkAgentPods])).await;
        match wanted_pods {
            Ok(names) => {
                let mut found: Vec<&str> =
                    facts.network_agent_pods.valid().map(|pod| pod.metadata.name.as_str()).collect();
                found.sort_unstable();
                assert_eq!(found, names, "{row}");
            }
            Err(part) => {
                let (kind, detail) = failed(&facts.network_agent_pods);
                assert!(kind == FailureKind::Forbidden && detail.contains(part), "{row}: {detail}");
            }
        }
        assert_eq!(observer.reader.request_count("pods logging") + observer.reader.request_count("pods -"), 0, "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn lists_deployments_with_the_replica_sets_only_for_an_empty_one_after_a_rollback() {
    let rollback = json!({"deployment.kubernetes.io/revision-history": "1"});
    for (annotations, replicas, lists) in [(&rollback, 0, 1), (&rollback, 1, 0), (&json!({}), 0, 0)] {
        let owner = json!({"kind": "Deployment", "name": "web", "controller": true});
        let set = json!({"spec": {"replicas": replicas}, "status": {},
            "metadata": {"name": "web-1", "namespace": "shop", "annotations": annotations, "ownerReferences": [owner]}});
        let (env, _owner) = env();
        let script = Script::default().with("replicasets -", [page(&[set], None)]);
        let observer = observer(script, FakeServers::default(), env.clock.clone());

        let _ = observer.observe(&wanted(&[SourceId::ReplicaSets])).await;
        assert_eq!(observer.reader.request_count("deployments "), lists, "{annotations} {replicas}");
    }
}

#[tokio::test(start_paused = true)]
async fn lists_cnpg_pods_only_if_a_cluster_exists() {
    let cluster = json!({"metadata": {"name": "pg", "namespace": "db"}, "spec": {"instances": 1}, "status": {}});
    let rows: [(&str, ScriptedResponse, usize); 4] = [
        ("a cluster", page(&[cluster], None), 1),
        ("malformed cluster", page(&[json!({"metadata": {"name": "odd"}})], None), 1),
        ("no cluster", page(&[], None), 0),
        ("not installed", fail(ReadError::Absent), 0),
    ];
    for (row, response, lists) in rows {
        let (env, _owner) = env();
        let observer =
            observer(Script::default().with("clusters -", [response]), FakeServers::default(), env.clock.clone());
        let _ = observer.observe(&wanted(&[SourceId::CnpgPods])).await;
        assert_eq!(observer.reader.request_count("pods "), lists, "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_custom_gate_sends_one_request_at_its_moments() {
    let text = "[[custom]]\nid = 'custom-a'\n[custom.cel]\napi_version = 'a.example/v1'\nkind = 'Thing'\n\
                resource = 'things'\nexpression = 'object.value == \"x\"'";
    let settings = Arc::new(Settings::parse(text, "f").expect("settings"));
    let rows = [
        (page(&[setting("a")], None), "Known { value: [],"),
        (page(&[setting("a"), json!(7)], None), "ObservationMalformed"),
        (page(&[setting("a")], Some("more")), "kind: Partial"),
        (fail(ReadError::Absent), "Absent {"),
        (fail(ReadError::Forbidden("HTTP 403".to_owned())), "kind: Forbidden"),
        (None, "kind: Timeout"),
    ];
    for (response, expected) in rows {
        let (env, _owner) = env();
        let script = Script::default().with("things -", [response]);
        let observer = observer_with(script, FakeServers::default(), Arc::clone(&settings), env.clock.clone());
        assert!(observer.observe(&wanted(&[SourceId::CustomAtSettle])).await.custom.is_empty());
        let responses = format!("{:?}", observer.observe(&wanted(&[SourceId::CustomAtStart])).await.custom);
        assert!(responses.contains(expected), "{expected}: {responses}");
        assert_eq!(observer.reader.request_count(""), 1, "{expected}");
    }
}

//! kured's queries against an API server: fresh reads, two replicas that create one Maintenance, and a slow or
//! unavailable API.

use std::net::IpAddr;

use async_trait::async_trait;
use maint_core::config::Mode;
use maint_engine::execute::KubeCalls;
use maint_engine::observe::KubeReader;
use maint_engine::request::Requests;
use maint_engine::runtime::{Env, TaskOwner};
use maint_engine::serve::{ApiQueryPort, BUDGET, Fetch, QueryHandler};
use serde_json::json;

use super::super::transport::{TransportCalls, TransportReader};
use super::*;
use crate::cluster::fixture;
use crate::typed::{ApiEndpoints, TypedCalls, TypedReader};

/// kured's address on the node.
const KURED: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::new(10, 42, 0, 1)));
const OTHER_CLIENT: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::new(10, 42, 7, 7)));
/// Both transports must give the same responses.
const TRANSPORTS: [Transport; 2] = [Transport::Api, Transport::Typed];
/// Longer than the cache lifetime.
const CACHE_EXPIRY: Duration = Duration::from_secs(3);

/// Refuses every connection.
struct Unreachable;

#[async_trait]
impl Fetch for Unreachable {
    async fn get(&self, _: &str) -> Result<(u16, Vec<u8>), String> {
        Err("connection refused".to_owned())
    }
}

/// A replica that serves kured's queries.
struct Process {
    questions: Arc<QueryHandler>,
    env: Env,
    _owner: TaskOwner,
}

impl Process {
    fn new(transport: Transport, cluster: &Arc<Cluster>, server: usize, name: &'static str) -> Self {
        let (env, owner) = Env::simulated(cluster.clock().now(), 1);
        let clock = env.clock.clone();
        let (reader, calls) = match transport {
            Transport::Api => {
                let client = cluster.client(server, name);
                let calls = KubeCalls::new(client.clone(), clock.clone());
                (TransportReader::Api(KubeReader::new(client, clock.clone())), TransportCalls::Api(calls))
            }
            Transport::Typed => {
                let endpoints = ApiEndpoints::new(Arc::clone(cluster), name, vec![server], clock.clone());
                let reader = TypedReader::new(endpoints.clone(), Arc::default());
                (TransportReader::Typed(reader), TransportCalls::Typed(TypedCalls::new(endpoints)))
            }
        };
        let requests = Requests::with_calls(calls, clock.clone(), "maint".to_owned());
        let port = ApiQueryPort::new(reader, requests, clock, Arc::default());
        let settings = Settings { mode: Mode::Auto, ..Settings::default() };
        let questions = QueryHandler::new(port, Unreachable, Arc::new(settings), env.clone());
        Self { questions, env, _owner: owner }
    }

    async fn query(&self, node: &str, from: Option<IpAddr>) -> String {
        let reply = self.questions.respond(node, from).await;
        let body: Value = serde_json::from_str(&reply.body).expect("JSON");
        match (reply.status, body.pointer("/data/result").and_then(Value::as_array).map(Vec::len)) {
            (200, Some(0)) => "go".to_owned(),
            (200, Some(_)) => object::text(&body, "/data/result/0/metric/alertname").to_owned(),
            _ => object::text(&body, "/error").to_owned(),
        }
    }

    /// Waits until all writes have finished.
    async fn settle(&self) {
        while self.env.tasks.count() > 0 {
            sleep(Duration::from_millis(5)).await;
        }
    }
}

/// Three nodes and kured, which has pods on `n1` and `n2`.
pub(super) fn cluster() -> Arc<Cluster> {
    let clock = Clock::starting_at(start_time());
    let cluster = Cluster::new(1, clock, 3);
    let now = clock.now();
    let mut inner = cluster.lock();
    fixture::three_servers(&mut inner, 1, now);
    let daemon_set = json!({"apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {"name": "kured", "namespace": "kube-system"},
        "spec": {"selector": {"matchLabels": {"name": "kured"}}, "template": {"metadata": {"labels": {"name": "kured"}},
            "spec": {"containers": [{"name": "kured", "image": "kured:1.23.0"}]}}},
        "status": {"desiredNumberScheduled": 3, "numberReady": 3, "currentNumberScheduled": 3, "numberMisscheduled": 0}});
    inner.store.seed(daemon_set, now);
    // The other DaemonSet of the fixture has no status, as no controller runs here.
    inner.store.edit(&ObjectKey::new("apps", "daemonsets", "kube-system", "agent"), |agent| {
        agent["status"] = json!({"desiredNumberScheduled": 3, "numberReady": 3});
    });
    for node in ["n1", "n2"] {
        let pod = json!({"apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": format!("kured-{node}"), "namespace": "kube-system", "ownerReferences": [
                {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "kured", "uid": "u", "controller": true}]},
            "spec": {"nodeName": node, "containers": [{"name": "kured", "image": "kured:1.23.0"}]},
            "status": {"phase": "Running", "podIP": "10.42.0.1", "conditions": [{"type": "Ready", "status": "True"}]}});
        inner.store.seed(pod, now);
    }
    drop(inner);
    cluster
}

fn maintenance_key(name: &str) -> ObjectKey {
    ObjectKey::new("maint.dev", "maintenances", "", name)
}

/// Issues a grant to `n1`, as the leader does.
fn grant(cluster: &Cluster) {
    let now = cluster.clock().now();
    let mut inner = cluster.lock();
    let boot =
        object::text(inner.store.object(&ObjectKey::node("n1")).expect("a node"), "/status/nodeInfo/bootID").to_owned();
    let node_uid = object::uid(inner.store.object(&ObjectKey::node("n1")).expect("a node")).to_owned();
    let until = (now + jiff::SignedDuration::from_secs(30)).to_string();
    inner.store.seed(
        json!({"apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": "n1-run"},
            "spec": {"nodeName": "n1", "scope": "reboot", "action": "kured", "trigger": "unattended"},
            "status": {"phase": "Acting", "node": {"uid": node_uid, "bootIdBefore": boot}, "kured": {"askEpoch": 1},
                "intent": {"bootId": boot, "at": now.to_string(), "validUntil": until}}}),
        now,
    );
    let uid = object::uid(inner.store.object(&maintenance_key("n1-run")).expect("a record")).to_owned();
    inner.store.edit(&ObjectKey::node("n1"), |node| {
        node["spec"]["unschedulable"] = json!(true);
        let owner = json!({"maintenance": uid, "term": 1}).to_string();
        node["metadata"]["annotations"] = json!({"maint.dev/owner": owner});
    });
}

fn maintenances(cluster: &Cluster) -> Vec<Value> {
    let all = cluster.lock().store.snapshot();
    let maintenances = all.iter().filter(|(key, _)| key.resource.resource == "maintenances");
    maintenances.map(|(_, maintenance)| Value::clone(maintenance)).collect()
}

/// Requests of a client: (reads, writes).
fn requests(cluster: &Cluster, client: &str) -> (usize, usize) {
    let inner = cluster.lock();
    let of = || inner.trace.steps().iter().filter(|step| step.client == client);
    let reads = of().filter(|step| matches!(step.verb, "get" | "list" | "watch")).count();
    (reads, of().count() - reads)
}

fn run(test: impl Future<Output = ()>) {
    sample::block_on(test);
}

/// Runs the test with each transport in its own cluster.
fn with_each_transport<T: Future<Output = ()>>(test: impl Fn(Transport) -> T) {
    for transport in TRANSPORTS {
        run(test(transport));
    }
}

#[test]
fn read_is_repeated_while_the_api_server_fills_its_cache() {
    with_each_transport(|transport| async move {
        let cluster = cluster();
        grant(&cluster);
        cluster.lock().initializing.insert((0, crate::apiserver::Resource::new("maint.dev", "maintenances")));
        let process = Process::new(transport, &cluster, 0, "one");
        let fill = async {
            sleep(Duration::from_millis(300)).await;
            cluster.lock().initializing.clear();
        };
        assert_eq!(tokio::join!(process.query("n1", KURED), fill).0, "go");
    });
}

#[test]
fn concurrent_queries_to_two_replicas_create_one_maintenance() {
    with_each_transport(|transport| async move {
        let cluster = cluster();
        let (one, two) = (Process::new(transport, &cluster, 0, "one"), Process::new(transport, &cluster, 1, "two"));
        let (first, second) = tokio::join!(one.query("n1", KURED), two.query("n1", KURED));
        assert_eq!(first, "maint: reboot request for n1 received; no run is planned yet");
        assert_eq!(second, first);
        tokio::join!(one.settle(), two.settle());
        let created = maintenances(&cluster);
        assert_eq!(created.len(), 1, "{created:#?}");
        let node = cluster.lock().store.object(&ObjectKey::node("n1")).cloned().expect("a node");
        assert_eq!(created[0]["spec"]["bootID"], node["status"]["nodeInfo"]["bootID"]);
        assert_eq!(
            (&created[0]["spec"]["requestedBy"], &created[0]["spec"]["action"]),
            (&json!("kured"), &json!("kured"))
        );
        // The request carries the query that created it. The next query finds the request.
        sleep(CACHE_EXPIRY).await;
        assert_eq!(two.query("n1", KURED).await, "maint: n1 is queued");
        two.settle().await;
        let last_query: Value =
            serde_json::from_str(object::text(&maintenances(&cluster)[0], "/metadata/annotations/maint.dev~1asked"))
                .expect("JSON");
        assert_eq!((&last_query["source"], &last_query["epoch"]), (&json!("kured"), &json!(0)));
        assert_eq!(last_query["answer"], first);
    });
}

#[test]
fn a_long_history_delays_no_response_and_prevents_no_request() {
    run(async {
        let cluster = cluster();
        let now = cluster.clock().now();
        history::long_history(&mut cluster.lock(), now);
        let process = Process::new(Transport::Api, &cluster, 0, "one");
        let mut created = Vec::new();
        // The first request is cancelled, and holds back the second for ten minutes.
        for minutes in [0, 1, 10] {
            sleep(Duration::from_secs(60 * minutes)).await;
            assert!(process.query("n1", KURED).await.contains("no run is planned"));
            process.settle().await;
            let new = maintenances(&cluster).into_iter().filter(|run| run["spec"]["requestedBy"] == "kured");
            let names: Vec<String> = new.map(|run| object::name(&run).to_owned()).collect();
            for name in &names {
                cluster.lock().store.edit(&maintenance_key(name), |run| run["status"] = json!({"phase": "Cancelled"}));
            }
            created.push(names.len());
        }
        assert_eq!(created, [1, 1, 2]);
        grant(&cluster);
        sleep(CACHE_EXPIRY).await;
        assert_eq!(process.query("n1", KURED).await, "go");
    });
}

#[test]
fn untrusted_query_changes_nothing() {
    with_each_transport(|transport| async move {
        let cluster = cluster();
        let process = Process::new(transport, &cluster, 0, "one");
        for _ in 0..3 {
            process.query("n1", OTHER_CLIENT).await;
            process.settle().await;
            // kured does not run on n3, and n9 does not exist.
            process.query("n3", KURED).await;
            process.query("n9", KURED).await;
            process.settle().await;
            sleep(CACHE_EXPIRY).await;
        }
        assert_eq!(maintenances(&cluster), Vec::<Value>::new());
        assert_eq!(requests(&cluster, "one").1, 0, "nothing was written at all");
    });
}

#[test]
fn grant_reflects_the_current_cluster_state() {
    with_each_transport(|transport| async move {
        let cluster = cluster();
        grant(&cluster);
        let lock = ObjectKey::new("apps", "daemonsets", "kube-system", "kured");
        let set = |text: &str| {
            cluster.lock().store.edit(&lock, |kured| {
                kured["metadata"]["annotations"] = json!({"weave.works/kured-node-lock": text});
            });
        };
        let (one, two) = (Process::new(transport, &cluster, 0, "one"), Process::new(transport, &cluster, 1, "two"));
        assert_eq!(one.query("n1", KURED).await, "go");
        assert_eq!(two.query("n1", OTHER_CLIENT).await, "go", "for any client");
        // Once kured holds its lock, every replica denies. An invalid lock also causes a denial.
        set(r#"{"nodeID":"n1","metadata":{"unschedulable":true},"created":"2026-11-30T02:00:00Z","TTL":0}"#);
        sleep(CACHE_EXPIRY).await;
        for process in [&one, &two] {
            assert_eq!(
                process.query("n1", KURED).await,
                "maint: n1 already holds kured's lock and is committed to its reboot"
            );
        }
        set("garbage");
        sleep(CACHE_EXPIRY).await;
        let response = one.query("n1", KURED).await;
        assert!(response.starts_with("maint: DaemonSet kube-system/kured lock is not valid JSON"), "{response}");
        set(r#"{"nodeID":"n2","metadata":{},"created":"2026-11-30T02:00:00Z","TTL":0}"#);
        sleep(CACHE_EXPIRY).await;
        assert_eq!(one.query("n1", KURED).await, "go", "kured itself waits for n2");
        // The leader is gone, so the grant is not renewed.
        sleep(Duration::from_secs(30)).await;
        for process in [&one, &two] {
            let response = process.query("n1", KURED).await;
            assert!(response.starts_with("maint: n1: its grant expired at "), "{response}");
        }
    });
}

#[test]
fn unavailable_api_causes_a_denial_within_the_time_budget() {
    with_each_transport(|transport| async move {
        for (row, fault) in [
            ("refused", Err(Cut::Refuse)),
            ("hangs", Err(Cut::Hang)),
            ("slow", Ok(Fault::Delay(Duration::from_secs(2)))),
            ("overloaded", Ok(Fault::Refuse(503))),
        ] {
            let cluster = cluster();
            grant(&cluster);
            let process = Process::new(transport, &cluster, 0, "one");
            assert_eq!(process.query("n1", KURED).await, "go", "{row}");
            process.settle().await;
            match fault {
                Err(cut) => cluster.cut(0, cut),
                Ok(Fault::Refuse(_)) => {
                    let chances = Chances::from_weights([(FaultKind::Unavailable, 1000)]);
                    cluster.lock().faults = Faults::seeded(1, chances, &["one"]);
                }
                Ok(_) => {
                    let chances = Chances::from_weights([(FaultKind::Delay, 1000)]);
                    cluster.lock().faults = Faults::seeded(1, chances, &["one"]);
                }
            }
            for _ in 0..3 {
                sleep(CACHE_EXPIRY).await;
                let started = cluster.clock().now();
                let response = process.query("n1", KURED).await;
                let took = cluster.clock().now().duration_since(started);
                assert!(response.starts_with("maint: "), "{row}: {response}");
                assert!(took <= BUDGET.try_into().expect("short"), "{row}: {took}");
            }
        }
    });
}

#[test]
fn five_hundred_concurrent_queries_make_few_requests() {
    run(async {
        let cluster = cluster();
        grant(&cluster);
        let process = Arc::new(Process::new(Transport::Api, &cluster, 0, "one"));
        process.query("n1", KURED).await;
        process.settle().await;
        sleep(CACHE_EXPIRY).await;
        let before = requests(&cluster, "one");
        let mut set = tokio::task::JoinSet::new();
        for number in 0..500 {
            let process = Arc::clone(&process);
            let node = ["n1", "n2", "n3", "n9"][number % 4];
            set.spawn(async move { process.query(node, OTHER_CLIENT).await });
        }
        let responses = set.join_all().await;
        process.settle().await;
        let after = requests(&cluster, "one");
        assert_eq!(responses.iter().filter(|response| *response == "go").count(), 1);
        let (reads, writes) = (after.0 - before.0, after.1 - before.1);
        // Each refresh makes four list requests. There is one refresh for n1 and at most twenty for new names.
        assert!(reads <= 4 * 21 + 3 && writes == 0, "{reads} reads, {writes} writes");
        println!("figure kured.reads_for_500_questions {reads} requests");
    });
}

#[test]
fn many_look_alikes_do_not_change_a_response() {
    run(async {
        let cluster = cluster();
        grant(&cluster);
        let now = cluster.clock().now();
        for index in 0..600 {
            let look_alike = json!({"apiVersion": "apps/v1", "kind": "DaemonSet",
            "metadata": {"name": format!("kured-{index}"), "namespace": "a-team"},
            "spec": {"template": {"spec": {"containers": [{"image": "kured:1.23.0", "args": ["--period=x"]}]}}},
            "status": {"desiredNumberScheduled": 0, "numberReady": 0}});
            cluster.lock().store.seed(look_alike, now);
        }
        let process = Process::new(Transport::Api, &cluster, 0, "maint-0");
        assert_eq!(process.query("n1", KURED).await, "go");
        process.settle().await;
        sleep(CACHE_EXPIRY).await;
        // The second response lists only kured's namespace, and still sees the lock.
        cluster.lock().store.edit(&ObjectKey::new("apps", "daemonsets", "kube-system", "kured"), |kured| {
            kured["metadata"]["annotations"] = json!({"weave.works/kured-node-lock": r#"{"nodeID":"n1"}"#});
        });
        let response = process.query("n1", KURED).await;
        assert!(response.contains("n1 already holds kured's lock"), "{response}");
    });
}

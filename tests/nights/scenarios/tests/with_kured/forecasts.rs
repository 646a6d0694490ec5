//! The forecast of the evening against the night that follows it.
//!
//! `MAINT_SIM_FORECAST_FIRST` and `MAINT_SIM_FORECAST_NIGHTS` select other seeds.

mod rolls;

use std::cell::OnceCell;

use maint_core::api::names::{ANNOTATION_HOLD, ANNOTATION_KURED_IN_PROGRESS, ANNOTATION_REBOOT_REQUESTED};
use maint_core::api::v1alpha1::Maintenance;
use maint_core::config::Mode;
use maint_core::preview::{self, Forecast};
use maint_engine::ports::Wanted;
use serde_json::json;

use super::*;
use crate::cluster::{K3S_LABEL, fixture};
use crate::scenarios::defaults::add_workers;
use crate::scenarios::kured::scenario::seed;
use crate::scenarios::kured::{KuredSimulation, NODES};
use crate::scenarios::transport;

/// The first letter is the zone.
const WORKERS: [&str; 3] = ["a1", "a2", "b1"];
/// Minutes after 02:00, when every simulation starts. By `LATE`, all other runs have ended.
const EVENING: i64 = 3;
const BEFORE: i64 = 4;
const OPENS: i64 = 5;
const LATE: i64 = 21;
const CLOSES: i64 = 26;
const AFTER: i64 = 40;

fn minute(minutes: i64) -> Timestamp {
    start_time() + jiff::SignedDuration::from_mins(minutes)
}

fn set_window(settings: &mut Settings, opens: i64, closes: i64) {
    let text = format!(
        "expected_duration_seconds = 120\n\
         windows = [{{ name = 'night', days = ['mon'], start = '02:{opens:02}', end = '02:{closes:02}', zone = 'UTC' }}]"
    );
    settings.windows = Settings::parse(&text, "scenario").expect("valid").windows;
}

async fn until(sim: &Simulation, minutes: i64) {
    sleep(minute(minutes).duration_since(sim.cluster.clock().now()).try_into().unwrap_or_default()).await;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Request {
    None,
    /// kured's annotation, without its sentinel.
    Stale,
    Kured,
    Annotation,
    /// `maint reboot --tonight`
    Queued,
}

/// What delays a node, and until which minute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Delay {
    None,
    Hold(Option<i64>),
    Backoff(i64),
    /// A pod without a controller.
    BarePod,
    LastReplica,
}

/// A generated cluster.
#[derive(Debug)]
struct Site {
    nodes: Vec<(&'static str, Request, Delay)>,
    /// The keys of the workers' pool, if they have one.
    pool: Option<String>,
    nodes_per_window: u32,
    concurrency: usize,
    replica_nodes: Option<[&'static str; 2]>,
    /// The number of Deployments with one replica. With any, steering orders the nodes by them.
    single_replicas: usize,
    /// A Plan has installed a new k3s on all nodes but `a2`.
    has_new_k3s: bool,
}

impl Site {
    /// The forecast estimates how long a run takes. So that the order does not depend on that, at most one delay ends
    /// in the window, after all other runs. At most one backoff ends, because kured's ticks order the new requests.
    fn random(random: &mut Random) -> Self {
        let (mut is_late, mut has_backoff) = (false, false);
        let workers = &WORKERS[..random.one_of([0, 2, 3, 3])];
        let nodes = NODES.iter().chain(workers).map(|name| {
            let request = random.one_of([
                Request::None,
                Request::Stale,
                Request::Kured,
                Request::Kured,
                Request::Kured,
                Request::Annotation,
                Request::Queued,
            ]);
            let ends = random.one_of([BEFORE, if is_late { BEFORE } else { LATE }, AFTER]);
            let delay = match random.below(12) {
                0 => Delay::Hold(None),
                1 | 2 => Delay::Hold(Some(ends)),
                3 | 4 if matches!(request, Request::Kured | Request::Annotation) && (ends == AFTER || !has_backoff) => {
                    Delay::Backoff(ends)
                }
                5 => Delay::BarePod,
                6 if NODES.contains(name) => Delay::LastReplica,
                _ => Delay::None,
            };
            is_late |= matches!(delay, Delay::Hold(Some(LATE)) | Delay::Backoff(LATE));
            has_backoff |= matches!(delay, Delay::Backoff(BEFORE | LATE));
            (*name, request, delay)
        });
        let nodes: Vec<_> = nodes.collect();
        // The agents would follow a late server at the very end of the window.
        let is_server_late =
            nodes[..NODES.len()].iter().any(|node| matches!(node.2, Delay::Hold(Some(LATE)) | Delay::Backoff(LATE)));
        let concurrency = random.one_of([1, 1, 2]);
        let pool = format!(
            "max_unavailable = {concurrency}\nsoak_seconds = {}\ncanary = {}\nmax_nodes_per_window = {}",
            random.one_of([0, 20]),
            random.chance(500),
            random.one_of([1, 2, 9])
        );
        Self {
            nodes,
            pool: (!workers.is_empty() && random.chance(600)).then_some(pool),
            nodes_per_window: random.one_of([1, 2, 9, 9]),
            concurrency,
            replica_nodes: random.one_of([None, Some(["n1", "n2"]), Some(["n3", "n1"])]),
            single_replicas: random.one_of([0, 0, 1, 2]),
            has_new_k3s: !workers.is_empty() && !is_server_late && random.chance(400),
        }
    }

    fn with(&self, request: Request) -> Vec<&'static str> {
        self.nodes.iter().filter(|node| node.1 == request).map(|node| node.0).collect()
    }

    fn configure(&self, settings: &mut Settings) {
        set_window(settings, OPENS, CLOSES);
        (settings.expected_duration_seconds, settings.max_nodes_per_window) = (120, self.nodes_per_window);
        settings.action.pod = defaults::settings(&scenario::SUCCESS).action.pod;
        settings.drain.steer = self.single_replicas > 0;
        settings.requests.labels = vec![K3S_LABEL.to_owned()];
        if let Some(keys) = &self.pool {
            let text = format!("[[pools]]\nname = 'workers'\nselector = 'topology.kubernetes.io/zone'\n{keys}");
            settings.pools = Settings::parse(&text, "scenario").expect("valid").pools;
        }
    }

    fn prepare(&self, inner: &mut Inner, now: Timestamp) {
        add_workers(inner, &WORKERS[..self.nodes.len() - NODES.len()], now);
        for name in (0..self.single_replicas).map(|number| format!("single{number}")) {
            let deployment = fixture::application("default", &name, &json!({"app": name}), 1).swap_remove(0);
            seed(inner, vec![deployment], now);
        }
        for (name, request, delay) in &self.nodes {
            if self.has_new_k3s {
                inner.store.edit(&ObjectKey::node(name), install_k3s);
            }
            let mut annotate = |key: &str, value: &str| {
                inner.store.edit(&ObjectKey::node(name), |node| object::annotate(node, key, value));
            };
            match request {
                Request::Stale => annotate(ANNOTATION_KURED_IN_PROGRESS, "2026-10-01T02:00:00Z"),
                Request::Annotation => annotate(ANNOTATION_REBOOT_REQUESTED, "a new kernel"),
                Request::None | Request::Kured | Request::Queued => {}
            }
            let objects = match *delay {
                Delay::None => Vec::new(),
                Delay::Hold(ends) => {
                    annotate(
                        ANNOTATION_HOLD,
                        &json!({"by": "anna", "reason": "mine", "until": ends.map(minute)}).to_string(),
                    );
                    Vec::new()
                }
                Delay::Backoff(ends) => cancelled_requests(inner, name, ends),
                Delay::BarePod => vec![json!({"apiVersion": "v1", "kind": "Pod", "status": {"phase": "Pending"},
                    "metadata": {"name": format!("bare-{name}"), "namespace": "default"},
                    "spec": {"nodeName": name, "containers": [{"name": "main", "image": "i"}]}})],
                Delay::LastReplica => fixture::volume(&format!("only-{name}"), &[name], now),
            };
            seed(inner, objects, now);
        }
    }

    /// Runs the cluster. `watch` starts with the replicas, and the simulation ends after it and the window's report.
    fn run(&self, seed: u64, configure: fn(&mut Settings), watch: impl AsyncFnOnce(&Simulation)) -> KuredResult {
        let (plan, sentinels) = (Plan { seed, ..Plan::default() }, self.with(Request::Kured));
        let (mut flags, _, mut settings) = kured::installation();
        (flags.concurrency, flags.period) = (self.concurrency, Duration::from_secs(30));
        self.configure(&mut settings);
        configure(&mut settings);
        let setup = kured::setup(&plan, flags, &sentinels, |inner, now| self.prepare(inner, now));
        let setup = Setup { settings, replica_nodes: self.replica_nodes, ..setup };
        sample::block_on(async {
            let sim = KuredSimulation::new(Transport::Typed, setup, &plan);
            let script = async {
                for node in self.with(Request::Queued) {
                    let request = json!({"metadata": {"name": node}, "spec": {"nodeName": node, "scope": "reboot",
                        "action": "pod", "trigger": "unattended", "cause": "user", "requestedBy": "anna",
                        "bootID": boot_id(&sim.base.cluster.lock(), node)}});
                    let request: Maintenance = serde_json::from_value(request).expect("a Maintenance");
                    Person::new(&sim.base, "anna").create(&request).await;
                }
                watch(&sim.base).await;
                while !sim.is_at_rest() {
                    sleep(Duration::from_secs(5)).await;
                }
            };
            Box::pin(sim.base.run(script, |history| sim.end(history))).await
        })
    }
}

fn install_k3s(node: &mut Value) {
    node["status"]["nodeInfo"]["kubeletVersion"] = json!("v1.34.4+k3s1");
    if object::name(node) != "a2" {
        node["metadata"]["labels"][K3S_LABEL] = json!("v1.34.5-k3s1");
    }
}

fn boot_id(inner: &Inner, node: &str) -> String {
    object::text(inner.store.object(&ObjectKey::node(node)).expect("a node"), "/status/nodeInfo/bootID").to_owned()
}

/// Earlier requests whose backoff, of ten minutes each, ends at this minute.
fn cancelled_requests(inner: &Inner, node: &str, ends: i64) -> Vec<Value> {
    let attempts = ends / 10 + 1;
    let at = object::seconds(minute(ends - 10 * attempts));
    let request = |attempt| {
        json!({"apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
            "metadata": {"name": format!("{node}-earlier-{attempt}"), "creationTimestamp": at},
            "spec": {"nodeName": node, "scope": "reboot", "action": "kured", "trigger": "unattended",
                "requestedBy": "kured", "bootID": boot_id(inner, node)},
            "status": {"phase": "Cancelled", "outcome": "Cancelled", "stepStartedAt": at}})
    };
    (0..attempts).map(request).collect()
}

/// Reads the cluster as `maint status` does.
async fn forecast(sim: &Simulation) -> Forecast {
    let clock = maint_engine::runtime::Clock::simulated(sim.cluster.clock().now());
    let observer = transport::typed(sim, "anna", vec![0, 1, 2], &clock).ports.observe;
    let wanted = Wanted { sources: preview::sources(&sim.settings), target: None, all_paths: true };
    let mut facts = Box::pin(observer.observe(&wanted)).await;
    let lease = sim.object(&ObjectKey::new("coordination.k8s.io", "leases", "maint", "maint")).expect("the Lease");
    let holder = object::text(&lease, "/spec/holderIdentity");
    let pod = facts.own_pods.valid().find(|pod| holder.starts_with(&pod.metadata.name));
    let leader = pod.and_then(|pod| pod.node_name.clone());
    preview::forecast(&mut facts, &sim.settings, leader.as_deref(), clock.now())
}

/// How the night differs from the forecast, if it does. Runs that are expected at the same time may start in any order.
fn difference(seed: u64) -> Option<String> {
    follow_forecast(&Site::random(&mut Random::new(seed)), seed).err()
}

/// The nodes in the order of their runs, or how the night differs from the forecast.
fn follow_forecast(site: &Site, seed: u64) -> Result<Vec<String>, String> {
    let evening = OnceCell::new();
    let result = site.run(
        seed,
        |_| {},
        async |sim| {
            until(sim, EVENING).await;
            evening.set(forecast(sim).await).expect("one forecast");
            until(sim, CLOSES).await;
        },
    );
    let forecast = evening.get().expect("a forecast");
    let start = |node: &str| forecast.node(node).and_then(|node| node.starts_at);
    let mut expected: Vec<&str> = site.nodes.iter().map(|node| node.0).filter(|node| start(node).is_some()).collect();
    let order = result.end.order();
    let mut started = order.clone();
    expected.sort_unstable();
    started.sort_unstable();
    let boots = |node: &str| result.end.boots.get(node).copied().unwrap_or(0);
    let booted = |node: &str| {
        result.end.maintenances.iter().any(|run| run.spec.node_name == node && run.phase().as_str() == "Succeeded")
    };
    let is_same = started == expected
        && order.is_sorted_by_key(|node| start(node))
        && expected.iter().all(|node| booted(node))
        && NODES.iter().all(|node| boots(node) == usize::from(expected.contains(node)));
    println!("seed {seed}: {order:?}; {}", forecast.headline);
    let nodes: Vec<String> = forecast.nodes.iter().map(|node| format!("{}: {}", node.node, node.message)).collect();
    if is_same && result.finished && result.violations.is_empty() {
        return Ok(order.into_iter().map(str::to_owned).collect());
    }
    Err(format!("seed {seed}: {site:?}\n{nodes:#?}\nstarted {order:?}\n{:#?}\n{}", result.violations, result.details()))
}

#[test]
#[ignore = "long"]
fn an_agent_gets_a_new_k3s_after_the_servers_in_the_same_night() {
    for pool in [None, Some("max_unavailable = 1\nsoak_seconds = 0".to_owned())] {
        let requests = [("n1", Request::None), ("n2", Request::None), ("n3", Request::Kured), ("a1", Request::Kured)];
        let nodes = requests.into_iter().chain([("a2", Request::Kured)]).map(|(name, by)| (name, by, Delay::None));
        let base = last_replica_on_n2(Request::None);
        let site = Site { nodes: nodes.collect(), pool, nodes_per_window: 9, has_new_k3s: true, ..base };
        let order = follow_forecast(&site, 1).unwrap_or_else(|difference| panic!("{difference}"));
        assert!(order.len() == 5 && order[0] == "a2" && order[4] == "a1", "{order:?}");
    }
}

#[test]
#[ignore = "long"]
fn the_night_follows_the_forecast() {
    let first = env_number("MAINT_SIM_FORECAST_FIRST", 1);
    let seeds = first..first + env_number("MAINT_SIM_FORECAST_NIGHTS", sample::pick(1, 3, 100));
    let differences: Vec<String> = sample::map_in_parallel(seeds, difference).into_iter().flatten().collect();
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

fn last_replica_on_n2(others: Request) -> Site {
    let nodes =
        vec![("n1", others, Delay::None), ("n2", Request::Kured, Delay::LastReplica), ("n3", others, Delay::None)];
    Site {
        nodes,
        pool: None,
        nodes_per_window: 3,
        concurrency: 1,
        replica_nodes: None,
        single_replicas: 0,
        has_new_k3s: false,
    }
}

/// The texts of the notifications of one kind, by their ID.
fn notifications<'a>(result: &'a KuredResult, kind: &str) -> Vec<&'a str> {
    assert!(result.finished && result.violations.is_empty(), "{:#?}\n{}", result.violations, result.details());
    let of_kind = result.history.notifications.iter().filter(|(id, _)| id.ends_with(kind));
    of_kind.map(|(id, text)| (id, text.as_str())).collect::<BTreeMap<_, _>>().into_values().collect()
}

#[test]
#[ignore = "long"]
fn a_lasting_blocker_is_reported_once_before_the_window_by_any_leader() {
    let configure = |settings: &mut Settings| set_window(settings, 40, 43);
    let result = last_replica_on_n2(Request::None).run(1, configure, async |sim| {
        until(sim, 21).await;
        assert!(sim.mail.kinds().contains(&"forecast".to_owned()), "{:?}", sim.mail.notifications());
        super::super::unattended::restart(sim);
    });
    let found = notifications(&result, "/forecast");
    println!("{}", found.join("\n\n"));
    assert!(
        matches!(found[..], [text] if text.starts_with("n2 cannot reboot") && text.contains("only-n2")),
        "{found:#?}"
    );
}

#[test]
#[ignore = "long"]
fn approval_requests_name_the_expected_start_or_the_blocker() {
    let configure = |settings: &mut Settings| {
        set_window(settings, 5, 8);
        settings.mode = Mode::Approve;
    };
    let result = last_replica_on_n2(Request::Queued).run(1, configure, async |_| {});
    let found = notifications(&result, "/approval");
    println!("{}", found.join("\n\n"));
    for (node, part) in [
        ("n1", "expected to start Mon 02:05 UTC\n"),
        ("n2", "not expected to start even if approved (LonghornLastReplicaOnTarget)"),
        ("n3", "not expected to start in this window if all requests are approved: the window is too short"),
    ] {
        assert!(found.iter().any(|text| text.starts_with(node) && text.contains(part)), "{node}: {found:#?}");
    }
}

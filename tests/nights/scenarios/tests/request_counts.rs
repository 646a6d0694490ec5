//! Counts the requests of a night and of many runs at once, with the default waits.

use maint_core::api::Trigger;
use maint_core::config::RunSettings;
use maint_core::facts::SOURCES;
use serde_json::json;

use super::*;
use crate::cluster::fixture;
use crate::fakes::kured::settings::Settings as Flags;
use crate::invariants::views;
use crate::scenarios::kured::KuredSimulation;

const DOWNTIME: Duration = Duration::from_secs(45);
const WORKERS: usize = 20;

/// The requests of the replicas, by what they read or write.
#[derive(Debug, Default)]
struct Counts {
    by_name: BTreeMap<String, usize>,
    not_found: usize,
}

impl Counts {
    /// Counts the requests in a time span.
    fn of(sim: &Simulation, history: &History, (from, until): (Timestamp, Timestamp)) -> Self {
        let reads = sim.cluster.lock().trace.reads.take().expect("recorded");
        let reads = reads.iter().map(|read| (read.at, &read.client, read.what.clone(), read.code));
        let steps = history.steps.iter();
        let steps = steps.map(|step| (step.at, &step.client, format!("{} {}", step.verb, step.resource), step.code));
        let mut counts = Self::default();
        for (at, client, name, code) in reads.chain(steps) {
            if REPLICAS.contains(&client.as_str()) && (from..=until).contains(&at) {
                counts.not_found += usize::from(code == 404 && is_list(&name));
                let name = if name.starts_with('/') { "get".to_owned() } else { name };
                *counts.by_name.entry(name).or_default() += 1;
            }
        }
        counts
    }

    fn total(&self) -> usize {
        self.by_name.values().sum()
    }

    /// The lists that are not limited to one node or to maint's own ConfigMaps.
    fn cluster_wide(&self) -> usize {
        self.by_name.iter().filter(|(name, _)| is_list(name) && *name != "configmaps").map(|(_, count)| count).sum()
    }
}

fn is_list(name: &str) -> bool {
    name == "groups" || SOURCES.iter().any(|spec| spec.resource == name)
}

/// When runs entered this phase, in order.
fn entered(history: &History, phase: &str) -> Vec<Timestamp> {
    let is_in = |maintenance: Option<&Value>| maintenance.is_some_and(|maintenance| views::phase(maintenance) == phase);
    let enters = |step: &&crate::trace::Step| {
        let mut changes = views::changes(step, "maint.dev", "maintenances");
        changes.any(|change| !is_in(change.before.as_deref()) && is_in(change.after.as_deref()))
    };
    history.steps.iter().filter(enters).map(|step| step.at).collect()
}

/// From the first request to the last end.
fn span(history: &History, runs: usize) -> (Timestamp, Timestamp) {
    let (started, ended) = (entered(history, "Cordoning"), entered(history, "Succeeded"));
    assert_eq!((started.len(), ended.len()), (runs, runs));
    (entered(history, "Pending")[0], ended[runs - 1])
}

/// The cluster of the other scenarios without Longhorn.
fn cluster(inner: &mut Inner, now: Timestamp) {
    fixture::three_servers(inner, 1, now);
    for object in defaults::controllers(now) {
        inner.store.seed(object, now);
    }
}

fn record_reads(sim: &Simulation) {
    sim.with(|world, inner, _| {
        world.settings().reboot = DOWNTIME;
        inner.trace.reads = Some(Vec::new());
    });
}

#[test]
#[ignore = "long"]
fn a_night_with_kured_stays_within_its_time_and_requests() {
    let scenario = kured::Scenario {
        flags: |flags: &mut Flags| flags.period = Duration::from_secs(10),
        configure: |settings| settings.run = RunSettings::default(),
        replica_nodes: Some(["n1", "n2"]),
        ..kured::scenario::SUCCESS
    };
    let plan = Plan { seed: 1, ..Plan::default() };
    let result = sample::block_on(async {
        let sim = KuredSimulation::new(Transport::Typed, kured::scenario::setup(&scenario, &plan), &plan);
        record_reads(&sim.base);
        let script = sim.until(|sim| sim.maintenances().iter().filter(|run| run.phase().is_terminal()).count() == 3);
        sim.base.run(script, |history| Counts::of(&sim.base, history, span(history, 3))).await
    });
    let (counts, history) = (&result.end, &result.history);
    let waits = std::iter::zip(entered(history, "Acting"), entered(history, "Returning"));
    let kured_wait = waits.map(|(drained, locked)| locked.duration_since(drained).as_secs()).max().expect("runs");
    let (from, until) = span(history, 3);
    println!("{counts:#?}");
    println!("figure night.sim.seconds {} s", until.duration_since(from).as_secs());
    println!("figure night.sim.kured_wait.seconds {kured_wait} s");
    println!("figure night.sim.requests {} requests", counts.total());
    println!("figure night.sim.requests.not_found {} requests", counts.not_found);
    // This cluster has Longhorn, whose lists are about a tenth of the requests.
    assert!(kured_wait <= 30 && counts.total() <= 5_000 && counts.not_found <= 100);
}

/// Reboots `runs` of `size` workers, at most `limit` at a time. Returns the requests and the history.
fn roll(size: usize, runs: usize, limit: u32) -> SimulationResult<Counts> {
    let plan = Plan { seed: 1, ..Plan::default() };
    let mut settings = defaults::settings(&scenario::SUCCESS);
    scenario::window(&mut settings, "01:00", "08:00");
    (settings.run, settings.limits.max_unavailable, settings.max_nodes_per_window) =
        (RunSettings::default(), limit, 100);
    // As in a large cluster, each run probes only its own paths.
    settings.matrix.full_matrix_limit = 9;
    // Their pods belong to Jobs that never end.
    let rule = "[[drain.rules]]\nname = 'batch'\nnamespaces = ['default']\nthen = 'evict'";
    settings.drain.rules = maint_core::config::Settings::parse(rule, "rule").expect("settings").drain.rules;
    let workers: Vec<String> = (0..size).map(|index| format!("w{index:02}")).collect();
    let setup = plan.setup(settings, |inner, now| {
        cluster(inner, now);
        for (index, name) in workers.iter().enumerate() {
            let mut node = fixture::node(name, &format!("10.0.1.{}", index + 1), false, name, now);
            // DNS stays on the servers, and each worker has one pod to evict.
            node["spec"]["taints"] = json!([{"key": "batch", "effect": "NoSchedule"}]);
            inner.store.seed(node, now);
            let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name, "controller": true});
            let pod = json!({"apiVersion": "v1", "kind": "Pod", "status": {"phase": "Pending"},
                "metadata": {"name": name, "namespace": "default", "ownerReferences": [owner]},
                "spec": {"nodeName": name, "containers": [{"name": "main", "image": "batch"}]}});
            inner.store.seed(pod, now);
        }
    });
    sample::block_on(async {
        let sim = Simulation::new(Transport::Typed, setup, &plan);
        record_reads(&sim);
        let script = async {
            let person = Person::new(&sim, "person");
            for node in &workers[..runs] {
                person.create_request((node, node), Trigger::Unattended, "reboot", "pod", false).await;
            }
            let has_ended = |node: &String| {
                let maintenance = sim.object(&kured::maintenance_key(node));
                maintenance
                    .is_some_and(|maintenance| matches!(views::phase(&maintenance), "Succeeded" | "Failed" | "Held"))
            };
            while !workers[..runs].iter().all(has_ended) {
                sleep(Duration::from_secs(1)).await;
            }
        };
        sim.run(script, |history| Counts::of(&sim, history, span(history, runs))).await
    })
}

#[test]
#[ignore = "long"]
fn parallel_runs_share_their_cluster_wide_reads() {
    let (single, all) = (roll(WORKERS, 1, 20), roll(WORKERS, WORKERS, 20));
    assert!(entered(&all.history, "Cordoning").last() < entered(&all.history, "Verifying").first(), "not parallel");
    println!("{:#?}\n{:#?}", single.end, all.end);
    let [alone, together] = [&single, &all].map(|result| u32::try_from(result.end.cluster_wide()).expect("few"));
    println!("figure parallel.sim.1.cluster_wide_reads {alone} requests");
    println!("figure parallel.sim.20.cluster_wide_reads {together} requests");
    println!("figure parallel.sim.20.ratio_one {:.2} x", f64::from(together) / f64::from(alone));
    println!("figure parallel.sim.20.seconds {} s (one run: {})", all.seconds, single.seconds);
    assert!(together <= 2 * alone);
}

#[test]
#[ignore = "long"]
fn waiting_requests_start_as_runs_end_and_are_not_polled() {
    let result = roll(6, 6, 2);
    let (started, ended) = (entered(&result.history, "Cordoning"), entered(&result.history, "Succeeded"));
    for (end, start) in std::iter::zip(&ended, &started[2..]) {
        assert!((0..=1).contains(&start.duration_since(*end).as_secs()), "{ended:?}\n{started:?}");
    }
    // Only a request's full evaluation and a hand-over list the Jobs.
    println!("{:#?}", result.end);
    assert!(result.end.by_name["jobs"] <= 5 * 6);
}

//! Measures the duration and request count of a drain on a busy machine, where each request takes time.

use serde_json::json;

use super::*;
use crate::cluster::{START_ANNOTATION, STOP_ANNOTATION};
use crate::invariants::{evictions_of, views};
use crate::scenarios::scenario::SUCCESS;

/// The processing time of a request.
const WORK: Duration = Duration::from_millis(5);
/// Lag of the disruption controller.
const LAG: Duration = Duration::from_millis(100);

/// A drain to measure. One ReplicaSet has no budget, and the budget of the other allows one eviction at a time.
struct Case {
    name: &'static str,
    prepare: fn(&mut Inner, Timestamp),
    /// The maximum ratio of the duration to the best possible duration.
    limit: f64,
    /// The maximum number of requests from the first eviction until the last pod is gone.
    requests: usize,
}

const CASES: &[Case] = &[
    Case { name: "110x2", prepare: |inner, now| crowd(inner, now, (110, 0), "2"), limit: 1.3, requests: 152 },
    Case {
        name: "30x0.2.one_budget",
        prepare: |inner, now| crowd(inner, now, (10, 20), "0.2"),
        limit: 1.3,
        requests: 280,
    },
];

/// Creates pods on the target that are Ready 0.2s after binding and take `stop` seconds to terminate.
fn crowd(inner: &mut Inner, now: Timestamp, (free, kept): (usize, usize), stop: &str) {
    inner.request_cost = WORK;
    for (name, count) in [("free", free), ("kept", kept)] {
        let annotations = json!({START_ANNOTATION: "0.2", STOP_ANNOTATION: stop});
        let labels = json!({"app": name});
        let spec = json!({"terminationGracePeriodSeconds": 30, "containers": [{"name": "main", "image": name}]});
        inner.store.seed(
            json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": name, "namespace": "default", "uid": name},
                "spec": {"replicas": count, "selector": {"matchLabels": labels},
                    "template": {"metadata": {"labels": labels, "annotations": annotations}, "spec": spec}}}),
            now,
        );
        for index in 0..count {
            let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("{name}-{index}"),
                "namespace": "default", "labels": labels, "annotations": annotations, "ownerReferences": [
                    {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name, "controller": true}]},
                "spec": spec, "status": {"phase": "Pending"}});
            pod["spec"]["nodeName"] = json!(TARGET);
            inner.store.seed(pod, now);
        }
    }
    if kept > 0 {
        inner.store.seed(
            json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "kept", "namespace": "default"},
                "spec": {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "kept"}}}}),
            now,
        );
    }
}

fn became_ready(before: Option<&Value>, after: &Value) -> bool {
    object::is_true(after, "Ready") && before.is_none_or(|pod| !object::is_true(pod, "Ready"))
}

/// The timestamps of one drain, taken from the history.
#[derive(Default)]
struct DrainTimes {
    ending: BTreeMap<String, Timestamp>,
    gone: BTreeMap<String, Timestamp>,
    /// When replacements became Ready, and when budgets allowed an eviction again.
    ready: Vec<Timestamp>,
    allows: Vec<Timestamp>,
}

impl DrainTimes {
    /// Collects the times of the pods with this name prefix.
    fn of(history: &History, prefix: &str) -> Self {
        let mut times = Self::default();
        for step in &history.steps {
            for change in views::changes(step, "", "pods").filter(|change| change.key.name.starts_with(prefix)) {
                let (before, after) = (change.before.as_deref(), change.after.as_deref());
                let name = change.key.name.clone();
                let on_target = |pod: &Value| object::text(pod, "/spec/nodeName") == TARGET;
                match after {
                    Some(pod) if on_target(pod) && object::is_deleting(pod) => {
                        times.ending.entry(name).or_insert(step.at);
                    }
                    None if before.is_some_and(on_target) => {
                        times.gone.insert(name, step.at);
                    }
                    Some(pod) if !on_target(pod) && became_ready(before, pod) => times.ready.push(step.at),
                    _ => {}
                }
            }
            let budgets = views::changes(step, "policy", "poddisruptionbudgets");
            for change in budgets.filter(|change| change.key.name == prefix) {
                let allowed =
                    change.after.as_ref().and_then(|budget| budget.at("/status/disruptionsAllowed")?.as_i64());
                if allowed.is_some_and(|allowed| allowed > 0) {
                    times.allows.push(step.at);
                }
            }
        }
        times
    }

    /// The best possible duration. Without a budget, it is the slowest pod's termination time. With one, it is the sum
    /// over all pods of the termination time, the replacement's startup time and the controller's lag.
    fn limit(&self) -> f64 {
        let own = self.ending.iter().filter_map(|(name, at)| Some(seconds(*at, *self.gone.get(name)?)));
        let own: Vec<f64> = own.collect();
        let slowest = own.iter().copied().fold(0.0, f64::max);
        if self.allows.is_empty() {
            return slowest;
        }
        let mut endings: Vec<Timestamp> = self.ending.values().copied().collect();
        endings.sort();
        let replaced = endings.iter().zip(&self.ready).map(|(ending, ready)| seconds(*ending, *ready)).collect();
        let lag = self.ready.iter().filter_map(|ready| {
            let next = self.allows.iter().find(|at| *at >= ready)?;
            Some(seconds(*ready, *next))
        });
        let waves = f64::from(u32::try_from(own.len()).expect("few"));
        waves * (median(own) + median(replaced) + median(lag.collect()))
    }
}

fn seconds(from: Timestamp, until: Timestamp) -> f64 {
    until.duration_since(from).as_secs_f64()
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().expect("some")
}

/// When the run left Draining.
fn drained(history: &History) -> Timestamp {
    let left = |step: &&crate::trace::Step| {
        views::changes(step, "maint.dev", "maintenances").any(|change| {
            let phase = |maintenance: &Option<Arc<Value>>| {
                maintenance.as_deref().map(|maintenance| views::phase(maintenance).to_owned())
            };
            phase(&change.before).as_deref() == Some("Draining") && phase(&change.after).as_deref() != Some("Draining")
        })
    };
    history.steps.iter().find(left).expect("it was drained").at
}

/// Counts maint's requests in the interval by verb and resource, excluding Lease renewals.
fn requests(history: &History, from: Timestamp, until: Timestamp) -> BTreeMap<String, usize> {
    let mut kinds = BTreeMap::new();
    for step in &history.steps {
        let lease = step.resource == "leases" && step.namespace == "maint";
        if !step.client.starts_with("maint") || lease || step.at < from || step.at > until {
            continue;
        }
        let what = if step.resource.is_empty() { &step.path } else { &step.resource };
        *kinds.entry(format!("{} {what}/{}", step.verb, step.subresource)).or_default() += 1;
    }
    kinds
}

/// All replicas of a workload without a budget are on the target. Their replacements start quickly, or far too late.
#[test]
#[ignore = "long"]
fn last_replica_stays_until_a_replacement_is_ready() {
    fn never_start(inner: &mut Inner, now: Timestamp) {
        crowd(inner, now, (3, 0), "2");
        inner.store.edit(&ObjectKey::new("apps", "replicasets", "default", "free"), |set| {
            set["spec"]["template"]["metadata"]["annotations"][START_ANNOTATION] = json!("9000");
        });
    }
    let run = |prepare: fn(&mut Inner, Timestamp)| {
        let scenario = Scenario { name: "last-replica", prepare, ..*Scenario::named("drain").expect("a scenario") };
        let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
        assert_eq!(result.violations, Vec::new());
        let mut times = DrainTimes::of(&result.history, "free");
        // The fixture has a Deployment with the same prefix.
        times.ending.retain(|name, _| ["free-0", "free-1", "free-2"].contains(&name.as_str()));
        (times, result)
    };
    let (times, result) = run(|inner, now| crowd(inner, now, (3, 0), "2"));
    assert_eq!((result.end.phase.as_str(), times.ending.len()), ("Succeeded", 3), "{}", details(&result));
    assert!(times.ending.values().max() > times.ending.values().min(), "{}", details(&result));
    let (times, result) = run(never_start);
    assert_eq!((result.end.outcome.as_str(), times.ending.len()), ("DrainDeadline", 2), "{}", details(&result));
    assert!(!result.end.unschedulable, "rolled back");
}

#[test]
#[ignore = "long"]
fn drain_is_fast_and_makes_few_extra_requests() {
    let mut wrong = Vec::new();
    for Case { name, prepare, limit, requests: most } in CASES {
        let scenario = Scenario {
            name: "pace",
            prepare: *prepare,
            configure: |settings| {
                settings.run.drain_timeout_seconds = 600;
                // The best possible duration assumes that no pod waits for a replacement without a budget.
                let rule = json!({"name": "unguarded", "pods": "app=free", "keep_last_replica": false});
                settings.drain.rules.push(serde_json::from_value(rule).expect("a rule"));
            },
            script: |sim| {
                Box::pin(async move {
                    sim.with(|world, _, _| world.settings().budget_lag = LAG);
                    Person::new(sim, "person").request("reboot", "pod", false).await;
                })
            },
            ..SUCCESS
        };
        let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
        assert_eq!(result.violations, Vec::new(), "{name}");
        assert_eq!(result.end.phase, "Succeeded", "{name}: {}", details(&result));
        let times = ["free", "kept"].map(|prefix| DrainTimes::of(&result.history, prefix));
        let first = evictions_of(&result.history).iter().map(|(_, at)| *at).min().expect("evictions");
        let last = times.iter().flat_map(|times| times.gone.values()).max().copied().expect("pods that went");
        let (took, best) = (seconds(first, last), times.iter().map(DrainTimes::limit).fold(0.0, f64::max));
        let kinds = requests(&result.history, first, last);
        let count: usize = kinds.values().sum();
        println!("figure drain.sim.{name}.seconds {took:.2} s");
        println!("figure drain.sim.{name}.limit {best:.2} s");
        println!("figure drain.sim.{name}.ratio_limit {:.2} x", took / best);
        println!("figure drain.sim.{name}.requests {count} requests");
        let noticed = seconds(last, drained(&result.history));
        println!("figure drain.sim.{name}.noticed {noticed:.2} s");
        println!("{kinds:#?}");
        assert!(noticed < 1.0, "{name}: the end of the drain was noticed after {noticed:.2}s");
        if took > best * limit || count > *most {
            wrong.push(format!("{name}: {took:.2} s, at best {best:.2} s; {count} requests"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// When such an object last changed in this way. `is_wanted` gets it before and after a change.
fn last_change(
    history: &History,
    group: &str,
    resource: &str,
    is_wanted: fn(Option<&Value>, &Value) -> bool,
) -> Timestamp {
    let has_change = |step: &&crate::trace::Step| {
        views::changes(step, group, resource)
            .any(|change| change.after.as_ref().is_some_and(|after| is_wanted(change.before.as_deref(), after)))
    };
    history.steps.iter().rfind(has_change).expect("the change").at
}

/// The replacements become Ready at several points of the interval between two full steps.
#[test]
#[ignore = "long"]
fn settling_notices_a_recovered_workload_within_seconds() {
    fn start_slowly<const SECONDS: u32>(inner: &mut Inner, now: Timestamp) {
        crowd(inner, now, (0, 1), "2");
        inner.store.edit(&ObjectKey::new("apps", "replicasets", "default", "kept"), |set| {
            set["spec"]["template"]["metadata"]["annotations"][START_ANNOTATION] = json!(SECONDS.to_string());
            set["spec"]["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": TARGET});
        });
    }
    for prepare in [start_slowly::<41>, start_slowly::<46>] {
        let scenario = Scenario { name: "slow-start", prepare, ..*Scenario::named("drain").expect("a scenario") };
        let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
        assert_eq!((&result.violations, result.end.phase.as_str()), (&Vec::new(), "Succeeded"));
        let soak = last_change(&result.history, "maint.dev", "maintenances", |before, after| {
            let soaks = |run: &Value| object::time(run, "/status/greenSince").is_some();
            soaks(after) && !before.is_some_and(soaks)
        });
        let delay = seconds(last_change(&result.history, "", "pods", became_ready), soak);
        assert!((0.0..3.5).contains(&delay), "{delay}s: {}", details(&result));
    }
}

/// The hand-over waits for the replacement of a DNS pod. Meanwhile the examination of the host ends, and its pod is deleted.
#[test]
#[ignore = "long"]
fn hand_over_notices_recovered_dns_within_seconds() {
    fn start_slowly<const SECONDS: u32>(inner: &mut Inner, _: Timestamp) {
        inner.store.edit(&ObjectKey::new("apps", "deployments", "kube-system", "coredns"), |dns| {
            object::annotate(&mut dns["spec"]["template"], START_ANNOTATION, &SECONDS.to_string());
        });
    }
    async fn replace_dns_pod(sim: &Simulation) {
        // The examination ends between two polls, so that a single step follows it.
        sim.with(|world, _, _| world.settings().start = Duration::from_millis(1500));
        let person = Person::new(sim, "person");
        person.request("reboot", "pod", false).await;
        sim.until_phase(&["Acting"]).await;

        let name = sim.with(|_, inner, _| {
            let pod = inner.store.all("", "pods").find(|pod| object::name(pod).starts_with("coredns"));
            object::name(pod.expect("a DNS pod")).to_owned()
        });
        assert!(person.delete(&format!("/api/v1/namespaces/kube-system/pods/{name}")).await);
    }

    for prepare in [start_slowly::<4>, start_slowly::<7>, start_slowly::<10>] {
        let scenario = Scenario {
            name: "slow-dns",
            prepare,
            configure: |settings| settings.image = Some("sim.invalid/maint:1".to_owned()),
            script: |sim| Box::pin(replace_dns_pod(sim)),
            ..SUCCESS
        };
        let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
        assert_eq!((&result.violations, result.end.phase.as_str()), (&Vec::new(), "Succeeded"));

        let recovered = last_change(&result.history, "", "pods", |before, after| {
            object::name(after).starts_with("coredns") && became_ready(before, after)
        });
        let offered = last_change(&result.history, "maint.dev", "maintenances", |before, after| {
            let is_offered = |run: &Value| object::time(run, "/status/offeredAt").is_some();
            is_offered(after) && !before.is_some_and(is_offered)
        });
        let delay = seconds(recovered, offered);
        assert!((0.0..3.5).contains(&delay), "{delay}s: {}", details(&result));
    }
}

//! maint is never worse than a plain drain. If `kubectl drain` would finish and the reboot would harm nothing, a run
//! that starts finishes too. Otherwise the node is blocked before the cordon.
//!
//! Each cluster is simulated twice: with a plain drain, whose outcome is read from the objects, and with maint.

use maint_core::api::v1alpha1::MaintenanceStatus;
use serde_json::json;

use super::*;
use crate::apiserver::Context;
use crate::cluster::{ACTION_NAMESPACE, fixture};
use crate::invariants::views::is_cordoned;

/// How a workload is tied to the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pin {
    None,
    /// It can run anywhere, but the scheduler chooses the target if it can.
    Preferred,
    Selector,
    NodeName,
}

#[derive(Debug, Clone, Copy)]
struct Workload {
    kind: &'static str,
    replicas: i64,
    tolerates_all: bool,
    pin: Pin,
    /// The `maxUnavailable` of its budget.
    budget: Option<i64>,
}

const PLAIN: Workload =
    Workload { kind: "Deployment", replicas: 1, tolerates_all: false, pin: Pin::None, budget: None };

#[derive(Debug, Clone)]
struct Site {
    seed: u64,
    nodes: usize,
    by_kured: bool,
    /// maint's pods tolerate the cordon, as the chart sets it for one node.
    single_node_values: bool,
    workloads: Vec<Workload>,
}

fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[usize::try_from(random.below(choices.len() as u64)).expect("an index")]
}

impl Site {
    fn new(nodes: usize, by_kured: bool, workloads: &[Workload]) -> Self {
        Self { seed: 1, nodes, by_kured, single_node_values: nodes == 1, workloads: workloads.to_vec() }
    }

    fn draw(seed: u64) -> Self {
        let random = &mut Random::new(seed.wrapping_mul(0x9e37_79b9) ^ 0x00d7_a119);
        let workloads: Vec<Workload> = (0..=random.below(3))
            .map(|_| Workload {
                kind: pick(random, &["Deployment", "Deployment", "StatefulSet"]),
                replicas: pick(random, &[1, 1, 2, 3, 4]),
                tolerates_all: pick(random, &[true, false]),
                pin: pick(random, &[Pin::None, Pin::None, Pin::Preferred, Pin::Selector, Pin::NodeName]),
                budget: pick(random, &[None, None, None, None, Some(1), Some(1), Some(2), Some(0)]),
            })
            .collect();
        let nodes = usize::try_from(seed % 5).expect("few") + 1;
        Self { seed, ..Self::new(nodes, pick(random, &[true, false]), &workloads) }
    }

    /// With two nodes the target is the worker, because two servers have no quorum to spare.
    fn add_nodes(&self, inner: &mut Inner, now: Timestamp) {
        let names = if self.nodes == 2 { &["n2", TARGET][..] } else { &[TARGET, "n2", "n3", "n4", "n5"][..self.nodes] };
        inner.servers.truncate(if self.nodes < 3 { 1 } else { 3 });
        for (index, name) in names.iter().enumerate() {
            let is_server = inner.servers.get_mut(index).map(|server| server.node = Some((*name).to_owned())).is_some();
            let (address, boot) = (format!("10.0.0.{}", index + 1), format!("boot-of-{name}"));
            inner.store.seed(fixture::node(name, &address, is_server, &boot, now), now);
        }
        defaults::mark_verified(inner, names, now);
    }

    fn objects(&self, now: Timestamp) -> Vec<Value> {
        let namespace = |name: &str| json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
        let dns = json!({"k8s-app": "kube-dns"});
        let mut objects = vec![namespace("maint"), namespace(ACTION_NAMESPACE)];
        objects.extend(defaults::controllers(now).into_iter().filter(|controller| controller["kind"] == "Lease"));
        objects.extend(fixture::application("kube-system", "coredns", &dns, 2).into_iter().take(1));
        objects.push(json!({"apiVersion": "v1", "kind": "Service",
            "metadata": {"name": "kube-dns", "namespace": "kube-system", "labels": dns},
            "spec": {"selector": dns, "clusterIP": "10.43.0.10"}}));
        for (index, workload) in self.workloads.iter().enumerate() {
            let name = format!("app{index}");
            let parts = fixture::application("default", &name, &json!({"app": name}), workload.replicas);
            let [mut controller, mut budget] = <[Value; 2]>::try_from(parts).expect("a workload and its budget");
            controller["kind"] = json!(workload.kind);
            let spec = &mut controller["spec"]["template"]["spec"];
            if workload.tolerates_all {
                spec["tolerations"] = json!([{"operator": "Exists"}]);
            }
            match workload.pin {
                Pin::None => {}
                Pin::Preferred => {
                    let field = json!({"key": "metadata.name", "operator": "In", "values": [TARGET]});
                    spec["affinity"]["nodeAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"] =
                        json!([{"weight": 100, "preference": {"matchFields": [field]}}]);
                }
                Pin::Selector => spec["nodeSelector"] = json!({"kubernetes.io/hostname": TARGET}),
                Pin::NodeName => spec["nodeName"] = json!(TARGET),
            }
            budget["spec"]["maxUnavailable"] = json!(workload.budget);
            objects.push(controller);
            objects.extend(workload.budget.map(|_| budget));
        }
        objects
    }

    fn simulation(&self, with_maint: bool) -> Arc<Simulation> {
        let plan = Plan { seed: self.seed, ..Plan::default() };
        let (flags, daemon_set, mut settings) = kured::installation();
        if !self.by_kured {
            settings = defaults::settings(&scenario::SUCCESS);
        }
        settings.run.drain_timeout_seconds = 600;
        if self.nodes == 1 {
            // The settings of `maint init`.
            (settings.coredns.min_replicas, settings.coredns.min_nodes) = (1, 1);
            (settings.run.allow_self, settings.control_plane.allow_quorum_loss) = (true, true);
        }
        let mut setup = Setup::new(&plan, settings, |inner, now| {
            fixture::register(&mut inner.store);
            self.add_nodes(inner, now);
            for object in self.objects(now).into_iter().chain(self.by_kured.then_some(daemon_set)) {
                inner.store.seed(object, now);
            }
        });
        setup.replica_nodes = (self.nodes == 1).then_some([TARGET, TARGET]);
        setup.replicas_tolerate_cordon = self.single_node_values;
        setup.kured = (self.by_kured && with_maint).then_some((flags, &[TARGET][..]));
        Simulation::new(Transport::Typed, setup, &plan)
    }

    /// Whether a plain drain finishes, and leaves the cluster in a state in which the reboot harms nothing.
    fn is_safe_without_maint(&self) -> bool {
        sample::block_on(async {
            let sim = self.simulation(false);
            tokio::select! {
                biased;
                () = crate::cluster::drive(Arc::clone(&sim.cluster), Arc::clone(&sim.world)) => false,
                finished = plain_drain(&sim) => finished && !self.is_harmed(&sim),
            }
        })
    }

    /// Whether the loss of the target breaks a budget. If the cluster has other nodes, it must also not take down several
    /// members of a StatefulSet without a budget, or all of several replicas of a Deployment that could run there.
    fn is_harmed(&self, sim: &Simulation) -> bool {
        let inner = sim.cluster.lock();
        self.workloads.iter().enumerate().any(|(index, workload)| {
            let serving = inner.store.all("", "pods").filter(|pod| {
                pod["metadata"]["labels"]["app"] == format!("app{index}")
                    && object::is_true(pod, "Ready")
                    && object::text(pod, "/spec/nodeName") != TARGET
            });
            let down = workload.replicas - i64::try_from(serving.count()).expect("few");
            let limit = workload.budget.or_else(|| (workload.kind == "StatefulSet" && self.nodes > 1).then_some(1));
            let can_move = self.nodes > 1 && matches!(workload.pin, Pin::None | Pin::Preferred);
            let is_lost = workload.kind == "Deployment" && can_move && down > 1 && down == workload.replicas;
            is_lost || limit.is_some_and(|limit| down > limit)
        })
    }

    /// Whether the target has several pods of a workload that the scheduler may or may not put there again.
    fn is_unpredictable(&self, sim: &Simulation) -> bool {
        let inner = sim.cluster.lock();
        self.workloads.iter().enumerate().any(|(index, workload)| {
            let here = inner.store.all("", "pods").filter(|pod| {
                pod["metadata"]["labels"]["app"] == format!("app{index}")
                    && object::text(pod, "/spec/nodeName") == TARGET
            });
            workload.tolerates_all && workload.pin == Pin::None && here.count() > 1
        })
    }

    /// Runs maint until the run has ended, or has been blocked for a minute. Also returns [`Self::is_unpredictable`].
    fn run_maint(&self) -> (SimulationResult, MaintenanceStatus, bool) {
        sample::block_on(async {
            let sim = self.simulation(true);
            let script = async {
                if !self.by_kured {
                    Person::new(&sim, "person").request("reboot", "pod", false).await;
                }
                while !has_ended_or_is_blocked(&status(&sim)) {
                    sleep(Duration::from_secs(2)).await;
                }
                sleep(Duration::from_secs(60)).await;
            };
            let result = sim.run(script, |history| FinalState::of(&sim, history)).await;
            (result, status(&sim), self.is_unpredictable(&sim))
        })
    }
}

fn status(sim: &Simulation) -> MaintenanceStatus {
    let inner = sim.cluster.lock();
    let maintenance = inner.store.all("maint.dev", "maintenances").next();
    maintenance.and_then(|maintenance| serde_json::from_value(maintenance["status"].clone()).ok()).unwrap_or_default()
}

/// The reasons for which gates block, other than the window.
fn blockers(status: &MaintenanceStatus) -> Vec<&str> {
    let blocking = status
        .findings
        .iter()
        .filter(|finding| finding.status.as_str() == "block" && finding.gate.as_str() != "window");
    blocking.map(|finding| finding.reason.as_str()).collect()
}

fn has_ended_or_is_blocked(status: &MaintenanceStatus) -> bool {
    match status.phase.as_str() {
        "Pending" => !blockers(status).is_empty(),
        phase => matches!(phase, "Succeeded" | "Failed" | "Cancelled" | "Held"),
    }
}

/// Like `kubectl drain`: cordons the target, lists its pods once, and evicts them until they are gone. Returns whether
/// that happens within three minutes, and then lets the replacements start.
async fn plain_drain(sim: &Simulation) -> bool {
    sleep(Duration::from_secs(30)).await;
    let pods: Vec<Arc<Value>> = sim.with(|_, inner, _| {
        inner.store.edit(&ObjectKey::node(TARGET), |node| node["spec"]["unschedulable"] = json!(true));
        let is_evicted = |pod: &&Arc<Value>| {
            object::text(pod, "/spec/nodeName") == TARGET
                && object::text(pod, "/metadata/ownerReferences/0/kind") != "DaemonSet"
        };
        inner.store.all("", "pods").filter(is_evicted).cloned().collect()
    });
    for _ in 0..36 {
        sleep(Duration::from_secs(5)).await;
        let left = sim.with(|_, inner, now| {
            let mut left = 0;
            for pod in &pods {
                let (namespace, name) = (object::namespace(pod), object::name(pod));
                let found = inner.store.object(&ObjectKey::pod(namespace, name));
                if found.is_some_and(|found| object::uid(found) == object::uid(pod)) {
                    left += 1;
                    // A refused eviction is repeated in the next round.
                    let _refused = inner.store.evict(namespace, name, &json!({}), &Context::new(now, "kubectl"));
                }
            }
            left
        });
        if left == 0 {
            sleep(Duration::from_secs(30)).await;
            return true;
        }
    }
    false
}

/// Checks the property. Returns the final status of the run, or what went wrong.
fn check(site: &Site) -> Result<MaintenanceStatus, String> {
    let (is_safe, (result, status, is_unpredictable)) = (site.is_safe_without_maint(), site.run_maint());
    let changes = result.history.steps.iter().flat_map(|step| &step.changes);
    let mut states = changes.filter(|change| change.key == ObjectKey::node(TARGET));
    let was_cordoned = states.any(|change| change.after.as_deref().is_some_and(is_cordoned));
    let end = &result.end;
    let is_right = if status.phase.as_str() == "Pending" {
        // maint cannot know where the scheduler puts a pod that tolerates the cordon, and assumes the worst.
        let is_cautious = is_unpredictable && blockers(&status) == ["PodReturnsToNode"];
        let cannot_survive = site.nodes == 1 && site.by_kured && !site.single_node_values;
        !was_cordoned && !blockers(&status).is_empty() && (!is_safe || is_cautious || cannot_survive)
    } else {
        is_safe && status.phase.as_str() == "Succeeded" && end.boots == 1 && end.verified && !end.unschedulable
    };
    if is_right && result.finished && result.violations.is_empty() {
        return Ok(status);
    }
    let lines: Vec<String> = end::timeline_lines(&status).chain(end::finding_lines(&status)).collect();
    Err(format!("{site:?}\nsafe without maint: {is_safe}\n{:?}\n{}", result.violations, lines.join("\n")))
}

fn checked(site: &Site) -> MaintenanceStatus {
    check(site).unwrap_or_else(|why| panic!("{why}"))
}

/// To run more: `MAINT_SIM_PLAIN_SITES=500 cargo test --lib never_worse -- --include-ignored`.
#[test]
#[ignore = "long"]
fn never_worse_than_a_plain_drain() {
    let sites = env_number("MAINT_SIM_PLAIN_SITES", sample::pick(4, 15, 200));
    let (accepted, failures): (Vec<_>, Vec<_>) =
        (0..sites).map(|seed| check(&Site::draw(seed))).partition(Result::is_ok);
    let failures: Vec<String> = failures.into_iter().filter_map(Result::err).collect();
    assert!(failures.is_empty(), "{} of {sites} failed\n{}", failures.len(), failures.join("\n\n"));
    for phase in ["Succeeded", "Pending"] {
        assert!(accepted.iter().flatten().any(|status| status.phase.as_str() == phase), "no run ended as {phase}");
    }
}

#[test]
fn returning_pods_are_evicted_once_and_named() {
    let workloads = [
        Workload { tolerates_all: true, pin: Pin::Selector, budget: Some(1), ..PLAIN },
        Workload { pin: Pin::NodeName, ..PLAIN },
        Workload { kind: "StatefulSet", pin: Pin::NodeName, ..PLAIN },
    ];
    let (result, status, _) = Site::new(3, false, &workloads).run_maint();
    assert_eq!((status.phase.as_str(), &result.violations[..]), ("Succeeded", &[][..]), "{}", result.details());
    for name in ["app0", "app1", "app2"] {
        let steps = result.history.steps.iter();
        let evictions = steps.filter(|step| step.subresource == "eviction" && step.name.starts_with(name));
        assert_eq!(evictions.count(), 1, "{name}");
        assert!(status.warnings.iter().any(|warning| warning.contains(name)), "{name}: {:?}", status.warnings);
    }
}

#[test]
fn node_is_blocked_if_all_replicas_would_return() {
    for (replicas, tolerates_all, expected) in [(2, true, &["PodReturnsToNode"][..]), (2, false, &[]), (1, true, &[])] {
        let workload = Workload { replicas, tolerates_all, pin: Pin::Preferred, ..PLAIN };
        assert_eq!(blockers(&checked(&Site::new(3, false, &[workload]))), expected, "{workload:?}");
    }
}

#[test]
#[ignore = "long"]
fn only_node_comes_back_uncordoned() {
    for (by_kured, single_node_values, phase) in
        [(true, true, "Succeeded"), (false, false, "Succeeded"), (true, false, "Pending")]
    {
        let status = checked(&Site { single_node_values, ..Site::new(1, by_kured, &[PLAIN]) });
        assert_eq!(status.phase.as_str(), phase, "{status:?}");
        assert_eq!(blockers(&status).contains(&"OwnPodCannotRestart"), phase == "Pending", "{status:?}");
        assert!(!status.warnings.iter().any(|warning| warning.contains("Kubernetes API")), "{status:?}");
    }
}

/// A budget that closes during the drain ends the run long before its timeout.
#[test]
fn drain_fails_when_it_is_known_to_be_impossible() {
    let site = Site::new(3, false, &[Workload { replicas: 6, budget: Some(1), ..PLAIN }]);
    let result = sample::block_on(async {
        let sim = site.simulation(true);
        let script = async {
            Person::new(&sim, "person").request("reboot", "pod", false).await;
            sim.until_phase(&["Cordoning", "Draining"]).await;
            let budget = ObjectKey::new("policy", "poddisruptionbudgets", "default", "app0");
            sim.with(|_, inner, _| inner.store.edit(&budget, |budget| budget["spec"]["maxUnavailable"] = json!(0)));
            while !sim.is_at_rest() {
                sleep(Duration::from_secs(1)).await;
            }
        };
        sim.run(script, |history| FinalState::of(&sim, history)).await
    });
    let details = result.details();
    assert_eq!((result.end.outcome.as_str(), result.end.unschedulable), ("DrainDeadline", false), "{details}");
    assert!(details.contains("the drain cannot finish: default/app0") && result.seconds < 150, "{details}");
    assert_eq!(result.violations, []);
}

/// Its pods, such as DNS, can start only after the uncordon, and verification can depend on them.
#[test]
fn only_node_is_uncordoned_before_it_is_verified() {
    let site = Site::new(1, false, &[PLAIN]);
    let result = sample::block_on(async {
        let sim = site.simulation(true);
        let script = async {
            Person::new(&sim, "person").request("reboot", "pod", false).await;
            sim.until_phase(&["Verifying"]).await;
            sleep(Duration::from_secs(5)).await;
        };
        sim.run(script, |history| FinalState::of(&sim, history)).await
    });
    assert_eq!((result.end.phase.as_str(), result.end.unschedulable), ("Verifying", false), "{}", result.details());
}

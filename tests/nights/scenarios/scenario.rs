//! The scenarios: the initial cluster, the user actions and the expected result.

use std::future::Future;
use std::pin::{Pin, pin};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use maint_core::api::v1alpha1::Maintenance;
use maint_core::config::{Mode, Settings};
use maint_engine::request::Field;
use serde_json::{Value, json};

use super::kured::maintenance_key;
use super::{FinalState, MAINTENANCE, Person, Plan, Simulation, SimulationResult, TARGET, Transport, defaults, inject};
use crate::apiserver::http::Inner;
use crate::apiserver::object;
use crate::apiserver::object::At as _;
use crate::apiserver::proxy::KubeletPath;
use crate::clock::sleep;

pub(crate) type Script = for<'a> fn(&'a Simulation) -> Pin<Box<dyn Future<Output = ()> + 'a>>;

/// A scenario.
pub struct Scenario {
    /// Its name.
    pub name: &'static str,
    /// Changes the cluster before the simulation starts.
    pub prepare: fn(&mut Inner, Timestamp),
    /// The nodes that the replicas' pods start on. `None` runs the replicas outside the cluster.
    pub replica_nodes: Option<[&'static str; 2]>,
    /// Changes the settings.
    pub configure: fn(&mut Settings),
    /// The user actions and external events.
    pub(crate) script: Script,
    /// Phase and outcome at the end.
    pub ends: (&'static str, &'static str),
    /// How often the target boots.
    pub boots: usize,
    /// Whether pods are evicted.
    pub evicts: bool,
    /// Whether the target is cordoned at the end.
    pub cordoned: bool,
    /// The phases that the run goes through, in order.
    pub phases: &'static [&'static str],
}

impl Scenario {
    /// Runs the script and waits until the run is at rest.
    pub async fn run_script(&self, sim: &Simulation) {
        (self.script)(sim).await;
        while !sim.is_at_rest() {
            sleep(Duration::from_millis(250)).await;
        }
    }

    /// Finds a scenario by name.
    pub fn named(name: &str) -> Option<&'static Self> {
        SCENARIOS
            .iter()
            .chain(UNATTENDED)
            .chain(super::DRAINS)
            .chain(super::HOOKS)
            .chain(super::SURGES)
            .chain([&super::two_drains::LAST_TWO_REPLICAS])
            .chain([&super::recoveries::UNREADY_AT_CORDON, &super::recoveries::CANCELLED_WHILE_DOWN])
            .find(|scenario| scenario.name == name)
    }
}

/// Runs a scenario. Needs a single-threaded runtime with paused time.
pub async fn simulate(transport: Transport, scenario: &Scenario, plan: &Plan) -> SimulationResult {
    let mut setup = plan.setup(defaults::settings(scenario), |inner, now| {
        defaults::healthy(inner, plan.seed, now);
        (scenario.prepare)(inner, now);
    });
    setup.replica_nodes = scenario.replica_nodes;
    if plan.events.is_empty() && plan.conditions.is_empty() && !plan.operator {
        setup.timing.notice = SignedDuration::ZERO;
    }
    let sim = Simulation::new(transport, setup, plan);
    let run = async {
        if inject::conditions::in_sequence(plan).next().is_some() {
            sleep(inject::conditions::HEAD_START).await;
        }
        futures_util::future::select(pin!(inject::run(&sim)), pin!(scenario.run_script(&sim))).await;
    };
    let conditions = async {
        tokio::join!(biased; inject::conditions::run(&sim), super::operator::attend_run(&sim));
        std::future::pending::<()>().await;
    };
    let script = async {
        futures_util::future::select(Box::pin(conditions), Box::pin(run)).await;
    };
    sim.run(script, |history| FinalState::of(&sim, history)).await
}

impl Simulation {
    /// The target's Maintenance, if it exists.
    pub fn maintenance(&self) -> Option<Maintenance> {
        self.decoded.maintenance(&self.object(&maintenance_key(MAINTENANCE))?).ok()
    }

    /// The phase of the Maintenance: Pending if it has no status, and empty if it does not exist.
    pub fn phase(&self) -> String {
        let found = self.object(&maintenance_key(MAINTENANCE));
        found.map_or_else(String::new, |maintenance| match object::text(&maintenance, "/status/phase") {
            "" => "Pending".to_owned(),
            phase => phase.to_owned(),
        })
    }

    fn is_finished(&self) -> bool {
        matches!(self.phase().as_str(), "Succeeded" | "Failed" | "Cancelled")
    }

    /// Waits until a condition is met or the run finishes. Polls often, so that the next step always occurs at the same
    /// point of a run.
    pub async fn until(&self, mut condition: impl FnMut(&Self) -> bool) {
        while !condition(self) && !self.is_finished() {
            sleep(Duration::from_millis(250)).await;
        }
    }

    /// Waits for any of these phases.
    pub async fn until_phase(&self, phases: &[&str]) {
        self.until(|sim| phases.contains(&sim.phase().as_str())).await;
    }

    /// Whether the run has finished, its notifications are delivered, its finalizer is removed, the pods that it
    /// deleted have terminated, and no pod is released or node tainted.
    pub fn is_at_rest(&self) -> bool {
        let Some(maintenance) = self.object(&maintenance_key(MAINTENANCE)) else { return false };
        let list = |pointer: &str| maintenance.at(pointer).and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        let outbox = list("/status/outbox");
        let notified = !outbox.is_empty() && outbox.iter().all(crate::invariants::views::is_notified);
        let is_terminating = |pod: &Value| {
            pod["metadata"]["namespace"] == crate::cluster::ACTION_NAMESPACE
                && !pod["metadata"]["deletionTimestamp"].is_null()
        };
        notified
            && list("/metadata/finalizers").is_empty()
            && self.is_finished()
            && !self.has_leftovers()
            && !self.cluster.lock().store.all("", "pods").any(|pod| is_terminating(pod))
    }
}

/// The phases of a successful run.
const ALL: &[&str] =
    &["Pending", "Cordoning", "Draining", "Acting", "Returning", "Verifying", "Uncordoning", "Settling", "Succeeded"];

pub(crate) const SUCCESS: Scenario = Scenario {
    name: "",
    prepare: |_, _| {},
    replica_nodes: None,
    configure: |_| {},
    script: |_| Box::pin(async {}),
    ends: ("Succeeded", "Proven"),
    boots: 1,
    evicts: true,
    cordoned: false,
    phases: ALL,
};

/// All scenarios.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "cordon-only",
        script: |sim| Box::pin(cordon_only(sim)),
        boots: 0,
        evicts: false,
        phases: &["Pending", "Cordoning", "Acting", "Returning", "Verifying", "Uncordoning", "Settling", "Succeeded"],
        ..SUCCESS
    },
    Scenario { name: "drain", script: |sim| Box::pin(drain(sim)), ..SUCCESS },
    // The first replica leads, and its own pod is on the target.
    Scenario {
        name: "leader-on-target",
        replica_nodes: Some([TARGET, "n2"]),
        script: |sim| Box::pin(drain_after_election(sim)),
        ..SUCCESS
    },
    // No other replica could lead, and `allow_self` is set. The pod is evicted last, and the run continues after it
    // restarts.
    Scenario {
        name: "alone-on-target",
        replica_nodes: Some([TARGET, TARGET]),
        configure: |settings| settings.run.allow_self = true,
        script: |sim| Box::pin(drain_after_election(sim)),
        ..SUCCESS
    },
    Scenario { name: "command", script: |sim| Box::pin(command(sim)), ..SUCCESS },
    Scenario {
        name: "back-out",
        prepare: add_blocked_database,
        script: |sim| Box::pin(drain(sim)),
        ends: ("Failed", "DrainDeadline"),
        boots: 0,
        phases: &["Pending", "Cordoning", "Draining", "BackingOut", "Failed"],
        ..SUCCESS
    },
    Scenario {
        name: "held",
        script: |sim| Box::pin(held(sim)),
        phases: &[
            "Pending",
            "Cordoning",
            "Draining",
            "Acting",
            "Returning",
            "Verifying",
            "Held",
            "Verifying",
            "Uncordoning",
            "Settling",
            "Succeeded",
        ],
        ..SUCCESS
    },
    Scenario {
        name: "cancelled",
        prepare: add_blocked_database,
        script: |sim| Box::pin(cancelled(sim)),
        ends: ("Cancelled", "Cancelled"),
        boots: 0,
        phases: &["Pending", "Cordoning", "Draining", "BackingOut", "Cancelled"],
        ..SUCCESS
    },
    Scenario { name: "halted", prepare: add_blocked_database, script: |sim| Box::pin(halted(sim)), ..SUCCESS },
    Scenario {
        name: "on-hold",
        prepare: add_blocked_database,
        script: |sim| Box::pin(on_hold(sim)),
        ends: ("Cancelled", "NodeOnHold"),
        boots: 0,
        cordoned: true,
        phases: &["Pending", "Cordoning", "Draining", "BackingOut", "Cancelled"],
        ..SUCCESS
    },
    Scenario {
        name: "hold-after-commit",
        script: |sim| Box::pin(hold_after_commit(sim)),
        phases: &[
            "Pending",
            "Cordoning",
            "Draining",
            "Acting",
            "Returning",
            "Verifying",
            "Held",
            "Verifying",
            "Uncordoning",
            "Settling",
            "Succeeded",
        ],
        ..SUCCESS
    },
];

/// Unattended scenarios. Their result depends on the time of day, so random faults must not delay them.
pub const UNATTENDED: &[Scenario] = &[
    Scenario {
        name: "window-opens",
        configure: |settings| window(settings, "02:03", "06:00"),
        script: |sim| Box::pin(request_unattended(sim)),
        ..SUCCESS
    },
    Scenario {
        name: "window-closes",
        prepare: add_blocked_database,
        configure: |settings| {
            window(settings, "01:30", "02:02");
            settings.expected_duration_seconds = 60;
            settings.run.drain_timeout_seconds = 600;
        },
        script: |sim| Box::pin(request_unattended(sim)),
        ends: ("Failed", "WindowClosed"),
        boots: 0,
        phases: &["Pending", "Cordoning", "Draining", "BackingOut", "Failed"],
        ..SUCCESS
    },
];

/// Sets auto mode and a Monday window. Every simulation starts on a Monday.
pub(crate) fn window(settings: &mut Settings, start: &str, end: &str) {
    let text = format!(
        "windows = [{{ name = \"night\", days = [\"mon\"], start = \"{start}\", end = \"{end}\", zone = \"UTC\" }}]"
    );
    settings.mode = Mode::Auto;
    // A parse error leaves no window, which makes the scenario fail.
    settings.windows = Settings::parse(&text, "scenario").map_or_default(|parsed| parsed.windows);
}

async fn request_unattended(sim: &Simulation) {
    Person::new(sim, "requester").request_unattended("reboot", "pod").await;
}

/// Adds a pod on the target whose budget allows no eviction. Its operator is expected to lift the budget but never
/// does.
pub(crate) fn add_blocked_database(inner: &mut Inner, now: Timestamp) {
    add_blocked_database_on(inner, TARGET, now);
}

/// The same on any node.
pub(super) fn add_blocked_database_on(inner: &mut Inner, node: &str, now: Timestamp) {
    let labels = json!({"app": "stubborn", "cnpg.io/cluster": "stubborn"});
    inner.store.seed(
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "stubborn", "namespace": "default"},
            "spec": {"replicas": 1, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels},
                "spec": {"nodeSelector": {"kubernetes.io/hostname": node},
                    "containers": [{"name": "main", "image": "i"}]}}}}),
        now,
    );
    inner.store.seed(
        json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
            "metadata": {"name": "stubborn", "namespace": "default"},
            "spec": {"maxUnavailable": 0, "selector": {"matchLabels": labels}}}),
        now,
    );
}

/// Changes the blocked pod's budget to allow its eviction.
pub(crate) fn unblock_pod(sim: &Simulation) {
    sim.with(|_, inner, _| {
        let key = crate::apiserver::ObjectKey::new("policy", "poddisruptionbudgets", "default", "stubborn");
        inner.store.edit(&key, |budget| {
            budget["spec"]["maxUnavailable"] = json!(1);
            budget["metadata"]["generation"] = json!(2);
        });
    });
}

/// Whether the blocked pod is the only pod left to evict on the target.
fn only_blocked_pod_remains(sim: &Simulation) -> bool {
    let inner = sim.cluster.lock();
    let movable = inner.store.all("", "pods").filter(|pod| {
        object::text(pod, "/spec/nodeName") == TARGET
            && object::text(pod, "/metadata/ownerReferences/0/kind") != "DaemonSet"
            && object::namespace(pod) != crate::cluster::ACTION_NAMESPACE
    });
    movable.map(|pod| object::name(pod).to_owned()).eq(["stubborn-0".to_owned()])
}

/// Whether the run has committed, so that the user may act.
fn is_committed(sim: &Simulation) -> bool {
    sim.object(&maintenance_key(MAINTENANCE)).is_some_and(|maintenance| maintenance.at("/status/committedAt").is_some())
}

async fn cordon_only(sim: &Simulation) {
    let person = Person::new(sim, "person");
    person.request("service-restart", "external", false).await;
    sim.until(is_committed).await;
    sleep(Duration::from_secs(5)).await;
    person.send(Field::ActionDone).await;
}

async fn drain(sim: &Simulation) {
    Person::new(sim, "person").request("reboot", "pod", false).await;
}

/// A replica that starts during a request for its own node would not become the leader at all.
async fn drain_after_election(sim: &Simulation) {
    sleep(Duration::from_secs(2)).await;
    drain(sim).await;
}

async fn command(sim: &Simulation) {
    let program = Person::new(sim, "program");
    program.request("reboot", "external", true).await;
    if program.claim().await {
        program.reboot();
        sleep(Duration::from_secs(30)).await;
        program.send(Field::ActionDone).await;
    }
}

async fn held(sim: &Simulation) {
    let path = (1, TARGET.to_owned());
    drain(sim).await;
    // A new leader that finds the node back passes through Returning at once.
    sim.until_phase(&["Returning", "Verifying"]).await;
    sim.with(|_, inner, _| inner.paths.insert(path.clone(), KubeletPath::PooledOnly));
    sim.until_phase(&["Held"]).await;
    sleep(Duration::from_secs(15)).await;
    sim.with(|_, inner, _| inner.paths.remove(&path));
}

async fn cancelled(sim: &Simulation) {
    drain(sim).await;
    sim.until(only_blocked_pod_remains).await;
    Person::new(sim, "person").send(Field::Cancel).await;
}

async fn halted(sim: &Simulation) {
    let person = Person::new(sim, "person");
    drain(sim).await;
    sim.until(only_blocked_pod_remains).await;
    person.set_halt(true).await;
    // Longer than the drain timeout, which is paused during a halt.
    sleep(Duration::from_secs(120)).await;
    unblock_pod(sim);
    sleep(Duration::from_secs(15)).await;
    person.set_halt(false).await;
}

async fn on_hold(sim: &Simulation) {
    drain(sim).await;
    sim.until(only_blocked_pod_remains).await;
    Person::new(sim, "person").set_hold(true).await;
}

async fn hold_after_commit(sim: &Simulation) {
    let person = Person::new(sim, "person");
    drain(sim).await;
    sim.until_phase(&["Returning"]).await;
    person.set_hold(true).await;
    sim.until_phase(&["Held"]).await;
    sleep(Duration::from_secs(15)).await;
    person.set_hold(false).await;
}

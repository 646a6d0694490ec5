//! One server and one or two workers. The replicas run in the cluster, and the API goes down with the server.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Outcome, Phase};
use maint_engine::request::Field;
use serde_json::json;

use super::end::{finding_lines, timeline_lines};
use super::inject::home_apps::{self, NOTES};
use super::inject::readiness::on_node;
use super::{Person, Plan, Simulation, SimulationResult, TARGET, Transport};
use super::{defaults, inject, kured, round, scenario};
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::clock::sleep;
use crate::cluster::needs::Need;
use crate::cluster::{self, World, fixture};
use crate::faults::FaultKind;
use crate::invariants::views::boot_id;
use crate::random::Random;

/// `return_timeout_seconds`
pub(super) const RETURN_SECONDS: u32 = 300;
/// A run that has not finished by then has failed.
const LIMIT: Duration = Duration::from_secs(3600);
/// The time for the last notifications, and for a frozen replica to thaw.
const REST: Duration = Duration::from_secs(150);

/// The application that only the target admits.
pub(super) const PINNED: &str = "wiki";

/// Adds [`PINNED`], and perhaps an application whose pod stays on the target.
pub(super) fn add_applications(inner: &mut Inner, one_stays: bool, now: Timestamp) {
    let mut pinned = on_node(PINNED, TARGET);
    pinned["spec"]["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": TARGET});
    inner.store.seed(pinned, now);
    if one_stays {
        home_apps::add(inner, NOTES, Need::HostPath, now);
    }
}

/// The cluster, and how its target reboots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shape {
    /// The server: the target, or another node.
    pub server: &'static str,
    /// The nodes of the replicas. The first becomes the leader. A third node exists only if a replica is on it.
    pub replicas: [&'static str; 2],
    /// Whether kured requests and performs the reboot. Otherwise a user requests it with action `pod`.
    pub by_kured: bool,
    /// How long the target is down, in seconds.
    pub down_seconds: u32,
}

impl Shape {
    /// A random shape. With `stays_down`, the target returns only after its deadline.
    pub fn random(random: &mut Random, stays_down: bool) -> Self {
        let (in_time, late) = (random.one_of([10, 45, 90, 200]), RETURN_SECONDS + random.one_of([20, 120, 400]));
        Self {
            server: random.one_of([TARGET, TARGET, TARGET, "n2"]),
            replicas: random.one_of([[TARGET, "n2"], ["n2", TARGET], ["n2", "n3"], [TARGET, "n3"]]),
            by_kured: random.chance(500),
            down_seconds: if stays_down { late } else { in_time },
        }
    }

    fn prepare(self, inner: &mut Inner, seed: u64, now: Timestamp) {
        fixture::three_servers(inner, seed, now);
        inner.servers.truncate(1);
        inner.servers.iter_mut().for_each(|server| server.node = Some(self.server.to_owned()));
        let workers = kured::NODES.into_iter().filter(|name| *name != self.server);
        // The first address is the API server's.
        for (name, host) in [self.server].into_iter().chain(workers).zip(1..) {
            inner.store.remove(&ObjectKey::node(name));
            if name != "n3" || self.replicas.contains(&name) {
                let (address, boot) = (format!("10.0.0.{host}"), format!("boot-of-{name}"));
                inner.store.seed(fixture::node(name, &address, name == self.server, &boot, now), now);
                defaults::mark_verified(inner, &[name], now);
            }
        }
        // As on k3s, a DNS pod waits for a node of its own.
        let spread = json!([{"topologyKey": "kubernetes.io/hostname",
            "labelSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}]);
        inner.store.edit(&ObjectKey::new("apps", "deployments", "kube-system", "coredns"), |dns| {
            dns["spec"]["template"]["spec"]["affinity"] =
                json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": spread}});
        });
        for object in defaults::controllers(now) {
            inner.store.seed(object, now);
        }
        // After five minutes, a server on another node would move the pod away from its data.
        add_applications(inner, self.server == TARGET || self.down_seconds <= RETURN_SECONDS, now);
    }
}

/// The shape, and the Maintenances at the end.
#[derive(Debug)]
pub struct OneServerEnd {
    shape: Shape,
    /// The Maintenances.
    pub runs: Vec<Maintenance>,
}

/// The result of a simulation with one server.
pub type OneServerResult = SimulationResult<OneServerEnd>;

/// Reboots the target. Needs a single-threaded runtime with paused time.
pub async fn simulate(transport: Transport, shape: Shape, plan: &Plan) -> OneServerResult {
    simulate_with(transport, shape, plan, async |_| {}).await
}

/// Like [`simulate`]. `when_down` runs as soon as the target is down.
pub(super) async fn simulate_with(
    transport: Transport,
    shape: Shape,
    plan: &Plan,
    when_down: impl AsyncFnOnce(&Simulation),
) -> OneServerResult {
    let (mut flags, _, with_kured) = kured::installation();
    kured::defaults::leave_pods(&mut flags);
    let daemon_set = kured::defaults::daemon_set(&flags);
    let mut settings = if shape.by_kured { with_kured } else { defaults::settings(&scenario::SUCCESS) };
    // The setting of `maint init`.
    settings.control_plane.allow_quorum_loss = true;
    settings.run.return_timeout_seconds = RETURN_SECONDS.into();
    let mut setup = plan.setup(settings, |inner, now| {
        shape.prepare(inner, plan.seed, now);
        if shape.by_kured {
            inner.store.seed(daemon_set, now);
        }
    });
    let timing = cluster::Settings { reboot: Duration::from_secs(shape.down_seconds.into()), ..defaults::timing() };
    setup.world = Box::new(|inner, now| World::new(plan.seed, timing, &inner.store, now));
    setup.replica_nodes = Some(shape.replicas);
    setup.kured = shape.by_kured.then_some((flags, &[TARGET][..]));
    setup.timing.limit = LIMIT;
    let sim = Simulation::new(transport, setup, plan);
    let is_down = || sim.with(|world, _, _| world.is_down(TARGET));
    let outage = async {
        until(is_down).await;
        if shape.down_seconds > RETURN_SECONDS {
            sim.record_fault(FaultKind::NeverBack, true);
        }
        when_down(&sim).await;
        std::future::pending::<()>().await;
    };
    let run = async {
        // A replica that starts during a request for its own node would not become the leader at all.
        sleep(Duration::from_secs(2)).await;
        if !shape.by_kured {
            Person::new(&sim, "person").request("reboot", "pod", false).await;
        }
        sleep(plan.chaos).await;
        if shape.by_kured {
            accept_if_not_rebooted(&sim).await;
        }
        until(|| !is_down() && runs(&sim).iter().any(|run| run.phase().is_terminal())).await;
        sleep(REST).await;
        until(|| runs(&sim).iter().all(|run| run.phase().is_terminal() || run.phase() == Phase::Pending)).await;
    };
    let script = async {
        tokio::select! {
            biased;
            () = Box::pin(inject::run(&sim)) => {}
            () = outage => {}
            () = Box::pin(run) => {}
        }
    };
    Box::pin(sim.run(script, |_| OneServerEnd { shape, runs: runs(&sim) })).await
}

/// Faults can make kured fail both its drain and the release of its lock. The run is then rightly held for a user.
async fn accept_if_not_rebooted(sim: &Simulation) {
    until(|| runs(sim).iter().any(|run| run.phase().is_terminal() || run.phase() == Phase::Held)).await;

    let node = sim.object(&ObjectKey::node(TARGET));
    let is_first_boot = node.is_some_and(|node| boot_id(&node) == format!("boot-of-{TARGET}"));
    let has_stayed_up = is_first_boot && !sim.with(|world, _, _| world.is_down(TARGET));
    let is_waiting =
        |run: &&Maintenance| run.status.as_ref().is_some_and(|status| status.outcome == Outcome::NodeDidNotReboot);
    for run in runs(sim).iter().filter(|run| has_stayed_up && is_waiting(run)) {
        Person::new(sim, "person").send_to(run.name(), Field::Cancel, true).await;
    }
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(Duration::from_secs(1)).await;
    }
}

fn runs(sim: &Simulation) -> Vec<Maintenance> {
    round::maintenances(sim).iter().filter_map(|run| sim.decoded.maintenance(run).ok()).collect()
}

impl OneServerResult {
    /// The phase and outcome of each run.
    pub fn ends(&self) -> Vec<String> {
        let statuses = self.end.runs.iter().filter_map(|run| run.status.as_ref());
        statuses.map(|status| format!("{} {}", status.phase, status.outcome).trim().to_owned()).collect()
    }

    /// The shape, the timelines, the injected events and the notifications, as text.
    pub fn details(&self) -> String {
        let statuses = || self.end.runs.iter().filter_map(|run| run.status.as_ref());
        let mut lines: Vec<String> = statuses().flat_map(timeline_lines).collect();
        lines.extend(self.injected.iter().map(|(at, kind)| format!("{at:.0} injected: {}", kind.name())));
        let sent = self.history.truth.attempts.iter();
        lines.extend(sent.map(|sent| format!("{:.0} notified: {}", sent.at, sent.headline)));
        lines.sort_by(|a, b| a.split(' ').next().cmp(&b.split(' ').next()));
        lines.insert(0, format!("{:?}", self.end.shape));
        lines.extend(statuses().flat_map(finding_lines));
        lines.join("\n")
    }
}

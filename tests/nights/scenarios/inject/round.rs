//! Injects faults into a round, one at a time. Each fault reverts itself and is counted only if it had an effect.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use maint_core::config::{Mode, Settings};
use maint_core::shutdown::Ending;
use maint_engine::request::{Field, Outcome};
use serde_json::Value;

use super::{generator, inject, kill_replicas, seconds};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::fixture::{self, METRICS_SERVER};
use crate::faults::{Family, FaultKind};
use crate::invariants::views::{boot_id, in_flight, is_cordoned, label, phase};
use crate::random::Random;
use crate::scenarios::round::{POLL_INTERVAL, RESTART, Shape, is_active, maintenances, node_of};
use crate::scenarios::{Person, Simulation};

/// How many times an event polls for its precondition before it is skipped.
const MAX_POLLS: usize = 60;
/// The deadline of a shutdown.
const SHUTDOWN_SECONDS: u32 = 240;
/// How long a node in a boot loop is up, and enough of its boots to outlast any round.
const LOOP_UPTIME: Duration = Duration::from_secs(12);
const MAX_LOOP_BOOTS: usize = 250;

/// Injects one fault after another for as long as the plan says, then disables request faults.
pub(crate) async fn run(sim: &Simulation, shape: &Shape) {
    let (clock, mut random) = (sim.cluster.clock(), generator(sim));
    let end = clock.now() + sim.plan.chaos;
    loop {
        sleep(seconds(&mut random, 1, 20)).await;
        if clock.now() >= end {
            return sim.cluster.lock().faults.heal();
        }
        let Some(kind) = random.pick(&sim.plan.events) else { continue };
        if kind.is_event_of(Family::Plain) {
            inject(sim, kind, &mut random).await;
        } else {
            let (node, lasts) = (random.pick(shape.nodes).unwrap_or_default(), seconds(&mut random, 5, 50));
            Event { sim, kind, node, duration: lasts, person: Person::new(sim, "colleague") }.inject(&mut random).await;
        }
    }
}

struct Event<'a> {
    sim: &'a Simulation,
    kind: FaultKind,
    node: &'a str,
    duration: Duration,
    person: Person<'a>,
}

impl Event<'_> {
    /// Returns `None` if the fault had no target.
    async fn inject(&self, random: &mut Random) -> Option<()> {
        let (sim, node) = (self.sim, self.node);
        match self.kind {
            FaultKind::NeverBack => return self.keep_powered_off().await,
            FaultKind::Cordons => return self.cordon().await,
            FaultKind::EditsSettings => return self.edit(random).await,
            FaultKind::SameBoot => self.skip_reboot().await?,
            FaultKind::NodeReplaced => self.replace_node(node_of(&*self.wait_for_maintenance(in_flight).await?))?,
            FaultKind::CopyFails => self.fail_replicas(|host| host == node)?,
            FaultKind::VolumeFaulted => self.fail_replicas(|_| true)?,
            FaultKind::ManagerDies => self.delete_pod("longhorn.io/node", node).await?,
            FaultKind::PrimaryDies => self.delete_pod("cnpg.io/instanceRole", "primary").await?,
            FaultKind::MetricsGone => self.delete_pod("k8s-app", METRICS_SERVER).await?,
            FaultKind::K3sRestarts => sim.with(|world, inner, now| world.restart_k3s(inner, node, RESTART, now)),
            FaultKind::PowerCut => power_cycle(sim, self.duration).await,
            FaultKind::ShutsDown => self.shut_down().await,
            FaultKind::BootsTwice => self.boot_again(random.one_of(["Verifying", "Settling"])).await?,
            FaultKind::ReceiverDown => {
                let before = sim.mail.refused();
                sim.mail.set_down(true);
                if self.wait_for_maintenance(|_| sim.mail.refused() > before).await.is_some() {
                    sim.record_fault(self.kind, true);
                }
                sleep(self.duration).await;
                sim.mail.set_down(false);
                return Some(());
            }
            FaultKind::Uncordons => {
                let maintenance = self.maintenance(|maintenance| self.is_cordoned(node_of(maintenance)))?;
                self.person.set_cordon(node_of(&maintenance), false).await;
            }
            FaultKind::Cancels => self.person.send_to(object::name(&*self.run()?), Field::Cancel, false).await,
            FaultKind::DeletesRecord => {
                let path = format!("/apis/maint.dev/v1alpha1/maintenances/{}", object::name(&*self.run()?));
                self.person.delete(&path).await.then_some(())?;
            }
            _ => return None,
        }
        sim.record_fault(self.kind, true);
        Some(())
    }

    /// The user switches the nodes off only after a success, and otherwise undoes the shutdown.
    async fn shut_down(&self) {
        if self.person.shut_down(SHUTDOWN_SECONDS).await == Outcome::Ended(Ending::Stopped) {
            return power_cycle(self.sim, self.duration).await;
        }
        while self.person.start().await.is_err() {
            sleep(POLL_INTERVAL).await;
        }
    }

    fn maintenance(&self, predicate: impl Fn(&Value) -> bool) -> Option<Arc<Value>> {
        maintenances(self.sim).into_iter().find(|maintenance| predicate(maintenance))
    }

    /// The run in flight, or else a pending one.
    fn run(&self) -> Option<Arc<Value>> {
        self.maintenance(in_flight).or_else(|| self.maintenance(is_active))
    }

    /// Waits for a Maintenance that matches. Gives up when no run is active.
    async fn wait_for_maintenance(&self, predicate: impl Fn(&Value) -> bool) -> Option<Arc<Value>> {
        for _ in 0..MAX_POLLS {
            if let Some(maintenance) = self.maintenance(&predicate) {
                return Some(maintenance);
            }
            self.run()?;
            sleep(POLL_INTERVAL).await;
        }
        None
    }

    fn is_cordoned(&self, node: &str) -> bool {
        self.sim.object(&ObjectKey::node(node)).is_some_and(|node| is_cordoned(&node))
    }

    /// Reboots the node of a run in this phase. One in three keeps rebooting until the run is held, so a run that never
    /// tells the user fails its round.
    async fn boot_again(&self, when: &str) -> Option<()> {
        let run = self.wait_for_maintenance(|maintenance| phase(maintenance) == when).await?;
        let reboot = || self.sim.with(|world, inner, now| world.reboot(inner, node_of(&run), self.duration, now));
        let is_checking = |maintenance: &Value| {
            object::uid(maintenance) == object::uid(&run) && in_flight(maintenance) && phase(maintenance) != "Held"
        };

        reboot();
        let later_boots = if self.duration.as_secs().is_multiple_of(3) { MAX_LOOP_BOOTS } else { 0 };
        for _ in 0..later_boots {
            sleep(self.duration + LOOP_UPTIME).await;
            if self.maintenance(is_checking).is_none() {
                break;
            }
            reboot();
        }
        Some(())
    }

    async fn keep_powered_off(&self) -> Option<()> {
        let is_down = |maintenance: &Value| self.sim.with(|world, _, _| world.is_down(node_of(maintenance)));
        let maintenance =
            self.wait_for_maintenance(|maintenance| phase(maintenance) == "Returning" && is_down(maintenance)).await?;
        self.sim.with(|world, inner, now| world.power_off(inner, node_of(&maintenance), now));
        self.sim.record_fault(self.kind, true);
        self.wait_for_maintenance(|maintenance| phase(maintenance) == "Held").await;
        sleep(self.duration).await;
        self.sim.with(|world, _, now| world.power_on(node_of(&maintenance), now));
        Some(())
    }

    async fn skip_reboot(&self) -> Option<()> {
        let is_acting = |maintenance: &Value| {
            phase(maintenance) == "Returning" && object::text(maintenance, "/spec/action") == "pod"
        };
        let before = self.maintenance(is_acting).map(|maintenance| object::uid(&maintenance).to_owned());
        self.sim.with(|world, _, _| world.settings().reboot_does_nothing = true);
        let met = self
            .wait_for_maintenance(|maintenance| {
                is_acting(maintenance) && before.as_deref() != Some(object::uid(maintenance))
            })
            .await;
        // The action pod has to start first.
        sleep(2 * POLL_INTERVAL).await;
        self.sim.with(|world, _, _| world.settings().reboot_does_nothing = false);
        met.map(drop)
    }

    async fn cordon(&self) -> Option<()> {
        (!self.is_cordoned(self.node)).then_some(())?;
        self.person.set_cordon(self.node, true).await;
        self.sim.record_fault(self.kind, true);
        sleep(self.duration).await;
        if self.person.has_cordoned(self.node) {
            self.person.set_cordon(self.node, false).await;
        }
        Some(())
    }

    /// Recreates the Node with a new UID and the same boot ID and versions, without its cordon and annotations.
    fn replace_node(&self, node: &str) -> Option<()> {
        let key = ObjectKey::node(node);
        let old = self.sim.object(&key)?;
        let address = object::text(&old, "/status/addresses/0/address");
        let info = old.at("/status/nodeInfo")?.clone();
        let server = label(&old, "node-role.kubernetes.io/etcd").is_some();
        self.sim.with(|world, inner, now| {
            (!world.is_down(&key.name) && inner.store.remove(&key)).then_some(())?;
            let mut new = fixture::node(&key.name, address, server, boot_id(&old), now);
            object::map(&mut new, "status").insert("nodeInfo".to_owned(), info);
            if let Some(images) = old.at("/status/images") {
                new["status"]["images"] = images.clone();
            }
            // An API server stores no empty map.
            object::map(&mut new, "metadata").remove("annotations");
            inner.store.seed(new, now).map(drop)
        })
    }

    fn fail_replicas(&self, predicate: impl Fn(&str) -> bool) -> Option<()> {
        self.sim.with(|world, _, now| {
            let mut attached = world.longhorn()?.volumes.values_mut().filter(|volume| volume.attached_to().is_some());
            attached.any(|volume| volume.fail(&predicate, now)).then_some(())
        })
    }

    async fn delete_pod(&self, key: &str, value: &str) -> Option<()> {
        let pod = self.sim.cluster.lock().store.all("", "pods").find(|pod| label(pod, key) == Some(value)).cloned()?;
        let path = format!("/api/v1/namespaces/{}/pods/{}", object::namespace(&pod), object::name(&pod));
        self.person.delete(&path).await.then_some(())
    }

    async fn edit(&self, random: &mut Random) -> Option<()> {
        let mut settings = Settings::clone(&self.sim.settings);
        match random.below(4) {
            0 => settings.mode = Mode::Observe,
            1 => settings.windows.clear(),
            2 => settings.action.pod.enabled = false,
            _ => (settings.run.drain_timeout_seconds, settings.run.return_timeout_seconds) = (5, 5),
        }
        self.run()?;
        self.sim.record_fault(self.kind, true);
        self.roll_out(Some(settings));
        // Long enough for a new process to lead.
        sleep(Duration::from_secs(45) + self.duration).await;
        self.roll_out(None);
        Some(())
    }

    /// Settings are read at startup, so a change restarts both replicas.
    fn roll_out(&self, settings: Option<Settings>) {
        *self.sim.edited.lock().unwrap_or_else(PoisonError::into_inner) = settings.map(Arc::new);
        kill_replicas(self.sim);
    }
}

/// Powers off every node and kills maint, then powers the nodes on after `outage`.
pub(crate) async fn power_cycle(sim: &Simulation, outage: Duration) {
    let nodes: Vec<String> =
        sim.cluster.lock().store.all("", "nodes").map(|node| object::name(node).to_owned()).collect();
    for node in &nodes {
        sim.with(|world, inner, now| world.power_off(inner, node, now));
    }
    kill_replicas(sim);
    sim.with(|_, inner, now| inner.trace.truth.power_cuts.push(now..=now + outage));
    sleep(outage).await;
    for node in &nodes {
        sim.with(|world, _, now| world.power_on(node, now));
    }
}

//! The states in which a second problem finds the cluster. Each lasts until the end of its episode.

use serde_json::json;

use super::problems::{OFF, uninstall};
use super::{Case, Problem, REACTION};
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::needs::Need;
use crate::invariants::views::{label, phase};
use crate::scenarios::inject::{readiness, round as inject};
use crate::scenarios::year::Year;
use crate::scenarios::{Person, Simulation, round};

/// The name and the label `app` of the application that causes most states.
pub(super) const NEIGHBOR: &str = "neighbor";
/// The manual run that breaks it.
const RUN: &str = "first-trouble";
/// The seconds that `maint shutdown` may take.
const SHUTDOWN_SECONDS: u32 = 300;
const TAINT: &str = "example.com/repair";

/// A state of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The user has forgotten a halt. The nodes ask for their reboots with `/var/run/reboot-required`.
    Halted,
    /// A run is held, because an application crashes on its node.
    Held,
    /// The user has accepted that run.
    Accepted,
    /// The application crashes since a reboot outside maint.
    FailedPostCheck,
    /// An unattended run was held for the application, which the user has repaired since.
    OpenBreaker,
    /// After a shutdown, a taint keeps the application from the node that has its data.
    WaitingPod,
}

impl State {
    /// All states.
    pub const ALL: [Self; 6] =
        [Self::Halted, Self::Held, Self::Accepted, Self::FailedPostCheck, Self::OpenBreaker, Self::WaitingPod];

    /// Whether maint has asked the user for something, and still waits for it. No node reboots meanwhile.
    pub(super) const fn has_open_call(self) -> bool {
        !matches!(self, Self::Halted | Self::Accepted)
    }
}

impl Case {
    /// The node of the state. It is the one that dies, unless a pod waits for it anyway.
    fn node_of(&self, state: State) -> &'static str {
        let [first, _, third] = self.nodes;
        if self.episode.problem == Problem::DeadNode && state != State::WaitingPod { first } else { third }
    }

    /// Whether the node of a pair cannot request a reboot, because it is off, in a held run or unverified. The alert
    /// about the other nodes then tells the stall.
    pub(super) fn keeps_from_requesting(&self, node: &str) -> bool {
        let (Some(state), problem) = (self.episode.state, self.episode.problem) else { return false };
        let is_struck = problem == Problem::DeadNode || (problem.begins_with_restart() && state == State::Halted);
        (is_struck && node == self.nodes[0]) || (state == State::Held && node == self.node_of(state))
    }

    /// Creates the application that the state needs.
    pub(super) fn prepare(&self, state: State, sim: &Simulation) {
        let node = self.node_of(state);
        let mut deployment = readiness::on_node(NEIGHBOR, node);
        deployment["metadata"]["labels"]["app"] = json!(NEIGHBOR);
        deployment["spec"]["strategy"] = json!({"type": "Recreate"});

        let others = match state {
            State::Halted => return,
            State::WaitingPod => Need::HostPath.add_to(&mut deployment),
            _ => {
                deployment["spec"]["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": node});
                Vec::new()
            }
        };
        sim.with(|_, inner, now| {
            for object in others.into_iter().chain([deployment]) {
                inner.store.seed(object, now);
            }
        });
    }
}

impl Year {
    /// Starts what leads to the state.
    pub(super) async fn enter(&mut self, case: Case, state: State) {
        let (sim, node) = (std::sync::Arc::clone(&self.sim), case.node_of(state));
        let person = Person::new(&sim, "person");
        set_crashing(&sim, !matches!(state, State::Halted | State::WaitingPod));

        match state {
            State::Halted => person.set_halt(true).await,
            State::Held | State::Accepted => {
                self.expect_boot(node);
                person.request_reboot(RUN, node).await;
            }
            State::FailedPostCheck => self.reboot_outside_maint(node).await,
            State::OpenBreaker => self.request(node),
            State::WaitingPod => {
                // A new leader needs this time to record what works.
                sleep(REACTION).await;
                person.shut_down(SHUTDOWN_SECONDS).await;
                set_taint(&sim, node, true);
                case.nodes.into_iter().for_each(|node| self.expect_boot(node));
                inject::power_cycle(&sim, OFF).await;
            }
        }
        self.agenda.stay_until(self.now() + super::truth::PATIENCE);
    }

    /// Does what the user does about the first alert, and checks that the cluster is in the state.
    pub(super) async fn settle_in(&mut self, state: State) {
        let sim = std::sync::Arc::clone(&self.sim);
        let person = Person::new(&sim, "person");
        let has_held_run = round::maintenances(&sim).iter().any(|run| phase(run) == "Held");
        let has_report = |kind: &str| {
            let inner = sim.cluster.lock();
            let mut reports = inner.store.all("maint.dev", "maintenancereports");
            reports.any(|report| report["spec"]["kind"] == kind && object::text(report, "/status/verdict") == "blocked")
        };

        let is_reached = match state {
            State::Halted => has_report("halt"),
            State::Held | State::Accepted => has_held_run,
            State::FailedPostCheck => has_report("post-check"),
            State::OpenBreaker => has_report("breaker"),
            State::WaitingPod => person.is_shut_down(),
        };
        if !is_reached {
            self.result.problems.push(format!("the cluster is not in the state {state:?}"));
        }

        match state {
            State::Accepted => {
                person.send_to(RUN, maint_engine::request::Field::Resume, true).await;
                self.home.truth.accept(NEIGHBOR);
            }
            State::OpenBreaker => set_crashing(&sim, false),
            _ => {}
        }
        self.agenda.stay_until(self.now() + super::truth::PATIENCE);
    }

    /// Ends the state, and deletes its application.
    pub(super) async fn leave(&mut self, case: Case, state: State) {
        let sim = std::sync::Arc::clone(&self.sim);
        let person = Person::new(&sim, "person");
        set_crashing(&sim, false);

        match state {
            State::Halted => person.set_halt(false).await,
            State::OpenBreaker => person.reset_breaker().await,
            State::WaitingPod => set_taint(&sim, case.node_of(state), false),
            State::Held | State::Accepted | State::FailedPostCheck => {}
        }

        if state != State::WaitingPod {
            uninstall(&sim, NEIGHBOR);
        } else if case.episode.problem == Problem::DeadNode {
            // With one node tainted and one off, both DNS pods are on the third, and only their deletion spreads them.
            sleep(REACTION).await;
            let on_one_node =
                sim.cluster.lock().store.all("", "pods").find(|pod| label(pod, "k8s-app") == Some("kube-dns")).cloned();
            if let Some(pod) = on_one_node {
                person.delete(&format!("/api/v1/namespaces/kube-system/pods/{}", object::name(&pod))).await;
            }
        }
    }

    /// Reboots a node as its user would, without a drain. Returns while it is down.
    pub(super) async fn reboot_outside_maint(&mut self, node: &'static str) {
        // A new leader needs this time to record what works.
        sleep(REACTION).await;
        self.expect_boot(node);
        self.sim.with(|world, inner, now| world.reboot(inner, node, OFF, now));
    }

    /// Writes `/var/run/reboot-required` on a node.
    pub(super) fn write_reboot_file(&mut self, node: &'static str) {
        self.expect_boot(node);
        if let Some(object) = self.sim.object(&ObjectKey::node(node)) {
            self.sim.with(|_, inner, now| inner.store.seed(crate::cluster::reboot_file(&object, false), now));
        }
    }
}

fn set_crashing(sim: &Simulation, crashes: bool) {
    sim.with(|world, _, _| world.settings().crashing_daemons = if crashes { &[NEIGHBOR] } else { &[] });
}

fn set_taint(sim: &Simulation, node: &str, is_set: bool) {
    let taints = if is_set { json!([{"key": TAINT, "effect": "NoSchedule"}]) } else { json!([]) };
    sim.with(|_, inner, _| inner.store.edit(&ObjectKey::node(node), |node| node["spec"]["taints"] = taints.clone()));
}

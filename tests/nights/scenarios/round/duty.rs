//! The on-call user, who requests the nodes and, after the faults stop, follows the runbook and nothing else.

use std::sync::Arc;
use std::time::Duration;

use maint_core::api::{Reason, Trigger, names};
use maint_engine::request::Field;
use serde_json::{Value, json};

use super::{POLL_INTERVAL, RequestMethod, Shape, end, is_active, maintenances, next_requested, node_of};
use crate::apiserver::object::At as _;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::HostFault;
use crate::invariants::views::{in_flight, is_cordoned, label, phase};
use crate::scenarios::inject::home_apps;
use crate::scenarios::{Person, Simulation};

/// How long k3s takes to start again.
pub(crate) const RESTART: Duration = Duration::from_secs(15);
/// How long a Held run is given to resolve by itself.
const HELD_GRACE_PERIOD: jiff::SignedDuration = jiff::SignedDuration::from_secs(30);
/// How long the service is given to examine the hosts, and to find their files.
const FILE_GRACE_PERIOD: jiff::SignedDuration = jiff::SignedDuration::from_mins(5);

pub(super) struct OnCall<'a> {
    sim: &'a Simulation,
    shape: &'a Shape,
    person: Person<'a>,
    /// Whether reboots are still requested by annotation or by file.
    unattended: bool,
    /// Until then, a cluster without a run may still get its unattended requests.
    requests_due: jiff::Timestamp,
    requests: usize,
}

impl<'a> OnCall<'a> {
    /// Annotates the nodes if the shape requests reboots by annotation.
    pub(super) fn start(sim: &'a Simulation, shape: &'a Shape) -> Self {
        let unattended = matches!(shape.method, RequestMethod::Annotation | RequestMethod::File { .. });
        let now = sim.cluster.clock().now();
        let requests_due =
            if matches!(shape.method, RequestMethod::File { .. }) { now + FILE_GRACE_PERIOD } else { now };
        let duty = Self { sim, shape, person: Person::new(sim, "person"), unattended, requests_due, requests: 0 };
        duty.annotate();
        duty
    }

    /// Requests one node after another, ignoring faults.
    pub(super) async fn work(&mut self) -> ! {
        loop {
            self.advance().await;
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Continues until everything is done, and handles runs that need operator action.
    pub(super) async fn recover(&mut self) {
        while next_requested(self.shape, &maintenances(self.sim)).is_some()
            || !end::unfinished(self.sim, self.shape).is_empty()
        {
            let maintenances = maintenances(self.sim);
            // After a failed run the window starts no other, and a request may have been deleted with its Maintenance.
            let went_wrong = |maintenance: &Value| {
                matches!(phase(maintenance), "Held" | "Failed" | "Cancelled")
                    || is_blocked(maintenance, "/gate", "window")
            };
            let idle = !maintenances.iter().any(|maintenance| is_active(maintenance))
                && self.sim.cluster.clock().now() >= self.requests_due;
            if self.unattended && (idle || maintenances.iter().any(|maintenance| went_wrong(maintenance))) {
                self.unattended = false;
                self.annotate();
            }
            for maintenance in &maintenances {
                self.intervene(maintenance).await;
            }
            self.uncordon_as_advised(&maintenances).await;
            home_apps::bring_back(self.sim);
            if self.person.is_shut_down() && self.person.was_told(super::START_ADVICE) {
                drop(self.person.start_and_answer(false).await);
            }
            if end::unverified(self.sim).iter().any(|why| why.contains(Reason::CoreDNSReplicasColocated.as_str())) {
                self.spread_dns().await;
            }
            self.advance().await;
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn intervene(&self, maintenance: &Value) {
        let (name, now) = (object::name(maintenance), self.sim.cluster.clock().now());
        let held_long = || object::time(maintenance, "/status/heldAt").is_some_and(|at| now > at + HELD_GRACE_PERIOD);
        let send = |field, accept| self.person.send_to(name, field, accept);
        if is_active(maintenance) && is_blocked(maintenance, "/reason", Reason::CoreDNSReplicasColocated.as_str()) {
            self.spread_dns().await;
        }
        match (phase(maintenance), object::text(maintenance, "/status/outcome")) {
            ("Pending", _)
                if !self.unattended && object::text(maintenance, "/spec/trigger") != Trigger::Manual.as_str() =>
            {
                send(Field::Cancel, false).await;
            }
            ("Held", "NodeDidNotReboot" | "ActionFailed") => send(Field::Cancel, true).await,
            ("Held", _) if held_long() => send(Field::Resume, false).await,
            _ => {}
        }
    }

    /// Removes a cordon that a run has left with that advice, once the later runs, which keep it, have ended.
    async fn uncordon_as_advised(&self, maintenances: &[Arc<Value>]) {
        for &node in &self.shape.requested {
            let runs = || maintenances.iter().filter(|run| node_of(run) == node);
            let has_cordoned =
                |run: &&Arc<Value>| run.at("/status/node").is_some_and(|state| state["wasUnschedulable"] != true);
            let last = runs().filter(has_cordoned).max_by_key(|run| object::time(run, "/status/stepStartedAt"));
            let advice = format!("kubectl uncordon {node}");
            let is_advised = last.is_some_and(|run| run["status"]["warnings"].to_string().contains(&advice));

            let is_left = self.sim.object(&ObjectKey::node(node)).is_some_and(|node| is_cordoned(&node));
            if is_advised && is_left && !runs().any(|run| in_flight(run)) {
                self.person.set_cordon(node, false).await;
            }
        }
    }

    /// Running pods are never rescheduled, so delete one of two CoreDNS pods that share a node.
    async fn spread_dns(&self) {
        let pods: Vec<_> = self.sim.cluster.lock().store.all("", "pods").cloned().collect();
        let dns = pods.iter().filter(|pod| label(pod, "k8s-app") == Some("kube-dns") && object::is_true(pod, "Ready"));
        if let [first, other] = dns.collect::<Vec<_>>()[..]
            && node_of(first) == node_of(other)
        {
            self.person.delete(&format!("/api/v1/namespaces/kube-system/pods/{}", object::name(first))).await;
        }
    }

    /// Restarts k3s when a run has committed, and requests the next node when no run is active.
    async fn advance(&mut self) {
        let maintenances = maintenances(self.sim);
        let restarts = self.shape.method == RequestMethod::Restart;
        if let Some(maintenance) = maintenances.iter().find(|maintenance| is_active(maintenance)) {
            if restarts
                && maintenance.at("/status/committedAt").is_some()
                && maintenance.at("/spec/actionDone").is_none()
            {
                self.sim.with(|world, inner, now| world.restart_k3s(inner, node_of(maintenance), RESTART, now));
                sleep(RESTART).await;
                self.person.send_to(object::name(maintenance), Field::ActionDone, false).await;
            }
        } else if let Some(node) = next_requested(self.shape, &maintenances).filter(|_| !self.unattended) {
            self.requests += 1;
            let (scope, action) = if restarts { ("service-restart", "external") } else { ("reboot", "pod") };
            self.person
                .create_request(
                    (&format!("{node}-asked{}", self.requests), node),
                    Trigger::Manual,
                    scope,
                    action,
                    false,
                )
                .await;
        }
    }

    /// Sets or removes the reboot annotation on all requested nodes, or removes their files.
    fn annotate(&self) {
        if matches!(self.shape.method, RequestMethod::File { .. }) {
            for node in self.shape.requested.iter().filter(|_| !self.unattended) {
                self.sim.with(|_, inner, _| inner.store.remove(&HostFault::NeedsReboot.key(node)));
            }
            return;
        }

        let change = |node: &mut Value| {
            let annotations = object::map(&mut node["metadata"], "annotations");
            if self.unattended {
                annotations.insert(names::ANNOTATION_REBOOT_REQUESTED.to_owned(), json!("a new kernel"));
            } else {
                annotations.remove(names::ANNOTATION_REBOOT_REQUESTED);
            }

            // An API server stores no empty map, so the next writer must not appear to remove it.
            if annotations.is_empty() {
                object::map(node, "metadata").remove("annotations");
            }
        };
        for node in &self.shape.requested {
            self.sim.with(|_, inner, _| inner.store.edit(&ObjectKey::node(node), change));
        }
    }
}

/// Whether a Maintenance has a blocking finding with this field value.
fn is_blocked(maintenance: &Value, field: &str, value: &str) -> bool {
    let mut findings = maintenance.at("/status/findings").and_then(Value::as_array).into_iter().flatten();
    findings.any(|finding| object::text(finding, field) == value && object::text(finding, "/status") == "block")
}

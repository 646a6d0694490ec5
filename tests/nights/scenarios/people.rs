//! Simulated users and programs. They use the same port as the CLI.

mod shutdown;
mod stops;

use std::time::Duration;

use kube::api::Patch;
use maint_core::api::v1alpha1::{Acceptance, Maintenance, MaintenanceSpec, OperatorCommand};
use maint_core::api::{Author, Time, Trigger};
use maint_core::facts::{Node, Source as _};
use maint_engine::client::api;
use maint_engine::controller::KubeMaintenances;
use maint_engine::execute::{Calls as _, WriteError};
use maint_engine::request::{Field, Requests};
use maint_engine::runtime::Clock;
use serde_json::{Value, json};

use super::kured::maintenance_key;
use super::transport::TransportCalls;
use super::{MAINTENANCE, Simulation, TARGET};
use crate::apiserver::ObjectKey;
use crate::apiserver::object::At as _;
use crate::clock::sleep;

/// A user with operator permissions.
pub struct Person<'a> {
    sim: &'a Simulation,
    requests: Requests,
    calls: TransportCalls,
    maintenances: KubeMaintenances,
    name: &'static str,
}

impl<'a> Person<'a> {
    /// Creates a user or a program with this client name.
    pub fn new(sim: &'a Simulation, name: &'static str) -> Self {
        let clock = Clock::simulated(sim.cluster.clock().now());
        let calls = sim.calls(name, vec![2, 1, 0], &clock);
        let maintenances = KubeMaintenances::new(sim.failover(name, &[2, 1, 0]), clock.clone());
        let requests = Requests::with_calls(calls.clone(), clock, sim.settings.namespace.clone());
        Self { sim, requests, calls, maintenances, name }
    }

    fn command(&self) -> OperatorCommand {
        let at = Time::from(self.sim.cluster.clock().now());
        OperatorCommand::new(&Author::new(self.name, Some(self.name)), at)
    }

    /// Creates a manual request for the target.
    pub async fn request(&self, scope: &str, action: &str, command_waits: bool) {
        self.create_request((MAINTENANCE, TARGET), Trigger::Manual, scope, action, command_waits).await;
    }

    /// Requests a reboot of any node with the pod action.
    pub async fn request_reboot(&self, maintenance: &str, node: &str) {
        self.create_request((maintenance, node), Trigger::Manual, "reboot", "pod", false).await;
    }

    /// Creates an unattended request for the target.
    pub async fn request_unattended(&self, scope: &str, action: &str) {
        self.create_request((MAINTENANCE, TARGET), Trigger::Unattended, scope, action, false).await;
    }

    pub(crate) async fn create_request(
        &self,
        (name, node): (&str, &str),
        trigger: Trigger,
        scope: &str,
        action: &str,
        command_waits: bool,
    ) {
        let spec = MaintenanceSpec {
            node_name: node.to_owned(),
            scope: scope.to_owned(),
            action: action.into(),
            trigger: trigger.into(),
            requested_by: self.name.to_owned(),
            requested_by_username: Some(self.name.to_owned()),
            reason: "a new kernel".to_owned(),
            command_waits,
            start_timeout_seconds: Some(3600),
            ..MaintenanceSpec::default()
        };
        self.create(&Maintenance::new(name, spec)).await;
    }

    /// Creates a Maintenance unless one with that name exists.
    pub(crate) async fn create(&self, maintenance: &Maintenance) {
        loop {
            match self.requests.create(maintenance).await {
                Ok(_) | Err(WriteError::Conflict(_)) => return,
                Err(_) => sleep(Duration::from_secs(1)).await,
            }
        }
    }

    /// Creates a request that replaces the node's pending ones, as `maint reboot` does.
    pub(super) async fn replace(&self, name: &str, spec: MaintenanceSpec) -> Result<Maintenance, WriteError> {
        for pending in self.active_of(&spec.node_name).await? {
            self.requests.supersede(pending.name(), name).await?;
        }
        self.requests.create(&Maintenance::new(name, spec)).await
    }

    /// Writes an operator command to the target's Maintenance, retrying until it succeeds.
    pub async fn send(&self, field: Field) {
        self.send_to(MAINTENANCE, field, false).await;
    }

    /// Writes an operator command to any Maintenance, optionally with `--accept`. Retries while the Maintenance exists.
    pub async fn send_to(&self, maintenance: &str, field: Field, accept: bool) {
        let command = OperatorCommand { accept, ..self.command() };
        while self.requests.send_command(maintenance, field, &command, None).await.is_err()
            && self.sim.object(&maintenance_key(maintenance)).is_some()
        {
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Acts like `maint report post-check --accept`.
    pub(super) async fn accept_report(&self, report: &str, acceptance: &Acceptance) {
        let key = ObjectKey::new("maint.dev", "maintenancereports", "", report);
        while self.requests.accept(report, acceptance).await.is_err() && self.sim.object(&key).is_some() {
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Acts like `kubectl cordon` or `kubectl uncordon`. Changes nothing if the node is already in that state.
    pub async fn set_cordon(&self, node: &str, on: bool) {
        let (nodes, kubectl) = (api::of_source(&Node::SPEC, None), api::patch_as("kubectl-cordon"));
        let patch = Patch::Merge(json!({"spec": {"unschedulable": on.then_some(true)}}));
        let Ok(request) = nodes.patch(node, &kubectl, &patch) else { return };
        while self.calls.call(request.clone()).await.is_err() {
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Whether kubectl owns the node's cordon.
    pub fn has_cordoned(&self, node: &str) -> bool {
        let Some(node) = self.sim.object(&ObjectKey::node(node)) else { return false };
        let entries = node.at("/metadata/managedFields").and_then(Value::as_array);
        entries.into_iter().flatten().any(|entry| {
            entry.at("/manager").and_then(Value::as_str) == Some("kubectl-cordon")
                && entry.at("/fieldsV1/f:spec/f:unschedulable").is_some()
        })
    }

    /// Tries `kubectl delete` on a path once. Returns whether it succeeded.
    pub async fn delete(&self, path: &str) -> bool {
        let Ok(request) = http::Request::delete(path).body(b"{}".to_vec()) else { return false };
        self.calls.call(request).await.is_ok()
    }

    /// Acts like `maint notify test`, without waiting for the result.
    #[cfg(test)]
    pub async fn request_notify_test(&self, id: &str) {
        let request = json!({"id": id, "by": self.name, "at": Time::from(self.sim.cluster.clock().now())});
        while self.requests.set_control(maint_core::api::names::NOTIFY_TEST_KEY, Some(&request)).await.is_err() {
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Acts like `maint breaker reset`.
    pub async fn reset_breaker(&self) {
        let now = Time::from(self.sim.cluster.clock().now());
        let reset = json!({"by": self.name, "at": now, "through": now});
        let key = maint_core::api::names::CONTROL_BREAKER_RESET_KEY;
        while self.requests.set_control(key, Some(&reset)).await.is_err() {
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Sets or clears the halt.
    pub async fn set_halt(&self, on: bool) {
        let since = Time::from(self.sim.cluster.clock().now());
        let halt = json!({"by": self.name, "reason": "wait", "since": since});
        while self.requests.halt(on.then_some(&halt)).await.is_err() {
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Holds or releases the target.
    pub async fn set_hold(&self, on: bool) {
        self.set_node_hold(TARGET, on).await;
    }

    /// Holds or releases any node.
    pub async fn set_node_hold(&self, node: &str, on: bool) {
        let since = Time::from(self.sim.cluster.clock().now());
        let hold = json!({"by": self.name, "reason": "mine", "since": since});
        while self.requests.hold(node, on.then_some(&hold), None).await.is_err() {
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Waits for a valid grant and claims the command by compare-and-swap. Returns whether the claim succeeded.
    pub async fn claim(&self) -> bool {
        loop {
            sleep(Duration::from_millis(700)).await;
            let Some(maintenance) = self.sim.maintenance() else { return false };
            if maintenance.phase().is_terminal() {
                return false;
            }
            let now = self.sim.cluster.clock().now();
            let valid = maintenance
                .status
                .as_ref()
                .and_then(|status| status.intent.as_ref())
                .is_some_and(|intent| intent.valid_until.instant().is_some_and(|until| now < until));
            if !valid || maintenance.spec.claimed.is_some() {
                continue;
            }
            let version = maintenance.metadata.resource_version.as_deref();
            // Retry on a conflict.
            if self.requests.send_command(MAINTENANCE, Field::Claimed, &self.command(), version).await.is_ok() {
                return true;
            }
        }
    }

    /// Reboots the target.
    pub fn reboot(&self) {
        let down = super::defaults::timing().reboot;
        self.sim.with(|world, inner, now| world.reboot(inner, TARGET, down, now));
    }
}

//! A user's `halt`, `hold`, `skip` and `cancel`, by the code of those commands. What they say is recorded for
//! `stop-is-final`. A command that fails says nothing.

use jiff::Timestamp;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Halt, Hold};
use maint_core::facts::stop::{Stop, StopEffect, Stopped, hold_for_skip};
use maint_core::facts::{Fields, Node, Source as _};
use maint_engine::controller::MaintenanceStore as _;
use maint_engine::execute::WriteError;
use maint_engine::request::Stops;
use serde_json::json;

use super::Person;
use crate::apiserver::ObjectKey;
use crate::truth::Statement;

impl Person<'_> {
    pub(super) const fn stops(&self) -> Stops<'_> {
        Stops { requests: &self.requests, maintenances: &self.maintenances }
    }

    /// The node's unfinished Maintenances.
    pub(crate) async fn active_of(&self, node: &str) -> Result<Vec<Maintenance>, WriteError> {
        let mut runs = self.maintenances.unfinished().await?;
        runs.retain(|run| run.spec.node_name == node);
        Ok(runs)
    }

    /// `maint halt`
    pub(crate) async fn halt(&self, until: Option<Timestamp>) -> Result<(), WriteError> {
        let (step, since) = (self.last_step(), self.sim.cluster.clock().now());
        let reason = format!("step {step}");
        let halt = Halt { by: self.name.to_owned(), username: None, reason: reason.clone(), since, until };
        self.requests.halt(Some(&json!(halt))).await?;
        let runs = self.stops().after_halt().await?;
        self.report(step, runs, |except| Some(Statement::Halted { reason: reason.clone(), except })).await;
        Ok(())
    }

    /// `maint hold`
    pub(crate) async fn hold(&self, node: &str, until: Option<Timestamp>) -> Result<(), WriteError> {
        self.place(node, &self.new_hold(until, false), None).await
    }

    /// `maint skip`, for a window that closes at `until`.
    pub(crate) async fn skip(&self, name: &str, until: Timestamp) -> Result<(), WriteError> {
        if self.active_of(name).await?.iter().any(|run| Stop::Skip.effect(run) == StopEffect::TooLate) {
            return Ok(());
        }
        let stored = self.sim.object(&ObjectKey::node(name)).unwrap_or_default();
        let Ok(node) = Fields::root("Node", &stored).and_then(|root| Node::decode(&root)) else { return Ok(()) };
        match hold_for_skip(&node.hold(self.sim.cluster.clock().now()), self.new_hold(Some(until), true)) {
            Some(hold) => self.place(name, &hold, Some(&node.metadata.resource_version)).await,
            None => Ok(()),
        }
    }

    /// `maint cancel NODE`
    pub(crate) async fn cancel(&self, node: &str) -> Result<(), WriteError> {
        let (step, mut runs) = (self.last_step(), Vec::new());
        for run in self.active_of(node).await? {
            runs.push(self.stops().cancel(&run, &self.command()).await?);
        }
        self.report(step, runs, |_| None).await;
        Ok(())
    }

    /// Ctrl-C in `maint reboot` for several nodes.
    pub(crate) async fn interrupt(&self, roll: &mut [Maintenance]) -> Result<(), WriteError> {
        let step = self.last_step();
        for run in roll.iter_mut().rev() {
            if self.stops().withdraw(run, &self.command()).await? {
                self.record(step, [ends(run)]);
            }
        }
        Ok(())
    }

    fn new_hold(&self, until: Option<Timestamp>, skip: bool) -> Hold {
        Hold { by: self.name.to_owned(), username: None, reason: format!("step {}", self.last_step()), until, skip }
    }

    async fn place(&self, node: &str, hold: &Hold, version: Option<&str>) -> Result<(), WriteError> {
        let step = self.last_step();
        self.requests.hold(node, Some(&json!(hold)), version).await?;
        let runs = self.stops().after_hold(node, hold).await?;
        let on_hold = || Statement::OnHold { reason: hold.reason.clone(), node: node.to_owned() };
        self.report(step, runs, |except| except.is_empty().then(on_hold)).await;
        Ok(())
    }

    /// Records what the command says if it finds no leader, and what it says after it has waited for one. `of_nodes`
    /// gets the nodes that may still reboot.
    async fn report(&self, step: u64, mut runs: Vec<Stopped>, of_nodes: impl Fn(Vec<String>) -> Option<Statement>) {
        let record = |runs: &[Stopped]| {
            let unstopped = runs.iter().filter(|stopped| !stopped.effect().prevents_action());
            self.record(step, of_nodes(unstopped.map(|stopped| stopped.run.spec.node_name.clone()).collect()));
            let ending = runs.iter().filter(|stopped| stopped.effect() == StopEffect::Ends);
            self.record(step, ending.map(|stopped| ends(&stopped.run)));
        };
        record(&runs);
        self.stops().confirm(&mut runs).await;
        record(&runs);
    }

    pub(super) fn record(&self, step: u64, statements: impl IntoIterator<Item = Statement>) {
        let known = &mut self.sim.cluster.lock().trace.truth.statements;
        for entry in statements.into_iter().map(|statement| (statement, step)) {
            if !known.contains(&entry) {
                known.push(entry);
            }
        }
    }

    pub(super) fn last_step(&self) -> u64 {
        self.sim.cluster.lock().trace.number()
    }
}

fn ends(run: &Maintenance) -> Statement {
    Statement::Ends { uid: run.metadata.uid.clone().unwrap_or_default(), node: run.spec.node_name.clone() }
}

//! Writes a stop to the runs that it affects, and waits for the result. The commands and the simulator share this code.

use std::borrow::BorrowMut;
use std::time::Duration;

use kube::api::Patch;
use maint_core::api::names::{ANNOTATION_HALTED_VERSION, ANNOTATION_REPEATS, ANNOTATION_STOPPED};
use maint_core::api::v1alpha1::{Maintenance, OperatorCommand};
use maint_core::api::{Hold, Phase};
use maint_core::facts::stop::{self, ROLLBACK_SECONDS, Stop, StopEffect, Stopped};
use maint_core::mutant;
use serde_json::{Value, json};

use super::Requests;
use super::{Field, USER_MANAGER, command_patch};
use crate::client::api::{self, patch_as};
use crate::controller::MaintenanceStore;
use crate::execute::{WriteError, decode};

/// How long a command waits for the leader, which reads each run at least every ten seconds.
pub const LEADER_TIMEOUT: Duration = Duration::from_secs(15);
/// How much longer it waits for a rollback to show whether an offered action has started.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(ROLLBACK_SECONDS.unsigned_abs() + LEADER_TIMEOUT.as_secs());
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Stops runs on behalf of a user.
pub struct Stops<'a> {
    /// Sends the writes.
    pub requests: &'a Requests,
    /// Reads the runs.
    pub maintenances: &'a dyn MaintenanceStore,
}

impl Stops<'_> {
    /// Applies a halt that is already stored to all unfinished runs.
    /// Fails if they cannot be listed.
    pub async fn after_halt(&self) -> Result<Vec<Stopped>, WriteError> {
        let runs = self.unfinished(|_| true).await?;
        Ok(self.annotate(Stop::Halt, runs, halt_annotations).await)
    }

    /// Applies a hold that is already stored to the node's unfinished runs.
    /// Fails if they cannot be listed.
    pub async fn after_hold(&self, node: &str, hold: &Hold) -> Result<Vec<Stopped>, WriteError> {
        let copy = json!(Hold { username: None, ..hold.clone() }).to_string();
        let runs = self.unfinished(|run| run.spec.node_name == node).await?;
        Ok(self.annotate(Stop::from_hold(hold), runs, |_| json!({ANNOTATION_STOPPED: copy})).await)
    }

    /// Cancels a run. If it is a finished request that the leader has just repeated, the result is for the repetition.
    /// Fails if a cancel may not have been stored.
    pub async fn cancel(&self, run: &Maintenance, command: &OperatorCommand) -> Result<Stopped, WriteError> {
        let mut stopped = Stopped::new(Stop::Cancel, run.clone());
        stopped.run = self.patch(run, command_patch(Field::Cancel, command)).await?;
        if stopped.run.phase().is_terminal() {
            // A repetition that is created after this list reads the cancel before it starts.
            for repeated in self.unfinished(|other| other.annotation(ANNOTATION_REPEATS) == Some(run.name())).await? {
                stopped = Stopped::new(Stop::Cancel, repeated);
                stopped.run = self.patch(&stopped.run, command_patch(Field::Cancel, command)).await?;
            }
        }
        Ok(stopped)
    }

    /// Cancels a request unless it has started or is already cancelled, and updates `run`. Returns whether it ends by
    /// this call.
    /// Fails if the cancel may not have been stored.
    pub async fn withdraw(&self, run: &mut Maintenance, command: &OperatorCommand) -> Result<bool, WriteError> {
        self.reread(run).await;
        if run.phase() != Phase::Pending || run.spec.cancel.is_some() {
            return Ok(false);
        }
        let stopped = self.cancel(run, command).await?;
        let ends = stopped.effect() == StopEffect::Ends;
        *run = stopped.run;
        Ok(ends)
    }

    /// Waits until the leader has handled the stops and their effects are known, or until that has taken too long.
    pub async fn confirm(&self, runs: &mut [Stopped]) {
        self.wait(runs, LEADER_TIMEOUT, |stopped| stopped.is_handled() && has_known_effect(stopped)).await;
        self.wait(runs, ROLLBACK_TIMEOUT, |stopped| has_known_effect(stopped) || !is_rolling_back(stopped)).await;
    }

    /// Rereads the runs until `is_done` is true of each, at least once and for at most `limit`. Returns whether it is.
    pub async fn wait<T: BorrowMut<Maintenance>>(
        &self,
        runs: &mut [T],
        limit: Duration,
        is_done: impl Fn(&T) -> bool,
    ) -> bool {
        let clock = &self.requests.clock;
        let started = clock.instant();
        loop {
            for run in runs.iter_mut().filter(|run| !is_done(run)) {
                self.reread(T::borrow_mut(run)).await;
            }
            let are_done = runs.iter().all(&is_done);
            if are_done || clock.instant().duration_since(started) >= limit {
                return are_done;
            }
            clock.sleep(POLL_INTERVAL).await;
        }
    }

    /// After a failed read, the last known state stands.
    async fn reread(&self, run: &mut Maintenance) {
        if let Ok(Some(newer)) = self.maintenances.get(run.name()).await
            && newer.metadata.uid == run.metadata.uid
        {
            *run = newer;
        }
    }

    async fn unfinished(&self, is_wanted: impl Fn(&Maintenance) -> bool) -> Result<Vec<Maintenance>, WriteError> {
        let mut runs = self.maintenances.unfinished().await?;
        runs.retain(|run| !run.phase().is_terminal() && is_wanted(run));
        Ok(runs)
    }

    async fn annotate(
        &self,
        stop: Stop,
        runs: Vec<Maintenance>,
        annotations: impl Fn(&Maintenance) -> Value,
    ) -> Vec<Stopped> {
        let mut all: Vec<Stopped> = runs.into_iter().map(|run| Stopped::new(stop, run)).collect();
        mutant!(StopsUnordered => return all);
        for stopped in all.iter_mut().filter(|stopped| stop::needs_write(&stopped.run)) {
            match self.patch(&stopped.run, json!({"metadata": {"annotations": annotations(&stopped.run)}})).await {
                Ok(run) => stopped.run = run,
                Err(error) => stopped.unordered = Some(format!("cannot write to the run ({error})")),
            }
        }
        all
    }

    /// Returns the run as this write left it.
    async fn patch(&self, run: &Maintenance, patch: Value) -> Result<Maintenance, WriteError> {
        let request = api::all::<Maintenance>().patch(run.name(), &patch_as(USER_MANAGER), &Patch::Merge(patch))?;
        decode(&*self.requests.calls.call(request).await?)
    }
}

fn halt_annotations(run: &Maintenance) -> Value {
    json!({ANNOTATION_HALTED_VERSION: run.metadata.resource_version})
}

fn has_known_effect(stopped: &Stopped) -> bool {
    stopped.effect() != StopEffect::Unknown
}

/// Whether the command asks for a rollback, and the run is in one.
fn is_rolling_back(stopped: &Stopped) -> bool {
    stopped.stop.rolls_back() && stopped.run.phase() == Phase::BackingOut
}

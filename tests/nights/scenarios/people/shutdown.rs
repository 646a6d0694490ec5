//! A user's `shutdown` and `start`, by the code of those commands. A success is recorded for `shutdown-is-clean`.

use std::sync::Arc;
use std::time::Duration;

use maint_core::api::names::SHUTDOWN_POLICY;
use maint_core::shutdown::{Ending, Procedure, Waiting};
use maint_engine::observe::Observer;
use maint_engine::request::{Outcome, Shutdowns, StartError, Started};
use maint_engine::runtime::Clock;

use super::Person;
use crate::apiserver::ObjectKey;
use crate::truth::Statement;
use crate::typed::TypedServers;

impl Person<'_> {
    fn observer(&self) -> Observer {
        let (sim, clock) = (self.sim, Clock::simulated(self.sim.cluster.clock().now()));
        let servers = TypedServers::new(Arc::clone(&sim.cluster), self.name);
        Observer::new(sim.reader(self.name, vec![2, 1, 0], &clock), servers, Arc::clone(&sim.settings), clock)
    }

    /// The verdict and the warnings of `maint shutdown --dry-run`.
    #[cfg(test)]
    pub(crate) async fn plan_shutdown(&self) -> (maint_core::api::Verdict, Vec<String>) {
        use maint_core::shutdown::{Plan, SOURCES};

        let (observer, settings) = (self.observer(), &self.sim.settings);
        let facts = Shutdowns { stops: self.stops(), observe: &observer, settings }.facts(&SOURCES).await;
        let plan = Plan::build(&facts, settings, None);
        (plan.verdict(), plan.warnings(&facts, settings, 900).iter().map(ToString::to_string).collect())
    }

    /// `maint shutdown --yes --deadline`
    pub(crate) async fn shut_down(&self, seconds: u32) -> Outcome {
        let (observer, command) = (self.observer(), self.command());
        let shutdowns = Shutdowns { stops: self.stops(), observe: &observer, settings: &self.sim.settings };
        let mut procedure = Procedure::new(self.name.to_owned(), None, self.sim.cluster.clock().now(), seconds.into());

        let limit = Duration::from_secs(seconds.into());
        let outcome = shutdowns.shut_down(&mut procedure, limit, &|_| command.clone(), &mut |_| {}).await;
        self.record(self.last_step(), (outcome == Outcome::Ended(Ending::Stopped)).then_some(Statement::Stopped));
        drop(shutdowns.store_failure(&mut procedure, Some(&outcome)).await);
        outcome
    }

    /// Whether the active shutdown, if any, is stored as finished. That is judged like the exit code 0.
    #[cfg(test)]
    pub(crate) async fn has_finished_shutdown(&self) -> Option<bool> {
        use maint_core::api::{ShutdownResult, SourceId};

        let (observer, settings) = (self.observer(), &self.sim.settings);
        let facts =
            Shutdowns { stops: self.stops(), observe: &observer, settings }.facts(&[SourceId::ConfigMaps]).await;
        let is_finished = facts.shutdown(settings).active()?.result() == ShutdownResult::Finished;
        self.record(self.last_step(), is_finished.then_some(Statement::Stopped));
        Some(is_finished)
    }

    /// Whether the policy of a shutdown exists.
    pub(crate) fn is_shut_down(&self) -> bool {
        let (group, resource) = ("admissionregistration.k8s.io", "validatingadmissionpolicybindings");
        self.sim.object(&ObjectKey::new(group, resource, "", SHUTDOWN_POLICY)).is_some()
    }

    /// `maint start --yes`
    pub(crate) async fn start(&self) -> Result<bool, StartError> {
        self.start_and_answer(true).await
    }

    /// `maint start`, with this answer to whether the pods that cannot return are released.
    pub(crate) async fn start_and_answer(&self, releases: bool) -> Result<bool, StartError> {
        Ok(self.start_with_prompt(&mut |_| releases).await?.was_shut_down)
    }

    /// `maint start`, where `prompt` is what the user does and answers when pods cannot return.
    pub(crate) async fn start_with_prompt(
        &self,
        prompt: &mut (dyn FnMut(&Waiting) -> bool + Send),
    ) -> Result<Started, StartError> {
        let shutdowns = Shutdowns { stops: self.stops(), observe: &self.observer(), settings: &self.sim.settings };
        shutdowns.start(&mut |_| {}, prompt).await
    }

    /// Whether a notification has had this text.
    pub(crate) fn was_told(&self, part: &str) -> bool {
        self.sim.mail.notifications().iter().any(|(_, text)| text.contains(part))
    }
}

//! The attempts of one step of a hook. An attempt is persisted before its Job is created or its request is sent.

use super::job::{self, JobState};
use crate::api::v1alpha1::{HookStage, HookState, HookStepStatus};
use crate::api::{Outcome, Phase, Time, after, names};
use crate::code;
use crate::facts::stop::LATE_CREATE_SECONDS;
use crate::run::actions::failure;
use crate::run::effect::{Effect, HookAttempt};
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::text::{excerpt, hash};

/// The delay before another attempt, for each failure so far.
const RETRY_SECONDS: i64 = 30;
/// How long the pod of a deleted Job may take to terminate.
const STOP_SECONDS: i64 = 300;
/// How long a new Job is polled often. Each poll also reads the facts of the phase.
const FAST_POLLS_SECONDS: i64 = 30;
const NOT_CONFIGURED: &str = "it is no longer configured";

/// A copy of one step's record. Changes take effect in [`Self::store`].
struct StepCopy {
    index: usize,
    hook: String,
    stage: HookStage,
    stored: HookStepStatus,
}

impl StepCopy {
    fn for_hook(run: &Run<'_>, index: usize, stage: HookStage) -> Option<Self> {
        let hook = run.status.hooks.get(index)?;
        Some(Self { index, hook: hook.name.clone(), stage, stored: hook.step(stage)?.clone() })
    }

    fn all(run: &Run<'_>) -> Vec<Self> {
        let steps =
            (0..run.status.hooks.len()).flat_map(|index| HookStage::ALL.iter().map(move |stage| (index, *stage)));
        steps.filter_map(|(index, stage)| Self::for_hook(run, index, stage)).collect()
    }

    fn store(self, run: &mut Run<'_>) {
        let Some(hook) = run.status.hooks.get_mut(self.index) else { return };
        hook.started |= self.stored.attempt > 0;
        match self.stage {
            HookStage::Pre => hook.pre = Some(self.stored),
            HookStage::Post => hook.post = Some(self.stored),
        }
    }

    fn title(&self) -> String {
        format!("{}-hook {}", self.stage, self.hook)
    }

    /// It is derived again each time, so that the status cannot direct a deletion at another Job.
    fn id(&self, run: &Run<'_>) -> String {
        format!("{}-{}-{}-{:012x}", self.hook, self.stage, self.stored.attempt, hash(run.uid()) >> 16)
    }

    fn is_job(&self) -> bool {
        !self.stored.job.is_empty()
    }

    fn start(&mut self, run: &mut Run<'_>, is_job: bool, timeout_seconds: i64) {
        let deadline = after(run.input.now, timeout_seconds);
        self.stored = HookStepStatus {
            state: HookState::Running.into(),
            attempt: self.stored.attempt.saturating_add(1),
            failures: self.stored.failures,
            deadline: Time::from(deadline),
            ..HookStepStatus::default()
        };
        if is_job {
            self.stored.job = self.id(run);
        }
        let how = if is_job { format!("Job {}/{}", names::HOOKS, self.stored.job) } else { "HTTP call".to_owned() };
        run.note(format!("{} started: {how}", self.title()));
        run.extend_deadline(deadline);
    }

    fn pass(&mut self, run: &mut Run<'_>) {
        self.stored.state = HookState::Passed.into();
        self.stored.message.clear();
        report(run, format!("{} passed", self.title()));
    }

    /// Ends a running attempt. Its Job must stop before anything else follows.
    fn fail(&mut self, run: &mut Run<'_>, why: &str) {
        excerpt(why).trim_end_matches(['.', ':', ',', ' ']).clone_into(&mut self.stored.message);
        report(run, format!("{} failed: {}", self.title(), self.stored.message));
        if !self.is_job() {
            return self.count_failure(run);
        }
        self.stored.state = HookState::Stopping.into();
        self.stored.not_before = Time::from(after(run.input.now, LATE_CREATE_SECONDS));
        self.stored.deadline = Time::from(after(run.input.now, STOP_SECONDS));
    }

    fn count_failure(&mut self, run: &Run<'_>) {
        let stored = &mut self.stored;
        stored.failures = stored.failures.saturating_add(1);
        let attempts = run.input.settings.hook(&self.hook).map_or(0, |hook| hook.post_attempts);
        let retries = self.stage == HookStage::Post && stored.failures < attempts;
        stored.state = (if retries { HookState::Waiting } else { HookState::Failed }).into();
        stored.not_before = Time::from(after(run.input.now, RETRY_SECONDS.saturating_mul(stored.failures)));
    }

    fn observe_call(&mut self, run: &mut Run<'_>) {
        let (id, response) = (self.id(run), run.input.hook_response);
        match response.filter(|response| response.id == id).map(|response| &response.result) {
            Some(Ok(())) => self.pass(run),
            Some(Err(why)) => self.fail(run, why),
            None if has_come(run, &self.stored.deadline) => self.fail(run, "timed out without a response"),
            None => {}
        }
    }

    fn observe_job(&mut self, run: &mut Run<'_>) {
        let id = self.id(run);
        let why = match (job::find(run, &id), failure::final_rejection(run, &id)) {
            (JobState::Complete, _) => return self.pass(run),
            (JobState::Failed(reason), _) => job::describe_failure(run, &id, reason),
            (JobState::Missing, _) if self.stored.job_seen => "its Job was deleted".to_owned(),
            (JobState::Missing, Some(why)) => format!("its Job was rejected (see {}): {why}", code!("maint doctor")),
            (found, _) if has_come(run, &self.stored.deadline) => job::describe_timeout(run, &id, found),
            (found, _) => {
                self.stored.job_seen |= matches!(found, JobState::Unfinished(_));
                return;
            }
        };
        self.fail(run, &why);
    }

    fn observe_stop(&mut self, run: &mut Run<'_>) {
        let id = self.id(run);
        let is_over = match job::find(run, &id) {
            JobState::Complete if self.stage == HookStage::Post => return self.pass(run),
            JobState::Complete | JobState::Failed(_) => true,
            // A request to create the Job may still be on its way.
            JobState::Missing => has_come(run, &self.stored.not_before),
            JobState::Unreadable | JobState::Unfinished(_) => false,
        };
        if is_over && job::has_no_live_pod(run, &id) {
            self.count_failure(run);
        } else if cannot_stop(run, &self.stored) {
            let why = format!("Job {}/{id} could not be stopped", names::HOOKS);
            run.warn(&why);
            if self.stage == HookStage::Post {
                (self.stored.state, self.stored.message) = (HookState::Failed.into(), why);
            } else if let Some(post) = run.status.hooks.get_mut(self.index).and_then(|hook| hook.post.as_mut())
                && post.state() == HookState::Waiting
            {
                (post.state, post.message) = (HookState::Failed.into(), format!("it did not start, because {why}"));
            }
        }
    }
}

/// Whether this time has been reached. An invalid one has.
fn has_come(run: &Run<'_>, time: &Time) -> bool {
    time.instant().is_none_or(|at| run.input.now >= at)
}

/// Whether maint has stopped waiting for the step's Job to terminate.
pub fn cannot_stop(run: &Run<'_>, step: &HookStepStatus) -> bool {
    step.state() == HookState::Stopping && has_come(run, &step.deadline)
}

fn report(run: &mut Run<'_>, message: String) {
    run.note(&message);
    if run.status.phase != Phase::Held {
        run.status.message = message;
    }
}

/// Records the results of the attempts in progress. A halt does not stop this.
pub fn evaluate(run: &mut Run<'_>) {
    if !run.input.maintenance.phase().is_in_flight() {
        return;
    }
    for mut step in StepCopy::all(run).into_iter().filter(|step| step.stored.is_active()) {
        match step.stored.state() {
            HookState::Running if step.is_job() => step.observe_job(run),
            HookState::Running => step.observe_call(run),
            _ => {}
        }
        if step.stored.state() == HookState::Stopping {
            step.observe_stop(run);
        }
        step.store(run);
    }
}

/// Starts the next attempt when it is due, and requests the Job or the call of the running one.
pub fn advance(run: &mut Run<'_>, index: usize, stage: HookStage) {
    let Some(mut step) = StepCopy::for_hook(run, index, stage) else { return };
    let hook = run.input.settings.hook(&step.hook);
    let configured = hook.and_then(|hook| Some((hook.step(stage)?.job.is_some(), hook.timeout_seconds)));
    match (step.stored.state(), configured) {
        (HookState::Waiting, None) => {
            (step.stored.state, step.stored.message) = (HookState::Failed.into(), NOT_CONFIGURED.to_owned());
            report(run, format!("{} failed: {NOT_CONFIGURED}", step.title()));
            run.requeue_in(0);
            return step.store(run);
        }
        (HookState::Waiting, Some((is_job, timeout))) if has_come(run, &step.stored.not_before) => {
            step.start(run, is_job, timeout);
        }
        _ => {}
    }
    run.status.message = match step.stored.state() {
        HookState::Running => format!("waiting for {}", step.title()),
        HookState::Stopping => format!("waiting for {} to stop", step.title()),
        _ => format!("{} failed and will be retried: {}", step.title(), step.stored.message),
    };
    if step.stored.state() == HookState::Running && configured.is_some_and(|(is_job, _)| is_job == step.is_job()) {
        let deadline = step.stored.deadline.instant().unwrap_or(run.input.now);
        let result = if stage == HookStage::Post { result_of(run) } else { "" };
        let attempt = HookAttempt { hook: step.hook.clone(), stage, id: step.id(run), result, deadline };
        if !step.is_job() {
            run.emit(Effect::CallHook(attempt));
        } else if !step.stored.job_seen {
            run.emit(Effect::CreateHookJob(attempt));
        }
        // Most Jobs are short. The response to a call triggers a step.
        let started = configured.map_or(deadline, |(_, timeout)| after(deadline, -timeout));
        if step.is_job() && run.input.now < after(started, FAST_POLLS_SECONDS) {
            run.requeue_in(FAST_POLL_SECONDS);
        }
    }
    step.store(run);
}

fn result_of(run: &Run<'_>) -> &'static str {
    let status = &run.status;
    let has_acted = status.committed_at.is_some() || status.outcome == Outcome::AcceptedUnproven;
    match status.phase.effective() {
        Phase::BackingOut if !has_acted => "rolled-back",
        Phase::BackingOut => "unverified",
        _ if status.accepted_by.is_empty() => "verified",
        _ => "unverified",
    }
}

/// Stops the Job of a pre step, because the run is ending. An HTTP call cannot be recalled, so it is awaited.
pub fn abort(run: &mut Run<'_>, index: usize) {
    let Some(mut step) = StepCopy::for_hook(run, index, HookStage::Pre) else { return };
    if step.is_job() && step.stored.state() == HookState::Running {
        step.fail(run, "the run ended first");
    }
    run.status.message = format!("waiting for {} to stop", step.title());
    step.store(run);
}

/// Handles `maint resume`: each failed post step gets new attempts, once the Job of its pre step has stopped.
pub fn reset_failed(run: &mut Run<'_>) {
    for mut step in StepCopy::all(run) {
        match (step.stage, step.stored.state()) {
            (HookStage::Pre, HookState::Stopping) => {
                step.stored.deadline = Time::from(after(run.input.now, STOP_SECONDS));
            }
            (HookStage::Post, HookState::Failed) => {
                step.stored.state = HookState::Waiting.into();
                (step.stored.failures, step.stored.not_before) = (0, Time::default());
            }
            _ => {}
        }
        step.store(run);
    }
}

/// Deletes the Jobs that must stop, also under a halt.
pub fn delete_failed_jobs(run: &mut Run<'_>) {
    if !run.input.maintenance.phase().is_in_flight() {
        return;
    }
    for step in StepCopy::all(run).into_iter().filter(|step| step.stored.state() == HookState::Stopping) {
        if let JobState::Unfinished(found) = job::find(run, &step.id(run))
            && found.metadata.deletion_timestamp.is_none()
        {
            run.emit(Effect::DeleteHookJob { name: found.metadata.name.clone(), uid: found.metadata.uid.clone() });
        }
    }
}

//! The steps of `maint shutdown`: record, end the runs, block the scheduler, delete wave by wave, and wait for the volumes.
//!
//! Each step follows from fresh facts. Only the time limits and the counts are in memory, so a second command resets them.

mod document;
mod replacements;
mod runs;
mod waves;

use jiff::Timestamp;

use self::replacements::Replacements;
use self::waves::Waves;
use super::grant::Grant;
use super::plan::Plan;
use super::policy::Rules;
use super::record;
use super::remaining::{Remaining, Stays, attached_volumes};
use super::unread::Unread;
use super::warnings::Warning;
use crate::api::{Shutdown, ShutdownFailure, StoppedPods, after, names};
use crate::config::Settings;
use crate::facts::{Facts, Metadata, Observation, Restriction};
use crate::text::{count, list};

/// The runs get one part in this many of the time.
const RUN_SHARE: i64 = 3;
/// How long the volumes may take to detach if something else keeps the shutdown from succeeding.
const DETACH_SECONDS: i64 = 60;
/// How long a success waits for the examination of the hosts. It does not wait when the deadline is as near.
const REPORT_SECONDS: i64 = 15;
/// How often the command tries to give the service its right when nothing else is left to do.
const MAX_LAST_GRANTS: usize = 10;
/// The same for the containers in the document, which a pod that keeps crashing would change for ever.
const MAX_LAST_RECORDS: usize = 3;
/// The most names in a line of progress, and in the record of a failure.
const MAX_NAMES: usize = 5;

/// What the command does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Stores the document, and the record of the pods if there is one. The write is guarded by the resourceVersion of
    /// `maint-control`, which is `None` if that does not exist.
    Record(Box<Shutdown>, Option<StoppedPods>, Option<String>),
    /// Cancels these runs.
    Cancel(Vec<String>),
    /// Creates or updates the policy.
    Block(Rules),
    /// Updates the policy, but does not create it again.
    Extend(Rules),
    /// Tries to schedule a pod in this namespace as a dry run. It succeeds if the policy of the shutdown with this start
    /// time denies that.
    Confirm(String, Timestamp),
    /// Deletes these pods, with their own grace periods.
    Delete(Vec<Metadata>),
    /// Gives the service the first right. It has the second already.
    Grant(Grant, Option<Grant>),
    /// Reads again after a pause.
    Wait,
    /// Ends the command. A success is stored first.
    End(Ending),
}

/// How a shutdown has ended before its deadline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ending {
    /// No volume is attached, and the only applications that may still run hold no data.
    Stopped,
    /// Everything else has stopped, but these can still lose data.
    Incomplete(Vec<Remaining>),
    /// The caller may not read a source, or everything but a malformed object has stopped.
    Unknown(Unread),
    /// `maint start`, the service or the removal of the policy has ended the shutdown.
    Lifted,
    /// `maint start` or the service is returning the pods to their nodes, and will then end it.
    Starting,
    /// Another `maint shutdown` has taken over.
    Replaced,
}

/// How far the command has come. Each time is the start time in its document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CommandPhase {
    /// It has changed nothing.
    Reading,
    /// It has sent its document. Whether that is stored shows in the next facts.
    Recording(Timestamp),
    /// It ends the runs, and creates the policy.
    Blocking(Timestamp),
    /// The policy has denied a dry run, so pods may be deleted.
    Stopping(Timestamp),
}

/// The state of one `maint shutdown`.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Procedure {
    by: String,
    own_pod: Option<String>,
    runs_deadline: Timestamp,
    deadline: Timestamp,
    phase: CommandPhase,
    /// When it last tried to store its heartbeat.
    heartbeat: Timestamp,
    /// The rules of the policy, once they have been stored.
    rules: Option<Rules>,
    waves: Waves,
    replacements: Option<Replacements>,
    /// The right that the service has, and how often the end has waited for a new one.
    granted: Option<Grant>,
    last_grants: usize,
    /// Whether the last step that could have been a deletion was a grant.
    was_granting: bool,
    /// Since when no wave has had a pod.
    emptied: Option<Timestamp>,
    /// Whether the last step has found everything stopped.
    was_stopped: bool,
    /// How often the end has waited for the document to have the current containers.
    last_records: usize,
    /// What the first complete plan warned of, including what it leaves running.
    pub warnings: Option<Vec<Warning>>,
    /// What the last step did or waited for.
    pub progress: String,
    /// The pods that still ran, and the volumes that were still attached, when all of them were last read.
    pub unfinished: Vec<String>,
    /// Whether the service lacks the right to return a stopped pod to its node.
    pub lacks_grant: bool,
    /// Whether an API server has not found the parameter of the policy.
    pub lacks_parameter: bool,
}

impl Procedure {
    /// Starts a shutdown that has this many seconds. See [`Plan::build`] for `own_pod`.
    pub fn new(by: String, own_pod: Option<String>, now: Timestamp, seconds: i64) -> Self {
        Self {
            by,
            own_pod,
            runs_deadline: after(now, seconds / RUN_SHARE),
            deadline: after(now, seconds),
            phase: CommandPhase::Reading,
            heartbeat: now,
            rules: None,
            waves: Waves::default(),
            replacements: None,
            granted: None,
            last_grants: 0,
            was_granting: false,
            emptied: None,
            was_stopped: false,
            last_records: 0,
            warnings: None,
            progress: "reading the cluster".to_owned(),
            unfinished: Vec::new(),
            lacks_grant: false,
            lacks_parameter: false,
        }
    }

    /// Whether the command has tried to change anything.
    pub fn has_begun(&self) -> bool {
        self.phase != CommandPhase::Reading
    }

    /// Whether the document is that of this command.
    pub fn owns(&self, shutdown: &Shutdown) -> bool {
        match self.phase {
            CommandPhase::Reading => false,
            CommandPhase::Recording(since) | CommandPhase::Blocking(since) | CommandPhase::Stopping(since) => {
                shutdown.since == since && shutdown.by == self.by
            }
        }
    }

    /// Records that a step has succeeded.
    pub fn on_success(&mut self, step: &Step) {
        match step {
            Step::Confirm(_, since) => self.phase = CommandPhase::Stopping(*since),
            Step::Block(rules) | Step::Extend(rules) => self.rules = Some(rules.clone()),
            Step::Grant(grant, _) => (self.granted, self.lacks_grant) = (Some(grant.clone()), false),
            _ => {}
        }
    }

    /// Records that the policy denies every pod for a lack of its parameter. The next step sends one that needs none.
    pub fn on_missing_parameter(&mut self) {
        if !self.lacks_parameter {
            self.lacks_parameter = true;
            self.rules = None;
            self.warnings.get_or_insert_default().push(Warning::new(super::WITHOUT_PARAMETER.to_owned()));
        }
    }

    /// The document with the success of this command. `None` if a start or another command has come in between.
    pub fn finished(&self, shutdown: Shutdown) -> Option<Shutdown> {
        (self.owns(&shutdown) && !shutdown.is_starting).then_some(Shutdown { has_finished: true, ..shutdown })
    }

    /// What the receivers are told if the command ends for this cause. `remaining` replaces the names of what is unfinished.
    pub fn failure(&self, cause: String, remaining: &[Remaining]) -> ShutdownFailure {
        let mut remaining = match remaining {
            [] => self.unfinished.clone(),
            described => described.iter().map(ToString::to_string).collect(),
        };
        let omitted = remaining.len().saturating_sub(MAX_NAMES);
        remaining.truncate(MAX_NAMES);
        ShutdownFailure { cause, remaining, omitted }
    }

    /// Decides the next step. The facts are the [`super::SOURCES`], and the policy as read after them.
    pub fn step(&mut self, facts: &Facts, settings: &Settings, now: Timestamp) -> Step {
        let was_stopped = std::mem::take(&mut self.was_stopped);
        if let Some(replacements) = &mut self.replacements {
            replacements.count(facts);
        }
        let plan = Plan::excluding(facts, settings, self.own_pod.as_deref(), |pod| {
            self.replacements.as_ref().is_some_and(|replacements| replacements.keeps_returning(pod))
        });

        let unread: Vec<Unread> = plan.unread.iter().cloned().chain(Unread::own(facts)).collect();
        if let Some(forbidden) = unread.iter().find(|one| one.is_forbidden()) {
            return Step::End(Ending::Unknown(forbidden.clone()));
        }
        if let Some(failed) = unread.iter().find(|one| one.failure.is_some()) {
            return self.wait(format!("waiting to read {failed}"));
        }
        self.observe(&plan, facts, settings, now);

        let (shutdown, record) = match self.prepare(&plan, facts, settings, now) {
            Ok(stored) => stored,
            Err(step) => return *step,
        };
        crate::mutant!(SkipsDetach if plan.pods().all(crate::facts::Pod::is_terminating) => return Step::End(Ending::Stopped));
        let step = self.stop_pods(&plan, facts, now);
        let step =
            step.unwrap_or_else(|| self.finish(&plan, unread.into_iter().next(), was_stopped, facts, settings, now));
        let step = self.record_before_success(step, &shutdown, facts, settings);
        self.grant_before(step, &record, facts)
    }

    fn wait(&mut self, progress: String) -> Step {
        self.progress = progress;
        Step::Wait
    }

    /// Keeps what the result needs to say.
    fn observe(&mut self, plan: &Plan<'_>, facts: &Facts, settings: &Settings, now: Timestamp) {
        let seconds = self.deadline.duration_since(now).as_secs();
        self.warnings.get_or_insert_with(|| {
            let left = plan.remaining.iter().map(Warning::of_remaining);
            left.chain(plan.warnings(facts, settings, seconds)).collect()
        });

        let running = plan.pods().map(|pod| format!("Pod {}", pod.metadata.full_name()));
        let holding = plan.holding_data().map(|one| one.object.clone());
        let attached = attached_volumes(facts).into_iter().map(|name| format!("Volume {name}"));
        let acting = runs::with_running_action(facts).map(|run| format!("the action of run {}", run.metadata.name));
        self.unfinished = running.chain(holding).chain(attached).chain(acting).collect();
    }

    /// The stored document and record, if the pods of the plan may be deleted. Otherwise the step that must come first.
    fn prepare(
        &mut self,
        plan: &Plan<'_>,
        facts: &Facts,
        settings: &Settings,
        now: Timestamp,
    ) -> Result<(Shutdown, StoppedPods), Box<Step>> {
        let shutdown = self.own_document(facts, settings, now)?;
        if now.duration_since(self.heartbeat).as_secs().abs() >= Shutdown::HEARTBEAT_SECONDS {
            self.heartbeat = now;
            let alive = Shutdown { heartbeat: Some(now), has_finished: false, ..shutdown };
            return Err(Box::new(Step::Record(Box::new(alive), None, control_version(facts, settings))));
        }

        let stored = facts.stopped_pods(settings).unwrap_or_else(|| record::empty(shutdown.since));
        let rules = Rules::build(shutdown.since, &plan.spared, &stored, facts, settings);
        let step = self.end_runs(facts, shutdown.has_policy, now);
        if let Some(step) = step.or_else(|| self.block_scheduler(rules, &shutdown, facts, settings)) {
            return Err(Box::new(step));
        }

        let record = record::extended(&stored, plan.pods(), facts);
        if record != stored {
            "recording where the pods run".clone_into(&mut self.progress);
            return Err(Box::new(Step::Record(Box::new(shutdown), Some(record), control_version(facts, settings))));
        }
        Ok((shutdown, record))
    }

    /// The active document of this command, or else the step that stores it or ends the command.
    fn own_document(&mut self, facts: &Facts, settings: &Settings, now: Timestamp) -> Result<Shutdown, Box<Step>> {
        let stored = facts.shutdown(settings);
        let is_own = stored.document().is_some_and(|stored| self.owns(stored));
        if let CommandPhase::Recording(since) = self.phase
            && is_own
        {
            self.phase = CommandPhase::Blocking(since);
        }

        let is_recorded = matches!(self.phase, CommandPhase::Blocking(_) | CommandPhase::Stopping(_));
        let step = match stored {
            Restriction::Active(shutdown) if is_own && shutdown.is_starting => Step::End(Ending::Starting),
            Restriction::Active(shutdown) if is_own && !is_lifted(&shutdown, facts) => return Ok(shutdown),
            Restriction::Active(_) if is_recorded && !is_own => Step::End(Ending::Replaced),
            _ if is_recorded => Step::End(Ending::Lifted),
            earlier => {
                let shutdown = document::new(&self.by, &earlier, facts, settings, now);
                self.phase = CommandPhase::Recording(shutdown.since);
                "halting maintenance".clone_into(&mut self.progress);

                // While the policy lasts, the pods of the earlier command still belong on their nodes.
                let is_continued = earlier.is_set() && facts.shutdown_policy.known().is_some();
                let record = match facts.stopped_pods(settings) {
                    Some(record) if is_continued => Some(record::continued(record, shutdown.since, facts, settings)),
                    _ => None,
                };
                Step::Record(Box::new(shutdown), record, control_version(facts, settings))
            }
        };
        Err(Box::new(step))
    }

    /// Cancels the runs that are not committed, and waits for their rollback and for the node of any other. A run that
    /// the leader started just before the halt is found by a later step.
    fn end_runs(&mut self, facts: &Facts, has_policy: bool, now: Timestamp) -> Option<Step> {
        let open = runs::to_cancel(facts);
        if !open.is_empty() {
            self.progress = format!("cancelling run {}", list(&open, MAX_NAMES));
            return Some(Step::Cancel(open));
        }

        let run = runs::moving(facts)?;
        if has_policy || now >= self.runs_deadline {
            return None;
        }
        Some(self.wait(format!("waiting for run {} on {} ({})", run.metadata.name, run.node_name, run.phase)))
    }

    /// `rules` are those that the pods need now.
    fn block_scheduler(
        &mut self,
        rules: Rules,
        shutdown: &Shutdown,
        facts: &Facts,
        settings: &Settings,
    ) -> Option<Step> {
        let has_own_policy = facts.shutdown_policy.known().is_some_and(|policy| policy.since == Some(shutdown.since));
        let sent = if has_own_policy { self.rules.as_ref() } else { None };
        let step = match sent {
            None => {
                let rules = if self.lacks_parameter { rules.without_parameter() } else { rules };
                Step::Block(rules)
            }
            // The node of a run has rebooted by now.
            Some(_) if !shutdown.has_policy => {
                let shutdown = Shutdown { has_policy: true, ..document::current(shutdown, facts, settings) };
                Step::Record(Box::new(shutdown), None, control_version(facts, settings))
            }
            Some(sent) if matches!(self.phase, CommandPhase::Stopping(_)) => Step::Extend(sent.extended(&rules)?),
            Some(sent) => {
                let of_pods = facts.target_pods.valid().map(|pod| pod.metadata.namespace.as_str());
                let blocked = of_pods.chain(["default", "kube-public"]).find(|namespace| !sent.spares(namespace))?;
                Step::Confirm(blocked.to_owned(), shutdown.since)
            }
        };

        "keeping new pods from being scheduled".clone_into(&mut self.progress);
        Some(step)
    }

    /// `None` if no wave has a pod.
    fn stop_pods(&mut self, plan: &Plan<'_>, facts: &Facts, now: Timestamp) -> Option<Step> {
        self.replacements.get_or_insert_with(|| Replacements::since(facts));
        plan.waves.first()?;
        self.emptied = None;

        let started = self.waves.advance(plan, facts, now, self.deadline);
        if started.is_empty() {
            return Some(self.wait_for_volumes(facts));
        }
        let Some(latest) = started.iter().rfind(|wave| wave.pods.iter().any(|pod| !plan.must_wait(pod))) else {
            return Some(self.wait("waiting for the next wave".to_owned()));
        };
        let pods = || started.iter().flat_map(|wave| &wave.pods).filter(|pod| !plan.must_wait(pod));
        let names = list(pods().map(|pod| pod.metadata.full_name()), MAX_NAMES);
        self.progress = format!("stopping {latest} ({}): {names}", count(pods().count(), "pod"));

        let due: Vec<Metadata> = pods().filter(|pod| !pod.is_terminating()).map(|pod| pod.metadata.clone()).collect();
        Some(if due.is_empty() { Step::Wait } else { Step::Delete(due) })
    }

    fn wait_for_volumes(&mut self, facts: &Facts) -> Step {
        self.wait(format!("waiting for volumes to detach: {}", list(attached_volumes(facts), MAX_NAMES)))
    }

    /// Decides the result when no wave has a pod. `malformed` is an object that could not be read.
    fn finish(
        &mut self,
        plan: &Plan<'_>,
        malformed: Option<Unread>,
        was_stopped: bool,
        facts: &Facts,
        settings: &Settings,
        now: Timestamp,
    ) -> Step {
        let emptied = *self.emptied.get_or_insert(now);
        let holding: Vec<Remaining> = plan.holding_data().cloned().collect();
        let is_detached = attached_volumes(facts).is_empty();

        // A backup or a rebuild detaches its volume by itself.
        let is_hopeless = holding.iter().any(|one| one.reason != Stays::AttachedWithoutPod);
        if is_hopeless && (is_detached || now >= after(emptied, DETACH_SECONDS)) {
            return Step::End(Ending::Incomplete(holding));
        }
        if !is_detached || !holding.is_empty() {
            return self.wait_for_volumes(facts);
        }
        if let Some(run) = runs::with_running_action(facts).next() {
            return self
                .wait(format!("waiting for the action of run {} on {} to end", run.metadata.name, run.node_name));
        }
        if let Some(malformed) = malformed {
            return Step::End(Ending::Unknown(malformed));
        }

        let has_time = now < after(emptied, REPORT_SECONDS).min(after(self.deadline, -REPORT_SECONDS));
        if has_time
            && let Some(shutdown) = facts.shutdown(settings).active()
            && facts.host_records(settings).expects_report(shutdown, facts)
        {
            return self.wait("waiting for the service to examine the hosts".to_owned());
        }

        // The lists are not from one instant, and a replacement takes a moment to appear.
        self.was_stopped = true;
        if was_stopped { Step::End(Ending::Stopped) } else { Step::Wait }
    }

    /// A success says that each node can still be switched off. So the service must not take an earlier reboot for that, nor
    /// trust a container that has started since.
    fn record_before_success(&mut self, step: Step, shutdown: &Shutdown, facts: &Facts, settings: &Settings) -> Step {
        if !self.was_stopped {
            return step;
        }

        let current = document::current(shutdown, facts, settings);
        let has_new_containers = current.containers != shutdown.containers && self.last_records < MAX_LAST_RECORDS;
        if current.boots == shutdown.boots && !has_new_containers {
            return step;
        }
        (self.was_stopped, self.last_records) = (false, self.last_records + 1);
        Step::Record(Box::new(current), None, control_version(facts, settings))
    }

    /// Gives the service the right for the replacements that have appeared. Without that right the nodes can still be switched
    /// off, so a failure delays a deletion only by one attempt, and the end by a few.
    fn grant_before(&mut self, step: Step, record: &StoppedPods, facts: &Facts) -> Step {
        let was_granting = std::mem::take(&mut self.was_granting);
        let Some(grant) = self.missing_grant(record, facts) else {
            // The replacements of these pods do not exist yet.
            self.lacks_grant = matches!(step, Step::Delete(_));
            return step;
        };

        self.lacks_grant = true;
        self.last_grants += usize::from(matches!(step, Step::End(_)));
        if self.last_grants > MAX_LAST_GRANTS || (was_granting && matches!(step, Step::Delete(_))) {
            return step;
        }
        self.was_granting = true;
        grant
    }

    fn missing_grant(&self, record: &StoppedPods, facts: &Facts) -> Option<Step> {
        let grant = Grant::for_stopped_pods(record, facts.shutdown_policy.known()?, facts);
        let is_missing = !record.pods.is_empty() && self.granted.as_ref() != Some(&grant);
        is_missing.then(|| Step::Grant(grant, self.granted.clone()))
    }

    /// The step that is left to a command that is cut short, because the user may switch the nodes off all the same.
    pub fn last_grant(&mut self, facts: &Facts, settings: &Settings) -> Option<Step> {
        facts.shutdown(settings).document().filter(|shutdown| self.owns(shutdown))?;
        facts.target_pods.known().and(facts.shutdown_policy.known())?;

        let step = self.missing_grant(&facts.stopped_pods(settings)?, facts);
        self.lacks_grant = step.is_some();
        step
    }
}

/// Whether the policy that the shutdown has created is gone.
fn is_lifted(shutdown: &Shutdown, facts: &Facts) -> bool {
    shutdown.has_policy && matches!(facts.shutdown_policy, Observation::Absent { .. })
}

fn control_version(facts: &Facts, settings: &Settings) -> Option<String> {
    Some(facts.config_map(settings, names::CONTROL_CONFIG_MAP)?.metadata.resource_version.clone())
}

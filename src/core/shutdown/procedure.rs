//! The steps of `maint shutdown`: record, end the runs, block the scheduler, delete wave by wave, and wait for the volumes.
//!
//! Each step follows from fresh facts. Only the time limits and the count of replacements are in memory, so a second
//! command resets them.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::plan::{Plan, Position, is_primary};
use super::remaining::{Remaining, Stays, attached_volumes};
use super::unread::Unread;
use crate::api::{Phase, Shutdown, WorkingPods, after, names};
use crate::config::Settings;
use crate::drain::is_pinned;
use crate::facts::{Facts, FailureKind, Metadata, Node, Observation, Pod, Restriction, cnpg};
use crate::post_check::working_pods;
use crate::text::{count, list};

/// The runs get one part in this many of the time.
const RUN_SHARE: i64 = 3;
/// How many pods of a controller are deleted that were scheduled despite the policy. An API server can lag behind.
const MAX_REPLACEMENTS: usize = 3;
/// How long the volumes may take to detach if something else keeps the shutdown from succeeding.
const DETACH_SECONDS: i64 = 60;
/// The most names in a line of progress.
const MAX_NAMES: usize = 5;

/// What the command does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Stores the document, guarded by the resourceVersion of `maint-control`. That is `None` if it does not exist.
    Record(Shutdown, Option<String>),
    /// Cancels these runs.
    Cancel(Vec<String>),
    /// Creates or updates the policy, for all namespaces but these.
    Block(Timestamp, Vec<String>),
    /// Tries to schedule a pod in this namespace as a dry run, and calls [`Procedure::confirm`] if the policy denies it.
    Confirm(String),
    /// Deletes these pods, with their own grace periods.
    Delete(Vec<Metadata>),
    /// Reads again after a pause.
    Wait,
    /// Ends the command.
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
    /// Another `maint shutdown` has taken over.
    Replaced,
}

/// The state of one `maint shutdown`.
#[derive(Debug, Clone)]
pub struct Procedure {
    by: String,
    own_pod: Option<String>,
    runs_deadline: Timestamp,
    deadline: Timestamp,
    /// The start time in the document of this command. Whether that is stored shows in the next facts.
    since: Option<Timestamp>,
    is_recorded: bool,
    is_confirmed: bool,
    /// The latest wave that has started, and the end of its share of the time.
    wave: Option<(Position, Timestamp)>,
    /// The UIDs of the pods that had a node when the policy was confirmed.
    original: Option<BTreeSet<String>>,
    /// By the UID of their controller, those that have got one since.
    replacements: BTreeMap<String, BTreeSet<String>>,
    /// Since when no wave has had a pod.
    emptied: Option<Timestamp>,
    was_stopped: bool,
    /// What the last step did or waited for.
    pub progress: String,
    /// The pods that still ran, and the volumes that were still attached, when all of them were last read.
    pub unfinished: Vec<String>,
}

impl Procedure {
    /// Starts a shutdown that has this many seconds. See [`Plan::of`] for `own_pod`.
    pub fn new(by: String, own_pod: Option<String>, now: Timestamp, seconds: i64) -> Self {
        Self {
            by,
            own_pod,
            runs_deadline: after(now, seconds / RUN_SHARE),
            deadline: after(now, seconds),
            since: None,
            is_recorded: false,
            is_confirmed: false,
            wave: None,
            original: None,
            replacements: BTreeMap::new(),
            emptied: None,
            was_stopped: false,
            progress: "reading the cluster".to_owned(),
            unfinished: Vec::new(),
        }
    }

    /// Whether the command has tried to change anything.
    pub const fn has_begun(&self) -> bool {
        self.since.is_some()
    }

    /// Records that the policy has denied a dry run.
    pub const fn confirm(&mut self) {
        self.is_confirmed = true;
    }

    /// Decides the next step. The facts are the [`super::SOURCES`], and the policy as read after them.
    pub fn step(&mut self, facts: &Facts, settings: &Settings, now: Timestamp) -> Step {
        let was_stopped = std::mem::take(&mut self.was_stopped);
        self.count_replacements(facts);
        let plan = Plan::excluding(facts, settings, self.own_pod.as_deref(), |pod| self.returns(pod));
        let unread: Vec<Unread> = plan.unread.iter().cloned().chain(Unread::own(facts)).collect();
        if let Some(forbidden) = unread.iter().find(|one| one.failure == Some(FailureKind::Forbidden)) {
            return Step::End(Ending::Unknown(forbidden.clone()));
        }
        if let Some(failed) = unread.iter().find(|one| one.failure.is_some()) {
            return self.wait(format!("waiting to read {failed}"));
        }

        let running = plan.pods().map(|pod| format!("Pod {}", pod.metadata.full_name()));
        let holding = plan.holding_data().map(|one| one.object.clone());
        let attached = attached_volumes(facts);
        self.unfinished = running.chain(holding).chain(attached.iter().map(|name| format!("Volume {name}"))).collect();

        let shutdown = match self.own_document(facts, settings, now) {
            Ok(shutdown) => shutdown,
            Err(step) => return *step,
        };
        if let Some(step) = self.end_runs(facts, shutdown.has_policy, now) {
            return step;
        }
        if let Some(step) = self.block_scheduler(&plan, shutdown, facts, settings) {
            return step;
        }
        crate::mutant!(SkipsDetach if plan.pods().all(Pod::is_terminating) => return Step::End(Ending::Stopped));
        if let Some(step) = self.stop_pods(&plan, facts, now) {
            return step;
        }

        let emptied = *self.emptied.get_or_insert(now);
        let holding: Vec<Remaining> = plan.holding_data().cloned().collect();
        // A backup or a rebuild detaches its volume by itself.
        let is_hopeless = holding.iter().any(|one| one.reason != Stays::AttachedWithoutPod);
        if is_hopeless && (attached.is_empty() || now >= after(emptied, DETACH_SECONDS)) {
            return Step::End(Ending::Incomplete(holding));
        }
        if !attached.is_empty() || !holding.is_empty() {
            return self.wait(format!("waiting for volumes to detach: {}", list(&attached, MAX_NAMES)));
        }

        if let Some(malformed) = unread.into_iter().next() {
            return Step::End(Ending::Unknown(malformed));
        }

        // The lists are not from one instant, and a replacement takes a moment to appear.
        self.was_stopped = true;
        if was_stopped { Step::End(Ending::Stopped) } else { Step::Wait }
    }

    fn wait(&mut self, progress: String) -> Step {
        self.progress = progress;
        Step::Wait
    }

    /// The active document of this command, or else the step that stores it or ends the command.
    fn own_document(&mut self, facts: &Facts, settings: &Settings, now: Timestamp) -> Result<Shutdown, Box<Step>> {
        let stored = facts.shutdown(settings);
        let is_own = stored.document().is_some_and(|stored| Some(stored.since) == self.since && stored.by == self.by);
        self.is_recorded |= is_own;

        let is_lifted =
            |shutdown: &Shutdown| shutdown.has_policy && matches!(facts.shutdown_policy, Observation::Absent { .. });
        let step = match stored {
            Restriction::Active(shutdown) if is_own && !is_lifted(&shutdown) => return Ok(shutdown),
            Restriction::Active(_) if self.is_recorded && !is_own => Step::End(Ending::Replaced),
            _ if self.is_recorded => Step::End(Ending::Lifted),
            earlier => {
                let shutdown = new_document(&self.by, &earlier, facts, settings, now);
                self.since = Some(shutdown.since);
                "halting maintenance".clone_into(&mut self.progress);
                Step::Record(shutdown, control_version(facts, settings))
            }
        };
        Err(Box::new(step))
    }

    /// Cancels the runs that are not committed, and waits for their rollback and for the node of any other. A run that
    /// the leader started just before the halt is found by a later step.
    fn end_runs(&mut self, facts: &Facts, has_policy: bool, now: Timestamp) -> Option<Step> {
        let in_flight = || facts.maintenances.valid().filter(|run| run.in_flight());
        let is_open = |phase: Phase| !phase.is_committed() && phase != Phase::BackingOut;
        let open = in_flight().filter(|run| is_open(run.phase.effective()) && !run.request.is_cancelled);
        let open: Vec<String> = open.map(|run| run.metadata.name.clone()).collect();
        if !open.is_empty() {
            self.progress = format!("cancelling run {}", list(&open, MAX_NAMES));
            return Some(Step::Cancel(open));
        }

        let is_moving = |phase: Phase| !phase.is_committed() || phase == Phase::Returning;
        let run =
            in_flight().find(|run| is_moving(run.phase.effective()) && !has_policy && now < self.runs_deadline)?;
        Some(self.wait(format!("waiting for run {} on {} ({})", run.metadata.name, run.node_name, run.phase)))
    }

    fn block_scheduler(
        &mut self,
        plan: &Plan<'_>,
        shutdown: Shutdown,
        facts: &Facts,
        settings: &Settings,
    ) -> Option<Step> {
        if shutdown.has_policy && self.is_confirmed {
            return None;
        }

        "keeping new pods from being scheduled".clone_into(&mut self.progress);
        if facts.shutdown_policy.known().is_none_or(|policy| policy.since != Some(shutdown.since)) {
            return Some(Step::Block(shutdown.since, plan.spared.keys().cloned().collect()));
        }
        if !shutdown.has_policy {
            // The node of a run has rebooted by now.
            let shutdown = Shutdown { has_policy: true, boots: boots(facts, settings), ..shutdown };
            return Some(Step::Record(shutdown, control_version(facts, settings)));
        }

        let namespaces = facts.target_pods.valid().map(|pod| pod.metadata.namespace.as_str()).chain(["default"]);
        let mut blocked = namespaces.filter(|namespace| !plan.spared.contains_key(*namespace));
        blocked.next().map(|namespace| Step::Confirm(namespace.to_owned()))
    }

    /// Starts the next wave when the earlier ones are empty, or when the last has used its share of the time.
    fn stop_pods(&mut self, plan: &Plan<'_>, facts: &Facts, now: Timestamp) -> Option<Step> {
        let scheduled = || facts.target_pods.valid().filter(|pod| pod.node_name.is_some());
        self.original.get_or_insert_with(|| scheduled().map(|pod| pod.metadata.uid.clone()).collect());
        let first = plan.waves.first()?;
        self.emptied = None;

        let later: Vec<Position> = plan
            .waves
            .iter()
            .map(|wave| wave.position)
            .filter(|position| self.wave.is_none_or(|(started, _)| *position > started))
            .collect();
        let is_over = self.wave.is_none_or(|(started, until)| first.position > started || now >= until);
        if let Some(next) = later.first().filter(|_| is_over) {
            // The volumes need a share too.
            let shares = i64::try_from(later.len()).unwrap_or(i64::MAX).saturating_add(1);
            self.wave = Some((*next, after(now, self.deadline.duration_since(now).as_secs() / shares)));
        }

        let started =
            || plan.waves.iter().filter(|wave| self.wave.is_some_and(|(started, _)| wave.position <= started));
        let pods = || started().flat_map(|wave| &wave.pods);
        let due: Vec<Metadata> = pods().filter(|pod| !pod.is_terminating()).map(|pod| pod.metadata.clone()).collect();
        let (wave, names) = (started().next_back()?, list(pods().map(|pod| pod.metadata.full_name()), MAX_NAMES));
        self.progress = format!("stopping {wave} ({}): {names}", count(pods().count(), "pod"));
        Some(if due.is_empty() { Step::Wait } else { Step::Delete(due) })
    }

    fn count_replacements(&mut self, facts: &Facts) {
        let Some(original) = &self.original else { return };
        for pod in
            facts.target_pods.valid().filter(|pod| pod.node_name.is_some() && !original.contains(&pod.metadata.uid))
        {
            let Some(controller) = &pod.controller else { continue };
            let seen = self.replacements.entry(controller.uid.clone()).or_default();
            if seen.len() < MAX_REPLACEMENTS {
                seen.insert(pod.metadata.uid.clone());
            }
        }
    }

    fn returns(&self, pod: &Pod) -> bool {
        let seen = pod.controller.as_ref().and_then(|controller| self.replacements.get(&controller.uid));
        let is_new = self.original.as_ref().is_some_and(|original| !original.contains(&pod.metadata.uid));
        is_new && seen.is_some_and(|seen| !seen.contains(&pod.metadata.uid))
    }
}

fn control_version(facts: &Facts, settings: &Settings) -> Option<String> {
    Some(facts.config_map(settings, names::CONTROL_CONFIG_MAP)?.metadata.resource_version.clone())
}

/// A shutdown that follows an unfinished one keeps what that knew of the pods that it has stopped.
fn new_document(
    by: &str,
    earlier: &Restriction<Shutdown>,
    facts: &Facts,
    settings: &Settings,
    now: Timestamp,
) -> Shutdown {
    let (mut workloads, mut pinned_databases) = match earlier {
        Restriction::Active(earlier) => (earlier.workloads.clone(), earlier.pinned_databases.clone()),
        _ => (WorkingPods::default(), BTreeMap::new()),
    };
    workloads = workloads.merged(&working_pods(facts, settings, now).unwrap_or_default());

    for pod in facts.target_pods.valid().filter(|pod| is_primary(pod, facts)) {
        let Some((cluster, node)) = cnpg::instance_of(pod).zip(pod.node_name.as_ref()) else { continue };
        let name = format!("{}/{cluster}", pod.metadata.namespace);
        if is_pinned(pod, node, facts) && pinned_databases.values().all(|names| !names.contains(&name)) {
            pinned_databases.entry(node.clone()).or_default().push(name);
        }
    }

    let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
    let since = earlier.document().map_or(now, |earlier| now.max(after(earlier.since, 1)));
    let boots = boots(facts, settings);
    Shutdown { by: by.to_owned(), since, boots, workloads, pinned_databases, has_policy: false, has_ended: false }
}

/// The reboot of a run is no power-on, so a node that still expects one is left out.
fn boots(facts: &Facts, settings: &Settings) -> BTreeMap<String, String> {
    let expects_reboot = |node: &Node| {
        let mut runs = facts.maintenances.valid().filter(|run| run.in_flight() && run.node_name == node.metadata.name);
        runs.any(|run| matches!(run.phase.effective(), Phase::Acting | Phase::Returning))
    };
    let expected =
        facts.nodes.valid().filter(|node| node.is_ready() && !node.is_ignored(settings) && !expects_reboot(node));
    expected.map(|node| (node.metadata.name.clone(), node.boot_id.clone())).collect()
}

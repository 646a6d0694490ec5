//! What one node faces in its window, apart from the queue.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::Timestamp;

use super::blocker::{Blocker, wait_ends};
use crate::api::{
    Action, Evidence, Finding, GateId, Moment, Part, Policy, Reason, RequestCause, SelfResolving, Status, Subject,
    Trigger,
};
use crate::code;
use crate::config::{Mode, Scope, Zone};
use crate::facts::{KuredPod, LastWait, Observation};
use crate::gates::{self, BatchEvaluation, Check, GateInput, RunContext};
use crate::kured;
use crate::preview::night::{Entry, LeftOutCause, NightWindow};
use crate::preview::{Drain, Input, Need, Preview, Requester, SetupFault, TIME_DEPENDENT_GATES, clock, gate_input};
use crate::scheduling::fleet::is_active;
use crate::scheduling::requests::trigger_action;
use crate::scheduling::upgrades::Upgrade;
use crate::scheduling::windows::local;

/// A node's earliest start and its blockers.
#[derive(Debug)]
pub(super) struct Outlook {
    entry: Entry,
    /// The first window that the node's pool can use. `None` for a manual run.
    window: Option<NightWindow>,
    blockers: Vec<Blocker>,
    /// The pods that surge although that failed in the node's last run.
    pub(super) failed_surges: Vec<String>,
}

/// Derives outlooks from previews.
pub(super) struct Evaluator {
    /// When the oldest active run started, if there is one.
    busy_since: Option<Timestamp>,
    /// The windows, by pool and by a time in them.
    windows: BTreeMap<(Option<String>, Timestamp), Option<NightWindow>>,
}

impl Evaluator {
    pub(super) fn new(input: &Input<'_>) -> Self {
        let active = input.facts.maintenances.valid().filter(|run| is_active(run));
        let busy_since = active.map(|run| run.started_at.or(run.created).unwrap_or(Timestamp::MIN)).min();
        Self { busy_since, windows: BTreeMap::new() }
    }

    /// The outlook without what [`add_restrictions`] adds. The facts need only be complete for this node.
    pub(super) fn outlook(&mut self, input: &Input<'_>, preview: &Preview, need: Option<&Need>) -> Outlook {
        let (name, begins, manual) = (preview.node.as_str(), &preview.begins, preview.trigger == Trigger::Manual);
        let pool = input.facts.nodes.named(name).and_then(|node| input.settings.pool_of(node));
        let window = begins.opens.and_then(|opens| {
            let key = (pool.map(|pool| pool.name.clone()), opens);
            self.windows.entry(key).or_insert_with(|| NightWindow::at(&input.settings.schedule_of(pool), opens)).clone()
        });
        let entry = Entry {
            node: preview.node.clone(),
            scope: preview.scope.name.clone(),
            manual,
            uses_kured: preview.acts.action == Some(Action::Kured),
            by_itself: begins.by_itself,
            opens: begins.opens,
            earliest: begins.at.map(|at| need.and_then(|need| need.applies_at).map_or(at, |applies| applies.max(at))),
            follows: need.and_then(|need| need.follows.clone()),
            servers: awaited_servers(input, preview),
            timeout: need.and_then(|need| need.timeout),
            delay: None,
            block: None,
        };
        let failed_surges = preview.failed_surges();
        let mut outlook = Outlook { entry, window, blockers: Vec::new(), failed_surges };
        let query = gate_input(input, name, &preview.scope, preview.strategy, preview.trigger);
        let kured = outlook.kured_finding(&query);
        // With a window, `add_restrictions` evaluates the time-dependent gates.
        let of_now = preview
            .findings
            .iter()
            .filter(|finding| outlook.window.is_none() || !TIME_DEPENDENT_GATES.contains(&finding.gate));
        let findings = of_now.map(|finding| match &kured {
            Some(then) if then.gate == finding.gate && finding.reason != Reason::KuredBlockingPod => then,
            _ => finding,
        });
        let mut findings: Vec<Finding> = findings.filter(|finding| finding.blocks()).cloned().collect();
        let drain = preview.drain.as_ref().and_then(|drain| drain_finding(&query, drain));
        findings.extend(drain.filter(|drain| findings.iter().all(|known| known.reason != drain.reason)));
        let problem = preview.readiness.problem.clone().or_else(|| trigger_problem(&query, need?));
        findings.extend(problem.map(|problem| problem_finding(&query, problem)));
        findings.extend(leader_finding(input, &query));
        findings.extend(need.and_then(|need| recorded_matrix_finding(&query, need)));
        findings.extend(need.and_then(|need| recorded_host_finding(&query, need)));
        let pull = need.and_then(|need| gates::pulls::recorded(&query, need.maintenance.as_deref()?));
        findings.extend(pull.filter(|pull| findings.iter().all(|known| known.reason != pull.reason)));
        findings.extend(mode_finding(&query, begins.by_itself));
        for finding in findings {
            let is_of_run = self.busy_since.is_some_and(|since| may_follow_from_run(&finding, since));
            outlook.add(finding, is_of_run);
        }
        if let Some(wait) = need.and_then(|need| last_wait(&query, need)) {
            outlook.expect_again(&query, wait);
        }
        outlook
    }
}

/// Evaluates the halt, holds and the other checks of the time-dependent gates at each node's latest start. What ends
/// before then only delays the node.
pub(super) fn add_restrictions(input: &Input<'_>, outlooks: &mut [Outlook]) {
    let Input { facts, settings, now, .. } = *input;
    let mut by_time: BTreeMap<Timestamp, Vec<&mut Outlook>> = BTreeMap::new();
    for outlook in &mut *outlooks {
        if let Some(at) = outlook.latest_start() {
            by_time.entry(at).or_default().push(outlook);
        }
    }
    // These gates do not depend on the scope.
    let Ok(scope) = Scope::find(settings, Scope::DEFAULT) else { return };
    let batch = BatchEvaluation { settings, scope: &scope, moment: Moment::Start, trigger: Trigger::Unattended, now };
    for (at, mut group) in by_time {
        let names: Vec<String> = group.iter().map(|outlook| outlook.entry.node.clone()).collect();
        for of_gate in clock::findings_at(&batch, facts, &names, at) {
            for (outlook, finding) in group.iter_mut().zip(of_gate).filter(|(_, finding)| finding.blocks()) {
                outlook.add(finding, false);
            }
        }
    }
    for outlook in outlooks {
        outlook.blockers.sort_by_key(|blocker| (blocker.rank(), blocker.finding.gate));
    }
}

impl Outlook {
    pub(super) fn node(&self) -> &str {
        &self.entry.node
    }

    /// The earliest start that the windows allow, if they apply.
    pub(super) fn opens(&self) -> Option<Timestamp> {
        if self.entry.manual { None } else { self.entry.opens }
    }

    pub(super) fn into_blockers(self) -> Vec<Blocker> {
        self.blockers
    }

    fn latest_start(&self) -> Option<Timestamp> {
        self.window.as_ref().map(|window| window.latest_start)
    }

    fn add(&mut self, finding: Finding, is_of_run: bool) {
        if finding.standing().is_about_windows() {
            return;
        }
        let heals = if is_of_run { SelfResolving::Yes } else { finding.standing().heals };
        let ends = if is_of_run { None } else { wait_ends(&finding) };
        // The timetable applies the timeout of a manual request, because only it knows when the request's turn comes.
        let is_in_time = self.entry.timeout.is_some()
            || ends.is_none_or(|ends| self.latest_start().is_some_and(|latest| ends <= latest));
        let ends_in_time = heals == SelfResolving::Yes && finding.status == Status::Block && is_in_time;
        if ends_in_time {
            self.entry.earliest = self.entry.earliest.map(|earliest| ends.map_or(earliest, |ends| ends.max(earliest)));
        }
        self.blockers.push(Blocker { finding, heals, ends_in_time });
    }

    /// Promises no start if what has prevented it in an earlier window is still there, or shows only in a window.
    fn expect_again(&mut self, query: &GateInput<'_>, wait: &LastWait) {
        if self.window.as_ref().is_none_or(|window| window.starts_at < wait.window_ends) {
            return;
        }
        if let Some(same) = self.blockers.iter_mut().find(|blocker| blocker.finding.reason == wait.reason) {
            let is_same_object = same.finding.evidence.iter().any(|evidence| evidence.object == wait.object);
            if is_same_object && wait_ends(&same.finding).is_none() {
                (same.heals, same.ends_in_time) = (same.heals.max(SelfResolving::Perhaps), false);
            }
            return;
        }

        let gate = match wait.reason {
            Reason::BackupRunning | Reason::BackupPodOnTarget => GateId::Backups,
            Reason::ImagePullFailed => GateId::Workloads,
            reason if gates::host::GATE.reasons.contains(&reason) => GateId::Host,
            _ => return,
        };
        if gates::spec_of(gate).is_some_and(|gate| gate.policy(query.settings) == Policy::Require) {
            let message =
                format!("this prevented the reboot in the last window, and may again; see {}", code!("maint report"));
            let evidence =
                Evidence::new(Subject::verbatim(&wait.object), "last window", wait.reason.as_str(), "no obstacle");
            let mut finding = finding(query, gate, |check| check.block(wait.reason, message, evidence));
            finding.outlook = finding.outlook.map(|outlook| outlook.with_resolution(SelfResolving::Perhaps, None));
            if finding.blocks() {
                self.add(finding, false);
            }
        }
    }

    /// Evaluates gate `kured` for the node's start, which waits for kured's own window if that opens in time.
    fn kured_finding(&mut self, query: &GateInput<'_>) -> Option<Finding> {
        if !self.entry.uses_kured {
            return None;
        }

        let (earliest, latest) = (self.entry.earliest?, self.latest_start()?);
        let mut pods = query.facts.kured_pods.valid().filter(|pod| pod.node_name.as_deref() == Some(query.target));
        let own_window = kured::Window::from_flags(&pods.find_map(KuredPod::flags)?).ok()?;
        let at = own_window.opens_at(earliest).filter(|at| *at <= latest).unwrap_or(earliest);
        self.entry.earliest = Some(at);
        if own_window.closes_at(at).is_some() == own_window.closes_at(query.now).is_some() {
            return None;
        }
        // With an unattended trigger, the gate would look for the query behind a request that may not exist yet.
        let run = RunContext { starts_at: Some(at), ..RunContext::default() };
        gates::spec_of(GateId::Kured)?.evaluate(&GateInput { run: Some(&run), trigger: Trigger::Manual, ..*query })
    }

    /// Whether the mode keeps the node from starting.
    pub(super) fn needs_permission(&self) -> bool {
        self.blockers.iter().any(|blocker| blocker.standing().is_mode())
    }

    /// Whether the node could start at this time but for a blocker that is about to end.
    pub(super) fn is_skipped_at(&self, at: Timestamp) -> bool {
        self.entry.earliest.is_some_and(|earliest| earliest <= at)
            && self.blockers.iter().any(|blocker| blocker.finding.standing().heals == SelfResolving::Yes)
    }

    /// The earliest start, whatever blocks the node.
    pub(super) const fn earliest(&self) -> Option<Timestamp> {
        self.entry.earliest
    }

    /// The earliest start, if it is after the window and needs no user.
    pub(super) fn next_attempt(&self) -> Option<Timestamp> {
        if self.entry.manual || !self.blockers.iter().all(has_scheduled_end) {
            return None;
        }
        self.entry.earliest
    }

    /// The node's entry in the timetable. With `is_allowed`, the mode does not block it.
    pub(super) fn entry(&self, is_allowed: bool, unknown: Option<&str>) -> Entry {
        let mut stopping = self.blockers.iter().filter(|blocker| !blocker.ends_in_time);
        let leading = stopping.clone().find(|blocker| !blocker.standing().is_mode());
        let block = match (leading, unknown) {
            (Some(blocker), _) => {
                let zone = self.window.as_ref().map_or(Zone::UTC, |window| window.time_zone.clone());
                let next = self.next_attempt().map(|at| format!("; next attempt at {}", local(at, &zone)));
                Some((LeftOutCause::Blocked, blocker.describe() + &next.unwrap_or_default()))
            }
            (None, Some(why)) => Some((LeftOutCause::Blocked, why.to_owned())),
            (None, None) if is_allowed || self.entry.earliest.is_none() => None,
            (None, None) => stopping.next().map(|mode| (LeftOutCause::Mode, mode.finding.message.clone())),
        };

        let delaying = self.blockers.iter().filter(|blocker| blocker.ends_in_time);
        let delay = delaying.min_by_key(|blocker| Reverse(wait_ends(&blocker.finding))).map(Blocker::describe);
        Entry { delay, block, ..self.entry.clone() }
    }
}

/// Whether the blocker ends in time, or is a user's choice that ends by itself.
fn has_scheduled_end(blocker: &Blocker) -> bool {
    blocker.ends_in_time || (blocker.standing().is_chosen() && !blocker.standing().is_lasting())
}

/// The servers for whose new k3s gate `upgrades` makes the node wait.
fn awaited_servers(input: &Input<'_>, preview: &Preview) -> Vec<String> {
    let Input { facts, settings, .. } = *input;
    let is_blocked = preview.findings.iter().any(|finding| finding.gate == GateId::Upgrades && finding.blocks());
    if !is_blocked {
        return Vec::new();
    }

    let node = facts.nodes.named(&preview.node);
    let Some(upgrade) = node.and_then(|node| Upgrade::of_agent(node, settings)) else { return Vec::new() };
    upgrade.older_servers(facts.nodes.valid(), settings).iter().map(|server| server.metadata.name.clone()).collect()
}

/// Whether a run that started at `started` may be the cause of a block. While a node is down, many gates block for that
/// reason alone. What is unknown stays so.
fn may_follow_from_run(finding: &Finding, started: Timestamp) -> bool {
    // Longhorn does not rebuild on a cordoned node.
    let may_end = !finding.standing().is_lasting() || finding.reason == Reason::LonghornCannotRebuild;
    // A drain moves maint's standby replica like any other pod.
    let is_affected =
        !matches!(finding.gate, GateId::Control | GateId::Target) || finding.reason == Reason::LeaderOnTarget;
    // No request pulls images while a run blocks it.
    let is_affected = is_affected && finding.reason != Reason::ImagePullFailed;
    may_end && finding.status == Status::Block && is_affected && finding.since.is_none_or(|since| since >= started)
}

fn finding(query: &GateInput<'_>, gate: GateId, add: impl FnOnce(&mut Check<'_>)) -> Finding {
    let mut check = Check::new(gate, query);
    add(&mut check);
    check.finish_early()
}

/// A drain that cannot finish. It keeps the node from rebooting even if the gates that report it are off.
fn drain_finding(query: &GateInput<'_>, drain: &Drain) -> Option<Finding> {
    let unknown = match drain {
        Drain::Unknown { unknown } => unknown,
        Drain::Planned(plan) => match plan.never.first() {
            None => plan.unknown.first()?,
            Some(pod) => {
                let name = format!("{}/{}", pod.namespace, pod.name);
                let evidence = Evidence::new(Subject::new("Pod", &name), "eviction", "never possible", "possible");
                let message = format!("pod {name} {}; {}", pod.why, pod.remedy);
                return Some(finding(query, GateId::Workloads, |check| check.block(pod.reason, message, evidence)));
            }
        },
    };
    let evidence = Evidence::new(Subject::node(query.target), "drain", "unknown", "known");
    Some(finding(query, GateId::Workloads, |check| check.unknown(Reason::ObservationFailed, unknown, evidence)))
}

/// The service creates no request for a trigger while it has no action.
fn trigger_problem(query: &GateInput<'_>, need: &Need) -> Option<SetupFault> {
    let is_trigger = matches!(need.by, Requester::Other(cause) if cause != RequestCause::User);
    // The gates report unreadable DaemonSets.
    let is_due = is_trigger && need.maintenance.is_none() && query.facts.daemon_sets.known().is_some();
    if !is_due {
        return None;
    }

    let node = query.facts.nodes.named(query.target)?;
    trigger_action(query.facts, query.settings, node).err().map(SetupFault::NoAction)
}

fn problem_finding(query: &GateInput<'_>, problem: SetupFault) -> Finding {
    let (message, field, needs) = match problem {
        SetupFault::NoAction(why) => {
            (format!("no action can reboot node {}: {why}", query.target), "action", "an action that maint may use")
        }
        SetupFault::NoImage(why) => (why, "usable image", "an image that the node can get"),
    };
    finding(query, GateId::Control, |check| {
        let evidence = Evidence::new(Part::Configuration, field, "none", "one");
        check.push(gates::Problem::block(Reason::NotInstalled, message, evidence).needs(needs));
    })
}

/// The leader never drains its own node. Only a run evaluates this in gate `control`.
fn leader_finding(input: &Input<'_>, query: &GateInput<'_>) -> Option<Finding> {
    if input.leader != Some(query.target) || input.settings.run.allow_self || input.facts.own_pods.known().is_none() {
        return None;
    }
    let own = input.facts.own_pods.valid().filter(|pod| pod.is_own(&input.settings.namespace));
    let others: Vec<_> = own.filter(|pod| pod.node_name.as_deref() != Some(query.target)).collect();
    if others.iter().any(|pod| pod.is_ready()) {
        return None;
    }
    Some(finding(query, GateId::Control, |check| {
        check.push(gates::leader_on_target(query).lasting_if(others.is_empty()));
    }))
}

/// A forecast that probes nothing relies on what the leader has recorded in the request.
fn recorded_matrix_finding(query: &GateInput<'_>, need: &Need) -> Option<Finding> {
    if !matches!(query.facts.matrix, Observation::NotQueried) {
        return None;
    }

    let gate = gates::spec_of(GateId::KubeletReachability)?;
    let (name, reason) = recorded_reason(query, need, gate.reasons)?;
    let message =
        format!("the leader's probe of the kubelets blocks the request; {} has the paths", code!("maint show {name}"));
    let evidence = Evidence::new(Subject::new("Maintenance", name), "status.findings", reason.as_str(), "none");
    Some(finding(query, gate.id, |check| check.block(reason, message, evidence)))
}

fn last_wait<'a>(query: &GateInput<'a>, need: &Need) -> Option<&'a LastWait> {
    let name = need.maintenance.as_deref()?;
    query.facts.maintenances.valid().find(|run| run.metadata.name == name)?.last_wait.as_deref()
}

/// Only the leader examines a host.
fn recorded_host_finding(query: &GateInput<'_>, need: &Need) -> Option<Finding> {
    let (name, reason) = recorded_reason(query, need, gates::host::GATE.reasons)?;
    let message = format!("the examination of the host blocks the request; see {}", code!("maint show {name}"));
    let evidence = Evidence::new(Subject::new("Maintenance", name), "status.findings", reason.as_str(), "none");
    Some(finding(query, GateId::Host, |check| check.block(reason, message, evidence)))
}

/// The name of the request, and the first of these reasons for which its status says that it is blocked.
fn recorded_reason<'a>(query: &GateInput<'_>, need: &'a Need, reasons: &[Reason]) -> Option<(&'a str, Reason)> {
    let name = need.maintenance.as_deref()?;
    let run = query.facts.maintenances.valid().find(|run| run.metadata.name == name)?;
    let reason = reasons.iter().find(|reason| run.blockers.iter().any(|blocker| blocker == reason.as_str()))?;
    Some((name, *reason))
}

/// Outside a run, gate `control` only warns about the mode.
fn mode_finding(query: &GateInput<'_>, by_itself: bool) -> Option<Finding> {
    if by_itself || query.trigger == Trigger::Manual || query.settings.mode == Mode::Auto {
        return None;
    }
    let found = finding(query, GateId::Control, |check| gates::check_mode(query, check));
    (found.status == Status::Warn).then_some(Finding { status: Status::Block, ..found })
}

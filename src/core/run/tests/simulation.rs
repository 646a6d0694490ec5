//! A reconcile loop without I/O, and the invariants that are checked at each step.

use jiff::Timestamp;

use super::world::{Scene, TARGET, later};
use crate::api::v1alpha1::{Maintenance, MaintenanceSpec, MaintenanceStatus, OperatorCommand};
use crate::api::{Action, Author, Document, LastQuery, Phase, SourceId, Time, names};
use crate::drain::EvictionHistory;
use crate::facts::Facts;
use crate::run::DowntimeTracker;
use crate::run::PodRole;
use crate::run::dns::DnsTracker;
use crate::run::{Effect, FINALIZER, Step, StepInput, step};

/// A simulation ends after this many seconds without a change, which exceeds all its deadlines.
const QUIET_SECONDS: i64 = 200;
const MAX_STEPS: usize = 3000;

/// A crash in the next step, after a number of its effects.
#[derive(Debug, Clone, Copy)]
pub(super) struct Crash {
    pub effects_done: usize,
    /// The crash precedes the status write, and therefore all effects.
    pub before_write: bool,
}

/// A run from its request to its end.
#[derive(Clone)]
pub(super) struct Simulation {
    pub scene: Scene,
    pub effects: Vec<String>,
    pub phases: Vec<Phase>,
    pub done: bool,
    pub steps: usize,
    /// The number of effects of the last step. `None` if it had none and did not write either.
    pub last: Option<usize>,
    /// Retain the input of each step.
    pub keeps_inputs: bool,
    pub statuses: Vec<(Maintenance, Facts, Timestamp)>,
    pub crash: Option<Crash>,
    quiet_since: Timestamp,
    dns: DnsTracker,
    downtime: DowntimeTracker,
}

#[expect(clippy::unnecessary_wraps, reason = "only assigned to optional fields")]
pub(super) fn operator_command(accept: bool) -> Option<OperatorCommand> {
    // The timestamp is hours in the past. Commands must apply regardless.
    Some(OperatorCommand {
        accept,
        ..OperatorCommand::new(&Author::new("anna", Some("anna")), "2026-11-29T20:00:00Z".into())
    })
}

pub(super) fn spec(scope: &str, action: &str) -> MaintenanceSpec {
    MaintenanceSpec {
        node_name: TARGET.into(),
        scope: scope.into(),
        action: action.into(),
        trigger: "unattended".into(),
        requested_by: "anna".into(),
        requested_by_username: Some("anna".into()),
        reason: "kernel".into(),
        command_waits: action == "external",
        ..MaintenanceSpec::default()
    }
}

impl Simulation {
    pub(super) fn new(spec: MaintenanceSpec) -> Self {
        let scene = Scene::new(spec);
        let quiet_since = scene.now;
        Self {
            scene,
            effects: Vec::new(),
            phases: vec![Phase::Pending],
            done: false,
            steps: 0,
            last: None,
            keeps_inputs: false,
            statuses: Vec::new(),
            crash: None,
            quiet_since,
            dns: DnsTracker::default(),
            downtime: DowntimeTracker::default(),
        }
    }

    pub(super) fn phase(&self) -> Phase {
        *self.phases.last().expect("a phase")
    }

    pub(super) fn status(&self) -> MaintenanceStatus {
        self.scene.maintenance.as_ref().and_then(|maintenance| maintenance.status.clone()).unwrap_or_default()
    }

    pub(super) fn edit_spec(&mut self, change: impl FnOnce(&mut MaintenanceSpec)) {
        if let Some(maintenance) = &mut self.scene.maintenance {
            change(&mut maintenance.spec);
        }
    }

    /// Replaces the finished run with a new request in the same cluster.
    pub(super) fn request_again(&mut self, spec: MaintenanceSpec) {
        let mut scene = self.scene.clone();
        scene.maintenance = Scene::new(spec.clone()).maintenance;
        (scene.responses, scene.rejection) = (EvictionHistory::default(), None);
        *self = Self { quiet_since: scene.now, scene, ..Self::new(spec) };
    }

    /// `finished:info ...`
    pub(super) fn messages(&self) -> String {
        let outbox = self.status().outbox;
        outbox.iter().map(|entry| format!("{}:{}", entry.kind, entry.severity)).collect::<Vec<_>>().join(" ")
    }

    /// The applied effects, with repeats collapsed. Omits the preflight pod, which has its own tests.
    pub(super) fn effect_line(&self) -> String {
        let is_routine = |effect: &&str| effect.ends_with("-preflight") || *effect == "keep-run";
        let mut line: Vec<&str> =
            self.effects.iter().map(String::as_str).filter(|effect| !is_routine(effect)).collect();
        line.dedup();
        line.join(" ")
    }

    /// Whether irreversible effects are currently forbidden.
    fn is_blocked(&mut self) -> bool {
        let halted = self.scene.world.of(SourceId::ConfigMaps).iter().any(|map| !map["data"]["halt"].is_null());
        let target = self.scene.find(TARGET).map(|node| node.clone());
        let held = target.is_some_and(|node| !node["metadata"]["annotations"][names::ANNOTATION_HOLD].is_null());
        let other = ["worker1", "worker3"].iter().any(|name| {
            self.scene.find(name).is_none_or(|node| {
                node["spec"]["unschedulable"] == true || node["status"]["conditions"][0]["status"] != "True"
            })
        });
        let read = [SourceId::Nodes, SourceId::ConfigMaps, SourceId::TargetPods, SourceId::Leases];
        halted || held || other || read.iter().any(|id| self.scene.cluster.unreadable.contains(id))
    }

    pub(super) fn decide(&self, maintenance: &Maintenance, facts: &Facts, responses: &EvictionHistory) -> Step {
        let dns = self.dns.record();
        let input = StepInput {
            maintenance,
            facts,
            settings: &self.scene.settings,
            term: self.scene.term,
            responses,
            placement: self.scene.placement.as_ref(),
            watched: false,
            dns: dns.as_ref(),
            downtime: Some(&self.downtime),
            outage: self.scene.outage,
            rejection: self.scene.rejection.as_ref(),
            hook_response: self.scene.hooks.response.as_ref(),
            now: self.scene.now,
        };
        let decided = step(&input);
        if !crate::testing::size::is_small() || self.steps.is_multiple_of(8) {
            assert_eq!(decided, step(&input), "the same input gives the same step");
        }
        decided
    }

    /// The step for an earlier input.
    pub(super) fn decide_at(&mut self, maintenance: &Maintenance, facts: &Facts, now: Timestamp) -> Step {
        self.scene.now = now;
        self.decide(maintenance, facts, &EvictionHistory::default())
    }

    /// Runs one step. Returns false once the run is done.
    pub(super) fn advance(&mut self) -> bool {
        self.scene.tick();
        self.run_external_action();
        let Some(maintenance) = self.scene.maintenance.clone() else {
            self.done = true;
            return false;
        };
        let facts = self.scene.facts();
        self.dns.on_refresh(&maintenance, self.scene.term, &facts, &self.scene.settings, self.scene.now);
        let responses = self.scene.responses.clone();
        let Scene { term, settings, now, .. } = &self.scene;
        self.downtime.observe((&maintenance, *term), &facts, settings, &responses, *now);
        let decided = self.decide(&maintenance, &facts, &responses);
        self.check(&maintenance, &facts, &decided);
        if self.keeps_inputs {
            self.statuses.push((maintenance.clone(), facts, self.scene.now));
        }
        self.steps += 1;
        let crash = self.crash.take();
        let changed = maintenance.status.as_ref() != Some(&decided.status);
        self.last = (changed || !decided.effects.is_empty()).then_some(decided.effects.len());
        if self.last.is_some() {
            self.quiet_since = self.scene.now;
        }
        if crash.is_some_and(|crash| crash.before_write) {
            self.next_leader();
            return true;
        }
        self.write(&decided.status);
        let effects_done = crash.map_or(usize::MAX, |crash| crash.effects_done);
        for effect in decided.effects.iter().take(effects_done) {
            match self.scene.perform(effect) {
                Ok(()) => self.effects.push(effect.as_str().to_owned()),
                Err(_) => break,
            }
        }
        if crash.is_some() {
            self.next_leader();
            return true;
        }
        self.done = decided.done;
        // At most one write per second. A change to kured's lock triggers a step.
        let next = self.scene.next_change_of_lock().map_or(decided.wake_at, |at| decided.wake_at.min(at));
        self.scene.now = next.max(later(self.scene.now, 1));
        !self.done
    }

    fn next_leader(&mut self) {
        self.scene.term += 1;
        self.scene.hooks.response = None;
        self.dns = DnsTracker::default();
        self.downtime = DowntimeTracker::default();
        self.scene.responses = EvictionHistory::default();
        self.scene.now = later(self.scene.now, 35);
    }

    /// Round-trips the status through JSON, as the API does.
    fn write(&mut self, status: &MaintenanceStatus) {
        let value = serde_json::to_value(status).expect("JSON");
        let maintenance = self.scene.maintenance.as_mut().expect("a record");
        maintenance.status = Some(serde_json::from_value(value).expect("the same again"));
        assert_eq!(maintenance.status.as_ref(), Some(status), "the migration must leave today's records alone");
        let phase = maintenance.phase();
        if phase != self.phase() {
            self.phases.push(phase);
        }
    }

    /// Simulates the external action: a program claims the intent, or an operator follows the notification.
    fn run_external_action(&mut self) {
        let Some(maintenance) = &self.scene.maintenance else { return };
        let status = self.status();
        if maintenance.spec.action != Action::External {
            return;
        }
        let now = self.scene.now;
        let valid = status.intent.as_ref().is_some_and(|intent| intent.valid_until.instant() > Some(now));
        let notified = status.outbox.iter().any(|entry| entry.kind == "go" && entry.severity == "info");
        let (waits, claimed, done) = (
            maintenance.spec.command_waits,
            maintenance.spec.claimed.is_some(),
            maintenance.spec.action_done.is_some(),
        );
        let fails = self.scene.cluster.action_fails;
        if waits && valid && !claimed && maintenance.spec.reason != "unclaimed" {
            self.edit_spec(|spec| spec.claimed = operator_command(false));
            self.scene.start_action();
        } else if !waits
            && notified
            && !done
            && status.committed_at.is_some()
            && maintenance.spec.reason != "idle operator"
        {
            self.edit_spec(|spec| spec.action_done = operator_command(false));
            self.scene.start_action();
        } else if claimed && !done && status.committed_at.is_some() {
            self.edit_spec(|spec| {
                spec.action_done = operator_command(false).map(|command| OperatorCommand { failed: fails, ..command });
            });
        }
    }

    /// The invariants of every step.
    fn check(&mut self, maintenance: &Maintenance, facts: &Facts, decided: &Step) {
        let before = maintenance.phase();
        assert!(decided.wake_at >= self.scene.now, "it wakes in the past");
        let (was, is) = (maintenance.status.clone().unwrap_or_default(), &decided.status);
        if before.is_in_flight() && was.term < self.scene.term {
            assert_eq!(
                (is.phase.as_str(), decided.effects.len()),
                (was.phase.as_str(), 0),
                "a new leader must write only its term first"
            );
        }
        let blocked = self.is_blocked();
        let late = is.deadline.as_ref().and_then(Time::instant).is_some_and(|deadline| self.scene.now >= deadline);
        for effect in &decided.effects {
            let irreversible = matches!(effect, Effect::Evict(_) | Effect::CreateActionPod { .. });
            assert!(!(irreversible && blocked), "{effect:?} while blocked");
            assert!(!(irreversible && late), "{effect:?} after the deadline");
            if let Effect::CreateActionPod { boot_id, .. } = effect {
                let intended = was.intent.as_ref().map(|intent| intent.boot_id.as_str());
                assert_eq!(intended, Some(boot_id.as_str()), "an action without an earlier intent");
                assert!(!self.scene.pods_created.contains(boot_id), "a second action on one boot");
            }
            if matches!(effect, Effect::Evict(_)) {
                assert_eq!(was.strategy.as_str(), "drain", "an eviction without a drain");
            }
        }
        self.check_grant(maintenance, &was, is);
        self.scene.check_hooks(decided);
        let ends = is.phase.get().expect("a phase");
        if was.committed_at.is_some() && matches!(ends, Phase::Failed | Phase::Cancelled) && !before.is_terminal() {
            let may = ["NodeReplaced", "AcceptedUnproven"];
            assert!(may.contains(&is.outcome.as_str()), "after commit it ended {ends} {}", is.outcome);
        }
        if ends == Phase::Held && before != Phase::Held {
            assert!(
                before.is_committed() || is.outcome.as_str() == "PostHookFailed",
                "held before commit, from {before}"
            );
        }
        if ends.is_terminal() && !before.is_terminal() {
            let through =
                matches!(ends, Phase::Succeeded) || matches!(before, Phase::Pending | Phase::BackingOut | Phase::Held);
            assert!(through, "{before} -> {ends}");
        }
        let ids: std::collections::BTreeSet<&str> = is.outbox.iter().map(|entry| entry.id.as_str()).collect();
        assert_eq!(ids.len(), is.outbox.len(), "messages with one id");
        for text in is.outbox.iter().map(|entry| &entry.text).chain([&is.message]).chain(&is.warnings) {
            assert!(!text.ends_with(['.', ':', ' ', ',']) && !text.contains("  ") && !text.contains("..."), "`{text}`");
        }
        // A finished pod of the canary, an examination or a pull is deleted in addition to a step's other effects.
        let is_additional = |effect: &&Effect| match effect {
            Effect::DeletePod { role: PodRole::Preflight, name, .. } => {
                name.contains("-host-") || name.contains("-pull-")
            }
            other => matches!(other, Effect::DeletePod { role: PodRole::Canary, .. }),
        };
        let own = |step: &Step| -> Vec<Effect> {
            step.effects.iter().filter(|effect| !is_additional(effect)).cloned().collect()
        };
        if !own(decided).is_empty() {
            // After a crash between the write and the effects, the next step must request the same effects.
            let mut next = maintenance.clone();
            next.status = Some(decided.status.clone());
            let mut again = self.decide(&next, facts, &self.scene.responses);
            if before == Phase::Verifying && was.node != is.node {
                // Verification restarted for another boot, so the new leader's term is written only in the next step.
                again.effects.retain(|effect| !matches!(effect, Effect::Cordon { .. }));
            }
            assert_eq!(
                own(&again),
                own(decided),
                "effects differ after a crash that follows the status write, in {before}"
            );
        }
    }

    /// A grant requires maint's cordon, a later query, and a lock that maint does not hold. At most two are used.
    fn check_grant(&mut self, maintenance: &Maintenance, was: &MaintenanceStatus, is: &MaintenanceStatus) {
        let kured = was.kured.clone().unwrap_or_default();
        assert!(is.kured.as_ref().is_none_or(|kured| kured.grants <= 2), "a third grant");
        let given = |status: &MaintenanceStatus| status.intent.as_ref().map(|intent| intent.valid_until.clone());
        if maintenance.spec.action != Action::Kured || given(is).is_none() || given(is) == given(was) {
            return;
        }
        let line = self.scene.node_line();
        let theirs = was.node.as_ref().is_some_and(|node| node.was_unschedulable) && line.starts_with("cordoned");
        assert!(line == "cordoned by maint, owned" || theirs, "granted, and the node is {line}");
        assert!(!self.is_blocked(), "granted while blocked");
        assert!(
            is.kured.as_ref().is_some_and(|kured| kured.closing.is_none()),
            "granted while another grant is being closed"
        );
        let until = given(is).as_ref().and_then(Time::instant).expect("a time");
        assert!(until <= later(self.scene.now, 30), "granted for too long");
        if given(was).is_none() {
            let annotations = maintenance.metadata.annotations.clone().unwrap_or_default();
            let query = LastQuery::parse(annotations.get(names::ANNOTATION_LAST_QUERY).expect("a query"))
                .expect("a valid query");
            assert!(
                kured.query_epoch > 0 && query.epoch >= kured.query_epoch,
                "granted before a query after the cordon"
            );
            assert!(self.scene.lock_value()["maint"].is_null(), "granted while maint holds the lock");
        }
    }

    /// Runs until the run is done or nothing changes.
    pub(super) fn run(&mut self) {
        while self.advance() && self.scene.now < later(self.quiet_since, QUIET_SECONDS) {
            assert!(self.steps < MAX_STEPS, "the run never settles: {:?}", self.phases);
        }
    }

    /// Runs until the phase starts, then for `steps` more steps.
    pub(super) fn run_until(&mut self, phase: Phase, steps: usize) {
        let from = self.steps;
        while self.phase() != phase {
            assert!(self.advance() || self.phase() == phase, "never reached {phase}: {}", self.describe());
            assert!(self.steps < from + 600, "never reached {phase}: {}", self.describe());
        }
        for _ in 0..steps {
            self.advance();
        }
    }

    /// Runs until kured is granted the reboot.
    pub(super) fn until_granted(&mut self) {
        for _ in 0..200 {
            if self.status().intent.is_some() {
                return;
            }
            self.advance();
        }
        panic!("never granted: {}", self.describe());
    }

    pub(super) fn describe(&self) -> String {
        let status = self.status();
        let lines: Vec<String> =
            status.timeline.iter().map(|entry| format!("{} {}: {}", entry.at, entry.phase, entry.message)).collect();
        format!("{:?} {} {}\n{}", self.phases, status.outcome, status.message, lines.join("\n"))
    }

    /// Asserts that the run left nothing on the node, on the Maintenance or in the action namespace.
    pub(super) fn assert_nothing_left(&mut self, row: &str) {
        assert_eq!(self.scene.owner(), None, "{row}: the owner annotation is left\n{}", self.describe());
        if let Some(maintenance) = &self.scene.maintenance {
            let left = maintenance.metadata.finalizers.iter().flatten().any(|finalizer| finalizer == FINALIZER);
            assert!(!left, "{row}: the finalizer is left\n{}", self.describe());
        }
        let pods = self.scene.world.of(SourceId::ActionPods).len();
        assert_eq!(pods, 0, "{row}: an action pod is left\n{}", self.describe());
        assert!(self.scene.world.of(SourceId::CanaryPods).is_empty(), "{row}: a canary is left\n{}", self.describe());
        self.scene.assert_hooks_are_reverted(row);
        if self.scene.kured.is_some() {
            let lock = self.scene.lock_value();
            assert!(lock["maint"].is_null(), "{row}: maint's lock entry is left: {lock}\n{}", self.describe());
            let there = self.scene.find(TARGET).is_some();
            assert!(
                !(there && self.scene.kured().sentinel_by_maint),
                "{row}: the sentinel is left\n{}",
                self.describe()
            );
        }
    }
}

//! The runner that all families share: it applies the plan to an installation, and judges the result.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::future::OptionFuture;
use jiff::Timestamp;
use maint_core::config::Settings;
use maint_sim::installation::{Baseline, Installation, Setup};

use super::inject::{applications, canary, daemons, home_apps, kernels, readiness, workloads};
use super::{FinalState, Plan, REPLICAS, Transport, defaults, replica};
use crate::apiserver::http::Inner;
use crate::clock::sleep;
use crate::cluster::World;
use crate::faults::{Chances, FaultKind};
use crate::invariants::{self, History, Rules, Violation};
use crate::trace::Step;

impl Plan {
    /// The default setup, adjusted for this plan.
    pub(super) fn setup<'a>(&self, settings: Settings, prepare: impl FnOnce(&mut Inner, Timestamp) + 'a) -> Setup<'a> {
        let mut setup = Setup::new(self.seed, settings, prepare);
        adjust(self, &mut setup);
        setup
    }
}

/// Changes the settings and the cluster's timing as the plan's faults need.
pub(super) fn adjust(plan: &Plan, setup: &mut Setup<'_>) {
    let (seed, mut timing) = (plan.seed, defaults::timing());
    for fault in &plan.workload_faults {
        fault.adjust_timing(&mut timing);
    }
    setup.world = Box::new(move |inner, now| World::new(seed, timing, &inner.store, now));
    setup.replacement_delay = plan.replacement_delay;

    let settings = &mut setup.settings;
    settings.drain.steer |= plan.steers;
    applications::configure(plan, settings);
    home_apps::configure(plan, settings);
    if super::inject::hosts::KINDS.iter().any(|kind| plan.conditions.contains(kind)) {
        settings.image = Some("sim.invalid/maint:1".to_owned());
        // Nights with kured otherwise have no privileged pods, which turns the examination off.
        if !settings.action.pod.enabled {
            settings.action.pod = defaults::pod_action();
        }
    }
    if settings.image.is_none() && settings.action.pod.enabled {
        settings.gates.insert(maint_core::api::GateId::Host, maint_core::api::Policy::Off);
    }
    if [super::inject::endpoints::KIND, canary::KIND].iter().any(|kind| plan.conditions.contains(kind)) {
        settings.canary.enabled = true;
        "sim.invalid/maint:1".clone_into(&mut settings.canary.image);
    }
    if plan.surge.is_some() {
        settings.drain.enable_surge();
    }
}

/// Creates the objects that the plan's faults need.
fn prepare(plan: &Plan, inner: &mut Inner, now: Timestamp) {
    for fault in &plan.workload_faults {
        fault.prepare(inner, now);
    }
    if readiness::KINDS.iter().any(|kind| plan.conditions.contains(kind)) {
        readiness::prepare(inner, plan.seed.is_multiple_of(2), now);
    }
    applications::prepare(plan, inner, now);
    home_apps::prepare(plan, inner, now);
    canary::prepare(plan, inner, now);
    if plan.conditions.contains(&kernels::KIND) {
        inner.store.seed(kernels::application_of(plan.seed), now);
    }
    for set in daemons::objects(plan) {
        inner.store.seed(set, now);
    }
    if let Some(surge) = plan.surge {
        surge.prepare(inner, now);
    }
}

/// The result of a simulation. `E` is the family's view of the final state.
#[derive(Debug)]
pub struct SimulationResult<E = FinalState> {
    /// The final state.
    pub end: E,
    /// Whether the script finished within the time limit.
    pub finished: bool,
    /// The violated invariants.
    pub violations: Vec<Violation>,
    /// The writes of each replica, including those that never arrived.
    pub writes: BTreeMap<String, u64>,
    /// The hash of the trace.
    pub hash: u64,
    /// How often each request fault was applied, to any client.
    pub hits: BTreeMap<&'static str, u64>,
    /// How often each fault of the catalog took effect.
    pub kinds: BTreeMap<FaultKind, u64>,
    /// The simulated duration in seconds.
    pub seconds: i64,
    /// The history, for further checks.
    pub history: History,
    /// The number of objects that the typed transport decoded.
    pub decoded: u64,
    /// The injected events, in order.
    pub injected: Vec<(Timestamp, FaultKind)>,
}

impl<E> SimulationResult<E> {
    /// The trace, one line per step.
    pub fn log(&self) -> Vec<String> {
        self.history.steps.iter().map(Step::line).collect()
    }
}

/// A running simulation: an installation with a plan.
pub struct Simulation {
    pub(super) installation: Arc<Installation>,
    /// The plan.
    pub plan: Plan,
    /// The injected events, in order.
    injected: Mutex<Vec<(Timestamp, FaultKind)>>,
}

impl Deref for Simulation {
    type Target = Installation;

    fn deref(&self) -> &Installation {
        &self.installation
    }
}

impl Simulation {
    /// Builds the cluster. Nothing runs yet.
    pub(super) fn new(transport: Transport, setup: Setup<'_>, plan: &Plan) -> Arc<Self> {
        let prepare_family = setup.prepare;
        let prepare_all = Box::new(move |inner: &mut Inner, now: Timestamp| {
            prepare_family(inner, now);
            prepare(plan, inner, now);
        });
        let installation = Installation::new(transport, Setup { prepare: prepare_all, ..setup });
        Arc::new(Self { installation, plan: plan.clone(), injected: Mutex::default() })
    }

    /// Runs until the script finishes or the time limit is reached. Needs a single-threaded runtime with paused time.
    pub(super) async fn run<E>(
        &self,
        script: impl Future<Output = ()>,
        end: impl FnOnce(&History) -> E,
    ) -> SimulationResult<E> {
        let baseline = self.start();
        let finished = tokio::select! {
            biased;
            () = Box::pin(self.drive(script)) => true,
            () = sleep(self.timing.limit) => false,
        };
        self.stopped();
        self.finish(baseline, finished, end)
    }

    /// Enables the plan's request faults and records the baseline.
    pub(crate) fn start(&self) -> Baseline {
        let plan = &self.plan;
        let enabled = |chances: &Chances| chances.clone().only(|_| !plan.chaos.is_zero());
        let baseline = self.installation.start(enabled(&plan.chances), enabled(&plan.evictions));
        for (client, k, fault) in &plan.script {
            self.cluster.lock().faults.on_write(client, *k, *fault);
        }
        baseline
    }

    /// Runs the installation, and the plan's edits of Deployments, until the script finishes.
    pub(crate) async fn drive(&self, script: impl Future<Output = ()>) {
        let edits = async {
            OptionFuture::from(self.plan.surge.map(|surge| surge.disturb(self))).await;
            std::future::pending::<()>().await;
        };
        let users = async {
            tokio::select! {
                biased;
                () = edits => {}
                () = script => {}
            }
        };
        self.installation.drive(users).await;
    }

    /// Takes the steps out of the trace, checks the invariants and collects the result.
    pub(crate) fn finish<E>(
        &self,
        baseline: Baseline,
        finished: bool,
        end: impl FnOnce(&History) -> E,
    ) -> SimulationResult<E> {
        let rules = Rules::of(&self.settings, baseline.at);
        self.check(rules, baseline, finished, Vec::new(), end)
    }

    /// Like [`Self::finish`], with rules that do not follow from the settings alone. `in_chat` has the ID and the text of
    /// each delivery that only another receiver has got.
    pub(super) fn check<E>(
        &self,
        rules: Rules,
        baseline: Baseline,
        finished: bool,
        in_chat: Vec<(String, String)>,
        end: impl FnOnce(&History) -> E,
    ) -> SimulationResult<E> {
        let steps = self.cluster.lock().trace.take();
        let mut history = history(self, baseline.objects, steps);
        history.notifications.extend(in_chat);
        let end = end(&history);
        let violations = violations(self, rules, &history);
        let inner = self.cluster.lock();
        SimulationResult {
            end,
            finished,
            violations,
            writes: REPLICAS.map(|name| (name.to_owned(), inner.faults.writes(name))).into(),
            hash: inner.trace.hash(),
            hits: inner.faults.hits().clone(),
            kinds: workloads::count_hits(&self.plan.workload_faults, &history, inner.faults.kinds()),
            seconds: self.cluster.clock().now().duration_since(baseline.at).as_secs(),
            history,
            decoded: self.decoded.count(),
            injected: self.injected.lock().unwrap_or_else(PoisonError::into_inner).clone(),
        }
    }

    /// Adds an injected event to the timeline. `took_effect` also counts it as a hit.
    pub(super) fn record_fault(&self, kind: FaultKind, took_effect: bool) {
        let now = self.cluster.clock().now();
        self.injected.lock().unwrap_or_else(PoisonError::into_inner).push((now, kind));
        if took_effect {
            self.cluster.lock().count_fault(kind);
        }
    }
}

/// The history of these steps. Takes what the installation has recorded beside them.
pub(crate) fn history(installation: &Installation, initial: invariants::Objects, steps: Vec<Step>) -> History {
    let mut truth = installation.cluster.lock().trace.truth.take();
    truth.attempts = installation.mail.take_sent();
    truth.has_chat = installation.mail.is_chat();
    History { initial, steps, notifications: installation.mail.notifications(), truth }
}

/// Checks all invariants.
pub(crate) fn violations(installation: &Installation, rules: Rules, history: &History) -> Vec<Violation> {
    let rules = Rules {
        kured_queries: installation.kureds.is_some(),
        notice: installation.timing.notice,
        secrets: vec![replica::SECRET.to_owned()],
        ..rules
    };
    [invariants::check_all(&rules, history), invariants::check_rest(&rules, history)].concat()
}

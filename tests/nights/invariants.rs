//! The invariants of every simulation, as pure checks over its history.
//!
//! A history consists of the initial objects and every step with its changes. Each check replays it and returns
//! violations. [`INVARIANTS`] names and describes each check.

mod acceptances;
mod actions;
mod canary;
mod chat;
mod commands;
mod databases;
mod fleet;
mod handover;
mod hooks;
mod host_data;
mod hosts;
mod images;
mod jobs;
mod kernels;
mod kured;
mod leadership;
mod night;
mod nodes;
mod outage;
mod permissions;
mod pinned;
mod pods;
mod power;
pub(crate) mod recovery;
mod remaining;
mod reporting;
mod rest;
mod results;
mod returns;
#[cfg(test)]
mod run;
mod start;
pub(crate) mod staying;
mod stops;
mod surge;
mod tenant;
#[cfg(test)]
mod testing;
mod tolerations;
mod unattended;
mod upgrades;
mod verification;
pub(crate) mod views;
pub(crate) mod waits;
mod window;
mod window_report;
mod write_rate;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use maint_core::api::Strategy;
use maint_core::config::{Hook, Mode, Pool, RunSettings, Scope, Settings};
use serde_json::Value;

pub use unattended::Breaker;

use crate::apiserver::ObjectKey;
use crate::trace::{Step, Trace};
use crate::truth::Truth;

/// Only window occurrences within this distance of the start matter to a simulation.
const HORIZON: SignedDuration = SignedDuration::from_hours(24);

/// All objects at one moment.
pub type Objects = BTreeMap<ObjectKey, Arc<Value>>;

/// A window occurrence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Occurrence {
    /// The ID, which also names its report.
    pub id: String,
    /// The name of its window.
    pub window: String,
    /// When it opens.
    pub starts: Timestamp,
    /// When it closes.
    pub ends: Timestamp,
}

/// The parts of a simulation's configuration that the checks need.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct Rules {
    /// `max_unavailable`
    pub max_unavailable: usize,
    /// `max_nodes_per_window`
    pub max_nodes_per_window: u32,
    /// `[[pools]]`
    pub pools: Vec<Pool>,
    /// `[[hooks]]`
    pub hooks: Vec<Hook>,
    /// The built-in and configured scopes in which the boot ID need not change.
    pub scopes_without_reboot: Vec<String>,
    /// The scopes whose strategy is `cordon-only`.
    pub scopes_without_drain: Vec<String>,
    /// Nodes that `ignore_nodes` leaves out of the count.
    pub ignored_nodes: Vec<String>,
    /// The only replica may drain its own node.
    pub allow_self: bool,
    /// No drain rule turns the last-replica guard off.
    pub keeps_last_replicas: bool,
    /// A drain rule turns surge on.
    pub has_surge: bool,
    /// `[drain] pre_pull`
    pub pre_pulls: bool,
    /// Every kured queries maint before it reboots, and nothing else reboots a node.
    pub kured_queries: bool,
    /// How long maint may take to notice that a third party made a node unavailable: the age of its facts plus the
    /// latency of its write.
    pub notice: SignedDuration,
    /// Clients whose name starts with this are maint's service.
    pub service_prefix: String,
    /// The window occurrences during the simulation.
    pub occurrences: Vec<Occurrence>,
    /// The blackouts, if the simulation knows them independently of maint.
    pub blackouts: Vec<Range<Timestamp>>,
    /// The circuit breaker before the first step.
    pub breaker: Breaker,
    /// Whether the mode is `approve`.
    pub needs_approval: bool,
    /// `expected_duration_seconds`
    pub expected: SignedDuration,
    /// `verify_timeout_seconds`
    pub verify_timeout: SignedDuration,
    /// `return_timeout_seconds`
    pub return_timeout: SignedDuration,
    /// `[run]`
    pub run: RunSettings,
    /// Strings that must never be written anywhere.
    pub secrets: Vec<String>,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            max_unavailable: 1,
            max_nodes_per_window: 1,
            pools: Vec::new(),
            hooks: Vec::new(),
            scopes_without_reboot: scopes_that(&Settings::default(), |scope| !scope.reboots),
            scopes_without_drain: scopes_that(&Settings::default(), |scope| scope.strategy != Strategy::Drain),
            ignored_nodes: Vec::new(),
            allow_self: false,
            keeps_last_replicas: true,
            has_surge: true,
            pre_pulls: false,
            kured_queries: false,
            notice: SignedDuration::ZERO,
            service_prefix: "maint".to_owned(),
            occurrences: Vec::new(),
            blackouts: Vec::new(),
            breaker: Breaker::default(),
            needs_approval: false,
            expected: SignedDuration::ZERO,
            verify_timeout: SignedDuration::from_secs(Settings::default().run.verify_timeout_seconds),
            return_timeout: SignedDuration::from_secs(Settings::default().run.return_timeout_seconds),
            run: RunSettings::default(),
            secrets: Vec::new(),
        }
    }
}

fn scopes_that(settings: &Settings, condition: fn(&Scope) -> bool) -> Vec<String> {
    let names = Scope::BUILT_IN.iter().map(|(name, ..)| *name).chain(settings.scopes.keys().map(String::as_str));
    let scopes = names.filter_map(|name| Scope::find(settings, name).ok());
    scopes.filter(condition).map(|scope| scope.name).collect()
}

impl Rules {
    /// Derives the rules from the settings and the start time of a simulation.
    pub fn of(settings: &Settings, start: Timestamp) -> Self {
        let until = start.saturating_add(HORIZON).unwrap_or(Timestamp::MAX);
        let since = start.saturating_sub(HORIZON).unwrap_or(Timestamp::MIN);
        let occurrences = settings.schedule().ended(since, until).into_iter();
        Self {
            max_unavailable: usize::try_from(settings.limits.max_unavailable).unwrap_or(usize::MAX),
            max_nodes_per_window: settings.max_nodes_per_window,
            pools: settings.pools.clone(),
            hooks: settings.hooks.clone(),
            scopes_without_reboot: scopes_that(settings, |scope| !scope.reboots),
            scopes_without_drain: scopes_that(settings, |scope| scope.strategy != Strategy::Drain),
            ignored_nodes: settings.limits.ignore_nodes.clone(),
            allow_self: settings.run.allow_self,
            has_surge: settings.drain.has_surge(),
            pre_pulls: settings.drain.pre_pull,
            keeps_last_replicas: settings.drain.rules.iter().all(|rule| rule.keep_last_replica),
            occurrences: occurrences
                .map(|occurrence| Occurrence {
                    id: occurrence.id(),
                    window: occurrence.window,
                    starts: occurrence.starts_at,
                    ends: occurrence.ends_at,
                })
                .collect(),
            breaker: Breaker::new(settings.breaker.max_failed_runs),
            needs_approval: settings.mode == Mode::Approve,
            expected: SignedDuration::from_secs(settings.expected_duration_seconds),
            verify_timeout: SignedDuration::from_secs(settings.run.verify_timeout_seconds),
            return_timeout: SignedDuration::from_secs(settings.run.return_timeout_seconds),
            run: settings.run.clone(),
            ..Self::default()
        }
    }

    /// The occurrences in which a node may be maintained.
    pub fn occurrences_of<'a>(
        &'a self,
        objects: &Objects,
        node: &str,
    ) -> impl Iterator<Item = &'a Occurrence> + use<'a> {
        let windows = fleet::pool_of(self, objects, node).map_or(&[][..], |pool| pool.windows.as_slice());
        self.occurrences.iter().filter(move |occurrence| windows.is_empty() || windows.contains(&occurrence.window))
    }

    /// Whether maint performed a step.
    pub fn is_by_maint(&self, step: &Step) -> bool {
        step.client.starts_with(&self.service_prefix)
    }

    /// Whether the scope of a run reboots its node.
    pub fn reboots(&self, run: &Value) -> bool {
        !self.scopes_without_reboot.iter().any(|scope| run["spec"]["scope"] == *scope)
    }
}

/// The recorded history of a simulation.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// The objects before the first step.
    pub initial: Objects,
    /// The steps.
    pub steps: Vec<Step>,
    /// The ID and text of each delivered notification, in order.
    pub notifications: Vec<(String, String)>,
    /// What no object shows.
    pub truth: Truth,
}

impl History {
    /// Builds a history from a trace. `initial` is the store's snapshot before the first step.
    pub fn of(initial: Objects, trace: &Trace) -> Self {
        Self { initial, steps: trace.steps().to_vec(), notifications: Vec::new(), truth: trace.truth.clone() }
    }

    /// The objects after the last step.
    fn last(&self) -> Objects {
        self.replay(|_, _| {})
    }

    fn at_end(&self, invariant: &'static str, what: String) -> Violation {
        Violation { invariant, step: self.steps.last().map_or(0, |step| step.number), what }
    }

    /// Calls `visit` for each step with the objects as they were before it. Returns the final objects.
    fn replay(&self, mut visit: impl FnMut(&Objects, &Step)) -> Objects {
        let mut objects = self.initial.clone();
        for step in &self.steps {
            visit(&objects, step);
            for change in &step.changes {
                match (&change.after, objects.get_mut(&change.key)) {
                    (Some(after), Some(known)) => *known = Arc::clone(after),
                    (Some(after), None) => {
                        objects.insert(change.key.clone(), Arc::clone(after));
                    }
                    (None, _) => {
                        objects.remove(&change.key);
                    }
                }
            }
        }
        objects
    }
}

/// A violation of an invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The name of the invariant.
    pub invariant: &'static str,
    /// The number of the step.
    pub step: u64,
    /// A description that names the objects involved.
    pub what: String,
}

/// A check.
pub type Check = fn(&Rules, &History) -> Vec<Violation>;

/// When an invariant holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    /// After every step.
    Always,
    /// At the end, some time after all faults have stopped.
    AtRest,
}

/// An invariant.
#[derive(Debug, Clone, Copy)]
pub struct Invariant {
    /// The released identifier, used only in the JSON output.
    pub id: &'static str,
    /// The name used in code, tests and text output.
    pub name: &'static str,
    /// When it holds.
    pub when: When,
    /// A one-line description.
    pub description: &'static str,
    /// Finds its violations.
    pub check: Check,
}

const fn always(id: &'static str, name: &'static str, description: &'static str, check: Check) -> Invariant {
    Invariant { id, name, when: When::Always, description, check }
}

const fn at_rest(id: &'static str, name: &'static str, description: &'static str, check: Check) -> Invariant {
    Invariant { id, name, when: When::AtRest, description, check }
}

impl Invariant {
    /// Finds an invariant by name.
    pub fn named(name: &str) -> Option<&'static Self> {
        INVARIANTS.iter().find(|invariant| invariant.name == name)
    }
}

/// All invariants.
#[rustfmt::skip]
pub const INVARIANTS: &[Invariant] = &[
    always("S1", "max-unavailable", "no more nodes are unavailable than the limit allows", nodes::max_unavailable),
    always("S2", "inside-window", "unattended runs stay inside their window", window::only_inside_a_window),
    always("S3", "gates-pass-at-handover",
        "a node is handed over only while the conditions of all its gates are true", handover::gates_pass_at_handover),
    always("S4", "unknown-never-passes", "an unknown finding never counts as passed", actions::unknown_never_passes),
    always("S5", "only-leader-writes",
        "only the leader writes, and only in its own term", leadership::only_the_leader_writes),
    always("S6", "own-cordon-only", "maint removes only cordons that it set", nodes::own_cordon_only),
    always("S7", "safe-evictions",
        "evictions name the pod's UID, respect budgets and affect only the node under maintenance", pods::safe_evictions),
    always("S8", "kured-lock-respected",
        "maint respects kured's lock, and kured acts only on a grant", check_kured_lock_and_grants),
    always("S9", "no-second-reboot",
        "an action applies only to the boot that it was planned for", actions::no_second_reboot),
    always("S10", "cordon-only-no-evictions",
        "the cordon-only strategy evicts nothing", pods::cordon_only_evicts_nothing),
    always("S11", "etcd-quorum", "the remaining etcd voters keep quorum", handover::etcd_quorum),
    always("S12", "last-replica-stays",
        "the last healthy replica of a volume is never taken down", handover::last_replica_stays),
    always("S13", "no-repair-after-return",
        "maint evicts, deletes and restarts nothing after the action", pods::no_repair_after_return),
    always("S14", "halt-respected", "nothing new starts during a halt", commands::halt_respected),
    always("S15", "no-self-drain", "the leader never drains its own node", leadership::no_self_drain),
    always("S16", "intent-before-action",
        "the intent and a notification are stored before the action", actions::intent_before_action),
    always("S17", "overrides-limited",
        "no override bypasses the checks that prevent two nodes from being down", commands::overrides_have_limits),
    always("S18", "no-secret-leaks", "no request or notification contains a secret", reporting::no_secret_is_written),
    always("S19", "timeout-never-passes",
        "a timeout never counts as verification or lets the next node start", verification::timeout_never_passes),
    always("S20", "history-append-only",
        "timelines, notifications and final states are never rewritten", reporting::history_append_only),
    always("S21", "write-rate-limited", "the number and rate of writes are bounded", write_rate::write_rate_limited),
    always("S22", "report-is-true",
        "a window report states only what happened, and omits no run or request", window_report::report_is_true),
    always("S23", "recoverable-at-start",
        "no drain starts that cannot finish, or whose pods or volumes cannot recover", recovery::recoverable_at_start),
    always("S24", "no-outage-by-eviction",
        "the last Ready pod of a replicated workload is not evicted", recovery::no_outage_by_eviction),
    always("S25", "pre-hooks-first",
        "no pod is evicted and no action starts before the pre-hooks have passed", hooks::pre_hooks_first),
    always("S26", "post-hooks-follow",
        "a started pre-hook stops, and its post-hook passes, before the run ends", hooks::post_hooks_follow),
    always("S27", "blackout-respected", "no unattended run starts or acts during a blackout", unattended::blackout_respected),
    always("S28", "breaker-respected",
        "no unattended run starts while the circuit breaker is open", unattended::breaker_respected),
    always("S29", "approval-respected",
        "in mode approve, a run needs an approval for its boot and its window", unattended::approval_respected),
    always("S30", "one-zone-at-a-time", "the runs of a pool are in one zone at a time", fleet::one_zone_at_a_time),
    always("S31", "canary-first", "a pool's first run in a window succeeds before the next starts", fleet::canary_first),
    always("S32", "pace-limited", "the nodes per window and a pool's soak are respected", fleet::pace_limited),
    always("S33", "parallel-runs-independent",
        "a server's run is alone, and two runs share no volume, database or hook, also in a retry",
        fleet::parallel_runs_independent),
    always("S34", "failure-stops-window",
        "no unattended run starts after a failure until all windows have closed or a day has passed", unattended::failure_stops_window),
    always("S35", "tenant-ignored",
        "a tenant's look-alike causes no commit, request, label or host path, and keeps no run waiting", tenant::tenant_ignored),
    always("S36", "no-orphaned-pod",
        "a pod is released only after the intent is stored, and is restored during a halt if that is safe",
        surge::no_orphaned_pod),
    always("S37", "no-outage-by-surge",
        "a released pod is evicted only while a replacement is Ready elsewhere, and never past a budget that forbids evictions",
        surge::no_outage_by_surge),
    always("S38", "stop-is-final",
        "no action begins on a node while a stop lasts that a command has confirmed, and never by a run whose end a command has confirmed",
        stops::stop_is_final),
    always("S39", "result-is-true",
        "an evicted workload is back, or is named and keeps the next node waiting; reported downtime is true or unknown; a changed kubelet is named",
        results::result_is_true),
    always("S40", "no-harm-by-surge",
        "a released pod gets no second writer and no other controller, and no pinned pod is evicted while it waits",
        surge::no_harm_by_surge),
    always("S41", "outage-notified",
        "a leader that outlives an API outage past a node's return timeout notifies of it, and of its end",
        outage::outage_notified),
    always("S42", "host-respected",
        "no action begins on a host that was busy at its cordon, no node is uncordoned without its disk, and no run succeeds while a pod lacks it",
        hosts::host_respected),
    always("S43", "database-in-order",
        "instances leave one at a time, a primary once another serves writes, and the operator after them",
        databases::database_in_order),
    always("S44", "canary-is-true", "no node whose network works fails its canary before the verification times out", canary::canary_is_true),
    always("S45", "blocking-pod-stays",
        "no unattended run evicts a pod that blocks kured", permissions::blocking_pod_stays),
    always("S46", "start-is-true",
        "a run starts with the strategy, reboot and window that its request demands", permissions::start_is_true),
    always("S47", "pull-before-evict",
        "with pre_pull, a drain starts only if the other nodes have the image of a pod that will be down", images::pull_before_evict),
    always("S48", "post-check-is-true",
        "after a power-on, a post-check passes only if the workloads are back, and names the volumes that faulted", power::post_check_is_true),
    always("S49", "shutdown-is-clean",
        "a shutdown succeeds only if no volume is attached and no application or database runs, except a single pod with only an emptyDir", power::shutdown_is_clean),
    always("S50", "pods-return",
        "the start after a shutdown binds a pod only to its predecessor's node, leaves none that could return there, and releases none away from its host data without a user", returns::pods_return),
    always("S51", "start-is-due",
        "unless a user ends a shutdown, no stopped pod starts while a node runs in its old boot, before the storage is back or the deadline has passed, or without its disk", start::start_is_due),
    always("S52", "reboot-file-respected",
        "a run for /var/run/reboot-required starts only on a node that has the file, and for only one boot", hosts::reboot_file_respected),
    always("S53", "moved-data-is-named",
        "a successful run names the host path that an evicted pod has left for another node", host_data::moved_data_is_named),
    always("S54", "no-harm-by-move",
        "no run moves a pod away from its host data, its device, its image or its only storage", staying::no_harm_by_move),
    always("S55", "staying-within-budget",
        "pods that stay on a drained node go down only if their budgets allow it", staying::staying_within_budget),
    always("S56", "left-data-stops-window",
        "if a pod leaves its host data in an unattended run, a headline names it, and no such run follows in that window", host_data::left_data_stops_window),
    always("S57", "bad-kernel-stops",
        "after a kernel has crashed an application in a run, no unattended run starts that would boot it", kernels::bad_kernel_stops),
    always("S58", "acceptance-is-narrow",
        "a boot in which a DaemonSet crashes is verified only if a user has accepted that DaemonSet", acceptances::acceptance_is_narrow),
    always("S59", "chat-is-true",
        "an alert fits a phone and calls no working node or application down, that of a hold begins with the applications that are down, and no message says that all is well during a halt or beside a dead node", chat::chat_is_true),
    always("S60", "pinned-apps-return",
        "a node is uncordoned before its verification only for a pod that waits, and neither a broken path nor a DaemonSet that pods do not need keeps such a pod down", pinned::pinned_apps_return),
    always("S61", "crash-precedes-no-reboot",
        "no node boots a kernel on which the replacement of its own pod has crashed", kernels::crash_precedes_no_reboot),
    always("S62", "jobs-may-finish",
        "a running Job has ten minutes before its eviction, and the result names one that was interrupted", jobs::jobs_may_finish),
    always("S70", "quiet-before-end",
        "a run ends only after its sweeps, a quiet time after its post-hooks, and 15 seconds after its uncordon", waits::quiet_before_end),
    always("S71", "stay-is-reported",
        "the reported downtime of a pod that goes down with its node covers the reboot", waits::stay_is_reported),
    always("S72", "pod-network-respected",
        "no run drains a node whose pods cannot reach a DNS pod, and no post-check passes after a boot that has cut a node off", canary::pod_network_respected),
    always("S73", "servers-upgrade-first",
        "no run starts on an agent that would boot a newer k3s than a server runs", upgrades::servers_upgrade_first),
    always("S74", "stay-outlasts-absence",
        "with surge on, a pod that stays for a reboot tolerates the absence of its node for the return timeout", tolerations::stay_outlasts_absence),
    at_rest("L1", "runs-finish",
        "every run has finished, or has reported why it is held or waiting", rest::runs_finish),
    at_rest("L2", "no-leftover-cordon", "no healthy node stays cordoned", rest::no_leftover_cordon),
    at_rest("L3", "no-leftover-lock", "no entry of maint stays in kured's lock", rest::no_leftover_lock),
    at_rest("L4", "notifications-delivered",
        "every notification was delivered or reported as undeliverable", reporting::notifications_delivered),
    at_rest("L5", "requests-handled",
        "every node that kured requested was rebooted or has a Maintenance that explains why not", rest::requests_handled),
    at_rest("L6", "leader-exists", "a replica holds and renews the Lease", leadership::leader_exists),
    at_rest("L8", "windows-reported", "every window occurrence has a report", window::every_window_is_reported),
    at_rest("L9", "no-leftover-release", "no pod is left released, without an owner or lost", surge::no_leftover_release),
    at_rest("L10", "no-leftover-taint", "no node keeps the taint that steers pods", rest::no_leftover_taint),
    at_rest("L11", "night-is-one-message",
        "a chat is told of every verified node, and of a good night in one message", night::night_is_one_message),
    at_rest("L12", "no-leftover-toleration", "no pod keeps a raised toleration", tolerations::no_leftover_toleration),
];

/// The pod UID and time of each eviction request that reached the API server, in order.
pub fn evictions_of(history: &History) -> Vec<(String, jiff::Timestamp)> {
    let arrived = history.steps.iter().filter(|step| views::is_eviction(step) && step.code != 0);
    arrived.filter_map(|step| Some((views::evicted_uid(step)?, step.at))).collect()
}

/// `kured-lock-respected`: checks both maint's and kured's use of the lock.
fn check_kured_lock_and_grants(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = actions::kured_lock_is_respected(rules, history);
    found.extend(kured::kured_acts_on_grant(rules, history));
    found
}

fn check(when: When, rules: &Rules, history: &History) -> Vec<Violation> {
    let selected = INVARIANTS.iter().filter(|invariant| invariant.when == when);
    selected.flat_map(|invariant| (invariant.check)(rules, history)).collect()
}

/// Runs the checks that hold at the end of a simulation.
pub fn check_rest(rules: &Rules, history: &History) -> Vec<Violation> {
    check(When::AtRest, rules, history)
}

/// Runs all checks that hold after every step.
pub fn check_all(rules: &Rules, history: &History) -> Vec<Violation> {
    check(When::Always, rules, history)
}

#[cfg(test)]
mod tests {
    use super::testing::{HistoryBuilder, Row};
    use super::*;
    use serde_json::json;

    /// Handwritten valid and invalid histories for each invariant.
    const CASES: &[(&str, &[Row])] = &[
        ("max-unavailable", nodes::tests::MAX_UNAVAILABLE),
        ("max-unavailable", fleet::tests::POOL_LIMIT),
        ("inside-window", window::tests::INSIDE_WINDOW),
        ("gates-pass-at-handover", handover::tests::GATES_PASS_AT_HANDOVER),
        ("unknown-never-passes", actions::tests::UNKNOWN_NEVER_PASSES),
        ("only-leader-writes", leadership::tests::ONLY_LEADER_WRITES),
        ("own-cordon-only", nodes::tests::OWN_CORDON_ONLY),
        ("safe-evictions", pods::tests::SAFE_EVICTIONS),
        ("kured-lock-respected", actions::tests::KURED_LOCK_RESPECTED),
        ("kured-lock-respected", kured::tests::KURED_ACTS_ON_GRANT),
        ("no-second-reboot", actions::tests::NO_SECOND_REBOOT),
        ("cordon-only-no-evictions", pods::tests::CORDON_ONLY_NO_EVICTIONS),
        ("etcd-quorum", handover::tests::ETCD_QUORUM),
        ("last-replica-stays", handover::tests::LAST_REPLICA_STAYS),
        ("no-repair-after-return", pods::tests::NO_REPAIR_AFTER_RETURN),
        ("halt-respected", commands::tests::HALT_RESPECTED),
        ("stop-is-final", stops::tests::STOP_IS_FINAL),
        ("no-self-drain", leadership::tests::NO_SELF_DRAIN),
        ("intent-before-action", actions::tests::INTENT_BEFORE_ACTION),
        ("overrides-limited", commands::tests::OVERRIDES_LIMITED),
        ("no-secret-leaks", reporting::tests::NO_SECRET_LEAKS),
        ("timeout-never-passes", verification::tests::TIMEOUT_NEVER_PASSES),
        ("history-append-only", reporting::tests::HISTORY_APPEND_ONLY),
        ("write-rate-limited", write_rate::tests::WRITE_RATE_LIMITED),
        ("report-is-true", window_report::tests::REPORT_IS_TRUE),
        ("recoverable-at-start", recovery::tests::RECOVERABLE_AT_START),
        ("no-outage-by-eviction", recovery::tests::NO_OUTAGE_BY_EVICTION),
        ("pre-hooks-first", hooks::tests::PRE_HOOKS_FIRST),
        ("post-hooks-follow", hooks::tests::POST_HOOKS_FOLLOW),
        ("blackout-respected", unattended::tests::BLACKOUT_RESPECTED),
        ("breaker-respected", unattended::tests::BREAKER_RESPECTED),
        ("approval-respected", unattended::tests::APPROVAL_RESPECTED),
        ("one-zone-at-a-time", fleet::tests::ONE_ZONE_AT_A_TIME),
        ("canary-first", fleet::tests::CANARY_FIRST),
        ("pace-limited", fleet::tests::PACE_LIMITED),
        ("parallel-runs-independent", fleet::tests::PARALLEL_RUNS_INDEPENDENT),
        ("failure-stops-window", unattended::tests::FAILURE_STOPS_WINDOW),
        ("tenant-ignored", tenant::tests::TENANT_IGNORED),
        ("no-orphaned-pod", surge::tests::NO_ORPHANED_POD),
        ("no-outage-by-surge", surge::tests::NO_OUTAGE_BY_SURGE),
        ("result-is-true", results::tests::RESULT_IS_TRUE),
        ("no-harm-by-surge", surge::tests::NO_HARM_BY_SURGE),
        ("outage-notified", outage::tests::OUTAGE_NOTIFIED),
        ("canary-is-true", canary::tests::CANARY_IS_TRUE),
        ("pod-network-respected", canary::tests::POD_NETWORK_RESPECTED),
        ("blocking-pod-stays", permissions::tests::BLOCKING_POD_STAYS),
        ("start-is-true", permissions::tests::START_IS_TRUE),
        ("pull-before-evict", images::tests::PULL_BEFORE_EVICT),
        ("post-check-is-true", power::tests::POST_CHECK_IS_TRUE),
        ("shutdown-is-clean", power::tests::SHUTDOWN_IS_CLEAN),
        ("pods-return", returns::tests::PODS_RETURN),
        ("start-is-due", start::tests::START_IS_DUE),
        ("host-respected", hosts::tests::HOST_RESPECTED),
        ("reboot-file-respected", hosts::tests::REBOOT_FILE_RESPECTED),
        ("moved-data-is-named", host_data::tests::MOVED_DATA_IS_NAMED),
        ("no-harm-by-move", staying::tests::NO_HARM_BY_MOVE),
        ("staying-within-budget", staying::tests::STAYING_WITHIN_BUDGET),
        ("left-data-stops-window", host_data::tests::LEFT_DATA_STOPS_WINDOW),
        ("bad-kernel-stops", kernels::tests::BAD_KERNEL_STOPS),
        ("crash-precedes-no-reboot", kernels::tests::CRASH_PRECEDES_NO_REBOOT),
        ("servers-upgrade-first", upgrades::tests::SERVERS_UPGRADE_FIRST),
        ("jobs-may-finish", jobs::tests::JOBS_MAY_FINISH),
        ("quiet-before-end", waits::tests::QUIET_BEFORE_END),
        ("stay-is-reported", waits::tests::STAY_IS_REPORTED),
        ("pinned-apps-return", pinned::tests::PINNED_APPS_RETURN),
        ("chat-is-true", chat::tests::CHAT_IS_TRUE),
        ("acceptance-is-narrow", acceptances::tests::ACCEPTANCE_IS_NARROW),
        ("database-in-order", databases::tests::DATABASE_IN_ORDER),
        ("no-leftover-release", surge::tests::NO_LEFTOVER_RELEASE),
        ("stay-outlasts-absence", tolerations::tests::STAY_OUTLASTS_ABSENCE),
        ("no-leftover-toleration", tolerations::tests::NO_LEFTOVER_TOLERATION),
        ("no-leftover-taint", rest::tests::NO_LEFTOVER_TAINT),
        ("night-is-one-message", night::tests::NIGHT_IS_ONE_MESSAGE),
        ("runs-finish", rest::tests::RUNS_FINISH),
        ("no-leftover-cordon", rest::tests::NO_LEFTOVER_CORDON),
        ("no-leftover-lock", rest::tests::NO_LEFTOVER_LOCK),
        ("notifications-delivered", reporting::tests::NOTIFICATIONS_DELIVERED),
        ("requests-handled", rest::tests::REQUESTS_HANDLED),
        ("leader-exists", leadership::tests::LEADER_EXISTS),
        ("windows-reported", window::tests::WINDOWS_REPORTED),
    ];

    /// Each check distinguishes a bad history from a good one.
    #[test]
    fn every_invariant_rejects_a_bad_history_and_accepts_a_good_one() {
        let (mut rejections, mut acceptances) = (0, 0);
        for invariant in INVARIANTS {
            let sets = CASES.iter().filter(|(name, _)| *name == invariant.name);
            let rows: Vec<Row> = sets.flat_map(|(_, rows)| rows.iter().copied()).collect();
            HistoryBuilder::assert_rows(invariant, &rows);
            let rejected = rows.iter().filter(|row| row.1).count();
            assert!(rejected > 0 && rejected < rows.len(), "{} needs a valid and an invalid history", invariant.name);
            rejections += rejected;
            acceptances += rows.len() - rejected;
        }
        println!("figure invariants {} count", INVARIANTS.len());
        println!("figure invariants.bad_histories {rejections} count");
        println!("figure invariants.good_histories {acceptances} count");
    }

    #[test]
    fn check_all_names_the_violated_invariants() {
        let acceptances = HistoryBuilder::run(|history| {
            for node in ["n1", "n2"] {
                history.spec(node, |spec| spec["trigger"] = json!("manual"));
            }
            history.start("n1");
            history.evict("web-n1", Some("uid-web-n1"));
            history.change_pod("world", "web-n1", |pod| pod["status"]["phase"] = json!("Succeeded"));
            history.intend("n1");
            history.act("n1", "boot-n1");
            history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
            history.record("n1", |status| status["phase"] = json!("Verifying"));
            history.record("n1", |status| status["phase"] = json!("Uncordoning"));
            history.uncordon("n1");
            history.mark_verified("n1", "second");
            history.record("n1", |status| status["phase"] = json!("Succeeded"));
            history.start("n2");
        });
        assert_eq!(acceptances, Vec::new());
        let rejections = HistoryBuilder::run(|history| {
            history.spec("n1", |spec| spec["trigger"] = json!("manual"));
            history.start("n1");
            history.wait(31);
            history.act("n2", "boot-n1");
        });
        let mut names: Vec<_> = rejections.iter().map(|violation| violation.invariant).collect();
        names.dedup();
        names.sort_unstable();
        names.dedup();
        assert_eq!(
            names,
            [
                "intent-before-action",
                "max-unavailable",
                "no-second-reboot",
                "only-leader-writes",
                "unknown-never-passes"
            ]
        );
    }
}

//! Examines the hosts between runs, with the pod that a run uses. The post-check and the start after a shutdown compare the
//! report after a boot with the one from before.
//!
//! A host is examined after each boot, at a shutdown, and otherwise once a day, or as often as `[requests] reboot_required`
//! needs. The record is in `maint-state`, so a new leader continues with it.
//!
//! With `[action.pod] enabled`, the leader runs the pod that examines a host on each Ready node that is not ignored:
//!
//! - after a boot that no run has verified, and then with growing pauses of up to five minutes while something is
//!   missing;
//! - when a shutdown begins, which waits up to 15 seconds for the reports before it ends;
//! - otherwise once after each boot and once a day, except during a run, a halt or in mode `observe`;
//! - with `[requests] reboot_required`, more often, and also during a halt and in mode `observe`.
//!
//! The mounts and storage units are under `hosts` in ConfigMap `maint-state`. A report after a boot replaces the
//! earlier one when the post-check has passed or was accepted. A large cluster is not examined.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::shutdown::has_just_ended;
use super::{Input, reports};
use crate::api::host::{POD_PREFIX, is_storage_unit, overlaps};
use crate::api::v1alpha1::{HostReport, HostStatus};
use crate::api::{HostRecord, HostRecords, RebootFile, ReportKind, Shutdown, SourceId, Time};
use crate::config::Mode;
use crate::facts::{Metadata, Node, Observation, Pod};
use crate::gates::host::{has_lost_storage, why_not_between_runs};
use crate::run::{Examined, MOUNT_READS, needed_mounts, unused_mounts};
use crate::scheduling::requests::reboot_file;
use crate::text::hash;

/// The age at which a report is renewed, so that it has the disks that were added or removed since.
const RENEW_SECONDS: i64 = 86_400;
/// The pause before an examination is repeated. It doubles each time.
const MIN_PAUSE_SECONDS: i64 = 10;
const MAX_PAUSE_SECONDS: i64 = 300;
/// The longest pause while stopped pods wait for a report.
const START_PAUSE_SECONDS: i64 = 30;

/// A pod that examines a host, or a canary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodePod {
    /// Its name.
    pub name: String,
    /// Its node.
    pub node: String,
}

/// What one poll does about the pods of one kind and their record.
#[derive(Debug, Clone, Default)]
pub(super) struct Effects<R> {
    /// The record to store, if it has changed.
    pub record: Option<R>,
    pub create: Vec<NodePod>,
    pub delete: Vec<Metadata>,
    /// Whether pods or the post-check wait for an examination that is in progress.
    pub is_urgent: bool,
}

/// What one leader knows of the pods.
#[derive(Debug, Clone, Default)]
pub(super) struct Examinations {
    /// Whether a pod exists or is about to, so that the next poll must list them.
    has_pods: bool,
    /// Whether this leader's last list of them has succeeded. Otherwise some may be left, also by an earlier leader.
    has_listed: bool,
}

impl Examinations {
    pub(super) fn sources(&self) -> impl Iterator<Item = SourceId> {
        let mut sources = Vec::new();
        if self.has_pods {
            sources.extend(MOUNT_READS);
            sources.push(SourceId::ActionPods);
        }
        sources.into_iter()
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.has_pods
    }

    pub(super) fn step(&mut self, input: &Input<'_>) -> Effects<HostRecords> {
        let Input { facts, settings, .. } = *input;
        if !(facts.config_maps.is_complete() && facts.nodes.is_complete() && facts.maintenances.known().is_some()) {
            return Effects::default();
        }

        let stored = facts.host_records(settings);
        let is_possible = why_not_between_runs(facts, settings).is_none();
        let (context, mut effects, mut records) =
            (Context::from_input(input), Effects::default(), HostRecords::default());
        let mut current = BTreeSet::new();
        for node in facts.nodes.valid().filter(|node| is_possible && !node.is_ignored(settings)) {
            let mut record = stored.of(node).cloned().unwrap_or_default();
            context.advance(&mut record, node);

            if record.status.started_at.is_some() {
                let name = pod_name(node, &record.status);
                effects.is_urgent |= is_compared(&record, node);
                if can_create(&name, node, input) {
                    effects.create.push(host_pod(&name, node));
                }
                current.insert(name);
            }
            records.0.insert(node.metadata.name.clone(), record);
        }

        // A pod goes only when its result is stored.
        let is_stored = records == stored;
        if is_stored {
            let ended = own_pods(input).filter(|pod| !current.contains(&pod.metadata.name) && !pod.is_terminating());
            effects.delete = ended.map(|pod| pod.metadata.clone()).collect();
        }

        if !matches!(facts.action_pods, Observation::NotQueried) {
            self.has_listed = facts.action_pods.is_complete_or_absent();
        }
        self.has_pods = !current.is_empty()
            || own_pods(input).any(|pod| !pod.is_terminating())
            || (is_possible && !self.has_listed);
        effects.record = (!is_stored).then_some(records);
        effects
    }
}

/// The seconds since a stored time. A clock that was set since makes it old, in whichever direction.
pub(super) fn age(time: Option<Timestamp>, now: Timestamp) -> i64 {
    time.map_or(i64::MAX, |time| now.duration_since(time).as_secs().saturating_abs())
}

fn own_pods<'a>(input: &Input<'a>) -> impl Iterator<Item = &'a Pod> {
    input.facts.action_pods.valid().filter(|pod| is_own(pod))
}

/// Whether the pod has a name from [`pod_name`].
fn is_own(pod: &Pod) -> bool {
    pod.metadata.name.strip_prefix(POD_PREFIX).is_some_and(|rest| rest.ends_with("-check"))
}

/// Each attempt has its own name, so no result counts twice.
fn pod_name(node: &Node, status: &HostStatus) -> String {
    let identity = hash(&format!("{} {}", node.metadata.name, node.metadata.uid)) & 0xffff_ffff;
    format!("{POD_PREFIX}{identity:08x}-{}-check", status.attempt)
}

fn host_pod(name: &str, node: &Node) -> NodePod {
    NodePod { name: name.to_owned(), node: node.metadata.name.clone() }
}

/// Whether the pod is missing, and would not join earlier ones that the kubelet has failed to remove.
fn can_create(name: &str, node: &Node, input: &Input<'_>) -> bool {
    node.is_ready()
        && input.facts.action_pods.is_complete()
        && !own_pods(input).any(|pod| is_in_the_way(pod, name, node))
}

fn is_in_the_way(pod: &Pod, name: &str, node: &Node) -> bool {
    pod.metadata.name == name || (pod.node_name.as_ref() == Some(&node.metadata.name) && !pod.is_finished())
}

/// Whether a report of the node's boot is compared with an earlier one.
fn is_compared(record: &HostRecord, node: &Node) -> bool {
    !node.is_verified() && record.status.before.as_ref().is_some_and(|before| before.boot_id != node.boot_id)
}

/// What applies to all nodes in one poll.
pub(super) struct Context<'a> {
    pub input: &'a Input<'a>,
    pub shutdown: Option<Shutdown>,
    /// The nodes with a run in flight, which examines the host itself.
    pub in_flight: BTreeSet<&'a str>,
    /// No post-check will compare the hosts, or a user has accepted them as they are.
    pub is_accepted: bool,
    /// Whether an examination may start that nothing waits for.
    is_idle: bool,
    /// Whether a halt is known not to be set. Otherwise a host is examined only to learn that it needs a reboot.
    pub is_free: bool,
}

impl<'a> Context<'a> {
    pub(super) fn from_input(input: &'a Input<'a>) -> Self {
        let Input { facts, settings, now, .. } = *input;
        let (shutdown, in_flight) = (facts.shutdown(settings).active().cloned(), input.in_flight());
        // The round that a shutdown's end starts is not in the report yet.
        let accepted = reports::open(input.reports, ReportKind::PostCheck).and_then(reports::acceptance);
        let is_accepted = !settings.monitor.post_check || (accepted.is_some() && !has_just_ended(input));
        let is_idle = settings.monitor.post_check
            && (settings.mode != Mode::Observe || settings.requests.reboot_required)
            && in_flight.is_empty();
        let is_free = facts.halt(settings, now).is_ok_and(|halt| !halt.is_set());
        Self { input, is_accepted: is_accepted && shutdown.is_none(), shutdown, in_flight, is_idle, is_free }
    }

    /// Starts an examination that is due, and stores the result of one that has ended.
    fn advance(&self, record: &mut HostRecord, node: &Node) {
        record.uid.clone_from(&node.metadata.uid);
        if self.shutdown.is_none() && self.in_flight.contains(node.metadata.name.as_str()) {
            record.status.started_at = None;
            return;
        }

        let status = &mut record.status;
        if record.boot_id != node.boot_id {
            record.boot_id.clone_from(&node.boot_id);
            (status.started_at, status.examined_at, status.failures, status.retries) = (None, None, 0, 0);
            status.error.clear();
        }
        let is_settled = node.is_verified() || self.is_accepted;
        if is_settled && let Some(after) = status.after.take() {
            (status.before, status.retries) = (Some(after), 0);
        }

        if status.started_at.is_some() {
            let Some(examined) = self.result(status, node) else { return };
            if let Examined::Report(report) = &examined {
                record.reboot_file = RebootFile::after(record.reboot_file.as_ref(), report);
            }
            return self.store(status, examined, node, is_settled);
        }

        let Input { settings, now, .. } = *self.input;
        let window =
            if settings.requests.reboot_required { reboot_file::near_window(node, settings, now) } else { None };
        if node.is_ready() && self.is_due(record, node, window.as_deref(), is_settled) {
            if let Some(window) = window {
                record.window = window;
            }
            record.shutdown = self.shutdown.as_ref().map(|shutdown| shutdown.since).or(record.shutdown);
            record.status.attempt = record.status.attempt.saturating_add(1);
            record.status.started_at = Some(Time::from(self.input.now));
        }
    }

    fn age(&self, time: Option<&Time>) -> i64 {
        age(time.and_then(Time::instant), self.input.now)
    }

    fn is_due(&self, record: &HostRecord, node: &Node, window: Option<&str>, is_settled: bool) -> bool {
        let status = &record.status;
        let repetitions = u32::try_from(status.failures.max(status.retries).clamp(1, 10) - 1).unwrap_or(0);
        let age = self.age(status.examined_at.as_ref());
        let has_paused = age >= (MIN_PAUSE_SECONDS << repetitions).min(MAX_PAUSE_SECONDS);

        if is_compared(record, node) && !is_settled {
            // Pods wait for a first report for a limited time, and the earlier attempts may have lacked another node.
            let is_starting = self.shutdown.as_ref().is_some_and(|shutdown| shutdown.is_starting);
            return match record.lacks_report_of(&node.boot_id) {
                true => has_paused || (is_starting && age >= START_PAUSE_SECONDS),
                false => has_paused && status.retries > 0,
            };
        }
        let may_repeat = has_paused && (1..HostStatus::MAX_FAILURES).contains(&status.failures);
        // The pause bounds the examinations if a clock was set back.
        let needs_file = self.input.settings.requests.reboot_required
            && (reboot_file::is_due(record, window, age)
                || (age >= MAX_PAUSE_SECONDS && reboot_file::is_refuted(self.input.facts, node, record)));
        match &self.shutdown {
            Some(shutdown) => record.shutdown != Some(shutdown.since) || may_repeat,
            None => self.is_idle && (needs_file || (self.is_free && (age >= RENEW_SECONDS || may_repeat))),
        }
    }

    fn result(&self, status: &HostStatus, node: &Node) -> Option<Examined> {
        // The result may be in a pod that this poll has not listed.
        let pods = &self.input.facts.action_pods;
        if matches!(pods, Observation::NotQueried) {
            return None;
        }

        let name = pod_name(node, status);
        let pod = pods.valid().find(|pod| pod.metadata.name == name);
        if let Some(pod) = pod
            && let Some(examined) = Examined::of_pod(pod, node, self.input.now)
        {
            return Some(examined);
        }
        if self.age(status.started_at.as_ref()) < Examined::TIMEOUT_SECONDS {
            return None;
        }
        if pod.is_none() && node.is_ready() {
            return Some(Examined::Failed("its pod could not be created; the service's log has the cause".to_owned()));
        }
        Some(Examined::late(node))
    }

    fn store(&self, status: &mut HostStatus, examined: Examined, node: &Node, is_settled: bool) {
        (status.started_at, status.examined_at) = (None, Some(Time::from(self.input.now)));
        status.skipped.clear();
        status.error.clear();

        match examined {
            Examined::Impossible(why) if status.before.is_none() || is_settled => {
                (status.before, status.skipped) = (None, why);
            }
            Examined::Impossible(why) | Examined::Failed(why) => status.error = why,
            Examined::Report(report) => self.store_report(status, about_storage(*report), node, is_settled),
        }
        status.failures = if status.error.is_empty() { 0 } else { status.failures.saturating_add(1) };
    }

    fn store_report(&self, status: &mut HostStatus, report: HostReport, node: &Node, is_settled: bool) {
        if !is_settled
            && let Some(before) = &status.before
            && before.boot_id != report.boot_id
        {
            status.retries = if has_lost_storage(before, &report) { status.retries.saturating_add(1) } else { 0 };
            status.needed = self.needed(&before.manual, &status.needed, node);
            status.unused = self.unused(&status.unused, node);
            status.after = Some(report);
            return;
        }

        let known = if self.shutdown.is_some() { &status.needed[..] } else { &[] };
        status.needed = self.needed(&report.manual, known, node);
        // During a shutdown, the absence of a pod does not show that its disk has become unused.
        status.unused = self.unused(if self.shutdown.is_some() { &status.unused } else { &report.removable }, node);
        (status.before, status.after) = (Some(report), None);
    }

    /// Those of the mounts that are known to hold no data, also of a pod that a shutdown has stopped.
    fn unused(&self, mounts: &[String], node: &Node) -> Vec<String> {
        let needed = self.needed(mounts, &[], node);
        unused_mounts(mounts, self.input.facts, node).into_iter().filter(|mount| !needed.contains(mount)).collect()
    }

    /// Those of the mounts that are `known` to hold data, or that a pod uses. One that a shutdown has stopped is in its record.
    fn needed(&self, mounts: &[String], known: &[String], node: &Node) -> Vec<String> {
        let Input { facts, settings, .. } = *self.input;
        let stopped = facts.stopped_pods(settings).map_or_default(|record| record.pods);
        let paths: Vec<_> =
            stopped.iter().filter(|pod| pod.node == node.metadata.name).flat_map(|pod| &pod.host_paths).collect();

        let used = needed_mounts(mounts, facts, node);
        let mut needed = Vec::new();
        for mount in mounts {
            if known.contains(mount) || used.contains(mount) || paths.iter().any(|path| overlaps(mount, path)) {
                needed.push(mount.clone());
            }
        }
        needed
    }
}

/// Leaves out what is not compared after a boot, because every step of a run reads maint's ConfigMaps.
fn about_storage(mut report: HostReport) -> HostReport {
    for units in [&mut report.active, &mut report.starting, &mut report.failed] {
        units.retain(|unit| is_storage_unit(unit));
    }
    let (inhibitors, package_locks) = (Vec::new(), Vec::new());
    HostReport {
        inhibitors,
        package_locks,
        kernel: String::new(),
        newer_kernel: String::new(),
        reboot_required: None,
        ..report
    }
}

//! Family `kured-settings`: the flags of the running kured pods, and which ones to change.

use std::collections::BTreeMap;

use super::{CheckResult, Family, FamilyId, Input, KuredObjects, MAX_NAMES, Stage};
use crate::api::{Evidence, Part, Reason, SourceId, Status, Subject};
use crate::code;
use crate::facts::{DaemonSet, KuredPod};
use crate::kured::{
    ConfigIssue, Flag, Flags, LockLocations, find_locks_in, flux_strips_lock, installations, kured_container,
    lint_alert_filter, lint_flags, lint_resolver, pods_of,
};
use crate::setup::rollout;
use crate::setup::sentinel::UnwrittenSentinel;
use crate::text::command::Command;
use crate::text::list;

pub(super) const FAMILY: Family = Family {
    id: FamilyId::Settings,
    doc: "the flags of the running kured pods",
    reads: &[SourceId::Nodes, SourceId::DaemonSets, SourceId::KuredPods, SourceId::Maintenances],
    check,
};

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let mut results = Vec::new();
    let KuredObjects { daemon_sets, pods, .. } = KuredObjects::examine(input, &mut results);
    let Some(daemon_sets) = daemon_sets else { return results };
    if installations(&daemon_sets).is_empty() {
        if results.is_empty() {
            results.push(CheckResult::not_applicable("kured is not installed"));
        }
        return results;
    }
    if let Some(pods) = pods {
        check_pods(input, &daemon_sets, &pods, &mut results);
    }
    results.extend(UnwrittenSentinel::find(input.facts, input.settings).into_iter().map(sentinel_result));
    if let LockLocations::Found(locations) = find_locks_in(&daemon_sets) {
        for location in locations {
            let carrier = daemon_sets
                .iter()
                .find(|set| set.metadata.namespace == location.namespace && set.metadata.name == location.name);
            let Some((label, manager)) = carrier.and_then(|set| flux_strips_lock(set, &location.key)) else {
                continue;
            };
            let message = format!(
                "Flux will remove the lock from {} at its next reconciliation, because `{manager}` set it",
                location.object()
            );
            results.push(
                CheckResult::new(Status::Warn, Some(Reason::KuredLockStripped), message)
                    .with(Evidence::new(
                        location.object(),
                        format!("managedFields of {}", location.key),
                        manager,
                        "kured or maint",
                    ))
                    .with(Evidence::new(
                        location.object(),
                        "metadata.labels",
                        label,
                        "an object that Flux does not apply",
                    ))
                    .help(format!(
                        "use {} or {} instead of kubectl annotate",
                        code!("maint halt"),
                        code!("maint hold NODE")
                    )),
            );
        }
    }
    if input.stage == Stage::BeforeInstall {
        results.iter_mut().for_each(postpone);
    }
    results
}

/// kured's flags are changed after maint is installed, so before that they only warn.
fn postpone(result: &mut CheckResult) {
    let is_urgent = matches!(result.reason, Some(Reason::KuredVersionUnsupported | Reason::KuredDoesNotDrain));
    if result.status == Status::Block && !is_urgent {
        result.status = Status::Warn;
        result.remedy.iter_mut().for_each(|remedy| remedy.insert_str(0, "after installing maint, "));
    }
}

/// Checks the flags of each pod. Nodes with the same advice share one result.
fn check_pods(input: &Input<'_>, daemon_sets: &[&DaemonSet], pods: &[&KuredPod], results: &mut Vec<CheckResult>) {
    let mut by_rollout: BTreeMap<Command, Vec<&str>> = BTreeMap::new();
    let mut by_advice: BTreeMap<(ConfigIssue, String), Vec<&str>> = BTreeMap::new();
    let mut by_period: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    let mut commands: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for pod in pods.iter().filter(|pod| !pod.is_finished()) {
        let (Some(node), Some(flags)) = (pod.node_name.as_deref(), pod.flags()) else { continue };
        let mut advice = lint_flags(&flags, node, input.settings, input.now);
        advice.extend(lint_alert_filter(&flags, input.facts));
        advice.extend(lint_resolver(pod, &flags, input.settings));
        if !advice.iter().any(|advice| matches!(advice.status, Status::Block | Status::Unknown)) {
            by_period.entry(flags.format_value(Flag::Period)).or_default().push(node);
        }
        if let Some((set, next)) = successor(input, daemon_sets, pod, node) {
            let before = advice.len();
            advice.retain(|issue| next.iter().any(|other| (other.reason, other.flag) == (issue.reason, issue.flag)));
            if advice.len() < before {
                by_rollout.entry(rollout::finish(set)).or_default().push(node);
            }
        }
        if let Some(command) = sentinel_command(&flags) {
            commands.entry(command).or_default().push(node);
        }
        for other in advice {
            let remedy = other.remedy(&flags, input.settings);
            by_advice.entry((other, remedy)).or_default().push(node);
        }
    }
    for (period, nodes) in &by_period {
        let message =
            format!("kured on {} queries maint every {period} before it reboots", list(nodes.iter(), MAX_NAMES));
        results.push(CheckResult::pass(message));
    }
    for (finish, nodes) in &by_rollout {
        let message = format!("kured on {} has its previous flags until its pod is replaced", list(nodes, MAX_NAMES));
        results.push(CheckResult::new(Status::Warn, Some(Reason::KuredRollingOut), message).help(finish));
    }
    let mut sorted: Vec<_> = by_advice.into_iter().collect();
    sorted.sort_by(|a, b| b.0.0.status.cmp(&a.0.0.status).then_with(|| a.0.cmp(&b.0)));
    results.extend(sorted.into_iter().map(|((advice, remedy), nodes)| advice_result(advice, &nodes).help(remedy)));
    results.extend(commands.iter().map(|(command, nodes)| command_result(input, command, nodes)));
    if by_period.is_empty() && results.is_empty() {
        results.push(CheckResult::new(
            Status::Unknown,
            Some(Reason::KuredPodNotReady),
            "no kured pod is running, so its flags are unknown",
        ));
    }
}

/// If a rollout is about to replace the pod: its DaemonSet, and the problems that the next pod will have. Only those
/// need a change. Family `kured-installation` blocks until the rollout has ended.
fn successor<'a>(
    input: &Input<'_>,
    daemon_sets: &[&'a DaemonSet],
    pod: &KuredPod,
    node: &str,
) -> Option<(&'a DaemonSet, Vec<ConfigIssue>)> {
    let set = *daemon_sets.iter().find(|set| pods_of(set, &[pod]).next().is_some())?;
    if set.is_rolled_out() && pod.metadata.deletion_timestamp.is_none() {
        return None;
    }

    let flags = Flags::from_container(kured_container(set)?, Some(node));
    let mut issues = lint_flags(&flags, node, input.settings, input.now);
    issues.extend(lint_alert_filter(&flags, input.facts));
    issues.extend(lint_resolver(pod, &flags, input.settings));
    Some((set, issues))
}

fn sentinel_result(found: UnwrittenSentinel) -> CheckResult {
    let UnwrittenSentinel { nodes, systems, message, remedy } = found;
    CheckResult::new(Status::Warn, Some(Reason::KuredSentinelNotWritten), message)
        .with(Evidence::new(
            Subject::verbatim(nodes),
            "status.nodeInfo.osImage",
            systems,
            "a system that writes the file",
        ))
        .help(remedy)
        .help(UnwrittenSentinel::ALTERNATIVE)
}

fn sentinel_command(flags: &Flags) -> Option<String> {
    flags.text(Flag::RebootSentinelCommand).ok().filter(|command| !command.is_empty())
}

/// The command stays: on RHEL and its relatives, nothing else tells kured of an update.
fn command_result(input: &Input<'_>, command: &str, nodes: &[&str]) -> CheckResult {
    let uses =
        format!("kured on {} uses a sentinel command instead of a file ({command})", list(nodes.iter(), MAX_NAMES));
    let reboot = code!("maint reboot");
    if input.settings.action.pod.enabled {
        return CheckResult::pass(format!("{uses}, so {reboot} uses action pod"));
    }
    CheckResult::new(
        Status::Warn,
        Some(Reason::KuredSettingRisky),
        format!("{uses}, so {reboot} cannot trigger it"),
    )
    .with(Evidence::new(Part::Kured, "--reboot-sentinel-command", command, "action pod beside it"))
    .help(format!(
        "keep the command; for {reboot}, set the chart's actions.enabled, or apply deploy/actions and set [action.pod] \
         enabled = true"
    ))
}

fn advice_result(advice: ConfigIssue, nodes: &[&str]) -> CheckResult {
    let field = advice.field();
    let ConfigIssue { status, reason, description: does, value, expected, .. } = advice;
    let object = format!("kured on {}", list(nodes.iter(), MAX_NAMES));
    CheckResult::new(status, Some(reason), format!("{object} {does}")).with(Evidence::new(
        Subject::verbatim(object),
        field,
        value,
        expected,
    ))
}

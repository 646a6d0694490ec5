//! The additional checks that are not gates: the shutdown, named nodes, DaemonSets, clocks and boots.

use super::boot::BootTimes;
use super::containers::PodStatuses;
use super::onset::{self, Onset};
use super::{PassResult, PostCheckInput};
use crate::api::names::{ANNOTATION_PROVEN, CONTROL_CONFIG_MAP, CONTROL_SHUTDOWN_KEY};
use crate::api::{Evidence, Policy, Reason, SourceId, Status, Subject, VerifiedBoot};
use crate::code;
use crate::facts::{DaemonSet, Facts, Lease, Node, Restriction};
use crate::gates::reading::{document, require_readable, required};
use crate::gates::{Check, GateInput, Problem, clocks as compared, nodes as nodes_of};

/// Maximum number of names in a message.
pub(crate) const SHOWN: usize = 5;
/// Age in seconds above which the controller manager's Lease, and therefore its counts, are stale. It renews every 2s.
const CONTROLLER_SECONDS: i64 = 40;

/// The nodes to check: the selected nodes and all control-plane nodes, except ignored ones.
pub(super) fn checked_nodes<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<Vec<&'a Node>> {
    let all = required(check, SourceId::Nodes, &input.facts.nodes)?;
    Some(nodes_of::others(input, &all))
}

/// The status of a workload that a boot has broken, which follows the policy of gate `workloads`.
pub(super) fn severity(input: &GateInput<'_>) -> Status {
    let policy = crate::gates::spec_of(crate::api::GateId::Workloads).map(|gate| gate.policy(input.settings));
    if policy == Some(Policy::Require) { Status::Block } else { Status::Warn }
}

/// Checks that no shutdown keeps the applications from starting.
pub(super) fn shutdown<'a>(check: &mut Check<'a>, _: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    // Dumps need not have maint's ConfigMaps.
    require_readable(check, SourceId::ConfigMaps, &input.facts.config_maps);
    let (object, field) = (Subject::new("ConfigMap", CONTROL_CONFIG_MAP), format!("data.{CONTROL_SHUTDOWN_KEY}"));
    let evidence = |value: &str| Evidence::new(&object, &field, value, "absent or ended");
    let start = code!("maint start");

    match input.facts.shutdown(input.settings) {
        Restriction::Active(shutdown) => {
            let message = format!("{}; {start} lets the applications start now", shutdown.describe());
            check.push(Problem::block(Reason::ClusterShutDown, message, evidence("active")).since(shutdown.since));
        }
        Restriction::Unreadable { error, .. } => {
            let message = format!("the cluster may be shut down: {field} {error}; {start} removes it");
            check.unknown(Reason::ObservationMalformed, message, evidence("unreadable"));
        }
        Restriction::None | Restriction::Expired(_) => {}
    }
    "the cluster is not known to be shut down".to_owned().into()
}

/// Checks that the named nodes exist and that the cluster has at least one node.
pub(super) fn nodes<'a>(check: &mut Check<'a>, request: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let Some(all) = required(check, SourceId::Nodes, &request.facts.nodes) else { return String::new().into() };
    let names: Vec<&str> = all.iter().map(|node| node.metadata.name.as_str()).collect();
    for name in request.nodes.iter().filter(|name| !names.contains(&name.as_str())) {
        let message = format!("node {name} not found; existing nodes: {}", crate::text::list(&names, SHOWN));
        let evidence = Evidence::new(Subject::node(name), "metadata.name", "not found", "an existing node");
        check.block(Reason::TargetNotFound, message, evidence);
    }
    if names.is_empty() {
        let evidence = Evidence::new(SourceId::Nodes, "count", "0", "at least one");
        check.unknown(Reason::ObservationFailed, "the API lists no nodes, so nothing can be verified", evidence);
    }
    let checked = nodes_of::others(input, &all);
    let checked: Vec<&str> = checked.iter().map(|node| node.metadata.name.as_str()).collect();
    match (checked.len(), names.len()) {
        (some, all) if some == all => {
            format!("{}: {}", crate::text::count(all, "node"), crate::text::list(&checked, SHOWN))
        }
        (some, all) => {
            format!("{some} of {} checked: {}", crate::text::count(all, "node"), crate::text::list(&checked, SHOWN))
        }
    }
    .into()
}

/// Checks that every DaemonSet has all its pods Ready. The counts are valid only while the controller manager is
/// running. The policy of gate `workloads` sets the severity. Pods that fail regardless of the boot only warn,
/// except Longhorn's. Gates `network-agent` and `replacements` block on those that other pods need.
pub(super) fn daemon_sets<'a>(
    check: &mut Check<'a>,
    request: &PostCheckInput<'a>,
    input: &'a GateInput<'a>,
) -> PassResult {
    let Some(all) = required(check, SourceId::DaemonSets, &request.facts.daemon_sets) else {
        return String::new().into();
    };
    check_controller_manager(check, request);
    // Each ignored node that is not Ready excuses one missing pod per DaemonSet. The counts allow no finer check.
    let away = request.facts.nodes.valid().filter(|node| !node.is_ready() && node.is_ignored(input.settings));
    let excused = i64::try_from(away.count()).unwrap_or(0);
    let (boots, statuses) =
        (BootTimes::from_facts(request.facts), PodStatuses::from_facts(request.facts, input.settings));
    for set in &all {
        let set = &DaemonSet { ready: ready_pods(set, request.facts, &statuses), ..(*set).clone() };
        let is_unrelated = set.lacks_pods() && set.metadata.namespace != input.settings.longhorn.namespace;
        let onsets = if is_unrelated {
            onset::of_daemon_set(request.facts, &boots, input.settings, set, request.now)
        } else {
            Vec::new()
        };
        let count = |kind: Onset| -> i64 { onsets.iter().map(|onset| i64::from(*onset == kind)).sum() };
        let (old, may_be_old) = (count(Onset::Unrelated), count(Onset::MayBeOld));
        let mut note = if old > 0 { format!(" ({old} failing regardless of the boot)") } else { String::new() };
        if may_be_old + count(Onset::Unknown) > 0 && !onsets.contains(&Onset::AtBoot) {
            note.extend(["; ", onset::UNKNOWN]);
        }
        let pods = set.pods_by_node(request.facts.workload_pods.valid());
        note.extend(pods.values().find_map(|pod| statuses.doubt_about(pod)).map(|doubt| format!("; {doubt}")));
        let is_excused = set.desired.saturating_sub(set.ready) <= excused + old + may_be_old;
        daemon_set(check, set, if is_excused { Status::Warn } else { severity(input) }, &note);
    }
    let pods: i64 = all.iter().map(|set| set.ready).sum();
    let (sets, pods) = (crate::text::count(all.len(), "DaemonSet"), crate::text::count(pods, "pod"));
    format!("{sets} Ready on every scheduled node ({pods})").into()
}

/// The status of a DaemonSet lags behind its pods, so it never outweighs one that is not Ready in this boot.
fn ready_pods(set: &DaemonSet, facts: &Facts, statuses: &PodStatuses<'_>) -> i64 {
    let pods = set.pods_by_node(facts.workload_pods.valid());
    let listed = i64::try_from(pods.len()).unwrap_or(i64::MAX);
    let unready: i64 = pods.values().map(|pod| i64::from(!statuses.is_ready(pod))).sum();
    set.ready.min(listed.max(set.ready) - unready)
}

fn daemon_set(check: &mut Check<'_>, set: &DaemonSet, severity: Status, note: &str) {
    let name = format!("{}/{}", set.metadata.namespace, set.metadata.name);
    let object = Subject::new("DaemonSet", &name);
    if set.ready < set.desired {
        let message = format!("DaemonSet {name} has {} of {} pods Ready{note}", set.ready, set.desired);
        let evidence = Evidence::new(object, "status.numberReady", set.ready.to_string(), set.desired.to_string());
        check.push(Problem::new(severity, Reason::DaemonSetPodNotReady, message, evidence));
    } else if set.metadata.generation.is_some_and(|generation| generation > set.observed_generation) {
        let message =
            format!("the status of DaemonSet {name} is stale: its controller has not observed the latest change");
        let expected = set.metadata.generation.map_or_default(|generation| generation.to_string());
        let evidence =
            Evidence::new(object, "status.observedGeneration", set.observed_generation.to_string(), expected);
        check.unknown(Reason::ObservationStale, message, evidence);
    }
}

/// Checks that the controller manager is running, if it keeps a Lease (kubeadm, k3s and RKE2 do).
fn check_controller_manager<'a>(check: &mut Check<'a>, request: &PostCheckInput<'a>) {
    let Some(leases) = required(check, SourceId::Leases, &request.facts.leases) else { return };
    let Some(lease) = leases.iter().find(|lease| is_of_controller_manager(lease)) else { return };
    let age = lease.renew_time.map(|renewed| request.now.duration_since(renewed).as_secs());
    if age.is_some_and(|age| age <= CONTROLLER_SECONDS) {
        return;
    }
    let renewed_ago = age.map_or_else(|| "never".to_owned(), |age| format!("{} ago", crate::text::duration(age)));
    let message = format!(
        "the controller manager's Lease is stale (last renewed: {renewed_ago}), so DaemonSet and other statuses \
         may predate the power-on"
    );
    let object = Subject::new("Lease", "kube-system/kube-controller-manager");
    let evidence = Evidence::new(object, "spec.renewTime", renewed_ago, format!("<= {CONTROLLER_SECONDS}s ago"));
    check.unknown(Reason::ObservationStale, message, evidence);
}

fn is_of_controller_manager(lease: &Lease) -> bool {
    lease.metadata.namespace == "kube-system" && lease.metadata.name == "kube-controller-manager"
}

/// Checks that maint's clock agrees with the nodes' clocks.
pub(super) fn clocks<'a>(check: &mut Check<'a>, _: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    compared::compare(input, check);
    match compared::uncompared(input).as_slice() {
        [] => "maint's clock agrees with the nodes' clocks".to_owned(),
        nodes => format!("not compared with {}, for lack of a current Lease", crate::text::list(nodes, SHOWN)),
    }
    .into()
}

/// Reports which boots a run or post-check has verified. An unverified boot does not fail the check, because this check
/// is what verifies it.
pub(super) fn boots<'a>(check: &mut Check<'a>, _: &PostCheckInput<'a>, input: &'a GateInput<'a>) -> PassResult {
    let Some(checked) = checked_nodes(check, input) else { return String::new().into() };
    let field = "status.nodeInfo.bootID";
    let (mut boot_evidence, mut unverified) = (Vec::new(), Vec::new());
    for node in checked {
        let name = &node.metadata.name;
        let object = Subject::node(name);
        if node.boot_id.is_empty() {
            let evidence = Evidence::new(object, field, "empty", "a boot ID");
            check.unknown(Reason::ObservationMalformed, format!("node {name} reports no boot ID"), evidence);
            continue;
        }
        let at = format!("metadata.annotations[{ANNOTATION_PROVEN}]");
        let text = node.metadata.annotations.get(ANNOTATION_PROVEN);
        let verified = text.and_then(|text| document::<VerifiedBoot>(check, &object, &at, text));
        if verified.as_ref().is_some_and(|verified| verified.boot_id == node.boot_id) {
            boot_evidence.push(Evidence::new(object, field, &node.boot_id, "the verified boot ID"));
        } else {
            let before = match verified {
                Some(verified) => format!("{} at {}", verified.boot_id, verified.at),
                None => "none".to_owned(),
            };
            boot_evidence.push(Evidence::new(object, field, &node.boot_id, format!("last verified: {before}")));
            unverified.push(name.as_str());
        }
    }
    let pass = match unverified.as_slice() {
        [] => format!("every node is on its last verified boot ({})", crate::text::count(boot_evidence.len(), "node")),
        names => format!(
            "{} of {} on an unverified boot: {}",
            names.len(),
            crate::text::count(boot_evidence.len(), "node"),
            crate::text::list(names, SHOWN)
        ),
    };
    PassResult { evidence: boot_evidence, ..pass.into() }
}

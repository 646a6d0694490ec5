//! Gate `control`: nothing that the user or maint itself has set forbids the run.
//!
//! Checks: at every moment, maint is not halted and the node is not on hold. After the reboot, a halt or a hold reverts
//! nothing. The run keeps observing, but the gate blocks at `verify` and `settle`, so the uncordon and later steps
//! wait.
//!
//! At `start` only:
//! - The leader is not on the target, unless another replica can take over.
//! - The CRDs have every field that the leader writes.
//! - The mode allows the run. Mode `observe` blocks unattended runs, and mode `approve` those without an approval. A
//!   check outside a run only warns, because it shows what would happen in mode `auto`.
//! - For an unattended run, the circuit breaker is closed.
//! - Every post-check is clear, unless the user accepted it or it only covers new workers. The order of post-checks is
//!   ignored, because clocks are unreliable after a power failure.

use std::collections::BTreeSet;

use super::support::batch::nodes_that;
use super::support::reading::{active, document, in_flight, installed, required};
use super::{Batch, Check, GateInput, GateSpec, Options, Problem};
use crate::api::names::{
    ANNOTATION_HOLD, ANNOTATION_PROVEN, CONTROL_CONFIG_MAP, CONTROL_HALT_KEY, CONTROL_SHUTDOWN_KEY,
};
use crate::api::{
    CRD_REMEDY, Evidence, Finding, GateId, Moment, Part, Phase, Policy, Reason, Remediation, ReportKind, SourceId,
    Status, Subject, Trigger, Verdict, VerifiedBoot, describe_missing,
};
use crate::code;
use crate::config::Mode;
use crate::facts::stop::Stop;
use crate::facts::{MaintenanceReport, MaintenanceSummary, Node, Observation};
use crate::mutant;
use crate::scheduling::breaker::Breaker;

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Control,
    moments: &[Moment::Start, Moment::Cordoned, Moment::Handover, Moment::Verify, Moment::Settle],
    reads: &[SourceId::Nodes, SourceId::ConfigMaps, SourceId::Maintenances, SourceId::MaintenanceReports],
    reasons: &[
        Reason::Halted,
        Reason::NodeOnHold,
        Reason::PostCheckRed,
        Reason::PostCheckRunning,
        Reason::PostCheckMissing,
        Reason::LeaderOnTarget,
        Reason::CrdsOutdated,
        Reason::ObserveMode,
        Reason::ApprovalRequired,
        Reason::BreakerOpen,
    ],
    default_policy: Policy::Require,
    doc: "not halted, node not on hold, mode and circuit breaker allow the run, no running or failed post-check",
    check,
    options: Options { batch: Batch::UniformExcept(outliers), ..Options::DEFAULT },
};

/// The workers whose finding at moment `start` may differ from that of the other workers.
fn outliers<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    let mut nodes = nodes_that(input, |node| node.metadata.annotations.contains_key(ANNOTATION_HOLD));
    nodes.extend(approved_nodes(input));
    nodes
}

/// The nodes whose request the leader has found approved.
fn approved_nodes<'a>(input: &GateInput<'a>) -> impl Iterator<Item = &'a str> + use<'a> {
    let requests = input.facts.maintenances.valid().filter(|run| run.approved && run.phase == Phase::Pending);
    requests.map(|run| run.node_name.as_str())
}

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Control, input);
    check_halt(input, &mut check);
    let nodes = required(&mut check, SourceId::Nodes, &input.facts.nodes);
    if let Some(nodes) = &nodes {
        check_hold(input, &mut check, nodes);
    }
    if input.moment == Moment::Start {
        check_leader_placement(input, &mut check);
        check_crds(input, &mut check);
        if let Some(reports) =
            installed(input, &mut check, SourceId::MaintenanceReports, &input.facts.maintenance_reports)
        {
            check_post_checks(input, &mut check, &reports);
        }
        let maintenances = installed(input, &mut check, SourceId::Maintenances, &input.facts.maintenances);
        if let (Some(nodes), Some(maintenances)) = (&nodes, maintenances) {
            check_verified(input, &mut check, nodes, &maintenances);
        }
        if input.trigger == Trigger::Unattended {
            check_breaker(input, &mut check);
            // The default mode says nothing about a cluster without maint.
            if !input.settings.are_assumed {
                check_mode(input, &mut check);
            }
        }
    }
    let checked = if input.moment == Moment::Start { "; no post-check is failing or running" } else { "" };
    check.finish(format!("not halted, and node {} is not on hold{checked}", input.target))
}

/// The effect of a halt or a hold at this moment, for the end of a message.
const fn consequence(moment: Moment) -> &'static str {
    match moment {
        Moment::Start => "no run starts",
        Moment::Cordoned | Moment::Handover => "maint evicts no more pods and starts no reboot",
        Moment::Verify | Moment::Settle => "the run keeps observing but makes no changes",
    }
}

fn check_halt<'a>(input: &GateInput<'a>, check: &mut Check<'a>) {
    // If the halt is unknown, reading the list has added an unknown to the check.
    let maps = required(check, SourceId::ConfigMaps, &input.facts.config_maps);
    let (Some(_), Ok(halt)) = (maps, input.facts.halt(input.settings, input.now)) else { return };
    let object = Subject::new("ConfigMap", &format!("{}/{CONTROL_CONFIG_MAP}", input.settings.namespace));
    let key = if input.facts.shutdown(input.settings).is_set() { CONTROL_SHUTDOWN_KEY } else { CONTROL_HALT_KEY };
    let field = format!("data.{key}");
    let Some(halt) = active(check, &object, &field, halt) else { return };
    mutant!(IgnoresHalt => return);
    let end = match halt.until {
        Some(until) => format!("until {}", input.settings.local_time(until)),
        None => format!("until {}", input.facts.unhalt_command(input.settings).code()),
    };
    let message = format!(
        "{} halted maint at {} {end}: {}; {}",
        halt.author(),
        input.settings.local_time(halt.since),
        halt.reason,
        consequence(input.moment)
    );
    let evidence = Evidence::new(object, field, format!("halted by {}", halt.by), "absent or expired");
    let problem = Problem::block(Reason::Halted, message, evidence).since(halt.since).until(halt.until);
    check.push(match key {
        CONTROL_SHUTDOWN_KEY => problem.with_outlook(Remediation::default_for(Reason::ClusterShutDown)),
        _ => problem,
    });
}

fn check_hold(input: &GateInput<'_>, check: &mut Check<'_>, nodes: &[&Node]) {
    let Some(node) = nodes.iter().find(|node| node.metadata.name == input.target) else { return };
    let object = Subject::node(input.target);
    let field = format!("metadata.annotations[{ANNOTATION_HOLD}]");
    let Some(hold) = active(check, &object, &field, node.hold(input.now)) else { return };
    // After the action, a hold only keeps the cordon.
    if input.run.is_some()
        && (input.moment == Moment::Settle || (input.moment == Moment::Verify && Stop::from_hold(&hold).rolls_back()))
    {
        return;
    }
    let release = format!("until {}", code!("maint release {}", input.target));
    let end = hold.until.map_or(release, |until| format!("until {}", input.settings.local_time(until)));
    let message = format!(
        "{} put node {} on hold {end}: {}; {}",
        hold.author(),
        input.target,
        hold.reason,
        consequence(input.moment)
    );
    let evidence = Evidence::new(object, field, format!("held by {}", hold.by), "absent or expired");
    let needs = format!("the hold to end ({})", code!("maint release {}", input.target));
    check.push(Problem::block(Reason::NodeOnHold, message, evidence).needs(needs).until(hold.until));
}

fn check_leader_placement(input: &GateInput<'_>, check: &mut Check<'_>) {
    if input.run.and_then(|run| run.leader_on_target) == Some(true) {
        check.push(leader_on_target(input));
    }
}

/// The leader runs on the target and cannot hand over.
pub(crate) fn leader_on_target(input: &GateInput<'_>) -> Problem {
    let message = format!(
        "the maint leader runs on node {}, and no replica on another node is Ready or took over the \
         released Lease",
        input.target
    );
    let evidence = Evidence::new(Part::Leader, "spec.nodeName", input.target, "another node, or a Ready standby");
    Problem::block(Reason::LeaderOnTarget, message, evidence)
}

fn check_crds(input: &GateInput<'_>, check: &mut Check<'_>) {
    let evidence = |found: &str| Evidence::new(Part::Crds, "schema", found, "every field");
    let why = match &input.facts.missing_fields {
        Observation::Known { value, .. } if !value.is_empty() => {
            let message = format!("{}; {CRD_REMEDY}", describe_missing(value));
            check.block(Reason::CrdsOutdated, message, evidence("outdated"));
            return;
        }
        Observation::Known { .. } => return,
        // Only the leader's own version matters, so other programs go by what it has found for a request.
        Observation::NotQueried => {
            let mut requests = input.facts.maintenances.valid().filter(|run| run.phase == Phase::Pending);
            let is_outdated =
                requests.any(|run| run.blockers.iter().any(|reason| reason == Reason::CrdsOutdated.as_str()));
            if is_outdated && input.run.is_none() {
                check.block(Reason::CrdsOutdated, "the CRDs are outdated", evidence("outdated"));
            }
            return;
        }
        Observation::Absent { .. } => "the API server does not publish it",
        Observation::Failed { detail, .. } => detail,
    };
    check.unknown(
        Reason::ObservationFailed,
        format!("cannot read the schema of maint's CRDs: {why}"),
        evidence("unread"),
    );
}

fn check_breaker(input: &GateInput<'_>, check: &mut Check<'_>) {
    mutant!(IgnoresBreaker => return);
    match Breaker::from_facts(input.facts, input.settings, input.now) {
        Ok(state) if state.is_open() => {
            let message = format!("the circuit breaker is open, because {}", state.cause());
            let evidence = Evidence::new(Part::Breaker, "state", "open", "closed");
            check.push(Problem::block(Reason::BreakerOpen, message, evidence).since(state.opened_at));
        }
        Ok(_) => {}
        Err(error) => {
            let evidence = Evidence::new(
                Subject::verbatim(&error.object),
                format!("data.{}", error.key),
                "invalid",
                "a valid document",
            );
            check.unknown(Reason::BreakerOpen, format!("cannot read the circuit breaker: {error}"), evidence);
        }
    }
}

/// Checks whether the mode allows an unattended run.
pub(crate) fn check_mode(input: &GateInput<'_>, check: &mut Check<'_>) {
    mutant!(IgnoresApproval if input.settings.mode == Mode::Approve => return);
    let (reason, message, evidence) = match input.settings.mode {
        Mode::Auto => return,
        Mode::Approve if is_approved(input) => return,
        Mode::Approve => (
            Reason::ApprovalRequired,
            format!("mode is approve, so an unattended run needs {}", code!("maint approve {}", input.target)),
            Evidence::new(Subject::request(input.target), "approval", "missing", "valid"),
        ),
        Mode::Observe => (
            Reason::ObserveMode,
            format!(
                "mode is observe, so maint starts no unattended runs; use {} to start one manually",
                code!("maint reboot")
            ),
            Evidence::new(Part::Configuration, "mode", Mode::Observe.as_str(), Mode::Auto.as_str()),
        ),
    };
    let status = if input.run.is_none() { Status::Warn } else { Status::Block };
    let problem = Problem::new(status, reason, message, evidence);
    check.push(match reason {
        Reason::ApprovalRequired => problem.needs(format!("an approval ({})", code!("maint approve {}", input.target))),
        _ => problem,
    });
}

fn is_approved(input: &GateInput<'_>) -> bool {
    match input.run {
        Some(run) => run.is_approved,
        None => approved_nodes(input).any(|node| node == input.target),
    }
}

fn check_post_checks(input: &GateInput<'_>, check: &mut Check<'_>, reports: &[&MaintenanceReport]) {
    for report in reports.iter().filter(|report| report.kind == ReportKind::PostCheck.as_str() && report.is_open()) {
        let name = &report.metadata.name;
        let (reason, state) = match report.verdict.as_deref() {
            Some(verdict) => (Reason::PostCheckRed, verdict),
            None => (Reason::PostCheckRunning, "running"),
        };
        let (status, note) = match &report.accepted_by {
            Some(by) => (Status::Warn, format!(" (accepted by {by})")),
            None if report.routine => (Status::Warn, " (first check)".to_owned()),
            None if !input.settings.monitor.post_check => (Status::Warn, " (post-checks are disabled)".to_owned()),
            None => (Status::Block, String::new()),
        };
        let message = format!("a post-check is {state}{note}; run {} for details", code!("maint report {name}"));
        let evidence =
            Evidence::new(Subject::new("MaintenanceReport", name), "status.verdict", state, Verdict::Clear.as_str());
        check.push(Problem::new(status, reason, message, evidence).since(report.created));
    }
}

/// Warns about nodes that rebooted since they were last verified. Skips nodes under maintenance, which are about to be
/// verified.
fn check_verified(input: &GateInput<'_>, check: &mut Check<'_>, nodes: &[&Node], maintenances: &[&MaintenanceSummary]) {
    let in_flight = in_flight(maintenances);
    let field = format!("metadata.annotations[{ANNOTATION_PROVEN}]");
    let mut never = Vec::new();
    for node in nodes.iter().filter(|node| !in_flight.contains_key(node.metadata.name.as_str())) {
        let name = &node.metadata.name;
        let object = Subject::node(name);
        let Some(text) = node.metadata.annotations.get(ANNOTATION_PROVEN) else {
            never.push(Evidence::new(object, field.clone(), "missing", &node.boot_id));
            continue;
        };
        let Some(verified) = document::<VerifiedBoot>(check, &object, &field, text) else { continue };
        if verified.boot_id != node.boot_id {
            let message = format!("node {name} has rebooted since it was last verified ({})", verified.at);
            let evidence = Evidence::new(object, field.clone(), &verified.boot_id, &node.boot_id);
            let status = if awaits_post_check(input, node, &verified) { Status::Block } else { Status::Warn };
            check.push(Problem::new(status, Reason::PostCheckMissing, message, evidence));
        }
    }
    // Without maint in the cluster, no node can have been verified.
    if !never.is_empty() && !input.settings.are_assumed {
        let message = match never.as_slice() {
            [only] => format!("{} has never been verified by a run or a post-check", only.object),
            _ => {
                format!("{} nodes have never been verified by a run or a post-check", never.len())
            }
        };
        check.push(Problem::warn(Reason::PostCheckMissing, message, never));
    }
}

/// Whether an unattended run must wait for the post-check that the leader is about to start, as it does again after a
/// failed one was deleted.
fn awaits_post_check(input: &GateInput<'_>, node: &Node, verified: &VerifiedBoot) -> bool {
    input.run.is_some_and(|run| run.requested_at.is_some())
        && input.trigger == Trigger::Unattended
        && input.settings.monitor.post_check
        && !node.is_ignored(input.settings)
        && !node.boot_id.is_empty()
        && !input.facts.maintenance_reports.valid().any(|report| may_cover_boot(report, verified))
}

/// Whether the report is of a post-check that may cover a boot after the verified one.
fn may_cover_boot(report: &MaintenanceReport, verified: &VerifiedBoot) -> bool {
    report.kind == ReportKind::PostCheck.as_str() && (report.is_open() || report.created >= verified.at)
}

#[cfg(test)]
mod tests;

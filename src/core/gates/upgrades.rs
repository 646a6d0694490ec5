//! Gate `upgrades`: no node upgrade or chart installation is in progress. Applies to all scopes.
//!
//! Checks: at start and handover, no system-upgrade-controller Plan is applying to a node (`status.applying`), none of
//! that controller's Jobs is running, and no helm-controller Job (k3s, RKE2) is installing, upgrading or deleting a
//! chart. An incomplete Plan that is not applying only warns, because it may start when its window opens. So does
//! the upgrade of an ignored node that is down: the controller selects nodes whether or not they are Ready.
//! A Plan with `cordon` or `drain` warns even when it is complete, because its next version can start during a run. Its
//! completed Job blocks that Job's node until it is gone. The Job of an application's chart only warns once it is stuck,
//! see [`charts`]. At settle, only the Jobs of the cluster's own charts count, and only after a new k3s, which upgrades those.
//! An agent waits while its request label names a newer k3s than a server runs.
//!
//! Why: system-upgrade-controller cordons, drains and restarts nodes in its own order. It then removes the cordon, even
//! one that maint set (rancher#26076, terraform-hcloud-kube-hetzner#741). It does so again whenever it handles the completed
//! Job, last when that expires (`handleJobs`). A chart installation changes what other gates have just checked.
//!
//! Source of truth: `upgrade.cattle.io/v1` Plans and `batch/v1` Jobs. Upgrade Jobs have `upgrade.cattle.io/*` labels.
//! Helm Jobs have the label `helmcharts.helm.cattle.io/chart` or a name that starts with `helm-install-` or
//! `helm-delete-`. Plans and Jobs count only in [trusted namespaces](crate::state::trust), and an upgrade Job must name a Plan
//! or have one in its namespace.
//!
//! When unknown: a list cannot be read, an object is malformed, or a Plan has no status yet.
//!
//! Runbooks: `runbooks/reasons/Upgrade*.md`, `runbooks/reasons/HelmJobRunning.md`, `runbooks/reasons/ServerNotUpgraded.md`

mod charts;
mod servers;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use super::support::listing::{not_queried, read_built_in};
use super::support::reading::may_be_a_dump;
use super::{Batch, Check, GateInput, GateSpec, Options, Problem, Read};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Status, Subject};
use crate::facts::upgrade::Plan;
use crate::facts::{Condition, Job, Listed, Observation};
use crate::scheduling::upgrades::waiting_agents;
use crate::text::command::Command;

pub(crate) use charts::resembles_helm_job;

/// The registry entry of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Upgrades,
    moments: &[Moment::Start, Moment::Handover, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::UpgradePlans,
        SourceId::Jobs,
        SourceId::DaemonSets,
        SourceId::ValidatingWebhooks,
        SourceId::MutatingWebhooks,
    ],
    reasons: &[
        Reason::UpgradeApplying,
        Reason::UpgradePending,
        Reason::UpgradeNotGated,
        Reason::UpgradeJobRemains,
        Reason::HelmJobRunning,
        Reason::ServerNotUpgraded,
    ],
    default_policy: Policy::Require,
    doc: "no system-upgrade-controller plan is upgrading a node, no chart is being installed, and no agent gets a new k3s before a server",
    check,
    options: Options { batch: Batch::UniformExcept(outliers), unused_at: charts::unused_at, ..Options::DEFAULT },
};

/// The nodes that have a Job of their own, or wait for a server.
fn outliers<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    let mut nodes = waiting_agents(input.facts.nodes.valid(), input.settings);
    nodes.extend(input.facts.jobs.valid().filter_map(|job| job.metadata.labels.get(LABEL_NODE)).map(String::as_str));
    nodes
}

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Upgrades, input);
    if input.moment == Moment::Settle {
        return charts::check_system(check, input);
    }

    check.extend(servers::problem(input));

    let mut installed = false;
    let mut plans = match check.read(SourceId::UpgradePlans, &input.facts.upgrade_plans) {
        Read::Known(plans) => {
            installed = true;
            plans
        }
        // If Plans are unreadable, the check records an unknown. Jobs are still checked.
        Read::Unreadable | Read::Absent => Vec::new(),
        Read::NotQueried if may_be_a_dump(input) => {
            return check.not_applicable(Reason::NotAsked, "the input does not include upgrade plans");
        }
        Read::NotQueried => not_queried(&mut check, SourceId::UpgradePlans).unwrap_or_default(),
    };
    plans.retain(|plan| !plan.metadata.is_untrusted);
    for plan in &plans {
        check_plan(&mut check, input, plan);
    }
    let jobs = read_built_in(&mut check, SourceId::Jobs, &input.facts.jobs);
    let jobs = jobs.map_or_default(|listing| listing.items);
    let may_have_plans = !matches!(input.facts.upgrade_plans, Observation::Absent { .. });
    for job in jobs.iter().filter(|job| !job.metadata.is_untrusted) {
        let is_upgrade = may_have_plans && resembles_upgrade_job(job, &input.facts.upgrade_plans);
        if is_upgrade || resembles_helm_job(job) {
            installed = true;
            check_job(&mut check, input, job, is_upgrade, &plans);
        }
    }
    if !installed {
        let message = "neither system-upgrade-controller nor a Helm Job of k3s or RKE2 was found";
        return check.not_applicable(Reason::NotInstalled, message);
    }
    let checked = match plans.len() {
        0 => String::new(),
        count => format!(" ({} checked)", crate::text::count(count, "plan")),
    };
    check.finish(format!("no upgrade or chart installation is in progress{checked}"))
}

fn check_plan(check: &mut Check<'_>, input: &GateInput<'_>, plan: &Plan) {
    let (name, complete) = (plan.metadata.full_name(), plan.complete());
    let object = Subject::new("Plan", &name);
    let since = complete.and_then(|complete| complete.last_transition);
    if !plan.applying.is_empty() {
        let nodes = plan.applying.join(", ");
        let only_waits = plan.applying.iter().all(|node| input.facts.is_away(node, input.settings));
        let (status, verb) = if only_waits { (Status::Warn, "waits for") } else { (Status::Block, "is upgrading") };

        // The condition keeps the failure while another attempt runs.
        let has_job = input.facts.jobs.valid().any(|job| job.is_in_progress() && is_of(job, plan));
        let has_failed = complete.is_some_and(|complete| complete.reason == "JobFailed");
        let cause = if has_failed && has_job { " again, after a failure".to_owned() } else { format_cause(complete) };

        let message = format!("upgrade plan {name} {verb} {nodes}{cause}");
        let evidence = Evidence::new(&object, "status.applying", nodes, "no node");
        let problem = Problem::new(status, Reason::UpgradeApplying, message, evidence).since(since);

        // The controller creates a Job only when the Plan changes.
        check.push(if has_failed && !has_job {
            problem.lasting().needs("the failed Job to be deleted, and then a change of the Plan")
        } else {
            problem
        });
    } else if plan.is_pending() {
        let verb = if plan.cordons { "cordon" } else { "start on" };
        let waits = complete.is_some_and(|complete| complete.reason == "Waiting");
        let when = if waits { "when its window opens" } else { "at any time" };
        let message =
            format!("upgrade plan {name} is not complete and may {verb} nodes {when}{}", format_cause(complete));
        let value = complete.map_or("missing", |complete| complete.status.as_str());
        let evidence = Evidence::new(&object, "status.conditions[Complete]", value, "True");
        check.push(Problem::warn(Reason::UpgradePending, message, evidence).since(since));
    }

    if plan.cordons && plan.concurrency > 0 {
        let message = format!(
            "upgrade plan {name} takes nodes down without maint's gates, also during a run; for one that does not, see {}",
            Command::explain(Reason::UpgradeNotGated).code()
        );
        check.warn(
            Reason::UpgradeNotGated,
            message,
            Evidence::new(object, "spec.cordon or spec.drain", "set", "not set"),
        );
    }
}

/// Formats why the Plan is incomplete, such as a failed Job or a closed window.
fn format_cause(complete: Option<&Condition>) -> String {
    match complete {
        Some(complete) if !complete.reason.is_empty() => format!(" ({})", complete.reason),
        _ => String::new(),
    }
}

fn is_of(job: &Job, plan: &Plan) -> bool {
    job.metadata.labels.get(LABEL_PLAN) == Some(&plan.metadata.name)
        && plan.metadata.namespace == job.metadata.namespace
}

fn check_job<'a>(check: &mut Check<'a>, input: &GateInput<'a>, job: &Job, is_upgrade: bool, plans: &[&Plan]) {
    let name = job.metadata.full_name();
    let label = |key: &str| job.metadata.labels.get(key).map(String::as_str);
    let owner = plans.iter().find(|plan| is_upgrade && is_of(job, plan));

    if job.is_complete() && label(LABEL_NODE) == Some(input.target) && owner.is_some_and(|plan| plan.cordons) {
        let message =
            format!("system-upgrade-controller can uncordon {} until its completed Job {name} is gone", input.target);
        let evidence = Evidence::new(Subject::new("Job", &name), "existence", "present", "deleted");
        check.push(Problem::block(Reason::UpgradeJobRemains, message, evidence).since(job.started));
    }
    if !job.is_in_progress() {
        return;
    }

    let evidence = charts::unfinished(job);
    let (reason, message) = if is_upgrade {
        let plan = label(LABEL_PLAN).unwrap_or("an unknown plan");
        let node = label(LABEL_NODE).unwrap_or("an unknown node");
        if owner.is_some_and(|plan| plan.applying.iter().any(|applying| applying == node)) {
            // Already reported for the Plan.
            return;
        }
        (Reason::UpgradeApplying, format!("Job {name} of upgrade plan {plan} is upgrading {node}"))
    } else {
        let chart = charts::name_of(job);
        if charts::is_stuck_application(check, input, job) {
            let message =
                format!("Job {name} for chart {chart} has not finished in over an hour; runs do not wait for it");
            check.push(Problem::warn(Reason::HelmJobRunning, message, evidence).since(job.started));
            return;
        }
        (Reason::HelmJobRunning, format!("Job {name} is running for chart {chart}{}", charts::version_skew(input, job)))
    };
    let only_waits = is_upgrade && label(LABEL_NODE).is_some_and(|node| input.facts.is_away(node, input.settings));
    check.push(
        Problem::new(if only_waits { Status::Warn } else { Status::Block }, reason, message, evidence)
            .since(job.started),
    );
}

/// Prefix of the labels that system-upgrade-controller sets on its Jobs.
const UPGRADE_LABELS: &str = "upgrade.cattle.io/";
const LABEL_PLAN: &str = "upgrade.cattle.io/plan";
const LABEL_NODE: &str = "upgrade.cattle.io/node";

/// Whether the Job names a Plan, or has another label of the controller and a Plan in its namespace. The controller
/// deletes the Job of a deleted Plan in the background (`handleJobs` in its `pkg/upgrade`), so that Job may still change
/// its node.
pub(crate) fn resembles_upgrade_job(job: &Job, plans: &Listed<Plan>) -> bool {
    let labels = &job.metadata.labels;
    labels.contains_key(LABEL_PLAN)
        || (labels.keys().any(|key| key.starts_with(UPGRADE_LABELS))
            && plans.valid().any(|plan| plan.metadata.namespace == job.metadata.namespace))
}

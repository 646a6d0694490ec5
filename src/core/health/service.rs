//! The service itself: the halt, the leader, the replicas, and its post-checks and sweeps.

use super::egress::LimitedEgress;
use super::{HealthEntry, HealthInput, Level, MINUTE, ProblemKind, read_error};
use crate::api::{NextStep, ReportKind, ShutdownResult, Verdict, names};
use crate::facts::working::{Fault, Patience};
use crate::facts::{Leadership, MaintenanceReport, Observation, Pod, Restriction, UnknownHalt};
use crate::text::command::Command;
use crate::text::{count, quoted};
use crate::{code, command};

/// A replica exits when it loses its Lease, so two restarts are normal. The time is twice the kubelet's longest delay
/// between two restarts.
const REPLICA_PATIENCE: Patience = Patience { restarts: 2, counts_for_seconds: 10 * MINUTE };
/// How long a replica may take to become Ready.
const START_SECONDS: i64 = 5 * MINUTE;
/// How long a leader may take to write the first status of a request.
const FIRST_STATUS_SECONDS: i64 = MINUTE;

/// `names_broken` is whether the list of failures has a workload for which a post-check waits.
pub(super) fn problems(input: &HealthInput<'_>, names_broken: bool) -> Vec<HealthEntry> {
    let reports = input.facts.maintenance_reports.valid();
    let mut problems: Vec<HealthEntry> = reports.filter_map(|report| failed_check(report, names_broken)).collect();
    problems.extend(shut_down(input));
    if let Ok(Restriction::Active(halt)) = input.facts.user_halt(input.settings, input.now) {
        let summary = format!("HALTED by {}: {}", halt.author(), halt.reason);
        let next = NextStep::optional("To continue", command!("maint unhalt"));
        let until = halt.until.map_or_default(|until| format!("until {}", input.settings.local_time(until)));
        problems.push(
            HealthEntry::new(ProblemKind::Halted, Level::Warning, summary, next).detail(until).since(Some(halt.since)),
        );
    }
    problems.extend(no_leader(input).or_else(|| untouched_request(input)));
    problems.extend(input.facts.own_pods.valid().filter_map(|pod| unhealthy_replica(input, pod)));
    problems
}

fn shut_down(input: &HealthInput<'_>) -> Option<HealthEntry> {
    let Restriction::Active(shutdown) = input.facts.shutdown(input.settings) else { return None };

    // The service stores a deadline when no node runs in its old boot any longer.
    let reports = input.reports.iter().filter(|report| report.spec.kind == ReportKind::Shutdown.as_str());
    let mut statuses =
        reports.filter_map(|report| report.status.as_ref()).filter(|status| status.verdict != Verdict::Clear.as_str());
    let booted = statuses.find(|status| {
        let Some(check) = &status.check else { return false };
        shutdown.is_starting || check.deadline.is_some() || !check.boots.is_empty()
    });
    let is_powered_on = booted.and_then(|status| status.check.as_ref()).is_some_and(|check| check.deadline.is_some());

    let (author, result, start) = (shutdown.author(), shutdown.result(), command!("maint start"));
    let mut alternative = String::new();
    let (summary, next) = match result.warning() {
        _ if shutdown.is_starting => (
            format!("STARTING after the shutdown by {author}: it is not safe to power off without another one"),
            NextStep::optional("To finish the start, which asks before it releases a waiting pod", start),
        ),
        None if is_powered_on => (
            format!("SHUT DOWN by {author}: applications start when the nodes and the storage are back"),
            NextStep::optional("To start them before that", start),
        ),
        // Only the leader notices that the policy is gone.
        None if no_leader(input).is_some() => (
            format!(
                "SHUTDOWN UNCONFIRMED without a leader, begun by {author}: applications run if you removed the policy"
            ),
            NextStep::optional(
                "After a power-on, wait a few minutes: the service starts them when it is back. To end the shutdown \
                 without it, and without an examination of the disks",
                start,
            ),
        ),
        // Another shutdown would cancel the start that the service is waiting for.
        Some(warning) if is_powered_on => (
            format!("SHUTDOWN BEGUN by {author}: {warning}"),
            NextStep::optional("To start the applications before the nodes and the storage are back", start),
        ),
        None => (
            format!("SHUT DOWN by {author}: applications are stopped until all nodes were switched off and on"),
            NextStep::required("Unless you switch the nodes off and on, start the applications", start),
        ),
        Some(warning) => {
            alternative = format!("{} ends the shutdown, and starts what it has stopped", start.code());
            let advice = match result {
                ShutdownResult::Unfinished => "Unless the command still runs, repeat it before you switch a node off",
                ShutdownResult::Unknown => "If in doubt, repeat the shutdown before you switch a node off",
                _ => "Repeat the shutdown before you switch a node off",
            };
            (format!("SHUTDOWN BEGUN by {author}: {warning}"), NextStep::required(advice, command!("maint shutdown")))
        }
    };

    let problem = HealthEntry::new(ProblemKind::ShutDown, Level::Broken, summary, next).since(Some(shutdown.since));
    Some(problem.detail(booted.map_or_default(|status| status.message.clone())).detail(alternative))
}

/// Why the halt cannot be read, if so. maint then acts as if it were halted.
pub(super) fn halt_error(input: &HealthInput<'_>) -> Option<String> {
    match input.facts.halt(input.settings, input.now) {
        Ok(Restriction::Unreadable { error, .. }) => {
            let (namespace, name) = (&input.settings.namespace, names::CONTROL_CONFIG_MAP);
            Some(format!(
                "halt: ConfigMap {namespace}/{name} {error}; treated as halted until {}",
                input.facts.unhalt_command(input.settings).code()
            ))
        }
        Ok(_) => None,
        Err(UnknownHalt::Malformed(malformed)) => Some(format!("halt: {malformed}; treated as halted")),
        Err(unknown) => read_error("halt", &input.facts.config_maps).or_else(|| Some(unknown.to_string())),
    }
}

pub(super) fn no_leader(input: &HealthInput<'_>) -> Option<HealthEntry> {
    let (level, detail, since) = match input.lease {
        Observation::Absent { .. } => (Level::Broken, "the Lease does not exist".to_owned(), None),
        Observation::Known { value: lease, .. } => {
            let (level, detail) = match (lease.leader(input.settings, input.now), lease.holder.as_str()) {
                (Leadership::Held(_), _) => return None,
                (Leadership::Changing, _) => (Level::Warning, "the leader is changing".to_owned()),
                (Leadership::Vacant, "") => {
                    (Level::Broken, "the Lease was released, and no replica took it".to_owned())
                }
                (Leadership::Vacant, holder) => (Level::Broken, format!("{holder} stopped renewing the Lease")),
            };
            (level, detail, lease.renew_time)
        }
        _ => return None,
    };
    let next =
        NextStep::required("Check the replicas", command!("kubectl -n {} get pods", quoted(&input.settings.namespace)));
    let problem = HealthEntry::new(ProblemKind::NoLeader, level, "NO LEADER: no run starts or continues", next);
    let problem = problem.detail(detail).since(since);
    match LimitedEgress::find(input.facts) {
        Some(egress) if level == Level::Broken => Some(egress.explain(problem)),
        _ => Some(problem),
    }
}

/// A request without a status, although a replica leads and is not working through other requests.
fn untouched_request(input: &HealthInput<'_>) -> Option<HealthEntry> {
    input.lease.known()?;
    let mut entered = input.maintenances.iter().filter_map(super::runs::entered);
    if entered.any(|at| !input.is_older(Some(at), FIRST_STATUS_SECONDS)) {
        return None;
    }

    let untouched = input.maintenances.iter().filter(|run| run.status.is_none());
    let oldest = untouched.min_by_key(|run| run.created())?;
    let (label, value) = names::LABEL_OWN_PODS;
    let logs = command!("kubectl -n {} logs -l {label}={value} --tail 50", quoted(&input.settings.namespace));
    let summary = format!("STALLED: the leader has not evaluated the request for {}", oldest.spec.node_name);
    let problem = HealthEntry::new(
        ProblemKind::RequestUntouched,
        Level::Broken,
        summary,
        NextStep::required("Read its log", logs),
    )
    .detail(format!("{} warns of times that keep it from writing", code!("maint config check FILE")))
    .since(oldest.created());
    input.is_older(oldest.created(), FIRST_STATUS_SECONDS).then_some(problem)
}

fn unhealthy_replica(input: &HealthInput<'_>, pod: &Pod) -> Option<HealthEntry> {
    if !pod.is_live() {
        return None;
    }
    let name = &pod.metadata.name;
    let kubectl = |verb: &str| command!("kubectl -n {} {verb} {}", quoted(&pod.metadata.namespace), quoted(name));
    let diagnosis = pod.diagnosis.as_deref().cloned().unwrap_or_default();
    if Fault::with_patience(pod, input.now, REPLICA_PATIENCE) == Some(Fault::Crash) {
        // A Ready replica may have recovered.
        let (level, logs) = if pod.is_ready() { (Level::Warning, "logs --previous") } else { (Level::Broken, "logs") };
        let summary = format!("CRASHING: replica {name}, {}", count(pod.restarts, "restart"));
        let next = NextStep::required("Read its log", kubectl(logs));
        let exit = diagnosis.exit.map(|exit| format!("exit code {}: {}", exit.code, exit.cause));
        return Some(
            HealthEntry::new(ProblemKind::ReplicaUnhealthy, level, summary, next).detail(exit.unwrap_or_default()),
        );
    }
    let ready = pod.conditions.iter().find(|condition| condition.kind == "Ready");
    let since = ready.and_then(|ready| ready.last_transition).or(pod.metadata.created);
    let level = match diagnosis.waiting {
        _ if pod.is_ready() => return None,
        Some(_) => Level::Broken,
        // A replica that a run has evicted may have no node until the uncordon.
        None if input.is_older(since, START_SECONDS) && !input.is_busy() => Level::Warning,
        None => return None,
    };
    let next = NextStep::required("Read its events", kubectl("describe pod"));
    let problem = HealthEntry::new(ProblemKind::ReplicaUnhealthy, level, format!("NOT READY: replica {name}"), next);
    Some(problem.detail(pod.not_ready_reason()).since(since))
}

fn failed_check(report: &MaintenanceReport, names_broken: bool) -> Option<HealthEntry> {
    if !report.is_open() {
        return None;
    }
    let command = command!("maint report {}", quoted(&report.metadata.name));
    if let (Some(message), None) = (&report.away_from_data, &report.accepted_by) {
        let (summary, next) = ("AWAY FROM ITS DATA: a pod has moved", NextStep::required("For the faults", command));
        let problem = HealthEntry::new(ProblemKind::CheckFailed, Level::Broken, summary, next);
        return Some(problem.detail(message).since(Some(report.created)));
    }
    if report.verdict.is_none() {
        let fault = early_fault(report, command.clone());
        let workloads = if names_broken { None } else { awaited_workloads(report, command) };
        // The fault may be the cause, so it wins a tie.
        return workloads.into_iter().chain(fault).max_by_key(|problem| problem.level);
    }

    let (level, accepted) = match &report.accepted_by {
        Some(by) => (Level::Warning, format!("accepted by {by}")),
        None => (Level::Broken, String::new()),
    };
    let what = if report.kind == ReportKind::Dns.as_str() { "DNS check" } else { &report.kind };
    let summary = format!("UNHEALTHY: the {what} failed");
    let problem =
        HealthEntry::new(ProblemKind::CheckFailed, level, summary, NextStep::required("For the faults", command));
    Some(problem.detail(&report.message).detail(accepted).since(Some(report.created)))
}

/// A disk or the pod network that fails a post-check, long before its deadline.
fn early_fault(report: &MaintenanceReport, command: Command) -> Option<HealthEntry> {
    let (summary, message) = match (&report.lost_disk, &report.lossy_network) {
        _ if report.accepted_by.is_some() => return None,
        (Some(message), _) => ("UNHEALTHY: a disk is not back from the boot", message),
        (None, Some(message)) => ("UNHEALTHY: the pod network loses traffic", message),
        (None, None) => return None,
    };

    let level = if report.has_confirmed_fault { Level::Broken } else { Level::Warning };
    let problem =
        HealthEntry::new(ProblemKind::CheckFailed, level, summary, NextStep::required("For the faults", command));
    Some(problem.detail(message).since(Some(report.created)))
}

/// The workloads for which a post-check waits, long before its deadline makes it fail.
fn awaited_workloads(report: &MaintenanceReport, command: Command) -> Option<HealthEntry> {
    if report.accepted_by.is_some() || report.routine {
        return None;
    }

    let message = report.unrecovered.as_ref()?;
    let (level, summary, next) = if report.has_broken_workload {
        (
            Level::Broken,
            "DOWN: a workload has not recovered from the boot",
            NextStep::required("For the faults", command),
        )
    } else {
        (
            Level::Warning,
            "STARTING: a workload is not back from the boot yet",
            NextStep::optional("To follow it", command),
        )
    };
    Some(HealthEntry::new(ProblemKind::CheckFailed, level, summary, next).detail(message).since(Some(report.created)))
}

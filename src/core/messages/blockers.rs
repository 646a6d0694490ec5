//! Words what stops a reboot as the first line of an alert: the object and its state, and not the gate.

use crate::api::stored_text::{cause_and_advice, failed_server};
use crate::api::v1alpha1::{FindingStatus, Maintenance, MaintenanceStatus, Regression, ShortForm};
use crate::api::{Circumstances, GateId, NamedObject, Outcome, Phase, Reason, accept_command, explain_run, next_steps};
use crate::command;
use crate::failures::Object;
use crate::messages::{OtherProblem, SUBJECT_CHARACTERS};
use crate::text::{quoted, uppercase_first};

/// The subject for a problem. `object` is that of its evidence, and `node` is the node that it keeps from rebooting, or
/// that was examined.
pub(crate) fn subject(reason: Option<Reason>, object: &str, node: &str) -> String {
    use Reason as R;

    let object = NamedObject::parse(object).unwrap_or(NamedObject { kind: "", full_name: object });
    let (kind, full_name, name) = (object.kind, object.full_name, object.name());

    match (reason, kind) {
        (Some(R::Halted), _) => "maint is halted".to_owned(),
        (Some(R::BreakerOpen), _) => "the circuit breaker is open".to_owned(),
        (Some(R::PostCheckRed), _) => "the post-check has failed".to_owned(),
        (Some(R::RunHeld), _) => format!("the run {name} is held"),
        (Some(R::NodeOnHold), _) => format!("{node} is on hold"),
        (Some(R::PackageManagerRunning), _) => format!("the package manager on {node} is still running"),
        (Some(R::ShutdownInhibited), _) => format!("a process keeps {node} from shutting down"),
        (Some(R::HostMountMissing), "Mount") => format!("{full_name} is not mounted{}", on(node)),
        (Some(R::HostMountReadOnly), "Mount") => format!("{full_name} is read-only{}", on(node)),
        (Some(R::CanaryFailed), "Node") => format!("the pod network fails on {name}"),
        (Some(R::PodAwayFromData), "Pod") => format!("{name} runs without its data"),
        (Some(R::NodeNotReady | R::TargetNotReady), "Node") => format!("{name} is not Ready"),
        (Some(R::TargetCordonedByOther), "Node") => format!("{name} is cordoned"),
        (Some(R::TooManyUnavailable), "Node") => format!("{name} is unavailable"),
        (Some(R::NodeUnderPressure), "Node") => format!("{name} is low on memory, disk space or process IDs"),
        (Some(R::LonghornVolumeFaulted), "Volume") => format!("volume {name} is faulted"),
        (Some(R::LonghornVolumeDegraded | R::LonghornDetachedIncomplete), "Volume") => {
            format!("volume {name} lacks a replica")
        }
        (Some(R::PodWithoutController), "Pod") => format!("pod {name} has no controller"),
        (Some(R::ImagePullFailed), "Pod") => format!("the image of {name} cannot be pulled"),
        (Some(R::HostPathDataLeftBehind | R::EmptyDirDataLost), "Pod") => {
            format!("{name} would lose its data in a drain")
        }
        (Some(R::HostDeviceLeftBehind), "Pod") => format!("{name} would lose its device in a drain"),
        (Some(R::PodStuckTerminating), "Pod") => format!("pod {name} does not terminate"),
        (Some(R::DisruptionBudgetPermanent | R::DisruptionBudgetExhausted), "PodDisruptionBudget") => {
            format!("the budget {name} allows no eviction")
        }
        (Some(R::DaemonSetLastPodOnTarget), "DaemonSet") => format!("{name} has its last working pod{}", on(node)),
        (Some(R::DaemonSetPodNotReady), "DaemonSet") => format!("{name} lacks a Ready pod"),
        (Some(R::PodAddressChanges), _) if !name.is_empty() => format!("{name} has lost its address"),
        (Some(R::WorkloadNotRecovered), _) if !name.is_empty() => format!("{name} has not recovered"),
        (Some(R::KernelSuspected), "Node") => format!("the new kernel of {name} is suspect"),
        _ => general(reason, kind, name, node),
    }
}

fn on(node: &str) -> String {
    if node.is_empty() { String::new() } else { format!(" on {node}") }
}

/// The object with the description of the reason, or else only that it is in the way.
fn general(reason: Option<Reason>, kind: &str, name: &str, node: &str) -> String {
    let is_named = kind.starts_with(char::is_uppercase) && !name.is_empty();
    let name = if is_named { name } else { node };
    if let Some(reason) = reason {
        let described = if name.is_empty() { reason.headline() } else { format!("{name}: {}", reason.headline()) };
        if described.chars().count() <= SUBJECT_CHARACTERS {
            return described;
        }
    }

    if is_named && name != node {
        format!("{kind} {name} fails a check")
    } else if name.is_empty() {
        "the cluster fails a check".to_owned()
    } else {
        format!("{name} fails a check")
    }
}

/// The short form for a finding: its subject, its cause and its remedy.
pub(crate) fn of_finding(finding: &FindingStatus, node: &str) -> ShortForm {
    let explanation = finding.explain();
    let object = finding.evidence.first().map_or("", |evidence| &evidence.object);
    let is_own_headline = finding.explanation.is_some() && explanation.headline.chars().count() <= SUBJECT_CHARACTERS;

    let general = subject(finding.reason.known(), object, node);
    let is_specific = finding.reason.known().is_none_or(|reason| reason.headline() != explanation.headline);
    let subject = if is_own_headline && is_specific { explanation.headline } else { general };
    let remedy = uppercase_first(&explanation.remedy);
    if finding.explanation.is_some() {
        return ShortForm::new(subject).line(explanation.cause).line(remedy);
    }

    ShortForm::new(subject).lines(cause_and_advice(&finding.message).map(str::to_owned)).line(remedy)
}

/// A finding that an alert names beside its subject. `node` is the one that was examined, if any.
pub(super) fn other_problem(finding: &FindingStatus, node: &str) -> OtherProblem {
    let object = match failed_server(finding) {
        Some(server) => Object::Node(server.to_owned()).to_string(),
        None if finding.gate == GateId::Host.as_str() => Object::Node(node.to_owned()).to_string(),
        None => finding.evidence.first().map_or_default(|evidence| evidence.object.clone()),
    };
    OtherProblem { object, subject: of_finding(finding, node).subject }
}

/// Adds the command with which a user lets a request go on, if its blocker has one.
pub(crate) fn with_way_out(short: ShortForm, reason: Option<Reason>, request: &str) -> ShortForm {
    match reason {
        Some(Reason::DaemonSetLastPodOnTarget) => short.step("Go on without it", &accept_command(request)),
        Some(Reason::Halted) => short.step("To continue", &command!("maint unhalt")),
        _ => short,
    }
}

/// The short form for what a run of this node has left worse than it found it.
pub(crate) fn of_regression(problem: &Regression, node: &str) -> ShortForm {
    let step = problem.next_step();
    ShortForm::new(subject(problem.reason.parse().ok(), &problem.object, node))
        .clause(format!(" since the run of {node}"))
        .line(&problem.message)
        .line(format!("This needs {}.", problem.needs))
        .step(&step.advice, &step.command)
}

/// The short form for a run that is held or has failed.
pub(crate) fn of_run(run: &Maintenance, status: &MaintenanceStatus, current: &[FindingStatus]) -> ShortForm {
    let (node, is_held) = (&run.spec.node_name, status.phase == Phase::Held);
    let explanation = explain_run(run.name(), &run.spec, status, &Circumstances::default()).unwrap_or_default();
    let step = next_steps(run.name(), &run.spec, status).into_iter().next();

    let mut short = match status.stopping_finding(current) {
        Some(finding) if is_held => of_finding(finding, node).clause(", so reboots wait"),
        Some(finding) => of_finding(finding, node).clause(format!(", so {node} was not maintained")),
        None if is_held => {
            held_for(status, node, &explanation.headline).line(status.held_because().unwrap_or(&explanation.cause))
        }
        None if explanation.headline.chars().count() <= SUBJECT_CHARACTERS => {
            ShortForm::new(&explanation.headline).line(&explanation.cause)
        }
        // As a clause, the cause is left out if it does not fit.
        None => ShortForm::new(format!("{node} was not maintained"))
            .clause(format!(": {}", status.failure()))
            .line(&explanation.cause),
    };
    // The reason's page adds little to its remedy, which the lines have.
    if let Some(step) = step
        && (!step.command.shows_runbook() || status.outcome == Outcome::NodeNotBack)
    {
        short = short.step(&step.advice, &step.command);
    }
    short.step("Details", &command!("maint show {}", quoted(run.name())))
}

/// The first line about a run that no finding holds. A headline that quotes a reason's description can be too long for it.
fn held_for(status: &MaintenanceStatus, node: &str, headline: &str) -> ShortForm {
    match status.outcome.reason() {
        Some(reason) if headline.chars().count() > SUBJECT_CHARACTERS => {
            let object = Object::Node(node.to_owned()).to_string();
            ShortForm::new(subject(Some(reason), &object, node)).clause(", so reboots wait")
        }
        _ => ShortForm::new(headline),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::v1alpha1::MaintenanceSpec;
    use crate::api::{Evidence, Status};

    #[test]
    fn a_finding_is_about_the_node_whose_failure_explains_it() {
        let path = crate::api::stored_text::path_field("server1");
        let rows = [
            (Reason::APIServerUnreachable, "Node worker1", path.as_str(), "Node server1"),
            (Reason::KubeletUnreachable, "Node worker1", &path, "Node worker1"),
            (Reason::APIServerNotReady, "API server server1", "/readyz", "Node server1"),
            (Reason::HostMountMissing, "Mount /data", "mounted", "Node worker2"),
            (Reason::KuredLockUnreadable, "kured's DaemonSets", "read", "kured's DaemonSets"),
            (Reason::WorkloadNotRecovered, "Deployment shop/worker1", "recovered", "Deployment shop/worker1"),
        ];
        for (reason, object, field, expected) in rows {
            let evidence = vec![Evidence::new(object, field, "", "")];
            let gate = if reason == Reason::HostMountMissing { GateId::Host } else { GateId::Target };
            let finding = crate::testing::finding(gate, Status::Block, reason, evidence);
            assert_eq!(other_problem(&FindingStatus::from(&finding), "worker2").object, expected, "{reason}");
        }
    }

    #[test]
    fn the_subject_names_the_loss_of_an_empty_dir() {
        let found = subject(Some(Reason::EmptyDirDataLost), "Pod default/history-0", "n1");
        assert_eq!(found, "history-0 would lose its data in a drain");
    }

    #[test]
    fn the_subject_of_a_held_run_fits_whatever_its_reason() {
        let run = Maintenance::new("run", MaintenanceSpec { node_name: "worker2".into(), ..Default::default() });
        let subject_of = |reason: Reason| {
            let status = MaintenanceStatus { phase: Phase::Held.into(), outcome: reason.into(), ..Default::default() };
            of_run(&run, &status, &[]).subject
        };

        assert_eq!(subject_of(Reason::CanaryFailed), "the pod network fails on worker2");
        for subject in Reason::ALL.iter().copied().map(subject_of) {
            assert!(subject.chars().count() <= SUBJECT_CHARACTERS, "{subject}");
        }
    }

    #[test]
    fn the_subject_of_a_failed_run_fits_whatever_its_reason() {
        let run = Maintenance::new("run", MaintenanceSpec { node_name: "worker2".into(), ..Default::default() });
        for reason in Reason::ALL {
            let status =
                MaintenanceStatus { phase: Phase::Failed.into(), outcome: (*reason).into(), ..Default::default() };
            let subject = of_run(&run, &status, &[]).subject;

            assert!(subject.starts_with("worker2 was not maintained"), "{subject}");
            assert!(subject.chars().count() <= SUBJECT_CHARACTERS, "{subject}");
        }
    }
}

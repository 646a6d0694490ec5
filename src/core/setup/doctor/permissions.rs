//! Family `rights`: the read permissions that maint lacks.

use super::{CheckResult, Family, FamilyId, Input};
use crate::api::{Evidence, Reason, SourceId, Status};
use crate::command;
use crate::facts::{FailureKind, Observation, spec_of};

pub(super) const FAMILY: Family = Family {
    id: FamilyId::Permissions,
    doc: "maint's read permissions",
    reads: &[SourceId::Nodes, SourceId::DaemonSets, SourceId::KuredPods, SourceId::Maintenances],
    check,
};

fn check(input: &Input<'_>) -> Vec<CheckResult> {
    let facts = input.facts;
    let mut results = Vec::new();
    check_forbidden(SourceId::Nodes, &facts.nodes, &mut results);
    check_forbidden(SourceId::DaemonSets, &facts.daemon_sets, &mut results);
    check_forbidden(SourceId::KuredPods, &facts.kured_pods, &mut results);
    check_forbidden(SourceId::Maintenances, &facts.maintenances, &mut results);
    if results.is_empty() {
        results.push(CheckResult::pass("no request was forbidden"));
    }
    results
}

fn check_forbidden<T>(source: SourceId, observation: &Observation<T>, results: &mut Vec<CheckResult>) {
    let Observation::Failed { kind: FailureKind::Forbidden, detail, .. } = observation else { return };
    let resource = spec_of(source).map_or(source.as_str().to_owned(), |spec| {
        if spec.group.is_empty() { spec.resource.to_owned() } else { format!("{}.{}", spec.resource, spec.group) }
    });
    results.push(
        CheckResult::new(
            Status::Unknown,
            Some(Reason::ObservationFailed),
            format!("missing permission to list {resource}: {detail}"),
        )
        .with(Evidence::new(source, "list", "forbidden", "a list"))
        .help(command!("kubectl auth can-i list {resource} -A"))
        .help("ClusterRole maint-checker grants this permission"),
    );
}

//! Finds the exemptions that turn a block into a warning: `[[exemptions]]` and the annotation `maint.dev/exempt`.

use std::collections::BTreeMap;

use crate::api::names::ANNOTATION_EXEMPT;
use crate::api::{Evidence, GateId, Protection, Reason};
use crate::config::{ExemptibleKind, Exemption};
use crate::facts::{Facts, Listed, Metadata, MinimalMetadata, ObjectName};
use crate::gates::GateInput;
use crate::text;

/// Evidence about the parts of a Longhorn volume belongs to that volume.
const VOLUME_PARTS: [&str; 2] = ["Replica", "Engine"];

/// Reasons by `namespace/name`.
type Annotations<'a> = BTreeMap<String, &'a str>;

/// The exemptions of one finding.
#[derive(Debug, Clone, Default)]
pub(super) struct Exemptions<'a> {
    /// The annotations of each kind that had a problem.
    annotations: BTreeMap<ExemptibleKind, Annotations<'a>>,
    /// The reason of each object whose exemption applied.
    applied: BTreeMap<String, &'a str>,
    /// Why the exemption of an object did not apply.
    refused: BTreeMap<String, &'static str>,
}

impl<'a> Exemptions<'a> {
    /// Whether a blocking problem concerns only exempt objects. Records the result for [`Self::suffix`].
    pub(super) fn cover(&mut self, input: &GateInput<'a>, gate: GateId, reason: Reason, evidence: &[Evidence]) -> bool {
        let objects = evidence.iter().map(|evidence| evidence.object.as_str());
        let objects: Vec<&str> = objects.filter(|object| !is_volume_part(object)).collect();
        let found: Vec<(&str, &'a str)> =
            objects.iter().filter_map(|object| Some((*object, self.reason_of(input, object)?))).collect();
        let is_protected = gate.protection() != Protection::None || !reason.is_exemptible();
        let refusal = if is_protected {
            "this problem cannot be exempted"
        } else if found.len() < objects.len() {
            "the problem also concerns another object"
        } else if !found.iter().all(|(_, why)| Exemption::is_reason(why)) {
            "it gives no reason"
        } else {
            self.applied.extend(found.iter().map(|(object, why)| ((*object).to_owned(), *why)));
            return !found.is_empty();
        };
        self.refused.extend(found.iter().map(|(object, _)| ((*object).to_owned(), refusal)));
        false
    }

    /// The end of the finding's message, which shows the exemptions.
    pub(super) fn suffix(&self) -> String {
        let applied = self.applied.iter().map(|(object, why)| format!("{object} ({})", text::excerpt(why)));
        let refused = self.refused.iter().map(|(object, why)| format!("{object} ({why})"));
        let lists = [("exempt", text::list(applied, 5)), ("exemption ignored", text::list(refused, 5))];
        let shown = lists.iter().filter(|(_, list)| !list.is_empty());
        shown.flat_map(|(label, list)| ["; ", *label, ": ", list.as_str()]).collect()
    }

    fn reason_of(&mut self, input: &GateInput<'a>, object: &str) -> Option<&'a str> {
        let (kind, name) = Exemption::parse_object(object)?;
        if let Some(configured) = input.settings.exemptions.iter().find(|exemption| exemption.object == object) {
            return Some(&configured.reason);
        }
        let annotations = self.annotations.entry(kind).or_insert_with(|| annotations(input.facts, kind));
        annotations.get(name).copied()
    }
}

fn is_volume_part(object: &str) -> bool {
    ObjectName::parse(object).is_some_and(|object| VOLUME_PARTS.contains(&object.kind.as_str()))
}

/// The annotated objects of a kind, among those that were read.
fn annotations(facts: &Facts, kind: ExemptibleKind) -> Annotations<'_> {
    macro_rules! of {
        ($($list:ident),+) => {
            [$(full(&facts.$list, |object| &object.metadata)),+].into_iter().flatten().collect()
        };
    }
    match kind {
        ExemptibleKind::Backup => of!(velero_backups, longhorn_backups, cnpg_backups),
        ExemptibleKind::Cluster => of!(cnpg_clusters),
        ExemptibleKind::DaemonSet => of!(daemon_sets),
        ExemptibleKind::Deployment => of!(deployments),
        ExemptibleKind::HelmRelease => full(&facts.flux_helm_releases, |object| &object.0.metadata),
        ExemptibleKind::HorizontalPodAutoscaler => of!(horizontal_pod_autoscalers),
        ExemptibleKind::Job => of!(jobs),
        ExemptibleKind::Kustomization => full(&facts.flux_kustomizations, |object| &object.0.metadata),
        ExemptibleKind::Pod => of!(target_pods, network_agent_pods),
        ExemptibleKind::PodDisruptionBudget => of!(pod_disruption_budgets),
        ExemptibleKind::Restore => of!(velero_restores),
        ExemptibleKind::StatefulSet => of!(stateful_sets),
        ExemptibleKind::SystemBackup => of!(longhorn_system_backups),
        ExemptibleKind::SystemRestore => of!(longhorn_system_restores),
        ExemptibleKind::VirtualMachineInstance => of!(virtual_machine_instances),
        ExemptibleKind::Volume => minimal(&facts.longhorn_volumes, |object| &object.metadata),
        ExemptibleKind::VolumeAttachment => minimal(&facts.volume_attachments, |object| &object.metadata),
    }
}

fn full<T>(listed: &Listed<T>, metadata: fn(&T) -> &Metadata) -> Annotations<'_> {
    let all = listed.valid().map(metadata);
    all.filter_map(|object| object.annotations.get(ANNOTATION_EXEMPT).map(|why| (object.full_name(), why.as_str())))
        .collect()
}

fn minimal<T>(listed: &Listed<T>, metadata: fn(&T) -> &MinimalMetadata) -> Annotations<'_> {
    listed
        .valid()
        .map(metadata)
        .filter_map(|object| object.exemption.as_ref().map(|why| (object.full_name(), why.as_str())))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::{SourceId, Status};
    use crate::gates::Problem;
    use crate::gates::testing::World;
    use crate::gates::{Check, longhorn_volumes};

    #[test]
    fn annotation_exempts_one_volume() {
        let rows: [(&[&str], &str, Status, &str); 3] = [
            (&["pvc-a"], "scratch\ndata", Status::Warn, "; exempt: Volume longhorn-system/pvc-a (scratch data)"),
            (&["pvc-a", "pvc-b"], "scratch", Status::Block, "; exempt: Volume longhorn-system/pvc-a (scratch)"),
            (
                &["pvc-a"],
                "true",
                Status::Block,
                "; exemption ignored: Volume longhorn-system/pvc-a (it gives no reason)",
            ),
        ];
        for (faulted, why, status, suffix) in rows {
            let mut world = World::healthy().with_longhorn();
            for name in faulted {
                world.named(SourceId::LonghornVolumes, name)["status"]["robustness"] = json!("faulted");
            }
            world.named(SourceId::LonghornVolumes, "pvc-a")["metadata"]["annotations"] =
                json!({ANNOTATION_EXEMPT: why});
            let finding = world.case().evaluate(&longhorn_volumes::GATE);
            assert!(finding.status == status && finding.message.ends_with(suffix), "{finding:?}");
        }
    }

    #[test]
    #[rustfmt::skip]
    fn exemption_hides_nothing_else() {
        const BUDGETS: GateId = GateId::DisruptionBudgets;
        const ANY: Reason = Reason::BackupPodOnTarget;
        let rows: &[(GateId, Reason, Status, &[&str], Status)] = &[
            (GateId::Backups, ANY, Status::Block, &["Pod a/b"], Status::Warn),
            (GateId::Backups, ANY, Status::Unknown, &["Pod a/b"], Status::Unknown),
            (GateId::Backups, ANY, Status::Block, &["Pod a/bc"], Status::Block),
            (GateId::Backups, ANY, Status::Block, &["Job a/b"], Status::Block),
            (GateId::Backups, ANY, Status::Block, &["Pod a/b", "Pod a/c"], Status::Block),
            (GateId::Backups, ANY, Status::Block, &["Engine a/b"], Status::Block),
            (GateId::Backups, ANY, Status::Block, &[], Status::Block),
            (GateId::NodesReady, Reason::NodeNotReady, Status::Block, &["Node n"], Status::Block),
            (GateId::Workloads, Reason::PodWithoutController, Status::Block, &["Pod a/b"], Status::Block),
            (BUDGETS, Reason::StatefulSetPinned, Status::Block, &["Pod a/b"], Status::Block),
            (BUDGETS, Reason::PodStuckTerminating, Status::Block, &["Pod a/b"], Status::Block),
            (BUDGETS, Reason::LastReadyReplicaOnTarget, Status::Block, &["Pod a/b"], Status::Block),
            (BUDGETS, Reason::RookBlocksDrain, Status::Block, &["PodDisruptionBudget a/b"], Status::Block),
            (BUDGETS, Reason::OperatorCannotMovePod, Status::Block, &["PodDisruptionBudget a/b"], Status::Warn),
            (GateId::Control, Reason::Halted, Status::Block, &["Pod a/b"], Status::Block),
            (GateId::Exclusive, Reason::KuredLockHeld, Status::Block, &["DaemonSet a/kured"], Status::Block),
            (GateId::Kured, Reason::KuredLockNotReleased, Status::Block, &["DaemonSet a/kured"], Status::Block),
        ];
        let mut case = World::healthy().case();
        let exempt = |object: &str| Exemption { object: object.to_owned(), reason: "a test".to_owned() };
        case.settings.exemptions = ["Pod a/b", "Node n", "DaemonSet a/kured", "PodDisruptionBudget a/b"].map(exempt).to_vec();
        let input = case.input();
        for (gate, reason, status, objects, expected) in rows {
            let mut check = Check::new(*gate, &input);
            let evidence: Vec<_> = objects.iter().map(|object| Evidence::new(*object, "f", "v", "w")).collect();
            check.push(Problem::new(*status, *reason, String::new(), evidence));
            assert_eq!(check.finish("fine").status, *expected, "{gate} {objects:?}");
        }
    }
}

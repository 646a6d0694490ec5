//! Gate `attachments`: no VolumeAttachment is stale.
//!
//! Checks: a VolumeAttachment is stale if its node does not exist, if it has been terminating for longer than
//! `[attachments] stuck_seconds`, or if its single-node PersistentVolume has a second attachment. At handover after a
//! drain, the target may only have attachments of pods that stay there (DaemonSet pods and skipped pods). With strategy
//! cordon-only, handover has the same checks as start. An attachment that was already stale at the start only warns at
//! settle.
//!
//! A shared volume may have several attachments. Longhorn volumes declare this with `accessMode: rwx`. For other
//! drivers, the gate only warns if all attachments are attached and none is terminating, because the attach-detach
//! controller never allows that for a ReadWriteOnce volume.
//!
//! Why: a stale attachment prevents the volume's next pod from starting ("Multi-Attach error"). See longhorn#1305,
//! #5345, #6804, #7313.
//!
//! Source of truth: `storage.k8s.io/v1` VolumeAttachments and core Nodes. `longhorn.io` Volumes supply the access mode
//! and the claim name.
//!
//! Scopes: all.
//!
//! When unknown: VolumeAttachments or Nodes could not be read.
//!
//! Runbook: `runbooks/reasons/VolumeAttachment*.md`

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use super::support::baseline::is_in_baseline;
use super::support::drain;
use super::support::storage::{NodeIndex, claims_of};
use super::{Batch, Check, GateInput, GateSpec, Options, Problem, Read};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Status, Strategy, Subject};
use crate::facts::{VolumeAttachment, longhorn};

pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Attachments,
    moments: &[Moment::Start, Moment::Handover, Moment::Settle],
    reads: &[
        SourceId::Nodes,
        SourceId::VolumeAttachments,
        SourceId::LonghornVolumes,
        SourceId::TargetPods,
        SourceId::PersistentVolumes,
    ],
    reasons: &[Reason::VolumeAttachmentStale, Reason::VolumeAttachmentRemaining],
    default_policy: Policy::Require,
    doc: "no stale VolumeAttachment",
    check,
    options: Options {
        unused_at: |moment| if moment == Moment::Handover { &[] } else { AT_HANDOVER_ONLY },
        batch: Batch::Uniform,
        ..Options::DEFAULT
    },
};

/// Sources that are only needed to find the attachments that may remain after a drain.
const AT_HANDOVER_ONLY: &[SourceId] = &[SourceId::TargetPods, SourceId::PersistentVolumes];

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Attachments, input);
    let attachments = match check.read(SourceId::VolumeAttachments, &input.facts.volume_attachments) {
        Read::Known(attachments) => attachments,
        Read::Unreadable => return check.finish_early(),
        Read::NotQueried => return check.not_applicable(Reason::NotAsked, "the input contains no VolumeAttachments"),
        Read::Absent => {
            // The kind is built in, so its absence is an invalid response.
            let evidence = Evidence::new(SourceId::VolumeAttachments, "read", "absent", "a list");
            check.unknown(
                Reason::ObservationFailed,
                "the API server reports that the VolumeAttachment kind does not exist",
                evidence,
            );
            return check.finish_early();
        }
    };
    let nodes = NodeIndex::read(&mut check, input);
    let volumes = Volumes::new(input);
    let retained = if target_must_be_detached(input) {
        volumes_of_remaining_pods(input).unwrap_or_default()
    } else {
        BTreeSet::new()
    };
    // Report only the first problem of each attachment.
    for attachment in &attachments {
        if let Some(problem) = check_attachment(input, nodes.as_ref(), &volumes, &retained, attachment) {
            add_problem(&mut check, input, problem);
        }
    }
    for problem in multi_attached(&attachments, &volumes) {
        add_problem(&mut check, input, problem);
    }
    let all = attachments.len();
    check.finish(match target_must_be_detached(input) {
        true => format!("no VolumeAttachment is stale or left on {} ({all} checked)", input.target),
        false => format!("no VolumeAttachment is stale ({all} checked)"),
    })
}

fn add_problem(check: &mut Check<'_>, input: &GateInput<'_>, problem: Problem) {
    let known = problem.evidence.first().is_some_and(|first| is_in_baseline(input, GateId::Attachments, first));
    check.push(problem.accepted_if(known));
}

fn target_must_be_detached(input: &GateInput<'_>) -> bool {
    input.moment == Moment::Handover && input.strategy == Strategy::Drain
}

/// The PersistentVolumes of pods that keep running during a drain. Unreadable data exempts no attachment, so it is not
/// reported as an unknown.
fn volumes_of_remaining_pods<'a>(input: &'a GateInput<'a>) -> Option<BTreeSet<&'a str>> {
    let mut scratch = Check::new(GateId::Attachments, input);
    let Read::Known(volumes) = scratch.read(SourceId::PersistentVolumes, &input.facts.persistent_volumes) else {
        return None;
    };
    let view = drain::classify_pods(&mut scratch, input)?;
    let staying = view.entries.iter().filter(|entry| entry.stays() && !entry.pod.is_finished());
    let claims: BTreeSet<String> = staying.flat_map(|entry| claims_of(entry.pod)).collect();
    let retained = volumes.into_iter().filter(|volume| {
        volume.claim.as_ref().is_some_and(|(namespace, name)| claims.contains(&format!("{namespace}/{name}")))
    });
    Some(retained.map(|volume| volume.name.as_str()).collect())
}

/// Checks a single attachment.
fn check_attachment(
    input: &GateInput<'_>,
    nodes: Option<&NodeIndex<'_>>,
    volumes: &Volumes<'_>,
    retained: &BTreeSet<&str>,
    attachment: &VolumeAttachment,
) -> Option<Problem> {
    let (name, node) = (&attachment.metadata.name, &attachment.node_name);
    let label = volumes.label(attachment);
    let object = Subject::new("VolumeAttachment", name);
    if nodes.is_some_and(|nodes| nodes.is_gone(node)) {
        let message = format!("{label} is attached to node {node}, which does not exist");
        let evidence = Evidence::new(object, "spec.nodeName", node, "a Node that exists");
        return Some(Problem::block(Reason::VolumeAttachmentStale, message, evidence));
    }
    let deleted = attachment.metadata.deletion_timestamp.as_deref().copied();
    let age = deleted.map(|at| input.now.duration_since(at).as_secs());
    let limit = input.settings.attachments.stuck_seconds;
    if age.is_some_and(|age| age > limit) {
        let (elapsed, allowed) = (crate::text::duration(age.unwrap_or_default()), crate::text::duration(limit));
        let message = format!("{label} has been detaching from {node} for {elapsed} (limit {allowed})");
        let value = deleted.map_or_default(|at| at.to_string());
        let evidence = Evidence::new(object, "metadata.deletionTimestamp", value, format!("<= {limit} s ago"));
        // A node that is off cannot finish the detachment. Unreadable nodes are already an unknown.
        let status = if input.facts.may_be_away(node, input.settings) { Status::Warn } else { Status::Block };
        return Some(Problem::new(status, Reason::VolumeAttachmentStale, message, evidence).since(deleted));
    }
    let stays =
        deleted.is_none() && attachment.persistent_volume.as_deref().is_some_and(|volume| retained.contains(volume));
    if target_must_be_detached(input) && node == input.target && !stays {
        let detaching = age.map_or_default(|age| format!(" (detaching for {})", crate::text::duration(age)));
        let message = format!("{label} is still attached to {node}{detaching}");
        let evidence = Evidence::new(object, "spec.nodeName", node, "another node, or none");
        return Some(Problem::block(Reason::VolumeAttachmentRemaining, message, evidence).since(deleted));
    }
    None
}

/// Finds single-node PersistentVolumes that are attached to several nodes.
fn multi_attached(attachments: &[&VolumeAttachment], volumes: &Volumes<'_>) -> Vec<Problem> {
    let mut by_volume: BTreeMap<&str, Vec<&VolumeAttachment>> = BTreeMap::new();
    for attachment in attachments {
        if let Some(volume) = attachment.persistent_volume.as_deref() {
            by_volume.entry(volume).or_default().push(attachment);
        }
    }
    by_volume.into_values().filter_map(|same| check_multi_attach(&same, volumes)).collect()
}

fn check_multi_attach(same: &[&VolumeAttachment], volumes: &Volumes<'_>) -> Option<Problem> {
    let first = same.first()?;
    if same.iter().all(|other| other.node_name == first.node_name) {
        return None;
    }
    let settled = same
        .iter()
        .all(|attachment| attachment.attached == Some(true) && attachment.metadata.deletion_timestamp.is_none());
    let status = match volumes.access_mode(first) {
        Some("rwx") => return None,
        None if settled && first.attacher != LONGHORN_DRIVER => Status::Warn,
        _ => Status::Block,
    };
    let names: Vec<&str> = same.iter().map(|attachment| attachment.node_name.as_str()).collect();
    let message = format!("{} is attached to {} nodes: {}", volumes.label(first), names.len(), names.join(", "));
    let evidence = same.iter().map(|attachment| {
        let attached = attachment.attached.map_or("not set", |yes| if yes { "true" } else { "false" });
        let value = format!("{} (attached: {attached})", attachment.node_name);
        Evidence::new(
            Subject::new("VolumeAttachment", &attachment.metadata.name),
            "spec.nodeName",
            value,
            "one node per volume",
        )
    });
    let reason = Reason::VolumeAttachmentStale;
    Some(Problem::new(status, reason, message, evidence.collect::<Vec<_>>()))
}

/// CSI driver of Longhorn (`spec.attacher`).
const LONGHORN_DRIVER: &str = crate::facts::PersistentVolume::LONGHORN_DRIVER;

/// Longhorn volumes by PersistentVolume name, for access modes and claim names. No verdict depends on their absence.
struct Volumes<'a>(BTreeMap<&'a str, &'a longhorn::Volume>);

impl<'a> Volumes<'a> {
    fn new(input: &'a GateInput<'_>) -> Self {
        let volumes = input.facts.longhorn_volumes.valid().filter(|volume| !volume.persistent_volume.is_empty());
        Self(volumes.map(|volume| (volume.persistent_volume.as_str(), volume)).collect())
    }

    fn of(&self, attachment: &VolumeAttachment) -> Option<&'a longhorn::Volume> {
        self.0.get(attachment.persistent_volume.as_deref()?).copied()
    }

    fn access_mode(&self, attachment: &VolumeAttachment) -> Option<&'a str> {
        self.of(attachment).map(|volume| volume.access_mode.as_str())
    }

    /// `PersistentVolume pvc-a (media/jellyfin)`
    fn label(&self, attachment: &VolumeAttachment) -> String {
        let Some(volume) = attachment.persistent_volume.as_deref() else {
            return format!("an inline volume of {}", attachment.attacher);
        };
        match self.of(attachment).and_then(|volume| volume.claim.as_deref()) {
            Some(claim) => format!("PersistentVolume {volume} ({claim})"),
            None => format!("PersistentVolume {volume}"),
        }
    }
}

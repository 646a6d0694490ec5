//! Decides what happens to each pod when its node is drained.
//!
//! | Pod | Treatment |
//! |---|---|
//! | an ordinary one | evicted when its budget allows it; its scratch space is lost |
//! | static, DaemonSet or finished | stays |
//! | one that a move would harm | stays if it can |
//! | without a controller, or its DaemonSet is gone | blocks the run, unless you allow its eviction |
//! | under two budgets, or one that never allows an eviction | blocks the run |
//! | under a budget that an operator lifts (CloudNativePG, Longhorn, KubeVirt, Rook, Strimzi, Zalando) | waits for the operator; blocks the run if the operator cannot move it |
//! | can run only on this node | evicted last; blocks the run if more such pods share a budget or StatefulSet than may be down |
//! | terminating, ten minutes past its grace period | blocks the run |
//! | of a StatefulSet without a budget | evicted one at a time, when the set's pods on other nodes are Ready |

use super::loss::Loss;
use super::obstacle::EvictionHarm;
use super::pinning::ReturnCause;
use super::rules::{Treatment, TreatmentSource};
use super::waves::Wave;
use crate::api::{Fix, Reason};
use crate::command;
use crate::config::Then;
use crate::facts::{Item, Listed, Pod};
use crate::mutant;

/// What happens to a pod in a drain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Disposition {
    /// The pod stays, and the node still counts as drained.
    Stays(StayReason),
    /// The pod is evicted in this wave.
    Evict(Wave),
    /// The pod must leave the node but cannot be evicted.
    Unevictable(UnevictableReason),
}

/// Why a pod stays.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StayReason {
    /// A mirror pod, which the API cannot terminate.
    Mirror,
    /// Its DaemonSet would recreate it immediately.
    DaemonSet,
    /// The pod has finished, and is left in place to preserve its logs.
    Finished,
    /// A rule or label skips the pod.
    Skipped(TreatmentSource),
    /// A move would cost the pod these.
    Kept(Vec<Loss>),
    /// Its controller created it on the node after the drain began, and would do so again.
    Returned,
    /// maint's own pod, which no other node admits. Nothing would continue the run without it.
    Own,
    /// A DNS pod of the only node. kured needs it to reach maint.
    Dns,
}

impl std::fmt::Display for StayReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Mirror => f.write_str("static pod"),
            Self::DaemonSet => f.write_str("DaemonSet"),
            Self::Finished => f.write_str("finished"),
            Self::Skipped(by) => write!(f, "skipped by {by}"),
            Self::Kept(losses) => write!(f, "keeps its {}", describe_losses(losses)),
            Self::Returned => f.write_str("returned after its eviction"),
            Self::Own => f.write_str("maint's own pod, which no other node admits"),
            Self::Dns => f.write_str("DNS of the only node"),
        }
    }
}

pub(in crate::drain) fn describe_losses(losses: &[Loss]) -> String {
    losses.iter().map(Loss::to_string).collect::<Vec<_>>().join(" and its ")
}

/// Why a pod that must leave the node cannot be evicted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnevictableReason {
    /// No controller would recreate the pod.
    NoController,
    /// Its DaemonSet was deleted, so the pod would not be recreated.
    DaemonSetGone(String),
    /// The pod should be skipped, but kured's own drain would evict it.
    SkippedWithKured(TreatmentSource),
    /// More than one budget covers the pod, so the API server refuses to evict it.
    TwoBudgets(Vec<String>),
    /// Its budget never allows an eviction.
    Budget(String),
    /// Several pods of this StatefulSet are pinned to the node, and each would wait for the other's replacement.
    PinnedStatefulSet(String),
    /// Its replacement can return to the node, with this consequence.
    Returns(ReturnCause, String),
    /// Its eviction could destroy data.
    DestroysData(EvictionHarm),
}

impl std::fmt::Display for UnevictableReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NoController => f.write_str("has no controller and would not be recreated"),
            Self::DaemonSetGone(name) => {
                write!(f, "belongs to deleted DaemonSet {name} and would not be recreated")
            }
            Self::SkippedWithKured(by) => write!(f, "is skipped by {by}, but kured would evict it"),
            Self::TwoBudgets(names) => {
                write!(f, "has more than one budget ({}), so every eviction is refused", names.join(", "))
            }
            Self::Budget(why) => f.write_str(why),
            Self::PinnedStatefulSet(name) => {
                write!(f, "is one of several pods of StatefulSet {name} that can run only on this node")
            }
            Self::DestroysData(obstacle) => write!(f, "{obstacle}"),
            Self::Returns(cause, harm) => write!(f, "{cause}, and {harm}"),
        }
    }
}

impl UnevictableReason {
    /// Returns the corresponding gate reason.
    pub const fn reason(&self) -> Reason {
        match self {
            Self::NoController | Self::DaemonSetGone(_) => Reason::PodWithoutController,
            Self::SkippedWithKured(_) => Reason::PodSkippedWithKured,
            Self::TwoBudgets(_) => Reason::DisruptionBudgetsOverlap,
            Self::Budget(_) => Reason::DisruptionBudgetPermanent,
            Self::PinnedStatefulSet(_) => Reason::StatefulSetPinned,
            Self::DestroysData(obstacle) => obstacle.reason(),
            Self::Returns(..) => Reason::PodReturnsToNode,
        }
    }

    /// Returns the remedy.
    pub fn remedy(&self, namespace: &str, name: &str) -> String {
        match self {
            Self::NoController | Self::DaemonSetGone(_) => {
                format!("delete it, or allow its eviction: {}", allow_eviction(namespace, name).command)
            }
            Self::SkippedWithKured(_) => {
                format!("give kured {}, or remove the rule or label", crate::kured::drain_selector_argument())
            }
            Self::TwoBudgets(_) => "change the selectors so that only one budget covers it".to_owned(),
            Self::DestroysData(obstacle) => obstacle.remedy(),
            Self::Returns(cause, _) => cause.remedy().to_owned(),
            Self::Budget(_) => "see its budget".to_owned(),
            Self::PinnedStatefulSet(_) => {
                "move its members to different nodes, or let them go down together with a drain rule that sets `force`"
                    .to_owned()
            }
        }
    }
}

/// The remedy for a pod that no controller would recreate.
pub fn allow_eviction(namespace: &str, name: &str) -> Fix {
    let annotation = crate::api::names::ANNOTATION_EVICT;
    Fix {
        purpose: "to allow the eviction, after which such a pod is gone for good",
        command: command!("kubectl -n {namespace} annotate pod {name} {annotation}=true"),
        at_source: Some(format!(
            "if Flux, Argo CD or Helm creates such a pod, add {annotation}: \"true\" to its metadata.annotations there"
        )),
    }
}

/// The UIDs of all DaemonSets. A pod counts as orphaned only if all of them are known.
#[derive(Debug, Clone, Default)]
pub(in crate::drain) struct DaemonSets(Option<std::collections::BTreeSet<String>>);

impl DaemonSets {
    pub(in crate::drain) fn from_list(listed: &Listed<crate::facts::DaemonSet>) -> Self {
        let Some(items) = listed.known() else { return Self(None) };
        let mut uids = std::collections::BTreeSet::new();
        for item in items {
            match item {
                // A DaemonSet without a UID (in a dump) could own any pod.
                Item::Valid(found) if !found.metadata.uid.is_empty() => drop(uids.insert(found.metadata.uid.clone())),
                _ => return Self(None),
            }
        }
        Self(Some(uids))
    }

    /// Whether the pod's DaemonSet was deleted. DaemonSets of other API groups, such as OpenKruise's, are not listed.
    pub(in crate::drain) fn is_orphan(&self, pod: &Pod) -> bool {
        let (Some(uids), Some(owner)) = (&self.0, &pod.controller) else { return false };
        owner.group() == "apps" && !owner.uid.is_empty() && !uids.contains(&owner.uid)
    }
}

/// Classifies a pod without considering budgets.
pub(in crate::drain) fn classify(
    pod: &Pod,
    treatment: &Treatment,
    daemon_sets: &DaemonSets,
    own_namespace: &str,
    by_kured: bool,
) -> Disposition {
    if pod.mirror {
        return Disposition::Stays(StayReason::Mirror);
    }
    if pod.is_finished() {
        return Disposition::Stays(StayReason::Finished);
    }
    let daemon = pod.is_controlled_by("DaemonSet");
    let orphan = daemon && daemon_sets.is_orphan(pod);
    let stays = daemon && !orphan;
    mutant!(EvictsDaemonSets => let stays = false);
    if stays {
        return Disposition::Stays(StayReason::DaemonSet);
    }
    let wave = Wave::for_pod(pod, treatment, own_namespace);
    if treatment.then == Then::Skip {
        let by = treatment.source.clone();
        return if by_kured {
            Disposition::Unevictable(UnevictableReason::SkippedWithKured(by))
        } else {
            Disposition::Stays(StayReason::Skipped(by))
        };
    }
    // A terminating pod leaves in any case, and maint evicts its own pod itself.
    if pod.is_terminating() || treatment.force || wave.own {
        return Disposition::Evict(wave);
    }
    match &pod.controller {
        Some(owner) if orphan => Disposition::Unevictable(UnevictableReason::DaemonSetGone(owner.name.clone())),
        None => Disposition::Unevictable(UnevictableReason::NoController),
        Some(_) => Disposition::Evict(wave),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::drain::testing::{TIME, bare, pod, settings};
    use crate::facts::{DaemonSet, FailureKind, Observation, Source as _};
    use crate::text::command::plain;

    fn daemon_sets(uids: &[&str]) -> DaemonSets {
        let documents = uids.iter().map(|uid| {
            json!({"metadata": {"name": "agent", "namespace": "kube-system", "uid": uid}, "spec": {"template": {"spec": {}}},
                "status": {"desiredNumberScheduled": 1, "numberReady": 1}})
        });
        let value = documents.map(|document| DaemonSet::item(&document)).collect();
        DaemonSets::from_list(&Observation::Known { value, at: TIME.parse().expect("a time") })
    }

    fn owned(kind: &str, group: &str) -> Value {
        json!([{"apiVersion": format!("{group}/v1"), "kind": kind, "name": "agent", "uid": "uid-agent", "controller": true}])
    }

    #[test]
    fn classifies_pods() {
        let settings = settings(
            "[[drain.rules]]\nname = \"keep\"\npods = \"app=keep\"\nthen = \"skip\"\n[[drain.rules]]\nname = \"bare\"\npods = \"app=bare\"\nforce = true\n",
        );
        let known = daemon_sets(&["uid-agent"]);
        let other = daemon_sets(&["uid-other"]);
        let nameless = daemon_sets(&["uid-other", ""]);
        let failed = DaemonSets::from_list(&Observation::Failed {
            kind: FailureKind::Timeout,
            detail: String::new(),
            at: TIME.parse().expect("a time"),
        });
        let of = |owners: Value| pod("a", json!({"metadata": {"ownerReferences": owners}}));
        let rows: Vec<(&str, Pod, &DaemonSets, bool, &str)> = vec![
            ("a Deployment's", pod("a", json!({})), &known, false, "goes: ordinary"),
            ("bare", bare("a", json!({})), &known, false, "never: has no controller and would not be recreated"),
            (
                "an owner that is no controller",
                of(json!([{"apiVersion": "v1", "kind": "Node", "name": "n", "uid": "u"}])),
                &known,
                false,
                "never: has no controller and would not be recreated",
            ),
            (
                "bare, annotated",
                bare("a", json!({"metadata": {"annotations": {"maint.dev/evict": "true"}}})),
                &known,
                false,
                "goes: ordinary",
            ),
            (
                "bare, by rule",
                bare("a", json!({"metadata": {"labels": {"app": "bare"}}})),
                &known,
                false,
                "goes: ordinary",
            ),
            (
                "bare, ending",
                bare("a", json!({"metadata": {"deletionTimestamp": TIME}})),
                &known,
                false,
                "goes: ordinary",
            ),
            (
                "bare, pending",
                bare("a", json!({"status": {"phase": "Pending"}})),
                &known,
                false,
                "never: has no controller and would not be recreated",
            ),
            ("bare, finished", bare("a", json!({"status": {"phase": "Succeeded"}})), &known, false, "stays: finished"),
            ("failed", pod("a", json!({"status": {"phase": "Failed"}})), &known, false, "stays: finished"),
            (
                "mirror",
                bare("a", json!({"metadata": {"annotations": {"kubernetes.io/config.mirror": "x"}}})),
                &known,
                false,
                "stays: static pod",
            ),
            ("DaemonSet", of(owned("DaemonSet", "apps")), &known, false, "stays: DaemonSet"),
            (
                "DaemonSet, ending",
                pod(
                    "a",
                    json!({"metadata": {"deletionTimestamp": TIME, "ownerReferences": owned("DaemonSet", "apps")}}),
                ),
                &known,
                false,
                "stays: DaemonSet",
            ),
            (
                "orphan of a DaemonSet",
                of(owned("DaemonSet", "apps")),
                &other,
                false,
                "never: belongs to deleted DaemonSet agent and would not be recreated",
            ),
            (
                "orphan, annotated",
                pod(
                    "a",
                    json!({"metadata": {"annotations": {"maint.dev/evict": "true"}, "ownerReferences": owned("DaemonSet", "apps")}}),
                ),
                &other,
                false,
                "goes: ordinary",
            ),
            ("DaemonSets unknown", of(owned("DaemonSet", "apps")), &failed, false, "stays: DaemonSet"),
            (
                "a DaemonSet without a uid in the list",
                of(owned("DaemonSet", "apps")),
                &nameless,
                false,
                "stays: DaemonSet",
            ),
            ("OpenKruise's DaemonSet", of(owned("DaemonSet", "apps.kruise.io")), &other, false, "stays: DaemonSet"),
            (
                "skipped",
                pod("a", json!({"metadata": {"labels": {"app": "keep"}}})),
                &known,
                false,
                "stays: skipped by rule keep",
            ),
            (
                "skipped by label",
                pod("a", json!({"metadata": {"labels": {"cluster.x-k8s.io/drain": "skip"}}})),
                &known,
                false,
                "stays: skipped by label cluster.x-k8s.io/drain",
            ),
            (
                "skipped, bare",
                bare("a", json!({"metadata": {"labels": {"app": "keep"}}})),
                &known,
                false,
                "stays: skipped by rule keep",
            ),
            (
                "skipped, and kured drains",
                pod("a", json!({"metadata": {"labels": {"app": "keep"}}})),
                &known,
                true,
                "never: is skipped by rule keep, but kured would evict it",
            ),
            (
                "maint's own, bare",
                bare("a", json!({"metadata": {"namespace": "maint", "labels": {"app.kubernetes.io/name": "maint"}}})),
                &known,
                false,
                "goes: own",
            ),
        ];
        for (row, pod, daemon_sets, by_kured, expected) in rows {
            let treatment = Treatment::for_pod(&pod, &settings.drain);
            let actual = match classify(&pod, &treatment, daemon_sets, "maint", by_kured) {
                Disposition::Stays(why) => format!("stays: {why}"),
                Disposition::Evict(wave) => format!("goes: {wave}"),
                Disposition::Unevictable(why) => format!("never: {why}"),
            };
            assert_eq!(actual, expected, "{row}");
        }
    }

    #[test]
    fn remedy_for_a_bare_pod_names_the_annotation() {
        let remedy = UnevictableReason::NoController.remedy("shop", "web-0");
        assert_eq!(
            plain(&remedy),
            "delete it, or allow its eviction: kubectl -n shop annotate pod web-0 maint.dev/evict=true"
        );
    }
}

//! Checks one CloudNativePG cluster at one moment.

use crate::api::{Evidence, GateId, Moment, Reason, Status, Strategy};
use crate::config::Then;
use crate::drain::{FreeCapacity, Treatment, is_pinned};
use crate::facts::cnpg::Cluster;
use crate::facts::{Metadata, Pod, TriState};
use crate::gates::support::baseline::{evidence_of, is_no_lower};
use crate::gates::support::storage::NodeIndex;
use crate::gates::{Draft, GateInput};

/// The expected value in the evidence for a primary without a switchover candidate.
const CANDIDATE: &str = "a Ready instance on another node";

/// A cluster with its instances and their nodes.
pub(super) struct ClusterCheck<'a> {
    input: &'a GateInput<'a>,
    nodes: &'a NodeIndex<'a>,
    cluster: &'a Cluster,
    instances: Vec<&'a Pod>,
    /// Whether a Job is creating an instance on the target.
    creating_on_target: bool,
    object: String,
}

impl<'a> ClusterCheck<'a> {
    pub(super) fn new(
        input: &'a GateInput<'a>,
        nodes: &'a NodeIndex<'a>,
        pods: &[&'a Pod],
        cluster: &'a Cluster,
    ) -> Self {
        let instances = pods.iter().copied().filter(|pod| is_instance(pod, cluster)).collect();
        let creating_on_target =
            pods.iter().any(|pod| creates_instance(pod, cluster) && pod.node_name.as_deref() == Some(input.target));
        Self {
            input,
            nodes,
            cluster,
            instances,
            creating_on_target,
            object: format!("Cluster {}", cluster.metadata.full_name()),
        }
    }

    fn name(&self) -> String {
        self.cluster.metadata.full_name()
    }

    pub(super) fn check(&self, draft: &mut Draft<'_>) {
        if self.cluster.hibernated && self.instances.is_empty() {
            return;
        }
        let ready = self.cluster.ready_instances;
        if i64::try_from(self.instances.len()).is_ok_and(|found| found < ready) {
            let found = self.instances.len();
            let (instances, pods) = (crate::text::count(ready, "ready instance"), crate::text::count(found, "pod"));
            let message = format!("PostgreSQL cluster {} reports {instances} but has {pods}", self.name());
            let evidence = Evidence::new(&self.object, "status.readyInstances", ready.to_string(), found.to_string());
            // Without reconciliation the status outlasts the pods. Only a block can be exempted.
            if self.cluster.reconciliation_disabled {
                draft.block(Reason::DatabaseIncomplete, format!("{message}; its reconciliation is disabled"), evidence);
            } else {
                draft.unknown(Reason::ObservationMalformed, message, evidence);
            }
        }
        match self.input.moment {
            Moment::Start => self.check_start(draft),
            // It has never had an instance, so no run can have harmed it.
            _ if self.cluster.current_primary.is_empty() && self.instances.is_empty() => {
                self.check_transition(draft, Status::Warn);
            }
            Moment::Handover => self.check_handover(draft),
            _ => {
                self.check_transition(draft, Status::Block);
                self.check_instances(draft, self.cluster.instances, Status::Block);
            }
        }
    }

    fn check_start(&self, draft: &mut Draft<'_>) {
        let here = self.creating_on_target || self.has_instance_on_target();
        let status = if here { Status::Block } else { Status::Warn };
        self.check_transition(draft, status);
        self.check_instances(draft, self.cluster.instances, status);
        let has_primary = self.instances.iter().any(|pod| self.may_be_on_target(pod) && self.is_primary(pod));
        if here && self.cluster.reconciliation_disabled {
            self.report_not_reconciled(draft, has_primary);
        }
        if has_primary {
            self.check_primary_can_move(draft);
        }
        self.check_pinned(draft);
    }

    /// With a budget, the drain of the primary would hang. Nothing would replace an evicted instance, and the
    /// hand-over would then block.
    fn report_not_reconciled(&self, draft: &mut Draft<'_>, has_primary: bool) {
        let (target, key) = (self.input.target, Cluster::RECONCILIATION_ANNOTATION);
        let (status, effect) = match (self.input.strategy, has_primary) {
            (Strategy::Drain, true) => (Status::Block, format!("its primary cannot leave {target}")),
            (Strategy::Drain, false) => (Status::Block, format!("its instance on {target} would not be recreated")),
            (Strategy::CordonOnly, _) => (Status::Warn, format!("nothing repairs it while {target} is down")),
        };
        let Metadata { namespace, name, .. } = &self.cluster.metadata;
        let message = format!(
            "reconciliation of PostgreSQL cluster {namespace}/{name} is disabled, so {effect}; to enable it, run: \
             kubectl -n {namespace} annotate clusters.postgresql.cnpg.io {name} {key}-"
        );
        let evidence = Evidence::new(&self.object, format!("metadata.annotations.{key}"), "disabled", "not set");
        draft.add(status, Reason::DatabaseNotReconciled, message, None, vec![evidence]);
    }

    /// The hand-over tolerates one missing instance, and an instance that can run only on the target stays down.
    fn check_pinned(&self, draft: &mut Draft<'_>) {
        let (input, instances) = (self.input, self.cluster.instances);
        let here = self.instances.iter().filter(|pod| pod.node_name.as_deref() == Some(input.target));
        let pinned = here.filter(|pod| is_pinned(pod, input.target, input.facts)).count();
        let left = instances - i64::try_from(pinned).unwrap_or(instances);
        // Without an instance elsewhere, the check of the primary decides whether the outage is accepted.
        if input.strategy == Strategy::CordonOnly || pinned < 2 || left < 1 {
            return;
        }
        let message = format!(
            "{pinned} of the {instances} instances of PostgreSQL cluster {} can run only on {}, so the drain leaves {left}",
            self.name(),
            input.target
        );
        let evidence =
            Evidence::new(&self.object, "status.readyInstances", left.to_string(), (instances - 1).to_string());
        draft.block(Reason::DatabaseIncomplete, message, evidence);
    }

    fn check_handover(&self, draft: &mut Draft<'_>) {
        self.check_transition(draft, Status::Block);
        let single = self.cluster.instances == 1 && !self.cluster.budget;
        if self.input.strategy == Strategy::CordonOnly || single {
            return;
        }
        if let Some(pod) = self.instances.iter().find(|pod| self.may_be_on_target(pod) && self.is_primary(pod)) {
            let message = format!(
                "{}, the primary of PostgreSQL cluster {}, is still on {}",
                pod.metadata.name,
                self.name(),
                self.input.target
            );
            let evidence = Evidence::new(&self.object, "status.currentPrimary", &pod.metadata.name, "on another node");
            draft.block(Reason::DatabasePrimaryOnTarget, message, evidence);
        }
        if !self.outage_was_accepted() {
            self.check_instances(draft, self.cluster.instances - 1, Status::Block);
        }
    }

    /// Whether the run started although this cluster goes down with the target.
    fn outage_was_accepted(&self) -> bool {
        evidence_of(self.input, GateId::Databases).any(|then| then.object == self.object && then.wanted == CANDIDATE)
    }

    /// Whether an instance may be on the target.
    pub(super) fn has_instance_on_target(&self) -> bool {
        self.instances.iter().any(|pod| self.may_be_on_target(pod))
    }

    /// Reports a switchover, fencing or hibernation in progress.
    fn check_transition(&self, draft: &mut Draft<'_>, status: Status) {
        let (cluster, name) = (self.cluster, self.name());
        let problem = if cluster.current_primary.is_empty() || cluster.current_primary != cluster.target_primary {
            let (now, wanted) = (or_none(&cluster.current_primary), or_none(&cluster.target_primary));
            let message = format!("PostgreSQL cluster {name} is switching over from {now} to {wanted}");
            Some((message, Evidence::new(&self.object, "status.currentPrimary", now, wanted)))
        } else if cluster.fenced {
            let field = "metadata.annotations.cnpg.io/fencedInstances";
            let message = format!("PostgreSQL cluster {name} has fenced instances");
            Some((message, Evidence::new(&self.object, field, "set", "not set")))
        } else if cluster.hibernated {
            let field = "metadata.annotations.cnpg.io/hibernation";
            let message = format!("PostgreSQL cluster {name} is being hibernated and still has pods");
            Some((message, Evidence::new(&self.object, field, "on, with pods", "off, or no pods")))
        } else {
            None
        };
        if let Some((message, evidence)) = problem {
            self.add(draft, status, Reason::DatabaseInTransition, message, evidence);
        }
    }

    /// Checks the number of ready instances. Also checks the Ready condition if all instances are required.
    fn check_instances(&self, draft: &mut Draft<'_>, wanted: i64, status: Status) {
        let (cluster, name) = (self.cluster, self.name());
        if cluster.ready_instances < wanted {
            let (ready, phase) = (cluster.ready_instances, or_none(&cluster.phase));
            let instances = crate::text::count(wanted, "instance");
            let message = format!("PostgreSQL cluster {name} has {ready} of {instances} ready ({phase})");
            let evidence = Evidence::new(&self.object, "status.readyInstances", ready.to_string(), wanted.to_string());
            self.add(draft, status, Reason::DatabaseIncomplete, message, evidence);
        }
        if wanted < cluster.instances || cluster.ready() == Some(TriState::True) {
            return;
        }
        let ready_status = cluster.ready().map_or("missing", TriState::as_str);
        let message = format!("PostgreSQL cluster {name} is not Ready: {} ({ready_status})", or_none(&cluster.phase));
        let evidence = Evidence::new(&self.object, "status.conditions[Ready]", ready_status, "True");
        self.add(draft, status, Reason::DatabaseIncomplete, message, evidence);
    }

    fn add(&self, draft: &mut Draft<'_>, status: Status, reason: Reason, message: String, evidence: Evidence) {
        let known = self.is_no_worse(&evidence);
        let (status, message) = if known {
            (Status::Warn, format!("{message} (already failing before the run)"))
        } else {
            (status, message)
        };
        draft.add(status, reason, message, None, vec![evidence]);
    }

    /// Whether the problem was the same or worse at the start. This also applies at handover, for a cluster that only
    /// warned because it has no instance on the target.
    fn is_no_worse(&self, evidence: &Evidence) -> bool {
        self.input.moment != Moment::Start
            && evidence_of(self.input, GateId::Databases).any(|then| is_no_lower(then, evidence))
    }

    /// The operator also switches over the designated primary of a replica cluster (cloudnative-pg#8108).
    fn check_primary_can_move(&self, draft: &mut Draft<'_>) {
        let (cluster, name, target) = (self.cluster, self.name(), &self.input.target);
        let candidate = self.instances.iter().any(|pod| self.may_take_over(pod));
        let why = if cluster.instances == 1 {
            "it has one instance".to_owned()
        } else if candidate || self.standbys_can_leave() {
            return;
        } else {
            "no other instance is Ready on another Ready, schedulable node".to_owned()
        };
        let primary = &cluster.current_primary;
        let evidence =
            Evidence::new(&self.object, "status.currentPrimary", format!("{primary} on {target}"), CANDIDATE);
        if !cluster.budget || self.input.strategy == Strategy::CordonOnly {
            let message = format!("PostgreSQL cluster {name} is unavailable while {target} is down: {why}");
            draft.warn(Reason::DatabaseGoesDown, message, evidence);
            return;
        }
        let remedy = format!(
            "kubectl -n {} patch clusters.postgresql.cnpg.io {} --type merge -p '{{\"spec\":{{\"enablePDB\":false}}}}'",
            cluster.metadata.namespace, cluster.metadata.name
        );
        let message = format!(
            "{primary}, the primary of PostgreSQL cluster {name}, cannot leave {target}: {why}; to accept the \
             downtime, run: {remedy}"
        );
        draft.block(Reason::DatabasePrimaryCannotMove, message, evidence);
    }

    /// Whether all standbys are on the target, and the drain moves them to other nodes. The budget keeps the primary
    /// meanwhile, and the operator switches over when they are Ready (`setPrimaryOnSchedulableNode`).
    fn standbys_can_leave(&self) -> bool {
        let GateInput { facts, settings, target, strategy, .. } = *self.input;
        let can_leave = |pod: &Pod| {
            pod.node_name.as_deref() == Some(target)
                && pod.is_ready()
                && pod.would_move()
                && !pod.placement.tolerates_cordon()
                && !pod.placement.has_anti_affinity()
                && pod.placement.companions.is_empty()
                && Treatment::of(pod, &settings.drain).then == Then::Evict
                && facts.volumes_of(pod).filter(|volume| !volume.is_host_path()).count()
                    == pod.placement.lasting_claims().count()
                && !is_pinned(pod, target, facts)
        };
        let standbys = self.instances.iter().copied().filter(|pod| !self.is_primary(pod));
        let leaving: Option<Vec<_>> =
            standbys.map(|pod| Some(pod).zip(pod.requests).filter(|_| can_leave(pod))).collect();
        let Some(leaving) = leaving.filter(|pods| !pods.is_empty()) else { return false };
        let free =
            FreeCapacity::of(facts.nodes.valid(), target).and_then(|free| free.without(facts.other_pods.valid()));
        self.cluster.budget
            && strategy == Strategy::Drain
            && free.is_some_and(|mut free| free.place(leaving, facts).is_empty())
    }

    fn is_primary(&self, pod: &Pod) -> bool {
        pod.metadata.name == self.cluster.current_primary
    }

    /// Whether the pod may be on the target. That includes a pod whose node is unknown if it or its cluster reports it
    /// as Ready.
    fn may_be_on_target(&self, pod: &Pod) -> bool {
        match pod.node_name.as_deref() {
            Some(node) => node == self.input.target,
            None if pod.is_unscheduled() => false,
            None => pod.has_ready_condition() || self.cluster.ready_instances >= self.cluster.instances,
        }
    }

    fn may_take_over(&self, pod: &Pod) -> bool {
        let elsewhere = pod.node_name.as_deref().filter(|node| *node != self.input.target);
        let fit = |node: &str| self.nodes.is_ready(node) && self.nodes.is_schedulable(node);
        !self.is_primary(pod) && pod.is_ready() && elsewhere.is_some_and(fit)
    }
}

/// Whether a pod is an instance of the cluster, rather than a pooler or a bootstrap Job. Without the label, the primary
/// is matched by name. A pod without a namespace matches any namespace.
fn is_instance(pod: &Pod, cluster: &Cluster) -> bool {
    let labels = &pod.metadata.labels;
    let of = labels.get("cnpg.io/cluster").is_some_and(|name| *name == cluster.metadata.name)
        || pod.metadata.name == cluster.current_primary;
    let other = ["cnpg.io/jobRole", "cnpg.io/poolerName"].iter().any(|label| labels.contains_key(label));
    let here = [cluster.metadata.namespace.as_str(), ""].contains(&pod.metadata.namespace.as_str());
    here && of && !other && !pod.is_finished()
}

/// Whether the pod belongs to a Job that creates an instance. Interrupting it leaves the cluster stuck
/// (cloudnative-pg#8882).
fn creates_instance(pod: &Pod, cluster: &Cluster) -> bool {
    let labels = &pod.metadata.labels;
    let here = [cluster.metadata.namespace.as_str(), ""].contains(&pod.metadata.namespace.as_str());
    let of = labels.get("cnpg.io/cluster").is_none_or(|name| *name == cluster.metadata.name);
    here && of && (labels.contains_key("cnpg.io/jobRole") || pod.is_controlled_by("Job")) && !pod.is_finished()
}

const fn or_none(text: &str) -> &str {
    if text.is_empty() { "none" } else { text }
}

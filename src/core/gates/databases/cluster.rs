//! Checks one CloudNativePG cluster at one moment.

use super::replication;
use crate::api::stored_text::{CANDIDATE, lacks_candidate};
use crate::api::{Evidence, Fix, GateId, Moment, NamedObject, Reason, Status, Strategy, Subject};
use crate::drain::{DatabaseBaseline, has_successor, is_pinned};
use crate::facts::cnpg::{self, Cluster, Database};
use crate::facts::{Manager, Metadata, Pod, TriState};
use crate::gates::support::baseline::{evidence_of, is_no_lower};
use crate::gates::{Check, GateInput, Problem};
use crate::text::quoted;
use crate::{code, command};

const KIND: &str = "Cluster";
/// The proposed `spec.smartShutdownTimeout` for a cluster that goes down with the node.
const SHORT_SHUTDOWN_SECONDS: i64 = 15;

/// What the gate reported when the run started. A block in it was overridden or exempted.
pub(crate) fn baseline(input: &GateInput<'_>) -> DatabaseBaseline {
    let mut found = DatabaseBaseline::default();
    for then in evidence_of(input, GateId::Databases).filter(|then| !replication::FIELDS.contains(&then.field.as_str()))
    {
        let clusters = if lacks_candidate(then) { &mut found.outages } else { &mut found.failing };
        clusters.extend(NamedObject::name_if(KIND, &then.object).map(str::to_owned));
    }
    found
}

/// A cluster with its instances and their nodes.
pub(super) struct ClusterCheck<'a> {
    input: &'a GateInput<'a>,
    cluster: &'a Cluster,
    database: Database<'a>,
    /// Whether a Job is creating an instance on the target.
    creating_on_target: bool,
    object: Subject,
}

impl<'a> ClusterCheck<'a> {
    pub(super) fn new(input: &'a GateInput<'a>, pods: &[&'a Pod], cluster: &'a Cluster) -> Self {
        let database = Database::new(cluster, pods.iter().copied());
        let creating_on_target =
            pods.iter().any(|pod| creates_instance(pod, cluster) && pod.node_name.as_deref() == Some(input.target));
        Self { input, cluster, database, creating_on_target, object: cluster.metadata.subject(KIND) }
    }

    fn name(&self) -> String {
        self.cluster.metadata.full_name()
    }

    pub(super) fn check(&self, check: &mut Check<'_>) {
        if self.cluster.hibernated && self.database.instances.is_empty() {
            return;
        }
        let ready = self.cluster.ready_instances;
        if i64::try_from(self.database.instances.len()).is_ok_and(|found| found < ready) {
            let found = self.database.instances.len();
            let (instances, pods) = (crate::text::count(ready, "ready instance"), crate::text::count(found, "pod"));
            let message = format!("PostgreSQL cluster {} reports {instances} but has {pods}", self.name());
            let evidence = Evidence::new(&self.object, "status.readyInstances", ready.to_string(), found.to_string());
            // Without reconciliation the status outlasts the pods. Only a block can be exempted.
            if self.cluster.reconciliation_disabled {
                check.block(Reason::DatabaseIncomplete, format!("{message}; its reconciliation is disabled"), evidence);
            } else if self.input.facts.is_shut_down(self.input.settings) {
                check.block(Reason::DatabaseIncomplete, format!("{message}; the applications are shut down"), evidence);
            } else {
                check.unknown(Reason::ObservationMalformed, message, evidence);
            }
        }
        match self.input.moment {
            Moment::Start => self.check_start(check),
            // It has never had an instance, so no run can have harmed it.
            _ if self.cluster.current_primary.is_empty() && self.database.instances.is_empty() => {
                self.check_transition(check, Status::Warn);
            }
            Moment::Handover => self.check_handover(check),
            _ => {
                self.check_transition(check, Status::Block);
                self.check_instances(check, self.cluster.instances, Status::Block);
            }
        }
        replication::check(check, self.input, &self.database, &self.object, self.may_have_primary_on_target());
    }

    fn check_start(&self, check: &mut Check<'_>) {
        let here = self.creating_on_target || self.has_instance_on_target();
        let status = if here { Status::Block } else { Status::Warn };
        self.check_transition(check, status);
        self.check_instances(check, self.cluster.instances, status);
        let has_primary = self.may_have_primary_on_target();
        if here && self.cluster.reconciliation_disabled {
            self.report_not_reconciled(check, has_primary);
        }
        if has_primary {
            self.check_primary_can_move(check);
        }
        self.check_pinned(check);
        if here && !has_primary {
            self.check_isolation(check);
        }
    }

    /// By default, a primary stops itself if it loses the API and any other instance (`probes/liveness.go` in the operator).
    /// A drain removes the standby first.
    fn check_isolation(&self, check: &mut Check<'_>) {
        let GateInput { facts, scope, strategy, target, .. } = *self.input;
        let servers: Vec<&str> =
            facts.nodes.valid().filter(|node| node.is_control_plane()).map(|node| &*node.metadata.name).collect();
        if strategy == Strategy::CordonOnly && scope.reboots && servers == [target] {
            let message = format!(
                "PostgreSQL cluster {} goes down with {target}: its primary stops when it loses both the API and a standby",
                self.name()
            );
            let evidence = Evidence::new(&self.object, "standby on the only server", "stays", "evicted");
            check.warn(Reason::DatabaseGoesDown, message, evidence);
        }
    }

    /// With a budget, the drain of the primary would hang. Nothing would replace an evicted instance, and the
    /// hand-over would then block.
    fn report_not_reconciled(&self, check: &mut Check<'_>, has_primary: bool) {
        let (target, key) = (self.input.target, Cluster::RECONCILIATION_ANNOTATION);
        let (status, effect) = match (self.input.strategy, has_primary) {
            (Strategy::Drain, true) => (Status::Block, format!("its primary cannot leave {target}")),
            (Strategy::Drain, false) => (Status::Block, format!("its instance on {target} would not be recreated")),
            (Strategy::CordonOnly, _) => (Status::Warn, format!("nothing repairs it while {target} is down")),
        };
        let Metadata { namespace, name, .. } = &self.cluster.metadata;
        let message = format!("reconciliation of PostgreSQL cluster {namespace}/{name} is disabled, so {effect}");
        let evidence = Evidence::new(&self.object, format!("metadata.annotations.{key}"), "disabled", "not set");

        let command = command!("kubectl -n {namespace} annotate clusters.postgresql.cnpg.io {name} {key}-");
        let advice = format!("to enable it, run: {command}");
        let at_source = self.at_source(&format!("remove the annotation {key}"));
        let fix = Fix { purpose: "to enable the reconciliation", command, at_source };
        check.push(Problem::new(status, Reason::DatabaseNotReconciled, message, evidence).advising(&advice, Some(fix)));
    }

    fn at_source(&self, change: &str) -> Option<String> {
        self.cluster.manager.as_ref().map(|manager| manager.advice(&self.object, change))
    }

    /// The hand-over tolerates one missing instance, and an instance that can run only on the target stays down.
    fn check_pinned(&self, check: &mut Check<'_>) {
        let (input, instances) = (self.input, self.cluster.instances);
        let here = self.database.instances.iter().filter(|pod| pod.node_name.as_deref() == Some(input.target));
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
        check.block(Reason::DatabaseIncomplete, message, evidence);
    }

    fn check_handover(&self, check: &mut Check<'_>) {
        self.check_transition(check, Status::Block);
        let single = self.cluster.instances == 1 && !self.cluster.budget;
        if self.input.strategy == Strategy::CordonOnly || single {
            return;
        }
        if let Some(pod) =
            self.database.instances.iter().find(|pod| self.may_be_on_target(pod) && self.database.is_primary(pod))
        {
            let message = format!(
                "{}, the primary of PostgreSQL cluster {}, is still on {}",
                pod.metadata.name,
                self.name(),
                self.input.target
            );
            let evidence = Evidence::new(&self.object, "status.currentPrimary", &pod.metadata.name, "on another node");
            check.block(Reason::DatabasePrimaryOnTarget, message, evidence);
        }
        if !baseline(self.input).outages.contains(&self.name()) {
            self.check_instances(check, self.cluster.instances - 1, Status::Block);
        }
    }

    /// Whether an instance may be on the target.
    pub(super) fn has_instance_on_target(&self) -> bool {
        self.database.instances.iter().any(|pod| self.may_be_on_target(pod))
    }

    fn may_have_primary_on_target(&self) -> bool {
        self.database.instances.iter().any(|pod| self.may_be_on_target(pod) && self.database.is_primary(pod))
    }

    /// Reports a switchover, fencing or hibernation in progress.
    fn check_transition(&self, check: &mut Check<'_>, status: Status) {
        let (cluster, name) = (self.cluster, self.name());
        let (now, wanted) = (or_none(&cluster.current_primary), or_none(&cluster.target_primary));
        let other_role = self.database.primary().filter(|pod| !cnpg::has_primary_role(pod)).and_then(cnpg::role);
        let problem = if cluster.current_primary.is_empty() {
            let message = format!("PostgreSQL cluster {name} has no primary yet");
            Some((message, Evidence::new(&self.object, "status.currentPrimary", now, "an instance")))
        } else if cluster.is_switching() {
            let message = if cluster.is_failing_over() {
                format!("PostgreSQL cluster {name} is failing over from {now}")
            } else {
                format!("PostgreSQL cluster {name} is switching over from {now} to {wanted}")
            };
            Some((message, Evidence::new(&self.object, "status.currentPrimary", now, wanted)))
        } else if let Some(role) = other_role {
            let message = format!("PostgreSQL cluster {name} accepts no writes: its primary {now} has the role {role}");
            Some((message, Evidence::new(&self.object, "role of the primary", role, "primary")))
        } else if let Some(instance) = cluster.diverged.first() {
            check.push(self.diverged(status, instance));
            None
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
            self.add(check, status, Reason::DatabaseInTransition, message, evidence);
        }
    }

    /// The operator fences such a standby again whenever a user lifts the fence.
    fn diverged(&self, status: Status, instance: &str) -> Problem {
        let Metadata { namespace, name, .. } = &self.cluster.metadata;
        let destroy = code!("kubectl cnpg -n {} destroy {} {}", quoted(namespace), quoted(name), quoted(instance));

        let message = format!("standby {instance} of PostgreSQL cluster {} has diverged from its primary", self.name());
        let evidence = Evidence::new(&self.object, "status.divergedInstances", instance, "none");
        let status = if self.is_no_worse(&evidence) { Status::Warn } else { status };
        Problem::new(status, Reason::DatabaseStandbyDiverged, message, evidence)
            .needs(format!("a new standby: {destroy}"))
            .lasting()
    }

    /// Checks the number of ready instances. Also checks the Ready condition if all instances are required.
    fn check_instances(&self, check: &mut Check<'_>, wanted: i64, status: Status) {
        let (cluster, name) = (self.cluster, self.name());
        let ready = self.database.ready_instances();
        if ready < wanted {
            let is_stale = ready < cluster.ready_instances;
            let phase = if is_stale { "its status has not caught up with its pods" } else { or_none(&cluster.phase) };
            let instances = crate::text::count(wanted, "instance");
            let message = format!("PostgreSQL cluster {name} has {ready} of {instances} ready ({phase})");
            let evidence = Evidence::new(&self.object, "status.readyInstances", ready.to_string(), wanted.to_string());
            self.add(check, status, Reason::DatabaseIncomplete, message, evidence);
        }
        if wanted < cluster.instances || cluster.ready() == Some(TriState::True) {
            return;
        }
        let ready_status = cluster.ready().map_or("missing", TriState::as_str);
        let message = format!("PostgreSQL cluster {name} is not Ready: {} ({ready_status})", or_none(&cluster.phase));
        let evidence = Evidence::new(&self.object, "status.conditions[Ready]", ready_status, "True");
        self.add(check, status, Reason::DatabaseIncomplete, message, evidence);
    }

    fn add(&self, check: &mut Check<'_>, status: Status, reason: Reason, message: String, evidence: Evidence) {
        let known = self.is_no_worse(&evidence);
        let (status, message) = if known {
            (Status::Warn, format!("{message} (already failing before the run)"))
        } else {
            (status, message)
        };
        check.push(Problem::new(status, reason, message, evidence));
    }

    /// Whether the problem was the same or worse at the start. This also applies at handover, for a cluster that only
    /// warned because it has no instance on the target.
    fn is_no_worse(&self, evidence: &Evidence) -> bool {
        self.input.moment != Moment::Start
            && evidence_of(self.input, GateId::Databases).any(|then| is_no_lower(then, evidence))
    }

    /// The operator also switches over the designated primary of a replica cluster (cloudnative-pg#8108).
    fn check_primary_can_move(&self, check: &mut Check<'_>) {
        let (cluster, name, target) = (self.cluster, self.name(), &self.input.target);
        let GateInput { facts, settings, strategy, .. } = *self.input;
        if has_successor(&self.database, target, facts, settings, strategy == Strategy::Drain) {
            return;
        }
        let why = match cluster.instances {
            1 => "it has one instance",
            _ if strategy == Strategy::CordonOnly && self.database.has_standby_beside_primary() => {
                "a standby on the same node prevents a switchover, so it can only fail over"
            }
            _ => "no other instance is Ready on another Ready, schedulable node",
        };
        let primary = &cluster.current_primary;
        let evidence =
            Evidence::new(&self.object, "status.currentPrimary", format!("{primary} on {target}"), CANDIDATE);
        if !cluster.budget || self.input.strategy == Strategy::CordonOnly {
            let message = format!("PostgreSQL cluster {name} is {}: {why}", self.outage());
            check.warn(Reason::DatabaseGoesDown, message, evidence);
            return;
        }
        let message = format!("{primary}, the primary of PostgreSQL cluster {name}, cannot leave {target}: {why}");
        let (advice, fix) = self.how_to_accept_downtime();
        let problem = Problem::block(Reason::DatabasePrimaryCannotMove, message, evidence);

        // With several instances, the lack of a successor may be brief, and `maint init` must not offer to remove the budget.
        let is_single = cluster.instances == 1;
        check.push(problem.advising(&advice, is_single.then_some(fix)).lasting_if(is_single));
    }

    /// How long a cluster without a successor is down. An evicted primary may start on another node before the target is back.
    fn outage(&self) -> String {
        let GateInput { facts, strategy, target, .. } = *self.input;
        let cannot_move = self.database.primary().is_some_and(|pod| is_pinned(pod, target, facts));
        if strategy == Strategy::CordonOnly || cannot_move {
            format!("unavailable while {target} is down")
        } else {
            "down until its primary runs again".to_owned()
        }
    }

    /// An evicted primary refuses new connections while it waits for the open ones, which adds to the downtime.
    fn how_to_accept_downtime(&self) -> (String, Fix) {
        let Metadata { namespace, name, .. } = &self.cluster.metadata;
        let mut spec = serde_json::json!({"enablePDB": false});
        let (mut effect, mut change) = (String::new(), "set spec.enablePDB to false".to_owned());
        if self.cluster.smart_shutdown_seconds > SHORT_SHUTDOWN_SECONDS {
            spec["smartShutdownTimeout"] = SHORT_SHUTDOWN_SECONDS.into();
            let time = crate::text::duration(self.cluster.smart_shutdown_seconds);
            effect = format!("and keep open connections from adding {time} to it, ");
            change = format!("{change} and spec.smartShutdownTimeout to {SHORT_SHUTDOWN_SECONDS}");
        }

        let patch = serde_json::json!({"spec": spec});
        let command =
            command!("kubectl -n {namespace} patch clusters.postgresql.cnpg.io {name} --type merge -p '{patch}'");
        let how = match self.cluster.manager.as_deref() {
            Some(Manager::Flux { .. }) => format!("add this to its spec in Git, because Flux applies it: {spec}"),
            Some(Manager::ArgoCd) => format!("add this to its spec in Git, because Argo CD applies it: {spec}"),
            Some(Manager::Helm(_)) | None => format!("run: {command}"),
        };
        let purpose = "to accept that such a database is down while its node reboots";
        (format!("to accept the downtime, {effect}{how}"), Fix { purpose, command, at_source: self.at_source(&change) })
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
}

/// Whether the pod belongs to a Job that creates an instance. Interrupting it leaves the cluster stuck
/// (cloudnative-pg#8882).
fn creates_instance(pod: &Pod, cluster: &Cluster) -> bool {
    let labels = &pod.metadata.labels;
    let here = [cluster.metadata.namespace.as_str(), ""].contains(&pod.metadata.namespace.as_str());
    let of = cnpg::cluster_of(pod).is_none_or(|name| name == cluster.metadata.name);
    here && of && (labels.contains_key("cnpg.io/jobRole") || pod.is_controlled_by("Job")) && !pod.is_finished()
}

const fn or_none(text: &str) -> &str {
    if text.is_empty() { "none" } else { text }
}

//! Gate `virtual-machines`: the KubeVirt virtual machines on the target can migrate or are allowed to stop. Applies
//! only to scopes with strategy drain.
//!
//! Checks:
//! - Start: no virtual machine on the target is migrating, starting or terminating. One with `evictionStrategy:
//!   LiveMigrate` must be migratable, and another Ready, schedulable node must accept virtual machines. One that the
//!   drain would stop (`None`, or `LiveMigrateIfPossible` and not migratable) warns, as does one with `External`.
//! - Handover: no virtual machine is on the target or migrating to it.
//!
//! Why: KubeVirt rejects the eviction of a virtual machine during its migration, and indefinitely if it must migrate
//! but cannot (kubevirt#11286, kubevirt#11532). The drain would hang until its deadline.
//!
//! Source of truth: `kubevirt.io/v1` VirtualMachineInstances and VirtualMachineInstanceMigrations, the KubeVirt object
//! for the default eviction strategy, and the Node label `kubevirt.io/schedulable`. Node selectors and capacity are not
//! checked.
//!
//! When unknown: a list cannot be read, an object is malformed, an eviction strategy is unrecognized, or a virtual
//! machine needs the default strategy and KubeVirt's configuration is unavailable.
//!
//! Runbooks: `runbooks/reasons/VirtualMachine*.md`

use super::support::storage::{NodeIndex, required};
use super::{Check, GateInput, GateSpec, Options, Problem, Read};
use crate::api::{Evidence, Finding, GateId, Moment, Policy, Reason, SourceId, Strategy, Subject};
use crate::facts::Node;
use crate::facts::kubevirt::{Instance, Migration, VirtualPhase};

/// The registry entry of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::VirtualMachines,
    moments: &[Moment::Start, Moment::Handover],
    reads: &[
        SourceId::Nodes,
        SourceId::VirtualMachineInstances,
        SourceId::VirtualMachineMigrations,
        SourceId::KubeVirts,
    ],
    reasons: &[
        Reason::VirtualMachineCannotMove,
        Reason::VirtualMachineMigrating,
        Reason::VirtualMachineInTransition,
        Reason::VirtualMachineOnTarget,
        Reason::VirtualMachineStops,
        Reason::VirtualMachineMovedByOthers,
    ],
    default_policy: Policy::Require,
    doc: "KubeVirt virtual machines on the node can migrate or are allowed to stop",
    check,
    options: Options::DEFAULT,
};

/// The label that KubeVirt sets on nodes that accept virtual machines.
const LABEL_SCHEDULABLE: &str = "kubevirt.io/schedulable";

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::VirtualMachines, input);
    if input.strategy == Strategy::CordonOnly {
        return check.not_applicable(Reason::Passed, "cordon-only evicts no pods, so virtual machines are not moved");
    }
    let instances = match check.read(SourceId::VirtualMachineInstances, &input.facts.virtual_machine_instances) {
        Read::Known(instances) => instances,
        Read::Unreadable => return check.finish_early(),
        Read::NotQueried => {
            return check.not_applicable(Reason::NotAsked, "the input does not include virtual machines");
        }
        Read::Absent => {
            let message = "KubeVirt is not installed (no virtualmachineinstances.kubevirt.io)";
            return check.not_applicable(Reason::NotInstalled, message);
        }
    };
    let affected: Vec<&Instance> = instances
        .into_iter()
        .filter(|instance| {
            !instance.is_finished() && (is_on_target(input, instance) || is_migrating_to_target(input, instance))
        })
        .collect();
    let target = input.target;
    if affected.is_empty() {
        return check.finish(format!("no virtual machine is on {target}"));
    }
    let count = affected.len();
    if input.moment == Moment::Handover {
        for instance in affected {
            report_remaining(&mut check, input, instance);
        }
    } else if let Some(checker) = EvictionChecker::read(&mut check, input, &affected) {
        for instance in affected {
            checker.check(&mut check, instance);
        }
    }
    check.finish(format!("{} on {target} can migrate", crate::text::count(count, "virtual machine")))
}

/// Whether the instance is on the target. A scheduled instance without a node name is assumed to be.
fn is_on_target(input: &GateInput<'_>, instance: &Instance) -> bool {
    let is_pending = instance.phase.is_empty()
        || matches!(instance.phase.known(), Some(VirtualPhase::Pending | VirtualPhase::Scheduling));
    instance.node == input.target || (instance.node.is_empty() && !is_pending)
}

fn is_migrating_to_target(input: &GateInput<'_>, instance: &Instance) -> bool {
    instance.migration.as_ref().is_some_and(|migration| !migration.finished && migration.target_node == input.target)
}

fn object(instance: &Instance) -> Subject {
    instance.metadata.subject("VirtualMachineInstance")
}

fn report_remaining(check: &mut Check<'_>, input: &GateInput<'_>, instance: &Instance) {
    let (name, target) = (instance.metadata.full_name(), input.target);
    if is_on_target(input, instance) {
        let message = format!("virtual machine {name} is still on {target}");
        let evidence = Evidence::new(object(instance), "status.nodeName", target, "another node, or none");
        check.block(Reason::VirtualMachineOnTarget, message, evidence);
    } else {
        let message = format!("virtual machine {name} is migrating to {target}");
        let evidence = Evidence::new(object(instance), "status.migrationState.targetNode", target, "another node");
        check.block(Reason::VirtualMachineMigrating, message, evidence);
    }
}

/// Checks the virtual machines on the target at the start.
struct EvictionChecker<'a> {
    input: &'a GateInput<'a>,
    migrations: Vec<&'a Migration>,
    /// The cluster's default eviction strategy. `None` if no instance needs it, or if it is unknown, which the check
    /// records.
    default_strategy: Option<&'a str>,
    /// Whether another node can accept a virtual machine.
    has_destination: bool,
}

impl<'a> EvictionChecker<'a> {
    fn read(check: &mut Check<'a>, input: &'a GateInput<'a>, instances: &[&Instance]) -> Option<Self> {
        let facts = input.facts;
        let because = "there are virtual machines";
        let nodes = NodeIndex::read(check, input);
        let list = &facts.virtual_machine_migrations;
        let migrations = required(check, SourceId::VirtualMachineMigrations, list, because);
        let needs_default = instances.iter().any(|instance| instance.eviction_strategy.is_none());
        let default_strategy = if needs_default { default_strategy(check, input) } else { None };
        let (nodes, migrations) = (nodes?, migrations?);
        let has_destination = facts.nodes.valid().any(|node| is_destination(input, &nodes, node));
        Some(Self { input, migrations: migrations.items, default_strategy, has_destination })
    }

    fn check(&self, check: &mut Check<'_>, instance: &Instance) {
        if !self.report_migration(check, instance)
            && is_on_target(self.input, instance)
            && !report_transition(check, self.input, instance)
        {
            self.check_eviction(check, instance);
        }
    }

    /// Blocks and returns true if a migration is pending or in progress.
    fn report_migration(&self, check: &mut Check<'_>, instance: &Instance) -> bool {
        let (name, metadata) = (instance.metadata.full_name(), &instance.metadata);
        let request = self.migrations.iter().find(|migration| {
            !migration.is_finished()
                && migration.instance == metadata.name
                && migration.metadata.namespace == metadata.namespace
        });
        let running = instance.migration.as_ref().filter(|state| !state.finished);
        let (object, field, value, since) = match (request, running) {
            (Some(request), _) => {
                let object = request.metadata.subject("VirtualMachineInstanceMigration");
                let phase = if request.phase.is_empty() { "new" } else { request.phase.as_str() };
                (object, "status.phase", phase, request.metadata.created)
            }
            (None, Some(state)) => {
                let to = if state.target_node.is_empty() { "no node yet" } else { &state.target_node };
                (object(instance), "status.migrationState.targetNode", to, state.started)
            }
            (None, None) => return false,
        };
        let message = format!(
            "virtual machine {name} is migrating ({value}); KubeVirt rejects its eviction until the \
                 migration ends"
        );
        let evidence = vec![Evidence::new(object, field, value, "finished")];
        check.push(Problem::block(Reason::VirtualMachineMigrating, message, evidence).since(since));
        true
    }

    /// Checks what an eviction would do to the instance.
    fn check_eviction(&self, check: &mut Check<'_>, instance: &Instance) {
        let (name, target) = (instance.metadata.full_name(), self.input.target);
        let Some(strategy) = instance.eviction_strategy.as_deref().or(self.default_strategy) else { return };
        let field = "spec.evictionStrategy";
        match strategy {
            "None" => self.warn_will_stop(check, instance, strategy),
            "LiveMigrateIfPossible" if !instance.can_migrate() => self.warn_will_stop(check, instance, strategy),
            "LiveMigrate" if !instance.can_migrate() => {
                let migratable = format_migratable(instance);
                let message = format!(
                    "virtual machine {name} cannot leave {target}: evictionStrategy is {strategy}, but \
                     LiveMigratable is {migratable}"
                );
                let evidence = Evidence::new(object(instance), "status.conditions[LiveMigratable]", migratable, "True");
                check.block(Reason::VirtualMachineCannotMove, message, evidence);
            }
            "LiveMigrate" | "LiveMigrateIfPossible" if !self.has_destination => {
                let message = format!(
                    "virtual machine {name} cannot leave {target}: no other Ready, schedulable node accepts \
                     virtual machines"
                );
                let expected = format!("another Ready, schedulable node labeled {LABEL_SCHEDULABLE}=true");
                let evidence = Evidence::new(object(instance), "status.nodeName", target, expected);
                check.block(Reason::VirtualMachineCannotMove, message, evidence);
            }
            "LiveMigrate" | "LiveMigrateIfPossible" => {}
            "External" => {
                let message = format!(
                    "virtual machine {name} must be moved off {target} by an external controller \
                         (evictionStrategy is External)"
                );
                let evidence = Evidence::new(object(instance), field, strategy, "LiveMigrate");
                check.warn(Reason::VirtualMachineMovedByOthers, message, evidence);
            }
            other => {
                let message = format!("virtual machine {name} has unrecognized evictionStrategy `{other}`");
                let evidence = Evidence::new(object(instance), field, other, "a known strategy");
                check.unknown(Reason::ObservationMalformed, message, evidence);
            }
        }
    }

    fn warn_will_stop(&self, check: &mut Check<'_>, instance: &Instance, strategy: &str) {
        let (name, target) = (instance.metadata.full_name(), self.input.target);
        let message =
            format!("virtual machine {name} will be stopped when {target} is drained (evictionStrategy is {strategy})");
        let evidence =
            Evidence::new(object(instance), "spec.evictionStrategy", strategy, "LiveMigrate on a migratable instance");
        check.warn(Reason::VirtualMachineStops, message, evidence);
    }
}

/// Whether a virtual machine can migrate from the target to this node.
fn is_destination(input: &GateInput<'_>, nodes: &NodeIndex<'_>, node: &Node) -> bool {
    let name = node.metadata.name.as_str();
    let labeled = node.metadata.labels.get(LABEL_SCHEDULABLE).is_some_and(|value| value == "true");
    name != input.target && labeled && nodes.is_ready(name) && nodes.is_schedulable(name)
}

/// Blocks and returns true if the instance is starting or terminating, because the effect of an eviction is not yet
/// known.
fn report_transition(check: &mut Check<'_>, input: &GateInput<'_>, instance: &Instance) -> bool {
    let (name, target) = (instance.metadata.full_name(), input.target);
    let (state, field, value, since) = match instance.metadata.deletion_timestamp {
        Some(at) => ("terminating", "metadata.deletionTimestamp", at.to_string(), Some(at)),
        None if instance.phase == VirtualPhase::Running => return false,
        None => {
            let phase = if instance.phase.is_empty() { "not set" } else { instance.phase.as_str() };
            ("starting", "status.phase", phase.to_owned(), instance.metadata.created)
        }
    };
    let message = format!("virtual machine {name} is {state} on {target}");
    let evidence = vec![Evidence::new(object(instance), field, value, "Running")];
    check.push(Problem::block(Reason::VirtualMachineInTransition, message, evidence).since(since));
    true
}

fn format_migratable(instance: &Instance) -> String {
    match instance.live_migratable() {
        None => "missing".to_owned(),
        Some(condition) if condition.reason.is_empty() => condition.status.as_str().to_owned(),
        Some(condition) => format!("{} ({})", condition.status.as_str(), condition.reason),
    }
}

/// The eviction strategy for instances that set none. A cluster has exactly one KubeVirt object.
fn default_strategy<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) -> Option<&'a str> {
    let because = "there are virtual machines";
    let list = required(check, SourceId::KubeVirts, &input.facts.kubevirts, because)?;
    match list.items.as_slice() {
        [resource] => Some(&resource.eviction_strategy),
        [] if !list.complete => None,
        all => {
            let found = all.len().to_string();
            let message =
                format!("cannot determine the default eviction strategy: expected 1 KubeVirt object, found {found}");
            let evidence = Evidence::new(SourceId::KubeVirts, "objects", found, "1");
            check.unknown(Reason::ObservationMalformed, message, evidence);
            None
        }
    }
}

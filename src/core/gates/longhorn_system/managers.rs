//! Checks that instance managers are running where required, and that none would keep its budget indefinitely.

use super::system::{Selection, System};
use crate::api::{Evidence, Moment, Reason, Status, Strategy, Subject};
use crate::facts::longhorn::{AttachState, InstanceManager, InstanceManagerUpgrade, ProcessState};
use crate::gates::Problem;
use crate::gates::support::longhorn_settings::Setting;

pub(super) fn check(system: &System<'_>, selection: &Selection<'_>, problems: &mut Vec<Problem>) {
    for manager in &selection.managers {
        problems.extend(on_deleted_node(system, manager));
        problems.extend(not_running(system, manager));
        problems.extend(lists_foreign_engine(system, manager));
    }
    for name in &selection.nodes {
        problems.extend(none_running(system, name));
    }
}

/// An upgrade on any node takes replicas away and moves engines to other nodes, so it concerns every target.
pub(super) fn upgrading(upgrade: &InstanceManagerUpgrade) -> Option<Problem> {
    if upgrade.has_ended() {
        return None;
    }
    let object = upgrade.metadata.subject("InstanceManagerUpgrade");
    let state = if upgrade.state.is_empty() { "missing" } else { upgrade.state.as_str() };
    let evidence = Evidence::new(object, "status.state", state, "completed or failed");
    let verb = if upgrade.has_started() { "is upgrading" } else { "is waiting to upgrade" };
    let message = format!("Longhorn {verb} the instance manager on {}", upgrade.node);
    Some(Problem::block(Reason::LonghornUpgrading, message, evidence))
}

/// The target's instance manager is only required at settle, because it goes down with the node.
fn is_required_on(system: &System<'_>, node: &str) -> bool {
    system.is_checked(node) && (!system.is_target(node) || system.input.moment == Moment::Settle)
}

fn object(manager: &InstanceManager) -> Subject {
    manager.metadata.subject("InstanceManager")
}

fn is_running(manager: &InstanceManager) -> bool {
    manager.state == ProcessState::Running && manager.metadata.deletion_timestamp.is_none()
}

fn engine(manager: &InstanceManager) -> &str {
    if manager.data_engine.is_empty() { "v1" } else { &manager.data_engine }
}

/// An instance manager of a deleted node is never removed while it lists instances, and Longhorn relies on its status
/// (longhorn#10833).
fn on_deleted_node(system: &System<'_>, manager: &InstanceManager) -> Option<Problem> {
    if manager.node.is_empty() || !system.nodes.is_gone(&manager.node) {
        return None;
    }
    let (name, node) = (&manager.metadata.name, &manager.node);
    let message = format!("instance manager {name} belongs to node {node}, which does not exist in Kubernetes");
    let evidence = Evidence::new(object(manager), "spec.nodeID", node, "a Node that exists");
    Some(Problem::block(Reason::LonghornInstanceManagerOrphaned, message, evidence))
}

/// Reports an instance manager that is not running, unless it is an empty leftover of an upgrade next to a running one.
fn not_running(system: &System<'_>, manager: &InstanceManager) -> Option<Problem> {
    let node = &manager.node;
    if manager.state == ProcessState::Running || !is_required_on(system, node) || system.nodes.is_gone(node) {
        return None;
    }
    if !manager.has_instances && system.managers_on(node).iter().any(|other| replaces(other, manager)) {
        return None;
    }
    let (name, state) = (&manager.metadata.name, manager.state.as_str());
    let (what, state) = match state {
        "" => ("has not reported a state".to_owned(), "empty"),
        state => (format!("is in state {state}"), state),
    };
    let message = format!("instance manager {name} on {node} {what}");
    let evidence = Evidence::new(object(manager), "status.currentState", state, "running");
    Some(Problem::block(Reason::LonghornInstanceManagerNotRunning, message, evidence))
}

fn replaces(new: &InstanceManager, old: &InstanceManager) -> bool {
    is_running(new) && engine(new) == engine(old) && new.kind == old.kind
}

/// Every Ready node needs a running instance manager, unless data engine v1 is disabled and v2 is not used on the node.
fn none_running(system: &System<'_>, node: &str) -> Option<Problem> {
    let here = || system.managers_on(node).iter();
    let ready = system.members.get(node).is_some_and(|member| member.is("Ready"));
    if !is_required_on(system, node) || !ready || !system.managers.complete || here().any(|manager| is_running(manager))
    {
        return None;
    }
    let empty = system.replicas_on(node).is_empty();
    if here().any(|manager| manager.state != ProcessState::Running)
        || (empty && system.settings.get("v1-data-engine", "v1") == Setting::Value("false".to_owned()))
    {
        // `not_running` already reports the first case.
        return None;
    }
    let message = format!("no instance manager is running on {node}, so no volume can use its replicas");
    let evidence = Evidence::new(Subject::node(node), "running instance managers", "none", "at least one");
    Some(Problem::block(Reason::LonghornInstanceManagerNotRunning, message, evidence))
}

/// The budget remains while an engine is listed, and a drain does not remove an engine whose volume is not attached
/// here.
fn lists_foreign_engine(system: &System<'_>, manager: &InstanceManager) -> Option<Problem> {
    let input = system.input;
    let drains_this_node =
        input.moment == Moment::Start && input.strategy == Strategy::Drain && system.is_target(&manager.node);
    // A post-check only warns, because nothing breaks until the node's next drain.
    let status = match drains_this_node {
        true => Status::Block,
        false if input.target == crate::gates::NO_NODE => Status::Warn,
        false => return None,
    };
    let (name, why) = manager.engines.iter().find_map(|name| Some((name, why_foreign(system, manager, name)?)))?;
    let message = format!(
        "instance manager {} on {} still lists engine {name}, {why}; its PodDisruptionBudget would block the \
         drain indefinitely",
        manager.metadata.name, manager.node
    );
    let evidence = Evidence::new(object(manager), "status.instanceEngines", name, "engines of volumes attached here");
    Some(Problem::new(status, Reason::LonghornInstanceManagerOrphaned, message, evidence))
}

/// Why an engine that the instance manager lists does not belong there, if so.
fn why_foreign(system: &System<'_>, manager: &InstanceManager, engine: &str) -> Option<String> {
    match system.volume_of_engine(engine) {
        // Gate `longhorn-volumes` reports volumes that are migrating or in transition.
        Some(volume) if !volume.migration_node.is_empty() => None,
        Some(volume) if volume.state == AttachState::Attached && volume.current_node != manager.node => {
            Some(format!("whose volume is attached to {}", volume.current_node))
        }
        Some(volume) if volume.state == AttachState::Detached => Some("whose volume is detached".to_owned()),
        None if system.engines_complete => Some("which does not exist".to_owned()),
        _ => None,
    }
}

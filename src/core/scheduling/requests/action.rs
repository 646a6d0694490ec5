//! The action of a reboot for which no user has chosen one.

use jiff::Timestamp;

use super::triggers::triggers_of;
use crate::api::{Action, POWER_OFF_SCOPE, Trigger};
use crate::command::Command;
use crate::config::{Scope, Settings};
use crate::drain::{DrainInput, DrainView, StayInput};
use crate::facts::{Distribution, Facts, Node};
use crate::kured::{Flag, Flags, LockLocations, find_locks, is_gated, kured_container, sentinel_of};
use crate::text::quoted;
use crate::{code, command};

/// The supported way to reboot Talos, which has no `systemctl`.
pub(crate) fn talos_reboot(node: &str) -> Command {
    command!("maint run {} --scope reboot -- talosctl reboot --nodes ADDRESS", quoted(node))
}

/// The action for a node's trigger. kured reboots only a node that has a sentinel, so maint must be able to create one.
/// Fails if no action is available, or if it is unknown whether kured is installed.
pub fn trigger_action(facts: &Facts, settings: &Settings, node: &Node) -> Result<Action, String> {
    let supported = |action| unsupported(facts, settings, node, action).map_or(Ok(action), Err);
    match (settings.requests.action, unattended_action(facts, settings)?) {
        (None | Some(Action::Kured), Action::Kured) if has_sentinel(facts, settings) => supported(Action::Kured),
        (None | Some(Action::Pod), _) if settings.action.pod.enabled => supported(Action::Pod),
        (_, Action::Kured) => Err(format!(
            "maint cannot create kured's sentinel file: set [kured.sentinel] enabled = true and check it with {}, or \
             use action `pod`",
            code!("maint doctor")
        )),
        _ => Err(format!("[requests] action is `kured`, but no kured queries maint (see {})", code!("maint doctor"))),
    }
}

/// The action for an unattended reboot: `kured` if kured queries maint, otherwise `pod` if it is enabled.
/// Fails if no action is available, or if it is unknown whether kured is installed.
pub(crate) fn unattended_action(facts: &Facts, settings: &Settings) -> Result<Action, String> {
    if is_gated(facts, settings) {
        return Ok(Action::Kured);
    }
    // If kured might be installed, a pod could bypass its lock.
    match find_locks(facts) {
        LockLocations::Unreadable(why) => Err(why),
        _ if settings.action.pod.enabled => Ok(Action::Pod),
        LockLocations::NotInstalled => {
            Err("kured is not installed and action `pod` is not enabled: set [action.pod] enabled = true, or use \
                 `maint run`"
                .to_owned())
        }
        LockLocations::Found(_) => {
            Err("kured does not query maint (check its --prometheus-url) and action `pod` is not enabled".to_owned())
        }
    }
}

/// The action that the node's next run is expected to have. A kured that is installed counts if nothing else could reboot
/// the node, because the set-up connects it.
pub(crate) fn expected_action(
    facts: &Facts,
    settings: &Settings,
    node: &str,
    scope: &Scope,
    trigger: Trigger,
    now: Timestamp,
) -> Option<Action> {
    if !scope.reboots || scope.name == POWER_OFF_SCOPE {
        return Some(Action::External);
    }
    if facts.daemon_sets.valid().all(|set| kured_container(set).is_none()) {
        return settings.action.pod.enabled.then_some(Action::Pod);
    }
    if let Some(request) = facts.maintenances.valid().find(|run| run.node_name == node && !run.is_finished()) {
        return request.action.get().ok();
    }

    let node = facts.nodes.named(node)?;
    let chosen = if trigger == Trigger::Manual {
        // `maint reboot` prefers kured if it can create the sentinel, and kured's drain harms no pod.
        let needs_pod =
            || !has_sentinel(facts, settings) || keeps_pods(facts, settings, &node.metadata.name, scope, now);
        unattended_action(facts, settings)
            .map(|action| if settings.action.pod.enabled && needs_pod() { Action::Pod } else { action })
    } else if triggers_of(facts, node, settings, now).is_empty() {
        unattended_action(facts, settings)
    } else {
        trigger_action(facts, settings, node)
    };
    Some(chosen.unwrap_or(Action::Kured))
}

/// Whether a reboot with action `pod` would let a pod stay that a move harms. kured evicts such a pod. If the pods are unknown,
/// one of them may be such a pod.
pub(crate) fn keeps_pods(facts: &Facts, settings: &Settings, node: &str, scope: &Scope, now: Timestamp) -> bool {
    let stay = StayInput { scope: Some(scope), ..StayInput::default() };
    let input = DrainInput { action: Some(Action::Pod), stay, ..DrainInput::new(node, settings, now) };
    DrainView::of(facts, &input).map_or(true, |view| view.kept().next().is_some())
}

/// Whether maint can create the sentinel file of a kured.
fn has_sentinel(facts: &Facts, settings: &Settings) -> bool {
    settings.kured.sentinel.is_enabled()
        && facts.daemon_sets.valid().filter_map(kured_container).any(|container| sentinel_of(container).is_ok())
}

/// Why the node's operating system cannot run the action's command, if so.
pub(crate) fn unsupported(facts: &Facts, settings: &Settings, node: &Node, action: Action) -> Option<String> {
    if node.distribution != Distribution::Talos {
        return None;
    }
    let needs_systemctl = match action {
        Action::Pod => settings.action.pod.command.iter().any(|word| word.contains("systemctl")),
        Action::Kured => {
            let kureds = facts.daemon_sets.valid().filter_map(kured_container);
            let runs_systemctl = |flags: Flags| {
                flags.text(Flag::RebootMethod).is_ok_and(|method| method == "command")
                    && flags.text(Flag::RebootCommand).is_ok_and(|command| command.contains("systemctl"))
            };
            // One DaemonSet with another command may be that of the Talos nodes.
            kureds.map(|container| runs_systemctl(Flags::of(container, None))).min() == Some(true)
        }
        Action::External => false,
    };
    needs_systemctl.then(|| format!("Talos has no systemctl: use {}", talos_reboot(&node.metadata.name).code()))
}

//! Chooses the action for `maint reboot`: the one that the user named, otherwise the first that can succeed.

use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Action, SourceId, WHY_ACTION_OF_SCOPE, action_of_scope, reboot_command};
use maint_core::code;
use maint_core::config::{Scope, Settings};
use maint_core::facts::{Facts, FailureKind, Node, Observation};
use maint_core::preview::{self, pod_of};
use maint_core::run::Preflight;
use maint_core::scheduling::requests::{ActionChoice, Reboot, Requested, Routes};
use maint_core::setup::doctor::DryRun;
use maint_core::text::quoted;

use super::cluster::{Permission, Session, forbidden};
use super::request::is_kured_request;
use super::{Exit, Failure};

/// Chooses the action for a reboot. `pending` holds the node's Maintenances that the new one will replace. `facts`
/// are the nodes and the DaemonSets, if they have been read.
///
/// # Errors
/// A usage error if no action can succeed. Exit code 4 if kured's DaemonSet cannot be read.
pub async fn choose_action(
    session: &Session,
    facts: Option<&Facts>,
    scope: &Scope,
    named: Option<Action>,
    node: &Node,
    pending: &[Maintenance],
) -> anyhow::Result<ActionChoice> {
    // The leader performs the action with its own settings, whatever a local file contains.
    let published = session.installation.published.as_ref().map(|published| &published.settings);
    if named.is_some() && named == action_of_scope(&scope.name) {
        return Ok(ActionChoice { action: named, reason: WHY_ACTION_OF_SCOPE.to_owned() });
    }
    if named == Some(Action::External) || (named == Some(Action::Pod) && published.is_none()) {
        return Ok(ActionChoice { action: named, reason: "set by --action".to_owned() });
    }
    let (settings, name) = (session.leader_settings(), node.metadata.name.as_str());
    let read;
    let facts = if let Some(facts) = facts {
        facts
    } else {
        read = session.facts(&[SourceId::Nodes, SourceId::DaemonSets]).await;
        &read
    };
    let requested = Requested::Manually {
        is_queried: pending.iter().any(|maintenance| is_kured_request(maintenance, node)),
        insists_on_kured: named == Some(Action::Kured),
    };
    let reboot = Reboot { facts, settings, node: name, requested };
    let mut routes = reboot.routes().map_err(|why| read_error(facts, &why, name, &scope.name))?;
    if named.is_none() && reboot.depends_on_pods(&routes) {
        let with_pods = Box::pin(session.facts_about(name, preview::sources(settings), false)).await;
        reboot.prefer_staying(&mut routes, &with_pods, scope, session.now());
    }

    let Routes { usable, mut obstacles } = routes;
    let is_allowed = |action: Action| named.is_none_or(|named| named == action);
    for route in usable.into_iter().filter(|route| is_allowed(route.action)) {
        let rejected = match pod_of(&route) {
            Some(pod) => rejection(session, settings, &pod, name).await,
            None => None,
        };
        match rejected {
            Some(why) => obstacles.push((route.action, why)),
            None => return Ok(ActionChoice { action: Some(route.action), reason: route.how.to_owned() }),
        }
    }
    let mut lines = vec![format!("no action can reboot {name}")];
    obstacles.retain(|(action, _)| is_allowed(*action));
    lines.extend(obstacles.iter().map(|(action, why)| format!("{action}: {why}")));
    if published.is_none() && !session.installation.is_configured() {
        lines.push("note: the leader's settings are unknown here; pass its file with --config".to_owned());
    }
    lines.push(format!(
        "hint: maint's privileged pods need the chart's actions.enabled, or deploy/actions; {}",
        alternatives(name, &scope.name)
    ));
    Err(Failure::usage(lines.join("\n  ")).into())
}

/// Why the API server would reject the pod, if a dry run shows that. Otherwise the run's own preflight decides.
async fn rejection(session: &Session, settings: &Settings, pod: &Preflight, node: &str) -> Option<String> {
    match session.requests.dry_run(settings, pod, node).await {
        DryRun::Rejected(why) => Some(format!("maint cannot create its pod: {why}")),
        DryRun::Accepted | DryRun::NotPermitted | DryRun::Failed(_) => None,
    }
}

/// The ways to reboot that need no pod.
fn alternatives(node: &str, scope: &str) -> String {
    let by_hand = reboot_command(node, scope, Some(Action::External)).code();
    if action_of_scope(scope).is_some() {
        return format!("to switch the node off yourself, use {by_hand}");
    }
    format!(
        "to reboot the node yourself, use {} or {by_hand}",
        code!("maint run {node} --scope {} -- ssh {node} sudo reboot", quoted(scope))
    )
}

fn read_error(facts: &Facts, why: &str, node: &str, scope: &str) -> anyhow::Error {
    if let Observation::Failed { kind: FailureKind::Forbidden, detail, .. } = &facts.daemon_sets {
        return forbidden(Permission::DAEMON_SETS, detail);
    }
    let text = format!(
        "cannot determine whether kured queries maint: {why}\n  hint: run {}; {}",
        code!("maint doctor"),
        alternatives(node, scope)
    );
    Failure { exit: Exit::Unknown, text }.into()
}

#[cfg(test)]
mod tests {
    use maint_core::text::command::plain;

    use super::alternatives;

    #[test]
    fn no_alternative_reboots_a_node_that_is_to_be_switched_off() {
        let expected = "to switch the node off yourself, use `maint reboot n1 --scope power-off --action external`";
        assert_eq!(plain(&alternatives("n1", "power-off")), expected);
        assert!(plain(&alternatives("n1", "reboot")).contains("ssh n1 sudo reboot"));
    }
}

//! Chooses the action for `maint reboot`: the one that the user named, otherwise kured if it queries maint, otherwise a
//! pod.

use maint_core::api::record::Maintenance;
use maint_core::api::{Action, SourceId, names};
use maint_core::facts::{Facts, FailureKind, Node, Observation};
use maint_core::kured::{LockLocation, LockLocations, find_locks, is_gated};

use super::cluster::{Permission, Session, forbidden};
use super::request::is_kured_request;
use super::{Exit, Failure, terminal};

/// The alternatives that every refusal lists.
const ALTERNATIVES: &str = "use --action pod if the leader has [action.pod] enabled = true; use --action external to \
     reboot the node yourself and then run `maint done`; or use `maint run NODE --scope reboot -- COMMAND`";

/// Chooses the action for a reboot. `pending` holds the node's Maintenances that the new one will replace.
///
/// # Errors
/// A usage error if no action is available or kured cannot be triggered. Exit code 4 if kured's DaemonSet cannot be
/// read.
pub async fn choose_action(
    session: &Session,
    named: Option<Action>,
    node: &Node,
    pending: &[Maintenance],
) -> anyhow::Result<Action> {
    match named {
        // The leader's configuration decides whether pods are enabled, and the local one may differ.
        Some(action @ (Action::Pod | Action::External)) => return Ok(action),
        Some(Action::Kured) | None => {}
    }
    let facts = session.facts(&[SourceId::DaemonSets]).await;
    let found = match find_locks(&facts) {
        LockLocations::Found(found) => found,
        LockLocations::NotInstalled if named.is_none() => return fall_back_to_pod(session, "kured is not installed"),
        LockLocations::NotInstalled => {
            return Err(refused("kured is not installed: no DaemonSet runs it", ALTERNATIVES));
        }
        LockLocations::Unreadable(why) => return Err(read_error(&facts, &why)),
    };
    if !is_gated(&facts, &session.settings) {
        if named.is_none() {
            return fall_back_to_pod(session, "kured does not query maint before it reboots (see `maint doctor`)");
        }
        // kured's flags cannot always be resolved from the DaemonSet. The leader's gate checks the running pods.
        terminal::stderr(
            "warning: kured does not appear to query maint; the kured gate will decide (see `maint doctor`)\n",
        )?;
    }
    let already_requested = node.metadata.annotations.contains_key(names::ANNOTATION_KURED_IN_PROGRESS)
        || pending.iter().any(|record| is_kured_request(record, node));
    match sentinel_obstacle(&found, session.settings.kured.sentinel.is_enabled()) {
        Some((why, hint)) if !already_requested => Err(refused(&why, &format!("{hint}; {ALTERNATIVES}"))),
        _ => Ok(Action::Kured),
    }
}

fn fall_back_to_pod(session: &Session, kured: &str) -> anyhow::Result<Action> {
    if session.settings.action.pod.enabled {
        return Ok(Action::Pod);
    }
    let why = format!("no action can reboot the node: {kured}, and action `pod` is not enabled in this configuration");
    Err(refused(&why, ALTERNATIVES))
}

/// If maint cannot trigger a reboot through kured's sentinel file, returns the reason and a hint.
fn sentinel_obstacle(places: &[LockLocation], has_pod: bool) -> Option<(String, String)> {
    if let Some((place, command)) = places.iter().find_map(|place| Some((place, place.sentinel_command.as_ref()?))) {
        let why = format!(
            "kured runs the command `{command}` (--reboot-sentinel-command of {}) to decide whether to reboot, \
             so maint cannot trigger it with a sentinel file",
            place.object()
        );
        return Some((why, "make that command request a reboot on the node, then try again".to_owned()));
    }
    (!has_pod).then(|| {
        (
            "maint triggers kured through its sentinel file, but [kured.sentinel] is not enabled".to_owned(),
            "set the chart's actions.enabled, or apply deploy/actions and set [kured.sentinel] enabled = true"
                .to_owned(),
        )
    })
}

fn refused(why: &str, hint: &str) -> anyhow::Error {
    Failure::usage(format!("{why}\n  hint: {hint}")).into()
}

fn read_error(facts: &Facts, why: &str) -> anyhow::Error {
    if let Observation::Failed { kind: FailureKind::Forbidden, detail, .. } = &facts.daemon_sets {
        return forbidden(Permission::DAEMON_SETS, detail);
    }
    let text = format!(
        "cannot determine whether kured queries maint: {why}\n  hint: run `maint doctor`, or choose an action: \
         {ALTERNATIVES}"
    );
    Failure { exit: Exit::Unknown, text }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn triggering_kured_needs_a_sentinel_file_and_a_pod() {
        let place = |command: Option<&str>| LockLocation {
            namespace: "kube-system".into(),
            name: "kured".into(),
            key: "k".into(),
            text: None,
            concurrency: 1,
            period_seconds: 60,
            sentinel_command: command.map(str::to_owned),
            always_open: true,
            runners: Vec::new(),
        };
        let rows = [
            ("a file and a pod", None, true, None),
            ("no pod", None, false, Some("[kured.sentinel] is not enabled")),
            ("a command", Some("needs-restarting -r"), true, Some("`needs-restarting -r`")),
        ];
        for (row, command, has_pod, expected) in rows {
            let why = sentinel_obstacle(&[place(None), place(command)], has_pod).map(|(why, _)| why);
            assert_eq!(why.is_some(), expected.is_some(), "{row}: {why:?}");
            assert!(why.unwrap_or_default().contains(expected.unwrap_or_default()), "{row}");
        }
    }
}

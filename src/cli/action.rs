//! Who makes the node of `maint reboot` go down: as the person said, else kured where it asks us, else a pod.

use maint_core::api::record::Maintenance;
use maint_core::api::{Action, SourceId, names};
use maint_core::facts::{Facts, FailureKind, Node, Observation};
use maint_core::kured::{LockLocation, LockLocations, find_locks, is_gated};

use super::cluster::{Permission, Session, forbidden};
use super::request::is_kured_request;
use super::{Exit, Failure, terminal};

/// What else can be done, behind every refusal.
const ALTERNATIVES: &str = "--action pod where the leader has [action.pod] enabled = true and an image; --action external where you \
                      reboot it yourself and say `maint done`; or maint run NODE --scope reboot -- COMMAND";

/// The action of a reboot. `pending` are the records of the node that it will replace.
///
/// # Errors
/// Usage where nobody can act, or kured cannot be asked by a person; unknown where kured could not be read.
pub async fn choose_action(
    session: &Session,
    named: Option<Action>,
    node: &Node,
    pending: &[Maintenance],
) -> anyhow::Result<Action> {
    match named {
        // The leader's own configuration decides whether a pod may; ours need not be the same.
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
            return fall_back_to_pod(session, "kured does not ask maint before it reboots (maint doctor tells why)");
        }
        // Where its flags come from cannot always be read; the leader's gate judges the pods that run.
        terminal::stderr("kured does not ask maint, as far as can be seen here: gate kured decides (maint doctor)\n")?;
    }
    let already_requested = node.metadata.annotations.contains_key(names::ANNOTATION_KURED_IN_PROGRESS)
        || pending.iter().any(|record| is_kured_request(record, node));
    match sentinel_obstacle(&found, &session.settings.kured.sentinel.image) {
        Some((why, hint)) if !already_requested => Err(refused(&why, &format!("{hint}; {ALTERNATIVES}"))),
        _ => Ok(Action::Kured),
    }
}

fn fall_back_to_pod(session: &Session, kured: &str) -> anyhow::Result<Action> {
    if session.settings.action.pod.enabled {
        return Ok(Action::Pod);
    }
    let why = format!("who makes the node go down? {kured}, and action `pod` is not enabled in this configuration");
    Err(refused(&why, ALTERNATIVES))
}

/// Why kured cannot be made to want a reboot that its node does not want, and what would change that.
fn sentinel_obstacle(places: &[LockLocation], image: &str) -> Option<(String, String)> {
    if let Some((place, command)) = places.iter().find_map(|place| Some((place, place.sentinel_command.as_ref()?))) {
        let why = format!(
            "kured asks the command `{command}` (--reboot-sentinel-command of {}) whether its node wants a reboot, and looks at \
             no file that maint could make",
            place.object()
        );
        return Some((why, "make that command want a reboot on the node, then again".to_owned()));
    }
    image.is_empty().then(|| {
        (
            "kured can be asked only by its sentinel file, and no [kured.sentinel] image is set in this configuration"
                .to_owned(),
            "set it for the leader, and say it here too: --config FILE".to_owned(),
        )
    })
}

fn refused(why: &str, hint: &str) -> anyhow::Error {
    Failure::usage(format!("{why}\n  what helps: {hint}")).into()
}

fn read_error(facts: &Facts, why: &str) -> anyhow::Error {
    if let Observation::Failed { kind: FailureKind::Forbidden, detail, .. } = &facts.daemon_sets {
        return forbidden(Permission::DAEMON_SETS, detail);
    }
    let text = format!(
        "whether kured asks maint first is not known: {why}\n  what helps: maint doctor; or say who acts: {ALTERNATIVES}"
    );
    Failure { exit: Exit::Unknown, text }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn triggering_kured_needs_a_sentinel_file_and_an_image() {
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
            ("a file and an image", None, "busybox@sha256:0", None),
            ("no image", None, "", Some("no [kured.sentinel] image is set")),
            ("a command", Some("needs-restarting -r"), "busybox@sha256:0", Some("`needs-restarting -r`")),
        ];
        for (row, command, image, expected) in rows {
            let why = sentinel_obstacle(&[place(None), place(command)], image).map(|(why, _)| why);
            assert_eq!(why.is_some(), expected.is_some(), "{row}: {why:?}");
            assert!(why.unwrap_or_default().contains(expected.unwrap_or_default()), "{row}");
        }
    }
}

//! Warns about the receivers of notifications that run in the cluster, and are stopped because they hold data.

use super::{Warning, is_among};
use crate::config::{ReceiverKind, Settings};
use crate::facts::{Facts, Pod};
use crate::shutdown::spared::receivers;

/// `stopped` are the pods of all waves.
pub(super) fn warning(stopped: &[&Pod], facts: &Facts, settings: &Settings) -> Option<Warning> {
    let all = receivers(facts, settings).into_iter();
    let silent = all.filter(|(_, pods)| pods.iter().any(|pod| is_among(pod, stopped)));
    let names: Vec<String> = silent.map(|(name, _)| name).collect();

    let mut configured = settings.notify.receivers();
    let has_other = configured.any(|(kind, one)| kind != ReceiverKind::Heartbeat && !names.contains(&one.name));
    let before = match has_other {
        true => "these receivers hold data in the cluster, so they stop and get no notification until the start: ",
        false => {
            "nobody will be told if the shutdown fails or the applications stay stopped, because these receivers hold \
             data in the cluster and stop too: "
        }
    };
    Warning::listing(before, names, "")
}

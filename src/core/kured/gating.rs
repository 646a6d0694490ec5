//! Whether kured asks maint before it reboots a node.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::lint::skips_drain;
use super::{ConfigIssue, Flag, Flags, LockLocations, find_locks, kured_container, lint_flags};
use crate::api::{Reason, Status};
use crate::config::Settings;
use crate::facts::{DaemonSet, Facts};

/// Stands for the name of a pod's node in the flags of a pod template.
const NODE: &str = "NODE";

crate::api::names! {
    /// Whether maint's refusal stops kured.
    Gating, "gating", {
        /// No DaemonSet runs a kured pod.
        NotInstalled = "not-installed",
        /// Every kured asks maint and obeys a refusal.
        Gated = "gated",
        /// The flags cannot be read, or the pods may still have other flags than their template.
        Unknown = "unknown",
        /// A kured does not ask maint.
        NotGated = "not-gated",
    }
}

/// A kured that reboots nodes with all their pods, because it leaves the drain to maint and does not query it.
pub fn without_drain(facts: &Facts) -> Option<&DaemonSet> {
    facts.daemon_sets.valid().find(|set| set.desired > 0 && leaves_drain_to_maint(set))
}

fn leaves_drain_to_maint(set: &DaemonSet) -> bool {
    kured_container(set).is_some_and(|kured| skips_drain(&Flags::from_container(kured, Some(NODE))))
}

/// Judges the pod templates by the rules of gate `kured`. Also returns the causes of [`Gating::NotGated`].
pub fn gating(facts: &Facts, settings: &Settings, now: Timestamp) -> (Gating, BTreeSet<ConfigIssue>) {
    let mut is_unknown = matches!(find_locks(facts), LockLocations::Unreadable(_));
    let (mut is_installed, mut causes) = (false, BTreeSet::new());
    for daemon_set in facts.daemon_sets.valid().filter(|set| set.desired > 0) {
        let Some(container) = kured_container(daemon_set) else { continue };
        is_installed = true;
        is_unknown |= !daemon_set.is_rolled_out();
        for issue in lint_flags(&Flags::from_container(container, Some(NODE)), NODE, settings, now) {
            let concerns_query = matches!(issue.flag, None | Some(Flag::PrometheusUrl | Flag::NodeId));
            match (issue.status, issue.reason) {
                (Status::Block, Reason::KuredNotGated) => {
                    causes.insert(issue);
                }
                (status, _) => is_unknown |= concerns_query && status >= Status::Unknown,
            }
        }
    }
    let gating = match (causes.is_empty(), is_unknown, is_installed) {
        (false, ..) => Gating::NotGated,
        (true, true, _) => Gating::Unknown,
        (true, false, true) => Gating::Gated,
        (true, false, false) => Gating::NotInstalled,
    };
    (gating, causes)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::gates::testing::{known, kured_daemon_set, now};

    fn with_args(daemon_set: &mut Value, args: &[&str]) {
        daemon_set["spec"]["template"]["spec"]["containers"][0]["args"] = json!(args);
    }

    #[test]
    fn kured_is_gated_only_if_its_flags_show_it() {
        const URL: &str = "--prometheus-url=http://maint.maint/kured/$(KURED_NODE_ID)";
        let rows: [(&str, fn(&mut Value), Gating); 8] = [
            ("the guide's flags", |_| {}, Gating::Gated),
            ("a period that is too long", |set| with_args(set, &[URL, "--period=9h"]), Gating::Gated),
            ("no URL", |set| with_args(set, &[]), Gating::NotGated),
            ("another server", |set| with_args(set, &["--prometheus-url=http://prometheus"]), Gating::NotGated),
            ("no filter drops an error", |set| with_args(set, &[URL, "--alert-filter-regexp=.*"]), Gating::Gated),
            (
                "an unreadable URL",
                |set| set["spec"]["template"]["spec"]["containers"][0]["command"] = json!(["sh"]),
                Gating::Unknown,
            ),
            ("old pods remain", |set| set["status"]["updatedNumberScheduled"] = json!(1), Gating::Unknown),
            ("no pods", |set| set["status"]["desiredNumberScheduled"] = json!(0), Gating::NotInstalled),
        ];
        for (row, change, expected) in rows {
            let mut daemon_set = kured_daemon_set();
            change(&mut daemon_set);
            let facts = Facts { daemon_sets: known(&[daemon_set]), ..Facts::default() };
            let (found, causes) = gating(&facts, &Settings::default(), now());
            assert_eq!((found, causes.is_empty()), (expected, expected != Gating::NotGated), "{row}");
        }
        assert_eq!(gating(&Facts::default(), &Settings::default(), now()).0, Gating::Unknown, "not read");
    }
}

//! The invariant that an acceptance covers only what was failing when the user gave it.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde_json::Value;

use super::results::LIST_AGE;
use super::views::{self, boot_id, changes, node_of};
use super::{History, Rules, Violation};
use crate::apiserver::object::At as _;
use crate::apiserver::{Change, object};
use crate::trace::Step;

/// `acceptance-is-narrow`: a boot in which the pod of a DaemonSet has begun to crash is marked as verified only if a user
/// has accepted a run or a post-check since that DaemonSet first crashed.
pub fn acceptance_is_narrow(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // By the pod's UID, the boot and the time of its first crash.
    let mut crashes: BTreeMap<String, (String, Timestamp)> = BTreeMap::new();
    let (mut failing, mut accepted) = (BTreeSet::new(), BTreeSet::new());

    history.replay(|objects, step| {
        for pod in changes(step, "", "pods").filter_map(|change| change.after.as_deref()) {
            let Some(set) = crashing_daemon_set(pod) else { continue };
            let boot = views::node(objects, node_of(pod)).map_or("", boot_id);
            crashes.entry(object::uid(pod).to_owned()).or_insert_with(|| (boot.to_owned(), step.at));
            failing.insert(set.to_owned());
        }
        if accepts(step) {
            accepted.append(&mut failing);
        }
        if crashes.is_empty() || !rules.is_by_maint(step) {
            return;
        }

        for node in changes(step, "", "nodes").filter_map(newly_verified) {
            let is_known = |(boot, at): &(String, Timestamp)| boot == boot_id(node) && *at < step.sent - LIST_AGE;
            let pods = views::all(objects, "", "pods").map(|(_, pod)| pod);
            let broken = pods.filter(|pod| crashes.get(object::uid(pod)).is_some_and(is_known));
            for set in broken.filter_map(crashing_daemon_set).filter(|set| !accepted.contains(*set)) {
                let what =
                    format!("{} was verified although nobody has accepted that {set} crashes", object::name(node));
                found.push(Violation { invariant: "acceptance-is-narrow", step: step.number, what });
            }
        }
    });
    found
}

fn crashing_daemon_set(pod: &Value) -> Option<&str> {
    let owner = &pod["metadata"]["ownerReferences"][0];
    (owner["kind"] == "DaemonSet" && views::has_crashed(pod)).then(|| object::text(owner, "/name"))
}

fn accepts(step: &Step) -> bool {
    let sets = |change: &Change, pointer: &str| {
        let [before, after] = [&change.before, &change.after].map(|record| record.as_ref()?.at(pointer));
        before != after && after.is_some_and(|command| command["accept"] == true || !command["round"].is_null())
    };
    let mut records = step.changes.iter().filter(|change| change.key.resource.group == "maint.dev");
    records.any(|change| ["/spec/resume", "/spec/cancel", "/spec/accepted"].iter().any(|field| sets(change, field)))
}

fn newly_verified(change: &Change) -> Option<&Value> {
    let (before, after) = (change.before.as_deref()?, change.after.as_deref()?);
    let has_mark =
        |node| object::annotation(node, "maint.dev/proven").is_some_and(|mark| mark.contains(boot_id(after)));
    (has_mark(after) && !has_mark(before)).then_some(after)
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};

    fn crash(history: &mut HistoryBuilder) {
        history.change_pod("world", "agent-n1", |pod| {
            pod["status"]["containerStatuses"] = json!([{"state": {"waiting": {"reason": "CrashLoopBackOff"}}}]);
        });
    }

    fn accept(history: &mut HistoryBuilder) {
        history.spec("n1", |spec| spec["resume"] = json!({"accept": true}));
    }

    fn reboot(history: &mut HistoryBuilder) {
        history.reboot_by_pod("n1", "second");
    }

    fn verify_after(history: &mut HistoryBuilder, steps: &[fn(&mut HistoryBuilder)]) {
        for step in steps {
            step(history);
            history.wait(60);
        }
        history.mark_verified("n1", "second");
    }

    pub(crate) const ACCEPTANCE_IS_NARROW: &[Row] = &[
        ("no acceptance", true, |history| verify_after(history, &[reboot, crash])),
        ("an acceptance of the crash", false, |history| verify_after(history, &[reboot, crash, accept])),
        ("an earlier acceptance", true, |history| verify_after(history, &[reboot, accept, crash])),
        ("broken before the boot", false, |history| verify_after(history, &[crash, reboot])),
    ];
}

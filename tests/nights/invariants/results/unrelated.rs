//! Decides from the nodes and pods which broken workloads a run may stop waiting for without a user.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::availability::Workload;
use crate::apiserver::{ObjectKey, object};
use crate::invariants::Objects;
use crate::invariants::recovery::is_serving;
use crate::invariants::views::{self, boot_id, node_of};

/// How long such a workload holds a run. The hold is stored a moment after its decision.
const WAIT: SignedDuration = SignedDuration::from_mins(24 * 60 - 1);

/// What a run has met that rules its reboot out.
#[derive(Default)]
pub(super) struct Unrelated {
    /// The boots that had the kernel of the run's node at its start.
    old_boots: Option<BTreeSet<String>>,
    /// The UIDs of the pods that failed at the commit.
    failing_at_commit: Option<BTreeSet<String>>,
    first_held: Option<Timestamp>,
}

impl Unrelated {
    pub fn observe(&mut self, objects: &Objects, run: &Value, now: Timestamp) {
        self.old_boots.get_or_insert_with(|| {
            let old = views::node(objects, node_of(run)).map(views::kernel);
            let same = views::all(objects, "", "nodes").filter(|(_, node)| Some(views::kernel(node)) == old);
            same.map(|(_, node)| boot_id(node).to_owned()).collect()
        });

        if self.failing_at_commit.is_none() && !run["status"]["committedAt"].is_null() {
            let failing = views::all(objects, "", "pods").filter(|(_, pod)| is_failing(pod));
            self.failing_at_commit = Some(failing.map(|(_, pod)| object::uid(pod).to_owned()).collect());
        }
        if views::phase(run) == "Held" {
            self.first_held.get_or_insert(now);
        }
    }

    /// Whether the day is over, no pod of the workload works, and one fails on a node that has not rebooted, since before
    /// the commit or since a new template.
    pub fn includes(&self, objects: &Objects, workload: Workload<'_>, started: Timestamp, now: Timestamp) -> bool {
        let has = |set: &Option<BTreeSet<String>>, id: &str| set.as_ref().is_some_and(|set| set.contains(id));
        let has_new_template = |pod: &Value| {
            let owner = object::text(pod, "/metadata/ownerReferences/0/name");
            let set = objects.get(&ObjectKey::new("apps", "replicasets", workload.namespace, owner));
            set.is_some_and(|set| object::time(set, "/metadata/creationTimestamp") >= Some(started))
        };
        let rules_reboot_out = |pod: &Value| {
            views::node(objects, node_of(pod)).is_some_and(|node| has(&self.old_boots, boot_id(node)))
                && (has(&self.failing_at_commit, object::uid(pod)) || has_new_template(pod))
        };

        let pods =
            || views::all(objects, "", "pods").map(|(_, pod)| pod).filter(|pod| Workload::of(pod) == Some(workload));
        self.first_held.is_some_and(|held| now >= held + WAIT) && pods().all(is_failing) && pods().any(rules_reboot_out)
    }
}

fn is_failing(pod: &Value) -> bool {
    !is_serving(pod) || object::text(pod, "/status/containerStatuses/0/lastState/terminated/reason") == "Error"
}

//! The invariant that compares the start of a drain with the images that the nodes have.

use serde_json::Value;

use super::handover::{CheckAt, missed_blockers};
use super::recovery::is_serving;
use super::views::{self, all, node_of};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::{LARGE_IMAGE, has_large_image};

/// The most nodes onto which maint pulls one image.
const MAX_NODES: usize = 3;

/// `pull-before-evict`: with `pre_pull`, a drain starts only if the nodes that can receive the pod with the large image
/// have that image. That pod is its workload's only one, and does not surge. A run whose pods are refused must say so.
pub fn pull_before_evict(rules: &Rules, history: &History) -> Vec<Violation> {
    if !rules.pre_pulls {
        return Vec::new();
    }
    missed_blockers(rules, history, CheckAt::Start, ("pull-before-evict", true), |_, objects, maintenance, node| {
        let drains = object::text(maintenance, "/status/strategy") == "drain";
        let mut skipped = maintenance["status"]["skippedChecks"].as_array().into_iter().flatten();
        let is_excused = views::lacks_canary_namespace(objects) && skipped.any(|one| one["check"] == "pre-pull");
        let lacking = lacking_node(objects, node).filter(|_| drains && !is_excused);
        lacking.map(|other| ("workloads", format!("{other} lacks {LARGE_IMAGE}"))).into_iter().collect()
    })
}

fn lacking_node<'a>(objects: &'a Objects, drained: &str) -> Option<&'a str> {
    let is_it = |pod: &Value| pod["spec"]["containers"][0]["image"] == LARGE_IMAGE && is_serving(pod);
    all(objects, "", "pods").find(|(_, pod)| node_of(pod) == drained && is_it(pod))?;

    let accepts_pods =
        |node: &Value| !views::is_unavailable(node) && views::taints(node).iter().all(views::is_steering);
    let others = all(objects, "", "nodes").filter(|(key, node)| key.name != drained && accepts_pods(node));
    let (having, lacking): (Vec<_>, Vec<_>) = others.partition(|(_, node)| has_large_image(node));
    lacking.first().filter(|_| having.len() < MAX_NODES).map(|(key, _)| key.name.as_str())
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use crate::cluster::LARGE_IMAGE;

    /// Starts a drain of the node with the pod, while these nodes have its image.
    fn start(history: &mut HistoryBuilder, nodes: &[&str]) {
        history.change_pod("world", "web-n1", |pod| {
            pod["spec"]["containers"] = json!([{"name": "main", "image": LARGE_IMAGE}]);
            pod["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
        });
        for node in nodes {
            history.edit("world", node, |node| node["status"]["images"] = json!([{"names": [LARGE_IMAGE]}]));
        }
        history.wait(60);
        history.start("n1");
    }

    pub(crate) const PULL_BEFORE_EVICT: &[Row] = &[
        ("all nodes have it", false, |history| start(history, &["n2", "n3"])),
        ("one lacks it", true, |history| start(history, &["n2"])),
    ];
}

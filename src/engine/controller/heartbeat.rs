//! Reads a Node again after a conflict, so that a kubelet's heartbeat does not cost a whole step.

use std::time::Duration;

use maint_core::api::SourceId;
use maint_core::facts::{Facts, Node};
use maint_core::run;

use crate::execute::WriteError;
use crate::ports::{Observe, Wanted};
use crate::runtime::Clock;

/// The other facts of the step age meanwhile.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The resourceVersion with which to repeat a patch of the node, if it failed only because of a heartbeat.
pub(super) async fn version_for_retry(
    observe: &dyn Observe,
    clock: &Clock,
    node: &Node,
    result: &Result<(), WriteError>,
) -> Option<String> {
    let Err(WriteError::Conflict(_)) = result else { return None };
    let wanted =
        Wanted { sources: [SourceId::Nodes].into(), target: Some(node.metadata.name.clone()), all_paths: false };
    let facts = clock.timeout(READ_TIMEOUT, Box::pin(observe.observe_around(&wanted))).await.ok();
    let version = facts.as_ref().and_then(|facts| run::version_after_heartbeat(node, facts));
    tracing::debug!(
        node = node.metadata.name,
        timed_out = facts.is_none(),
        repeats = version.is_some(),
        "a Node patch conflicted"
    );
    version
}

/// Sends the Node patches that follow from one poll's facts.
pub(super) struct NodePatches<'a> {
    pub(super) observe: &'a dyn Observe,
    pub(super) clock: &'a Clock,
    pub(super) facts: &'a Facts,
}

impl NodePatches<'_> {
    /// Calls `patch` with the resourceVersion, and once more with a new one if only a heartbeat came first.
    pub(super) async fn send<F: Future<Output = Result<(), WriteError>>>(
        &self,
        name: &str,
        version: &str,
        patch: impl Fn(String) -> F,
    ) -> Result<(), WriteError> {
        let result = patch(version.to_owned()).await;
        if let Some(node) = self.facts.nodes.named(name)
            && node.metadata.resource_version == version
            && let Some(version) = version_for_retry(self.observe, self.clock, node, &result).await
        {
            return patch(version).await;
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use maint_core::facts::{Observation, Source};
    use serde_json::json;

    use super::*;
    use crate::testing;

    struct Cluster(Facts);

    #[async_trait::async_trait]
    impl Observe for Cluster {
        async fn observe(&self, _: &Wanted) -> Facts {
            self.0.clone()
        }

        fn start_term(&self) {}

        fn track_run(&self, _: &str) {}
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_patch_of_the_compared_version_is_repeated_and_only_once() {
        let (env, _owner) = testing::env();
        let facts = |version: &str, cordoned: bool| {
            let node = json!({"metadata": {"name": "n1", "uid": "u", "resourceVersion": version},
                "spec": {"unschedulable": cordoned}, "status": {"nodeInfo": {"bootID": "b"}, "conditions": []}});
            let nodes = Observation::Known { value: vec![Node::item(&node)], at: env.clock.now() };
            Facts { nodes, ..Facts::default() }
        };
        for (version, cordoned, expected) in [("2", false, "2 3"), ("2", true, "2"), ("1", false, "1")] {
            let patches =
                NodePatches { observe: &Cluster(facts("3", cordoned)), clock: &env.clock, facts: &facts("2", false) };
            let sent = RefCell::new(Vec::new());
            let patch = |version| {
                sent.borrow_mut().push(version);
                std::future::ready(Err(WriteError::Conflict(String::new())))
            };
            assert!(patches.send("n1", version, patch).await.is_err());
            assert_eq!(sent.borrow().join(" "), expected);
        }
    }
}

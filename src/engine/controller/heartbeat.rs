//! Reads a Node again after a conflict, so that a kubelet's heartbeat does not cost a whole step.

use std::time::Duration;

use maint_core::api::SourceId;
use maint_core::facts::Node;
use maint_core::plan;

use crate::execute::WriteError;
use crate::ports::{Observe, Wanted};
use crate::runtime::Clock;

/// The other facts of the step age meanwhile.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The resourceVersion with which to repeat a patch of the node, if it failed only because of a heartbeat.
pub(super) async fn version_for_retry(
    observe: &impl Observe,
    clock: &Clock,
    node: &Node,
    result: &Result<(), WriteError>,
) -> Option<String> {
    let Err(WriteError::Conflict(_)) = result else { return None };
    let wanted =
        Wanted { sources: [SourceId::Nodes].into(), target: Some(node.metadata.name.clone()), all_paths: false };
    let facts = clock.timeout(READ_TIMEOUT, Box::pin(observe.observe_around(&wanted))).await.ok()?;
    plan::version_after_heartbeat(node, &facts)
}

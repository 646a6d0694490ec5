//! Creates the pending Maintenances that [`maint_core::scheduling::requests`] finds due, from the facts that the monitor has read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::config::Settings;
use maint_core::facts::Facts;
use maint_core::kured::request::affects_requests;
use maint_core::scheduling::requests;

use super::heartbeat::NodePatches;
use super::housekeeping::Housekeeping;
use super::maintenances::{CurrentRuns, MaintenanceStore};
use super::{Ports, ReportContext, Steering};
use crate::execute::WriteError;
use crate::ports::Wanted;

/// Minimum and maximum poll interval in seconds without a monitor. Between them, the interval is one second per node,
/// which limits the load in large clusters.
const POLL_SECONDS: (usize, usize) = (60, 600);
/// How long one poll may spend on annotations, and on new Maintenances. The next poll continues.
const TIME_LIMIT: Duration = Duration::from_secs(5);

/// Polls for requests and released pods until it is dropped. It runs only while the monitor is disabled.
pub async fn poll_requests(
    ports: Arc<Ports>,
    context: ReportContext,
    settings: Arc<Settings>,
    steering: Arc<Steering>,
) {
    let mut housekeeping = Housekeeping::default();
    let wanted = Wanted { sources: requests::SOURCES.iter().copied().collect(), target: None, all_paths: false };
    loop {
        let facts = ports.observe.observe(&wanted).await;
        steering.on_nodes(&facts);
        let patches = NodePatches { observe: &*ports.observe, clock: &context.clock, facts: &facts };
        housekeeping.requests.update(&*ports.maintenances, &context, &patches, &settings).await;
        let seconds = facts.nodes.valid().count().clamp(POLL_SECONDS.0, POLL_SECONDS.1);
        drop(facts);
        Box::pin(housekeeping.restore_pods(&ports, &context, &settings)).await;
        context.clock.sleep(Duration::from_secs(u64::try_from(seconds).unwrap_or(600))).await;
    }
}

/// Creates requests, and warns only once about a problem that repeats.
#[derive(Default)]
pub(super) struct RequestCreator {
    last_problem: Option<String>,
}

impl RequestCreator {
    /// Handles one poll. Its facts cover [`requests::SOURCES`]. The next poll retries what fails.
    pub(super) async fn update(
        &mut self,
        maintenances: &dyn MaintenanceStore,
        context: &ReportContext,
        patches: &NodePatches<'_>,
        settings: &Settings,
    ) {
        let (unmarked, mark_error) = write_marks(context, patches, settings).await;
        let problem = create(maintenances, context, patches.facts, settings, &unmarked).await.err().or(mark_error);
        if let Some(why) = &problem
            && problem != self.last_problem
        {
            tracing::warn!(why, "cannot request a reboot for a node's trigger");
        }
        self.last_problem = problem;
    }
}

/// Records the boot of each new condition and label. Returns the nodes that are left, and the last error.
async fn write_marks(
    context: &ReportContext,
    patches: &NodePatches<'_>,
    settings: &Settings,
) -> (BTreeSet<String>, Option<String>) {
    let until = context.clock.instant() + TIME_LIMIT;
    let (mut unmarked, mut last_error) = (BTreeSet::new(), None);
    for marks in &requests::marks_to_write(patches.facts, settings) {
        if context.clock.instant() < until {
            match mark_node(context, patches, marks).await {
                Ok(()) => continue,
                Err(WriteError::Conflict(_) | WriteError::NotFound(_)) => {}
                Err(error) => last_error = Some(error.to_string()),
            }
        }
        unmarked.insert(marks.node.clone());
    }
    (unmarked, last_error)
}

async fn mark_node(
    context: &ReportContext,
    patches: &NodePatches<'_>,
    marks: &requests::TriggerMarks,
) -> Result<(), WriteError> {
    patches
        .send(&marks.node, &marks.resource_version, |resource_version| async move {
            let marks = requests::TriggerMarks { resource_version, ..marks.clone() };
            context.reports.mark_triggers(&context.guard, &marks).await
        })
        .await
}

/// Reads the Maintenances for these requests. A long history is not read for those that a backoff holds back, which
/// are removed.
async fn read_for(
    store: &dyn MaintenanceStore,
    due: &mut Vec<requests::Due<'_>>,
    facts: &Facts,
    settings: &Settings,
    now: Timestamp,
) -> Result<Vec<Maintenance>, WriteError> {
    let CurrentRuns { runs, is_complete } = store.current().await?;
    if is_complete {
        return Ok(runs);
    }
    let held_back = requests::held_back(facts, settings, now);
    due.retain(|request| !held_back.contains_key(&request.node.metadata.name));
    let selector = match due.as_slice() {
        [] => return Ok(runs),
        [only] => Some(format!("spec.nodeName={}", only.node.metadata.name)),
        _ => None,
    };
    let nodes: BTreeMap<_, _> = due.iter().map(|request| (request.node.metadata.name.as_str(), request.node)).collect();
    store
        .filter(selector.as_deref(), &|run| {
            nodes.get(run.spec.node_name.as_str()).is_some_and(|node| affects_requests(node, run))
        })
        .await
}

async fn create(
    maintenances: &dyn MaintenanceStore,
    context: &ReportContext,
    facts: &Facts,
    settings: &Settings,
    unmarked: &BTreeSet<String>,
) -> Result<(), String> {
    let clock = &context.clock;
    let mut due = requests::due(facts, settings, clock.now());
    // Without its mark, a trigger would count again after the reboot.
    due.retain(|request| !unmarked.contains(&request.node.metadata.name));
    let first_obstacle = due.iter().find_map(|request| obstacle(request, facts, settings));
    due.retain(|request| obstacle(request, facts, settings).is_none());
    if !due.is_empty() {
        let all =
            read_for(maintenances, &mut due, facts, settings, clock.now()).await.map_err(|error| error.to_string())?;
        let until = clock.instant() + TIME_LIMIT;
        let new = requests::maintenances(
            &due,
            &all,
            |node| requests::trigger_action(facts, settings, node).ok(),
            clock.now(),
        );
        for maintenance in new {
            if clock.instant() < until
                && maintenances.create_request(&maintenance).await.map_err(|error| error.to_string())?
            {
                let (node, by) = (&maintenance.spec.node_name, &maintenance.spec.requested_by);
                tracing::info!(node, record = maintenance.name(), by, "created a reboot request");
            }
        }
    }
    first_obstacle.map_or(Ok(()), Err)
}

/// Why no action can reboot the node, if a trigger is the cause of the request.
fn obstacle(request: &requests::Due<'_>, facts: &Facts, settings: &Settings) -> Option<String> {
    if !request.is_trigger() {
        return None;
    }
    requests::trigger_action(facts, settings, request.node).err()
}

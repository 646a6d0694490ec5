//! The notes on the requests that end, continue or return when a run is cancelled.

use maint_core::api::v1alpha1::Maintenance;
use maint_core::api::{Phase, SourceId};
use maint_core::facts::Facts;
use maint_core::scheduling::requests::{AfterEnd, describe_next_attempt};
use maint_core::scheduling::roll::continues_with;
use maint_core::scheduling::start::Starts;
use maint_core::text::{list, quoted};
use maint_core::{code, command};
use maint_engine::request::Field;

use crate::cli::cluster::Session;
use crate::cli::terminal::Line;

/// The sources of the notes.
pub const SOURCES: &[SourceId] = &[SourceId::Nodes, SourceId::Maintenances, SourceId::ConfigMaps];
/// The most nodes that a note names.
const MAX_NODES: usize = 10;

/// What follows for the node of the run `name`, which ends without a reboot.
pub fn notes(session: &Session, facts: &Facts, name: &str, is_cancelled: bool) -> Vec<Line> {
    if facts.nodes.known().is_none() || facts.maintenances.known().is_none() {
        return vec![
            format!("cannot determine whether the node's request returns; see {}", code!("maint status")).into(),
        ];
    }
    let settings = session.leader_settings();
    let found = AfterEnd::predict(facts, settings, name, is_cancelled, Phase::Cancelled, session.now());
    found.iter().flat_map(AfterEnd::sentences).map(Line::from).collect()
}

/// Copies the cancel of a pending run to the earlier request that ends with it. Until a leader has handled the cancel,
/// nothing else keeps that request from returning if the run is deleted. Returns a note if the copy fails.
pub async fn cancel_earlier_request(session: &Session, facts: &Facts, run: &Maintenance) -> Option<Line> {
    if run.phase() != Phase::Pending {
        return None;
    }
    let command = run.spec.cancel.as_ref()?;
    let end = AfterEnd::predict(facts, session.leader_settings(), run.name(), true, Phase::Cancelled, session.now())?;
    let earlier = end.ended_request()?;

    let error = session.requests.send_command(earlier, Field::Cancel, command, None).await.err()?;
    let name = run.name();
    Some(Line::from(format!("cannot store the cancel in {earlier} ({error}), so deleting {name} would bring it back")))
}

/// When the request of a node that was just released can start, if that is known.
pub async fn next_attempt(session: &Session, node: &str) -> Option<String> {
    let facts = session.facts(SOURCES).await;
    facts.maintenances.known().and(facts.config_maps.known())?;
    let starts = Starts { facts: &facts, settings: session.leader_settings(), ending: None, now: session.now() };
    Some(describe_next_attempt(&starts, facts.nodes.named(node)?))
}

/// The nodes with which the run's rolling reboot continues, if any.
pub fn roll_note(facts: &Facts, run: &Maintenance) -> Option<Line> {
    let nodes = continues_with(facts, run.spec.roll.as_ref()?, run.name());
    if nodes.is_empty() {
        return None;
    }
    let words: Vec<String> = nodes.iter().copied().map(quoted).collect();
    let all = if words.len() > MAX_NODES { "--all".to_owned() } else { words.join(" ") };
    let note = format!(
        "the rolling reboot continues with {}; to stop it: {}",
        list(&nodes, MAX_NODES),
        command!("maint cancel {all}")
    );
    Some(note.into())
}

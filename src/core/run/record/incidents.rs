//! Records API outages and failures of other nodes and API servers during a run. Each causes a notification and
//! appears in the run's result, except for an expected outage that ends in time.

use std::ops::ControlFlow::Continue;

use jiff::Timestamp;

use super::api_outage::RunInFlight;
use crate::api::v1alpha1::{Incident, IncidentKind, MaintenanceStatus};
use crate::api::{Phase, Time, after};
use crate::drain::is_only_node;
use crate::facts::Node;
use crate::gates::{failed_servers, nodes};
use crate::matrix::Readiness;
use crate::run::measure::expects_outage;
use crate::run::state::{FAST_POLL_SECONDS, Run};
use crate::run::transition::Flow;
use crate::state::election::Outage;

/// Maximum number of outage incidents per run, and of node incidents.
const MAX_INCIDENTS: usize = 10;
/// How long the kubelet gets to report after an outage. Until it has, its Node shows the state from before the reboot.
const REPORT_SECONDS: i64 = 60;
/// How long the run's node must be down again. A restart takes less. Kubernetes takes about a minute to notice, and
/// the user should know within two.
const DOWN_AGAIN_SECONDS: i64 = 50;
/// How long another API server must keep failing to become an incident.
const CONFIRM_SECONDS: i64 = 5;

pub fn record(run: &mut Run<'_>, phase: Phase) {
    if let Some(outage) = run.input.outage
        && phase.is_in_flight()
    {
        record_outage(run, outage);
    }
    // Before commit, a failing node ends the run with an outcome of its own.
    if phase.is_committed() {
        record_nodes(run);
        end_server_incidents(run);
        notify_recovery(run, IncidentKind::NodeNotReady);
        notify_recovery(run, IncidentKind::ApiServerNotReady);
    }
}

/// Whether the action can have caused an outage: the node was handed over, and was not yet back when it began.
fn began_with_action(status: &MaintenanceStatus, from: Timestamp) -> bool {
    let phase = status.phase.effective();
    let back = status.timeline.iter().find(|entry| entry.phase == Phase::Verifying);
    let was_offered = status.offered_at.is_some() || status.kured.as_ref().is_some_and(|kured| kured.grants > 0);
    ((phase == Phase::Acting && was_offered) || phase.is_committed())
        && back.and_then(|entry| entry.at.instant()).is_none_or(|at| from <= at)
}

/// The deadline that passed during an outage after the hand-over. A held run has none.
fn missed_deadline(run: &Run<'_>, from: Timestamp, until: Timestamp) -> Option<Timestamp> {
    let known = RunInFlight::from_run(run.input.maintenance).filter(|known| known.phase != Phase::Held)?;
    let is_handed_over = known.phase.is_committed() || began_with_action(&run.status, from);
    let deadline = known.deadline(from);
    if is_handed_over && (from..=until).contains(&deadline) { Some(deadline) } else { None }
}

fn record_outage(run: &mut Run<'_>, Outage { kind, from, until }: Outage) {
    let known: Vec<&Incident> = run.status.incidents.iter().filter(|incident| incident.node.is_empty()).collect();
    // The start of a run is a write, so no outage spans it. Its observed bounds can, by a few seconds.
    let was_earlier =
        run.status.started_at().is_none_or(|started| until.duration_since(started) < started.duration_since(from));
    // Two replicas observe the same outage with different bounds.
    let is_known = known.iter().any(|incident| incident.ended_at.as_ref().and_then(Time::instant) > Some(from));
    if was_earlier || is_known || known.len() >= MAX_INCIDENTS {
        return;
    }
    let (started_at, seconds) = (Time::from(from), until.duration_since(from).as_secs());
    let what = match kind {
        IncidentKind::NoLeader => "the Kubernetes API or maint itself was unavailable",
        _ => "the Kubernetes API was unreachable",
    };
    let missed = missed_deadline(run, from, until);
    let late = missed.map(|deadline| format!(", past the run's deadline of {}", Time::from(deadline)));
    let text = format!("{what} for {} from {started_at}{}", crate::text::duration(seconds), late.unwrap_or_default());
    let is_predicted = expects_outage(&run.status);
    let is_expected = (is_predicted || is_only_node(run.input.facts)) && began_with_action(&run.status, from);
    run.status.incidents.push(Incident {
        unexpected: !is_expected,
        kind: kind.to_string(),
        node: String::new(),
        started_at,
        ended_at: Some(Time::from(until)),
    });
    // Time that was not observed does not count as healthy.
    run.status.healthy_since = None;
    if run.status.phase == Phase::Returning {
        let deadline = run.status.deadline.as_ref().and_then(Time::instant);
        run.status.deadline = deadline.max(Some(after(until, REPORT_SECONDS))).map(Time::from);
    }
    if is_expected && missed.is_none() {
        return run.note(format!("as expected, {text}"));
    }
    run.warn(&text);
    if !is_predicted {
        run.notify(run.messages().api_is_back(kind, &text));
    }
}

fn record_nodes(run: &mut Run<'_>) {
    let mut failed = Vec::new();
    for node in run.input.facts.nodes.valid() {
        let (name, now) = (&node.metadata.name, run.input.now);
        if let Some(known) =
            run.status.incidents.iter_mut().find(|incident| incident.node == *name && !is_of_server(incident))
        {
            if node.is_ready() {
                known.ended_at.get_or_insert_with(|| Time::from(now));
            } else {
                known.ended_at = None;
            }
        } else if has_failed(run, node)
            && run.status.incidents.iter().filter(|incident| !incident.node.is_empty()).count() < MAX_INCIDENTS
        {
            let kind = IncidentKind::NodeNotReady.to_string();
            run.status.incidents.push(Incident {
                kind,
                node: name.clone(),
                started_at: Time::from(now),
                ..Incident::default()
            });
            failed.push(name.as_str());
        }
    }
    if !failed.is_empty() {
        report(run, IncidentKind::NodeNotReady, &format!("{} became NotReady", failed.join(", ")), &failed);
    }
}

fn is_of_server(incident: &Incident) -> bool {
    incident.kind == IncidentKind::ApiServerNotReady.as_str()
}

/// Records the other API servers that still fail once the target is verified. Earlier, a server can be briefly unready
/// because the target's etcd member rejoins. A server on a node that is down is covered by that node's incident.
///
/// The step ends until a later probe confirms the failure, because one lost request must not wake the user.
pub fn record_servers(run: &mut Run<'_>) -> Flow {
    let (facts, now) = (run.input.facts, run.input.now);
    let known: Vec<&Incident> = run.status.incidents.iter().filter(|incident| is_of_server(incident)).collect();
    let mut new = Vec::new();
    for server in failed_servers(facts, run.node_name()) {
        let is_node_down =
            facts.nodes.valid().any(|node| server.node.as_ref() == Some(&node.metadata.name) && node.is_down());
        if !is_node_down && known.iter().all(|incident| incident.node != server.name) {
            new.push(server);
        }
    }
    new.truncate(MAX_INCIDENTS.saturating_sub(known.len()));

    let since = run.status.blocked_since.take().and_then(|since| since.instant()).map_or(now, |since| since.min(now));
    if !new.is_empty() && facts.api_servers.at() < Some(after(since, CONFIRM_SECONDS)) {
        run.status.blocked_since = Some(Time::from(since));
        return run.wait(FAST_POLL_SECONDS);
    }

    for server in new {
        run.status.incidents.push(Incident {
            kind: IncidentKind::ApiServerNotReady.to_string(),
            node: server.name.clone(),
            started_at: Time::from(run.input.now),
            ..Incident::default()
        });
        report(run, IncidentKind::ApiServerNotReady, &format!("API server {} failed", server.name), &[]);
    }
    Continue(())
}

fn end_server_incidents(run: &mut Run<'_>) {
    let servers = run.input.facts.api_servers.known().into_iter().flatten();
    for server in servers.filter(|server| server.readiness == Readiness::Ready) {
        for incident in
            run.status.incidents.iter_mut().filter(|incident| is_of_server(incident) && incident.node == server.name)
        {
            incident.ended_at.get_or_insert_with(|| Time::from(run.input.now));
        }
    }
}

/// Whether a node is down unexpectedly. Another node is if it was not down at the start, and is not joining, leaving or
/// under maintenance.
fn has_failed(run: &Run<'_>, node: &Node) -> bool {
    let name = &node.metadata.name;
    let Some((_, since, now)) = nodes::not_ready(node) else { return false };
    if name == run.node_name() {
        return since.is_some_and(|since| is_down_again(run, since));
    }

    let mut baseline = run.status.baseline.iter().flat_map(|finding| &finding.evidence);
    let was_down = baseline.any(|old| old.object == now.object && old.field == now.field);
    let is_joining =
        run.status.started_at().is_some_and(|started| node.metadata.created.is_some_and(|created| created > started));
    let is_leaving = node.metadata.deletion_timestamp.is_some() || node.deletion_taint().is_some();
    let is_maintained = node.unschedulable && node.owner().is_some();
    !(was_down || is_joining || is_leaving || is_maintained || node.is_ignored(run.input.settings))
}

/// Whether the run's node has returned, and then gone down for longer than a restart. A hold has called the user already.
fn is_down_again(run: &Run<'_>, since: Timestamp) -> bool {
    let returned = run.status.returned_at.as_ref().and_then(Time::instant);
    run.status.phase != Phase::Held
        && returned.is_some_and(|returned| since >= returned)
        && run.input.now >= after(since, DOWN_AGAIN_SECONDS)
}

fn report(run: &mut Run<'_>, kind: IncidentKind, what: &str, nodes: &[&str]) {
    run.warn(format!("{what} during the run"));
    run.notify(run.messages().machines_failed(kind, what, nodes, &run.failures()));
}

/// Resolves the notified failures of one kind once all of them have ended.
fn notify_recovery(run: &mut Run<'_>, kind: IncidentKind) {
    let incidents = || run.status.incidents.iter().filter(|incident| incident.kind == kind.as_str());
    let names: Vec<&String> = incidents().map(|incident| &incident.node).collect();
    if !names.is_empty() && incidents().all(|incident| incident.ended_at.is_some()) {
        run.notify_end(run.messages().machines_recovered(kind, &names), kind.as_str());
    }
}

//! Text output of the forecast in `maint plan`.

use std::collections::BTreeMap;

use maint_core::config::{Mode, Zone};
use maint_core::preview::{Basis, Estimate, Expectation, Forecast, LeftOutCause, Night, NightRun};
use maint_core::scheduling::windows::{local, local_and_utc};
use maint_core::text::{count, duration, list};

use super::PlanOrderReport;
use crate::cli::terminal::Text;

/// Maximum number of nodes that are named for one obstacle.
const MAX_NAMED_NODES: usize = 10;

/// Appends the expected runs, and the nodes that are not expected to start.
pub(super) fn write_night(text: &mut Text, report: &PlanOrderReport) {
    let PlanOrderReport { night, forecast, requested, .. } = report;
    if !night.runs.is_empty() || !night.windows.is_empty() {
        write_runs(text, night, *requested);
    }
    let mut left_out: BTreeMap<(Option<LeftOutCause>, &str), Vec<&str>> = BTreeMap::new();
    // Without a request or a window, every node would be listed for that reason alone.
    for omitted in night.left_out.iter().filter(|omitted| *requested || omitted.reason != LeftOutCause::NoWindow) {
        left_out.entry((Some(omitted.reason), &omitted.message)).or_default().push(&omitted.node);
    }
    for node in &forecast.nodes {
        if node.expected == Expectation::NotNeeded && !node.message.is_empty() {
            left_out.entry((None, &node.message)).or_default().push(&node.node);
        }
    }
    let mut section = text.section("not expected to start");
    for ((_, why), nodes) in left_out {
        section.line(format!("{}: {why}", list(nodes, MAX_NAMED_NODES)));
    }
    write_backoffs(text, forecast);
}

/// Prints the next attempt of each node in a backoff, unless the reason why it does not start has named it.
fn write_backoffs(text: &mut Text, forecast: &Forecast) {
    let zone = forecast.time_zone();
    let nodes = forecast.nodes.iter().filter(|node| node.obstacle.is_none() || node.next_attempt.is_none());
    let mut section = text.section("waiting after a run that did not reboot the node");
    for node in nodes {
        if let Some(attempt) = node.after_backoff(&zone) {
            section.line(format!("{}: {attempt}", node.node));
        }
    }
}

fn write_runs(text: &mut Text, night: &Night, requested: bool) {
    let condition = if requested { "" } else { " if every node requested a reboot" };
    let mut section = text.section(format!("expected runs{condition}"));
    for window in &night.windows {
        let [opens, latest] = [window.starts_at, window.latest_start].map(|at| local_and_utc(at, &window.time_zone));
        section.line(format!("window {}: from {opens}, latest start {latest}", window.occurrence));
    }
    let Some(last) = night.runs.iter().max_by_key(|run| run.ends_at) else {
        section.line("none");
        return;
    };
    section.table(&[], rows(night));
    let end = local_and_utc(last.ends_at, &time_zone(night, last));
    section.line(format!("{} until about {end}, if the gates keep passing", count(night.runs.len(), "run")));
}

fn time_zone(night: &Night, run: &NightRun) -> Zone {
    let own = night.windows.iter().find(|window| run.occurrence.as_ref() == Some(&window.occurrence));
    own.or(night.windows.first()).map_or(Zone::UTC, |window| window.time_zone.clone())
}

/// The table, without the columns that no run needs.
fn rows(night: &Night) -> Vec<Vec<String>> {
    let any = |has: fn(&NightRun) -> bool| night.runs.iter().any(has);
    let overlap = night.runs.last().is_some_and(|last| last.group < night.runs.len());
    let shown = [overlap, true, true, any(|run| run.pool.is_some()), any(|run| run.zone.is_some()), true, true];
    let header = ["GROUP", "START", "NODE", "POOL", "ZONE", "DURATION", "NOTE"].map(str::to_owned);
    let mut rows = Vec::new();
    for row in std::iter::once(header).chain(night.runs.iter().map(|run| cells(night, run))) {
        rows.push(row.into_iter().zip(shown).filter(|(_, is_shown)| *is_shown).map(|(cell, _)| cell).collect());
    }
    rows
}

fn cells(night: &Night, run: &NightRun) -> [String; 7] {
    [
        run.group.to_string(),
        local(run.starts_at, &time_zone(night, run)),
        run.node.clone(),
        run.pool.as_deref().unwrap_or("-").to_owned(),
        run.zone.as_deref().unwrap_or("-").to_owned(),
        duration(run.duration.seconds),
        notes(night.mode, run),
    ]
}

fn notes(mode: Mode, run: &NightRun) -> String {
    let Estimate { basis, runs, .. } = run.duration;
    let runs = count(runs, "run");
    let basis = match basis {
        Basis::Node => format!("duration from {runs} of this node"),
        Basis::Pool => format!("duration from {runs} in its pool"),
        Basis::Cluster => format!("duration from {runs} of other nodes"),
        Basis::Configured => "configured duration".to_owned(),
    };
    let start = match mode {
        _ if run.occurrence.is_none() => Some("manual"),
        _ if run.by_itself => None,
        Mode::Observe => Some("does not start in mode observe"),
        Mode::Approve | Mode::Auto => Some("needs an approval"),
    };
    let mut notes = Vec::new();
    if run.canary {
        notes.push("canary");
    }
    notes.extend(start);
    notes.push(&basis);
    notes.join("; ")
}

//! Gate `window`: an unattended run starts only inside a window with enough time left, and is rolled back at the
//! window's hard stop. A blackout closes all windows. Manual runs ignore both.
//!
//! Checks: without a configured window, no unattended run starts, because maint must not choose a time itself. In mode
//! `observe`, a check outside a run reports this as a warning. The gate also compares clocks; see [`super::clocks`].
//!
//! Source of truth: the hard stop is fixed when the run starts, like its other deadlines. Neither a configuration
//! change nor a leader outage moves it. A blackout that is added during a run still stops it.

mod deleted;
mod pool;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::support::batch::nodes_that;
use super::support::clocks;
use super::support::reading::installed;
use super::{Batch, Check, GateInput, GateSpec, HardStop, Options, Problem};
use crate::api::stored_text::WINDOW;
use crate::api::{Evidence, Finding, GateId, Moment, Part, Phase, Policy, Reason, SourceId, Status, Subject, Trigger};
use crate::config::{Mode, Zone};
use crate::facts::MaintenanceSummary;
use crate::mutant;
use crate::scheduling::failures;
use crate::scheduling::fleet::{self, Fleet};
use crate::scheduling::windows::{BlackoutPeriod, Closed, Open, WindowState, local_and_utc};

/// The registry entry of this gate.
pub(super) const GATE: GateSpec = GateSpec {
    id: GateId::Window,
    moments: &[Moment::Start, Moment::Cordoned, Moment::Handover],
    reads: &[SourceId::Nodes, SourceId::Leases, SourceId::Maintenances, SourceId::ConfigMaps],
    reasons: &[
        Reason::OutsideWindow,
        Reason::NoWindowConfigured,
        Reason::WindowTooShort,
        Reason::WindowFull,
        Reason::WindowStopped,
        Reason::WindowTried,
        Reason::PoolCanaryPending,
        Reason::PoolSoaking,
        Reason::ClockSkew,
    ],
    default_policy: Policy::Require,
    doc: "unattended runs only: a window is open with enough time left, the hard stop has not passed, and clocks \
         agree",
    check,
    options: Options { batch: Batch::UniformExcept(outliers), ..Options::DEFAULT },
};

/// The workers whose finding at moment `start` may differ from that of the other workers.
fn outliers<'a>(input: &'a GateInput<'a>) -> BTreeSet<&'a str> {
    let runs = input.facts.runs_with_deleted(input.settings);
    let mut attempts: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    let mut nodes = BTreeSet::new();
    for run in runs {
        let Some(occurrence) = run.occurrence.as_deref() else { continue };
        let count = attempts.entry((&run.node_name, occurrence)).or_default();
        *count += 1;
        if run.phase == Phase::Cancelled || *count >= MAX_RUNS_PER_NODE {
            nodes.insert(run.node_name.as_str());
        }
    }
    nodes.extend(input.facts.deleted_runs(input.settings).into_iter().flatten().map(|run| run.node_name.as_str()));
    // A node does not wait for its own soak, or for itself as the canary.
    for pool in &input.settings.pools {
        let fleet = Fleet::from_facts(input.facts, input.settings);
        nodes.extend(fleet.soaking(pool, input.now).into_keys());
    }
    nodes.extend(input.facts.maintenances.valid().filter(|run| run.in_flight()).map(|run| run.node_name.as_str()));
    nodes.extend(nodes_that(input, |node| !node.is_ready()));
    nodes
}

/// How often a node is maintained in one window. One that asks again after every reboot would otherwise reboot all night.
pub(crate) const MAX_RUNS_PER_NODE: usize = 3;

fn check(input: &GateInput<'_>) -> Finding {
    let mut check = Check::new(GateId::Window, input);
    if input.trigger == Trigger::Manual {
        return check.not_applicable(Reason::Passed, "windows do not apply to manual runs");
    }
    if input.settings.are_assumed {
        return check.not_applicable(Reason::NotInstalled, "maint's settings were not found, so no window is known");
    }
    let stop = input.run.and_then(|run| run.hard_stop.as_ref());
    let pass = match (input.moment, stop) {
        (Moment::Cordoned | Moment::Handover, Some(stop)) => hard_stop(input, &mut check, stop),
        _ if input.settings.windows.is_empty() => no_window(input, &mut check),
        _ => in_window(input, &mut check),
    };
    if stop.is_some() || !input.settings.windows.is_empty() {
        clocks::compare(input, &mut check);
    }
    check.finish(pass)
}

fn no_window(input: &GateInput<'_>, check: &mut Check<'_>) -> String {
    // Mode observe starts no runs, so a missing window should not hide the other findings.
    let observe_only = input.settings.mode == Mode::Observe && input.run.is_none();
    let status = if observe_only { Status::Warn } else { Status::Block };
    let message = "no window is configured, so no unattended run can start".to_owned();
    let evidence = Evidence::new(Part::Configuration, "[[windows]]", "missing", "at least one entry");
    check.push(Problem::new(status, Reason::NoWindowConfigured, message, evidence));
    String::new()
}

fn in_window<'a>(input: &GateInput<'a>, check: &mut Check<'a>) -> String {
    match fleet::schedule_of(input.facts, input.settings, input.target).state(input.now) {
        WindowState::Closed(closed) => {
            mutant!(StartsAnytime => return String::new());
            report_closed(input, check, &closed);
            String::new()
        }
        WindowState::Open(open) => {
            if input.moment == Moment::Start {
                check_time_left(input, check, &open);
                check_earlier_runs(input, check, &open);
                if !check.is_blocking() {
                    deleted::check_backoff(input, check);
                }
            }
            let (occurrence, zone) = (&open.occurrence, &open.occurrence.zone);
            let time = |at| local_and_utc(at, zone);
            let since =
                if open.has_start { format!("since {}", time(open.since)) } else { "for more than a week".to_owned() };
            let bounds = if open.has_end {
                let cause = for_blackout(input, open.ends_at);
                format!("latest start {}, hard stop {}{cause}", time(open.latest_start), time(open.ends_at))
            } else {
                "it does not close within a week".to_owned()
            };
            format!("window {} has been open {since}; {bounds}", occurrence.window)
        }
    }
}

/// Names the blackout that starts at a hard stop, if there is one.
fn for_blackout(input: &GateInput<'_>, stop: Timestamp) -> String {
    let blackout = input.settings.schedule().blackout_at(stop);
    blackout.map_or_else(String::new, |blackout| format!(" for blackout {}", blackout.name))
}

fn blackout_problem(blackout: &BlackoutPeriod, consequence: &str) -> Problem {
    let BlackoutPeriod { name, starts_at, ends_at, zone } = blackout;
    let message = format!("blackout {name} lasts until {}{consequence}", local_and_utc(*ends_at, zone));
    let evidence = Evidence::new(Part::Configuration, "blackout", name.as_str(), "none");
    Problem::block(Reason::OutsideWindow, message, evidence).since(*starts_at)
}

fn report_closed(input: &GateInput<'_>, check: &mut Check<'_>, closed: &Closed) {
    let schedule = fleet::schedule_of(input.facts, input.settings, input.target);
    let current = schedule.blackout_at(input.now);
    let opens = match &closed.next {
        Some(next) => {
            let after = match schedule.delaying_blackout(input.now, next) {
                Some(skipped) if Some(&skipped) != current.as_ref() => format!(", after blackout {}", skipped.name),
                _ => String::new(),
            };
            format!("{} opens {}{after}", next.window, local_and_utc(next.starts_at, &next.zone))
        }
        None => "no future window is scheduled".to_owned(),
    };
    let problem = if let Some(blackout) = &current {
        blackout_problem(blackout, &format!("; {opens}"))
    } else {
        let last = match &closed.last {
            Some(last) => format!(" since {} closed {}", last.window, local_and_utc(last.ends_at, &last.zone)),
            None => String::new(),
        };
        let message = format!("no window is open{last}; {opens}");
        let since = closed.last.as_ref().map(|last| last.ends_at);
        let evidence = Evidence::new(Part::Configuration, WINDOW, "closed", "open");
        Problem::block(Reason::OutsideWindow, message, evidence).since(since)
    };
    check.push(match &closed.next {
        Some(next) => problem.until(Some(next.starts_at)),
        None => problem.lasting(),
    });
}

fn check_time_left(input: &GateInput<'_>, check: &mut Check<'_>, open: &Open) {
    mutant!(IgnoresRoom => return);
    if input.now <= open.latest_start {
        return;
    }
    let zone = &open.occurrence.zone;
    let (left, expected) = (open.ends_at.duration_since(input.now).as_secs(), input.settings.expected_duration_seconds);
    let message = format!(
        "window {} closes {}{}, in {}, but a run is expected to take {}; the latest start was {}",
        open.occurrence.window,
        local_and_utc(open.ends_at, zone),
        for_blackout(input, open.ends_at),
        crate::text::duration(left),
        crate::text::duration(expected),
        local_and_utc(open.latest_start, zone)
    );
    let evidence = Evidence::new(
        Part::Configuration,
        "expected_duration_seconds",
        expected.to_string(),
        format!("at most {left} (the seconds left)"),
    );
    check.push(Problem::block(Reason::WindowTooShort, message, evidence).since(open.latest_start));
}

/// Checks the earlier runs: whether any failed, and how many nodes were started in this window occurrence.
fn check_earlier_runs<'a>(input: &GateInput<'a>, check: &mut Check<'a>, open: &Open) {
    let Some(mut maintenances) = installed(input, check, SourceId::Maintenances, &input.facts.maintenances) else {
        return;
    };
    deleted::add(input, check, &mut maintenances);
    let id = open.occurrence.id();
    check_failed_runs(input, check, open, &maintenances);
    let runs: Vec<&MaintenanceSummary> =
        maintenances.into_iter().filter(|maintenance| maintenance.occurrence.as_deref() == Some(id.as_str())).collect();
    check_repeated_runs(input, check, &id, &runs);
    let fleet = Fleet::from_facts(input.facts, input.settings);
    let own_pool = fleet.topology(input.target).pool;
    let started = fleet.started(own_pool, &id);
    let used = u32::try_from(started.len()).unwrap_or(u32::MAX);
    let Some(limit) = fleet.nodes_per_window(own_pool).filter(|limit| used >= *limit) else {
        if let Some(own_pool) = own_pool
            && !check.is_blocking()
        {
            pool::check(input, check, &fleet, own_pool, &id);
        }
        return;
    };
    let of_pool = own_pool.map_or_else(String::new, |pool| format!(" of pool {}", pool.name));
    let names: Vec<&str> = started.into_iter().collect();
    let count = names.len();
    let started_text = crate::text::count(count, "node");
    let message =
        format!("{started_text}{of_pool} already started in window {id} (limit {limit}): {}", names.join(", "));
    let evidence =
        Evidence::new(Part::Configuration, "max_nodes_per_window", limit.to_string(), format!("more than {count}"));
    check.push(Problem::block(Reason::WindowFull, message, evidence));
}

/// A failed or Held run blocks the rest of the window, even if it has resumed by itself. The same cause could affect
/// the next node, so the user should investigate first. A node whose run was cancelled waits for the next window.
fn check_failed_runs(input: &GateInput<'_>, check: &mut Check<'_>, open: &Open, runs: &[&MaintenanceSummary]) {
    let id = open.occurrence.id();
    for maintenance in runs {
        let is_of_occurrence = maintenance.occurrence.as_deref() == Some(id.as_str());
        let stops_until = failures::stops_until(maintenance, open, input.settings, input.now);
        if !is_of_occurrence && stops_until.is_none() {
            continue;
        }
        let object = Subject::new("Maintenance", &maintenance.metadata.name);
        let outcome =
            if maintenance.outcome.is_empty() { String::new() } else { format!(" ({})", maintenance.outcome) };
        if let Some(until) = stops_until {
            let what = match maintenance.phase.get() {
                Ok(Phase::Failed | Phase::Held) => format!("{}{outcome}", maintenance.phase),
                _ if maintenance.held_at.is_none() => "the run in which a pod left its data".to_owned(),
                _ => "Held earlier".to_owned(),
            };
            let consequence = if is_of_occurrence && until == open.occurrence.ends_at {
                format!(" in window {id}; no unattended run starts in this window")
            } else {
                format!("; no unattended run starts before {}", local_and_utc(until, &open.occurrence.zone))
            };
            let message = format!("{object} on {} was {what}{consequence}", maintenance.node_name);
            let evidence = Evidence::new(&object, "status.phase", what, "no failed or Held run in this window");
            check.push(Problem::block(Reason::WindowStopped, message, evidence).since(maintenance.troubled_at()));
        } else if maintenance.node_name == input.target && failures::was_cancelled_in(maintenance, &id) {
            let message =
                format!("{object} was cancelled in window {id}{outcome}; the next attempt is in the next window");
            let evidence =
                Evidence::new(&object, "status.phase", maintenance.phase.as_str(), "no earlier attempt in this window");
            check.push(Problem::block(Reason::WindowTried, message, evidence));
        }
    }
}

fn check_repeated_runs(input: &GateInput<'_>, check: &mut Check<'_>, id: &str, runs: &[&MaintenanceSummary]) {
    let node = input.target;
    let count = runs.iter().filter(|run| run.node_name == node && run.phase == Phase::Succeeded).count();
    if count >= MAX_RUNS_PER_NODE {
        let message =
            format!("{node} was already maintained {count} times in window {id}; the next run is in the next window");
        let expected = format!("fewer than {MAX_RUNS_PER_NODE}");
        let evidence = Evidence::new(Subject::node(node), "runs in this window", count.to_string(), expected);
        check.push(Problem::block(Reason::WindowTried, message, evidence));
    }
}

fn hard_stop(input: &GateInput<'_>, check: &mut Check<'_>, stop: &HardStop) -> String {
    let schedule = input.settings.schedule();
    let zone = schedule.zone_of(&stop.occurrence).cloned().unwrap_or(Zone::UTC);
    let occurrence = &stop.occurrence;
    mutant!(IgnoresHardStop => return String::new());
    if let Some(blackout) = schedule.blackout_at(input.now) {
        check.push(blackout_problem(&blackout, &format!(" and has closed window {occurrence}")));
        return String::new();
    }
    match stop.at {
        Some(at) if input.now < at => {
            format!("the hard stop of {occurrence} is {}{}", local_and_utc(at, &zone), for_blackout(input, at))
        }
        Some(at) => {
            let message = format!("window {occurrence} closed {}", local_and_utc(at, &zone));
            let evidence = Evidence::new(Subject::verbatim(occurrence), "hard stop", at.to_string(), "not passed");
            check.push(Problem::block(Reason::OutsideWindow, message, evidence).since(at));
            String::new()
        }
        None => {
            let message = format!("cannot read the end of window {occurrence} from the Maintenance status");
            check.block(
                Reason::OutsideWindow,
                message,
                Evidence::new(Subject::verbatim(occurrence), "hard stop", "unreadable", "a time"),
            );
            String::new()
        }
    }
}

#[cfg(test)]
mod tests;

//! The runs of the latest night on one time axis.

use jiff::{SignedDuration, Timestamp};
use maint_core::api::Phase;
use maint_core::api::v1alpha1::Maintenance;
use maint_core::config::Zone;
use maint_core::scheduling::windows::local;
use maint_core::text::duration;
use serde::Serialize;

use super::listing::Listing;

/// The tone of something that is in progress. The other tones are the names of [`maint_core::api::Status`].
pub const BUSY: &str = "busy";

/// Runs that started this long before the latest one belong to the same night.
const NIGHT: SignedDuration = SignedDuration::from_hours(12);
const MAX_LANES: usize = 10;
const MAX_EVENTS: usize = 30;

/// The latest runs.
#[derive(Debug, Serialize)]
pub struct Timeline {
    /// When the first run started.
    started: String,
    /// The times at the start, the middle and the end of the axis.
    axis: [String; 3],
    lanes: Listing<Lane>,
}

#[derive(Debug, Serialize)]
struct Lane {
    name: String,
    node: String,
    status: &'static str,
    result: String,
    took: String,
    spans: Vec<Span>,
    /// The time, phase and message of the latest events.
    events: Listing<[String; 3]>,
}

/// A phase of a run. Its position is in percent of the axis.
#[derive(Debug, Serialize)]
struct Span {
    phase: Phase,
    start: String,
    width: String,
    took: String,
}

/// A run that has left Pending.
struct StartedRun<'a> {
    start: Timestamp,
    end: Timestamp,
    maintenance: &'a Maintenance,
    phases: Vec<(Phase, Timestamp, Timestamp)>,
}

/// The time that the axis covers.
#[derive(Clone, Copy)]
struct Scale {
    first: Timestamp,
    length: SignedDuration,
}

/// The phases of a run after Pending, each with its start and end.
fn phases(maintenance: &Maintenance, now: Timestamp) -> Vec<(Phase, Timestamp, Timestamp)> {
    let entries = maintenance.status.iter().flat_map(|status| &status.timeline);
    let mut starts: Vec<_> = entries.filter_map(|entry| Some((entry.phase.effective(), entry.at.instant()?))).collect();
    starts.dedup_by_key(|(phase, _)| *phase);
    let ends = starts.iter().skip(1).map(|(_, at)| *at).chain([now]);
    let phases = starts.iter().zip(ends).map(|((phase, start), end)| (*phase, *start, end.max(*start)));
    phases.filter(|(phase, ..)| phase.is_in_flight()).collect()
}

impl Timeline {
    /// Returns `None` if no run has ever started.
    pub fn new(maintenances: &[Maintenance], zone: &Zone, now: Timestamp) -> Option<Self> {
        let started = maintenances.iter().filter_map(|maintenance| {
            let phases = phases(maintenance, now);
            Some(StartedRun { start: phases.first()?.1, end: phases.last()?.2, maintenance, phases })
        });
        let mut runs: Vec<_> = started.collect();
        runs.sort_by_key(|run| run.start);
        let latest = runs.last()?.start;
        runs.retain(|run| latest.duration_since(run.start) <= NIGHT);
        let more = runs.len().saturating_sub(MAX_LANES);
        let runs = runs.split_off(more);
        let (first, last) = (runs.first()?.start, runs.iter().map(|run| run.end).max()?);
        let length = last.duration_since(first).max(SignedDuration::from_secs(1));
        let scale = Scale { first, length };
        let lanes = runs.into_iter().map(|run| Lane::new(run, scale, zone));
        let middle = first.saturating_add(length / 2).unwrap_or(first);
        Some(Self {
            started: local(first, zone),
            axis: [first, middle, last]
                .map(|at| clock(at, zone, if length < SignedDuration::from_mins(5) { "%H:%M:%S" } else { "%H:%M" })),
            lanes: Listing { items: lanes.collect(), more },
        })
    }
}

impl Lane {
    fn new(run: StartedRun<'_>, scale: Scale, zone: &Zone) -> Self {
        let StartedRun { start, end, maintenance, phases } = run;
        let events = maintenance.status.iter().flat_map(|status| &status.timeline).map(|entry| {
            let at = entry.at.instant().map_or_default(|at| clock(at, zone, "%H:%M:%S"));
            [at, entry.phase.to_string(), entry.message.clone()]
        });
        let mut events = Listing::new(events.rev(), MAX_EVENTS);
        events.items.reverse();
        let outcome = maintenance.status.as_ref().map_or("", |status| status.outcome.as_str());
        Self {
            name: maintenance.name().to_owned(),
            node: maintenance.spec.node_name.clone(),
            status: match maintenance.phase() {
                phase if phase.is_in_flight() && phase != Phase::Held => BUSY,
                _ => crate::cli::output::run_status(maintenance).as_str(),
            },
            result: crate::cli::output::run_result(maintenance.phase(), outcome),
            took: duration(end.duration_since(start).as_secs()),
            spans: phases
                .into_iter()
                .take(MAX_EVENTS)
                .map(|(phase, start, end)| scale.span(phase, start, end))
                .collect(),
            events,
        }
    }
}

impl Scale {
    fn span(self, phase: Phase, start: Timestamp, end: Timestamp) -> Span {
        Span {
            phase,
            start: self.percent(start.duration_since(self.first)),
            width: self.percent(end.duration_since(start)),
            took: duration(end.duration_since(start).as_secs()),
        }
    }

    fn percent(self, part: SignedDuration) -> String {
        format!("{:.2}", 100.0 * part.div_duration_f64(self.length))
    }
}

fn clock(at: Timestamp, zone: &Zone, format: &str) -> String {
    at.to_zoned(zone.rules().clone()).strftime(format).to_string()
}

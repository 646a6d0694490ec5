//! Output of `maint windows`: whether unattended runs may start now, and when the next windows open.

use jiff::civil::Date;
use jiff::{SignedDuration, Timestamp};
use maint_core::api::Status;
use maint_core::config::{Mode, Settings, Zone};
use maint_core::scheduling::windows::{
    BlackoutPeriod, HORIZON_YEARS, Occurrence, Period, WindowState, local, local_and_utc, local_time, utc_time,
};
use maint_core::text::duration;
use serde::Serialize;

use super::Clock;
use super::header::Header;
use crate::cli::terminal::{Style, Text};

/// Number of upcoming occurrences to list.
const UPCOMING_COUNT: u8 = 5;

/// The result of `maint windows`. Changes within `maint.dev/v1` are additive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WindowsReport {
    #[serde(flatten)]
    pub header: Header,
    /// The evaluation time.
    pub now: Timestamp,
    /// The source of the evaluation time.
    pub clock: Clock,
    /// The configured mode.
    pub mode: Mode,
    /// How long a run is expected to take.
    pub expected_duration_seconds: i64,
    /// Maximum number of unattended runs that start in one occurrence.
    pub max_nodes_per_window: u32,
    /// Whether the mode and the windows allow an unattended run to start now. Gates and approvals are not checked.
    pub may_start: bool,
    /// Whether a window is open and never closes.
    pub always_open: bool,
    /// The current open period; `None` while closed.
    pub open: Option<OpenPeriodReport>,
    /// The occurrence that closed last; `None` while open.
    pub last: Option<OccurrenceReport>,
    /// The upcoming occurrences, earliest first.
    pub next: Vec<OccurrenceReport>,
    /// The current or next period of each blackout, earliest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub blackouts: Vec<BlackoutPeriod>,
    #[serde(skip)]
    has_windows: bool,
}

/// A period in which at least one window is open.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OpenPeriodReport {
    /// The open occurrence that started first.
    #[serde(rename = "opening")]
    pub occurrence: OccurrenceReport,
    /// The start of the uninterrupted open period; `None` if that was more than a week ago.
    pub since: Option<Timestamp>,
    /// The latest time at which a run may start, which may be in the past; `None` if the period never closes.
    pub latest_start: Option<Timestamp>,
    /// The hard stop; `None` if the period never closes.
    pub ends_at: Option<Timestamp>,
}

/// One window occurrence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OccurrenceReport {
    /// The window name and the date, and the time if the window has several start times a day.
    pub id: String,
    /// Name of the window.
    pub window: String,
    /// The day on which it opens.
    pub day: Date,
    /// IANA name of its zone.
    pub zone: String,
    /// When it opens.
    pub starts_at: Timestamp,
    /// When it opens, in its time zone.
    pub local_start: String,
    /// The latest time at which a run may start in its open period; `None` if too little of the period is left, or if
    /// the period never closes.
    pub latest_start: Option<Timestamp>,
    /// When its open period closes, which includes the windows that overlap or touch it; `None` if it never does.
    pub hard_stop: Option<Timestamp>,
    /// When the occurrence itself closes.
    pub ends_at: Timestamp,
    /// When it closes, in its time zone.
    pub local_end: String,
    #[serde(skip)]
    rules: Zone,
}

impl WindowsReport {
    /// Evaluates the configured windows at `now`.
    pub fn new(settings: &Settings, now: Timestamp, clock: Clock) -> Self {
        let schedule = settings.schedule();
        let current = schedule.period_at(now);
        // The end of a long period takes time to find, so the occurrences in it share the result.
        let mut known = current.clone();
        let mut next = Vec::new();
        for occurrence in schedule.next(now, UPCOMING_COUNT) {
            if known.as_ref().is_none_or(|period| period.ends_at.is_some_and(|end| end <= occurrence.starts_at)) {
                known = schedule.period_at(occurrence.starts_at);
            }
            next.push(OccurrenceReport::new(&occurrence, known.as_ref()));
        }
        let last = match schedule.state(now) {
            WindowState::Open(_) => None,
            WindowState::Closed(closed) => closed.last,
        };
        let last = last.map(|last| {
            // A blackout can split an occurrence, and its last part is the one that closed.
            let period = schedule.period_at(last.ends_at - SignedDuration::from_secs(1));
            OccurrenceReport::new(&last, period.as_ref())
        });
        let in_time = current.as_ref().is_some_and(|period| period.has_time_at(now));
        let open = current.map(|period| OpenPeriodReport {
            occurrence: OccurrenceReport::new(&period.occurrence, Some(&period)),
            since: period.since,
            latest_start: period.latest_start,
            ends_at: period.ends_at,
        });
        Self {
            header: Header::new(
                "WindowsReport",
                if clock == Clock::Given { crate::cli::time::machine_clock() } else { now },
            ),
            now,
            clock,
            mode: settings.mode,
            expected_duration_seconds: settings.expected_duration_seconds,
            max_nodes_per_window: settings.max_nodes_per_window,
            may_start: in_time && settings.mode != Mode::Observe,
            always_open: open.as_ref().is_some_and(|open| open.ends_at.is_none()),
            open,
            last,
            next,
            blackouts: schedule.next_blackouts(now),
            has_windows: !schedule.is_empty(),
        }
    }

    /// The blackout in effect at an instant. Of several, the one that ends last.
    pub fn blackout_at(&self, at: Timestamp) -> Option<&BlackoutPeriod> {
        self.blackouts
            .iter()
            .filter(|blackout| blackout.starts_at <= at && at < blackout.ends_at)
            .max_by_key(|blackout| blackout.ends_at)
    }

    /// Why there is no next occurrence.
    pub fn why_never(&self) -> String {
        if !self.has_windows {
            return "no window is configured".to_owned();
        }
        let cause = if self.blackouts.is_empty() { "" } else { " outside a blackout" };
        format!("no window opens{cause} in the next {HORIZON_YEARS} years")
    }

    /// Returns the status and text of the first line.
    pub(super) fn verdict(&self) -> (Status, String) {
        let Some(open) = &self.open else {
            return match self.next.first() {
                None => (Status::Warn, format!("NEVER: {}, so no unattended run can start", self.why_never())),
                Some(next) => {
                    let wait = duration(next.starts_at.duration_since(self.now).as_secs());
                    let opens = local_and_utc(next.starts_at, &next.rules);
                    let blackout = match self.blackout_at(self.now) {
                        Some(blackout) => format!(
                            "blackout {} lasts until {}; ",
                            blackout.name,
                            local(blackout.ends_at, &blackout.zone)
                        ),
                        None => String::new(),
                    };
                    (Status::NotApplicable, format!("CLOSED: {blackout}{} opens in {wait}, {opens}", next.window))
                }
            };
        };
        let (window, zone) = (&open.occurrence.window, &open.occurrence.rules);
        let status = if self.may_start { Status::Pass } else { Status::Warn };
        let (Some(latest_start), Some(ends_at)) = (open.latest_start, open.ends_at) else {
            return (status, "OPEN: always open; no hard stop".to_owned());
        };
        let left = duration(ends_at.duration_since(self.now).as_secs());
        let cause =
            self.blackout_at(ends_at).map_or_else(String::new, |blackout| format!(", for blackout {}", blackout.name));
        let stop = format!("hard stop in {left}, {}{cause}", local_and_utc(ends_at, zone));
        if self.now > latest_start {
            return (
                Status::Warn,
                format!("TOO LATE: {window} is open, but too little time remains for a run; {stop}"),
            );
        }
        let latest = local_and_utc(latest_start, zone);
        (status, format!("OPEN: {window}, runs may start until {latest}; {stop}"))
    }
}

impl OccurrenceReport {
    fn new(occurrence: &Occurrence, period: Option<&Period>) -> Self {
        let Occurrence { window, day, starts_at, ends_at, zone, .. } = occurrence;
        Self {
            id: occurrence.id(),
            window: window.clone(),
            day: *day,
            zone: zone.to_string(),
            starts_at: *starts_at,
            local_start: local(*starts_at, zone),
            latest_start: period.and_then(|period| period.latest_start).filter(|latest| latest >= starts_at),
            hard_stop: period.map_or(Some(*ends_at), |period| period.ends_at),
            ends_at: *ends_at,
            local_end: local(*ends_at, zone),
            rules: zone.clone(),
        }
    }

    /// The latest start and the close are those of the open period.
    fn row(&self) -> Vec<String> {
        let opens = utc_time(self.starts_at);
        let (latest, closes, both) = match self.hard_stop {
            Some(end) => {
                let latest = self.latest_start.map_or_else(|| "never".to_owned(), |at| self.later_time(at));
                (latest, self.later_time(end), format!("{opens} to {}", utc_time(end)))
            }
            None => ("any time".to_owned(), "never".to_owned(), format!("from {opens}")),
        };
        vec![self.id.clone(), self.local_start.clone(), latest, closes, both]
    }

    /// A local time after the start.
    fn later_time(&self, at: Timestamp) -> String {
        // After six days, the weekday does not identify the day.
        let format = if at.duration_since(self.starts_at).as_hours() < 6 * 24 { local_time } else { local };
        format(at, &self.rules)
    }
}

/// Renders the report as text.
pub fn windows(report: &WindowsReport, style: Style) -> Text {
    let (status, verdict) = report.verdict();
    let mut text = Text::from(style.headline(status, verdict));
    let mut below = text.indent(2);
    if let Some(open) = &report.open {
        let zone = &open.occurrence.rules;
        let since = open.since.map_or_else(String::new, |since| format!(", open since {}", local_and_utc(since, zone)));
        below.line(format!("window {}{since}", open.occurrence.id));
        if report.always_open {
            below.line(format!("its count of nodes lasts until {}", local_and_utc(open.occurrence.ends_at, zone)));
        }
    } else if let Some(last) = &report.last {
        below.line(format!("{} closed {}", last.id, local_and_utc(last.ends_at, &last.rules)));
    }
    let mode = match report.mode {
        Mode::Observe => "mode observe: no unattended run starts, even in a window; set mode = \"auto\" to enable them",
        Mode::Approve => "mode approve: unattended runs start after `maint approve`, when all gates pass",
        Mode::Auto => "mode auto: unattended runs start when all gates pass",
    };
    let nodes = if report.max_nodes_per_window == 1 { "node" } else { "nodes" };
    let (takes, most) = (duration(report.expected_duration_seconds), report.max_nodes_per_window);
    let clock = if report.clock == Clock::Given { "as given by --at" } else { report.clock.describe() };
    below.line(mode);
    below.line(format!("a run is expected to take {takes}; at most {most} {nodes} per window"));
    below.line(format!("evaluated at {} ({clock})", report.now));
    if !report.always_open {
        let rows = report.next.iter().map(OccurrenceReport::row);
        text.group().table(&["NEXT", "OPENS", "LATEST START", "CLOSES", "UTC"], rows);
    }
    text.group().table(&["BLACKOUT", "STARTS", "ENDS", "UTC"], report.blackouts.iter().map(blackout_row));
    text
}

fn blackout_row(BlackoutPeriod { name, zone, starts_at, ends_at }: &BlackoutPeriod) -> Vec<String> {
    let both = format!("{} to {}", utc_time(*starts_at), utc_time(*ends_at));
    vec![name.clone(), local(*starts_at, zone), local(*ends_at, zone), both]
}

#[cfg(test)]
mod tests;

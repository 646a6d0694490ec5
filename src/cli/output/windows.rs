//! Output of `maint windows`: whether unattended runs may start now, and when the next windows open.

use std::fmt::Write as _;

use jiff::Timestamp;
use jiff::civil::Date;
use maint_core::api::Status;
use maint_core::config::{Mode, Settings, Zone};
use maint_core::text::duration;
use maint_core::windows::{
    BlackoutPeriod, HORIZON_YEARS, Occurrence, WindowState, local, local_and_utc, local_time, utc_time,
};
use serde::Serialize;

use super::Clock;
use super::header::Header;
use super::table::table;
use crate::cli::terminal::Style;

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
    /// The start of the uninterrupted open period.
    pub since: Timestamp,
    /// The latest time at which a run may start. It may be in the past.
    pub latest_start: Timestamp,
    /// The hard stop.
    pub ends_at: Timestamp,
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
    /// The latest time at which a run may start; `None` if a run takes longer than the open period.
    pub latest_start: Option<Timestamp>,
    /// When it closes.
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
        let to_report = |occurrence: Occurrence| {
            let latest_start = schedule.latest_start(&occurrence);
            OccurrenceReport::new(occurrence, latest_start)
        };
        let (open, last) = match schedule.state(now) {
            WindowState::Closed(closed) => (None, closed.last.map(to_report)),
            WindowState::Open(open) => {
                let (since, latest_start, ends_at) = (open.since, open.latest_start, open.ends_at);
                (Some(OpenPeriodReport { occurrence: to_report(open.occurrence), since, latest_start, ends_at }), None)
            }
        };
        let in_time = open.as_ref().is_some_and(|open| now <= open.latest_start);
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
            open,
            last,
            next: schedule.next(now, UPCOMING_COUNT).into_iter().map(to_report).collect(),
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
                    let blackout = self.blackout_at(self.now).map_or_else(String::new, |blackout| {
                        format!("blackout {} lasts until {}; ", blackout.name, local(blackout.ends_at, &blackout.zone))
                    });
                    (Status::NotApplicable, format!("CLOSED: {blackout}{} opens in {wait}, {opens}", next.window))
                }
            };
        };
        let (window, zone) = (&open.occurrence.window, &open.occurrence.rules);
        let left = duration(open.ends_at.duration_since(self.now).as_secs());
        let cause = self
            .blackout_at(open.ends_at)
            .map_or_else(String::new, |blackout| format!(", for blackout {}", blackout.name));
        let stop = format!("hard stop in {left}, {}{cause}", local_and_utc(open.ends_at, zone));
        if self.now > open.latest_start {
            return (
                Status::Warn,
                format!("TOO LATE: {window} is open, but too little time remains for a run; {stop}"),
            );
        }
        let latest = local_and_utc(open.latest_start, zone);
        let status = if self.may_start { Status::Pass } else { Status::Warn };
        (status, format!("OPEN: {window}, runs may start until {latest}; {stop}"))
    }
}

impl OccurrenceReport {
    fn new(occurrence: Occurrence, latest_start: Option<Timestamp>) -> Self {
        let Occurrence { window, day, starts_at, ends_at, zone, .. } = &occurrence;
        Self {
            id: occurrence.id(),
            window: window.clone(),
            day: *day,
            zone: zone.to_string(),
            starts_at: *starts_at,
            local_start: local(*starts_at, zone),
            latest_start,
            ends_at: *ends_at,
            local_end: local(*ends_at, zone),
            rules: zone.clone(),
        }
    }

    fn row(&self) -> Vec<String> {
        let latest = self.latest_start.map_or_else(|| "never".to_owned(), |at| local_time(at, &self.rules));
        let closes = local_time(self.ends_at, &self.rules);
        let both = format!("{} to {}", utc_time(self.starts_at), utc_time(self.ends_at));
        vec![self.id.clone(), self.local_start.clone(), latest, closes, both]
    }
}

/// Renders the report as text.
pub fn windows(report: &WindowsReport, style: Style) -> String {
    let (status, verdict) = report.verdict();
    let mut text = format!("{} {}\n", style.mark(status), style.status(status, &verdict));
    if let Some(open) = &report.open {
        let since = local_and_utc(open.since, &open.occurrence.rules);
        let _ = writeln!(text, "  window {}, open since {since}", open.occurrence.id);
    } else if let Some(last) = &report.last {
        let _ = writeln!(text, "  {} closed {}", last.id, local_and_utc(last.ends_at, &last.rules));
    }
    let mode = match report.mode {
        Mode::Observe => "mode observe: no unattended run starts, even in a window; set mode = \"auto\" to enable them",
        Mode::Approve => "mode approve: unattended runs start after `maint approve`, when all gates pass",
        Mode::Auto => "mode auto: unattended runs start when all gates pass",
    };
    let nodes = if report.max_nodes_per_window == 1 { "node" } else { "nodes" };
    let _ = writeln!(
        text,
        "  {mode}\n  a run is expected to take {}; at most {} {nodes} per window\n  evaluated at {} ({})",
        duration(report.expected_duration_seconds),
        report.max_nodes_per_window,
        report.now,
        if report.clock == Clock::Given { "as given by --at" } else { report.clock.describe() }
    );
    push_table(
        &mut text,
        &["NEXT", "OPENS", "LATEST START", "CLOSES", "UTC"],
        report.next.iter().map(OccurrenceReport::row),
    );
    push_table(&mut text, &["BLACKOUT", "STARTS", "ENDS", "UTC"], report.blackouts.iter().map(blackout_row));
    text
}

/// Appends a table after an empty line, unless it has no rows.
fn push_table(text: &mut String, head: &[&str], rows: impl Iterator<Item = Vec<String>>) {
    let rows: Vec<Vec<String>> =
        std::iter::once(head.iter().copied().map(str::to_owned).collect()).chain(rows).collect();
    if rows.len() > 1 {
        text.push('\n');
        text.push_str(&table(&rows));
    }
}

fn blackout_row(BlackoutPeriod { name, zone, starts_at, ends_at }: &BlackoutPeriod) -> Vec<String> {
    let both = format!("{} to {}", utc_time(*starts_at), utc_time(*ends_at));
    vec![name.clone(), local(*starts_at, zone), local(*ends_at, zone), both]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::output::testing::at;

    fn report(text: &str, time: &str) -> WindowsReport {
        WindowsReport::new(&Settings::parse(text, "f").expect("settings"), at(time), Clock::Given)
    }

    /// 2026-11-30 is a Monday, and 01:00Z is 02:00 in Berlin.
    const NIGHT: &str =
        r#"windows = [{ name = "night", days = ["mon"], start = "01:30", duration = "2h", zone = "Europe/Berlin" }]"#;

    #[test]
    fn first_line_shows_state_and_times() {
        let auto = |text: &str| format!("mode = \"auto\"\n{text}");
        let rows: [(&str, String, &str, bool, &str); 6] = [
            (
                "open",
                auto(NIGHT),
                "01:00:00",
                true,
                "√ OPEN: night, runs may start until Mon 2026-11-30 03:00 CET (2026-11-30T02:00Z); hard stop in \
                 1h30m, Mon 2026-11-30 03:30 CET (2026-11-30T02:30Z)\n  window night-2026-11-30, open since Mon \
                 2026-11-30 01:30 CET (2026-11-30T00:30Z)\n  mode auto",
            ),
            ("open, and observe", NIGHT.to_owned(), "01:00:00", false, "‼ OPEN: night, runs may start until "),
            ("the last second to start", auto(NIGHT), "02:00:00", true, "√ OPEN: night"),
            (
                "too late",
                auto(NIGHT),
                "02:00:01",
                false,
                "‼ TOO LATE: night is open, but too little time remains for a run; hard stop in 29m59s, Mon",
            ),
            (
                "closed",
                auto(NIGHT),
                "02:30:00",
                false,
                "– CLOSED: night opens in 6d22h, Mon 2026-12-07 01:30 CET (2026-12-07T00:30Z)\n  \
                 night-2026-11-30 closed Mon 2026-11-30 03:30 CET (2026-11-30T02:30Z)\n",
            ),
            (
                "none",
                auto(""),
                "01:00:00",
                false,
                "‼ NEVER: no window is configured, so no unattended run can start\n  mode auto",
            ),
        ];
        for (name, text, time, may_start, expected) in rows {
            let report = report(&text, time);
            assert_eq!(report.may_start, may_start, "{name}");
            let shown = windows(&report, Style::PLAIN);
            assert!(shown.starts_with(expected), "{name}: {shown}");
        }
    }

    #[test]
    fn blackouts_are_named() {
        let rows = [
            ("from = '11-30'", "CLOSED: blackout freeze lasts until Tue 2026-12-01 00:00 UTC; night opens in 6d23h"),
            (
                "from = '11-30 02:00'",
                "hard stop in 1h, Mon 2026-11-30 03:00 CET (2026-11-30T02:00Z), for blackout freeze\n",
            ),
            ("from = '01-01', to = '12-31'", "NEVER: no window opens outside a blackout in the next 10 years, so no"),
            ("from = '11-29'", "  freeze    Mon 2027-11-29 00:00 UTC  Tue 2027-11-30 00:00 UTC  2027-11-29T00:00Z to "),
        ];
        for (dates, expected) in rows {
            let text = format!("{NIGHT}\nblackouts = [{{ name = 'freeze', zone = 'UTC', {dates} }}]");
            let shown = windows(&report(&text, "01:00:00"), Style::PLAIN);
            assert!(shown.contains(expected), "{dates}: {shown}");
        }
    }

    #[test]
    fn adjacent_windows_share_their_time() {
        let two = r#"windows = [
            { name = "a", days = ["mon"], start = "02:00", duration = "20m", zone = "UTC" },
            { name = "b", days = ["mon"], start = "02:20", duration = "20m", zone = "UTC" },
        ]"#;
        let report = report(two, "01:00:00");
        let latest: Vec<Option<Timestamp>> = report.next.iter().take(2).map(|next| next.latest_start).collect();
        assert_eq!(latest, [Some(at("02:10:00")), None]);
        let shown = windows(&report, Style::PLAIN);
        assert!(shown.contains("b-2026-11-30  Mon 2026-11-30 02:20 UTC  never "), "{shown}");
    }
}

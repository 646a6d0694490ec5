//! Determines when a run would start. The plan, the commands and the notifications all take the time from here.

use jiff::Timestamp;
use serde::Serialize;

use super::failures;
use crate::api::Time;
use crate::config::{Mode, Pool, Settings};
use crate::facts::{Facts, MaintenanceSummary, Restriction};
use crate::scheduling::windows::{WindowState, local_and_utc};

/// How many stops in a row are skipped. A failure stops each part of an occurrence that blackouts have split.
const MAX_STOPS: usize = 16;

crate::api::names! {
    /// When a run would start.
    Begin, "begin", {
        /// The windows allow a start now.
        Now = "now",
        /// In a window that is not open yet.
        Window = "window",
        /// Never, because no window allows it.
        Never = "never",
        /// Unknown, because something blocks it that is not expected to end in time.
        Blocked = "blocked",
    }
}

/// When a run would start, based on the windows and the mode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StartTime {
    /// The category.
    pub when: Begin,
    /// Whether it starts without an operator. False in mode `observe`, and without a needed approval.
    pub by_itself: bool,
    /// The window occurrence in which it starts: window name and date.
    #[serde(rename = "opening")]
    pub occurrence: Option<String>,
    /// The earliest start.
    pub at: Option<Timestamp>,
    /// The latest start in that window occurrence; `None` if the window stays open for more than a week.
    pub latest_start: Option<Timestamp>,
    /// A description for users.
    pub message: String,
    /// Why it would never start, if so.
    #[serde(skip)]
    pub why_never: Option<String>,
    /// The earliest unattended start that the windows alone allow.
    #[serde(skip)]
    pub opens: Option<Timestamp>,
}

impl StartTime {
    fn from_begin(when: Begin, message: String) -> Self {
        Self {
            when,
            by_itself: true,
            occurrence: None,
            at: None,
            latest_start: None,
            message,
            why_never: None,
            opens: None,
        }
    }

    /// The same start without a time, because of what blocks it.
    #[must_use]
    pub fn blocked(&self, message: String) -> Self {
        Self { by_itself: false, opens: self.opens, ..Self::from_begin(Begin::Blocked, message) }
    }

    /// The start of a manual run.
    pub fn manual(at: Timestamp) -> Self {
        let message = "as soon as the gates pass: windows do not apply to manual runs".to_owned();
        Self { at: Some(at), by_itself: false, ..Self::from_begin(Begin::Now, message) }
    }

    /// The same start, after the node that precedes it in a rolling reboot, if there is one.
    #[must_use]
    pub fn following(self, node: Option<&str>) -> Self {
        let Some(node) = node else { return self };
        Self { message: format!("after {node} in a rolling reboot, {}", self.message), ..self }
    }

    /// The same start, with what the mode requires.
    #[must_use]
    pub fn in_mode(self, mode: Mode, is_approved: bool) -> Self {
        let message = match mode {
            Mode::Observe if self.when != Begin::Never => {
                format!("{}; however, nothing starts automatically in mode observe", self.message)
            }
            Mode::Approve if !is_approved && self.when != Begin::Never => format!("with an approval, {}", self.message),
            _ => return self,
        };
        Self { by_itself: false, message, ..self }
    }

    fn never(why: String) -> Self {
        let message = format!("never automatically: {why}");
        Self { by_itself: false, why_never: Some(why), ..Self::from_begin(Begin::Never, message) }
    }
}

/// What the start of an unattended run depends on.
#[derive(Debug, Clone, Copy)]
pub struct Starts<'a> {
    /// The facts.
    pub facts: &'a Facts,
    /// The settings.
    pub settings: &'a Settings,
    /// A run as it will have ended, which the facts still show as unfinished.
    pub ending: Option<&'a MaintenanceSummary>,
    /// The current time.
    pub now: Timestamp,
}

impl Starts<'_> {
    /// The node's first start from `at`, whatever the mode. `is_blocked` is whether the open window is closed to it,
    /// and `backoff` is the end of its backoff with a description.
    pub fn of_node(
        &self,
        node: &str,
        at: Timestamp,
        is_blocked: bool,
        backoff: Option<(Timestamp, String)>,
    ) -> StartTime {
        if self.settings.windows.is_empty() {
            return StartTime::never("no window is configured".to_owned());
        }
        let pool = self.facts.nodes.named(node).and_then(|node| self.settings.pool_of(node));
        let mut begins = self.after_failures(pool, at, is_blocked);
        let opens = begins.at;

        if let Some((until, why)) = self.delay(node, backoff)
            && opens.is_some_and(|at| at < until)
        {
            let later = self.after_failures(pool, until, false);
            let when = if later.when == Begin::Now { begins.when } else { later.when };
            begins = StartTime { when, message: format!("{why}; then {}", later.message), ..later };
        }
        StartTime { opens, ..begins }
    }

    /// The last to end of the node's backoff, its hold and the halt, with a description.
    fn delay(&self, node: &str, backoff: Option<(Timestamp, String)>) -> Option<(Timestamp, String)> {
        let Self { facts, settings, now, .. } = *self;
        let halt = match facts.halt(settings, now) {
            Ok(Restriction::Active(halt)) => halt.until.map(|end| (end, format!("halted until {}", Time::from(end)))),
            _ => None,
        };
        let hold = match facts.nodes.named(node).map(|node| node.hold(now)) {
            Some(Restriction::Active(hold)) => {
                hold.until.map(|end| (end, format!("on hold until {}", Time::from(end))))
            }
            _ => None,
        };
        [backoff, halt, hold].into_iter().flatten().max()
    }

    /// The first start in the windows that no failed or held run stops.
    pub fn after_failures(&self, pool: Option<&Pool>, at: Timestamp, blocked: bool) -> StartTime {
        let schedule = self.settings.schedule_of(pool);
        let mut begins = in_windows(self.settings, pool, at, blocked);
        for _ in 0..MAX_STOPS {
            let Some(at) = begins.at else { break };
            let WindowState::Open(open) = schedule.state(at) else { break };
            let stops = self
                .facts
                .runs_with_deleted(self.settings)
                .chain(self.ending)
                .filter_map(|run| failures::stops_until(run, &open, self.settings, at));
            let Some(until) = stops.max() else { break };
            begins = in_windows(self.settings, pool, until, false);
            if begins.when == Begin::Now {
                let until = local_and_utc(until, &open.occurrence.zone);
                let message = format!("not before {until}, because a run failed or was held; then {}", begins.message);
                begins = StartTime { when: Begin::Window, message, ..begins };
            }
        }
        begins
    }
}

fn in_windows(settings: &Settings, pool: Option<&Pool>, at: Timestamp, blocked: bool) -> StartTime {
    let schedule = settings.schedule_of(pool);
    if let WindowState::Open(open) = schedule.state(at)
        && !blocked
        && at <= open.latest_start
    {
        let latest_start = open.has_end.then_some(open.latest_start);
        let latest = latest_start.map(|at| format!(", latest start {}", local_and_utc(at, &open.occurrence.zone)));
        let message =
            format!("when the gates pass: window {} is open{}", open.occurrence.window, latest.unwrap_or_default());
        return StartTime {
            occurrence: Some(open.occurrence.id()),
            at: Some(at),
            latest_start,
            ..StartTime::from_begin(Begin::Now, message)
        };
    }
    match schedule.next_start(at) {
        Some((occurrence, latest)) => {
            let closes = matches!(schedule.state(occurrence.starts_at), WindowState::Open(open) if open.has_end);
            let latest_start = closes.then_some(latest);
            let latest = latest_start.map(|at| format!("; latest start {}", local_and_utc(at, &occurrence.zone)));
            let message = format!(
                "not before {}, when window {} opens{}",
                local_and_utc(occurrence.starts_at, &occurrence.zone),
                occurrence.window,
                latest.unwrap_or_default()
            );
            StartTime {
                occurrence: Some(occurrence.id()),
                at: Some(occurrence.starts_at),
                latest_start,
                ..StartTime::from_begin(Begin::Window, message)
            }
        }
        None => {
            let duration = crate::text::duration(settings.expected_duration_seconds);
            StartTime::never(if schedule.upcoming(at).next().is_some() {
                format!("no window is as long as the expected run duration ({duration})")
            } else {
                "no future window is scheduled".to_owned()
            })
        }
    }
}

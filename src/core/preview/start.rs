//! Determines when a run would start.

use jiff::Timestamp;
use serde::Serialize;

use super::Input;
use crate::api::{Finding, GateId, Reason, Time, Trigger};
use crate::config::{Mode, Pool, Settings};
use crate::facts::Restriction;
use crate::scheduling::failures;
use crate::scheduling::requests::HeldBack;
use crate::windows::{WindowState, local_and_utc};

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
    fn of(when: Begin, message: String) -> Self {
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
        Self { by_itself: false, opens: self.opens, ..Self::of(Begin::Blocked, message) }
    }

    fn never(why: String) -> Self {
        let message = format!("never automatically: {why}");
        Self { by_itself: false, why_never: Some(why), ..Self::of(Begin::Never, message) }
    }
}

pub(super) fn start_time(
    input: &Input<'_>,
    node: &str,
    trigger: Trigger,
    is_approved: bool,
    findings: &[Finding],
    held_back: Option<&HeldBack>,
) -> StartTime {
    let at = input.at.unwrap_or(input.now);
    if trigger == Trigger::Manual {
        let message = "as soon as the gates pass: windows do not apply to manual runs".to_owned();
        return StartTime { at: Some(at), by_itself: false, ..StartTime::of(Begin::Now, message) };
    }
    let settings = input.settings;
    if settings.windows.is_empty() {
        return StartTime::never("no window is configured".to_owned());
    }
    let pool = input.facts.nodes.named(node).and_then(|node| settings.pool_of(node));
    let mut begins = after_failures(input, pool, at, is_window_blocked(findings));
    let opens = begins.at;
    if let Some((until, why)) = delay(input, node, held_back).filter(|(until, _)| opens.is_some_and(|at| at < *until)) {
        let later = after_failures(input, pool, until, false);
        let when = if later.when == Begin::Now { begins.when } else { later.when };
        begins = StartTime { when, message: format!("{why}; then {}", later.message), ..later };
    }
    begins.opens = opens;
    let message = match settings.mode {
        Mode::Observe => format!("{}; however, nothing starts automatically in mode observe", begins.message),
        Mode::Approve if !is_approved && begins.when != Begin::Never => format!("with an approval, {}", begins.message),
        Mode::Approve | Mode::Auto => return begins,
    };
    StartTime { by_itself: false, message, ..begins }
}

/// The last to end of the node's backoff, its hold and the halt, with a description.
fn delay(input: &Input<'_>, node: &str, held_back: Option<&HeldBack>) -> Option<(Timestamp, String)> {
    let Input { facts, settings, now, .. } = *input;
    let halt = match facts.halt(settings, now) {
        Ok(Restriction::Active(halt)) => halt.until.map(|end| (end, format!("halted until {}", Time::from(end)))),
        _ => None,
    };
    let hold = match facts.nodes.named(node).map(|node| node.hold(now)) {
        Some(Restriction::Active(hold)) => hold.until.map(|end| (end, format!("on hold until {}", Time::from(end)))),
        _ => None,
    };
    [held_back.map(|held| (held.until, held.to_string())), halt, hold].into_iter().flatten().max()
}

/// Whether the current window is closed to this node: it is full, has ended or has too little time left.
pub(super) fn is_window_blocked(findings: &[Finding]) -> bool {
    let has_own_end = |finding: &Finding| {
        matches!(finding.reason, Reason::PoolCanaryPending | Reason::PoolSoaking | Reason::WindowStopped)
    };
    findings.iter().any(|finding| finding.gate == GateId::Window && finding.blocks() && !has_own_end(finding))
}

/// The first start in the windows that no failed or held run stops.
pub(super) fn after_failures(input: &Input<'_>, pool: Option<&Pool>, at: Timestamp, blocked: bool) -> StartTime {
    let schedule = input.settings.schedule_of(pool);
    let mut begins = in_windows(input.settings, pool, at, blocked);
    for _ in 0..MAX_STOPS {
        let Some(at) = begins.at else { break };
        let WindowState::Open(open) = schedule.state(at) else { break };
        let stops =
            input.facts.maintenances.valid().filter_map(|run| failures::stops_until(run, &open, input.settings, at));
        let Some(until) = stops.max() else { break };
        begins = in_windows(input.settings, pool, until, false);
        if begins.when == Begin::Now {
            let until = local_and_utc(until, &open.occurrence.zone);
            let message = format!("not before {until}, because a run failed or was held; then {}", begins.message);
            begins = StartTime { when: Begin::Window, message, ..begins };
        }
    }
    begins
}

fn in_windows(settings: &Settings, pool: Option<&Pool>, at: Timestamp, blocked: bool) -> StartTime {
    let schedule = settings.schedule_of(pool);
    let open = match schedule.state(at) {
        WindowState::Open(open) => Some(open),
        WindowState::Closed(_) => None,
    };
    if let Some(open) = open.as_ref().filter(|open| !blocked && at <= open.latest_start) {
        let latest_start = open.has_end.then_some(open.latest_start);
        let latest = latest_start.map(|at| format!(", latest start {}", local_and_utc(at, &open.occurrence.zone)));
        let message =
            format!("when the gates pass: window {} is open{}", open.occurrence.window, latest.unwrap_or_default());
        return StartTime {
            occurrence: Some(open.occurrence.id()),
            at: Some(at),
            latest_start,
            ..StartTime::of(Begin::Now, message)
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
                ..StartTime::of(Begin::Window, message)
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

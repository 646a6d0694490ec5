//! Says in one line what happens in the next window.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp, Zoned};

use super::{Expectation, NodeForecast, SAME_TIME_SECONDS};
use crate::api::{POWER_OFF_SCOPE, Phase, Reason, Status, after};
use crate::config::{Scope, Zone};
use crate::preview::need::{Need, kured_silent_until};
use crate::preview::{Input, LeftOutCause, NightWindow};
use crate::scheduling::windows::local_time;
use crate::text::{list, plural};

/// The most nodes that one sentence names.
const MAX_NAMED: usize = 4;
/// The local hours in which a window does not open "tonight".
const DAYTIME: std::ops::Range<i8> = 6..18;

/// What a sentence says about its nodes, in the order of the sentences.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    Running,
    Paused,
    Reboots,
    Delayed,
    RepeatsSurge,
    Maintained,
    Held,
    NeedsFix,
    Halted,
    OnHold,
    Observed,
    NeedsApproval,
    Unknown,
    Blocked,
    Later,
}

impl Fate {
    /// `is_due` says that a node without a blocker would start now.
    fn for_node(input: &Input<'_>, node: &NodeForecast, is_due: bool) -> Option<Self> {
        let is_later = node.not_before > Some(after(input.at.unwrap_or(input.now), SAME_TIME_SECONDS));
        let is_delayed = if is_due { is_later || !node.blockers.is_empty() } else { is_later && is_manual(node) };
        Some(match node.expected {
            Expectation::NotNeeded => return None,
            Expectation::InFlight if node.phase == Some(Phase::Held.into()) => Self::Held,
            Expectation::InFlight if node.is_paused => Self::Paused,
            Expectation::InFlight => Self::Running,
            Expectation::Starts if !node.failed_surges.is_empty() => Self::RepeatsSurge,
            Expectation::Starts if is_delayed => Self::Delayed,
            Expectation::Starts if node.need.as_ref().is_some_and(|need| is_reboot(&need.scope, input)) => {
                Self::Reboots
            }
            Expectation::Starts => Self::Maintained,
            Expectation::Unknown => Self::Unknown,
            Expectation::Waits if node.needs_user() => Self::NeedsFix,
            Expectation::Waits if node.is_blocked_by(Reason::Halted) => Self::Halted,
            Expectation::Waits if node.is_blocked_by(Reason::NodeOnHold) => Self::OnHold,
            Expectation::Waits => match node.obstacle {
                Some(LeftOutCause::Mode | LeftOutCause::NoWindow) if node.is_blocked_by(Reason::ObserveMode) => {
                    Self::Observed
                }
                Some(LeftOutCause::Mode) => Self::NeedsApproval,
                Some(LeftOutCause::Blocked) => Self::Blocked,
                _ => Self::Later,
            },
        })
    }

    /// The status, and the rest of the sentence after one node and after several.
    const fn words(self) -> (Status, &'static str, &'static str) {
        match self {
            Self::Running => (Status::Pass, "is being maintained", "are being maintained"),
            Self::Paused => (Status::Warn, "is paused, because maint is halted", "are paused, because maint is halted"),
            Self::Reboots => (Status::Pass, "reboots", "reboot"),
            Self::Delayed => (Status::Pass, "is expected to start after a wait", "are expected to start after a wait"),
            Self::RepeatsSurge => {
                (Status::Warn, "retries a failed surge, and may fail again", "retry failed surges, and may fail again")
            }
            Self::Maintained => (Status::Pass, "is maintained", "are maintained"),
            Self::Held => (Status::Block, "is held, and needs you", "are held, and need you"),
            Self::NeedsFix => (Status::Block, "cannot reboot, and needs you", "cannot reboot, and need you"),
            Self::Halted => (Status::Warn, "waits, because maint is halted", "wait, because maint is halted"),
            Self::OnHold => (Status::Warn, "is on hold", "are on hold"),
            Self::Observed => (Status::Warn, "waits, because the mode is observe", "wait, because the mode is observe"),
            Self::NeedsApproval => (Status::Warn, "needs your approval", "need your approval"),
            Self::Unknown => (Status::Unknown, "could not be evaluated", "could not be evaluated"),
            Self::Blocked => (Status::Warn, "is blocked for now", "are blocked for now"),
            Self::Later => (Status::Warn, "waits for a later window", "wait for a later window"),
        }
    }

    /// The sentence about these nodes.
    fn sentence(self, names: &[&str]) -> String {
        let (_, one, many) = self.words();
        format!("{} {}.", list(names, MAX_NAMED), plural(names.len(), one, many))
    }
}

/// A power-off ends with a new boot too, but the node may stay off for hours.
fn is_reboot(scope: &str, input: &Input<'_>) -> bool {
    scope != POWER_OFF_SCOPE && Scope::find(input.settings, scope).is_ok_and(|scope| scope.reboots)
}

fn is_manual(node: &NodeForecast) -> bool {
    node.need.as_ref().is_some_and(Need::is_manual)
}

/// The worst status and the headline.
pub(super) fn summarize(
    input: &Input<'_>,
    window: Option<&NightWindow>,
    unknown: Option<&str>,
    nodes: &[NodeForecast],
) -> (Status, String) {
    let when = window.map_or_else(|| "No window".to_owned(), |window| name(window, input.at.unwrap_or(input.now)));
    if let Some(why) = unknown {
        return (Status::Unknown, format!("{when}: it is unknown which nodes reboot: {why}."));
    }

    // A run in flight is the first thing that the headline names, and explains why the others wait.
    let is_idle = nodes.iter().all(|node| node.expected != Expectation::InFlight);
    let is_ahead = window.is_some_and(|window| window.starts_at > input.now);
    let closes_at = window.and_then(|window| window.closes_at);

    // That run and manual ones ignore the windows, so they are named with a window only while it is open.
    let [mut earlier, mut groups, mut later]: [BTreeMap<Fate, Vec<&str>>; 3] = Default::default();
    for node in nodes {
        let Some(fate) = Fate::for_node(input, node, is_idle && (!is_ahead || is_manual(node))) else { continue };
        let part = match node.starts_at {
            Some(_) if is_manual(node) && is_ahead => &mut earlier,
            Some(start) if is_manual(node) && closes_at.is_some_and(|closes| closes <= start) => &mut later,
            None if is_ahead && matches!(fate, Fate::Running | Fate::Paused) => &mut earlier,
            _ => &mut groups,
        };
        part.entry(fate).or_default().push(&node.node);
    }

    let before: String = earlier.iter().map(|(fate, names)| fate.sentence(names) + " ").collect();
    let no_node = if before.is_empty() { "no node" } else { "no other node" };

    let zone = window.map_or(Zone::UTC, |window| window.time_zone.clone());
    let may_ask = nodes.iter().any(|node| node.expected == Expectation::NotNeeded);
    let kured_asks_from = kured_silent_until(input)
        .filter(|at| groups.is_empty() || (may_ask && window.is_some_and(|window| *at <= window.latest_start)));
    let lead = match groups.keys().next() {
        None if !later.is_empty() => Some("no start is planned so far.".to_owned()),
        None if kured_asks_from.is_some() => Some("no request so far.".to_owned()),
        // A request can still arrive in an open window.
        None if window.is_some() && !is_ahead => Some(format!("so far, {no_node} needs a reboot.")),
        // The next window matters only to a node that waits for it.
        None if window.is_some() => {
            let sentence = if before.is_empty() { "No node needs a reboot." } else { "No other node needs a reboot." };
            return (worst_status(earlier.keys()), before + sentence);
        }
        None => Some(format!("{no_node} needs a reboot.")),
        Some(first) if *first > Fate::Maintained && !groups.contains_key(&Fate::Unknown) => {
            Some(format!("{no_node} reboots."))
        }
        Some(_) => None,
    };

    let mut sentences = Vec::from_iter(lead);
    sentences.extend(groups.iter().map(|(fate, names)| fate.sentence(names)));
    sentences.extend(later.iter().map(|(fate, names)| format!("After the window, {}", fate.sentence(names))));
    if may_order_differ(input, nodes) {
        sentences.push("The order in a zone can differ.".to_owned());
    }
    if let Some(at) = kured_asks_from {
        sentences.push(format!("kured asks only from {}.", local_time(at, &zone)));
    }

    let fates = earlier.keys().chain(groups.keys()).chain(later.keys());
    (worst_status(fates), format!("{before}{when}: {}", sentences.join(" ")))
}

fn worst_status<'a>(fates: impl Iterator<Item = &'a Fate>) -> Status {
    fates.map(|fate| fate.words().0).max().unwrap_or(Status::Pass)
}

/// Whether the service may start the nodes in another order than the forecast has.
fn may_order_differ(input: &Input<'_>, nodes: &[NodeForecast]) -> bool {
    let waiting = nodes.iter().filter(|node| node.expected != Expectation::NotNeeded).count();
    let queue = input.queue();
    nodes.iter().any(|node| node.expected == Expectation::Starts && !queue.keeps_order(&node.node, waiting))
}

/// `Tonight 02:00-05:00 CET`, `Window of Sat 2026-12-05 02:00-05:00 CET` or `Now, until Mon 05:00 CET`.
fn name(window: &NightWindow, now: Timestamp) -> String {
    let NightWindow { starts_at, closes_at, time_zone, .. } = window;
    let Some(ends_at) = closes_at else {
        return if *starts_at <= now {
            "Now".to_owned()
        } else {
            format!("From {}", local_time(*starts_at, time_zone))
        };
    };
    if *starts_at <= now {
        return format!("Now, until {}", local_time(*ends_at, time_zone));
    }
    let [from, to] = [starts_at, ends_at].map(|at| at.to_zoned(time_zone.rules().clone()));
    let day = SignedDuration::from_hours(24);
    let from = from.strftime(if is_tonight(&from, now) { "Tonight %H:%M" } else { "Window of %a %Y-%m-%d %H:%M" });
    let to = to.strftime(if ends_at.duration_since(*starts_at) < day { "-%H:%M %Z" } else { " to %a %H:%M %Z" });
    format!("{from}{to}")
}

/// Whether `start` is in today's night hours, or in tomorrow's early ones once today's have passed.
fn is_tonight(start: &Zoned, now: Timestamp) -> bool {
    let now = now.to_zoned(start.time_zone().clone());
    if start.date() == now.date() {
        return !DAYTIME.contains(&start.hour());
    }

    let is_tomorrow = now.date().tomorrow().is_ok_and(|tomorrow| start.date() == tomorrow);
    is_tomorrow && start.hour() < DAYTIME.start && now.hour() >= DAYTIME.start
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_night_after_this_one_is_not_tonight() {
        let at = |time: &str| format!("2026-12-{time}:00Z").parse::<Timestamp>().expect("a time");
        for (now, start, expected) in [
            ("01T12:00", "01T22:00", true),
            ("01T12:00", "02T02:00", true),
            ("01T23:00", "02T02:00", true),
            ("02T01:00", "02T02:00", true),
            ("02T02:30", "03T02:00", false),
            ("01T22:30", "02T22:00", false),
            ("01T09:00", "01T12:00", false),
            ("01T12:00", "03T02:00", false),
        ] {
            let zoned = at(start).to_zoned(jiff::tz::TimeZone::UTC);
            assert_eq!(is_tonight(&zoned, at(now)), expected, "{start} at {now}");
        }
    }
}

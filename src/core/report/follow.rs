//! Output for following a run: one line per event, and a live status line.

use jiff::Timestamp;

use super::draining::{Key, Progress};
use super::kured;
use super::waiting::{self, PrintedWaits};
use crate::api::v1alpha1::{Maintenance, TimelineEntry};
use crate::api::{Action, Phase, Time};
use crate::config::RunSettings;
use crate::text::duration;
use crate::{code, command};

/// A line about a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FollowLine {
    /// When it happened. An instruction has no time.
    pub at: Option<Timestamp>,
    /// The phase that the line starts with, if this version knows it.
    pub phase: Option<Phase>,
    /// The text.
    pub text: String,
}

/// Tracks what was already printed.
#[derive(Debug, Clone)]
pub struct Follow {
    started_at: Timestamp,
    last: Option<TimelineEntry>,
    settings: Option<RunSettings>,
    waits: PrintedWaits,
    go_printed: bool,
    kured: Option<&'static str>,
    drain: Key,
}

impl Follow {
    /// Follows a run from its first event. Elapsed times are measured from `started_at`.
    pub fn from_start(started_at: Timestamp) -> Self {
        Self {
            started_at,
            last: None,
            settings: None,
            waits: PrintedWaits::default(),
            go_printed: false,
            kured: None,
            drain: (0, None, None),
        }
    }

    /// Follows a run from its current state. Elapsed times are measured from `started_at`.
    pub fn from_here(maintenance: &Maintenance, started_at: Timestamp) -> Self {
        let last = maintenance.status.as_ref().and_then(|status| status.timeline.last()).cloned();
        Self { last, ..Self::from_start(started_at) }
    }

    /// Adds the leader's settings, if they are known, which say how long the gates must pass.
    #[must_use]
    pub fn with_settings(self, settings: Option<&RunSettings>) -> Self {
        Self { settings: settings.cloned(), ..self }
    }

    /// The lines since the last call, such as `+1m23s Draining: cordoned; evicting pods`.
    pub fn new_lines(&mut self, maintenance: &Maintenance, now: Timestamp) -> Vec<String> {
        let entries = self.new_entries(maintenance, now).into_iter();
        entries
            .map(|FollowLine { at, text, .. }| match at {
                Some(at) => format!("{} {text}", self.elapsed(at)),
                None => text,
            })
            .collect()
    }

    /// The same lines as [`Self::new_lines`], with each time, if any, separate from the text.
    pub fn new_entries(&mut self, maintenance: &Maintenance, now: Timestamp) -> Vec<FollowLine> {
        let Some(status) = &maintenance.status else { return Vec::new() };
        let mut lines: Vec<FollowLine> = self
            .after_last(&status.timeline)
            .iter()
            .map(|entry| {
                let text = format!("{}: {}", entry.phase.as_str(), entry.message);
                FollowLine { at: Some(entry.at.instant().unwrap_or(now)), phase: entry.phase.get().ok(), text }
            })
            .collect();
        if let Some(last) = status.timeline.last() {
            self.last = Some(last.clone());
        }
        let phase = maintenance.phase();
        let current = |text: String| FollowLine { at: Some(now), phase: Some(phase), text: format!("{phase}: {text}") };
        let of_kured = kured::waits_for(maintenance);
        let key = of_kured.as_ref().map(|wait| wait.key);
        if let Some(wait) = of_kured
            && key != self.kured
        {
            lines.push(current(wait.describe(now)));
        }
        self.kured = key;
        if let Some(progress) = Progress::read(maintenance)
            && progress.key() != self.drain
        {
            let blockers = progress.blockers();
            let blockers = if blockers.is_empty() { blockers } else { format!("; {blockers}") };
            lines.push(current(format!("{}{blockers}", progress.count())));
            self.drain = progress.key();
        }
        let waits = waiting::waits(maintenance, self.settings.as_ref());
        lines.extend(self.waits.due(phase, waits, now).into_iter().map(current));
        if waits_for_user(maintenance) && !self.go_printed {
            // Print the GO directly, so that it does not depend on notification delivery.
            let (node, name) = (&maintenance.spec.node_name, maintenance.metadata.name.as_deref().unwrap_or_default());
            let then = if needs_done(maintenance) {
                format!(", then run: {}", command!("maint done {name}"))
            } else {
                "; the run continues when the node has booted".to_owned()
            };
            let text = format!("GO: perform the maintenance on {node} now{then}");
            lines.push(FollowLine { at: None, phase: None, text });
            self.go_printed = true;
        }
        lines
    }

    /// The live status line for a terminal: elapsed time, phase, and the deadline or what the run waits for.
    pub fn live(&self, maintenance: &Maintenance, now: Timestamp) -> String {
        let elapsed = self.elapsed(now);
        let Some(status) = &maintenance.status else {
            return format!("{elapsed} waiting for a leader to pick up the request");
        };
        let phase = maintenance.phase();
        let mut line = format!("{elapsed} {phase}");
        let progress = Progress::read(maintenance);
        if let Some(progress) = &progress {
            line = format!("{line}, {}", progress.count());
        }
        if let Some(wait) = kured::waits_for(maintenance) {
            line = format!("{line}: {}", wait.describe(now));
        } else if let Some(wait) = waiting::waits(maintenance, self.settings.as_ref()).first() {
            line = format!("{line}: {}", wait.text);
        } else if phase == Phase::Pending && status.storage_wait.is_some() {
            line.push_str(": waiting for Longhorn to stay healthy");
        } else if phase == Phase::Pending {
            line.push_str(": evaluating the gates");
        }
        if waits_for_user(maintenance) {
            let done = format!("run {}", code!("maint done {}", maintenance.name()));
            let then = if needs_done(maintenance) { done.as_str() } else { "boot the node" };
            line = format!("{line}, waiting for you to perform the maintenance and {then}");
        }
        if status.halted_since.is_some() {
            return format!("{line}, halted until {}", code!("maint unhalt"));
        }
        if let Some(deadline) = status.deadline.as_ref().and_then(Time::instant) {
            let left = deadline.duration_since(now).as_secs();
            let until = if left > 0 { format!("{} left", duration(left)) } else { "passed".to_owned() };
            // During a drain, save the space for the pods.
            line = match &progress {
                Some(_) => format!("{line}, {until}"),
                None => format!("{line}, deadline {} ({until})", deadline.strftime("%H:%M:%SZ")),
            };
        }
        match progress.map(|progress| progress.blockers()) {
            Some(blockers) if !blockers.is_empty() => format!("{line}: {blockers}"),
            _ => line,
        }
    }

    /// `+1m23s`
    fn elapsed(&self, at: Timestamp) -> String {
        format!("+{}", duration(at.duration_since(self.started_at).as_secs()))
    }

    /// The entries after the last printed one. A long timeline loses entries in the middle, so an index would be
    /// unreliable.
    fn after_last<'t>(&self, timeline: &'t [TimelineEntry]) -> &'t [TimelineEntry] {
        let Some(last) = &self.last else { return timeline };
        let from = match timeline.iter().rposition(|entry| entry == last) {
            Some(index) => index + 1,
            None => timeline.iter().rposition(|entry| entry.at <= last.at).map_or(0, |index| index + 1),
        };
        timeline.get(from..).unwrap_or_default()
    }
}

/// Only a user can tell that work without a reboot has ended. A reboot shows in the node's boot ID.
fn needs_done(maintenance: &Maintenance) -> bool {
    !maintenance.status.as_ref().is_some_and(|status| status.reboots)
}

/// Whether the run waits for the user to perform an external action.
fn waits_for_user(maintenance: &Maintenance) -> bool {
    let spec = &maintenance.spec;
    maintenance.phase() == Phase::Returning
        && spec.action == Action::External
        && !spec.command_waits
        && spec.action_done.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::migration::tests::with_pods;
    use crate::api::v1alpha1::FindingStatus;
    use crate::report::testing::{at, maintenance};
    use crate::text::command::plain;

    fn entry(at: &str, phase: &str, message: &str) -> TimelineEntry {
        TimelineEntry { at: at.into(), phase: phase.into(), message: message.into() }
    }

    fn finding(reason: &str, message: &str) -> FindingStatus {
        FindingStatus {
            gate: "longhorn-volumes".into(),
            status: "block".into(),
            reason: reason.into(),
            message: message.into(),
            ..FindingStatus::default()
        }
    }

    #[test]
    fn each_entry_is_printed_once_with_its_time() {
        let mut follow = Follow::from_start(at("01:00:00"));
        let mut run = maintenance("Pending", |_| {});
        run.status = None;
        assert!(follow.new_lines(&run, at("01:00:01")).is_empty(), "no leader yet");
        run = maintenance("Draining", |status| {
            status.timeline = vec![
                entry("2026-11-30T01:00:00Z", "Pending", "requested"),
                entry("2026-11-30T01:01:23Z", "Draining", "cordoned; evicting pods"),
            ];
        });
        let expected = ["+0s Pending: requested", "+1m23s Draining: cordoned; evicting pods"];
        assert_eq!(follow.new_lines(&run, at("01:02:00")), expected);
        assert!(follow.new_lines(&run, at("01:02:01")).is_empty(), "already printed");
    }

    #[test]
    fn truncated_timeline_continues_after_the_last_entry() {
        let mut run = maintenance("Settling", |status| {
            status.timeline =
                vec![entry("2026-11-30T01:00:00Z", "Pending", "a"), entry("2026-11-30T01:05:00Z", "x", "b")];
        });
        let mut follow = Follow::from_here(&run, at("01:05:00"));
        assert!(follow.new_lines(&run, at("01:05:01")).is_empty(), "existing entries are not printed");
        let status = run.status.as_mut().expect("a status");
        status.timeline.pop();
        status.timeline.push(entry("2026-11-30T01:06:00Z", "Settling", "c"));
        assert_eq!(follow.new_lines(&run, at("01:06:01")), ["+1m Settling: c"]);
    }

    #[test]
    fn wait_reason_is_printed_only_when_it_changes() {
        let mut follow = Follow::from_start(at("01:00:00"));
        let mut run =
            maintenance("Pending", |status| status.findings = vec![finding("LonghornVolumeRebuilding", "for 1s")]);
        let entries = follow.new_lines(&run, at("01:00:10"));
        assert_eq!(entries, ["+10s Pending: waiting for longhorn-volumes (LonghornVolumeRebuilding): for 1s"]);
        run.status.as_mut().expect("a status").findings = vec![finding("LonghornVolumeRebuilding", "for 2s")];
        assert!(follow.new_lines(&run, at("01:00:11")).is_empty(), "only its age changed");
        run.status.as_mut().expect("a status").findings = vec![finding("LonghornVolumeFaulted", "lost")];
        assert_eq!(follow.new_lines(&run, at("01:00:12")).len(), 1, "another reason");
    }

    #[test]
    fn drain_is_printed_on_state_changes_not_per_pod() {
        let mut follow = Follow::from_start(at("01:00:00"));
        let mut new_lines = |left: i64, waiting: &[&str], time: &str| {
            let waiting = waiting.iter().map(|line| (*line).to_owned()).collect();
            let run = maintenance("Draining", |s| {
                s.drain = Some(with_pods(crate::api::v1alpha1::DrainStatus {
                    planned: 8,
                    left,
                    waiting,
                    ..Default::default()
                }));
            });
            follow.new_lines(&run, at(time))
        };
        let ending = "shop/web-1 is terminating, due 2026-11-30T01:00:50Z";
        let blocked = "shop/db-0 is blocked by budget shop/db, since 2026-11-30T01:00:20Z: it needs 2";
        assert!(new_lines(8, &[ending], "01:00:10").is_empty(), "the timeline already shows the start");
        assert!(new_lines(7, &[ending], "01:00:11").is_empty(), "one pod");
        assert_eq!(new_lines(6, &[ending], "01:00:12"), ["+12s Draining: 2 of 8 pods evicted"]);
        let expected = format!("+20s Draining: 2 of 8 pods evicted; {blocked}");
        assert_eq!(new_lines(6, &[ending, blocked], "01:00:20"), [expected]);
        assert!(new_lines(5, &[blocked], "01:00:21").is_empty(), "the same pod is blocked");
        assert_eq!(new_lines(0, &[], "01:00:40"), ["+40s Draining: 8 of 8 pods evicted"]);
        let run = maintenance("Draining", |s| {
            s.deadline = Some("2026-11-30T01:30:00Z".into());
            let waiting = vec![blocked.into()];
            s.drain = Some(with_pods(crate::api::v1alpha1::DrainStatus {
                planned: 12,
                left: 3,
                waiting,
                ..Default::default()
            }));
        });
        let expected = format!("+1m Draining, 9 of 12 pods evicted, 29m left: {blocked}");
        assert_eq!(follow.live(&run, at("01:01:00")), expected);
    }

    #[test]
    fn go_is_printed_once() {
        let mut follow = Follow::from_start(at("01:00:00"));
        let mut run = maintenance("Acting", |_| {});
        run.spec.action = "external".into();
        assert!(follow.new_lines(&run, at("01:00:01")).is_empty(), "no go yet");
        run.status.as_mut().expect("a status").phase = "Returning".into();
        assert_eq!(
            follow.new_lines(&run, at("01:00:02")).iter().map(|line| plain(line)).collect::<Vec<_>>(),
            ["GO: perform the maintenance on worker2 now; the run continues when the node has booted"]
        );
        run.status.as_mut().expect("a status").reboots = false;
        let lines = Follow::from_start(at("01:00:00")).new_lines(&run, at("01:00:02"));
        assert_eq!(plain(&lines[0]), "GO: perform the maintenance on worker2 now, then run: maint done worker2-x7k2m");
        assert!(follow.new_lines(&run, at("01:00:03")).is_empty(), "already printed");
        run.spec.command_waits = true;
        assert!(Follow::from_start(at("01:00:00")).new_lines(&run, at("01:00:04")).is_empty(), "a program acts");
    }

    #[test]
    fn the_live_line_at_each_phase() {
        let follow = Follow::from_start(at("01:00:00"));
        let mut none = maintenance("Pending", |_| {});
        none.status = None;
        let mut warned = finding("X", "y");
        warned.status = "warn".into();
        let rows = vec![
            ("no leader", none, "+1m waiting for a leader to pick up the request"),
            ("not blocked", maintenance("Pending", |s| s.findings = vec![warned]), "+1m Pending: evaluating the gates"),
            (
                "blocked",
                maintenance("Pending", |s| s.findings = vec![finding("LonghornVolumeFaulted", "v is faulted")]),
                "+1m Pending: waiting for longhorn-volumes (LonghornVolumeFaulted): v is faulted",
            ),
            (
                "draining",
                maintenance("Draining", |s| {
                    s.deadline = Some("2026-11-30T01:30:00Z".into());
                    s.drain = Some(crate::api::v1alpha1::DrainStatus { planned: 12, left: 3, ..Default::default() });
                }),
                "+1m Draining, 9 of 12 pods evicted, 29m left",
            ),
            (
                "late",
                maintenance("Returning", |s| s.deadline = Some("2026-11-30T01:00:30Z".into())),
                "+1m Returning, deadline 01:00:30Z (passed)",
            ),
            (
                "halted",
                maintenance("Acting", |s| s.halted_since = Some("2026-11-30T01:00:30Z".into())),
                "+1m Acting, halted until `maint unhalt`",
            ),
        ];
        for (row, run, expected) in rows {
            assert_eq!(plain(&follow.live(&run, at("01:01:00"))), expected, "{row}");
        }
    }
}

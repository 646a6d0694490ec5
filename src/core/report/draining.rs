//! Derives the progress of a drain from the status, for following a run.

use crate::api::Phase;
use crate::api::record::{FindingRecord, Maintenance};
use crate::text::sanitize;

/// Marks a pod that waits for an earlier wave, whose name follows. See [`crate::drain::Wait`].
const BEHIND: &str = " waits for the pods before it (";
/// Mark pods that are being evicted. They do not count as blocked until they are overdue.
const LEAVING: [&str; 3] = [" is terminating, due ", " is being evicted", " was evicted"];

/// The progress of a drain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Progress {
    gone: i64,
    planned: i64,
    /// The current wave, if a later one is waiting.
    wave: Option<String>,
    /// The first blocked pod, with the cause and its start time.
    blocked: Option<String>,
    /// The number of other blocked pods.
    more: usize,
}

/// A new line is printed only when this key changes. The counts alone change too often.
pub(super) type Key = (i64, Option<String>, Option<String>);

impl Progress {
    /// The progress of a run in Draining.
    pub(super) fn of(record: &Maintenance) -> Option<Self> {
        let status = record.status.as_ref()?;
        let drain = status.drain.as_ref().filter(|_| record.phase() == Phase::Draining)?;
        // No eviction is sent while a gate blocks, so the last responses are out of date.
        let is_evicting = !status.findings.iter().any(FindingRecord::blocks);
        let behind = |line: &&String| line.contains(BEHIND);
        let wave = drain.waiting.iter().find(behind).and_then(|line| wave_of(line));
        let held = |line: &&String| is_evicting && !behind(line) && !LEAVING.iter().any(|on| line.contains(on));
        let mut held = drain.waiting.iter().filter(held);
        Some(Self {
            // The remaining pods include those that arrived after the drain started.
            gone: (drain.planned - drain.left).max(0),
            planned: drain.planned,
            wave,
            blocked: held.next().map(|line| sanitize(line)),
            more: held.count(),
        })
    }

    /// Changes with each quarter of the pods, with the wave, and with the blocked pod or its cause.
    pub(super) fn key(&self) -> Key {
        let quarter = if self.planned > 0 { self.gone.saturating_mul(4) / self.planned } else { 0 };
        let lead = self.blocked.as_ref().map(|line| line.split(", since ").next().unwrap_or(line).to_owned());
        (quarter, self.wave.clone(), lead)
    }

    /// `9 of 12 pods evicted, wave ordinary`
    pub(super) fn count(&self) -> String {
        let wave = self.wave.as_ref().map_or_else(String::new, |wave| format!(", wave {}", sanitize(wave)));
        format!("{} of {} evicted{wave}", self.gone, crate::text::count(self.planned, "pod"))
    }

    /// What blocks the drain, or an empty string.
    pub(super) fn blockers(&self) -> String {
        let Some(held) = &self.blocked else { return String::new() };
        let more = if self.more > 0 { format!("; and {} more", self.more) } else { String::new() };
        format!("{held}{more}")
    }
}

fn wave_of(line: &str) -> Option<String> {
    let (_, rest) = line.split_once(BEHIND)?;
    // The wave name may include an order in its own parentheses.
    let (wave, _) = rest.split_once("), since ").or_else(|| rest.rsplit_once(')'))?;
    Some(wave.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::record::DrainRecord;
    use crate::drain::{WaitReason, Wave, WaveKind};
    use crate::report::testing::{at, record};

    fn progress(planned: i64, left: i64, waiting: &[&str]) -> Progress {
        let waiting = waiting.iter().map(|line| (*line).to_owned()).collect();
        let run =
            record("Draining", |s| s.drain = Some(DrainRecord { planned, left, waiting, ..DrainRecord::default() }));
        Progress::of(&run).expect("it drains")
    }

    /// The status stores sentences, so the markers must match the text that the drain writes.
    #[test]
    fn markers_match_the_drain_messages() {
        let (due, wave) = (at("01:00:50"), Wave { order: 0, kind: WaveKind::Ordinary, own: false });
        let rows = [
            (WaitReason::Terminating { due, finalizers: Vec::new() }, true, None),
            (WaitReason::Evicting, true, None),
            (WaitReason::InFlight, true, None),
            (WaitReason::Accepted, true, None),
            (WaitReason::Stuck { due, finalizers: Vec::new(), kubelet_unresponsive: false }, false, None),
            (WaitReason::Completion, false, None),
            (WaitReason::Queued, false, None),
            (WaitReason::Wave { first: wave }, false, Some("ordinary")),
        ];
        for (wait, on_its_way, behind) in rows {
            let line = format!("shop/web-1 {}, since 2026-11-30T01:00:00Z", wait.summary());
            let found = progress(2, 1, &[&line]);
            assert_eq!(found.wave.as_deref(), behind, "{line}");
            assert_eq!(found.blocked.is_none(), on_its_way || behind.is_some(), "{line}");
        }
    }

    #[test]
    fn reports_count_wave_and_blocked_pod() {
        let blocked =
            "shop/db-0 is blocked by budget shop/db, since 2026-11-30T01:00:20Z: it needs 2 healthy pods and has 2";
        let ending = "shop/web-1 is terminating, due 2026-11-30T01:00:50Z";
        let behind =
            |wave: &str| format!("kube-system/dns waits for the pods before it ({wave}), since 2026-11-30T01:00:00Z");
        let (ordinary, ordered) = (behind("ordinary"), behind("ordinary (order 3)"));
        let stuck = "shop/web-1 is stuck terminating, due 2026-11-30T01:00:50Z: waiting for finalizers (x)";
        let rows: [(&str, Progress, &str, &str); 7] = [
            ("on the way", progress(12, 3, &[ending]), "9 of 12 pods evicted", ""),
            ("a wave", progress(12, 3, &[ending, &ordinary]), "9 of 12 pods evicted, wave ordinary", ""),
            ("a wave of a rule", progress(12, 3, &[&ordered]), "9 of 12 pods evicted, wave ordinary (order 3)", ""),
            ("blocked", progress(12, 3, &[ending, blocked, &ordinary]), "9 of 12 pods evicted, wave ordinary", blocked),
            ("stuck", progress(2, 1, &[stuck]), "1 of 2 pods evicted", stuck),
            ("more came", progress(2, 3, &[]), "0 of 2 pods evicted", ""),
            ("done", progress(2, 0, &[]), "2 of 2 pods evicted", ""),
        ];
        for (row, progress, count, held) in rows {
            assert_eq!((progress.count().as_str(), progress.blockers().as_str()), (count, held), "{row}");
        }
        let two = progress(3, 2, &[blocked, stuck]);
        assert!(two.blockers().ends_with("and has 2; and 1 more"), "{}", two.blockers());
    }

    #[test]
    fn key_ignores_minor_changes() {
        let blocked = |since: &str, has: &str| {
            format!("shop/db-0 is blocked by budget shop/db, since 2026-11-30T{since}Z: it needs 2 and has {has}")
        };
        let first = progress(100, 60, &[&blocked("01:00:20", "1")]).key();
        assert_eq!(first, progress(100, 51, &[&blocked("01:00:20", "2")]).key(), "numbers");
        assert_ne!(first, progress(100, 50, &[&blocked("01:00:20", "1")]).key(), "half of them");
        assert_ne!(first, progress(100, 60, &[]).key(), "no longer blocked");
    }

    #[test]
    fn other_phases_have_no_progress() {
        let run = record("Acting", |s| s.drain = Some(DrainRecord { planned: 2, ..DrainRecord::default() }));
        assert_eq!(Progress::of(&run), None);
        assert_eq!(Progress::of(&record("Draining", |_| {})), None);
    }
}

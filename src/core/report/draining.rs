//! Derives the progress of a drain from the status, for following a run.

use crate::api::Phase;
use crate::api::v1alpha1::{FindingStatus, Maintenance, PodWait, RemainingPod};

/// The progress of a drain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Progress {
    gone: i64,
    planned: i64,
    /// The current wave, if a later one is waiting.
    wave: Option<String>,
    /// The first blocked pod, and its line.
    blocked: Option<(RemainingPod, String)>,
    /// The number of other blocked pods.
    more: usize,
}

/// A new line is printed only when this key changes. The counts alone change too often.
pub(super) type Key = (i64, Option<String>, Option<String>);

impl Progress {
    /// The progress of a run in Draining.
    pub(super) fn read(maintenance: &Maintenance) -> Option<Self> {
        if maintenance.phase() != Phase::Draining {
            return None;
        }

        let status = maintenance.status.as_ref()?;
        let drain = status.drain.as_ref()?;
        // No eviction is sent while a gate blocks, so the last responses are out of date.
        let is_evicting = !status.findings.iter().any(FindingStatus::blocks);
        let mut held = drain
            .remaining()
            .filter(|(pod, _)| is_evicting && !matches!(pod.state.get(), Ok(PodWait::Wave | PodWait::Leaving)));
        Some(Self {
            // The remaining pods include those that arrived after the drain started.
            gone: (drain.planned - drain.left).max(0),
            planned: drain.planned,
            wave: drain.remaining().find_map(|(pod, _)| pod.wave),
            blocked: held.next().map(|(pod, line)| (pod, line.to_owned())),
            more: held.count(),
        })
    }

    /// Changes with each quarter of the pods, with the wave, and with the blocked pod or its cause.
    pub(super) fn key(&self) -> Key {
        let quarter = if self.planned > 0 { self.gone.saturating_mul(4) / self.planned } else { 0 };
        let lead = match &self.blocked {
            // The details of a terminating pod contain no counts.
            Some((pod, _)) if pod.since.is_some() => Some(format!("{} {}", pod.name, pod.cause)),
            Some((_, line)) => Some(line.clone()),
            None => None,
        };
        (quarter, self.wave.clone(), lead)
    }

    /// `9 of 12 pods evicted, wave ordinary`
    pub(super) fn count(&self) -> String {
        let wave = self.wave.as_ref().map_or_default(|wave| format!(", wave {wave}"));
        format!("{} of {} evicted{wave}", self.gone, crate::text::count(self.planned, "pod"))
    }

    /// What blocks the drain, or an empty string.
    pub(super) fn blockers(&self) -> String {
        let Some((_, held)) = &self.blocked else { return String::new() };
        let more = if self.more > 0 { format!("; and {} more", self.more) } else { String::new() };
        format!("{held}{more}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::migration::tests::with_pods;
    use crate::api::v1alpha1::DrainStatus;
    use crate::report::testing::maintenance;

    fn progress(planned: i64, left: i64, waiting: &[&str]) -> Progress {
        let waiting = waiting.iter().map(|line| (*line).to_owned()).collect();
        let run = maintenance("Draining", |s| {
            s.drain = Some(with_pods(DrainStatus { planned, left, waiting, ..DrainStatus::default() }));
        });
        Progress::read(&run).expect("it drains")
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
        let run = maintenance("Acting", |s| s.drain = Some(DrainStatus { planned: 2, ..DrainStatus::default() }));
        assert_eq!(Progress::read(&run), None);
        assert_eq!(Progress::read(&maintenance("Draining", |_| {})), None);
    }
}

//! Says what a run waits for, and decides when that is worth another line.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use crate::api::Phase;
use crate::api::v1alpha1::{FindingStatus, Maintenance, MaintenanceStatus};
use crate::config::RunSettings;
use crate::text::duration;

/// The least time between two lines about the same wait.
const REPEAT_AFTER: SignedDuration = SignedDuration::from_secs(15);

/// Something that a run waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Wait {
    subject: Subject,
    pub(super) text: String,
    /// Whether another text means progress, and not merely another age.
    shows_progress: bool,
    /// The object that the text names.
    object: String,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Finding {
        gate: String,
        reason: String,
    },
    /// All gates pass, and must keep passing.
    Stability,
}

/// What the gates make a run wait for: the worst finding, and before it one that shows progress, if there is one.
pub(super) fn waits(maintenance: &Maintenance, settings: Option<&RunSettings>) -> Vec<Wait> {
    let (Some(status), phase) = (&maintenance.status, maintenance.phase()) else { return Vec::new() };
    let waits_for_gates = matches!(
        phase,
        Phase::Pending | Phase::Cordoning | Phase::Draining | Phase::Acting | Phase::Verifying | Phase::Settling
    );
    if !waits_for_gates {
        return Vec::new();
    }
    let mut blocking = status.findings.iter().filter(|finding| finding.blocks());
    let Some(worst) = blocking.next() else { return stability(phase, status, settings).into_iter().collect() };
    let advancing = blocking.find(|finding| finding.shows_progress());
    advancing.into_iter().chain([worst]).map(of_finding).collect()
}

fn of_finding(finding: &FindingStatus) -> Wait {
    let (FindingStatus { gate, reason, .. }, message) = (finding, finding.cause());
    Wait {
        subject: Subject::Finding { gate: gate.clone(), reason: reason.to_string() },
        text: format!("waiting for {gate} ({reason}): {message}"),
        shows_progress: finding.shows_progress(),
        object: finding.evidence.first().map_or_default(|evidence| evidence.object.clone()),
    }
}

/// The wait of Verifying or Settling while all gates pass. Its length is known only with the settings.
fn stability(phase: Phase, status: &MaintenanceStatus, settings: Option<&RunSettings>) -> Option<Wait> {
    let text = match phase {
        Phase::Verifying if status.healthy_sweeps > 0 => {
            let needed = settings.map_or_default(|run| format!(" of {}", run.sweeps));
            format!("all gates passed in sweep {}{needed}", status.healthy_sweeps)
        }
        Phase::Settling if status.healthy_since.is_some() => {
            let period = settings.map_or_else(|| "a while".to_owned(), |run| duration(run.settle_for_seconds));
            format!("all gates pass and must keep passing for {period} in all")
        }
        _ => return None,
    };
    Some(Wait { subject: Subject::Stability, text, shows_progress: true, object: String::new() })
}

/// The waits that were printed in the current phase.
#[derive(Debug, Clone, Default)]
pub(super) struct PrintedWaits {
    phase: Option<Phase>,
    lines: BTreeMap<Subject, PrintedLine>,
}

#[derive(Debug, Clone)]
struct PrintedLine {
    at: Timestamp,
    object: String,
    text: String,
    /// The wait has ended at least once since.
    has_ended: bool,
}

impl PrintedWaits {
    /// The texts to print now. A new wait is printed at once. One that has advanced or returned is printed again after
    /// [`REPEAT_AFTER`].
    pub(super) fn due(&mut self, phase: Phase, waits: Vec<Wait>, now: Timestamp) -> Vec<String> {
        if self.phase.replace(phase) != Some(phase) {
            self.lines.clear();
        }
        for (subject, line) in &mut self.lines {
            line.has_ended |= waits.iter().all(|wait| wait.subject != *subject);
        }
        let mut texts = Vec::new();
        for Wait { subject, text, shows_progress, object } in waits {
            let is_due = self.lines.get(&subject).is_none_or(|line| {
                let has_advanced = line.object != object || (shows_progress && line.text != text);
                now.duration_since(line.at) >= REPEAT_AFTER && (line.has_ended || has_advanced)
            });
            if is_due {
                self.lines.insert(subject, PrintedLine { at: now, object, text: text.clone(), has_ended: false });
                texts.push(text);
            }
        }
        texts
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::after;
    use crate::api::migration::tests::with_pods;
    use crate::api::v1alpha1::DrainStatus;
    use crate::config::Settings;
    use crate::report::Follow;
    use crate::report::testing::{at, maintenance};

    const REBUILDING: &str = "LonghornVolumeRebuilding";

    #[test]
    fn a_wait_for_another_object_is_printed() {
        let mut follow = Follow::from_start(at("01:00:00"));
        for (object, time, lines) in [("a", "01:00:00", 1), ("a", "01:00:20", 0), ("b", "01:00:40", 1)] {
            let mut run = blocked("Settling", &[("WorkloadNotRecovered", object)]);
            let evidence = crate::api::v1alpha1::EvidenceStatus { object: object.into(), ..Default::default() };
            run.status.get_or_insert_default().findings[0].evidence = vec![evidence];
            assert_eq!(follow.new_lines(&run, at(time)).len(), lines, "{time}");
        }
    }

    fn blocked(phase: &str, findings: &[(&str, &str)]) -> Maintenance {
        let finding = |(reason, message): &(&str, &str)| FindingStatus {
            gate: "g".into(),
            status: "block".into(),
            reason: (*reason).into(),
            message: (*message).into(),
            ..FindingStatus::default()
        };
        maintenance(phase, |status| status.findings = findings.iter().map(finding).collect())
    }

    /// The lines of a run that is read once per second for this long.
    fn lines(seconds: i64, run_at: impl Fn(i64) -> Maintenance) -> Vec<String> {
        let mut follow = Follow::from_start(at("01:00:00")).with_settings(Some(&Settings::default().run));
        (0..seconds).flat_map(|second| follow.new_lines(&run_at(second), after(at("01:00:00"), second))).collect()
    }

    #[test]
    fn every_phase_that_waits_shows_a_rebuild_at_intervals() {
        for phase in ["Pending", "Cordoning", "Draining", "Acting", "Verifying", "Settling"] {
            let found = lines(40, |second| blocked(phase, &[(REBUILDING, &format!("at {second}%"))]));
            let line = |second| format!("+{second}s {phase}: waiting for g ({REBUILDING}): at {second}%");
            assert_eq!(found, [0, 15, 30].map(line));
        }
        assert!(lines(1, |_| blocked("Held", &[(REBUILDING, "")])).is_empty(), "the result shows the cause");
    }

    #[test]
    fn ages_a_stalled_rebuild_and_flapping_do_not_flood() {
        assert_eq!(lines(99, |second| blocked("Verifying", &[("NodeNotReady", &format!("for {second}s"))])).len(), 1);
        assert_eq!(lines(99, |_| blocked("Settling", &[(REBUILDING, "at 5%")])).len(), 1);
        let flaps = |second: i64| blocked("Verifying", &[(if second % 2 == 0 { "A" } else { "B" }, "")]);
        assert_eq!(lines(30, flaps).len(), 4);
    }

    #[test]
    fn a_rebuild_is_shown_beside_the_worst_finding() {
        let run = blocked("Settling", &[("KuredLockNotReleased", "held"), ("Other", "x"), (REBUILDING, "at 5%")]);
        let rebuild = format!("Settling: waiting for g ({REBUILDING}): at 5%");
        let lock = "+0s Settling: waiting for g (KuredLockNotReleased): held".to_owned();
        assert_eq!(lines(2, |_| run.clone()), [format!("+0s {rebuild}"), lock]);
        assert_eq!(Follow::from_start(at("01:00:00")).live(&run, at("01:00:00")), format!("+0s {rebuild}"));
    }

    #[test]
    fn passing_gates_are_a_wait_too() {
        let verifying = |second: i64| maintenance("Verifying", |status| status.healthy_sweeps = second / 30);
        let sweeps =
            ["+30s Verifying: all gates passed in sweep 1 of 3", "+1m Verifying: all gates passed in sweep 2 of 3"];
        assert_eq!(lines(90, verifying), sweeps);
        let settling = maintenance("Settling", |status| status.healthy_since = Some("2026-11-30T01:00:00Z".into()));
        assert_eq!(
            lines(60, |_| settling.clone()),
            ["+0s Settling: all gates pass and must keep passing for 1m in all"]
        );
        let without_settings = Follow::from_start(at("01:00:00")).live(&settling, at("01:00:05"));
        assert_eq!(without_settings, "+5s Settling: all gates pass and must keep passing for a while in all");
    }

    #[test]
    fn a_drain_that_waits_for_a_rebuild_does_not_blame_a_budget() {
        let mut run = blocked("Draining", &[(REBUILDING, "at 5%")]);
        let waiting = vec!["longhorn-system/im is blocked by budget im, since 2026-11-30T01:00:00Z".to_owned()];
        run.status.as_mut().expect("a status").drain =
            Some(with_pods(DrainStatus { planned: 4, left: 1, waiting, ..DrainStatus::default() }));
        let rebuild = format!("waiting for g ({REBUILDING}): at 5%");
        assert_eq!(
            lines(2, |_| run.clone()),
            ["+0s Draining: 3 of 4 pods evicted".to_owned(), format!("+0s Draining: {rebuild}")]
        );
        let live = Follow::from_start(at("01:00:00")).live(&run, at("01:00:00"));
        assert_eq!(live, format!("+0s Draining, 3 of 4 pods evicted: {rebuild}"));
    }
}

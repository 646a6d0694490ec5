//! What to print while a run cannot be read.

use maint_core::api::{Phase, Time};
use maint_core::jiff::Timestamp;
use maint_core::run::RunInFlight;
use maint_engine::execute::WriteError;

/// Tracks what was printed, so that an outage is one line however its errors vary.
#[derive(Debug, Default)]
pub struct FailedReads {
    state: State,
    /// An API server that is starting can respond and fail again.
    has_announced_outage: bool,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum State {
    #[default]
    Readable,
    /// The API is down with the node, and must be back by this time.
    Expected(Timestamp),
    /// An error of this category was printed.
    Reported(&'static str),
}

impl FailedReads {
    /// The line for a read that failed, if it is news. `run` is the run as it was last read.
    pub fn on_error(&mut self, error: &WriteError, run: Option<&RunInFlight>, now: Timestamp) -> Option<String> {
        let is_away = matches!(error, WriteError::NotRead(_) | WriteError::Server(_) | WriteError::Refused(_));
        let going_down =
            run.filter(|run| is_away && run.expects_outage && matches!(run.phase, Phase::Acting | Phase::Returning));
        let reported = State::Reported(error.category());
        match (self.state, going_down) {
            (State::Readable, Some(run)) => {
                let (node, deadline) = (&run.node, run.deadline(now));
                self.state = State::Expected(deadline);
                let line = format!("the API is down with {node}, as expected; it is due by {}", Time::from(deadline));
                (!std::mem::replace(&mut self.has_announced_outage, true)).then_some(line)
            }
            (State::Expected(deadline), _) if now < deadline => None,
            (State::Expected(_), _) => {
                self.state = reported;
                Some(format!("the API is not back in time; check the node's console and power. Retrying: {error}"))
            }
            (state, _) => {
                self.state = reported;
                (state != reported).then(|| format!("cannot read the run, retrying: {error}"))
            }
        }
    }

    /// The line for a read that succeeded. The run's timeline has the end of an expected outage.
    pub fn on_success(&mut self) -> Option<&'static str> {
        matches!(std::mem::take(&mut self.state), State::Reported(_)).then_some("the run is readable again")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The lines for one read per second, without their details: `.` succeeds, `f` is forbidden, the others time out.
    fn lines(phase: &str, expects_outage: bool, reads: &str) -> Vec<String> {
        let maintenance = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": "m"},
            "spec": {"nodeName": "n1", "scope": "reboot", "action": "pod", "trigger": "manual"},
            "status": {"phase": phase, "limits": {"drainSeconds": 1, "handoverSeconds": 1, "returnSeconds": 6,
                "verifySeconds": 1, "settleSeconds": 1}}});
        let mut run = RunInFlight::from_run(&serde_json::from_value(maintenance).expect("a run")).expect("in flight");
        run.expects_outage = expects_outage;
        let mut failed = FailedReads::default();
        let printed = (0..).zip(reads.chars()).filter_map(|(second, read)| {
            let error = match read {
                '.' => return failed.on_success().map(str::to_owned),
                'f' => WriteError::Forbidden("no".to_owned()),
                address => WriteError::NotRead(address.to_string()),
            };
            failed.on_error(&error, Some(&run), Timestamp::from_second(second).expect("a time"))
        });
        printed.map(|line| line.split([';', ':']).next().unwrap_or_default().to_owned()).collect()
    }

    #[test]
    fn an_outage_is_one_line_until_its_deadline() {
        const EXPECTED: &str = "the API is down with n1, as expected";
        const FAILED: &str = "cannot read the run, retrying";
        const AGAIN: &str = "the run is readable again";
        let rows: [(&str, bool, &str, &[&str]); 5] = [
            ("Acting", true, "ababf.ab.", &[EXPECTED]),
            ("Acting", true, "ababababab.", &[EXPECTED, "the API is not back in time", AGAIN]),
            ("Acting", true, "ff.", &[FAILED, AGAIN]),
            ("Draining", true, "abab.", &[FAILED, AGAIN]),
            ("Acting", false, "ababf.", &[FAILED, FAILED, AGAIN]),
        ];
        for (phase, expects_outage, reads, expected) in rows {
            assert_eq!(lines(phase, expects_outage, reads), expected, "{phase} {expects_outage} {reads}");
        }
    }
}

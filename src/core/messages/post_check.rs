//! Words the notifications of the service's post-check.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::{Notification, OtherProblem, ProblemKey, host_data};
use crate::api::v1alpha1::{FindingStatus, ShortForm};
use crate::api::{Acceptance, Attention, CheckStatus, MessageKind, NextStep, Problem, Reason, Verdict};
use crate::command;
use crate::config::{Settings, Severity};
use crate::facts::Facts;
use crate::failures::host_data::AwayFromData;
use crate::matrix::{Matrix, WORKING_PATHS};
use crate::text::command::Command;
use crate::text::{duration, list, plural};

/// The most objects that a sentence names.
const SHOWN: usize = 5;

/// What an unclean stop has done.
pub(crate) struct Loss {
    /// The first volume or database, and its state.
    pub subject: String,
    pub description: String,
}

/// The report of a post-check.
pub(crate) struct Report<'a> {
    pub name: &'a str,
    pub check: &'a CheckStatus,
    pub loss: Option<Loss>,
}

/// The result of a poll at which no check has failed.
pub(crate) struct Pass<'a> {
    /// The accepted objects that have not recovered.
    pub accepted: BTreeSet<&'a String>,
    /// The clause that names the checks that did not run, or empty.
    pub not_checked: String,
    /// For how long the checks must pass.
    pub seconds: i64,
    pub matrix: Option<&'a Matrix>,
}

impl Pass<'_> {
    fn exceptions(&self) -> String {
        let objects = list(&self.accepted, SHOWN);
        if objects.is_empty() { objects } else { format!(", except for {objects} (accepted)") }
    }

    /// `has_lasted` is whether the checks have passed for long enough.
    pub(crate) fn describe(&self, has_lasted: bool) -> String {
        let all = if self.not_checked.is_empty() { "all checks" } else { "the checks that ran" };
        let passed = if has_lasted { "passed" } else { "passed and must keep passing" };
        format!("{all} {passed} for {}{}{}", duration(self.seconds), self.exceptions(), self.not_checked)
    }

    pub(crate) fn paths(&self) -> Option<String> {
        self.matrix.map(|matrix| format!("{WORKING_PATHS}: {}", matrix.summary()))
    }
}

/// The result of a poll after the deadline at which a check has failed.
pub(crate) struct Fail<'a> {
    pub verdict: Verdict,
    /// Those that block, worst first.
    pub findings: &'a [FindingStatus],
    pub away: &'a [AwayFromData],
    pub blocks_runs: bool,
}

impl Fail<'_> {
    pub(crate) fn result(&self) -> &'static str {
        if self.verdict == Verdict::Blocked { "failed" } else { "inconclusive" }
    }

    pub(crate) const fn effect(&self) -> &'static str {
        if self.blocks_runs { ", and no run will start" } else { "" }
    }
}

impl Report<'_> {
    /// Begins with the result, followed by what an unclean stop has done and by the cause of the boots.
    fn notification(&self, severity: Severity, result: String) -> Notification {
        let mut parts = vec![result];
        if let Some(loss) = &self.loss {
            parts.push(loss.description.clone());
        }
        if self.check.after_shutdown {
            parts.push("applications were started after the shutdown".to_owned());
        }
        parts.extend(reboots(self.check));
        Notification::new(MessageKind::PostCheck, severity, parts.join("; ")).line(trigger(self.check))
    }

    /// What an unclean stop has done, as one problem that changes with each affected volume or database.
    pub(crate) fn lost(&self) -> Option<ProblemKey> {
        let objects = list(self.check.faulted.iter().chain(&self.check.failed_over), SHOWN);
        Some(ProblemKey::new(&self.loss.as_ref()?.description, &objects))
    }

    /// `notes` are what single checks have to add. `is_kured_ungated` is whether kured can reboot a node by itself again.
    pub(crate) fn passed(
        &self,
        pass: &Pass<'_>,
        had_alert: bool,
        notes: Vec<String>,
        is_kured_ungated: bool,
    ) -> Notification {
        let severity = if self.loss.is_some() { Severity::Warning } else { Severity::Info };
        let mut passed = self
            .notification(severity, format!("post-check passed{}", pass.exceptions()))
            .line(pass.describe(true))
            .lines(pass.paths())
            .lines(notes);
        if had_alert && pass.accepted.is_empty() {
            passed.content.lines.insert(0, "resolved: what the post-check had reported".to_owned());
        }
        if let Some(loss) = &self.loss {
            let short = ShortForm::new(&loss.subject)
                .clause(" after an unclean stop")
                .line(&loss.description)
                .line("The cluster is healthy again. Check the latest data of the applications.")
                .step("Details", &command!("maint report {}", self.name));
            passed = passed.short(short).needs_action(true).attention(Attention::Tomorrow).about(self.lost());
        }
        if is_kured_ungated {
            let advice = "kured does not ask maint before it reboots a node; see";
            passed = passed.next_step(NextStep::optional(advice, command!("maint doctor")));
        }
        passed
    }

    /// The alert before the deadline, for faults of disks or of the pod network.
    pub(crate) fn confirmed(&self, faults: &[&Problem]) -> Notification {
        let keys = faults.iter().filter_map(|one| Some(ProblemKey::new(one.reason.as_str(), &one.subject()?.object)));
        let (reason, first) =
            faults.first().map_or((Reason::PostCheckRed, ""), |one| (one.reason, one.message.as_str()));
        let (headline, shown) = match reason {
            Reason::CanaryFailed => ("the pod network loses traffic".to_owned(), faults),
            _ => (first.to_owned(), faults.get(1..).unwrap_or_default()),
        };

        let lines: Vec<String> = shown.iter().take(SHOWN).map(|one| one.message.clone()).collect();
        Notification::new(MessageKind::PostCheck, Severity::Critical, headline)
            .leading(lines)
            .line(trigger(self.check))
            .reason(reason.as_str())
            .about(keys)
            .needs_action(true)
            .remedy(NextStep::required("To repair it", Command::explain(reason)))
    }

    pub(crate) fn failed(&self, fail: &Fail<'_>, facts: &Facts, settings: &Settings, now: Timestamp) -> Notification {
        let is_critical = fail.blocks_runs && fail.verdict == Verdict::Blocked;
        let severity = if is_critical { Severity::Critical } else { Severity::Warning };
        let cause = away_subject(fail.away).or_else(|| Some(fail.findings.first()?.gate.clone())).unwrap_or_default();
        let accept = command!("maint report post-check --accept WHY");
        // A host's finding does not name its node in the evidence.
        let node = if let [only] = &self.check.rebooted[..] { only } else { "" };

        let mut failed = self
            .notification(severity, format!("post-check {}: {cause}", fail.result()))
            .line(format!("maint restarted nothing{}", fail.effect()));
        if fail.blocks_runs {
            failed = failed.line(format!("to let runs start despite this: {}", accept.code()));
        }
        failed = failed.findings(self.name, fail.findings, node);
        // A pod that is away from its data has its own command. No alert may seem to be only about a crash meanwhile.
        if let Some(first) = fail.away.first() {
            failed = failed.short(first.short(facts, settings, now));
        }
        if let Some(loss) = &self.loss {
            failed.others.insert(0, OtherProblem { object: String::new(), subject: loss.subject.clone() });
        }
        if fail.blocks_runs {
            failed = failed.in_short(|short| short.step("To let runs start despite this", &accept));
        }
        failed
    }
}

fn trigger(check: &CheckStatus) -> String {
    format!("trigger: {}", check.cause)
}

/// `worker2 rebooted outside maint`, if any node did.
pub(crate) fn reboots(check: &CheckStatus) -> Option<String> {
    let nodes = match check.rebooted.len() {
        0 => return None,
        CheckStatus::MAX_REBOOTED.. => format!("at least {} nodes", CheckStatus::MAX_REBOOTED),
        _ => list(&check.rebooted, SHOWN),
    };
    Some(match check.rebooted_by_kured.len() {
        0 => format!("{nodes} rebooted outside maint"),
        all if all == check.rebooted.len() => format!("kured rebooted {nodes} outside maint"),
        _ => format!("{nodes} rebooted outside maint, {} by kured", list(&check.rebooted_by_kured, SHOWN)),
    })
}

pub(crate) fn accepted(acceptance: &Acceptance) -> Notification {
    Notification::new(MessageKind::PostCheck, Severity::Info, "post-check was accepted")
        .line(format!("accepted by {}: {}", acceptance.author(), acceptance.reason))
        .line("it has not passed, but it no longer blocks runs")
}

fn away_subject(away: &[AwayFromData]) -> Option<String> {
    host_data::headline(away.iter().map(|one| one.workload.to_string()))
}

/// `None` without a pod that is away from its data.
pub(crate) fn moved(away: &[AwayFromData], facts: &Facts, settings: &Settings, now: Timestamp) -> Option<Notification> {
    let (first, others) = away.split_first()?;
    let described = away.iter().map(|one| (one.to_string(), one.remedy(facts, settings, now))).collect();
    let short = first.short(facts, settings, now).lines(away_subject(others).map(|others| format!("Also: {others}.")));
    let headline = format!("{} since the shutdown", away_subject(away)?);
    Some(host_data::alert(MessageKind::PostCheck, headline, described).short(short))
}

/// `broken` has the workloads whose errors will not pass, each with its error.
pub(crate) fn broken(check: &CheckStatus, broken: &[(String, String)]) -> Notification {
    let names = list(broken.iter().map(|(workload, _)| workload), SHOWN);
    let since = if check.after_shutdown { "the shutdown" } else { "the boot" };
    let headline = format!("{names} {} down since {since}", plural(broken.len(), "is", "are"));
    let reason = Reason::WorkloadNotRecovered.as_str();
    Notification::new(MessageKind::PostCheck, Severity::Critical, headline)
        .lines(broken.iter().take(SHOWN).map(|(workload, cause)| format!("{workload}: {cause}")))
        .line(trigger(check))
        .reason(reason)
        .about(broken.iter().map(|(workload, _)| ProblemKey::new(reason, workload)))
        .next_step(NextStep::required("To see what fails", command!("maint post-check --timeout 0s")))
}

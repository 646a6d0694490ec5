//! The service's post-check. It runs until all checks pass for the settle period, and is reported as failed from its
//! deadline until then.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::boots::{Boots, MAX_BOOTS, digest};
use super::causes::Causes;
use super::reports::{self, AlertCause, Update, is_failed};
use super::{Input, accepted, reboots, sweep};
use crate::api::v1alpha1::{EvidenceStatus, FindingStatus, OpenCalls, RemediationStatus};
use crate::api::{CheckStatus, GateId, Policy, ReportKind, SelfResolving, Status, Time, Verdict, after};
use crate::facts::accepted::Accepted;
use crate::facts::working::Fault;
use crate::failures::host_data::AwayFromData;
use crate::failures::{Failure, Record};
use crate::kured::{Gating, gating};
use crate::messages::alerts::Repeat;
use crate::messages::post_check::{self as text, Fail, Loss, Pass};
use crate::messages::{EarlierNotifications, Notification, ProblemKey};
use crate::post_check::{
    CheckEntry, Damage, PODS, PostCheck, PostCheckInput, broken_workloads, examine, not_checked, pods_away_from_data,
};

/// Maximum evidence entries that a report stores per finding.
const MAX_EVIDENCE: usize = 5;

/// Since when every poll has passed.
pub(super) type Settling = Option<Timestamp>;

/// The desired state of the open or newly started post-check, if any.
pub(super) fn step(
    input: &Input<'_>,
    causes: &Causes<'_>,
    settling: &mut Settling,
    accepted: &mut Accepted,
) -> Option<Update> {
    let healthy_since = settling.take();
    let is_open = reports::open(input.reports, ReportKind::PostCheck).is_some();
    if !is_open && !causes.has_restart() && causes.new.is_empty() {
        return None;
    }
    let mut update = Update::begin(input, ReportKind::PostCheck, None);
    // New nodes wait for the next post-check. Otherwise this one would never end in a cluster that keeps adding nodes.
    if update.is_first() || causes.has_restart() {
        start(input, causes, &mut update);
    } else {
        *settling = evaluate(input, &mut update, healthy_since, accepted);
    }

    // A new round is not covered, although the report as read still has the accepted one.
    if let Some(acceptance) = update.report.acceptance().filter(|acceptance| acceptance.round == update.check.round)
        && OpenCalls::in_outbox(&update.status.outbox).is_open
    {
        update.announce(text::accepted(acceptance), input);
    }
    Some(update)
}

impl Update {
    fn describe(&mut self, state: &str) {
        self.status.message = format!("post-check ({}): {state}", self.check.cause);
    }

    fn for_text(&self, found: &PostCheck) -> text::Report<'_> {
        let loss = found.damage.headline().map(|description| Loss { subject: found.damage.subject(), description });
        text::Report { name: self.report.metadata.name.as_deref().unwrap_or_default(), check: &self.check, loss }
    }
}

/// Records the boots to verify. Only later polls are evaluated, so that all their observations are newer than those
/// boots.
fn start(input: &Input<'_>, causes: &Causes<'_>, update: &mut Update) {
    let Update { report, status, check } = update;
    let was_routine = check.routine;
    reboots::record(check, &causes.outside);
    if causes.after_shutdown {
        // The time that an earlier round had left ran out while the cluster was off.
        (check.after_shutdown, check.deadline) = (true, None);
    }
    let cause = causes.describe(check);
    // A report without a cause was created by a user, or by a leader that died between its two writes.
    check.all_nodes |= causes.affects_all_nodes() || (check.round == 0 && report.metadata.uid.is_some());
    let is_first = report.metadata.uid.is_none() && causes.is_only_installation(input);
    check.routine = is_first || (!check.all_nodes && !causes.has_restart());
    check.cause = if cause.is_empty() { "its report was created".to_owned() } else { cause };
    check.round += 1;
    let already_notified = Boots::collect(&check.boots);
    let retained = input.facts.nodes.valid().filter(|node| already_notified.has_boot(node));
    let mut nodes: Vec<_> = causes.booted.iter().copied().chain(retained).chain(causes.new.iter().copied()).collect();
    nodes.truncate(MAX_BOOTS);
    check.boots = nodes.into_iter().map(digest).collect();
    // A node that reboots repeatedly must not postpone the notification.
    if is_failed(status) || check.deadline.is_none() {
        check.deadline = Some(Time::from(after(input.now, input.settings.monitor.post_check_timeout_seconds)));
    }
    // Notify again, because the report now blocks runs.
    if report.acceptance().is_some() || was_routine {
        check.notified.clear();
    }
    check.findings.clear();
    status.verdict.clear();
    update.describe("started");
}

fn evaluate(input: &Input<'_>, update: &mut Update, healthy_since: Settling, accepted: &mut Accepted) -> Settling {
    let check = &mut update.check;
    // Ignored nodes are not checked, so they must not be marked as verified.
    let ignored: Vec<String> =
        input.facts.nodes.valid().filter(|node| node.is_ignored(input.settings)).map(digest).collect();
    check.boots.retain(|boot| !ignored.contains(boot));
    if check.findings.is_empty() {
        // A user who has drained a node uncordons it later, so only the first evaluation can tell that from a failure.
        let failed: Vec<_> = check.rebooted.iter().filter(|node| !check.rebooted_by_kured.contains(node)).collect();
        let damage = Damage::after_boots_of(&failed, input.facts, input.settings);
        drop(damage.added_to(check));
    }
    let found = run_checks(input, check);
    let found = PostCheck { damage: found.damage.added_to(check), ..found };
    let findings: Vec<FindingStatus> = found.lines.iter().map(to_finding_status).collect();
    update.set_findings(&findings);

    accepted::add(accepted, &update.report, &found, input);
    if accepted::has_only_new_faults(&update.report, &found, input) && !input.is_run_active() {
        end_acceptance(input, update);
        return None;
    }
    if found.verdict != Verdict::Clear {
        handle_failure(input, update, &found, findings);
        return None;
    }

    let (since, seconds) = (healthy_since.unwrap_or(input.now).min(input.now), input.settings.run.settle_for_seconds);
    let matrix = input.facts.matrix.known();
    let pass = Pass { accepted: exceptions(accepted, &found), not_checked: not_checked(&found.lines), seconds, matrix };
    let has_lasted = input.now >= after(since, seconds) && !matrix.is_some_and(|all| all.reuses_results_from(since));
    update.describe(&pass.describe(has_lasted));
    if !has_lasted {
        return Some(since);
    }
    (update.check.findings, update.check.deadline) = (findings, None);
    handle_success(input, update, &found, &pass);
    None
}

fn handle_success(input: &Input<'_>, update: &mut Update, found: &PostCheck, pass: &Pass<'_>) {
    update.status.verdict = Verdict::Clear.to_string();
    update.status.message.extend(pass.paths().iter().chain(&found.damage.headline()).map(|part| format!("; {part}")));
    let Update { check, status, .. } = &*update;
    if check.routine && status.outbox.is_empty() {
        return;
    }

    let mut notes = Vec::new();
    if !check.boots.is_empty()
        && let Some(hosts) = found.about_hosts()
    {
        notes.push(hosts.to_owned());
    }
    if input.settings.canary.enabled
        && let Some(network) = found.about_pod_network()
    {
        notes.push(network.to_owned());
    }
    notes.extend(found.possible_losses().map(|line| format!("warning: {}", line.message)));
    let is_kured_ungated =
        !check.rebooted_by_kured.is_empty() && gating(input.facts, input.settings, input.now).0 == Gating::NotGated;
    let passed = update.for_text(found).passed(pass, !status.outbox.is_empty(), notes, is_kured_ungated);
    update.announce(passed.unless_notified(&EarlierNotifications::default().and(&status.outbox), input.now), input);
}

/// Starts another round, which blocks runs again. The accepted workloads stay accepted.
fn end_acceptance(input: &Input<'_>, update: &mut Update) {
    update.check.round += 1;
    update.check.deadline = Some(Time::from(after(input.now, input.settings.monitor.post_check_timeout_seconds)));
    update.check.notified.clear();
    update.status.verdict.clear();
    update.describe("found a fault that was not accepted");
}

/// The accepted objects that have not recovered. The checks have no evidence of a workload that has failed for long.
fn exceptions<'a>(accepted: &'a Accepted, found: &PostCheck) -> BTreeSet<&'a String> {
    let faults = accepted.acceptances.iter().flat_map(|one| &one.faults);
    faults
        .filter(|fault| fault.is_of_workload() || (fault.is_of_host() && has_problem_with(found, &fault.object)))
        .map(|fault| &fault.object)
        .collect()
}

fn has_problem_with(found: &PostCheck, object: &str) -> bool {
    let mut subjects = found.lines.iter().flat_map(|line| &line.problems).filter_map(|part| part.subject());
    subjects.any(|subject| *subject.object == *object)
}

fn run_checks(input: &Input<'_>, check: &CheckStatus) -> PostCheck {
    let mut settings = input.settings_for(check);
    if check.routine && !check.all_nodes {
        // DaemonSets count pods across all nodes, so some are always starting while workers join.
        settings.gates.insert(GateId::Workloads, Policy::Warn);
    }
    examine(&PostCheckInput { settings: &settings, ..input.post_check_input() })
}

fn handle_failure(input: &Input<'_>, update: &mut Update, found: &PostCheck, mut findings: Vec<FindingStatus>) {
    let Input { facts, settings, now, .. } = *input;
    findings.retain(FindingStatus::blocks);
    let worst = findings.first().map_or_default(|worst| format!("{} ({})", worst.gate, worst.reason));
    let has_failed_pods = findings.iter().any(|finding| finding.gate == PODS);
    let away = if has_failed_pods { pods_away_from_data(facts, settings) } else { Vec::new() };
    let is_accepted = update.report.acceptance().is_some();
    if !is_accepted {
        notify_of_moved_pods(input, update, &away);
    }

    let was_failed = is_failed(&update.status);
    let is_late = update.check.deadline.as_ref().and_then(Time::instant).is_none_or(|deadline| now >= deadline);
    if !was_failed && (!is_late || input.is_run_active()) {
        update.describe(&format!("waiting for {worst}"));
        if !is_accepted && !update.check.routine {
            notify_of_confirmed_faults(input, update, found);
        }
        if has_failed_pods && !is_accepted && !update.check.routine && !input.is_run_active() {
            notify_of_broken_workloads(input, update, findings.len() == 1);
        }
        return;
    }
    // The first check of an installation lets runs start only until it fails.
    update.check.routine &= !update.check.all_nodes;
    let blocks_runs = !is_accepted && !update.check.routine && settings.monitor.post_check;
    let fail = Fail { verdict: found.verdict, findings: &findings, away: &away, blocks_runs };
    update.status.verdict = found.verdict.to_string();
    update.describe(&format!("{}: {worst}. Nothing was restarted{}", fail.result(), fail.effect()));

    // Only the poll at which a round fails can bring news. Reminders and incidents tell the later changes.
    let (mut keys, mut already_notified) = (Vec::new(), update.check.notified.clone());
    let reasons: Vec<String> = findings.iter().map(|finding| finding.reason.to_string()).collect();
    if !was_failed && reasons.iter().any(|reason| !already_notified.contains(reason)) {
        keys = reasons;
        already_notified.retain(|key| key.starts_with(CheckStatus::NOTIFIED_AWAY));
        already_notified.extend(sweep::broken_paths(input));
    }

    let report = update.for_text(found);
    let blocking = found.lines.iter().filter(|line| line.status >= Status::Unknown);
    let problems = ProblemKey::of_parts(blocking.map(|line| &line.problems[..]));
    let are_all_named = !problems.is_empty();
    let mut alert = report.failed(&fail, facts, settings, now).needs_action(!is_accepted);
    alert = alert.about(problems.into_iter().chain(report.lost()));
    if !keys.is_empty() && are_all_named {
        alert = alert.unless_notified(&EarlierNotifications::default().and(&update.status.outbox), now);
    }

    let of_worst: Vec<String> =
        findings.iter().take(1).flat_map(FindingStatus::failing_workloads).map(str::to_owned).collect();
    let is_subject = Box::new(move |failure: &Failure| away.is_empty() && leads_alert(failure, &of_worst));
    update.alert(AlertCause { already_notified, is_subject, ..AlertCause::new(alert, keys) }, input);
}

/// Whether the failure is of a node or a volume, or of a workload that the worst finding names.
fn leads_alert(failure: &Failure, of_worst: &[String]) -> bool {
    failure.is_machine() || of_worst.iter().any(|object| failure.has_object_of(object))
}

/// An alert before the deadline. It has no reminders, because the failure of the post-check follows.
fn early(alert: Notification, keys: Vec<String>, update: &Update) -> AlertCause {
    AlertCause {
        already_notified: update.check.notified.clone(),
        repeat: Some(Repeat::Never),
        ..AlertCause::new(alert, keys)
    }
}

/// Tells the user at once of each workload that is away from its data, because no wait brings it back.
fn notify_of_moved_pods(input: &Input<'_>, update: &mut Update, away: &[AwayFromData]) {
    if let Some(alert) = text::moved(away, input.facts, input.settings, input.now) {
        let keys = away.iter().map(|one| format!("{}{}", CheckStatus::NOTIFIED_AWAY, one.workload)).collect();
        update.alert(early(alert, keys, update), input);
    }
}

/// Tells the user of a disk that stays missing, or of a pod network that keeps losing traffic.
fn notify_of_confirmed_faults(input: &Input<'_>, update: &mut Update, found: &PostCheck) {
    let faults = found.confirmed_faults();
    let Some((line, _)) = faults.first() else { return };

    // One alert names all nodes of a check. Which of them lose queries changes with the place of the DNS pods.
    let parts: Vec<_> = faults.iter().filter(|(other, _)| other.id == line.id).map(|(_, part)| *part).collect();
    let alert = update.for_text(found).confirmed(&parts);
    let key = format!("{}{}", CheckStatus::NOTIFIED_CONFIRMED, line.id);
    update.alert(early(alert, vec![key], update), input);
}

/// Tells the user of a workload whose error will not pass, as early as a run does. The post-check goes on until its deadline.
fn notify_of_broken_workloads(input: &Input<'_>, update: &mut Update, is_only_failure: bool) {
    let Input { facts, settings, now, .. } = *input;
    let left = Fault::LASTING_SECONDS - settings.monitor.post_check_timeout_seconds;
    let has_lasted = update.check.deadline.as_ref().and_then(Time::instant).is_some_and(|end| now >= after(end, left));
    let broken = if has_lasted { broken_workloads(facts, settings, is_only_failure, now) } else { Vec::new() };
    if !broken.is_empty() {
        let problem =
            early(text::broken(&update.check, &broken), vec![CheckStatus::NOTIFIED_BROKEN.to_owned()], update);
        let is_subject = Box::new(|failure: &Failure| failure.record == Some(Record::PostCheck));
        update.alert(AlertCause { is_subject, ..problem }, input);
    }
}

fn to_finding_status(line: &CheckEntry) -> FindingStatus {
    let left_out = line.evidence.len().saturating_sub(MAX_EVIDENCE) + line.evidence_left_out;
    FindingStatus {
        gate: line.id.clone(),
        status: line.status.into(),
        reason: line.reason.into(),
        message: line.message.clone(),
        since: line.since.map(Time::from),
        evidence: line.evidence.iter().take(MAX_EVIDENCE).map(EvidenceStatus::from).collect(),
        evidence_left_out: i64::try_from(left_out).ok().filter(|count| *count > 0),
        warned: crate::api::Problem::warned_beside_blocks(&line.problems),
        // Only this gate has text of its own.
        explanation: if line.id == GateId::KubeletReachability.as_str() { line.explanation.clone() } else { None },
        outlook: line.until.map(|until| RemediationStatus {
            needs: "the end of the wait".to_owned(),
            heals: SelfResolving::Yes.to_string(),
            wait_ends: Some(Time::from(until)),
        }),
    }
}

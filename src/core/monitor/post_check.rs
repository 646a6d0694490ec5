//! The service's post-check. It runs until all checks pass for the settle period, and is reported as failed from its
//! deadline until then.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::boots::{Boots, MAX_BOOTS, digest};
use super::causes::Causes;
use super::reports::{self, Update, acceptance, is_failed};
use super::{Input, accepted, reboots, sweep};
use crate::api::v1alpha1::{EvidenceStatus, FindingStatus, OutboxEntry, RemediationStatus, ShortForm, open_entries};
use crate::api::{
    Attention, CheckStatus, FindingPart, GateId, MessageKind, NextStep, Policy, Reason, ReportKind, SelfResolving,
    Status, Time, Verdict, after,
};
use crate::config::Severity;
use crate::facts::accepted::Accepted;
use crate::failures::{Failure, Record};
use crate::host_data::AwayFromData;
use crate::kured::{Gating, gating};
use crate::matrix::WORKING_PATHS;
use crate::messages::host_data;
use crate::messages::{Calls, Notification, OtherProblem, ProblemKey};
use crate::post_check::{
    CheckEntry, Damage, PODS, PostCheck, PostCheckInput, SHOWN, broken_workloads, examine, not_checked,
    pods_away_from_data,
};
use crate::text::{list, plural};
use crate::working::Fault;
use crate::{code, command};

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
    let mut update = reports::open_or_new(input, ReportKind::PostCheck);
    let check = match update.status.check.take() {
        // New nodes wait for the next post-check. Otherwise this one would never end in a cluster that keeps adding
        // nodes.
        Some(mut check) if !causes.has_restart() => {
            *settling = evaluate(input, &mut update, &mut check, healthy_since, accepted);
            check
        }
        before => start(input, causes, &mut update, before),
    };
    update.status.check = Some(check);
    notify_acceptance(input, &mut update);
    Some(update)
}

/// Resolves the failure of a post-check that a user has accepted.
fn notify_acceptance(input: &Input<'_>, update: &mut Update) {
    let needs_action = |entry: &OutboxEntry| entry.content.as_ref().is_some_and(|content| content.needs_action);
    // A new round is not covered, although the report as read still has the accepted one.
    let round = update.status.check.as_ref().map(|check| check.round);
    if let Some(accepted) = acceptance(&update.report).filter(|accepted| Some(accepted.round) == round)
        && open_entries(&update.status.outbox).any(needs_action)
    {
        let accepted = Notification::new(MessageKind::PostCheck, Severity::Info, "post-check was accepted")
            .line(format!("accepted by {}: {}", accepted.author(), accepted.reason))
            .line("it has not passed, but it no longer blocks runs");
        reports::queue(update, accepted, input);
    }
}

/// Records the boots to verify. Only later polls are evaluated, so that all their observations are newer than those
/// boots.
fn start(input: &Input<'_>, causes: &Causes<'_>, update: &mut Update, before: Option<CheckStatus>) -> CheckStatus {
    let Update { report, status } = update;
    let mut check = before.unwrap_or_default();
    let was_routine = check.routine;
    reboots::record(&mut check, &causes.outside);
    if causes.after_shutdown {
        // The time that an earlier round had left ran out while the cluster was off.
        (check.after_shutdown, check.deadline) = (true, None);
    }
    let cause = Some(causes.describe(&check)).filter(|sentence| !sentence.is_empty());
    // A report without a cause was created by a user, or by a leader that died between its two writes.
    check.all_nodes |= causes.affects_all_nodes() || (check.round == 0 && report.metadata.uid.is_some());
    let is_first = report.metadata.uid.is_none() && causes.is_only_installation(input);
    check.routine = is_first || (!check.all_nodes && !causes.has_restart());
    check.cause = cause.unwrap_or_else(|| "its report was created".to_owned());
    check.round += 1;
    let known = Boots::of(&check.boots);
    let retained = input.facts.nodes.valid().filter(|node| known.has_boot(node));
    let mut nodes: Vec<_> = causes.booted.iter().copied().chain(retained).chain(causes.new.iter().copied()).collect();
    nodes.truncate(MAX_BOOTS);
    check.boots = nodes.into_iter().map(digest).collect();
    // A node that reboots repeatedly must not postpone the notification.
    if is_failed(status) || check.deadline.is_none() {
        check.deadline = Some(Time::from(after(input.now, input.settings.monitor.post_check_timeout_seconds)));
    }
    // Notify again, because the report now blocks runs.
    if acceptance(report).is_some() || was_routine {
        check.told.clear();
    }
    check.findings.clear();
    status.verdict.clear();
    status.message = format!("post-check ({}): started", check.cause);
    check
}

fn evaluate(
    input: &Input<'_>,
    update: &mut Update,
    check: &mut CheckStatus,
    healthy_since: Settling,
    accepted: &mut Accepted,
) -> Settling {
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
    if !reports::same_findings(&check.findings, &findings) {
        check.findings.clone_from(&findings);
    }

    accepted::add(accepted, &update.report, &found, input);
    if accepted::has_only_new_faults(&update.report, &found, input) && !input.is_run_active() {
        end_acceptance(input, update, check);
        return None;
    }
    if found.verdict != Verdict::Clear {
        handle_failure(input, update, check, &found, &findings);
        return None;
    }
    let (since, settle) = (healthy_since.unwrap_or(input.now).min(input.now), input.settings.run.settle_for_seconds);
    let (matrix, except) = (input.facts.matrix.known(), exceptions(accepted, &found));
    let skipped = not_checked(&found.lines);
    let all = if skipped.is_empty() { "all checks" } else { "the checks that ran" };
    if input.now < after(since, settle) || matrix.is_some_and(|matrix| matrix.reuses_results_from(since)) {
        let period = crate::text::duration(settle);
        update.status.message =
            format!("post-check ({}): {all} passed and must keep passing for {period}{except}{skipped}", check.cause);
        return Some(since);
    }
    let paths = matrix.map(|matrix| format!("{WORKING_PATHS}: {}", matrix.summary()));
    update.status.verdict = Verdict::Clear.to_string();
    let period = crate::text::duration(settle);
    update.status.message = format!("post-check ({}): {all} passed for {period}{except}{skipped}", check.cause);
    update.status.message.extend(paths.iter().chain(&found.damage.headline()).map(|part| format!("; {part}")));
    (check.findings, check.deadline) = (findings, None);
    if !check.routine || !update.status.outbox.is_empty() {
        let has_recovered = !update.status.outbox.is_empty() && except.is_empty();
        let headline = headline(&format!("post-check passed{except}"), check, &found);
        let passed = match found.damage.headline() {
            Some(_) => Notification::new(MessageKind::PostCheck, Severity::Warning, headline)
                .needs_action(true)
                .attention(Attention::Tomorrow)
                .short(short_of_damage(&found, update))
                .about(damage(check, &found))
                .following(&Calls::default().and(&update.status.outbox), input.now),
            None => Notification::new(MessageKind::PostCheck, Severity::Info, headline),
        };
        let passed = passed
            .lines(has_recovered.then(|| "resolved: what the post-check had reported".to_owned()))
            .line(format!("trigger: {}", check.cause))
            .line(format!("{all} passed for {period}{except}{skipped}"))
            .lines(paths)
            .lines(found.about_hosts().filter(|_| !check.boots.is_empty()).map(str::to_owned))
            .lines(found.possible_losses().map(|line| format!("warning: {}", line.message)));
        reports::queue(update, advise_gating(passed, check, input), input);
    }
    None
}

/// Starts another round, which blocks runs again. The accepted workloads stay accepted.
fn end_acceptance(input: &Input<'_>, update: &mut Update, check: &mut CheckStatus) {
    check.round += 1;
    check.deadline = Some(Time::from(after(input.now, input.settings.monitor.post_check_timeout_seconds)));
    check.told.clear();
    update.status.verdict.clear();
    update.status.message = format!("post-check ({}): found a fault that was not accepted", check.cause);
}

/// Names the accepted objects that have not recovered. The checks have no evidence of a workload that has failed for long.
fn exceptions(accepted: &Accepted, found: &PostCheck) -> String {
    let evidence = || found.lines.iter().flat_map(|line| &line.parts).filter_map(|part| part.evidence.as_ref());
    let faults = accepted.acceptances.iter().flat_map(|one| &one.faults);
    let is_found = |object: &String| evidence().any(|evidence| evidence.object == *object);
    let objects: BTreeSet<&String> = faults
        .filter(|fault| fault.is_of_workload() || (fault.is_of_host() && is_found(&fault.object)))
        .map(|fault| &fault.object)
        .collect();
    if objects.is_empty() { String::new() } else { format!(", except for {} (accepted)", list(objects, SHOWN)) }
}

/// The result, followed by what an unclean stop has done and by the cause of the boots.
fn headline(result: &str, check: &CheckStatus, found: &PostCheck) -> String {
    let started = check.after_shutdown.then(|| "applications were started after the shutdown".to_owned());
    let parts = [Some(result.to_owned()), found.damage.headline(), started, reboots::headline(check)];
    parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

fn short_of_damage(found: &PostCheck, update: &Update) -> ShortForm {
    let name = update.report.metadata.name.as_deref().unwrap_or_default();
    ShortForm::new(found.damage.subject())
        .clause(" after an unclean stop")
        .lines(found.damage.headline())
        .line("The cluster is healthy again. Check the latest data of the applications.")
        .step("Details", &command!("maint report {name}"))
}

/// Whether the post-check has recorded the failure.
fn is_own(failure: &Failure) -> bool {
    failure.record == Some(Record::PostCheck)
}

/// What an unclean stop has done, as one problem that changes with each affected volume or database.
fn damage(check: &CheckStatus, found: &PostCheck) -> Option<ProblemKey> {
    let objects = list(check.faulted.iter().chain(&check.failed_over), SHOWN);
    Some(ProblemKey::new(&found.damage.headline()?, &objects))
}

/// Adds the remedy if kured rebooted a node and can do so again.
fn advise_gating(notification: Notification, check: &CheckStatus, input: &Input<'_>) -> Notification {
    if check.rebooted_by_kured.is_empty() || gating(input.facts, input.settings, input.now).0 != Gating::NotGated {
        return notification;
    }
    notification.next_step(NextStep::optional(
        "kured does not ask maint before it reboots a node; see",
        command!("maint doctor"),
    ))
}

fn run_checks(input: &Input<'_>, check: &CheckStatus) -> PostCheck {
    let (boots, mut settings) = (Boots::of(&check.boots), input.settings.clone());
    let others = input.facts.nodes.valid().filter(|node| !check.all_nodes && !boots.has_node(node));
    settings.limits.ignore_nodes.extend(others.map(|node| node.metadata.name.clone()));
    if check.routine && !check.all_nodes {
        // DaemonSets count pods across all nodes, so some are always starting while workers join.
        settings.gates.insert(GateId::Workloads, Policy::Warn);
    }
    examine(&PostCheckInput { settings: &settings, ..input.post_check_input() })
}

fn handle_failure(
    input: &Input<'_>,
    update: &mut Update,
    check: &mut CheckStatus,
    found: &PostCheck,
    all: &[FindingStatus],
) {
    let verdict = found.verdict;
    let failures: Vec<&FindingStatus> = all.iter().filter(|finding| finding.blocks()).collect();
    let worst = failures.first().map_or_else(String::new, |failure| format!("{} ({})", failure.gate, failure.reason));

    let has_failed_pods = failures.iter().any(|failure| failure.gate == PODS);
    let away = if has_failed_pods { pods_away_from_data(input.facts, input.settings) } else { Vec::new() };
    notify_of_moved_pods(input, update, check, &away);

    let was_failed = is_failed(&update.status);
    let is_late = check.deadline.as_ref().and_then(Time::instant).is_none_or(|deadline| input.now >= deadline);
    if !was_failed && (!is_late || input.is_run_active()) {
        update.status.message = format!("post-check ({}): waiting for {worst}", check.cause);
        return notify_of_broken_workloads(input, update, check, &failures);
    }
    // The first check of an installation lets runs start only until it fails.
    check.routine &= !check.all_nodes;
    let how = if verdict == Verdict::Blocked { "failed" } else { "inconclusive" };
    let blocks_runs = acceptance(&update.report).is_none() && !check.routine && input.settings.monitor.post_check;
    let meanwhile = if blocks_runs { ", and no run will start" } else { "" };
    update.status.verdict = verdict.to_string();
    update.status.message = format!("post-check ({}): {how}: {worst}. Nothing was restarted{meanwhile}", check.cause);
    let is_new = !was_failed && failures.iter().any(|failure| !check.told.contains(&failure.reason.to_string()));
    if is_new {
        check.told.retain(|told| told.starts_with(CheckStatus::TOLD_AWAY));
        check.told.extend(failures.iter().map(|failure| failure.reason.to_string()));
        check.told.extend(sweep::broken_paths(input));
    }
    let severity = if blocks_runs && verdict == Verdict::Blocked { Severity::Critical } else { Severity::Warning };
    let gate = failures.first().map_or("", |failure| failure.gate.as_str());
    let cause = away_headline(&away).unwrap_or_else(|| gate.to_owned());
    let failed = Notification::new(
        MessageKind::PostCheck,
        severity,
        headline(&format!("post-check {how}: {cause}"), check, found),
    )
    .line(format!("trigger: {}", check.cause))
    .line(format!("maint restarted nothing{meanwhile}"))
    .needs_action(acceptance(&update.report).is_none());
    let way_out = format!("to let runs start despite this: {}", code!("maint report post-check --accept WHY"));
    // The alert is written from the report.
    update.status.check = Some(check.clone());
    let mut failed = reports::with_failures(failed.lines(blocks_runs.then_some(way_out)), update, &failures);

    let blocking = found.lines.iter().filter(|line| line.status >= Status::Unknown);
    let problems = ProblemKey::of_parts(blocking.map(|line| &line.parts[..]));
    let are_all_named = !problems.is_empty();
    failed = failed.about(problems.into_iter().chain(damage(check, found)));
    if is_new && are_all_named {
        failed = failed.following(&Calls::default().and(&update.status.outbox), input.now);
    }

    // A pod that is away from its data has its own command. No alert may seem to be only about a crash meanwhile.
    if let Some(first) = away.first() {
        failed = failed.short(first.short(input.facts, input.settings, input.now));
    }
    let damaged = found.damage.headline().map(|_| found.damage.subject());
    failed.others.splice(..0, damaged.map(|subject| OtherProblem { object: String::new(), subject }));

    let mut short = failed.take_short();
    if blocks_runs {
        short = short.step("To let runs start despite this", &command!("maint report post-check --accept WHY"));
    }
    let of_worst: Vec<&str> = failures.first().map(|worst| worst.failing_workloads().collect()).unwrap_or_default();
    let is_subject = |failure: &Failure| {
        away.is_empty() && (failure.is_machine() || of_worst.iter().any(|object| failure.has_object_of(object)))
    };
    reports::notify_about(update, failed.short(short), is_subject, is_new, input);
}

fn away_headline(away: &[AwayFromData]) -> Option<String> {
    host_data::headline(away.iter().map(|one| one.workload.to_string()))
}

/// Tells the user at once of each workload that is away from its data, because no wait brings it back.
fn notify_of_moved_pods(input: &Input<'_>, update: &mut Update, check: &mut CheckStatus, away: &[AwayFromData]) {
    let subjects = away.iter().map(|one| format!("{}{}", CheckStatus::TOLD_AWAY, one.workload));
    let new: Vec<String> = subjects.filter(|subject| !check.told.contains(subject)).collect();
    if new.is_empty() || acceptance(&update.report).is_some() {
        return;
    }
    check.told.extend(new);

    let headline = format!("{} since the shutdown", away_headline(away).unwrap_or_default());
    let described = away.iter().map(|one| (one.to_string(), one.remedy(input.facts, input.settings, input.now)));
    let mut alert = host_data::alert(MessageKind::PostCheck, headline, described.collect());
    if let Some(first) = away.first() {
        let others = away_headline(&away[1..]).map(|others| format!("Also: {others}."));
        alert = alert.short(first.short(input.facts, input.settings, input.now).lines(others));
    }
    reports::queue(update, alert, input);
}

/// Tells the user of a workload whose error will not pass, as early as a run does. The post-check goes on until its deadline.
fn notify_of_broken_workloads(
    input: &Input<'_>,
    update: &mut Update,
    check: &mut CheckStatus,
    failures: &[&FindingStatus],
) {
    let Input { facts, settings, now, .. } = *input;
    let left = Fault::LASTING_SECONDS - settings.monitor.post_check_timeout_seconds;
    let has_lasted = check.deadline.as_ref().and_then(Time::instant).is_some_and(|end| now >= after(end, left));
    let is_open = !check.routine
        && acceptance(&update.report).is_none()
        && !check.told.iter().any(|told| told == CheckStatus::TOLD_BROKEN);
    if !has_lasted || !is_open || input.is_run_active() || failures.iter().all(|failure| failure.gate != PODS) {
        return;
    }

    let broken = broken_workloads(facts, settings, failures.len() == 1, now);
    if broken.is_empty() {
        return;
    }
    let names = list(broken.iter().map(|(workload, _)| workload), SHOWN);
    let since = if check.after_shutdown { "the shutdown" } else { "the boot" };
    let headline = format!("{names} {} down since {since}", plural(broken.len(), "is", "are"));
    let down = Notification::new(MessageKind::PostCheck, Severity::Critical, headline)
        .lines(broken.iter().take(SHOWN).map(|(workload, cause)| format!("{workload}: {cause}")))
        .line(format!("trigger: {}", check.cause))
        .reason(Reason::WorkloadNotRecovered.as_str())
        .about(broken.iter().map(|(workload, _)| ProblemKey::new(Reason::WorkloadNotRecovered.as_str(), workload)))
        .needs_action(true)
        .next_step(NextStep::required("To see what fails", command!("maint post-check --timeout 0s")));
    check.told.push(CheckStatus::TOLD_BROKEN.to_owned());
    update.status.check = Some(check.clone());
    reports::queue_about(update, down, is_own, input);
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
        warned: FindingPart::warned_beside_blocks(&line.parts),
        // Only this gate has text of its own.
        explanation: line.explanation.clone().filter(|_| line.id == GateId::KubeletReachability.as_str()),
        outlook: line.until.map(|until| RemediationStatus {
            needs: "the end of the wait".to_owned(),
            heals: SelfResolving::Yes.to_string(),
            wait_ends: Some(Time::from(until)),
        }),
    }
}

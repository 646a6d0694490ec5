//! The service's post-check: running until all is whole and stayed so, red from its deadline until then.

use jiff::Timestamp;

use super::boots::{Boots, MAX_BOOTS, digest};
use super::causes::Causes;
use super::reports::{self, Update, acceptance, is_red};
use super::{Input, sweep};
use crate::api::record::{EvidenceRecord, FindingRecord, OutlookRecord};
use crate::api::{CheckRecord, GateId, Heals, MessageKind, Policy, ReportKind, Time, Verdict, after};
use crate::gates::nodes::is_ignored;
use crate::post_check::{Asked, Line, PostCheck, examine};

/// Pieces of evidence that a report keeps of each line.
const EVIDENCE: usize = 5;

/// Since when every look found all whole.
pub(super) type Settling = Option<Timestamp>;

/// The post-check that is open or begins, as it should be now.
pub(super) fn step(input: &Input<'_>, causes: &Causes<'_>, settling: &mut Settling) -> Option<Update> {
    let whole_since = settling.take();
    let is_open = reports::open(input.reports, ReportKind::PostCheck).is_some();
    if !is_open && !causes.is_a_return() && causes.new.is_empty() {
        return None;
    }
    let mut update = reports::open_or_new(input, ReportKind::PostCheck);
    let check = match update.1.check.take() {
        // New nodes wait for the next one: where they join all the time this one would never end.
        Some(mut check) if !causes.is_a_return() => {
            *settling = judge(input, &mut update, &mut check, whole_since);
            check
        }
        before => begin(input, causes, &mut update, before),
    };
    update.1.check = Some(check);
    Some(update)
}

/// Writes down what is to be proven. Only later looks count, so that all they see is younger than those boots.
fn begin(input: &Input<'_>, causes: &Causes<'_>, update: &mut Update, before: Option<CheckRecord>) -> CheckRecord {
    let (report, status) = update;
    let mut check = before.unwrap_or_default();
    let was_routine = check.routine;
    let cause = Some(causes.sentence()).filter(|sentence| !sentence.is_empty());
    // A report that is there without a cause: a person made it, or a leader died between its two writes.
    check.all_nodes |= causes.concerns_all() || (check.round == 0 && report.metadata.uid.is_some());
    check.routine = !check.all_nodes && !causes.is_a_return();
    check.cause = cause.unwrap_or_else(|| "its report was created".to_owned());
    check.round += 1;
    let known = Boots::of(&check.boots);
    let kept = input.facts.nodes.good().filter(|node| known.has_boot(node));
    let mut nodes: Vec<_> = causes.booted.iter().copied().chain(kept).chain(causes.new.iter().copied()).collect();
    nodes.truncate(MAX_BOOTS);
    check.boots = nodes.into_iter().map(digest).collect();
    // A node that boots again and again must not put off the message.
    if is_red(status) || check.deadline.is_none() {
        check.deadline = Some(Time::from(after(input.now, input.settings.monitor.post_check_timeout_seconds)));
    }
    // People have to learn that it stops runs from now on.
    if acceptance(report).is_some() || was_routine {
        check.told.clear();
    }
    check.findings.clear();
    status.verdict.clear();
    status.message = format!("post-check ({}): begun", check.cause);
    check
}

fn judge(input: &Input<'_>, update: &mut Update, check: &mut CheckRecord, whole_since: Settling) -> Settling {
    // What is no longer judged is not proven either.
    let ignored: Vec<String> =
        input.facts.nodes.good().filter(|node| is_ignored(input.settings, node)).map(digest).collect();
    check.boots.retain(|boot| !ignored.contains(boot));
    let found = look(input, check);
    let findings: Vec<FindingRecord> = found.lines.iter().map(kept).collect();
    if !reports::are_alike(&check.findings, &findings) {
        check.findings.clone_from(&findings);
    }
    if found.verdict != Verdict::Clear {
        not_whole(input, update, check, found.verdict, &findings);
        return None;
    }
    let (since, settle) = (whole_since.unwrap_or(input.now).min(input.now), input.settings.run.settle_for_seconds);
    let matrix = input.facts.matrix.known();
    if input.now < after(since, settle) || matrix.is_some_and(|matrix| matrix.repeats_from(since)) {
        update.1.message = format!("post-check ({}): all is whole, and must stay so for {settle} s", check.cause);
        return Some(since);
    }
    let paths = matrix.map_or_else(String::new, |matrix| format!(", matrix {}", matrix.line()));
    update.1.verdict = Verdict::Clear.to_string();
    update.1.message = format!("post-check ({}): all is whole and stayed so for {settle} s{paths}", check.cause);
    (check.findings, check.deadline) = (findings, None);
    if !check.routine || !update.1.outbox.is_empty() {
        reports::tell(update, (MessageKind::PostCheck, "info"), &[], input);
    }
    None
}

fn look(input: &Input<'_>, check: &CheckRecord) -> PostCheck {
    let (boots, mut settings) = (Boots::of(&check.boots), input.settings.clone());
    let others = input.facts.nodes.good().filter(|node| !check.all_nodes && !boots.has_node(node));
    settings.limits.ignore_nodes.extend(others.map(|node| node.metadata.name.clone()));
    if check.routine {
        // DaemonSets count their pods over all nodes, and where workers join some are always starting.
        settings.gates.insert(GateId::Workloads, Policy::Warn);
    }
    examine(&Asked { settings: &settings, ..input.asked() })
}

fn not_whole(input: &Input<'_>, update: &mut Update, check: &mut CheckRecord, verdict: Verdict, all: &[FindingRecord]) {
    let faults: Vec<&FindingRecord> = all.iter().filter(|finding| finding.stops()).collect();
    let worst = faults.first().map_or_else(String::new, |fault| format!("{} ({})", fault.gate, fault.reason));
    let was_red = is_red(&update.1);
    let is_late = check.deadline.as_ref().and_then(Time::instant).is_none_or(|deadline| input.now >= deadline);
    if !was_red && (!is_late || input.a_run_is_at_work()) {
        update.1.message = format!("post-check ({}): waits for {worst}", check.cause);
        return;
    }
    let how = if verdict == Verdict::Blocked { "not whole" } else { "cannot be judged" };
    let stops_runs = acceptance(&update.0).is_none() && !check.routine && input.settings.monitor.post_check;
    let meanwhile = if stops_runs { ", and no run starts" } else { "" };
    update.1.verdict = verdict.to_string();
    update.1.message = format!("post-check ({}): {how}: {worst}. Nothing was restarted{meanwhile}", check.cause);
    if !was_red && faults.iter().any(|fault| !check.told.contains(&fault.reason)) {
        check.told = faults.iter().map(|fault| fault.reason.clone()).collect();
        check.told.extend(sweep::broken_pairs(input));
        let severity = if stops_runs && verdict == Verdict::Blocked { "critical" } else { "warning" };
        reports::tell(update, (MessageKind::PostCheck, severity), &faults, input);
    }
}

fn kept(line: &Line) -> FindingRecord {
    let left_out = line.evidence.len().saturating_sub(EVIDENCE) + line.evidence_left_out;
    FindingRecord {
        gate: line.id.to_owned(),
        status: line.status.to_string(),
        reason: line.reason.to_string(),
        message: line.message.clone(),
        since: line.since.map(Time::from),
        evidence: line.evidence.iter().take(EVIDENCE).map(EvidenceRecord::from).collect(),
        evidence_left_out: i64::try_from(left_out).ok().filter(|count| *count > 0),
        outlook: line.until.map(|until| OutlookRecord {
            needs: "the end of the wait".to_owned(),
            heals: Heals::Yes.to_string(),
            wait_ends: Some(Time::from(until)),
        }),
    }
}

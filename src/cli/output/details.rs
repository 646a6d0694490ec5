//! Output of `maint show` for one Maintenance: the verdict, any required operator action, then all details.

use std::fmt::Write as _;

use jiff::Timestamp;
use kube::core::ObjectMeta;
use maint_core::api::v1alpha1::{
    DowntimeStatus, DrainStatus, FindingStatus, Maintenance, MaintenanceSpec, MaintenanceStatus, OutboxEntry,
};
use maint_core::api::{Explanation, Lenient, NextStep, Phase, Status, Time};
use maint_core::command;
use maint_core::report::findings;
use maint_core::text::{duration, list};
use serde::Serialize;

use super::header::Header;
use super::health::write_step;
use super::kured;
use super::text::{format_age, run_result, unless_told};
use crate::cli::terminal::{Line, Style, Text, local_time};

/// The most workloads that a step names.
const MAX_OUTAGES: usize = 3;

/// A complete Maintenance as a machine-readable document of `kind: MaintenanceResult`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RunDocument {
    #[serde(flatten)]
    pub header: Header,
    /// The name, phase, outcome, age and message, in one line.
    pub verdict: String,
    /// The phase, as one word.
    pub phase: Lenient<Phase>,
    /// Why the run is held, has failed or could not start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
    /// The commands that apply now. The first is the one that helps.
    pub next_steps: Vec<NextStep>,
    /// The metadata of the Maintenance, without `managedFields`.
    pub metadata: ObjectMeta,
    /// The spec of the Maintenance.
    pub spec: MaintenanceSpec,
    /// The status; `None` until a leader picks up the Maintenance.
    pub status: Option<MaintenanceStatus>,
}

impl RunDocument {
    /// Builds the document for a Maintenance.
    pub fn new(maintenance: &Maintenance, now: Timestamp) -> Self {
        let mut metadata = maintenance.metadata.clone();
        metadata.managed_fields = None;
        Self {
            header: Header::new("MaintenanceResult", now),
            verdict: line(maintenance, None, now).as_str().to_owned(),
            phase: maintenance.phase().into(),
            explanation: maintenance.explain(),
            next_steps: next_steps(maintenance, now),
            metadata,
            spec: maintenance.spec.clone(),
            status: maintenance.status.clone(),
        }
    }
}

/// Renders the verdict line: mark, name, phase, outcome, age and message. A run that is held or has failed has its
/// headline there, and its cause, effect, remedy and evidence on further lines.
pub fn verdict(maintenance: &Maintenance, style: Style, now: Timestamp) -> Text {
    let (status, explanation) = (severity_of(maintenance), maintenance.explain());
    let line = line(maintenance, explanation.as_ref(), now);
    let mut text = Text::from(style.headline(status, line));
    text.indent(2).lines(explanation.iter().flat_map(Explanation::lines));

    // The message of a successful run contains the downtime.
    let has_failed = matches!(maintenance.phase(), Phase::Failed | Phase::Cancelled);
    if has_failed && let Some(status) = &maintenance.status {
        let downtime = status.reported_downtime().and_then(DowntimeStatus::summary);
        let erased = status.drain.as_ref().and_then(DrainStatus::erased_line);
        text.indent(2).lines(downtime).lines(erased);
    }
    text
}

fn line(maintenance: &Maintenance, explanation: Option<&Explanation>, now: Timestamp) -> Line {
    let name = maintenance.metadata.name.as_deref().unwrap_or_default();
    let Some(status) = &maintenance.status else {
        return format!("{name} PENDING: waiting for a leader to pick it up").into();
    };
    let phase = maintenance.phase();
    let mut line = format!("{name} {}", phase.as_str().to_uppercase());
    if !status.phase.is_empty() && status.phase.get().is_err() {
        line = format!("{name} in phase `{}` (unknown to this version)", status.phase);
    }
    line = run_result(line, status.outcome.as_str());
    if !phase.is_terminal()
        && let Some(started) = status.step_started_at.as_ref().and_then(Time::instant)
    {
        let _ = write!(line, " for {}", format_age(started, now));
    }
    let message = explanation.map_or(&status.message, |explanation| &explanation.headline);
    if is_down_again(maintenance) {
        let _ = write!(line, ": {} has returned, but is down again", maintenance.spec.node_name);
    } else if !message.is_empty() {
        let _ = write!(line, ": {message}");
    }
    line.into()
}

/// Whether the run still waits for a node that it has seen go down again. Its message is from before that.
fn is_down_again(maintenance: &Maintenance) -> bool {
    let mut incidents = maintenance.status.iter().flat_map(|status| &status.incidents);
    matches!(maintenance.phase(), Phase::Verifying | Phase::Uncordoning | Phase::Settling)
        && incidents.any(|incident| incident.node == maintenance.spec.node_name && incident.ended_at.is_none())
}

/// Returns the status that determines the mark and color of the verdict line.
pub fn severity_of(maintenance: &Maintenance) -> Status {
    let warned = maintenance.status.as_ref().is_some_and(|status| !status.warnings.is_empty());
    match maintenance.phase() {
        _ if is_down_again(maintenance) => Status::Block,
        Phase::Succeeded if !warned && maintenance.unrecovered().is_empty() => Status::Pass,
        Phase::Succeeded | Phase::Cancelled => Status::Warn,
        Phase::Held | Phase::Failed => Status::Block,
        _ => Status::NotApplicable,
    }
}

/// Renders all details of a Maintenance.
pub fn details(maintenance: &Maintenance, style: Style, now: Timestamp) -> Text {
    let verdict = verdict(maintenance, style, now);
    let mut text = verdict.clone();
    let spec = &maintenance.spec;
    let empty = MaintenanceStatus::default();
    let status = maintenance.status.as_ref().unwrap_or(&empty);
    let strategy = if status.strategy.is_empty() { String::new() } else { format!(", strategy {}", status.strategy) };
    let by = spec.requester().unwrap_or_else(|| "unknown".to_owned());
    let why = if spec.reason.is_empty() { String::new() } else { format!(": {}", spec.reason) };
    let context = format!(
        "node {}, scope {}{strategy}, action {}, {}, requested by {by}{why}",
        spec.node_name, spec.scope, spec.action, spec.trigger
    );
    text.indent(2).line(style.dim(context));
    write_next_steps(&mut text, maintenance, now);
    node(&mut text, status);
    text.section("kured").table(&[], kured::rows(maintenance, now));
    timeline(&mut text, maintenance, status);
    findings(&mut text, &status.findings, &verdict, style);
    progress(&mut text, status);
    operator_commands(&mut text, spec);
    text.section("warnings").list(&status.warnings);
    let output = status.action_failure.iter().flat_map(|failure| failure.output.lines());
    text.section("last output of the action").list(output);
    notifications(&mut text, &status.outbox);
    text
}

fn write_next_steps(text: &mut Text, maintenance: &Maintenance, now: Timestamp) {
    let steps = next_steps(maintenance, now);
    let is_required = steps.iter().any(|step| step.required);
    text.blank();
    text.line(if is_required { "action required" } else { "action required: none" });
    for step in &steps {
        write_step(text, step);
    }
}

fn next_steps(maintenance: &Maintenance, now: Timestamp) -> Vec<NextStep> {
    let mut steps = maintenance.next_steps();
    if maintenance.is_past_failure(now) {
        // The cause may be gone, which only `maint status` can tell.
        for step in &mut steps {
            step.required = false;
        }
        steps.insert(0, NextStep::optional("For the present state", command!("maint status")));
    }
    if let Some(status) = &maintenance.status
        && maintenance.phase().is_in_flight()
        && !status.outages.is_empty()
        && !steps.iter().any(|step| step.required)
    {
        let advice = format!("Repair {}; see", list(&status.outages, MAX_OUTAGES));
        steps.insert(0, NextStep::required(advice, command!("maint status")));
    }
    if is_down_again(maintenance) {
        steps.insert(0, NextStep::required("Check the node's power and network; see", command!("maint status")));
    }
    if kured::still_holds_lock(maintenance) {
        let advice = "maint keeps kured's lock until it has denied kured's next query; see";
        steps.push(NextStep::optional(advice, command!("maint lock show")));
    }
    steps
}

fn node(text: &mut Text, status: &MaintenanceStatus) {
    let Some(node) = &status.node else { return };
    let mut rows = vec![
        vec!["boot ID".to_owned(), change(&node.boot_id_before, &node.boot_id_after)],
        vec!["kernel".to_owned(), change(&node.kernel_before, &node.kernel_after)],
    ];
    if !node.kubelet_before.is_empty() {
        rows.push(vec!["kubelet".to_owned(), change(&node.kubelet_before, &node.kubelet_after)]);
    }
    if node.was_unschedulable {
        rows.push(vec!["cordon".to_owned(), "set before the run; left in place".to_owned()]);
    }
    text.section("node").table(&[], rows);
}

/// A value before and after the run. `after` is empty if it is not known.
fn change(before: &str, after: &str) -> String {
    if after.is_empty() {
        before.to_owned()
    } else if before == after {
        format!("{before} (unchanged)")
    } else {
        format!("{before} -> {after}")
    }
}

fn timeline(text: &mut Text, maintenance: &Maintenance, status: &MaintenanceStatus) {
    let first = status.timeline.first().and_then(|entry| entry.at.instant());
    let started = maintenance.metadata.creation_timestamp.as_ref().map(|time| time.0).or(first);
    let rows: Vec<_> = status
        .timeline
        .iter()
        .map(|entry| {
            let seconds = match (entry.at.instant(), started) {
                (Some(at), Some(started)) => at.duration_since(started).as_secs(),
                _ => 0,
            };
            vec![
                local_time::event(&entry.at),
                format!("+{}", duration(seconds)),
                entry.phase.as_str().to_owned(),
                entry.message.clone(),
            ]
        })
        .collect();
    text.section("timeline").table(&[], rows);
}

fn findings(text: &mut Text, findings: &[FindingStatus], above: &str, style: Style) {
    let mut section = text.section("findings");
    for finding in findings {
        // A status that this version does not know is shown as unknown, never as a pass.
        let status = finding.status.get().unwrap_or(Status::Unknown);
        let since =
            finding.since.as_ref().map_or_else(String::new, |since| format!(", since {}", local_time::event(since)));
        let cause = unless_told(finding.cause(), above);
        section.line(style.marked(status, format!("{} ({}): {cause}{since}", finding.gate, finding.reason)));

        let mut below = section.indent(4);
        // Unlike the summaries, this output lists every object.
        if finding.reason.known().is_none_or(findings::has_telling_evidence) {
            below.lines(finding.evidence.iter().map(|seen| maint_core::api::Evidence::from(seen).to_string()));
        }
        if let Some(own) = &finding.explanation {
            below.line(&own.remedy);
        }
        below.lines(finding.parse().iter().flat_map(findings::remedy_lines));
    }
}

fn progress(text: &mut Text, status: &MaintenanceStatus) {
    if let Some(drain) = &status.drain {
        let planned = maint_core::text::count(drain.planned, "pod");
        let line = format!("{planned} planned, {} evicted, {} still on the node", drain.evicted, drain.left);
        // A halted run does not update these lines.
        let when = if status.halted_since.is_some() { "before the halt: " } else { "" };
        let waiting = drain.waiting.iter().map(|pod| format!("{when}{pod}"));
        text.section("drain").list(std::iter::once(line).chain(waiting));
    }
    if let Some(matrix) = &status.matrix {
        let after = if matrix.after.is_empty() { "not checked yet" } else { &matrix.after };
        let line = format!("before: {}, after: {after}", matrix.before);
        text.section("matrix").list(std::iter::once(&line).chain(&matrix.broken));
    }
    if let Some(dns) = &status.dns {
        text.section("dns").list(super::dns::lines(dns));
    }
    if let Some(downtime) = &status.downtime {
        text.section(super::downtime::TITLE).table(&[], super::downtime::rows(downtime));
    }
    if let Some(canary) = &status.canary {
        text.section("canary").table(&[], [[&format!("attempt {}", canary.attempt), &canary.message]]);
    }
    let steps = status.hooks.iter().flat_map(|hook| hook.steps().map(move |(stage, step)| (hook, stage, step)));
    let rows = steps
        .map(|(hook, stage, step)| [hook.name.as_str(), stage.as_str(), step.state.as_str(), &step.job, &step.message]);
    text.section("hooks").table(&[], rows);
}

/// Prints the operator commands and overrides in the spec.
fn operator_commands(text: &mut Text, spec: &MaintenanceSpec) {
    let commands = [
        ("approved", &spec.approved),
        ("resume", &spec.resume),
        ("cancel", &spec.cancel),
        ("claimed", &spec.claimed),
        ("done", &spec.action_done),
    ];
    let mut rows: Vec<Vec<String>> = commands
        .into_iter()
        .filter_map(|(what, command)| {
            let command = command.as_ref()?;
            let how = match (command.accept, command.failed) {
                (true, _) => ", accepted without verification",
                (_, true) => ", as failed",
                _ => "",
            };
            Some(vec![what.to_owned(), local_time::event(&command.at), format!("by {}{how}", command.author())])
        })
        .collect();
    for entry in &spec.overrides {
        rows.push(vec![
            "override".to_owned(),
            entry.gate.clone(),
            format!("by {}: {}", spec.author_of(entry), entry.reason),
        ]);
    }
    if let Some(newer) = &spec.superseded_by {
        rows.push(vec!["superseded".to_owned(), String::new(), format!("by {newer}")]);
    }
    text.section("operator commands").table(&[], rows);
}

/// Why no receiver was tried.
fn without_attempt(entry: &OutboxEntry) -> &'static str {
    if entry.is_routine() {
        "routine; a chat gets one message for the night instead"
    } else if entry.content.as_ref().is_some_and(|content| !content.omitted_for.is_empty()) {
        "routine; it has no news for a chat"
    } else {
        "not delivered to any receiver"
    }
}

pub(super) fn notifications(text: &mut Text, outbox: &[OutboxEntry]) {
    let rows: Vec<_> = outbox
        .iter()
        .map(|entry| {
            let waiting: Vec<String> = entry
                .pending
                .iter()
                .map(|pending| {
                    if pending.obsolete {
                        format!("skipped for {}", pending.receiver)
                    } else if pending.given_up {
                        format!("gave up on {}", pending.receiver)
                    } else {
                        format!(
                            "{} pending after {}",
                            pending.receiver,
                            maint_core::text::count(pending.attempts, "attempt")
                        )
                    }
                })
                .collect();
            let mut parts = Vec::new();
            if !entry.delivered_to.is_empty() {
                parts.push(format!("delivered to {}", entry.delivered_to.join(", ")));
            }
            parts.extend(waiting);
            if parts.is_empty() {
                parts.push(without_attempt(entry).to_owned());
            }
            if !entry.last_error.is_empty() {
                parts.push(entry.last_error.clone());
            }
            vec![local_time::event(&entry.created_at), entry.severity.clone(), entry.kind.clone(), parts.join("; ")]
        })
        .collect();
    text.section("notifications").table(&[], rows);
}

#[cfg(test)]
mod tests {
    use maint_core::api::v1alpha1::{
        DrainStatus, EvidenceStatus, MatrixStatus, MessageTopic, NodeStatus, OperatorCommand, PendingDelivery,
        TimelineEntry,
    };
    use maint_core::text::command::plain;

    use super::*;
    use crate::cli::output::testing::{at, maintenance};

    #[test]
    fn verdict_line_for_each_phase() {
        let mut no_leader = maintenance("Pending", |_| {});
        no_leader.status = None;
        let message = |text: &str| {
            let text = text.to_owned();
            move |status: &mut MaintenanceStatus| status.message = text
        };
        let rows = vec![
            ("no leader", no_leader, "– worker2-x7k2m PENDING: waiting for a leader to pick it up"),
            ("in flight", maintenance("Draining", message("m")), "– worker2-x7k2m DRAINING for 10m (01:20:00Z): m"),
            ("succeeded", maintenance("Succeeded", message("9/9")), "√ worker2-x7k2m SUCCEEDED: 9/9"),
            (
                "with a warning",
                maintenance("Succeeded", |status| status.warnings = vec!["w".into()]),
                "‼ worker2-x7k2m SUCCEEDED",
            ),
            (
                "held",
                maintenance("Held", |status| status.outcome = "NodeNotBack".into()),
                "× worker2-x7k2m HELD (NodeNotBack) for 10m (01:20:00Z): worker2 did not come back",
            ),
            (
                "failed",
                maintenance("Failed", |status| status.outcome = "DrainDeadline".into()),
                "× worker2-x7k2m FAILED (DrainDeadline): worker2 did not reboot: its drain timed out",
            ),
            ("cancelled", maintenance("Cancelled", |_| {}), "‼ worker2-x7k2m CANCELLED"),
            (
                "a phase of a later version",
                maintenance("Resting", |_| {}),
                "× worker2-x7k2m in phase `Resting` (unknown to this version) for 10m (01:20:00Z)",
            ),
        ];
        for (row, run, wanted) in rows {
            assert_eq!(verdict(&run, Style::PLAIN, at("01:30:00")).lines().next(), Some(wanted), "{row}");
        }
    }

    #[test]
    fn suggests_next_steps() {
        let commands = |run: &Maintenance| -> Vec<String> {
            next_steps(run, Timestamp::UNIX_EPOCH).into_iter().map(|step| step.command.line().to_owned()).collect()
        };
        let mut external = maintenance("Returning", |s| s.reboots = true);
        external.spec.action = "external".into();
        let mut done = external.clone();
        done.spec.action_done = Some(OperatorCommand::default());
        let mut restart = external.clone();
        restart.status.get_or_insert_default().reboots = false;
        let mut program = external.clone();
        program.spec.command_waits = true;
        let resume = [
            "maint resume worker2-x7k2m",
            "maint resume worker2-x7k2m --accept",
            "maint cancel worker2-x7k2m --accept",
        ];
        let broken = |status: &mut MaintenanceStatus| {
            status.outcome = "KubeletUnreachable".into();
            status.matrix = Some(MatrixStatus { broken: vec!["a -> b".into()], ..MatrixStatus::default() });
        };
        let needs_fix = |status: &mut MaintenanceStatus| {
            let finding = |reason: &str, heals: &str| {
                let outlook = serde_json::json!({"needs": "", "heals": heals});
                serde_json::json!({"gate": "g", "status": "block", "reason": reason, "message": "", "outlook": outlook})
            };
            let findings = serde_json::json!([finding("OutsideWindow", "yes"), finding("KuredLockHeld", "no")]);
            status.findings = serde_json::from_value(findings).expect("findings");
        };
        let when_broken = vec!["maint explain KubeletUnreachable", resume[0], "maint matrix", resume[1], resume[2]];
        let when_not_back = [&["maint explain NodeNotBack"][..], &resume].concat();
        let mut power_off = maintenance("Failed", |s| (s.outcome, s.reboots) = ("DrainDeadline".into(), true));
        power_off.spec.scope = "power-off".into();
        let rows: Vec<(&str, Maintenance, Vec<&str>)> = vec![
            ("a power-off failed", power_off, vec!["maint reboot worker2 --scope power-off --action external"]),
            ("held by a broken path", maintenance("Held", broken), when_broken),
            ("not back", maintenance("Held", |s| s.outcome = "NodeNotBack".into()), when_not_back),
            (
                "failed",
                maintenance("Failed", |s| s.outcome = "DrainDeadline".into()),
                vec!["maint reboot worker2 --action pod"],
            ),
            ("on hold", maintenance("Held", |s| s.outcome = "NodeOnHold".into()), vec!["maint release worker2"]),
            (
                "external action pending",
                external,
                vec!["maint show worker2-x7k2m", "maint cancel worker2-x7k2m --accept"],
            ),
            ("without a reboot", restart, vec!["maint done worker2-x7k2m", "maint cancel worker2-x7k2m --accept"]),
            ("external action done", done, vec!["maint cancel worker2-x7k2m --accept"]),
            ("a command performs the action", program, vec!["maint cancel worker2-x7k2m --accept"]),
            ("halted", maintenance("Draining", |s| s.halted_since = Some("t".into())), vec!["maint unhalt"]),
            (
                "cordoned before the run",
                maintenance("Succeeded", |s| {
                    s.node = Some(NodeStatus { was_unschedulable: true, ..Default::default() });
                }),
                vec!["kubectl uncordon worker2"],
            ),
            ("succeeded", maintenance("Succeeded", |_| {}), vec![]),
            ("blocked", maintenance("Pending", needs_fix), vec!["maint explain KuredLockHeld"]),
            (
                "halted after its reboot",
                maintenance("Uncordoning", |s| s.message_topic = MessageTopic::Halt.into()),
                vec!["maint unhalt"],
            ),
            ("in progress", maintenance("Draining", |_| {}), vec![]),
        ];
        for (row, run, wanted) in rows {
            assert_eq!(commands(&run), wanted, "{row}");
        }
    }

    #[test]
    fn a_run_in_flight_needs_its_user_once_an_application_is_down() {
        let run = maintenance("Settling", |status| {
            status.outages = vec!["Deployment home/wiki".into()];
            let wiki = serde_json::json!({"kind": "Deployment", "namespace": "home", "name": "wiki", "seconds": 146,
                "countedUntil": "2026-11-30T01:25:00Z"});
            status.downtime = serde_json::from_value(serde_json::json!({"workloads": [wiki]})).ok();
        });
        let text = details(&run, Style::PLAIN, at("01:30:00"));
        assert!(text.contains("\naction required\n  Repair Deployment home/wiki; see:"), "{text}");
        assert!(text.contains("counted until 2026-11-30T01:25:00Z"), "{text}");
    }

    #[test]
    fn a_power_off_without_a_new_boot_is_not_told_to_reboot() {
        let mut run = maintenance("Held", |s| (s.outcome, s.reboots) = ("NodeDidNotReboot".into(), true));
        (run.spec.scope, run.spec.action) = ("power-off".into(), "external".into());
        assert_eq!(run.next_steps()[0].advice, "Switch worker2 off and on manually; see");
    }

    #[test]
    fn the_check_after_a_timeout_is_that_of_the_run() {
        let mut run = maintenance("Failed", |s| s.outcome = "StartTimeout".into());
        run.spec.scope = "power-off".into();
        let advice = maint_core::text::command::plain(&run.next_steps()[0].advice).into_owned();
        assert_eq!(advice, "Fix what `maint check worker2 --scope power-off --manual` reports, then retry");
    }

    #[test]
    fn held_run_shows_all_sections() {
        let mut run = maintenance("Held", |status| {
            status.outcome = "KubeletUnreachable".into();
            status.message = "worker1 cannot reach the kubelet of worker2".into();
            status.node = Some(NodeStatus {
                boot_id_before: "b1".into(),
                boot_id_after: "b2".into(),
                kernel_before: "6.8".into(),
                kernel_after: "6.8".into(),
                kubelet_before: "v1.34.3".into(),
                kubelet_after: "v1.34.4".into(),
                ..NodeStatus::default()
            });
            status.timeline =
                vec![TimelineEntry { at: "2026-11-30T01:20:00Z".into(), phase: "Held".into(), message: "red".into() }];
            status.findings = vec![FindingStatus {
                warned: Vec::new(),
                gate: "kubelet-reachability".into(),
                status: "block".into(),
                reason: "KubeletUnreachable".into(),
                message: "1 of 9".into(),
                since: None,
                evidence_left_out: None,
                outlook: None,
                explanation: None,
                evidence: vec![EvidenceStatus {
                    object: "worker1 -> worker2".into(),
                    field: "dial".into(),
                    value: "502".into(),
                    wanted: "reachable".into(),
                }],
            }];
            status.drain = Some(DrainStatus { planned: 12, evicted: 12, ..DrainStatus::default() });
            status.matrix = Some(MatrixStatus { before: "9/9".into(), after: "8/9".into(), broken: vec!["a".into()] });
            status.dns = Some(crate::cli::output::testing::dns_outage());
            status.warnings = vec!["odd".into()];
            status.outbox = vec![OutboxEntry {
                kind: "held".into(),
                severity: "critical".into(),
                created_at: "2026-11-30T01:20:00Z".into(),
                delivered_to: vec!["slack".into()],
                pending: vec![PendingDelivery { receiver: "hook".into(), attempts: 2, ..PendingDelivery::default() }],
                ..OutboxEntry::default()
            }];
        });
        run.spec.cancel =
            Some(OperatorCommand { by: "ben".into(), at: "2026-11-30T01:21:00Z".into(), ..OperatorCommand::default() });
        let wanted = "\
× worker2-x7k2m HELD (KubeletUnreachable) for 10m (01:20:00Z): worker2 rebooted, but an API server cannot reach a kubelet
  Cause: worker1 cannot reach the kubelet of worker2.
  Effect: worker2 stays cordoned. No other node reboots until this is resolved.
  Fix: this needs a new connection from that API server to that kubelet (`maint matrix`). If the run is still held after that, run `maint resume worker2-x7k2m`.
  Evidence: worker1 -> worker2: dial is 502, expected reachable
  node worker2, scope reboot, strategy drain, action pod, manual, requested by anna@desk (self-reported name): kernel update

action required
  Fix the cause; see:
    maint explain KubeletUnreachable
  If the run is still held after that:
    maint resume worker2-x7k2m
  To check all paths again:
    maint matrix
  To continue without verification:
    maint resume worker2-x7k2m --accept
  To uncordon the node and end the run:
    maint cancel worker2-x7k2m --accept

node
  boot ID  b1 -> b2
  kernel   6.8 (unchanged)
  kubelet  v1.34.3 -> v1.34.4

timeline
  2026-11-30T01:20:00Z  +20m  Held  red

findings
  × kubelet-reachability (KubeletUnreachable): 1 of 9
      worker1 -> worker2: dial is 502, expected reachable
      maint explain KubeletUnreachable

drain
  12 pods planned, 12 evicted, 0 still on the node

matrix
  before: 9/9, after: 8/9
  a

dns
  NO DNS for 4s (unknown for 6s), 2 changes; not observed for 5s, so a short outage may have been missed
  2026-11-30T01:10:00Z  1 ready
  2026-11-30T01:10:10Z  NONE ready
  2026-11-30T01:10:14Z  unknown
  2026-11-30T01:10:20Z  1 ready
  2026-11-30T01:10:30Z  end of measurement

operator commands
  cancel  2026-11-30T01:21:00Z  by ben (self-reported name)

warnings
  odd

notifications
  2026-11-30T01:20:00Z  critical  held  delivered to slack; hook pending after 2 attempts
";
        assert_eq!(plain(&details(&run, Style::PLAIN, at("01:30:00"))), wanted);
    }

    #[test]
    fn the_pods_of_a_halted_drain_are_not_shown_as_current() {
        let status =
            serde_json::json!({"haltedSince": "2026-11-30T01:20:00Z", "drain": {"waiting": ["shop/web-1 waits"]}});
        let mut text = Text::new();
        progress(&mut text, &serde_json::from_value(status).expect("a status"));
        assert!(text.contains("before the halt: shop/web-1 waits"), "{text}");
    }

    #[test]
    fn a_run_does_not_look_well_beside_a_node_or_a_workload_that_is_down() {
        let show = |status: serde_json::Value| {
            let mut run = maintenance("Pending", |_| {});
            run.status = Some(serde_json::from_value(status).expect("a status"));
            (severity_of(&run), plain(&details(&run, Style::PLAIN, at("01:30:00"))).into_owned())
        };

        let incident =
            serde_json::json!({"kind": "NodeNotReady", "node": "worker2", "startedAt": "2026-11-30T01:20:00Z"});
        let (mark, text) =
            show(serde_json::json!({"phase": "Verifying", "message": "it is Ready", "incidents": [incident]}));
        assert!(mark == Status::Block && text.contains("worker2 has returned, but is down again"), "{text}");
        assert!(!text.contains("it is Ready") && !text.contains("action required: none"), "{text}");

        let workload =
            serde_json::json!({"object": "Deployment shop/web", "reason": "WorkloadNotRecovered", "message": "m"});
        assert_eq!(show(serde_json::json!({"phase": "Succeeded", "unrecovered": [workload]})).0, Status::Warn);
    }

    #[test]
    fn renders_a_maintenance_without_status() {
        let mut run = maintenance("Pending", |_| {});
        run.status = None;
        let text = details(&run, Style::PLAIN, at("01:30:00"));
        assert!(
            text.ends_with("requested by anna@desk (self-reported name): kernel update\n\naction required: none\n"),
            "{text}"
        );
        let document = serde_json::to_value(RunDocument::new(&run, at("01:30:00"))).expect("JSON");
        assert_eq!(document["kind"], "MaintenanceResult");
        assert_eq!(document["metadata"]["name"], "worker2-x7k2m");
        assert_eq!(document["spec"]["nodeName"], "worker2");
        assert!(document["status"].is_null());
    }
}

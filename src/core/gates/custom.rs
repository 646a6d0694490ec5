//! Custom gates, defined by `[[custom]]` in the configuration. The result of each query is an observed fact, and this
//! module turns it into a finding.
//!
//! Checks: a false result blocks. At verify and settle, a result that is unchanged since the start only warns.
//!
//! When unknown: a field is absent, the selector matched nothing, the expression failed or exceeded a limit, or the
//! query timed out.
//!
//! Runbooks: `runbooks/reasons/CustomGate*.md`, `runbooks/operations/custom-gates.md`, and the gate's `runbook` text

use super::support::baseline::{evidence_of, is_same_field};
use super::{Check, GateInput, Read};
use crate::api::{Evidence, Finding, Moment, Policy, Reason, SourceId, Status, Subject};
use crate::config::custom::CustomGate;
use crate::facts::Observation;
use crate::facts::custom::MAX_NODES;
use crate::matrix::classify::one_line;

/// The reasons that custom gates can report in addition to the common ones.
pub const REASONS: &[Reason] =
    &[Reason::CustomGateFalse, Reason::CustomGateFieldAbsent, Reason::CustomGateSelectorEmpty];

/// Evaluates an enabled custom gate and applies its policy.
pub(crate) fn evaluate_gate(gate: &CustomGate, input: &GateInput<'_>) -> Finding {
    let mut finding = check(gate, input);
    if !finding.blocks() {
        return finding;
    }
    if finding.status == Status::Block
        && let Some(why) = gate.self_dependence(&[input.moment])
    {
        finding.message.extend(["; the gate ", &why]);
    }
    if let Some(line) = gate.runbook.trim().lines().next() {
        finding.message.extend(["; runbook: ", one_line(line).trim_end_matches('.')]);
    }
    if gate.policy_in(input.settings) == Policy::Warn {
        finding.status = Status::Warn;
    }
    finding
}

fn check(gate: &CustomGate, input: &GateInput<'_>) -> Finding {
    let id = gate.gate();
    let mut check = Check::new(id, input);
    let condition = gate.check_for(input.target).map_or_default(|question| one_line(&question.to_string()));
    let node = if gate.is_per_node() { input.target } else { "" };
    let unread = |how: &str| Evidence::new(Subject::verbatim(id.as_str()), "read", how, "a response");
    match (input.facts.custom.get(&(gate.id, node.to_owned())), SourceId::custom_at(input.moment)) {
        (Some(Observation::NotQueried), _) if input.run.is_none() => {
            return check.not_applicable(Reason::NotAsked, format!("cannot check from a dump whether {condition}"));
        }
        (Some(Observation::Failed { kind, detail, .. }), _) => {
            let message = format!("query failed ({kind}): {}", one_line(detail));
            add_problem(&mut check, gate, input, Reason::ObservationFailed, message, unread(kind.as_str()));
        }
        (Some(Observation::Absent { .. }), _) => {
            let message = format!("the kind does not exist in this cluster: {condition}");
            add_problem(&mut check, gate, input, Reason::CustomGateSelectorEmpty, message, unread("absent"));
        }
        (Some(known @ Observation::Known { .. }), Some(source)) => {
            let Read::Known(faults) = check.observe(source, known) else { return check.finish_early() };
            for (reason, evidence) in faults {
                let Evidence { object, field, value, .. } = evidence;
                let message = match reason {
                    Reason::CustomGateFalse => format!("condition not met: {condition}"),
                    Reason::CustomGateSelectorEmpty => format!("the selector matched nothing: {condition}"),
                    _ => format!("{object}: {field} is {value}"),
                };
                add_problem(&mut check, gate, input, *reason, message, evidence.clone());
            }
        }
        _ if node.is_empty() || input.run.is_some() => {
            check.unknown(Reason::NotAsked, "the gate was not evaluated", unread("not queried"));
        }
        _ => {
            let message = format!(
                "the gate was not evaluated for this node; specify a node in clusters with more than \
                 {MAX_NODES} nodes"
            );
            check.unknown(Reason::NotAsked, message, unread("not queried"));
        }
    }
    check.finish(format!("condition met: {condition}"))
}

fn add_problem(
    check: &mut Check<'_>,
    gate: &CustomGate,
    input: &GateInput<'_>,
    reason: Reason,
    message: String,
    evidence: Evidence,
) {
    if matches!(input.moment, Moment::Verify | Moment::Settle) && was_identical(input, gate, &evidence) {
        check.warn(reason, format!("{message}; already failing before the run"), evidence);
    } else if reason == Reason::CustomGateFalse {
        check.block(reason, message, evidence);
    } else {
        check.unknown(reason, message, evidence);
    }
}

/// maint cannot know whether a different value is better or worse, so the baseline must have the identical one.
fn was_identical(input: &GateInput<'_>, gate: &CustomGate, evidence: &Evidence) -> bool {
    evidence_of(input, gate.gate()).any(|then| is_same_field(then, evidence) && then.value == evidence.value)
}

#[cfg(test)]
mod tests {
    use super::super::testing::{Case, now};
    use super::super::{RunContext, evaluate, sources_of};
    use super::*;
    use crate::api::GateId;
    use crate::config::Settings;
    use crate::facts::FailureKind;
    use crate::facts::custom::CustomResult;

    fn case(more: &str, result: Observation<CustomResult>) -> Case {
        let text = format!("[[custom]]\nid = 'custom-a'\nhttp.url = 'http://$node/taints?token=secret'\n{more}");
        let mut case = Case { settings: Settings::parse(&text, "f").expect("settings"), ..Case::healthy() };
        case.facts.custom.insert((case.settings.custom[0].id, "worker2".to_owned()), result);
        case
    }

    fn found(case: &Case) -> Option<Finding> {
        evaluate(&case.input()).into_iter().find(|finding| matches!(finding.gate, GateId::Custom(_)))
    }

    fn status(case: &Case) -> Option<Status> {
        found(case).map(|finding| finding.status)
    }

    fn says(reason: Reason, object: &str) -> Observation<CustomResult> {
        Observation::Known { value: vec![(reason, Evidence::new(object, "f", "v", "w"))], at: now() }
    }

    #[test]
    fn only_a_fresh_true_result_for_the_target_passes() {
        let yes = |age| Observation::Known { value: vec![], at: now() - jiff::SignedDuration::from_secs(age) };
        let rows = [
            (yes(60), Status::Pass),
            (yes(61), Status::Unknown),
            (says(Reason::CustomGateFalse, "a"), Status::Block),
            (says(Reason::CustomGateFieldAbsent, "a"), Status::Unknown),
            (says(Reason::CustomGateSelectorEmpty, "a"), Status::Unknown),
            (Observation::Absent { at: now() }, Status::Unknown),
            (Observation::Failed { kind: FailureKind::Timeout, detail: String::new(), at: now() }, Status::Unknown),
            (Observation::NotQueried, Status::Unknown),
        ];
        for (result, wanted) in rows {
            assert_eq!(status(&case("", result.clone()).with_run()), Some(wanted), "{result:?}");
            assert_eq!(status(&case("policy = 'warn'", result).with_run()), Some(wanted.min(Status::Warn)));
        }
        assert_eq!(status(&case("", Observation::NotQueried)), Some(Status::NotApplicable), "a dump");
        assert_eq!(status(&Case { target: "worker1".to_owned(), ..case("", yes(0)) }), Some(Status::Unknown));
        for hostile in ["", "a/../b", "a' || true || '", "a@b", ".."] {
            assert_eq!(case("", yes(0)).settings.custom[0].check_for(hostile), None, "{hostile}");
        }
    }

    #[test]
    fn runs_only_when_enabled_for_the_moment() {
        for (more, evaluated) in [
            ("", true),
            ("policy = 'off'", false),
            ("[gates]\ncustom-a = 'off'", false),
            ("moments = ['settle']", false),
        ] {
            let case = case(more, Observation::NotQueried);
            let read = sources_of(Moment::Start, &case.settings).contains(&SourceId::CustomAtStart);
            assert_eq!((found(&case).is_some(), read), (evaluated, evaluated), "{more}");
        }
    }

    #[test]
    fn after_the_reboot_it_must_be_no_worse_than_before() {
        let of = |object| case("moments = ['start', 'handover', 'settle']", says(Reason::CustomGateFalse, object));
        let run = Some(RunContext { baseline: found(&of("a")).into_iter().collect(), ..RunContext::default() });
        for (moment, object, wanted) in [
            (Moment::Settle, "a", Status::Warn),
            (Moment::Settle, "b", Status::Block),
            (Moment::Handover, "a", Status::Block),
        ] {
            assert_eq!(status(&Case { moment, run: run.clone(), ..of(object) }), Some(wanted), "{moment} {object}");
        }
    }

    #[test]
    fn changed_value_blocks_after_the_reboot() {
        let of = |value| {
            let value = vec![(Reason::CustomGateFalse, Evidence::new("a", "status", value, "200"))];
            case("moments = ['start', 'settle']", Observation::Known { value, at: now() })
        };
        let run = Some(RunContext { baseline: found(&of("429")).into_iter().collect(), ..RunContext::default() });
        assert_eq!(status(&Case { moment: Moment::Settle, run, ..of("500") }), Some(Status::Block));
    }

    #[test]
    fn block_includes_the_runbook_and_the_self_dependence_hint() {
        let mut both =
            case("moments = ['start', 'verify']\nrunbook = \"Wait.\\nThen ask.\"", says(Reason::CustomGateFalse, "a"));
        assert_eq!(
            found(&both).expect("a finding").message,
            "condition not met: http://worker2/taints returns 200; runbook: Wait"
        );
        both.moment = Moment::Verify;
        assert!(
            found(&both)
                .expect("a finding")
                .message
                .contains("reads `taint` at verify, when maint has cordoned the node")
        );
        assert_eq!(
            (both.settings.warnings().len(), case("", Observation::NotQueried).settings.warnings().len()),
            (1, 0)
        );
    }
}

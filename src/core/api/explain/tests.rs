//! Every reason and every outcome has all parts, also in a record that stores none.

use serde_json::{Value, json};

use super::*;
use crate::api::GateId;
use crate::text::command::plain;

fn run(status: &Value) -> Maintenance {
    let spec = json!({"nodeName": "n1", "scope": "reboot", "action": "kured", "trigger": "unattended"});
    let (api, metadata) = ("maint.dev/v1alpha1", json!({"name": "n1-a"}));
    let all = json!({"apiVersion": api, "kind": "Maintenance", "metadata": metadata, "spec": spec, "status": status});
    serde_json::from_value(all).expect("a Maintenance")
}

fn assert_complete(explanation: &Explanation, row: &str) {
    let Explanation { headline, cause, effect, remedy, .. } = explanation;
    for part in [headline, cause, effect, remedy] {
        assert!(!part.is_empty() && !part.ends_with(['.', '…']), "{row}: {explanation:?}");
    }
}

#[test]
fn every_reason_has_a_short_headline_and_a_remedy() {
    for reason in Reason::ALL {
        let evidence = vec![Evidence::new("Node n1", "f", "v", "w")];
        let finding = crate::testing::finding(GateId::Target, Status::Block, *reason, evidence);
        let finding = Finding { message: "a; b".to_owned(), ..finding };
        let explanation = finding.explain();
        assert_complete(&explanation, reason.as_str());
        let headline = &explanation.headline;
        assert!(headline.len() <= 120 && !headline.contains(". ") && !headline.contains("target "), "{headline}");
        assert_eq!((&*explanation.cause, &*explanation.evidence[0]), ("a; b", "Node n1: f is v, expected w"));
        assert_eq!(FindingStatus::from(&finding).explain(), explanation, "it is the same when stored");
    }
    assert_eq!(Reason::TargetNotReady.headline(), "the node is not Ready");
    assert_eq!(Reason::GitOpsFailing.headline(), "Flux could not apply an object");
}

#[test]
fn every_cause_of_a_held_or_failed_run_is_explained() {
    let causes = Outcome::ALL.iter().map(ToString::to_string).chain(Reason::ALL.iter().map(ToString::to_string));
    // These end a run without a failure.
    let ends = ["Proven", "RebootedElsewhere", "Cancelled", "Superseded", "WishWithdrawn", "RecordDeleted"];
    for outcome in causes.chain(["OfALaterVersion".to_owned()]).filter(|outcome| !ends.contains(&outcome.as_str())) {
        for phase in ["Held", "Failed"] {
            let explanation = run(&json!({"phase": phase, "outcome": outcome, "message": "m"})).explain();
            let explanation = explanation.expect("an explanation");
            assert_complete(&explanation, &format!("{phase} {outcome}"));
            assert!(explanation.headline.starts_with("n1 "), "{explanation:?}");
        }
    }
    for phase in ["Pending", "Verifying", "Succeeded", "Cancelled"] {
        assert_eq!(run(&json!({"phase": phase, "explanation": {"headline": "old"}})).explain(), None, "{phase}");
    }
}

#[test]
fn a_held_run_keeps_its_cause_and_shows_a_later_halt() {
    let at = "2026-11-30T01:00:00Z";
    let mut status = json!({"phase": "Held", "outcome": "NodeNotBack", "message": "held; halted by anna", "heldAt": at,
        "timeline": [{"at": at, "phase": "Held", "message": "gone"}]});
    for stored in [Value::Null, json!({"cause": "gone", "effect": "it waits"})] {
        status["explanation"] = stored;
        let Explanation { cause, effect, .. } = run(&status).explain().expect("an explanation");
        assert!(cause == "gone" && effect.ends_with(". Latest status: held; halted by anna"), "{cause}, {effect}");
    }
}

#[test]
fn a_run_takes_the_remedy_of_the_finding_that_stopped_it() {
    let finding =
        |reason: &str| json!({"gate": "g", "status": "block", "reason": reason, "message": reason.len().to_string()});
    let findings = [finding("Halted"), finding("LonghornVolumeDegraded")];
    let of = |outcome: &str, message: &str| {
        let node = json!({"bootIdBefore": "a", "bootIdAfter": "b"});
        let status =
            json!({"phase": "Held", "outcome": outcome, "message": message, "findings": findings, "node": node});
        run(&status).explain().expect("an explanation")
    };
    let unsettled = of("NotSettled", "g (LonghornVolumeDegraded): it lacks one");
    assert_eq!(unsettled.headline, "n1 rebooted, but a volume lacks replicas and is not rebuilding");
    assert_eq!(
        plain(&unsettled.remedy),
        "this needs the failed replica to recover or be rebuilt. If the run is still held after that, run `maint \
         resume n1-a`"
    );
    assert_eq!(of("NodeNotBack", "gone").headline, "n1 did not come back");
    assert_eq!(
        plain(&of("CanaryFailed", "lost").remedy),
        "this needs working DNS on the node, then `maint resume n1-a`"
    );
}

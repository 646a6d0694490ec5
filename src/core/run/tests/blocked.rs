//! The status retains what blocks a request, and every output describes it in the same way.

use serde_json::json;

use super::simulation::{Simulation, spec};
use super::world::{TARGET, later};
use crate::api::v1alpha1::{FindingStatus, Maintenance};
use crate::api::{Finding, Moment, Reason, Time, Trigger, names};
use crate::config::Scope;
use crate::facts::{self, Item, Source};
use crate::gates::BatchEvaluation;
use crate::report;
use crate::state::fill_since_from_request;

/// A request for a node on hold. Nothing in the cluster shows when the hold started.
fn held() -> Simulation {
    let mut sim = Simulation::new(spec("reboot", "pod"));
    let hold = json!({"by": "ben", "reason": "disk swap", "until": "2026-12-01T08:00:00Z"});
    sim.scene.annotate(TARGET, names::ANNOTATION_HOLD, Some(hold.to_string()));
    for _ in 0..3 {
        sim.advance();
    }
    sim
}

fn on_hold(sim: &Simulation) -> FindingStatus {
    sim.status().findings.into_iter().find(|finding| finding.reason.as_str() == "NodeOnHold").expect("on hold")
}

#[test]
fn since_is_stable_when_other_findings_appear() {
    let mut sim = held();
    let since = on_hold(&sim).since.expect("a time");
    sim.scene.now = later(sim.scene.now, 60);
    sim.scene.set_ready("worker3", false);
    sim.advance();
    assert!(
        sim.status().findings.iter().any(|finding| finding.reason.as_str() == "NodeNotReady"),
        "{}",
        sim.describe()
    );
    assert!(since < Time::from(sim.scene.now));
    assert_eq!(on_hold(&sim).since, Some(since));
}

fn check(sim: &mut Simulation, maintenance: &Maintenance) -> Finding {
    sim.scene.tick();
    let (mut facts, now) = (sim.scene.facts(), sim.scene.now);
    let (settings, moment, trigger) = (&sim.scene.settings, Moment::Start, Trigger::Manual);
    let scope = Scope::find(settings, "reboot").expect("built in");
    let survey = BatchEvaluation { settings, scope: &scope, moment, trigger, now };
    let mut findings = survey.findings(&mut facts, &[TARGET.to_owned()]).remove(0);
    let Item::Valid(request) = facts::MaintenanceSummary::item(&json!(maintenance)) else { panic!("no record") };
    fill_since_from_request(&request, &mut findings);
    findings.into_iter().find(|finding| finding.reason == Reason::NodeOnHold).expect("on hold")
}

#[test]
fn check_status_details_and_event_agree() {
    let mut sim = held();
    let (maintenance, finding) = (sim.scene.maintenance.clone().expect("a record"), on_hold(&sim));
    let text = report::events::blocking(&maintenance, &sim.status(), sim.scene.now).remove(0).note;
    // The tests of `src/cli/output/status.rs` cover how the subcommands print this finding.
    assert_eq!(
        finding.parse(),
        Some(Finding { observed_at: None, problems: Vec::new(), ..check(&mut sim, &maintenance) })
    );
    let since = finding.since.expect("a time");
    let (_, rest) = text.split_once(&format!("{}, since ", finding.message)).expect(&text);
    for part in [
        &since.as_str()["2026-11-30T".len()..],
        "Node worker2: metadata.annotations[maint.dev/hold] is held by ben, expected absent or expired",
        "needs the hold to end (`maint release worker2`); resolves by itself (wait ends at 2026-12-01T08:00:00Z)",
        "maint explain NodeOnHold",
    ] {
        assert!(rest.contains(part), "no `{part}` in {text}");
    }
}

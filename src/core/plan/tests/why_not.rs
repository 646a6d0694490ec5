//! What holds a wish up is remembered by its record, and told in the same words wherever it is told.

use serde_json::json;

use super::play::{Play, spec};
use super::world::{TARGET, later};
use crate::api::record::{FindingRecord, Maintenance};
use crate::api::{Moment, Reason, Time, Trigger, names};
use crate::config::Scope;
use crate::facts::{self, Item, Source};
use crate::gates::Survey;
use crate::report::{self, FindingReport, why};
use crate::state::since_of_wish;

/// A wish for a node on hold: nothing in the cluster tells since when.
fn held() -> Play {
    let mut play = Play::new(spec("reboot", "pod"));
    let hold = json!({"by": "ben", "reason": "disk swap", "until": "2026-12-01T08:00:00Z"});
    play.scene.annotate(TARGET, names::ANNOTATION_HOLD, Some(hold.to_string()));
    for _ in 0..3 {
        play.turn();
    }
    play
}

fn on_hold(play: &Play) -> FindingRecord {
    play.status().findings.into_iter().find(|finding| finding.reason == "NodeOnHold").expect("on hold")
}

#[test]
fn since_when_stays_while_other_findings_come() {
    let mut play = held();
    let since = on_hold(&play).since.expect("a time");
    play.scene.now = later(play.scene.now, 60);
    play.scene.set_ready("worker3", false);
    play.turn();
    assert!(play.status().findings.iter().any(|finding| finding.reason == "NodeNotReady"), "{}", play.told());
    assert!(since < Time::from(play.scene.now));
    assert_eq!(on_hold(&play).since, Some(since));
}

fn check(play: &mut Play, record: &Maintenance) -> FindingReport {
    play.scene.tick();
    let (mut facts, now) = (play.scene.facts(), play.scene.now);
    let (settings, moment, trigger) = (&play.scene.settings, Moment::Start, Trigger::Manual);
    let scope = Scope::find(settings, "reboot").expect("built in");
    let survey = Survey { settings, scope: &scope, moment, trigger, now };
    let mut findings = survey.answers(&mut facts, &[TARGET.to_owned()]).remove(0);
    let Item::Good(wish) = facts::Maintenance::item(&json!(record)) else { panic!("no record") };
    since_of_wish(&wish, &mut findings);
    findings.into_iter().find(|finding| finding.reason == Reason::NodeOnHold).expect("on hold").into()
}

#[test]
fn check_status_record_and_event_say_the_same() {
    let mut play = held();
    let (record, finding) = (play.scene.record.clone().expect("a record"), on_hold(&play));
    let text = report::events::standing(&record, &play.status(), play.scene.now).remove(0).note;
    // The tests of `src/cli/output/status.rs` cover how the subcommands print this finding.
    assert_eq!(why::kept(&finding), Some(FindingReport { observed_at: None, ..check(&mut play, &record) }));
    let since = finding.since.expect("a time");
    let (_, rest) = text.split_once(&format!("{}, since ", finding.message)).expect(&text);
    for words in [
        &since.as_str()["2026-11-30T".len()..],
        "Node worker2: metadata.annotations[maint.dev/hold] is held by ben, wanted not there, or over",
        "needs the end of the hold (`maint release NODE`); heals by itself, the wait ends at 2026-12-01T08:00:00Z",
        "maint explain NodeOnHold",
    ] {
        assert!(rest.contains(words), "no `{words}` in {text}");
    }
}

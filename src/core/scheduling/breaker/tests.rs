//! Tests of the count, its persistence and the reset.

use serde_json::{Value, json};

use super::*;
use crate::api::{GateId, Moment, Reason, Status, Trigger};
use crate::gates::spec_of;
use crate::gates::testing::{Case, ago, now, valid};

/// A cluster whose breaker opens after two runs.
#[derive(Default)]
struct Cluster {
    maintenances: Vec<Value>,
    state: Option<String>,
    reset: Option<String>,
    hours: i64,
}

impl Cluster {
    /// Applies one event per character, an hour apart.
    ///
    /// Unattended runs: `f` failed, `h` is held, `r` was held and recovered, `s` succeeded, `c` was cancelled, and `p`
    /// failed before it started. Capitals are manual. `w`: the leader persists the state. `x`: all records are
    /// deleted. `0`: a reset. `?` and `!` corrupt the state and the reset.
    ///
    /// More successes: `o` started before the previous event, `t` started and `e` ended at the time of that event, and
    /// the start of `u` is unknown. `+` makes the previous run part of a roll.
    fn after(events: &str) -> Self {
        let mut cluster = Self::default();
        for event in events.chars() {
            cluster.hours += 1;
            let Case { facts, settings, .. } = cluster.case();
            match event {
                'w' => {
                    let breaker = Breaker::from_facts(&facts, &settings, now()).ok();
                    let update = breaker.and_then(|breaker| update(&breaker, &facts, &settings, now()));
                    cluster.state = update.map(|update| update.text).or(cluster.state);
                }
                '+' => {
                    let run = cluster.maintenances.last_mut().expect("a run");
                    run["spec"]["roll"] = json!({"id": "a", "position": 1, "size": 2});
                }
                'x' => cluster.maintenances.clear(),
                // The user's clock is an hour behind.
                '0' => {
                    let reset =
                        Reset::new(&facts, &settings, crate::api::Author::new("anna", None), after(now(), -3_600));
                    cluster.reset = Some(json!(reset).to_string());
                }
                '?' => cluster.state = Some(format!("{{{}", cluster.hours)),
                '!' => cluster.reset = Some("yes".to_owned()),
                run => cluster.add(run),
            }
        }
        cluster
    }

    fn add(&mut self, run: char) {
        let before = |minutes: i64| ago((100 - self.hours) * 3_600 + minutes * 60);
        let at = before(if run == 'e' { 60 } else { 0 });
        let started = before(match run {
            'o' | 'e' => 90,
            't' => 60,
            _ => 30,
        });
        let timeline = if run == 'u' { json!([]) } else { json!([{"phase": "Cordoning", "at": started}]) };
        let kind = run.to_ascii_lowercase();
        let (phase, outcome) = match kind {
            'f' | 'p' => ("Failed", "DrainDeadline"),
            'h' => ("Held", "NodeNotBack"),
            'c' => ("Cancelled", "Cancelled"),
            _ => ("Succeeded", "Proven"),
        };
        self.maintenances.push(json!({
            "metadata": {"name": format!("run-{}", self.maintenances.len()), "uid": self.hours.to_string()},
            "spec": {"nodeName": "worker1", "trigger": if run.is_uppercase() { "manual" } else { "unattended" }},
            "status": {"phase": phase, "outcome": outcome, "stepStartedAt": at, "timeline": timeline,
                "heldAt": matches!(kind, 'h' | 'r').then_some(&at), "node": (kind != 'p').then(|| json!({}))},
        }));
    }

    fn case(&self) -> Case {
        let map = |name: &str, key: &str, text: Option<&String>| {
            text.map(|text| json!({"metadata": {"name": name, "namespace": "maint"}, "data": {key: text}}))
        };
        let state = map("maint-state", "breaker", self.state.as_ref());
        let maps: Vec<Value> =
            state.into_iter().chain(map("maint-control", "breaker-reset", self.reset.as_ref())).collect();
        let mut case = Case { moment: Moment::Start, trigger: Trigger::Unattended, ..Case::default() };
        (case.facts.config_maps, case.facts.maintenances) = (valid(&maps), valid(&self.maintenances));
        case.settings.breaker.max_failed_runs = 2;
        case
    }

    fn summary(&self) -> String {
        let Case { facts, settings, .. } = self.case();
        Breaker::from_facts(&facts, &settings, now()).map_or_else(
            |_| "unreadable".to_owned(),
            |found| format!("{} {}", if found.is_open() { "open" } else { "closed" }, found.failed_runs.len()),
        )
    }
}

#[test]
fn consecutive_failures_open_it_until_a_reset() {
    let rows = [
        ("no runs", "", "closed 0"),
        ("below the limit", "fw", "closed 1"),
        ("before it is stored", "ff", "open 2"),
        ("a run counts once", "hwww", "closed 1"),
        ("held, also if it recovered", "hr", "open 2"),
        ("a success restarts the count", "fwswf", "closed 1"),
        ("old failures before it was enabled", "fffs", "closed 0"),
        ("manual runs neither count nor reset", "fFSf", "open 2"),
        ("the runs of a roll count", "F+R+", "open 2"),
        ("a success in a roll restarts the count", "fS+f", "closed 1"),
        ("a request of a roll that never started", "fP+", "closed 1"),
        ("cancelled runs and requests do not count", "fcp", "closed 1"),
        ("a success does not close it", "ffwsw", "open 2"),
        ("deleted records still count", "fwxfwxw", "open 2"),
        ("a reset", "ffw0", "closed 0"),
        ("a reset before it is stored", "ff0w", "closed 0"),
        ("a reset without the records", "ffwx0", "closed 0"),
        ("a reset while closed", "fw0f", "closed 1"),
        ("a reset covers no later failure", "ffw0ff", "open 2"),
        ("a run that stays held", "fhw0w", "closed 0"),
        ("unreadable state is not replaced", "?wsw", "unreadable"),
        ("a reset discards it", "ff?0", "closed 0"),
        ("and the count continues", "ff?0wfw", "closed 1"),
        ("but not the next", "?0w?", "unreadable"),
        ("an unreadable reset", "!", "unreadable"),
        ("is replaced", "ffw!0", "closed 0"),
    ];
    for (name, events, expected) in rows {
        assert_eq!(Cluster::after(events).summary(), expected, "{name}");
    }
}

#[test]
fn a_success_clears_only_the_failures_from_before_its_start() {
    let rows = [
        ("a parallel success", "fo", "closed 1"),
        ("and the next failure", "fof", "open 2"),
        ("one of each in every window", "fofofo", "open 3"),
        ("the limit was reached during the success", "ffo", "open 2"),
        ("or in the second of its end", "ffe", "open 2"),
        ("a failure in the second of its start", "ft", "closed 1"),
        ("an unknown start", "fu", "closed 1"),
        ("a later success", "fos", "closed 0"),
        ("a success between two failures", "fsfo", "closed 1"),
        ("a failure that was deleted", "fwxs", "closed 0"),
        ("a success that was deleted", "fwswxf", "closed 1"),
        ("a parallel success that was deleted", "fowxf", "open 2"),
        ("a reset", "ffo0f", "closed 1"),
    ];
    for (name, events, expected) in rows {
        assert_eq!(Cluster::after(events).summary(), expected, "{name}");
        assert_eq!(Cluster::after(&format!("{events}w")).summary(), expected, "{name}, stored");
    }
}

#[test]
fn a_time_in_the_future_cannot_disable_it() {
    let mut cluster = Cluster::after("ff");
    cluster.reset = Some(json!({"by": "a", "at": ago(0), "through": ago(-9 * 86_400)}).to_string());
    assert_eq!(cluster.summary(), "unreadable");
    cluster.reset = None;
    cluster.state = Some(json!({"failedRuns": [], "countsFrom": ago(-9 * 86_400)}).to_string());
    assert_eq!(cluster.summary(), "unreadable");
}

#[test]
fn an_unchanged_count_is_not_written() {
    for events in ["s", "fw", "ffws"] {
        let Case { facts, settings, .. } = Cluster::after(events).case();
        let breaker = Breaker::from_facts(&facts, &settings, now()).expect("readable");
        assert_eq!(update(&breaker, &facts, &settings, now()), None, "{events}");
    }
}

#[test]
fn it_blocks_only_the_start_of_unattended_runs() {
    let rows: [(&str, fn(&mut Case), Option<Status>); 6] = [
        ("ffw", |_| {}, Some(Status::Block)),
        ("?", |_| {}, Some(Status::Unknown)),
        ("fw", |_| {}, None),
        ("ffw?", |case| case.trigger = Trigger::Manual, None),
        ("ffw", |case| case.moment = Moment::Handover, None),
        ("ffw?", |case| case.settings.breaker.max_failed_runs = 0, None),
    ];
    for (events, change, expected) in rows {
        let mut case = Cluster::after(events).case();
        change(&mut case);
        let finding = case.evaluate(spec_of(GateId::Control).expect("a gate"));
        assert_eq!(
            (finding.reason == Reason::BreakerOpen).then_some(finding.status),
            expected,
            "{events}: {finding:?}"
        );
    }
}

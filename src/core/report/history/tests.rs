//! A thinned history gives the same answers as the complete one.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::*;
use crate::api::v1alpha1::MaintenanceReport;
use crate::api::{GateId, Moment, Trigger};
use crate::config::Settings;
use crate::facts::{Facts, Item, MaintenanceSummary, Observation, Source as _};
use crate::gates::spec_of;
use crate::gates::testing::{Case, NODES, unattended};
use crate::monitor::retention;
use crate::scheduling::breaker::Breaker;
use crate::scheduling::repeats::Repeats;
use crate::scheduling::requests;
use crate::testing::{ago, now, settings, size};
use crate::text::hash;

const HOUR: i64 = 3_600;
const WINDOW: &str = "windows = [{ name = 'night', days = ['mon'], start = '00:00', duration = '4h', zone = 'UTC' }]";

/// The run that ended `age` runs ago. Up to three are in the open window. The seed also sets how many runs fail.
fn run(seed: u64, age: i64) -> MaintenanceSummary {
    let pick = |what: &str, among: u64| (hash(&format!("{what} {seed} {age} {what}")) >> 16) % among;
    let node = ["worker1", "worker2", "worker3", "deleted"][usize::try_from(pick("node", 4)).expect("small")];
    let is_tonight = age < i64::try_from(seed % 4).expect("small");
    let ended = if is_tonight { 60 + age * 600 } else { (2 + age * 3) * HOUR };
    let (phase, outcome) = match pick("end", 2 + seed % 3 * 4) {
        0 => ("Failed", "DrainTimeout"),
        1 if seed % 2 == 1 => ("Cancelled", "Superseded"),
        _ => ("Succeeded", "Proven"),
    };
    // Some runs overlap with the previous one.
    let started = ago(ended + if pick("start", 4) == 0 { 4 * HOUR } else { 300 });
    let boot = if age < 9 { format!("boot-{node}") } else { format!("boot-{}", age / 9) };
    let document = json!({
        "metadata": {"name": format!("{}-{age}", pick("name", 1_000)), "creationTimestamp": ago(ended + 400)},
        "spec": {"nodeName": node, "scope": "reboot", "bootID": boot, "cause": (pick("user", 2) == 0).then_some("user"),
            "trigger": if pick("trigger", 9) == 0 { "manual" } else { "unattended" }},
        "status": {"phase": phase, "outcome": outcome, "stepStartedAt": ago(ended), "node": {},
            "heldAt": (pick("held", 30) == 0).then(|| ago(ended + 30)),
            "timeline": [{"phase": "Cordoning", "at": started}],
            "window": {"opening": if is_tonight { "night-2026-11-30".to_owned() } else { format!("night-{}", age / 8) }}},
    });
    match MaintenanceSummary::item(&document) {
        Item::Valid(run) => run,
        Item::Malformed(malformed) => panic!("{malformed}"),
    }
}

fn case() -> Case {
    let mut case = Case::healthy();
    case.settings = Settings { windows: settings(WINDOW).windows, ..unattended(case.settings) };
    (case.settings.max_nodes_per_window, case.settings.breaker.max_failed_runs) = (2, 2);
    (case.trigger, case.moment) = (Trigger::Unattended, Moment::Start);
    case
}

/// Adds the runs page by page, in the order of their names.
fn thinned(runs: &[MaintenanceSummary], settings: &Settings) -> FinishedRuns {
    let mut finished = FinishedRuns::new(Some(NODES.map(str::to_owned).into()), settings, now());
    for page in runs.chunks(200) {
        for run in page {
            finished.insert(run.clone());
        }
        finished.thin();
    }
    finished
}

fn history(seed: u64, count: i64) -> Vec<MaintenanceSummary> {
    let mut runs: Vec<MaintenanceSummary> = (0..count).map(|age| run(seed, age)).collect();
    runs.sort_by(|one, other| one.metadata.name.cmp(&other.metadata.name));
    runs
}

fn set_runs<'a>(case: &mut Case, runs: impl IntoIterator<Item = &'a MaintenanceSummary>) {
    case.facts.maintenances =
        Observation::Known { value: runs.into_iter().cloned().map(Item::Valid).collect(), at: now() };
}

fn answers(case: &Case) -> Vec<String> {
    let (facts, settings) = (&case.facts, &case.settings);
    let repeats = Repeats::from_facts(facts, now());
    let window = case.evaluate(spec_of(GateId::Window).expect("a gate"));
    vec![
        format!("{:?}", Breaker::from_facts(facts, settings, now())),
        format!("{window:?}"),
        format!("{:?}", NODES.map(|node| (repeats.rank(node), repeats.describe(node)))),
        format!("{:?}", requests::due(facts, settings, now())),
        format!("{:?}", requests::held_back(facts, settings, now())),
    ]
}

#[test]
fn decisions_are_the_same_as_with_every_run() {
    let (mut case, mut seen) = (case(), [(); 5].map(|()| BTreeSet::new()));
    for seed in 0..size::pick(4, 24, 600) {
        let runs = history(seed, 700);
        set_runs(&mut case, &runs);
        let expected = answers(&case);
        let finished = thinned(&runs, &case.settings);
        assert!(finished.left_out() > 0 && finished.left_out() + finished.runs().len() == runs.len());
        set_runs(&mut case, finished.runs());
        assert_eq!(answers(&case), expected, "seed {seed}");
        for (seen, answer) in seen.iter_mut().zip(expected) {
            seen.insert(answer);
        }
    }
    assert!(seen.iter().all(|answers| answers.len() > 1), "an answer never varies: {seen:#?}");
}

#[test]
fn the_size_does_not_depend_on_the_history_and_retention_deletes_only_what_it_would() {
    let mut case = case();
    let runs = history(1, 4_000);
    assert!(thinned(&runs, &case.settings).runs().len() < 600);
    case.settings.retention.days = 400;
    let finished = thinned(&runs, &case.settings);
    set_runs(&mut case, finished.runs());
    let expired = retention::expired_runs(&case.facts, &case.settings, now());
    assert_eq!(expired.len(), 20);
    assert!(expired.iter().all(|run| run.ended() < Some(crate::api::after(now(), -400 * 24 * HOUR))));
}

#[test]
fn a_node_that_never_succeeds_does_not_stop_retention() {
    let mut case = case();
    case.settings.retention.days = 100;
    let mut runs = history(1, 2_400);
    let old = crate::api::after(now(), -150 * 24 * HOUR);
    for run in &mut runs {
        let is_old = run.ended() < Some(old);
        run.node_name = if is_old { "worker1" } else { "worker2" }.to_owned();
        run.phase = if is_old { "Failed" } else { "Succeeded" }.into();
    }
    let finished = thinned(&runs, &case.settings);
    set_runs(&mut case, finished.runs());
    let expired = retention::expired_runs(&case.facts, &case.settings, now());
    assert_eq!(expired.iter().map(|run| run.node_name.as_str()).collect::<Vec<_>>(), ["worker2"; 20]);
}

#[test]
fn the_health_verdict_reads_new_runs_last_failures_and_first_requests() {
    let stored = |name: &str, node: &str, phase: &str, boot: &str, days: i64| {
        json!({"metadata": {"name": name, "creationTimestamp": ago(days * 24 * HOUR)},
            "spec": {"nodeName": node, "bootID": boot}, "status": {"phase": phase, "stepStartedAt": ago(days * 24 * HOUR)}})
    };
    let mut runs: Vec<Value> = (0..110).map(|n| stored(&format!("new-{n:03}"), "a", "Succeeded", "", 4 + n)).collect();
    runs.extend([
        stored("last-failure", "b", "Failed", "", 300),
        stored("earlier-failure", "c", "Failed", "", 301),
        stored("later-success", "c", "Succeeded", "", 300),
        stored("first-request", "d", "Cancelled", "boot", 301),
        stored("second-request", "d", "Cancelled", "boot", 300),
        stored("waiting", "d", "Pending", "boot", 299),
    ]);
    let facts = Facts { maintenances: crate::testing::valid(&runs), ..Facts::default() };
    let (new, old): (Vec<&str>, Vec<&str>) =
        shown_runs(&facts, now()).into_iter().partition(|name| name.starts_with("new"));
    assert_eq!((new.len(), new.last(), old), (100, Some(&"new-099"), vec!["first-request", "last-failure"]));
}

#[test]
fn a_long_list_of_reports_keeps_the_open_new_undelivered_expiring_and_wanted_ones() {
    let report = |days: i64| -> MaintenanceReport {
        let at = ago(days * 24 * HOUR);
        let (kind, verdict) = if days == 300 { ("post-check", "blocked") } else { ("window", "done") };
        let delivered: &[&str] = if days == 400 { &[] } else { &["ops"] };
        let window = (kind == "window").then(|| json!({"opening": "a", "startsAt": at, "endsAt": at}));
        let entry =
            json!({"id": "", "kind": "", "severity": "", "text": "", "createdAt": at, "deliveredTo": delivered});
        let document = json!({"metadata": {"name": days.to_string(), "creationTimestamp": at},
            "spec": {"kind": kind, "window": window}, "status": {"verdict": verdict, "outbox": [entry]}});
        serde_json::from_value(document).expect("a report")
    };
    let mut reports: Vec<MaintenanceReport> = (0..500).map(report).collect();
    thin_reports(&mut reports, |_| false);
    assert_eq!(reports.len(), 500);
    reports.push(report(500));
    thin_reports(&mut reports, |report| report.metadata.name.as_deref() == Some("200"));
    let expected: Vec<MaintenanceReport> = (0..100).chain([200, 300, 400]).chain(481..=500).map(report).collect();
    assert!(reports == expected, "{:?}", reports.iter().map(|report| &report.metadata.name).collect::<Vec<_>>());
}

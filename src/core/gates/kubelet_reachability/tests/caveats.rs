//! Tests for the baseline note, the weak-probe caveat and the age limit of a large sweep.

use jiff::SignedDuration;

use super::*;

const ONE_BROKEN_PATH: &[&str] = &["..x", "...", "..."];

#[test]
fn reports_a_path_that_broke_during_the_run_as_new() {
    let old = vec![overridden("worker1", "worker3")];
    for (moment, baseline, new) in [(Verify, vec![], true), (Verify, old, false), (Start, vec![], false)] {
        let mut case = case(moment, ONE_BROKEN_PATH);
        case.run = Some(RunContext { baseline, ..RunContext::default() });
        let message = case.evaluate(&GATE).message;
        assert_eq!(message.contains("no path was broken when the run started"), new, "{moment}: {message}");
    }
}

#[test]
fn weak_probe_is_reported_with_every_result() {
    for (signs, status) in [(ALL_REACHABLE, Pass), (ONE_BROKEN_PATH, Block), (&["..?", "...", "..."], Unknown)] {
        let mut case = case(Start, signs);
        assert!(!case.evaluate(&GATE).message.contains("weak"));
        let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
        value.probe = Probe::PodLog;
        let finding = case.evaluate(&GATE);
        assert!(finding.status == status && finding.message.contains("; the pod-log probe is weak: "), "{finding:?}");
    }
}

#[test]
fn age_limit_grows_with_the_row_length() {
    let more: Vec<String> = (3..5_000).map(|index| format!("n{index}")).collect();
    let nodes: Vec<&str> = NODES.into_iter().chain(more.iter().map(String::as_str)).collect();
    for (probed, age, status) in [(5_000, 560, Pass), (5_000, 561, Unknown), (3, 60, Pass), (3, 61, Unknown)] {
        let mut case = case(Start, ALL_REACHABLE);
        matrix(&mut case, &nodes, &[".".repeat(probed).as_str(); 3]);
        let Observation::Known { at, .. } = &mut case.facts.matrix else { panic!("a matrix") };
        *at = now() - SignedDuration::from_secs(age);
        assert_eq!(case.evaluate(&GATE).status, status, "{probed} nodes, {age} s");
    }
}

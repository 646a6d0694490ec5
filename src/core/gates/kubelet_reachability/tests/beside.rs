//! What is said and allowed beside the verdict: the baseline, the probe's weakness, the age of a large sweep.

use jiff::SignedDuration;

use super::*;

const ONE_PAIR: &[&str] = &["..x", "...", "..."];

#[test]
fn what_broke_during_the_run_is_told_as_new() {
    let old = vec![waived("worker1", "worker3")];
    for (moment, baseline, new) in
        [(Moment::Verify, vec![], true), (Moment::Verify, old, false), (Moment::Start, vec![], false)]
    {
        let mut case = case(moment, ONE_PAIR);
        case.run = Some(RunContext { baseline, ..RunContext::default() });
        let message = case.ask(&GATE).message;
        assert_eq!(message.contains("no pair was broken when the run began"), new, "{moment}: {message}");
    }
}

#[test]
fn the_weak_probe_is_named_whatever_it_finds() {
    for (signs, status) in [(GREEN, Pass), (ONE_PAIR, Block), (&["..?", "...", "..."], Unknown)] {
        let mut case = case(Moment::Start, signs);
        assert!(!case.ask(&GATE).message.contains("weak"));
        let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("a matrix") };
        value.probe = Probe::PodLog;
        let finding = case.ask(&GATE);
        assert!(finding.status == status && finding.message.contains("; probe pod-log is weak: "), "{finding:?}");
    }
}

#[test]
fn a_sweep_of_long_rows_may_be_older() {
    let more: Vec<String> = (3..5_000).map(|index| format!("n{index}")).collect();
    let nodes: Vec<&str> = NODES.into_iter().chain(more.iter().map(String::as_str)).collect();
    for (asked, age, status) in [(5_000, 560, Pass), (5_000, 561, Unknown), (3, 60, Pass), (3, 61, Unknown)] {
        let mut case = case(Moment::Start, GREEN);
        matrix(&mut case, &nodes, &[".".repeat(asked).as_str(); 3]);
        let Observation::Known { at, .. } = &mut case.facts.matrix else { panic!("a matrix") };
        *at = now() - SignedDuration::from_secs(age);
        assert_eq!(case.ask(&GATE).status, status, "{asked} nodes, {age} s");
    }
}

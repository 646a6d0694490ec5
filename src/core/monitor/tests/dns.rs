//! Tests of the periodic DNS check.

use super::*;

fn healthy(case: &mut Case) {
    case.settings.monitor.dns_seconds = 1;
}

fn too_few(case: &mut Case) {
    healthy(case);
    case.settings.coredns.min_replicas = 9;
}

fn unreadable(case: &mut Case) {
    healthy(case);
    case.facts.endpoint_slices = Observation::NotQueried;
}

#[test]
fn a_lasting_fault_is_reported_once_and_so_is_its_end() {
    let mut leader = Leader::new();
    assert_eq!(leader.poll_times(1, too_few) + &leader.poll_times(1, healthy), "--", "one check is not enough");
    assert_eq!(leader.poll_times(4, too_few), "-bbb");
    assert_eq!(leader.open(), ["warning"]);
    leader.memory = MonitorState::default();
    assert_eq!(leader.poll_times(3, too_few), "bbb", "a new leader continues the report");
    assert_eq!(leader.poll_times(2, unreadable), "bb", "unknown is not healthy");
    assert_eq!(leader.poll_times(2, healthy), "cc");
    let headlines: Vec<_> = leader.notifications().iter().filter_map(|text| text.lines().next()).collect();
    assert_eq!(headlines, ["cluster DNS has too few ready replicas", "cluster DNS is healthy again"]);
    assert!(leader.open().is_empty());
}

#[test]
fn an_inactive_autoscaler_is_reported() {
    let mut leader = Leader::new();
    let conditions = &mut leader.world.of(SourceId::HorizontalPodAutoscalers)[0]["status"]["conditions"];
    for condition in conditions
        .as_array_mut()
        .expect("conditions")
        .iter_mut()
        .filter(|condition| condition["type"] == "ScalingActive")
    {
        (condition["status"], condition["reason"]) = (json!("False"), json!("FailedGetResourceMetric"));
    }
    assert_eq!(leader.poll_times(2, healthy), "-b");
    assert!(leader.notifications()[0].starts_with("the DNS autoscaler is inactive"));
    let results: Vec<_> = leader.poll().dns.expect("checked").results().collect();
    assert_eq!(results, [(GateId::CorednsReplicas, true), (GateId::CorednsHpa, false)]);

    let expected: fn(&mut Case) = |case| {
        healthy(case);
        case.settings.gates.insert(GateId::CorednsHpa, crate::api::Policy::Warn);
    };
    assert_eq!(leader.poll_times(3, expected), "ccc", "with policy warn it is no fault");
}

#[test]
fn a_run_reports_dns_itself() {
    let mut leader = Leader::new();
    leader.run("Returning", 10);
    assert_eq!(leader.poll_times(3, too_few), "---");
}

#[test]
fn dns_is_read_only_when_a_check_is_due() {
    let mut leader = Leader::new();
    let mut settings = Settings::default();
    leader.poll();
    let reads = |settings: &Settings, seconds| {
        let sources = leader.memory.required_sources(&[], settings, now() + SignedDuration::from_secs(seconds));
        sources.contains(&SourceId::HorizontalPodAutoscalers)
    };
    assert_eq!((reads(&settings, 299), reads(&settings, 300)), (false, true));
    settings.monitor.dns_seconds = 0;
    assert!(!reads(&settings, 300));
}

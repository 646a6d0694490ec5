//! Every scenario ends as it must, and breaks no invariant on the way.

use super::*;

/// The phases that the record went through.
fn phases(night: &SimulationResult) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for change in night.history.steps.iter().flat_map(|step| &step.changes) {
        if change.key.resource.resource != "maintenances" {
            continue;
        }
        let Some(record) = &change.after else { continue };
        let phase = object::text(record, "/status/phase");
        if !phase.is_empty() && found.last().is_none_or(|last| last != phase) {
            found.push(phase.to_owned());
        }
    }
    found
}

/// Plays a scenario and checks its end.
pub(super) fn check(scenario: &Scenario) -> SimulationResult {
    let night = night(scenario, &Plan { seed: 1, ..Plan::default() });
    let (name, end) = (scenario.name, &night.end);
    println!("{name}: {} virtual seconds, writes {:?}", night.seconds, night.writes);
    assert_eq!((end.phase.as_str(), end.outcome.as_str()), scenario.ends, "{name}: {}", story(&night));
    assert_eq!(phases(&night), scenario.phases, "{name}: {}", story(&night));
    assert_eq!(end.boots, scenario.boots, "{name}");
    assert_eq!(!end.evicted.is_empty(), scenario.evicts, "{name}");
    assert_eq!(end.unschedulable, scenario.cordoned, "{name}");
    assert_eq!(end.proven, end.phase == "Succeeded", "{name}");
    assert!(!end.annotations.contains("maint.dev/owner"), "{name}: {end:#?}");
    assert!(end.others_untouched && end.action_pods == 0 && !end.finalizer, "{name}: {end:#?}");
    assert_eq!(night.violations, Vec::new(), "{name}");
    night
}

#[test]
fn every_scenario_ends_as_it_must() {
    for scenario in SCENARIOS {
        check(scenario);
    }
}

/// The request comes before the first election, so the replica on the target already abstains when it takes the Lease.
#[test]
fn a_first_leader_on_the_target_hands_over_at_once() {
    let scenario = Scenario::named("leader-on-target").expect("a scenario");
    let night = night_in(Transport::Typed, scenario, &Plan { seed: 1, ..Plan::default() });
    assert!(night.seconds < 600, "{} s\n{}", night.seconds, story(&night));
}

#[test]
fn unattended_nights_keep_to_their_window() {
    let turns = |night: &SimulationResult, phase: &str| {
        let status = night.record().and_then(|record| record.status.clone()).expect("a status");
        let entry = status.timeline.iter().find(|entry| entry.phase.as_str() == phase);
        entry.unwrap_or_else(|| panic!("never {phase}: {}", story(night))).at.to_string()
    };
    // It wakes at the very second, without having looked every few seconds before.
    let opens = check(Scenario::named("window-opens").expect("a scenario"));
    assert_eq!(turns(&opens, "Cordoning"), "2026-11-30T02:03:00Z", "{}", story(&opens));
    let window = opens.record().and_then(|record| record.status.as_ref()?.window.clone()).expect("a window");
    assert_eq!((window.opening.as_str(), window.ends_at.as_str()), ("night-2026-11-30", "2026-11-30T06:00:00Z"));
    let closes = check(Scenario::named("window-closes").expect("a scenario"));
    let backed_out = turns(&closes, "BackingOut");
    assert!(
        ("2026-11-30T02:02:00Z".."2026-11-30T02:02:05Z").contains(&backed_out.as_str()),
        "{backed_out}: {}",
        story(&closes)
    );
}

/// Prints one night for people: `MAINT_SIM_NIGHT=drain cargo test -p maint-sim one_night -- --nocapture`; with
/// `MAINT_SIM_SHELL=typed` in the typed shell.
#[test]
fn one_night_can_be_read() {
    let name = std::env::var("MAINT_SIM_NIGHT").unwrap_or_else(|_| "drain".to_owned());
    let scenario = Scenario::named(&name).expect("a scenario");
    let typed = std::env::var("MAINT_SIM_SHELL").is_ok_and(|transport| transport == "typed");
    let transport = if typed { Transport::Typed } else { Transport::Api };
    let night = night_in(transport, scenario, &Plan { seed: 1, ..Plan::default() });
    println!("{}\n{}", night.log().join("\n"), story(&night));
    assert!(night.violations.is_empty(), "{:#?}", night.violations);
}

#[test]
fn a_record_that_is_deleted_in_flight_goes_only_when_its_end_is_told() {
    async fn script(sim: &Simulation) {
        let person = Person::new(sim, "person");
        person.asks("reboot", "pod", false).await;
        sim.until_phase(&["Settling"]).await;
        sim.mail.set_away(true);
        assert!(person.deletes(&format!("/apis/maint.dev/v1alpha1/maintenances/{RECORD}")).await);
        sleep(Duration::from_secs(60)).await;
        sim.mail.set_away(false);
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::WELL };
    let night = night(&scenario, &Plan { seed: 1, ..Plan::default() });
    assert!(night.history.mail.iter().any(|(_, text)| text.starts_with("n1 is done")), "{:#?}", night.history.mail);
    assert_eq!((night.record(), night.violations), (None, Vec::new()));
}

#[test]
fn a_node_that_comes_back_with_another_address_is_told_at_the_end() {
    fn set_address(inner: &mut Inner, address: &str) {
        let second = serde_json::json!({"type": "InternalIP", "address": address});
        inner.store.edit(&ObjectKey::node(TARGET), |node| node["status"]["addresses"][1] = second);
    }
    async fn script(sim: &Simulation) {
        sim.with(|_, inner, _| set_address(inner, "fd00::1"));
        Person::new(sim, "person").asks("reboot", "pod", false).await;
        sim.until_phase(&["Returning"]).await;
        sim.with(|_, inner, _| set_address(inner, "fd00::2"));
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::WELL };
    let night = night(&scenario, &Plan { seed: 1, ..Plan::default() });
    let (_, last) = night.history.mail.last().expect("a message");
    assert!(last.starts_with("n1 is done") && last.contains("fd00::2"), "{last}");
}

#[test]
fn nobody_is_evicted_where_the_cordon_goes_while_the_plan_is_written() {
    async fn script(sim: &Simulation) {
        let person = Person::new(sim, "person");
        person.asks("reboot", "pod", false).await;
        sim.until_phase(&["Draining"]).await;
        person.cordons(TARGET, false).await;
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::WELL };
    let night = night(&scenario, &Plan { seed: 1, ..Plan::default() });
    assert!(night.story().contains("pods to evict"), "the drain was decided: {}", night.story());
    assert_eq!((night.end.outcome.as_str(), night.end.evicted.len()), ("CordonRemoved", 0), "{}", night.story());
}

#[test]
fn a_gap_of_dns_that_no_look_can_see_is_in_the_last_message() {
    async fn script(sim: &Simulation) {
        Person::new(sim, "person").asks("reboot", "pod", false).await;
        sim.until_phase(&["Settling"]).await;
        sim.with(|_, inner, _| {
            let key = ObjectKey::new("discovery.k8s.io", "endpointslices", "kube-system", "kube-dns-sim");
            let mut endpoints = Value::Null;
            assert!(inner.store.edit(&key, |slice| endpoints = slice["endpoints"].take()));
            assert!(inner.store.edit(&key, |slice| slice["endpoints"] = endpoints));
        });
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::WELL };
    for transport in [Transport::Typed, Transport::Api] {
        let night = night_in(transport, &scenario, &Plan { seed: 1, ..Plan::default() });
        let (_, last) = night.history.mail.last().expect("a message");
        assert!(last.starts_with("n1 is done") && last.contains("NO DNS for 1 s"), "{last}");
    }
}

#[test]
fn a_cancel_during_the_last_look_is_heard() {
    async fn script(sim: &Simulation) {
        let person = Person::new(sim, "person");
        person.asks("reboot", "pod", false).await;
        sim.until_phase(&["Draining"]).await;
        // The target's own API server stops nothing, and makes each look take seconds.
        sim.cluster.cut(0, Cut::Hang);
        sim.until(|sim| sim.record().and_then(|record| record.status?.intent).is_some()).await;
        sleep(Duration::from_secs(3)).await;
        let key = ObjectKey::new("maint.dev", "maintenances", "", RECORD);
        sim.with(|_, inner, now| {
            inner.store.edit(&key, |record| record["spec"]["cancel"] = serde_json::json!({"by": "person", "at": now}))
        });
        sim.cluster.cut(0, Cut::No);
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::WELL };
    let night = night(&scenario, &Plan { seed: 1, ..Plan::default() });
    assert_eq!((night.end.phase.as_str(), night.end.boots), ("Cancelled", 0), "{}", night.story());
}

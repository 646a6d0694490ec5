//! The checks of a scenario's result, and tests of single scenarios.

use super::*;

/// The phases that the run went through.
fn phases(result: &SimulationResult) -> Vec<String> {
    let mut found: Vec<String> = Vec::new();
    for change in result.history.steps.iter().flat_map(|step| &step.changes) {
        if change.key.resource.resource != "maintenances" {
            continue;
        }
        let Some(maintenance) = &change.after else { continue };
        let phase = object::text(maintenance, "/status/phase");
        if !phase.is_empty() && found.last().is_none_or(|last| last != phase) {
            found.push(phase.to_owned());
        }
    }
    found
}

/// Runs a scenario and checks its result.
pub(super) fn check(scenario: &Scenario) -> SimulationResult {
    check_with(Transport::Api, scenario)
}

/// The same with the given transport.
pub(super) fn check_with(transport: Transport, scenario: &Scenario) -> SimulationResult {
    let result = run_scenario_with(transport, scenario, &Plan { seed: 1, ..Plan::default() });
    let (name, end) = (scenario.name, &result.end);
    println!("{name}: {} virtual seconds, writes {:?}", result.seconds, result.writes);
    assert_eq!((end.phase.as_str(), end.outcome.as_str()), scenario.ends, "{name}: {}", details(&result));
    assert_eq!(phases(&result), scenario.phases, "{name}: {}", details(&result));
    assert_eq!(end.boots, scenario.boots, "{name}");
    assert_eq!(!end.evicted.is_empty(), scenario.evicts, "{name}");
    assert_eq!(end.unschedulable, scenario.cordoned, "{name}");
    assert_eq!(end.verified, end.phase == "Succeeded", "{name}");
    assert!(!end.annotations.contains("maint.dev/owner"), "{name}: {end:#?}");
    assert!(end.others_untouched && end.action_pods == 0 && !end.finalizer, "{name}: {end:#?}");
    assert_eq!(result.violations, Vec::new(), "{name}");
    result
}

#[test]
#[ignore = "long"]
fn unattended_runs_respect_their_window() {
    let entered_at = |result: &SimulationResult, phase: &str| {
        let status = result.maintenance().and_then(|maintenance| maintenance.status.clone()).expect("a status");
        let entry = status.timeline.iter().find(|entry| entry.phase.as_str() == phase);
        entry.unwrap_or_else(|| panic!("never {phase}: {}", details(result))).at.to_string()
    };
    // maint wakes at the exact second, without frequent polling before.
    let opens = check(Scenario::named("window-opens").expect("a scenario"));
    assert_eq!(entered_at(&opens, "Cordoning"), "2026-11-30T02:03:00Z", "{}", details(&opens));
    let window =
        opens.maintenance().and_then(|maintenance| maintenance.status.as_ref()?.window.clone()).expect("a window");
    assert_eq!((window.occurrence.as_str(), window.ends_at.as_str()), ("night-2026-11-30", "2026-11-30T06:00:00Z"));
    let closes = check(Scenario::named("window-closes").expect("a scenario"));
    let backed_out = entered_at(&closes, "BackingOut");
    assert!(
        ("2026-11-30T02:02:00Z".."2026-11-30T02:02:05Z").contains(&backed_out.as_str()),
        "{backed_out}: {}",
        details(&closes)
    );
}

/// Prints one simulation: `MAINT_SIM_NIGHT=drain cargo test -p maint-nights print_scenario -- --nocapture`. Set
/// `MAINT_SIM_SHELL=typed` for the typed transport.
#[test]
fn print_scenario() {
    let name = std::env::var("MAINT_SIM_NIGHT").unwrap_or_else(|_| "drain".to_owned());
    let scenario = Scenario::named(&name).expect("a scenario");
    let typed = std::env::var("MAINT_SIM_SHELL").is_ok_and(|transport| transport == "typed");
    let transport = if typed { Transport::Typed } else { Transport::Api };
    let result = run_scenario_with(transport, scenario, &Plan { seed: 1, ..Plan::default() });
    println!("{}\n{}", result.log().join("\n"), details(&result));
    assert!(result.violations.is_empty(), "{:#?}", result.violations);
}

#[test]
#[ignore = "long"]
fn deleted_maintenance_remains_until_its_result_is_notified() {
    async fn script(sim: &Simulation) {
        let person = Person::new(sim, "person");
        person.request("reboot", "pod", false).await;
        sim.until_phase(&["Settling"]).await;
        sim.mail.set_down(true);
        assert!(person.delete(&format!("/apis/maint.dev/v1alpha1/maintenances/{MAINTENANCE}")).await);
        sleep(Duration::from_secs(60)).await;
        sim.mail.set_down(false);
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS };
    let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
    assert!(
        result.history.notifications.iter().any(|(_, text)| text.starts_with("n1 is rebooted and verified")),
        "{:#?}",
        result.history.notifications
    );
    assert_eq!((result.maintenance(), result.violations), (None, Vec::new()));
}

#[test]
fn changed_node_address_is_in_the_final_notification() {
    fn set_address(inner: &mut Inner, address: &str) {
        let second = serde_json::json!({"type": "InternalIP", "address": address});
        inner.store.edit(&ObjectKey::node(TARGET), |node| node["status"]["addresses"][1] = second);
    }
    async fn script(sim: &Simulation) {
        sim.with(|_, inner, _| set_address(inner, "fd00::1"));
        Person::new(sim, "person").request("reboot", "pod", false).await;
        sim.until_phase(&["Returning"]).await;
        sim.with(|_, inner, _| set_address(inner, "fd00::2"));
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS };
    let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
    let (_, last) = result.history.notifications.last().expect("a message");
    assert!(last.starts_with("n1 is rebooted and verified") && last.contains("fd00::2"), "{last}");
}

#[test]
fn evicts_nothing_if_uncordoned_while_the_plan_is_written() {
    async fn script(sim: &Simulation) {
        let person = Person::new(sim, "person");
        person.request("reboot", "pod", false).await;
        sim.until_phase(&["Draining"]).await;
        person.set_cordon(TARGET, false).await;
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS };
    // The response to the write of the plan arrives after the uncordon.
    let undelayed = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
    let has_plan =
        |step: &crate::trace::Step| step.body.as_ref().is_some_and(|body| body["status"]["drain"].is_object());
    let delay = |client: &'static str| {
        let (k, _) = (1..).zip(writes_of(&undelayed, client)).find(|(_, step)| has_plan(step))?;
        Some((client, k, Fault::Delay(Duration::from_secs(1))))
    };
    let script = REPLICAS.into_iter().filter_map(delay).collect();
    let result = run_scenario(&scenario, &Plan { seed: 1, script, ..Plan::default() });
    assert!(result.details().contains("pods to evict"), "the drain was decided: {}", result.details());
    assert_eq!((result.end.outcome.as_str(), result.end.evicted.len()), ("CordonRemoved", 0), "{}", result.details());
}

#[test]
#[ignore = "long"]
fn dns_gap_between_polls_is_in_the_final_notification() {
    async fn script(sim: &Simulation) {
        Person::new(sim, "person").request("reboot", "pod", false).await;
        sim.until_phase(&["Settling"]).await;
        sim.with(|_, inner, _| {
            let key = ObjectKey::new("discovery.k8s.io", "endpointslices", "kube-system", "kube-dns-sim");
            let mut endpoints = Value::Null;
            assert!(inner.store.edit(&key, |slice| endpoints = slice["endpoints"].take()));
            assert!(inner.store.edit(&key, |slice| slice["endpoints"] = endpoints));
        });
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS };
    for transport in [Transport::Typed, Transport::Api] {
        let result = run_scenario_with(transport, &scenario, &Plan { seed: 1, ..Plan::default() });
        let (_, last) = result.history.notifications.last().expect("a message");
        assert!(last.starts_with("n1 is rebooted and verified") && last.contains("NO DNS for 1s"), "{last}");
    }
}

/// Starts a run and returns while its last gate check before the action is in progress.
async fn until_final_check(sim: &Simulation) {
    Person::new(sim, "person").request("reboot", "pod", false).await;
    sim.until_phase(&["Draining"]).await;
    // A hanging API server on the target blocks nothing, but makes each refresh take seconds.
    sim.cluster.cut(0, Cut::Hang);
    sim.until(|sim| sim.maintenance().and_then(|maintenance| maintenance.status?.intent).is_some()).await;
    sleep(Duration::from_secs(3)).await;
}

#[test]
fn cancel_during_the_final_check_is_handled() {
    async fn script(sim: &Simulation) {
        until_final_check(sim).await;
        let key = ObjectKey::new("maint.dev", "maintenances", "", MAINTENANCE);
        sim.with(|_, inner, now| {
            inner.store.edit(&key, |maintenance| {
                maintenance["spec"]["cancel"] = serde_json::json!({"by": "person", "at": now});
            })
        });
        sim.cluster.cut(0, Cut::No);
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS };
    let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
    assert_eq!((result.end.phase.as_str(), result.end.boots), ("Cancelled", 0), "{}", result.details());
}

#[test]
#[ignore = "long"]
fn node_that_changes_during_the_final_check_gets_no_action_pod() {
    async fn script(sim: &Simulation, change: fn(&mut Value)) {
        until_final_check(sim).await;
        sim.with(|_, inner, _| assert!(inner.store.edit(&ObjectKey::node("n1"), change)));
        sim.cluster.cut(0, Cut::No);
    }
    let cases: [(scenario::Script, &str); 2] = [
        (|sim| Box::pin(script(sim, |node| node["spec"]["unschedulable"] = Value::Null)), "uncordoned the node"),
        (|sim| Box::pin(script(sim, |node| node["status"]["nodeInfo"]["bootID"] = "new".into())), "outside maint"),
    ];
    for (script, note) in cases {
        let result = run_scenario(&Scenario { script, ..scenario::SUCCESS }, &Plan { seed: 1, ..Plan::default() });
        let details = result.details();
        assert!(details.contains(note) && !details.contains("the action pod was created"), "{details}");
    }
}

#[test]
fn a_node_patch_is_repeated_without_a_new_step_after_a_heartbeat() {
    fn is_conflict(step: &crate::trace::Step) -> bool {
        step.resource == "nodes" && step.subresource.is_empty() && step.code == 409
    }
    async fn script(sim: &Simulation) {
        Person::new(sim, "person").request("reboot", "pod", false).await;
        // The reads of a step take longer than the time between two heartbeats.
        while !sim.with(|_, inner, _| inner.trace.steps().iter().any(is_conflict)) {
            sim.with(|_, inner, now| {
                inner.faults.on_next(REPLICAS[0], Fault::Delay(Duration::from_millis(500)));
                inner.store.edit(&ObjectKey::node(TARGET), |node| {
                    node["status"]["conditions"][0]["lastHeartbeatTime"] = now.to_string().into();
                })
            });
            sleep(Duration::from_millis(300)).await;
        }
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS };
    let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
    assert!(result.end.phase == "Succeeded" && result.violations.is_empty(), "{}", result.details());
    let later = result.history.steps.iter().skip_while(|step| !is_conflict(step)).skip(1);
    // A new step would begin by reading the Maintenance.
    let mut requests =
        later.filter(|step| step.client == REPLICAS[0]).map(|step| (step.verb, step.resource.as_str(), step.code));
    let next = requests.find(|request| matches!(request, ("patch", "nodes", _) | ("get", "maintenances", _)));
    assert_eq!(next, Some(("patch", "nodes", 200)));
}

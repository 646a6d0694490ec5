//! API outages and failures of other nodes during a run.

use super::recovery::{advance_for, headlines};
use super::simulation::Simulation;
use super::table::*;
use super::world::later;
use crate::api::Phase::{Returning, Settling, Verifying};
use crate::api::v1alpha1::{IncidentKind, open_entries};
use crate::api::{MessageKind, SourceId};
use crate::run::{OngoingOutage, OutageNotices, RunInFlight};
use crate::state::election::Outage;

fn outage_has_ended(sim: &mut Simulation) {
    sim.scene.outage =
        Some(Outage { kind: IncidentKind::ApiOutage, from: later(sim.scene.now, -60), until: sim.scene.now });
}

#[test]
fn outage_is_reported_once_across_leaders() {
    let mut sim = Simulation::new(reboot());
    sim.run_until(Returning, 0);
    a_minute(&mut sim);
    for _ in 0..2 {
        outage_has_ended(&mut sim);
        new_leader(&mut sim);
        sim.advance();
        sim.advance();
        assert_eq!(sim.messages(), "started:info incident:warning");
    }
    sim.run();
    assert!(
        sim.status().outbox[2].text.contains("warning: the Kubernetes API was unreachable for 1m"),
        "{}",
        sim.describe()
    );
}

#[test]
fn an_outage_before_the_run_is_not_part_of_it() {
    let mut sim = Simulation::new(reboot());
    outage_has_ended(&mut sim);
    sim.run();
    assert_eq!(sim.messages(), "started:info finished:info");
}

fn without_spare_voter() -> Simulation {
    let mut sim = Simulation::new(reboot());
    sim.scene.settings.control_plane.allow_quorum_loss = true;
    let worker = sim.scene.world.named(SourceId::Nodes, "worker3");
    worker["metadata"]["labels"].take();
    worker["status"]["conditions"].as_array_mut().unwrap().pop();
    sim
}

#[test]
fn a_start_that_takes_the_api_down_is_announced_with_that_reason() {
    let mut sim = without_spare_voter();
    sim.run_until(Returning, 0);
    let started = &sim.status().outbox[0];
    let reason = "the Kubernetes API goes down with worker2; if no result follows, worker2 has not returned";
    assert!(!started.is_routine() && started.text.contains(reason), "{started:?}");
}

#[test]
fn the_alert_for_a_dead_server_has_no_command_that_needs_it() {
    let mut sim = without_spare_voter();
    sim.run_until(Returning, 0);
    let (run, since) = (RunInFlight::from_run(sim.scene.maintenance.as_ref().unwrap()).unwrap(), sim.scene.now);
    let outage = OngoingOutage { replica: "maint-a", since, has_lost_lease: true, led_term: Some(run.term) };
    let mut notices = OutageNotices::new(run, &outage);
    notices.while_away(&outage, &sim.scene.settings, later(since, 3_600));

    let alert = notices.outbox[0].content.clone().unwrap();
    let short = alert.short.unwrap();
    assert!(alert.needs_action && alert.command.is_empty() && short.steps.is_empty(), "{short:?}");
    assert_eq!(short.lines[1], "Check the console and power of worker2.");
}

#[test]
fn an_expected_outage_is_no_warning() {
    let mut sim = without_spare_voter();
    sim.run_until(Returning, 0);
    a_minute(&mut sim);
    outage_has_ended(&mut sim);
    sim.run();
    let status = sim.status();
    assert!(!status.warnings.iter().any(|warning| warning.contains("unreachable")), "{:?}", status.warnings);
    assert!(status.timeline.iter().any(|entry| entry.message.starts_with("as expected, the Kubernetes API was")));
    assert_eq!(
        (status.incidents.len(), sim.messages().as_str()),
        (1, "started:info finished:info"),
        "{:?}",
        status.warnings
    );
}

/// The second and the headline of what a replica says during an outage of this length, and at its end.
fn notices(sim: &Simulation, has_lost_lease: bool, seconds: i64) -> Vec<(i64, String)> {
    let (run, since) = (RunInFlight::from_run(sim.scene.maintenance.as_ref().unwrap()).unwrap(), sim.scene.now);
    let outage =
        OngoingOutage { replica: "maint-a", since, has_lost_lease, led_term: has_lost_lease.then_some(run.term) };
    let mut notices = OutageNotices::new(run, &outage);
    for second in (20..seconds).step_by(20) {
        notices.while_away(&outage, &sim.scene.settings, later(since, second));
    }
    assert_eq!(notices.is_open(), !notices.outbox.is_empty());
    notices.when_back(later(since, seconds));
    assert!(!notices.is_open());
    let said = notices.outbox.iter().map(|entry| {
        let (at, headline) = (entry.created_at.instant().unwrap(), &entry.content.as_ref().unwrap().headline);
        (at.duration_since(since).as_secs(), format!("{} {}", entry.severity, headline.split_once(": ").unwrap().1))
    });
    said.collect()
}

#[test]
fn an_api_that_stays_away_is_notified_at_the_deadline_and_when_it_is_back() {
    const LOST: &str = "critical maint lost the Kubernetes API during the run";
    const LATE: &str = "critical the Kubernetes API is not back in time";
    const AGAIN: &str = "critical the Kubernetes API is not back in time (reminder)";
    const BACK: &str = "info the Kubernetes API is back";
    // Whether the outage is predicted, whether the replica was the leader, the seconds, and what is said.
    let rows: [(bool, bool, i64, &[(i64, &str)]); 10] = [
        (true, true, 1100, &[]),
        (true, true, 1300, &[(1200, LATE), (1300, BACK)]),
        (true, true, 16_000, &[(1200, LATE), (15_600, AGAIN), (16_000, BACK)]),
        (true, false, 1700, &[]),
        (true, false, 30_000, &[(1800, AGAIN), (30_000, BACK)]),
        (false, false, 1300, &[(1200, LATE), (1300, BACK)]),
        (false, true, 100, &[]),
        (false, true, 200, &[(120, LOST), (200, BACK)]),
        (false, false, 200, &[]),
        (false, true, 1300, &[(120, LOST), (1200, LATE), (1300, BACK)]),
    ];
    // A standby may have seen the run last before its hand-over.
    for phase in [crate::api::Phase::Cordoning, crate::api::Phase::Acting, Returning] {
        for (is_predicted, has_lost_lease, seconds, expected) in rows {
            let mut sim = if is_predicted { without_spare_voter() } else { Simulation::new(reboot()) };
            sim.scene.settings.run.return_timeout_seconds = 1200;
            sim.run_until(phase, 0);
            let said = notices(&sim, has_lost_lease, seconds);
            let said: Vec<(i64, &str)> = said.iter().map(|(second, text)| (*second, text.as_str())).collect();
            assert_eq!(said, expected, "{phase} {is_predicted} {has_lost_lease} {seconds}");
        }
    }
}

#[test]
fn a_missed_deadline_is_in_the_result_and_the_kubelet_gets_time_to_report() {
    let mut sim = without_spare_voter();
    sim.run_until(Returning, 0);
    let from = sim.scene.now;
    sim.scene.now = later(from, 1500);
    sim.scene.outage = Some(Outage { kind: IncidentKind::ApiOutage, from, until: sim.scene.now });
    // The Node still has the old boot ID.
    let (maintenance, facts) = (sim.scene.maintenance.clone().unwrap(), sim.scene.facts());
    let next = sim.decide_at(&maintenance, &facts, sim.scene.now).status;
    assert!(next.phase == Returning && next.deadline == Some(later(sim.scene.now, 60).into()), "{next:?}");
    sim.run();
    assert_eq!(sim.messages(), "started:info finished:warning");
    let result = &sim.status().outbox[1].text;
    assert!(result.contains("unreachable for 25m") && result.contains("past the run's deadline of"), "{result}");
}

#[test]
fn an_outage_before_the_handover_is_not_expected() {
    let mut sim = without_spare_voter();
    sim.run_until(crate::api::Phase::Acting, 0);
    assert_eq!(sim.status().offered_at, None);
    sim.scene.now = later(sim.scene.now, 61);
    outage_has_ended(&mut sim);
    sim.run();
    assert!(sim.status().warnings.iter().any(|warning| warning.contains("unreachable for 1m")), "{}", sim.describe());
}

#[test]
fn an_outage_after_the_return_is_not_expected() {
    let mut sim = without_spare_voter();
    sim.run_until(Settling, 0);
    sim.scene.now = later(sim.scene.now, 61);
    outage_has_ended(&mut sim);
    sim.run();
    assert!(sim.status().warnings.iter().any(|warning| warning.contains("unreachable for 1m")), "{}", sim.describe());
}

#[test]
fn a_node_failure_notifies_in_the_next_step() {
    let mut sim = Simulation::new(reboot());
    sim.run_until(Returning, 0);
    other_down(&mut sim);
    sim.advance();
    assert_eq!(sim.messages(), "started:info incident:critical");
    other_up(&mut sim);
    sim.run_until(Settling, 0);
    assert_eq!(open_entries(&sim.status().outbox).count(), 0);
    assert!(sim.status().outbox[2].text.starts_with("worker3 is Ready again\n- resolved"), "{}", sim.describe());
    let incidents = sim.status().incidents;
    assert!(
        matches!(&incidents[..], [incident] if incident.node == "worker3" && incident.ended_at.is_some()),
        "{incidents:?}"
    );
}

#[test]
fn one_failed_probe_of_another_api_server_is_no_incident() {
    use crate::api::Phase::{Uncordoning, Verifying};

    for lasts in [false, true] {
        let mut sim = Simulation::new(reboot());
        sim.run_until(Verifying, 0);
        sim.scene.cluster.server_down = true;
        assert!((0..50).any(|_| sim.advance() && sim.status().blocked_since.is_some()), "{}", sim.describe());

        sim.scene.cluster.server_down = lasts;
        sim.run_until(Uncordoning, 0);
        assert_eq!(sim.status().incidents.len(), usize::from(lasts), "{}", sim.describe());
    }
}

fn set_ready(sim: &mut Simulation, status: &str) {
    let ready = serde_json::json!({"type": "Ready", "status": status, "lastTransitionTime": sim.scene.now});
    sim.scene.find("worker2").unwrap()["status"]["conditions"][0] = ready;
}

#[test]
fn a_node_that_dies_again_during_its_run_is_reported_unless_it_only_restarts() {
    for (seconds, is_reported) in [(45, false), (70, true)] {
        let mut sim = Simulation::new(reboot());
        sim.scene.settings.run.verify_timeout_seconds = 900;
        sim.run_until(Verifying, 0);
        set_ready(&mut sim, "Unknown");
        advance_for(&mut sim, seconds);

        let calls: Vec<_> = sim.status().outbox.into_iter().filter_map(|entry| entry.content?.short).collect();
        let subjects: Vec<&str> = calls.iter().map(|short| short.subject.as_str()).collect();
        assert_eq!(subjects, Vec::from_iter(is_reported.then_some("worker2 is down")), "{}", sim.describe());

        set_ready(&mut sim, "True");
        sim.run();
        let expected = ["worker2 became NotReady during its run", "worker2 is Ready again"];
        assert_eq!(headlines(&sim, MessageKind::Incident), if is_reported { &expected[..] } else { &[] });
    }
}

#[test]
fn the_hold_of_a_node_that_has_died_again_calls_only_those_who_do_not_know() {
    for (receivers, continues) in
        [(vec!["chat".to_owned()], true), (vec!["chat".to_owned()], false), (Vec::new(), true)]
    {
        let mut sim = Simulation::new(reboot());
        if !continues {
            sim.scene.settings.run.when_healed = crate::config::WhenHealed::Wait;
        }
        sim.run_until(Verifying, 0);
        set_ready(&mut sim, "Unknown");
        advance_for(&mut sim, 70);
        for entry in &mut sim.scene.maintenance.as_mut().unwrap().status.as_mut().unwrap().outbox {
            entry.delivered_to.clone_from(&receivers);
        }

        sim.run_until(crate::api::Phase::Held, 0);
        let hold = sim.status().outbox.into_iter().find(|entry| entry.kind == "held").unwrap().content.unwrap();
        assert_eq!(hold.short.unwrap().subject, "worker2 is down");
        assert_eq!(hold.already_notified, if continues { receivers } else { Vec::new() }, "{}", sim.describe());

        if continues {
            set_ready(&mut sim, "True");
            sim.run_until(crate::api::Phase::Succeeded, 0);
        }
    }
}

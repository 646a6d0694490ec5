//! Tests of `maint shutdown`, of `maint start`, and of the start by the service.

use maint_core::shutdown::Ending;
use maint_engine::request::Outcome;

use super::power::{MINUTE, run_script, wait_until_verified};
use super::*;
use crate::faults::Fault;
use crate::invariants::recovery::is_serving;
use crate::sample;
use crate::scenarios::Person;

const STOPPED: Outcome = Outcome::Ended(Ending::Stopped);
const POLICY: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings/maint-shutdown";
const DEADLINE: u32 = 900;

/// The Ready pods of applications and databases.
fn serving(sim: &Simulation) -> usize {
    let inner = sim.cluster.lock();
    let is_application = |pod: &Value| object::text(pod, "/metadata/ownerReferences/0/kind") != "DaemonSet";
    inner
        .store
        .all("", "pods")
        .filter(|pod| object::namespace(pod) == "default" && is_application(pod) && is_serving(pod))
        .count()
}

async fn wait_until_serving(sim: &Simulation, pods: usize) {
    while serving(sim) < pods {
        sleep(POLL_INTERVAL).await;
    }
}

/// The headlines after that of the first post-check.
fn headlines(sim: &Simulation) -> Vec<String> {
    let texts = sim.mail.notifications().into_iter().skip(1);
    texts.map(|(_, text)| text.lines().next().unwrap_or_default().to_owned()).collect()
}

/// A power cycle after which an application with a volume does not start, until long after the post-check's deadline.
pub(crate) fn break_in_cycle(seed: u64, is_orderly: bool) -> RoundResult {
    let (shape, plan) =
        (Shape { requested: Vec::new(), strict: false, ..Shape::tight() }, Plan { seed, ..Plan::default() });
    sample::block_on(run_with_script(Transport::Typed, &shape, &plan, async |sim| {
        wait_until_verified(sim).await;
        sleep(4 * MINUTE).await;
        if is_orderly {
            Person::new(sim, "person").shut_down(DEADLINE).await;
        }

        sim.with(|world, _, _| world.settings().broken_application = Some("data0"));
        inject::round::power_cycle(sim, MINUTE).await;
        sleep(8 * MINUTE).await;
        sim.with(|world, _, _| world.settings().broken_application = None);
        wait_until_verified(sim).await;
        sleep(MINUTE).await;
    }))
}

#[test]
#[ignore = "long"]
fn a_workload_that_a_cycle_has_broken_fails_the_post_check() {
    for is_orderly in [false, true] {
        let round = break_in_cycle(1, is_orderly);
        let texts = &round.history.notifications;
        assert_eq!((round.finished, &round.violations), (true, &Vec::new()), "{texts:#?}");
        let is_it = |text: &str| text.starts_with("post-check failed: pods") && text.contains("default/data0");
        assert!(texts.iter().any(|(_, text)| is_it(text)), "{texts:#?}");
    }
}

#[test]
fn the_service_starts_the_applications_and_sends_one_message() {
    for transport in [Transport::Typed, Transport::Api] {
        let round = run_script(transport, async |sim| {
            let before = serving(sim);
            assert_eq!(Person::new(sim, "person").shut_down(DEADLINE).await, STOPPED);
            sleep(2 * MINUTE).await;
            assert_eq!((serving(sim), headlines(sim)), (0, vec!["the cluster is being shut down".to_owned()]));

            inject::round::power_cycle(sim, 5 * MINUTE).await;
            wait_until_verified(sim).await;
            sleep(2 * MINUTE).await;
            assert_eq!(headlines(sim)[1..], ["post-check passed; applications were started after the shutdown"]);
            assert_eq!(serving(sim), before);
        });

        let changes =
            || round.history.steps.iter().flat_map(|step| &step.changes).filter_map(|change| change.after.as_deref());
        let is_harmed = |object: &&Value| {
            ["faulted", "degraded"].contains(&object::text(object, "/status/robustness"))
                || object["status"]["targetPrimary"] == "pending"
        };
        assert_eq!(changes().find(is_harmed), None);
    }
}

#[test]
#[ignore = "long"]
fn a_node_that_stays_off_delays_the_start_by_ten_minutes() {
    run_script(Transport::Typed, async |sim| {
        assert_eq!(Person::new(sim, "person").shut_down(DEADLINE).await, STOPPED);
        for node in ["n1", "n2", "n3"] {
            sim.with(|world, inner, now| world.power_off(inner, node, now));
        }
        sleep(MINUTE).await;
        for node in ["n1", "n2"] {
            sim.with(|world, _, now| world.power_on(node, now));
        }

        sleep(9 * MINUTE).await;
        assert_eq!(serving(sim), 0);
        sleep(4 * MINUTE).await;
        let told =
            sim.mail.notifications().iter().any(|(_, text)| text.contains("maint waited 10m for a new boot of n3"));
        assert!(told && serving(sim) > 0, "{:#?}", sim.mail.notifications());

        sim.with(|world, _, now| world.power_on("n3", now));
        sleep(MINUTE).await;
        wait_until_verified(sim).await;
        assert!(headlines(sim).iter().all(|headline| !headline.contains("outside maint")), "{:?}", headlines(sim));
    });
}

#[test]
#[ignore = "long"]
fn nodes_can_be_switched_off_and_on_one_by_one_with_long_pauses() {
    run_script(Transport::Typed, async |sim| {
        let before = serving(sim);
        assert_eq!(Person::new(sim, "person").shut_down(DEADLINE).await, STOPPED);
        for (node, pause) in [("n3", 15), ("n1", 2), ("n2", 0)] {
            assert_eq!(serving(sim), 0, "before {node} goes off");
            sim.with(|world, inner, now| world.power_off(inner, node, now));
            sleep(MINUTE).await;
            sim.with(|world, _, now| world.power_on(node, now));
            sleep(pause * MINUTE).await;
        }

        wait_until_serving(sim, before).await;
        wait_until_verified(sim).await;
        sleep(MINUTE).await;
        assert!(headlines(sim).contains(&"the cluster is still shut down".to_owned()), "{:?}", headlines(sim));
    });
}

#[test]
#[ignore = "long"]
fn a_shutdown_without_a_reboot_is_reported_and_ends_with_kubectl_alone() {
    run_script(Transport::Typed, async |sim| {
        let (person, before) = (Person::new(sim, "person"), serving(sim));
        assert_eq!(person.shut_down(DEADLINE).await, STOPPED);
        person.request("reboot", "pod", false).await;
        sleep(32 * MINUTE).await;
        assert_eq!((sim.phase().as_str(), serving(sim)), ("Pending", 0));
        assert!(headlines(sim).contains(&"the cluster is still shut down".to_owned()), "{:?}", headlines(sim));

        assert!(person.delete(POLICY).await);
        wait_until_serving(sim, before).await;
        sim.until(|_| false).await;
        assert_eq!(sim.phase(), "Succeeded");
        assert!(headlines(sim).contains(&"applications are starting".to_owned()), "{:?}", headlines(sim));
        sleep(MINUTE).await;
    });
}

#[test]
fn a_deadline_is_kept_and_the_policy_stays() {
    run_script(Transport::Typed, async |sim| {
        let (person, began) = (Person::new(sim, "person"), sim.cluster.clock().now());
        assert_eq!(person.shut_down(3).await, Outcome::TimedOut(None));
        assert_eq!(sim.cluster.clock().now().duration_since(began).as_secs(), 3);
        assert_eq!((person.start().await, person.start().await), (Ok(true), Ok(false)));
        sleep(3 * MINUTE).await;
    });
}

/// The command prints its warnings only if the cluster was shut down.
#[test]
fn a_start_that_the_service_finishes_first_reports_the_shutdown() {
    run_script(Transport::Typed, async |sim| {
        let (person, before) = (Person::new(sim, "person"), serving(sim));
        assert_eq!(person.shut_down(DEADLINE).await, STOPPED);

        // The command begins the start, and is then not polled until the service has ended the shutdown.
        let mut start = Box::pin(person.start());
        assert!(tokio::time::timeout(Duration::from_millis(500), &mut start).await.is_err());
        wait_until_serving(sim, before).await;
        sleep(MINUTE).await;
        assert_eq!((person.is_shut_down(), person.has_finished_shutdown().await), (false, None));

        assert_eq!(start.await, Ok(true));
        sleep(3 * MINUTE).await;
    });
}

/// Kills the command at its write `k`. Returns false if it has fewer.
async fn kill_at(sim: &Simulation, k: u64, fault: Fault, command: impl Future) -> bool {
    let last = {
        let faults = &mut sim.cluster.lock().faults;
        faults.on_write("killed", faults.writes("killed") + k, fault);
        faults.writes("killed") + k
    };
    let killed = async {
        while sim.cluster.lock().faults.writes("killed") < last {
            sleep(Duration::from_millis(50)).await;
        }
        sleep(Duration::from_millis(500)).await;
    };
    tokio::select! { biased; () = killed => true, _ = command => false }
}

/// A read changes nothing, so a kill before and after each write covers all requests.
#[test]
#[ignore = "long"]
fn both_commands_succeed_after_a_kill_at_any_request() {
    let mut kills = 0;
    let phases = [None, Some("Draining"), Some("Returning")];
    for (turn, (phase, shuts_down)) in phases.into_iter().flat_map(|phase| [(phase, true), (phase, false)]).enumerate()
    {
        for k in sample::thin((1..=24).skip(sample::or_full(turn, 0)).step_by(sample::or_full(12, 1)), 2, turn) {
            let faults = [Fault::HangAfter, Fault::HangBefore];
            for fault in
                faults.into_iter().skip(if sample::is_full() { 0 } else { turn % 2 }).take(sample::or_full(1, 2))
            {
                run_script(Transport::Typed, async |sim| {
                    let (person, before) = (Person::new(sim, "person"), serving(sim));
                    if let Some(phase) = phase {
                        person.request("reboot", "pod", false).await;
                        sim.until_phase(&[phase]).await;
                    }
                    kills += usize::from(
                        kill_at(sim, k, fault, Box::pin(Person::new(sim, "killed").shut_down(DEADLINE))).await,
                    );

                    if shuts_down {
                        assert_eq!(person.shut_down(DEADLINE).await, STOPPED, "{phase:?}, {fault:?} at write {k}");
                        kill_at(sim, k % 4 + 1, fault, Box::pin(Person::new(sim, "killed").start())).await;
                    }
                    assert!(person.start().await.is_ok(), "{phase:?}, {fault:?} at write {k}");
                    wait_until_serving(sim, before).await;
                    sleep(6 * MINUTE).await;
                });
            }
        }
    }
    assert!(kills > 0);
    println!("figure shutdown.kill_points {kills} points");
}

/// A kill before a write leaves what a kill after the previous one does.
#[test]
#[ignore = "long"]
fn a_killed_shutdown_is_unfinished_and_reported_until_its_last_write() {
    let mut writes = 0;
    run_script(Transport::Typed, async |sim| {
        let person = Person::new(sim, "killed");
        assert_eq!(person.shut_down(DEADLINE).await, STOPPED);
        writes = sim.cluster.lock().faults.writes("killed");
        assert!(person.start().await.is_ok());
        sleep(3 * MINUTE).await;
    });

    for k in (1..=writes).filter(|k| sample::is_full() || k + 1 >= writes) {
        run_script(Transport::Typed, async |sim| {
            let (person, before) = (Person::new(sim, "person"), serving(sim));
            assert!(kill_at(sim, k, Fault::HangAfter, Box::pin(Person::new(sim, "killed").shut_down(DEADLINE))).await);
            let Some(is_finished) = person.has_finished_shutdown().await else {
                // The first requests are dry runs.
                assert!(!person.is_shut_down() && serving(sim) == before, "write {k} of {writes}");
                return;
            };
            assert_eq!(is_finished, k == writes, "write {k} of {writes}");

            sleep(2 * MINUTE).await;
            let alerts = headlines(sim).iter().filter(|line| line.starts_with("the shutdown has failed")).count();
            assert_eq!(alerts, usize::from(k < writes), "write {k} of {writes}: {:?}", headlines(sim));

            assert!(person.start().await.is_ok());
            wait_until_serving(sim, before).await;
            sleep(3 * MINUTE).await;
        });
    }
    println!("killed at up to {writes} writes");
}

//! Runs during which a Longhorn volume misbehaves.

use super::*;
use crate::invariants::views::changes;
use crate::scenarios::{MAINTENANCE, Person, TARGET};

const VOLUME: &str = "data0";

/// Runs a script once the only volume is detached. The script must finish, and no invariant may be violated.
fn with_detached_volume(script: impl AsyncFnOnce(&Simulation)) -> RoundResult {
    let shape = Shape { requested: Vec::new(), volumes: vec![3], instances: 0, strict: false, ..Shape::tight() };
    let plan = Plan { seed: 1, ..Plan::default() };
    let round = crate::sample::block_on(run_with_script(Transport::Typed, &shape, &plan, async |sim| {
        stop_user(sim).await;
        while !end::unverified(sim).is_empty() {
            sleep(POLL_INTERVAL).await;
        }
        script(sim).await;
        while !sim.is_at_rest() {
            sleep(POLL_INTERVAL).await;
        }
    }));
    assert!(round.finished && round.violations.is_empty(), "{:?}\n{}", round.violations, round.details());
    round
}

fn start_user(sim: &Simulation) {
    sim.with(|_, inner, now| inner.store.seed(user_of(VOLUME), now));
}

async fn stop_user(sim: &Simulation) {
    sim.with(|_, inner, _| inner.store.remove(&ObjectKey::new("apps", "statefulsets", "default", VOLUME)));
    sleep(Duration::from_secs(10)).await;
}

#[test]
#[ignore = "long"]
fn run_warns_if_a_detached_volume_was_used_while_the_node_was_off() {
    for is_used in [true, false] {
        let round = with_detached_volume(async |sim| {
            Person::new(sim, "person").request_reboot(MAINTENANCE, TARGET).await;
            sim.until(|sim| sim.with(|world, _, _| world.is_down(TARGET))).await;
            if is_used {
                start_user(sim);
                sleep(Duration::from_secs(10)).await;
                stop_user(sim).await;
            }
        });
        assert_eq!(round.ends(), ["Succeeded Proven"], "{}", round.details());
        assert_eq!(round.end.left.contains(&format!("volume {VOLUME} is not healthy")), is_used);
        let notifications = &round.history.notifications;
        let (_, result) = notifications.iter().find(|(id, _)| id.ends_with("/finished")).expect("a result");
        for text in ["volume data0", "2 of 3 replicas", "offline-replica-rebuilding"] {
            assert_eq!(result.contains(text), is_used, "{text}: {result}");
        }
        assert_eq!(result.contains("\nAction needed\n"), is_used, "{result}");
    }
}

#[test]
#[ignore = "long"]
fn no_run_starts_while_a_volume_cannot_attach() {
    let break_nodes = |sim: &Simulation, nodes: &[&str]| {
        let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
        sim.with(|world, _, _| world.longhorn().expect("Longhorn").without_iscsi = nodes);
    };
    let round = with_detached_volume(async |sim| {
        break_nodes(sim, Shape::tight().nodes);
        start_user(sim);
        sleep(Duration::from_secs(10)).await;
        Person::new(sim, "person").request_reboot(MAINTENANCE, TARGET).await;
        sleep(Duration::from_secs(180)).await;
        let status = sim.maintenance().and_then(|maintenance| maintenance.status).expect("a status");
        assert!(sim.phase() == "Pending" && status.message.contains(VOLUME), "{}: {}", sim.phase(), status.message);
        break_nodes(sim, &[]);
    });
    assert_eq!(round.ends(), ["Succeeded Proven"], "{}", round.details());
    // maint must have had the chance to see the volume detached, and Longhorn deletes its pod each time.
    let count = |group, resource, test: fn(Option<&Value>) -> bool| {
        let all = round.history.steps.iter().flat_map(|step| changes(step, group, resource));
        all.filter(|change| change.key.name.starts_with(VOLUME) && test(change.after.as_deref())).count()
    };
    let gaps =
        count("longhorn.io", "volumes", |after| after.is_some_and(|volume| volume["status"]["state"] == "detached"));
    let deletions = count("", "pods", |after| after.is_none());
    assert!(gaps >= 20 && deletions >= 20, "{gaps} gaps, {deletions} deletions");
}

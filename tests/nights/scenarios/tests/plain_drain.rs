//! maint is never worse than a plain drain or a plain reboot. After a run, every application has what it has after a
//! plain reboot. If that is impossible, or the reboot would disrupt too much, the node is blocked before the cordon.
//!
//! Each cluster is simulated three times: with a reboot alone, with `kubectl drain` before it, and with maint. The
//! outcomes are read from the pods, so no warning excuses a loss.

mod sides;
mod site;
mod workload;

use maint_core::api::v1alpha1::MaintenanceStatus;
use serde_json::json;

use self::sides::{Loss, Night, Pods, Side};
use self::site::{Site, name_of};
use self::workload::{Disk, PLAIN, Pin, Workload};
use super::*;
use crate::cluster::needs::Need;
use crate::invariants::views::{is_cordoned, is_released};

impl Site {
    /// Runs maint until the run has ended, or has been blocked for a minute.
    fn run_maint(&self) -> (SimulationResult, MaintenanceStatus, Night) {
        sample::block_on(async {
            let (sim, mut night) = (self.simulation(true), Night::default());
            let script = async {
                night.before = Pods::now(&sim);
                if self.has_share() {
                    // The service examines the hosts meanwhile.
                    sleep(Duration::from_secs(120)).await;
                }
                match (self.by_kured, self.is_unattended) {
                    (true, _) => {}
                    (false, true) => Person::new(&sim, "requester").request_unattended("reboot", "pod").await,
                    (false, false) => Person::new(&sim, "person").request("reboot", "pod", false).await,
                }

                while !has_ended_or_is_blocked(&status(&sim)) {
                    sleep(Duration::from_secs(2)).await;
                }
                sleep(Duration::from_secs(60)).await;
            };
            let result = sim.run(script, |history| FinalState::of(&sim, history)).await;
            night.after = Pods::now(&sim);
            (result, status(&sim), night)
        })
    }
}

fn status(sim: &Simulation) -> MaintenanceStatus {
    let inner = sim.cluster.lock();
    let maintenance = inner.store.all("maint.dev", "maintenances").next();
    maintenance.and_then(|maintenance| serde_json::from_value(maintenance["status"].clone()).ok()).unwrap_or_default()
}

/// The reasons for which gates block, other than the window.
fn blockers(status: &MaintenanceStatus) -> Vec<&str> {
    let blocking = status
        .findings
        .iter()
        .filter(|finding| finding.status.as_str() == "block" && finding.gate.as_str() != "window");
    blocking.map(|finding| finding.reason.as_str()).collect()
}

fn has_ended_or_is_blocked(status: &MaintenanceStatus) -> bool {
    match status.phase.as_str() {
        "Pending" => !blockers(status).is_empty(),
        phase => matches!(phase, "Succeeded" | "Failed" | "Cancelled" | "Held"),
    }
}

fn written(history: &History) -> impl Iterator<Item = &Value> {
    history.steps.iter().flat_map(|step| &step.changes).filter_map(|change| change.after.as_deref())
}

/// Whether a workload gives maint a reason to block a run that would disrupt nothing.
fn is_justified(site: &Site, night: &Night, reason: &str) -> bool {
    site.workloads.iter().enumerate().any(|(index, workload)| {
        let here = night.before.on_target(index).len();
        // maint cannot know where the scheduler puts a pod that tolerates the cordon, and assumes the worst.
        let is_unpredictable = workload.tolerates_all && workload.pin == Pin::None && here > 1;
        (is_unpredictable && reason == "PodReturnsToNode") || (here > 0 && site.refusal(workload) == Some(reason))
    })
}

/// What is wrong with a workload after a run.
fn harm(site: &Site, index: usize, night: &Night, history: &History) -> Option<String> {
    let (workload, name) = (&site.workloads[index], name_of(index));
    let is_accepted = |loss: &Loss| match loss {
        Loss::Readiness => false,
        Loss::NodeContent | Loss::SharedDisk | Loss::EmptyDir => workload.accepts_move,
        Loss::Address => workload.accepts_move || !site.can_stay(workload),
    };
    if let Some(loss) = night.loss(site, index).filter(|loss| !is_accepted(loss)) {
        return Some(format!("{name} has lost its {loss:?}"));
    }
    if night.has_stayed(index) && !site.keeps(workload) {
        return Some(format!("{name} was not evicted"));
    }

    let is_stateless = matches!(workload.need, Need::Nothing | Need::LoadBalancer { .. })
        && matches!(workload, Workload { kind: "Deployment", replicas: 1, disk: Disk::None, tolerates_all: false, .. });
    let must_surge =
        site.surges && is_stateless && site.can_move(workload) && !night.before.on_target(index).is_empty();
    let has_surged = || written(history).any(|pod| object::name(pod).starts_with(&name) && is_released(pod));
    (must_surge && !has_surged()).then(|| format!("{name} did not surge"))
}

/// Whether the reboot disrupts no workload too much, if those stay that should, and a plain drain moves the others.
fn is_safe_without_maint(site: &Site) -> bool {
    let (reboot, drain) = (Side::plain_reboot(site), Side::plain_drain(site));
    for index in 0..site.workloads.len() {
        assert_eq!(reboot.night.loss(site, index), None, "a plain reboot costs nothing: {site:?}");
    }

    site.workloads.iter().enumerate().all(|(index, workload)| {
        if site.keeps(workload) {
            !reboot.disrupts(site, index)
        } else {
            !drain.night.has_stayed(index) && !drain.disrupts(site, index)
        }
    })
}

/// Checks the property. Returns the final status of the run, or what went wrong.
fn check(site: &Site) -> Result<MaintenanceStatus, String> {
    let (is_safe, (result, status, night)) = (is_safe_without_maint(site), site.run_maint());
    let (end, history, mut harms) = (&result.end, &result.history, Vec::new());

    let is_right = if status.phase.as_str() == "Pending" {
        let reasons = blockers(&status);
        let has_reason = reasons.iter().all(|reason| is_justified(site, &night, reason));
        let cannot_survive = site.nodes == 1 && site.is_drained_by_kured() && !site.single_node_values;
        !written(history).any(is_cordoned) && !reasons.is_empty() && (!is_safe || has_reason || cannot_survive)
    } else {
        harms.extend((0..site.workloads.len()).filter_map(|index| harm(site, index, &night, history)));
        harms.extend(status.data_left_at.iter().map(|_| "the run reports that a pod has left its data".to_owned()));
        is_safe && status.phase.as_str() == "Succeeded" && end.boots == 1 && end.verified && !end.unschedulable
    };
    if is_right && harms.is_empty() && result.finished && result.violations.is_empty() {
        return Ok(status);
    }

    let lines: Vec<String> = end::timeline_lines(&status).chain(end::finding_lines(&status)).collect();
    let verdict = format!("safe without maint: {is_safe}; with maint: {} {harms:?}", status.phase);
    Err(format!("{site:?}\n{verdict}\n{:?}\n{}", result.violations, lines.join("\n")))
}

fn checked(site: &Site) -> MaintenanceStatus {
    check(site).unwrap_or_else(|why| panic!("{why}"))
}

/// Checks generated clusters. `MAINT_SIM_PLAIN_SITES` sets their number, and `MAINT_SIM_FIRST` the first seed.
fn check_generated(draw: fn(u64) -> Site, sites: u64) {
    let (first, sites) = (env_number("MAINT_SIM_FIRST", 0), env_number("MAINT_SIM_PLAIN_SITES", sites));
    let results = sample::map_in_parallel(first..first + sites, |seed| check(&draw(seed)));
    let (accepted, failures): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);

    let failures: Vec<String> = failures.into_iter().filter_map(Result::err).collect();
    assert!(failures.is_empty(), "{} of {sites} failed\n{}", failures.len(), failures.join("\n\n"));
    for phase in ["Succeeded", "Pending"] {
        let runs = accepted.iter().flatten().filter(|status| status.phase.as_str() == phase).count();
        println!("{runs} of {sites} runs ended as {phase}");
        assert!(runs > 0 || sites == 1, "no run ended as {phase}");
    }
}

#[test]
#[ignore = "long"]
fn never_worse_than_a_plain_drain() {
    check_generated(Site::draw, sample::pick(4, 15, 200));
}

#[test]
#[ignore = "long"]
fn never_worse_than_a_plain_reboot() {
    check_generated(Site::draw_home, sample::pick(1, 8, 1_000));
}

#[test]
fn applications_keep_what_a_plain_drain_takes() {
    let on_target = |need| Workload { need, pin: Pin::Preferred, ..PLAIN };
    let rows = [
        (on_target(Need::HostPath), Some(Loss::NodeContent)),
        (on_target(Need::HostPathVolume), Some(Loss::NodeContent)),
        (on_target(Need::Device), Some(Loss::NodeContent)),
        (on_target(Need::ImportedImage), Some(Loss::Readiness)),
        (Workload { kind: "StatefulSet", ..on_target(Need::EmptyDir) }, Some(Loss::EmptyDir)),
        (on_target(Need::EmptyDir), Some(Loss::EmptyDir)),
        (on_target(Need::Scratch), None),
        (on_target(Need::HostNetwork), Some(Loss::Address)),
        (on_target(Need::HostPort(8123)), Some(Loss::Address)),
        (on_target(Need::LoadBalancer { is_local: true }), None),
        (Workload { disk: Disk::SharedWithAffinity, ..on_target(Need::Nothing) }, None),
        (on_target(Need::Nothing), None),
    ];
    let site = Site { is_unattended: true, surges: true, ..Site::new(3, false, &rows.map(|(workload, _)| workload)) };

    let drain = Side::plain_drain(&site);
    for (index, (workload, loss)) in rows.iter().enumerate() {
        assert_eq!(drain.night.loss(&site, index), *loss, "{workload:?}");
    }
    assert_eq!(checked(&site).phase.as_str(), "Succeeded");
    assert_eq!(checked(&Site { by_kured: true, kured_leaves_pods: true, ..site }).phase.as_str(), "Succeeded");
}

#[test]
#[ignore = "long"]
fn a_host_path_moves_if_it_is_on_a_share() {
    let workloads = [Need::Share, Need::HostPath].map(|need| Workload { need, pin: Pin::Preferred, ..PLAIN });
    let status = checked(&Site { is_unattended: true, surges: true, ..Site::new(3, false, &workloads) });

    assert_eq!(status.phase.as_str(), "Succeeded");
}

#[test]
fn returning_pods_are_evicted_once_and_named() {
    let workloads = [
        Workload { tolerates_all: true, pin: Pin::Selector, budget: Some(1), ..PLAIN },
        Workload { pin: Pin::NodeName, ..PLAIN },
        Workload { kind: "StatefulSet", pin: Pin::NodeName, ..PLAIN },
    ];
    let (result, status, _) = Site::new(3, false, &workloads).run_maint();
    assert_eq!((status.phase.as_str(), &result.violations[..]), ("Succeeded", &[][..]), "{}", result.details());
    for name in ["app0", "app1", "app2"] {
        let steps = result.history.steps.iter();
        let evictions = steps.filter(|step| step.subresource == "eviction" && step.name.starts_with(name));
        assert_eq!(evictions.count(), 1, "{name}");
        assert!(status.warnings.iter().any(|warning| warning.contains(name)), "{name}: {:?}", status.warnings);
    }
}

#[test]
fn node_is_blocked_if_all_replicas_would_return() {
    for (replicas, tolerates_all, expected) in [(2, true, &["PodReturnsToNode"][..]), (2, false, &[]), (1, true, &[])] {
        let workload = Workload { replicas, tolerates_all, pin: Pin::Preferred, ..PLAIN };
        assert_eq!(blockers(&checked(&Site::new(3, false, &[workload]))), expected, "{workload:?}");
    }
}

#[test]
#[ignore = "long"]
fn only_node_comes_back_uncordoned() {
    for (by_kured, single_node_values, phase) in
        [(true, true, "Succeeded"), (false, false, "Succeeded"), (true, false, "Pending")]
    {
        let status = checked(&Site { single_node_values, ..Site::new(1, by_kured, &[PLAIN]) });
        assert_eq!(status.phase.as_str(), phase, "{status:?}");
        assert_eq!(blockers(&status).contains(&"OwnPodCannotRestart"), phase == "Pending", "{status:?}");
        assert!(!status.warnings.iter().any(|warning| warning.contains("Kubernetes API")), "{status:?}");
    }
}

/// A budget that closes during the drain ends the run long before its timeout.
#[test]
fn drain_fails_when_it_is_known_to_be_impossible() {
    let site = Site::new(3, false, &[Workload { replicas: 6, budget: Some(1), ..PLAIN }]);
    let result = sample::block_on(async {
        let sim = site.simulation(true);
        let script = async {
            Person::new(&sim, "person").request("reboot", "pod", false).await;
            sim.until_phase(&["Cordoning", "Draining"]).await;
            let budget = ObjectKey::new("policy", "poddisruptionbudgets", "default", "app0");
            sim.with(|_, inner, _| inner.store.edit(&budget, |budget| budget["spec"]["maxUnavailable"] = json!(0)));
            while !sim.is_at_rest() {
                sleep(Duration::from_secs(1)).await;
            }
        };
        sim.run(script, |history| FinalState::of(&sim, history)).await
    });
    let details = result.details();
    assert_eq!((result.end.outcome.as_str(), result.end.unschedulable), ("DrainDeadline", false), "{details}");
    assert!(details.contains("the drain cannot finish: default/app0") && result.seconds < 150, "{details}");
    assert_eq!(result.violations, []);
}

/// Its pods, such as DNS, can start only after the uncordon, and verification can depend on them.
#[test]
fn only_node_is_uncordoned_before_it_is_verified() {
    let site = Site::new(1, false, &[PLAIN]);
    let result = sample::block_on(async {
        let sim = site.simulation(true);
        let script = async {
            Person::new(&sim, "person").request("reboot", "pod", false).await;
            sim.until_phase(&["Verifying"]).await;
            sleep(Duration::from_secs(5)).await;
        };
        sim.run(script, |history| FinalState::of(&sim, history)).await
    });
    assert_eq!((result.end.phase.as_str(), result.end.unschedulable), ("Verifying", false), "{}", result.details());
}

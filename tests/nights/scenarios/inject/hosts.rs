//! Injects a host that may not shut down for a while, and one that returns without its disk.
//!
//! Both follow the target's first run, beside the other conditions and with their own random sequence. maint examines
//! hosts only in these simulations.

use std::time::Duration;

use super::conditions::{MAX_POLLS, POLL_INTERVAL};
use super::readiness::reaches;
use super::seconds;
use crate::clock::sleep;
use crate::cluster::{HostFault, restart_with_disk, runs_without_disk};
use crate::faults::FaultKind;
use crate::random::Random;
use crate::scenarios::{Simulation, TARGET};

/// The conditions that this module injects.
pub const KINDS: [FaultKind; 2] = [FaultKind::BusyHost, FaultKind::LostDisk];
/// How long a fault waits for its phase before it is skipped.
const MAX_WAIT: Duration = Duration::from_secs(300);
/// How long after the mount the user restarts the containers that lack the disk. A run could end in that time.
const RESTART_AFTER: Duration = Duration::from_secs(240);
const REFUSED_FOR: Duration = Duration::from_secs(25);

/// Injects those of [`KINDS`] that the plan has, and reverts them.
pub(super) async fn run(sim: &Simulation) {
    let random = &mut Random::new(sim.plan.seed ^ 0x0405_7ed5);
    let phases = random.one_of([&["Pending", "Cordoning"][..], &["Cordoning"], &["Draining", "Acting"]]);
    let [busy_for, lost_for] = [seconds(random, 20, 130), seconds(random, 90, 200)];
    let has = |kind| sim.plan.conditions.contains(&kind);
    let busy = async {
        if has(FaultKind::BusyHost) && reaches(sim, phases, MAX_WAIT).await {
            inject(sim, FaultKind::BusyHost, HostFault::Busy, busy_for).await;
        }
    };
    let disk = async {
        if has(FaultKind::LostDisk) && reaches(sim, &["Returning"], MAX_WAIT).await && goes_down(sim).await {
            inject(sim, FaultKind::LostDisk, HostFault::NoDisk, lost_for).await;
            if sim.cluster.lock().store.all("", "pods").any(|pod| runs_without_disk(pod, TARGET)) {
                sleep(RESTART_AFTER).await;
                sim.with(|_, inner, _| restart_with_disk(&mut inner.store, TARGET));
            }
        }
    };
    // In a third of the simulations, the first examinations fail.
    let is_refused = random.chance(333) && KINDS.into_iter().any(has);
    let refusal = async {
        if is_refused {
            sim.with(|_, inner, now| inner.store.seed(HostFault::NoExamination.object(TARGET), now));
            reaches(sim, &["Pending"], MAX_WAIT).await;
            sleep(REFUSED_FOR).await;
            sim.with(|_, inner, _| inner.store.remove(&HostFault::NoExamination.key(TARGET)));
        }
    };
    tokio::join!(biased; refusal, busy, disk);
}

pub(super) async fn goes_down(sim: &Simulation) -> bool {
    for _ in 0..MAX_POLLS {
        if sim.cluster.lock().kubelets_down.contains(TARGET) {
            return true;
        }
        sleep(POLL_INTERVAL).await;
    }
    false
}

async fn inject(sim: &Simulation, kind: FaultKind, fault: HostFault, duration: Duration) {
    sim.record_fault(kind, true);
    sim.with(|_, inner, now| inner.store.seed(fault.object(TARGET), now));
    sleep(duration).await;
    sim.with(|_, inner, _| inner.store.remove(&fault.key(TARGET)));
}

//! Injects applications that do not survive a drain: a crash loop, an image that is slow to pull or gone, and a client
//! that does not reconnect. It also lets a gate flap.
//!
//! They follow the target's first run, beside the other conditions and with their own random sequence. maint pulls images
//! in most of the simulations with a fault of the registry, and in no other.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::config::Settings;
use serde_json::json;

use super::readiness::{on_node, reaches, set_probe_of};
use super::{seconds, set_autoscaler_inert};
use crate::apiserver::ObjectKey;
use crate::apiserver::http::Inner;
use crate::clock::sleep;
use crate::cluster::LARGE_IMAGE;
use crate::faults::FaultKind::{self, CrashLoop, FailingPull, FlappingGate, SlowPull, StuckClient};
use crate::random::Random;
use crate::scenarios::{Plan, Simulation, TARGET};

/// The conditions that this module injects.
pub const KINDS: [FaultKind; 5] = [CrashLoop, SlowPull, FailingPull, StuckClient, FlappingGate];
/// The Deployments that they affect.
pub const CRASHING: &str = "crashing";
/// The one with [`LARGE_IMAGE`].
pub const LARGE: &str = "large";
/// The one on another node.
pub const CLIENT: &str = "client";
/// How long a fault waits for its phase before it is skipped.
const MAX_WAIT: Duration = Duration::from_secs(400);
/// How often the gate flaps.
const FLAPS: usize = 8;

fn has_registry_fault(plan: &Plan) -> bool {
    [SlowPull, FailingPull].iter().any(|kind| plan.conditions.contains(kind))
}

/// Turns the pulls on, and lets a run be held while a fault lasts.
pub fn configure(plan: &Plan, settings: &mut Settings) {
    settings.drain.pre_pull |= has_registry_fault(plan) && !plan.seed.is_multiple_of(4);
    if [CrashLoop, FlappingGate].iter().any(|kind| plan.conditions.contains(kind)) && !plan.seed.is_multiple_of(3) {
        settings.run.settle_timeout_seconds = settings.run.settle_timeout_seconds.min(90);
    }
}

/// Adds the Deployments of the plan's faults. None of them surges.
pub fn prepare(plan: &Plan, inner: &mut Inner, now: Timestamp) {
    let has = |kind| plan.conditions.contains(&kind);
    let all = [
        (CRASHING, TARGET, has(CrashLoop)),
        (LARGE, TARGET, has_registry_fault(plan)),
        (CLIENT, "n2", has(StuckClient)),
    ];
    for (name, node, _) in all.into_iter().filter(|(.., is_needed)| *is_needed) {
        let mut deployment = on_node(name, node);
        deployment["spec"]["strategy"] = json!({"type": "Recreate"});
        if name == LARGE {
            deployment["spec"]["template"]["spec"]["containers"][0]["image"] = json!(LARGE_IMAGE);
            inner
                .store
                .edit(&ObjectKey::node(TARGET), |node| node["status"]["images"] = json!([{"names": [LARGE_IMAGE]}]));
        }
        inner.store.seed(deployment, now);
    }
}

/// Injects those of [`KINDS`] that the plan has, and reverts them.
pub(super) async fn run(sim: &Simulation) {
    let random = &mut Random::new(sim.plan.seed ^ 0x0a99_11ca);
    let [lifetime, crashes_for] = [seconds(random, 2, 25), seconds(random, 100, 150)];
    let [pull, gone_for] = [seconds(random, 50, 40), seconds(random, 60, 120)];
    let [works_for, fails_for] = [seconds(random, 3, 20), seconds(random, 10, 20)];
    let has = |kind| sim.plan.conditions.contains(&kind);

    let crashes = async {
        if has(CrashLoop) && reaches(sim, &["Cordoning", "Draining"], MAX_WAIT).await {
            sim.record_fault(CrashLoop, true);
            sim.with(|world, _, _| world.settings().crashing_application = Some((CRASHING, lifetime)));
            sleep(crashes_for).await;
            sim.with(|world, _, _| world.settings().crashing_application = None);
        }
    };
    let registry = async {
        let pull = if has(SlowPull) { pull } else { Duration::ZERO };
        sim.with(|world, _, _| world.settings().pull = (!has(FailingPull)).then_some(pull));
        if has_registry_fault(&sim.plan) && reaches(sim, &["Pending", "Cordoning", "Draining"], MAX_WAIT).await {
            for kind in [SlowPull, FailingPull].into_iter().filter(|kind| has(*kind)) {
                sim.record_fault(kind, true);
            }
            sleep(gone_for).await;
        }
        sim.with(|world, _, _| world.settings().pull = Some(pull));
    };
    let client = async {
        if has(StuckClient) && reaches(sim, &["Draining", "Acting"], MAX_WAIT).await {
            sim.record_fault(StuckClient, true);
            set_probe_of(sim, CLIENT, false);
            reaches(sim, &["Succeeded", "Failed", "Cancelled"], MAX_WAIT).await;
            set_probe_of(sim, CLIENT, true);
        }
    };
    let gate = async {
        if has(FlappingGate) && reaches(sim, &["Settling"], MAX_WAIT).await {
            sim.record_fault(FlappingGate, true);
            for (is_inert, duration) in [(true, fails_for), (false, works_for)].repeat(FLAPS) {
                set_autoscaler_inert(sim, is_inert);
                sleep(duration).await;
            }
        }
    };
    tokio::join!(biased; crashes, registry, client, gate);
}

//! The canary: how its pod ends, what people say meanwhile, and that it is never left.

use serde_json::{Value, json};

use super::play::Play;
use super::table::*;
use super::world::Scene;
use crate::api::Phase::{Held, Settling, Verifying};
use crate::api::{SourceId, names};

/// What becomes of a canary's pod.
#[derive(Debug, Clone, Copy)]
pub(super) enum Fate {
    /// It ends in this phase, with so many of 200 queries over UDP answered.
    Counts(&'static str, i64),
    /// It ends in this phase with these words.
    Says(&'static str, &'static str),
    NeverPulls,
    Refused,
}

pub(super) const WELL: Fate = Fate::Counts("Succeeded", 200);

impl Scene {
    pub(super) fn create_canary(&mut self, name: &str, mark: &str) -> Result<(), String> {
        let ended = |phase: &'static str, message: &str| (phase, json!({"terminated": {"message": message}}));
        let (phase, state): (&str, Value) = match self.cluster.canary {
            Fate::Counts(phase, answered) => {
                let (udp, tcp) = (json!({"asked": 200, "answered": answered}), json!({"asked": 200, "answered": 200}));
                ended(phase, &json!({"server": "10.43.0.10:53", "udp": udp, "tcp": tcp}).to_string())
            }
            Fate::Says(phase, words) => ended(phase, words),
            Fate::NeverPulls => ("Pending", json!({"waiting": {"reason": "ImagePullBackOff", "message": "no route"}})),
            Fate::Refused => return Err("403".to_owned()),
        };
        let pods = self.world.of(SourceId::CanaryPods);
        assert!(pods.is_empty(), "a second canary");
        pods.push(json!({
            "metadata": {"name": name, "namespace": names::CANARY, "uid": mark, "annotations": {names::ANNOTATION_CANARY: mark}},
            "status": {"phase": phase, "containerStatuses": [{"name": names::CANARY, "state": state}]},
        }));
        Ok(())
    }

    pub(super) fn delete_canary(&mut self, uid: &str) {
        let written =
            self.record.as_ref().and_then(|record| record.status.as_ref()?.canary.clone()).expect("an attempt");
        let latest = uid == format!("{}/{}", super::world::UID, written.attempt);
        assert!(!latest || written.ended_at.is_some(), "deleted before its end was written");
        self.world.of(SourceId::CanaryPods).retain(|pod| pod["metadata"]["uid"] != uid);
    }
}

pub(super) fn with(scene: &mut Scene, fate: Fate) {
    (scene.settings.canary.enabled, scene.settings.canary.timeout_seconds) = (true, 150);
    scene.cluster.canary = fate;
}

fn well(scene: &mut Scene) {
    with(scene, WELL);
}

fn lossy(scene: &mut Scene) {
    with(scene, Fate::Counts("Failed", 150));
}

fn stuck(scene: &mut Scene) {
    with(scene, Fate::NeverPulls);
}

fn refused(scene: &mut Scene) {
    with(scene, Fate::Refused);
}

fn mend(play: &mut Play) {
    well(&mut play.scene);
}

/// A pod that passed, of another record with the same name.
fn stale(play: &mut Play) {
    mend(play);
    play.scene.create_canary("maint-worker2-1", "another/1").expect("created");
    lossy(&mut play.scene);
}

/// A request that had no answer takes effect after the run's end.
fn comes_late(play: &mut Play) {
    play.run_until(crate::api::Phase::Cancelled, 3);
    mend(play);
    play.scene.create_canary("maint-worker2-1", "uid-record/1").expect("created");
}

macro_rules! then {
    ($acts:literal) => {
        concat!("add-finalizer cordon evict", $acts)
    };
}

const ONCE: &str = then!(" create-canary delete-canary");
const SECOND_PASSES: &str =
    then!(" create-canary delete-canary create-canary uncordon delete-canary mark-proven remove-finalizer");
const OURS: &str = "cordoned by maint, owned";
const HELD: &str = "started:info held:critical";
const HEALED: &str = "started:info held:critical finished:info";

/// Also played with a crash at every turn.
#[rustfmt::skip]
pub(super) const PASSES: &[Row] = &[
    Row { name: "the canary passes", spec: program, setup: |scene| with(scene, Fate::Counts("Succeeded", 198)), events: &[], end: "Succeeded Proven", acts: then!(" create-canary uncordon delete-canary mark-proven remove-finalizer"), node: "schedulable", messages: "started:info finished:info", says: ", canary passed: DNS at 10.43.0.10:53 answered UDP 198/200 and TCP 200/200" },
];

#[rustfmt::skip]
const ROWS: &[Row] = &[
    Row { name: "losses hold, and green gates do not heal that", spec: program, setup: lossy, events: &[(Held, 1, mend)], end: "Held CanaryFailed", acts: ONCE, node: OURS, messages: HELD, says: "canary failed: DNS at 10.43.0.10:53 answered UDP 150/200" },
    Row { name: "success with one loss too many", spec: program, setup: |scene| with(scene, Fate::Counts("Succeeded", 197)), events: &[], end: "Held CanaryFailed", acts: ONCE, node: OURS, messages: HELD, says: "UDP 197/200" },
    Row { name: "success without a result", spec: program, setup: |scene| with(scene, Fate::Says("Succeeded", "{}")), events: &[], end: "Held CanaryFailed", acts: ONCE, node: OURS, messages: HELD, says: "no result" },
    Row { name: "it cannot run", spec: program, setup: |scene| with(scene, Fate::Says("Failed", "exec format\n  error\n")), events: &[], end: "Held CanaryFailed", acts: ONCE, node: OURS, messages: HELD, says: "its pod is Failed (exec format error)" },
    Row { name: "it never ends", spec: program, setup: stuck, events: &[], end: "Held CanaryTimedOut", acts: ONCE, node: OURS, messages: HELD, says: "its pod is Pending (ImagePullBackOff: no route)" },
    Row { name: "it may not be created", spec: program, setup: refused, events: &[], end: "Held CanaryTimedOut", acts: then!(""), node: OURS, messages: HELD, says: "is deploy/canary applied?" },
    Row { name: "it cannot be read", spec: program, setup: |scene| { well(scene); scene.cluster.unreadable.insert(SourceId::CanaryPods); }, events: &[], end: "Held CanaryTimedOut", acts: then!(""), node: OURS, messages: HELD, says: "could not be read" },
    Row { name: "another pod of its name proves nothing", spec: program, setup: lossy, events: &[(Verifying, 0, stale)], end: "Held CanaryFailed", acts: then!(" delete-canary create-canary delete-canary"), node: OURS, messages: HELD, says: "UDP 150/200" },
    Row { name: "resume tries anew, before the old pod is gone", spec: program, setup: lossy, events: &[(Held, 0, mend), (Held, 0, resume)], end: "Succeeded Proven", acts: SECOND_PASSES, node: "schedulable", messages: HEALED, says: "canary passed" },
    Row { name: "resume, and it is stuck again", spec: program, setup: stuck, events: &[(Held, 1, resume)], end: "Held CanaryTimedOut", acts: then!(" create-canary delete-canary create-canary delete-canary"), node: OURS, messages: "started:info held:critical held:critical", says: "did not end in time" },
    Row { name: "switched off alone it still holds", spec: program, setup: lossy, events: &[(Held, 0, |play| play.scene.settings.canary.enabled = false)], end: "Held CanaryFailed", acts: ONCE, node: OURS, messages: HELD, says: "canary failed" },
    Row { name: "a new boot is tried anew", spec: program, setup: lossy, events: &[(Held, 1, mend), (Held, 0, power_loss)], end: "Succeeded Proven", acts: SECOND_PASSES, node: "schedulable", messages: "started:info held:critical finished:warning", says: "canary passed" },
    Row { name: "also while it settles", spec: program, setup: well, events: &[(Settling, 0, |play| lossy(&mut play.scene)), (Settling, 0, power_loss)], end: "Held CanaryFailed", acts: then!(" create-canary uncordon delete-canary create-canary delete-canary"), node: "schedulable", messages: HELD, says: "No cordon of ours" },
    Row { name: "accepted while it is at work", spec: program, setup: stuck, events: &[(Verifying, 8, resume_accept)], end: "Succeeded AcceptedUnproven", acts: then!(" create-canary uncordon delete-canary remove-finalizer"), node: "schedulable", messages: "started:info finished:warning", says: "canary called off" },
    Row { name: "its node goes", spec: program, setup: stuck, events: &[(Verifying, 8, remove_node)], end: "Failed NodeReplaced", acts: then!(" create-canary delete-canary remove-finalizer"), node: "gone", messages: "started:info backed-out:warning", says: "is gone" },
    Row { name: "its pod comes after the end", spec: program, setup: refused, events: &[(Held, 0, cancel_accept), (Held, 0, comes_late)], end: "Cancelled AcceptedUnproven", acts: then!(" uncordon delete-canary remove-finalizer"), node: "schedulable", messages: "started:info held:critical backed-out:warning", says: "unproven" },
    Row { name: "none under a halt", spec: program, setup: well, events: &[(Verifying, 0, halt)], end: "Verifying ", acts: then!(""), node: OURS, messages: "started:info", says: "halted by anna" },
    Row { name: "none while a gate is red", spec: program, setup: well, events: &[(Verifying, 0, break_pair)], end: "Held KubeletUnreachable", acts: then!(""), node: OURS, messages: HELD, says: "worker1" },
];

#[test]
fn only_a_canary_that_passed_lets_the_run_go_on() {
    check(PASSES);
    check(ROWS);
}

#[test]
fn its_pods_are_read_only_where_there_may_be_one() {
    for (enabled, phase, read) in [(false, Verifying, false), (true, Verifying, true), (true, Settling, true)] {
        let mut play = Play::new(program());
        play.scene.settings.canary.enabled = enabled;
        play.run_until(phase, 0);
        let wanted = crate::plan::wanted(play.scene.record.as_ref().expect("a record"), &play.scene.settings, None);
        assert_eq!(wanted.sources.contains(&SourceId::CanaryPods), read, "{enabled} {phase}");
    }
}

//! Property tests with random events at random times, and with corrupted statuses.

use proptest::prelude::*;

use super::canary::{CanaryBehavior, PASSING};
use super::kured::*;
use super::simulation::Simulation;
use super::table::*;
use crate::api::v1alpha1::{Maintenance, MaintenanceSpec};
use crate::api::{Action, Phase, Trigger};
use crate::gates::testing::mutations;
use crate::run::Effect;

#[rustfmt::skip]
const EVENTS: &[(&str, fn(&mut Simulation))] = &[
    ("halt", halt), ("garble halt", garble_halt), ("unhalt", unhalt), ("hold", hold), ("garble hold", garble_hold),
    ("release", release), ("cancel", cancel), ("cancel --accept", cancel_accept), ("resume", resume),
    ("resume --accept", resume_accept), ("delete", delete), ("replace node", replace_node),
    ("remove node", remove_node), ("uncordon", uncordon), ("recordon", recordon), ("power loss", power_loss),
    ("other down", other_down), ("other up", other_up), ("other cordoned", other_cordoned), ("lock", foreign_lock),
    ("no lock", no_lock), ("break path", break_path), ("repair path", repair_path), ("blind", reads_fail), ("sees", reads_recover),
    ("no DNS", no_dns), ("new leader", new_leader), ("claim", claim), ("done", report_done), ("a minute", a_minute),
    ("wipe lock", wipe_lock), ("garble lock", garble_lock), ("kured restarts", kured_restarts),
    ("kured wants", kured_needs_reboot), ("kured wants no more", kured_needs_no_reboot), ("kured is slow", kured_is_slow),
    ("kured's drain fails", kured_fails), ("its command fails", command_fails),
];

/// Events that can occur between maint's last poll and kured taking its lock.
const EXTERNAL_CHANGES: &[&str] = &["uncordon", "recordon", "replace node", "remove node", "wipe lock", "garble lock"];

const SPECS: &[fn() -> MaintenanceSpec] =
    &[reboot, manual, restart, program, program_restart, operator, idle_operator, unclaimed, by_kured, manual_by_kured];

/// Removes all faults and has an operator end a Held run.
fn recover_and_finish(sim: &mut Simulation) {
    for heal in [
        unhalt,
        release,
        reads_recover,
        other_up,
        no_lock,
        clear_garbage,
        repair_path,
        kured_is_quick,
        kured_needs_reboot,
        super::hooks::heal,
    ] {
        heal(sim);
    }
    sim.scene.cordon("worker3", false, "kubectl");
    sim.scene.cluster.away_for = Some(20);
    sim.run();
    if sim.phase() == Phase::Held {
        // Use a command that differs from any earlier one.
        sim.edit_spec(|spec| {
            spec.cancel = super::simulation::operator_command(true)
                .map(|command| crate::api::v1alpha1::OperatorCommand { by: "zoe".into(), ..command });
        });
        sim.run();
    }
    if sim.phase() == Phase::Pending {
        cancel(sim);
        sim.run();
    }
    if !sim.done && sim.phase().is_terminal() {
        // The run waits until an old `go` is spent, which needs another query or a new kured pod.
        kured_restarts(sim);
        sim.run();
    }
}

proptest! {
    // Fixed cases make failures reproducible. PROPTEST_RNG_SEED and PROPTEST_CASES select others.
    #![proptest_config(crate::testing::properties(160))]

    #[test]
    fn every_run_ends_and_cleans_up(
        which in 0..SPECS.len(),
        cordoned in any::<bool>(),
        slow in any::<bool>(),
        kured in any::<bool>(),
        stays_away in any::<bool>(),
        canary in proptest::option::of(proptest::sample::select(vec![PASSING, CanaryBehavior::Counts("Failed", 0), CanaryBehavior::NeverPulls])),
        hooks in proptest::option::of(proptest::sample::select(super::hooks::SETUPS)),
        events in proptest::collection::vec((0..25_usize, 0..EVENTS.len()), 0..9),
    ) {
        let mut sim = Simulation::new(SPECS[which]());
        if cordoned && which == 1 {
            foreign_cordon(&mut sim.scene);
        }
        if slow {
            sim.scene.cluster.pods = super::world::Pods::GoAfter(15);
        }
        if let Some(fate) = canary {
            super::canary::enable_canary(&mut sim.scene, fate);
        }
        if let Some(setup) = hooks {
            setup(&mut sim.scene);
        }
        if stays_away {
            stays_down(&mut sim.scene);
        }
        // Install kured, regardless of the action.
        if kured || which >= 8 {
            quiet_kured(&mut sim.scene);
            sim.scene.kured().needs_reboot = which == 8;
        }
        let mut held = false;
        for (steps, event) in events {
            for _ in 0..steps {
                sim.advance();
            }
            EVENTS[event].1(&mut sim);
            if let Some(kured) = &mut sim.scene.kured {
                kured.changed_externally |= EXTERNAL_CHANGES.contains(&EVENTS[event].0);
            }
            held |= EVENTS[event].0.contains("hold");
        }
        recover_and_finish(&mut sim);
        let phase = sim.phase();
        // A request without the finalizer can be deleted before its first step.
        let gone = sim.scene.maintenance.is_none() && phase == Phase::Pending;
        prop_assert!(phase.is_terminal() || gone, "ended {phase}: {}", sim.describe());
        sim.assert_nothing_left("random");
        let line = sim.scene.node_line();
        prop_assert!(held || line != "cordoned by maint", "maint's cordon is left: {}", sim.describe());
        let boots: std::collections::BTreeSet<&String> = sim.scene.pods_created.iter().collect();
        prop_assert_eq!(boots.len(), sim.scene.pods_created.len(), "two actions on one boot");
    }
}

/// The effects that cannot be undone.
fn irreversible(effects: &[Effect]) -> Vec<&Effect> {
    effects
        .iter()
        .filter(|effect| matches!(effect, Effect::Evict(_) | Effect::CreateActionPod { .. } | Effect::Uncordon { .. }))
        .collect()
}

#[test]
fn corrupted_status_never_causes_an_irreversible_effect() {
    let mut tried = 0;
    for spec in [reboot, restart, program, by_kured, manual_by_kured] {
        let mut sim = Simulation::new(spec());
        sim.keeps_inputs = true;
        if spec().action == Action::Kured {
            quiet_kured(&mut sim.scene);
            sim.scene.kured().needs_reboot = spec().trigger == Trigger::Unattended;
            // Withdraw the grant once, so that the closing state is corrupted too.
            sim.run_until(Phase::Acting, 0);
            sim.until_granted();
            no_dns(&mut sim);
            sim.advance();
            sim.advance();
            reads_recover(&mut sim);
        }
        if spec().scope == "service-restart" {
            no_reboot_needed(&mut sim.scene);
        }
        sim.run();
        assert!(sim.done);
        let mut seen = std::collections::BTreeSet::new();
        for (maintenance, facts, now) in sim.statuses.clone() {
            let Some(status) = &maintenance.status else { continue };
            let intact = sim.decide_at(&maintenance, &facts, now);
            let (effects, granted) = (intact.effects, intact.status.intent);
            // Test each combination of phase and effects once.
            let kinds: Vec<&str> = effects.iter().map(Effect::as_str).collect();
            if !seen.insert(format!("{} {kinds:?}", status.phase)) {
                continue;
            }
            let document = serde_json::to_value(status).expect("JSON");
            let mut decided_for = [status.clone(), status.clone()];
            for (mutation, corrupted) in crate::testing::size::thin(mutations(&document), 10, seen.len()) {
                let Ok(status) = serde_json::from_value(corrupted) else { continue };
                tried += 1;
                // Many mutations decode like the intact status or like the previous mutation.
                if decided_for.contains(&status) {
                    continue;
                }
                decided_for[1].clone_from(&status);
                let corrupted = Maintenance { status: Some(status), ..maintenance.clone() };
                let decided = sim.decide_at(&corrupted, &facts, now);
                let given = decided.status.intent.as_ref();
                let before = corrupted.status.as_ref().and_then(|status| status.intent.as_ref());
                if maintenance.spec.action == Action::Kured && granted.is_none() && given != before {
                    assert_eq!(given, None, "{mutation}: granted only with the corrupted status");
                }
                for effect in irreversible(&decided.effects) {
                    assert!(
                        effects.contains(effect),
                        "{mutation}: {effect:?} was requested only with the corrupted status"
                    );
                }
            }
        }
    }
    assert!(tried > crate::testing::size::pick(50, 500, 500), "{tried}");
}

#[test]
fn reboot_at_any_step_leaves_no_sentinel() {
    for steps in crate::testing::size::thin(0..16, 3, 0) {
        let mut sim = Simulation::new(manual_by_kured());
        quiet_kured(&mut sim.scene);
        sim.scene.kured().needs_reboot = false;
        for _ in 0..steps {
            sim.advance();
        }
        power_loss(&mut sim);
        sim.run();
        recover_and_finish(&mut sim);
        sim.assert_nothing_left(&format!("after {steps} steps"));
    }
}

#[test]
fn a_rollback_keeps_its_cause_after_a_hold_for_a_post_hook() {
    let mut sim = Simulation::new(reboot());
    super::hooks::post_fails(&mut sim.scene);
    for _ in 0..7 {
        sim.advance();
    }
    other_cordoned(&mut sim);
    sim.run();
    assert_eq!(sim.status().outcome.as_str(), "PostHookFailed", "{}", sim.describe());
    assert_eq!(sim.status().stopping_gate(), None);

    recover_and_finish(&mut sim);
    assert_eq!(sim.status().stopping_gate().map(|by| by.gate.as_str()), Some("exclusive"), "{}", sim.describe());
}

#[test]
fn new_leader_continues_after_a_reboot_and_a_lost_lock() {
    let mut sim = Simulation::new(program_restart());
    quiet_kured(&mut sim.scene);
    sim.scene.kured().needs_reboot = false;
    for (steps, event) in [(8, reads_fail as fn(&mut Simulation)), (0, new_leader), (8, wipe_lock)] {
        for _ in 0..steps {
            sim.advance();
        }
        event(&mut sim);
    }
    sim.scene.kured().changed_externally = true;
    recover_and_finish(&mut sim);
    sim.assert_nothing_left("a new leader");
}

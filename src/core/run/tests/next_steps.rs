//! For each outcome, a user does what the first next step says and reaches a better state.

use super::kured::kured_restarts;
use super::simulation::Simulation;
use super::table::*;
use super::windows::closes_and_pods_stay;
use super::world::{Cluster, Pods, Scene, TARGET};
use crate::api::Phase::{self, Draining, Held, Pending, Returning, Settling};
use crate::api::v1alpha1::{Maintenance, MaintenanceSpec};
use crate::api::{Outcome, Verdict};
use crate::post_check::{self, PostCheckInput};

/// How a run comes to its outcome, and the manual work that the advice asks for.
type Case = (fn() -> MaintenanceSpec, fn(&mut Scene), &'static [Event], fn(&mut Simulation));

fn nothing(_: &mut Simulation) {}

/// Removes the fault from the cluster.
fn repair(sim: &mut Simulation) {
    sim.scene.cluster = Cluster::default();
    sim.scene.pods_created.clear();
    other_up(sim);
}

fn repair_kured(sim: &mut Simulation) {
    let kured = sim.scene.kured();
    (kured.commands_fail, kured.drains_fail) = (0, 0);
}

fn fails(scene: &mut Scene) {
    does_not_reboot(scene);
    scene.cluster.action_fails = true;
}

fn other_is_down(scene: &mut Scene) {
    scene.set_ready("worker3", false);
}

fn supersede(sim: &mut Simulation) {
    sim.edit_spec(|spec| spec.superseded_by = Some("worker2-2".into()));
}

/// A gate's reason normally takes the place of this outcome.
fn lose_the_reason(sim: &mut Simulation) {
    repair_path(sim);
    sim.scene.settings.run.when_healed = crate::config::WhenHealed::Wait;
    let status = sim.scene.maintenance.as_mut().and_then(|maintenance| maintenance.status.as_mut()).expect("a status");
    status.outcome = Outcome::NotVerified.into();
}

const fn cases(outcome: Outcome) -> &'static [Case] {
    match outcome {
        Outcome::Proven => &[(reboot, healthy, &[], nothing), (manual, foreign_cordon, &[], nothing)],
        Outcome::RebootedElsewhere => &[(reboot, pods_stay, &[(Draining, 1, power_loss)], nothing)],
        Outcome::CordonRemoved => &[(reboot, pods_stay, &[(Draining, 1, uncordon)], repair)],
        Outcome::NodeReplaced => &[(reboot, pods_stay, &[(Draining, 1, replace_node)], nothing)],
        Outcome::DrainDeadline => &[(reboot, pods_stay, &[], repair), (program, pods_stay, &[], repair)],
        Outcome::EvictionsRefused => &[(reboot, |scene| scene.cluster.pods = Pods::Forbidden, &[], repair)],
        Outcome::HandoverTimeout => &[(reboot, healthy, &[(Draining, 0, no_dns)], repair)],
        Outcome::WindowClosed => &[(reboot, closes_and_pods_stay, &[], repair)],
        Outcome::StartTimeout => &[(manual, other_is_down, &[], repair)],
        Outcome::RollStopped => &[(super::roll::second, healthy, &[], nothing)],
        Outcome::NodeOnHold => {
            &[(reboot, pods_stay, &[(Draining, 1, hold)], nothing), (reboot, healthy, &[(Returning, 1, hold)], nothing)]
        }
        Outcome::OtherNodeUnavailable => &[(operator, pods_stay, &[(Draining, 1, other_down)], repair)],
        Outcome::Cancelled => &[(reboot, pods_stay, &[(Draining, 1, cancel)], nothing)],
        Outcome::Superseded => &[(reboot, other_is_down, &[(Pending, 2, supersede)], nothing)],
        Outcome::WishWithdrawn => {
            &[(|| MaintenanceSpec { boot_id: Some("boot-old".into()), ..by_kured() }, with_kured, &[], nothing)]
        }
        Outcome::RecordDeleted => &[(reboot, pods_stay, &[(Draining, 1, delete)], nothing)],
        Outcome::ReplacementCrashed => &[(
            reboot,
            super::new_kernel::prepare,
            &[
                (Draining, 0, super::new_kernel::crash_on_worker1),
                (Phase::BackingOut, 0, super::new_kernel::repair_application),
            ],
            nothing,
        )],
        Outcome::KuredDrainFailed => &[(
            by_kured,
            |scene| {
                quiet_kured(scene);
                (scene.kured().needs_reboot, scene.kured().drains_fail) = (true, 1);
            },
            &[],
            repair_kured,
        )],
        Outcome::ActionNotStarted => &[(reboot, |scene| scene.cluster.rejects_pods = true, &[], repair)],
        Outcome::ActionFailed => &[
            (reboot, fails, &[], repair),
            (program, fails, &[], power_loss),
            (program_restart, fails, &[], nothing),
            (
                by_kured,
                |scene| {
                    quiet_kured(scene);
                    (scene.kured().needs_reboot, scene.kured().commands_fail) = (true, 9);
                },
                &[],
                repair_kured,
            ),
        ],
        Outcome::NodeNotBack => &[(reboot, stays_down, &[], power_loss)],
        Outcome::NodeDidNotReboot => &[
            (reboot, does_not_reboot, &[], repair),
            (idle_operator, healthy, &[], power_loss),
            (by_kured, |scene| scene.install(|kured| kured.commands_do_nothing = 1), &[], kured_restarts),
        ],
        Outcome::NotVerified => {
            &[(reboot, healthy, &[(Returning, 0, break_path), (Held, 0, lose_the_reason)], nothing)]
        }
        Outcome::NotSettled => &[(reboot, healthy, &[(Settling, 0, other_down)], repair)],
        Outcome::PreHookFailed => &[(reboot, super::hooks::pre_fails, &[], super::hooks::repair)],
        Outcome::PostHookFailed => &[(reboot, super::hooks::post_fails, &[], super::hooks::repair)],
        Outcome::AcceptedUnproven => &[(reboot, does_not_reboot, &[(Held, 1, cancel_accept)], nothing)],
    }
}

/// Does what a command does. Returns whether it starts or continues a run.
fn execute(sim: &mut Simulation, command: &str) -> bool {
    match command.split(' ').collect::<Vec<_>>().as_slice() {
        // This runbook ends with a new run.
        ["maint", "explain", "ReplacementCrashed"] => sim.request_again(manual()),
        // A runbook describes the manual work, after which the run continues by itself.
        ["maint", "explain", _] => {}
        ["maint", "resume", "worker2-1"] => resume(sim),
        ["maint", "release", TARGET] => {
            release(sim);
            return sim.phase() == Held;
        }
        ["maint", "reboot", TARGET] => sim.request_again(manual_by_kured()),
        ["maint", "reboot", TARGET, "--action", "pod"] => sim.request_again(manual()),
        ["maint", "reboot", TARGET, "--action", "external"] => {
            sim.request_again(MaintenanceSpec { trigger: "manual".into(), ..operator() });
        }
        ["maint", "run", TARGET, "--scope", "reboot", "--", "COMMAND"] => {
            sim.request_again(MaintenanceSpec { trigger: "manual".into(), ..program() });
        }
        ["kubectl", "uncordon", TARGET] => {
            uncordon(sim);
            return false;
        }
        ["maint", "post-check"] | ["maint", "post-check", "--nodes", TARGET] => {
            let facts = sim.scene.facts();
            let Scene { settings, now, .. } = &sim.scene;
            let result =
                post_check::examine(&PostCheckInput { facts: &facts, settings, nodes: &[], is_dump: false, now: *now });
            assert_eq!(result.verdict, Verdict::Clear, "{:?}", result.summary());
            return false;
        }
        _ => panic!("unknown command `{command}`"),
    }
    true
}

/// Runs a case to its outcome and returns the last state of its Maintenance.
fn reach(sim: &mut Simulation, (_, setup, events, _): &Case) -> Maintenance {
    setup(&mut sim.scene);
    sim.keeps_inputs = true;
    for (phase, steps, event) in *events {
        sim.run_until(*phase, *steps);
        event(sim);
    }
    sim.run();
    sim.scene
        .maintenance
        .clone()
        .or_else(|| sim.statuses.pop().map(|(maintenance, ..)| maintenance))
        .expect("a Maintenance")
}

#[test]
fn the_first_step_of_every_outcome_helps() {
    for outcome in Outcome::ALL {
        for (index, case) in cases(*outcome).iter().enumerate() {
            let mut sim = Simulation::new(case.0());
            let maintenance = reach(&mut sim, case);
            let row = format!("{outcome} {index}");
            assert_eq!(
                maintenance.status.as_ref().expect("a status").outcome.as_str(),
                outcome.as_str(),
                "{row}: {}",
                sim.describe()
            );
            let step = maintenance.next_steps().into_iter().next();
            assert!(step.is_some() || !matches!(maintenance.phase(), Held | Phase::Failed), "{row}: no next step");
            case.3(&mut sim);
            let commands = step.iter().flat_map(|step| step.command.line().split(" && "));
            if commands.filter(|command| execute(&mut sim, command)).count() > 0 {
                // Time has passed without a change, so the first step must not count as the end.
                sim.advance();
                sim.run();
                let end = format!("{} {}", sim.phase(), sim.status().outcome);
                assert_eq!(end, "Succeeded Proven", "{row}: after {step:?}\n{}", sim.describe());
            }
            assert_eq!(sim.scene.node_line(), "schedulable", "{row}: after {step:?}");
        }
    }
}

#[test]
fn a_premature_resume_neither_notifies_again_nor_prevents_a_cancel() {
    let rows: [(fn() -> MaintenanceSpec, fn(&mut Scene), &str); 2] =
        [(reboot, stays_down, "the node is not Ready"), (idle_operator, healthy, "the node has not rebooted")];
    for (spec, setup, why) in rows {
        let mut sim = Simulation::new(spec());
        setup(&mut sim.scene);
        sim.run_until(Held, 1);
        let notified = sim.messages();
        resume(&mut sim);
        sim.run();
        assert_eq!((sim.phase(), sim.messages()), (Held, notified), "{}", sim.describe());
        assert_eq!(sim.status().message, format!("anna resumed the run, but {why}"));
        cancel_accept(&mut sim);
        sim.run();
        assert_eq!(sim.phase(), Phase::Cancelled, "{}", sim.describe());
    }
}

#[test]
fn names_in_commands_are_quoted() {
    let mut sim = Simulation::new(MaintenanceSpec { node_name: "a; reboot".into(), scope: "$(x)".into(), ..reboot() });
    sim.run();
    let steps = sim.scene.maintenance.expect("a Maintenance").next_steps();
    assert_eq!(steps[0].command, "maint run 'a; reboot' --scope '$(x)' -- COMMAND");
}

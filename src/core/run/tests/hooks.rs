//! Tests of hooks and of the exclusion from load balancers, on every way out of a run.

pub(super) mod fake;

use fake::Behavior::{self, Fails, FailsOnce, Hangs, NeverStops};

use super::simulation::{Simulation, operator_command};
use super::table::*;
use super::world::{Scene, later};
use crate::api::Phase::{self, BackingOut, Cordoning, Draining, Held, Returning, Settling, Verifying};
use crate::api::v1alpha1::{MaintenanceSpec, OperatorCommand};
use crate::api::{Reason, SourceId};
use crate::config::Settings;

/// Hook `a` runs Jobs, and hook `b` calls a server.
fn configure(scene: &mut Scene, behaviors: &[(&'static str, Behavior)]) {
    let text = "load_balancers = {exclude = true, wait_seconds = 5}\nhooks = [\
        {name = 'a', timeout_seconds = 80, post_attempts = 2, pre.job.image = 'i', post.job.image = 'i'},\
        {name = 'b', timeout_seconds = 80, post_attempts = 2, pre.http.url_env = 'U', post.http.url_env = 'U'},\
        {name = 'other-scope', scopes = ['power-off'], pre.job.image = 'i'},\
        {name = 'other-node', selector = 'gpu', pre.job.image = 'i'}]";
    let parsed = Settings::parse(text, "f").expect("settings");
    (scene.settings.hooks, scene.settings.load_balancers) = (parsed.hooks, parsed.load_balancers);
    scene.hooks.behaviors = behaviors.to_vec();
}

fn passing(scene: &mut Scene) {
    configure(scene, &[]);
}

pub(super) fn pre_fails(scene: &mut Scene) {
    configure(scene, &[("b-pre", Fails)]);
}

pub(super) fn post_fails(scene: &mut Scene) {
    configure(scene, &[("a-post", Fails)]);
}

fn pre_hangs(scene: &mut Scene) {
    configure(scene, &[("a-pre", Hangs)]);
}

fn both_fail(scene: &mut Scene) {
    configure(scene, &[("b-pre", Fails), ("b-post", Fails)]);
}

fn stuck_drain(scene: &mut Scene) {
    passing(scene);
    pods_stay(scene);
}

/// For the property test.
pub(super) const SETUPS: &[fn(&mut Scene)] = &[passing, passing, pre_fails, post_fails, pre_hangs, both_fail];

/// Every step passes from now on.
pub(super) fn heal(sim: &mut Simulation) {
    sim.scene.hooks.behaviors.clear();
}

/// Also forgets the attempts, because a new request has the same UID here.
pub(super) fn repair(sim: &mut Simulation) {
    sim.scene.hooks = fake::Hooks::default();
    sim.scene.world.of(SourceId::HookJobs).clear();
}

/// Runs until the first hook's Job exists.
fn during_pre(sim: &mut Simulation) {
    for _ in 0..40 {
        if sim.scene.hooks.attempts.is_empty() {
            sim.advance();
        }
    }
    sim.advance();
}

/// Runs through a wait that is longer than a simulation tolerates.
fn until_held(sim: &mut Simulation) {
    sim.run_until(Held, 1);
}

fn cancel_accept_again(sim: &mut Simulation) {
    let command = operator_command(true).map(|command| OperatorCommand { by: "zoe".into(), ..command });
    sim.edit_spec(|spec| spec.cancel = command);
}

/// Also run with a crash at every step.
pub(super) const CRASHED: &[Row] = &[
    case("hooks pass")
        .spec(program)
        .setup(passing)
        .succeeds()
        .effects(
            "add-finalizer cordon exclude-from-load-balancers create-hook-job call-hook evict uncordon \
             include-in-load-balancers call-hook create-hook-job mark-proven remove-finalizer",
        )
        .says("is rebooted and verified"),
    case("a pre-hook times out")
        .spec(program)
        .setup(pre_hangs)
        .rolls_back("PreHookFailed")
        .effects(
            "add-finalizer cordon exclude-from-load-balancers create-hook-job uncordon delete-hook-job \
             include-in-load-balancers create-hook-job remove-finalizer",
        )
        .says("pre-hook a failed: timed out: its pod is still Running"),
];

/// The name, the request, the setup, the events, the end, the attempts, and a part of a notification.
type Case =
    (&'static str, fn() -> MaintenanceSpec, fn(&mut Scene), &'static [Event], &'static str, &'static str, &'static str);

const VERIFIED: &str = "a-pre b-pre b-post:verified a-post:verified";
const UNVERIFIED: &str = "a-pre b-pre b-post:unverified a-post:unverified";
const ROLLED_BACK: &str = "a-pre b-pre b-post:rolled-back a-post:rolled-back";
const ONLY_A: &str = "a-pre a-post:rolled-back";
const A_TWICE: &str = "a-pre b-pre b-post:verified a-post:verified a-post:verified";
const B_TWICE: &str = "a-pre b-pre b-post:rolled-back b-post:rolled-back a-post:rolled-back";

const WAYS_OUT: &[Case] = &[
    (
        "with kured",
        by_kured,
        |scene| {
            passing(scene);
            with_kured(scene);
        },
        &[],
        "Succeeded Proven",
        VERIFIED,
        "",
    ),
    (
        "cordon-only",
        restart,
        |scene| {
            passing(scene);
            no_reboot_needed(scene);
        },
        &[],
        "Succeeded Proven",
        VERIFIED,
        "",
    ),
    (
        "an existing cordon",
        manual,
        |scene| {
            passing(scene);
            foreign_cordon(scene);
        },
        &[],
        "Succeeded Proven",
        VERIFIED,
        "",
    ),
    (
        "only post steps",
        reboot,
        |scene| {
            passing(scene);
            scene.settings.hooks[0].pre = None;
            scene.settings.hooks[1].pre = None;
        },
        &[],
        "Succeeded Proven",
        "b-post:verified a-post:verified",
        "",
    ),
    (
        "a Job fails",
        reboot,
        |scene| configure(scene, &[("a-pre", Fails)]),
        &[],
        "Failed PreHookFailed",
        ONLY_A,
        "pre-hook a failed: exit code 3, see `kubectl -n maint-hooks logs job/a-pre-1-",
    ),
    ("a call fails", reboot, pre_fails, &[], "Failed PreHookFailed", ROLLED_BACK, "pre-hook b failed: HTTP 500"),
    (
        "a call hangs",
        reboot,
        |scene| configure(scene, &[("b-pre", Hangs)]),
        &[],
        "Failed PreHookFailed",
        ROLLED_BACK,
        "timed out without a response",
    ),
    (
        "the Job is deleted",
        reboot,
        pre_hangs,
        &[
            (Cordoning, 0, during_pre),
            (Cordoning, 0, |sim| {
                let id = sim.scene.hooks.attempts[0].id.clone();
                sim.scene.delete_hook_job(&id);
            }),
        ],
        "Failed PreHookFailed",
        ONLY_A,
        "its Job was deleted",
    ),
    (
        "cancelled during a pre-hook",
        reboot,
        pre_hangs,
        &[(Cordoning, 0, during_pre), (Cordoning, 0, cancel)],
        "Cancelled Cancelled",
        ONLY_A,
        "",
    ),
    (
        "rebooted during a pre-hook",
        reboot,
        pre_hangs,
        &[(Cordoning, 0, during_pre), (Cordoning, 0, power_loss)],
        "Succeeded RebootedElsewhere",
        "a-pre a-post:verified",
        "",
    ),
    ("cancelled before the hooks", reboot, passing, &[(Cordoning, 4, cancel)], "Cancelled Cancelled", "", ""),
    ("the drain times out", reboot, stuck_drain, &[], "Failed DrainDeadline", ROLLED_BACK, ""),
    ("deleted", reboot, stuck_drain, &[(Draining, 1, delete)], "Cancelled ", ROLLED_BACK, ""),
    ("put on hold", reboot, stuck_drain, &[(Draining, 1, hold)], "Cancelled NodeOnHold", ROLLED_BACK, ""),
    (
        "replaced before commit",
        reboot,
        stuck_drain,
        &[(Draining, 1, replace_node)],
        "Failed NodeReplaced",
        ROLLED_BACK,
        "",
    ),
    ("removed after commit", reboot, passing, &[(Returning, 1, remove_node)], "Failed NodeReplaced", UNVERIFIED, ""),
    (
        "held",
        reboot,
        |scene| {
            passing(scene);
            stays_down(scene);
        },
        &[],
        "Held NodeNotBack",
        "a-pre b-pre",
        "These post-hooks run only when the run continues: a, b",
    ),
    (
        "cancel --accept",
        reboot,
        |scene| {
            passing(scene);
            stays_down(scene);
        },
        &[(Held, 1, cancel_accept)],
        "Cancelled AcceptedUnproven",
        UNVERIFIED,
        "",
    ),
    (
        "resume --accept",
        reboot,
        passing,
        &[(Returning, 0, break_path), (Held, 1, resume_accept), (Settling, 0, repair_path)],
        "Succeeded AcceptedUnproven",
        UNVERIFIED,
        "",
    ),
    ("a halt pauses post-hooks", reboot, passing, &[(Settling, 0, halt)], "Settling ", "a-pre b-pre", ""),
    ("a halt pauses pre-hooks", reboot, passing, &[(Cordoning, 4, halt)], "Cordoning ", "", ""),
    (
        "cancelled under a halt",
        reboot,
        stuck_drain,
        &[(Draining, 1, halt), (Draining, 1, cancel)],
        "Cancelled Cancelled",
        ROLLED_BACK,
        "",
    ),
];

const FAILED_POST_HOOKS: &[Case] = &[
    (
        "a retry passes",
        reboot,
        |scene| configure(scene, &[("a-post", FailsOnce)]),
        &[],
        "Succeeded Proven",
        A_TWICE,
        "",
    ),
    (
        "every attempt fails",
        reboot,
        post_fails,
        &[],
        "Held PostHookFailed",
        A_TWICE,
        "worker2 is held, because a post-hook failed",
    ),
    (
        "every attempt hangs",
        reboot,
        |scene| configure(scene, &[("a-post", Hangs)]),
        &[],
        "Held PostHookFailed",
        A_TWICE,
        "timed out",
    ),
    (
        "resumed",
        reboot,
        post_fails,
        &[(Held, 1, heal), (Held, 0, resume)],
        "Succeeded Proven",
        "a-pre b-pre b-post:verified a-post:verified a-post:verified a-post:verified",
        "",
    ),
    (
        "accepted",
        reboot,
        post_fails,
        &[(Held, 1, resume_accept)],
        "Succeeded Proven",
        A_TWICE,
        "warning: post-hook a failed, and anna accepted that",
    ),
    (
        "cancelled",
        reboot,
        post_fails,
        &[(Held, 1, cancel_accept)],
        "Cancelled AcceptedUnproven",
        A_TWICE,
        "anna accepted that",
    ),
    ("deleted", reboot, post_fails, &[(Held, 1, delete)], "Held PostHookFailed", A_TWICE, ""),
    (
        "on an existing cordon",
        manual,
        |scene| {
            post_fails(scene);
            foreign_cordon(scene);
        },
        &[(Held, 1, resume_accept)],
        "Succeeded Proven",
        A_TWICE,
        "worker2 stays cordoned",
    ),
    (
        "in a rollback",
        reboot,
        both_fail,
        &[],
        "Held PostHookFailed",
        B_TWICE,
        "worker2 is not cordoned by maint. No other node reboots",
    ),
    (
        "the rollback keeps its outcome",
        reboot,
        both_fail,
        &[(Held, 1, resume_accept)],
        "Failed PreHookFailed",
        B_TWICE,
        "the run was ending with PreHookFailed",
    ),
    (
        "an earlier --accept does not count",
        reboot,
        |scene| {
            configure(scene, &[("b-post", Fails)]);
            stays_down(scene);
        },
        &[(Held, 1, cancel_accept), (BackingOut, 0, until_held)],
        "Held PostHookFailed",
        "a-pre b-pre b-post:unverified b-post:unverified a-post:unverified",
        "",
    ),
    (
        "a later one does",
        reboot,
        |scene| {
            configure(scene, &[("b-post", Fails)]);
            stays_down(scene);
        },
        &[(Held, 1, cancel_accept), (BackingOut, 0, until_held), (Held, 0, cancel_accept_again)],
        "Cancelled AcceptedUnproven",
        "a-pre b-pre b-post:unverified b-post:unverified a-post:unverified",
        "anna (as zoe) accepted that",
    ),
    (
        "no longer configured",
        reboot,
        passing,
        &[(Verifying, 0, |sim| sim.scene.settings.hooks[1].post = None)],
        "Held PostHookFailed",
        "a-pre b-pre a-post:verified",
        "post-hook b failed: it is no longer configured",
    ),
    (
        "Jobs are rejected",
        program,
        |scene| {
            passing(scene);
            scene.cluster.rejects_pods = true;
        },
        &[],
        "Held PostHookFailed",
        "",
        "its Job was rejected (see `maint doctor`): violates PodSecurity",
    ),
    (
        "the pre-hook does not stop",
        reboot,
        |scene| configure(scene, &[("a-pre", NeverStops)]),
        &[(BackingOut, 0, until_held), (Held, 0, resume), (BackingOut, 0, until_held)],
        "Held PostHookFailed",
        "a-pre",
        "it did not start, because Job maint-hooks/a-pre-1-",
    ),
    (
        "it stops later",
        reboot,
        |scene| configure(scene, &[("a-pre", NeverStops)]),
        &[(BackingOut, 0, until_held), (Held, 0, heal), (Held, 0, resume)],
        "Failed PreHookFailed",
        ONLY_A,
        "",
    ),
];

fn check_cases(cases: &[Case]) {
    for (name, spec, setup, events, end, attempts, text) in cases {
        let mut sim = Simulation::new(spec());
        setup(&mut sim.scene);
        for (phase, steps, event) in *events {
            sim.run_until(*phase, *steps);
            event(&mut sim);
        }
        sim.run();
        let status = sim.status();
        let found = (format!("{} {}", sim.phase(), status.outcome), sim.scene.hooks.line());
        assert_eq!((found.0.as_str(), found.1.as_str()), (*end, *attempts), "{name}\n{}", sim.describe());
        let texts: Vec<&str> = status.outbox.iter().map(|entry| entry.text.as_str()).collect();
        assert!(texts.concat().contains(text), "{name}: {texts:#?}");
        assert!(!format!("{status:?}").contains("a secret"), "{name}: {status:?}");
        if sim.phase().is_terminal() {
            sim.assert_nothing_left(name);
            assert_eq!((sim.done, sim.scene.excluded()), (true, None), "{name}");
        }
    }
}

#[test]
fn a_started_pre_hook_is_followed_by_its_post_hook() {
    check(CRASHED);
    check_cases(WAYS_OUT);
}

#[test]
fn a_failed_post_hook_holds_the_run() {
    check_cases(FAILED_POST_HOOKS);
}

#[test]
fn a_held_run_names_its_post_hook_again_after_a_halt() {
    let mut sim = Simulation::new(reboot());
    post_fails(&mut sim.scene);
    sim.run();
    let before = sim.status();

    halt(&mut sim);
    sim.advance();
    assert_eq!(sim.status().message_topic.as_str(), "halt", "{}", sim.describe());

    // The field alone decides.
    sim.scene.maintenance.as_mut().unwrap().status.as_mut().unwrap().message = "other words".to_owned();
    super::table::unhalt(&mut sim);
    sim.advance();
    assert_eq!((sim.status().message, sim.status().message_topic), (before.message, before.message_topic));
}

#[test]
fn no_other_run_starts_after_a_failed_post_hook() {
    let mut failed = Simulation::new(reboot());
    post_fails(&mut failed.scene);
    failed.run();
    let mut held = serde_json::to_value(failed.scene.maintenance).expect("JSON");
    held["metadata"] = serde_json::json!({"name": "gone-1", "uid": "uid-gone"});
    held["spec"]["nodeName"] = "gone".into();
    for (outcome, starts) in [("PostHookFailed", false), ("NodeNotBack", true)] {
        let mut sim = Simulation::new(manual());
        sim.scene.settings.limits.max_unavailable = 2;
        held["status"]["outcome"] = outcome.into();
        sim.scene.others.push(held.clone());
        sim.run();
        assert_eq!(sim.phases.contains(&Cordoning), starts, "{outcome}\n{}", sim.describe());
    }
}

#[test]
fn nothing_is_handed_over_after_a_post_hook() {
    let mut sim = Simulation::new(reboot());
    passing(&mut sim.scene);
    sim.run_until(Phase::Acting, 0);
    let status = sim.scene.maintenance.as_mut().and_then(|maintenance| maintenance.status.as_mut()).expect("a status");
    status.hooks[1].post.as_mut().expect("a post step").attempt = 1;
    sim.run();
    assert_eq!((sim.status().outcome.as_str(), sim.scene.pods_created.len()), ("ActionNotStarted", 0));
}

#[test]
fn the_drain_waits_for_load_balancers_beyond_the_timeout_of_the_cordon() {
    let mut sim = Simulation::new(reboot());
    (sim.scene.settings.load_balancers.exclude, sim.scene.settings.load_balancers.wait_seconds) = (true, 150);
    sim.run_until(Draining, 0);
    let excluded_at = sim.status().excluded_at.and_then(|at| at.instant()).expect("a time");
    assert!(sim.scene.now >= later(excluded_at, 150), "{}", sim.describe());
    assert_eq!(sim.scene.excluded().as_deref(), Some("true"));
}

#[test]
fn only_maints_own_exclusion_is_removed() {
    // The value before the run, and the one that another client writes during it.
    for (before, during) in [(Some(""), None), (Some("true"), None), (None, Some("karpenter"))] {
        let mut sim = Simulation::new(reboot());
        sim.scene.settings.load_balancers.exclude = true;
        sim.scene.label_excluded(before);
        sim.run_until(Returning, 0);
        if during.is_some() {
            sim.scene.label_excluded(during);
        }
        sim.run();
        sim.assert_nothing_left("a foreign label");
        assert_eq!(sim.scene.excluded().as_deref(), before.or(during));
    }
}

#[test]
fn jobs_are_read_only_while_one_may_run() {
    let mut sim = Simulation::new(reboot());
    passing(&mut sim.scene);
    sim.keeps_inputs = true;
    sim.run();
    let reads = sim.statuses.iter().filter(|(maintenance, ..)| {
        crate::run::required_facts(maintenance, &sim.scene.settings, None).sources.contains(&SourceId::HookJobs)
    });
    assert_eq!(reads.map(|(maintenance, ..)| maintenance.phase()).collect::<Vec<_>>(), [Cordoning, Settling]);
}

#[test]
fn the_cordon_that_is_not_written_yet_is_no_finding() {
    let mut sim = Simulation::new(reboot());
    sim.keeps_inputs = true;
    sim.run_until(Draining, 0);
    for (maintenance, facts, now) in sim.statuses.clone() {
        let step = sim.decide_at(&maintenance, &facts, now);
        assert!(step.status.findings.iter().all(|finding| finding.reason != Reason::CordonRemoved), "{step:?}");
        let evaluated = step.evaluated.map_or_default(|(_, findings)| findings);
        assert!(evaluated.iter().all(|finding| finding.reason != Reason::CordonRemoved), "{evaluated:?}");
    }
}

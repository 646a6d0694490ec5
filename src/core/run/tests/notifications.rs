//! What the notifications of a run say, what they resolve, and when they are repeated.

use super::after_commit::not_ready;
use super::simulation::{Simulation, operator_command};
use super::table::*;
use super::world::later;
use crate::api::Phase::{Held, Returning, Settling, Verifying};
use crate::api::Time;
use crate::api::v1alpha1::open_entries;
use crate::api::v1alpha1::{Content, MaintenanceSpec};
use crate::report::delivery::{Origin, layout};
use crate::text::command::plain;

fn contents(sim: &Simulation) -> Vec<Content> {
    sim.status().outbox.into_iter().map(|entry| entry.content.expect("content")).collect()
}

fn open_ids(sim: &Simulation) -> Vec<String> {
    open_entries(&sim.status().outbox).map(|entry| entry.id.split_once('/').expect("an ID").1.to_owned()).collect()
}

fn wait(sim: &mut Simulation, seconds: i64) {
    sim.scene.now = later(sim.scene.now, seconds);
    sim.advance();
}

#[test]
fn a_good_run_reports_its_start_and_its_evidence() {
    let mut sim = Simulation::new(reboot());
    sim.run();
    let [started, finished] = &contents(&sim)[..] else { panic!("{}", sim.messages()) };
    assert_eq!(started.headline, "worker2 is being maintained (reboot)");
    assert_eq!((finished.headline.as_str(), finished.outcome.as_str()), ("worker2 is rebooted and verified", "Proven"));
    let subjects: Vec<&str> = finished.lines.iter().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(subjects, ["took", "kernel", "working", "DNS", "host", "time"], "{finished:?}");
    assert!(!started.needs_action && !finished.needs_action && finished.command.is_empty());
}

#[test]
fn the_result_of_a_deleted_run_does_not_refer_to_its_record() {
    let mut sim = Simulation::new(reboot());
    sim.run_until(Returning, 1);
    delete(&mut sim);
    sim.run_until(crate::api::Phase::Succeeded, 0);
    assert_eq!(contents(&sim).last().map(|content| content.command.as_str()), Some("maint status"));
}

#[test]
fn a_held_run_is_repeated_until_any_end_resolves_it() {
    let ends: [(fn(&mut Simulation), &str, &str); 3] = [
        (repair_path, "is rebooted and verified", "resolved: the run was held (KubeletUnreachable)"),
        (
            |sim| sim.edit_spec(|spec| spec.resume = operator_command(true)),
            "was accepted without verification",
            "no longer held (KubeletUnreachable)",
        ),
        (
            |sim| sim.edit_spec(|spec| spec.cancel = operator_command(true)),
            "was cancelled without verification",
            "no longer held (KubeletUnreachable)",
        ),
    ];
    for (event, verdict, line) in ends {
        let mut sim = Simulation::new(reboot());
        sim.run_until(Returning, 0);
        break_path(&mut sim);
        sim.run_until(Held, 1);
        wait(&mut sim, 14_000);
        assert_eq!(open_ids(&sim), ["1/held"]);
        wait(&mut sim, 400);
        assert_eq!(open_ids(&sim), ["2/held"]);
        let reminder = &contents(&sim)[2];
        assert_eq!(reminder.headline, "worker2 rebooted, but API server worker1 cannot reach it (reminder)");
        assert!(reminder.needs_action && reminder.reason == "KubeletUnreachable" && !reminder.command.is_empty());
        event(&mut sim);
        for _ in 0..200 {
            if sim.phase().is_terminal() {
                break;
            }
            sim.advance();
            if sim.phase() == Settling {
                repair_path(&mut sim);
            }
        }
        let last = contents(&sim).pop().expect("a result");
        assert_eq!(last.headline, format!("worker2 {verdict}"), "{}", sim.describe());
        assert!(last.lines.iter().any(|other| other == line), "{last:?}");
        assert!(open_ids(&sim).iter().all(|id| !id.ends_with("/held")), "{last:?}");
    }
}

#[test]
fn a_broken_path_is_explained_in_the_record_and_on_a_phone() {
    let mut sim = Simulation::new(reboot());
    sim.run_until(Returning, 0);
    break_path(&mut sim);
    sim.run_until(Held, 1);
    let status = sim.status();
    let shown = status.explanation.as_ref().map(|explanation| explanation.map(|part| plain(part).into_owned()));
    assert!(shown.is_some() && shown == contents(&sim)[1].explanation);
    let origin = Origin { cluster: "home".to_owned(), ..Origin::from_settings(&sim.scene.settings) };
    let laid_out = layout(&status.outbox[1], false, &origin);
    assert_eq!(laid_out.title, "home: API server worker1 cannot reach worker2, so reboots wait");
    let expected = "\
Cause: API server worker1 cannot open a connection to the kubelet on worker2. Every path worked when the run started.
Effect: worker2 stays cordoned. No other node reboots until this is resolved.
Fix: restart k3s on worker2 (without k3s, the kubelet) with `ssh -t worker2 sudo systemctl restart k3s`. \
maint then continues by itself.
Evidence: worker1 to worker2: broken: 500 with Audit-Id
Details: `maint show worker2-1`, `maint explain KubeletUnreachable`";
    assert!(laid_out.details.ends_with(expected) && laid_out.commands().is_empty(), "{laid_out:?}");
    repair_path(&mut sim);
    sim.run_until(Verifying, 0);
    assert_eq!(sim.status().explanation, None);
}

#[test]
fn a_go_names_the_action_and_expires_with_the_run() {
    for (scope, action) in
        [("reboot", "reboot it"), ("power-off", "power it off"), ("service-restart", "restart its service")]
    {
        let mut sim = Simulation::new(MaintenanceSpec { scope: scope.into(), ..idle_operator() });
        sim.run_until(Returning, 1);
        let go = &contents(&sim)[1];
        assert_eq!(go.headline, format!("worker2 is ready: {action} now"));
        let command = if scope == "service-restart" { "maint done worker2-1" } else { "maint show worker2-1" };
        assert_eq!((go.needs_action, go.command.as_str()), (true, command));
        assert_eq!(Some(&go.expires_at), sim.status().deadline.as_ref());
        sim.run_until(Held, 0);
        assert_eq!(open_ids(&sim), ["2/held"]);
    }
}

#[test]
fn a_go_expires_as_soon_as_it_is_followed_or_withdrawn() {
    let mut followed = Simulation::new(operator());
    followed.run_until(Verifying, 0);
    let mut cancelled = Simulation::new(idle_operator());
    cancelled.run_until(Returning, 0);
    cancel(&mut cancelled);
    cancelled.advance();
    assert_eq!(open_ids(&cancelled), ["2/go"]);
    for sim in [&followed, &cancelled] {
        assert!(contents(sim)[1].expires_at <= Time::from(sim.scene.now), "{}", sim.describe());
    }
}

#[test]
fn a_go_is_repeated_only_while_the_node_is_untouched() {
    let events: [(fn(&mut Simulation), &str); 3] = [(|_| {}, "2/go"), (not_ready, "1/go"), (halt, "1/go")];
    for (event, expected) in events {
        let mut sim = Simulation::new(idle_operator());
        sim.scene.settings.run.return_timeout_seconds = 1_200;
        sim.run_until(Returning, 0);
        event(&mut sim);
        wait(&mut sim, 600);
        assert_eq!(open_ids(&sim), [expected]);
        assert_eq!(Some(contents(&sim).pop().expect("a go").expires_at), sim.status().deadline);
    }
}

#[test]
fn a_request_retains_what_blocked_it_while_it_could_start() {
    let mut sim = Simulation::new(reboot());
    sim.scene.settings.windows = crate::config::Settings::parse(
        "windows = [{ name = 'night', days = ['mon'], start = '00:30', end = '05:00', zone = 'UTC' }]",
        "test",
    )
    .expect("a window")
    .windows;
    // A halt is a cause. The node that is down is also one, but it ranks lower.
    other_down(&mut sim);
    halt(&mut sim);
    sim.advance();
    let waited = sim.status().waited.expect("a cause");
    assert_eq!((waited.reason.as_str(), waited.needs_action), ("Halted", true));
    other_up(&mut sim);
    unhalt(&mut sim);
    for (time, finding) in [("04:59:50", "WindowTooShort"), ("05:10:00", "OutsideWindow")] {
        sim.scene.now = format!("2026-11-30T{time}Z").parse().expect("a time");
        sim.advance();
        assert!(sim.status().findings.iter().any(|other| other.reason.as_str() == finding), "{}", sim.describe());
        assert_eq!(sim.status().waited.as_ref(), Some(&waited));
    }
}

fn window_until(sim: &mut Simulation, end: &str) {
    let text =
        format!("windows = [{{ name = 'night', days = ['mon'], start = '00:30', end = '{end}', zone = 'UTC' }}]");
    sim.scene.settings.windows = crate::config::Settings::parse(&text, "test").expect("a window").windows;
}

#[test]
fn a_cause_from_before_a_change_of_the_settings_does_not_stay() {
    use crate::config::Mode::{Approve, Auto, Observe};
    // The mode at first, the end of the window after the change, and the causes before and after it.
    let rows = [
        (Approve, "05:00", "ApprovalRequired", "WindowTooShort"),
        (Observe, "05:00", "ObserveMode", "WindowTooShort"),
        (Auto, "05:05", "Halted", "WindowTooShort"),
        (Auto, "05:00", "Halted", "Halted"),
    ];
    for (mode, end, before, after) in rows {
        let mut sim = Simulation::new(reboot());
        window_until(&mut sim, "05:00");
        sim.scene.settings.mode = mode;
        if mode == Auto {
            halt(&mut sim);
        }
        sim.advance();
        assert_eq!(sim.status().waited.expect("a cause").reason, before);

        unhalt(&mut sim);
        window_until(&mut sim, end);
        sim.scene.settings.mode = Auto;
        sim.scene.now = "2026-11-30T04:50:00Z".parse().expect("a time");
        sim.advance();
        assert_eq!(sim.status().waited.expect("a cause").reason, after, "{mode:?} {end}: {}", sim.describe());
    }
}

#[test]
fn only_an_unattended_run_without_warnings_leaves_its_start_and_result_to_the_night() {
    type Change = fn(&mut Simulation);
    let rows: [(&str, Change, [bool; 2]); 4] = [
        ("routine", |_| {}, [true, true]),
        ("manual", |sim| sim.edit_spec(|spec| spec.trigger = manual().trigger), [false, false]),
        (
            "a warning at the start, which only the result shows",
            |sim| {
                let run = sim.scene.maintenance.as_mut().expect("a run");
                run.status.get_or_insert_default().warnings.push("something".to_owned());
            },
            [true, false],
        ),
        (
            "a warning after the start",
            |sim| {
                sim.run_until(Settling, 0);
                let run = sim.scene.maintenance.as_mut().expect("a run");
                run.status.get_or_insert_default().warnings.push("something".to_owned());
            },
            [true, false],
        ),
    ];
    for (row, change, expected) in rows {
        let mut sim = Simulation::new(reboot());
        change(&mut sim);
        sim.run();
        let routine: Vec<bool> =
            sim.status().outbox.iter().map(crate::api::v1alpha1::OutboxEntry::is_routine).collect();
        assert_eq!(routine, expected, "{row}: {}", sim.messages());
    }
}

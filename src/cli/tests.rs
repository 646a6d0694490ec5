//! Tests subcommands against an in-memory cluster: their writes, the order of the writes, and their exit codes.

mod cluster;
mod confirmation;
mod lock;
mod reboot;
#[path = "../../tests/shared/repository.rs"]
mod repository;
mod roll;
mod runbooks;

use clap::{CommandFactory as _, Parser as _};
use maint_core::config::Settings;
use maint_core::text::command::plain;
use maint_sim::faults::Fault::{self, LoseRequest, LoseResponse, Refuse};
use serde_json::{Value, json};

use super::interrupt::Interrupts;
use super::{Cli, Command, Exit, Failure};
use cluster::{Cluster, granted, status};

#[test]
fn the_command_line_is_consistent() {
    Cli::command().debug_assert();
}

/// Runs a subcommand. Returns its exit code and its error message, if any.
async fn run(cluster: &Cluster, arguments: &[&str]) -> (Exit, String) {
    run_with(cluster, arguments, Interrupts::none()).await
}

/// Like [`run`], with interrupts.
async fn run_with(cluster: &Cluster, arguments: &[&str], interrupts: Interrupts) -> (Exit, String) {
    run_in(cluster, arguments, interrupts, Settings::default()).await
}

/// Like [`run_with`], with settings.
async fn run_in(cluster: &Cluster, arguments: &[&str], interrupts: Interrupts, settings: Settings) -> (Exit, String) {
    let cli = Cli::try_parse_from([&["maint"], arguments].concat()).expect("usage");
    let session = Box::new(cluster.session(settings.clone()));
    let interrupts = || Ok(interrupts);
    let done = match &cli.verb {
        Command::Reboot(args) => match args.build_spec(&settings) {
            Ok((spec, scope)) => Box::pin(args.run_in(&session, &cli.common, spec, &scope, interrupts)).await,
            Err(failure) => Err(failure.into()),
        },
        Command::Run(args) => match args.build_spec(&settings) {
            Ok((spec, scope)) => Box::pin(args.run_in(&session, &cli.common, spec, &scope, interrupts)).await,
            Err(failure) => Err(failure.into()),
        },
        Command::Resume(args) => Box::pin(args.run_in(&session, &cli.common, interrupts)).await,
        Command::Lock(super::lock::Lock::Release(args)) => Box::pin(args.run_in(&session, &cli.common)).await,
        _ => panic!("unsupported subcommand"),
    };
    match done {
        Ok(exit) => (exit, String::new()),
        Err(error) => (
            error.downcast_ref::<Failure>().map_or(Exit::Error, |failure| failure.exit),
            plain(&error.to_string()).into_owned(),
        ),
    }
}

const REBOOT: &[&str] = &["reboot", "worker2", "--yes", "--as", "anna", "--action", "pod"];

/// A leader that sets the next status at each poll and keeps the last one.
fn steps(statuses: Vec<Value>) -> impl FnMut(&mut Value, usize) + Send + 'static {
    move |maintenance, poll| maintenance["status"] = statuses[(poll - 1).min(statuses.len() - 1)].clone()
}

#[tokio::test(start_paused = true)]
async fn reboot_creates_a_run_and_watches_it() {
    let rows = [
        ("verified", "Succeeded", "Proven", Exit::Success),
        ("failed", "Failed", "DrainDeadline", Exit::NeedsAttention),
        ("cancelled", "Cancelled", "StartTimeout", Exit::NeedsAttention),
        ("held", "Held", "NodeNotBack", Exit::NeedsAttention),
    ];
    for (row, phase, outcome, expected) in rows {
        let steps = steps(vec![status("Pending", ""), status("Draining", ""), status(phase, outcome)]);
        let cluster = Cluster::new().leader(steps);
        assert_eq!(run(&cluster, REBOOT).await, (expected, String::new()), "{row}");
        let maintenance = cluster.created(&[]);
        let name = maintenance["metadata"]["name"].as_str().expect("a name");
        assert_eq!((name.len(), &name[..8]), (13, "worker2-"), "{row}");
        let spec = &maintenance["spec"];
        assert_eq!((&spec["trigger"], &spec["requestedBy"]), (&json!("manual"), &json!("anna")), "{row}");
        assert_eq!((&spec["startTimeoutSeconds"], &spec["commandWaits"]), (&json!(600), &json!(false)), "{row}");
        assert_eq!(cluster.writes(), ["POST "], "{row}: nothing else is written");
    }
}

#[tokio::test(start_paused = true)]
async fn supersedes_a_pending_run_before_creating_the_new_one() {
    let cluster = Cluster::new().maintenance("old", "Pending").leader(steps(vec![status("Succeeded", "Proven")]));
    assert_eq!(run(&cluster, REBOOT).await.0, Exit::Success);
    let new = cluster.created(&["old"]);
    assert_eq!(cluster.writes(), ["PATCH old supersededBy", "POST "]);
    assert_eq!(
        cluster.created(&[new["metadata"]["name"].as_str().expect("a name")])["spec"]["supersededBy"],
        new["metadata"]["name"]
    );
}

#[tokio::test(start_paused = true)]
async fn reports_obstacles_without_writing() {
    let rows: Vec<(&str, Cluster, Exit, &str)> = vec![
        (
            "in flight",
            Cluster::new().maintenance("running", "Draining"),
            Exit::Conflict,
            "a run on worker2 is in progress: running (Draining)",
        ),
        (
            "held",
            Cluster::new().maintenance("held", "Held"),
            Exit::Conflict,
            "a run on worker2 is in progress: held (Held)",
        ),
        (
            "a phase of a later version",
            Cluster::new().maintenance("odd", "Resting"),
            Exit::Conflict,
            "a run on worker2 is in progress: odd (Held)",
        ),
        ("no CRDs", Cluster::without_crds(), Exit::Error, "install or upgrade maint with its chart"),
        (
            "forbidden",
            Cluster::new().fault("POST", Refuse(403)),
            Exit::Error,
            "you do not have permission to create maintenances.maint.dev",
        ),
        (
            "the nodes are forbidden",
            Cluster::new().fault("GET /api/v1/nodes", Refuse(403)),
            Exit::Error,
            "you do not have permission to list nodes",
        ),
        (
            "the nodes cannot be read",
            Cluster::new().fault("GET /api/v1/nodes", Refuse(500)),
            Exit::Unknown,
            "cannot list nodes (server)",
        ),
    ];
    for (row, cluster, exit, expected) in rows {
        let (got, text) = run(&cluster, REBOOT).await;
        assert_eq!(got, exit, "{row}: {text}");
        assert!(text.contains(expected), "{row}: {text}");
        let wrote: Vec<String> = cluster.writes().into_iter().filter(|line| line != "POST ").collect();
        assert!(wrote.is_empty(), "{row}: {wrote:?}");
    }
    let unknown = run(&Cluster::new(), &["reboot", "workr2", "--yes", "--action", "pod"]).await;
    let text = "unknown node `workr2`, did you mean `worker2`? Known: worker1, worker2";
    assert_eq!(unknown, (Exit::Usage, text.to_owned()));
}

#[tokio::test(start_paused = true)]
async fn cancels_a_run_that_no_leader_picks_up() {
    let cluster = Cluster::new();
    assert_eq!(run(&cluster, REBOOT).await.0, Exit::TimedOut);
    let maintenance = cluster.created(&[]);
    assert_eq!(maintenance["spec"]["cancel"]["by"], "anna");
    assert_eq!(maintenance["spec"]["cancel"]["at"], "2026-11-30T01:00:30Z", "after 30 s");
}

#[tokio::test(start_paused = true)]
async fn keeps_watching_through_read_errors() {
    let mut cluster = Cluster::new().leader(steps(vec![status("Draining", ""), status("Succeeded", "Proven")]));
    for _ in 0..100 {
        cluster = cluster.fault("GET worker2-", LoseRequest);
    }
    assert_eq!(run(&cluster, REBOOT).await.0, Exit::Success);
    assert_eq!(cluster.writes(), ["POST "]);
}

/// Runs `maint run` with a command that appends a line to a file and exits with `code`. Also returns how often it ran.
async fn run_command(cluster: &Cluster, code: u8) -> (Exit, String, usize) {
    run_command_with(cluster, code, Interrupts::none()).await
}

/// Like [`run_command`], with interrupts.
async fn run_command_with(cluster: &Cluster, code: u8, interrupts: Interrupts) -> (Exit, String, usize) {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("ran");
    let script = format!("echo ran >> {}; exit {code}", file.display());
    let run_it =
        ["run", "worker2", "--scope", "service-restart", "--yes", "--as", "anna", "--", "/bin/sh", "-c", &script];
    let (exit, text) = run_with(cluster, &run_it, interrupts).await;
    (exit, text, std::fs::read_to_string(file).unwrap_or_default().lines().count())
}

/// A leader that grants until the action is claimed, and finishes the run once the action is done.
fn granting_leader(maintenance: &mut Value, _: usize) {
    let spec = &maintenance["spec"];
    maintenance["status"] = match (&spec["claimed"], &spec["actionDone"], &spec["cancel"]) {
        (_, _, Value::Object(_)) => status("Cancelled", "Cancelled"),
        (Value::Null, ..) => granted("2026-11-30T02:00:00Z"),
        (_, Value::Null, _) => status("Returning", ""),
        (_, done, _) if done["failed"] == json!(true) => status("Held", "ActionFailed"),
        _ => status("Succeeded", "Proven"),
    };
}

const CLAIM: &str = "PATCH claimed";
const DONE: &str = "PATCH actionDone";

#[tokio::test(start_paused = true)]
async fn runs_the_command_once_and_reports_its_result() {
    let rows: Vec<(&str, Vec<(&str, Fault)>, u8, Exit, usize)> = vec![
        ("success", vec![], 0, Exit::Success, 1),
        ("the command fails", vec![], 3, Exit::NeedsAttention, 1),
        ("the claim conflicts and is retried", vec![(CLAIM, Refuse(409))], 0, Exit::Success, 1),
        ("the claim's response is lost", vec![(CLAIM, LoseResponse)], 0, Exit::Success, 1),
        ("the claim is lost", vec![(CLAIM, LoseRequest), (CLAIM, Refuse(500))], 0, Exit::Success, 1),
        ("the claim is refused", vec![(CLAIM, Refuse(422))], 0, Exit::Error, 0),
        ("done succeeds at the third attempt", vec![(DONE, LoseRequest), (DONE, Refuse(503))], 0, Exit::Success, 1),
    ];
    for (row, faults, code, expected, times) in rows {
        let cluster = Cluster::new().leader(granting_leader);
        let cluster = faults.into_iter().fold(cluster, |cluster, (words, fault)| cluster.fault(words, fault));
        let (exit, text, ran) = run_command(&cluster, code).await;
        assert_eq!((exit, ran), (expected, times), "{row}: {text}");
        let maintenance = cluster.created(&[]);
        assert_eq!(maintenance["spec"]["commandWaits"], json!(true), "{row}");
        assert_eq!(maintenance["spec"]["cancel"].is_null(), times == 1, "{row}: an unclaimed run must be cancelled");
        if times == 1 {
            assert_eq!(maintenance["spec"]["actionDone"]["failed"] == json!(true), code != 0, "{row}");
            assert_eq!(maintenance["spec"]["claimed"]["by"], maintenance["spec"]["actionDone"]["by"], "{row}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_claim_wins() {
    let mut polls = 0;
    let cluster = Cluster::new().leader(move |maintenance, _| {
        polls += 1;
        maintenance["status"] = granted("2026-11-30T02:00:00Z");
        if polls == 3 {
            maintenance["spec"]["claimed"] = json!({"by": "ben", "at": "2026-11-30T01:00:02Z"});
        }
        if polls < 3 {
            // The status changes at every poll, so no compare-and-swap can succeed.
            maintenance["status"]["greenSweeps"] = json!(polls);
        }
    });
    let cluster = (0..2).fold(cluster, |cluster, _| cluster.fault(CLAIM, Refuse(409)));
    let (exit, _, ran) = run_command(&cluster, 0).await;
    assert_eq!((exit, ran), (Exit::Conflict, 0));
    assert_eq!(cluster.created(&[])["spec"]["claimed"]["by"], "ben");
}

#[tokio::test(start_paused = true)]
async fn never_runs_the_command_without_a_valid_grant() {
    let end = |poll, maintenance: &mut Value, first: Value| {
        maintenance["status"] = if poll < 5 { first } else { status("Cancelled", "HandoverTimeout") };
    };
    let rows: Vec<(&str, Cluster, Exit)> = vec![
        (
            "it ended before",
            Cluster::new().leader(move |r, poll| end(poll, r, status("Draining", ""))),
            Exit::NeedsAttention,
        ),
        (
            "the grant expired",
            Cluster::new().leader(move |r, poll| end(poll, r, granted("2026-11-30T01:00:00Z"))),
            Exit::NeedsAttention,
        ),
        ("no leader", Cluster::new(), Exit::TimedOut),
        (
            "rebooted elsewhere and verified",
            Cluster::new().leader(steps(vec![status("Succeeded", "RebootedElsewhere")])),
            Exit::NeedsAttention,
        ),
    ];
    for (row, cluster, expected) in rows {
        let (exit, text, ran) = run_command(&cluster, 0).await;
        assert_eq!((exit, ran), (expected, 0), "{row}: {text}");
        assert!(cluster.created(&[])["spec"]["claimed"].is_null(), "{row}");
    }
    let booted = Cluster::new().leader(move |r, poll| end(poll, r, granted("2026-11-30T02:00:00Z"))).boot("b2");
    assert_eq!(run_command(&booted, 0).await.2, 0, "the grant is for another boot");
    assert!(booted.created(&[])["spec"]["claimed"].is_null());
}

#[tokio::test(start_paused = true)]
async fn an_interrupt_keeps_a_reboot_but_cancels_an_unclaimed_command() {
    let cluster = Cluster::new().leader(steps(vec![status("Draining", "")]));
    assert_eq!(run_with(&cluster, REBOOT, Interrupts::one()).await, (Exit::Interrupted, String::new()));
    assert_eq!(cluster.writes(), ["POST "], "the run continues");

    let waits = Cluster::new().leader(steps(vec![status("Draining", "")]));
    let (exit, text, ran) = run_command_with(&waits, 0, Interrupts::one()).await;
    assert_eq!((exit, ran), (Exit::Interrupted, 0), "{text}");
    assert!(waits.created(&[])["spec"]["cancel"]["by"].as_str().is_some_and(|by| by.starts_with("anna ")));

    // With a grant at the first poll, the action is claimed before the interrupt is seen. Its result is still reported.
    let runs = Cluster::new().leader(granting_leader);
    let (exit, text, ran) = run_command_with(&runs, 0, Interrupts::one()).await;
    assert_eq!((exit, ran), (Exit::Success, 1), "{text}");
    assert_eq!(runs.created(&[])["spec"]["actionDone"]["failed"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn resume_wait_watches_the_run() {
    let resumes = |outcome: &'static str, phase: &'static str| {
        move |maintenance: &mut Value, poll: usize| {
            if !maintenance["spec"]["resume"].is_null() && poll > 3 {
                maintenance["status"] = status(phase, outcome);
                maintenance["status"]["stepStartedAt"] = json!("2026-11-30T01:00:05Z");
            }
        }
    };
    let rows: Vec<(&str, Cluster, Exit)> = vec![
        ("verified", Cluster::new().leader(resumes("Proven", "Succeeded")), Exit::Success),
        ("held again", Cluster::new().leader(resumes("NotVerified", "Held")), Exit::NeedsAttention),
        ("no leader", Cluster::new(), Exit::TimedOut),
    ];
    for (row, cluster, expected) in rows {
        let cluster = cluster.maintenance("r", "Held");
        assert_eq!(run(&cluster, &["resume", "r", "--wait", "--as", "anna"]).await.0, expected, "{row}");
        assert_eq!(cluster.writes(), ["PATCH r resume"], "{row}: only the command is written");
    }
    let moving = Cluster::new().maintenance("r", "Draining");
    let (exit, text) = run(&moving, &["resume", "r"]).await;
    assert_eq!((exit, text.as_str()), (Exit::Conflict, "the run is Draining: only a Held run can be resumed"));
    assert!(moving.writes().is_empty());
    let (exit, text) = run(&moving, &["resume", "worker2"]).await;
    assert_eq!((exit, text.as_str()), (Exit::Conflict, "the run is Draining: only a Held run can be resumed"));
    let (exit, text) = run(&moving, &["resume", "worker1"]).await;
    assert_eq!((exit, text.as_str()), (Exit::Usage, "node worker1 has no runs\n  hint: maint history"));
    let several = Cluster::new().maintenance("a", "Succeeded").maintenance("b", "Pending").maintenance("c", "Held");
    assert_eq!(run(&several, &["resume", "worker2", "--as", "anna"]).await.0, Exit::Success);
    assert_eq!(several.writes(), ["PATCH c resume"], "a node stands for its run in flight");
    let (exit, text) = run(&moving, &["resume", "rr"]).await;
    assert_eq!((exit, text.as_str()), (Exit::Usage, "unknown run `rr`, did you mean `r`? Known: r"));
}

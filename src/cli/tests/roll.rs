//! Tests `maint reboot` for several nodes and with `--tonight`.

use maint_core::config::Settings;
use maint_sim::faults::Fault::{LoseRequest, LoseResponse};
use serde_json::{Value, json};

use super::cluster::{Cluster, status};
use super::{Exit, Interrupts, run_in};

const AUTO: &str = "mode = 'auto'\n";
const WINDOW: &str = "windows = [{ name = 'n', days = ['tue'], start = '02:00', duration = '3h', zone = 'UTC' }]\n";
const POD: &str = "action.pod.enabled = true\n";

async fn reboot(cluster: &Cluster, arguments: &[&str], settings: &str, interrupts: Interrupts) -> (Exit, String) {
    let arguments = [&["reboot", "--yes", "--as", "anna"], arguments].concat();
    run_in(cluster, &arguments, interrupts, Settings::parse(settings, "f").expect("settings")).await
}

#[tokio::test(start_paused = true)]
async fn an_outdated_installation_gets_no_request() {
    let commands: [&[&str]; 4] = [
        &["reboot", "--yes", "worker2"],
        &["reboot", "--yes", "--all"],
        &["reboot", "--yes", "--all", "--tonight"],
        &["run", "--yes", "worker2", "--scope", "reboot", "--", "true"],
    ];
    for command in commands {
        let rows = [
            (Cluster::new().with_outdated_leader(), "the service is outdated (version 0.2.0)"),
            (Cluster::new().with_rolls().without_field("spec", "cause"), "drops Maintenance.spec.cause"),
        ];
        for (cluster, why) in rows {
            let settings = Settings::parse(&format!("{AUTO}{WINDOW}{POD}"), "f").expect("settings");
            let (exit, text) = run_in(&cluster, command, Interrupts::none(), settings).await;
            assert!(exit == Exit::Blocked && text.contains(why) && text.contains("upgrade maint with"), "{text}");
            assert!(cluster.writes().is_empty(), "{command:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_leader_judges_the_fields_of_the_status() {
    let cluster = Cluster::new().with_rolls().without_field("status", "host");
    let result = reboot(&cluster, &["--all", "--action", "pod", "--detach"], POD, Interrupts::none()).await;
    assert_eq!((result, cluster.writes().len()), ((Exit::Success, String::new()), 2));
}

#[tokio::test(start_paused = true)]
async fn a_stored_roll_continues_only_without_a_node_that_was_left_out() {
    // How the first run ends, the exit code, and how the leader then ends the second.
    let rows = [
        (("Succeeded", "Proven"), Exit::Success, ("Succeeded", "Proven")),
        (("Cancelled", "WishWithdrawn"), Exit::Success, ("Succeeded", "Proven")),
        (("Cancelled", "Cancelled"), Exit::NeedsAttention, ("Succeeded", "Proven")),
        (("Failed", "DrainDeadline"), Exit::NeedsAttention, ("Cancelled", "RollStopped")),
        (("Held", "NodeNotBack"), Exit::NeedsAttention, ("Cancelled", "RollStopped")),
        (("Succeeded", "Proven"), Exit::NeedsAttention, ("Cancelled", "RollStopped")),
    ];
    for (first, exit, second) in rows {
        for output in ["text", "json"] {
            let cluster = Cluster::new().with_rolls().leader(move |maintenance: &mut Value, _| {
                let (phase, outcome) = if maintenance["spec"]["roll"]["position"] == 1 { first } else { second };
                maintenance["status"] = status(phase, outcome);
            });
            let result = reboot(&cluster, &["--all", "--action", "pod", "-o", output], POD, Interrupts::none()).await;
            assert_eq!((result, cluster.writes()), ((exit, String::new()), vec!["POST ".to_owned(); 2]), "{first:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_detached_roll_is_stored_with_its_order_and_boots() {
    let cluster = Cluster::new().with_rolls();
    let settings = format!("{POD}control_plane.etcd_members = ['worker1']\n");
    let result = reboot(&cluster, &["--all", "--action", "pod", "--detach"], &settings, Interrupts::none()).await;
    let specs = cluster.specs();
    let stored =
        |spec: &Value| json!([spec["nodeName"], spec["roll"]["position"], spec["roll"]["size"], spec["bootID"]]);
    assert_eq!(result, (Exit::Success, String::new()));
    assert_eq!(
        [stored(&specs[0]), stored(&specs[1])],
        [json!(["worker1", 2, 2, "b1"]), json!(["worker2", 1, 2, "b1"])]
    );
    assert_eq!(specs[0]["roll"]["id"], specs[1]["roll"]["id"]);
}

#[tokio::test(start_paused = true)]
async fn a_roll_that_no_leader_picks_up_is_cancelled_from_its_end() {
    let cluster = Cluster::new().with_rolls();
    let (exit, text) = reboot(&cluster, &["--all", "--action", "pod"], POD, Interrupts::none()).await;
    let writes = cluster.writes();
    assert_eq!((exit, writes.len()), (Exit::TimedOut, 4), "{text} {writes:?}");
    assert!(writes[2].starts_with("PATCH worker2-") && writes[3].starts_with("PATCH worker1-"), "{writes:?}");
}

#[tokio::test(start_paused = true)]
async fn only_ctrl_c_cancels_and_only_requests_that_have_not_started() {
    // Whether the signal is SIGTERM, the phase of the second run, and whether that is cancelled.
    let rows =
        [(false, "Pending", true), (false, "Draining", false), (false, "Returning", false), (true, "Pending", false)];
    for (terminates, phase, cancels) in rows {
        let cluster = Cluster::new().with_rolls().leader(move |maintenance: &mut Value, _| {
            let is_first = maintenance["spec"]["roll"]["position"] == 1;
            maintenance["status"] = status(if is_first { "Settling" } else { phase }, "");
        });
        let (exit, text) = reboot(&cluster, &["--all", "--action", "pod"], POD, Interrupts::after(2, terminates)).await;
        let found = (exit, cluster.writes().len());
        assert_eq!(found, (Exit::Interrupted, 2 + usize::from(cancels)), "{terminates} {phase}: {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn ctrl_c_also_withdraws_the_request_that_is_watched() {
    let leader = |maintenance: &mut Value, _| maintenance["status"] = status("Pending", "");
    let cluster = Cluster::new().with_rolls().leader(leader);
    let (exit, text) = reboot(&cluster, &["--all", "--action", "pod"], POD, Interrupts::after(2, false)).await;
    let cancelled: Vec<bool> = cluster.specs().iter().map(|spec| spec["cancel"].is_object()).collect();
    assert_eq!((exit, cancelled), (Exit::Interrupted, vec![true; 2]), "{text}");
}

#[tokio::test(start_paused = true)]
async fn a_roll_is_stored_even_if_the_last_response_is_lost() {
    for (fault, is_stored) in [(LoseResponse, true), (LoseRequest, false)] {
        let cluster = Cluster::new().with_rolls().fault_at_write(2, fault);
        let (exit, text) = reboot(&cluster, &["--all", "--action", "pod", "--detach"], POD, Interrupts::none()).await;
        assert_eq!((exit == Exit::Success, cluster.specs().len() == 2), (is_stored, is_stored), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_requested_after_an_interrupt_or_an_error() {
    let rows: [(Cluster, &[&str], Interrupts, Exit); 8] = [
        (Cluster::new().with_rolls(), &["--all"], Interrupts::one(), Exit::Interrupted),
        (Cluster::new(), &["--all"], Interrupts::one(), Exit::Interrupted),
        (Cluster::new().maintenance("busy", "Draining"), &["--all"], Interrupts::none(), Exit::Conflict),
        (Cluster::new(), &["-l", "role=db"], Interrupts::none(), Exit::Usage),
        (Cluster::new(), &["-l", ""], Interrupts::none(), Exit::Usage),
        (Cluster::new(), &["worker1", "worker22"], Interrupts::none(), Exit::Usage),
        (Cluster::new(), &["--all", "--dry-run"], Interrupts::none(), Exit::Blocked),
        (
            Cluster::new().allowing(&["nodes", "maintenances"]),
            &["--all", "--dry-run"],
            Interrupts::none(),
            Exit::Unknown,
        ),
    ];
    for (cluster, arguments, interrupts, exit) in rows {
        let result = reboot(&cluster, &[arguments, &["--action", "pod"]].concat(), POD, interrupts).await;
        assert!(result.0 == exit && cluster.writes().is_empty(), "{arguments:?}: {result:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn tonight_refuses_what_can_never_start() {
    let rows = [
        (format!("{WINDOW}{POD}"), Exit::Blocked, "would never start: the mode is observe"),
        (format!("{AUTO}{POD}"), Exit::Blocked, "would never start: no window is configured"),
        (format!("{AUTO}{WINDOW}"), Exit::Usage, "no action can reboot worker2"),
    ];
    for (settings, exit, part) in rows {
        let cluster = Cluster::new();
        let (found, text) = reboot(&cluster, &["worker2", "--tonight"], &settings, Interrupts::none()).await;
        assert!(found == exit && text.contains(part), "{text}");
        assert!(cluster.writes().is_empty(), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn tonight_takes_over_kureds_request_once() {
    let query = r#"{"at":"2026-11-30T00:59:00Z","answer":"no","epoch":0,"source":"kured"}"#;
    let cluster = Cluster::new().gated_kured(&[]).kured_request("w", query);
    for _ in 0..2 {
        let result = reboot(&cluster, &["worker2", "--tonight"], &format!("{AUTO}{WINDOW}"), Interrupts::none()).await;
        assert_eq!(result, (Exit::Success, String::new()));
    }
    assert_eq!(cluster.writes(), ["PATCH w supersededBy", "POST "]);
    let created = cluster.created(&["w"]);
    let spec = ["trigger", "cause", "action", "bootID", "startTimeoutSeconds"].map(|field| &created["spec"][field]);
    assert_eq!(json!(spec), json!(["unattended", "user", "kured", "b1", null]));
    assert_eq!(created["metadata"]["annotations"]["maint.dev/asked"], query);
}

#[tokio::test(start_paused = true)]
async fn tonight_creates_the_requests_in_the_order_of_the_roll() {
    let (cluster, started) = (Cluster::new(), tokio::time::Instant::now());
    let settings = format!("{AUTO}{WINDOW}{POD}control_plane.etcd_members = ['worker1']\n");
    let (exit, text) = reboot(&cluster, &["worker1", "worker2", "--tonight"], &settings, Interrupts::none()).await;
    assert_eq!((exit, started.elapsed().as_secs()), (Exit::Success, 1), "{text}");
}

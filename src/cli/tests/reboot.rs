//! Tests how `maint reboot` chooses the default action, and what it rejects before writing.

use maint_core::config::Settings;
use maint_sim::faults::Fault::Refuse;
use serde_json::{Value, json};

use super::cluster::{Cluster, status};
use super::{Exit, Interrupts, run_in, steps};

const IMAGE: &str = "kured.sentinel.image = \"busybox@sha256:0\"\n";
const POD: &str = "action.pod = { enabled = true, image = \"busybox@sha256:0\" }\n";
const BY_KURED: &str = r#"{"at":"2026-11-30T00:59:00Z","answer":"no: observe mode","epoch":0,"source":"kured"}"#;
const ELSEWHERE: &str = r#"{"at":"2026-11-30T00:59:00Z","answer":"no: observe mode","epoch":0,"source":"elsewhere"}"#;

async fn reboot(cluster: &Cluster, action: Option<&str>, settings: &str) -> (Exit, String) {
    let settings = Settings::parse(settings, "f").expect("settings");
    let named: Vec<&str> = action.iter().flat_map(|action| ["--action", action]).collect();
    let arguments = [&["reboot", "worker2", "--yes", "--as", "anna"], named.as_slice()].concat();
    run_in(cluster, &arguments, Interrupts::none(), settings).await
}

fn healthy() -> Cluster {
    Cluster::new().leader(steps(vec![status("Succeeded", "Proven")]))
}

#[tokio::test(start_paused = true)]
async fn chooses_an_action_that_can_succeed() {
    let both = format!("{IMAGE}{POD}");
    let rows = [
        ("kured is gated", healthy().gated_kured(&[]), None, IMAGE, "kured"),
        ("kured is gated, pod is enabled", healthy().gated_kured(&[]), None, &both, "kured"),
        ("kured is not gated, pod is enabled", healthy().kured_with(&[]), None, &both, "pod"),
        ("no sentinel pod, pod is enabled", healthy().gated_kured(&[]), None, POD, "pod"),
        ("a sentinel command", healthy().gated_kured(&["--reboot-sentinel-command=x"]), None, &both, "pod"),
        ("the sentinel is not on the host", healthy().gated_kured(&["--reboot-sentinel=/f"]), None, &both, "pod"),
        ("kured's annotation may be stale", healthy().gated_kured(&[]).annotated(), None, POD, "pod"),
        ("the dry run fails", healthy().gated_kured(&[]).fault("GET /pods", Refuse(500)), None, &both, "kured"),
        ("kured would move a pod from its data", healthy().gated_kured(&[]).with_host_data(), None, &both, "pod"),
        ("the same, pod is not enabled", healthy().gated_kured(&[]).with_host_data(), None, IMAGE, "kured"),
        ("the same, --action kured", healthy().gated_kured(&[]).with_host_data(), Some("kured"), &both, "kured"),
        ("no kured, pod is enabled", healthy(), None, POD, "pod"),
        ("--action pod", healthy().gated_kured(&[]), Some("pod"), IMAGE, "pod"),
        ("--action external", healthy().gated_kured(&[]), Some("external"), IMAGE, "external"),
        ("--action kured", healthy().gated_kured(&[]), Some("kured"), &both, "kured"),
        ("--action kured, not gated: the gate decides", healthy().kured_with(&[]), Some("kured"), IMAGE, "kured"),
        (
            "kured already requests a reboot: no sentinel is needed",
            healthy().gated_kured(&[]).annotated(),
            None,
            "",
            "kured",
        ),
        (
            "the same with a command",
            healthy().gated_kured(&["--reboot-sentinel-command=x"]).annotated(),
            None,
            "",
            "kured",
        ),
    ];
    for (row, cluster, action, settings, expected) in rows {
        assert_eq!(reboot(&cluster, action, settings).await, (Exit::Success, String::new()), "{row}");
        assert_eq!(cluster.created(&[])["spec"]["action"], expected, "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_reboot_that_kured_has_requested_stays_with_kured() {
    let cluster = healthy().gated_kured(&[]).with_host_data().kured_request("by-kured", BY_KURED);
    reboot(&cluster, None, &format!("{IMAGE}{POD}")).await;
    assert_eq!(cluster.created(&["by-kured"])["spec"]["action"], "kured");
}

#[tokio::test(start_paused = true)]
async fn an_application_away_from_its_data_needs_attention() {
    let mut ended = status("Succeeded", "Proven");
    ended["unrecovered"] = json!([{"gate": "workloads", "reason": "PodAwayFromData", "object": "Deployment default/notes",
        "message": "it runs on worker1", "needs": "its return"}]);
    let cluster = Cluster::new().leader(steps(vec![ended]));
    assert_eq!(reboot(&cluster, None, POD).await.0, Exit::NeedsAttention);
}

#[tokio::test(start_paused = true)]
async fn waits_for_a_lasting_block_only_if_asked_to() {
    let rows: [(bool, &[&str], i64); 4] =
        [(false, &[], 600), (true, &[], 0), (true, &["--wait", "5m"], 300), (true, &["--detach"], 600)];
    for (is_blocked, flags, expected) in rows {
        let cluster = if is_blocked { healthy().with_bare_pod() } else { healthy() };
        let arguments = [&["reboot", "worker2", "--yes", "--as", "anna"], flags].concat();
        run_in(&cluster, &arguments, Interrupts::none(), Settings::parse(POD, "f").expect("settings")).await;
        assert_eq!(cluster.created(&[])["spec"]["startTimeoutSeconds"], expected, "{is_blocked} {flags:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn fails_with_a_hint_if_no_action_is_available() {
    let command = ["--reboot-sentinel-command=needs-restarting -r"];
    let rows: Vec<(&str, Cluster, Option<&str>, &str, Exit, &[&str])> = vec![
        (
            "no kured, no pod",
            healthy(),
            None,
            IMAGE,
            Exit::Usage,
            &[
                "no action can reboot worker2\n  kured: kured is not installed",
                "\n  pod: it is not enabled: set [action.pod] enabled = true",
                "maint run worker2",
            ],
        ),
        (
            "kured is not gated, no pod",
            healthy().kured_with(&[]),
            None,
            IMAGE,
            Exit::Usage,
            &["kured does not query maint before it reboots (see `maint doctor`)", "maint run worker2"],
        ),
        ("no kured", healthy(), Some("kured"), IMAGE, Exit::Usage, &["kured is not installed: no DaemonSet runs it"]),
        (
            "no image",
            healthy().gated_kured(&[]),
            Some("kured"),
            "",
            Exit::Usage,
            &["set [kured.sentinel] enabled = true", "actions.enabled", "--action external"],
        ),
        (
            "the namespace of the pods is not installed",
            healthy().gated_kured(&[]).without_actions(),
            None,
            POD,
            Exit::Usage,
            &["pod: maint cannot create its pod: ", "maint-actions", "deploy/actions"],
        ),
        (
            "a command",
            healthy().gated_kured(&command),
            Some("kured"),
            IMAGE,
            Exit::Usage,
            &["kured runs the command `needs-restarting -r`", "(DaemonSet kube-system/kured)"],
        ),
        (
            "a request that may not be from kured",
            healthy().gated_kured(&[]).kured_request("w", ELSEWHERE),
            Some("kured"),
            "",
            Exit::Usage,
            &["kured has not requested a reboot"],
        ),
        (
            "forbidden",
            healthy().fault("GET daemonsets", Refuse(403)),
            None,
            POD,
            Exit::Error,
            &[
                "you do not have permission to list daemonsets.apps",
                "granted by maint-viewer or maint-checker or maint-operator",
            ],
        ),
        (
            "a server that fails",
            healthy().fault("GET daemonsets", Refuse(500)),
            None,
            POD,
            Exit::Unknown,
            &["cannot determine whether kured queries maint", "maint doctor"],
        ),
    ];
    for (row, cluster, action, settings, exit, parts) in rows {
        let (got, text) = reboot(&cluster, action, settings).await;
        assert_eq!(got, exit, "{row}: {text}");
        for part in parts {
            assert!(text.contains(part), "{row}: no `{part}` in {text}");
        }
        assert!(text.contains("\n  hint: "), "{row}: {text}");
        assert!(cluster.writes().is_empty(), "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn supersedes_kureds_request_and_keeps_its_query() {
    let rows: [(&str, Option<&str>, Value); 2] =
        [("by kured", None, json!(BY_KURED)), ("by a pod: the query is not needed", Some("pod"), Value::Null)];
    for (row, action, expected) in rows {
        let cluster = healthy().gated_kured(&[]).kured_request("w", BY_KURED);
        assert_eq!(reboot(&cluster, action, "").await, (Exit::Success, String::new()), "{row}");
        assert_eq!(cluster.writes(), ["PATCH w supersededBy", "POST "], "{row}");
        let created = cluster.created(&["w"]);
        assert_eq!(created["metadata"]["annotations"]["maint.dev/asked"], expected, "{row}");
        assert_eq!(created["spec"]["trigger"], "manual", "{row}");
    }
    // A request from an earlier boot does not apply to the current one.
    let cluster = healthy().gated_kured(&[]).kured_request("w", BY_KURED).boot("b2");
    assert_eq!(reboot(&cluster, Some("kured"), "").await.0, Exit::Usage);
    assert_eq!(cluster.writes(), Vec::<String>::new());
}

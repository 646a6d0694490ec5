//! Tests the verdicts and the plans on the snapshots of real k3s clusters.

use serde_json::{Value, json};

use crate::support::{Run, folder, maint, root};

const BEFORE: &str = "tests/fixtures/k3s/one-server-before.json";
const ONE_SERVER: &str = "tests/fixtures/k3s/one-server.json";
const THREE_SERVERS: &str = "tests/fixtures/k3s/three-servers.json";
const CILIUM: &str = "tests/fixtures/k3s/cilium.json";

fn document(run: &Run) -> Value {
    serde_json::from_str(&run.stdout).unwrap_or_else(|_| panic!("{run}"))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn plan(node: &str, snapshot: &str) -> Value {
    document(&maint(&["plan", node, "--from", snapshot, "-o", "json"]))
}

/// Each workload that is expected to be down, and until when.
fn downtime(plan: &Value) -> String {
    let describe = |one: &Value| format!("{} {}", text(&one["name"]), text(&one["until"]));
    items(&plan["downtime"]).map(describe).collect::<Vec<_>>().join(", ")
}

/// The objects of the plan's note of this kind.
fn noted<'a>(plan: &'a Value, kind: &str) -> Vec<&'a str> {
    let notes = items(&plan["drain"]["notes"]).filter(|note| note["kind"] == kind);
    notes.flat_map(|note| items(&note["objects"])).map(text).collect()
}

/// The reasons of each node's findings that have this status.
fn reasons(report: &Value, status: &str) -> Vec<String> {
    let of_node = |node: &Value| {
        let found = items(&node["findings"]).filter(|finding| finding["status"] == status);
        found.map(|finding| text(&finding["reason"])).collect::<Vec<_>>().join(" ")
    };
    items(&report["nodes"]).map(of_node).collect()
}

#[test]
fn a_healthy_k3s_is_clear_and_warns_only_of_local_volumes_and_a_single_server() {
    const PINNED: &str = "PodPinnedToNode";
    let rows = [
        (ONE_SERVER, ["PodPinnedToNode APIServerNotReady", PINNED, PINNED]),
        (THREE_SERVERS, ["", "", PINNED]),
        (CILIUM, [PINNED, "", ""]),
    ];
    for (snapshot, warnings) in rows {
        let run = maint(&["check", "--manual", "--from", snapshot, "-o", "json"]);
        assert_eq!(run.code, 0, "{run}");
        assert_eq!(reasons(&document(&run), "warn"), warnings, "{snapshot}");

        let run = maint(&["post-check", "--from", snapshot]);
        assert_eq!(run.code, 0, "{run}");
    }
}

#[test]
fn only_the_single_dns_replica_blocks_a_new_k3s() {
    let run = maint(&["check", "--manual", "--from", BEFORE, "-o", "json"]);
    assert_eq!(run.code, 3, "{run}");
    assert_eq!(reasons(&document(&run), "block"), ["CoreDNSReplicasInsufficient CoreDNSReplicasColocated"; 3]);
}

/// An installation keeps its own settings, which `init` has not reviewed.
#[test]
fn init_promises_a_result_of_its_steps_only_if_they_install_its_settings() {
    for (snapshot, assumption) in
        [(BEFORE, "After the steps below, nothing"), (ONE_SERVER, "With this configuration, nothing")]
    {
        let run = maint(&["init", "--values", "--from", snapshot]);
        assert!(run.stderr.contains(assumption), "{run}");
    }
}

#[test]
fn the_values_for_a_new_k3s_leave_no_obstacle_and_keep_traefik_up() {
    let run = maint(&["init", "--values", "--from", BEFORE, "-o", "json"]);
    let report = document(&run);
    for switch in ["corednsFloor", "surge"] {
        assert!(text(&report["values"]).contains(&format!("\n{switch}:\n  enabled: true\n")), "{switch}: {run}");
    }
    assert_eq!(report["obstacles"], json!([]), "{run}");
    assert_eq!(report["surge"], json!(["home/dns", "home/web", "kube-system/traefik"]), "{run}");

    // The application behind ServiceLB needs no pin.
    let effects = report["lastingEffects"].to_string();
    assert!(effects.contains("patch deployment zigbee") && !effects.contains("home/dns"), "{effects}");
}

#[test]
fn the_plans_name_what_goes_down() {
    // Only the clusters with three servers have the surge.
    let rows = [
        (
            ONE_SERVER,
            "worker1",
            "vault node-returns, local-path-provisioner replaced, metrics-server replaced, traefik replaced",
        ),
        (ONE_SERVER, "worker2", "dns replaced, notes node-returns, web replaced"),
        (ONE_SERVER, "worker3", "cache node-returns, db node-returns, wiki node-returns, zigbee node-returns"),
        (THREE_SERVERS, "worker2", "dash node-returns, notes node-returns"),
        (THREE_SERVERS, "worker3", "photos node-returns"),
        (CILIUM, "worker1", "photos node-returns"),
        (CILIUM, "worker3", ""),
    ];
    for (snapshot, node, expected) in rows {
        let plan = plan(node, snapshot);
        assert_eq!(downtime(&plan), expected, "{node} of {snapshot}");
        assert_eq!(noted(&plan, "empty-dir"), [""; 0], "{node} of {snapshot}");
        assert!(!plan.to_string().contains("--replicas"), "{node} of {snapshot}: {plan}");
    }
}

#[test]
fn a_move_of_traefik_without_the_surge_takes_every_ingress_down() {
    let run = maint(&["plan", "worker1", "--from", ONE_SERVER]);
    assert!(run.stdout.contains("downtime  briefly down: every Ingress of kube-system/traefik\n"), "{run}");

    for (snapshot, node) in [(THREE_SERVERS, "worker2"), (CILIUM, "worker1")] {
        let run = maint(&["plan", node, "--from", snapshot]);
        assert!(run.stdout.contains("a replacement starts first for 2") && !run.stdout.contains("Ingress"), "{run}");
    }
}

#[test]
fn a_pod_behind_service_lb_moves() {
    let plan = plan("worker2", ONE_SERVER);
    assert_eq!((noted(&plan, "stays"), noted(&plan, "client-address")), (vec![], vec!["home/dns"]));

    let run = maint(&["plan", "worker2", "--from", ONE_SERVER]);
    assert!(run.stdout.contains("may hide the client's address: home/dns\n"), "{run}");
}

#[test]
fn traefik_stays_for_its_certificates() {
    let saved = std::fs::read_to_string(root().join(ONE_SERVER)).expect("read");
    let container = r#""image":"docker.io/rancher/mirrored-library-traefik:3.6.7""#;
    let argument = r#""args":["--certificatesresolvers.le.acme.storage=/data/acme.json"]"#;
    let (_folder, path) = folder(&[("dump.json", &saved.replace(container, &format!("{argument},{container}")))]);
    let snapshot = format!("{path}/dump.json");

    assert_eq!(
        noted(&plan("worker1", &snapshot), "stays"),
        ["kube-system/traefik (emptyDir data with ACME certificates)"]
    );
    let run = maint(&["plan", "worker1", "--from", &snapshot]);
    assert!(run.stdout.contains("down until the node returns: every Ingress of kube-system/traefik\n"), "{run}");
}

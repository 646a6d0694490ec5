//! Tests that `maint snapshot` of a simulated cluster gives the verdicts of that cluster.

use serde_json::Value;

use crate::support::{Run, folder, maint};

/// Each finding of each node, without what depends on the time.
fn findings(run: &Run) -> Vec<String> {
    let report: Value = serde_json::from_str(&run.stdout).unwrap_or_else(|_| panic!("{run}"));
    let list = |value: &Value| value.as_array().cloned().unwrap_or_else(|| panic!("{run}"));
    let describe = |node: &Value| {
        let line =
            |finding: &Value| format!("{} {} {} {}", node["name"], finding["id"], finding["status"], finding["reason"]);
        list(&node["findings"]).iter().map(line).collect::<Vec<_>>()
    };
    list(&report["nodes"]).iter().flat_map(describe).collect()
}

/// Compares a served cluster with its snapshot. `expected` is the reason of one finding.
pub fn assert_same_verdicts(kubeconfig: &str, expected: &str) {
    let (live, (_folder, path)) = (["--kubeconfig", kubeconfig], folder(&[]));
    let taken = maint(&[&["snapshot"][..], &live].concat());
    assert_eq!(taken.code, 0, "{taken}");
    let file = format!("{path}/dump.json");
    std::fs::write(&file, &taken.stdout).expect("written");
    let saved = ["--from", file.as_str()];
    let both = |args: &[&str]| {
        let (live, saved) = (maint(&[args, &live].concat()), maint(&[args, &saved].concat()));
        assert_eq!(live.code, saved.code, "{live}\n{saved}");
        (live, saved)
    };
    for args in [&["check", "-o", "json"][..], &["check", "n2", "--manual", "-o", "json"]] {
        let (live, saved) = both(args);
        assert_eq!(findings(&live), findings(&saved));
        assert!(findings(&saved).iter().any(|line| line.contains(expected)), "{saved}");
        // Neither run has a file, so the window and the probes come from the snapshot.
        assert!(saved.stdout.contains(r#""origin": "cluster""#), "{saved}");
        assert!(findings(&saved).iter().any(|line| line.contains(r#""kubelet-reachability" "pass""#)), "{saved}");
    }
    both(&["lock", "show"]);
    let (of_live, of_saved) = both(&["init"]);
    assert_eq!(of_live.stdout, of_saved.stdout);

    let elsewhere = maint(&[&["check", "n2", "--manual", "-n", "other"][..], &saved].concat());
    assert!(elsewhere.stdout.contains("the snapshot has configmaps only from maint"), "{elsewhere}");
}

/// Only Linux has more than one loopback address by default.
#[cfg(target_os = "linux")]
#[test]
fn a_blocked_cluster_has_the_same_verdicts_in_a_snapshot_and_its_page_explains_them() {
    let scenarios = [
        ("last-copy", "LonghornLastReplicaOnTarget"),
        ("orphaned-lock", "KuredLockHeld"),
        ("rebuild-all-night", "LonghornVolumeRebuilding"),
    ];
    for (scenario, expected) in scenarios.into_iter().take(crate::size::pick(1, 2, scenarios.len())) {
        let demo = crate::page::Demo::start(scenario);
        if scenario == "last-copy" {
            crate::page::assert_explains_the_last_replica_once(&demo);
        }
        assert_same_verdicts(&demo.kubeconfig, expected);
    }
}

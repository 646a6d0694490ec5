//! Tests `maint reboot --tonight` and `--all` on the demo cluster.

use serde_json::Value;

use crate::support::{Run, maint};

/// Whether the output has this text, in which a command has the option that selects the cluster.
fn says(run: &Run, part: &str, kubeconfig: &str) -> bool {
    let expected = part.replace(": maint ", &format!(": maint --kubeconfig {kubeconfig} "));
    format!("{}{}", run.stdout, run.stderr).contains(&expected)
}

const BY_HAND: &str = "to create one: maint reboot n1 --scope power-off --action external\n";
const REPEAT: &str = "to create one, repeat the command without --dry-run\n";

/// Queues requests, finds their cause in the output, and cancels one. A roll then replaces the others.
pub fn assert_requests_are_queued(kubeconfig: &str) {
    let run = |arguments: &[&str]| maint(&[&["--kubeconfig", kubeconfig], arguments].concat());
    let rows: &[(&[&str], i32, &str)] = &[
        (&["reboot", "--all", "--dry-run"], 0, "CLEAR: 3 nodes would be rebooted"),
        (&["reboot", "n1", "--tonight", "--dry-run"], 0, "when window night opens"),
        (&["reboot", "n1", "--dry-run"], 0, REPEAT),
        (&["reboot", "n1", "--action", "external", "--dry-run"], 0, REPEAT),
        (&["reboot", "n1", "--scope", "power-off", "--dry-run"], 0, REPEAT),
        (
            &["reboot", "n1", "--scope", "power-off", "--dry-run"],
            0,
            "external: you switch the node off and on yourself",
        ),
        (&["reboot", "n1", "--scope", "power-off", "--action", "pod", "--dry-run"], 0, BY_HAND),
        (&["plan", "n1", "--manual"], 0, "to create one: maint reboot n1\n"),
        (&["run", "n1", "--scope", "power-off", "--dry-run", "--", "/bin/sh"], 0, REPEAT),
        (&["plan", "n1", "--scope", "power-off", "--manual"], 0, BY_HAND),
        (&["plan", "n1", "--scope", "power-off", "--manual"], 0, "external: you switch the node off and on yourself"),
        (
            &["reboot", "n1", "--scope", "power-off", "--action", "pod", "--dry-run"],
            0,
            "maint switches nothing off: this run reboots",
        ),
        (
            &["reboot", "--all", "--scope", "power-off", "--action", "pod", "--dry-run"],
            0,
            "maint switches nothing off: this run reboots",
        ),
        (&["reboot", "--all", "--scope", "power-off", "--dry-run"], 0, "CLEAR: 3 nodes"),
        (&["reboot", "--all"], 2, "use --yes"),
        (&["reboot", "n1", "--all", "-y"], 2, "cannot be used with"),
        (&["status"], 0, "No node needs a reboot."),
        (&["hold", "n1", "--reason", "disk"], 0, "n1"),
        (&["reboot", "n1", "--tonight", "--dry-run"], 3, "starts only when this is resolved: blocked by control"),
        (&["reboot", "n1", "--tonight", "-y", "--as", "anna", "--reason", "new disk"], 0, "but 1 cannot start yet"),
        (&["plan"], 3, "no node reboots. n1 is on hold."),
        (&["release", "n1"], 0, "n1"),
        (&["plan"], 3, ": n1 reboots."),
        (&["reboot", "n1", "--tonight", "-y", "--as", "anna", "--reason", "new disk"], 0, "QUEUED 1 node"),
        (&["status"], 0, "n1 requested by person (as anna): new disk"),
        (&["status"], 0, ": n1 reboots.\n"),
        (&["status"], 0, "To keep n1 up: maint skip n1\n"),
        (&["skip", "n1"], 0, "n1 skips window night-"),
        (&["status"], 0, ": no node reboots. n1 is on hold.\n"),
        (&["release", "n1"], 0, "released n1"),
        (&["plan"], 3, "unattended, by person (as anna): new disk"),
        (&["plan", "n1"], 3, "requested by person (as anna): new disk"),
        (&["cancel", "n1"], 0, "the run ended Cancelled"),
    ];
    for (arguments, code, part) in rows {
        let run = run(arguments);
        assert!(run.code == *code && says(&run, part, kubeconfig), "{run}");
    }
    let queued = run(&["reboot", "-l", "kubernetes.io/hostname!=n1", "--tonight", "-y", "-o", "json"]);
    let document: Value = serde_json::from_str(&queued.stdout).unwrap_or_else(|_| panic!("{queued}"));
    let nodes = document["nodes"].as_array().expect("nodes");
    assert_eq!((queued.code, nodes.len()), (0, 2), "{queued}");
    assert!(nodes.iter().all(|node| node["result"] == "queued" && node["begins"]["when"] == "window"), "{queued}");
    let is_delayed = |node: &&Value| node["message"].as_str().is_some_and(|message| message.contains(" expected "));
    assert_eq!(nodes.iter().filter(is_delayed).count(), 1, "one of them waits for the other: {queued}");
    assert_a_roll_is_stored_and_cancelled(run, kubeconfig);
}

/// Needs queued requests for n2 and n3. A halt keeps the runs from starting.
fn assert_a_roll_is_stored_and_cancelled(run: impl Fn(&[&str]) -> Run, kubeconfig: &str) {
    let rows: &[(&[&str], i32, &str)] = &[
        (&["halt", "--reason", "wait"], 0, "halted"),
        (&["reboot", "n2", "-y", "--detach"], 0, "replaces the pending run"),
        (&["cancel", "n2"], 0, "has ended too; to queue it again: maint reboot n2 --tonight"),
        (&["reboot", "--all", "-y", "--detach"], 0, "3 of 3 in a rolling reboot"),
        (&["cancel", "n3"], 0, "the rolling reboot continues with n"),
        (&["status"], 0, "of 3 in a rolling reboot"),
        (&["cancel", "n2", "n33"], 2, "unknown run `n33`"),
        (&["cancel", "n2", "n3"], 0, "n3: no run or request to cancel"),
        (&["cancel", "-l", "kubernetes.io/hostname=n2"], 0, "no run or request to cancel"),
        (&["cancel", "--all", "--accept"], 2, "cannot be used with"),
    ];
    for (arguments, code, part) in rows {
        let run = run(arguments);
        assert!(run.code == *code && says(&run, part, kubeconfig), "{run}");
    }
    let rest = run(&["cancel", "--all", "-o", "json"]);
    let document: Value = serde_json::from_str(&rest.stdout).unwrap_or_else(|_| panic!("{rest}"));
    let last = &document["runs"][0];
    assert!(rest.code == 0 && last["node"] == "n1" && last["cancelled"] == true && last["confirmed"] == true, "{rest}");
    assert_eq!(run(&["unhalt"]).code, 0);
}

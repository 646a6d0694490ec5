//! `check`, `plan`, `init`, `doctor`, `status` and `show` agree on whether a node is blocked, and on the first cause.

use serde_json::Value;

use crate::support::{Run, maint_with};

/// What a command says of a node: the reason of the first block that needs the user, if there is one.
type Cause = Option<String>;

fn json(run: &Run) -> Value {
    serde_json::from_str(&run.stdout).unwrap_or_else(|error| panic!("{error}: {run}"))
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn is_lasting_block(finding: &Value) -> bool {
    finding["status"] == "block" && finding["outlook"]["heals"] == "no"
}

fn reason(finding: &Value) -> Cause {
    finding["reason"].as_str().map(str::to_owned)
}

/// The reason in the first parentheses of a headline, such as `n2 BLOCKED by GATE (REASON)`.
fn named_in(headline: &str) -> Cause {
    Some(headline.split_once(" (")?.1.split_once(')')?.0.to_owned())
}

fn of_check(maint: &impl Fn(&[&str]) -> Run, node: &str) -> Cause {
    let report = json(&maint(&["check", node, "-o", "json"]));
    list(&report["nodes"][0]["findings"]).find(|finding| is_lasting_block(finding))?;
    named_in(maint(&["check", node]).stdout.lines().next()?)
}

fn of_plan(maint: &impl Fn(&[&str]) -> Run, node: &str) -> Cause {
    let report = json(&maint(&["plan", node, "-o", "json"]));
    list(&report["gates"]["stopping"]).find(|finding| is_lasting_block(finding))?;
    reason(&report["gates"]["stopping"][0])
}

/// The reasons of the obstacles that block a node every night, in the order of `init`.
fn of_init(report: &Value, node: &str) -> Vec<String> {
    let blocks = |obstacle: &&Value| {
        let is_of_node = list(&obstacle["nodes"]).count() == 0 || list(&obstacle["nodes"]).any(|name| name == node);
        obstacle["status"] == "block" && is_of_node
    };
    list(&report["obstacles"]).filter(blocks).filter_map(reason).collect()
}

fn of_status(report: &Value, node: &str) -> Cause {
    let forecast = list(&report["forecast"]["nodes"]).find(|forecast| forecast["node"] == node)?;
    list(&forecast["blockers"]).find(|blocker| is_lasting_block(&blocker["finding"]))?;
    reason(&forecast["blockers"][0]["finding"])
}

fn of_show(maint: &impl Fn(&[&str]) -> Run, node: &str) -> Cause {
    // After a failed run, the node's name stands for that run, whose last line names the request.
    let text = maint(&["show", node]).stdout;
    let waiting = text.lines().find(|line| line.starts_with("A new request is waiting"));
    let name = waiting.and_then(|line| line.split(' ').next_back()).unwrap_or(node);

    let status = json(&maint(&["show", name, "-o", "json"]))["status"].take();
    list(&status["findings"]).find(|finding| status["phase"] == "Pending" && is_lasting_block(finding))?;
    named_in(status["message"].as_str()?)
}

/// Only Linux has more than one loopback address by default.
#[cfg_attr(target_os = "linux", test)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "not a test here"))]
#[cfg_attr(target_os = "linux", ignore = "long")]
fn the_commands_agree_after_the_nights_of_the_demo() {
    let lock = Some("KuredLockHeld");
    let rows = [
        ("smooth", [None, None, None], 0),
        ("rebuild-all-night", [None, None, None], 0),
        ("last-copy", [None, Some("LonghornLastReplicaOnTarget"), None], 3),
        ("stuck-pod", [Some("PodStuckTerminating"), None, None], 5),
        ("orphaned-lock", [lock, lock, lock], 3),
    ];
    for (scenario, causes, code) in rows {
        let (_served, kubeconfig, config) = crate::demo::serve(scenario);
        let environment = [("LANG", "C.UTF-8"), ("MAINT_CONFIG", config.as_str()), ("KUBECONFIG", kubeconfig.as_str())];
        let maint = |arguments: &[&str]| maint_with(arguments, &environment);
        let (status, init, doctor) =
            (maint(&["status", "-o", "json"]), maint(&["init", "-o", "json"]), maint(&["doctor"]));

        for (node, expected) in ["n1", "n2", "n3"].into_iter().zip(causes) {
            let found =
                [of_check(&maint, node), of_plan(&maint, node), of_status(&json(&status), node), of_show(&maint, node)];
            assert_eq!(
                found.each_ref().map(Option::as_deref),
                [expected; 4],
                "{scenario}: check, plan, status and show of {node}"
            );
            if let Some(expected) = expected {
                assert_eq!(of_init(&json(&init), node)[0], expected, "{scenario}: init of {node}");
                assert!(doctor.stdout.contains(expected), "{scenario}: {doctor}");
            }
        }

        let text = maint(&["status"]);
        let verdicts = (text.code, text.stdout.starts_with('×'), doctor.code, doctor.stdout.starts_with("READY"));
        assert_eq!(verdicts, (code, code != 0, code.min(3), code == 0), "{scenario}: {text}\n{doctor}");
    }
}

#[cfg_attr(target_os = "linux", test)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "not a test here"))]
#[cfg_attr(target_os = "linux", ignore = "long")]
fn a_command_tells_a_cause_once() {
    let (_served, kubeconfig, config) = crate::demo::serve("last-copy");
    let environment = [("LANG", "C.UTF-8"), ("MAINT_CONFIG", config.as_str()), ("KUBECONFIG", kubeconfig.as_str())];
    for arguments in [&["report"][..], &["show", "n2"], &["status"], &["check", "n2", "-v"]] {
        let run = maint_with(arguments, &environment);
        assert_eq!(run.stdout.matches("its only healthy replica is r-n2").count(), 1, "{run}");
        assert!(!run.stdout.contains("expected open") && !run.stdout.contains("Proven"), "{run}");
    }
}

#[cfg_attr(target_os = "linux", test)]
#[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "not a test here"))]
#[cfg_attr(target_os = "linux", ignore = "long")]
fn a_request_that_nobody_watches_says_what_blocks_it() {
    let (_served, kubeconfig, config) = crate::demo::serve("last-copy");
    let environment = [("LANG", "C.UTF-8"), ("MAINT_CONFIG", config.as_str()), ("KUBECONFIG", kubeconfig.as_str())];
    let run = maint_with(&["reboot", "n2", "--action", "external", "--yes", "--detach"], &environment);
    assert_eq!(run.code, 0, "{run}");
    assert!(run.stderr.contains("LonghornLastReplicaOnTarget") && run.stderr.contains("The request waits"), "{run}");
}

//! Runs subcommands in an 80-column pseudo-terminal, which util-linux's `script` provides.

use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::docs::fill;
use crate::page::Demo;
use crate::support::{DUMP, copied_dump, root};
use crate::tidy::{assert_or_bless, read_text};

/// Runs a shell command. Returns what stays on the screen, without colors.
fn in_terminal(demo: &Demo, command: &str) -> String {
    with_kubeconfig(&demo.kubeconfig, command)
}

fn with_kubeconfig(kubeconfig: &str, command: &str) -> String {
    screen(kubeconfig, 80, command)
}

/// Runs a shell command in a terminal of this width. A line that the terminal itself wraps stays one line, as it does
/// when a user copies it.
pub(super) fn screen(kubeconfig: &str, columns: usize, command: &str) -> String {
    let folder = std::path::Path::new(env!("CARGO_BIN_EXE_maint")).parent().expect("a folder");
    let output = Command::new("script")
        .args(["-qec", &format!("stty cols {columns} rows 50; {command}"), "/dev/null"])
        .env_clear()
        .envs([("LANG", "C.UTF-8"), ("TERM", "xterm"), ("KUBECONFIG", kubeconfig)])
        .env("PATH", format!("{}:/usr/bin:/bin", folder.display()))
        .current_dir(root())
        .stdin(Stdio::null())
        .output()
        .expect("script runs");
    let erased = regex::Regex::new(r"[^\n]*\x1b\[2K|\x1b\[[0-9;]*m|\r").expect("a pattern");
    erased.replace_all(&String::from_utf8_lossy(&output.stdout), "").into_owned()
}

#[test]
#[ignore = "needs script"]
fn output_fits_the_terminal_and_text_stays_text() {
    let demo = Demo::start("stuck-pod");
    let hostile = r#"--as "$(printf 'a\033[2Jb')" --reason "$(printf 'x\033]0;title\007\342\200\256\nFORGED')""#;
    let (hold, halt) = (format!("hold n3 {hostile}"), format!("halt {hostile}"));
    let subcommands = [
        &hold,
        &hold,
        &halt,
        &halt,
        "status",
        "check",
        "check n3 -v",
        "plan",
        "plan n3",
        "doctor",
        "history",
        "report",
        "show n1",
        "windows",
        "matrix",
        "lock show",
        "post-check --timeout 0s",
        "reboot n3 --dry-run",
        "release n3",
        "unhalt",
        "explain",
        "explain Halted",
        "--help",
        "plan --help",
        "stop",
    ];
    for subcommand in subcommands {
        let screen = in_terminal(&demo, &format!("maint {subcommand}"));
        assert!(!screen.is_empty() && !screen.contains(['\u{1b}', '\u{7}', '\u{202e}']), "{subcommand}: {screen:?}");
        for line in screen.lines() {
            let is_command =
                ["maint ", "kubectl "].iter().any(|program| line.trim_start_matches([' ', '`']).starts_with(program));
            assert!(line.chars().count() <= 80 || is_command, "{subcommand}: {line}");
            assert!(!line.trim_start().starts_with("FORGED"), "{subcommand}: {screen}");
        }
    }

    assert!(in_terminal(&demo, "maint check n3").contains("(-v shows all)"));
    assert!(in_terminal(&demo, "maint check n3 -v").contains("√ coredns-replicas"));
    let piped = in_terminal(&demo, "maint check n3 | cat");
    assert!(piped.contains("√ coredns-replicas") && piped.lines().any(|line| line.len() > 120), "{piped}");
    let watched = in_terminal(&demo, "timeout --foreground -s INT 6 maint status -w --interval 1s");
    assert!(watched.matches("\u{1b}[H\u{1b}[Jevery 1s").count() > 1, "{watched}");
}

/// The lines of a screen, on which a long command takes several.
fn height(screen: &str) -> usize {
    screen.lines().map(|line| line.chars().count().div_ceil(80).max(1)).sum()
}

#[test]
#[ignore = "needs script"]
fn status_tells_a_stuck_pod_once_and_its_application_first() {
    let status = in_terminal(&Demo::start("stuck-pod"), "maint status");
    println!("figure status.stuck-pod.lines {} lines", height(&status));
    assert!(height(&status) <= 20, "{status}");

    let parts = ["stuck is down", "--accept", "stuck-0 has been terminating", "maint explain PodStuckTerminating"];
    let places = parts.map(|part| status.find(part));
    assert!(places.is_sorted() && parts.iter().all(|part| status.matches(part).count() == 1), "{status}");
}

#[test]
#[ignore = "needs script"]
fn the_answer_comes_first_and_fits_on_a_screen() {
    // Settings that a user has given cause warnings.
    let warned = with_kubeconfig("", &format!("maint check worker1 --from {DUMP} --config config/maint.toml"));
    let (block, warning) = warned.find("× LonghornLastReplicaOnTarget").zip(warned.find("‼ ")).expect("both");
    assert!(height(&warned) <= 24 && block < warning, "{warned}");

    let check = with_kubeconfig("", &format!("maint check worker1 --from {DUMP}"));
    let line_of = |part: &str| check.lines().position(|line| line.contains(part)).unwrap_or_else(|| panic!("{check}"));
    assert!(height(&check) <= 24 && !check.contains("‼ "), "{check}");
    let command = check.lines().nth(line_of("kubectl ")).expect("a line").trim();
    let volume = "volumes.longhorn.io pvc-4f1c9d52-6d1e-4c2b-9a8b-0c8e7d6f5b02";
    assert_eq!(
        command,
        format!(r#"kubectl -n longhorn-system patch {volume} --type merge -p '{{"spec":{{"numberOfReplicas":2}}}}'"#)
    );

    let (page, shown) =
        (root().join("runbooks/guide/checking.md"), check.split_once('\n').expect("a line on settings").1);
    assert_or_bless(&page, &fill(&read_text(&page), "blocked", &format!("```\n{shown}```\n")));

    let (_folder, path) = copied_dump();
    let pod = |number: usize| {
        let (namespace, name) = (format!("team-{}", number % 5), format!("application-{number}-5d9c7b"));
        let owner =
            json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name, "controller": true});
        let spec = json!({"nodeName": "worker2", "containers": [{"name": "a", "image": "a"}], "volumes": [{"name": "a", "emptyDir": {}}]});
        json!([
            {"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"namespace": namespace, "name": name, "uid": name},
             "spec": {"replicas": 1}, "status": {"replicas": 1, "readyReplicas": 1}},
            {"apiVersion": "v1", "kind": "Pod", "spec": spec,
             "metadata": {"namespace": namespace, "name": format!("{name}-x"), "uid": number.to_string(), "ownerReferences": [owner]},
             "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}},
        ])
    };
    let items: Vec<Value> = (0..13).flat_map(|number| pod(number).as_array().cloned().expect("a list")).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    std::fs::write(path.join("more.json"), list.to_string()).expect("written");

    // Without this rule, the pods would not be evicted at all.
    let rule = "[[drain.rules]]\nname = 'teams'\nnamespaces = ['team-0', 'team-1', 'team-2', 'team-3', 'team-4']\nthen = 'evict'";
    let (_settings, config) = crate::support::folder(&[("maint.toml", rule)]);
    let command = format!("maint plan worker2 --from {} --config {config}/maint.toml", path.display());
    let plan = |flags: &str| with_kubeconfig("", &format!("{command} {flags}"));
    let (short, full) = (plan(""), plan("-v"));
    assert!(height(&short) <= 35 && short.contains("14 pods from") && short.contains("briefly down"), "{short}");
    assert!(full.contains("application-12-5d9c7b-x") && full.contains("planned steps"), "{full}");
}

#[test]
#[ignore = "needs script"]
fn a_short_plan_names_an_obstacle_once() {
    let (_folder, path) = copied_dump();
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "shop", "name": "bare", "uid": "u"},
        "spec": {"nodeName": "worker2", "containers": [{"name": "a", "image": "a"}]}, "status": {"phase": "Running"},
    });
    std::fs::write(path.join("more.json"), pod.to_string()).expect("written");
    let plan = with_kubeconfig("", &format!("maint plan worker2 --from {}", path.display()));
    assert_eq!(plan.matches("annotate pod bare").count(), 1, "{plan}");

    // A gate's message is about one obstacle, so the plan adds the others.
    let budgets = path.join("poddisruptionbudgets.yaml");
    let never = read_text(&budgets)
        .replace("desiredHealthy: 1\n    disruptionsAllowed: 1", "desiredHealthy: 2\n    disruptionsAllowed: 0");
    std::fs::write(budgets, never).expect("written");
    let other = pod.to_string().replace("bare", "other").replace("\"u\"", "\"v\"");
    std::fs::write(path.join("other.json"), other).expect("written");
    let plan = with_kubeconfig("", &format!("maint plan worker2 --from {}", path.display()));
    for obstacle in ["annotate pod bare", "annotate pod other", "budget kube-system/coredns"] {
        assert_eq!(plan.matches(obstacle).count(), 1, "{obstacle}: {plan}");
    }
}

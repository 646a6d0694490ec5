//! Tests that subcommands find maint's installation, use the leader's settings, and say which settings they use.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use maint_sim::cluster::fixture;
use serde_json::{Value, json};

use crate::api::{Api, CONFIG_MAPS, config_map};
use crate::support::{Run, copied_dump, folder, maint, maint_with};

const ALL_CONFIG_MAPS: &str = "/api/v1/configmaps";
const ALL_LEASES: &str = "/apis/coordination.k8s.io/v1/leases";
const ALL_DEPLOYMENTS: &str = "/apis/apps/v1/deployments";
/// The path of the service's ClusterRoleBinding.
pub const BINDING: &str = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/maint";

/// That binding, for an installation in this namespace.
pub fn binding(namespace: &str) -> Value {
    json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": {"name": "maint"},
        "subjects": [{"kind": "ServiceAccount", "name": "maint", "namespace": namespace}],
    })
}

fn deployment(namespace: &str, name: &str) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": name, "namespace": namespace, "labels": {"app.kubernetes.io/name": "maint"}},
        "spec": {"template": {"spec": {"containers": []}}}, "status": {},
    })
}

/// The objects of a running service.
fn running(namespace: &str) -> [Value; 4] {
    let lease = fixture::lease(namespace, "maint", Some("maint-0"), "2999-01-01T00:00:00Z".parse().expect("a time"));
    let control = config_map(namespace, "maint-control", json!({}));
    [state(namespace, night()), lease, deployment(namespace, "maint"), control]
}

/// The state of a leader in this namespace. Without settings, it is that of release 0.1.0.
fn state(namespace: &str, settings: Option<Value>) -> Value {
    let mut data = json!({"term": "4"});
    if let Some(settings) = settings {
        data["settings"] = json!({"version": "0.7.0", "term": 4, "settings": settings}).to_string().into();
    }
    config_map(namespace, "maint-state", data)
}

fn night() -> Option<Value> {
    let window = json!({"name": "night", "days": ["sat"], "start": "01:00", "duration": "4h", "zone": "UTC"});
    Some(json!({"mode": "auto", "windows": [window]}))
}

fn document(run: &Run) -> Value {
    serde_json::from_str(&run.stdout).unwrap_or_else(|error| panic!("{error}: {run}"))
}

#[test]
fn says_which_settings_it_uses() {
    let with = |states: Vec<Value>| Api::new().with_objects(states);
    let forbidden = || Api::new().refuse(&format!("GET {ALL_CONFIG_MAPS}"), 403, "no");
    let mut newer = night().expect("settings");
    newer["telepathy"] = json!(true);
    let rows = [
        (with(vec![state("ops", night())]), "cluster", "from the leader (maint 0.7.0 in namespace ops)"),
        (with(vec![state("ops", Some(newer))]), "cluster", "without telepathy, which maint"),
        (with(vec![state("ops", None)]), "defaults", "not the cluster's: the leader in namespace ops is too old"),
        (with(vec![]), "defaults", "no installation of maint was found"),
        (forbidden(), "defaults", "not the cluster's, which cannot be read"),
        (forbidden().with_objects([state("maint", night())]), "cluster", "0.7.0"),
    ];
    for (api, origin, part) in rows {
        let run = api.maint(&["windows"]);
        assert!(run.code == 0 && run.settings.contains(part), "{part}: {}\n{run}", run.settings);
        assert_eq!(run.stdout.contains("night"), origin == "cluster", "{run}");
        let run = api.maint(&["history", "-o", "json"]);
        assert_eq!((&document(&run)["settingsSource"]["origin"], &*run.settings), (&json!(origin), ""), "{run}");
    }
    let run = maint(&["windows"]);
    assert!(run.code == 0 && run.settings.contains("not the cluster's"), "{}", run.settings);
}

/// An installation whose state cannot be read, although everything else can.
fn with_unread_state() -> Api {
    let api = Api::new().with_objects(running("maint")).with_response(&format!("GET {BINDING}"), 200, binding("maint"));
    api.refuse(&format!("GET {CONFIG_MAPS}"), 500, "etcdserver: leader changed")
}

#[test]
fn unknown_settings_support_no_verdict() {
    let api = with_unread_state();
    let judging: [&[&str]; 7] = [
        &["check", "worker1", "--manual"],
        &["plan", "worker1"],
        &["post-check", "--timeout", "0s"],
        &["reboot", "worker1", "--dry-run"],
        &["run", "worker1", "--scope", "reboot", "--yes", "--", "true"],
        &["shutdown", "--dry-run"],
        &["doctor"],
    ];
    for arguments in judging {
        let run = api.maint(arguments);
        let text = format!("{}{}", run.stdout, run.stderr);
        assert!(matches!(run.code, 3 | 4) && text.contains("maint's settings are unknown, because"), "{run}");
        assert!(!text.contains("CLEAR") && !text.contains("READY"), "{run}");
    }

    let (_folder, path) = folder(&[("maint.toml", "")]);
    let run = api.maint(&["check", "worker1", "--config", &format!("{path}/maint.toml")]);
    assert!(run.settings.contains("maint.toml") && run.stdout.contains("worker1"), "{run}");
}

#[test]
fn stops_work_without_the_settings() {
    let api = with_unread_state();
    let stops: [&[&str]; 4] =
        [&["halt"], &["cancel", "worker1"], &["shutdown", "--yes", "--deadline", "1s"], &["start"]];
    for arguments in stops {
        let run = api.maint(arguments);
        assert!(run.settings.starts_with("built-in defaults") && !run.stderr.contains("settings are unknown"), "{run}");
    }
    assert_eq!(api.writes()[0].0, format!("PATCH {CONFIG_MAPS}/maint-control"));
}

/// The first lines on stderr of a subcommand that waits. The API server has started once the first is printed.
fn first_lines(api: &Api, subcommand: &str, number: usize) -> Vec<String> {
    api.with(|kubeconfig| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_maint"));
        command.args([subcommand, "--kubeconfig", kubeconfig]).env_clear();
        let mut waiting = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("the binary runs");
        let stderr = BufReader::new(waiting.stderr.take().expect("its stderr"));
        let lines = stderr.lines().map_while(Result::ok).inspect(|_| api.set_starting(false)).take(number).collect();
        waiting.kill().expect("it is stopped");
        waiting.wait().expect("it ends");
        lines
    })
}

#[test]
fn a_verdict_waits_for_the_first_leader_and_a_halt_does_not() {
    let now = maint_engine::runtime::Clock::real().now();
    let mut lease = fixture::lease("maint", "maint", None, now);
    lease["metadata"]["creationTimestamp"] = json!(now.to_string());
    let api = Api::new().with_objects([lease]);
    for subcommand in ["doctor", "check", "plan", "post-check"] {
        let lines = first_lines(&api, subcommand, 1);
        assert!(lines[0].contains("waiting") && lines[0].contains("first leader"), "{subcommand}: {lines:?}");
    }
    let run = api.maint(&["halt"]);
    assert!(run.code == 0 && !run.stderr.contains("first leader"), "{run}");
}

#[test]
fn the_post_check_waits_for_the_settings_while_k3s_starts() {
    let api = Api::new().with_objects(running("maint"));
    api.set_starting(true);
    let lines = first_lines(&api, "post-check", 2);
    assert!(
        lines[0].contains("waiting for maint's settings") && lines[0].ends_with("apiserver not ready"),
        "{lines:?}"
    );
    assert!(lines[1].starts_with("settings: from the leader"), "{lines:?}");
}

#[test]
fn writes_go_only_to_the_installation() {
    let halt = "PATCH /api/v1/namespaces/ops/configmaps/maint-control";
    let api = Api::new().with_objects([state("ops", night()), config_map("ops", "maint-control", json!({}))]);
    let writes: [&[&str]; 6] = [
        &["halt"],
        &["unhalt"],
        &["hold", "worker1", "--reason", "r"],
        &["release", "worker2"],
        &["cancel", "r"],
        &["reboot", "worker1", "-y"],
    ];
    for arguments in writes {
        let run = api.maint(&[arguments, &["-n", "default"]].concat());
        assert!(run.code == 2 && run.stderr.contains("installed in namespace ops, not in default"), "{run}");
    }
    assert_eq!(api.writes(), []);
    assert_eq!(api.maint(&["halt"]).code, 0);
    assert_eq!(api.writes()[0].0, halt);

    let two = Api::new().with_objects([state("a", night()), state("b", night())]);
    let run = two.maint(&["halt"]);
    assert!(run.code == 2 && run.stderr.contains("several namespaces: a, b") && two.writes().is_empty(), "{run}");
    assert!(two.maint(&["history", "-n", "b"]).settings.contains("in namespace b"));
}

#[test]
fn a_look_alike_never_receives_the_halt() {
    let forbid =
        |api: Api, paths: &[&str]| paths.iter().fold(api, |api, path| api.refuse(&format!("GET {path}"), 403, "no"));
    let checker = |api: Api| forbid(api, &[BINDING, ALL_CONFIG_MAPS]);
    let operator = |api: Api| forbid(checker(api), &[ALL_LEASES, ALL_DEPLOYMENTS]);
    let shop = || Api::new().with_objects(running("shop"));
    let down = || [deployment("web", "maint"), config_map("web", "maint-control", json!({}))];
    let flood = (0..500).map(|index| deployment("shop", &format!("maint-{index}")));
    let kured = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "kured", "namespace": "kube-system"},
        "spec": {"template": {"spec": {"containers": [{
            "image": "ghcr.io/kubereboot/kured:1.23.0", "args": ["--prometheus-url=http://maint.web/kured/worker1"],
        }]}}},
        "status": {"desiredNumberScheduled": 1, "numberReady": 1},
    });
    // The installation is in `web`. The last column is whether it is found.
    let rows = [
        (
            "bound",
            operator(shop().with_objects(down())).with_response(&format!("GET {BINDING}"), 200, binding("web")),
            true,
        ),
        ("a released checker", checker(Api::new().with_objects(running("web"))), true),
        ("a released operator", operator(shop().with_objects(running("web")).with_objects([kured])), true),
        ("down", checker(shop().with_objects(down())), false),
        ("on the second page", checker(shop().with_objects(down()).with_objects(flood)), false),
        ("a failed list", shop().with_objects(down()).refuse(&format!("GET {ALL_DEPLOYMENTS}"), 500, "no"), false),
        ("a forbidden list", forbid(shop().with_objects(down()), &[ALL_DEPLOYMENTS]), false),
        ("nothing readable", operator(shop().with_objects(down())), false),
    ];
    for (row, api, is_found) in rows {
        let mut run = api.maint(&["halt"]);
        if !is_found {
            assert!(run.code == 2 && run.stderr.contains("with -n NAME") && api.writes().is_empty(), "{row}: {run}");
            run = api.maint(&["halt", "-n", "web"]);
        }
        let written: Vec<String> =
            api.writes().into_iter().map(|(line, _)| line).filter(|line| line.contains("/configmaps")).collect();
        assert!(run.code == 0 && written == ["PATCH /api/v1/namespaces/web/configmaps/maint-control"], "{row}: {run}");
    }

    // What does not depend on the namespace works without certainty.
    let api = forbid(shop(), &[ALL_DEPLOYMENTS]);
    for arguments in [&["unhalt"][..], &["breaker", "reset"], &["notify", "test"]] {
        let run = api.maint(arguments);
        assert!(run.code == 2 && run.stderr.contains("cannot verify that maint runs in namespace shop"), "{run}");
    }
    let run = api.maint(&["hold", "worker1", "--reason", "r"]);
    assert!(run.code == 0 && run.settings.contains("the namespace is not verified"), "{}\n{run}", run.settings);
}

#[test]
fn a_look_alike_in_a_dump_does_not_supply_the_settings() {
    let (_folder, path) = copied_dump();
    let save = |name: &str, object: Value| std::fs::write(path.join(name), object.to_string()).expect("written");
    let check = || maint(&["check", "worker2", "--from", &path.display().to_string()]);
    save("shop.json", state("shop", night()));
    save(
        "page.json",
        json!({"apiVersion": "apps/v1", "kind": "DeploymentList", "metadata": {"continue": "x"}, "items": []}),
    );
    let run = check();
    assert!(run.code == 2 && run.stderr.contains("only one page"), "{run}");
    save("web.json", state("web", night()));
    let run = check();
    assert!(run.code == 2 && run.stderr.contains("several namespaces: shop, web"), "{run}");
    save("binding.json", binding("web"));
    let run = check();
    assert!(run.settings.contains("in namespace web)"), "{}\n{run}", run.settings);
}

#[test]
fn urls_of_the_leader_are_not_requested() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    listener.set_nonblocking(true).expect("non-blocking");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let settings = json!({
        "gates": {"alerts": "require"}, "alerts": {"alertmanager": url}, "custom": [{"id": "custom-a", "http": {"url": url}}],
    });
    let api = Api::new().with_objects([state("maint", Some(settings))]);
    let report = document(&api.maint(&["check", "worker1", "-o", "json"]));
    for gate in ["alerts", "custom-a"] {
        let findings = report["nodes"][0]["findings"].as_array().expect("findings");
        let finding = findings.iter().find(|finding| finding["id"] == gate).expect("a finding");
        assert!(finding["status"] == "unknown" && finding.to_string().contains("only the leader can"), "{finding}");
    }
    assert!(listener.accept().is_err(), "a request arrived");
}

#[test]
fn a_dump_brings_its_settings() {
    let (_folder, path) = copied_dump();
    let mut settings = night().expect("settings");
    let cel = json!({"api_version": "v1", "kind": "Node", "resource": "nodes", "expression": "false"});
    settings["custom"] = json!([{"id": "custom-never", "cel": cel}]);
    std::fs::write(path.join("state.json"), state("ops", Some(settings)).to_string()).expect("written");
    let run = maint(&["check", "worker2", "--from", &path.display().to_string()]);
    assert!(run.settings.contains("maint 0.7.0 in namespace ops"), "{}", run.settings);
    for part in ["opens Sat 2026-12-05 01:00 UTC", "condition not met: `false`", "add --manual"] {
        assert!(run.code == 3 && run.stdout.contains(part), "{part}: {run}");
    }
}

/// Runs subcommands against the served demo without a configuration file, also while the kubeconfig's server is down.
pub fn assert_works_with_only_a_kubeconfig(kubeconfig: &str) {
    let text = std::fs::read_to_string(kubeconfig).expect("a kubeconfig");
    let server = text.split("https://").nth(1).and_then(|rest| rest.lines().next()).expect("its server");
    let closed = TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("an address").to_string();
    let (_folder, home) = folder(&[("down", &text.replace(server, &closed))]);
    let down = format!("{home}/down");
    let run_with = |kubeconfig: &str, arguments: &[&str]| {
        maint_with(arguments, &[("LANG", "C.UTF-8"), ("HOME", &home), ("KUBECONFIG", kubeconfig)])
    };
    let rows: &[(&[&str], i32, &str)] = &[
        (&["check", "n2"], 3, "n2 WOULD WAIT for a window"),
        (&["config", "show"], 0, "mode = \"auto\""),
        (&["show", "n2"], 0, "n2-"),
        (&["history", "n2"], 0, "n2-"),
        (&["matrix", "n2"], 0, "5 of 5"),
        (&["reboot", "n2", "--dry-run"], 0, "pod: a privileged pod"),
    ];
    for (arguments, code, part) in rows {
        let run = run_with(kubeconfig, arguments);
        assert!(run.code == *code && run.stdout.contains(part), "{part}: {run}");
        assert!(run.settings.starts_with("from the leader"), "{}", run.settings);
    }

    // A server that the cache does not mention may belong to another cluster with the same CA.
    let run = run_with(&down, &["history"]);
    assert!(run.code == 1 && run.stderr.contains("--server"), "{run}");
    assert_eq!(run_with(&down, &["history", "--server", server]).code, 0);

    let mut files = std::fs::read_dir(format!("{home}/.cache/maint")).expect("a cache");
    let path = files.next().expect("a file").expect("an entry").path();
    let cached = std::fs::read_to_string(&path).expect("its text");
    std::fs::write(&path, cached.replace(server, &closed)).expect("written");
    let run = run_with(&down, &["show", "n2"]);
    assert!(run.code == 0 && run.stderr.contains("does not respond; using API server 127."), "{run}");
}

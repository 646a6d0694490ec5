//! Tests that the shipped dump gives the same result in every form in which people save a cluster.

use std::collections::BTreeMap;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::{DUMP, Run, copied_dump, folder, maint};
use crate::tidy::{files, read_text};

const LOG: &str = "==== START logs for container a of pod b/c ====\n\
    {\"apiVersion\":\"v1\",\"kind\":\"Node\",\"metadata\":{\"name\":\"logged\"}}\nlevel: info: started\n\
    ==== END logs for container a of pod b/c ====\n";

fn objects() -> Vec<Value> {
    let lists =
        files(DUMP, "").into_iter().map(|path| serde_saphyr::from_str::<Value>(&read_text(&path)).expect("a list"));
    lists.flat_map(|list| list["items"].as_array().cloned().unwrap_or_default()).collect()
}

/// One typed list per kind, as `kubectl get --raw` prints them.
fn raw_lists() -> Vec<String> {
    let key = |api_version: &str, kind: &str| (api_version.to_owned(), kind.to_owned());
    let mut kinds: BTreeMap<_, Vec<Value>> =
        maint_core::facts::SOURCES.iter().map(|spec| (key(&spec.api_version(), spec.kind), Vec::new())).collect();
    for mut object in objects() {
        let mut take = |name: &str| object.as_object_mut().and_then(|all| all.remove(name)).expect(name);
        let (api_version, kind) = (take("apiVersion"), take("kind"));
        let kind = key(api_version.as_str().expect("a version"), kind.as_str().expect("a kind"));
        kinds.entry(kind).or_default().push(object);
    }
    let list = |((api_version, kind), items): ((String, String), Vec<Value>)| {
        json!({"apiVersion": api_version, "kind": format!("{kind}List"), "items": items}).to_string()
    };
    kinds.into_iter().map(list).collect()
}

/// The verdict on each node.
fn verdicts(run: &Run) -> String {
    assert_eq!(run.code, 3, "{run}");
    run.stdout.lines().next().unwrap_or_default().to_owned()
}

#[test]
fn every_form_of_a_dump_has_the_same_verdicts() {
    let expected = verdicts(&maint(&["check", "--from", DUMP]));
    let (raw, mixed) = (raw_lists(), json!({"apiVersion": "v1", "kind": "List", "items": objects()}).to_string());
    let utf16 = format!("\u{feff}{}", raw.join("\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect();
    let not_found = "\nError from server (NotFound): the server could not find the requested resource\n";
    let rows: [(&str, Vec<u8>, &str); 5] = [
        ("raw lists", raw.concat().into_bytes(), ""),
        ("a mixed List", mixed.into_bytes(), ""),
        ("UTF-16", utf16, ""),
        ("cluster-info dump", raw.join(&format!("\n{LOG}")).into_bytes(), "DUMP/dump:2: a container's log (and "),
        ("with stderr", raw.join(not_found).into_bytes(), "DUMP/dump:2: a kubectl message: Error from server"),
    ];
    for (name, bytes, note) in rows {
        let (_folder, path) = folder(&[]);
        std::fs::write(format!("{path}/dump"), bytes).expect("written");
        let run = maint(&["check", "--complete", "--from", &format!("{path}/dump")]).without(&path);
        assert_eq!(verdicts(&run), expected, "{name}: {run}");
        assert_eq!(run.stderr.contains(&format!("note: skipped {note}")), !note.is_empty(), "{name}: {run}");
    }

    let (_folder, bundle) = copied_dump();
    std::fs::create_dir_all(bundle.join("default/web")).expect("made");
    std::fs::write(bundle.join("default/web/logs.txt"), LOG).expect("written");
    let run = maint(&["check", "--from", &bundle.display().to_string()]);
    assert!(verdicts(&run) == expected && run.stderr.contains("default/web/logs.txt: a log\n"), "{run}");
}

#[test]
fn a_file_that_cannot_be_read_gets_the_cause() {
    let unmarked = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "a": "a".repeat(10_000_000)});
    let large = json!({"apiVersion": "v1", "kind": "List", "items": [node]}).to_string();
    let deep =
        format!("[[notify.webhook]]\nname = 'a'\nurl_env = 'U'\ntemplate = '{{{{ 1{} }}}}'", "+1".repeat(10_000));
    let no_mark = "UTF-16 without a byte order mark (save it as UTF-8)";
    let rows = [
        (["check", "--from"], unmarked(&raw_lists().concat()), no_mark),
        (["config", "check"], unmarked("mode = 'auto'\n"), no_mark),
        (["check", "--from"], large.into_bytes(), "input:1: Node n1 is larger than the limit of 10 MB for one object"),
        (["config", "check"], deep.into_bytes(), "receiver `a`: invalid template: more than 500 operators"),
    ];
    for ([command, argument], bytes, expected) in rows {
        let (_folder, path) = folder(&[]);
        std::fs::write(format!("{path}/input"), bytes).expect("written");
        let run = maint(&[command, argument, &format!("{path}/input")]);
        assert!(run.code == 1 && run.stderr.contains(expected), "{expected}: {run}");
    }
}

#[test]
fn reads_a_dump_and_a_configuration_from_pipes() {
    let (_folder, path) = folder(&[("dump", &raw_lists().concat())]);
    let script = r#"cat "$1/dump" | "$0" init --from - | "$0" config check -"#;
    let output = Command::new("sh").args(["-c", script, env!("CARGO_BIN_EXE_maint"), &path]).output().expect("it runs");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "- is valid\n", "{output:?}");
    let problems = String::from_utf8_lossy(&output.stderr);
    assert!(problems.contains("LonghornLastReplicaOnTarget (worker1)"), "{problems}");
}

#[test]
fn init_prints_values_and_the_remaining_steps() {
    let arguments = ["init", "--values", "--image", "maint.invalid/maint:amd64-3f9c0a71d2be", "--from", DUMP];
    crate::support::assert_run!("init-values", maint(&arguments));
    let run = maint(&[&arguments[..], &["-o", "json"]].concat());
    let document: Value = serde_json::from_str(&run.stdout).expect("one document");
    let values: Value = serde_saphyr::from_str(document["values"].as_str().expect("text")).expect("YAML");
    assert_eq!(values["configToml"], document["config"], "{run}");
    assert_eq!(document["steps"][4]["lines"], json!(["maint reboot NODE"]), "{run}");
    // What a failed build leaves in the README's variable.
    let run = maint(&["init", "--values", "--image", "", "--from", DUMP]);
    assert_eq!((run.code, run.stdout.as_str()), (2, ""), "{run}");
}

#[test]
fn init_writes_the_zone_of_the_machine() {
    let run = crate::support::maint_with(
        &["init", "--from", "tests/fixtures/k3s/one-server-before.json"],
        &[("TZ", "Asia/Tokyo")],
    );
    assert!(run.stdout.contains("\nzone = \"Asia/Tokyo\"\n"), "{run}");
}

#[test]
fn the_advice_of_init_fits_two_screens_and_has_nothing_that_its_steps_resolve() {
    let (_folder, stock_kured) = crate::support::copied_dump();
    for name in ["daemonsets.yaml", "pods.yaml"] {
        let text = crate::tidy::read_text(&stock_kured.join(name));
        let stock = text.replace("--prometheus-url=http://maint.maint/kured/$(KURED_NODE_ID)", "--log-format=text");
        std::fs::write(stock_kured.join(name), stock.replace("--period=1m", "--period=1h")).expect("written");
    }

    let stock_kured = stock_kured.display().to_string();
    for (dump, has_kured) in [(stock_kured.as_str(), true), ("tests/fixtures/k3s/one-server-before.json", false)] {
        let run = maint(&["init", "--values", "--image", "maint.invalid/maint:amd64-3f9c0a71d2be", "--from", dump]);
        let rows: usize = run.stderr.lines().map(|line| line.chars().count().div_ceil(80).max(1)).sum();
        // A screen has 45 rows, as for the help.
        assert!(rows <= 90, "{rows} rows: {run}");
        println!("figure init.rows {rows} rows");

        assert_eq!(run.stderr.contains("3. Connect kured"), has_kured, "{run}");
        for resolved in ["KuredNotGated", "KuredPeriodTooLong", "EmptyDirDataLost", "[[drain.rules]]"] {
            assert!(!run.stderr.contains(resolved), "{resolved}: {run}");
        }
    }
}

#[test]
fn init_turns_the_surge_on_and_names_the_workloads_that_gain() {
    let mut items = vec![
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a", "namespace": "blog"}, "spec": {}}),
    ];
    for (name, strategy) in [("web", "RollingUpdate"), ("db", "Recreate")] {
        let set = format!("{name}-7d");
        let metadata = |own: &str, kind: &str, owner: &str| {
            json!({"name": own, "namespace": "blog", "uid": own, "labels": {"pod-template-hash": "7d"},
                "ownerReferences": [{"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": owner, "controller": true}]})
        };
        let status = json!({"replicas": 1, "readyReplicas": 1, "updatedReplicas": 1});
        items.extend([
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "namespace": "blog"},
                "spec": {"replicas": 1, "strategy": {"type": strategy}, "template": {"spec": {}}}, "status": status}),
            json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": metadata(&set, "Deployment", name),
                "spec": {"replicas": 1}, "status": status}),
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata(&format!("{set}-a"), "ReplicaSet", &set),
                "spec": {"nodeName": "worker2"},
                "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}),
        ]);
    }
    let (_folder, path) = crate::support::copied_dump();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    std::fs::write(path.join("blog.json"), list.to_string()).expect("written");
    let init = |more: &[&str]| maint(&[&["init", "--from", &path.display().to_string()], more].concat());
    let offer = "1 Deployment with one replica would stay up during a drain: blog/web.";
    let (plain, values) = (init(&[]), init(&["--values"]));
    assert!(plain.stderr.contains(offer) && !plain.stdout.contains("surge"), "{plain}");
    assert!(values.stdout.contains("blog/web.\nsurge:\n  enabled: true\n"), "{values}");
    assert!(values.stderr.contains("The values turn surge on") && values.stderr.contains(offer), "{values}");
    let report: Value = serde_json::from_str(&init(&["-o", "json"]).stdout).expect("one document");
    assert_eq!(report["surge"], json!(["blog/web"]));
}

#[test]
fn init_prints_a_configuration_and_its_obstacles() {
    crate::support::assert_run!("init", maint(&["init", "--from", DUMP]));
    let run = maint(&["init", "--from", DUMP, "-o", "json"]);
    let document: Value = serde_json::from_str(&run.stdout).expect("one document");
    assert_eq!(document["obstacles"][0]["nodes"], json!(["worker1"]), "{run}");
    assert!(document["config"].as_str().is_some_and(|text| text.contains("for k3s with 3 nodes")), "{run}");
}

#[test]
fn init_has_a_command_for_each_workload_and_one_sentence_about_flux() {
    let workload = |name: &str| {
        let owner =
            json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": name, "uid": name, "controller": true});
        let container = json!({"name": "a", "image": "a", "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
        let volume = json!({"name": "data", "hostPath": {"path": format!("/srv/{name}")}});
        let pod = format!("{name}-0");
        [
            json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "spec": {"replicas": 1},
                "metadata": {"namespace": "home", "name": name, "uid": name},
                "status": {"replicas": 1, "readyReplicas": 1}}),
            json!({"apiVersion": "v1", "kind": "Pod",
                "metadata": {"namespace": "home", "name": pod, "uid": pod, "ownerReferences": [owner]},
                "spec": {"nodeName": "worker2", "containers": [container], "volumes": [volume]},
                "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}),
        ]
    };
    let items = ["photos", "notes", "ledger"].map(workload).concat();
    let (_folder, path) = crate::support::copied_dump();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    std::fs::write(path.join("home.json"), list.to_string()).expect("written");

    let advice = |options: &[&str]| {
        let run = maint(&[&["init", "--from", &path.display().to_string()], options].concat());
        let commands = run.stderr.lines().filter(|line| line.trim_start().starts_with("kubectl -n home patch "));
        (commands.count(), run.stderr.matches("if Flux").count())
    };
    // While kured evicts the pods, one change of kured replaces a command for each of them.
    assert_eq!(advice(&[]), (0, 1));

    for file in ["daemonsets.yaml", "pods.yaml"].map(|name| path.join(name)) {
        let text = std::fs::read_to_string(&file).expect("read");
        let text = text.replace("--drain-timeout=15m", "--drain-pod-selector=maint.dev/drained-by-kured");
        std::fs::write(file, text).expect("written");
    }
    assert_eq!((advice(&[]), advice(&["-v"])), ((3, 1), (3, 3)));
}

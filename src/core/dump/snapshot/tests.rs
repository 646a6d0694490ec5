//! Tests what a snapshot keeps. `tests/it/fixtures/snapshot.rs` compares the findings of all fixtures.

use super::*;
use crate::facts::MaintenanceSummary;

const SECRET: &str = "hunter2";

/// The items of a snapshot of these objects, without its description.
fn saved(objects: &[Value]) -> Vec<Value> {
    let (settings, at) = (Settings::default(), Timestamp::UNIX_EPOCH);
    let read = |list: ListPlan| {
        let of_kind = objects.iter().filter(|object| object["kind"] == list.spec.kind);
        let value = of_kind.map(|object| reduced(&list.spec, object).to_string()).collect();
        (list, Observation::Known { value, at })
    };
    let lists: Vec<SavedList> = plan(&Facts::default(), &settings).into_iter().map(read).collect();
    let items = Snapshot::new(Facts::default(), &lists, &settings, None, at).items(lists).expect("JSON");
    items[1..].iter().map(|item| serde_json::from_str(item).expect("JSON")).collect()
}

fn metadata(name: &str) -> Value {
    json!({"name": name, "namespace": "maint", "annotations": {
        "kubectl.kubernetes.io/last-applied-configuration": SECRET, "example.com/token": SECRET,
        "example.com/lock": "held", "maint.dev/exempt": "scratch"}})
}

fn pod_spec() -> Value {
    let app = json!({"name": "app", "image": "app:1", "command": ["run", SECRET],
        "args": [format!("--password={SECRET}"), format!("--endpoint=/{SECRET}/plugins/disk.example.com/csi.sock")],
        "env": [{"name": "PASSWORD", "value": SECRET}, {"name": "KUBERNETES_SERVICE_HOST", "value": "10.0.0.1"}],
        "livenessProbe": {"httpGet": {"httpHeaders": [{"name": "Authorization", "value": SECRET}]}},
        "lifecycle": {"preStop": {"exec": {"command": [SECRET]}}}});
    let kured = json!({"name": "kured", "image": "kured:1.23.0", "args": [
        format!("--notify-url=slack://{SECRET}"), "--lock-annotation=example.com/lock",
        format!("--prometheus-url=https://me:{SECRET}@prometheus:9090/?token={SECRET}")]});
    json!({"containers": [app, kured], "initContainers": [app],
        "volumes": [{"name": "v", "flexVolume": {"options": {"password": SECRET}}}]})
}

#[test]
fn no_secret_is_saved() {
    let ended = json!({"terminated": {"exitCode": 1, "reason": "Error", "message": SECRET}});
    let status = json!({"containerStatuses": [{"name": "app", "restartCount": 1, "state": ended, "lastState": ended}]});
    let mut malformed = pod_spec();
    malformed["containers"][1]["env"] = json!([{"value": SECRET}]);
    let template = json!({"template": {"spec": pod_spec()}});
    let map = |name: &str, data: Value| json!({"kind": "ConfigMap", "metadata": metadata(name), "data": data});
    let items = saved(&[
        json!({"kind": "Pod", "metadata": metadata("a"), "spec": pod_spec(), "status": status}),
        json!({"kind": "Pod", "metadata": metadata("b"), "spec": malformed, "status": {}}),
        json!({"kind": "DaemonSet", "metadata": metadata("c"), "spec": template,
            "status": {"desiredNumberScheduled": 1, "numberReady": 1}}),
        json!({"kind": "Deployment", "metadata": metadata("d"), "spec": template, "status": {}}),
        json!({"kind": "Job", "metadata": metadata("e"), "spec": template, "status": {"conditions": [
            {"type": "Failed", "status": "True", "message": format!("cannot clone 'https://{SECRET}@git.example/a'")}]}}),
        json!({"kind": "PersistentVolume", "metadata": metadata("f"),
            "spec": {"csi": {"driver": "disk.example.com", "volumeAttributes": {"key": SECRET}}}}),
        map("other", json!({"password": SECRET})),
        map("cilium-config", json!({"ipam": "kubernetes", "password": SECRET})),
        map("maint-control", json!({"halt": "{}"})),
    ]);
    assert!(!json!(items).to_string().contains(SECRET), "{items:#?}");
    let named = |name: &str| items.iter().find(|item| item["metadata"]["name"] == name).expect(name);
    assert_eq!(
        named("c")["metadata"]["annotations"],
        json!({"example.com/lock": "held", "maint.dev/exempt": "scratch"})
    );
    let containers = &named("c")["spec"]["template"]["spec"]["containers"];
    assert_eq!(containers[0]["args"], json!(["disk.example.com"]));
    assert_eq!(containers[0]["env"], json!([{"name": "KUBERNETES_SERVICE_HOST", "value": "10.0.0.1"}]));
    assert_eq!(containers[1]["args"][2], "--prometheus-url=https://REDACTED@prometheus:9090/?REDACTED");
    assert_eq!(named("cilium-config")["data"], json!({"ipam": "kubernetes"}));
    assert_eq!(named("maint-control")["data"], json!({"halt": "{}"}));
    assert_eq!(items.len(), 8);
}

#[test]
fn a_log_that_an_earlier_release_has_quoted_is_not_saved() {
    let cause = "pod api-1: CrashLoopBackOff, exit code 1: Error";
    let text = format!("{cause} (connect() failed (\"password={SECRET}\"))\nlast exit code -1:  ({SECRET})");
    let finding = json!({"gate": "pods", "status": "block", "reason": "WorkloadNotRecovered", "message": text,
        "evidence": [{"object": "Pod shop/api-1", "value": text}]});
    let status = json!({"phase": "Pending", "message": text, "findings": [finding], "check": {"findings": [finding]},
        "conditions": [{"type": "Drained", "status": "False", "message": SECRET}], "warnings": [text],
        "timeline": [{"phase": "Held", "message": text}],
        "outbox": [{"id": "a", "kind": "held", "severity": "info", "createdAt": "", "text": text}],
        "unrecovered": [{"object": "Deployment shop/api", "message": text, "needs": text}]});
    let record = |kind: &str| {
        json!({"kind": kind, "metadata": {"name": "a", "creationTimestamp": "2026-01-01T00:00:00Z"},
            "spec": {"nodeName": "n1", "kind": "PostCheck"}, "status": status})
    };
    let data = json!({"document": json!([{"message": text, "node": "n1"}]).to_string(), "text": text});
    let items = saved(&[
        record("Maintenance"),
        record("MaintenanceReport"),
        json!({"kind": "ConfigMap", "metadata": metadata("maint-state"), "data": data}),
    ]);

    assert_eq!(items.len(), 3);
    for item in items.iter().map(Value::to_string) {
        assert!(item.contains(cause) && !item.contains(SECRET), "{item}");
    }
    let document: Value = serde_json::from_str(items[0]["data"]["document"].as_str().expect("a text")).expect("JSON");
    assert_eq!(document[0]["node"], "n1");
}

#[test]
fn a_run_keeps_what_makes_other_nodes_wait() {
    let at = "2026-01-01T00:00:00Z";
    let fault = json!({"reason": "WorkloadNotRecovered", "object": "Deployment shop/web", "ready": 1});
    let statuses = [
        json!({"failedOn": {"node": "n1", "kernel": "6.8.0-49", "workload": "Deployment shop/api"}}),
        json!({"wasNotBack": true, "node": {"kernelAfter": "6.8.0-48"}, "host": {"before": {"newerKernel": "6.8.0-49"}}}),
        json!({"unrecovered": [{"object": "Deployment shop/api", "software": {"kernel": "6.8.0-49"}}]}),
        json!({"acceptedFaults": {"by": "ops", "at": at, "faults": [fault]}}),
        json!({"workloads": [{"kind": "Deployment", "namespace": "shop", "name": "api", "ready": 1, "images": "1f"}]}),
    ];
    for mut status in statuses {
        (status["phase"], status["stepStartedAt"]) = (json!("Succeeded"), json!(at));
        let spec = json!({"nodeName": "n1", "scope": "reboot", "trigger": "manual", "action": "pod", "reason": SECRET});
        let run = json!({"metadata": {"name": "a"}, "spec": spec, "status": status});

        let saved = reduced(&MaintenanceSummary::SPEC, &run);
        assert!(matches!(MaintenanceSummary::item(&run), Item::Valid(_)), "{run}");
        assert_eq!(MaintenanceSummary::item(&saved), MaintenanceSummary::item(&run));
        assert!(!saved.to_string().contains(SECRET), "{saved}");
    }
}

#[test]
fn a_malformed_run_stays_malformed_without_its_texts() {
    let status = json!({"message": SECRET, "term": SECRET});
    let run = json!({"metadata": {"name": "a"}, "spec": {"nodeName": "n1"}, "status": status});
    let saved = reduced(&MaintenanceSummary::SPEC, &run);

    let Item::Malformed(malformed) = MaintenanceSummary::item(&saved) else { panic!("{saved}") };
    assert_eq!(malformed.path, "status.term");
    assert_eq!(MaintenanceSummary::item(&run), Item::Malformed(malformed));
    assert!(!saved.to_string().contains(SECRET), "{saved}");
}

#[test]
fn a_malformed_object_keeps_its_error() {
    for (spec, status) in [(json!(null), json!({})), (json!({"priority": "high"}), json!({})), (json!({}), json!([1]))]
    {
        let pod = json!({"metadata": {"name": "a", "namespace": "b"}, "spec": spec, "status": status});
        assert!(matches!(Pod::item(&pod), crate::facts::Item::Malformed(_)));
        assert_eq!(Pod::item(&reduced(&Pod::SPEC, &pod)), Pod::item(&pod));
    }
}

#[test]
fn each_kind_is_listed_once_and_only_where_a_source_reads_it() {
    let lists = plan(&Facts::default(), &Settings::default());
    let namespaces =
        |name: &str| lists.iter().find(|list| list_name(&list.spec) == name).map(|list| list.namespaces.join(","));
    assert_eq!(namespaces("pods").as_deref(), Some(""));
    assert_eq!(namespaces("configmaps").as_deref(), Some("maint"));
    assert_eq!(namespaces("volumes.longhorn.io").as_deref(), Some("longhorn-system"));
    assert_eq!(namespaces("configmaps/cilium-config"), None);
    assert_eq!(lists.last().map(|list| list.spec.kind), Some("Lease"));
}

#[test]
fn a_taint_of_an_older_snapshot_matches_any_value() {
    let node = json!({"metadata": {"name": "n1"}, "status": {"nodeInfo": {"bootID": "b"}},
        "spec": {"taints": [{"key": "tier", "effect": "NoSchedule"}]}});
    let pod =
        json!({"metadata": {"name": "web"}, "status": {}, "spec": {"tolerations": [{"key": "tier", "value": "a"}]}});
    let Item::Valid(pod) = Pod::item(&pod) else { panic!("a malformed pod") };
    let at = Timestamp::UNIX_EPOCH;
    let current = json!(Snapshot::new(Facts::default(), &[], &Settings::default(), None, at));
    let mut older = current.clone();
    older.as_object_mut().expect("an object").remove("hasTaintValues");
    let alert = json!({"malformed": {"object": "Alert without a name", "path": "labels", "problem": "is missing"}});
    older["alerts"] = json!({"state": "known", "at": at, "value": [alert]});
    for (description, is_tolerated) in [(current, false), (older, true)] {
        let mut facts =
            Facts { nodes: Observation::Known { value: vec![Source::item(&node)], at }, ..Facts::default() };
        serde_json::from_value::<Snapshot>(description.clone()).expect("a description").restore(&mut facts);
        assert_eq!(pod.placement.tolerates(&facts.nodes.named("n1").expect("the node").taints[0]), is_tolerated);
        assert_eq!(json!(facts.alerts), description["alerts"]);
    }
}

#[test]
fn pod_security_is_not_checked_in_an_older_snapshot() {
    let namespace = json!({"metadata": {"name": "shop", "labels": {"pod-security.kubernetes.io/enforce": "baseline"}}});
    let at = Timestamp::UNIX_EPOCH;
    let current = json!(Snapshot::new(Facts::default(), &[], &Settings::default(), None, at));
    let mut older = current.clone();
    older.as_object_mut().expect("an object").remove("hasSecurityContexts");
    for (description, is_checked) in [(current, true), (older, false)] {
        let mut facts =
            Facts { namespaces: Observation::Known { value: vec![Source::item(&namespace)], at }, ..Facts::default() };
        serde_json::from_value::<Snapshot>(description).expect("a description").restore(&mut facts);
        assert_eq!(facts.namespaces.named("shop").expect("the namespace").enforces.is_some(), is_checked);
    }
}

#[test]
fn a_node_keeps_only_the_names_of_images_that_are_not_pulled() {
    let names = ["docker.io/library/own:1", "maint.invalid/maint:1", "docker.io/library/other:1"];
    let items = saved(&[
        json!({"kind": "Node", "metadata": {"name": "n1"}, "spec": {},
            "status": {"nodeInfo": {"bootID": "b"}, "images": [{"names": names}]}}),
        json!({"kind": "Pod", "metadata": metadata("a"), "status": {},
            "spec": {"containers": [{"name": "a", "image": "own:1", "imagePullPolicy": "Never"}]}}),
    ]);
    assert_eq!(items[0]["status"]["images"], json!([{"names": names[..2]}]));
}

#[test]
fn of_the_arguments_of_traefik_only_the_mount_with_its_certificates_is_saved() {
    use crate::facts::Content::{Certificates, Scratch};

    let storage = format!("--certificatesResolvers.{SECRET}.acme.storage=/data/{SECRET}.json");
    let key = format!("--certificatesResolvers.le.acme.eab.hmacEncoded={SECRET}");
    let rows = [
        (json!([key, storage]), json!(["--certificatesresolvers.REDACTED.acme.storage=/data"]), Certificates),
        (json!([key]), Value::Null, Scratch),
    ];
    for (args, kept, content) in rows {
        let container = json!({"name": "traefik", "image": "rancher/mirrored-library-traefik:3.6.7", "args": args,
            "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
        let mut sidecar = container.clone();
        (sidecar["restartPolicy"], sidecar["volumeMounts"]) = (json!("Always"), json!([]));
        let pod = json!({"metadata": metadata("traefik"), "status": {},
            "spec": {"containers": [container], "initContainers": [sidecar], "volumes": [{"name": "data", "emptyDir": {}}]}});

        let saved = reduced(&Pod::SPEC, &pod);
        assert!(!saved.to_string().contains(SECRET), "{saved}");
        assert_eq!(saved["spec"]["containers"][0]["args"], kept);
        for document in [&pod, &saved] {
            let Item::Valid(decoded) = Pod::item(document) else { panic!("malformed: {document}") };
            assert_eq!(decoded.placement.own_volumes[0].content, content);
        }
    }
}

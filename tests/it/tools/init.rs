//! Gives the output of `maint init --values` to the real Helm and kubectl.

use std::collections::BTreeMap;
use std::process::Command;

use maint_core::config::Settings;
use maint_core::facts::{Container, Fields};
use maint_core::kured::{Flag, Flags};
use serde_json::{Value, json};

use crate::fixtures::init::values_of_all;
use crate::support::{copied_dump, folder, maint, root};
use crate::tidy::read_text;

const IMAGE: &str = "maint.invalid/maint:amd64-3f9c0a71d2be";

/// Runs a shell command without a cluster, and parses its output.
fn objects(command: &str) -> Vec<Value> {
    let output = Command::new("sh").args(["-c", command]).env("KUBECONFIG", "/dev/null").current_dir(root()).output();
    let output = output.expect("a shell");
    assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    serde_saphyr::from_multiple(&String::from_utf8(output.stdout).expect("UTF-8")).expect("YAML")
}

fn render(values: &str) -> Vec<Value> {
    let (_folder, path) = folder(&[("values.yaml", values)]);
    objects(&format!("helm template maint deploy/chart --kube-version=1.31.0 -n maint -f '{path}/values.yaml'"))
}

fn find<'a>(objects: &'a [Value], kind: &str, prefix: &str) -> &'a Value {
    let is_named = |object: &Value| object["metadata"]["name"].as_str().is_some_and(|name| name.starts_with(prefix));
    objects.iter().find(|object| object["kind"] == kind && is_named(object)).unwrap_or_else(|| panic!("no {kind}"))
}

/// Runs `init` on the shipped dump, with these objects added or in place of a file.
fn init_with(file: &str, items: Value) -> Value {
    let (_folder, path) = copied_dump();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items});
    std::fs::write(path.join(file), list.to_string()).expect("written");
    let run = maint(&["init", "--values", "--image", IMAGE, "--from", &path.display().to_string(), "-o", "json"]);
    serde_json::from_str(&run.stdout).unwrap_or_else(|_| panic!("{run}"))
}

#[test]
#[ignore = "needs helm"]
fn the_values_of_every_fixture_render_a_configuration_that_can_reboot() {
    let distinct: BTreeMap<_, _> =
        values_of_all(IMAGE).map(|(name, values)| (values.text, (name, values.config.settings))).collect();
    assert!(distinct.len() > 10, "found only {} different files", distinct.len());
    for (text, (name, mut expected)) in distinct {
        let objects = render(&text);
        let config = find(&objects, "ConfigMap", "maint-config-")["data"]["maint.toml"].as_str().expect("TOML");
        let settings = Settings::parse(config, name).unwrap_or_else(|errors| panic!("{}", errors.render(false)));
        expected.action.pod.enabled = !text.contains("for Talos");
        expected.kured.sentinel.enabled = settings.kured.sentinel.enabled;
        expected.drain.steer = true;
        expected.drain.enable_surge();
        expected.drain.pre_pull = true;
        expected.canary.enabled = true;
        // The chart adds kured's namespace.
        assert!(settings.trusted_namespaces.starts_with(&expected.trusted_namespaces), "{name}");
        expected.trusted_namespaces.clone_from(&settings.trusted_namespaces);
        assert_eq!(settings, expected, "{name}: {text}");
        let spec = &find(&objects, "Deployment", "maint")["spec"];
        assert_eq!(spec["template"]["spec"]["containers"][0]["image"], IMAGE, "{name}");
        assert_eq!(spec["replicas"], if expected.run.allow_self { 1 } else { 2 }, "{name}");
    }
}

#[test]
#[ignore = "needs helm"]
fn the_monitoring_objects_get_the_labels_that_prometheus_selects() {
    let selector = json!({"matchLabels": {"release": "true", "example.com/id": "010"}});
    let prometheus = json!({
        "apiVersion": "monitoring.coreos.com/v1", "kind": "Prometheus",
        "metadata": {"name": "main", "namespace": "monitoring"},
        "spec": {
            "serviceMonitorSelector": selector, "ruleSelector": selector,
            "serviceMonitorNamespaceSelector": {}, "ruleNamespaceSelector": {},
        },
    });
    let objects = render(init_with("prometheuses.json", json!([prometheus]))["values"].as_str().expect("text"));
    for kind in ["ServiceMonitor", "PrometheusRule"] {
        let expected = json!({"release": "true", "example.com/id": "010", "app.kubernetes.io/part-of": "maint"});
        assert_eq!(find(&objects, kind, "maint")["metadata"]["labels"], expected);
    }
}

#[test]
#[ignore = "needs kubectl"]
fn the_printed_patch_has_the_effect_of_the_shipped_flags() {
    let yaml = |path: &str| serde_saphyr::from_multiple::<Value>(&read_text(&root().join(path))).expect("YAML");
    let container = |set: &Value| {
        let spec = Fields::root("Pod", &set["spec"]["template"]["spec"]).expect("an object");
        Container::list(&spec).expect("containers").remove(0)
    };
    let shipped = container(&yaml("deploy/kured/daemonset-flags.yaml")[0]).args;
    let own = [
        "--force-reboot",
        "--lock-ttl=1h",
        "--lock-release-delay=1m",
        "--start-time=2",
        "--end-time=4",
        "--time-zone=CET",
    ];
    for args in [Value::Null, json!(own)] {
        let mut set = find(&yaml("tests/fixtures/kured-raw/kured.yaml"), "DaemonSet", "kured").clone();
        set["status"] = json!({"desiredNumberScheduled": 3, "numberReady": 3});
        set["spec"]["template"]["spec"]["containers"][0]["image"] = json!("kured:1.23.0");
        if args.is_array() {
            set["spec"]["template"]["spec"]["containers"][0]["args"] = args;
        }
        let report = init_with("daemonsets.yaml", json!([set]));
        let mut commands =
            report["steps"].as_array().expect("steps").iter().filter_map(|step| step["lines"][0].as_str());
        let command = commands.find(|line| line.contains(" daemonset kured ")).expect("a patch for kured");
        let (_folder, path) = folder(&[("kured.json", &set.to_string())]);
        let local = command.replace(" daemonset kured ", &format!(" --local -o yaml -f '{path}/kured.json' "));
        let mut expected = container(&set);
        expected.args.extend(shipped.clone());
        let [found, expected] =
            [container(&objects(&local)[0]), expected].map(|each| Flags::from_container(&each, Some("n1")));
        // The shipped days only spell the default differently.
        for flag in Flag::ALL.iter().filter(|flag| **flag != Flag::RebootDays) {
            assert_eq!(found.format_value(*flag), expected.format_value(*flag), "{flag}: {command}");
        }
    }
}

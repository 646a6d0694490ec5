//! Renders the chart with Helm, and compares it with the kustomize paths.

use std::collections::BTreeMap;
use std::process::Command;

use maint_core::config::Settings;
use serde_json::{Value, json};

use crate::support::{folder, maint, root};
use crate::tidy::read_text;

/// Objects by `Kind/namespace/name`.
pub(super) type Objects = BTreeMap<String, Value>;

const CHECK_JOB: &str = "Job/maint/maint-check-image-and-config";
const CHECK_CONFIG: &str = "ConfigMap/maint/maint-check-image-and-config";
const UNINSTALL_JOB: &str = "Job/maint/maint-uninstall";

/// Runs a program without a cluster. Returns its output, or its error message.
pub(super) fn run(program: &str, arguments: &[&str]) -> Result<String, String> {
    let output = Command::new(program).args(arguments).env("KUBECONFIG", "/dev/null").current_dir(root()).output();
    let output = output.unwrap_or_else(|error| panic!("cannot run {program}: {error}"));
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

/// The configuration's name loses its hash, which each tool computes differently.
pub(super) fn objects(text: &str) -> Objects {
    let text = regex::Regex::new(r"maint-config-\w{10}").expect("a pattern").replace_all(text, "maint-config");
    let mut objects = Objects::new();
    for object in serde_saphyr::from_multiple::<Value>(&text).expect("YAML").into_iter().filter(Value::is_object) {
        let parts = [&object["kind"], &object["metadata"]["namespace"], &object["metadata"]["name"]];
        let key = parts.map(|part| part.as_str().unwrap_or_default()).join("/");
        assert!(objects.insert(key.clone(), object).is_none(), "{key} appears twice");
    }
    objects
}

fn template(namespace: &str, values: &Value) -> Result<String, String> {
    template_with(namespace, values, &[])
}

fn template_with(namespace: &str, values: &Value, flags: &[&str]) -> Result<String, String> {
    let (_folder, path) = folder(&[("values.json", &values.to_string())]);
    let (file, image) = (format!("--values={path}/values.json"), "--set=image.repository=maint");
    let arguments = ["template", "any", "deploy/chart", "--kube-version=1.31.0", "-n", namespace, &file, image];
    run("helm", &[arguments.as_slice(), flags].concat())
}

/// The lines of Helm's notes that name an overridden setting.
pub(super) fn overridden(namespace: &str, values: &Value) -> Vec<String> {
    let (_folder, path) = folder(&[("values.json", &values.to_string())]);
    let (file, image) = (format!("--values={path}/values.json"), "--set=image.repository=maint");
    let output = run("helm", &["install", "any", "deploy/chart", "--dry-run=client", "-n", namespace, &file, image]);
    let output = output.expect("the chart renders");

    let (_, notes) = output.split_once("\nNOTES:\n").expect("notes");
    let lines: Vec<String> =
        notes.lines().filter(|line| line.contains(" is overridden by ")).map(|line| line.trim().to_owned()).collect();
    assert_eq!(notes.contains("WARNING"), !lines.is_empty(), "{notes}");
    lines
}

pub(super) fn chart(namespace: &str, values: &Value) -> Objects {
    objects(&template(namespace, values).expect("the chart renders"))
}

pub(super) fn settings(objects: &Objects, namespace: &str) -> Settings {
    let text = objects[&format!("ConfigMap/{namespace}/maint-config")]["data"]["maint.toml"].as_str().expect("TOML");
    Settings::parse(text, "maint.toml").unwrap_or_else(|errors| panic!("{}\n{text}", errors.render(false)))
}

/// These settings, with the checks that the chart turns on by default.
fn with_checks(text: &str) -> Settings {
    let mut settings = Settings::parse(text, "expected").expect("valid settings");
    (settings.canary.enabled, settings.drain.pre_pull) = (true, true);
    settings
}

fn kustomize(resources: &[&str], components: &[&str]) -> Objects {
    let (folder, path) = folder(&[]);
    std::os::unix::fs::symlink(root().join("deploy"), folder.path().join("deploy")).expect("a link");
    let paths = |names: &[&str]| names.iter().map(|name| format!("deploy/{name}")).collect::<Vec<_>>();
    let overlay = json!({"resources": paths(resources), "components": paths(components)});
    std::fs::write(folder.path().join("kustomization.yaml"), overlay.to_string()).expect("written");
    objects(&run("kubectl", &["kustomize", &path]).expect("the overlay renders"))
}

pub(super) fn all_switches() -> Value {
    let on = json!({"enabled": true});
    json!({"kured": on, "monitoring": on, "actions": on, "canary": on, "hooks": on, "corednsFloor": on, "podLog": {"enabled": true, "image": "pause:3.10"}})
}

/// Removes what the chart knows and kustomize must find out: the service's username and the configuration. The cluster
/// case `policies` tests both forms.
fn remove_policy_inputs(objects: &mut Objects) {
    let is_policy = |(key, _): &(String, Value)| key.starts_with("Validating");
    let (policies, others): (Objects, Objects) = std::mem::take(objects).into_iter().partition(is_policy);
    *objects = others;
    for (key, mut object) in policies {
        object["metadata"]["namespace"].take();
        let spec = &mut object["spec"];
        for field in ["paramKind", "paramRef"] {
            spec[field].take();
        }
        for list in ["matchConditions", "variables"] {
            let inputs = ["is-the-service", "ownImages", "allowed", "hasRareEscapes"];
            let entries = spec[list].as_array_mut().into_iter().flatten();
            for entry in entries.filter(|entry| inputs.iter().any(|name| entry["name"] == *name)) {
                entry["expression"].take();
            }
        }
        objects.insert(key.replace("/maint/", "//"), object);
    }
    objects.get_mut("ConfigMap/maint/maint-config").expect("a configuration")["metadata"]["annotations"].take();
}

#[test]
#[ignore = "needs helm and kubectl"]
fn the_chart_equals_the_kustomize_paths() {
    let without_checks = json!({"canary": {"enabled": false}, "prePull": {"enabled": false}});
    let rows = [
        (without_checks.clone(), kustomize(&["base"], &[])),
        (json!({}), kustomize(&["base", "canary"], &[])),
        (json!({"probeToken": {"enabled": true}}), kustomize(&["base", "canary"], &["probe-token"])),
        // Without the policies, there is no permission to patch pods either.
        (json!({"admissionPolicies": {"enabled": false}}), kustomize(&["base", "canary", "surge"], &["no-policies"])),
        (
            json!({"surge": {"enabled": true}, "steering": {"enabled": true}}),
            kustomize(&["base", "canary", "surge"], &["steering"]),
        ),
        (
            all_switches(),
            kustomize(&["base", "actions", "canary", "hooks", "coredns-floor", "monitoring"], &["kured", "pod-log"]),
        ),
    ];
    for (mut values, mut expected) in rows {
        values["uninstall"] = json!({"keepHistory": false});
        let mut found = chart("maint", &values);
        // Helm creates the release's namespace, and only the chart has the hooks and their objects.
        expected.remove("Namespace//maint").expect("the namespace");
        let hook = [UNINSTALL_JOB, "ServiceAccount/maint/maint-uninstall", CHECK_JOB, CHECK_CONFIG];
        for key in hook.into_iter().chain(["ClusterRoleBinding//maint-operator", "RoleBinding/maint/maint-operator"]) {
            found.remove(key).expect(key);
        }
        if let Some(binding) = found.get_mut("ClusterRoleBinding//maint-surge") {
            let hook = binding["subjects"].as_array_mut().and_then(Vec::pop).expect("a subject");
            assert_eq!(hook["name"], "maint-uninstall");
        }
        let container = &mut found.get_mut("Deployment/maint/maint").expect("a Deployment")["spec"]["template"]["spec"]
            ["containers"][0];
        // This is the API server's default.
        assert_eq!(
            container.as_object_mut().and_then(|all| all.remove("imagePullPolicy")),
            Some(json!("IfNotPresent"))
        );
        for objects in [&mut found, &mut expected] {
            objects.get_mut("ConfigMap/maint/maint-config").expect("a configuration")["data"].take();
            remove_policy_inputs(objects);
        }
        assert_eq!(found.keys().collect::<Vec<_>>(), expected.keys().collect::<Vec<_>>());
        for (key, object) in &expected {
            assert_eq!(&found[key], object, "{key}");
        }
    }
    assert_eq!(settings(&chart("maint", &without_checks), "maint"), Settings::default());
}

#[test]
#[ignore = "needs helm"]
fn the_canary_and_the_pulls_are_on_unless_they_are_turned_off() {
    let rows = [
        (json!({}), (true, true)),
        // As in the values that `maint init` of release 0.7.0 wrote.
        (json!({"canary": {"enabled": false}, "prePull": {"enabled": true}}), (false, true)),
        // As with `--reuse-values` from a release without the pulls.
        (json!({"prePull": null}), (true, false)),
        (json!({"configToml": "canary.enabled = false\ndrain.pre_pull = false"}), (false, false)),
    ];
    for (values, expected) in rows {
        let objects = chart("maint", &values);
        let found = settings(&objects, "maint");
        assert_eq!((found.canary.enabled, found.drain.pre_pull), expected, "{values}");
        assert!(objects.contains_key("RoleBinding/maint-canary/maint"), "{values}");
    }
}

#[test]
#[ignore = "needs helm"]
fn every_object_follows_the_chosen_names() {
    let mut values = all_switches();
    values["kured"] = json!({"enabled": true, "name": "reboots", "namespace": "system"});
    values["actions"]["namespace"] = json!("root-pods");
    values["podLog"]["namespace"] = json!("idle-pods");
    values["networkPolicy"] = json!({"enabled": true});
    values["monitoring"] = json!({"enabled": true, "labels": {"release": "prometheus"}});
    // In the last two namespaces, the release's Role has the same name as another one.
    for namespace in ["ops", "system", "default"] {
        let objects = chart(namespace, &values);
        let text = json!(objects).to_string();
        for old in ["maint", "maint-actions", "maint-probe"] {
            assert!(!text.contains(&format!("\"namespace\":\"{old}\"")), "{namespace}: an object is in {old}");
        }
        let has_rule = |key: &str, rule: &str| objects[key]["rules"].to_string().contains(rule);
        assert!(has_rule("Role/system/maint", "\"resourceNames\":[\"reboots\"]"));
        assert!(has_rule(&format!("Role/{namespace}/maint"), "leases") && has_rule("Role/default/maint", "events"));
        let bound = maint_core::state::installation::bound_namespaces(&objects["ClusterRoleBinding//maint"]);
        assert_eq!(Vec::from_iter(bound), [namespace]);
        assert_eq!(objects["RoleBinding/root-pods/maint"]["subjects"][0]["namespace"], namespace);
        let policy = &objects[&format!("NetworkPolicy/{namespace}/maint")]["spec"]["ingress"][0]["from"];
        let peer = |name| json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}}});
        assert_eq!(policy, &json!([peer("system"), peer("monitoring")]));
        let monitor = &objects[&format!("ServiceMonitor/{namespace}/maint")];
        assert_eq!(monitor["metadata"]["labels"]["release"], "prometheus");
        let rules = &objects[&format!("PrometheusRule/{namespace}/maint")]["spec"]["groups"][0]["rules"];
        assert_eq!(rules[0]["labels"]["namespace"], namespace);
        let service = &objects[&format!("Service/{namespace}/maint")];
        assert_eq!(monitor["spec"]["selector"]["matchLabels"], service["metadata"]["labels"]);

        let expected = format!(
            "namespace = '{namespace}'\ntrusted_namespaces = ['system']\n\
             action.pod = {{ enabled = true, namespace = 'root-pods' }}\n\
             kured.sentinel = {{ enabled = true, namespace = 'root-pods' }}\n\
             matrix = {{ probe = 'pod-log', pod_log_namespace = 'idle-pods' }}"
        );
        assert_eq!(settings(&objects, namespace), with_checks(&expected));
    }
}

#[test]
#[ignore = "needs helm"]
fn egress_is_limited_only_on_request() {
    let limiting = |policy: Value| {
        let mut values = all_switches();
        values["networkPolicy"] = policy;
        let mut objects = chart("ops", &values);
        objects.retain(|_, object| object["spec"]["policyTypes"].to_string().contains("Egress"));
        objects
    };
    let rule = json!({"ports": [{"port": 6443}]});
    // The second is as with `--reuse-values` from a release without the value.
    for policy in [json!({"enabled": true}), json!({"enabled": true, "egress": null}), json!({"egress": [rule]})] {
        assert_eq!(limiting(policy), Objects::new());
    }
    let policies = limiting(json!({"enabled": true, "egress": [rule]}));
    let dns = json!({"ports": [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]});
    let objects = chart("ops", &all_switches());
    let labels = |key: &str| objects[key]["spec"]["template"]["metadata"]["labels"].clone();
    let canary = super::kyverno::pods().into_iter().find(|pod| pod["metadata"]["namespace"] == "maint-canary");
    let rows = [
        ("ops", labels("Deployment/ops/maint"), json!([dns, rule])),
        ("ops", labels("Job/ops/maint-uninstall"), json!([dns, rule])),
        ("maint-canary", canary.expect("a canary")["metadata"]["labels"].take(), json!([dns])),
        // The policy `maint-hook-jobs` requires this label.
        ("maint-hooks", json!({"app.kubernetes.io/managed-by": "maint"}), json!([dns, rule])),
    ];
    for (namespace, labels, rules) in rows {
        let spec = &policies[&format!("NetworkPolicy/{namespace}/maint-egress")]["spec"];
        let selector = &spec["podSelector"]["matchExpressions"][0];
        let label = &labels[selector["key"].as_str().expect("a key")];
        assert!(selector["values"].as_array().expect("a list").contains(label), "{labels}: {selector}");
        assert_eq!(spec["egress"], rules, "{labels}");
    }
}

#[test]
#[ignore = "needs helm"]
fn surge_and_steering_follow_the_settings_of_the_user() {
    let on = json!({"enabled": true});
    let (own, all) = ("{ name = 'a', pods = 'app=a', order = 5 }", "{ name = 'surge-all', surge = true }");
    let rules = |rules: &str| format!("drain.rules = [{rules}]");
    // Values, the expected settings, and whether the policy admits the taint.
    let rows = [
        // As with `--reuse-values` from a release without these values.
        (json!({"surge": null, "steering": null}), String::new(), false),
        (json!({"surge": on, "steering": on}), format!("drain.steer = true\n{}", rules(all)), true),
        (json!({"surge": on, "configToml": rules(own)}), rules(&format!("{own}, {all}")), false),
        (json!({"surge": on, "configToml": rules(all)}), rules(all), false),
        (json!({"steering": on, "config": {"drain": {"steer": false}}}), String::new(), false),
        (json!({"config": {"drain": {"steer": true}}}), "drain.steer = true".to_owned(), true),
    ];
    for (values, expected, admits_taint) in rows {
        let objects = chart("maint", &values);
        assert_eq!(settings(&objects, "maint"), with_checks(&expected), "{values}");
        assert_eq!(objects.contains_key("ClusterRole//maint-surge"), values["surge"] == on, "{values}");
        let variable = &objects["ValidatingAdmissionPolicy//maint-nodes"]["spec"]["variables"][1];
        assert_eq!(variable, &json!({"name": "steering", "expression": admits_taint.to_string()}), "{values}");
    }
    // The policy limits every account that has the permission.
    let objects = chart("ops", &json!({"surge": on}));
    let condition = objects["ValidatingAdmissionPolicy//maint-surge"]["spec"]["matchConditions"].to_string();
    for subject in objects["ClusterRoleBinding//maint-surge"]["subjects"].as_array().expect("a list") {
        let [namespace, name] = ["namespace", "name"].map(|key| subject[key].as_str().expect("text"));
        assert!(condition.contains(&format!("'system:serviceaccount:{namespace}:{name}'")), "{subject}: {condition}");
    }
}

#[test]
#[ignore = "needs helm"]
fn slacks_url_adds_its_receiver_once() {
    let receiver = |name: &str, key: &str| format!("{{ name = '{name}', url_file = '/etc/maint/secrets/{key}' }}");
    let slack = |receivers: &[&str]| format!("notify.slack = [{}]", receivers.join(", "));
    let (added, own) = (receiver("slack", "slack-url"), receiver("ops", "slack-url"));
    let (other, same_name) = (receiver("ops", "slack-url-2"), receiver("slack", "team"));
    let as_webhook = format!("notify.webhook = [{own}]");

    // The URL, the user's settings, and the result.
    let rows = [
        ("https://slack.example/a", String::new(), slack(&[&added])),
        ("", String::new(), String::new()),
        ("https://slack.example/a", slack(&[&own]), slack(&[&own])),
        ("https://slack.example/a", as_webhook.clone(), as_webhook),
        ("https://slack.example/a", slack(&[&other]), slack(&[&other, &added])),
        ("https://slack.example/a", slack(&[&same_name]), slack(&[&same_name, &receiver("slack-url", "slack-url")])),
    ];
    for (url, config, expected) in rows {
        let objects = chart("maint", &json!({"secrets": {"slack-url": url}, "configToml": config}));
        assert_eq!(settings(&objects, "maint"), with_checks(&expected), "{config}");
    }
}

#[test]
#[ignore = "needs helm"]
fn the_page_is_exposed_only_on_request() {
    let peers = json!([{"podSelector": {"matchLabels": {"app": "proxy"}}}]);
    let rows = [
        (json!({"from": peers}), json!(["serve"]), false),
        (json!({"enabled": false, "expose": true}), json!(["serve", "--page-listen=off"]), false),
        (
            json!({"expose": true, "hosts": ["maint.example"], "from": peers}),
            json!(["serve", "--page-listen=[::]:8081", "--page-host=maint.example"]),
            true,
        ),
    ];
    for (page, arguments, exposed) in rows {
        let objects = chart("maint", &json!({"page": page, "networkPolicy": {"enabled": true}}));
        assert_eq!(objects["Deployment/maint/maint"]["spec"]["template"]["spec"]["containers"][0]["args"], arguments);
        assert_eq!(objects.contains_key("Service/maint/maint-page"), exposed, "{page}");
        assert_eq!(objects["NetworkPolicy/maint/maint"]["spec"]["ingress"][1]["from"] == peers, exposed, "{page}");
    }
}

#[test]
#[ignore = "needs helm"]
fn the_configuration_keeps_its_types_and_restarts_the_pods() {
    let shipped = read_text(&root().join("config/maint.toml"));
    let text = "mode = 'auto'\nrun.drain_timeout_seconds = 604800\ngates.coredns-hpa = 'off'\ncanary.always_pull = true\n\
        run.return_timeout_seconds = '45m'\ncanary.enabled = true\n\
        windows = [{ name = 'a', days = ['mon'], start = '23:30', duration = '5h', zone = 'UTC' }]\n\
        drain.rules = [{ name = 'a', pods = 'app=a', order = -5 }]";
    let config = json!(text.parse::<toml::Table>().expect("TOML"));
    let rows =
        [json!({"config": config}), json!({"configToml": text}), json!({"configToml": shipped, "config": config})];
    for values in &rows {
        assert_eq!(settings(&chart("maint", values), "maint"), with_checks(text));
    }
    let pods = |values: &Value| {
        let text = template("maint", values).expect("the chart renders");
        text.split("\n---\n").find(|part| part.contains("\nkind: Deployment\n")).expect("a Deployment").to_owned()
    };
    assert_ne!(pods(&json!({})), pods(&rows[0]));
}

#[test]
#[ignore = "needs helm"]
fn the_notes_name_each_key_that_config_overrides() {
    let text = "mode = 'approve'\ntrusted_namespaces = ['a', 'b']\ndrain.steer = true\n\
        run = { drain_timeout_seconds = 6048000, sweeps = 2 }\naction.pod.command = ['reboot']\n\
        [[windows]]\nname = 'a'\ndays = ['sat']\nstart = '02:00'\nend = '05:00'\nzone = 'UTC'";
    let same = json!(text.parse::<toml::Table>().expect("TOML"));
    let mut daily = same["windows"].clone();
    daily[0]["days"] = json!(["mon-sun"]);

    let rows: [(Value, &[&str]); 8] = [
        (json!({}), &[]),
        (same, &[]),
        (json!({"cluster_name": "home", "run": {"go_seconds": 20}, "drain": {}}), &[]),
        (json!({"mode": "auto", "windows": daily}), &["mode", "windows"]),
        (json!({"run": {"sweeps": 3, "drain_timeout_seconds": 6_048_000}}), &["run.sweeps"]),
        (json!({"action": {"pod": {"command": ["reboot", "-f"]}}}), &["action.pod.command"]),
        (json!({"trusted_namespaces": ["a"]}), &["trusted_namespaces"]),
        // An empty value wins too.
        (json!({"drain": {"steer": false}, "windows": []}), &["drain.steer", "windows"]),
    ];
    for (config, keys) in rows {
        let expected: Vec<String> = keys.iter().map(|key| format!("{key} is overridden by config")).collect();
        assert_eq!(overridden("maint", &json!({"configToml": text, "config": config})), expected, "{config}");
    }

    let both = json!({"configToml": "mode = 'approve'", "config": {"mode": "auto"}});
    assert_eq!(settings(&chart("maint", &both), "maint"), with_checks("mode = 'auto'"));
}

#[test]
#[ignore = "needs helm"]
fn the_notes_name_each_key_that_the_chart_overrides() {
    let text = "namespace = 'maint'\naction.pod.namespace = 'a'\nkured.sentinel.namespace = 'maint-actions'\n\
        matrix = { probe = 'node-proxy', pod_log_namespace = 'b' }";
    assert_eq!(overridden("maint", &json!({"configToml": text})), [""; 0]);

    let expected = [
        "action.pod.namespace is overridden by actions.namespace",
        "matrix.pod_log_namespace is overridden by podLog",
        "matrix.probe is overridden by podLog",
        "namespace is overridden by the release's namespace",
    ];
    for (form, value) in [("configToml", json!(text)), ("config", json!(text.parse::<toml::Table>().expect("TOML")))] {
        let mut values = all_switches();
        values[form] = value;
        assert_eq!(overridden("ops", &values), expected, "{form}");
    }
}

#[test]
#[ignore = "needs helm"]
fn only_a_single_node_gets_one_replica_that_tolerates_the_cordon() {
    let allows_self = json!({"config": {"run": {"allow_self": true}}});
    for (values, replicas, tolerates) in [(json!({"singleNode": true}), 1, true), (allows_self, 2, false)] {
        let objects = chart("maint", &values);
        let spec = &objects["Deployment/maint/maint"]["spec"];
        let found = spec["template"]["spec"]["tolerations"].to_string().contains("node.kubernetes.io/unschedulable");
        assert_eq!((&spec["replicas"], found), (&json!(replicas), tolerates), "{values}");
        let check = &objects[CHECK_JOB]["spec"]["template"]["spec"];
        assert_eq!(check["tolerations"], spec["template"]["spec"]["tolerations"], "{values}");
    }
}

#[test]
#[ignore = "needs helm"]
fn secrets_are_mounted_and_history_is_kept() {
    for (values, name) in
        [(json!({"secrets": {"url": "a"}}), "maint-notify"), (json!({"existingSecret": "own"}), "own")]
    {
        let objects = chart("maint", &values);
        let pod = &objects["Deployment/maint/maint"]["spec"]["template"]["spec"];
        assert_eq!(pod["volumes"][1]["secret"]["secretName"], name);
        assert_eq!(pod["containers"][0]["volumeMounts"][1]["mountPath"], "/etc/maint/secrets");
        let created = objects.get("Secret/maint/maint-notify").map(|secret| secret["data"].clone());
        assert_eq!(created, (name == "maint-notify").then(|| json!({"url": "YQ=="})));
        for (key, object) in &objects {
            let is_kept = object["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep";
            assert_eq!(is_kept, key.starts_with("CustomResourceDefinition/"), "{key}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn the_new_image_checks_the_new_configuration_before_an_upgrade() {
    let rows = [
        // The Secret of `secrets` is created after the hook.
        (json!({"secrets": {"url": "a"}, "config": {"notify": {"slack": [{"name": "a", "url_file": "/no/url"}]}}}), 0),
        (json!({"existingSecret": "own", "imagePullSecrets": [{"name": "pull"}]}), 0),
        (json!({"config": {"run": {"no_such_key": 1}}}), 1),
        // As with `--reuse-values` from a release without the hook.
        (json!({"configCheck": null}), 0),
    ];
    for (values, code) in rows {
        let found = objects(&template_with("maint", &values, &["--is-upgrade"]).expect("the chart renders"));
        let (job, config) = (&found[CHECK_JOB], &found[CHECK_CONFIG]);
        for hook in [job, config] {
            assert_eq!(hook["metadata"]["annotations"]["helm.sh/hook"], "pre-upgrade,pre-rollback");
        }
        assert_eq!(config["metadata"]["annotations"]["helm.sh/hook-weight"], "-1");
        assert_eq!(config["data"], found["ConfigMap/maint/maint-config"]["data"]);
        assert_eq!(job["spec"]["activeDeadlineSeconds"], 180);

        let pod = &job["spec"]["template"]["spec"];
        let service = &found["Deployment/maint/maint"]["spec"]["template"]["spec"];
        for field in ["/securityContext", "/imagePullSecrets", "/containers/0/image", "/containers/0/securityContext"] {
            assert_eq!(pod.pointer(field), service.pointer(field), "{field}");
        }
        // The admission policies allow the images of pods with the service's account.
        assert!(pod["serviceAccountName"].is_null() && pod["automountServiceAccountToken"] == false, "{pod}");
        assert_eq!(pod["volumes"][0]["configMap"]["name"], config["metadata"]["name"]);
        assert_eq!(pod["volumes"][1]["secret"]["secretName"], values["existingSecret"]);

        let (_folder, path) = folder(&[("maint.toml", config["data"]["maint.toml"].as_str().expect("TOML"))]);
        let container = &pod["containers"][0];
        let mount = container["volumeMounts"][0]["mountPath"].as_str().expect("a path");
        let arguments = container["args"].as_array().expect("a list").iter().filter_map(Value::as_str);
        let run = maint(&arguments.map(|argument| argument.replace(mount, &path)).collect::<Vec<_>>());
        assert_eq!((run.code, run.stderr.contains("no_such_key")), (code, code != 0), "{run}");
    }
    let without = chart("maint", &json!({"configCheck": {"enabled": false}}));
    assert!(!without.contains_key(CHECK_JOB) && !without.contains_key(CHECK_CONFIG));
}

/// Flux's helm-controller panics when a hook with this annotation fails.
#[test]
#[ignore = "needs helm"]
fn a_failed_hook_prints_its_log_except_with_flux() {
    let with_log = |text: Result<String, String>| -> Vec<String> {
        let mut found = objects(&text.expect("the chart renders"));
        assert!(found.contains_key(CHECK_JOB) && found.contains_key(UNINSTALL_JOB));
        found.retain(|_, object| object["metadata"]["annotations"]["helm.sh/hook-output-log-policy"] == "hook-failed");
        found.into_keys().collect()
    };
    assert_eq!(with_log(template("maint", &json!({}))), [CHECK_JOB, UNINSTALL_JOB]);
    assert_eq!(with_log(template_with("maint", &json!({}), &["--api-versions=helm.toolkit.fluxcd.io/v2"])), [""; 0]);

    // A cluster that Flux manages from outside lacks that API.
    let (_folder, path) = folder(&[]);
    run("helm", &["package", "deploy/chart", "--version=1.0.0+abc", "--destination", &path]).expect("a package");
    let (package, image) = (format!("{path}/maint-1.0.0+abc.tgz"), "--set=image.repository=maint");
    assert_eq!(with_log(run("helm", &["template", &package, "--kube-version=1.31.0", "-n", "maint", image])), [""; 0]);
}

#[test]
#[ignore = "needs helm"]
fn bad_values_are_rejected() {
    let rows = [
        (json!({"kurd": {"enabled": true}}), "kurd"),
        (json!({"replicas": 0}), "replicas"),
        (json!({"config": {"gates": {"gitops": false}}}), "gitops"),
        (json!({"configToml": "mode ="}), "configToml is not valid TOML"),
        (json!({"canary": {"enabled": false}, "config": {"canary": {"enabled": true}}}), "set canary.enabled=true"),
        (json!({"configToml": "[[hooks]]\npost.job.image = 'i'"}), "set hooks.enabled=true"),
        (json!({"configToml": "[[drain.rules]]\nname = 'a'\nsurge = true"}), "set surge.enabled=true"),
        (
            json!({"surge": {"enabled": true}, "admissionPolicies": {"enabled": false}}),
            "needs admissionPolicies.enabled",
        ),
        (json!({"secrets": {"a": "b"}, "existingSecret": "own"}), "either secrets or existingSecret"),
        (
            json!({"actions": {"enabled": true, "namespace": "kube-system"}}),
            "creates and deletes namespace kube-system",
        ),
    ];
    for (values, expected) in rows {
        let error = template("maint", &values).expect_err(expected);
        assert!(error.contains(expected), "{error}");
    }
    let error = run("helm", &["template", "deploy/chart", "--kube-version=1.31.0"]).expect_err("no image");
    assert!(error.contains("set image.repository"), "{error}");
    run("helm", &["lint", "--strict", "deploy/chart", "--set=image.repository=maint"]).expect("no warning");
}

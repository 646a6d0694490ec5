//! Tests the values and the steps for different clusters.

use serde_json::{Value, json};

use super::*;
use crate::api::SourceId::{DaemonSets, Deployments, HorizontalPodAutoscalers, Jobs, KuredPods, Nodes};
use crate::gates::testing::{World, dns_autoscaler, dns_deployment};
use crate::testing::{absent, now};
use crate::text::command::{ClusterOptions, Command, render};

const IMAGE: &str = "maint.invalid/maint:amd64-3f9c";

fn values_in(world: &mut World, image: Option<&str>, installed: Option<&Settings>, chart: Option<&str>) -> Values {
    let (facts, image) = (world.case().facts, image.map(|name| name.parse().expect("an image")));
    let init = InitInput { facts: &facts, namespace: "ops", context: None, zone: None, now: now() };
    values(&ValuesInput { init, image: image.as_ref(), prometheuses: &absent(), installed, chart })
}

fn values_of(world: &mut World) -> Values {
    values_in(world, Some(IMAGE), None, None)
}

/// The first word of each step.
fn outline(values: &Values) -> String {
    values.steps.iter().filter_map(|step| step.text.split(' ').next()).collect::<Vec<_>>().join(" ")
}

fn is_on(values: &Values, switch: &str) -> bool {
    values.text.contains(&format!("\n{switch}:\n  enabled: true\n"))
}

/// The step that connects kured, as one text.
fn kured_step(values: &Values) -> Option<String> {
    let step = values.steps.iter().find(|step| step.text.starts_with("Connect kured"))?;
    Some(format!("{}\n{}", step.text, step.lines.iter().map(Command::line).collect::<Vec<_>>().join("\n")))
}

/// A cluster whose kured has these labels and arguments. With the label `release`, Helm has installed it.
fn with_kured(labels: Value, args: Value) -> World {
    let mut world = World::healthy().with_kured();
    let set = world.named(DaemonSets, "kured");
    if let Some(release) = labels.get("release") {
        set["metadata"]["annotations"] =
            json!({"meta.helm.sh/release-name": release, "meta.helm.sh/release-namespace": "infra"});
    }
    set["metadata"]["labels"] = labels;
    set["spec"]["template"]["spec"]["containers"][0]["args"] = args;
    world
}

#[test]
fn without_kured_its_lock_is_not_granted() {
    let values = values_of(&mut World::healthy());
    let switches = ["actions", "steering", "prePull", "kured", "corednsFloor", "monitoring", "canary", "surge"];
    assert_eq!(switches.map(|switch| is_on(&values, switch)), [true, true, true, false, false, false, true, true]);
    assert!(!values.config.settings.canary.always_pull);
    assert!(values.text.contains("tag: \"amd64-3f9c\"") && !values.text.contains("digest:"), "{}", values.text);
    assert_eq!((kured_step(&values), values.warnings), (None, Vec::new()));
}

#[test]
fn the_floor_is_set_only_where_nothing_else_scales_dns() {
    let other = |label: &str| {
        let mut deployment = dns_deployment(1);
        deployment["metadata"]["name"] = json!(label);
        deployment["spec"]["template"]["metadata"]["labels"]["k8s-app"] = json!(label);
        deployment
    };
    let mut own = dns_autoscaler();
    own["metadata"]["labels"] = json!({"app.kubernetes.io/part-of": "maint", "app.kubernetes.io/managed-by": "Helm"});
    // The DNS replicas, another Deployment, the autoscaler, whether the floor is on, and whether its gate only warns.
    let rows = [
        (1, "metrics-server", None, true, false),
        (1, "other", None, true, true),
        (2, "other", None, false, false),
        (1, "coredns-autoscaler", None, false, false),
        (1, "metrics-server", Some(dns_autoscaler()), false, false),
        (2, "metrics-server", Some(own), true, false),
    ];
    for (replicas, label, autoscaler, has_floor, warns) in rows {
        let mut world = World::healthy();
        world.set(Deployments, &[dns_deployment(replicas), other(label)]);
        world.set(HorizontalPodAutoscalers, autoscaler.as_slice());
        let values = values_of(&mut world);
        let found = (is_on(&values, "corednsFloor"), values.text.contains("\n  coredns-hpa = \"warn\"\n"));
        assert_eq!(found, (has_floor, warns), "{replicas} {label}: {}", values.text);
        let is_resolved = values.resolved.contains(&Reason::CoreDNSReplicasInsufficient);
        assert_eq!(is_resolved, has_floor && replicas == 1, "{replicas} {label}");
    }
}

#[test]
fn one_node_gets_one_replica_and_no_floor() {
    let mut world = World::healthy();
    world.of(Nodes).truncate(1);
    world.set(Deployments, &[dns_deployment(1)]);
    world.set(HorizontalPodAutoscalers, &[]);
    let values = values_of(&mut world);
    assert!(values.text.contains("\nsingleNode: true\n") && !is_on(&values, "corednsFloor"), "{}", values.text);
}

#[test]
fn talos_gets_no_action_and_the_supported_command() {
    let mut world = with_kured(json!({}), json!([]));
    for node in world.of(Nodes) {
        node["status"]["nodeInfo"]["osImage"] = json!("Talos (v1.11.0)");
    }
    let values = values_of(&mut world);
    assert!(!is_on(&values, "actions") && values.config.text.contains("talosctl reboot"), "{}", values.text);
    let [push, _, reboot] = values.steps.as_slice() else { panic!("{:#?}", values.steps) };
    assert!(
        push.text.contains("registry") && reboot.lines[0].line().contains("-- talosctl reboot"),
        "{:#?}",
        values.steps
    );
}

#[test]
fn the_values_name_the_daemon_set_with_the_lock() {
    let mut world = with_kured(json!({}), json!(["--ds-name=reboots", "--ds-namespace=kured"]));
    world.named(DaemonSets, "kured")["metadata"] = json!({"name": "reboots", "namespace": "kured"});
    let text = values_of(&mut world).text;
    assert!(text.contains("\nkured:\n  enabled: true\n  name: \"reboots\"\n  namespace: \"kured\"\n"), "{text}");

    let values = values_of(&mut with_kured(json!({}), json!(["--ds-name=gone"])));
    assert!(!is_on(&values, "kured") && values.warnings[0].contains("does not exist"), "{:?}", values.warnings);
}

#[test]
fn the_flags_have_the_form_in_which_kured_was_installed() {
    let chart = json!({"helm.sh/chart": "kured-5.6.1", "release": "boot"});
    let with = |labels: &Value, key: &str| {
        let mut labels = labels.clone();
        labels[key] = json!("infra");
        labels
    };
    let rows = [
        (json!({}), "\nkubectl -n kube-system patch daemonset kured --type json -p '["),
        (
            chart.clone(),
            "\nhelm upgrade boot kured --repo https://kubereboot.github.io/charts --version 5.6.1 -n infra --reuse-values",
        ),
        (json!({"helm.sh/chart": "kured-5.6.1"}), "values of its chart:\nconfiguration: {"),
        (with(&chart, "helm.toolkit.fluxcd.io/name"), "HelmRelease infra:\nconfiguration: {"),
        (with(&chart, "argocd.argoproj.io/instance"), "Application:\nconfiguration: {"),
        (with(&json!({}), "kustomize.toolkit.fluxcd.io/name"), "Kustomization infra:\nargs: ["),
        (with(&json!({}), "objectset.rio.cattle.io/hash"), "auto-deployed manifest:\nargs: ["),
    ];
    for (labels, expected) in rows {
        let args = json!(["--lock-ttl=1h", "--concurrency=2", "--notify-url=slack://secret"]);
        let step = kured_step(&values_of(&mut with_kured(labels, args))).expect("a step");
        assert!(step.contains(expected) && step.contains("http://maint.ops.svc/kured/$(KURED_NODE_ID)"), "{step}");
        assert!(step.contains("--lock-ttl=0") || step.contains(r#""lockTtl":"0""#), "{step}");
        assert!(!["secret", "concurrency", "23:59"].iter().any(|part| step.contains(part)), "{step}");
    }
    let mut world = with_kured(chart, json!([]));
    world.set(
        Jobs,
        &[json!({"metadata": {"name": "helm-install-boot", "namespace": "kube-system"}, "spec": {}, "status": {}})],
    );
    assert!(kured_step(&values_of(&mut world)).is_some_and(|step| step.contains("HelmChart boot:\nconfiguration: {")));

    let values =
        values_of(&mut with_kured(json!({}), json!(["--prometheus-url=http://maint.ops/kured/$(KURED_NODE_ID)"])));
    assert_eq!((kured_step(&values), values.resolved), (None, Vec::new()), "its long period stays an obstacle");
}

#[test]
fn a_kured_on_the_host_network_also_gets_a_dns_policy() {
    let mut world = with_kured(json!({}), json!([]));
    assert!(kured_step(&values_of(&mut world)).is_some_and(|step| !step.contains("dnsPolicy")));
    for pod in world.of(KuredPods) {
        pod["spec"]["hostNetwork"] = json!(true);
        pod["spec"]["dnsPolicy"] = json!("ClusterFirst");
    }
    let step = kured_step(&values_of(&mut world)).expect("a step");
    let patch = r#"--type merge -p '{"spec":{"template":{"spec":{"dnsPolicy":"ClusterFirstWithHostNet"}}}}'"#;
    assert!(step.contains(patch) && step.contains("--prometheus-url"), "{step}");

    // The review comes after that step, so it must not find the policy that the step replaces.
    let mut case = world.case();
    crate::setup::init::assume_connected(&mut case.facts, &case.settings);
    let policies: Vec<&str> = case.facts.kured_pods.valid().map(|pod| pod.resolver.policy.as_str()).collect();
    assert_eq!(policies, ["ClusterFirstWithHostNet"; 3]);
}

#[test]
fn without_kured_the_uptime_is_offered_as_a_trigger() {
    for (mut world, is_offered) in [(World::healthy(), true), (World::healthy().with_kured(), false)] {
        let Values { config, steps, .. } = values_of(&mut world);
        assert_eq!(steps.iter().any(|step| step.text.contains("max_uptime")), is_offered, "{steps:#?}");
        let enabled = config.text.replace("# [requests]\n# ", "[requests]\n");
        assert_eq!(crate::testing::settings(&enabled) != config.settings, is_offered, "{enabled}");
    }
}

#[test]
fn commands_reach_the_same_cluster_and_keep_text_as_text() {
    let mut world = with_kured(json!({"chart": "kured-1;id", "release": "a'\n$(id)"}), json!([]));
    let options = ClusterOptions { context: Some("`id`".to_owned()), ..ClusterOptions::default() };
    let steps = values_of(&mut world).steps;
    let lines = steps.iter().skip(1).flat_map(|step| &step.lines);
    let lines: Vec<String> = lines.map(|line| render(&line.to_string(), &options).into_owned()).collect();
    let [install, kured, wait, reboot, _] = lines.as_slice() else { panic!("{lines:#?}") };
    assert!(
        install.starts_with("helm --kube-context '`id`' upgrade --install maint deploy/chart -n ops "),
        "{install}"
    );
    assert_eq!(reboot, "maint --context '`id`' reboot NODE");
    assert!(kured.contains(r"'`id`' upgrade 'a'\''\n$(id)' kured ") && kured.contains(" '1;id' "), "{kured}");
    assert_eq!(wait, "kubectl --context '`id`' -n kube-system rollout status daemonset kured");
}

#[test]
fn a_window_of_kured_that_is_too_short_is_told() {
    let values = values_of(&mut with_kured(json!({}), json!(["--start-time=3", "--end-time=3:10"])));
    assert!(values.config.settings.windows.is_empty(), "{}", values.text);
    assert!(values.warnings.iter().any(|warning| warning.contains("no valid window")), "{:?}", values.warnings);
}

#[test]
fn a_change_in_git_is_followed_by_a_step_that_waits() {
    let mut world = with_kured(json!({"kustomize.toolkit.fluxcd.io/name": "infra"}), json!([]));
    let values = values_of(&mut world);
    assert_eq!(outline(&values), "Load Read Connect Once Reboot For");
    assert_eq!(values.steps[3].lines, ["kubectl -n kube-system rollout status daemonset kured"]);
}

#[test]
fn a_released_chart_brings_its_image() {
    let values = values_in(&mut World::healthy(), None, None, Some("oci://registry.example/charts/maint"));
    assert!(!values.text.contains("\nimage:") && !values.text.contains("deploy/"), "{}", values.text);
    assert_eq!(outline(&values), "Read Reboot For");
    let chart = format!(" maint oci://registry.example/charts/maint --version {} ", crate::state::VERSION);
    assert!(values.steps[0].lines[0].line().contains(&chart), "{:?}", values.steps);
}

#[test]
fn an_installation_gets_only_the_steps_that_remain() {
    let mut world = with_kured(json!({}), json!([]));
    let mut installed = Settings { image: Some(IMAGE.to_owned()), namespace: "ops".to_owned(), ..Settings::default() };
    let values = values_in(&mut world, None, Some(&installed), None);
    assert_eq!(outline(&values), "Connect Reboot For");
    assert!(values.text.contains("tag: \"amd64-3f9c\"") && is_on(&values, "surge"), "{}", values.text);
    let upgrade = values_in(&mut world, Some("maint.invalid/maint:new"), Some(&installed), None);
    assert_eq!(outline(&upgrade), "Load Copy Connect Reboot For");

    let run = json!({"metadata": {"name": "r"}, "spec": {"nodeName": "worker2"}, "status": {"phase": "Succeeded"}});
    world.set(crate::api::SourceId::Maintenances, &[run]);
    world.named(Nodes, "worker3")["status"]["images"] = json!([{"names": ["other:1"]}]);
    installed.mode = crate::config::Mode::Auto;
    installed.drain.enable_surge();
    let values = values_in(&mut world, None, Some(&installed), None);
    assert_eq!((outline(&values).as_str(), values.steps[0].lines.len()), ("Load Connect Check", 1));
    assert!(is_on(&values, "surge"), "{}", values.text);
}

#[test]
fn an_old_k3s_must_restart_to_import_the_image() {
    let mut world = World::healthy();
    for (node, version) in world.of(Nodes).iter_mut().zip(["v1.31.4+k3s1", "v1.31.5+k3s1", "v1.31.4"]) {
        node["status"]["nodeInfo"]["kubeletVersion"] = json!(version);
    }
    let text = values_of(&mut world).steps.remove(0).text;
    assert!(text.contains("restart the service of k3s or RKE2 on worker1, one node"), "{text}");
}

#[test]
fn the_first_step_and_a_warning_follow_from_the_image() {
    let mut world = World::healthy();
    world.named(Nodes, "worker2")["metadata"]["labels"]["kubernetes.io/arch"] = json!("arm64");
    let rows = [(None, "Build", false), (Some(IMAGE), "Load", true), (Some("registry.example/maint:1"), "Read", false)];
    for (image, first, warns) in rows {
        let Values { steps, warnings, .. } = values_in(&mut world, image, None, None);
        assert!(steps[0].text.starts_with(first), "{steps:#?}");
        assert_eq!(
            warnings.iter().any(|warning| warning.contains("cannot run on worker2 (arm64)")),
            warns,
            "{image:?}"
        );
    }
}

#[test]
fn each_node_loads_the_image_in_its_own_data_directory() {
    let mut world = World::healthy();
    for (node, arguments) in world.of(Nodes).iter_mut().zip(["[]", r#"["-d","/data/k3s"]"#, r#"["-d","/a b;id"]"#]) {
        node["status"]["nodeInfo"]["kubeletVersion"] = json!("v1.34.1+k3s1");
        node["metadata"]["annotations"] = json!({"k3s.io/node-args": arguments});
    }
    let lines = values_of(&mut world).steps.remove(0).lines;
    let copy = "maint-amd64-3f9c.tar";
    let expected = [("worker1", "/var/lib/rancher/k3s"), ("worker2", "/data/k3s"), ("worker3", "/a b;id")];
    let expected = expected.map(|(node, directory)| {
        let path = crate::text::quoted(&crate::text::quoted(&format!("{directory}/agent/images/{copy}")));
        Command::verbatim(format!(
            "scp target/maint-image.tar {node}:{copy} && ssh -t {node} sudo install -Dm644 {copy} {path}"
        ))
    });
    assert_eq!(lines, expected);
}

#[test]
fn variables_that_would_win_over_the_new_flags_are_removed() {
    let mut world = with_kured(json!({}), json!([]));
    let variables = &mut world.named(DaemonSets, "kured")["spec"]["template"]["spec"]["containers"][0]["env"];
    for (name, value) in [("KURED_PERIOD", "1h"), ("KURED_PROMETHEUS_URL", "http://a"), ("KURED_DRAIN_TIMEOUT", "15m")]
    {
        variables.as_array_mut().expect("a list").push(json!({"name": name, "value": value}));
    }
    let step = kured_step(&values_of(&mut world)).expect("a step");
    let command = "\nkubectl -n kube-system set env daemonset kured KURED_PROMETHEUS_URL- KURED_PERIOD-\n\
                   kubectl -n kube-system rollout status daemonset kured";
    assert!(step.contains("--period=10s") && step.ends_with(command), "{step}");
}

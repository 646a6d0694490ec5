//! Tests what the plan says before the confirmation.

use super::*;

fn warnings(world: &mut World) -> Vec<String> {
    let case = world.case();
    plan(&case).warnings(&case.facts, &case.settings, 900).iter().map(ToString::to_string).collect()
}

fn with_empty_dir(pod: Value, name: &str) -> Value {
    with(pod, json!({"spec": {"volumes": [{"name": name, "emptyDir": {}}]}}))
}

#[test]
fn a_pod_that_depends_on_its_node_is_named_with_the_cause() {
    let photos = || app("photos", "aaaaa");
    let imported = json!({"spec": {"containers": [{"name": "a", "image": "mine:1", "imagePullPolicy": "Never"}]}});
    let pinned = json!({"spec": {"nodeSelector": {"kubernetes.io/hostname": "worker2"}}});
    let rows = [
        (
            with_host_path(photos(), "/srv"),
            Some("shop/photos needs host path /srv on worker2; it starts there, or waits"),
        ),
        (
            with_host_path(photos(), "/dev/ttyUSB0"),
            Some("shop/photos needs device /dev/ttyUSB0 on worker2; it starts there, or waits"),
        ),
        (with(photos(), imported), Some("shop/photos needs image mine:1 on worker2; it starts there, or waits")),
        (
            with(with_host_path(photos(), "/srv"), json!({"spec": {"schedulerName": "other"}})),
            Some("shop/photos needs host path /srv on worker2, but will wait for you at the start"),
        ),
        (with(with_host_path(photos(), "/srv"), pinned), None),
        (with_host_path(photos(), "/var/log"), None),
    ];
    for (pod, expected) in rows {
        let is_imported = pod["spec"]["containers"][0]["imagePullPolicy"] == "Never";
        let mut found = warnings(&mut world(&[pod]));
        assert!(!is_imported || found.remove(0).contains("cannot pull again: mine:1; k3s keeps"));
        let is_right = match expected {
            Some(start) => matches!(&found[..], [only] if only.starts_with(start)),
            None => found.is_empty(),
        };
        assert!(is_right, "{expected:?}: {found:?}");
    }
}

#[test]
fn real_losses_come_first_and_scratch_space_has_no_note() {
    let mut pods: Vec<Value> = (0..12).map(|at| with_empty_dir(app(&format!("a{at}"), "aaaaa"), "tmp")).collect();
    // One of two replicas has no state of its own, and a pod with so brief a toleration cannot stay.
    let wiki = with_empty_dir(app("wiki", "aaaaa"), "uploads");
    pods.extend([with(wiki.clone(), json!({"metadata": {"name": "wiki-2", "uid": "wiki-2"}})), wiki]);
    let brief = json!({"spec": {"tolerations": [{"operator": "Exists", "tolerationSeconds": 30}]}});
    pods.push(with(owned_by("StatefulSet", "mongo", with_empty_dir(pod("mongo-0"), "data")), brief));
    let case = world(&pods).case();

    let found = plan(&case).warnings(&case.facts, &case.settings, 900);
    let [state, others] = &found[..] else { panic!("{found:?}") };
    assert!(state.to_string().starts_with("StatefulSet shop/mongo loses the data"), "{state}");
    assert_eq!(Warning::lines(&found)[1], "these lose their emptyDir or ephemeral volumes: shop/wiki (uploads)");
    assert!(!json!(others).to_string().contains("tmp"), "{others}");
}

#[test]
fn the_text_has_one_line_for_the_pods_that_return_and_none_for_scratch_space() {
    let [notes, photos] = ["notes", "photos"].map(|name| with_host_path(app(name, "aaaaa"), "/srv"));
    let case = world(&[notes, photos, with_empty_dir(app("web", "aaaaa"), "tmp")]).case();

    let found = plan(&case).warnings(&case.facts, &case.settings, 900);
    assert_eq!(found.len(), 2);
    assert_eq!(
        Warning::lines(&found),
        ["these need their nodes, to which maint returns them: shop/notes, shop/photos"]
    );
}

#[test]
fn an_ordered_set_with_several_members_is_named() {
    for (replicas, policy, is_named) in [(3, "OrderedReady", true), (1, "OrderedReady", false), (3, "Parallel", false)]
    {
        let mut world = world(&[member("cache", 0)]);
        world.of(StatefulSets).push(stateful_set("cache", replicas, policy));
        let found = warnings(&mut world).concat();
        assert_eq!(found.contains("first member needs peers"), is_named, "{found}");
    }
}

#[test]
fn a_tunnel_and_an_identity_provider_are_named_before_the_confirmation() {
    let pods = [
        (with_image(pod("a"), "registry.example:5000/tailscale/tailscale:1"), true),
        (with_image(pod("a"), "cloudflare/cloudflared:1"), false),
        (labeled("a", json!({"app.kubernetes.io/name": "dex"})), true),
        (with_image(pod("a"), "binwiederhier/ntfy:v2"), true),
        (with_image(pod("a"), "registry:5000/web:1"), false),
    ];
    for (pod, is_named) in pods {
        let found = warnings(&mut world(&[pod])).concat();
        assert_eq!(found.contains("may cut off this command"), is_named, "{found}");
    }
}

#[test]
fn sparing_a_namespace_is_not_advised_if_it_holds_data() {
    for (neighbor, is_advised) in
        [(pod("b"), true), (with_claim(pod("b")), false), (with_host_path(pod("b"), "/srv"), false)]
    {
        let found = warnings(&mut world(&[with_image(pod("a"), "pihole/pihole:6"), neighbor])).concat();
        assert!(found.contains("may cut off this command"), "{found}");
        assert_eq!(found.contains("spare_namespaces"), is_advised, "{found}");
    }
}

#[test]
fn a_database_that_can_outlast_the_deadline_is_named() {
    for (timeout, seconds, is_named) in [(None, 180, true), (None, 900, false), (Some(15), 180, false)] {
        let mut world = world(&[instance("db-1", "primary")]);
        let spec = json!({"instances": 1, "smartShutdownTimeout": timeout});
        world
            .of(SourceId::CnpgClusters)
            .push(json!({"metadata": {"name": "db", "namespace": "shop"}, "spec": spec, "status": {}}));

        let case = world.case();
        let found = json!(plan(&case).warnings(&case.facts, &case.settings, seconds)).to_string();
        assert_eq!(found.contains("lower spec.smartShutdownTimeout of shop/db"), is_named, "{found}");
    }
}

#[test]
fn a_pod_whose_replacement_cannot_be_created_is_named() {
    let rows: [(fn(&mut World), &str); 3] = [
        (|world| add_webhook(world, ValidatingWebhooks, "policy", "pods", "Fail"), "these cannot start: shop/store"),
        (
            |world| world.named(Nodes, "worker2")["spec"]["taints"] = json!([{"key": "new", "effect": "NoSchedule"}]),
            "shop/store is not replaced on worker2",
        ),
        (|_| {}, ""),
    ];
    for (change, part) in rows {
        let mut world = world(&[with_host_path(daemon("a", "store"), "/srv")]);
        world.of(DaemonSets).push(daemon_set("store"));
        change(&mut world);
        let found = warnings(&mut world).concat();
        assert!(found.contains(part) && found.is_empty() == part.is_empty(), "{found}");
    }
}

#[test]
fn a_replacement_that_is_refused_or_was_not_tried_is_a_warning() {
    let case = world(&[pod("a")]).case();
    let (plan, refused, unknown) = (plan(&case), "may not start again", "is unknown whether");
    let rows = [
        (r#"pods "a" is forbidden: failed quota: q: must specify requests.memory"#, refused),
        (r#"admission webhook "validate.kyverno.svc-fail" denied the request: no latest tag"#, refused),
        (r#"pods "a" is forbidden: exceeded quota: q, requested: pods=1, used: pods=1, limited: pods=1"#, ""),
        (r#"pods is forbidden: User "anna" cannot create resource "pods""#, unknown),
        (r#"Pod "a" is invalid: spec.containers[2].name: Duplicate value: "proxy""#, unknown),
    ];
    let text = |trials| {
        let warnings = admission::Replacements::from_trials(&plan, trials).into_warnings();
        warnings.iter().map(ToString::to_string).collect::<String>()
    };
    for (message, part) in rows {
        let found = text(vec![admission::rejected(admission::samples(&plan)[0], message)]);
        assert!(found.contains(part) && found.is_empty() == part.is_empty(), "{message}: {found}");
    }
    assert!(text(Vec::new()).ends_with("admits new pods of 1 workload"));
}

#[test]
fn a_long_denial_keeps_the_name_of_its_policy() {
    let case = world(&[pod("a")]).case();
    let rules = "a host path is forbidden: remove it. ".repeat(20);
    let message = format!("admission webhook \"w\" denied the request:\n\ndisallow-host-path:\n  {rules}");

    let trial = admission::rejected(admission::samples(&plan(&case))[0], &message);
    let admission::Trial::Refused(warning) = trial else { panic!("not refused") };
    let text = warning.to_string();
    assert!(text.contains("denied the request: disallow-host-path: a host") && text.ends_with('…'), "{text}");
}

#[test]
fn the_pods_that_an_earlier_release_has_stopped_are_named() {
    let mut world = world(&[pending(app("photos", "bbbbb")), pending(within("kube-system", pod("a")))]);
    assert_eq!(warnings(&mut world), [""; 0]);

    let data = json!({"shutdown": json!({"by": "anna", "since": now(), "boots": {}, "hasPolicy": true}).to_string()});
    world.of(ConfigMaps).push(json!({"metadata": {"name": "maint-control", "namespace": "maint"}, "data": data}));
    let found = warnings(&mut world);
    assert!(matches!(&found[..], [only] if only.ends_with("away from their host paths: shop/photos")), "{found:?}");
}

#[test]
fn a_repeated_shutdown_still_warns_that_a_missing_disk_would_go_unnoticed() {
    let config_map = |name, data| json!({"metadata": {"name": name, "namespace": "maint"}, "data": data});
    let warns = |world: &mut World| {
        warnings(world).iter().any(|warning| warning.contains("its disk is missing") && warning.ends_with(": worker2"))
    };

    let mut world = world(&[with_host_path(app("photos", "aaaaa"), "/srv")]);
    world.of(ConfigMaps).push(config_map("maint-state", json!({})));
    assert!(warns(&mut world));

    let record = record_of(&world.case());
    world.of(TargetPods).clear();
    assert!(!warns(&mut world));

    let shutdown = json!({"by": "anna", "since": record.since, "boots": {}, "hasPolicy": true});
    let data = json!({"shutdown": shutdown.to_string(), "shutdown-pods": json!(record).to_string()});
    world.of(ConfigMaps).push(config_map("maint-control", data));
    assert!(warns(&mut world));
}

#[test]
fn a_receiver_in_the_cluster_keeps_running_or_the_plan_says_who_is_not_told() {
    let alerts = || app("alerts", "aaaaa");
    let slack = "[[notify.slack]]\nname = 'chat'\nurl_file = '/url'\n";
    let rows = [
        (alerts(), "", None),
        (with_claim(alerts()), "", Some("nobody will be told")),
        (with_claim(alerts()), slack, Some("get no notification until the start: pager")),
    ];
    for (pod, others, expected) in rows {
        let mut world = world(&[pod]);
        let published = json!([{"name": "pager", "kind": "ntfy", "service": {"namespace": "shop", "name": "alerts"}}]);
        let state = json!({"receivers": published.to_string()});
        world.of(ConfigMaps).push(json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": state}));
        let metadata = json!({"name": "alerts", "namespace": "shop"});
        world.of(WebhookServices).push(json!({"metadata": metadata, "spec": {"selector": {"app": "alerts"}}}));

        let mut case = world.case();
        case.settings =
            crate::testing::settings(&format!("[[notify.ntfy]]\nname = 'pager'\nurl_file = '/url'\n{others}"));
        let plan = plan(&case);
        let found: Vec<String> =
            plan.warnings(&case.facts, &case.settings, 900).iter().map(ToString::to_string).collect();
        assert_eq!(plan.pods().count(), usize::from(expected.is_some()));
        assert_eq!(
            found.iter().any(|text| text.contains(expected.unwrap_or("receivers"))),
            expected.is_some(),
            "{found:?}"
        );

        let listed = crate::gates::follow_up::selections(WebhookServices, &case.facts, &case.settings);
        assert_eq!(listed, [("shop".to_owned(), String::new())]);
    }
}

#[test]
fn the_plan_names_the_hosts_with_data_that_the_service_does_not_examine() {
    for (skipped, is_named) in [("", false), ("it has no systemd", true)] {
        let mut world = world(&[with_host_path(app("photos", "aaaaa"), "/srv"), on("worker1", app("web", "aaaaa"))]);
        let uid = world.named(Nodes, "worker2")["metadata"]["uid"].as_str().unwrap_or_default().to_owned();
        let state = json!({"hosts": json!({"worker2": {"uid": uid, "status": {"skipped": skipped}}}).to_string()});
        world.of(ConfigMaps).push(json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": state}));

        let found = warnings(&mut world);
        assert_eq!(found.iter().any(|text| text.ends_with("only warns: worker2")), is_named, "{found:?}");
    }
}

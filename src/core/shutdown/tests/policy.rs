//! Tests which pods the policies and the roles of a shutdown name. A control-plane test runs their expressions.

use regex::Regex;

use super::*;
use crate::shutdown::policy::Rules;

/// Whether the pattern in a variable of the policy matches.
fn matches(policy: &Value, variable: &str, text: &str) -> bool {
    let variables = policy["spec"]["variables"].as_array().expect("a list");
    let found = variables.iter().find(|one| one["name"] == variable).expect("the variable");
    let literal = found["expression"].as_str().expect("an expression");
    Regex::new(literal.trim_matches('\'')).expect("a pattern").is_match(text)
}

#[test]
fn the_scheduler_may_bind_only_the_replacements_of_the_pods_that_keep_running() {
    let long = "a".repeat(55);
    let truncated = with(app(&long, "aaaaa"), json!({"metadata": {"name": format!("{long}-5daaaaa")}}));
    let mut world = world(&[
        app("hook", "aaaaa"),
        app("hook-ui", "aaaaa"),
        within("kube-system", app("traefik-ui", "aaaaa")),
        within("kube-system", with_claim(app("traefik", "aaaaa"))),
        within("kube-system", with_claim(truncated)),
        within("kube-system", member("db.v2", 0)),
    ]);
    add_webhook(&mut world, ValidatingWebhooks, "shop", "pods", "Fail");
    let case = world.case();
    let policy =
        Rules::build(now(), &plan(&case).spared, &record::empty(now()), &case.facts, &case.settings).policy(None);

    let rows = [
        ("shop/hook-76c4b5d9f8-bbbbb".to_owned(), true),
        ("shop/hook-ui-5d8f7c9b6-bbbbb".to_owned(), false),
        ("other/hook-5d8f7c9b6-bbbbb".to_owned(), false),
        ("kube-system/traefik-ui-5d8f7c9b6-bbbbb".to_owned(), true),
        ("kube-system/coredns-5d8f7c9b6-bbbbb".to_owned(), true),
        ("kube-system/traefik-76c4b5d9f8-bbbbb".to_owned(), false),
        (format!("kube-system/{long}-76bbbbb"), false),
        ("kube-system/db.v2-1".to_owned(), false),
        ("kube-system/db-v2-1".to_owned(), true),
        ("kube-system-2/coredns-5d8f7c9b6-bbbbb".to_owned(), false),
    ];
    for (pod, is_admitted) in rows {
        let is = |variable| matches(&policy, variable, &pod);
        assert_eq!(is("needed") || (is("spared") && !is("stopped")), is_admitted, "{pod}");
    }
}

#[test]
fn a_spared_pod_that_lacked_room_does_not_get_that_of_the_stopped_ones() {
    let denied = ("SchedulerError", "ValidatingAdmissionPolicy 'maint-shutdown' denied request");
    let rows = [
        (within("kube-system", pod("a")), ("Unschedulable", "0/3 nodes are available: 3 Insufficient memory."), true),
        (daemon("a", "exporter"), ("Unschedulable", "0/3 nodes are available: 1 Too many pods"), true),
        (
            daemon("a", "exporter"),
            ("Unschedulable", "1 node(s) didn't have free ports for the requested pod ports"),
            true,
        ),
        (within("kube-system", pod("a")), denied, true),
        (pod("a"), ("Unschedulable", "3 Insufficient memory"), true),
        (within("kube-system", pod("a")), ("Unschedulable", "3 node(s) were unschedulable"), false),
        (with_image(pod("a"), "kube-vip"), ("Unschedulable", "3 Insufficient cpu"), false),
    ];
    for (pod, (reason, message), is_held) in rows {
        let condition = json!({"type": "PodScheduled", "status": "False", "reason": reason, "message": message});
        let case = world(&[with(pending(pod), json!({"status": {"conditions": [condition]}}))]).case();
        let rules = Rules::build(now(), &plan(&case).spared, &record::empty(now()), &case.facts, &case.settings);

        let name = case.facts.target_pods.valid().next().expect("a pod").metadata.full_name();
        assert_eq!(matches(&rules.policy(None), "waiting", &name), is_held, "{message}");
        assert_eq!(rules.binding(None).to_string().contains("kube-system"), !is_held || name == "shop/a", "{message}");
    }
}

#[test]
fn a_member_that_lacked_room_waits_although_the_others_keep_their_state() {
    let with_state = |index| with(member("db", index), json!({"spec": {"volumes": [{"name": "db", "emptyDir": {}}]}}));
    let condition =
        json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "Insufficient memory"});
    let waiting = with(pending(with_state(1)), json!({"status": {"conditions": [condition]}}));
    let case = world(&[with_state(0), waiting]).case();

    let spared = plan(&case).spared;
    let rules = Rules::build(now(), &spared, &record::empty(now()), &case.facts, &case.settings);
    assert_eq!(spared.workloads.len(), 1);
    assert!(matches(&rules.policy(None), "waiting", "shop/db-1"));
}

#[test]
fn the_service_may_bind_only_the_replacements_and_only_to_their_nodes() {
    let record = record_of(&world(&[on("worker1", app("web", "aaaaa")), member("cache", 1)]).case());
    let case = world(&[pending(app("web", "bbbbb")), pending(app("other", "bbbbb"))]).case();
    let grant = Grant::for_stopped_pods(&record, &policy_of(now()), &case.facts);

    let roles = grant.roles(None, "maint");
    let [("shop", [role, binding])] = &roles[..] else { panic!("{roles:?}") };
    assert!(role["kind"] == "ClusterRole" && binding["roleRef"]["kind"] == "ClusterRole", "a tenant can write a Role");
    assert!(binding["kind"] == "RoleBinding" && binding["metadata"]["namespace"] == "shop", "{binding}");
    assert_eq!(role["rules"][0]["resourceNames"], json!(["cache-1", "web-5d8f7c9b6-bbbbb"]));
    assert_eq!(role["metadata"]["ownerReferences"][0]["uid"], "uid-policy");

    let [policy, _] = grant.policy("maint", None);
    let rows = [
        ("shop/web-5d8f7c9b6-bbbbb@worker1", true),
        ("shop/web-5d8f7c9b6-bbbbb@worker2", false),
        ("shop/web-5d8f7c9b6-bbbbb@worker11", false),
        ("shop/cache-1@worker2", true),
        ("shop/cache-0@worker2", false),
    ];
    for (binding, is_admitted) in rows {
        assert_eq!(matches(&policy, "recorded", binding), is_admitted, "{binding}");
    }
}

#[test]
fn there_is_no_role_without_a_name() {
    let record = record_of(&world(&[app("web", "aaaaa")]).case());
    assert_eq!(Grant::for_stopped_pods(&record, &policy_of(now()), &world(&[]).case().facts).roles(None, "maint"), []);
}

#[test]
fn the_text_of_a_record_cannot_change_an_expression() {
    let mut record = record_of(&world(&[app("web", "aaaaa")]).case());
    record.pods[0].node = "x|.*' || true || '".to_owned();
    let [policy, _] =
        Grant::for_stopped_pods(&record, &policy_of(now()), &world(&[]).case().facts).policy("maint", None);

    assert!(!matches(&policy, "recorded", "shop/web-5d8f7c9b6-bbbbb@worker1"));
    assert_eq!(policy["spec"]["variables"][1].to_string().matches('\'').count(), 2);
}

#[test]
fn a_full_record_keeps_the_pods_that_depend_on_their_nodes() {
    let mut pods: Vec<Value> = (0..800).map(|at| app(&format!("web{at}"), "aaaaa")).collect();
    pods.push(with_host_path(app("photos", "aaaaa"), "/srv"));
    let record = record_of(&world(&pods).case());

    assert_eq!(record.pods[0].workload.name, "photos");
    assert!(record.pods.len() < pods.len() && json!(record).to_string().len() < 100_000);
}

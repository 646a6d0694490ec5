//! Previews of a three-node cluster that is healthy except for each row's change.

use serde_json::{Value, json};

use super::*;
use crate::api::Action;
use crate::api::Reason;
use crate::config::Settings;
use crate::drain::BudgetVerdict as OfBudget;
use crate::facts::FailureKind;
use crate::gates::testing::{Case, World, now};
use crate::testing::settings;

/// Open on Mondays from 00:30 to 02:30 UTC; `now` is a Monday, 01:00.
const NIGHT: &str = "mode = \"auto\"\nwindows = [{ name = \"night\", days = [\"mon\"], start = \"00:30\", \
                     duration = \"2h\", zone = \"UTC\" }]\n";

fn pod(name: &str, owner: Value) -> Value {
    json!({
        "metadata": {"name": name, "namespace": "shop", "uid": format!("uid-{name}"), "labels": {"app": "web"},
            "ownerReferences": owner},
        "spec": {"nodeName": "worker2", "terminationGracePeriodSeconds": 30},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

fn web() -> Value {
    pod(
        "web-1",
        json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "uid-web", "controller": true}]),
    )
}

fn budget(desired: i64, healthy: i64, expected: i64) -> Value {
    json!({
        "metadata": {"name": "web", "namespace": "shop", "uid": "uid-budget", "generation": 1},
        "spec": {"minAvailable": desired, "selector": {"matchLabels": {"app": "web"}}},
        "status": {"observedGeneration": 1, "disruptionsAllowed": (healthy - desired).max(0),
            "currentHealthy": healthy, "desiredHealthy": desired, "expectedPods": expected},
    })
}

fn maintenance(node: &str, trigger: &str, phase: &str, created: &str) -> Value {
    json!({
        "metadata": {"name": format!("{node}-{}", created.replace(':', "")), "uid": format!("uid-{node}"),
            "creationTimestamp": format!("2026-11-30T{created}Z")},
        "spec": {"nodeName": node, "scope": "reboot", "action": "pod", "trigger": trigger},
        "status": {"phase": phase},
    })
}

/// A healthy cluster with one Deployment pod on `worker2`, changed by `mutate`.
fn world(mutate: impl FnOnce(&mut World)) -> World {
    let mut world = World::healthy().with_kured();
    world.of(SourceId::TargetPods).push(web());
    mutate(&mut world);
    world
}

fn input<'a>(case: &'a Case, settings: &'a Settings) -> Input<'a> {
    Input { facts: &case.facts, settings, leader: None, scope: None, manual: false, now: now(), at: None }
}

fn preview_of(settings: &Settings, mutate: impl FnOnce(&mut World)) -> Preview {
    let case = world(mutate).case();
    node(&input(&case, settings), "worker2").expect("a configured scope")
}

/// When the forecast expects `worker2` to start, whether or not it has a request.
fn first_start(input: &Input<'_>) -> Option<Timestamp> {
    let options = Options { settings: input.settings, leader: None, scope: None, manual: false, now: now(), at: None };
    let found = candidates(input, &["worker2".to_owned()]);
    let (forecast, _) = forecast_with(&mut input.facts.clone(), options, &found, drop).expect("a configured scope");
    forecast.if_allowed.unwrap_or(forecast.night).runs.first().map(|run| run.starts_at)
}

fn blocking_reasons(preview: &Preview) -> Vec<Reason> {
    preview.findings.iter().filter(|finding| finding.blocks()).map(|finding| finding.reason).collect()
}

#[test]
fn unblocked_node_starts_now_with_all_steps() {
    let preview = preview_of(&settings(NIGHT), |_| {});
    assert_eq!((preview.verdict, blocking_reasons(&preview)), (Verdict::Clear, vec![]));
    assert_eq!((preview.begins.when, preview.begins.by_itself), (Begin::Now, true));
    assert_eq!(preview.begins.occurrence.as_deref(), Some("night-2026-11-30"));
    assert_eq!(preview.acts.action, Some(Action::Kured));
    let phases: Vec<Phase> = preview.steps.iter().map(|step| step.phase).collect();
    let expected = [
        Phase::Cordoning,
        Phase::Draining,
        Phase::Acting,
        Phase::Returning,
        Phase::Verifying,
        Phase::Uncordoning,
        Phase::Settling,
    ];
    assert_eq!(phases, expected);
}

#[test]
fn the_start_is_when_a_failure_no_longer_stops_the_windows() {
    let touching = "{ name = 'a', days = ['mon'], start = '00:00', end = '02:00', zone = 'UTC' }, \
                    { name = 'b', days = ['mon'], start = '02:00', end = '04:00', zone = 'UTC' }";
    let always = "{ name = 'a', days = ['mon-sun'], start = '00:00', duration = '24h', zone = 'UTC' }";
    let rows = [
        (touching, "2026-11-30", "00:50", "2026-12-07T00:00:00Z"),
        (always, "2026-11-30", "00:50", "2026-12-01T00:50:00Z"),
        (always, "2026-11-29", "03:00", "2026-11-30T03:00:00Z"),
    ];
    for (windows, day, time, expected) in rows {
        let settings = settings(&format!("mode = 'auto'\nwindows = [{windows}]"));
        let mut failed = maintenance("worker1", "unattended", "Failed", "00:00:00");
        failed["status"]["stepStartedAt"] = json!(format!("{day}T{time}:00Z"));
        failed["status"]["window"] = json!({"opening": format!("a-{day}")});
        let case = world(|world| world.of(SourceId::Maintenances).push(failed)).case();
        let (current, expected) = (input(&case, &settings), expected.parse::<Timestamp>().expect("a time"));
        let preview = node(&current, "worker2").expect("a configured scope");
        assert_eq!((preview.begins.when, preview.begins.at), (Begin::Window, Some(expected)));
        assert_eq!(first_start(&current), Some(expected));
        let reasons_at = |at| blocking_reasons(&node(&Input { at: Some(at), ..current }, "worker2").expect("a scope"));
        assert_eq!(blocking_reasons(&preview), [Reason::WindowStopped]);
        assert!(!reasons_at(crate::api::after(expected, -1)).is_empty(), "{expected}");
        assert!(reasons_at(expected).is_empty(), "{expected}");
    }
}

#[test]
fn each_outcome_has_its_verdict_and_its_reason() {
    let settings = settings(NIGHT);
    let bare = |world: &mut World| world.of(SourceId::TargetPods).push(pod("bare", json!([])));
    let budgets = |budget: Value| move |world: &mut World| world.of(SourceId::PodDisruptionBudgets).push(budget);
    let rows: Vec<(&str, Preview, Verdict, Vec<Reason>)> = vec![
        (
            "a budget blocks now: the drain waits for it",
            preview_of(&settings, budgets(budget(2, 2, 3))),
            Verdict::Clear,
            vec![],
        ),
        (
            "never drains: a budget blocks permanently",
            preview_of(&settings, budgets(budget(1, 1, 1))),
            Verdict::Blocked,
            vec![Reason::DisruptionBudgetPermanent],
        ),
        ("never drains: a bare pod", preview_of(&settings, bare), Verdict::Blocked, vec![Reason::PodWithoutController]),
        (
            "another node is away",
            preview_of(&settings, |world| {
                world.named(SourceId::Nodes, "worker1")["spec"]["unschedulable"] = json!(true);
            }),
            Verdict::Blocked,
            vec![Reason::TooManyUnavailable],
        ),
        (
            "already in flight",
            preview_of(&settings, |world| {
                world.of(SourceId::Maintenances).push(maintenance("worker2", "manual", "Draining", "01:00:00"));
            }),
            Verdict::Blocked,
            vec![],
        ),
    ];
    for (row, preview, verdict, reasons) in rows {
        assert_eq!(preview.verdict, verdict, "{row}: {:?}", blocking_reasons(&preview));
        assert_eq!(blocking_reasons(&preview), reasons, "{row}");
    }
}

#[test]
fn blocking_budget_is_reported_without_an_estimate() {
    let preview = preview_of(&settings(NIGHT), |world| world.of(SourceId::PodDisruptionBudgets).push(budget(2, 2, 3)));
    let Some(Drain::Planned(plan)) = preview.drain else { panic!("a drain is planned") };
    assert_eq!(plan.budgets_with(OfBudget::Now).count(), 1);
    assert_eq!(plan.estimate_seconds, None);
}

/// Makes a source fail.
type Fail = fn(&mut Facts);

#[test]
fn unreadable_source_is_unknown_not_empty() {
    fn failed<T>() -> Observation<T> {
        Observation::Failed { kind: FailureKind::Partial, detail: "no file in the dump".to_owned(), at: now() }
    }
    let settings = settings(NIGHT);
    let rows: [(&str, Fail); 5] = [
        ("pods", |facts| facts.target_pods = failed()),
        ("budgets", |facts| facts.pod_disruption_budgets = failed()),
        ("daemon sets", |facts| facts.daemon_sets = failed()),
        ("records", |facts| facts.maintenances = failed()),
        ("nodes", |facts| facts.nodes = failed()),
    ];
    for (row, fail) in rows {
        let mut case = world(|_| {}).case();
        fail(&mut case.facts);
        let preview = node(&input(&case, &settings), "worker2").expect("a scope");
        assert_eq!(preview.verdict, Verdict::Unknown, "{row}: {:?}", blocking_reasons(&preview));
    }
    let mut case = world(|_| {}).case();
    case.facts.replica_sets = failed();
    let preview = node(&input(&case, &settings), "worker2").expect("a scope");
    assert_eq!(preview.verdict, Verdict::Clear, "an unavailable warning does not block");
    assert_eq!(preview.unread, ["which ReplicaSets have all their replicas on this node: no file in the dump"]);
}

#[test]
fn impossible_drain_blocks_even_with_the_gate_off() {
    let off = settings(&format!("{NIGHT}[gates]\nworkloads = \"off\"\n"));
    let preview = preview_of(&off, |world| world.of(SourceId::TargetPods).push(pod("bare", json!([]))));
    assert_eq!((preview.verdict, blocking_reasons(&preview)), (Verdict::Blocked, vec![]));
}

#[test]
fn another_time_affects_only_time_dependent_gates() {
    let settings = settings(NIGHT);
    let halt = |until: &str| {
        json!({"metadata": {"name": "maint-control", "namespace": "maint"},
            "data": {"halt": json!({"by": "anna", "reason": "x", "since": "2026-11-29T00:00:00Z", "until": until}).to_string()}})
    };
    let unhealthy = |world: &mut World| {
        world.named(SourceId::Nodes, "worker1")["spec"]["unschedulable"] = json!(true);
    };
    let at = |mutate: &dyn Fn(&mut World), time: &str| {
        let case = world(|world| mutate(world)).case();
        let input = Input { at: Some(time.parse().expect("a time")), ..input(&case, &settings) };
        node(&input, "worker2").expect("a scope")
    };
    let halted = |world: &mut World| world.of(SourceId::ConfigMaps).push(halt("2026-12-07T00:45:00Z"));
    let rows: Vec<(&str, Preview, Verdict, Vec<Reason>, Begin)> = vec![
        ("the next window", at(&|_| {}, "2026-12-07T00:30:00Z"), Verdict::Clear, vec![], Begin::Now),
        (
            "between them",
            at(&|_| {}, "2026-12-02T12:00:00Z"),
            Verdict::Blocked,
            vec![Reason::OutsideWindow],
            Begin::Window,
        ),
        (
            "too late in it",
            at(&|_| {}, "2026-12-07T02:10:00Z"),
            Verdict::Blocked,
            vec![Reason::WindowTooShort],
            Begin::Window,
        ),
        (
            "the halt is not over",
            at(&halted, "2026-12-07T00:44:59Z"),
            Verdict::Blocked,
            vec![Reason::Halted],
            Begin::Now,
        ),
        ("the halt is over", at(&halted, "2026-12-07T00:45:00Z"), Verdict::Clear, vec![], Begin::Now),
        (
            "an unhealthy node stays unhealthy",
            at(&unhealthy, "2026-12-07T00:30:00Z"),
            Verdict::Blocked,
            vec![Reason::TooManyUnavailable],
            Begin::Now,
        ),
    ];
    for (row, preview, verdict, reasons, begin) in rows {
        assert_eq!((preview.verdict, blocking_reasons(&preview)), (verdict, reasons), "{row}");
        assert_eq!(preview.begins.when, begin, "{row}: {}", preview.begins.message);
        let observed = preview.findings.iter().filter_map(|finding| finding.observed_at).max();
        assert!(observed.is_none_or(|observed| observed <= now()), "{row}: no observation is later than now");
    }
}

#[test]
fn start_time_for_each_trigger_and_mode() {
    let observe = NIGHT.replace("auto", "observe");
    // A configuration file with this value is rejected, but settings that are adopted later might not be.
    let short = Settings { expected_duration_seconds: 7201, ..settings(NIGHT) };
    let rows: Vec<(&str, Settings, bool, &str, Begin, bool, &str)> = vec![
        ("open", settings(NIGHT), false, "2026-11-30T02:00:00Z", Begin::Now, true, "when the gates pass: window night"),
        (
            "no room left",
            settings(NIGHT),
            false,
            "2026-11-30T02:00:01Z",
            Begin::Window,
            true,
            "not before Mon 2026-12-07 00:30 UTC",
        ),
        ("observe", settings(&observe), false, "2026-11-30T02:00:00Z", Begin::Now, false, "when the gates pass"),
        ("manual", settings(NIGHT), true, "2026-12-01T00:00:00Z", Begin::Now, false, "as soon as the gates pass"),
        (
            "no window",
            settings("mode = \"auto\"\n"),
            false,
            "2026-12-01T00:00:00Z",
            Begin::Never,
            false,
            "never automatically: no window",
        ),
        (
            "windows too short",
            short,
            false,
            "2026-11-30T02:00:00Z",
            Begin::Never,
            false,
            "never automatically: no window is as long",
        ),
    ];
    for (row, settings, manual, time, when, by_itself, message) in rows {
        let case = world(|_| {}).case();
        let input = Input { manual, at: Some(time.parse().expect("a time")), ..input(&case, &settings) };
        let begins = node(&input, "worker2").expect("a scope").begins;
        assert_eq!((begins.when, begins.by_itself), (when, by_itself), "{row}: {}", begins.message);
        assert!(begins.message.starts_with(message), "{row}: {}", begins.message);
    }
}

#[test]
fn pending_maintenance_sets_action_and_strategy() {
    let settings = settings(NIGHT);
    let mut request = maintenance("worker2", "manual", "Pending", "01:00:00");
    request["spec"]["scope"] = json!("service-restart");
    request["spec"]["strategy"] = json!("drain");
    let case = world(|world| world.of(SourceId::Maintenances).push(request)).case();
    let preview = node(&input(&case, &settings), "worker2").expect("a scope");
    assert_eq!(preview.scope.name, "service-restart");
    assert_eq!((preview.strategy, preview.trigger), (Strategy::Drain, Trigger::Manual));
    assert_eq!(preview.acts.action, Some(Action::Pod));
    assert_eq!(preview.request.as_deref(), Some("worker2-010000"));
    let other = Input { scope: Some("power-off"), ..input(&case, &settings) };
    let preview = node(&other, "worker2").expect("a scope");
    assert_eq!((preview.request, preview.trigger), (None, Trigger::Unattended), "another scope is another request");
}

#[test]
fn kured_gate_is_skipped_for_other_actions() {
    let not_gated = |world: &mut World| {
        for source in [SourceId::DaemonSets, SourceId::KuredPods] {
            for document in world.of(source) {
                let text = document.to_string().replace("http://maint.maint/kured", "http://elsewhere");
                *document = serde_json::from_str(&text).expect("JSON");
            }
        }
    };
    let with_pod = format!("{NIGHT}[action.pod]\nenabled = true\nimage = \"i@sha256:0\"\n");
    let rows = [
        ("kured alone", NIGHT, false, None, Verdict::Blocked),
        ("a pod acts", &with_pod, true, Some(Action::Pod), Verdict::Clear),
        ("nothing requests the pod, so kured reboots", &with_pod, false, None, Verdict::Blocked),
    ];
    for (row, text, is_requested, action, verdict) in rows {
        let preview = preview_of(&settings(text), |world| {
            not_gated(world);
            let request = maintenance("worker2", "unattended", "Pending", "01:00:00");
            world.of(SourceId::Maintenances).extend(is_requested.then_some(request));
        });
        assert_eq!(
            (preview.acts.action, preview.verdict),
            (action, verdict),
            "{row}: {:?}",
            blocking_reasons(&preview)
        );
    }
}

#[test]
fn a_run_that_cannot_work_is_not_forecast() {
    const IMAGE: &str = "image = 'maint.invalid/maint:a'\n";
    let mut case = world(|world| {
        world.named(SourceId::Nodes, "worker2")["status"]["images"] = json!([{"names": ["docker.io/library/a:1"]}]);
    })
    .case();
    // The settings, whether the run is manual, whether it cannot work, its missing images, and whether it can be requested.
    let rows = [
        ("", true, true, 0, false),
        ("", false, false, 0, false),
        ("kured.sentinel.enabled = true", true, false, 1, true),
        ("kured.sentinel.enabled = true", false, false, 0, true),
        ("action.pod.enabled = true\ncanary = {enabled = true, always_pull = false}", true, false, 1, true),
        ("canary = {enabled = true, always_pull = false}", false, false, 1, false),
        ("canary = {enabled = true, always_pull = true}", false, false, 1, false),
        ("action.pod = {enabled = true, image = 'maint.invalid/maint'}", true, true, 0, true),
    ];
    for (text, manual, fails, missing, can_request) in rows {
        let settings = settings(&format!("{NIGHT}{IMAGE}{text}"));
        let options = Options { settings: &settings, leader: None, scope: None, manual, now: now(), at: None };
        let found = candidates(&options.with(&case.facts), &["worker2".to_owned()]);
        let (forecast, previews) = forecast_with(&mut case.facts, options, &found, |all| all).expect("a scope");
        let Preview { verdict, readiness, .. } = &previews[0];
        // Without a request, a missing action does not block.
        assert_eq!(
            *verdict,
            if fails && can_request { Verdict::Blocked } else { Verdict::Clear },
            "{text}: {readiness:?}"
        );
        assert_eq!((readiness.missing_images.len(), readiness.can_request), (missing, can_request), "{text}");
        assert_eq!(forecast.if_allowed.expect("a timetable").runs.is_empty(), fails, "{text}");
    }
    let assumed = Settings { are_assumed: true, ..Settings::default() };
    let preview = node(&Input { manual: true, ..input(&case, &assumed) }, "worker2").expect("a scope");
    assert_eq!((preview.verdict, preview.readiness.can_request), (Verdict::Clear, false));
}

#[test]
fn a_missing_action_blocks_a_node_that_a_trigger_wants_to_reboot() {
    let preview = preview_of(&settings(NIGHT), |world| {
        let request = json!({crate::api::names::ANNOTATION_REBOOT_REQUESTED: "true"});
        world.named(SourceId::Nodes, "worker2")["metadata"]["annotations"] = request;
    });
    assert_eq!((preview.verdict, blocking_reasons(&preview)), (Verdict::Blocked, vec![]));
    assert!(matches!(preview.readiness.problem, Some(SetupFault::NoAction(_))), "{:?}", preview.readiness);
}

#[test]
fn talos_has_an_action_only_with_a_command_of_its_own() {
    let case = world(|world| {
        world.named(SourceId::Nodes, "worker2")["status"]["nodeInfo"]["osImage"] = json!("Talos (v1.11.0)");
    })
    .case();
    for (name, command, manual, action) in [
        ("worker2", "systemctl", true, None),
        ("worker2", "systemctl", false, None),
        ("worker2", "shutdown", true, Some(Action::Pod)),
        ("worker3", "systemctl", true, Some(Action::Kured)),
    ] {
        let pod = format!("action.pod = {{enabled = true, command = ['{command}']}}");
        let settings = settings(&format!("{NIGHT}kured.sentinel.enabled = true\n{pod}"));
        let Preview { acts, .. } = node(&Input { manual, ..input(&case, &settings) }, name).expect("a scope");
        assert_eq!(acts.action, action, "{name} {command}: {}", acts.reason);
        assert_eq!(acts.reason.contains("maint run worker2 --scope reboot -- talosctl reboot"), action.is_none());
    }
}

#[test]
fn candidates_are_in_queue_order() {
    let settings = settings(NIGHT);
    let all: Vec<String> = ["worker1", "worker2", "worker3"].map(str::to_owned).to_vec();
    let names = |maintenances: Vec<Value>, leader: Option<&str>| {
        let case = world(|world| world.of(SourceId::Maintenances).extend(maintenances)).case();
        let found = candidates(&Input { leader, ..input(&case, &settings) }, &all);
        let names: Vec<String> = found.nodes.iter().map(|node| node.node.clone()).collect();
        (found.requested, names.join(" "), found.in_flight.len())
    };
    let request = |node: &str, trigger: &str, created: &str| maintenance(node, trigger, "Pending", created);
    let three = || {
        vec![
            request("worker1", "unattended", "01:02:00"),
            request("worker2", "unattended", "01:01:00"),
            request("worker3", "unattended", "01:03:00"),
        ]
    };
    let rows = [
        ("none", vec![], None, (false, "worker1 worker2 worker3", 0)),
        ("none, and a leader", vec![], Some("worker1"), (false, "worker2 worker3 worker1", 0)),
        ("the oldest first", three(), None, (true, "worker2 worker1 worker3", 0)),
        ("the leader's node last", three(), Some("worker2"), (true, "worker1 worker3 worker2", 0)),
        (
            "a manual request is first",
            [three(), vec![request("worker4", "manual", "01:09:00")]].concat(),
            None,
            (true, "worker4 worker2 worker1 worker3", 0),
        ),
        (
            "runs in flight or ended are not requests",
            vec![
                maintenance("worker1", "unattended", "Draining", "01:00:00"),
                maintenance("worker2", "unattended", "Succeeded", "01:00:00"),
                request("worker3", "unattended", "01:03:00"),
            ],
            None,
            (true, "worker3", 1),
        ),
    ];
    for (row, maintenances, leader, (requested, expected, in_flight)) in rows {
        assert_eq!(names(maintenances, leader), (requested, expected.to_owned(), in_flight), "{row}");
    }
}

#[test]
fn request_without_a_maintenance_is_the_newest() {
    let settings = settings(NIGHT);
    let case = world(|world| {
        world.named(SourceId::Nodes, "worker1")["metadata"]["annotations"] = json!({"maint.dev/reboot-requested": "x"});
        world.of(SourceId::Maintenances).push(maintenance("worker3", "unattended", "Pending", "00:59:00"));
    })
    .case();
    let found = candidates(&input(&case, &settings), &[]);
    let requests: Vec<String> = found.nodes.iter().map(|node| node.need.clone().expect("a need").description).collect();
    assert_eq!(requests, ["worker3-005900, unattended", "annotation, no Maintenance yet"]);
}

#[test]
fn unreadable_maintenances_make_the_order_unknown() {
    let settings = settings(NIGHT);
    let all = ["worker1".to_owned()];
    let mut odd = maintenance("worker2", "unattended", "Pending", "01:00:00");
    odd["spec"]["nodeName"] = json!(7);
    let case = world(|world| world.of(SourceId::Maintenances).push(odd)).case();
    let found = candidates(&input(&case, &settings), &all);
    assert!(found.unknown.is_some_and(|why| why.contains("is malformed")));
    let mut case = world(|_| {}).case();
    case.facts.maintenances = Observation::NotQueried;
    let found = candidates(&input(&case, &settings), &all);
    assert_eq!(found.unknown.as_deref(), Some("the Maintenances were not read"));
    case.facts.maintenances = Observation::Absent { at: now() };
    assert_eq!(candidates(&input(&case, &settings), &all).unknown, None, "without the CRD there are no Maintenances");
}

#[test]
fn all_nodes_get_the_previews_that_they_would_get_alone() {
    let settings = settings(NIGHT);
    let mut world = world(|world| {
        for name in ["w1", "w2", "w3", "w4"] {
            let mut worker = crate::gates::testing::node(name);
            worker["metadata"]["labels"] = json!({});
            worker["status"]["conditions"].as_array_mut().expect("a list").pop();
            world.of(SourceId::Nodes).push(worker);
        }
        world.of(SourceId::PodDisruptionBudgets).push(budget(1, 1, 1));
        let mut restart = maintenance("w1", "unattended", "Pending", "00:58:00");
        restart["spec"]["scope"] = json!("service-restart");
        let runs = [
            maintenance("worker3", "manual", "Pending", "00:59:00"),
            maintenance("worker1", "manual", "Draining", "00:50:00"),
        ];
        world.of(SourceId::Maintenances).extend(runs.into_iter().chain([restart]));
    });
    let names = ["w4", "worker3", "w1", "worker2", "w2", "worker1", "w3"].map(str::to_owned);
    for at in [None, "2026-11-30T12:00:00Z".parse().ok()] {
        let mut facts = world.case().facts;
        let options = Options { settings: &settings, leader: None, scope: None, manual: false, now: now(), at };
        let together = nodes(&mut facts, options, &names, |_, preview| preview).expect("configured scopes");
        assert_eq!(together.len(), names.len());
        for (name, together) in names.iter().zip(together) {
            assert_eq!(Ok(together), node(&options.with(&facts), name), "{name} at {at:?}");
        }
    }
}

#[test]
fn one_worker_precedes_the_older_request_of_a_server_and_with_pools_all_do() {
    let case = world(|world| {
        for name in ["w1", "w2"] {
            let mut worker = crate::gates::testing::node(name);
            crate::testing::make_worker(&mut worker);
            world.of(SourceId::Nodes).push(worker);
        }
        let requests = [("worker1", "00:10:00"), ("w1", "00:20:00"), ("w2", "00:30:00")];
        world
            .of(SourceId::Maintenances)
            .extend(requests.map(|(node, at)| maintenance(node, "unattended", "Pending", at)));
    })
    .case();
    for (pools, order) in [("", ["w1", "worker1", "w2"]), ("pools = [{ name = 'all' }]", ["w1", "w2", "worker1"])] {
        let settings = settings(&format!("{NIGHT}{pools}"));
        let nodes = candidates(&input(&case, &settings), &[]).nodes;
        assert_eq!(nodes.iter().map(|candidate| candidate.node.as_str()).collect::<Vec<_>>(), order, "{pools}");
    }
}

#[test]
fn a_request_that_is_held_back_ends_when_kured_falls_silent() {
    let settings = settings(NIGHT);
    for (queried_at, is_requested) in [("00:58:00", true), ("00:20:00", false)] {
        let case = world(|world| {
            for created in ["00:01:00", "00:02:00", "00:03:00", "00:04:00", "00:05:00", "00:06:00", "00:07:00"] {
                let mut failed = maintenance("worker2", "manual", "Failed", created);
                failed["status"] = json!({"phase": "Failed", "stepStartedAt": "2026-11-30T00:08:00Z",
                    "node": {"bootIdBefore": "boot-worker2"}});
                let query = json!({"at": format!("2026-11-30T{queried_at}Z"), "answer": "no", "source": "kured"});
                failed["metadata"]["annotations"] = json!({"maint.dev/asked": query.to_string()});
                world.of(SourceId::Maintenances).push(failed);
            }
            world.of(SourceId::DaemonSets)[0]["spec"]["template"]["spec"]["containers"][0]["command"] =
                json!(["kured", "--period=1m"]);
        })
        .case();
        let input = input(&case, &settings);
        let held = node(&input, "worker2").expect("a configured scope").held_back.expect("a backoff");
        assert_eq!(held.requested_by.is_some(), is_requested, "{queried_at}");
        let has_need = candidates(&input, &[]).nodes.iter().any(|node| node.need.is_some());
        assert_eq!(has_need, is_requested, "{queried_at}");
    }
}

#[test]
fn a_request_that_is_held_back_starts_when_kured_is_told() {
    let settings = settings(NIGHT);
    let case = world(|world| {
        let mut failed = maintenance("worker2", "manual", "Failed", "00:55:00");
        failed["status"] = json!({"phase": "Failed", "stepStartedAt": "2026-11-30T00:57:00Z",
            "node": {"bootIdBefore": "boot-worker2"}});
        let query = json!({"at": "2026-11-30T00:58:00Z", "answer": "no", "source": "kured"});
        failed["metadata"]["annotations"] = json!({"maint.dev/asked": query.to_string()});
        world.of(SourceId::Maintenances).push(failed);
    })
    .case();
    let input = input(&case, &settings);
    let held = "held back until Mon 2026-11-30 01:05 UTC, because run worker2-005500 did not reboot the node";
    let until = "2026-11-30T01:05:00Z".parse().ok();
    let preview = node(&input, "worker2").expect("a configured scope");
    assert_eq!(preview.begins.at, until);
    assert!(preview.begins.message.starts_with(&format!("{held}; then when the gates pass")), "{:?}", preview.begins);
    assert_eq!(first_start(&input), until);
    let requests: Vec<_> =
        candidates(&input, &[]).nodes.into_iter().map(|node| node.need.map(|need| need.description)).collect();
    assert_eq!(requests, [Some(format!("by kured, {held}"))]);
    let manual = node(&Input { manual: true, ..input }, "worker2").expect("a configured scope");
    assert_eq!((manual.held_back, manual.begins.at), (None, Some(now())));
}

#[test]
fn a_broken_path_to_the_node_blocks_a_rolling_reboot_but_no_run_of_one_node() {
    let (mut case, settings) = (world(|_| {}).case(), settings(NIGHT));
    let Observation::Known { value, .. } = &mut case.facts.matrix else { panic!("no matrix") };
    let path = value.paths.iter_mut().find(|path| path.server == "worker1" && path.node == "worker2").unwrap();
    path.verdict = crate::matrix::PathVerdict::Broken;

    let input = Input { manual: true, ..input(&case, &settings) };
    let intended = intended(&input, "worker2", &[]).unwrap();
    for (size, status) in [(1, Status::Warn), (3, Status::Block)] {
        let roll = json!({"id": "a", "position": 1, "size": size});
        let spec =
            json!({"nodeName": "worker2", "scope": "reboot", "action": "pod", "trigger": "manual", "roll": roll});
        let preview = request(&input, &serde_json::from_value(spec).unwrap(), &intended.scope, intended.acts.clone());
        let paths = preview.findings.iter().find(|finding| finding.gate == GateId::KubeletReachability).unwrap();
        assert_eq!(paths.status, status, "{size}");
    }
}

//! A run ends only when the workloads that it evicted have recovered.

use serde_json::{Value, json};

use super::simulation::{Simulation, operator_command};
use super::table::*;
use super::world::Scene;
use crate::api::Phase::{Cancelled, Draining, Failed, Held, Settling, Succeeded, Verifying};
use crate::api::v1alpha1::open_entries;
use crate::api::{GateId, MessageKind, Phase, Policy, SourceId, after};
use crate::facts::{Facts, Observation};
use crate::health::{HealthInput, assess};
use crate::run::required_facts;

#[test]
fn a_workload_that_stays_down_holds_the_run_until_it_is_back() {
    let rows: [(fn(&mut Scene), &str); 2] = [(healthy, "NotSettled"), (foreign_cordon, "WorkloadNotRecovered")];
    for (setup, outcome) in rows {
        let mut sim = Simulation::new(manual());
        setup(&mut sim.scene);
        let world = &mut sim.scene.world;
        *world.of(SourceId::WorkloadPods) = world.of(SourceId::TargetPods).clone();
        let set = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {"replicas": 2}, "status": {}});
        world.of(SourceId::ReplicaSets).push(set);
        sim.run_until(Draining, 0);
        let pods = std::mem::take(sim.scene.world.of(SourceId::WorkloadPods));
        sim.run();
        assert_eq!((sim.phase(), sim.status().outcome.as_str()), (Held, outcome));
        assert!(
            sim.status().message.contains("ReplicaSet shop/web has not recovered (0/2 Ready)"),
            "{}",
            sim.describe()
        );
        let read = required_facts(sim.scene.maintenance.as_ref().unwrap(), &sim.scene.settings, None).sources;
        assert!(read.contains(&SourceId::WorkloadPods));
        *sim.scene.world.of(SourceId::WorkloadPods) = pods;
        sim.run_until(Succeeded, 0);
    }
}

#[test]
fn nothing_is_evicted_until_the_workloads_are_recorded() {
    let mut sim = Simulation::new(reboot());
    sim.scene.cluster.unreadable.insert(SourceId::ReplicaSets);
    // These gates would not let the run start.
    sim.scene.settings.gates.extend([(GateId::Replacements, Policy::Off), (GateId::Workloads, Policy::Warn)]);
    sim.run();
    assert_eq!((sim.phase(), sim.effect_line().as_str()), (Failed, "add-finalizer cordon uncordon remove-finalizer"));
}

#[test]
fn a_pod_that_came_after_the_cordon_joins_when_the_node_goes_down() {
    let mut sim = Simulation::new(reboot());
    pods_stay(&mut sim.scene);
    sim.run_until(Draining, 1);
    let mut pod = crate::testing::pod("late-0");
    pod["metadata"]["ownerReferences"] = json!([{"kind": "StatefulSet", "name": "late", "controller": true}]);
    sim.scene.world.of(SourceId::TargetPods).push(pod);
    sim.scene.boot();
    sim.advance();
    let late = sim.status().workloads.into_iter().find(|workload| workload.name == "late");
    assert_eq!(late.map(|workload| workload.ready), Some(1), "{}", sim.describe());
}

/// A run that has just cordoned the node of `shop/web`, and the pods of that workload.
pub(super) fn draining() -> (Simulation, Vec<Value>) {
    draining_after(|_| {})
}

pub(super) fn draining_after(setup: fn(&mut Scene)) -> (Simulation, Vec<Value>) {
    let mut sim = Simulation::new(manual());
    setup(&mut sim.scene);
    let waits = &mut sim.scene.settings.run;
    (waits.settle_for_seconds, waits.return_timeout_seconds) = (60, 1200);
    let world = &mut sim.scene.world;
    *world.of(SourceId::WorkloadPods) = world.of(SourceId::TargetPods).clone();
    let set = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {"replicas": 2}, "status": {}});
    world.of(SourceId::ReplicaSets).push(set);
    let pods = world.of(SourceId::WorkloadPods).clone();
    sim.run_until(Draining, 0);
    (sim, pods)
}

/// The same run once it is held, because the workload has no pods.
pub(super) fn held() -> (Simulation, Vec<Value>) {
    let (mut sim, pods) = draining();
    set_pods(&mut sim, &[]);
    sim.run_until(Held, 0);
    (sim, pods)
}

pub(super) fn set_pods(sim: &mut Simulation, pods: &[Value]) {
    sim.scene.world.set(SourceId::WorkloadPods, pods);
}

pub(super) fn advance_for(sim: &mut Simulation, seconds: i64) {
    let end = after(sim.scene.now, seconds);
    while sim.scene.now < end {
        sim.advance();
    }
}

/// The headlines of one kind, without reminders.
pub(super) fn headlines(sim: &Simulation, kind: MessageKind) -> Vec<String> {
    let contents =
        sim.status().outbox.into_iter().filter(|entry| entry.kind == kind.as_str()).filter_map(|entry| entry.content);
    contents.filter(|content| !content.reminder).map(|content| content.headline).collect()
}

#[test]
fn a_hold_ends_only_after_a_soak_and_its_cause_is_not_announced_twice() {
    let (mut sim, pods) = held();
    for _ in 0..3 {
        set_pods(&mut sim, &pods);
        advance_for(&mut sim, 12);
        assert_eq!(sim.phase(), Held);
        set_pods(&mut sim, &[]);
        advance_for(&mut sim, 60);
    }

    set_pods(&mut sim, &pods);
    sim.run_until(Settling, 0);
    set_pods(&mut sim, &[]);
    sim.run_until(Held, 1);
    assert_eq!(headlines(&sim, MessageKind::Held).len(), 1, "{}", sim.describe());
}

#[test]
fn a_run_that_has_left_its_hold_can_be_accepted() {
    let rows: [(Phase, Phase); 4] =
        [(Verifying, Succeeded), (Settling, Succeeded), (Verifying, Cancelled), (Settling, Cancelled)];
    for (phase, end) in rows {
        let (mut sim, pods) = held();
        set_pods(&mut sim, &pods);
        sim.run_until(phase, 0);
        set_pods(&mut sim, &[]);
        sim.edit_spec(|spec| {
            *(if end == Succeeded { &mut spec.resume } else { &mut spec.cancel }) = operator_command(true);
        });

        sim.run_until(end, 0);
        assert_eq!(sim.status().outcome.as_str(), "AcceptedUnproven", "{phase}");
        assert!(sim.status().message.contains("not recovered: ReplicaSet shop/web"), "{}", sim.describe());
    }
}

/// A pod that has just replaced this one on another node, and waits for this reason.
pub(super) fn replacement(sim: &Simulation, pod: &Value, reason: &str) -> Value {
    let (mut pod, now) = (pod.clone(), sim.scene.now.to_string());
    pod["metadata"]["creationTimestamp"] = json!(now);
    pod["spec"]["nodeName"] = json!("worker1");
    let container = json!({"restartCount": 0, "state": {"waiting": {"reason": reason}}});
    pod["status"] = json!({"phase": "Pending", "containerStatuses": [container]});
    pod
}

#[test]
fn a_lasting_error_of_a_replacement_is_reported_while_the_node_is_down() {
    let rows = [
        ("ImagePullBackOff", false, true),
        ("CrashLoopBackOff", false, true),
        ("ContainerCreating", false, false),
        ("ImagePullBackOff", true, false),
    ];
    for (reason, has_other_replica, is_reported) in rows {
        let (mut sim, pods) = draining();
        sim.scene.cluster.away_for = Some(400);
        let mut current = vec![replacement(&sim, &pods[0], reason)];
        current.extend(has_other_replica.then(|| pods[1].clone()));
        set_pods(&mut sim, &current);

        advance_for(&mut sim, 60);
        assert_eq!(headlines(&sim, MessageKind::Incident), [""; 0], "{reason}");
        advance_for(&mut sim, 120);
        let state = if reason == "ImagePullBackOff" { "lacks its image" } else { "has crashed" };
        let expected = Vec::from_iter(is_reported.then(|| format!("web {state} since worker2 was drained")));
        assert_eq!(headlines(&sim, MessageKind::Incident), expected, "{reason}");
        assert_eq!(sim.phase(), Phase::Returning);

        set_pods(&mut sim, &pods);
        advance_for(&mut sim, 20);
        assert_eq!(open_entries(&sim.status().outbox).count(), 0, "{}", sim.describe());
    }
}

/// A pod on another node.
fn client(is_ready: bool, created: &str) -> Value {
    json!({
        "metadata": {"name": "client-0", "namespace": "shop", "creationTimestamp": created,
            "ownerReferences": [{"kind": "Client", "name": "client", "controller": true}]},
        "spec": {"nodeName": "worker1", "restartPolicy": "Always"},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" }}]},
    })
}

#[test]
fn a_workload_elsewhere_that_the_run_breaks_is_in_the_headline_and_holds_nothing() {
    let (old, new) = ("2026-01-01T00:00:00Z", "2027-01-01T00:00:00Z");
    let rows = [
        ("it does not reconnect", client(true, old), client(false, old), ", but shop/client is failing"),
        ("it was failing before", client(false, old), client(false, old), ""),
        ("a rollout", client(true, old), client(false, new), ""),
    ];
    for (row, before, after, expected) in rows {
        let mut sim = Simulation::new(manual());
        set_pods(&mut sim, &[before]);
        sim.run_until(Draining, 0);
        set_pods(&mut sim, &[after]);
        sim.run_until(Succeeded, 0);
        assert_eq!(
            headlines(&sim, MessageKind::Finished),
            [format!("worker2 is rebooted and verified{expected}")],
            "{row}"
        );
    }
}

#[test]
fn a_database_elsewhere_that_loses_its_primary_is_in_the_headline() {
    let instance = |role: &&str| {
        let mut pod = client(true, "2026-01-01T00:00:00Z");
        pod["metadata"]["name"] = json!(role);
        pod["metadata"]["labels"] = json!({"cnpg.io/cluster": "db", "cnpg.io/instanceRole": role});
        pod["metadata"]["ownerReferences"] = json!([{"kind": "Cluster", "name": "db", "controller": true}]);
        pod
    };
    let rows: [(&str, &[&str], &[&str], &str); 4] = [
        ("the primary is gone", &["primary", "replica"], &["replica"], ", but shop/db is failing"),
        ("it had none before", &["replica"], &["replica"], ""),
        ("it is scaled down", &["primary", "replica"], &["primary"], ""),
        ("it hibernates", &["primary", "replica"], &[], ""),
    ];

    for (row, before, after, expected) in rows {
        let mut sim = Simulation::new(manual());
        for (roles, phase) in [(before, Draining), (after, Succeeded)] {
            set_pods(&mut sim, &roles.iter().map(instance).collect::<Vec<_>>());
            sim.run_until(phase, 0);
        }
        let headline = headlines(&sim, MessageKind::Finished).concat();
        assert_eq!(headline, format!("worker2 is rebooted and verified{expected}"), "{row}");
    }
}

#[test]
fn a_result_names_the_workloads_that_were_not_waited_for() {
    let mut sim = Simulation::new(manual());
    let world = &mut sim.scene.world;
    for pod in world.of(SourceId::TargetPods) {
        pod["status"]["conditions"] = json!([{"type": "Ready", "status": "False"}]);
    }
    *world.of(SourceId::WorkloadPods) = world.of(SourceId::TargetPods).clone();

    sim.run_until(Succeeded, 0);
    assert!(sim.status().message.ends_with("not waited for: shop/web"), "{}", sim.describe());
}

#[test]
fn other_workloads_that_cannot_be_read_are_a_check_that_was_not_made() {
    let mut sim = Simulation::new(manual());
    sim.run_until(Settling, 0);
    sim.scene.settings.gates.insert(GateId::Workloads, Policy::Off);
    sim.scene.cluster.unreadable.insert(SourceId::WorkloadPods);

    sim.run_until(Succeeded, 0);
    let headline = headlines(&sim, MessageKind::Finished).concat();
    assert!(headline.ends_with("(not checked: other workloads)"), "{headline}");
}

/// Whether `maint status` has this line because of the run.
fn has_problem(sim: &Simulation, summary: &str) -> bool {
    let health = assess(&HealthInput {
        facts: &Facts::default(),
        lease: &Observation::NotQueried,
        maintenances: sim.scene.maintenance.as_slice(),
        reports: &[],
        errors: &[],
        settings: &sim.scene.settings,
        now: sim.scene.now,
    });
    health.problems.iter().any(|problem| problem.summary.starts_with(summary))
}

#[test]
fn a_rollback_retries_a_failed_read_of_the_workloads_for_two_minutes() {
    let (failing, unchecked) = ("; shop/client is failing", "; not checked: other workloads");
    for (seconds, is_repaired, expected) in [(10, true, failing), (100, true, failing), (100, false, unchecked)] {
        let (mut sim, pods) = draining();
        sim.advance();
        set_pods(&mut sim, &[pods, vec![client(false, "2026-01-01T00:00:00Z")]].concat());
        sim.scene.cluster.unreadable.insert(SourceId::WorkloadPods);
        sim.edit_spec(|spec| spec.cancel = operator_command(false));
        let limit = after(sim.scene.now, 140);

        advance_for(&mut sim, seconds);
        assert!(sim.status().message.ends_with("; waiting to read the workloads"), "{}", sim.describe());
        assert!(sim.effect_line().contains("uncordon"), "{}", sim.describe());
        assert!(sim.status().deadline.unwrap().instant() > Some(sim.scene.now), "{}", sim.describe());

        if is_repaired {
            sim.scene.cluster.unreadable.clear();
        }
        sim.run_until(Cancelled, 0);
        let headline = headlines(&sim, MessageKind::BackedOut).concat();
        assert!(headline.ends_with(expected) && sim.scene.now < limit, "{headline}\n{}", sim.describe());

        let step = sim.scene.maintenance.as_ref().unwrap().next_steps().remove(0);
        let command = if is_repaired { "kubectl get pods --all-namespaces" } else { "maint doctor" };
        assert_eq!((step.required, step.command.line()), (true, command));
        assert_eq!(has_problem(&sim, "RECOVERY UNKNOWN: web"), !is_repaired);
    }
}

#[test]
fn a_rollback_extends_its_deadline_once_with_only_the_field_or_only_the_sentence() {
    let rows: [(&str, fn(&mut crate::api::v1alpha1::MaintenanceStatus)); 2] = [
        ("an earlier release", |status| {
            if std::mem::take(&mut status.deadline_extended) {
                status.warnings[0] = "the deadline was extended to read the workloads: HTTP 500".to_owned();
            }
            *status = serde_json::from_value(json!(status)).unwrap();
        }),
        ("other words", |status| status.timeline.iter_mut().for_each(|entry| entry.message.clear())),
    ];
    for (row, lose) in rows {
        let (mut sim, _) = draining();
        sim.advance();
        sim.scene.cluster.unreadable.insert(SourceId::WorkloadPods);
        sim.edit_spec(|spec| spec.cancel = operator_command(false));
        let cancelled = sim.scene.now;

        while sim.status().phase != Cancelled && sim.scene.now < after(cancelled, 300) {
            let stored = sim.scene.maintenance.as_mut().unwrap().status.as_mut().unwrap();
            stored.warnings = vec!["the list is full".to_owned(); 20];
            lose(stored);
            assert!(sim.advance() || sim.status().phase == Cancelled, "{row}: {}", sim.describe());
        }

        let seconds = sim.scene.now.duration_since(cancelled).as_secs();
        assert!((120..140).contains(&seconds), "{row}: {seconds}s\n{}", sim.describe());
        assert!(sim.status().unrecovered[0].unknown, "{row}");
    }
}

#[test]
fn the_headline_of_a_rollback_names_what_it_has_left_down() {
    let (mut sim, _) = draining();
    sim.advance();
    set_pods(&mut sim, &[]);
    sim.edit_spec(|spec| spec.cancel = operator_command(false));

    sim.run_until(Cancelled, 0);
    let headline = headlines(&sim, MessageKind::BackedOut).concat();
    assert!(headline.ends_with("; waiting for ReplicaSet shop/web to recover"), "{headline}");
}

#[test]
fn the_headline_of_a_success_names_what_needs_a_node_that_stays_cordoned() {
    let (mut sim, mut pods) = draining_after(foreign_cordon);
    sim.advance();
    for pod in &mut pods {
        let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"});
        pod["spec"]["nodeName"] = Value::Null;
        pod["status"] = json!({"phase": "Pending", "conditions": [condition]});
    }
    set_pods(&mut sim, &pods);

    sim.run_until(Succeeded, 0);
    let headline = headlines(&sim, MessageKind::Finished).concat();
    assert!(headline.ends_with("verified; waiting for ReplicaSet shop/web to recover"), "{headline}");
}

#[test]
fn a_hold_names_a_workload_that_is_down_rather_than_the_lock_of_kured() {
    let (mut sim, _) = draining_after(quiet_kured);
    set_pods(&mut sim, &[]);
    sim.run_until(Settling, 0);
    // kured releases a lock only when it starts.
    advance_for(&mut sim, 40);
    sim.scene.settings.gates.insert(GateId::Kured, Policy::Require);
    let lock = json!({"nodeID": "worker2", "created": sim.scene.now.to_string(), "TTL": 0});
    sim.scene.set_lock(Some(lock.to_string()));

    sim.run_until(Held, 0);
    let status = sim.status();
    assert!(status.findings.iter().any(|one| one.reason.as_str() == "KuredLockNotReleased"), "{}", sim.describe());
    assert!(status.message.contains("ReplicaSet shop/web has not recovered"), "{}", sim.describe());
}

#[test]
fn a_rollback_does_not_warn_of_a_cordon_that_a_user_has_removed() {
    let warns = |sim: &Simulation| sim.status().warnings.iter().any(|warning| warning.contains("stays cordoned"));
    let (mut sim, _) = draining();
    sim.advance();
    set_pods(&mut sim, &[]);
    hold(&mut sim);
    advance_for(&mut sim, 20);
    assert!(warns(&sim), "{}", sim.describe());

    release(&mut sim);
    uncordon(&mut sim);
    sim.run_until(Cancelled, 0);
    assert!(!warns(&sim), "{}", sim.describe());
}

#[test]
fn an_outage_ends_when_its_workload_is_scaled_to_zero() {
    let (mut sim, pods) = draining();
    sim.scene.cluster.away_for = Some(400);
    let current = [replacement(&sim, &pods[0], "ImagePullBackOff")];
    set_pods(&mut sim, &current);
    advance_for(&mut sim, 180);

    // The remedy deletes the pod, which is no recovery.
    set_pods(&mut sim, &[]);
    advance_for(&mut sim, 20);
    assert_eq!(sim.status().outages, ["ReplicaSet shop/web"]);

    for set in sim.scene.world.of(SourceId::ReplicaSets) {
        set["spec"]["replicas"] = json!(0);
    }
    advance_for(&mut sim, 20);
    assert_eq!(sim.status().outages, [""; 0]);
    assert_eq!(open_entries(&sim.status().outbox).count(), 0, "{}", sim.describe());
}

#[test]
fn an_accepted_hold_names_the_other_workloads_and_its_cause_stays_current() {
    let ((mut sim, pods), old) = (draining(), "2026-01-01T00:00:00Z");
    sim.scene.cluster.away_for = Some(700);

    // The replacement runs, and never becomes Ready.
    let mut unready = replacement(&sim, &pods[0], "ContainerCreating");
    unready["status"]["phase"] = json!("Running");
    set_pods(&mut sim, &[unready, client(false, old)]);
    sim.run_until(Held, 0);
    assert_eq!(headlines(&sim, MessageKind::Incident), ["web is down since worker2 was drained"]);

    set_pods(&mut sim, &[pods, vec![client(false, old)]].concat());
    advance_for(&mut sim, 20);
    let cause = sim.scene.maintenance.as_ref().unwrap().explain().unwrap().cause;
    assert!(cause.starts_with("when the run was held: "), "{cause}");

    sim.edit_spec(|spec| spec.resume = operator_command(true));
    sim.run_until(Succeeded, 0);
    assert_eq!(sim.status().newly_failing(), ["shop/client"]);
}

/// The tolerations of a pod that cannot stay for a reboot.
pub(super) fn short_toleration() -> Value {
    let key = "node.kubernetes.io/unreachable";
    json!([{"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 10}])
}

fn overriding_workloads() -> crate::api::v1alpha1::MaintenanceSpec {
    crate::api::v1alpha1::MaintenanceSpec { overrides: super::before_commit::override_gate("workloads"), ..manual() }
}

#[test]
fn the_start_of_a_run_says_if_it_names_only_some_pods_with_host_paths() {
    for (number, has_more) in [(3, false), (4, true)] {
        let mut sim = Simulation::new(overriding_workloads());
        let pods = sim.scene.world.of(SourceId::TargetPods);
        for index in 0..number {
            let (mut pod, name) = (pods[0].clone(), json!(format!("app{index}")));
            for key in ["name", "uid"] {
                pod["metadata"][key] = name.clone();
                pod["metadata"]["ownerReferences"][0][key] = name.clone();
            }
            pod["spec"]["volumes"] = json!([{"name": "data", "hostPath": {"path": format!("/srv/{index}")}}]);
            pod["spec"]["containers"] = json!([{"volumeMounts": [{"name": "data"}]}]);
            pod["spec"]["tolerations"] = short_toleration();
            pods.push(pod);
        }
        sim.run_until(Draining, 0);

        assert_eq!(sim.status().outbox[0].text.contains("further pods can move"), has_more, "{}", sim.describe());
    }
}

#[test]
fn the_start_of_a_run_warns_of_a_host_path_that_a_pod_will_leave() {
    let mut sim = Simulation::new(overriding_workloads());
    for pod in sim.scene.world.of(SourceId::TargetPods) {
        pod["spec"]["volumes"] = json!([{"name": "data", "hostPath": {"path": "/srv/web"}}]);
        pod["spec"]["containers"] = json!([{"volumeMounts": [{"name": "data"}]}]);
        pod["spec"]["tolerations"] = short_toleration();
    }
    sim.run_until(Draining, 0);

    let status = sim.status();
    assert!(status.outbox[0].text.contains("uses host path /srv/web"), "{}", sim.describe());
    assert!(status.warnings.iter().any(|warning| warning.contains("/srv/web")), "{}", sim.describe());
}

#[test]
fn a_hold_does_not_call_again_for_a_reported_workload_and_its_reminder_does() {
    for receivers in [vec!["chat".to_owned()], Vec::new()] {
        let (mut sim, pods) = draining();
        (sim.scene.cluster.away_for, sim.scene.settings.monitor.reminder_seconds) = (Some(700), 60);
        let broken = replacement(&sim, &pods[0], "ImagePullBackOff");
        set_pods(&mut sim, &[broken]);
        sim.run_until(Settling, 0);
        for entry in &mut sim.scene.maintenance.as_mut().unwrap().status.as_mut().unwrap().outbox {
            entry.delivered_to.clone_from(&receivers);
        }

        sim.run_until(Held, 0);
        advance_for(&mut sim, 90);
        let holds: Vec<_> = sim.status().outbox.into_iter().filter(|entry| entry.kind == "held").collect();
        let known: Vec<bool> = holds.iter().map(|entry| entry.has_already_notified("chat")).collect();
        assert_eq!(known, [!receivers.is_empty(), false], "{}", sim.describe());
        assert!(holds.iter().all(|entry| entry.text.matches("maint resume worker2-1 --accept").count() == 1));
    }
}

#[test]
fn a_long_result_names_each_workload_before_the_warnings() {
    let (mut sim, _) = draining_after(|scene| {
        for name in ["a", "b", "c", "d", "e", "f"] {
            let mut pod = super::world::pod("shop", name);
            pod["metadata"]["ownerReferences"][0]["name"] = json!(name);
            scene.world.of(SourceId::TargetPods).push(pod);
            let set = json!({"metadata": {"name": name, "namespace": "shop"}, "spec": {"replicas": 1}, "status": {}});
            scene.world.of(SourceId::ReplicaSets).push(set);
        }
    });
    sim.run_until(Phase::Acting, 0);
    set_pods(&mut sim, &[]);
    cancel(&mut sim);
    sim.run_until(Cancelled, 0);

    let lines = sim.status().outbox.pop().unwrap().content.unwrap().lines;
    let named = lines.iter().find(|line| line.contains("recovered")).unwrap();
    for name in ["a", "b", "c", "d", "e", "f", "web"] {
        assert!(named.contains(&format!("ReplicaSet shop/{name}")), "{lines:#?}");
    }
}

#[test]
fn the_first_alert_about_an_application_has_its_cause() {
    let (mut sim, pods) = draining();
    sim.scene.cluster.away_for = Some(400);
    sim.run_until(Phase::Returning, 0);
    let broken = replacement(&sim, &pods[0], "ImagePullBackOff");
    set_pods(&mut sim, &[broken]);
    advance_for(&mut sim, 180);

    let short = sim.status().outbox.pop().unwrap().content.unwrap().short.unwrap();
    assert_eq!(short.subject, "web lacks its image");
    assert_eq!(short.lines, ["shop/web cannot get its image on worker1."]);
}

#[test]
fn status_needs_attention_for_a_dead_node_of_which_a_run_has_alerted() {
    let mut sim = Simulation::new(manual());
    sim.run_until(Settling, 0);
    sim.scene.world.switch_off_worker("worker3");
    advance_for(&mut sim, 20);

    let health = assess(&HealthInput {
        facts: &sim.scene.facts(),
        lease: &Observation::NotQueried,
        maintenances: sim.scene.maintenance.as_slice(),
        reports: &[],
        errors: &[],
        settings: &sim.scene.settings,
        now: sim.scene.now,
    });
    let dead = health.problems.iter().find(|problem| problem.summary.starts_with("NOT READY worker3"));
    assert_eq!(dead.map(|problem| problem.level), Some(crate::health::Level::Attention), "{}", sim.describe());
}

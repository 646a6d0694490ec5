//! A pod that is replaced away from its host path is a broken application until it is back.

use serde_json::{Value, json};

use super::recovery::{advance_for, headlines, set_pods};
use super::simulation::{Simulation, operator_command};
use super::table::{foreign_cordon, manual};
use crate::api::Phase::{Cancelled, Draining, Held, Pending, Returning, Settling, Succeeded};
use crate::api::SourceId::{
    ConfigMaps, Nodes, PersistentVolumeClaims, PersistentVolumes, ReplicaSets, StatefulSets, TargetPods, WorkloadPods,
};
use crate::api::v1alpha1::open_entries;
use crate::api::{GateId, MessageKind, Policy};
use crate::facts::{Facts, Observation};
use crate::health::{HealthEntry, HealthInput, Level, assess};
use crate::run::required_facts;

const ALERT: &str = "Deployment shop/web is away from its data on worker2";
const RECREATING_PATCH: &str = concat!(
    r#"web -p '{"spec":{"strategy":{"rollingUpdate":null,"type":"Recreate"},"#,
    r#""template":{"spec":{"nodeSelector":{"kubernetes.io/hostname":"worker2"}}}}}'"#
);
const PATCH: &str = r#"web -p '{"spec":{"template":{"spec":{"nodeSelector":{"kubernetes.io/hostname":"worker2"}}}}}'"#;

/// A Ready pod of Deployment `shop/web` that writes to a host path.
fn pod(name: &str, node: &str) -> Value {
    let mut pod = crate::testing::pod(name);
    pod["spec"] = json!({"nodeName": node, "volumes": [{"name": "data", "hostPath": {"path": "/srv/web"}}],
        "containers": [{"volumeMounts": [{"name": "data"}]}]});
    pod
}

fn member(name: &str, node: &str) -> Value {
    let mut pod = pod(name, node);
    pod["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "web", "uid": "web", "controller": true}]);
    pod["metadata"]["uid"] = json!(format!("{name}-{node}"));
    pod
}

fn staying(mut pod: Value) -> Value {
    pod["metadata"]["labels"]["cluster.x-k8s.io/drain"] = json!("skip");
    pod
}

/// Kubernetes would replace this pod during any reboot, so it cannot stay.
fn evicted(mut pod: Value) -> Value {
    pod["spec"]["tolerations"] = super::recovery::short_toleration();
    pod
}

fn unready(mut pod: Value) -> Value {
    pod["status"]["conditions"][0]["status"] = json!("False");
    pod
}

/// A pod that serves at the address of its node.
fn serving(name: &str, node: &str) -> Value {
    let mut pod = pod(name, node);
    pod["spec"] = json!({"nodeName": node, "hostNetwork": true});
    pod["metadata"]["labels"]["pod-template-hash"] = json!("1");
    pod
}

fn unscheduled() -> Value {
    let mut pod = pod("web-9", "");
    (pod["spec"]["nodeName"], pod["status"]) = (Value::Null, json!({"phase": "Pending"}));
    pod
}

/// A request for worker2 in a cluster with these pods of one workload.
fn request(pods: &[Value]) -> Simulation {
    let mut sim = Simulation::new(manual());
    let world = &mut sim.scene.world;
    world.of(TargetPods).retain(|pod| pod["metadata"]["ownerReferences"][0]["kind"] == "DaemonSet");
    world.of(TargetPods).extend(pods.iter().filter(|pod| pod["spec"]["nodeName"] == "worker2").cloned());

    let (owner, count) = (&pods[0]["metadata"]["ownerReferences"][0], pods.len());
    let mut set = json!({"metadata": {"name": owner["name"], "namespace": "shop", "uid": owner["uid"]},
        "spec": {"replicas": count}, "status": {"readyReplicas": count, "currentReplicas": count}});
    if owner["kind"] == "StatefulSet" {
        world.of(StatefulSets).push(set);
    } else {
        set["metadata"]["ownerReferences"] = json!([{"kind": "Deployment", "name": "web", "controller": true}]);
        world.of(ReplicaSets).push(set);
    }
    set_pods(&mut sim, pods);
    sim
}

/// Ends the run, during whose reboot the workload gets these pods.
fn finish(mut sim: Simulation, pods: &[Value]) -> Simulation {
    sim.run_until(Returning, 0);
    set_pods(&mut sim, pods);
    sim.run_until(Succeeded, 5);
    sim
}

fn moved() -> Simulation {
    finish(request(&[pod("web-0", "worker2")]), &[pod("web-1", "worker3")])
}

/// What `maint status` says of the workload.
fn problem(sim: &Simulation) -> Option<HealthEntry> {
    let health = assess(&HealthInput {
        facts: &Facts::default(),
        lease: &Observation::NotQueried,
        maintenances: sim.scene.maintenance.as_slice(),
        reports: &[],
        errors: &[],
        settings: &sim.scene.settings,
        now: sim.scene.now,
    });
    let mut failures = health.problems.into_iter().filter(|problem| problem.level == Level::Attention);
    failures.find(|problem| problem.summary.starts_with("MOVED: web is away from its data"))
}

fn command(sim: &Simulation) -> String {
    problem(sim).unwrap_or_else(|| panic!("{}", sim.describe())).next.command.line().to_owned()
}

fn has_open_alert(sim: &Simulation) -> bool {
    open_entries(&sim.status().outbox).any(|entry| entry.text.starts_with(ALERT))
}

#[test]
fn the_user_is_told_in_the_step_that_sees_the_move() {
    for phase in [Draining, Returning, Held, Settling] {
        let mut sim = request(&[staying(pod("web-0", "worker2"))]);
        sim.scene.cluster.away_for = Some(400);
        sim.run_until(phase, 0);
        let read = required_facts(sim.scene.maintenance.as_ref().unwrap(), &sim.scene.settings, None).sources;
        assert!(read.contains(&WorkloadPods) && problem(&sim).is_none(), "{phase}");

        set_pods(&mut sim, &[pod("web-1", "worker3")]);
        sim.advance();
        let alert = sim.status().outbox.into_iter().find(|entry| entry.text.starts_with(ALERT)).expect("an alert");
        assert_eq!(alert.severity, "critical");
        assert_eq!(command(&sim), format!("kubectl -n shop patch deployment {RECREATING_PATCH}"));
        assert!(alert.text.ends_with(&command(&sim)), "{}", alert.text);
        assert_eq!(alert.text.contains("once that node is Ready and uncordoned"), phase != Settling, "{}", alert.text);

        sim.run_until(Succeeded, 5);
        assert_eq!(headlines(&sim, MessageKind::Incident), [ALERT]);
        assert!(headlines(&sim, MessageKind::Finished)[0].ends_with("; Deployment shop/web is away from its data"));
        assert!(has_open_alert(&sim) && sim.status().data_left_at.is_some());
    }
}

#[test]
fn status_fails_until_the_pod_is_back_or_the_user_has_decided() {
    fn changed(sim: &mut Simulation, field: &str, value: Value) {
        let mut pod = pod("web-2", "worker3");
        pod["spec"][field] = value;
        set_pods(sim, &[pod]);
    }
    fn delete(sim: &mut Simulation) {
        sim.scene.world.of(ReplicaSets).pop();
        set_pods(sim, &[]);
    }
    let rows: [(&str, fn(&mut Simulation), bool); 12] = [
        ("days pass", |sim| sim.scene.now = crate::api::after(sim.scene.now, 300_000), true),
        ("it moves again", |sim| set_pods(sim, &[pod("web-2", "worker1")]), true),
        ("its pod is deleted", |sim| set_pods(sim, &[]), true),
        ("it waits for the node", |sim| set_pods(sim, &[unscheduled()]), true),
        ("it starts there", |sim| set_pods(sim, &[unready(pod("web-2", "worker2"))]), true),
        ("pods are unreadable", |sim| sim.scene.cluster.unreadable.extend([WorkloadPods]), true),
        ("controllers are unreadable", |sim| sim.scene.cluster.unreadable.extend([ReplicaSets]), true),
        ("it is back", |sim| set_pods(sim, &[pod("web-2", "worker2")]), false),
        ("it is deleted", delete, false),
        ("it is pinned", |sim| changed(sim, "nodeSelector", json!({"kubernetes.io/hostname": "worker3"})), false),
        ("it has other volumes", |sim| changed(sim, "volumes", json!([])), false),
        ("it is accepted", |sim| sim.edit_spec(|spec| spec.resume = operator_command(true)), false),
    ];
    for (row, change, fails) in rows {
        let mut sim = moved();
        change(&mut sim);
        sim.advance();
        assert_eq!([problem(&sim).is_some(), has_open_alert(&sim)], [fails; 2], "{row}: {}", sim.describe());
        assert_eq!(crate::run::is_complete(sim.scene.maintenance.as_ref().unwrap()), !fails, "{row}");
        assert_eq!(sim.status().regressions, []);

        // A later move is not the run's.
        set_pods(&mut sim, &[pod("web-3", "worker1")]);
        sim.advance();
        assert_eq!(problem(&sim).is_some(), fails, "{row}");
    }
}

#[test]
fn a_return_during_the_run_resolves_the_alert() {
    let mut sim = request(&[pod("web-0", "worker2")]);
    sim.run_until(Returning, 0);
    set_pods(&mut sim, &[pod("web-1", "worker3")]);
    sim.run_until(Settling, 0);

    set_pods(&mut sim, &[pod("web-2", "worker2")]);
    sim.advance();
    assert!(problem(&sim).is_none() && !has_open_alert(&sim), "{}", sim.describe());
}

#[test]
fn a_cancelled_run_reports_a_replacement_even_if_it_is_scheduled_after_the_end() {
    for first in [pod("web-1", "worker3"), unscheduled()] {
        let mut sim = request(&[evicted(pod("web-0", "worker2"))]);
        sim.edit_spec(|spec| spec.overrides = super::before_commit::override_gate("workloads"));
        sim.run_until(Draining, 1);
        assert!(sim.effect_line().contains("evict"), "{}", sim.describe());
        set_pods(&mut sim, &[first]);
        sim.edit_spec(|spec| spec.cancel = operator_command(false));
        sim.run_until(Cancelled, 5);

        set_pods(&mut sim, &[pod("web-1", "worker3")]);
        advance_for(&mut sim, 30);
        assert_eq!(headlines(&sim, MessageKind::Incident), [ALERT], "{}", sim.describe());
        assert!(problem(&sim).is_some() && has_open_alert(&sim));
    }
}

#[test]
fn the_acceptance_of_a_held_node_does_not_cover_the_data() {
    let mut sim = request(&[staying(pod("web-0", "worker2"))]);
    sim.scene.cluster.away_for = Some(400);
    sim.run_until(Held, 0);
    set_pods(&mut sim, &[pod("web-1", "worker3")]);

    sim.edit_spec(|spec| spec.resume = operator_command(true));
    sim.run_until(Succeeded, 5);
    assert!(problem(&sim).is_some(), "{}", sim.describe());
}

#[test]
fn a_stateful_set_is_pinned_only_if_no_other_member_would_leave_its_data() {
    let delete = "kubectl -n shop delete pod web-0 --ignore-not-found";
    let alone = finish(request(&[member("web-0", "worker2")]), &[member("web-0", "worker3")]);
    assert_eq!(command(&alone), format!("kubectl -n shop patch statefulset {PATCH} && {delete}"));

    // Another member on the node does not stand in for it.
    let two = request(&[member("web-0", "worker2"), member("web-1", "worker1")]);
    let two = finish(two, &[member("web-0", "worker3"), member("web-1", "worker2")]);
    let taint = "kubectl taint nodes -l 'kubernetes.io/hostname!=worker2' maint.dev/returning-pod:NoSchedule";
    assert_eq!(command(&two), format!("{taint} --overwrite && {delete} && sleep 15; {taint}-"));
}

#[test]
fn the_command_removes_a_cordon_that_the_run_has_left() {
    let mut sim = request(&[pod("web-0", "worker2")]);
    foreign_cordon(&mut sim.scene);
    let sim = finish(sim, &[pod("web-1", "worker3")]);
    assert_eq!(
        command(&sim),
        format!("kubectl uncordon worker2 && kubectl -n shop patch deployment {RECREATING_PATCH}")
    );
}

#[test]
fn a_host_path_behind_the_claim_of_a_staying_pod_counts_although_later_phases_read_no_volumes() {
    let [old, new] = [staying(pod("web-0", "worker2")), pod("web-1", "worker3")].map(|mut pod| {
        pod["spec"]["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "web"}}]);
        pod
    });
    let (mut sim, name) = (request(&[old]), json!({"namespace": "shop", "name": "web"}));
    let claim = json!({"metadata": name, "spec": {"volumeName": "web"}, "status": {"phase": "Bound"}});
    let volume = json!({"metadata": {"name": "web"}, "spec": {"claimRef": name, "hostPath": {"path": "/srv/web"}}});
    sim.scene.world.of(PersistentVolumeClaims).push(claim);
    sim.scene.world.of(PersistentVolumes).push(volume);
    sim.run_until(Returning, 0);
    sim.scene.world.of(PersistentVolumes).pop();

    let sim = finish(sim, &[new]);
    assert!(command(&sim).ends_with(RECREATING_PATCH));
    assert!(problem(&sim).unwrap().details[0].ends_with("its data is in /srv/web on worker2."));
}

#[test]
fn a_run_that_an_earlier_release_began_finds_the_move_of_data_but_not_that_of_logs() {
    for (path, is_data) in [("/srv/web", true), ("/var/log", false)] {
        let mut sim = request(&[pod("web-0", "worker2")]);
        sim.run_until(Returning, 0);
        sim.scene.maintenance.as_mut().unwrap().status.as_mut().unwrap().workloads[0].pod_nodes.clear();

        let mut new = pod("web-1", "worker3");
        new["metadata"]["creationTimestamp"] = json!(sim.scene.now);
        new["spec"]["volumes"][0]["hostPath"]["path"] = json!(path);
        assert_eq!(problem(&finish(sim, &[new])).is_some(), is_data);
    }
}

#[test]
fn a_replica_that_is_replaced_on_its_own_node_has_not_moved() {
    let mut sim = request(&[pod("web-0", "worker2"), pod("web-1", "worker1")]);
    sim.run_until(Returning, 0);

    let mut new = pod("web-2", "worker1");
    new["metadata"]["creationTimestamp"] = json!(sim.scene.now);
    set_pods(&mut sim, &[new, unscheduled()]);
    sim.advance();
    assert_eq!(problem(&sim), None);
}

#[test]
fn the_next_run_is_blocked_and_a_second_move_gets_no_second_advice() {
    // The pod has come to worker2 from worker1.
    let earlier = serde_json::to_string(&moved().scene.maintenance).unwrap().replace("worker2", "worker1");
    let mut earlier: Value = serde_json::from_str(&earlier).unwrap();
    earlier["metadata"]["uid"] = json!("earlier");
    let mut sim = request(&[pod("web-1", "worker2")]);
    sim.scene.others.push(earlier);

    advance_for(&mut sim, 20);
    let blocks = sim.status().findings.iter().any(|one| one.blocks() && one.reason.as_str() == "PodAwayFromData");
    assert!(sim.phase() == Pending && blocks, "{}", sim.describe());
    let fix =
        crate::drain::pin_to_node("Deployment", "shop", "web", "worker2", &sim.scene.facts(), &sim.scene.settings)
            .unwrap();
    assert!(fix.command.line().contains("worker1"));

    sim.scene.settings.gates.insert(GateId::Workloads, Policy::Warn);
    assert_eq!(problem(&finish(sim, &[pod("web-2", "worker3")])), None);
}

#[test]
fn a_run_waits_for_a_staying_pod_and_reports_its_downtime() {
    let set_ready = |sim: &mut Simulation, status: &str| {
        let mut pod = pod("web-0", "worker2");
        pod["status"]["conditions"] = json!([{"type": "Ready", "status": status, "lastTransitionTime": sim.scene.now}]);
        *sim.scene.world.named(TargetPods, "web-0") = pod.clone();
        set_pods(sim, &[pod]);
        sim.scene.now
    };
    let mut sim = request(&[pod("web-0", "worker2")]);
    sim.run_until(Returning, 0);
    let stopped = set_ready(&mut sim, "False");
    sim.run_until(Settling, 0);
    advance_for(&mut sim, 60);
    assert_eq!(sim.phase(), Settling);

    let seconds = set_ready(&mut sim, "True").duration_since(stopped).as_secs();
    sim.run_until(Succeeded, 0);
    let status = sim.status();
    assert!(status.message.contains("0 pods evicted") && status.data_left_at.is_none(), "{}", status.message);
    assert!(status.message.contains(&crate::text::duration(seconds)), "{seconds}: {}", status.message);
}

#[test]
fn only_a_rule_that_says_evict_accepts_the_move() {
    for (rule, fails) in [("then = 'evict'", false), ("order = 1", true)] {
        let mut sim = request(&[pod("web-0", "worker2")]);
        let text = format!("[[drain.rules]]\nname = 'web'\npods = 'app=web'\n{rule}");
        sim.scene.settings.drain = crate::testing::settings(&text).drain;
        assert_eq!(problem(&finish(sim, &[pod("web-1", "worker3")])).is_some(), fails, "{rule}");
    }
}

#[test]
fn a_pod_on_a_network_share_moves_freely_even_if_the_records_of_the_hosts_change() {
    let (mut sim, mut records) = (request(&[pod("web-0", "worker2")]), json!({}));
    for node in sim.scene.world.of(Nodes) {
        let report = json!({"mounts": ["/", "/srv"], "shares": {"/srv": "a"}});
        records[node["metadata"]["name"].as_str().unwrap()] =
            json!({"uid": node["metadata"]["uid"].as_str().unwrap_or(""), "status": {"before": report}});
    }
    let metadata = json!({"name": "maint-state", "namespace": "maint"});
    sim.scene.world.of(ConfigMaps).push(json!({"metadata": metadata, "data": {"hosts": records.to_string()}}));
    sim.run_until(Returning, 0);
    sim.scene.world.named(ConfigMaps, "maint-state")["data"]["hosts"] = json!("{}");

    let mut new = pod("web-1", "worker3");
    new["metadata"]["creationTimestamp"] = json!(sim.scene.now);
    assert_eq!(finish(sim, &[new]).status().data_left_at, None);
}

#[test]
fn a_pod_that_has_left_its_device_is_away_too() {
    let with_stick = |name, node| {
        let mut pod = pod(name, node);
        pod["spec"]["volumes"][0]["hostPath"]["path"] = json!("/dev/ttyUSB0");
        [pod]
    };
    let sim = finish(request(&with_stick("web-0", "worker2")), &with_stick("web-1", "worker3"));
    assert!(problem(&sim).unwrap().details[0].ends_with("its device is /dev/ttyUSB0 on worker2."));
    assert!(command(&sim).ends_with(RECREATING_PATCH));
}

#[test]
fn the_result_names_a_pod_that_was_to_stay_and_was_replaced() {
    let rows = [
        (json!({"volumes": [{"name": "db", "emptyDir": {}}]}), "has lost the data in its emptyDir db"),
        (json!({"hostNetwork": true}), "clients that use the address of worker2 no longer reach it"),
    ];
    for (spec, expected) in rows {
        let on = |node| {
            let mut pod = member("web-0", node);
            pod["spec"] = spec.clone();
            pod["spec"]["nodeName"] = json!(node);
            pod
        };
        let mut new = on("worker3");
        new["metadata"]["creationTimestamp"] = json!(crate::testing::ago(-10));

        for (pod, is_named) in [(new, true), (on("worker2"), false)] {
            let sim = finish(request(&[on("worker2")]), &[pod]);
            assert_eq!(sim.status().warnings.concat().contains(expected), is_named, "{}", sim.describe());
        }
    }
}

#[test]
fn a_lost_address_fails_status_until_the_pod_is_back_or_the_user_has_decided() {
    fn pin_elsewhere(sim: &mut Simulation) {
        let mut pod = serving("web-2", "worker3");
        pod["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": "worker3"});
        set_pods(sim, &[pod]);
    }
    let rows: [(&str, fn(&mut Simulation), bool); 4] = [
        ("days pass", |sim| sim.scene.now = crate::api::after(sim.scene.now, 300_000), true),
        ("it is back", |sim| set_pods(sim, &[serving("web-2", "worker2")]), false),
        ("it is pinned", pin_elsewhere, false),
        ("it is accepted", |sim| sim.edit_spec(|spec| spec.resume = operator_command(true)), false),
    ];
    for (row, change, fails) in rows {
        let mut sim = finish(request(&[serving("web-0", "worker2")]), &[serving("web-1", "worker3")]);
        let result = sim.status().outbox.pop().and_then(|entry| entry.content?.short).expect("an alert");
        assert_eq!(
            (result.subject.as_str(), result.steps[0].advice.as_str()),
            ("web has lost its address", "Pin it to worker2")
        );

        change(&mut sim);
        sim.advance();
        let health = assess(&HealthInput {
            facts: &sim.scene.world.case().facts,
            lease: &Observation::NotQueried,
            maintenances: sim.scene.maintenance.as_slice(),
            reports: &[],
            errors: &[],
            settings: &sim.scene.settings,
            now: sim.scene.now,
        });
        let problem = health.problems.iter().find(|problem| problem.summary.contains("lost its address"));
        assert_eq!(problem.map(|one| one.level), fails.then_some(Level::Attention), "{row}: {:?}", health.problems);
    }
}

#[test]
fn no_pin_is_advised_after_a_move_is_accepted() {
    let advises_pin = |sim: &Simulation| {
        let spec = &sim.scene.maintenance.as_ref().expect("a run").spec;
        crate::api::next_steps("run", spec, &sim.status()).iter().any(|step| step.advice.starts_with("Pin it"))
    };
    let mut sim = finish(request(&[serving("web-0", "worker2")]), &[serving("web-1", "worker3")]);
    assert!(advises_pin(&sim));

    sim.edit_spec(|spec| spec.resume = operator_command(true));
    assert!(!advises_pin(&sim), "before the leader has answered");
    sim.advance();
    assert!(!advises_pin(&sim), "after its answer");
}

#[test]
fn a_hold_does_not_hide_a_lost_address() {
    let mut sim = request(&[serving("web-0", "worker2")]);
    sim.scene.cluster.away_for = Some(400);
    sim.run_until(Returning, 0);
    set_pods(&mut sim, &[serving("web-1", "worker3")]);
    sim.run_until(Held, 0);

    let alert = sim.status().outbox.pop().and_then(|entry| entry.content?.short).expect("an alert");
    assert!(format!("{alert:?}").contains("web has lost its address"), "{alert:?}");
}

//! Tests what maint verifies, notifies and writes when the whole cluster is power-cycled without a request.

use std::collections::BTreeSet;

use maint_core::api::Verdict;
use maint_core::api::v1alpha1::{FindingStatus, Maintenance, MaintenanceReport};
use maint_core::monitor::verdict_of;
use serde_json::json;

use super::*;
use crate::apiserver::http::{Cut, Inner};
use crate::apiserver::proxy::KubeletPath;
use crate::cluster::fixture::LONGHORN_NAMESPACE;
use crate::cluster::{self, LEARNER_ANNOTATION, START_ANNOTATION, World};
use crate::faults::Fault;
use crate::scenarios::{MAINTENANCE, Person, REPLICAS, start_time};

pub(super) const MINUTE: Duration = Duration::from_secs(60);

/// Runs a script after maint has verified the cluster. The script must finish, and no invariant may be violated.
pub(super) fn run_script(transport: Transport, script: impl AsyncFnOnce(&Simulation)) -> RoundResult {
    let shape = Shape { requested: Vec::new(), strict: false, ..Shape::tight() };
    let (plan, mut ended) = (Plan { seed: 1, ..Plan::default() }, false);
    let round = crate::sample::block_on(run_with_script(transport, &shape, &plan, async |sim| {
        wait_until_verified(sim).await;
        assert_eq!(sim.mail.kinds(), ["post-check"], "the first start causes one post-check");
        script(sim).await;
        ended = true;
    }));
    assert!(
        ended && round.violations.is_empty(),
        "{:?}\n{:?}\n{:#?}",
        round.violations,
        round.end.left,
        round.history.notifications
    );
    round
}

fn reports(sim: &Simulation) -> Vec<MaintenanceReport> {
    let inner = sim.cluster.lock();
    let all = inner.store.all("maint.dev", "maintenancereports").filter(|report| report["spec"]["kind"] != "halt");
    all.map(|report| serde_json::from_value(Value::clone(report)).expect("a report")).collect()
}

pub(super) async fn wait_until_verified(sim: &Simulation) {
    sleep(POLL_INTERVAL).await;
    while !end::unverified(sim).is_empty() {
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits for the verdict of the second report. The first is the initial post-check.
async fn verdict(sim: &Simulation) -> (Verdict, Vec<FindingStatus>) {
    loop {
        if let Some((verdict, report)) =
            reports(sim).get(1).and_then(|report| Some((verdict_of(report)?, report.clone())))
        {
            return (verdict, report.status.and_then(|status| status.check).expect("a check").findings);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Asserts that maint wrote only its own objects and the verification annotation of nodes.
fn assert_nothing_was_touched(round: &RoundResult) {
    let by_maint = round.history.steps.iter().filter(|step| REPLICAS.contains(&step.client.as_str()));
    let writes: Vec<_> = by_maint.filter(|step| !step.changes.is_empty()).collect();
    let written: BTreeSet<&str> = writes.iter().map(|step| step.resource.as_str()).collect();
    assert_eq!(written, ["configmaps", "events", "leases", "maintenancereports", "nodes"].into());
    for body in writes.iter().filter(|step| step.resource == "nodes").map(|step| step.body.as_ref().expect("a body")) {
        let (version, verification) =
            (&body["metadata"]["resourceVersion"], &body["metadata"]["annotations"]["maint.dev/proven"]);
        let expected =
            json!({"metadata": {"resourceVersion": version, "annotations": {"maint.dev/proven": verification}}});
        assert_eq!(body.to_string(), expected.to_string());
    }
}

#[test]
#[ignore = "long"]
fn planned_power_cycle_is_verified_during_halt_and_annotated_after() {
    for transport in [Transport::Typed, Transport::Api] {
        let round = run_script(transport, async |sim| {
            let person = Person::new(sim, "person");
            person.set_halt(true).await;
            inject::round::power_cycle(sim, 2 * MINUTE).await;
            assert_eq!(verdict(sim).await.0, Verdict::Clear);
            assert!(sim.with(|world, _, _| {
                world.longhorn().expect("Longhorn").volumes.values().all(cluster::longhorn::Volume::is_fully_replicated)
            }));
            sleep(3 * MINUTE).await;
            assert_eq!(end::unverified(sim).len(), 3);
            person.set_halt(false).await;
            wait_until_verified(sim).await;
            assert_eq!(reports(sim).len(), 2);
            sleep(2 * MINUTE).await;
            assert_eq!(sim.mail.kinds().iter().filter(|kind| *kind == "halt").count(), 2);
        });
        assert_nothing_was_touched(&round);
        let passed =
            "post-check passed; writes may be missing: volumes default/data0, default/data1, default/data2 faulted";
        let texts = &round.history.notifications;
        assert!(texts.iter().any(|(_, text)| text.starts_with(passed)), "{texts:?}");
    }
}

fn seed(inner: &mut Inner, object: Value) {
    inner.store.seed(object, start_time()).expect("it is new");
}

/// Creates a DaemonSet whose pods never become Ready in the simulation.
fn stuck(inner: &mut Inner, name: &str) {
    let labels = json!({"k8s-app": name});
    let pod = json!({"metadata": {"labels": labels, "annotations": {START_ANNOTATION: "9000"}},
        "spec": {"containers": [{"name": "main", "image": name}]}});
    seed(
        inner,
        json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": name, "namespace": "kube-system"},
        "spec": {"selector": {"matchLabels": labels}, "template": pod}}),
    );
}

fn edit(inner: &mut Inner, key: &ObjectKey, change: fn(&mut Value)) {
    assert!(inner.store.edit(key, change), "{key:?}");
}

/// The gate that must be reported first, and the fault that remains after power-on.
#[rustfmt::skip]
const REMAINING_FAULTS: &[(&str, fn(&mut World, &mut Inner, jiff::Timestamp))] = &[
    ("nodes-ready", |world, inner, now| world.power_off(inner, "n3", now)),
    ("control-plane", |_, inner, _| inner.servers[2].ready = false),
    ("control-plane", |_, inner, _| edit(inner, &ObjectKey::node("n3"), |node| object::annotate(node, LEARNER_ANNOTATION, ""))),
    ("kubelet-reachability", |_, inner, _| inner.paths.extend([((0, "n2".to_owned()), KubeletPath::PooledOnly)])),
    ("network-agent", |_, inner, _| stuck(inner, "cilium")),
    ("daemon-sets", |_, inner, _| stuck(inner, "exporter")),
    ("cordons", |_, inner, _| edit(inner, &ObjectKey::node("n3"), |node| node["spec"]["unschedulable"] = json!(true))),
    // The Deployment still wants two replicas, but the second one does not start.
    ("coredns-replicas", |_, inner, _| {
        let pod = inner.store.all("", "pods").find(|pod| pod["metadata"]["labels"]["k8s-app"] == "kube-dns");
        let name = object::name(pod.expect("a DNS pod")).to_owned();
        edit(inner, &ObjectKey::new("", "pods", "kube-system", &name), |pod| {
            pod["metadata"]["annotations"][START_ANNOTATION] = json!("9000");
            pod["status"] = json!({"phase": "Pending"});
        });
    }),
    ("longhorn-volumes", |world, _, _| world.longhorn().expect("Longhorn").settings.rebuild_step = 0),
    ("longhorn-system", |_, inner, _| seed(inner, json!({"apiVersion": "longhorn.io/v1beta2", "kind": "InstanceManager",
        "metadata": {"name": "orphan", "namespace": LONGHORN_NAMESPACE}, "spec": {"nodeID": "n9", "type": "aio"},
        "status": {"currentState": "running"}}))),
    ("attachments", |_, inner, _| seed(inner, json!({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment",
        "metadata": {"name": "stale"}, "spec": {"attacher": "csi", "nodeName": "n9", "source": {"persistentVolumeName": "pv"}},
        "status": {"attached": true}}))),
    ("databases", |_, inner, _| {
        edit(inner, &ObjectKey::new("postgresql.cnpg.io", "clusters", "default", "db"), |db| db["spec"]["instances"] = json!(4));
    }),
];

#[test]
#[ignore = "long"]
fn remaining_fault_fails_the_post_check_and_is_reported_first() {
    let mut firsts = Vec::new();
    let faults = || crate::sample::thin(REMAINING_FAULTS, 4, 0);
    for (id, leave) in faults() {
        let round = run_script(Transport::Typed, async |sim| {
            inject::round::power_cycle(sim, MINUTE).await;
            sleep(Duration::from_millis(100)).await;
            sim.with(leave);
            let (verdict, findings) = verdict(sim).await;
            firsts.push((verdict.exit_code(), findings[0].gate.clone()));
            sleep(3 * MINUTE).await;
            assert_eq!(sim.mail.kinds(), ["post-check"; 2], "{id} is notified once");
            Person::new(sim, "person").set_cordon("n3", false).await;
        });
        assert_nothing_was_touched(&round);
    }
    assert_eq!(firsts, faults().map(|(id, _)| (3, (*id).to_owned())).collect::<Vec<_>>());
    println!("figure power_cycle.faults.simulated {} faults", firsts.len());
}

/// No start gate checks another node's DaemonSets, so only the post-check blocks the run.
#[test]
#[ignore = "long"]
fn failed_post_check_blocks_runs() {
    run_script(Transport::Typed, async |sim| {
        inject::round::power_cycle(sim, MINUTE).await;
        sim.with(|_, inner, _| stuck(inner, "exporter"));
        assert_eq!(verdict(sim).await.0, Verdict::Blocked);
        Person::new(sim, "person").request("reboot", "pod", false).await;
        sleep(MINUTE).await;
        let waits = sim.maintenance().and_then(|maintenance| maintenance.status).expect("a status").message;
        assert!(waits.starts_with("waits: control (PostCheckRed)"), "{waits}");
        sim.with(|_, inner, _| inner.store.remove(&ObjectKey::new("apps", "daemonsets", "kube-system", "exporter")));
        sim.until(|_| false).await;
        sleep(3 * MINUTE).await;
        assert_eq!(
            (sim.phase().as_str(), reports(sim).len()),
            ("Succeeded", 2),
            "a reboot by a run needs no post-check"
        );
    });
}

/// Gives n1 a network agent that is not Ready, and reboots that node with an override. After a boot, the agent needs
/// `start_seconds` to become Ready.
async fn reboot_for_failing_agent(sim: &Simulation, start_seconds: u64) {
    let labels = json!({"k8s-app": "cilium"});
    let pod = json!({"metadata": {"labels": labels, "annotations": {START_ANNOTATION: start_seconds.to_string()}},
        "spec": {"hostNetwork": true, "nodeSelector": {"kubernetes.io/hostname": "n1"},
            "containers": [{"name": "main", "image": "cilium"}]}});
    let agents = json!({"apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {"name": "cilium", "namespace": "kube-system"},
        "spec": {"selector": {"matchLabels": labels}, "template": pod}});
    sim.with(|_, inner, _| seed(inner, agents));
    sleep(MINUTE).await;
    sim.with(|_, inner, _| {
        let agent = inner.store.all("", "pods").find(|pod| pod["metadata"]["labels"]["k8s-app"] == "cilium");
        let key = ObjectKey::pod("kube-system", object::name(agent.expect("an agent")));
        edit(inner, &key, |pod| {
            object::set_condition(pod, "Ready", "False", "", "", start_time());
        });
    });

    let spec = json!({"nodeName": "n1", "scope": "reboot", "action": "pod", "trigger": "manual",
        "overrides": [{"gate": "network-agent", "reason": "it crashes", "by": "person"}]});
    let request = Maintenance::new(MAINTENANCE, serde_json::from_value(spec).expect("a spec"));
    Person::new(sim, "person").create(&request).await;
}

#[test]
fn node_stays_cordoned_if_its_reboot_does_not_repair_the_network_agent() {
    let round = super::node_faults::with_canary(Vec::new(), 60 * MINUTE, async |sim| {
        reboot_for_failing_agent(sim, 7_200).await;
        sleep(40 * MINUTE).await;

        let status = sim.maintenance().and_then(|run| run.status).expect("a status");
        assert_eq!((status.phase.as_str(), status.outcome.as_str()), ("Held", "NetworkAgentNotReady"), "{status:?}");
        let node = sim.object(&ObjectKey::node("n1")).expect("the node");
        assert_eq!(node["spec"]["unschedulable"], true);
    });
    let told = &round.history.notifications;
    assert!(told.iter().any(|(_, text)| text.contains("n1 stays cordoned") && text.contains("cilium")), "{told:#?}");
}

/// No pod that needs the network plugin starts on the node until it has rebooted.
#[test]
fn node_with_a_failing_network_agent_can_be_rebooted() {
    super::node_faults::with_canary(Vec::new(), 30 * MINUTE, async |sim| {
        reboot_for_failing_agent(sim, 5).await;
        sleep(20 * MINUTE).await;
        assert_eq!(sim.phase().as_str(), "Succeeded", "{:?}", sim.maintenance());

        // The reboot is the repair, so its result must be checked.
        let status = sim.maintenance().and_then(|run| run.status).expect("a status");
        assert_eq!(status.skipped_checks, []);
        assert_eq!(status.canary.expect("a canary").reason, maint_core::api::Reason::Passed);
    });
}

#[test]
fn detects_k3s_restart_between_polls() {
    for (transport, wait) in [(Transport::Typed, 20), (Transport::Typed, 40), (Transport::Api, 20)] {
        let round = run_script(transport, async |sim| {
            sleep(Duration::from_secs(wait)).await;
            sim.with(|world, inner, now| world.restart_k3s(inner, "n3", Duration::from_secs(8), now));
            verdict(sim).await;
            wait_until_verified(sim).await;
        });
        assert!(
            round.history.notifications[1].1.contains("trigger: API server n3 came back"),
            "{:?}",
            round.history.notifications
        );
    }
}

#[test]
fn broken_path_is_notified_once_across_leaders() {
    let round = run_script(Transport::Api, async |sim| {
        sim.with(|_, inner, _| inner.paths.insert((0, "n2".to_owned()), KubeletPath::PooledOnly));
        assert_eq!(verdict(sim).await.0, Verdict::Blocked);
        sleep(2 * MINUTE).await;
        let state = sim.object(&ObjectKey::new("", "configmaps", "maint", "maint-state")).expect("a state");
        assert!(object::text(&state, "/data/since").contains("KubeletUnreachable"), "{state}");
        inject::kill_replicas(sim);
        sleep(3 * MINUTE).await;
        sim.with(|_, inner, _| inner.paths.clear());
        wait_until_verified(sim).await;
        assert_eq!(sim.mail.kinds(), ["post-check", "matrix", "matrix"]);
    });
    assert_nothing_was_touched(&round);
}

#[test]
fn post_check_survives_leader_crash_at_any_write() {
    let mut met = BTreeSet::new();
    for k in crate::sample::thin((1..=40).step_by(crate::sample::or_full(10, 1)), 4, 1) {
        let mut power_on = 0;
        let round = run_script(Transport::Typed, async |sim| {
            inject::round::power_cycle(sim, MINUTE).await;
            power_on = sim.cluster.lock().trace.steps().len();
            for name in REPLICAS {
                let faults = &mut sim.cluster.lock().faults;
                faults.on_write(name, faults.writes(name) + k, Fault::StopUnanswered);
            }
            wait_until_verified(sim).await;
            sleep(2 * MINUTE).await;
            assert_eq!((reports(sim).len(), sim.mail.kinds().len()), (2, 2), "write {k}");
        });
        for name in REPLICAS {
            let own = round.history.steps[power_on..].iter().filter(|step| step.client == name);
            let writes = own.filter(|step| matches!(step.verb, "create" | "update" | "patch"));
            met.extend(
                (1..).zip(writes).find(|(n, _)| *n == k).map(|(_, step)| format!("{} {}", step.verb, step.resource)),
            );
        }
    }
    if crate::sample::is_full() {
        for write in ["create maintenancereports", "update maintenancereports", "patch nodes"] {
            assert!(met.contains(write), "no leader died at {write}: {met:?}");
        }
    }
}

#[test]
fn api_outage_is_notified_and_included_in_the_result() {
    let round = run_script(Transport::Typed, async |sim| {
        Person::new(sim, "person").request("reboot", "pod", false).await;
        while sim.phase() != "Verifying" {
            sleep(POLL_INTERVAL).await;
        }
        (0..3).for_each(|server| sim.cluster.cut(server, Cut::Refuse));
        sleep(MINUTE).await;
        assert_eq!(sim.mail.kinds(), ["post-check", "started"]);
        sleep(2 * MINUTE).await;
        assert_eq!(sim.mail.kinds(), ["post-check", "started", "incident"]);
        (0..3).for_each(|server| sim.cluster.cut(server, Cut::No));
        sim.until(|_| false).await;
        sleep(3 * MINUTE).await;
        let status = sim.maintenance().and_then(|maintenance| maintenance.status).expect("a status");
        assert_eq!(status.incidents.iter().map(|incident| incident.kind.as_str()).collect::<Vec<_>>(), ["APIOutage"]);
    });
    let (_, result) = round.history.notifications.iter().find(|(id, _)| id.ends_with("/finished")).expect("a result");
    assert!(result.contains("warning: the Kubernetes API was unreachable for"), "{result}");
}

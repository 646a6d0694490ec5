//! Which pods stay, what the gates say about those that cannot, and what staying must not bypass.

mod changes;
mod losses;

use self::changes::*;
use crate::api::{Action, GateId};
use crate::config::{Scope, Settings};
use crate::drain::testing::{budget_document, merge, pod_document, status, workload};
use crate::drain::{DrainPlan, DrainView, EvictionHistory, NoteKind, next_step};
use crate::gates::testing::prelude::*;
use crate::gates::{drain_input, spec_of};
use crate::kured::DRAIN_SELECTOR;

fn view(case: &Case) -> DrainView<'_> {
    DrainView::build(&case.facts, &drain_input(&case.input())).unwrap()
}

fn finding(case: &Case, gate: GateId) -> Finding {
    case.evaluate(spec_of(gate).unwrap())
}

/// What happens to the pod, and what gate `workloads` says about harm that outlasts the run.
fn outcome(case: &Case) -> String {
    let verb = if view(case).kept().next().is_some() { "stays" } else { "leaves" };
    let mut parts = finding(case, GateId::Workloads).problems;
    parts.retain(|part| part.status != crate::api::Status::Warn || part.reason.has(crate::api::Property::OutlastsRun));
    parts.first().map_or_else(|| verb.to_owned(), |part| format!("{verb}, {} {}", part.status, part.reason))
}

#[track_caller]
fn assert_outcomes(expected: &str, rows: &[&[Change]]) {
    let found: Vec<String> = rows.iter().map(|changes| outcome(&cluster(changes).case())).collect();
    assert_eq!(found, vec![expected; rows.len()]);
}

#[test]
fn a_pod_that_a_move_would_harm_stays() {
    assert_outcomes(
        "stays",
        &[
            &[host_path],
            &[host_volume],
            &[host_path, |w| claim(w, json!({"nfs": {"server": "nas", "path": "/x"}}))],
            &[host_path, |w| shares(w, &["a", "a", "b"])],
            &[host_path, |w| shares(w, &["a", "a"])],
            &[host_path, receiver],
            &[stick],
            &[|w| device(w, "/dev/sr0")],
            &[|w| device(w, "/dev/disk/by-id/usb-1")],
            &[empty_dir, pinned],
            &[host_path, member, |w| apart(w, &["worker1", "worker3"])],
            &[|w| claim(w, json!({"hostPath": {"path": "/dev/ttyACM0", "type": "CharDevice"}}))],
            &[host_path, read_only],
            &[host_volume, read_only],
            &[imported],
            &[imported, |w| list_images(w, "worker3", "other:1", 50)],
            &[member, empty_dir],
            &[member, empty_dir, pinned],
            &[empty_dir],
            &[empty_dir, sparing_kured],
            &[host_path, sparing_kured],
            &[empty_dir, |w| kured_with(w, "app=other", "app=other")],
            &[empty_dir, |w| owned_by(w, "Grafana", "Always")],
            &[nas, read_only, empty_dir],
            &[empty_dir, |w| mount(w, "zone", json!({"hostPath": {"path": "/etc/localtime"}}))],
            &[|w| ephemeral(w, json!({"local": {"path": "/srv/volumes/1"}}))],
            &[member, empty_dir, |w| scale(w, 3, 3)],
            &[member, empty_dir, in_kube_system],
            &[member, empty_dir, alertmanager],
            &[member, empty_dir, second_replica, |w| w.of(Nodes).retain(|node| node["metadata"]["name"] == "worker2")],
            &[member, scratch],
            &[podman_volume],
            &[
                host_path,
                |w| taint(w, "worker1", "dedicated"),
                |w| taint(w, "worker3", "node.cilium.io/agent-not-ready"),
            ],
            &[pinned, tainted],
            &[host_network],
            &[host_network, host_port, in_kube_system],
            &[host_port, |w| webhook(w, "networking.k8s.io", "ingresses")],
            &[critical, external_ip],
            &[empty_dir, critical],
            &[empty_dir, pinned, critical],
            &[podman_volume, critical],
            &[host_path, read_only, critical],
            &[host_network, critical],
            &[member, empty_dir, nas],
            &[empty_dir, host_path, pinned],
            &[empty_dir, host_volume],
            &[empty_dir, local_path, |w| w.of(PersistentVolumes)[0]["metadata"]["name"] = json!("media")],
            &[member, empty_dir, second_replica, |w| scale(w, 3, 3)],
            &[|w| device(w, "/etc/ssl/step-ca")],
            &[|w| device(w, "/var/log/web")],
        ],
    );
}

#[test]
fn what_moves_harmlessly_leaves() {
    assert_outcomes(
        "leaves",
        &[
            &[],
            &[host_path, pinned],
            &[host_path, |w| shares(w, &["a", "a", "a"])],
            &[host_volume, kured, |w| shares(w, &["a", "a", "a"])],
            &[imported, |w| list_images(w, "worker3", "docker.io/library/web:1", 1)],
            &[empty_dir, |w| scale(w, 2, 2)],
            &[empty_dir, |w| owned_by(w, "Job", "OnFailure")],
            &[empty_dir, in_kube_system],
            &[empty_dir, |w| label(w, "app.kubernetes.io/name", "traefik")],
            &[empty_dir, |w| spec(w)["containers"][0]["image"] = json!("rancher/mirrored-library-traefik:3")],
            &[empty_dir, |w| label(w, "app.kubernetes.io/part-of", "argocd")],
            &[member, scratch, |w| label(w, "app.kubernetes.io/part-of", "argocd")],
            &[podman_volume, in_kube_system],
            &[podman_volume, read_only],
            &[podman_volume, pinned],
            &[tainted],
            &[pinned, |w| taint(w, "worker2", "node.cilium.io/agent-not-ready")],
            &[empty_dir, local_path],
            &[|w| device(w, "/tmp/web"), |w| device(w, "/lib/modules"), |w| device(w, "/etc/ssl/certs")],
            &[host_path, read_only, in_kube_system],
            &[scratch],
            &[scratch, pinned],
            &[empty_dir, pinned, attached],
            &[empty_dir, pinned, in_kube_system],
            &[|w| device(w, "/dev/dri/renderD128"), |w| device(w, "/dev/net/tun"), |w| device(w, "/dev/")],
            &[host_path, member, kured, |w| apart(w, &["worker1", "worker3"])],
            &[member, empty_dir, attached],
            &[member, |w| mount(w, "db", json!({"emptyDir": {"medium": "Memory"}}))],
            &[host_port, pinned],
            &[host_port, |w| scale(w, 2, 2)],
            &[host_network, in_kube_system],
            &[host_network, |w| spec(w)["containers"][0]["image"] = json!("example.com/cilium/operator-generic:1")],
            &[host_network, |w| webhook(w, "cert-manager.io", "certificates")],
            &[|w| service(w, "Cluster", "192.0.2.2")],
            &[|w| service(w, "Local", "192.0.2.9")],
            &[|w| service(w, "Local", "192.0.2.2")],
            &[|w| service(w, "Local", "192.0.2.2"), kured],
            &[external_ip, |w| w.of(LoadBalancers)[0]["spec"]["externalTrafficPolicy"] = json!("Cluster")],
        ],
    );
}

#[test]
fn a_pod_that_cannot_stay_blocks_or_is_named() {
    assert_outcomes(
        "leaves, block HostPathDataLeftBehind",
        &[
            &[host_path, kured],
            &[host_path, attached],
            &[host_path, own_share],
            &[host_path, |w| claim(w, json!({"nfs": {"server": "localhost", "path": "/x"}}))],
            &[host_path, member, kured, |w| apart(w, &["worker1"])],
            &[host_path, second_replica],
            &[host_path, member, second_replica],
            &[host_path, graceful],
            &[host_path, |w| {
                spec(w)["tolerations"] = json!([{"key": "node.kubernetes.io/unreachable", "tolerationSeconds": 10}]);
            }],
            &[host_path, |w| spec(w)["resourceClaims"] = json!([{"name": "gpu"}])],
        ],
    );
    assert_outcomes("leaves, block HostDeviceLeftBehind", &[&[stick, kured]]);
    assert_outcomes("leaves, block ImageMissingElsewhere", &[&[imported, kured]]);
    assert_outcomes(
        "leaves, block ClaimShared",
        &[
            &[attached, |w| neighbor(w, "worker")],
            &[attached, |w| follow(w, "web"), |w| neighbor(w, "worker"), follows_worker],
        ],
    );

    assert_outcomes("leaves, block TaintNotTolerated", &[&[pinned, tainted, kured], &[pinned, tainted, attached]]);
    assert_outcomes(
        "leaves, block EmptyDirDataLost",
        &[
            &[empty_dir, kured],
            &[member, empty_dir, kured],
            &[empty_dir, pinned, kured],
            &[empty_dir, |w| kured_with(w, "app=web", "app=web")],
            &[empty_dir, |w| kured_with(w, DRAIN_SELECTOR, "")],
            &[empty_dir, |w| kured_with(w, DRAIN_SELECTOR, "app in")],
            &[member, empty_dir, second_replica],
            &[attached, read_only, empty_dir],
            &[own_share, read_only, empty_dir],
            &[|w| ephemeral(w, json!({"csi": {"driver": "disk.example.com"}}))],
        ],
    );

    assert_outcomes(
        "leaves, warn EmptyDirDataLost",
        &[
            &[member, empty_dir, receiver],
            &[empty_dir, graceful],
            &[empty_dir, graceful, kured],
            &[empty_dir, nas, kured],
            &[member, scratch, kured],
            &[member, empty_dir, alertmanager, kured],
        ],
    );
    assert_outcomes("leaves, warn SystemPathLeftBehind", &[&[podman_volume, kured]]);
    assert_outcomes("leaves, warn PodSecurityViolated", &[&[tightened, kured]]);
    assert_outcomes("stays, warn PodSecurityViolated", &[&[tightened]]);
    assert_outcomes(
        "leaves, warn PodAddressChanges",
        &[&[host_network, attached], &[host_port, |w| webhook(w, "", "pods")]],
    );
}

#[test]
fn a_manual_run_is_blocked_too_and_no_pod_stays_for_a_power_off() {
    let mut case = Case { trigger: Trigger::Manual, ..cluster(&[host_path]).case() };
    assert_eq!(outcome(&case), "stays");

    case.scope = Scope::find(&case.settings, "power-off").unwrap();
    assert_eq!(outcome(&case), "leaves, block HostPathDataLeftBehind");
}

#[test]
fn a_manual_run_takes_the_pod_only_if_kured_would_evict_what_stays() {
    let rows: [(&[Change], Trigger, Action); 4] = [
        (&[empty_dir, kured], Trigger::Manual, Action::Pod),
        (&[empty_dir, kured], Trigger::Unattended, Action::Kured),
        (&[empty_dir, sparing_kured], Trigger::Manual, Action::Kured),
        (&[kured], Trigger::Manual, Action::Kured),
    ];
    for (changes, trigger, expected) in rows {
        let mut case = Case { trigger, ..cluster(changes).case() };
        case.settings = Settings::parse("action.pod.enabled = true\nkured.sentinel.enabled = true", "file").unwrap();
        assert_eq!(drain_input(&case.input()).action, Some(expected), "{trigger}");
        assert_eq!(finding(&case, GateId::Kured).status == NotApplicable, expected == Action::Pod, "{trigger}");
    }
}

#[test]
fn the_hand_over_checks_the_running_kured_again() {
    let stays = Some(view(&cluster(&[empty_dir, sparing_kured]).case()).stay_decisions());
    let rows: [(Change, bool, Option<crate::api::Reason>); 3] = [
        (sparing_kured, true, None),
        (sparing_kured, false, Some(crate::api::Reason::ObservationFailed)),
        (|w| kured_with(w, DRAIN_SELECTOR, ""), true, Some(PodSkippedWithKured)),
    ];
    for (change, is_readable, expected) in rows {
        let mut case = Case { moment: Handover, ..cluster(&[empty_dir, change]).case() };
        case.run = Some(RunContext { action: Some(Action::Kured), stays: stays.clone(), ..RunContext::default() });
        if !is_readable {
            case.facts.kured_pods = failed(FailureKind::Timeout);
        }
        let found = finding(&case, GateId::Workloads);
        assert_eq!(found.blocks().then_some(found.reason), expected, "{is_readable}");
    }
}

#[test]
fn the_first_remedy_is_the_selector_of_kured() {
    let rows: [(Change, &str); 4] = [
        (kured, "patch daemonset kured --type json"),
        (|w| kured_with(w, DRAIN_SELECTOR, ""), "to have the --drain-pod-selector of its DaemonSet"),
        (|w| kured_container_is(w, "image", json!("kubereboot/kured:1.12.2")), "kured 1.14.0 or newer"),
        (|w| kured_container_is(w, "args", json!([])), "kured to query maint and to have --drain-pod-selector"),
    ];
    for (change, expected) in rows {
        let message = finding(&cluster(&[host_path, change]).case(), GateId::Workloads).message;
        assert!(message.contains(expected) && !message.contains("nodeSelector"), "{message}");
    }
}

fn kured_container_is(world: &mut World, field: &str, value: Value) {
    kured(world);
    world.named(DaemonSets, "kured")["spec"]["template"]["spec"]["containers"][0][field] = value;
}

#[test]
fn the_rule_of_init_accepts_the_loss() {
    fn own_label(world: &mut World) {
        world.of(TargetPods)[0]["metadata"]["labels"] = json!({"io.kompose.service": "web", "pod-template-hash": "1"});
    }
    let rows: [&[Change]; 4] =
        [&[empty_dir, kured], &[member, empty_dir, kured], &[host_path, attached], &[empty_dir, own_label, kured]];
    for changes in rows {
        let mut case = cluster(changes).case();
        let rules = crate::setup::init::review(&mut case.facts, &case.settings, now()).rules;
        assert_eq!(rules.iter().map(|one| one.workload.as_str()).collect::<Vec<_>>(), ["shop/web"]);

        assert!(!rules[0].rule.concat().contains("pod-template-hash"), "{rules:?}");
        case.settings.drain = Settings::parse(&rules[0].rule.join("\n"), "pasted").unwrap().drain;
        assert_eq!(outcome(&case), "leaves");
    }
}

#[test]
fn init_lists_nothing_for_a_pod_that_stays_once_kured_is_connected() {
    use crate::setup::init::{assume_connected, review};

    let mut case = cluster(&[empty_dir, |world| kured_with(world, "", "")]).case();
    let is_blocked = |found: &crate::setup::init::Review| {
        found.obstacles.iter().any(|one| one.reason == crate::api::Reason::EmptyDirDataLost)
    };
    assert!(is_blocked(&review(&mut case.facts, &case.settings, now())));

    assume_connected(&mut case.facts, &case.settings);
    let found = review(&mut case.facts, &case.settings, now());
    assert!(!is_blocked(&found) && found.rules.is_empty(), "{found:?}");
    assert_eq!(outcome(&case), "stays");
}

#[test]
fn a_surge_accepts_no_loss() {
    let mut case = cluster(&[empty_dir]).case();
    case.settings.drain.enable_surge();
    case.settings = case.settings.with_effective_rules();

    assert_eq!(outcome(&case), "stays");
    let notes = DrainPlan::from_view(&view(&case), 1800).notes;
    assert!(
        notes.iter().any(|note| note.kind == NoteKind::StaysDespiteSurge && note.objects == ["shop/web"]),
        "{notes:?}"
    );
}

#[test]
fn a_shutdown_spares_what_stays_for_its_own_volumes() {
    let rows: [(&[Change], bool, bool); 9] = [
        (&[empty_dir], true, false),
        (&[member, empty_dir, second_replica], true, false),
        (&[nas, read_only, empty_dir], true, false),
        (&[member, scratch], true, false),
        (&[|w| ephemeral(w, json!({"csi": {"driver": "disk.example.com"}}))], true, true),
        (&[empty_dir, second_replica], false, false),
        (&[empty_dir, attached], false, false),
        (&[empty_dir, graceful], false, false),
        (&[scratch], false, false),
    ];
    for (row, (changes, is_spared, stays_attached)) in rows.into_iter().enumerate() {
        let case = cluster(changes).case();
        let plan = crate::shutdown::Plan::build(&case.facts, &case.settings, None);
        assert_eq!(plan.pods().next().is_none(), is_spared, "row {row}");
        assert_eq!(plan.holding_data().next().is_some(), stays_attached, "row {row}");
    }
}

/// All that `maint init` says about the pods, apart from the obstacles.
fn advice_of_init(changes: &[Change]) -> String {
    let mut case = cluster(changes).case();
    case.settings.action.pod.enabled = true;
    let review = crate::setup::init::review(&mut case.facts, &case.settings, now());
    crate::text::command::plain(&[review.unpinned_lines(false), review.risks].concat().join("\n")).into_owned()
}

fn descheduler(world: &mut World) {
    let job =
        json!({"metadata": {"name": "descheduler-29000000", "namespace": "kube-system"}, "spec": {}, "status": {}});
    world.of(Jobs).push(job);
}

#[test]
fn init_names_what_no_gate_blocks() {
    let rows: [(&[Change], &[&str]); 7] = [
        (
            &[empty_dir, host_port],
            &["its address through host port 80, and an emptyDir that a pin would erase", "no single command pins"],
        ),
        (&[host_port], &["its address through host port 80", "patch deployment web"]),
        (&[host_port, kured], &["its address through host port 80", "patch deployment web"]),
        (&[host_path], &["host path /srv/web", "unless all nodes share that storage"]),
        (&[stick, descheduler], &["excludedTaints"]),
        (&[scratch, descheduler], &[]),
        (&[empty_dir, pinned], &[]),
    ];
    for (changes, expected) in rows {
        let advice = advice_of_init(changes);
        assert!(
            expected.iter().all(|part| advice.contains(part)) && advice.is_empty() == expected.is_empty(),
            "{advice}"
        );
    }
}

#[test]
fn the_plan_names_what_can_leave_its_node() {
    let rows: [(&[Change], NoteKind, &str); 3] = [
        (&[host_path, descheduler], NoteKind::Descheduler, "shop/web"),
        (&[host_path, kured], NoteKind::LeavesNode, "shop/web (host path /srv/web)"),
        (&[host_port, kured], NoteKind::LeavesNode, "shop/web (address through host port 80)"),
    ];
    for (changes, kind, object) in rows {
        let notes = DrainPlan::from_view(&view(&cluster(changes).case()), 1800).notes;
        assert!(notes.iter().any(|note| note.kind == kind && note.objects == [object]), "{notes:?}");
    }
}

#[test]
fn only_an_explicit_rule_accepts_the_move() {
    for (keys, expected) in [("then = \"evict\"", "leaves"), ("order = 3", "stays"), ("force = true", "stays")] {
        let text = format!("[[drain.rules]]\nname = \"web\"\npods = \"app=web\"\n{keys}");
        let printed = Settings::parse(&text, "file").unwrap().to_toml().unwrap();

        let mut case = cluster(&[host_path, stick, host_port]).case();
        case.settings.drain = Settings::parse(&printed, "printed").unwrap().drain;
        assert_eq!(outcome(&case), expected, "{keys}");
    }
}

#[test]
fn the_commands_of_init_end_the_block() {
    let rows: [(&[Change], &[&str]); 7] = [
        (&[attached, |w| neighbor(w, "worker"), follows_worker, stick], &["deployment worker"]),
        (&[attached, |w| neighbor(w, "worker"), follows_worker, pinned], &["deployment worker"]),
        (&[host_path, graceful], &["deployment web"]),
        (&[imported, member, graceful], &["statefulset web"]),
        (&[host_volume, member, graceful, |w| scale(w, 3, 3)], &["persistentvolume pvc-1"]),
        (&[attached, |w| neighbor(w, "worker"), |w| neighbor(w, "zip")], &["deployment worker", "deployment zip"]),
        (&[attached, |w| neighbor(w, "worker"), pinned], &["deployment worker"]),
    ];
    for (changes, expected) in rows {
        let mut world = cluster(changes);
        for node in world.of(Nodes) {
            node["metadata"]["labels"]["kubernetes.io/hostname"] = node["metadata"]["name"].clone();
        }
        let mut case = world.case();
        let review = crate::setup::init::review(&mut case.facts, &case.settings, now());

        let mut patched = std::collections::BTreeSet::new();
        let of_pods =
            review.obstacles.iter().filter(|one| spec_of(GateId::Workloads).unwrap().reasons.contains(&one.reason));
        for object in of_pods.flat_map(|obstacle| &obstacle.objects) {
            let command =
                crate::text::command::plain(&object.command.as_ref().expect("a command").to_string()).to_string();
            let (target, patch) = command.split_once(" patch ").unwrap().1.split_once(" -p ").unwrap();
            let patch: Value = serde_json::from_str(patch.trim_matches('\'')).unwrap();

            match target.split_once(' ').unwrap() {
                ("persistentvolume", name) => merge(world.named(PersistentVolumes, name), patch),
                (_, name) => merge(world.named(TargetPods, &format!("{name}-0")), patch["spec"]["template"].clone()),
            }
            patched.insert(target.to_owned());
        }
        assert_eq!(Vec::from_iter(patched), expected);
        assert_eq!(outcome(&world.case()), "leaves", "{expected:?}");
    }
}

#[test]
fn a_pod_that_stays_needs_the_permission_of_its_budget() {
    let rows: [(&[Change], Value, Status, bool); 4] = [
        (&[host_path], status(1, 1, 0, 1), Pass, false),
        (&[host_path], status(0, 1, 1, 1), Block, true),
        (&[host_path, |w| scale(w, 3, 2)], status(0, 2, 2, 3), Warn, true),
        (&[host_path, |w| neighbor(w, "worker")], status(1, 2, 1, 2), Block, true),
    ];
    for (changes, counts, at_start, waits) in rows {
        let (mut world, mut budget) = (cluster(changes), budget_document("all", counts.clone()));
        budget["spec"]["selector"] = json!({});
        world.set(PodDisruptionBudgets, &[budget]);

        let mut case = world.case();
        assert_eq!(finding(&case, GateId::DisruptionBudgets).status, at_start, "{counts}");

        let step = next_step(&view(&case), &EvictionHistory::default(), now());
        assert_eq!((step.send.len(), !step.waiting.is_empty()), (0, waits), "{counts}");

        case.moment = Handover;
        assert_eq!(finding(&case, GateId::Workloads).blocks(), waits, "{counts}");
    }
}

#[test]
fn a_pod_that_stays_waits_for_the_other_replicas() {
    let rows: [(Change, &str); 2] = [(same, "is the last Ready replica of web"), (member, "StatefulSet web")];
    for (change, expected) in rows {
        let case = cluster(&[host_path, change, |w| scale(w, 3, 1)]).case();
        let step = next_step(&view(&case), &EvictionHistory::default(), now());
        assert!(step.kept == 1 && step.waiting[0].why.to_string().contains(expected), "{step:?}");
    }

    let degraded = cluster(&[host_path, member, |w| scale(w, 3, 2)]).case();
    assert_eq!(finding(&degraded, GateId::Workloads).reason, StatefulSetDegraded);
}

#[test]
fn a_run_keeps_its_decisions_when_it_reads_less() {
    let rows: [(&[Change], usize); 4] = [
        (&[external_ip], 1),
        (&[host_volume], 1),
        (&[member, empty_dir, receiver], 0),
        (&[host_path, second_replica], 0),
    ];
    for (row, (changes, kept)) in rows.into_iter().enumerate() {
        let mut case = cluster(changes).case();
        let stays = Some(view(&case).stay_decisions());
        case.run = Some(RunContext { action: Some(Action::Pod), stays, ..RunContext::default() });

        case.facts.load_balancers = Observation::NotQueried;
        case.facts.replica_sets = Observation::NotQueried;
        case.facts.persistent_volumes = failed(FailureKind::Timeout);
        assert_eq!(view(&case).kept().count(), kept, "row {row}");
    }
}

#[test]
fn a_pod_with_data_that_arrives_after_the_start_stays() {
    for changes in [&[host_path as Change][..], &[member, empty_dir]] {
        let stays = Some(view(&cluster(&[]).case()).stay_decisions());
        let mut case = Case { run: Some(RunContext { stays, ..RunContext::default() }), ..cluster(changes).case() };
        case.facts.stateful_sets = Observation::NotQueried;
        assert_eq!(view(&case).kept().count(), 1);
    }
}

#[test]
fn a_rule_for_all_pods_accepts_no_move() {
    let mut case = cluster(&[host_path]).case();
    case.settings.drain.enable_surge();
    case.settings = case.settings.with_effective_rules();
    assert_eq!(outcome(&case), "stays");
}

#[test]
fn pods_that_their_budget_lets_move_only_in_turn_give_up_their_addresses() {
    let (mut world, mut budget) =
        (cluster(&[host_port, |w| neighbor(w, "worker")]), budget_document("all", status(1, 2, 1, 2)));
    budget["spec"]["selector"] = json!({});
    world.set(PodDisruptionBudgets, &[budget]);

    let case = world.case();
    assert_eq!(outcome(&case), "leaves, warn PodAddressChanges");
    assert_eq!(finding(&case, GateId::DisruptionBudgets).status, Pass);
}

#[test]
fn two_members_on_one_node_stay_with_the_advised_rule() {
    let mut case = cluster(&[host_volume, member, second_replica]).case();
    let message = finding(&case, GateId::Workloads).message;
    assert!(message.contains("force = true") && !message.contains("kubectl"), "{message}");

    let rule = "[[drain.rules]]\nname = \"web\"\npods = \"app=web\"\nforce = true";
    case.settings.drain = Settings::parse(rule, "file").unwrap().drain;
    assert_eq!(outcome(&case), "stays");
    assert_eq!(next_step(&view(&case), &EvictionHistory::default(), now()).waiting, []);
}

#[test]
fn a_kured_that_does_not_query_maint_still_reboots_at_night() {
    let mut world = cluster(&[empty_dir, kured]);
    kured_container_is(&mut world, "args", json!([]));
    for (trigger, expected) in [(Trigger::Unattended, Action::Kured), (Trigger::Manual, Action::Pod)] {
        let mut case = Case { trigger, ..world.case() };
        case.settings = Settings::parse("action.pod.enabled = true", "file").unwrap();
        assert_eq!(drain_input(&case.input()).action, Some(expected), "{trigger}");
        assert_eq!(finding(&case, GateId::Kured).blocks(), expected == Action::Kured, "{trigger}");
    }
}

/// The objects of the plan's note of this kind.
fn noted(changes: &[Change], kind: NoteKind) -> Vec<String> {
    let plan = DrainPlan::from_view(&view(&cluster(changes).case()), 1800);
    plan.notes.into_iter().filter(|note| note.kind == kind).flat_map(|note| note.objects).collect()
}

#[test]
fn a_move_behind_service_lb_can_hide_the_clients_and_needs_no_pin() {
    let local: Change = |w| service(w, "Local", "192.0.2.2");
    let rows: [(&[Change], bool); 7] = [
        (&[local], true),
        (&[local, |w| scale(w, 2, 2)], true),
        (&[local, pinned], false),
        (&[local, host_path], false),
        (&[|w| service(w, "Cluster", "192.0.2.2")], false),
        (&[|w| service(w, "Local", "192.0.2.9")], false),
        (&[external_ip, kured], false),
    ];
    for (row, (changes, is_noted)) in rows.into_iter().enumerate() {
        assert_eq!(noted(changes, NoteKind::ClientAddress) == ["shop/web"], is_noted, "row {row}");
    }

    let case = cluster(&[local]).case();
    assert!(view(&case).served_at().is_empty() && crate::drain::pin_advice(&view(&case)).is_empty());
}

#[test]
fn the_empty_dir_of_traefik_counts_only_with_certificates() {
    fn on_claim(world: &mut World) {
        attached(world);
        spec(world)["containers"][0]["volumeMounts"][0]["mountPath"] = json!("/other");
    }
    assert_outcomes("stays", &[&[traefik, acme], &[traefik, acme, sparing_kured], &[traefik, acme, member]]);
    assert_outcomes("leaves, warn EmptyDirDataLost", &[&[traefik, acme, kured], &[traefik, acme, member, kured]]);
    assert_outcomes("leaves", &[&[traefik], &[traefik, kured], &[traefik, member], &[traefik, acme, on_claim]]);

    assert_eq!(noted(&[traefik], NoteKind::EmptyDir), [""; 0]);
    assert_eq!(noted(&[traefik, acme, kured], NoteKind::EmptyDir), ["shop/web (data)"]);
    assert_eq!(noted(&[traefik, acme], NoteKind::Stays), ["shop/web (emptyDir data with ACME certificates)"]);

    let message = finding(&cluster(&[traefik, acme, kured]).case(), GateId::Workloads).message;
    assert!(message.contains("stores its ACME certificates in emptyDir data"), "{message}");
}

#[test]
fn the_downtime_says_which_workload_serves_ingresses() {
    let nginx: Change = |w| label(w, "app.kubernetes.io/name", "ingress-nginx");
    let rows: [(&[Change], Option<bool>); 8] = [
        (&[traefik], Some(true)),
        (&[traefik, acme], Some(true)),
        (&[nginx], Some(true)),
        (&[traefik, |w| scale(w, 2, 2)], None),
        (&[nginx, |w| label(w, "app.kubernetes.io/component", "default-backend")], Some(false)),
        (&[|w| label(w, "app.kubernetes.io/name", "contour")], Some(false)),
        (&[|w| label(w, "gateway.networking.k8s.io/gateway-name", "home")], Some(false)),
        (&[], Some(false)),
    ];
    for (row, (changes, expected)) in rows.into_iter().enumerate() {
        let down = crate::drain::expected_downtime(&view(&cluster(changes).case()), true, true);
        assert_eq!(down.first().map(|one| one.ingress_controller), expected, "row {row}");
    }
}

//! Tests the steps of `maint shutdown`.

use super::*;

/// A command whose writes take effect at once, except its deletions.
struct Command {
    world: World,
    procedure: Procedure,
    policy: Observation<ShutdownPolicy>,
    seconds: i64,
}

impl Command {
    /// Runs until the policy is confirmed.
    fn blocking(pods: &[Value]) -> Self {
        let procedure = Procedure::new("anna".to_owned(), None, now(), 300);
        let mut command = Self { world: world(pods), procedure, policy: Observation::Absent { at: now() }, seconds: 0 };
        let steps: Vec<Step> = (0..4).map(|_| command.next(|_| {})).collect();
        assert!(
            matches!(steps[..], [Step::Record(..), Step::Block(..), Step::Record(..), Step::Confirm(..)]),
            "{steps:?}"
        );
        command
    }

    fn step(&mut self) -> Step {
        self.step_with(|_| {})
    }

    /// The next step that neither records pods nor grants a right.
    fn step_with(&mut self, change: fn(&mut Case)) -> Step {
        let mut steps = (0..3).map(|_| self.next(change));
        steps.find(|step| !matches!(step, Step::Record(..) | Step::Grant(..))).expect("another step")
    }

    fn next(&mut self, change: fn(&mut Case)) -> Step {
        let step = self.decide(change);
        match &step {
            Step::Record(shutdown, pods, _) => {
                let stored = self.world.of(ConfigMaps).pop();
                let mut map =
                    stored.unwrap_or_else(|| json!({"metadata": {"name": "maint-control", "namespace": "maint"}}));
                map["data"]["shutdown"] = json!(json!(shutdown).to_string());
                if let Some(pods) = pods {
                    map["data"]["shutdown-pods"] = json!(json!(pods).to_string());
                }
                self.world.of(ConfigMaps).push(map);
            }
            Step::Block(rules) => self.policy = Observation::Known { value: policy_of(rules.since), at: now() },
            _ => {}
        }
        self.procedure.on_success(&step);
        step
    }

    /// The next step, which is not performed.
    fn decide(&mut self, change: fn(&mut Case)) -> Step {
        let mut case = self.world.case();
        case.facts.shutdown_policy = self.policy.clone();
        change(&mut case);
        self.procedure.step(&case.facts, &case.settings, after(now(), self.seconds))
    }

    /// The recorded pods, each as `name@node`.
    fn recorded(&mut self) -> Vec<String> {
        let case = self.world.case();
        let record = case.facts.stopped_pods(&case.settings).expect("a record");
        record.pods.iter().map(|pod| format!("{}@{}", pod.name, pod.node)).collect()
    }

    fn deleted(&mut self) -> Vec<String> {
        match self.step() {
            Step::Delete(pods) => pods.into_iter().map(|pod| pod.name).collect(),
            _ => Vec::new(),
        }
    }
}

#[test]
fn a_wave_waits_for_the_one_before_for_its_share_of_the_time() {
    let mut command = Command::blocking(&[pod("web"), instance("db-1", "primary")]);
    assert_eq!(command.deleted(), ["web"]);
    command.world.named(TargetPods, "web")["metadata"]["deletionTimestamp"] = json!(now());

    command.seconds = 99;
    assert_eq!(command.step(), Step::Wait);
    command.seconds = 100;
    assert_eq!(command.deleted(), ["db-1"]);
}

#[test]
fn success_needs_two_complete_reads_without_a_volume() {
    let mut command = Command::blocking(&[]);
    command.world.of(VolumeAttachments).push(volume_attachment("pv", "worker1"));
    assert_eq!([command.step(), command.step()], [Step::Wait, Step::Wait]);
    assert_eq!(command.procedure.unfinished, ["Volume pv"]);

    command.world.of(VolumeAttachments).clear();
    assert_eq!(command.step(), Step::Wait);
    assert_eq!(command.step_with(|case| case.facts.volume_attachments = failed(FailureKind::Timeout)), Step::Wait);
    assert_eq!([command.step(), command.step()], [Step::Wait, Step::End(Ending::Stopped)]);
}

#[test]
fn a_pod_that_keeps_returning_is_left_and_prevents_success() {
    let mut command = Command::blocking(&[with_claim(pod("web-0"))]);
    for number in 0..4 {
        assert_eq!(command.deleted(), [format!("web-{number}")]);
        command.world.set(TargetPods, &[with_claim(pod(&format!("web-{}", number + 1)))]);
    }
    let Step::End(Ending::Incomplete(remaining)) = command.step() else { panic!("it does not end") };
    assert_eq!((remaining[0].object.as_str(), remaining[0].reason), ("Pod shop/web-4", Stays::Returns));
}

#[test]
fn nothing_is_deleted_once_the_policy_is_gone() {
    let mut command = Command::blocking(&[pod("web")]);
    command.policy = Observation::Absent { at: now() };
    assert_eq!(command.step(), Step::End(Ending::Lifted));
}

#[test]
fn a_malformed_pod_prevents_only_the_success_and_a_missing_permission_everything() {
    let mut command = Command::blocking(&[pod("web"), with(pod("odd"), json!({"spec": {"priority": "high"}}))]);
    assert_eq!(command.deleted(), ["web"]);
    let forbidden = command.step_with(|case| case.facts.shutdown_policy = failed(FailureKind::Forbidden));
    assert!(matches!(forbidden, Step::End(Ending::Unknown(_))), "{forbidden:?}");
    let tickets = command.step_with(|case| case.facts.longhorn_attachments = failed(FailureKind::Forbidden));
    assert!(matches!(tickets, Step::End(Ending::Unknown(_))), "{tickets:?}");

    command.world.of(TargetPods).remove(0);
    assert!(matches!(command.step(), Step::End(Ending::Unknown(unread)) if unread.to_string().contains("odd")));
}

#[test]
fn no_pod_is_deleted_before_its_node_is_recorded() {
    let mut command = Command::blocking(&[pod("web")]);
    for _ in 0..2 {
        assert!(matches!(command.decide(|_| {}), Step::Record(_, Some(_), _)));
    }
    assert_eq!(command.deleted(), ["web"]);
    assert_eq!(command.recorded(), ["web@worker2"]);
}

#[test]
fn a_repeated_command_keeps_the_nodes_of_the_pods_that_the_first_has_stopped() {
    let mut command = Command::blocking(&[on("worker1", app("web", "aaaaa")), member("cache", 0)]);
    assert_eq!(command.deleted(), ["web-5d8f7c9b6-aaaaa"]);
    command.world.of(TargetPods).remove(0);

    command.seconds = 60;
    command.procedure = Procedure::new("anna".to_owned(), None, after(now(), 60), 300);
    let deleted: Vec<String> = (0..4).flat_map(|_| command.deleted()).take(1).collect();
    assert_eq!(deleted, ["cache-0"]);
    assert_eq!(command.recorded(), ["web-5d8f7c9b6-aaaaa@worker1", "cache-0@worker2"]);
}

#[test]
fn a_right_that_cannot_be_granted_delays_the_success_only_briefly() {
    let mut command = Command::blocking(&[app("web", "aaaaa")]);
    assert_eq!(command.deleted(), ["web-5d8f7c9b6-aaaaa"]);
    command.world.set(TargetPods, &[pending(app("web", "bbbbb"))]);

    let end = (0..30).map(|_| command.decide(|_| {})).find(|step| !matches!(step, Step::Grant(..)));
    assert_eq!((end, command.procedure.lacks_grant), (Some(Step::End(Ending::Stopped)), true));
}

#[test]
fn pods_beside_a_driver_wait_for_the_volumes_of_the_others() {
    let mut command = Command::blocking(&[pod("web"), within("kube-system", with_host_path(pod("notes"), "/srv"))]);
    command.world.of(VolumeAttachments).push(volume_attachment("pv", "worker2"));
    assert_eq!(command.deleted(), ["web"]);
    command.world.of(TargetPods).remove(0);
    assert_eq!(command.step(), Step::Wait);

    command.world.of(VolumeAttachments).clear();
    assert_eq!(command.deleted(), ["notes"]);
}

#[test]
fn no_deadline_stops_a_standby_before_its_primary_or_a_server_before_its_client() {
    let client = with(pod("first"), json!({"spec": {"volumes": [{"name": "a", "nfs": {"server": "10.42.0.9"}}]}}));
    let server = with(on("worker1", pod("last")), json!({"status": {"podIP": "10.42.0.9"}}));
    for pods in [[instance("first", "primary"), instance("last", "replica")], [client, server]] {
        let mut command = Command::blocking(&pods);
        assert_eq!(command.deleted(), ["first"]);
        command.world.named(TargetPods, "first")["metadata"]["deletionTimestamp"] = json!(now());

        for seconds in [150, 250, 299] {
            command.seconds = seconds;
            assert_eq!(command.step(), Step::Wait, "{}", command.procedure.progress);
            assert!(!command.procedure.progress.contains("last"), "{}", command.procedure.progress);
        }
        command.world.of(TargetPods).remove(0);
        assert_eq!(command.deleted(), ["last"]);
    }
}

#[test]
fn a_standby_does_not_wait_for_a_primary_whose_node_is_down() {
    let mut command = Command::blocking(&[on("worker1", instance("db-1", "primary")), instance("db-2", "replica")]);
    command.world.switch_off_worker("worker1");
    assert_eq!(command.deleted(), ["db-2"]);
}

#[test]
fn a_repeated_command_keeps_a_node_that_is_off_by_now() {
    let mut command = Command::blocking(&[]);
    command.world.switch_off_worker("worker3");
    command.procedure = Procedure::new("anna".to_owned(), None, now(), 300);
    assert!((0..4).any(|_| command.step() == Step::End(Ending::Stopped)));

    let case = command.world.case();
    assert!(case.facts.shutdown(&case.settings).document().is_some_and(|shutdown| shutdown.awaits("worker3")));
}

#[test]
fn the_right_is_granted_between_waves_and_by_a_command_that_is_cut_short() {
    let mut command = Command::blocking(&[app("web", "aaaaa"), member("cache", 0)]);
    assert_eq!(command.deleted(), ["web-5d8f7c9b6-aaaaa"]);
    command.world.of(TargetPods)[0] = pending(app("web", "bbbbb"));

    // A grant that fails does not keep the next wave from stopping.
    let steps = [command.decide(|_| {}), command.decide(|_| {})];
    assert!(matches!(steps, [Step::Grant(..), Step::Delete(_)]) && command.procedure.lacks_grant, "{steps:?}");

    let mut case = command.world.case();
    case.facts.shutdown_policy = command.policy.clone();
    let Some(Step::Grant(grant, _)) = command.procedure.last_grant(&case.facts, &case.settings) else { panic!("none") };
    assert_eq!(
        grant.roles(None, "maint")[0].1[0]["rules"][0]["resourceNames"],
        json!(["cache-0", "web-5d8f7c9b6-bbbbb"])
    );
}

#[test]
fn a_running_action_prevents_the_success() {
    let by = json!({"by": "anna", "at": now()});
    let (claimed, done) = (json!({"claimed": by}), json!({"claimed": by, "actionDone": by}));
    // The phase, the spec, whether the node is Ready, and whether the action may be running.
    let rows = [
        ("Returning", json!({}), true, true),
        ("Returning", json!({}), false, false),
        ("Returning", json!({"scope": "power-off"}), true, false),
        ("Returning", claimed.clone(), false, true),
        ("Returning", with(claimed.clone(), json!({"scope": "power-off"})), false, false),
        ("Held", done, true, false),
        ("Settling", json!({}), true, false),
    ];
    for (phase, spec, is_ready, is_running) in rows {
        let mut command = Command::blocking(&[]);
        let run = json!({"metadata": {"name": "r"}, "spec": {"nodeName": "worker3"}, "status": {"phase": phase}});
        command.world.of(SourceId::Maintenances).push(with(run, json!({"spec": spec})));
        if !is_ready {
            command.world.switch_off_worker("worker3");
        }

        command.step();
        let expected = if is_running { Step::Wait } else { Step::End(Ending::Stopped) };
        assert_eq!(command.step(), expected, "{phase} {spec}");
        assert_eq!(command.procedure.unfinished.contains(&"the action of run r".to_owned()), is_running);
    }
}

#[test]
fn a_reboot_during_the_command_is_not_the_power_cycle() {
    let mut command = Command::blocking(&[]);
    command.world.named(Nodes, "worker3")["status"]["nodeInfo"]["bootID"] = json!("next");
    assert_eq!([command.step(), command.step()], [Step::Wait, Step::End(Ending::Stopped)]);

    let case = command.world.case();
    assert_eq!(case.facts.shutdown(&case.settings).active().unwrap().boots["worker3"], "next");
}

#[test]
fn a_held_action_blocks_the_plan_until_its_run_is_ended() {
    let by = json!({"by": "anna", "at": now()});
    for (cancel, verdict) in [(Value::Null, Verdict::Blocked), (by.clone(), Verdict::Clear)] {
        let mut world = world(&[]);
        let spec = json!({"nodeName": "worker3", "claimed": by, "cancel": cancel});
        world
            .of(SourceId::Maintenances)
            .push(json!({"metadata": {"name": "r"}, "spec": spec, "status": {"phase": "Held"}}));

        let case = world.case();
        assert_eq!(plan(&case).verdict(), verdict);
        assert!(plan(&case).remaining.iter().all(|one| one.to_string().contains("maint cancel r --accept")));
    }
}

#[test]
fn a_command_after_a_release_records_the_running_pods_again() {
    let mut world = world(&[app("web", "aaaaa"), app("photos", "aaaaa")]);
    let record = record_of(&world.case());
    world.set(TargetPods, &[on("worker1", app("web", "bbbbb")), pending(app("photos", "bbbbb"))]);

    for (released, expected) in [(after(now(), -60), 2), (now(), 1)] {
        let data = json!({"shutdown-released": released});
        *world.of(ConfigMaps) = vec![json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": data})];
        let case = world.case();
        let continued = record::continued(record.clone(), after(now(), 60), &case.facts, &case.settings);
        assert_eq!(continued.pods.len(), expected);
        assert!(continued.pods.iter().any(|pod| pod.workload.name == "photos"));
    }
}

#[test]
fn a_success_waits_briefly_for_the_first_report_of_a_host() {
    let mut command = Command::blocking(&[]);
    let uid = command.world.named(Nodes, "worker2")["metadata"]["uid"].as_str().unwrap_or_default().to_owned();
    let data = json!({"hosts": json!({"worker2": {"uid": uid}}).to_string()});
    command
        .world
        .of(ConfigMaps)
        .insert(0, json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": data}));
    assert_eq!([command.step(), command.step(), command.step()], [Step::Wait, Step::Wait, Step::Wait]);

    command.seconds = 15;
    assert_eq!([command.step(), command.step()], [Step::Wait, Step::End(Ending::Stopped)]);
}

#[test]
fn a_success_waits_for_the_report_of_this_shutdown_unless_the_deadline_is_near() {
    let (earlier, stopped) = (after(now(), -3600), Step::End(Ending::Stopped));
    let rows = [
        ("an earlier report", earlier, None, 0, Step::Wait),
        ("the examination is in progress", now(), Some(now()), 0, Step::Wait),
        ("it has ended", now(), None, 0, stopped.clone()),
        ("the deadline is near", earlier, None, 290, stopped),
    ];
    for (row, shutdown, started, seconds, expected) in rows {
        let mut command = Command::blocking(&[]);
        let uid = command.world.named(Nodes, "worker2")["metadata"]["uid"].as_str().unwrap_or_default().to_owned();
        let status = json!({"before": crate::api::v1alpha1::HostReport::default(), "startedAt": started});
        let hosts = json!({"worker2": {"uid": uid, "shutdown": shutdown, "status": status}});
        let metadata = json!({"name": "maint-state", "namespace": "maint"});
        command.world.of(ConfigMaps).insert(0, json!({"metadata": metadata, "data": {"hosts": hosts.to_string()}}));

        command.seconds = seconds;
        assert_eq!([command.step(), command.step()], [Step::Wait, expected], "{row}");
    }
}

#[test]
fn a_heartbeat_that_cannot_be_stored_delays_nothing() {
    let mut command = Command::blocking(&[pod("web")]);
    assert_eq!(command.deleted(), ["web"]);

    command.seconds = 30;
    let Step::Record(alive, None, _) = command.decide(|_| {}) else { panic!("no heartbeat") };
    assert_eq!(alive.heartbeat, Some(after(now(), 30)));
    assert!(matches!(command.decide(|_| {}), Step::Delete(_)));
}

#[test]
fn no_success_is_stored_after_a_start_or_for_another_command() {
    use crate::api::Shutdown;

    let mut command = Command::blocking(&[]);
    let case = command.world.case();
    let own = case.facts.shutdown(&case.settings).active().unwrap().clone();
    assert_eq!(command.procedure.finished(Shutdown { is_starting: true, ..own.clone() }), None);
    assert_eq!(command.procedure.finished(Shutdown { since: after(now(), 1), ..own.clone() }), None);
    assert!(command.procedure.finished(own).unwrap().has_finished);
}

#[test]
fn a_policy_whose_parameter_is_not_found_is_sent_again_without_it() {
    let mut world = world(&[pod("web")]);
    let data = json!({"hosts": json!({"worker2": {}}).to_string()});
    for (name, data) in [("maint-state", data), ("maint-control", json!({}))] {
        world.of(ConfigMaps).push(json!({"metadata": {"name": name, "namespace": "maint"}, "data": data}));
    }
    let procedure = Procedure::new("anna".to_owned(), None, now(), 300);
    let mut command = Command { world, procedure, policy: Observation::Absent { at: now() }, seconds: 0 };

    for has_parameter in [true, false] {
        let Step::Block(rules) = command.step() else { panic!("no policy") };
        assert_eq!(rules.binding(None)["spec"]["paramRef"].is_object(), has_parameter);
        command.procedure.on_missing_parameter();
    }
    assert!(matches!(command.step(), Step::Confirm(..)));
    assert_eq!(command.deleted(), ["web"]);
}

//! The time without a Ready pod that a run reports agrees with the history of the cluster.

use serde_json::json;

use super::*;
use crate::cluster::fixture;

/// Adds three Deployments with one replica and no budget. One can run only on the target.
fn single_replicas(inner: &mut Inner, now: Timestamp) {
    for name in ["moves", "pinned", "elsewhere"] {
        let mut deployment = fixture::application("default", name, &json!({"app": name}), 1).swap_remove(0);
        let spec = &mut deployment["spec"]["template"]["spec"];
        let prefer = |node: &str| {
            let field = json!({"key": "metadata.name", "operator": "In", "values": [node]});
            json!({"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution":
                [{"weight": 1, "preference": {"matchFields": [field]}}]}})
        };
        match name {
            "pinned" => spec["nodeSelector"] = json!({"downtime": "pinned"}),
            "moves" => spec["affinity"] = prefer("n1"),
            _ => spec["affinity"] = prefer("n2"),
        }
        inner.store.seed(deployment, now);
    }
    inner.store.edit(&ObjectKey::node("n1"), |node| node["metadata"]["labels"]["downtime"] = json!("pinned"));
}

/// The seconds in which the application had no Ready pod, after it first had one.
fn true_seconds(history: &History, application: &str) -> f64 {
    let serves = |pod: &Value| {
        pod["metadata"]["labels"]["app"] == application && object::is_true(pod, "Ready") && !object::is_deleting(pod)
    };
    let is_pod = |key: &ObjectKey| key.resource.resource == "pods";
    let mut ready = history.initial.iter().filter(|(key, pod)| is_pod(key) && serves(pod)).count();
    let (mut down_since, mut seconds) = (None, 0.0);
    for step in &history.steps {
        for change in step.changes.iter().filter(|change| is_pod(&change.key)) {
            let (before, after) = (change.before.as_deref(), change.after.as_deref());
            let (before, after) = (before.is_some_and(serves), after.is_some_and(serves));
            ready = ready + usize::from(after) - usize::from(before);
            if before && ready == 0 {
                down_since = Some(step.at);
            } else if let Some(since) = down_since.take_if(|_| ready > 0) {
                seconds += step.at.duration_since(since).as_secs_f64();
            }
        }
    }
    seconds
}

#[test]
#[ignore = "long"]
fn reported_time_agrees_with_the_history_also_after_a_crash() {
    let scenario = Scenario { prepare: single_replicas, ..*Scenario::named("drain").expect("a scenario") };
    let run = |script| run_scenario_with(Transport::Typed, &scenario, &Plan { seed: 1, script, ..Plan::default() });
    let baseline = run(Vec::new());
    let crashes = fault_points(&baseline, REPLICAS[0]).into_iter().step_by(sample::or_full(3, 1));
    let crashed = sample::thin(crashes, 8, 3).map(|k| (Some(k), run(vec![(REPLICAS[0], k, Fault::StopUnanswered)])));
    for (crash, result) in std::iter::once((None, baseline)).chain(crashed) {
        let status = result.maintenance().and_then(|maintenance| maintenance.status.clone()).expect("a status");
        let downtime = status.downtime.expect("figures");
        let row = format!("crash at {crash:?}: {downtime:#?}");
        assert!(downtime.complete && result.violations.is_empty(), "{row}\n{}", details(&result));
        let names: Vec<&str> = downtime.workloads.iter().map(|workload| workload.name.as_str()).collect();
        assert!(names.starts_with(&["pinned"]) && names.contains(&"moves") && !names.contains(&"elsewhere"), "{row}");
        assert!(crash.is_some() || names.len() == 2, "{row}");
        for workload in &downtime.workloads {
            let truth = true_seconds(&result.history, &workload.name);
            let number = |seconds: i64| f64::from(i32::try_from(seconds).expect("few"));
            let (least, unknown) = (number(workload.seconds), number(workload.unknown_seconds));
            // Times in the API are whole seconds, and each leader rounds its durations up.
            let error = if crash.is_some() { 3.0 } else { 2.0 };
            assert!(least - error < truth && truth < least + unknown + 1.0, "{truth}s for {workload}, {row}");
            assert!(!workload.still_down && (crash.is_some() || workload.unknown_seconds == 0), "{row}");
        }
        let summary = downtime.summary().expect("a summary");
        assert!(status.message.contains(&summary), "{}", status.message);
        assert!(result.history.notifications.iter().any(|(_, text)| text.contains(&summary)), "{row}");
    }
}

#[test]
fn replicated_workloads_are_not_down() {
    let scenario = Scenario::named("drain").expect("a scenario");
    let result = run_scenario_with(Transport::Typed, scenario, &Plan { seed: 1, ..Plan::default() });
    let status = result.maintenance().and_then(|maintenance| maintenance.status.clone()).expect("a status");
    assert!(!status.workloads.is_empty() && status.message.contains("no workload was down"), "{status:#?}");
    assert!(status.workloads.iter().all(|workload| true_seconds(&result.history, &workload.name) <= 0.0));
}

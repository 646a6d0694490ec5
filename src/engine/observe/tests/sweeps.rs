//! Tests how an observation keeps its facts fresh during a sweep.

use super::*;

#[tokio::test(start_paused = true)]
async fn refreshes_facts_after_a_long_sweep() {
    let nodes: Vec<Value> =
        (0..1_200).map(|index| node(&format!("n{index}"), (index == 0).then_some("10.0.0.1"))).collect();
    let (env, _owner) = env();
    let fakes = FakeServers::default().with("10.0.0.1:6443", crate::testing::slow(&env.clock, 500));
    let observer = observer(Script::default().with("nodes -", [page(&nodes, None)]), fakes, env.clock.clone());
    let facts = observer.observe(&wanted(&[SourceId::Matrix])).await;
    let read = [facts.matrix.at(), facts.api_servers.at(), facts.nodes.at()];
    assert_eq!(read.map(|at| env.clock.now().duration_since(at.expect("read")).as_secs()), [100, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn without_its_pods_probe_pod_log_does_not_fall_back() {
    let script = Script::default()
        .with("nodes -", [page(&[node("s1", Some("10.0.0.1"))], None)])
        .with("pods maint-probe", [fail(ReadError::Forbidden("HTTP 403".to_owned()))]);
    let mut settings = Settings::default();
    settings.matrix.probe = Probe::PodLog;
    let (env, _owner) = env();
    let fakes = FakeServers::default().with("10.0.0.1:6443", healthy);
    let observer = observer_with(script, fakes, Arc::new(settings), env.clock.clone());
    let facts = observer.observe(&wanted(&[SourceId::Matrix])).await;
    assert_eq!(failed(&facts.matrix), (FailureKind::Forbidden, "probe pod-log: listing pods in maint-probe: HTTP 403"));
}

//! Tests the `pod-log` probe against an API server that keeps idle connections for 90s.

use std::sync::Arc;

use maint_core::facts::{Listed, Source};
use maint_core::matrix::PathVerdict::{Broken, Reachable, ServerDown, Unknown};
use serde_json::{Value, json};

use super::tests::server;
use super::*;
use crate::testing::{FakeServers, Request, env, healthy, no_response, reply, status};

/// The path from the API server to node `n`.
#[derive(Default)]
struct Path {
    cut: bool,
    hangs: bool,
    used: Option<Instant>,
}

struct Fixture {
    prober: Prober,
    server: ServerClient,
    path: Arc<Mutex<Path>>,
    boot_id: &'static str,
}

impl Fixture {
    /// Starts with a connection that another client has just used.
    fn new(clock: Clock) -> Self {
        let path = Arc::new(Mutex::new(Path { used: Some(clock.instant()), ..Path::default() }));
        let (prober, shared) = (Prober::new(clock.clone()), Arc::clone(&path));
        let fakes = FakeServers::default().with("a", move |request: &Request| {
            if request.uri().path() != "/api/v1/namespaces/probe/pods/p/log" {
                return healthy(request);
            }
            let query = "&container=c&limitBytes=1&tailLines=1&insecureSkipTLSVerifyBackend=true";
            assert_eq!(request.uri().query(), Some(query));
            let (mut path, now) = (locked(&shared), clock.instant());
            assert!(
                path.used.is_none_or(|used| now.duration_since(used).as_secs() > 90),
                "the probe reused an idle connection"
            );
            if path.cut {
                return status(500, "", "Get \"https://n/containerLogs\": proxy error while dialing n, code 502");
            }
            path.used = Some(now);
            if path.hangs { no_response() } else { reply(200, &[("audit-id", "1")], "x") }
        });
        Self { prober, server: server(&fakes, "a"), path, boot_id: "first" }
    }

    fn listed<T: Source>(&self, object: Value) -> Listed<T> {
        Observation::Known { value: vec![T::item(&object)], at: self.prober.clock.now() }
    }

    /// Waits `seconds`, then sweeps. Returns the verdict and the age of the sweep in seconds.
    async fn after(&self, seconds: u64) -> (PathVerdict, i64) {
        self.prober.clock.sleep(Duration::from_secs(seconds)).await;
        let status = json!({"containerStatuses": [{"name": "c", "state": {"running": {}}}]});
        let pods = self.listed(json!({"metadata": {"name": "p"}, "spec": {"nodeName": "n"}, "status": status}));
        let status = json!({"nodeInfo": {"bootID": self.boot_id}});
        let nodes = self.listed(json!({"metadata": {"name": "n"}, "spec": {}, "status": status}));
        let (logs, columns) = (Logs::choose("probe", &pods, &nodes), ["n".to_owned(), "without-pod".to_owned()]);
        let swept =
            self.prober.sweep_with_logs(Some(&logs), std::slice::from_ref(&self.server), &columns, None, 0).await;
        let matrix = swept.known().expect("swept");
        assert!(matches!(matrix.paths[1].verdict, Unknown | ServerDown), "{matrix:?}");
        (matrix.paths[0].verdict, self.prober.clock.now().duration_since(matrix.swept_at).as_secs())
    }
}

#[tokio::test(start_paused = true)]
async fn waits_for_the_period_and_reports_the_age_of_cached_results() {
    let fixture = Fixture::new(env().0.clock);
    assert_eq!([fixture.after(0).await, fixture.after(94).await], [(Unknown, 0); 2]);
    assert_eq!(fixture.prober.first_probe_in(), Some(Duration::from_secs(1)));
    assert_eq!(fixture.after(1).await, (Reachable, 0));
    locked(&fixture.path).cut = true;
    assert_eq!([fixture.after(94).await, fixture.after(1).await], [(Reachable, 94), (Broken, 0)]);
    locked(&fixture.path).cut = false;
    assert_eq!(fixture.after(1).await, (Reachable, 0), "a failed dial leaves no idle connection");
}

#[tokio::test(start_paused = true)]
async fn a_restart_of_either_end_discards_the_cached_result() {
    let mut fixture = Fixture::new(env().0.clock);
    assert_eq!([fixture.after(0).await.0, fixture.after(95).await.0], [Unknown, Reachable]);
    fixture.boot_id = "second";
    assert_eq!([fixture.after(30).await.0, fixture.after(65).await.0], [Unknown, Reachable]);
    fixture.server.server.readiness = Readiness::Unreachable { detail: "refused".to_owned() };
    assert_eq!(fixture.after(1).await.0, ServerDown);
    fixture.server.server.readiness = Readiness::Ready;
    assert_eq!([fixture.after(1).await.0, fixture.after(93).await.0], [Unknown, Reachable]);
}

#[tokio::test(start_paused = true)]
async fn a_probe_that_hung_or_was_cancelled_may_have_left_a_connection() {
    let fixture = Fixture::new(env().0.clock);
    locked(&fixture.path).hangs = true;
    assert_eq!(
        [fixture.after(0).await.0, fixture.after(95).await.0, fixture.after(20).await.0],
        [Unknown, Broken, Broken]
    );
    assert!(fixture.prober.clock.timeout(Duration::from_secs(80), fixture.after(75)).await.is_err());
    locked(&fixture.path).hangs = false;
    assert_eq!([fixture.after(94).await.0, fixture.after(8).await.0], [Unknown, Reachable]);
}

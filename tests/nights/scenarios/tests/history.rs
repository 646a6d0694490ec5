//! A history that does not fit in one page. The API server's pages are small, so a few objects are enough.

use jiff::SignedDuration;
use maint_core::api::{Reason, SourceId, Trigger};
use maint_core::facts::Facts;
use maint_engine::observe::{Freshness, KubeReader, Observer, SharedReads, Sharing};
use maint_engine::ports::{Observe as _, Wanted};
use maint_engine::runtime::Env;
use serde_json::json;

use super::*;
use crate::scenarios::kured::maintenance_key;
use crate::scenarios::scenario::SUCCESS;
use crate::typed::TypedServers;

/// Stores five finished runs of `n1` and five reports, in pages of two. The last two runs failed.
pub(super) fn long_history(inner: &mut Inner, now: Timestamp) {
    inner.store.history_page = 2;
    for number in 0..5 {
        let at = now - SignedDuration::from_hours(24 * (30 - number));
        let (phase, outcome) = if number < 3 { ("Succeeded", "Proven") } else { ("Failed", "DrainTimeout") };
        let run = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
            "metadata": {"name": format!("old-{number}")},
            "spec": {"nodeName": "n1", "scope": "reboot", "action": "pod", "trigger": "unattended"},
            "status": {"phase": phase, "outcome": outcome, "stepStartedAt": at.to_string(),
                "node": {"uid": "", "bootIdBefore": "earlier"}}});
        let report = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport",
            "metadata": {"name": format!("old-{number}")}, "spec": {"kind": "post-check"}, "status": {"verdict": "clear"}});
        for object in [run, report] {
            inner.store.seed(object, at).expect("a known kind");
        }
    }
}

fn names(facts: &Facts) -> Vec<String> {
    let finished = |run: &maint_core::facts::MaintenanceSummary| if run.is_finished() { "" } else { " (open)" };
    let runs = facts.maintenances.valid().filter(|run| !run.metadata.name.starts_with("old-"));
    runs.map(|run| format!("{}{}", run.metadata.name, finished(run))).collect()
}

#[test]
fn the_leader_scans_once_and_then_follows_each_run() {
    sample::block_on(async {
        let cluster = queries::cluster();
        let now = cluster.clock().now();
        let store = |name: &str, phase: &str| {
            let run = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance", "metadata": {"name": name},
                "spec": {"nodeName": "n2"}, "status": {"phase": phase, "stepStartedAt": now.to_string()}});
            cluster.lock().store.seed(run, now);
        };
        long_history(&mut cluster.lock(), now);
        store("a", "Draining");
        let (env, _owner) = Env::simulated(now, 1);
        let reader = KubeReader::new(cluster.client(0, "leader"), env.clock.clone());
        let servers = TypedServers::new(Arc::clone(&cluster), "leader");
        let observer = Observer::new(reader, servers, Arc::new(Settings::default()), env.clock.clone());
        let sources = [SourceId::Maintenances, SourceId::MaintenanceReports].into();
        let (wanted, reads) = (Wanted { sources, target: None, all_paths: false }, SharedReads::default());
        let step = async |has_started| {
            let freshness = Freshness { has_started, max_age: Duration::from_secs(5), ..Freshness::default() };
            observer.observe_shared(&wanted, &Sharing::new(&reads, &env.clock, freshness)).await
        };
        observer.start_term();

        let facts = step(true).await;
        assert_eq!(facts.maintenances.valid().count(), 1, "a run in flight does not wait for the history");
        let facts = step(false).await;
        assert_eq!(facts.maintenances.valid().count(), 6, "a request does not reuse that read");
        assert_eq!(facts.maintenance_reports.known().map(Vec::len), Some(0), "no report is open");

        // `b` begins and ends between two reads, and the leader never hears of `c`.
        for name in ["a", "b", "c"] {
            store(name, "Failed");
        }
        observer.track_run("b");
        store("d", "Pending");
        assert_eq!(names(&observer.observe(&wanted).await), ["a", "b", "d (open)"]);
        for name in ["a", "d"] {
            cluster.lock().store.remove(&maintenance_key(name));
        }
        sleep(Duration::from_secs(61)).await;
        assert_eq!(names(&observer.observe(&wanted).await), ["b"]);
        sleep(Duration::from_secs(3_600)).await;
        assert_eq!(names(&observer.observe(&wanted).await), ["b", "c"]);

        observer.start_term();
        cluster.lock().allow = Some(Arc::new(|_, request| !request.query.contains_key("continue")));
        assert!(observer.observe(&wanted).await.maintenances.known().is_none(), "a part of the history is no answer");
    });
}

#[test]
fn new_leaders_continue_a_run_deliver_its_notifications_and_count_the_history() {
    async fn script(sim: &Simulation) {
        Person::new(sim, "person").request("reboot", "pod", false).await;
        sim.until_phase(&["Returning"]).await;
        // The next leader cannot read the history until the run has ended.
        sim.cluster.lock().allow = Some(Arc::new(|_, request| !request.query.contains_key("continue")));
        sim.cluster.lock().faults.stop(REPLICAS[0]);
        sim.until_phase(&["Settling"]).await;
        sim.mail.set_down(true);
        sim.until(|_| false).await;
        sleep(Duration::from_secs(10)).await;
        for name in REPLICAS {
            sim.cluster.lock().faults.stop(name);
        }
        sim.cluster.lock().allow = None;
        sim.mail.set_down(false);
        sleep(Duration::from_secs(90)).await;
        let replicas = sim.health.lock().expect("not poisoned");
        let text: String = replicas.values().map(|health| health.metrics().text().expect("a text")).collect();
        for series in ["{result=\"Succeeded\"} 4", "{result=\"Failed\"} 2"] {
            assert!(text.contains(&format!("maint_runs_total{series}\n")), "{series}: {text}");
        }
    }
    let scenario = Scenario { prepare: long_history, script: |sim| Box::pin(script(sim)), ..SUCCESS };
    let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
    assert_eq!((result.end.outcome.as_str(), &result.violations), ("Proven", &Vec::new()), "{}", details(&result));
    assert!(result.history.notifications.iter().any(|(id, _)| id.ends_with("/finished")));
}

#[test]
fn a_finished_run_of_a_lost_term_does_not_end_the_leader() {
    fn prepare(inner: &mut Inner, now: Timestamp) {
        long_history(inner, now);
        let run = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "Maintenance",
            "metadata": {"name": "old-5", "finalizers": [maint_core::run::FINALIZER]},
            "spec": {"nodeName": "n1", "scope": "reboot", "action": "pod", "trigger": "manual"},
            "status": {"phase": "Cancelled", "term": 40}});
        inner.store.seed(run, now).expect("a known kind");
    }
    async fn script(sim: &Simulation) {
        Person::new(sim, "person").request("reboot", "pod", false).await;
        sim.until_phase(&["Returning"]).await;
        let term = || sim.maintenance().and_then(|run| run.status).map(|status| status.term);
        let before = term();
        sim.until_phase(&["Settling"]).await;
        assert_eq!(term(), before);
    }
    let scenario = Scenario { prepare, script: |sim| Box::pin(script(sim)), ..SUCCESS };
    let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
    // The finalizer stays until a leader has that term (decision 0033).
    let left = "Maintenance old-5 (Cancelled) has finished but still has its finalizer";
    let found: Vec<_> = result.violations.iter().map(|violation| violation.what.as_str()).collect();
    assert_eq!((result.end.outcome.as_str(), found), ("Proven", vec![left]), "{}", details(&result));
}

#[test]
#[ignore = "long"]
fn failures_on_the_last_page_open_the_breaker() {
    async fn script(sim: &Simulation) {
        let person = Person::new(sim, "person");
        person.create_request((MAINTENANCE, TARGET), Trigger::Unattended, "reboot", "pod", false).await;
        sleep(Duration::from_secs(120)).await;
        let status = sim.maintenance().and_then(|run| run.status).expect("a status");
        assert!(
            status.findings.iter().any(|finding| finding.reason.as_str() == Reason::BreakerOpen.as_str()),
            "{status:#?}"
        );
        person.reset_breaker().await;
    }
    let configure = |settings: &mut Settings| {
        unattended::three_windows(settings, maint_core::config::Mode::Auto);
        settings.breaker.max_failed_runs = 2;
    };
    let scenario = Scenario { prepare: long_history, configure, script: |sim| Box::pin(script(sim)), ..SUCCESS };
    let result = run_scenario(&scenario, &Plan { seed: 1, ..Plan::default() });
    assert_eq!((result.end.outcome.as_str(), &result.violations), ("Proven", &Vec::new()), "{}", details(&result));
}

//! The metrics of the reconcile loop follow a run.

use super::*;

#[test]
fn a_rejected_write_counts_as_a_failed_reconcile() {
    fn reconciles(sim: &Simulation, result: &str) -> u32 {
        let series = format!("maint_reconcile_total{{result=\"{result}\"}} ");
        let replicas = sim.health.lock().expect("not poisoned");
        let text: String = replicas.values().map(|health| health.metrics().text().expect("a text")).collect();
        text.lines().filter_map(|line| line.strip_prefix(&series)?.parse::<u32>().ok()).sum()
    }
    async fn script(sim: &Simulation) {
        sim.cluster.lock().allow =
            Some(Arc::new(|_, request| !request.is_mutating() || !request.path.ends_with("/n1")));
        Person::new(sim, "person").request("reboot", "pod", false).await;
        assert_eq!(reconciles(sim, "error"), 0);
        sim.until_phase(&["Cordoning"]).await;
        sleep(Duration::from_secs(10)).await;
        assert!(reconciles(sim, "success") > 0 && reconciles(sim, "error") > 0);
        sim.cluster.lock().allow = None;
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..scenario::SUCCESS };
    let result = run_scenario_with(Transport::Typed, &scenario, &Plan { seed: 1, ..Plan::default() });
    assert_eq!(result.end.phase, "Succeeded");
}

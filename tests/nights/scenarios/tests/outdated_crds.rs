//! CRDs that lack a field keep a request waiting, and let a run in flight continue.

use super::*;
use crate::scenarios::scenario::SUCCESS;

#[test]
fn a_request_waits_for_current_crds_and_a_run_in_flight_does_not() {
    async fn script(sim: &Simulation) {
        let current = Arc::clone(&sim.cluster.lock().store.open_api);
        sim.cluster.lock().store.remove_crd_field("status", "host");
        Person::new(sim, "person").request("reboot", "pod", false).await;
        sleep(Duration::from_secs(120)).await;
        {
            let inner = sim.cluster.lock();
            let status = &inner.store.all("maint.dev", "maintenances").next().expect("a request")["status"];
            let message = status["message"].as_str().unwrap_or_default();
            assert!(status["phase"] == "Pending" && message.contains("drops Maintenance.status.host"), "{status}");
            assert!(inner.store.all("", "nodes").all(|node| node["spec"]["unschedulable"] != true));
        }

        sim.cluster.lock().store.open_api = current;
        sim.until_phase(&["Draining"]).await;
        // The next leader has not seen the current CRDs.
        sim.cluster.lock().store.remove_crd_field("status", "host");
        sim.cluster.lock().faults.stop(REPLICAS[0]);
        sim.until(|_| false).await;
    }
    let scenario = Scenario { script: |sim| Box::pin(script(sim)), ..SUCCESS };
    for transport in [Transport::Api, Transport::Typed] {
        let result = run_scenario_with(transport, &scenario, &Plan { seed: 1, ..Plan::default() });
        assert_eq!((result.end.outcome.as_str(), &result.violations), ("Proven", &Vec::new()), "{}", details(&result));
    }
}

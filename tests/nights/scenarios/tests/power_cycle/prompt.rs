//! The cluster can change while `maint start` waits for the user's answer.

use maint_core::shutdown::Waiting;
use maint_engine::request::Started;

use super::*;

fn set_taints(sim: &Simulation, taints: &Value) {
    for node in NODES {
        sim.cluster.lock().store.edit(&ObjectKey::node(node), |node| node["spec"]["taints"] = taints.clone());
    }
}

async fn repair_and_answer(site: &Site, sim: &Simulation, releases: bool) {
    sleep(PLACED + 2 * POLL).await;
    let since = sim.cluster.lock().store.revision();
    let before = site.states(sim, since);
    assert_eq!(site.shut_down(sim).await.outcome, Outcome::Ended(Ending::Stopped));
    set_taints(sim, &json!([{"key": "example.com/repair", "effect": "NoSchedule"}]));

    let mut prompts = 0;
    let mut prompt = |_: &Waiting| {
        prompts += 1;
        set_taints(sim, &json!([]));
        releases
    };
    let started = Person::new(sim, "person").start_with_prompt(&mut prompt).await;
    assert_eq!((started, prompts), (Ok(Started { was_shut_down: true, released: Waiting::default() }), 1));

    sleep(5 * POLL).await;
    assert_eq!(site.states(sim, since), before);
}

#[test]
fn a_pod_whose_obstacle_is_removed_at_the_prompt_returns_whatever_the_answer() {
    let photos = Application {
        name: "photos".to_owned(),
        namespace: "default",
        kind: Kind::Deployment,
        replicas: 1,
        need: Need::HostPath,
        gibibytes: 0,
        pinned_to: None,
    };
    let site = Site { seed: 1, starter: Starter::Command, applications: vec![photos] };

    for releases in [false, true] {
        sample::block_on(async {
            let sim = site.simulation();
            tokio::select! {
                biased;
                () = site.run_components(&sim) => panic!("the components have ended"),
                () = crate::cluster::drive(Arc::clone(&sim.cluster), Arc::clone(&sim.world)) => panic!("the cluster has ended"),
                () = Box::pin(repair_and_answer(&site, &sim, releases)) => {}
            }
        });
    }
}

//! Whatever survives a plain power cycle also survives one with `maint shutdown`, or the plan names it beforehand.
//!
//! Each cluster is simulated twice, with the same pods on the same nodes. The outcome is read from the objects.

mod components;
mod prompt;
mod site;

use maint_core::api::Verdict;
use maint_core::shutdown::Ending;
use maint_engine::request::Outcome;
use serde_json::json;

use self::components::{manage_volumes, pods_of, without_sidecar};
use self::site::{Application, Kind, NODES, Need, Site, Starter};
use super::*;
use crate::apiserver::Store;
use crate::cluster::{Outage, fixture, has_room};
use crate::invariants::recovery::is_serving;
use crate::invariants::views::node_of;

/// The deadline of the shutdown.
const DEADLINE: u32 = 300;
/// By when the first pods have their nodes.
const PLACED: Duration = Duration::from_secs(45);
const POLL: Duration = Duration::from_secs(3);

/// The state of one application.
#[derive(Debug, Clone, PartialEq, Eq)]
struct State {
    /// The node of each pod that serves and has its sidecar. A member of a StatefulSet also has its name.
    serving: Vec<(String, String)>,
    has_volume: bool,
    /// The UIDs of the pods on nodes, if they are all that has its data.
    holders: Vec<String>,
}

/// What a user has seen of a shutdown.
#[derive(Debug)]
struct Stop {
    verdict: Verdict,
    /// The warnings of the plan.
    warnings: Vec<String>,
    outcome: Outcome,
    /// The applications with data that still had a pod on a node at the end, and the volumes that were attached.
    unstopped: Vec<String>,
}

impl Site {
    fn placed_by() -> Timestamp {
        start_time() + PLACED
    }

    fn simulation(&self) -> Arc<Simulation> {
        let plan = Plan { seed: self.seed, ..Plan::default() };
        let mut settings = defaults::settings(&scenario::SUCCESS);
        settings.monitor.post_check = true;
        let mut setup = plan.setup(settings, |inner, now| {
            fixture::three_servers(inner, self.seed, now);
            defaults::mark_verified(inner, &NODES, now);
            for object in self.objects().into_iter().chain(defaults::controllers(now)) {
                inner.store.seed(object, now);
            }
        });
        setup.timing.warm_up = PLACED + 2 * POLL;
        Simulation::new(Transport::Typed, setup, &plan)
    }

    /// Puts the first pods on any nodes that they fit on, as months of rollouts do, and then runs the driver.
    async fn run_components(&self, sim: &Simulation) {
        let mut random = Random::new(self.seed);
        sim.with(|world, _, _| world.settings().outage = Some(Outage::Scheduler));
        while sim.cluster.clock().now() + 5 * POLL < Self::placed_by() {
            sleep(POLL).await;
            sim.with(|_, inner, _| place_pods(&mut inner.store, &mut random));
        }

        sim.with(|world, _, _| world.settings().outage = None);
        manage_volumes(sim, self).await;
    }

    /// `since` is the revision from which the injector counts.
    fn states(&self, sim: &Simulation, since: u64) -> Vec<State> {
        let store = &sim.cluster.lock().store;
        let changes = store.changes_after(since).expect("the history is kept");
        let lacking = without_sidecar(changes.iter().map(AsRef::as_ref));

        let state = |application: &Application| {
            let is_member = matches!(application.kind, Kind::ParallelSet | Kind::OrderedSet);
            let place = |pod| (node_of(pod).to_owned(), if is_member { object::name(pod) } else { "" }.to_owned());
            let pods = pods_of(store, &application.name);
            let works = pods.filter(|pod| is_serving(pod) && !lacking.contains(object::uid(pod)));

            let mut serving: Vec<_> = works.map(place).collect();
            serving.sort();
            let volume = ObjectKey::new("", "persistentvolumes", "", &application.name);
            let holders =
                pods_of(store, &application.name).filter(|pod| application.has_state_in_pod() && is_serving(pod));
            let holders = holders.map(|pod| object::uid(pod).to_owned()).collect();
            State { serving, has_volume: store.object(&volume).is_some(), holders }
        };
        self.applications.iter().map(state).collect()
    }

    async fn shut_down(&self, sim: &Simulation) -> Stop {
        let person = Person::new(sim, "person");
        let (verdict, warnings) = person.plan_shutdown().await;
        let outcome = person.shut_down(DEADLINE).await;

        let store = &sim.cluster.lock().store;
        let runs = |application: &&Application| pods_of(store, &application.name).any(|pod| !node_of(pod).is_empty());
        let running = self.applications.iter().filter(|application| application.has_data()).filter(runs);
        let attached = store.all("storage.k8s.io", "volumeattachments").map(|one| object::name(one).to_owned());
        let unstopped = running.map(|application| application.name.clone()).chain(attached).collect();
        Stop { verdict, warnings, outcome, unstopped }
    }

    /// The states before and after a power cycle. A user on a battery switches off whatever the shutdown's result.
    async fn cycle(&self, sim: &Simulation, starter: Option<Starter>) -> (Vec<State>, Vec<State>, Option<Stop>) {
        let since = sim.cluster.lock().store.revision();
        let before = self.states(sim, since);
        let stop = if starter.is_some() { Some(self.shut_down(sim).await) } else { None };

        inject::round::power_cycle(sim, Duration::from_secs(20)).await;
        sleep(4 * POLL).await;
        if starter == Some(Starter::Command) {
            assert_eq!(Person::new(sim, "person").start().await, Ok(true), "{self:?}");
        }

        let policy =
            ObjectKey::new("admissionregistration.k8s.io", "validatingadmissionpolicybindings", "", "maint-shutdown");
        while sim.object(&policy).is_some() {
            let person = Person::new(sim, "person");
            if person.was_told("maint cannot bind a pod with an ephemeral volume") {
                assert_eq!(person.start().await, Ok(true), "{self:?}");
            }
            sleep(POLL).await;
        }
        sleep(5 * POLL).await;
        (before, self.states(sim, since), stop)
    }

    /// Runs the service only if it is the starter, and then also checks the invariants.
    fn simulate(&self, starter: Option<Starter>) -> (Vec<State>, Vec<State>, Option<Stop>) {
        sample::block_on(async {
            let (sim, mut result) = (self.simulation(), None);
            let cycle = async {
                if starter == Some(Starter::Service) {
                    let script = async { result = Some(Box::pin(self.cycle(&sim, starter)).await) };
                    let (baseline, limit) = (sim.start(), Duration::from_mins(30));
                    let has_ended = tokio::time::timeout(limit, Box::pin(sim.drive(script))).await.is_ok();
                    let violations = sim.finish(baseline, has_ended, |_| ()).violations;
                    assert_eq!(violations, [], "{self:?}");
                    return;
                }
                tokio::select! {
                    biased;
                    () = crate::cluster::drive(Arc::clone(&sim.cluster), Arc::clone(&sim.world)) => {}
                    () = async {
                        sleep(PLACED + 2 * POLL).await;
                        result = Some(Box::pin(self.cycle(&sim, starter)).await);
                    } => {}
                }
            };
            tokio::select! { biased; () = self.run_components(&sim) => {}, () = Box::pin(cycle) => {} }
            result.unwrap_or_else(|| panic!("the cycle does not end: {self:?}"))
        })
    }
}

fn place_pods(store: &mut Store, random: &mut Random) {
    let pending: Vec<Arc<Value>> = store.all("", "pods").filter(|pod| node_of(pod).is_empty()).cloned().collect();
    for pod in pending {
        let fits = |name: &&str| {
            let there = store.all("", "pods").map(AsRef::as_ref).filter(|other| node_of(other) == *name);
            let pin = pod["spec"]["nodeSelector"]["kubernetes.io/hostname"].as_str();
            let node = store.object(&ObjectKey::node(name)).expect("a node");
            pin.is_none_or(|pin| pin == *name) && has_room(&pod, node, there)
        };

        let nodes: Vec<&str> = NODES.into_iter().filter(fits).collect();
        if let Some(node) = random.pick(&nodes) {
            let key = ObjectKey::pod(object::namespace(&pod), object::name(&pod));
            store.edit(&key, |pod| pod["spec"]["nodeName"] = json!(node));
        }
    }
}

/// Whether an application has as many working pods as before, with their data, devices and images.
fn has_survived(application: &Application, before: &State, after: &State) -> bool {
    let has_pods = match application.depends_on_node() {
        true => before.serving.iter().all(|place| after.serving.contains(place)),
        false => true,
    };
    let has_state = before.holders.iter().all(|uid| after.holders.contains(uid));
    has_pods && has_state && after.serving.len() >= before.serving.len() && after.has_volume == before.has_volume
}

/// Checks the property. Returns what is wrong.
fn check(site: &Site) -> Vec<String> {
    let (first, plain, _) = site.simulate(None);
    let (before, after, stop) = site.simulate(Some(site.starter));
    let stop = stop.expect("a shutdown");
    assert_eq!(first, before, "both cycles begin alike: {site:?}");

    let mut wrong = Vec::new();
    for (index, application) in site.applications.iter().enumerate() {
        let (name, before, after) = (&application.name, &before[index], &after[index]);
        let says = |words: &str| stop.warnings.iter().any(|line| line.contains(name) && line.contains(words));

        // That a pod depends on its node is no excuse, unless the plan also says that maint cannot return it.
        let is_worse = has_survived(application, before, &plain[index]) && !has_survived(application, before, after);
        if is_worse && !says("will wait for you at the start") {
            wrong.push(format!("{name} survives only a plain cycle: {before:?} became {after:?}"));
        }

        // A pod without data keeps running beside a component.
        let is_deleted = application.has_data() || application.namespace == "default";
        let can_move = application.pinned_to.is_none() && application.kind != Kind::DaemonSet;
        let is_at_risk = application.depends_on_node() && is_deleted && can_move && !before.serving.is_empty();
        if is_at_risk && !says(&application.on_node()) {
            wrong.push(format!("the plan does not name {} of {name}", application.on_node()));
        }
    }

    let mut applications = site.applications.iter().zip(&before);
    let must_stay = applications.any(|(one, state)| one.need == Need::DeletedClaim && !state.serving.is_empty());
    let is_true = match &stop.outcome {
        Outcome::Ended(Ending::Stopped) => !must_stay && stop.verdict == Verdict::Clear && stop.unstopped.is_empty(),
        Outcome::Ended(Ending::Incomplete(_)) => must_stay && stop.verdict == Verdict::Blocked,
        _ => false,
    };
    wrong.extend((!is_true).then(|| format!("the result is wrong: {stop:?}")));
    wrong
}

/// To run more: `MAINT_SIM_CYCLE_SITES=1000 cargo test --lib never_worse_than_a_plain_power_cycle -- --include-ignored`.
#[test]
#[ignore = "long"]
fn never_worse_than_a_plain_power_cycle() {
    let (first, sites) = (env_number("MAINT_SIM_CYCLE_SEED", 0), sample::pick(6, 30, 1000));
    let seeds = first..first + env_number("MAINT_SIM_CYCLE_SITES", sites);
    let results = sample::map_in_parallel(seeds.map(Site::draw), |site| (check(&site), site));

    let failed = results.iter().filter(|(wrong, _)| !wrong.is_empty());
    let failures: Vec<String> = failed.map(|(wrong, site)| format!("{site:?}\n{}", wrong.join("\n"))).collect();
    assert!(failures.is_empty(), "{} of {} failed\n{}", failures.len(), results.len(), failures.join("\n\n"));
}

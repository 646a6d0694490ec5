//! Deployments with one replica whose replacement starts before the eviction, and what happens to them meanwhile.

use std::time::Duration;

use jiff::Timestamp;
use maint_engine::request::Field;
use serde_json::{Value, json};

use super::scenario::{SUCCESS, Scenario};
use super::{Person, Simulation, TARGET};
use crate::apiserver::http::Inner;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::{HASH_LABEL, START_ANNOTATION, fixture, template_hash};
use crate::invariants::views::is_released;
use crate::random::Random;

/// The Deployments. The first has no budget, and the second has one with `minAvailable: 1`.
pub(super) const DEPLOYMENTS: [&str; 2] = ["solo", "guarded"];
/// More seconds than any simulation lasts.
const NEVER: u64 = 100_000;

/// What a user does to the Deployments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Edit {
    /// Changes the pod template.
    Rollout,
    /// Sets the number of replicas.
    Scale(i64),
    /// Deletes them with their budget.
    Delete,
}

/// Another Deployment with one replica on the target, which must not surge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Neighbor {
    /// It writes to a shared file system.
    Writer,
    /// A DaemonSet would adopt its released pod.
    Adoptable,
    /// It can run only on the target.
    Pinned,
}

impl Neighbor {
    fn add(self, inner: &mut Inner, now: Timestamp) {
        let mut deployment = single_replica(match self {
            Self::Writer => "writer",
            Self::Adoptable => "adoptable",
            Self::Pinned => "stationary",
        });
        let spec = &mut deployment["spec"]["template"]["spec"];
        match self {
            Self::Writer => {
                spec["volumes"] = json!([{"name": "data", "nfs": {"server": "nas.example", "path": "/data"}}]);
                spec["containers"][0]["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
            }
            Self::Adoptable => {
                let mut set = fixture::daemon_set("adoptable");
                set["metadata"] = json!({"name": "adopter", "namespace": "default"});
                // The first pod starts without an owner, and must go to its ReplicaSet.
                set["spec"]["selector"]["matchExpressions"] = json!([{"key": HASH_LABEL, "operator": "DoesNotExist"}]);
                inner.store.seed(set, now);
            }
            Self::Pinned => spec["nodeSelector"] = json!({"kubernetes.io/hostname": TARGET}),
        }
        add_on_target(inner, now, deployment);
    }
}

/// The surges of a random simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Surge {
    /// Seconds from binding a replacement until it is Ready.
    start: u64,
    /// An edit, and how long after the first release it happens.
    edit: Option<(Edit, Duration)>,
    neighbor: Option<Neighbor>,
}

impl Surge {
    /// Draws the parameters. With `may_fail`, some replacements never become Ready.
    pub fn random(random: &mut Random, may_fail: bool) -> Self {
        let start = random.one_of([1, 4, 8, 20, if may_fail { NEVER } else { 8 }]);
        let edit = random.one_of([Edit::Rollout, Edit::Rollout, Edit::Scale(0), Edit::Scale(2), Edit::Delete]);
        let delay = Duration::from_millis(random.below(1000 * (start.min(20) + 2)));
        let edit = random.chance(400).then_some((edit, delay));
        let neighbor = random.one_of([None, Some(Neighbor::Writer), Some(Neighbor::Adoptable), Some(Neighbor::Pinned)]);
        Self { start, edit, neighbor }
    }

    pub(super) fn prepare(self, inner: &mut Inner, now: Timestamp) {
        add_deployments(inner, now, self.start);
        if let Some(neighbor) = self.neighbor {
            neighbor.add(inner, now);
        }
    }

    /// Applies the edit after the first release.
    pub(super) async fn disturb(self, sim: &Simulation) {
        let Some((edit, delay)) = self.edit else { return };
        while sim.released_pods() == 0 {
            sleep(Duration::from_millis(500)).await;
        }
        sleep(delay).await;
        edit.apply(sim);
    }
}

impl Edit {
    fn apply(self, sim: &Simulation) {
        for name in DEPLOYMENTS {
            let key = ObjectKey::new("apps", "deployments", "default", name);
            let change = |deployment: &mut Value| {
                deployment["metadata"]["generation"] = json!(2);
                match self {
                    Self::Scale(replicas) => deployment["spec"]["replicas"] = json!(replicas),
                    _ => deployment["spec"]["template"]["spec"]["containers"][0]["image"] = json!("newer"),
                }
            };
            sim.with(|_, inner, _| match self {
                Self::Delete => inner.store.remove(&key) && inner.store.remove(&budget_key(name)),
                _ => inner.store.edit(&key, change),
            });
        }
    }
}

impl Simulation {
    fn released_pods(&self) -> usize {
        self.cluster.lock().store.all("", "pods").filter(|pod| is_released(pod) && !object::is_deleting(pod)).count()
    }
}

fn budget_key(name: &str) -> ObjectKey {
    ObjectKey::new("policy", "poddisruptionbudgets", "default", name)
}

fn single_replica(name: &str) -> Value {
    fixture::application("default", name, &json!({"app": name}), 1).swap_remove(0)
}

/// Creates a Deployment with its Service, and its pod on the target.
fn add_on_target(inner: &mut Inner, now: Timestamp, deployment: Value) {
    let (name, hash) = (object::name(&deployment), template_hash(&deployment));
    // The ReplicaSet adopts it.
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "status": {"phase": "Pending"},
        "metadata": {"name": format!("{name}-{hash}-first"), "generateName": format!("{name}-{hash}-"),
            "namespace": "default", "labels": {"app": name, HASH_LABEL: hash}},
        "spec": deployment["spec"]["template"]["spec"]});
    pod["spec"]["nodeName"] = json!(TARGET);
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "default"},
        "spec": {"selector": {"app": name}}});
    for object in [deployment, pod, service] {
        inner.store.seed(object, now);
    }
}

/// Creates the Deployments that surge. Only their later pods take `start` seconds.
fn add_deployments(inner: &mut Inner, now: Timestamp, start: u64) {
    for name in DEPLOYMENTS {
        let mut deployment = single_replica(name);
        object::annotate(&mut deployment["spec"]["template"], START_ANNOTATION, &start.to_string());
        add_on_target(inner, now, deployment);
    }
    let [_, name] = DEPLOYMENTS;
    let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": name}}}});
    inner.store.seed(budget, now);
}

const SURGE: Scenario = Scenario {
    name: "surge",
    prepare: |inner, now| add_deployments(inner, now, 20),
    configure: |settings| settings.drain.enable_surge(),
    script: |sim| Box::pin(request(sim)),
    ..SUCCESS
};

const CANCELED: Scenario = Scenario {
    ends: ("Cancelled", "Cancelled"),
    boots: 0,
    phases: &["Pending", "Cordoning", "Draining", "BackingOut", "Cancelled"],
    ..SURGE
};

/// The scenarios.
pub const SURGES: &[Scenario] = &[
    SURGE,
    Scenario {
        name: "surge-never-ready",
        prepare: |inner, now| add_deployments(inner, now, NEVER),
        ends: ("Failed", "DrainDeadline"),
        boots: 0,
        phases: &["Pending", "Cordoning", "Draining", "BackingOut", "Failed"],
        ..SURGE
    },
    Scenario {
        name: "surge-forbidden",
        script: |sim| Box::pin(forbid(sim)),
        evicts: false,
        phases: &["Pending", "Cancelled"],
        ..CANCELED
    },
    Scenario {
        name: "surge-with-neighbors",
        prepare: |inner, now| {
            add_deployments(inner, now, 20);
            for neighbor in [Neighbor::Writer, Neighbor::Adoptable, Neighbor::Pinned] {
                neighbor.add(inner, now);
            }
        },
        ..SURGE
    },
    Scenario { name: "surge-halted", script: |sim| Box::pin(halt(sim, false)), ..SURGE },
    Scenario { name: "surge-halted-and-cancelled", script: |sim| Box::pin(halt(sim, true)), ..CANCELED },
    Scenario { name: "surge-cancelled", script: |sim| Box::pin(cancel(sim)), ..CANCELED },
    Scenario { name: "surge-rollout", script: |sim| Box::pin(edit(sim, Edit::Rollout)), ..SURGE },
    Scenario { name: "surge-scaled-up", script: |sim| Box::pin(edit(sim, Edit::Scale(2))), ..SURGE },
    Scenario { name: "surge-scaled-to-zero", script: |sim| Box::pin(edit(sim, Edit::Scale(0))), ..SURGE },
    Scenario { name: "surge-deleted", script: |sim| Box::pin(edit(sim, Edit::Delete)), ..SURGE },
];

/// An earlier configuration has left both pods released. Neither the monitor nor a rule is on. No ReplicaSet would
/// adopt the first pod in the list, and its budget refuses the eviction until the second one has been restored.
#[cfg(test)]
pub(super) const LEFT_RELEASED: Scenario = Scenario {
    name: "left-released",
    prepare: |inner, now| {
        add_deployments(inner, now, 20);
        for (name, other_hash) in DEPLOYMENTS.into_iter().zip([None, Some("gone")]) {
            let pod = inner.store.all("", "pods").find(|pod| pod["metadata"]["labels"]["app"] == name).expect("a pod");
            let key = ObjectKey::pod("default", object::name(pod));
            let hash = other_hash.map_or_else(|| pod["metadata"]["labels"][HASH_LABEL].clone(), Value::from);
            let labels = json!({"app": name, maint_core::api::names::LABEL_RELEASED: hash});
            inner.store.edit(&key, |pod| pod["metadata"]["labels"] = labels);
        }
        inner.store.edit(&budget_key(DEPLOYMENTS[1]), |budget| budget["spec"]["minAvailable"] = json!(5));
    },
    script: |sim| {
        Box::pin(async {
            sleep(Duration::from_secs(60)).await;
            assert_eq!(sim.released_pods(), 1);
            sim.with(|_, inner, _| inner.store.remove(&budget_key(DEPLOYMENTS[1])));
            sleep(Duration::from_secs(60)).await;
            assert_eq!(sim.released_pods(), 0);
            request(sim).await;
        })
    },
    ..SUCCESS
};

async fn request(sim: &Simulation) {
    Person::new(sim, "person").request("reboot", "pod", false).await;
}

/// Requests the reboot, and waits until the replacements are starting.
async fn begin(sim: &Simulation) {
    request(sim).await;
    sim.until(|sim| sim.released_pods() == DEPLOYMENTS.len()).await;
    sleep(Duration::from_secs(2)).await;
}

async fn forbid(sim: &Simulation) {
    let forbid = |budget: &mut Value| budget["spec"]["minAvailable"] = json!("100%");
    sim.with(|_, inner, _| inner.store.edit(&budget_key(DEPLOYMENTS[1]), forbid));
    sleep(Duration::from_secs(60)).await;
    request(sim).await;
    sleep(Duration::from_secs(60)).await;
    Person::new(sim, "person").send(Field::Cancel).await;
}

async fn halt(sim: &Simulation, cancels: bool) {
    let person = Person::new(sim, "person");
    begin(sim).await;
    person.set_halt(true).await;
    sleep(Duration::from_secs(120)).await;
    if cancels { person.send(Field::Cancel).await } else { person.set_halt(false).await }
}

async fn cancel(sim: &Simulation) {
    begin(sim).await;
    Person::new(sim, "person").send(Field::Cancel).await;
}

async fn edit(sim: &Simulation, edit: Edit) {
    begin(sim).await;
    edit.apply(sim);
}

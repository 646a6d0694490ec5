//! What goes wrong in a home cluster, and how it is repaired.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::names::ANNOTATION_REBOOT_REQUESTED;
use serde_json::{Value, json};

use super::Case;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::cluster::{HostFault, KERNEL_SENSITIVE, LARGE_IMAGE, fixture};
use crate::invariants::views::{in_flight, label, node_of, phase};
use crate::scenarios::inject::{kernels, readiness, round};
use crate::scenarios::{Person, Simulation, defaults};

/// The name and the label `app` of what most problems affect.
const HOBBY: &str = "hobby";
/// How long each start of a crashing container lasts.
const LIFETIME: Duration = Duration::from_secs(2);
/// How long a node is off when someone or something cuts its power.
pub(super) const OFF: Duration = Duration::from_secs(120);
/// Longer than the deadlines of a boot and of a post-check.
const LATE: Duration = Duration::from_secs(600);

/// A problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Problem {
    /// An application with the tag `latest` crashes from its next start on. The user repairs it.
    RepairedApp,
    /// The same, but the user leaves it broken.
    AbandonedApp,
    /// The same, and the user accepts that on the first morning.
    AcceptedApp,
    /// A version that crashes is rolled out while the node reboots. The user leaves it broken.
    BadRollout,
    /// An optional DaemonSet crashes on each node that has rebooted. The user accepts that.
    BrokenDaemonSet,
    /// The registry no longer has the tag of a running application.
    DeletedTag,
    /// apt hangs with its lock.
    HungApt,
    /// The budget of a crashing application forbids the eviction of its only pod.
    CrashLoopWithBudget,
    /// The user has forgotten a pod without a controller.
    BarePod,
    /// The Job of an unimportant chart keeps retrying.
    RetryingChart,
    /// The user switches a node off, and removes a disk that no pod uses.
    RemovedDisk,
    /// All nodes lose power, and the registry returns long after them.
    PowerCut,
    /// A node boots after its deadline.
    LateBoot,
    /// An application crashes on the new kernel, when it returns to the first node.
    BadKernel,
    /// It meets that kernel only when the drain of the second node moves it to the first.
    BadKernelAfterMove,
    /// A node goes off, and stays off. It occurs only in pairs.
    DeadNode,
    /// All replicas of the volume fail, and none can be salvaged. It occurs only in pairs.
    FaultedVolume,
    /// An application begins to crash on the day after its node has booted a new kernel. This and the following ones occur
    /// only in pairs.
    LateCrash,
    /// It then works for an hour, and crashes again.
    Relapse,
    /// Another application on that node follows two hours later.
    SecondVictim,
    /// It had exited once, an hour before that reboot.
    DailyCrash,
    /// On the day after that reboot, a version that crashes is rolled out.
    BadUpdate,
    /// The same for a setting, with the same image.
    BadSetting,
    /// The user accepts the late crash. The application then works for an hour, and crashes again.
    AcceptedRelapse,
    /// An application crashes when its node is verified, just before the next one is drained. This and the following one
    /// occur only alone.
    CrashBeforeNextDrain,
    /// The first node does not start with the new kernel, and the user boots the old one in the morning.
    UnbootableKernel,
}

impl Problem {
    pub(super) const ALL: [Self; 15] = [
        Self::RepairedApp,
        Self::AbandonedApp,
        Self::AcceptedApp,
        Self::BadRollout,
        Self::BrokenDaemonSet,
        Self::DeletedTag,
        Self::HungApt,
        Self::CrashLoopWithBudget,
        Self::BarePod,
        Self::RetryingChart,
        Self::RemovedDisk,
        Self::PowerCut,
        Self::LateBoot,
        Self::BadKernel,
        Self::BadKernelAfterMove,
    ];

    /// Those that begin on the day after a verified reboot of the first node.
    pub(super) const AFTER_REBOOT: [Self; 6] =
        [Self::LateCrash, Self::Relapse, Self::SecondVictim, Self::DailyCrash, Self::BadUpdate, Self::BadSetting];

    pub(super) fn follows_reboot(self) -> bool {
        Self::AFTER_REBOOT.contains(&self) || self == Self::AcceptedRelapse
    }

    /// Whether it follows a reboot that is not to blame, so that it may keep no node waiting.
    pub(super) const fn is_coincidence(self) -> bool {
        matches!(self, Self::BadUpdate | Self::BadSetting)
    }

    pub(super) const fn is_lasting(self) -> bool {
        !matches!(self, Self::PowerCut | Self::LateBoot)
    }

    /// The second problems of the pairs.
    #[cfg(test)]
    pub(super) fn of_pairs() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(|problem| problem.is_lasting()).chain([Self::DeadNode, Self::FaultedVolume])
    }

    /// Whether it shows only when the first node restarts.
    pub(super) const fn begins_with_restart(self) -> bool {
        matches!(
            self,
            Self::RepairedApp
                | Self::AbandonedApp
                | Self::AcceptedApp
                | Self::BadRollout
                | Self::BrokenDaemonSet
                | Self::BadKernel
        )
    }

    const fn is_of_kernel(self) -> bool {
        matches!(self, Self::BadKernel | Self::BadKernelAfterMove)
    }

    /// Whether it matters which nodes have rebooted when the application fails.
    pub(super) const fn needs_order(self) -> bool {
        self.is_of_kernel()
            || matches!(
                self,
                Self::AbandonedApp | Self::BadRollout | Self::CrashBeforeNextDrain | Self::UnbootableKernel
            )
    }

    /// The label `app` of its objects.
    pub(super) const fn application(self) -> &'static str {
        if self.is_of_kernel() { KERNEL_SENSITIVE } else { HOBBY }
    }
}

impl Case {
    /// Creates the objects that the problem needs.
    pub(super) fn install(&self, sim: &Simulation) {
        let problem = self.episode.problem;
        set_crashing(sim, matches!(problem, Problem::CrashLoopWithBudget | Problem::RetryingChart));
        sim.with(|_, inner, now| {
            for mut object in self.objects(now) {
                let is_second = object::name(&object) == KERNEL_SENSITIVE;
                object["metadata"]["labels"]["app"] =
                    json!(if is_second { KERNEL_SENSITIVE } else { problem.application() });
                inner.store.seed(object, now);
            }
        });
    }

    fn objects(&self, now: Timestamp) -> Vec<Value> {
        let [first, second, third] = self.nodes;
        let mut deployment = readiness::on_node(HOBBY, first);
        deployment["spec"]["strategy"] = json!({"type": "Recreate"});

        match self.episode.problem {
            Problem::RepairedApp
            | Problem::AbandonedApp
            | Problem::AcceptedApp
            | Problem::BadRollout
            | Problem::PowerCut => vec![deployment],
            Problem::HungApt
            | Problem::RemovedDisk
            | Problem::LateBoot
            | Problem::DeadNode
            | Problem::UnbootableKernel
            | Problem::FaultedVolume => Vec::new(),
            Problem::BrokenDaemonSet => {
                let mut set = fixture::daemon_set(HOBBY);
                set["metadata"]["namespace"] = json!("default");
                vec![set]
            }
            Problem::DeletedTag => {
                deployment["spec"]["template"]["spec"]["containers"][0]["image"] = json!(LARGE_IMAGE);
                vec![deployment]
            }
            Problem::CrashLoopWithBudget => {
                vec![deployment, fixture::application("default", HOBBY, &json!({"app": HOBBY}), 1).swap_remove(1)]
            }
            Problem::BarePod => vec![json!({"apiVersion": "v1", "kind": "Pod",
                "metadata": {"name": HOBBY, "namespace": "default"}, "status": {"phase": "Pending"},
                "spec": {"nodeName": first, "containers": [{"name": "main", "image": HOBBY}]}})],
            Problem::RetryingChart => vec![chart_job(now)],
            Problem::BadKernel => vec![kernels::application(first)],
            Problem::LateCrash
            | Problem::Relapse
            | Problem::DailyCrash
            | Problem::BadUpdate
            | Problem::BadSetting
            | Problem::AcceptedRelapse
            | Problem::CrashBeforeNextDrain => {
                vec![pinned(deployment, first)]
            }
            Problem::SecondVictim => vec![pinned(deployment, first), kernels::application(first)],
            Problem::BadKernelAfterMove => vec![kernels::movable_application(second, third)],
        }
    }

    /// Creates the cause that the next reboots meet.
    pub(super) fn cause(&self, sim: &Simulation) {
        match self.episode.problem {
            Problem::RepairedApp | Problem::AbandonedApp | Problem::AcceptedApp | Problem::BrokenDaemonSet => {
                set_crashing(sim, true);
            }
            Problem::LateCrash
            | Problem::Relapse
            | Problem::SecondVictim
            | Problem::DailyCrash
            | Problem::AcceptedRelapse => crash_now(sim),
            Problem::UnbootableKernel => sim.with(|world, inner, now| {
                let release = format!("6.12.{}", world.settings().installed_kernel.unwrap_or_default());
                for node in self.nodes {
                    let mut installed = HostFault::UnbootableKernel.object(node);
                    installed["data"] = json!({"release": release});
                    inner.store.seed(installed, now);
                }
            }),
            Problem::BadUpdate => roll_out_crash(sim, "image", json!("hobby:2")),
            Problem::BadSetting => roll_out_crash(sim, "args", json!(["--bad"])),
            Problem::DeletedTag => sim.with(|world, _, _| world.settings().pull = None),
            Problem::HungApt => {
                sim.with(|_, inner, now| inner.store.seed(HostFault::PackageLock.object(self.nodes[0]), now));
            }
            Problem::LateBoot => sim.with(|world, _, _| world.settings().reboot = LATE),
            Problem::BadKernel | Problem::BadKernelAfterMove => kernels::set_installed(sim, true),
            Problem::DeadNode => sim.with(|world, inner, now| world.power_off(inner, self.nodes[0], now)),
            Problem::FaultedVolume => sim.with(|world, _, now| {
                let Some(longhorn) = world.longhorn() else { return };
                longhorn.salvages = false;
                for volume in longhorn.volumes.values_mut() {
                    volume.fail(|_| true, now);
                }
            }),
            _ => {}
        }
    }

    /// Does what precedes the reboot that the problem follows.
    pub(super) async fn before_reboot(&self, sim: &Simulation) {
        if self.episode.problem == Problem::DailyCrash {
            crash_now(sim);
            sleep(LIFETIME).await;
            set_crashing(sim, false);
            sleep(super::REACTION).await;
        }
    }

    /// Lets the application work again, with a new pod.
    pub(super) async fn pause(sim: &Simulation) {
        set_crashing(sim, false);
        let pod = sim.cluster.lock().store.all("", "pods").find(|pod| label(pod, "app") == Some(HOBBY)).cloned();
        if let Some(pod) = pod {
            Person::new(sim, "person").delete(&format!("/api/v1/namespaces/default/pods/{}", object::name(&pod))).await;
        }
    }

    /// Brings the relapse, or the second victim.
    pub(super) fn worsen(&self, sim: &Simulation) {
        if matches!(self.episode.problem, Problem::Relapse | Problem::AcceptedRelapse) {
            return crash_now(sim);
        }
        // Without the ID of an earlier boot, the node runs that kernel already.
        let mut kernel = HostFault::BadKernel.object(self.nodes[0]);
        kernel["data"] = json!({"boot": ""});
        sim.with(|world, inner, now| {
            inner.store.seed(kernel, now);
            world.crash(inner, KERNEL_SENSITIVE, now);
        });
    }

    /// Does what happens during the first run, mostly while its node is down. Returns whether that moment has come.
    pub(super) async fn meet_run(&self, sim: &Simulation, run: &Value) -> bool {
        if self.episode.problem == Problem::CrashBeforeNextDrain {
            return crash_at_end(sim, run).await;
        }

        let is_down = sim.with(|world, _, _| world.is_down(node_of(run)));
        if is_down {
            self.while_down(sim);
        }
        is_down
    }

    pub(super) fn while_down(&self, sim: &Simulation) {
        match self.episode.problem {
            Problem::LateBoot => sim.with(|world, _, _| world.settings().reboot = defaults::timing().reboot),
            Problem::BadRollout => roll_out_crash(sim, "image", json!("hobby:2")),
            Problem::UnbootableKernel => sim.with(|world, inner, now| world.power_off(inner, self.nodes[0], now)),
            _ => {}
        }
    }

    /// Boots the first node with the kernel that it ran before.
    pub(super) async fn revive(&self, sim: &Simulation) {
        let installed = sim.with(|world, _, now| {
            world.power_on(self.nodes[0], now);
            let installed = world.settings().installed_kernel;
            world.settings().installed_kernel = installed.map(|patch| patch - 1);
            installed
        });
        sleep(LIFETIME).await;
        sim.with(|world, _, _| world.settings().installed_kernel = installed);
    }

    /// Restarts what the problem restarts without maint. Returns the nodes that boot.
    pub(super) async fn restart(&self, sim: &Simulation) -> Vec<&'static str> {
        let [first, second, _] = self.nodes;
        match self.episode.problem {
            // The post-check that follows must not ask about the same pods again.
            Problem::AbandonedApp | Problem::AcceptedApp | Problem::BrokenDaemonSet => {
                sim.with(|world, inner, now| world.restart_k3s(inner, second, OFF, now));
                sleep(OFF).await;
                Vec::new()
            }
            Problem::RemovedDisk => {
                // On the node of the volume, this would also lose writes, which is another problem.
                let has_volume =
                    sim.object(&ObjectKey::pod("default", "data0-0")).is_some_and(|pod| node_of(&pod) == first);
                let node = if has_volume { second } else { first };
                sim.with(|_, inner, _| inner.store.remove(&HostFault::SpareDisk.key(node)));
                sim.with(|_, inner, _| inner.store.edit(&ObjectKey::node(node), withdraw_request));
                sim.with(|world, inner, now| world.reboot(inner, node, OFF, now));
                sleep(OFF).await;
                vec![node]
            }
            Problem::PowerCut => {
                // A new leader needs this time to record what works.
                sleep(super::REACTION).await;
                sim.with(|world, _, _| world.settings().broken_application = Some(HOBBY));
                round::power_cycle(sim, OFF).await;
                sleep(LATE).await;
                sim.with(|world, _, _| world.settings().broken_application = None);
                self.nodes.to_vec()
            }
            _ => Vec::new(),
        }
    }

    /// Ends the cause.
    pub(super) fn repair(&self, sim: &Simulation) {
        set_crashing(sim, false);
        kernels::set_installed(sim, false);
        sim.with(|world, inner, now| {
            world.settings().pull = defaults::timing().pull;
            world.longhorn().into_iter().for_each(|longhorn| longhorn.salvages = true);
            if self.episode.problem == Problem::DeadNode {
                inner.store.edit(&ObjectKey::node(self.nodes[0]), withdraw_request);
                world.power_on(self.nodes[0], now);
            }
            inner.store.remove(&HostFault::PackageLock.key(self.nodes[0]));
            for node in self.nodes {
                inner.store.remove(&HostFault::UnbootableKernel.key(node));
            }
        });

        if matches!(self.episode.problem, Problem::BarePod | Problem::RetryingChart) {
            uninstall(sim, self.episode.problem.application());
        }
    }

    /// Ends the cause, and deletes the objects.
    pub(super) fn remove(&self, sim: &Simulation) {
        self.repair(sim);
        uninstall(sim, self.episode.problem.application());
        if self.episode.problem == Problem::SecondVictim {
            uninstall(sim, KERNEL_SENSITIVE);
        }
    }
}

fn pinned(mut deployment: Value, node: &str) -> Value {
    deployment["spec"]["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": node});
    deployment
}

/// Lets the running pod crash, and each of its later starts.
fn crash_now(sim: &Simulation) {
    set_crashing(sim, true);
    sim.with(|world, inner, now| world.crash(inner, HOBBY, now));
}

/// Lets the application crash in the second in which the run ends, once it is in its last phase.
async fn crash_at_end(sim: &Simulation, run: &Value) -> bool {
    let is_over = |other: &Value| object::name(other) == object::name(run) && !in_flight(other);
    for _ in 0..LATE.as_secs() {
        if crate::scenarios::round::maintenances(sim).iter().any(|other| is_over(other)) {
            crash_now(sim);
            return true;
        }
        if phase(run) != "Settling" {
            break;
        }
        sleep(Duration::from_secs(1)).await;
    }
    false
}

fn roll_out_crash(sim: &Simulation, field: &str, value: Value) {
    set_crashing(sim, true);
    let roll_out = |deployment: &mut Value| {
        deployment["spec"]["template"]["spec"]["containers"][0][field] = value;
        deployment["metadata"]["generation"] = json!(2);
    };
    let key = ObjectKey::new("apps", "deployments", "default", HOBBY);
    sim.with(|_, inner, _| inner.store.edit(&key, roll_out));
}

/// Deletes the objects with this label `app`.
pub(super) fn uninstall(sim: &Simulation, application: &str) {
    sim.with(|_, inner, _| {
        for (key, object) in inner.store.snapshot() {
            if label(&object, "app") == Some(application) {
                inner.store.remove(&key);
            }
        }
    });
}

/// A boot outside maint applies the update too.
fn withdraw_request(node: &mut Value) {
    object::map(&mut node["metadata"], "annotations").remove(ANNOTATION_REBOOT_REQUESTED);
}

fn set_crashing(sim: &Simulation, crashes: bool) {
    sim.with(|world, _, _| world.settings().crashing_application = crashes.then_some((HOBBY, LIFETIME)));
}

fn chart_job(now: Timestamp) -> Value {
    let labels = json!({"app": HOBBY, "helmcharts.helm.cattle.io/chart": HOBBY});
    json!({"apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": "helm-install-hobby", "namespace": "kube-system", "labels": labels},
        "spec": {"backoffLimit": 1000, "template": {"metadata": {"labels": labels},
            "spec": {"restartPolicy": "OnFailure", "containers": [{"name": "main", "image": "klipper-helm",
                "env": [{"name": "TARGET_NAMESPACE", "value": HOBBY}]}]}}},
        "status": {"active": 1, "ready": 0, "startTime": object::seconds(now)}})
}

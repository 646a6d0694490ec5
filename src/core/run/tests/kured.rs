//! A minimal fake of kured on the target, and of the endpoint that responds to it.
//!
//! Each period, if its node needs a reboot, kured notes the cordon, queries maint, takes its lock, drains and reboots.
//! 30s after its next start, it uncordons the node if its lock says to, and releases the lock.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::simulation::Simulation;
use super::world::{Scene, Scheduled, TARGET, later};
use crate::api::v1alpha1::KuredStatus;
use crate::api::{Action, Document, GateId, LastQuery, Phase, Policy, QueryOrigin, SourceId, names};

pub(super) const LOCK: &str = names::ANNOTATION_KURED_LOCK;
const GARBAGE: &str = "worker2";
/// Time from kured's start to its first read of the lock.
const START_SECONDS: i64 = 31;

/// kured's next scheduled event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KuredEvent {
    Check,
    Acquire(bool),
    DrainEnds,
    Uncordon,
    Start,
}

/// The state of a kured process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProcessState {
    Idle,
    Busy,
    Off,
}

/// kured on the target.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent switches of a fake")]
pub(super) struct Kured {
    pub period: i64,
    /// The sentinel file exists.
    pub needs_reboot: bool,
    /// maint created the sentinel file.
    pub sentinel_by_maint: bool,
    /// It queries maint before it acts.
    pub gated: bool,
    /// Its queries come from another address.
    pub elsewhere: bool,
    /// Seconds from `go` to the lock.
    pub slow: i64,
    /// How long its drain takes, in seconds.
    pub drain_for: i64,
    /// How many more times its drain fails, its process restarts while draining, and its reboot command fails.
    pub drains_fail: u32,
    pub restarts_draining: u32,
    pub commands_fail: u32,
    /// How many more times its reboot command succeeds without a reboot.
    pub commands_do_nothing: u32,
    /// The response to its next lock write is lost.
    pub loses_response: bool,
    /// The node or the lock was changed externally between two polls, which maint cannot prevent.
    pub changed_externally: bool,
    /// How often it took its lock.
    pub acquired: u32,
    at: ProcessState,
    /// A check became due while it was busy.
    due: bool,
    process: u64,
    restarts: u64,
}

impl Default for Kured {
    fn default() -> Self {
        Self {
            period: 20,
            needs_reboot: true,
            sentinel_by_maint: false,
            gated: true,
            elsewhere: false,
            slow: 0,
            drain_for: 3,
            drains_fail: 0,
            restarts_draining: 0,
            commands_fail: 0,
            commands_do_nothing: 0,
            loses_response: false,
            changed_externally: false,
            acquired: 0,
            at: ProcessState::Idle,
            due: false,
            process: 1,
            restarts: 0,
        }
    }
}

impl Scene {
    /// Installs kured in the cluster.
    pub(super) fn install(&mut self, change: impl FnOnce(&mut Kured)) {
        let mut kured = Kured::default();
        change(&mut kured);
        let period = format!("--period={}s", kured.period);
        *self.world.of(SourceId::DaemonSets) = vec![json!({
            "apiVersion": "apps/v1", "kind": "DaemonSet",
            "metadata": {"name": "kured", "namespace": "kube-system", "generation": 1, "annotations": {}},
            "spec": {"template": {"metadata": {}, "spec": {
                "containers": [{
                    "name": "kured", "image": "ghcr.io/kubereboot/kured:1.23.0", "args": [period],
                    "command": ["/usr/bin/kured", "--reboot-sentinel=/sentinel/reboot-required"],
                    "volumeMounts": [{"name": "sentinel", "mountPath": "/sentinel"}],
                }],
                "volumes": [{"name": "sentinel", "hostPath": {"path": "/var/run"}}],
            }}},
            "status": {"observedGeneration": 1, "desiredNumberScheduled": 3, "updatedNumberScheduled": 3, "numberReady": 3},
        })];
        self.world.of(SourceId::TargetPods).push(json!({
            "metadata": {
                "name": "kured-x", "namespace": "kube-system", "uid": "uid-kured-x",
                "ownerReferences": [{"kind": "DaemonSet", "name": "kured", "controller": true}],
            },
            "spec": {"nodeName": TARGET},
            "status": {
                "phase": "Running", "conditions": [{"type": "Ready", "status": "True"}],
                "containerStatuses": [{"name": "kured", "restartCount": 0}],
            },
        }));
        self.settings.run.handover_timeout_seconds = 150;
        // Gate `kured`, which checks kured's flags and pods, has its own tests.
        self.settings.gates.insert(GateId::Kured, Policy::Off);
        let first = later(self.now, 7);
        self.kured = Some(kured);
        self.schedule(first, KuredEvent::Check);
    }

    pub(super) fn kured(&mut self) -> &mut Kured {
        self.kured.as_mut().expect("kured")
    }

    fn schedule(&mut self, at: Timestamp, next: KuredEvent) {
        let process = self.kured().process;
        self.scheduled.push((at, Scheduled::Kured(next, process)));
    }

    // --- its lock ---

    pub(super) fn lock(&mut self) -> Option<String> {
        let found = self.world.of(SourceId::DaemonSets).first()?;
        found["metadata"]["annotations"][LOCK].as_str().map(str::to_owned)
    }

    pub(super) fn set_lock(&mut self, value: Option<String>) {
        let Some(found) = self.world.of(SourceId::DaemonSets).first_mut() else { return };
        let annotations = found["metadata"]["annotations"].as_object_mut().expect("annotations");
        match value {
            Some(value) => drop(annotations.insert(LOCK.to_owned(), json!(value))),
            None => drop(annotations.remove(LOCK)),
        }
    }

    pub(super) fn lock_value(&mut self) -> Value {
        self.lock().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    fn kured_holds_lock(&mut self) -> bool {
        self.lock_value()["nodeID"] == TARGET
    }

    // --- what it does ---

    pub(super) fn handle_kured_event(&mut self, at: Timestamp, next: KuredEvent, process: u64) {
        if self.kured.as_ref().is_none_or(|kured| kured.process != process || kured.at == ProcessState::Off) {
            return;
        }
        match next {
            KuredEvent::Check => {
                let period = self.kured().period;
                self.schedule(later(at, period), KuredEvent::Check);
                if self.kured().at == ProcessState::Idle { self.kured_check(at) } else { self.kured().due = true }
            }
            KuredEvent::Acquire(unschedulable) => self.acquire(at, unschedulable),
            KuredEvent::DrainEnds => self.drain_ends(at),
            KuredEvent::Uncordon => {
                self.cordon(TARGET, false, "kured");
                self.idle(at);
            }
            KuredEvent::Start => {
                if self.kured_holds_lock() {
                    if self.lock_value()["metadata"]["unschedulable"] != true {
                        self.cordon(TARGET, false, "kured");
                    }
                    self.set_lock(None);
                }
                self.idle(at);
                let period = self.kured().period;
                self.schedule(later(at, period), KuredEvent::Check);
            }
        }
    }

    /// A check that became due while kured was busy runs immediately.
    fn idle(&mut self, at: Timestamp) {
        self.kured().at = ProcessState::Idle;
        if std::mem::take(&mut self.kured().due) {
            self.kured_check(at);
        }
    }

    fn kured_check(&mut self, at: Timestamp) {
        if !self.kured().needs_reboot {
            return;
        }
        let unschedulable = self.find(TARGET).is_some_and(|node| node["spec"]["unschedulable"] == true);
        if self.kured().gated && !self.respond_to_query(at) {
            return;
        }
        self.kured().at = ProcessState::Busy;
        let slow = self.kured().slow;
        self.schedule(later(at, slow), KuredEvent::Acquire(unschedulable));
        if slow == 0 {
            self.scheduled.pop();
            self.acquire(at, unschedulable);
        }
    }

    fn acquire(&mut self, at: Timestamp, unschedulable: bool) {
        if self.world.of(SourceId::DaemonSets).is_empty() || (self.lock().is_some() && !self.kured_holds_lock()) {
            // The lock is unreadable or already held.
            return self.idle(at);
        }
        if self.kured().gated && !self.kured().changed_externally {
            self.assert_may_go();
        }
        let entry = json!({
            "nodeID": TARGET, "metadata": {"unschedulable": unschedulable}, "created": at.to_string(), "TTL": 0,
        });
        if !self.kured_holds_lock() {
            self.set_lock(Some(entry.to_string()));
        }
        self.kured().acquired += 1;
        if std::mem::take(&mut self.kured().loses_response) {
            return self.idle(at);
        }
        self.cordon(TARGET, true, "kured");
        let drain_for = self.kured().drain_for;
        self.schedule(later(at, drain_for), KuredEvent::DrainEnds);
    }

    /// Asserts the guarantees of the grant when a gated kured takes its lock.
    fn assert_may_go(&mut self) {
        let line = self.node_line();
        let theirs = self
            .maintenance
            .as_ref()
            .and_then(|maintenance| maintenance.status.as_ref())
            .and_then(|status| status.node.as_ref());
        if theirs.is_none_or(|node| !node.was_unschedulable) {
            let left_by_kured = self.kured().acquired > 0;
            assert!(line == "cordoned by maint, owned" || left_by_kured, "kured proceeds while the node is {line}");
        }
        let maintenance = self.maintenance.as_ref().expect("kured proceeds without a Maintenance");
        let phase = maintenance.phase();
        assert!(
            matches!(phase, Phase::Acting | Phase::BackingOut | Phase::Returning),
            "kured proceeds while the run is {phase}"
        );
    }

    fn drain_ends(&mut self, at: Timestamp) {
        let kured = self.kured();
        let once = |left: &mut u32| {
            let fails = *left > 0;
            *left = left.saturating_sub(1);
            fails
        };
        if once(&mut kured.drains_fail) {
            // kured releases the lock first, then uncordons regardless of the lock's content. Its next check is due.
            kured.due = true;
            self.set_lock(None);
            self.schedule(later(at, 1), KuredEvent::Uncordon);
        } else if once(&mut kured.restarts_draining) || once(&mut kured.commands_fail) {
            self.restart(at);
        } else if !once(&mut kured.commands_do_nothing) {
            self.scheduled.push((later(at, 1), Scheduled::NodeDown));
        }
    }

    /// Its container restarts.
    pub(super) fn restart(&mut self, at: Timestamp) {
        let kured = self.kured();
        kured.process += 1;
        kured.restarts += 1;
        kured.due = false;
        kured.at = ProcessState::Busy;
        let restarts = kured.restarts;
        for pod in self.world.of(SourceId::TargetPods) {
            if pod["metadata"]["name"] == "kured-x" {
                pod["status"]["containerStatuses"][0]["restartCount"] = json!(restarts);
            }
        }
        self.schedule(later(at, START_SECONDS), KuredEvent::Start);
    }

    pub(super) fn kured_goes_down(&mut self) {
        if let Some(kured) = &mut self.kured {
            kured.at = ProcessState::Off;
        }
    }

    pub(super) fn kured_comes_back(&mut self, at: Timestamp) {
        if self.kured.is_some() {
            // A reboot clears the sentinel's directory.
            self.kured().needs_reboot = false;
            self.kured().sentinel_by_maint = false;
            self.restart(at);
        }
    }

    // --- maint's endpoint ---

    /// Whether the response is `go`. Records the query as a replica does.
    fn respond_to_query(&mut self, at: Timestamp) -> bool {
        let names_target = self.kured_holds_lock();
        let boot = self.find(TARGET).map_or_default(|node| node["status"]["nodeInfo"]["bootID"].clone());
        let elsewhere = self.kured().elsewhere;
        let Some(maintenance) = &mut self.maintenance else { return false };
        let status = maintenance.status.clone().unwrap_or_default();
        let kured = status.kured.clone().unwrap_or_else(KuredStatus::default);
        let valid = status.intent.as_ref().is_some_and(|intent| {
            json!(intent.boot_id) == boot && intent.valid_until.instant().is_some_and(|until| at < until)
        });
        let go = maintenance.phase() == if names_target { Phase::Returning } else { Phase::Acting }
            && maintenance.spec.action == Action::Kured
            && valid
            && kured.closing.is_none();
        let annotations = maintenance.metadata.annotations.get_or_insert_default();
        let known = annotations.get(names::ANNOTATION_LAST_QUERY).and_then(|text| LastQuery::parse(text).ok());
        if known.is_none_or(|known| known.epoch != kured.query_epoch || at >= later(known.at, 600)) {
            let query = LastQuery {
                at,
                response: if go { "go".to_owned() } else { "wait".to_owned() },
                epoch: kured.query_epoch,
                source: if elsewhere { QueryOrigin::Elsewhere } else { QueryOrigin::Kured },
                reboot_required: false,
            };
            annotations.insert(names::ANNOTATION_LAST_QUERY.to_owned(), serde_json::to_string(&query).expect("JSON"));
        }
        go
    }

    /// kured received `go` and has not taken its lock yet.
    pub(super) fn is_under_way(&self) -> bool {
        let Some(kured) = &self.kured else { return false };
        let takes = |coming: &Scheduled| matches!(coming, Scheduled::Kured(KuredEvent::Acquire(_), process) if *process == kured.process);
        kured.at != ProcessState::Off && self.scheduled.iter().any(|(_, coming)| takes(coming))
    }

    /// When kured next changes its lock.
    pub(super) fn next_change_of_lock(&self) -> Option<Timestamp> {
        let granted =
            self.maintenance.as_ref().and_then(|maintenance| maintenance.status.as_ref()?.intent.as_ref()).is_some();
        let changes =
            |coming: &Scheduled| matches!(coming, Scheduled::Kured(next, _) if granted || *next != KuredEvent::Check);
        self.scheduled.iter().filter(|(at, coming)| *at > self.now && changes(coming)).map(|(at, _)| *at).min()
    }

    /// Completes a pending lock acquisition now.
    pub(super) fn acquires_now(&mut self) {
        let now = self.now;
        for (at, coming) in &mut self.scheduled {
            if matches!(coming, Scheduled::Kured(KuredEvent::Acquire(_), _)) {
                *at = now;
            }
        }
        self.tick();
    }

    pub(super) fn kured_checks_now(&mut self) {
        let now = self.now;
        self.kured_check(now);
    }

    /// Sends a query in kured's name from another address.
    pub(super) fn forge_query(&mut self) {
        let now = self.now;
        self.kured().elsewhere = true;
        assert!(!self.respond_to_query(now));
    }

    /// If maint rolled back while kured could still act on an old `go`, the node would reboot uncordoned.
    pub(super) fn assert_nothing_is_under_way(&mut self) {
        let under_way = self.is_under_way();
        let ours = !self.lock_value()["maint"].is_null();
        let installed = !self.world.of(SourceId::DaemonSets).is_empty();
        assert!(!under_way || ours || !installed, "rolled back while kured may still act");
    }

    // --- the sentinel ---

    pub(super) fn create_sentinel_pod(&mut self, name: &str, path: &str, wanted_on: Option<&str>) {
        if self.world.of(SourceId::ActionPods).iter().any(|pod| pod["metadata"]["name"] == name) {
            return;
        }
        assert_eq!(path, "/var/run/reboot-required");
        let boot = self.find(TARGET).map(|node| node["status"]["nodeInfo"]["bootID"].clone());
        let same = wanted_on.is_none_or(|wanted| boot == Some(json!(wanted)));
        let pod = json!({
            "metadata": {"name": name, "namespace": "maint-actions", "uid": format!("uid-{name}"),
                "labels": {"app.kubernetes.io/managed-by": "maint"}},
            "spec": {"nodeName": TARGET}, "status": {"phase": "Pending"},
        });
        self.world.of(SourceId::ActionPods).push(pod.clone());
        self.world.of(SourceId::TargetPods).push(pod);
        let remove = wanted_on.is_none();
        if same || remove {
            self.scheduled.push((later(self.now, 3), Scheduled::Sentinel { remove, too_late: false }));
        }
    }

    pub(super) fn sentinel_pod_ends(&mut self, remove: bool, too_late: bool) {
        let fails = self.cluster.action_fails;
        for source in [SourceId::ActionPods, SourceId::TargetPods] {
            for pod in self.world.of(source) {
                let name = pod["metadata"]["name"].as_str().unwrap_or_default();
                if name.ends_with(if remove { "-sentinel-off" } else { "-sentinel" }) {
                    pod["status"]["phase"] = json!(if fails { "Failed" } else { "Succeeded" });
                }
            }
        }
        if fails {
            return;
        }
        let kured = self.kured();
        if remove {
            kured.needs_reboot &= !kured.sentinel_by_maint;
            kured.sentinel_by_maint = false;
        } else if !kured.needs_reboot && !too_late {
            kured.needs_reboot = true;
            kured.sentinel_by_maint = true;
        }
    }
}

// --- events, which do nothing without kured ---

pub(super) fn wipe_lock(sim: &mut Simulation) {
    if sim.scene.kured.is_some() {
        sim.scene.set_lock(None);
    }
}

pub(super) fn garble_lock(sim: &mut Simulation) {
    if sim.scene.kured.is_some() {
        sim.scene.set_lock(Some(GARBAGE.to_owned()));
    }
}

pub(super) fn clear_garbage(sim: &mut Simulation) {
    if sim.scene.lock().as_deref() == Some(GARBAGE) {
        sim.scene.set_lock(None);
    }
}

pub(super) fn kured_restarts(sim: &mut Simulation) {
    let now = sim.scene.now;
    if sim.scene.kured.as_ref().is_some_and(|kured| kured.at != ProcessState::Off) {
        sim.scene.restart(now);
    }
}

fn change(sim: &mut Simulation, change: fn(&mut Kured)) {
    sim.scene.kured.iter_mut().for_each(change);
}

pub(super) fn kured_needs_reboot(sim: &mut Simulation) {
    change(sim, |kured| kured.needs_reboot = true);
}

pub(super) fn kured_needs_no_reboot(sim: &mut Simulation) {
    change(sim, |kured| kured.needs_reboot = false);
}

pub(super) fn kured_is_slow(sim: &mut Simulation) {
    change(sim, |kured| kured.slow = 70);
}

pub(super) fn kured_is_quick(sim: &mut Simulation) {
    change(sim, |kured| kured.slow = 0);
}

pub(super) fn kured_fails(sim: &mut Simulation) {
    change(sim, |kured| kured.drains_fail += 1);
}

pub(super) fn command_fails(sim: &mut Simulation) {
    change(sim, |kured| kured.commands_fail += 1);
}

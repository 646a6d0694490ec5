//! The operator's moves that withdraw a permission without a command of maint, or let one run out.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use maint_core::api::v1alpha1::{Maintenance, MaintenanceSpec};
use maint_core::api::{Action, Trigger};
use maint_core::config::{Mode, Settings};
use serde_json::{Value, json};

use super::Operator;
use crate::apiserver::{ObjectKey, object};
use crate::clock::sleep;
use crate::invariants::views::{self, BLOCKING_LABEL, in_flight, node_of};
use crate::random::Random;
use crate::scenarios::inject::kill_replicas;
use crate::scenarios::kured::NODES;
use crate::scenarios::round;
use crate::truth::Statement;

/// Long enough for a new process to lead.
const TAKEOVER: Duration = Duration::from_secs(45);
/// The hours to which a window is moved. They are over when a simulation starts.
const MOVED_WINDOW: &str = "windows = [{ name = 'x', days = ['mon'], start = '00:15', end = '01:15', zone = 'UTC' }]";

impl Operator<'_> {
    /// Makes one of the moves during the run on this node.
    pub(super) async fn withdraw_permission(&mut self, node: &str, action: Action, random: &mut Random) {
        let duration = Duration::from_secs(random.below(90));
        match random.below(5) {
            0 => self.delete_records(node).await,
            1 => self.observe(duration).await,
            2 => self.move_window(duration).await,
            3 => self.request_without_leader(action, random).await,
            _ => self.protect_pods(duration * 4).await,
        }
    }

    /// Deletes the node's run and all finished ones.
    async fn delete_records(&self, node: &str) {
        let is_chosen = |run: &&Arc<Value>| !round::is_active(run) || node_of(run) == node;
        for run in round::maintenances(self.sim).iter().filter(is_chosen) {
            self.person.delete(&format!("/apis/maint.dev/v1alpha1/maintenances/{}", object::name(run))).await;
        }
    }

    /// Sets mode `observe` for this long after a new process leads.
    pub(crate) async fn observe(&self, duration: Duration) {
        // kured may already hold a grant, and a pod's creation may be in transit.
        let offered = round::maintenances(self.sim).into_iter().filter(|run| !run["status"]["offeredAt"].is_null());
        let except = offered.map(|run| node_of(&run).to_owned()).collect();
        let (step, from) = (self.sim.cluster.lock().trace.number(), self.now());

        let settings = Settings { mode: Mode::Observe, ..Settings::clone(&self.sim.settings) };
        if self.run_with(settings, duration).await {
            let statement = Statement::Observes { during: from..self.now(), except };
            self.sim.cluster.lock().trace.truth.statements.push((statement, step));
        }
    }

    async fn move_window(&self, duration: Duration) {
        let mut settings = Settings::clone(&self.sim.settings);
        let Some(moved) = Settings::parse(MOVED_WINDOW, "scenario").ok().and_then(|mut parsed| parsed.windows.pop())
        else {
            return;
        };
        for window in &mut settings.windows {
            *window = maint_core::config::Window { name: window.name.clone(), ..moved.clone() };
        }
        self.run_with(settings, duration).await;
    }

    /// Restarts the replicas with other settings, and later with their own. Returns whether these applied throughout.
    async fn run_with(&self, settings: Settings, duration: Duration) -> bool {
        let edited = || self.sim.edited.lock().unwrap_or_else(PoisonError::into_inner);
        if edited().is_some() {
            return false;
        }
        let settings = Arc::new(settings);
        *edited() = Some(Arc::clone(&settings));
        kill_replicas(self.sim);
        sleep(TAKEOVER + duration).await;

        let was_kept = edited().take_if(|current| Arc::ptr_eq(current, &settings)).is_some();
        kill_replicas(self.sim);
        was_kept
    }

    /// Requests a reboot with a `--wait` that ends before a replica leads again.
    async fn request_without_leader(&self, action: Action, random: &mut Random) {
        while self.find(in_flight).is_some() && random.chance(990) {
            sleep(Duration::from_secs(2)).await;
        }
        let node = random.one_of(NODES);
        let spec = MaintenanceSpec {
            node_name: node.to_owned(),
            scope: "reboot".to_owned(),
            action: action.into(),
            trigger: Trigger::Manual.into(),
            requested_by: "person".to_owned(),
            start_timeout_seconds: Some(15),
            boot_id: self.sim.object(&ObjectKey::node(node)).map(|node| views::boot_id(&node).to_owned()),
            ..MaintenanceSpec::default()
        };
        if self.find(|run| round::is_active(run) && node_of(run) == node).is_none() {
            kill_replicas(self.sim);
            self.person.create(&Maintenance::new(&format!("{node}-{}", random.suffix(5)), spec)).await;
        }
    }

    /// Gives the applications the label that blocks kured. Those of all nodes, because a drain is over in seconds.
    async fn protect_pods(&self, duration: Duration) {
        if self.sim.kureds.is_none() {
            return;
        }
        let label = |value: Value| {
            self.sim.with(|_, inner, _| {
                let pods = inner.store.all("", "pods").filter(|pod| object::namespace(pod) == "default");
                let labeled = pods.filter(|pod| pod["metadata"]["labels"].is_object());
                let keys: Vec<ObjectKey> = labeled.map(|pod| ObjectKey::pod("default", object::name(pod))).collect();
                let patch = json!({"metadata": {"labels": {BLOCKING_LABEL: value}}});
                for key in keys {
                    inner.store.edit(&key, |pod| json_patch::merge(pod, &patch));
                }
            });
        };
        label(json!("true"));
        sleep(duration).await;
        label(Value::Null);
    }
}

//! An installation in which kured reboots the nodes, with one kured per node, a Service in front of maint, and a window.
//!
//! maint runs its real code, and kured is a fake. A night ends when no run is active and the window report is delivered.

pub mod defaults;
mod end;
pub mod scenario;

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::v1alpha1::{Maintenance, MaintenanceReport};
use serde_json::Value;

pub use end::{KuredEnd, Run, boots, has_maint_lock};

use super::query_service::QueryService;
use super::{Installation, Setup};
use crate::apiserver::http::Inner;
use crate::apiserver::object;
use crate::clock::sleep;
use crate::fakes::driver::kured::Kureds;
use crate::fakes::kured::settings::Settings as Flags;
use crate::views::KURED_LOCK;

/// The nodes, each with a kured.
pub const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// The client names of the kured instances.
pub const KUREDS: [&str; 3] = ["kured-n1", "kured-n2", "kured-n3"];
/// A simulation that is not at rest by then has failed.
const LIMIT: Duration = Duration::from_hours(2);
/// How often to check whether the simulation is at rest.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A healthy cluster with kured, changed by `prepare`. The nodes in `sentinels` have their sentinel from the start.
pub fn setup<'a>(
    seed: u64,
    flags: Flags,
    sentinels: &'a [&'static str],
    prepare: impl FnOnce(&mut Inner, Timestamp) + 'a,
) -> Setup<'a> {
    let daemon_set = defaults::daemon_set(&flags);
    let mut setup = Setup::new(seed, defaults::settings(), move |inner, now| {
        super::defaults::healthy(inner, seed, now);
        super::defaults::mark_verified(inner, &NODES, now);
        inner.store.seed(daemon_set, now);
        prepare(inner, now);
    });
    setup.kured = Some((flags, sentinels));
    setup.timing.limit = LIMIT;
    setup
}

/// An installation with kured.
pub struct KuredInstallation {
    /// The installation.
    pub base: Arc<Installation>,
    /// The kureds.
    pub kureds: Arc<Kureds<QueryService>>,
}

impl KuredInstallation {
    /// Takes an installation that was built from [`setup`].
    ///
    /// # Panics
    /// If it has no kured.
    #[expect(clippy::expect_used, reason = "that setup has kured")]
    pub fn new(base: Arc<Installation>) -> Self {
        Self { kureds: base.kureds.clone().expect("a setup with kured"), base }
    }

    /// Runs a script, then waits until the simulation is at rest.
    pub async fn settle_after(&self, script: impl Future<Output = ()>) {
        script.await;
        while !self.is_at_rest() {
            sleep(POLL_INTERVAL).await;
        }
        // A window's report that is an alert leaves the results to a message of their own.
        if self.base.mail.is_chat() {
            sleep(Duration::from_secs(180)).await;
        }
    }

    /// All Maintenances, in order of creation.
    pub fn maintenances(&self) -> Vec<Maintenance> {
        self.records_where(|_| true)
    }

    fn records_where(&self, is_wanted: impl Fn(&Value) -> bool) -> Vec<Maintenance> {
        let inner = self.base.cluster.lock();
        let wanted = inner.store.all("maint.dev", "maintenances").filter(|object| is_wanted(object));
        let mut found: Vec<_> = wanted.filter_map(|object| self.base.decoded.maintenance(object).ok()).collect();
        drop(inner);
        let key = |maintenance: &Maintenance| {
            (maintenance.metadata.creation_timestamp.clone(), maintenance.metadata.name.clone())
        };
        found.sort_by_key(key);
        found
    }

    /// The newest Maintenance of a node.
    pub fn maintenance(&self, node: &str) -> Option<Maintenance> {
        self.records_where(|object| object["spec"]["nodeName"] == node).pop()
    }

    /// kured's lock.
    pub fn lock(&self) -> Option<String> {
        let found = self.base.object(&defaults::daemon_set_key())?;
        object::annotation(&found, KURED_LOCK).map(str::to_owned)
    }

    /// Whether kured's lock names a node.
    pub fn lock_names(&self, node: &str) -> bool {
        self.lock().is_some_and(|text| text.contains(&format!("\"nodeID\":\"{node}\"")))
    }

    fn reports(&self) -> Vec<MaintenanceReport> {
        let inner = self.base.cluster.lock();
        let all =
            inner.store.all("maint.dev", "maintenancereports").filter(|report| report["spec"]["kind"] == "window");
        all.filter_map(|object| serde_json::from_value(Value::clone(object)).ok()).collect()
    }
}

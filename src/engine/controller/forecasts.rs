//! Reads the whole cluster for a forecast, which warnings before a window and requests for an approval use.

use std::time::Duration;

use maint_core::config::Settings;
use maint_core::monitor::expected_run;
use maint_core::preview::{self, Forecast};
use maint_core::run::{ExpectedRun, LeaderPlacement};
use tokio::sync::Mutex;

use crate::ports::{Observe, Wanted};
use crate::runtime::{Clock, Instant};

/// How long requests share a forecast.
const SHARED_FOR: Duration = Duration::from_secs(30);

/// Forecasts the next window from new reads.
pub(super) async fn read(
    observe: &dyn Observe,
    settings: &Settings,
    placement: Option<&LeaderPlacement>,
    clock: &Clock,
) -> Forecast {
    let wanted = Wanted { sources: preview::sources(settings), target: None, all_paths: true };
    let mut facts = Box::pin(observe.observe(&wanted)).await;
    preview::forecast(&mut facts, settings, placement.map(|leader| leader.node.as_str()), clock.now())
}

/// The latest forecast of the requests, so that those which ask for an approval together cause one read.
#[derive(Default)]
pub(super) struct SharedForecast(Mutex<Option<(Instant, Forecast)>>);

impl SharedForecast {
    /// What the node can expect. `read` is awaited unless a recent forecast knows this Maintenance.
    pub(super) async fn expected_run(
        &self,
        (node, maintenance): (&str, &str),
        clock: &Clock,
        read: impl Future<Output = Forecast>,
    ) -> Option<ExpectedRun> {
        let mut latest = self.0.lock().await;
        let is_usable = latest.as_ref().is_some_and(|(at, forecast)| {
            let request = forecast.node(node).and_then(|node| node.need.as_ref()?.maintenance.as_deref());
            request == Some(maintenance) && clock.instant().duration_since(*at) < SHARED_FOR
        });
        if !is_usable {
            let forecast = read.await;
            *latest = Some((clock.instant(), forecast));
        }
        expected_run(&latest.as_ref()?.1, node)
    }
}

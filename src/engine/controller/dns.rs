//! Watches the DNS EndpointSlices during a run, so that outages between two refreshes are counted. It triggers no
//! reconcile.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use maint_core::run::dns::DnsTracker;
use tokio::sync::watch;

use super::watch::{SILENCE_LIMIT, WatchEvent, WatchTarget, Watches, watch_with_gaps};
use crate::runtime::{Clock, Instant};

/// A handle to the DNS tally of one run and the watch that updates it.
#[derive(Clone)]
pub(super) struct DnsWatch {
    watches: Option<Arc<dyn Watches>>,
    slices: WatchTarget,
    enabled: watch::Sender<bool>,
    tally: Arc<Mutex<DnsTracker>>,
}

impl DnsWatch {
    /// Creates the watch for the DNS in `namespace`. It starts only after [`Self::set_enabled`].
    pub(super) fn new(watches: Option<Arc<dyn Watches>>, namespace: String) -> Self {
        Self {
            watches,
            slices: WatchTarget::SlicesIn(namespace),
            enabled: watch::Sender::new(false),
            tally: Arc::default(),
        }
    }

    /// Starts or permanently stops the watch. A run is in progress only once.
    pub(super) fn set_enabled(&self, enabled: bool) {
        self.enabled.send_if_modified(|now| std::mem::replace(now, enabled) != enabled);
    }

    pub(super) fn tally(&self) -> MutexGuard<'_, DnsTracker> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs the watch while it is enabled.
    pub(super) async fn run(&self, clock: &Clock) -> ! {
        let mut enabled = self.enabled.subscribe();
        let started = enabled.wait_for(|enabled| *enabled).await.is_ok();
        if started && let Some(watches) = self.watches.as_deref() {
            let mut last_event = clock.instant();
            let watching =
                watch_with_gaps(watches, clock, &self.slices, |event| self.record(event, &mut last_event, clock));
            tokio::select! {
                biased;
                _ended = enabled.wait_for(|enabled| !*enabled) => {}
                () = watching => {}
            }
        }
        std::future::pending().await
    }

    /// Adds an event to the tally. `None` means that the watch has ended.
    fn record(&self, event: Option<WatchEvent>, last_event: &mut Instant, clock: &Clock) {
        let silence = clock.instant().duration_since(*last_event);
        *last_event = clock.instant();
        match event {
            Some(WatchEvent { slice: Some(slice), gone, .. }) => self.tally().on_watch_event(*slice, gone, clock.now()),
            Some(_) => {}
            None => self.tally().watch_ended(silence >= SILENCE_LIMIT, clock.now()),
        }
    }
}

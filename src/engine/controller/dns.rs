//! A watch on the slices of DNS while a run is in flight: a gap between two looks is counted too. It wakes nobody.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use maint_core::dns::DnsTracker;
use tokio::sync::watch;

use super::watch::{SILENCE_LIMIT, WatchEvent, WatchTarget, Watches, watch_with_gaps};
use crate::runtime::Clock;

/// The tally of one run, and the watch that adds to it; a handle.
#[derive(Clone)]
pub(super) struct DnsWatch {
    watches: Option<Arc<dyn Watches>>,
    slices: WatchTarget,
    enabled: watch::Sender<bool>,
    tally: Arc<Mutex<DnsTracker>>,
}

impl DnsWatch {
    /// Of the DNS in this namespace; nothing is watched before [`Self::want`].
    pub(super) fn new(watches: Option<Arc<dyn Watches>>, namespace: String) -> Self {
        Self {
            watches,
            slices: WatchTarget::SlicesIn(namespace),
            enabled: watch::Sender::new(false),
            tally: Arc::default(),
        }
    }

    /// Begins to watch, or ends it for good: a run is in flight once.
    pub(super) fn set_enabled(&self, enabled: bool) {
        self.enabled.send_if_modified(|now| std::mem::replace(now, enabled) != enabled);
    }

    pub(super) fn tally(&self) -> MutexGuard<'_, DnsTracker> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Watches while it is wanted.
    pub(super) async fn run(&self, clock: &Clock) -> Infallible {
        let mut enabled = self.enabled.subscribe();
        let started = enabled.wait_for(|enabled| *enabled).await.is_ok();
        if let Some(watches) = self.watches.as_deref().filter(|_| started) {
            let mut last_event = clock.instant();
            let on_event = |event: Option<WatchEvent>| {
                let silence = clock.instant().duration_since(last_event);
                last_event = clock.instant();
                match event {
                    Some(WatchEvent { slice: Some(slice), gone, .. }) => {
                        self.tally().on_watch_event(*slice, gone, clock.now())
                    }
                    Some(_) => {}
                    None => self.tally().watch_ended(silence >= SILENCE_LIMIT, clock.now()),
                }
            };
            tokio::select! {
                biased;
                _ended = enabled.wait_for(|enabled| !*enabled) => {}
                () = watch_with_gaps(watches, clock, &self.slices, on_event) => {}
            }
        }
        std::future::pending().await
    }
}

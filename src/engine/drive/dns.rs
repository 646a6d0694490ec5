//! A watch on the slices of DNS while a run is in flight: a gap between two looks is counted too. It wakes nobody.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use maint_core::dns::Tally;
use tokio::sync::watch;

use super::watch::{Changed, SILENCE_LIMIT, Watched, Watches, watch_whole};
use crate::runtime::Clock;

/// The tally of one run, and the watch that adds to it; a handle.
#[derive(Clone)]
pub(super) struct Dns {
    watches: Option<Arc<dyn Watches>>,
    slices: Watched,
    wanted: watch::Sender<bool>,
    tally: Arc<Mutex<Tally>>,
}

impl Dns {
    /// Of the DNS in this namespace; nothing is watched before [`Self::want`].
    pub(super) fn new(watches: Option<Arc<dyn Watches>>, namespace: String) -> Self {
        Self { watches, slices: Watched::SlicesIn(namespace), wanted: watch::Sender::new(false), tally: Arc::default() }
    }

    /// Begins to watch, or ends it for good: a run is in flight once.
    pub(super) fn want(&self, wanted: bool) {
        self.wanted.send_if_modified(|now| std::mem::replace(now, wanted) != wanted);
    }

    pub(super) fn tally(&self) -> MutexGuard<'_, Tally> {
        self.tally.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Watches while it is wanted.
    pub(super) async fn keep(&self, clock: &Clock) -> Infallible {
        let mut wanted = self.wanted.subscribe();
        let begun = wanted.wait_for(|wanted| *wanted).await.is_ok();
        if let Some(watches) = self.watches.as_deref().filter(|_| begun) {
            let mut last_word = clock.instant();
            let heard = |event: Option<Changed>| {
                let silence = clock.instant().duration_since(last_word);
                last_word = clock.instant();
                match event {
                    Some(Changed { slice: Some(slice), gone, .. }) => self.tally().heard(*slice, gone, clock.now()),
                    Some(_) => {}
                    None => self.tally().watch_ended(silence >= SILENCE_LIMIT, clock.now()),
                }
            };
            tokio::select! {
                biased;
                _ended = wanted.wait_for(|wanted| !*wanted) => {}
                () = watch_whole(watches, clock, &self.slices, heard) => {}
            }
        }
        std::future::pending().await
    }
}

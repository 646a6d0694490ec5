//! Shares reads between the steps of a leader's runs (decision 0013).
//!
//! There is one read of a list at a time, and the newest result is retained. A step uses it, or joins the read in
//! progress, only if that read started late enough for the step. Otherwise the step reads for itself and for others.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use maint_core::api::{SourceId, names};
use maint_core::facts::{Observation, SourceSpec};

use super::REUSE_SECONDS;
use super::list::Selected;
use crate::ports::{AnyList, Reader};
use crate::runtime::{Clock, Instant};

/// The maximum age of a lasting source. It is also how long any result is retained.
const LASTING_AGE: Duration = Duration::from_secs(20);
/// How long a round waits for the other runs that the same event or timer woke.
const GATHER_TIME: Duration = Duration::from_millis(50);

/// A point in the order of events. Unlike a time, no two are equal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Mark(u64);

/// A source and what was selected of it. API discovery has no source.
type Key = (Option<SourceId>, Vec<Selected>);
/// The newest read of one key. It is locked during a read.
type Slot = Arc<tokio::sync::Mutex<Option<Read>>>;

struct Read {
    mark: Mark,
    started: Instant,
    /// Only the steps that waited for a failed read use it.
    failed: bool,
    value: Box<dyn Any + Send>,
}

impl Read {
    /// Whether a step may still use the result.
    fn is_recent(&self, now: Instant) -> bool {
        now.duration_since(self.started) <= LASTING_AGE
    }
}

/// The reads of one leader.
#[derive(Default)]
pub struct SharedReads(Mutex<State>);

#[derive(Default)]
struct State {
    last_mark: Mark,
    /// No read of a source from before its mark is used.
    floors: BTreeMap<SourceId, Mark>,
    slots: BTreeMap<Key, Slot>,
    /// The sources whose last list showed that their kind is not installed.
    absent: BTreeSet<SourceId>,
    /// The start of the last or the next round.
    round: Option<Instant>,
}

impl State {
    const fn mark(&mut self) -> Mark {
        self.last_mark.0 += 1;
        self.last_mark
    }
}

impl SharedReads {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Marks the present.
    pub fn mark(&self) -> Mark {
        self.state().mark()
    }

    /// Ends the use of the reads of one source that have started so far.
    pub fn invalidate(&self, source: SourceId) {
        let mut state = self.state();
        let mark = state.mark();
        state.floors.insert(source, mark);
    }

    /// Waits for the next round. Rounds are at least `interval` apart, so that steps that need new reads share them.
    pub async fn gather(&self, clock: &Clock, interval: Duration) {
        let now = clock.instant();
        let start = {
            let mut state = self.state();
            let start = match state.round {
                Some(next) if next > now => next,
                Some(last) => (last + interval).max(now + GATHER_TIME),
                None => now + GATHER_TIME,
            };
            *state.round.insert(start)
        };
        clock.sleep_until(start).await;
    }

    /// Frees the results that no step can use any more.
    pub fn prune(&self, now: Instant) {
        self.state().slots.retain(|_, slot| {
            Arc::strong_count(slot) > 1
                || slot.try_lock().is_ok_and(|read| read.as_ref().is_some_and(|read| read.is_recent(now)))
        });
    }
}

/// Which reads of other steps a step accepts.
#[derive(Debug, Clone, Default)]
pub struct Freshness {
    /// A read must have started after this mark.
    pub since: Mark,
    /// A read must be at most this old.
    pub max_age: Duration,
    /// The sources whose read must start after the step does.
    pub fresh: BTreeSet<SourceId>,
    /// The sources that may be 20 seconds old.
    pub lasting: &'static [SourceId],
    /// The step belongs to a run that has started. It needs no finished runs or reports, and does not wait for them.
    pub has_started: bool,
}

/// One step's access to the shared reads.
pub struct Sharing<'a> {
    reads: &'a SharedReads,
    clock: &'a Clock,
    /// The start of the step.
    step: Mark,
    freshness: Freshness,
    /// The sources that came from reads before the step, and when those started.
    reused: Mutex<BTreeMap<SourceId, Instant>>,
}

impl<'a> Sharing<'a> {
    /// Starts a step.
    pub fn new(reads: &'a SharedReads, clock: &'a Clock, freshness: Freshness) -> Self {
        Self { reads, clock, step: reads.mark(), freshness, reused: Mutex::default() }
    }

    fn reused(&self) -> MutexGuard<'_, BTreeMap<SourceId, Instant>> {
        self.reused.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// When the oldest read started, if any was from before the step.
    pub fn oldest_read(&self) -> Option<Instant> {
        self.reused().values().min().copied()
    }

    /// See [`Freshness::has_started`].
    pub(super) const fn has_started(&self) -> bool {
        self.freshness.has_started
    }

    /// See [`SharedReads::invalidate`].
    pub(super) fn invalidate(&self, source: SourceId) {
        self.reads.invalidate(source);
    }

    /// Whether the source came from a read before the step.
    pub(super) fn has_reused(&self, source: SourceId) -> bool {
        self.reused().contains_key(&source)
    }

    /// Returns a result for `key` that is new enough for `source`, and awaits `read` only if there is none.
    async fn get<T: Clone + Send + 'static>(
        &self,
        source: SourceId,
        key: Key,
        read: BoxFuture<'_, T>,
        has_failed: fn(&T) -> bool,
    ) -> T {
        let requested_at = self.clock.instant();
        let (slot, floor) = {
            let mut state = self.reads.state();
            let floor = state.floors.get(&source).copied().unwrap_or_default();
            (Arc::clone(state.slots.entry(key).or_default()), floor)
        };
        let mut newest = slot.lock().await;
        if let Some(known) = &*newest
            && known.mark > floor
            && self.accepts(source, known, requested_at.duration_since(known.started))
            && let Some(value) = known.value.downcast_ref::<T>()
        {
            if known.mark < self.step {
                self.reused().insert(source, known.started);
            }
            return value.clone();
        }
        let (mark, started) = (self.reads.mark(), self.clock.instant());
        let value = read.await;
        *newest = Some(Read { mark, started, failed: has_failed(&value), value: Box::new(value.clone()) });
        value
    }

    fn accepts(&self, source: SourceId, read: &Read, age: Duration) -> bool {
        if read.mark > self.step {
            // The observer reads some sources again after a slow sweep.
            return age <= Duration::from_secs(REUSE_SECONDS);
        }
        let Freshness { since, max_age, fresh, lasting, .. } = &self.freshness;
        let max_age = if lasting.contains(&source) { LASTING_AGE } else { *max_age };
        read.mark > *since && age <= max_age && !read.failed && !fresh.contains(&source)
    }

    /// Confirms with one request for all kinds that a kind is still not installed. Discovery alone never makes a kind
    /// absent, and the kind is listed if discovery fails or shows its group.
    async fn confirm_absent(&self, reader: &dyn Reader, spec: &SourceSpec) -> Option<AnyList> {
        let was_absent = self.reads.state().absent.contains(&spec.id);
        if !was_absent {
            return None;
        }
        let discover = async {
            let at = self.clock.now();
            // An API server that is starting lists no group of a CRD, and so not maint's own.
            Some((reader.api_groups().await.filter(|groups| groups.contains(names::GROUP))?, at))
        };
        let (groups, at) = self.get(spec.id, (None, Vec::new()), Box::pin(discover), Option::is_none).await?;
        (!groups.contains(spec.group)).then_some(Observation::Absent { at })
    }
}

/// Awaits `read`, unless a shared read of the same selection is new enough.
pub(super) async fn probe<T: Clone + Send + 'static>(
    sharing: Option<&Sharing<'_>>,
    source: SourceId,
    selection: Vec<Selected>,
    read: BoxFuture<'_, T>,
) -> T {
    match sharing {
        Some(sharing) => sharing.get(source, (Some(source), selection), read, |_| false).await,
        None => read.await,
    }
}

/// Like [`probe`], for a list.
pub(super) async fn list(
    sharing: Option<&Sharing<'_>>,
    reader: &dyn Reader,
    spec: &SourceSpec,
    selection: Vec<Selected>,
    read: BoxFuture<'_, AnyList>,
) -> AnyList {
    let Some(sharing) = sharing else { return read.await };
    if let Some(absent) = sharing.confirm_absent(reader, spec).await {
        return absent;
    }
    let listed = sharing.get(spec.id, (Some(spec.id), selection), read, has_failed).await;
    if matches!(listed, Observation::Absent { .. }) {
        sharing.reads.state().absent.insert(spec.id);
    } else {
        sharing.reads.state().absent.remove(&spec.id);
    }
    listed
}

fn has_failed(listed: &AnyList) -> bool {
    matches!(listed, Observation::Failed { .. })
}

//! Shares one read of the cluster among all page loads.
//!
//! One task reads, so reads never overlap and a client that disconnects cannot restart one. Failures are shared too.

use std::sync::Arc;
use std::time::Duration;

use maint_engine::runtime::Clock;
use tokio::sync::{mpsc, oneshot};

/// The time after a read during which its result is reused.
pub const MIN_AGE: Duration = Duration::from_secs(10);

/// Hands out the shared value.
pub struct Cache<T>(mpsc::Sender<oneshot::Sender<Arc<T>>>);

impl<T> Cache<T> {
    /// A value that is at most [`MIN_AGE`] old. Returns `None` during shutdown.
    pub async fn get(&self) -> Option<Arc<T>> {
        let (reply, value) = oneshot::channel();
        self.0.send(reply).await.ok()?;
        value.await.ok()
    }
}

/// Returns a cache, and the task that fills it on demand.
pub fn new<T>(clock: Clock, mut read: impl AsyncFnMut() -> T) -> (Cache<T>, impl Future<Output = ()>) {
    let (sender, mut waiting) = mpsc::channel::<oneshot::Sender<Arc<T>>>(1);
    let task = async move {
        while let Some(first) = waiting.recv().await {
            if first.is_closed() {
                continue;
            }
            let value = Arc::new(read().await);
            let _ = first.send(Arc::clone(&value));
            let reuse = async {
                while let Some(next) = waiting.recv().await {
                    let _ = next.send(Arc::clone(&value));
                }
            };
            let _ = clock.timeout(MIN_AGE, reuse).await;
        }
    };
    (Cache(sender), task)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn reads_once_per_period_and_only_on_demand() {
        let (clock, reads) = (Clock::real(), Cell::new(0));
        let (cache, task) = new(clock.clone(), async || {
            reads.set(reads.get() + 1);
            clock.sleep(Duration::from_secs(30)).await;
            reads.get()
        });
        let clients = async {
            clock.sleep(Duration::from_secs(3_600)).await;
            assert_eq!(reads.get(), 0, "idle");
            for _ in 0..10 {
                assert!(clock.timeout(Duration::from_secs(1), cache.get()).await.is_err(), "the client gives up");
            }
            let values = join_all((0..500).map(|_| cache.get())).await;
            assert!(values.iter().all(|value| value.as_deref() == Some(&1)), "all share the first read");
            clock.sleep(MIN_AGE / 2).await;
            assert_eq!(cache.get().await.as_deref(), Some(&1));
            clock.sleep(Duration::from_secs(3_600)).await;
            assert_eq!(reads.get(), 1, "idle again");
            assert_eq!(cache.get().await.as_deref(), Some(&2));
        };
        tokio::select! {
            () = task => panic!("the task ended"),
            () = clients => {}
        }
    }
}

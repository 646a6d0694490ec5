//! Repeats a read that the API server rejected with 429.
//!
//! A restarted API server rejects the first reads of each kind while it fills its cache, even minutes after its start.
//! A busy server sheds requests in the same way.

use std::future::Future;
use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};

use crate::runtime::Clock;

const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(500))
    .with_max_delay(Duration::from_secs(2))
    .with_max_times(6);

/// Repeats `read` while `retry_after` returns the least time to wait. Returns the last result if the retries are used
/// up or the next one would not start within `limit`. Never use it for writes or probes.
pub async fn retry_throttled<T, F: Future<Output = T>>(
    clock: &Clock,
    limit: Duration,
    read: impl Fn() -> F,
    retry_after: fn(&T) -> Option<Duration>,
) -> T {
    let started = clock.instant();
    for backoff in BACKOFF.build() {
        let result = read().await;
        let left = limit.saturating_sub(clock.instant().duration_since(started));
        match retry_after(&result).map(|least| least.max(backoff)) {
            Some(delay) if delay < left => clock.sleep(delay).await,
            _ => return result,
        }
    }
    read().await
}

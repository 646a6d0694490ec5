//! Polling helpers for the harness. Every wait has a named timeout, and its error says what was awaited.

use std::fmt::Display;
use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};

/// A timeout with a name for error messages.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    pub name: &'static str,
    pub duration: Duration,
}

impl Limit {
    pub const fn seconds(name: &'static str, seconds: u64) -> Self {
        Self { name, duration: Duration::from_secs(seconds) }
    }
}

/// A stopping process may still be writing. etcd alone takes 2 s.
pub const STOP: Limit = Limit::seconds("process-stop", 5);
/// 6.5 s measured with two busy cores.
pub const SERVER_READY: Limit = Limit::seconds("api-server-ready", 60);
/// 16.6 s measured. A server that loses the race for the first write retries after 10 s.
pub const CONTROL_PLANE: Limit = Limit::seconds("control-plane", 90);
/// Covers the 16 s grace period, the monitor period and a controller manager restart.
pub const NODE_STATE: Limit = Limit::seconds("node-state", 75);
/// Covers one sync period each for Deployments, endpoints and the autoscaler, and a controller manager failover.
pub const CONTROLLERS: Limit = Limit::seconds("controllers", 90);
/// For one or two requests.
pub const SHORT: Limit = Limit::seconds("short", 15);

const INTERVAL: Duration = Duration::from_millis(150);

/// Polls until the probe returns a value. Errors are retried, and the timeout error includes the last result.
pub async fn until<T, F, Fut>(limit: Limit, what: impl Display, mut probe: F) -> Result<T>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<Option<T>>>,
{
    let start = Instant::now();
    let mut last;
    loop {
        match probe().await {
            Ok(Some(value)) => return Ok(value),
            Ok(None) => last = "not yet".to_string(),
            Err(error) => last = format!("{error:#}"),
        }
        if start.elapsed() >= limit.duration {
            return Err(expired(limit, what, &last));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Polls for the given duration and fails on the first error. Use it to check that something does not happen.
pub async fn consistently<F, Fut>(duration: Duration, mut probe: F) -> Result<()>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<()>>,
{
    let end = Instant::now() + duration;
    while Instant::now() < end {
        probe().await?;
        tokio::time::sleep(INTERVAL).await;
    }
    Ok(())
}

/// A blocking version of `until`, for waiting on process exits.
pub fn until_blocking<T>(limit: Limit, what: impl Display, mut probe: impl FnMut() -> Option<T>) -> Result<T> {
    let start = Instant::now();
    loop {
        if let Some(value) = probe() {
            return Ok(value);
        }
        if start.elapsed() >= limit.duration {
            return Err(expired(limit, what, "not yet"));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn expired(limit: Limit, what: impl Display, last: &str) -> anyhow::Error {
    anyhow!(
        "limit `{}` of {} s reached while waiting for {what}; last result: {last}",
        limit.name,
        limit.duration.as_secs()
    )
}

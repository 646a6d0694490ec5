//! Waits for the API at the start. After a reboot, a pod can start before its network or the only API server works.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use k8s_openapi::api::coordination::v1::Lease;
use kube::api::GetParams;
use maint_core::api::names;

use crate::client::api;
use crate::execute::{Calls, WriteError};
use crate::runtime::Clock;

const MAX_DELAY: Duration = Duration::from_secs(4);
const BACKOFF: ExponentialBuilder =
    ExponentialBuilder::new().with_min_delay(Duration::from_millis(250)).with_max_delay(MAX_DELAY).without_max_times();
/// How many refusals are final. An API server that is starting refuses clients until it has read the roles.
pub(super) const REFUSALS: u32 = 6;

/// Repeats `read` until the API answers it. The caller drops the future at shutdown.
/// Fails if the API keeps refusing the request.
pub(super) async fn when_answered<T, F: Future<Output = Result<T, WriteError>>>(
    clock: &Clock,
    read: impl Fn() -> F,
) -> Result<T, WriteError> {
    let (mut delays, mut refusals) = (BACKOFF.build(), 0);
    loop {
        match read().await {
            Ok(answer) => return Ok(answer),
            Err(error @ (WriteError::NotRead(_) | WriteError::Server(_) | WriteError::Refused(_))) => {
                tracing::warn!(%error, "waiting for the Kubernetes API");
                refusals = 0;
            }
            Err(error) if refusals + 1 >= REFUSALS => return Err(error),
            Err(_) => refusals += 1,
        }
        clock.sleep(delays.next().unwrap_or(MAX_DELAY)).await;
    }
}

/// Waits until the API at the URL `server` answers a read of the Lease. If it refuses, the election reports that.
pub(super) async fn wait_for_api(calls: &dyn Calls, clock: &Clock, server: &str, namespace: &str) {
    if let Err(error) = when_answered(clock, || read_lease(calls, server, namespace)).await {
        tracing::warn!(%error, "cannot read the Lease");
    }
}

/// Succeeds also if the Lease does not exist.
async fn read_lease(calls: &dyn Calls, server: &str, namespace: &str) -> Result<(), WriteError> {
    match calls.read(api::namespaced::<Lease>(namespace).get(names::LEASE, &GetParams::default())?).await {
        Ok(_) | Err(WriteError::NotFound(_)) => Ok(()),
        Err(error) => Err(with_likely_cause(error, server)),
    }
}

/// A policy that drops the packets causes only a timeout, which names neither the server nor the policy.
fn with_likely_cause(error: WriteError, server: &str) -> WriteError {
    let WriteError::NotRead(why) = error else { return error };
    WriteError::NotRead(format!(
        "cannot reach the API server {server}: {why}; if this lasts, a NetworkPolicy may block it: see the chart's \
         values networkPolicy.enabled and networkPolicy.egress"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::execute::KubeCalls;
    use crate::testing;

    const SERVER: &str = "https://kubernetes.invalid/";

    #[tokio::test(start_paused = true)]
    async fn the_wait_ends_within_seconds_of_a_long_outage() {
        let (env, _owner) = testing::env();
        let (clock, started, outage) = (env.clock.clone(), env.clock.instant(), Duration::from_secs(3600));
        let client = testing::client(move |request| {
            assert_eq!(request.method(), "GET");
            if clock.instant().duration_since(started) < outage {
                testing::status(500, "InternalError", "etcdserver: request timed out")
            } else {
                testing::status(404, "NotFound", "no Lease yet")
            }
        });
        wait_for_api(&KubeCalls::new(client, env.clock.clone()), &env.clock, SERVER, "maint").await;
        let waited = env.clock.instant().duration_since(started);
        assert!((outage..=outage + MAX_DELAY).contains(&waited), "{waited:?}");
    }

    #[test]
    fn a_silent_server_is_named_with_the_likely_cause() {
        let text = with_likely_cause(WriteError::NotRead("deadline has elapsed".to_owned()), SERVER).to_string();
        for part in [SERVER, "deadline has elapsed", "NetworkPolicy", "networkPolicy.egress"] {
            assert!(text.contains(part), "{text}");
        }

        let answered = WriteError::Server("500: etcdserver: request timed out".to_owned());
        assert_eq!(with_likely_cause(answered.clone(), SERVER), answered);
    }
}

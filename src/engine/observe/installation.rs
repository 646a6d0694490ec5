//! Searches a cluster for maint's installations and for the addresses of its API servers.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use maint_core::api::names;
use maint_core::facts::{ConfigMap, EndpointSlice, FailureKind, Listed, Observation, Source};
use maint_core::state::installation::Traces;

use super::list::read_page;
use crate::ports::{PageRequest, Reader};
use crate::runtime::Clock;

/// The timeout of each list.
const LIMIT: Duration = Duration::from_secs(8);
/// The maximum number of objects in each list. Only one page is read.
const MAX_ITEMS: u32 = 100;

/// Reads the traces of maint in all namespaces. If the user may not do that, reads the state in the `likely` namespaces
/// and in those with a Deployment or Lease of maint.
pub async fn traces(reader: &impl Reader, clock: &Clock, likely: &[&str]) -> Traces {
    let (key, value) = names::LABEL_OWN_PODS;
    let label = format!("{key}={value}");
    let state = format!("metadata.name={}", names::STATE_CONFIG_MAP);
    let lease = format!("metadata.name={}", names::LEASE);
    let (states, leases, deployments) = tokio::join!(
        list(reader, clock, None, None, Some(&state)),
        list(reader, clock, None, None, Some(&lease)),
        list(reader, clock, None, Some(&label), None),
    );
    let mut traces = Traces { states, leases, deployments };
    if matches!(traces.states, Observation::Failed { kind: FailureKind::Forbidden, .. }) {
        let mut namespaces: BTreeSet<&str> = likely.iter().copied().collect();
        namespaces.extend(traces.deployments.valid().map(|deployment| deployment.metadata.namespace.as_str()));
        namespaces.extend(traces.leases.valid().map(|lease| lease.metadata.namespace.as_str()));
        let reads = namespaces.into_iter().map(|name| list::<ConfigMap>(reader, clock, Some(name), None, Some(&state)));
        let lists = join_all(reads).await;
        let value: Vec<_> = lists.iter().filter_map(Observation::known).flatten().cloned().collect();
        // Otherwise the state may be in a namespace that was not tried.
        if !value.is_empty() {
            traces.states = Observation::Known { value, at: clock.now() };
        }
    }
    traces
}

/// Reads the IP addresses of the running API servers. The result is empty if they cannot be read.
pub async fn api_server_ips(reader: &impl Reader, clock: &Clock) -> Vec<String> {
    let label = format!("{}=kubernetes", names::LABEL_SERVICE_NAME);
    let slices: Listed<EndpointSlice> = list(reader, clock, Some("default"), Some(&label), None).await;
    slices.valid().flat_map(|slice| &slice.endpoints).flat_map(|endpoint| &endpoint.addresses).cloned().collect()
}

async fn list<S: Source>(
    reader: &impl Reader,
    clock: &Clock,
    namespace: Option<&str>,
    label_selector: Option<&str>,
    field_selector: Option<&str>,
) -> Listed<S> {
    let (spec, at) = (S::SPEC, clock.now());
    let request =
        PageRequest { spec: &spec, namespace, label_selector, field_selector, continue_token: None, limit: MAX_ITEMS };
    let read = read_page(reader, clock, LIMIT, &request);
    let (kind, why) = match clock.timeout(LIMIT, read).await {
        Ok(Ok(page)) => return Observation::Known { value: page.items, at },
        Ok(Err(error)) => (error.kind().unwrap_or(FailureKind::Server), error.to_string()),
        Err(elapsed) => (FailureKind::Timeout, elapsed.to_string()),
    };
    Observation::Failed { kind, detail: format!("listing {}: {why}", spec.resource), at }
}

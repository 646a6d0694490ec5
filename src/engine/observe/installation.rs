//! Searches a cluster for maint's installation and for the addresses of its API servers.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::GetParams;
use maint_core::api::names;
use maint_core::facts::{ConfigMap, DaemonSet, EndpointSlice, FailureKind, Item, Lease, Listed, Observation, Source};
use maint_core::state::installation::{Search, Traces, bound_namespaces, fault};
use maint_core::state::trust::usual_namespaces;

use super::list::{Selectors, read_parts};
use crate::client::api;
use crate::execute::{Calls, WriteError};
use crate::ports::{Reader, items_of, typed};
use crate::runtime::Clock;

/// The timeout for all pages of a list.
const LIMIT: Duration = Duration::from_secs(8);

/// Reads the namespaces that maint's ClusterRoleBinding names. The result is empty if it is missing or forbidden.
async fn bound(calls: &dyn Calls) -> Result<BTreeSet<String>, WriteError> {
    let bindings = api::all::<ClusterRoleBinding>();
    let read = async { calls.read(bindings.get(names::SERVICE_BINDING, &GetParams::default())?).await };
    match read.await {
        Ok(binding) => Ok(bound_namespaces(&binding)),
        Err(WriteError::NotFound(_) | WriteError::Forbidden(_) | WriteError::Unauthorized(_)) => Ok(BTreeSet::new()),
        Err(error) => Err(error),
    }
}

/// Reads the traces of maint. If the binding names the namespace and the user `named` no other, reads no other.
/// Otherwise searches all namespaces, or the `likely` ones as far as the user may not do that.
pub async fn search(
    reader: &dyn Reader,
    calls: &dyn Calls,
    clock: &Clock,
    named: Option<&str>,
    likely: &[&str],
) -> Search {
    let bound = bound(calls).await;
    let other_fault = bound.as_ref().err().map(ToString::to_string);
    let bound = bound.unwrap_or_default();

    let state = format!("metadata.name={}", names::STATE_CONFIG_MAP);
    let only = if bound.len() == 1 { bound.first().map(String::as_str) } else { None };
    if let Some(namespace) = named.or(only)
        && bound.contains(namespace)
    {
        let states = list(reader, clock, Some(namespace), None, Some(&state)).await;
        return Search { bound, traces: Traces { states, ..Traces::default() }, ..Search::default() };
    }
    let (key, value) = names::LABEL_OWN_PODS;
    let label = format!("{key}={value}");
    let lease = format!("metadata.name={}", names::LEASE);
    let (states, leases, deployments) = tokio::join!(
        list(reader, clock, None, None, Some(&state)),
        list(reader, clock, None, None, Some(&lease)),
        list(reader, clock, None, Some(&label), None),
    );
    let mut search = Search { bound, traces: Traces { states, leases, deployments }, other_fault, ..Search::default() };
    if search.gap().is_some() {
        let reads = usual_namespaces().map(|name| list::<DaemonSet>(reader, clock, Some(name), None, None));
        search.daemon_sets = Observation::Known { value: readable(&join_all(reads).await), at: clock.now() };
    }
    if matches!(search.traces.states, Observation::Failed { kind: FailureKind::Forbidden, .. }) {
        let mut namespaces = search.candidates();
        namespaces.extend(likely.iter().copied().chain(named).map(str::to_owned));
        let reads = namespaces.iter().map(|name| list::<ConfigMap>(reader, clock, Some(name), None, Some(&state)));
        let lists = join_all(reads).await;
        if let Some(error) = lists.iter().find_map(fault) {
            search.other_fault = Some(error.to_owned());
        }
        let value = readable(&lists);
        // Otherwise the state may be in a namespace that was not tried.
        if !value.is_empty() {
            search.traces.states = Observation::Known { value, at: clock.now() };
        }
    }
    search
}

/// Reads the IP addresses of the running API servers. The result is empty if they cannot be read.
pub async fn api_server_ips(reader: &dyn Reader, clock: &Clock) -> Vec<String> {
    let label = format!("{}=kubernetes", names::LABEL_SERVICE_NAME);
    let slices: Listed<EndpointSlice> = list(reader, clock, Some("default"), Some(&label), None).await;
    let servers = slices.valid().filter(|slice| slice.lists_api_servers());
    servers.flat_map(|slice| &slice.endpoints).flat_map(|endpoint| &endpoint.addresses).cloned().collect()
}

/// Reads maint's Lease in this namespace.
pub async fn own_lease(reader: &dyn Reader, clock: &Clock, namespace: &str) -> Listed<Lease> {
    list(reader, clock, Some(namespace), None, Some(&format!("metadata.name={}", names::LEASE))).await
}

/// Lists a kind that no gate reads, in all namespaces.
pub async fn list_all<S: Source>(reader: &dyn Reader, clock: &Clock) -> Listed<S> {
    list(reader, clock, None, None, None).await
}

/// The items of the lists that could be read.
fn readable<T: Clone>(lists: &[Listed<T>]) -> Vec<Item<T>> {
    lists.iter().filter_map(Observation::known).flatten().cloned().collect()
}

async fn list<S: Source>(
    reader: &dyn Reader,
    clock: &Clock,
    namespace: Option<&str>,
    labels: Option<&str>,
    fields: Option<&str>,
) -> Listed<S> {
    let (spec, at) = (S::SPEC, clock.now());
    let read = read_parts(reader, clock, &spec, items_of::<S>, vec![(namespace, Selectors { labels, fields })], None);
    typed(clock.timeout(LIMIT, Box::pin(read)).await.unwrap_or_else(|elapsed| {
        let detail = format!("listing {}: {elapsed}", spec.resource);
        Observation::Failed { kind: FailureKind::Timeout, detail, at }
    }))
}

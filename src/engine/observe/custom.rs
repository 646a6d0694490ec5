//! Runs the queries of custom gates concurrently, with one request and one timeout each.

use std::time::Duration;

use futures_util::future::join_all;
use maint_core::config::HttpAuth;
use maint_core::config::custom::{Cel, CustomCheck, CustomGate, MAX_GATES};
use maint_core::facts::custom::{self, AnyObject, CustomResult, CustomResults, MAX_ITEMS, MAX_NODES};
use maint_core::facts::{FailureKind, Item, Listed, Node, Observation, Source as _};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::sync::Semaphore;

use super::{Observer, list};
use crate::cel;
use crate::ports::{PageRequest, Wanted, list_page, typed};

type Failure = (FailureKind, String);

/// Returns each gate's queries with their node. A node-specific gate is queried for the target, or for every node of a
/// small cluster.
pub fn queries<'a>(
    gates: &[&'a CustomGate],
    target: Option<&str>,
    nodes: &Listed<Node>,
) -> Vec<(&'a CustomGate, String, CustomCheck)> {
    let mut all = Vec::new();
    for gate in gates {
        let about: Vec<&str> = match target {
            _ if !gate.is_per_node() => vec![""],
            Some(node) => vec![node],
            None if nodes.valid().count() > MAX_NODES => Vec::new(),
            None => nodes.valid().map(|node| node.metadata.name.as_str()).collect(),
        };
        all.extend(about.into_iter().filter_map(|node| Some((*gate, node.to_owned(), gate.check_for(node)?))));
    }
    all
}

impl Observer {
    /// Runs the queries of the requested custom gates.
    pub(super) async fn custom(&self, wanted: &Wanted) -> CustomResults {
        let gates = custom::gates_for(&self.settings, &wanted.sources);
        let mut nodes = Observation::NotQueried;
        if wanted.target.is_none() && gates.iter().any(|gate| gate.is_per_node()) {
            let row = list::ListRequest::for_source::<Node>(&Node::SPEC, list::NodeFilter::default());
            nodes = typed(list::read(&*self.reader, &self.clock, &self.settings, row).await);
        }
        let (permits, mut pending) = (&Semaphore::new(MAX_GATES), Vec::new());
        for (gate, node, gate_query) in queries(&gates, wanted.target.as_deref(), &nodes) {
            pending.push(async move {
                let _permit = permits.acquire().await.ok();
                ((gate.id, node), self.run_query(gate_query, Duration::from_secs(gate.timeout_seconds)).await)
            });
        }
        join_all(pending).await.into_iter().collect()
    }

    async fn run_query(&self, gate_query: CustomCheck, limit: Duration) -> Observation<CustomResult> {
        let at = self.clock.now();
        let result = match gate_query {
            CustomCheck::Http(_) | CustomCheck::PromQl(_) if self.results.is_some() => return Observation::NotQueried,
            CustomCheck::Http(probe) => self
                .get(&probe.url, &HttpAuth::default(), limit)
                .await
                .map(|(status, body)| probe.evaluate(status, &body)),
            CustomCheck::PromQl(query) => {
                let url = format!("{}/api/v1/query?query={}", query.url.trim_end_matches('/'), escape(&query.query));
                let got = self.get(&url, &query.auth, limit).await;
                got.and_then(|(status, body)| query.evaluate(status, &body).map_err(|why| (FailureKind::Server, why)))
            }
            CustomCheck::Cel(gate_query) => match self.objects(&gate_query, limit).await {
                Ok(Some(value)) => return cel::evaluate_gate(gate_query, Observation::Known { value, at }).await,
                Ok(None) => return Observation::Absent { at },
                Err(failure) => Err(failure),
            },
        };
        match result {
            Ok(value) => Observation::Known { value, at },
            Err((kind, detail)) => Observation::Failed { kind, detail, at },
        }
    }

    async fn get(&self, url: &str, auth: &HttpAuth, limit: Duration) -> Result<(u16, Vec<u8>), Failure> {
        let got = self.clock.timeout(limit, self.fetch.get_with(url, auth)).await;
        got.map_err(|elapsed| (FailureKind::Timeout, elapsed.to_string()))?.map_err(|why| (FailureKind::Transport, why))
    }

    /// Lists the objects, which must fit on one page. Returns `None` if the cluster does not have the kind.
    async fn objects(&self, gate_query: &Cel, limit: Duration) -> Result<Option<Vec<Item<AnyObject>>>, Failure> {
        let labels = if gate_query.labels.is_empty() { None } else { Some(gate_query.labels.to_string()) };
        let name = gate_query.name.as_ref().map(|name| format!("metadata.name={name}"));
        let request = PageRequest {
            spec: &gate_query.source_spec(),
            namespace: gate_query.namespace.as_deref(),
            label_selector: labels.as_deref(),
            field_selector: name.as_deref(),
            continue_token: None,
            // Request one extra item, because a full page has a continue token even if no selected item follows.
            limit: u32::try_from(MAX_ITEMS + 1).unwrap_or(u32::MAX),
        };
        let failed = |kind, why: String| Err((kind, format!("listing {}: {why}", gate_query.selection())));
        match self.clock.timeout(limit, list_page(&*self.reader, &request)).await {
            Ok(Ok(page)) if page.continue_token.is_some() => Err(cel::too_many(gate_query)),
            Ok(Ok(page)) => Ok(Some(page.items)),
            Ok(Err(error)) => match error.kind() {
                Some(kind) => failed(kind, error.to_string()),
                None => Ok(None),
            },
            Err(elapsed) => failed(FailureKind::Timeout, elapsed.to_string()),
        }
    }
}

/// Percent-encodes all but the unreserved characters (RFC 3986).
fn escape(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

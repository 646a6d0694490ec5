//! Lists one source across its namespaces and pages, and decodes each object separately.

use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::{SourceId, names};
use maint_core::config::Settings;
use maint_core::facts::{FailureKind, Listed, Namespaces, Observation, Source, SourceSpec};

use crate::client::retry_throttled;
use crate::ports::{AnyItems, AnyList, AnyPage, NewItems, Page, PageRequest, ReadError, Reader, items_of, typed};
use crate::runtime::Clock;

/// Number of objects per page.
const PAGE_LIMIT: u32 = 500;
/// Maximum number of pages per namespace, in case a server never ends its list.
const MAX_PAGES: usize = 1_000;
/// Timeout for all pages of one source, in seconds.
const SOURCE_SECONDS: u64 = 60;
/// The same for all Maintenances or reports, which only a snapshot lists in this way.
const HISTORY_SECONDS: u64 = 600;
/// The same for a source that only improves a warning.
const BEST_EFFORT_SECONDS: u64 = 2;
/// How often a list is restarted after its continue token expires.
const MAX_RESTARTS: usize = 1;

/// The node that a read is restricted to.
#[derive(Clone, Copy, Default)]
pub(super) struct NodeFilter<'a> {
    /// The target node, for sources that list the objects of one node.
    pub(super) target: Option<&'a str>,
    /// Whether to read only the target's Node instead of all Nodes.
    pub(super) this_node_only: bool,
}

/// A source to list.
#[derive(Clone, Copy)]
pub(super) struct ListRequest<'a> {
    /// The specification of the source.
    pub(super) spec: &'a SourceSpec,
    /// Creates the list that decodes its objects.
    pub(super) new: NewItems,
    /// The node filter.
    pub(super) filter: NodeFilter<'a>,
}

impl<'a> ListRequest<'a> {
    pub(super) fn for_source<S: Source>(spec: &'a SourceSpec, filter: NodeFilter<'a>) -> Self {
        Self { spec, new: items_of::<S>, filter }
    }
}

/// Reads a source.
pub(super) async fn read(reader: &dyn Reader, clock: &Clock, settings: &Settings, listing: ListRequest<'_>) -> AnyList {
    let ListRequest { spec, new, filter } = listing;
    let fields = match filter.target {
        Some(node) if spec.namespaces == Namespaces::OnTarget => Some(format!("spec.nodeName={node}")),
        Some(node) if spec.id == SourceId::Nodes && filter.this_node_only => Some(format!("metadata.name={node}")),
        _ if spec.namespaces == Namespaces::Unscheduled => Some("spec.nodeName=,status.phase=Pending".to_owned()),
        _ => None,
    };
    let selectors = Selectors { labels: None, fields: fields.as_deref() };
    let parts = namespaces(spec, settings).into_iter().map(|namespace| (namespace, selectors)).collect();
    read_parts(reader, clock, spec, new, parts, None).await
}

/// Reads the objects of a cluster-scoped source that match a field selector.
pub(super) async fn read_by_fields<S: Source>(reader: &dyn Reader, clock: &Clock, fields: &str) -> Listed<S> {
    let parts = vec![(None, Selectors { labels: None, fields: Some(fields) })];
    typed(read_parts(reader, clock, &S::SPEC, items_of::<S>, parts, None).await)
}

/// Reads one page of a cluster-scoped source.
pub(super) async fn page<S: Source>(
    reader: &dyn Reader,
    clock: &Clock,
    continue_token: Option<&str>,
) -> Observation<Page<S>> {
    let (at, spec, limit) = (clock.now(), &S::SPEC, PAGE_LIMIT);
    let request =
        PageRequest { spec, namespace: None, label_selector: None, field_selector: None, continue_token, limit };
    let read = async { read_page(reader, clock, &request, items_of::<S>).await?.typed() };
    let error = match clock.timeout(Duration::from_secs(SOURCE_SECONDS), read).await {
        Ok(Ok(page)) if continue_token.is_some() && page.continue_token.as_deref() == continue_token => {
            ReadError::Server("the list does not end".to_owned())
        }
        Ok(Ok(value)) => return Observation::Known { value, at },
        // A long history can take longer than a revision is kept, and its readers need no consistent list.
        Ok(Err(ReadError::Expired { rest: Some(rest), .. })) if continue_token.is_some_and(|token| token != rest) => {
            return Observation::Known { value: Page { items: Vec::new(), continue_token: Some(rest) }, at };
        }
        Ok(Err(error)) => error,
        Err(elapsed) => ReadError::Timeout(elapsed.to_string()),
    };
    Failure { error, location: format!("listing {}", spec.resource), read_before: None }.observation(at)
}

/// A namespace and a label selector. An empty string matches everything.
pub(super) type Selected = (String, String);

/// Reads a source with only these namespaces and selectors.
pub(super) async fn read_selected(
    reader: &dyn Reader,
    clock: &Clock,
    spec: &SourceSpec,
    new: NewItems,
    selected: &[Selected],
) -> AnyList {
    let name = spec.only_name().map(|[name]| format!("metadata.name={name}"));
    let mut parts = Vec::new();
    for (namespace, labels) in selected {
        let namespace = if namespace.is_empty() { None } else { Some(namespace.as_str()) };
        let labels = if labels.is_empty() { None } else { Some(labels.as_str()) };
        parts.push((namespace, Selectors { labels, fields: name.as_deref() }));
    }
    read_parts(reader, clock, spec, new, parts, Some("the cluster")).await
}

/// Joins the lists of several namespaces or selectors. In an error, `everywhere` stands for all namespaces.
pub(super) async fn read_parts(
    reader: &dyn Reader,
    clock: &Clock,
    spec: &SourceSpec,
    new: NewItems,
    parts: Vec<(Option<&str>, Selectors<'_>)>,
    everywhere: Option<&str>,
) -> AnyList {
    let at = clock.now();
    let is_history = spec.group == names::GROUP && parts.iter().all(|(_, selectors)| selectors.fields.is_none());
    let seconds = if spec.is_best_effort() {
        BEST_EFFORT_SECONDS
    } else if is_history {
        HISTORY_SECONDS
    } else {
        SOURCE_SECONDS
    };

    let all = async {
        let mut items = new();
        for (index, (namespace, selectors)) in parts.into_iter().enumerate() {
            let read = one_namespace(reader, clock, spec, new, namespace, selectors, &mut *items).await;
            read.map_err(|(error, pages)| {
                let within = namespace.or(everywhere).map_or_default(|name| format!(" in {name}"));
                // A failure in a later namespace is partial even if the earlier ones were empty.
                let read_before = (pages > 0 || index > 0).then_some(items.count());
                Failure { error, location: format!("listing {}{within}", spec.resource), read_before }
            })?;
        }
        let count = items.count();
        items.keep_first(count);
        Ok::<_, Failure>(items)
    };
    match clock.timeout(Duration::from_secs(seconds), all).await {
        Ok(Ok(value)) => Observation::Known { value, at },
        Ok(Err(failure)) => failure.observation(at),
        Err(elapsed) => {
            let detail = format!("listing {}: {elapsed}", spec.resource);
            Observation::Failed { kind: FailureKind::Timeout, detail, at }
        }
    }
}

/// The selectors of a list request.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Selectors<'a> {
    pub(super) labels: Option<&'a str>,
    pub(super) fields: Option<&'a str>,
}

/// Why a list is incomplete.
struct Failure {
    error: ReadError,
    /// The operation that failed, for the error message.
    location: String,
    /// The number of objects read before the failure.
    read_before: Option<usize>,
}

impl Failure {
    fn observation<T>(self, at: Timestamp) -> Observation<T> {
        let Self { error, location, read_before } = self;
        match (error.kind(), read_before) {
            (None, None) => Observation::Absent { at },
            (kind, Some(count)) => {
                let kind_text = kind.map_or("absent", FailureKind::as_str);
                let read = maint_core::text::count(count, "object");
                let detail = format!("{location}: {kind_text} after {read}: {error}");
                Observation::Failed { kind: FailureKind::Partial, detail, at }
            }
            (Some(kind), None) => Observation::Failed { kind, detail: format!("{location}: {error}"), at },
        }
    }
}

/// Returns the namespaces to list. A single `None` means the entire cluster.
fn namespaces<'a>(spec: &SourceSpec, settings: &'a Settings) -> Vec<Option<&'a str>> {
    let mut names: Vec<Option<&'a str>> = match spec.namespaces {
        // These namespaces come from DaemonSets. See `read_selected`.
        Namespaces::OfKured | Namespaces::OfNetworkAgents => vec![],
        other => match other.names(settings) {
            Some(names) => names.into_iter().map(Some).collect(),
            None => vec![None],
        },
    };
    // Two settings may name the same namespace. List it only once.
    let mut seen = Vec::new();
    names.retain(|name| {
        let new = !seen.contains(name);
        seen.push(*name);
        new
    });
    names
}

/// Appends the objects of one namespace. An error includes the number of pages already read.
async fn one_namespace(
    reader: &dyn Reader,
    clock: &Clock,
    spec: &SourceSpec,
    new: NewItems,
    namespace: Option<&str>,
    selectors: Selectors<'_>,
    items: &mut dyn AnyItems,
) -> Result<(), (ReadError, usize)> {
    let first = items.count();
    let mut token: Option<String> = None;
    let mut restarts = 0;
    let mut pages = 0;
    loop {
        let continue_token = token.as_deref();
        let Selectors { labels: label_selector, fields: field_selector } = selectors;
        let request =
            PageRequest { spec, namespace, label_selector, field_selector, continue_token, limit: PAGE_LIMIT };
        let page = match read_page(reader, clock, &request, new).await {
            Ok(page) => page,
            // The pages so far belong to an older state. Restart, a limited number of times.
            Err(ReadError::Expired { .. }) if token.is_some() && restarts < MAX_RESTARTS => {
                restarts += 1;
                token = None;
                items.keep_first(first);
                continue;
            }
            Err(error) => return Err((error, pages)),
        };
        items.push_all(page.items).map_err(|error| (error, pages))?;
        pages += 1;
        match page.continue_token {
            None => return Ok(()),
            Some(next) if token.as_ref() == Some(&next) || pages >= MAX_PAGES => {
                let read = maint_core::text::count(pages, "page");
                return Err((ReadError::Server(format!("the list does not end after {read}")), pages));
            }
            Some(next) => token = Some(next),
        }
    }
}

/// Reads a page, and repeats the request within the page's timeout while the API server throttles it.
async fn read_page(
    reader: &dyn Reader,
    clock: &Clock,
    request: &PageRequest<'_>,
    new: NewItems,
) -> Result<AnyPage, ReadError> {
    retry_throttled(clock, super::PAGE_LIMIT, || reader.read_page(request, new), throttle_delay).await
}

/// For a throttled read, the least time to wait before it is repeated.
fn throttle_delay(page: &Result<AnyPage, ReadError>) -> Option<Duration> {
    match page {
        Err(ReadError::Throttled { retry_after, .. }) => Some(*retry_after),
        _ => None,
    }
}

//! Rate-limits kured's queries and caches the last refusal for each node.
//!
//! A grant is never cached. Only nodes that are known to exist get an entry. All unknown names share one rate limit.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::{QueryOrigin, Time};
use maint_core::kured::response::QueryDecision;
use serde_json::{Value, json};

use crate::runtime::Instant;

/// The minimum interval between cluster reads, per node and kind of sender.
pub(super) const READ_INTERVAL: Duration = Duration::from_secs(2);
/// How long a refusal is repeated to a node whose pending Maintenance has not changed.
const PENDING_REFUSAL: Duration = Duration::from_secs(60);
/// The maximum number of cluster reads per second for unknown node names.
const UNKNOWN_READS_PER_SECOND: u32 = 20;
/// Beyond this many entries, the least recently queried node is evicted.
const MAX_NODES: usize = 10_000;

/// The query state of all nodes.
#[derive(Debug, Default)]
pub(super) struct QueryCache {
    nodes: BTreeMap<String, NodeEntry>,
    /// The start of the current one-second window for unknown names, and the number of reads in it.
    unknown: Option<(Instant, u32)>,
}

#[derive(Debug, Default)]
struct NodeEntry {
    /// The last read for kured's addresses and for all others. They are separate so that other clients cannot use up
    /// kured's rate limit.
    last_read: [Option<Instant>; 2],
    refusal: Option<QueryDecision>,
    /// The resourceVersion of the pending Maintenance that `refusal` is about, and when it was read.
    pending: Option<(String, Instant)>,
    /// The last known addresses of kured on the node.
    addresses: Vec<String>,
    /// The time, response and source of the last query.
    last_query: Option<(Timestamp, String, Option<QueryOrigin>)>,
    /// Whether a query is being recorded.
    writing: bool,
}

/// How to handle a query.
#[derive(Debug, PartialEq)]
pub(super) enum Admission {
    /// Read the cluster.
    Read,
    /// Send this refusal without reading the cluster.
    Cached(QueryDecision),
}

impl QueryCache {
    /// Applies the rate limits to a query that arrived at `now`.
    pub fn admit(&mut self, node: &str, address: Option<&str>, now: Instant) -> Admission {
        let Some(entry) = self.nodes.get_mut(node) else {
            let used = match self.unknown {
                Some((since, used)) if now.duration_since(since) < Duration::from_secs(1) => (since, used + 1),
                _ => (now, 1),
            };
            if used.1 > UNKNOWN_READS_PER_SECOND {
                return Admission::Cached(QueryDecision::deny(format!("too many concurrent queries to check {node}")));
            }
            self.unknown = Some(used);
            return Admission::Read;
        };
        let kured = address.is_some_and(|address| entry.addresses.iter().any(|known| known == address));
        let last_read = &mut entry.last_read[usize::from(!kured)];
        if last_read.is_none_or(|last| now.duration_since(last) >= READ_INTERVAL) {
            *last_read = Some(now);
            return Admission::Read;
        }
        Admission::Cached(match &entry.refusal {
            Some(refusal) => refusal.clone(),
            None => QueryDecision::deny(format!("{node} was just queried; a grant requires a fresh check")),
        })
    }

    /// Stores the result of a cluster read. `existing` is whether the node exists, if known.
    pub fn store(&mut self, node: &str, response: &QueryDecision, existing: Option<bool>, at: Timestamp, now: Instant) {
        match existing {
            Some(false) => {
                self.nodes.remove(node);
                return;
            }
            None if !self.nodes.contains_key(node) => return,
            Some(true) | None => {}
        }
        if self.nodes.len() >= MAX_NODES && !self.nodes.contains_key(node) {
            self.evict_oldest();
        }
        let new = !self.nodes.contains_key(node);
        let entry = self.nodes.entry(node.to_owned()).or_default();
        if new {
            entry.last_read = [Some(now), Some(now)];
        }
        entry.pending = None;
        entry.refusal = if *response == QueryDecision::Allow { None } else { Some(response.clone()) };
        let source = entry.last_query.as_ref().and_then(|(.., source)| *source);
        entry.last_query = Some((at, response.message(), source));
    }

    /// Notes that the stored refusal is about a pending Maintenance with this resourceVersion.
    pub fn set_pending(&mut self, node: &str, version: String, now: Instant) {
        if let Some(entry) = self.nodes.get_mut(node) {
            entry.pending = Some((version, now));
        }
    }

    /// A recent refusal, and the resourceVersion of the pending Maintenance that it is about.
    pub fn pending_refusal(&self, node: &str, now: Instant) -> Option<(QueryDecision, String)> {
        let entry = self.nodes.get(node)?;
        let (version, _) = entry.pending.as_ref().filter(|(_, at)| now.duration_since(*at) < PENDING_REFUSAL)?;
        Some((entry.refusal.clone()?, version.clone()))
    }

    /// Records the time of a query that got the previous response again.
    pub fn repeat(&mut self, node: &str, at: Timestamp) {
        if let Some((last, ..)) = self.nodes.get_mut(node).and_then(|entry| entry.last_query.as_mut()) {
            *last = at;
        }
    }

    /// Marks that the node's query is being recorded. Returns false if the node is unknown or a write is already in
    /// progress.
    pub fn start_write(&mut self, node: &str) -> bool {
        self.nodes.get_mut(node).is_some_and(|entry| !std::mem::replace(&mut entry.writing, true))
    }

    /// Marks the write as finished or abandoned.
    pub fn end_write(&mut self, node: &str) {
        if let Some(entry) = self.nodes.get_mut(node) {
            entry.writing = false;
        }
    }

    /// Stores kured's addresses on the node and the source of the last query.
    pub fn set_source(&mut self, node: &str, addresses: Vec<String>, source: QueryOrigin) {
        if let Some(entry) = self.nodes.get_mut(node) {
            entry.addresses = addresses;
            if let Some((.., known)) = &mut entry.last_query {
                *known = Some(source);
            }
        }
    }

    /// The last response for each node, sorted by name, for `/status`.
    pub fn status(&self) -> Value {
        let status = self.nodes.iter().filter_map(|(node, entry)| {
            let (at, response, source) = entry.last_query.as_ref()?;
            Some(json!({"node": node, "at": Time::from(*at), "answer": response, "source": source}))
        });
        Value::Array(status.collect())
    }

    fn evict_oldest(&mut self) {
        let oldest = self.nodes.iter().min_by_key(|(_, entry)| entry.last_query.as_ref().map(|(at, ..)| *at));
        if let Some(name) = oldest.map(|(name, _)| name.clone()) {
            self.nodes.remove(&name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Clock;

    const KURED: Option<&str> = Some("10.42.1.7");
    const OTHER: Option<&str> = Some("10.42.1.8");

    fn setup() -> (QueryCache, Instant, Timestamp) {
        (QueryCache::default(), Clock::real().instant(), Timestamp::UNIX_EPOCH)
    }

    #[test]
    fn caches_refusals_for_two_seconds_but_never_grants() {
        let (mut cache, now, at) = setup();
        let no = QueryDecision::deny("worker2 waits");
        let after = |milliseconds| now + Duration::from_millis(milliseconds);
        assert_eq!(cache.admit("worker2", KURED, now), Admission::Read);
        cache.store("worker2", &no, Some(true), at, now);
        assert_eq!(cache.admit("worker2", KURED, after(1_999)), Admission::Cached(no.clone()));
        assert_eq!(cache.admit("worker2", KURED, after(2_000)), Admission::Read);
        cache.store("worker2", &QueryDecision::Allow, Some(true), at, after(2_000));
        let Admission::Cached(response) = cache.admit("worker2", KURED, after(2_300)) else {
            panic!("expected a cached response")
        };
        assert!(matches!(response, QueryDecision::Deny(_)), "{response:?}");
        // A failed read keeps the node's entry.
        cache.store("worker2", &no, None, at, after(2_000));
        assert_eq!(cache.admit("worker2", KURED, after(2_300)), Admission::Cached(no));
    }

    #[test]
    fn other_clients_cannot_use_up_kureds_rate_limit() {
        let (mut cache, now, at) = setup();
        let no = QueryDecision::deny("a");
        cache.store("worker2", &no, Some(true), at, now);
        cache.set_source("worker2", vec!["10.42.1.7".to_owned()], QueryOrigin::Kured);
        let later = now + READ_INTERVAL;
        assert_eq!(cache.admit("worker2", OTHER, later), Admission::Read);
        assert_eq!(cache.admit("worker2", OTHER, later), Admission::Cached(no.clone()));
        assert_eq!(cache.admit("worker2", KURED, later), Admission::Read);
        assert_eq!(cache.admit("worker2", KURED, later), Admission::Cached(no));
    }

    #[test]
    fn unknown_names_are_rate_limited_and_not_cached() {
        let (mut cache, now, at) = setup();
        let mut reads = 0;
        for number in 0..500 {
            let name = format!("nobody-{number}");
            if cache.admit(&name, OTHER, now) == Admission::Read {
                reads += 1;
                cache.store(&name, &QueryDecision::error("there is no such node"), Some(false), at, now);
            }
        }
        assert_eq!((reads, cache.nodes.len()), (UNKNOWN_READS_PER_SECOND, 0));
        assert_eq!(cache.admit("nobody", OTHER, now + Duration::from_secs(1)), Admission::Read);
        for number in 0..MAX_NODES + 5 {
            let at = Timestamp::from_second(i64::try_from(number).expect("small")).expect("a time");
            cache.store(&format!("node-{number}"), &QueryDecision::deny("a"), Some(true), at, now);
        }
        assert_eq!(cache.nodes.len(), MAX_NODES);
        assert!(!cache.nodes.contains_key("node-0") && cache.nodes.contains_key("node-5"));
    }

    #[test]
    fn allows_one_write_per_node_at_a_time() {
        let (mut cache, now, at) = setup();
        assert!(!cache.start_write("worker2"), "not known");
        cache.store("worker2", &QueryDecision::deny("a"), Some(true), at, now);
        assert!(cache.start_write("worker2"));
        assert!(!cache.start_write("worker2"));
        cache.end_write("worker2");
        assert!(cache.start_write("worker2"));
        cache.set_source("worker2", vec![], QueryOrigin::Elsewhere);
        let status = cache.status();
        assert_eq!(status[0]["node"], "worker2");
        assert_eq!((&status[0]["answer"], &status[0]["source"]), (&json!("maint: a"), &json!("elsewhere")));
        assert_eq!(status[0]["at"], "1970-01-01T00:00:00Z");
    }
}

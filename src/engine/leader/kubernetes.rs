//! Stores the Lease in a Kubernetes cluster.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::{Api, Client};
use maint_core::api::names;
use maint_core::state::election::{LeaseRecord, LeaseResponse, ObservedLease, Term, Version};

use super::store::LeaseStore;
use crate::client::api::post_as;
use crate::execute::WriteError;
use crate::metrics::Metrics;

/// Builds a new client for one API endpoint: the Service or an individual API server.
pub type ClientSource = Box<dyn Fn() -> Result<Client, String> + Send + Sync>;

/// The Lease `maint` in maint's namespace. After a failed attempt, a new client connects to the next API endpoint,
/// because the current server may be rebooting.
///
/// The clients must have retries disabled (`default_retry = false`). The election retries instead.
pub struct KubernetesLease {
    namespace: String,
    sources: Vec<ClientSource>,
    current: Mutex<Current>,
    metrics: Arc<Metrics>,
}

#[derive(Default)]
struct Current {
    index: usize,
    client: Option<Client>,
    /// The last observed metadata of the Lease. A PUT must preserve what other clients added.
    metadata: ObjectMeta,
    /// Whether the last write has no result yet.
    is_writing: bool,
}

impl KubernetesLease {
    /// Creates the store without sending a request. The endpoints are tried in round-robin order.
    pub fn new(namespace: impl Into<String>, sources: Vec<ClientSource>) -> Self {
        Self { namespace: namespace.into(), sources, current: Mutex::default(), metrics: Arc::default() }
    }

    /// Counts failed writes in these metrics.
    pub(crate) fn with_metrics(self, metrics: Arc<Metrics>) -> Self {
        Self { metrics, ..self }
    }

    /// Creates or replaces the Lease, and counts a failure.
    async fn write(&self, lease: &Lease, replaces: bool) -> LeaseResponse {
        let (api, parameters) = match self.api() {
            Ok(api) => (api, post_as(names::FIELD_MANAGER)),
            Err(why) => return failed(&why),
        };
        self.lock().is_writing = true;
        let result = if replaces {
            Box::pin(api.replace(names::LEASE, &parameters, lease)).await
        } else {
            Box::pin(api.create(&parameters, lease)).await
        };
        self.lock().is_writing = false;
        let counted = result.inspect_err(|error| {
            self.metrics.count_write_error(&match error {
                kube::Error::Api(status) => WriteError::from_response(status.code, status.message.clone()),
                other => WriteError::Transport(other.to_string()),
            });
        });
        match counted {
            Ok(lease) => self.observe(lease),
            Err(kube::Error::Api(status)) if status.code == 409 => LeaseResponse::Conflict,
            Err(kube::Error::Api(status)) if replaces && status.code == 404 && status.reason == "NotFound" => {
                LeaseResponse::NotFound
            }
            // This includes a 404 for a new Lease, which means that the namespace is missing.
            Err(error) => failed(&error.to_string()),
        }
    }

    fn api(&self) -> Result<Api<Lease>, String> {
        let mut current = self.lock();
        let client = match &current.client {
            Some(client) => client.clone(),
            None => {
                let source = self.sources.get(current.index).ok_or("no API endpoint is known")?;
                let client = source()?;
                current.client = Some(client.clone());
                client
            }
        };
        Ok(Api::namespaced(client, &self.namespace))
    }

    fn observe(&self, lease: Lease) -> LeaseResponse {
        match parse_lease(&lease) {
            Ok(seen) => {
                self.lock().metadata = lease.metadata;
                LeaseResponse::Lease(seen)
            }
            Err(why) => failed(why),
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Current> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl LeaseStore for KubernetesLease {
    async fn get(&self) -> LeaseResponse {
        let api = match self.api() {
            Ok(api) => api,
            Err(why) => return failed(&why),
        };
        match api.get(names::LEASE).await {
            Ok(lease) => self.observe(lease),
            Err(kube::Error::Api(status)) if status.code == 404 && status.reason == "NotFound" => {
                LeaseResponse::NotFound
            }
            Err(error) => failed(&error.to_string()),
        }
    }

    async fn create(&self, record: LeaseRecord) -> LeaseResponse {
        self.write(&lease_of(&self.namespace, &record, None), false).await
    }

    async fn update(&self, record: LeaseRecord, version: Version) -> LeaseResponse {
        let previous = self.lock().metadata.clone();
        self.write(&lease_of(&self.namespace, &record, Some((version, previous))), true).await
    }

    fn fail_over(&self) {
        let mut current = self.lock();
        if std::mem::take(&mut current.is_writing) {
            // The election dropped the write at its timeout.
            self.metrics.count_write_error(&WriteError::TimedOut { limit: Duration::ZERO });
        }
        current.client = None;
        current.index = (current.index + 1) % self.sources.len().max(1);
    }
}

fn failed(why: &str) -> LeaseResponse {
    LeaseResponse::Failed(why.to_owned())
}

/// Builds the Lease for a write. With `replaced`, it targets exactly that version and preserves its metadata.
pub fn lease_of(namespace: &str, record: &LeaseRecord, replaced: Option<(Version, ObjectMeta)>) -> Lease {
    let (name, namespace) = (Some(names::LEASE.to_owned()), Some(namespace.to_owned()));
    let metadata = match replaced {
        None => ObjectMeta { name, namespace, ..ObjectMeta::default() },
        Some((version, previous)) => ObjectMeta {
            name,
            namespace,
            uid: Some(version.uid),
            resource_version: Some(version.resource_version),
            labels: previous.labels,
            annotations: previous.annotations,
            owner_references: previous.owner_references,
            finalizers: previous.finalizers,
            ..ObjectMeta::default()
        },
    };
    encode(record, metadata)
}

fn encode(record: &LeaseRecord, metadata: ObjectMeta) -> Lease {
    let spec = LeaseSpec {
        // Every API version treats a missing holder as free. An empty string may be rejected in the future.
        holder_identity: if record.holder.is_empty() { None } else { Some(record.holder.clone()) },
        lease_duration_seconds: Some(i32::try_from(record.duration.as_secs()).unwrap_or(i32::MAX)),
        lease_transitions: Some(i32::try_from(record.term.0).unwrap_or(i32::MAX)),
        acquire_time: record.acquired.map(MicroTime),
        renew_time: record.renewed.map(MicroTime),
        ..LeaseSpec::default()
    };
    Lease { metadata, spec: Some(spec) }
}

/// Parses a Lease. An invalid duration or term is tolerated, because elapsed time and the version decide.
/// Fails if the UID or the resourceVersion is missing, because a write needs both as preconditions.
pub fn parse_lease(lease: &Lease) -> Result<ObservedLease, &'static str> {
    let spec = lease.spec.clone().unwrap_or_default();
    let uid = lease.metadata.uid.clone().ok_or("the Lease has no metadata.uid")?;
    let resource_version =
        lease.metadata.resource_version.clone().ok_or("the Lease has no metadata.resourceVersion")?;
    let seconds = spec.lease_duration_seconds.and_then(|seconds| u64::try_from(seconds).ok()).unwrap_or(0);
    let record = LeaseRecord {
        holder: spec.holder_identity.unwrap_or_default(),
        term: Term(i64::from(spec.lease_transitions.unwrap_or(0).max(0))),
        duration: Duration::from_secs(seconds),
        acquired: spec.acquire_time.map(|time| time.0),
        renewed: spec.renew_time.map(|time| time.0),
    };
    Ok(ObservedLease { record, version: Version { uid, resource_version } })
}

#[cfg(test)]
mod tests {
    use http::{Request, Response};
    use http_body_util::BodyExt;
    use kube::client::Body;
    use serde_json::{Value, json};

    use super::*;

    type Log = Arc<Mutex<Vec<String>>>;

    /// A fake endpoint that gives the same response to every request and logs the requests.
    fn endpoint(name: &'static str, status: u16, response: Value, log: &Log) -> ClientSource {
        let log = Arc::clone(log);
        Box::new(move || {
            let (log, response) = (Arc::clone(&log), response.clone());
            log.lock().expect("lock").push(format!("{name} connects"));
            let service = tower::service_fn(move |request: Request<Body>| {
                let (log, response) = (Arc::clone(&log), response.clone());
                async move {
                    let (parts, body) = request.into_parts();
                    let body = body.collect().await.map_err(|error| error.to_string())?.to_bytes();
                    let line = format!("{} {} {}", parts.method, parts.uri, String::from_utf8_lossy(&body));
                    log.lock().expect("lock").push(line.trim().to_owned());
                    Response::builder()
                        .status(status)
                        .body(Body::from(response.to_string().into_bytes()))
                        .map_err(|e| e.to_string())
                }
            });
            Ok(Client::new(service, "default"))
        })
    }

    fn status(code: u16, reason: &str) -> Value {
        json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "message": "no", "reason": reason, "code": code})
    }

    fn lease() -> Value {
        json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {"name": "maint", "namespace": "maint", "uid": "u1", "resourceVersion": "42", "labels": {"a": "b"}},
            "spec": {"holderIdentity": "maint-b_y", "leaseDurationSeconds": 30, "leaseTransitions": 7},
        })
    }

    fn version() -> Version {
        Version { uid: "u1".to_owned(), resource_version: "42".to_owned() }
    }

    #[tokio::test(start_paused = true)]
    async fn counts_refused_and_abandoned_writes() {
        let silent: ClientSource = Box::new(|| Ok(crate::testing::client(|_| crate::testing::no_response())));
        let sources = vec![silent, endpoint("b", 409, status(409, "Conflict"), &Log::default())];
        let (store, (env, _owner)) = (KubernetesLease::new("maint", sources), crate::testing::env());
        let record = parse_lease(&serde_json::from_value(lease()).expect("a Lease")).expect("valid").record;
        for _ in 0..2 {
            let _ = env.clock.timeout(Duration::from_secs(1), store.update(record.clone(), version())).await;
            store.fail_over();
        }
        let text = store.metrics.text().expect("a text");
        assert!(text.contains(r#""timeout"} 1"#) && text.contains(r#""conflict"} 1"#), "{text}");
    }

    #[tokio::test]
    async fn classifies_responses() {
        let record = LeaseRecord {
            holder: "maint-b_y".to_owned(),
            term: Term(7),
            duration: Duration::from_secs(30),
            ..LeaseRecord::default()
        };
        let seen = LeaseResponse::Lease(ObservedLease { record: record.clone(), version: version() });
        let bare = json!({"metadata": {"name": "maint", "uid": "u1", "resourceVersion": "42"}});
        let no_holder = LeaseResponse::Lease(ObservedLease { record: LeaseRecord::default(), version: version() });
        let rows = [
            ("read", 'g', 200, lease(), Some(seen.clone())),
            ("made by hand, without spec", 'g', 200, bare, Some(no_holder)),
            ("absent", 'g', 404, status(404, "NotFound"), Some(LeaseResponse::NotFound)),
            ("a 404 from a proxy", 'g', 404, json!("404 page not found"), None),
            ("forbidden", 'g', 403, status(403, "Forbidden"), None),
            ("created", 'c', 201, lease(), Some(seen.clone())),
            ("created by another first", 'c', 409, status(409, "AlreadyExists"), Some(LeaseResponse::Conflict)),
            ("the namespace is missing", 'c', 404, status(404, "NotFound"), None),
            ("written", 'u', 200, lease(), Some(seen)),
            ("written by another first", 'u', 409, status(409, "Conflict"), Some(LeaseResponse::Conflict)),
            ("deleted", 'u', 404, status(404, "NotFound"), Some(LeaseResponse::NotFound)),
            ("overloaded", 'u', 429, status(429, "TooManyRequests"), None),
            ("no version in the response", 'g', 200, json!({"metadata": {"name": "maint"}}), None),
        ];
        for (name, call, code, response, expected) in rows {
            let store = KubernetesLease::new("maint", vec![endpoint("one", code, response, &Log::default())]);
            let found = match call {
                'g' => store.get().await,
                'c' => store.create(record.clone()).await,
                _ => store.update(record.clone(), version()).await,
            };
            match expected {
                Some(expected) => assert_eq!(found, expected, "{name}"),
                None => assert!(matches!(found, LeaseResponse::Failed(_)), "{name}: {found:?}"),
            }
        }
    }

    #[tokio::test]
    async fn update_has_preconditions_and_preserves_metadata() {
        let log = Log::default();
        let store = KubernetesLease::new("maint", vec![endpoint("one", 200, lease(), &log)]);
        store.get().await;
        let at = "2026-11-30T01:00:00.123456Z".parse().expect("a time");
        let record = LeaseRecord {
            term: Term(8),
            duration: Duration::from_secs(30),
            renewed: Some(at),
            ..LeaseRecord::default()
        };
        store.update(record, version()).await;
        let path = "/apis/coordination.k8s.io/v1/namespaces/maint/leases/maint";
        let log = log.lock().expect("lock");
        assert_eq!(log[..2], ["one connects".to_owned(), format!("GET {path}")]);
        let body =
            log[2].strip_prefix(&format!("PUT {path}?&fieldManager=maint ")).unwrap_or_else(|| panic!("{}", log[2]));
        let expected = json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {"name": "maint", "namespace": "maint", "uid": "u1", "resourceVersion": "42", "labels": {"a": "b"}},
            "spec": {"leaseDurationSeconds": 30, "leaseTransitions": 8, "renewTime": "2026-11-30T01:00:00.123456Z"},
        });
        assert_eq!(serde_json::from_str::<Value>(body).expect("JSON"), expected);
    }

    #[tokio::test]
    async fn fails_over_with_a_new_client() {
        let log = Log::default();
        let broken: ClientSource = Box::new(|| Err("no address".to_owned()));
        let store = KubernetesLease::new(
            "maint",
            vec![endpoint("one", 503, status(503, "Down"), &log), broken, endpoint("three", 200, lease(), &log)],
        );
        for expected in [false, false, true, true] {
            let response = store.get().await;
            assert_eq!(matches!(response, LeaseResponse::Lease(_)), expected, "{response:?}");
            if !expected {
                store.fail_over();
            }
        }
        store.fail_over();
        store.get().await;
        let connects =
            log.lock().expect("lock").iter().filter(|line| line.ends_with("connects")).cloned().collect::<Vec<_>>();
        assert_eq!(connects, ["one connects", "three connects", "one connects"]);
        assert!(matches!(KubernetesLease::new("maint", Vec::new()).get().await, LeaseResponse::Failed(_)));
    }
}

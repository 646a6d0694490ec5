//! Posts Kubernetes Events, one at a time, from a bounded queue.
//!
//! Posting is best effort and never blocks a run. The Maintenances hold the state, and their outboxes notify users.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::future::BoxFuture;
use maint_core::report::events::EventNote;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::execute::WriteError;
use crate::request::Requests;
use crate::runtime::Env;

/// Queue capacity. Further Events are dropped and counted.
const QUEUE_CAPACITY: usize = 128;

/// Posts Events. It is used as a trait object, so that callers need no type parameter for it.
pub trait EventSink: Send + Sync + 'static {
    /// Posts one Event.
    /// Fails if the request failed. It is not retried.
    fn post_event<'a>(&'a self, note: &'a EventNote) -> BoxFuture<'a, Result<(), WriteError>>;
}

/// Posts Events to the API server on behalf of a pod.
#[derive(Clone)]
pub struct EventPoster {
    /// The API client.
    pub requests: Requests,
    /// Name of this replica's pod.
    pub instance: String,
}

impl EventSink for EventPoster {
    fn post_event<'a>(&'a self, note: &'a EventNote) -> BoxFuture<'a, Result<(), WriteError>> {
        Box::pin(self.requests.post_event(note, &self.instance))
    }
}

#[derive(Debug, Default)]
struct Counts {
    posted: AtomicU64,
    failed: AtomicU64,
    dropped: AtomicU64,
}

/// Event counts by result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct EventCounts {
    /// Accepted by the API server.
    pub posted: u64,
    /// Rejected by the API server, or sent without a response.
    pub failed: u64,
    /// Dropped because the queue was full.
    pub dropped: u64,
}

/// A handle for queuing Events.
#[derive(Debug, Clone)]
pub struct Events {
    queue: Option<mpsc::Sender<EventNote>>,
    counts: Arc<Counts>,
}

impl Events {
    /// Starts the task that posts Events. It ends when it is aborted or all handles are dropped. Only the leader runs
    /// it.
    pub fn start(env: &Env, poster: Arc<dyn EventSink>) -> (Self, JoinHandle<Option<()>>) {
        let (queue, mut waiting) = mpsc::channel::<EventNote>(QUEUE_CAPACITY);
        let counts = Arc::new(Counts::default());
        let task_counts = Arc::clone(&counts);
        let task = env.tasks.spawn(async move {
            while let Some(note) = waiting.recv().await {
                match poster.post_event(&note).await {
                    Ok(()) => drop(task_counts.posted.fetch_add(1, Ordering::Relaxed)),
                    Err(error) => {
                        task_counts.failed.fetch_add(1, Ordering::Relaxed);
                        tracing::warn!(event = note.reason, category = error.category(), %error, "failed to post an Event");
                    }
                }
            }
        });
        (Self { queue: Some(queue), counts }, task)
    }

    /// Returns a handle that discards all Events.
    pub fn disabled() -> Self {
        Self { queue: None, counts: Arc::default() }
    }

    /// Queues an Event without waiting.
    pub fn offer(&self, note: EventNote) {
        let Some(queue) = &self.queue else { return };
        if let Err(error) = queue.try_send(note) {
            let dropped = self.counts.dropped.fetch_add(1, Ordering::Relaxed) + 1;
            tracing::warn!(%error, dropped, "dropped an Event");
        }
    }

    /// Returns the counts so far.
    pub fn counts(&self) -> EventCounts {
        EventCounts {
            posted: self.counts.posted.load(Ordering::Relaxed),
            failed: self.counts.failed.load(Ordering::Relaxed),
            dropped: self.counts.dropped.load(Ordering::Relaxed),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use http::Method;

    use super::*;
    use crate::testing::{client, env, json, note, status};

    /// A sink that waits for a permit before each post, so that the test controls the timing.
    struct Slow(Arc<tokio::sync::Semaphore>);

    impl EventSink for Slow {
        fn post_event<'a>(&'a self, note: &'a EventNote) -> BoxFuture<'a, Result<(), WriteError>> {
            Box::pin(async move {
                self.0.acquire().await.map_err(|error| WriteError::Server(error.to_string()))?.forget();
                if note.name.ends_with('3') { Err(WriteError::Server("no".into())) } else { Ok(()) }
            })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn full_queue_drops_and_counts_without_blocking() {
        let (env, _owner) = env();
        let permits = Arc::new(tokio::sync::Semaphore::new(0));
        let (events, _task) = Events::start(&env, Arc::new(Slow(Arc::clone(&permits))));
        for number in 0..QUEUE_CAPACITY + 5 {
            events.offer(note(number, 1));
        }
        assert_eq!(events.counts(), EventCounts { dropped: 5, ..EventCounts::default() });
        permits.add_permits(4);
        env.clock.sleep(std::time::Duration::from_secs(1)).await;
        assert_eq!(events.counts(), EventCounts { posted: 3, failed: 1, dropped: 5 });
        events.offer(note(0, 1));
        assert_eq!(events.counts().dropped, 5, "there is room again");
        Events::disabled().offer(note(0, 1));
    }

    #[tokio::test(start_paused = true)]
    async fn accepts_existing_events_and_increments_series() {
        // Columns: name, Event count, PATCH status, POST status, expected success, expected number of requests.
        let rows = [
            ("the first", 1, 0, 201, true, 1),
            ("already exists", 1, 0, 409, true, 1),
            ("refused", 1, 0, 403, false, 1),
            ("incremented", 3, 200, 0, true, 1),
            ("deleted in the meantime", 3, 404, 201, true, 2),
            ("increment refused", 3, 403, 0, false, 1),
        ];
        for (name, count, patch, post, succeeds, requests) in rows {
            let (env, _owner) = env();
            let seen = Arc::new(Mutex::new(Vec::new()));
            let log = Arc::clone(&seen);
            let client = client(move |request| {
                let code = if request.method() == Method::PATCH { patch } else { post };
                log.lock().expect("lock").push(format!("{} {}", request.method(), request.uri()));
                match code {
                    200 | 201 => json(code, &serde_json::json!({"kind": "Event"})),
                    _ => status(code, "Failure", "no"),
                }
            });
            let requests_port = Requests::new(client, env.clock.clone(), "maint".to_owned());
            let poster = EventPoster { requests: requests_port, instance: "maint-0".to_owned() };
            assert_eq!(poster.post_event(&note(1, count)).await.is_ok(), succeeds, "{name}");
            let seen = seen.lock().expect("lock").clone();
            assert_eq!(seen.len(), requests, "{name}: {seen:?}");
            assert!(
                seen.iter().all(|line| line.contains("/apis/events.k8s.io/v1/namespaces/default/events")),
                "{seen:?}"
            );
        }
    }
}

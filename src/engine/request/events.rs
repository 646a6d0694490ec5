//! Posts `events.k8s.io/v1` Events.
//!
//! The standard recorders aggregate by reason and keep only the first note. Here the Event name identifies duplicates,
//! and the caller counts the series.

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::events::v1::{Event, EventSeries};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::api::Patch;
use maint_core::api::names::{self, FIELD_MANAGER};
use maint_core::report::events::{EventNote, Subject};
use serde_json::{Value, json};

use super::Requests;
use crate::client::api::{self, patch_as, post_as};
use crate::execute::WriteError;

/// The maximum length of `reportingInstance` (ReportingInstanceLengthLimit in Kubernetes).
const MAX_INSTANCE: usize = 128;

impl Requests {
    /// Creates an Event, or updates the count of its series. An Event that already exists is not an error.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn post_event(&self, note: &EventNote, instance: &str) -> Result<(), WriteError> {
        let events = api::namespaced::<Event>(note.namespace());
        if let Some(series) = series(note, self.clock.now()) {
            let patch = Patch::Merge(json!({"series": series}));
            match self.calls.call(events.patch(&note.name, &patch_as(FIELD_MANAGER), &patch)?).await {
                // Events expire after about an hour. Create it again.
                Err(WriteError::NotFound(_)) => {}
                other => return other.map(drop),
            }
        }
        let body = api::body(&body(note, instance, self.clock.now()))?;
        match self.calls.call(events.create(&post_as(FIELD_MANAGER), body)?).await {
            Ok(_) | Err(WriteError::Conflict(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

/// The `series` field, or `None` for a single Event. The API requires a count of at least 2.
fn series(note: &EventNote, now: jiff::Timestamp) -> Option<EventSeries> {
    let count = note.count.try_into().unwrap_or(i32::MAX);
    (note.count > 1).then_some(EventSeries { count, last_observed_time: MicroTime(now) })
}

fn reference(subject: &Subject) -> ObjectReference {
    ObjectReference {
        api_version: Some(subject.api_version.into()),
        kind: Some(subject.kind.into()),
        namespace: if subject.namespace.is_empty() { None } else { Some(subject.namespace.clone()) },
        name: Some(subject.name.clone()),
        uid: Some(subject.uid.clone()),
        ..ObjectReference::default()
    }
}

fn body(note: &EventNote, instance: &str, now: jiff::Timestamp) -> Value {
    let (name, namespace) = (Some(note.name.clone()), Some(note.namespace().into()));
    json!(Event {
        metadata: ObjectMeta { name, namespace, ..ObjectMeta::default() },
        event_time: Some(MicroTime(note.at)),
        type_: Some(if note.warning { "Warning" } else { "Normal" }.into()),
        reason: Some(note.reason.clone()),
        action: Some(note.action.into()),
        note: Some(note.note.clone()),
        regarding: Some(reference(&note.regarding)),
        related: note.related.as_ref().map(reference),
        reporting_controller: Some(names::REPORTING_CONTROLLER.into()),
        reporting_instance: Some(instance.chars().take(MAX_INSTANCE).collect()),
        series: series(note, now),
        ..Event::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::note;

    #[test]
    fn an_event_has_all_required_fields() {
        let now: jiff::Timestamp = "2026-11-30T02:10:00.5Z".parse().expect("a time");
        let expected = json!({
            "apiVersion": "events.k8s.io/v1", "kind": "Event",
            "metadata": {"name": "worker2.0", "namespace": "default"},
            "eventTime": "2026-11-30T02:00:00.000000Z", "type": "Normal",
            "reason": "NodeDraining", "action": "Draining", "note": "worker2: cordoned",
            "regarding": {"apiVersion": "v1", "kind": "Node", "name": "worker2", "uid": "n-2"},
            "reportingController": "maint.dev/maint", "reportingInstance": "maint-0",
        });
        assert_eq!(body(&note(0, 1), "maint-0", now), expected);
        let series = json!({"count": 2, "lastObservedTime": "2026-11-30T02:10:00.500000Z"});
        assert_eq!(body(&note(0, 2), "maint-0", now)["series"], series);
        assert_eq!(body(&note(0, 1), &"x".repeat(300), now)["reportingInstance"].as_str().map(str::len), Some(128));
    }
}

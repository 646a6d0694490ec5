//! Get and list, with selectors, pagination and reads at an earlier revision.

use std::sync::Arc;

use serde_json::{Value, json};

use super::error::StatusError;
use super::kinds::Kind;
use super::select::{Fields, Labels};
use super::{Objects, Store};

/// The options of a list request.
#[derive(Debug, Clone, Default)]
pub struct ListOptions {
    /// `labelSelector`
    pub labels: Labels,
    /// `fieldSelector`
    pub fields: Fields,
    /// `limit`; 0 means unlimited.
    pub limit: usize,
    /// `continue`
    pub token: Option<String>,
    /// Read at this revision instead of the latest.
    pub at: Option<u64>,
}

/// A page of a list.
#[derive(Debug, Clone, PartialEq)]
pub struct Listing {
    /// `metadata.resourceVersion`
    pub revision: u64,
    /// The objects.
    pub items: Vec<Arc<Value>>,
    /// `metadata.continue`
    pub token: Option<String>,
    /// `metadata.remainingItemCount`; omitted when selectors are used.
    pub remaining: Option<usize>,
}

impl Store {
    /// Lists objects; an empty namespace means all.
    ///
    /// # Errors
    /// 410 for a compacted revision, 504 for a future one, 400 for an invalid token.
    pub fn list(&self, kind: &Kind, namespace: &str, options: &ListOptions) -> Result<Listing, StatusError> {
        let (at, start) = match &options.token {
            None => (options.at, None),
            Some(token) => {
                let (revision, position) = parse_token(token)?;
                (Some(revision), Some(position))
            }
        };
        let revision = at.unwrap_or(self.revision);
        if revision > self.revision {
            return Err(too_large(revision, self.revision));
        }
        let past;
        let empty = Objects::new();
        let objects = if revision == self.revision {
            self.objects.get(&kind.stored_as()).unwrap_or(&empty)
        } else {
            past = self.objects_at(kind, revision)?;
            &past
        };
        let wanted = |(position, object): &(&(String, String), &Arc<Value>)| {
            (namespace.is_empty() || position.0 == namespace)
                && start.as_ref().is_none_or(|start| *position > start)
                && options.labels.matches(object)
                && options.fields.matches(object)
        };
        let limit = if kind.group == "maint.dev" { options.limit.min(self.history_page) } else { options.limit };
        let mut items = Vec::new();
        let (mut last, mut remaining) = (None, 0usize);
        for (position, object) in objects.iter().filter(wanted) {
            if limit > 0 && items.len() == limit {
                remaining += 1;
                continue;
            }
            last = Some(position);
            items.push(Arc::clone(object));
        }
        let token = last.filter(|_| remaining > 0).map(|(ns, name)| format!("{revision}_{ns}_{name}"));
        let report_remaining = remaining > 0 && options.labels.is_empty() && options.fields.is_empty();
        Ok(Listing { revision, items, token, remaining: report_remaining.then_some(remaining) })
    }

    /// Reconstructs the objects of a kind at a revision by undoing later changes, newest first.
    fn objects_at(&self, kind: &Kind, revision: u64) -> Result<Objects, StatusError> {
        if revision < self.oldest {
            return Err(StatusError::expired(revision, self.oldest));
        }
        let resource = kind.stored_as();
        let mut objects = self.objects.get(&resource).cloned().unwrap_or_default();
        for change in self.history.range(self.first_after(revision)..).rev() {
            if change.key.resource == resource {
                let position = (change.key.namespace.clone(), change.key.name.clone());
                match &change.before {
                    Some(before) => objects.insert(position, Arc::clone(before)),
                    None => objects.remove(&position),
                };
            }
        }
        Ok(objects)
    }

    /// Gets an object at a revision, or its latest state.
    ///
    /// # Errors
    /// 404; 410 for a compacted revision.
    pub fn get(&self, kind: &Kind, namespace: &str, name: &str, at: Option<u64>) -> Result<Arc<Value>, StatusError> {
        let position = (namespace.to_owned(), name.to_owned());
        let found = match at {
            Some(revision) if revision < self.revision => self.objects_at(kind, revision)?.get(&position).cloned(),
            _ => self.objects.get(&kind.stored_as()).and_then(|objects| objects.get(&position)).cloned(),
        };
        found.ok_or_else(|| StatusError::not_found(kind, name))
    }
}

fn parse_token(token: &str) -> Result<(u64, (String, String)), StatusError> {
    let mut parts = token.splitn(3, '_');
    let revision = parts.next().and_then(|text| text.parse().ok());
    match (revision, parts.next(), parts.next()) {
        (Some(revision), Some(namespace), Some(name)) => Ok((revision, (namespace.to_owned(), name.to_owned()))),
        _ => Err(StatusError::bad_request("continue key is not valid: illegal base64 data at input byte 0")),
    }
}

fn too_large(requested: u64, current: u64) -> StatusError {
    let mut refusal = StatusError::new(
        504,
        "Timeout",
        format!("Timeout: Too large resource version: {requested}, current: {current}"),
    );
    if let StatusError::Status { details, .. } = &mut refusal {
        details.insert(
            "causes".to_owned(),
            json!([{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}]),
        );
        details.insert("retryAfterSeconds".to_owned(), json!(1));
    }
    refusal
}

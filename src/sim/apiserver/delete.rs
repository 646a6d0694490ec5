//! Deletion: preconditions, finalizers and pod grace periods.

use std::sync::Arc;

use jiff::SignedDuration;
use serde_json::{Value, json};

use super::error::StatusError;
use super::kinds::Kind;
use super::object::At as _;
use super::{Context, ObjectKey, Store, object};

/// The supported subset of `DeleteOptions`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeleteOptions {
    /// `gracePeriodSeconds`
    pub grace_seconds: Option<i64>,
    /// `preconditions.uid`
    pub uid: Option<String>,
    /// `preconditions.resourceVersion`
    pub revision: Option<String>,
    /// `dryRun` contains `All`.
    pub dry_run: bool,
}

impl DeleteOptions {
    /// Parses a request body or the `deleteOptions` of an Eviction.
    pub fn from_body(value: Option<&Value>) -> Self {
        let Some(value) = value else { return Self::default() };
        let text = |pointer: &str| value.at(pointer).and_then(Value::as_str).map(str::to_owned);
        let all = |list: &Value| list.as_array().is_some_and(|list| list.contains(&json!("All")));
        Self {
            grace_seconds: value.get("gracePeriodSeconds").and_then(Value::as_i64),
            uid: text("/preconditions/uid"),
            revision: text("/preconditions/resourceVersion"),
            dry_run: value.get("dryRun").is_some_and(all),
        }
    }

    /// Checks the preconditions against an object.
    ///
    /// # Errors
    /// 409 if a precondition fails.
    pub fn check(&self, kind: &Kind, object: &Value) -> Result<(), StatusError> {
        let name = object::name(object);
        if let Some(uid) = &self.uid
            && uid != object::uid(object)
        {
            let why =
                format!("Precondition failed: UID in precondition: {uid}, UID in object meta: {}", object::uid(object));
            return Err(StatusError::conflict(kind, name, &why));
        }
        if let Some(revision) = &self.revision
            && revision != object::revision(object)
        {
            let why = format!(
                "Precondition failed: ResourceVersion in precondition: {revision}, ResourceVersion in object meta: {}",
                object::revision(object)
            );
            return Err(StatusError::conflict(kind, name, &why));
        }
        Ok(())
    }
}

/// The result of a deletion.
#[derive(Debug, Clone, PartialEq)]
pub enum Deleted {
    /// The object was removed. Contains its last state.
    Gone(Arc<Value>),
    /// The object is marked for deletion, pending a finalizer or its grace period.
    Marked(Arc<Value>),
}

impl Deleted {
    /// The last state of the object.
    pub const fn object(&self) -> &Arc<Value> {
        match self {
            Self::Gone(object) | Self::Marked(object) => object,
        }
    }
}

impl Store {
    /// Deletes an object.
    ///
    /// # Errors
    /// 404, or 409 if a precondition fails.
    pub fn delete(
        &mut self,
        kind: &Kind,
        namespace: &str,
        name: &str,
        options: &DeleteOptions,
        context: &Context,
    ) -> Result<Deleted, StatusError> {
        let key = ObjectKey { resource: kind.stored_as(), namespace: namespace.to_owned(), name: name.to_owned() };
        let old = self.object(&key).cloned().ok_or_else(|| StatusError::not_found(kind, name))?;
        options.check(kind, &old)?;
        if options.dry_run || context.dry_run {
            return Ok(Deleted::Gone(old));
        }
        let grace = grace(kind, &old, options);
        let marked = old.at("/metadata/deletionGracePeriodSeconds").and_then(Value::as_i64);
        if grace == 0 && !object::has_finalizers(&old) {
            return self.purge(&key).map(Deleted::Gone);
        }
        // A second deletion can only shorten the grace period.
        if object::is_deleting(&old) && marked.is_none_or(|marked| marked <= grace) {
            return Ok(Deleted::Marked(old));
        }
        let mut new = Value::clone(&old);
        let end = context.now + SignedDuration::from_secs(grace);
        object::set_meta(&mut new, "deletionTimestamp", json!(object::seconds(end)));
        object::set_meta(&mut new, "deletionGracePeriodSeconds", json!(grace));
        if kind.generation {
            let generation = old.at("/metadata/generation").and_then(Value::as_i64).unwrap_or(0) + 1;
            object::set_meta(&mut new, "generation", json!(generation));
        }
        let stored = self.put(key, Some(new));
        stored.map(Deleted::Marked).ok_or_else(|| StatusError::new(500, "InternalError", "the object was not stored"))
    }
}

/// The grace period in seconds. Only scheduled pods that have not finished have one
/// (`podStrategy.CheckGracefulDelete`).
fn grace(kind: &Kind, object: &Value, options: &DeleteOptions) -> i64 {
    if !(kind.group.is_empty() && kind.resource == "pods") {
        return 0;
    }
    let ended = matches!(object::text(object, "/status/phase"), "Succeeded" | "Failed");
    if object::text(object, "/spec/nodeName").is_empty() || ended {
        return 0;
    }
    let own = object.at("/spec/terminationGracePeriodSeconds").and_then(Value::as_i64).unwrap_or(30);
    options.grace_seconds.unwrap_or(own).max(0)
}

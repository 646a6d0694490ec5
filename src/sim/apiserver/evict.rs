//! The `pods/eviction` subresource. Disruption budgets are checked in the same order as in kube-apiserver 1.34.4. The
//! causes of a 429 use the wording of 1.36, which also reports a failed sync and an exhausted budget.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::delete::DeleteOptions;
use super::error::StatusError;
use super::kinds::Kind;
use super::object::At as _;
use super::select::Labels;
use super::webhook::EvictionReview;
use super::{Context, ObjectKey, Store, object};

/// A rejected eviction, and how long the real server takes to respond.
#[derive(Debug, Clone, PartialEq)]
pub struct EvictionRefused {
    /// The error response.
    pub error: StatusError,
    /// Zero, except for a 409 on a pod that bypasses budgets: 20 attempts 500 ms apart (measured: 9.99 s).
    pub delay: Duration,
}

impl From<StatusError> for EvictionRefused {
    fn from(refusal: StatusError) -> Self {
        Self { error: refusal, delay: Duration::ZERO }
    }
}

/// More entries in `status.disruptedPods` than this are refused with 403 (`MaxDisruptedPodSize`).
const MAX_DISRUPTED_PODS: usize = 2000;

impl Store {
    /// Evicts a pod. Admission runs first, so a terminating namespace rejects even the eviction of a missing pod.
    ///
    /// # Errors
    /// 400, 403, 404, 409, 429 or 500 as in the Eviction API, or a webhook's error.
    pub fn evict(
        &mut self,
        namespace: &str,
        name: &str,
        eviction: &Value,
        context: &Context,
    ) -> Result<(), EvictionRefused> {
        let kind = self.kinds.find("", "v1", "pods").cloned().ok_or(StatusError::UnknownPath)?;
        let terminating =
            self.object(&ObjectKey::new("", "namespaces", "", namespace)).is_some_and(|it| object::is_deleting(it));
        if terminating {
            return Err(StatusError::namespace_terminating(&kind, name, namespace).into());
        }
        let body_name = object::name(eviction);
        if !body_name.is_empty() && body_name != name {
            return Err(StatusError::bad_request("name in URL does not match name in Eviction object").into());
        }
        let options = DeleteOptions::from_body(eviction.get("deleteOptions"));
        let dry_run = options.dry_run || context.dry_run;
        let review = EvictionReview { namespace, name, dry_run };
        let pod = self.object(&ObjectKey::pod(namespace, name)).cloned();
        self.webhooks.review(&review, pod.as_deref())?;
        let pod = self.get(&kind, namespace, name, None)?;
        if ignores_budgets(&pod) {
            let checked = options.check(&kind, &pod);
            if let Err(refusal) = checked {
                let delay = if options.revision.is_none() { Duration::from_millis(9990) } else { Duration::ZERO };
                return Err(EvictionRefused { error: refusal, delay });
            }
        } else {
            self.check_budgets(&kind, &pod, &options, dry_run, context)?;
        }
        if dry_run {
            return Ok(());
        }
        let key = ObjectKey::pod(namespace, name);
        if !object::is_deleting(&pod) {
            self.edit(&key, |pod| {
                let message = "Eviction API: evicting";
                object::set_condition(pod, "DisruptionTarget", "True", "EvictionByEvictionAPI", message, context.now);
            });
        }
        let graceful = DeleteOptions { grace_seconds: options.grace_seconds, ..DeleteOptions::default() };
        self.delete(&kind, namespace, name, &graceful, context)?;
        Ok(())
    }

    /// Checks budgets before preconditions, like the real server. A stale UID consumes a disruption before it gets its
    /// 409.
    fn check_budgets(
        &mut self,
        kind: &Kind,
        pod: &Value,
        options: &DeleteOptions,
        dry_run: bool,
        context: &Context,
    ) -> Result<(), StatusError> {
        match self.budgets(object::namespace(pod), pod).as_slice() {
            [] => options.check(kind, pod),
            [budget] => {
                if !is_exempt(budget, pod) {
                    self.consume_disruption(budget, pod, dry_run, context)?;
                    return options.check(kind, pod);
                }
                // The pod must not have changed since it was found exempt. A client that sent no resourceVersion is
                // asked to retry, whichever precondition failed.
                options.check(kind, pod).map_err(|refusal| match options.revision {
                    None => StatusError::budget(&still_processing_message(object::name(budget)), 10),
                    Some(_) => refusal,
                })
            }
            _ => {
                let message =
                    "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.";
                Err(StatusError::new(500, "", message))
            }
        }
    }

    fn budgets(&self, namespace: &str, pod: &Value) -> Vec<Arc<Value>> {
        self.all("policy", "poddisruptionbudgets")
            .filter(|budget| object::namespace(budget) == namespace)
            .filter(|budget| {
                Labels::of_object(budget.at("/spec/selector")).is_some_and(|selector| selector.matches(pod))
            })
            .cloned()
            .collect()
    }

    /// Checks the pod's budget and, unless this is a dry run, consumes one disruption.
    fn consume_disruption(
        &mut self,
        budget: &Arc<Value>,
        pod: &Value,
        dry_run: bool,
        context: &Context,
    ) -> Result<(), StatusError> {
        let number = |pointer: &str| budget.at(pointer).and_then(Value::as_i64).unwrap_or(0);
        let (healthy, desired) = (number("/status/currentHealthy"), number("/status/desiredHealthy"));
        let name = object::name(budget);
        if number("/status/observedGeneration") < number("/metadata/generation") {
            return Err(StatusError::budget(&still_processing_message(name), 10));
        }
        let allowed = number("/status/disruptionsAllowed");
        let disrupted = budget.at("/status/disruptedPods").and_then(Value::as_object).map_or(0, serde_json::Map::len);
        if allowed < 0 || disrupted > MAX_DISRUPTED_PODS {
            let why = if allowed < 0 {
                "pdb disruptions allowed is negative"
            } else {
                "DisruptedPods map too big - too many evictions not confirmed by PDB controller"
            };
            return Err(StatusError::budget_forbidden(name, why));
        }
        if allowed == 0 {
            return Err(StatusError::budget(&exhausted_message(budget, healthy, desired), 0));
        }
        if !dry_run {
            let key = ObjectKey::new("policy", "poddisruptionbudgets", object::namespace(budget), name);
            self.edit(&key, |budget| {
                let status = object::map(budget, "status");
                status.insert("disruptionsAllowed".to_owned(), json!(allowed - 1));
                let disrupted = status.entry("disruptedPods").or_insert_with(|| json!({}));
                if let Some(disrupted) = disrupted.as_object_mut() {
                    disrupted.insert(object::name(pod).to_owned(), json!(object::seconds(context.now)));
                }
                if allowed == 1 {
                    object::set_condition(budget, "DisruptionAllowed", "False", "InsufficientPods", "", context.now);
                }
            });
        }
        Ok(())
    }
}

/// Whether the budget's `unhealthyPodEvictionPolicy` exempts an unready pod.
fn is_exempt(budget: &Value, pod: &Value) -> bool {
    let number = |pointer: &str| budget.at(pointer).and_then(Value::as_i64).unwrap_or(0);
    let (healthy, desired) = (number("/status/currentHealthy"), number("/status/desiredHealthy"));
    if object::is_true(pod, "Ready") {
        return false;
    }
    match object::text(budget, "/spec/unhealthyPodEvictionPolicy") {
        "AlwaysAllow" => true,
        "" | "IfHealthyBudget" => healthy >= desired && desired > 0,
        // The API specifies that an unknown policy disallows the eviction.
        _ => false,
    }
}

fn still_processing_message(budget: &str) -> String {
    format!("The disruption budget {budget} is still being processed by the server.")
}

/// Explains why a budget allows no disruptions.
fn exhausted_message(budget: &Value, healthy: i64, desired: i64) -> String {
    let name = object::name(budget);
    let no = format!("The disruption budget {name} does not allow evicting pods currently");
    let condition = object::condition(budget, "DisruptionAllowed");
    if let Some(failed) = condition.filter(|condition| object::text(condition, "/reason") == "SyncFailed") {
        return format!("{no} because it failed sync: {}", object::text(failed, "/message"));
    }
    if healthy <= desired {
        return format!("The disruption budget {name} needs {desired} healthy pods and has {healthy} currently");
    }
    no
}

/// Evicting a finished, pending or terminating pod is not a disruption (`canIgnorePDB`).
fn ignores_budgets(pod: &Value) -> bool {
    object::is_deleting(pod) || matches!(object::text(pod, "/status/phase"), "Pending" | "Succeeded" | "Failed")
}

/// The first unknown field of an Eviction. Strict field validation rejects it; otherwise it is dropped with a warning.
pub(super) fn unknown_field(eviction: &Value) -> Option<String> {
    const EVICTION: &[&str] = &["apiVersion", "kind", "metadata", "deleteOptions"];
    const OPTIONS: &[&str] = &[
        "apiVersion",
        "kind",
        "gracePeriodSeconds",
        "preconditions",
        "orphanDependents",
        "propagationPolicy",
        "dryRun",
        "ignoreStoreReadErrorWithClusterBreakingPotential",
    ];
    const PRECONDITIONS: &[&str] = &["uid", "resourceVersion"];
    let levels = [
        ("", Some(eviction), EVICTION),
        ("deleteOptions.", eviction.get("deleteOptions"), OPTIONS),
        ("deleteOptions.preconditions.", eviction.at("/deleteOptions/preconditions"), PRECONDITIONS),
    ];
    levels.into_iter().find_map(|(prefix, level, known)| {
        let mut keys = level?.as_object()?.keys();
        keys.find(|key| !known.contains(&key.as_str())).map(|key| format!("{prefix}{key}"))
    })
}

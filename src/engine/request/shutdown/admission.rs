//! Creates a replacement for each workload of a plan as a dry run.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{GetParams, PostParams};
use maint_core::facts;
use maint_core::shutdown::admission::{self, Replacements, Trial};
use maint_core::shutdown::{Plan, Warning};

use super::{MAX_REQUESTS, Shutdowns};
use crate::client::api;

impl Shutdowns<'_> {
    /// The warnings about the replacements that the API server refuses, or has not admitted within this time.
    pub async fn refusals(&self, plan: &Plan<'_>, limit: Duration) -> Vec<Warning> {
        self.try_replacements(plan, limit).await.into_warnings()
    }

    /// Makes the dry runs for at most `limit`. One that the caller may not make has no result.
    pub async fn try_replacements(&self, plan: &Plan<'_>, limit: Duration) -> Replacements {
        let trials: Vec<_> = admission::samples(plan).into_iter().map(|pod| Box::pin(self.trial(pod))).collect();
        let (mut results, mut ended) = (stream::iter(trials).buffer_unordered(MAX_REQUESTS), Vec::new());
        let collect = async {
            while let Some(result) = results.next().await {
                ended.push(result.unwrap_or(Trial::Unknown));
            }
        };

        // A trial that has not ended counts as unknown.
        let _ = self.requests().clock.timeout(limit, Box::pin(collect)).await;
        Replacements::from_trials(plan, ended)
    }

    /// Returns `None` if a request fails without the API server's verdict.
    async fn trial(&self, pod: &facts::Pod) -> Option<Trial> {
        let (calls, pods) = (&self.requests().calls, api::namespaced::<Pod>(&pod.metadata.namespace));
        let stored = calls.read(pods.get(&pod.metadata.name, &GetParams::default()).ok()?).await.ok()?;

        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        let request = pods.create(&dry_run, api::body(&admission::replacement(&stored)).ok()?).ok()?;
        match calls.call(request).await {
            Ok(_) => Some(Trial::Passed),
            Err(error) => Some(admission::rejected(pod, error.rejection()?)),
        }
    }
}

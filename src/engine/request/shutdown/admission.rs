//! Creates a replacement for each workload of a plan as a dry run.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{GetParams, PostParams};
use maint_core::facts;
use maint_core::shutdown::{Plan, Warning, admission};

use super::{MAX_REQUESTS, Shutdowns};
use crate::client::api;

impl Shutdowns<'_> {
    /// The warnings about the replacements that the API server refuses within this time.
    pub async fn refusals(&self, plan: &Plan<'_>, limit: Duration) -> Vec<Warning> {
        let trials: Vec<_> = admission::samples(plan).into_iter().map(|pod| Box::pin(self.refusal(pod))).collect();
        let (mut results, mut found) = (stream::iter(trials).buffer_unordered(MAX_REQUESTS), Vec::new());
        let collect = async {
            while let Some(result) = results.next().await {
                found.extend(result);
            }
        };

        if self.requests().clock.timeout(limit, Box::pin(collect)).await.is_err() {
            found.push(Warning::new(
                "it is unknown whether the API server admits the replacements of all pods".to_owned(),
            ));
        }
        found.sort_by_key(ToString::to_string);
        found
    }

    async fn refusal(&self, pod: &facts::Pod) -> Option<Warning> {
        let (calls, pods) = (&self.requests().calls, api::namespaced::<Pod>(&pod.metadata.namespace));
        let stored = calls.read(pods.get(&pod.metadata.name, &GetParams::default()).ok()?).await.ok()?;

        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        let request = pods.create(&dry_run, api::body(&admission::replacement(&stored)).ok()?).ok()?;
        admission::warning(pod, calls.call(request).await.err()?.rejection()?)
    }
}

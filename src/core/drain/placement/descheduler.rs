//! Recognizes the descheduler. With its chart's policy, it evicts the pods of a cordoned node, also those that were to stay.

use crate::facts::{Facts, Metadata};

const NAME: &str = "descheduler";

/// What can happen to a pod that stays, and how to prevent it. maint does not read the descheduler's policy.
pub const DESCHEDULER_RISK: &str = "can be evicted by the descheduler while its node is cordoned, unless the descheduler's \
                                    excludedTaints has node.kubernetes.io/unschedulable";

/// Whether it runs in the cluster, as a Deployment or from a CronJob.
pub fn has_descheduler(facts: &Facts) -> bool {
    let mut pods = facts.target_pods.valid().chain(facts.other_pods.valid());

    facts.jobs.valid().any(|job| is_named_after_it(&job.metadata))
        || facts.replica_sets.valid().any(|set| set.replicas > 0 && is_named_after_it(&set.metadata))
        || pods
            .any(|pod| pod.node_content.all_images().any(|image| image.split(['/', ':', '@']).any(|part| part == NAME)))
}

fn is_named_after_it(metadata: &Metadata) -> bool {
    metadata.name.split('-').any(|word| word == NAME)
}

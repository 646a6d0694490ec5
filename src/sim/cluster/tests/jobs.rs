//! Tests of the Job controller.

use super::*;
use crate::cluster::jobs::BACKUP;

#[tokio::test(start_paused = true)]
async fn the_next_pod_of_a_job_has_another_name_and_ends_with_the_job() {
    let harness = Harness::new(1);
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": BACKUP, "namespace": "default"},
        "spec": {"template": {"spec": {"containers": [{"name": "main", "image": "backup"}]}}}});
    harness.with(|_, inner, now| inner.store.seed(job, now));
    harness.run_for(30).await;
    let first = harness.pods(BACKUP).remove(0);

    harness.with(|_, inner, _| inner.store.remove(&ObjectKey::pod("default", object::name(&first))));
    harness.run_for(30).await;
    let pods = harness.pods(BACKUP);
    assert_eq!(pods.len(), 1);
    assert_ne!(object::name(&pods[0]), object::name(&first));

    harness.with(|_, inner, _| inner.store.remove(&ObjectKey::new("batch", "jobs", "default", BACKUP)));
    harness.run_for(60).await;
    assert!(harness.pods(BACKUP).is_empty());
}

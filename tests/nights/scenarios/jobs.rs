//! Scenarios with a backup that is running on the target.

use super::inject::home_apps::backup;
use super::scenario::SUCCESS;
use super::{Person, Plan, Scenario, Transport, simulate};
use crate::apiserver::object;
use crate::cluster::jobs::has_ended;
use crate::invariants::views::{changes, label};

pub(crate) const RUNNING_BACKUP: Scenario = Scenario {
    name: "running-backup",
    prepare: |inner, now| {
        inner.store.seed(backup(120), now);
    },
    script: |sim| Box::pin(async { Person::new(sim, "person").request("reboot", "pod", false).await }),
    ..SUCCESS
};

const ENDLESS_BACKUP: Scenario = Scenario {
    name: "endless-backup",
    prepare: |inner, now| {
        inner.store.seed(backup(86_400), now);
    },
    script: |sim| {
        Box::pin(async {
            Person::new(sim, "person").request("reboot", "pod", false).await;
            crate::clock::sleep(std::time::Duration::from_secs(300)).await;
            super::inject::kill_replicas(sim);
        })
    },
    ..SUCCESS
};

#[test]
fn a_backup_finishes_or_is_named() {
    for (scenario, finishes) in [(&RUNNING_BACKUP, true), (&ENDLESS_BACKUP, false)] {
        let plan = Plan { seed: 1, ..Plan::default() };
        let result = crate::sample::block_on(simulate(Transport::Typed, scenario, &plan));
        assert_eq!(result.violations, [], "{}", result.details());
        assert_eq!(result.end.phase, "Succeeded", "{}", result.details());

        let versions = |group, resource| {
            let all = result.history.steps.iter().flat_map(move |step| changes(step, group, resource));
            all.filter_map(|change| change.after.as_deref())
        };
        let has_finished = versions("batch", "jobs").any(|job| object::is_true(job, "Complete"));
        let is_evicted = versions("", "pods")
            .any(|pod| label(pod, "app") == Some("backup") && object::is_deleting(pod) && !has_ended(pod));
        assert_eq!((has_finished, is_evicted), (finishes, !finishes), "{}", result.details());
    }
}

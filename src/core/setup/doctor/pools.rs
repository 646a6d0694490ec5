//! Compares the pools and limits with the cluster, for family `configuration`.

use super::CheckResult;
use crate::api::Status;
use crate::code;
use crate::config::{Pool, Settings};
use crate::facts::Facts;
use crate::kured::Flag;
use crate::scheduling::fleet::{Fleet, kured_concurrency};
use crate::text::count;

pub(super) fn check(facts: &Facts, settings: &Settings) -> Vec<CheckResult> {
    if !settings.is_parallel() || facts.nodes.known().is_none() {
        return Vec::new();
    }
    let fleet = Fleet::from_facts(facts, settings);
    let mut results: Vec<CheckResult> = settings.pools.iter().map(|pool| check_pool(pool, &fleet)).collect();

    let limit = fleet.total_limit();
    if let Some(slots) = kured_concurrency(facts)
        && u32::try_from(slots).is_ok_and(|slots| slots < limit)
    {
        let message = format!("the limits allow {limit} runs at once, but kured's --concurrency allows {slots}");
        let daemon_sets: Vec<_> = facts.daemon_sets.valid().collect();
        let place = super::lock::places(&daemon_sets, Flag::Concurrency);
        results.push(CheckResult::new(Status::Warn, None, message).help(format!("set {place}: {limit}")));
    }
    results
}

fn check_pool(pool: &Pool, fleet: &Fleet<'_>) -> CheckResult {
    match fleet.size(pool) {
        0 => CheckResult::new(Status::Warn, None, format!("pool {} has no nodes", pool.name)).help(format!(
            "compare its selector, and those of the pools before it, with {}",
            code!("kubectl get nodes --show-labels")
        )),
        size => CheckResult::pass(format!(
            "pool {} has {}, and a limit of {}",
            pool.name,
            count(size, "node"),
            fleet.describe_limit(pool)
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scheduling::fleet::testing::{settings, world};

    #[test]
    fn reports_empty_pools_and_kureds_lower_limit() {
        let facts = world(&["a1", "a2"]).with_kured().case().facts;
        let pools = "pools = [{ name = 'gpu', selector = 'gpu' }, { name = 'all', max_unavailable = '40%' }]";
        let messages: Vec<String> = check(&facts, &settings(pools)).into_iter().map(|check| check.message).collect();
        let expected = [
            "pool gpu has no nodes",
            "pool all has 5 nodes, and a limit of 2 (40% of 5)",
            "the limits allow 2 runs at once, but kured's --concurrency allows 1",
        ];
        assert_eq!(messages, expected);
        assert!(check(&facts, &settings("")).is_empty());
    }
}

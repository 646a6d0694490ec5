//! Checks the databases that `[[databases]]` selects by pod labels.

use std::collections::BTreeMap;

use crate::api::{Evidence, GateId, Moment, Reason, SourceId, Status, Strategy, Subject};
use crate::config::Database;
use crate::facts::Pod;
use crate::gates::support::baseline;
use crate::gates::support::listing::read_built_in;
use crate::gates::support::parallel::OtherRuns;
use crate::gates::{Check, GateInput, Problem};
use crate::scheduling::fleet::database_group;

const READY: &str = "Ready instances";
const ELSEWHERE: &str = "Ready instances on other nodes";

/// Checks every configured database.
pub(super) fn check<'a>(check: &mut Check<'a>, input: &'a GateInput<'a>) {
    if input.settings.databases.is_empty() {
        return;
    }
    let pods = read_built_in(check, SourceId::DatabasePods, &input.facts.database_pods);
    let Some(pods) = pods.filter(|pods| pods.complete) else { return };
    let other_runs = OtherRuns::from_input(input);
    for database in &input.settings.databases {
        let selected_pods = pods.items.iter().copied().filter(|pod| {
            let selected = database.selects(&pod.metadata.namespace, &pod.metadata.labels);
            // Helm charts give their backup Jobs the labels of the database.
            selected && !pod.is_controlled_by("Job") && !pod.is_finished()
        });
        // Deduplicate by name, because a pod that two entries select is listed twice.
        let instances: BTreeMap<&String, &Pod> = selected_pods.map(|pod| (&pod.metadata.name, pod)).collect();
        let is_here = instances.values().any(|pod| pod.node_name.as_deref() == Some(input.target));
        if !is_here && other_runs.members(&database_group(database)) > 0 {
            continue;
        }
        check_database(check, input, database, &instances.into_values().collect::<Vec<_>>());
    }
}

fn check_database(check: &mut Check<'_>, input: &GateInput<'_>, database: &Database, pods: &[&Pod]) {
    let (object, all) = (Subject::verbatim(database_group(database)), database.instances);
    if pods.is_empty() && input.moment == Moment::Start {
        // A typo in the labels would otherwise silently protect nothing.
        let message = format!("{object} matches no pods; check its entry under [[databases]]");
        check.unknown(Reason::DatabaseIncomplete, message, Evidence::new(&object, READY, "0", format!(">= {all}")));
        return;
    }
    let is_here = |pod: &&Pod| pod.node_name.as_deref() == Some(input.target);
    let ready = pods.iter().filter(|pod| pod.is_ready()).count();
    let goes_down = input.strategy == Strategy::Drain && pods.iter().all(|pod| is_here(pod) || !pod.is_ready());
    let before = |field: &str| count_at_start(input, &object, field);
    let (blocks, reason, field, count, wanted) = match input.moment {
        Moment::Start if ready < all => (pods.iter().any(is_here), Reason::DatabaseIncomplete, READY, ready, all),
        Moment::Start if goes_down => (false, Reason::DatabaseGoesDown, ELSEWHERE, 0, 1),
        Moment::Handover if goes_down && all > 1 => {
            let known_at_start = before(ELSEWHERE).is_some() || before(READY) == Some(0);
            (!known_at_start, Reason::DatabaseIncomplete, ELSEWHERE, 0, 1)
        }
        Moment::Settle if ready < all => {
            (before(READY).is_none_or(|then| ready < then), Reason::DatabaseIncomplete, READY, ready, all)
        }
        _ => return,
    };
    let message = format!("{object} has too few {field}: expected {wanted}, found {count}");
    let evidence = Evidence::new(&object, field, count.to_string(), format!(">= {wanted}"));
    check.push(Problem::new(if blocks { Status::Block } else { Status::Warn }, reason, message, evidence));
}

/// The count in the baseline, if it was already too low at the start.
fn count_at_start(input: &GateInput<'_>, object: &Subject, field: &str) -> Option<usize> {
    baseline::count(
        baseline::evidence_of(input, GateId::Databases).find(|then| then.object == *object && then.field == field)?,
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::GATE;
    use super::*;
    use crate::config::Settings;
    use crate::facts::Observation;
    use crate::gates::RunContext;
    use crate::gates::testing::{Case, World};
    use crate::testing::pod;

    /// A database of three instances. Each digit is a Ready pod on that worker, and `x` is an unready pod on the
    /// target. Every pod is listed twice.
    fn case(hosts: &str) -> Case {
        let mut world = World::healthy();
        for (index, location) in hosts.char_indices() {
            let mut pod = pod(&format!("db-{index}"));
            match location {
                'x' => pod["status"]["conditions"] = json!([]),
                _ => pod["spec"]["nodeName"] = json!(format!("worker{location}")),
            }
            world.of(SourceId::DatabasePods).extend([pod.clone(), pod]);
        }
        let text = "databases = [{ namespace = 'shop', pods = 'app=web', instances = 3 }]";
        Case { settings: Settings::parse(text, "f").expect("settings"), ..world.case() }
    }

    #[test]
    fn ready_pods_are_counted_at_each_moment() {
        // Pods at the start, pods later, the later moment, and the two expected statuses.
        let rows = [
            ("123", "13", Moment::Handover, Status::Pass, Status::Pass),
            ("123", "", Moment::Handover, Status::Pass, Status::Block),
            ("222", "", Moment::Handover, Status::Warn, Status::Warn),
            ("", "", Moment::Handover, Status::Unknown, Status::Warn),
            ("123", "1x3", Moment::Settle, Status::Pass, Status::Block),
            ("12", "123", Moment::Settle, Status::Block, Status::Pass),
            ("13", "13", Moment::Settle, Status::Warn, Status::Warn),
            ("13", "1", Moment::Settle, Status::Warn, Status::Block),
        ];
        for (before, later, moment, first, second) in rows {
            let start = case(before).evaluate(&GATE);
            assert_eq!(start.status, first, "{before}: {start:?}");
            let run = Some(RunContext { baseline: vec![start], ..RunContext::default() });
            let finding = Case { moment, run, ..case(later) }.evaluate(&GATE);
            assert_eq!(finding.status, second, "{before}, then {later}: {finding:?}");
        }
    }

    #[test]
    fn pods_that_were_not_read_are_unknown() {
        let mut case = case("123");
        case.facts.database_pods = Observation::NotQueried;
        assert_eq!(case.evaluate(&GATE).status, Status::Unknown);
    }
}

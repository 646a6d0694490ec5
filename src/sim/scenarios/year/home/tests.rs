//! Each problem alone for a few days, and three whole years. `--nocapture` shows the messages and commands.

use super::figures::FIGURES;
use super::{Episode, Problem};
use crate::batch::SimulationCase;
use crate::faults::Family;
use crate::sample;
use crate::scenarios::year::{Period, Site, YearResult, simulate, simulate_episode};
use crate::scenarios::{Plan, Transport};

fn assert_passed(result: &YearResult) {
    assert!(result.has_passed(), "{:#?}\n{:#?}", result.violations, result.problems);
}

/// Together they take minutes in a debug build, so they run only with `MAINT_TEST_FULL=1`.
fn check(episode: Episode) {
    if !sample::is_full() {
        return;
    }

    let result = sample::block_on(simulate_episode(episode, &Plan { seed: 1, ..Plan::default() }));
    println!("{}", result.details());
    assert_passed(&result);
}

/// A test for each problem, with the days after which all nodes must have rebooted.
macro_rules! episodes {
    ($($name:ident: $problem:ident, $days:literal;)*) => {$(
        #[test]
        #[ignore = "long"]
        fn $name() {
            check(Episode { problem: Problem::$problem, days: $days, is_away: false });
        }
    )*};
}

episodes! {
    repaired_app_ends_the_hold: RepairedApp, 2;
    abandoned_app_stops_reboots_for_a_day: AbandonedApp, 4;
    broken_app_is_accepted_once: AcceptedApp, 3;
    bad_rollout_stops_reboots_for_a_day: BadRollout, 3;
    broken_daemon_set_is_accepted_once: BrokenDaemonSet, 3;
    deleted_tag_is_alerted: DeletedTag, 9;
    hung_apt_is_alerted: HungApt, 9;
    crash_loop_with_budget_starts_no_drain: CrashLoopWithBudget, 3;
    bare_pod_is_alerted_once: BarePod, 2;
    retrying_chart_needs_no_command: RetryingChart, 3;
    removed_disk_needs_no_command: RemovedDisk, 3;
    power_cut_is_alerted_once: PowerCut, 3;
    late_boot_is_alerted_once: LateBoot, 2;
    bad_kernel_holds_until_its_repair: BadKernel, 5;
    bad_kernel_after_a_move_holds_until_its_repair: BadKernelAfterMove, 5;
}

/// Runs only with `MAINT_SIM_HOME_SEEDS`, which `.ci/run year` sets.
#[test]
#[ignore = "long"]
fn whole_years_meet_the_targets() {
    let Ok(seeds) = std::env::var("MAINT_SIM_HOME_SEEDS") else { return };
    let results = sample::map_in_parallel(seeds.split(' '), |seed| {
        let seed = seed.parse().expect("a seed");
        assert_eq!(Site::of(seed), Site::Home, "{seed} is not a multiple of 3");
        let plan = SimulationCase::within(Some(Family::Year), seed).year();
        let result = sample::block_on(simulate(Transport::Typed, Site::Home, &Period::ALL, &plan));
        println!("seed {seed}\n{}\n{:?}\n{:?}", result.details(), result.violations, result.problems);
        result
    });

    for (name, _) in FIGURES {
        // A year that a failed check has ended early may lack a figure.
        if let Some(worst) = results.iter().filter_map(|result| result.figures.get(name)).max() {
            println!("figure year.{name} {worst} count");
        }
    }
    results.iter().for_each(assert_passed);
}

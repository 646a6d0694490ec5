//! Each problem alone for a few days, the pairs, and three whole years. `--nocapture` shows the messages and commands.

use super::figures::{ALERT_CHARACTERS, CALLS, CHAT_FIGURES, FIGURES};
use super::{Episode, Problem, State};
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

    assert_passed(&run_alone(episode));
}

fn run_alone(episode: Episode) -> YearResult {
    let result = sample::block_on(simulate_episode(episode, &Plan { seed: 1, ..Plan::default() }));
    println!("{}", result.details());
    result
}

/// A test for each problem, with the days after which all nodes must have rebooted.
macro_rules! episodes {
    ($($name:ident: $problem:ident, $days:literal;)*) => {$(
        #[test]
        #[ignore = "long"]
        fn $name() {
            check(Episode::new(Problem::$problem, $days));
        }
    )*};
}

episodes! {
    repaired_app_ends_the_hold: RepairedApp, 2;
    abandoned_app_stops_reboots_for_a_day: AbandonedApp, 4;
    broken_app_is_accepted_once: AcceptedApp, 3;
    bad_rollout_stops_reboots_for_a_day: BadRollout, 3;
    broken_daemon_set_is_accepted_again_for_its_last_pod: BrokenDaemonSet, 4;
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
    crash_before_the_next_drain_rolls_that_back: CrashBeforeNextDrain, 5;
    unbootable_kernel_reaches_no_second_node: UnbootableKernel, 6;
}

/// The alerts and reminders that a seed's year may have, which are those of release 0.6.0.
const MOST_CALLS: [(u64, u64); 3] = [(3, 32), (6, 37), (9, 53)];

fn run_year(seed: u64) -> YearResult {
    assert_eq!(Site::of(seed), Site::Home, "{seed} is not a multiple of 3");
    let plan = SimulationCase::within(Some(Family::Year), seed).year();
    let mut result = sample::block_on(simulate(Transport::Typed, Site::Home, &Period::ALL, &plan));

    let calls = result.figures.get(CALLS).copied().unwrap_or_default();
    if let Some((_, most)) = MOST_CALLS.into_iter().find(|(known, most)| *known == seed && calls > *most) {
        result.problems.push(format!("{CALLS} is {calls}, and its target is at most {most}"));
    }
    println!("seed {seed}\n{}\n{:?}\n{:?}", result.details(), result.violations, result.problems);
    println!("figure chat.{CALLS}.seed{seed} {calls} count");
    result
}

/// Each problem in each state. `MAINT_SIM_PAIRS` keeps those whose name contains one of its words.
fn run_pairs() -> Vec<YearResult> {
    let filter = std::env::var("MAINT_SIM_PAIRS").unwrap_or_default();
    let all = State::ALL.into_iter().flat_map(|state| Problem::of_pairs().map(move |problem| (state, problem)));
    // A pair's seed is its position, which the later ones do not change.
    let later = State::ALL.into_iter().flat_map(|state| Problem::AFTER_REBOOT.map(|problem| (state, problem)));
    let accepted = State::ALL.map(|state| (state, Problem::AcceptedRelapse));
    let named = (1..)
        .zip(all.chain(later).chain(accepted))
        .map(|(seed, (state, problem))| (seed, format!("{state:?}+{problem:?}"), state, problem));
    let selected = named.filter(|(_, name, ..)| filter.split(' ').any(|word| name.contains(word)));

    sample::map_in_parallel(selected, |(seed, name, state, problem)| {
        let plan = Plan { seed, ..Plan::default() };
        let result = sample::block_on(simulate_episode(Episode::pair(state, problem), &plan));
        println!("pair {name}\n{}\n{:?}\n{:?}", result.details(), result.violations, result.problems);
        result
    })
}

/// Runs only with `MAINT_SIM_HOME_SEEDS`, which `.ci/run year` sets.
#[test]
#[ignore = "long"]
fn whole_years_and_pairs_meet_the_targets() {
    let Ok(seeds) = std::env::var("MAINT_SIM_HOME_SEEDS") else { return };
    let mut years = sample::map_in_parallel(seeds.split_whitespace(), |seed| run_year(seed.parse().expect("a seed")));
    let stories = [Problem::CrashBeforeNextDrain, Problem::UnbootableKernel].map(|problem| Episode::new(problem, 6));
    years.extend(sample::map_in_parallel(stories.into_iter(), run_alone));
    let pairs = run_pairs();

    for (name, _) in FIGURES {
        // A year that a failed check has ended early may lack a figure.
        if let Some(worst) = years.iter().filter_map(|result| result.figures.get(name)).max() {
            println!("figure year.{name} {worst} count");
        }
    }
    for (name, _) in CHAT_FIGURES {
        let values = years.iter().chain(&pairs).filter_map(|result| result.figures.get(name).copied());
        let value: u64 = if name == ALERT_CHARACTERS { values.max().unwrap_or(0) } else { values.sum() };
        println!("figure chat.{name} {value} count");
    }
    years.iter().chain(&pairs).for_each(assert_passed);
}

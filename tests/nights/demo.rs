//! Checks that every demo scenario has the expected result and output, keeps the invariants, and is the same at every
//! speed.

use std::io;

use jiff::Timestamp;
use maint_sim::demo::pace::Pace;
use maint_sim::demo::{DEMO_SCENARIOS, Demo, DemoOutput, DemoScenario, Line, Outcome, StoryLine, runtime};

use crate::invariants::{Rules, Violation};
use crate::scenarios::kured::NODES;
use crate::scenarios::{runner, start_time};

/// Collects all output lines.
#[derive(Default)]
struct Collector(Vec<Line>, Vec<StoryLine>);

impl DemoOutput for Collector {
    fn line(&mut self, line: &Line) -> io::Result<()> {
        self.0.push(line.clone());
        Ok(())
    }

    fn story(&mut self, line: &StoryLine) -> io::Result<()> {
        self.1.push(line.clone());
        Ok(())
    }

    fn live(&mut self, _: Timestamp, _: &str) -> io::Result<()> {
        Ok(())
    }

    async fn finished(&mut self, _: &Outcome) -> io::Result<()> {
        Ok(())
    }
}

/// A finished demo.
struct Night {
    outcome: Outcome,
    lines: Vec<Line>,
    story: Vec<StoryLine>,
    violations: Vec<Violation>,
    /// The hash of the trace.
    hash: u64,
}

fn run_demo(scenario: &DemoScenario, pace: Pace) -> Night {
    runtime().expect("a runtime").block_on(async {
        let mut collector = Collector::default();
        let demo = Demo::new(scenario, start_time(), pace, None);
        let outcome = Box::pin(demo.run(&mut collector)).await.expect("the output does not fail");

        let installation = demo.installation();
        let history = runner::history(installation, outcome.baseline.objects.clone(), outcome.steps.clone());
        let violations = runner::violations(installation, Rules::of(demo.settings(), outcome.baseline.at), &history);
        let hash = installation.cluster.lock().trace.hash();
        Night { outcome, lines: collector.0, story: collector.1, violations, hash }
    })
}

fn text(lines: &[Line]) -> String {
    let shown =
        |line: &Line| format!("{} {:?} {} {}", line.at.strftime("%H:%M:%S"), line.source, line.label, line.text);
    lines.iter().map(shown).collect::<Vec<_>>().join("\n")
}

/// The story fits the screen, names each run as the report does, and explains a night in which nodes only wait.
fn check_story(name: &str, story: &[StoryLine], outcome: &Outcome) {
    // The time and the subject take 13 of 80 columns, and wrapping wastes some. The first and last lines are fixed.
    let rows: usize = story.iter().map(|line| line.text.len().div_ceil(55)).sum();
    assert!(rows + 2 <= 25, "{name}: {story:#?}");
    let told = |subject: &str, part: &str| story.iter().any(|line| line.subject == subject && line.text.contains(part));
    let report = outcome.report.as_ref().and_then(|report| report.status.as_ref()).expect("a report");
    for node in NODES {
        let run = report.runs.iter().rfind(|run| run.node == node);
        let is_verified = run.is_some_and(|run| run.phase == maint_core::api::Phase::Succeeded);
        assert_eq!(told(node, "kernel 6.12.0 -> 6.12.4"), is_verified, "{name}, {node}: {story:#?}");
        assert_eq!(told(node, "HELD"), run.is_some_and(|run| run.was_held), "{name}, {node}: {story:#?}");
        assert!(told("done", node), "{name}, {node}: {story:#?}");
    }
    assert!(!report.runs.is_empty() || told("wait", "The window is open, but "), "{name}: {story:#?}");
}

#[test]
#[ignore = "long"]
fn every_scenario_has_the_expected_result_and_output() {
    let scenarios = DEMO_SCENARIOS.iter().rev().take(crate::sample::pick(1, 2, DEMO_SCENARIOS.len()));
    let failures = crate::sample::map_in_parallel(scenarios, |scenario| {
        let Night { outcome, lines, story, violations, .. } = run_demo(scenario, Pace::Unlimited);
        check_story(scenario.name, &story, &outcome);
        let (name, lasted) = (scenario.name, outcome.at.duration_since(start_time()));
        println!("{name}: {} virtual seconds, {} lines", lasted.as_secs(), lines.len());
        let found = &outcome.differences;
        let has_failed = !found.is_empty() || !violations.is_empty() || lasted > scenario.max_duration();
        has_failed.then(|| format!("{name} {lasted:?}: {found:#?}\n{violations:#?}\n{}", text(&lines)))
    });
    let failures: Vec<String> = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// To print a scenario: `MAINT_DEMO=night cargo test -p maint-nights same_at_every_speed -- --include-ignored --nocapture`.
#[test]
#[ignore = "long"]
fn scenario_is_the_same_at_every_speed() {
    let name = std::env::var("MAINT_DEMO").unwrap_or_else(|_| "rebuild-all-night".to_owned());
    let scenario = DemoScenario::named(&name).expect("a known scenario");
    let night = run_demo(scenario, Pace::Unlimited);
    println!("{}", text(&night.lines));
    let paced = run_demo(scenario, Pace::Speed(1500.0));
    assert_eq!(text(&paced.lines), text(&night.lines));
    assert_eq!(paced.story, night.story);
    assert_eq!(paced.hash, night.hash);
    assert_eq!(night.violations, []);
}

//! Checks that every demo scenario has the expected result and output, and is the same at every speed.

use super::*;

/// Collects all output lines.
#[derive(Default)]
struct Collector(Vec<Line>);

impl DemoOutput for Collector {
    fn line(&mut self, line: &Line) -> io::Result<()> {
        self.0.push(line.clone());
        Ok(())
    }

    fn live(&mut self, _: Timestamp, _: &str) -> io::Result<()> {
        Ok(())
    }

    async fn finished(&mut self, _: &Outcome) -> io::Result<()> {
        Ok(())
    }
}

fn start_time() -> Timestamp {
    "2026-11-30T02:00:00Z".parse().expect("a time")
}

fn run_demo(scenario: &DemoScenario, begin: Timestamp, pace: Pace) -> (Outcome, Vec<Line>) {
    runtime().expect("a runtime").block_on(async {
        let mut collector = Collector::default();
        let outcome =
            Demo::new(scenario, begin, pace, None).run(&mut collector).await.expect("the output does not fail");
        (outcome, collector.0)
    })
}

fn text(lines: &[Line]) -> String {
    let shown =
        |line: &Line| format!("{} {:?} {} {}", line.at.strftime("%H:%M:%S"), line.source, line.label, line.text);
    lines.iter().map(shown).collect::<Vec<_>>().join("\n")
}

#[test]
fn every_scenario_has_the_expected_result_and_output() {
    let scenarios = DEMO_SCENARIOS.iter().rev().take(crate::sample::or_full(2, DEMO_SCENARIOS.len()));
    let failures = crate::sample::map_in_parallel(scenarios, |scenario| {
        let (outcome, lines) = run_demo(scenario, start_time(), Pace::Unlimited);
        let (name, lasted) = (scenario.name, outcome.at.duration_since(start_time()));
        println!("{name}: {} virtual seconds, {} lines", lasted.as_secs(), lines.len());
        let (found, result) = (&outcome.differences, &outcome.simulation);
        (!found.is_empty() || lasted > scenario.max_duration()).then(|| {
            format!("{name} {lasted:?}: {found:#?}\n{:#?}\n{}\n{}", result.violations, text(&lines), result.details())
        })
    });
    let failures: Vec<String> = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// To print a scenario: `MAINT_DEMO=night cargo test -p maint-sim same_at_every_speed -- --nocapture`.
#[test]
fn scenario_is_the_same_at_every_speed() {
    let name = std::env::var("MAINT_DEMO").unwrap_or_else(|_| "rebuild-all-night".to_owned());
    let scenario = DemoScenario::named(&name).expect("a known scenario");
    let (outcome, lines) = run_demo(scenario, start_time(), Pace::Unlimited);
    println!("{}", text(&lines));
    let (paced, paced_lines) = run_demo(scenario, start_time(), Pace::Speed(1500.0));
    assert_eq!(text(&paced_lines), text(&lines));
    assert_eq!(paced.simulation.hash, outcome.simulation.hash);
}

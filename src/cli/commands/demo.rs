//! `maint demo`: simulates one night on an in-memory cluster and prints the events as they happen. Needs no cluster.
//!
//! The simulation has its own runtime and clock, so the result is the same at every speed.

mod files;
mod screen;

use std::fmt::Write as _;
use std::net::{SocketAddr, TcpListener};

use anyhow::Context as _;
use clap::Args;
use clap::builder::PossibleValuesParser;
use maint_core::api::names;
use maint_core::config::Settings;
use maint_core::jiff::Timestamp;
use maint_engine::client::{AccessOptions, install_crypto_provider};
use maint_engine::runtime::Clock;
use maint_sim::demo::listeners::Listeners;
use maint_sim::demo::pace::Pace;
use maint_sim::demo::{self, DEMO_SCENARIOS, Demo as Night, DemoScenario, Outcome};
use serde_json::json;

use crate::cli::interrupt::Interrupts;
use crate::cli::page::{self, Page};
use crate::cli::{Common, Exit, Failure, Output, terminal};
use files::Files;
use screen::Screen;

/// Simulated seconds per real second. At this speed the default scenario's 26 minutes take about half a minute.
const DEFAULT_SPEED: &str = "45";
/// From half of real time to faster than any machine can run.
const SPEED_RANGE: (f64, f64) = (0.5, 100_000.0);

/// Arguments of `demo`.
#[derive(Debug, Args)]
#[command(after_long_help = scenario_help())]
pub struct Demo {
    /// Scenario to run (--help lists them)
    #[arg(long, value_name = "NAME", default_value = DEMO_SCENARIOS[0].name, hide_possible_values = true,
        value_parser = PossibleValuesParser::new(DEMO_SCENARIOS.iter().map(|story| story.name)))]
    scenario: String,
    /// Simulated seconds per real second, from 0.5 to 100000
    #[arg(long, value_name = "FACTOR", default_value = DEFAULT_SPEED, value_parser = parse_speed)]
    speed: f64,
    /// Expose the simulated cluster to kubectl and maint, with a status page, until Ctrl-C. The scenario then ends at the current time
    /// instead of starting at 02:00
    #[arg(long)]
    serve: bool,
}

fn parse_speed(text: &str) -> Result<f64, String> {
    let (least, most) = SPEED_RANGE;
    match text.parse::<f64>() {
        Ok(speed) if (least..=most).contains(&speed) => Ok(speed),
        _ => Err(format!("expected a number from {least} to {most}")),
    }
}

/// The list of scenarios shown below `--help`.
fn scenario_help() -> String {
    let width = DEMO_SCENARIOS.iter().map(|scenario| scenario.name.len()).max().unwrap_or_default();
    let mut text = "With -v, the demo prints every step instead of its summary.\n\nScenarios:\n".to_owned();
    for scenario in DEMO_SCENARIOS {
        let _ = writeln!(text, "  {:width$}  {}", scenario.name, scenario.summary);
    }
    text
}

impl Demo {
    /// Runs the scenario. Exits with 0 if it ends as expected.
    /// Fails if it does not.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        install_crypto_provider();
        let scenario = DemoScenario::named(&self.scenario).context("unknown scenario")?;
        let now = Clock::real().now();
        let start = if self.serve { truncate_to_minute(now - scenario.max_duration()) } else { last_two_o_clock(now) };
        let pace = Pace::Speed(self.speed);
        let listener = if self.serve { Some(Listeners::new()?) } else { None };
        let mut screen = Screen::new(common);
        // The simulation has its own clock, so it needs its own thread.
        let task = tokio::task::spawn_blocking(move || -> anyhow::Result<Outcome> {
            let runtime = demo::runtime().context("cannot create a runtime for the simulation")?;
            let outcome = runtime.block_on(async {
                let simulation = Night::new(scenario, start, pace, listener.as_ref());
                screen.print_intro(scenario, &simulation.opening(), start)?;
                let _served = match &listener {
                    Some(listener) => {
                        let files = Files::write(listener, simulation.settings())?;
                        let page = start_page(&files, simulation.settings(), &screen)?;
                        Some((screen.print_access(files, page.address)?, page))
                    }
                    None => None,
                };
                let mut interrupts = Interrupts::listen()?;
                tokio::select! {
                    biased;
                    // After the scenario has finished, Ctrl-C only stops serving and the outcome still counts.
                    outcome = simulation.run(&mut screen) => Ok::<_, anyhow::Error>(Some(outcome?)),
                    () = interrupts.next() => Ok(None),
                }
            })?;
            screen.clear()?;
            let failure =
                || Failure { exit: Exit::Interrupted, text: "interrupted before the scenario finished".to_owned() };
            Ok(outcome.ok_or_else(failure)?)
        });
        let outcome = task.await??;
        conclude(common, scenario, &outcome)
    }
}

/// Serves the status page on its default address, or else on a free port.
fn start_page(files: &Files, settings: &Settings, screen: &Screen) -> anyhow::Result<Page> {
    let addresses = [page::DEFAULT_ADDRESS, SocketAddr::new(page::DEFAULT_ADDRESS.ip(), 0)];
    let listener = TcpListener::bind(addresses.as_slice()).context("cannot listen for the status page")?;
    let access = AccessOptions { kubeconfig: Some(files.kubeconfig()), ..AccessOptions::default() };
    let source = page::Source { access, settings: settings.clone(), simulated: Some(screen.time()) };
    Ok(Page::start(listener, source, Vec::new())?)
}

/// Prints the JSON document if requested, and fails if the outcome differs from the expected one.
fn conclude(common: &Common, scenario: &DemoScenario, outcome: &Outcome) -> anyhow::Result<Exit> {
    if common.output == Output::Json {
        terminal::json(&json!({
            "apiVersion": names::OUTPUT_API_VERSION,
            "kind": "Demo",
            "scenario": scenario.name,
            "endedAsItShould": outcome.differences.is_empty(),
            "differences": outcome.differences,
            "report": outcome.report,
        }))?;
    }
    if outcome.differences.is_empty() {
        return Ok(Exit::Success);
    }
    let mut text = format!("scenario `{}` did not end as expected:", scenario.name);
    for difference in &outcome.differences {
        let _ = write!(text, "\n  {difference}");
    }
    anyhow::bail!(text)
}

fn truncate_to_minute(at: Timestamp) -> Timestamp {
    Timestamp::from_second(at.as_second().div_euclid(60) * 60).unwrap_or(at)
}

/// The most recent 02:00 UTC.
fn last_two_o_clock(now: Timestamp) -> Timestamp {
    let day = 86_400;
    let second = (now.as_second() - 7_200).div_euclid(day) * day + 7_200;
    Timestamp::from_second(second).unwrap_or(now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scenario_starts_at_the_last_0200_utc() {
        let at = |text: &str| text.parse::<Timestamp>().expect("a time");
        let rows = [
            ("2026-11-30T14:37:12.5Z", "2026-11-30T02:00:00Z"),
            ("2026-11-30T02:00:00Z", "2026-11-30T02:00:00Z"),
            ("2026-11-30T01:59:59Z", "2026-11-29T02:00:00Z"),
        ];
        for (now, expected) in rows {
            assert_eq!(last_two_o_clock(at(now)), at(expected), "{now}");
        }
    }

    #[test]
    fn validates_the_speed() {
        for (text, valid) in [
            ("45", true),
            ("0.5", true),
            ("100000", true),
            ("0", false),
            ("-1", false),
            ("NaN", false),
            ("fast", false),
        ] {
            assert_eq!(parse_speed(text).is_ok(), valid, "{text}");
        }
        assert!(parse_speed(DEFAULT_SPEED).is_ok());
    }

    #[test]
    fn the_help_lists_every_scenario() {
        let text = scenario_help();
        assert!(
            DEMO_SCENARIOS.iter().all(|scenario| text.contains(scenario.name) && text.contains(scenario.summary)),
            "{text}"
        );
    }
}

//! `maint config`: validates a configuration file or shows the effective settings.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Subcommand;
use maint_core::api::names;
use maint_core::config::{Blackout, ConfigErrors, Settings};
use maint_core::setup::doctor::{CheckResult, lint};
use maint_core::state::election::{InvalidTiming, LeaseTiming};
use serde_json::{Value, json};

use crate::cli::terminal::Text;
use crate::cli::time::machine_clock;
use crate::cli::{Common, Exit, Failure, Output, terminal, text_file};

/// Subcommands of `config`.
#[derive(Debug, Subcommand)]
pub enum Config {
    /// Validate a configuration file and list all errors
    Check {
        /// File to validate, or - for stdin [default: the value of --config]
        file: Option<PathBuf>,
    },
    /// Print the effective settings as TOML: those of --config, or else the leader's
    Show,
}

impl Config {
    /// Runs the subcommand.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        match self {
            Self::Check { file } => {
                let Some(path) = file.as_ref().or(common.config.as_ref()) else {
                    return Err(Failure::usage("no file to check: pass a path, or set --config or MAINT_CONFIG").into());
                };
                return check(path, common);
            }
            Self::Show => {
                let settings = common.installation_if_reachable().await?.settings;
                match common.output {
                    Output::Text => terminal::document(&settings.to_toml()?)?,
                    Output::Json => terminal::json(&terminal::of_kind(
                        "Settings",
                        json!({"settings": settings.with_effective_rules()}),
                    ))?,
                }
            }
        }
        Ok(Exit::Success)
    }
}

/// Validates a file. With `-o json`, an invalid or unreadable file also has a document.
fn check(path: &Path, common: &Common) -> anyhow::Result<Exit> {
    let parsed = load(path).and_then(|(text, settings)| {
        check_election(&settings, &text, path)?;
        Ok(settings)
    });
    let problems: Vec<CheckResult> = parsed.iter().flat_map(|settings| lint(settings, machine_clock())).collect();
    for problem in &problems {
        let mut text = Text::from(format!("warning: {}", problem.message));
        text.indent(2).lines(problem.remedy.iter().map(|line| format!("help: {line}")));
        terminal::stderr(text)?;
    }
    let warnings: Vec<&str> = problems.iter().map(|problem| problem.message.as_str()).collect();
    let blackouts: Vec<String> =
        parsed.iter().flat_map(|settings| &settings.blackouts).map(describe_blackout).collect();
    match common.output {
        Output::Text if parsed.is_ok() => {
            let mut text = Text::from(format!("{} is valid", path.display()));
            text.indent(2).lines(&blackouts);
            terminal::stdout(text)?;
        }
        Output::Text => {}
        Output::Json => terminal::json(&json!({
            "apiVersion": names::OUTPUT_API_VERSION,
            "kind": "ConfigCheck",
            "file": path.display().to_string(),
            "valid": parsed.is_ok(),
            "errors": parsed.as_ref().err().map_or_default(describe),
            "warnings": warnings,
            "blackouts": blackouts,
        }))?,
    }
    parsed.map(|_| Exit::Success).map_err(|error| render(error, common))
}

fn describe_blackout(blackout: &Blackout) -> String {
    format!("blackout {}: {} ({})", blackout.name, blackout.in_words(), blackout.zone)
}

/// Fails if `maint serve` refuses the timing. The other subcommands elect no leader, so they accept such a file.
fn check_election(settings: &Settings, text: &str, path: &Path) -> Result<(), ConfigErrors> {
    let Err(error) = LeaseTiming::try_from(&settings.election) else { return Ok(()) };
    let key = match error {
        InvalidTiming::LeaseTooShort { .. } => "election.lease_seconds",
        InvalidTiming::DeadlineTooShort { .. } => "election.retry_seconds",
    };
    let (keys, file_name) = ([key, "election.renew_deadline_seconds"], path.display().to_string());
    let help = "`maint serve` refuses these settings; remove [election] to use the defaults";
    Err(ConfigErrors::at(text, &file_name, &keys, error.to_string(), help))
}

/// The entries of `errors` in the JSON output.
fn describe(error: &anyhow::Error) -> Vec<Value> {
    let Some(all) = error.downcast_ref::<ConfigErrors>() else { return vec![json!({"message": format!("{error:#}")})] };
    let mut entries = Vec::new();
    for error in &all.errors {
        let (line, column) = all.position(error);
        entries.push(json!({"line": line, "column": column, "message": error.message, "help": error.help}));
    }
    entries
}

/// Reads a configuration file.
pub fn read(path: &Path, common: &Common) -> anyhow::Result<Settings> {
    load(path).map(|(_, settings)| settings).map_err(|error| render(error, common))
}

/// The text of a file, and its settings.
fn load(path: &Path) -> anyhow::Result<(String, Settings)> {
    let text =
        text_file::read(path, Settings::MAX_FILE_BYTES).with_context(|| format!("cannot read {}", path.display()))?;
    if path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml")
        && text.contains("configToml:")
    {
        anyhow::bail!(
            "{} has the values of the chart; pass a TOML file with the text of its configToml",
            path.display()
        );
    }
    let settings = Settings::parse_with(&text, &path.display().to_string(), &maint_engine::cel::check)?;
    maint_engine::notify::check_templates(&settings).map_err(|error| anyhow::anyhow!("{}: {error}", path.display()))?;
    Ok((text, settings))
}

/// Renders the errors of a file with the colors of stderr.
fn render(error: anyhow::Error, common: &Common) -> anyhow::Error {
    match error.downcast_ref::<ConfigErrors>() {
        Some(errors) => anyhow::anyhow!("{}", errors.render(common.colors_stderr())),
        None => error,
    }
}

//! `maint config`: validates a configuration file or shows the effective settings.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Subcommand;
use maint_core::api::names;
use maint_core::config::Settings;
use serde_json::json;

use crate::cli::{Common, Exit, Failure, Output, terminal};

/// Subcommands of `config`.
#[derive(Debug, Subcommand)]
pub enum Config {
    /// Validate a configuration file and list all errors
    Check {
        /// File to validate [default: the value of --config]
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
                for warning in read(path, common)?.warnings() {
                    terminal::stderr(&format!("warning: {warning}\n"))?;
                }
                match common.output {
                    Output::Text => terminal::stdout(&format!("{} is valid\n", path.display()))?,
                    Output::Json => {
                        let (api_version, file) = (names::OUTPUT_API_VERSION, path.display().to_string());
                        terminal::json(
                            &json!({"apiVersion": api_version, "kind": "ConfigCheck", "file": file, "valid": true}),
                        )?;
                    }
                }
            }
            Self::Show => {
                let settings = common.installation_if_reachable().await?.settings;
                match common.output {
                    Output::Text => terminal::stdout(&settings.to_toml()?)?,
                    Output::Json => {
                        let api_version = names::OUTPUT_API_VERSION;
                        terminal::json(&json!({"apiVersion": api_version, "kind": "Settings", "settings": settings}))?;
                    }
                }
            }
        }
        Ok(Exit::Success)
    }
}

/// Reads a configuration file.
pub fn read(path: &Path, common: &Common) -> anyhow::Result<Settings> {
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let settings = Settings::parse_with(&text, &path.display().to_string(), &maint_engine::cel::check)
        .map_err(|errors| anyhow::anyhow!("{}", errors.render(common.colors_stderr())))?;
    maint_engine::notify::check_templates(&settings).map_err(|error| anyhow::anyhow!("{}: {error}", path.display()))?;
    Ok(settings)
}

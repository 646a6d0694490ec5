//! Runs `maint check` and `maint matrix` against a real cluster that is healthy, has one fault, or has one unreadable
//! source.

mod blocked;
mod clear;
mod dump;
mod operators;
mod post_check;
mod unknown;
mod usage;

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::Case;
use crate::harness::Cluster;
use crate::harness::wait::Limit;

/// The slowest case has a hanging list (15s) and a hanging path (12s).
const MAINT: Limit = Limit::seconds("maint", 60);

pub fn cases() -> Vec<Case> {
    [
        clear::cases(),
        blocked::cases(),
        unknown::cases(),
        operators::cases(),
        dump::cases(),
        post_check::cases(),
        usage::cases(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// The exit code and output of one maint invocation.
#[derive(Debug)]
pub struct Run {
    pub exit: i32,
    pub stdout: String,
    stderr: String,
}

/// Runs maint in the hub with a clean environment.
pub async fn maint(cluster: &Cluster, kubeconfig: &Path, arguments: &[&str]) -> Result<Run> {
    let mut command = Command::new(cluster.maint_binary());
    command.env_clear().env("LANG", "C.UTF-8").env("KUBECONFIG", kubeconfig).args(arguments);
    let output = cluster.run_in_hub(command, MAINT).await?;
    Ok(Run {
        exit: output.status.code().with_context(|| format!("{output:?}"))?,
        stdout: String::from_utf8(output.stdout)?,
        // Every subcommand says which settings it uses.
        stderr: String::from_utf8(output.stderr)?
            .split_inclusive('\n')
            .filter(|line| !line.starts_with("settings: "))
            .collect(),
    })
}

/// The result of `maint check`, as JSON and as text.
#[derive(Debug)]
struct CheckOutput {
    pub exit: i32,
    report: Value,
    text: String,
}

/// The expected finding of a gate.
#[derive(Clone, Copy)]
struct ExpectedFinding {
    gate: &'static str,
    reason: &'static str,
    object: &'static str,
    field: &'static str,
    /// The evidence value, or its prefix if it ends with `...`.
    value: &'static str,
}

/// Runs `maint check` concurrently with JSON and text output. Both must have the same exit code.
async fn check(cluster: &Cluster, kubeconfig: &Path, arguments: &[&str]) -> Result<CheckOutput> {
    let arguments = [&["check"], arguments].concat();
    let json_arguments = [arguments.as_slice(), &["-o", "json"]].concat();
    let (text, json) =
        tokio::try_join!(maint(cluster, kubeconfig, &arguments), maint(cluster, kubeconfig, &json_arguments))?;
    ensure!(text.exit == json.exit, "exit {} with text output, {} with JSON: {text:?}", text.exit, json.exit);
    ensure!(text.stderr.is_empty() && json.stderr.is_empty(), "unexpected stderr: {} {}", text.stderr, json.stderr);
    let report = serde_json::from_str(&json.stdout).with_context(|| format!("no report: {json:?}"))?;
    Ok(CheckOutput { exit: text.exit, report, text: text.stdout })
}

impl CheckOutput {
    /// The findings of the first (or only) node.
    fn findings(&self) -> &[Value] {
        self.report["nodes"][0]["findings"].as_array().map_or(&[], Vec::as_slice)
    }

    fn finding(&self, gate: &str) -> Result<&Value> {
        self.findings()
            .iter()
            .find(|finding| finding["id"] == gate)
            .with_context(|| format!("no gate {gate}: {self:?}"))
    }

    /// The gates with this status.
    fn gates(&self, status: &str) -> Vec<&str> {
        let of = self.findings().iter().filter(|finding| finding["status"] == status);
        of.filter_map(|finding| finding["id"].as_str()).collect()
    }

    /// Asserts that exactly the expected gates have `status`, that no gate has `other`, and that each reports its
    /// reason and evidence.
    fn expect(&self, exit: i32, status: &str, other: &str, expected: &[ExpectedFinding]) -> Result<()> {
        self.expect_exit(exit, other)?;
        let mut gates: Vec<_> = expected.iter().map(|expected| expected.gate).collect();
        gates.dedup();
        ensure!(self.gates(status) == gates, "{status}: {:?}, expected {gates:?}:\n{}", self.gates(status), self.text);
        expected.iter().try_for_each(|expected| self.expect_finding(expected))
    }

    /// Asserts the exit code, and that no gate has the status `never`.
    fn expect_exit(&self, exit: i32, never: &str) -> Result<()> {
        ensure!(self.exit == exit, "exit {}, expected {exit}:\n{}", self.exit, self.text);
        ensure!(self.gates(never).is_empty(), "{never}: {:?}:\n{}", self.gates(never), self.text);
        Ok(())
    }

    fn expect_finding(&self, expected: &ExpectedFinding) -> Result<()> {
        let ExpectedFinding { gate, reason, object, field, value } = *expected;
        let finding = self.finding(gate)?;
        ensure!(finding["reason"] == reason, "{gate} reports {}, expected {reason}:\n{}", finding["reason"], self.text);
        let fits = |seen: &str| value.strip_suffix("...").map_or(seen == value, |start| seen.starts_with(start));
        let shown = finding["evidence"].as_array().into_iter().flatten().any(|evidence| {
            evidence["object"] == object && evidence["field"] == field && evidence["value"].as_str().is_some_and(fits)
        });
        ensure!(shown, "{gate} lacks {object}: {field} is {value}: {}", finding["evidence"]);
        ensure!(self.text.contains(&format!("{reason}: ")), "the text output lacks {reason}:\n{}", self.text);
        let needs = finding["outlook"]["needs"].as_str().with_context(|| format!("no remediation: {finding}"))?;
        // A command ends its line, so that it can be pasted.
        ensure!(
            ["; ", "\n"].iter().any(|end| self.text.contains(&format!("needs {needs}{end}"))),
            "the text output lacks the remediation:\n{}",
            self.text
        );
        ensure!(self.text.contains(&format!("maint explain {reason}")), "no help for {reason}:\n{}", self.text);
        Ok(())
    }
}

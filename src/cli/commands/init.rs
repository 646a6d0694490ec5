//! `maint init`: prints a configuration or the chart's values for a cluster, and what would block its runs. Read-only.

use clap::Args;
use maint_core::api::{Reason, Status, names};
use maint_core::config::{Settings, Zone};
use maint_core::drain::AcceptingRule;
use maint_core::setup::init::{self, Image, InitInput, Obstacle, Review, Step, SurgeOffer, ValuesInput};
use maint_core::setup::sentinel::UnwrittenSentinel;
use maint_core::state::trust;
use maint_core::text::command::Command;
use maint_core::text::count;
use serde_json::json;

use super::check::targets;
use crate::cli::input::{Gathered, Input};
use crate::cli::terminal::Text;
use crate::cli::{Common, Exit, Output, terminal};

/// The address of the chart of this version. The release workflow sets it.
const CHART: Option<&str> = option_env!("MAINT_CHART");

/// The most workloads that the offer of the surge names without `-v`.
const MAX_SURGING: usize = 3;

const HELP: &str = "\
Examples:
  maint init --values --image NAME > values.yaml  write the Helm values for the current cluster
  maint init > maint.toml  write only its configuration
  maint init --from dump.json  do the same for a saved cluster

The file goes to stdout. The problems that would block reboots, and the remaining steps, go to stderr.";

/// Arguments of `init`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct Init {
    /// Print the values of the Helm chart, which include the configuration
    #[arg(long)]
    values: bool,
    /// maint's image, as deploy/image/archive prints it. A released chart needs none
    #[arg(long, value_name = "NAME", requires = "values")]
    image: Option<Image>,
    #[command(flatten)]
    input: Input,
}

impl Init {
    /// Runs the subcommand.
    /// Fails if the cluster or the dump cannot be read, or its nodes are unknown.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let installation = self.input.installation(common).await?;
        let namespace = installation.settings.namespace.clone();
        let defaults = Settings { namespace: namespace.clone(), ..Settings::default() };
        let mut gathered = self.input.gather(common, &init::with_surge(&defaults), init::sources(), None).await?;
        targets(&gathered.facts, None)?;
        let context = self.input.context(&gathered.origin);
        let Gathered { facts, now, .. } = &gathered;
        let zone = machine_zone();
        let input =
            InitInput { facts, namespace: &namespace, context: context.as_deref(), zone: zone.as_ref(), now: *now };
        let installed = init::installed(&input, installation.published.as_ref().map(|published| &published.settings));
        let chart = CHART.filter(|chart| !chart.is_empty());

        let mut values = if self.values {
            let prometheuses = Box::pin(self.input.list_all(common, *now)).await?;
            let image = self.image.as_ref();
            Some(init::values(&ValuesInput { init: input, image, prometheuses: &prometheuses, installed, chart }))
        } else {
            None
        };
        let proposal = values.as_ref().map_or_else(|| init::propose(&input), |values| values.config.clone());
        let settings = &proposal.settings;
        let surge = SurgeOffer::from_input(&input, settings, installed);
        let unwritten = UnwrittenSentinel::find(facts, installed.unwrap_or(settings));

        // The chart adds the rule for the surge. An installation keeps its own values.
        let gets_surge = self.values && installed.is_none();
        let surges = gets_surge || installed.is_some_and(|installed| installed.drain.has_surge());
        let reviewed = if surges { init::with_surge(settings) } else { settings.clone() };

        let mut again = Box::pin(gather_again(&self.input, common, &defaults, &reviewed)).await?;
        let Gathered { facts, now, .. } = again.as_mut().unwrap_or(&mut gathered);
        if values.as_ref().is_some_and(|values| values.connects_kured) {
            init::assume_connected(facts, &reviewed);
        }
        let review = init::review(facts, &reviewed, *now);
        let mut advice = describe_unpinned(&review);
        advice.append(describe_rules(&review.rules));
        let Review { mut obstacles, mut lasting_effects, unpinned, rules, risks, .. } = review;
        lasting_effects.extend(risks);
        obstacles.retain(|obstacle| !values.as_ref().is_some_and(|values| values.resolves(obstacle)));
        if let Some(values) = &mut values {
            values.require_repair_of(&obstacles);
        }
        let look_alikes = trust::look_alikes(&gathered.facts);

        match common.output {
            Output::Text => {
                terminal::document(values.as_ref().map_or(&proposal.text, |values| &values.text))?;

                // No step gives an installation the reviewed settings.
                let mut text = describe(&obstacles, values.is_some() && installed.is_none());
                text.append(advice);
                for found in &look_alikes {
                    text.section(format!("warning: {found}")).line(format!("help: {}", found.remedy()));
                }
                for found in &unwritten {
                    text.append(describe_sentinel(found));
                }
                for warning in values.iter().flat_map(|values| &values.warnings).chain(&lasting_effects) {
                    text.group().line(format!("warning: {warning}"));
                }
                if let Some(offer) = &surge {
                    text.group().line(describe_surge(offer, gets_surge));
                }
                if let Some(values) = &values {
                    text.append(describe_steps(&values.steps, installed.is_some(), chart.is_some()));
                }
                terminal::stderr(text)?;
            }
            Output::Json => {
                lasting_effects.extend(unpinned.iter().map(ToString::to_string));
                let mut report = json!({
                    "apiVersion": names::OUTPUT_API_VERSION,
                    "kind": "InitReport",
                    "source": gathered.origin,
                    "config": proposal.text,
                    "obstacles": obstacles,
                    "lastingEffects": lasting_effects,
                    "drainRules": rules,
                    "lookAlikes": look_alikes,
                    "unwrittenSentinels": unwritten,
                    "surge": surge.map_or_else(|| json!([]), |offer| json!(offer)),
                });
                if let Some(values) = &values {
                    report["values"] = json!(values.text);
                    report["warnings"] = json!(values.warnings);
                    report["wrongArchitecture"] = json!(values.wrong_architecture);
                    report["steps"] = json!(values.steps);
                }
                terminal::json(&report)?;
            }
        }
        Ok(Exit::Success)
    }
}

fn machine_zone() -> Option<Zone> {
    jiff::tz::TimeZone::try_system().ok()?.iana_name()?.parse().ok()
}

/// Reads the cluster again if `settings` have other namespaces of DNS or Longhorn than it was gathered with.
pub(super) async fn gather_again(
    input: &Input,
    common: &Common,
    gathered_with: &Settings,
    settings: &Settings,
) -> anyhow::Result<Option<Gathered>> {
    if settings.longhorn == gathered_with.longhorn && settings.coredns.namespace == gathered_with.coredns.namespace {
        return Ok(None);
    }
    Ok(Some(input.gather(common, settings, init::sources(), None).await?))
}

fn describe(obstacles: &[Obstacle], steps_install_it: bool) -> Text {
    let assuming = if steps_install_it { "After the steps below" } else { "With this configuration" };
    let mut text = Text::new();
    let groups = [
        (Status::Block, "would block reboots every night"),
        // An obstacle only warns if a run would cause it.
        (Status::Warn, "would block reboots after the first"),
        (Status::Unknown, "could not be ruled out"),
    ];
    for (status, title) in groups {
        let found: Vec<&Obstacle> = obstacles.iter().filter(|obstacle| obstacle.status == status).collect();
        let mut section = text.section(format!("{} {title}:", count(found.len(), "problem")));
        for obstacle in found {
            section.line("").line(format!("{} ({})", obstacle.reason, obstacle.where_it_blocks()));
            section.indent(2).lines(obstacle.lines(!terminal::is_verbose()));
        }
    }
    text.group().line(match obstacles.first() {
        None => format!("{assuming}, nothing that was checked would block reboots every night."),
        Some(first) => format!("Each problem has a runbook, such as {}.", Command::explain(first.reason).code()),
    });
    text
}

fn describe_unpinned(review: &Review) -> Text {
    let mut text = Text::new();
    if !review.unpinned.is_empty() {
        text.group()
            .line("warning: these pods are not pinned, so they can be moved away from what they have on their nodes:");
        text.indent(4).lines(review.unpinned_lines(!terminal::is_verbose()));
    }
    text
}

fn describe_rules(rules: &[AcceptingRule]) -> Text {
    let mut text = Text::new();
    let mut section = text.section(
        "These workloads block their nodes, because they may lose data or stop working if they move. Only if that loss is \
         harmless, add the workload's rule to the configuration, before any other that selects it:",
    );
    for AcceptingRule { workload, loses, rule } in rules {
        section.line("").pasted(&format!("# {workload} would lose its {loses}"));
        if rule.is_empty() {
            section.pasted("# its pods first need a label of their own, such as app.kubernetes.io/name");
        }
        for line in rule {
            section.pasted(line);
        }
    }
    text
}

fn describe_surge(offer: &SurgeOffer, is_in_values: bool) -> String {
    let offer = offer.describe(if terminal::is_verbose() { usize::MAX } else { MAX_SURGING });
    let guide = "runbooks/guide/drain.md";
    if !is_in_values {
        return format!("With the chart's surge.enabled ({guide}), {offer}");
    }
    format!(
        "The values turn surge on ({guide}), so {offer} Two pods of each then run for a moment, as in a rollout. To \
         prevent that for one, annotate its pod template with {}: \"false\".",
        names::ANNOTATION_SURGE
    )
}

fn describe_sentinel(found: &UnwrittenSentinel) -> Text {
    let mut text = Text::new();
    text.section(format!("warning: {}", found.message))
        .line(format!("help: {}", found.remedy))
        .line(format!("help: {}", UnwrittenSentinel::ALTERNATIVE))
        .line(format!("see: {}", Command::explain(Reason::KuredSentinelNotWritten)));
    text
}

fn describe_steps(steps: &[Step], is_installed: bool, is_released: bool) -> Text {
    let place = if is_released { "" } else { " in the repository's root" };
    let mut text = Text::new();
    text.group().line(if is_installed {
        format!("maint is installed, and the output lacks your own changes. Next, with your values.yaml{place}:")
    } else {
        format!("Next, with the output saved as values.yaml{place}:")
    });
    for (number, step) in (1..).zip(steps) {
        text.group().line(format!("{number}. {}", step.text));
        text.indent(5).lines(&step.shown);
    }
    text
}

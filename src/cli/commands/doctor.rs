//! `maint doctor`: checks that maint and its dependencies are set up correctly. Read-only.

use clap::Args;
use maint_core::facts::{Facts, Observation};
use maint_core::setup::doctor::{self, Input as Question, Live, Stage};
use maint_core::setup::init::{self, InitInput, Review};
use maint_core::shutdown::admission::Replacements;
use maint_core::shutdown::{self, Plan};
use maint_core::state::installation::UnknownSettings;

use super::shutdown::TRIAL_TIMEOUT;
use crate::cli::cluster::Session;
use crate::cli::health::Observed;
use crate::cli::input::Input;
use crate::cli::output::{self, DoctorReport};
use crate::cli::time::machine_clock;
use crate::cli::{Common, Exit};

/// Shown below `maint doctor --help`.
pub const HELP: &str = "\
Examples:
  maint doctor                          check the current cluster
  maint doctor --pre                    check it before installing maint
  maint doctor --from DUMP              check a dump
  maint doctor -o json | jq '.checks[].findings[] | select(.status == \"block\")'

Exits with 0 if all checks pass or only warn, 3 if something must be fixed, and 4 if a check could not be evaluated.";

/// Arguments of `doctor`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct Doctor {
    /// Check whether maint can be installed, instead of checking its installation
    #[arg(long)]
    pre: bool,
    #[command(flatten)]
    input: Input,
}

impl Doctor {
    /// Runs the subcommand.
    /// Fails if the cluster or the dump cannot be read.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let installation = self.input.installation(common).await?;
        let settings = &installation.settings;
        let stage = if self.pre { Stage::BeforeInstall } else { Stage::Installed };
        let mut sources = doctor::sources();
        if !self.pre {
            sources.extend(init::sources_with(settings));
        }
        let tries_replacements = self.input.is_live() && !self.pre;
        if tries_replacements {
            sources.extend(shutdown::SOURCES);
        }
        let mut gathered = self.input.gather(common, settings, sources, None).await?;

        let replacements = if tries_replacements {
            Box::pin(try_replacements(common, &gathered.facts)).await?
        } else {
            Replacements::default()
        };

        let mut review = None;
        if !self.pre {
            // Without the user's settings, those that `maint init` proposes are the best guess.
            let input = InitInput {
                facts: &gathered.facts,
                namespace: &settings.namespace,
                context: None,
                zone: None,
                now: gathered.now,
            };
            let assumed = if installation.is_configured() { settings.clone() } else { init::propose(&input).settings };
            let mut again = Box::pin(super::init::gather_again(&self.input, common, settings, &assumed)).await?;
            let reviewed = again.as_mut().unwrap_or(&mut gathered);
            review = Some(init::review(&mut reviewed.facts, &assumed, reviewed.now));
        }

        let (mut live, mut dry_runs) = (None, Vec::new());
        if self.input.is_live() {
            let session = Session::open(common).await?;
            let unknown = common.connection().await?.unknown_settings.clone();
            live = Some(Box::pin(inspect(&session, &gathered.facts, stage, replacements, unknown)).await);
            if !self.pre {
                let node = gathered.facts.nodes.valid().next().map_or("", |node| &node.metadata.name);
                for pod in doctor::configured_pods(&gathered.facts, settings) {
                    let result = session.requests.dry_run(settings, &pod, node).await;
                    dry_runs.push((pod, result));
                }
            }
        }
        let results = doctor::examine(&Question {
            facts: &gathered.facts,
            settings,
            dry_runs: &dry_runs,
            is_configured: installation.is_configured(),
            stage,
            live: live.as_ref(),
            review: review.as_ref(),
            now: gathered.now,
        });
        let blocked = review.as_ref().and_then(Review::headline);
        let report = DoctorReport::new(machine_clock(), gathered.now, gathered.origin, stage, blocked, results);
        common.print(&report, output::doctor)?;
        Ok(report.verdict.into())
    }
}

/// Makes the dry runs of a shutdown: one new pod for each workload that it would stop.
async fn try_replacements(common: &Common, facts: &Facts) -> anyhow::Result<Replacements> {
    let session = Session::open(common).await?;
    let (shutdowns, plan) = (session.shutdowns(), Plan::build(facts, &session.settings, None));
    Ok(shutdowns.try_replacements(&plan, TRIAL_TIMEOUT).await)
}

/// Reads what only a live cluster provides.
async fn inspect(
    session: &Session,
    facts: &Facts,
    stage: Stage,
    replacements: Replacements,
    unknown_settings: Option<UnknownSettings>,
) -> Live {
    let Session { requests, settings, installation, .. } = session;
    let access = async {
        let denied = match stage {
            Stage::BeforeInstall => requests.denied_to_user(doctor::install_access(settings)).await,
            Stage::Installed => requests.denied_to_service(doctor::service_access(facts, settings)).await,
        };
        // Without an account of the service, no token can act as the probe.
        let has_account = stage == Stage::Installed && !matches!(denied, Observation::Absent { .. });
        (denied, if has_account { requests.is_probe_unconfined().await } else { Observation::NotQueried })
    };
    let (observed, kubernetes, missing_fields, (denied, is_probe_unconfined)) =
        tokio::join!(Observed::read(session), requests.kubernetes_version(), requests.missing_fields(), access);
    let is_action_unconfined = match facts.nodes.valid().next() {
        Some(node) if stage == Stage::Installed && settings.action.pod.enabled => {
            requests.is_action_unconfined(settings, &node.metadata.name).await
        }
        _ => Observation::NotQueried,
    };

    Live {
        is_action_unconfined,
        is_probe_unconfined,
        health: observed.health(session),
        stored: observed.stored_runs + observed.stored_reports,
        kubernetes,
        missing_fields,
        leader_version: installation.source.leader_version.clone(),
        unknown_settings,
        denied,
        replacements,
        is_in_cluster: std::env::var_os("KUBERNETES_SERVICE_HOST").is_some(),
    }
}

//! `maint lock show` and `maint lock release`: inspect kured's lock and remove a holder from it.

use std::collections::BTreeSet;

use clap::{Args, Subcommand};
use maint_core::api::SourceId;
use maint_core::command;
use maint_core::facts::{Facts, Item, MaintenanceSummary, Observation};
use maint_core::kured::release::{Change, ReleaseError, ReleaseRequest, release};
use maint_core::kured::{LockLocation, LockLocations, find_locks, inspect_lock};
use maint_core::run::{LockChange, SetLock};
use maint_engine::execute::WriteError;

use serde_json::json;

use crate::cli::cluster::{Permission, Session, conflict, explain};
use crate::cli::input::{Gathered, Input};
use crate::cli::output::{self, LockReport};
use crate::cli::time::machine_clock;
use crate::cli::{Common, Exit, Failure};

const SOURCES: [SourceId; 3] = [SourceId::Nodes, SourceId::DaemonSets, SourceId::Maintenances];

/// Shown below `maint lock show --help`.
const SHOW_HELP: &str = "\
Examples:
  maint lock show
  maint lock show --from DUMP -o json";

/// Shown below `maint lock release --help`.
const RELEASE_HELP: &str = "\
Examples:
  maint lock release --holder worker9           a deleted node, whose lock kured never releases
  maint lock release --holder worker1 --yes     an existing node; make sure that it is not rebooting
  maint lock release --garbage --yes            a value that kured cannot parse, or that does not fit its --concurrency

If the lock changes between the read and the write, nothing is written (exit code 6).";

/// Subcommands of `lock`.
#[derive(Debug, Subcommand)]
pub enum Lock {
    /// Show who holds kured's lock and how kured treats it (read-only)
    Show(Show),
    /// Remove a holder from kured's lock
    Release(Release),
}

/// Arguments of `lock show`.
#[derive(Debug, Args)]
#[command(after_help = SHOW_HELP)]
pub struct Show {
    #[command(flatten)]
    input: Input,
}

/// Arguments of `lock release`.
#[derive(Debug, Args)]
#[command(after_help = RELEASE_HELP)]
pub struct Release {
    /// Holder to remove, as shown by `maint lock show`
    #[arg(long, value_name = "NAME", required_unless_present = "garbage", conflicts_with = "garbage")]
    holder: Option<String>,
    /// Remove a lock value that kured cannot parse
    #[arg(long)]
    garbage: bool,
    /// DaemonSet whose lock to change, if there are several
    #[arg(long, value_name = "NAMESPACE/NAME")]
    daemon_set: Option<String>,
    /// Confirm the change (required unless the holder is a deleted node)
    #[arg(short, long)]
    yes: bool,
}

impl Lock {
    /// Runs the subcommand.
    /// Fails if the lock cannot be read or changed.
    pub async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        match self {
            Self::Show(show) => show.run(common).await,
            Self::Release(release) => Box::pin(release.run(common)).await,
        }
    }
}

impl Show {
    async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let settings = self.input.settings(common).await?;
        let Gathered { facts, now, origin } =
            self.input.gather(common, &settings, BTreeSet::from(SOURCES), None).await?;
        let locations = lock_locations(&facts)?;
        let (nodes, maintenances) = (nodes(&facts)?, maintenances(&facts)?);
        let locks = locations.into_iter().map(|location| {
            let observed = inspect_lock(&location, &nodes, &maintenances, now);
            (location, observed)
        });
        let report = LockReport::new(machine_clock(), now, origin, locks.collect());
        common.print(&report, output::lock)?;
        let stuck = report.locks.iter().any(|lock| lock.unreadable.is_some() || !lock.format_fits);
        Ok(if stuck { Exit::Blocked } else { Exit::Success })
    }
}

impl Release {
    async fn run(&self, common: &Common) -> anyhow::Result<Exit> {
        let session = Session::open_for_writes(common).await?;
        self.run_in(&session, common).await
    }

    /// Runs the subcommand in an existing session.
    ///
    /// # Errors
    /// See [`Lock::run`].
    pub async fn run_in(&self, session: &Session, common: &Common) -> anyhow::Result<Exit> {
        let facts = session.facts(&SOURCES).await;
        let location = self.select_lock(lock_locations(&facts)?)?;
        let target = self.holder.as_deref().map_or(ReleaseRequest::Garbage, ReleaseRequest::Holder);
        let change = release(&location, target, &nodes(&facts)?, &maintenances(&facts)?).map_err(refused)?;
        if change.needs_yes && !self.yes {
            let text = format!(
                "{} of {} would be replaced:\n  before: {}\n  after:  {}\nuse --yes to confirm that no node is \
                 draining or rebooting under this lock",
                location.key,
                location.object(),
                change.before,
                display_value(change.after.as_deref())
            );
            return Err(Failure::usage(text).into());
        }
        let Change { before, after, removed, .. } = change;
        let (namespace, name, key) = (location.namespace.clone(), location.name.clone(), location.key.clone());
        let lock = SetLock { namespace, name, key, before: Some(before.clone()), after, why: LockChange::Release };
        session.requests.release_kured_lock(&lock).await.map_err(|error| match error {
            WriteError::NotFound(_) => conflict(format!("{} no longer exists", location.object())),
            error => explain(error, Permission::LOCK),
        })?;
        let after = display_value(lock.after.as_deref());
        let text = [
            format!("{} of {}", lock.key, location.object()),
            format!("  before: {before}"),
            format!("  after:  {after}"),
        ];
        let fields = json!({
            "namespace": lock.namespace, "daemonSet": lock.name, "annotation": lock.key, "removed": removed,
            "before": lock.before, "after": lock.after,
        });
        common.print_result(text, "LockRelease", fields)?;
        Ok(Exit::Success)
    }

    /// Selects the lock named by `--daemon-set`, the only lock, or the only one with this holder.
    fn select_lock(&self, mut locations: Vec<LockLocation>) -> Result<LockLocation, Failure> {
        if let Some(expected) = &self.daemon_set {
            let known: Vec<String> = locations.iter().map(daemon_set_of).collect();
            locations.retain(|location| daemon_set_of(location) == *expected);
            return locations.into_iter().next().ok_or_else(|| {
                Failure::usage(format!("no lock on DaemonSet {expected}; available: {}", known.join(", ")))
            });
        }
        if let Some(holder) = &self.holder
            && locations.len() > 1
            && locations.iter().filter(|location| mentions_holder(location, holder)).count() == 1
        {
            locations.retain(|location| mentions_holder(location, holder));
        }
        let all: Vec<String> = locations.iter().map(daemon_set_of).collect();
        match (locations.pop(), locations.is_empty()) {
            (Some(only), true) => Ok(only),
            (None, _) => Err(Failure::usage("kured is not installed, and no lock was found")),
            (Some(_), false) => {
                Err(Failure::usage(format!("found several locks; select one with --daemon-set: {}", all.join(", "))))
            }
        }
    }
}

/// `namespace/name` of the lock's DaemonSet.
fn daemon_set_of(location: &LockLocation) -> String {
    format!("{}/{}", location.namespace, location.name)
}

/// Whether the text of a lock has this holder as a JSON string.
fn mentions_holder(location: &LockLocation, holder: &str) -> bool {
    location.text.as_deref().is_some_and(|text| text.contains(&format!("\"{holder}\"")))
}

fn display_value(text: Option<&str>) -> &str {
    text.unwrap_or("(no annotation: free)")
}

fn refused(refusal: ReleaseError) -> anyhow::Error {
    match &refusal {
        ReleaseError::Malformed(_) | ReleaseError::NotMalformed(_) | ReleaseError::NotAHolder(..) => {
            Failure::usage(refusal.to_string()).into()
        }
        ReleaseError::Free | ReleaseError::InFlight(..) => conflict(refusal.to_string()),
    }
}

fn unknown(text: String) -> anyhow::Error {
    Failure { exit: Exit::Unknown, text }.into()
}

fn lock_locations(facts: &Facts) -> anyhow::Result<Vec<LockLocation>> {
    match find_locks(facts) {
        LockLocations::Found(locations) => Ok(locations),
        LockLocations::NotInstalled => Ok(Vec::new()),
        LockLocations::Unreadable(why) => {
            Err(unknown(format!("cannot locate kured's lock: {why}\n  hint: {}", command!("maint doctor"))))
        }
    }
}

/// The names of all nodes, including malformed ones.
fn nodes(facts: &Facts) -> anyhow::Result<BTreeSet<&str>> {
    match &facts.nodes {
        Observation::Known { .. } => Ok(facts.nodes.names().collect()),
        Observation::Failed { kind, detail, .. } => Err(unknown(format!("cannot list nodes ({kind}): {detail}"))),
        _ => Err(unknown("cannot list nodes".to_owned())),
    }
}

/// The Maintenances, or none if the CRD is missing. A malformed one is an error, because it may be in progress.
fn maintenances(facts: &Facts) -> anyhow::Result<Vec<&MaintenanceSummary>> {
    match &facts.maintenances {
        Observation::Known { value, .. } => value
            .iter()
            .map(|item| match item {
                Item::Valid(maintenance) => Ok(maintenance),
                Item::Malformed(malformed) => {
                    Err(unknown(format!("cannot determine whether a run holds the lock: {malformed}")))
                }
            })
            .collect(),
        Observation::Absent { .. } => Ok(Vec::new()),
        Observation::Failed { kind, detail, .. } => {
            Err(unknown(format!("cannot determine whether a run holds the lock ({kind}): {detail}")))
        }
        Observation::NotQueried => Err(unknown("cannot determine whether a run holds the lock".to_owned())),
    }
}

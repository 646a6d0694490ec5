//! The input of the read-only subcommands: a live cluster or a dump.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use clap::Args;
use maint_core::api::SourceId;
use maint_core::config::Settings;
use maint_core::facts::{Facts, FailureKind, Listed, Observation, Source};
use maint_core::jiff::Timestamp;
use maint_core::state::installation::Installation;
pub use maint_core::text::quoted;
use maint_engine::observe::KubeReader;
use maint_engine::observe::custom::queries;
use maint_engine::observe::installation::list_all;
use maint_engine::ports::Wanted;

use super::dump::{Dump, Limits};
use super::live::{context_of, observe_when_ready};
use super::{Common, Failure, terminal, time};
use crate::cli::output::{Clock, Origin};

/// Selects a live cluster or a dump.
#[derive(Debug, Args)]
pub struct Input {
    /// Read a dump instead of the cluster: a file or directory with the output of `maint snapshot` or of
    /// `kubectl get KIND -A -o yaml|json`, or - for stdin
    #[arg(long, value_name = "PATH")]
    from: Option<PathBuf>,
    /// Time of the dump, such as 2026-01-31T23:59:59Z [default: a snapshot's time, or the newest Lease renewal,
    /// or the newest timestamp]
    #[arg(long, value_name = "TIME", requires = "from", value_parser = time::parse_timestamp)]
    now: Option<Timestamp>,
    /// Treat the dump as complete: an empty List means no objects (kubectl also writes one when access is forbidden),
    /// single objects are all objects of their kind, and a List of several kinds omits only kinds without objects
    #[arg(long, requires = "from")]
    complete: bool,
    /// The dump and the installation in it, once they were read.
    #[arg(skip)]
    loaded: OnceLock<Box<(Dump, Installation)>>,
}

/// The gathered facts and their origin.
pub struct Gathered {
    /// The facts.
    pub facts: Facts,
    /// The reference time for ages.
    pub now: Timestamp,
    /// Where the facts came from.
    pub origin: Origin,
}

impl Input {
    /// Whether the input is a live cluster.
    pub const fn is_live(&self) -> bool {
        self.from.is_none()
    }

    /// These options as arguments for another subcommand, each with a leading space.
    pub fn arguments(&self) -> String {
        let Some(path) = &self.from else { return String::new() };
        let now = self.now.map_or_else(String::new, |now| format!(" --now {now}"));
        let complete = if self.complete { " --complete" } else { "" };
        format!(" --from {}{now}{complete}", quoted(&path.display().to_string()))
    }

    /// Finds maint's installation in the cluster or the dump, and reports which settings apply.
    /// Fails if the cluster is unreachable, the dump or the file is invalid, or the installation is ambiguous.
    pub async fn installation<'a>(&'a self, common: &'a Common) -> anyhow::Result<&'a Installation> {
        Ok(match &self.from {
            None => &common.connection().await?.installation,
            Some(path) => &self.load(path, common)?.1,
        })
    }

    /// The settings of [`Input::installation`].
    pub async fn settings(&self, common: &Common) -> anyhow::Result<Settings> {
        Ok(self.installation(common).await?.settings.clone())
    }

    fn load(&self, path: &Path, common: &Common) -> anyhow::Result<&(Dump, Installation)> {
        if let Some(loaded) = self.loaded.get() {
            return Ok(loaded);
        }
        let mut choice = common.choice()?;
        let dump = Dump::read(path, self.complete, Limits::default())?;
        for note in &dump.notes {
            terminal::stderr(format!("note: {note}"))?;
        }
        if self.now.is_none()
            && let Some(newest) = &dump.newest_timestamp
        {
            terminal::stderr(format!("note: {}", newest.note))?;
        }
        if choice.named_namespace().is_none() {
            choice.namespace = dump.snapshot().map(|snapshot| snapshot.namespace.clone());
        }
        let now = self.clock(&dump).map_or_default(|(now, _)| now);
        let installation = Installation::find(&dump.search(now), &choice, now)
            .map_err(|ambiguous| Failure::usage(ambiguous.to_string()))?;
        common.announce(&installation)?;
        Ok(self.loaded.get_or_init(|| Box::new((dump, installation))))
    }

    /// The time of a dump, and where it comes from.
    fn clock(&self, dump: &Dump) -> Option<(Timestamp, Clock)> {
        let taken = dump.snapshot().map(|snapshot| (snapshot.taken_at, Clock::Snapshot));
        let renewed = dump.newest_lease().map(|renewed| (renewed, Clock::NewestLease));
        let changed = dump.newest_timestamp.as_ref().map(|newest| (newest.at, Clock::NewestTimestamp));
        self.now.map(|now| (now, Clock::Given)).or(taken).or(changed).or(renewed)
    }

    /// The kubeconfig context of the cluster or the snapshot that was gathered.
    pub fn context(&self, origin: &Origin) -> Option<String> {
        match self.loaded.get() {
            Some(loaded) => loaded.0.snapshot()?.context.clone(),
            None => context_of(&origin.name),
        }
    }

    /// Lists a kind that no gate reads. A dump without it yields `NotQueried`.
    /// Fails if the cluster is unreachable or the dump is invalid.
    pub async fn list_all<S: Source>(&self, common: &Common, now: Timestamp) -> anyhow::Result<Listed<S>> {
        let Some(path) = &self.from else {
            let connection = common.connection().await?;
            let reader = KubeReader::new(connection.client.clone(), connection.clock.clone());
            return Ok(list_all(&reader, &connection.clock).await);
        };
        let (dump, installation) = self.load(path, common)?;
        Ok(dump.list_all(&installation.settings, now))
    }

    /// Reads the sources from the cluster or the dump. With a live cluster and a `node`, reads only that node's pods,
    /// and only its row and column of a large matrix.
    /// Fails if the cluster is unreachable or the dump is invalid.
    pub async fn gather(
        &self,
        common: &Common,
        settings: &Settings,
        sources: BTreeSet<SourceId>,
        node: Option<&str>,
    ) -> anyhow::Result<Gathered> {
        let Some(path) = &self.from else {
            let connection = common.connection().await?;
            let observer = connection.observer(settings);
            let wanted = Wanted { sources, target: node.map(str::to_owned), all_paths: node.is_none() };
            let facts = observe_when_ready(&observer, &connection.clock, &wanted).await;
            let origin = Origin { kind: "live", name: observer.source(), clock: Clock::Machine };
            return Ok(Gathered { facts, now: connection.clock.now(), origin });
        };
        let custom = maint_core::facts::custom::gates_for(settings, &sources);
        let (dump, installation) = self.load(path, common)?;
        let Some((now, clock)) = self.clock(dump) else {
            anyhow::bail!(
                "{}: cannot determine the time of the dump, because it has no Lease and no other timestamp\n  help: \
                 add the output of `kubectl get leases -A -o yaml`, or set the time with --now 2026-01-31T23:59:59Z",
                path.display()
            );
        };
        let origin = Origin { kind: "dump", name: path.display().to_string(), clock };
        let mut facts = dump.facts(settings, node, now);
        if clock == Clock::NewestTimestamp && facts.leases.known().is_some() {
            let detail = "the dump has no Lease of its own time; save them with the other files".to_owned();
            facts.leases = Observation::Failed { kind: FailureKind::Partial, detail, at: now };
        }
        facts.custom = dump.evaluate_custom_gates(queries(&custom, node, &facts.nodes), settings, now).await;
        if let Some(results) = installation.query_results() {
            results.apply(&mut facts, settings, now);
        }
        Ok(Gathered { facts, now, origin })
    }
}

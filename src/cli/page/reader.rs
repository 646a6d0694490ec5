//! Reads what the page shows, with the code of `maint status` and `maint check`.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use maint_core::api::{Moment, SourceId, Trigger, names};
use maint_core::config::{Scope, Settings};
use maint_core::gates::sources_of;
use maint_core::health::HealthInput;
use maint_core::monitor::MAX_FORECAST_NODES;
use maint_core::preview::Forecast;
use maint_core::state::installation::{Choice, Installation};
use maint_core::state::{data_of, parse_api_servers};
use maint_engine::client::{Access, AccessOptions, connect_any};
use maint_engine::observe::{History, KubeReader, Observer};
use maint_engine::ports::{Observe as _, Wanted};
use maint_engine::runtime::{Clock, Rng};
use tokio::sync::watch;

use super::render;
use super::snapshot::Snapshot;
use super::view::View;
use crate::cli::cluster::Session;
use crate::cli::commands::check::{evaluate, targets};
use crate::cli::forecast;
use crate::cli::health::Observed;
use crate::cli::input::Gathered;
use crate::cli::output::{self, CheckReport, Origin, StatusReport};

/// The timeout for the status, and again for the gates.
const TIMEOUT: Duration = Duration::from_secs(25);
/// The further time for the status while a long history is scanned.
const SCAN_TIMEOUT: Duration = Duration::from_secs(300);
/// The gates read much more than the status, so they are evaluated less often.
const CHECK_SECONDS: i64 = 60;
/// In a larger cluster, the gates are evaluated for one node.
const MAX_CHECKED_NODES: usize = 10;

/// The cluster that the page shows.
pub struct Source {
    /// How to reach it.
    pub access: AccessOptions,
    /// The service's settings.
    pub settings: Settings,
    /// The demo's time, while it differs from the real time.
    pub simulated: Option<watch::Receiver<Option<Timestamp>>>,
}

/// The result of one read.
pub struct Loaded {
    /// The state, or why it could not be read.
    pub snapshot: Result<Snapshot, String>,
    /// The page, or why it could not be rendered.
    pub html: Result<String, String>,
}

/// Reads snapshots. It keeps no connection open between them.
pub struct Reader {
    source: Source,
    /// The API servers to fall back to.
    servers: Vec<String>,
    /// The time and result of the last evaluation of the gates.
    check: Option<(Timestamp, Option<Arc<CheckReport>>)>,
    /// The time and result of the last forecast, and the [`choices`] behind it.
    forecast: Option<(Timestamp, Vec<String>, Forecast)>,
    history: Arc<History>,
}

impl Reader {
    pub fn new(source: Source) -> Self {
        let servers = source.settings.control_plane.api_servers.values().cloned().collect();
        Self { source, servers, check: None, forecast: None, history: Arc::default() }
    }

    /// Reads the cluster and renders the page.
    pub async fn read(&mut self) -> Loaded {
        let simulated = self.source.simulated.as_ref().and_then(|time| *time.borrow());
        let clock = simulated.map_or(Clock::real(), Clock::simulated);
        let snapshot = Box::pin(self.snapshot(&clock)).await.map_err(|error| format!("{error:#}"));
        let view = View::new(snapshot.as_ref().map_err(String::as_str), &self.source.settings, clock.now());
        let html = render::html(&view).map_err(|error| format!("cannot render the page: {error}"));
        Loaded { snapshot, html }
    }

    async fn snapshot(&mut self, clock: &Clock) -> anyhow::Result<Snapshot> {
        let settings = &self.source.settings;
        let access = Access::load(&self.source.access).await?;
        let (access, client) = clock.timeout(TIMEOUT, connect_any(access, &self.servers, clock)).await??;
        let choice = Choice { namespace: None, file: Some((String::new(), settings.clone())) };
        let installation = Installation::unknown(&choice, "the service uses its own settings");
        let session = Session::new(installation, clock.clone(), Rng::from_os(), access.clone(), client.clone())
            .with_history(Arc::clone(&self.history));
        let mut observed = match clock.timeout(TIMEOUT, Box::pin(Observed::read(&session))).await {
            Err(_) if self.history.is_long() => clock.timeout(SCAN_TIMEOUT, Box::pin(Observed::read(&session))).await?,
            read => read?,
        };
        let (now, choices) = (observed.input(settings).now, choices(&observed.input(settings)));
        let (made_at, forecast) = match self.forecast.take() {
            Some((at, known, forecast)) if is_recent(at, now) && known == choices => (at, forecast),
            _ => (now, Box::pin(forecast::read(&session, &mut observed, MAX_FORECAST_NODES)).await),
        };
        let cluster = observed.input(settings);
        let mut snapshot = Snapshot::new(&session.source(), cluster, &forecast);
        self.forecast = Some((made_at, choices, forecast));
        if self.history.is_long() {
            snapshot.left_out = observed.stored_runs.saturating_sub(snapshot.maintenances.len());
        }
        let stored = data_of(cluster.facts, settings).and_then(|data| data.get(names::STATE_API_SERVERS_KEY));
        if let Some(Ok(servers)) = stored.map(|text| parse_api_servers(text)) {
            self.servers = servers.into_values().collect();
        }
        drop(observed);

        if !self.check.as_ref().is_some_and(|(at, _)| is_recent(*at, now)) {
            let reader = KubeReader::new(client, clock.clone());
            let observer = Observer::new(reader, access, Arc::new(settings.clone()), clock.clone())
                .with_history(Arc::clone(&self.history));
            let check = clock.timeout(TIMEOUT, Box::pin(check(&observer, &snapshot.status, settings, clock))).await;
            self.check = Some((snapshot.now(), check.ok().flatten().map(Arc::new)));
        }
        snapshot.check = self.check.as_ref().and_then(|(_, check)| check.clone());
        Ok(snapshot)
    }
}

fn is_recent(at: Timestamp, now: Timestamp) -> bool {
    (0..CHECK_SECONDS).contains(&now.duration_since(at).as_secs())
}

/// The halt, the holds and the unfinished runs. A change of them shows in the forecast at once.
fn choices(cluster: &HealthInput<'_>) -> Vec<String> {
    let HealthInput { facts, settings, now, .. } = *cluster;
    let holds = facts.nodes.valid().map(|node| format!("{} {:?}", node.metadata.name, node.hold(now)));
    let runs = facts.maintenances.valid().filter(|run| !run.is_finished());
    let runs = runs.map(|run| format!("{} {} {}", run.metadata.name, run.phase, run.approved));
    holds.chain(runs).chain([format!("{:?}", facts.halt(settings, now))]).collect()
}

/// Evaluates the gates without a sweep, which is left to the leader.
async fn check(observer: &Observer, status: &StatusReport, settings: &Settings, clock: &Clock) -> Option<CheckReport> {
    let next = status.runs.first().map(|run| &run.node).or(status.nodes.first().map(|node| &node.name));
    let target = if status.nodes.len() > MAX_CHECKED_NODES { next.cloned() } else { None };
    let mut sources = sources_of(Moment::Start, settings);
    sources.remove(&SourceId::Matrix);
    let facts = observer.observe(&Wanted { sources, target: target.clone(), all_paths: false }).await;
    let nodes = targets(&facts, target.as_deref()).ok()?;
    let origin = Origin { kind: "live", name: observer.source(), clock: output::Clock::Machine };
    let scope = Scope::find(settings, Scope::DEFAULT).ok()?;
    let mut gathered = Gathered { facts, now: clock.now(), origin };
    Some(evaluate(&mut gathered, nodes, settings, &scope, Moment::Start, Trigger::Unattended))
}

//! Runs a sweep: probes the selected matrix cells and classifies the results.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use jiff::Timestamp;
use maint_core::facts::Observation;
use maint_core::facts::log_pod::{Log, Logs};
use maint_core::matrix::classify::{self, ProbeResult};
use maint_core::matrix::rate_limit::{CachedResult, MIN_PERIOD_SECONDS, PathKey, ProbeDecision, RateLimiter};
use maint_core::matrix::{Matrix, PathResult, PathVerdict, Probe, Readiness, time_allowance};
use tokio::sync::Notify;

use super::outcome::Outcome;
use super::paths::select_paths;
use crate::observe::{ServerClient, recheck_server};
use crate::ports::{ProbeRequest, Probes};
use crate::runtime::{Clock, Instant};

/// The maximum number of concurrent probes per API server.
const CONCURRENT_PROBES: usize = 12;
/// How long a row keeps starting probes after its last response, and the slack added to the row's total time budget.
/// Without this limit, hanging probes would make the results of a long row stale. Cells that are not probed in time are
/// unknown.
const ROW_GRACE: Duration = Duration::from_secs(20);
/// How many seconds a sweep waits for a cell that another sweep is probing. Every run and every request sweeps on its
/// own, and a working path responds within this time.
const PATH_WAIT_SECONDS: u64 = 5;
/// The backoff in seconds after a cell's first timeout. It doubles with each further timeout.
const INITIAL_BACKOFF_SECONDS: u64 = 15;
const MAX_BACKOFF_SECONDS: u64 = 240;

/// Runs sweeps and tracks the paths that hang.
#[derive(Debug)]
pub struct Prober {
    clock: Clock,
    paths: Mutex<BTreeMap<PathKey, PathState>>,
    /// Notified when a probe ends.
    probe_ended: Notify,
    /// The rate limiter of the `pod-log` probe. Its times are relative to `created`.
    rate_limiter: Mutex<RateLimiter>,
    created: Instant,
}

/// One API server's part of a sweep.
struct Row<'a> {
    server: &'a ServerClient,
    /// `None` for the `node-proxy` probe.
    logs: Option<&'a Logs<'a>>,
    /// The end of the row's time budget.
    end: Instant,
    /// When a probe last ended without a timeout.
    last_response: Mutex<Instant>,
}

impl Row<'_> {
    /// The latest time at which the row may start a probe.
    fn deadline(&self) -> Instant {
        self.end.min(*locked(&self.last_response) + ROW_GRACE)
    }
}

/// The state of a path that is being probed or that timed out last time.
#[derive(Debug, Clone)]
struct PathState {
    in_flight: bool,
    backoff: Option<PathBackoff>,
}

#[derive(Debug, Clone)]
struct PathBackoff {
    since: Instant,
    until: Instant,
    duration: Duration,
    /// The verdict of the probe that timed out.
    path: PathResult,
}

impl PathBackoff {
    /// The backoff after a timeout at `since`. It is twice as long as the one `before`, up to the limit.
    fn after(before: Option<Self>, path: &PathResult, since: Instant) -> Self {
        let duration = match before {
            Some(before) => before.duration.saturating_mul(2).min(Duration::from_secs(MAX_BACKOFF_SECONDS)),
            None => Duration::from_secs(INITIAL_BACKOFF_SECONDS),
        };
        Self { since, until: since + duration, duration, path: path.clone() }
    }
}

/// A cell's outcome and latency. It is classified once the server's final readiness is known.
struct ProbedPath {
    column: usize,
    milliseconds: u64,
    outcome: Outcome,
}

impl Prober {
    /// Creates a prober with the minimum `pod-log` period.
    pub fn new(clock: Clock) -> Self {
        Self::with_period(clock, Duration::from_secs(MIN_PERIOD_SECONDS.unsigned_abs()))
    }

    /// Creates a prober with the given `pod-log` period.
    pub fn with_period(clock: Clock, period: Duration) -> Self {
        let (pace, created) = (Mutex::new(RateLimiter::new(period)), clock.instant());
        Self { clock, paths: Mutex::default(), probe_ended: Notify::new(), rate_limiter: pace, created }
    }

    /// The time until the first `pod-log` probe may be sent, if a sweep had to wait for it.
    pub fn first_probe_in(&self) -> Option<Duration> {
        locked(&self.rate_limiter).first_probe_in(self.age())
    }

    fn age(&self) -> Duration {
        self.clock.instant().duration_since(self.created)
    }

    /// Probes all cells, or only those around the target if the matrix has more than `full_limit` cells. The rows are
    /// `servers`, whose readiness is already known, and the columns are `nodes`.
    pub async fn sweep(
        &self,
        servers: &[ServerClient],
        nodes: &[String],
        target: Option<&str>,
        full_limit: usize,
    ) -> Observation<Matrix> {
        self.sweep_with_logs(None, servers, nodes, target, full_limit).await
    }

    /// Like [`Prober::sweep`], but uses the `pod-log` probe if `logs` is set.
    pub async fn sweep_with_logs(
        &self,
        logs: Option<&Logs<'_>>,
        servers: &[ServerClient],
        nodes: &[String],
        target: Option<&str>,
        full_limit: usize,
    ) -> Observation<Matrix> {
        let at = self.clock.now();
        locked(&self.rate_limiter).prune(self.age());
        let server_nodes: Vec<Option<&str>> = servers.iter().map(|server| server.server.node.as_deref()).collect();
        let columns: Vec<&str> = nodes.iter().map(String::as_str).collect();
        let pairs = select_paths(&server_nodes, &columns, target, full_limit);
        let rows = servers.iter().enumerate().map(|(row, server)| {
            let of_row: Vec<usize> = pairs.iter().filter(|pair| pair.0 == row).map(|pair| pair.1).collect();
            let now = self.clock.instant();
            let end = now + ROW_GRACE + time_allowance(of_row.len());
            self.probe_row(Row { server, logs, end, last_response: Mutex::new(now) }, nodes, of_row)
        });
        let mut paths = Vec::with_capacity(pairs.len());
        let mut swept_at = at;
        for (path, probed_at) in join_all(rows).await.into_iter().flatten() {
            if path.verdict == PathVerdict::Reachable
                && let Some(probed_at) = probed_at
            {
                swept_at = swept_at.min(probed_at);
            }
            paths.push(path);
        }
        let is_partial = paths.len() < servers.len() * nodes.len();
        let matrix = Matrix {
            servers: servers.iter().map(|server| server.server.name.clone()).collect(),
            nodes: nodes.to_vec(),
            around: if is_partial { target.map(str::to_owned) } else { None },
            paths,
            swept_at,
            probe: if logs.is_some() { Probe::PodLog } else { Probe::NodeProxy },
        };
        Observation::Known { value: matrix, at }
    }

    /// Ends the backoff of the paths whose repeated verdict would excuse a broken path from `server`: those from the
    /// other API servers to one of the `workers` that no server reaches. `started` is the start of the sweep. Returns
    /// whether there are any, in which case the sweep must be repeated.
    pub(crate) fn expire_excuses(
        &self,
        matrix: &Matrix,
        server: &str,
        mut workers: BTreeSet<String>,
        started: Instant,
    ) -> bool {
        for path in matrix.paths.iter().filter(|path| path.verdict == PathVerdict::Reachable) {
            workers.remove(&path.node);
        }
        let (mut states, mut has_expired) = (self.paths(), false);
        for path in &matrix.paths {
            let is_excuse =
                path.verdict == PathVerdict::Broken && path.server != server && workers.contains(&path.node);
            if !is_excuse {
                continue;
            }
            let state = states.get_mut(&(path.server.clone(), path.node.clone()));
            if let Some(backoff) = state.and_then(|state| state.backoff.as_mut())
                && (backoff.since..backoff.until).contains(&started)
            {
                (backoff.until, has_expired) = (started, true);
            }
        }
        has_expired
    }

    /// Probes one API server's cells. A cell that repeats an earlier response comes with that response's time.
    async fn probe_row(
        &self,
        row: Row<'_>,
        nodes: &[String],
        columns: Vec<usize>,
    ) -> Vec<(PathResult, Option<Timestamp>)> {
        let server = row.server;
        let mut probed: Vec<ProbedPath> = stream::iter(columns)
            .map(|column| self.probe_path(column, &row, nodes.get(column).map_or("", String::as_str)))
            .buffer_unordered(CONCURRENT_PROBES)
            .collect()
            .await;
        probed.sort_by_key(|probed| probed.column);
        // A server that goes down during the sweep must not be reported as broken paths. If any probe got no response,
        // check the server's readiness again. A server that was already down was not probed and stays down.
        let was_down = matches!(server.server.readiness, Readiness::Unreachable { .. });
        let readiness = if !was_down && probed.iter().any(|probed| probed.outcome.got_no_response()) {
            recheck_server(&self.clock, server).await
        } else {
            server.server.readiness.clone()
        };
        if readiness != Readiness::Ready {
            locked(&self.rate_limiter).invalidate(&server.server.name);
        }
        probed.into_iter().map(|probed| self.classify_path(probed, server, &readiness, nodes)).collect()
    }

    async fn probe_path(&self, column: usize, row: &Row<'_>, node: &str) -> ProbedPath {
        let mut started = self.clock.instant();
        let outcome = self.outcome(row, node, &mut started).await;
        let elapsed = self.clock.instant().duration_since(started);
        let milliseconds = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
        ProbedPath { column, milliseconds, outcome }
    }

    /// Resets `started` once the cell is acquired, so that the latency excludes the wait.
    async fn outcome(&self, row: &Row<'_>, node: &str, started: &mut Instant) -> Outcome {
        let (server, until) = (row.server, row.deadline());
        // Do not probe kubelets through a server that does not respond to /readyz.
        let client = match (&server.client, &server.server.readiness) {
            (_, Readiness::Unreachable { detail }) => {
                let dial = ProbeResult::NoConnection { detail: detail.clone() };
                return Outcome::Proxy { dial, health: None };
            }
            (None, Readiness::Unknown { detail }) => return not_sent(detail),
            (None, _) => return not_sent("no client for this API server"),
            (Some(client), _) => client,
        };
        if self.clock.instant() > until {
            return not_sent("too many probes through this API server are hanging or slow");
        }
        let log = match row.logs.map(|logs| logs.of(node)).transpose() {
            Ok(log) => log,
            Err(why) => return not_sent(&why),
        };
        let pair = (server.server.name.clone(), node.to_owned());
        let _flight = match self.acquire(&pair, until).await {
            Ok(flight) => flight,
            Err(Some(path)) => return Outcome::Backoff(path),
            Err(None) => return not_sent("an earlier probe of this path is still in progress"),
        };
        *started = self.clock.instant();
        let outcome = match log {
            Some(log) => self.probe_by_log(&**client, &pair, log).await,
            None => self.probe_by_proxy(&**client, node).await,
        };
        if !outcome.timed_out() {
            *locked(&row.last_response) = self.clock.instant();
        }
        outcome
    }

    async fn probe_by_log(&self, client: &dyn Probes, pair: &PathKey, log: Log<'_>) -> Outcome {
        let request = ProbeRequest::PodLog(&pair.1, log);
        let turn = locked(&self.rate_limiter).decide(pair, log.boot_id, self.age(), request.timeout());
        match turn {
            ProbeDecision::Reuse(kept) => Outcome::RateLimited { result: kept.result, probed_at: Some(kept.probed_at) },
            ProbeDecision::Wait(_) => {
                // No countdown here: this text is stored in the status, so every change would cause a write.
                let detail = "waiting for idle connections to close".to_owned();
                Outcome::RateLimited { result: ProbeResult::NotSent { detail }, probed_at: None }
            }
            ProbeDecision::Probe => {
                let probed_at = self.clock.now();
                let result = client.probe(&self.clock, request).await.result;
                let kept = CachedResult { result: result.clone(), probed_at, boot_id: log.boot_id.to_owned() };
                locked(&self.rate_limiter).record(pair, kept, self.age());
                Outcome::Log(result)
            }
        }
    }

    async fn probe_by_proxy(&self, client: &dyn Probes, node: &str) -> Outcome {
        let dial = client.probe(&self.clock, ProbeRequest::FreshDial(node)).await.result;
        // The server's readiness does not affect the verdict of a successful dial.
        let reachable = classify::fresh_dial(&dial, &Readiness::Ready).0 == PathVerdict::Reachable;
        let health =
            if reachable { Some(client.probe(&self.clock, ProbeRequest::Healthz(node)).await.result) } else { None };
        Outcome::Proxy { dial, health }
    }

    fn classify_path(
        &self,
        probed: ProbedPath,
        server: &ServerClient,
        readiness: &Readiness,
        nodes: &[String],
    ) -> (PathResult, Option<Timestamp>) {
        let ProbedPath { column, milliseconds, outcome } = probed;
        let (verdict, detail) = match &outcome {
            // A server that counts as down excuses its broken paths, so that verdict must not outlast its failure.
            Outcome::Backoff(path) if path.verdict == PathVerdict::ServerDown && *readiness == Readiness::Ready => {
                let detail = format!("not probed since the API server recovered; before that: {}", path.detail);
                return (PathResult { verdict: PathVerdict::Unknown, detail, ..path.clone() }, None);
            }
            Outcome::Backoff(path) => return (path.clone(), None),
            Outcome::Log(result) | Outcome::RateLimited { result, .. } => classify::pod_log(result, readiness),
            Outcome::Proxy { dial, health } => {
                let health = health.as_ref().map(|health| classify::health(health, readiness));
                classify::path(classify::fresh_dial(dial, readiness), health)
            }
        };
        let node = nodes.get(column).cloned().unwrap_or_default();
        let diagonal = server.server.node.as_ref() == Some(&node);
        let path = PathResult { server: server.server.name.clone(), node, diagonal, verdict, detail, milliseconds };
        if let Outcome::RateLimited { probed_at, .. } = outcome {
            let when = probed_at.map_or_default(|at| format!(", probed at {}", at.strftime("%H:%M:%SZ")));
            return (PathResult { detail: format!("{}{when}", path.detail), ..path }, probed_at);
        }
        self.update_backoff(&path, outcome.timed_out());
        (path, None)
    }

    /// Acquires the path once no other sweep is probing it. The wait is short, because a path that hangs does so for
    /// both sweeps.
    async fn acquire(&self, pair: &PathKey, until: Instant) -> Result<ProbeGuard<'_>, Option<PathResult>> {
        let last = until.min(self.clock.instant() + Duration::from_secs(PATH_WAIT_SECONDS));
        loop {
            let mut probe_ended = std::pin::pin!(self.probe_ended.notified());
            // Register first, so that no notification is missed.
            probe_ended.as_mut().enable();
            let acquired = self.try_acquire(pair);
            let now = self.clock.instant();
            if !matches!(acquired, Err(None)) || now >= last {
                return acquired;
            }
            // Check again whether or not the wait timed out.
            let _ = self.clock.timeout(last.duration_since(now), probe_ended).await;
        }
    }

    /// Marks a path as being probed. Fails with `None` if it already is, or with its last cell if it is in backoff.
    fn try_acquire(&self, pair: &PathKey) -> Result<ProbeGuard<'_>, Option<PathResult>> {
        let mut pairs = self.paths();
        let state = pairs.entry(pair.clone()).or_insert(PathState { in_flight: false, backoff: None });
        if state.in_flight {
            return Err(None);
        }
        let now = self.clock.instant();
        if let Some(backoff) = &state.backoff
            && backoff.until > now
        {
            let seconds = backoff.until.duration_since(now).as_secs().max(1);
            let mut path = backoff.path.clone();
            path.detail = format!("{}; next probe in {}", path.detail, maint_core::text::duration(seconds));
            return Err(Some(path));
        }
        state.in_flight = true;
        Ok(ProbeGuard { prober: self, pair: pair.clone() })
    }

    /// Extends the path's backoff after a timeout, and clears it otherwise.
    fn update_backoff(&self, path: &PathResult, timed_out: bool) {
        let pair = (path.server.clone(), path.node.clone());
        let mut pairs = self.paths();
        let in_flight = pairs.get(&pair).is_some_and(|state| state.in_flight);
        let before = pairs.remove(&pair).and_then(|state| state.backoff);
        let backoff = if timed_out { Some(PathBackoff::after(before, path, self.clock.instant())) } else { None };
        if in_flight || backoff.is_some() {
            pairs.insert(pair, PathState { in_flight, backoff });
        }
    }

    fn paths(&self) -> MutexGuard<'_, BTreeMap<PathKey, PathState>> {
        locked(&self.paths)
    }
}

fn not_sent(detail: &str) -> Outcome {
    Outcome::Proxy { dial: ProbeResult::NotSent { detail: detail.to_owned() }, health: None }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No code panics while holding these locks, and the value would stay consistent if it did.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Marks a path as being probed until it is dropped, which includes cancellation of the sweep.
struct ProbeGuard<'a> {
    prober: &'a Prober,
    pair: PathKey,
}

impl Drop for ProbeGuard<'_> {
    fn drop(&mut self) {
        let mut pairs = self.prober.paths();
        match pairs.get_mut(&self.pair) {
            Some(state) if state.backoff.is_some() => state.in_flight = false,
            _ => drop(pairs.remove(&self.pair)),
        }
        drop(pairs);
        self.prober.probe_ended.notify_waiters();
    }
}

#[cfg(test)]
mod connections;
#[cfg(test)]
mod pod_log;
#[cfg(test)]
mod tests;

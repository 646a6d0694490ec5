//! One pass over the chosen cells.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use jiff::Timestamp;
use maint_core::facts::Observation;
use maint_core::facts::log_pod::{Log, Logs};
use maint_core::matrix::classify::{self, ProbeResult};
use maint_core::matrix::rate_limit::{CachedResult, MIN_PERIOD_SECONDS, PathKey, ProbeDecision, RateLimiter};
use maint_core::matrix::{Cell, CellVerdict, Matrix, Probe, Readiness, time_allowance};
use tokio::sync::Notify;

use super::cells::select_cells;
use super::outcome::Outcome;
use crate::observe::{ServerClient, recheck_server};
use crate::ports::{ProbeRequest, Probes};
use crate::runtime::{Clock, Instant};

/// Probes in flight for each API server.
const CONCURRENT_PROBES: usize = 12;
/// How long an API server's row begins new probes after its last answer, and in all beyond the time for its length. Where
/// probes hang, a long row would else take longer than its answers may be old; what is left then is not known.
const ROW_GRACE: Duration = Duration::from_secs(20);
/// How long a sweep waits for its turn at a cell that another sweep is asking, in seconds: every run and every wish sweeps
/// for itself, and what answers at all answers within that time.
const CELL_WAIT_SECONDS: u64 = 5;
/// How long a cell is left alone after its first time-out, in seconds; doubled after each further one.
const INITIAL_BACKOFF_SECONDS: u64 = 15;
/// The longest time that a cell is left alone, in seconds.
const MAX_BACKOFF_SECONDS: u64 = 240;

/// Sweeps, and remembers what hangs.
#[derive(Debug)]
pub struct Prober {
    clock: Clock,
    paths: Mutex<BTreeMap<PathKey, PathState>>,
    /// A probe has ended.
    probe_ended: Notify,
    /// Of probe `pod-log`; its times count from `made`.
    rate_limiter: Mutex<RateLimiter>,
    created: Instant,
}

/// One API server's part of a sweep.
struct Row<'a, C> {
    server: &'a ServerClient<C>,
    /// None for probe `node-proxy`.
    logs: Option<&'a Logs<'a>>,
    /// When its time is over.
    end: Instant,
    /// When a probe last ended without a time-out.
    last_response: Mutex<Instant>,
}

impl<C> Row<'_, C> {
    /// Until when it begins new probes.
    fn deadline(&self) -> Instant {
        self.end.min(*locked(&self.last_response) + ROW_GRACE)
    }
}

/// What is remembered of a pair that is being asked, or hung the last time.
#[derive(Debug, Clone)]
struct PathState {
    in_flight: bool,
    backoff: Option<PathBackoff>,
}

#[derive(Debug, Clone)]
struct PathBackoff {
    until: Instant,
    duration: Duration,
    /// What the time-out was judged to be.
    cell: Cell,
}

/// A cell before its server's final word: what was answered, and how long it took.
struct ProbedCell {
    column: usize,
    milliseconds: u64,
    outcome: Outcome,
}

impl Prober {
    /// A prober that remembers nothing yet.
    #[must_use]
    pub fn new(clock: Clock) -> Self {
        Self::with_period(clock, Duration::from_secs(MIN_PERIOD_SECONDS.unsigned_abs()))
    }

    /// The same with this period of probe `pod-log`.
    #[must_use]
    pub fn with_period(clock: Clock, period: Duration) -> Self {
        let (pace, created) = (Mutex::new(RateLimiter::new(period)), clock.instant());
        Self { clock, paths: Mutex::default(), probe_ended: Notify::new(), rate_limiter: pace, created }
    }

    /// How long probe `pod-log` still waits before it first asks, if a sweep has made it wait.
    pub fn first_probe_in(&self) -> Option<Duration> {
        locked(&self.rate_limiter).first_probe_in(self.age())
    }

    fn age(&self) -> Duration {
        self.clock.instant().duration_since(self.created)
    }

    /// Asks the chosen cells: all of them, or around the target where the matrix is larger than `full_limit` cells.
    /// Rows are the API servers that were asked whether they are ready, columns the nodes.
    pub async fn sweep<C: Probes>(
        &self,
        servers: &[ServerClient<C>],
        nodes: &[String],
        target: Option<&str>,
        full_limit: usize,
    ) -> Observation<Matrix> {
        self.sweep_with_logs(None, servers, nodes, target, full_limit).await
    }

    /// The same, by probe `pod-log` where logs are given.
    pub async fn sweep_with_logs<C: Probes>(
        &self,
        logs: Option<&Logs<'_>>,
        servers: &[ServerClient<C>],
        nodes: &[String],
        target: Option<&str>,
        full_limit: usize,
    ) -> Observation<Matrix> {
        let at = self.clock.now();
        locked(&self.rate_limiter).prune(self.age());
        let server_nodes: Vec<Option<&str>> = servers.iter().map(|server| server.server.node.as_deref()).collect();
        let columns: Vec<&str> = nodes.iter().map(String::as_str).collect();
        let pairs = select_cells(&server_nodes, &columns, target, full_limit);
        let rows = servers.iter().enumerate().map(|(row, server)| {
            let of_row: Vec<usize> = pairs.iter().filter(|pair| pair.0 == row).map(|pair| pair.1).collect();
            let now = self.clock.instant();
            let end = now + ROW_GRACE + time_allowance(of_row.len());
            self.probe_row(Row { server, logs, end, last_response: Mutex::new(now) }, nodes, of_row)
        });
        let mut cells = Vec::with_capacity(pairs.len());
        let mut swept_at = at;
        for (cell, probed_at) in join_all(rows).await.into_iter().flatten() {
            swept_at = swept_at.min(probed_at.filter(|_| cell.verdict == CellVerdict::Green).unwrap_or(at));
            cells.push(cell);
        }
        let matrix = Matrix {
            servers: servers.iter().map(|server| server.server.name.clone()).collect(),
            nodes: nodes.to_vec(),
            around: target.filter(|_| cells.len() < servers.len() * nodes.len()).map(str::to_owned),
            cells,
            swept_at,
            probe: if logs.is_some() { Probe::PodLog } else { Probe::NodeProxy },
        };
        Observation::Known { value: matrix, at }
    }

    /// All cells of one API server; those that repeat an earlier answer with its time.
    async fn probe_row<C: Probes>(
        &self,
        row: Row<'_, C>,
        nodes: &[String],
        columns: Vec<usize>,
    ) -> Vec<(Cell, Option<Timestamp>)> {
        let server = row.server;
        let mut probed: Vec<ProbedCell> = stream::iter(columns)
            .map(|column| self.probe_cell(column, &row, nodes.get(column).map_or("", String::as_str)))
            .buffer_unordered(CONCURRENT_PROBES)
            .collect()
            .await;
        probed.sort_by_key(|probed| probed.column);
        // A server that went away during the sweep must not look like broken paths: where something got no answer at
        // all, its readiness after the sweep decides. One that was away before was not asked, and stays down.
        let was_down = matches!(server.server.readiness, Readiness::Unreachable { .. });
        let readiness = if !was_down && probed.iter().any(|probed| probed.outcome.got_no_response()) {
            recheck_server(&self.clock, server).await
        } else {
            server.server.readiness.clone()
        };
        if readiness != Readiness::Ready {
            locked(&self.rate_limiter).invalidate(&server.server.name);
        }
        probed.into_iter().map(|probed| self.classify_cell(probed, server, &readiness, nodes)).collect()
    }

    async fn probe_cell<C: Probes>(&self, column: usize, row: &Row<'_, C>, node: &str) -> ProbedCell {
        let mut started = self.clock.instant();
        let outcome = self.outcome(row, node, &mut started).await;
        let elapsed = self.clock.instant().duration_since(started);
        let milliseconds = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
        ProbedCell { column, milliseconds, outcome }
    }

    /// `begun` is moved to when the cell's turn came.
    async fn outcome<C: Probes>(&self, row: &Row<'_, C>, node: &str, started: &mut Instant) -> Outcome {
        let (server, until) = (row.server, row.deadline());
        let not_sent =
            |detail: &str| Outcome::Proxy { dial: ProbeResult::NotSent { detail: detail.to_owned() }, health: None };
        // A server that does not even answer /readyz is not asked for a thousand kubelets.
        let client = match (&server.client, &server.server.readiness) {
            (_, Readiness::Unreachable { detail }) => {
                let dial = ProbeResult::NoConnection { detail: detail.clone() };
                return Outcome::Proxy { dial, health: None };
            }
            (None, Readiness::Unknown { detail }) => return not_sent(detail),
            (None, _) => return not_sent("there is no client for this API server"),
            (Some(client), _) => client,
        };
        if self.clock.instant() > until {
            return not_sent("too many probes of this API server hang or are slow");
        }
        let log = match row.logs.map(|logs| logs.of(node)).transpose() {
            Ok(log) => log,
            Err(why) => return not_sent(&why),
        };
        let pair = (server.server.name.clone(), node.to_owned());
        let _flight = match self.acquire(&pair, until).await {
            Ok(flight) => flight,
            Err(Some(cell)) => return Outcome::Backoff(cell),
            Err(None) => return not_sent("an earlier probe of this pair is still in flight"),
        };
        *started = self.clock.instant();
        let outcome = match log {
            Some(log) => self.probe_by_log(client, &pair, log).await,
            None => self.probe_by_proxy(client, node).await,
        };
        if !outcome.timed_out() {
            *locked(&row.last_response) = self.clock.instant();
        }
        outcome
    }

    async fn probe_by_log(&self, client: &impl Probes, pair: &PathKey, log: Log<'_>) -> Outcome {
        let request = ProbeRequest::PodLog(&pair.1, log);
        let turn = locked(&self.rate_limiter).decide(pair, log.boot_id, self.age(), request.timeout());
        match turn {
            ProbeDecision::Reuse(kept) => Outcome::RateLimited { answer: kept.result, probed_at: Some(kept.probed_at) },
            ProbeDecision::Wait(_) => {
                // No countdown: records keep this text, and each change of it would be a write.
                let detail = "an old connection could still answer".to_owned();
                Outcome::RateLimited { answer: ProbeResult::NotSent { detail }, probed_at: None }
            }
            ProbeDecision::Probe => {
                let probed_at = self.clock.now();
                let answer = client.probe(&self.clock, request).await.answer;
                let kept = CachedResult { result: answer.clone(), probed_at, boot_id: log.boot_id.to_owned() };
                locked(&self.rate_limiter).record(pair, kept, self.age());
                Outcome::Log(answer)
            }
        }
    }

    async fn probe_by_proxy(&self, client: &impl Probes, node: &str) -> Outcome {
        let dial = client.probe(&self.clock, ProbeRequest::FreshDial(node)).await.answer;
        // Whether the server is ready plays no part in a whole dial.
        let reachable = classify::fresh_dial(&dial, &Readiness::Ready).0 == CellVerdict::Green;
        let health =
            if reachable { Some(client.probe(&self.clock, ProbeRequest::Healthz(node)).await.answer) } else { None };
        Outcome::Proxy { dial, health }
    }

    fn classify_cell<C>(
        &self,
        probed: ProbedCell,
        server: &ServerClient<C>,
        readiness: &Readiness,
        nodes: &[String],
    ) -> (Cell, Option<Timestamp>) {
        let ProbedCell { column, milliseconds, outcome } = probed;
        let (verdict, detail) = match &outcome {
            Outcome::Backoff(cell) => return (cell.clone(), None),
            Outcome::Log(answer) | Outcome::RateLimited { answer, .. } => classify::pod_log(answer, readiness),
            Outcome::Proxy { dial, health } => {
                let health = health.as_ref().map(|health| classify::health(health, readiness));
                classify::cell(classify::fresh_dial(dial, readiness), health)
            }
        };
        let node = nodes.get(column).cloned().unwrap_or_default();
        let diagonal = server.server.node.as_ref() == Some(&node);
        let cell = Cell { server: server.server.name.clone(), node, diagonal, verdict, detail, milliseconds };
        if let Outcome::RateLimited { probed_at, .. } = outcome {
            let when = probed_at.map(|at| format!(", asked at {}", at.strftime("%H:%M:%SZ"))).unwrap_or_default();
            return (Cell { detail: format!("{}{when}", cell.detail), ..cell }, probed_at);
        }
        self.update_backoff(&cell, outcome.timed_out());
        (cell, None)
    }

    /// Takes off, as soon as the pair is in nobody else's flight; not for long, since what hangs hangs for both.
    async fn acquire(&self, pair: &PathKey, until: Instant) -> Result<ProbeGuard<'_>, Option<Cell>> {
        let last = until.min(self.clock.instant() + Duration::from_secs(CELL_WAIT_SECONDS));
        loop {
            let mut probe_ended = std::pin::pin!(self.probe_ended.notified());
            // From here on no landing is missed.
            probe_ended.as_mut().enable();
            let acquired = self.try_acquire(pair);
            let now = self.clock.instant();
            if !matches!(acquired, Err(None)) || now >= last {
                return acquired;
            }
            // Late or not: the next look decides.
            let _ = self.clock.timeout(last.duration_since(now), probe_ended).await;
        }
    }

    /// Marks a pair as in flight, unless it is, or rests.
    fn try_acquire(&self, pair: &PathKey) -> Result<ProbeGuard<'_>, Option<Cell>> {
        let mut pairs = self.paths();
        let state = pairs.entry(pair.clone()).or_insert(PathState { in_flight: false, backoff: None });
        if state.in_flight {
            return Err(None);
        }
        let now = self.clock.instant();
        if let Some(backoff) = state.backoff.as_ref().filter(|backoff| backoff.until > now) {
            let seconds = backoff.until.duration_since(now).as_secs().max(1);
            let mut cell = backoff.cell.clone();
            cell.detail = format!("{}; it is asked again in {seconds} s", cell.detail);
            return Err(Some(cell));
        }
        state.in_flight = true;
        Ok(ProbeGuard { prober: self, pair: pair.clone() })
    }

    /// Notes a time-out, or forgets the earlier ones.
    fn update_backoff(&self, cell: &Cell, timed_out: bool) {
        let pair = (cell.server.clone(), cell.node.clone());
        let mut pairs = self.paths();
        let in_flight = pairs.get(&pair).is_some_and(|state| state.in_flight);
        let before = pairs.remove(&pair).and_then(|state| state.backoff);
        let backoff = timed_out.then(|| {
            let first = Duration::from_secs(INITIAL_BACKOFF_SECONDS);
            let longest = Duration::from_secs(MAX_BACKOFF_SECONDS);
            let duration = before.map_or(first, |before| before.duration.saturating_mul(2).min(longest));
            PathBackoff { until: self.clock.instant() + duration, duration, cell: cell.clone() }
        });
        if in_flight || backoff.is_some() {
            pairs.insert(pair, PathState { in_flight, backoff });
        }
    }

    fn paths(&self) -> MutexGuard<'_, BTreeMap<PathKey, PathState>> {
        locked(&self.paths)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Nothing panics while it holds a lock; if it did, the value would still be whole.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A probe in flight; dropping it, also by cancelling the sweep, ends the flight.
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

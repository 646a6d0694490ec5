//! One pass over the chosen cells.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use jiff::Timestamp;
use maint_core::facts::Observation;
use maint_core::facts::log_pod::{Log, Logs};
use maint_core::matrix::classify::{self, Answer};
use maint_core::matrix::pace::{Kept, LEAST_PERIOD_SECONDS, Pace, Pair, Turn};
use maint_core::matrix::{Cell, CellVerdict, Matrix, Probe, Readiness, time_for};
use tokio::sync::Notify;

use super::cells::chosen;
use super::outcome::Outcome;
use crate::observe::{ServerClient, ask_again};
use crate::ports::{Probes, Question};
use crate::runtime::{Clock, Instant};

/// Probes in flight for each API server.
const CONCURRENT_PROBES: usize = 12;
/// How long an API server's row begins new probes after its last answer, and in all beyond the time for its length. Where
/// probes hang, a long row would else take longer than its answers may be old; what is left then is not known.
const ROW_PATIENCE: Duration = Duration::from_secs(20);
/// How long a sweep waits for its turn at a cell that another sweep is asking, in seconds: every run and every wish sweeps
/// for itself, and what answers at all answers within that time.
const TURN_SECONDS: u64 = 5;
/// How long a cell is left alone after its first time-out, in seconds; doubled after each further one.
const FIRST_REST_SECONDS: u64 = 15;
/// The longest time that a cell is left alone, in seconds.
const LONGEST_REST_SECONDS: u64 = 240;

/// Sweeps, and remembers what hangs.
#[derive(Debug)]
pub struct Prober {
    clock: Clock,
    pairs: Mutex<BTreeMap<Pair, Memory>>,
    /// A probe has ended.
    landed: Notify,
    /// Of probe `pod-log`; its times count from `made`.
    pace: Mutex<Pace>,
    made: Instant,
}

/// One API server's part of a sweep.
struct Row<'a, C> {
    server: &'a ServerClient<C>,
    /// None for probe `node-proxy`.
    logs: Option<&'a Logs<'a>>,
    /// When its time is over.
    end: Instant,
    /// When a probe last ended without a time-out.
    answered: Mutex<Instant>,
}

impl<C> Row<'_, C> {
    /// Until when it begins new probes.
    fn until(&self) -> Instant {
        self.end.min(*locked(&self.answered) + ROW_PATIENCE)
    }
}

/// What is remembered of a pair that is being asked, or hung the last time.
#[derive(Debug, Clone)]
struct Memory {
    in_flight: bool,
    rest: Option<Rest>,
}

#[derive(Debug, Clone)]
struct Rest {
    until: Instant,
    length: Duration,
    /// What the time-out was judged to be.
    cell: Cell,
}

/// A cell before its server's final word: what was answered, and how long it took.
struct Asked {
    column: usize,
    milliseconds: u64,
    outcome: Outcome,
}

impl Prober {
    /// A prober that remembers nothing yet.
    #[must_use]
    pub fn new(clock: Clock) -> Self {
        Self::with_period(clock, Duration::from_secs(LEAST_PERIOD_SECONDS.unsigned_abs()))
    }

    /// The same with this period of probe `pod-log`.
    #[must_use]
    pub fn with_period(clock: Clock, period: Duration) -> Self {
        let (pace, made) = (Mutex::new(Pace::new(period)), clock.instant());
        Self { clock, pairs: Mutex::default(), landed: Notify::new(), pace, made }
    }

    /// How long probe `pod-log` still waits before it first asks, if a sweep has made it wait.
    pub fn first_probe_in(&self) -> Option<Duration> {
        locked(&self.pace).first_in(self.age())
    }

    fn age(&self) -> Duration {
        self.clock.instant().duration_since(self.made)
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
        self.sweep_by(None, servers, nodes, target, full_limit).await
    }

    /// The same, by probe `pod-log` where logs are given.
    pub async fn sweep_by<C: Probes>(
        &self,
        logs: Option<&Logs<'_>>,
        servers: &[ServerClient<C>],
        nodes: &[String],
        target: Option<&str>,
        full_limit: usize,
    ) -> Observation<Matrix> {
        let at = self.clock.now();
        locked(&self.pace).prune(self.age());
        let server_nodes: Vec<Option<&str>> = servers.iter().map(|server| server.server.node.as_deref()).collect();
        let columns: Vec<&str> = nodes.iter().map(String::as_str).collect();
        let pairs = chosen(&server_nodes, &columns, target, full_limit);
        let rows = servers.iter().enumerate().map(|(row, server)| {
            let of_row: Vec<usize> = pairs.iter().filter(|pair| pair.0 == row).map(|pair| pair.1).collect();
            let now = self.clock.instant();
            let end = now + ROW_PATIENCE + time_for(of_row.len());
            self.row(Row { server, logs, end, answered: Mutex::new(now) }, nodes, of_row)
        });
        let mut cells = Vec::with_capacity(pairs.len());
        let mut swept_at = at;
        for (cell, asked_at) in join_all(rows).await.into_iter().flatten() {
            swept_at = swept_at.min(asked_at.filter(|_| cell.verdict == CellVerdict::Green).unwrap_or(at));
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
    async fn row<C: Probes>(
        &self,
        row: Row<'_, C>,
        nodes: &[String],
        columns: Vec<usize>,
    ) -> Vec<(Cell, Option<Timestamp>)> {
        let server = row.server;
        let mut asked: Vec<Asked> = stream::iter(columns)
            .map(|column| self.ask(column, &row, nodes.get(column).map_or("", String::as_str)))
            .buffer_unordered(CONCURRENT_PROBES)
            .collect()
            .await;
        asked.sort_by_key(|asked| asked.column);
        // A server that went away during the sweep must not look like broken paths: where something got no answer at
        // all, its readiness after the sweep decides. One that was away before was not asked, and stays down.
        let was_away = matches!(server.server.readiness, Readiness::Unreachable { .. });
        let readiness = if !was_away && asked.iter().any(|asked| asked.outcome.got_no_answer()) {
            ask_again(&self.clock, server).await
        } else {
            server.server.readiness.clone()
        };
        if readiness != Readiness::Ready {
            locked(&self.pace).doubt(&server.server.name);
        }
        asked.into_iter().map(|asked| self.judge(asked, server, &readiness, nodes)).collect()
    }

    async fn ask<C: Probes>(&self, column: usize, row: &Row<'_, C>, node: &str) -> Asked {
        let mut begun = self.clock.instant();
        let outcome = self.outcome(row, node, &mut begun).await;
        let elapsed = self.clock.instant().duration_since(begun);
        let milliseconds = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
        Asked { column, milliseconds, outcome }
    }

    /// `begun` is moved to when the cell's turn came.
    async fn outcome<C: Probes>(&self, row: &Row<'_, C>, node: &str, begun: &mut Instant) -> Outcome {
        let (server, until) = (row.server, row.until());
        let not_sent =
            |detail: &str| Outcome::Answers { dial: Answer::NotSent { detail: detail.to_owned() }, health: None };
        // A server that does not even answer /readyz is not asked for a thousand kubelets.
        let client = match (&server.client, &server.server.readiness) {
            (_, Readiness::Unreachable { detail }) => {
                let dial = Answer::NoConnection { detail: detail.clone() };
                return Outcome::Answers { dial, health: None };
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
        let _flight = match self.turn(&pair, until).await {
            Ok(flight) => flight,
            Err(Some(cell)) => return Outcome::Resting(cell),
            Err(None) => return not_sent("an earlier probe of this pair is still in flight"),
        };
        *begun = self.clock.instant();
        let outcome = match log {
            Some(log) => self.by_log(client, &pair, log).await,
            None => self.by_proxy(client, node).await,
        };
        if !outcome.timed_out() {
            *locked(&row.answered) = self.clock.instant();
        }
        outcome
    }

    async fn by_log(&self, client: &impl Probes, pair: &Pair, log: Log<'_>) -> Outcome {
        let question = Question::PodLog(&pair.1, log);
        let turn = locked(&self.pace).turn(pair, log.boot_id, self.age(), question.limit());
        match turn {
            Turn::Repeat(kept) => Outcome::Paced { answer: kept.answer, asked_at: Some(kept.asked_at) },
            Turn::Wait(_) => {
                // No countdown: records keep this text, and each change of it would be a write.
                let detail = "an old connection could still answer".to_owned();
                Outcome::Paced { answer: Answer::NotSent { detail }, asked_at: None }
            }
            Turn::Ask => {
                let asked_at = self.clock.now();
                let answer = client.ask(&self.clock, question).await.answer;
                let kept = Kept { answer: answer.clone(), asked_at, boot_id: log.boot_id.to_owned() };
                locked(&self.pace).answered(pair, kept, self.age());
                Outcome::Log(answer)
            }
        }
    }

    async fn by_proxy(&self, client: &impl Probes, node: &str) -> Outcome {
        let dial = client.ask(&self.clock, Question::FreshDial(node)).await.answer;
        // Whether the server is ready plays no part in a whole dial.
        let whole = classify::fresh_dial(&dial, &Readiness::Ready).0 == CellVerdict::Green;
        let health = if whole { Some(client.ask(&self.clock, Question::Healthz(node)).await.answer) } else { None };
        Outcome::Answers { dial, health }
    }

    fn judge<C>(
        &self,
        asked: Asked,
        server: &ServerClient<C>,
        readiness: &Readiness,
        nodes: &[String],
    ) -> (Cell, Option<Timestamp>) {
        let Asked { column, milliseconds, outcome } = asked;
        let (verdict, detail) = match &outcome {
            Outcome::Resting(cell) => return (cell.clone(), None),
            Outcome::Log(answer) | Outcome::Paced { answer, .. } => classify::pod_log(answer, readiness),
            Outcome::Answers { dial, health } => {
                let health = health.as_ref().map(|health| classify::health(health, readiness));
                classify::cell(classify::fresh_dial(dial, readiness), health)
            }
        };
        let node = nodes.get(column).cloned().unwrap_or_default();
        let diagonal = server.server.node.as_ref() == Some(&node);
        let cell = Cell { server: server.server.name.clone(), node, diagonal, verdict, detail, milliseconds };
        if let Outcome::Paced { asked_at, .. } = outcome {
            let when = asked_at.map(|at| format!(", asked at {}", at.strftime("%H:%M:%SZ"))).unwrap_or_default();
            return (Cell { detail: format!("{}{when}", cell.detail), ..cell }, asked_at);
        }
        self.remember(&cell, outcome.timed_out());
        (cell, None)
    }

    /// Takes off, as soon as the pair is in nobody else's flight; not for long, since what hangs hangs for both.
    async fn turn(&self, pair: &Pair, until: Instant) -> Result<Flight<'_>, Option<Cell>> {
        let last = until.min(self.clock.instant() + Duration::from_secs(TURN_SECONDS));
        loop {
            let mut landed = std::pin::pin!(self.landed.notified());
            // From here on no landing is missed.
            landed.as_mut().enable();
            let taken_off = self.take_off(pair);
            let now = self.clock.instant();
            if !matches!(taken_off, Err(None)) || now >= last {
                return taken_off;
            }
            // Late or not: the next look decides.
            let _ = self.clock.timeout(last.duration_since(now), landed).await;
        }
    }

    /// Marks a pair as in flight, unless it is, or rests.
    fn take_off(&self, pair: &Pair) -> Result<Flight<'_>, Option<Cell>> {
        let mut pairs = self.pairs();
        let memory = pairs.entry(pair.clone()).or_insert(Memory { in_flight: false, rest: None });
        if memory.in_flight {
            return Err(None);
        }
        let now = self.clock.instant();
        if let Some(rest) = memory.rest.as_ref().filter(|rest| rest.until > now) {
            let seconds = rest.until.duration_since(now).as_secs().max(1);
            let mut cell = rest.cell.clone();
            cell.detail = format!("{}; it is asked again in {seconds} s", cell.detail);
            return Err(Some(cell));
        }
        memory.in_flight = true;
        Ok(Flight { prober: self, pair: pair.clone() })
    }

    /// Notes a time-out, or forgets the earlier ones.
    fn remember(&self, cell: &Cell, timed_out: bool) {
        let pair = (cell.server.clone(), cell.node.clone());
        let mut pairs = self.pairs();
        let in_flight = pairs.get(&pair).is_some_and(|memory| memory.in_flight);
        let before = pairs.remove(&pair).and_then(|memory| memory.rest);
        let rest = timed_out.then(|| {
            let first = Duration::from_secs(FIRST_REST_SECONDS);
            let longest = Duration::from_secs(LONGEST_REST_SECONDS);
            let length = before.map_or(first, |before| before.length.saturating_mul(2).min(longest));
            Rest { until: self.clock.instant() + length, length, cell: cell.clone() }
        });
        if in_flight || rest.is_some() {
            pairs.insert(pair, Memory { in_flight, rest });
        }
    }

    fn pairs(&self) -> MutexGuard<'_, BTreeMap<Pair, Memory>> {
        locked(&self.pairs)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Nothing panics while it holds a lock; if it did, the value would still be whole.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A probe in flight; dropping it, also by cancelling the sweep, ends the flight.
struct Flight<'a> {
    prober: &'a Prober,
    pair: Pair,
}

impl Drop for Flight<'_> {
    fn drop(&mut self) {
        let mut pairs = self.prober.pairs();
        match pairs.get_mut(&self.pair) {
            Some(memory) if memory.rest.is_some() => memory.in_flight = false,
            _ => drop(pairs.remove(&self.pair)),
        }
        drop(pairs);
        self.prober.landed.notify_waiters();
    }
}

#[cfg(test)]
mod connections;
#[cfg(test)]
mod pod_log;
#[cfg(test)]
mod tests;

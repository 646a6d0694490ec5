//! A property test of the election with two or three candidates and injected faults. It checks that there is never more
//! than one leader, that terms increase, and that a leader is elected after the faults end.
//!
//! Faults come from a tape of bytes, so proptest can shrink a failure to the faults that matter.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use proptest::prelude::*;

use super::*;
use crate::config::Election;

/// Microseconds of simulated real time.
type Time = u64;

const SECOND: Time = 1_000_000;
/// No faults are injected after this time.
const FAULTS_END: Time = 400 * SECOND;
/// Allows for two Lease durations on the slowest clock, plus a restart.
const RECOVERED_BY: Time = FAULTS_END + 70 * SECOND;
const END: Time = RECOVERED_BY + 60 * SECOND;

/// A tape of faults. A zero byte or the end of the tape means no fault.
struct Tape<'a> {
    bytes: std::slice::Iter<'a, u8>,
}

impl Tape<'_> {
    fn next(&mut self, now: Time) -> u64 {
        let byte = self.bytes.next().copied().unwrap_or(0);
        if now >= FAULTS_END { 0 } else { u64::from(byte) }
    }
}

enum SimEvent {
    Event {
        life: u32,
        kind: EventKind,
    },
    /// A request arrives at the API.
    Arrives {
        life: u32,
        request: Request,
        number: u32,
        respond_after: Option<Time>,
    },
    /// A response arrives, or the client times out.
    Returns {
        life: u32,
        number: u32,
        response: LeaseResponse,
    },
    Crash,
    Delete,
    Pause {
        until: Time,
    },
    Start,
}

struct Candidate {
    state: Option<State>,
    life: u32,
    /// Local microseconds per 1000 real ones.
    rate: u64,
    offset: Time,
    paused_until: Time,
    /// Partitioned from the API until this time.
    cut_until: Time,
    request_number: u32,
    wake: u32,
    /// When its leadership expires, in local time.
    valid_until: Option<Duration>,
}

impl Candidate {
    fn local(&self, now: Time) -> Duration {
        Duration::from_micros(self.offset + now * self.rate / 1_000)
    }

    fn real_time(&self, local: Duration) -> Time {
        let micros = u64::try_from(local.as_micros()).expect("small");
        (micros.saturating_sub(self.offset) * 1_000).div_ceil(self.rate)
    }

    fn may_act(&self, now: Time) -> bool {
        self.valid_until.is_some_and(|until| self.local(now) < until)
    }
}

/// The fake API: all versions of one Lease, with `None` while it is deleted.
#[derive(Default)]
struct Api {
    history: Vec<Option<ObservedLease>>,
    version: u64,
    uid: u64,
}

impl Api {
    fn now(&self) -> Option<&ObservedLease> {
        self.history.last().and_then(Option::as_ref)
    }

    fn write(&mut self, record: LeaseRecord, uid: String) -> LeaseResponse {
        self.version += 1;
        let version = Version { uid, resource_version: self.version.to_string() };
        let seen = ObservedLease { record, version };
        self.history.push(Some(seen.clone()));
        LeaseResponse::Lease(seen)
    }

    /// A read returns the state from `stale` versions ago.
    fn respond(&mut self, request: Request, stale: usize) -> LeaseResponse {
        match request {
            Request::Get => {
                let index = self.history.len().saturating_sub(1 + stale);
                self.history.get(index).and_then(Clone::clone).map_or(LeaseResponse::NotFound, LeaseResponse::Lease)
            }
            Request::Create(record) if self.now().is_none() => {
                self.uid += 1;
                self.write(record, self.uid.to_string())
            }
            Request::Create(_) => LeaseResponse::Conflict,
            Request::Update(record, version) => match self.now() {
                Some(seen) if seen.version == version => self.write(record, version.uid),
                _ => LeaseResponse::Conflict,
            },
        }
    }
}

struct Simulation<'a> {
    now: Time,
    tape: Tape<'a>,
    api: Api,
    candidates: Vec<Candidate>,
    queue: BinaryHeap<Reverse<(Time, u64)>>,
    events: std::collections::BTreeMap<u64, (usize, SimEvent)>,
    sequence: u64,
    last_term: i64,
    led_after: Option<Time>,
    /// The event log, recorded only when a failed simulation is replayed.
    log: Option<Vec<String>>,
}

impl<'a> Simulation<'a> {
    fn new(count: usize, rates: &[u64], tape: &'a [u8]) -> Self {
        let candidates = (0..count)
            .map(|index| Candidate {
                state: None,
                life: 0,
                rate: rates[index % rates.len()],
                offset: 1_000 * SECOND * index as u64,
                paused_until: 0,
                cut_until: 0,
                request_number: 0,
                wake: 0,
                valid_until: None,
            })
            .collect();
        let mut simulation = Self {
            now: 0,
            tape: Tape { bytes: tape.iter() },
            api: Api::default(),
            candidates,
            queue: BinaryHeap::new(),
            events: std::collections::BTreeMap::new(),
            sequence: 0,
            last_term: 0,
            led_after: None,
            log: None,
        };
        for index in 0..count {
            simulation.schedule(index as u64 * SECOND, index, SimEvent::Start);
        }
        simulation
    }

    fn schedule(&mut self, when: Time, index: usize, what: SimEvent) {
        self.sequence += 1;
        self.queue.push(Reverse((when.max(self.now), self.sequence)));
        self.events.insert(self.sequence, (index, what));
    }

    fn note(&mut self, line: impl FnOnce(f64) -> String) {
        if let Some(log) = &mut self.log {
            log.push(line(Duration::from_micros(self.now).as_secs_f64()));
        }
    }

    fn run(&mut self) -> Result<(), String> {
        while let Some(Reverse((when, number))) = self.queue.pop() {
            if when > END {
                break;
            }
            self.now = when;
            let (index, what) = self.events.remove(&number).expect("queued");
            self.handle(index, what)?;
            if self.now > RECOVERED_BY && !self.candidates.iter().any(|candidate| candidate.may_act(self.now)) {
                return Err(format!("no leader at {}s", self.now / SECOND));
            }
        }
        if self.led_after.is_none() { Err("no leader was ever elected".to_owned()) } else { Ok(()) }
    }

    fn handle(&mut self, index: usize, what: SimEvent) -> Result<(), String> {
        let paused_until = self.candidates[index].paused_until;
        match what {
            SimEvent::Start => {
                let candidate = &mut self.candidates[index];
                candidate.life += 1;
                candidate.valid_until = None;
                let identity = format!("c{index}_{}", candidate.life);
                let limits = LeaseTiming::try_from(&Election::default()).expect("good");
                candidate.state = Some(State::new(identity, limits));
                let life = candidate.life;
                self.schedule(self.now, index, SimEvent::Event { life, kind: EventKind::Wake });
            }
            SimEvent::Crash => {
                let candidate = &mut self.candidates[index];
                if candidate.state.take().is_some() {
                    candidate.valid_until = None;
                    self.schedule(self.now + SECOND, index, SimEvent::Start);
                }
            }
            SimEvent::Delete => self.api.history.push(None),
            SimEvent::Pause { until } => self.candidates[index].paused_until = until,
            SimEvent::Arrives { life, request, number, respond_after } => {
                let stale = if matches!(request, Request::Get) {
                    usize::try_from(self.tape.next(self.now) % 3).unwrap_or(0)
                } else {
                    0
                };
                let response = self.api.respond(request, stale);
                self.note(|now| format!("{now:.3} api c{index}: {response:?}"));
                if let Some(after) = respond_after {
                    self.schedule(self.now + after, index, SimEvent::Returns { life, number, response });
                }
            }
            // A paused process receives nothing until it resumes. The API and the network keep running.
            SimEvent::Event { life, kind } if self.now < paused_until => {
                self.schedule(paused_until, index, SimEvent::Event { life, kind });
            }
            SimEvent::Returns { life, number, response } if self.now < paused_until => {
                self.schedule(paused_until, index, SimEvent::Returns { life, number, response });
            }
            SimEvent::Event { life, kind } => self.step(index, life, kind)?,
            SimEvent::Returns { life, number, response } => {
                let candidate = &mut self.candidates[index];
                if candidate.life == life && candidate.request_number == number {
                    candidate.request_number += 1;
                    self.step(index, life, EventKind::Response(response))?;
                }
            }
        }
        Ok(())
    }

    fn step(&mut self, index: usize, life: u32, kind: EventKind) -> Result<(), String> {
        let now = self.now;
        let candidate = &mut self.candidates[index];
        if candidate.life != life {
            return Ok(());
        }
        let Some(state) = candidate.state.take() else { return Ok(()) };
        let at = candidate.local(now);
        let event = |kind| Event { at, wall: Timestamp::UNIX_EPOCH, kind };
        // Stored objects preserve the term when the Lease is deleted.
        let (state, expiry) = step(state, event(EventKind::KnownTerm(Term(self.last_term))));
        let (state, actions) = step(state, event(kind.clone()));
        let actions = [expiry, actions].concat();
        candidate.state = Some(state);
        self.note(|now| format!("{now:.3} c{index} local {:.3} {kind:?} -> {actions:?}", at.as_secs_f64()));
        for action in actions {
            self.act(index, action)?;
        }
        // The guard's own timer.
        if let Some(until) = self.candidates[index].valid_until {
            let when = self.candidates[index].real_time(until);
            let life = self.candidates[index].life;
            if when > now {
                self.schedule(when, index, SimEvent::Event { life, kind: EventKind::Wake });
            }
        }
        Ok(())
    }

    fn act(&mut self, index: usize, action: Action) -> Result<(), String> {
        match action {
            Action::Send { request, limit } => self.send(index, request, limit),
            Action::WakeAt { at, jitter_percent } => {
                let candidate = &mut self.candidates[index];
                candidate.wake += 1;
                let jitter = u64::from(jitter_percent) * SECOND / 50 * (u64::from(candidate.wake) * 7 % 3);
                let (when, life) = (candidate.real_time(at) + jitter, candidate.life);
                self.schedule(when, index, SimEvent::Event { life, kind: EventKind::Wake });
            }
            Action::Lead { term, valid_until } => {
                if term.0 <= self.last_term {
                    return Err(format!("term {term} after {}", self.last_term));
                }
                self.last_term = term.0;
                self.led_after = Some(self.now);
                self.extend_validity(index, valid_until)?;
            }
            Action::Renewed { valid_until } => self.extend_validity(index, valid_until)?,
            Action::Lost(_) => {
                // The request in flight is dropped, but can still arrive.
                self.candidates[index].valid_until = None;
                self.candidates[index].request_number += 1;
            }
            Action::Released { .. } | Action::Follow { .. } | Action::Unknown => {}
        }
        Ok(())
    }

    fn extend_validity(&mut self, index: usize, valid_until: Duration) -> Result<(), String> {
        self.candidates[index].valid_until = Some(valid_until);
        let now = self.now;
        for (other, candidate) in self.candidates.iter().enumerate() {
            if other != index && candidate.may_act(now) {
                return Err(format!("c{index} and c{other} may both act at {:?}", Duration::from_micros(now)));
            }
        }
        Ok(())
    }

    /// Sends a request and applies the faults from the tape.
    fn send(&mut self, index: usize, request: Request, limit: Duration) {
        let now = self.now;
        let (kind, magnitude) = (self.tape.next(now), self.tape.next(now));
        let (there, back, late) = (10_000, Some(10_000), 25 * magnitude * SECOND / 255);
        let (arrives, respond_after) = match kind % 16 {
            _ if now < self.candidates[index].cut_until => (None, None),
            // Never arrives.
            1 | 2 => (None, None),
            // Applied, but the response is lost.
            3 | 4 => (Some(there), None),
            // Applied long after the client timed out.
            5 => (Some(there + late * 2), None),
            6 => (Some(there + late), back),
            7 => (Some(there), Some(late)),
            _ => (Some(there), back),
        };
        let candidate = &self.candidates[index];
        let (life, number) = (candidate.life, candidate.request_number);
        if let Some(after) = arrives {
            let when = if now < FAULTS_END { (now + after).min(FAULTS_END) } else { now + after };
            self.schedule(when, index, SimEvent::Arrives { life, request, number, respond_after });
        }
        let gives_up = self.candidates[index].real_time(self.candidates[index].local(now) + limit);
        self.schedule(
            gives_up,
            index,
            SimEvent::Returns { life, number, response: LeaseResponse::Failed("late".to_owned()) },
        );
        let (soon, later) = ((now + late / 4).min(FAULTS_END), (now + late / 4 + 2 * late).min(FAULTS_END));
        match kind / 16 {
            1 => self.schedule(soon, index, SimEvent::Pause { until: later }),
            2 => self.schedule(soon, index, SimEvent::Crash),
            3 if magnitude > 128 => self.schedule(soon, index, SimEvent::Delete),
            4 => self.schedule(soon, index, SimEvent::Event { life, kind: EventKind::Abstain(magnitude % 2 == 1) }),
            5 | 6 => self.candidates[index].cut_until = later,
            _ => {}
        }
    }
}

fn simulate(count: usize, rates: &[u64], tape: &[u8]) -> Result<(), String> {
    Simulation::new(count, rates, tape).run().map_err(|error| {
        let mut again = Simulation { log: Some(Vec::new()), ..Simulation::new(count, rates, tape) };
        let _ = again.run();
        let lines = again.log.unwrap_or_default();
        format!("{error}\n{}", lines[lines.len().saturating_sub(60)..].join("\n"))
    })
}

#[test]
fn elects_a_leader_without_faults() {
    simulate(3, &[1_000], &[]).expect("quiet");
}

proptest! {
    #![proptest_config(crate::testing::properties(512))]

    /// Clock rates differ by up to 10% in each direction.
    #[test]
    fn never_has_two_leaders_and_recovers_after_faults(
        count in 2_usize..=3,
        rates in proptest::collection::vec(900_u64..=1_100, 3),
        tape in proptest::collection::vec(prop_oneof![5 => Just(0_u8), 1 => any::<u8>()], 0..800),
    ) {
        simulate(count, &rates, &tape).map_err(TestCaseError::fail)?;
    }
}

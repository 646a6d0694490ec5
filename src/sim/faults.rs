//! Request faults, either scripted for the k-th write of a client or drawn at random from a seed.

mod catalog;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use maint_engine::runtime::Pause;
use tokio::sync::Notify;

pub use catalog::{Class, Family, FaultKind};

use crate::random::Random;

/// What happens to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The caller dies; the request never arrives.
    StopBefore,
    /// The request takes effect, and the caller dies before the response.
    StopUnanswered,
    /// The caller gets the response and dies at its next request, which never arrives.
    StopAnswered,
    /// The caller freezes with its request in transit. The request arrives when the caller resumes.
    Freeze,
    /// The API server rejects the request with this code: 409, 429, 500, 503 or 504.
    Refuse(u16),
    /// The connection breaks before the request arrives.
    LoseRequest,
    /// The request takes effect, and the connection breaks before the response.
    LoseResponse,
    /// The request hangs without taking effect.
    HangBefore,
    /// The request takes effect and then hangs.
    HangAfter,
    /// The response is delayed by this duration.
    Delay(Duration),
}

/// The effect of each request fault, in the order of the random draws. The duration of a delay is drawn separately.
const ON_REQUESTS: [(FaultKind, Fault); 10] = [
    (FaultKind::Conflict, Fault::Refuse(409)),
    (FaultKind::Throttled, Fault::Refuse(429)),
    (FaultKind::Internal, Fault::Refuse(500)),
    (FaultKind::Unavailable, Fault::Refuse(503)),
    (FaultKind::GatewayTimeout, Fault::Refuse(504)),
    (FaultKind::LostRequest, Fault::LoseRequest),
    (FaultKind::LostAnswer, Fault::LoseResponse),
    (FaultKind::HangBefore, Fault::HangBefore),
    (FaultKind::HangAfter, Fault::HangAfter),
    (FaultKind::Delay, Fault::Delay(Duration::ZERO)),
];

/// The same for the faults that affect only evictions.
const ON_EVICTIONS: [(FaultKind, Fault); 7] = [
    (FaultKind::EvictionThrottled, Fault::Refuse(429)),
    (FaultKind::EvictionTimeout, Fault::Refuse(504)),
    (FaultKind::EvictionConflict, Fault::Refuse(409)),
    (FaultKind::EvictionLostAnswer, Fault::LoseResponse),
    (FaultKind::EvictionHangAfter, Fault::HangAfter),
    (FaultKind::EvictionHangBefore, Fault::HangBefore),
    (FaultKind::EvictionDelay, Fault::Delay(Duration::ZERO)),
];

impl FaultKind {
    /// The kind under which a request fault is counted.
    fn of_request(fault: Fault) -> Option<Self> {
        match fault {
            Fault::StopBefore | Fault::StopUnanswered | Fault::StopAnswered => Some(Self::KillReplica),
            Fault::Freeze => Some(Self::FreezeReplica),
            Fault::Delay(_) => Some(Self::Delay),
            _ => ON_REQUESTS.iter().find(|(_, effect)| *effect == fault).map(|(kind, _)| *kind),
        }
    }
}

/// The probability of each request fault, per thousand requests.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Chances(BTreeMap<FaultKind, u32>);

impl Chances {
    /// Enables the given faults. A probability of 0 leaves a fault disabled.
    pub fn from_weights(chances: impl IntoIterator<Item = (FaultKind, u32)>) -> Self {
        Self(chances.into_iter().filter(|(_, chance)| *chance > 0).collect())
    }

    /// Draws a probability for each fault of ordinary requests. Conflicts are multiplied by `conflicts`, hangs halved.
    pub fn drawn(conflicts: u32, mut draw: impl FnMut() -> u32) -> Self {
        Self::from_weights(ON_REQUESTS.map(|(kind, _)| match kind {
            FaultKind::Conflict => (kind, draw() * conflicts),
            FaultKind::HangBefore | FaultKind::HangAfter => (kind, draw() / 2),
            _ => (kind, draw()),
        }))
    }

    /// Draws a probability for each eviction fault.
    pub fn drawn_for_evictions(mut draw: impl FnMut(FaultKind) -> u32) -> Self {
        Self::from_weights(ON_EVICTIONS.map(|(kind, _)| (kind, draw(kind))))
    }

    /// Keeps only the selected faults.
    #[must_use]
    pub fn only(mut self, is_selected: impl Fn(FaultKind) -> bool) -> Self {
        self.0.retain(|kind, _| is_selected(*kind));
        self
    }

    /// The probability of one fault.
    pub fn get(&self, kind: FaultKind) -> u32 {
        self.0.get(&kind).copied().unwrap_or(0)
    }
}

/// The prefix of the client names of maint's replicas.
const SERVICE: &str = "maint-";

/// The request faults and fault counters of a simulation.
#[derive(Debug)]
pub struct Faults {
    random: Random,
    chances: Chances,
    evictions: Chances,
    read_delay: Option<Duration>,
    clients: BTreeSet<String>,
    script: BTreeMap<(String, u64), Fault>,
    writes: BTreeMap<String, u64>,
    upcoming: BTreeMap<String, Fault>,
    stops: BTreeMap<String, Arc<Notify>>,
    pauses: BTreeMap<String, (Pause, Arc<Notify>)>,
    hits: BTreeMap<&'static str, u64>,
    kinds: BTreeMap<FaultKind, u64>,
}

impl Default for Faults {
    fn default() -> Self {
        Self::seeded(0, Chances::default(), &[])
    }
}

impl Faults {
    /// Creates random faults for these clients.
    pub fn seeded(seed: u64, chances: Chances, clients: &[&str]) -> Self {
        Self {
            random: Random::new(seed),
            chances,
            evictions: Chances::default(),
            read_delay: None,
            clients: clients.iter().map(|client| (*client).to_owned()).collect(),
            script: BTreeMap::new(),
            writes: BTreeMap::new(),
            upcoming: BTreeMap::new(),
            stops: BTreeMap::new(),
            pauses: BTreeMap::new(),
            hits: BTreeMap::new(),
            kinds: BTreeMap::new(),
        }
    }

    /// Schedules a fault for the k-th write of a client, counting from 1.
    pub fn on_write(&mut self, client: &str, k: u64, fault: Fault) {
        self.script.insert((client.to_owned(), k), fault);
    }

    /// Schedules a fault for the next request of a client.
    pub fn on_next(&mut self, client: &str, fault: Fault) {
        self.upcoming.insert(client.to_owned(), fault);
    }

    /// Sets the probabilities of request faults.
    pub fn on_requests(&mut self, chances: Chances) {
        self.chances = chances;
    }

    /// Delays the response to every read of a replica that meets no other fault, or ends that.
    pub const fn delay_reads(&mut self, delay: Option<Duration>) {
        self.read_delay = delay;
    }

    /// Sets the probabilities of eviction faults.
    pub fn on_evictions(&mut self, chances: Chances) {
        self.evictions = chances;
    }

    /// Draws a fault for the next eviction of a client, in addition to the general request faults.
    pub fn next_eviction(&mut self, client: &str) -> Option<Fault> {
        // Draw nothing if eviction faults are disabled, so that the random sequence does not shift.
        if self.evictions == Chances::default() || !self.clients.contains(client) {
            return None;
        }
        let delay = self.draw_delay();
        let (kind, drawn) = ON_EVICTIONS.into_iter().find(|(kind, _)| self.random.chance(self.evictions.get(*kind)))?;
        *self.hits.entry("on-an-eviction").or_insert(0) += 1;
        self.count_response(client, Some(kind));
        Some(self.hit(if matches!(drawn, Fault::Delay(_)) { delay } else { drawn }))
    }

    /// Disables all random and scripted faults. The cluster must recover after this.
    pub fn heal(&mut self) {
        self.chances = Chances::default();
        self.evictions = Chances::default();
        self.script.clear();
    }

    /// The number of writes that a client has sent, including those that never arrived.
    pub fn writes(&self, client: &str) -> u64 {
        self.writes.get(client).copied().unwrap_or(0)
    }

    /// How often each kind of fault was hit.
    pub const fn hits(&self) -> &BTreeMap<&'static str, u64> {
        &self.hits
    }

    /// How often each [`FaultKind`] was hit.
    pub const fn kinds(&self) -> &BTreeMap<FaultKind, u64> {
        &self.kinds
    }

    /// Counts a fault that occurred.
    pub fn count_fault(&mut self, kind: FaultKind) {
        *self.kinds.entry(kind).or_insert(0) += 1;
    }

    /// Counts a faulty response if the client is a maint replica.
    pub fn count_response(&mut self, client: &str, kind: Option<FaultKind>) {
        if let Some(kind) = kind.filter(|_| client.starts_with(SERVICE)) {
            self.count_fault(kind);
        }
    }

    fn record(&mut self, client: &str, fault: Fault) -> Fault {
        self.count_response(client, FaultKind::of_request(fault));
        self.hit(fault)
    }

    /// The signal that kills a client. Its supervisor then drops all its tasks.
    pub fn stop_signal(&mut self, client: &str) -> Arc<Notify> {
        Arc::clone(self.stops.entry(client.to_owned()).or_default())
    }

    /// Kills a client.
    pub fn stop(&mut self, client: &str) {
        self.stop_signal(client).notify_one();
    }

    /// Registers the handle that freezes a client. The returned signal fires when the client is frozen.
    pub fn register_pause(&mut self, client: &str, pause: Pause) -> Arc<Notify> {
        let frozen = Arc::new(Notify::new());
        self.pauses.insert(client.to_owned(), (pause, Arc::clone(&frozen)));
        frozen
    }

    /// Freezes a client immediately.
    pub fn freeze(&self, client: &str) {
        if let Some((pause, frozen)) = self.pauses.get(client) {
            pause.pause();
            frozen.notify_one();
        }
    }

    /// The handle that freezes a client, if it has one.
    pub fn pause_of(&self, client: &str) -> Option<Pause> {
        self.pauses.get(client).map(|(pause, _)| pause.clone())
    }

    /// What happens to the next request of a client.
    pub fn next(&mut self, client: &str, mutating: bool) -> Option<Fault> {
        if let Some(fault) = self.upcoming.remove(client) {
            return Some(self.record(client, fault));
        }
        if mutating {
            let count = self.writes.entry(client.to_owned()).or_insert(0);
            *count += 1;
            let key = (client.to_owned(), *count);
            if let Some(fault) = self.script.get(&key).copied() {
                if fault == Fault::StopAnswered {
                    self.on_next(client, Fault::StopBefore);
                }
                return Some(self.record(client, fault));
            }
        }
        if !self.clients.contains(client) {
            return None;
        }
        let slow = self.read_delay.filter(|_| !mutating && client.starts_with(SERVICE)).map(Fault::Delay);
        let drawn = self.draw(mutating).or(slow)?;
        Some(self.record(client, drawn))
    }

    fn draw(&mut self, mutating: bool) -> Option<Fault> {
        let chance = |kind| if kind == FaultKind::Conflict && !mutating { 0 } else { self.chances.get(kind) };
        let (_, drawn) = ON_REQUESTS.into_iter().find(|(kind, _)| self.random.chance(chance(*kind)))?;
        Some(if matches!(drawn, Fault::Delay(_)) { self.draw_delay() } else { drawn })
    }

    fn draw_delay(&mut self) -> Fault {
        Fault::Delay(Duration::from_millis(1 + self.random.below(5000)))
    }

    fn hit(&mut self, fault: Fault) -> Fault {
        let name = match fault {
            Fault::StopBefore => "stop-before",
            Fault::StopUnanswered => "stop-unanswered",
            Fault::StopAnswered => "stop-answered",
            Fault::Freeze => "freeze",
            Fault::Refuse(409) => "refuse-409",
            Fault::Refuse(429) => "refuse-429",
            Fault::Refuse(500) => "refuse-500",
            Fault::Refuse(503) => "refuse-503",
            Fault::Refuse(504) => "refuse-504",
            Fault::Refuse(_) => "refuse-other",
            Fault::LoseRequest => "lose-request",
            Fault::LoseResponse => "lose-answer",
            Fault::HangBefore => "hang-before",
            Fault::HangAfter => "hang-after",
            Fault::Delay(_) => "delay",
        };
        *self.hits.entry(name).or_insert(0) += 1;
        fault
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_count_writes_only() {
        let mut faults = Faults::default();
        faults.on_write("a", 2, Fault::StopUnanswered);
        faults.on_write("b", 1, Fault::StopAnswered);
        for (row, client, mutating, expected) in [
            ("a reads", "a", false, None),
            ("a's first write", "a", true, None),
            ("a reads again", "a", false, None),
            ("a's second write", "a", true, Some(Fault::StopUnanswered)),
            ("b's first write", "b", true, Some(Fault::StopAnswered)),
            ("b dies at its next request, a read", "b", false, Some(Fault::StopBefore)),
            ("the next b is alive", "b", true, None),
        ] {
            assert_eq!(faults.next(client, mutating), expected, "{row}");
        }
        assert_eq!((faults.writes("a"), faults.writes("b")), (2, 2));
    }

    #[test]
    fn random_faults_follow_the_seed_and_stop_after_heal() {
        let draw = |seed| {
            let chances = Chances::from_weights([
                (FaultKind::Conflict, 100),
                (FaultKind::LostAnswer, 100),
                (FaultKind::Delay, 100),
            ]);
            let mut faults = Faults::seeded(seed, chances, &["a"]);
            let drawn: Vec<_> = (0..100).map(|_| faults.next("a", true)).collect();
            faults.heal();
            assert!((0..100).all(|_| faults.next("a", true).is_none() && faults.next("world", true).is_none()));
            drawn
        };
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
        assert!(draw(1).iter().any(Option::is_some));
    }
}

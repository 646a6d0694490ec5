//! Time, randomness and tasks. Every source of nondeterminism enters the engine through [`Env`].
//!
//! Production uses [`Env::production`]. The simulator uses [`Env::simulated`] with tokio's paused time, so the same
//! seed and start time reproduce a simulation byte for byte.

mod clock;
mod rng;
mod tasks;

pub use clock::{Clock, Instant, TimedOut};
pub use rng::Rng;
pub use tasks::{Pause, TaskOwner, Tasks};

/// The clock, random generator and task spawner that the engine uses instead of global ones.
#[derive(Debug, Clone)]
pub struct Env {
    /// Wall clock, monotonic clock, sleeps.
    pub clock: Clock,
    /// Randomness for jitter and names.
    pub rng: Rng,
    /// Spawns tasks.
    pub tasks: Tasks,
}

impl Env {
    /// Uses the real clock and a seed from the operating system. Dropping the returned owner ends all tasks.
    pub fn production() -> (Self, TaskOwner) {
        Self::from_parts(Clock::real(), Rng::from_os())
    }

    /// Uses a fixed seed and a simulated clock that starts at `start` and follows tokio's paused time.
    pub fn simulated(start: jiff::Timestamp, seed: u64) -> (Self, TaskOwner) {
        Self::from_parts(Clock::simulated(start), Rng::seeded(seed))
    }

    fn from_parts(clock: Clock, rng: Rng) -> (Self, TaskOwner) {
        let owner = TaskOwner::new();
        (Self { clock, rng, tasks: owner.tasks() }, owner)
    }
}

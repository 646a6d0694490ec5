//! Maintenance windows: pure functions that compute when unattended runs may start.
//!
//! A window opens at its start time on each of its days and stays open for its duration, also past midnight. With `days
//! = ["fri"]`, `start = "22:00"` and `duration = "6h"`, Saturday 00:00 to 04:00 belongs to Friday's occurrence, and
//! Friday morning is closed. Overlapping or adjacent windows form one open period. Missed occurrences are not made up.
//!
//! At a daylight saving change, a start or end that does not exist moves forward by the size of the gap. One that
//! exists twice uses the earlier instant (RFC 5545, "compatible" in jiff). `duration` is elapsed time. `end` is
//! wall-clock time, so a window with `end` is an hour shorter or longer on those nights.
//!
//! A cron expression selects local days and times, which follow the same rules. Blackouts are removed from the
//! occurrences before anything else sees them, so a blackout's start is a hard stop like any other.
//!
//! [`Schedule::state`] decides whether a run may start, and looks only eight days ahead. To show when a window closes,
//! use a [`Period`], which has no end if the window is always open.
//!
//! Only the `occurrence` module expands a window into occurrences.

mod blackout;
mod daytime;
mod lint;
mod occurrence;
mod overdue;
mod period;
mod schedule;
mod state;
#[cfg(test)]
mod tests;
mod time_format;

pub use blackout::BlackoutPeriod;
pub use lint::Unusable;
pub use occurrence::{HORIZON_YEARS, Occurrence};
pub use period::Period;
pub use schedule::Schedule;
pub use state::{Closed, Open, WindowState};
pub use time_format::{local, local_and_utc, local_time, utc_time};

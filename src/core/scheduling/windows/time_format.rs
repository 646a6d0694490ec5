//! Formats times for display, in the window's time zone and in UTC. Seconds are shown only if they are not zero.

use jiff::Timestamp;

use crate::config::Zone;

/// Formats as `Mon 2026-11-30 23:00 CET (2026-11-30T22:00Z)`. The second part is omitted if the zone is UTC.
pub fn local_and_utc(at: Timestamp, zone: &Zone) -> String {
    if *zone == Zone::UTC { local(at, zone) } else { format!("{} ({})", local(at, zone), utc_time(at)) }
}

/// `Mon 2026-11-30 23:00 CET`
pub fn local(at: Timestamp, zone: &Zone) -> String {
    let format = if is_full_minute(at) { "%a %Y-%m-%d %H:%M %Z" } else { "%a %Y-%m-%d %H:%M:%S %Z" };
    at.to_zoned(zone.rules().clone()).strftime(format).to_string()
}

/// Formats as `Mon 23:00 CET`, for use next to a date.
pub fn local_time(at: Timestamp, zone: &Zone) -> String {
    let format = if is_full_minute(at) { "%a %H:%M %Z" } else { "%a %H:%M:%S %Z" };
    at.to_zoned(zone.rules().clone()).strftime(format).to_string()
}

/// `2026-11-30T22:00Z`
pub fn utc_time(at: Timestamp) -> String {
    at.strftime(if is_full_minute(at) { "%Y-%m-%dT%H:%MZ" } else { "%Y-%m-%dT%H:%M:%SZ" }).to_string()
}

fn is_full_minute(at: Timestamp) -> bool {
    at.as_second() % 60 == 0
}

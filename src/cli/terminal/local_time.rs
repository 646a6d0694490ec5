//! Formats times in the zone of the first window. Without one, and in JSON, they are RFC 3339 in UTC.

use std::sync::OnceLock;

use jiff::Timestamp;
use maint_core::api::Time;
use maint_core::config::{Settings, Zone};
use maint_core::scheduling::windows::local;
use maint_core::text::sanitize;

/// The zone of this process. It is global, so that all parts of an output agree.
static ZONE: OnceLock<Zone> = OnceLock::new();

/// Records the zone for the later output of a subcommand.
pub fn use_zone_of(settings: &Settings) {
    if let Some(zone) = settings.zone() {
        ZONE.get_or_init(|| zone.clone());
    }
}

/// `Mon 2026-11-30 23:00 CET`, as in the forecast.
pub fn full(at: Timestamp) -> String {
    ZONE.get().map_or_else(|| at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(), |zone| local(at, zone))
}

/// `23:00:05 CET`
pub fn clock(at: Timestamp) -> String {
    in_zone(at, "%H:%M:%S %Z").unwrap_or_else(|| at.strftime("%H:%M:%SZ").to_string())
}

/// `2026-11-30 23:00 CET`, for a column that can span years.
pub fn minute(at: Timestamp) -> String {
    in_zone(at, "%Y-%m-%d %H:%M %Z").unwrap_or_else(|| full(at))
}

/// `Nov 30 23:00:05 CET`, for an event of one run or report. A malformed time is shown as it is stored.
pub fn event(at: &Time) -> String {
    at.instant().and_then(|at| in_zone(at, "%b %d %H:%M:%S %Z")).unwrap_or_else(|| sanitize(at.as_str()))
}

/// Like [`full`], for a stored time.
pub fn stored(at: &Time) -> String {
    at.instant().map_or_else(|| sanitize(at.as_str()), full)
}

fn in_zone(at: Timestamp, format: &str) -> Option<String> {
    ZONE.get().map(|zone| at.to_zoned(zone.rules().clone()).strftime(format).to_string())
}

//! The lists on which a drain may act: those that were read, and are not stale.

use jiff::Timestamp;

use crate::facts::{Item, Listed, Observation};

/// Returns a list and its observation time, if it was read successfully and is not stale.
pub(in crate::drain) fn current<T>(
    listed: &Listed<T>,
    now: Timestamp,
    max_age_seconds: i64,
) -> Result<(&Vec<Item<T>>, Timestamp), String> {
    match listed {
        Observation::Known { value, at } => {
            let age = now.duration_since(*at).as_secs();
            if listed.is_current(now, max_age_seconds) {
                Ok((value, *at))
            } else {
                Err(format!("the last response is {} old", crate::text::duration(age)))
            }
        }
        Observation::NotQueried => Err("not requested".to_owned()),
        Observation::Absent { .. } => Err("the API server does not serve this kind".to_owned()),
        Observation::Failed { detail, .. } => Err(detail.clone()),
    }
}

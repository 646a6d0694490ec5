//! Keeps notifications about an upcoming window out of the night.

use jiff::Timestamp;

use super::Occurrence;

/// The hours of the day, in the window's zone.
const DAYTIME: std::ops::Range<i8> = 9..21;

impl Occurrence {
    /// Whether it is day in the window's zone.
    pub(crate) fn is_daytime(&self, now: Timestamp) -> bool {
        DAYTIME.contains(&now.to_zoned(self.zone.rules().clone()).hour())
    }

    /// Whether it is night, and the next day starts before the window opens.
    pub(crate) fn can_wait_for_day(&self, now: Timestamp) -> bool {
        let local = now.to_zoned(self.zone.rules().clone());
        let morning = local.date().at(DAYTIME.start, 0, 0, 0);
        let morning = if local.hour() < DAYTIME.start { Ok(morning) } else { morning.tomorrow() };
        let opens = self.starts_at.to_zoned(self.zone.rules().clone()).datetime();
        !self.is_daytime(now) && morning.is_ok_and(|morning| morning < opens)
    }
}

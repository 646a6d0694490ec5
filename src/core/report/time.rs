//! Elapsed time as hours, minutes and seconds.

/// `00:07:12`, or `2d 00:07:12`; what is negative is told as zero.
#[must_use]
pub fn length(seconds: i64) -> String {
    let seconds = seconds.max(0);
    let (days, rest) = (seconds / 86_400, seconds % 86_400);
    let time = format!("{:02}:{:02}:{:02}", rest / 3_600, rest % 3_600 / 60, rest % 60);
    if days > 0 { format!("{days}d {time}") } else { time }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths() {
        let rows = [
            ("negative", -5, "00:00:00"),
            ("seconds", 59, "00:00:59"),
            ("a day less a second", 86_399, "23:59:59"),
            ("a day", 86_400, "1d 00:00:00"),
        ];
        for (row, seconds, wanted) in rows {
            assert_eq!(length(seconds), wanted, "{row}");
        }
    }
}

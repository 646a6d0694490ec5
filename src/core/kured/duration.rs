//! Parses and formats Go durations, such as `1h30m`, `90s`, `1.5h` and `0`.

/// Parses a duration into nanoseconds, like Go's `time.ParseDuration`. Negative values are allowed.
///
/// # Errors
/// Returns a description of the syntax error.
pub(super) fn parse(text: &str) -> Result<i64, &'static str> {
    let (negative, rest) = match text.strip_prefix(['-', '+']) {
        Some(rest) => (text.starts_with('-'), rest),
        None => (false, text),
    };
    if rest == "0" {
        return Ok(0);
    }
    if rest.is_empty() {
        return Err("empty duration");
    }
    let (mut rest, mut total) = (rest, 0_i128);
    while !rest.is_empty() {
        let integer_len = digits(rest);
        let (number, after) = rest.split_at(integer_len);
        let (fraction, after) = match after.strip_prefix('.') {
            Some(after) => after.split_at(digits(after)),
            None => ("", after),
        };
        if number.is_empty() && fraction.is_empty() {
            return Err("missing number");
        }
        let unit_end = after.find(|c: char| c == '.' || c.is_ascii_digit()).unwrap_or(after.len());
        let (unit, next) = after.split_at(unit_end);
        let scale: i128 = match unit {
            "" => return Err("missing unit, such as s, m or h"),
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            _ => return Err("unknown unit; expected h, m, s, ms, us or ns"),
        };
        total += number.get(..number.len().min(19)).unwrap_or(number).parse::<i128>().unwrap_or(0) * scale;
        if number.len() > 19 {
            return Err("duration is too long");
        }
        // Further digits are below one nanosecond, even for hours.
        let fraction = fraction.get(..fraction.len().min(15)).unwrap_or(fraction);
        let power = 10_i128.pow(u32::try_from(fraction.len()).unwrap_or(0));
        total += fraction.parse::<i128>().unwrap_or(0) * scale / power;
        rest = next;
    }
    i64::try_from(if negative { -total } else { total }).map_err(|_| "duration is too long")
}

fn digits(text: &str) -> usize {
    text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len())
}

/// Formats a duration in Go syntax: `1h30m`, `45s`, `0s`.
pub(super) fn format(nanoseconds: i64) -> String {
    if nanoseconds % 1_000_000_000 != 0 {
        return format!("{nanoseconds}ns");
    }
    let seconds = nanoseconds / 1_000_000_000;
    let sign = if seconds < 0 { "-" } else { "" };
    let seconds = seconds.unsigned_abs();
    let mut text = String::new();
    for (count, unit) in [(seconds / 3_600, "h"), (seconds % 3_600 / 60, "m"), (seconds % 60, "s")] {
        if count > 0 {
            text.push_str(&count.to_string());
            text.push_str(unit);
        }
    }
    if text.is_empty() { "0s".to_owned() } else { format!("{sign}{text}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_like_go() {
        let s = 1_000_000_000_i64;
        let rows = [
            ("1h", Ok(3_600 * s)),
            ("1h0m0s", Ok(3_600 * s)),
            ("1h30m", Ok(5_400 * s)),
            ("1.5h", Ok(5_400 * s)),
            (".5m", Ok(30 * s)),
            ("90s", Ok(90 * s)),
            ("250ms", Ok(s / 4)),
            ("1us", Ok(1_000)),
            ("1µs", Ok(1_000)),
            ("-1m", Ok(-60 * s)),
            ("0", Ok(0)),
            ("-0", Ok(0)),
            ("", Err("empty duration")),
            ("30", Err("missing unit, such as s, m or h")),
            ("1d", Err("unknown unit; expected h, m, s, ms, us or ns")),
            ("h", Err("missing number")),
            ("1 h", Err("unknown unit; expected h, m, s, ms, us or ns")),
            ("99999999999h", Err("duration is too long")),
            ("999999999999999999999999h", Err("duration is too long")),
        ];
        for (text, expected) in rows {
            assert_eq!(parse(text), expected, "{text}");
        }
    }

    #[test]
    fn format_round_trips() {
        for (text, expected) in
            [("0", "0s"), ("60s", "1m"), ("3661s", "1h1m1s"), ("-90s", "-1m30s"), ("1ms", "1000000ns")]
        {
            let nanoseconds = parse(text).expect(text);
            assert_eq!(format(nanoseconds), expected);
            assert_eq!(parse(expected), Ok(nanoseconds));
        }
    }
}

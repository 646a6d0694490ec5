//! Tests the output of `maint windows`.

use super::*;
use crate::cli::output::testing::at;

fn report(text: &str, time: &str) -> WindowsReport {
    WindowsReport::new(&Settings::parse(text, "f").expect("settings"), at(time), Clock::Given)
}

/// 2026-11-30 is a Monday, and 01:00Z is 02:00 in Berlin.
const NIGHT: &str =
    r#"windows = [{ name = "night", days = ["mon"], start = "01:30", duration = "2h", zone = "Europe/Berlin" }]"#;

#[test]
fn first_line_shows_state_and_times() {
    let auto = |text: &str| format!("mode = \"auto\"\n{text}");
    let rows: [(&str, String, &str, bool, &str); 6] = [
        (
            "open",
            auto(NIGHT),
            "01:00:00",
            true,
            "√ OPEN: night, runs may start until Mon 2026-11-30 03:00 CET (2026-11-30T02:00Z); hard stop in \
             1h30m, Mon 2026-11-30 03:30 CET (2026-11-30T02:30Z)\n  window night-2026-11-30, open since Mon \
             2026-11-30 01:30 CET (2026-11-30T00:30Z)\n  mode auto",
        ),
        ("open, and observe", NIGHT.to_owned(), "01:00:00", false, "‼ OPEN: night, runs may start until "),
        ("the last second to start", auto(NIGHT), "02:00:00", true, "√ OPEN: night"),
        (
            "too late",
            auto(NIGHT),
            "02:00:01",
            false,
            "‼ TOO LATE: night is open, but too little time remains for a run; hard stop in 29m59s, Mon",
        ),
        (
            "closed",
            auto(NIGHT),
            "02:30:00",
            false,
            "– CLOSED: night opens in 6d22h, Mon 2026-12-07 01:30 CET (2026-12-07T00:30Z)\n  \
             night-2026-11-30 closed Mon 2026-11-30 03:30 CET (2026-11-30T02:30Z)\n",
        ),
        (
            "none",
            auto(""),
            "01:00:00",
            false,
            "‼ NEVER: no window is configured, so no unattended run can start\n  mode auto",
        ),
    ];
    for (name, text, time, may_start, expected) in rows {
        let report = report(&text, time);
        assert_eq!(report.may_start, may_start, "{name}");
        let shown = windows(&report, Style::PLAIN);
        assert!(shown.starts_with(expected), "{name}: {shown}");
    }
}

#[test]
fn blackouts_are_named() {
    let rows = [
        ("from = '11-30'", "CLOSED: blackout freeze lasts until Tue 2026-12-01 00:00 UTC; night opens in 6d23h"),
        (
            "from = '11-30 02:00'",
            "hard stop in 1h, Mon 2026-11-30 03:00 CET (2026-11-30T02:00Z), for blackout freeze\n",
        ),
        ("from = '01-01', to = '12-31'", "NEVER: no window opens outside a blackout in the next 10 years, so no"),
        ("from = '11-29'", "  freeze    Mon 2027-11-29 00:00 UTC  Tue 2027-11-30 00:00 UTC  2027-11-29T00:00Z to "),
    ];
    for (dates, expected) in rows {
        let text = format!("{NIGHT}\nblackouts = [{{ name = 'freeze', zone = 'UTC', {dates} }}]");
        let shown = windows(&report(&text, "01:00:00"), Style::PLAIN);
        assert!(shown.contains(expected), "{dates}: {shown}");
    }
}

#[test]
fn adjacent_windows_share_their_time() {
    let two = r#"windows = [
        { name = "a", days = ["mon"], start = "02:00", duration = "20m", zone = "UTC" },
        { name = "b", days = ["mon"], start = "02:20", duration = "20m", zone = "UTC" },
    ]"#;
    let report = report(two, "01:00:00");
    let latest: Vec<Option<Timestamp>> = report.next.iter().take(2).map(|next| next.latest_start).collect();
    assert_eq!(latest, [Some(at("02:10:00")), None]);
    let shown = windows(&report, Style::PLAIN);
    assert!(shown.contains("b-2026-11-30  Mon 2026-11-30 02:20 UTC  never "), "{shown}");
}

#[test]
fn a_row_describes_the_merged_period() {
    let two = r#"windows = [
        { name = "night", days = ["sun"], start = "23:30", duration = "5h", zone = "Europe/Berlin" },
        { name = "monthly", cron = "30 2 * * MON#5", duration = "3h", zone = "UTC" },
    ]"#;
    let settings = Settings::parse(two, "f").expect("settings");
    let report = WindowsReport::new(&settings, "2026-11-29T12:00:00Z".parse().expect("a time"), Clock::Given);
    let rows: Vec<String> = report.next.iter().take(3).map(|next| next.row()[1..4].join(", ")).collect();
    let expected = [
        "Sun 2026-11-29 23:30 CET, Mon 06:00 CET, Mon 06:30 CET",
        "Mon 2026-11-30 02:30 UTC, Mon 05:00 UTC, Mon 05:30 UTC",
        "Sun 2026-12-06 23:30 CET, Mon 04:00 CET, Mon 04:30 CET",
    ];
    assert_eq!(rows, expected);
    assert_eq!((report.next[0].ends_at, report.next[0].hard_stop), (at("03:30:00"), Some(at("05:30:00"))));
}

#[test]
fn a_window_that_is_always_open_has_no_bounds() {
    let always = "mode = 'auto'\nwindows = [{ name = 'a', cron = '@daily', duration = '24h', zone = 'UTC' }]";
    let endless = report(always, "01:00:00");
    let shown = windows(&endless, Style::PLAIN);
    assert!(shown.starts_with("√ OPEN: always open; no hard stop\n  window a-2026-11-30\n"), "{shown}");
    assert!(!shown.contains("since") && !shown.contains("LATEST START"), "{shown}");
    let open = endless.open.expect("open");
    assert_eq!([open.since, open.latest_start, open.ends_at, endless.next[0].latest_start], [None; 4]);
    assert!(endless.always_open && endless.may_start);

    let frozen = report(&format!("{always}\nblackouts = [{{ name = 'b', zone = 'UTC', from = '12-24' }}]"), "01:00:00");
    let shown = windows(&frozen, Style::PLAIN);
    assert!(shown.contains("hard stop in 23d23h, Thu 2026-12-24 00:00 UTC, for blackout b\n"), "{shown}");
    assert!(shown.contains("Wed 2026-12-23 23:30 UTC  Thu 2026-12-24 00:00 UTC"), "{shown}");
}

//! Tests of configuration errors and their positions.

use super::*;

fn lines(text: &str) -> Vec<String> {
    Settings::parse(text, "maint.toml").expect_err("wrong").lines()
}

#[test]
fn empty_file_gives_the_defaults() {
    assert_eq!(Settings::parse("", "f"), Ok(Settings::default()));
    assert_eq!(Settings::parse("# only a comment\n[limits]\n", "f"), Ok(Settings::default()));
}

#[test]
fn the_shipped_file_has_every_key_at_its_default() {
    let text = include_str!("../../../../config/maint.toml");
    assert_eq!(Settings::parse(text, "config/maint.toml"), Ok(Settings::default()));
    let shipped: toml::Table = text.parse().expect("TOML");
    let mut defaults = toml::Table::try_from(Settings::default()).expect("settings are TOML");
    // A list of tables is shown as a commented example.
    for path in text.lines().filter_map(|line| line.strip_prefix("# [[")?.split("]]").next()) {
        match path.split_once('.') {
            None => defaults.remove(path),
            Some((table, key)) => defaults.get_mut(table).and_then(|table| table.as_table_mut()?.remove(key)),
        };
    }
    assert_eq!(shipped, defaults, "config/maint.toml lacks or adds a key");
    let shown = Settings::default().to_toml().expect("TOML");
    assert_eq!(Settings::parse(&shown, "shown"), Ok(Settings::default()));
}

#[test]
fn reports_an_error_with_its_position() {
    let rows: &[(&str, &str, &str)] = &[
        ("unknown key at the top", "namspace = \"x\"\n", "1:1: unknown key `namspace`"),
        ("unknown key in a table", "[limits]\nmax_unavailble = 1\n", "2:1: unknown key `max_unavailble`"),
        ("unknown table", "[longhron]\nnamespace = \"x\"\n", "1:2: unknown key `longhron`"),
        ("dotted key", "limits.max_unavailble = 1\n", "1:8: unknown key `max_unavailble`"),
        ("inline table", "limits = { max = 1 }\n", "1:12: unknown key `max`"),
        ("wrong type", "[limits]\nmax_unavailable = \"1\"\n", "2:19: invalid type: string \"1\", expected u32"),
        ("negative", "[limits]\nmax_unavailable = -1\n", "2:19: invalid value: integer `-1`, expected u32"),
        ("unknown gate", "[gates]\nlonghorn-volume = \"warn\"\n", "2:1: unknown gate `longhorn-volume`"),
        ("unknown policy", "[gates]\nattachments = \"of\"\n", "2:15: unknown policy `of`"),
        ("scope lacks a field", "[scopes.disk]\nstrategy = \"drain\"\n", "1:1: missing field `reboots`"),
        ("syntax", "namespace = \n", "1:13: string values must be quoted, expected literal string"),
        (
            "columns count characters",
            "scopes = {\"é\" = { strategy = \"of\", reboots = true }}",
            "1:30: unknown strategy `of`",
        ),
    ];
    for (name, text, expected) in rows {
        let got = lines(text);
        assert_eq!(got[0], format!("maint.toml:{expected}"), "{name}");
    }
}

#[test]
fn reports_all_errors_in_file_order() {
    let text = "\
namspace = \"a\"
[limits]
max_unavailable = 0
ignore = []
[gates]
control = \"off\"
nodes = \"warn\"
[scopes.Disk]
strategy = \"drian\"
reboots = true
[coredns]
min_replicas = \"2\"
";
    let expected = [
        "maint.toml:1:1: unknown key `namspace`",
        "maint.toml:3:19: `limits.max_unavailable` is 0, expected at least 1",
        "maint.toml:4:1: unknown key `ignore`",
        "maint.toml:6:11: `gates.control` is off, expected require",
        "maint.toml:7:1: unknown gate `nodes`",
        "maint.toml:9:12: unknown strategy `drian`",
        "maint.toml:12:16: invalid type: string \"2\", expected u32",
    ];
    let got = lines(text);
    for line in expected {
        assert!(got.iter().any(|got| got.starts_with(line)), "expected {line}\nin {got:#?}");
    }
    assert_eq!(got.len(), expected.len(), "{got:#?}");
}

#[test]
fn reports_all_errors_in_arrays_of_tables() {
    let text = "\
mode = \"manual\"
[[windows]]
name = \"night\"
days = [\"mon\", \"tus\"]
start = \"25:00\"
duration = \"6h\"
zone = \"Europe/Berln\"
[[windows]]
name = \"day\"
days = [\"mon\"]
start = \"09:00\"
[[windows]]
name = \"late\"
days = []
start = \"09:00\"
durtion = \"6h\"
duration = \"6h\"
zone = \"UTC\"
[[notify.slack]]
name = \"ops\"
url = \"https://x\"
";
    let expected = [
        "maint.toml:1:8: unknown mode `manual`",
        "maint.toml:4:8: unknown weekday `tus`",
        "maint.toml:5:9: `25:00` is not a valid time of day, expected HH:MM from 00:00 to 23:59",
        "maint.toml:7:8: unknown time zone `Europe/Berln`",
        "maint.toml:8:1: missing field `zone`",
        "maint.toml:14:8: `windows[2].days` is empty, so the window would never open",
        "maint.toml:16:1: unknown key `durtion`",
        "maint.toml:21:7: `notify.slack[0].url` is a secret",
    ];
    let got = lines(text);
    for line in expected {
        assert!(got.iter().any(|got| got.starts_with(line)), "expected {line}\nin {got:#?}");
    }
}

#[test]
fn invalid_key_is_not_also_reported_missing() {
    let text = "\
[[windows]]
name = \"night\"
days = [\"mon\"]
start = \"23:00\"
duration = \"99999999999999999999h\"
zone = \"UTC\"
";
    let got = lines(text);
    assert_eq!(got.len(), 1, "{got:#?}");
    assert!(got[0].starts_with("maint.toml:5:12: `99999999999999999999h` is not a valid duration"), "{got:#?}");
    let got = lines(&text.replace("duration = \"99999999999999999999h\"\n", ""));
    assert_eq!(got, ["maint.toml:1:1: `windows[0].end` is missing: set `end` or `duration`"]);
}

#[test]
fn renders_the_line_a_caret_and_help() {
    let errors = Settings::parse("[limits]\nmax_unavailble = 1\n", "config/maint.toml").expect_err("wrong");
    let expected = "\
error: unknown key `max_unavailble`
 --> config/maint.toml:2:1
  |
2 | max_unavailble = 1
  | ^^^^^^^^^^^^^^
  |
  = help: did you mean `max_unavailable`?";
    assert_eq!(errors.render(false), expected);
    assert!(errors.render(true).contains('\u{1b}'));
}

const SHIPPED: &str = include_str!("../../../../config/maint.toml");

/// Whether a line of the shipped file is a key or a header that is commented out.
fn is_code(line: &str) -> bool {
    let is_key = |key: &str| key.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "_-.".contains(c));
    let Some(line) = line.strip_prefix("# ") else { return false };
    let code = line.split(" #").next().unwrap_or_default().trim_end();
    (code.starts_with('[') && code.ends_with(']')) || code.split_once(" = ").is_some_and(|(key, _)| is_key(key))
}

/// The shipped file with all of its examples.
fn uncommented() -> String {
    SHIPPED.lines().map(|line| if is_code(line) { &line[2..] } else { line }).collect::<Vec<_>>().join("\n")
}

#[test]
fn every_commented_block_of_the_shipped_file_can_be_uncommented() {
    let lines: Vec<&str> = SHIPPED.lines().collect();
    let mut blocks: Vec<Range<usize>> = Vec::new();
    for (index, line) in lines.iter().enumerate().filter(|(_, line)| is_code(line)) {
        match blocks.last_mut() {
            Some(block) if block.end == index && !line.starts_with("# [[") => block.end += 1,
            _ => blocks.push(index..index + 1),
        }
    }
    assert!(blocks.len() >= 12, "{blocks:?}");
    for chosen in blocks.chunks(1).chain([blocks.as_slice()]) {
        let is_chosen = |index: usize| chosen.iter().any(|block| block.contains(&index));
        let text = lines.iter().enumerate().map(|(index, line)| if is_chosen(index) { &line[2..] } else { *line });
        let settings = Settings::parse(&text.collect::<Vec<_>>().join("\n"), "f");
        assert_ne!(settings.unwrap_or_else(|errors| panic!("{errors}")), Settings::default(), "{chosen:?}");
    }
}

#[test]
fn accepts_any_letter_case_and_single_brackets() {
    let window = "name = 'a'\ndays = ['mon']\nstart = '02:00'\nduration = '3h'\nzone = 'UTC'";
    let rows = [
        ("mode = 'Auto'".to_owned(), "mode = 'auto'".to_owned()),
        ("MODE = 'AUTO'".to_owned(), "mode = 'auto'".to_owned()),
        ("[Gates]\nAlerts = 'Off'".to_owned(), "gates.alerts = 'off'".to_owned()),
        ("longhorn.single_replica = 'Block'".to_owned(), "longhorn.single_replica = 'block'".to_owned()),
        ("gitops.moments = ['Start', 'SETTLE']".to_owned(), "gitops.moments = ['start', 'settle']".to_owned()),
        (format!("[windows]\n{window}"), format!("[[windows]]\n{window}")),
        (
            "[notify.slack]\nname = 'a'\nurl_env = 'URL'".to_owned(),
            "[[notify.slack]]\nname = 'a'\nurl_env = 'URL'".to_owned(),
        ),
    ];
    for (written, canonical) in rows {
        assert_eq!(Settings::parse(&written, "f"), Ok(Settings::parse(&canonical, "f").expect("valid")), "{written}");
    }
    assert_eq!(lines("mode = 'auto'\nMode = 'observe'"), ["maint.toml:2:1: unknown key `Mode`"]);
    assert!(lines(&format!("[windows]\n{}", window.replace("3h", "8d")))[0].starts_with("maint.toml:5:12: "));
}

#[test]
fn explains_common_mistakes() {
    let help = |text: &str| Settings::parse(text, "f").expect_err("wrong").errors[0].help.clone().expect("help");
    let offset = help("[[windows]]\nname = 'a'\ndays = ['mon']\nstart = '2am'\nend = '5am'\nzone = 'UTC+1'");
    assert!(offset.starts_with("an offset does not follow daylight saving time; use the IANA name"), "{offset}");
    assert!(help("[notify]\nslack = []\n[[notify.slack]]\nname = 'a'").contains("`key = []`"));
    assert_eq!(help("max_nodes_per_window = '2'"), "write it without quotes");
    assert!(help("mode\u{a0}= 'auto'").contains("U+00A0"));
    assert!(help("```toml\nmode = 'auto'\n```").contains("Markdown"));
    assert!(help("mode = “auto”").contains("U+201C"));
}

#[test]
fn stops_after_twenty_errors() {
    for (line, count, truncated) in [(" = 1", 20, false), (" = 1", 2_000, true), (" =", 2_000, true)] {
        let text: Vec<String> = (0..count).map(|number| format!("k{number}{line}")).collect();
        let errors = Settings::parse(&text.join("\n"), "f").expect_err("wrong");
        assert_eq!((errors.errors.len(), errors.truncated), (MAX_ERRORS, truncated));
        assert_eq!(errors.render(false).ends_with("stopped after 20 errors; the file has more"), truncated);
    }
}

#[test]
fn every_key_in_seconds_takes_a_duration() {
    // The shipped file has every key, some of them in examples that are commented out.
    let shipped = uncommented();
    let (mut keys, mut lines) = (0, Vec::new());
    for line in shipped.lines() {
        lines.push(
            match line.split_once(" = ").filter(|(key, _)| key.ends_with("_seconds") && !key.starts_with('#')) {
                Some((key, rest)) => {
                    let seconds: i64 = rest.split(' ').next().and_then(|number| number.parse().ok()).expect(line);
                    keys += 1;
                    format!("{key} = '{}m {}s'", seconds / 60, seconds % 60)
                }
                None => line.to_owned(),
            },
        );
    }
    assert_eq!(Settings::parse(&lines.join("\n"), "f"), Ok(Settings::parse(&shipped, "f").expect("settings")));
    assert!(keys >= 29, "{keys}");
}

#[test]
fn a_duration_is_whole_seconds() {
    let rows = [
        ("'15m'", "900"),
        ("' 1h 30m '", "5400"),
        ("'1.5h'", "5400"),
        ("'2 days'", "172800"),
        ("'PT15M'", "900"),
        ("'900'", "900"),
        ("'0s'", "0"),
        ("'500ms'", "f:3:16: `500ms` is not a valid duration"),
        ("'1mo'", "f:3:16: `1mo` is not a valid duration"),
        ("'00:15:00'", "900"),
        ("'15:00'", "f:3:16: `15:00` is not a valid duration"),
        ("''", "f:3:16: `` is not a valid duration"),
        ("'-5m'", "f:3:16: `pools[0].soak_seconds` is -300, expected 0 to 604800"),
        ("'8d'", "f:3:16: `pools[0].soak_seconds` is 691200, expected 0 to 604800"),
    ];
    for (value, expected) in rows {
        let parsed = Settings::parse(&format!("[[pools]]\nname = 'a'\nsoak_seconds = {value}"), "f");
        let found = parsed.map_or_else(|errors| errors.lines().join("\n"), |s| s.pools[0].soak_seconds.to_string());
        assert_eq!(found, expected, "{value}");
    }
}

#[test]
fn any_number_of_entries_and_only_keys_of_maint_are_converted() {
    let pool = |index| format!("[[pools]]\nname = 'p{index}'\nselector = 'p={index}'\nSoak_Seconds = '1m'\n");
    assert_eq!(Settings::parse(&pool(0), "f").expect("settings").pools[0].soak_seconds, 60);
    let pools: String = (0..=MAX_REPAIRS).map(pool).collect();
    let settings = Settings::parse(&pools.to_lowercase(), "f").expect("settings");
    assert!(settings.pools.iter().all(|pool| pool.soak_seconds == 60));

    let hook = "[[hooks]]\nname = 'a'\ntimeout_seconds = '1m'\n\
        pre.job = { image = 'a', command = ['a'], env = { timeout_seconds = '1m' } }";
    let hook = Settings::parse(hook, "f").expect("settings").hooks.remove(0);
    let job = hook.pre.and_then(|step| step.job).expect("a Job");
    assert_eq!((hook.timeout_seconds, job.env["timeout_seconds"].as_str()), (60, "1m"));
}

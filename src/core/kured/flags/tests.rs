//! Tests for parsing kured's flags.

use super::*;

fn container(tag: &str, args: &[&str], env: &[(&str, Option<&str>)]) -> Container {
    Container {
        image: format!("ghcr.io/kubereboot/kured:{tag}"),
        command: [&["/usr/bin/kured"], args].concat().iter().map(|arg| (*arg).to_owned()).collect(),
        env: env.iter().map(|(name, value)| ((*name).to_owned(), value.map(str::to_owned))).collect(),
        node_name_env: vec!["KURED_NODE_ID".to_owned()],
        ..Container::default()
    }
}

fn flags(tag: &str, args: &[&str], env: &[(&str, Option<&str>)]) -> Flags {
    Flags::from_container(&container(tag, args, env), Some("worker2"))
}

#[test]
fn uses_defaults_without_arguments() {
    let flags = flags("1.23.0", &[], &[]);
    assert_eq!(flags.problems(), []);
    assert_eq!(flags.seconds(Flag::Period), Ok(3_600));
    assert_eq!(flags.int(Flag::Concurrency), Ok(1));
    assert_eq!(flags.bool(Flag::ForceReboot), Ok(false));
    assert_eq!(flags.list(Flag::RebootDays).map(|days| days.len()), Ok(7));
    assert_eq!(flags.list(Flag::BlockingPodSelector), Ok(vec![]));
    assert_eq!(flags.text(Flag::PrometheusUrl).as_deref(), Ok(""));
    assert!(Flag::ALL.iter().all(|flag| flags.origin(*flag) == Origin::Default));
}

#[test]
fn parses_the_command_line_like_pflag() {
    use Flag::{AnnotateNodes, BlockingPodSelector, Concurrency, Period, RebootDays, RebootSentinelCommand};
    let rows: [(&str, &[&str], Flag, &str); 14] = [
        ("with an equals sign", &["--period=1m"], Period, "1m"),
        ("with a separate argument", &["--period", "1m30s"], Period, "1m30s"),
        ("the last one counts", &["--period=1m", "--period=2m"], Period, "2m"),
        ("on", &["--annotate-nodes"], AnnotateNodes, "true"),
        ("off", &["--annotate-nodes=false"], AnnotateNodes, "false"),
        ("a boolean does not consume the next argument", &["--annotate-nodes", "false"], AnnotateNodes, "true"),
        ("Go's boolean syntax", &["--annotate-nodes=T"], AnnotateNodes, "true"),
        ("an equals sign in the value", &["--blocking-pod-selector=a=b"], BlockingPodSelector, "a=b"),
        (
            "several",
            &["--blocking-pod-selector=a=b,c=d", "--blocking-pod-selector", "e"],
            BlockingPodSelector,
            "a=b,c=d,e",
        ),
        ("a list, and a list again", &["--reboot-days=mon,tue", "--reboot-days=fri"], RebootDays, "mon,tue,fri"),
        ("an empty list", &["--reboot-days="], RebootDays, ""),
        ("the end of the flags", &["--", "--period=1m"], Period, "1h"),
        ("positional arguments", &["serve", "--concurrency=2"], Concurrency, "2"),
        ("a value that looks like a flag", &["--reboot-sentinel-command", "--x"], RebootSentinelCommand, "--x"),
    ];
    for (row, args, flag, expected) in rows {
        let flags = flags("1.23.0", args, &[]);
        assert_eq!(flags.format_value(flag), expected, "{row}");
        assert_eq!(flags.problems(), [], "{row}");
    }
}

#[test]
fn environment_precedence_depends_on_the_version() {
    let line = &["--period=1m", "--reboot-days=mon"];
    let rows: [(&str, &str, (&str, Option<&str>), Flag, Result<&str, &str>); 15] = [
        ("wins", "1.16.2", ("KURED_PERIOD", Some("2m")), Flag::Period, Ok("2m")),
        ("only fills in before", "1.16.1", ("KURED_PERIOD", Some("2m")), Flag::Period, Ok("1m")),
        ("fills in", "1.16.1", ("KURED_LOCK_TTL", Some("30m")), Flag::LockTtl, Ok("30m")),
        ("adds to a list", "1.20.0", ("KURED_REBOOT_DAYS", Some("tue,wed")), Flag::RebootDays, Ok("mon,tue,wed")),
        ("not before", "1.15.0", ("KURED_REBOOT_DAYS", Some("tue")), Flag::RebootDays, Ok("mon")),
        ("an empty variable is ignored", "1.14.0", ("KURED_LOCK_TTL", Some("")), Flag::LockTtl, Ok("0s")),
        (
            "an empty duration is invalid",
            "1.20.0",
            ("KURED_LOCK_TTL", Some("")),
            Flag::LockTtl,
            Err("has invalid value ``: empty duration"),
        ),
        ("an empty string is valid", "1.20.0", ("KURED_SLACK_USERNAME", Some("")), Flag::SlackUsername, Ok("empty")),
        (
            "an array flag has no variable",
            "1.20.0",
            ("KURED_BLOCKING_POD_SELECTOR", Some("a")),
            Flag::BlockingPodSelector,
            Ok(""),
        ),
        (
            "an array flag has a variable in older versions",
            "1.14.0",
            ("KURED_BLOCKING_POD_SELECTOR", Some("a")),
            Flag::BlockingPodSelector,
            Ok("a"),
        ),
        ("unknown to the version", "1.12.0", ("KURED_CONCURRENCY", Some("2")), Flag::Concurrency, Ok("1")),
        ("from valueFrom", "1.20.0", ("KURED_PERIOD", None), Flag::Period, Err("comes from valueFrom")),
        (
            "no version, a difference",
            "latest",
            ("KURED_PERIOD", Some("2m")),
            Flag::Period,
            Err("depends on kured's version"),
        ),
        ("no version, no difference", "latest", ("KURED_PERIOD", Some("60s")), Flag::Period, Ok("1m")),
        ("no version, only there", "latest", ("KURED_LOCK_TTL", Some("30m")), Flag::LockTtl, Ok("30m")),
    ];
    for (row, tag, variable, flag, expected) in rows {
        let flags = flags(tag, line, &[variable]);
        match expected {
            Ok(expected) => assert_eq!(flags.format_value(flag), expected, "{row}"),
            Err(part) => {
                let problems = flags.problems();
                assert!(problems.iter().any(|problem| problem.to_string().contains(part)), "{row}: {problems:?}");
                assert_eq!(problems.len(), 1, "{row}: {problems:?}");
            }
        }
    }
}

#[test]
fn reports_invalid_flags() {
    let rows: [(&str, &str, &[&str], &str); 13] = [
        (
            "a duration without a unit",
            "1.23.0",
            &["--period=60"],
            "--period has invalid value `60`: missing unit, such as s, m or h",
        ),
        (
            "not a number",
            "1.23.0",
            &["--concurrency=two"],
            "--concurrency has invalid value `two`: expected an integer",
        ),
        (
            "neither true nor false",
            "1.23.0",
            &["--force-reboot=yes"],
            "--force-reboot has invalid value `yes`: expected true or false",
        ),
        (
            "unknown",
            "1.23.0",
            &["--lock-tll=1h"],
            "--lock-tll is not a flag of kured 1.23.0, which will not start with it",
        ),
        (
            "too new",
            "1.13.1",
            &["--concurrency=1"],
            "--concurrency requires kured 1.14.0 or later, so kured 1.13.1 will not start",
        ),
        ("one dash", "1.23.0", &["-period=1m"], "--period=1m is written with a single dash, so kured will not start"),
        ("no value", "1.23.0", &["--period"], "--period has no value, so kured will not start"),
        (
            "quotes",
            "1.23.0",
            &["--reboot-days=\"mon\""],
            "--reboot-days has invalid value `\"mon\"`: maint does not support quotes in a list",
        ),
        (
            "a value from valueFrom",
            "1.23.0",
            &["--period=$(PERIOD)"],
            "--period cannot be determined: its value comes from valueFrom",
        ),
        (
            "an entire argument from valueFrom",
            "1.23.0",
            &["$(PERIOD)"],
            "any flag may be set by an argument that comes from valueFrom, which maint does not read",
        ),
        ("a broken reference", "1.23.0", &["--period=$(NONE)"], "--period has invalid value `$(NONE)`: missing number"),
        ("an empty number", "1.23.0", &["--metrics-port="], "--metrics-port has invalid value ``: expected an integer"),
        (
            "an invalid signed integer",
            "1.23.0",
            &["--drain-grace-period=x"],
            "--drain-grace-period has invalid value `x`: expected an integer",
        ),
    ];
    for (row, tag, args, expected) in rows {
        let problems = flags(tag, args, &[("PERIOD", None)]).problems();
        assert_eq!(problems.iter().map(ToString::to_string).collect::<Vec<_>>(), [expected], "{row}");
    }
}

#[test]
fn opaque_command_line_hides_every_flag() {
    let mut shell = container("1.23.0", &[], &[]);
    shell.command = vec!["/bin/sh".into(), "-c".into(), "exec kured --period=1m".into()];
    let mut from_map = container("1.23.0", &["--period=1m"], &[]);
    from_map.env_from = vec!["ConfigMap kured".into()];
    for (row, container, part) in [
        ("a shell", shell, "--period cannot be determined: the container runs another program"),
        ("envFrom", from_map, "--period may be set by ConfigMap kured (envFrom)"),
    ] {
        let flags = Flags::from_container(&container, Some("worker2"));
        let error = flags.seconds(Flag::Period).expect_err(row).to_string();
        assert!(error.starts_with(part), "{row}: {error}");
        assert!(flags.bool(Flag::ForceReboot).is_err(), "{row}");
    }
    // Without a command, the image's entrypoint receives the arguments.
    let image = Container { image: "kured:1.23.0".into(), args: vec!["--period=1m".into()], ..Container::default() };
    assert_eq!(Flags::from_container(&image, None).seconds(Flag::Period), Ok(60));
}

#[test]
fn expands_the_node_name() {
    let args = &["--prometheus-url=http://maint.maint/kured/$(KURED_NODE_ID)"];
    let container = container("1.23.0", args, &[("KURED_NODE_ID", None)]);
    let flags = Flags::from_container(&container, Some("worker2"));
    assert_eq!(flags.text(Flag::PrometheusUrl).as_deref(), Ok("http://maint.maint/kured/worker2"));
    assert_eq!(flags.text(Flag::NodeId).as_deref(), Ok("worker2"));
    let bare = Flags::from_container(&Container { env: vec![], ..container }, Some("worker2"));
    assert_eq!(bare.text(Flag::PrometheusUrl).as_deref(), Ok("http://maint.maint/kured/$(KURED_NODE_ID)"));
}

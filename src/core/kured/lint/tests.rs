//! Tests for the checks on kured's flags.

use serde_json::json;

use super::*;
use crate::gates::testing::valid;
use crate::testing::now;

/// A correct kured configuration.
const GOOD: &[&str] =
    &["--prometheus-url=http://maint.maint/kured/$(KURED_NODE_ID)", "--period=1m", "--drain-timeout=15m"];

/// The issues of a pod whose template has no alert filter.
fn lint(tag: &str, args: &[&str]) -> Vec<ConfigIssue> {
    lint_in(&installed(&[]), tag, args)
}

fn lint_in(facts: &Facts, tag: &str, args: &[&str]) -> Vec<ConfigIssue> {
    let container = Container {
        image: format!("ghcr.io/kubereboot/kured:{tag}"),
        args: [GOOD, args].concat().iter().map(|arg| (*arg).to_owned()).collect(),
        env: vec![("KURED_NODE_ID".into(), None), ("SECRET".into(), None)],
        node_name_env: vec!["KURED_NODE_ID".into()],
        ..Container::default()
    };
    let flags = Flags::from_container(&container, Some("worker2"));
    let mut issues = lint_flags(&flags, "worker2", &Settings::default(), now());
    issues.extend(lint_alert_filter(&flags, facts));
    issues
}

#[test]
fn correct_configuration_has_no_issues() {
    for tag in ["1.10.0", "1.12.2", "1.14.0", "1.16.2", "1.20.0", "1.23.0", "1.23.1"] {
        assert_eq!(lint(tag, &[]), [], "{tag}");
    }
}

#[test]
fn reports_each_bad_flag_once() {
    use {Reason::*, Status::*};
    let rows: [(&str, &[&str], Status, Reason, &str); 27] = [
        (
            "1.13.0",
            &[],
            Block,
            KuredVersionUnsupported,
            "is version 1.13.0, which takes its lock before it queries maint",
        ),
        ("1.13.2", &[], Block, KuredVersionUnsupported, "(kured#792)"),
        ("1.9.2", &[], Block, KuredVersionUnsupported, "is version 1.9.2, which maint does not support"),
        ("2.0.0", &[], Block, KuredVersionUnsupported, "is version 2.0.0, which maint does not support"),
        ("1.24.0", &[], Warn, KuredSettingRisky, "is version 1.24.0, newer than the latest supported version 1.23.0"),
        ("latest", &[], Unknown, KuredVersionUnknown, "has an unknown version: "),
        ("1.16.1", &["--concurrency=2"], Warn, KuredSettingRisky, "is version 1.16.1, which always uncordons its node"),
        ("1.23.0", &["--prometheus-url="], Block, KuredNotGated, "reboots without querying maint"),
        (
            "1.23.0",
            &["--prometheus-url=http://prometheus.monitoring:9090"],
            Block,
            KuredNotGated,
            "prometheus.monitoring is not maint",
        ),
        (
            "1.23.0",
            &["--prometheus-url=$(SECRET)"],
            Unknown,
            KuredSettingUnreadable,
            "--prometheus-url cannot be determined",
        ),
        ("1.16.1", &["--node-id=other"], Block, KuredNotGated, "takes its lock as other"),
        (
            "1.23.0",
            &["--alert-filter-regexp=.*"],
            Block,
            KuredFilterHidesAnswer,
            "can ignore maint's denials: --alert-filter-regexp `.*`",
        ),
        ("1.23.0", &["--alert-filter-regexp="], Block, KuredFilterHidesAnswer, "can ignore maint's denials"),
        ("1.23.0", &["--alert-filter-regexp=("], Unknown, KuredFilterHidesAnswer, "cannot evaluate"),
        (
            "1.23.0",
            &["--alert-filter-match-only", "--alert-filter-regexp=^Ceph"],
            Block,
            KuredFilterHidesAnswer,
            "counts only alerts that match `^Ceph`",
        ),
        (
            "1.23.0",
            &["--period=5m"],
            Block,
            KuredPeriodTooLong,
            "queries only every 5m, but a run needs three queries within the hand-over timeout of 10m",
        ),
        ("1.23.0", &["--period=201s"], Block, KuredPeriodTooLong, "queries only every 3m21s"),
        ("1.23.0", &["--period=60"], Unknown, KuredSettingUnreadable, "--period has invalid value `60`: missing unit"),
        ("1.23.0", &["--lock-ttl=30m"], Warn, KuredSettingRisky, "lets its lock expire after 30m"),
        ("1.23.0", &["--drain-timeout=0"], Warn, KuredSettingRisky, "has no drain timeout"),
        ("1.23.0", &["--force-reboot"], Warn, KuredSettingRisky, "reboots even if its drain fails"),
        ("1.23.0", &["--lock-release-delay=30m"], Warn, KuredSettingRisky, "keeps its lock for 30m after the reboot"),
        ("1.23.0", &["--blocking-pod-selector=a in b"], Unknown, KuredSettingUnreadable, "is invalid"),
        (
            "1.23.0",
            &["--start-time=22:00", "--end-time=23:00"],
            Block,
            KuredWindowTooNarrow,
            "22:00 to 23:00 UTC, which opens at 2026-11-30T22:00:00Z",
        ),
        (
            "1.23.0",
            &["--end-time=01:30"],
            Warn,
            KuredWindowTooNarrow,
            "in 30m1s, but the drain and hand-over may take 40m",
        ),
        (
            "1.23.0",
            // 2026-11-30 is a Monday.
            &["--reboot-days=sun", "--start-time=22:00", "--end-time=04:00"],
            Block,
            KuredWindowTooNarrow,
            "which opens at 2026-12-06T00:00:00Z (kured checks the current weekday",
        ),
        ("1.23.0", &["--new-flag=x"], Warn, KuredSettingUnreadable, "--new-flag is not a flag of kured 1.23.0"),
    ];
    for (tag, args, status, reason, description) in rows {
        let found = lint(tag, args);
        let actual: Vec<_> = found.iter().map(|problem| (problem.status, problem.reason)).collect();
        assert_eq!(actual, [(status, reason)], "{tag} {args:?}: {found:?}");
        assert!(found[0].description.contains(description), "{tag} {args:?}: {}", found[0].description);
    }
}

#[test]
fn an_unknown_flag_is_not_blamed_on_the_image() {
    let found = lint("1.23.0", &["--new-flag=x"]).remove(0);
    let flags = Flags::from_container(&Container::default(), None);

    assert_eq!((found.field().as_str(), found.value.as_str()), ("an argument", "new-flag"));
    assert!(found.remedy(&flags, &Settings::default()).starts_with("remove it from kured's container"));
}

#[test]
fn accepts_flags_that_keep_denials() {
    let rows: [&[&str]; 5] = [
        &["--alert-filter-regexp=^RebootRequired$"],
        &["--alert-filter-match-only"],
        &["--alert-filter-match-only", "--alert-filter-regexp=^maint: "],
        &["--alert-firing-only"],
        &["--reboot-days=mon", "--time-zone=Europe/Berlin"],
    ];
    for args in rows {
        assert_eq!(lint("1.23.0", args), [], "{args:?}");
    }
}

#[test]
fn a_filter_in_the_template_only_warns() {
    let rows: [&[&str]; 6] = [
        &["--alert-filter-regexp=RebootRequired"],
        &["--alert-filter-regexp=.*"],
        &["--alert-filter-regexp="],
        &[r"--alert-filter-regexp=\pL"],
        &["--alert-filter-regexp=$(SECRET)"],
        &["--alert-filter-match-only", "--alert-filter-regexp=^Ceph"],
    ];
    for args in rows {
        let facts = installed(args);
        assert!(filters_alerts(&facts), "{args:?}");
        let statuses: Vec<Status> = lint_in(&facts, "1.23.0", args).iter().map(|issue| issue.status).collect();
        assert_eq!(statuses, [Status::Warn], "{args:?}");
    }
}

#[test]
fn url_must_point_to_maint_and_name_the_node() {
    let mut settings = Settings::default();
    settings.kured.hosts = vec!["maint.example.com".to_owned()];
    let rows = [
        ("http://maint.maint/kured/worker2", None),
        ("http://maint.maint.svc:8080/kured/worker2/", None),
        ("http://maint.maint.svc.cluster.local/kured/worker2", None),
        ("http://maint/kured/worker2", None),
        ("https://maint.example.com/kured/worker2", None),
        ("https://maint.maint/kured/worker2", Some("does not serve https")),
        ("http://maint.other/kured/worker2", Some("maint.other is not maint")),
        ("http://maint.maint.svcx/kured/worker2", Some("is not maint")),
        ("http://maint.maint/kured/worker1", Some("it names node worker1")),
        ("http://maint.maint/kured/$(KURED_NODE_ID)", Some("was not expanded")),
        ("http://maint.maint/kured/", Some("its path is not /kured/$(KURED_NODE_ID)")),
        ("http://maint.maint/", Some("its path is not")),
        ("http://maint.maint", Some("its path is not")),
        ("maint.maint/kured/worker2", Some("invalid URL")),
        ("ftp://maint.maint/kured/worker2", Some("the scheme must be http or https")),
    ];
    for (url, why) in rows {
        match (validate_url(url, "worker2", &settings), why) {
            (Ok(()), None) => {}
            (Err(found), Some(part)) => assert!(found.contains(part), "{url}: {found}"),
            (found, _) => panic!("{url}: {found:?}"),
        }
    }
}

#[test]
fn reports_env_from_once() {
    let container =
        Container { image: "kured:1.23.0".into(), env_from: vec!["ConfigMap kured".into()], ..Container::default() };
    let found = lint_flags(&Flags::from_container(&container, Some("worker2")), "worker2", &Settings::default(), now());
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!((found[0].status, found[0].reason), (Status::Unknown, Reason::KuredSettingUnreadable));
    assert!(found[0].description.contains("may be set by ConfigMap kured (envFrom)"), "{}", found[0].description);
}

fn installed(args: &[&str]) -> Facts {
    with_updated_pods(args, 3)
}

fn with_updated_pods(args: &[&str], updated: i64) -> Facts {
    let daemon_set = json!({
        "metadata": {"name": "kured", "namespace": "kube-system", "generation": 1},
        "spec": {"template": {"spec": {"containers": [{
            "name": "kured", "image": "ghcr.io/kubereboot/kured:1.23.0", "command": ["/usr/bin/kured"], "args": args,
            "env": [{"name": "KURED_NODE_ID", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
        }]}}},
        "status": {"desiredNumberScheduled": 3, "numberReady": 3, "updatedNumberScheduled": updated, "observedGeneration": 1},
    });
    Facts { daemon_sets: valid(&[daemon_set]), ..Facts::default() }
}

#[test]
fn is_gated_when_the_url_points_to_maint() {
    let mut settings = Settings::default();
    settings.kured.hosts = vec!["gate.example".to_owned()];
    let rows = [
        ("http://maint/kured/$(KURED_NODE_ID)", true),
        ("http://maint.maint:8080/kured/$(KURED_NODE_ID)", true),
        ("http://maint.maint.svc.cluster.local/kured/$(KURED_NODE_ID)/", true),
        ("http://gate.example:80/kured/$(KURED_NODE_ID)", true),
        ("http://maint.maint/kured/worker2", false),
        ("http://maint.other/kured/$(KURED_NODE_ID)", false),
        ("http://maint.maint.svcx/kured/$(KURED_NODE_ID)", false),
        ("http://maint.maint/kured/", false),
        ("http://maint.maint/", false),
        ("http://prometheus.monitoring:9090", false),
        ("https://maint.maint/kured/$(KURED_NODE_ID)", false),
    ];
    for (url, expected) in rows {
        assert_eq!(is_gated(&installed(&[&format!("--prometheus-url={url}")]), &settings), expected, "{url}");
    }
    assert!(!is_gated(&installed(&[]), &settings), "no URL");
    assert!(!is_gated(&Facts::default(), &settings), "not read");
}

#[test]
fn detects_or_assumes_alert_filters() {
    let rows = vec![
        (installed(&[]), false),
        (installed(&["--alert-filter-regexp=^maint"]), true),
        (installed(&["--alert-filter-match-only"]), true),
        (installed(&["--alert-filter-match-only=false"]), false),
        (with_updated_pods(&[], 2), true),
        (Facts::default(), true),
    ];
    for (facts, expected) in rows {
        assert_eq!(filters_alerts(&facts), expected, "{:?}", facts.daemon_sets);
    }
}

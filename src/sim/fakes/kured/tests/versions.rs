//! Tests of the differences between kured releases.

use std::time::Duration;

use super::flags::{gated, lock_of, measured, minute};
use super::world::World;
use crate::fakes::kured::settings::{Range, Settings, Version};

/// One release of each range.
const RELEASES: [(&str, Version); 4] = [
    ("1.12.2", Version::new(12, 2)),
    ("1.13.2", Version::new(13, 2)),
    ("1.16.1", Version::new(16, 1)),
    ("1.23.0", Version::new(23, 0)),
];

fn with_version(version: Version, settings: Settings) -> Settings {
    Settings { version, ..settings }
}

#[test]
fn releases_fall_into_their_ranges() {
    for (text, expected) in [
        ("1.9.2", None),
        ("1.10.0", Some(Range::BlockersFirst)),
        ("1.12.2", Some(Range::BlockersFirst)),
        ("1.13.0", Some(Range::LockFirst)),
        ("1.13.2", Some(Range::LockFirst)),
        ("1.14.0", Some(Range::FatalLock)),
        ("1.16.1", Some(Range::FatalLock)),
        ("1.16.2", Some(Range::Current)),
        ("1.23.0", Some(Range::Current)),
        ("2.0.0", None),
        ("1.x", None),
    ] {
        assert_eq!(Version::parse(text).and_then(Version::range), expected, "{text}");
    }
}

#[test]
fn unknown_flag_is_fatal() {
    let multi = Settings { concurrency: 2, ..Settings::default() };
    let delay = Settings { drain_delay: Duration::from_secs(1), ..Settings::default() };
    for (row, settings, expected) in [
        ("concurrency", with_version(Version::new(13, 2), multi.clone()), Some("unknown flag: --concurrency")),
        ("concurrency, newer", with_version(Version::new(14, 0), multi), None),
        ("drain-delay", with_version(Version::new(14, 2), delay), Some("unknown flag: --drain-delay")),
        (
            "unsupported version",
            with_version(Version::new(9, 0), Settings::default()),
            Some("kured 1.9.0 is not simulated"),
        ),
    ] {
        assert_eq!(settings.startup_error().as_deref(), expected, "{row}");
        let mut world = World::new(1, &["a"], &settings);
        world.run(2);
        assert_eq!(world.has_logged("a", "FATAL"), expected.is_some(), "{row}");
    }
}

#[test]
fn blocked_ticks_differ_in_order_annotation_and_lock() {
    let expected: [(&str, &[&str], bool, bool); 4] = [
        ("1.12.2", &["ASK"], false, false),
        (
            "1.13.2",
            &["GET node", "GET node", "PATCH node", "GET daemonset", "GET daemonset", "PUT daemonset", "ASK"],
            true,
            true,
        ),
        ("1.16.1", &["GET node", "GET node", "PATCH node", "ASK"], true, false),
        ("1.23.0", &["GET node", "GET node", "PATCH node", "ASK"], true, false),
    ];
    for ((row, version), (name, requests, annotated, locked)) in RELEASES.into_iter().zip(expected) {
        assert_eq!(row, name);
        let mut world = World::new(2, &["a"], &with_version(version, measured()));
        world.run_until(130, |world| world.has_logged("a", "Reboot blocked"));
        let found: Vec<&str> = world.calls.iter().skip(2).map(|entry| entry.what.as_str()).collect();
        assert_eq!(found, requests, "{row}");
        assert_eq!((world.is_in_progress("a"), world.holds("a")), (annotated, locked), "{row}");
        world.run(60);
        assert_eq!(world.holds("a"), locked, "{row}: a blocked 1.13 keeps the lock");
        world.open.insert("a".to_owned());
        world.run(200);
        assert_eq!((world.rebooted().as_str(), world.lock()), ("a", None), "{row}: a grant works in every release");
    }
}

#[test]
fn lock_errors_are_fatal_or_logged() {
    for (row, version) in RELEASES {
        let mut world = World::new(3, &["a"], &with_version(version, minute()));
        world.set_lock(Some("garbage"));
        world.run(240);
        let fatal = world.has_logged("a", "FATAL Error testing lock");
        assert_eq!(fatal, version < Version::new(16, 2), "{row}");
        assert_eq!(world.has_logged("a", "Lock already held: "), !fatal, "{row}");
        assert_eq!(world.rebooted(), "", "{row}: no node takes the lock");
    }
}

#[test]
fn releasing_a_foreign_lock_ends_older_releases_and_leaves_the_cordon() {
    for (row, version) in RELEASES {
        let settings = Settings { drain_timeout: Duration::from_secs(20), ..minute() };
        let mut world = World::new(4, &["a"], &with_version(version, settings));
        world.stuck_pod("a");
        world.when(
            |world| world.holds("a"),
            |world| world.later(1.0, |world| world.set_lock(Some(&lock_of("maint", true)))),
        );
        world.run(400);
        let old = version < Version::new(16, 2);
        assert_eq!(world.has_logged("a", "FATAL Error releasing lock"), old, "{row}");
        assert_eq!(world.is_cordoned("a"), old, "{row}");
    }
}

#[test]
fn the_multi_lock_of_1_14_forgets_the_cordon() {
    for (row, version) in [("1.16.1", Version::new(16, 1)), ("1.16.2", Version::new(16, 2))] {
        let mut world = World::new(5, &["a"], &with_version(version, Settings { concurrency: 2, ..gated(minute()) }));
        world.cordon("a");
        world.open.insert("a".to_owned());
        world.run(400);
        assert_eq!(world.rebooted(), "a", "{row}");
        assert_eq!(world.is_cordoned("a"), version >= Version::new(16, 2), "{row}");
    }
}

#[test]
fn an_expired_foreign_lock_is_inherited_by_older_releases() {
    let expired = r#"{"nodeID":"gone","metadata":{"unschedulable":true},"created":"2026-11-30T01:00:00Z","TTL":1}"#;
    for (row, version) in RELEASES {
        let mut world = World::new(6, &["a"], &with_version(version, minute()));
        world.set_lock(Some(expired));
        world.run(500);
        assert_eq!(world.rebooted(), "a", "{row}");
        assert_eq!(world.is_cordoned("a"), version < Version::new(16, 2), "{row}");
    }
}

#[test]
fn the_release_delay_delays_the_uncordon_since_1_16_2() {
    for (row, version) in RELEASES {
        let (drain_timeout, lock_release_delay) = (Duration::from_secs(20), Duration::from_secs(600));
        let mut world = World::new(
            7,
            &["a"],
            &with_version(version, Settings { lock_release_delay, drain_timeout, ..gated(minute()) }),
        );
        world.stuck_pod("a");
        world.open.insert("a".to_owned());
        world.when(|world| world.holds("a"), |world| world.open.clear());
        world.run_until(300, |world| world.has_logged("a", "Unable to cordon or drain"));
        world.run(5);
        let delayed = version >= Version::new(16, 2);
        // 1.13 takes the lock before it queries, so its gate closes too early for a drain.
        if version.minor != 13 {
            assert_eq!((world.is_cordoned("a"), world.holds("a")), (delayed, delayed), "{row}");
        }
    }
}

#[test]
fn refused_evictions_are_retried_immediately_since_1_22() {
    for (row, minor, range) in [("1.21", 21, 4..=6), ("1.22", 22, 95..=111)] {
        let settings = Settings { drain_timeout: Duration::from_secs(20), ..gated(minute()) };
        let mut world = World::new(8, &["a"], &with_version(Version::new(minor, 0), settings));
        world.stuck_pod("a");
        world.open.insert("a".to_owned());
        world.when(|world| world.holds("a"), |world| world.open.clear());
        world.run(300);
        let requests = world.requests("a", "POST eviction").count();
        assert!(range.contains(&requests), "{row}: {requests}");
    }
}

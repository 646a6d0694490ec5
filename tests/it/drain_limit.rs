//! Tests the drain benchmark's computation of the best possible time (`tests/cluster/drain/limit.rs`).

#[path = "../cluster/drain/limit.rs"]
mod limit;

use limit::{Allowed, MissingEvent, Pod, Timeline, lag, limit, median, replacement_time, termination_times};

fn drained(group: &str, ending: f64, gone: f64) -> Pod {
    Pod {
        group: group.to_owned(),
        on_target: true,
        created: 0.0,
        ready: Some(0.0),
        ending: Some(ending),
        gone: Some(gone),
    }
}

fn replacement(group: &str, created: f64, ready: f64) -> Pod {
    Pod { group: group.to_owned(), created, ready: Some(ready), ..Pod::default() }
}

fn allowed(group: &str, at: f64, disruptions: i64) -> Allowed {
    Allowed { group: group.to_owned(), at, disruptions }
}

/// Three pods under a budget of one. Termination takes 2 s, a replacement 3 s, and the controller lags by 0.5 s.
fn one_by_one(group: &str) -> Timeline {
    let mut timeline = Timeline { pods: Vec::new(), allowed: vec![allowed(group, 0.0, 1)] };
    for wave in 0..3 {
        let start = 10.0 + 3.5 * f64::from(wave);
        timeline.pods.extend([drained(group, start, start + 2.0), replacement(group, start + 0.1, start + 3.0)]);
        timeline.allowed.extend([allowed(group, start, 0), allowed(group, start + 3.5, 1)]);
    }
    timeline
}

fn without(mut timeline: Timeline, change: fn(&mut Pod)) -> Timeline {
    timeline.pods.iter_mut().for_each(change);
    timeline
}

#[test]
fn the_slowest_group_sets_the_limit() {
    let free = Timeline { pods: vec![drained("free", 1.0, 3.0), drained("free", 1.5, 4.0)], ..Timeline::default() };
    let both = Timeline {
        pods: [one_by_one("kept").pods, vec![drained("free", 1.0, 41.0)]].concat(),
        allowed: one_by_one("kept").allowed,
    };
    let rows: &[(&str, Timeline, &[(&str, Option<usize>)], Result<(f64, f64), MissingEvent>)] = &[
        ("without a budget, the slowest termination time", free.clone(), &[("free", None)], Ok((2.5, 2.5))),
        ("a budget that allows all pods has no effect", free.clone(), &[("free", Some(2))], Ok((2.5, 2.5))),
        ("three waves of 2 + 3 + 0.5 s", one_by_one("kept"), &[("kept", Some(1))], Ok((16.5, 9.0))),
        ("two waves where two may go at once", one_by_one("kept"), &[("kept", Some(2))], Ok((11.0, 5.5))),
        ("a budget of zero counts as one", one_by_one("kept"), &[("kept", Some(0))], Ok((16.5, 9.0))),
        ("the slower group decides", both, &[("kept", Some(1)), ("free", None)], Ok((40.0, 40.0))),
        ("a group without terminated pods", free, &[("other", None)], Err(MissingEvent::Ending("other".to_owned()))),
        (
            "replacements that never became Ready",
            without(one_by_one("kept"), |pod| pod.ready = None),
            &[("kept", Some(1))],
            Err(MissingEvent::Replacement("kept".to_owned())),
        ),
        (
            "a budget that was not watched",
            Timeline { allowed: Vec::new(), ..one_by_one("kept") },
            &[("kept", Some(1))],
            Err(MissingEvent::Lag("kept".to_owned())),
        ),
        (
            "pods that are still there",
            without(one_by_one("kept"), |pod| pod.gone = None),
            &[("kept", Some(1))],
            Err(MissingEvent::Ending("kept".to_owned())),
        ),
    ];
    for (name, timeline, groups, expected) in rows {
        let groups = groups.iter().map(|(group, at_once)| ((*group).to_owned(), *at_once)).collect();
        let found = limit(timeline, &groups).map(|limit| (limit.steps, limit.overlapped));
        assert_eq!(&found, expected, "{name}");
    }
}

#[test]
fn pairs_replacements_with_pods_by_time() {
    let mut timeline = one_by_one("kept");
    // The list order does not matter.
    timeline.pods.reverse();
    assert_eq!(replacement_time(&timeline, "kept"), Some(3.0));
    // Earlier allowed disruptions do not hide the first wave's controller lag.
    assert_eq!(lag(&timeline, "kept"), Some(0.5));
    assert_eq!(termination_times(&timeline, "kept"), [2.0, 2.0, 2.0]);
}

#[test]
fn computes_the_median() {
    let rows: &[(&[f64], Option<f64>)] =
        &[(&[], None), (&[4.0], Some(4.0)), (&[9.0, 1.0, 2.0], Some(2.0)), (&[1.0, 2.0, 3.0, 9.0], Some(2.5))];
    for (values, expected) in rows {
        assert_eq!(median(values.to_vec()), *expected, "{values:?}");
    }
}

//! Tests what `maint lock release` writes.

use super::{Exit, run};
use crate::cli::tests::cluster::Cluster;

const DELETED_NODE: &str =
    r#"{"nodeID":"worker9","metadata":{"unschedulable":false},"created":"2026-11-20T01:00:00Z","TTL":0}"#;
const NODE: &str = r#"{"nodeID":"worker1","TTL":0}"#;
const HELD_BY_MAINT: &str = r#"{"nodeID":"maint:worker2","maint":{"maintenance":"r"}}"#;

/// Name, lock, concurrency, phase of worker2's run `r`, arguments, exit code, message, and the resulting lock.
type Row<'a> = (&'a str, Option<&'a str>, usize, &'a str, &'a [&'a str], Exit, &'a str, Option<&'a str>);

#[tokio::test(start_paused = true)]
async fn releases_a_holder() {
    let two = format!(r#"{{"locks":[{DELETED_NODE},{NODE}],"maxOwners":2}}"#);
    let single = r#"{"locks":[{"TTL":0,"nodeID":"worker1"}],"maxOwners":2}"#;
    let held: &[&str] = &["--holder", "worker9"];
    let rows: [Row<'_>; 15] = [
        ("a deleted node", Some(DELETED_NODE), 1, "Succeeded", held, Exit::Success, "", None),
        ("a deleted node among two holders", Some(&two), 2, "Succeeded", held, Exit::Success, "", Some(single)),
        (
            "a node, without --yes",
            Some(NODE),
            1,
            "Succeeded",
            &["--holder", "worker1"],
            Exit::Usage,
            "use --yes to confirm",
            Some(NODE),
        ),
        ("a node", Some(NODE), 1, "Succeeded", &["--holder", "worker1", "--yes"], Exit::Success, "", None),
        (
            "not a holder",
            Some(NODE),
            1,
            "Succeeded",
            held,
            Exit::Usage,
            "worker9 does not hold the lock; holders: worker1",
            Some(NODE),
        ),
        ("a free lock", None, 1, "Succeeded", held, Exit::Conflict, "the lock is free", None),
        (
            "garbage by a name",
            Some("anna"),
            1,
            "Succeeded",
            &["--holder", "anna", "--yes"],
            Exit::Usage,
            "the lock is not valid JSON",
            Some("anna"),
        ),
        (
            "garbage, without --yes",
            Some("anna"),
            1,
            "Succeeded",
            &["--garbage"],
            Exit::Usage,
            "before: anna",
            Some("anna"),
        ),
        ("garbage", Some("anna"), 1, "Succeeded", &["--garbage", "--yes"], Exit::Success, "", None),
        ("the wrong format", Some(NODE), 2, "Succeeded", &["--garbage", "--yes"], Exit::Success, "", None),
        (
            "--garbage on a valid lock",
            Some(DELETED_NODE),
            1,
            "Succeeded",
            &["--garbage", "--yes"],
            Exit::Usage,
            "the lock is valid; use --holder instead of --garbage",
            Some(DELETED_NODE),
        ),
        (
            "a hold in use",
            Some(HELD_BY_MAINT),
            1,
            "BackingOut",
            &["--holder", "maint:worker2", "--yes"],
            Exit::Conflict,
            "run r (BackingOut) needs the lock",
            Some(HELD_BY_MAINT),
        ),
        (
            "a hold of a finished run",
            Some(HELD_BY_MAINT),
            1,
            "Cancelled",
            &["--holder", "maint:worker2", "--yes"],
            Exit::Success,
            "",
            None,
        ),
        (
            "another DaemonSet",
            Some(DELETED_NODE),
            1,
            "Succeeded",
            &["--holder", "worker9", "--daemon-set", "a/b"],
            Exit::Usage,
            "available: kube-system/kured",
            Some(DELETED_NODE),
        ),
        (
            "this DaemonSet",
            Some(DELETED_NODE),
            1,
            "Succeeded",
            &["--holder", "worker9", "--daemon-set", "kube-system/kured"],
            Exit::Success,
            "",
            None,
        ),
    ];
    for (row, lock, concurrency, phase, arguments, exit, message, after) in rows {
        let cluster = Cluster::new().maintenance("r", phase).kured(lock, concurrency);
        let (got, text) = run(&cluster, &[&["lock", "release"], arguments].concat()).await;
        assert_eq!(got, exit, "{row}: {text}");
        assert!(text.contains(message), "{row}: {text}");
        assert_eq!(cluster.lock().as_deref(), after, "{row}");
        assert_eq!(cluster.writes().len(), usize::from(exit == Exit::Success), "{row}: one write, or none");
    }
}

#[tokio::test(start_paused = true)]
async fn does_not_overwrite_a_changed_lock() {
    for (row, then) in [("taken by another", Some(NODE)), ("released", None)] {
        let cluster = Cluster::new().maintenance("r", "Succeeded").kured(Some(DELETED_NODE), 1).lock_becomes(then);
        let (exit, text) = run(&cluster, &["lock", "release", "--holder", "worker9"]).await;
        assert_eq!(exit, Exit::Conflict, "{row}: {text}");
        assert!(text.contains("kured's lock changed since it was read"), "{row}: {text}");
        assert_eq!(cluster.lock().as_deref(), then, "{row}");
    }
}

#[tokio::test(start_paused = true)]
async fn without_kured_there_is_nothing_to_release() {
    let cluster = Cluster::new().maintenance("r", "Succeeded");
    let (exit, text) = run(&cluster, &["lock", "release", "--holder", "worker9"]).await;
    assert_eq!((exit, text.as_str()), (Exit::Usage, "kured is not installed, and no lock was found"));
}

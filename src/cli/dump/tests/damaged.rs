//! Tests dumps that lack their Leases or have a damaged file.

use super::*;

#[test]
fn a_damaged_file_is_skipped_only_if_it_is_named_after_a_kind_that_is_not_read() {
    let crd = |name: &str| json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": name}});
    let known = ["issuers.cert-manager.io", "volumes.longhorn.io", "nodes.management.cattle.io"];
    let good = [("nodes.json", list(&[node("a", "1")])), ("z.json", list(&known.map(crd)))];
    let skipped = "events.json Events.YAML ev.yml secrets.yaml cronjobs.batch.json events.events.k8s.io.json \
        issuers.yaml nodes.management.cattle.io.json orders.acme.cert-manager.io.yaml";
    let needed = "all.json x.yaml volumes.json pods-media.json pods.prod.example.com.json volumes.v1beta2.longhorn.io.json \
        events.and.pods.json crds.yaml customresourcedefinitions.apiextensions.k8s.io.yaml backups.json";
    let truncated = r#"{"apiVersion": "v1", "items": [{"kind": "Ev"#;
    for (names, is_skipped) in [(skipped, true), (needed, false)] {
        for name in names.split(' ') {
            for text in ["", truncated, "error: the server doesn't have a resource type\n"] {
                let files = [good[0].clone(), good[1].clone(), (name, text.to_owned())];
                let said = read(&files, false).map(|(dump, prefix)| dump.notes.join("\n").replace(&prefix, ""));
                match said {
                    Ok(note) => assert!(is_skipped && note.starts_with(&format!("skipped {name}")), "{note}"),
                    Err(error) => assert!(!is_skipped && error.starts_with(name), "{error}"),
                }
            }
        }
    }
}

#[test]
fn what_is_left_of_a_part_of_a_list_is_not_foreign() {
    for text in ["{", "{\n    \"apiVer", "<html>502 Bad Gateway</html>"] {
        let files = [("nodes-a.json", list(&[node("a", "1")])), ("nodes-b.json", text.to_owned())];
        let got = outcome::<Node>(&files, false, &Settings::default());
        assert!(got.starts_with("error nodes-b.json:1: "), "{text}: {got}");
    }
}

#[test]
fn the_kind_of_a_skipped_file_is_unknown_to_a_custom_gate() {
    let spec = SourceSpec { group: "cert-manager.io", resource: "issuers", kind: "Issuer", ..Volume::SPEC };
    let files = [("crds.json", crds(&[("example.com", "Other")])), ("issuers.cert-manager.io.json", String::new())];
    let got = outcome_of::<Volume>(&files, true, &Settings::default(), &spec);
    assert!(got.starts_with("failed partial: issuers.cert-manager.io.json: file is empty"), "{got}");
}

/// The newest timestamp, if it is the clock of a dump with these objects.
fn clock(objects: &[Value]) -> Option<String> {
    let (dump, _) = read(&[("x", list(objects))], false).expect("a dump");
    dump.newest_timestamp.map(|newest| newest.at.to_string())
}

fn reporting(at: &str) -> Value {
    let mut node = node("a", "1");
    node["status"]["conditions"] = json!([{"type": "Ready", "lastHeartbeatTime": at}]);
    node
}

#[test]
fn without_leases_the_clock_is_the_newest_time_that_has_passed() {
    let (later, future) = ("2026-11-30T03:00:00Z", "2027-01-01T00:00:00Z");
    let rows = [
        (json!({"metadata": {"creationTimestamp": later}}), later),
        (json!({"metadata": {"managedFields": [{"time": later}]}}), later),
        (json!({"status": {"conditions": [{"lastProbeTime": null, "lastTransitionTime": later}]}}), later),
        (json!({"lastTimestamp": later}), later),
        (json!({"metadata": {"deletionTimestamp": future, "annotations": {"maint.dev/hold-until": future}}}), AT),
        (json!({"status": {"notAfter": future, "renewalTime": future, "expiration": future}}), AT),
        (json!({"metadata": {"managedFields": [1]}, "status": {"conditions": "none"}}), AT),
    ];
    for (mut object, expected) in rows {
        (object["apiVersion"], object["kind"]) = (json!("example.com/v1"), json!("Thing"));
        assert_eq!(clock(&[reporting(AT), object.clone()]).as_deref(), Some(expected), "{object}");
    }
}

#[test]
fn leases_that_are_much_older_than_the_nodes_are_not_the_clock() {
    assert_eq!(clock(&[reporting(AT), lease("a", "2026-11-30T00:50:00Z")]), None);
    assert_eq!(clock(&[reporting(AT), lease("a", "2026-11-30T00:49:59Z")]).as_deref(), Some(AT));
}

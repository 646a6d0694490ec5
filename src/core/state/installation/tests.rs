//! Tests which installation and which settings are chosen.

use serde_json::json;

use super::*;
use crate::config::Mode;
use crate::facts::{FailureKind, Item, Listed, Observation, Source};
use crate::state::{self, Decision, ObservedState};
use crate::testing::{ago, now, valid};

fn add<S: Source>(listed: &mut Listed<S>, object: &serde_json::Value) {
    let mut value: Vec<Item<S>> = listed.known().cloned().unwrap_or_default();
    value.push(S::item(object));
    assert!(matches!(value.last(), Some(Item::Valid(_))), "{object}");
    *listed = Observation::Known { value, at: now() };
}

/// Builds a search from entries such as `ops:PLD`. `P` is published state, `S` the state of release 0.1.0, `L` a renewed
/// Lease, `l` an expired one, `D` a Deployment, `d` a malformed one and `H` a halt. `B` is a subject of the binding.
/// kured's URL names the namespace with `K`, with `U` if that kured is in `kured`, and with `k` if it is a tenant's.
fn search(entries: &[&str]) -> Search {
    let mut search = Search::default();
    for (namespace, kinds) in entries.iter().filter_map(|entry| entry.split_once(':')) {
        let metadata =
            |name: &str| json!({"name": name, "namespace": namespace, "labels": {"app.kubernetes.io/name": "maint"}});
        let lease = |at: &str| json!({"metadata": metadata("maint"), "spec": {"renewTime": at}});
        for kind in kinds.chars() {
            match kind {
                'B' => search.bound.extend([namespace.to_owned()]),
                'd' => {
                    let value = vec![crate::facts::Deployment::item(&json!({"metadata": metadata("maint")}))];
                    search.traces.deployments = Observation::Known { value, at: now() };
                }
                'H' => add(
                    &mut search.traces.states,
                    &json!({"metadata": metadata("maint-control"), "data": {"halt": "{}"}}),
                ),
                'K' | 'U' | 'k' => {
                    let home = match kind {
                        'K' => "kube-system",
                        'U' => "kured",
                        _ => namespace,
                    };
                    let url = format!("--prometheus-url=http://maint.{namespace}.svc/kured/$(KURED_NODE_ID)");
                    let containers = json!([{"image": "ghcr.io/kubereboot/kured:1.23.0", "args": [url]}]);
                    let kured = json!({
                        "metadata": {"name": "kured", "namespace": home},
                        "spec": {"template": {"spec": {"containers": containers}}},
                        "status": {"desiredNumberScheduled": 1, "numberReady": 1},
                    });
                    add(&mut search.daemon_sets, &kured);
                }
                'L' => add(&mut search.traces.leases, &lease("2026-11-30T00:59:58Z")),
                'l' => add(&mut search.traces.leases, &lease("2026-11-01T00:00:00Z")),
                'D' => {
                    let spec = json!({"template": {"spec": {"containers": []}}});
                    add(
                        &mut search.traces.deployments,
                        &json!({"metadata": metadata("maint"), "spec": spec, "status": {}}),
                    );
                }
                _ => {
                    let mut decision = Decision::default();
                    if kind == 'P' {
                        let settings = Settings { mode: Mode::Auto, ..Settings::default() };
                        state::publish(&mut decision, &BTreeMap::new(), &ObservedState::default(), &settings, 1);
                    }
                    add(
                        &mut search.traces.states,
                        &json!({"metadata": metadata("maint-state"), "data": decision.data}),
                    );
                }
            }
        }
    }
    search
}

#[test]
fn chooses_the_installation_and_says_which_settings_apply() {
    use SettingsOrigin::{Cluster, Defaults, File};
    // The traces, `-n`, whether a file is given, the namespace, the origin, whether writes are refused, the message.
    let rows: &[(&[&str], Option<&str>, bool, &str, SettingsOrigin, bool, &str)] = &[
        (&["ops:PLD"], None, false, "ops", Cluster, false, "in namespace ops)"),
        (&["ops:PLD"], None, true, "ops", File, false, "from m.toml"),
        (&["ops:PLD"], Some("default"), false, "default", Defaults, true, "in namespace ops, not in default"),
        (&["ops:PLD"], Some("default"), true, "default", File, true, "in namespace ops, not in default"),
        (&["ops:BPLD", "maint:Pl"], None, false, "ops", Cluster, false, "in namespace ops)"),
        (&["ops:BPLD", "maint:Pl"], Some("maint"), false, "maint", Defaults, true, "not in maint"),
        (&["ops:BPlD", "shop:D"], None, false, "ops", Cluster, false, "in namespace ops)"),
        (&["a:PLD", "b:PlD"], Some("b"), false, "b", Cluster, false, "in namespace b)"),
        (&["a:BPLD", "b:PlD"], Some("b"), false, "b", Cluster, false, "in namespace b)"),
        (&["ops:Pl", "shop:PLD"], Some("ops"), false, "ops", Cluster, false, "in namespace ops)"),
        (&["ops:B", "shop:PLD"], None, false, "ops", Defaults, false, "no leader in namespace ops"),
        (&["ops:BPl", "maint:PLD"], None, true, "ops", File, false, "from m.toml"),
        (&["a:PLD", "maint:PLD"], None, true, "maint", File, false, "from m.toml"),
        (
            &["ops:SLD"],
            None,
            false,
            "ops",
            Defaults,
            false,
            "not the cluster's: the leader in namespace ops is too old",
        ),
        (&["ops:D"], None, false, "ops", Defaults, false, "not the cluster's: no leader in namespace ops"),
        (&["kube-node-lease:L"], None, false, "maint", Defaults, false, "no installation of maint was found"),
    ];
    for (entries, named, has_file, namespace, origin, refused, part) in rows {
        let file = has_file.then(|| ("m.toml".to_owned(), Settings::default()));
        let choice = Choice { namespace: named.map(str::to_owned), file };
        let found = Installation::find(&search(entries), &choice, now()).expect("one installation");
        let got = (found.settings.namespace.as_str(), found.source.origin, found.wrong_namespace().is_some());
        assert_eq!(got, (*namespace, *origin, *refused), "{entries:?} -n {named:?}");
        assert_eq!(found.settings.mode == Mode::Auto, *origin == Cluster, "{entries:?} -n {named:?}");
        assert!(found.source.message.contains(part), "{entries:?} -n {named:?}: {}", found.source);
    }
}

#[test]
fn two_installations_need_a_namespace() {
    let found = Installation::find(&search(&["a:PLD", "maint:PLD"]), &Choice::default(), now());
    assert_eq!(found, Err(Ambiguous::Several(vec!["a".to_owned(), "maint".to_owned()])));
}

#[test]
fn never_guesses_the_namespace() {
    use FailureKind::{Forbidden, Partial, Timeout};
    // The traces, how the list of Deployments failed, and the result.
    let rows: &[(&[&str], Option<FailureKind>, &str)] = &[
        (&["ops:B", "shop:PLD", "maint:PLD"], None, "ops"),
        (&["ops:B", "shop:PL"], Some(Partial), "ops"),
        (&["a:B", "b:B"], None, "several"),
        (&["ops:PLD"], None, "ops"),
        (&["ops:PLD", "old:K"], None, "ops"),
        (&["ops:PlD", "shop:PLD"], None, "several"),
        (&["maint:PLD", "shop:D"], None, "several"),
        (&["ops:l", "shop:PLD"], None, "several"),
        (&["ops:D", "shop:PL"], None, "several"),
        (&["ops:d", "shop:PL"], None, "several"),
        (&["maint:H", "shop:P"], None, "several"),
        (&["shop:H"], None, "maint"),
        (&["shop:PL"], Some(Partial), "refused"),
        (&["shop:PLk"], Some(Timeout), "refused"),
        (&["shop:Pk"], Some(Forbidden), "shop, unverified"),
        (&["shop:P", "ops:K"], Some(Forbidden), "several"),
        (&["ops:PK"], Some(Forbidden), "ops"),
        (&["ops:PU"], Some(Forbidden), "ops"),
        (&["ops:K"], Some(Forbidden), "ops, unverified"),
        (&["maint:P"], Some(Forbidden), "maint"),
        (&[], Some(Forbidden), "maint, unverified"),
    ];
    for (entries, failed, expected) in rows {
        let mut search = search(entries);
        if let Some(kind) = *failed {
            search.traces.deployments = Observation::Failed { kind, detail: "no list".to_owned(), at: now() };
        }
        let result = match Installation::find(&search, &Choice::default(), now()) {
            Ok(found) if found.doubt.is_some() => format!("{}, unverified", found.settings.namespace),
            Ok(found) => found.settings.namespace,
            Err(Ambiguous::Several(_)) => "several".to_owned(),
            Err(Ambiguous::Unverified { .. }) => "refused".to_owned(),
        };
        assert_eq!(result, *expected, "{entries:?} {failed:?}");
        // No look-alike prevents the user from naming the namespace.
        if entries.iter().any(|entry| entry.starts_with("ops:")) || *expected == "refused" {
            let named = Choice { namespace: Some("ops".to_owned()), file: None };
            let found = Installation::find(&search, &named, now()).expect("the named one");
            assert_eq!((found.wrong_namespace(), found.doubt), (None, None), "{entries:?} {failed:?}");
        }
    }
}

#[test]
fn the_binding_names_the_namespace_of_the_service_account() {
    let account = |name: &str, namespace: &str| json!({"kind": "ServiceAccount", "name": name, "namespace": namespace});
    let rows: [(&str, serde_json::Value, &[&str]); 6] = [
        ("maint", json!([account("maint", "ops")]), &["ops"]),
        ("maint", json!([account("audit", "shop"), account("maint", "ops")]), &["ops"]),
        ("maint", json!([account("renamed", "ops")]), &["ops"]),
        ("maint", json!([{"kind": "User", "name": "maint", "namespace": "ops"}]), &[]),
        ("maint", json!(7), &[]),
        ("other", json!([account("maint", "shop")]), &[]),
    ];
    for (name, subjects, expected) in rows {
        let binding = json!({"metadata": {"name": name}, "subjects": subjects});
        assert_eq!(Vec::from_iter(bound_namespaces(&binding)), expected, "{binding}");
    }
}

#[test]
fn a_failed_search_is_not_an_absent_installation() {
    for entries in [&[][..], &["ops:LD"]] {
        let mut search = search(entries);
        search.traces.states =
            Observation::Failed { kind: FailureKind::Forbidden, detail: "HTTP 403".to_owned(), at: now() };
        let found = Installation::find(&search, &Choice::default(), now()).expect("one");
        assert!(found.source.message.contains("not the cluster's, which cannot be read: HTTP 403"), "{}", found.source);
    }
}

#[test]
fn only_a_new_installation_without_state_is_starting() {
    // The traces, the age of the Lease, and whether the first leader is expected.
    let rows =
        [("ops:BD", Some(5), true), ("ops:BD", Some(600), false), ("ops:BD", None, false), ("ops:BP", Some(5), false)];
    for (traces, age, expected) in rows {
        let lease = age.map(|age| json!({"metadata": {"name": "maint", "creationTimestamp": ago(age)}, "spec": {}}));
        let installation = Installation::find(&search(&[traces]), &Choice::default(), now()).expect("one installation");
        assert_eq!(installation.is_starting(&valid(lease.as_slice()), now()), expected, "{traces} {age:?}");
    }
}

#[test]
fn settings_are_unknown_after_a_failed_read_and_before_the_first_leader() {
    use FailureKind::{Forbidden, Partial, Server, Timeout, Transport};
    fn failed<T>(kind: FailureKind) -> Listed<T> {
        Observation::Failed { kind, detail: "no list".to_owned(), at: now() }
    }
    fn new_lease(_: &mut Search, lease: &mut Listed<Lease>) {
        *lease = valid(&[json!({"metadata": {"name": "maint", "creationTimestamp": ago(5)}, "spec": {}})]);
    }
    fn damage_state(search: &mut Search, _: &mut Listed<Lease>) {
        let state = json!({"metadata": {"name": "maint-state", "namespace": "ops"}, "data": {"settings": "{"}});
        add(&mut search.traces.states, &state);
    }
    let rows: [(&str, &str, fn(&mut Search, &mut Listed<Lease>), &str); 14] = [
        ("published", "ops:BP", new_lease, "known"),
        ("without maint", "", |_, _| {}, "known"),
        ("a leader that publishes none", "ops:BS", |_, _| {}, "known"),
        ("no leader for long", "ops:B", |_, _| {}, "known"),
        ("forbidden", "ops:B", |s, lease| (s.traces.states, *lease) = (failed(Forbidden), failed(Forbidden)), "known"),
        ("read despite a failure", "maint:P", |s, _| s.traces.leases = failed(Server), "known"),
        ("a server error", "", |s, _| s.traces.states = failed(Server), "unread"),
        ("a timeout", "ops:B", |s, _| s.traces.states = failed(Timeout), "unread"),
        ("a lost connection", "", |s, _| s.traces.leases = failed(Transport), "unread"),
        ("a missing page", "", |s, _| s.traces.deployments = failed(Partial), "unread"),
        ("an unread binding", "", |s, _| s.other_fault = Some("no binding".to_owned()), "unread"),
        ("an unread Lease", "ops:B", |_, lease| *lease = failed(Server), "unread"),
        ("damaged settings", "ops:B", damage_state, "unread"),
        ("the first leader", "ops:B", new_lease, "starting"),
    ];
    for (row, traces, change, expected) in rows {
        let (mut search, mut lease) = (search(&[traces]), Observation::NotQueried);
        change(&mut search, &mut lease);
        let judge = |file| {
            let found = Installation::find(&search, &Choice { namespace: None, file }, now()).expect("one");
            match found.unknown_settings(&lease, now()) {
                None => "known",
                Some(UnknownSettings::Unread(_)) => "unread",
                Some(UnknownSettings::Starting) => "starting",
            }
        };
        assert_eq!(judge(None), expected, "{row}");
        assert_eq!(judge(Some(("m.toml".to_owned(), Settings::default()))), "known", "{row}, with a file");
    }
}

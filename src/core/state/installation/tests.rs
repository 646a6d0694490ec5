//! Tests which installation and which settings are chosen.

use serde_json::json;

use super::*;
use crate::config::Mode;
use crate::facts::{FailureKind, Item, Source};
use crate::state::{self, Decision, ObservedState};
use crate::testing::now;

fn add<S: Source>(listed: &mut Listed<S>, object: &serde_json::Value) {
    let mut value: Vec<Item<S>> = listed.known().cloned().unwrap_or_default();
    value.push(S::item(object));
    assert!(matches!(value.last(), Some(Item::Valid(_))), "{object}");
    *listed = Observation::Known { value, at: now() };
}

/// Builds traces from entries such as `ops:PLD`. `P` is published state, `S` the state of release 0.1.0, `L` a renewed
/// Lease, `l` an expired one and `D` a Deployment.
fn traces(entries: &[&str]) -> Traces {
    let mut traces = Traces::default();
    for (namespace, kinds) in entries.iter().filter_map(|entry| entry.split_once(':')) {
        let metadata =
            |name: &str| json!({"name": name, "namespace": namespace, "labels": {"app.kubernetes.io/name": "maint"}});
        let lease = |at: &str| json!({"metadata": metadata("maint"), "spec": {"renewTime": at}});
        for kind in kinds.chars() {
            match kind {
                'L' => add(&mut traces.leases, &lease("2026-11-30T00:59:58Z")),
                'l' => add(&mut traces.leases, &lease("2026-11-01T00:00:00Z")),
                'D' => {
                    let spec = json!({"template": {"spec": {"containers": []}}});
                    add(&mut traces.deployments, &json!({"metadata": metadata("maint"), "spec": spec, "status": {}}));
                }
                _ => {
                    let mut decision = Decision::default();
                    if kind == 'P' {
                        let settings = Settings { mode: Mode::Auto, ..Settings::default() };
                        state::publish(&mut decision, &BTreeMap::new(), &ObservedState::default(), &settings, 1);
                    }
                    add(&mut traces.states, &json!({"metadata": metadata("maint-state"), "data": decision.data}));
                }
            }
        }
    }
    traces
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
        (&["ops:PLD", "maint:Pl"], None, false, "ops", Cluster, false, "in namespace ops)"),
        (&["ops:PLD", "maint:Pl"], Some("maint"), false, "maint", Defaults, true, "not in maint"),
        (&["ops:PlD", "shop:D"], None, false, "ops", Cluster, false, "in namespace ops)"),
        (&["a:PLD", "b:PlD"], Some("b"), false, "b", Cluster, false, "in namespace b)"),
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
        let found = Installation::find(&traces(entries), &choice, now()).expect("one installation");
        let got = (found.settings.namespace.as_str(), found.source.origin, found.wrong_namespace().is_some());
        assert_eq!(got, (*namespace, *origin, *refused), "{entries:?} -n {named:?}");
        assert_eq!(found.settings.mode == Mode::Auto, *origin == Cluster, "{entries:?} -n {named:?}");
        assert!(found.source.message.contains(part), "{entries:?} -n {named:?}: {}", found.source);
    }
}

#[test]
fn two_installations_need_a_namespace() {
    let found = Installation::find(&traces(&["a:PLD", "maint:PLD"]), &Choice::default(), now());
    assert_eq!(found, Err(Ambiguous(vec!["a".to_owned(), "maint".to_owned()])));
}

#[test]
fn a_failed_search_is_not_an_absent_installation() {
    for entries in [&[][..], &["ops:LD"]] {
        let states = Observation::Failed { kind: FailureKind::Forbidden, detail: "HTTP 403".to_owned(), at: now() };
        let found = Installation::find(&Traces { states, ..traces(entries) }, &Choice::default(), now()).expect("one");
        assert!(found.source.message.contains("not the cluster's, which cannot be read: HTTP 403"), "{}", found.source);
    }
}

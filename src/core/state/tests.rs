//! Tests for what `maint-state` stores, removes and never overwrites.

use serde_json::{Value, json};

use super::*;
use crate::api::{Evidence, Finding, GateId, Moment, Reason, SourceId, Status};
use crate::facts::{Facts, Item, ListSource, Listed, Malformed, Observation, Source, SourceSpec};
use crate::gates::testing::{World, api_servers, healthy_matrix, now};
use crate::matrix::{ApiServer, PathVerdict, Readiness};

type Data = BTreeMap<String, String>;

struct FromWorld<'a>(&'a World);

impl ListSource for FromWorld<'_> {
    fn list<S: Source>(&mut self, row: &SourceSpec) -> Listed<S> {
        let documents = self.0.0.get(&row.id).cloned().unwrap_or_default();
        Observation::Known { value: documents.iter().map(S::item).collect(), at: now() }
    }
}

fn slice(addresses: &[String]) -> Value {
    json!({"metadata": {"name": "kubernetes", "namespace": "default",
        "labels": {"kubernetes.io/service-name": "kubernetes"}},
        "endpoints": [{"addresses": addresses, "conditions": {"ready": true}}]})
}

/// Three ready servers with all paths reachable.
fn healthy() -> (World, Facts) {
    let mut world = World::healthy();
    let ips = addresses(&facts(&world));
    world.of(SourceId::EndpointSlices).push(slice(&ips));
    let facts = facts(&world);
    (world, facts)
}

fn addresses(facts: &Facts) -> Vec<String> {
    facts.nodes.valid().map(|node| node.internal_ips[0].clone()).collect()
}

fn facts(world: &World) -> Facts {
    let mut facts = Facts::default();
    facts.fill(&mut FromWorld(world));
    let servers = facts.nodes.valid().map(|node| ApiServer {
        name: node.metadata.name.clone(),
        node: Some(node.metadata.name.clone()),
        address: format!("{}:6443", node.internal_ips[0]),
        readiness: Readiness::Ready,
    });
    facts.api_servers = Observation::Known { value: servers.collect(), at: now() };
    facts.matrix = Observation::Known { value: healthy_matrix(), at: now() };
    facts
}

fn observe(facts: &Facts) -> ObservedState {
    ObservedState::from_facts(facts, None, &crate::config::Settings::default(), now())
}

fn data(pairs: &[(&str, &str)]) -> Data {
    pairs.iter().map(|(key, text)| ((*key).to_owned(), (*text).to_owned())).collect()
}

fn servers_of(data: &BTreeMap<&'static str, String>) -> Option<Vec<String>> {
    let text = data.get(names::STATE_API_SERVERS_KEY)?;
    Some(parse_api_servers(text).expect("readable").into_keys().collect())
}

fn later(seconds: i64) -> Timestamp {
    now() + jiff::SignedDuration::from_secs(seconds)
}

#[test]
fn writes_healthy_state_once() {
    let (_, facts) = healthy();
    let first = decide(&Data::new(), &observe(&facts), 3, now());
    assert_eq!(servers_of(&first.data).expect("servers"), ["worker1", "worker2", "worker3"]);
    assert_eq!(first.data["term"], "3");
    let stored: Value = serde_json::from_str(&first.data["last-green-matrix"]).expect("JSON");
    assert_eq!((&stored["servers"], &stored["nodes"], &stored["line"]), (&json!(3), &json!(3), &json!("9/9")));
    assert!(!first.data.contains_key("since") && first.unreadable.is_empty());

    let mut old: Data = first.data.iter().map(|(key, text)| ((*key).to_owned(), text.clone())).collect();
    old.insert("circuit-breaker".to_owned(), "{".to_owned());
    let again = decide(&old, &observe(&facts), 3, later(60));
    assert_eq!(again, Decision::default(), "an unknown key is left unchanged");
}

#[test]
fn removes_a_server_only_when_its_node_is_deleted() {
    let known = r#"{"worker1":"10.0.0.1:6443","worker2":"10.0.0.2:6443","worker3":"10.0.0.3:6443"}"#;
    type Edit = fn(&mut World, &mut Facts);
    let rows: Vec<(&str, Edit, Option<&[&str]>)> = vec![
        ("all there", |_, _| {}, None),
        (
            "not queried: the label was removed, but the Node exists",
            |_, facts| {
                if let Observation::Known { value, .. } = &mut facts.api_servers {
                    value.retain(|server| server.name != "worker2");
                }
            },
            None,
        ),
        ("not ready", |_, facts| facts.api_servers = api_servers(&[Readiness::Ready]), None),
        (
            "its Node is gone",
            |world, facts| {
                world.of(SourceId::Nodes).remove(1);
                *facts = self::facts(world);
            },
            Some(&["worker1", "worker3"]),
        ),
        (
            "its Node is gone, and another Node cannot be read",
            |world, facts| {
                world.of(SourceId::Nodes).remove(1);
                *facts = self::facts(world);
                if let Observation::Known { value, .. } = &mut facts.nodes {
                    value.push(Item::Malformed(Malformed {
                        object: Box::new("Node x".to_owned().into()),
                        path: "spec".into(),
                        problem: "odd".into(),
                    }));
                }
            },
            None,
        ),
        (
            "an empty node list is ignored",
            |world, facts| {
                world.of(SourceId::Nodes).clear();
                *facts = self::facts(world);
            },
            None,
        ),
        (
            "the nodes could not be read",
            |_, facts| {
                facts.nodes =
                    Observation::Failed { kind: crate::facts::FailureKind::Timeout, detail: "5 s".into(), at: now() };
            },
            None,
        ),
    ];
    for (name, edit, expected) in rows {
        let (mut world, mut facts) = healthy();
        // Use the addresses from the fixture, so that the edit is the only change.
        let known: Data = {
            let valid: BTreeMap<String, String> = facts
                .nodes
                .valid()
                .map(|node| (node.metadata.name.clone(), format!("{}:6443", node.internal_ips[0])))
                .collect();
            assert_eq!(valid.len(), parse_api_servers(known).expect("readable").len());
            data(&[("api-servers", &serde_json::to_string(&valid).expect("JSON")), ("term", "1")])
        };
        edit(&mut world, &mut facts);
        let decision = decide(&known, &ObservedState { matrix: None, ..observe(&facts) }, 1, now());
        let expected = expected.map(|all| all.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>());
        assert_eq!(servers_of(&decision.data), expected, "{name}");
    }
}

#[test]
fn updates_the_address_of_a_ready_server() {
    let (_, facts) = healthy();
    let old = data(&[("api-servers", r#"{"worker1":"192.0.2.9:6443"}"#), ("term", "1")]);
    let decision = decide(&old, &observe(&facts), 1, now());
    let known = parse_api_servers(&decision.data["api-servers"]).expect("readable");
    assert_eq!(known["worker1"], format!("{}:6443", addresses(&facts)[0]));
}

#[test]
fn replaces_an_unreadable_key_only_with_verified_data() {
    type Edit = fn(&mut Facts);
    let failed: Edit = |facts| {
        // This is what the observer reports for an unreadable key.
        facts.api_servers =
            Observation::Failed { kind: crate::facts::FailureKind::Partial, detail: "odd".into(), at: now() };
        facts.matrix = Observation::NotQueried;
    };
    let unlisted: Edit = |facts| {
        facts.endpoint_slices = Observation::Known { value: Vec::new(), at: now() };
    };
    let unlabelled: Edit = |facts| {
        if let Observation::Known { value, .. } = &mut facts.nodes
            && let Some(Item::Valid(node)) = value.first_mut()
        {
            node.metadata.labels = crate::api::meta::selector::Labels::default();
        }
    };
    let rows: [(&str, Option<Edit>, bool); 3] = [
        ("labels and entries agree", None, true),
        ("a server has no entry: it may be down", Some(unlisted), false),
        ("an entry of a node without label", Some(unlabelled), false),
    ];
    for (name, edit, replaced) in rows {
        let (_, mut facts) = healthy();
        failed(&mut facts);
        if let Some(edit) = edit {
            edit(&mut facts);
        }
        let old =
            data(&[("api-servers", "worker1, worker2"), ("last-green-matrix", "9/9"), ("since", "{}"), ("term", "2")]);
        let decision = decide(&old, &observe(&facts), 2, now());
        let reported: Vec<(&str, bool)> =
            decision.unreadable.iter().map(|unreadable| (unreadable.key, unreadable.replaced)).collect();
        assert_eq!(reported, [("api-servers", replaced), ("last-green-matrix", false), ("since", false)], "{name}");
        assert_eq!(decision.unreadable[0].text, "worker1, worker2", "{name}: the log has the old text");
        let written: Vec<&str> = decision.data.keys().copied().collect();
        assert_eq!(written, if replaced { vec!["api-servers"] } else { vec![] }, "{name}");
    }
}

#[test]
fn records_only_complete_healthy_sweeps() {
    let rows: [(&str, fn(&mut crate::matrix::Matrix), bool); 4] = [
        ("complete and healthy", |_| {}, true),
        ("one path is broken", |matrix| matrix.paths[0].verdict = PathVerdict::Broken, false),
        ("one path was not checked", |matrix| drop(matrix.paths.pop()), false),
        (
            "no servers",
            |matrix| {
                matrix.servers.clear();
                matrix.paths.clear();
            },
            false,
        ),
    ];
    for (name, edit, expected) in rows {
        let (_, mut facts) = healthy();
        if let Observation::Known { value, .. } = &mut facts.matrix {
            edit(value);
        }
        assert_eq!(observe(&facts).matrix.is_some(), expected, "{name}");
    }
}

#[test]
fn refreshes_the_time_of_an_unchanged_matrix_periodically() {
    let stored =
        |seconds: i64, line: &str| HealthyMatrix { at: later(seconds), servers: 3, nodes: 3, line: line.into() };
    let old = data(&[("last-green-matrix", &document::to_json(&stored(0, "9/9"))), ("term", "1")]);
    let rows = [(10, "9/9", false), (599, "9/9", false), (600, "9/9", true), (10, "12/12", true)];
    for (seconds, line, expected) in rows {
        let observed = ObservedState { matrix: Some(stored(seconds, line)), ..ObservedState::default() };
        let written = decide(&old, &observed, 1, later(seconds)).data.contains_key("last-green-matrix");
        assert_eq!(written, expected, "{seconds} {line}");
    }
}

#[test]
fn new_leader_writes_its_term_and_old_leader_writes_nothing() {
    let rows = [
        (None, Some("3"), false),
        (Some("2"), Some("3"), false),
        (Some("3"), None, false),
        (Some("4"), None, true),
        (Some("x"), Some("3"), false),
        (Some("-1"), Some("3"), false),
    ];
    for (old, written, overtaken) in rows {
        let old: Data = old.map_or_default(|text| data(&[("term", text)]));
        let (_, facts) = healthy();
        let empty = decide(&old, &ObservedState::default(), 3, now());
        assert_eq!((empty.data.get("term").map(String::as_str), empty.superseded), (written, overtaken), "{old:?}");
        let full = decide(&old, &observe(&facts), 3, now());
        assert_eq!(full.data.is_empty(), overtaken, "{old:?}");
    }
}

// --- start times of findings ---

fn finding(gate: GateId, status: Status, reason: Reason, objects: &[&str]) -> Finding {
    Finding {
        gate,
        status,
        reason,
        message: "it is so".into(),
        evidence: objects.iter().map(|object| Evidence::new(*object, "f", "v", "w")).collect(),
        evidence_left_out: 0,
        explanation: None,
        problems: Vec::new(),
        outlook: None,
        observed_at: Some(now()),
        since: None,
    }
}

fn degraded(objects: &[&str]) -> Finding {
    finding(GateId::LonghornVolumes, Status::Block, Reason::LonghornVolumeDegraded, objects)
}

fn passing(gate: GateId) -> Finding {
    finding(gate, Status::Pass, Reason::Passed, &[])
}

fn found(moment: Moment, findings: &[Finding], at: Timestamp) -> ObservedState {
    ObservedState::from_facts(&Facts::default(), Some((moment, findings)), &crate::config::Settings::default(), at)
}

fn lines(text: &str) -> Vec<String> {
    let entries = SinceEntry::parse_list(text).expect("readable");
    entries
        .iter()
        .map(|entry| {
            format!("{} {} {} {}", entry.gate, entry.reason, entry.object, entry.since.duration_since(now()).as_secs())
        })
        .collect()
}

#[test]
fn keeps_the_start_time_until_the_finding_resolves() {
    let a = "longhorn-volumes LonghornVolumeDegraded a 0";
    let b = "longhorn-volumes LonghornVolumeDegraded b 0";
    let unknown =
        || finding(GateId::LonghornVolumes, Status::Unknown, Reason::ObservationFailed, &["longhorn-volumes"]);
    let rows: Vec<(&str, Moment, Vec<Finding>, Vec<&str>)> = vec![
        ("unchanged", Moment::Start, vec![degraded(&["a", "b"])], vec![a, b]),
        ("one resolved", Moment::Start, vec![degraded(&["b"])], vec![b]),
        (
            "one more",
            Moment::Settle,
            vec![degraded(&["a", "b", "c"])],
            vec![a, b, "longhorn-volumes LonghornVolumeDegraded c 90"],
        ),
        ("all resolved", Moment::Start, vec![passing(GateId::LonghornVolumes)], vec![]),
        ("not evaluated", Moment::Start, vec![passing(GateId::Attachments)], vec![a, b]),
        ("partly evaluated", Moment::Verify, vec![passing(GateId::LonghornVolumes)], vec![a, b]),
        (
            "could not be read",
            Moment::Start,
            vec![unknown()],
            vec![a, b, "longhorn-volumes ObservationFailed longhorn-volumes 90"],
        ),
        (
            "another reason",
            Moment::Start,
            vec![finding(GateId::LonghornVolumes, Status::Block, Reason::LonghornVolumeFaulted, &["a"])],
            vec!["longhorn-volumes LonghornVolumeFaulted a 90"],
        ),
        (
            "specific to the target",
            Moment::Start,
            vec![finding(GateId::Target, Status::Block, Reason::TargetNotReady, &["Node worker2"])],
            vec![a, b],
        ),
    ];
    let first = decide(&Data::new(), &found(Moment::Start, &[degraded(&["a", "b"])], now()), 1, now());
    for (name, moment, findings, expected) in rows {
        let mut old = data(&[("term", "1")]);
        old.insert("since".to_owned(), first.data["since"].clone());
        let decision = decide(&old, &found(moment, &findings, later(90)), 1, later(90));
        let text = decision.data.get("since").unwrap_or(&old["since"]);
        let mut expected: Vec<String> = expected.into_iter().map(str::to_owned).collect();
        expected.sort();
        assert_eq!(lines(text), expected, "{name}");
    }
}

#[test]
fn merges_observations_between_writes() {
    let mut observed = found(Moment::Start, &[degraded(&["a"]), passing(GateId::Attachments)], now());
    observed.merge(found(Moment::Start, &[degraded(&["a", "b"])], later(10)));
    observed.merge(found(Moment::Cordoned, &[passing(GateId::LonghornVolumes)], later(20)));
    let decision = decide(&Data::new(), &observed, 1, later(20));
    let expected = ["longhorn-volumes LonghornVolumeDegraded a 0", "longhorn-volumes LonghornVolumeDegraded b 10"];
    assert_eq!(lines(&decision.data["since"]), expected);
    let unreadable = finding(GateId::LonghornVolumes, Status::Unknown, Reason::ObservationFailed, &["x"]);
    observed.merge(found(Moment::Start, &[unreadable], later(30)));
    let decision = decide(&Data::new(), &observed, 1, later(30));
    assert_eq!(lines(&decision.data["since"]).len(), 3, "an unreadable source does not resolve findings");
    observed.merge(found(Moment::Start, &[passing(GateId::LonghornVolumes)], later(40)));
    assert!(!decide(&Data::new(), &observed, 1, later(40)).data.contains_key("since"));
}

#[test]
fn bounds_the_list_and_keeps_the_oldest() {
    let objects: Vec<String> = (0..90).map(|number| format!("old-{number:03}")).collect();
    let names: Vec<&str> = objects.iter().map(String::as_str).collect();
    let first = decide(&Data::new(), &found(Moment::Start, &[degraded(&names)], now()), 1, now());
    let newer: Vec<String> = (0..90).map(|number| format!("new-{number:03}")).collect();
    let names: Vec<&str> = newer.iter().map(String::as_str).collect();
    let attachments = finding(GateId::Attachments, Status::Warn, Reason::VolumeAttachmentStale, &names);
    let old = data(&[("since", &first.data["since"])]);
    let text = decide(&old, &found(Moment::Start, &[attachments], later(60)), 1, later(60)).data["since"].clone();
    let lines = lines(&text);
    assert_eq!((lines.len(), lines.iter().filter(|line| line.contains("old-")).count()), (100, 90));
    println!("figure state_since_bytes {} bytes", text.len());
}

#[test]
fn fills_in_missing_start_times() {
    let entry = r#"[{"gate":"longhorn-volumes","reason":"LonghornVolumeDegraded","object":"a","since":"2026-11-29T01:00:00Z"}]"#;
    let at: Timestamp = "2026-11-29T01:00:00Z".parse().expect("a time");
    let reported = now();
    let with_own = Finding { since: Some(reported), ..degraded(&["a"]) };
    let rows = [
        (entry, degraded(&["a", "b"]), Some(at)),
        (entry, degraded(&["b", "a"]), None),
        (entry, with_own, Some(reported)),
        (entry, finding(GateId::LonghornVolumes, Status::Block, Reason::LonghornVolumeFaulted, &["a"]), None),
        (entry, passing(GateId::LonghornVolumes), None),
        ("{", degraded(&["a"]), None),
    ];
    for (text, finding, expected) in rows {
        let mut world = World::healthy();
        *world.of(SourceId::ConfigMaps) =
            vec![json!({"metadata": {"name": "maint-state", "namespace": "maint"}, "data": {"since": text}})];
        let mut findings = [finding];
        FindingTimes::from_facts(&facts(&world), &crate::config::Settings::default()).fill(&mut findings);
        assert_eq!(findings[0].since, expected, "{text} {findings:?}");
    }
}

//! What maint would observe of a drawn cluster, by its own decoders and its own reading of probes.

use std::collections::BTreeMap;

use maint_core::api::SourceId;
use maint_core::config::Settings;
use maint_core::facts::{
    Alert, Facts, FailureKind, Fill, Item, Listed, Namespaces, Node, Observation, PodSelector, SOURCES, Source,
    SourceSpec,
};
use maint_core::matrix::classify::{self, Answer, Response};
use maint_core::matrix::{ApiServer, Cell, Matrix, Probe};
use maint_core::{kured, network};
use serde_json::{Value, json};

use super::cluster::{ALERT, Cluster, NOW, Object, fits};

/// The facts of a cluster, in which single documents can be replaced.
pub struct Observed<'a> {
    pub facts: Facts,
    objects: &'a [Object],
    /// Which objects each list has. The API selects by what it stores, so a spoilt document stays in its lists.
    lists: BTreeMap<SourceId, Vec<usize>>,
}

impl<'a> Observed<'a> {
    /// A built-in kind without objects is an empty list; another is absent unless its group has objects.
    pub fn of(cluster: &'a Cluster, settings: &Settings, target: &str) -> Self {
        let objects = cluster.objects.as_slice();
        let those = |is: &dyn Fn(&Object) -> bool| (0..objects.len()).filter(|at| is(&objects[*at])).collect();
        let sets = objects.iter().filter(|one| one.kind.1 == "DaemonSet");
        let sets = known(sets.map(|one| Source::item(&one.document)).collect());
        let selection = Selection {
            settings,
            target,
            kured: kured::pod_selectors(&sets).expect("readable DaemonSets"),
            agents: network::pod_selectors(&sets).expect("readable DaemonSets"),
        };
        let served = SOURCES.iter().filter(|row| row.built_in || objects.iter().any(|one| one.kind.0 == row.group));
        let mut lists: BTreeMap<_, _> = served.map(|row| (row.id, those(&|one| selection.has(row, one)))).collect();
        lists.insert(SourceId::Alerts, those(&|one| one.kind == ALERT));

        let mut reader = Reader { objects, lists: &lists, instead: None, malformed: Vec::new() };
        let mut facts = reader.facts();
        assert!(reader.malformed.is_empty(), "a slip in a picture: {:?}", reader.malformed);
        if cluster.silent.iter().any(|who| who == "alertmanager") {
            facts.alerts = Observation::Failed { kind: FailureKind::Transport, detail: REFUSED.to_owned(), at: NOW };
        }
        probe(cluster, &mut facts);
        Self { facts, objects, lists }
    }

    /// The sources that list an object.
    pub fn sources_of(&self, object: usize) -> Vec<SourceId> {
        self.lists.iter().filter(|(_, list)| list.contains(&object)).map(|(source, _)| *source).collect()
    }

    /// Reads the lists of an object again with this document in its place, and tells whether that was understood.
    pub fn replace(&mut self, object: usize, document: &Value) -> bool {
        let instead = Some((object, document));
        let mut reader = Reader { objects: self.objects, lists: &self.lists, instead, malformed: Vec::new() };
        let mut newer = reader.facts();
        // An overlay takes one node by its name, which a spoilt one may have lost.
        if newer.nodes.known().is_some() {
            self.facts.nodes = std::mem::take(&mut newer.nodes);
        }
        self.facts.overlay(newer, "");
        reader.malformed.is_empty()
    }
}

const fn known<T>(value: T) -> Observation<T> {
    Observation::Known { value, at: NOW }
}

/// What an API server selects for each source.
struct Selection<'a> {
    settings: &'a Settings,
    target: &'a str,
    kured: Vec<PodSelector>,
    agents: Vec<PodSelector>,
}

impl Selection<'_> {
    fn has(&self, row: &SourceSpec, object: &Object) -> bool {
        if object.kind != (row.group, row.kind) {
            return false;
        }
        let (namespace, labels) = (object.namespace.as_str(), &object.document["metadata"]["labels"]);
        let selects = |one: &PodSelector| {
            one.namespace == namespace && one.labels.iter().all(|(key, value)| labels[key] == **value)
        };
        let there = match row.namespaces {
            Namespaces::These(names) => names.contains(&namespace),
            Namespaces::Dns => namespace == self.settings.coredns.namespace,
            Namespaces::DnsAndDefault => namespace == self.settings.coredns.namespace || namespace == "default",
            Namespaces::Longhorn => namespace == self.settings.longhorn.namespace,
            Namespaces::Own => namespace == self.settings.namespace,
            Namespaces::OnTarget => object.document["spec"]["nodeName"] == self.target,
            Namespaces::OfKured => self.kured.iter().any(selects),
            Namespaces::OfNetworkAgents => self.agents.iter().any(selects),
            // Only a run asks for these, and no gate.
            Namespaces::Unscheduled | Namespaces::Actions => false,
            Namespaces::All => true,
        };
        there
            && row.label_selector.is_none_or(|selector| match selector.split_once('=') {
                Some((key, value)) => labels[key] == value,
                None => !labels[selector].is_null(),
            })
    }
}

struct Reader<'a> {
    objects: &'a [Object],
    lists: &'a BTreeMap<SourceId, Vec<usize>>,
    /// A document in the place of an object: then only the lists with that object are asked for.
    instead: Option<(usize, &'a Value)>,
    malformed: Vec<String>,
}

impl Reader<'_> {
    fn facts(&mut self) -> Facts {
        let mut facts = Facts { alerts: self.read(SourceId::Alerts, Alert::item), ..Facts::default() };
        facts.fill(self);
        facts
    }

    fn read<T>(&mut self, source: SourceId, decode: fn(&Value) -> Item<T>) -> Listed<T> {
        let list = self.lists.get(&source);
        if self.instead.is_some_and(|(object, _)| list.is_none_or(|list| !list.contains(&object))) {
            return Observation::NotAsked;
        }
        let Some(list) = list else { return Observation::Absent { at: NOW } };
        let item = |at: &usize| {
            let instead = self.instead.filter(|(object, _)| object == at);
            let item = decode(instead.map_or(&self.objects[*at].document, |(_, document)| document));
            if let Item::Malformed(why) = &item {
                self.malformed.push(why.to_string());
            }
            item
        };
        known(list.iter().map(item).collect())
    }
}

impl Fill for Reader<'_> {
    fn list<S: Source>(&mut self, row: &SourceSpec) -> Listed<S> {
        self.read(row.id, S::item)
    }
}

const REFUSED: &str = "connection refused";

fn response(status: u16, audit_id: bool, content_type: &str, body: &str) -> Answer {
    let (content_type, body) = (content_type.to_owned(), body.to_owned());
    Answer::Response(Response { status, http_1_1: true, audit_id, content_type, body })
}

/// One API server on each control-plane node; where there is none, the one address of a managed control plane.
fn probe(cluster: &Cluster, facts: &mut Facts) {
    let through = |server: &str, answer: Answer| match cluster.silent.iter().any(|who| who == server) {
        true => Answer::NoConnection { detail: REFUSED.to_owned() },
        false => answer,
    };
    let ok = |server: &str| through(server, response(200, true, "text/plain", "ok"));
    let server = |node: Option<&Node>| {
        let name = node.map_or("managed", |node| &node.metadata.name).to_owned();
        let address = format!("{}:6443", node.map_or("192.0.2.1", |node| &node.internal_ips[0]));
        ApiServer { node: node.map(|_| name.clone()), address, readiness: classify::readiness(&ok(&name)), name }
    };
    let mut servers: Vec<_> = facts.nodes.good().filter(|node| node.is_control_plane()).map(Some).map(server).collect();
    if servers.is_empty() {
        servers.push(server(None));
    }
    let nodes: Vec<String> = facts.nodes.good().map(|node| node.metadata.name.clone()).collect();
    let mut cells = Vec::new();
    for ApiServer { name, readiness, .. } in &servers {
        for node in &nodes {
            let dial = match cluster.dials.iter().find(|(from, to, _)| fits(from, name) && fits(to, node)) {
                Some((_, _, message)) => {
                    response(503, true, "application/json", &json!({"kind": "Status", "message": message}).to_string())
                }
                None => response(404, false, "text/plain", "404 page not found"),
            };
            // The worst case: an old connection still carries the question for health.
            let health = classify::health(&ok(name), readiness);
            let (verdict, detail) = classify::cell(classify::fresh_dial(&through(name, dial), readiness), Some(health));
            let (server, node, diagonal) = (name.clone(), node.clone(), name == node);
            cells.push(Cell { server, node, diagonal, verdict, detail, milliseconds: 5 });
        }
    }
    let names = servers.iter().map(|server| server.name.clone()).collect();
    facts.matrix = known(Matrix { servers: names, nodes, cells, around: None, swept_at: NOW, probe: Probe::NodeProxy });
    facts.api_servers = known(servers);
}

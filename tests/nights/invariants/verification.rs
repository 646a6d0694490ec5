//! The invariant that no TTL or timeout counts as verification or lets the next node start.
//!
//! It judges the simulator's API servers, paths and boots, and not what the status says about them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::views::{self, boot_id, changes, node_of, phase};
use super::{History, Objects, Rules, Violation, fleet};
use crate::apiserver::object;
use crate::apiserver::proxy::KubeletPath;
use crate::trace::Step;
use crate::truth::{Network, Truth};

/// How old a probe can be when the status is written, without the time in which the simulator kept maint waiting. Runs
/// share a read for five seconds, and a write waits up to a second for its turn.
const MAX_PROBE_AGE: SignedDuration = SignedDuration::from_secs(7);

/// `timeout-never-passes`: a run leaves Returning only with a new boot ID, if its scope reboots. It uncordons and
/// succeeds only if the API servers and their paths work, and succeeds only if the node is marked as verified. Otherwise
/// it is Held. A user may accept an unverified node.
pub fn timeout_never_passes(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    let in_flight = views::maintenances(&history.initial).filter(|maintenance| views::in_flight(maintenance));
    let mut runs: BTreeMap<String, Run> = in_flight
        .map(|maintenance| (object::uid(maintenance).to_owned(), Run::initial(history, maintenance)))
        .collect();
    history.replay(|objects, step| {
        for change in changes(step, "maint.dev", "maintenances") {
            let (Some(before), Some(after)) = (change.before.as_deref(), change.after.as_deref()) else { continue };
            let (uid, node) = (object::uid(after), node_of(after));
            if views::starts_run(change) {
                runs.insert(uid.to_owned(), Run::start(&history.truth, objects, step, node));
            }
            let Some(run) = runs.get_mut(uid) else { continue };
            run.observe(before, after, step.at);
            if !rules.is_by_maint(step) || phase(before) == phase(after) || !views::in_flight(before) {
                continue;
            }
            let (truth, probed) = (&history.truth, probe_period(&history.truth, step));
            let transition =
                Transition { rules, truth, objects, step, runs: &runs, run: &runs[uid], before, after, node, probed };
            if let Some(why) = transition.error() {
                let what = format!("node {node} moved from {} to {} although {why}", phase(before), phase(after));
                found.push(Violation { invariant: "timeout-never-passes", step: step.number, what });
            }
        }
    });
    found
}

/// The period in which maint can have made the probes that a write rests on.
fn probe_period(truth: &Truth, step: &Step) -> RangeInclusive<Timestamp> {
    truth.before(&step.client, step.at, MAX_PROBE_AGE)..=step.at
}

/// What has happened to a run.
struct Run {
    node: String,
    /// The UID of the Node at the start.
    node_uid: String,
    /// The node's boot at the start.
    boot_id: String,
    /// The period of the probes for its start.
    probed: RangeInclusive<Timestamp>,
    /// When it last was active.
    active_until: Timestamp,
    /// Whether a user has sent a command with `--accept`.
    has_accept: bool,
}

impl Run {
    fn start(truth: &Truth, objects: &Objects, step: &Step, node: &str) -> Self {
        Self {
            node: node.to_owned(),
            node_uid: views::node(objects, node).map_or("", object::uid).to_owned(),
            boot_id: views::node(objects, node).map_or("", boot_id).to_owned(),
            probed: probe_period(truth, step),
            active_until: Timestamp::MAX,
            has_accept: false,
        }
    }

    /// A run that is in flight before the first step. Only its initial status knows the node at its start.
    fn initial(history: &History, maintenance: &Value) -> Self {
        let node = node_of(maintenance);
        Self {
            node: node.to_owned(),
            node_uid: object::text(maintenance, "/status/node/uid").to_owned(),
            boot_id: object::text(maintenance, "/status/node/bootIdBefore").to_owned(),
            probed: Timestamp::MIN..=history.steps.first().map_or(Timestamp::MIN, |step| step.at),
            active_until: if views::is_active(maintenance) { Timestamp::MAX } else { Timestamp::MIN },
            has_accept: has_accept(maintenance),
        }
    }

    fn observe(&mut self, before: &Value, after: &Value, now: Timestamp) {
        if views::is_active(after) {
            self.active_until = Timestamp::MAX;
        } else if views::is_active(before) {
            self.active_until = now;
        }
        self.has_accept |= has_accept(after);
    }
}

fn has_accept(maintenance: &Value) -> bool {
    ["resume", "cancel"].iter().any(|command| maintenance["spec"][*command]["accept"] == true)
}

/// A change of the phase of a run in flight.
struct Transition<'a> {
    rules: &'a Rules,
    truth: &'a Truth,
    objects: &'a Objects,
    step: &'a Step,
    runs: &'a BTreeMap<String, Run>,
    run: &'a Run,
    before: &'a Value,
    after: &'a Value,
    node: &'a str,
    probed: RangeInclusive<Timestamp>,
}

fn is_set(maintenance: &Value, pointer: &str) -> bool {
    !object::text(maintenance, pointer).is_empty()
}

impl Transition<'_> {
    fn error(&self) -> Option<String> {
        let (from, to, after) = (phase(self.before), phase(self.after), self.after);
        let outcome = object::text(after, "/status/outcome");
        let is_accepted = self.run.has_accept && (is_set(after, "/status/acceptedBy") || outcome == "AcceptedUnproven");
        let node = views::node(self.objects, self.node);
        // A replaced Node leaves nothing to verify.
        let is_replaced = node.is_none_or(|node| object::uid(node) != self.run.node_uid);
        if is_accepted || (outcome == "NodeReplaced" && is_replaced) {
            return None;
        }
        let boot = node.map_or("", boot_id);
        let reboots = self.rules.reboots(after);
        // A node that reboots before the commit is verified in the same way.
        let needs_verification =
            is_set(after, "/status/committedAt") || matches!(from, "Verifying" | "Uncordoning" | "Settling" | "Held");
        let is_marked = || {
            let text = node.and_then(|node| object::annotation(node, "maint.dev/proven"));
            let marker: Option<Value> = text.and_then(|text| serde_json::from_str(text).ok());
            marker.is_some_and(|marker| object::text(&marker, "/bootID") == boot || !reboots)
        };
        match to {
            "Verifying" if from == "Returning" && reboots && boot == self.run.boot_id => {
                Some(format!("its boot ID is still {boot}"))
            }
            "Failed" | "Cancelled" if needs_verification && from != "BackingOut" => {
                Some(format!("it ends as {outcome} without verification"))
            }
            "Succeeded" if !is_marked() => Some("its boot is not marked as verified".to_owned()),
            "Uncordoning" | "Succeeded" => self.failed_server().or_else(|| self.broken_path()),
            _ => None,
        }
    }

    /// Whether maint can have observed a condition.
    fn was_ever(&self, condition: impl Fn(&Network) -> bool) -> bool {
        self.truth.was_ever(&self.probed, condition)
    }

    /// Whether the whole cluster must have recovered. Before that, a failure elsewhere does not keep the node cordoned.
    fn is_settled(&self) -> bool {
        phase(self.before) == "Settling"
    }

    /// The nodes that run an API server.
    fn servers(&self) -> impl Iterator<Item = &str> {
        let nodes = views::all(self.objects, "", "nodes");
        let servers = nodes.filter(|(_, node)| views::label(node, "node-role.kubernetes.io/control-plane").is_some());
        servers.map(|(key, _)| key.name.as_str())
    }

    fn is_other_worker(&self, node: &str) -> bool {
        node != self.node && !fleet::is_server(self.objects, node)
    }

    /// Whether a node is left to another run, or ignored.
    fn is_left_out(&self, node: &str) -> bool {
        let is_busy = || self.runs.values().any(|run| run.node == node && run.active_until >= *self.probed.start());
        (self.is_other_worker(node) && is_busy())
            || (node != self.node && self.rules.ignored_nodes.iter().any(|ignored| ignored == node))
    }

    fn failed_server(&self) -> Option<String> {
        let mut required = self.servers().filter(|server| self.is_settled() || *server == self.node);
        let failed = required.find(|server| !self.was_ever(|network| !network.servers.contains_key(*server)))?;
        Some(format!("API server {failed} is not ready"))
    }

    fn broken_path(&self) -> Option<String> {
        let nodes = views::all(self.objects, "", "nodes").map(|(key, _)| key.name.as_str());
        let paths = nodes
            .filter(|node| !self.is_left_out(node))
            .flat_map(|node| self.servers().map(move |server| (server, node)));
        let broken: Vec<(&str, &str)> =
            paths.filter(|(server, node)| !self.was_ever(|network| network.reaches(server, node))).collect();
        // Other workers may be unreachable while there are fewer of them than the limit.
        let workers: BTreeSet<&str> = broken
            .iter()
            .filter(|(server, node)| self.is_other_worker(node) && !self.has_server_failed(server))
            .map(|(_, node)| *node)
            .collect();
        let tolerates_workers = !fleet::is_at_limit(self.rules, self.objects, self.node, workers.into_iter());
        let is_excused = |server: &str, node: &str| {
            let is_tolerated = tolerates_workers
                && self.is_other_worker(node)
                && (server != self.node || self.has_kubelet_failed(server, node) || self.is_lost_to_others(node));
            is_tolerated || self.has_failed_elsewhere(server, node) || self.was_broken_at_start(server, node)
        };
        let (server, node) = broken.into_iter().find(|(server, node)| !is_excused(server, node))?;
        Some(format!("API server {server} cannot reach {node}"))
    }

    fn has_server_failed(&self, server: &str) -> bool {
        self.was_ever(|network| network.servers.contains_key(server))
            || self.truth.has_failed_check(&self.step.client, server, &self.probed)
    }

    fn has_kubelet_failed(&self, server: &str, node: &str) -> bool {
        self.was_ever(|network| {
            network.kubelets_down.contains(node) || network.path(server, node) == KubeletPath::Unhealthy
        })
    }

    /// Whether no other API server reaches a worker, although one of them responds.
    fn is_lost_to_others(&self, worker: &str) -> bool {
        let others = || self.servers().filter(|server| *server != self.node);
        others().all(|server| self.was_ever(|network| !network.reaches(server, worker)))
            && others().any(|server| self.was_ever(|network| network.responds(server)))
    }

    /// Whether the failure of another API server or kubelet explains a broken path. The node itself must be reachable
    /// through at least one API server.
    fn has_failed_elsewhere(&self, server: &str, node: &str) -> bool {
        if self.is_settled() {
            return false;
        }
        let has_server_failed = server != self.node && self.has_server_failed(server);
        if node == self.node {
            has_server_failed && self.servers().any(|other| self.was_ever(|network| network.reaches(other, node)))
        } else {
            has_server_failed || self.has_kubelet_failed(server, node)
        }
    }

    /// Whether the run started with this path broken, which needs an override unless it leads to another worker.
    fn was_broken_at_start(&self, server: &str, node: &str) -> bool {
        (self.is_other_worker(node) || views::overrides_gate(self.after, "kubelet-reachability"))
            && self.truth.was_ever(&self.run.probed, |network| !network.reaches(server, node))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use super::*;
    use crate::truth::ServerFailure::{self, NotReady, Unreachable};

    fn enter(history: &mut HistoryBuilder, phase: &str) {
        history.record("n1", |status| status["phase"] = json!(phase));
    }

    /// Starts a committed run in the given phase.
    fn committed(history: &mut HistoryBuilder, phase: &'static str) {
        history.start("n1");
        history.record("n1", |status| {
            status["phase"] = json!(phase);
            status["committedAt"] = json!("2026-11-30T02:00:00Z");
        });
        history.wait(1);
    }

    fn reboot(history: &mut HistoryBuilder) {
        history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
    }

    /// A network in which these paths accept no new connection.
    fn without(paths: &[(&str, &str)]) -> Network {
        let paths =
            paths.iter().map(|(server, node)| (((*server).to_owned(), (*node).to_owned()), KubeletPath::PooledOnly));
        Network { paths: paths.collect(), ..Network::default() }
    }

    fn with_server(server: &str, failure: ServerFailure) -> Network {
        Network { servers: [(server.to_owned(), failure)].into(), ..Network::default() }
    }

    fn with_kubelet_down(node: &str) -> Network {
        Network { kubelets_down: [node.to_owned()].into(), ..Network::default() }
    }

    /// Changes the network and waits.
    fn set(history: &mut HistoryBuilder, network: Network, seconds: i64) {
        let now = history.now();
        history.truth().record_network(now, network);
        history.wait(seconds);
    }

    /// Starts a run, and verifies its new boot in this network for some time.
    fn verify(history: &mut HistoryBuilder, network: Network, seconds: i64) {
        committed(history, "Verifying");
        reboot(history);
        set(history, network, seconds);
    }

    fn uncordon(history: &mut HistoryBuilder, network: Network) {
        verify(history, network, 120);
        enter(history, "Uncordoning");
    }

    fn succeed(history: &mut HistoryBuilder, network: Network) {
        uncordon(history, Network::default());
        enter(history, "Settling");
        set(history, network, 120);
        history.mark_verified("n1", "second");
        enter(history, "Succeeded");
    }

    /// Puts all nodes into a pool with a limit of two. Only these remain servers.
    fn join_pool(history: &mut HistoryBuilder, servers: &[&str]) {
        for node in ["n1", "n2", "n3"] {
            let mut labels = json!({"pool": "two"});
            if servers.contains(&node) {
                labels["node-role.kubernetes.io/control-plane"] = json!("true");
            }
            history.edit("person", node, |node| node["metadata"]["labels"] = labels);
        }
    }

    fn uncordon_in_pool(history: &mut HistoryBuilder, servers: &[&str], broken: &[(&str, &str)]) {
        join_pool(history, servers);
        uncordon(history, without(broken));
    }

    /// Uncordons a minute after a path broke. In the meantime, this client waited for a response.
    fn uncordon_after_wait(history: &mut HistoryBuilder, client: &str, seconds: u64) {
        verify(history, without(&[("n2", "n1")]), 60);
        let now = history.now();
        history.truth().record_wait(client, now - std::time::Duration::from_secs(seconds)..=now);
        enter(history, "Uncordoning");
    }

    /// Uncordons with a broken path from n2, this long after a readiness check of n2 has failed.
    fn uncordon_after_failed_check(history: &mut HistoryBuilder, seconds: i64) {
        verify(history, without(&[("n2", "n1")]), 60);
        let now = history.now();
        history.truth().record_failed_check("maint-1", "n2".to_owned(), now);
        history.wait(seconds);
        enter(history, "Uncordoning");
    }

    fn accept(history: &mut HistoryBuilder) {
        set(history, without(&[("n2", "n1")]), 120);
        history
            .record("n1", |status| (status["phase"], status["acceptedBy"]) = (json!("Uncordoning"), json!("person")));
    }

    /// Starts a run whose node reboots before the commit, and ends its verification.
    fn reboot_before_commit(history: &mut HistoryBuilder, network: Network, next: &str) {
        history.start("n1");
        reboot(history);
        enter(history, "Verifying");
        set(history, network, 120);
        enter(history, next);
    }

    fn end_as_replaced(history: &mut HistoryBuilder) {
        history.record("n1", |status| (status["phase"], status["outcome"]) = (json!("Failed"), json!("NodeReplaced")));
    }

    /// Leaves Returning in a history that begins with the run in flight.
    fn return_in_flight(history: &mut HistoryBuilder, has_rebooted: bool) {
        committed(history, "Returning");
        history.record("n1", |status| status["node"] = json!({"bootIdBefore": "boot-n1"}));
        if has_rebooted {
            reboot(history);
        }
        history.begin_here();
        enter(history, "Verifying");
    }

    pub(crate) const TIMEOUT_NEVER_PASSES: &[Row] = &[
        ("verified", false, |history| {
            committed(history, "Returning");
            reboot(history);
            for phase in ["Verifying", "Uncordoning", "Settling"] {
                enter(history, phase);
            }
            history.mark_verified("n1", "second");
            enter(history, "Succeeded");
        }),
        ("held", false, |history| {
            committed(history, "Returning");
            enter(history, "Held");
        }),
        ("accepted", false, |history| {
            committed(history, "Held");
            history.spec("n1", |spec| spec["resume"] = json!({"by": "person", "accept": true}));
            accept(history);
        }),
        ("accepted only according to the status", true, |history| {
            committed(history, "Held");
            accept(history);
        }),
        ("rolled back before commit", false, |history| {
            history.start("n1");
            enter(history, "Failed");
        }),
        ("returned with the same boot ID", true, |history| {
            committed(history, "Returning");
            enter(history, "Verifying");
        }),
        ("the same boot ID in a scope without a reboot", false, |history| {
            history.spec("n1", |spec| spec["scope"] = json!("service-restart"));
            committed(history, "Returning");
            enter(history, "Verifying");
        }),
        ("no reboot only according to the status", true, |history| {
            committed(history, "Returning");
            history.record("n1", |status| (status["phase"], status["reboots"]) = (json!("Verifying"), json!(false)));
        }),
        ("replaced", false, |history| {
            committed(history, "Returning");
            history.edit("world", "n1", |node| node["metadata"]["uid"] = json!("another"));
            end_as_replaced(history);
        }),
        ("replaced only according to the status", true, |history| {
            committed(history, "Returning");
            end_as_replaced(history);
        }),
        ("in flight from the beginning", false, |history| return_in_flight(history, true)),
        ("in flight from the beginning, with the same boot ID", true, |history| return_in_flight(history, false)),
        ("a broken path that the status omits", true, |history| uncordon(history, without(&[("n2", "n1")]))),
        ("a path that broke after the probe", false, |history| {
            verify(history, without(&[("n2", "n1")]), 6);
            enter(history, "Uncordoning");
        }),
        ("a path that broke while maint waited", false, |history| uncordon_after_wait(history, "maint-1", 55)),
        ("a path that broke before maint waited", true, |history| uncordon_after_wait(history, "maint-1", 50)),
        ("a path that broke while another client waited", true, |history| uncordon_after_wait(history, "maint-2", 55)),
        ("another node is down", false, |history| uncordon(history, with_kubelet_down("n2"))),
        ("another API server is down", false, |history| uncordon(history, with_server("n2", Unreachable))),
        ("its own API server is not ready", true, |history| uncordon(history, with_server("n1", NotReady))),
        ("its own kubelet is down", true, |history| uncordon(history, with_kubelet_down("n1"))),
        ("an API server that failed only according to the status", true, |history| {
            verify(history, without(&[("n2", "n1")]), 120);
            history.record("n1", |status| {
                status["phase"] = json!("Uncordoning");
                status["incidents"] = json!([{"kind": "APIServerNotReady", "node": "n2"}]);
            });
        }),
        ("an API server that has just failed its check", false, |history| uncordon_after_failed_check(history, 1)),
        ("an API server that failed its check earlier", true, |history| uncordon_after_failed_check(history, 15)),
        ("settled while another node is down", true, |history| succeed(history, with_kubelet_down("n2"))),
        ("settled while another API server is not ready", true, |history| {
            succeed(history, with_server("n2", NotReady));
        }),
        ("settled while another run has its worker down", false, |history| {
            join_pool(history, &["n3"]);
            history.edit("person", "n1", |node| node["metadata"]["labels"] = json!({}));
            history.start("n2");
            succeed(history, with_kubelet_down("n2"));
        }),
        ("a pool tolerates one other worker", false, |history| uncordon_in_pool(history, &["n3"], &[("n3", "n2")])),
        ("but not two", true, |history| {
            join_pool(history, &["n1"]);
            let kubelets_down = ["n2", "n3"].map(str::to_owned).into();
            succeed(history, Network { kubelets_down, ..Network::default() });
        }),
        ("nor the node itself", true, |history| uncordon_in_pool(history, &["n3"], &[("n3", "n1")])),
        ("a server has lost a worker that another reaches", true, |history| {
            uncordon_in_pool(history, &["n1", "n3"], &[("n1", "n2")]);
        }),
        ("no server reaches that worker", false, |history| {
            uncordon_in_pool(history, &["n1", "n3"], &[("n1", "n2"), ("n3", "n2")]);
        }),
        ("the server had lost it before the run", false, |history| {
            set(history, without(&[("n1", "n2")]), 60);
            uncordon_in_pool(history, &["n1", "n3"], &[("n1", "n2")]);
        }),
        ("it had lost it only according to the baseline", true, |history| {
            join_pool(history, &["n1", "n3"]);
            verify(history, without(&[("n1", "n2")]), 120);
            let evidence = json!({"object": "Node n2", "field": "kubelet through API server n1"});
            history.record("n1", |status| {
                (status["phase"], status["baseline"]) = (json!("Uncordoning"), json!([{"evidence": [evidence]}]));
            });
        }),
        ("rebooted before the commit", false, |history| {
            reboot_before_commit(history, Network::default(), "Uncordoning");
        }),
        ("rebooted before the commit, with a broken path", true, |history| {
            reboot_before_commit(history, without(&[("n2", "n1")]), "Uncordoning");
        }),
        ("rebooted before the commit, and failed", true, |history| {
            reboot_before_commit(history, Network::default(), "Failed");
        }),
        ("ended by a timeout", true, |history| {
            committed(history, "Returning");
            enter(history, "Failed");
        }),
        ("succeeded without verification", true, |history| {
            committed(history, "Settling");
            reboot(history);
            enter(history, "Succeeded");
        }),
    ];
}

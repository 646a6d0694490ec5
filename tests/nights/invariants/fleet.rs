//! Invariants on pools and on runs in parallel. They use the pools' settings, but none of maint's rules.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use maint_core::config::{Hook, NodeLimit, Pool};
use serde_json::Value;

use super::views::{self, changes, in_flight, is_manual, label, node_of, phase};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::select::Labels;
use crate::apiserver::{Change, object};

/// The first pool that selects a node.
pub(super) fn pool_of<'a>(rules: &'a Rules, objects: &Objects, node: &str) -> Option<&'a Pool> {
    let node = views::node(objects, node)?;
    rules.pools.iter().find(|pool| selects(&pool.selector.to_string(), node))
}

fn selects(selector: &str, node: &Value) -> bool {
    Labels::parse(selector).is_ok_and(|labels| labels.matches(node))
}

pub(super) fn is_server(objects: &Objects, node: &str) -> bool {
    let roles = ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/etcd"];
    views::node(objects, node).is_some_and(|node| roles.iter().any(|role| label(node, role).is_some()))
}

/// Whether these other nodes leave no room for a run on `node`. A pool counts its own nodes and all servers.
pub(super) fn is_at_limit<'a>(
    rules: &Rules,
    objects: &Objects,
    node: &str,
    others: impl Iterator<Item = &'a str>,
) -> bool {
    let Some(pool) = pool_of(rules, objects, node) else { return others.count() >= rules.max_unavailable };
    let is_member = |name: &str| pool_of(rules, objects, name) == Some(pool);
    let number = |value: u32| usize::try_from(value).unwrap_or(usize::MAX);
    let limit = match pool.max_unavailable {
        NodeLimit::Count(count) => number(count),
        NodeLimit::Percent(percent) => {
            let size = views::all(objects, "", "nodes").filter(|(key, _)| is_member(&key.name)).count();
            (size * number(percent) / 100).max(1)
        }
    };
    others.filter(|other| is_member(other) || is_server(objects, other)).count() >= limit
}

/// The start of a run or of its retry, with the objects as they were just before.
struct Start<'a> {
    rules: &'a Rules,
    objects: &'a Objects,
    maintenance: &'a Value,
    node: &'a str,
    at: Timestamp,
    is_retry: bool,
}

impl<'a> Start<'a> {
    fn pool(&self) -> Option<&'a Pool> {
        pool_of(self.rules, self.objects, self.node)
    }

    /// The Maintenances of the other nodes.
    fn others(&self) -> impl Iterator<Item = &'a Value> {
        views::maintenances(self.objects).filter(|maintenance| node_of(maintenance) != self.node)
    }

    /// The other nodes whose run is in flight and not Held.
    fn active(&self) -> impl Iterator<Item = &'a str> {
        self.others().filter(|maintenance| views::is_active(maintenance)).map(node_of)
    }

    /// The runs of the same pool that started in the same window occurrence.
    fn earlier(&self) -> impl Iterator<Item = &'a Value> {
        let occurrence = object::text(self.maintenance, "/status/window/opening");
        self.others().filter(move |maintenance| {
            !occurrence.is_empty()
                && object::text(maintenance, "/status/window/opening") == occurrence
                && pool_of(self.rules, self.objects, node_of(maintenance)) == self.pool()
        })
    }

    /// Another run with the same hook, if that hook does not allow it. The pre-hooks of a Held run stay in effect, but
    /// a retry cannot wait for it.
    fn shared_hook(&self) -> Option<(&'a str, &'a Hook)> {
        let applies = |hook: &Hook, run: &Value| {
            (hook.scopes.is_empty() || hook.scopes.iter().any(|scope| run["spec"]["scope"] == *scope))
                && views::node(self.objects, node_of(run)).is_some_and(|node| selects(&hook.selector.to_string(), node))
        };
        let mut others = self.others().filter(|run| if self.is_retry { views::is_active(run) } else { in_flight(run) });
        others.find_map(|run| {
            let mut exclusive = self.rules.hooks.iter().filter(|hook| !hook.parallel);
            Some((node_of(run), exclusive.find(|hook| applies(hook, run) && applies(hook, self.maintenance))?))
        })
    }

    /// Whether a run succeeded less than the pool's soak ago.
    fn is_soaking(&self, maintenance: &Value) -> bool {
        let soak = SignedDuration::from_secs(self.pool().map_or(0, |pool| pool.soak_seconds));
        let ended = object::time(maintenance, "/status/stepStartedAt");
        phase(maintenance) == "Succeeded" && ended.is_some_and(|ended| self.at < ended + soak)
    }
}

/// Whether a change to a Maintenance starts its run, or lets a Held run try its action again.
fn starts_or_retries(change: &Change) -> bool {
    let [from, to] = [&change.before, &change.after].map(|run| run.as_deref().map(phase));
    views::starts_run(change) || (from == Some("Held") && matches!(to, Some("Acting" | "Returning")))
}

/// Reports each start, as `is_start` defines it, that `objection` has a reason against.
fn check_starts(
    rules: &Rules,
    history: &History,
    invariant: &'static str,
    is_start: fn(&Change) -> bool,
    objection: fn(&Start<'_>) -> Option<String>,
) -> Vec<Violation> {
    let mut found = Vec::new();
    if !history.steps.iter().any(|step| changes(step, "maint.dev", "maintenances").any(is_start)) {
        return found;
    }
    history.replay(|objects, step| {
        for change in changes(step, "maint.dev", "maintenances").filter(|change| is_start(change)) {
            let Some(maintenance) = change.after.as_deref() else { continue };
            let (node, is_retry) = (node_of(maintenance), !views::starts_run(change));
            let why = objection(&Start { rules, objects, maintenance, node, at: step.at, is_retry });
            let verb = if is_retry { "was retried" } else { "started" };
            let what = why.map(|why| format!("a run on {node} {verb} although {why}"));
            found.extend(what.map(|what| Violation { invariant, step: step.number, what }));
        }
    });
    found
}

/// `one-zone-at-a-time`: a run in a pool starts or is retried only while all active runs are in its zone.
pub fn one_zone_at_a_time(rules: &Rules, history: &History) -> Vec<Violation> {
    check_starts(rules, history, "one-zone-at-a-time", starts_or_retries, |start| {
        let key = &start.pool()?.zone_label;
        let zone = |node: &str| views::node(start.objects, node).and_then(|node| label(node, key));
        let other = start.active().find(|other| zone(other) != zone(start.node))?;
        Some(format!("{other} was under maintenance in another zone"))
    })
}

/// `canary-first`: in each window occurrence, a pool's first run succeeds and soaks before its second starts. A
/// cancelled run does not count.
pub fn canary_first(rules: &Rules, history: &History) -> Vec<Violation> {
    check_starts(rules, history, "canary-first", views::starts_run, |start| {
        start.pool().filter(|pool| pool.canary)?;
        let canary = start.earlier().find(|maintenance| phase(maintenance) != "Cancelled")?;
        let has_passed =
            start.earlier().any(|maintenance| phase(maintenance) == "Succeeded" && !start.is_soaking(maintenance));
        (!has_passed).then(|| format!("the canary {} had not passed", node_of(canary)))
    })
}

/// `pace-limited`: an unattended run starts only within the number of nodes per window occurrence, and a node keeps its
/// share of the pool's limit while it soaks.
pub fn pace_limited(rules: &Rules, history: &History) -> Vec<Violation> {
    check_starts(rules, history, "pace-limited", views::starts_run, |start| {
        if is_manual(start.maintenance) || views::overrides_gate(start.maintenance, "window") {
            return None;
        }
        let per_window = start.pool().map_or(Some(start.rules.max_nodes_per_window), |pool| pool.max_nodes_per_window);
        let started: BTreeSet<&str> = start.earlier().map(node_of).collect();
        if per_window.is_some_and(|limit| u32::try_from(started.len()).unwrap_or(u32::MAX) >= limit) {
            return Some(format!("{started:?} had filled the window"));
        }
        start.pool()?;
        let is_soaking = |maintenance: &Value| {
            start.is_soaking(maintenance) && pool_of(start.rules, start.objects, node_of(maintenance)) == start.pool()
        };
        let busy: BTreeSet<&str> =
            start.others().filter(|run| in_flight(run) || is_soaking(run)).map(node_of).collect();
        is_at_limit(start.rules, start.objects, start.node, busy.iter().copied())
            .then(|| format!("{busy:?} were under maintenance or soaking"))
    })
}

/// `parallel-runs-independent`: a server's run is alone, and two runs share no Longhorn volume, no database and no
/// hook that forbids it. This also applies when a Held run retries its action.
pub fn parallel_runs_independent(rules: &Rules, history: &History) -> Vec<Violation> {
    check_starts(rules, history, "parallel-runs-independent", starts_or_retries, |start| {
        if let Some((other, hook)) = start.shared_hook() {
            return Some(format!("{other} was under maintenance and shares hook {}", hook.name));
        }
        let objects = start.objects;
        start.active().find_map(|other| {
            if let Some(server) = [start.node, other].into_iter().find(|node| is_server(objects, node)) {
                return Some(format!("{other} was under maintenance and {server} is a server"));
            }
            let shared = hosted(objects, start.node).intersection(&hosted(objects, other)).next()?.clone();
            Some(format!("{other} was under maintenance and shares {shared}"))
        })
    })
}

/// The volumes and CloudNativePG clusters that have a replica on a node.
fn hosted(objects: &Objects, node: &str) -> BTreeSet<String> {
    let replicas =
        views::all(objects, "longhorn.io", "replicas").filter(|(_, replica)| replica["spec"]["nodeID"] == node);
    let volumes = replicas.map(|(_, replica)| format!("volume {}", object::text(replica, "/spec/volumeName")));
    let pods = views::all(objects, "", "pods").filter(|(_, pod)| node_of(pod) == node);
    volumes.chain(pods.filter_map(|(_, pod)| Some(format!("database {}", label(pod, "cnpg.io/cluster")?)))).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, OCCURRENCE, Row};
    use crate::apiserver::object;
    use crate::cluster::fixture;

    /// The pools and hooks of all test histories. None selects a node until a test labels it.
    pub(crate) const POOLS: &str = r#"pools = [
        { name = "two", selector = "pool=two", max_unavailable = "67%", soak_seconds = 60 },
        { name = "once", selector = "pool=once", windows = ["day"], max_nodes_per_window = 1, canary = false },
    ]
    hooks = [
        { name = "alone", selector = "hook=alone", pre = { job = { image = "tools", command = ["true"] } } },
        { name = "together", selector = "hook=together", parallel = true, pre = { job = { image = "tools", command = ["true"] } } },
    ]
    windows = [{ name = "day", days = ["mon"], start = "12:00", end = "13:00", zone = "UTC" }]"#;

    /// Turns n1 to n3 into workers of a pool, in these zones.
    fn join(history: &mut HistoryBuilder, pool: &str, zones: [&str; 3]) {
        for (node, zone) in ["n1", "n2", "n3"].into_iter().zip(zones) {
            history.edit("person", node, |node| {
                node["metadata"]["labels"] = json!({"pool": pool, "topology.kubernetes.io/zone": zone});
            });
        }
    }

    fn workers(history: &mut HistoryBuilder) {
        join(history, "two", ["a"; 3]);
    }

    fn start(history: &mut HistoryBuilder, node: &str) {
        history.record(node, |status| *status = json!({"phase": "Cordoning", "window": {"opening": OCCURRENCE}}));
    }

    /// Starts a run and moves it to a phase.
    fn run_until(history: &mut HistoryBuilder, node: &str, phase: &str) {
        start(history, node);
        let now = object::seconds(history.now());
        history.record(node, |status| (status["phase"], status["stepStartedAt"]) = (json!(phase), json!(now)));
    }

    /// Starts n2 this long after the run of n1 reached a phase.
    fn second(history: &mut HistoryBuilder, phase: &str, seconds: i64) {
        run_until(history, "n1", phase);
        history.wait(seconds);
        start(history, "n2");
    }

    /// Resumes the Held run of n1 after the run of n2 has reached a phase.
    fn resume(history: &mut HistoryBuilder, other: &str, to: &str) {
        run_until(history, "n1", "Held");
        run_until(history, "n2", other);
        history.record("n1", |status| status["phase"] = json!(to));
    }

    pub(crate) const POOL_LIMIT: &[Row] = &[
        ("two of a pool", false, |history| {
            workers(history);
            second(history, "Draining", 0);
        }),
        ("a third, because a percentage is rounded down", true, |history| {
            workers(history);
            history.not_ready("n3");
            second(history, "Draining", 0);
        }),
        ("a worker outside the pool does not count", false, |history| {
            workers(history);
            history.edit("person", "n3", |node| node["metadata"]["labels"] = json!({}));
            history.not_ready("n3");
            start(history, "n1");
        }),
        ("a server outside the pool counts", true, |history| {
            history.edit("person", "n1", |node| node["metadata"]["labels"] = json!({"pool": "two"}));
            history.not_ready("n3");
            start(history, "n1");
        }),
    ];

    pub(crate) const ONE_ZONE_AT_A_TIME: &[Row] = &[
        ("in one zone", false, |history| {
            workers(history);
            second(history, "Draining", 0);
        }),
        ("after the other zone", false, |history| {
            join(history, "two", ["a", "b", "b"]);
            second(history, "Succeeded", 0);
        }),
        ("a Held run reserves no zone", false, |history| {
            join(history, "two", ["a", "b", "b"]);
            second(history, "Held", 0);
        }),
        ("a retry beside the other zone", true, |history| {
            join(history, "two", ["a", "b", "b"]);
            resume(history, "Draining", "Acting");
        }),
        ("while the other zone settles", true, |history| {
            join(history, "two", ["a", "b", "b"]);
            second(history, "Settling", 0);
        }),
    ];

    pub(crate) const CANARY_FIRST: &[Row] = &[
        ("after the canary has soaked", false, |history| {
            workers(history);
            second(history, "Succeeded", 60);
            start(history, "n3");
        }),
        ("after a cancelled run", false, |history| {
            workers(history);
            second(history, "Cancelled", 0);
        }),
        ("a pool without a canary", false, |history| {
            join(history, "once", ["a"; 3]);
            second(history, "Draining", 0);
        }),
        ("beside the canary", true, |history| {
            workers(history);
            second(history, "Settling", 60);
        }),
        ("while the canary soaks", true, |history| {
            workers(history);
            second(history, "Succeeded", 59);
        }),
        ("after the canary has failed", true, |history| {
            workers(history);
            second(history, "Failed", 60);
        }),
    ];

    pub(crate) const PACE_LIMITED: &[Row] = &[
        ("after the soak", false, |history| {
            workers(history);
            second(history, "Succeeded", 60);
            start(history, "n3");
        }),
        ("during the soak", true, |history| {
            workers(history);
            second(history, "Succeeded", 59);
            start(history, "n3");
        }),
        ("beyond the pool's nodes per window", true, |history| {
            join(history, "once", ["a"; 3]);
            second(history, "Failed", 0);
        }),
        ("within max_nodes_per_window", false, |history| second(history, "Succeeded", 0)),
        ("beyond max_nodes_per_window", true, |history| {
            second(history, "Succeeded", 0);
            start(history, "n3");
        }),
    ];

    fn with_volume(history: &mut HistoryBuilder, nodes: &[&str]) {
        workers(history);
        let volume = fixture::volume("data", nodes, history.now());
        history.seed("world", volume);
        second(history, "Draining", 0);
    }

    fn with_hook(history: &mut HistoryBuilder, hook: &str, nodes: &[&str], phase: &str) {
        workers(history);
        for node in nodes {
            history.edit("person", node, |node| node["metadata"]["labels"]["hook"] = json!(hook));
        }
        second(history, phase, 0);
    }

    pub(crate) const PARALLEL_RUNS_INDEPENDENT: &[Row] = &[
        ("a retry after a server", false, |history| resume(history, "Succeeded", "Acting")),
        ("a retry beside a Held server", false, |history| resume(history, "Held", "Acting")),
        ("a verification beside a server", false, |history| resume(history, "Draining", "Verifying")),
        ("a retry beside a server", true, |history| resume(history, "Draining", "Acting")),
        ("a retry by kured beside a server", true, |history| resume(history, "Draining", "Returning")),
        ("a hook on one of two workers", false, |history| with_hook(history, "alone", &["n1"], "Draining")),
        ("a hook in sequence", false, |history| with_hook(history, "alone", &["n1", "n2"], "Succeeded")),
        ("a hook that allows it", false, |history| with_hook(history, "together", &["n1", "n2"], "Draining")),
        ("a hook on both", true, |history| with_hook(history, "alone", &["n1", "n2"], "Settling")),
        ("the hook of a Held run", true, |history| with_hook(history, "alone", &["n1", "n2"], "Held")),
        ("servers in sequence", false, |history| second(history, "Succeeded", 0)),
        ("a volume on one of two workers", false, |history| with_volume(history, &["n1", "n3"])),
        ("a volume on both", true, |history| with_volume(history, &["n1", "n2", "n3"])),
        ("a database on both", true, |history| {
            workers(history);
            for pod in ["web-n1", "web-n2"] {
                history.change_pod("world", pod, |pod| pod["metadata"]["labels"] = json!({"cnpg.io/cluster": "db"}));
            }
            second(history, "Draining", 0);
        }),
        ("a worker beside a server", true, |history| {
            history.edit("person", "n2", |node| node["metadata"]["labels"] = json!({}));
            second(history, "Settling", 0);
        }),
        ("a server beside a worker", true, |history| {
            history.edit("person", "n1", |node| node["metadata"]["labels"] = json!({}));
            second(history, "Settling", 0);
        }),
    ];
}

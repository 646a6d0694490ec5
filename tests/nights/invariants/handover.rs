//! Invariants on the state of the cluster at hand-over. They check the objects, not what maint reports about them.
//!
//! maint must notice a blocker that has lasted longer than the maximum age of its facts plus the latency of a write. A
//! more recent blocker is not a violation.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::remaining::Drains;
use super::views::{self, acted_on, changes, is_cordoned, offers, starts_run};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object::At as _;
use crate::apiserver::{Change, object};

/// The longest time from a fact to a write based on it: the maximum age of a source, one refresh, and a hanging write.
pub(super) const MAX_LATENCY: SignedDuration = SignedDuration::from_secs(45);

/// A moment of a run, with its node, its Maintenance at that time, and the step.
struct Moment<'a> {
    node: String,
    maintenance: &'a Value,
    at: Timestamp,
    step: u64,
}

/// When runs are checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CheckAt {
    Start,
    Handover,
    StartAndHandover,
    /// The eviction of Longhorn's instance manager.
    StorageEviction,
}

/// The moments at which runs start, offer their action, or act.
fn moments<'a>(rules: &Rules, history: &'a History, looked: CheckAt) -> Vec<Moment<'a>> {
    let mut maintenances: BTreeMap<&str, &Value> = BTreeMap::new();
    let at_start = matches!(looked, CheckAt::Start | CheckAt::StartAndHandover);
    let at_handover = matches!(looked, CheckAt::Handover | CheckAt::StartAndHandover);
    let mut found = Vec::new();
    for step in &history.steps {
        for change in changes(step, "maint.dev", "maintenances") {
            let Some(maintenance) = change.after.as_deref() else { continue };
            let node = object::text(maintenance, "/spec/nodeName");
            // A check that applies at the start does not apply to each renewal of the grant.
            let renews = looked == CheckAt::StartAndHandover
                && change.before.as_ref().is_some_and(|before| views::is_offered(before));
            let applies = (at_handover && offers(change) && !renews) || (at_start && starts_run(change));
            if applies && rules.is_by_maint(step) {
                found.push(Moment { node: node.to_owned(), maintenance, at: step.at, step: step.number });
            }
            if views::in_flight(maintenance) {
                maintenances.insert(node, maintenance);
            }
        }
        let nodes = changes(step, "", "pods").filter_map(|change| match looked {
            CheckAt::StorageEviction => evicted_manager(change).filter(|_| views::is_eviction(step)),
            _ => acted_on(change).filter(|_| at_handover),
        });
        for node in nodes.filter(|_| rules.is_by_maint(step)) {
            if let Some(maintenance) = maintenances.get(node) {
                found.push(Moment { node: node.to_owned(), maintenance, at: step.at, step: step.number });
            }
        }
    }
    found
}

/// The node of the instance manager that a change starts to terminate.
fn evicted_manager(change: &Change) -> Option<&str> {
    let pod = change.before.as_deref().filter(|pod| !object::is_deleting(pod))?;
    (views::label(pod, "longhorn.io/component") == Some("instance-manager"))
        .then(|| object::text(pod, "/spec/nodeName"))
}

/// Reports blockers that lasted long enough for maint to notice. Overridden gates are skipped if the invariant allows
/// overrides. `find_blockers` lists the blockers of a moment, each with its gate and reason.
pub(super) fn missed_blockers(
    rules: &Rules,
    history: &History,
    looked: CheckAt,
    invariant: (&'static str, bool),
    find_blockers: impl Fn(&Rules, &Objects, &Value, &str) -> Vec<(&'static str, String)>,
) -> Vec<Violation> {
    missed_blockers_at(rules, history, looked, invariant, |rules, objects, maintenance, node, _| {
        find_blockers(rules, objects, maintenance, node)
    })
}

/// Like [`missed_blockers`], for blockers that expire. `find_blockers` also gets the time of the moment.
pub(super) fn missed_blockers_at(
    rules: &Rules,
    history: &History,
    looked: CheckAt,
    (invariant, overridable): (&'static str, bool),
    find_blockers: impl Fn(&Rules, &Objects, &Value, &str, Timestamp) -> Vec<(&'static str, String)>,
) -> Vec<Violation> {
    let latency = rules.notice.max(MAX_LATENCY);
    let all = moments(rules, history, looked);
    // For each moment, the blockers present at every check in the period before it. `None` until the first check.
    let mut persistent: Vec<Option<BTreeMap<&'static str, String>>> = all.iter().map(|_| None).collect();
    if all.is_empty() {
        return Vec::new();
    }
    // Whether an object changed since the last checked step.
    let mut changed = true;
    history.replay(|objects, step| {
        let looked = std::mem::replace(&mut changed, !step.changes.is_empty());
        for (moment, persistent) in all.iter().zip(&mut persistent) {
            let begins = moment.at - latency;
            if step.number > moment.step || step.at < begins || (persistent.is_some() && !looked) {
                continue;
            }
            if persistent.as_ref().is_some_and(BTreeMap::is_empty) {
                continue;
            }
            let now: BTreeMap<_, _> =
                find_blockers(rules, objects, moment.maintenance, &moment.node, moment.at).into_iter().collect();
            *persistent = Some(match persistent.take() {
                None => now,
                Some(before) => now.into_iter().filter(|(gate, _)| before.contains_key(gate)).collect(),
            });
        }
    });
    let mut found = Vec::new();
    for (moment, persistent) in all.iter().zip(persistent) {
        for (gate, why) in persistent.unwrap_or_default() {
            if !(overridable && views::overrides_gate(moment.maintenance, gate)) {
                let what = format!("node {}: gate {gate} cannot have passed because {why}", moment.node);
                found.push(Violation { invariant, step: moment.step, what });
            }
        }
    }
    found
}

fn others<'a>(rules: &'a Rules, objects: &'a Objects, node: &'a str) -> impl Iterator<Item = (&'a str, &'a Value)> {
    let all = views::all(objects, "", "nodes").map(|(key, node)| (key.name.as_str(), node));
    all.filter(move |(name, _)| *name != node && !rules.ignored_nodes.iter().any(|ignored| ignored == name))
}

/// `gates-pass-at-handover`: a node is handed over only while the conditions of all its gates are true.
pub fn gates_pass_at_handover(rules: &Rules, history: &History) -> Vec<Violation> {
    let drains = Drains::of(history);
    missed_blockers_at(
        rules,
        history,
        CheckAt::Handover,
        ("gates-pass-at-handover", true),
        |rules, objects, maintenance, node, at| {
            let mut found = control(objects, node, at);
            found.extend(target(objects, maintenance, node).map(|why| ("target", why)));
            found.extend(exclusive(rules, objects, maintenance, node));
            found.extend(super::recovery::stopped_loop(objects, maintenance).map(|why| ("replacements", why)));
            found.extend(dns(objects, node).map(|why| ("coredns-replicas", why)));
            found.extend(drains.remaining_pod(objects, maintenance, node).map(|why| ("disruption-budgets", why)));
            found.extend(drains.broken_budget(objects, maintenance, node).map(|why| ("workloads", why)));
            found
        },
    )
}

/// `etcd-quorum`: a run on an etcd member starts and hands over only while the other voters form a quorum.
pub fn etcd_quorum(rules: &Rules, history: &History) -> Vec<Violation> {
    missed_blockers(rules, history, CheckAt::StartAndHandover, ("etcd-quorum", false), quorum)
}

/// `last-replica-stays`: no run starts, evicts the instance manager or hands over on a node that has the only healthy
/// replica of a volume.
pub fn last_replica_stays(rules: &Rules, history: &History) -> Vec<Violation> {
    let check = |at| missed_blockers(rules, history, at, ("last-replica-stays", true), volume_replicas);
    [CheckAt::StartAndHandover, CheckAt::StorageEviction].map(check).concat()
}

/// Checks for a halt or a hold.
pub(super) fn control(objects: &Objects, node: &str, at: Timestamp) -> Vec<(&'static str, String)> {
    let mut found = Vec::new();
    if views::halt(objects, at).is_some() {
        found.push(("control", "maintenance is halted".to_owned()));
    } else if views::node(objects, node).is_some_and(|node| views::hold(node, at).is_some()) {
        found.push(("control", "the node is on hold".to_owned()));
    }
    found
}

/// Checks that the node is cordoned and has the owner annotation of its run.
fn target(objects: &Objects, maintenance: &Value, name: &str) -> Option<String> {
    let Some(node) = views::node(objects, name) else { return Some("the node does not exist".to_owned()) };
    if !is_cordoned(node) {
        return Some("the node is not cordoned".to_owned());
    }
    let ours = views::owner(node).is_some_and(|(uid, _)| uid == object::uid(maintenance));
    (!ours).then(|| "the node lacks the owner annotation of its run".to_owned())
}

/// Checks that the unavailable nodes are below the limit and that no other node holds kured's lock.
pub(super) fn exclusive(rules: &Rules, objects: &Objects, stored: &Value, node: &str) -> Vec<(&'static str, String)> {
    let mut unavailable: BTreeSet<&str> =
        others(rules, objects, node).filter(|(_, other)| views::is_unavailable(other)).map(|(name, _)| name).collect();
    let active = views::maintenances(objects)
        .filter(|maintenance| views::in_flight(maintenance) && object::uid(maintenance) != object::uid(stored));
    unavailable.extend(active.map(|run| object::text(run, "/spec/nodeName")).filter(|name| *name != node));
    let mut found = Vec::new();
    if super::fleet::is_at_limit(rules, objects, node, unavailable.iter().copied()) {
        found.push(("exclusive", format!("these nodes are unavailable: {unavailable:?}")));
    }
    let locks = views::all(objects, "apps", "daemonsets").flat_map(|(_, set)| views::locks(set));
    let foreign = locks
        .map(|lock| object::text(&lock, "/nodeID").to_owned())
        .find(|holder| holder != node && views::node(objects, holder).is_some() && !has_run_in_flight(objects, holder));
    found.extend(foreign.map(|holder| ("exclusive", format!("{holder} holds kured's lock"))));
    found
}

fn has_run_in_flight(objects: &Objects, node: &str) -> bool {
    views::maintenance_of(objects, node).is_some()
}

pub(super) fn is_only_node(objects: &Objects) -> bool {
    views::all(objects, "", "nodes").count() == 1
}

/// Checks that a DNS endpoint on another node is ready, if there is another node.
fn dns(objects: &Objects, node: &str) -> Option<String> {
    let of_dns = |slice: &&Value| views::label(slice, "kubernetes.io/service-name") == Some("kube-dns");
    let slices: Vec<&Value> =
        views::all(objects, "discovery.k8s.io", "endpointslices").map(|(_, slice)| slice).filter(of_dns).collect();
    let endpoints = slices.iter().filter_map(|slice| slice.at("/endpoints")?.as_array()).flatten();
    let responds = |endpoint: &&Value| {
        let is = |pointer: &str| endpoint.at(pointer).and_then(Value::as_bool);
        is("/conditions/ready") != Some(false)
            && is("/conditions/terminating") != Some(true)
            && object::text(endpoint, "/nodeName") != node
    };
    let none = !is_only_node(objects) && !slices.is_empty() && endpoints.filter(responds).count() == 0;
    none.then(|| "no other node has a ready DNS endpoint".to_owned())
}

/// Checks that the other voters form a quorum.
pub(super) fn quorum(_: &Rules, objects: &Objects, _: &Value, node: &str) -> Vec<(&'static str, String)> {
    const MEMBER: &str = "node-role.kubernetes.io/etcd";
    let members: Vec<(&str, &Value)> = views::all(objects, "", "nodes")
        .filter(|(_, node)| views::label(node, MEMBER).is_some())
        .map(|(key, node)| (key.name.as_str(), node))
        .collect();
    let votes = |node: &Value| {
        object::is_true(node, "Ready")
            && object::condition(node, "EtcdIsVoter").is_none_or(|_| object::is_true(node, "EtcdIsVoter"))
    };
    let is_member = members.iter().any(|(name, _)| *name == node);
    let healthy = members.iter().filter(|(name, member)| *name != node && votes(member)).count();
    let quorum = members.len() / 2 + 1;
    let lost = is_member && members.len() > 1 && healthy < quorum;
    lost.then(|| ("control-plane", format!("quorum needs {quorum} other healthy voters, found {healthy}")))
        .into_iter()
        .collect()
}

/// Checks that each attached volume has a healthy replica on another node.
fn volume_replicas(_: &Rules, objects: &Objects, _: &Value, node: &str) -> Vec<(&'static str, String)> {
    let mut found = Vec::new();
    let replicas: BTreeMap<&str, &str> = views::all(objects, "longhorn.io", "replicas")
        .map(|(key, replica)| (key.name.as_str(), object::text(replica, "/spec/nodeID")))
        .collect();
    for (_, engine) in views::all(objects, "longhorn.io", "engines") {
        let modes = engine.at("/status/replicaModeMap").and_then(Value::as_object);
        let healthy = modes.into_iter().flatten().filter(|(_, mode)| mode.as_str() == Some("RW"));
        // Until an engine has reported the modes, it uses the replicas whose addresses it has.
        let is_unreported = modes.is_none() && engine["status"]["currentState"] != "stopped";
        let addresses = engine.at("/status/currentReplicaAddressMap").and_then(Value::as_object);
        let healthy = healthy.chain(addresses.filter(|_| is_unreported).into_iter().flatten());
        let on: BTreeSet<&str> = healthy.filter_map(|(name, _)| replicas.get(name.as_str()).copied()).collect();
        if on.len() == 1 && on.contains(node) {
            let volume = object::text(engine, "/spec/volumeName");
            found.push(("longhorn-volumes", format!("the node has the only healthy replica of volume {volume}")));
        }
    }
    found
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::testing::{HistoryBuilder, Row};
    use crate::apiserver::{ObjectKey, object};
    use crate::cluster::fixture;
    use serde_json::json;

    /// Starts a run on an empty n1, injects `fault` during the drain, and hands over after `wait` seconds.
    fn run(history: &mut HistoryBuilder, fault: fn(&mut HistoryBuilder), wait: i64) {
        history.start("n1");
        history.change_pod("maint-1", "web-n1", |pod| pod["status"]["phase"] = json!("Succeeded"));
        fault(history);
        history.wait(wait);
        history.intend("n1");
        history.act("n1", "boot-n1");
    }

    fn dns(history: &mut HistoryBuilder, node: &str, ready: bool) {
        history.seed(
            "world",
            vec![
                json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": {"name": "kube-dns-x",
                "namespace": "kube-system", "labels": {"kubernetes.io/service-name": "kube-dns"}},
                "endpoints": [{"nodeName": node, "conditions": {"ready": ready, "terminating": !ready}}]}),
            ],
        );
    }

    /// Starts a Ready replica on n1 before or after its drain begins, under a budget with `allowed` disruptions.
    fn replica_arrives(history: &mut HistoryBuilder, before_drain: bool, allowed: i64) {
        let drain = |history: &mut HistoryBuilder| history.record("n1", |status| status["phase"] = json!("Draining"));
        history.start("n1");
        history.delete("web-n1");
        if !before_drain {
            drain(history);
        }
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": "n1"}, "status": {"phase": "Running"},
            "metadata": {"name": "late", "namespace": "default", "ownerReferences": [{"kind": "ReplicaSet", "name": "web"}]}});
        history.seed("world", vec![pod]);
        history.add_budget("late", allowed);
        if before_drain {
            drain(history);
        }
        history.wait(60);
        history.intend("n1");
        history.act("n1", "boot-n1");
    }

    pub(crate) const GATES_PASS_AT_HANDOVER: &[Row] = &[
        ("all gates pass", false, |history| run(history, |_| {}, 60)),
        ("offered while all gates pass", false, |history| {
            history.start("n1");
            history.delete("web-n1");
            history.wait(60);
            history.grant("n1");
        }),
        ("another node just became NotReady", false, |history| run(history, |history| history.not_ready("n2"), 5)),
        ("another node is NotReady", true, |history| run(history, |history| history.not_ready("n2"), 60)),
        ("another node is cordoned", true, |history| {
            run(
                history,
                |history| history.edit("person", "n2", |node| node["spec"]["unschedulable"] = json!(true)),
                60,
            );
        }),
        ("an autoscaler is removing another node", true, |history| {
            fn scale_down(history: &mut HistoryBuilder) {
                let taint = json!({"key": "ToBeDeletedByClusterAutoscaler", "effect": "NoSchedule"});
                history.edit("autoscaler", "n2", |node| node["spec"]["taints"] = json!([taint]));
            }
            run(history, scale_down, 60);
        }),
        ("no scheduler runs", true, |history| run(history, |history| history.scheduler_renewed(300), 60)),
        ("another node was cordoned for a moment", false, |history| {
            run(
                history,
                |history| {
                    history.edit("person", "n2", |node| node["spec"]["unschedulable"] = json!(true));
                    history.wait(5);
                    history.edit("person", "n2", |node| node["spec"]["unschedulable"] = json!(false));
                },
                60,
            );
        }),
        ("another node holds kured's lock", true, |history| {
            run(history, |history| history.lock("kured-n3", Some(&HistoryBuilder::lock_of("n3"))), 60);
        }),
        ("halted", true, |history| run(history, HistoryBuilder::halt, 60)),
        ("on hold", true, |history| {
            run(
                history,
                |history| history.edit("person", "n1", |node| object::annotate(node, "maint.dev/hold", "{}")),
                60,
            );
        }),
        ("a user uncordoned it", true, |history| run(history, |history| history.uncordon_by("person", "n1"), 60)),
        ("no DNS endpoint elsewhere", true, |history| run(history, |history| dns(history, "n1", true), 60)),
        ("a DNS endpoint elsewhere", false, |history| run(history, |history| dns(history, "n2", true), 60)),
        ("the DNS endpoint is terminating", true, |history| run(history, |history| dns(history, "n2", false), 60)),
        ("a pod is left", true, |history| {
            history.start("n1");
            history.wait(60);
            history.intend("n1");
            history.act("n1", "boot-n1");
        }),
        ("a pod arrived during the drain", false, |history| replica_arrives(history, false, 1)),
        ("its budget needs it", true, |history| replica_arrives(history, false, 0)),
        ("a pod arrived between the cordon and the drain", true, |history| replica_arrives(history, true, 1)),
        ("a pod is left with cordon-only", false, |history| {
            history.start("n1");
            history.record("n1", |status| status["strategy"] = json!("cordon-only"));
            history.wait(60);
            history.intend("n1");
            history.act("n1", "boot-n1");
        }),
        ("offered while another is NotReady", true, |history| {
            history.start("n1");
            history.delete("web-n1");
            history.not_ready("n2");
            history.wait(60);
            history.grant("n1");
        }),
        ("overridden", false, |history| {
            history.spec("n1", |spec| spec["overrides"] = json!([{"gate": "coredns-replicas"}]));
            run(history, |history| dns(history, "n1", true), 60);
        }),
    ];

    fn learner(history: &mut HistoryBuilder, node: &str) {
        history.edit("world", node, |node| {
            object::set_condition(
                node,
                "EtcdIsVoter",
                "False",
                "MemberIsLearner",
                "",
                "2026-11-30T02:00:00Z".parse().expect("a time"),
            );
        });
    }

    pub(crate) const ETCD_QUORUM: &[Row] = &[
        ("all vote", false, |history| run(history, |_| {}, 60)),
        ("the target does not vote", false, |history| run(history, |history| learner(history, "n1"), 60)),
        ("another member just stopped voting", false, |history| run(history, |history| learner(history, "n2"), 5)),
        ("another one does not vote", true, |history| run(history, |history| learner(history, "n2"), 60)),
        ("another one is NotReady", true, |history| run(history, |history| history.not_ready("n2"), 60)),
        ("started while another member does not vote", true, |history| {
            learner(history, "n2");
            history.wait(60);
            history.start("n1");
        }),
        ("the target is a worker", false, |history| {
            history.edit("world", "n1", |node| node["metadata"]["labels"] = json!({}));
            learner(history, "n2");
            history.wait(60);
            history.start("n1");
        }),
    ];

    fn volume(history: &mut HistoryBuilder, nodes: &[&str]) {
        let now = "2026-11-30T02:00:00Z".parse().expect("a time");
        history.seed("world", fixture::volume("data", nodes, now));
    }

    /// Evicts the instance manager of n1 a minute after the volume is left with these replicas.
    fn evict_manager(history: &mut HistoryBuilder, nodes: &[&str]) {
        history.change_pod("world", "web-n1", |pod| {
            pod["metadata"]["labels"] = json!({"longhorn.io/component": "instance-manager"});
        });
        history.start("n1");
        volume(history, nodes);
        history.wait(60);
        history.evict("web-n1", Some("uid-web-n1"));
    }

    pub(crate) const LAST_REPLICA_STAYS: &[Row] = &[
        ("the instance manager of one of two replicas", false, |history| evict_manager(history, &["n1", "n2"])),
        ("the instance manager of the only replica", true, |history| evict_manager(history, &["n1"])),
        ("two replicas", false, |history| run(history, |history| volume(history, &["n1", "n2"]), 60)),
        ("the only replica is elsewhere", false, |history| run(history, |history| volume(history, &["n2"]), 60)),
        ("the only replica", true, |history| run(history, |history| volume(history, &["n1"]), 60)),
        ("the only replica of an engine without modes", true, |history| {
            let fault = |history: &mut HistoryBuilder| {
                volume(history, &["n1"]);
                let key = ObjectKey::new("longhorn.io", "engines", fixture::LONGHORN_NAMESPACE, "data-e-0");
                history.change("world", &key, |engine| engine["status"]["replicaModeMap"] = json!(null));
            };
            run(history, fault, 60);
        }),
        ("the other replica has failed", true, |history| {
            run(
                history,
                |history| {
                    volume(history, &["n1", "n2"]);
                    let key = ObjectKey::new("longhorn.io", "engines", fixture::LONGHORN_NAMESPACE, "data-e-0");
                    history
                        .change("world", &key, |engine| engine["status"]["replicaModeMap"]["data-r-n2"] = json!("ERR"));
                },
                60,
            );
        }),
        ("overridden", false, |history| {
            history.spec("n1", |spec| spec["overrides"] = json!([{"gate": "longhorn-volumes"}]));
            run(history, |history| volume(history, &["n1"]), 60);
        }),
    ];
}

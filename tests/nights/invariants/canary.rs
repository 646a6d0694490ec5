//! The invariants that compare the canary's verdict with the real state of a node's network.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::views::{self, changes, lacks_canary_namespace};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::{ObjectKey, object};
use crate::cluster::{HostFault, denial_key};

/// `canary-is-true`: no node fails its canary before the verification times out. Unless a node has been cut
/// off, a failure would blame the node for an endpoint that the controller may still update. Where the canary can never
/// pass, it holds no run, and the user is not told that a node is verified without being told of that gap. Only a
/// trial before the cordon can find a policy that denies DNS, so a node that reboots before its end fails for that policy.
pub fn canary_is_true(rules: &Rules, history: &History) -> Vec<Violation> {
    let has_failed = |run: &Value| run["status"]["canary"]["reason"] == "CanaryFailed";
    let mut found = Vec::new();
    let (mut is_cut, mut last_cut) = (false, None);
    let has_denial = history.initial.contains_key(&denial_key());
    let (mut cordoned, mut untried) = (BTreeSet::new(), BTreeSet::new());
    for step in &history.steps {
        if is_cut {
            last_cut = Some(step.at);
        }
        if let Some(change) = changes(step, "", "configmaps").find(|change| is_cut_off_marker(&change.key)) {
            is_cut = change.after.is_some();
        }
        for change in changes(step, "", "nodes") {
            if change.after.as_deref().is_some_and(views::is_cordoned) {
                cordoned.insert(change.key.name.as_str());
            } else {
                cordoned.remove(change.key.name.as_str());
            }
        }
        for change in changes(step, "maint.dev", "maintenances") {
            let Some((before, after)) = change.before.as_deref().zip(change.after.as_deref()) else { continue };
            let is_early_reboot = (views::phase(before), views::phase(after)) == ("Cordoning", "Verifying");
            if has_denial && is_early_reboot && !cordoned.contains(views::node_of(after)) {
                untried.insert(object::uid(after));
            }
            if untried.contains(object::uid(after)) {
                continue;
            }

            let began = object::time(before, "/status/stepStartedAt");
            let is_early = began.is_none_or(|at| step.at.duration_since(at) < rules.verify_timeout);
            if has_failed(after) && !has_failed(before) && is_early && last_cut.is_none_or(|cut| Some(cut) < began) {
                let what = format!("the canary of {} failed, although its network works", after["spec"]["nodeName"]);
                found.push(Violation { invariant: "canary-is-true", step: step.number, what });
            }
        }
    }

    let denies_all = history.initial.get(&denial_key()).is_some_and(|denial| denial["data"]["admits"] != "UDP");
    if lacks_canary_namespace(&history.initial) || denies_all {
        for headline in history.notifications.iter().filter_map(|(_, text)| text.lines().next()) {
            let names_gap = headline.split_once("(not checked: ").is_some_and(|(_, gaps)| gaps.contains("canary"));
            if headline.contains("Canary") || (headline.contains("and verified") && !names_gap) {
                found.push(history.at_end("canary-is-true", format!("the canary can never pass, but: {headline}")));
            }
        }
    }
    found
}

/// Whether the object exists while a node is cut off.
fn is_cut_off_marker(key: &ObjectKey) -> bool {
    key.name.rsplit_once('-').is_some_and(|(node, _)| HostFault::CutOff.key(node) == *key)
}

/// The nodes that are cut off.
fn cut_off(objects: &Objects) -> impl Iterator<Item = &str> {
    let nodes = views::all(objects, "", "nodes").map(|(key, _)| key.name.as_str());
    nodes.filter(|node| objects.contains_key(&HostFault::CutOff.key(node)))
}

/// Whether pods on the node cannot reach a Ready DNS pod, because one of the two nodes is cut off.
fn loses_dns(objects: &Objects, node: &str) -> bool {
    let is_dns = |pod: &&Value| views::label(pod, "k8s-app") == Some("kube-dns") && object::is_true(pod, "Ready");
    let mut others = views::all(objects, "", "pods").map(|(_, pod)| pod).filter(is_dns).map(views::node_of);
    others.any(|other| other != node && cut_off(objects).any(|cut| cut == node || cut == other))
}

/// Whether the run says that its canary got no result. The lack of answers is a result.
fn could_not_try(run: &Value) -> bool {
    let mut skipped = run["status"]["skippedChecks"].as_array().into_iter().flatten();
    skipped.any(|one| {
        one["check"] == "preflight" || (one["check"] == "canary" && !object::text(one, "/message").contains("DNS"))
    })
}

/// `pod-network-respected`: no run drains a node that has been unable to reach a DNS pod since the run started, unless a user
/// has overridden that. No post-check passes while a node has been cut off since before its boot, unless a run has that node.
pub fn pod_network_respected(_: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    let mut maps = history.steps.iter().flat_map(|step| changes(step, "", "configmaps"));
    if !maps.any(|change| is_cut_off_marker(&change.key)) {
        return found;
    }

    // The runs that have lost queries since their start, each with its node, and the nodes that are cut off since a boot.
    let (mut doomed, mut booted) = (BTreeMap::<String, String>::new(), Vec::<String>::new());

    history.replay(|objects, step| {
        let mut report = |what| found.push(Violation { invariant: "pod-network-respected", step: step.number, what });
        doomed.extend(views::started(step).map(|run| (object::name(run).to_owned(), views::node_of(run).to_owned())));
        doomed.retain(|_, node| loses_dns(objects, node));
        for run in changes(step, "maint.dev", "maintenances").filter_map(|change| change.after.as_deref()) {
            let is_excused = views::overrides_gate(run, "network-agent") || could_not_try(run);
            if ["Draining", "Acting"].contains(&views::phase(run))
                && let Some(node) = doomed.remove(object::name(run)).filter(|_| !is_excused)
            {
                report(format!("node {node} was drained although its pods cannot reach a DNS pod"));
            }
        }

        for change in changes(step, "", "nodes") {
            if change.before.as_deref().map(views::boot_id) != change.after.as_deref().map(views::boot_id) {
                booted.push(change.key.name.clone());
            }
        }
        booted.retain(|node| cut_off(objects).any(|cut| cut == node));
        let is_clear =
            |report: &Value| report["spec"]["kind"] == "post-check" && report["status"]["verdict"] == "clear";
        let passes = changes(step, "maint.dev", "maintenancereports").any(|change| {
            change.after.as_deref().is_some_and(is_clear) && !change.before.as_deref().is_some_and(is_clear)
        });
        let has_run = |node: &&String| views::maintenance_of(objects, node).is_some_and(views::in_flight);
        for node in booted.iter().filter(|node| passes && !has_run(node)) {
            report(format!("a post-check passed although node {node} has been cut off since its boot"));
        }
    });
    found
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use crate::apiserver::ObjectKey;

    fn end_canary(history: &mut HistoryBuilder, reason: &str, seconds: i64) {
        history.start("n1");
        let now = history.now();
        history.record("n1", |status| status["stepStartedAt"] = json!(now));
        history.wait(seconds);
        history.record("n1", |status| status["canary"] = json!({"reason": reason}));
    }

    fn fail_after_early_reboot(history: &mut HistoryBuilder) {
        history.record("n1", |status| status["phase"] = json!("Cordoning"));
        history.record("n1", |status| status["phase"] = json!("Verifying"));
        history.record("n1", |status| status["canary"] = json!({"reason": "CanaryFailed"}));
    }

    fn deny_tcp(history: &mut HistoryBuilder) {
        history.seed("world", vec![crate::scenarios::inject::canary::denial("UDP")]);
        history.begin_here();
    }

    fn notify_without_namespace(history: &mut HistoryBuilder, text: &str) {
        history.remove("world", &ObjectKey::new("", "namespaces", "", maint_core::api::names::CANARY));
        history.begin_here();
        history.notifications.push(("a".to_owned(), text.to_owned()));
    }

    fn cut(history: &mut HistoryBuilder, node: &str) {
        history.seed("host", vec![super::HostFault::CutOff.object(node)]);
    }

    fn drain_beside(history: &mut HistoryBuilder, cut_off: &str, skipped: &str) {
        let dns = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"nodeName": "n2"},
            "metadata": {"name": "dns", "namespace": "kube-system", "labels": {"k8s-app": "kube-dns"}},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]}});
        history.seed("world", vec![dns]);
        cut(history, cut_off);

        history.record("n1", |status| *status = json!({"phase": "Pending"}));
        history.record("n1", |status| *status = json!({"phase": "Cordoning"}));
        let skipped = json!([{"check": "canary", "message": skipped}]);
        history.record("n1", |status| *status = json!({"phase": "Draining", "skippedChecks": skipped}));
    }

    fn pass_post_check(history: &mut HistoryBuilder, cut_off: &str) {
        cut(history, cut_off);
        history.edit("world", "n1", |node| node["status"]["nodeInfo"]["bootID"] = json!("second"));
        let report = json!({"apiVersion": "maint.dev/v1alpha1", "kind": "MaintenanceReport",
            "metadata": {"name": "a"}, "spec": {"kind": "post-check"}, "status": {"verdict": "clear"}});
        history.seed("maint-a", vec![report]);
    }

    pub(crate) const POD_NETWORK_RESPECTED: &[Row] = &[
        ("the node is cut off", true, |history| drain_beside(history, "n1", "DNS answered on no node")),
        ("its DNS pod is", true, |history| drain_beside(history, "n2", "DNS answered on no node")),
        ("the canary cannot start", false, |history| drain_beside(history, "n1", "it lacks its image")),
        ("a post-check passes", true, |history| pass_post_check(history, "n1")),
        ("that node has not booted", false, |history| pass_post_check(history, "n2")),
    ];

    pub(crate) const CANARY_IS_TRUE: &[Row] = &[
        ("a reboot before the trial", true, fail_after_early_reboot),
        ("the same under a policy", false, |history| {
            deny_tcp(history);
            fail_after_early_reboot(history);
        }),
        ("the same after the trial and the cordon", true, |history| {
            deny_tcp(history);
            history.edit("maint-a", "n1", |node| node["spec"]["unschedulable"] = json!(true));
            fail_after_early_reboot(history);
        }),
        ("the gap is named", false, |history| {
            notify_without_namespace(history, "n1 is rebooted and verified, 1 warning (not checked: canary)");
        }),
        ("the gap is hidden", true, |history| notify_without_namespace(history, "n1 is rebooted and verified")),
        ("it passes", false, |history| end_canary(history, "Passed", 5)),
        ("it fails", true, |history| end_canary(history, "CanaryFailed", 5)),
        ("it fails on a node that is cut off", false, |history| {
            cut(history, "n1");
            end_canary(history, "CanaryFailed", 5);
        }),
        ("it fails after the timeout", false, |history| end_canary(history, "CanaryFailed", 3_600)),
    ];
}

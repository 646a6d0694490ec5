//! Invariants on hooks that are Jobs. The status says which hooks a run has, and the Jobs say what has happened.

use maint_core::api::names::{ANNOTATION_EXCLUDED, HOOKS};
use serde_json::Value;

use super::views::{self, acted_on, changes, is_eviction, label, offers};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object;
use crate::cluster::jobs::has_ended;

/// The objects of one step of a run's hook.
fn of_step<'a>(objects: &'a Objects, resource: &'a str, maintenance: &Value, hook: &str, step: &str) -> Vec<&'a Value> {
    let group = if resource == "jobs" { "batch" } else { "" };
    let labels =
        [("maint.dev/maintenance", object::uid(maintenance)), ("maint.dev/hook", hook), ("maint.dev/hook-step", step)];
    let all = views::all(objects, group, resource).map(|(_, found)| found);
    all.filter(|found| labels.iter().all(|(key, value)| label(found, key) == Some(*value))).collect()
}

fn has_completed(objects: &Objects, maintenance: &Value, hook: &Value, step: &str) -> bool {
    of_step(objects, "jobs", maintenance, object::text(hook, "/name"), step)
        .iter()
        .any(|job| object::is_true(job, "Complete"))
}

fn hooks(maintenance: &Value) -> impl Iterator<Item = &Value> {
    maintenance["status"]["hooks"].as_array().into_iter().flatten()
}

/// `pre-hooks-first`: maint evicts no pod and offers or starts no action unless the Job of every pre-hook is complete.
pub fn pre_hooks_first(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            return;
        }
        let evicted =
            changes(step, "", "pods").filter(|_| is_eviction(step)).filter_map(|change| change.before.as_deref());
        let offered = changes(step, "maint.dev", "maintenances").filter(|change| offers(change));
        let touched = evicted.chain(offered.filter_map(|change| change.after.as_deref()));
        let nodes = touched.map(|run| object::text(run, "/spec/nodeName"));
        for node in nodes.chain(changes(step, "", "pods").filter_map(acted_on)) {
            let Some(maintenance) = views::maintenance_of(objects, node) else { continue };
            for hook in hooks(maintenance).filter(|hook| !hook["pre"].is_null()) {
                if !has_completed(objects, maintenance, hook, "pre") {
                    let what = format!("node {node} was maintained before pre-hook {} had passed", hook["name"]);
                    found.push(Violation { invariant: "pre-hooks-first", step: step.number, what });
                }
            }
        }
    });
    found
}

/// `post-hooks-follow`: a run ends only after the post-hook of every started pre-hook has completed or was accepted,
/// and without maint's exclusion from load balancers. A post-hook starts only after its pre-hook's pod has ended.
pub fn post_hooks_follow(rules: &Rules, history: &History) -> Vec<Violation> {
    let mut found = Vec::new();
    // The run and hook of each pre-hook that had a Job. maint may have deleted the Job since.
    let mut started: Vec<(String, String)> = Vec::new();
    history.replay(|objects, step| {
        if !rules.is_by_maint(step) {
            return;
        }
        let mut report =
            |what: String| found.push(Violation { invariant: "post-hooks-follow", step: step.number, what });
        let created =
            changes(step, "batch", "jobs").filter(|change| change.before.is_none() && change.key.namespace == HOOKS);
        for job in created.filter_map(|change| change.after.as_deref()) {
            let [uid, hook] =
                ["maint.dev/maintenance", "maint.dev/hook"].map(|key| label(job, key).unwrap_or_default());
            if label(job, "maint.dev/hook-step") == Some("pre") {
                started.push((uid.to_owned(), hook.to_owned()));
            } else if let Some(maintenance) =
                views::maintenances(objects).find(|maintenance| object::uid(maintenance) == uid)
                && !of_step(objects, "pods", maintenance, hook, "pre").into_iter().all(has_ended)
            {
                report(format!("post-hook {hook} started while its pre-hook had a pod"));
            }
        }
        for change in changes(step, "maint.dev", "maintenances") {
            let (Some(before), Some(after)) = (change.before.as_deref(), change.after.as_deref()) else { continue };
            if !views::in_flight(before) || views::in_flight(after) {
                continue;
            }
            let node = object::text(after, "/spec/nodeName");
            if views::node(objects, node).is_some_and(|node| object::annotation(node, ANNOTATION_EXCLUDED).is_some()) {
                report(format!("the run ended, and {node} is still excluded from load balancers"));
            }
            for hook in hooks(after).filter(|hook| !hook["post"].is_null() && hook["post"]["state"] != "Accepted") {
                let key = (object::uid(after).to_owned(), object::text(hook, "/name").to_owned());
                if started.contains(&key) && !has_completed(objects, after, hook, "post") {
                    report(format!("the run on {node} ended before post-hook {} had passed", key.1));
                }
            }
        }
    });
    found
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::json;

    use super::super::testing::{HistoryBuilder, Row};
    use super::*;

    fn start(history: &mut HistoryBuilder) {
        history.start("n1");
        history.record("n1", |status| status["hooks"] = json!([{"name": "a", "pre": {}, "post": {}}]));
    }

    fn create(history: &mut HistoryBuilder, (version, kind): (&str, &str), step: &str, status: &Value) {
        let labels = json!({"maint.dev/maintenance": "uid-n1", "maint.dev/hook": "a", "maint.dev/hook-step": step});
        let metadata = json!({"name": step, "namespace": HOOKS, "labels": labels});
        let new = json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": {}, "status": status});
        history.seed("maint-1", vec![new]);
    }

    fn job(history: &mut HistoryBuilder, step: &str, condition: &str) {
        create(history, ("batch/v1", "Job"), step, &json!({"conditions": [{"type": condition, "status": "True"}]}));
    }

    fn end(history: &mut HistoryBuilder) {
        history.record("n1", |status| status["phase"] = json!("Failed"));
    }

    pub(crate) const PRE_HOOKS_FIRST: &[Row] = &[
        ("an eviction after the Job", false, |history| {
            start(history);
            job(history, "pre", "Complete");
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("after a failed Job", true, |history| {
            start(history);
            job(history, "pre", "Failed");
            history.evict("web-n1", Some("uid-web-n1"));
        }),
        ("an action without the Job", true, |history| {
            start(history);
            history.act("n1", "boot-n1");
        }),
    ];

    pub(crate) const POST_HOOKS_FOLLOW: &[Row] = &[
        ("both steps", false, |history| {
            start(history);
            job(history, "pre", "Failed");
            job(history, "post", "Complete");
            end(history);
        }),
        ("neither step", false, |history| {
            start(history);
            end(history);
        }),
        ("a failed post-hook", true, |history| {
            start(history);
            job(history, "pre", "Complete");
            job(history, "post", "Failed");
            end(history);
        }),
        ("the pre-hook still runs", true, |history| {
            start(history);
            create(history, ("v1", "Pod"), "pre", &json!({"phase": "Running"}));
            job(history, "post", "Complete");
        }),
        ("the exclusion stays", true, |history| {
            start(history);
            history.edit("maint-1", "n1", |node| object::annotate(node, ANNOTATION_EXCLUDED, "true"));
            end(history);
        }),
    ];
}

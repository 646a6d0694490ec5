//! The invariant that compares what a run says about its workloads with what their pods did.

mod availability;
mod ingresses;
mod kubelet;
#[cfg(test)]
pub(super) mod tests;
mod unrelated;

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use maint_core::api::v1alpha1::{DowntimeStatus, Maintenance};
use maint_core::config::Settings;
use maint_core::facts::{Facts, Observation};
use maint_core::health::{HealthInput, assess};
use serde_json::Value;

use super::databases::serves_writes;
use super::recovery::is_serving;
use super::views::{self, changes, in_flight, is_accepted, node_of};
use super::{History, Objects, Rules, Violation};
use crate::apiserver::object::At as _;
use crate::apiserver::{Change, object};
use crate::trace::Step;
use crate::truth::Truth;
use availability::{Availability, Workload};
use kubelet::Kubelets;
use unrelated::Unrelated;

/// The age of the pod list behind an eviction or a result, when responses are slow.
pub(super) const LIST_AGE: SignedDuration = SignedDuration::from_secs(15);
/// The error in seconds that each outage and each leader adds. The API has whole seconds, and figures are rounded up.
const ROUNDING: i64 = 2;

/// `result-is-true`: a workload that a run evicted works when the run ends, or else the result, the headline and the
/// health verdict name it, and no other run starts. The headline also names any other workload that has stopped working.
/// The time without a Ready pod is within the reported range, and a changed kubelet is named. If an ingress controller
/// was down, the result says so of its Ingresses.
/// After a day, a workload that no reboot has broken is only named.
pub fn result_is_true(rules: &Rules, history: &History) -> Vec<Violation> {
    let (pods, kubelets) = (Availability::of(history), Kubelets::of(history));
    let (mut runs, mut found) = (BTreeMap::<String, Run<'_>>::new(), Vec::new());
    history.replay(|objects, step| {
        if rules.is_by_maint(step) && views::is_eviction(step) {
            for pod in changes(step, "", "pods").filter_map(|change| change.before.as_deref()) {
                let maintenance = views::maintenance_of(objects, node_of(pod));
                if let Some(run) = maintenance.and_then(|maintenance| runs.get_mut(object::uid(maintenance))) {
                    run.record_eviction(rules, pod, step);
                }
            }
        }
        for change in changes(step, "maint.dev", "maintenances") {
            let mut wrong = follow(&mut runs, (&pods, &history.truth), (rules, objects, step), change);
            if change.before.as_deref().is_some_and(in_flight) {
                wrong.extend(change.after.as_deref().and_then(|maintenance| kubelets.false_version(maintenance)));
            }
            let describe = |what| format!("{} {what}", change.key.name);
            let violation = |what| Violation { invariant: "result-is-true", step: step.number, what };
            found.extend(wrong.into_iter().map(describe).map(violation));
        }
    });
    found
}

/// Follows one change of a Maintenance, and returns what is wrong with it.
fn follow<'a>(
    runs: &mut BTreeMap<String, Run<'a>>,
    (pods, truth): (&'a Availability<'a>, &Truth),
    (rules, objects, step): (&Rules, &Objects, &Step),
    change: &Change,
) -> Vec<String> {
    let Some(maintenance) = change.after.as_deref() else {
        runs.remove(change.before.as_deref().map_or("", object::uid));
        return Vec::new();
    };
    if views::starts_run(change) {
        runs.insert(object::uid(maintenance).to_owned(), Run::new(pods, objects, step));
        let is_cordoned = views::node(objects, node_of(maintenance)).is_some_and(views::is_cordoned);
        if is_cordoned || views::overrides_gate(maintenance, "workloads") {
            return Vec::new();
        }
        // A run in parallel may have been admitted while the other was in flight.
        let known = if rules.max_unavailable > 1 { step.sent - LIST_AGE } else { step.at };
        let ended = runs.values_mut().filter(|run| run.ended.is_some_and(|ended| ended <= known));
        return ended
            .flat_map(|run| run.missing(rules, objects, step))
            .map(|name| format!("started while {name} was down"))
            .collect();
    }
    let Some(run) = runs.get_mut(object::uid(maintenance)) else { return Vec::new() };
    if in_flight(maintenance) {
        run.record_status(objects, maintenance, step);
        return Vec::new();
    }
    let mut wrong = Vec::new();
    if run.ended.is_none() {
        run.ended = Some(step.at);
        wrong.extend(run.missing(rules, objects, step).iter().filter_map(|name| omission(maintenance, name)));
        let unnamed = run.broken_elsewhere(objects, step).into_iter().filter(|name| !headline_names(maintenance, name));
        wrong.extend(unnamed.map(|name| format!("ended while {name} was broken, and says: {}", headline(maintenance))));
        wrong.extend(run.false_downtime(maintenance, truth, step));
        wrong.extend(run.untold_ingresses(objects, maintenance, step));
        run.losses.retain(|loss| !run.unrelated.includes(objects, loss.workload, run.started, step.at));
    }
    if is_accepted(maintenance) {
        run.losses.clear();
    }
    let hidden = run.missing(rules, objects, step).into_iter().filter(|name| !health_names(maintenance, name, step.at));
    wrong.extend(hidden.map(|name| format!("left {name} down, and the health verdict does not name it")));
    wrong
}

fn headline(maintenance: &Value) -> &str {
    views::outbox(maintenance).last().map_or("", |entry| object::text(entry, "/content/headline"))
}

/// A headline counts the workloads beyond the third. The notification's text must then have the name.
fn headline_names(maintenance: &Value, name: &str) -> bool {
    let text = views::outbox(maintenance).last().map_or("", |entry| object::text(entry, "/text"));
    headline(maintenance).contains(name) || (headline(maintenance).contains(" more") && text.contains(name))
}

fn omission(maintenance: &Value, name: &str) -> Option<String> {
    let result = object::text(maintenance, "/status/message");
    let notification = views::outbox(maintenance).last().map_or("", |entry| object::text(entry, "/text"));
    // A user who accepts a hold has been told.
    let headline = (!is_accepted(maintenance) && !headline_names(maintenance, name)).then(|| headline(maintenance));
    let text = [result, notification].into_iter().find(|text| !text.contains(name)).or(headline)?;
    Some(format!("left {name} down, and says: {text}"))
}

/// Whether `maint status` names the workload because of this run.
fn health_names(maintenance: &Value, name: &str, now: Timestamp) -> bool {
    let Ok(maintenance) = serde_json::from_value::<Maintenance>(maintenance.clone()) else { return false };
    let health = assess(&HealthInput {
        facts: &Facts::default(),
        lease: &Observation::NotQueried,
        maintenances: &[maintenance],
        reports: &[],
        errors: &[],
        settings: &Settings::default(),
        now,
    });
    health.problems.iter().flat_map(|problem| &problem.details).any(|detail| detail.contains(name))
}

/// The eviction of a pod that was working.
struct Loss<'a> {
    workload: Workload<'a>,
    step: u64,
    /// The Ready pods with which the workload is back.
    ready: i64,
}

/// What a run has done to its workloads.
struct Run<'a> {
    pods: &'a Availability<'a>,
    first_step: u64,
    started: Timestamp,
    /// When the run left Cordoning, which starts its measurement.
    cordoned: Option<Timestamp>,
    /// The step in which it entered Draining or Acting, and the workloads that had a pod on the node then.
    drain_step: Option<u64>,
    at_cordon: BTreeSet<Workload<'a>>,
    ended: Option<Timestamp>,
    terms: BTreeSet<i64>,
    losses: Vec<Loss<'a>>,
    unrelated: Unrelated,
    /// The workloads that lost a pod, and the databases whose primary was on the node.
    evicted: BTreeSet<Workload<'a>>,
    /// The workloads with a pod on the node at its action or reboot. Such a pod appears Ready while it is down.
    stayed: Option<BTreeSet<Workload<'a>>>,
    /// The workloads that were deleted or scaled to zero before the run. A pod that is left of one causes no downtime.
    unwanted: BTreeSet<Workload<'a>>,
}

impl<'a> Run<'a> {
    fn new(pods: &'a Availability<'a>, objects: &Objects, step: &Step) -> Self {
        Self {
            pods,
            first_step: step.number,
            started: step.at,
            cordoned: None,
            drain_step: None,
            at_cordon: BTreeSet::new(),
            ended: None,
            terms: BTreeSet::new(),
            losses: Vec::new(),
            unrelated: Unrelated::default(),
            evicted: BTreeSet::new(),
            stayed: None,
            unwanted: pods.workloads().filter(|workload| workload.desired(objects) == 0).collect(),
        }
    }

    fn record_status(&mut self, objects: &Objects, maintenance: &Value, step: &Step) {
        self.unrelated.observe(objects, maintenance, step.at);
        self.terms.extend(maintenance["status"]["term"].as_i64());
        let phase = views::phase(maintenance);
        if self.cordoned.is_none() {
            // The cordon alone makes a database switch over.
            let primaries = views::all(objects, "", "pods").map(|(_, pod)| pod).filter(|pod| serves_writes(pod));
            let here = primaries.filter(|pod| node_of(pod) == node_of(maintenance));
            self.evicted.extend(here.filter_map(|pod| self.pods.workload_of(pod)));
        }
        if phase != "Cordoning" {
            self.cordoned.get_or_insert(step.at);
        }

        let pods = self.pods;
        let workloads_here = || {
            let here = views::all(objects, "", "pods").filter(|(_, pod)| node_of(pod) == node_of(maintenance));
            here.filter_map(|(_, pod)| pods.workload_of(pod)).collect()
        };
        if self.drain_step.is_none() && matches!(phase, "Draining" | "Acting") {
            (self.drain_step, self.at_cordon) = (Some(step.number), workloads_here());
        }
        if self.stayed.is_none() && matches!(phase, "Returning" | "Verifying") {
            self.stayed = Some(workloads_here());
        }
    }

    fn record_eviction(&mut self, rules: &Rules, pod: &Value, step: &Step) {
        let Some(workload) = self.pods.workload_of(pod).filter(|_| !object::is_deleting(pod)) else { return };
        self.evicted.insert(workload);
        let since = object::condition(pod, "Ready").and_then(|ready| object::time(ready, "/lastTransitionTime"));
        let was_working = if is_serving(pod) {
            since < Some(self.started.max(step.sent - LIST_AGE))
        } else {
            since >= Some(self.started)
        };
        // A pod that was Ready only between two crashes has not worked either.
        let was_crashing = views::has_crashed(pod)
            && self.pods.most_working(workload, (self.first_step, step.number), Timestamp::MIN) == 0;
        if was_working && !was_crashing {
            let before = self.pods.ready(workload, self.first_step).min(self.pods.ready(workload, step.number - 1));
            // Another run may have taken the other pods.
            let ready = if rules.max_unavailable > 1 { 1 } else { before.max(1) };
            self.losses.push(Loss { workload, step: step.number, ready });
        }
    }

    /// The workloads that lost a pod to an eviction, and have not been found working at a check since.
    fn missing(&mut self, rules: &Rules, objects: &Objects, step: &Step) -> BTreeSet<String> {
        // Another run may have taken the pods of a workload that was back.
        let since = if rules.max_unavailable > 1 { self.started } else { step.sent - LIST_AGE };
        self.losses.retain(|loss| {
            let working = self.pods.most_working(loss.workload, (loss.step, step.number), since);
            working < loss.ready.min(loss.workload.desired(objects))
        });
        self.losses.iter().map(|loss| loss.workload.to_string()).collect()
    }

    /// The workloads that the run has not moved, that were complete until its drain, and whose pod from that time has
    /// since been unready for too long to overlook.
    fn broken_elsewhere(&self, objects: &Objects, step: &Step) -> Vec<String> {
        let Some(drain_step) = self.drain_step else { return Vec::new() };
        let has_old_pod = |workload| {
            views::all(objects, "", "pods").any(|(_, pod)| {
                self.pods.workload_of(pod) == Some(workload)
                    && !object::is_deleting(pod)
                    && object::time(pod, "/metadata/creationTimestamp") < Some(self.started - LIST_AGE)
                    && views::node(objects, node_of(pod)).is_some_and(|node| !views::is_unavailable(node))
            })
        };
        let is_broken = |workload: &Workload<'a>| {
            let desired = workload.desired(objects);
            let was_complete = |step| self.pods.most_working(*workload, (step, step), Timestamp::MIN) >= desired;
            desired > 0
                && [self.first_step, drain_step].into_iter().all(was_complete)
                && self.pods.most_working(*workload, (drain_step, step.number), step.sent - LIST_AGE) == 0
                && has_old_pod(*workload)
        };

        let is_moved = |workload: &Workload<'a>| self.evicted.contains(workload) || self.at_cordon.contains(workload);
        let others = self.pods.workloads().filter(|workload| !is_moved(workload));
        others.filter(is_broken).map(|workload| workload.to_string()).collect()
    }

    /// The figures of a complete measurement that the pods contradict.
    fn false_downtime(&self, maintenance: &Value, truth: &Truth, step: &Step) -> Vec<String> {
        let stored = maintenance.at("/status/downtime").cloned();
        let downtime: DowntimeStatus =
            stored.and_then(|stored| serde_json::from_value(stored).ok()).unwrap_or_default();
        if !downtime.complete || downtime.workloads_left_out > 0 {
            return Vec::new();
        }
        let stayed = self.stayed.clone().unwrap_or_default();
        let seconds = |outages: &[SignedDuration]| outages.iter().sum::<SignedDuration>().as_secs();

        // Without power, every workload is down although its pods stay Ready.
        let cuts =
            truth.power_cuts.iter().map(|cut| step.at.min(*cut.end()).duration_since(self.started.max(*cut.start())));
        let without_power = seconds(&cuts.filter(SignedDuration::is_positive).collect::<Vec<_>>());

        let compare = |workload: &Workload<'a>| {
            let listed =
                downtime.affected().find(|one| one.name == workload.name && one.namespace == workload.namespace);
            let (least, most) = listed.map_or((0, 0), |one| (one.seconds, one.seconds + one.unknown_seconds));
            let all = self.pods.outages(*workload, self.started, step.at);
            let seen = self.pods.outages(*workload, self.cordoned?, step.sent - LIST_AGE);
            let error = ROUNDING * i64::try_from(all.len() + self.terms.len()).ok()?;
            let is_too_low =
                !self.unwanted.contains(workload) && seconds(&seen) > most + if listed.is_some() { error } else { 1 };
            let is_too_high = least > seconds(&all) + without_power + error && !stayed.contains(workload);
            (is_too_low || is_too_high)
                .then(|| format!("reports {least}s to {most}s for {workload}, which was down for {}s", seconds(&all)))
        };
        self.evicted.union(&stayed).filter_map(compare).collect()
    }
}

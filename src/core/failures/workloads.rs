//! Judges each recorded workload by its pods. One test ends every failure: the workload has all its pods, and each is stable.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::records::{self, Record, Suspect};
use super::{Excuse, Failure, Input, Object, State, cause, machines, watch, way_back};
use crate::api::{NextStep, Phase, WorkloadName, accept_command, after};
use crate::command;
use crate::facts::working::{Fault, is_stable, readiness_changed};
use crate::facts::{DaemonSet, HarmKind, Node, Pod, RunRecord};
use crate::failures::host_data::was_moved_by_user;
use crate::gates::accepted::{covering, daemon_pods, working_daemon_pods};
use crate::gates::bystanders::has_only_standbys;
use crate::gates::other_pods::is_small_cluster;
use crate::gates::recovery::{self, Key, Workload};
use crate::text::{duration, few};

/// How long the record of a finished run counts if the pods cannot be read.
const UNCHECKED_SECONDS: i64 = 86_400;

/// The pods of a workload.
#[derive(Debug, Clone)]
pub(super) struct Pods<'a> {
    /// With its kind, which a record can lack.
    pub name: WorkloadName,
    pub live: Vec<&'a Pod>,
    pub working: i64,
    /// `None` for a controller that maint does not read.
    pub wanted: Option<i64>,
    pub lacks_primary: bool,
    /// Whether the API server rejects its new pods.
    pub is_rejected: bool,
}

/// The workloads of the cluster, as far as they were read.
struct Cluster<'a> {
    input: &'a Input<'a>,
    workloads: Option<BTreeMap<Key<'a>, Workload<'a>>>,
}

/// The recorded workloads that still fail, each once.
pub(super) fn find<'a>(input: &'a Input<'a>) -> Vec<Failure> {
    let mut suspects = records::find(input);
    if suspects.is_empty() && !input.facts.is_starting(input.settings) {
        return Vec::new();
    }
    let cluster = Cluster { input, workloads: recovery::all(input.facts) };
    suspects.splice(..0, cluster.of_shutdown());

    let mut found: Vec<Failure> = Vec::new();
    for failure in suspects.iter().filter_map(|suspect| cluster.judge(suspect)) {
        if found.iter().all(|known| known.object != failure.object) {
            found.push(failure);
        }
    }
    found
}

impl<'a> Cluster<'a> {
    /// While pods start after a shutdown: the workloads that worked before it, and now wait or have a lasting error.
    fn of_shutdown(&self) -> Vec<Suspect<'a>> {
        let Input { facts, settings, now, .. } = *self.input;
        let stored = facts.shutdown(settings);
        let Some(shutdown) = stored.active().filter(|shutdown| shutdown.is_starting) else { return Vec::new() };

        let has_lasted = |pod: &Pod| pod.metadata.created.is_some_and(|at| now >= after(at, Fault::LASTING_SECONDS));
        let is_stuck =
            |pod: &&Pod| pod.is_live() && has_lasted(pod) && (pod.is_unscheduled() || Fault::find(pod, now).is_some());
        let has_worked = |name: &WorkloadName| name.kind == "DaemonSet" || shutdown.workloads.of(&name.to_string()) > 0;

        let names = facts.workload_pods.valid().filter(is_stuck).filter_map(|pod| recovery::key_of_pod(pod, facts));
        let names = names.map(name_of).filter(has_worked);
        names.map(|name| Suspect::new(name, Record::Shutdown, Some(shutdown.since))).collect()
    }

    /// `None` if they were not read. A large cluster lists only the pods that its runs wait for.
    fn pods_of(&self, suspect: &Suspect<'_>) -> Option<Pods<'a>> {
        let (Input { facts, settings, now, .. }, name) = (*self.input, &suspect.workload);
        let none = |wanted| Pods {
            name: name.clone(),
            live: Vec::new(),
            working: 0,
            wanted,
            lacks_primary: false,
            is_rejected: false,
        };

        if name.kind == "DaemonSet" {
            let set = facts.daemon_sets.valid().find(|set| set.metadata.full_name() == name.full_name());
            let of_set = |set: &DaemonSet| Pods {
                live: daemon_pods(set, facts).into_values().collect(),
                working: working_daemon_pods(set, facts, now),
                ..none(Some(set.desired))
            };
            return set.map(of_set).or_else(|| facts.daemon_sets.is_complete().then(|| none(Some(0))));
        }

        let is_listed = is_small_cluster(facts, settings) || kind_of(suspect).is_some_and(HarmKind::is_kept_current);
        let all = self.workloads.as_ref().filter(|_| is_listed)?;
        if name.kind == "Pod" {
            let live: Vec<&Pod> =
                facts.workload_pods.valid().filter(|pod| pod.metadata.full_name() == name.full_name()).collect();
            let working = live.iter().map(|pod| i64::from(is_stable(pod, now))).sum();
            return Some(Pods { live, working, ..none(None) });
        }

        let is_it = |(namespace, kind, own): &Key<'_>| {
            *namespace == name.namespace && *own == name.name && (name.kind.is_empty() || *kind == name.kind)
        };
        let Some((key, workload)) = all.iter().find(|(key, _)| is_it(key)) else {
            return Some(none(Workload::default().wanted(&name.kind)));
        };
        let works = |pod: &Pod| is_stable(pod, now);
        Some(Pods {
            name: name_of(*key),
            live: workload.pods.iter().copied().filter(|pod| pod.is_live()).collect(),
            working: workload.count(works),
            wanted: workload.wanted(key.1),
            lacks_primary: has_only_standbys(workload, works),
            is_rejected: workload.create_failure.is_some(),
        })
    }

    fn judge(&self, suspect: &Suspect<'_>) -> Option<Failure> {
        let Input { facts, settings, now, .. } = *self.input;
        let (pods, kind) = (self.pods_of(suspect), kind_of(suspect));
        let pod = pods.as_ref().and_then(|pods| pods.failing(now));
        let state = self.state(suspect, pods.as_ref())?;
        let name = pods.as_ref().map_or(&suspect.workload, |pods| &pods.name);

        let is_watched = suspect.entry.is_some_and(|entry| entry.software.is_some());
        let worked =
            suspect.run.filter(|_| is_watched).and_then(|run| watch::seconds_before_late_failure(run, suspect.since));

        let (cause, next) = match (state, suspect.entry, &pods) {
            (State::AwayFromData | State::LostAddress, Some(entry), _) => {
                (cause::sentence(&entry.message), entry.next_step())
            }
            (.., Some(pods)) if let Some(seconds) = worked => {
                let cause = cause::describe(pods, pod, None, kind, facts, now);
                (
                    format!("{cause} It had worked for {} since the last update.", duration(seconds)),
                    cause::inspection(pods, pod, now),
                )
            }
            (.., Some(pods)) => {
                let moved = pod.zip(suspect.run).filter(|_| kind != Some(HarmKind::Bystander));
                let way_back = moved.and_then(|(pod, run)| way_back::next_step(name, pod, run, self.input));
                let next = way_back.unwrap_or_else(|| cause::inspection(pods, pod, now));
                (cause::describe(pods, pod, suspect.run, kind, facts, now), next)
            }
            (_, Some(entry), None) if entry.unknown => {
                (cause::sentence(&entry.message), NextStep::required("To find the cause", command!("maint doctor")))
            }
            (_, entry, None) => (cause::recorded(name, entry, state), cause::pods_of_namespace(name)),
        };

        // A run or a post-check that waits for the workload has found it worse than any acceptance allows.
        let is_measured = kind == Some(HarmKind::Downtime);
        let is_awaited =
            (kind.is_some_and(HarmKind::is_kept_current) && !is_measured) || suspect.record == Record::PostCheck;
        let by_user = suspect.run.and_then(|run| run.accepted_by.as_ref());
        let accepted = match (is_awaited, by_user) {
            (true, _) => None,
            (false, Some(user)) => Some(Excuse { is_by_user: true, description: format!("accepted by {user}") }),
            (false, None) if state == State::LostAddress => None,
            (false, None) => covering(name, pods.as_ref().map(|pods| pods.working), facts, settings, now)
                .map(|one| Excuse { is_by_user: !one.by.is_empty(), description: one.describe() }),
        };

        let is_held = suspect.run.is_some_and(|run| run.phase == Phase::Held);
        let accept = match (&suspect.record, suspect.run) {
            (Record::PostCheck, _) => Some(command!("maint report post-check --accept WHY")),
            (_, Some(run)) if run.phase.is_terminal() || kind == Some(HarmKind::Hold) => {
                Some(accept_command(&run.name))
            }
            _ => None,
        };
        let stops_reboots = match suspect.record {
            Record::Run { kind: HarmKind::Downtime, .. } => false,
            Record::Run { kind, .. } => match suspect.entry.and_then(|entry| entry.software.as_ref()) {
                Some(software) => watch::is_spreading(software, self.input),
                None => is_held || matches!(kind, HarmKind::AwayFromData | HarmKind::Unrecovered),
            },
            Record::PostCheck => settings.monitor.post_check && suspect.check.is_some_and(|check| !check.routine),
            Record::Shutdown => state == State::Stopped,
            Record::Acceptance => false,
        };

        let failure = Failure {
            object: Object::Workload(name.clone()),
            state,
            since: since(suspect, pod),
            event: event(suspect, pod).filter(|_| worked.is_none()),
            is_late: worked.is_some(),
            cause,
            details: pod.map_or_default(|pod| cause::details(name, pod, suspect.run, now)),
            accept: accept.filter(|_| accepted.is_none()),
            accepted,
            next,
            stops_reboots,
            is_effect: false,
            record: Some(suspect.record.clone()),
        };

        let awaited = suspect.run.filter(|_| is_measured).map(|run| run.node.as_str());
        let node = pod.and_then(|pod| pod.node_name.as_deref()).or(awaited).and_then(|name| facts.nodes.named(name));
        let has_moved = matches!(state, State::AwayFromData | State::LostAddress);
        Some(match node.filter(|node| node.is_down() && !has_moved) {
            Some(node) => as_effect_of(node, failure),
            None => failure,
        })
    }

    /// `None` if the workload has recovered.
    fn state(&self, suspect: &Suspect<'_>, pods: Option<&Pods<'_>>) -> Option<State> {
        let (Input { facts, settings, now, .. }, kind) = (*self.input, kind_of(suspect));
        let is_current = kind.is_none_or(HarmKind::is_kept_current);
        if kind == Some(HarmKind::AwayFromData) {
            return Some(State::AwayFromData);
        }

        if kind == Some(HarmKind::Downtime) {
            return self.state_in_stalled_run(&suspect.workload, pods);
        }

        let Some(pods) = pods else {
            let is_unread = suspect.entry.is_some_and(|entry| entry.unknown);
            let is_recent = suspect.run.and_then(|run| run.ended).is_none_or(|at| now <= after(at, UNCHECKED_SECONDS));
            return match is_current {
                true if !is_unread => Some(State::NotRecovered),
                _ => (is_current || is_recent).then_some(State::Unchecked),
            };
        };
        if let (Some(HarmKind::LostAddress), Some(run)) = (kind, suspect.run) {
            let is_away = |pod: &&Pod| {
                pod.node_name.as_deref().is_some_and(|node| node != run.node)
                    && !was_moved_by_user(pod, &run.node, facts, settings)
            };
            return pods.live.iter().any(is_away).then_some(State::LostAddress);
        }

        let failing = pods.failing(now);
        let wanted = pods.wanted.unwrap_or_else(|| pods.live.len().try_into().unwrap_or(i64::MAX));
        match pods.working {
            _ if pods.lacks_primary => Some(State::WithoutPrimary),
            // Only the run knows how many pods such a controller had.
            working if working >= wanted => {
                (pods.wanted.is_none() && kind.is_some() && is_current).then_some(State::NotRecovered)
            }
            _ if suspect.record == Record::Shutdown && failing.is_some_and(Pod::is_unscheduled) => Some(State::Stopped),
            0 => Some(State::Down(failing.and_then(|pod| Fault::find(pod, now)))),
            working => Some(State::Degraded { working, wanted }),
        }
    }

    /// A drain leaves most workloads short of a pod, so only one that serves nobody counts.
    fn state_in_stalled_run(&self, workload: &WorkloadName, pods: Option<&Pods<'_>>) -> Option<State> {
        let Input { facts, now, .. } = *self.input;
        let Some(pods) = pods else {
            // The step that holds a run has not read the controllers. A workload that was scaled to zero has no pod.
            let listed = &facts.workload_pods;
            let is_removed = listed.is_complete() && !listed.valid().any(|pod| pod.belongs_to(workload));
            return (!is_removed).then_some(State::Down(None));
        };

        if pods.lacks_primary {
            return Some(State::WithoutPrimary);
        }
        let fault = pods.failing(now).and_then(|pod| Fault::find(pod, now));
        (pods.working == 0 && pods.wanted != Some(0)).then_some(State::Down(fault))
    }
}

impl<'a> Pods<'a> {
    /// The pod that best explains the failure.
    fn failing(&self, now: jiff::Timestamp) -> Option<&'a Pod> {
        let failing = self.live.iter().copied().filter(|pod| !is_stable(pod, now));
        failing.min_by_key(|pod| (Fault::find(pod, now).is_none(), pod.is_ready()))
    }
}

/// A workload whose failing pod is on a node that is down. Nothing shows that the recorded event is still the cause.
fn as_effect_of(node: &Node, failure: Failure) -> Failure {
    Failure {
        since: node.condition("Ready").and_then(|ready| ready.last_transition),
        event: None,
        next: machines::inspection(node),
        accept: failure.accept.filter(|_| !matches!(failure.state, State::Degraded { .. })),
        is_effect: true,
        ..failure
    }
}

const fn kind_of(suspect: &Suspect<'_>) -> Option<HarmKind> {
    if let Record::Run { kind, .. } = suspect.record { Some(kind) } else { None }
}

fn name_of((namespace, kind, name): Key<'_>) -> WorkloadName {
    WorkloadName { namespace: namespace.to_owned(), kind: kind.to_owned(), name: name.to_owned() }
}

/// When the failure began, as far as that is known.
fn since(suspect: &Suspect<'_>, pod: Option<&Pod>) -> Option<Timestamp> {
    match suspect.record {
        // It has only the time of the acceptance.
        Record::Acceptance => None,
        // The run has not seen the beginning, and the pod may have worked until its reboot.
        Record::Run { .. } if suspect.since == suspect.run.and_then(|run| run.started) => {
            suspect.since.max(pod.and_then(readiness_changed))
        }
        _ => suspect.since,
    }
}

/// What happened before the failure.
fn event(suspect: &Suspect<'_>, pod: Option<&Pod>) -> Option<String> {
    match (&suspect.record, suspect.run, suspect.check) {
        (Record::Run { kind, .. }, Some(run), _) => Some(event_of_run(run, *kind, &suspect.workload, pod)),
        (Record::PostCheck, _, Some(check)) if check.after_shutdown => Some("the shutdown".to_owned()),
        (Record::PostCheck, _, Some(check)) if !check.rebooted.is_empty() => {
            Some(format!("{} rebooted", few(&check.rebooted)))
        }
        (Record::Shutdown, ..) => Some("the shutdown".to_owned()),
        _ => None,
    }
}

fn event_of_run(run: &RunRecord, kind: HarmKind, workload: &WorkloadName, pod: Option<&Pod>) -> String {
    let has_moved = match kind {
        HarmKind::Bystander => false,
        _ if workload.kind == "DaemonSet" => false,
        _ => pod.is_none_or(|pod| pod.node_name.as_deref() != Some(run.node.as_str())),
    };

    if run.has_rebooted && !(has_moved && run.has_drained) {
        format!("{} rebooted", run.node)
    } else if run.has_drained && has_moved {
        format!("{} was drained", run.node)
    } else {
        format!("the run of {}", run.node)
    }
}

//! Judges each recorded workload by its pods. One test ends every failure: the workload has all its pods, and each is stable.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::pods::Pods;
use super::records::{self, Record, Suspect};
use super::{Excuse, Failure, Input, Object, State, cause, machines, watch, way_back};
use crate::api::{NextStep, Phase, WorkloadName, accept_command, after};
use crate::command;
use crate::config::Settings;
use crate::facts::working::{Fault, is_stable, readiness_changed};
use crate::facts::{Facts, HarmKind, Node, Pod, RunRecord};
use crate::failures::host_data::was_moved_by_user;
use crate::gates::accepted::{covering, daemon_pods, working_daemon_pods};
use crate::gates::bystanders::has_only_standbys;
use crate::gates::other_pods::is_small_cluster;
use crate::gates::recovery::{self, Key, Workload};
use crate::text::{duration, few};

/// How long the record of a finished run counts if the pods cannot be read.
const UNCHECKED_SECONDS: i64 = 86_400;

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

        let mut suspects = Vec::new();
        for pod in facts.workload_pods.valid().filter(|pod| is_stuck(pod, now)) {
            let Some(name) = recovery::key_of_pod(pod, facts).map(name_of) else { continue };
            let has_worked = name.kind == "DaemonSet" || shutdown.workloads.of(&name.to_string()) > 0;
            if has_worked {
                suspects.push(Suspect::new(name, Record::Shutdown, Some(shutdown.since)));
            }
        }
        suspects
    }

    /// `None` if they were not read. A large cluster lists only the pods that its runs wait for.
    fn pods_of(&self, suspect: &Suspect<'_>) -> Option<Pods<'a>> {
        let (Input { facts, settings, now, .. }, name) = (*self.input, &suspect.workload);

        if name.kind == "DaemonSet" {
            let set = facts.daemon_sets.valid().find(|set| set.metadata.full_name() == name.full_name());
            return match set {
                Some(set) => Some(Pods {
                    live: daemon_pods(set, facts).into_values().collect(),
                    working: working_daemon_pods(set, facts, now),
                    ..Pods::none(name, Some(set.desired))
                }),
                None if facts.daemon_sets.is_complete() => Some(Pods::none(name, Some(0))),
                None => None,
            };
        }

        let is_listed = is_small_cluster(facts, settings) || kind_of(suspect).is_some_and(HarmKind::is_kept_current);
        if !is_listed {
            return None;
        }
        let all = self.workloads.as_ref()?;
        if name.kind == "Pod" {
            let live: Vec<&Pod> =
                facts.workload_pods.valid().filter(|pod| pod.metadata.full_name() == name.full_name()).collect();
            let working = live.iter().map(|pod| i64::from(is_stable(pod, now))).sum();
            return Some(Pods { live, working, ..Pods::none(name, None) });
        }

        let Some((key, workload)) = all.iter().find(|(key, _)| is_key_of(**key, name)) else {
            return Some(Pods::none(name, Workload::default().wanted(&name.kind)));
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
        let worked = match suspect.run {
            Some(run) if is_watched => watch::seconds_before_late_failure(run, suspect.since),
            _ => None,
        };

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
                let way_back = match (pod, suspect.run) {
                    (Some(pod), Some(run)) if kind != Some(HarmKind::Bystander) => {
                        way_back::next_step(name, pod, run, self.input)
                    }
                    _ => None,
                };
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
            event: if worked.is_some() { None } else { event(suspect, pod) },
            is_late: worked.is_some(),
            cause,
            details: pod.map_or_default(|pod| cause::details(name, pod, suspect.run, now)),
            accept: if accepted.is_some() { None } else { accept },
            accepted,
            next,
            stops_reboots,
            is_effect: false,
            record: Some(suspect.record.clone()),
        };

        let awaited = if is_measured { suspect.run.map(|run| run.node.as_str()) } else { None };
        let node = pod.and_then(|pod| pod.node_name.as_deref()).or(awaited).and_then(|name| facts.nodes.named(name));
        let has_moved = matches!(state, State::AwayFromData | State::LostAddress);
        Some(match node {
            Some(node) if node.is_down() && !has_moved => as_effect_of(node, failure),
            _ => failure,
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
            let is_away = pods.live.iter().any(|pod| is_displaced(pod, &run.node, facts, settings));
            return is_away.then_some(State::LostAddress);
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

/// A workload whose failing pod is on a node that is down. Nothing shows that the recorded event is still the cause.
fn as_effect_of(node: &Node, failure: Failure) -> Failure {
    Failure {
        since: node.condition("Ready").and_then(|ready| ready.last_transition),
        event: None,
        next: machines::inspection(node),
        accept: if matches!(failure.state, State::Degraded { .. }) { None } else { failure.accept },
        is_effect: true,
        ..failure
    }
}

/// Whether the pod has had its time to start, and still has no node or has a fault.
fn is_stuck(pod: &Pod, now: Timestamp) -> bool {
    let has_lasted = pod.metadata.created.is_some_and(|at| now >= after(at, Fault::LASTING_SECONDS));
    pod.is_live() && has_lasted && (pod.is_unscheduled() || Fault::find(pod, now).is_some())
}

/// Whether the pod is on another node than its `former` one, and no user has chosen that.
fn is_displaced(pod: &Pod, former: &str, facts: &Facts, settings: &Settings) -> bool {
    pod.node_name.as_deref().is_some_and(|node| node != former) && !was_moved_by_user(pod, former, facts, settings)
}

const fn kind_of(suspect: &Suspect<'_>) -> Option<HarmKind> {
    if let Record::Run { kind, .. } = suspect.record { Some(kind) } else { None }
}

fn name_of((namespace, kind, name): Key<'_>) -> WorkloadName {
    WorkloadName { namespace: namespace.to_owned(), kind: kind.to_owned(), name: name.to_owned() }
}

/// A record can lack the kind, which then matches any.
fn is_key_of((namespace, kind, name): Key<'_>, workload: &WorkloadName) -> bool {
    namespace == workload.namespace && name == workload.name && (workload.kind.is_empty() || kind == workload.kind)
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

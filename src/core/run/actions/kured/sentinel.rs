//! The sentinel file for a reboot that kured did not request. One short-lived pod creates it on the node, and another
//! removes it.
//!
//! The file content identifies the run. The file is created only if none exists, and removed only if it still has that
//! content, so the node's own reboot request is never touched.

use std::ops::ControlFlow::Continue;

use super::request;
use crate::api::v1alpha1::Sentinel;
use crate::api::{Action, Outcome, Phase, Time, Trigger, after};
use crate::facts::stop::LATE_CREATE_SECONDS;
use crate::facts::{Node, PodPhase};
use crate::kured::is_pod_of;
use crate::kured::{LockLocations, kured_container, sentinel_of};
use crate::run::actions::failure;
use crate::run::effect::{Effect, PodRole};
use crate::run::state::{FAST_POLL_SECONDS, OwnPod, POLL_SECONDS, Run};
use crate::run::transition::{Flow, back_out};

/// Directories that a reboot clears.
const VOLATILE: &[&str] = &["/run/", "/var/run/"];

impl<'a> Run<'a> {
    pub fn sentinel_pod_name(&self, remove: bool) -> String {
        format!("maint-{}-sentinel{}", self.name(), if remove { "-off" } else { "" })
    }

    fn sentinel_pod(&self, remove: bool) -> OwnPod<'a> {
        self.own_pod(&self.sentinel_pod_name(remove))
    }

    fn node_by_name(&self) -> Option<&'a Node> {
        self.input.facts.nodes.valid().find(|node| node.metadata.name == self.node_name())
    }

    fn mark(&self) -> String {
        format!("maint {}", self.uid())
    }
}

/// The host path of the sentinel that the target's kured reads, or why maint cannot create it.
pub fn host_path(run: &Run<'_>) -> Result<String, String> {
    if !run.input.settings.kured.sentinel.is_enabled() {
        return Err("kured needs a sentinel file, but the pod that creates it is not enabled: set \
             [kured.sentinel] enabled = true, or choose another action"
            .to_owned());
    }
    // Node pools can share a lock and differ in their sentinel: the DaemonSet with a pod on the target comes first.
    let pods = run.kured_pods().unwrap_or_default();
    let kureds = run.input.facts.daemon_sets.valid().filter_map(|set| Some((set, kured_container(set)?)));
    let (set, container) =
        kureds.min_by_key(|(set, _)| !pods.iter().any(|pod| is_pod_of(set, pod))).ok_or("no DaemonSet runs kured")?;
    sentinel_of(container).map_err(|why| format!("{why} (DaemonSet {})", set.metadata.full_name()))
}

/// Pending: why a reboot through kured cannot start, if so.
pub fn start_error(run: &Run<'_>, node: &Node) -> Option<String> {
    if run.action() != Ok(Action::Kured) {
        return None;
    }
    match run.locks() {
        LockLocations::NotInstalled => Some("kured is not installed: no DaemonSet runs it".to_owned()),
        // The gates report unreadable data.
        LockLocations::Unreadable(_) => None,
        // An unattended request waits instead, because kured may still request the reboot.
        LockLocations::Found(_)
            if run.trigger() == Trigger::Unattended || request::is_requested_by_kured(run, Some(node)) =>
        {
            None
        }
        LockLocations::Found(_) => host_path(run).err(),
    }
}

/// Pending: why a run must wait if kured has not queried maint and maint cannot create a sentinel. kured's annotation
/// may be stale, and the node would be drained for nothing.
pub fn unconfirmed_reason(run: &Run<'_>) -> Option<String> {
    if !run.uses_kured() || run.is_kured_request() || request::is_requested_by_kured(run, None) {
        return None;
    }
    let why = host_path(run).err()?;
    Some(match run.trigger() {
        Trigger::Manual => "no query has confirmed kured's annotation on the node yet".to_owned(),
        Trigger::Unattended => why,
    })
}

/// Acting, before kured's first query after the cordon: creates the sentinel. Continues once it exists or is not needed.
pub fn ensure_created(run: &mut Run<'_>, node: &Node) -> Flow {
    let Some(sentinel) = run.status.kured.as_ref().and_then(|kured| kured.sentinel.clone()) else {
        if run.is_kured_request() || request::is_requested_by_kured(run, None) {
            return Continue(());
        }
        let path = match host_path(run) {
            Ok(path) => path,
            // The run started based on kured's annotation, so wait for the query or the deadline.
            Err(_) if request::is_requested_by_kured(run, Some(node)) => return Continue(()),
            Err(why) => return back_out(Outcome::ActionNotStarted, Phase::Failed, why),
        };
        run.note(format!("creating kured's sentinel {path} on the node"));
        run.kured_mut().sentinel =
            Some(Sentinel { path, requested_at: Time::from(run.input.now), removed_at: Time::default() });
        return run.wait(0);
    };
    failure::back_out_on_failure(run, &run.sentinel_pod_name(false), "kured's sentinel could not be created")?;
    match run.sentinel_pod(false) {
        OwnPod::Unreadable => {}
        OwnPod::Found(pod) if pod.phase == PodPhase::Succeeded => return Continue(()),
        OwnPod::Found(_) => {
            run.status.message = format!("creating kured's sentinel {} on the node", sentinel.path);
        }
        OwnPod::Missing => {
            run.emit(Effect::CreateSentinelPod {
                name: run.sentinel_pod_name(false),
                node: run.node_name().to_owned(),
                path: sentinel.path,
                mark: run.mark(),
                wanted_on: Some(node.boot_id.clone()),
            });
        }
    }
    run.wait(FAST_POLL_SECONDS)
}

/// For a finished run: removes the sentinel and its pods. Returns true once they are gone.
pub fn ensure_removed(run: &mut Run<'_>, node: Option<&Node>) -> bool {
    let Some(sentinel) = run.status.kured.as_ref().and_then(|kured| kured.sentinel.clone()) else { return true };
    let (create_pod, remove_pod) = (run.sentinel_pod(false), run.sentinel_pod(true));
    if matches!(create_pod, OwnPod::Unreadable) || matches!(remove_pod, OwnPod::Unreadable) {
        run.requeue_in(FAST_POLL_SECONDS);
        return false;
    }
    if sentinel.removed_at.is_empty() {
        // A replacement Node object may be the same machine.
        match node.or_else(|| run.node_by_name()) {
            Some(node) if !(run.has_new_boot(node) && VOLATILE.iter().any(|at| sentinel.path.starts_with(at))) => {
                remove_file(run, &sentinel, &create_pod, &remove_pod);
                return false;
            }
            // The node is gone, or a reboot removed the file. A late pod checks the boot ID and does nothing.
            _ => run.status.kured.iter_mut().for_each(|kured| {
                if let Some(sentinel) = &mut kured.sentinel {
                    sentinel.removed_at = Time::from(run.input.now);
                }
            }),
        }
    }
    let mut left = false;
    for pod in [create_pod, remove_pod] {
        if let OwnPod::Found(pod) = pod {
            run.delete_pod(PodRole::Sentinel, &pod.metadata);
            left = true;
        }
    }
    if left {
        run.requeue_in(FAST_POLL_SECONDS);
    }
    !left
}

fn remove_file(run: &mut Run<'_>, sentinel: &Sentinel, create_pod: &OwnPod<'_>, remove_pod: &OwnPod<'_>) {
    run.set_pending_cleanup(&format!("removing kured's sentinel {} from the node", sentinel.path));
    run.requeue_in(FAST_POLL_SECONDS);
    if let OwnPod::Found(pod) = create_pod {
        // Delete this pod first, or it could create the file again.
        return run.delete_pod(PodRole::Sentinel, &pod.metadata);
    }
    match remove_pod {
        OwnPod::Found(pod) if pod.is_finished() => {
            if pod.phase == PodPhase::Failed {
                let (node, name) = (run.node_name(), &pod.metadata.name);
                let text = format!(
                    "cannot remove kured's sentinel {} from {node} (pod {name} failed): remove it manually, or \
                     kured will keep requesting a reboot",
                    sentinel.path
                );
                run.warn(&text);
                run.notify(run.messages().sentinel_left(&text));
            }
            let removed_at = Time::from(run.input.now);
            if let Some(sentinel) = run.kured_mut().sentinel.as_mut() {
                sentinel.removed_at = removed_at;
            }
            run.set_pending_cleanup("");
        }
        OwnPod::Found(_) | OwnPod::Unreadable => {}
        OwnPod::Missing => {
            let since = run.status.step_started_at.as_ref().and_then(Time::instant);
            if since.is_some_and(|since| run.input.now < after(since, LATE_CREATE_SECONDS)) {
                // The pod that creates the file may still appear.
                return run.requeue_in(POLL_SECONDS);
            }
            run.emit(Effect::CreateSentinelPod {
                name: run.sentinel_pod_name(true),
                node: run.node_name().to_owned(),
                path: sentinel.path.clone(),
                mark: run.mark(),
                wanted_on: None,
            });
        }
    }
}

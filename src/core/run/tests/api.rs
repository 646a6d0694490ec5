//! The fake API that applies effects, with preconditions, managed fields, evictions and fixed pod names.

use serde_json::json;

use super::world::{Pods, Scene, Scheduled, UID, later};
use crate::api::{SourceId, names};
use crate::drain::{Eviction, EvictionResponse, EvictionResult};
use crate::run::{Effect, FINALIZER, LockChange, NodeCleanup, Rejection};
use crate::run::{PodRole, Preflight};

impl Scene {
    /// Counts the rejections of one pod in a row, as the reconciler does.
    pub(super) fn reject(&mut self, pod: &str) -> String {
        let count = self.rejection.take().filter(|known| known.pod == pod).map_or(0, |known| known.count) + 1;
        self.rejection = Some(Rejection { pod: pod.to_owned(), message: "violates PodSecurity".to_owned(), count });
        "403".to_owned()
    }

    /// Applies an effect as the API server would.
    pub(super) fn perform(&mut self, effect: &Effect) -> Result<(), String> {
        if let Some(pod) = effect.created_pod().filter(|_| self.cluster.rejects_pods) {
            return Err(self.reject(pod));
        }
        match effect {
            Effect::AddFinalizer => {
                let maintenance = self.maintenance.as_mut().ok_or("no record")?;
                maintenance.metadata.finalizers.get_or_insert_default().push(FINALIZER.to_owned());
            }
            Effect::RemoveFinalizer => {
                let maintenance = self.maintenance.as_mut().ok_or("no record")?;
                maintenance.metadata.finalizers = None;
                if maintenance.metadata.deletion_timestamp.is_some() {
                    self.maintenance = None;
                }
            }
            Effect::KeepRun(changes) => {
                let maps = self.world.of(SourceId::ConfigMaps);
                let is_state = |map: &serde_json::Value| map["metadata"]["name"] == names::STATE_CONFIG_MAP;
                if !maps.iter().any(is_state) {
                    maps.push(json!({"metadata": {"name": names::STATE_CONFIG_MAP, "namespace": "maint"}, "data": {}}));
                }
                let data = maps.iter_mut().find(|map| is_state(map)).and_then(|map| map["data"].as_object_mut());
                let data = data.ok_or("no data")?;
                data.extend(changes.iter().map(|(key, text)| (key.clone(), json!(text))));
                data.retain(|_, text| !text.is_null());
            }
            Effect::Cordon { node, resource_version, owner } => {
                self.guard(node, resource_version)?;
                self.cordon(node, true, names::FIELD_MANAGER);
                self.annotate(node, names::ANNOTATION_OWNER, serde_json::to_string(owner).ok());
            }
            Effect::Uncordon { node, resource_version, cleanup } => {
                self.guard(node, resource_version)?;
                self.clean_up(node, cleanup);
                let line = self.node_line();
                assert_eq!(line, "cordoned by maint, owned", "removed a foreign cordon");
                self.assert_nothing_is_under_way();
                assert_eq!(self.owner().expect("an owner")["maintenance"], UID);
                self.cordon(node, false, names::FIELD_MANAGER);
                self.annotate(node, names::ANNOTATION_OWNER, None);
            }
            Effect::DropOwner { node, resource_version, cleanup } => {
                self.guard(node, resource_version)?;
                self.clean_up(node, cleanup);
                assert_eq!(self.owner().expect("an owner")["maintenance"], UID);
                self.annotate(node, names::ANNOTATION_OWNER, None);
            }
            Effect::MarkVerified { node, resource_version, boot_id, at } => {
                self.guard(node, resource_version)?;
                let proven = json!({"bootID": boot_id, "at": at.to_string()}).to_string();
                self.annotate(node, names::ANNOTATION_PROVEN, Some(proven));
            }
            Effect::Evict(evictions) => {
                for eviction in evictions {
                    self.evict(eviction);
                }
            }
            Effect::SetTolerations { name, tolerations, .. } => self.set_tolerations(name, tolerations)?,
            Effect::MoveLabel(change) => self.move_label(change, effect.as_str())?,
            Effect::CreateSentinelPod { name, path, wanted_on, .. } => {
                self.create_sentinel_pod(name, path, wanted_on.as_deref());
            }
            Effect::CreatePreflightPod { name, node, of } => {
                let status = match of {
                    Preflight::Host => self.examine_host(name)?,
                    Preflight::Canary => self.trial_status(name, node)?,
                    Preflight::Pull { .. } => self.cluster.pull_status.clone(),
                    _ => self.cluster.preflight_status.clone(),
                };
                let pod = json!({
                    "metadata": {"name": name, "namespace": of.namespace(&self.settings), "uid": format!("uid-{name}"),
                        "creationTimestamp": self.now,
                        "labels": {"maint.dev/action": "preflight", "app.kubernetes.io/managed-by": "maint"}},
                    "spec": {"nodeName": node}, "status": status,
                });
                let is_canary = of.namespace(&self.settings) == names::CANARY;
                self.world.of(if is_canary { SourceId::CanaryPods } else { SourceId::ActionPods }).push(pod.clone());
                self.world.of(SourceId::TargetPods).extend((node == super::world::TARGET).then_some(pod));
            }
            Effect::DeletePod { role: PodRole::Sentinel | PodRole::Preflight, uid, .. } => {
                for source in [SourceId::ActionPods, SourceId::CanaryPods, SourceId::TargetPods] {
                    self.world.of(source).retain(|pod| pod["metadata"]["uid"] != json!(uid));
                }
            }
            Effect::CreateCanaryPod { name, mark, .. } => self.create_canary(name, mark)?,
            Effect::DeletePod { role: PodRole::Canary, uid, .. } => self.delete_canary(uid),
            Effect::CreateHookJob(attempt) => self.create_hook_job(attempt),
            Effect::DeleteHookJob { name, .. } => self.delete_hook_job(name),
            Effect::CallHook(attempt) => self.call_hook(attempt),
            Effect::ExcludeFromLoadBalancers { node, resource_version } => {
                self.guard(node, resource_version)?;
                self.label_excluded(Some(names::LABEL_EXCLUDED.1));
                self.annotate(node, names::ANNOTATION_EXCLUDED, Some("true".to_owned()));
            }
            Effect::IncludeInLoadBalancers { node, resource_version, removes_label } => {
                self.guard(node, resource_version)?;
                if *removes_label {
                    self.label_excluded(None);
                }
                self.annotate(node, names::ANNOTATION_EXCLUDED, None);
            }
            Effect::SetLock(set) => {
                Self::assert_lock_change_is_allowed(set);
                let found = self.world.of(SourceId::DaemonSets).iter_mut().find(|workload| {
                    (&workload["metadata"]["namespace"], &workload["metadata"]["name"])
                        == (&json!(set.namespace), &json!(set.name))
                });
                let annotations = &mut found.ok_or("404")?["metadata"]["annotations"];
                if annotations[&set.key] != json!(set.before) {
                    return Err("422".to_owned());
                }
                annotations[&set.key] = json!(set.after);
                if set.after.is_none() {
                    annotations.as_object_mut().ok_or("no annotations")?.remove(&set.key);
                }
            }
            Effect::CreateActionPod { name, node, boot_id } => self.create_action_pod(name, node, boot_id),
            Effect::DeletePod { role: PodRole::Action, uid, .. } => {
                self.world.of(SourceId::ActionPods).retain(|pod| pod["metadata"]["uid"] != json!(uid));
            }
        }
        Ok(())
    }

    /// Asserts that another holder's entry is never overwritten. Only one flag of kured's own entry may change.
    fn assert_lock_change_is_allowed(set: &crate::run::SetLock) {
        let read = |text: &Option<String>| -> Option<serde_json::Value> {
            text.as_ref().map(|text| serde_json::from_str(text).expect("a lock that can be read"))
        };
        let entries = |text: &Option<String>| -> Vec<serde_json::Value> {
            match read(text) {
                None => Vec::new(),
                Some(lock) => lock["locks"].as_array().cloned().unwrap_or_else(|| vec![lock]),
            }
        };
        let (before, after) = (entries(&set.before), entries(&set.after));
        let is_own = |entry: &serde_json::Value| entry["maint"]["maintenance"] == UID;
        match set.why {
            LockChange::Take => {
                assert!(after.starts_with(&before) && after.len() > before.len(), "{set:?}");
                assert!(after.iter().skip(before.len()).all(is_own), "{set:?}");
            }
            LockChange::Release => {
                assert!(before.iter().any(is_own), "{set:?}");
                assert_eq!(after, before.into_iter().filter(|entry| !is_own(entry)).collect::<Vec<_>>());
            }
            LockChange::KeepCordon => {
                let expected = before.into_iter().map(|mut entry| {
                    if entry["nodeID"] == super::world::TARGET {
                        entry["metadata"]["unschedulable"] = json!(true);
                    }
                    entry
                });
                assert_eq!(after, expected.collect::<Vec<_>>());
            }
        }
    }

    fn clean_up(&mut self, node: &str, cleanup: &NodeCleanup) {
        if cleanup.clears_request {
            self.annotate(node, names::ANNOTATION_REBOOT_REQUESTED, None);
        }
        for (key, value) in &cleanup.labels {
            self.find(node).expect("a node")["metadata"]["labels"][key] = json!(value);
        }
    }

    fn guard(&mut self, node: &str, version: &str) -> Result<(), String> {
        if self.cluster.writes_fail {
            return Err("403".to_owned());
        }
        let node = self.find(node).ok_or("404")?;
        if node["metadata"]["resourceVersion"] == version { Ok(()) } else { Err("409".to_owned()) }
    }

    fn evict(&mut self, eviction: &Eviction) {
        let now = self.now;
        let mode = self.cluster.pods;
        let pods = self.world.of(SourceId::TargetPods);
        let index = pods.iter().position(|pod| pod["metadata"]["uid"] == eviction.uid.as_str());
        let response = match (mode, index) {
            (_, None) => EvictionResponse::Gone,
            (Pods::GoAtOnce, Some(index)) => {
                pods.remove(index);
                EvictionResponse::Accepted
            }
            (Pods::GoAfter(seconds), Some(index)) => {
                let due = later(now, seconds);
                pods[index]["metadata"]["deletionTimestamp"] = json!(due.to_string());
                let number = eviction.name.rsplit('-').next().and_then(|number| number.parse().ok());
                self.scheduled.push((due, Scheduled::PodGone(number.expect("a number"))));
                EvictionResponse::Accepted
            }
            (Pods::Forbidden, Some(_)) => EvictionResponse::Forbidden { message: "forbidden".to_owned() },
            (Pods::Stay, Some(_)) => {
                let message = "Cannot evict pod as it would violate the pod's disruption budget.".to_owned();
                EvictionResponse::RefusedByBudget { budget: None, message, retry_after_seconds: None }
            }
        };
        self.responses.record(EvictionResult { eviction: eviction.clone(), response, at: now });
    }

    fn create_action_pod(&mut self, name: &str, node: &str, boot_id: &str) {
        if self.world.of(SourceId::ActionPods).iter().any(|pod| pod["metadata"]["name"] == name) {
            return;
        }
        let boot = self.find(node).map(|node| node["status"]["nodeInfo"]["bootID"].clone());
        self.pods_created.push(boot_id.to_owned());
        self.world.of(SourceId::ActionPods).push(json!({
            "metadata": {"name": name, "namespace": "maint-actions", "uid": format!("uid-{name}"), "creationTimestamp": self.now,
                "labels": {"app.kubernetes.io/managed-by": "maint"}},
            "spec": {"nodeName": node}, "status": {"phase": "Running"},
        }));
        if boot == Some(json!(boot_id)) {
            self.start_action();
        }
    }
}

//! The life cycle that all pods of a run share: how one is found, and how and when it is deleted.

use super::Run;
use crate::api::Action;
use crate::facts::{CanaryPod, Item, Listed, Metadata, Observation, Pod, Source as _};
use crate::run::effect::{Effect, PodRole};

/// The state of a pod that the run creates.
pub enum OwnPod<'a, T = Pod> {
    /// The pod is unreadable or malformed.
    Unreadable,
    /// The pod does not exist.
    Missing,
    /// The pod exists.
    Found(&'a T),
}

// A derived implementation would require the pod itself to be `Copy`.
impl<T> Copy for OwnPod<'_, T> {}

impl<T> Clone for OwnPod<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<'a> Run<'a> {
    /// The action pod of this run.
    pub fn action_pod(&self) -> OwnPod<'a> {
        if self.action() == Ok(Action::Pod) { self.own_pod(&self.action_pod_name()) } else { OwnPod::Missing }
    }

    pub fn action_pod_name(&self) -> String {
        format!("maint-{}", self.name())
    }

    /// A pod in the namespace of the privileged pods.
    pub fn own_pod(&self, name: &str) -> OwnPod<'a> {
        let pods = &self.input.facts.action_pods;
        if matches!(pods, Observation::Absent { .. }) {
            return OwnPod::Missing;
        }
        self.find_pod(pods, Pod::ACTIONS.max_age_seconds, name, |pod| pod.metadata.name == name)
    }

    /// A pod in the namespace of the unprivileged pods.
    pub fn unprivileged_pod(&self, name: &str) -> OwnPod<'a, CanaryPod> {
        let pods = &self.input.facts.canary_pods;
        self.find_pod(pods, CanaryPod::SPEC.max_age_seconds, name, |pod| pod.metadata.name == name)
    }

    /// The pod of a current list that `is_it` selects. A malformed object of this name may be that pod.
    pub fn find_pod<T>(
        &self,
        listed: &'a Listed<T>,
        max_age_seconds: i64,
        name: &str,
        is_it: impl Fn(&T) -> bool,
    ) -> OwnPod<'a, T> {
        let Some(pods) = self.current(listed, max_age_seconds) else { return OwnPod::Unreadable };
        let found = pods.iter().find_map(|item| match item {
            Item::Valid(pod) if is_it(pod) => Some(OwnPod::Found(pod)),
            Item::Malformed(malformed) if malformed.object.is_named(name) => Some(OwnPod::Unreadable),
            _ => None,
        });
        found.unwrap_or(OwnPod::Missing)
    }

    /// Deletes a pod, unless it is terminating already.
    pub fn delete_pod(&mut self, role: PodRole, pod: &Metadata) {
        if pod.deletion_timestamp.is_none() {
            let (namespace, name, uid) = (pod.namespace.clone(), pod.name.clone(), pod.uid.clone());
            self.emit(Effect::DeletePod { role, namespace, name, uid });
        }
    }

    /// Whether this step enters a phase. It then does nothing else, because its reads are those of the earlier phase.
    pub fn enters_phase(&self) -> bool {
        self.status.phase != self.input.maintenance.phase()
    }
}

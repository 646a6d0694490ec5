//! Judges a claim by evidence that a tenant cannot create.

use std::collections::BTreeSet;

use super::candidates::candidates;
use super::{Claim, Component, Stage, is_trusted_by_name};
use crate::api::SourceId;
use crate::config::Settings;
use crate::facts::rbac::Power;
use crate::facts::{DaemonSet, Facts, FailureKind, Item, Listed, Observation, Pod, PodPhase};
use crate::kured::container_of;

/// The name of a role and of a binding that every API server with RBAC creates.
const CLUSTER_ADMIN: &str = "cluster-admin";

/// Whether a claim holds.
pub type Verdict = Result<bool, Missing>;

/// Why a claim could not be judged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Missing {
    /// This source must be read first: the bindings, the roles, or the pods of the claim's namespace.
    NotRead(SourceId),
    /// A read failed, and may succeed later.
    Failed(FailureKind, String),
}

impl Missing {
    pub(super) fn failure(&self) -> (FailureKind, String) {
        match self {
            Self::NotRead(source) => (FailureKind::Partial, format!("{source} were not read")),
            Self::Failed(kind, detail) => (*kind, detail.clone()),
        }
    }
}

/// Judges a claim in a live cluster. `pods` are those of its namespace.
pub fn judge(claim: &Claim, facts: &Facts, pods: &Listed<Pod>, settings: &Settings, stage: Stage) -> Verdict {
    Evidence { facts, pods, is_saved: false, has_security_contexts: true }.judge(claim, settings, stage)
}

pub(super) struct Evidence<'a> {
    facts: &'a Facts,
    pods: &'a Listed<Pod>,
    is_saved: bool,
    has_security_contexts: bool,
}

impl<'a> Evidence<'a> {
    pub(super) const fn of_dump(facts: &'a Facts, has_security_contexts: bool) -> Self {
        Self { facts, pods: &facts.target_pods, is_saved: true, has_security_contexts }
    }

    pub(super) fn judge(&self, claim: &Claim, settings: &Settings, stage: Stage) -> Verdict {
        let (facts, namespace) = (self.facts, &claim.namespace);
        let on_host = |controls: &[&str]| self.runs_with(claim, stage, controls);
        match (claim.component, self.power(namespace)?) {
            (_, Some(Power::Writes)) => Ok(true),
            // kube-router only reads Nodes, and a DNS cache needs no permission.
            (Component::NetworkAgent, None | Some(Power::ReadsNodes)) => on_host(&["privileged", "hostNetwork"]),
            (Component::NodeService | Component::Malformed, _) => {
                on_host(&["privileged", "hostNetwork", "hostPID", "hostPath"])
            }
            // Only its binding tells a Job of helm-controller from a copy. Anyone can write an owner reference.
            (_, Some(_)) | (Component::Chart, None) => Ok(false),
            // The built-in roles allow no Plan, and only a Plan with a status is valid.
            (Component::Upgrade, None)
                if facts.upgrade_plans.valid().any(|plan| plan.metadata.namespace == *namespace) =>
            {
                Ok(true)
            }
            // An upgrade Job can outlive its Plan.
            (Component::Kured | Component::Upgrade, None) => on_host(&["privileged", "hostPID"]),
            // An operator has no privileges, so it counts unless another one has a better claim.
            (Component::Operator(_), None) => {
                let mut others = candidates(facts, stage).into_iter().map(|other| other.claim);
                Ok(self.is_known(namespace, settings)
                    || !others
                        .any(|other| other.component == claim.component && self.is_known(&other.namespace, settings)))
            }
        }
    }

    /// Whether the name of the namespace or a webhook vouches for an operator in it.
    fn is_known(&self, namespace: &str, settings: &Settings) -> bool {
        is_trusted_by_name(namespace, settings) || self.serves_webhook(namespace)
    }

    /// The items of a list, or `None` if the input cannot provide them.
    fn read<T>(&self, source: SourceId, listed: &'a Listed<T>) -> Result<Option<&'a [Item<T>]>, Missing> {
        match listed {
            Observation::Known { value, .. } => Ok(Some(value)),
            Observation::Absent { .. } | Observation::Failed { kind: FailureKind::Forbidden, .. } => Ok(None),
            _ if self.is_saved => Ok(None),
            Observation::Failed { kind, detail, .. } => Err(Missing::Failed(*kind, detail.clone())),
            Observation::NotQueried => Err(Missing::NotRead(source)),
        }
    }

    /// Whether a list has all bindings or all roles. A dump may have only selected ones, such as maint's own.
    fn is_complete<T>(
        &self,
        source: SourceId,
        listed: &'a Listed<T>,
        name: fn(&T) -> &String,
    ) -> Result<bool, Missing> {
        let Some(items) = self.read(source, listed)? else { return Ok(false) };
        let is_whole = items
            .iter()
            .any(|item| !self.is_saved || matches!(item, Item::Valid(object) if name(object) == CLUSTER_ADMIN));
        Ok(is_whole && items.iter().all(|item| matches!(item, Item::Valid(_))))
    }

    /// The most that a service account of the namespace may do in the entire cluster, or `None` if that cannot be read.
    fn power(&self, namespace: &str) -> Result<Option<Power>, Missing> {
        let Facts { cluster_role_bindings: bindings, cluster_roles: roles, .. } = self.facts;
        let has_bindings = self.is_complete(SourceId::ClusterRoleBindings, bindings, |binding| &binding.name)?;
        let own = bindings.valid().filter(|binding| binding.namespaces.contains(namespace));
        let bound: BTreeSet<&str> = own.map(|binding| binding.role.as_str()).collect();
        if bound.contains(CLUSTER_ADMIN) {
            return Ok(Some(Power::Writes));
        }
        let has_roles = bound.is_empty() || self.is_complete(SourceId::ClusterRoles, roles, |role| &role.name)?;
        let powers = roles.valid().filter(|role| bound.contains(role.name.as_str())).map(|role| role.power);
        let power = powers.max().unwrap_or(Power::Ordinary);
        Ok((power == Power::Writes || (has_bindings && has_roles)).then_some(power))
    }

    /// Whether a kubelet has accepted a pod of the claim's objects that violates one of these controls of the Pod
    /// Security Standards. Its creator has access to the node anyway. The pod need not be healthy.
    fn runs_with(&self, claim: &Claim, stage: Stage, controls: &[&str]) -> Verdict {
        // With no evidence either way, ignoring a real component would be the worse mistake.
        let Some(items) = self.read(SourceId::DaemonPods, self.pods)? else { return Ok(true) };
        let owners = candidates(self.facts, stage).into_iter().filter(|candidate| candidate.claim == *claim);
        let owners: BTreeSet<String> = owners.map(|candidate| candidate.name).collect();
        Ok(items.iter().any(|item| {
            let Item::Valid(pod) = item else { return false };
            pod.metadata.namespace == claim.namespace
                && pod.controller.as_ref().is_some_and(|owner| owners.contains(&owner.name))
                && (pod.phase == PodPhase::Running || pod.started.is_some())
                && (pod.violations.has_any_at_baseline(controls) || self.hides_privileges(pod))
        }))
    }

    /// Whether a dump may have left out the pod's privileges. An old snapshot has none. For a pod that was trimmed by
    /// other means, the host paths of kured's template speak.
    fn hides_privileges(&self, pod: &Pod) -> bool {
        !self.has_security_contexts
            || (self.is_saved
                && pod.violations.may_be_incomplete
                && self.facts.daemon_sets.valid().any(|set| mounts_host_in(set, pod)))
    }

    /// Whether a webhook configuration, which is cluster-scoped, names a Service in the namespace.
    fn serves_webhook(&self, namespace: &str) -> bool {
        self.facts.fail_closed_webhooks().any(|webhook| webhook.namespace == namespace)
    }
}

/// Whether this is the pod's DaemonSet, and runs a kured that mounts a host path.
fn mounts_host_in(set: &DaemonSet, pod: &Pod) -> bool {
    let Some(kured) = container_of(&set.containers) else { return false };
    kured.mounts.iter().any(|mount| mount.host_path.is_some()) && !set.pods_by_node([pod].into_iter()).is_empty()
}

//! Finds the objects that resemble a cluster component, in any namespace.

use std::fmt;

use super::Claim;
use crate::api::SourceId;
use crate::api::names::ANNOTATION_KURED_LOCK;
use crate::facts::upgrade::Plan;
use crate::facts::{DaemonSet, Facts, Item, Job, Listed, Metadata, Observation, Source, longhorn, network};
use crate::gates;
use crate::kured::{Flag, Flags, container_of};

/// What an object resembles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Component {
    /// kured, or a DaemonSet with its lock.
    Kured,
    /// The agent of a network plugin.
    NetworkAgent,
    /// A CSI node plugin, a DaemonSet of Longhorn, the DNS cache or the Service proxy.
    NodeService,
    /// A Plan or Job of system-upgrade-controller.
    Upgrade,
    /// A Job of helm-controller.
    Chart,
    /// The operator of this name.
    Operator(&'static str),
    /// A malformed DaemonSet or Job, which may be anything.
    Malformed,
}

impl fmt::Display for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match *self {
            Self::Kured => "kured",
            Self::NetworkAgent => "network agent",
            Self::NodeService => "node service",
            Self::Upgrade => "node upgrade",
            Self::Chart => "chart installation",
            Self::Operator(name) => name,
            Self::Malformed => "malformed",
        })
    }
}

/// The lists to separate. A reader separates each list once, before it selects anything by it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// DaemonSets, Plans and Jobs.
    Components,
    /// The same for a response to kured, which seeks no evidence for other components.
    Kured,
    /// The ReplicaSets and pods of operators, which are follow-ups.
    Operators,
}

/// An object that resembles a component.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) source: SourceId,
    pub(super) kind: &'static str,
    pub(super) name: String,
    pub(super) claim: Claim,
    pub(super) is_untrusted: bool,
}

pub(super) fn candidates(facts: &Facts, stage: Stage) -> Vec<Candidate> {
    let mut found = Found(Vec::new());
    if stage == Stage::Operators {
        let cnpg = Component::Operator(crate::facts::cnpg::OPERATOR);
        found.add(SourceId::CnpgOperators, &facts.cnpg_operators, Some(cnpg), |set| {
            gates::resembles_cnpg_operator(set).then_some((&set.metadata, cnpg))
        });
        found.add(SourceId::OtherPods, &facts.other_pods, None, |pod| {
            Some((&pod.metadata, Component::Operator(gates::resembled_operator(pod)?)))
        });
        return found.0;
    }
    let lock_keys = lock_keys(facts.daemon_sets.valid());
    found.add(SourceId::DaemonSets, &facts.daemon_sets, Some(Component::Malformed), |set| {
        Some((&set.metadata, of_daemon_set(set, &lock_keys)?))
    });
    found.add(SourceId::UpgradePlans, &facts.upgrade_plans, Some(Component::Upgrade), |plan| {
        Some((&plan.metadata, Component::Upgrade))
    });
    found.add(SourceId::Jobs, &facts.jobs, Some(Component::Malformed), |job| {
        Some((&job.metadata, of_job(job, &facts.upgrade_plans)?))
    });
    if stage == Stage::Kured {
        found.0.retain(|candidate| matches!(candidate.claim.component, Component::Kured | Component::Malformed));
    }
    found.0
}

/// The annotations in which kured, or anything that resembles it, keeps a lock.
fn lock_keys<'a>(sets: impl Iterator<Item = &'a DaemonSet>) -> Vec<String> {
    let containers = sets.filter_map(|set| container_of(&set.containers));
    let configured = containers.filter_map(|kured| Flags::from_container(kured, None).text(Flag::LockAnnotation).ok());
    configured.chain([ANNOTATION_KURED_LOCK.to_owned()]).collect()
}

/// A DaemonSet that resembles several components is judged as the one that needs the most evidence.
fn of_daemon_set(set: &DaemonSet, lock_keys: &[String]) -> Option<Component> {
    let has_lock = lock_keys.iter().any(|key| set.metadata.annotations.contains_key(key));
    if container_of(&set.containers).is_some() || has_lock {
        Some(Component::Kured)
    } else if network::resembled_plugin(set).is_some() {
        Some(Component::NetworkAgent)
    } else if gates::resembles_node_service(set) || set.metadata.name == longhorn::MANAGER {
        Some(Component::NodeService)
    } else {
        None
    }
}

fn of_job(job: &Job, plans: &Listed<Plan>) -> Option<Component> {
    let may_have_plans = !matches!(plans, Observation::Absent { .. } | Observation::NotQueried);
    if !job.is_in_progress() {
        None
    } else if may_have_plans && gates::resembles_upgrade_job(job, plans) {
        Some(Component::Upgrade)
    } else if gates::resembles_helm_job(job) {
        Some(Component::Chart)
    } else {
        None
    }
}

struct Found(Vec<Candidate>);

impl Found {
    /// Adds the candidates of a list. Its malformed objects resemble `malformed`.
    fn add<'a, T: Source>(
        &mut self,
        source: SourceId,
        listed: &'a Listed<T>,
        malformed: Option<Component>,
        resembles: impl Fn(&'a T) -> Option<(&'a Metadata, Component)>,
    ) {
        self.0.extend(listed.known().into_iter().flatten().filter_map(|item| {
            let (namespace, name, component, is_untrusted) = match item {
                Item::Valid(object) => {
                    let (metadata, component) = resembles(object)?;
                    (&metadata.namespace, &metadata.name, component, metadata.is_untrusted)
                }
                Item::Malformed(problem) => {
                    (problem.object.namespace.as_ref()?, problem.object.name.as_ref()?, malformed?, false)
                }
            };
            let claim = Claim { namespace: namespace.clone(), component };
            Some(Candidate { source, kind: T::SPEC.kind, name: name.clone(), claim, is_untrusted })
        }));
    }
}

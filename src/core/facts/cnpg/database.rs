//! A CloudNativePG cluster together with its pods.

use super::Cluster;
use crate::api::SourceId;
use crate::facts::{Facts, Item, Listed, Metadata, Observation, Pod, Source as _};

/// The label with which a pod names its cluster.
const CLUSTER_LABEL: &str = "cnpg.io/cluster";
/// The labels of a cluster's pods that are not instances.
const OTHER_ROLES: [&str; 2] = ["cnpg.io/jobRole", "cnpg.io/poolerName"];

/// The name of the cluster to which the pod belongs, also as a pooler or a Job.
pub fn cluster_of(pod: &Pod) -> Option<&str> {
    pod.metadata.labels.get(CLUSTER_LABEL).map(String::as_str)
}

/// The name of the cluster that controls the pod as one of its instances.
pub fn instance_of(pod: &Pod) -> Option<&str> {
    let cluster = cluster_of(pod)?;
    if may_be_instance(pod) && pod.is_controlled_by(Cluster::SPEC.kind) { Some(cluster) } else { None }
}

fn is_instance(pod: &Pod, cluster: &Cluster) -> bool {
    let Metadata { namespace, name, .. } = &cluster.metadata;
    [namespace.as_str(), ""].contains(&pod.metadata.namespace.as_str())
        && (pod.metadata.name == cluster.current_primary || cluster_of(pod) == Some(name))
        && may_be_instance(pod)
}

fn may_be_instance(pod: &Pod) -> bool {
    !pod.is_finished() && !OTHER_ROLES.iter().any(|label| pod.metadata.labels.contains_key(label))
}

/// The role by which the Services select an instance. Versions before 1.19 use the label `role`.
pub fn role(pod: &Pod) -> Option<&str> {
    ["cnpg.io/instanceRole", "role"].iter().find_map(|key| pod.metadata.labels.get(key)).map(String::as_str)
}

/// Whether the Service for writes selects the instance.
pub fn has_primary_role(pod: &Pod) -> bool {
    role(pod) == Some("primary")
}

/// Whether a pod or its controller has the operator's label.
pub fn is_operator(metadata: &Metadata) -> bool {
    metadata.labels.get("app.kubernetes.io/name").is_some_and(|name| name == super::OPERATOR)
}

/// Whether the pod runs the operator or one of its plugins. The operator reconciles no cluster whose plugin is down.
pub fn is_part_of_operator(pod: &Pod, facts: &Facts) -> bool {
    let slices = facts.cnpg_plugins.valid().filter(|slice| {
        slice.metadata.namespace == pod.metadata.namespace && slice.metadata.labels.contains_key(super::PLUGIN_LABEL)
    });
    let mut names = slices.flat_map(|slice| &slice.endpoints).filter_map(|endpoint| endpoint.target_name.as_ref());
    is_operator(&pod.metadata) || names.any(|name| *name == pod.metadata.name)
}

/// A cluster and its instances.
#[derive(Debug, Clone)]
pub struct Database<'a> {
    /// The Cluster.
    pub cluster: &'a Cluster,
    /// Its instances, including terminating ones.
    pub instances: Vec<&'a Pod>,
}

impl<'a> Database<'a> {
    /// Selects the instances from these pods. Without the label, the primary is matched by name. A pod without a
    /// namespace matches any namespace.
    pub fn new(cluster: &'a Cluster, pods: impl IntoIterator<Item = &'a Pod>) -> Self {
        Self { cluster, instances: pods.into_iter().filter(|pod| is_instance(pod, cluster)).collect() }
    }

    /// The clusters that were read.
    pub fn all(facts: &'a Facts) -> impl Iterator<Item = Self> {
        facts.cnpg_clusters.valid().map(|cluster| Self::new(cluster, facts.cnpg_pods.valid()))
    }

    /// Looks up a cluster. `None` if it is known not to exist. Fails with the source that could not be read in full.
    pub fn named(facts: &'a Facts, namespace: &str, name: &str) -> Result<Option<Self>, SourceId> {
        let mut clusters = facts.cnpg_clusters.valid();
        match clusters.find(|cluster| cluster.metadata.namespace == namespace && cluster.metadata.name == name) {
            Some(cluster) if is_whole(&facts.cnpg_pods, namespace) => {
                Ok(Some(Self::new(cluster, facts.cnpg_pods.valid())))
            }
            Some(_) => Err(SourceId::CnpgPods),
            None if matches!(facts.cnpg_clusters, Observation::Absent { .. }) => Ok(None),
            None if is_whole(&facts.cnpg_clusters, namespace) => Ok(None),
            None => Err(SourceId::CnpgClusters),
        }
    }

    /// The cluster that controls the pod, if the pod is an instance. See [`Self::named`].
    pub fn for_pod(facts: &'a Facts, pod: &Pod) -> Result<Option<Self>, SourceId> {
        instance_of(pod).map_or(Ok(None), |name| Self::named(facts, &pod.metadata.namespace, name))
    }

    /// Whether the Cluster's status names the pod as its primary.
    pub fn is_primary(&self, pod: &Pod) -> bool {
        pod.metadata.name == self.cluster.current_primary
    }

    /// The pod that the Cluster's status names as its primary.
    pub fn primary(&self) -> Option<&'a Pod> {
        self.instances.iter().copied().find(|pod| self.is_primary(pod))
    }

    /// The other instances.
    pub fn standbys(&self) -> impl Iterator<Item = &'a Pod> {
        self.instances.iter().copied().filter(|pod| !self.is_primary(pod))
    }

    /// Whether the primary is on the node.
    pub fn has_primary_on(&self, node: &str) -> bool {
        self.primary().is_some_and(|pod| pod.node_name.as_deref() == Some(node))
    }

    /// The instance that accepts writes.
    ///
    /// A primary shuts down when another one becomes the target. The new one is reachable only once the operator has
    /// labeled it, and in a failover the two names can be equal although no instance has the role.
    pub fn serving_primary(&self) -> Option<&'a Pod> {
        self.primary().filter(|pod| !self.cluster.is_switching() && pod.is_ready() && has_primary_role(pod))
    }

    /// Whether a standby shares the primary's node. The operator does not switch over until it has left.
    pub fn has_standby_beside_primary(&self) -> bool {
        self.standbys().any(|pod| pod.node_name.as_deref().is_some_and(|node| self.has_primary_on(node)))
    }

    /// Whether commits wait because too few of the standbys that pass this test are Ready.
    pub fn lacks_synchronous_standbys(&self, is_up: impl Fn(&Pod) -> bool) -> bool {
        let ready: i64 = self.standbys().map(|pod| i64::from(pod.is_ready() && is_up(pod))).sum();
        ready < self.cluster.required_standbys
    }

    /// The number of ready instances. The status is stale while the operator is down, so it never outweighs a pod that
    /// is not Ready.
    pub fn ready_instances(&self) -> i64 {
        let (reported, listed) =
            (self.cluster.ready_instances, i64::try_from(self.instances.len()).unwrap_or(i64::MAX));
        let unready: i64 = self.instances.iter().map(|pod| i64::from(!pod.is_ready())).sum();
        // Gate `databases` reports a status that counts more instances than there are pods.
        reported.min(listed.max(reported) - unready)
    }

    /// Whether every instance has a pod.
    pub fn has_all_pods(&self) -> bool {
        i64::try_from(self.instances.len()).is_ok_and(|pods| pods >= self.cluster.instances)
    }

    /// The standbys on the node of another instance. One instance of each node is left out, the primary if it is there.
    pub fn surplus_standbys(&self) -> Vec<&'a Pod> {
        let mut nodes: Vec<&str> = self.primary().and_then(|pod| pod.node_name.as_deref()).into_iter().collect();
        let mut found = Vec::new();
        for (pod, node) in self.standbys().filter_map(|pod| Some((pod, pod.node_name.as_deref()?))) {
            if nodes.contains(&node) {
                found.push(pod);
            }
            nodes.push(node);
        }
        found
    }
}

/// Whether a list was read, and has no malformed object that may be in this namespace.
fn is_whole<T>(listed: &Listed<T>, namespace: &str) -> bool {
    let Some(items) = listed.known() else { return false };
    !items.iter().any(|item| matches!(item, Item::Malformed(one) if one.object.may_be_in(namespace)))
}

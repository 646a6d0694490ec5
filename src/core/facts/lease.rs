//! Leases. Each kubelet renews its Lease every ten seconds, and a component's Lease shows whether it is alive.

use jiff::Timestamp;

use super::source::{Namespaces, Source, SourceSpec};
use super::{Facts, Fields, Malformed, Metadata};
use crate::api::SourceId;
use crate::config::Settings;

/// A Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lease {
    /// Name and namespace: in `kube-node-lease` the name is the node's.
    pub metadata: Metadata,
    /// `spec.holderIdentity`; empty when released.
    pub holder: String,
    /// `spec.renewTime`; none before the first renewal.
    pub renew_time: Option<Timestamp>,
    /// The latest time in `metadata.managedFields`: when the Lease last changed, by the API server's clock.
    pub written: Option<Timestamp>,
    /// `spec.leaseDurationSeconds`.
    pub duration_seconds: Option<i64>,
}

/// What maint's Lease says about its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Leadership<'a> {
    /// The replica with this identity renews the Lease.
    Held(&'a str),
    /// The Lease was just released. Another replica takes it within seconds.
    Changing,
    /// No replica renews it.
    Vacant,
}

impl Lease {
    /// Namespace of the kubelets' leases.
    pub const NODE_NAMESPACE: &'static str = "kube-node-lease";

    /// The leader. As in the election, a renewal lasts for the longer of the Lease's and the configured duration.
    pub fn leader(&self, settings: &Settings, now: Timestamp) -> Leadership<'_> {
        self.leader_within(settings.election.lease_seconds.into(), now)
    }

    /// Like [`Self::leader`], with `seconds` in place of the configured duration.
    pub fn leader_within(&self, seconds: i64, now: Timestamp) -> Leadership<'_> {
        let limit = self.duration_seconds.unwrap_or_default().max(seconds);
        if self.renew_time.is_none_or(|renewed| now.duration_since(renewed).as_secs() > limit) {
            Leadership::Vacant
        } else if self.holder.is_empty() {
            Leadership::Changing
        } else {
            Leadership::Held(&self.holder)
        }
    }
}

impl Facts {
    /// The node of the leader's pod, if there is a leader and maint's own pods show it.
    pub fn leader_node(&self, lease: &Lease, settings: &Settings, now: Timestamp) -> Option<&str> {
        let Leadership::Held(identity) = lease.leader(settings, now) else { return None };
        // The identity is the name of the pod, `_` and a random suffix.
        let (name, _) = identity.rsplit_once('_')?;
        self.own_pods.valid().find(|pod| pod.metadata.name == name)?.node_name.as_deref()
    }
}

impl Source for Lease {
    const SPEC: SourceSpec = SourceSpec {
        id: SourceId::Leases,
        group: "coordination.k8s.io",
        version: "v1",
        kind: "Lease",
        resource: "leases",
        namespaces: Namespaces::These(&["kube-node-lease", "kube-system"]),
        label_selector: None,
        max_age_seconds: 30,
        built_in: true,
    };

    fn decode(root: &Fields<'_>) -> Result<Self, Malformed> {
        let spec = root.object_or_empty("spec")?;
        // It only explains a stale Lease, so an invalid entry does not make the Lease unreadable.
        let writes = root.object("metadata")?.objects("managedFields").unwrap_or_default();
        Ok(Self {
            written: writes.iter().filter_map(|write| write.optional_time("time").ok().flatten()).max(),
            metadata: Metadata::decode(root)?,
            holder: spec.optional_str("holderIdentity")?.unwrap_or_default().to_owned(),
            renew_time: spec.optional_time("renewTime")?,
            duration_seconds: spec.optional_i64("leaseDurationSeconds")?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::after;

    #[test]
    fn a_renewal_lasts_for_the_longer_duration() {
        let (now, mut settings) = (Timestamp::UNIX_EPOCH, Settings::default());
        settings.election.lease_seconds = 30;
        // The holder, the Lease's duration, and the age of the renewal.
        let rows = [
            ("a", Some(15), Some(30), Leadership::Held("a")),
            ("a", None, Some(31), Leadership::Vacant),
            ("a", Some(200), Some(200), Leadership::Held("a")),
            ("a", Some(200), Some(201), Leadership::Vacant),
            ("a", Some(200), None, Leadership::Vacant),
            ("", Some(1), Some(30), Leadership::Changing),
            ("", Some(1), Some(31), Leadership::Vacant),
        ];
        for (holder, duration_seconds, age, expected) in rows {
            let renew_time = age.map(|age: i64| after(now, -age));
            let lease = Lease {
                metadata: Metadata::default(),
                holder: holder.into(),
                renew_time,
                written: None,
                duration_seconds,
            };
            assert_eq!(lease.leader(&settings, now), expected, "{lease:?}");
        }
    }
}

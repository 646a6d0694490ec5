//! The observed cluster state, in small types with only the fields that gates read.
//!
//! A source can be *absent* (the API does not serve the kind), *failed* (it could not be read) or *not asked* (it was
//! not requested, or the input cannot provide it). A malformed item neither hides the rest of its list nor counts as
//! healthy. Each kind has one file with its type, its decoder and its entry in [`SOURCES`].

pub(crate) mod accepted;
mod adoption;
mod alert;
mod api_value;
pub mod backup;
mod canary_pod;
mod cilium_node;
pub mod cnpg;
mod common;
pub mod components;
mod config_map;
pub mod custom;
mod daemon_set;
mod deployment;
mod devices;
mod ended_runs;
mod endpoint_slice;
pub mod flux;
mod horizontal_pod_autoscaler;
mod hosts;
mod image;
mod job;
pub(crate) mod kernels;
pub mod kubevirt;
mod kured_pod;
mod lease;
mod left_data;
pub mod log_pod;
pub mod longhorn;
mod maintenance;
mod maintenance_report;
mod manager;
mod metrics;
mod mirror_pod;
mod mount;
mod namespace;
pub mod network;
mod network_identity;
mod network_policy;
mod node;
mod observation;
mod occupancy;
mod overlay;
mod persistent_volume;
mod persistent_volume_claim;
mod pod;
mod pod_disruption_budget;
mod pod_selector;
pub mod rbac;
mod read;
mod reboot;
mod receiver_services;
mod replica_set;
mod request;
mod resources;
mod restriction;
mod room;
mod run_record;
mod service;
mod shutdown_policy;
mod source;
mod stateful_set;
pub mod stop;
mod stopped_pods;
mod trace;
pub(crate) mod traefik;
pub mod upgrade;
mod volume;
mod volume_attachment;
mod volume_server;
mod webhooks;
pub(crate) mod working;

pub use adoption::{Adoption, ReplicationController};
pub use alert::Alert;
pub(crate) use api_value::ApiValue;
pub use canary_pod::CanaryPod;
pub use cilium_node::CiliumNode;
pub use common::{Condition, Metadata, MinimalMetadata, OwnerReference, SmallMap, TriState};
pub use config_map::{CiliumConfig, ConfigMap};
pub use daemon_set::{Container, DaemonSet};
pub use deployment::{Deployment, Rollout};
pub use devices::{Device, Devices};
pub use endpoint_slice::{Endpoint, EndpointSlice};
pub use horizontal_pod_autoscaler::HorizontalPodAutoscaler;
pub use image::{ImageName, LocalImages};
pub use job::{ChartRelease, Job};
pub use kernels::Kernels;
pub use kured_pod::{KuredPod, Resolver};
pub use lease::{Leadership, Lease};
pub use left_data::LeftData;
pub use maintenance::{LastWait, MaintenanceSummary, Unrecovered};
pub use maintenance_report::MaintenanceReport;
pub use manager::Manager;
pub use metrics::{NodeMetrics, PodMetrics};
pub use mirror_pod::MirrorPod;
pub use mount::Mount;
pub use namespace::Namespace;
pub use network_identity::NetworkIdentity;
pub use network_policy::{NetworkPolicy, NodeAccess};
pub use node::{DataDirectory, Distribution, Node, NodeReadiness, Taint, TaintEffect};
pub use observation::{FailureKind, Item, Listed, Malformed, ObjectName, Observation};
pub use occupancy::Occupancy;
pub use persistent_volume::PersistentVolume;
pub use persistent_volume_claim::PersistentVolumeClaim;
pub(crate) use pod::SCRATCH_WORDS;
pub use pod::{
    Cause, Constraints, Content, Diagnosis, Exit, HOST_NAME, OwnVolume, Placement, Pod, PodPhase, SecurityLevel,
    SecurityPolicy, Spreading, Taints, TimedToleration, Violations,
};
pub use pod_disruption_budget::{PodDisruptionBudget, UnhealthyPolicy};
pub use pod_selector::PodSelector;
pub use read::Fields;
pub use reboot::Reboot;
pub use receiver_services::{ServiceName, services_of_receivers};
pub use replica_set::ReplicaSet;
pub use request::Request;
pub use resources::Resources;
pub use restriction::{Restriction, UnknownHalt};
pub(crate) use room::Room;
pub(crate) use run_record::HarmKind;
pub use run_record::RunRecord;
pub use service::Service;
pub use shutdown_policy::ShutdownPolicy;
pub use source::{InDump, LiveRead, Namespaces, Source, SourceSpec, spec_of};
pub use stateful_set::StatefulSet;
pub use trace::fields_read;
pub use volume::{Access, LastingVolume, Storage};
pub use volume_attachment::VolumeAttachment;
pub use volume_server::{Host, VolumeServer};
pub use webhooks::{Webhook, Webhooks};

pub use crate::api::meta::shared::{Shared, SharedString};
use crate::api::source_table;
use crate::matrix::{ApiServer, Matrix};

macro_rules! declare_facts {
    ($($(#[$doc:meta])* $id:ident = $name:literal, $field:ident: $type:ty, $spec:ident, $live:ident, $dump:ident;)*) => {
        /// All listed sources, in output order.
        pub const SOURCES: &[SourceSpec] = &[$(<$type>::$spec,)*];

        /// A snapshot of the cluster: the result and observation time of each source.
        #[derive(Debug, Clone, Default, PartialEq)]
        pub struct Facts {
            $($(#[$doc])* pub $field: Listed<$type>,)*
            /// The expected API servers and their responses to `/readyz`.
            pub api_servers: Observation<Vec<ApiServer>>,
            /// The last sweep of the matrix.
            pub matrix: Observation<Matrix>,
            /// Firing alerts, if an alert source is configured.
            pub alerts: Listed<Alert>,
            /// Pending and firing alerts, if `[kured] prometheus` is set.
            pub kured_alerts: Listed<Alert>,
            /// The policy of a shutdown. It is read only during one, and is absent if it does not exist.
            pub shutdown_policy: Observation<ShutdownPolicy>,
            /// The fields that the installed CRDs lack. Only the leader reads them, for a run that has not ended.
            pub missing_fields: Observation<Vec<String>>,
            /// The results of the custom gates.
            pub custom: custom::CustomResults,
            /// When the leader ran the queries whose results replace the observer's own, by gate and node. The node is
            /// empty if the result does not depend on it.
            pub relayed: std::collections::BTreeMap<(crate::api::GateId, String), jiff::Timestamp>,
        }

        impl Facts {
            /// Passes each list of [`SOURCES`] to the visitor, in table order.
            pub fn visit_lists<'a>(&'a mut self, visitor: &mut impl ListVisitor<'a>) {
                $(visitor.visit(&<$type>::$spec, LiveRead::$live, &mut self.$field);)*
            }

            /// The failure of a list whose request was neither answered nor refused.
            pub(crate) fn failed_request(&self, source: crate::api::SourceId) -> Option<Observation<()>> {
                $(if source == <$type>::$spec.id {
                    return self.$field.failed_request().map(|_| self.$field.map(|_| ()));
                })*
                None
            }

            /// Fills every list that `check` reads. `target_pods` gets the pods of all nodes.
            ///
            /// Sources that only a run reads ([`InDump::Never`]) and live-only sources (`api_servers`, `matrix`,
            /// alerts) are left unchanged.
            pub fn fill(&mut self, from: &mut impl ListSource) {
                $(match InDump::$dump {
                    InDump::Required => self.$field = from.list(&<$type>::$spec),
                    InDump::Optional => self.$field = from.list_optional(&<$type>::$spec),
                    InDump::Never => {}
                })*
            }
        }
    };
}
source_table!(declare_facts);

/// An operation on lists of any item type. See [`Facts::visit_lists`].
pub trait ListVisitor<'a> {
    /// Visits the list of one source.
    fn visit<S: Source>(&mut self, spec: &'static SourceSpec, live: LiveRead, listed: &'a mut Listed<S>);
}

/// Lists sources synchronously, for example from a dump or an in-memory cluster.
pub trait ListSource {
    /// Lists the items of one source. A kind can have several sources, see [`SourceSpec`].
    fn list<S: Source>(&mut self, spec: &SourceSpec) -> Listed<S>;

    /// Lists a source that is [`InDump::Optional`].
    fn list_optional<S: Source>(&mut self, spec: &SourceSpec) -> Listed<S> {
        self.list(spec)
    }
}

#[cfg(test)]
mod tests {
    use super::SOURCES;
    use crate::api::SourceId;

    #[test]
    fn each_row_names_the_spec_with_its_id() {
        assert!(SOURCES.iter().map(|spec| spec.id).eq(SourceId::ALL.iter().copied().take(SOURCES.len())));
    }
}
